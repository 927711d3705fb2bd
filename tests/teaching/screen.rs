//! The shell's explanations and diagrams must be short, and must describe only events that really happened.

use regex::Regex;

use crate::support::http::{get, post};
use crate::support::nodes::{Nodes, address_of};
use crate::support::shell::{Sandbox, Shell};
use crate::support::until;

/// The output of commands in a new lab, in which `@0` is the first node's port.
fn output(script: &str) -> String {
    let sandbox = Sandbox::new();
    let ports = Vec::from_iter(
        sandbox.ports.all().into_iter().enumerate().map(|(at, port)| (format!("@{at}"), port.to_string())),
    );
    let script = ports.iter().fold(script.to_owned(), |text, (name, port)| text.replace(name, port));
    let ran = sandbox.shell().with(["--keep-going"]).commands(script.split("; "));
    ports.iter().fold(ran.stdout, |text, (name, port)| text.replace(port, name))
}

fn unwrapped(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn explain_names_the_partition_behind_a_lost_proposal() {
    for proposals in ["set value a on @0; set value b on @2", "set value b on @2; set value a on @0"] {
        let text = unwrapped(&output(&format!("partition @0,@1 | @2,@3,@4; {proposals}; explain")));
        assert!(text.contains("cut it off from @2, @3 and @4") && text.contains("But @0 was cut off from @"), "{text}");
    }
}

#[test]
fn the_election_after_a_restart_is_not_a_clients() {
    let text = unwrapped(&output("put k 1; leader @4; restart; trace show 2000"));
    assert!(text.contains("the lab was restarted") && !text.contains("client's request"), "{text}");
}

#[test]
fn a_retried_entry_is_marked_as_a_duplicate() {
    let text = output("scenario log-failover");
    assert!(text.contains("append milk, duplicate; file milk"), "{text}");
}

#[test]
fn help_explains_every_column_of_status() {
    let (status, help) = (output("status --log"), output("help status"));
    let headers = Vec::from_iter(status.lines().filter(|line| line.contains(" promised ") || line.contains(" epoch ")));
    assert_eq!(headers.len(), 2, "{status}");
    for column in headers.concat().split(|c: char| !c.is_ascii_alphabetic()) {
        assert!(help.contains(column), "{column}");
    }
}

#[test]
fn a_requested_election_has_few_steps_and_states_the_shells_rule() {
    let nodes = Nodes::lab(5);
    let ports = nodes.ports.all();
    let shell = |line: String| Shell::bare().with(["--connect", &address_of(ports[0])]).commands([line]).stdout;
    let elect = |leader: usize, candidate: usize, text: &str| {
        shell(format!("leader {}", ports[leader]));
        assert_eq!(post(ports[candidate], "/lab", "do=elect", &[]).status, 200);
        until(text, || Some(get(ports[candidate], "/run?show=bully", &[]).body).filter(|run| run.contains(text)))
    };
    let run = elect(4, 3, "reports an existing leader");
    let rule = Regex::new("A leader stays[^.]*").unwrap();
    let texts = [run, get(ports[0], "/panel/stage-bully", &[]).body, unwrapped(&shell("elect default".into()))];
    let rules = texts.each_ref().map(|text| rule.find(text).expect(text).as_str());
    assert!(rules[0].contains("unless a requested election") && rules == [rules[0]; 3], "{rules:?}");

    // The leader may be replaced before it answers the candidacy. The explanation must give the reason why a leader
    // stays exactly as often as it says "leader stays", which may be never.
    let run = elect(3, 0, &format!("{} announces a candidacy", ports[0]));
    assert_eq!(run.matches("leader stays").count(), run.matches(rules[0]).count(), "{run}");

    let diagram = output("put k 1; leader @4; elect @0; diagram");
    assert!((1..=2).contains(&diagram.matches("Candidacy").count()), "{diagram}");
}

#[test]
fn a_refused_write_is_marked_and_leaves_the_view_on_the_last_file() {
    let nodes = Nodes::lab(3);
    let port = nodes.ports.at(0);
    Shell::connect(port).commands(["create list", "append list tea", "append typo x"]).assert_exit(1);
    let view = until("the refusal on every card", || {
        Some(get(port, "/panel/stage-log", &[]).body).filter(|view| view.matches("<i>refused</i>").count() == 3)
    });
    assert!(view.contains(">list<") && !view.contains(">typo<"), "{view}");
}

#[test]
fn folded_ballots_blame_no_rival_if_their_messages_were_lost() {
    let nodes = Nodes::lab(3);
    let [a, b, c] = [0, 1, 2].map(|at| nodes.ports.at(at));
    Shell::connect(a).commands([format!("partition {a} | {b},{c}"), format!("set value x on {a}")]);
    let run = get(a, "/run", &[]).body;
    assert!(run.contains("succeeds only if a majority responds") && !run.contains("no higher ballot reaches"), "{run}");
}
