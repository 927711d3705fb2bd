//! Combines the calls that wait for one node into `system.multicall`.
//!
//! While fewer than [`MAX_REQUESTS`] requests are in flight, a call is sent at once by its own thread. Further calls
//! queue, and a sender thread takes them all when a request ends. No caller sends for another, so each can stop waiting
//! at its own deadline. Only an attempt is shared: request IDs, retries and outcomes belong to [`crate::failover`].
//!
//! | hazard | rule |
//! |---|---|
//! | A node responds only when all calls of a multicall have ended. | A shared attempt gets at most a quarter of the deadline, and only [`METHODS`] share. Reads, writes and proposals have a [`Queue`] each. |
//! | Slow requests block the queue. | A request counts towards the limit only for [`STALL`]. |
//! | One call gets the whole request refused, or fills the response. | The affected calls are sent again alone. |
//! | A caller gives up while the sender connects. | The request stays unsent, so the caller's error is definite. |

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use parking_lot::{Condvar, Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, Fragment, Value, to_response};
use ureq::Error;

use crate::node::{CallError, Client};
use crate::{interrupt, transport};

/// The methods that may share a request. They are safe to retry, and wait only for a majority. Lease renewals must not
/// wait for other calls, and a node runs transactions in consecutive groups.
pub(crate) const METHODS: [&str; 10] = [
    "kv.put",
    "propose",
    "kv.get",
    "kv.cas",
    "kv.incr",
    "kv.delete",
    "files.append",
    "board.strong.post",
    "queue.put",
    "queue.ack",
];
/// The member that lets a node run the calls of a multicall in any order.
const INDEPENDENT: &str = "<member><name>independent</name><value><boolean>1</boolean></value></member>";
/// XML-RPC's code for an internal error. The call may have been executed, as when a multicall omits its result.
pub(crate) const INTERNAL_ERROR: i32 = -32603;
/// The longest that a request in flight makes other calls queue.
pub(crate) const STALL: Duration = Duration::from_millis(25);
/// With two, a node decodes one request while it syncs the other. More make smaller multicalls, which cost more CPU time.
const MAX_REQUESTS: usize = 2;
/// A node decodes requests above 64 KiB one at a time. This size also keeps within its limit of 1,000 calls.
const MAX_REQUEST_BYTES: usize = 56 << 10;
/// How long a sender thread waits for more calls before it ends.
const LINGER: Duration = Duration::from_secs(1);

/// The result of a shared attempt; `None` if it had no effect, and the call must be sent alone.
pub(crate) type SharedResult = Option<Result<Value, CallError>>;

/// The calls that wait to be sent to one node.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    tickets: VecDeque<Arc<Ticket>>,
    /// The start of each request in flight, oldest first.
    requests: Vec<Instant>,
    /// The sender threads without a request. There is at least one while calls are queued.
    idle_senders: usize,
}

/// One attempt of a call, shared by its caller and a sender.
#[derive(Debug)]
pub(crate) struct Ticket {
    /// The encoded element of the multicall.
    call: String,
    stage: Mutex<Stage>,
    done: Condvar,
}

#[derive(Debug)]
enum Stage {
    Unsent,
    Sent,
    Done(SharedResult),
    Abandoned,
}

/// A lone call's request, which is in flight until this is dropped.
pub(crate) struct Permit<'a>(&'a Queue, Instant);

impl Queue {
    /// Lets the caller send its call itself, unless it must queue.
    pub(crate) fn bypass(&self) -> Option<Permit<'_>> {
        let mut state = self.state.lock();
        (state.tickets.is_empty() && state.full_until().is_none()).then(|| Permit(self, state.begin_request()))
    }

    pub(crate) fn submit(self: &Arc<Self>, client: &Client, tickets: &[Arc<Ticket>]) {
        let mut state = self.state.lock();
        let was_empty = state.tickets.is_empty();
        state.tickets.extend(tickets.iter().cloned());
        if was_empty {
            self.wake_sender(&mut state, client);
        }
    }

    fn wake_sender(self: &Arc<Self>, state: &mut State, client: &Client) {
        if state.tickets.is_empty() || self.changed.notify_one() || state.idle_senders > 0 {
            return;
        }
        let (queue, client) = (Arc::clone(self), client.clone());
        match thread::Builder::new().name("synod sender".to_owned()).spawn(move || queue.run_sender(&client)) {
            Ok(_) => state.idle_senders += 1,
            Err(_) => finish(&Vec::from(mem::take(&mut state.tickets)), || None),
        }
    }

    fn run_sender(self: &Arc<Self>, client: &Client) {
        let mut state = self.state.lock();
        loop {
            if state.tickets.is_empty() {
                if self.changed.wait_for(&mut state, LINGER).timed_out() && state.tickets.is_empty() {
                    state.idle_senders -= 1;
                    return;
                }
            } else if let Some(until) = state.full_until() {
                self.changed.wait_until(&mut state, until);
            } else {
                let (tickets, began) = (state.take_tickets(), state.begin_request());
                state.idle_senders -= 1;
                self.wake_sender(&mut state, client);
                MutexGuard::unlocked(&mut state, || send(client, tickets));
                state.end_request(began);
                state.idle_senders += 1;
            }
        }
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.end_request(self.1);
        if !state.tickets.is_empty() {
            self.0.changed.notify_one();
        }
    }
}

impl State {
    /// When the next request may start even if none ends; `None` if it may start now.
    fn full_until(&self) -> Option<Instant> {
        Some(*self.requests.iter().nth_back(MAX_REQUESTS - 1)? + STALL).filter(|until| *until > Instant::now())
    }

    fn begin_request(&mut self) -> Instant {
        let now = Instant::now();
        self.requests.push(now);
        now
    }

    fn end_request(&mut self, began: Instant) {
        if let Ok(index) = self.requests.binary_search(&began) {
            self.requests.remove(index);
        }
    }

    fn take_tickets(&mut self) -> Vec<Arc<Ticket>> {
        let mut bytes = 0;
        let first_excess = self.tickets.iter().position(|ticket| {
            bytes += ticket.call.len();
            bytes > MAX_REQUEST_BYTES
        });
        self.tickets.drain(..first_excess.unwrap_or(self.tickets.len())).collect()
    }
}

impl Ticket {
    /// Encodes a call; `None` if it is invalid, or too large to share a request.
    pub(crate) fn new(method: &str, params: impl Serialize) -> Option<Arc<Self>> {
        #[derive(Serialize)]
        struct Call<'a, P> {
            #[serde(rename = "methodName")]
            method: &'a str,
            params: P,
        }
        let mut document = Vec::with_capacity(1000);
        to_response(&Call { method, params }, &mut document)
            .ok()
            .filter(|()| document.len() <= MAX_REQUEST_BYTES / 4)?;
        // The codec writes typed values only as whole documents.
        let call = str::from_utf8(&document).ok()?.split_once("<value>")?.1.rsplit_once("</value>")?.0.to_owned();
        Some(Arc::new(Self { call, stage: Mutex::new(Stage::Unsent), done: Condvar::new() }))
    }

    /// Waits for the outcome, for as long as [`interrupt`] allows.
    pub(crate) fn wait(&self) -> SharedResult {
        let cause = loop {
            match interrupt::next_wait() {
                Ok(wait) if matches!(*self.stage_after(wait), Stage::Done(_)) => break None,
                Ok(_) => {}
                Err(cause) => break Some(cause),
            }
        };
        match mem::replace(&mut *self.stage.lock(), Stage::Abandoned) {
            Stage::Done(outcome) => outcome,
            Stage::Unsent => cause.map(CallError::Unreachable).map(Err),
            Stage::Sent | Stage::Abandoned => cause.map(CallError::NoAnswer).map(Err),
        }
    }

    pub(crate) fn succeeds_within(&self, wait: Duration) -> bool {
        matches!(*self.stage_after(wait), Stage::Done(Some(Ok(_))))
    }

    fn stage_after(&self, wait: Duration) -> MutexGuard<'_, Stage> {
        let mut stage = self.stage.lock();
        self.done.wait_while_for(&mut stage, |stage| !matches!(stage, Stage::Done(_)), wait);
        stage
    }

    fn is_awaited(&self) -> bool {
        !matches!(*self.stage.lock(), Stage::Abandoned)
    }
}

/// Makes one multicall, and delivers the outcome of each call.
fn send(client: &Client, mut tickets: Vec<Arc<Ticket>>) {
    tickets.retain(|ticket| ticket.is_awaited());
    let first = tickets.first().and_then(|ticket| ticket.call.strip_suffix("</struct>"));
    let first = first.map(|members| format!("{members}{INDEPENDENT}</struct>"));
    let calls = first.iter().chain(tickets.iter().skip(1).map(|ticket| &ticket.call));
    let calls: Vec<_> = calls.map(|call| Fragment(call)).collect();
    let mut check = || tickets.iter().any(|ticket| ticket.is_awaited()).then_some(Duration::ZERO);
    let call = || client.call::<_, Vec<Value>>("system.multicall", &(calls,));
    match interrupt::within(Duration::MAX, &mut check, || transport::gated(&|| mark_sent(&tickets), call)) {
        Ok(results) if results.len() == tickets.len() => {
            let mut results = results.into_iter();
            finish(&tickets, || results.next().map(result_of));
        }
        Ok(_) => finish(&tickets, || Some(Err(CallError::Garbled("wrong number of results".to_owned())))),
        Err(error) => finish(&tickets, || outcome_of_each(&error)),
    }
}

/// Marks all calls as sent, or none if a caller has already reported its call as unsent.
fn mark_sent(tickets: &[Arc<Ticket>]) -> bool {
    let mut stages: Vec<_> = tickets.iter().map(|ticket| ticket.stage.lock()).collect();
    let may_send = !stages.iter().any(|stage| matches!(**stage, Stage::Abandoned));
    if may_send {
        stages.iter_mut().for_each(|stage| **stage = Stage::Sent);
    }
    may_send
}

/// Stores all outcomes before it wakes a caller, so that a caller with many tickets wakes once.
fn finish(tickets: &[Arc<Ticket>], mut next_outcome: impl FnMut() -> SharedResult) {
    tickets.iter().for_each(|ticket| *ticket.stage.lock() = Stage::Done(next_outcome()));
    tickets.iter().for_each(|ticket| _ = ticket.done.notify_one());
}

/// Unwraps an element of the response, which is an array of one result or a fault.
fn result_of(mut element: Value) -> Result<Value, CallError> {
    match &mut element {
        Value::Array(result) if result.len() == 1 => Ok(result.remove(0)),
        _ => Err(Fault::deserialize(element).map_or_else(|error| CallError::Garbled(error.to_string()), Into::into)),
    }
}

/// What the failure of a whole request means for each of its calls.
fn outcome_of_each(error: &CallError) -> SharedResult {
    Some(Err(match error {
        CallError::Unreachable(Error::Timeout(timeout)) => CallError::Unreachable(Error::Timeout(*timeout)),
        CallError::Fault(fault) if !crate::Error::from_call(error).is_definite() => fault.clone().into(),
        CallError::Unreachable(_)
        | CallError::NoAnswer(Error::Tls(_))
        | CallError::Arguments(_)
        | CallError::Fault(_)
        | CallError::Status(400 | 401 | 403 | 413) => return None,
        CallError::Status(status) => CallError::Status(*status),
        CallError::Garbled(why) => CallError::Garbled(why.clone()),
        CallError::NoAnswer(Error::Timeout(timeout)) => CallError::NoAnswer(Error::Timeout(*timeout)),
        CallError::NoAnswer(Error::Io(cause)) => CallError::NoAnswer(io::Error::other(cause.to_string()).into()),
        CallError::NoAnswer(cause) => CallError::Garbled(cause.to_string()),
    }))
}
