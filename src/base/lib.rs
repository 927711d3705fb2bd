//! Small utilities that the crates of Synod share.
//!
//! This crate is internal to Synod. Its items may change in any release.

pub mod clock;
pub mod measure;
pub mod pem;
pub mod shrink;
pub mod sync;
pub mod text;
