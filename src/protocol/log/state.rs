//! The persistent state of a node's log, and the effect of each record on it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::entries::{Command, Entries, Entry};
use super::members::Membership;
use crate::service::Services;
use crate::types::Ballot;

/// The services' state after a slot.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last slot that it covers.
    pub slot: u64,
    /// The hash of the chain up to that slot.
    pub hash: u64,
    /// A copy of the services' state. It shares unchanged data with the current state.
    pub state: Services,
    /// The membership at that slot; `None` for the initial members.
    pub members: Option<Arc<Membership>>,
}

/// The records that a node saves about the log.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Record {
    /// The node promises to accept nothing of an epoch below this one.
    Promise {
        /// The epoch.
        epoch: Ballot,
    },
    /// More entries of the last accepted epoch.
    Append {
        /// The slot before the first entry.
        after: u64,
        /// The entries.
        entries: Vec<Entry>,
    },
    /// The initial log of an epoch, installed atomically.
    Sync {
        /// The epoch, which this record promises and accepts.
        epoch: Ballot,
        /// The last slot that is kept.
        after: u64,
        /// The entries after it.
        entries: Vec<Entry>,
    },
    /// Like `Sync`, with a snapshot, if the leader has compacted some of the missing entries.
    Install {
        /// The epoch, which this record promises and accepts.
        epoch: Ballot,
        /// The snapshot that replaces all earlier entries.
        snapshot: Snapshot,
        /// The entries after it.
        entries: Vec<Entry>,
    },
    /// A new snapshot of the services; entries up to `through` are discarded.
    Compact {
        /// The snapshot.
        snapshot: Snapshot,
        /// The last entry discarded.
        through: u64,
    },
    /// All entries up to this slot are chosen.
    Commit {
        /// The slot.
        slot: u64,
    },
    /// Entries from another node that replace corrupt ones. They connect the intact prefix to the entries after the
    /// gap.
    Fill {
        /// The slot before the first entry.
        after: u64,
        /// The entries.
        entries: Vec<Entry>,
    },
    /// Another node's log, which replaces this one: it contains everything that this node may have accepted, and
    /// perhaps more.
    Restore {
        /// The epoch that the other node accepted last.
        accepted: Ballot,
        /// The snapshot that replaces earlier entries, if the other node had discarded them.
        snapshot: Option<Snapshot>,
        /// The last slot that is kept, or the snapshot's slot.
        after: u64,
        /// The entries after it.
        entries: Vec<Entry>,
    },
    /// The durable state is complete, so this node may vote.
    Prove,
}

impl Record {
    /// The snapshot that this record installs.
    #[must_use]
    pub const fn snapshot(&self) -> Option<&Snapshot> {
        match self {
            Self::Install { snapshot, .. } | Self::Compact { snapshot, .. } => Some(snapshot),
            Self::Restore { snapshot, .. } => snapshot.as_ref(),
            _ => None,
        }
    }
}

/// The durable state of a node's log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct DurableState {
    /// The highest epoch promised.
    pub promised: Option<Ballot>,
    /// The last accepted epoch: the log is a prefix of that leader's log.
    pub accepted: Option<Ballot>,
    /// The entries that are not compacted.
    pub entries: Entries,
    /// The commit index: all entries up to this slot are known to be chosen.
    pub committed: u64,
    /// The newest snapshot.
    pub snapshot: Option<Snapshot>,
    /// Whether this state is known to hold every promise and acceptance of the node, except for the gaps.
    pub proven: bool,
    /// The corrupt ranges after `entries`, in order. A node with a gap does not vote.
    pub gaps: VecDeque<Gap>,
}

/// A range of corrupt entries, described by its end and the entries after it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Gap {
    /// Its last slot.
    pub through: u64,
    /// The chain hash at the gap's last slot. Fetched replacement entries must lead to this hash.
    pub hash: u64,
    /// The intact entries after it, up to the next gap.
    pub rest: Vec<Entry>,
}

impl DurableState {
    /// Applies a record.
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Promise { epoch } => self.promised = Some(*epoch),
            Record::Append { after, entries } => self.replace(*after, entries),
            Record::Sync { epoch, after, entries } => {
                (self.promised, self.accepted) = (Some(*epoch), Some(*epoch));
                self.gaps.clear();
                self.replace(*after, entries);
            }
            Record::Install { epoch, snapshot, entries } => {
                (self.promised, self.accepted) = (Some(*epoch), Some(*epoch));
                self.install(snapshot, entries);
            }
            Record::Fill { after, entries } => {
                self.replace(*after, entries);
                self.close_gaps();
            }
            Record::Restore { accepted, snapshot, after, entries } => {
                self.promised = self.promised.max(Some(*accepted));
                self.accepted = Some(*accepted);
                match snapshot {
                    Some(snapshot) => self.install(snapshot, entries),
                    None => {
                        self.gaps.clear();
                        self.replace(*after, entries);
                    }
                }
            }
            Record::Compact { snapshot, through } => {
                self.entries.forget(*through);
                self.committed = self.committed.max(snapshot.slot);
                self.snapshot = Some(snapshot.clone());
            }
            Record::Commit { slot } => self.committed = self.committed.max(*slot),
            Record::Prove => self.proven = true,
        }
    }

    fn install(&mut self, snapshot: &Snapshot, entries: &[Entry]) {
        self.entries = Entries::after(snapshot.slot, snapshot.hash);
        self.gaps.clear();
        self.replace(snapshot.slot, entries);
        self.committed = self.committed.max(snapshot.slot);
        self.snapshot = Some(snapshot.clone());
    }

    /// Appends the entries after a gap that has been filled.
    fn close_gaps(&mut self) {
        while let Some(gap) = self.gaps.front()
            && (gap.through, gap.hash) == (self.entries.length(), self.entries.last_hash())
        {
            let rest = self.gaps.pop_front().map(|gap| gap.rest).unwrap_or_default();
            self.replace(self.entries.length(), &rest);
        }
    }

    /// Whether this node may vote: it has lost no promise and no acceptance.
    #[must_use]
    pub fn votes(&self) -> bool {
        self.proven && self.gaps.is_empty()
    }

    /// The last slot that this node has accepted, corrupt entries included, and the hash of the chain up to there.
    #[must_use]
    pub fn end(&self) -> (u64, u64) {
        let Some(gap) = self.gaps.back() else { return (self.entries.length(), self.entries.last_hash()) };
        let last = gap.rest.last().map_or(gap.hash, |entry| entry.hash);
        (gap.through + gap.rest.len() as u64, last)
    }

    fn replace(&mut self, after: u64, entries: &[Entry]) {
        self.entries.truncate(after);
        for entry in entries {
            assert!(self.entries.extend(entry.clone()), "a verified entry does not continue the hash chain");
        }
    }

    /// The last slot.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.entries.length()
    }

    /// The membership in effect at `slot`, which must not precede the snapshot. This is the last membership entry up to
    /// `slot`, or else the snapshot's membership. `None` stands for the initial members.
    #[must_use]
    pub fn members_at(&self, slot: u64) -> Option<&Arc<Membership>> {
        let covered = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        let entry = self.entries.members(covered, slot).map(|(_, members)| members);
        entry.or_else(|| self.snapshot.as_ref()?.members.as_ref())
    }

    /// Whether the last membership in the log is not known to be chosen.
    #[must_use]
    pub fn is_changing(&self) -> bool {
        self.entries.members(self.committed, self.length()).is_some()
    }

    /// The rank of this log: among the logs of a majority, the longest one of the highest epoch contains every entry
    /// that may be chosen.
    #[must_use]
    pub fn rank(&self) -> (Option<Ballot>, u64) {
        (self.accepted, self.length())
    }

    /// The commands of the services after a slot, newest first.
    pub(crate) fn commands_after(&self, slot: u64) -> impl Iterator<Item = &[u8]> {
        (slot + 1..=self.length()).rev().filter_map(|slot| match &self.entries.get(slot)?.command {
            Command::Service(command) => Some(&**command),
            Command::Noop | Command::Members(_) | Command::Identify(_) => None,
        })
    }
}
