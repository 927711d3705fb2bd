//! Executes the plans of methods and delivers their results.
//!
//! A call that involves other nodes or waits for a change takes time, but needs no waiting thread. It defers its
//! response (see [`DeferredReply`]), and the thread that runs the driver encodes the result. Waking another thread
//! would cost more than the encoding. Only large results go to the [`encoders`].

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::{Duration, Instant};

use log::{debug, error, info};
use oneshot::{Receiver, RecvTimeoutError, Sender};
use parking_lot::Mutex;
use serde::Serialize;
use synod_api::method::Runs;
use synod_client::node::HEAL;
use synod_protocol::ask::{ClientRequest, Run};
use synod_protocol::faults::{
    DISK_FULL, HALF_WRITTEN, NOT_CONFIRMED, NOT_NOW, NOT_REACHED, RESTARTED, START_NODES, STOPPED, UNAVAILABLE, UNKNOWN,
};
use synod_protocol::host::{Host, Problem};
use synod_xmlrpc::{self as xmlrpc, ArrayResponse, EncodeError, Fault, I8, WithI8};

use super::access::Permit;
use super::audit::AuditedCall;
use super::budget::{Budget, not_started};
use super::http::{DeferredReply, Reply, caller_is_gone, may_block, while_blocked};
use super::in_flight::Admitted;
use super::traced_call::TracedCall;
use super::{cluster_id, encoders, size};
use crate::methods::{Plan, Runner, Topic, Watcher};
use crate::rpc::handle::{EarlyEnd, Handle};

/// How often a waiting thread checks whether its client has disconnected.
pub(super) const DISCONNECT_POLL: Duration = Duration::from_millis(200);
/// A call that takes longer is reported in the log.
const SLOW_CALL: Duration = Duration::from_secs(1);
/// A client's result above this size is encoded by the [`encoders`] instead of the driver.
const INLINE_BYTES: usize = 16 << 10;

/// A type-erased result of a method.
pub(super) trait Answer: Send {
    /// Appends the result to `out` as an XML-RPC response.
    fn respond(&self, i8: I8, out: &mut Vec<u8>) -> Result<(), EncodeError>;

    /// Appends the result to a multicall's response, if it takes at most `bytes`: see [`ArrayResponse::push_within`].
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
        size::estimate_within(self, max)
    }
}

/// The result of any method.
pub(super) type MethodResult = Result<Box<dyn Answer>, Fault>;

/// A call that was started.
pub(super) enum Started {
    /// The driver will send the reply later. The service returns this placeholder reply in the meantime.
    Deferred(Reply),
    /// A thread must wait for the result.
    Waits(Waiter),
}

/// The handle on which a thread waits for a result.
pub(super) struct Waiter {
    answer: Receiver<Wakeup>,
    /// The callback that cancels the call if the client disconnects. `None` if the waiting thread does not watch for
    /// disconnects.
    on_disconnect: Option<Arc<Mutex<Option<OnDisconnect>>>>,
}

/// A message to a [`Waiter`].
enum Wakeup {
    Answer(MethodResult),
    /// The waiting thread must compute the result itself with this blocking function.
    Run(Box<dyn FnOnce() -> MethodResult + Send>),
}

/// Ends the wait of a call whose client has disconnected.
type OnDisconnect = Box<dyn FnOnce() + Send>;

/// The destination of a call's result. If it is dropped before it gets a result, the caller receives a fault saying
/// that the node has stopped.
pub(super) struct Recipient {
    caller: Option<Destination>,
    /// Times the call. `None` for a long poll, which takes as long as the client wants.
    call: Option<CallTimer>,
    /// The audit record, if the call is audited. Boxed, because few calls are, and recipients are moved often.
    audit: Option<Box<AuditedCall>>,
    traced: Option<Box<TracedCall>>,
    /// The caller's authorisation, which is checked again before the result is delivered.
    permit: Option<Box<Permit>>,
    /// Present if the call is part of a multicall.
    share: Option<Share>,
    /// Present if the call may wait for a change.
    wait: Option<Runs>,
    is_peer: bool,
}

/// A call's share in the budget of its multicall.
#[derive(Clone)]
pub(super) struct Share {
    pub(super) budget: Arc<Budget>,
    /// Whether the call changes nothing, so that it can be abandoned at any step.
    pub(super) is_read: bool,
    /// The run to which the call's first step belongs.
    pub(super) run: Option<Run>,
}

impl Share {
    /// Returns a fault if the call is a read and its multicall has spent the budget. The read then fails instead of
    /// running its next step.
    fn skip(&self) -> Option<Fault> {
        (self.is_read && self.budget.is_spent()).then(|| self.budget.omission_fault())
    }
}

/// A client's call and its start time.
struct CallTimer {
    method: &'static str,
    since: Instant,
    _admitted: Admitted,
}

impl CallTimer {
    /// Reports the call if it was slow.
    fn end(self, handle: &Handle) {
        let took = self.since.elapsed();
        if took > SLOW_CALL && handle.slow_calls.lock().allows(Instant::now()) {
            info!("a call of {} took {} ms", self.method, took.as_millis());
        }
    }
}

enum Destination {
    Connection(DeferredReply, I8),
    Thread(Sender<Wakeup>, Option<Arc<Mutex<Option<OnDisconnect>>>>),
    /// The result is discarded.
    NoCaller,
}

impl Recipient {
    const fn new(to: Destination) -> Self {
        let caller = Some(to);
        Self { caller, call: None, audit: None, traced: None, permit: None, share: None, wait: None, is_peer: false }
    }

    /// Sets whether the caller is a peer.
    pub(super) const fn of_peer(mut self, is_peer: bool) -> Self {
        self.is_peer = is_peer;
        self
    }

    /// A recipient that sends a deferred reply.
    pub(super) const fn connection(deferred: DeferredReply, i8: I8) -> Self {
        Self::new(Destination::Connection(deferred, i8))
    }

    /// A recipient that discards the result.
    const fn discard() -> Self {
        Self::new(Destination::NoCaller)
    }

    /// A recipient that wakes a waiting thread.
    pub(super) fn thread(detects_disconnect: bool) -> (Self, Waiter) {
        let ((sender, answer), on_disconnect) = (oneshot::channel(), detects_disconnect.then(Arc::default));
        (Self::new(Destination::Thread(sender, on_disconnect.clone())), Waiter { answer, on_disconnect })
    }

    /// Attaches a client call's timing, audit record, permit and budget.
    fn for_call(
        mut self,
        method: &'static str,
        admitted: Admitted,
        audit: Option<AuditedCall>,
        permit: Option<Box<Permit>>,
        share: Option<Share>,
    ) -> Self {
        self.call = Some(CallTimer { method, since: Instant::now(), _admitted: admitted });
        self.audit = audit.map(Box::new);
        self.permit = permit;
        self.share = share;
        self
    }

    /// Runs the next step of a method, unless it is a read whose multicall has spent its budget.
    fn step(&self, step: impl FnOnce() -> Plan<Box<dyn Answer>>) -> Plan<Box<dyn Answer>> {
        self.share.as_ref().and_then(Share::skip).map_or_else(|| catch_panic(step), |fault| Plan::Answer(Err(fault)))
    }

    /// Delivers a result, without waiting for the client.
    pub(super) fn answer(mut self, handle: &Handle, answer: MethodResult) {
        let answer = answer.map_err(|fault| with_recovery_advice(handle, with_link_advice(handle, fault)));
        if let Some(audit) = self.audit.take() {
            audit.end(&answer);
        }
        self.traced.iter_mut().for_each(|traced| traced.end(&answer));
        let answer = self.permit.take().map_or(Ok(()), |permit| permit.check(&handle.access)).and(answer);
        let answer = match &self.share {
            Some(share) => share.budget.charge(answer),
            None => answer,
        };
        match self.caller.take() {
            Some(Destination::Connection(deferred, i8)) => {
                // Only replies to clients go to the encoder pool, so that a response to a peer never queues behind
                // them.
                let is_client = !self.is_peer;
                let is_large =
                    is_client && answer.as_ref().is_ok_and(|answer| answer.size_within(INLINE_BYTES).is_none());
                let cluster = if is_client { handle.cluster_id() } else { None };
                let reply = move || cluster_id::with_id(encode(i8, answer), cluster.as_deref());
                if is_large {
                    encoders::spawn(move || log_panic(|| deferred.send_from_worker(reply())));
                } else {
                    log_panic(|| deferred.send(reply()));
                }
            }
            // The waiting thread may have given up.
            Some(Destination::Thread(waiter, _)) => _ = waiter.send(Wakeup::Answer(answer)),
            Some(Destination::NoCaller) | None => {}
        }
        // Report a slow call last, because the diagnostic log may be slow.
        if let Some(call) = self.call.take() {
            call.end(handle);
        }
    }
}

impl Drop for Recipient {
    fn drop(&mut self) {
        if let Some(Destination::Connection(deferred, i8)) = self.caller.take() {
            deferred.send(encode(i8, Err(stopped())));
        }
    }
}

/// Runs `send`, and logs any panic in it. This is unwind safe, because no state of the call is used after a panic. The
/// client still gets a reply, because dropping the [`DeferredReply`] sends one.
fn log_panic(send: impl FnOnce()) {
    if let Err(cause) = panic::catch_unwind(AssertUnwindSafe(send)) {
        error!("sending a response panicked: {}; this is a bug", panic_message(&*cause));
    }
}

fn encode(i8: I8, answer: MethodResult) -> Reply {
    // This capacity fits most responses, and is small enough for the allocator's thread cache.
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

/// What a call needs besides its plan.
pub(super) struct Start<'a> {
    pub(super) handle: &'a Arc<Handle>,
    pub(super) method: &'static str,
    pub(super) admitted: Admitted,
    pub(super) i8: I8,
    /// Present if the call may wait for a change.
    pub(super) wait: Option<Runs>,
    /// The audit record, if the call is audited.
    pub(super) audit: Option<AuditedCall>,
    pub(super) traced: Option<Box<TracedCall>>,
    pub(super) permit: Option<Box<Permit>>,
    pub(super) defer: Defer<'a>,
}

impl Start<'_> {
    /// Creates the recipient of the result. A call defers its reply if it is slow, or if this thread must not wait.
    fn recipient(self, is_slow: bool, share: Option<Share>) -> (Recipient, Started) {
        let (mut recipient, started) = match (is_slow || !may_block()).then(self.defer).flatten() {
            Some((deferred, reply)) => (Recipient::connection(deferred, self.i8), Started::Deferred(reply)),
            None => {
                let (recipient, waiter) = Recipient::thread(self.wait.is_some());
                (recipient, Started::Waits(waiter))
            }
        };
        (recipient.traced, recipient.wait) = (self.traced, self.wait);
        (recipient.for_call(self.method, self.admitted, self.audit, self.permit, share), started)
    }
}

impl<'a> Runner for Start<'a> {
    type Started = Planned<'a>;

    fn run<A: Serialize + Send + 'static>(self, plan: Result<Plan<A>, Fault>) -> Planned<'a> {
        Planned { start: self, plan: plan.map_or_else(|fault| Plan::Answer(Err(fault)), boxed) }
    }
}

/// A call whose plan is ready to run.
pub(super) struct Planned<'a> {
    start: Start<'a>,
    pub(super) plan: Plan<Box<dyn Answer>>,
}

impl Planned<'_> {
    /// Runs the plan. `share` is present in a multicall.
    pub(super) fn execute(self, share: Option<Share>) -> Started {
        let Self { mut start, plan } = self;
        start.traced.iter_mut().for_each(|traced| traced.begin(&plan));
        let (handle, is_slow) =
            (start.handle, matches!(plan, Plan::Ask { .. } | Plan::Watch { .. } | Plan::WithSlot(_)));
        let (recipient, started) = start.recipient(is_slow, share);
        execute(handle, plan, recipient);
        started
    }
}

/// Erases a plan's result type, so that only this function is monomorphized per type.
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

pub(super) fn outcome(answer: Result<impl Answer + 'static, Fault>) -> MethodResult {
    Ok(Box::new(answer?))
}

/// Executes a method's plan step by step. When a step needs a result from the driver, the following steps run on
/// whichever thread is running the driver.
fn execute(handle: &Arc<Handle>, plan: Plan<Box<dyn Answer>>, mut to: Recipient) {
    let own = Arc::clone(handle);
    match plan {
        Plan::Answer(answer) => to.answer(handle, answer),
        Plan::Ask { ask, deadline_ticks, then } => {
            // Once the proposal is made, the remaining step only formats the chosen value. It can be skipped like a
            // read if the budget is spent.
            if let (ClientRequest::Propose(_), Some(share)) = (&ask, &mut to.share) {
                share.is_read = true;
            }
            handle.ask(
                ask,
                deadline_ticks,
                to.share.as_mut().and_then(|share| share.run.take()),
                Box::new(move |host, done| {
                    to.traced.iter_mut().for_each(|traced| traced.observe(host, &done));
                    execute(&own, to.step(|| then(host, done)), to);
                }),
            );
        }
        Plan::Act { act, disk_full_result } => {
            // Charge the result to the budget as soon as it exists. Charging on delivery would be too late, because
            // results are delivered only after all mutations of the batch have run.
            let share = to.share.take();
            let act = move |host: &mut _, out: &mut _| match share {
                None => act(host, out),
                Some(share) if share.budget.is_spent() => Err(share.skip().unwrap_or_else(not_started)),
                Some(share) => share.budget.charge(act(host, out)),
            };
            let then = move |done: Option<_>| execute(&own, done.map_or(*disk_full_result, Plan::Answer), to);
            handle.act(act, Box::new(then));
        }
        Plan::Look(look) => {
            handle.look(Box::new(move |host| execute(&own, to.step(|| Plan::Answer(look(host))), to)));
        }
        Plan::WithSlot(then) => {
            let slot = handle.slots.lock().take(Box::new({
                let slots = Arc::clone(&handle.slots);
                move |slot| slots.lock().release(slot)
            }));
            execute(handle, then(slot), to);
        }
        Plan::Watch { topic, ticks, watcher } => {
            to.call = None;
            // Two threads share the watcher: the driver polls it, and the thread that notices a client's disconnect
            // cancels it.
            let (watcher, end) = (Arc::new(Mutex::new(watcher)), Arc::default());
            end_with_caller(handle, &to, &watcher, &end);
            let (share, is_lock, mut generation) = (to.share.clone(), matches!(topic, Topic::Lock(_)), None);
            let look = move |host: &Host, last| match share.as_ref().and_then(Share::skip) {
                Some(fault) => Some(Plan::Answer(Err(fault))),
                None if is_lock && *generation.get_or_insert_with(|| host.generation()) != host.generation() => {
                    Some(Plan::Answer(Err(RESTARTED.fault("the lab was restarted, which deleted the awaited lock"))))
                }
                None => watcher.lock().check(host, last),
            };
            handle.watch(&end, topic, ticks, look, Box::new(move |plan| execute(&own, plan, to)));
        }
        Plan::Beside(side, next) => {
            execute(handle, boxed(*side), Recipient::discard());
            execute(handle, *next, to);
        }
        Plan::Wait(run) => match to.caller.take() {
            Some(Destination::Thread(waiter, _)) => {
                let (audit, mut traced, share) = (to.audit.take(), to.traced.take(), to.share.take());
                let permit = to.permit.take();
                let run = move || {
                    let answer = share.as_ref().and_then(Share::skip).map_or_else(run, Err);
                    audit.into_iter().for_each(|audit| audit.end(&answer));
                    traced.iter_mut().for_each(|traced| traced.end(&answer));
                    let answer = permit.map_or(Ok(()), |permit| permit.check(&own.access)).and(answer);
                    match share {
                        Some(share) => share.budget.charge(answer),
                        None => answer,
                    }
                };
                _ = waiter.send(Wakeup::Run(Box::new(run)));
            }
            other => {
                to.caller = other;
                encoders::spawn(move || log_panic(|| to.answer(&own, run())));
            }
        },
    }
}

/// The driver checks it, and the caller's connection may cancel it.
type SharedWatcher = Arc<Mutex<Box<dyn Watcher<Box<dyn Answer>>>>>;

/// Arranges that a wait ends when its caller disconnects. A caller that has only closed its sending side still gets
/// the result of a single call, unless that had to be cancelled.
fn end_with_caller(handle: &Arc<Handle>, to: &Recipient, watcher: &SharedWatcher, end: &Arc<EarlyEnd>) {
    let Some(wait) = to.wait else { return };
    let is_cancellable = watcher.lock().is_cancellable();
    // `end` owns the recipient, which owns this callback. A driver that drops its watches must free all three.
    let (own, watcher, end) = (Arc::clone(handle), Arc::clone(watcher), Arc::downgrade(end));
    let leave = move || {
        if is_cancellable {
            debug!("a waiting client disconnected from {}", own.node_info.id);
            let plan = watcher.lock().cancel();
            execute(&own, boxed(plan), Recipient::discard());
        }
        end.upgrade().into_iter().for_each(|end| own.end_watch_early(end));
    };
    match &to.caller {
        Some(Destination::Thread(_, Some(slot))) => *slot.lock() = Some(Box::new(leave)),
        Some(Destination::Connection(deferred, _)) if is_cancellable => deferred.if_gone(Box::new(leave)),
        Some(Destination::Connection(deferred, _)) => {
            deferred.if_hurried(Box::new(leave));
            if wait == Runs::Polls {
                deferred.allow_eviction();
            }
        }
        _ => {}
    }
}

/// Turns a panic of a method in the driver into a fault, so that a bug costs only one call. Unwind safe: the method
/// only reads the protocols' state.
fn catch_panic<A>(run: impl FnOnce() -> Plan<A>) -> Plan<A> {
    panic::catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|cause| {
        error!("a call panicked: {}; this is a bug", panic_message(&*cause));
        let string = "internal error; outcome unknown; see the diagnostic log".to_owned();
        Plan::Answer(Err(Fault { code: -32603, string }))
    })
}

pub(super) fn panic_message(cause: &(dyn Any + Send)) -> &str {
    let message = cause.downcast_ref::<&str>().copied();
    message.or_else(|| cause.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}

impl Waiter {
    /// Whether [`Waiter::wait`] would return at once.
    pub(super) fn is_ready(&self) -> bool {
        self.answer.has_message() || self.answer.is_closed()
    }

    /// Ends the call's wait, if it has one, because its client has disconnected.
    pub(super) fn abandon(&self) {
        self.on_disconnect.iter().for_each(|on_disconnect| end_wait(on_disconnect));
    }

    /// Waits for the result. The driver completes every call by its deadline, or drops the sender when it stops.
    pub(super) fn wait(self) -> MethodResult {
        let sent = match self.answer.try_recv() {
            Ok(sent) => sent,
            Err(_) => match &self.on_disconnect {
                Some(on_disconnect) => while_blocked(|| wait_or_cancel(&self.answer, on_disconnect))?,
                None => while_blocked(|| self.answer.recv()).map_err(|_| stopped())?,
            },
        };
        match sent {
            Wakeup::Answer(answer) => answer,
            Wakeup::Run(run) => run(),
        }
    }
}

fn end_wait(on_disconnect: &Mutex<Option<OnDisconnect>>) {
    let leave = on_disconnect.lock().take();
    leave.into_iter().for_each(|leave| leave());
}

fn wait_or_cancel(answer: &Receiver<Wakeup>, on_disconnect: &Mutex<Option<OnDisconnect>>) -> Result<Wakeup, Fault> {
    loop {
        // Checked first, so that the many waits of one multicall end at once.
        if on_disconnect.lock().is_some() && caller_is_gone() {
            end_wait(on_disconnect);
            return Err(UNKNOWN.fault("outcome unknown: the client disconnected while the call was waiting"));
        }
        match answer.recv_timeout(DISCONNECT_POLL) {
            Ok(sent) => return Ok(sent),
            Err(RecvTimeoutError::Disconnected) => return Err(stopped()),
            Err(RecvTimeoutError::Timeout) => {}
        }
    }
}

/// On a lab node, adds a hint about `heal` to a fault, because peers that do not respond may be running behind cut
/// links.
fn with_link_advice(handle: &Handle, fault: Fault) -> Fault {
    let timeouts = [UNAVAILABLE, UNKNOWN, HALF_WRITTEN, NOT_REACHED, NOT_CONFIRMED];
    if !handle.node_info.lab || timeouts.iter().all(|kind| kind.code != fault.code) {
        return fault;
    }
    let cut = handle.peers.links().standing().into_iter().filter(|link| link.cut || link.loss_percent == Some(100));
    let cut: Vec<_> = cut.map(|link| link.to.to_string()).collect();
    let is_cut_off = 2 * cut.len() > handle.peers.addresses().len();
    let heal = format!("{} is cut off from {}: {HEAL}", handle.node_info.id, cut.join(", "));
    let string = match fault.string.rsplit_once(START_NODES).filter(|_| fault.code == UNAVAILABLE.code) {
        Some((before, after)) if is_cut_off => format!("{before}{heal}{after}"),
        // A link fault is known only to the sending node. Even if this node has none, the links from its peers may be
        // faulty.
        Some((before, after)) => format!("{before}start any crashed nodes, 'heal' any faulty links{after}"),
        None if is_cut_off => format!("{}; {heal}", fault.string),
        None => return fault,
    };
    Fault { string, ..fault }
}

/// Adds a description of the lost state and its remedy to a fault, if this node is rejecting calls because it is still
/// recovering.
fn with_recovery_advice(handle: &Handle, fault: Fault) -> Fault {
    // The protocols attribute every impossible save to a full disk.
    if fault.code == DISK_FULL.code && handle.is_database_missing() {
        return cluster_id::refusal(handle, Problem::DATABASE_MISSING);
    }
    let may_be_related = [UNAVAILABLE, NOT_REACHED, NOT_NOW].iter().any(|kind| kind.code == fault.code);
    match handle.lost_state().filter(|_| may_be_related) {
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
