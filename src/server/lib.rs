//! A Synod node: start-up, the driver, the RPC methods and transport, and the web pages.
//!
//! Use it through the crate `synod`, which re-exports these modules ([`startup`] as `synod::server`).

pub mod api;
mod compat;
pub mod control;
pub mod formats;
pub mod guide;
#[doc(hidden)]
pub mod methods;
pub mod node;
#[cfg(test)]
mod record;
pub mod rpc;
pub mod startup;
mod web;

use synod_base::sync;
#[doc(hidden)]
pub use web::{drawing, site, wants_html, with_security_headers};
