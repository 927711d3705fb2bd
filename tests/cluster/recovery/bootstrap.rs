//! Bootstrap and cluster identity.

use std::fs;
use std::time::Duration;

use serde_json::{Value as Json, json};
use synod::protocol::faults::UNAVAILABLE;

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::fault;
use crate::support::process::Ran;
use crate::support::{security, wait_for};

/// How long a test checks that no read is served. This is longer than a bootstrap and an election take on loopback.
const WINDOW: Duration = Duration::from_secs(1);

fn init(cluster: &Cluster, node: u32) -> Ran {
    cluster.sh(&format!("synod init --connect {}", cluster.address(node)))
}

#[test]
fn init_creates_a_cluster_once_and_only_with_every_member() {
    let mut cluster = Cluster::new(3);
    cluster.start(&[1, 2], &THREE, &[]);
    let early = fault(cluster.call::<Json>(1, "cluster.init", &(json!({ "deadline_ms": 500 }),)));
    assert!(early.code == UNAVAILABLE.code && early.string.contains("3 that they are empty"), "{early}");
    cluster.start(&[3], &THREE, &[]);
    cluster.assert_no_read(1, "k", WINDOW);
    assert_eq!(init(&cluster, 2).success(), ["Created a cluster with the members 1, 2, 3."]);
    assert_one_cluster(&cluster);
    let again = init(&cluster, 3);
    assert!(again.code == Some(1) && again.stderr.contains("already knows of the cluster"), "{again:?}");
}

#[test]
fn members_that_start_before_their_disks_are_mounted_wait_and_lose_nothing() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.kill(&THREE);
    cluster.run("for n in 1 2 3; do mv $n real-$n; done");
    cluster.start(&THREE, &THREE, &[]);
    cluster.assert_no_read(1, "k", WINDOW);
    let second = cluster.call::<Json>(2, "propose", &("second", "i", json!({ "deadline_ms": 200 })));
    assert_eq!(fault(second).code, UNAVAILABLE.code);

    wait_for("the advice in the log", || cluster.read_log(1).contains("synod init"));
    let doctor = cluster.sh(&format!("synod doctor --connect {}", cluster.address(1))).stdout;
    for text in [cluster.read_log(1), security::page(cluster.port(1), "/readyz"), doctor] {
        assert!(text.find("mounted").unwrap() < text.find("synod init").unwrap(), "{text}");
        assert!(!text.contains("synod recover"), "{text}");
    }

    // One mounted disk is enough to prevent a second cluster.
    cluster.kill(&[3]);
    cluster.run("rm -r 3 && mv real-3 3");
    cluster.start(&[3], &THREE, &[]);
    assert_eq!(init(&cluster, 1).code, Some(1));
    cluster.kill(&[1, 2]);
    cluster.run("for n in 1 2; do rm -r $n && mv real-$n $n; done");
    cluster.start(&[1, 2], &THREE, &[]);
    cluster.assert_intact(&THREE);
}

#[test]
fn the_option_new_is_an_error_at_the_second_start() {
    let mut cluster = Cluster::bootstrap(1, &[1]);
    cluster.put(1, "k", "kept");
    cluster.terminate(1);
    cluster.spawn(1, &[1], &["--new"]);
    assert_eq!(cluster.exit_code(1), Some(2));
    assert!(cluster.read_log(1).contains("start the node without --new"));
    cluster.start(&[1], &[1], &[]);
    assert_eq!(cluster.get(1, "k").as_deref(), Some("kept"));
}

#[track_caller]
fn assert_one_cluster(cluster: &Cluster) {
    cluster.wait_until_voting(&THREE);
    cluster.put(1, "k", "first");
    assert_eq!(cluster.propose(2, "i", "first"), "first");
    for node in THREE {
        assert_eq!(cluster.get(node, "k").as_deref(), Some("first"));
        assert_eq!(cluster.propose(node, "i", "second"), "first");
    }
    cluster.id(&THREE);
}

#[test]
fn nodes_of_two_clusters_with_the_same_ids_do_not_mix() {
    let (mut ours, mut theirs) = (Cluster::bootstrap(3, &THREE), Cluster::bootstrap(3, &THREE));
    ours.put(1, "k", "ours");
    // Give the other cluster a longer log, so that its node would win an election if it were admitted.
    (0..5).for_each(|_| _ = theirs.put(3, "k", "theirs"));
    assert_eq!(theirs.propose(3, "i", "theirs"), "theirs");
    let (our_id, their_id) = (ours.id(&THREE), theirs.id(&THREE));
    assert_ne!(our_id, their_id);
    ours.wait_until_equal(&THREE);

    // Node 3 of the other cluster takes the address of this cluster's node 3.
    theirs.kill(&THREE);
    ours.wipe(&[3]);
    fs::rename(theirs.data(3), ours.data(3)).unwrap();
    ours.start(&[3], &THREE, &[]);
    for node in THREE {
        wait_for(&format!("node {node} to report it"), || ours.read_log(node).contains("another cluster"));
    }
    assert_eq!(ours.get(1, "k").as_deref(), Some("ours"));
    assert_eq!(ours.propose(1, "i", "ours"), "ours");

    // The foreign node must not count towards this cluster's quorum.
    ours.kill(&[2]);
    for node in [1, 3] {
        ours.assert_no_read(node, "k", Duration::from_millis(600));
    }
    assert_eq!((ours.id(&[1]), ours.id(&[3])), (our_id, their_id));
}
