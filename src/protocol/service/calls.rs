//! Code shared by the services' methods: the options of writes and reads, and how each call becomes a plan.
//!
//! A write is encoded as a log command on the thread that received the call. A read runs against the node's state once
//! that is recent enough. A watch is re-evaluated after every change.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, any_u64, string_or_u64, without_point};

use super::command::{Action, Command, Fence, Lease, SessionKey};
use super::cursor::{HistoryId, Relation, WatchCursor};
use super::limits::Limits;
use super::locks::methods::LockAnswer;
use super::reply::{Reply, Wrote};
use super::request::{caller_key, request_key};
use super::txn;
use super::txn::methods::TxnAnswer;
use crate::acl::{self, Concerns as _, Object, Space, Use};
use crate::ask::{ClientRequest, ClientResult};
use crate::faults::{
    BAD_OPTION, CHANGING, FENCED, NO_MEMBER, NOT_FOUND, RESTARTED, START_NODES, TOO_LARGE, UNAVAILABLE, UNKNOWN,
};
use crate::host::Host;
use crate::method::limits::Checker;
use crate::method::{Caller, DEFAULT_DEADLINE, NodeInfo, Options, Plan, Topic, deadline, disk_full, ticks, timeout};
use crate::strong::{Failure, Replica};

/// The maximum size of the log entry for one call. An entry of this size still fits into a message between nodes after
/// base64 encoding.
#[doc(hidden)]
pub const MAX_ENTRY_BYTES: usize = txn::MOST_BYTES + (64 << 10);

/// The options of a write.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WriteOptions {
    /// A request ID, `client/sequence`, so that a retried call is applied only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// A fencing token: the write is refused if its grant has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// The lock that the token must hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// The session to which the key or lock is bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// The key's TTL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// Whether an existing key keeps its TTL or session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_ttl: Option<bool>,
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

impl Options for WriteOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("request", &self.request), ("lock", &self.lock)])
    }

    /// For access control, a write with a fencing token counts as a read of the lock, because its result reveals
    /// whether the token still holds the lock.
    fn objects(&self) -> Vec<Object<'_>> {
        self.lock.iter().flat_map(|lock| lock.objects(Space::Lock, Use::Read)).collect()
    }
}

/// The options of a read.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReadOptions {
    /// The consistency level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Consistency>,
    /// For a local read: the maximum staleness. If the state may be older, the node contacts the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_behind_ms: Option<u32>,
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// For a list: start after this key or ID.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "string_or_u64")]
    pub after: Option<String>,
    /// For a list: the maximum number of rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// For the board's list: return the last posts instead of the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,
    /// Whether the values in the response may hold `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for ReadOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("after", &self.after)])
    }

    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// The read sees every write that was acknowledged before it began.
    #[default]
    Linearizable,
    /// The read sees this node's applied state, which may be stale.
    Local,
}

/// The staleness of a local read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freshness {
    /// The last revision that this node has applied.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub applied: Option<u64>,
    /// The number of entries in this node's log that it has not applied yet.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub behind: Option<u64>,
    /// An upper bound on the staleness; only if the read had the option `max_behind_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub behind_ms: Option<u64>,
}

impl WriteOptions {
    /// Plans a write that accepts a fencing token.
    pub(super) fn fenced_write<'a>(
        &'a self,
        node_info: &NodeInfo,
        caller: &Caller<'a>,
        action: impl FnOnce(Option<Fence<'a>>) -> Action<'a>,
    ) -> Result<Plan<Wrote>, Fault> {
        self.reject_expiry()?;
        self.command(node_info, caller, action(self.fence()?), Reply::wrote)
    }

    /// Builds the action for a put with these options. If `version` is given, the action is a compare-and-set.
    pub(super) fn put<'a>(
        &self,
        key: &'a str,
        value: &'a str,
        version: Option<u64>,
        fence: Option<Fence<'a>>,
        caller: &Caller<'a>,
    ) -> Result<Action<'a>, Fault> {
        match (lease(self.session, self.ttl_ms, caller)?, self.keep_ttl == Some(true), version) {
            (Some(_), true, _) => Err(BAD_OPTION.fault("keep_ttl excludes session and ttl_ms; nothing was written")),
            (Some(lease), false, _) => Ok(Action::KvPutFor { key, value, version, lease, fence }),
            (None, true, _) => Ok(Action::KvUpdate { key, value, version, fence }),
            (None, false, Some(version)) => Ok(Action::KvCas { key, version, value, fence }),
            (None, false, None) => Ok(Action::KvPut { key, value, fence }),
        }
    }

    /// The token that must still hold its lock.
    pub(super) fn fence(&self) -> Result<Option<Fence<'_>>, Fault> {
        self.check_lock_has_token()?;
        Ok(self.token.map(|token| Fence { token, lock: self.lock.as_deref() }))
    }

    /// Refuses the expiry options. Ignoring them would create a permanent object that the caller expects to expire.
    pub(super) fn reject_expiry(&self) -> Result<(), Fault> {
        if self.session.is_some() || self.ttl_ms.is_some() || self.keep_ttl.is_some() {
            return Err(BAD_OPTION.fault(
                "the options keep_ttl, session and ttl_ms apply to kv.put and kv.cas, and session also to \
                 lock.acquire; in kv.txn, set them on a put; nothing was done",
            ));
        }
        Ok(())
    }

    /// Plans a write that accepts no fencing token.
    pub(crate) fn write<A: Send + 'static>(
        &self,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
        action: Action<'_>,
        answer: fn(Reply) -> Result<A, Fault>,
    ) -> Result<Plan<A>, Fault> {
        self.reject_fence_and_expiry()?;
        self.command(node_info, caller, action, answer)
    }

    /// Refuses a fencing token and the expiry options. Ignoring a token would apply a write that the caller believes to
    /// be fenced.
    pub(super) fn reject_fence_and_expiry(&self) -> Result<(), Fault> {
        if self.token.is_some() {
            return Err(BAD_OPTION.fault("the option token applies only to kv and files writes; nothing was done"));
        }
        self.reject_expiry()?;
        self.check_lock_has_token()
    }

    fn check_lock_has_token(&self) -> Result<(), Fault> {
        if self.lock.is_some() && self.token.is_none() {
            return Err(BAD_OPTION.fault("the option lock requires the option token; nothing was done"));
        }
        Ok(())
    }

    pub(super) fn command<A: Send + 'static>(
        &self,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
        action: Action<'_>,
        answer: fn(Reply) -> Result<A, Fault>,
    ) -> Result<Plan<A>, Fault> {
        let deadline_ticks = deadline(self.deadline_ms)?;
        let request = self.request.as_deref().map(|request| caller_key(caller.name, request));
        let (ask, node_info) = (command(node_info, request.as_deref(), action)?, *node_info);
        let write = Plan::ask(ask, deadline_ticks, move |done| {
            let applied = done.applied().map_err(|failure| failed(&node_info, &failure, "nothing was written"));
            Plan::Answer(applied.and_then(answer))
        });
        Ok(match (self.token, &self.lock) {
            (Some(token), None) => authorize_token(write, token, request, caller, node_info, deadline_ticks),
            _ => write,
        })
    }
}

/// Authorizes a fencing token that was given without a lock name: runs `write` only if the caller may read the token's
/// lock. Otherwise the caller gets the same fault as for an expired token. `request` is the write's request ID, scoped
/// to the caller.
///
/// The outcome of a fenced write reveals whether the token holds its lock, so the caller must be allowed to read that
/// lock. Only the state knows which lock that is. A token never moves to another lock, so one linearizable read before
/// the write is enough.
fn authorize_token<A: Send + 'static>(
    write: Plan<A>,
    token: u64,
    request: Option<String>,
    caller: &Caller<'_>,
    node_info: NodeInfo,
    deadline_ticks: u64,
) -> Plan<A> {
    let rules = caller.rules.cloned();
    if acl::allows(&rules, &Object { space: Space::Lock, name: "".into(), usage: Use::List }) {
        return write;
    }
    after_read(node_info, ClientRequest::Read, deadline_ticks, "nothing was written", move |strong| {
        let services = strong.services();
        // A retry gets the recorded outcome, and its token is not checked again.
        let request = request.as_deref().map(request_key).transpose()?;
        let is_retry = request.is_some_and(|request| services.is_retry(&request));
        let lock = services.lock_of_token(token);
        if is_retry || lock.is_some_and(|name| acl::may_read_lock(&rules, name)) {
            return Ok(write);
        }
        Err(FENCED.fault(format!(
            "token {token} does not hold a lock that you may read; nothing was written; acquire the lock again"
        )))
    })
}

/// The lease that a put's options request; `None` for a permanent key.
pub(super) fn lease<'a>(
    session: Option<u64>,
    ttl_ms: Option<u64>,
    caller: &Caller<'a>,
) -> Result<Option<Lease<'a>>, Fault> {
    match (session, ttl_ms) {
        (None, ttl_ms) => Ok(ttl_ms.map(Lease::Time)),
        (Some(id), None) => Ok(Some(Lease::Session(SessionKey { id, caller: caller.name }))),
        (Some(_), Some(_)) => Err(BAD_OPTION.fault("session and ttl_ms are mutually exclusive; nothing was written")),
    }
}

/// Encodes a command for the log, with an optional request ID. The leader fills in the log time.
pub(super) fn command(node_info: &NodeInfo, request: Option<&str>, action: Action<'_>) -> Result<ClientRequest, Fault> {
    let request = request.map(request_key).transpose()?;
    let command = Command { request, time_ms: 0, author: node_info.id.number(), action };
    command.check(&Limits::default()).map_err(|refusal| refusal.fault())?;
    let command = command.encode();
    check_entry_size(command.len())?;
    Ok(ClientRequest::Command { command, keyed: request.is_some() })
}

impl ReadOptions {
    /// The option `after` of a list that is ordered by ID; 0 if absent. `what` names the ID in the fault.
    pub(super) fn after_id(&self, what: &str) -> Result<u64, Fault> {
        let id = self.after.as_deref().map_or(Ok(0), |after| without_point(after).parse());
        id.map_err(|_| BAD_OPTION.fault(format!("the option after must be {what}, such as '17'; nothing was read")))
    }

    /// Plans a read of the replicated state, at the requested consistency level.
    pub(crate) fn read<A: 'static>(
        self,
        node_info: &NodeInfo,
        look: impl FnOnce(&Replica, &Self) -> Result<A, Fault> + Send + 'static,
    ) -> Result<Plan<A>, Fault> {
        let (deadline_ticks, node_info) = (deadline(self.deadline_ms)?, *node_info);
        let Some(ask) = self.ask()? else {
            return Ok(Plan::Look(Box::new(move |host| look(log_of(Some(host))?, &self))));
        };
        Ok(after_read(node_info, ask, deadline_ticks, "nothing was read", move |strong| {
            Ok(Plan::Answer(look(strong, &self)))
        }))
    }

    /// Like [`Self::read`], for a call that needs more than the replicated state.
    pub(super) fn read_host<A: 'static>(
        self,
        node_info: &NodeInfo,
        look: impl FnOnce(&Host, &Self) -> Result<A, Fault> + Send + 'static,
    ) -> Result<Plan<A>, Fault> {
        let (deadline_ticks, ask) = (deadline(self.deadline_ms)?, self.ask()?);
        let plan = move || Plan::Look(Box::new(move |host| look(host, &self)));
        let Some(ask) = ask else { return Ok(plan()) };
        Ok(after_read(*node_info, ask, deadline_ticks, "nothing was read", move |_| Ok(plan())))
    }

    /// The request that must complete before the read, so that this node's state is recent enough; `None` if any state
    /// will do.
    pub(super) fn ask(&self) -> Result<Option<ClientRequest>, Fault> {
        match self.max_behind_ms {
            None if self.is_local() => Ok(None),
            None => Ok(Some(ClientRequest::Read)),
            Some(most_ms) if self.is_local() => Ok(Some(ClientRequest::ReadWithin(most_ms.into()))),
            Some(_) => Err(BAD_OPTION.fault("max_behind_ms requires the option read = 'local'")),
        }
    }

    pub(super) fn is_local(&self) -> bool {
        self.read == Some(Consistency::Local)
    }

    /// The staleness of the result, for a local read.
    pub(crate) fn freshness(&self, strong: &Replica) -> Freshness {
        if !self.is_local() {
            return Freshness::default();
        }
        let (length, applied) = (strong.log().durable().length(), strong.applied());
        let behind_ms = self.max_behind_ms.and_then(|_| strong.behind_ms());
        Freshness { applied: Some(applied), behind: Some(length.saturating_sub(applied)), behind_ms }
    }
}

/// Makes a read request, and continues with the replicated state once that is recent enough. If the request fails, the
/// fault's message includes the text `nothing`, such as "nothing was read".
pub(crate) fn after_read<A>(
    node_info: NodeInfo,
    ask: ClientRequest,
    deadline_ticks: u64,
    nothing: &'static str,
    then: impl FnOnce(&Replica) -> Result<Plan<A>, Fault> + Send + 'static,
) -> Plan<A> {
    let then = move |host: Option<&Host>, done: ClientResult| {
        let readable = done.readable().map_err(|failure| failed(&node_info, &failure, nothing));
        Plan::or_fault(readable.and_then(|()| log_of(host)).and_then(then))
    };
    Plan::Ask { ask, deadline_ticks, then: Box::new(then) }
}

/// Runs `check` on the replicated state after every change of the topic.
pub(super) fn watch_log<A>(
    topic: Topic,
    ticks: u64,
    mut check: impl FnMut(&Replica, bool) -> Option<Plan<A>> + Send + 'static,
) -> Plan<A> {
    Plan::watch(topic, ticks, move |host, is_last| check(host.strong()?, is_last))
}

pub(crate) fn log_of(host: Option<&Host>) -> Result<&Replica, Fault> {
    host.and_then(Host::strong).ok_or_else(|| NOT_FOUND.fault("this node has no replicated log"))
}

/// Plans a watch: runs `look` after every change, until it returns a result or the timeout expires. `look` gets the
/// node's history ID, and whether this is the last check.
pub(super) fn watch<A: 'static>(
    node_info: &NodeInfo,
    topic: Topic,
    since: WatchCursor,
    timeout_ms: u32,
    look: impl FnMut(&Replica, HistoryId, bool) -> Option<Result<A, Fault>> + Clone + Send + 'static,
) -> Result<Plan<A>, Fault> {
    Ok(watch_from(*node_info, topic, since, timeout(timeout_ms)?, look, false))
}

/// Like [`watch`]; `is_current` is whether a linearizable read has confirmed that this node is up to date.
fn watch_from<A: 'static>(
    node_info: NodeInfo,
    topic: Topic,
    since: WatchCursor,
    for_ticks: u64,
    mut look: impl FnMut(&Replica, HistoryId, bool) -> Option<Result<A, Fault>> + Clone + Send + 'static,
    is_current: bool,
) -> Plan<A> {
    let same = topic.clone();
    let watch = move |host: &Host, last: bool| {
        let (strong, history) = (host.strong()?, HistoryId::from_host(host));
        match since.relation(strong, history) {
            Relation::Within => look(strong, history, last).map(Plan::Answer),
            // The position is ahead of this node. Either it belongs to another history, or this node lags behind the
            // node that issued it. A linearizable read distinguishes the two cases.
            Relation::Ahead if !is_current => {
                let (topic, look) = (same.clone(), look.clone());
                let deadline_ticks = for_ticks.max(ticks(DEFAULT_DEADLINE));
                let then = move |_: &Replica| Ok(watch_from(node_info, topic, since, for_ticks, look, true));
                Some(after_read(node_info, ClientRequest::Read, deadline_ticks, "nothing was read", then))
            }
            Relation::Ahead | Relation::Foreign => Some(Plan::Answer(Err(since.fault(strong)))),
        }
    };
    Plan::watch(topic, for_ticks, watch)
}

/// The result of any write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum AnyWrote {
    /// The result of `lock.acquire` and `lock.renew`.
    Lock(LockAnswer),
    /// The result of `kv.txn`.
    Txn(TxnAnswer),
    /// The result of any other write.
    Wrote(Wrote),
}

impl AnyWrote {
    pub(super) fn from_reply(reply: Reply) -> Result<Self, Fault> {
        match reply {
            Reply::Lock { standing, .. } => Ok(Self::Lock(standing.into())),
            reply @ Reply::Txn { .. } => TxnAnswer::from_reply(reply).map(Self::Txn),
            reply => reply.wrote().map(Self::Wrote),
        }
    }
}

/// The fault for a failed request. If the failure is definite, the message includes the text `nothing`, such as
/// "nothing was written".
pub(crate) fn failed(node_info: &NodeInfo, failure: &Failure, nothing: &str) -> Fault {
    let NodeInfo { id, address, .. } = node_info;
    match failure {
        Failure::Unavailable { leader } => {
            let leader =
                leader.map_or_else(|| "has no leader".to_owned(), |leader| format!("got no response from {leader}"));
            UNAVAILABLE.fault(format!("unavailable: {id} {leader}; {nothing}; {START_NODES}, or retry"))
        }
        Failure::NoMember => NO_MEMBER.fault(format!(
            "{id} is not a member of the cluster as far as it knows, so it has no leader; {nothing}; call a member, or \
             add this node through one: cluster.add({id}, '{address}')"
        )),
        Failure::Older { node } => UNAVAILABLE.fault(format!(
            "not supported yet: {node} is down or runs an earlier version of Synod; {nothing}; start or upgrade that \
             node, and retry"
        )),
        Failure::NoRoom { node } => disk_full(*node, nothing),
        Failure::Overloaded => UNAVAILABLE
            .fault(format!("unavailable: {id} has too many writes in flight; {nothing}; send fewer at once, or retry")),
        // Only a membership change can fail with `Unchanged`. The membership methods produce more detailed messages
        // themselves.
        Failure::Unchanged(_) => CHANGING.fault("the membership was not changed"),
        Failure::Unknown => UNKNOWN.fault(format!(
            "outcome unknown: {id} passed the write to a leader that did not respond; it may have been applied; read \
             to check, or retry with the same request ID, which applies it exactly once"
        )),
        Failure::Restarted => RESTARTED.fault(format!("{id} was restarted during the call; the outcome is unknown")),
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Every entry must fit into a message: one that cannot be replicated would block all later entries.
fn check_entry_size(bytes: usize) -> Result<(), Fault> {
    mutant!(OptionsUnlimited => return Ok(()));
    if bytes <= MAX_ENTRY_BYTES {
        return Ok(());
    }
    Err(TOO_LARGE.fault(format!("a log entry of {bytes} bytes is larger than {MAX_ENTRY_BYTES}; nothing was written")))
}

#[cfg(test)]
mod tests;
