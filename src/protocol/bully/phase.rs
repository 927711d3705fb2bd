//! A node's election phases, and its externally visible status.

use std::collections::BTreeSet;

use super::message::Rank;
use crate::types::{Ballot, NodeId};

/// The node's phase, with its details.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Phase {
    /// It knows no coordinator.
    Looking {
        /// Since when it has been eligible without finding one.
        since: u64,
        /// Whether there was a coordinator that has failed.
        evidence: bool,
        /// The earliest time to become a candidate. Another node should win first, because the log refused this node's
        /// epoch, or because it has just crashed as coordinator.
        not_before: u64,
    },
    /// It is a candidate.
    Electing {
        /// Since when.
        since: u64,
        /// Whether it goes on even if a coordinator is alive.
        forced: bool,
        /// The nodes that have yielded.
        answered: BTreeSet<NodeId>,
        /// The nodes that have not answered yet.
        waiting: BTreeSet<NodeId>,
    },
    /// It yields to another node, which should become coordinator.
    Yielding {
        /// Since when.
        since: u64,
        /// The other node.
        to: NodeId,
        /// The rank and the election number of that node, if it sent an Election.
        candidate: Option<(Rank, u64)>,
    },
    /// It has won, and waits for its epoch.
    Won {
        /// Since when.
        since: u64,
    },
    /// It hears a coordinator, or a node that vouches for one.
    Following {
        /// The epoch; its owner is the coordinator.
        epoch: Ballot,
    },
    /// It is the coordinator.
    Coordinating {
        /// The epoch, which this node owns.
        epoch: Ballot,
        /// Since when it has had no majority.
        alone_since: Option<u64>,
    },
}

/// The node's phase, for observers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum State {
    /// It knows no coordinator.
    Looking,
    /// It is a candidate.
    Electing,
    /// It yields to a node of higher rank.
    Yielding,
    /// It has won, and waits for its epoch.
    Won,
    /// It follows a coordinator.
    Following,
    /// It is the coordinator.
    Coordinating,
}

/// A node's view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The coordinator, if one is known.
    pub leader: Option<NodeId>,
    /// Its epoch.
    pub epoch: Option<Ballot>,
    /// Whether this node hears a majority in both directions.
    pub eligible: bool,
    /// The nodes with which it has a connection in both directions.
    pub hears: BTreeSet<NodeId>,
    /// Its phase.
    pub state: State,
}
