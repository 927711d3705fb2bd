//! Node failures: five nodes decide with two down and report unavailability with three. A returning node learns the
//! decisions.

use std::assert_matches;
use std::thread;

use synod::protocol::faults::{UNAVAILABLE, UNKNOWN};
use synod::protocol::values::shown;
use synod::rpc::client::CallError;

use crate::support::nodes::{Nodes, fault};
use crate::support::shell::Shell;

#[test]
fn any_two_of_five_nodes_may_crash_and_learn_the_decision_after_restarting() {
    let mut nodes = Nodes::lab(5);
    for first in nodes.all() {
        for second in first + 1..5 {
            let instance = format!("without {first} and {second}");
            nodes.kill(first);
            nodes.kill(second);
            let up: Vec<usize> = nodes.all().filter(|node| ![first, second].contains(node)).collect();
            let proposed = nodes.propose(up[first % 3], &*instance, &instance);
            assert_eq!(shown(&proposed.value), instance);
            // The remaining majority agrees, and a second proposal changes nothing.
            let again = nodes.propose(up[second % 3], "another", &instance);
            assert_eq!(again.value, proposed.value);
            nodes.start_stopped_nodes();
            nodes.wait_learned(&instance, &instance);
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_node_that_was_down_for_many_decisions_learns_them_all() {
    let mut nodes = Nodes::lab(5);
    nodes.kill(2);
    let count = 300;
    thread::scope(|scope| {
        for node in [0, 1, 3, 4] {
            let nodes = &nodes;
            scope.spawn(move || {
                for number in (node..count).step_by(5) {
                    nodes.propose(node, number as u32, &format!("i{number}"));
                }
            });
        }
    });
    nodes.start(2);
    for number in (0..count).filter(|number| number % 5 != 2) {
        assert_eq!(nodes.learned(2, &format!("i{number}")), number.to_string());
    }
    nodes.wait_for_decided_files("i299", "299");
}

#[test]
fn proposals_are_unavailable_with_three_of_five_down_and_then_recover() {
    let mut nodes = Nodes::lab(5);
    nodes.propose(0, "before", "default");
    for node in [1, 2, 4] {
        nodes.kill(node);
    }
    for node in [0, 3] {
        let fault = fault(nodes.try_propose(node, "lost", "fresh", 500));
        assert_eq!(fault.code, UNAVAILABLE.code, "{fault}");
        for down in [1, 2, 4] {
            assert!(fault.string.contains(&nodes.ports.at(down).to_string()), "{fault}");
        }
        assert!(fault.string.contains("'lost' was not written"), "{fault}");
    }
    // A node that has learned a decision returns it without a quorum.
    assert_eq!(shown(&nodes.propose(3, "other", "default").value), "before");
    let ran = Shell::connect(nodes.ports.at(0)).commands([format!("set value other on {}", nodes.ports.at(1))]);
    ran.assert_exit(3);
    ran.assert_stderr(&[&format!("node {} is down", nodes.ports.at(1))]);
    // With a majority back, proposals succeed, and the failed proposal has left no value.
    nodes.start(4);
    assert_eq!(shown(&nodes.propose(0, "won", "fresh").value), "won");
    nodes.start_stopped_nodes();
    nodes.wait_learned("fresh", "won");
}

#[test]
#[ignore = "slow"]
fn a_proposal_accepted_by_only_a_minority_has_an_unknown_outcome() {
    let mut nodes = Nodes::lab(5);
    // Node 0 gets all promises, but its Accepts reach only itself.
    nodes.hold(0, "accept", 1..5);
    let fault = fault(nodes.try_propose(0, "perhaps", "default", 4000));
    assert_eq!(fault.code, UNKNOWN.code, "{fault}");
    assert!(fault.string.contains("'perhaps'") && fault.string.contains("propose again until"), "{fault}");
    // A majority without node 0 may choose any value; one with node 0 would adopt its value.
    nodes.kill(0);
    assert_eq!(shown(&nodes.propose(1, "mine", "default").value), "mine");
    nodes.start(0);
    nodes.wait_learned("default", "mine");
}

#[test]
fn a_paused_minority_blocks_no_proposal() {
    let mut nodes = Nodes::lab(5);
    nodes.process(2).signal("STOP");
    nodes.process(4).signal("STOP");
    for number in 0..20 {
        let node = [0, 1, 3][number % 3];
        assert_eq!(shown(&nodes.propose(node, number as u32, &format!("i{number}")).value), number.to_string());
    }
    nodes.process(2).signal("CONT");
    nodes.process(4).signal("CONT");
    for number in 0..20 {
        nodes.wait_learned(&format!("i{number}"), &number.to_string());
    }
}

#[test]
fn a_proposal_on_a_node_that_is_killed_meanwhile_has_no_answer() {
    let mut nodes = Nodes::lab(3);
    nodes.hold(0, "accept", 0..3);
    let call = nodes.start_proposal(0, "gone");
    nodes.wait_held(0, "accept", 0..3);
    nodes.kill(0);
    let answer = call.join().unwrap();
    assert_matches!(answer, Err(CallError::NoAnswer(_)));
    let again: Result<synod::api::Version, _> = nodes.client(0).call("synod.version", &());
    assert_matches!(again, Err(CallError::Unreachable(_)));
}
