//! Lab control for the shell and the web page: play a [`race`], restart the nodes, crash a node and start it again.
//!
//! Everything goes through the nodes' public methods. It therefore works wherever the nodes are reachable, runs with
//! the caller's permissions, and behaves the same in the shell and on the page.

pub mod network;
pub mod race;
pub mod scenario;

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod_protocol::types::{Instance, NodeId};

use crate::api::{ProcessState, RestartOptions, Restarted, Status};
use crate::rpc::client::CallError;
use crate::rpc::restart::{confirmation, has_elected};
use crate::rpc::xray::acceptors;

/// The timeout of one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for optional conditions, such as the end of an election.
const BRIEF_TIMEOUT: Duration = Duration::from_secs(2);
/// The initial and the maximum polling interval.
const POLL: [Duration; 2] = [Duration::from_micros(300), Duration::from_millis(4)];

/// A way to call the nodes of a lab.
pub trait Nodes: Sync {
    /// The members and the other nodes that a restart must reach, in ascending order.
    fn all(&self) -> Vec<NodeId>;

    /// Calls a method. The slowest one waits for a node to start.
    ///
    /// # Errors
    /// Those of any client; [`CallError::Unreachable`] means that the node is down.
    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError>;
}

/// Why a lab operation failed. The messages are for users, and include the remedy.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is invalid for this cluster.
    #[error("{0}")]
    Usage(String),
    /// The state of the lab does not allow it.
    #[error("{0}")]
    Refused(String),
    /// Too few nodes are up; nothing was done.
    #[error("{0}")]
    Unavailable(String),
    /// The operation started, and its outcome is unknown.
    #[error("{0}")]
    Unknown(String),
    /// A call to a node failed.
    #[error("node {0}: {1}")]
    Call(NodeId, #[source] CallError),
}

/// The state that a restart deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The promises, accepted values and learned values of Paxos. Keys, files, boards and locks are kept.
    Agreement,
    /// All state.
    All,
}

/// Restarts all nodes that are up; the others follow when they are started. Returns a line for each node, and a summary
/// line.
///
/// # Errors
/// No node is up, or one refuses; the others are still restarted.
pub fn restart(nodes: &impl Nodes, scope: Scope) -> Result<Vec<String>, Error> {
    let options = RestartOptions { all: scope == Scope::All, only_default: false };
    let (mut restarted, mut unreached, mut failures) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    // A node that hangs must not get the call, because it would restart the lab whenever it continues.
    for (node, version) in call_each::<IgnoredAny>(nodes, "synod.version", &()) {
        // One call restarts all nodes, except those that the called node does not know.
        if restarted.contains(&node) {
            continue;
        }
        let call = |_| nodes.call(node, "restart", &(options,)).map_err(|error| Error::Call(node, error));
        match version.and_then(call) {
            Ok(result @ Restarted { .. }) => {
                restarted.extend(result.restarted.into_iter().chain([node]));
                unreached.extend(result.unreached);
            }
            Err(Error::Call(_, CallError::Unreachable(_))) => {}
            Err(error) => _ = failures.insert(node, error),
        }
    }
    // A node that the restart has not reached follows it later, as a node that is down does.
    failures.retain(|node, _| !restarted.contains(node));
    let silent = BTreeSet::from_iter(failures.extract_if(.., |node, _| unreached.contains(node)).map(|(node, _)| node));
    failures.into_values().next().map_or(Ok(()), Err)?;
    let (all, nodes) = (nodes.all(), &Except(nodes, &silent));
    if restarted.is_empty() {
        return Err(Error::Unavailable("unavailable: no node is reachable; nothing was reset".to_owned()));
    }
    // The called node has healed the links and waited for the nodes that it knows. The shell may know further nodes.
    network::heal(nodes)?;
    agreed_statuses(nodes)?;
    if scope == Scope::Agreement {
        // Wait briefly for a leader. Ignore the result, because the restart has succeeded even if no leader is elected.
        poll(BRIEF_TIMEOUT, || {
            Ok(has_elected(statuses(nodes)?.values().filter_map(|it| it.log.as_ref())).then_some(()))
        })?;
    }
    let line = |node: NodeId| match restarted.contains(&node) {
        true => confirmation(node),
        false if silent.contains(&node) => {
            format!("Node on port {node} does not respond; it will be reset when it does.")
        }
        false => format!("Node on port {node} is down; it will be reset when it is started."),
    };
    let mut lines: Vec<String> = all.iter().copied().map(line).collect();
    let which = match all.iter().all(|node| restarted.contains(node)) {
        true => "",
        false if silent.is_empty() => " that are up",
        false => " that respond",
    };
    lines.push(format!("All nodes{which} are restarted and their states reset."));
    Ok(lines)
}

/// The nodes of a lab without some of them.
struct Except<'a, N>(&'a N, &'a BTreeSet<NodeId>);

impl<N: Nodes> Nodes for Except<'_, N> {
    fn all(&self) -> Vec<NodeId> {
        self.0.all().into_iter().filter(|node| !self.1.contains(node)).collect()
    }

    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError> {
        self.0.call(node, method, params)
    }
}

/// Heals all links and opens all gates.
pub(crate) fn end_faults(nodes: &impl Nodes) -> Result<(), Error> {
    network::heal(nodes)?;
    call_all::<IgnoredAny>(nodes, "lab.gate.clear", &()).map(drop)
}

/// Kills a node through the lab's parent process. Returns a message for the user.
///
/// # Errors
/// The node is down, or is the last one up; or the nodes were not started by a shell or `synod up`.
pub fn crash(nodes: &impl Nodes, node: NodeId) -> Result<String, Error> {
    call_parent(nodes, "lab.node.crash", node).map(|()| crashed(node))
}

/// Starts a node through the lab's parent process, and waits until the node responds. Returns a message for the user.
///
/// # Errors
/// The node is up or does not start, no other node is up, or neither a shell nor `synod up` has started the nodes.
pub fn start(nodes: &impl Nodes, node: NodeId) -> Result<String, Error> {
    call_parent(nodes, "lab.node.start", node).map(|()| started(nodes, node))
}

/// The message that reports a killed node.
#[must_use]
pub fn crashed(node: NodeId) -> String {
    format!("Node {node} was killed. Its promises and accepted values are durable.")
}

/// Returns the message that reports a started node. First waits briefly until the node has learned of any lab restart
/// that it missed while it was down. Until then the node would still return the value chosen before that restart.
#[must_use]
pub fn started(nodes: &impl Nodes, node: NodeId) -> String {
    // Ignore a timeout: a partitioned node never learns of the restart, but it has still started.
    _ = poll(BRIEF_TIMEOUT, || Ok(have_same_restart(&statuses(nodes)?).then_some(())));
    format!("Node {node} is up again.")
}

fn call_parent(nodes: &impl Nodes, method: &str, node: NodeId) -> Result<(), Error> {
    let mut all = nodes.all();
    // Send the request through the target node only if all others fail, because a killed node cannot respond.
    all.sort_by_key(|via| *via == node);
    for via in all {
        match nodes.call::<_, ProcessState>(via, method, &(node,)) {
            Err(CallError::Unreachable(_)) => {}
            answer => return answer.map(|_| ()).map_err(|error| Error::Call(via, error)),
        }
    }
    let text = "unavailable: no node is reachable; nothing was done; only the shell that launched them can start one";
    Err(Error::Unavailable(text.to_owned()))
}

/// Calls all nodes concurrently, and returns the responses of those that are up.
fn call_all<T: DeserializeOwned + Send>(
    nodes: &impl Nodes,
    method: &str,
    params: &(impl Serialize + Sync),
) -> Result<BTreeMap<NodeId, T>, Error> {
    let results = call_each(nodes, method, params).into_iter();
    let results = results.filter(|(_, result)| !matches!(result, Err(Error::Call(_, CallError::Unreachable(_)))));
    results.map(|(node, result)| Ok((node, result?))).collect()
}

/// Calls all nodes concurrently, and returns each one's result.
fn call_each<T: DeserializeOwned + Send>(
    nodes: &impl Nodes,
    method: &str,
    params: &(impl Serialize + Sync),
) -> BTreeMap<NodeId, Result<T, Error>> {
    thread::scope(|scope| {
        let start = |node| (node, thread::Builder::new().spawn_scoped(scope, move || nodes.call(node, method, params)));
        let calls: Vec<_> = nodes.all().into_iter().map(start).collect();
        let results = calls.into_iter().map(|(node, call)| match call.ok().and_then(|call| call.join().ok()) {
            Some(result) => (node, result.map_err(|error| Error::Call(node, error))),
            None => (node, Err(Error::Unknown(format!("cannot start a thread to call node {node}; try again")))),
        });
        results.collect()
    })
}

/// Fetches the status of each running node, including its state of the instance `default`.
fn statuses(nodes: &impl Nodes) -> Result<BTreeMap<NodeId, Status>, Error> {
    call_all(nodes, "status", &(Instance::default(),))
}

/// Like [`statuses`], but waits until the acceptors agree on the last restart and reset.
fn agreed_statuses(nodes: &impl Nodes) -> Result<BTreeMap<NodeId, Status>, Error> {
    let text = "timed out waiting for the last restart or reset to reach all nodes; run 'restart'";
    poll(STEP_TIMEOUT, || Ok(Some(statuses(nodes)?).filter(have_same_restart)))?
        .ok_or_else(|| Error::Unknown(text.to_owned()))
}

fn have_same_restart(statuses: &BTreeMap<NodeId, Status>) -> bool {
    // Compare only the acceptors. Other nodes, such as removed members, receive no messages and would never catch up.
    let acceptors = acceptors(statuses.values()).iter().filter_map(|node| statuses.get(node));
    let counts = acceptors.map(|status| (status.generation, status.restarts, status.resets));
    counts.collect::<BTreeSet<_>>().len() <= 1
}

/// Polls until there is a result; `None` on timeout.
fn poll<T>(timeout: Duration, mut check: impl FnMut() -> Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    let (deadline, [mut pause, longest]) = (Instant::now() + timeout, POLL);
    loop {
        let found = check()?;
        if found.is_some() || Instant::now() > deadline {
            return Ok(found);
        }
        thread::sleep(pause);
        pause = longest.min(2 * pause);
    }
}

fn numbers(nodes: &[NodeId]) -> Vec<u32> {
    nodes.iter().map(|node| node.number()).collect()
}
