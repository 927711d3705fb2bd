//! Executes the plans of methods and delivers their results.
//!
//! A call that involves other nodes or waits for a change takes time, but needs no waiting thread. It defers its
//! response (see [`DeferredReply`]), and the thread that runs the driver encodes and sends the result. Waking another
//! thread would cost more than the rest of the response. Only large results go to the [`encoders`].

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::{Duration, Instant};

use oneshot::{Receiver, RecvTimeoutError, Sender};
use parking_lot::Mutex;
use serde::Serialize;
use synod_base::{debug, error, info};
use synod_protocol::ask::Ask;
use synod_protocol::faults::{
    HALF_WRITTEN, NOT_CONFIRMED, NOT_NOW, NOT_REACHED, START_NODES, STOPPED, UNAVAILABLE, UNKNOWN,
};
use synod_protocol::host::Host;
use synod_protocol::method::{Plan, Runner, Watcher};
use synod_xmlrpc::{self as xmlrpc, ArrayResponse, EncodeError, Fault, I8, WithI8};

use super::access::Permit;
use super::audit::AuditedCall;
use super::budget::{Budget, not_started};
use super::http::{DeferredReply, Reply, caller_is_gone, while_blocked};
use super::in_flight::Admitted;
use super::{cluster_id, encoders, size};
use crate::rpc::handle::Handle;

/// How often a waiting thread checks whether its caller has gone.
const GLANCE: Duration = Duration::from_millis(200);
/// A call that takes longer is reported in the log.
const SLOW_CALL: Duration = Duration::from_secs(1);
/// The driver does not encode a client's answer that is larger.
const INLINE_BYTES: usize = 16 << 10;

/// An answer whose type only its method knows.
pub(super) trait Answer: Send {
    /// Appends the answer to `out` as the response to a call.
    fn respond(&self, i8: I8, out: &mut Vec<u8>) -> Result<(), EncodeError>;

    /// Appends the answer as an element of a response, if it takes at most `bytes`: see [`ArrayResponse::push_within`].
    fn push(&self, i8: I8, bytes: usize, response: &mut ArrayResponse<'_>) -> Result<Option<usize>, EncodeError>;

    /// The approximate encoded size; `None` if it is above `max`.
    fn size_within(&self, max: usize) -> Option<usize>;
}

impl<A: Serialize + Send> Answer for A {
    fn respond(&self, i8: I8, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        xmlrpc::to_response(&WithI8(i8, self), out)
    }

    fn push(&self, i8: I8, bytes: usize, response: &mut ArrayResponse<'_>) -> Result<Option<usize>, EncodeError> {
        response.push_within(bytes, &[WithI8(i8, self)])
    }

    fn size_within(&self, max: usize) -> Option<usize> {
        size::within(self, max)
    }
}

/// The result of any method.
pub(super) type Outcome = Result<Box<dyn Answer>, Fault>;

/// A call that was started.
pub(super) enum Started {
    /// The reply is deferred, and the driver sends it. The service returns this placeholder.
    Deferred(Reply),
    /// A thread must wait for the answer.
    Waits(Waiter),
}

/// The receiver of an answer, for a thread that waits.
pub(super) struct Waiter {
    answer: Receiver<Sent>,
    /// What to do when the caller has gone, if the thread checks that.
    if_gone: Option<Arc<Mutex<Option<IfGone>>>>,
}

/// A message to a thread that waits.
enum Sent {
    Answer(Outcome),
    /// The thread must compute the answer itself with this function, which takes a while.
    Run(Box<dyn FnOnce() -> Outcome + Send>),
}

/// What the node does when the caller has gone.
type IfGone = Box<dyn FnOnce() -> Plan<()> + Send>;

/// The receiver of an answer. If it is dropped without an answer, the caller learns that the node stopped.
pub(super) struct Recipient {
    caller: Option<To>,
    /// The client's call, unless it waits for a change: then it takes as long as the client wants.
    call: Option<Timed>,
    /// The call as the audit log has it, if that has it. In a box, because few calls are, and all are moved often.
    act: Option<Box<AuditedCall>>,
    /// Checked again before the answer is delivered.
    permit: Option<Box<Permit>>,
    /// Present if the call is part of a multicall.
    share: Option<Share>,
    is_peer: bool,
}

/// A call's share in the budget of its multicall.
#[derive(Clone)]
pub(super) struct Share {
    pub(super) budget: Arc<Budget>,
    /// Whether the call changes nothing, so that it can be abandoned at any step.
    pub(super) is_read: bool,
}

impl Share {
    /// The fault that replaces the next step of a read, once the budget is spent.
    fn skip(&self) -> Option<Fault> {
        (self.is_read && self.budget.is_spent()).then(|| self.budget.omitted())
    }
}

/// A client's call, and when it came.
struct Timed {
    method: &'static str,
    since: Instant,
    _admitted: Admitted,
}

impl Timed {
    /// Reports the call if it was slow.
    fn end(self, handle: &Handle) {
        let took = self.since.elapsed();
        if took > SLOW_CALL && handle.slow_calls.lock().allows(Instant::now()) {
            info!("a call of {} took {} ms", self.method, took.as_millis());
        }
    }
}

enum To {
    Connection(DeferredReply, I8),
    Thread(Sender<Sent>, Option<Arc<Mutex<Option<IfGone>>>>),
    /// The answer is dropped.
    NoCaller,
}

impl Recipient {
    /// Marks the caller as another node, or not.
    pub(super) const fn of_peer(mut self, is_peer: bool) -> Self {
        self.is_peer = is_peer;
        self
    }

    /// The client of a connection whose reply is deferred.
    pub(super) const fn connection(deferred: DeferredReply, i8: I8) -> Self {
        Self {
            caller: Some(To::Connection(deferred, i8)),
            call: None,
            act: None,
            permit: None,
            share: None,
            is_peer: false,
        }
    }

    /// No caller: the answer is dropped.
    const fn nobody() -> Self {
        Self { caller: Some(To::NoCaller), call: None, act: None, permit: None, share: None, is_peer: false }
    }

    /// A thread that waits for the answer.
    pub(super) fn thread(looks: bool) -> (Self, Waiter) {
        let ((sender, answer), if_gone) = (oneshot::channel(), looks.then(Arc::default));
        let caller = Some(To::Thread(sender, if_gone.clone()));
        (Self { caller, call: None, act: None, permit: None, share: None, is_peer: false }, Waiter { answer, if_gone })
    }

    /// The same recipient, of an answer to this method.
    fn of(
        mut self,
        method: &'static str,
        admitted: Admitted,
        act: Option<AuditedCall>,
        permit: Option<Box<Permit>>,
        share: Option<Share>,
    ) -> Self {
        self.call = Some(Timed { method, since: Instant::now(), _admitted: admitted });
        self.act = act.map(Box::new);
        self.permit = permit;
        self.share = share;
        self
    }

    /// Runs the next step of a method, unless its multicall has no room for the result.
    fn step(&self, step: impl FnOnce() -> Plan<Box<dyn Answer>>) -> Plan<Box<dyn Answer>> {
        self.share.as_ref().and_then(Share::skip).map_or_else(|| guarded(step), |fault| Plan::Answer(Err(fault)))
    }

    /// Delivers an answer, without waiting for the client.
    pub(super) fn answer(mut self, handle: &Handle, answer: Outcome) {
        let answer = answer.map_err(|fault| with_what_is_missing(handle, with_link_advice(handle, fault)));
        if let Some(act) = self.act.take() {
            act.end(&answer);
        }
        let answer = self.permit.take().map_or(Ok(()), |permit| permit.check(&handle.access)).and(answer);
        let answer = match &self.share {
            Some(share) => share.budget.charge(answer),
            None => answer,
        };
        match self.caller.take() {
            Some(To::Connection(deferred, i8)) => {
                // Responses to peers must not queue behind those to clients.
                let is_client = !self.is_peer;
                let is_large =
                    is_client && answer.as_ref().is_ok_and(|answer| answer.size_within(INLINE_BYTES).is_none());
                let cluster = if is_client { handle.cluster_id() } else { None };
                let reply = move || cluster_id::with_id(encode(i8, answer), cluster.as_deref());
                if is_large {
                    encoders::spawn(move || contain(|| deferred.send_from_worker(reply())));
                } else {
                    contain(|| deferred.send(reply()));
                }
            }
            // The waiting thread may have given up.
            Some(To::Thread(waiter, _)) => _ = waiter.send(Sent::Answer(answer)),
            Some(To::NoCaller) | None => {}
        }
        // Last, because the log may be slow.
        if let Some(call) = self.call.take() {
            call.end(handle);
        }
    }
}

impl Drop for Recipient {
    fn drop(&mut self) {
        if let Some(To::Connection(deferred, i8)) = self.caller.take() {
            deferred.send(encode(i8, Err(stopped())));
        }
    }
}

/// Logs a panic while a reply is sent. Unwind safe: nothing of the call is used after a panic, and dropping its
/// [`DeferredReply`] sends a reply in any case.
fn contain(send: impl FnOnce()) {
    if let Err(cause) = panic::catch_unwind(AssertUnwindSafe(send)) {
        error!("sending a response panicked: {}; this is a bug", words_of(&*cause));
    }
}

fn encode(i8: I8, answer: Outcome) -> Reply {
    // Room for most answers, and a size of which the allocator still keeps some for each thread.
    let mut out = Vec::with_capacity(1000);
    let encoded = answer.and_then(|answer| answer.respond(i8, &mut out).map_err(cannot_encode));
    if let Err(fault) = encoded {
        out.clear();
        xmlrpc::to_fault(&fault, &mut out);
    }
    Reply::xml(out)
}

/// Defers the reply to a request, if its connection allows that.
pub(crate) type Defer<'a> = &'a dyn Fn() -> Option<(DeferredReply, Reply)>;

/// Starts a call.
pub(super) struct Start<'a> {
    pub(super) handle: &'a Arc<Handle>,
    pub(super) method: &'static str,
    pub(super) admitted: Admitted,
    pub(super) i8: I8,
    /// Whether the call ends when its caller has gone.
    pub(super) is_given_up: bool,
    /// The call as the audit log has it, if that has it.
    pub(super) act: Option<AuditedCall>,
    pub(super) permit: Option<Box<Permit>>,
    pub(super) share: Option<Share>,
    pub(super) defer: Defer<'a>,
}

impl Start<'_> {
    /// Who gets the answer. Only the reply to a call that takes a while is deferred.
    fn recipient(self, takes_a_while: bool) -> (Recipient, Started) {
        let (recipient, started) = match takes_a_while.then(self.defer).flatten() {
            Some((deferred, reply)) => (Recipient::connection(deferred, self.i8), Started::Deferred(reply)),
            None => {
                let (recipient, waiter) = Recipient::thread(self.is_given_up);
                (recipient, Started::Waits(waiter))
            }
        };
        (recipient.of(self.method, self.admitted, self.act, self.permit, self.share), started)
    }
}

impl Runner for Start<'_> {
    type Started = Started;

    fn run<A: Serialize + Send + 'static>(self, plan: Result<Plan<A>, Fault>) -> Started {
        let (handle, plan) = (self.handle, plan.map_or_else(|fault| Plan::Answer(Err(fault)), boxed));
        let (recipient, started) =
            self.recipient(matches!(plan, Plan::Ask { .. } | Plan::Watch { .. } | Plan::WithSlot(_)));
        carry_out(handle, plan, recipient);
        started
    }
}

/// The same plan with its answer in a box, so that the compiler copies only this for each type of answer.
fn boxed<A: Answer + 'static>(plan: Plan<A>) -> Plan<Box<dyn Answer>> {
    match plan {
        Plan::Answer(answer) => Plan::Answer(outcome(answer)),
        Plan::Ask { ask, deadline_ticks, then } => {
            Plan::Ask { ask, deadline_ticks, then: Box::new(|host, done| boxed(then(host, done))) }
        }
        Plan::Act { act, disk_full_result } => Plan::Act {
            act: Box::new(|host, out| outcome(act(host, out))),
            disk_full_result: Box::new(boxed(*disk_full_result)),
        },
        Plan::Look(look) => Plan::Look(Box::new(|host| outcome(look(host)))),
        Plan::Watch { topic, ticks, watcher } => Plan::Watch { topic, ticks, watcher: Box::new(BoxedWatcher(watcher)) },
        Plan::WithSlot(then) => Plan::WithSlot(Box::new(|slot| boxed(then(slot)))),
        Plan::Beside(side, next) => Plan::Beside(side, Box::new(boxed(*next))),
        Plan::Wait(run) => Plan::Wait(Box::new(|| outcome(run()))),
    }
}

/// A watcher whose plans are [`boxed`].
struct BoxedWatcher<A>(Box<dyn Watcher<A>>);

impl<A: Answer + 'static> Watcher<Box<dyn Answer>> for BoxedWatcher<A> {
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<Box<dyn Answer>>> {
        self.0.check(host, is_last).map(boxed)
    }

    fn is_cancellable(&self) -> bool {
        self.0.is_cancellable()
    }

    fn cancel(&mut self) -> Plan<()> {
        self.0.cancel()
    }
}

pub(super) fn outcome(answer: Result<impl Answer + 'static, Fault>) -> Outcome {
    Ok(Box::new(answer?))
}

/// Carries out a plan step by step. The thread that runs the driver carries out the steps that follow the driver's
/// answers.
fn carry_out(handle: &Arc<Handle>, plan: Plan<Box<dyn Answer>>, mut to: Recipient) {
    let own = Arc::clone(handle);
    match plan {
        Plan::Answer(answer) => to.answer(handle, answer),
        Plan::Ask { ask, deadline_ticks, then } => {
            // What follows a proposal only formats the chosen value.
            if let (Ask::Propose(_), Some(share)) = (&ask, &mut to.share) {
                share.is_read = true;
            }
            handle.ask(
                ask,
                deadline_ticks,
                Box::new(move |host, done| carry_out(&own, to.step(|| then(host, done)), to)),
            );
        }
        Plan::Act { act, disk_full_result } => {
            // The result is charged at once, because it is delivered only after all acts of the batch have run.
            let share = to.share.take();
            let act = move |host: &mut _, out: &mut _| match share {
                None => act(host, out),
                Some(share) if share.budget.is_spent() => Err(share.skip().unwrap_or_else(not_started)),
                Some(share) => share.budget.charge(act(host, out)),
            };
            let then = move |done: Option<_>| carry_out(&own, done.map_or(*disk_full_result, Plan::Answer), to);
            handle.act(act, Box::new(then));
        }
        Plan::Look(look) => {
            handle.look(Box::new(move |host| carry_out(&own, to.step(|| Plan::Answer(look(host))), to)));
        }
        Plan::WithSlot(then) => {
            let slot = handle.slots.lock().take(Box::new({
                let slots = Arc::clone(&handle.slots);
                move |slot| slots.lock().release(slot)
            }));
            carry_out(handle, then(slot), to);
        }
        Plan::Watch { topic, ticks, watcher } => {
            to.call = None;
            // The driver checks the watcher, and the thread that notices a disconnect cancels it.
            let is_cancellable = watcher.is_cancellable();
            let watcher = Arc::new(Mutex::new(watcher));
            let if_gone = is_cancellable.then(|| -> IfGone {
                let watcher = Arc::clone(&watcher);
                Box::new(move || watcher.lock().cancel())
            });
            match (&to.caller, if_gone) {
                (Some(To::Thread(_, Some(place))), if_gone) => *place.lock() = if_gone,
                (Some(To::Connection(deferred, _)), Some(if_gone)) => {
                    let own = Arc::clone(handle);
                    deferred.if_gone(Box::new(move || {
                        debug!("a waiting client disconnected from {}", own.node_info.id);
                        carry_out(&own, boxed(if_gone()), Recipient::nobody());
                    }));
                }
                _ => {}
            }
            let end = Arc::default();
            if let Some(To::Connection(deferred, _)) = to.caller.as_ref().filter(|_| topic.is_followed()) {
                let (own, end) = (Arc::clone(handle), Arc::clone(&end));
                deferred.if_hurried(Box::new(move || own.hurry(end)));
            }
            let share = to.share.clone();
            let look = move |host: &Host, last| match share.as_ref().and_then(Share::skip) {
                Some(fault) => Some(Plan::Answer(Err(fault))),
                None => watcher.lock().check(host, last),
            };
            handle.watch(&end, topic, ticks, look, Box::new(move |plan| carry_out(&own, plan, to)));
        }
        Plan::Beside(side, next) => {
            carry_out(handle, boxed(*side), Recipient::nobody());
            carry_out(handle, *next, to);
        }
        Plan::Wait(run) => match to.caller.take() {
            Some(To::Thread(waiter, _)) => {
                let (act, share) = (to.act.take(), to.share.take());
                let run = move || {
                    let answer = share.as_ref().and_then(Share::skip).map_or_else(run, Err);
                    act.into_iter().for_each(|act| act.end(&answer));
                    match share {
                        Some(share) => share.budget.charge(answer),
                        None => answer,
                    }
                };
                _ = waiter.send(Sent::Run(Box::new(run)));
            }
            other => {
                to.caller = other;
                to.answer(handle, run());
            }
        },
    }
}

/// Turns a panic of a method in the driver into a fault, so that a bug costs only one call. Unwind safe: the method
/// only reads the protocols' state.
fn guarded<A>(run: impl FnOnce() -> Plan<A>) -> Plan<A> {
    panic::catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|cause| {
        error!("a call panicked: {}; this is a bug", words_of(&*cause));
        let string = "internal error; outcome unknown; see the diagnostic log".to_owned();
        Plan::Answer(Err(Fault { code: -32603, string }))
    })
}

pub(super) fn words_of(cause: &(dyn Any + Send)) -> &str {
    let said = cause.downcast_ref::<&str>().copied();
    said.or_else(|| cause.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

impl Waiter {
    /// Whether [`Waiter::wait`] would return at once.
    pub(super) fn is_ready(&self) -> bool {
        self.answer.has_message() || self.answer.is_closed()
    }

    /// Cancels the call, if it can be cancelled, because its client has disconnected.
    pub(super) fn abandon(&self, handle: &Arc<Handle>) {
        self.if_gone.iter().for_each(|if_gone| cancel(if_gone, handle));
    }

    /// Waits for the answer. The driver answers every call by its deadline, or drops the sender when it ends.
    pub(super) fn wait(self, handle: &Arc<Handle>) -> Outcome {
        let sent = match self.answer.try_recv() {
            Ok(sent) => sent,
            Err(_) => match &self.if_gone {
                Some(if_gone) => while_blocked(|| wait_and_look(&self.answer, if_gone, handle))?,
                None => while_blocked(|| self.answer.recv()).map_err(|_| stopped())?,
            },
        };
        match sent {
            Sent::Answer(answer) => answer,
            Sent::Run(run) => run(),
        }
    }
}

fn cancel(if_gone: &Mutex<Option<IfGone>>, handle: &Arc<Handle>) {
    let if_gone = if_gone.lock().take();
    debug!("a waiting client disconnected from {}", handle.node_info.id);
    if_gone.into_iter().for_each(|plan| carry_out(handle, boxed(plan()), Recipient::nobody()));
}

fn wait_and_look(
    answer: &Receiver<Sent>,
    if_gone: &Mutex<Option<IfGone>>,
    handle: &Arc<Handle>,
) -> Result<Sent, Fault> {
    loop {
        match answer.recv_timeout(GLANCE) {
            Ok(sent) => return Ok(sent),
            Err(RecvTimeoutError::Disconnected) => return Err(stopped()),
            Err(RecvTimeoutError::Timeout) => {}
        }
        if if_gone.lock().is_some() && caller_is_gone() {
            cancel(if_gone, handle);
            return Err(UNKNOWN.fault("outcome unknown: the client disconnected and was removed from the wait queue"));
        }
    }
}

/// In a lab, silent peers may be up behind cut links. Then the remedy is `heal`.
fn with_link_advice(handle: &Handle, fault: Fault) -> Fault {
    let timeouts = [UNAVAILABLE, UNKNOWN, HALF_WRITTEN, NOT_REACHED, NOT_CONFIRMED];
    if !handle.node_info.lab || timeouts.iter().all(|kind| kind.code != fault.code) {
        return fault;
    }
    let cut = handle.peers.links().standing().into_iter().filter(|link| link.cut || link.loss_percent == Some(100));
    let cut: Vec<_> = cut.map(|link| link.to.to_string()).collect();
    let is_cut_off = 2 * cut.len() > handle.peers.addresses().len();
    let heal = format!("{} is cut off from {}: 'heal' the partition", handle.node_info.id, cut.join(", "));
    let string = match fault.string.rsplit_once(START_NODES).filter(|_| fault.code == UNAVAILABLE.code) {
        Some((before, after)) if is_cut_off => format!("{before}{heal}{after}"),
        // Only the sender knows that a link is faulty, so links to this node may be.
        Some((before, after)) => format!("{before}start any crashed nodes, 'heal' any faulty links{after}"),
        None if is_cut_off => format!("{}; {heal}", fault.string),
        None => return fault,
    };
    Fault { string, ..fault }
}

/// If this node may have forgotten something, it refuses many calls for that reason. Then the fault also says what is
/// missing and what an operator can do.
fn with_what_is_missing(handle: &Handle, fault: Fault) -> Fault {
    let for_it = [UNAVAILABLE, NOT_REACHED, NOT_NOW].iter().any(|kind| kind.code == fault.code);
    match handle.missing().filter(|_| for_it) {
        Some(missing) => Fault { string: format!("{}; {missing}", fault.string), ..fault },
        None => fault,
    }
}

pub(super) fn stopped() -> Fault {
    STOPPED.fault("the node stopped before responding; check the outcome on another node")
}

pub(super) fn cannot_encode(error: EncodeError) -> Fault {
    Fault { code: -32603, string: format!("cannot encode the result: {error}") }
}
