//! A node becomes a member only when it has the Paxos decisions as well as the replicated log. It is ready only when it
//! also has the eventual board and its keys of the hash table.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{CHANGING, MEMBER, NEWCOMER_SILENT};

use super::writes::{JOURNAL, Kind, PAGE};
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{fault, is_ready};
use crate::support::proxy::Proxy;
use crate::support::{until, wait_for, wait_for_count};

/// Enough that copying them takes many round trips.
const DECISIONS: usize = 6 * PAGE;

#[test]
fn a_wiped_node_is_ready_only_with_all_decisions() {
    let mut cluster = with_decisions(3 * DECISIONS);
    cluster.wipe(&[3]);
    cluster.start(&[3], &THREE, &[JOURNAL]);
    cluster.wait_until_ready(&[3]);
    assert!(has_state(&cluster, 3));
    assert_eq!(count_decisions(&cluster, 3), 3 * DECISIONS);
}

#[test]
fn a_wiped_node_is_ready_only_with_all_posts_and_keys() {
    let mut cluster = Cluster::bootstrap(3, &THREE);
    cluster.wait_until_ready(&THREE);
    cluster.post_many(&THREE, DECISIONS);
    cluster.write_many(1, Kind::DhtKey, DECISIONS);
    for node in [3, 1, 2] {
        cluster.wipe(&[node]);
        cluster.start(&[node], &THREE, &[]);
        cluster.wait_until_ready(&[node]);
        assert_eq!(cluster.count_posts(node), 3 * DECISIONS);
        let keys: usize = cluster
            .database(node)
            .query_row("SELECT count(*) FROM overlay", [], |row| row.get::<_, u16>(0))
            .unwrap()
            .into();
        assert_eq!(keys, DECISIONS);
    }
}

/// The wiped members cannot finish recovering their eventual boards, because the dead member may hold some of their
/// posts.
#[test]
fn members_that_were_wiped_beside_a_dead_one_serve_also_after_a_restart() {
    let (all, running) = ([1, 2, 3, 4, 5], [1, 2, 3, 4]);
    let mut cluster = Cluster::bootstrap(5, &all);
    cluster.put(1, "k", "v");
    cluster.wait_until_voting(&all);
    cluster.post_many(&all, 1);
    cluster.kill(&[5]);
    for node in running {
        cluster.wipe(&[node]);
        cluster.start(&[node], &all, &[]);
        cluster.wait_until_ready(&[node]);
    }
    cluster.kill(&running);
    cluster.start(&running, &all, &[]);
    cluster.wait_until_ready(&running);
    running.into_iter().for_each(|node| _ = cluster.retry::<Json>(node, "board.eventual.post", &("provisional",)));
    cluster.start(&[5], &all, &[]);
    cluster.wait_until_voting(&all);
    all.into_iter().for_each(|node| wait_for_count("posts", 9, || cluster.count_posts(node)));
}

#[test]
fn a_starting_cluster_never_reports_a_key_of_the_hash_table_as_missing() {
    let all = [1, 2, 3, 4, 5];
    let mut cluster = Cluster::bootstrap(5, &all);
    cluster.wait_until_ready(&all);
    let names = cluster.write_many(1, Kind::DhtKey, 40);
    cluster.kill(&all);
    let get = |name| json!({ "methodName": "dht.get", "params": [name, { "deadline_ms": 500 }], "independent": true });
    for node in all {
        cluster.start(&[node], &all, &[]);
        let results: Vec<Json> = cluster.retry(node, "system.multicall", &(Vec::from_iter(names.iter().map(get)),));
        for (name, result) in names.iter().zip(results) {
            assert!(result[0]["value"] == *name || result["faultCode"].is_i64(), "{name} on node {node}: {result}");
        }
    }
    cluster.assert_kept(5, Kind::DhtKey, &names);
}

#[test]
fn the_replacement_of_a_dead_machine_is_a_member_only_with_all_decisions() {
    let mut cluster = with_decisions(0);
    cluster.wipe(&[3]);
    // A node copies the state when it starts. It can receive later decisions only through its addition.
    cluster.start(&[4], &[1], &["--join", JOURNAL]);
    wait_for("the node's own recovery", || has_state(&cluster, 4));
    cluster.write_many(1, Kind::Decision, DECISIONS);
    [1, 2].into_iter().for_each(|node| wait_for_count("decisions", DECISIONS, || count_decisions(&cluster, node)));
    thread::scope(|scope| {
        scope.spawn(|| cluster.add(1, 4));
        // From here on, every majority includes the new node.
        wait_for("the new member", || is_listed(&cluster, "members", 4));
        assert_eq!(count_decisions(&cluster, 4), DECISIONS);
    });
    assert_eq!(cluster.propose(1, "new", "v"), "v");
}

#[test]
fn removing_a_node_cancels_its_pending_addition_or_promotion() {
    for is_learner in [false, true] {
        let mut cluster = Cluster::with_data(5, &["--lab"]);
        cluster.start(&[4, 5], &THREE, &["--join", "--lab"]);
        let (method, params) = if is_learner {
            cluster.add_as_learner(1, 4);
            ("cluster.promote", json!([4, { "deadline_ms": 500 }]))
        } else {
            ("cluster.add", json!([4, cluster.address(4), { "deadline_ms": 500 }]))
        };
        wait_for("the node's own recovery", || has_state(&cluster, 4));
        // The node receives the log from the leader, but cannot copy the decisions from a majority.
        let leader = cluster.leader(1);
        for follower in THREE.into_iter().filter(|&node| node != leader) {
            cluster.retry::<Json>(4, "lab.link.cut", &(follower,));
        }
        fault(cluster.call::<Json>(leader, method, &params));
        cluster.remove(leader, 4);
        cluster.retry::<Json>(4, "lab.link.heal", &());
        // Members change one at a time, so a change that was still pending would complete before this one.
        cluster.add(1, 5);
        assert_eq!(["members", "learners"].map(|role| is_listed(&cluster, role, 4)), [false; 2], "{method}");
    }
}

#[test]
fn a_cancellation_succeeds_at_every_stage_and_both_callers_learn_of_it() {
    for (is_learner, blocked) in [(true, ">log.accept<"), (false, ">log.accept<"), (false, ">recovery.compare<")] {
        let mut cluster = Cluster::with_data(5, &[]);
        cluster.start(&[4, 5], &THREE, &["--join"]);
        wait_for("the node's own recovery", || has_state(&cluster, 4));
        cluster.put(1, "missed", "by the new node");
        let is_open = Arc::new(AtomicBool::new(false));
        let passes = is_open.clone();
        let proxy = Proxy::start(cluster.address(4), move |request, forward| {
            (passes.load(Ordering::SeqCst) || !request.contains(blocked)).then(forward)?
        });
        let follower = cluster.leader(1) % 3 + 1;
        let params = json!([4, proxy.address, { "learner": is_learner }]);
        let (refusal, removal) = thread::scope(|scope| {
            let add = || Some(fault(cluster.call::<Json>(1, "cluster.add", &params)));
            let add = scope
                .spawn(move || until("the end of the addition", || add().filter(|it| it.code != NEWCOMER_SILENT.code)));
            let removal: Json = cluster.retry(follower, "cluster.remove", &(4,));
            (add.join().unwrap(), removal)
        });
        assert_eq!(removal["message"], "The addition of 4 was cancelled.");
        assert!(refusal.code == CHANGING.code && refusal.string.contains("cancelled"), "{refusal}");
        is_open.store(true, Ordering::SeqCst);
        cluster.add(1, 5);
        assert_eq!(["members", "learners"].map(|role| is_listed(&cluster, role, 4)), [false; 2], "{blocked}");
    }
}

#[test]
fn already_a_member_is_never_reported_from_an_uncommitted_entry() {
    for role in ["members", "learners"] {
        let mut cluster = Cluster::with_data(4, &[]);
        cluster.start(&[4], &THREE, &["--join"]);
        cluster.id(&[1, 4]);
        let leader = cluster.leader(1);
        let followers: Vec<u32> = THREE.into_iter().filter(|&node| node != leader).collect();
        cluster.signal(&followers, "STOP");
        let params = json!([4, cluster.address(4), { "deadline_ms": 80, "learner": role == "learners" }]);
        let faults: Vec<_> = (0..6).map(|_| fault(cluster.call::<Json>(leader, "cluster.add", &params))).collect();

        // The next leader drops any entry that the calls have appended.
        cluster.kill(&[1, 2, 3, 4]);
        cluster.start(&followers, &THREE, &[]);
        cluster.put(followers[0], "led", "again");
        cluster.start(&[leader], &THREE, &[]);
        cluster.wait_until_equal(&THREE);
        assert!(!is_listed(&cluster, role, 4));
        assert!(faults.iter().all(|fault| fault.code != MEMBER.code), "{role}: {faults:?}");
    }
}

#[test]
fn a_cluster_that_commits_but_cannot_decide_is_not_healthy() {
    let mut cluster = with_decisions(3);
    cluster.kill(&THREE);
    for node in [2, 3] {
        crate::support::files::empty_vote_file(&cluster.data(node), None);
        cluster.database(node).execute("UPDATE archive SET value = '<int>0</int>'", []).unwrap();
    }
    cluster.start(&THREE, &THREE, &[JOURNAL]);
    THREE.into_iter().for_each(|node| _ = cluster.put(node, "log", "works"));
    fault(cluster.call::<Json>(1, "propose", &json!(["v", "new", { "deadline_ms": 300 }])));
    assert_eq!([2, 3].map(|node| is_ready(cluster.port(node))), [false; 2]);
    let report = diagnose(&cluster);
    assert_eq!(report["status"], "errors", "{report}");
    assert!(report["findings"].as_array().unwrap().iter().any(|it| it["name"] == "cannot_decide"), "{report}");
}

#[test]
fn doctor_reports_a_recovering_node_and_advises_no_forced_recovery() {
    let mut cluster = Cluster::with_data(3, &["--lab"]);
    let wiped = cluster.leader(1) % 3 + 1;
    let other = wiped % 3 + 1;
    cluster.wipe(&[wiped]);
    // The recovery needs both peers, so it lasts until the link is healed.
    cluster.retry::<Json>(other, "lab.link.cut", &(wiped,));
    cluster.start(&[wiped], &THREE, &["--lab"]);
    let report = diagnose(&cluster);
    assert_eq!(
        [&report["status"], &report["repair"], &report["last_resort"]],
        [&json!("errors"), &json!([]), &json!([])]
    );
    cluster.retry::<Json>(other, "lab.link.heal", &());
    cluster.wait_until_ready(&[wiped]);
}

#[test]
fn doctor_advises_no_forced_recovery_while_a_member_is_added() {
    let mut cluster = with_decisions(DECISIONS);
    cluster.start(&[4], &[1], &["--join", JOURNAL]);
    thread::scope(|scope| {
        let change = scope.spawn(|| {
            cluster.add(1, 4);
            cluster.wait_for_handoff(&[1, 2, 3, 4]);
        });
        while !change.is_finished() {
            let report = diagnose(&cluster);
            assert_eq!(report["last_resort"], json!([]), "{report}");
        }
    });
}

/// Three members that have learned `count` decisions, and a spare machine.
fn with_decisions(count: usize) -> Cluster {
    let mut cluster = Cluster::new(4);
    cluster.start(&THREE, &THREE, &["--new", JOURNAL]);
    cluster.put(1, "k", "v");
    cluster.wait_until_voting(&THREE);
    cluster.write_many(1, Kind::Decision, count);
    THREE.into_iter().for_each(|node| wait_for_count("decisions", count, || count_decisions(&cluster, node)));
    cluster
}

/// A report that covers every member. On a busy machine, the doctor's call to a running node can time out.
fn diagnose(cluster: &Cluster) -> Json {
    until("every member to respond to the doctor", || {
        let report = cluster.doctor(&THREE);
        let is_complete = report["nodes"].as_array()?.iter().all(|node| node["answers"] == true);
        is_complete.then_some(report)
    })
}

fn count_decisions(cluster: &Cluster, node: u32) -> usize {
    status(cluster, node)["counters"]["decided"].as_u64().unwrap() as usize
}

/// Also checks the list of missing parts, because `/readyz` itself relies on `has_state`.
fn has_state(cluster: &Cluster, node: u32) -> bool {
    let state = status(cluster, node)["memory"].take();
    let has_no_quorums = |missing: &Json| missing["part"] == "board" || missing["part"] == "overlay";
    state["has_state"] != false && state["forgotten"].as_array().unwrap().iter().all(has_no_quorums)
}

/// Lists no instances, so that polling is cheap.
fn status(cluster: &Cluster, node: u32) -> Json {
    cluster.retry(node, "status", &("default",))
}

fn is_listed(cluster: &Cluster, role: &str, node: u32) -> bool {
    let membership: Json = cluster.retry(1, "cluster.members", &());
    membership[role].as_array().into_iter().flatten().any(|listed| listed["node"] == node)
}
