//! A cluster changes over from an earlier version of the program, one node at a time, under load.

use super::load::Load;
use super::{all_but, leader_among, states_become_equal, wait_until_caught_up};
use crate::support::nodes::Nodes;
use crate::support::releases::earlier_binary;

const CLIENTS: usize = 3;

#[test]
fn a_cluster_changes_over_one_node_at_a_time_and_nothing_is_lost_or_doubled() {
    let mut nodes = Nodes::of_version(&earlier_binary(), 3);
    Load::default().during(&mut nodes, CLIENTS, |nodes, load| {
        for node in nodes.all() {
            load.goes_on(20 * CLIENTS);
            nodes.process(node).signal("TERM");
            nodes.ended(node);
            nodes.update(node);
            nodes.start(node);
            let others = all_but(nodes, node);
            leader_among(nodes, &others);
            wait_until_caught_up(nodes, node, &others);
        }
        load.goes_on(20 * CLIENTS);
    });
    states_become_equal(&nodes);
}
