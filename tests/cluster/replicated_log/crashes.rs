//! SIGKILL of the leader and of all nodes, under load.

use synod_testkit::sample_or_full;

use super::load::Writers;
use super::{all_but, assert_states_converge, leader, leader_among, wait_until_caught_up};
use crate::support::nodes::Nodes;

const CLIENTS: usize = 3;

#[test]
fn repeated_leader_kills_under_load_lose_and_duplicate_nothing() {
    let mut nodes = Nodes::production(3);
    Writers::during(&mut nodes, CLIENTS, |nodes, writers| {
        for round in 0..sample_or_full(4, 20) {
            let (lost, epoch) = leader(nodes);
            // Vary the number of writes before the kill.
            writers.wait_for_writes(1 + round % 4 * 7);
            nodes.kill(lost);
            let others = all_but(nodes, lost);
            let (_, next) = leader_among(nodes, &others);
            assert!(next > epoch, "{next} after {epoch}");
            writers.wait_for_writes(2 * CLIENTS);
            nodes.start(lost);
            wait_until_caught_up(nodes, lost, &others);
        }
    });
    assert_states_converge(&nodes);
}

#[test]
fn killing_all_nodes_under_load_loses_and_duplicates_nothing() {
    let mut nodes = Nodes::production(3);
    Writers::during(&mut nodes, CLIENTS, |nodes, writers| {
        for enough in [1, 30, 7, 60, 2] {
            writers.wait_for_writes(enough);
            nodes.kill_all();
            nodes.start_stopped_nodes();
        }
        writers.wait_for_writes(2 * CLIENTS);
    });
    assert_states_converge(&nodes);
}
