//! The former path of [`Description`], kept for compatibility.

pub use synod_protocol::description::Description;
