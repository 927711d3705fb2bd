//! Quiet mode saves messages, and changes neither the speed of a failover nor what the nodes find out.

use super::super::{Bully, Options};
use super::adapter::BullyCluster;
use super::node;

/// A cluster that the highest ID has led for a while. Unless it `is_quiet`, all nodes keep broadcasting.
fn idle_cluster(count: u32, is_quiet: bool) -> BullyCluster {
    let mut cluster = BullyCluster::create(count, Options::default(), 1);
    cluster.adapter.always_broadcasts = !is_quiet;
    cluster.start_all();
    cluster.run(200);
    assert!(cluster.nodes.values().all(|bully| bully.is_quiet() == is_quiet), "{}", cluster.output);
    cluster
}

fn heartbeats_per_second(cluster: &mut BullyCluster) -> u64 {
    cluster.adapter.heartbeats = 0;
    cluster.run(500);
    cluster.adapter.heartbeats / 5
}

#[test]
pub(crate) fn each_follower_costs_22_exchanges_a_second() {
    for count in [2, 3, 5, 9] {
        assert_eq!(heartbeats_per_second(&mut idle_cluster(count, true)), 2 * 22 * u64::from(count - 1));
    }
    assert_eq!(heartbeats_per_second(&mut idle_cluster(5, false)), 5 * 4 * 20);
}

#[test]
fn survivors_notice_a_failed_follower_and_become_quiet_again() {
    let mut cluster = idle_cluster(5, true);
    cluster.kill(node(8000), true);
    cluster.run(35);
    assert!(cluster.nodes.values().all(|bully| bully.status().hears.len() == 3));
    cluster.run(120);
    assert!(cluster.nodes.values().all(Bully::is_quiet));
}

#[test]
fn failover_is_as_fast_as_with_broadcasts() {
    for (count, victims) in [(3, &[8002][..]), (5, &[8004]), (5, &[8004, 8003])] {
        for silently in [false, true] {
            let slowest = |is_quiet| {
                let ticks = |phase| {
                    let mut cluster = idle_cluster(count, is_quiet);
                    cluster.run(phase);
                    victims.iter().for_each(|&victim| cluster.kill(node(victim), silently));
                    (0..100).position(|_| {
                        cluster.run(1);
                        cluster.adapter.epochs.len() == 2
                    })
                };
                (0..5).map(|phase| ticks(phase).unwrap()).max()
            };
            assert_eq!(slowest(true), slowest(false), "{victims:?} of {count}, silently: {silently}");
        }
    }
}

#[test]
pub(crate) fn any_one_way_cut_is_found_and_no_node_loses_the_coordinator() {
    let links = (8000..8005).flat_map(|from| (8000..8005).map(move |to| (node(from), node(to))));
    for (from, to) in links.filter(|(from, to)| from != to) {
        let mut cluster = idle_cluster(5, true);
        let transitions = cluster.adapter.transitions.len();
        cluster.cut(from, to);
        cluster.run(260);
        for (id, bully) in &cluster.nodes {
            let expected = if [from, to].contains(id) { 3 } else { 4 };
            assert_eq!(bully.status().hears.len(), expected, "{id} after a cut from {from} to {to}");
        }
        cluster.heal();
        cluster.run(120);
        assert!(cluster.nodes.values().all(Bully::is_quiet));
        assert_eq!(cluster.adapter.transitions[transitions..], [], "{from} to {to}");
    }
}

#[test]
fn jump_in_latency_resumes_the_broadcasts_but_jitter_does_not() {
    let mut cluster = idle_cluster(3, true);
    for (ticks, is_quiet) in [(1, true), (10, false), (12, true), (0, true)] {
        cluster.step(node(8000), |bully, _| bully.set_latency(ticks));
        cluster.run(1);
        assert_eq!(cluster.nodes[&node(8000)].is_quiet(), is_quiet, "{ticks}");
        cluster.run(110);
    }
}
