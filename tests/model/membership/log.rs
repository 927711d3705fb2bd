//! A node's replicated log, and the configuration that follows from it.

use std::fmt;
use std::hash::{Hash, Hasher};

use crate::quorum::{Configuration, NodeId, Set};

/// A leader's epoch. The default value is lower than the epoch of any campaign.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Epoch {
    pub(super) round: u8,
    pub(super) node: NodeId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Entry {
    /// The cluster ID, which is the first entry.
    Id(u8),
    Write(u8),
    Members(Set),
}

/// Entries, and the epoch in which they were accepted.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Log {
    pub(super) accepted: Epoch,
    len: u8,
    slots: [Option<Entry>; 12],
}

impl Log {
    pub(super) const fn len(&self) -> u8 {
        self.len
    }

    pub(super) fn entries(&self) -> impl DoubleEndedIterator<Item = Entry> {
        self.slots[..usize::from(self.len)].iter().flatten().copied()
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.slots[usize::from(self.len)] = Some(entry);
        self.len += 1;
    }

    pub(super) fn prefix(mut self, len: u8) -> Self {
        self.len = self.len.min(len);
        self.slots[usize::from(self.len)..].fill(None);
        self
    }

    /// The length of the longest common prefix.
    pub(super) fn shared_len(&self, other: &Self) -> u8 {
        let len = self.len.min(other.len);
        (0..len).find(|&index| self.slots[usize::from(index)] != other.slots[usize::from(index)]).unwrap_or(len)
    }

    pub(super) fn extends(&self, other: &Self) -> bool {
        self.shared_len(other) == other.len
    }

    /// The key by which logs are compared in an election: accepted epoch, then length.
    pub(super) const fn rank(&self) -> (Epoch, u8) {
        (self.accepted, self.len)
    }

    /// Whether it holds neither a write nor a membership change.
    pub(super) const fn is_unused(&self) -> bool {
        self.len <= 1
    }

    /// The length up to and including the last membership entry; 0 without one.
    pub(super) fn membership_len(&self) -> u8 {
        let last = self.slots.iter().rposition(|slot| matches!(slot, Some(Entry::Members(_))));
        last.map_or(0, |index| index as u8 + 1)
    }

    /// The last two memberships in the log. A change is logged twice: its second entry makes them equal, which ends the
    /// joint configuration.
    pub(super) fn configuration(&self, initial: Set) -> Configuration {
        let mut configuration = Configuration { old: initial, new: initial };
        for slot in &self.slots[..usize::from(self.len)] {
            if let Some(Entry::Members(members)) = slot {
                configuration = Configuration { old: configuration.new, new: *members };
            }
        }
        configuration
    }
}

/// Skips the unused slots, because hashing dominates the search.
impl Hash for Log {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.rank().hash(hasher);
        self.entries().for_each(|entry| entry.hash(hasher));
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{} ", self.accepted.round, self.accepted.node)?;
        f.debug_list().entries(self.entries()).finish()
    }
}
