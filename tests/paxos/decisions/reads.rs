//! The guarantees of `decided` and of the faults of `propose`.

use std::thread;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{BAD_OPTION, UNAVAILABLE, UNKNOWN};

use super::decide;
use crate::support::nodes::{Nodes, fault};
use crate::support::wait_for;

#[test]
fn a_linearizable_read_waits_for_the_value_and_needs_a_majority() {
    for mut nodes in [Nodes::production(3), Nodes::lab(3)] {
        let client = nodes.client(1).clone();
        let read = |instance: &str, options: Json| client.call::<_, Json>("decided", &(instance, options));
        thread::scope(|scope| {
            let waiting = scope.spawn(|| read("a", json!({ "wait_ms": 60_000 })));
            assert_eq!(read("a", json!({ "wait_ms": 100 })).unwrap(), json!({ "decided": false }));
            decide(&nodes, "a", "x");
            assert_eq!(waiting.join().unwrap().unwrap()["value"], "x");
        });
        decide(&nodes, "b", "y");
        nodes.kill(0);
        assert_eq!(read("b", json!({ "read": "linearizable" })).unwrap()["value"], "y");
        nodes.kill(2);
        assert_eq!(fault(read("c", json!({ "read": "linearizable", "deadline_ms": 100 }))).code, UNAVAILABLE.code);
        for options in [json!({ "wait_ms": 60_001 }), json!({ "wait_ms": 1, "read": "local" })] {
            assert_eq!(fault(read("c", options)).code, BAD_OPTION.code);
        }
    }
}

#[test]
fn a_production_node_reports_undecided_only_with_a_majority() {
    let mut nodes = Nodes::production(3);
    decide(&nodes, "before all", "x");
    for round in 0..30 {
        let instance = format!("round {round}");
        nodes.propose(0, round, &instance);
        assert_eq!(nodes.call::<Json>(1 + round % 2, "decided", &(instance,))["value"], round);
    }
    assert_eq!(nodes.call::<Json>(1, "decided", &("never",)), json!({ "decided": false }));

    nodes.learned(1, "round 0");
    nodes.kill(0);
    nodes.kill(2);
    let read = |instance: &str, options: Json| nodes.client(1).call::<_, Json>("decided", &(instance, options));
    assert_eq!(fault(read("never", json!({ "deadline_ms": 100 }))).code, UNAVAILABLE.code);
    assert_eq!(read("never", json!({ "read": "local" })).unwrap(), json!({ "decided": false }));
    assert_eq!(read("round 0", json!({})).unwrap()["value"], 0);
}

#[test]
fn retrying_a_possibly_chosen_proposal_still_reports_an_unknown_outcome() {
    let nodes = Nodes::lab(3);
    nodes.hold(0, "accept", [1, 2]);
    wait_for("an Accept to leave", || fault(nodes.try_propose(0, "x", "i", 300)).code == UNKNOWN.code);
    nodes.hold(0, "prepare", [1, 2]);
    assert_eq!(fault(nodes.try_propose(0, "x", "i", 100)).code, UNKNOWN.code);
    let other = fault(nodes.try_propose(0, "y", "i", 100));
    assert!(other.code == UNAVAILABLE.code && other.string.contains("not written by this call"), "{other}");
}

#[test]
fn a_wiped_node_never_reports_a_chosen_value_as_undecided() {
    let mut nodes = Nodes::production(3);
    decide(&nodes, "a", "x");
    nodes.kill_all();
    std::fs::remove_dir_all(nodes.data_of(0)).unwrap();
    nodes.start(0);
    for method in ["decided", "decisions"] {
        assert_eq!(fault(nodes.client(0).call::<_, Json>(method, &("a",))).code, UNAVAILABLE.code);
    }
}
