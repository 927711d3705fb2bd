//! Collects each member's status and readiness, and two samples of its metrics.
//!
//! Some findings need both samples: a follower lags if it has not applied what another node had committed a second ago,
//! and only recent authentication failures matter.

use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use log::debug;
use rayon::prelude::*;
use synod::api::{Problem, Status as NodeStatus, Version};
use synod::protocol::types::Instance;
use synod::rpc::client::{CallError, Calling, Client};
use synod_api::release::Release;

use crate::cluster::diagnosis::{is_closed, why};
use crate::cluster::{Cluster, Member, QUICK_TIMEOUT};
use crate::port::Port;

/// The interval between the two samples.
const PAUSE: Duration = Duration::from_secs(1);

/// The collected state of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// The members according to the replicated log, ordered by ID.
    pub(crate) nodes: Vec<Node>,
    /// The ID of the cluster that is examined, if it has one.
    pub(crate) cluster_id: Option<String>,
    /// The nodes of any cluster that respond at the members' addresses or at the given ones.
    pub(crate) processes: Vec<Process>,
    /// The user-supplied addresses that belong to no member and do not respond.
    pub(crate) silent: Vec<String>,
    /// Why clients cannot use the running nodes at user-supplied addresses that belong to no member.
    pub(crate) unusable: Vec<String>,
}

/// A running node.
#[derive(Clone, Debug)]
pub(crate) struct Process {
    pub(crate) address: String,
    pub(crate) status: NodeStatus,
}

impl Process {
    /// Whether this node may hold client data.
    pub(super) fn has_data(&self) -> bool {
        self.status.log.as_ref().is_none_or(|log| log.has_data != Some(false) || log.length > log.applied)
            || self.status.counters.get("instances") > Some(&0)
    }
}

impl Observation {
    /// Whether a node belongs to another cluster. A node that has no cluster ID and has lost no state must have
    /// bootstrapped a separate cluster, unless its directory predates cluster IDs.
    fn is_foreign(&self, Process { status, .. }: &Process) -> bool {
        let has_bootstrapped = status.memory.whole
            && !status.initial_members.is_empty()
            && status.log.as_ref().is_some_and(|log| log.leader.is_none());
        let is_restored = status.log.as_ref().is_some_and(|log| log.snapshot > 0) && status.data_dir.is_some();
        self.cluster_id.is_some()
            && status.cluster_id != self.cluster_id
            && (status.cluster_id.is_some() || has_bootstrapped || is_restored)
    }

    pub(super) fn foreign(&self) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(|process| self.is_foreign(process))
    }

    /// The running nodes that belong to this cluster, or to no cluster yet.
    pub(super) fn own(&self) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(|process| !self.is_foreign(process))
    }

    pub(super) fn is_member(&self, process: &Process) -> bool {
        self.nodes.iter().any(|node| Some(node.id) == Port::new(process.status.node.number()))
    }

    /// The processes of this cluster that are neither members nor learners.
    pub(super) fn non_members(&self) -> impl Iterator<Item = &Process> {
        self.own()
            .filter(|process| !self.is_member(process) && process.status.log.as_ref().is_some_and(|log| !log.learner))
    }

    /// Whether a node of another cluster is supposed to be a member of the examined cluster. If not, the user may have
    /// given an unrelated address.
    pub(super) fn overlaps_with(&self, process: &Process) -> bool {
        let is_listed = |address: &str| self.nodes.iter().any(|node| node.address == address);
        let is_rival =
            |problem: &Problem| problem.name == Problem::RIVAL_CLUSTER && problem.peers.contains(&process.status.node);
        is_listed(&process.address)
            || self.own().any(|own| own.status.problems.iter().any(is_rival))
            || process.status.members.iter().any(|member| is_listed(&member.address))
            || process.status.problems.iter().any(|problem| problem.name == Problem::RIVAL_CLUSTER)
    }
}

/// Queries these addresses concurrently, whichever cluster they belong to.
pub(crate) fn query_all(addresses: &[String], calling: &Calling) -> Vec<Process> {
    in_parallel(addresses, |address| query_process(address, calling)).into_iter().flatten().collect()
}

/// Those of these addresses at which no node runs. A node that turns this client away is running.
pub(super) fn stopped(addresses: &[String], calling: &Calling) -> Vec<String> {
    let is_stopped = |address: &String| query_process(address, calling).is_err_and(|error| !is_closed(&error));
    in_parallel(addresses, |address| is_stopped(address).then(|| address.clone())).into_iter().flatten().collect()
}

fn quick_client(address: &str, calling: &Calling) -> Client {
    Client::calling(address, &Calling { timeout: QUICK_TIMEOUT, ..calling.clone() })
}

fn query_process(address: &str, calling: &Calling) -> Result<Process, CallError> {
    let status = quick_client(address, calling).call("status", &(Instance::default(),))?;
    Ok(Process { address: address.to_owned(), status })
}

/// Makes blocking calls with a thread each, or in turn if no threads can be started.
fn in_parallel<T: Sync, R: Send>(items: &[T], call: impl Fn(&T) -> R + Sync) -> Vec<R> {
    match rayon::ThreadPoolBuilder::new().num_threads(items.len()).build() {
        Ok(pool) => pool.install(|| items.par_iter().map(&call).collect()),
        Err(_) => items.iter().map(call).collect(),
    }
}

/// Selects the node whose cluster is examined. It prefers a node with data and a cluster ID, then one of a multi-node
/// cluster, then one that serves, then one with data in its log. The revision comes last, because a restore or a forced
/// recovery raises it however little data it keeps.
pub(super) fn reference(processes: &[Process]) -> Option<&Process> {
    let yields_to_rival = |problem: &Problem| problem.name == Problem::RIVAL_CLUSTER && problem.refuses;
    processes.iter().rev().max_by_key(|process| {
        process.status.log.as_ref().map(|log| {
            (
                process.has_data(),
                process.status.cluster_id.is_some(),
                log.leader.is_some() && !log.hears.is_empty(),
                log.leader.is_some() && !process.status.problems.iter().any(yields_to_rival),
                log.has_data != Some(false),
                log.applied,
                log.member,
            )
        })
    })
}

/// The addresses through which the doctor examines the cluster. The first is the address of the [`reference()`] node.
/// If that address is a published port or a tunnel, the addresses of the node's connected peers follow. Peers that the
/// node cannot reach are left out, because they may have moved.
pub(super) fn entry_points(processes: &[Process]) -> Option<Vec<String>> {
    let Process { address, status } = reference(processes)?;
    let is_indirect = status.members.iter().all(|member| member.address != *address);
    let is_peer = |other: &&Process| {
        other.status.cluster_id == status.cluster_id
            && other.status.node != status.node
            && status.log.as_ref().is_some_and(|log| log.hears.contains(&other.status.node))
    };
    let peers = processes.iter().filter(|other| is_indirect && is_peer(other)).map(|peer| &peer.address);
    Some([address].into_iter().chain(peers).cloned().collect())
}

/// A member.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) id: Port,
    pub(crate) address: String,
    /// The node's report, or why it did not respond.
    pub(crate) report: Result<NodeReport, String>,
    /// Whether the node is running, but rejects this client.
    pub(crate) is_closed: bool,
    /// Whether a node of another cluster responds at this member's address.
    pub(crate) is_foreign: bool,
}

/// A node's status and metrics.
#[derive(Clone, Debug)]
pub(crate) struct NodeReport {
    pub(crate) status: NodeStatus,
    /// The node's Synod version.
    pub(crate) version: Release,
    pub(crate) metrics: Metrics,
    /// The first sample of the metrics; empty if the node did not respond then.
    pub(crate) before: Metrics,
    pub(crate) clock: Option<Clock>,
    /// Why the node is not ready. Its readiness probe includes a linearizable read, and needs no role.
    pub(crate) not_ready: Option<String>,
}

/// The offset of a node's clock from the local clock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Clock {
    /// The offset in seconds; positive if the node is ahead.
    pub(crate) ahead: f64,
    /// The error bound in seconds: half of the round trip.
    pub(crate) margin: f64,
}

/// Metrics in the text format of Prometheus.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics(pub(crate) String);

impl Metrics {
    /// The value of a sample: a name, with its labels if it has any.
    pub(crate) fn get(&self, sample: &str) -> Option<f64> {
        self.0.lines().find_map(|line| line.strip_prefix(sample)?.strip_prefix(' ')?.parse().ok())
    }
}

/// Samples all members twice.
pub(crate) fn probe(cluster: &Cluster) -> Observation {
    let members = Vec::from_iter(cluster.ports().into_iter().filter_map(|id| Some((id, cluster.member(id)?))));
    let before = in_parallel(&members, |&(id, member)| (id, metrics(member)));
    thread::sleep(PAUSE);
    let now = in_parallel(&members, |(_, member)| query(member));
    let node = |((id, before), report): ((Port, Metrics), Result<NodeReport, CallError>)| {
        let member = cluster.member(id)?;
        // Keep only the cause; the doctor adds its own advice.
        let is_closed = report.as_ref().is_err_and(is_closed);
        let is_foreign = report.as_ref().is_err_and(CallError::is_other_cluster);
        let why = |error| cluster.why(member, &error).split(": ").next().unwrap_or_default().to_owned();
        let report = report.map(|report| NodeReport { before, ..report }).map_err(why);
        let report = report.and_then(|report| match report.status.node {
            node if Port::new(node.number()) == Some(id) => Ok(report),
            node => Err(format!("node {node} runs at {}", member.address)),
        });
        Some(Node { id, address: member.address.clone(), report, is_closed, is_foreign })
    };
    let nodes: Vec<Node> = before.into_iter().zip(now).filter_map(node).collect();
    let process = |node: &Node| {
        Some(Process { address: node.address.clone(), status: node.report.as_ref().ok()?.status.clone() })
    };
    let processes: Vec<Process> = nodes.iter().filter_map(process).collect();
    let cluster_id = processes.iter().find_map(|process| process.status.cluster_id.clone());
    Observation { nodes, cluster_id, processes, silent: Vec::new(), unusable: Vec::new() }
}

/// Adds the nodes at the given addresses, and those of other clusters at the members' addresses.
pub(super) fn add_other_processes(observation: &mut Observation, given: &[String], calling: &Calling) {
    let is_other = |address: &&String| observation.nodes.iter().all(|node| node.address != **address);
    let foreign = observation.nodes.iter().filter(|node| node.is_foreign).map(|node| &node.address);
    let addresses = Vec::from_iter(given.iter().filter(is_other).chain(foreign).cloned());
    for (address, process) in addresses.iter().zip(in_parallel(&addresses, |address| query_process(address, calling))) {
        let process = match process {
            Ok(process) => process,
            Err(error) if is_closed(&error) => {
                observation.unusable.push(why(address, &error, calling));
                continue;
            }
            Err(_) => {
                observation.silent.push(address.clone());
                continue;
            }
        };
        let is_learner =
            !observation.is_foreign(&process) && process.status.log.as_ref().is_some_and(|log| log.learner);
        if is_learner && let Ok(Err(reason)) = quick_client(address, calling).readiness() {
            observation.unusable.push(format!("learner {} at {address} is not ready ({reason})", process.status.node));
        }
        // One node may have several addresses.
        let identity = |status: &NodeStatus| (status.node, status.address.clone(), status.cluster_id.clone());
        if observation.processes.iter().all(|known| identity(&known.status) != identity(&process.status)) {
            observation.processes.push(process);
        }
    }
}

fn metrics(member: &Member) -> Metrics {
    Metrics(member.quick.get("/metrics").unwrap_or_else(|error| {
        debug!("cannot fetch metrics from {}: {error}", member.address);
        String::new()
    }))
}

fn query(member: &Member) -> Result<NodeReport, CallError> {
    let version: Version = member.quick.call("synod.version", &())?;
    let version = version.synod.parse::<Release>().map_err(|error| CallError::Garbled(error.to_string()))?;
    let (asked, wall) = (Instant::now(), SystemTime::now());
    // Request the status of one named instance, so that the response omits the values of all other instances.
    let status: NodeStatus = member.quick.call("status", &(Instance::default(),))?;
    let took = asked.elapsed();
    let metrics = metrics(member);
    let clock = clock_offset(&status, &metrics, wall, took);
    let not_ready = member.quick.readiness().unwrap_or_else(|error| Err(format!("its /readyz failed: {error}"))).err();
    Ok(NodeReport { status, version, metrics, before: Metrics::default(), clock, not_ready })
}

/// Estimates the clock offset from the node's start time and uptime. `wall` is the local time of the request, and
/// `took` its round trip.
fn clock_offset(status: &NodeStatus, metrics: &Metrics, wall: SystemTime, took: Duration) -> Option<Clock> {
    let theirs = metrics.get("process_start_time_seconds")? + status.uptime_ms as f64 / 1000.0;
    let margin = took.as_secs_f64() / 2.0;
    let ours = wall.duration_since(UNIX_EPOCH).ok()?.as_secs_f64() + margin;
    Some(Clock { ahead: theirs - ours, margin })
}
