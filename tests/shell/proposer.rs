//! `prepare`, `accept` and `commit`, and `on <port>`, against running nodes.

use serde_json::Value as Json;

use crate::support::nodes::Nodes;
use crate::support::shell::{Sandbox, Shell};

/// Runs lines of the form `command => exit code, text` in one shell. `@0` is the first node's port.
#[track_caller]
fn play(shell: Shell, first_port: u16, script: &str) {
    let script =
        (0..5).fold(script.to_owned(), |text, at| text.replace(&format!("@{at}"), &(first_port + at).to_string()));
    let steps = Vec::from_iter(script.lines().map(|line| line.trim().split_once(" => ").unwrap()));
    let ran = shell.with(["--output", "json", "--keep-going"]).commands(steps.iter().map(|(command, _)| command));
    assert_eq!(ran.stdout.lines().count(), steps.len(), "{ran:?}");
    for (line, (command, expected)) in ran.stdout.lines().zip(steps) {
        let (code, text) = expected.split_once(", ").unwrap();
        assert_eq!(serde_json::from_str::<Json>(line).unwrap()["exit_code"].to_string(), code, "{command}: {line}");
        assert!(line.replace(r#"",""#, " ").contains(text), "{command}: {line}");
    }
}

#[test]
fn each_rule_of_a_proposer_is_enforced_unless_forced() {
    let sandbox = Sandbox::new();
    let script = "prepare 1.@0 => 1, only its own ballots
        prepare 1 on @0,@1 => 0, 2 of 5 promised 1.0: no majority
        prepare 1 on @1 => 0, 2 of 5 promised
        accept 1 red => 1, only after a majority has promised
        explain => 0, sent nothing
        prepare 1 on @2 => 0, 3 of 5 promised 1.0: a majority
        accept 1 red on @0,@1 => 0, 2 of 5 accepted 'red' in 1.0: no majority
        accept 1 blue on @2 => 1, only one value
        accept 1 blue on @0 --force => 1, ignored
        explain => 0, @0 ignored Accept 1.0, because a different value
        commit 1 red => 1, only after a majority has accepted
        prepare 2 on @2,@3,@4 => 0, None reported a value
        accept 1 red on @2 => 1, @2: Reject, has promised 2.0
        accept 2 blue on @2 => 0, 1 of 5
        prepare 3 => 0, You must adopt 'blue' from 2.0
        accept 3 red => 1, must adopt
        crash @4 => 0, @4
        accept 3 blue on @4 => 3, @4: down
        accept 3 blue => 0, 4 of 5 accepted 'blue' in 3.0: a majority
        commit 3 blue => 0, 4 of 5 committed
        explain => 0, 'blue' is chosen: 4 of 5
        diagram => 0, blue
        set value green on @0 => 1, 'blue' was already chosen
        crash @3 => 0, @3
        restart => 0, reset
        commit 3 blue => 1, knows of 0
        accept 3 blue on @0,@1 --force => 0, Forced, although
        explain => 0, no chosen value
        accept 3 blue => 1, only after a majority has promised
        commit 3 blue on @0 --force => 0, 1 of 5 committed
        explain => 0, although the trace shows no majority";
    play(sandbox.shell(), sandbox.port(0), script);
}

#[test]
fn another_shell_continues_a_ballot_and_a_race_ends_it() {
    let nodes = Nodes::lab(3);
    for script in [
        "prepare 1 on @0,@1 => 0, a majority",
        "accept 1 red on @0 => 0, no majority",
        "accept 1 blue on @1 => 1, only one value",
        "accept 1 red on @1 => 0, 'red' is chosen",
        "explain => 0, 'red' is chosen",
        "commit 1 red => 0, 3 of 3
        A_wins @0 @1 green blue => 0, green
        commit 1 red => 1, knows of 0
        prepare 9 => 0, You must adopt 'green'",
    ] {
        play(Shell::connect(nodes.ports.first()), nodes.ports.first(), script);
    }
}

#[test]
fn a_proposal_says_whether_it_has_chosen_the_value_that_it_adopted() {
    let nodes = Nodes::lab(3);
    let script = "prepare 1 => 0, a majority
        accept 1 red on @0 => 0, no majority
        set value blue on @0 => 1, No majority had accepted 'red' before: this call chose it
        explain => 0, Ballot 1.0: Client started it. It received promises from
        set value green on @0 => 1, 'red' was already chosen
        restart => 0, reset
        prepare 1 => 0, a majority
        accept 1 red on @0,@1 => 0, 'red' is chosen
        set value blue on @2 => 1, 'red' was already chosen (ballot 1.0)";
    play(Shell::connect(nodes.ports.first()), nodes.ports.first(), script);
}

#[test]
fn a_client_has_its_own_lane_and_its_steps_keep_their_order() {
    let nodes = Nodes::lab(5);
    let on = |indexes: &[usize]| Vec::from_iter(indexes.iter().map(|&at| nodes.ports.at(at).to_string())).join(",");
    let steps = [
        ("prepare 1", on(&[0, 1, 2])),
        ("accept 1 red", on(&[0])),
        ("prepare 2", on(&[2, 3, 4])),
        ("accept 2 blue", on(&[2, 3, 4])),
        ("accept 1 red", on(&[1])),
    ];
    // Node 1 must not learn of the decision before it gets the last Accept.
    nodes.partition(&[0, 1], &[2, 3, 4]);
    let shell = || Shell::connect(nodes.ports.first());
    shell().commands(steps.map(|(step, ports)| format!("{step} on {ports}"))).success();
    nodes.heal();
    nodes.wait_learned("default", "blue");

    let ran = shell().commands(["diagram"]);
    let lines = ran.success();
    assert_eq!(lines[0].split_whitespace().next(), Some("Client"), "{}", ran.stdout);
    let arrows = lines.iter().take_while(|line| !line.is_empty()).filter(|line| line.contains(['▶', '◀']));
    let labels = arrows.map(|line| line.trim_start_matches(|c: char| !c.is_ascii_alphabetic()));
    let expected = "Prepare 1.0; Promise 1.0 ✓ 3 of 5; Accept 1.0 red; Accepted 1.0; Prepare 2.0; Promise 2.0 ✓ 3 of 5; \
                    Accept 2.0 blue; Accepted 2.0 ✓ 3 of 5; Accept 1.0 red; Accepted 1.0";
    assert_eq!(Vec::from_iter(labels).join("; "), expected, "{}", ran.stdout);
    assert!(!ran.stdout.contains("other event") && ran.stdout.contains("polling"), "{}", ran.stdout);

    let text = shell().commands(["explain"]).success().join(" ");
    let late = format!("accepted 'blue' in 2.0. {} accepted 'red' in 1.0.", nodes.ports.at(1));
    assert!(text.contains(&late) && text.contains("without a Commit"), "{text}");
}

#[test]
fn production_has_no_manual_proposer_and_keeps_a_port_in_a_value() {
    let nodes = Nodes::production(1);
    let script = "accept 1 red --force => 1, only lab nodes
        put k v on @0 => 2, would be part of the value
        put k 'v on @0' => 0, 'v on @0'
        get k on @0 => 0, v on @0";
    play(Shell::connect(nodes.ports.first()), nodes.ports.first(), script);
}

#[test]
fn on_port_selects_the_node_of_one_command() {
    let sandbox = Sandbox::new();
    let script = r#"put k listens on 80 => 2, there is no node 80
        put k v on @2 => 0, "node":@2
        get k on 80 => 2, unknown node 80
        crash on @1 => 0, @1
        get k on @1 => 3, @1
        get k => 0, ["v"]"#;
    play(sandbox.shell(), sandbox.port(0), script);
}
