//! A client's proposal, and its outcome.

use crate::types::{Ballot, Instance, NodeId, Value};

/// A client's proposal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Proposal {
    /// The instance.
    pub instance: Instance,
    /// The proposed value.
    pub value: Value,
    /// The number of initial rejections that are retried without a backoff; the lab uses this to show a livelock.
    pub impatient: u32,
    /// The timeout of a ballot in ticks, if it differs from [`Options::ballot_ticks`](super::Options::ballot_ticks).
    pub ballot_ticks: Option<u64>,
}

/// The outcome of a client's proposal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The instance is decided.
    Chosen {
        /// The ballot in which this node learned the value.
        ballot: Ballot,
        /// The chosen value.
        value: Value,
        /// Whether the chosen value equals this client's.
        yours: bool,
        /// The number of ballots that this node started for the client.
        attempts: u32,
    },
    /// A definite failure: higher ballots pre-empted the proposer. It sent no Accept with this value while a client
    /// waited on this node.
    Preempted {
        /// The ballot named in the last rejection.
        ballot: Ballot,
        /// The number of ballots that this node started.
        attempts: u32,
    },
    /// A definite failure: no majority responded. The proposer sent no Accept with this value while a client waited on
    /// this node.
    Unavailable {
        /// The members that did not respond to the last ballot.
        silent: Vec<NodeId>,
        /// The number of ballots that this node started.
        attempts: u32,
    },
    /// Indefinite: the proposer sent an Accept with this value, but no majority responded.
    Unknown {
        /// The last ballot in which the proposer sent an Accept with this value.
        ballot: Ballot,
        /// The members that did not respond to the last ballot.
        silent: Vec<NodeId>,
        /// The number of ballots that this node started.
        attempts: u32,
    },
    /// The node was restarted during the call, and has deleted the instance.
    Restarted,
    /// Definite: the node has reached its limit on instances.
    Full,
    /// Definite: the node's disk is full.
    NoRoom,
    /// Definite: the node is not an acceptor, and is not about to become one.
    NoMember,
    /// Definite: the learned values have reached their limit in bytes.
    OverByteLimit,
    /// Definite: the instance is retired.
    Retired,
    /// Reads only: no value was chosen when the read began.
    Undecided,
}
