//! Methods on the node itself: status and process control.

use std::collections::BTreeMap;
use std::path::{self, Path};
use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use synod_api::cluster::Member;
use synod_api::method::{AnswerOptions, method, methods};
use synod_lab::parent::Request;
use synod_protocol::acl::{Object, Rule, Space, Use};
use synod_protocol::clock::Stamp;
use synod_protocol::durable::InstanceState;
use synod_protocol::faults::{NO_MEMBER, NOT_NOW};
use synod_protocol::host::Problem;
use synod_protocol::paxos::limit::{ByteUsage, InstanceUsage};
use synod_protocol::recovery::state::Part;
use synod_protocol::strong::status::StrongStatus;
use synod_protocol::types::{Ballot, Instance, NodeId, Value};
use synod_xmlrpc::Fault;

use super::http::ServerCertificate;
pub use super::restart::{RestartOptions, Restarted};
use super::run::stopped;
use crate::formats::{self, Versions};
use crate::methods::{Caller, Method, Plan};
use crate::node::status::{InstanceStatus, RecoveryStatus, STATUS_BYTES, Snapshot};
use crate::rpc::handle::Handle;

const STATUS_INSTANCES: usize = 100;

methods! {
    /// The methods about a node itself.
    NodeMethods: AskStatus, Crash, Start
}

method! {
    /// Returns this node's status: node, address, members, `founders` (the acceptors of Paxos instances and registers),
    /// handoff (whether the acceptors still differ from the members), cluster_id, initial_members,
    /// members_without_contacts, mode, generation, restarts, resets, uptime_ms, `counters`, log (as from bully.status),
    /// disk (only if full: 'reserve' while writes are rejected, 'full' while nothing can be persisted),
    /// certificate_expiry_s (only with TLS: seconds until the certificate expires), register_quorum (the larger of the
    /// read and write quorums, if it has registers), formats (for each stored format, reads_from and writes: the oldest
    /// version read and the version written), and the promised, accepted and learned state of the named instance, or of
    /// the first 100 if the name is omitted or ''; more (true) says that there are others. A user with access rules
    /// sees only the instances that they allow.
    /// It also has data_dir, seal_dir (only with --seal) and problems (what an operator must solve: structs of name,
    /// what, peers and refuses). instance_bytes has used and limit, for the learned values.
    /// Options: i8 (boolean: false for a response without i8, even in values).
    public "status" as AskStatus(instance: Option<InstanceName>; options: AnswerOptions) -> Status
    where uses(Process), batch(Immediate), runs(Bounded), result(Page)
}

/// An instance name, where the empty string means no instance. A client that passes options must also pass this first
/// argument, and many XML-RPC clients cannot send nil.
#[derive(Debug)]
pub(crate) struct InstanceName(Option<Instance>);

synod_api::method::typed! { "string" => InstanceName; }

impl<'de> Deserialize<'de> for InstanceName {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = Some(String::deserialize(deserializer)?).filter(|name| !name.is_empty());
        name.map(|name| name.parse()).transpose().map(Self).map_err(serde::de::Error::custom)
    }
}

/// The result of `status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The node's id.
    pub node: NodeId,
    /// The address that the node listens on.
    pub address: String,
    /// The members according to the node's log.
    pub members: Vec<Member>,
    /// The acceptors of Paxos instances and registers, which follow the members. Empty while the node does not know
    /// them.
    #[serde(default)]
    pub founders: Vec<NodeId>,
    /// Whether a handoff is pending: the Paxos acceptors still differ from the members.
    #[serde(default)]
    pub handoff: bool,
    /// The cluster's ID; absent until the node knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The members with which the cluster was bootstrapped; empty until the node knows them.
    #[serde(default)]
    pub initial_members: Vec<NodeId>,
    /// The members that were started without the address of any other node, as far as this node knows.
    #[serde(default)]
    pub members_without_contacts: Vec<NodeId>,
    /// `lab` or `service`.
    pub mode: String,
    /// Counts how often the lab was wiped; the first generation is 1.
    pub generation: u64,
    /// How often the lab has deleted all Paxos instances with `restart` in this generation.
    #[serde(default)]
    pub restarts: u64,
    /// How often the lab has reset the instance `default` since the last restart.
    #[serde(default)]
    pub resets: u64,
    /// Milliseconds since the process started.
    pub uptime_ms: u64,
    /// `reserve` if the node refuses clients' writes because only the disk's reserve is left, `full` if it can save
    /// nothing; absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// The seconds until the node's certificate expires; absent without TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expiry_s: Option<i64>,
    /// The state of the requested instance, or of the first hundred.
    pub instances: Vec<InstanceRow>,
    /// Whether instances were left out of the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more: Option<bool>,
    /// The size of the learned values, and its limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_bytes: Option<ByteUsage>,
    /// Statistics, by name.
    pub counters: BTreeMap<String, u64>,
    /// The state of election, log and services.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<StrongStatus>,
    /// The larger of the register's read and write quorum sizes; absent if the node has no registers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub register_quorum: Option<u64>,
    /// The progress of recovery from lost state.
    #[serde(default)]
    pub memory: RecoveryStatus,
    /// The logical clocks.
    pub clock: ClockRow,
    /// The versions of the stored formats that the node reads and writes.
    #[serde(default)]
    pub formats: BTreeMap<String, Versions>,
    /// Problems that need an operator.
    #[serde(default)]
    pub problems: Vec<Problem>,
    /// The data directory. Absent for a user with access rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
    /// The seal's directory, if it differs from the data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal_dir: Option<String>,
}

/// A node's logical clocks after its last event.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClockRow {
    /// The Lamport clock.
    pub lamport: u64,
    /// The vector clock: for each node, how many of its events this node knows of.
    pub vector: BTreeMap<String, u64>,
}

impl From<&Stamp> for ClockRow {
    fn from(stamp: &Stamp) -> Self {
        let vector = stamp.vector.iter().map(|(node, count)| (node.to_string(), count)).collect();
        Self { lamport: stamp.lamport.number(), vector }
    }
}

/// A node's state of one Paxos instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceRow {
    /// The name of the instance.
    pub instance: Instance,
    /// Whether the node has learned the chosen value.
    pub decided: bool,
    /// The ballot that this node's proposer is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proposing_ballot: Option<Ballot>,
    /// The highest ballot that the acceptor has promised.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promised_ballot: Option<Ballot>,
    /// The highest ballot in which the acceptor has accepted a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_ballot: Option<Ballot>,
    /// The value that it accepted in that ballot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_value: Option<Value>,
    /// The ballot in which the value was chosen, as the node learned it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ballot: Option<Ballot>,
    /// The chosen value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
}

impl Method for AskStatus {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, caller: &Caller<'_>) -> Result<Plan<Status>, Fault> {
        let instance = self.instance.and_then(|name| name.0);
        // One more row shows whether the list is cut.
        let (is_list, limit) = if instance.is_some() { (false, 1) } else { (true, STATUS_INSTANCES + 1) };
        let (handle, snapshot) = (Arc::clone(handle), handle.status(instance, limit));
        let rules = caller.rules.cloned();
        Ok(Plan::Wait(Box::new(move || {
            let mut status = status(&handle, snapshot.recv().map_err(|_| stopped())?);
            status.more = status.more.filter(|_| is_list);
            Ok(match rules {
                Some(rules) => status.redacted(&rules),
                None => status,
            })
        })))
    }
}

impl Status {
    /// Whether the node has its log, Paxos instances and registers.
    #[must_use]
    pub const fn has_state(&self) -> bool {
        self.memory.has_state
    }

    /// Whether this part of the node's state is intact.
    #[must_use]
    pub fn has(&self, part: Part) -> bool {
        let RecoveryStatus { empty, blank_until, forgotten, gaps, .. } = &self.memory;
        let has_log = || gaps.is_empty() && self.log.as_ref().is_none_or(|log| log.votes || log.learner);
        !empty
            && blank_until.is_empty()
            && forgotten.iter().all(|row| row.part != part.name())
            && (part != Part::Log || has_log())
    }

    /// The node's number of Paxos instances and the limit on it; `None` if the node reports no limit.
    #[must_use]
    pub fn instance_usage(&self) -> Option<InstanceUsage> {
        Some(InstanceUsage { used: *self.counters.get("instances")?, limit: self.log.as_ref()?.instance_limit? })
    }

    /// Warnings about the limits on Paxos instances that are nearly reached.
    pub fn instance_alarms(&self) -> impl Iterator<Item = String> + use<> {
        self.instance_usage()
            .and_then(InstanceUsage::alarm)
            .into_iter()
            .chain(self.instance_bytes.and_then(ByteUsage::alarm))
    }

    /// Redacts the status for a caller with these access rules.
    fn redacted(mut self, rules: &[Rule]) -> Self {
        let may_see = |name: &str| {
            let object = Object { space: Space::Instance, name: name.into(), usage: Use::Read };
            rules.iter().any(|rule| rule.allows(&object))
        };
        self.instances.retain(|row| may_see(row.instance.as_str()));
        // Hide the reports of corrupt records, because they may contain names that the caller must not see.
        self.memory.damage.clear();
        self.problems
            .iter_mut()
            .for_each(|problem| problem.what = format!("node {} reports {}", self.node, problem.name));
        (self.data_dir, self.seal_dir) = (None, None);
        self
    }
}

fn status(handle: &Handle, snapshot: Snapshot) -> Status {
    let member = |(node, address): (NodeId, Arc<str>)| Member { node, address: address.to_string() };
    let members = snapshot.members.into_iter().map(member).collect();
    let counters = snapshot.counters;
    let mut bytes = 0;
    let fits = |row: &InstanceRow| {
        bytes += row.accepted_value.iter().chain(&row.value).map(|value| value.as_str().len()).sum::<usize>();
        bytes <= STATUS_BYTES
    };
    let known = snapshot.instances.len().max(snapshot.instances_total);
    let instances: Vec<_> =
        snapshot.instances.into_iter().take(STATUS_INSTANCES).map(instance_row).take_while(fits).collect();
    Status {
        node: handle.node_info.id,
        address: handle.node_info.address.to_string(),
        members,
        founders: snapshot.founders,
        handoff: snapshot.handoff,
        cluster_id: snapshot.cluster.id.map(|id| id.to_string()),
        initial_members: snapshot.cluster.initial.iter().flat_map(|initial| initial.iter()).collect(),
        members_without_contacts: snapshot.members_without_contacts,
        mode: if handle.node_info.lab { "lab" } else { "service" }.to_owned(),
        generation: snapshot.generation,
        restarts: snapshot.restarts,
        resets: snapshot.resets,
        uptime_ms: Instant::now().saturating_duration_since(handle.since).as_millis() as u64,
        disk: snapshot.disk.map(str::to_owned),
        certificate_expiry_s: handle.tls.as_ref().map(ServerCertificate::expires_in),
        more: (instances.len() < known).then_some(true),
        instances,
        instance_bytes: Some(snapshot.instance_bytes),
        log: snapshot.strong,
        register_quorum: snapshot.register_quorum.map(|size| size as u64),
        memory: snapshot.memory,
        clock: ClockRow::from(&snapshot.clock),
        formats: formats::all(),
        problems: snapshot.problems.into_iter().chain(handle.peers.problems()).collect(),
        data_dir: absolute_path(&handle.data),
        seal_dir: handle.seal.as_deref().and_then(absolute_path),
        counters: [
            ("ballots", counters.ballots),
            ("ballots_running", snapshot.ballots_running as u64),
            ("batches", counters.batches),
            ("decided", snapshot.decided_total as u64),
            ("decisions", counters.decisions),
            ("files_pending", snapshot.files_pending as u64),
            ("instances", snapshot.instances_total as u64),
            ("messages_in", counters.messages_in),
            ("proposals", counters.proposals),
            ("records", counters.records),
        ]
        .map(|(name, count)| (name.to_owned(), count))
        .into(),
    }
}

/// The absolute form of a path; `None` if XML cannot carry it.
fn absolute_path(dir: &Path) -> Option<String> {
    let text = path::absolute(dir).ok()?.into_os_string().into_string().ok()?;
    (!text.contains(|c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'))).then_some(text)
}

fn instance_row(status: InstanceStatus) -> InstanceRow {
    let InstanceState { promised, accepted, decided, .. } = status.state;
    let (accepted_ballot, accepted_value) = accepted.unzip();
    let (ballot, value) = decided.unzip();
    let decided = value.is_some();
    InstanceRow {
        instance: status.instance,
        decided,
        proposing_ballot: status.proposing,
        promised_ballot: promised,
        accepted_ballot,
        accepted_value,
        ballot,
        value,
    }
}

method! {
    /// Kills a node of this lab without warning. The shell or 'synod up' that started the nodes does this, and refuses
    /// to kill the last one. Call a different node, or there is no response. Returns up (boolean).
    lab admin(Node node) "lab.node.crash" as Crash(node: NodeId) -> ProcessState
    where uses(Process), batch(Immediate), runs(Bounded), result(Whole)
}

method! {
    /// Starts a stopped node of this lab, and waits until it responds and has followed any restart or reset that it
    /// missed. The shell or 'synod up' that started the nodes does this. Returns up (boolean).
    lab admin(Node node) "lab.node.start" as Start(node: NodeId) -> ProcessState
    where uses(Process), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.node.crash` and `lab.node.start`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessState {
    /// Whether the node runs now.
    pub up: bool,
}

impl Method for Crash {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<ProcessState>, Fault> {
        ask_parent(handle, Request { node: self.node, up: false })
    }
}

impl Method for Start {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<ProcessState>, Fault> {
        ask_parent(handle, Request { node: self.node, up: true })
    }
}

fn ask_parent(handle: &Arc<Handle>, request: Request) -> Result<Plan<ProcessState>, Fault> {
    if !handle.peers.knows(request.node) {
        return Err(NO_MEMBER.fault(format!("{} is not a member of this cluster; nothing was done", request.node)));
    }
    let handle = Arc::clone(handle);
    Ok(Plan::Wait(Box::new(move || {
        let by_hand = "this node was not started by a shell or 'synod up', so it cannot stop or start nodes; do that \
                       where they were started";
        let parent = handle.parent.as_ref().ok_or_else(|| NOT_NOW.fault(by_hand))?;
        parent.ask(request).map_err(|_| stopped())?.map_err(|why| NOT_NOW.fault(why))?;
        Ok(ProcessState { up: request.up })
    })))
}
