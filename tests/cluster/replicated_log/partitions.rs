//! The leader is partitioned into a minority. Gates hold all messages across the partition, and deliver them late.

use serde::de::IgnoredAny;
use synod::api::WriteOptions;
use synod::api::{Got, Wrote};
use synod::protocol::faults::UNAVAILABLE;
use synod::rpc::client::CallError;

use super::{all_but, assert_states_converge, get, leader, leader_among, put, try_status};
use crate::support::nodes::Nodes;
use crate::support::wait_for;

#[test]
fn a_leader_that_is_cut_off_steps_down_and_the_majority_serves() {
    let nodes = Nodes::lab(5);
    let all: Vec<usize> = nodes.all().collect();
    let (cut, epoch) = leader(&nodes);
    put(&nodes, &all, "k", "before", "client/1");
    let rest = all_but(&nodes, cut);
    let (minority, majority) = ([cut, rest[0]], &rest[1..]);
    hold_between(&nodes, &minority, majority);

    let (_, next) = leader_among(&nodes, majority);
    assert!(next > epoch, "{next} after {epoch}");
    put(&nodes, majority, "k", "while it was cut off", "client/2");
    wait_for("the leader that is cut off to step down", || {
        minority.iter().all(|&node| try_status(&nodes, node).is_some_and(|status| status.leader.is_none()))
    });
    for node in minority {
        let options = WriteOptions { deadline_ms: Some(500), ..WriteOptions::default() };
        let write = nodes.client(node).call::<_, Wrote>("kv.put", &("k", "nowhere", options));
        assert!(is_unavailable(&write), "{write:?}");
        let read = nodes.client(node).call::<_, Got>("kv.get", &("k", Deadline { deadline_ms: 500 }));
        assert!(is_unavailable(&read), "{read:?}");
    }
    assert_eq!(get(&nodes, majority, "k"), Some(("while it was cut off".to_owned(), 2)));

    // The held messages arrive now, late.
    for node in nodes.all() {
        let _: IgnoredAny = nodes.call(node, "lab.gate.clear", &());
    }
    let (_, last) = leader(&nodes);
    assert!(last >= next, "{last} after {next}");
    for node in nodes.all() {
        assert_eq!(get(&nodes, &[node], "k"), Some(("while it was cut off".to_owned(), 2)), "read from node {node}");
    }
    assert_states_converge(&nodes);
}

#[derive(serde::Serialize)]
struct Deadline {
    deadline_ms: u32,
}

fn is_unavailable<T>(answer: &Result<T, CallError>) -> bool {
    matches!(answer, Err(CallError::Fault(fault)) if fault.code == UNAVAILABLE.code)
}

/// Holds all election and log messages between two groups of nodes.
fn hold_between(nodes: &Nodes, one: &[usize], other: &[usize]) {
    let methods: Vec<String> = nodes.call(0, "system.listMethods", &());
    let is_message = |method: &&String| {
        (method.starts_with("bully.") || method.starts_with("log."))
            && !["bully.status", "bully.elect", "bully.mode"].contains(&method.as_str())
    };
    for method in methods.iter().filter(is_message) {
        for &from in one {
            nodes.hold(from, method, other.iter().copied());
        }
        for &from in other {
            nodes.hold(from, method, one.iter().copied());
        }
    }
}
