//! The methods of sessions.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;

use crate::calls::{Freshness, ReadOptions, WriteOptions, Wrote};
use crate::method::{Options, method, methods};

methods! {
    /// The methods of sessions.
    SessionMethods: Open, Renew, RenewAll, Close, List
}

method! {
    /// Opens a session, which expires ttl_ms after the last call that names it. Keys (kv.put, kv.cas) and locks
    /// (lock.acquire) bound to it with the option session end with it. The name is a display name; '' means none.
    /// Returns id (int), epoch and `counter` (the revision).
    writes(own) "session.open" as Open(ttl_ms: u64, name: Option<String>; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Restarts a session's TTL. Needs no log entry, except for the first renewal under a new leader. Returns ttl_ms;
    /// fault 133 if the session has ended. A change of leader can extend a session, but never shortens it.
    writes(own) "session.renew" as Renew(id: u64; options: RenewOptions) -> Renewed
    where uses(Log), batch(Shared), runs(Quick), result(Whole)
}

/// The options of `session.renew` and `session.renew_all`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RenewOptions {
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

impl Options for RenewOptions {}

/// The result of `session.renew`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct Renewed {
    pub ttl_ms: u64,
}

method! {
    /// Renews up to 10000 sessions in one message to the leader; otherwise like session.renew. Returns ended: an array
    /// of the given IDs that are not open sessions.
    writes(own) "session.renew_all" as RenewAll(ids: Vec<u64>; options: RenewOptions) -> RenewedAll
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

/// The result of `session.renew_all`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct RenewedAll {
    pub ended: Vec<u64>,
}

method! {
    /// Closes a session, atomically deleting its keys and releasing its locks. Returns released (boolean), epoch and
    /// `counter`; fault 133 if it has already ended.
    writes(own) "session.close" as Close(id: u64; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Lists the open sessions, oldest first. Returns entries (an array of structs of id, ttl_ms, keys and locks (the
    /// numbers bound to the session) and, if set, name) and more (boolean). Options: limit (int, default and at most
    /// 1000), after (string: start after this ID), at (int: see queue.names). Requires read access to all locks.
    lists(Lock "") "session.list" as List(; options: ReadOptions) -> ListedSessions
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

flattened! {
    /// The result of `session.list`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedSessions {
        pub entries: Vec<SessionRow>,
        pub more: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub revision: Option<u64>,
        flat freshness: Freshness,
    }
}

/// An open session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct SessionRow {
    pub id: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    pub ttl_ms: u64,
    pub keys: u64,
    pub locks: u64,
}
