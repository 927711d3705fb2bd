//! Reads a node's [unreplicated state](synod_protocol::unreplicated). The called node forwards the request, because the
//! client may reach only that node, for example through its Unix socket.

use std::sync::Arc;
use std::sync::mpsc::channel;

use serde::{Deserialize, Serialize};
use synod_api::method::{Definition as _, method, methods};
use synod_protocol::faults::{BAD_OPTION, NOT_NOW, NOT_REACHED};
use synod_protocol::host::Host;
use synod_protocol::types::NodeId;
use synod_protocol::unreplicated::{Request, decode, encode};
use synod_xmlrpc::{Bytes, Fault};

use super::client::{CallError, Client};
use super::handle::Handle;
use super::run::stopped;
use crate::methods::{Caller, Method, Plan};

methods! {
    /// The methods that read the overlays' keys and the accounts of one node.
    UnreplicatedMethods: Read, ReadOwn
}

/// The result of `cluster.unreplicated`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreplicatedChunk {
    /// The encoded accounts or keys.
    pub rows: Bytes,
    /// The request for the next page; absent in the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Bytes>,
    /// The node's ID, generation and cluster ID. They reveal another node at the same address.
    pub source: String,
}

method! {
    /// Reads the accounts of a member, or one page of its overlay keys, for 'synod backup' and 'members remove'. Returns
    /// rows (base64), next (base64: the request for the next page, if there is one) and source. Fault 141 if that member
    /// does not respond.
    admin "cluster.unreplicated" as Read(node: NodeId, request: Option<Bytes>) -> UnreplicatedChunk
    where uses(Leaderless, Backup), batch(Immediate), runs(Bounded), result(Cursor)
}

impl Method for Read {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<UnreplicatedChunk>, Fault> {
        let (handle, node, request) = (Arc::clone(handle), self.node, decode_request(self.request)?);
        if node == handle.node_info.id {
            return Ok(read_own(request));
        }
        Ok(Plan::Wait(Box::new(move || forward(&handle, node, &request))))
    }
}

method! {
    /// For nodes: this node's result of cluster.unreplicated.
    peer "cluster.unreplicated_local" as ReadOwn(request: Option<Bytes>) -> UnreplicatedChunk
    where uses(Leaderless, Backup), batch(Immediate), runs(Bounded), result(Cursor)
}

impl Method for ReadOwn {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<UnreplicatedChunk>, Fault> {
        Ok(read_own(decode_request(self.request)?))
    }
}

fn read_own(request: Request) -> Plan<UnreplicatedChunk> {
    Plan::Look(Box::new(move |host: &Host| {
        let (rows, next) = request.respond(host);
        let next = next.map(|next| Bytes(encode(&next)));
        Ok(UnreplicatedChunk { rows: Bytes(rows), next, source: source(host.id(), host) })
    }))
}

/// Names a node of the cluster to which `host` belongs.
fn source(node: NodeId, host: &Host) -> String {
    let cluster = host.cluster().id.map(|id| id.to_string()).unwrap_or_default();
    format!("{node} {} {cluster}", host.generation())
}

fn forward(handle: &Handle, node: NodeId, request: &Request) -> Result<UnreplicatedChunk, Fault> {
    let me = handle.node_info.id;
    let not_reached = |why: &str| NOT_REACHED.fault(format!("{me} cannot reach {node}: {why}; nothing was read"));
    let address = handle.peers.addresses().get(&node).cloned().ok_or_else(|| not_reached("it has no address"))?;
    let client = Client::calling(&address, handle.peers.calling());
    let chunk: UnreplicatedChunk = client.call(ReadOwn::NAME, &(Bytes(encode(request)),)).map_err(|error| {
        if error.is_absent() || matches!(error, CallError::NoAnswer(_)) {
            not_reached(&error.to_string())
        } else {
            NOT_NOW.fault(format!("{node} refuses the call: {error}"))
        }
    })?;
    let (sender, expected) = channel();
    handle.look(Box::new(move |host| _ = sender.send(source(node, host))));
    if chunk.source != expected.recv().map_err(|_| stopped())? {
        return Err(not_reached("the node at its address is empty, or belongs to another cluster"));
    }
    Ok(chunk)
}

fn decode_request(request: Option<Bytes>) -> Result<Request, Fault> {
    let Some(request) = request else { return Ok(Request::default()) };
    decode(&request.0).ok_or_else(|| BAD_OPTION.fault("invalid request; nothing was read"))
}
