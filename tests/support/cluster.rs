//! The harness for clusters of `synod serve` processes: it owns their ports, directories, processes and diagnostic logs.
//!
//! Machines are numbered from 1, and their contacts and flags are chosen at each start. [`super::nodes::Nodes`] wraps a
//! cluster whose member list is fixed.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rusqlite::Connection;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value as Json, json};
use synod::api::{Got, Proposed, ReadAnswer, StrongStatus, Version, Wrote};
use synod::protocol::faults::{MEMBER, NO_MEMBER};
use synod::protocol::log::entries::{decode, encode};
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};
use tempfile::TempDir;

use super::nodes::{SYNOD, TIMEOUT, address_of, serve_command, spawn_node, wrapped};
use super::ports::Ports;
use super::process::Process;
use super::{security, until, wait_for};

pub(crate) const THREE: [u32; 3] = [1, 2, 3];

#[derive(Debug)]
pub(crate) struct Cluster {
    // Declared before the directory, so that the nodes are dropped before it is removed.
    processes: BTreeMap<u32, Process>,
    pub(super) ports: Arc<Ports>,
    dir: TempDir,
    /// Whether data directories and diagnostic logs are named after ports instead of machine numbers.
    has_port_names: bool,
    /// Contact addresses that override the nodes' own, such as those of proxies.
    pub(crate) proxies: BTreeMap<u32, String>,
    /// The binary that each node runs from its next start.
    pub(crate) program: PathBuf,
    /// The command that runs each node from its next start, such as `strace`.
    pub(crate) wrapper: Vec<String>,
    /// The host that each node listens on from its next start.
    pub(crate) host: &'static str,
    /// The node IDs of the machines whose ID is not their number.
    pub(crate) ids: BTreeMap<u32, u32>,
}

impl Cluster {
    /// Ports and directories for this many nodes; none is started.
    pub(crate) fn new(count: u16) -> Self {
        let (ports, dir) = (Arc::new(Ports::take(count)), TempDir::new().unwrap());
        Self {
            processes: BTreeMap::new(),
            ports,
            dir,
            has_port_names: false,
            proxies: BTreeMap::new(),
            program: SYNOD.into(),
            wrapper: Vec::new(),
            host: "127.0.0.1",
            ids: BTreeMap::new(),
        }
    }

    /// Like [`Self::new`], with the layout of a shell's lab: node IDs and directory names are ports.
    pub(super) fn named_by_port(count: u16) -> Self {
        let mut cluster = Self::new(count);
        cluster.ids = (1..).zip(cluster.ports.all().into_iter().map(u32::from)).collect();
        cluster.has_port_names = true;
        cluster
    }

    /// Creates a cluster of `count` machines, and starts these initial members.
    #[track_caller]
    pub(crate) fn bootstrap(count: u16, members: &[u32]) -> Self {
        let mut cluster = Self::new(count);
        cluster.start(members, members, &["--new"]);
        cluster
    }

    /// Starts nodes with these contacts and flags, and waits until they respond.
    #[track_caller]
    pub(crate) fn start(&mut self, nodes: &[u32], contacts: &[u32], flags: &[&str]) {
        nodes.iter().for_each(|&node| self.spawn(node, contacts, flags));
        for &node in nodes {
            assert!(self.has_started(node), "node {node} with contacts {contacts:?} and {flags:?}");
        }
    }

    /// Creates the cluster of this running node, unless the node does that by itself, as labs and earlier releases do.
    #[track_caller]
    pub(crate) fn init(&self, node: u32) {
        wait_for("a new cluster", || {
            self.status(node)["memory"]["empty"] != true || self.call::<IgnoredAny>(node, "cluster.init", &()).is_ok()
        });
    }

    pub(crate) fn spawn(&mut self, node: u32, contacts: &[u32], flags: &[&str]) {
        let mut command = wrapped(&self.wrapper, self.command(&self.program, node, &self.data(node), contacts));
        command.args(flags).args(["--listen", &format!("{}:{}", self.host, self.port(node))]).current_dir(self.root());
        assert!(self.spawn_command(node, &mut command).is_none(), "{node} is running");
    }

    /// The `serve` command of a node, without flags and listen address.
    pub(super) fn command(&self, program: &Path, node: u32, data: &Path, contacts: &[u32]) -> Command {
        let contacts = contacts.iter().map(|&contact| (self.id_of(contact), self.contact(contact)));
        serve_command(program, self.id_of(node), data, contacts)
    }

    /// Runs a `serve` command on a machine. Returns the process that it replaces.
    pub(super) fn spawn_command(&mut self, node: u32, command: &mut Command) -> Option<Process> {
        let process = spawn_node(command, &self.log_file(node));
        self.processes.insert(node, process)
    }

    /// The machines that were started and not stopped since. Their processes may have exited by themselves.
    pub(super) fn spawned(&self) -> Vec<u32> {
        self.processes.keys().copied().collect()
    }

    pub(super) fn process(&mut self, node: u32) -> &mut Process {
        self.processes.get_mut(&node).expect("the node is up")
    }

    /// Waits until a node responds or has exited.
    pub(crate) fn has_started(&mut self, node: u32) -> bool {
        wait_for("a node to start", || {
            !self.is_running(node) || self.call::<Version>(node, "synod.version", &()).is_ok()
        });
        self.is_running(node)
    }

    pub(crate) fn is_running(&mut self, node: u32) -> bool {
        self.processes.get_mut(&node).is_some_and(|process| process.0.try_wait().unwrap().is_none())
    }

    /// Waits until a node exits by itself.
    pub(crate) fn exit_code(&mut self, node: u32) -> Option<i32> {
        wait_for("a node to exit", || !self.is_running(node));
        self.processes.remove(&node).unwrap().wait_exit().code()
    }

    /// Kills a node if it is running.
    pub(crate) fn stop(&mut self, node: u32) {
        self.processes.remove(&node);
    }

    /// Closes a node's standard input and waits for its exit. Unlike a kill, this also ends a node under a wrapper.
    pub(crate) fn quit(&mut self, node: u32) {
        drop(self.process(node).0.stdin.take());
        self.exit_code(node);
    }

    pub(crate) fn id_of(&self, machine: u32) -> u32 {
        self.ids.get(&machine).copied().unwrap_or(machine)
    }

    pub(crate) fn root(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn port(&self, node: u32) -> u16 {
        self.ports.at(node as usize - 1)
    }

    /// Kills nodes with SIGKILL.
    pub(crate) fn kill(&mut self, nodes: &[u32]) {
        let mut processes: Vec<Process> = nodes.iter().map(|node| self.processes.remove(node).unwrap()).collect();
        processes.iter_mut().for_each(|process| process.0.kill().unwrap());
    }

    /// Sends SIGTERM, and waits until the node exits.
    pub(crate) fn terminate(&mut self, node: u32) {
        self.signal(&[node], "TERM");
        self.processes.remove(&node).unwrap().wait_exit();
    }

    pub(crate) fn signal(&self, nodes: &[u32], name: &str) {
        nodes.iter().for_each(|node| self.processes[node].signal(name));
    }

    /// Kills nodes and deletes their directories.
    pub(crate) fn wipe(&mut self, nodes: &[u32]) {
        self.kill(nodes);
        nodes.iter().for_each(|&node| fs::remove_dir_all(self.data(node)).unwrap());
    }

    /// Flips a bit in the last byte of a log entry of a stopped node.
    pub(crate) fn corrupt(&self, node: u32, slot: u64) {
        let (first, mut bytes) = self.row(node, slot);
        let entries = decode(&bytes).unwrap();
        let end = encode(&entries[..=usize::try_from(slot.cast_signed() - first).unwrap()]).len();
        bytes[end - 1] ^= 1;
        self.database(node).execute("UPDATE log SET entries = ?1 WHERE first = ?2", (bytes, first)).unwrap();
    }

    /// The first slot and the entries of the row that holds a slot on a stopped node.
    pub(crate) fn row(&self, node: u32, slot: u64) -> (i64, Vec<u8>) {
        super::files::empty_vote_file(&self.data(node), None);
        let query = "SELECT first, entries FROM log WHERE first <= ?1 AND last >= ?1";
        self.database(node).query_row(query, [slot.cast_signed()], |row| Ok((row.get(0)?, row.get(1)?))).unwrap()
    }

    pub(crate) fn database(&self, node: u32) -> Connection {
        Connection::open(self.data(node).join("node.db")).unwrap()
    }

    pub(crate) fn address(&self, node: u32) -> String {
        address_of(self.port(node))
    }

    /// The address at which others call a node: its proxy's, or else its own.
    pub(crate) fn contact(&self, node: u32) -> String {
        self.proxies.get(&node).cloned().unwrap_or_else(|| self.address(node))
    }

    pub(crate) fn data(&self, node: u32) -> PathBuf {
        let name = if self.has_port_names { self.port(node).into() } else { node };
        self.dir.path().join(name.to_string())
    }

    pub(super) fn log_file(&self, node: u32) -> PathBuf {
        self.data(node).with_extension("log")
    }

    pub(crate) fn read_log(&self, node: u32) -> String {
        fs::read_to_string(self.log_file(node)).unwrap_or_default()
    }

    pub(crate) fn client(&self, node: u32) -> Client {
        security::client(&self.address(node), TIMEOUT)
    }

    pub(crate) fn call<T: DeserializeOwned>(
        &self,
        node: u32,
        method: &str,
        params: &impl Serialize,
    ) -> Result<T, CallError> {
        self.client(node).call(method, params)
    }

    /// Repeats a call until it succeeds.
    #[track_caller]
    pub(crate) fn retry<T: DeserializeOwned>(&self, node: u32, method: &str, params: &impl Serialize) -> T {
        let client = self.client(node);
        let mut last = String::new();
        until(&format!("{method} on node {node}"), || {
            let note = |error: CallError| {
                if std::mem::replace(&mut last, error.to_string()) != last {
                    eprintln!("{method} on node {node}: {error}");
                }
            };
            client.call(method, params).map_err(note).ok()
        })
    }

    #[track_caller]
    pub(crate) fn put(&self, node: u32, key: &str, value: &str) -> Wrote {
        self.retry(node, "kv.put", &(key, value))
    }

    /// A linearizable read.
    #[track_caller]
    pub(crate) fn get(&self, node: u32, key: &str) -> Option<String> {
        self.retry::<Got>(node, "kv.get", &(key,)).value.map(|value| shown(&value))
    }

    /// Returns the chosen value.
    #[track_caller]
    pub(crate) fn propose(&self, node: u32, instance: &str, value: &str) -> String {
        shown(&self.retry::<Proposed>(node, "propose", &(value, instance)).value)
    }

    #[track_caller]
    pub(crate) fn write_register(&self, node: u32, name: &str, value: &str) {
        self.retry::<IgnoredAny>(node, "register.write", &(name, value));
    }

    #[track_caller]
    pub(crate) fn read_register(&self, node: u32, name: &str) -> Option<String> {
        self.retry::<ReadAnswer>(node, "register.read", &(name,)).value.map(|value| shown(&value))
    }

    /// Asserts that a node serves no linearizable read for this long.
    #[track_caller]
    pub(crate) fn assert_no_read(&self, node: u32, key: &str, duration: Duration) {
        let mut read = None;
        within(duration, || {
            read = self.call::<Got>(node, "kv.get", &(key, json!({ "deadline_ms": 200 }))).ok();
            read.is_some()
        });
        assert!(read.is_none(), "node {node} served {read:?}");
    }

    /// Adds a running node as a member. Returns the result; null if an earlier attempt succeeded despite an indefinite
    /// fault.
    #[track_caller]
    pub(crate) fn add(&self, at: u32, node: u32) -> Json {
        self.change(at, "cluster.add", &(self.id_of(node), self.contact(node)), MEMBER.code)
    }

    #[track_caller]
    pub(crate) fn add_as_learner(&self, at: u32, node: u32) {
        self.change(
            at,
            "cluster.add",
            &json!([self.id_of(node), self.contact(node), { "learner": true }]),
            MEMBER.code,
        );
    }

    #[track_caller]
    pub(crate) fn remove(&self, at: u32, node: u32) {
        self.change(at, "cluster.remove", &(node,), NO_MEMBER.code);
    }

    /// Retries a membership change until it succeeds, or until the fault code `done` shows that an earlier attempt
    /// succeeded.
    #[track_caller]
    fn change(&self, at: u32, method: &str, params: &impl Serialize, done: i32) -> Json {
        wait_for("a node to be a member", || self.log_status(at).member);
        until(method, || match self.call(at, method, params) {
            Ok(result) => Some(result),
            Err(CallError::Fault(fault)) if fault.code == done => Some(Json::Null),
            Err(_) => None,
        })
    }

    /// Delays the messages of a lab node to another.
    #[track_caller]
    pub(crate) fn delay(&self, from: u32, to: u32, delay_ms: u32) {
        self.retry::<IgnoredAny>(from, "lab.link.delay", &(to, delay_ms));
    }

    #[track_caller]
    pub(crate) fn status(&self, node: u32) -> Json {
        self.retry(node, "status", &())
    }

    #[track_caller]
    pub(crate) fn log_status(&self, node: u32) -> StrongStatus {
        self.retry(node, "bully.status", &())
    }

    #[track_caller]
    pub(crate) fn leader(&self, at: u32) -> u32 {
        until("a leader", || self.log_status(at).leader).number()
    }

    /// The cluster ID that all these nodes report.
    #[track_caller]
    pub(crate) fn id(&self, nodes: &[u32]) -> String {
        let id = |node| until("a cluster ID", || self.status(node)["cluster_id"].as_str().map(str::to_owned));
        let first = id(nodes[0]);
        nodes.iter().for_each(|&node| assert_eq!(id(node), first, "node {node}"));
        first
    }

    /// Waits until `/readyz` returns 200 on each of these nodes.
    #[track_caller]
    pub(crate) fn wait_until_ready(&self, nodes: &[u32]) {
        for &node in nodes {
            let client = self.client(node);
            wait_for(&format!("node {node} to be ready"), || client.get("/readyz").is_ok());
        }
    }

    /// Waits until these nodes vote in every protocol.
    #[track_caller]
    pub(crate) fn wait_until_voting(&self, nodes: &[u32]) {
        for &node in nodes {
            wait_for(&format!("node {node} to vote"), || self.status(node)["memory"]["whole"] == true);
        }
    }

    /// Waits until these nodes have applied the same entries, and have no others.
    #[track_caller]
    pub(crate) fn wait_until_equal(&self, nodes: &[u32]) {
        wait_for("equal logs", || {
            let length = self.log_status(nodes[0]).length;
            let is_equal = |status: StrongStatus| (status.length, status.applied) == (length, length);
            nodes.iter().all(|&node| is_equal(self.log_status(node)))
        });
    }

    /// Waits until these nodes know that they are the acceptors, and that no handoff is running.
    #[track_caller]
    pub(crate) fn wait_for_handoff(&self, members: &[u32]) {
        for &node in members {
            wait_for("the handoff to end", || {
                let status = self.status(node);
                status["founders"] == json!(members) && status["handoff"] != true
            });
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        (1..).take(self.ports.count()).for_each(|node| print_log_on_failure(&self.log_file(node)));
    }
}

/// Prints the end of a node's diagnostic log if the test is failing.
fn print_log_on_failure(log: &Path) {
    const LINES: usize = 30;
    if thread::panicking() {
        let logged = fs::read_to_string(log).unwrap_or_default();
        let lines: Vec<&str> = logged.lines().collect();
        eprintln!("{}:\n{}", log.display(), lines[lines.len().saturating_sub(LINES)..].join("\n"));
    }
}

/// Waits for `duration`, to give an unwanted event time to occur. Returns early if it occurs.
pub(crate) fn within(duration: Duration, mut has_happened: impl FnMut() -> bool) {
    let deadline = Instant::now() + duration;
    wait_for("a bounded wait", || has_happened() || Instant::now() >= deadline);
}
