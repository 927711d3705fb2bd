//! A message from before a restart has no effect after it.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod::protocol::faults::RESTARTED;

use crate::support::nodes::{Nodes, fault};
use crate::support::wait_for;

/// The envelope that a message between nodes carries.
#[derive(Serialize)]
struct Envelope {
    from: u16,
    to: u16,
    generation: u64,
}

/// The relevant members of an acceptor's response to a peer.
#[derive(Deserialize)]
struct AcceptorResponse {
    promised: Option<bool>,
    accepted: Option<bool>,
    generation: u64,
    ignored: Option<String>,
}

#[test]
fn restarts_are_counted_and_all_nodes_agree_on_the_count() {
    let mut nodes = Nodes::lab(5);
    assert!(nodes.all().all(|node| nodes.status(node).generation == 1));
    let mut last = 1;
    for _ in 0..3 {
        nodes.propose(1, 5, "default");
        let generation = nodes.restart_all();
        assert!(generation > last, "{generation} after {last}");
        last = generation;
        for node in nodes.all() {
            assert!(!nodes.decided(node, "default").decided);
            assert_eq!(nodes.status(node).instances, []);
        }
    }
    // The restart count survives a crash of all nodes.
    nodes.kill_all();
    nodes.start_stopped_nodes();
    assert!(nodes.all().all(|node| nodes.status(node).generation == last));
}

#[test]
fn accepts_delayed_across_a_cluster_restart_are_ignored() {
    let nodes = Nodes::lab(5);
    nodes.hold(0, "accept", 0..5);
    let call = nodes.start_proposal(0, "old");
    nodes.wait_held(0, "accept", 0..5);
    nodes.restart_all();
    let fault = fault(call.join().unwrap());
    assert_eq!(fault.code, RESTARTED.code, "{fault}");
    nodes.release(0, "accept", 0..5);
    assert_old_messages_had_no_effect(&nodes);
}

#[test]
fn accepts_of_a_node_that_missed_the_restart_change_nothing() {
    let nodes = Nodes::lab(5);
    nodes.hold(0, "accept", 0..5);
    let call = nodes.start_proposal(0, "old");
    nodes.wait_held(0, "accept", 0..5);
    // Node 0 is not restarted: it still runs its ballot, with promises from a majority.
    let era = json!({"generation": 2, "count": {"restarts": 0, "resets": 0}});
    for node in 1..5 {
        nodes.call::<IgnoredAny>(node, "lab.restart_local", &(json!({"era": era, "extent": "all"}),));
    }
    // The held messages have the old generation, whether or not node 0 has learned of the restart by now.
    assert!(nodes.release(0, "accept", 0..5) >= 5);
    let fault = fault(call.join().unwrap());
    assert_eq!(fault.code, RESTARTED.code, "{fault}");
    wait_for("all to follow", || nodes.all().all(|node| nodes.status(node).generation == 2));
    assert_old_messages_had_no_effect(&nodes);
}

#[test]
fn a_message_that_names_an_old_generation_is_ignored() {
    let nodes = Nodes::lab(3);
    let now = nodes.restart_all();
    let [from, to] = [0, 1].map(|node| nodes.ports.at(node));
    for generation in 0..now {
        let envelope = || Envelope { from, to, generation };
        let ballot = format!("9.{from}");
        let answer: AcceptorResponse = nodes.call(1, "accept", &(&ballot, "old", "default", envelope()));
        assert_eq!((answer.accepted, answer.generation), (None, now));
        assert!(answer.ignored.is_some());
        let answer: AcceptorResponse = nodes.call(1, "prepare", &(&ballot, "default", envelope()));
        assert_eq!((answer.promised, answer.generation), (None, now));
        assert!(answer.ignored.is_some());
        let answer: AcceptorResponse = nodes.call(1, "commit", &(&ballot, "old", "default", envelope()));
        assert_eq!(answer.generation, now);
        assert!(answer.ignored.is_some());
        assert_eq!(nodes.status(1).instances, []);
    }
    assert_old_messages_had_no_effect(&nodes);
}

/// Asserts that no node has state for the instance `default`, even after later messages on the same links have arrived.
#[track_caller]
fn assert_old_messages_had_no_effect(nodes: &Nodes) {
    // Links are FIFO: node 0's new messages arrive after the released ones.
    for node in nodes.all() {
        let instance = format!("fence {node}");
        nodes.propose(node, "new", &instance);
        nodes.wait_learned(&instance, "new");
    }
    for node in nodes.all() {
        assert_eq!(nodes.row(node, "default"), None, "node {node}");
        assert!(!nodes.decided(node, "default").decided, "node {node}");
    }
    // No old vote remains, so a new value can be chosen.
    nodes.propose(2, "fresh", "default");
    nodes.wait_learned("default", "fresh");
}
