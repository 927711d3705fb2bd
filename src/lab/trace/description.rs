//! The former path of [`Description`], kept for compatibility.

pub use crate::protocol::description::Description;
