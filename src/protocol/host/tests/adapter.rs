//! A cluster of complete hosts with contact lists, on a network on which a node reaches only the addresses that it knows.

use rand::RngExt;

use super::*;
use crate::log::members::Change;
use crate::recovery::StartContext;
use crate::service::command::{Action, Command};
use crate::testing::cluster::{Adapter, Cluster, Envelope};

pub(super) type HostCluster = Cluster<HostAdapter>;

#[derive(Default)]
pub(super) struct HostAdapter {
    /// The arguments of each node: whether it has `--new`, and its contacts.
    arguments: BTreeMap<NodeId, (bool, Members)>,
    /// The results of calls.
    pub(super) results: BTreeMap<RequestId, ClientResult>,
    /// The minimum one-way delay, and the maximum random extra delay, in ticks.
    pub(super) delay: (u64, u64),
    /// The probability that a message is lost. The same probability applies to a duplicate that arrives much later.
    pub(super) faults: f64,
    /// A filter: the network drops every message for which it returns `true`.
    pub(super) is_lost: Option<fn(&Message) -> bool>,
    pub(super) eventual: Option<eventual::Options>,
    pub(super) is_lab: bool,
}

impl HostAdapter {
    pub(super) fn lab() -> Self {
        Self { is_lab: true, ..Self::default() }
    }
}

impl Adapter for HostAdapter {
    type Node = Host;

    fn start(cluster: &mut HostCluster, id: NodeId) {
        let (is_new, contacts) = cluster.adapter.arguments[&id].clone();
        let disk = cluster.disks.entry(id).or_insert_with(Durable::empty);
        let context = StartContext { is_new, joins: !contacts.contains(id), random: cluster.rng.random(), progress: 0 };
        disk.begin(context).iter().for_each(|record| disk.apply(record));
        if is_new {
            // The server saves the initial members when it starts with `--new`.
            disk.recovery.cluster.cluster.initial.get_or_insert_with(|| contacts.clone());
        }
        let eventual = cluster.adapter.eventual;
        let registry = registry::Options { register: Some(Default::default()), eventual, ..Default::default() };
        let (paxos, strong) = (paxos::Options::default().for_service(), Some(strong::Options::default().for_service()));
        let options = Options { lab: cluster.adapter.is_lab, paxos, strong, registry, started_ms: 0 };
        cluster.nodes.insert(id, Host::new(id, contacts, options, disk.clone(), cluster.rng.random()));
        cluster.step(id, Host::save_directory_status);
    }

    fn send(cluster: &mut HostCluster, mut envelope: Envelope) {
        let (from, to) = (envelope.sender.from, envelope.to);
        let Self { delay, faults, is_lost, .. } = cluster.adapter;
        if is_lost.is_some_and(|is_lost| is_lost(&envelope.message)) {
            return;
        }
        envelope.sender.generation = Some(cluster.nodes[&from].generation());
        if to == from {
            return cluster.in_flight.push_front(Envelope { due: 0, ..envelope });
        }
        envelope.sender.identity = Some(cluster.nodes[&from].identity().clone());
        let is_reachable = cluster.take_caller(to) || cluster.nodes[&from].addresses().unwrap().contains_key(&to);
        let is_sent_once = matches!(&envelope.message, Message::Strong(call) if call.is_sent_once());
        let due = cluster.now + delay.0 + cluster.rng.random_range(0..=delay.1);
        for (due, chance) in [(due, 1.0 - faults), (due + 200, if is_sent_once { 0.0 } else { faults })] {
            if is_reachable && cluster.rng.random_bool(chance) {
                cluster.send(Envelope { due, ..envelope.clone() });
            }
        }
    }

    fn notify(cluster: &mut HostCluster, _: NodeId, event: Event) {
        if let Event::Done { request, done } = event {
            cluster.adapter.results.insert(request, done);
        }
    }

    fn tick(cluster: &mut HostCluster) {
        cluster.deliver_due();
        cluster.now += 1;
        // The transport gives up at once on a peer that is down or cut off.
        let running: BTreeSet<NodeId> = cluster.nodes.keys().copied().collect();
        for (&id, host) in &mut cluster.nodes {
            let is_cut = |peer| cluster.cuts.contains(&(id, peer)) || cluster.cuts.contains(&(peer, id));
            host.set_unreachable(|peer| !running.contains(&peer) || is_cut(peer));
        }
        cluster.tick_nodes();
        cluster.deliver_due();
    }
}

impl HostCluster {
    /// Bootstraps these members.
    pub(super) fn of(members: &[u32], seed: u64) -> Self {
        let mut cluster = Self::empty(seed);
        members.iter().for_each(|id| cluster.boot(*id, members));
        cluster.init(members[0]);
        cluster.until("bootstrap", |cluster| members.iter().all(|id| cluster.host(*id).cluster().id.is_some()));
        cluster
    }

    pub(super) fn empty(seed: u64) -> Self {
        Self::new(HostAdapter::default(), [], seed)
    }

    pub(super) fn host(&self, id: u32) -> &Host {
        &self.nodes[&node(id)]
    }

    pub(super) fn log(&self, id: u32) -> &Log {
        self.host(id).log().unwrap()
    }

    /// Starts a node. If the node is not in its own contact list, it starts as a joining node.
    pub(super) fn boot(&mut self, id: u32, contacts: &[u32]) {
        self.boot_as(false, id, contacts);
    }

    /// As `boot`, with or without `--new`.
    pub(super) fn boot_as(&mut self, is_new: bool, id: u32, contacts: &[u32]) {
        self.adapter.arguments.insert(node(id), (is_new, Members::new(contacts.iter().copied().map(node)).unwrap()));
        self.start(node(id));
    }

    /// The operator's `synod init` at this node.
    pub(super) fn init(&mut self, id: u32) {
        self.step(node(id), |host, _| host.request_init(1000));
    }

    pub(super) fn stop(&mut self, ids: &[u32]) {
        ids.iter().for_each(|id| self.crash(node(*id)));
    }

    pub(super) fn wipe(&mut self, id: u32) {
        self.replace_disk(node(id), Durable::empty());
    }

    /// Corrupts entries of a stopped node.
    pub(super) fn corrupt(&mut self, id: u32, slots: std::ops::RangeInclusive<u64>) {
        let (log, (first, through)) = (&mut self.disk_mut(node(id)).log, slots.into_inner());
        let (hash, rest) = (log.entries.hash_at(through).unwrap(), log.entries.page(through, usize::MAX, usize::MAX));
        log.entries.truncate(first - 1);
        (log.committed, log.gaps) = (first - 1, [crate::log::state::Gap { through, hash, rest }].into());
    }

    pub(super) fn until(&mut self, what: &str, mut is_done: impl FnMut(&Self) -> bool) {
        for _ in 0..6000 {
            if is_done(self) {
                return;
            }
            self.run(1);
        }
        let states: Vec<_> =
            self.nodes.iter().map(|(id, host)| (id, host.cluster().to_string(), host.recovery_status())).collect();
        panic!("no {what}: {states:?}");
    }

    /// Whether a node votes in all protocols.
    pub(super) fn votes(&self, id: u32) -> bool {
        self.nodes.contains_key(&node(id)) && self.log(id).votes() && self.host(id).recovery_status().waits.is_empty()
    }

    /// Starts a call, and returns its number.
    pub(super) fn ask(&mut self, id: u32, ask: impl Into<ClientRequest>) -> RequestId {
        let request = self.next_request();
        self.step(node(id), |host, out| _ = host.ask(request, ask.into(), 1000, out));
        request
    }

    pub(super) fn call(&mut self, id: u32, ask: impl Into<ClientRequest>) -> ClientResult {
        let request = self.ask(id, ask);
        self.until("result", |cluster| cluster.adapter.results.contains_key(&request));
        self.adapter.results[&request].clone()
    }

    /// Whether a write through this node is acknowledged.
    pub(super) fn put(&mut self, id: u32, value: &str) -> bool {
        let action = Action::KvPut { key: "k", value, fence: None };
        let command = Command { request: None, time_ms: 0, author: id, action }.encode();
        self.call(id, ClientRequest::Command { command, keyed: false }).applied().is_ok()
    }

    /// Starts an empty node with one contact, and adds it.
    pub(super) fn add(&mut self, id: u32, contact: u32) {
        self.boot(id, &[contact]);
        self.call(contact, ClientRequest::Change(Change::Add { node: node(id), address: "".into() }))
            .applied()
            .unwrap();
    }

    pub(super) fn remove(&mut self, id: u32, by: u32) {
        self.call(by, ClientRequest::Change(Change::Remove { node: node(id) })).applied().unwrap();
    }
}
