//! Forced recovery in clusters with learners and joined members.

use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::support::cluster::{Cluster, THREE};
use crate::support::until;

#[test]
fn doctor_prefers_a_member_to_a_learner_with_a_longer_log() {
    let start = |cluster: &mut Cluster, machine: u32| {
        cluster.start(&[machine], &THREE, (machine == 4).then_some("--join").as_slice());
    };
    let mut cluster = Cluster::with_data(4, &[]);
    start(&mut cluster, 4);
    cluster.add_as_learner(1, 4);
    cluster.propose(1, "later", "kept");
    cluster.wait_until_equal(&[1, 2, 3, 4]);
    cluster.terminate(1);
    cluster.put(2, "missed", "v");
    cluster.wait_until_equal(&[2, 3, 4]);
    cluster.wipe(&[2, 3]);
    start(&mut cluster, 1);

    let advice = || Some(cluster.doctor(&[1, 2, 3, 4])["last_resort"].take()).filter(|steps| *steps != json!([]));
    let steps = until("the advice to force recovery", advice);
    let is_new_cluster = |step: &&Json| step["command"].as_str().unwrap().contains("--new-cluster");
    assert_eq!(steps.as_array().unwrap().iter().find(is_new_cluster).unwrap()["node"], 1, "{steps}");
    cluster.run_repair(&steps, &start);
    cluster.assert_intact(&[1]);
    assert_eq!(cluster.propose(1, "later", "second"), "kept");
}

#[test]
fn the_forced_first_node_of_a_grown_cluster_waits_for_the_survivor() {
    let mut cluster = Cluster::bootstrap(3, &[1]);
    cluster.put(1, "k", "kept");
    for node in [2, 3] {
        cluster.start(&[node], &[1], &["--join"]);
        cluster.add(1, node);
    }
    cluster.wait_for_handoff(&THREE);
    cluster.fill();
    cluster.wipe(&[1, 2]);
    cluster.start(&[1, 2], &THREE, &[]);
    cluster.id(&THREE);
    [2, 3, 1].into_iter().for_each(|node| cluster.terminate(node));
    cluster.run("synod recover 1 --yes");
    cluster.start(&[1], &THREE, &[]);
    cluster.assert_no_read(1, "k", Duration::from_secs(4));
    cluster.start(&[2, 3], &THREE, &[]);
    cluster.assert_intact(&THREE);
}

#[test]
fn a_new_cluster_from_a_joined_member_has_its_address() {
    let mut cluster = Cluster::with_data(6, &[]);
    cluster.start(&[4], &[1], &["--join"]);
    cluster.add(1, 4);
    cluster.remove(1, 3);
    cluster.wait_for_handoff(&[1, 2, 4]);
    cluster.wait_until_voting(&[4]);
    cluster.wipe(&THREE);
    cluster.terminate(4);
    cluster.run("synod recover 4 --new-cluster --yes");
    cluster.start(&[4], &[1], &["--join"]);
    cluster.assert_intact(&[4]);
    for node in [5, 6] {
        cluster.start(&[node], &[node - 1], &["--join"]);
        cluster.add(4, node);
    }
    let members = [4, 5, 6].map(|node| json!({ "node": node, "address": cluster.address(node) }));
    assert_eq!(cluster.retry::<Json>(5, "cluster.members", &())["members"], json!(members));
    cluster.wait_for_handoff(&[4, 5, 6]);
    cluster.kill(&[5]);
    cluster.assert_intact(&[4, 6]);
}
