//! Processes the events in virtual time; [`steps`] contains the nodes' part.

mod disk_full;
mod lifecycle;
pub(super) mod manual;
mod members;
mod phases;
mod steps;
mod transmission;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_protocol::durable::InstanceState;
use synod_protocol::host::Host;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::Identity;
use synod_protocol::strong::snapshots::Due;
use synod_protocol::types::{Instance, NodeId};
use synod_protocol::{Effect, Message, Out, strong};

use super::check::{
    BrokenInvariant, Call, NodeIdentity, Subject, Subjects, Verdict, bully, eventual, log, overlay, paxos, register,
    tpc,
};
use super::disk::Disk;
use super::faults::{Fault, FaultRates, FaultRng};
use super::network::{Cut, Network};
use super::queue::Queue;
use super::report::{Report, Tally};
use super::trace::{About, Header, Kind, Recorder, Trace, VERSION};
use super::{MAX_NODES, Options, Protocol, Violation};

const FIRST_ID: u32 = 8000;
/// A tick, in milliseconds.
const TICK_MS: u64 = 10;
/// The timeout of a leadership transfer that a client requests.
const TRANSFER_TICKS: u64 = 100;
/// The most missed ticks that a suspended node catches up with when it continues, as in the driver.
const MAX_LATE_TICKS: u64 = 5;

/// A future event.
#[derive(Debug, Clone)]
enum Event {
    Deliver {
        from: usize,
        to: usize,
        generation: u64,
        identity: Arc<Identity>,
        message: Message,
        /// Identifies the message in the trace.
        id: u64,
    },
    /// A node's disk has synced a batch, so the batch's pending effects are released.
    Flush {
        at: usize,
        starts: u64,
    },
    /// The transport of a node notices that another node's process has ended.
    Disconnect {
        at: usize,
        peer: usize,
    },
    Recover {
        at: usize,
    },
    Resume {
        at: usize,
    },
    /// A node's disk has free space again.
    DiskFreed {
        at: usize,
        starts: u64,
    },
    /// The state of a node's due snapshot has been written.
    StateWritten {
        at: usize,
        starts: u64,
        due: Box<Due>,
    },
    Heal(Cut),
    /// Time advances for every node, and faults may strike.
    Tick,
}

/// An input for a node.
#[derive(Debug, Clone)]
enum Input {
    Message { from: usize, generation: u64, identity: Arc<Identity>, message: Message, id: u64 },
    Call(Call),
    Disconnected(NodeId),
    Snapshot(Box<Due>),
    Tick,
    Restart,
}

/// The sender's identity in the step that produced a message; it may have lost its state since.
#[derive(Debug, Clone)]
struct SenderIdentity {
    who: NodeIdentity,
    identity: Arc<Identity>,
}

/// An effect that waits for the disk.
#[derive(Debug, Clone)]
enum Pending {
    Effect(Effect),
    /// The answer to a client's call.
    Answer(Instance, Option<InstanceState>),
}

#[derive(Debug, Clone)]
struct Node {
    id: NodeId,
    /// `None` while the node is down.
    host: Option<Host>,
    /// The node's host while its disk is full. A blocked host takes no inputs, and resumes without a restart once space
    /// is freed.
    blocked: Option<Host>,
    disk: Disk,
    /// Counts the starts, so that events of an earlier boot can be recognised.
    starts: u64,
    /// Whether a disk fault has taken effect.
    was_harmed: bool,
    /// The effects of a batch that wait for the disk, each with its sender's identity.
    pending: Vec<(SenderIdentity, Pending)>,
    flushing: bool,
    /// Suspended: inputs wait here, and ticks are only counted.
    paused: bool,
    inbox: Vec<Input>,
    missed_ticks: u64,
    /// The number of ticks for which the node's clock remains stalled.
    stalled: u64,
    /// The peers whose addresses this node knows; used only in runs with membership changes.
    known_peers: BTreeSet<NodeId>,
}

/// The options of the nodes if the subject uses the replicated log.
#[derive(Debug, Clone, Copy)]
struct Replicated {
    options: strong::Options,
    /// An input ends the current batch with probability `1 / batch`. A tick always ends it.
    batch: u32,
}

/// One simulated cluster.
#[derive(Debug, Clone)]
pub(super) struct World {
    seed: u64,
    options: Options,
    /// The generator for decisions made once, or at the beginning of a phase.
    plan: Pcg64Mcg,
    clients: Pcg64Mcg,
    network_rng: Pcg64Mcg,
    fault_rates: FaultRates,
    /// The longest usual delay of a delayed message.
    delay: u64,
    /// Whether a node handles messages to itself immediately, as the real driver does. Otherwise they wait for the disk
    /// sync.
    eager: bool,
    replicated: Option<Replicated>,
    /// Whether the nodes start as a new cluster; otherwise they probe each other to find out.
    is_new: bool,
    /// Whether any node has applied a log entry, so that the cluster exists.
    has_committed: bool,
    /// How often a node detects that a peer's process has exited, per thousand opportunities; `None` for single-decree
    /// Paxos, which does not need that.
    notices: Option<u32>,
    /// The initial members.
    members: Members,
    /// Whether this run has membership changes. If so, it also has nodes that are not members.
    changes: bool,
    /// Whether a delayed message has arrived whose incarnation its sender has lost, and which exceeds the sender's
    /// recovered incarnation. Such a message can force the sender to recover again.
    is_loss_repeated: bool,
    ids: Vec<NodeId>,
    nodes: Vec<Node>,
    network: Network,
    queue: Queue<Event>,
    now: u64,
    /// The healed nodes, where no fault strikes any more; empty in the fault phase.
    core: Vec<usize>,
    /// Whether each node is in the core.
    is_healed: Vec<bool>,
    out: Out,
    hasher: DefaultHasher,
    subjects: Subjects,
    /// Whether the nodes are in lab mode; otherwise they run as in production.
    pub(super) is_lab: bool,
    /// Present once the run is interactive.
    manual: Option<manual::Manual>,
    /// Present while a seed is replayed for an interactive run.
    stops: Option<Box<manual::Stops>>,
    recorder: Option<Box<Recorder>>,
    messages: u64,
    steps: u64,
    tally: Tally,
    /// Nodes start without verifying checksums.
    #[cfg(test)]
    pub(super) blind: bool,
}

impl World {
    pub(super) fn new(seed: u64, options: Options) -> Self {
        let mut plan = Pcg64Mcg::seed_from_u64(seed);
        let mut stream = || Pcg64Mcg::seed_from_u64(plan.random());
        let (clients, network_rng) = (stream(), stream());
        let size = [3, 3, 4, 5, 5, 7][plan.random_range(0..6)];
        let count = options.nodes.unwrap_or(size).clamp(1, MAX_NODES);
        let spare = members::draw(seed, options.protocol);
        let all = (count + spare.as_ref().map_or(0, |(spare, _)| *spare)).min(MAX_NODES);
        let ids: Vec<NodeId> = (0..all).filter_map(|at| NodeId::new(FIRST_ID + at)).collect();
        let members = Members::new(ids.iter().copied().take(count as usize))
            .expect("there is at least one node, and none has the guest ID");
        let fault_rates = FaultRates::draw(&mut plan, options.faults);
        let (delay, eager) = (plan.random_range(1..=60), plan.random_bool(0.5));
        let loss = fault_rates.rate(Fault::Loss);
        let network = Network::new(ids.len(), || plan.random_range(0..=loss));
        let (changes, mut joining) = (spare.is_some(), spare.map(|(_, rng)| rng));
        let mut further: Option<Box<dyn Subject>> = None;
        let subject: Box<dyn Subject> = match options.protocol {
            Protocol::Paxos => Box::new(paxos::Paxos::new(members.clone(), &mut plan)),
            Protocol::Log => {
                let watch = log::LogChecker::new(members.clone(), &mut plan);
                Box::new(watch.changing(&ids, joining.take()))
            }
            Protocol::Bully => Box::new(bully::ElectionChecker::new(members.clone(), &mut plan)),
            Protocol::Eventual => {
                let boards = eventual::Boards::new(&mut plan);
                further = joining.take().map(|mut rng| -> Box<dyn Subject> {
                    Box::new(log::LogChecker::new(members.clone(), &mut rng).changing(&ids, Some(rng)))
                });
                Box::new(if further.is_some() { boards.with_members() } else { boards })
            }
            Protocol::Register => Box::new(register::Registers::new(&mut plan)),
            Protocol::Tpc => Box::new(tpc::Transfers::new(members.clone(), &mut plan)),
            Protocol::Overlay => Box::new(overlay::OverlayChecker::new(members.clone(), &mut plan)),
        };
        let subjects: Vec<Box<dyn Subject>> = [Some(subject), further].into_iter().flatten().collect();
        let replicated = subjects.iter().find_map(|subject| subject.replicated()).map(|options| {
            let batch = [1, 1, 2, 4][plan.random_range(0..4)];
            Replicated { options, batch }
        });
        let is_new = subjects.iter().all(|subject| subject.is_new());
        let notices = subjects
            .iter()
            .any(|subject| subject.detects_exits())
            .then(|| [0, 300, 900, 1000][plan.random_range(0..4)]);
        Self {
            seed,
            options,
            plan,
            clients,
            network_rng,
            is_lab: fault_rates.rate(Fault::Restart) > 0,
            fault_rates,
            delay,
            eager,
            replicated,
            is_new,
            has_committed: false,
            notices,
            nodes: ids.iter().map(|&id| Node::new(id)).collect(),
            is_loss_repeated: false,
            is_healed: vec![false; ids.len()],
            members,
            changes,
            ids,
            network,
            queue: Queue::new(),
            now: 0,
            core: Vec::new(),
            out: Out::default(),
            hasher: DefaultHasher::new(),
            subjects: Subjects::new(subjects),
            manual: None,
            stops: None,
            recorder: None,
            messages: 0,
            steps: 0,
            tally: Tally::default(),
            #[cfg(test)]
            blind: false,
        }
    }

    /// Starts recording a trace.
    pub(super) fn record(&mut self) {
        self.recorder = Some(Box::new(Recorder::new(self.nodes.len(), FIRST_ID)));
    }

    #[cfg(test)]
    pub(super) fn watch(&mut self, subject: Box<dyn Subject>) {
        self.subjects.push(subject);
    }

    pub(super) fn report(&self) -> Report {
        let mut tally = self.tally;
        self.subjects.iter().for_each(|subject| subject.count(&mut tally));
        Report { seed: self.seed, steps: self.steps, ticks: self.now, trace_hash: self.hasher.finish(), tally }
    }

    pub(super) fn violation(&self, BrokenInvariant { rule, what }: BrokenInvariant) -> Violation {
        Violation { seed: self.seed, step: self.steps, tick: self.now, rule, what }
    }

    pub(super) fn into_trace(mut self, violation: Option<&Violation>) -> Trace {
        if let Some(violation) = violation {
            self.note(None, Kind::Violation, || About::text(violation.to_string()));
        }
        let header = Header {
            synod_trace: VERSION,
            nodes: self.ids.iter().map(|id| id.number()).collect(),
            founders: self.changes.then_some(self.members.len() as u32),
            seed: Some(self.seed),
            steps: Some(self.options.steps),
            faults: Some(self.options.faults.to_string()),
            protocol: Some(self.options.protocol).filter(|it| !it.is_default()).map(|it| it.name().to_owned()),
        };
        Trace { header, events: self.recorder.map_or_else(Vec::new, |recorder| recorder.into_events()) }
    }

    // Events.

    fn set_time(&mut self, now: u64) {
        self.now = now;
        self.subjects.iter_mut().for_each(|subject| subject.set_time(now * TICK_MS));
    }

    fn process_next_event(&mut self) -> Verdict {
        self.capture_replay_stops()?;
        // The next tick is always in the queue.
        let Some((time, event)) = self.queue.pop() else { return Ok(()) };
        self.set_time(time);
        match event {
            Event::Deliver { from, to, generation, identity, message, id } => {
                let disk = &self.nodes[from].disk;
                self.is_loss_repeated |=
                    identity.life.incarnation > disk.durable().recovery.life.incarnation && !disk.is_impaired();
                self.input(to, Input::Message { from, generation, identity, message, id })
            }
            Event::Flush { at, starts } => {
                let node = &self.nodes[at];
                // A suspended node does not flush now; it flushes when it resumes.
                if node.starts == starts && node.flushing && !node.paused { self.flush(at) } else { Ok(()) }
            }
            Event::Disconnect { at, peer } => self.input(at, Input::Disconnected(self.ids[peer])),
            Event::Recover { at } => self.start(at),
            Event::Resume { at } => self.resume(at),
            Event::DiskFreed { at, starts } if self.nodes[at].starts == starts => {
                self.set_disk_low(at, false);
                Ok(())
            }
            Event::DiskFreed { .. } => Ok(()),
            Event::StateWritten { at, starts, due } if self.nodes[at].starts == starts => {
                self.input(at, Input::Snapshot(due))
            }
            Event::StateWritten { .. } => Ok(()),
            Event::Heal(cut) => {
                self.network.heal(&cut);
                self.note(None, Kind::Mend, || About::text(format!("{:?} of {:?}", cut.shape, cut.order)));
                Ok(())
            }
            Event::Tick => self.tick(),
        }
    }

    fn tick(&mut self) -> Verdict {
        self.queue.push(self.now + 1, Event::Tick);
        for at in 0..self.nodes.len() {
            self.pass_time(at)?;
        }
        if let Some(mut fault_rng) = self.strikes(Fault::Cut, None) {
            let cut = Cut::draw(self.nodes.len(), &mut fault_rng);
            if self.network.cut(&cut) {
                self.tally.count(Fault::Cut);
                self.note(None, Kind::Cut, || About::text(format!("{:?} of {:?}", cut.shape, cut.order)));
                self.queue.push(self.now + fault_rng.within(1..=200), Event::Heal(cut));
            }
        }
        if self.core.is_empty()
            && let Some(mut fault_rng) = self.strikes(Fault::Restart, None)
        {
            self.tally.count(Fault::Restart);
            // Restarts the running nodes one after the other, and sometimes misses some.
            for at in 0..self.nodes.len() {
                if !fault_rng.is_one_of(7) {
                    self.input(at, Input::Restart)?;
                }
            }
        }
        self.ask()
    }

    /// Lets clients make their calls.
    fn ask(&mut self) -> Verdict {
        let core: Vec<NodeId> = self.core.iter().map(|&at| self.ids[at]).collect();
        for number in 0..self.subjects.len() {
            let subject = &mut self.subjects[number];
            let call = if core.is_empty() {
                subject.next_call(&self.ids, &mut self.clients)
            } else {
                subject.next_probe(&core, &mut self.clients)
            };
            if let Some((node, call)) = call {
                self.input(index(node), Input::Call(call))?;
            }
        }
        Ok(())
    }

    /// A tick of one node, according to its clock.
    fn pass_time(&mut self, at: usize) -> Verdict {
        if self.nodes[at].host.is_none() {
            return Ok(());
        }
        let mut ticks = 1;
        if self.nodes[at].paused {
            self.nodes[at].missed_ticks += 1;
            ticks = 0;
        } else if self.nodes[at].stalled > 0 {
            self.nodes[at].stalled -= 1;
            ticks = 0;
        } else if let Some(mut fault_rng) = self.strikes(Fault::Clock, Some(at)) {
            self.tally.count(Fault::Clock);
            if fault_rng.is_one_of(2) {
                ticks = fault_rng.within(2..=100);
                self.note(Some(at), Kind::Clock, || About::text(format!("jumps ahead by {ticks} ticks")));
            } else {
                let stalled = fault_rng.within(1..=150);
                self.note(Some(at), Kind::Clock, || About::text(format!("stalls for {stalled} ticks")));
                (self.nodes[at].stalled, ticks) = (stalled, 0);
            }
        }
        for _ in 0..ticks {
            self.input(at, Input::Tick)?;
        }
        if let Some(mut fault_rng) = self.strikes(Fault::Pause, Some(at))
            && !self.nodes[at].paused
        {
            self.tally.count(Fault::Pause);
            self.nodes[at].paused = true;
            self.note(Some(at), Kind::Pause, || About::text("stopped"));
            self.queue.push(self.now + fault_rng.within(1..=150), Event::Resume { at });
        }
        match self.strikes(Fault::Crash, Some(at)) {
            Some(fault_rng) => self.crash(at, fault_rng),
            None => Ok(()),
        }
    }

    /// Draws whether to inject the fault now. Healed nodes never get faults.
    fn strikes(&mut self, fault: Fault, at: Option<usize>) -> Option<FaultRng> {
        if at.is_some_and(|at| self.is_healed[at]) { None } else { self.fault_rates.strikes(fault) }
    }

    /// Adds an event to the trace, if one is recorded.
    fn note(&mut self, at: Option<usize>, kind: Kind, about: impl FnOnce() -> About) {
        if let Some(recorder) = &mut self.recorder {
            recorder.add((self.steps, self.now), at, kind, about());
        }
    }

    /// Like [`Self::note`], for a message. An interactive trace omits routine messages, as that of real nodes does.
    fn note_message(&mut self, at: Option<usize>, kind: Kind, id: u64, peer: u32, message: &Message) {
        if self.manual.as_ref().is_none_or(|manual| !manual.is_routine(id, message)) {
            self.note(at, kind, || About::message(id, peer, message));
        }
    }
}

impl Node {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            host: None,
            blocked: None,
            disk: Disk::default(),
            starts: 0,
            was_harmed: false,
            pending: Vec::new(),
            flushing: false,
            paused: false,
            inbox: Vec::new(),
            missed_ticks: 0,
            stalled: 0,
            known_peers: BTreeSet::new(),
        }
    }

    /// Loses everything but the disk. Returns whether the node was up.
    fn stop(&mut self) -> bool {
        (self.pending, self.inbox) = (Vec::new(), Vec::new());
        (self.flushing, self.paused, self.missed_ticks, self.stalled) = (false, false, 0, 0);
        self.host.take().is_some()
    }
}

/// The index of a node.
const fn index(id: NodeId) -> usize {
    id.number().wrapping_sub(FIRST_ID) as usize
}
