//! The state of a run, and its event loop. Times are in microseconds of true virtual time.

use std::fmt::Write as _;
use std::time::Duration;
use std::{io, mem};

use synod_base::clock;
use synod_protocol::delivery::Arrival;
use synod_protocol::types::{Ballot, NodeId};
use synod_server::startup::stepped::Job;
use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::clients::{ClientEvent, Clients};
use super::coverage::{Coverage, Sometimes};
use super::directories::Mistakes;
use super::disk::Image;
use super::echo::Echoes;
use super::forced::Histories;
use super::machine::{Crash, Machine};
use super::network::{Network, NetworkEvent};
use super::operator::Operator;
use super::oracle::Oracle;
use super::stray::Strays;
use super::swarm::{Dice, FaultMix, MS, SECOND, Setup};
use super::{Case, MAX_INITIAL_MEMBERS, Options, Report, Violation};
use crate::check::BrokenInvariant;
use crate::queue::Queue;

/// The machines besides the initial members.
const SPARES: usize = 3;
/// The fault phase lasts at least this long after a branch.
const AFTER_BRANCH: u64 = 3 * SECOND;

/// Why a run ends early.
pub(super) enum Stop {
    Violation(BrokenInvariant),
    /// A fault has occurred that no node can detect, and that the guarantees therefore exclude.
    Undetectable(Sometimes),
    Io(io::Error),
}

pub(super) type Step = Result<(), Stop>;

/// A future event. `at` is the index of a machine, and `boot` distinguishes its processes.
pub(super) enum Event {
    Start { at: usize, boot: u64 },
    Wake { at: usize },
    Job { at: usize, boot: u64, job: Job },
    Crash { at: usize, boot: u64, crash: Crash },
    DiskHealed { at: usize },
    Network(NetworkEvent),
    Echo { at: usize, arrival: Box<Arrival> },
    Client(ClientEvent),
    Stray { until: u64 },
    Init,
    RandomFault,
    AimedFault { at: usize },
    Branch { seed: u64 },
}

pub(super) struct World {
    pub(super) now: u64,
    pub(super) dice: Dice,
    pub(super) setup: Setup,
    pub(super) has_old_data: bool,
    pub(super) faults: FaultMix,
    pub(super) fault_phase_end: u64,
    /// How many more targeted faults may be injected. Without a bound, a cluster might never leave the targeted state.
    pub(super) aims_left: u32,
    /// How many more leaders are cut off before their first commit, and the epoch of the last one.
    pub(super) short_epochs: (u64, Option<Ballot>),
    pub(super) machines: Vec<Machine>,
    pub(super) network: Network,
    pub(super) echoes: Echoes,
    pub(super) clients: Clients,
    pub(super) operator: Operator,
    pub(super) oracle: Oracle,
    pub(super) strays: Strays,
    /// The checker that replaces the oracle once a majority is lost.
    pub(super) histories: Option<Histories>,
    /// The checker of the starts on wrong directories, which runs beside `histories`.
    pub(super) mistakes: Option<Mistakes>,
    pub(super) coverage: Coverage,
    queue: Queue<Event>,
    hash: u64,
    events: Option<String>,
    /// The run's temporary directory. It is the last field, so that the stores are dropped before their files are
    /// deleted.
    pub(super) root: TempDir,
}

impl World {
    pub(super) fn new(case: &Case, options: &Options) -> io::Result<Self> {
        let mut dice = Dice::new(case.seed);
        let mut setup = Setup::draw(&mut dice);
        setup.members = options.nodes.map_or(setup.members, |nodes| nodes.clamp(1, MAX_INITIAL_MEMBERS) as usize);
        // Prefer a RAM disk, where syncs cost nothing.
        let root = TempDir::with_prefix_in("synod-sim-", "/dev/shm").or_else(|_| TempDir::with_prefix("synod-sim-"))?;
        let count = setup.members + SPARES;
        let mut machines: Vec<Machine> =
            (0..count).map(|at| Machine::new(at, root.path(), &setup, &mut dice)).collect();
        let mut oracle = Oracle::new(count, setup.members, 1);
        oracle.calls.is_partial = options.data.is_some();
        for (machine, data) in machines.iter_mut().zip(options.data.iter().cycle()) {
            let old = data.join(machine.id.to_string());
            (machine.is_in_use, machine.is_new) = (old.exists(), false);
            if machine.is_in_use {
                Image::of(&old)?.write_to(&machine.dir)?;
            }
        }
        let mut queue = Queue::new();
        for branch in &case.branches {
            queue.push(u64::from(branch.at_ms) * MS, Event::Branch { seed: branch.seed });
        }
        Ok(Self {
            now: 0,
            faults: FaultMix::draw(&mut dice, &setup),
            fault_phase_end: setup.fault_phase,
            short_epochs: (0, None),
            aims_left: 0,
            has_old_data: options.data.is_some(),
            machines,
            network: Network::new(count, &setup, &mut dice),
            echoes: Echoes::default(),
            clients: Clients::new(options.data.is_none()),
            operator: Operator::default(),
            oracle,
            strays: Strays::default(),
            histories: None,
            mistakes: None,
            coverage: Coverage::default(),
            queue,
            hash: 0,
            events: options.logs_events.then(String::new),
            root,
            dice,
            setup,
        })
    }

    pub(super) fn play(&mut self) -> Step {
        self.log(|world| format!("{:?}\n{:?}", world.setup, world.faults));
        for at in self.in_use() {
            // The oracle learns what old directories hold from their first start, so no fault may precede that.
            let delay = if self.has_old_data { 0 } else { self.dice.scaled(1, SECOND) };
            self.after(delay, Event::Start { at, boot: 0 });
        }
        self.start_clients();
        self.after(SECOND / 10, Event::Init);
        self.after(0, Event::Network(NetworkEvent::CheckTimeouts));
        self.schedule_fault();
        self.impair_methods();
        while self.is_fault_phase() {
            self.run_until(self.fault_phase_end)?;
        }
        self.check_liveness()?;
        self.check_transfers()?;
        self.play_drill()?;
        match self.dice.between(0, 3) {
            0 if self.is_settled() => self.play_forced_recovery(),
            1 if self.is_settled() => self.play_wrong_directories(),
            _ => self.play_disaster(),
        }
    }

    pub(super) const fn is_fault_phase(&self) -> bool {
        self.now < self.fault_phase_end
    }

    pub(super) fn run_until(&mut self, end: u64) -> Step {
        while self.queue.next_time().is_some_and(|time| time < end)
            && let Some((time, event)) = self.queue.pop()
        {
            self.now = time;
            self.handle(event)?;
        }
        self.now = end;
        Ok(())
    }

    fn handle(&mut self, event: Event) -> Step {
        match event {
            Event::Wake { at } => self.wake(at)?,
            Event::Network(event) => self.on_network(event),
            Event::Client(event) => self.on_client(event)?,
            Event::Job { at, boot, job } if self.machines[at].runs(boot) => {
                job();
                self.wake_for_input(at);
            }
            Event::Stray { until } => self.step_stray(until)?,
            Event::Init => self.initialize(),
            _ if !self.is_fault_phase() => {}
            Event::Start { at, boot } if self.machines[at].boot == boot => self.start(at)?,
            Event::Crash { at, boot, crash } if self.machines[at].runs(boot) => self.crash(at, crash)?,
            Event::Job { .. } | Event::Start { .. } | Event::Crash { .. } => {}
            Event::DiskHealed { at } => self.machines[at].disk.lock().heal(),
            Event::Echo { at, arrival } => self.deliver_echo(at, *arrival),
            Event::RandomFault => self.random_fault()?,
            Event::AimedFault { at } => self.inject_targeted_fault(at)?,
            Event::Branch { seed } => {
                self.dice = Dice::new(seed);
                self.fault_phase_end = self.fault_phase_end.max(self.now + AFTER_BRANCH);
                if self.dice.one_in(2) {
                    self.faults = FaultMix::draw(&mut self.dice, &self.setup);
                    self.impair_methods();
                }
                self.log(|world| format!("branch: {:?}", world.faults));
                self.inject_random_fault()?;
            }
        }
        Ok(())
    }

    pub(super) fn after(&mut self, delay: u64, event: Event) {
        self.queue.push(self.now + delay, event);
    }

    pub(super) fn reach(&mut self, condition: Sometimes) {
        self.coverage.count(condition.name());
    }

    pub(super) fn reach_if(&mut self, holds: bool, condition: Sometimes) {
        if holds {
            self.reach(condition);
        }
    }

    /// Adds a request or a response to the run's hash.
    pub(super) fn digest(&mut self, body: &[u8]) {
        self.hash = xxh3_64_with_seed(body, self.hash ^ self.now);
    }

    pub(super) const fn logs(&self) -> bool {
        self.events.is_some()
    }

    pub(super) fn log(&mut self, line: impl FnOnce(&Self) -> String) {
        if let (Some(line), Some(events)) = (self.logs().then(|| line(self)), &mut self.events) {
            _ = writeln!(events, "{}.{:06} {line}", self.now / SECOND, self.now % SECOND);
        }
    }

    pub(super) fn report(mut self, case: &Case, violation: Option<Violation>) -> Report {
        violation.iter().for_each(|Violation { rule, what }| self.log(|_| format!("VIOLATION: {rule}: {what}")));
        let (coverage, events) = (mem::take(&mut self.coverage), self.events.take().unwrap_or_default());
        let duration = Duration::from_micros(self.now);
        Report { case: case.clone(), violation, duration, hash: self.hash, coverage, events }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        clock::set_virtual_time(None);
    }
}

/// The ID of the node on a machine.
pub(crate) fn node_id(at: usize) -> NodeId {
    NodeId::new(at as u32 + 1).expect("only 0 is not an ID")
}

/// The machine of a node.
pub(super) const fn index(id: NodeId) -> usize {
    id.number() as usize - 1
}

impl From<BrokenInvariant> for Stop {
    fn from(broken: BrokenInvariant) -> Self {
        Self::Violation(broken)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}
