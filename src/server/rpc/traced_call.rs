//! Records the beginning and the outcome of a client's operation in a lab node's trace.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use synod_api::locks::LockAnswer;
use synod_client::node::decode;
use synod_lab::explain::call::{Request, Response};
use synod_lab::explain::operation::Subject;
use synod_lab::trace::ring::Ring;
use synod_lab::trace::{Kind, parse_ballot};
use synod_protocol::acl::Object;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::clock::Stamp;
use synod_protocol::host::Host;
use synod_protocol::service::command::Command;
use synod_protocol::strong::Failure;
use synod_protocol::types::NodeId;
use synod_xmlrpc::I8;

use super::handle::Handle;
use super::run::MethodResult;
use crate::methods::Plan;

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// An operation in progress.
pub(super) struct TracedCall {
    ring: Arc<Ring>,
    request: Request,
    response: Response,
}

impl TracedCall {
    /// `None` unless this is a lab node, and the method is an operation.
    pub(super) fn new<'a>(
        handle: &Handle,
        method: &str,
        objects: impl FnOnce() -> Option<Vec<Object<'a>>>,
    ) -> Option<Box<Self>> {
        (handle.node_info.lab && handle.ring.is_on() && Subject::of_method(method).is_some()).then(|| {
            let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
            // A board has no name, except in access rules.
            let object = objects().into_iter().flatten().next().filter(|_| !method.starts_with("board."));
            let object = object.map(|object| object.name.into_owned()).unwrap_or_default();
            let request = Request { id, method: method.to_owned(), write: None, object };
            Box::new(Self { ring: Arc::clone(&handle.ring), request, response: Response { id, ..Response::default() } })
        })
    }

    /// Records the request, before its plan runs.
    pub(super) fn begin<A>(&mut self, plan: &Plan<A>) {
        if let Plan::Ask { ask: ClientRequest::Command { command, .. }, .. } = plan
            && let Ok(Command { request: Some(key), .. }) = Command::decode(command)
        {
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((key.client, key.sequence));
            self.request.write = u32::try_from(hash >> 32).ok();
        }
        if self.request.method.starts_with("register.") && matches!(plan, Plan::Ask { .. }) {
            self.ring.topics().use_register(&self.request.object);
        }
        self.ring.record(Kind::Call, &Stamp::default(), || self.request.about());
    }

    /// Keeps what the log has reported about the call.
    pub(super) fn observe(&mut self, host: Option<&Host>, done: &ClientResult) {
        match (done, host.zip(host.and_then(Host::strong))) {
            (ClientResult::Applied { result: Ok(reply), entry }, _) => {
                self.response.index = self.response.index.or_else(|| reply.position().map(|at| at.counter)).or(*entry);
            }
            (
                ClientResult::Applied { result: Err(failure), .. } | ClientResult::Readable(Err(failure)),
                Some((host, strong)),
            ) if !matches!(failure, Failure::Unchanged(_)) => {
                let (members, peers) = (strong.log().members(), strong.bully().status().hears);
                let contacts = members.iter().filter(|node| *node == host.id() || peers.contains(node));
                self.response.contacts = contacts.map(NodeId::number).collect();
                self.response.members = Some(members.iter().count());
            }
            _ => {}
        }
    }

    /// Records the response, before the client can receive it.
    pub(super) fn end(&mut self, outcome: &MethodResult) {
        match outcome {
            Err(fault) => {
                self.response.fault = Some(fault.code);
                self.response.cause.extend(fault.string.split("; ").next());
            }
            // A request that waits is granted by another client's log entry, so only the result shows the grant.
            Ok(_) if self.request.method == "lock.acquire" => {
                self.response.granted = decoded(outcome).map(|lock: LockAnswer| lock.granted);
            }
            Ok(_) if self.request.method.starts_with("register.") => {
                let timestamp = |it: Timestamped| it.timestamp.as_deref().and_then(parse_ballot).unwrap_or_default();
                self.response.timestamp = decoded(outcome).map(timestamp);
            }
            Ok(_) => {}
        }
        self.ring.record(Kind::Tell, &Stamp::default(), || self.response.about());
    }
}

/// The member that the results of a register's read and write have in common.
#[derive(Deserialize)]
struct Timestamped {
    timestamp: Option<String>,
}

/// A method's result as its client will read it.
fn decoded<T: DeserializeOwned>(outcome: &MethodResult) -> Option<T> {
    let mut body = Vec::new();
    outcome.as_ref().ok()?.respond(I8::Everywhere, &mut body).ok().and_then(|()| decode(&body).ok()?.ok())
}
