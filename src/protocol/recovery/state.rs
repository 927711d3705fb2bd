//! The persistent state of the recovery protocol: boot IDs and incarnations of the node and its peers, and the lost
//! parts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use crate::cluster::Stored;
use crate::types::{Malformed, NodeId, digits};

/// One start of a node's process with one history of its disk. Formatted as `incarnation.start.nonce.progress`.
///
/// A node that continues from its disk keeps its incarnation and increments its start, unless that start has not passed
/// its directory check. A node that has lost state takes a new incarnation, above all that any node knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootId {
    /// Identifies the persistent state: 0 for the state since the bootstrap. The upper half counts the losses
    /// ([`BootId::count`]). In the lower half, the first 8 bits hold how many incarnations ago all state was lost, and
    /// the others are random, so that two incarnations never share a number.
    pub incarnation: u64,
    /// The number of the start, from 1; 0 if the node was never started.
    pub start: u64,
    /// The random bits of this start, preceded by those of the last few starts: see `BootId::goes_on_from`.
    pub nonce: u64,
    /// How many batches the node had synced at this start.
    pub progress: u64,
}

impl BootId {
    /// How many times the node has lost state.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.incarnation >> 32
    }

    /// The next incarnation after `highest`, with 24 random bits.
    #[must_use]
    pub(crate) const fn renewed(highest: u64, random: u64, has_lost_all: bool) -> u64 {
        let known = (highest >> 24) & MAX_AGE;
        let ago = if has_lost_all { 0 } else { known + (known < MAX_AGE) as u64 };
        (((highest >> 32) + 1) << 32) | (ago << 24) | (random & 0xff_ffff)
    }

    /// Whether the node lost all its state after incarnation `earlier`, and no later than incarnation `later`.
    #[must_use]
    pub const fn has_lost_all_between(earlier: u64, later: u64) -> bool {
        let ago = (later >> 24) & MAX_AGE;
        ago < MAX_AGE && (later >> 32).saturating_sub(ago) > earlier >> 32
    }

    /// The count of the incarnation in which the node last lost all its state, or an upper bound. It never decreases in
    /// the history of one directory.
    const fn last_total_loss(self) -> u64 {
        self.count().saturating_sub((self.incarnation >> 24) & MAX_AGE)
    }

    /// The boot ID of the next start.
    #[must_use]
    pub const fn next(self, random: u64, progress: u64) -> Self {
        // The first start fills the whole nonce with random bits, so that each data directory has its own identity.
        let earlier = if self.start == 0 { random >> NONCE_BITS } else { self.nonce };
        let nonce = (earlier << NONCE_BITS) | (random & ((1 << NONCE_BITS) - 1));
        Self { incarnation: self.incarnation, start: self.start + 1, nonce, progress }
    }

    /// The boot ID of a process that repeats this start. It has other random bits, and no more progress.
    #[must_use]
    pub(super) fn repeated(self, random: u64, progress: u64) -> Self {
        let nonce = self.nonce ^ (1 + random % ((1 << NONCE_BITS) - 1));
        Self { nonce, progress: self.progress.min(progress), ..self }
    }

    /// Whether both boot IDs belong to the same process. Their incarnations may differ, because a running process can
    /// take a new one.
    pub const fn is_same_process(self, other: Self) -> bool {
        self.start == other.start && self.nonce == other.nonce && self.progress == other.progress
    }

    /// An upper bound on the number of batches that this disk had synced when boot `earlier` ended. Each start between
    /// the two boots has synced at least one batch, so the bound subtracts one for each.
    pub(crate) const fn progress_after(self, earlier: Self) -> u64 {
        self.progress.saturating_sub(self.start.saturating_sub(earlier.start).saturating_sub(1))
    }

    /// Whether this boot can descend from boot `earlier`. A descendant's nonce contains the random bits of the earlier
    /// starts. After a rollback those bits differ, even if the number of starts has caught up.
    #[must_use]
    pub(crate) const fn goes_on_from(self, earlier: Self) -> bool {
        let Some(starts) = self.start.checked_sub(earlier.start) else { return false };
        // The nonces are not compared if `earlier` was never started, or if it is so old that too few of its bits are
        // left.
        if earlier.start == 0 || starts > MAX_COMPARED_STARTS {
            return true;
        }
        if starts == 0 {
            return self.is_same_process(earlier);
        }
        let later = starts as u32 * NONCE_BITS;
        self.nonce >> later == earlier.nonce & (u64::MAX >> later)
    }

    /// Whether this boot is consistent with all messages that boot `earlier` sent. Either this boot descends from
    /// `earlier`, or it records that the node has lost all state since. A directory that another one has replaced does
    /// neither, although partial losses may give it the higher incarnation.
    #[must_use]
    pub const fn accounts_for(self, earlier: Self) -> bool {
        self.incarnation >= earlier.incarnation
            && self.last_total_loss() >= earlier.last_total_loss()
            && (self.goes_on_from(earlier) || Self::has_lost_all_between(earlier.incarnation, self.incarnation))
    }
}

/// An incarnation records how many incarnations ago the node last lost all state. This is the highest value of that
/// field, and stands for "this many or more".
const MAX_AGE: u64 = 0xff;
/// How many random bits a start adds to the nonce.
const NONCE_BITS: u32 = 12;
/// The maximum distance, in starts, between two boots whose nonces are compared. At this distance the nonces still
/// share 16 bits.
const MAX_COMPARED_STARTS: u64 = 4;

impl fmt::Display for BootId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { incarnation, start, nonce, progress } = self;
        write!(f, "{incarnation}.{start}.{nonce}.{progress}")
    }
}

impl FromStr for BootId {
    type Err = Malformed;

    /// Parses `0.3.4711.120`.
    fn from_str(text: &str) -> Result<Self, Malformed> {
        let parse = || {
            let mut numbers = text.split('.').map(digits);
            let mut next = || numbers.next()?;
            let life = Self { incarnation: next()?, start: next()?, nonce: next()?, progress: next()? };
            numbers.next().is_none().then_some(life)
        };
        parse().ok_or_else(|| {
            Malformed::new(text, "a boot ID: expected incarnation.start.nonce.progress, such as 0.3.4711.120")
        })
    }
}

/// A part of a node's persistent state that can be lost and recovered separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// The promises, acceptances and decisions of single-decree Paxos.
    Single,
    /// The promises and acceptances of the replicated log.
    Log,
    /// The quorum registers.
    Register,
    /// The eventual board.
    Board,
    /// The numbers that the overlays have assigned, and the node's share of the hash table.
    Overlay,
}

impl Part {
    /// All parts.
    pub const ALL: [Self; 5] = [Self::Single, Self::Log, Self::Register, Self::Board, Self::Overlay];

    /// Whether the acceptors hold this part of the state, and hand it off when the members change.
    #[must_use]
    pub const fn is_founders(self) -> bool {
        matches!(self, Self::Single | Self::Register)
    }

    /// Whether a node copies this part from the acceptors, in a recovery, an addition or a handoff.
    pub(crate) const fn is_copied(self) -> bool {
        self.is_founders() || matches!(self, Self::Overlay)
    }

    /// The name on disk, in messages and in output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Single => "single",
            Self::Log => "log",
            Self::Register => "register",
            Self::Board => "board",
            Self::Overlay => "overlay",
        }
    }

    /// The possible consequences if an administrator gives this part up.
    pub(super) const fn lost(self) -> &'static str {
        match self {
            Self::Single => {
                "Paxos instances: promises and acceptances may be missing, so a second value may be chosen in an \
                 instance in which this node voted"
            }
            Self::Log => {
                "the replicated log: entries that this node acknowledged may be missing, and entries committed with \
                 its vote may be overwritten"
            }
            Self::Register => "quorum registers: writes that this node acknowledged may be lost",
            Self::Board => "the eventual board: this node's posts are lost, and their IDs may be reused",
            Self::Overlay => "overlays: keys may be lost, and two versions of a key may get the same stamp",
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Part {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let found = Self::ALL.into_iter().find(|part| part.name() == text);
        found.ok_or_else(|| Malformed::new(text, "a part of a node's persistent state"))
    }
}

synod_api::types::encoding::as_text!(BootId, Part);

/// A record that was found corrupt.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Corruption {
    /// The table or file.
    pub table: String,
    /// The key, the slots, or another description of the records.
    pub what: String,
    /// The local time of the discovery.
    pub at: String,
}

impl Corruption {
    /// The value of `table` when the data was not found corrupt, but an administrator has given it up.
    pub const BY_HAND: &str = "recover";

    const ROLLBACK: &str = "the directory is an old copy or was rolled back";

    /// The report that a peer has seen a later state of this node. It is filed under the database as a whole.
    #[must_use]
    pub fn rollback(witness: NodeId, at: String) -> Self {
        let what = format!("{}: node {witness} has seen a later state of this node", Self::ROLLBACK);
        Self { table: "node.db".to_owned(), what, at }
    }

    /// Whether a description is that of a [`Corruption::rollback`].
    #[must_use]
    pub fn is_rollback(what: &str) -> bool {
        what.starts_with(Self::ROLLBACK)
    }
}

/// The stored state of another node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct PeerState {
    /// Its newest known boot ID.
    pub life: BootId,
    /// The number of batches that it last reported as synced.
    pub progress: u64,
}

impl PeerState {
    /// Whether this peer has sent a message directly. If only other nodes have reported it, its boot ID has `start == 0`.
    #[must_use]
    pub const fn is_first_hand(&self) -> bool {
        self.life.start > 0
    }
}

/// The records of the recovery protocol.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Record {
    /// The process has started.
    Start {
        /// The boot ID of the process.
        life: BootId,
    },
    /// The directory check of a restarted node has begun or ended.
    Check {
        /// The boot ID of the process; `None` once the check has ended.
        unchecked: Option<BootId>,
    },
    /// The node has bootstrapped a new cluster, so its empty disk does not mean that it lost state.
    Found,
    /// These parts may have lost data: the node takes no part in their protocols until they are recovered.
    Forget {
        /// The parts.
        parts: BTreeSet<Part>,
    },
    /// The node takes a new incarnation.
    Renew {
        /// The incarnation.
        incarnation: u64,
    },
    /// A part was recovered.
    Recover {
        /// The part.
        part: Part,
    },
    /// An administrator has given up unrecoverable data. The record is kept as evidence of the loss.
    Mark {
        /// A description of the data.
        what: String,
        /// The local time.
        at: String,
    },
    /// Another node's state has changed.
    Hear {
        /// The node.
        node: NodeId,
        /// Its new state.
        heard: PeerState,
    },
    /// The cluster's identity or acceptors have changed.
    Cluster(Box<Stored>),
    /// A peer has seen a later state of this node than its directory has.
    RolledBack {
        /// The peer.
        witness: NodeId,
    },
}

/// The durable state of the recovery. The default is that of a member right after the bootstrap.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DurableState {
    /// This node's boot ID.
    pub life: BootId,
    /// A start that has not passed its directory check, so that no peer has saved it.
    pub unchecked: Option<BootId>,
    /// Whether the node has bootstrapped or was readmitted. If not, and no part is lost, its cluster may be new.
    pub is_founded: bool,
    /// The parts that may have lost data.
    pub forgotten: BTreeSet<Part>,
    /// The states of the other nodes.
    pub heard: BTreeMap<NodeId, PeerState>,
    /// The corruptions that are not repaired yet, oldest first.
    pub damages: Vec<Corruption>,
    /// The cluster's identity and acceptors.
    pub cluster: Stored,
}

impl Default for DurableState {
    fn default() -> Self {
        let (forgotten, heard, damages) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
        let (life, unchecked) = (BootId::default(), None);
        Self { life, unchecked, is_founded: true, forgotten, heard, damages, cluster: Stored::default() }
    }
}

impl DurableState {
    /// The state of an empty disk.
    #[must_use]
    pub(crate) fn empty() -> Self {
        Self { is_founded: false, ..Self::default() }
    }

    /// Whether the disk is empty, and the node does not know yet whether it ever held state.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.is_founded && self.forgotten.is_empty()
    }

    /// Whether the latest start has not passed its directory check.
    pub(crate) fn is_unchecked(&self) -> bool {
        self.unchecked.is_some_and(|unchecked| unchecked.start == self.life.start)
    }

    /// Whether the node has lost neither Paxos instances nor registers.
    pub(crate) fn has_acceptor_state(&self) -> bool {
        !self.is_empty() && !self.forgotten.iter().any(|part| part.is_founders())
    }

    /// Applies a record.
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Start { life } => self.life = *life,
            Record::Check { unchecked } => self.unchecked = *unchecked,
            Record::Found => self.is_founded = true,
            Record::Forget { parts } => self.forgotten.extend(parts),
            Record::Renew { incarnation } => self.life.incarnation = *incarnation,
            Record::Recover { part } => {
                self.forgotten.remove(part);
                self.is_founded = true;
                let is_recovering = !self.forgotten.is_empty();
                self.damages.retain(|damage| is_recovering || !Corruption::is_rollback(&damage.what));
            }
            Record::RolledBack { witness } => self.damages.push(Corruption::rollback(*witness, String::new())),
            Record::Mark { what, at } => {
                let (what, at) = (what.clone(), at.clone());
                self.damages.push(Corruption { table: Corruption::BY_HAND.to_owned(), what, at });
            }
            Record::Hear { node, heard } => _ = self.heard.insert(*node, *heard),
            Record::Cluster(stored) => self.cluster.clone_from(stored),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_ids_and_parts_round_trip_as_text() {
        let life = BootId { incarnation: (2 << 32) | 7, start: 3, nonce: u64::MAX, progress: 0 };
        assert_eq!(life.to_string().parse(), Ok(life));
        assert_eq!((life.count(), BootId::renewed(life.incarnation, u64::MAX, false) >> 32), (2, 3));
        for text in ["", "1.2.3", "1.2.3.4.5", "1.2.3.x", "-1.2.3.4"] {
            assert!(text.parse::<BootId>().is_err(), "{text}");
        }
        for part in Part::ALL {
            assert_eq!(part.name().parse(), Ok(part));
        }
    }

    /// Tries all ways to roll a disk back by some starts and then start it again several times.
    #[test]
    fn boot_id_after_rollback_is_inconsistent_with_lost_boots() {
        let random = |number: u64| number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let after =
            |life: BootId, starts: u64, from: u64| (0..starts).fold(life, |life, n| life.next(random(from + n), 0));
        let copy = after(BootId::default(), 5, 1);
        for lost in 1..=4 {
            let heard = after(copy, lost, 100);
            for again in 0..=lost + MAX_COMPARED_STARTS {
                let (kept, rolled_back) = (after(heard, again, 200), after(copy, again, 300));
                assert!(kept.accounts_for(heard), "{lost} {again}");
                assert!(!rolled_back.accounts_for(heard), "{lost} {again}");
            }
        }
    }

    #[test]
    fn a_start_with_the_same_random_bits_and_less_progress_is_another_start() {
        let before = BootId::default().next(1, 0);
        assert!(!before.next(2, 40).accounts_for(before.next(2, 50)));
    }

    #[test]
    fn boot_id_after_total_state_loss_is_consistent_with_earlier_boots() {
        let initial = BootId { start: 9, nonce: 9, ..BootId::default() };
        let of = |incarnation| BootId { incarnation, start: 1, ..BootId::default() };
        let renewed = |life: BootId, has_lost_all| of(BootId::renewed(life.incarnation, u64::MAX, has_lost_all));
        let mut after_all = renewed(of(0), true);
        let mut after_a_part = renewed(of(0), false);
        for losses in 1..1000 {
            // After too many further incarnations, the boot ID no longer records the total loss. The node then discards
            // all its state again.
            assert_eq!(after_all.accounts_for(initial), losses <= MAX_AGE, "{losses}");
            assert!(!after_a_part.accounts_for(initial), "{losses}");
            (after_all, after_a_part) = (renewed(after_all, false), renewed(after_a_part, false));
        }
    }
}
