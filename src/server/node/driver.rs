//! The driver, which owns a node's protocols and its store.
//!
//! In one turn the driver takes the pending inputs that it is ready for, steps the protocols, writes the records of the
//! batch in one atomic write, and then releases the messages and responses that depend on them. Only one thread at a time
//! runs the driver (see `super::combining_queue`) and nothing else touches the protocols, so their state needs no locks.
//!
//! A turn must stay much shorter than the election's timeout. Excess calls wait in `super::backlog`, and reads that do not
//! fit into their time slice are served by the next turn.
//!
//! # Sleep
//!
//! After a second with nothing but periodic maintenance, the driver sleeps until the next heartbeat, suspicion, expiry
//! or end of a watch. The next turn runs the postponed ticks *before* its inputs, so the protocols count the same time
//! as without the sleep. If ticks are late because the process has stalled, they run *after* the inputs. A heartbeat
//! that arrived during the stall is then handled first, and the node does not wrongly suspect its sender.
//!
//! # Full disks
//!
//! See also [`synod_protocol::strong::disk_full`].
//!
//! - The store keeps some disk space in reserve. Once it has started to use that reserve, the protocols continue, but
//!   reject clients' writes.
//! - If a write fails despite the reserve, the driver reloads the durable state and reports to each waiting client what
//!   is known of its outcome. Until space is free, the node ignores all messages as if it were down. It still serves
//!   local reads of the durable state.
//!
//! In both cases the driver checks for free space once a second. [`FreeSpace`](super::FreeSpace) gives an earlier
//! warning that the disk is nearly full.
//!
//! # A missing database
//!
//! Writes to a deleted file succeed, but the next start does not find them. So at each tick the driver checks that its
//! database is still the file at its path. If not, the node ignores all messages as on a full disk, but permanently. It
//! does not stop, because it may hold the last copy of the data, which a backup can still read.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Included, Unbounded};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, Instant};

use log::{info, warn};
use synod_base::clock;
use synod_lab::links::FaultAction;
use synod_lab::trace::ring::Ring;
use synod_lab::trace::{Era, Kind};
use synod_protocol::ask::{ClientRequest, ClientResult, Run};
use synod_protocol::clock::{Clocks, Stamp};
use synod_protocol::cluster::ClusterId;
use synod_protocol::delivery::{Arrival, Outgoing};
use synod_protocol::description::Description;
use synod_protocol::host::{Extent, Host, Problem, Sender};
use synod_protocol::log::Log;
use synod_protocol::log::state::{Record as LogRecord, Snapshot};
use synod_protocol::paxos::fast_ballot::is_fast;
use synod_protocol::paxos::{Outcome, Proposal};
use synod_protocol::recovery::Identity;
use synod_protocol::recovery::state::Record as RecoveryRecord;
use synod_protocol::register::Register;
use synod_protocol::strong::snapshots::Due;
use synod_protocol::strong::{Failure, Replica};
use synod_protocol::types::{Ballot, Instance, NodeId, RequestId};
use synod_protocol::{Effect, Event, Out, Record};
use synod_store::{Decision, Store, StoreError, local_time};

use super::backlog::{Backlog, Load, SLICE};
use super::batch_queue::{BatchQueues, Demand};
use super::decided_files::{FileWriter, Job, Task};
use super::input::{Action, Completion, Input, PeerResponse, Responder, Watch};
use super::latency::LatencyEstimator;
use super::phases::{Class, Phases, Write};
use super::reports::{self, Reports};
use super::snapshot_writer::SnapshotWriter;
use super::status::{self, Counters, InstanceStatus, RecoveryStatus, STATUS_BYTES};
use super::tracer::{Tracer, concerns_leader};
use super::watches::Watches;
use super::{NodeError, Transport};
use crate::methods::Topic;
use synod_protocol::strong::status::StrongStatus;

/// The length of a tick.
pub const TICK: Duration = synod_protocol::method::TICK;
/// After a stall, the driver catches up on at most this many ticks and skips the rest. Skipping ticks is safe, because
/// it only makes timeouts longer.
const MAX_LATE_TICKS: u32 = 5;
/// After any work, this many ticks run on time. They cover the retransmissions, each of which counts as work again.
const AWAKE_TICKS: u64 = 100;
/// After this many ticks without an input the store may checkpoint its WAL.
const IDLE_TICKS: u32 = 50;
/// How often the driver refreshes the description of this node's lost state.
const LOST_STATE_REFRESH_TICKS: u64 = 20;
/// The interval between checks for free disk space.
const DISK_RETRY: Duration = Duration::from_secs(1);
/// The reason returned to senders while the disk is full.
const IGNORED: &str = "this node's disk is full; it ignores all messages until space is freed";
/// The reason returned to senders once the database is missing.
const MISSING: &str = "this node's database was deleted, moved or replaced; it ignores all messages";

/// The next step for the thread that ran a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TurnOutcome {
    /// Run another turn, because a queue holds calls that the driver is ready to process.
    More,
    /// Wait for the next input or tick.
    Wait,
    /// Stop the driver.
    Stop,
}

pub(crate) struct Driver {
    host: Host,
    store: Box<dyn Store>,
    batch_queues: Arc<BatchQueues>,
    peers: Arc<dyn Transport>,
    file_writer: FileWriter,
    snapshot_writer: SnapshotWriter,
    /// The callbacks of the client calls in flight.
    waiting: BTreeMap<RequestId, (Completion, Load)>,
    /// The most batches that may be in flight. The limit applies separately to proposals and to log entries.
    window: u32,
    /// One range for each turn that started a proposal: the IDs of the requests that the turn started. A range is
    /// removed when all its requests have completed.
    proposal_batches: Vec<RangeInclusive<RequestId>>,
    backlog: Backlog,
    /// The time that this turn has spent on serving reads.
    read_time: Duration,
    storage: StorageState,
    watches: Watches,
    clocks: Clocks,
    tracer: Tracer,
    next_request: u64,
    now_ticks: u64,
    /// The instant from which the protocols' clock counts.
    began: Instant,
    next_tick: Instant,
    /// How many ticks, starting with `next_tick`, may be postponed.
    sleep_ticks: u32,
    /// The tick of the last call, record or message that was not periodic maintenance.
    last_work_ticks: u64,
    idle_ticks: u32,
    out: Out,
    /// Between turns, the reads that are still to be served.
    actions: Vec<Action>,
    /// The records for the next write. Records that need no sync stay here until the next synced write or the
    /// next tick.
    records: Vec<Record>,
    /// The pending changes to decided files. They are passed to the file writer after `records` have been written.
    tasks: Vec<Task>,
    counters: Counters,
    commit_stall: CommitStall,
    /// The last known leader and its epoch.
    leader: Option<(NodeId, Ballot)>,
    /// Whether the key-value store was near a limit after the last turn.
    nearly_full: bool,
    reports: Reports,
    /// The latency of recent syncs.
    syncs: LatencyEstimator,
    /// The cluster ID last published to the HTTP threads.
    cluster_id: Option<ClusterId>,
    /// Runs once the members have accepted a copied directory.
    on_copy_accepted: Option<Box<dyn FnOnce() + Send>>,
}

/// Whether the node can save its persistent state, and if not, why.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum StorageState {
    /// The store has reported no shortage.
    #[default]
    Healthy,
    /// Only the store's reserve is left.
    Reserve { next_try: Instant },
    /// A save has failed.
    Exhausted { next_try: Instant },
    /// The database is no longer the file at its path.
    DatabaseMissing,
}

impl StorageState {
    const fn disk_label(self) -> Option<&'static str> {
        match self {
            Self::Healthy | Self::DatabaseMissing => None,
            Self::Reserve { .. } => Some("reserve"),
            Self::Exhausted { .. } => Some("full"),
        }
    }
}

/// Measures how long the leader has been unable to commit; see [`status::Snapshot::commit_stall`]. It counts ticks
/// instead of wall-clock time, so a pause of the whole process does not count as a stall.
#[derive(Debug, Default)]
struct CommitStall {
    committed: u64,
    ticks: u32,
}

impl CommitStall {
    fn observe(&mut self, host: &Host, ticks: u32) {
        let Some(log) = host.strong().map(Replica::log) else { return };
        let (committed, length) = (log.durable().committed, log.durable().length());
        let is_stalled = log.leads().is_some() && length > committed && committed == self.committed;
        *self = Self { committed, ticks: if is_stalled { self.ticks.saturating_add(ticks) } else { 0 } };
    }
}

impl Driver {
    pub(crate) fn new(
        host: Host,
        store: Box<dyn Store>,
        (batch_queues, peers): (Arc<BatchQueues>, Arc<dyn Transport>),
        (file_writer, snapshot_writer): (FileWriter, SnapshotWriter),
        (first_request, ring): (u64, Arc<Ring>),
    ) -> Self {
        let mut driver = Self {
            clocks: Clocks::new(host.id()),
            tracer: Tracer::new(ring, &host),
            host,
            store,
            batch_queues,
            peers,
            file_writer,
            snapshot_writer,
            waiting: BTreeMap::new(),
            window: 1,
            proposal_batches: Vec::new(),
            backlog: Backlog::new(),
            read_time: Duration::ZERO,
            storage: StorageState::default(),
            watches: Watches::default(),
            // Request IDs start at a random number, so that a late response to a request from before a restart matches
            // no new request. The shift keeps the first ID in the lower half of the XML-RPC integer range, so that
            // later IDs do not overflow.
            next_request: first_request >> 2,
            now_ticks: 0,
            began: clock::now(),
            next_tick: clock::now(),
            sleep_ticks: 0,
            last_work_ticks: 0,
            idle_ticks: 0,
            out: Out::default(),
            actions: Vec::new(),
            records: Vec::new(),
            tasks: Vec::new(),
            counters: Counters::default(),
            commit_stall: CommitStall::default(),
            leader: None,
            nearly_full: false,
            reports: Reports::default(),
            syncs: LatencyEstimator::default(),
            cluster_id: None,
            on_copy_accepted: None,
        };
        driver.host.addresses().into_iter().for_each(|addresses| driver.peers.set_peers(addresses));
        driver.publish_cluster_id();
        *driver.batch_queues.era.lock() = Era::of(&driver.host);
        driver.save_directory_status();
        driver
    }

    fn save_directory_status(&mut self) {
        self.host.save_directory_status(&mut self.out);
        self.collect(None);
    }

    /// Makes the node wait until every member has accepted its directory, and then runs `on_accepted`.
    pub(crate) fn on_copied_directory(&mut self, on_accepted: Box<dyn FnOnce() + Send>) {
        self.host.on_copied_directory();
        self.on_copy_accepted = Some(on_accepted);
    }

    fn publish_cluster_id(&mut self) {
        if self.host.cluster().id != self.cluster_id {
            self.cluster_id = self.host.cluster().id;
            *self.batch_queues.cluster_id.lock() = self.cluster_id.map(|id| id.to_string().into());
        }
    }

    /// Records the start in the trace.
    pub(crate) fn begin(&mut self) {
        let generation = self.host.generation();
        self.tracer.record(&mut self.clocks, Kind::Start, || Description::text(format!("generation {generation}")));
    }

    pub(crate) const fn host(&self) -> &Host {
        &self.host
    }

    /// Whether nothing can be saved, so that the node ignores all messages.
    pub(crate) const fn ignores_messages(&self) -> bool {
        matches!(self.storage, StorageState::Exhausted { .. } | StorageState::DatabaseMissing)
    }

    /// When the next turn must run at the latest.
    pub(crate) fn wake_at(&self) -> Instant {
        self.next_tick + TICK * self.sleep_ticks
    }

    fn ticks_to_postpone(&self) -> u32 {
        let is_idle = self.last_work_ticks + AWAKE_TICKS <= self.now_ticks
            && self.waiting.is_empty()
            && self.storage == StorageState::Healthy
            && !self.peers.delays_messages();
        if !is_idle {
            return 0;
        }
        let ticks = self.host.idle_ticks().min(self.watches.next_due().saturating_sub(self.now_ticks));
        u32::try_from(ticks.saturating_sub(1)).unwrap_or(0)
    }

    /// Steps the protocols with these inputs and with the calls in the batch queues, and carries out the effects.
    pub(crate) fn turn(&mut self, batch: VecDeque<Input>) -> Result<TurnOutcome, StoreError> {
        let stopping = batch.iter().any(|input| matches!(input, Input::Stop));
        if let Err(error) = self.run_batch(batch, stopping) {
            if !self.has_just_lost_database() {
                warn!("stopping after a storage failure: {error}");
                return Err(error);
            }
            // The protocols may be ahead of the database, which the watches would expose.
            self.watches = Watches::default();
            self.enter_database_missing();
        }
        self.sleep_ticks = self.ticks_to_postpone();
        Ok(match stopping || self.host.rejected_by().is_some() {
            true => TurnOutcome::Stop,
            false if self.backlog.is_ready() || !self.actions.is_empty() => TurnOutcome::More,
            false if self.batch_queues.listen(self.queues_to_drain(false)) => TurnOutcome::Wait,
            false => TurnOutcome::More,
        })
    }

    fn run_batch(&mut self, batch: VecDeque<Input>, stopping: bool) -> Result<(), StoreError> {
        if !batch.is_empty() {
            self.idle_ticks = 0;
        }
        self.set_clock();
        let (before, has_unserved_reads) = (self.now_ticks, !self.actions.is_empty());
        let was_empty = self.host.recovery().is_blank();
        // The check costs system calls, so it runs once per tick, before that tick's timers can send anything.
        if self.next_tick <= clock::now() && self.has_just_lost_database() {
            self.enter_database_missing();
        }
        let slept = self.take_ticks(self.sleep_ticks);
        self.advance(slept);
        self.backlog.begin_turn(has_unserved_reads);
        let ticks = slept + self.step_inputs_and_timers(batch);
        let has_ticked = ticks > 0;
        self.publish_cluster_id();
        self.store.check_reads()?;
        self.perform(has_ticked || stopping)?;
        if self.storage == StorageState::DatabaseMissing {
            self.watches.poll(&mut self.host, self.now_ticks, has_ticked);
            return Ok(());
        }
        self.maintain_storage(has_ticked)?;
        self.count_leader_change();
        self.warn_if_nearly_full();
        self.watches.poll(&mut self.host, self.now_ticks, has_ticked);
        let is_due = before / LOST_STATE_REFRESH_TICKS != self.now_ticks / LOST_STATE_REFRESH_TICKS;
        if is_due || was_empty != self.host.recovery().is_blank() {
            *self.batch_queues.lost_state.lock() = RecoveryStatus::of(&self.host).describe_lost_state(&self.host);
        }
        if has_ticked { self.run_periodic_work(ticks) } else { Ok(()) }
    }

    /// Steps the protocols with the inputs, and then with the ticks that are due. Returns the number of ticks.
    fn step_inputs_and_timers(&mut self, mut batch: VecDeque<Input>) -> u32 {
        let (first, proposals) = (RequestId(self.next_request + 1), self.counters.proposals);
        self.admit(&mut batch);
        self.proposal_batches.retain(|batch| self.waiting.range(batch.clone()).next().is_some());
        let due = self.ticks_due();
        self.batch_queues.take(self.queues_to_drain(due > 0), &mut batch);
        // Set the clock again for the calls just taken, because a TTL must not start before its call was sent.
        self.set_clock();
        self.admit(&mut batch);
        if self.counters.proposals > proposals {
            self.proposal_batches.push(first..=RequestId(self.next_request));
        }
        self.advance(due);
        self.backlog.expire(self.now_ticks, &mut self.actions);
        self.flush();
        due
    }

    fn maintain_storage(&mut self, has_ticked: bool) -> Result<(), StoreError> {
        if has_ticked {
            self.store.tick(self.host.has_fast_votes())?;
        }
        self.check_disk_space()?;
        if let Some(snapshot) = self.host.strong_mut().and_then(Replica::take_due) {
            self.snapshot_writer.write(snapshot, self.store.state_writer());
        }
        Ok(())
    }

    fn run_periodic_work(&mut self, ticks: u32) -> Result<(), StoreError> {
        if let Some(on_accepted) = self.on_copy_accepted.take_if(|_| !self.host.is_on_copy()) {
            on_accepted();
        }
        self.reports.observe(&self.host);
        self.publish_problems(self.host.problems());
        self.commit_stall.observe(&self.host, ticks);
        self.peers.release_due();
        self.idle_ticks = self.idle_ticks.saturating_add(ticks);
        if self.idle_ticks >= IDLE_TICKS {
            self.idle_ticks = 0;
            self.store.idle()?;
        }
        Ok(())
    }

    /// Steps the protocols with as many waiting and new inputs as the backlog admits.
    fn admit(&mut self, inputs: &mut VecDeque<Input>) {
        loop {
            let (backlog, now) = (&mut self.backlog, self.now_ticks);
            let mut new = std::iter::from_fn(|| inputs.pop_front());
            let Some(input) = backlog.next(now).or_else(|| new.find_map(|input| backlog.admit(input, now))) else {
                return;
            };
            let before = self.actions.len();
            self.step(input);
            self.backlog.charge(&self.actions[before..]);
        }
    }

    fn publish_problems(&self, problems: Vec<Problem>) {
        let before = std::mem::replace(&mut *self.batch_queues.problems.lock(), problems.clone());
        reports::log_problems(&before, &problems);
    }

    fn has_just_lost_database(&self) -> bool {
        self.storage != StorageState::DatabaseMissing && self.store.is_missing()
    }

    /// Stops the protocols, and all writes to the directory, which may now be another node's.
    fn enter_database_missing(&mut self) {
        self.storage = StorageState::DatabaseMissing;
        self.publish_problems([vec![Problem::database_missing(self.host.id())], self.host.problems()].concat());
        // Dropping their callbacks gives the calls in flight an indefinite fault.
        std::mem::take(&mut self.waiting).into_values().for_each(|(_, load)| self.backlog.on_ended(load));
        self.actions.clear();
        self.records.clear();
        self.tasks.clear();
        self.file_writer = FileWriter::default();
    }

    /// The result of a driver that has stopped.
    pub(crate) fn outcome(&self) -> Result<(), NodeError> {
        self.host.rejected_by().map_or(Ok(()), |peer| Err(NodeError::duplicate(self.host.id(), peer)))
    }

    fn set_clock(&mut self) {
        let clock_ms = u64::try_from(clock::since(self.began).as_millis()).unwrap_or(u64::MAX);
        self.host.strong_mut().into_iter().for_each(|strong| strong.set_clock(clock_ms));
    }

    fn advance(&mut self, ticks: u32) {
        self.now_ticks += u64::from(ticks);
        if ticks == 0 || self.ignores_messages() {
            return;
        }
        let (round_trips, sync) = (self.peers.round_trips(), self.syncs.typical());
        let in_ticks = |time: Duration| u64::try_from(time.as_millis() / TICK.as_millis()).unwrap_or(u64::MAX);
        let (latency, unanswered) = (|trip: Duration| in_ticks(trip + sync), self.peers.unanswered());
        self.host.set_latency(latency(round_trips.values().copied().max().unwrap_or_default()));
        self.host.set_peer_latencies(|peer| round_trips.get(&peer).copied().map(latency));
        self.host.set_unanswered(|peer| unanswered.get(&peer).copied().map(in_ticks));
        self.host.set_unreachable(|peer| self.peers.has_given_up(peer));
        if self.peers.has_unsupported_peer() {
            self.host.on_unsupported_peer(&mut self.out);
        }
        self.window = self.host.set_windows(|peer| round_trips.contains_key(&peer).then(|| self.peers.window(peer)));
        let transfers = self.peers.transfers();
        let of_overlays = Vec::from_iter(transfers.iter().filter(|it| it.is_of_overlay).map(|it| it.peer));
        let transfers = Vec::from_iter(transfers.iter().map(|it| it.peer));
        for _ in 0..ticks {
            if !transfers.is_empty() {
                self.host.on_transfers(&transfers);
            }
            if !of_overlays.is_empty() {
                self.host.on_overlay_transfers(&of_overlays);
            }
            self.host.on_tick(&mut self.out);
            self.host.supervise(&mut self.out);
            self.collect(None);
            self.tracer.observe(&self.host);
        }
    }

    /// Flushes the messages and records that the protocols have batched.
    fn flush(&mut self) {
        if self.ignores_messages() {
            return;
        }
        // Flush twice, because the local acceptor's responses to the first flush may release more messages.
        for _ in 0..2 {
            self.host.flush(&mut self.out);
            self.collect(None);
        }
    }

    /// Decides which batch queues to drain. Commands and proposals stay queued while the window is full of earlier batches,
    /// and reads while the leader is confirming its leadership. At a tick, all queues are drained. See
    /// [`super::batch_queue`].
    fn queues_to_drain(&self, ticked: bool) -> Demand {
        let log = self.host.strong().map(Replica::log);
        let commands = ticked || !log.is_some_and(Log::is_window_full);
        let reads = ticked || !log.is_some_and(Log::is_confirming);
        let has_room = self.proposal_batches.len() < self.window as usize;
        Demand { commands, reads, proposals: ticked || has_room || !self.host.paxos().is_batch_in_flight() }
    }

    fn ticks_due(&mut self) -> u32 {
        let due = self.take_ticks(MAX_LATE_TICKS);
        if due == MAX_LATE_TICKS && self.next_tick <= clock::now() {
            self.next_tick = clock::now() + TICK;
        }
        due
    }

    /// Counts the ticks whose time has come, up to `limit`.
    fn take_ticks(&mut self, limit: u32) -> u32 {
        let mut due = 0;
        while due < limit && self.next_tick <= clock::now() {
            self.next_tick += TICK;
            due += 1;
        }
        due
    }

    fn step(&mut self, input: Input) {
        if self.ignores_messages() {
            return self.step_without_saving(input);
        }
        match input {
            Input::Call { sender, message, clock, reply } => {
                self.receive(Arrival { sender, message, clock }, Some(reply));
            }
            Input::Arrived(messages) => {
                messages.into_iter().for_each(|arrival| self.receive(arrival, None));
            }
            Input::Ask { ask, deadline_ticks, run, arrived, end } => {
                match arrived.and_then(|arrived| self.refusal_after_restart(&ask, arrived)) {
                    Some(refusal) => self.actions.push(Action::End(end, refusal)),
                    None => self.ask(ask, deadline_ticks, run, end),
                }
            }
            Input::Act(act) => {
                self.last_work_ticks = self.now_ticks;
                let then = act(Some((&mut self.host, &mut self.out)));
                self.collect(None);
                self.tracer.observe(&self.host);
                self.actions.push(Action::Then(then));
            }
            Input::Look(look) => self.actions.push(Action::Look(look)),
            Input::Watch { topic, watch, deadline_ticks } => self.watch(topic, watch, deadline_ticks),
            Input::Restart { era, extent, issued, reply } => {
                // A restart begins a new experiment, so clear the injected faults and drop the held and delayed
                // messages, unless a peer's message has told this node of the restart before this call arrived. The
                // faults that this node has now may then be newer than the restart, and must stay.
                if extent != Extent::DefaultInstance && self.host.era() < era.after(Extent::Instances) {
                    self.peers.clear_faults();
                    self.tracer.record_restart(&mut self.clocks, extent == Extent::All);
                }
                self.host.save_issued(issued, &mut self.out);
                self.host.join_restart(era, extent, &mut self.out);
                self.collect(None);
                self.actions.push(Action::Restarted(reply));
            }
            Input::Disconnected(peer) => {
                self.host.disconnected(peer, &mut self.out);
                self.collect(None);
                self.tracer.observe(&self.host);
            }
            Input::StateWritten(written) => self.finish_snapshot(written),
            Input::Status { from, limit, reply } => self.actions.push(Action::Status { from, limit, reply }),
            Input::Waiting | Input::Stop => {}
        }
    }

    /// Installs a snapshot once its state is on disk.
    fn finish_snapshot(&mut self, written: Option<Box<Due>>) {
        let Some(strong) = self.host.strong_mut() else { return };
        let Some(due) = written else {
            strong.give_snapshot_up();
            return self.enter_disk_low();
        };
        let old = strong.log().durable().snapshot.clone();
        let compacted = strong.snapshot_written(*due, &mut self.out);
        let slot = |snapshot: &Option<Snapshot>| snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        let new = slot(&strong.log().durable().snapshot);
        if new > slot(&old) {
            self.reports.snapshot_written(new);
        }
        self.snapshot_writer.free(old, compacted);
        self.collect(None);
    }

    /// The result of a call that was still queued when a lab's restart deleted the state that it would change. Such a call
    /// must not act on the new state.
    fn refusal_after_restart(&self, ask: &ClientRequest, arrived: Era) -> Option<ClientResult> {
        let (instance, refusal) = match ask {
            ClientRequest::Propose(it) => (Some(it.instance.as_str()), ClientResult::Chosen(Outcome::Restarted)),
            ClientRequest::Command { .. } | ClientRequest::Registered(_) => {
                (None, ClientResult::Applied { result: Err(Failure::Restarted), entry: None })
            }
            _ => return None,
        };
        Era::of(&self.host).has_deleted(arrived, instance).then_some(refusal)
    }

    /// Starts a client's call under a new request ID.
    fn ask(&mut self, ask: ClientRequest, deadline_ticks: u64, run: Option<Run>, end: Completion) {
        self.last_work_ticks = self.now_ticks;
        self.next_request += 1;
        let request = RequestId(self.next_request);
        if let ClientRequest::Propose(Proposal { instance, value, .. }) = &ask {
            self.counters.proposals += 1;
            self.tracer.record(&mut self.clocks, Kind::Call, || Description::wish(instance, value));
        }
        let load = Load::of(&ask, run);
        // If this node does not run the request's protocol, the callback is dropped, which notifies the client that no
        // response will come.
        if self.host.ask_in(run, request, ask, deadline_ticks, &mut self.out) {
            self.backlog.on_started(load);
            self.waiting.insert(request, (end, load));
        }
        self.collect(None);
    }

    fn watch(&mut self, topic: Topic, watch: Watch, deadline_ticks: u64) {
        self.watches.add(topic, self.now_ticks.saturating_add(deadline_ticks), watch);
    }

    /// Handles one message, and merges the sender's logical clocks.
    fn receive(&mut self, arrival: Arrival, reply: Option<Responder<PeerResponse>>) {
        let Arrival { sender, message, clock } = arrival;
        self.counters.messages_in += 1;
        if !message.is_periodic() {
            self.last_work_ticks = self.now_ticks;
        }
        match &clock {
            Some(clock) => self.clocks.receive(clock),
            None => self.clocks.tick(),
        };
        self.tracer.record_receive(&self.clocks, sender.from, clock.as_ref(), &message);
        let concerns_leader = concerns_leader(&message);
        let from = sender.from;
        let handle = if reply.is_some() { Host::on_call } else { Host::on_message };
        handle(&mut self.host, sender, message, &mut self.out);
        self.collect(reply.map(|reply| (from, reply)));
        if concerns_leader {
            self.tracer.observe(&self.host);
        }
    }

    /// Counts a change of the leader or of its epoch.
    fn count_leader_change(&mut self) {
        let leader = self.host.strong().and_then(Replica::leader);
        if leader.is_some() && leader != self.leader {
            self.leader = leader;
            self.counters.leader_changes += 1;
        }
    }

    /// Warns once each time the key-value store gets near a limit.
    fn warn_if_nearly_full(&mut self) {
        let usage = self.host.strong().map(|strong| strong.services().kv_usage()).unwrap_or_default();
        let was_nearly_full = std::mem::replace(&mut self.nearly_full, usage.is_alarming());
        // This runs in every turn, so the warning is formatted only when needed.
        if self.nearly_full
            && !was_nearly_full
            && let Some(alarm) = usage.alarm()
        {
            warn!("{alarm}");
        }
    }

    /// Turns the effects of one step into actions. The first message to the caller becomes the response to its call.
    /// Loopback messages are handled immediately.
    fn collect(&mut self, mut caller: Option<(NodeId, Responder<PeerResponse>)>) {
        let me = self.host.id();
        let mut loopback = VecDeque::new();
        let mut response = self.empty_response();
        loop {
            for effect in self.out.drain() {
                if !matches!(&effect, Effect::Send { message, .. } if message.is_periodic()) {
                    self.last_work_ticks = self.now_ticks;
                }
                match effect {
                    Effect::Save(record) => {
                        if !matches!(record, Record::Recovery(_)) {
                            self.tracer.record_save(&mut self.clocks, &record);
                        }
                        self.actions.push(Action::Save(record));
                    }
                    Effect::Note(record) => {
                        if let Record::Delete { instances } = &record {
                            self.actions.push(Action::Write(Task::Retire(instances.clone())));
                        }
                        self.actions.push(Action::Note(record));
                    }
                    Effect::Send { to, message } => {
                        // A message from this node to itself is traced as part of the event that caused it, so it gets
                        // no logical timestamp of its own.
                        let clock = if to == me { Stamp::default() } else { self.clocks.tick() };
                        let (generation, identity) = (self.host.generation(), self.host.identity().clone());
                        let outgoing = Outgoing { to, generation, identity, clock, message };
                        if to != me {
                            self.tracer.record_send(me, &outgoing.clock, to, &outgoing.message);
                        }
                        if to == me {
                            loopback.extend(self.peers.admit(outgoing));
                        } else if response.message.is_none() && caller.as_ref().is_some_and(|(from, _)| *from == to) {
                            (response.message, response.clock) = (Some(outgoing.message), outgoing.clock);
                        } else {
                            self.actions.push(Action::Send(outgoing));
                        }
                    }
                    Effect::Notify(event @ Event::Ignored { reason, .. }) => {
                        self.tracer.record_event(&mut self.clocks, &event);
                        response.ignored = Some(reason);
                    }
                    // Update the peer connections immediately, because messages of this same step may be addressed to
                    // the new peers.
                    Effect::Notify(event @ Event::Correspondents { .. }) => {
                        self.tracer.record_event(&mut self.clocks, &event);
                        if let Event::Correspondents { addresses } = event {
                            self.peers.set_peers(addresses);
                        }
                    }
                    Effect::Notify(event) => {
                        self.tracer.record_event(&mut self.clocks, &event);
                        match &event {
                            Event::Decided { instance, .. } => self.watches.on_decided(instance.as_str()),
                            Event::Restarted { .. } | Event::Reset { .. } => {
                                *self.batch_queues.era.lock() = Era::of(&self.host);
                                self.tracer.observe_era(&self.host);
                            }
                            _ => {}
                        }
                        Self::notify(
                            event,
                            &mut self.waiting,
                            &mut self.backlog,
                            &mut self.counters,
                            &mut self.actions,
                        );
                    }
                }
            }
            let Some(outgoing) = loopback.pop_front() else { break };
            let sender = Sender { from: me, generation: Some(outgoing.generation), identity: None };
            self.host.on_message(sender, outgoing.message, &mut self.out);
        }
        if self.tracer.is_watched() {
            self.tracer.observe(&self.host);
        }
        if let Some((from, reply)) = caller.take() {
            self.actions.push(Action::Respond(from, reply, response));
        }
    }

    fn notify(
        event: Event,
        waiting: &mut BTreeMap<RequestId, (Completion, Load)>,
        backlog: &mut Backlog,
        counters: &mut Counters,
        actions: &mut Vec<Action>,
    ) {
        match event {
            Event::Done { request, done } => {
                match &done {
                    ClientResult::Applied { result: Err(_), .. } => counters.commands_failed += 1,
                    ClientResult::Readable(Err(_)) => counters.reads_failed += 1,
                    _ => {}
                }
                if let Some((end, load)) = waiting.remove(&request) {
                    backlog.on_ended(load);
                    actions.push(Action::End(end, done));
                }
            }
            Event::Decided { instance, value, ballot } => {
                counters.decisions += 1;
                counters.fast_decisions += u64::from(is_fast(ballot));
                // `write_records` sets the decision's time later, when it writes the transaction.
                actions.push(Action::Write(Task::Write(Decision { instance, value, at: String::new() })));
            }
            Event::Restarted { generation } => {
                info!("restarted in generation {generation}");
                actions.push(Action::Write(Task::Clear));
            }
            Event::Reset { instance } => {
                info!("reset the instance '{instance}'");
                actions.push(Action::Write(Task::Remove(instance)));
            }
            Event::Proposing { .. } => counters.ballots += 1,
            // `collect` has already handled the other events.
            _ => {}
        }
    }

    /// Carries out the actions of a batch in their [`Phases`]. **A record is durable before any message that depends on
    /// it leaves.** Notes (records that need no sync) and journal lines may stay buffered until the next tick.
    fn perform(&mut self, ticked: bool) -> Result<(), StoreError> {
        let are_notes_due = ticked && !(self.records.is_empty() && self.tasks.is_empty());
        if self.actions.is_empty() && !are_notes_due {
            return Ok(());
        }
        self.read_time = Duration::ZERO;
        let has_pending_file = self.has_pending_file();
        let batch = self.actions.drain(..).map(|action| (class_of(&action, &self.file_writer), action));
        let Phases { messages, results, writes, after_write, after_files, write } = Phases::of(batch, has_pending_file);

        messages.into_iter().chain(writes).for_each(|action| self.execute(action));
        let needs_progress = !results.is_empty() && self.has_unwritten_progress();
        let write = if ticked || needs_progress { write.max(Write::Unsynced) } else { write };
        let after_write = self.release_results(results, write)?.into_iter().chain(after_write);
        let written = self.write_records(write);
        self.tracer.on_write(written.is_ok());
        let sync_time = match written {
            Ok(sync_time) => sync_time,
            Err(error @ StoreError::NoRoom { .. }) if !self.store.is_missing() => {
                let cancelled = self.actions.drain(..).chain(after_write).chain(after_files).collect();
                return self.reload_after_failed_save(cancelled, &error);
            }
            // The waiting clients get an error, so no unwritten record is ever acknowledged.
            Err(error) => return Err(error),
        };
        after_write.for_each(|action| self.execute(action));
        // Report a slow sync only after the responses, because the diagnostic log may be slow.
        self.reports.log_slow_sync(sync_time);
        if ticked || !after_files.is_empty() || (write > Write::Deferred && self.has_pending_file()) {
            self.write_files(after_files);
        }
        Ok(())
    }

    fn has_pending_file(&self) -> bool {
        self.tasks.iter().any(|task| self.file_writer.changes_file(task))
    }

    fn has_unwritten_progress(&self) -> bool {
        self.records.iter().any(is_peer_progress)
    }

    /// Sends the results that precede the batch's first save, or returns them if they must wait for its write after all.
    ///
    /// Results depend on the peers' votes, so each voter's progress (its number of synced batches) must be on disk
    /// first. After a crash, this node needs that progress to detect a peer's rollback.
    fn release_results(&mut self, results: Vec<Action>, write: Write) -> Result<Vec<Action>, StoreError> {
        if results.is_empty() || self.has_applied_unsaved_entries() {
            return Ok(results);
        }
        if write == Write::Synced {
            self.write_progress()?;
        }
        if self.has_unwritten_progress() {
            return Ok(results);
        }
        results.into_iter().for_each(|action| self.execute(action));
        Ok(Vec::new())
    }

    /// Writes the peers' progress ahead of the other records, if it precedes them all, so that results need not wait for
    /// the batch's sync.
    fn write_progress(&mut self) -> Result<(), StoreError> {
        let leading = self.records.iter().take_while(|record| is_peer_progress(record)).count();
        let (progress, rest) = self.records.split_at(leading);
        if progress.is_empty() || rest.is_empty() || rest.iter().any(is_peer_progress) {
            return Ok(());
        }
        match self.store.write(progress, "", false) {
            Ok(()) => drop(self.records.drain(..leading)),
            // Ignore a full disk here. The write of the whole batch follows, and handles that error.
            Err(StoreError::NoRoom { .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Writes the buffered records, all or none. Returns the duration of its sync, if any.
    fn write_records(&mut self, write: Write) -> Result<Duration, StoreError> {
        if write == Write::Deferred || self.records.is_empty() {
            return Ok(Duration::ZERO);
        }
        let records = std::mem::take(&mut self.records);
        self.counters.batches += 1;
        self.counters.records += records.len() as u64;
        let (began, at) = (clock::now(), local_time());
        for task in &mut self.tasks {
            if let Task::Write(decision) = task
                && decision.at.is_empty()
            {
                decision.at.clone_from(&at);
            }
        }
        self.store.write(&records, &at, write == Write::Synced)?;
        if write == Write::Unsynced {
            return Ok(Duration::ZERO);
        }
        self.host.on_sync();
        let sync_time = clock::since(began);
        self.counters.syncs.observe(sync_time);
        self.syncs.add(sync_time);
        Ok(sync_time)
    }

    /// Has the file writer write the decided files, and then send these responses.
    fn write_files(&mut self, responses: Vec<Action>) {
        let tasks = std::mem::take(&mut self.tasks);
        // A client may read the decided files right after its call of `commit`, or after a restart. If a peer has
        // already told this node of that decision or restart, an earlier turn has queued the file change, so the
        // response must also go through the file writer's queue.
        let may_be_queued = |action: &Action| responds_to_guest(action) || matches!(action, Action::Restarted(_));
        if tasks.is_empty() && !responses.iter().any(may_be_queued) {
            responses.into_iter().for_each(|action| self.execute(action));
        } else {
            let respond = move || responses.into_iter().for_each(respond_without_host);
            self.file_writer.submit(Job { tasks, then: Box::new(respond) });
        }
    }

    /// Adds this node's progress (its number of synced batches) to the identity in an outgoing message. This
    /// happens at send time, so the progress includes the saves that the message depends on.
    fn with_progress(&self, mut identity: Arc<Identity>) -> Arc<Identity> {
        Arc::make_mut(&mut identity).progress = self.store.progress();
        identity
    }

    fn send(&self, outgoing: Outgoing) {
        if self.host.may_send(outgoing.to, &outgoing.message) {
            self.peers.send(Outgoing { identity: self.with_progress(outgoing.identity), ..outgoing });
        }
    }

    /// Whether the state machine has applied log entries that are not saved yet, so that a result would expose them.
    /// This happens in a single-member cluster, which commits without waiting for a peer.
    fn has_applied_unsaved_entries(&self) -> bool {
        let applied = self.host.strong().map_or(0, Replica::applied);
        let is_applied = |record| matches!(record, &Record::Log(LogRecord::Append { after, .. }) if after < applied);
        self.records.iter().any(is_applied)
    }

    /// Sends a message or a response, runs a callback, or buffers a record or a change to a file.
    fn execute(&mut self, action: Action) {
        let is_read =
            matches!(action, Action::End(_, ClientResult::Readable(Ok(()))) | Action::Look(_) | Action::Status { .. });
        if is_read && self.read_time >= SLICE {
            return self.actions.push(action);
        }
        let began = is_read.then(clock::now);
        match action {
            Action::Send(outgoing) => self.send(outgoing),
            Action::Respond(to, caller, response) => {
                let link_fault = self.peers.link_fault(to);
                if let (FaultAction::Lost, Some(message)) = (link_fault, &response.message) {
                    self.tracer.record_loss(self.host.id(), &response.clock, to, message);
                }
                caller(PeerResponse { link_fault, identity: self.with_progress(response.identity), ..response });
            }
            Action::End(end, done) => end(Some(&self.host), done),
            Action::Look(look) => look(&self.host),
            Action::Status { from, limit, reply } => self.send_status(from.as_ref(), limit, &reply),
            Action::Then(then) | Action::Restarted(then) => then(true),
            Action::Save(record) | Action::Note(record) => self.records.push(record),
            Action::Write(task) => self.tasks.push(task),
        }
        self.read_time += began.map_or(Duration::ZERO, clock::since);
    }

    fn send_status(&self, from: Option<&Instance>, limit: usize, reply: &SyncSender<status::Snapshot>) {
        let snapshot = self.snapshot(from, limit);
        // If a read from the store has failed, the status is incomplete, so do not send it. The next turn stops the
        // node.
        if !self.host.paxos().has_read_failed() {
            // The client may have disconnected.
            _ = reply.send(snapshot);
        }
    }

    /// The current status, with at most `limit` instances, starting at `from`.
    fn snapshot(&self, from: Option<&Instance>, limit: usize) -> status::Snapshot {
        let paxos = self.host.paxos();
        let instances = paxos.states_from(from.map_or(Unbounded, |from| Included(from.as_str()))).take(limit);
        let mut bytes = 0;
        let instances = instances.take_while(|(_, state)| {
            let fits = bytes <= STATUS_BYTES;
            bytes += state.weight();
            fits
        });
        let (acceptors, cluster) = (self.host.acceptors(), self.host.cluster());
        let are_known = cluster.view.is_some() || cluster.initial.is_some() || self.host.decides();
        status::Snapshot {
            generation: self.host.generation(),
            restarts: self.host.restarts(),
            resets: self.host.resets(),
            instances: instances
                .map(|(instance, state)| InstanceStatus { proposing: paxos.running_ballot(&instance), instance, state })
                .collect(),
            instances_total: paxos.used_instances(),
            instance_bytes: paxos.byte_usage(),
            usage: self.host.usage(),
            are_files_paused: self.file_writer.is_failing(),
            decided_total: paxos.decided_count(),
            ballots_running: paxos.running(),
            disk: self.storage.disk_label(),
            files_pending: self.file_writer.pending() + self.tasks.len(),
            counters: self.counters,
            members: self.host.strong().map_or_else(
                || self.host.members().iter().map(|member| (member, Arc::from(""))).collect(),
                |strong| {
                    strong
                        .log()
                        .correspondents()
                        .into_iter()
                        .filter(|(node, _)| strong.log().members().contains(*node))
                        .collect()
                },
            ),
            founders: acceptors.members.iter().filter(|_| are_known).collect(),
            cluster: self.host.cluster().clone(),
            handoff: acceptors.previous.is_some()
                || self.host.strong().is_some_and(|strong| *strong.log().members() != acceptors.members),
            members_without_contacts: self.host.members_without_contacts(),
            strong: self.host.strong().map(|strong| self.log_status(strong)),
            register_quorum: self.host.protocol().map(Register::sizes).map(|sizes| sizes.read.max(sizes.write)),
            memory: RecoveryStatus::of(&self.host).with_database(self.storage != StorageState::DatabaseMissing),
            problems: self.batch_queues.problems.lock().clone(),
            clock: self.clocks.now().clone(),
            commit_stall: TICK * self.commit_stall.ticks,
            has_copies: self.host.has_copies(),
        }
    }

    fn log_status(&self, strong: &Replica) -> StrongStatus {
        let mut status = strong.status();
        if self.storage == StorageState::DatabaseMissing {
            // The stopped protocols still hold the result of their last election.
            (status.leader, status.epoch, status.eligible) = (None, None, false);
            (status.state, status.hears) = ("looking".to_owned(), Vec::new());
        }
        status
    }

    /// Reverts to the durable state after a failed save. Nothing of the batch was saved, so none of its `actions` may
    /// take effect.
    fn reload_after_failed_save(&mut self, actions: Vec<Action>, error: &StoreError) -> Result<(), StoreError> {
        warn!("ignoring all messages until disk space is freed: {error}");
        // The driver is about to reload the stored state and rely on it, so sync that state first.
        self.store.idle()?;
        let durable = self.store.load()?;
        self.tracer.record(&mut self.clocks, Kind::Restart, || Description::text("disk full: reloaded durable state"));
        let reached = self.host.on_disk_full(durable, &mut self.out);
        self.records.clear();
        self.tasks.clear();
        // Submit an empty job, which makes the file writer fetch the previously saved values from the archive.
        self.file_writer.submit(Job { tasks: Vec::new(), then: Box::new(|| ()) });
        self.storage = StorageState::Exhausted { next_try: clock::now() + DISK_RETRY };
        self.collect(None);
        let pending = std::mem::take(&mut self.actions);
        actions.into_iter().for_each(|action| self.cancel_action(action, reached));
        for action in pending {
            match action {
                Action::Send(outgoing) => self.send(outgoing),
                Action::End(end, done) => end(Some(&self.host), done),
                _ => {}
            }
        }
        Ok(())
    }

    /// Cancels an action that depended on the failed save, and reports the known outcome to its client.
    fn cancel_action(&self, action: Action, reached: u64) {
        match action {
            Action::Respond(_, caller, _) => caller(self.ignored_response()),
            Action::End(end, done) => end(Some(&self.host), done.withheld(&self.host, reached)),
            Action::Look(look) => look(&self.host),
            Action::Status { from, limit, reply } => self.send_status(from.as_ref(), limit, &reply),
            Action::Then(then) | Action::Restarted(then) => then(false),
            Action::Save(_) | Action::Note(_) | Action::Send(_) | Action::Write(_) => {}
        }
    }

    /// A response with this node's current identity and clocks, and no message.
    fn empty_response(&self) -> PeerResponse {
        let (generation, clock) = (self.host.generation(), self.clocks.now().clone());
        let (from, identity, link_fault) = (self.host.id(), self.host.identity().clone(), FaultAction::Passes);
        PeerResponse { from, identity, generation, clock, message: None, ignored: None, link_fault }
    }

    /// The response to a message that is ignored because nothing can be saved.
    fn ignored_response(&self) -> PeerResponse {
        let reason = if self.storage == StorageState::DatabaseMissing { MISSING } else { IGNORED };
        PeerResponse { ignored: Some(reason), ..self.empty_response() }
    }

    /// Handles an input while nothing can be saved.
    fn step_without_saving(&mut self, input: Input) {
        match input {
            Input::Call { reply, .. } => reply(self.ignored_response()),
            Input::Ask { ask, end, .. } => end(Some(&self.host), ask.disk_full_result(self.host.id())),
            Input::Act(act) => act(None)(false),
            Input::Look(look) => look(&self.host),
            Input::Watch { topic, watch, deadline_ticks } => self.watch(topic, watch, deadline_ticks),
            Input::Restart { reply, .. } => reply(false),
            Input::Status { from, limit, reply } => self.send_status(from.as_ref(), limit, &reply),
            Input::Arrived(_) | Input::Disconnected(_) | Input::StateWritten(_) | Input::Waiting | Input::Stop => {}
        }
    }

    /// Refuses clients' writes until the store has space again.
    fn enter_disk_low(&mut self) {
        self.host.set_disk_low(true);
        self.storage = StorageState::Reserve { next_try: clock::now() + DISK_RETRY };
    }

    /// Checks whether the disk has become full, or has free space again.
    fn check_disk_space(&mut self) -> Result<(), StoreError> {
        match self.storage {
            StorageState::Healthy if self.store.is_short() => self.enter_disk_low(),
            StorageState::Reserve { next_try } | StorageState::Exhausted { next_try } if next_try <= clock::now() => {
                if self.store.find_room()? {
                    warn!("disk space is available again; accepting writes");
                    self.host.set_disk_low(false);
                    self.save_directory_status();
                    self.storage = StorageState::Healthy;
                } else if let StorageState::Reserve { next_try } | StorageState::Exhausted { next_try } =
                    &mut self.storage
                {
                    *next_try = clock::now() + DISK_RETRY;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn class_of(action: &Action, files: &FileWriter) -> Class {
    match action {
        Action::Save(_) => Class::Save,
        Action::Write(task) if files.changes_file(task) => Class::File,
        Action::Note(_) | Action::Write(_) => Class::Note,
        Action::Send(_) => Class::Message,
        // These two results never wait for the decided files. An undecided read may turn into a watch, and the file
        // writer's thread must not start a watch. A proposal that a restart has aborted ends before the restart is saved.
        Action::End(_, ClientResult::Chosen(Outcome::Undecided | Outcome::Restarted)) => Class::Report,
        Action::End(_, ClientResult::Chosen(_)) => Class::Decision,
        Action::End(..) => Class::Result,
        Action::Respond(..) if responds_to_guest(action) => Class::Confirmation,
        Action::Respond(..) | Action::Look(_) => Class::Response,
        Action::Status { .. } => Class::Report,
        Action::Then(_) | Action::Restarted(_) => Class::Confirmation,
    }
}

/// Whether a record stores a peer's boot count and progress (its number of synced batches).
const fn is_peer_progress(record: &Record) -> bool {
    matches!(record, Record::Recovery(RecoveryRecord::Hear { .. }))
}

/// Unlike a peer, a guest may look for the decided file as soon as it has the response to its Commit.
const fn responds_to_guest(action: &Action) -> bool {
    matches!(action, Action::Respond(NodeId::GUEST, ..))
}

/// Responds to a client that waited for the decided files. This runs on the file writer's thread, which has no access
/// to the protocol state (`Host`).
fn respond_without_host(action: Action) {
    match action {
        Action::End(end, done) => end(None, done),
        Action::Respond(_, guest, response) => guest(response),
        Action::Then(then) | Action::Restarted(then) => then(true),
        _ => {}
    }
}

/// Drops the calls in the batch queues, so that their clients stop waiting.
impl Drop for Driver {
    fn drop(&mut self) {
        self.batch_queues.close();
    }
}
