//! The page's calls to nodes: in process to this node, over HTTP to the others, always through the public methods.
//!
//! The page therefore shows and does nothing that XML-RPC does not allow, and the same roles apply. Calls to other
//! nodes carry the user's credentials. For a user who presented a certificate, this node sends the cluster secret with
//! the user's name.
//!
//! Each call looks up the current members, so the page follows membership changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_protocol::faults::NO_MEMBER;
use synod_protocol::types::{Instance, NodeId};
use synod_xmlrpc::{self as xmlrpc, Fault, Limits};

use crate::api::Status;
use crate::control;
use crate::rpc::access::Principal;
use crate::rpc::client::{CallError, Calling, Client};
use crate::rpc::handle::Handle;
use crate::rpc::service::Service;

/// The timeout of a call to another node. It is short, since a user waits for the page.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of slow calls. It exceeds the deadline of a proposal.
const LONG_TIMEOUT: Duration = Duration::from_secs(15);

/// The user of the page.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub(super) principal: Principal,
    /// The `Authorization` header for calls to other nodes.
    pub(super) authorization: Option<String>,
}

/// All nodes that this node has connections to.
pub(super) struct Nodes {
    pub(super) handle: Arc<Handle>,
    service: Arc<Service>,
    calling: Calling,
    /// One client for each address and timeout, so that its connections are reused.
    clients: Mutex<BTreeMap<(String, Duration), Client>>,
}

impl Nodes {
    pub(super) fn new(handle: Arc<Handle>, service: Arc<Service>, calling: &Calling) -> Self {
        let calling = Calling { authorization: None, ..calling.clone() };
        Self { handle, service, calling, clients: Mutex::default() }
    }

    /// The client for another node; `None` if this node has no connection to it, or if it is this node.
    fn client(&self, node: NodeId, timeout: Duration) -> Option<Client> {
        let addresses = self.handle.peers.addresses();
        let mut clients = self.clients.lock();
        clients.retain(|(known, _), _| addresses.values().any(|address| address == known));
        let address = addresses.get(&node)?;
        let connect = || Client::calling(address, &Calling { timeout, ..self.calling.clone() });
        Some(clients.entry((address.clone(), timeout)).or_insert_with(connect).clone())
    }

    /// The body of another node's response to a `GET` without credentials; `None` on any failure.
    pub(super) fn fetch(&self, node: NodeId, path: &str) -> Option<String> {
        self.client(node, TIMEOUT)?.get(path).ok()
    }

    /// Calls a method of this node.
    ///
    /// # Errors
    /// The same fault as over XML-RPC.
    pub(super) fn call_local<P: Serialize + ?Sized, T: DeserializeOwned>(
        &self,
        caller: &Caller,
        method: &str,
        params: &P,
    ) -> Result<T, Fault> {
        let internal = |error: String| Fault { code: -32603, string: format!("internal error: {method}: {error}") };
        let mut body = Vec::with_capacity(512);
        xmlrpc::to_call(method, params, &mut body).map_err(|error| internal(error.to_string()))?;
        let answer = self.service.call(&body, &caller.principal);
        xmlrpc::from_response(&answer, &Limits::RESPONSE).map_err(|error| internal(error.to_string()))?
    }

    /// Calls a method of one node, this one or another.
    ///
    /// # Errors
    /// The errors of any client; also a fault if this node no longer has a connection to `node`.
    pub(super) fn call<P: Serialize + ?Sized, T: DeserializeOwned>(
        &self,
        node: NodeId,
        caller: &Caller,
        method: &str,
        params: &P,
    ) -> Result<T, CallError> {
        self.call_with_timeout(TIMEOUT, node, caller, method, params)
    }

    /// Like [`Self::call`], with [`LONG_TIMEOUT`].
    pub(super) fn call_long<P: Serialize + ?Sized, T: DeserializeOwned>(
        &self,
        node: NodeId,
        caller: &Caller,
        method: &str,
        params: &P,
    ) -> Result<T, CallError> {
        self.call_with_timeout(LONG_TIMEOUT, node, caller, method, params)
    }

    fn call_with_timeout<P: Serialize + ?Sized, T: DeserializeOwned>(
        &self,
        timeout: Duration,
        node: NodeId,
        caller: &Caller,
        method: &str,
        params: &P,
    ) -> Result<T, CallError> {
        if node == self.handle.node_info.id {
            return Ok(self.call_local(caller, method, params)?);
        }
        let client =
            self.client(node, timeout).ok_or_else(|| NO_MEMBER.fault(format!("{node} is no longer a member")))?;
        client.naming(caller.authorization.clone()).call(method, params)
    }

    /// Calls a method of all other nodes concurrently; the result of a node that fails is `None`.
    pub(super) fn call_peers<P: Serialize + Sync, T: DeserializeOwned + Send>(
        &self,
        caller: &Caller,
        method: &str,
        params: &P,
    ) -> BTreeMap<NodeId, Option<T>> {
        self.in_parallel(self.handle.peers.addresses().into_keys(), |node| self.call(node, caller, method, params).ok())
    }

    /// Calls a parameterless method on these nodes concurrently, and omits the nodes that fail.
    pub(super) fn call_each<T: DeserializeOwned + Send>(
        &self,
        nodes: &[NodeId],
        caller: &Caller,
        method: &str,
    ) -> BTreeMap<NodeId, T> {
        let answers = self.in_parallel(nodes.iter().copied(), |node| self.call(node, caller, method, &()).ok());
        answers.into_iter().filter_map(|(node, answer)| Some((node, answer?))).collect()
    }

    /// The current Paxos acceptors, according to this node.
    pub(super) fn acceptors(&self, caller: &Caller) -> Vec<u32> {
        let status = self.call_local::<_, Status>(caller, "status", &(Instance::default(),));
        status.iter().flat_map(|status| &status.founders).map(|node| node.number()).collect()
    }

    /// All nodes, including this one.
    pub(super) fn all(&self) -> BTreeSet<NodeId> {
        self.handle.peers.addresses().into_keys().chain([self.handle.node_info.id]).collect()
    }

    /// Runs `task` for all nodes concurrently, each in its own thread.
    pub(super) fn in_parallel<T: Send>(
        &self,
        nodes: impl Iterator<Item = NodeId>,
        task: impl Fn(NodeId) -> Option<T> + Sync,
    ) -> BTreeMap<NodeId, Option<T>> {
        let task = &task;
        thread::scope(|scope| {
            let start = |node: NodeId| {
                let builder = thread::Builder::new().name("page-call".to_owned());
                // If no thread can be started, the node counts as unreachable.
                (node, builder.spawn_scoped(scope, move || task(node)).ok())
            };
            let spawned: Vec<_> = nodes.map(start).collect();
            let answer = |(node, spawned): (NodeId, Option<thread::ScopedJoinHandle<'_, Option<T>>>)| {
                (node, spawned.and_then(|spawned| spawned.join().ok().flatten()))
            };
            spawned.into_iter().map(answer).collect()
        })
    }
}

impl control::Nodes for (&Nodes, &Caller) {
    fn all(&self) -> Vec<NodeId> {
        self.0.all().into_iter().collect()
    }

    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError> {
        self.0.call_long(node, self.1, method, params)
    }
}
