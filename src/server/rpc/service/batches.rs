//! Runs the calls of a multicall, with the results that they would have one after another.
//!
//! The calls are divided into batches. The driver takes a batch at once, and the next starts when it has completed.
//! Consecutive calls share a batch if they are of one [`Class`]. The classes are chosen so that the node keeps the
//! calls in order, as for two `kv.put`, or the calls cannot affect each other, as for proposals in two instances. Any
//! other call, such as one that waits, runs alone. A client can waive the order with the member `independent`; all
//! calls of such an *independent* multicall share one batch.
//!
//! Whether or not the multicall is independent, a batch has a limited number of calls that fetch values from other
//! nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use synod_api::method::{Batch as Batching, MAX_DEADLINE, Role};
use synod_base::clock;
use synod_lab::trace::Era;
use synod_protocol::ask::{ClientRequest, Run};
use synod_protocol::faults::{FORBIDDEN, RESTARTED};
use synod_protocol::types::Instance;
use synod_xmlrpc::{Fault, I8};

use super::{DecoderGuard, Pending, Prepared, Progress, Service, catch_panic};
use crate::methods::Plan;
use crate::rpc::access::Principal;
use crate::rpc::budget::{Budget, not_started};
use crate::rpc::http::caller_is_gone;
use crate::rpc::methods::{Method, Request};
use crate::rpc::multicall::OneCall;
use crate::rpc::run::{Share, Started, stopped};

static NEXT_RUN: AtomicU64 = AtomicU64::new(0);

/// Calls that may share a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Class {
    /// Protocol messages, which the driver handles in order.
    Message,
    /// Calls that change only this node, which the driver runs in order.
    Act,
    /// Reads of this node's state, which the driver runs in order.
    Look,
    /// Calls of [`Batching::Append`], which enter the log in order because they are a [`Run`].
    Write,
    /// Calls of one method, which the string names. They share a batch if the node keeps their order (see [`Run`]), or
    /// if each concerns a different instance, lock, register or overlay key.
    Only(&'static str),
    Alone,
}

/// What the batches must know of a call. It is copied first, because planning a call consumes the call's arguments.
struct Profile {
    method: &'static Method,
    i8: I8,
    /// Whether the call may wait for a change.
    waits: bool,
    /// See [`OneCall::fetches_values`].
    fetches: bool,
    /// The instance, lock, register or overlay key that the call may change.
    name: Option<String>,
}

impl Profile {
    fn of(call: &OneCall, is_independent: bool) -> Self {
        let method = call.method;
        let mut profile =
            Self { method, i8: call.request.i8(), waits: false, fetches: call.fetches_values(), name: None };
        let (Request::Call(call), false) = (&call.request, is_independent) else { return profile };
        profile.waits = method.waits(call);
        if method.behavior.batch == Batching::ByName {
            profile.name = call.objects().into_iter().flatten().next().map(|object| object.name.into_owned());
        }
        profile
    }

    /// The class of the call; `None` if it has its result already.
    fn class(&self, call: &Prepared<'_>) -> Option<Class> {
        let name = self.method.name;
        let Prepared::Call(planned) = call else { return Some(Class::Message) };
        Some(match &planned.plan {
            Plan::Answer(_) => return None,
            _ if self.waits => Class::Alone,
            Plan::Act { .. } => Class::Act,
            Plan::Look(_) => Class::Look,
            Plan::Ask { ask, .. } => match (self.method.behavior.batch, ask) {
                (Batching::Append, ClientRequest::Command { .. }) => Class::Write,
                (Batching::ByName, _) if self.name.is_some() => Class::Only(name),
                (
                    Batching::Shared,
                    ClientRequest::Read | ClientRequest::Renew { .. } | ClientRequest::Registered(_),
                ) => Class::Only(name),
                _ => Class::Alone,
            },
            _ => Class::Alone,
        })
    }
}

/// Refuses a call if another client's restart has deleted the state that the call would change. If the lab has been
/// restarted or reset since the multicall arrived, `eras` has the node's [`Era`] at the arrival and its present one.
fn unless_outdated(call: (Profile, Prepared<'_>), eras: Option<(Era, Era)>) -> Result<(Profile, Prepared<'_>), Fault> {
    let Some((arrived, now)) = eras else { return Ok(call) };
    let instance = match &call {
        (_, Prepared::Message(message, ..)) => message.arrival.message.about().instance,
        (profile, _) if profile.method.role != Role::Client => return Ok(call),
        (_, Prepared::Call(planned)) => match &planned.plan {
            Plan::Ask { ask: ClientRequest::Propose(proposal), .. } => Some(proposal.instance.clone()),
            _ => None,
        },
    };
    if now.has_deleted(arrived, instance.as_ref().map(Instance::as_str)) {
        return Err(outdated());
    }
    Ok(call)
}

fn outdated() -> Fault {
    RESTARTED.fault("the lab was restarted during this multicall, so this call was not started")
}

#[derive(Default)]
struct Batch {
    /// The class of the batch's calls. It is `None` while no call has started, and in an independent multicall.
    class: Option<Class>,
    names: BTreeSet<String>,
    fetches: usize,
    /// Whether a call restarts or resets the lab.
    restarts: bool,
    /// The indexes of the calls that the next batch waits for.
    awaited: Vec<usize>,
}

impl Batch {
    /// Whether the next call may be prepared while this batch is incomplete. A call that takes effect during its
    /// preparation, such as `lab.link.cut`, may not, because it would overtake the batch's calls.
    fn may_prepare(&self, call: &Result<OneCall, Fault>) -> bool {
        let acts_at_once = |call: &OneCall| matches!(call.method.behavior.batch, Batching::Immediate | Batching::Fault);
        self.class.is_none_or(|class| class != Class::Alone && !call.as_ref().is_ok_and(acts_at_once))
    }

    /// Adds a call to the batch of a multicall that is not independent. Returns `false` if the call must wait for the
    /// next batch.
    fn admit(&mut self, profile: &Profile, call: &Prepared<'_>) -> bool {
        let Some(class) = profile.class(call) else { return true };
        let name = profile.name.as_ref().filter(|_| matches!(class, Class::Only(_)));
        let fits = self.class.is_none_or(|own| own == class && class != Class::Alone);
        self.class.get_or_insert(class);
        fits && name.is_none_or(|name| self.names.insert(name.clone()))
    }
}

impl Service {
    /// Runs all batches but the last, and starts that one.
    pub(super) fn start_multicall(
        &self,
        calls: Vec<Result<OneCall, Fault>>,
        auth: &Principal,
        mut guard: DecoderGuard<'_>,
    ) -> Pending {
        let is_independent = calls.iter().flatten().any(|call| call.is_independent);
        let (budget, began) = (Arc::new(Budget::new(self.multicall.output_bytes)), clock::now());
        // This becomes a fault if the caller loses its access, or if the check at the end of the loop finds that it has
        // disconnected. All remaining calls then return that fault.
        let mut caller = Ok(auth.clone());
        let (mut started, mut calls) = (Vec::with_capacity(calls.len()), calls.into_iter().peekable());
        let (mut next, mut arrived) = (None, self.handle.lab_era());
        loop {
            let eras = arrived.zip(self.handle.lab_era()).filter(|(arrived, now)| arrived != now);
            let prepare = |call: Result<OneCall, Fault>| {
                let (call, auth) = (call?, caller.as_ref().map_err(Fault::clone)?);
                let profile = Profile::of(&call, is_independent);
                if profile.fetches && (budget.is_spent() || clock::since(began) > MAX_DEADLINE) {
                    return Err(not_started());
                }
                // A call that injects a fault takes effect during `prepare`, which is before `unless_outdated` runs. So
                // check here that the lab has not been restarted.
                let is_fault = call.method.behavior.batch == Batching::Fault;
                if is_fault && eras.is_some_and(|(arrived, now)| arrived.at_last_restart() != now.at_last_restart()) {
                    return Err(outdated());
                }
                let prepared = catch_panic(&self.panics, || self.prepare(call.method, call.request, auth, &|| None))?;
                Ok((profile, prepared))
            };
            let run = (!is_independent).then(|| Run(NEXT_RUN.fetch_add(1, Ordering::Relaxed)));
            let mut batch = Batch::default();
            self.handle.together(|| {
                while batch.fetches < self.multicall.fetches
                    && let Some(call) =
                        next.take().or_else(|| calls.next_if(|call| batch.may_prepare(call)).map(prepare))
                {
                    let call = call.and_then(|call| unless_outdated(call, eras));
                    if !is_independent && call.as_ref().is_ok_and(|(profile, call)| !batch.admit(profile, call)) {
                        next = Some(call);
                        break;
                    }
                    let fetches = call.as_ref().is_ok_and(|(profile, _)| profile.fetches);
                    batch.fetches += usize::from(fetches);
                    batch.restarts |=
                        call.as_ref().is_ok_and(|(profile, _)| profile.method.behavior.batch == Batching::Restart);
                    batch.awaited.extend((fetches || !is_independent).then_some(started.len()));
                    started.push(Some(self.launch(call, &budget, run)));
                }
                guard = None;
            });
            if next.is_none() && calls.peek().is_none() {
                return Pending::Many(started.into_iter().flatten().collect());
            }
            // The driver completes the calls in order, so waiting for the last one first wakes this thread only once.
            for &index in batch.awaited.iter().rev() {
                let result = started[index].take().map(|call| self.wait(call));
                started[index] = result.map(|(i8, outcome)| Progress::Done(i8, outcome));
            }
            // The calls after the multicall's own restart belong to the new state.
            if batch.restarts {
                arrived = self.handle.lab_era();
            }
            // If the client disconnects while a call waits for a lock, that call fails. The multicall's remaining calls
            // must then not run, because the client meant them to run under the lock.
            let may_be_cancelled =
                batch.class == Some(Class::Alone) && matches!(started.last(), Some(Some(Progress::Done(_, Err(_)))));
            caller = if (may_be_cancelled || clock::since(began) > MAX_DEADLINE) && caller_is_gone() {
                Err(not_started())
            } else {
                let revoked = || FORBIDDEN.fault("forbidden: your access was revoked; nothing was done");
                caller.and_then(|known| self.handle.access.refresh(&known).ok_or_else(revoked))
            };
        }
    }

    fn launch(&self, call: Result<(Profile, Prepared<'_>), Fault>, budget: &Arc<Budget>, run: Option<Run>) -> Progress {
        let running = call.and_then(|(Profile { method, i8, .. }, call)| {
            let share = Share { budget: Arc::clone(budget), is_read: method.role == Role::Reader, run };
            match catch_panic(&self.panics, || Ok(self.execute(call, Some(share))))? {
                Started::Waits(waiter) => Ok(Progress::Running(i8, waiter)),
                // The calls of a multicall never defer their replies.
                Started::Deferred(_) => Err(stopped()),
            }
        });
        running.unwrap_or_else(|fault| Progress::Done(I8::InFragments, Err(fault)))
    }
}
