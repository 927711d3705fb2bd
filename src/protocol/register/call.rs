//! A client request: its phases and its outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::QuorumSizes;
use super::state::{Timestamp, Timestamped};
use crate::types::{NodeId, RequestId, Value};

/// A client request: a write if it has a value, otherwise a read.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Ask {
    /// The register's name.
    pub name: String,
    /// The value to write.
    pub value: Option<Value>,
}

/// The result of a successful call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Done {
    /// A write quorum has the value, with this timestamp.
    Written(Timestamp),
    /// The value read; `None` if the register was never written.
    Read(Option<Timestamped>),
}

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Failure {
    /// Too few nodes responded in time, or too many calls are pending; nothing was written.
    Unavailable {
        /// The nodes that responded, this one included.
        heard: Vec<NodeId>,
        /// The number of responses needed.
        needed: usize,
    },
    /// The value was sent with this timestamp, but too few nodes confirmed it in time.
    Unknown {
        /// The timestamp with which the value was sent.
        timestamp: Timestamp,
        /// The nodes that have the value, this one included.
        stored: Vec<NodeId>,
        /// The number of confirmations needed.
        needed: usize,
    },
    /// This node has reached its limit on registers, or the register's timestamps are exhausted; nothing was written.
    Full,
    /// This node's disk is full; nothing was written.
    NoRoom,
    /// The node was restarted during the call.
    Restarted,
    /// The node is not an acceptor, and is not about to become one; nothing was written.
    NoMember,
}

#[derive(Debug, Clone, Hash)]
pub(super) enum Operation {
    Read,
    Write(Value),
}

/// The phase of a call.
#[derive(Debug, Clone, Hash)]
pub(super) enum Phase {
    /// Collects the copies of the nodes that have responded.
    Querying(BTreeMap<NodeId, Option<Timestamped>>),
    /// Collects the nodes that have this value.
    Storing(Timestamped, BTreeSet<NodeId>),
}

/// A client's call.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) request: RequestId,
    pub(super) name: Arc<str>,
    pub(super) operation: Operation,
    pub(super) sizes: QuorumSizes,
    pub(super) phase: Phase,
    pub(super) deadline: u64,
    pub(super) resend_at: u64,
}

impl Call {
    /// The failure to report at the call's deadline.
    pub(super) fn failure(self) -> Failure {
        match (self.phase, self.operation) {
            (Phase::Querying(responses), _) => {
                Failure::Unavailable { heard: responses.into_keys().collect(), needed: self.sizes.read }
            }
            (Phase::Storing(_, stored), Operation::Read) => {
                Failure::Unavailable { heard: stored.into_iter().collect(), needed: self.sizes.write }
            }
            (Phase::Storing(held, stored), Operation::Write(_)) => Failure::Unknown {
                timestamp: held.timestamp,
                stored: stored.into_iter().collect(),
                needed: self.sizes.write,
            },
        }
    }
}
