//! The encoding of one batch.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use synod_protocol::Record;
use synod_protocol::log::entries;
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::paxos::catch_up::Cursor;
use synod_protocol::recovery::state::{BootId, PeerState, Record as RecoveryRecord};
use synod_protocol::types::{Ballot, NodeId, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::sqlite::batch_kinds;

const TAG_BYTES: usize = size_of::<u32>();
const HEAD_BYTES: usize = TAG_BYTES + size_of::<u32>();
const CHECKSUM_BYTES: usize = size_of::<u64>();

/// The numbers of a lap's synced batches, counted as in the seal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Synced {
    pub(crate) log: u64,
    pub(crate) single: u64,
}

impl Synced {
    /// The counts after the last of these frames.
    pub(crate) fn after(frames: &[Frame<'_>]) -> Self {
        let Some(Frame { synced_before: Self { log, single }, is_synced, records, .. }) = frames.last() else {
            return Self::default();
        };
        let (of_log, others) = if *is_synced { batch_kinds(records) } else { (false, false) };
        Self { log: log.saturating_add(of_log.into()), single: single.saturating_add(others.into()) }
    }
}

#[derive(Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) synced_before: Synced,
    pub(crate) is_synced: bool,
    pub(crate) at: Cow<'a, str>,
    pub(crate) records: Cow<'a, [Record]>,
}

impl Frame<'_> {
    /// Appends the frame to `bytes`, which begin at `start` in the file. `None` if a record has no encoding, or if `bytes`
    /// would be longer than `limit`.
    pub(super) fn encode(&self, key: u64, start: usize, limit: usize, bytes: &mut Vec<u8>) -> Option<()> {
        let records: Vec<Raw<'_>> = self.records.iter().map(Raw::of).collect::<Option<_>>()?;
        let payload = (self.synced_before, self.is_synced, &*self.at, records);
        let length = postcard::serialized_size(&payload).ok()?;
        let (begin, end) = (bytes.len(), bytes.len() + HEAD_BYTES + length);
        if end + CHECKSUM_BYTES > limit {
            return None;
        }
        bytes.reserve(HEAD_BYTES + length + CHECKSUM_BYTES);
        bytes.extend(tag(key).into_iter().chain(u32::try_from(length).ok()?.to_le_bytes()));
        bytes.resize(end, 0);
        postcard::to_slice(&payload, &mut bytes[begin + HEAD_BYTES..]).ok()?;
        bytes.extend(checksum(&bytes[begin..], key, start + begin));
        Some(())
    }

    /// The frame at this offset of the file, and its end; `None` if there is no valid one.
    pub(super) fn decode(file: &[u8], key: u64, offset: usize) -> Option<(Frame<'static>, usize)> {
        let bytes = file.get(offset..)?;
        let length = u32::from_le_bytes(*bytes.strip_prefix(&tag(key))?.first_chunk()?);
        let (checked, rest) = bytes.split_at_checked(HEAD_BYTES.checked_add(usize::try_from(length).ok()?)?)?;
        if *rest.first_chunk()? != checksum(checked, key, offset) {
            return None;
        }
        let (synced_before, is_synced, at, records): (_, _, String, Vec<Raw<'_>>) =
            postcard::from_bytes(&checked[HEAD_BYTES..]).ok()?;
        let records = records.into_iter().map(Raw::into_record).collect::<Option<_>>()?;
        Some((Frame { synced_before, is_synced, at: at.into(), records }, offset + checked.len() + CHECKSUM_BYTES))
    }
}

const fn tag(key: u64) -> [u8; TAG_BYTES] {
    (key as u32).to_le_bytes()
}

fn checksum(bytes: &[u8], key: u64, offset: usize) -> [u8; CHECKSUM_BYTES] {
    xxh3_64_with_seed(bytes, key.wrapping_add(offset as u64)).to_le_bytes()
}

/// A ballot's round and node.
type RawBallot = (u64, u32);

/// A record as postcard encodes it. The order of the variants and fields is part of the format.
#[derive(Serialize, Deserialize)]
enum Raw<'a> {
    Promise {
        instance: &'a str,
        ballot: RawBallot,
    },
    Accept {
        instance: &'a str,
        ballot: RawBallot,
        value: &'a str,
    },
    Archive {
        instance: &'a str,
        ballot: RawBallot,
        value: &'a str,
    },
    Cursor {
        peer: u32,
        number: u64,
        digest: u64,
    },
    Hear {
        peer: u32,
        boot_id: [u64; 4],
        progress: u64,
    },
    Commit {
        slot: u64,
    },
    Append {
        after: u64,
        /// As in a row of the table `log`.
        #[serde(borrow, with = "serde_bytes")]
        entries: Cow<'a, [u8]>,
    },
}

impl<'a> Raw<'a> {
    fn of(record: &'a Record) -> Option<Self> {
        let raw = |ballot: &Ballot| (ballot.round, ballot.node.number());
        Some(match record {
            Record::Promise { instance, ballot } => Self::Promise { instance: instance.as_str(), ballot: raw(ballot) },
            Record::Accept { instance, ballot, value } => {
                Self::Accept { instance: instance.as_str(), ballot: raw(ballot), value: value.as_str() }
            }
            Record::Archive { instance, ballot, value } => {
                Self::Archive { instance: instance.as_str(), ballot: raw(ballot), value: value.as_str() }
            }
            &Record::Cursor { peer, cursor: Cursor { number, digest } } => {
                Self::Cursor { peer: peer.number(), number, digest }
            }
            &Record::Recovery(RecoveryRecord::Hear { node, heard: PeerState { life, progress } }) => {
                let boot_id = [life.incarnation, life.start, life.nonce, life.progress];
                Self::Hear { peer: node.number(), boot_id, progress }
            }
            &Record::Log(LogRecord::Commit { slot }) => Self::Commit { slot },
            Record::Log(LogRecord::Append { after, entries }) => {
                Self::Append { after: *after, entries: entries::encode(entries).into() }
            }
            _ => return None,
        })
    }

    fn into_record(self) -> Option<Record> {
        let node = |id| if id == 0 { Some(NodeId::GUEST) } else { NodeId::new(id) };
        let of = |(round, id): RawBallot| Some(Ballot { round, node: node(id)? });
        Some(match self {
            Self::Promise { instance, ballot } => {
                Record::Promise { instance: instance.parse().ok()?, ballot: of(ballot)? }
            }
            Self::Accept { instance, ballot, value } => {
                Record::Accept { instance: instance.parse().ok()?, ballot: of(ballot)?, value: Value::new(value) }
            }
            Self::Archive { instance, ballot, value } => {
                Record::Archive { instance: instance.parse().ok()?, ballot: of(ballot)?, value: Value::new(value) }
            }
            Self::Cursor { peer, number, digest } => {
                Record::Cursor { peer: node(peer)?, cursor: Cursor { number, digest } }
            }
            Self::Hear { peer, boot_id: [incarnation, start, nonce, at_start], progress } => {
                let heard = PeerState { life: BootId { incarnation, start, nonce, progress: at_start }, progress };
                Record::Recovery(RecoveryRecord::Hear { node: node(peer)?, heard })
            }
            Self::Commit { slot } => Record::Log(LogRecord::Commit { slot }),
            Self::Append { after, entries } => {
                Record::Log(LogRecord::Append { after, entries: entries::decode(&entries)? })
            }
        })
    }
}
