//! A cluster changes over from an earlier version of the program, one node at a time, under load.

use std::env;
use std::path::PathBuf;

use super::load::Load;
use super::{all_but, leader_among, states_become_equal, wait_until_caught_up};
use crate::support::nodes::{Nodes, SYNOD};

const CLIENTS: usize = 3;

/// The environment variable `SYNOD_TEST_EARLIER` names a program of an earlier version. Without it the nodes are only restarted, one
/// after the other.
#[test]
fn a_cluster_changes_over_one_node_at_a_time_and_nothing_is_lost_or_doubled() {
    let earlier = env::var_os("SYNOD_TEST_EARLIER").map_or_else(|| PathBuf::from(SYNOD), PathBuf::from);
    let mut nodes = Nodes::of_version(&earlier, 3);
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
