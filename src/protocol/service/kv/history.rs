//! Key history: each change with the state that it replaced, retained up to a configurable age and size.
//!
//! The state of a key at an earlier revision is derived from its current state: the key records the log index that
//! wrote it, the change at that index holds the previous state, and so on back to the requested revision. A write
//! therefore only adds a row, and only historical reads pay for the traversal. Deleted keys have no current state; an
//! index points to their last change.
//!
//! A cluster keeps history from its first command, until an administrator sets `history_bytes` to 0. If history starts
//! later, because the cluster was upgraded or it is enabled again, it starts with the changes that were kept for watchers.

use std::iter;
use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
pub use synod_api::history as methods;
use xxhash_rust::xxh64::Xxh64;

use super::entries::Row;
use super::{KvChange, KvEntry, KvEvent};
use crate::service::journal::{Event as _, Journal, Pager, Watched, check_retained};
use crate::service::limits::Limits;
use crate::service::reply::{Position, Refusal, Resource};
use crate::service::table::{Rows, Table};
use crate::types::Value;

#[cfg(test)]
pub(crate) mod tests;

/// The overhead of a change besides its strings.
const CHANGE_OVERHEAD: u64 = 192;
/// The maximum number of expired changes that one log entry compacts. Later entries continue the compaction.
const COMPACTION_BATCH: usize = 256;
/// The maximum number of changes that a watch scans each time it checks for new events.
const MAX_SCANNED: usize = 20_000;
/// The highest allowed limits: ten years, and 1 TiB.
const MAX_MS: u64 = 10 * 366 * 24 * 60 * 60 * 1000;
const MAX_BYTES: u64 = 1 << 40;

/// The retention limits of the key history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryLimits {
    /// The maximum age, in milliseconds of log time.
    pub history_ms: u64,
    /// The maximum size of the history in bytes; 0 disables it. Each change counts its key, its new value, the replaced
    /// value and an overhead of 192.
    pub history_bytes: u64,
}

impl Default for HistoryLimits {
    fn default() -> Self {
        Self { history_ms: 60 * 60 * 1000, history_bytes: 32 << 20 }
    }
}

/// New retention limits, and an optional compaction. A limit that is `None` stays unchanged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryChange {
    /// See [`HistoryLimits::history_ms`].
    pub history_ms: Option<u64>,
    /// See [`HistoryLimits::history_bytes`].
    pub history_bytes: Option<u64>,
    /// Discards the states before this revision.
    pub compact: Option<u64>,
}

impl HistoryChange {
    pub(in crate::service) fn check(&self) -> Result<(), Refusal> {
        let limits =
            [(Resource::HistoryMs, self.history_ms, MAX_MS), (Resource::HistoryBytes, self.history_bytes, MAX_BYTES)];
        for (what, wanted, most) in limits {
            if let Some(wanted) = wanted.filter(|wanted| *wanted > most || *wanted == 0 && what == Resource::HistoryMs)
            {
                return Err(Refusal::BadLimit { what, wanted, most });
            }
        }
        Ok(())
    }
}

/// The usage and limits of the key history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryUsage {
    /// The limits.
    pub limits: HistoryLimits,
    /// The bytes used.
    pub bytes: u64,
    /// The oldest revision whose state can be read.
    pub oldest: u64,
}

impl From<HistoryUsage> for methods::HistoryRow {
    fn from(HistoryUsage { limits, bytes, oldest }: HistoryUsage) -> Self {
        Self { history_ms: limits.history_ms, history_bytes: limits.history_bytes, used: bytes, oldest }
    }
}

/// A change, with the state that it replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KvSeen {
    /// The change.
    pub event: KvEvent,
    /// The key's state before the change; `None` if the key did not exist.
    pub before: Option<KvBefore>,
}

/// The state of a key before a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KvBefore {
    /// The value; `None` if it did not fit into the response.
    pub value: Option<Value>,
    /// The version of the replaced value.
    pub version: u64,
    /// The log entry that wrote the replaced value.
    pub at: Position,
}

/// A key's state at some revision, borrowed so that a count or a search does not copy the value.
#[derive(Clone, Copy)]
pub(super) enum Stored<'a> {
    Present(Row<'a>),
    Replaced(&'a KvEntry),
}

impl Stored<'_> {
    /// The position of the log entry that wrote this state.
    pub(super) fn at(self) -> Position {
        match self {
            Self::Present(row) => row.at(),
            Self::Replaced(entry) => entry.at,
        }
    }

    pub(super) fn entry(self) -> KvEntry {
        match self {
            Self::Present(row) => row.entry(),
            Self::Replaced(entry) => entry.clone(),
        }
    }
}

/// A stored change.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Change {
    event: KvEvent,
    epoch: u64,
    time_ms: u64,
    before: Option<KvEntry>,
    /// If this change recreates a deleted key: the revision of that deletion. It is 0 otherwise, or if the deletion was
    /// already compacted.
    deleted: u64,
}

impl Change {
    fn to_event(&self, with_value: bool) -> KvSeen {
        let before = self.before.as_ref().map(|entry| KvBefore {
            value: with_value.then(|| entry.value.clone()),
            version: entry.version,
            at: entry.at,
        });
        KvSeen { event: self.event.clone(), before }
    }

    /// The revision of the key's previous write or deletion; 0 if none is known.
    fn previous(&self) -> u64 {
        self.before.as_ref().map_or(self.deleted, |entry| entry.at.counter)
    }
}

/// The retained changes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::service) struct History {
    /// The changes, keyed by revision and by index within the revision. A transaction makes several changes in one
    /// revision.
    changes: Table<(u64, u32), Change>,
    is_kept: bool,
    limits: HistoryLimits,
    bytes: u64,
    /// The oldest revision from which a watcher can resume: all later changes are retained.
    dropped: u64,
    /// The oldest revision whose state can be read. It is later than `dropped` as long as the history contains changes
    /// that do not record the state they replaced.
    oldest: u64,
    /// The key of the last change in `changes`.
    last: (u64, u32),
    /// The revision of each deleted key's last change: an index derived from the table.
    #[serde(skip)]
    deleted: OrdMap<Arc<str>, u64>,
    /// The log time of the current entry.
    #[serde(skip)]
    time_ms: u64,
    /// Whether new values count towards the size, as they do from command version 6 on.
    #[serde(skip)]
    counts_new_values: bool,
}

impl History {
    /// Whether changes are added here instead of to the journal.
    pub(super) const fn is_kept(&self) -> bool {
        self.is_kept
    }

    pub(super) const fn usage(&self) -> HistoryUsage {
        HistoryUsage { limits: self.limits, bytes: self.bytes, oldest: self.oldest }
    }

    /// Starts the history in the entry `at`, with the events that the journal kept for watchers.
    pub(super) fn begin(&mut self, at: Position, journal: &Journal<KvEvent>, change: &HistoryChange) {
        if self.limits.history_bytes == 0 {
            self.limits.history_bytes = change.history_bytes.unwrap_or(0);
        }
        self.is_kept = true;
        self.dropped = journal.dropped();
        self.oldest = first_readable_revision(self.dropped, at);
        let mut known: OrdMap<Arc<str>, KvEntry> = OrdMap::new();
        for (at, event) in initial_changes(journal) {
            let before = known.remove(&event.key);
            if let KvChange::Put(value) = &event.change {
                let entry = KvEntry { value: value.clone(), version: event.version, at: *at };
                known.insert(Arc::clone(&event.key), entry);
            }
            self.push(*at, event.clone(), before);
        }
    }

    /// Drops all changes, and returns the revision of the last one.
    pub(super) fn end(&mut self) -> u64 {
        let Self { limits, time_ms, counts_new_values, dropped, last, .. } = *self;
        *self = Self { limits, time_ms, counts_new_values, ..Self::default() };
        dropped.max(last.0)
    }

    /// From now on, new values also count towards the history's size, because a snapshot stores a second copy of them.
    pub(super) fn count_new_values(&mut self) {
        self.counts_new_values = true;
        self.bytes = self.changes.iter().map(|(_, change)| change.bytes(true)).sum();
        self.compact_to_size_limit();
    }

    /// Changes the limits, and compacts up to the requested revision.
    pub(super) fn change(&mut self, change: &HistoryChange) {
        let HistoryLimits { history_ms, history_bytes } = &mut self.limits;
        *history_ms = change.history_ms.unwrap_or(*history_ms);
        *history_bytes = change.history_bytes.unwrap_or(*history_bytes);
        let through = change.compact.unwrap_or(0);
        if self.is_kept {
            self.dropped = self.dropped.max(through);
            self.oldest = self.oldest.max(through);
        }
        self.compact_to_size_limit();
    }

    /// Adds a change.
    pub(super) fn push(&mut self, at: Position, event: KvEvent, before: Option<KvEntry>) {
        let number = if self.last.0 == at.counter { self.last.1 + 1 } else { 0 };
        let deleted = match event.change {
            KvChange::Deleted => {
                self.deleted.insert(Arc::clone(&event.key), at.counter);
                0
            }
            KvChange::Put(_) if before.is_none() => self.take_deletion(&event.key),
            KvChange::Put(_) => 0,
        };
        let change = Change { event, epoch: at.epoch, time_ms: self.time_ms, before, deleted };
        self.bytes += change.bytes(self.counts_new_values);
        self.last = (at.counter, number);
        self.changes.insert(self.last, change);
        self.compact_to_size_limit();
    }

    /// Compacts the oldest changes, until the rest fits the size limit.
    fn compact_to_size_limit(&mut self) {
        while self.bytes > self.limits.history_bytes && self.compact_first() {}
    }

    /// Advances to the next entry's time, and compacts a bounded number of expired changes.
    pub(in crate::service) fn advance_time(&mut self, time_ms: u64, limits: &Limits) {
        self.time_ms = time_ms;
        // With the default age limit, the newest changes are kept regardless of their age. Watchers thus have at least
        // as many changes available as without a history.
        let is_default = self.counts_new_values && self.limits.history_ms == HistoryLimits::default().history_ms;
        let spared = if is_default { limits.events } else { 0 };
        for _ in 0..COMPACTION_BATCH {
            let is_old = self.changes.first().is_some_and(|((counter, _), change)| {
                let is_aged = change.time_ms.saturating_add(self.limits.history_ms) < time_ms;
                *counter <= self.dropped || is_aged && self.changes.len() > spared
            });
            if !is_old || !self.compact_first() {
                return;
            }
        }
    }

    fn compact_first(&mut self) -> bool {
        let Some(first) = self.changes.first().map(|(key, _)| *key) else { return false };
        let Some((_, change)) = self.changes.remove(&first) else { return false };
        self.bytes -= change.bytes(self.counts_new_values);
        self.mark_compacted(first.0);
        if self.deleted.get(&change.event.key) == Some(&first.0) {
            self.deleted.remove(&change.event.key);
        }
        true
    }

    /// The oldest revision after which all changes are kept.
    pub(super) const fn dropped(&self) -> u64 {
        self.dropped
    }

    /// The last entry that wrote or deleted a key, if it is known.
    fn last_change(&self, key: &str, present: Option<Row<'_>>) -> u64 {
        present.map_or_else(|| self.deleted.get(key).copied().unwrap_or(0), |row| row.at().counter)
    }

    /// The changes of a key in one entry, the last one first.
    fn changes_in_entry<'a>(&'a self, counter: u64, key: &str) -> impl Iterator<Item = &'a Change> {
        let of_entry = self.changes.range((counter, 0)..=(counter, u32::MAX)).rev().map(|(_, change)| change);
        of_entry.filter(move |change| *change.event.key == *key)
    }

    /// The first change of a key in one log entry, unless it is compacted. The change before it must be in an earlier
    /// entry, so that a loop which follows the changes backwards always ends.
    fn first_change_in_entry<'a>(&'a self, counter: u64, key: &str) -> Option<&'a Change> {
        self.changes_in_entry(counter, key).last().filter(|first| first.previous() < counter)
    }

    /// A key's state at a retained revision; `present` is its current row.
    pub(super) fn at<'a>(&'a self, key: &str, present: Option<Row<'a>>, revision: u64) -> Option<Stored<'a>> {
        let (mut state, mut counter) = (present.map(Stored::Present), self.last_change(key, present));
        while must_undo(counter, revision) {
            let first = self.first_change_in_entry(counter, key)?;
            (state, counter) = (self.state_before(counter, first).map(Stored::Replaced), first.previous());
        }
        state
    }

    /// A key's retained changes up to a revision, newest first.
    pub(super) fn changes_of_key<'a>(
        &'a self,
        key: &'a str,
        present: Option<Row<'_>>,
        through: u64,
    ) -> impl Iterator<Item = (Position, KvSeen)> + use<'a> {
        let latest = Some(self.last_change(key, present)).filter(|counter| *counter > self.dropped);
        let entries = iter::successors(latest, move |counter| {
            let previous = self.first_change_in_entry(*counter, key)?.previous();
            Some(previous).filter(|counter| *counter > self.dropped)
        });
        let changes = entries.filter(move |counter| *counter <= through);
        changes.flat_map(move |counter| {
            let seen = move |change: &Change| (Position { epoch: change.epoch, counter }, change.to_event(true));
            self.changes_in_entry(counter, key).map(seen)
        })
    }

    /// The changes after revision `since` to keys that match `wanted`, as in [`Journal::since`]. The scan is bounded,
    /// so the response may end before the next matching change.
    pub(super) fn since(
        &self,
        since: u64,
        limit: usize,
        applied: u64,
        with_values: bool,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Watched<KvSeen>, Refusal> {
        let oldest = if with_values { self.dropped.max(self.oldest) } else { self.dropped };
        check_retained(since, oldest)?;
        let mut page = Pager::new(limit);
        let rows = self.changes.range((first_unseen_revision(since), 0)..);
        for (scanned, ((counter, number), change)) in rows.enumerate() {
            if scanned >= MAX_SCANNED && *number == 0 {
                return Ok(page.until(counter - 1));
            }
            if !wanted(&change.event.key) {
                continue;
            }
            let at = Position { epoch: change.epoch, counter: *counter };
            let replaced = change.before.as_ref().filter(|_| with_values).map_or(0, |entry| entry.value.as_str().len());
            let bytes = change.event.bytes() + replaced;
            if !page.accepts(at, bytes) {
                return Ok(page.end_before(*counter));
            }
            // All changes of a transaction go into one response, even if it is full. To limit the overflow, their
            // previous values are then omitted.
            let seen = change.to_event(with_values && page.fits(bytes));
            page.push(at, seen, bytes);
        }
        Ok(page.until(since.max(applied)))
    }

    /// The table, for snapshots.
    pub(in crate::service) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.changes]
    }

    pub(in crate::service) fn digest(&self, hash: &mut Xxh64) {
        let HistoryLimits { history_ms, history_bytes } = self.limits;
        let (sum, (entry, number)) = (self.changes.sum(), self.last);
        let parts = [sum, self.bytes, self.dropped, self.oldest, history_ms, history_bytes, entry, number.into()];
        for part in [u64::from(self.is_kept)].into_iter().chain(parts) {
            hash.update(&part.to_le_bytes());
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The oldest readable revision of a history that starts in the entry `at`. Earlier states can be reconstructed only if
/// the journal has dropped no event.
fn first_readable_revision(dropped: u64, at: Position) -> u64 {
    mutant!(PastBeginsTooEarly => return dropped);
    if dropped == 0 { 0 } else { at.counter }
}

/// A new history starts with the journal's events, so that watchers miss none.
fn initial_changes(journal: &Journal<KvEvent>) -> impl Iterator<Item = &(Position, KvEvent)> {
    let mut events = journal.all();
    mutant!(HistoryBeginsEmpty => events.by_ref().for_each(drop));
    events
}

/// Whether a read at `revision` must undo a change. A revision denotes the state after its log entry, so only later
/// changes are undone.
fn must_undo(changed: u64, revision: u64) -> bool {
    mutant!(PastIsPresent => return false);
    mutant!(PastTooEarly => return changed >= revision);
    changed > revision
}

/// A watcher gets each change once: it has seen the revision `since`, and resumes with the next.
fn first_unseen_revision(since: u64) -> u64 {
    mutant!(ToldAgain => return since);
    since.saturating_add(1)
}

impl Change {
    /// The size that counts towards the limit: the key, the replaced value and, from version 6 on, the new value.
    fn bytes(&self, with_new_value: bool) -> u64 {
        mutant!(HistoryUndercounted => let with_new_value = false);
        let replaced = self.before.as_ref().map_or(0, |entry| entry.value.as_str().len());
        (if with_new_value { self.event.bytes() } else { self.event.key.len() } + replaced) as u64 + CHANGE_OVERHEAD
    }
}

impl History {
    /// Removes a key from the index of deleted keys, and returns the revision of its deletion, or 0. A recreated key
    /// stores this revision, so that its earlier history stays reachable.
    fn take_deletion(&mut self, key: &str) -> u64 {
        mutant!(DeletionUnlinked => _ = self.deleted.remove(key));
        self.deleted.remove(key).unwrap_or(0)
    }

    /// Compaction records its revision, so that reads and watches before it fail instead of returning wrong results.
    fn mark_compacted(&mut self, revision: u64) {
        mutant!(ForgetsUnsaid => return);
        (self.dropped, self.oldest) = (self.dropped.max(revision), self.oldest.max(revision));
    }

    /// A key's state before an entry: the state that the entry's first change to the key replaced. States in the middle
    /// of a transaction are never visible.
    fn state_before<'a>(&'a self, revision: u64, first: &'a Change) -> Option<&'a KvEntry> {
        mutant!(PastWithinTxn => return self.changes_in_entry(revision, &first.event.key).next()?.before.as_ref());
        first.before.as_ref()
    }

    /// The deleted keys from a bound on, in order. A list at an earlier revision must consider them too.
    pub(super) fn deleted_keys_from<'a>(&'a self, from: Bound<&str>) -> impl Iterator<Item = &'a str> {
        mutant!(PastWithoutDeleted => let from = Bound::Excluded("\u{10ffff}"));
        self.deleted.range::<_, str>((from, Bound::Unbounded)).map(|(key, _)| &**key)
    }

    /// The index of deleted keys is not part of a snapshot, so a restore rebuilds it.
    pub(in crate::service) fn rebuild(&mut self, counts_new_values: bool) {
        self.counts_new_values = counts_new_values;
        self.deleted = OrdMap::new();
        mutant!(DeletedNotRestored => return);
        for ((counter, _), Change { event, .. }) in self.changes.iter() {
            match event.change {
                KvChange::Deleted => _ = self.deleted.insert(Arc::clone(&event.key), *counter),
                KvChange::Put(_) => _ = self.deleted.remove(&event.key),
            }
        }
    }
}
