//! Harnesses for the tests of the protocols.

pub(crate) mod cluster;
pub(crate) mod explore;
