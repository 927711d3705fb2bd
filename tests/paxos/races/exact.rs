//! A race is the same every time: its narration, its trace, its picture and its explanation.

use std::collections::BTreeMap;
use std::{env, fs};

use regex::{Captures, Regex};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::control::race::{Case, Played, Race, Rounds, trace_in};
use synod::control::{self, Scope};
use synod::lab::trace::merge::{Part, merge};
use synod::lab::trace::{Kind, Trace};
use synod::protocol::clock::Relation;
use synod::protocol::types::{NodeId, Value};
use synod::rpc::client::{CallError, Client};
use synod_testkit::sample_or_full;

use crate::support::nodes::Nodes;
use crate::support::shell::{Sandbox, Shell};
use crate::teaching::trace_commands;

/// The four races that are recorded in `tests/traces`.
pub(super) const RECORDED: [Case; 4] = [Case::AWins, Case::BWins, Case::BBWins, Case::Livelock(Rounds::Count(3))];

struct Clients(BTreeMap<NodeId, Client>);

impl control::Nodes for Clients {
    fn all(&self) -> Vec<NodeId> {
        self.0.keys().copied().collect()
    }

    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError> {
        self.0[&node].call(method, params)
    }
}

/// Restarts the lab, and has its first two nodes race with red and blue.
#[track_caller]
fn play(nodes: &Nodes, case: Case) -> Played {
    let id = |node| NodeId::new(nodes.ports.at(node).into()).unwrap();
    let clients = Clients(nodes.all().map(|node| (id(node), nodes.client(node).clone())).collect());
    control::restart(&clients, Scope::Agreement).unwrap();
    let values = ["red", "blue"].map(|text| Value::new(&format!("<string>{text}</string>")));
    Race { case, proposers: [0, 1].map(id), values }.play(&clients, &mut ()).unwrap()
}

/// Renumbers the ports in a string to 8000, 8001, ….
pub(super) fn with_usual_ports(text: &str, first: u16) -> String {
    let usual = |port: &Captures<'_>| (port[0].parse::<u16>().unwrap() - first + 8000).to_string();
    Regex::new("[0-9]{4,5}").unwrap().replace_all(text, usual).into_owned()
}

/// Serializes a trace without times and with renumbered ports.
fn serialized(trace: &Trace) -> String {
    let (mut trace, mut bytes) = (trace.clone(), Vec::new());
    trace.events.iter_mut().for_each(|event| event.us = None);
    trace.write(&mut bytes).unwrap();
    with_usual_ports(&String::from_utf8(bytes).unwrap(), trace.header.nodes[0].try_into().unwrap())
}

pub(super) fn file_of(case: Case) -> String {
    format!("{}/tests/traces/{}.jsonl", env!("CARGO_MANIFEST_DIR"), case.name())
}

#[test]
fn a_wins_race_is_deterministic() {
    assert_deterministic(RECORDED[0]);
}

#[test]
fn b_wins_race_is_deterministic() {
    assert_deterministic(RECORDED[1]);
}

#[test]
fn bb_wins_race_is_deterministic() {
    assert_deterministic(RECORDED[2]);
}

#[test]
fn livelock_is_deterministic() {
    assert_deterministic(RECORDED[3]);
}

/// The recorded trace was made with other ports; the golden pictures and explanations are made from it.
/// `RACE_RUNS` sets another number of runs.
fn assert_deterministic(case: Case) {
    let nodes = Nodes::lab(5);
    let first = play(&nodes, case);
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(file_of(case), serialized(&first.trace)).unwrap();
    }
    let recorded = fs::read_to_string(file_of(case)).unwrap();
    assert_eq!(serialized(&first.trace), recorded);
    for run in 2..=env::var("RACE_RUNS").map_or_else(|_| sample_or_full(4, 50), |runs| runs.parse().unwrap()) {
        let played = play(&nodes, case);
        assert_eq!(serialized(&played.trace), recorded, "run {run}");
        assert_eq!((&played.narration, &played.answers), (&first.narration, &first.answers), "run {run}");
    }
}

/// The web page may read the nodes' traces while a shell runs a race.
#[test]
fn a_race_is_recognized_in_node_traces_regardless_of_timestamps() {
    let nodes = Nodes::lab(3);
    let found = |skew_us: i64| {
        let part = |node: usize| Part { offset_us: skew_us * node as i64, ..trace_commands::all(&nodes, node) };
        let ids = nodes.ports.all().into_iter().map(u32::from).collect();
        trace_in(&merge(ids, nodes.all().map(part).collect())).as_ref().map(serialized)
    };
    for (case, skew_us) in RECORDED.into_iter().zip([-100_000, 100_000, -100_000, 100_000]) {
        let played = play(&nodes, case);
        assert_eq!(found(skew_us), Some(serialized(&played.trace)));
    }
    nodes.propose(1, 5, "default");
    assert_eq!(found(0), None);
    play(&nodes, Case::Single);
    nodes.restart_all();
    assert_eq!(found(0), None);
}

/// Timestamps differ between runs, so they must not affect diagrams or explanations.
#[test]
fn diagrams_and_explanations_of_a_race_are_identical_across_runs() {
    let sandbox = Sandbox::new();
    let (owner, [p1, p2]) = (sandbox.shell(), [3, 1].map(|node| sandbox.port(node)));
    let mut owner = owner.session();
    // A race is traced even when tracing is off.
    owner.send("trace off", "Tracing is off.");
    let picture = sandbox.data.path().join("race.svg");
    for case in RECORDED {
        let script =
            format!("restart\n{} {p1} {p2} x y\ndiagram\nexplain\ndiagram {}\n", case.name(), picture.display());
        let run = || (Shell::connect(p1).run(&script).success().join("\n"), fs::read_to_string(&picture).unwrap());
        assert_eq!(run(), run());
    }
    owner.close();
}

#[test]
fn the_shell_saves_and_refers_to_only_the_events_of_the_race() {
    let sandbox = Sandbox::new();
    let ([p1, p2], file) = ([0, 1].map(|node| sandbox.port(node)), sandbox.data.path().join("race.jsonl"));
    let (race, save) = (format!("put a 1\nB_wins {p1} {p2} red blue"), format!("trace save {}", file.display()));
    let saved = || Trace::read(&fs::read_to_string(&file).unwrap()).unwrap();
    let ran = sandbox.shell().run(&format!("{race}\n{save}\nhappened-before {p1}:1 {p2}:1\n"));
    assert!(ran.success().iter().any(|line| line.contains("propose('red')")), "{}", ran.stdout);
    assert_eq!(serialized(&saved()), fs::read_to_string(file_of(Case::BWins)).unwrap());
    // The trace also includes the events after a race.
    sandbox.shell().run(&format!("restart\n{race}\nput a 2\n{save}\n")).success();
    assert!(saved().events.iter().any(|event| event.is(Kind::Send, "log.accept")));
}

#[test]
fn every_race_runs_on_any_majority_and_reports_down_nodes() {
    for size in [3_usize, 4, 5] {
        let mut nodes = Nodes::lab(u16::try_from(size).unwrap());
        for up in (size / 2 + 1..=size).rev() {
            for (case, winner) in RECORDED.into_iter().chain([Case::Single]).zip(["red", "red", "blue", "red", "red"]) {
                let played = play(&nodes, case);
                let about = format!("{case:?} with {up} of {size}: {:#?}", played.narration);
                assert_eq!((&*played.value, played.down.len()), (winner, size - up), "{about}");
                assert_eq!(played.answers.len(), if case == Case::Single { 1 } else { 2 }, "{about}");
                assert_eq!(played.narration[0].text.contains(" down: "), up < size, "{about}");
                assert_eq!(serialized(&play(&nodes, case).trace), serialized(&played.trace), "{about}");
                check_causality(&played.trace);
                check_narration(&played);
                if case == Case::BBWins {
                    let votes = played.trace.events.iter().filter(|event| event.is(Kind::Save, "Accept"));
                    let early = votes.take_while(|vote| vote.about.value.as_deref() == Some("red")).count();
                    assert_eq!(early, up - (size / 2 + 1), "{about}");
                }
            }
            nodes.kill(up - 1);
        }
    }
}

/// Asserts that each message is sent once, and then received or lost once.
fn check_causality(trace: &Trace) {
    let mut under_way = BTreeMap::new();
    for event in &trace.events {
        match event.kind {
            // A proposer does not read this response.
            _ if event.is(Kind::Send, "Committed") => {}
            Kind::Send => assert!(under_way.insert(&event.message, event).is_none()),
            Kind::Lose => assert!(under_way.remove(&event.message).is_some()),
            Kind::Receive => {
                let send = under_way.remove(&event.message).unwrap();
                assert_eq!(
                    (send.compare(event), &send.text, send.peer),
                    (Some(Relation::Before), &event.text, event.node)
                );
            }
            _ => {}
        }
    }
    assert_eq!(under_way, BTreeMap::new());
}

/// Checks each narrated rejection and choice against the trace up to that line.
fn check_narration(played: &Played) {
    let refused = Regex::new(r"Accept\((\S+)\).* is rejected: (\S+) was already promised").unwrap();
    let chosen = Regex::new(r"chosen in ([0-9]+\.[0-9]+)").unwrap();
    let mut choices = 0;
    for line in &played.narration {
        let events = || played.trace.events[..line.events].iter();
        let accepted = || events().filter(|event| event.is(Kind::Save, "Accept")).map(|event| &event.about);
        let is_majority = |count| 2 * count > played.trace.header.nodes.len();
        if let Some(groups) = refused.captures(&line.text) {
            let rejects = events().filter(|event| event.about.ballot.as_deref() == Some(&groups[1]));
            let mut by: Vec<&str> = rejects.filter_map(|event| event.about.promised.as_deref()).collect();
            by.dedup();
            assert_eq!(by, [&groups[2]], "{line:?}");
        }
        if let Some(groups) = chosen.captures(&line.text) {
            assert!(
                is_majority(accepted().filter(|vote| vote.ballot.as_deref() == Some(&groups[1])).count()),
                "{line:?}"
            );
            choices += 1;
        }
        assert!(!line.text.contains("is not chosen") || !is_majority(accepted().count()), "{line:?}");
    }
    assert!(choices > 0);
}
