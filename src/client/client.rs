//! The connection to a cluster. The files beside this one add the calls of each service.
//!
//! A call names its method by the type that `method!` has declared, and takes the name and the result type from it.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_api::calls::{ReadOptions, WriteOptions};
use synod_api::cluster::Member;
use synod_api::method::Definition;
use synod_api::types::{Instance, NodeId};

use crate::environment::Fence;
use crate::failover::{ATTEMPT, Effect, Endpoint, Failover, KeepWaiting, Response};
use crate::hedge::{self, First};
use crate::node::{self, Calling, UNIX};
use crate::{Builder, Error, ErrorKind, Result};

/// A client of a cluster. Threads may share it, and clones share its connections and its knowledge of the nodes.
/// Concurrent proposals and calls on single keys share requests, but each has its own deadline and outcome.
///
/// Every call can fail with an [`Error`]; the methods name only the kinds that are particular to them.
#[derive(Clone)]
pub struct Client {
    cluster: Arc<Cluster>,
    /// The fencing token for writes to keys and files.
    pub(crate) fence: Option<Fence>,
    cancel: Option<Arc<AtomicBool>>,
}

struct Cluster {
    /// The user-supplied addresses. They are kept, because the members' own addresses may be internal names.
    seeds: Vec<String>,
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

    /// Returns a clone whose calls, lock waits and watches end once another thread or a signal handler sets the flag.
    /// They fail with [`ErrorKind::Cancelled`], or a write that was already sent with [`ErrorKind::OutcomeUnknown`]. Its
    /// locks and sessions are still renewed and released.
    #[must_use]
    pub fn cancel_on(&self, flag: Arc<AtomicBool>) -> Self {
        Self { cancel: Some(flag), ..self.clone() }
    }

    #[doc(hidden)]
    pub fn open(seeds: Vec<String>, calling: Calling, deadline: Duration, fence: Option<Fence>) -> Result<Self> {
        let mut root = Failover::new("rust").map_err(|why| Error::new(ErrorKind::Unavailable, why))?;
        (root.deadline, root.shares_requests) = (deadline, true);
        let expected = Arc::default();
        let connect = move |address: &str| node::Client::expecting(address, &calling, &expected);
        // The first call also pays for the TLS handshake, and for the node to hash the secret.
        let status = ("status", (Instance::default(),));
        let first = hedge::first::<Status>(&seeds, &connect, status, deadline, deadline.max(ATTEMPT));
        let First { address, client, response, .. } = first.map_err(|failures| {
            let kinds = failures.iter().map(|(_, error)| Error::from_call(error).kind());
            let kind = kinds.into_iter().find(|kind| *kind == ErrorKind::PermissionDenied);
            let reasons: Vec<String> = failures.iter().map(|(address, error)| format!("{address}: {error}")).collect();
            Error::new(
                kind.unwrap_or(ErrorKind::Unavailable),
                format_args!("cannot reach a cluster: {}", reasons.join("; ")),
            )
        })?;
        root.prefers_first = address.starts_with(UNIX);
        let clients =
            [client].into_iter().chain(seeds.iter().filter(|seed| **seed != address).map(|seed| connect(seed)));
        let endpoint = |client| Endpoint { node: NodeId::GUEST, client, monitor: None, may_return: true };
        root.set_endpoints(clients.map(endpoint).collect());
        root.follow_members(&response.members, move |member| Some(connect(&member.address)));
        let cluster = Cluster { seeds, root: Mutex::new(root), idle: Mutex::default() };
        Ok(Self { cluster: Arc::new(cluster), fence, cancel: None })
    }

    /// Checks out a request ID sequence for one or more calls.
    pub(crate) fn caller(&self) -> Caller {
        let mut caller = self.unique_caller();
        (caller.failover, caller.is_reusable) = (self.cluster.idle.lock().pop(), true);
        caller
    }

    /// Creates a request ID sequence that no other call will reuse. A lock needs this, because the cluster identifies
    /// the holder by its sequence.
    pub(crate) fn unique_caller(&self) -> Caller {
        Caller { cluster: Arc::clone(&self.cluster), failover: None, is_reusable: false, cancel: self.cancel.clone() }
    }

    /// Returns a recent revision. A watch after it reports every change that is made after this call.
    pub fn revision(&self) -> Result<u64> {
        let mut caller = self.caller();
        let deadline = caller.failover().deadline;
        let Applied { applied } = caller.waiting(deadline, |caller| {
            caller.find_current_node()?;
            caller.run(|failover, wait| failover.call("bully.status", |_| (), Effect::Read, ATTEMPT, wait))
        })?;
        Ok(applied)
    }

    pub(crate) fn read<M: Definition, P: Serialize>(&self, params: impl Fn(ReadOptions) -> P) -> Result<M::Answer> {
        self.caller().run(|failover, wait| failover.read(M::NAME, params, wait))
    }

    pub(crate) fn write<M: Definition, P: Serialize>(&self, params: impl Fn(WriteOptions) -> P) -> Result<M::Answer> {
        self.caller().write::<M, P>(params, ATTEMPT)
    }

    /// A write that carries the fencing token.
    pub(crate) fn write_fenced<M: Definition, P: Serialize>(
        &self,
        params: impl Fn(WriteOptions) -> P,
    ) -> Result<M::Answer> {
        self.write::<M, P>(|options| params(self.with_fence(options)))
    }

    pub(crate) fn with_fence(&self, options: WriteOptions) -> WriteOptions {
        let (token, lock) = self.fence.clone().map_or((None, None), |fence| (Some(fence.token), fence.lock));
        WriteOptions { token, lock, ..options }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("addresses", &self.cluster.seeds).finish_non_exhaustive()
    }
}

/// A handle that owns one request ID sequence, and therefore makes only one call at a time.
pub(crate) struct Caller {
    cluster: Arc<Cluster>,
    /// The retry state; `None` until the first call forks it from the client's root.
    failover: Option<Failover>,
    is_reusable: bool,
    /// The flag that cancels its calls.
    pub(crate) cancel: Option<Arc<AtomicBool>>,
}

impl Caller {
    pub(crate) fn failover(&mut self) -> &mut Failover {
        self.failover.get_or_insert_with(|| self.cluster.root.lock().fork())
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        is_set(self.cancel.as_deref())
    }

    /// The same caller without its cancellation flag, for calls that clean up.
    pub(crate) fn uncancellable(mut self) -> Self {
        self.cancel = None;
        self
    }

    /// Gives these calls one time limit together, instead of a deadline each.
    pub(crate) fn waiting<T>(&mut self, limit: Duration, calls: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.failover().wait.replace((Instant::now(), limit));
        let result = calls(self);
        self.failover().wait = outer;
        result
    }

    pub(crate) fn run<T>(&mut self, call: impl FnOnce(&mut Failover, KeepWaiting<'_>) -> Response<T>) -> Result<T> {
        if self.is_cancelled() && self.failover().submitted.is_none() {
            return Err(Error::cancelled());
        }
        let cancel = self.cancel.clone();
        let result = call(self.failover(), &mut |_| !is_set(cancel.as_deref())).map_err(Error::from_failure);
        // After an indefinite error the sequence is not reused: the user may query this request's outcome, and the
        // cluster keeps only the last request of each sequence.
        self.is_reusable &= result.as_ref().err().is_none_or(Error::is_definite);
        Ok(result?.1)
    }

    pub(crate) fn write<M: Definition, P: Serialize>(
        &mut self,
        params: impl Fn(WriteOptions) -> P,
        attempt: Duration,
    ) -> Result<M::Answer> {
        let written = self.run(|failover, wait| failover.write(M::NAME, params, attempt, wait));
        written.map_err(|error| error.with_request_id(self.failover().request()))
    }

    /// See [`Failover::find_current_node`].
    pub(crate) fn find_current_node(&mut self) -> Result<()> {
        self.run(|failover, wait| failover.find_current_node(wait).map(|()| (NodeId::GUEST, ())))
    }

    /// Makes a call, and adds no request ID. `params` receives the per-node deadline in ms.
    pub(crate) fn call<M: Definition, P: Serialize>(
        &mut self,
        effect: Effect,
        params: impl Fn(u32) -> P,
    ) -> Result<M::Answer> {
        self.run(|failover, wait| failover.call(M::NAME, params, effect, ATTEMPT, wait))
    }
}

fn is_set(flag: Option<&AtomicBool>) -> bool {
    flag.is_some_and(|flag| flag.load(Ordering::Relaxed))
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
