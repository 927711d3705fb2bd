//! The retry loop shared by the client, the shell and the failover benchmark.
//!
//! Any node accepts any call and forwards it to the leader, so a node that is down or has no leader is skipped. A write
//! carries a request ID: if its response is lost, it is retried with the same ID, and the state machine applies it
//! once. A watchdog (see [`hedge`]) ends the wait for a node that is hung or cut off.
//!
//! A node of another cluster is skipped like one that is down. If only such nodes respond, the call fails immediately.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use log::debug;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod_api::calls::{ReadOptions, WriteOptions};
use synod_api::cluster::Member;
use synod_api::faults::{
    BAD_OPTION, COMPARE, EXISTS, FENCED, FULL, FaultKind, NO_MEMBER, NOT_FOUND, NOT_HOLDER, OTHER_CLUSTER, PREEMPTED,
    RESTARTED, RESULT_EVICTED, REUSED, STOPPED, TOO_LARGE, UNAVAILABLE, UNKNOWN,
};
use synod_api::types::NodeId;
use synod_xmlrpc::{EncodeError, Limits, to_call};
use ureq::{Error, Timeout};

pub use crate::endpoints::Endpoint;
use crate::endpoints::{Endpoints, Node, PROBE};
use crate::hedge::{self, Watchdog};
use crate::interrupt::{self, GivenUp};
use crate::monitored::PING;
use crate::multicall::{self, INTERNAL_ERROR, Ticket};
use crate::node::{CallError, Client, HEAL, UNIX, decode};
use crate::node_id;
use crate::outage::Outage;

/// The deadline of one attempt at one node. It covers several elections, so a node without a leader has time to get
/// one.
pub const ATTEMPT: Duration = Duration::from_secs(2);
/// The response timeout of one attempt.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
/// The default deadline of a call. It allows for five partitioned nodes that each use a full attempt.
pub const DEADLINE: Duration = ATTEMPT.saturating_mul(5);
/// The end of a deadline is reserved for a node's refusal to arrive. Without the refusal the outcome would be unknown.
const RESERVE: Duration = Duration::from_millis(500);
/// The pause after all nodes have failed.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// The faults that the state machine itself returns. Such a fault is the write's final outcome, even if an earlier
/// attempt left the outcome unknown.
const DEFINITE: [FaultKind; 9] = [COMPARE, EXISTS, FENCED, FULL, NOT_FOUND, NOT_HOLDER, REUSED, TOO_LARGE, BAD_OPTION];

/// A client of a whole cluster that makes one call at a time.
#[derive(Debug)]
pub struct Failover {
    /// Shared with all forks.
    endpoints: Arc<Endpoints>,
    /// Whether each call starts at the first endpoint, a Unix socket, because the others may not authenticate the
    /// caller.
    pub prefers_first: bool,
    pub deadline: Duration,
    /// While the calls are part of a wait: its start and its time limit, which replaces the deadline.
    pub wait: Option<(Instant, Duration)>,
    /// The unique client part of the request IDs.
    name: String,
    sequence: u64,
    forks: u64,
    failed_attempts: u64,
    is_pinned: bool,
    /// Whether calls may share a request with those of other forks. All must then have the same deadline.
    pub(crate) shares_requests: bool,
    /// The first attempt of the next call, if it has already begun.
    pub(crate) submitted: Option<Submitted>,
    pub(crate) outage: Outage,
}

/// An attempt that was queued before its caller began to wait.
#[derive(Debug)]
pub(crate) struct Submitted {
    pub(crate) node: Arc<Node>,
    pub(crate) at: Instant,
    pub(crate) ticket: Arc<Ticket>,
}

/// The retry semantics of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The call changes nothing.
    Read,
    /// The call has a request ID, and is applied once.
    Write,
    /// A retry proposes the same value again.
    Proposal,
    /// A retry would be applied again, so the call is retried only after a definite failure.
    Unrepeatable,
}

/// Whether to keep waiting for this node; called every 50 to 500 ms.
pub type KeepWaiting<'a> = &'a mut dyn FnMut(NodeId) -> bool;

/// A response, and the node that it came from.
pub type Response<T> = Result<(NodeId, T), Failure>;

/// A failed attempt.
#[derive(Debug)]
pub struct Attempt {
    pub node: NodeId,
    pub address: String,
    pub error: CallError,
}

/// Why a call has no result.
#[derive(Debug)]
pub enum Failure {
    /// The call failed, and a retry would fail in the same way or is unsafe.
    Final(Attempt),
    /// Definite: no node could serve the call. The attempt is a node's last refusal.
    Unavailable(Attempt),
    /// Definite: no node has responded. The attempt is the most informative failure.
    Unreachable(Option<Attempt>),
    /// Indefinite: this attempt may have had its effect, and the later ones were inconclusive.
    InDoubt(Attempt),
    /// Only nodes of another cluster respond. An earlier attempt may still be in doubt.
    Replaced { refusal: Attempt, in_doubt: Option<Box<Attempt>> },
    /// The caller has stopped waiting.
    Interrupted { is_in_doubt: bool },
}

/// The classification of a failed attempt.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Final,
    /// Nothing happened, and another node may succeed.
    NoEffect,
    InDoubt,
    /// A rejection that reveals nothing about an earlier attempt, whose outcome is unknown.
    Inconclusive,
    NotMember,
    OtherCluster,
}

impl Failover {
    /// A client without endpoints, whose request IDs begin with `prefix` and a random number.
    pub fn new(prefix: &str) -> Result<Self, String> {
        let random = getrandom::u64().map_err(|error| format!("cannot generate a random number: {error}"))?;
        Ok(Self {
            endpoints: Arc::default(),
            prefers_first: false,
            deadline: DEADLINE,
            wait: None,
            name: format!("{prefix}-{:012x}", random >> 16),
            sequence: 0,
            forks: 0,
            failed_attempts: 0,
            is_pinned: false,
            shares_requests: false,
            submitted: None,
            outage: Outage::default(),
        })
    }

    /// Another client of the same endpoints, for concurrent calls.
    pub fn fork(&mut self) -> Self {
        self.forks += 1;
        let (endpoints, name) = (self.endpoints.clone(), format!("{}-{}", self.name, self.forks));
        let (wait, submitted, outage) = Default::default();
        Self { endpoints, name, wait, sequence: 0, forks: 0, failed_attempts: 0, submitted, outage, ..*self }
    }

    /// Replaces the endpoints, also those of the forks.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        self.endpoints.set(endpoints);
    }

    /// Adds these members to the endpoints, and follows the membership from now on.
    pub fn follow_members(
        &self,
        members: &[Member],
        connect: impl Fn(&Member) -> Option<Client> + Send + Sync + 'static,
    ) {
        self.endpoints.follow_members(Box::new(connect));
        self.endpoints.set_members(members);
    }

    /// Clears this client's endpoints, without affecting its existing forks.
    pub fn detach(&mut self) {
        self.endpoints = Arc::default();
    }

    /// Starts the next call at the endpoint with this index.
    pub fn start_at(&mut self, index: usize) {
        if let Some(node) = self.endpoints.all().iter().cycle().nth(index) {
            self.endpoints.prefer(node);
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.endpoints.all().iter().map(|node| node.endpoint.node).collect()
    }

    pub fn addresses(&self) -> Vec<String> {
        self.endpoints.all().iter().map(|node| node.endpoint.client.address().to_owned()).collect()
    }

    pub const fn failed_attempts(&self) -> u64 {
        self.failed_attempts
    }

    /// The request ID of the last write.
    pub fn request(&self) -> String {
        format!("{}/{}", self.name, self.sequence)
    }

    pub(crate) fn next_request(&mut self) -> String {
        self.sequence += 1;
        self.request()
    }

    /// Restricts the calls to one node until [`Failover::unpin`]; `None` if it is unknown.
    pub fn pin(&mut self, node: NodeId) -> Option<Pinned> {
        let endpoint = self.endpoints.all().iter().find(|known| known.endpoint.node == node)?.endpoint.clone();
        let pinned = Pinned(std::mem::take(&mut self.endpoints));
        self.endpoints.set(vec![Endpoint { client: endpoint.client.only(Some(node)), ..endpoint }]);
        self.is_pinned = true;
        Some(pinned)
    }

    pub fn unpin(&mut self, Pinned(endpoints): Pinned) {
        (self.endpoints, self.is_pinned) = (endpoints, false);
    }

    /// Makes a read that takes options.
    pub fn read<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl Fn(ReadOptions) -> P,
        keep_waiting: KeepWaiting<'_>,
    ) -> Response<T> {
        let params = |ms| params(ReadOptions { deadline_ms: Some(ms), ..ReadOptions::default() });
        self.call(method, params, Effect::Read, ATTEMPT, keep_waiting)
    }

    /// Makes a write with the next request ID. Each node may try for `attempt`.
    pub fn write<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl Fn(WriteOptions) -> P,
        attempt: Duration,
        keep_waiting: KeepWaiting<'_>,
    ) -> Response<T> {
        let request = Some(self.next_request());
        let options = |ms| WriteOptions { request: request.clone(), deadline_ms: Some(ms), ..WriteOptions::default() };
        self.call(method, |ms| params(options(ms)), Effect::Write, attempt, keep_waiting)
    }

    /// Moves to a node that has applied every acknowledged write. A watch needs this before each poll, because a node that
    /// is cut off reports no changes.
    pub fn find_current_node(&mut self, keep_waiting: KeepWaiting<'_>) -> Result<(), Failure> {
        self.read::<_, IgnoredAny>(PROBE, |options| (options,), keep_waiting).map(drop)
    }

    /// Calls any method, with retries. `params` receives the node's deadline for each attempt, in ms.
    pub fn call<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl Fn(u32) -> P,
        effect: Effect,
        attempt: Duration,
        keep_waiting: KeepWaiting<'_>,
    ) -> Response<T> {
        let mut result = None;
        let began = self.submitted.as_ref().map_or_else(Instant::now, |submitted| submitted.at);
        let mut ticket = self.submitted.as_ref().map(|submitted| Arc::clone(&submitted.ticket));
        let mut shared_ms = self.shared_deadline_ms(method).filter(|_| effect != Effect::Unrepeatable);
        let mut send = |node: &Node, deadline_ms: &dyn Fn() -> u32| {
            let (client, queue) = (&node.endpoint.client, node.queue(effect));
            let may_share = shared_ms.filter(|ms| ticket.is_none() && began.elapsed().as_millis() < (*ms / 2).into());
            let permit = may_share.and_then(|_| queue.bypass());
            if let (Some(ms), None) = (may_share, &permit) {
                ticket = Ticket::new(method, params(ms));
                queue.submit(client, ticket.as_slice());
            }
            match ticket.take().and_then(|ticket| ticket.wait()) {
                // The other calls' results may have filled the response.
                Some(Err(CallError::Fault(fault))) if fault.code == INTERNAL_ERROR => {
                    shared_ms = None;
                    if effect != Effect::Read {
                        return Err(UNKNOWN.fault(fault.string).into());
                    }
                }
                Some(value) => {
                    result = Some(T::deserialize(value?).map_err(|error| CallError::Garbled(error.to_string()))?);
                    return Ok(());
                }
                None => {}
            }
            let body = encoded(&|body| to_call(method, &params(deadline_ms()), body))?;
            result = Some(decode(&client.post(&body)?)??);
            Ok(())
        };
        let node = self.retry(method, effect, attempt, keep_waiting, &mut send)?;
        Ok((node, result.expect("the retry loop succeeds only after a successful attempt")))
    }

    /// The node's deadline for an attempt in a [`multicall`]; `None` if the call must be sent alone.
    ///
    /// A call joins a multicall only in the first half of this time. So a stuck call is retried alone, and the others of
    /// its request keep half of their deadline.
    pub(crate) fn shared_deadline_ms(&self, method: &str) -> Option<u32> {
        let may_share = self.shares_requests && self.wait.is_none() && multicall::METHODS.contains(&method);
        let deadline = ATTEMPT.min(self.deadline / 4);
        u32::try_from(deadline.as_millis()).ok().filter(|_| may_share && deadline >= 2 * multicall::STALL)
    }

    /// Tries one endpoint after the other, and returns the node that responded.
    fn retry(
        &mut self,
        method: &str,
        effect: Effect,
        attempt: Duration,
        keep_waiting: KeepWaiting<'_>,
        send: &mut SendCall<'_>,
    ) -> Result<NodeId, Failure> {
        let (began, first) = self.submitted.take().map_or_else(|| (Instant::now(), None), |it| (it.at, Some(it.node)));
        let mut deadline = self.wait.map_or(self.deadline, |(since, limit)| limit.saturating_sub(since.elapsed()));
        let hedge_delay = hedge::DELAY.min(attempt / 4).min(deadline / 8);
        let mut reserve = RESERVE.min(deadline / 4);
        if effect == Effect::Unrepeatable && self.endpoints.all().len() > 1 {
            // Such a call cannot move away from a hung node, so it goes to one that has just responded.
            let mut ping =
                |node: &Node, _: &dyn Fn() -> u32| node.endpoint.client.call::<_, IgnoredAny>(PING, &()).map(drop);
            self.retry(PING, Effect::Read, attempt, keep_waiting, &mut ping)?;
        }
        let (mut failures, mut round) = (Failures::default(), Round::default());
        let mut next = first.or_else(|| self.first_node());
        let failed_before = self.failed_attempts;
        while let Some(current) = next {
            let (node, client) = (current.endpoint.node, &current.endpoint.client);
            let left = || deadline.saturating_sub(began.elapsed());
            let deadline_ms =
                || u32::try_from(attempt.min(left().saturating_sub(reserve)).as_millis()).unwrap_or(u32::MAX);
            let (mut watchdog, mut better) = (Watchdog::new(&self.endpoints, &current, hedge_delay), None);
            let mut proceed = || {
                better = watchdog.better_node();
                (better.is_none() && keep_waiting(node)).then(|| watchdog.pause())
            };
            let Err(error) = interrupt::within(left(), &mut proceed, || send(&current, &deadline_ms)) else {
                self.endpoints.on_served(&current, self.failed_attempts > failed_before);
                self.outage.on_response(method);
                return Ok(node);
            };
            let error = as_timeout_if_given_up(error);
            debug!("{method} at {}: {error}", client.address());
            let verdict = classify(method, &error, effect, failures.in_doubt.is_some());
            // Other nodes may be unable to authenticate a Unix socket caller. The local node's failure is then the cause.
            let is_remote_rejection =
                self.prefers_first && !is_socket(&current) && matches!(error, CallError::Status(401));
            if error.misdirected().is_some() {
                // The next attempt may resend the request for this long, and must not be cut off meanwhile.
                reserve = RESERVE + node_id::DEADLINE;
            }
            // A lab's partition lasts until the user heals it, so a retry at the same node is futile.
            let is_cut_off = matches!(&error, CallError::Fault(fault) if fault.string.contains(HEAL));
            let failed = Attempt { node, address: client.address().to_owned(), error };
            // Unlike an outage, a rejection or an invalid certificate may be permanent. It ends even an unlimited wait.
            let ordinary_deadline = began.elapsed().saturating_add(self.deadline);
            match verdict {
                _ if is_remote_rejection && self.wait.is_some() => {}
                Verdict::Final if is_remote_rejection && self.failed_attempts > failed_before => {
                    return Err(round.foreign.map_or_else(|| failures.conclude(), Failure::Final));
                }
                Verdict::Final => return Err(Failure::Final(failed)),
                Verdict::OtherCluster => round.foreign = Some(failed),
                _ => {
                    round.is_any_up |= !failed.error.is_absent();
                    round.tls_failures += usize::from(failed.error.is_tls_failure());
                    failures.record(&verdict, failed);
                    match verdict {
                        Verdict::NotMember => round.non_members += 1,
                        Verdict::InDoubt => reserve = Duration::ZERO,
                        Verdict::Inconclusive => deadline = deadline.min(ordinary_deadline),
                        _ => {}
                    }
                }
            }
            self.failed_attempts += 1;
            if !keep_waiting(node) {
                return Err(Failure::Interrupted { is_in_doubt: failures.in_doubt.is_some() });
            }
            next = self.endpoints.skip(&current, better.as_deref());
            let is_in_doubt = failures.in_doubt.is_some();
            if is_in_doubt && effect == Effect::Unrepeatable || is_cut_off && self.is_pinned && self.wait.is_none() {
                break;
            }
            let left = move || deadline.saturating_sub(began.elapsed() + reserve);
            round.tried += 1;
            if round.tried >= self.endpoints.all().len() && better.is_none() {
                let Round { tried, non_members, tls_failures, foreign, is_any_up } = std::mem::take(&mut round);
                if 2 * tls_failures > tried && !is_any_up {
                    deadline = deadline.min(ordinary_deadline);
                }
                let may_return = self.wait.is_some() || self.endpoints.may_return();
                match (foreign, failures.refusal.take_if(|_| non_members == tried && !is_in_doubt && !may_return)) {
                    (Some(refusal), _) if !is_any_up => {
                        return Err(Failure::Replaced { refusal, in_doubt: failures.in_doubt.map(Box::new) });
                    }
                    (_, Some(non_member)) => return Err(Failure::Final(non_member)),
                    (None, None) if !may_return && !is_in_doubt && failures.refusal.is_none() => break,
                    _ => thread::sleep(interrupt::poll_interval(began.elapsed()).min(left())),
                }
            }
            if left().is_zero() {
                break;
            }
            if self.wait.is_some() && better.is_none() {
                self.outage.on_failure();
            }
        }
        Err(failures.conclude())
    }

    pub(crate) fn first_node(&self) -> Option<Arc<Node>> {
        if !self.prefers_first {
            return self.endpoints.preferred();
        }
        let first = self.endpoints.all().first().cloned()?;
        let Some((healthier, _)) = self.endpoints.healthier_than(&first) else { return Some(first) };
        self.endpoints.check(&first, hedge::DELAY);
        Some(healthier)
    }
}

/// The most informative failed attempts of a call.
#[derive(Default)]
struct Failures {
    in_doubt: Option<Attempt>,
    refusal: Option<Attempt>,
    unreachable: Option<Attempt>,
}

impl Failures {
    fn record(&mut self, verdict: &Verdict, attempt: Attempt) {
        match verdict {
            Verdict::InDoubt | Verdict::Inconclusive => _ = self.in_doubt.get_or_insert(attempt),
            Verdict::NotMember => _ = self.refusal.get_or_insert(attempt),
            _ if is_refusal(&attempt.error) => self.refusal = Some(attempt),
            _ if attempt.error.is_refused() || attempt.error.is_timeout() => {
                _ = self.unreachable.get_or_insert(attempt)
            }
            _ => self.unreachable = Some(attempt),
        }
    }

    fn conclude(self) -> Failure {
        match self {
            Self { in_doubt: Some(attempt), .. } => Failure::InDoubt(attempt),
            Self { refusal: Some(attempt), .. } => Failure::Unavailable(attempt),
            Self { unreachable, .. } => Failure::Unreachable(unreachable),
        }
    }
}

/// One pass over the endpoints.
#[derive(Default)]
struct Round {
    tried: usize,
    non_members: usize,
    tls_failures: usize,
    /// A rejection by a node of another cluster.
    foreign: Option<Attempt>,
    /// Whether a node of the expected cluster may be running.
    is_any_up: bool,
}

/// The endpoints, saved by [`Failover::pin`].
pub struct Pinned(Arc<Endpoints>);

/// A callback that makes one attempt with a deadline in ms, and stores the result itself. This hides the call's types from
/// the retry loop, so the loop is compiled only once.
type SendCall<'a> = dyn FnMut(&Node, &dyn Fn() -> u32) -> Result<(), CallError> + 'a;

/// Encodes a request, and refuses one that no node would read.
fn encoded(encode: &dyn Fn(&mut Vec<u8>) -> Result<(), EncodeError>) -> Result<Vec<u8>, CallError> {
    let (mut body, most) = (Vec::with_capacity(1024), Limits::CALL.body_bytes);
    encode(&mut body)?;
    if body.len() > most {
        let why = format!("the request is too large: {} bytes, but the limit is {most}; nothing was sent", body.len());
        return Err(TOO_LARGE.fault(why).into());
    }
    Ok(body)
}

fn as_timeout_if_given_up(mut error: CallError) -> CallError {
    if let CallError::Unreachable(cause) | CallError::NoAnswer(cause) = &mut error
        && (GivenUp::is(cause) || matches!(cause, Error::Timeout(Timeout::Global)))
    {
        *cause = Error::Timeout(Timeout::RecvResponse);
    }
    error
}

fn is_socket(node: &Node) -> bool {
    node.endpoint.client.address().starts_with(UNIX)
}

/// Whether a node has responded, and declined the call.
fn is_refusal(error: &CallError) -> bool {
    matches!(error, CallError::Fault(_) | CallError::Status(429 | 503)) || error.misdirected().is_some()
}

/// Classifies a failed attempt; `was_in_doubt` if an earlier one may have had its effect.
fn classify(method: &str, error: &CallError, effect: Effect, was_in_doubt: bool) -> Verdict {
    let if_executed = if effect == Effect::Read { Verdict::NoEffect } else { Verdict::InDoubt };
    let fault = match error {
        CallError::Arguments(_) => return Verdict::Final,
        // A node that requires TLS has not read the call.
        CallError::Unreachable(_) | CallError::NoAnswer(Error::Tls(_)) => return Verdict::NoEffect,
        CallError::Status(401 | 403 | 413) => return if was_in_doubt { Verdict::Inconclusive } else { Verdict::Final },
        // Such a request was refused unread, perhaps by something else that now has a former node's address.
        CallError::Status(400 | 404 | 405 | 429 | 431 | 503) => return Verdict::NoEffect,
        CallError::NoAnswer(_) | CallError::Garbled(_) | CallError::Status(_) => return if_executed,
        CallError::Fault(fault) => fault,
    };
    match FaultKind::of_code(fault.code) {
        Some(UNAVAILABLE) => Verdict::NoEffect,
        Some(PREEMPTED) if effect == Effect::Proposal => Verdict::NoEffect,
        // From the other methods of these groups, the fault may concern the node in their parameters.
        Some(NO_MEMBER) if method == PROBE || !["cluster.", "lab."].iter().any(|it| method.starts_with(it)) => {
            Verdict::NotMember
        }
        Some(OTHER_CLUSTER) => Verdict::OtherCluster,
        // The fault is this method's result: the cluster has no record of the request, so no other node has one.
        Some(UNKNOWN) if method == "synod.outcome" => Verdict::Final,
        Some(UNKNOWN | STOPPED) => if_executed,
        // A lab restart deletes the request IDs too, so a retry would be applied again.
        Some(RESTARTED) if effect != Effect::Read => Verdict::Final,
        Some(RESTARTED) => Verdict::NoEffect,
        // The write was applied, but its result has been evicted, so a retry cannot get it either.
        Some(RESULT_EVICTED) => Verdict::Final,
        // An earlier attempt may still get its value chosen, so the proposal stays in doubt until a node reports the
        // chosen value.
        _ if was_in_doubt && effect == Effect::Proposal => Verdict::Inconclusive,
        kind if was_in_doubt && !kind.is_some_and(|kind| DEFINITE.contains(&kind)) => Verdict::Inconclusive,
        _ => Verdict::Final,
    }
}

#[cfg(test)]
mod tests {
    use super::Effect::{Proposal, Read, Write};
    use super::Verdict::{Final, InDoubt, Inconclusive, NoEffect, NotMember};
    use super::*;

    #[test]
    fn fault_classification_depends_on_earlier_attempts_with_unknown_outcome() {
        for (kind, effect, at_first, after_doubt) in [
            (UNAVAILABLE, Write, NoEffect, NoEffect),
            (UNKNOWN, Write, InDoubt, InDoubt),
            (UNKNOWN, Read, NoEffect, NoEffect),
            (RESULT_EVICTED, Write, Final, Final),
            (COMPARE, Write, Final, Final),
            (NO_MEMBER, Write, NotMember, NotMember),
            (FULL, Write, Final, Final),
            (FULL, Proposal, Final, Inconclusive),
            (PREEMPTED, Proposal, NoEffect, NoEffect),
        ] {
            let verdicts =
                [false, true].map(|doubt| classify("kv.put", &CallError::Fault(kind.fault("why")), effect, doubt));
            assert_eq!(verdicts, [at_first, after_doubt], "{} {effect:?}", kind.name);
        }
    }

    #[test]
    fn the_lookup_of_a_forgotten_request_is_not_retried() {
        assert_eq!(classify("synod.outcome", &CallError::Fault(UNKNOWN.fault("why")), Read, false), Final);
    }
}
