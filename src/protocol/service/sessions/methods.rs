//! The RPC methods of sessions.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use super::{SessionIds, SessionInfo, Sessions};
use crate::ask::ClientRequest;
use crate::method::{Caller, Method, NodeInfo, Options, Plan, deadline, method, methods};
use crate::service::calls::{Freshness, ReadOptions, WriteOptions, after_read};
use crate::service::command::{Action, SessionKey};
use crate::service::kv::history::methods::read_copy;
use crate::service::limits::Limits;
use crate::service::reply::{Reply, Wrote};

methods! {
    /// The methods of sessions.
    SessionMethods for NodeInfo: Open, Renew, RenewAll, Close, List
}

method! {
    /// Opens a session, which expires ttl_ms after the last call that names it. Keys (kv.put, kv.cas) and locks
    /// (lock.acquire) bound to it with the option session end with it. The name is a display name; '' means none.
    /// Returns id (int), epoch and `counter` (the revision).
    writes(own) "session.open" as Open(ttl_ms: u64, name: Option<String>; options: WriteOptions) -> Wrote
}

impl Method for Open {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { ttl_ms, name, options } = &self;
        let name = name.as_deref().filter(|name| !name.is_empty());
        let action = Action::SessionOpen { name, caller: caller.name, ttl_ms: *ttl_ms };
        options.write(node_info, caller, action, Reply::wrote)
    }
}

method! {
    /// Restarts a session's TTL. Needs no log entry, except for the first renewal under a new leader. Returns ttl_ms;
    /// fault 133 if the session has ended. A change of leader can extend a session, but never shortens it.
    writes(own) "session.renew" as Renew(id: u64; options: RenewOptions) -> Renewed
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

impl Method for Renew {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Renewed>, Fault> {
        let id = self.id;
        self.options.renew(node_info, caller, SessionIds::One(id), move |open, caller| {
            let session = open.of(&SessionKey { id, caller });
            session.map(|session| Renewed { ttl_ms: session.ttl_ms }).map_err(|refusal| refusal.fault())
        })
    }
}

method! {
    /// Renews up to 10000 sessions in one message to the leader; otherwise like session.renew. Returns ended: an array
    /// of the given IDs that are not open sessions.
    writes(own) "session.renew_all" as RenewAll(ids: Vec<u64>; options: RenewOptions) -> RenewedAll
}

/// The result of `session.renew_all`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct RenewedAll {
    pub ended: Vec<u64>,
}

impl Method for RenewAll {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<RenewedAll>, Fault> {
        let Self { mut ids, options } = self;
        options.renew(node_info, caller, SessionIds::Many(ids.as_slice().into()), move |open, caller| {
            ids.retain(|&id| open.of(&SessionKey { id, caller }).is_err());
            Ok(RenewedAll { ended: ids })
        })
    }
}

impl RenewOptions {
    /// Renews sessions at the leader. `answer` then gets the open sessions, and the caller's user name.
    fn renew<T: 'static>(
        self,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
        sessions: SessionIds,
        answer: impl FnOnce(&Sessions, Option<&str>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<Plan<T>, Fault> {
        let (node_info, caller) = (*node_info, caller.name.map(str::to_owned));
        let ask = ClientRequest::Renew { sessions, caller: caller.clone() };
        Ok(after_read(node_info, ask, deadline(self.deadline_ms)?, "the session was not renewed", move |strong| {
            Ok(Plan::Answer(answer(strong.services().sessions(), caller.as_deref())))
        }))
    }
}

method! {
    /// Closes a session, atomically deleting its keys and releasing its locks. Returns released (boolean), epoch and
    /// `counter`; fault 133 if it has already ended.
    writes(own) "session.close" as Close(id: u64; options: WriteOptions) -> Wrote
}

impl Method for Close {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let session = SessionKey { id: self.id, caller: caller.name };
        self.options.write(node_info, caller, Action::SessionClose { session }, Reply::wrote)
    }
}

method! {
    /// Lists the open sessions, oldest first. Returns entries (an array of structs of id, ttl_ms, keys and locks (the
    /// numbers bound to the session) and, if set, name) and more (boolean). Options: limit (int, default and at most
    /// 1000), after (string: start after this ID). Requires read access to all locks.
    lists(Lock "") "session.list" as List(; options: ReadOptions) -> ListedSessions
}

flattened! {
    /// The result of `session.list`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedSessions {
        pub entries: Vec<SessionRow>,
        pub more: bool,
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

impl From<SessionInfo> for SessionRow {
    fn from(SessionInfo { id, session, keys, locks }: SessionInfo) -> Self {
        Self { id, name: session.name.map(|name| name.to_string()), ttl_ms: session.ttl_ms, keys, locks }
    }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedSessions>, Fault> {
        let after = self.options.after_id("a session ID")?;
        let limit = self.options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE);
        read_copy(self.options, node_info, move |services, freshness| {
            let page = services.sessions_list(after, limit);
            let entries = page.entries.into_iter().map(SessionRow::from).collect();
            Ok(ListedSessions { entries, more: page.more, freshness })
        })
    }
}
