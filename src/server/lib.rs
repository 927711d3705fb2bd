//! A Synod node: start-up, the driver, the RPC methods and transport, and the web pages.
//!
//! This crate is internal to Synod. Only the items that an example of the crate `synod` shows are a public API.

pub mod api;
pub mod control;
pub mod formats;
pub mod guide;
pub mod methods;
pub mod node;
#[cfg(test)]
mod record;
pub mod rpc;
pub mod startup;
mod web;

use synod_base::sync;
pub use web::{drawing, site, wants_html, with_security_headers};
