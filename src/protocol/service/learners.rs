//! Learners: non-voting nodes that replicate the log and serve reads.
//!
//! The set of learners is replicated state, so that every leader knows where to send the log. They count towards no
//! quorum. When a learner is promoted, the leader removes it from the set; while it is both, it counts as a member.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use super::reply::{Position, Refusal, Reply};
use crate::log::members::{ChangeRefusal, MAX_ADDRESS, MAX_MEMBERS};
use crate::types::NodeId;

/// The learners and their addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Learners(BTreeMap<NodeId, Arc<str>>);

impl Learners {
    /// The learners and their addresses, `HOST:PORT`.
    #[must_use]
    pub const fn addresses(&self) -> &BTreeMap<NodeId, Arc<str>> {
        &self.0
    }

    /// Checks whether this node can become a learner.
    ///
    /// # Errors
    /// It is one already, another learner has this address, or there are too many.
    pub fn check(&self, node: NodeId, address: &str) -> Result<(), ChangeRefusal> {
        if self.0.contains_key(&node) {
            return Err(ChangeRefusal::Member);
        }
        if !address.is_empty() && self.0.values().any(|taken| **taken == *address) {
            return Err(ChangeRefusal::AddressTaken);
        }
        if self.0.len() >= MAX_MEMBERS { Err(ChangeRefusal::Full) } else { Ok(()) }
    }

    /// Adds a learner, or removes it if there is no address.
    pub(super) fn set(&mut self, at: Position, node: NodeId, address: Option<&str>) -> Result<Reply, Refusal> {
        match address {
            // The leader validates a learner before it proposes the entry, so an invalid one means that the entry is
            // malformed.
            Some(address) if address.len() > MAX_ADDRESS || self.check(node, address).is_err() => {
                return Err(Refusal::Malformed);
            }
            Some(address) => _ = self.0.insert(node, address.into()),
            None => _ = self.0.remove(&node),
        }
        Ok(Reply::Members { at })
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for (node, address) in &self.0 {
            hash.update(&node.number().to_le_bytes());
            hash.update(&[u8::try_from(address.len()).unwrap_or(u8::MAX)]);
            hash.update(address.as_bytes());
        }
    }
}
