//! Elections among nodes whose logs have different memberships.

use rand::SeedableRng;

use super::super::*;
use super::node;
use crate::testing::cluster::{Adapter, Cluster, Envelope};

/// A test network in which each node has its own membership. As on a real network, a node can send only to the members
/// in its log, but can respond to any message.
#[derive(Default)]
struct DivergentLogs {
    /// For each node: its members, and how many entries of epoch 1.1 it has.
    logs: BTreeMap<NodeId, (Members, u64)>,
    /// How many messages each node has sent.
    sent: BTreeMap<NodeId, usize>,
}

impl Adapter for DivergentLogs {
    type Node = Bully;

    fn start(cluster: &mut Cluster<Self>, id: NodeId) {
        let (members, length) = cluster.adapter.logs[&id].clone();
        let mut bully =
            Bully::new(id, members.clone(), Options::default(), Pcg64Mcg::seed_from_u64(id.number().into()));
        bully.set_rank((length > 0).then_some(epoch(1, 1)), length);
        bully.set_may_lead(members.contains(id));
        cluster.nodes.insert(id, bully);
    }

    /// The newest message arrives first.
    fn send(cluster: &mut Cluster<Self>, envelope: Envelope) {
        let from = envelope.sender.from;
        if cluster.take_caller(envelope.to) || cluster.nodes[&from].members.contains(envelope.to) {
            *cluster.adapter.sent.entry(from).or_default() += 1;
            cluster.in_flight.push_front(envelope);
        }
    }

    fn tick(cluster: &mut Cluster<Self>) {
        cluster.tick_nodes();
        cluster.deliver_due();
    }
}

impl Cluster<DivergentLogs> {
    fn eligible(&self, id: u32) -> bool {
        self.nodes[&node(id)].status().eligible
    }

    /// The nodes that have won so far.
    fn winners(&mut self) -> Vec<u32> {
        self.nodes.iter_mut().filter_map(|(id, bully)| bully.take_victory().then_some(id.number())).collect()
    }
}

/// Starts nodes, each with its members and the length of its log.
fn start_with_logs(logs: &[(u32, &[u32], u64)]) -> Cluster<DivergentLogs> {
    let mut cluster = Cluster::new(DivergentLogs::default(), logs.iter().map(|(id, ..)| node(*id)), 0);
    for &(id, members, length) in logs {
        cluster.adapter.logs.insert(node(id), (Members::new(members.iter().copied().map(node)).unwrap(), length));
    }
    cluster.start_all();
    cluster
}

fn epoch(round: u64, id: u32) -> Ballot {
    Ballot { round, node: node(id) }
}

/// Node 1 added node 3, and crashed before node 3 had the entry.
#[test]
pub(crate) fn new_member_counts_in_election_before_it_has_its_membership_entry() {
    let mut cluster = start_with_logs(&[(2, &[1, 2, 3], 2), (3, &[1, 2], 1)]);
    cluster.run(60);
    assert!(cluster.eligible(2) && !cluster.eligible(3), "only who is a member by its own log may stand");
    assert_eq!(cluster.winners(), [2]);
}

/// Node 1 added node 3 and crashed; node 3 knows no other member.
#[test]
pub(crate) fn new_member_responds_to_an_unknown_member() {
    let mut cluster = start_with_logs(&[(2, &[1, 2, 3], 2), (3, &[1], 0)]);
    cluster.run(60);
    assert_eq!(cluster.winners(), [2]);
}

/// Node 1 added node 3 as a member, and crashed before node 2 had the entry.
#[test]
pub(crate) fn member_follows_an_unknown_node_with_a_newer_log() {
    let mut cluster = start_with_logs(&[(2, &[1, 2], 1), (3, &[1, 2, 3], 2)]);
    cluster.run(60);
    assert!(cluster.eligible(3) && !cluster.eligible(2), "by its own log node 2 has one of two");
    assert_eq!(cluster.winners(), [3]);
    // Node 3 gets its epoch, and node 2 follows it. Once node 2 has the change, it treats node 3 as a member.
    let mut out = Out::default();
    let leader = cluster.nodes.get_mut(&node(3)).unwrap();
    leader.established(epoch(2, 3), &mut out);
    cluster.run(6);
    assert_eq!(cluster.nodes[&node(2)].coordinator(), Some((node(3), epoch(2, 3))));
    let follower = cluster.nodes.get_mut(&node(2)).unwrap();
    assert_eq!(follower.callers.len(), 1);
    follower.set_members(&Members::new([1, 2, 3].map(node)).unwrap(), None, &mut out);
    assert!(follower.callers.is_empty());
    assert_eq!(follower.coordinator(), Some((node(3), epoch(2, 3))));
}

/// Node 3 was removed and does not know it: its log is older, so the nodes with newer logs ignore it.
#[test]
pub(crate) fn removed_node_with_a_stale_log_is_ignored() {
    let mut cluster = start_with_logs(&[(1, &[1, 2], 2), (2, &[1, 2], 2), (3, &[1, 2, 3], 1)]);
    cluster.run(60);
    assert!(!cluster.eligible(3));
    assert!(cluster.nodes.values().all(|bully| bully.callers.is_empty()));
    let winners = cluster.winners();
    assert!(winners.contains(&2) && !winners.contains(&3), "{winners:?}");
}

/// Each of two nodes considers only the other one a member. They must not keep responding to each other's heartbeat
/// responses.
#[test]
pub(crate) fn heartbeat_responses_do_not_loop() {
    let mut cluster = start_with_logs(&[(1, &[2, 3], 2), (2, &[1, 3], 1), (3, &[1, 2, 3], 3)]);
    cluster.run(100);
    let sent = &cluster.adapter.sent;
    assert!(sent.values().all(|&count| count < 100), "{sent:?}");
}

/// A non-member stops being a peer when it falls silent, or when its log is no longer newer.
#[test]
pub(crate) fn non_member_peer_is_dropped_when_silent_or_its_log_is_not_newer() {
    let mut cluster = start_with_logs(&[(2, &[1, 2], 1), (3, &[1, 2, 3], 2)]);
    cluster.run(10);
    assert_eq!(cluster.nodes[&node(2)].callers.len(), 1);
    let bully = cluster.nodes.remove(&node(3)).unwrap();
    cluster.run(MIN_SILENCE_TICKS + 1);
    assert!(cluster.nodes[&node(2)].callers.is_empty(), "silent");
    cluster.nodes.insert(node(3), bully);
    cluster.run(10);
    assert_eq!(cluster.nodes[&node(2)].callers.len(), 1);
    cluster.nodes.get_mut(&node(2)).unwrap().set_rank(Some(epoch(2, 2)), 1);
    cluster.run(10);
    assert!(cluster.nodes[&node(2)].callers.is_empty(), "overtaken");
}
