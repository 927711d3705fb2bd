//! SIGKILL of one or all nodes at any moment: no acknowledged value is lost, no promise regresses, and no ballot is
//! reused.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use synod::api::{Decided, Proposed, Status};
use synod::protocol::types::{Ballot, Instance};
use synod::protocol::values::shown;
use synod::xmlrpc::Value;

use crate::support::files::decided_file;
use crate::support::nodes::Nodes;
use crate::support::{until, wait_for, wait_for_count};

const CLIENTS: usize = 5;

#[test]
fn sigkill_of_all_under_load_loses_no_acknowledged_value() {
    let mut nodes = Nodes::lab(5);
    let mut answered = BTreeMap::new();
    // The number of responses before each kill.
    for (round, enough) in [1, 23, 90, 7, 61].into_iter().enumerate() {
        let new = load_until_killed(&mut nodes, round, enough);
        assert!(new.len() >= enough / 2, "{} answers", new.len());
        answered.extend(new);
        nodes.start_stopped_nodes();
    }
    for (instance, value) in &answered {
        nodes.wait_learned(instance, value);
    }
    let (last, value) = answered.last_key_value().unwrap();
    nodes.wait_for_decided_files(last, value);
}

/// Clients propose until all nodes are killed. Returns the acknowledged values, which must agree for each instance.
fn load_until_killed(nodes: &mut Nodes, round: usize, enough: usize) -> BTreeMap<String, String> {
    let count = AtomicUsize::new(0);
    let clients: Vec<_> = nodes.all().map(|node| nodes.client(node).clone()).collect();
    thread::scope(|scope| {
        let run = |number: usize| {
            let (count, clients) = (&count, &clients);
            move || {
                let mut answered = Vec::new();
                for step in 0.. {
                    // All clients contend for a third of the instances; each other instance has one proposer.
                    let whose = if step % 3 == 0 { "all".to_owned() } else { number.to_string() };
                    let instance = format!("r{round}-{whose}-{step}");
                    let value = format!("{instance} by {number}");
                    // Each client rotates over the nodes.
                    let client = &clients[(number + step) % clients.len()];
                    match client.call::<_, Proposed>("propose", &(&*value, &*instance)) {
                        Ok(proposed) => answered.push((instance, shown(&proposed.value))),
                        Err(_) => return answered,
                    }
                    count.fetch_add(1, Ordering::Relaxed);
                }
                answered
            }
        };
        let threads: Vec<_> = (0..CLIENTS).map(|number| scope.spawn(run(number))).collect();
        wait_for_count("responses", enough, || count.load(Ordering::Relaxed));
        nodes.kill_all();
        let mut answered = BTreeMap::new();
        for (instance, value) in threads.into_iter().flat_map(|thread| thread.join().unwrap()) {
            let before = answered.insert(instance.clone(), value.clone());
            assert!(before.is_none_or(|before| before == value), "two answers for {instance}");
        }
        answered
    })
}

#[test]
fn promises_and_decisions_never_regress_after_killing_all_nodes() {
    let mut nodes = Nodes::lab(5);
    for round in 0..4 {
        // A status lists at most 100 instances, so each round starts with none.
        nodes.restart_all();
        // The last status of each node before the kill.
        let seen = watch_until_killed(&mut nodes, round);
        nodes.start_stopped_nodes();
        for ((node, instance), before) in seen {
            let row = nodes.row(node, instance.as_str());
            let row = row.unwrap_or_else(|| panic!("node {node} has forgotten {instance}"));
            assert!(row.promised_ballot >= before.promised, "node {node}, {instance}: {row:?} after {before:?}");
            assert!(row.accepted_ballot >= before.accepted, "node {node}, {instance}: {row:?} after {before:?}");
            assert!(row.decided || !before.decided, "node {node}, {instance}: {row:?} after {before:?}");
        }
    }
}

#[derive(Debug, Clone, Copy)]
struct Seen {
    promised: Option<Ballot>,
    accepted: Option<Ballot>,
    decided: bool,
}

fn watch_until_killed(nodes: &mut Nodes, round: usize) -> BTreeMap<(usize, Instance), Seen> {
    let clients: Vec<_> = nodes.all().map(|node| nodes.client(node).clone()).collect();
    let looks = AtomicUsize::new(0);
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        for number in 0..2 {
            let (clients, over) = (&clients, &over);
            scope.spawn(move || {
                for step in (0..90).cycle() {
                    let instance = format!("r{round}-{step}");
                    // Two proposers per instance make the ballots climb. Another test checks the results.
                    let client = &clients[(number * 2 + step) % clients.len()];
                    if client.call::<_, Proposed>("propose", &(step as u32, instance)).is_err()
                        || over.load(Ordering::Relaxed)
                    {
                        return;
                    }
                }
            });
        }
        let watch = |node: usize| {
            let (client, looks) = (&clients[node], &looks);
            move || {
                let mut last = None;
                while let Ok(status) = client.call::<_, Status>("status", &()) {
                    looks.fetch_add(usize::from(!status.instances.is_empty()), Ordering::Relaxed);
                    last = Some(status);
                }
                last
            }
        };
        let watchers: Vec<_> = nodes.all().map(|node| scope.spawn(watch(node))).collect();
        wait_for_count("status calls", 20 + round * 40, || looks.load(Ordering::Relaxed));
        over.store(true, Ordering::Relaxed);
        nodes.kill_all();
        let mut seen = BTreeMap::new();
        for (node, watcher) in watchers.into_iter().enumerate() {
            for row in watcher.join().unwrap().into_iter().flat_map(|status| status.instances) {
                let state = Seen { promised: row.promised_ballot, accepted: row.accepted_ballot, decided: row.decided };
                seen.insert((node, row.instance), state);
            }
        }
        seen
    })
}

#[test]
fn a_proposer_that_was_killed_never_uses_its_ballot_again() {
    let mut nodes = Nodes::lab(5);
    let mut before = Vec::new();
    for round in 0..3 {
        // The ballot is running, and the acceptors have received its Prepare.
        nodes.hold(0, "accept", 0..5);
        let call = nodes.start_proposal(0, &format!("lost {round}"));
        nodes.wait_held(0, "accept", 0..5);
        let running = nodes.running_ballot(0, "default");
        assert!(before.iter().all(|&old| old < running), "{running} after {before:?}");
        before.push(running);
        nodes.kill(0);
        call.join().unwrap().unwrap_err();
        nodes.start(0);
        let promised = nodes.row(0, "default").unwrap().promised_ballot;
        assert!(promised >= Some(running), "{promised:?} after {running}");
    }
    let proposed = nodes.propose(0, "found", "default");
    assert!(before.iter().all(|&old| old < proposed.ballot), "{} after {before:?}", proposed.ballot);
    assert_eq!(shown(&proposed.value), "found");
    nodes.wait_learned("default", "found");
}

#[test]
fn the_next_proposer_adopts_a_killed_proposers_accepted_value() {
    let mut nodes = Nodes::lab(5);
    // Only node 3 receives and accepts the value.
    nodes.hold(0, "accept", [0, 1, 2, 4]);
    let call = nodes.start_proposal(0, "seen by one");
    until("node 3 to accept", || nodes.row(3, "default")?.accepted_ballot);
    nodes.kill_all();
    call.join().unwrap().unwrap_err();
    nodes.start_stopped_nodes();
    // Leave a majority that includes node 3 but not the old proposer.
    nodes.kill(0);
    nodes.kill(1);
    assert_eq!(shown(&nodes.propose(4, "new", "default").value), "seen by one");
    nodes.start_stopped_nodes();
    nodes.wait_learned("default", "seen by one");
}

#[test]
fn tampered_decided_files_are_rebuilt() {
    let mut nodes = Nodes::lab(3);
    nodes.propose(0, 5, "default");
    nodes.propose(1, "x", "a/b");
    nodes.wait_for_decided_files("default", "5");
    nodes.kill_all();
    let decided = nodes.data_of(1).join("decided");
    std::fs::remove_file(decided.join("default.txt")).unwrap();
    std::fs::write(decided.join("a%2Fb.txt"), "nonsense\n").unwrap();
    std::fs::write(decided.join("never.txt"), "2026-01-01 00:00:00 - Set value to: never\n").unwrap();
    nodes.start_stopped_nodes();
    wait_for("the rebuild of the files", || nodes.status(1).counters["files_pending"] == 0);
    nodes.wait_for_decided_files("default", "5");
    nodes.wait_for_decided_files("a%2Fb", "x");
    assert!(!decided.join("never.txt").exists());
    // The node never reads values from the files.
    let known: Decided = nodes.decided(1, "default");
    assert_eq!(known.value.map(|value| shown(&value)).as_deref(), Some("5"));
}

#[test]
fn under_load_the_decided_file_exists_before_the_response() {
    let nodes = Nodes::production(3);
    thread::scope(|scope| {
        for client in 0..CLIENTS {
            let nodes = &nodes;
            scope.spawn(move || {
                for number in 0..60 {
                    let instance = format!("{client}-{number}");
                    nodes.propose(0, number, &instance);
                    assert_eq!(decided_file(nodes.data(), nodes.ports.at(0), &instance), Some(number.to_string()));
                }
            });
        }
    });
    (0..CLIENTS).for_each(|client| nodes.wait_for_decided_files(&format!("{client}-59"), "59"));
}

#[test]
fn decided_files_can_be_turned_off_and_on() {
    let mut nodes = Nodes::production(1);
    nodes.kill(0);
    nodes.set_args(0, &["--no-decided-files".into()]);
    nodes.start(0);
    nodes.propose(0, 5, "default");
    assert_eq!(nodes.learned(0, "default"), "5");
    assert_eq!(decided_file(nodes.data(), nodes.ports.at(0), "default"), None);
    nodes.kill(0);
    nodes.set_args(0, &[]);
    nodes.start(0);
    nodes.wait_for_decided_files("default", "5");
}

#[test]
fn values_of_every_type_survive_killing_all_nodes() {
    let mut nodes = Nodes::lab(3);
    let values =
        [Value::Int(0), "".into(), "two\r\nlines 😀".into(), true.into(), Value::Base64(vec![0, 255]), 1.5.into()];
    for (at, value) in values.iter().enumerate() {
        nodes.propose(at % 3, value, &format!("i{at}"));
    }
    let before: Vec<Decided> = (0..values.len()).map(|at| nodes.decided(at % 3, &format!("i{at}"))).collect();
    nodes.kill_all();
    nodes.start_stopped_nodes();
    for (at, before) in before.iter().enumerate() {
        for node in nodes.all() {
            let after =
                until("the decision", || Some(nodes.decided(node, &format!("i{at}"))).filter(|now| now.decided));
            assert_eq!(after.value, before.value, "node {node}, i{at}");
        }
    }
}

#[test]
fn a_guests_commit_returns_after_the_record_and_the_file() {
    let nodes = Nodes::lab(1);
    let flags = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
    let database = rusqlite::Connection::open_with_flags(nodes.data_of(0).join("node.db"), flags).unwrap();
    for count in 1..=30_i64 {
        let instance = format!("i{count}");
        let _: Value = nodes.call(0, "prepare", &(1, &instance));
        let _: Value = nodes.call(0, "accept", &(1, "red", &instance));
        let _: Value = nodes.call(0, "commit", &(1, "red", &instance));
        assert_eq!(decided_file(nodes.data(), nodes.ports.first(), &instance).as_deref(), Some("red"));
        assert_eq!(database.query_row("SELECT count(DISTINCT instance) FROM decided", [], |row| row.get(0)), Ok(count));
    }
}
