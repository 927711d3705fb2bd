//! Encodes the log's messages whose fields depend on each other.

use std::sync::Arc;

use serde::de::{Deserializer, Error};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};

use super::entries::{self, Entry};
use super::members::Membership;
use super::{Beginning, Message, Piece};
use crate::protocol::types::Ballot;
use crate::protocol::wire::{Encoded, encoded, signed};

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
    /// The approximate size of its entries or its part of a snapshot, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Accept { entries, .. } | Self::Fetched { piece: Piece::Entries { entries, .. }, .. } => {
                entries.iter().map(|entry| entry.command.weight() + 32).sum()
            }
            Self::Fetched { piece: Piece::Snapshot { bytes, .. } | Piece::Rows { rows: bytes, .. }, .. } => bytes.len(),
            _ => 0,
        }
    }
}

/// The fields of `log.accept`. Three fields describe the initial log of the epoch, or all are absent.
pub(super) mod accept {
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

    #[allow(clippy::trivially_copy_pass_by_ref, clippy::ref_option, reason = "serde hands over the fields")]
    pub(in crate::log) fn serialize<S: Serializer>(
        epoch: &Ballot,
        began: &Option<Beginning>,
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

    type Fields = (Ballot, Option<Beginning>, u64, u64, Vec<Entry>, u64);

    pub(in crate::log) fn deserialize<'de, D: Deserializer<'de>>(members: D) -> Result<Fields, D::Error> {
        let Members { epoch, accepted, length, committed, start, after, hash, entries } =
            Members::deserialize(members)?;
        let began = length.zip(start).map(|(length, start)| Beginning { accepted, length, start });
        Ok((epoch, began, after, hash, decode(&entries)?, committed))
    }
}

/// The fields of `log.fetched`: entries, rows of a snapshot, or a part of its text.
pub(super) mod fetched {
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
        #[serde(default, skip_serializing_if = "Option::is_none")]
        total: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        bytes: Option<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        rows: Option<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        next: Option<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        members: Option<Arc<Membership>>,
    }

    #[allow(clippy::ref_option, reason = "serde hands over the fields")]
    pub(in crate::log) fn serialize<S: Serializer>(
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
            Piece::Snapshot { slot, hash, offset, total, bytes, members } => Members {
                epoch,
                hash: Some(hash.cast_signed()),
                slot: Some(*slot),
                offset: Some(*offset),
                total: Some(*total),
                bytes: Some(bytes.clone()),
                members: members.clone(),
                ..none
            },
        };
        members.serialize(serializer)
    }

    pub(in crate::log) fn deserialize<'de, D: Deserializer<'de>>(
        members: D,
    ) -> Result<(Option<Ballot>, Piece), D::Error> {
        let Members { epoch, after, hash, entries, slot, offset, total, bytes, rows, next, members } =
            Members::deserialize(members)?;
        let part = slot.zip(hash.map(i64::cast_unsigned)).zip(offset);
        let piece = match (entries, rows, bytes) {
            (Some(entries), None, None) => {
                after.map(|after| Ok(Piece::Entries { after, entries: decode(&entries)? })).transpose()?
            }
            (None, Some(rows), None) => {
                part.map(|((slot, hash), offset)| Piece::Rows { slot, hash, offset, rows, next, members })
            }
            (None, None, Some(bytes)) => part.zip(total).map(|(((slot, hash), offset), total)| Piece::Snapshot {
                slot,
                hash,
                offset,
                total,
                bytes,
                members,
            }),
            _ => None,
        };
        Ok((epoch, piece.ok_or_else(|| D::Error::custom("a member is missing"))?))
    }
}

fn decode<E: Error>(bytes: &[u8]) -> Result<Vec<Entry>, E> {
    entries::decode(bytes).ok_or_else(|| E::custom("these are no entries"))
}
