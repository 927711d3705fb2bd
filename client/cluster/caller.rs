//! Service calls with failover across nodes and exactly-once writes.
//!
//! Any node accepts any call and forwards it to the leader, so a node that is down or has no leader is skipped. A write
//! carries a request ID: if its response is lost, it is retried with the same ID, and the state machine applies it
//! once. A [`Watchdog`] ends the wait for a node that is hung or cut off.
//!
//! A node of another cluster is skipped like one that is down. If only such nodes respond, the call fails immediately.

use std::env;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod::api::{ReadOptions, WriteOptions};
use synod::protocol::faults::{
    BAD_OPTION, COMPARE, EXISTS, FENCED, FULL, FaultKind, NOT_FOUND, NOT_HOLDER, OTHER_CLUSTER, RESTARTED,
    RESULT_EVICTED, REUSED, STOPPED, TOO_LARGE, UNAVAILABLE, UNKNOWN,
};
use synod::rpc::client::{CallError, Client};
use ureq::Error;

use crate::cluster::diagnosis::is_absent;
use crate::cluster::failed::Failed;
use crate::cluster::hedge::{self, Watchdog};
use crate::cluster::monitored::{self, Monitored};
use crate::cluster::wait::Wait;
use crate::cluster::{Cluster, ClusterError};
use crate::console::one_line;
use crate::port::{Port, listed};
use crate::status::Status;

/// How long a node is given to answer, for instance while there is no leader: a few times what an election takes.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(2);

/// No other node is asked after this: time for five that take all they are given, as those do that are cut off.
const PATIENCE: Duration = ATTEMPT.saturating_mul(5);

/// Between two rounds of nodes that answer at once that they cannot.
const PAUSE: Duration = Duration::from_millis(50);

/// The token, for the program and for what it starts.
pub(crate) const TOKEN: &str = "SYNOD_LOCK_TOKEN";

/// The lock that the token is of.
pub(crate) const LOCK: &str = "SYNOD_LOCK";

/// What the services themselves say to a request, so that it is settled also if it was in doubt before.
const SETTLED: [FaultKind; 9] = [COMPARE, EXISTS, FENCED, FULL, NOT_FOUND, NOT_HOLDER, REUSED, TOO_LARGE, BAD_OPTION];

/// A client of the whole cluster.
#[derive(Debug)]
pub(crate) struct Caller {
    /// Shared with all forks, so that each goes by the present members.
    nodes: Arc<RwLock<Vec<Node>>>,
    /// Which of them answered last.
    at: usize,
    /// Whether each call begins with the first node, which is called through its socket: the others may not know the
    /// caller.
    begins_with_first: bool,
    /// The name under which the writes are numbered; no other caller has it.
    name: String,
    /// The number of the last write.
    sequence: u64,
    forks: u64,
    /// The lock under which this process runs.
    fence: Option<Fence>,
    /// Set by Ctrl-C, if a user waits for the calls.
    interrupted: Option<Arc<AtomicBool>>,
}

#[derive(Clone, Debug)]
struct Node {
    port: Port,
    client: Client,
    monitor: Monitored,
}

/// A token, and perhaps the lock that it is of.
#[derive(Clone, Debug)]
struct Fence {
    token: u64,
    lock: Option<String>,
}

/// An answer, and which node gave it.
#[derive(Debug)]
pub(crate) struct Answered<T> {
    pub(crate) node: Port,
    pub(crate) answer: T,
}

/// What a failed attempt means for the call.
enum Verdict {
    /// Another node would say the same.
    Final,
    /// Nothing happened; another node may do better.
    Nothing,
    /// It may have happened.
    Doubt,
    /// Nothing happened, because the node belongs to another cluster.
    OtherCluster,
}

impl Caller {
    /// A caller with a random name. Its writes carry the fencing token of the environment, if there is one.
    pub(crate) fn new(cluster: &Cluster) -> Result<Self, ClusterError> {
        let fence = fence_of_environment().map_err(ClusterError::NotOurs)?;
        let random = getrandom::u64()
            .map_err(|error| ClusterError::NotOurs(format!("cannot generate a random number: {error}")))?;
        let name = format!("shell-{:012x}", random >> 16);
        let begins_with_first = cluster.socket().is_some();
        let caller = Self {
            nodes: Arc::default(),
            at: 0,
            begins_with_first,
            name,
            sequence: 0,
            forks: 0,
            fence,
            interrupted: None,
        };
        caller.meet(cluster);
        Ok(caller)
    }

    /// The same for a user who waits: see [`Wait`]. Its forks work in the background, and Ctrl-C does not end their calls.
    pub(crate) fn until(self, interrupted: &Arc<AtomicBool>) -> Self {
        Self { interrupted: Some(interrupted.clone()), ..self }
    }

    /// From now on these are the nodes.
    pub(crate) fn meet(&self, cluster: &Cluster) {
        *self.nodes.write() = cluster
            .members()
            .map(|(port, member)| Node { port, client: member.service.clone(), monitor: member.quick.clone() })
            .collect();
    }

    /// Continues with another cluster. Existing forks stay with the former one, so the new one refuses their calls.
    pub(crate) fn switch_to(&mut self, cluster: &Cluster) {
        self.nodes = Arc::default();
        self.meet(cluster);
    }

    /// Whether this process runs under a lock.
    pub(crate) const fn is_fenced(&self) -> bool {
        self.fence.is_some()
    }

    /// Another one for the same nodes, to be used at the same time. Its writes carry no token: it keeps locks itself.
    pub(crate) fn fork(&mut self) -> Self {
        self.forks += 1;
        let name = format!("{}-{}", self.name, self.forks);
        let (nodes, at, begins_with_first) = (self.nodes.clone(), self.at, self.begins_with_first);
        Self { nodes, at, begins_with_first, name, sequence: 0, forks: 0, fence: None, interrupted: None }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Reads, from whichever node answers.
    pub(crate) fn read<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl FnOnce(ReadOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        let options = ReadOptions { deadline_ms: Some(millis(ATTEMPT)), ..ReadOptions::default() };
        self.call(method, &params(options), None, ATTEMPT)
    }

    /// Asks what takes no options.
    pub(crate) fn ask<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: &P,
    ) -> Result<Answered<T>, Failed> {
        self.call(method, params, None, ATTEMPT)
    }

    /// Writes, exactly once; a node is told to answer after so long.
    pub(crate) fn write_within<P: Serialize, T: DeserializeOwned>(
        &mut self,
        deadline: Duration,
        method: &str,
        params: impl FnOnce(WriteOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        self.sequence += 1;
        let request = format!("{}/{}", self.name, self.sequence);
        let deadline_ms = Some(millis(deadline));
        let options = WriteOptions { request: Some(request.clone()), deadline_ms, ..WriteOptions::default() };
        self.call(method, &params(options), Some(&request), deadline)
    }

    /// Writes, exactly once.
    pub(crate) fn write<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl FnOnce(WriteOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        self.write_within(ATTEMPT, method, params)
    }

    /// The same for what a lock can guard: keys and files.
    pub(crate) fn guarded<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl FnOnce(WriteOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        let fence = self.fence.clone();
        self.write(method, move |options| {
            let (token, lock) = fence.map_or((None, None), |fence| (Some(fence.token), fence.lock));
            params(WriteOptions { token, lock, ..options })
        })
    }

    /// Moves to a node that has applied every acknowledged write. A watch needs this before each poll, because a node that
    /// is cut off reports no changes.
    pub(crate) fn find_current_node(&mut self) -> Result<(), Failed> {
        self.read::<_, IgnoredAny>(hedge::PROBE, |options| (options,))?;
        // The poll must go to that node, even if another one is behind the socket.
        self.begins_with_first &= self.at.is_multiple_of(self.count());
        Ok(())
    }

    /// Makes calls at this node alone, if one is given.
    pub(crate) fn on<T>(
        &mut self,
        port: Option<Port>,
        calls: impl FnOnce(&mut Self) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        let Some(port) = port else { return calls(self) };
        let node = self.nodes.read().iter().find(|node| node.port == port).cloned();
        let node = node.ok_or_else(|| Failed::unknown_node(port, &self.ports()))?;
        let all = (std::mem::replace(&mut self.nodes, Arc::new(vec![node].into())), self.at);
        let result = calls(self);
        (self.nodes, self.at) = all;
        result
    }

    /// `deadline` is the time that one node is given.
    fn call<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: &P,
        request: Option<&str>,
        deadline: Duration,
    ) -> Result<Answered<T>, Failed> {
        let mut answer = None;
        let node = self.retry(method, request, hedge::DELAY.min(deadline / 4), &mut |client, goes_on| {
            answer = Some(client.call_while(method, params, goes_on)?);
            Ok(())
        })?;
        Ok(Answered { node, answer: answer.expect("a retry loop succeeds only after a successful attempt") })
    }

    /// Tries one node after the other, and returns the one that answered.
    fn retry(
        &mut self,
        method: &str,
        request: Option<&str>,
        hedge_delay: Duration,
        attempt: &mut Attempt<'_>,
    ) -> Result<Port, Failed> {
        let started = Instant::now();
        if self.begins_with_first {
            self.at = 0;
        }
        self.at += self.in_turn().iter().position(|node| !node.monitor.is_hung()).unwrap_or(0);
        let (mut doubt, mut nothing): (Option<Failed>, Option<Failed>) = (None, None);
        // In this round: the refusal of a node of another cluster, and whether a node of this one may be up.
        let (mut foreign, mut is_up): (Option<Failed>, bool) = (None, false);
        let mut wait = self.interrupted.as_ref().map(Wait::until);
        for tried in 1.. {
            let nodes = self.in_turn();
            let Some(Node { port, client, .. }) = nodes.first().cloned() else { break };
            let mut watchdog = Watchdog::new(nodes.into_iter().map(|node| node.client).collect(), hedge_delay);
            let mut better = None;
            let result = attempt(&client, &mut || {
                better = watchdog.better_node();
                better.is_none() && wait.as_mut().is_none_or(|wait| wait.goes_on(port))
            });
            let error = match result {
                Ok(()) => return Ok(port),
                Err(_) if better.is_some() => monitored::timeout(),
                Err(error) => error,
            };
            log::debug!("{method} at {port}: {error}");
            let failed = Failed::of(port, &error);
            is_up |= !is_absent(&error);
            match judge(&error, request.is_some(), doubt.is_some()) {
                Verdict::OtherCluster => foreign = Some(failed),
                // A node that does not know the caller says less than the one behind the socket did.
                Verdict::Final if self.begins_with_first && matches!(error, CallError::Status(401)) => {
                    return Err(nothing.or(foreign).unwrap_or(failed));
                }
                Verdict::Final => return Err(failed),
                Verdict::Doubt => _ = doubt.get_or_insert(failed),
                // An unreachable port says less than what another node said.
                Verdict::Nothing if failed.code.is_some() || nothing.is_none() => nothing = Some(failed),
                Verdict::Nothing => {}
            }
            if wait.as_mut().is_some_and(|wait| !wait.goes_on(port)) {
                return Err(interrupted(request, doubt.is_some()));
            }
            self.at += better.unwrap_or(1);
            let round_over = tried % self.count().max(1) == 0;
            let all_down =
                doubt.is_none() && foreign.is_none() && nothing.as_ref().is_some_and(|failed| failed.code.is_none());
            if round_over && let (Some(foreign), false) = (foreign.take(), std::mem::take(&mut is_up)) {
                return Err(replaced(foreign, doubt));
            }
            if round_over && all_down && better.is_none() || started.elapsed() >= PATIENCE {
                break;
            }
            if round_over {
                thread::sleep(PAUSE);
            }
        }
        Err(match (doubt, request, nothing) {
            (Some(doubt), Some(request), _) => in_doubt(doubt, request),
            (_, _, Some(nothing)) if nothing.code.is_some() => nothing,
            _ => self.unanswered(request.is_some()),
        })
    }

    fn count(&self) -> usize {
        self.nodes.read().len()
    }

    fn ports(&self) -> Vec<Port> {
        self.nodes.read().iter().map(|node| node.port).collect()
    }

    /// The nodes, starting with the one that is asked next.
    fn in_turn(&self) -> Vec<Node> {
        let nodes = self.nodes.read();
        nodes.iter().cycle().skip(self.at % nodes.len().max(1)).take(nodes.len()).cloned().collect()
    }

    /// No node could be asked at all.
    fn unanswered(&self, write: bool) -> Failed {
        let ports = self.ports();
        let first = ports.first().map_or_else(|| "<port>".to_owned(), Port::to_string);
        let text = format!(
            "unavailable: none of the nodes {} is reachable; nothing was {}; start them ('start {first}') and retry",
            listed(&ports),
            if write { "written" } else { "read" }
        );
        Failed::new(Status::Unavailable, text)
    }
}

/// The token that this process was given, if it runs under a lock.
fn fence_of_environment() -> Result<Option<Fence>, String> {
    // Not to understand it is not to have none: without one nothing would be fenced.
    let of = |name| match env::var(name) {
        Ok(text) => Ok(Some(text)),
        Err(env::VarError::NotPresent) => Ok(None),
        Err(env::VarError::NotUnicode(_)) => Err(format!("{name} is not valid UTF-8")),
    };
    let Some(text) = of(TOKEN)? else { return Ok(None) };
    let token = text.parse().map_err(|_| format!("invalid {TOKEN}: expected a number, got '{}'", one_line(&text)))?;
    Ok(Some(Fence { token, lock: of(LOCK)? }))
}

/// One call of one node, which keeps its result. It hides the call's types, so that the retry loop is compiled once.
type Attempt<'a> = dyn FnMut(&Client, &mut dyn FnMut() -> bool) -> Result<(), CallError> + 'a;

/// What is known of a call that the user gave up; `doubted` if an attempt may have had its effect.
fn interrupted(request: Option<&str>, doubted: bool) -> Failed {
    match request {
        Some(request) if doubted => Failed::new(
            Status::Unknown,
            format!("outcome unknown: interrupted; the write is applied at most once; check with 'outcome {request}'"),
        ),
        Some(_) => Failed::new(Status::Unavailable, "interrupted; nothing was written"),
        None => Failed::new(Status::Unavailable, "interrupted before a node responded"),
    }
}

/// A failed attempt of a call; `doubted` if an earlier one may have had its effect.
fn judge(error: &CallError, write: bool, doubted: bool) -> Verdict {
    let in_doubt = if write { Verdict::Doubt } else { Verdict::Nothing };
    let fault = match error {
        CallError::Arguments(_) => return Verdict::Final,
        // The second one speaks TLS only, and has not read the call.
        CallError::Unreachable(_) | CallError::NoAnswer(Error::Tls(_)) => return Verdict::Nothing,
        CallError::Status(429 | 503) => return Verdict::Nothing,
        CallError::Status(401 | 403) => return if doubted { Verdict::Doubt } else { Verdict::Final },
        CallError::NoAnswer(_) | CallError::Garbled(_) | CallError::Status(_) => return in_doubt,
        CallError::Fault(fault) => fault,
    };
    match FaultKind::of_code(fault.code) {
        Some(UNAVAILABLE) => Verdict::Nothing,
        Some(OTHER_CLUSTER) => Verdict::OtherCluster,
        Some(UNKNOWN | STOPPED) => in_doubt,
        // A restart has forgotten the request id too: sent again, the write would be done in the new life.
        Some(RESTARTED) if write => Verdict::Final,
        Some(RESTARTED) => Verdict::Nothing,
        // The write was applied, and no node has its result.
        Some(RESULT_EVICTED) => Verdict::Final,
        kind if doubted && !kind.is_some_and(|kind| SETTLED.contains(&kind)) => Verdict::Doubt,
        _ => Verdict::Final,
    }
}

/// Only nodes of another cluster answer. Their refusal says nothing about an earlier attempt that is in `doubt`.
fn replaced(foreign: Failed, doubt: Option<Failed>) -> Failed {
    let cause = foreign.text.split("; ").next().unwrap_or_default();
    let what = format!("only another cluster responds ({cause})");
    match doubt {
        None => Failed { text: format!("{what}; nothing was done"), ..foreign },
        Some(doubt) => {
            let text = format!("outcome unknown: the former cluster may have applied the write, and now {what}");
            Failed { status: Status::Unknown, text, ..doubt }
        }
    }
}

/// No node could tell how a write ended.
fn in_doubt(first: Failed, request: &str) -> Failed {
    // What the node says of the outcome and of what to do is said better here.
    let cause = first.text.replacen("outcome unknown: ", "", 1);
    let cause = cause.split("; ").next().unwrap_or_default();
    // Only the node knows that it is cut off.
    let heal = first.text.split("; ").skip(1).find(|clause| clause.contains("'heal'"));
    let heal = heal.map_or_else(String::new, |advice| format!("; {advice}"));
    let text = format!(
        "outcome unknown: {cause}; retries with the same request ID were inconclusive; the write is applied at most \
         once; check with 'outcome {request}' once a majority is reachable{heal}"
    );
    Failed { status: Status::Unknown, text, ..first }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_in_doubt_stays_in_doubt_when_another_cluster_answers() {
        let failed = |kind: FaultKind| Failed::of(Port::new(1).unwrap(), &CallError::Fault(kind.fault("why")));
        let definite = replaced(failed(OTHER_CLUSTER), None);
        assert_eq!((definite.status, definite.code), (Status::Refused, Some(OTHER_CLUSTER.code)));
        let indefinite = replaced(failed(OTHER_CLUSTER), Some(failed(UNKNOWN)));
        assert_eq!((indefinite.status, indefinite.code), (Status::Unknown, Some(UNKNOWN.code)));
    }

    #[test]
    fn a_write_in_doubt_keeps_the_advice_to_heal() {
        let fault = UNKNOWN.fault("no response; retry; 1 is cut off from 2: 'heal' the partition");
        let failed = in_doubt(Failed::of(Port::new(1).unwrap(), &CallError::Fault(fault)), "me/1");
        assert!(failed.text.ends_with("reachable; 1 is cut off from 2: 'heal' the partition"), "{failed:?}");
    }

    #[test]
    fn evicted_result_is_not_retried() {
        let error = CallError::Fault(RESULT_EVICTED.fault("applied"));
        for doubted in [false, true] {
            assert!(matches!(judge(&error, true, doubted), Verdict::Final), "{doubted}");
        }
        assert_eq!(Failed::of(Port::new(1).unwrap(), &error).status, Status::Unknown);
    }
}
