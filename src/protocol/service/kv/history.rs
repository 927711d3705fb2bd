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
use xxhash_rust::xxh64::Xxh64;

use super::entries::Row;
use super::{KvChange, KvEntry, KvEvent};
use crate::service::journal::{Event as _, Journal, Pager, Watched};
use crate::service::limits::Limits;
use crate::service::reply::{Position, Refusal, Resource};
use crate::service::table::{Rows, Table};
use crate::types::Value;

pub mod methods;
#[cfg(test)]
pub(crate) mod tests;

/// What a change takes beside its texts.
const ROW: u64 = 192;
/// How many changes one entry of the log forgets because of their age; the others follow with the next entries.
const AT_ONCE: usize = 256;
/// How many changes one look of a watcher goes through.
const SCANNED: usize = 20_000;
/// The greatest limits: ten years, and 1 TiB.
const MAX_MS: u64 = 10 * 366 * 24 * 60 * 60 * 1000;
const MAX_BYTES: u64 = 1 << 40;

/// How long and how much is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryLimits {
    /// Milliseconds of the log's time.
    pub history_ms: u64,
    /// Bytes of keys, new values and replaced values, and 192 for each change; 0 if history is disabled.
    pub history_bytes: u64,
}

impl Default for HistoryLimits {
    fn default() -> Self {
        Self { history_ms: 60 * 60 * 1000, history_bytes: 32 << 20 }
    }
}

/// New limits, and what is forgotten at once; one that is `None` stays as it is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryChange {
    /// See [`HistoryLimits::history_ms`].
    pub history_ms: Option<u64>,
    /// See [`HistoryLimits::history_bytes`].
    pub history_bytes: Option<u64>,
    /// Forgets what was before this revision.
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

/// How much history there is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryUsage {
    /// The limits.
    pub limits: HistoryLimits,
    /// What is used of the bytes.
    pub bytes: u64,
    /// The oldest revision of which the state is known.
    pub oldest: u64,
}

/// A change with what was there before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KvSeen {
    /// The change.
    pub event: KvEvent,
    /// The state before it; `None` if the key did not exist.
    pub before: Option<KvBefore>,
}

/// What a change replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KvBefore {
    /// The value; `None` if there was no room for it in an answer.
    pub value: Option<Value>,
    /// Its version.
    pub version: u64,
    /// The entry that wrote it.
    pub at: Position,
}

/// The state of a key at some revision, where it lies: a count or a search needs no copy of the value.
#[derive(Clone, Copy)]
pub(super) enum Stored<'a> {
    Present(Row<'a>),
    Replaced(&'a KvEntry),
}

impl Stored<'_> {
    /// The entry of the log that wrote it.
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

/// A change as it is kept.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Change {
    event: KvEvent,
    epoch: u64,
    time_ms: u64,
    before: Option<KvEntry>,
    /// The entry that deleted the key before, if its change was still kept; 0 otherwise.
    deleted: u64,
}

impl Change {
    fn bytes(&self, with_new_value: bool) -> u64 {
        let replaced = self.before.as_ref().map_or(0, |entry| entry.value.as_str().len());
        let with_new_value = with_new_value && !mutant!(HistoryUndercounted);
        (if with_new_value { self.event.bytes() } else { self.event.key.len() } + replaced) as u64 + ROW
    }

    /// The entry that wrote or deleted what was there before; 0 for none that is known.
    fn previous(&self) -> u64 {
        self.before.as_ref().map_or(self.deleted, |entry| entry.at.counter)
    }
}

/// The changes that are kept.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::service) struct History {
    /// By entry, and number within it: a transaction makes several.
    changes: Table<(u64, u32), Change>,
    is_kept: bool,
    limits: HistoryLimits,
    bytes: u64,
    /// The oldest revision after which all changes are kept, for watchers.
    dropped: u64,
    /// The oldest revision of which the state is known. It is later as long as there are changes of which is not known what
    /// they replaced.
    oldest: u64,
    /// The last change.
    last: (u64, u32),
    /// The last changes of deleted keys. An index that follows from the table.
    #[serde(skip)]
    deleted: OrdMap<Arc<str>, u64>,
    /// The log's time of the present entry.
    #[serde(skip)]
    time_ms: u64,
    /// Whether new values count towards the size, as they do from command version 6 on.
    #[serde(skip)]
    counts_new_values: bool,
}

impl History {
    /// Whether changes are added here, and no more to the journal.
    pub(super) const fn is_kept(&self) -> bool {
        self.is_kept
    }

    pub(super) const fn usage(&self) -> HistoryUsage {
        HistoryUsage { limits: self.limits, bytes: self.bytes, oldest: self.oldest }
    }

    /// Begins with what was kept for watchers, in the entry `at`.
    pub(super) fn begin(&mut self, at: Position, journal: &Journal<KvEvent>, change: &HistoryChange) {
        if self.limits.history_bytes == 0 {
            self.limits.history_bytes = change.history_bytes.unwrap_or(0);
        }
        self.is_kept = true;
        self.dropped = journal.dropped();
        self.oldest = if self.dropped == 0 || mutant!(PastBeginsTooEarly) { self.dropped } else { at.counter };
        let mut known: OrdMap<Arc<str>, KvEntry> = OrdMap::new();
        for (at, event) in journal.all().filter(|_| !mutant!(HistoryBeginsEmpty)) {
            let before = known.remove(&event.key);
            if let KvChange::Put(value) = &event.change {
                let entry = KvEntry { value: value.clone(), version: event.version, at: *at };
                known.insert(Arc::clone(&event.key), entry);
            }
            self.push(*at, event.clone(), before);
        }
    }

    /// Drops all changes, and returns the counter after which there is none.
    pub(super) fn end(&mut self) -> u64 {
        let Self { limits, time_ms, counts_new_values, dropped, last, .. } = *self;
        *self = Self { limits, time_ms, counts_new_values, ..Self::default() };
        dropped.max(last.0)
    }

    /// Counts new values from now on: a snapshot stores them a second time.
    pub(super) fn count_new_values(&mut self) {
        self.counts_new_values = true;
        self.bytes = self.changes.iter().map(|(_, change)| change.bytes(true)).sum();
        self.shrink();
    }

    /// Changes the limits, and forgets what was before a revision.
    pub(super) fn change(&mut self, change: &HistoryChange) {
        let HistoryLimits { history_ms, history_bytes } = &mut self.limits;
        *history_ms = change.history_ms.unwrap_or(*history_ms);
        *history_bytes = change.history_bytes.unwrap_or(*history_bytes);
        let through = change.compact.unwrap_or(0);
        if self.is_kept {
            self.dropped = self.dropped.max(through);
            self.oldest = self.oldest.max(through);
        }
        self.shrink();
    }

    /// Adds a change.
    pub(super) fn push(&mut self, at: Position, event: KvEvent, before: Option<KvEntry>) {
        let number = if self.last.0 == at.counter { self.last.1 + 1 } else { 0 };
        let deleted = match event.change {
            KvChange::Deleted => {
                self.deleted.insert(Arc::clone(&event.key), at.counter);
                0
            }
            KvChange::Put(_) if before.is_none() => {
                let deleted = self.deleted.remove(&event.key).unwrap_or(0);
                if mutant!(DeletionUnlinked) { 0 } else { deleted }
            }
            KvChange::Put(_) => 0,
        };
        let change = Change { event, epoch: at.epoch, time_ms: self.time_ms, before, deleted };
        self.bytes += change.bytes(self.counts_new_values);
        self.last = (at.counter, number);
        self.changes.insert(self.last, change);
        self.shrink();
    }

    /// Forgets the oldest changes, until the rest is no larger than the limit.
    fn shrink(&mut self) {
        while self.bytes > self.limits.history_bytes && self.forget_first() {}
    }

    /// The time of the next entry has come: forgets some of what is too old.
    pub(in crate::service) fn pass(&mut self, time_ms: u64, limits: &Limits) {
        self.time_ms = time_ms;
        // Unless an administrator has chosen a time, watchers get at least what the journal would keep for them.
        let is_default = self.counts_new_values && self.limits.history_ms == HistoryLimits::default().history_ms;
        let spared = if is_default { limits.events } else { 0 };
        for _ in 0..AT_ONCE {
            let is_old = self.changes.first().is_some_and(|((counter, _), change)| {
                let is_aged = change.time_ms.saturating_add(self.limits.history_ms) < time_ms;
                *counter <= self.dropped || is_aged && self.changes.len() > spared
            });
            if !is_old || !self.forget_first() {
                return;
            }
        }
    }

    fn forget_first(&mut self) -> bool {
        let Some(first) = self.changes.first().map(|(place, _)| *place) else { return false };
        let Some((_, change)) = self.changes.remove(&first) else { return false };
        self.bytes -= change.bytes(self.counts_new_values);
        if !mutant!(ForgetsUnsaid) {
            self.dropped = self.dropped.max(first.0);
            self.oldest = self.oldest.max(first.0);
        }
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
    fn latest(&self, key: &str, present: Option<Row<'_>>) -> u64 {
        present.map_or_else(|| self.deleted.get(key).copied().unwrap_or(0), |row| row.at().counter)
    }

    /// The changes of a key in one entry, the last one first.
    fn changes_in<'a>(&'a self, counter: u64, key: &str) -> impl Iterator<Item = &'a Change> {
        let of_entry = self.changes.range((counter, 0)..=(counter, u32::MAX)).rev().map(|(_, change)| change);
        of_entry.filter(move |change| *change.event.key == *key)
    }

    /// The state of a key at a revision that is known; `present` is the present one.
    pub(super) fn at<'a>(&'a self, key: &str, present: Option<Row<'a>>, revision: u64) -> Option<Stored<'a>> {
        let (mut state, mut counter) = (present.map(Stored::Present), self.latest(key, present));
        if mutant!(PastIsPresent) {
            return state;
        }
        while counter > revision || mutant!(PastTooEarly) && counter == revision {
            let first = self.changes_in(counter, key).last()?;
            let shown = if mutant!(PastWithinTxn) { self.changes_in(counter, key).next()? } else { first };
            (state, counter) = (shown.before.as_ref().map(Stored::Replaced), first.previous());
        }
        state
    }

    /// The changes of a key up to a revision that are kept, the last one first.
    pub(super) fn of_key<'a>(
        &'a self,
        key: &'a str,
        present: Option<Row<'_>>,
        through: u64,
    ) -> impl Iterator<Item = (Position, KvSeen)> + use<'a> {
        let latest = Some(self.latest(key, present)).filter(|counter| *counter > self.dropped);
        let entries = iter::successors(latest, move |counter| {
            let previous = self.changes_in(*counter, key).last()?.previous();
            Some(previous).filter(|counter| *counter > self.dropped)
        });
        let changes = entries.filter(move |counter| *counter <= through);
        changes.flat_map(move |counter| {
            let seen = move |change: &Change| (Position { epoch: change.epoch, counter }, change.seen(true));
            self.changes_in(counter, key).map(seen)
        })
    }

    /// The deleted keys in a range whose last change is kept, in order.
    pub(super) fn deleted_from<'a>(&'a self, from: Bound<&str>) -> impl Iterator<Item = &'a str> {
        self.deleted.range::<_, str>((from, Bound::Unbounded)).map(|(key, _)| &**key)
    }

    /// The changes after the entry `since` of keys that are wanted, as [`Journal::since`] has them. If many others are between
    /// them, the answer may end before the next one.
    pub(super) fn since(
        &self,
        since: u64,
        limit: usize,
        applied: u64,
        with_values: bool,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Watched<KvSeen>, Refusal> {
        let oldest = if with_values { self.dropped.max(self.oldest) } else { self.dropped };
        if since < oldest && !mutant!(ForgottenIsSkipped) {
            return Err(Refusal::Forgotten { since, oldest });
        }
        let mut page = Pager::new(limit);
        let first = if mutant!(ToldAgain) { since } else { since.saturating_add(1) };
        let rows = self.changes.range((first, 0)..);
        for (scanned, ((counter, number), change)) in rows.enumerate() {
            if scanned >= SCANNED && *number == 0 {
                return Ok(page.until(counter - 1));
            }
            if !wanted(&change.event.key) {
                continue;
            }
            let at = Position { epoch: change.epoch, counter: *counter };
            let replaced = change.before.as_ref().filter(|_| with_values).map_or(0, |entry| entry.value.as_str().len());
            let bytes = change.event.bytes() + replaced;
            if !page.has_room(at, bytes) {
                return Ok(page.until(if mutant!(FullPageSkips) { *counter } else { counter - 1 }));
            }
            // Within a transaction there may be no room, and the others must follow all the same.
            let seen = change.seen(with_values && page.fits(bytes));
            page.push(at, seen, bytes);
        }
        Ok(page.until(since.max(applied)))
    }

    /// Rebuilds the index, which is not part of a snapshot.
    pub(in crate::service) fn rebuild(&mut self, counts_new_values: bool) {
        self.counts_new_values = counts_new_values;
        self.deleted = OrdMap::new();
        if mutant!(DeletedNotRestored) {
            return;
        }
        for ((counter, _), Change { event, .. }) in self.changes.iter() {
            match event.change {
                KvChange::Deleted => _ = self.deleted.insert(Arc::clone(&event.key), *counter),
                KvChange::Put(_) => _ = self.deleted.remove(&event.key),
            }
        }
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

impl Change {
    fn seen(&self, with_value: bool) -> KvSeen {
        let before = self.before.as_ref().map(|entry| KvBefore {
            value: Some(entry.value.clone()).filter(|_| with_value),
            version: entry.version,
            at: entry.at,
        });
        KvSeen { event: self.event.clone(), before }
    }
}
