//! Calls that acquire a lock, waiting in its queue if necessary.

use std::time::Duration;

use synod_xmlrpc::Fault;

use super::LockInfo;
use super::deadlock::deadlock;
use super::methods::{LockAnswer, lock_answer};
use super::terms::Share;
use crate::acl::Rules;
use crate::ask::{Ask, Done};
use crate::faults::{BAD_OPTION, UNKNOWN};
use crate::host::Host;
use crate::log::entries::Command as LogCommand;
use crate::method::slots::Slot;
use crate::method::{Caller, MAX_DEADLINE, NodeInfo, Plan, Topic, Watcher, deadline, ticks};
use crate::service::Services;
use crate::service::calls::{WriteOptions, command, failed};
use crate::service::command::{Action, Lease, SessionKey, proposed_time};
use crate::service::limits::Limits;
use crate::service::queues::methods::ItemRow;
use crate::service::reply::{LockStatus, Outcome, Position, Reply, Resource};
use crate::service::request::{caller_key, request_key};
use crate::strong::{Failure, Strong};

#[cfg(test)]
mod tests;

/// What a client asks for.
#[derive(Debug)]
pub(in crate::service) struct Wanted {
    pub(in crate::service) name: String,
    pub(in crate::service) owner: String,
    pub(in crate::service) ttl_ms: u64,
    pub(in crate::service) share: Share,
}

impl Wanted {
    /// The command; one that all members know, if that will do.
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

    /// Takes the lock, and waits for it if the caller does.
    pub(in crate::service) fn take(
        self,
        wait_ms: Option<u64>,
        mut options: WriteOptions,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
    ) -> Result<Plan<LockAnswer>, Fault> {
        // Here it is not a fence, but what the holder is known by.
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
            return options.write(node_info, caller, action, lock_answer);
        }
        // With an item the caller also gets what is in the state.
        if wait_ms == 0 && self.share != Share::Items {
            return self.take_at_once(&options, session, node_info, caller);
        }
        options.unguarded()?;
        // What the caller asked for: the place of a call has a shorter time, below.
        Limits::default().lock_time(Resource::Wait, wait_ms, 0).map_err(|refusal| refusal.fault())?;
        // What waits longer than a call may is asked for again: the place in the queue is kept. A client that sets a deadline
        // is answered by then, with its place if it still waits.
        let most = options.deadline_ms.map_or(MAX_DEADLINE, |ms| Duration::from_millis(ms.into()));
        let wait = Duration::from_millis(wait_ms).min(most);
        let deadline_ticks = deadline(options.deadline_ms)?.max(ticks(wait));
        let (node_info, rules) = (*node_info, caller.rules.cloned());
        let waiting = move |wanted, by| Waiting { node_info, wanted, ticks: ticks(wait), by, rules };
        if let Some(request) = &options.request {
            let by = By::Client(caller_key(caller.name, request));
            return waiting(self, by).enqueue(wait_ms, session, deadline_ticks);
        }
        let (id, caller) = (session.map(|session| session.id), caller.name.map(str::to_owned));
        Ok(Plan::WithSlot(Box::new(move |mut slot| {
            let by = By::Call { request: slot.next_id(node_info.id, node_info.process), slot };
            let session = id.map(|id| SessionKey { id, caller: caller.as_deref() });
            // No later call can ask for the place of this one: it lasts no longer.
            Plan::or_fault(waiting(self, by).enqueue(millis(wait), session, deadline_ticks))
        })))
    }

    /// Takes the lock if it is free. If not, the caller is told who holds it, which is in the state after the command.
    fn take_at_once(
        self,
        options: &WriteOptions,
        session: Option<SessionKey<'_>>,
        node_info: &NodeInfo,
        caller: &Caller<'_>,
    ) -> Result<Plan<LockAnswer>, Fault> {
        let written = options.write(node_info, caller, self.action(0, session), lock_answer)?;
        let Plan::Ask { ask, deadline_ticks, then } = written else { return Ok(written) };
        let tell = move |host: Option<&Host>, refused: LockAnswer, done: Done| match host.and_then(Host::strong) {
            Some(strong) if done.readable().is_ok() => told(strong, &self.name, refused),
            // Also without that it is certain that the lock was not free.
            _ => refused,
        };
        let then = move |host: Option<&Host>, done: Done| match then(host, done) {
            Plan::Answer(Ok(refused)) if !refused.granted => {
                let then = Box::new(move |host: Option<&Host>, done| Plan::Answer(Ok(tell(host, refused, done))));
                Plan::Ask { ask: Ask::Read, deadline_ticks, then }
            }
            answer => answer,
        };
        Ok(Plan::Ask { ask, deadline_ticks, then: Box::new(then) })
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A lock that a call waits for.
struct Waiting {
    node_info: NodeInfo,
    wanted: Wanted,
    ticks: u64,
    by: By,
    rules: Rules,
}

/// Whose the place in the queue is.
enum By {
    /// The client's of this request id, which may ask for it again.
    Client(String),
    /// This call's; it ends with the call.
    Call { slot: Slot, request: String },
}

impl By {
    fn request(&self) -> &str {
        let (Self::Client(request) | Self::Call { request, .. }) = self;
        request
    }
}

impl Waiting {
    /// Asks for the lock, and for a place in its queue that lasts `wait_ms`.
    fn enqueue(
        self,
        wait_ms: u64,
        session: Option<SessionKey<'_>>,
        deadline_ticks: u64,
    ) -> Result<Plan<LockAnswer>, Fault> {
        let ask = command(&self.node_info, Some(self.by.request()), self.wanted.action(wait_ms, session))?;
        Ok(Plan::ask(ask, deadline_ticks, move |done| self.go_on(done)))
    }

    /// The lock was asked for: it was granted, or refused, or there is a place in its queue.
    fn go_on(self, done: Done) -> Plan<LockAnswer> {
        match done.applied() {
            Ok(Reply::Lock { at, standing: LockStatus::Queued { position } }) => self.wait(at, Some(position)),
            // The item is in the state after the grant, which this node may not have reached.
            Ok(Reply::Lock { at, standing: LockStatus::Held { .. } }) if self.wanted.share == Share::Items => {
                self.wait(at, None)
            }
            Ok(reply) => match lock_answer(reply) {
                Ok(answer) => self.answer(answer),
                Err(fault) => Plan::Answer(Err(fault)),
            },
            Err(failure) => {
                let answer = Plan::Answer(Err(failed(&self.node_info, &failure, "nothing was written")));
                // Perhaps it has a place all the same, for which no call would ask again.
                let may_wait = failure == Failure::Unknown && matches!(self.by, By::Call { .. });
                if may_wait { Plan::Beside(Box::new(self.leave()), Box::new(answer)) } else { answer }
            }
        }
    }

    /// Waits in the queue, for as long as the caller does; without a position, only until this node has the granted item.
    fn wait(self, at: Position, position: Option<u64>) -> Plan<LockAnswer> {
        let (is_granted, position) = (position.is_none(), position.unwrap_or(1));
        let Wanted { name, owner, .. } = &self.wanted;
        let queued = Queued { at, position, name: name.clone(), request: self.by.request().to_owned() };
        // A little longer than the queue lets it wait, so that the queue has the last word.
        let (topic, ticks) = (Topic::Lock(name.clone()), self.ticks + 50);
        let watcher =
            QueueWatcher { queued, is_granted, owner: owner.clone(), rules: self.rules.clone(), call: Some(self) };
        Plan::Watch { topic, ticks, watcher: Box::new(watcher) }
    }

    /// Answers the call. If it was granted the lock, its slot is known as the holder until the slot writes something else, and
    /// the next call in it would be taken for the holder.
    fn answer(self, answer: LockAnswer) -> Plan<LockAnswer> {
        let (granted, answer) = (answer.granted, Plan::Answer(Ok(answer)));
        match self.by {
            By::Call { mut slot, .. } if granted => {
                let nothing = command_in(&mut slot, &self.node_info, Action::Expire);
                Plan::Beside(Box::new(last_of(slot, nothing)), Box::new(answer))
            }
            _ => answer,
        }
    }

    /// Gives up the place of a call, and the grant that it may have come to meanwhile.
    fn leave(self) -> Plan<()> {
        let Self { node_info, wanted, by, .. } = self;
        let By::Call { mut slot, .. } = by else { return Plan::Answer(Ok(())) };
        // A caller that asks without waiting gives up its place; should it be granted just then, it goes back.
        let wanted = Wanted { ttl_ms: 1000, ..wanted };
        let ask = match command_in(&mut slot, &node_info, wanted.action(0, None)) {
            Ok(ask) => ask,
            Err(fault) => return Plan::Answer(Err(fault)),
        };
        let then = move |done: Done| match done.applied() {
            Ok(Reply::Lock { standing: LockStatus::Held { token, .. }, .. }) => {
                let Wanted { name, owner, .. } = &wanted;
                let release = Action::LockRelease { name, owner, token: Some(token) };
                let release = command_in(&mut slot, &node_info, release);
                last_of(slot, release)
            }
            Ok(_) => Plan::Answer(Ok(())),
            Err(_) => {
                slot.retire();
                Plan::Answer(Ok(()))
            }
        };
        Plan::ask(ask, ticks(MAX_DEADLINE), then)
    }
}

/// A command with the next request ID of a slot.
fn command_in(slot: &mut Slot, node_info: &NodeInfo, action: Action<'_>) -> Result<Ask, Fault> {
    command(node_info, Some(&slot.next_id(node_info.id, node_info.process)), action)
}

/// Writes the last command of a slot, which other calls may use after it; if its outcome is not known, none ever does.
fn last_of(slot: Slot, ask: Result<Ask, Fault>) -> Plan<()> {
    let ask = match ask {
        Ok(ask) => ask,
        Err(fault) => return Plan::Answer(Err(fault)),
    };
    let then = move |done: Done| {
        if done.applied().is_err() {
            slot.retire();
        }
        Plan::Answer(Ok(()))
    };
    Plan::ask(ask, ticks(MAX_DEADLINE), then)
}

/// Watches a request in the queue of a lock.
struct QueueWatcher {
    queued: Queued,
    is_granted: bool,
    owner: String,
    rules: Rules,
    /// Taken when the wait ends or the caller disconnects, whichever is first.
    call: Option<Waiting>,
}

impl Watcher<LockAnswer> for QueueWatcher {
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<LockAnswer>> {
        let strong = host.strong()?;
        let answer = standing(strong.services(), &self.queued, is_last)?;
        if self.is_granted && strong.services().applied() < self.queued.at {
            let text = "outcome unknown: an item was leased, but this node lags behind and cannot read it; retry on \
                        another node, with the same request ID if there is one";
            return Some(Plan::Beside(Box::new(self.cancel()), Box::new(Plan::Answer(Err(UNKNOWN.fault(text))))));
        }
        let answer = told_after_waiting(strong, &self.queued.name, &self.owner, &self.rules, answer);
        let must_leave = answer.position.is_some() && self.is_cancellable();
        Some(match self.call.take() {
            // The call is over and its place is not: a leader was missing, for instance.
            Some(call) if must_leave => Plan::Beside(
                Box::new(call.leave()),
                Box::new(Plan::Answer(Ok(LockAnswer { position: None, ..answer }))),
            ),
            Some(call) => call.answer(answer),
            None => Plan::Answer(Ok(answer)),
        })
    }

    fn is_cancellable(&self) -> bool {
        matches!(self.call, Some(Waiting { by: By::Call { .. }, .. }))
    }

    fn cancel(&mut self) -> Plan<()> {
        self.call.take().map_or(Plan::Answer(Ok(())), Waiting::leave)
    }
}

/// A request that waits for a lock.
struct Queued {
    /// The entry that put it into the queue.
    at: Position,
    /// Its place there, at that time.
    position: u64,
    name: String,
    request: String,
}

/// How an owner that waited stands with a lock; `None` while it waits.
fn standing(services: &Services, queued: &Queued, last: bool) -> Option<LockAnswer> {
    let waits = |position| LockStatus::Queued { position }.into();
    if services.applied() < queued.at {
        // This node has not applied yet what the leader answered: a grant that it shows may be an old one.
        return last.then(|| waits(queued.position));
    }
    let without = LockStatus::Without.into();
    let Ok(request) = request_key(&queued.request) else { return Some(without) };
    if let Some(node_info) = services.lock_place(&queued.name, &request) {
        return last.then(|| waits(node_info));
    }
    // What became of the waiting stands where the request's answer is kept. A grant may be over by now.
    let Outcome::Applied { reply: Reply::Lock { standing: held @ LockStatus::Held { token, .. }, .. }, .. } =
        services.outcome(&request)
    else {
        return Some(without);
    };
    let holds = services.lock_owner(&queued.name, token).is_some();
    Some(if holds { held.into() } else { without })
}

/// Adds to an answer what the state has to say: to a grant its item, and to one that is none who holds the lock.
fn told(strong: &Strong, name: &str, answer: LockAnswer) -> LockAnswer {
    let services = strong.services();
    if let Some(token) = answer.token {
        return LockAnswer { item: services.queue_taken(token).map(|(id, item)| ItemRow::of(id, item)), ..answer };
    }
    // Who waits for an item waits for no holder.
    let Some(lock) = services.lock_holder(name).filter(|lock| lock.share != Share::Items) else { return answer };
    LockAnswer { holder: Some(lock.owner.to_string()), held_for_ms: held_for_ms(strong, &lock), ..answer }
}

/// The same for a client that has waited, which is also told if that was in a circle.
fn told_after_waiting(strong: &Strong, name: &str, owner: &str, rules: &Rules, answer: LockAnswer) -> LockAnswer {
    let answer = told(strong, name, answer);
    if answer.holder.is_none() {
        return answer;
    }
    LockAnswer { deadlock: deadlock(&strong.services().state.locks, name, owner, rules), ..answer }
}

/// For how long a lock has been held, in log time; `None` if this node has the grant from a snapshot, and its log no longer
/// has the entry that made it.
pub(in crate::service) fn held_for_ms(strong: &Strong, lock: &LockInfo) -> Option<u64> {
    let logged = || match &strong.log().memory().entries.get(lock.at.counter)?.command {
        LogCommand::Service(bytes) => proposed_time(bytes),
        _ => None,
    };
    Some(strong.shown_time_ms().saturating_sub(lock.since_ms.or_else(logged)?))
}
