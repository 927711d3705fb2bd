//! Snapshots: the state as rows, for the disk and for other nodes.
//!
//! The state consists of tables, which share structure with every copy, and a *head* of bounded size that holds
//! everything else. Taking a snapshot is therefore a cheap copy, and writing it is incremental:
//!
//! - [`Services::write`] appends to a file the difference from an earlier copy;
//! - [`Services::page`] splits the rows into messages for a state transfer;
//! - a [`Builder`] rebuilds the state from either.
//!
//! A row is a tag (the table's number, with the highest bit for a removal), and key and value, or the key alone, in
//! postcard. The last rows are the head: parts of its bytes with their offsets.
//!
//! An old directory has the whole state as one byte string, which [`Services::restore`] reads.

use std::hash::{Hash, Hasher};
use std::io::{self, ErrorKind, Read, Write};
use std::iter;
use std::sync::Arc;

use serde::Serialize;
use serde_bytes::Bytes;
use xxhash_rust::xxh64::Xxh64;

use super::acceptors::Acceptors;
use super::chunks::{self, ChunkWriter, FilePosition, encode};
use super::command::{V6, V7, V9, V12, VERSION};
use super::decode::{self, Undecodable};
use super::dedup::{ClientTable, EvictedRequests};
use super::instances::InstancePolicy;
use super::kv::Gap;
use super::kv::expiry::Lifetimes;
use super::kv::history::History;
use super::kv::limits::KvLimits;
use super::limits::Limits;
use super::locks::SharedState;
use super::sessions::Idle;
use super::table::{REMOVED, Rows};
use super::{Extensions, Services, State};

/// The first bytes of a single-string snapshot: its type and version.
const MAGIC: [u8; 4] = *b"SYS\x01";

/// The row tag of a fragment of the head (the state outside the tables). Tables of later versions have higher tags.
const HEAD: u8 = 7;
/// The tag of sessions.
const SESSIONS: u8 = 8;
/// The tag of key lifetimes.
const LIFETIMES: u8 = 9;
/// The tag of the grants of non-exclusive locks.
const GRANTS: u8 = 10;
/// The tag of the items of queues.
const ITEMS: u8 = 11;
/// The tag of the key history.
const HISTORY: u8 = 16;
/// The tag of the idle marks of sessions.
const MARKS: u8 = 17;
/// The tag of the logged renewals of sessions.
const RENEWALS: u8 = 18;
/// The row tag of the table that records where each client's run of successful requests starts.
const RUNS: u8 = 19;
/// The tag of the tombstones of clients.
const TOMBSTONES: u8 = 20;
/// The first command version that extends the snapshot with new state. Version 2 changed only the limits of keys and
/// values.
const FIRST_EXTENDED: u8 = 3;
/// The first command version with non-exclusive locks.
const FIRST_SHARED: u8 = 4;
/// The size of the fragments in which a file stores the head (the state outside the tables).
const HEAD_BYTES: usize = 64 << 10;

/// The data that a snapshot encodes after the rest of the state: the limits of keys and values, and the state that
/// later versions added. If all of it has default values, the trailer is empty.
#[derive(Serialize)]
#[serde(untagged)]
enum Trailer<'a> {
    Empty,
    Limits(KvLimits),
    Version(KvLimits, u8),
    Parts(KvLimits, Parts<'a>),
    Shared(KvLimits, Parts<'a>, &'a SharedState),
    V6(KvLimits, Parts<'a>, &'a SharedState, V6Parts<'a>),
    V7(KvLimits, Parts<'a>, &'a SharedState, V6Parts<'a>, &'a Acceptors),
    InstanceLimit(KvLimits, Parts<'a>, &'a SharedState, V6Parts<'a>, &'a Acceptors, u64),
    V9(KvLimits, Parts<'a>, &'a SharedState, V6Parts<'a>, &'a Acceptors, Option<u64>, &'a InstancePolicy),
    V12(KvLimits, Parts<'a>, &'a SharedState, V6Parts<'a>, &'a Acceptors, Option<u64>, &'a InstancePolicy, u64),
}

/// The state that command version 3 added.
type Parts<'a> = (&'a Extensions, &'a Lifetimes, &'a History);

/// The state that command version 6 added.
type V6Parts<'a> = (&'a Idle, &'a EvictedRequests, &'a [Gap]);

/// Why a snapshot cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The bytes are not a snapshot of a supported version.
    #[error("not a snapshot, or an unsupported snapshot version")]
    Version,
    /// The snapshot is truncated, or cannot be decoded.
    #[error("cannot decode snapshot: {0}")]
    Content(#[from] Undecodable),
    /// The snapshot can be decoded, but its state hash does not match.
    #[error("corrupt snapshot: expected state hash {expected:016x}, got {found:016x}")]
    Damaged {
        /// The hash of the decoded state.
        found: u64,
        /// The hash in the snapshot.
        expected: u64,
    },
}

/// One page of a state transfer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The rows.
    pub rows: Vec<u8>,
    /// The cursor of the next page; `None` after the last.
    pub next: Option<Vec<u8>>,
}

impl State {
    fn trailer(&self) -> Trailer<'_> {
        match (self.ext.version, self.kv.custom_limits()) {
            (0, None) => Trailer::Empty,
            (0, Some(limits)) => Trailer::Limits(limits),
            (version @ ..FIRST_EXTENDED, _) => Trailer::Version(self.kv.usage().limits, version),
            (version, _) => {
                let (limits, parts) = (self.kv.usage().limits, (&self.ext, &self.kv.lifetimes, &self.kv.history));
                let added = (&self.ext.sessions.idle, &self.dedup.evicted, &self.kv.gaps[..]);
                match version {
                    ..FIRST_SHARED => Trailer::Parts(limits, parts),
                    FIRST_SHARED..V6 => Trailer::Shared(limits, parts, &self.locks.shared),
                    V6 => Trailer::V6(limits, parts, &self.locks.shared, added),
                    V7.. => {
                        let (shared, Extensions { acceptors, instances, last_item, .. }) =
                            (&self.locks.shared, &self.ext);
                        match self.ext.instance_limit {
                            limit if version >= V12 => {
                                Trailer::V12(limits, parts, shared, added, acceptors, limit, instances, *last_item)
                            }
                            limit if version >= V9 => {
                                Trailer::V9(limits, parts, shared, added, acceptors, limit, instances)
                            }
                            None => Trailer::V7(limits, parts, shared, added, acceptors),
                            Some(limit) => Trailer::InstanceLimit(limits, parts, shared, added, acceptors, limit),
                        }
                    }
                }
            }
        }
    }

    /// All tables with their tags.
    fn tables(&mut self) -> Vec<(u8, &mut dyn Rows)> {
        let Self { kv, board, files, locks, dedup, ext, .. } = self;
        let ([kv, lifetimes, history], [board], [files, lines]) = (kv.tables(), board.tables(), files.tables());
        let (([held, queue], [grants, items]), [clients, runs, tombstones]) = (locks.tables(), dedup.tables());
        let [sessions, marks, renewals] = ext.sessions.tables();
        let first: [&mut dyn Rows; HEAD as usize] = [kv, board, files, lines, held, queue, clients];
        let added: [(u8, &mut dyn Rows); 9] = [
            (SESSIONS, sessions),
            (LIFETIMES, lifetimes),
            (HISTORY, history),
            (GRANTS, grants),
            (ITEMS, items),
            (MARKS, marks),
            (RENEWALS, renewals),
            (RUNS, runs),
            (TOMBSTONES, tombstones),
        ];
        (0..).zip(first).chain(added).collect()
    }
}

/// Compares two states by their hashes. The chance that different states have equal hashes is 1 in 2⁶⁴.
impl PartialEq for Services {
    fn eq(&self, other: &Self) -> bool {
        self.state_hash() == other.state_hash()
    }
}

impl Eq for Services {}

impl Hash for Services {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state_hash().hash(hasher);
    }
}

impl Services {
    /// A hash of the replicated state. Every change updates it, so reading it costs nothing. It is the same on every
    /// platform and in every build of the same version.
    #[must_use]
    pub fn state_hash(&self) -> u64 {
        let State { applied, time_ms, kv, board, files, locks, dedup, ext } = &*self.state;
        let mut hash = Xxh64::new(0);
        for part in [applied.epoch, applied.counter, *time_ms] {
            hash.update(&part.to_le_bytes());
        }
        kv.digest(&mut hash);
        board.digest(&mut hash);
        files.digest(&mut hash);
        locks.digest(&mut hash);
        dedup.digest(&mut hash);
        if ext.version > 0 {
            hash.update(&[ext.version]);
        }
        if ext.version >= FIRST_EXTENDED {
            ext.learners.digest(&mut hash);
            ext.sessions.digest(&mut hash);
            kv.lifetimes.digest(&mut hash);
            kv.history.digest(&mut hash);
        }
        if ext.version >= FIRST_SHARED {
            locks.shared.digest(&mut hash);
        }
        if ext.version >= V6 {
            ext.sessions.idle.digest(&mut hash);
            dedup.evicted.digest(&mut hash);
            kv.gaps.iter().flat_map(|gap| [gap.after, gap.before]).for_each(|end| hash.update(&end.to_le_bytes()));
        }
        if ext.version >= V7 {
            ext.acceptors.digest(&mut hash);
        }
        if ext.version >= V9 {
            ext.instances.digest(&mut hash);
        }
        if ext.version >= V12 {
            hash.update(&ext.last_item.to_le_bytes());
        }
        if let Some(limit) = ext.instance_limit {
            hash.update(&limit.to_le_bytes());
        }
        hash.digest()
    }

    /// The number of keys.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.state.kv.len()
    }

    /// Whether this is a partial state that still lacks rows. A complete state has applied at least one entry.
    #[must_use]
    pub const fn is_part(&self) -> bool {
        self.state.applied.counter == 0
    }

    /// Encodes the head: the state hash, then everything but the tables' rows.
    fn head(&self) -> Vec<u8> {
        let mut rest = self.state.clone();
        rest.tables().into_iter().for_each(|(_, table)| table.clear());
        let mut head = self.state_hash().to_le_bytes().to_vec();
        encode(&(&rest, rest.trailer()), &mut head);
        head
    }

    /// Appends the difference from an earlier state, whose file ends at `file_position`. Returns the new end.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, earlier: &Self, file_position: FilePosition, to: &mut dyn Write) -> io::Result<FilePosition> {
        let (mut new, mut old) = (self.state.clone(), earlier.state.clone());
        let mut writer = ChunkWriter::after(file_position, to);
        for ((tag, new), (_, old)) in new.tables().into_iter().zip(old.tables()) {
            new.changes(old, tag, &mut writer)?;
        }
        for (number, part) in self.head().chunks(HEAD_BYTES).enumerate() {
            writer.add(HEAD, &(number * HEAD_BYTES, Bytes::new(part)))?;
        }
        writer.finish()
    }

    /// Reads the state whose file ends at `file_position`, ignoring any later bytes.
    ///
    /// # Errors
    /// `UnexpectedEof` or `InvalidData` if the file is truncated or corrupt; otherwise the reader's error.
    pub fn read(from: impl Read, file_position: FilePosition) -> io::Result<Self> {
        let mut builder = Builder::default();
        let corrupt = |error| io::Error::new(ErrorKind::InvalidData, error);
        chunks::read(from, FilePosition::default(), file_position, |rows| builder.add(rows).map_err(corrupt))?;
        builder.finish().map_err(corrupt)
    }

    /// The page at the cursor `from`, which is empty for the first page. Only its last row may exceed `most` bytes.
    /// `None` if the cursor is invalid.
    #[must_use]
    pub fn page(&self, from: &[u8], most: usize) -> Option<Page> {
        let (first, mut after) = from.split_first().map_or((0, from), |(tag, after)| (*tag, after));
        let (most, mut rows) = (most.max(1), Vec::new());
        let mut state = self.state.clone();
        let tables = state.tables();
        let tags: Vec<_> = tables.iter().map(|(tag, _)| *tag).chain([HEAD]).collect();
        let begin = tags.iter().position(|&tag| tag == first)?;
        for ((tag, table), following) in tables.into_iter().zip(&tags[1..]).skip(begin) {
            if let Some(last) = table.page(after, tag, most, &mut rows).ok()? {
                return Some(Page { rows, next: Some([&[tag][..], &last].concat()) });
            }
            after = &[];
            if rows.len() >= most {
                return Some(Page { rows, next: Some(vec![*following]) });
            }
        }
        let begin = if after.is_empty() { 0 } else { postcard::from_bytes(after).ok()? };
        let head = self.head();
        let end = head.len().min(most.saturating_add(begin));
        rows.push(HEAD);
        encode(&(begin, Bytes::new(head.get(begin..end)?)), &mut rows);
        let mut next = vec![HEAD];
        encode(&end, &mut next);
        Some(Page { rows, next: (end < head.len()).then_some(next) })
    }

    /// Encodes the whole state as one byte string, as an old directory has it. This takes time linear in its size.
    ///
    /// The bytes begin with a version and the state hash, little-endian; the rest is postcard. Equal states have equal
    /// bytes. The function first computes the length and then writes into a buffer of that size: a growing vector that
    /// is copied at the end would triple the memory use at worst.
    #[must_use]
    pub fn snapshot(&self) -> Arc<[u8]> {
        let hash = self.state_hash().to_le_bytes();
        let head = [&MAGIC[..], &hash].concat();
        let state = (&self.state, self.state.trailer());
        let write = || {
            let size = postcard::serialized_size(&state).ok()?;
            let mut bytes: Arc<[u8]> = iter::repeat_n(0, head.len() + size).collect();
            let buffer = Arc::get_mut(&mut bytes).and_then(|buffer| buffer.split_at_mut_checked(head.len()));
            if let Some((start, rest)) = buffer {
                start.copy_from_slice(&head);
                postcard::to_slice(&state, rest).ok()?;
            }
            Some(bytes)
        };
        // Writing plain types into a large enough buffer cannot fail. `restore` would refuse an empty result.
        write().unwrap_or_default()
    }

    /// Restores the state from [`Services::snapshot`].
    ///
    /// # Errors
    /// The bytes are not a snapshot of a supported version, or are corrupt.
    pub fn restore(bytes: &[u8]) -> Result<Self, RestoreError> {
        Self::restore_with_limits(bytes, Limits::default())
    }

    /// Like [`Services::restore`], with other limits than the default; for tests.
    ///
    /// # Errors
    /// The bytes are not a snapshot of a supported version, or are corrupt.
    pub(crate) fn restore_with_limits(bytes: &[u8], limits: Limits) -> Result<Self, RestoreError> {
        Self::decode(bytes.strip_prefix(&MAGIC).ok_or(RestoreError::Version)?, None, limits)
    }

    /// Decodes a state whose encoding begins with its hash. If `rows` is given, the tables come from it, and the bytes
    /// hold only the data outside the tables.
    fn decode(bytes: &[u8], rows: Option<&State>, limits: Limits) -> Result<Self, RestoreError> {
        let (expected, rest) = bytes.split_first_chunk().ok_or(Undecodable::Truncated)?;
        let (mut state, trailer): (State, _) = decode::take(rest)?;
        if !trailer.is_empty() {
            let (limits, trailer) = decode::take(trailer)?;
            state.kv.limits = limits;
            // The trailer's first byte after the limits is its version, which determines whether this release can
            // decode the rest.
            if trailer.first().is_some_and(|version| !(2..=VERSION).contains(version)) {
                return Err(RestoreError::Version);
            }
            if let [version @ ..FIRST_EXTENDED] = trailer {
                state.ext.version = *version;
            } else if !trailer.is_empty() {
                let ((mut ext, lifetimes, history), mut rest) = decode::take::<(Extensions, _, _)>(trailer)?;
                if ext.version >= FIRST_SHARED {
                    (state.locks.shared, rest) = decode::take(rest)?;
                }
                if ext.version >= V6 {
                    ((ext.sessions.idle, state.dedup.evicted, state.kv.gaps), rest) = decode::take(rest)?;
                }
                if ext.version >= V7 {
                    (ext.acceptors, rest) = decode::take(rest)?;
                    if ext.version >= V9 {
                        ((ext.instance_limit, ext.instances), rest) = decode::take(rest)?;
                    } else if !rest.is_empty() {
                        let limit;
                        (limit, rest) = decode::take(rest)?;
                        ext.instance_limit = Some(limit);
                    }
                }
                if ext.version >= V12 {
                    (ext.last_item, rest) = decode::take(rest)?;
                }
                if !rest.is_empty() {
                    return Err(Undecodable::Invalid.into());
                }
                (state.ext, state.kv.lifetimes, state.kv.history) = (ext, lifetimes, history);
            }
        }
        if let Some(mut rows) = rows.cloned() {
            state.tables().into_iter().zip(rows.tables()).for_each(|((_, table), (_, rows))| table.take(rows));
        }
        let mut services = Self { state: Box::new(state), limits };
        let (expected, found) = (u64::from_le_bytes(*expected), services.state_hash());
        if expected != found {
            return Err(RestoreError::Damaged { found, expected });
        }
        services.state.rebuild();
        Ok(services)
    }
}

/// Rebuilds a state from its rows.
#[derive(Debug, Clone, Default)]
pub struct Builder {
    /// The rows received so far; only the tables of this state are used.
    rows: Services,
    head: Vec<u8>,
}

impl Hash for Builder {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.rows, &self.head).hash(hasher);
    }
}

impl Builder {
    /// Adds rows; a later row replaces an earlier one with the same key.
    ///
    /// # Errors
    /// The bytes are not rows of a supported version.
    pub fn add(&mut self, mut rows: &[u8]) -> Result<(), RestoreError> {
        let mut tables = self.rows.state.tables();
        while let Some((&tag, rest)) = rows.split_first() {
            rows = rest;
            if tag == HEAD {
                let ((begin, part), rest): ((usize, &[u8]), _) = decode::take(rows)?;
                rows = rest;
                if begin == 0 {
                    self.head.clear();
                }
                if begin != self.head.len() {
                    return Err(Undecodable::Invalid.into());
                }
                self.head.extend_from_slice(part);
                continue;
            }
            let (_, table) = tables.iter_mut().find(|(of, _)| *of == tag & !REMOVED).ok_or(RestoreError::Version)?;
            if tag & REMOVED == 0 { table.insert_row(&mut rows)? } else { table.remove_row(&mut rows)? }
        }
        Ok(())
    }

    /// The rows received so far.
    #[must_use]
    pub const fn rows(&self) -> &Services {
        &self.rows
    }

    /// The complete state, once all rows have been added.
    ///
    /// # Errors
    /// Rows are missing or corrupt.
    pub fn finish(&self) -> Result<Services, RestoreError> {
        Services::decode(&self.head, Some(&self.rows.state), Limits::default())
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl State {
    /// A restored state behaves like the original: it keeps all cached replies, and rebuilds every index.
    fn rebuild(&mut self) {
        mutant!(SnapshotForgetsRequests => self.dedup = ClientTable::default());
        self.locks.rebuild();
        self.dedup.rebuild();
        self.kv.history.rebuild(self.ext.version >= V6);
        mutant!(SnapshotForgetsLives => return);
        self.kv.lifetimes.rebuild();
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    pub(crate) use super::super::sample::state;
    use super::*;
    use crate::service::command::{Action, Command};
    use crate::service::kv::limits::KvLimitsChange;
    use crate::service::reply::Position;

    fn put(services: &mut Services, key: &str, value: Option<&str>) {
        let action = match value {
            Some(value) => Action::KvPut { key, value, fence: None },
            None => Action::KvDelete { key, fence: None },
        };
        apply(services, action);
    }

    fn apply(services: &mut Services, action: Action<'_>) {
        let command = Command { request: None, time_ms: 0, author: 1, action };
        let at = Position { epoch: 1, counter: services.applied().counter + 1 };
        services.apply(at, &command.encode(), &mut Vec::new());
    }

    /// Rebuilds a state from its pages; also returns the number of pages.
    fn from_pages(services: &Services, most: usize) -> (Services, usize) {
        let (mut builder, mut next, mut count) = (Builder::default(), Some(Vec::new()), 0);
        while let Some(from) = next {
            let page = services.page(&from, most).unwrap();
            builder.add(&page.rows).unwrap();
            (next, count) = (page.next, count + 1);
        }
        (builder.finish().unwrap(), count)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        /// Every state that was appended to a file can be read back, and corruption is detected.
        #[test]
        fn state_round_trips_through_file_and_pages(
            changes in prop::collection::vec((0..30_u8, prop::option::of(0..9_u8)), 0..200), every in 1..40_usize,
            most in 0..300_usize, offset: usize, flip in 1..=255_u8,
        ) {
            let (mut services, mut last) = (Services::default(), Services::default());
            let (mut file, mut end, mut states) = (Vec::new(), FilePosition::default(), Vec::new());
            for (number, (key, value)) in changes.iter().enumerate() {
                put(&mut services, &key.to_string(), value.map(|value| "x".repeat(usize::from(value))).as_deref());
                if number.is_multiple_of(every) {
                    end = services.write(&last, end, &mut file).unwrap();
                    last = services.clone();
                    states.push((end, last.clone()));
                }
            }
            prop_assert_eq!(end.end, file.len() as u64);
            for (end, state) in &states {
                prop_assert_eq!(&Services::read(&file[..], *end).unwrap().snapshot(), &state.snapshot());
            }
            prop_assert_eq!(from_pages(&services, most).0.snapshot(), services.snapshot());
            if let Some((first, _)) = states.first() {
                let mut corrupted = file.clone();
                let offset = offset % file.len();
                corrupted[offset] ^= flip;
                let is_before = (offset as u64) < first.end;
                prop_assert_eq!(Services::read(&corrupted[..], *first).is_err(), is_before);
                prop_assert!(Services::read(&corrupted[..], end).is_err());
                prop_assert!(Services::read(&file[..offset], end).is_err());
            }
        }
    }

    /// As in an old directory, a snapshot has no trailer unless an administrator has changed the limits.
    #[test]
    fn snapshot_has_trailer_only_after_limits_change() {
        let mut services = state("text");
        let usual = services.kv_usage().limits;
        let without = |services: &Services| MAGIC.len() + 8 + postcard::to_vec(&services.state).unwrap().len();
        assert_eq!(services.snapshot().len(), without(&services));
        let mut limit = |keys| {
            let change = KvLimitsChange { keys: Some(keys), ..KvLimitsChange::default() };
            apply(&mut services, Action::KvLimit { change });
            services.clone()
        };
        let (changed, back) = (limit(2), limit(usual.keys));
        assert!(changed.snapshot().len() > without(&changed));
        let mut file = Vec::new();
        let end = changed.write(&Services::default(), FilePosition::default(), &mut file).unwrap();
        let copies = [
            Services::restore(&changed.snapshot()).unwrap(),
            from_pages(&changed, 10).0,
            Services::read(&file[..], end).unwrap(),
        ];
        for copy in copies {
            assert_eq!((copy.kv_usage(), copy.state_hash()), (changed.kv_usage(), changed.state_hash()));
            assert_eq!(copy.kv_usage().limits, KvLimits { keys: 2, ..usual });
        }
        assert_eq!(back.kv_usage().limits, usual);
        // Resetting the limits to their defaults is also a version 2 command. So the state stays at version 2, which
        // needs the trailer.
        assert_eq!((back.version(), state("text").version()), (2, 0));
        let copy = Services::restore(&back.snapshot()).unwrap();
        assert_eq!((copy.version(), copy.state_hash()), (2, back.state_hash()));
        let mut newer = back.snapshot().to_vec();
        *newer.last_mut().unwrap() = VERSION + 1;
        assert_eq!(Services::restore(&newer).unwrap_err(), RestoreError::Version);
    }

    #[test]
    fn snapshot_writes_are_incremental_and_transfers_paged() {
        let mut services = Services::default();
        (0..20_000).for_each(|key| put(&mut services, &format!("key {key}"), Some("<string>a value</string>")));
        let mut all = Vec::new();
        let end = services.write(&Services::default(), FilePosition::default(), &mut all).unwrap();
        let earlier = services.clone();
        put(&mut services, "key 7", Some("another"));
        put(&mut services, "key 8", None);
        let mut changes = Vec::new();
        services.write(&earlier, end, &mut changes).unwrap();
        // Both writes include the journal of the latest events.
        let journal = services.head().len();
        assert!(changes.len() < journal + 1000 && all.len() > 2 * journal, "{} {}", changes.len(), all.len());
        let pages = from_pages(&services, 10_000).1;
        assert!(pages > 50, "{pages}");
    }

    #[test]
    fn malformed_snapshot_rows_are_refused() {
        let state = state("text");
        assert!(Builder::default().add(&[6, 1]).is_err());
        assert!(Builder::default().add(&[100]).is_err());
        assert!(Builder::default().finish().is_err(), "nothing is no empty state");
        assert!(state.page(&[HEAD, 255], 10).is_none() && state.page(&[200], 10).is_none());
        let mut builder = Builder::default();
        builder.add(&state.page(&[1], 1 << 20).unwrap().rows).unwrap();
        assert_matches!(builder.finish(), Err(RestoreError::Damaged { .. }), "the keys are missing");
    }
}
