//! Calls that acquire a lock, waiting in its queue if necessary.

use std::time::Duration;

use synod_api::acl::Rules;
use synod_api::calls::WriteOptions;
use synod_api::faults::{BAD_OPTION, UNKNOWN};
use synod_api::locks::LockAnswer;
use synod_api::method::MAX_DEADLINE;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::host::Host;
use synod_protocol::log::entries::Command as LogCommand;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Lease, SessionKey, proposed_time};
use synod_protocol::service::limits::Limits;
use synod_protocol::service::locks::{LockInfo, Share};
use synod_protocol::service::reply::{LockStatus, Outcome, Position, Reply, Resource};
use synod_protocol::service::request::{caller_key, request_key};
use synod_protocol::strong::{Failure, Replica};
use synod_xmlrpc::Fault;

use super::lock_answer;
use crate::methods::plan::{Caller, NodeInfo, Plan, Topic, Watcher, deadline, failed, ticks};
use crate::methods::queues::item_row;
use crate::methods::slots::Slot;
use crate::methods::writes::{command_request, reject_fence_and_expiry, write};

#[cfg(test)]
mod tests;

/// A client's request for a lock.
#[derive(Debug)]
pub(in crate::methods) struct LockRequest {
    pub(in crate::methods) name: String,
    pub(in crate::methods) owner: String,
    pub(in crate::methods) ttl_ms: u64,
    pub(in crate::methods) share: Share,
}

impl LockRequest {
    /// Builds the log action for this request. It uses the oldest action type that suffices, so that members on older
    /// releases are likely to support it.
    fn action<'a>(&'a self, wait_ms: u64, session: Option<SessionKey<'a>>) -> Action<'a> {
        let Self { name, owner, ttl_ms, share } = self;
        match (share, session) {
            (Share::Alone, None) => Action::LockTake { name, owner, ttl_ms: *ttl_ms, wait_ms, token: None },
            (Share::Alone, Some(session)) => Action::LockTakeFor { name, owner, wait_ms, session },
            _ => {
                let lease = session.map_or(Lease::Time(*ttl_ms), Lease::Session);
                Action::LockShare { name, owner, wait_ms, lease, share: *share }
            }
        }
    }

    /// Acquires the lock, waiting for it up to `wait_ms`.
    pub(in crate::methods) fn take(
        self,
        wait_ms: Option<u64>,
        mut options: WriteOptions,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
    ) -> Result<Plan<LockAnswer>, Fault> {
        // In an acquire, the token option identifies the current holder. It is removed here so that it is not treated
        // as a fencing token.
        let token = options.token.take();
        let session = options.session.take().map(|id| SessionKey { id, caller: caller.name });
        let wait_ms = wait_ms.unwrap_or(0);
        if token.is_some() {
            if session.is_some() || self.share != Share::Alone {
                return Err(BAD_OPTION.fault(
                    "the option token renews an existing grant, and cannot be combined with a session or a lock mode; \
                     nothing was done",
                ));
            }
            let Self { name, owner, ttl_ms, .. } = &self;
            let action = Action::LockTake { name, owner, ttl_ms: *ttl_ms, wait_ms, token };
            return write(&options, node_info, caller, action, lock_answer);
        }
        // Taking an item from a queue needs the watcher even without a wait, because the watcher reads the leased item
        // from the state.
        if wait_ms == 0 && self.share != Share::Items {
            return self.take_at_once(&options, session, node_info, caller);
        }
        reject_fence_and_expiry(&options)?;
        // Validates the wait as the client requested it. For a call without a request ID, the wait is shortened below.
        Limits::default().lock_time(Resource::Wait, wait_ms, 0).map_err(|refusal| refusal.fault())?;
        // One call lasts at most until its deadline. If the client is still queued then, the response reports its
        // position. To wait longer, the client calls again, and keeps that position.
        let most = options.deadline_ms.map_or(MAX_DEADLINE, |ms| Duration::from_millis(ms.into()));
        let wait = Duration::from_millis(wait_ms).min(most);
        let deadline_ticks = deadline(options.deadline_ms)?.max(ticks(wait));
        let (node_info, rules) = (*node_info, caller.rules.cloned());
        let waiting = move |wanted, requester| Waiting { node_info, wanted, ticks: ticks(wait), requester, rules };
        if let Some(request) = &options.request {
            let requester = Requester::Client(caller_key(caller.name, request));
            return waiting(self, requester).enqueue(wait_ms, session, deadline_ticks);
        }
        let (id, caller) = (session.map(|session| session.id), caller.name.map(str::to_owned));
        Ok(Plan::WithSlot(Box::new(move |mut slot| {
            let requester = Requester::Call { request: slot.next_id(node_info.id, node_info.process), slot };
            let session = id.map(|id| SessionKey { id, caller: caller.as_deref() });
            // Without a request ID no later call can resume the wait, so the queue position lasts only as long as this
            // call.
            Plan::or_fault(waiting(self, requester).enqueue(millis(wait), session, deadline_ticks))
        })))
    }

    /// Acquires the lock if it is free. Otherwise reports its holder, from the state after the command.
    fn take_at_once(
        self,
        options: &WriteOptions,
        session: Option<SessionKey<'_>>,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
    ) -> Result<Plan<LockAnswer>, Fault> {
        let written = write(options, node_info, caller, self.action(0, session), lock_answer)?;
        let Plan::Ask { ask, deadline_ticks, then } = written else { return Ok(written) };
        let add_holder =
            move |host: Option<&Host>, refused: LockAnswer, done: ClientResult| match host.and_then(Host::strong) {
                Some(strong) if done.readable().is_ok() => with_details(strong, &self.name, refused),
                // If the read of the holder fails, the response omits the holder. It is still certain that the lock was not
                // free.
                _ => refused,
            };
        let then = move |host: Option<&Host>, done: ClientResult| match then(host, done) {
            Plan::Answer(Ok(refused)) if !refused.granted => {
                let then = Box::new(move |host: Option<&Host>, done| Plan::Answer(Ok(add_holder(host, refused, done))));
                Plan::Ask { ask: ClientRequest::Read, deadline_ticks, then }
            }
            answer => answer,
        };
        Ok(Plan::Ask { ask, deadline_ticks, then: Box::new(then) })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A call that waits for a lock.
struct Waiting {
    node_info: NodeInfo,
    wanted: LockRequest,
    ticks: u64,
    requester: Requester,
    rules: Rules,
}

/// The owner of a queue position.
enum Requester {
    /// The client with this request ID, which may resume the wait in a later call.
    Client(String),
    /// A call without a request ID. The node generates one from a reusable client name (`slot`). The queue position
    /// ends with the call.
    Call { slot: Slot, request: String },
}

impl Requester {
    fn request(&self) -> &str {
        let (Self::Client(request) | Self::Call { request, .. }) = self;
        request
    }
}

impl Waiting {
    /// Requests the lock, and waits in its queue for up to `wait_ms`.
    fn enqueue(
        self,
        wait_ms: u64,
        session: Option<SessionKey<'_>>,
        deadline_ticks: u64,
    ) -> Result<Plan<LockAnswer>, Fault> {
        let ask = command_request(
            &self.node_info,
            Some(self.requester.request()),
            self.wanted.action(wait_ms, session),
            &[],
        )?;
        Ok(Plan::ask(ask, deadline_ticks, move |done| self.on_applied(done)))
    }

    /// Continues after the acquire, which was granted, refused or queued.
    fn on_applied(self, done: ClientResult) -> Plan<LockAnswer> {
        match done.applied() {
            Ok(Reply::Lock { at, standing: LockStatus::Queued { position } }) => self.wait(at, Some(position)),
            // The call has leased a queue item. It must wait until this node has applied the grant, to read the item
            // from the local state.
            Ok(Reply::Lock { at, standing: LockStatus::Held { .. } }) if self.wanted.share == Share::Items => {
                self.wait(at, None)
            }
            Ok(reply) => Plan::or_fault(lock_answer(reply).map(|answer| self.respond(answer))),
            Err(failure) => {
                let answer = Plan::Answer(Err(failed(&self.node_info, &failure, "nothing was written")));
                // If the outcome is unknown, the call may be in the queue. Without a client's request ID no later call
                // can resume that position, so it is given up.
                let may_wait = failure == Failure::Unknown && matches!(self.requester, Requester::Call { .. });
                if may_wait { Plan::Beside(Box::new(self.leave_queue()), Box::new(answer)) } else { answer }
            }
        }
    }

    /// Waits in the lock's queue until the caller's timeout. If `position` is `None`, the call has already leased a
    /// queue item, and waits only until this node has applied that lease.
    fn wait(self, at: Position, position: Option<u64>) -> Plan<LockAnswer> {
        let (is_granted, position) = (position.is_none(), position.unwrap_or(1));
        let LockRequest { name, owner, .. } = &self.wanted;
        let queued = Queued { at, position, name: name.clone(), request: self.requester.request().to_owned() };
        // The local timeout is slightly longer than the wait in the queue, so that the replicated timeout decides the
        // outcome.
        let (topic, ticks) = (Topic::Lock(name.clone()), self.ticks + 50);
        let watcher =
            QueueWatcher { queued, is_granted, owner: owner.clone(), rules: self.rules.clone(), call: Some(self) };
        Plan::Watch { topic, ticks, watcher: Box::new(watcher) }
    }

    /// Completes the call. If the call was granted the lock under a reusable client name (`Slot`), this first writes a
    /// no-op under that name. The state machine treats the name as the lock's holder until its next command, so without
    /// the no-op the next call that uses the name would be mistaken for the holder.
    fn respond(self, answer: LockAnswer) -> Plan<LockAnswer> {
        let (granted, answer) = (answer.granted, Plan::Answer(Ok(answer)));
        match self.requester {
            Requester::Call { mut slot, .. } if granted => {
                let no_op = slot_command(&mut slot, &self.node_info, Action::Expire);
                Plan::Beside(Box::new(finish_slot(slot, no_op)), Box::new(answer))
            }
            _ => answer,
        }
    }

    /// Gives up the call's queue position, and releases the lock if it was granted meanwhile.
    fn leave_queue(self) -> Plan<()> {
        let Self { node_info, wanted, requester, .. } = self;
        let Requester::Call { mut slot, .. } = requester else { return Plan::Answer(Ok(())) };
        // Leaves the queue by acquiring again with a wait of zero. If that acquire is granted, the grant is then
        // released.
        let wanted = LockRequest { ttl_ms: 1000, ..wanted };
        let ask = slot_command(&mut slot, &node_info, wanted.action(0, None));
        let then = move |done: ClientResult| match done.applied() {
            Ok(Reply::Lock { standing: LockStatus::Held { token, .. }, .. }) => {
                let LockRequest { name, owner, .. } = &wanted;
                let release = Action::LockRelease { name, owner, token: Some(token) };
                let release = slot_command(&mut slot, &node_info, release);
                finish_slot(slot, release)
            }
            Ok(_) => Plan::Answer(Ok(())),
            Err(_) => {
                slot.retire();
                Plan::Answer(Ok(()))
            }
        };
        Plan::or_fault(ask.map(|ask| Plan::ask(ask, ticks(MAX_DEADLINE), then)))
    }
}

/// Encodes a command under the next request ID of a borrowed client name (`slot`).
fn slot_command(slot: &mut Slot, node_info: &NodeInfo, action: Action<'_>) -> Result<ClientRequest, Fault> {
    command_request(node_info, Some(&slot.next_id(node_info.id, node_info.process)), action, &[])
}

/// Writes a last command under a borrowed client name, and then frees the name. If the outcome is unknown, the name is
/// never reused.
fn finish_slot(slot: Slot, ask: Result<ClientRequest, Fault>) -> Plan<()> {
    let then = move |done: ClientResult| {
        if done.applied().is_err() {
            slot.retire();
        }
        Plan::Answer(Ok(()))
    };
    Plan::or_fault(ask.map(|ask| Plan::ask(ask, ticks(MAX_DEADLINE), then)))
}

/// Watches a request in the queue of a lock.
struct QueueWatcher {
    queued: Queued,
    is_granted: bool,
    owner: String,
    rules: Rules,
    /// The waiting call. It becomes `None` when the wait ends or the caller disconnects, whichever happens first.
    call: Option<Waiting>,
}

impl Watcher<LockAnswer> for QueueWatcher {
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<LockAnswer>> {
        let strong = host.strong()?;
        let answer = wait_result(strong.services(), &self.queued, is_last)?;
        if self.is_granted && strong.services().applied() < self.queued.at {
            let text = "outcome unknown: an item was leased, but this node lags behind and cannot read it; retry on \
                        another node, with the same request ID if there is one";
            return Some(Plan::Beside(Box::new(self.cancel()), Box::new(Plan::Answer(Err(UNKNOWN.fault(text))))));
        }
        let answer = with_deadlock(strong, &self.queued.name, &self.owner, &self.rules, answer);
        let must_leave = answer.position.is_some() && self.is_cancellable();
        Some(match self.call.take() {
            // The call has timed out but is still queued, for example because there was no leader.
            Some(call) if must_leave => Plan::Beside(
                Box::new(call.leave_queue()),
                Box::new(Plan::Answer(Ok(LockAnswer { position: None, ..answer }))),
            ),
            Some(call) => call.respond(answer),
            None => Plan::Answer(Ok(answer)),
        })
    }

    fn is_cancellable(&self) -> bool {
        matches!(self.call, Some(Waiting { requester: Requester::Call { .. }, .. }))
    }

    fn cancel(&mut self) -> Plan<()> {
        self.call.take().map_or(Plan::Answer(Ok(())), Waiting::leave_queue)
    }
}

/// A request that waits for a lock.
struct Queued {
    /// The log entry that put the request into the lock's queue.
    at: Position,
    /// The request's queue position right after that entry.
    position: u64,
    name: String,
    request: String,
}

/// The result of a queued request; `None` while it waits, unless this is the last check.
fn wait_result(services: &Services, queued: &Queued, last: bool) -> Option<LockAnswer> {
    let waits = |position| LockStatus::Queued { position }.into();
    if services.applied() < queued.at {
        // This node has not yet applied the acquire, so a grant in its state may be an older one.
        return last.then(|| waits(queued.position));
    }
    let without = LockStatus::Without.into();
    let Ok(request) = request_key(&queued.request) else { return Some(without) };
    if let Some(position) = services.lock_place(&queued.name, &request) {
        return last.then(|| waits(position));
    }
    // The request's cached reply holds the outcome of the wait. The lock itself may not show it, because the grant may
    // have ended since.
    let Outcome::Applied { reply: Reply::Lock { standing: held @ LockStatus::Held { token, .. }, .. }, .. } =
        services.outcome(&request)
    else {
        return Some(without);
    };
    let holds = services.lock_owner(&queued.name, token).is_some();
    Some(if holds { held.into() } else { without })
}

/// Adds details from the state to the result of an acquire. A successful take gets its queue item, and a failed acquire
/// gets the lock's holder.
fn with_details(strong: &Replica, name: &str, answer: LockAnswer) -> LockAnswer {
    let services = strong.services();
    if let Some(token) = answer.token {
        return LockAnswer { item: services.queue_taken(token).map(|(id, item)| item_row(id, item)), ..answer };
    }
    // No holder is reported for a queue, because its waiters wait for an item and not for a holder.
    let Some(lock) = services.lock_holder(name).filter(|lock| lock.share != Share::Items) else { return answer };
    LockAnswer { holder: Some(lock.owner.to_string()), held_for_ms: held_for_ms(strong, &lock), ..answer }
}

/// Like [`with_details`], for a client that has waited; also reports a deadlock.
fn with_deadlock(strong: &Replica, name: &str, owner: &str, rules: &Rules, answer: LockAnswer) -> LockAnswer {
    let answer = with_details(strong, name, answer);
    if answer.holder.is_none() {
        return answer;
    }
    LockAnswer { deadlock: strong.services().lock_deadlock(name, owner, rules), ..answer }
}

/// How long a lock has been held, in log time. Returns `None` if this node restored the grant from a snapshot and its
/// log no longer has the granting entry.
pub(in crate::methods) fn held_for_ms(strong: &Replica, lock: &LockInfo) -> Option<u64> {
    let logged = || match &strong.log().durable().entries.get(lock.at.counter)?.command {
        LogCommand::Service(bytes) => proposed_time(bytes),
        _ => None,
    };
    Some(strong.shown_time_ms().saturating_sub(lock.since_ms.or_else(logged)?))
}
