//! No fencing token or item ID is issued twice, whatever reset or recovery lies between.

use std::fs;
use std::process::Command;

use rusqlite::Connection;
use serde_json::{Value as Json, json};
use synod::api::{LockAnswer, Wrote};
use synod::protocol::faults::FENCED;

use crate::support::nodes::{Nodes, SYNOD, fault, retry_unavailable};
use crate::support::process::Ran;
use crate::support::{until, wait_for};

/// Takes the lock `job` and adds an item. Returns the token and the item's ID.
fn issue(nodes: &Nodes, node: usize, owner: &str) -> (u64, u64) {
    let (client, request) = (nodes.client(node), |number: u32| json!({"request": format!("{owner}/{number}")}));
    let acquire = json!(["job", owner, 600_000, 0, request(1)]);
    let grant: LockAnswer = retry_unavailable(|| client.call("lock.acquire", &acquire)).unwrap();
    let put: Wrote = retry_unavailable(|| client.call("queue.put", &json!(["jobs", owner, request(2)]))).unwrap();
    (grant.token.unwrap(), put.id.unwrap())
}

#[track_caller]
fn assert_fenced_off(nodes: &Nodes, token: u64) {
    let write = json!(["key", "stale", {"token": token}]);
    let refused = fault(retry_unavailable(|| nodes.client(0).call::<_, Json>("kv.put", &write)));
    assert_eq!(refused.code, FENCED.code, "{refused:?}");
}

#[test]
fn a_lab_continues_counting_after_a_restart_of_everything() {
    let mut nodes = Nodes::lab(3);
    let former = issue(&nodes, 0, "former");
    nodes.restart_all();
    nodes.kill_all();
    nodes.start_stopped_nodes();
    let present = issue(&nodes, 0, "present");
    assert_eq!((former.0, present.0), (1, 2));
    assert!(present.1 > former.1, "{former:?} {present:?}");
    assert_fenced_off(&nodes, former.0);
}

/// A stopped lab of the initial members 0 to 4. Nodes 3 and 4 were removed and node 0 was down, so only nodes 1 and 2
/// know the numbers that this returns.
fn lab_with_numbers_at_a_minority() -> (Nodes, (u64, u64)) {
    let mut nodes = Nodes::lab(5);
    for removed in [3, 4] {
        let id = nodes.ports.at(removed);
        until("the removal", || nodes.client(1).call::<_, Json>("cluster.remove", &(id,)).ok());
    }
    wait_for("node 0 to know the members", || {
        nodes.call::<Json>(0, "lab.restart_local", &())["intact_log"]["members"]
            .as_array()
            .is_some_and(|all| all.len() == 3)
    });
    [0, 3, 4].into_iter().for_each(|node| nodes.kill(node));
    let former = issue(&nodes, 1, "former");
    nodes.kill_all();
    (nodes, former)
}

#[test]
fn a_lab_skips_the_numbers_of_members_that_its_restart_does_not_reach() {
    let (mut nodes, former) = lab_with_numbers_at_a_minority();
    // A wiped member does not complete the majority.
    fs::remove_dir_all(nodes.data_of(1)).unwrap();
    [0, 1, 3, 4].into_iter().for_each(|node| nodes.start(node));
    nodes.restart_all();
    let present = issue(&nodes, 0, "present");
    assert!(present.0 > former.0 && present.1 > former.1, "{former:?} {present:?}");
    assert_fenced_off(&nodes, former.0);
}

#[test]
fn a_lab_skips_the_numbers_of_a_wiped_majority() {
    let mut nodes = Nodes::lab(3);
    issue(&nodes, 0, "former");
    wait_for("node 0 to have entries", || nodes.call::<Json>(0, "lab.restart_local", &())["issued"]["token"] == 1);
    for node in [1, 2] {
        nodes.kill(node);
    }
    for node in [1, 2] {
        fs::remove_dir_all(nodes.data_of(node)).unwrap();
        nodes.start(node);
    }
    nodes.restart_all();
    assert_eq!(nodes.call::<Json>(0, "lab.restart_local", &())["issued"]["token"], 1_000_000_001);
}

#[test]
fn a_lab_skips_the_numbers_of_a_wiped_majority_if_the_remaining_log_is_corrupt() {
    let mut nodes = Nodes::lab(3);
    issue(&nodes, 0, "former");
    wait_for("node 0 to have entries", || nodes.call::<Json>(0, "lab.restart_local", &())["issued"]["token"] == 1);
    nodes.kill_all();
    let corrupt = "UPDATE log SET entries = zeroblob(length(entries)) WHERE instr(entries, CAST('former' AS BLOB))";
    assert!(Connection::open(nodes.data_of(0).join("node.db")).unwrap().execute(corrupt, []).unwrap() > 0);
    for node in [1, 2] {
        fs::remove_dir_all(nodes.data_of(node)).unwrap();
    }
    nodes.start_stopped_nodes();
    assert_eq!(nodes.call::<Json>(0, "lab.restart_local", &())["intact_log"], Json::Null);
    nodes.restart_all();
    let token = nodes.call::<Json>(0, "lab.restart_local", &())["issued"]["token"].as_u64().unwrap();
    assert!(token >= 1_000_000_000, "{token}");
}

#[test]
fn a_lab_continues_counting_if_its_restart_reaches_a_majority_of_the_present_members() {
    let (mut nodes, former) = lab_with_numbers_at_a_minority();
    [0, 1, 3, 4].into_iter().for_each(|node| nodes.start(node));
    nodes.call::<Json>(3, "restart", &json!([{"all": true}]));
    nodes.kill(1);
    assert_eq!((former.0, issue(&nodes, 0, "present").0), (1, 2));
}

#[test]
fn a_forced_recovery_skips_the_numbers_of_lost_writes() {
    let mut nodes = Nodes::production(1);
    let mut former = issue(&nodes, 0, "first");
    // The second recovery also loses the numbers that the first has skipped to.
    for owner in ["second", "third"] {
        nodes.kill_all();
        let data = nodes.data_of(0);
        for file in ["node.db", "node.db-wal", "votes", "cluster"] {
            _ = fs::remove_file(data.join(file));
        }
        Ran::run(Command::new(SYNOD).arg("recover").arg(&data).arg("--yes"), "").assert_exit(0);
        nodes.start(0);
        let present = issue(&nodes, 0, owner);
        assert!(present.0 > former.0 && present.1 > former.1, "{former:?} {present:?}");
        assert_fenced_off(&nodes, former.0);
        former = present;
    }
}
