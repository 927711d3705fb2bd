//! Code shared by the services' methods: the options of writes and reads, and how each call becomes a plan.
//!
//! A write is encoded as a log command on the thread that received the call. A read runs against the node's state once
//! that is recent enough. A watch is re-evaluated after every change.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, any_u64};

use super::command::{Action, Command, Fence, Lease, SessionKey};
use super::cursor::{Found, HistoryId, WatchCursor};
use super::limits::Limits;
use super::locks::methods::LockAnswer;
use super::reply::{Reply, Wrote};
use super::request::{caller_key, request_key};
use super::txn;
use super::txn::methods::TxnAnswer;
use crate::acl::{self, Concerns as _, Object, Space, Use};
use crate::ask::{Ask, Done};
use crate::faults::{
    BAD_OPTION, CHANGING, FENCED, NO_MEMBER, NOT_FOUND, RESTARTED, START_NODES, TOO_LARGE, UNAVAILABLE, UNKNOWN,
};
use crate::host::Host;
use crate::method::limits::Checker;
use crate::method::{Caller, DEFAULT_DEADLINE, NodeInfo, Options, Plan, Topic, deadline, disk_full, ticks, timeout};
use crate::strong::{Failure, Strong};

/// The largest entry that a call may become. In base64 it still fits into a message between nodes.
#[doc(hidden)]
pub const MAX_ENTRY_BYTES: usize = txn::MOST_BYTES + (64 << 10);

/// The last argument of a write.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WriteOptions {
    /// `client/sequence`: a call that is repeated with it is applied once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// A lock's token: the write is refused if its grant is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// The lock that the token must be of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// Of a key or a lock: the session that it lives by.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// Of a key: how long it lives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// Whether an existing key keeps its TTL or session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_ttl: Option<bool>,
    /// How long to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

impl Options for WriteOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("request", &self.request), ("lock", &self.lock)])
    }

    /// The answer tells whether the grant of the lock still holds.
    fn objects(&self) -> Vec<Object<'_>> {
        self.lock.iter().flat_map(|lock| lock.objects(Space::Lock, Use::Read)).collect()
    }
}

/// The last argument of a read.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReadOptions {
    /// `linearizable`, or `local`: the state as it is on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Consistency>,
    /// Of a local read: by how much the state may be behind. If it may be older, the node asks the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_behind_ms: Option<u32>,
    /// How long to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Of a list: only what comes after this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Of a list: no more than so many.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Of the board's list: the last posts instead of the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,
    /// Whether the values in the answer may hold `<i8>`.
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

/// How new the state must be that a read sees.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// All that was answered before the read began.
    #[default]
    Linearizable,
    /// What this node has applied.
    Local,
}

/// How far behind a local read may be.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freshness {
    /// The last counter that this node has applied.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub applied: Option<u64>,
    /// How many entries of its log it has not applied.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub behind: Option<u64>,
    /// For how long, at most, entries may have been missing here; only if the read had a bound.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub behind_ms: Option<u64>,
}

impl WriteOptions {
    /// A write of keys or files, which a lock's token can guard.
    pub(super) fn guarded<'a>(
        &'a self,
        node_info: &NodeInfo,
        caller: &Caller<'a>,
        action: impl FnOnce(Option<Fence<'a>>) -> Action<'a>,
    ) -> Result<Plan<Wrote>, Fault> {
        self.lasting()?;
        self.command(node_info, caller, action(self.fence()?), Reply::wrote)
    }

    /// The action of a put with these options, if the key has this version or any.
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
        self.names_its_grant()?;
        Ok(self.token.map(|token| Fence { token, lock: self.lock.as_deref() }))
    }

    /// Ignored, these options would leave what its caller believes to end.
    pub(super) fn lasting(&self) -> Result<(), Fault> {
        if self.session.is_some() || self.ttl_ms.is_some() || self.keep_ttl.is_some() {
            return Err(BAD_OPTION.fault(
                "the options keep_ttl, session and ttl_ms apply to kv.put and kv.cas, and session also to \
                 lock.acquire; in kv.txn, set them on a put; nothing was done",
            ));
        }
        Ok(())
    }

    /// Any other write.
    pub(crate) fn write<A: Send + 'static>(
        &self,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
        action: Action<'_>,
        answer: fn(Reply) -> Result<A, Fault>,
    ) -> Result<Plan<A>, Fault> {
        self.unguarded()?;
        self.command(node_info, caller, action, answer)
    }

    /// Ignored, the token of a lock would let through what its caller believes to be fenced.
    pub(super) fn unguarded(&self) -> Result<(), Fault> {
        if self.token.is_some() {
            return Err(BAD_OPTION.fault("the option token applies only to kv and files writes; nothing was done"));
        }
        self.lasting()?;
        self.names_its_grant()
    }

    fn names_its_grant(&self) -> Result<(), Fault> {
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

/// Runs `write` only if a token given without its lock holds one that the caller may read. A token of any other lock
/// gets the same fault as an expired one. `request` is the write's request ID, scoped to the caller.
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
    after_read(node_info, Ask::Read, deadline_ticks, "nothing was written", move |strong| {
        let services = strong.services();
        // A retry gets the recorded outcome, and its token is not looked at again.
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

/// How long the key of a put lives; `None` if it stays.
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

/// The entry for the log, under a request id if there is one. The log's own time is the leader's to fill in.
pub(super) fn command(node_info: &NodeInfo, request: Option<&str>, action: Action<'_>) -> Result<Ask, Fault> {
    let request = request.map(request_key).transpose()?;
    let command = Command { request, time_ms: 0, author: node_info.id.number(), action };
    command.check(&Limits::default()).map_err(|refusal| refusal.fault())?;
    let command = command.encode();
    // An entry that cannot be replicated would block all later ones.
    if command.len() > MAX_ENTRY_BYTES && !mutant!(OptionsUnlimited) {
        let bytes = command.len();
        return Err(TOO_LARGE
            .fault(format!("a log entry of {bytes} bytes is larger than {MAX_ENTRY_BYTES}; nothing was written")));
    }
    Ok(Ask::Command { command, keyed: request.is_some() })
}

impl ReadOptions {
    /// Looks at the newest state, or at the one that is here.
    pub(crate) fn read<A: 'static>(
        self,
        node_info: &NodeInfo,
        look: impl FnOnce(&Strong, &Self) -> Result<A, Fault> + Send + 'static,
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

    /// What makes the state on this node new enough; `None` if it will do as it is.
    pub(super) fn ask(&self) -> Result<Option<Ask>, Fault> {
        match self.max_behind_ms {
            None if self.is_local() => Ok(None),
            None => Ok(Some(Ask::Read)),
            Some(most_ms) if self.is_local() => Ok(Some(Ask::ReadWithin(most_ms.into()))),
            Some(_) => Err(BAD_OPTION.fault("max_behind_ms requires the option read = 'local'")),
        }
    }

    pub(super) fn is_local(&self) -> bool {
        self.read == Some(Consistency::Local)
    }

    /// How far behind the answer may be, if the state that is here was asked for.
    pub(crate) fn freshness(&self, strong: &Strong) -> Freshness {
        if !self.is_local() {
            return Freshness::default();
        }
        let (length, applied) = (strong.log().memory().length(), strong.applied());
        let behind_ms = self.max_behind_ms.and_then(|_| strong.behind_ms());
        Freshness { applied: Some(applied), behind: Some(length.saturating_sub(applied)), behind_ms }
    }
}

/// Makes a read request, and continues with the replicated state once that is recent enough. If the request fails, the
/// fault describes the outcome with `nothing`.
pub(crate) fn after_read<A>(
    node_info: NodeInfo,
    ask: Ask,
    deadline_ticks: u64,
    nothing: &'static str,
    then: impl FnOnce(&Strong) -> Result<Plan<A>, Fault> + Send + 'static,
) -> Plan<A> {
    let then = move |host: Option<&Host>, done: Done| {
        let readable = done.readable().map_err(|failure| failed(&node_info, &failure, nothing));
        Plan::or_fault(readable.and_then(|()| log_of(host)).and_then(then))
    };
    Plan::Ask { ask, deadline_ticks, then: Box::new(then) }
}

/// Runs `check` on the replicated state after every change of the topic.
pub(super) fn watch_log<A>(
    topic: Topic,
    ticks: u64,
    mut check: impl FnMut(&Strong, bool) -> Option<Plan<A>> + Send + 'static,
) -> Plan<A> {
    Plan::watch(topic, ticks, move |host, is_last| check(host.strong()?, is_last))
}

pub(crate) fn log_of(host: Option<&Host>) -> Result<&Strong, Fault> {
    host.and_then(Host::strong).ok_or_else(|| NOT_FOUND.fault("this node has no replicated log"))
}

/// Looks at every change after a position until there is something to see, or the time is over. The look is told the
/// node's history, and whether it is the last one.
pub(super) fn watch<A: 'static>(
    node_info: &NodeInfo,
    topic: Topic,
    since: WatchCursor,
    timeout_ms: u32,
    look: impl FnMut(&Strong, HistoryId, bool) -> Option<Result<A, Fault>> + Clone + Send + 'static,
) -> Result<Plan<A>, Fault> {
    Ok(looking(*node_info, topic, since, timeout(timeout_ms)?, look, false))
}

/// `is_newest` if this node is known to have come as far as any.
fn looking<A: 'static>(
    node_info: NodeInfo,
    topic: Topic,
    since: WatchCursor,
    for_ticks: u64,
    mut look: impl FnMut(&Strong, HistoryId, bool) -> Option<Result<A, Fault>> + Clone + Send + 'static,
    is_newest: bool,
) -> Plan<A> {
    let same = topic.clone();
    let watch = move |host: &Host, last: bool| {
        let (strong, history) = (host.strong()?, HistoryId::of(host));
        match since.found(strong, history) {
            Found::Here => look(strong, history, last).map(Plan::Answer),
            // It is a position of another history, or this node is behind the one that told it: that is known when it has
            // asked how far the others are.
            Found::Ahead if !is_newest => {
                let (topic, look) = (same.clone(), look.clone());
                let deadline_ticks = for_ticks.max(ticks(DEFAULT_DEADLINE));
                let then = move |_: &Strong| Ok(looking(node_info, topic, since, for_ticks, look, true));
                Some(after_read(node_info, Ask::Read, deadline_ticks, "nothing was read", then))
            }
            Found::Ahead | Found::Elsewhere => Some(Plan::Answer(Err(since.fault(strong)))),
        }
    };
    Plan::watch(topic, for_ticks, watch)
}

/// What any write returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum AnyWrote {
    /// Of `lock.acquire` and `lock.renew`.
    Lock(LockAnswer),
    /// Of `kv.txn`.
    Txn(TxnAnswer),
    /// Of all others.
    Wrote(Wrote),
}

impl AnyWrote {
    pub(super) fn of(reply: Reply) -> Result<Self, Fault> {
        match reply {
            Reply::Lock { standing, .. } => Ok(Self::Lock(standing.into())),
            reply @ Reply::Txn { .. } => TxnAnswer::of(reply).map(Self::Txn),
            reply => reply.wrote().map(Self::Wrote),
        }
    }
}

/// The fault of a call that got no answer; `nothing` says what that means if it did not happen.
pub(crate) fn failed(node_info: &NodeInfo, failure: &Failure, nothing: &str) -> Fault {
    let NodeInfo { id, address, .. } = node_info;
    match failure {
        Failure::Unavailable { leader } => {
            let leader =
                leader.map_or_else(|| "has no leader".to_owned(), |leader| format!("got no response from {leader}"));
            UNAVAILABLE.fault(format!("unavailable: {id} {leader}; {nothing}; {START_NODES}, or retry"))
        }
        Failure::NoMember => NO_MEMBER.fault(format!(
            "{id} is not a member of the cluster, so it has no leader; {nothing}; call a member, or add this node \
             through one: cluster.add({id}, '{address}')"
        )),
        Failure::Older { node } => UNAVAILABLE.fault(format!(
            "not supported yet: {node} is down or runs an earlier version of Synod; {nothing}; start or upgrade that \
             node, and retry"
        )),
        Failure::NoRoom { node } => disk_full(*node, nothing),
        // Only a change of the members is answered so, and that has words of its own.
        Failure::Unchanged(_) => CHANGING.fault("the membership was not changed"),
        Failure::Unknown => UNKNOWN.fault(format!(
            "outcome unknown: {id} passed the write to a leader that did not respond; it may have been applied; read \
             to check, or retry with the same request ID, which applies it exactly once"
        )),
        Failure::Restarted => RESTARTED.fault(format!("{id} was restarted during the call; the outcome is unknown")),
    }
}

#[cfg(test)]
mod tests;
