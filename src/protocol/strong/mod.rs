//! The strongly consistent part of a node: the election selects a leader, the log decides on entries, and the services
//! apply them. Any node takes clients' calls, and the leader's log answers them.
//!
//! # Calls
//!
//! A command becomes an entry at the leader. The client gets the services' answer to that entry, whichever node took
//! the call. If no answer comes in time, there are two cases:
//!
//! - The call never reached a leader's log, or another entry took its slot: it has no effect, and never will
//!   ([`Failure::Unavailable`]).
//! - The call reached a leader, or may have: the outcome is unknown ([`Failure::Unknown`]). With a request id the node
//!   also forwards it to the next leader, because the services apply it only once.
//!
//! A read needs no entry; see [`super::log`]. The node that took it answers from its own state, once that has reached
//! the slot named by the leader.
//!
//! A membership change takes the same way, but is never forwarded to a second leader: if the first one has made it, the
//! second would refuse it. An addition is answered when the new node knows of it; after a second it is answered anyway,
//! with a remark.
//!
//! # Time
//!
//! Locks and keys expire by the time in the entries: see `clock`. Sessions expire by the leader's deadlines: see
//! `deadlines`.

pub(crate) mod age;
pub mod backup;
pub(crate) mod calls;
mod clock;
pub(crate) mod deadlines;
pub(crate) mod forwarded;
mod handoff;
mod membership;
pub mod methods;
pub mod room;
pub mod snapshots;
pub mod status;
mod trace;
pub(crate) mod transfer;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use rand_pcg::Pcg64Mcg;
use synod_base::debug;

use super::ask::Done;
use super::bully::{self, Bully};
use super::log::entries::Command;
use super::log::members::Membership;
use super::log::memory::Memory;
use super::log::{self, Log, Notice as LogNotice};
use super::types::{Ballot, NodeId, RequestId};
use super::{Event, Out};
use crate::protocol::service::Services;
use crate::protocol::service::command::{Action, Command as ServiceCommand};
use crate::protocol::service::reply::{Notice, Position, Reply};
use crate::protocol::service::txn;
use age::Age;
use calls::{Call, Origin, Read};
use clock::{CHECKPOINT_MS, Clock};
use deadlines::Deadlines;
use forwarded::Forwarded;
use handoff::Master;
use snapshots::Due;

pub use calls::{Failure, Message};
pub use snapshots::Snapshots;

/// How many ticks the answer to an addition waits until the new node knows of it.
const AWARE_TICKS: u64 = 100;

/// How many changes the entries that make many, such as the end of a session with its keys, may make in one tick. Further
/// entries wait for the next tick, so that heartbeats go on.
const BULK_CHANGES: usize = 1000;
/// From how many changes on an entry counts as such: more than a transaction makes.
const BULK: usize = txn::MOST + 1;

/// The length of a tick.
const TICK_MS: u64 = 10;

/// The options.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// The options of the election.
    pub bully: bully::Options,
    /// The options of the log.
    pub log: log::Options,
    /// When the node takes a snapshot and discards the entries before it.
    pub snapshots: Snapshots,
}

impl Options {
    /// Options for nodes in service, with as few messages and syncs as possible.
    #[must_use]
    pub fn for_service(self) -> Self {
        Self { log: log::Options { thrifty: true, ..self.log }, ..self }
    }
}

/// The election, log and services of one node, and its waiting calls.
#[derive(Debug, Clone)]
pub struct Strong {
    id: NodeId,
    options: Options,
    bully: Bully,
    log: Log,
    services: Services,
    applied: u64,
    now_ticks: u64,
    clock: Clock,
    calls: BTreeMap<RequestId, Call>,
    reads: BTreeMap<RequestId, Read>,
    /// How old the state is at most.
    age: Age,
    /// The caller waiting for each slot's answer, and the epoch in which the entry was appended.
    slots: BTreeMap<u64, (Ballot, Origin)>,
    /// The calls that other nodes have forwarded to this one.
    forwarded: Forwarded,
    /// The caller waiting for each read, by the log's number for it.
    log_reads: BTreeMap<u64, Origin>,
    next_read: u64,
    /// The caller waiting for a new node to receive the log and become a member.
    joining: Option<Origin>,
    /// The last node added, and the slot of its entry.
    added: Option<(NodeId, Ballot, u64)>,
    /// The caller waiting for that node to know of its membership, with the entry's position and the start of the wait.
    unaware: Option<(Origin, Position, u64)>,
    /// The member that is to lead by a client's wish, and until which tick this node asks for it.
    wanted: Option<(NodeId, u64)>,
    /// The leader's last entry for advancing time, until it is applied.
    expiring: Option<u64>,
    /// When sessions end, if this node leads.
    deadlines: Deadlines,
    master: Master,
    changes: Vec<Notice>,
    /// What is left of [`BULK_CHANGES`] in this tick.
    bulk_left: usize,
    /// Which entries [`Strong::take_changes`] has reported.
    reported: Reported,
    /// The snapshot being written: its slot, and the hash of the chain up to it.
    writing: Option<(u64, u64)>,
    /// The snapshot to write, until [`Strong::take_due`] returns it.
    due: Option<Due>,
    /// The state that a backup reads.
    kept: Option<backup::Kept>,
    /// Whether this node's disk is nearly full.
    short: bool,
    /// Until which tick this node lets others lead, or last did.
    yields_until: Option<u64>,
    /// Whether the log has gone on with commands that this program does not know.
    is_too_old: bool,
}

/// The slots whose changes were reported to waiting clients.
#[derive(Debug, Clone, Copy, Default)]
struct Reported {
    /// The changes up to here came with a snapshot, and were not reported.
    snapshot: u64,
    /// Up to here with the last report.
    through: u64,
    /// Up to here no report has concerned the call that is being checked.
    quiet: u64,
}

impl Strong {
    /// Creates the state from the durable one; see [`Log::new`] for the founding members.
    #[must_use]
    pub fn new(id: NodeId, founding: impl Into<Membership>, options: Options, memory: Memory, rng: Pcg64Mcg) -> Self {
        let log = Log::new(id, founding, options.log, memory);
        let bully = Bully::new(id, log.members().clone(), options.bully, rng);
        let mut strong = Self {
            id,
            options,
            bully,
            log,
            services: Services::default(),
            applied: 0,
            now_ticks: 0,
            clock: Clock::default(),
            calls: BTreeMap::new(),
            reads: BTreeMap::new(),
            age: Age::default(),
            slots: BTreeMap::new(),
            forwarded: Forwarded::default(),
            log_reads: BTreeMap::new(),
            next_read: 0,
            joining: None,
            added: None,
            unaware: None,
            wanted: None,
            expiring: None,
            deadlines: Deadlines::default(),
            master: Master::default(),
            changes: Vec::new(),
            // The entries on disk are applied at once.
            bulk_left: usize::MAX,
            reported: Reported::default(),
            writing: None,
            due: None,
            kept: None,
            short: false,
            yields_until: None,
            is_too_old: false,
        };
        strong.apply(&mut Out::default());
        strong
    }

    /// Handles a message from another node. Messages that are not about the log are accepted only from members.
    pub fn on_message(&mut self, from: NodeId, message: super::Message, out: &mut Out) {
        if from != self.id {
            self.bully.heard(from);
        }
        if let super::Message::Bully(message) = &message
            && let Some(time) = message.log_time()
            && self.knows(from)
        {
            self.clock.observe(time);
        }
        match message {
            super::Message::Bully(message) => self.bully.on_message(from, message, out),
            super::Message::Log(message) => self.log.on_message(from, message, out),
            super::Message::Strong(message) if !message.asks() || self.knows(from) => self.on_call(from, message, out),
            super::Message::Strong(_) => out.ignore(from, "the sender is no member"),
            super::Message::Paxos(_)
            | super::Message::Recovery(_)
            | super::Message::Registered(_)
            | super::Message::Elsewhere => {}
        }
        self.settle(out);
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.bulk_left = BULK_CHANGES;
        self.tick_clock();
        self.tick_backup();
        self.yield_if_full();
        self.bully.on_tick(out);
        self.log.on_tick(out);
        if self.log.leads().is_some() {
            self.expire();
            self.end_sessions();
        }
        self.tick_master(out);
        self.settle(out);
        self.answer_aware(true, out);
        self.tick_transfer(out);
        self.tick_calls(out);
    }

    /// At the end of a batch of inputs: sends everything that the batch produced.
    pub fn flush(&mut self, out: &mut Out) {
        self.log.flush(out);
        self.settle(out);
        self.end_transfer();
    }

    /// The transport reports that a peer's process has ended.
    pub fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        self.bully.disconnected(peer, out);
        self.log.disconnected(peer);
        self.settle(out);
    }

    /// The lab's `elect`: starts an election on this node, even if a coordinator is alive.
    pub fn elect(&mut self, out: &mut Out) {
        self.bully.elect(out);
        self.settle(out);
    }

    // Recovery: see [`super::recovery`], and [`super::log::repair`] for the log itself.

    /// Sets whether the node may have forgotten promises and acceptances of the log.
    pub(super) const fn set_forgetful(&mut self, forgetful: bool) {
        self.log.set_forgetful(forgetful);
    }

    /// The cluster is new, so an empty log is complete.
    pub(super) fn founded(&mut self) {
        self.log.founded();
    }

    /// The running node has found out that it has forgotten something.
    pub(super) fn forget_log(&mut self, out: &mut Out) {
        self.log.forget();
        self.settle(out);
    }

    /// A node has lost its memory, so its earlier messages no longer count.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.log.renewed(node);
    }

    /// Sets the further nodes that this one must reach.
    pub(super) fn set_contacts(&mut self, contacts: BTreeMap<NodeId, Arc<str>>) {
        self.log.set_contacts(contacts);
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks.
    pub(super) fn set_latency(&mut self, ticks: u64) {
        self.bully.set_latency(ticks);
        self.log.set_latency(ticks);
    }

    /// Enough other nodes have reported the state of their logs.
    pub(super) fn inherit<'a>(
        &mut self,
        told: impl Iterator<Item = (NodeId, &'a super::recovery::message::Log)>,
        out: &mut Out,
    ) {
        self.log.inherit(told, out);
        self.settle(out);
    }

    /// Whether to accept calls from a node. Answers are accepted from any node that was asked, because it may have left
    /// the cluster since.
    fn knows(&self, node: NodeId) -> bool {
        let learns = || self.services.learners().addresses().contains_key(&node);
        self.log.members().contains(node) || self.log.leaving() == Some(node) || learns()
    }

    /// Whether this node is a member, by its log.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.log.members().contains(self.id)
    }

    /// Gives the election the members in the log.
    fn follow_members(&mut self, out: &mut Out) {
        let leaving = self.log.leaving();
        if self.log.leads().is_some() && !self.is_member() && leaving.is_none() {
            debug!("{} was removed, and leads no longer", self.id);
            self.log.farewell(out);
        }
        self.bully.set_members(self.log.members(), leaving, out);
    }

    /// Passes results between the election, the log and the services until there are no more.
    pub(super) fn settle(&mut self, out: &mut Out) {
        loop {
            self.follow_members(out);
            let (epoch, length) = self.log.memory().rank();
            self.bully.set_rank(epoch, length);
            self.bully.set_may_lead(self.log.votes() && !self.yields() && !self.is_too_old);
            let notices = self.log.take_notices();
            let victory = self.bully.take_victory();
            let quiet = notices.is_empty() && !victory;
            for notice in notices {
                self.on_log_notice(notice, out);
            }
            if victory {
                self.campaign(out);
                if let Some(epoch) = self.log.memory().promised.filter(|_| mutant!(VictoryIsAuthority)) {
                    self.bully.established(epoch, out);
                }
                // A single node gets its epoch at once; the election must know that before it is asked for the
                // coordinator.
                continue;
            }
            if self.log.leads().is_some_and(|epoch| self.bully.coordinator() != Some((self.id, epoch))) {
                debug!("{} leads no longer: it is not the coordinator any more", self.id);
                self.log.resign();
                continue;
            }
            if quiet {
                break;
            }
        }
        self.apply(out);
        self.inherit_sessions();
        self.log.set_learners(self.services.learners().addresses());
        self.answer_aware(true, out);
        self.note_due();
        if let Some(addresses) = self.log.take_correspondents() {
            out.notify(Event::Correspondents { addresses });
        }
    }

    fn on_log_notice(&mut self, notice: LogNotice, out: &mut Out) {
        match notice {
            LogNotice::Established(epoch) => {
                debug!("{} leads epoch {epoch}", self.id);
                // Starts this epoch's clock.
                self.time_ms();
                (self.expiring, self.master.pending) = (None, 0);
                if !mutant!(SessionTimeKept) {
                    self.deadlines = Deadlines::after(self.log.memory().length());
                }
                self.forwarded = Forwarded::of(epoch);
                self.yield_if_full();
                self.bully.established(epoch, out);
                self.resubmit(out);
            }
            LogNotice::Discarded { epoch, after } => self.drop_slots_above(epoch, after, out),
            LogNotice::Deposed(higher) => {
                let seen = higher.or_else(|| self.log.memory().promised);
                if let Some(epoch) = seen {
                    self.bully.deposed(epoch, out);
                }
            }
            LogNotice::Joined { node, epoch, slot } => {
                self.answer_aware(false, out);
                self.added = Some((node, epoch, slot));
                self.end_learning(node);
                if let Some(origin) = self.joining.take() {
                    self.slots.insert(slot, (epoch, origin));
                }
            }
            LogNotice::Ready => {
                self.answer_aware(false, out);
                self.enroll();
            }
            LogNotice::Succeeds if self.yields() || self.is_too_old => {}
            LogNotice::Succeeds => self.campaign(out),
            LogNotice::NotJoined { why } => {
                if let Some(origin) = self.joining.take() {
                    self.not_changed(origin, why, out);
                }
            }
            LogNotice::Readable { read, slot } => self.on_readable(read, Some(slot), out),
            LogNotice::Unreadable { read } => self.on_readable(read, None, out),
        }
    }

    /// Applies the committed entries in order, each once.
    fn apply(&mut self, out: &mut Out) {
        let memory = self.log.memory();
        let committed = if mutant!(AppliesUncommitted) { memory.length() } else { memory.committed };
        if self.applied >= committed {
            return;
        }
        if let Some(snapshot) = self.log.memory().snapshot.as_ref().filter(|snapshot| snapshot.slot > self.applied) {
            (self.services, self.applied) = (snapshot.state.clone(), snapshot.slot);
            self.reported.snapshot = self.applied;
            self.observe_snapshot();
            // This node does not know the answers to entries that the snapshot covers.
            self.drop_slots_through(self.applied, out);
        }
        while self.applied < committed && self.bulk_left > 0 {
            let slot = self.applied + 1;
            let Some(entry) = self.log.memory().entries.get(slot) else { break };
            let (epoch, command) = (entry.epoch, entry.command.clone());
            let at = Position { epoch: epoch.round, counter: slot };
            let bytes: &[u8] = match &command {
                Command::Noop | Command::Members(_) => &[],
                Command::Identify(id) => {
                    self.master.applied_id.get_or_insert(*id);
                    &[]
                }
                Command::Service(bytes) => bytes,
            };
            if self.is_beyond(slot, bytes) {
                break;
            }
            self.clock.committed(epoch, bytes);
            let mut own = Vec::new();
            let bytes = if mutant!(AppliesByOwnTime) {
                own.extend_from_slice(bytes);
                crate::protocol::service::command::stamp(&mut own, self.now_ticks * TICK_MS);
                &own
            } else {
                bytes
            };
            let before = self.changes.len();
            let reply = self.services.apply(at, bytes, &mut self.changes);
            if let made @ BULK.. = self.changes.len() - before {
                self.bulk_left = self.bulk_left.saturating_sub(made);
            }
            let changes = matches!(command, Command::Members(_));
            let reply = if changes { Reply::Members { at } } else { reply };
            self.applied = slot;
            if let Some((appended, origin)) = self.slots.remove(&slot) {
                if let Some((node, ..)) =
                    self.added.filter(|(_, of, added)| (*of, *added) == (epoch, slot) && appended == epoch)
                {
                    self.unaware = Some((origin, at, self.now_ticks));
                    self.log.tell_committed(node);
                    continue;
                }
                self.answer(origin, (appended == epoch || mutant!(AnswersByAnyEntry)).then_some(reply), out);
            }
        }
        self.answer_reads(out);
    }

    /// Answers the caller of an addition once the new node knows of its membership. After a while, or if this node no
    /// longer leads and so cannot tell, the answer says that the new node may not know yet.
    fn answer_aware(&mut self, waits: bool, out: &mut Out) {
        let (Some((origin, at, since)), Some((node, ..))) = (self.unaware, self.added) else { return };
        let knows = self.log.is_aware(node, at.counter);
        if waits && knows == Some(false) && self.now_ticks < since + AWARE_TICKS + 3 * self.log.latency_ticks() {
            return;
        }
        self.unaware = None;
        let reply = if knows == Some(true) { Reply::Members { at } } else { Reply::MemberUnaware { at } };
        self.answer_entry(origin, Some(reply), at.counter, out);
    }

    /// Appends an entry without a write when something expires, when time is due for a checkpoint, or to raise the
    /// cluster's version.
    fn expire(&mut self) {
        let pending = self.expiring.is_some_and(|slot| slot > self.applied);
        let now = self.time_ms();
        let due = self.services.next_deadline().is_some_and(|deadline| deadline <= now)
            || self.services.can_expire() && now - self.services.time_ms() >= CHECKPOINT_MS
            || self.is_upgraded();
        if due && !pending {
            self.expiring = self.propose(Action::Expire).map(|(_, slot)| slot);
        }
    }

    /// The changes since the last call that clients may wait for.
    pub fn take_changes(&mut self) -> std::vec::Drain<'_, Notice> {
        self.reported.through = self.applied;
        self.changes.drain(..)
    }

    /// The last slot whose changes [`Strong::take_changes`] has reported.
    #[doc(hidden)]
    pub const fn reported_through(&self) -> u64 {
        self.reported.through
    }

    /// The driver is about to check a waiting call that no reported change up to this slot has concerned.
    #[doc(hidden)]
    pub const fn set_quiet_through(&mut self, slot: u64) {
        self.reported.quiet = slot;
    }

    /// How far that call is up to date, if it last looked at the slot `seen`.
    pub(crate) fn unchanged_through(&self, seen: u64) -> u64 {
        if seen < self.reported.snapshot { seen } else { seen.max(self.reported.quiet) }
    }

    /// The leader and its epoch, as far as this node knows. A learner knows it by the log.
    #[must_use]
    pub fn leader(&self) -> Option<(NodeId, Ballot)> {
        let followed = || self.log.follows().filter(|_| self.is_learner()).map(|epoch| (epoch.node, epoch));
        self.bully.coordinator().or_else(followed)
    }

    /// The election, for observers.
    #[must_use]
    pub const fn bully(&self) -> &Bully {
        &self.bully
    }

    /// The log, for observers.
    #[must_use]
    pub const fn log(&self) -> &Log {
        &self.log
    }

    /// The services' state on this node, after the slot [`Strong::applied`].
    #[must_use]
    pub const fn services(&self) -> &Services {
        &self.services
    }

    /// How many ticks this node has counted.
    #[must_use]
    #[doc(hidden)]
    pub const fn now_ticks(&self) -> u64 {
        self.now_ticks
    }

    /// The last slot applied.
    #[must_use]
    pub const fn applied(&self) -> u64 {
        self.applied
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub fn check_invariants(&self) {
        self.bully.check_invariants();
        self.log.check_invariants();
        assert!(self.applied <= self.log.memory().committed, "applied beyond what is committed");
    }
}

/// Ends a call with its result.
fn done(request: RequestId, result: Result<Reply, Failure>, out: &mut Out) {
    out.done(request, Done::Applied { result, entry: None });
}
