//! The linearizable part of a node: the election selects a leader, the replicated log commits entries, and the services
//! apply them. Any node accepts client calls, and forwards writes to the leader.
//!
//! # Calls
//!
//! A command becomes an entry at the leader. The client gets the result of applying that entry, whichever node received
//! the call. If no result arrives in time, there are two cases:
//!
//! - The call never reached a leader's log, or another entry took its log index: it has no effect, and never will
//!   ([`Failure::Unavailable`]).
//! - The call reached a leader, or may have: the outcome is unknown ([`Failure::Unknown`]). With a request ID the node
//!   also forwards it to the next leader, because the services apply it only once.
//!
//! A read needs no entry; see [`super::log`]. The receiving node serves it from its own state, once it has applied the
//! read index returned by the leader.
//!
//! A membership change takes the same path, but is never forwarded to a second leader: if the first one has made the
//! change, the second would refuse it. An addition returns when the new node has confirmed it, or after a second with a
//! note that it has not.
//!
//! # Time
//!
//! Locks and keys expire by the time in the entries: see `clock`. Sessions expire by the leader's deadlines: see
//! `deadlines`.
//!
//! # Files
//!
//! This file has the main path. `calls` handles client calls, and `membership` membership changes. Each other module
//! defines a type that [`Replica`] owns or builds.

pub mod backup;
pub(crate) mod calls;
mod clock;
pub(crate) mod deadlines;
pub mod disk_full;
pub(crate) mod forwarded;
pub mod kept;
pub(crate) mod leadership_transfer;
mod membership;
pub(super) mod message;
pub mod snapshots;
pub(crate) mod staleness;
pub mod status;
mod trace;
mod versions;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ::log::{debug, error};
use backup::BackupSource;
use calls::{Call, Origin, Read};
use clock::{CHECKPOINT_MS, Clock, TICK_MS};
use deadlines::Deadlines;
use disk_full::DiskState;
use forwarded::Forwarded;
use kept::KeptStates;
use leadership_transfer::PendingTransfer;
use membership::{Addition, ConfigMaster};
pub use message::{Failure, Message};
use rand_pcg::Pcg64Mcg;
pub use snapshots::Snapshots;
use snapshots::{Compaction, Due};
use staleness::Staleness;
pub use synod_api::cluster as methods;
use versions::Versions;

use super::ask::ClientResult;
use super::bully::{self, Bully};
use super::log::entries::{Command, Compacted};
use super::log::members::Membership;
use super::log::state::DurableState;
use super::log::{self, Log, Notice as LogNotice};
use super::types::{Ballot, NodeId, RequestId};
use super::{Event, Out};
use crate::cluster::Issued;
use crate::service::command::{Action, Command as ServiceCommand, V6, VERSION, proposed_time, version};
use crate::service::reply::{Notice, Position, Reply};
use crate::service::{Services, txn};

/// The maximum number of state changes per tick that bulk entries may make, such as the expiry of a session with many
/// keys. Further entries wait for the next tick, so that applying them does not delay heartbeats.
const BULK_CHANGES: usize = 1000;
/// An entry that makes at least this many state changes counts against [`BULK_CHANGES`]. The threshold is above the
/// size of the largest transaction.
const BULK_THRESHOLD: usize = txn::MOST + 1;
/// The state's hash is recorded every this many log indexes, to detect divergence between nodes.
const HASH_INTERVAL: u64 = 64;
const KEPT_HASHES: usize = 1024;

/// The options of the replicated state machine.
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
    /// Options for production nodes, with as few messages and syncs as possible.
    #[must_use]
    pub fn for_service(self) -> Self {
        Self { log: log::Options { thrifty: true, ..self.log }, ..self }
    }
}

/// The election, log and services of one node, and its waiting calls.
#[derive(Debug, Clone)]
pub struct Replica {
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
    staleness: Staleness,
    /// The caller that waits for the result of each slot, and the epoch in which the entry was appended.
    slots: BTreeMap<u64, (Ballot, Origin)>,
    /// The calls that other nodes have forwarded to this one.
    forwarded: Forwarded,
    /// The caller waiting for each read, by the log's number for it.
    log_reads: BTreeMap<u64, Origin>,
    next_read: u64,
    addition: Addition,
    /// The leadership transfer that a client has requested here.
    transfer: Option<PendingTransfer>,
    /// The slot of the leader's last `Expire` entry.
    expiring: Option<u64>,
    /// The session deadlines, if this node leads.
    deadlines: Deadlines,
    master: ConfigMaster,
    changes: Vec<Notice>,
    /// How many of the [`BULK_CHANGES`] are still allowed in this tick.
    bulk_left: usize,
    /// Which entries [`Replica::take_changes`] has reported.
    reported: Reported,
    compaction: Compaction,
    backup: BackupSource,
    kept: KeptStates,
    disk: DiskState,
    /// The numbers that discarded logs may have issued.
    issued_before: Issued,
    /// Whether the log contains commands that this build does not support.
    is_too_old: bool,
    /// Whether this node's state differs from that of a majority.
    is_diverged: bool,
    /// Recent log indexes, newest first, each with the hash of the state at that index.
    hashes: VecDeque<(u64, u64)>,
}

/// The slots whose changes were reported to waiting clients.
#[derive(Debug, Clone, Copy, Default)]
struct Reported {
    /// The slot of the last installed snapshot. The changes that a snapshot covers are never reported.
    snapshot: u64,
    /// The last slot of the latest report.
    through: u64,
    /// The driver is checking one waiting call. The reported changes up to this slot did not affect that call.
    quiet: u64,
}

impl Replica {
    /// Creates the state machine from the durable state; see [`Log::new`] for the initial members.
    #[must_use]
    pub fn new(
        id: NodeId,
        initial_members: impl Into<Membership>,
        options: Options,
        durable: DurableState,
        rng: Pcg64Mcg,
    ) -> Self {
        let log = Log::new(id, initial_members, options.log, durable);
        let bully = Bully::new(id, log.members().clone(), options.bully, rng).with_version(VERSION);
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
            staleness: Staleness::default(),
            slots: BTreeMap::new(),
            forwarded: Forwarded::default(),
            log_reads: BTreeMap::new(),
            next_read: 0,
            addition: Addition::default(),
            transfer: None,
            expiring: None,
            deadlines: Deadlines::default(),
            master: ConfigMaster::default(),
            changes: Vec::new(),
            // At startup there is no limit, so that all committed entries on disk are applied at once.
            bulk_left: usize::MAX,
            reported: Reported::default(),
            compaction: Compaction::default(),
            backup: BackupSource::default(),
            kept: KeptStates::default(),
            disk: DiskState::default(),
            issued_before: Issued::default(),
            is_too_old: false,
            is_diverged: false,
            hashes: VecDeque::new(),
        };
        strong.apply(&mut Out::default());
        strong
    }

    /// Handles a message from another node. Messages that are not about the log are accepted only from members.
    pub(crate) fn on_message(&mut self, from: NodeId, message: super::Message, out: &mut Out) {
        if from != self.id {
            self.bully.mark_alive(from);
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
            super::Message::Strong(message) if !message.is_request() || self.knows(from) => {
                self.on_call(from, message, out)
            }
            super::Message::Strong(_) => out.ignore(from, "the sender is no member"),
            super::Message::Paxos(_)
            | super::Message::Recovery(_)
            | super::Message::Registered(_)
            | super::Message::Elsewhere => {}
        }
        self.settle(out);
    }

    /// One tick (10 ms) has passed.
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.bulk_left = BULK_CHANGES;
        self.clock.on_tick();
        // Heartbeats carry the log time only while some session, lock or key can expire.
        self.bully.set_time(self.clock.shared_bound().filter(|_| self.services.can_expire()));
        self.backup.on_tick(self.now_ticks);
        self.kept.on_tick(self.now_ticks);
        self.disk.yield_if_full(&self.log, self.now_ticks);
        self.bully.on_tick(out);
        self.log.set_quiet(self.bully.is_quiet());
        self.log.on_tick(out);
        if self.log.leads().is_some() {
            self.append_expiry();
            self.expire_sessions();
        }
        self.tick_config_master(out);
        self.settle(out);
        self.complete_addition(true, out);
        if self.now_ticks.is_multiple_of(leadership_transfer::RETRY_TICKS) {
            self.request_transfer(out);
        }
        self.tick_calls(out);
    }

    /// The number of ticks until the election acts or something expires; at least 1.
    pub(super) fn idle_ticks(&self) -> u64 {
        if self.applied < self.log.durable().length() {
            return 1;
        }
        let deadlines = self.services.next_deadline().into_iter().chain(self.deadlines.next_check_ms());
        let ticks = deadlines.map(|deadline| deadline.saturating_sub(self.shown_time_ms()) / TICK_MS);
        ticks.filter(|_| self.log.leads().is_some()).fold(self.bully.idle_ticks(), u64::min).max(1)
    }

    /// Sets the monotonic clock. The driver calls this after it has received a batch of inputs, and before it steps
    /// them.
    pub fn set_clock(&mut self, now_ms: u64) {
        self.staleness.set_clock(now_ms);
        self.clock.set_local_time(self.staleness.now_ms());
    }

    /// Ends a batch of inputs: sends everything that the batch produced.
    pub(crate) fn flush(&mut self, out: &mut Out) {
        self.log.flush(out);
        self.settle(out);
        self.end_transfer();
    }

    /// The transport reports that a peer's process has ended.
    pub(crate) fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        self.bully.disconnected(peer, out);
        self.log.disconnected(peer);
        self.settle(out);
    }

    /// The lab's `elect`: starts an election on this node, even if a coordinator is alive.
    pub fn elect(&mut self, out: &mut Out) {
        self.force_election(bully::Cause::Requested, out);
    }

    /// For the lab: for `hold_ms`, election timeouts wait for [`Self::fire_election_timeout`], and this node detects
    /// only the failures of `suspects`.
    pub fn hold_election_timeouts(&mut self, hold_ms: u32, suspects: Vec<NodeId>) {
        self.bully.hold_timeouts(u64::from(hold_ms) / TICK_MS, suspects);
    }

    /// Acts as if the election's timeout had expired.
    pub fn fire_election_timeout(&mut self, out: &mut Out) {
        self.bully.fire_timeout(out);
        self.settle(out);
    }

    pub(crate) fn force_election(&mut self, cause: bully::Cause, out: &mut Out) {
        self.bully.force_election(cause, out);
        self.settle(out);
    }

    /// Switches between the textbook election and the default one.
    pub(super) fn set_textbook(&mut self, on: bool, out: &mut Out) {
        self.bully.set_textbook(on, out);
        self.settle(out);
    }

    /// This node has synced its disk.
    pub(super) const fn on_sync(&mut self) {
        self.bully.unsettle();
    }

    pub(super) const fn set_zero(&mut self, zero: Option<NodeId>) {
        self.bully.set_zero(zero);
    }

    /// Sets whether the disk is nearly full.
    pub(super) fn set_disk_low(&mut self, disk_low: bool) {
        self.disk.set_low(disk_low, &self.log, self.now_ticks);
    }

    // Recovery: see [`super::recovery`], and [`super::log::repair`] for the log itself.

    /// Sets whether the node may have lost promises and acceptances of the log.
    pub(super) const fn set_recovering(&mut self, recovering: bool) {
        self.log.set_recovering(recovering);
    }

    /// Marks the empty log as complete, at bootstrap.
    pub(super) fn founded(&mut self) {
        self.log.founded();
    }

    /// Stops voting and leading, because the running node has detected a state loss.
    pub(super) fn on_log_lost(&mut self, out: &mut Out) {
        self.log.begin_recovery();
        self.settle(out);
    }

    /// Discards the earlier messages of a node that has lost its durable state.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.log.renewed(node);
    }

    /// Lets the log repair try `node` again, because it has responded to a recovery request.
    pub(super) fn mark_responsive(&mut self, node: NodeId) {
        self.log.mark_responsive(node);
    }

    /// Sets the numbers that discarded logs may have issued.
    pub(super) const fn set_issued(&mut self, issued: Issued) {
        self.issued_before = issued;
    }

    /// Sets the nodes that this node must reach in addition to the members.
    pub(super) fn set_contacts(&mut self, contacts: BTreeMap<NodeId, Arc<str>>) {
        self.log.set_contacts(contacts);
    }

    /// Sets the addresses that override the members' addresses stored in the log.
    pub(super) fn override_addresses(&mut self, overrides: BTreeMap<NodeId, Arc<str>>) {
        self.log.override_addresses(overrides);
    }

    /// Sets whether this node's state differs from the state of a majority. A diverged node does not lead, because
    /// clients would then get results from its wrong state.
    pub(super) const fn set_diverged(&mut self, is_diverged: bool) {
        self.is_diverged = is_diverged;
    }

    /// The applied log index and some earlier indexes, each with the hash of the state at that index.
    pub(super) fn state_hashes(&self) -> impl Iterator<Item = (u64, u64)> {
        [(self.applied, self.services.state_hash())].into_iter().chain(self.hashes.iter().copied())
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks.
    pub(super) fn set_latency(&mut self, ticks: u64) {
        self.bully.set_latency(ticks);
        self.log.set_latency(ticks);
    }

    pub(super) const fn set_window(&mut self, batches: u32) {
        self.log.set_window(batches);
    }

    pub(super) fn postpone_timeouts(&mut self, peers: &[NodeId]) {
        if self.log.postpone_timeouts(peers) {
            self.bully.postpone_victory();
        }
    }

    pub(super) fn set_unanswered(&mut self, ticks: impl Fn(NodeId) -> Option<u64>) {
        self.bully.set_unanswered(ticks);
    }

    /// Recovers the log from the reports of enough peers.
    pub(super) fn inherit<'a>(
        &mut self,
        reports: impl Iterator<Item = (NodeId, &'a super::recovery::message::Log)>,
        out: &mut Out,
    ) {
        self.log.inherit(reports, out);
        self.settle(out);
    }

    // The main path: from the election to the log, and from the log to the services.

    /// Whether this node accepts requests from `node`: a member, a leaving member or a learner. Responses are not
    /// filtered, because their sender may have left the cluster since the request.
    pub(super) fn knows(&self, node: NodeId) -> bool {
        let learns = || self.services.learners().addresses().contains_key(&node);
        self.log.members().contains(node) || self.log.leaving() == Some(node) || learns()
    }

    /// Whether this node is a member, according to its own log.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.log.members().contains(self.id)
    }

    /// Updates the election with the log's effective members.
    fn update_election_members(&mut self, out: &mut Out) {
        let leaving = self.log.leaving();
        if self.log.leads().is_some() && !self.is_member() && leaving.is_none() {
            debug!("{} steps down: it was removed from the cluster", self.id);
            self.log.broadcast_committed(out);
        }
        self.bully.set_members(self.log.members(), leaving, out);
    }

    /// Whether other nodes should lead, because this one's disk is nearly full or it cannot apply the log.
    fn declines_to_lead(&self) -> bool {
        self.disk.yields(&self.log, self.now_ticks) || self.is_too_old || self.is_diverged
    }

    /// Passes events between the election, the log and the services, and repeats until none of them produces a new
    /// event.
    pub(super) fn settle(&mut self, out: &mut Out) {
        loop {
            self.update_election_members(out);
            let (epoch, length) = self.log.durable().rank();
            self.bully.set_rank(epoch, length);
            self.bully.set_may_lead(self.may_lead());
            let notices = self.log.take_notices();
            let victory = self.bully.take_victory();
            let quiet = notices.is_empty() && !victory;
            for notice in notices {
                self.on_log_notice(notice, out);
            }
            if victory {
                self.claim_epoch(out);
                // In a single-node cluster the campaign succeeds at once. Loops again, so that the election learns of
                // the new epoch before the coordinator check below.
                continue;
            }
            if self.log.leads().is_some_and(|epoch| self.bully.coordinator() != Some((self.id, epoch))) {
                debug!("{} steps down: it is no longer the coordinator", self.id);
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
        self.complete_addition(true, out);
        if !self.disk.is_low() {
            let Options { snapshots, log, .. } = self.options;
            self.compaction.check_due(snapshots, log.tail, &mut self.log, &self.services, self.applied);
        }
        if let Some(addresses) = self.log.take_correspondents() {
            out.notify(Event::Correspondents { addresses });
        }
    }

    fn on_log_notice(&mut self, notice: LogNotice, out: &mut Out) {
        match notice {
            LogNotice::Established(epoch) => {
                debug!("{} is leader in epoch {epoch}", self.id);
                // The campaign may have fetched a snapshot. It is applied now, because the new leader needs its log
                // time and cluster version.
                self.apply_snapshot(out);
                // Called for its side effect: the first call starts the log time of the new epoch.
                self.time_ms();
                (self.expiring, self.master.pending) = (None, 0);
                self.reset_deadlines();
                self.forwarded = Forwarded::for_epoch(epoch);
                self.disk.yield_if_full(&self.log, self.now_ticks);
                self.bully.established(epoch, out);
                self.resubmit(out);
            }
            LogNotice::Discarded { epoch, after } => self.return_unsent_calls(epoch, after, out),
            LogNotice::Deposed(higher) => {
                if let Some(epoch) = higher.or_else(|| self.log.durable().promised) {
                    self.report_deposed(epoch, out);
                }
            }
            LogNotice::Joined { node, epoch, slot } => {
                self.complete_addition(false, out);
                self.unlist_learner(node);
                if let Some(origin) = self.addition.on_appended(node, epoch, slot) {
                    self.slots.insert(slot, (epoch, origin));
                }
            }
            LogNotice::Ready => {
                self.complete_addition(false, out);
                self.add_learner();
            }
            LogNotice::Succeeds if self.declines_to_lead() => {}
            LogNotice::Succeeds => {
                self.bully.mark_successor();
                self.campaign(out);
            }
            LogNotice::NotJoined { why } => {
                if let Some(origin) = self.addition.abort() {
                    self.refuse_change(origin, why, out);
                }
            }
            LogNotice::Readable { read, slot } => self.on_readable(read, Some(slot), out),
            LogNotice::Unreadable { read } => self.on_readable(read, None, out),
        }
    }

    /// Replaces the state by the log's snapshot, if that is ahead.
    fn apply_snapshot(&mut self, out: &mut Out) {
        if let Some(snapshot) = self.log.durable().snapshot.as_ref().filter(|snapshot| snapshot.slot > self.applied) {
            (self.services, self.applied) = (snapshot.state.clone(), snapshot.slot);
            self.reported.snapshot = self.applied;
            self.kept.on_snapshot();
            self.clock.observe_snapshot(self.id, &self.log, &self.services);
            // The results of entries that the snapshot covers are unknown.
            self.fail_calls_through(self.applied, out);
        }
    }

    /// Applies the committed entries in order, each once.
    fn apply(&mut self, out: &mut Out) {
        let committed = self.last_applicable_slot();
        if self.applied >= committed {
            return;
        }
        self.apply_snapshot(out);
        while self.applied < committed && self.bulk_left > 0 {
            let slot = self.applied + 1;
            let Some(entry) = self.log.durable().entries.get(slot) else { break };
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
            if self.is_unsupported(slot, bytes) {
                break;
            }
            self.clock.observe_entry(epoch, bytes);
            self.return_superseded_calls(epoch, out);
            let before = self.changes.len();
            let reply = self.apply_command(at, bytes);
            if let made @ BULK_THRESHOLD.. = self.changes.len() - before {
                self.bulk_left = self.bulk_left.saturating_sub(made);
            }
            let reply = if matches!(command, Command::Members(_)) { Reply::Members { at } } else { reply };
            self.applied = slot;
            if slot.is_multiple_of(HASH_INTERVAL) {
                self.hashes.truncate(KEPT_HASHES - 1);
                self.hashes.push_front((slot, self.services.state_hash()));
            }
            if let Some((appended, origin)) = self.slots.remove(&slot) {
                if let Some(node) = self.addition.node_added_by(epoch, slot).filter(|_| appended == epoch) {
                    self.addition.await_confirmation(origin, at, self.now_ticks);
                    self.log.notify_committed(node);
                } else if is_same_entry(appended, epoch) {
                    self.send_result(origin, self.addition.reply(epoch, at, reply), self.applied, out);
                } else {
                    self.return_call(origin, Some(appended), out);
                }
            }
        }
        self.complete_reads(out);
    }

    /// Whether an entry needs a newer build, so that this node must stop applying the log.
    fn is_unsupported(&mut self, slot: u64, command: &[u8]) -> bool {
        let found = version(command);
        let is_unsupported = found > VERSION;
        if is_unsupported && !self.is_too_old {
            error!(
                "entry {slot} has version {found}, but this build supports only up to {VERSION}: this node keeps \
                 replicating the log, but stops applying it; install the version of Synod that the other nodes run"
            );
        }
        self.is_too_old |= is_unsupported;
        is_unsupported
    }

    // Appending entries.

    /// Appends a command of the services, if this node leads. Every write of a client enters the log here.
    fn append_command(&mut self, command: Arc<[u8]>) -> Option<(Ballot, u64)> {
        if !self.skips_issued() {
            let (author, time_ms) = (self.id.number(), proposed_time(&command).unwrap_or(0));
            let skip =
                ServiceCommand { request: None, time_ms, author, action: Action::Skip { issued: self.issued_before } };
            self.log.append(Command::Service(skip.encode().into()))?;
        }
        let command = self.versions().convert_for_log(command);
        self.log.append(Command::Service(command))
    }

    /// Whether the log is past the numbers of discarded logs, or has an entry that skips them.
    fn skips_issued(&self) -> bool {
        let skips = |bytes| match ServiceCommand::decode(bytes).map(|command| command.action) {
            Ok(Action::Skip { issued }) => issued.covers(self.issued_before),
            _ => false,
        };
        self.services.issued().covers(self.issued_before) || self.log.durable().commands_after(self.applied).any(skips)
    }

    /// Appends a command that the leader itself issues.
    fn propose(&mut self, action: Action<'_>) -> Option<(Ballot, u64)> {
        let (author, time_ms) = (self.id.number(), self.time_ms());
        let command = ServiceCommand { request: None, time_ms, author, action };
        self.append_command(command.encode().into())
    }

    /// Appends an `Expire` entry, which changes no data itself, when a deadline has passed, when the log time needs a
    /// checkpoint, or to raise the cluster's version.
    fn append_expiry(&mut self) {
        let pending = self.expiring.is_some_and(|slot| slot > self.applied);
        let now = self.time_ms();
        let due = self.services.next_deadline().is_some_and(|deadline| deadline <= now)
            || self.services.can_expire() && now - self.services.time_ms() >= CHECKPOINT_MS
            || self.versions().needs_version_raise();
        if due && !pending {
            self.expiring = self.propose(Action::Expire).map(|(_, slot)| slot);
        }
    }

    /// Raises the cluster version if this node leads, the log has no command yet, and all members support the newest
    /// version. Clients that use only Paxos instances never append a command, so the leader appends one itself.
    pub(crate) fn ensure_version(&mut self) {
        if self.log.leads().is_some() && self.versions().lacks_first_command() {
            self.propose(Action::Expire);
        }
    }

    /// On a new leader, sets the deadlines of the existing sessions and marks them as idle, once the entries of earlier
    /// epochs are applied. Returns whether the deadlines are set.
    fn inherit_sessions(&mut self) -> bool {
        if self.deadlines.has_inherited() || !self.deadlines.is_current(self.applied) || self.log.leads().is_none() {
            return self.deadlines.has_inherited();
        }
        let (now_ms, unapplied) = (self.time_ms(), self.log.durable().commands_after(self.applied));
        let is_any_active = self.deadlines.inherit(self.services.sessions(), unapplied, now_ms);
        if is_any_active
            && self.services.version() >= V6
            && let Some((_, slot)) = self.propose(Action::SessionsIdle)
        {
            self.deadlines.wait_for(slot);
        }
        true
    }

    /// Appends the renewals of idle sessions, and the expiry of those past their deadline.
    fn expire_sessions(&mut self) {
        if !self.inherit_sessions() {
            return;
        }
        let now_ms = self.time_ms();
        self.deadlines.update(self.services.sessions(), now_ms);
        let ids = self.deadlines.take_renewed();
        if !ids.is_empty() {
            self.propose(Action::SessionsRenewed { ids: &ids });
        }
        for _ in 0..deadlines::MAX_PER_TICK {
            let Some(id) = self.deadlines.first_expired(now_ms) else { break };
            if self.propose(Action::SessionExpire { id }).is_none() {
                break;
            }
            self.deadlines.mark_expiring(id);
        }
    }

    /// The log time for an entry that is appended now. Only meaningful on a leader.
    fn time_ms(&mut self) -> u64 {
        self.clock.start_epoch(&self.log, &self.services, self.applied);
        self.shown_time_ms()
    }

    const fn versions(&self) -> Versions<'_> {
        Versions { bully: &self.bully, log: &self.log, services: &self.services, applied: self.applied }
    }

    // Snapshots and backups.

    /// Takes the snapshot that is due to be written. No further snapshot becomes due until this one is written or
    /// abandoned.
    pub const fn take_due(&mut self) -> Option<Due> {
        self.compaction.take_due()
    }

    /// Installs a snapshot whose state is now on disk, unless it is obsolete. Returns the compacted entries.
    pub fn snapshot_written(&mut self, due: Due, out: &mut Out) -> Compacted {
        self.compaction.mark_written(&due);
        let compacted =
            if self.disk.is_low() { Compacted::default() } else { due.compact(&mut self.log, self.applied, out) };
        self.settle(out);
        compacted
    }

    /// Abandons the snapshot being written, for lack of disk space.
    pub const fn give_snapshot_up(&mut self) {
        self.compaction.give_up();
    }

    /// The backup chunk at the cursor `from`; without a cursor, the first chunk of the current state.
    pub fn chunk(&mut self, from: Option<&[u8]>) -> Option<backup::BackupChunk> {
        self.backup.chunk(from, &self.services, self.now_ticks)
    }

    // Leadership transfer.

    /// Requests a leadership transfer to a member, and repeats the request until that member leads or `deadline_ticks`
    /// have passed. Has no effect for a non-member.
    pub fn transfer(&mut self, node: NodeId, deadline_ticks: u64, out: &mut Out) {
        if self.log.members().contains(node) {
            self.transfer = Some(PendingTransfer { node, until_ticks: self.now_ticks.saturating_add(deadline_ticks) });
            self.request_transfer(out);
        }
    }

    /// Transfers leadership before shutdown. Returns whether a transfer began.
    pub fn retire(&mut self) -> bool {
        self.log.hand_over(None)
    }

    /// Whether this node may shut down after a leadership transfer: all connected nodes follow another leader, and no
    /// call or read that this node took as leader is still waiting here.
    #[must_use]
    pub fn is_relieved(&self) -> bool {
        let is_replaced =
            self.leader().is_some_and(|(leader, epoch)| leader != self.id && self.bully.all_peers_follow(epoch));
        is_replaced && self.slots.is_empty() && self.log_reads.is_empty()
    }

    /// Whether `node` is the current leader. `false` if this node has promised a later epoch, because a new leader is
    /// then about to be announced.
    pub fn is_led_by(&self, node: NodeId) -> bool {
        self.leader().is_some_and(|(leader, epoch)| leader == node && Some(epoch) >= self.log.durable().promised)
    }

    fn request_transfer(&mut self, out: &mut Out) {
        self.transfer.take_if(|transfer| transfer.until_ticks <= self.now_ticks);
        if let Some((transfer, (leader, _))) = self.transfer.zip(self.leader()) {
            transfer.send_request(self.id, leader, &mut self.log, out);
        }
    }

    // Observers.

    /// Returns the state changes since the last call, so that the driver can wake the clients that wait for them.
    pub fn take_changes(&mut self) -> std::vec::Drain<'_, Notice> {
        self.reported.through = self.applied;
        self.changes.drain(..)
    }

    /// The last slot whose changes [`Replica::take_changes`] has reported.
    pub const fn reported_through(&self) -> u64 {
        self.reported.through
    }

    /// Records that the reported changes up to `slot` did not affect the waiting call that the driver checks next.
    pub const fn set_quiet_through(&mut self, slot: u64) {
        self.reported.quiet = slot;
    }

    /// The leader and its epoch, as far as this node knows. A learner gets them from the log's messages.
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

    /// The services' state on this node, after the slot [`Replica::applied`].
    #[must_use]
    pub const fn services(&self) -> &Services {
        &self.services
    }

    /// An upper bound on the staleness of the local state; `None` if it is unknown.
    #[must_use]
    pub fn behind_ms(&self) -> Option<u64> {
        self.staleness.behind_ms()
    }

    /// The log time now: exact on the leader, a lower bound elsewhere.
    #[must_use]
    pub fn shown_time_ms(&self) -> u64 {
        self.clock.time_ms(&self.log, &self.services)
    }

    /// How many ticks this node has counted.
    #[must_use]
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
        assert!(self.applied <= self.log.durable().committed, "applied index exceeds commit index");
    }
}

/// Ends a call with its result.
fn finish_call(request: RequestId, result: Result<Reply, Failure>, out: &mut Out) {
    out.done(request, ClientResult::Applied { result, entry: None });
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether the entry committed in a slot is the one that the caller appended there: epoch and slot identify an entry.
fn is_same_entry(appended: Ballot, committed: Ballot) -> bool {
    mutant!(AnswersByAnyEntry => return true);
    appended == committed
}

impl Replica {
    /// Only committed entries are applied.
    fn last_applicable_slot(&self) -> u64 {
        mutant!(AppliesUncommitted => return self.log.durable().length());
        self.log.durable().committed
    }

    /// The numbers that this log may have issued. Its unapplied entries count too: another node may have applied them.
    pub(super) fn issued(&self) -> Issued {
        mutant!(UnappliedNumbersForgotten => return self.services.issued());
        backup::replay(self.services.clone(), self.log.durable()).as_ref().unwrap_or(&self.services).issued()
    }

    /// Applying is deterministic: a command runs at the time in its entry, never at the local time.
    fn apply_command(&mut self, at: Position, command: &[u8]) -> Reply {
        mutant!(AppliesByOwnTime => {
            let command = calls::with_log_time(command.to_vec(), self.now_ticks * TICK_MS);
            return self.services.apply(at, &command, &mut self.changes);
        });
        self.kept.on_applied(command.len());
        self.services.apply(at, command, &mut self.changes)
    }

    /// When the first entry of a new epoch is committed, returns the calls pending from earlier epochs for
    /// resubmission.
    fn return_superseded_calls(&mut self, committed: Ballot, out: &mut Out) {
        mutant!(AnswersByAnyEntry => return);
        if committed.round > self.services.applied().epoch {
            self.return_calls_before_round(committed.round, out);
        }
    }

    /// Only a node that may vote stands for election.
    fn may_lead(&self) -> bool {
        mutant!(NonVoterStands => return !self.declines_to_lead());
        self.log.votes() && !self.declines_to_lead()
    }

    /// Winning the election only starts phase 1. The winner leads once a quorum has promised its epoch.
    fn claim_epoch(&mut self, out: &mut Out) {
        self.campaign(out);
        mutant!(VictoryIsAuthority => if let Some(epoch) = self.log.durable().promised {
            self.bully.established(epoch, out);
        });
    }

    /// Notifies the election that this node was deposed. Pending calls are kept, even if their entries were truncated
    /// here, because another node may still commit those entries.
    fn report_deposed(&mut self, epoch: Ballot, out: &mut Out) {
        mutant!(EarlierEntryTakenBack => self.return_unsent_calls(epoch, self.log.durable().length(), out));
        self.bully.deposed(epoch, out);
    }

    /// Each epoch starts without session deadlines, because other leaders may have renewed the sessions meanwhile.
    fn reset_deadlines(&mut self) {
        mutant!(SessionTimeKept => return);
        self.deadlines = Deadlines::with_barrier(self.log.durable().length());
    }

    /// Clears the pending leadership transfer as soon as its target leads, which is when the client gets its response.
    /// If the request stayed until the next retry, it could undo a later transfer.
    fn end_transfer(&mut self) {
        mutant!(TransferOutlivesItsCall => return);
        if self.transfer.is_some_and(|transfer| self.is_led_by(transfer.node)) {
            self.transfer = None;
        }
    }

    /// A watch has checked all changes up to the slot `seen`. Returns the slot to which it may advance, because the
    /// changes in between did not affect it. Returns `seen` if a snapshot was installed since, because the changes in a
    /// snapshot are not reported.
    pub fn unchanged_through(&self, seen: u64) -> u64 {
        mutant!(QuietWatchFallsBehind => return seen);
        if seen >= self.reported.snapshot { seen.max(self.reported.quiet) } else { seen }
    }
}
