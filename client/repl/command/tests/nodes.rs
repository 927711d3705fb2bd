//! `on <port>` in every command.

use super::options::examples;
use super::{check, parse, parse_error, parsed};
use crate::repl::command::table::OF_EVERY_NODE;

/// The lines that concern the whole cluster or only the shell, or that name their nodes in another way.
const WITHOUT_NODE: &str = "race, A_wins, B_wins, BB_wins, livelock, scenario, restart, status, explain, diagram, xray, \
    trace, happened-before, tutorial, explore, museum, partition, cut, heal, delay, drop, hold, release, step, faults, \
    leader, elect textbook, elect default, members, unwatch, register quorum, register stale, clock, mutex, accounts, \
    transfer, sleep, help, exit";

#[test]
fn every_command_that_calls_one_node_takes_on_port() {
    for example in examples().map(|example| parsed(example).to_string()).filter(|line| !line.contains(" -- ")) {
        if example == "history" || WITHOUT_NODE.split(", ").any(|start| example.starts_with(start)) {
            assert_eq!(parse(&format!("{example} on 8009")).is_ok(), OF_EVERY_NODE.contains(&&*example), "{example}");
            continue;
        }
        let bare = example.split(" 800").next().unwrap().trim_end_matches(" on");
        let command = parsed(&format!("{bare} on 8009"));
        assert!(format!("{command:?}").contains("Port(8009)"), "{example}");
        check(&[(&format!("{bare} ON 8009 "), &command.to_string())]);
    }
}

#[test]
fn quotes_and_the_separator_keep_on_port_as_data() {
    for line in ["put k 'v on 8000'", "put k -- v on 8000", "put k on 8000", "lock a -- echo on 8000"] {
        assert_eq!(parsed(line).on, None, "{line}");
    }
    assert_eq!(parsed("leader on 8001").to_string(), "leader");
    assert_eq!(parse_error("restart on 8001").0, "'restart' has no node to choose; leave out 'on 8001'");
}

#[test]
fn spellings_of_other_commands_work() {
    check(&[
        ("board strong post hi on 8001", "board post hi on 8001"),
        ("board show 8001", "board show on 8001"),
        ("prepare 10.0 on 8002 8000, 8002", "prepare 10 on 8000,8002"),
        ("accept 1 red on all --force", "accept --force 1 red"),
    ]);
    for line in ["prepare", "prepare 0", "prepare -1", "prepare 1 on", "prepare 1 on ,", "accept 1 on 8000", "commit 1"]
    {
        parse_error(line);
    }
}
