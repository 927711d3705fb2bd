//! A cluster of real [`Host`]s in which only the script delivers messages.
//!
//! After every step it checks that a node's state equals the state on its disk, and that no two nodes consider different
//! values chosen; so every script checks this too.

use std::collections::BTreeMap;

use super::format;
use crate::durable::{Durable, InstanceState};
use crate::host::{self, Host};
use crate::paxos::{Message, Options};
use crate::quorum::Members;
use crate::recovery;
use crate::testing::cluster::{Adapter, Cluster, Envelope, members};
use crate::types::{Instance, NodeId, Value};
use crate::{Event, Message as HostMessage, Out, Record};

pub(super) type PaxosCluster = Cluster<PaxosAdapter>;

pub(super) struct PaxosAdapter {
    members: Members,
    options: Options,
    seed: u64,
    /// Whether Learn is delivered; most scripts do not need it.
    pub(super) sends_learn: bool,
    /// The number of effects of the last step.
    pub(super) effects: usize,
    /// The first value that any node considered chosen, by generation and instance.
    chosen: BTreeMap<(u64, Instance), Value>,
}

impl PaxosCluster {
    pub(super) fn of(count: u32, options: Options, seed: u64) -> Self {
        let (members, chosen) = (members(count), BTreeMap::new());
        let adapter = PaxosAdapter { members: members.clone(), options, seed, sends_learn: false, effects: 0, chosen };
        let mut cluster = Self::new(adapter, [], seed);
        for id in members.iter() {
            cluster.replace_disk(id, Durable::empty());
            cluster.write(id, Record::Recovery(recovery::state::Record::Found), true);
            cluster.start(id);
        }
        cluster
    }
}

impl Adapter for PaxosAdapter {
    type Node = Host;

    fn start(cluster: &mut PaxosCluster, id: NodeId) {
        let Self { members, options, seed, .. } = &cluster.adapter;
        let seed = *seed ^ u64::from(id.number()) << 8 ^ cluster.starts[&id];
        let options = host::Options { lab: true, paxos: *options, ..Default::default() };
        let host = Host::new(id, members.clone(), options, cluster.read(id), seed);
        cluster.nodes.insert(id, host);
    }

    fn end_step(cluster: &mut PaxosCluster, id: NodeId, mut out: Out) {
        let effects: Vec<_> = out.drain().collect();
        cluster.adapter.effects = effects.len();
        cluster.execute(id, effects);
        let Some(host) = cluster.nodes.get(&id) else { return cluster.print(&format!("{id} crashes")) };
        host.paxos().check_invariants();
        let Durable { generation, instances, decided, .. } = cluster.read(id);
        let mut live = host.paxos().instances().clone();
        live.retain(|_, remembered| *remembered != InstanceState::default());
        assert_eq!(live, instances, "{id}: the state differs from the disk");
        assert_eq!((host.generation(), host.paxos().decided_count()), (generation, decided.len()), "{id}");
    }

    fn save(cluster: &mut PaxosCluster, id: NodeId, record: Record, sync: bool) {
        cluster.print(&format!("{id} {} {}", if sync { "saves" } else { "notes" }, format::record(&record)));
        cluster.write(id, record, sync);
    }

    fn send(cluster: &mut PaxosCluster, mut envelope: Envelope) {
        if matches!(envelope.message, HostMessage::Paxos(Message::Learn(_))) && !cluster.adapter.sends_learn {
            return;
        }
        envelope.sender.generation = Some(cluster.nodes[&envelope.sender.from].generation());
        cluster.print(&format::envelope(&envelope));
        if envelope.to != NodeId::GUEST {
            cluster.send(envelope);
        }
    }

    fn notify(cluster: &mut PaxosCluster, id: NodeId, event: Event) {
        if let Event::Decided { instance, value, .. } = &event {
            let key = (cluster.nodes[&id].generation(), instance.clone());
            let first = cluster.adapter.chosen.entry(key).or_insert_with(|| value.clone());
            assert_eq!(first, value, "two values are chosen in '{instance}'");
        }
        cluster.output.push_str(&format::event(id, &event));
    }

    fn tick(cluster: &mut PaxosCluster) {
        cluster.tick_nodes();
    }
}
