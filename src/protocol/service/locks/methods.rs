//! The RPC methods of locks.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::waiting::LockRequest;
pub(in crate::service) use super::waiting::held_for_ms;
use super::{LockInfo, Share};
use crate::acl::{Concerns as _, Object, Space, Use};
use crate::ask::ClientRequest;
use crate::faults::BAD_OPTION;
use crate::method::limits::Checker;
use crate::method::{
    Caller, MAX_DEADLINE, Method, NodeInfo, Options, Plan, Then, Topic, deadline, method, methods, ticks,
};
use crate::service::calls::{AnyWrote, ReadOptions, WriteOptions, after_read, watch_log};
use crate::service::command::Action;
use crate::service::queues::methods::ItemRow;
use crate::service::reply::{LockStatus, Reply, Wrote};
use crate::service::request::{caller_key, request_key};
use crate::strong::Replica;

methods! {
    /// The methods of locks.
    LockMethods for NodeInfo: Acquire, Renew, Release, Steal, List
}

method! {
    /// Acquires a lock for ttl_ms, waiting up to wait_ms in FIFO order. Returns granted (boolean), and token (int: an
    /// increasing fencing token to pass with writes) or the position in the queue. The owner is a display name: another
    /// client with the same name also waits, and a holder that acquires again must pass the option token. With
    /// deadline_ms the call returns by then even while queued: to keep the position, call again within wait_ms with a
    /// request ID of the same client. Without a request ID the position lasts only for the call. With the option
    /// session the grant and the position last as long as that session, regardless of ttl_ms. The lock is exclusive
    /// unless one of these options is given: shared (boolean: a read lock), holders (int: a semaphore with this many
    /// permits) or together (int: a barrier, granted to this many waiters at once). If not granted, the result also has
    /// holder, held_for_ms (int, absent if the start time is not known) and deadlock (an array of the owners in a wait
    /// cycle; absent if there is none).
    writes(Lock name) "lock.acquire" as Acquire(
        name: String, owner: String, ttl_ms: u64, wait_ms: Option<u64>; options: LockOptions
    ) -> LockAnswer
}

impl Method for Acquire {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, ttl_ms, wait_ms, options } = self;
        let share = options.share()?;
        LockRequest { name, owner, ttl_ms, share }.take(wait_ms, options.write_options(), node_info, caller)
    }

    fn is_given_up(&self) -> bool {
        self.wait_ms.is_some_and(|wait_ms| wait_ms > 0)
    }
}

/// The options of `lock.acquire` and `lock.release`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LockOptions {
    /// A request ID, `client/sequence`, so that a retried call is applied only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The token of the caller's current grant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// An option that all writes share. Lock methods have no use for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// The session to which the grant is bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// An option that all writes share. Lock methods have no use for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether to acquire a read lock, which other readers may hold at the same time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<bool>,
    /// Acquires a semaphore with this many permits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holders: Option<u64>,
    /// Waits at a barrier, which is granted to this many waiters at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub together: Option<u64>,
    /// For a release: how long to wait until the other holders have released the lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

impl Options for LockOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("request", &self.request), ("lock", &self.lock)])
    }

    fn objects(&self) -> Vec<Object<'_>> {
        self.lock.iter().flat_map(|lock| lock.objects(Space::Lock, Use::Read)).collect()
    }
}

impl LockOptions {
    /// The options that all writes share.
    fn write_options(&self) -> WriteOptions {
        let Self { token, session, ttl_ms, deadline_ms, .. } = *self;
        let (request, lock) = (self.request.clone(), self.lock.clone());
        // All fields are listed, so that the compiler flags a new option.
        WriteOptions { request, token, lock, session, ttl_ms, keep_ttl: None, deadline_ms }
    }

    /// The requested lock mode.
    fn share(&self) -> Result<Share, Fault> {
        match (self.shared.unwrap_or(false), self.holders, self.together, self.wait_ms) {
            (false, None, None, None) => Ok(Share::Alone),
            (true, None, None, None) => Ok(Share::Shared),
            (false, Some(count), None, None) => Ok(Share::Holders(count)),
            (false, None, Some(count), None) => Ok(Share::Together(count)),
            _ => Err(BAD_OPTION.fault(
                "the options shared, holders and together are mutually exclusive, and wait_ms is a parameter, not an \
                 option; nothing was done",
            )),
        }
    }
}

/// The result of `lock.acquire` and `lock.renew`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct LockAnswer {
    pub granted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holder: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_for_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadlock: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub item: Option<ItemRow>,
}

impl From<LockStatus> for LockAnswer {
    fn from(standing: LockStatus) -> Self {
        let (token, position) = match standing {
            LockStatus::Held { token, .. } => (Some(token), None),
            LockStatus::Queued { position } => (None, Some(position)),
            LockStatus::Without => (None, None),
        };
        Self { granted: token.is_some(), token, position, ..Self::default() }
    }
}

pub(super) fn lock_answer(reply: Reply) -> Result<LockAnswer, Fault> {
    match AnyWrote::from_reply(reply)? {
        AnyWrote::Lock(answer) => Ok(answer),
        // Unreachable: a lock action has no such reply.
        AnyWrote::Txn(_) | AnyWrote::Wrote(_) => Ok(LockStatus::Without.into()),
    }
}

method! {
    /// Extends a grant: to ttl_ms from now, or by its original TTL. The token identifies the grant, because other clients may
    /// use the same owner name. Omitting it is deprecated, and works only if exactly one grant has this owner. Returns
    /// granted and token.
    writes(Lock name) "lock.renew" as Renew(
        name: String, owner: String, token: Option<u64>, ttl_ms: Option<u64>; options: WriteOptions
    ) -> LockAnswer
}

impl Method for Renew {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, token, ttl_ms, options } = self;
        let action = Action::LockRenew { name: &name, owner: &owner, token, ttl_ms };
        let renew = options.write(node_info, caller, action, lock_answer)?;
        if token.is_some() {
            return Ok(renew);
        }
        // Without a token, the state machine renews the owner's oldest grant, as it does in every version. If the owner
        // has several grants, the call is ambiguous, so it is refused here before it reaches the log.
        let (request, node_info) = (options.request.map(|request| caller_key(caller.name, &request)), *node_info);
        Ok(after_read(
            node_info,
            ClientRequest::Read,
            deadline(options.deadline_ms)?,
            "nothing was written",
            move |strong| {
                let services = strong.services();
                let request = request.as_deref().map(request_key).transpose()?;
                let is_retry = request.is_some_and(|request| services.is_retry(&request));
                match services.lock_grants_of(&name, &owner) {
                grants @ 2.. if !is_retry => Err(BAD_OPTION.fault(format!(
                    "'{owner}' has {grants} grants of lock '{name}'; nothing was changed; pass the token of the one to renew"
                ))),
                _ => Ok(renew),
            }
            },
        ))
    }
}

method! {
    /// Releases a lock, or leaves its queue. Pass the token of your grant: without it, the call releases the grant of
    /// any client with this owner name. Returns released (boolean), epoch and `counter` (the revision). With the option
    /// wait_ms it returns once all concurrent holders have released the lock; released is false if they have not by
    /// then, and a retry with the same request ID waits again.
    writes(Lock name) "lock.release" as Release(name: String, owner: String, token: Option<u64>; options: LockOptions) -> Wrote
}

impl Release {
    /// Whether the call waits for the other holders.
    #[must_use]
    pub const fn waits(&self) -> bool {
        self.options.wait_ms.is_some()
    }
}

impl Method for Release {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, owner, token, options } = self;
        if (options.shared, options.holders, options.together) != (None, None, None) {
            return Err(BAD_OPTION
                .fault("the options shared, holders and together apply only to lock.acquire; nothing was done"));
        }
        let action = Action::LockRelease { name: &name, owner: &owner, token };
        let released = options.write_options().write(node_info, caller, action, Reply::wrote)?;
        Ok(match (options.wait_ms, released) {
            (Some(wait_ms), Plan::Ask { ask, deadline_ticks, then }) => {
                let for_ticks = ticks(Duration::from_millis(wait_ms).min(MAX_DEADLINE));
                let then: Then<Wrote> = Box::new(move |host, done| match then(host, done) {
                    Plan::Answer(Ok(wrote)) => await_other_holders(name, wrote, for_ticks),
                    other => other,
                });
                Plan::Ask { ask, deadline_ticks, then }
            }
            (_, released) => released,
        })
    }
}

/// Waits after a release until the other clients that held the lock at that time have released it too.
fn await_other_holders(name: String, wrote: Wrote, for_ticks: u64) -> Plan<Wrote> {
    watch_log(Topic::Lock(name.clone()), for_ticks, move |strong, last| {
        let services = strong.services();
        // Waits only for holders that had the lock before this release, not for those that were granted it since.
        let was_there = |oldest: LockInfo| oldest.at.counter < wrote.counter;
        let are_gone =
            services.applied().counter >= wrote.counter && !services.lock_holder(&name).is_some_and(was_there);
        (are_gone || last).then(|| Plan::Answer(Ok(Wrote { released: Some(are_gone), ..wrote.clone() })))
    })
}

method! {
    /// Takes a lock from its holders for ttl_ms, ahead of all waiters. Their fencing tokens become invalid, so writes
    /// with them are rejected. Returns granted and token.
    admin(Lock name) "lock.steal" as Steal(name: String, owner: String, ttl_ms: u64; options: WriteOptions) -> LockAnswer
}

impl Method for Steal {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, ttl_ms, options } = &self;
        options.write(node_info, caller, Action::LockSteal { name, owner, ttl_ms: *ttl_ms }, lock_answer)
    }
}

method! {
    /// Lists the held locks. Returns an array of structs of name, owner, token, held_for_ms (absent if the start time
    /// is not known), expires_in_ms and queue (an array of owners). A lock bound to a session also has session (its
    /// ID), and expires expires_in_ms after the last call that names the session. A lock with several holders has one
    /// struct per holder, with shared, holders or together as requested, and the queue in the first; if it has only
    /// waiters, owner is '' and token is 0. The holder of a queue item has item, the item's ID.
    lists(Lock "") "lock.list" as List(; options: ReadOptions) -> [LockRow]
}

/// A lock that is held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct LockRow {
    pub name: String,
    pub owner: String,
    pub token: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_for_ms: Option<u64>,
    pub expires_in_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holders: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub together: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub item: Option<u64>,
    pub queue: Vec<String>,
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<LockRow>>, Fault> {
        self.options.read(node_info, |strong, _| {
            Ok(strong.services().locks_list().into_iter().map(|lock| LockRow::new(strong, &lock)).collect())
        })
    }
}

impl LockRow {
    fn new(strong: &Replica, lock: &LockInfo) -> Self {
        let services = strong.services();
        let expires_in_ms = match lock.session {
            Some(id) => services.sessions().ttl_ms(id),
            None => lock.expires_ms.saturating_sub(strong.shown_time_ms()),
        };
        Self {
            name: lock.name.to_string(),
            owner: lock.owner.to_string(),
            token: lock.token,
            held_for_ms: held_for_ms(strong, lock),
            expires_in_ms,
            session: lock.session,
            shared: (lock.share == Share::Shared).then_some(true),
            holders: if let Share::Holders(count) = lock.share { Some(count) } else { None },
            together: if let Share::Together(count) = lock.share { Some(count) } else { None },
            item: services.queue_taken(lock.token).map(|(id, _)| id),
            queue: lock.queue.iter().map(ToString::to_string).collect(),
        }
    }
}
