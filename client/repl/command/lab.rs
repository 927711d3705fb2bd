//! Commands that control the nodes and propose values in a Paxos instance.

pub(super) mod crash;
pub(super) mod decisions;
pub(crate) mod proposer;
pub(super) mod restart;
pub(super) mod retire;
pub(super) mod set;
pub(super) mod start;
pub(crate) mod status;
