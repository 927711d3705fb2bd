//! Limits on Paxos instances, inode exhaustion, and the journal of chosen values.

use std::fs;
use std::process::Command;

use serde_json::json;
use synod::api::LimitsAnswer;
use synod::protocol::faults::{BAD_OPTION, FULL, UNAVAILABLE};

use super::{decide, decide_many, write};
use crate::support::nodes::{Nodes, SYNOD, address_of, fault, retry_unavailable};
use crate::support::process::Ran;
use crate::support::tools::may_mount;
use crate::support::wait_for;

#[test]
fn failed_proposals_do_not_count_towards_the_limit() {
    let mut nodes = Nodes::production(3);
    write(&nodes, "kv.set_limits", &(json!({ "instances": 3 }),));
    nodes.kill_all();
    nodes.start(0);
    (0..5).for_each(|at| assert_eq!(fault(nodes.try_propose(0, 1, &format!("i{at}"), 20)).code, UNAVAILABLE.code));
    nodes.start_stopped_nodes();
    // Unlike a write, a read returns only once this follower has applied the log entry that sets the instance limit.
    assert_eq!(
        retry_unavailable(|| nodes.client(0).call::<_, LimitsAnswer>("kv.limits", &())).unwrap().instance_limit,
        Some(3)
    );
    assert_eq!(nodes.status(0).counters["instances"], 0);
    ["a", "b", "c"].into_iter().for_each(|instance| _ = decide(&nodes, instance, "x"));
    assert_eq!(fault(nodes.try_propose(0, 1, "i0", 5000)).code, FULL.code);
}

#[test]
fn the_byte_limit_survives_a_restart_and_a_retirement_frees_bytes() {
    let (mut nodes, value) = (Nodes::production(1), "x".repeat(880));
    write(&nodes, "kv.set_limits", &(json!({ "instance_bytes": 1000 }),));
    assert_eq!(
        fault(nodes.client(0).call::<_, ()>("kv.set_limits", &(json!({ "instance_bytes": 0 }),))).code,
        BAD_OPTION.code
    );
    decide(&nodes, "a/1", &value);
    nodes.kill(0);
    nodes.start(0);
    write(&nodes, "kv.put", &("k", 1));
    assert!(nodes.status(0).instance_alarms().next().unwrap().contains("900 of 1000 bytes"));
    assert!(fault(nodes.try_propose(0, &value, "b/1", 5000)).string.contains("instance_bytes"));
    write(&nodes, "retire", &("a/",));
    wait_for("the deletion", || nodes.status(0).instance_bytes.unwrap().used == 0);
    decide(&nodes, "b/1", &value);
}

/// The node starts on a disk whose inodes an earlier release has used up.
#[test]
fn decided_files_do_not_use_up_the_inodes_that_the_database_needs() {
    if !may_mount() {
        return;
    }
    let mut nodes = Nodes::production(1);
    nodes.kill(0);
    let script = r#"mount -t tmpfs -o size=200m,nr_inodes=500 tmpfs "$0" && mkdir "$0/decided" && touch "$0/lock" "$0/node.log" &&
        { (cd "$0/decided" && touch $(seq -f %g.txt 500) 2>/dev/null); exec "$@"; }"#;
    nodes.run_under(0, ["unshare", "-rm", "sh", "-c", script, nodes.data_of(0).to_str().unwrap()]);
    nodes.start(0);
    nodes.init();
    let has_metric = |line: &str| nodes.client(0).get("/metrics").unwrap().lines().any(|found| found == line);
    write(&nodes, "kv.put", &("k", 1));
    decide_many(&nodes, "a/", 600);
    wait_for("the files to stop at the reserve", || {
        has_metric("synod_paxos_files_paused 1") && has_metric("synod_disk_free_inodes 128")
    });
    let doctor = Ran::run(Command::new(SYNOD).args(["doctor", "--connect", &address_of(nodes.ports.at(0))]), "");
    assert!(doctor.stdout.contains("has stopped writing decided files"), "{}", doctor.stdout);
    decide(&nodes, "b", "x");
    write(&nodes, "retire", &("a/",));
    wait_for("the files to resume", || {
        has_metric("synod_paxos_files_paused 0") && nodes.status(0).counters["files_pending"] == 0
    });
}

#[test]
fn the_journal_has_each_value_once_across_restarts() {
    let mut nodes = Nodes::production(1);
    let dir = nodes.data_of(0).join("decided");
    let mut run = |options: &[&str], instances: &[&str]| {
        nodes.kill(0);
        nodes.set_args(0, &options.iter().map(Into::into).collect::<Vec<_>>());
        nodes.start(0);
        for instance in instances {
            decide(&nodes, instance, "x\ny");
            assert!(*instance != "default" || dir.join("default.txt").exists(), "the call waits for its file");
        }
        wait_for("the files", || nodes.status(0).counters["files_pending"] == 0);
    };
    let lines = || {
        let text = fs::read_to_string(dir.join("journal.log")).unwrap();
        text.lines().map(|line| line["2026-11-20 09:44:00\t".len()..].replace("\tx\\ny", "")).collect::<Vec<_>>()
    };
    run(&["--decided-format=auto"], &["old"]);
    assert!(dir.join("old.txt").exists() && !dir.join("journal.log").exists());
    run(&["--decided-format=journal"], &["default", "b"]);
    run(&[], &[]);
    run(&["--no-decided-files"], &["missed"]);
    fs::remove_file(dir.join("default.txt")).unwrap();
    run(&["--decided-format=auto"], &["a"]);
    assert_eq!(lines(), ["old", "default", "b", "missed", "a"]);
    assert!(dir.join("default.txt").exists() && !dir.join("a.txt").exists());
    fs::remove_dir_all(&dir).unwrap();
    run(&["--decided-format=auto"], &[]);
    assert_eq!(lines().len(), 5);
}
