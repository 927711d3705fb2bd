//! The messages of single-decree Paxos. [`super`] lists their senders and receivers.

use serde::{Deserialize, Serialize};

use super::batch::Batch;
use crate::types::{Ballot, Instance, Value};

/// The messages of single-decree Paxos. [`crate::paxos`] lists those of the basic protocol; the extensions add these:
///
/// | message | sender | when | receiver |
/// |---|---|---|---|
/// | Learn, Learned | learner | periodically, to [catch up](super::catch_up) | learner |
/// | Offer, Vote | proposer, acceptor | in the [fast ballot](super::fast_ballot) | acceptors, proposer |
/// | Batch | any node | it has messages of many instances for one peer | that peer |
/// | Chosen | proposer | instead of a Commit, in a [batch](super::batch) | acceptors that have the value |
/// | Query, Report | reader, acceptor | in a linearizable read | acceptors, reader |
/// | Retired | any acceptor | it announces a retirement, or gets a request for a retired name | acceptors |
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
    /// The total size of the values in this message, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Batch(batch) => batch.0.iter().map(Self::weight).sum(),
            Self::Promise { accepted: Some((_, value)), .. } | Self::Report { accepted: Some(value), .. } => {
                value.as_str().len()
            }
            _ => self.value().map_or(0, |value| value.as_str().len()),
        }
    }

    /// The messages of a batch, or else the message itself.
    #[must_use]
    pub fn parts(&self) -> &[Self] {
        if let Self::Batch(batch) = self { &batch.0 } else { std::slice::from_ref(self) }
    }

    /// Whether this is a proposer's request in one instance.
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

    /// Whether this is a response in one instance.
    pub(super) const fn is_response(&self) -> bool {
        !self.is_request() && !matches!(self, Self::Learn(_) | Self::Learned(_) | Self::Batch(_))
    }
}

/// A catch-up request for the decisions that the sender has not learned.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ask {
    /// The peer's incarnation in which `after` is valid; `None` in the first request.
    pub life: Option<u64>,
    /// The number of the last decision that the sender has read from this peer.
    pub after: u64,
    /// The digest of the peer's instances up to `after`; `None` in the first request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_digest: Option<u64>,
    /// The number of decisions that the sender has learned.
    pub count: u64,
    /// The digest of the names of the instances that the sender has learned.
    pub digest: u64,
    /// The sender's open instances.
    pub open: Vec<Instance>,
    /// Counts and digests of shorter prefixes of the sender's sequence, longest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<(u64, u64)>,
    /// The sender's incarnation, which the response repeats. Set only if the sender has an archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
    /// Whether the sender takes batches and Chosen, as production nodes do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub batches: bool,
    /// Equal to `batches`. Only 0.6.0 reads it, and sends no Chosen without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hashes: bool,
}

/// The response to an [`Ask`]: a page of decisions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The peer's incarnation: a random number chosen at startup. Its sequence numbers are valid only in this
    /// incarnation.
    pub life: u64,
    /// The number of the last decision on this page.
    pub upto: u64,
    /// The digest of the peer's instances up to `upto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upto_digest: Option<u64>,
    /// Whether more pages follow.
    pub more: bool,
    /// The decisions on this page, plus any decisions for the open instances that the request named.
    pub decided: Vec<Known>,
    /// The peer's acceptances in the open instances that the request named.
    pub accepted: Vec<Known>,
    /// The nonce of the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
    /// Whether the peer takes batches and Chosen, as production nodes do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub batches: bool,
    /// Equal to `batches`. Only 0.6.0 reads it, and sends no Chosen without it.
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
