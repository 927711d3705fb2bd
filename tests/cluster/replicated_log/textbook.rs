//! The textbook election and `elect` on real nodes, driven from the shell.

use serde_json::{Value as Json, json};
use synod::api::StrongStatus;
use synod::protocol::faults::{BAD_OPTION, UNAVAILABLE};

use crate::support::nodes::{Nodes, fault};
use crate::support::shell::Shell;
use crate::support::wait_for;

/// Repeats a command until its JSON output has the expected members. Retries are needed because a stall of the test
/// machine can cause an extra election.
#[track_caller]
fn until_reports(nodes: &Nodes, command: &str, expected: &Json) {
    wait_for(&format!("'{command}' to report {expected}"), || {
        let ran = Shell::connect(nodes.ports.at(0)).with(["--output", "json"]).commands([command]);
        let output: Json = serde_json::from_str(&ran.stdout).unwrap_or_default();
        expected.as_object().unwrap().iter().all(|(name, value)| output[name] == *value)
    });
}

#[test]
fn the_highest_running_node_leads_and_only_a_majority_can_post() {
    let mut nodes = Nodes::lab(3);
    let [low, middle, high] = [0, 1, 2].map(|node| nodes.ports.at(node));
    let won = |leader: u16, [election, ok, won]: [u64; 3]| json!({ "leader": leader, "messages": { "election": election, "ok": ok, "won": won } });
    assert_eq!(fault(nodes.client(0).call::<_, StrongStatus>("bully.mode", &("ring",))).code, BAD_OPTION.code);
    until_reports(&nodes, "elect textbook", &json!({ "mode": "textbook", "leader": high }));

    nodes.kill(2);
    until_reports(&nodes, &format!("elect {low}"), &won(middle, [3, 1, 1]));
    until_reports(&nodes, &format!("elect on {middle}"), &won(middle, [1, 0, 1]));
    nodes.start(2);
    until_reports(&nodes, "leader", &json!({ "leader": high, "coordinators": [high] }));

    for (from, to) in [(0, high), (1, high), (2, low), (2, middle)] {
        nodes.call::<Json>(from, "lab.link.cut", &(to, 600_000));
    }
    until_reports(&nodes, "leader", &json!({ "leader": middle, "coordinators": [middle, high] }));
    let post =
        |node, text| nodes.client(node).call::<_, Json>("board.strong.post", &(text, json!({ "deadline_ms": 500 })));
    assert_eq!(fault(post(2, "minority")).code, UNAVAILABLE.code);
    wait_for("a post on the majority's side", || post(0, "majority").is_ok());

    nodes.heal();
    until_reports(&nodes, "leader", &json!({ "leader": high, "coordinators": [high] }));
    wait_for("the post to survive the takeover", || {
        let board = nodes.client(2).call::<_, Json>("board.strong.list", &()).unwrap_or_default().to_string();
        board.contains("majority") && !board.contains("minority")
    });

    until_reports(&nodes, "elect default", &json!({ "mode": "default" }));
    assert!(nodes.all().all(|node| nodes.call::<StrongStatus>(node, "bully.status", &()).textbook.is_none()));
}

#[test]
fn a_production_node_refuses_the_textbook_election() {
    let nodes = Nodes::production(1);
    let refusal = fault(nodes.client(0).call::<_, StrongStatus>("bully.mode", &("textbook",)));
    assert!(refusal.string.contains("lab"), "{refusal}");
    assert_eq!(nodes.call::<StrongStatus>(0, "bully.status", &()).textbook, None);
}

#[test]
fn elect_reports_a_third_node_that_outranks_the_leader() {
    let nodes = Nodes::lab(3);
    let [low, middle, high] = [0, 1, 2].map(|node| nodes.ports.at(node));
    let hold = |node, ms: u32| nodes.client(node).call::<_, StrongStatus>("bully.mode", &("default", ms));
    assert_eq!(fault(hold(0, 60_001)).code, BAD_OPTION.code);
    // With the timeouts held, the only election is the requested one.
    wait_for("equal logs under the middle node", || {
        let held = Vec::from_iter(nodes.all().map(|node| hold(node, 60_000).unwrap()));
        if !held.iter().all(|status| status.leader.is_some_and(|leader| leader.number() == u32::from(middle))) {
            nodes.all().for_each(|node| drop(hold(node, 0)));
            _ = nodes.client(1).call::<_, Json>("cluster.transfer", &(middle,));
            return false;
        }
        held.iter().all(|status| status.eligible && status.hears.len() == 2 && status.applied == held[1].length)
    });
    // The leader's refusal arrives long before the highest node learns of the election.
    nodes.call::<Json>(0, "lab.link.delay", &(high, 100));
    for outcome in ["won and is", "remains"] {
        let ran = Shell::connect(low).commands([format!("elect {low}")]);
        assert!(ran.stdout.contains(&format!("{high} {outcome} the leader in epoch ")), "{ran:?}");
    }
}
