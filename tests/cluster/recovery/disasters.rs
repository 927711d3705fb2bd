//! Forced recovery and restores after the loss of a majority.

use std::time::Duration;

use serde_json::Value as Json;
use synod::api::{LockAnswer, Proposed};
use synod::protocol::faults::UNAVAILABLE;

use super::mistakes::wait_for_problem;
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{SYNOD, fault};
use crate::support::releases::binary_of;
use crate::support::{security, wait_for};

fn token(cluster: &Cluster, machine: u32) -> u64 {
    cluster.retry::<LockAnswer>(machine, "lock.acquire", &("L", "owner", 60_000, 0)).token.unwrap()
}

fn back_up(cluster: &Cluster, name: &str) {
    cluster.run(&format!("synod backup --connect {} {name}", cluster.address(1)));
}

#[test]
fn wiped_nodes_never_outvote_the_only_node_with_data() {
    let mut cluster = Cluster::with_data(3, &[]);
    let former = cluster.id(&THREE);
    cluster.wipe(&[1, 2]);
    cluster.start(&[1, 2], &THREE, &[]);
    cluster.id(&THREE);
    cluster.kill(&THREE);
    cluster.run("synod recover 1 --yes && synod recover 2 --yes");
    cluster.start(&[1, 2], &THREE, &[]);
    cluster.assert_no_read(1, "k", Duration::from_secs(2));
    cluster.start(&[3], &THREE, &[]);
    cluster.assert_intact(&THREE);
    assert_ne!(cluster.id(&THREE), former);
}

#[test]
fn forced_recovery_of_the_survivor_creates_a_cluster_that_others_join() {
    let mut cluster = Cluster::with_data(3, &[]);
    let (former, issued) = (cluster.id(&THREE), token(&cluster, 1));
    cluster.wipe(&[2, 3]);
    cluster.kill(&[1]);
    assert!(cluster.run("synod recover 1 --yes").contains("synod recover 1 --new-cluster"));
    cluster.run("cp -R 1 before");
    let dry_run = cluster.sh("synod recover 1 --new-cluster");
    assert!(dry_run.code == Some(1) && dry_run.stdout.contains("acknowledged writes"), "{dry_run:?}");
    assert_eq!(cluster.sh("synod recover 1 --new-cluster --highest 0 --yes").code, Some(2));
    cluster.run("diff -r 1 before && synod recover 1 --new-cluster --yes && synod verify 1/set-aside-1");
    cluster.start(&[1], &THREE, &[]);
    cluster.assert_intact(&[1]);
    assert!(token(&cluster, 1) > issued);
    cluster.start(&[2, 3], &THREE, &[]);
    [2, 3].into_iter().for_each(|node| _ = cluster.add(1, node));
    cluster.assert_intact(&THREE);
    assert_ne!(cluster.id(&THREE), former);
}

#[test]
fn a_recovering_survivor_still_supplies_all_its_data() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.snapshot(1);
    cluster.wipe(&[3]);
    cluster.propose(1, "later", "v");
    cluster.kill(&[1]);
    cluster.copy("snapshot-1", 1);
    cluster.start(&[1], &THREE, &[]);
    wait_for("the rollback to be noticed", || cluster.status(1)["memory"]["whole"] == false);
    cluster.wipe(&[2]);
    cluster.kill(&[1]);
    cluster.run("cp -R 1 copy && synod recover copy --yes && synod backup --data copy backup");
    assert!(cluster.run("synod backup verify backup").contains("1 keys"));
    // Forced recovery is run only on the empty nodes.
    cluster.start(&[2, 3], &THREE, &[]);
    cluster.kill(&[2, 3]);
    cluster.run("synod recover 2 --yes && synod recover 3 --yes");
    cluster.start(&THREE, &THREE, &[]);
    cluster.assert_intact(&THREE);
}

#[test]
fn a_restored_cluster_starts_with_old_seals_and_no_generation_option() {
    let seal = ["--seal", "seals"];
    let mut cluster = Cluster::with_data(4, &seal);
    back_up(&cluster, "backup");
    cluster.wipe(&THREE);
    cluster.run("synod restore backup --data 1 2 3");
    cluster.start(&THREE, &THREE, &seal);
    cluster.assert_intact(&THREE);
    cluster.wipe(&[3]);
    cluster.start(&[3], &THREE, &seal);
    cluster.start(&[4], &[1], &["--join"]);
    cluster.add(1, 4);
    cluster.assert_intact(&[3, 4]);
}

#[test]
fn restoring_on_each_machine_requires_the_member_list() {
    let mut cluster = Cluster::with_data(3, &[]);
    back_up(&cluster, "backup");
    cluster.wipe(&THREE);
    for node in THREE {
        cluster.run(&format!("synod restore backup --data {node}"));
        cluster.spawn(node, &THREE, &[]);
        assert_eq!(cluster.exit_code(node), Some(2));
        assert!(cluster.read_log(node).contains("restore again"));
        cluster.start(&[node], &[node], &[]);
    }
    // Clusters that have run separately do not serve once they list each other.
    cluster.kill(&THREE);
    cluster.start(&THREE, &THREE, &[]);
    for node in THREE {
        wait_for_problem(&cluster, node, "rival_cluster", true);
        assert_eq!(fault(cluster.call::<Json>(node, "lock.acquire", &("L", "owner", 9000, 0))).code, UNAVAILABLE.code);
    }
    assert_eq!(cluster.doctor(&THREE)["findings"][0]["name"], "other_cluster");

    cluster.wipe(&THREE);
    let members = THREE.map(|node| format!("--member {node}={}", cluster.address(node))).join(" ");
    THREE.into_iter().for_each(|node| _ = cluster.run(&format!("synod restore backup --data {node} {members}")));
    cluster.start(&THREE, &THREE, &[]);
    cluster.assert_intact(&THREE);
    cluster.id(&THREE);
}

#[test]
fn separate_restores_continue_after_the_highest_number_given() {
    let mut cluster = Cluster::bootstrap(3, &THREE);
    token(&cluster, 1);
    back_up(&cluster, "backup");
    cluster.wipe(&THREE);
    let members = THREE.map(|node| format!("--member {node}={}", cluster.address(node))).join(" ");
    for node in THREE {
        cluster.run(&format!("synod restore backup --data {node} --highest 5000 {members}"));
    }
    cluster.start(&THREE, &THREE, &[]);
    let next = token(&cluster, 1);
    assert!((5001..5100).contains(&next), "{next}");
}

#[test]
fn fencing_tokens_never_decrease_across_restores() {
    let mut cluster = Cluster::bootstrap(1, &[1]);
    let mut issued = token(&cluster, 1);
    back_up(&cluster, "older");
    let time = |name| synod::store::backup::look(&cluster.root().join(name)).unwrap().time.as_second();
    wait_for("a later backup", || {
        back_up(&cluster, "newer");
        time("newer") > time("older") + 2
    });
    for arguments in ["older --highest 5000", "older", "newer", "older"] {
        cluster.wipe(&[1]);
        let is_warned = cluster.run(&format!("synod restore {arguments} --data 1")).contains("beyond 32 bits");
        cluster.start(&[1], &[1], &[]);
        let next = token(&cluster, 1);
        assert!(next > issued.max(5000), "{arguments}: {next} after {issued}");
        assert_eq!([is_warned, next > i32::MAX as u64], [!arguments.contains("--highest"); 2]);
        issued = next;
    }
}

/// Each set of acceptors has a number, which is part of its fast ballot. The log index of the membership change
/// would be too large for that after a restore.
#[test]
fn the_fast_ballot_resumes_after_a_restore_and_a_replacement() {
    // The directories of 0.5.0 number a set of acceptors by its log index.
    for restorer in [SYNOD.into(), binary_of("57fec12")] {
        let mut cluster = Cluster::new(4);
        cluster.program = restorer;
        cluster.start(&THREE, &THREE, &["--new"]);
        cluster.fill();
        let synod = cluster.program.display().to_string();
        cluster.run(&format!("{synod} backup --connect {} backup", cluster.address(1)));
        cluster.wipe(&THREE);
        cluster.run(&format!("{synod} restore backup --data 1 2 3"));
        cluster.start(&THREE, &THREE, &[]);
        cluster.start(&[4], &THREE, &["--join"]);
        cluster.add(1, 4);
        cluster.remove(1, 3);
        let members = [1, 2, 4];
        cluster.wait_for_handoff(&members);
        [1, 2, 3, 4].into_iter().for_each(|node| cluster.terminate(node));
        cluster.program = SYNOD.into();
        cluster.start(&members, &members, &[]);
        let mut number = 0;
        wait_for("a fast ballot", || {
            number += 1;
            cluster.retry::<Proposed>(4, "propose", &("v", format!("after-{number}"))).ballot.round == 0
        });
        let metrics = security::page(cluster.port(4), "/metrics");
        assert!(
            !metrics.contains("\nsynod_paxos_fast_decisions_total 0\n") && metrics.contains("fast_decisions_total")
        );
        cluster.assert_intact(&members);
    }
}
