//! The methods of locks.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use crate::acl::{Concerns as _, Object, Space, Use};
use crate::calls::{ReadOptions, WriteOptions, Wrote};
use crate::method::limits::Checker;
use crate::method::{Options, method, methods};
use crate::queues::ItemRow;

methods! {
    /// The methods of locks.
    LockMethods: Acquire, Renew, Release, Steal, List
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
    where uses(Log), batch(ByName), runs(Waits), result(Whole)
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

    fn asks_to_wait(&self) -> bool {
        self.wait_ms.is_some()
    }

    fn objects(&self) -> Vec<Object<'_>> {
        self.lock.iter().flat_map(|lock| lock.objects(Space::Lock, Use::Read)).collect()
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

method! {
    /// Extends a grant: to ttl_ms from now, or by its original TTL. The token identifies the grant, because other clients may
    /// use the same owner name. Returns granted and token.
    writes(Lock name) "lock.renew" as Renew(
        name: String, owner: String, token: u64, ttl_ms: Option<u64>; options: WriteOptions
    ) -> LockAnswer
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Releases a lock, or leaves its queue. A release needs the token of the grant; without a token, the call only
    /// leaves the queue. Returns released (boolean), epoch and `counter` (the revision). With the option
    /// wait_ms it returns once all concurrent holders have released the lock; released is false if they have not by
    /// then, and a retry with the same request ID waits again.
    writes(Lock name) "lock.release" as Release(name: String, owner: String, token: Option<u64>; options: LockOptions) -> Wrote
    where uses(Log), batch(Append), runs(Waits), result(Whole)
}

method! {
    /// Takes a lock from its holders for ttl_ms, ahead of all waiters. Their fencing tokens become invalid, so writes
    /// with them are rejected. Returns granted and token.
    admin(Lock name) "lock.steal" as Steal(name: String, owner: String, ttl_ms: u64; options: WriteOptions) -> LockAnswer
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Lists the held locks. Returns an array of structs of name, owner, token, held_for_ms (absent if the start time
    /// is not known), expires_in_ms and queue (an array of owners). A lock bound to a session also has session (its
    /// ID), and expires expires_in_ms after the last call that names the session. A lock with several holders has one
    /// struct per holder, with shared, holders or together as requested, and the queue in the first; if it has only
    /// waiters, owner is '' and token is 0. The holder of a queue item has item, the item's ID.
    lists(Lock "") "lock.list" as List(; options: ReadOptions) -> [LockRow]
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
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
