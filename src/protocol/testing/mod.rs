//! Harnesses for the tests of the protocols.

pub(crate) mod explore;
