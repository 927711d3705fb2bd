//! What a client knows of the nodes: their addresses, which of them serve, and where a call starts. All clones, threads
//! and guards of a client share it.
//!
//! A *probe* is a linearizable read of the member list, in a background thread. It succeeds only at a member that
//! reaches a majority, and its result keeps the addresses current. A node has at most one probe at a time, however many
//! calls wait for it.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use synod_api::calls::ReadOptions;
use synod_api::cluster::{Member, MembersAnswer};
use synod_api::types::NodeId;

use crate::failover::Effect;
use crate::monitored::Monitored;
use crate::multicall::Queue;
use crate::node::{CallError, Client, UNIX};

/// A cheap linearizable read that every user may make.
pub(crate) const PROBE: &str = "cluster.members";
const PROBE_DEADLINE_MS: u32 = 2000;
/// The interval between reads of the member list, while calls are made and while none are.
const BUSY_REFRESH: Duration = Duration::from_millis(500);
const IDLE_REFRESH: Duration = Duration::from_secs(3);
/// The pause after a probe with rejected credentials, because nodes block an address that keeps sending a wrong secret.
const REJECTED_PAUSE: Duration = Duration::from_secs(60);

/// An address at which the cluster can be called.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// The node ID reported in this endpoint's responses and failures.
    pub node: NodeId,
    /// The client of the address.
    pub client: Client,
    /// The shell's pings of the node.
    pub monitor: Option<Monitored>,
    /// Whether the address may lead to another node later, as that of a load balancer does. Such an endpoint is never
    /// dropped, and a call is retried until its deadline even if all addresses refuse connections.
    pub may_return: bool,
}

/// An endpoint with the state of its probe, and its queued calls.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) endpoint: Endpoint,
    probe: Arc<Mutex<Probe>>,
    queues: [Arc<Queue>; 3],
}

#[derive(Debug, Default)]
struct Probe {
    is_running: bool,
    is_rejected: bool,
    ended_at: Option<Instant>,
    served_at: Option<Instant>,
    /// The start of the first probe after the last successful one.
    unserved_since: Option<Instant>,
}

/// Creates the client of a newly discovered member; `None` if it cannot be used.
type Connect = dyn Fn(&Member) -> Option<Client> + Send + Sync;

#[derive(Default)]
pub(crate) struct Endpoints {
    state: Mutex<State>,
    /// Set if the endpoints follow the membership.
    connect: OnceLock<Box<Connect>>,
}

#[derive(Debug, Default)]
struct State {
    nodes: Arc<[Arc<Node>]>,
    /// The index of the node at which calls start.
    preferred: usize,
    refreshed_at: Option<Instant>,
}

impl Node {
    /// Whether both are the same endpoint, possibly from different versions of the list.
    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.probe, &other.probe)
    }

    pub(crate) const fn queue(&self, effect: Effect) -> &Arc<Queue> {
        match effect {
            Effect::Read => &self.queues[0],
            Effect::Proposal => &self.queues[1],
            Effect::Write | Effect::Unrepeatable => &self.queues[2],
        }
    }

    pub(crate) fn unserved_since(&self) -> Option<Instant> {
        self.probe.lock().unserved_since
    }
}

impl State {
    fn set(&mut self, endpoints: Vec<Endpoint>) {
        let old = std::mem::take(&mut self.nodes);
        let mut nodes = Vec::new();
        for endpoint in endpoints {
            let key = (endpoint.node, endpoint.client.address());
            let is_same = |node: &Arc<Node>| (node.endpoint.node, node.endpoint.client.address()) == key;
            if !nodes.iter().any(is_same) {
                let kept = old.iter().find(|node| is_same(node)).map(|node| (node.probe.clone(), node.queues.clone()));
                let (probe, queues) = kept.unwrap_or_default();
                nodes.push(Arc::new(Node { endpoint, probe, queues }));
            }
        }
        self.nodes = nodes.into();
        self.preferred = old.get(self.preferred).and_then(|node| self.index_of(node)).unwrap_or(0);
    }

    fn index_of(&self, node: &Node) -> Option<usize> {
        self.nodes.iter().position(|other| other.is(node))
    }
}

impl Endpoints {
    pub(crate) fn set(&self, endpoints: Vec<Endpoint>) {
        self.state.lock().set(endpoints);
    }

    pub(crate) fn all(&self) -> Arc<[Arc<Node>]> {
        Arc::clone(&self.state.lock().nodes)
    }

    /// Whether to wait for nodes that are all down. A lab's nodes stay down until the user starts them.
    pub(crate) fn may_return(&self) -> bool {
        self.connect.get().is_some() || self.all().iter().any(|node| node.endpoint.may_return)
    }

    /// The node at which the next call starts. The shell's pings may have found the preferred one hung.
    pub(crate) fn preferred(&self) -> Option<Arc<Node>> {
        let state = self.state.lock();
        let mut nodes = state.nodes.iter().cycle().skip(state.preferred).take(state.nodes.len());
        let responsive = nodes.find(|node| !node.endpoint.monitor.as_ref().is_some_and(Monitored::is_hung));
        responsive.or_else(|| state.nodes.get(state.preferred)).cloned()
    }

    pub(crate) fn prefer(&self, node: &Node) {
        let mut state = self.state.lock();
        state.preferred = state.index_of(node).unwrap_or(state.preferred);
    }

    /// Returns the node to try after a failed one: `better`, or else the next. Later calls avoid the failed node too.
    pub(crate) fn skip(&self, failed: &Node, better: Option<&Node>) -> Option<Arc<Node>> {
        let mut state = self.state.lock();
        let failed = state.index_of(failed);
        let next = failed.map_or(state.preferred, |index| (index + 1) % state.nodes.len());
        let next = better.and_then(|node| state.index_of(node)).unwrap_or(next);
        if failed == Some(state.preferred) {
            state.preferred = next;
        }
        state.nodes.get(next).cloned()
    }

    /// A node that has served a probe while `node` has not, and when it did.
    pub(crate) fn healthier_than(&self, node: &Node) -> Option<(Arc<Node>, Instant)> {
        let since = node.unserved_since()?;
        let served = |other: &Arc<Node>| Some((Arc::clone(other), other.probe.lock().served_at?));
        self.all()
            .iter()
            .filter(|other| !other.is(node))
            .filter_map(served)
            .filter(|(_, at)| *at > since)
            .max_by_key(|(_, at)| *at)
    }

    /// Probes a node, at most once per `pause`. If it has not served for half that time, probes the others too.
    pub(crate) fn check(self: &Arc<Self>, node: &Node, pause: Duration) {
        if node.unserved_since().is_some_and(|since| since.elapsed() >= pause / 2) {
            self.all().iter().for_each(|other| self.probe(other, pause));
        }
        self.probe(node, pause);
    }

    fn probe(self: &Arc<Self>, node: &Node, pause: Duration) {
        let mut probe = node.probe.lock();
        let pause = if probe.is_rejected { REJECTED_PAUSE } else { pause };
        if probe.is_running || probe.ended_at.is_some_and(|at| at.elapsed() < pause) {
            return;
        }
        let (client, shared, endpoints) = (node.endpoint.client.clone(), Arc::clone(&node.probe), Arc::downgrade(self));
        let run = move || {
            let options = ReadOptions { deadline_ms: Some(PROBE_DEADLINE_MS), ..ReadOptions::default() };
            let result = client.call_while::<_, MembersAnswer>(PROBE, &(options,), || endpoints.strong_count() > 0);
            if let (Ok(answer), Some(endpoints)) = (&result, endpoints.upgrade()) {
                endpoints.set_members(&answer.members);
            }
            let (mut probe, now) = (shared.lock(), Some(Instant::now()));
            (probe.is_running, probe.ended_at) = (false, now);
            probe.is_rejected = matches!(result, Err(CallError::Status(401 | 403 | 429)));
            if result.is_ok() {
                (probe.served_at, probe.unserved_since) = (now, None);
            }
        };
        if thread::Builder::new().name("synod probe".to_owned()).spawn(run).is_ok() {
            probe.is_running = true;
            probe.unserved_since.get_or_insert_with(Instant::now);
        }
    }

    /// Keeps the endpoints current from now on, also while no call is made.
    pub(crate) fn follow_members(self: &Arc<Self>, connect: Box<Connect>) {
        if self.connect.set(connect).is_err() {
            return;
        }
        self.state.lock().refreshed_at = Some(Instant::now());
        let endpoints = Arc::downgrade(self);
        // If the thread cannot start, calls still refresh the list.
        _ = thread::Builder::new().name("synod members".to_owned()).spawn(move || {
            loop {
                thread::sleep(IDLE_REFRESH);
                let Some(endpoints) = endpoints.upgrade() else { return };
                let Some(node) = endpoints.preferred() else { continue };
                endpoints.check(&node, BUSY_REFRESH);
            }
        });
    }

    /// Records that a node has served a call, and reads the member list there if that is due.
    pub(crate) fn on_served(self: &Arc<Self>, node: &Node, is_failover: bool) {
        if is_failover {
            self.prefer(node);
        }
        let mut state = self.state.lock();
        if state.refreshed_at.is_some_and(|at| is_failover || at.elapsed() >= BUSY_REFRESH) {
            state.refreshed_at = Some(Instant::now());
            drop(state);
            self.probe(node, Duration::ZERO);
        }
    }

    /// Adds the new members, and drops the former ones.
    pub(crate) fn set_members(&self, members: &[Member]) {
        let Some(connect) = self.connect.get().filter(|_| !members.is_empty()) else { return };
        let is_given = |endpoint: &Endpoint| endpoint.may_return || endpoint.client.address().starts_with(UNIX);
        let leads_to = |endpoint: &Endpoint, member: &Member| {
            endpoint.client.address() == member.address || is_given(endpoint) && endpoint.node == member.node
        };
        let mut state = self.state.lock();
        let mut endpoints: Vec<Endpoint> = state.nodes.iter().map(|node| node.endpoint.clone()).collect();
        endpoints.retain(|endpoint| is_given(endpoint) || members.iter().any(|member| leads_to(endpoint, member)));
        for member in members {
            if !endpoints.iter().any(|endpoint| leads_to(endpoint, member)) {
                let endpoint = |client| Endpoint { node: member.node, client, monitor: None, may_return: false };
                endpoints.extend(connect(member).map(endpoint));
            }
        }
        state.set(endpoints);
    }
}

impl fmt::Debug for Endpoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all().iter().map(|node| node.endpoint.client.address())).finish()
    }
}
