//! The methods of sessions.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use super::{SessionIds, SessionInfo, Sessions};
use crate::ask::Ask;
use crate::faults::BAD_OPTION;
use crate::method::{Caller, Method, NodeInfo, Options, Plan, deadline, method, methods};
use crate::service::calls::{Freshness, ReadOptions, WriteOptions, after_read};
use crate::service::command::{Action, SessionKey};
use crate::service::kv::history::methods::look_back;
use crate::service::limits::Limits;
use crate::service::reply::{Reply, Wrote};

methods! {
    /// The methods of sessions.
    SessionMethods for NodeInfo: Open, Renew, RenewAll, Close, List
}

method! {
    /// Opens a session, which lives for ttl_ms after each call that names it. What names it in the option session ends with
    /// it: keys (kv.put, kv.cas) and locks (lock.acquire). The name is for people; '' is none. Returns id (int), epoch and
    /// counter.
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
    /// Lets a session live for its time to live from now on. Costs no entry of the log. Returns ttl_ms; refused (133) if the
    /// session has ended. A new leader gives every session its full time again.
    writes(own) "session.renew" as Renew(id: u64; options: RenewOptions) -> Renewed
}

/// The last argument of `session.renew` and `session.renew_all`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RenewOptions {
    /// How long to try.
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
    /// Renews up to 10000 sessions as session.renew does, for a program that keeps many alive: they share one message to
    /// the leader. Returns ended: an array of those ids that are no open sessions.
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
    /// Has the leader renew sessions. Then `answer` gets those that are open, and the name of the caller's credentials.
    fn renew<T: 'static>(
        self,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
        sessions: SessionIds,
        answer: impl FnOnce(&Sessions, Option<&str>) -> Result<T, Fault> + Send + 'static,
    ) -> Result<Plan<T>, Fault> {
        let (node_info, caller) = (*node_info, caller.name.map(str::to_owned));
        let ask = Ask::Renew { sessions, caller: caller.clone() };
        Ok(after_read(node_info, ask, deadline(self.deadline_ms)?, "the session was not renewed", move |strong| {
            Ok(Plan::Answer(answer(strong.services().sessions(), caller.as_deref())))
        }))
    }
}

method! {
    /// Ends a session, and deletes the keys and releases the locks that live by it, all at once. Returns released (boolean),
    /// epoch and counter; refused (133) if it has ended.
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
    /// The open sessions, in the order in which they were opened. Returns entries (an array of structs of id, ttl_ms, keys and
    /// locks, which are how many live by it, and, if it has one, name) and more (boolean). Options: limit (int, default and at
    /// most 1000), after (an id as a text: only what comes after it). It is for callers who may read all locks.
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
        let after = self.options.after.as_deref().map_or(Ok(0), |after| {
            after.parse().map_err(|_| BAD_OPTION.fault("after is the id of a session, as a text; nothing was read"))
        })?;
        let limit = self.options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE);
        look_back(self.options, node_info, move |services, freshness| {
            let page = services.sessions_list(after, limit);
            let entries = page.entries.into_iter().map(SessionRow::from).collect();
            Ok(ListedSessions { entries, more: page.more, freshness })
        })
    }
}
