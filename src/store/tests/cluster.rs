//! Three nodes with real databases in one thread, so that many kinds of corruption can be tried with all protocols.
//!
//! The network is a queue without loss, time advances in ticks, and a node saves a step's records before it sends its
//! messages.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::eventual::Eventual;
use synod_protocol::host::{Host, Options, Sender};
use synod_protocol::overlay::{self, Key, Overlay, OverlayKind};
use synod_protocol::paxos::{self, Outcome, Proposal};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::{Identity, StartContext};
use synod_protocol::register::{self, Register};
use synod_protocol::service::command::{Action, Command as Call};
use synod_protocol::strong::{self, Snapshots};
use synod_protocol::types::RequestId;
use synod_protocol::{Effect, Event, Message, Out, registry};
use tempfile::TempDir;

use super::super::sqlite::Sqlite;
use super::*;

pub(super) const NODES: usize = 3;
/// The ticks to wait for the cluster to recover: more than an election and a recovery take together.
const SETTLE_TICKS: usize = 700;
/// How many ticks a client waits.
const TIMEOUT_TICKS: u64 = 100;
/// A limit on the steps for one input; no input needs as many.
const MAX_DELIVERIES: usize = 200_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ClientResponse {
    /// The value, if there is one.
    Value(Option<String>),
    /// The call failed.
    Refused(String),
}

struct Node {
    id: NodeId,
    host: Host,
    store: Sqlite,
}

struct InFlight {
    from: NodeId,
    to: NodeId,
    generation: u64,
    identity: Arc<Identity>,
    message: Message,
}

/// Three nodes.
pub(super) struct Cluster {
    nodes: Vec<Node>,
    in_flight: VecDeque<InFlight>,
    requests: u64,
    events: Vec<Event>,
}

fn members() -> Members {
    Members::new((0..NODES).map(node_id)).unwrap()
}

fn node_id(at: usize) -> NodeId {
    id(8000 + u32::try_from(at).unwrap())
}

fn options(paxos: paxos::Options) -> Options {
    let snapshots = Snapshots { entries: 12, bytes: usize::MAX };
    let log = log::Options { tail: 6, ..log::Options::default() };
    Options {
        paxos,
        strong: Some(strong::Options { snapshots, log, ..strong::Options::default() }),
        registry: registry::Options::all(),
        ..Options::default()
    }
}

impl Cluster {
    /// Starts a node on each directory. Returns the error of a node that refuses to start.
    pub(super) fn start(dirs: &[PathBuf], is_new: bool, paxos: paxos::Options) -> Result<Self, StoreError> {
        let mut nodes = Vec::new();
        for (at, dir) in dirs.iter().enumerate() {
            let id = node_id(at);
            let mut store = Sqlite::open(dir, id)?;
            let mut durable = store.load()?;
            let random = u64::from(id.number()) * 1_000_003 + store.progress();
            let how = StartContext { is_new, joins: false, progress: store.progress(), random };
            let begin = durable.begin(how);
            store.write(&begin, "now", true)?;
            begin.iter().for_each(|record| durable.apply(record));
            nodes.push(Node { id, host: Host::new(id, members(), options(paxos), durable, random), store });
        }
        Ok(Self { nodes, in_flight: VecDeque::new(), requests: 0, events: Vec::new() })
    }

    fn step<T>(&mut self, at: usize, run: impl FnOnce(&mut Host, &mut Out) -> T) -> T {
        let Node { id, host, store } = &mut self.nodes[at];
        let mut out = Out::default();
        let result = run(host, &mut out);
        host.flush(&mut out);
        store.check_reads().unwrap();
        if let Some(due) = host.strong_mut().and_then(strong::Replica::take_due) {
            host.strong_mut().unwrap().snapshot_written(due, &mut out);
        }
        let (mut records, mut sync) = (Vec::new(), false);
        for effect in out.drain() {
            match effect {
                Effect::Save(record) => {
                    sync = true;
                    records.push(record);
                }
                Effect::Note(record) => records.push(record),
                Effect::Send { to, message } => {
                    let (generation, identity) = (host.generation(), host.identity().clone());
                    self.in_flight.push_back(InFlight { from: *id, to, generation, identity, message });
                }
                Effect::Notify(event) => self.events.push(event),
            }
        }
        if !records.is_empty() {
            store.write(&records, "now", sync).unwrap();
        }
        result
    }

    fn deliver(&mut self) {
        for _ in 0..MAX_DELIVERIES {
            let Some(InFlight { from, to, generation, identity, message }) = self.in_flight.pop_front() else { return };
            let Some(at) = self.nodes.iter().position(|node| node.id == to) else { continue };
            let sender = Sender { from, generation: Some(generation), identity: Some(identity) };
            self.step(at, |host, out| host.on_message(sender, message, out));
        }
        panic!("messages without end");
    }

    pub(super) fn tick(&mut self) {
        for at in 0..self.nodes.len() {
            self.step(at, Host::on_tick);
            self.deliver();
        }
    }

    /// Whether there is a leader, and all nodes have recovered and repaired everything.
    fn is_settled(&self) -> bool {
        let leads = |node: &Node| node.host.strong().is_some_and(|strong| strong.log().leads().is_some());
        let knows = |node: &Node| {
            let status = node.host.recovery_status();
            let boards = node.host.protocol::<Eventual>().is_none_or(|board| !board.is_repairing());
            status.waits.is_empty() && !status.is_blank && node.host.strong().unwrap().log().durable().votes() && boards
        };
        self.nodes.iter().any(leads) && self.nodes.iter().all(knows)
    }

    /// Advances time until all nodes have recovered or the limit is reached. Returns the parts that are still missing.
    pub(super) fn await_recovery(&mut self) -> Vec<String> {
        for _ in 0..SETTLE_TICKS {
            if self.is_settled() {
                break;
            }
            self.tick();
        }
        // Run some more ticks, so that state that is replicated in the background reaches all nodes.
        (0..120).for_each(|_| self.tick());
        self.missing_parts()
    }

    /// The names of the parts that nodes report as missing.
    fn missing_parts(&self) -> Vec<String> {
        let mut missing = Vec::new();
        for Node { id, host, .. } in &self.nodes {
            let status = host.recovery_status();
            missing
                .extend(status.waits.iter().map(|(part, waits)| format!("{id} waits for {waits:?} to tell of {part}")));
            if !host.strong().unwrap().log().durable().votes() {
                missing.push(format!("{id} does not vote"));
            }
        }
        missing
    }

    /// Sends a client's call to a node and waits for its answer.
    fn call(&mut self, at: usize, ask: ClientRequest) -> ClientResult {
        self.requests += 1;
        let mine = RequestId(self.requests);
        self.events.clear();
        self.step(at, |host, out| assert!(host.ask(mine, ask, TIMEOUT_TICKS, out)));
        self.deliver();
        for _ in 0..2 * TIMEOUT_TICKS {
            let end = self.events.iter().find_map(|event| match event {
                Event::Done { request, done } if *request == mine => Some(done.clone()),
                _ => None,
            });
            if let Some(done) = end {
                return done;
            }
            self.tick();
        }
        panic!("a call without an answer");
    }

    fn leader(&self) -> usize {
        let leads = |node: &Node| node.host.strong().is_some_and(|strong| strong.log().leads().is_some());
        self.nodes.iter().position(leads).unwrap_or(0)
    }

    /// Proposes a value; returns the chosen one.
    pub(super) fn propose(&mut self, at: usize, instance: &str, value: &str) -> ClientResponse {
        let (instance, value) = (instance.parse().unwrap(), Value::new(value));
        match self.call(at, ClientRequest::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None })) {
            ClientResult::Chosen(Outcome::Chosen { value, .. }) => {
                ClientResponse::Value(Some(value.as_str().to_owned()))
            }
            done => ClientResponse::Refused(format!("{done:?}")),
        }
    }

    /// Writes a key of the replicated key-value store.
    pub(super) fn put(&mut self, key: &str, value: &str) -> ClientResponse {
        let command = Call { request: None, time_ms: 0, author: 0, action: Action::KvPut { key, value, fence: None } };
        match self.call(self.leader(), ClientRequest::Command { command: command.encode(), keyed: false }) {
            ClientResult::Applied { result: Ok(_), .. } => ClientResponse::Value(None),
            done => ClientResponse::Refused(format!("{done:?}")),
        }
    }

    /// Reads a key of the replicated key-value store.
    pub(super) fn get(&mut self, at: usize, key: &str) -> ClientResponse {
        match self.call(at, ClientRequest::Read) {
            ClientResult::Readable(Ok(())) => {
                let services = self.nodes[at].host.strong().unwrap().services();
                ClientResponse::Value(services.kv_get(key).map(|entry| entry.value.as_str().to_owned()))
            }
            done => ClientResponse::Refused(format!("{done:?}")),
        }
    }

    /// Writes a register, or reads it without a value.
    pub(super) fn register(&mut self, at: usize, name: &str, value: Option<&str>) -> ClientResponse {
        let ask = register::Ask { name: name.to_owned(), value: value.map(Value::new) };
        match self.call(at, ask.into()).of::<Register>().unwrap() {
            Ok(register::Done::Read(held)) => ClientResponse::Value(held.map(|held| held.value.as_str().to_owned())),
            Ok(register::Done::Written(_)) => ClientResponse::Value(None),
            Err(failure) => ClientResponse::Refused(format!("{failure:?}")),
        }
    }

    /// Writes a key of the hash table, or reads it without a value.
    pub(super) fn dht(&mut self, at: usize, key: &str, value: Option<&str>) -> ClientResponse {
        let key = Key::new(key).unwrap();
        let call = match value {
            Some(value) => overlay::Call::Set { key, value: Value::new(value) },
            None => overlay::Call::Get { key },
        };
        match self.call(at, overlay::Ask::Key(OverlayKind::Dht, call).into()).of::<Overlay>().unwrap() {
            Ok(answer) => ClientResponse::Value(answer.value.map(|value| value.as_str().to_owned())),
            Err(failure) => ClientResponse::Refused(format!("{failure:?}")),
        }
    }

    pub(super) fn post(&mut self, at: usize, text: &str) -> ClientResponse {
        let posted = self.step(at, |host, out| host.protocol_mut::<Eventual>().unwrap().post(text, out).map(|_| ()));
        self.deliver();
        posted.map_or_else(|refusal| ClientResponse::Refused(refusal.to_string()), |()| ClientResponse::Value(None))
    }

    /// The texts on a node's eventual board.
    pub(super) fn posts(&self, at: usize) -> BTreeSet<String> {
        let board = self.nodes[at].host.protocol::<Eventual>().unwrap().board();
        board.posts(None).map(|(_, _, text)| text.to_string()).collect()
    }
}

/// The acknowledged writes.
#[derive(Debug, Default, Clone)]
pub(super) struct Written {
    chosen: BTreeMap<String, String>,
    keys: BTreeMap<String, String>,
    registers: BTreeMap<String, String>,
    cells: BTreeMap<String, String>,
    posts: BTreeSet<String>,
}

/// The directories of three nodes at an earlier time and at the end, and the acknowledged writes.
pub(super) struct ClusterFixture {
    root: TempDir,
    earlier: Vec<PathBuf>,
    last: Vec<PathBuf>,
    written: Written,
    paxos: paxos::Options,
}

/// The newest state file.
fn state_file(dir: &Path) -> PathBuf {
    snapshot_files::files(dir).unwrap().into_iter().max().unwrap().1
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    let names = ["node.db", "node.db-wal", vote_file::FILE, "seal", cluster_file::FILE];
    super::copy(from, to, &Vec::from_iter(names.into_iter().filter(|name| from.join(name).exists())));
}

fn subdirectories(root: &Path, name: &str) -> Vec<PathBuf> {
    (0..NODES).map(|at| root.join(format!("{name}-{at}"))).collect()
}

impl ClusterFixture {
    /// Nodes that keep the state of all instances, as in a lab.
    pub(super) fn new() -> Self {
        Self::with_options(paxos::Options::default())
    }

    /// Nodes that use the fast ballot and the archive, as in production.
    pub(super) fn archiving() -> Self {
        Self::with_options(paxos::Options::default().for_service())
    }

    /// Production nodes that were killed, with their last values and keys only in their vote files.
    pub(super) fn killed() -> Self {
        let mut fixture = Self::archiving();
        let running = subdirectories(fixture.root.path(), "running");
        fixture.last.iter().zip(&running).for_each(|(from, to)| copy(from, to));
        let mut cluster = Cluster::start(&running, false, fixture.paxos).unwrap();
        assert_eq!(cluster.await_recovery(), Vec::<String>::new());
        cluster.nodes.iter_mut().for_each(|node| node.store.tick(true).unwrap());
        for (time, dirs) in [&fixture.earlier, &fixture.last].into_iter().enumerate() {
            for number in 0..2 {
                let (name, value) = (format!("last {time}.{number}"), format!("<string>{time:>150}</string>"));
                assert_succeeded(cluster.propose(number, &name, &value), "propose");
                assert_succeeded(cluster.put(&name, &value), "put");
                fixture.written.chosen.insert(name.clone(), value.clone());
                fixture.written.keys.insert(name, value);
            }
            running.iter().zip(dirs).for_each(|(from, to)| copy(from, to));
        }
        fixture
    }

    /// A node's vote file at the end, and at the earlier time.
    pub(super) fn votes(&self, at: usize) -> (PathBuf, PathBuf) {
        (self.last[at].join(vote_file::FILE), self.earlier[at].join(vote_file::FILE))
    }

    fn with_options(paxos: paxos::Options) -> Self {
        let root = TempDir::new().unwrap();
        let [now, earlier, last] = ["now", "earlier", "last"].map(|name| subdirectories(root.path(), name));
        now.iter().for_each(|dir| fs::create_dir_all(dir).unwrap());
        let mut written = Written::default();
        for time in 1..=3 {
            let mut cluster = Cluster::start(&now, time == 1, paxos).unwrap();
            assert_eq!(cluster.await_recovery(), Vec::<String>::new());
            write(&mut cluster, &mut written, time);
            // Waits until every replica in the hash table has reached its owner.
            (0..1500).for_each(|_| cluster.tick());
            // Let the stores go idle, so that they index their archives. Skip this in the last period, so that some
            // names stay unindexed.
            cluster.nodes.iter_mut().filter(|_| time < 3).for_each(|node| node.store.idle().unwrap());
            drop(cluster);
            match time {
                2 => now.iter().zip(&earlier).for_each(|(from, to)| copy(from, to)),
                3 => now.iter().zip(&last).for_each(|(from, to)| copy(from, to)),
                _ => {}
            }
        }
        Self { root, earlier, last, written, paxos }
    }

    /// The file with the state of a node's snapshot, at the end and at the earlier time.
    pub(super) fn states(&self, at: usize) -> (PathBuf, PathBuf) {
        (state_file(&self.last[at]), state_file(&self.earlier[at]))
    }

    /// A node's database at the end, and at the earlier time.
    pub(super) fn databases(&self, at: usize) -> (PathBuf, PathBuf) {
        (self.last[at].join("node.db"), self.earlier[at].join("node.db"))
    }
}

fn assert_succeeded(response: ClientResponse, what: &str) {
    assert_matches!(response, ClientResponse::Value(_), "{what}: {response:?}");
}

fn write(cluster: &mut Cluster, written: &mut Written, time: usize) {
    let text = |name: &str| format!("<string>{name} {time} {}</string>", "x".repeat(150));
    for number in 0..5 {
        let (instance, value) = (format!("i{time}.{number}"), text("chosen"));
        assert_succeeded(cluster.propose(number % NODES, &instance, &value), "propose");
        written.chosen.insert(instance, value);
        let (name, value) = (format!("register {number}"), text("register"));
        assert_succeeded(cluster.register(number % NODES, &name, Some(&value)), "write");
        written.registers.insert(name, value);
        let (key, value) = (format!("cell {number}"), text("cell"));
        assert_succeeded(cluster.dht(number % NODES, &key, Some(&value)), "set");
        written.cells.insert(key, value);
        let post = format!("post {time}.{number} {}", "y".repeat(80));
        assert_succeeded(cluster.post(number % NODES, &post), "post");
        written.posts.insert(post);
        for key in [format!("key {number}"), format!("key {time}.{number}")] {
            let value = text("value");
            assert_succeeded(cluster.put(&key, &value), "put");
            written.keys.insert(key, value);
        }
    }
}

/// The outcome of one case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum End {
    /// All data can be read, and new data written.
    Repaired,
    /// Some calls are refused, and the nodes report the reason.
    Refused,
}

/// Reads everything, writes everything, and reads it again. A wrong result is an error.
fn read_and_write(cluster: &mut Cluster, fixture: &ClusterFixture) -> Result<Vec<String>, String> {
    let mut refused = Vec::new();
    let mut look = |what: String, response: ClientResponse, expected: Option<&String>| match response {
        ClientResponse::Value(found) if found.as_ref() == expected => Ok(()),
        ClientResponse::Value(found) => Err(format!("{what}: {found:?} and not {expected:?}")),
        ClientResponse::Refused(why) => {
            refused.push(format!("{what}: {why}"));
            Ok(())
        }
    };
    let mut written = fixture.written.clone();
    for round in 0..2 {
        for (number, (instance, value)) in written.chosen.iter().enumerate() {
            let response = cluster.propose((number + round) % NODES, instance, "<string>another</string>");
            look(instance.clone(), response, Some(value))?;
        }
        for (number, (name, value)) in written.registers.iter().enumerate() {
            look(name.clone(), cluster.register((number + round) % NODES, name, None), Some(value))?;
        }
        for (number, (key, value)) in written.cells.iter().enumerate() {
            look(key.clone(), cluster.dht((number + round) % NODES, key, None), Some(value))?;
        }
        let leader = cluster.leader();
        for (key, value) in &written.keys {
            look(key.clone(), cluster.get(leader, key), Some(value))?;
        }
        if round == 0 {
            for (number, at) in (0..NODES).enumerate() {
                let value = format!("<string>new {number}</string>");
                let (instance, name, key) =
                    (format!("new {number}"), format!("register {number}"), format!("key {number}"));
                if let ClientResponse::Value(found) = cluster.propose(at, &instance, &value) {
                    look(instance.clone(), ClientResponse::Value(found), Some(&value))?;
                    written.chosen.insert(instance, value.clone());
                }
                // A refused write may have taken effect.
                match cluster.register(at, &name, Some(&value)) {
                    ClientResponse::Value(_) => _ = written.registers.insert(name, value.clone()),
                    ClientResponse::Refused(_) => _ = written.registers.remove(&name),
                }
                match cluster.put(&key, &value) {
                    ClientResponse::Value(_) => _ = written.keys.insert(key, value),
                    ClientResponse::Refused(_) => _ = written.keys.remove(&key),
                }
                let post = format!("new post {number}");
                if cluster.post(at, &post) == ClientResponse::Value(None) {
                    written.posts.insert(post);
                }
            }
            (0..120).for_each(|_| cluster.tick());
        }
    }
    for at in 0..NODES {
        let posts = cluster.posts(at);
        let missing: Vec<&String> = written.posts.difference(&posts).collect();
        if missing.is_empty() {
            continue;
        }
        // A node may serve an incomplete eventual board, but then its status must report that posts may be lost.
        let is_reported = cluster.nodes[at].host.recovery_status().waits.contains_key(&Part::Board);
        if !is_reported {
            return Err(format!("{}'s board has no {missing:?}", node_id(at)));
        }
        refused.push(format!("the board of {}", node_id(at)));
    }
    Ok(refused)
}

/// Corrupts copies of the directories, starts the nodes, and reads and writes everything.
pub(super) fn run_with_fault(
    fixture: &ClusterFixture,
    fault: impl FnOnce(&[PathBuf]) -> bool,
) -> Option<Result<End, String>> {
    let root = TempDir::new().unwrap();
    let dirs = subdirectories(root.path(), "node");
    fixture.last.iter().zip(&dirs).for_each(|(from, to)| copy(from, to));
    if !fault(&dirs) {
        return None;
    }
    // A node that refuses to start gives its reason, and leaves its directory unchanged.
    let Ok(mut cluster) = Cluster::start(&dirs, false, fixture.paxos) else { return Some(Ok(End::Refused)) };
    let missing = cluster.await_recovery();
    let ended = read_and_write(&mut cluster, fixture).and_then(|refused| match (refused.first(), missing.first()) {
        (None, None) => Ok(End::Repaired),
        (_, Some(_)) => Ok(End::Refused),
        (Some(refused), None) => Err(format!("refused without a reason: {refused}")),
    });
    Some(ended)
}
