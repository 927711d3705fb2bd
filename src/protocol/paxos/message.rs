//! The messages of single-decree Paxos. [`super`] lists their senders and receivers.

use serde::{Deserialize, Serialize};

use super::batch::Batch;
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
    Offer { instance: Instance, ballot: Ballot, value: Value, tag: u64 },
    Vote { instance: Instance, tag: u64, accepted: bool },
    Batch(Batch),
    Chosen { instance: Instance, ballot: Ballot, hash: u128 },
    Query { instance: Instance, tag: u64, has_learned: bool },
    Report { instance: Instance, tag: u64, accepted: Option<Value> },
    Retired { prefix: Instance },
}

impl Message {
    /// The size of its values, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Batch(batch) => batch.0.iter().map(Self::weight).sum(),
            Self::Promise { accepted: Some((_, value)), .. } | Self::Report { accepted: Some(value), .. } => {
                value.as_str().len()
            }
            _ => self.value().map_or(0, |value| value.as_str().len()),
        }
    }

    /// The messages of a batch, or else this one.
    #[must_use]
    pub fn parts(&self) -> &[Self] {
        if let Self::Batch(batch) = self { &batch.0 } else { std::slice::from_ref(self) }
    }

    /// Whether a proposer sends it about one instance.
    pub(super) const fn is_request(&self) -> bool {
        self.requested_instance().is_some()
    }

    pub(super) const fn requested_instance(&self) -> Option<&Instance> {
        match self {
            Self::Prepare { instance, .. }
            | Self::Accept { instance, .. }
            | Self::Commit { instance, .. }
            | Self::Offer { instance, .. }
            | Self::Chosen { instance, .. } => Some(instance),
            _ => None,
        }
    }

    /// See [`crate::Message::repeats`].
    pub(crate) fn repeats(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Learn(ask), Self::Learn(earlier)) => (ask.life, ask.after) == (earlier.life, earlier.after),
            _ => matches!(self.parts(), [Self::Query { .. }]) && self == earlier,
        }
    }

    /// Whether it responds to such a request.
    pub(super) const fn is_response(&self) -> bool {
        !self.is_request() && !matches!(self, Self::Learn(_) | Self::Learned(_) | Self::Batch(_))
    }
}

/// Asks a peer for the decisions that the sender does not know.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ask {
    /// The life of the peer in which `after` is valid; `None` at first.
    pub life: Option<u64>,
    /// The number of the last decision that the sender has read from this peer.
    pub after: u64,
    /// The digest of the peer's instances up to `after`. Earlier releases omit this and the members after `open`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_digest: Option<u64>,
    /// How many decisions the sender knows.
    pub count: u64,
    /// The digest of their instances' names.
    pub digest: u64,
    /// The sender's open instances.
    pub open: Vec<Instance>,
    /// Counts and digests of shorter prefixes of the sender's sequence, longest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<(u64, u64)>,
    /// Identifies this start of the sender, if it archives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
    /// Whether the sender understands batches.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub batches: bool,
    /// Whether it understands Chosen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hashes: bool,
}

/// The peer's answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// A random number drawn at the node's start: its numbers of decisions are valid only in this life.
    pub life: u64,
    /// The number of the last decision on this page.
    pub upto: u64,
    /// The digest of the peer's instances up to `upto`. Earlier releases omit this and the members after `accepted`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upto_digest: Option<u64>,
    /// Whether more pages follow.
    pub more: bool,
    /// The decisions on this page, and those of the sender's open instances.
    pub decided: Vec<Known>,
    /// What the peer has accepted in the sender's open instances.
    pub accepted: Vec<Known>,
    /// The nonce of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
    /// Whether the peer understands batches.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub batches: bool,
    /// Whether it understands Chosen.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hashes: bool,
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
