//! Starts, steps and kills the nodes' processes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, mem};

use parking_lot::Mutex;
use synod_base::clock;
use synod_protocol::host::Host;
use synod_protocol::types::NodeId;
use synod_server::node::NodeError;
use synod_server::startup::Settings;
use synod_server::startup::stepped::{Link, PendingCall, SteppedNode};
use synod_store::StoreError;

use super::coverage::Sometimes;
use super::disk::{self, Disk, FaultyStore, Image};
use super::nemesis::Action;
use super::network::Route;
use super::oracle::rule;
use super::swarm::{Dice, MS, SECOND, Setup};
use super::world::{Event, Step, Stop, World, node_id};
use crate::check::BrokenInvariant;

/// The maximum rate by which a clock runs slow, in parts per million. The guarantees allow 0.1 %.
const MAX_DRIFT: u64 = 900;
/// The longest time until a woken thread runs. Inputs that arrive meanwhile join its batch.
const MAX_SCHEDULING: u64 = 100;

pub(super) struct Machine {
    pub(super) id: NodeId,
    pub(super) dir: PathBuf,
    pub(super) seal_dir: Option<PathBuf>,
    pub(super) disk: Arc<Mutex<Disk>>,
    /// Earlier contents of the directory.
    pub(super) copies: Vec<Image>,
    /// The start options `--member`, `--join` and `--new`.
    pub(super) contacts: Vec<NodeId>,
    pub(super) joins: bool,
    pub(super) is_new: bool,
    /// Whether the operator keeps a node running here.
    pub(super) is_in_use: bool,
    /// Whether the machine has power. Without it, connection attempts time out instead of being refused.
    pub(super) has_power: bool,
    pub(super) boot: u64,
    pub(super) process: Option<Process>,
    drift: u64,
}

pub(super) struct Process {
    pub(super) node: SteppedNode,
    pub(super) calls: Vec<OpenCall>,
    /// The process's connection to each peer that it has called.
    pub(super) links: BTreeMap<NodeId, Link>,
    /// The connections that have completed their handshake.
    pub(super) established: Vec<Link>,
    pub(super) paused_until: u64,
    /// When the driver's current iteration ends.
    busy_until: u64,
    wake_at: u64,
}

pub(super) struct OpenCall {
    pub(super) caller: Caller,
    pub(super) call: PendingCall,
    /// How many driver iterations have run since the call arrived.
    turns: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    Peer(Route),
    Stray(usize),
    /// The caller of `cluster.init`, who looks at the nodes instead of the response.
    Operator,
    Client {
        client: usize,
        attempt: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Crash {
    /// The kernel survives, and closes the connections.
    Process,
    /// Unsynced writes are lost, and peers notice only by their timeouts.
    Power,
}

impl Machine {
    pub(super) fn new(at: usize, root: &Path, setup: &Setup, dice: &mut Dice) -> Self {
        let (id, is_initial) = (node_id(at), at < setup.members);
        let dir = root.join(id.to_string());
        Self {
            id,
            disk: Arc::new(Mutex::new(Disk::new(dir.clone()))),
            dir,
            seal_dir: setup.has_seal_disk.then(|| root.join(format!("seal-{id}"))),
            copies: Vec::new(),
            contacts: (0..setup.members).map(node_id).collect(),
            joins: !is_initial,
            is_new: setup.is_new && is_initial,
            is_in_use: is_initial,
            has_power: true,
            boot: 0,
            process: None,
            drift: dice.between(0, MAX_DRIFT),
        }
    }

    pub(super) const fn runs(&self, boot: u64) -> bool {
        self.process.is_some() && self.boot == boot
    }

    pub(super) fn host(&self) -> Option<&Host> {
        self.process.as_ref().map(|process| process.node.host())
    }

    pub(super) const fn local_time(&self, now: u64) -> Duration {
        Duration::from_micros(now - now * self.drift / 1_000_000)
    }

    /// Sets the thread's virtual clock to this machine's time, and returns the machine's process.
    pub(super) fn enter(&mut self, now: u64) -> Option<&mut Process> {
        clock::set_virtual_time(Some(self.local_time(now)));
        self.process.as_mut()
    }

    /// Replaces the disks with empty ones.
    pub(super) fn erase(&mut self) -> io::Result<()> {
        self.is_new = false;
        [&self.dir].into_iter().chain(&self.seal_dir).filter(|dir| dir.exists()).try_for_each(fs::remove_dir_all)
    }
}

pub(crate) fn address(id: NodeId) -> String {
    format!("node-{id}:8000")
}

/// The real time in which even the slowest clock advances by `local`.
const fn true_duration(local: Duration) -> u64 {
    let micros = local.as_micros() as u64;
    micros + micros / 1000 + 2
}

impl World {
    pub(super) fn start(&mut self, at: usize) -> Step {
        if self.machines[at].process.is_some() || !self.machines[at].is_in_use {
            return Ok(());
        }
        if self.oracle.is_established() && self.dice.per_thousand(self.faults.reconfiguration) {
            self.choose_contacts(at);
            self.reach(Sometimes::Reconfigured);
        }
        let settings = self.settings(at);
        let Settings { id, members, join, new, .. } = &settings;
        self.log(|_| format!("node {id} starts: contacts {:?}, join {join}, new {new}", members.keys()));
        let machine = &mut self.machines[at];
        machine.enter(self.now);
        disk::prepare(&machine.dir)?;
        let disk = Arc::clone(&machine.disk);
        // Only file corruption may make the start fail: the store repairs any corrupt row, but a corrupt header may
        // look like another format.
        let observed = &self.oracle.nodes[at];
        let may_refuse = observed.is_faulty && observed.last_fault == Some(Action::CorruptFile);
        let wrap = |store| Box::new(FaultyStore { store, disk: Arc::clone(&disk) }) as _;
        let node = match SteppedNode::start(settings, &mut || self.dice.any(), &wrap) {
            Ok(node) => node,
            // Wipe the directory and start again, as the error message advises the operator to do.
            Err(NodeError::Store(
                StoreError::Damaged { .. } | StoreError::Format { .. } | StoreError::Migration { .. },
            )) if may_refuse => {
                self.wipe(at)?;
                return self.start(at);
            }
            Err(NodeError::Store(error)) => return Err(store_failure(at, error)),
            Err(error) => return Err(io::Error::other(error).into()),
        };
        let (calls, links, established) = (Vec::new(), BTreeMap::new(), Vec::new());
        machine.process =
            Some(Process { node, calls, links, established, paused_until: 0, busy_until: 0, wake_at: u64::MAX });
        (machine.boot, machine.has_power, machine.is_new) = (machine.boot + 1, true, false);
        self.wake_for_input(at);
        if self.histories.is_some() { Ok(()) } else { self.observe_start(at) }
    }

    fn settings(&self, at: usize) -> Settings {
        let Machine { id, dir, seal_dir, contacts, joins, is_new, .. } = &self.machines[at];
        let members = contacts.iter().map(|contact| (*contact, address(*contact))).collect();
        Settings {
            join: *joins || !contacts.contains(id) && !dir.join("node.db").exists(),
            new: *is_new,
            generation: Some(self.oracle.generation).filter(|generation| *generation > 1),
            seal: seal_dir.clone(),
            trace: false,
            decided_files: false,
            strong: self.setup.strong,
            paxos: self.setup.paxos,
            ..Settings::new(*id, members, dir.clone())
        }
    }

    /// Passes a request to a running node.
    pub(super) fn accept(&mut self, at: usize, caller: Caller, body: &[u8]) {
        self.digest(body);
        if let Some(process) = self.machines[at].enter(self.now) {
            process.calls.push(OpenCall { caller, call: process.node.call(body), turns: 0 });
        }
        self.wake_for_input(at);
    }

    /// Wakes a node's driver for a new input.
    pub(super) fn wake_for_input(&mut self, at: usize) {
        let delay = self.dice.between(0, MAX_SCHEDULING);
        self.wake_after(at, delay);
    }

    fn wake_after(&mut self, at: usize, delay: u64) {
        let Some(process) = &mut self.machines[at].process else { return };
        let time = (self.now + delay).max(process.busy_until).max(process.paused_until);
        if time < process.wake_at {
            process.wake_at = time;
            self.after(time - self.now, Event::Wake { at });
        }
    }

    /// Completes the previous turn, and runs the next one if it is due.
    pub(super) fn wake(&mut self, at: usize) -> Step {
        let now = self.now;
        let Some(process) = self.machines[at].enter(now).filter(|process| process.wake_at == now) else {
            return Ok(());
        };
        process.wake_at = u64::MAX;
        let mut delay = 0;
        if process.paused_until <= now {
            let is_due = process.node.idle_time().is_zero();
            self.send_responses(at);
            self.send_requests(at);
            if is_due {
                self.turn(at)?;
            }
            if let Some(process) = self.machines[at].enter(now).filter(|process| process.busy_until <= now) {
                delay = true_duration(process.node.idle_time());
                self.send_responses(at);
            }
        }
        self.wake_after(at, delay);
        Ok(())
    }

    fn turn(&mut self, at: usize) -> Step {
        let machine = &mut self.machines[at];
        let (began, boot) = (machine.local_time(self.now), machine.boot);
        machine.disk.lock().sync = self.dice.between(self.setup.sync / 2, self.setup.sync);
        let Some(process) = machine.enter(self.now) else { return Ok(()) };
        let mut received = Vec::new();
        let result = process.node.turn(&mut |sender, message| received.push((sender.clone(), message.clone())));
        let took = clock::virtual_time().unwrap_or_default().saturating_sub(began);
        process.busy_until = self.now + if took.is_zero() { 0 } else { true_duration(took) };
        process.calls.iter_mut().for_each(|call| call.turns += 1);
        for job in process.node.take_jobs() {
            let delay = self.dice.scaled(100, 2 * SECOND);
            self.after(delay, Event::Job { at, boot, job });
        }
        if let Some(host) = self.machines[at].host() {
            self.strays.check(host)?;
            if let Some(histories) = &mut self.histories {
                if self.mistakes.as_mut().map_or(Ok(true), |it| it.observe(host, &received, self.now))? {
                    histories.observe(host)?;
                }
                received.iter().for_each(|(sender, message)| self.log_message(sender, at, message));
                self.send_requests(at);
                return result.map_err(|error| store_failure(at, error));
            }
        }
        received.retain(|(sender, _)| !self.strays.has_sent(sender));
        self.observe_messages(at, &received)?;
        self.send_requests(at);
        let Err(error) = result else { return self.observe_turn(at, &received) };
        let Some(point) = self.machines[at].disk.lock().crash_point else { return Err(store_failure(at, error)) };
        if matches!(point, disk::CrashPoint::Torn(_)) {
            self.reach(Sometimes::TornWrite);
            self.stop_at_undetectable_state_loss(at)?;
        }
        // Deliver the responses that the driver released before the write, because they left the machine before the
        // power failed.
        self.send_responses(at);
        self.crash(at, Crash::Power)
    }

    fn send_requests(&mut self, at: usize) {
        let requests = self.machines[at].enter(self.now).map(|process| process.node.requests());
        requests.into_iter().flatten().for_each(|request| self.send_request(at, request));
    }

    fn send_responses(&mut self, at: usize) {
        let Some(Process { node, calls, .. }) = self.machines[at].enter(self.now) else { return };
        let ready = calls.extract_if(.., |open| open.call.is_ready());
        let responses: Vec<_> = ready.map(|open| (open.caller, open.turns, node.response(open.call))).collect();
        for (caller, turns, body) in responses {
            self.digest(&body);
            match caller {
                Caller::Peer(route) => self.send_response(route, body),
                Caller::Stray(call) => self.strays.respond(call, Some(&body)),
                Caller::Operator => {}
                Caller::Client { client, attempt } => self.respond_to_client(client, attempt, Some(body), turns),
            }
        }
    }

    /// Kills a node. In the fault phase it restarts after a while.
    pub(super) fn crash(&mut self, at: usize, crash: Crash) -> Step {
        let machine = &mut self.machines[at];
        let Some(mut process) = machine.process.take() else { return Ok(()) };
        let (calls, boot) = (mem::take(&mut process.calls), machine.boot);
        drop(process);
        machine.has_power = crash == Crash::Process;
        let has_lost_writes = machine.disk.lock().stop(crash)?;
        self.reach_if(has_lost_writes, Sometimes::UnsyncedLost);
        self.log(|_| format!("node {} crashes: {crash:?}", node_id(at)));
        for OpenCall { caller, .. } in calls {
            match caller {
                Caller::Peer(route) => self.close_connection(route),
                Caller::Stray(call) => self.strays.respond(call, None),
                Caller::Operator => {}
                Caller::Client { client, attempt } => self.respond_to_client(client, attempt, None, 0),
            }
        }
        if crash == Crash::Process {
            self.announce_exit(at);
        }
        let downtime = self.dice.scaled(10 * MS, self.faults.outage);
        self.after(downtime, Event::Start { at, boot });
        self.observe_crash(at);
        Ok(())
    }
}

/// Ends the run on a store error that no injected fault explains. A full disk or an OS error comes from the real host,
/// so it is reported as an I/O error instead of a violation.
fn store_failure(at: usize, error: StoreError) -> Stop {
    match error {
        StoreError::NoRoom { .. } => io::Error::other(error).into(),
        StoreError::Io { source, .. } if source.raw_os_error().is_some() => source.into(),
        _ => BrokenInvariant { rule: rule::STORE.to_owned(), what: format!("node {}: {error}", node_id(at)) }.into(),
    }
}
