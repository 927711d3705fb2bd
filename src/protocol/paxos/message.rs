//! The messages of single-decree Paxos. [`super`] lists their senders and receivers.

use serde::{Deserialize, Serialize};

use crate::types::{Ballot, Instance, Value};

/// The messages of single-decree Paxos; see the table in [`super`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    Prepare { instance: Instance, ballot: Ballot },
    Promise { instance: Instance, ballot: Ballot, accepted: Option<(Ballot, Value)> },
    Accept { instance: Instance, ballot: Ballot, value: Value },
    Accepted { instance: Instance, ballot: Ballot },
    Reject { instance: Instance, ballot: Ballot, promised: Ballot },
    Commit { instance: Instance, ballot: Ballot, value: Value },
    Committed { instance: Instance, ballot: Ballot },
    Learn(Ask),
    Learned(Answer),
}

impl Message {
    /// The size of its values, in bytes.
    pub(crate) fn weight(&self) -> usize {
        self.value().map_or(0, |value| value.as_str().len())
    }
}

/// Asks a peer for the decisions that the sender does not know.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ask {
    /// The life of the peer in which `after` is valid; `None` at first.
    pub life: Option<u64>,
    /// The number of the last decision that the sender has read from this peer.
    pub after: u64,
    /// How many decisions the sender knows.
    pub count: u64,
    /// The digest of their instances' names.
    pub digest: u64,
    /// The sender's open instances.
    pub open: Vec<Instance>,
}

/// The peer's answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// A random number drawn at the node's start: its numbers of decisions are valid only in this life.
    pub life: u64,
    /// The number of the last decision on this page.
    pub upto: u64,
    /// Whether more pages follow.
    pub more: bool,
    /// The decisions on this page, and those of the sender's open instances.
    pub decided: Vec<Known>,
    /// What the peer has accepted in the sender's open instances.
    pub accepted: Vec<Known>,
}

/// A value in an instance, with its ballot.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Known {
    /// The instance.
    pub instance: Instance,
    /// The ballot.
    pub ballot: Ballot,
    /// The value.
    pub value: Value,
}
