//! The replicated log: leader-based Multi-Paxos over a log without holes. Sources: Lamport, "Paxos Made Simple" (2001),
//! section 3; Haridi, Kroll and Carbone, "Lecture Notes on Leader-based Sequence Paxos" (2020); the names of a
//! transaction's four messages come from ZooKeeper (Junqueira, Reed and Serafini, "Zab", 2011).
//!
//! # What it guarantees
//!
//! Once an entry is committed, all nodes have the same entry in its slot. This holds whichever nodes consider
//! themselves leader, and however messages are lost, duplicated or delayed and nodes crash. With 2f + 1 nodes the log
//! makes progress while at most f are down.
//!
//! # How it works
//!
//! 1. An election (see [`super::bully`]) selects a leader. It chooses an *epoch* above all that it has seen, which is a
//!    ballot for all slots at once, and sends Prepare to all nodes.
//! 2. An acceptor promises to accept nothing of a lower epoch, and reports its log: the epoch that it accepted last,
//!    and the length.
//! 3. With promises from a majority the leader knows which log contains every entry that may be chosen: the longest one
//!    of the highest epoch (P2c, for all slots at once). If that is not its own, it fetches the missing entries. Then
//!    it appends an empty entry of its own epoch.
//! 4. It synchronises every follower that promised, from the last slot on which both logs agree, in a single step: a
//!    follower with only part of the leader's log, but already in the new epoch, could be mistaken for one that has all
//!    of it ("the epoch durable before the history is").
//! 5. The leader appends clients' commands as entries, and sends them in order with Accept. A batch grows until the
//!    previous one is committed. Each Accept also carries the commit index.
//! 6. An entry is chosen when a majority has accepted it *in the leader's epoch*; the followers learn this from the
//!    next Accept.
//!
//! | Message | From | To | ZooKeeper's word |
//! |---|---|---|---|
//! | Prepare | leader | all | |
//! | Promise, Reject | follower | leader | |
//! | Accept | leader | followers | transaction proposal, and commit |
//! | Accepted | follower | leader | transaction acknowledge |
//! | Fetch, Fetched | a node that lacks entries | a node that has them | |
//! | Confirm, Confirmed | leader | followers | |
//! | Lead | leader | the member that is to lead next | |
//!
//! A transaction id is (epoch, counter): the epoch's round and the slot.
//!
//! # Reads
//!
//! A read needs no entry. The leader notes the commit index, asks a majority to confirm that it still leads (Confirm;
//! many reads share one round), and answers from the state at that index. This does not depend on clocks.
//!
//! # Handing over
//!
//! A leader can hand its place over to another member, with nearly no time between the two: see `log::transfer`.
//!
//! # Members
//!
//! Members are added and removed one at a time, by entries: see [`members`]. Every quorum is one of the
//! configuration in force.
//!
//! # A node that has forgotten something
//!
//! A node that starts with a damaged or empty disk may have forgotten promises and acceptances. It does not vote until
//! its log is complete again: see `log::repair`, and [`super::recovery`] for what it asks the others.
//!
//! # Absences
//!
//! A log has no holes, and every entry continues the hash chain. There is no partial synchronisation and no lease, and
//! safety depends on no timeout.

mod campaign;
mod changing;
pub mod entries;
mod fetch;
mod follower;
mod leader;
pub mod members;
pub mod memory;
mod repair;
#[doc(hidden)]
pub mod trace;
mod transfer;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Out;
use super::service::Services;
use super::types::{Ballot, NodeId};
use super::wire::encoded;
use campaign::{Campaign, Promised};
use entries::{Command, Entry, Forgotten};
use fetch::{Fetching, Lending};
use leader::Leading;
use members::{Membership, Unchanged};
use memory::{Memory, Record, Snapshot};
use repair::Repair;

pub use changing::Begun;

/// The messages of the log; see the table above.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the module's table says who sends what; the fields are described in the types")]
pub enum Message {
    #[serde(rename = "log.prepare")]
    Prepare { epoch: Ballot },
    #[serde(rename = "log.promise")]
    Promise {
        epoch: Ballot,
        #[serde(flatten)]
        holds: Holding,
        /// Whether the promise counts; see "A node that has forgotten something".
        #[serde(rename = "flag")]
        votes: bool,
        /// The last membership in the sender's log; `None` for the founding members.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        members: Option<Arc<Membership>>,
        /// The members before them, if the configuration of that log is joint.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "encoded")]
        previous: Option<Arc<Membership>>,
    },
    #[serde(rename = "log.reject")]
    Reject { epoch: Ballot, promised: Ballot },
    #[serde(rename = "log.accept", with = "wire::accept")]
    Accept {
        epoch: Ballot,
        /// The initial log of the epoch; only for a follower that is not synchronised yet.
        began: Option<Beginning>,
        /// The slot before the first entry, and the hash of the chain up to it.
        after: u64,
        hash: u64,
        entries: Vec<Entry>,
        /// All up to this slot are chosen.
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
        /// The epoch that both nodes have promised; `None` if any log will do: see `log::repair`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Ballot>,
        /// The last slot that the sender has.
        after: u64,
        /// How many bytes of a snapshot it has.
        offset: u64,
        /// Where its next rows begin, as the other node has told; `None` from a node of an earlier version, which
        /// takes a snapshot only as one text.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        rows: Option<Vec<u8>>,
    },
    #[serde(rename = "log.fetched", with = "wire::fetched")]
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
pub struct Holding {
    /// The epoch whose leader's log it is, at least at its beginning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<Ballot>,
    /// Its last slot.
    pub length: u64,
    /// The commit index.
    pub committed: u64,
}

impl Holding {
    /// The last slot on which this log certainly agrees with another one that contains everything chosen: two logs of
    /// one epoch begin alike, and all logs contain the chosen entries.
    const fn agrees_through(&self, accepted: Option<Ballot>, length: u64) -> u64 {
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
pub struct Beginning {
    /// The last accepted epoch and the length of the log that the leader adopted.
    pub accepted: Option<Ballot>,
    /// The length of that log.
    pub length: u64,
    /// A follower is synchronised when it has the leader's log up to this slot.
    pub start: u64,
}

/// A part of what a node fetches.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Piece {
    /// Entries after the slot asked for.
    Entries {
        /// The slot.
        after: u64,
        /// The entries.
        entries: Vec<Entry>,
    },
    /// Rows of a snapshot, because the entries are discarded.
    Rows {
        /// The last slot that the snapshot covers.
        slot: u64,
        /// The hash of the chain up to it.
        hash: u64,
        /// How many bytes of rows precede these.
        offset: u64,
        /// The rows: see [`crate::protocol::service::snapshot`].
        rows: Vec<u8>,
        /// What to ask for next; `None` after the last rows.
        next: Option<Vec<u8>>,
        /// The membership at that slot; `None` for the founding members.
        members: Option<Arc<Membership>>,
    },
    /// Part of a snapshot that is one text, from or for a node of an earlier version.
    Snapshot {
        /// The last slot that the snapshot covers.
        slot: u64,
        /// The hash of the chain up to it.
        hash: u64,
        /// The offset of the part.
        offset: u64,
        /// The length of the whole snapshot.
        total: u64,
        /// The bytes of the part.
        bytes: Vec<u8>,
        /// The membership at that slot; `None` for the founding members.
        members: Option<Arc<Membership>>,
    },
}

/// The options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Options {
    /// The most entries in one Accept.
    pub batch_entries: usize,
    /// The most bytes of commands in one Accept or one fetched piece.
    pub batch_bytes: usize,
    /// The most Accepts in flight to one follower.
    pub window: u32,
    /// Whether the leader sends entries at once only to as many followers as it needs for a majority. It batches
    /// entries for the others and sends them every fifth tick, or at once when a follower of the quorum is late. So a
    /// write costs less, and a majority still has it.
    pub thrifty: bool,
    /// How long a leader waits for promises, and for what it fetches, in ticks.
    pub campaign_ticks: u64,
    /// After how many ticks without an answer a message is considered lost.
    pub resend_ticks: u64,
    /// The interval in which a leader without news sends an empty Accept, in ticks.
    pub idle_ticks: u64,
    /// How long a new node may be silent before it has the log, in ticks; and how long the leader tries to inform a
    /// removed node.
    pub newcomer_ticks: u64,
    /// How many entries are kept behind a snapshot, for followers that are slightly behind.
    pub tail: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            batch_entries: 1024,
            batch_bytes: 1 << 19,
            window: 2,
            thrifty: false,
            campaign_ticks: 100,
            resend_ticks: 40,
            idle_ticks: 20,
            newcomer_ticks: 200,
            tail: 2000,
        }
    }
}

/// By how many rounds an epoch may exceed the highest one that an acceptor knows; as for single-decree Paxos.
pub const MAX_ROUND_LEAP: u64 = super::paxos::MAX_ROUND_LEAP;

/// How often the commit index is stored. After a crash the next leader sends it again; a node that starts alone knows
/// this value at once.
const NOTE_TICKS: u64 = 50;

/// After how many idle intervals without a message a learner takes its leader for lost.
const FOLLOWED_IDLES: u64 = 4;

/// Results for the rest of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Notice {
    /// A majority has promised: this node leads the epoch.
    Established(Ballot),
    /// Another node has promised a higher epoch, or this node could not get its own.
    Deposed(Option<Ballot>),
    /// This node leads no longer, and has discarded the entries that it had neither saved nor sent. No log will have them.
    Discarded {
        /// The epoch that it led.
        epoch: Ballot,
        /// The last slot that it has not discarded.
        after: u64,
    },
    /// The read with this number may be answered once all entries up to the slot are applied.
    Readable {
        /// The read.
        read: u64,
        /// The slot.
        slot: u64,
    },
    /// The new node has the log, and is a member by this entry.
    Joined {
        /// The node.
        node: NodeId,
        /// The epoch in which it was appended.
        epoch: Ballot,
        /// Its slot.
        slot: u64,
    },
    /// The new node has the log, and may become a learner.
    Ready,
    /// The leader hands its place over to this node, which should campaign at once.
    Succeeds,
    /// The new node did not become a member.
    NotJoined {
        /// The reason; `None` if this node no longer leads, so that another leader may still add the node.
        why: Option<Unchanged>,
    },
    /// This node can no longer answer the read.
    Unreadable {
        /// The read.
        read: u64,
    },
}

#[derive(Debug, Clone, Hash)]
enum Role {
    Follower,
    Candidate(Campaign),
    Leader(Box<Leading>),
}

/// The state of the log on one node.
#[derive(Debug, Clone, Hash)]
pub struct Log {
    id: NodeId,
    /// The founding members, in force until the log contains a membership.
    founding: Membership,
    /// The members in force: from the last such entry, or else the founding ones.
    membership: Membership,
    told_correspondents: BTreeMap<NodeId, Arc<str>>,
    correspondents_changed: bool,
    was_changing: bool,
    /// The options, with the timeouts extended by the latency.
    options: Options,
    /// The options as given.
    base_options: Options,
    latency_ticks: u64,
    /// The first entry of the log, if this node is to append it.
    first_entry: Command,
    /// Addresses of further nodes that this one must reach.
    contacts: BTreeMap<NodeId, Arc<str>>,
    memory: Memory,
    role: Role,
    /// The running fetch, if entries are missing.
    fetching: Option<Fetching>,
    /// An interrupted fetch, from which the next one resumes.
    suspended: Option<Fetching>,
    lending: Lending,
    now_ticks: u64,
    /// The highest round seen so far.
    highest_round: u64,
    repair: Repair,
    /// The time of the last Accept of the promised epoch.
    followed_ticks: Option<u64>,
    /// The learners and their addresses. Some may be members by now.
    learners: BTreeMap<NodeId, Arc<str>>,
    notices: Vec<Notice>,
    /// The commit index on disk.
    noted: u64,
}

impl Log {
    /// Creates the state from the durable one. `founding` are the initial members; a node that does not know them yet passes
    /// its contacts, and does not vote.
    #[must_use]
    pub fn new(id: NodeId, founding: impl Into<Membership>, options: Options, memory: Memory) -> Self {
        let founding = founding.into();
        let highest_round = memory.promised.map_or(0, |epoch| epoch.round);
        let noted = memory.committed;
        let mut log = Self {
            id,
            membership: founding.clone(),
            told_correspondents: founding.addresses().clone(),
            founding,
            correspondents_changed: false,
            was_changing: false,
            options,
            base_options: options,
            latency_ticks: 0,
            first_entry: Command::Noop,
            contacts: BTreeMap::new(),
            memory,
            role: Role::Follower,
            fetching: None,
            suspended: None,
            lending: Lending::default(),
            now_ticks: 0,
            highest_round,
            repair: Repair::default(),
            followed_ticks: None,
            learners: BTreeMap::new(),
            notices: Vec::new(),
            noted,
        };
        log.look_at_members();
        log
    }

    /// Handles a message from a node, member or not: see [`members`].
    pub fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Prepare { epoch } => self.on_prepare(from, epoch, out),
            Message::Promise { epoch, holds, votes, members, previous } => {
                self.on_promise(from, epoch, votes, Promised { holds, members, previous }, out);
            }
            Message::Reject { epoch, promised } => self.on_reject(from, epoch, promised, out),
            Message::Accept { epoch, began, after, hash, entries, committed } => {
                self.on_accept(from, epoch, began, (after, hash), entries, committed, out);
            }
            Message::Accepted { epoch, length } => self.on_accepted(from, epoch, length, out),
            Message::Fetch { epoch, after, offset, rows } => self.on_fetch(from, epoch, after, (offset, rows), out),
            Message::Fetched { epoch, piece } => self.on_fetched(from, epoch, piece, out),
            Message::Confirm { epoch, round } => self.on_confirm(from, epoch, round, out),
            Message::Confirmed { epoch, round } => self.on_confirmed(from, epoch, round, out),
            Message::Lead { epoch } => self.on_lead(from, epoch, out),
        }
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.tick_fetching(out);
        self.tick_repair(out);
        match self.role {
            Role::Follower => {}
            Role::Candidate(_) => self.tick_campaign(out),
            Role::Leader(_) => {
                self.tick_leading(out);
                self.tick_changing(out);
            }
        }
        if self.noted < self.memory.committed && self.now_ticks.is_multiple_of(NOTE_TICKS) {
            self.noted = self.memory.committed;
            out.note(super::Record::Log(Record::Commit { slot: self.noted }));
        }
    }

    /// At the end of a batch of inputs: sends the appended entries together, and then writes them to the node's own
    /// disk.
    pub fn flush(&mut self, out: &mut Out) {
        if matches!(self.role, Role::Leader(_)) {
            self.flush_leading(out);
        }
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks.
    pub(crate) const fn set_latency(&mut self, ticks: u64) {
        let base = self.base_options;
        self.latency_ticks = ticks;
        self.options = Options {
            campaign_ticks: base.campaign_ticks.saturating_add(12 * ticks),
            resend_ticks: base.resend_ticks.saturating_add(3 * ticks),
            newcomer_ticks: base.newcomer_ticks.saturating_add(10 * ticks),
            ..base
        };
    }

    /// The measured latency, in ticks.
    pub(crate) const fn latency_ticks(&self) -> u64 {
        self.latency_ticks
    }

    /// Sets the command with which this node would begin an empty log.
    pub(crate) fn set_first_entry(&mut self, command: Command) {
        self.first_entry = command;
    }

    /// The results since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// The durable state.
    #[must_use]
    pub const fn memory(&self) -> &Memory {
        &self.memory
    }

    /// The epoch that this node leads.
    #[must_use]
    pub fn leads(&self) -> Option<Ballot> {
        match &self.role {
            Role::Leader(leading) => Some(leading.epoch),
            Role::Follower | Role::Candidate(_) => None,
        }
    }

    /// Whether this node leads and a batch is not committed yet; new entries then join the next one.
    #[must_use]
    pub fn is_writing(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.is_writing(self.memory.committed))
    }

    /// Whether this node leads and a round of confirmations is running; a new read then waits for the next one.
    #[must_use]
    pub fn is_confirming(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.is_confirming())
    }

    /// The epoch whose leader has sent this node a message recently. Learners, which have no part in elections, know the
    /// leader by it.
    #[must_use]
    pub fn follows(&self) -> Option<Ballot> {
        let since = self.followed_ticks?;
        let patience = FOLLOWED_IDLES * self.options.idle_ticks + 3 * self.latency_ticks;
        self.memory.promised.filter(|_| since + patience > self.now_ticks)
    }

    /// The epoch for which this node is collecting promises.
    #[must_use]
    pub fn campaigns(&self) -> Option<Ballot> {
        match &self.role {
            Role::Candidate(campaign) => Some(campaign.epoch()),
            Role::Follower | Role::Leader(_) => None,
        }
    }

    /// Whether this node is fetching missing entries.
    #[must_use]
    pub const fn is_fetching(&self) -> bool {
        self.fetching.is_some()
    }

    /// The services' state after a slot is on disk, where the chain has this hash; the entries before it may be
    /// discarded. The snapshot is ignored if there is a newer one, or if the log has been replaced meanwhile.
    pub fn compact(&mut self, (slot, hash): (u64, u64), state: Services, out: &mut Out) -> Forgotten {
        if self.memory.entries.hash_at(slot) != Some(hash) && !mutant!(SnapshotOfAnotherLog) {
            return Forgotten::default();
        }
        if slot > self.memory.committed || self.memory.snapshot.as_ref().is_some_and(|old| old.slot >= slot) {
            return Forgotten::default();
        }
        let through = if mutant!(CompactsAll) { self.memory.length() } else { slot.saturating_sub(self.options.tail) };
        let members = self.memory.members_at(slot).cloned().filter(|_| !mutant!(SnapshotForgetsMembers));
        let forgotten = self.memory.entries.forget(through);
        self.save(Record::Compact { snapshot: Snapshot { slot, hash, state, members }, through }, out);
        forgotten
    }

    /// The last slot that is on this node's disk or being written; later entries belong to a leader that has not sent
    /// them.
    fn handed_out(&self) -> u64 {
        match &self.role {
            Role::Leader(leading) => leading.flushed(),
            Role::Follower | Role::Candidate(_) => self.memory.length(),
        }
    }

    /// The last slot that another node may have: for a leader the last one sent, otherwise the last one.
    pub(crate) fn handed_to_others(&self) -> u64 {
        match &self.role {
            Role::Leader(leading) => leading.handed(),
            Role::Follower | Role::Candidate(_) => u64::MAX,
        }
    }

    fn holding(&self) -> Holding {
        let Memory { accepted, committed, .. } = self.memory;
        Holding { accepted, length: self.memory.length(), committed }
    }

    /// Applies a record to the memory and emits it for the disk, so that both are always equal.
    fn save(&mut self, record: Record, out: &mut Out) {
        self.memory.apply(&record);
        self.look_at_members();
        out.save(super::Record::Log(record));
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub fn check_invariants(&self) {
        let Memory { promised, accepted, entries, committed, snapshot, .. } = &self.memory;
        assert!(accepted <= promised, "accepted {accepted:?} above promised {promised:?}");
        assert!(*committed <= entries.length(), "committed {committed}, but the log ends at {}", entries.length());
        let last = entries.get(entries.length()).map(|entry| entry.epoch);
        assert!(!self.votes() || last <= *accepted, "votes with entries of {last:?}, and has accepted {accepted:?}");
        let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        assert!(entries.base() <= covered, "entries up to {} are gone, a snapshot is of {covered}", entries.base());
        if let Role::Leader(leading) = &self.role {
            assert_eq!(Some(leading.epoch), *promised, "leads an epoch that it does not promise");
            assert_eq!(leading.epoch.node, self.id, "leads an epoch that is not its own");
        }
        let in_force = self.memory.members_at(entries.length()).map_or(&self.founding, |members| &**members);
        assert_eq!(self.membership, *in_force, "the members are not those of the log");
        // The committed membership, and at most one change after it, as far as the leader can know.
        if matches!(&self.role, Role::Leader(leading) if *committed >= leading.start()) {
            let settled = self.memory.members_at(*committed).map_or(&self.founding, |members| &**members).members();
            let both = settled.len() + self.members().iter().filter(|member| !settled.contains(*member)).count();
            let meet = settled.majority() + self.members().majority() > both;
            assert!(meet, "{settled:?} and {:?} have majorities apart", self.members());
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
