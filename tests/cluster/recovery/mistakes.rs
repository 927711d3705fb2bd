//! Single mistakes of an operator: a wrong ID, address, member or mode, and a disk snapshot.

use std::fs;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{MEMBER_COUNT, UNAVAILABLE};

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::fault;
use crate::support::security;
use crate::support::{until, wait_for};

fn incarnation(cluster: &Cluster, machine: u32) -> u64 {
    cluster.status(machine)["memory"]["incarnation"].as_u64().unwrap()
}

#[track_caller]
pub(super) fn wait_for_problem(cluster: &Cluster, machine: u32, name: &str, refuses: bool) -> Json {
    let is_it = |problem: &&Json| problem["name"] == name && problem["refuses"] == refuses;
    until(name, || cluster.status(machine)["problems"].as_array()?.iter().find(is_it).cloned())
}

#[track_caller]
fn assert_exits_as_duplicate(cluster: &mut Cluster, machine: u32, contacts: &[u32], flags: &[&str]) {
    cluster.spawn(machine, contacts, flags);
    assert_eq!(cluster.exit_code(machine), Some(2), "{flags:?}");
    let logged = cluster.read_log(machine);
    assert!(logged.lines().last().unwrap().contains("another process is running as node"), "{logged}");
}

#[test]
fn a_replacement_with_the_wrong_id_exits() {
    let mut cluster = Cluster::with_data(4, &[]);
    let before = incarnation(&cluster, 2);
    cluster.kill(&[3]);
    cluster.ids.insert(4, 2);
    for flags in [&["--join"][..], &[], &["--new"]] {
        assert_exits_as_duplicate(&mut cluster, 4, &[1, 4], flags);
        fs::remove_dir_all(cluster.data(4)).unwrap();
    }
    cluster.snapshot(2);
    cluster.copy("snapshot-2", 4);
    assert_exits_as_duplicate(&mut cluster, 4, &[1, 4], &[]);
    assert_eq!(incarnation(&cluster, 2), before);
    cluster.assert_intact(&[1, 2]);
}

#[test]
fn a_stray_process_does_not_displace_a_stopped_member() {
    let mut cluster = Cluster::with_data(4, &[]);
    let before = incarnation(&cluster, 2);
    cluster.kill(&[2]);
    cluster.ids.insert(4, 2);
    cluster.start(&[4], &[1, 3], &["--join"]);
    wait_for_problem(&cluster, 4, "not_admitted", false);
    assert_eq!(cluster.status(4).get("cluster_id"), None);
    cluster.start(&[2], &THREE, &[]);
    assert_eq!(cluster.exit_code(4), Some(2));
    cluster.assert_intact(&THREE);
    assert_eq!(incarnation(&cluster, 2), before);
}

#[test]
fn a_replaced_machine_that_reboots_exits() {
    for is_by_command in [false, true] {
        let (mut cluster, now) = (Cluster::with_data(4, &[]), [1, 2, 4]);
        cluster.kill(&[3]);
        cluster.ids.insert(4, 3);
        if is_by_command {
            cluster.put(1, "led", "again");
            cluster.run(&format!(
                "synod --connect {} -c 'members update 3 {}'",
                cluster.address(1),
                cluster.address(4)
            ));
        }
        // After the command, the other members' options still have the former address.
        cluster.kill(&[1, 2]);
        cluster.start(&[1, 2], if is_by_command { &THREE } else { &now }, &[]);
        cluster.start(&[4], &now, &[]);
        cluster.assert_intact(&now);
        let before = incarnation(&cluster, 4);
        assert_exits_as_duplicate(&mut cluster, 3, &THREE, &[]);
        // After a power failure, the replacement is the last to start.
        cluster.wait_until_voting(&now);
        cluster.kill(&now);
        cluster.start(&[1, 2], if is_by_command { &THREE } else { &now }, &[]);
        cluster.start(&[3], &THREE, &[]);
        wait_for_problem(&cluster, 3, "not_admitted", false);
        cluster.start(&[4], &now, &[]);
        assert_eq!(cluster.exit_code(3), Some(2));
        assert_eq!(incarnation(&cluster, 4), before);
        // A wiped member learns the new address from its peers.
        cluster.wipe(&[1]);
        cluster.start(&[1], if is_by_command { &THREE } else { &now }, &[]);
        cluster.assert_intact(&[1]);
    }
}

#[test]
fn a_peer_detects_a_rollback_even_after_its_own_crash() {
    let calls = [("propose", json!(["v", "j"])), ("kv.put", json!(["j", 1])), ("register.write", json!(["j", 1]))];
    for (method, params) in calls {
        let mut cluster = Cluster::with_data(3, &[]);
        cluster.kill(&[3]);
        cluster.put(1, "led", "again");
        let leader = cluster.leader(1);
        let follower = 3 - leader;
        let before = incarnation(&cluster, follower);
        cluster.snapshot(follower);
        // Make the leader observe the follower's newer state: through a proposal if `method` is `propose`, and
        // otherwise through the follower's acknowledgement of a write.
        cluster.retry::<Json>(if method == "propose" { follower } else { leader }, method, &params);
        cluster.kill(&[leader, follower]);
        cluster.copy(&format!("snapshot-{follower}"), follower);
        cluster.start(&[1, 2], &THREE, &[]);
        wait_for(method, || incarnation(&cluster, follower) > before);
        cluster.start(&[3], &THREE, &[]);
        assert!(method != "propose" || cluster.propose(3, "j", "second") == "v");
    }
}

#[test]
fn a_seal_keeps_the_incarnation_of_a_rolled_back_directory() {
    let seal = ["--seal", "seals"];
    let mut cluster = Cluster::with_data(3, &seal);
    cluster.snapshot(1);
    cluster.wipe(&[1]);
    cluster.start(&[1], &THREE, &seal);
    cluster.wait_until_voting(&[1]);
    let used = incarnation(&cluster, 1);
    cluster.kill(&THREE);
    cluster.copy("snapshot-1", 1);
    cluster.start(&[1], &THREE, &seal);
    assert!(incarnation(&cluster, 1) > used);
}

#[test]
fn a_change_that_leaves_no_live_majority_is_refused() {
    let mut cluster = Cluster::with_data(4, &[]);
    cluster.kill(&[3]);
    cluster.put(1, "led", "again");
    for node in [1, 2] {
        for (method, params) in
            [("cluster.remove", json!([node])), ("cluster.update", json!([node, cluster.address(4)]))]
        {
            let refused = fault(cluster.call::<Json>(1, method, &params));
            assert!(refused.code == MEMBER_COUNT.code && refused.string.contains("no majority"), "{refused}");
        }
    }
    cluster.remove(1, 3);
    // A former member may return at another address.
    cluster.ids.insert(4, 3);
    cluster.start(&[4], &[1], &["--join"]);
    cluster.add(1, 4);
    cluster.assert_intact(&[1, 2, 4]);
}

#[test]
fn removed_machines_may_serve_another_cluster() {
    let mut cluster = Cluster::with_data(3, &[]);
    [2, 3].into_iter().for_each(|node| cluster.remove(1, node));
    cluster.wait_for_handoff(&[1]);
    cluster.wipe(&[2, 3]);
    cluster.start(&[2, 3], &[2, 3], &["--new"]);
    cluster.put(2, "k", "other");
    cluster.kill(&[1]);
    cluster.start(&[1], &THREE, &[]);
    assert_eq!(cluster.doctor(&THREE)["repair"], json!([]));
    cluster.assert_intact(&[1]);
}

#[test]
fn all_addresses_can_change_after_a_member_is_replaced() {
    let mut cluster = Cluster::with_data(7, &[]);
    cluster.start(&[4], &[1], &["--join"]);
    cluster.add(1, 4);
    cluster.remove(1, 3);
    cluster.wait_for_handoff(&[1, 2, 4]);
    cluster.kill(&[1, 2, 3, 4]);
    let moved = [5, 6, 7];
    cluster.ids.extend(moved.into_iter().zip([1, 2, 4]));
    cluster.run("mv 1 5 && mv 2 6 && mv 4 7");
    cluster.start(&moved, &moved, &[]);
    cluster.assert_intact(&moved);
    wait_for("the log to have the new addresses", || {
        cluster.run_repair(&cluster.doctor(&moved)["repair"], &|_, _| unreachable!());
        let members = cluster.retry::<Json>(5, "cluster.members", &())["members"].take();
        (0..3).all(|at| members[at]["address"] == cluster.address(moved[at]))
    });
}

/// Asserts that machine 3 has diverged. It must refuse the given call. Its status, pages, metrics and log must report
/// the problem `name`. The commands that `synod doctor` advises must repair it.
#[track_caller]
fn assert_diverged(cluster: &mut Cluster, name: &str, method: &str, params: &Json) {
    wait_for_problem(cluster, 3, name, true);
    assert_eq!(wait_for_problem(cluster, 1, name, false)["peers"], json!([3]));
    assert_eq!(fault(cluster.call::<Json>(3, method, params)).code, UNAVAILABLE.code);
    let page = |path| security::page(cluster.port(3), path);
    assert!(page("/readyz").contains(name) && page("/metrics").contains("\nsynod_diverged 1\n"));
    let warning = "node 3 disagrees with 1, 2";
    wait_for("the page and the log", || page("/dashboard").contains(warning) && cluster.read_log(3).contains(warning));
    assert!(cluster.sh(&format!("synod status --connect {}", cluster.address(1))).stdout.contains(warning));
    let report = cluster.doctor(&[1]);
    assert_eq!(report["findings"][0]["name"], "diverged", "{report}");
    cluster.run_repair(&report["repair"], &|cluster, machine| cluster.start(&[machine], &THREE, &[]));
    cluster.assert_intact(&THREE);
    wait_for("agreement", || THREE.iter().all(|node| cluster.status(*node)["problems"] == json!([])));
}

#[test]
fn a_lab_node_that_missed_a_reset_does_not_serve_in_production() {
    let mut cluster = Cluster::with_data(3, &["--lab"]);
    cluster.propose(3, "default", "old");
    cluster.kill(&[3]);
    cluster.retry::<Json>(1, "lab.reset", &());
    assert_eq!(cluster.propose(1, "default", "new"), "new");
    cluster.kill(&[1, 2]);
    cluster.start(&THREE, &THREE, &[]);
    assert_diverged(&mut cluster, "instances_diverged", "propose", &json!(["third"]));
    assert_eq!(cluster.propose(3, "default", "third"), "new");
}

#[test]
fn a_second_chosen_value_is_detected_and_its_instance_logged() {
    let mut cluster = Cluster::with_data(3, &["--lab"]);
    cluster.kill(&THREE);
    for (node, value) in THREE.into_iter().zip(["first", "first", "second"]) {
        cluster.start(&[node], &THREE, &["--lab"]);
        cluster.retry::<Json>(node, "commit", &("1.1", value, "the-instance"));
        cluster.terminate(node);
    }
    // The second start loads the values from the archive.
    cluster.start(&THREE, &THREE, &[]);
    cluster.kill(&[2, 3]);
    cluster.start(&[2, 3], &THREE, &[]);
    wait_for("the instance's name", || cluster.read_log(3).contains("'the-instance'"));
    assert_eq!(cluster.get(3, "k").as_deref(), Some("kept"), "the log is not affected");
    assert_diverged(&mut cluster, "instances_diverged", "decided", &json!(["the-instance"]));
    assert_eq!(cluster.propose(3, "the-instance", "third"), "first");
}

#[test]
fn diverged_state_is_detected() {
    // Two restores with the same generation and revision, from backups that differ in one key.
    let mut cluster = Cluster::with_data(3, &[]);
    for name in ["a", "b"] {
        cluster.put(1, "x", name);
        cluster.run(&format!("synod backup --connect {} {name}", cluster.address(1)));
    }
    cluster.wipe(&THREE);
    let options = synod::store::backup::RestoreOptions { highest: Some(1000), ..Default::default() };
    for name in ["a", "b"] {
        let dirs = THREE.map(|node| (node.to_string().parse().unwrap(), cluster.root().join(format!("{name}{node}"))));
        synod::store::backup::restore_with(&cluster.root().join(name), &dirs, &options, 7).unwrap();
    }
    cluster.run("mv a1 1 && mv a2 2 && mv b3 3");
    cluster.start(&THREE, &THREE, &[]);
    assert_diverged(&mut cluster, "log_diverged", "kv.get", &json!(["x"]));
    assert_eq!(cluster.get(3, "x").as_deref(), Some("a"));
}
