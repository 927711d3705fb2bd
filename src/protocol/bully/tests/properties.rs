//! Checks over many seeds that the nodes connected to a majority (the *core*) elect one coordinator in bounded time and
//! keep it, and that an election costs a bounded number of messages.

use std::collections::BTreeSet;

use super::super::Options;
use super::adapter::BullyCluster;
use super::node;
use crate::types::{Ballot, NodeId};

/// The time limit for electing a coordinator, in ticks. The winner must then stay coordinator for ten times as long.
const BOUND: u64 = 150;
const SEEDS: u64 = 3;
/// An election among n nodes may take this many times n² messages.
const MESSAGE_FACTOR: u64 = 8;

fn ids(numbers: &[u32]) -> Vec<NodeId> {
    numbers.iter().map(|&number| node(8000 + number)).collect()
}

fn pairs(numbers: &[(u32, u32)]) -> Vec<(NodeId, NodeId)> {
    numbers.iter().map(|&(a, b)| (node(8000 + a), node(8000 + b))).collect()
}

/// The epoch that the whole core follows.
fn common_epoch(cluster: &BullyCluster, core: &[NodeId]) -> Option<Ballot> {
    let epochs: BTreeSet<_> = core.iter().map(|&id| cluster.coordinator(id)).collect();
    if epochs.len() == 1 { epochs.into_iter().next().flatten() } else { None }
}

/// Asserts that the core elects one coordinator and keeps it. `fault` runs before every tick.
fn stable_coordinator(cluster: &mut BullyCluster, core: &[NodeId], fault: impl FnMut(&mut BullyCluster)) -> Ballot {
    await_stable_epoch(cluster, core, false, fault)
}

fn await_stable_epoch(
    cluster: &mut BullyCluster,
    core: &[NodeId],
    may_leave: bool,
    mut fault: impl FnMut(&mut BullyCluster),
) -> Ballot {
    let start = cluster.now;
    let leaves = |epoch: Ballot| !core.contains(&epoch.node) && may_leave;
    while common_epoch(cluster, core).is_none_or(leaves) || cluster.now < start + 60 {
        assert!(cluster.now < start + BOUND, "no coordinator for {core:?} after {BOUND} ticks:\n{}", cluster.output);
        fault(cluster);
        cluster.run(1);
    }
    let (epoch, epochs) = (common_epoch(cluster, core).unwrap(), cluster.adapter.epochs.len());
    for _ in 0..10 * BOUND {
        fault(cluster);
        cluster.run(1);
        assert_eq!(common_epoch(cluster, core), Some(epoch), "the coordinator changes:\n{}", cluster.output);
    }
    assert_eq!(cluster.adapter.epochs.len(), epochs, "another node coordinates:\n{}", cluster.output);
    epoch
}

/// A running cluster of this size, with random delays and logs.
fn running_cluster(count: u32, seed: u64) -> BullyCluster {
    let mut cluster = BullyCluster::create(count, Options::default(), seed);
    cluster.adapter.delay = seed % 3;
    if seed % 2 == 1 {
        for id in cluster.ids() {
            cluster.set_log(id, None, (seed ^ u64::from(id.number())).wrapping_mul(0x9e37_79b9) % 5);
        }
    }
    cluster.start_all();
    cluster
}

/// Checks a network topology twice: once with the topology in place from the start, and once imposed on a running,
/// fully connected cluster.
fn check_topology(count: u32, links: &[(u32, u32)], core: &[u32]) {
    for seed in 0..SEEDS {
        for whole_first in [false, true] {
            let mut cluster = running_cluster(count, seed);
            if whole_first {
                stable_coordinator(&mut cluster, &ids(&(0..count).collect::<Vec<_>>()), |_| {});
            }
            cluster.connect_only(&pairs(links));
            stable_coordinator(&mut cluster, &ids(core), |_| {});
        }
    }
}

#[test]
fn connected_cluster_elects_once() {
    for seed in 0..SEEDS {
        for count in [1, 2, 3, 4, 5, 7] {
            let mut cluster = running_cluster(count, seed);
            let all = cluster.ids();
            let epoch = stable_coordinator(&mut cluster, &all, |_| {});
            assert_eq!(cluster.adapter.epochs, [epoch], "{}", cluster.output);
            if seed.is_multiple_of(2) {
                assert_eq!(Some(&epoch.node), all.last(), "equal logs, so the highest id wins:\n{}", cluster.output);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn another_node_takes_over_when_the_coordinator_crashes() {
    for seed in 0..SEEDS {
        for silently in [false, true] {
            for count in [3, 5, 7] {
                let mut cluster = running_cluster(count, seed);
                let first = stable_coordinator(&mut cluster, &ids(&[0, 1]), |_| {});
                cluster.kill(first.node, silently);
                let core: Vec<NodeId> = cluster.ids().into_iter().filter(|&id| id != first.node).collect();
                let second = stable_coordinator(&mut cluster, &core, |_| {});
                assert_eq!(cluster.adapter.epochs, [first, second], "{}", cluster.output);
                // The coordinator restarts, and becomes a follower.
                cluster.start(first.node);
                let all = cluster.ids();
                assert_eq!(stable_coordinator(&mut cluster, &all, |_| {}), second);
            }
        }
    }
}

#[test]
fn election_succeeds_with_one_node_down() {
    for seed in 0..SEEDS {
        let mut cluster = running_cluster(5, seed);
        cluster.kill(node(8004), true);
        stable_coordinator(&mut cluster, &ids(&[0, 1, 2, 3]), |_| {});
    }
}

/// One node, possibly the coordinator, can either not receive or not send. The fault begins before or after the first
/// election.
#[test]
#[ignore = "slow"]
fn one_way_isolation_of_a_node_leaves_a_stable_coordinator() {
    for seed in 0..SEEDS {
        for deaf in [true, false] {
            for victim in 0..5 {
                for settled in [true, false] {
                    let mut cluster = running_cluster(5, seed);
                    let others: Vec<u32> = (0..5).filter(|&other| other != victim).collect();
                    let before = settled
                        .then(|| stable_coordinator(&mut cluster, &ids(&others), |_| {}))
                        .filter(|epoch| epoch.node != node(8000 + victim));
                    for &other in &others {
                        let (from, to) = if deaf { (other, victim) } else { (victim, other) };
                        cluster.cut(node(8000 + from), node(8000 + to));
                    }
                    let epoch = stable_coordinator(&mut cluster, &ids(&others), |_| {});
                    assert!(before.is_none_or(|before| before == epoch), "a second election:\n{}", cluster.output);
                }
            }
        }
    }
}

#[test]
fn flapping_highest_id_does_not_disturb_the_coordinator() {
    for seed in 0..SEEDS {
        for silently in [true, false] {
            let mut cluster = running_cluster(5, seed);
            let highest = node(8004);
            let mut up = true;
            let mut fault = |cluster: &mut BullyCluster| {
                if cluster.now % (20 + seed) == 7 {
                    if up {
                        cluster.kill(highest, silently);
                    } else {
                        cluster.start(highest);
                    }
                    up = !up;
                }
            };
            await_stable_epoch(&mut cluster, &ids(&[0, 1, 2, 3]), true, &mut fault);
        }
    }
}

#[test]
fn ring_topology_elects_one_stable_coordinator() {
    check_topology(5, &[(0, 1), (1, 2), (2, 3), (3, 4), (4, 0)], &[0, 1, 2, 3, 4]);
    check_topology(5, &[(0, 3), (3, 1), (1, 4), (4, 2), (2, 0)], &[0, 1, 2, 3, 4]);
}

#[test]
fn bridge_topology_elects_one_stable_coordinator() {
    check_topology(5, &[(0, 1), (3, 4), (2, 0), (2, 1), (2, 3), (2, 4)], &[0, 1, 2, 3, 4]);
    check_topology(5, &[(1, 2), (3, 4), (0, 1), (0, 2), (0, 3), (0, 4)], &[0, 1, 2, 3, 4]);
}

#[test]
fn chain_topology_elects_one_stable_coordinator() {
    check_topology(3, &[(0, 1), (1, 2)], &[0, 1, 2]);
    check_topology(3, &[(1, 2), (2, 0)], &[0, 1, 2]);
    // The ends of the longer chain reach no majority; they follow the coordinator that their neighbour vouches for.
    check_topology(5, &[(0, 1), (1, 2), (2, 3), (3, 4)], &[1, 2, 3]);
}

#[test]
#[ignore = "slow"]
fn star_topology_elects_one_stable_coordinator() {
    for centre in 0..5 {
        let links: Vec<(u32, u32)> = (0..5).filter(|&leaf| leaf != centre).map(|leaf| (centre, leaf)).collect();
        check_topology(5, &links, &[0, 1, 2, 3, 4]);
    }
}

#[test]
fn majority_elects_a_coordinator_when_a_minority_is_cut_off() {
    check_topology(5, &[(0, 1), (1, 2), (0, 2), (3, 4)], &[0, 1, 2]);
    check_topology(5, &[(4, 1), (1, 2), (4, 2), (3, 0)], &[1, 2, 4]);
}

/// Without any majority there is no coordinator; when the majority returns, one is elected.
#[test]
fn coordinator_is_elected_after_quorum_returns() {
    for seed in 0..SEEDS {
        let mut cluster = running_cluster(5, seed);
        let all = cluster.ids();
        stable_coordinator(&mut cluster, &all, |_| {});
        cluster.connect_only(&pairs(&[(0, 1), (2, 3)]));
        cluster.run(BOUND);
        assert!(all.iter().all(|&id| cluster.coordinator(id).is_none()), "{}", cluster.output);
        let epochs = cluster.adapter.epochs.len();
        cluster.run(10 * BOUND);
        assert_eq!(cluster.adapter.epochs.len(), epochs, "{}", cluster.output);
        // Node 8004 stays isolated; the others elect a coordinator.
        cluster.connect_only(&pairs(&[(0, 1), (0, 2), (0, 3), (1, 2), (1, 3), (2, 3)]));
        stable_coordinator(&mut cluster, &ids(&[0, 1, 2, 3]), |_| {});
        assert_eq!(cluster.adapter.epochs.len(), epochs + 1, "{}", cluster.output);
    }
}

/// An election, from the coordinator's crash until all nodes follow the next one, costs at most c·n² messages, and
/// takes less than 100 ms if messages take no time.
#[test]
#[ignore = "slow"]
fn failover_takes_bounded_time_and_messages() {
    for seed in 0..SEEDS {
        for count in [3, 5, 7, 9] {
            let mut cluster = running_cluster(count, seed);
            let all = cluster.ids();
            let first = stable_coordinator(&mut cluster, &all, |_| {});
            cluster.adapter.sent.clear();
            let start = cluster.now;
            cluster.kill(first.node, false);
            cluster.deliver_due();
            let core: Vec<NodeId> = all.into_iter().filter(|&id| id != first.node).collect();
            while common_epoch(&cluster, &core).is_none() {
                cluster.run(1);
                assert!(cluster.now - start < 10 + 10 * cluster.adapter.delay, "{}", cluster.output);
            }
            let sent: u64 = cluster.adapter.sent.values().sum();
            assert!(
                sent <= MESSAGE_FACTOR * u64::from(count * count),
                "{count} nodes sent {:?}:\n{}",
                cluster.adapter.sent,
                cluster.output
            );
        }
    }
}

/// All nodes are forced to start an election at the same time. The Election messages must not exceed three candidacies
/// per node: one for its own election, and two in reaction to the others.
#[test]
#[ignore = "slow"]
pub(crate) fn forced_elections_do_not_cascade() {
    for seed in 0..10 * SEEDS {
        for (count, is_outranked) in [(3, false), (5, false), (7, false), (7, true)] {
            let mut cluster = running_cluster(count, seed);
            let all = cluster.ids();
            let coordinator = stable_coordinator(&mut cluster, &all, |_| {}).node;
            if is_outranked {
                cluster.set_log(coordinator, None, 0);
                cluster.run(10);
            }
            cluster.adapter.delay = seed % 4;
            cluster.adapter.sent.clear();
            all.iter().for_each(|&id| cluster.elect(id));
            stable_coordinator(&mut cluster, &all, |_| {});
            let elections = cluster.adapter.sent["election"];
            let most = 3 * u64::from(count * (count - 1));
            assert!(elections <= most, "{count} nodes sent {:?}:\n{}", cluster.adapter.sent, cluster.output);
        }
    }
}

/// After random link failures and crashes, the network heals. All nodes must then soon follow one coordinator.
#[test]
#[ignore = "slow"]
fn one_coordinator_is_elected_after_random_partitions_and_crashes() {
    for seed in 0..10 * SEEDS {
        let mut cluster = running_cluster(5, seed);
        let all = cluster.ids();
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let mut random = move |most: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % most
        };
        for _ in 0..30 {
            let (a, b) = (all[random(5) as usize], all[random(5) as usize]);
            match random(7) {
                0 | 1 if a != b => cluster.cut(a, b),
                2 if a != b => _ = cluster.cuts.remove(&(a, b)),
                3 if cluster.is_up(a) => cluster.kill(a, random(2) == 0),
                4 if !cluster.is_up(a) => cluster.start(a),
                5 if a != b => cluster.disconnect(a, b),
                6 => cluster.elect(a),
                _ => {}
            }
            cluster.run(random(50));
        }
        cluster.heal();
        cluster.start_all();
        stable_coordinator(&mut cluster, &all, |_| {});
    }
}
