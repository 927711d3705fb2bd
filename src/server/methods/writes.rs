//! The plans of writes. A write is encoded as a log command on the thread that received the call.

use synod_api::acl::{self, Object, Space, Use};
use synod_api::calls::{WriteOptions, Wrote};
use synod_api::faults::{BAD_OPTION, FENCED, TOO_LARGE};
use synod_protocol::ask::ClientRequest;
use synod_protocol::service::command::{Action, Command, Fence, Lease, SessionKey, add_fences};
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::Reply;
use synod_protocol::service::request::{caller_key, request_key};
use synod_protocol::service::txn;
use synod_xmlrpc::Fault;

use super::plan::{Caller, NodeInfo, Plan, deadline, failed};
use super::reads::after_read;

/// The maximum size of the log entry for one call. An entry of this size still fits into a message between nodes after
/// base64 encoding.
pub(crate) const MAX_ENTRY_BYTES: usize = txn::MOST_BYTES + (64 << 10);

/// Plans a write that accepts a fencing token.
pub(super) fn fenced_write<'a>(
    options: &'a WriteOptions,
    node_info: &NodeInfo,
    caller: &Caller<'a>,
    action: impl FnOnce(Option<Fence<'a>>) -> Action<'a>,
) -> Result<Plan<Wrote>, Fault> {
    reject_expiry(options)?;
    plan_command(options, node_info, caller, action(fence(options)?), Reply::wrote)
}

/// Builds the action for a put with these options. If `version` is given, the action is a compare-and-set.
pub(super) fn put_action<'a>(
    options: &WriteOptions,
    key: &'a str,
    value: &'a str,
    version: Option<u64>,
    fence: Option<Fence<'a>>,
    caller: &Caller<'a>,
) -> Result<Action<'a>, Fault> {
    match (lease(options.session, options.ttl_ms, caller)?, options.keep_ttl == Some(true), version) {
        (Some(_), true, _) => Err(BAD_OPTION.fault("keep_ttl excludes session and ttl_ms; nothing was written")),
        (Some(lease), false, _) => Ok(Action::KvPutFor { key, value, version, lease, fence }),
        (None, true, _) => Ok(Action::KvUpdate { key, value, version, fence }),
        (None, false, Some(version)) => Ok(Action::KvCas { key, version, value, fence }),
        (None, false, None) => Ok(Action::KvPut { key, value, fence }),
    }
}

/// The token that must still hold its lock.
pub(super) fn fence(options: &WriteOptions) -> Result<Option<Fence<'_>>, Fault> {
    check_lock_has_token(options)?;
    Ok(options.token.map(|token| Fence { token, lock: options.lock.as_deref() }))
}

/// Refuses the expiry options. Ignoring them would create a permanent object that the caller expects to expire.
pub(super) fn reject_expiry(options: &WriteOptions) -> Result<(), Fault> {
    if options.session.is_some() || options.ttl_ms.is_some() || options.keep_ttl.is_some() {
        return Err(BAD_OPTION.fault(
            "the options keep_ttl, session and ttl_ms apply to kv.put and kv.cas, and session also to \
             lock.acquire; in kv.txn, set them on a put; nothing was done",
        ));
    }
    Ok(())
}

/// Plans a write that accepts no fencing token.
pub(super) fn write<A: Send + 'static>(
    options: &WriteOptions,
    node_info: &NodeInfo,
    caller: &Caller<'_>,
    action: Action<'_>,
    answer: fn(Reply) -> Result<A, Fault>,
) -> Result<Plan<A>, Fault> {
    reject_fence_and_expiry(options)?;
    plan_command(options, node_info, caller, action, answer)
}

/// Refuses a fencing token and the expiry options. Ignoring a token would apply a write that the caller believes to
/// be fenced.
pub(super) fn reject_fence_and_expiry(options: &WriteOptions) -> Result<(), Fault> {
    if options.token.is_some() {
        return Err(BAD_OPTION.fault("the option token applies only to kv and files writes; nothing was done"));
    }
    reject_expiry(options)?;
    check_lock_has_token(options)
}

fn check_lock_has_token(options: &WriteOptions) -> Result<(), Fault> {
    if options.lock.is_some() && options.token.is_none() {
        return Err(BAD_OPTION.fault("the option lock requires the option token; nothing was done"));
    }
    if !options.fences.is_empty() && options.token.is_none() {
        return Err(BAD_OPTION.fault("the option fences requires the option token; nothing was done"));
    }
    Ok(())
}

pub(super) fn plan_command<A: Send + 'static>(
    options: &WriteOptions,
    node_info: &NodeInfo,
    caller: &Caller<'_>,
    action: Action<'_>,
    answer: fn(Reply) -> Result<A, Fault>,
) -> Result<Plan<A>, Fault> {
    let deadline_ticks = deadline(options.deadline_ms)?;
    let request = options.request.as_deref().map(|request| caller_key(caller.name, request));
    let fences = Vec::from_iter(options.fences.iter().map(|row| Fence { token: row.token, lock: Some(&row.lock) }));
    let (ask, node_info) = (command_request(node_info, request.as_deref(), action, &fences)?, *node_info);
    let write = Plan::ask(ask, deadline_ticks, move |done| {
        let applied = done.applied().map_err(|failure| failed(&node_info, &failure, "nothing was written"));
        Plan::Answer(applied.and_then(answer))
    });
    Ok(match (options.token, &options.lock) {
        (Some(token), None) => authorize_token(write, token, request, caller, node_info, deadline_ticks),
        _ => write,
    })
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
pub(super) fn command_request(
    node_info: &NodeInfo,
    request: Option<&str>,
    action: Action<'_>,
    further_fences: &[Fence<'_>],
) -> Result<ClientRequest, Fault> {
    let request = request.map(request_key).transpose()?;
    let command = Command { request, time_ms: 0, author: node_info.id.number(), action };
    command.check(&Limits::default()).map_err(|refusal| refusal.fault())?;
    let mut command = command.encode();
    add_fences(&mut command, further_fences);
    check_entry_size(command.len())?;
    Ok(ClientRequest::Command { command, keyed: request.is_some() })
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Every entry must fit into a message: one that cannot be replicated would block all later entries.
fn check_entry_size(bytes: usize) -> Result<(), Fault> {
    synod_protocol::mutant!(OptionsUnlimited => return Ok(()));
    if bytes <= MAX_ENTRY_BYTES {
        return Ok(());
    }
    Err(TOO_LARGE.fault(format!("a log entry of {bytes} bytes is larger than {MAX_ENTRY_BYTES}; nothing was written")))
}
