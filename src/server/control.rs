//! Lab control for the shell and the web page: play a [`race`], restart the nodes, crash a node and start it again.
//!
//! Everything goes through the nodes' public methods. It therefore works wherever the nodes are reachable, runs with
//! the caller's permissions, and behaves the same in the shell and on the page.

pub mod race;
#[doc(hidden)]
pub mod scenario;

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod_protocol::types::{Instance, NodeId};

use crate::api::{ProcessState, RestartOptions, Restarted, Status};
use crate::rpc::client::CallError;
use crate::rpc::xray::acceptors;

/// How long the nodes may take for a step.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long to wait for what need not happen, such as the end of an election.
const MOMENT: Duration = Duration::from_secs(2);
/// The first and the longest pause between two looks at the nodes.
const POLL: [Duration; 2] = [Duration::from_micros(300), Duration::from_millis(4)];

/// A way to call the nodes of a lab.
pub trait Nodes: Sync {
    /// The members and the other nodes that a restart must reach, in ascending order.
    fn all(&self) -> Vec<NodeId>;

    /// Calls a method. None takes longer than the start of a node.
    ///
    /// # Errors
    /// Those of any client; [`CallError::Unreachable`] means that the node is down.
    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError>;
}

/// Why something was not done. The texts are for people, and say what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request does not fit the cluster.
    #[error("{0}")]
    Usage(String),
    /// The state of the lab does not allow it.
    #[error("{0}")]
    Refused(String),
    /// Too few nodes are up; nothing was done.
    #[error("{0}")]
    Unavailable(String),
    /// It has begun, and did not end.
    #[error("{0}")]
    Unknown(String),
    /// The call of a node failed.
    #[error("node {0}: {1}")]
    Call(NodeId, #[source] CallError),
}

/// What a restart deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// What was promised, accepted and decided. Keys, files, boards and locks stay.
    Agreement,
    /// Everything.
    All,
}

/// Restarts all nodes that are up; the others follow when they are started. Returns a line for each node, and a last one
/// that sums up.
///
/// # Errors
/// No node is up, or one refuses or does not answer; the others are restarted all the same.
pub fn restart(nodes: &impl Nodes, scope: Scope) -> Result<Vec<String>, Error> {
    let options = RestartOptions { all: scope == Scope::All };
    let restarted: BTreeMap<NodeId, Restarted> = call_all(nodes, "restart", &(options,))?;
    if restarted.is_empty() {
        return Err(Error::Unavailable("unavailable: no node is reachable; nothing was reset".to_owned()));
    }
    settled(nodes)?;
    if scope == Scope::Agreement {
        // Without a leader the restart is done all the same.
        poll(MOMENT, || Ok(has_elected(&statuses(nodes)?).then_some(())))?;
    }
    let line = |node: NodeId| match restarted.get(&node) {
        Some(answer) => answer.message.clone(),
        None => format!("Node on port {node} is down; it will be reset when it is started."),
    };
    let mut lines: Vec<String> = nodes.all().into_iter().map(line).collect();
    let which = if restarted.len() == lines.len() { "" } else { " that are up" };
    lines.push(format!("All nodes{which} are restarted and their states reset."));
    Ok(lines)
}

/// Heals all links and opens all gates of the nodes that are up.
pub(crate) fn end_faults(nodes: &impl Nodes) -> Result<(), Error> {
    let call = |method| call_all::<IgnoredAny>(nodes, method, &()).map(drop);
    ["lab.link.heal", "lab.gate.clear"].into_iter().try_for_each(call)
}

/// Has the nodes' parent kill a node. Returns a sentence for people.
///
/// # Errors
/// The node is down, or the last one that is up; or neither a shell nor `synod up` has started the nodes.
pub fn crash(nodes: &impl Nodes, node: NodeId) -> Result<String, Error> {
    ask_parent(nodes, "lab.node.crash", node).map(|()| crashed(node))
}

/// Has the nodes' parent start a node, and waits until that answers. Returns a sentence for people.
///
/// # Errors
/// The node is up or does not start, no other node is up, or neither a shell nor `synod up` has started the nodes.
pub fn start(nodes: &impl Nodes, node: NodeId) -> Result<String, Error> {
    ask_parent(nodes, "lab.node.start", node).map(|()| started(nodes, node))
}

/// What to say of a node that was killed.
#[must_use]
pub fn crashed(node: NodeId) -> String {
    format!("Node {node} was killed. Its promises and accepted values are durable.")
}

/// What to say of a node that was started again. It first gives the node a moment to hear of a restart that it has missed,
/// because until then it answers with the old decision.
#[must_use]
pub fn started(nodes: &impl Nodes, node: NodeId) -> String {
    // A node that is cut off hears nothing, and is up all the same.
    _ = poll(MOMENT, || Ok(have_same_restart(&statuses(nodes)?).then_some(())));
    format!("Node {node} is up again.")
}

fn ask_parent(nodes: &impl Nodes, method: &str, node: NodeId) -> Result<(), Error> {
    let mut all = nodes.all();
    // The node itself comes last: once it is killed, it cannot answer.
    all.sort_by_key(|asked| *asked == node);
    for asked in all {
        match nodes.call::<_, ProcessState>(asked, method, &(node,)) {
            Err(CallError::Unreachable(_)) => {}
            answer => return answer.map(|_| ()).map_err(|error| Error::Call(asked, error)),
        }
    }
    let text = "unavailable: no node is reachable; nothing was done; only the shell that launched them can start one";
    Err(Error::Unavailable(text.to_owned()))
}

/// Calls all nodes at once, and returns the answers of those that are up.
fn call_all<T: DeserializeOwned + Send>(
    nodes: &impl Nodes,
    method: &str,
    params: &(impl Serialize + Sync),
) -> Result<BTreeMap<NodeId, T>, Error> {
    thread::scope(|scope| {
        let start = |node| (node, thread::Builder::new().spawn_scoped(scope, move || nodes.call(node, method, params)));
        let calls: Vec<_> = nodes.all().into_iter().map(start).collect();
        let answers = calls.into_iter().filter_map(|(node, call)| match call.ok().and_then(|call| call.join().ok()) {
            Some(Ok(answer)) => Some(Ok((node, answer))),
            Some(Err(CallError::Unreachable(_))) => None,
            Some(Err(error)) => Some(Err(Error::Call(node, error))),
            None => Some(Err(Error::Unknown(format!("cannot start a thread to call node {node}; try again")))),
        });
        answers.collect()
    })
}

/// The state of each node that is up, with the instance `default`.
fn statuses(nodes: &impl Nodes) -> Result<BTreeMap<NodeId, Status>, Error> {
    call_all(nodes, "status", &(Instance::default(),))
}

/// The same, once the acceptors have heard of each other's restarts and resets.
fn settled(nodes: &impl Nodes) -> Result<BTreeMap<NodeId, Status>, Error> {
    let text = "timed out waiting for the last restart or reset to reach all nodes; run 'restart'";
    poll(PATIENCE, || Ok(Some(statuses(nodes)?).filter(have_same_restart)))?
        .ok_or_else(|| Error::Unknown(text.to_owned()))
}

fn have_same_restart(statuses: &BTreeMap<NodeId, Status>) -> bool {
    // Other nodes, such as removed members, receive no messages.
    let acceptors = acceptors(statuses.values()).iter().filter_map(|node| statuses.get(node));
    let counts = acceptors.map(|status| (status.generation, status.restarts, status.resets.unwrap_or(0)));
    counts.collect::<BTreeSet<_>>().len() <= 1
}

/// Whether all nodes that hear a majority name one leader.
fn has_elected(statuses: &BTreeMap<NodeId, Status>) -> bool {
    let voters = statuses.values().filter_map(|status| status.log.as_ref()).filter(|log| log.eligible);
    let leaders: BTreeSet<_> = voters.map(|log| log.leader.zip(log.epoch)).collect();
    leaders.len() <= 1 && !leaders.contains(&None)
}

/// Looks until there is a result; `None` if the time is up.
fn poll<T>(patience: Duration, mut look: impl FnMut() -> Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    let (deadline, [mut pause, longest]) = (Instant::now() + patience, POLL);
    loop {
        let found = look()?;
        if found.is_some() || Instant::now() > deadline {
            return Ok(found);
        }
        thread::sleep(pause);
        pause = longest.min(2 * pause);
    }
}
