//! Harnesses for the tests of the protocols.

#[cfg(test)]
pub(crate) mod archive;
#[cfg(test)]
pub(crate) mod cluster;
#[cfg(feature = "testing")]
pub(crate) mod explore;
#[cfg(feature = "testing")]
pub mod models;

use crate::quorum::Members;
use crate::types::NodeId;

pub(crate) fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

/// Nodes 8000, 8001 and so on.
pub(crate) fn members(count: u32) -> Members {
    Members::new((8000..8000 + count).map(node)).unwrap()
}
