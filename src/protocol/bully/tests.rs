//! Golden scripts for whole scenarios, and properties over many seeds.

#[cfg(feature = "testing")]
use super::*;
use crate::testing::cluster::node;

mod adapter;
mod format;
#[cfg(feature = "testing")]
pub(crate) mod model;
pub(crate) mod non_members;
pub(crate) mod properties;
pub(crate) mod scripts;
