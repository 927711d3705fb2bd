//! Production nodes choose values in the fast ballot, and serve them from their archives.

use std::collections::BTreeMap;
use std::{fs, thread};

use rusqlite::Connection;
use serde_json::json;
use synod::api::{Decided, DecisionOptions, ListedDecisions, Proposed, Status};
use synod::protocol::values::shown;

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, retry_unavailable};
use crate::support::releases::earlier_binary;
use crate::support::{until, wait_for};

/// A number of values that exceeds one page, both in catch-up and in reads from the store.
const MANY: usize = 300;

/// The chosen values, by instance.
type Chosen = BTreeMap<String, String>;

fn choose(cluster: &Cluster, node: u32, prefix: &str, count: usize, chosen: &mut Chosen) {
    for instance in (0..count).map(|number| format!("{prefix}{number}")) {
        let value = format!("value of {instance}");
        assert_eq!(cluster.propose(node, &instance, &value), value);
        chosen.insert(instance, value);
    }
}

/// Proposes in new instances until a value is chosen in the fast ballot. Retries are needed because the fast ballot
/// requires a timely response from every acceptor of its quorum.
fn choose_fast(cluster: &Cluster, node: u32, chosen: &mut Chosen) -> Proposed {
    until("a value to be chosen in the fast ballot", || {
        let instance = format!("fast{}", chosen.len());
        let proposed: Proposed = cluster.retry(node, "propose", &("fast", &instance));
        chosen.insert(instance, "fast".to_owned());
        (proposed.ballot.round == 0).then_some(proposed)
    })
}

/// All pages of `decisions`.
fn list(cluster: &Cluster, node: u32) -> Vec<(String, String)> {
    let mut listed: Vec<(String, String)> = Vec::new();
    loop {
        let after = listed.last().map(|(instance, _)| instance.clone());
        let options = DecisionOptions { after, limit: Some(280), ..DecisionOptions::default() };
        let ListedDecisions { entries, more } = cluster.retry(node, "decisions", &("", options));
        listed.extend(entries.iter().map(|row| (row.instance.to_string(), shown(&row.value))));
        if !more {
            return listed;
        }
    }
}

#[track_caller]
fn assert_has(cluster: &Cluster, node: u32, chosen: &Chosen) {
    let listed = list(cluster, node);
    assert!(listed.iter().map(|(instance, value)| (instance, value)).eq(chosen), "node {node} has {}", listed.len());
}

#[track_caller]
fn wait_until_learned(cluster: &Cluster, nodes: &[u32], chosen: &Chosen) {
    for &node in nodes {
        wait_for("a node to learn all values", || cluster.status(node)["counters"]["decided"] == chosen.len());
        assert_has(cluster, node, chosen);
    }
}

fn count_rows(cluster: &Cluster, node: u32, table: &str) -> usize {
    let database = Connection::open(cluster.data(node).join("node.db")).unwrap();
    database.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get::<_, u32>(0)).unwrap() as usize
}

fn has_file(cluster: &Cluster, node: u32, instance: &str, value: &str) -> bool {
    let line = fs::read_to_string(cluster.data(node).join(format!("decided/{instance}.txt")));
    line.is_ok_and(|line| line.ends_with(&format!(" - Set value to: {value}\n")))
}

#[test]
fn values_survive_a_restart_and_are_served_from_the_archive() {
    let (mut cluster, mut chosen) = (Cluster::bootstrap(3, &THREE), Chosen::new());
    let fast = choose_fast(&cluster, 1, &mut chosen);
    // Ballot 0.1, the fast ballot that needs only a majority, requires a higher cluster version. The leader raises the
    // version only after the cluster's first decision, so that decision must use ballot 0.0.
    assert!(fast.ballot.to_string() == "0.0" || fast.ballot.to_string() == "0.1" && chosen.len() > 1, "{fast:?}");
    choose(&cluster, 2, "i", MANY, &mut chosen);
    wait_until_learned(&cluster, &THREE, &chosen);
    wait_for("the values to leave the vote file", || count_rows(&cluster, 1, "archive") == chosen.len());
    cluster.kill(&THREE);
    let rows = ["archive", "promised", "accepted", "decided"].map(|table| count_rows(&cluster, 1, table));
    assert_eq!(rows, [chosen.len(), 0, 0, 0]);

    let files = cluster.data(1).join("decided");
    let line = fs::read_to_string(files.join(format!("{}.txt", fast.instance))).unwrap();
    fs::remove_dir_all(&files).unwrap();
    fs::create_dir(&files).unwrap();
    for name in ["i7.txt", "stale.txt"] {
        fs::write(files.join(name), "2026-11-20 09:44:00 - Set value to: wrong\n").unwrap();
    }

    // Without its peers the node has only its own archive.
    cluster.start(&[1], &THREE, &[]);
    assert_has(&cluster, 1, &chosen);
    let decided: Decided = cluster.retry(1, "decided", &(&fast.instance,));
    assert_eq!((decided.value, decided.ballot), (Some(fast.value.clone()), Some(fast.ballot)));
    assert!(!cluster.retry::<Decided>(1, "decided", &("stale", json!({ "read": "local" }))).decided);
    assert_eq!(cluster.propose(1, "i7", "another"), chosen["i7"]);
    let status: Status = cluster.retry(1, "status", &());
    assert_eq!([status.counters["instances"], status.counters["decided"]], [chosen.len() as u64; 2]);
    assert!(status.instances.iter().map(|row| row.instance.as_str()).eq(chosen.keys().take(100)));
    let status: Status = cluster.retry(1, "status", &(&fast.instance,));
    assert_eq!((status.instances.len(), &status.instances[0].value), (1, &Some(fast.value)));

    wait_for("the rebuilt files", || chosen.iter().all(|(instance, value)| has_file(&cluster, 1, instance, value)));
    wait_for("the stale file to be removed", || !files.join("stale.txt").exists());
    assert_eq!(fs::read_to_string(files.join(format!("{}.txt", fast.instance))).unwrap(), line);
}

#[test]
fn values_beyond_the_cache_are_served_and_recovered() {
    let (mut cluster, mut chosen) = (Cluster::bootstrap(3, &THREE), Chosen::new());
    for letter in 'a'..='l' {
        let (instance, value) = (letter.to_string(), letter.to_string().repeat(900_000));
        assert!(cluster.propose(1, &instance, &value) == value);
        chosen.insert(instance, value);
    }
    wait_until_learned(&cluster, &THREE, &chosen);
    assert!(cluster.propose(2, "a", "another") == chosen["a"]);
    cluster.wipe(&[3]);
    cluster.start(&[3], &THREE, &[]);
    cluster.wait_until_voting(&[3]);
    assert_has(&cluster, 3, &chosen);
}

#[test]
fn proposals_succeed_while_a_node_is_down_and_it_catches_up() {
    let (mut cluster, mut chosen) = (Cluster::bootstrap(3, &THREE), Chosen::new());
    choose_fast(&cluster, 1, &mut chosen);
    wait_until_learned(&cluster, &THREE, &chosen);
    cluster.signal(&[3], "STOP");
    choose(&cluster, 1, "stopped", 5, &mut chosen);
    cluster.kill(&[3]);
    choose(&cluster, 2, "down", MANY, &mut chosen);
    assert!(cluster.retry::<Decided>(2, "decided", &("down0",)).ballot.unwrap().round > 0);

    cluster.start(&[3], &THREE, &[]);
    wait_until_learned(&cluster, &THREE, &chosen);
    wait_for("the missed files", || chosen.iter().all(|(instance, value)| has_file(&cluster, 3, instance, value)));
    wait_for("a stored cursor", || count_rows(&cluster, 3, "cursors") > 0);
    choose_fast(&cluster, 1, &mut chosen);
}

#[test]
fn a_node_that_lost_values_recovers_all_before_it_votes() {
    let (mut cluster, mut chosen) = (Cluster::bootstrap(3, &THREE), Chosen::new());
    choose_fast(&cluster, 1, &mut chosen);
    choose(&cluster, 1, "i", MANY, &mut chosen);
    wait_until_learned(&cluster, &THREE, &chosen);
    cluster.wipe(&[3]);
    cluster.start(&[3], &THREE, &[]);
    cluster.wait_until_voting(&[3]);
    assert_has(&cluster, 3, &chosen);

    cluster.terminate(2);
    let database = Connection::open(cluster.data(2).join("node.db")).unwrap();
    database.execute("UPDATE archive SET value = '<int>0</int>' WHERE seq % 7 = 0", []).unwrap();
    drop(database);
    cluster.start(&[2], &THREE, &[]);
    cluster.wait_until_voting(&[2]);
    assert_has(&cluster, 2, &chosen);

    choose_fast(&cluster, 3, &mut chosen);
    cluster.kill(&[1]);
    choose(&cluster, 3, "later", 3, &mut chosen);
    wait_until_learned(&cluster, &[2, 3], &chosen);
}

#[test]
fn a_value_that_is_corrupted_at_run_time_stops_the_node() {
    let (mut cluster, mut chosen) = (Cluster::bootstrap(3, &THREE), Chosen::new());
    choose(&cluster, 1, "i", 3, &mut chosen);
    wait_until_learned(&cluster, &THREE, &chosen);
    // The restart empties the cache.
    cluster.terminate(1);
    cluster.start(&[1], &THREE, &[]);
    let database = Connection::open(cluster.data(1).join("node.db")).unwrap();
    database.execute("UPDATE archive SET value = '<int>0</int>' WHERE instance = 'i1'", []).unwrap();
    drop(database);
    let response = cluster.call::<Proposed>(1, "propose", &("another", "i1"));
    assert!(response.is_err(), "{response:?}");
    wait_for("the reason in the log", || cluster.read_log(1).contains("cannot read the archive"));
    cluster.kill(&[1]);
    cluster.start(&[1], &THREE, &[]);
    cluster.wait_until_voting(&[1]);
    assert_has(&cluster, 1, &chosen);
}

#[test]
fn values_are_kept_when_members_are_added_and_removed() {
    let (mut cluster, mut chosen) = (Cluster::bootstrap(4, &THREE), Chosen::new());
    choose_fast(&cluster, 1, &mut chosen);
    choose(&cluster, 1, "i", MANY, &mut chosen);
    cluster.start(&[4], &THREE, &["--join"]);
    cluster.add(1, 4);
    cluster.wait_for_handoff(&[1, 2, 3, 4]);
    let earlier = choose_fast(&cluster, 4, &mut chosen);
    cluster.remove(2, 1);
    cluster.wait_for_handoff(&[2, 3, 4]);
    cluster.kill(&[1]);
    assert!(choose_fast(&cluster, 4, &mut chosen).ballot > earlier.ballot, "each view has its own fast ballot");

    cluster.kill(&[2, 3, 4]);
    cluster.start(&[3], &THREE, &[]);
    cluster.start(&[4], &THREE, &["--join"]);
    assert_eq!(cluster.propose(4, "i7", "another"), chosen["i7"]);
    choose(&cluster, 4, "later", 3, &mut chosen);
    wait_until_learned(&cluster, &[3, 4], &chosen);
}

#[test]
fn contending_proposers_agree_throughout_a_rolling_upgrade() {
    let (mut nodes, mut chosen) = (Nodes::with_binary(&earlier_binary(), 3), Chosen::new());
    let propose = |nodes: &Nodes, node: usize, instance: &str| {
        let call = || nodes.client(node).call::<_, Proposed>("propose", &(format!("of {node}"), instance));
        shown(&retry_unavailable(call).unwrap().value)
    };
    let mut contend = |nodes: &Nodes| {
        for round in 0..12 {
            let instance = &format!("i{}", chosen.len());
            // One, two or three proposers contend; the first proposer rotates over the nodes.
            let proposers = (0..=round / 4).map(|offset| (round + offset) % 3);
            let values: Vec<String> = thread::scope(|scope| {
                let calls: Vec<_> = proposers.map(|node| scope.spawn(move || propose(nodes, node, instance))).collect();
                calls.into_iter().map(|call| call.join().unwrap()).collect()
            });
            assert!(values.iter().all(|value| *value == values[0]), "{instance}: {values:?}");
            chosen.insert(instance.clone(), values[0].clone());
        }
        for (instance, value) in &chosen {
            nodes.wait_learned(instance, value);
            nodes.all().for_each(|node| assert_eq!(propose(nodes, node, instance), *value));
        }
    };
    contend(&nodes);
    for node in nodes.all() {
        nodes.kill(node);
        nodes.update(node);
        nodes.start(node);
        contend(&nodes);
        // A node of each release recovers from peers of both.
        let wiped = (node + 1) % 3;
        nodes.kill(wiped);
        fs::remove_dir_all(nodes.data_of(wiped)).unwrap();
        nodes.start(wiped);
        contend(&nodes);
    }
}

#[test]
fn learners_and_removed_nodes_refuse_to_report_an_instance_as_undecided() {
    let mut cluster = Cluster::bootstrap(4, &[1, 2, 3]);
    cluster.put(1, "k", "v");
    cluster.start(&[4], &[1, 2, 3], &["--join"]);
    let _: serde_json::Value = cluster.retry(1, "cluster.add", &(4, cluster.address(4), json!({ "learner": true })));
    cluster.remove(1, 3);
    cluster.propose(1, "after", "x");
    for (node, method) in [(3, "decided"), (3, "decisions"), (4, "decided"), (4, "decisions")] {
        wait_for("the node to know its role", || {
            let response = cluster.client(node).call::<_, serde_json::Value>(method, &("unknown",));
            matches!(response, Err(synod::rpc::client::CallError::Fault(fault)) if fault.code == 125)
        });
    }
}
