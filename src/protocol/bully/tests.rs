//! Golden scripts for whole scenarios, and properties over many seeds.

use crate::testing::cluster::node;

mod adapter;
pub(crate) mod candidates;
mod format;
mod modes;
pub(crate) mod non_members;
pub(crate) mod properties;
pub(crate) mod quiet;
pub(crate) mod scripts;
mod transitions;
