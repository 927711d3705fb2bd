//! The messages of the log, and their encoding. [`super`] lists their senders and receivers.

use std::sync::Arc;

use serde::de::{Deserializer, Error};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};

use super::entries::{self, Entry};
use super::members::Membership;
use crate::types::Ballot;
use crate::wire::{Encoded, encoded, signed};

/// The messages of the log; see the table in [`super`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    #[serde(rename = "log.prepare")]
    Prepare { epoch: Ballot },
    #[serde(rename = "log.promise")]
    Promise {
        epoch: Ballot,
        #[serde(flatten)]
        holds: LogSummary,
        /// Whether the promise counts; see "State loss" in [`super`].
        #[serde(rename = "flag")]
        votes: bool,
        /// The last membership in the sender's log; `None` for the initial members.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        members: Option<Arc<Membership>>,
        /// The previous membership, if the configuration of that log is joint.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        previous: Option<Arc<Membership>>,
    },
    #[serde(rename = "log.reject")]
    Reject { epoch: Ballot, promised: Ballot },
    #[serde(rename = "log.accept", with = "accept")]
    Accept {
        epoch: Ballot,
        /// The initial log of the epoch; only for a follower that is not synchronised yet.
        began: Option<EpochStart>,
        /// The slot before the first entry, and the hash of the chain up to it.
        after: u64,
        hash: u64,
        entries: Vec<Entry>,
        /// The leader's commit index.
        committed: u64,
    },
    #[serde(rename = "log.accepted")]
    Accepted {
        epoch: Ballot,
        /// The last slot up to which the follower's log equals the leader's; `None` until it is synchronised.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        length: Option<u64>,
    },
    #[serde(rename = "log.fetch")]
    Fetch {
        /// The epoch that both nodes have promised. `None` during a repair, which accepts entries from any log: see
        /// `log::repair`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Ballot>,
        /// The last slot that the sender has.
        after: u64,
        /// How many bytes of a snapshot the sender has.
        offset: u64,
        /// The cursor from the previous chunk; empty before the first.
        #[serde(with = "serde_bytes")]
        rows: Vec<u8>,
    },
    #[serde(rename = "log.fetched", with = "fetched")]
    Fetched { epoch: Option<Ballot>, piece: Piece },
    #[serde(rename = "log.confirm")]
    Confirm { epoch: Ballot, round: u64 },
    #[serde(rename = "log.confirmed")]
    Confirmed { epoch: Ballot, round: u64 },
    #[serde(rename = "log.lead")]
    Lead { epoch: Ballot },
}

/// A summary of a node's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogSummary {
    /// The last accepted epoch: the log is a prefix of that leader's log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Ballot>,
    /// Its last slot.
    pub length: u64,
    /// The commit index.
    pub committed: u64,
}

impl LogSummary {
    /// The last slot up to which this log certainly matches another log. The other log has the given `accepted` epoch
    /// and `length`, and contains all chosen entries. If both logs have the same epoch, the shorter is a prefix of the
    /// longer. Otherwise only the committed entries are sure to match.
    pub(super) const fn agrees_through(&self, accepted: Option<Ballot>, length: u64) -> u64 {
        let same = match (self.accepted, accepted) {
            (Some(one), Some(other)) => one.round == other.round && one.node.number() == other.node.number(),
            _ => false,
        };
        if !same {
            return self.committed;
        }
        if self.length < length { self.length } else { length }
    }
}

/// The initial log of an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct EpochStart {
    /// The last accepted epoch of the log that the leader adopted.
    pub accepted: Option<Ballot>,
    /// The length of that log.
    pub length: u64,
    /// A follower is synchronised when it has the leader's log up to this slot.
    pub start: u64,
}

/// One chunk of a state transfer.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Piece {
    /// Log entries.
    Entries {
        /// The slot before the first entry.
        after: u64,
        /// The entries.
        entries: Vec<Entry>,
    },
    /// Rows of a snapshot, sent if the requested entries are compacted.
    Rows {
        /// The last slot that the snapshot covers.
        slot: u64,
        /// The hash of the chain up to it.
        hash: u64,
        /// How many bytes of rows precede these.
        offset: u64,
        /// The rows: see [`crate::service::snapshot`].
        rows: Vec<u8>,
        /// The cursor of the next chunk; `None` after the last rows.
        next: Option<Vec<u8>>,
        /// The membership at that slot; `None` for the initial members.
        members: Option<Arc<Membership>>,
    },
}

impl Piece {
    /// Its approximate size in bytes.
    pub(super) fn weight(&self) -> usize {
        match self {
            Self::Entries { entries, .. } => weight_of(entries),
            Self::Rows { rows, .. } => rows.len(),
        }
    }
}

fn weight_of(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.command.weight() + 32).sum()
}

/// `None` is encoded as an absent field.
impl Encoded for Option<Arc<Membership>> {
    fn to_bytes(&self) -> Vec<u8> {
        self.as_deref().map_or_else(Vec::new, Membership::encode)
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Membership::decode(bytes).map(|members| Some(Arc::new(members)))
    }
}

impl Message {
    /// Whether this message requests or carries a part of the log outside of any vote.
    pub(crate) const fn is_transfer(&self) -> bool {
        matches!(self, Self::Fetch { .. } | Self::Fetched { .. })
    }

    /// Whether this message returns entries to a node that repairs its log.
    pub(crate) const fn has_entries_for_repair(&self) -> bool {
        matches!(self, Self::Fetched { epoch: None, piece: Piece::Entries { .. } })
    }

    /// The approximate size of its entries or its snapshot chunk, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Accept { entries, .. } => weight_of(entries),
            Self::Fetched { piece, .. } => piece.weight(),
            _ => 0,
        }
    }

    /// See [`crate::Message::repeats`].
    pub(crate) fn retransmits(&self, earlier: &Self) -> bool {
        /// Only an Accept of at least this many bytes counts as a retransmission. Smaller Accepts are always sent,
        /// because they are cheap and may carry a newer commit index.
        const LARGE_BYTES: usize = 64 << 10;
        let position = |message: &Self| match *message {
            Self::Accept { epoch, began, after, .. } if message.weight() >= LARGE_BYTES => Some((epoch, began, after)),
            _ => None,
        };
        match self {
            Self::Fetch { .. } => self == earlier,
            _ => position(self).is_some_and(|own| position(earlier) == Some(own)),
        }
    }
}

/// The wire format of `log.accept`. `accepted`, `length` and `start` encode the optional [`EpochStart`].
mod accept {
    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Members {
        epoch: Ballot,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        accepted: Option<Ballot>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        length: Option<u64>,
        committed: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        start: Option<u64>,
        after: u64,
        #[serde(with = "signed")]
        hash: u64,
        #[serde(default, skip_serializing_if = "Vec::is_empty", with = "serde_bytes")]
        entries: Vec<u8>,
    }

    #[allow(clippy::trivially_copy_pass_by_ref, clippy::ref_option, reason = "serde dictates the signature")]
    pub(super) fn serialize<S: Serializer>(
        epoch: &Ballot,
        began: &Option<EpochStart>,
        after: &u64,
        hash: &u64,
        entries: &[Entry],
        committed: &u64,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let members = Members {
            epoch: *epoch,
            accepted: began.and_then(|began| began.accepted),
            length: began.map(|began| began.length),
            committed: *committed,
            start: began.map(|began| began.start),
            after: *after,
            hash: *hash,
            entries: entries::encode(entries),
        };
        members.serialize(serializer)
    }

    type Fields = (Ballot, Option<EpochStart>, u64, u64, Vec<Entry>, u64);

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(members: D) -> Result<Fields, D::Error> {
        let Members { epoch, accepted, length, committed, start, after, hash, entries } =
            Members::deserialize(members)?;
        let began = length.zip(start).map(|(length, start)| EpochStart { accepted, length, start });
        Ok((epoch, began, after, hash, decode(&entries)?, committed))
    }
}

/// The fields of `log.fetched`: entries, or rows of a snapshot.
mod fetched {
    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Members {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Ballot>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        hash: Option<i64>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        entries: Option<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        slot: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        offset: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        rows: Option<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        next: Option<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        members: Option<Arc<Membership>>,
    }

    #[allow(clippy::ref_option, reason = "serde dictates the signature")]
    pub(super) fn serialize<S: Serializer>(
        epoch: &Option<Ballot>,
        piece: &Piece,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let (epoch, none) = (*epoch, Members::default());
        let members = match piece {
            Piece::Entries { after, entries } => {
                Members { epoch, after: Some(*after), entries: Some(entries::encode(entries)), ..none }
            }
            Piece::Rows { slot, hash, offset, rows, next, members } => Members {
                epoch,
                hash: Some(hash.cast_signed()),
                slot: Some(*slot),
                offset: Some(*offset),
                rows: Some(rows.clone()),
                next: next.clone(),
                members: members.clone(),
                ..none
            },
        };
        members.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(members: D) -> Result<(Option<Ballot>, Piece), D::Error> {
        let Members { epoch, after, hash, entries, slot, offset, rows, next, members } = Members::deserialize(members)?;
        let part = slot.zip(hash.map(i64::cast_unsigned)).zip(offset);
        let piece = match (entries, rows) {
            (Some(entries), None) => {
                after.map(|after| Ok(Piece::Entries { after, entries: decode(&entries)? })).transpose()?
            }
            (None, Some(rows)) => {
                part.map(|((slot, hash), offset)| Piece::Rows { slot, hash, offset, rows, next, members })
            }
            _ => None,
        };
        Ok((epoch, piece.ok_or_else(|| D::Error::custom("a struct member is missing"))?))
    }
}

fn decode<E: Error>(bytes: &[u8]) -> Result<Vec<Entry>, E> {
    entries::decode(bytes).ok_or_else(|| E::custom("malformed log entries"))
}
