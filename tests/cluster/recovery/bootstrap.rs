//! Bootstrap and cluster identity.

use std::fs;
use std::time::Duration;

use crate::support::cluster::{Cluster, THREE};
use crate::support::wait_for;

#[test]
fn bootstrap_completes_when_a_node_is_emptied_before_the_last_one_starts() {
    let mut cluster = Cluster::new(3);
    cluster.start(&[1, 2], &THREE, &[]);
    wait_for("node 2 to wait only for node 3", || cluster.status(2)["memory"]["blank_until"] == serde_json::json!([3]));
    cluster.wipe(&[1]);
    cluster.start(&[1, 3], &THREE, &[]);
    assert_one_cluster(&cluster);
}

#[test]
fn bootstrap_completes_when_nodes_are_emptied_before_the_first_write() {
    for emptied in [&[3][..], &[1, 2], &[2, 3]] {
        let mut cluster = Cluster::new(3);
        cluster.start(&THREE, &THREE, &[]);
        cluster.wait_until_voting(&THREE);
        cluster.leader(1);
        cluster.wipe(emptied);
        cluster.start(emptied, &THREE, &[]);
        assert_one_cluster(&cluster);
    }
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
