//! In 0.1.0 only the initial members hold Paxos instances and registers, even after their removal. An upgraded cluster
//! must copy that state from a majority of them.
//!
//! The fixture's initial members are 1, 2 and 3, and its members 1, 4 and 5. Node 1 was down when the instance `last`
//! was decided and the registers `first` and `last` were written, so only the removed members have those values.

use std::assert_matches;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{UNAVAILABLE, UNKNOWN};
use synod::rpc::client::CallError;
use synod::xmlrpc::Value;

use super::fixture::{Fixture, Node, call};
use crate::support::wait_for;

#[test]
fn the_handoff_from_fa7ad32_waits_for_a_removed_initial_member() {
    let fixture = Fixture::unpack("fa7ad32", "handoff");
    let members = &fixture.recorded.nodes;
    let status = |node: &Node| call(&fixture.client(node), "status", &json!([]));
    let all = |holds: fn(&Json) -> bool| members.iter().all(|node| holds(&status(node)));
    let is_pending = |status: &Json| status["handoff"] == true;
    let is_complete = |status: &Json| status["handoff"] == false && status["founders"] == json!([1, 4, 5]);

    let running: Vec<_> = members.iter().map(|node| fixture.start(node)).collect();
    let client = fixture.client(&members[0]);
    fixture.recorded.replay(&client, |method| method.starts_with("kv.") || method.starts_with("files."));
    wait_for("the handoff to begin", || all(is_pending));
    // The members are a majority of the new acceptors, and must not take that for a quorum.
    let brief = json!({"deadline_ms": 500});
    for node in members {
        let client = fixture.client(node);
        let read = client.call::<_, Value>("register.read", &("last", &brief));
        let proposed = client.call::<_, Value>("propose", &("another value", "last", &brief));
        for result in [read, proposed] {
            assert_matches!(result, Err(CallError::Fault(fault)) if (UNAVAILABLE.code..=UNKNOWN.code).contains(&fault.code));
        }
    }
    assert!(all(is_pending));

    // With node 1, one removed member makes a majority of the initial members.
    let removed = fixture.start(&fixture.recorded.removed[0]);
    wait_for("the handoff to end", || all(is_complete));
    drop(removed);
    assert_values_are_kept(&fixture, members);

    // The copies are durable, and do not depend on the remaining initial member.
    drop(running);
    let _running: Vec<_> = members[1..].iter().map(|node| fixture.start(node)).collect();
    assert_values_are_kept(&fixture, &members[1..]);
    let _initial = fixture.start(&members[0]);
    fixture.recorded.replay(&client, |method| !["dht.get", "flood.get", "index.get"].contains(&method));
}

/// Asserts that each of these nodes returns every recorded register and decision, and cannot decide otherwise.
fn assert_values_are_kept(fixture: &Fixture, nodes: &[Node]) {
    let decisions = Vec::from_iter(fixture.recorded.calls.iter().filter(|(method, ..)| method == "decided"));
    assert_eq!(decisions.len(), 3);
    for node in nodes {
        let client = fixture.client(node);
        for (_, instance, decided) in &decisions {
            let proposed = call(&client, "propose", &json!(["another value", instance[0]]));
            assert_eq!(proposed["value"], decided["value"], "{instance} at node {}", node.id);
        }
        fixture.recorded.replay(&client, |method| ["decided", "register.read"].contains(&method));
    }
}
