//! The connection to a cluster. The files beside this one add the calls of each service.
//!
//! A call names its method by the type that `method!` has declared, and takes the name and the result type from it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_protocol::method::Definition;
use synod_protocol::service::calls::{ReadOptions, WriteOptions};
use synod_protocol::strong::methods::Member;
use synod_protocol::types::{Instance, NodeId};

use crate::cluster_id::ExpectedCluster;
use crate::environment::Fence;
use crate::failover::{ATTEMPT, Effect, Endpoint, Failover, KeepWaiting, Response};
use crate::hedge::{self, First};
use crate::node::{self, Calling, UNIX};
use crate::{Builder, Error, ErrorKind, Result};

/// A client of a cluster. Threads may share it, and clones share its connections.
///
/// Every call can fail with an [`Error`]; the methods name only the kinds that are particular to them.
#[derive(Clone)]
pub struct Client {
    cluster: Arc<Cluster>,
    /// The fencing token for writes to keys and files.
    pub(crate) fence: Option<Fence>,
}

struct Cluster {
    /// The user-supplied addresses. They are kept, because the members' own addresses may be internal names.
    seeds: Vec<String>,
    calling: Calling,
    expected: Arc<ExpectedCluster>,
    clients: Mutex<BTreeMap<String, node::Client>>,
    /// The source of request ID sequences. IDs must increase within a sequence, so each concurrent call uses its own
    /// fork of `root`. Forks that are not in use wait in `idle`.
    root: Mutex<Failover>,
    idle: Mutex<Vec<Failover>>,
}

/// The part of a node's `status` that names the members.
#[derive(Deserialize)]
struct Status {
    members: Vec<Member>,
}

/// The part of `bully.status` that has the node's revision.
#[derive(Deserialize)]
struct Applied {
    applied: u64,
}

impl Client {
    /// Connects without TLS and credentials: see [`Builder::new`].
    pub fn connect(addresses: impl IntoIterator<Item = impl Into<String>>) -> Result<Self> {
        Builder::new(addresses).connect()
    }

    /// Connects with the settings in the environment: see [`Builder::from_env`].
    pub fn from_env() -> Result<Self> {
        Builder::from_env()?.connect()
    }

    pub(crate) fn open(seeds: Vec<String>, calling: Calling, deadline: Duration, fence: Option<Fence>) -> Result<Self> {
        let mut root = Failover::new("rust").map_err(|why| Error::new(ErrorKind::Unavailable, why))?;
        root.deadline = deadline;
        let (expected, clients, idle) = Default::default();
        let mut cluster = Cluster { seeds, calling, expected, clients, root: Mutex::new(root), idle };
        let first = hedge::first::<Status>(&cluster.seeds, |address| cluster.client(address), "status", deadline);
        let First { address, response, .. } = first.map_err(|failures| {
            let kinds = failures.iter().map(|(_, error)| Error::from_call(error).kind());
            let kind = kinds.into_iter().find(|kind| *kind == ErrorKind::PermissionDenied);
            let reasons: Vec<String> = failures.iter().map(|(address, error)| format!("{address}: {error}")).collect();
            Error::new(
                kind.unwrap_or(ErrorKind::Unavailable),
                format_args!("cannot reach a cluster: {}", reasons.join("; ")),
            )
        })?;
        cluster.root.get_mut().prefers_first = address.starts_with(UNIX);
        cluster.seeds.sort_by_key(|seeds| *seeds != address);
        cluster.set_members(&response.members);
        Ok(Self { cluster: Arc::new(cluster), fence })
    }

    /// Checks out a request ID sequence for one or more calls.
    pub(crate) fn caller(&self) -> Caller {
        Caller { cluster: Arc::clone(&self.cluster), failover: self.cluster.idle.lock().pop(), is_reusable: true }
    }

    /// Creates a request ID sequence that no other call will reuse. A lock needs this, because the cluster identifies
    /// the holder by its sequence.
    pub(crate) fn unique_caller(&self) -> Caller {
        Caller { cluster: Arc::clone(&self.cluster), failover: None, is_reusable: false }
    }

    /// Returns a recent revision. A watch after it reports every change that is made after this call.
    pub fn revision(&self) -> Result<u64> {
        let mut caller = self.caller();
        caller.find_current_node()?;
        let Applied { applied } =
            caller.run(|failover| failover.call("bully.status", &(), Effect::Read, ATTEMPT, &mut |_| true))?;
        Ok(applied)
    }

    pub(crate) fn read<M: Definition, P: Serialize>(&self, params: impl FnOnce(ReadOptions) -> P) -> Result<M::Answer> {
        self.caller().run(|failover| failover.read(M::NAME, params, &mut |_| true))
    }

    pub(crate) fn write<M: Definition, P: Serialize>(
        &self,
        params: impl FnOnce(WriteOptions) -> P,
    ) -> Result<M::Answer> {
        self.caller().write::<M, P>(params, ATTEMPT, &mut |_| true)
    }

    /// A write that carries the fencing token.
    pub(crate) fn write_fenced<M: Definition, P: Serialize>(
        &self,
        params: impl FnOnce(WriteOptions) -> P,
    ) -> Result<M::Answer> {
        let (token, lock) = self.fence.clone().map_or((None, None), |fence| (Some(fence.token), fence.lock));
        self.write::<M, P>(|options| params(WriteOptions { token, lock, ..options }))
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("addresses", &self.cluster.seeds).finish_non_exhaustive()
    }
}

impl Cluster {
    fn client(&self, address: &str) -> node::Client {
        let connect = || node::Client::expecting(address, &self.calling, &self.expected);
        self.clients.lock().entry(address.to_owned()).or_insert_with(connect).clone()
    }

    fn set_members(&self, members: &[Member]) {
        let others = members.iter().map(|member| &member.address).filter(|address| !self.seeds.contains(address));
        let addresses: Vec<&String> = self.seeds.iter().chain(others).collect();
        self.clients.lock().retain(|address, _| addresses.contains(&address));
        let endpoint = |address: &String| Endpoint {
            node: NodeId::GUEST,
            client: self.client(address),
            monitor: None,
            may_return: true,
        };
        self.root.lock().set_endpoints(addresses.into_iter().map(endpoint).collect());
    }
}

/// A handle that owns one request ID sequence, and therefore makes only one call at a time.
pub(crate) struct Caller {
    cluster: Arc<Cluster>,
    /// The retry state; `None` until the first call forks it from the client's root.
    failover: Option<Failover>,
    is_reusable: bool,
}

impl Caller {
    pub(crate) fn failover(&mut self) -> &mut Failover {
        self.failover.get_or_insert_with(|| self.cluster.root.lock().fork())
    }

    /// Makes a call. After a failover it reads the members again, because a node may have been replaced.
    pub(crate) fn run<T>(&mut self, call: impl FnOnce(&mut Failover) -> Response<T>) -> Result<T> {
        let failover = self.failover();
        let failed_before = failover.failed_attempts();
        let (_, result) = call(failover).map_err(Error::from_failure)?;
        if failover.failed_attempts() > failed_before {
            let status = failover.call("status", &(Instance::default(),), Effect::Read, ATTEMPT, &mut |_| false);
            if let Ok((_, Status { members })) = status {
                self.cluster.set_members(&members);
            }
        }
        Ok(result)
    }

    pub(crate) fn write<M: Definition, P: Serialize>(
        &mut self,
        params: impl FnOnce(WriteOptions) -> P,
        attempt: Duration,
        keep_waiting: KeepWaiting<'_>,
    ) -> Result<M::Answer> {
        let written = self.run(|failover| failover.write(M::NAME, params, attempt, keep_waiting));
        // After an indefinite error the sequence is not reused: the user may query this request's outcome, and the
        // cluster keeps only the last request of each sequence.
        self.is_reusable &= written.as_ref().err().is_none_or(Error::is_definite);
        written.map_err(|error| error.with_request_id(self.failover().request()))
    }

    /// See [`Failover::find_current_node`].
    pub(crate) fn find_current_node(&mut self) -> Result<()> {
        self.run(|failover| failover.find_current_node(&mut |_| true).map(|()| (NodeId::GUEST, ())))
    }

    /// Makes a call without a request ID. `params` receives the per-node deadline in ms.
    pub(crate) fn call<M: Definition, P: Serialize>(
        &mut self,
        effect: Effect,
        params: impl FnOnce(u32) -> P,
    ) -> Result<M::Answer> {
        self.run(|failover| {
            failover.call(M::NAME, &params(failover.attempt_ms(ATTEMPT)), effect, ATTEMPT, &mut |_| true)
        })
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.cluster.idle.lock().extend(self.failover.take().filter(|_| self.is_reusable));
    }
}

/// A duration in milliseconds, rounded up so that a short one does not become zero.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX).min(i64::MAX.cast_unsigned())
}
