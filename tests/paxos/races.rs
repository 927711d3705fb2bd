//! The four textbook races, through the shell's stdin, on five processes.

use crate::support::files::decided_file;
use crate::support::nodes::Nodes;
use crate::support::process::Ran;
use crate::support::shell::{Sandbox, Session, Shell};
use crate::support::wait_for_count;

/// The expected outcome of a race.
struct Race {
    command: &'static str,
    /// The index of the proposer whose value is chosen.
    wins: usize,
    /// The index of the proposer that responds first.
    responds_first: usize,
}

const A_WINS: Race = Race { command: "A_wins", wins: 0, responds_first: 0 };
const B_WINS: Race = Race { command: "B_wins", wins: 0, responds_first: 1 };
const BB_WINS: Race = Race { command: "BB_wins", wins: 1, responds_first: 1 };
const LIVELOCK: Race = Race { command: "livelock", wins: 0, responds_first: 0 };

/// Values as typed and as displayed: numbers and strings, 0 and the empty string, spaces, quotes, markup.
const VALUES: [[(&str, &str); 2]; 4] = [
    [("0", "0"), ("\"\"", "")],
    [("\"two words\"", "two words"), ("-7", "-7")],
    [("\"\"", ""), ("'<a> & \"b\"'", "<a> & \"b\"")],
    [("9223372036854775807", "9223372036854775807"), ("Grüße😀", "Grüße😀")],
];

#[test]
#[ignore = "slow"]
fn races_have_the_expected_outcome_with_any_proposers_and_values() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    for race in [&A_WINS, &B_WINS, &BB_WINS, &LIVELOCK] {
        for (ports, values) in [[0, 1], [1, 0], [4, 2], [2, 4], [3, 0]].into_iter().zip(VALUES.iter().cycle()) {
            run(race, &sandbox, &mut session, ports, values);
        }
    }
    session.close();
}

/// Runs a race once, and checks how it ends.
#[track_caller]
fn run(race: &Race, sandbox: &Sandbox, session: &mut Session, nodes: [usize; 2], values: &[(&str, &str); 2]) {
    let ports = nodes.map(|node| sandbox.port(node));
    session.restart();
    let command = format!("{} {} {} {} {}", race.command, ports[0], ports[1], values[0].0, values[1].0);
    let lines = session.send(&command, "Checked: ");

    let finals: Vec<&String> = lines.iter().filter(|line| line.starts_with("Final response from ")).collect();
    let text = |who: usize, value: usize| {
        format!("Final response from Node {}: Value '{}' has been updated and committed.", ports[who], values[value].1)
    };
    let order = [race.responds_first, 1 - race.responds_first];
    let won = race.wins;
    assert_eq!(finals, order.map(|who| text(who, won)).iter().collect::<Vec<_>>(), "{command}\n{}", lines.join("\n"));
    assert_eq!(
        lines.last().unwrap(),
        &format!("Checked: all 5 nodes have learned '{}', and their decided files agree.", values[won].1)
    );
    for port in sandbox.ports.all() {
        let file = decided_file(sandbox.data.path(), port, "default");
        assert_eq!(file.as_deref(), Some(values[won].1), "the file of {port} after {command}");
    }

    // Each node's row has the value in the decided column.
    let status = session.send("status", "5 of 5 nodes are up");
    let decided = format!("'{}' in ", values[won].1);
    let rows = ports_in(&status, &decided);
    assert_eq!(rows, sandbox.ports.all(), "{}", status.join("\n"));
}

/// The ports of the rows whose second-to-last column starts with `decided`. The accepted column to its left may lag,
/// because a decision needs only a majority.
fn ports_in(status: &[String], decided: &str) -> Vec<u16> {
    let rows = status.iter().filter_map(|line| line.strip_prefix("│ ")?.strip_suffix(" │"));
    let rows = rows.filter(|row| {
        row.rsplit("   ")
            .map(str::trim)
            .filter(|cell| !cell.is_empty())
            .nth(1)
            .is_some_and(|cell| cell.starts_with(decided))
    });
    rows.filter_map(|row| row.split_whitespace().next()?.parse().ok()).collect()
}

#[test]
#[ignore = "slow"]
fn livelock_runs_the_requested_rounds_with_increasing_ballots() {
    let sandbox = Sandbox::new();
    let [p1, p2] = [sandbox.port(3), sandbox.port(1)];
    let script: String = [1, 2, 20].map(|rounds| format!("livelock {p1} {p2} red blue {rounds}\nrestart\n")).concat();
    let ran = sandbox.shell().run(&script);
    let lines = ran.success();
    let mut expected = Vec::new();
    for rounds in [1, 2, 20] {
        for round in 1..=rounds {
            let (refused, by) = if round % 2 == 1 { (p1, p2) } else { (p2, p1) };
            expected.push(format!(
"Round {round}: Accept({round}.{refused}) is rejected: {}.{by} was already promised. {refused} prepares {}.{refused}.", round + 1, round + 2
            ));
        }
    }
    let shown: Vec<&str> = lines.iter().copied().filter(|line| line.starts_with("Round ")).collect();
    assert_eq!(shown, expected);
}

#[test]
fn every_race_removes_its_message_gates() {
    let nodes = Nodes::lab(5);
    let shell = || Shell::connect(nodes.ports.at(2));
    for race in [&A_WINS, &B_WINS, &BB_WINS, &LIVELOCK] {
        for [p1, p2] in [[0, 4], [4, 0]].map(|pair| pair.map(|node| nodes.ports.at(node))) {
            nodes.restart_all();
            let command = format!("{} {p1} {p2} 5 hello", race.command);
            let ran = shell().commands([&command]);
            let lines = ran.success();
            // These files may be on another machine, so the shell does not claim to have read them.
            assert!(lines.last().unwrap().starts_with("Checked: all 5 nodes have learned '"), "{lines:?}");
            assert!(!lines.last().unwrap().contains("files"), "{lines:?}");
            nodes.assert_no_gates();
            let value = ["5", "hello"][race.wins];
            nodes.wait_learned("default", value);
            nodes.wait_for_decided_files("default", value);
        }
    }
}

#[test]
fn a_failed_race_removes_its_message_gates() {
    let mut nodes = Nodes::lab(5);
    let [p1, p2, down] = [0, 1, 3].map(|node| nodes.ports.at(node));
    let refused = |ran: &Ran, code: i32, text: &str| {
        ran.assert_exit(code);
        ran.assert_stderr(&[text]);
    };
    // A proposer that is down.
    nodes.kill(3);
    let ran = Shell::connect(p1).commands([format!("B_wins {p1} {down} 1 2")]);
    refused(&ran, 3, &format!("node {down} is down"));
    // No majority.
    [2, 4].into_iter().for_each(|node| nodes.kill(node));
    refused(
        &Shell::connect(p1).commands([format!("B_wins {p1} {p2} 1 2")]),
        3,
        "a race needs a majority (3 of 5 nodes)",
    );
    nodes.start_stopped_nodes();
    // A gate that the race did not create must stay.
    nodes.hold(2, "accept", [0]);
    refused(&Shell::connect(p1).commands([format!("B_wins {p1} {p2} 1 2")]), 1, "is holding messages");
    assert_eq!(nodes.gates(2).len(), 1);
    nodes.release(2, "accept", [0]);
    nodes.assert_no_gates();
}

#[test]
fn a_race_does_not_wait_for_a_paused_node() {
    let sandbox = Sandbox::new();
    let [p1, p2, paused] = [0, 1, 2].map(|node| sandbox.port(node));
    let ran = sandbox.shell().commands([format!("pause {paused}"), format!("A_wins {p1} {p2} 1 2")]);
    ran.assert_exit(1);
    ran.assert_stderr(&[&format!("run 'resume {paused}'")]);
}

#[test]
fn an_interrupted_race_removes_its_message_gates() {
    let mut nodes = Nodes::lab(5);
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let race = Shell::connect(p1).start(&format!("livelock {p1} {p2} 1 2 50"));
    nodes.running_ballot(0, "default");
    // A paused node cannot open its gates until it resumes.
    nodes.process(3).signal("STOP");
    race.process.signal("INT");
    nodes.process(3).signal("CONT");
    let ran = race.finish();
    assert_eq!(ran.code, None, "it ends by SIGINT");
    ran.assert_stderr(&["interrupted", "the gates are open again"]);
    nodes.assert_no_gates();
    // The lab is still usable.
    let ran = Shell::connect(p1).commands([format!("BB_wins {p1} {p2} 1 2")]);
    ran.success();
    nodes.assert_no_gates();
}

#[test]
fn a_livelock_continues_until_ctrl_c_and_then_decides() {
    let nodes = Nodes::lab(3);
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let race = Shell::connect(p1).start(&format!("Licelock {p1} {p2} 1 2 --rounds forever --pace 0s"));
    let round = || usize::try_from(nodes.running_ballot(0, "default").round).unwrap();
    wait_for_count("more rounds than a number can ask for", 56, round);
    assert!(nodes.all().all(|node| nodes.row(node, "default").unwrap().accepted_ballot.is_none()));
    race.process.signal("INT");
    let ran = race.finish();
    assert!(ran.success().last().unwrap().starts_with("Checked: all 3 nodes have learned"), "{}", ran.stdout);
    nodes.assert_no_gates();
}
