//! The shell's service calls. They go through the client library's [`Failover`], and add a spinner, Ctrl-C, and messages that
//! name the shell's commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::{ReadOptions, WriteOptions};
use synod::protocol::types::NodeId;
use synod::rpc::client::{Calling, Client};
use synod_client::environment::{self, Fence};
pub(crate) use synod_client::environment::{LOCK, TOKEN};
pub(crate) use synod_client::failover::ATTEMPT;
use synod_client::failover::{Attempt, Effect, Failover, Failure, KeepWaiting, Pinned, RESPONSE_TIMEOUT, Response};

use crate::cluster::failed::Failed;
use crate::cluster::wait::Wait;
use crate::cluster::{Cluster, ClusterError};
use crate::port::{Port, listed};
use crate::status::Status;

/// A client of the whole cluster.
#[derive(Debug)]
pub(crate) struct Caller {
    failover: Failover,
    /// The lock under which this process runs.
    fence: Option<Fence>,
    /// The flag that cancels the calls, such as that of Ctrl-C.
    interrupted: Option<Arc<AtomicBool>>,
    shows_spinner: bool,
}

/// A response, and the node that it came from.
#[derive(Debug)]
pub(crate) struct Answered<T> {
    pub(crate) node: Port,
    pub(crate) answer: T,
}

impl Caller {
    /// A caller with a random name. Its writes carry the fencing token of the environment, if there is one.
    pub(crate) fn new(cluster: &Cluster) -> Result<Self, ClusterError> {
        let fence = environment::fence().map_err(ClusterError::NotOurs)?;
        let mut failover = Failover::new("shell").map_err(ClusterError::NotOurs)?;
        failover.prefers_first = cluster.socket().is_some();
        let mut caller = Self { failover, fence, interrupted: None, shows_spinner: false };
        caller.switch_to(cluster);
        Ok(caller)
    }

    /// Shows a spinner during calls, and lets Ctrl-C cancel the calls: see [`Wait`]. Callers made by [`Self::fork`] do
    /// not inherit this setting.
    pub(crate) fn until(self, interrupted: &Arc<AtomicBool>) -> Self {
        Self { shows_spinner: true, ..self.cancel_on(interrupted) }
    }

    /// Like [`Self::until`], without the spinner.
    pub(crate) fn cancel_on(self, flag: &Arc<AtomicBool>) -> Self {
        Self { interrupted: Some(flag.clone()), shows_spinner: false, ..self }
    }

    /// Gives these calls one time limit together, instead of a deadline each. They are retried even if all nodes are down.
    pub(crate) fn waiting<T>(&mut self, limit: Duration, calls: impl FnOnce(&mut Self) -> T) -> T {
        let outer = self.failover.wait.replace((Instant::now(), limit));
        let result = calls(self);
        self.failover.wait = outer;
        result
    }

    /// The addresses at which it calls the cluster, including those of members that it has discovered.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.failover.addresses()
    }

    /// Updates the endpoints after a membership change.
    pub(crate) fn update_endpoints(&self, cluster: &Cluster) {
        self.failover.set_endpoints(cluster.endpoints());
    }

    /// Switches to another cluster. Callers forked earlier still expect the old cluster, so the new one refuses their
    /// calls.
    pub(crate) fn switch_to(&mut self, cluster: &Cluster) {
        self.failover.detach();
        self.update_endpoints(cluster);
        // In a lab, the background reads would appear in the traces.
        if cluster.routes.is_production {
            let calling = Calling { timeout: RESPONSE_TIMEOUT, ..cluster.calling.clone() };
            let expected = Arc::clone(&cluster.expected);
            self.failover.follow_members(&[], move |member| {
                Port::new(member.node.number()).map(|_| Client::expecting(&member.address, &calling, &expected))
            });
        }
    }

    /// Whether this process runs under a lock.
    pub(crate) const fn is_fenced(&self) -> bool {
        self.fence.is_some()
    }

    /// A second caller, for concurrent calls. Its writes carry no fencing token, because it manages locks itself.
    pub(crate) fn fork(&mut self) -> Self {
        Self { failover: self.failover.fork(), fence: None, interrupted: None, shows_spinner: false }
    }

    pub(crate) fn name(&self) -> &str {
        self.failover.name()
    }

    /// Reads from any node.
    pub(crate) fn read<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl Fn(ReadOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        self.run(Effect::Read, |failover, wait| failover.read(method, params, wait))
    }

    /// Like [`Self::read`], for a method without options.
    pub(crate) fn ask<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: &P,
    ) -> Result<Answered<T>, Failed> {
        self.run(Effect::Read, |failover, wait| failover.call(method, |_| params, Effect::Read, ATTEMPT, wait))
    }

    /// Makes a write that is applied exactly once. `attempt` is the time limit at each node.
    pub(crate) fn write_within<P: Serialize, T: DeserializeOwned>(
        &mut self,
        attempt: Duration,
        method: &str,
        params: impl Fn(WriteOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        self.run(Effect::Write, |failover, wait| failover.write(method, params, attempt, wait))
    }

    /// Writes exactly once.
    pub(crate) fn write<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl Fn(WriteOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        self.write_within(ATTEMPT, method, params)
    }

    /// Like [`Self::write`], with the fencing token, for writes to keys and files.
    pub(crate) fn write_fenced<P: Serialize, T: DeserializeOwned>(
        &mut self,
        method: &str,
        params: impl Fn(WriteOptions) -> P,
    ) -> Result<Answered<T>, Failed> {
        let (token, lock) = self.fence.clone().map_or((None, None), |fence| (Some(fence.token), fence.lock));
        self.write(method, |options| params(WriteOptions { token, lock: lock.clone(), ..options }))
    }

    /// See [`Failover::find_current_node`].
    pub(crate) fn find_current_node(&mut self) -> Result<(), Failed> {
        let mut keep_waiting = self.keep_waiting();
        let found = self.failover.find_current_node(&mut keep_waiting);
        found.map_err(|failure| self.explain(failure, Effect::Read))
    }

    /// Runs `calls` pinned to this node, if one is given.
    pub(crate) fn on<T>(
        &mut self,
        port: Option<Port>,
        calls: impl FnOnce(&mut Self) -> Result<T, Failed>,
    ) -> Result<T, Failed> {
        let pinned = self.pin(port)?;
        let result = calls(self);
        self.unpin(pinned);
        result
    }

    /// Sends all calls to this node, if one is given, until [`Self::unpin`].
    pub(crate) fn pin(&mut self, port: Option<Port>) -> Result<Option<Pinned>, Failed> {
        let Some(port) = port else { return Ok(None) };
        self.failover.pin(port.node()).map(Some).ok_or_else(|| Failed::unknown_node(port, &self.ports()))
    }

    pub(crate) fn unpin(&mut self, pinned: Option<Pinned>) {
        if let Some(pinned) = pinned {
            self.failover.unpin(pinned);
        }
    }

    fn run<T>(
        &mut self,
        effect: Effect,
        call: impl FnOnce(&mut Failover, KeepWaiting<'_>) -> Response<T>,
    ) -> Result<Answered<T>, Failed> {
        let mut keep_waiting = self.keep_waiting();
        let response = call(&mut self.failover, &mut keep_waiting);
        let (node, answer) = response.map_err(|failure| self.explain(failure, effect))?;
        Ok(Answered { node: port_of(node), answer })
    }

    fn keep_waiting(&self) -> impl FnMut(NodeId) -> bool + use<> {
        let flag = self.interrupted.clone().unwrap_or_default();
        let mut spinner = self.shows_spinner.then(|| Wait::until(&flag));
        move |node| match &mut spinner {
            Some(wait) => wait.keep_waiting(port_of(node)),
            None => !flag.load(Ordering::Relaxed),
        }
    }

    fn ports(&self) -> Vec<Port> {
        let mut ports = Vec::new();
        for port in self.failover.nodes().into_iter().map(port_of) {
            ports.extend((!ports.contains(&port)).then_some(port));
        }
        ports
    }

    fn explain(&self, failure: Failure, effect: Effect) -> Failed {
        let failed = |Attempt { node, error, .. }| Failed::of(port_of(node), &error);
        let request = (effect == Effect::Write).then(|| self.failover.request());
        match failure {
            Failure::Final(attempt) | Failure::Unavailable(attempt) => failed(attempt),
            Failure::Unreachable(attempt) => unreachable(&self.ports(), attempt, effect),
            Failure::InDoubt(attempt) => in_doubt(failed(attempt), &request.unwrap_or_default()),
            Failure::Replaced { refusal, in_doubt } => foreign_only(failed(refusal), in_doubt.map(|it| failed(*it))),
            Failure::Interrupted { is_in_doubt } => interrupted(request.as_deref(), is_in_doubt),
        }
    }
}

fn port_of(node: NodeId) -> Port {
    Port::new(node.number()).expect("the cluster names each endpoint by a port")
}

fn unreachable(ports: &[Port], attempt: Option<Attempt>, effect: Effect) -> Failed {
    let cause = attempt.map(|Attempt { node, error, .. }| format!(" (node {node}: {error})")).unwrap_or_default();
    let first = ports.first().map_or_else(|| "<port>".to_owned(), Port::to_string);
    let (what, them) = match ports {
        [only] => (format!("node {only} is not reachable"), "it"),
        _ => (format!("none of the nodes {} is reachable", listed(ports)), "them"),
    };
    let text = format!(
        "unavailable: {what}{cause}; nothing was {}; start {them} ('start {first}') and retry",
        if effect == Effect::Write { "written" } else { "read" }
    );
    Failed::new(Status::Unavailable, text)
}

/// The failure of an interrupted call. `is_in_doubt` is set if an attempt may have taken effect.
fn interrupted(request: Option<&str>, is_in_doubt: bool) -> Failed {
    match request {
        Some(request) if is_in_doubt => Failed::new(
            Status::Unknown,
            format!("outcome unknown: interrupted; the write is applied at most once; check with 'outcome {request}'"),
        ),
        Some(_) => Failed::new(Status::Unavailable, "interrupted; nothing was written"),
        None => Failed::new(Status::Unavailable, "interrupted before a node responded"),
    }
}

/// The failure when only nodes of another cluster respond. If `doubt` holds an earlier attempt with an unknown outcome,
/// the outcome stays unknown.
fn foreign_only(foreign: Failed, doubt: Option<Failed>) -> Failed {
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

/// The failure of a write whose outcome no node could confirm.
fn in_doubt(first: Failed, request: &str) -> Failed {
    // The node's own verdict and advice are replaced by more specific ones.
    let cause = first.text.replacen("outcome unknown: ", "", 1);
    let cause = cause.split("; ").next().unwrap_or_default();
    // Keep the node's advice about healing, because only the node knows that its links are cut.
    let heal = first.text.split("; ").skip(1).find(|clause| clause.contains("'heal'"));
    let heal = heal.map_or_else(String::new, |advice| format!("; {advice}"));
    let text = format!(
        "outcome unknown: {cause}; the write is applied at most once; check with 'outcome {request}' once a \
         majority is reachable{heal}"
    );
    Failed { status: Status::Unknown, text, ..first }
}

#[cfg(test)]
mod tests {
    use synod::protocol::faults::{FaultKind, OTHER_CLUSTER, UNKNOWN};
    use synod::rpc::client::CallError;

    use super::*;

    #[test]
    fn indefinite_write_stays_indefinite_when_another_cluster_responds() {
        let failed = |kind: FaultKind| Failed::of(Port::new(1).unwrap(), &CallError::Fault(kind.fault("why")));
        let definite = foreign_only(failed(OTHER_CLUSTER), None);
        assert_eq!((definite.status, definite.code), (Status::Refused, Some(OTHER_CLUSTER.code)));
        let indefinite = foreign_only(failed(OTHER_CLUSTER), Some(failed(UNKNOWN)));
        assert_eq!((indefinite.status, indefinite.code), (Status::Unknown, Some(UNKNOWN.code)));
    }

    #[test]
    fn indefinite_write_keeps_the_advice_to_heal() {
        let fault = UNKNOWN.fault("no response; retry; 1 is cut off from 2: 'heal' the partition");
        let failed = in_doubt(Failed::of(Port::new(1).unwrap(), &CallError::Fault(fault)), "me/1");
        assert!(failed.text.ends_with("reachable; 1 is cut off from 2: 'heal' the partition"), "{failed:?}");
    }
}
