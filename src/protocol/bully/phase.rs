//! A node's election phases, and its externally visible status.

use std::collections::BTreeSet;

use super::message::Rank;
use crate::types::{Ballot, NodeId};

/// The node's phase, with its details.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// No coordinator is known.
    Looking {
        /// Since when the node has been eligible without finding a coordinator.
        since: u64,
        /// Whether a previous coordinator is known to have failed.
        evidence: bool,
        /// The earliest time to become a candidate. The delay lets another node win after the log has refused this
        /// node's epoch, or after this node has crashed as coordinator.
        not_before: u64,
    },
    /// The node is a candidate.
    Electing {
        since: u64,
        /// Whether the election proceeds even if a coordinator is alive.
        forced: bool,
        /// The nodes that have yielded.
        yielded: BTreeSet<NodeId>,
        /// The nodes that have not responded yet.
        waiting: BTreeSet<NodeId>,
    },
    /// The node yields to another candidate, which should become coordinator.
    Yielding {
        since: u64,
        to: NodeId,
        /// The rank and the election number of the node yielded to, if that node has sent an Election.
        candidate: Option<(Rank, u64)>,
    },
    /// The node has won, and waits for its epoch.
    Won { since: u64 },
    /// The node is connected to a coordinator, or to a peer that vouches for one.
    Following {
        /// The epoch; its owner is the coordinator.
        epoch: Ballot,
    },
    /// The node is the coordinator.
    Coordinating {
        /// The epoch, which this node owns.
        epoch: Ballot,
        /// The tick since which the coordinator has not been connected to a majority.
        alone_since: Option<u64>,
    },
}

/// The node's phase, for observers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum State {
    /// No coordinator is known.
    Looking,
    /// The node is a candidate.
    Electing,
    /// The node yields to a node of higher rank.
    Yielding,
    /// The node has won, and waits for its epoch.
    Won,
    /// The node follows a coordinator.
    Following,
    /// The node is the coordinator.
    Coordinating,
}

/// A node's view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The coordinator, if one is known.
    pub leader: Option<NodeId>,
    /// Its epoch.
    pub epoch: Option<Ballot>,
    /// Whether this node is connected to a majority in both directions.
    pub eligible: bool,
    /// The nodes with which it has a connection in both directions.
    pub hears: BTreeSet<NodeId>,
    /// Its phase.
    pub state: State,
}
