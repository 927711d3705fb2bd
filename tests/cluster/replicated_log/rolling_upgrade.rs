//! A cluster is upgraded from the last release, one node at a time, under load. An older release is refused.

use std::fs;
use std::process::Command;

use synod::xmlrpc::Value;

use super::load::Writers;
use super::{all_but, assert_states_converge, leader_among, wait_until_caught_up};
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, SYNOD};
use crate::support::process::Ran;
use crate::support::releases::{binary_of, earlier_binary};
use crate::support::wait_for;

const CLIENTS: usize = 3;
const FIVE: [u32; 5] = [1, 2, 3, 4, 5];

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
        assert!(log.contains("node 1 is refused: it runs version 0.5.0") && log.contains(PROCEDURE), "{log}");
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

    // A stopped node is not reported as refused, and its next process of the same release is refused again.
    cluster.terminate(1);
    wait_for("the report to end", || cluster.status(2)["problems"] == serde_json::json!([]));
    cluster.program = binary_of("57fec12");
    cluster.start(&[1], &THREE, &[]);
    wait_for("a second refusal", || cluster.read_log(2).matches("node 1 is refused").count() >= 2);

    cluster.program = SYNOD.into();
    cluster.terminate(1);
    cluster.start(&[1], &THREE, &[]);
    cluster.assert_intact(&THREE);
    assert_eq!(cluster.get(1, "mixed").as_deref(), Some("acknowledged"));
    assert_eq!(cluster.status(2)["problems"], serde_json::json!([]));
}

/// The nodes of 0.5.0 save the boot ID of the upgraded node, although that never passes its directory check.
#[test]
fn a_rolling_upgrade_from_0_5_0_can_be_finished_without_a_recovery() {
    let mut cluster = Cluster::new(5);
    cluster.program = binary_of("57fec12");
    cluster.start(&FIVE, &FIVE, &["--new"]);
    cluster.put(1, "key", "before");
    cluster.kill(&[1, 3, 4, 5]);
    cluster.program = SYNOD.into();
    cluster.start(&[1], &FIVE, &[]);
    wait_for("the start of node 1 to count", || {
        cluster.status(1)["problems"][0]["name"] == "unsupported_release" && !is_unchecked(&cluster, 1)
    });
    [1, 2].into_iter().for_each(|node| cluster.terminate(node));
    cluster.start(&FIVE, &FIVE, &[]);
    cluster.wait_until_ready(&FIVE);
    assert_eq!(cluster.get(1, "key").as_deref(), Some("before"));
    assert_eq!(cluster.status(1)["memory"]["incarnation"], 0);
}

fn is_unchecked(cluster: &Cluster, node: u32) -> bool {
    let query = "SELECT count(*) > 0 FROM heard WHERE node = ?1";
    cluster.database(node).query_row(query, [node], |row| row.get(0)).unwrap()
}

/// Node 1 is downgraded after two starts that have reached no peer. Node 2 can recover only with its response.
#[test]
fn a_downgrade_during_the_directory_check_keeps_the_directory_valid() {
    let mut cluster = Cluster::new(3);
    cluster.program = earlier_binary();
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.put(1, "key", "before");
    cluster.kill(&THREE);
    cluster.program = SYNOD.into();
    for _ in 0..2 {
        cluster.start(&[1], &THREE, &[]);
        cluster.retry::<Value>(1, "board.eventual.post", &("synced",));
        cluster.terminate(1);
        assert!(is_unchecked(&cluster, 1));
    }
    cluster.program = earlier_binary();
    fs::remove_dir_all(cluster.data(2)).unwrap();
    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_ready(&THREE);
    assert_eq!(cluster.get(2, "key").as_deref(), Some("before"));
    assert_eq!(cluster.status(1)["memory"]["incarnation"], 0);
}

/// A node that is not a member sends no heartbeats.
#[test]
fn a_joining_node_of_0_5_0_is_refused() {
    let mut cluster = Cluster::new(2);
    cluster.start(&[1], &[1], &["--new"]);
    cluster.put(1, "key", "before");
    cluster.program = binary_of("57fec12");
    cluster.start(&[2], &[1], &["--join"]);
    let added = cluster.call::<Value>(1, "cluster.add", &(2, cluster.address(2)));
    assert!(added.is_err(), "{added:?}");
    assert!(cluster.read_log(1).contains("node 2 is refused: it runs version 0.5.0"), "{}", cluster.read_log(1));
    assert_eq!(cluster.status(1)["members"].as_array().unwrap().len(), 1);
    cluster.put(1, "key", "after");
}

/// Without its database, a node of 0.6.0 responds without its progress, as older releases do.
#[test]
fn a_node_of_the_last_release_that_can_save_nothing_is_not_refused() {
    let mut cluster = Cluster::new(3);
    cluster.program = earlier_binary();
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.put(1, "key", "before");
    cluster.program = SYNOD.into();
    for node in [2, 3] {
        cluster.terminate(node);
        cluster.start(&[node], &THREE, &[]);
    }
    fs::remove_file(cluster.data(1).join("node.db")).unwrap();
    wait_for("node 1 to miss its database", || {
        cluster.put(2, "key", "after");
        cluster.status(1)["problems"][0]["name"] == "database_missing"
    });
    for node in [2, 3] {
        cluster.put(node, "key", "later");
        assert_eq!(cluster.status(node)["problems"], serde_json::json!([]));
    }
}
