//! A method's implementation returns a [`Plan`]: the requests to make to the protocols, and how to handle their results.
//! A plan is independent of threads and connections, so its runner may block for the result or respond later.

use core::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use synod_api::acl::Rule;
use synod_api::faults::{BAD_OPTION, CHANGING, DISK_FULL, NO_MEMBER, RESTARTED, START_NODES, UNAVAILABLE, UNKNOWN};
use synod_api::method::{DEFAULT_DEADLINE, Definition, MAX_DEADLINE};
use synod_api::types::{Instance, NodeId};
use synod_protocol::Out;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::host::Host;
use synod_protocol::method::TICK;
use synod_protocol::registry::Registered;
use synod_protocol::strong::Failure;
use synod_xmlrpc::Fault;

use super::slots::Slot;

/// A method that can be called.
pub trait Method: Definition {
    /// The data about the node that the method needs.
    type Node;

    /// Returns the call's plan, or a fault if the call is refused.
    fn start(self, node: &Self::Node, caller: &Caller<'_>) -> Result<Plan<Self::Answer>, Fault>;
}

/// The data about a node that the protocols' methods need.
#[derive(Debug, Clone, Copy)]
pub struct NodeInfo {
    /// The node's ID.
    pub id: NodeId,
    /// A random number generated at process start, for unique names.
    pub process: u64,
    /// The address on which the node listens.
    pub address: SocketAddr,
    /// Whether the node belongs to a lab.
    pub lab: bool,
}

/// The caller of a method.
#[derive(Debug, Clone, Copy, Default)]
pub struct Caller<'a> {
    /// The caller's user name; `None` if callers have no credentials.
    pub name: Option<&'a str>,
    /// The caller's access rules; `None` if the caller is unrestricted.
    pub rules: Option<&'a Arc<[Rule]>>,
}

/// The continuation of a plan after a [`ClientRequest`]. It gets the host's current state, except after
/// [`ClientRequest::Propose`].
pub(super) type Then<A> = Box<dyn FnOnce(Option<&Host>, ClientResult) -> Plan<A> + Send>;

/// The remaining steps of a call.
#[allow(missing_docs, reason = "a variant describes its fields")]
pub enum Plan<A> {
    /// Completes the call with this result.
    Answer(Result<A, Fault>),
    /// Makes a request that involves other nodes, with a deadline in ticks, and continues with its result.
    Ask { ask: ClientRequest, deadline_ticks: u64, then: Then<A> },
    /// Changes this node's state without involving other nodes. The response is sent once all records are saved. If the
    /// disk is full, the change has no effect, and `disk_full_result` provides the result instead.
    Act { act: MutateFn<A>, disk_full_result: Box<Self> },
    /// Reads this node's saved state.
    Look(Read<A>),
    /// Waits for up to `ticks`. The watcher checks the state after every change of the topic, until it returns the next
    /// plan.
    Watch { topic: Topic, ticks: u64, watcher: Box<dyn Watcher<A>> },
    /// Reserves a slot, which generates request IDs for a call without one, and passes it to the function.
    WithSlot(Box<dyn FnOnce(Slot) -> Self + Send>),
    /// Runs the first plan in the background, and the second for the caller.
    Beside(Box<Plan<()>>, Box<Self>),
    /// Runs a slow function in a thread that may block.
    Wait(Wait<A>),
}

/// The changes that a call waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Topic {
    /// Keys with one of these prefixes.
    Keys(Vec<String>),
    /// The replicated board.
    Board,
    /// The queue of the lock with this name.
    Lock(String),
    /// The protocols of the registry, which have no leader.
    Registry,
    /// The leader.
    Leader,
    /// The decision of a Paxos instance.
    Instance(Instance),
}

/// Changes the node's state, and emits the records to save.
pub(super) type MutateFn<A> = Box<dyn FnOnce(&mut Host, &mut Out) -> Result<A, Fault> + Send>;

/// Reads the node's state.
pub(super) type Read<A> = Box<dyn FnOnce(&Host) -> Result<A, Fault> + Send>;

/// Runs in a thread that may block.
pub(super) type Wait<A> = Box<dyn FnOnce() -> Result<A, Fault> + Send>;

/// A call that waits for a change. The runner never calls two of its methods concurrently.
pub trait Watcher<A>: Send {
    /// Returns the next plan, or `None` if the call must keep waiting. If `is_last` is set, it must return a plan.
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<A>>;

    /// Whether the runner must call [`Watcher::cancel`] if the caller disconnects.
    fn is_cancellable(&self) -> bool {
        false
    }

    /// Returns the plan that cleans up after a caller that has disconnected. The runner may still call `check`
    /// afterwards.
    fn cancel(&mut self) -> Plan<()> {
        Plan::Answer(Ok(()))
    }
}

impl<A, F: FnMut(&Host, bool) -> Option<Plan<A>> + Send> Watcher<A> for F {
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<A>> {
        self(host, is_last)
    }
}

impl<A> Plan<A> {
    /// Makes a request to the protocols, and passes its result to `then`. Unlike in `Plan::Ask`, `then` does not get
    /// the host.
    pub(super) fn ask(
        ask: ClientRequest,
        deadline_ticks: u64,
        then: impl FnOnce(ClientResult) -> Self + Send + 'static,
    ) -> Self {
        Self::Ask { ask, deadline_ticks, then: Box::new(|_, done| then(done)) }
    }

    /// Makes a request to the registered protocol `P`. `then` gets its result, or `None` if the node was restarted.
    pub(super) fn ask_protocol<P: Registered>(
        node_info: &NodeInfo,
        ask: ClientRequest,
        deadline_ticks: u64,
        then: impl FnOnce(Option<P::Done>) -> Result<A, Fault> + Send + 'static,
    ) -> Self {
        let node_info = *node_info;
        Self::ask(ask, deadline_ticks, move |done| {
            Self::Answer(match done {
                ClientResult::Applied { result: Err(Failure::Overloaded), .. } => {
                    Err(failed(&node_info, &Failure::Overloaded, "nothing was written"))
                }
                done => then(done.of::<P>()),
            })
        })
    }

    /// Runs `check` after every change of the topic: see [`Watcher::check`].
    pub(super) fn watch(
        topic: Topic,
        ticks: u64,
        check: impl FnMut(&Host, bool) -> Option<Self> + Send + 'static,
    ) -> Self {
        Self::Watch { topic, ticks, watcher: Box::new(check) }
    }

    /// Unwraps a plan; a fault becomes a plan that responds with it.
    pub(super) fn or_fault(plan: Result<Self, Fault>) -> Self {
        plan.unwrap_or_else(|fault| Self::Answer(Err(fault)))
    }

    /// Changes the state, or reports that the disk is full.
    pub(super) fn act(
        node: NodeId,
        act: impl FnOnce(&mut Host, &mut Out) -> Result<A, Fault> + Send + 'static,
    ) -> Self {
        let full = disk_full(node, "nothing was changed");
        Self::Act { act: Box::new(act), disk_full_result: Box::new(Self::Answer(Err(full))) }
    }
}

/// The fault for a call that had no effect because a node's disk is full.
pub(crate) fn disk_full(node: NodeId, nothing: &str) -> Fault {
    DISK_FULL.fault(format!(
        "disk full: {node} has no free disk space; {nothing}; free some there, and it resumes automatically"
    ))
}

/// Converts a duration to ticks, rounded up so that no call times out early.
pub(super) fn ticks(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis().div_ceil(TICK.as_millis())).unwrap_or(u64::MAX)
}

/// The option `deadline_ms`, in ticks.
pub(super) fn deadline(ms: Option<u32>) -> Result<u64, Fault> {
    let deadline = ms.map_or(DEFAULT_DEADLINE, |ms| Duration::from_millis(ms.into()));
    if deadline > MAX_DEADLINE {
        return Err(BAD_OPTION.fault("deadline_ms must be at most 60000; nothing was done"));
    }
    Ok(ticks(deadline))
}

/// The parameter `timeout_ms`, in ticks.
pub(super) fn timeout(ms: u32) -> Result<u64, Fault> {
    let timeout = Duration::from_millis(ms.into());
    if timeout > MAX_DEADLINE { Err(BAD_OPTION.fault("timeout_ms must be at most 60000")) } else { Ok(ticks(timeout)) }
}

/// Runs plans with any result type.
pub trait Runner {
    /// The value that `run` returns at once, possibly before the plan has completed.
    type Started;

    /// Runs this plan.
    fn run<A: Serialize + Send + 'static>(self, plan: Result<Plan<A>, Fault>) -> Self::Started;
}

/// The fault for a failed request. If the failure is definite, the message includes the text `nothing`, such as
/// "nothing was written".
pub(super) fn failed(node_info: &NodeInfo, failure: &Failure, nothing: &str) -> Fault {
    let NodeInfo { id, address, .. } = node_info;
    match failure {
        Failure::Unavailable { leader } => {
            let leader =
                leader.map_or_else(|| "has no leader".to_owned(), |leader| format!("got no response from {leader}"));
            UNAVAILABLE.fault(format!("unavailable: {id} {leader}; {nothing}; {START_NODES}, or retry"))
        }
        Failure::NoMember => NO_MEMBER.fault(format!(
            "{id} is not a member of the cluster as far as it knows, so it has no leader; {nothing}; call a member, or \
             add this node through one: cluster.add({id}, '{address}')"
        )),
        Failure::Older { node } => UNAVAILABLE.fault(format!(
            "not supported yet: {node} is down or runs an earlier version of Synod; {nothing}; start or upgrade that \
             node, and retry"
        )),
        Failure::NoRoom { node } => disk_full(*node, nothing),
        Failure::Overloaded => UNAVAILABLE
            .fault(format!("unavailable: {id} has too many writes in flight; {nothing}; send fewer at once, or retry")),
        // Only a membership change can fail with `Unchanged`. The membership methods produce more detailed messages
        // themselves.
        Failure::Unchanged(_) => CHANGING.fault("the membership was not changed"),
        Failure::Unknown => UNKNOWN.fault(format!(
            "outcome unknown: {id} passed the write to a leader that did not respond; it may have been applied; read \
             to check, or retry with the same request ID, which applies it exactly once"
        )),
        Failure::Restarted => RESTARTED.fault(format!("{id} was restarted during the call; the outcome is unknown")),
    }
}
