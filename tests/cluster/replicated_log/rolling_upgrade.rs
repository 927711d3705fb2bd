//! A cluster is upgraded from an earlier release, one node at a time, under load.

use super::load::Writers;
use super::{all_but, assert_states_converge, leader_among, wait_until_caught_up};
use crate::support::nodes::Nodes;
use crate::support::releases::earlier_binary;

const CLIENTS: usize = 3;

#[test]
fn a_rolling_upgrade_loses_and_duplicates_nothing() {
    let mut nodes = Nodes::with_binary(&earlier_binary(), 3);
    Writers::during(&mut nodes, CLIENTS, |nodes, writers| {
        for node in nodes.all() {
            writers.wait_for_writes(20 * CLIENTS);
            nodes.process(node).signal("TERM");
            nodes.wait_exit(node);
            nodes.update(node);
            nodes.start(node);
            let others = all_but(nodes, node);
            leader_among(nodes, &others);
            wait_until_caught_up(nodes, node, &others);
        }
        writers.wait_for_writes(20 * CLIENTS);
    });
    assert_states_converge(&nodes);
}
