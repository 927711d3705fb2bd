//! Production nodes for tests: a single one, or a cluster of them without the other protocols.

use std::sync::Arc;

use rand::{RngExt, SeedableRng};

use super::*;
use crate::Message as HostMessage;
use crate::host::Sender;
use crate::paxos::learner::{Answer, Known};
use crate::testing::archive::MockSource;
use crate::testing::cluster::{Adapter, Cluster, Envelope, Node};

/// Starts one node of a three-node production cluster. Different seeds give the node different incarnations.
pub(super) fn start(id: u32, durable: Durable, seed: u64) -> Paxos {
    Paxos::new(node(id), members(3), Options::default().for_service(), durable, SeedableRng::seed_from_u64(seed))
}

/// Node 8000, whose peers have announced that they understand batches.
pub(super) fn connected(durable: Durable) -> Paxos {
    let mut paxos = start(8000, durable, 1);
    for peer in [8001, 8002] {
        receive(&mut paxos, peer, Message::Learned(Answer { batches: true, ..Answer::default() }));
    }
    paxos
}

/// A disk whose learned values are only in this archive.
pub(super) fn disk_with(source: &Arc<MockSource>) -> Durable {
    Durable { archive: source.load(), ..Durable::default() }
}

/// An instance's value, chosen in ballot 2.8001.
pub(super) fn known(name: &str, text: &str) -> Known {
    Known { instance: name.parse().unwrap(), ballot: ballot("2.8001"), value: value(text) }
}

/// The effects of one input and the flush after it.
pub(super) fn turn(paxos: &mut Paxos, input: impl FnOnce(&mut Paxos, &mut Out)) -> Vec<Effect> {
    effects(paxos, |paxos, out| {
        input(paxos, out);
        paxos.flush(out);
    })
}

pub(super) fn receive(paxos: &mut Paxos, from: u32, message: Message) -> Vec<Effect> {
    turn(paxos, |paxos, out| paxos.on_message(node(from), message, out))
}

pub(super) fn proposal_in(name: &str, text: &str) -> Proposal {
    Proposal { instance: name.parse().unwrap(), ..proposal(text) }
}

pub(super) fn request(paxos: &mut Paxos, name: &str, text: &str) -> Vec<Effect> {
    turn(paxos, |paxos, out| paxos.propose(RequestId(1), proposal_in(name, text), 500, out))
}

/// The messages to one node among some effects.
pub(super) fn sent_to(id: u32, effects: &[Effect]) -> impl Iterator<Item = &Message> {
    effects.iter().filter_map(move |effect| match effect {
        Effect::Send { to, message: HostMessage::Paxos(message) } if *to == node(id) => Some(message),
        _ => None,
    })
}

pub(super) type ProductionCluster = Cluster<ProductionAdapter>;

/// Checks after every step that a node's state equals its disk, and that all nodes learn the same values.
#[derive(Default)]
pub(super) struct ProductionAdapter {
    pub(super) chosen: BTreeMap<Instance, Value>,
}

impl ProductionCluster {
    /// Three nodes that have polled each other once.
    pub(super) fn start_three_nodes(seed: u64) -> Self {
        let mut cluster = Self::new(ProductionAdapter::default(), members(3).iter(), seed);
        cluster.start_all();
        cluster.run(1);
        cluster.output.clear();
        cluster
    }

    pub(super) fn propose(&mut self, id: u32, name: &str, text: &str) {
        let request = self.next_request();
        self.step(node(id), |paxos, out| paxos.propose(request, proposal_in(name, text), 500, out));
    }

    /// Removes the output, and returns its lines that contain a pattern.
    pub(super) fn lines(&mut self, pattern: &str) -> Vec<String> {
        std::mem::take(&mut self.output).lines().filter(|line| line.contains(pattern)).map(str::to_owned).collect()
    }
}

impl Adapter for ProductionAdapter {
    type Node = Paxos;

    fn start(cluster: &mut ProductionCluster, id: NodeId) {
        let paxos = start(id.number(), cluster.read(id), cluster.rng.random());
        cluster.nodes.insert(id, paxos);
    }

    fn end_step(cluster: &mut ProductionCluster, id: NodeId, mut out: Out) {
        cluster.nodes.get_mut(&id).unwrap().flush(&mut out);
        cluster.execute(id, out.drain().collect());
        cluster.nodes[&id].check_invariants();
        assert_eq!(
            *cluster.nodes[&id].instances(),
            cluster.read(id).instances,
            "{id}: the state differs from the disk"
        );
    }

    fn save(cluster: &mut ProductionCluster, id: NodeId, record: Record, sync: bool) {
        cluster.print(&format!("{id} {} {}", if sync { "saves" } else { "notes" }, format::record(&record)));
        cluster.write(id, record, sync);
    }

    fn send(cluster: &mut ProductionCluster, envelope: Envelope) {
        cluster.print(&format::envelope(&envelope));
        cluster.send(envelope);
    }

    fn notify(cluster: &mut ProductionCluster, id: NodeId, event: Event) {
        if let Event::Decided { instance, value, .. } = &event {
            let first = cluster.adapter.chosen.entry(instance.clone()).or_insert_with(|| value.clone());
            assert_eq!(first, value, "two values are chosen in '{instance}'");
        }
        cluster.output.push_str(&format::event(id, &event));
    }
}

impl Node for Paxos {
    fn receive(&mut self, sender: Sender, message: HostMessage, out: &mut Out) {
        if let HostMessage::Paxos(message) = message {
            self.on_message(sender.from, message, out);
        }
    }

    fn tick(&mut self, out: &mut Out) {
        self.on_tick(out);
    }
}
