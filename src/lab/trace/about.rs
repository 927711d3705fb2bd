//! The former path of [`About`], kept for compatibility.

pub use crate::protocol::about::About;
