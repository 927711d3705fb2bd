//! Harnesses for the tests of the protocols.

pub(crate) mod archive;
pub(crate) mod cluster;
#[cfg(feature = "testing")]
pub(crate) mod explore;
