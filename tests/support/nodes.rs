//! A [`Cluster`] with a fixed member list, and the code that spawns a node.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod::api::ProposeOptions;
use synod::api::{Decided, GateRow, InstanceRow, Proposed, RestartOptions, Restarted, Status, StrongStatus, Version};
use synod::protocol::faults::{UNAVAILABLE, UNKNOWN};
use synod::protocol::types::{Ballot, Instance};
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Calling, Client};
use synod::xmlrpc::Fault;

use super::cluster::Cluster;
use super::ports::Ports;
use super::process::Process;
use super::{files, security, until, wait_for};

/// The client timeout: longer than any deadline that a test passes to a node.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(80);

/// The program under test.
pub(crate) const SYNOD: &str = env!("CARGO_BIN_EXE_synod");

/// The initial members of a cluster, indexed from 0. Their IDs are their ports, and they keep their options across starts.
///
/// Unlike those of [`Cluster`], calls share one client per node, and are not retried on every error.
#[derive(Debug)]
pub(crate) struct Nodes {
    pub(crate) ports: Arc<Ports>,
    lab: bool,
    calling: Calling,
    nodes: Vec<Node>,
    cluster: Cluster,
}

#[derive(Debug)]
struct Node {
    client: Client,
    program: PathBuf,
    /// Further arguments of `serve`.
    args: Vec<OsString>,
    /// The wrapper program and its arguments; empty if the node runs directly.
    wrapper: Vec<OsString>,
}

impl Nodes {
    /// A cluster of `count` lab nodes.
    pub(crate) fn lab(count: u16) -> Self {
        Self::with_args(count, true, &[], security::calling(TIMEOUT))
    }

    /// A production cluster: without `--lab`.
    pub(crate) fn production(count: u16) -> Self {
        Self::with_args(count, false, &[], security::calling(TIMEOUT))
    }

    /// A production cluster whose nodes run another release, until [`Self::update`].
    pub(crate) fn with_binary(program: &Path, count: u16) -> Self {
        Self::new(program, count, false, &[], security::calling(TIMEOUT))
    }

    /// A cluster with extra `serve` arguments and custom client settings.
    pub(crate) fn with_args(count: u16, lab: bool, args: &[OsString], calling: Calling) -> Self {
        let nodes = Self::new(Path::new(SYNOD), count, lab, args, calling);
        // No lab node votes until all have reported that their state is empty.
        wait_for("the nodes to know that their cluster is new", || {
            nodes.all().all(|node| nodes.status(node).memory.whole)
        });
        nodes
    }

    fn new(program: &Path, count: u16, lab: bool, args: &[OsString], calling: Calling) -> Self {
        // The number of attempts to start a cluster. Another program may bind a port after the check that it is free,
        // and before the node starts.
        const TRIES: usize = 5;
        for _ in 0..TRIES {
            let cluster = Cluster::named_by_port(count);
            let ports = cluster.ports.clone();
            let node = |port| {
                let client = Client::calling(&address_of(port), &calling);
                Node { client, program: program.to_owned(), args: args.to_vec(), wrapper: Vec::new() }
            };
            let nodes = ports.all().into_iter().map(node).collect();
            let calling = calling.clone();
            let mut this = Self { ports, lab, calling, nodes, cluster };
            // Labs and earlier releases create their cluster by themselves.
            let is_new = !lab && program == Path::new(SYNOD);
            for node in this.all() {
                let mut command = this.command(node, this.ports.at(node), &this.data_of(node));
                this.cluster.spawn_command(machine(node), command.args(is_new.then_some("--new")));
            }
            match this.all().try_for_each(|node| this.wait_until_up(node)) {
                Ok(()) => return this,
                Err(log) if log.contains("in use") => {}
                Err(log) => panic!("a node did not start: {log}"),
            }
        }
        panic!("found no free ports in {TRIES} tries");
    }

    /// Creates the cluster again, if its nodes are empty.
    #[track_caller]
    pub(crate) fn init(&self) {
        self.cluster.init(machine(0));
    }

    /// Starts a node on its data directory, and waits until it responds.
    #[track_caller]
    pub(crate) fn start(&mut self, node: usize) {
        self.spawn(node);
        if let Err(log) = self.wait_until_up(node) {
            panic!("node {node} did not start: {log}");
        }
    }

    /// Starts all nodes that are down at once, and waits until all respond.
    #[track_caller]
    pub(crate) fn start_stopped_nodes(&mut self) {
        let down: Vec<usize> = self.all().filter(|&node| !self.is_spawned(node)).collect();
        down.iter().for_each(|&node| self.spawn(node));
        for node in down {
            if let Err(log) = self.wait_until_up(node) {
                panic!("node {node} did not start: {log}");
            }
        }
    }

    /// Starts a node on its data directory, without waiting.
    pub(crate) fn spawn(&mut self, node: usize) {
        self.spawn_on(node, self.ports.at(node));
    }

    /// Like [`Self::spawn`], with any listen port, so that a proxy can take the node's own.
    pub(crate) fn spawn_on(&mut self, node: usize, listen: u16) {
        let command = self.command(node, listen, &self.data_of(node));
        self.cluster.spawn_command(machine(node), &mut wrapped(&self.nodes[node].wrapper, command));
    }

    fn is_spawned(&self, node: usize) -> bool {
        self.cluster.spawned().contains(&machine(node))
    }

    /// The `serve` command of a node, with any listen port and data directory.
    pub(crate) fn command(&self, node: usize, listen: u16, data: &Path) -> Command {
        let members: Vec<u32> = self.all().map(machine).collect();
        let mut command = self.cluster.command(&self.nodes[node].program, machine(node), data, &members);
        command.args(self.lab.then_some("--lab")).args(["--listen", &address_of(listen)]).args(&self.nodes[node].args);
        command
    }

    /// Waits until a node responds. Returns its diagnostic log as the error if it exits.
    #[track_caller]
    fn wait_until_up(&mut self, node: usize) -> Result<(), String> {
        until("a node to answer", || match self.client(node).call::<_, Version>("synod.version", &()) {
            Ok(_) => Some(Ok(())),
            Err(_) if !self.cluster.is_running(machine(node)) => Some(Err(self.cluster.read_log(machine(node)))),
            Err(_) => None,
        })
    }

    /// Switches a node to the binary under test from its next start.
    pub(crate) fn update(&mut self, node: usize) {
        self.nodes[node].program = SYNOD.into();
    }

    /// Replaces a node's extra arguments from its next start.
    pub(crate) fn set_args(&mut self, node: usize, args: &[OsString]) {
        self.nodes[node].args = args.to_vec();
    }

    /// Runs a node under a wrapper command, such as `strace`, from its next start.
    pub(crate) fn run_under<S: AsRef<OsStr>>(&mut self, node: usize, words: impl IntoIterator<Item = S>) {
        self.nodes[node].wrapper = words.into_iter().map(|word| word.as_ref().to_owned()).collect();
    }

    /// Waits until a node exits by itself.
    #[track_caller]
    pub(crate) fn wait_exit(&mut self, node: usize) {
        self.cluster.exit_code(machine(node));
    }

    /// A client with the cluster's settings but other credentials.
    pub(crate) fn client_as(&self, node: usize, authorization: Option<String>) -> Client {
        let calling = Calling { authorization, ..self.calling.clone() };
        Client::calling(&address_of(self.ports.at(node)), &calling)
    }

    /// A node's diagnostic log.
    pub(crate) fn read_log(&self, node: usize) -> String {
        fs::read_to_string(self.cluster.log_file(machine(node))).unwrap()
    }

    /// Kills a node with SIGKILL.
    #[track_caller]
    pub(crate) fn kill(&mut self, node: usize) {
        self.cluster.kill(&[machine(node)]);
    }

    /// Sends SIGKILL to all nodes before waiting for any of them.
    pub(crate) fn kill_all(&mut self) {
        self.cluster.kill(&self.cluster.spawned());
    }

    pub(crate) fn process(&mut self, node: usize) -> &mut Process {
        self.cluster.process(machine(node))
    }

    pub(crate) fn all(&self) -> std::ops::Range<usize> {
        0..self.nodes.len()
    }

    pub(crate) fn data(&self) -> &Path {
        self.cluster.root()
    }

    pub(crate) fn data_of(&self, node: usize) -> PathBuf {
        self.cluster.data(machine(node))
    }

    pub(crate) fn client(&self, node: usize) -> &Client {
        &self.nodes[node].client
    }

    /// Calls a method that must succeed.
    #[track_caller]
    pub(crate) fn call<T: DeserializeOwned>(&self, node: usize, method: &str, params: &(impl Serialize + ?Sized)) -> T {
        self.client(node).call(method, params).unwrap_or_else(|error| panic!("{method} on node {node}: {error}"))
    }

    /// Proposes with the default deadline.
    #[track_caller]
    pub(crate) fn propose(&self, node: usize, value: impl Serialize, instance: &str) -> Proposed {
        self.call(node, "propose", &(value, instance))
    }

    pub(crate) fn try_propose(
        &self,
        node: usize,
        value: impl Serialize,
        instance: &str,
        deadline_ms: u32,
    ) -> Result<Proposed, CallError> {
        let options = ProposeOptions { deadline_ms: Some(deadline_ms), ..ProposeOptions::default() };
        self.client(node).call("propose", &(value, instance, options))
    }

    /// Proposes in the instance `default` from a thread, with the longest deadline, so that a gate can hold the
    /// messages.
    pub(crate) fn start_proposal(&self, node: usize, value: &str) -> JoinHandle<Result<Proposed, CallError>> {
        let (client, value) = (self.client(node).clone(), value.to_owned());
        let options = ProposeOptions { deadline_ms: Some(60_000), ..ProposeOptions::default() };
        thread::spawn(move || client.call("propose", &(value, Instance::default(), options)))
    }

    /// What a node has learned itself.
    #[track_caller]
    pub(crate) fn decided(&self, node: usize, instance: &str) -> Decided {
        // A node refuses the call until it has recovered.
        retry_unavailable(|| self.client(node).call("decided", &(instance, serde_json::json!({"read": "local"}))))
            .unwrap()
    }

    /// Waits until a node has learned the decision, and returns the value in display form.
    #[track_caller]
    pub(crate) fn learned(&self, node: usize, instance: &str) -> String {
        until("a node to learn a decision", || self.decided(node, instance).value.map(|value| shown(&value)))
    }

    /// Waits until every running node has learned a decision, which must be `value`.
    #[track_caller]
    pub(crate) fn wait_learned(&self, instance: &str, value: &str) {
        for node in self.all().filter(|&node| self.is_spawned(node)) {
            assert_eq!(self.learned(node, instance), value, "node {node}, instance {instance}");
        }
    }

    /// Waits until every node has a decided file, which must contain `value`.
    #[track_caller]
    pub(crate) fn wait_for_decided_files(&self, instance: &str, value: &str) {
        for port in self.ports.all() {
            let found = until("a decided file", || files::decided_file(self.data(), port, instance));
            assert_eq!(found, value, "node {port}, instance {instance}");
        }
    }

    #[track_caller]
    pub(crate) fn status(&self, node: usize) -> Status {
        self.call(node, "status", &())
    }

    /// A node's state of an instance.
    #[track_caller]
    pub(crate) fn row(&self, node: usize, instance: &str) -> Option<InstanceRow> {
        let wanted: Instance = instance.parse().unwrap();
        let status: Status = self.call(node, "status", &(instance,));
        status.instances.into_iter().find(|row| row.instance == wanted)
    }

    /// Waits until a node's proposer runs a ballot, and returns the ballot.
    #[track_caller]
    pub(crate) fn running_ballot(&self, node: usize, instance: &str) -> Ballot {
        until("a node to run a ballot", || self.row(node, instance)?.proposing_ballot)
    }

    #[track_caller]
    pub(crate) fn restart(&self, node: usize) -> Restarted {
        self.call(node, "restart", &(RestartOptions { all: true, only_default: false },))
    }

    /// Wipes all nodes, and returns their generation.
    #[track_caller]
    pub(crate) fn restart_all(&self) -> u64 {
        self.restart(0).generation
    }

    /// Cuts every link between two groups of nodes, in both directions.
    #[track_caller]
    pub(crate) fn partition(&self, left: &[usize], right: &[usize]) {
        for (from, to) in left.iter().flat_map(|&a| right.iter().flat_map(move |&b| [(a, b), (b, a)])) {
            self.call::<IgnoredAny>(from, "lab.link.cut", &(self.ports.at(to),));
        }
    }

    /// Heals the links of all nodes.
    #[track_caller]
    pub(crate) fn heal(&self) {
        self.all().for_each(|node| _ = self.call::<IgnoredAny>(node, "lab.link.heal", &()));
    }

    /// Holds a node's `method` messages to these peers, for longer than any test takes.
    #[track_caller]
    pub(crate) fn hold(&self, from: usize, method: &str, to: impl IntoIterator<Item = usize>) {
        for to in to {
            let _: IgnoredAny =
                self.call(from, "lab.gate.hold", &(method, self.ports.at(to), TIMEOUT.as_millis() as u32));
        }
    }

    /// Waits until each of these gates holds a message.
    #[track_caller]
    pub(crate) fn wait_held(&self, from: usize, method: &str, to: impl IntoIterator<Item = usize>) {
        for to in to {
            let port = u32::from(self.ports.at(to));
            until("a held message", || {
                let gates: Vec<GateRow> = self.gates(from);
                gates
                    .iter()
                    .any(|gate| gate.method == method && gate.to.number() == port && gate.held > 0)
                    .then_some(())
            });
        }
    }

    /// Opens these gates, and returns the number of released messages.
    #[track_caller]
    pub(crate) fn release(&self, from: usize, method: &str, to: impl IntoIterator<Item = usize>) -> u64 {
        #[derive(serde::Deserialize)]
        struct Released {
            released: u64,
        }
        let release = |to| self.call::<Released>(from, "lab.gate.release", &(method, self.ports.at(to))).released;
        to.into_iter().map(release).sum()
    }

    #[track_caller]
    pub(crate) fn gates(&self, node: usize) -> Vec<GateRow> {
        self.call(node, "lab.gate.list", &())
    }

    #[track_caller]
    pub(crate) fn assert_no_gates(&self) {
        for node in self.all() {
            assert_eq!(self.gates(node), [], "node {node}");
        }
    }
}

/// The number of the machine that runs the node with this index.
fn machine(node: usize) -> u32 {
    u32::try_from(node).unwrap() + 1
}

/// The command `synod serve` for a node with these contacts, each an ID and an address.
pub(crate) fn serve_command(
    program: impl AsRef<OsStr>,
    id: u32,
    data: &Path,
    contacts: impl IntoIterator<Item = (u32, String)>,
) -> Command {
    let mut command = Command::new(program);
    command.env_remove("RUST_LOG").args(["serve", "--id", &id.to_string(), "--data"]).arg(data);
    command.args(contacts.into_iter().flat_map(|(id, address)| ["--member".to_owned(), format!("{id}={address}")]));
    command
}

/// The contact of a node whose ID is its port.
pub(crate) fn local_contact(port: u16) -> (u32, String) {
    (port.into(), address_of(port))
}

/// Spawns a `serve` command with the tests' TLS settings, and appends its stderr to `log`.
pub(crate) fn spawn_node(command: &mut Command, log: &Path) -> Process {
    let log = File::options().create(true).append(true).open(log).unwrap();
    // The node exits when its stdin pipe closes, which happens however the test ends.
    command.arg("--until-stdin-closes").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
    Process(command.envs(security::variables()).spawn().unwrap())
}

/// Prefixes a command with a wrapper program and its arguments, if any.
pub(crate) fn wrapped(wrapper: &[impl AsRef<OsStr>], command: Command) -> Command {
    let Some((program, words)) = wrapper.split_first() else { return command };
    let mut outer = Command::new(program);
    outer.args(words).arg(command.get_program()).args(command.get_args()).env_remove("RUST_LOG");
    outer
}

/// Waits until these nodes are ready, receive each other's heartbeats, and agree on the epoch and the applied index.
#[track_caller]
pub(crate) fn wait_until_settled(ports: &[u16]) {
    let view = |&port: &u16| {
        let log: StrongStatus = security::client(&address_of(port), TIMEOUT).call("bully.status", &()).ok()?;
        let is_settled = ["following", "coordinating"].contains(&log.state.as_str())
            && log.hears.len() + 1 >= ports.len()
            && log.votes
            && is_ready(port);
        is_settled.then_some((log.epoch?, log.applied))
    };
    wait_for("the cluster to settle", || {
        let views: Option<Vec<_>> = ports.iter().map(view).collect();
        views.is_some_and(|views| views.iter().all(|view| *view == views[0]))
    });
}

pub(crate) fn is_ready(port: u16) -> bool {
    security::client(&address_of(port), TIMEOUT).get("/readyz").is_ok()
}

/// Repeats a call while the cluster has no leader or no quorum. Returns the first other result.
#[track_caller]
pub(crate) fn retry_unavailable<T>(mut call: impl FnMut() -> Result<T, CallError>) -> Result<T, CallError> {
    until("the cluster to be available", || match call() {
        Err(CallError::Fault(fault)) if (UNAVAILABLE.code..=UNKNOWN.code).contains(&fault.code) => None,
        result => Some(result),
    })
}

/// Calls the nodes in turn until one call succeeds.
#[track_caller]
pub(crate) fn call_any<T: DeserializeOwned>(clients: &[Client], method: &str, params: &impl Serialize) -> T {
    let mut turn = 0;
    until(method, || {
        turn += 1;
        clients[turn % clients.len()].call(method, params).ok()
    })
}

/// Unwraps the fault of a call that must fail.
#[track_caller]
pub(crate) fn fault<T: std::fmt::Debug>(answer: Result<T, CallError>) -> Fault {
    match answer {
        Err(CallError::Fault(fault)) => fault,
        other => panic!("not a fault: {other:?}"),
    }
}

pub(crate) fn address_of(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Whether a process accepts connections on this port.
pub(crate) fn is_listening(port: u16) -> bool {
    TcpStream::connect(address_of(port)).is_ok()
}
