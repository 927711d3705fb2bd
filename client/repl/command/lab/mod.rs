//! About the nodes, and the single values that they agree on.

pub(super) mod crash;
pub(super) mod restart;
pub(super) mod set;
pub(super) mod start;
pub(crate) mod status;
