//! The calls that scenarios make: clients' writes, faults, and waiting for the nodes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_lab::topics::NodeState;
use synod_lab::trace::Name;
use synod_protocol::faults::{FaultKind, UNAVAILABLE};
use synod_protocol::types::NodeId;
// A JSON value would not do: a number beyond 32 bits arrives as a double, which only the codec reads as an integer.
use synod_xmlrpc::Value as Response;

use crate::control::{self, Error, Nodes};
use crate::rpc::client::CallError;
use crate::rpc::topics::States;

/// How long the nodes may take to reach an expected state.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
/// Faults and the recording end after this time, even if the scenario's process is killed.
pub(super) const TTL_MS: u32 = 60_000;
/// The deadline of a call that is not expected to finish.
pub(super) const SHORT_MS: u32 = 400;

/// The state of each node that is up.
pub(super) type Cluster = BTreeMap<NodeId, NodeState>;

/// [`Nodes`] as a trait object, so that the scripts need no type parameter.
trait AnyNodes: Sync {
    fn call_any(&self, node: NodeId, method: &str, params: &Value) -> Result<Response, CallError>;
}

impl<N: Nodes> AnyNodes for N {
    fn call_any(&self, node: NodeId, method: &str, params: &Value) -> Result<Response, CallError> {
        if params.is_null() { self.call(node, method, &()) } else { self.call(node, method, params) }
    }
}

/// The members of a lab, in ascending order.
#[derive(Clone)]
pub(super) struct Lab<'a> {
    nodes: &'a dyn AnyNodes,
    pub(super) members: Vec<NodeId>,
    interrupted: &'a AtomicBool,
}

impl Nodes for Lab<'_> {
    fn all(&self) -> Vec<NodeId> {
        self.members.clone()
    }

    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError> {
        let response = self.nodes.call_any(node, method, &json!(params))?;
        T::deserialize(response).map_err(|error| UNAVAILABLE.fault(format!("unexpected response: {error}")).into())
    }
}

/// A write to the log. It has a request ID, so it is applied once, however often it is sent.
pub(super) struct Write {
    method: &'static str,
    arguments: Value,
    options: Value,
}

impl Write {
    pub(super) fn new(method: &'static str, arguments: Value) -> Self {
        let request = format!("scenario-{:x}/1", getrandom::u64().unwrap_or_default());
        Self { method, arguments, options: json!({ "request": request }) }
    }

    pub(super) fn option(mut self, option: &str, value: impl Into<Value>) -> Self {
        self.options[option] = value.into();
        self
    }
}

impl<'a> Lab<'a> {
    pub(super) fn new(nodes: &'a impl Nodes, members: Vec<NodeId>, interrupted: &'a AtomicBool) -> Self {
        Self { nodes, members, interrupted }
    }

    pub(super) fn rpc(&self, node: NodeId, method: &str, params: Value) -> Result<Value, Error> {
        self.call(node, method, &params).map_err(|error| Error::Call(node, error))
    }

    pub(super) fn send_once(&self, node: NodeId, write: &Write) -> Result<Value, Error> {
        let params = write.arguments.as_array().into_iter().flatten().chain([&write.options]);
        self.rpc(node, write.method, params.cloned().collect())
    }

    /// Sends a write until it has an outcome, as a client would. `None` means that the service has refused it.
    pub(super) fn try_write(&self, node: NodeId, write: &Write) -> Result<Option<Value>, Error> {
        match self.write(node, write) {
            Err(Error::Call(_, CallError::Fault(_))) => Ok(None),
            result => result.map(Some),
        }
    }

    /// Like [`Self::try_write`], but a refusal is an error.
    pub(super) fn write(&self, node: NodeId, write: &Write) -> Result<Value, Error> {
        self.poll(write.method, || match self.send_once(node, write) {
            Err(error) if is_unavailable(&error) || is_indefinite(&error) => Ok(None),
            result => result.map(Some),
        })
    }

    pub(super) fn states(&self) -> Result<Cluster, Error> {
        let responses: BTreeMap<NodeId, States> = control::call_all(self, "lab.state", &())?;
        Ok(responses.into_iter().map(|(node, states)| (node, states.now)).collect())
    }

    /// Waits until the nodes that are up satisfy a condition.
    pub(super) fn wait(&self, what: &str, holds: impl Fn(&Cluster) -> bool) -> Result<Cluster, Error> {
        self.poll(what, || Ok(Some(self.states()?).filter(&holds)))
    }

    pub(super) fn poll<T>(&self, what: &str, mut check: impl FnMut() -> Result<Option<T>, Error>) -> Result<T, Error> {
        let began = Instant::now();
        while began.elapsed() < STEP_TIMEOUT {
            if self.interrupted.load(Ordering::Relaxed) {
                return Err(Error::Unknown("the scenario was interrupted; 'status' shows the nodes".to_owned()));
            }
            if let Some(found) = check()? {
                return Ok(found);
            }
            thread::sleep(POLL);
        }
        Err(Error::Unknown(format!("timed out waiting for {what}; stop other clients, and play the scenario again")))
    }

    /// Holds one kind of message from a node to some others.
    pub(super) fn hold(&self, method: Name, from: NodeId, to: &[NodeId]) -> Result<(), Error> {
        let mut others = to.iter().filter(|to| **to != from);
        others.try_for_each(|to| self.rpc(from, "lab.gate.hold", json!([method.as_str(), to, TTL_MS])).map(drop))
    }

    /// Waits until a gate holds a message.
    pub(super) fn wait_until_held(&self, method: Name, from: NodeId, to: NodeId) -> Result<(), Error> {
        let held = || self.rpc(from, "lab.gate.wait", json!([method.as_str(), to, 1, SHORT_MS]));
        self.poll(method.as_str(), || Ok((held()?["held"] != 0).then_some(())))
    }

    /// Opens the gates for one kind of message from a node to some others.
    pub(super) fn open(&self, method: Name, from: NodeId, to: &[NodeId]) -> Result<(), Error> {
        to.iter().try_for_each(|&to| {
            // Empty the gate first, so that no retransmission overtakes its original.
            self.let_through(method, from, to)?;
            self.rpc(from, "lab.gate.release", json!([method.as_str(), to])).map(drop)
        })
    }

    /// Sends the messages that a gate holds, and leaves it closed.
    pub(super) fn let_through(&self, method: Name, from: NodeId, to: NodeId) -> Result<(), Error> {
        self.rpc(from, "lab.gate.release", json!([method.as_str(), to, i32::MAX])).map(drop)
    }

    pub(super) fn cut(&self, from: NodeId, to: NodeId) -> Result<(), Error> {
        self.rpc(from, "lab.link.cut", json!([to, TTL_MS])).map(drop)
    }

    pub(super) fn others(&self, excluded: &[NodeId]) -> Vec<NodeId> {
        self.members.iter().copied().filter(|node| !excluded.contains(node)).collect()
    }

    pub(super) fn highest(&self) -> NodeId {
        self.members[self.members.len() - 1]
    }

    /// The size of the largest minority.
    pub(super) fn minority(&self) -> usize {
        (self.members.len() - 1) / 2
    }
}

pub(super) fn is_unavailable(error: &Error) -> bool {
    matches!(error, Error::Call(_, CallError::Fault(fault)) if fault.code == UNAVAILABLE.code)
}

pub(super) fn is_indefinite(error: &Error) -> bool {
    let Error::Call(_, CallError::Fault(fault)) = error else { return false };
    FaultKind::of_code(fault.code).is_some_and(|kind| !kind.definite)
}
