//! One replica of the board: its state, its indexes, and the change journal for watchers.
//!
//! Every change goes through `Board::put` or `Board::drop_entry`, which add it to the step's record.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::Vector;
use xxhash_rust::xxh64::Xxh64;

use super::state::{DurableState, Entry, Operation, Record, Stamp};
use crate::clock::VectorClock;
use crate::types::NodeId;

/// The limits of the change journal for watchers: changes, and bytes of text.
const MAX_JOURNAL: usize = 4096;
const MAX_JOURNAL_BYTES: usize = 8 << 20;

/// A visible change of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The entry.
    pub id: Stamp,
    /// The stamp of the operation that caused the change.
    pub by: Stamp,
    /// The kind of change.
    pub what: ChangeKind,
}

/// Consecutive changes. Copies of the list share their data.
pub type ChangeList = Vector<Change>;

/// The kind of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeKind {
    /// The entry has appeared, with this text.
    Posted(Arc<str>),
    /// The entry has this new text.
    Modified(Arc<str>),
    /// The entry was deleted.
    Deleted,
}

/// The marker of a deleted entry. Tombstones are ordered by the stamps of their deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Tombstone {
    /// The stamp of the delete.
    pub(super) stamp: Stamp,
    /// The entry.
    pub(super) id: Stamp,
}

/// The board of one node.
#[derive(Debug, Clone, Default)]
pub struct Board {
    durable: DurableState,
    /// The tombstones, oldest first.
    tombstones: BTreeSet<Tombstone>,
    bytes: usize,
    /// The sum of the hashes of all visible entries; it does not depend on the order of operations.
    sum: u64,
    /// The latest changes; the last one has the number `durable.changes`.
    journal: ChangeList,
    journal_bytes: usize,
    /// The changes of the current step.
    put: Vec<Operation>,
    gone: Vec<Stamp>,
    has_changed: bool,
}

impl Board {
    pub(super) fn new(durable: DurableState) -> Self {
        let mut board = Self { durable, ..Self::default() };
        for (&id, entry) in &board.durable.entries {
            match &entry.text {
                Some(text) => {
                    board.bytes += text.len();
                    board.sum = board.sum.wrapping_add(hash(id, entry));
                }
                None => _ = board.tombstones.insert(Tombstone { stamp: entry.stamp, id }),
            }
        }
        board
    }

    /// Merges an operation into the board; merging is commutative and idempotent. The operation is ignored if the
    /// stored operation beats it, or if its entry was deleted and the tombstone collected.
    ///
    /// During a full state transfer the local state is distrusted. The new operation then also replaces a different
    /// stored operation with the same stamp, which can exist if a node has reused a stamp.
    pub(super) fn put(&mut self, operation: &Operation, is_distrusted: bool) {
        let Operation { id, stamp, text } = operation;
        match self.durable.entries.get(id) {
            Some(entry) => {
                let stored = Operation { id: *id, stamp: entry.stamp, text: entry.text.clone() };
                let is_used_twice = is_distrusted && operation.stamp == stored.stamp && *operation != stored;
                if !operation.beats(&stored) && !is_used_twice {
                    return;
                }
            }
            None if self.was_deleted(*id) => return,
            None => {}
        }
        let before = self.unindex(*id);
        let entry = Entry { stamp: *stamp, text: text.clone() };
        match text {
            Some(text) => {
                self.bytes += text.len();
                self.sum = self.sum.wrapping_add(hash(*id, &entry));
            }
            None => _ = self.tombstones.insert(Tombstone { stamp: *stamp, id: *id }),
        }
        let was_seen = before.is_some_and(|entry| entry.text.is_some());
        match (was_seen, text) {
            (false, Some(text)) => self.journal_change(*id, *stamp, ChangeKind::Posted(text.clone())),
            (true, Some(text)) => self.journal_change(*id, *stamp, ChangeKind::Modified(text.clone())),
            (true, None) => self.journal_change(*id, *stamp, ChangeKind::Deleted),
            (false, None) => {}
        }
        self.durable.entries.insert(*id, entry);
        self.put.push(operation.clone());
        self.has_changed = true;
    }

    /// Removes an entry without leaving a tombstone.
    pub(super) fn drop_entry(&mut self, id: Stamp) {
        let Some(entry) = self.unindex(id) else { return };
        if entry.text.is_some() {
            self.journal_change(id, entry.stamp, ChangeKind::Deleted);
        }
        self.durable.entries.remove(&id);
        self.gone.push(id);
        self.has_changed = true;
    }

    /// Advances the version vector: all operations of `server` up to `clock` are known.
    pub(super) fn cover(&mut self, server: NodeId, clock: u64) {
        if self.durable.versions.of(server) < clock {
            self.durable.versions.raise_to(server, clock);
            self.has_changed = true;
        }
    }

    /// Merges a peer's version vector and `forgotten` vector.
    pub(super) fn merge_vectors(&mut self, versions: &VectorClock, forgotten: &VectorClock) {
        let before = (self.durable.versions.clone(), self.durable.forgotten.clone());
        self.durable.versions.join(versions);
        let mut forgotten = forgotten.clone();
        forgotten.meet(&self.durable.versions);
        self.durable.forgotten.join(&forgotten);
        self.has_changed |= (&before.0, &before.1) != (&self.durable.versions, &self.durable.forgotten);
    }

    /// Continues the numbering of changes from an earlier board.
    pub(super) fn continue_numbering(&mut self, changes: u64) {
        self.has_changed |= self.durable.changes != changes;
        self.durable.changes = changes;
    }

    /// The record of the step's changes, if there are any.
    pub(super) fn take_record(&mut self) -> Option<Record> {
        std::mem::take(&mut self.has_changed).then(|| Record {
            put: std::mem::take(&mut self.put),
            gone: std::mem::take(&mut self.gone),
            versions: self.durable.versions.clone(),
            forgotten: self.durable.forgotten.clone(),
            changes: self.durable.changes,
        })
    }

    /// Removes an entry from the indexes.
    fn unindex(&mut self, id: Stamp) -> Option<Entry> {
        let entry = self.durable.entries.get(&id)?.clone();
        self.tombstones.remove(&Tombstone { stamp: entry.stamp, id });
        if let Some(text) = &entry.text {
            self.bytes -= text.len();
            self.sum = self.sum.wrapping_sub(hash(id, &entry));
        }
        Some(entry)
    }

    fn journal_change(&mut self, id: Stamp, by: Stamp, what: ChangeKind) {
        self.durable.changes += 1;
        self.journal_bytes += what.bytes();
        self.journal.push_back(Change { id, by, what });
        while self.journal.len() > MAX_JOURNAL || self.journal_bytes > MAX_JOURNAL_BYTES {
            let Some(oldest) = self.journal.pop_front() else { break };
            self.journal_bytes -= oldest.what.bytes();
        }
    }

    /// The durable state.
    #[must_use]
    pub const fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// The text of an entry; `None` if it does not exist or was deleted.
    #[must_use]
    pub fn text(&self, id: Stamp) -> Option<&Arc<str>> {
        self.durable.entries.get(&id)?.text.as_ref()
    }

    /// The visible entries with IDs above `after`, ordered by ID.
    pub fn posts(&self, after: Option<Stamp>) -> impl DoubleEndedIterator<Item = (Stamp, Stamp, &Arc<str>)> {
        self.entries(after).filter_map(|(id, entry)| Some((id, entry.stamp, entry.text.as_ref()?)))
    }

    /// The changes after change number `since`, each with its number; `None` if some are no longer kept.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn changes_since(&self, since: u64) -> Option<impl Iterator<Item = (u64, &Change)>> {
        let first = self.durable.changes + 1 - self.journal.len() as u64;
        let skip = since.checked_add(1)?.checked_sub(first)?;
        let numbered = (first..).zip(&self.journal);
        // The cast is lossless: the value is at most the length.
        (since <= self.durable.changes).then(|| numbered.skip(skip as usize))
    }

    /// The changes after change number `since`; `None` if some are no longer kept.
    #[must_use]
    pub fn copy_changes_since(&self, since: u64) -> Option<ChangeList> {
        let count = usize::try_from(self.durable.changes.checked_sub(since)?).ok()?;
        Some(self.journal.skip(self.journal.len().checked_sub(count)?))
    }

    /// All entries with IDs above `after`, tombstones included, ordered by ID.
    pub(super) fn entries(&self, after: Option<Stamp>) -> impl DoubleEndedIterator<Item = (Stamp, &Entry)> {
        use std::ops::Bound::{Excluded, Unbounded};
        self.durable.entries.range((after.map_or(Unbounded, Excluded), Unbounded)).map(|(&id, entry)| (id, entry))
    }

    /// The tombstones, oldest first.
    pub(super) const fn tombstones(&self) -> &BTreeSet<Tombstone> {
        &self.tombstones
    }

    /// The number of entries, tombstones included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.durable.entries.len()
    }

    /// Whether the board has no entries or tombstones.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.durable.entries.is_empty()
    }

    /// The total size of all texts.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// A hash of all visible entries with their stamps; equal boards have equal hashes.
    #[must_use]
    pub const fn digest(&self) -> u64 {
        self.sum
    }

    /// Asserts the invariants that hold after every step.
    pub(crate) fn check_invariants(&self, clock: u64) {
        let DurableState { versions, forgotten, .. } = &self.durable;
        assert!(
            versions.covers_all(forgotten),
            "tombstones are collected up to {forgotten}, beyond the version vector {versions}"
        );
        assert!(self.durable.clock() <= clock, "a stamp is ahead of the clock {clock}");
        for (id, entry) in &self.durable.entries {
            assert!(*id <= entry.stamp, "{id} was changed by {} before it was posted", entry.stamp);
            assert_eq!(self.tombstones.contains(&Tombstone { stamp: entry.stamp, id: *id }), entry.text.is_none());
        }
    }
}

impl ChangeKind {
    fn bytes(&self) -> usize {
        match self {
            Self::Posted(text) | Self::Modified(text) => text.len(),
            Self::Deleted => 0,
        }
    }
}

fn hash(id: Stamp, entry: &Entry) -> u64 {
    let mut hash = Xxh64::new(0);
    for stamp in [id, entry.stamp] {
        hash.update(&stamp.clock.to_le_bytes());
        hash.update(&stamp.server.number().to_le_bytes());
    }
    hash.update(entry.text.as_deref().unwrap_or_default().as_bytes());
    hash.digest()
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Board {
    /// Whether an entry that is absent from the board was deleted: that is so if the version vector includes its post.
    /// A deleted entry must not reappear.
    fn was_deleted(&self, absent: Stamp) -> bool {
        mutant!(CoveredComesBack => return false);
        self.durable.versions.covers(absent)
    }

    /// Removes a tombstone and records its delete in `forgotten`, so that peers can detect a missed delete.
    pub(super) fn collect_tombstone(&mut self, tombstone: Tombstone) {
        self.drop_entry(tombstone.id);
        mutant!(ForgetsThatItForgot => return);
        self.durable.forgotten.raise_to(tombstone.stamp.server, tombstone.stamp.clock);
    }
}
