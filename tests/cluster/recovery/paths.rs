//! A start with a wrong or missing path is refused or harmless, and the corrected start serves as before.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::SYNOD;
use crate::support::releases::{binary_of, earlier_binary};
use crate::support::wait_for;

const SEAL: [&str; 2] = ["--seal", "disk/seals"];

/// A stopped cluster whose seals are outside the data directories. Its nodes ran `program`, and have some data.
fn stopped(program: PathBuf) -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.program = program;
    cluster.start(&THREE, &THREE, &SEAL);
    cluster.init(1);
    cluster.fill();
    cluster.kill(&THREE);
    cluster.program = SYNOD.into();
    cluster
}

#[track_caller]
fn assert_refused(cluster: &mut Cluster, flags: &[&str], advice: &str) {
    for node in THREE {
        cluster.spawn(node, &THREE, flags);
        assert!(!cluster.has_started(node), "node {node} runs with {flags:?}");
        assert_eq!(cluster.exit_code(node), Some(2), "{flags:?}");
        let logged = cluster.read_log(node);
        assert!(logged.lines().last().unwrap().contains(advice), "{logged}");
    }
}

#[track_caller]
fn assert_serves_as_before(cluster: &mut Cluster) {
    cluster.start(&THREE, &THREE, &SEAL);
    cluster.assert_intact(&THREE);
    THREE.into_iter().for_each(|node| assert!(!cluster.read_log(node).contains("corruption in seal")));
}

#[track_caller]
fn assert_misplaced_seals_are_refused(mut cluster: Cluster) {
    cluster.run("mv disk unmounted && mkdir disk");
    assert_refused(&mut cluster, &SEAL, "mount its disk");
    assert_refused(&mut cluster, &["--seal", "disk"], "mount its disk");
    cluster.run("rmdir disk && mv unmounted disk");
    assert_refused(&mut cluster, &["--seal", "typo"], "correct --seal");
    assert_refused(&mut cluster, &[], "pass --seal");
    assert!(!cluster.root().join("typo").exists());
    assert_serves_as_before(&mut cluster);
}

#[test]
fn a_misplaced_seal_is_refused() {
    assert_misplaced_seals_are_refused(stopped(SYNOD.into()));
}

#[test]
fn a_misplaced_seal_is_refused_after_an_upgrade() {
    assert_misplaced_seals_are_refused(stopped(earlier_binary()));
}

/// In a directory of 0.4.0, the file `seal.external` is empty, and so tells nothing about the seal that belongs to it.
/// The other files are as 0.5.0 writes them.
#[test]
fn a_misplaced_seal_is_refused_after_an_upgrade_from_0_4_0() {
    let cluster = stopped(binary_of("57fec12"));
    cluster.run("for mark in */seal.external; do : >$mark; done");
    assert_misplaced_seals_are_refused(cluster);
}

/// A directory of 0.3.0 has no mark that its seal is external.
#[test]
fn a_misplaced_seal_is_refused_after_an_upgrade_from_0_3_0() {
    let cluster = stopped(binary_of("57fec12"));
    cluster.run("rm -f */seal.external");
    assert_misplaced_seals_are_refused(cluster);
}

#[test]
fn a_seal_that_was_moved_to_a_wrong_directory_is_named() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.kill(&THREE);
    cluster.start(&THREE, &THREE, &["--seal", "typo"]);
    cluster.kill(&THREE);
    assert_refused(&mut cluster, &SEAL, "typo/seal-");
    cluster.run("mkdir disk && mv typo disk/seals");
    assert_serves_as_before(&mut cluster);
}

#[test]
fn a_node_recovers_from_the_loss_of_either_disk_or_both() {
    let mut cluster = Cluster::with_data(3, &SEAL);
    for loss in ["rm disk/seals/seal-1 && touch 1/seal", "rm -r 1", "rm -r 1 disk/seals/seal-1"] {
        cluster.kill(&[1]);
        cluster.run(loss);
        cluster.start(&[1], &THREE, &SEAL);
        cluster.wait_until_voting(&[1]);
        cluster.assert_intact(&[1]);
    }
}

#[test]
fn starts_before_the_data_disks_are_mounted_are_harmless() {
    let mut cluster = stopped(SYNOD.into());
    cluster.run("mkdir unmounted && mv 1 2 3 unmounted");
    for _ in 0..2 {
        cluster.start(&THREE, &THREE, &SEAL);
        cluster.assert_no_read(1, "k", Duration::from_secs(1));
        cluster.kill(&THREE);
    }
    cluster.run("rm -r 1 2 3 && mv unmounted/* .");
    assert_serves_as_before(&mut cluster);
}

#[test]
fn starts_of_a_majority_on_empty_directories_are_harmless() {
    for flags in [&[][..], &["--join"], &SEAL] {
        let mut cluster = Cluster::with_data(3, if flags == SEAL { flags } else { &[] });
        cluster.kill(&[1, 2]);
        cluster.run("mkdir unmounted && mv 1 2 unmounted");
        cluster.start(&[1, 2], &THREE, flags);
        for node in [1, 2] {
            wait_for("the node to assume a loss", || cluster.status(node)["memory"]["incarnation"] != 0);
        }
        cluster.assert_no_read(3, "k", Duration::from_millis(500));
        cluster.kill(&[1, 2]);
        cluster.run("rm -r 1 2 && mv unmounted/* .");
        cluster.start(&[1, 2], &THREE, flags);
        cluster.assert_intact(&THREE);
    }
}

#[test]
fn every_other_wrong_path_is_refused() {
    let mut cluster = stopped(SYNOD.into());
    fs::write(cluster.root().join("file"), "not what the option expects").unwrap();
    for path in ["missing/name", "file/name"] {
        for flags in [
            "--cluster PATH",
            "--log PATH",
            "--listen unix:PATH",
            "--reload-socket PATH",
            "--cluster-secret PATH",
            "--cluster-secret PATH --credentials PATH",
            "--tls-ca PATH --tls-cert PATH --tls-key PATH",
        ] {
            let flags = flags.replace("PATH", path);
            assert_refused(&mut cluster, &flags.split(' ').chain(SEAL).collect::<Vec<_>>(), path);
        }
    }
    let rotate = "mv 1 0 && mv 2 1 && mv 3 2 && mv 0 3";
    for _ in 0..2 {
        cluster.run(rotate);
        assert_refused(&mut cluster, &SEAL, "belongs to node");
    }
    cluster.run(rotate);
    assert_serves_as_before(&mut cluster);
}
