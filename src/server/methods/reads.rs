//! The plans of reads and watches. A read runs against the node's state once that is recent enough. A watch is
//! re-evaluated after every change.

use synod_api::calls::{Consistency, Freshness, ReadOptions};
use synod_api::cursor::WatchCursor;
use synod_api::faults::{BAD_OPTION, NOT_FOUND};
use synod_api::method::DEFAULT_DEADLINE;
use synod_http::unsent_bytes;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::host::Host;
use synod_protocol::service::limits::Limits;
use synod_protocol::strong::Replica;
use synod_xmlrpc::{Fault, without_point};

use super::cursor::{HistoryId, Relation, foreign_fault, relation};
use super::plan::{NodeInfo, Plan, Topic, deadline, failed, ticks, timeout};

/// The option `after` of a list that is ordered by ID; 0 if absent. `what` names the ID in the fault.
pub(super) fn after_id(options: &ReadOptions, what: &str) -> Result<u64, Fault> {
    let id = options.after.as_deref().map_or(Ok(0), |after| without_point(after).parse());
    id.map_err(|_| BAD_OPTION.fault(format!("the option after must be {what}, such as '17'; nothing was read")))
}

/// Plans a read of the replicated state, at the requested consistency level.
pub(super) fn read<A: 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    look: impl FnOnce(&Replica, &ReadOptions) -> Result<A, Fault> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    refuse_revision(&options)?;
    let (deadline_ticks, node_info) = (deadline(options.deadline_ms)?, *node_info);
    let Some(ask) = read_request(&options)? else {
        return Ok(Plan::Look(Box::new(move |host| look(log_of(Some(host))?, &options))));
    };
    Ok(after_read(node_info, ask, deadline_ticks, "nothing was read", move |strong| {
        Ok(Plan::Answer(look(strong, &options)))
    }))
}

/// Like [`read`], for a call that needs more than the replicated state.
pub(super) fn read_host<A: 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    look: impl FnOnce(&Host, &ReadOptions) -> Result<A, Fault> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    refuse_revision(&options)?;
    let (deadline_ticks, ask) = (deadline(options.deadline_ms)?, read_request(&options)?);
    let plan = move || Plan::Look(Box::new(move |host| look(host, &options)));
    let Some(ask) = ask else { return Ok(plan()) };
    Ok(after_read(*node_info, ask, deadline_ticks, "nothing was read", move |_| Ok(plan())))
}

/// Only the reads of [`super::pages`] can see an earlier state.
fn refuse_revision(options: &ReadOptions) -> Result<(), Fault> {
    options.at.map_or(Ok(()), |_| Err(BAD_OPTION.fault("this method does not take the option at; nothing was read")))
}

/// The request that must complete before the read, so that this node's state is recent enough; `None` if any state
/// will do.
pub(super) fn read_request(options: &ReadOptions) -> Result<Option<ClientRequest>, Fault> {
    match options.max_behind_ms {
        None if is_local(options) => Ok(None),
        None => Ok(Some(ClientRequest::Read)),
        Some(most_ms) if is_local(options) => Ok(Some(ClientRequest::ReadWithin(most_ms.into()))),
        Some(_) => Err(BAD_OPTION.fault("max_behind_ms requires the option read = 'local'")),
    }
}

pub(super) fn is_local(options: &ReadOptions) -> bool {
    options.read == Some(Consistency::Local)
}

/// The staleness of the result, for a local read.
pub(super) fn freshness(options: &ReadOptions, strong: &Replica) -> Freshness {
    if !is_local(options) {
        return Freshness::default();
    }
    let (length, applied) = (strong.log().durable().length(), strong.applied());
    let behind_ms = options.max_behind_ms.and_then(|_| strong.behind_ms());
    Freshness { applied: Some(applied), behind: Some(length.saturating_sub(applied)), behind_ms }
}

/// Makes a read request, and continues with the replicated state once that is recent enough. If the request fails, the
/// fault's message includes the text `nothing`, such as "nothing was read".
pub(super) fn after_read<A>(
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

pub(super) fn log_of(host: Option<&Host>) -> Result<&Replica, Fault> {
    host.and_then(Host::strong).ok_or_else(|| NOT_FOUND.fault("this node has no replicated log"))
}

/// Plans a watch: runs `look` after every change, until it returns a result or the timeout expires. `look` gets the
/// node's history ID, and whether this is the last check.
pub(super) fn watch<A: 'static>(
    node_info: &NodeInfo,
    topic: Topic,
    since: WatchCursor,
    timeout_ms: u32,
    look: impl FnMut(&Replica, HistoryId, bool) -> Option<Plan<A>> + Clone + Send + 'static,
) -> Result<Plan<A>, Fault> {
    Ok(watch_from(*node_info, topic, since, timeout(timeout_ms)?, look, false))
}

/// Like [`watch`]; `is_current` is whether a linearizable read has confirmed that this node is up to date.
fn watch_from<A: 'static>(
    node_info: NodeInfo,
    topic: Topic,
    since: WatchCursor,
    for_ticks: u64,
    mut look: impl FnMut(&Replica, HistoryId, bool) -> Option<Plan<A>> + Clone + Send + 'static,
    is_current: bool,
) -> Plan<A> {
    let same = topic.clone();
    let watch = move |host: &Host, last: bool| {
        let (strong, history) = (host.strong()?, HistoryId::from_host(host));
        match relation(since, strong, history) {
            Relation::Within => look(strong, history, last),
            // The position is ahead of this node. Either it belongs to another history, or this node lags behind the
            // node that issued it. A linearizable read distinguishes the two cases.
            Relation::Ahead if !is_current => {
                let (topic, look) = (same.clone(), look.clone());
                let deadline_ticks = for_ticks.max(ticks(DEFAULT_DEADLINE));
                let then = move |_: &Replica| Ok(watch_from(node_info, topic, since, for_ticks, look, true));
                Some(after_read(node_info, ClientRequest::Read, deadline_ticks, "nothing was read", then))
            }
            Relation::Ahead | Relation::Foreign => Some(Plan::Answer(Err(foreign_fault(since, strong)))),
        }
    };
    Plan::watch(topic, for_ticks, watch)
}

/// A response of a watch is a *replay* if it has at least this many events.
const REPLAY_EVENTS: usize = 16;
/// While slow clients leave at least this many bytes of responses unread, a replay returns a shorter page: its number
/// of events is divided by `SHORT_PAGE_DIVISOR`.
const REPLAY_BUDGET_BYTES: usize = 32 << 20;
const SHORT_PAGE_DIVISOR: usize = 64;

/// Plans the response of a watch that has found this many events in `state`. `prepare` gets the largest number of events
/// that a response may have, and returns the function that builds that response.
///
/// A replay is built only when a thread is free to encode it. Until then the call holds a copy of `state`, which shares its
/// data with the original. So thousands of replays need the memory of a few pages.
pub(super) fn respond_with<S: Clone + Send + 'static, A, F: FnOnce(&S) -> Result<A, Fault> + Send + 'static>(
    events: usize,
    state: &S,
    prepare: impl Fn(usize) -> F,
) -> Plan<A> {
    let full = prepare(Limits::PAGE);
    if events < REPLAY_EVENTS {
        return Plan::Answer(full(state));
    }
    let (state, short) = (state.clone(), prepare(events.min(Limits::PAGE).div_ceil(SHORT_PAGE_DIVISOR)));
    Plan::Wait(Box::new(move || if unsent_bytes() < REPLAY_BUDGET_BYTES { full(&state) } else { short(&state) }))
}
