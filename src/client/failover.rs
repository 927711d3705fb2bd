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

use parking_lot::RwLock;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod_base::debug;
use synod_protocol::faults::{
    BAD_OPTION, COMPARE, EXISTS, FENCED, FULL, FaultKind, NO_MEMBER, NOT_FOUND, NOT_HOLDER, OTHER_CLUSTER, PREEMPTED,
    RESTARTED, RESULT_EVICTED, REUSED, STOPPED, TOO_LARGE, UNAVAILABLE, UNKNOWN,
};
use synod_protocol::service::calls::{ReadOptions, WriteOptions};
use synod_protocol::types::NodeId;
use synod_xmlrpc::to_call;
use ureq::Error;

use crate::hedge::{self, Watchdog};
use crate::monitored::{self, Monitored};
use crate::node::{CallError, Client, decode};

/// The deadline of one attempt at one node. It covers several elections, so a node without a leader has time to get
/// one.
pub const ATTEMPT: Duration = Duration::from_secs(2);
/// The response timeout of one attempt.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(6);
/// The default overall deadline, after which no attempt starts. It allows for five partitioned nodes that each use a
/// full attempt.
pub const DEADLINE: Duration = ATTEMPT.saturating_mul(5);
/// The pause after all nodes have failed.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// The faults that the state machine itself returns. Such a fault is the write's final outcome, even if an earlier
/// attempt left the outcome unknown.
const DEFINITE: [FaultKind; 9] = [COMPARE, EXISTS, FENCED, FULL, NOT_FOUND, NOT_HOLDER, REUSED, TOO_LARGE, BAD_OPTION];

/// An address at which the cluster can be called.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The node ID reported in this endpoint's responses and failures.
    pub node: NodeId,
    pub client: Client,
    pub monitor: Option<Monitored>,
    /// Whether a refused connection is retried until the deadline, even if all addresses refuse.
    pub may_return: bool,
}

/// A client of a whole cluster that makes one call at a time.
#[derive(Debug)]
pub struct Failover {
    /// Shared with all forks.
    endpoints: Arc<RwLock<Vec<Endpoint>>>,
    /// The index of the endpoint that responded last.
    at: usize,
    /// Whether each call starts at the first endpoint, a Unix socket, because the others may not authenticate the
    /// caller.
    pub prefers_first: bool,
    pub deadline: Duration,
    /// The unique client part of the request IDs.
    name: String,
    sequence: u64,
    forks: u64,
    failed_attempts: u64,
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

/// Whether to keep waiting for this node; called about every 50 ms.
pub type KeepWaiting<'a> = &'a mut dyn FnMut(NodeId) -> bool;

/// A response, and the node that it came from.
pub type Response<T> = Result<(NodeId, T), Failure>;

/// A failed attempt.
#[derive(Debug)]
pub struct Attempt {
    pub node: NodeId,
    pub error: CallError,
}

/// Why a call has no result.
#[derive(Debug)]
pub enum Failure {
    /// The call failed, and a retry would fail in the same way or is unsafe.
    Final(Attempt),
    /// Definite: no node could serve the call. The attempt is a node's last refusal; `None` if none has responded.
    Unavailable(Option<Attempt>),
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
    OtherCluster,
}

impl Failover {
    /// A client without endpoints, whose request IDs begin with `prefix` and a random number.
    pub fn new(prefix: &str) -> Result<Self, String> {
        let random = getrandom::u64().map_err(|error| format!("cannot generate a random number: {error}"))?;
        Ok(Self {
            endpoints: Arc::default(),
            at: 0,
            prefers_first: false,
            deadline: DEADLINE,
            name: format!("{prefix}-{:012x}", random >> 16),
            sequence: 0,
            forks: 0,
            failed_attempts: 0,
        })
    }

    /// Another client of the same endpoints, for concurrent calls.
    pub fn fork(&mut self) -> Self {
        self.forks += 1;
        let (endpoints, name) = (self.endpoints.clone(), format!("{}-{}", self.name, self.forks));
        Self { endpoints, name, sequence: 0, forks: 0, failed_attempts: 0, ..*self }
    }

    /// Replaces the endpoints, also those of the forks.
    pub fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        *self.endpoints.write() = endpoints;
    }

    /// Clears this client's endpoints, without affecting its existing forks.
    pub fn detach(&mut self) {
        self.endpoints = Arc::default();
    }

    /// Starts the next call at the endpoint with this index.
    pub const fn start_at(&mut self, index: usize) {
        self.at = index;
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        self.endpoints.read().iter().map(|endpoint| endpoint.node).collect()
    }

    pub const fn failed_attempts(&self) -> u64 {
        self.failed_attempts
    }

    /// The request ID of the last write.
    pub fn request(&self) -> String {
        format!("{}/{}", self.name, self.sequence)
    }

    /// Restricts the calls to one node until [`Failover::unpin`]; `None` if it is unknown.
    pub fn pin(&mut self, node: NodeId) -> Option<Pinned> {
        let endpoint = self.endpoints.read().iter().find(|endpoint| endpoint.node == node)?.clone();
        let endpoint = Endpoint { client: endpoint.client.only(Some(node)), ..endpoint };
        Some(Pinned(std::mem::replace(&mut self.endpoints, Arc::new(vec![endpoint].into())), self.at))
    }

    pub fn unpin(&mut self, Pinned(endpoints, at): Pinned) {
        (self.endpoints, self.at) = (endpoints, at);
    }

    /// Makes a read that takes options.
    pub fn read<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl FnOnce(ReadOptions) -> P,
        keep_waiting: KeepWaiting<'_>,
    ) -> Response<T> {
        let options = ReadOptions { deadline_ms: Some(self.attempt_ms(ATTEMPT)), ..ReadOptions::default() };
        self.call(method, &params(options), Effect::Read, ATTEMPT, keep_waiting)
    }

    /// Makes a write with the next request ID. Each node may try for `attempt`.
    pub fn write<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl FnOnce(WriteOptions) -> P,
        attempt: Duration,
        keep_waiting: KeepWaiting<'_>,
    ) -> Response<T> {
        self.sequence += 1;
        let (request, deadline_ms) = (Some(self.request()), Some(self.attempt_ms(attempt)));
        let options = WriteOptions { request, deadline_ms, ..WriteOptions::default() };
        self.call(method, &params(options), Effect::Write, attempt, keep_waiting)
    }

    pub(crate) fn attempt_ms(&self, attempt: Duration) -> u32 {
        u32::try_from(attempt.min(self.deadline).as_millis()).unwrap_or(u32::MAX)
    }

    /// Moves to a node that has applied every acknowledged write. A watch needs this before each poll, because a node that
    /// is cut off reports no changes.
    pub fn find_current_node(&mut self, keep_waiting: KeepWaiting<'_>) -> Result<(), Failure> {
        self.read::<_, IgnoredAny>(hedge::PROBE, |options| (options,), keep_waiting)?;
        // The watch must poll the node that served this read. If that was not the first endpoint (`at` wraps
        // around), stop preferring the Unix socket.
        self.prefers_first &= self.at.is_multiple_of(self.count());
        Ok(())
    }

    /// Calls any method, with retries.
    pub fn call<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: &P,
        effect: Effect,
        attempt: Duration,
        keep_waiting: KeepWaiting<'_>,
    ) -> Response<T> {
        let (mut body, mut result) = (Vec::new(), None);
        let mut unencodable = to_call(method, params, &mut body).err();
        let mut send = |client: &Client, keep_waiting: &mut dyn FnMut() -> bool| {
            unencodable.take().map_or(Ok(()), Err)?;
            result = Some(decode(&client.post_while(body.clone(), keep_waiting)?)??);
            Ok(())
        };
        let node = self.retry(method, effect, hedge::DELAY.min(attempt / 4), keep_waiting, &mut send)?;
        Ok((node, result.expect("the retry loop succeeds only after a successful attempt")))
    }

    /// Tries one endpoint after the other, and returns the node that responded.
    fn retry(
        &mut self,
        method: &str,
        effect: Effect,
        hedge_delay: Duration,
        keep_waiting: KeepWaiting<'_>,
        send: &mut SendCall<'_>,
    ) -> Result<NodeId, Failure> {
        let started = Instant::now();
        if self.prefers_first {
            self.at = 0;
        }
        let is_responsive = |endpoint: &Endpoint| !endpoint.monitor.as_ref().is_some_and(Monitored::is_hung);
        self.at += self.rotation().iter().position(is_responsive).unwrap_or(0);
        let (mut in_doubt, mut refusal): (Option<Attempt>, Option<Attempt>) = (None, None);
        // These two variables describe the current pass over the endpoints. `foreign` holds a rejection by a node of
        // another cluster. `is_up` is whether any node of the expected cluster may be running.
        let (mut foreign, mut is_up): (Option<Attempt>, bool) = (None, false);
        for tried in 1.. {
            let endpoints = self.rotation();
            let Some(Endpoint { node, client, .. }) = endpoints.first().cloned() else { break };
            let may_return = endpoints.iter().any(|endpoint| endpoint.may_return);
            let clients = endpoints.into_iter().map(|endpoint| endpoint.client).collect();
            let (mut watchdog, mut better) = (Watchdog::new(clients, hedge_delay), None);
            let result = send(&client, &mut || {
                better = watchdog.better_node();
                better.is_none() && keep_waiting(node)
            });
            let error = match result {
                Ok(()) => return Ok(node),
                Err(_) if better.is_some() => monitored::timeout(),
                Err(error) => error,
            };
            debug!("{method} at {}: {error}", client.address());
            is_up |= !error.is_absent();
            let (verdict, attempt) = (classify(&error, effect, in_doubt.is_some()), Attempt { node, error });
            self.failed_attempts += u64::from(verdict != Verdict::Final);
            match verdict {
                Verdict::OtherCluster => foreign = Some(attempt),
                // Other nodes may be unable to authenticate a Unix socket caller, and then respond with 401. Report the
                // local node's earlier rejection instead, which is more informative.
                Verdict::Final if self.prefers_first && matches!(attempt.error, CallError::Status(401)) => {
                    return Err(match (refusal, foreign) {
                        (None, Some(foreign)) => Failure::Final(foreign),
                        (None, None) if tried == 1 => Failure::Final(attempt),
                        (refusal, _) => Failure::Unavailable(refusal),
                    });
                }
                Verdict::Final => return Err(Failure::Final(attempt)),
                Verdict::InDoubt if effect == Effect::Unrepeatable => {
                    self.at += better.unwrap_or(1);
                    return Err(Failure::InDoubt(attempt));
                }
                Verdict::InDoubt => _ = in_doubt.get_or_insert(attempt),
                Verdict::NoEffect if is_refusal(&attempt.error) => refusal = Some(attempt),
                Verdict::NoEffect => {}
            }
            if !keep_waiting(node) {
                return Err(Failure::Interrupted { is_in_doubt: in_doubt.is_some() });
            }
            self.at += better.unwrap_or(1);
            let is_round_over = tried % self.count().max(1) == 0;
            let are_all_down = in_doubt.is_none() && foreign.is_none() && refusal.is_none() && better.is_none();
            if is_round_over && let (Some(refusal), false) = (foreign.take(), std::mem::take(&mut is_up)) {
                return Err(Failure::Replaced { refusal, in_doubt: in_doubt.map(Box::new) });
            }
            if is_round_over && are_all_down && !may_return || started.elapsed() >= self.deadline {
                break;
            }
            if is_round_over {
                thread::sleep(PAUSE);
            }
        }
        Err(in_doubt.map_or(Failure::Unavailable(refusal), Failure::InDoubt))
    }

    fn count(&self) -> usize {
        self.endpoints.read().len()
    }

    /// The endpoints, starting with the one that is tried next.
    fn rotation(&self) -> Vec<Endpoint> {
        let endpoints = self.endpoints.read();
        endpoints.iter().cycle().skip(self.at % endpoints.len().max(1)).take(endpoints.len()).cloned().collect()
    }
}

/// The endpoints and the current index, saved by [`Failover::pin`].
pub struct Pinned(Arc<RwLock<Vec<Endpoint>>>, usize);

/// A callback that makes one attempt and stores the result itself. This hides the call's types from the retry loop, so
/// the loop is compiled only once.
type SendCall<'a> = dyn FnMut(&Client, &mut dyn FnMut() -> bool) -> Result<(), CallError> + 'a;

/// Whether a node has responded, and declined the call.
fn is_refusal(error: &CallError) -> bool {
    matches!(error, CallError::Fault(_) | CallError::Status(429 | 503)) || error.misdirected().is_some()
}

/// Classifies a failed attempt; `was_in_doubt` if an earlier one may have had its effect.
fn classify(error: &CallError, effect: Effect, was_in_doubt: bool) -> Verdict {
    let if_executed = if effect == Effect::Read { Verdict::NoEffect } else { Verdict::InDoubt };
    let fault = match error {
        CallError::Arguments(_) => return Verdict::Final,
        // A node that requires TLS has not read the call.
        CallError::Unreachable(_) | CallError::NoAnswer(Error::Tls(_)) => return Verdict::NoEffect,
        CallError::Status(429 | 503) => return Verdict::NoEffect,
        CallError::Status(401 | 403) => return if was_in_doubt { Verdict::InDoubt } else { Verdict::Final },
        CallError::NoAnswer(_) | CallError::Garbled(_) | CallError::Status(_) => return if_executed,
        CallError::Fault(fault) => fault,
    };
    match FaultKind::of_code(fault.code) {
        Some(UNAVAILABLE) => Verdict::NoEffect,
        Some(PREEMPTED | NO_MEMBER) if effect == Effect::Proposal => Verdict::NoEffect,
        Some(OTHER_CLUSTER) => Verdict::OtherCluster,
        Some(UNKNOWN | STOPPED) => if_executed,
        // A lab restart deletes the request IDs too, so a retry would be applied again.
        Some(RESTARTED) if effect != Effect::Read => Verdict::Final,
        Some(RESTARTED) => Verdict::NoEffect,
        // The write was applied, but its result has been evicted, so a retry cannot get it either.
        Some(RESULT_EVICTED) => Verdict::Final,
        // An earlier attempt may still get its value chosen, so the proposal stays in doubt until a node reports the
        // chosen value.
        _ if was_in_doubt && effect == Effect::Proposal => Verdict::InDoubt,
        kind if was_in_doubt && !kind.is_some_and(|kind| DEFINITE.contains(&kind)) => Verdict::InDoubt,
        _ => Verdict::Final,
    }
}

#[cfg(test)]
mod tests {
    use super::Effect::{Proposal, Read, Write};
    use super::Verdict::{Final, InDoubt, NoEffect};
    use super::*;

    #[test]
    fn fault_classification_depends_on_earlier_attempts_with_unknown_outcome() {
        for (kind, effect, at_first, after_doubt) in [
            (UNAVAILABLE, Write, NoEffect, NoEffect),
            (UNKNOWN, Write, InDoubt, InDoubt),
            (UNKNOWN, Read, NoEffect, NoEffect),
            (RESULT_EVICTED, Write, Final, Final),
            (COMPARE, Write, Final, Final),
            (NO_MEMBER, Write, Final, InDoubt),
            (FULL, Write, Final, Final),
            (FULL, Proposal, Final, InDoubt),
            (PREEMPTED, Proposal, NoEffect, NoEffect),
        ] {
            let verdicts = [false, true].map(|doubt| classify(&CallError::Fault(kind.fault("why")), effect, doubt));
            assert_eq!(verdicts, [at_first, after_doubt], "{} {effect:?}", kind.name);
        }
    }
}
