//! A cluster is upgraded from the last release, one node at a time, under load. An older release is refused.

use std::process::Command;

use super::load::Writers;
use super::{all_but, assert_states_converge, leader_among, wait_until_caught_up};
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, SYNOD};
use crate::support::process::Ran;
use crate::support::releases::{binary_of, earlier_binary};
use crate::support::wait_for;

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

#[test]
fn a_node_of_0_5_0_is_refused_until_it_is_upgraded() {
    const PROCEDURE: &str = "stop all nodes, replace the binary on each, and start them again";
    let mut cluster = Cluster::new(3);
    cluster.program = binary_of("57fec12");
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.fill();
    cluster.program = SYNOD.into();
    for node in [2, 3] {
        cluster.terminate(node);
        cluster.start(&[node], &THREE, &[]);
    }
    for node in [2, 3] {
        let problems = || cluster.status(node)["problems"].clone();
        wait_for("node 1 to be refused", || problems()[0]["name"] == "unsupported_release");
        assert_eq!(problems()[0]["peers"], serde_json::json!([1]));
        let log = cluster.read_log(node);
        assert!(log.contains("node 1 runs a release before 0.6.0") && log.contains(PROCEDURE), "{log}");
    }

    // The upgraded majority serves, and sends the refused node none of its entries.
    let length = || cluster.status(1)["log"]["length"].clone();
    wait_for("node 1 to lose its leader", || cluster.status(1)["log"]["leader"].is_null());
    let before = length();
    cluster.put(2, "mixed", "acknowledged");
    let report = Ran::run(Command::new(SYNOD).args(["doctor", "--connect", &cluster.address(2)]), "");
    let finding = report.assert_exit(2)[0];
    assert!(finding.starts_with("error: node 1 runs version 0.5.0") && finding.contains(PROCEDURE), "{finding}");
    assert_eq!(length(), before);

    cluster.terminate(1);
    cluster.start(&[1], &THREE, &[]);
    cluster.assert_intact(&THREE);
    assert_eq!(cluster.get(1, "mixed").as_deref(), Some("acknowledged"));
    assert_eq!(cluster.status(2)["problems"], serde_json::json!([]));
}
