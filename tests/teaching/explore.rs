//! The interactive simulation, and the museum of protocol bugs. `tests/browser/explore.test.mjs` tests the page.

use std::fs;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod::lab::trace::{Kind, Trace};
use synod::sim::manual::{Choice, Goal, Session, Setup, View};
use synod::sim::museum::{self, EXHIBITS};
use synod::sim::{self, Options, Protocol};

use crate::support::shell::Shell;

/// Opens a saved run whose lines are separated by semicolons.
#[track_caller]
fn play(lines: &str) -> Session {
    Session::open(&format!("synod-run 1\ncluster {}", lines.replace(';', "\n"))).unwrap().0
}

/// The value of the cell `name` at each running node.
fn cells(session: &Session, name: &str) -> Vec<String> {
    let all = session.view().nodes.into_iter().flat_map(|node| node.cells);
    all.filter(|(known, _)| *known == name).map(|(_, value)| value).collect()
}

fn recorded(name: &str) -> String {
    fs::read_to_string(format!("{}/tests/traces/{name}.jsonl", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[test]
fn each_protocol_serves_its_clients() {
    for (lines, cell, expected) in [
        ("paxos 3; propose 8000 red; settle", "learned", ["'red'"; 3]),
        ("bully 3; run 50; cut 8002; run 100", "leader", ["8001", "8001", "none"]),
        ("log 3; write 8000; run 50", "value", ["v1"; 3]),
        ("eventual 3; post 8000 a; settle; cut 8002; edit 8001 b; settle", "posts", ["'b'", "'b'", "'a'"]),
        ("register 3; cut 8000 8002; write 8000; settle", "value", ["1", "1", "none"]),
        ("dht 3; set 8000 x; settle", "keys", ["x=1"; 3]),
        ("tpc 3; transfer 8000 60; settle", "balance", ["100", "40", "160"]),
    ] {
        assert_eq!(cells(&play(lines), cell), expected, "{lines}");
    }
}

#[test]
fn waiting_skips_heartbeats_and_stops_at_the_election() {
    assert_eq!(play("log 3; wait").view().flights, []);
    let flights = play("log 3; crash 8002; wait").view().flights;
    assert!(!flights.is_empty() && flights.iter().all(|it| it.name.ends_with("bully.election")), "{flights:?}");
}

fn any_choice(view: &View, rng: &mut Pcg64Mcg) -> String {
    let node = view.nodes[rng.random_range(0..view.nodes.len())].id;
    let (verb, argument) = view.requests[rng.random_range(0..view.requests.len())].clone();
    let flight = view.flights.get(rng.random_range(0..view.flights.len().max(1)));
    match (rng.random_range(0..32), flight) {
        (pick @ 0..5, _) => format!("{} {node}", ["crash", "restart", "restart", "timeout", "cut"][pick]),
        (pick @ 5..11, _) => ["heal", "heal", "tick 3", "run 12", "settle", "settle"][pick - 5].to_owned(),
        (pick @ 11..15, Some(it)) => format!("{} {}", ["drop", "double", "delay", "interrupt"][pick - 11], it.name),
        (15..28, Some(flight)) => format!("deliver {}", flight.name),
        _ => format!("{verb} {node} {}", argument.unwrap_or_default()),
    }
}

/// `SYNOD_TEST_WALKS=100` runs more random walks.
#[test]
fn random_choices_violate_nothing_and_can_be_undone_and_saved() {
    let walks = std::env::var("SYNOD_TEST_WALKS").map_or(3, |walks| walks.parse().unwrap());
    for (protocol, seed) in Protocol::ALL.into_iter().flat_map(|it| (0..walks).map(move |seed| (it, seed))) {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let mut session = Session::new(Setup::new(protocol, [3, 5, 1, 2, 4][seed as usize % 5]).unwrap());
        let mut views = vec![session.view()];
        while let Some(view) = views.last().filter(|view| view.position < 80) {
            match session.choose(any_choice(view, &mut rng).parse().unwrap()) {
                Ok(()) => views.push(session.view()),
                Err(why) => assert_eq!(session.view(), *view, "{why}"),
            }
        }
        assert_eq!(session.view().violation, None, "{}", session.save());
        assert_eq!(Session::open(&session.save()).unwrap().0.view(), session.view());
        for _ in 0..20 {
            let then = &views[rng.random_range(0..views.len())];
            session.go_to(then.position).unwrap();
            let now = session.view();
            assert_eq!((&now.nodes, &now.flights, &now.cuts), (&then.nodes, &then.flights, &then.cuts), "{protocol}");
        }
    }
}

#[test]
fn a_different_choice_after_an_undo_preserves_the_original_branch() {
    let mut session = play("paxos 3; propose 8000 red; settle");
    session.go_to(0).unwrap();
    session.choose("propose 8001 blue".parse().unwrap()).unwrap();
    let view = session.view();
    assert_eq!((view.length, &*view.steps[1].alternatives[0].0), (1, "propose 8000 red"));
    session.go_to(0).unwrap();
    session.choose("propose 8000 red".parse().unwrap()).unwrap();
    session.go_to(2).unwrap();
    assert_eq!(cells(&session, "learned"), ["'red'"; 3]);
    assert!(session.go_to(3).is_err());
}

#[test]
fn simulation_searches_find_their_target_states() {
    for (lines, goal, most) in [
        ("paxos 5", Goal::Preempted, 4),
        ("log 3", Goal::TwoLeaders, 4),
        ("paxos 3; mistake value-not-adopted", Goal::Violation, 8),
        ("paxos 3; mistake broken-promise", Goal::TwoValues, 12),
    ] {
        let mut session = play(lines);
        let found = session.find(goal).unwrap_or_else(|| panic!("{lines}: no way"));
        assert!((1..=most).contains(&found.choices.len()), "{lines}: {found:?}");
        session.follow(&found).unwrap();
        assert!(session.has_reached(goal), "{lines}");
    }
    assert_eq!(play("paxos 3").find_nearby(Goal::Violation), None);
}

#[test]
fn simulated_nodes_repeat_the_races_of_real_ones() {
    for race in ["A_wins", "B_wins", "BB_wins", "livelock"] {
        let (session, notes) = Session::open(&recorded(race)).unwrap();
        assert_eq!((notes, session.view().violation), (Vec::new(), None), "{race}");
        let events = Trace::read(&recorded(race)).unwrap().events;
        let accepted = (8000..8005).map(|node| {
            let last = events.iter().rfind(|event| event.node == Some(node) && event.is(Kind::Save, "Accept"))?;
            Some(format!("'{}' in {}", last.about.value.as_ref()?, last.about.ballot.as_ref()?))
        });
        let accepted: Vec<String> = accepted.map(|cell| cell.unwrap_or_else(|| "none".to_owned())).collect();
        assert_eq!(cells(&session, "accepted"), accepted, "{race}");
    }
    assert!(Session::open(&recorded("leader_dies")).unwrap_err().contains("has no proposal"));
}

#[test]
fn the_guides_choices_turn_the_b_wins_race_into_bb_wins() {
    assert!(Session::open(&recorded("BB_wins")).unwrap().0.has_reached(Goal::SecondWins));
    let (mut session, notes) = Session::open(&recorded("B_wins").replace("800", "910")).unwrap();
    assert!(notes[0].starts_with("Nodes are renamed: 9100 is 8000"), "{notes:?}");
    assert_eq!(cells(&session, "learned"), ["'red'"; 5]);
    let found = session.find_nearby(Goal::SecondWins).unwrap();
    let lines: Vec<String> = found.choices.iter().map(Choice::to_string).collect();
    let guide = synod::guide::chapter("exploring").unwrap().markdown;
    assert!(lines.len() < 5 && guide.contains(&format!("```text\n{}\n```", lines.join("\n"))), "{lines:?}");
    session.follow(&found).unwrap();
    assert_eq!(cells(&session, "learned"), ["'blue'"; 5]);
}

fn open_seed(seed: u64, options: Options) -> Session {
    let mut file = Vec::new();
    sim::traced(seed, options).1.write(&mut file).unwrap();
    Session::open(&String::from_utf8(file).unwrap()).unwrap().0
}

#[test]
fn a_failed_seed_opens_at_its_violation_and_continues_interactively() {
    let options = Options { nodes: Some(3), faults: "crash,stale,unsaid".parse().unwrap(), ..Options::default() };
    let failed = (0..1000).find_map(|seed| sim::run(seed, options).err()).unwrap();
    let mut session = open_seed(failed.seed, options);
    let shown = session.view().violation.unwrap();
    assert_eq!((shown.rule, shown.what), (failed.rule, failed.what));
    session.go_to(shown.position - 1).unwrap();
    assert_eq!(session.view().violation, None);
    session.choose("restart 8000".parse().unwrap()).unwrap();
    assert_eq!(Session::open(&session.save()).unwrap().0.view().nodes, session.view().nodes);
    assert!(session.choose(Choice::Replay(failed.step + 1)).is_err());
}

#[test]
fn a_trace_whose_seed_takes_another_course_opens_with_a_note() {
    for (seed, notes) in [(1, 0), (2, 1)] {
        let (mut trace, mut file) = (sim::traced(1, Options { steps: 200, ..Options::default() }).1, Vec::new());
        trace.header.seed = Some(seed);
        trace.write(&mut file).unwrap();
        let (_, found) = Session::open(&String::from_utf8(file).unwrap()).unwrap();
        assert_eq!(found.iter().filter(|note| note.contains("takes another course")).count(), notes, "{found:?}");
    }
}

#[test]
fn a_seeded_run_of_another_release_opens_with_a_note() {
    let earlier = "synod-run 1\ncluster paxos 3\nseed 1 200 all\nreplay 50\n";
    let (session, notes) = Session::open(earlier).unwrap();
    assert!(notes.concat().contains("may take another course"), "{notes:?}");
    assert!(Session::open(&session.save()).unwrap().1.is_empty());
    let error = Session::open(&format!("{earlier}drop 8000 8001 Prepare 999.8000\n")).unwrap_err();
    assert!(error.starts_with("line 5") && error.contains("may take another course"), "{error}");
}

#[test]
fn a_seeded_run_of_each_protocol_continues_interactively() {
    for (protocol, seed) in Protocol::ALL.into_iter().flat_map(|it| (0..3).map(move |seed| (it, seed))) {
        let mut session = play(&format!("{protocol} 3; seed {seed} 1000 all; replay 600"));
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        while session.choices().len() < 30 {
            _ = session.choose(any_choice(&session.view(), &mut rng).parse().unwrap());
        }
        assert_eq!(session.view().violation, None, "{}", session.save());
    }
}

#[test]
fn an_invalid_run_file_is_refused_with_the_line_number() {
    for (lines, expected) in [
        ("raft 3", "line 2: unknown protocol 'raft'"),
        ("paxos 16", "line 2: expected a number from 1 to 15, got '16'"),
        ("log 3;mistake broken-promise", "line 3: mistake broken-promise applies to paxos"),
        ("paxos 3;seed 1 999999999 all", "line 3: a seed can be opened with at most"),
        ("paxos 3;# a comment;crash 8003", "line 4: node 8003 not found among the 3 nodes"),
        ("paxos 3;cut 8000 7", "node 7 not found among the 3 nodes"),
        ("paxos 3;crash 8000;propose 8000 x", "8000 is down"),
        ("paxos 3;propose 8000", "needs an argument"),
        ("paxos 3;write 8000", "paxos does not support this 'write' call"),
        ("paxos 3;drop 8000 8001 Prepare 1.8000", "no Prepare 1.8000 from 8000 to 8001 is in flight"),
        ("paxos 3;tick 99999", "expected a number from 1 to 1000"),
        ("paxos 3;replay 5", "needs a run with a seed"),
        ("paxos 3;dance", "unknown choice 'dance'"),
    ] {
        let error = Session::open(&format!("synod-run 1\ncluster {}", lines.replace(';', "\n"))).unwrap_err();
        assert!(error.contains(expected), "{lines}: {error}");
    }
    let ran = Shell::bare().with(["explore", "/dev/null"]).run("");
    ran.assert_exit(2);
    ran.assert_stderr(&["/dev/null: expected a trace, or a saved run"]);
}

/// Whether a run shows the violation that an exhibit is meant to demonstrate.
fn shows_violation(session: &Session) -> bool {
    let view = session.view();
    view.violation.is_some() && (view.conflict.is_some() || !matches!(view.protocol, Protocol::Paxos | Protocol::Bully))
}

#[test]
fn each_museum_exhibit_fails_with_its_bug_and_passes_without_it() {
    assert!(EXHIBITS.len() >= 15);
    for exhibit in EXHIBITS {
        let session = exhibit.play().unwrap();
        let view = session.view();
        assert!(shows_violation(&session) && view.mistake == Some(exhibit.name), "{}", exhibit.name);
        assert!(view.invariants.contains(&&*view.violation.unwrap().rule), "{}", exhibit.name);
        let (mut correct, _) = session.with_mistake(None).unwrap();
        correct.choose(Choice::Run(60)).unwrap();
        assert_eq!((correct.view().violation, correct.view().conflict), (None, None), "{}", exhibit.name);
    }
}

#[test]
fn each_museum_counterexample_is_minimal() {
    for exhibit in EXHIBITS {
        let mut session = exhibit.play().unwrap();
        let choices = session.choices();
        for left_out in (0..choices.len()).rev() {
            session.go_to(left_out).unwrap();
            choices[left_out + 1..].iter().for_each(|choice| _ = session.choose(choice.clone()));
            assert!(!shows_violation(&session), "{} does not need {}", exhibit.name, choices[left_out]);
        }
    }
}

#[test]
fn the_program_lists_and_shows_the_museum() {
    let list = Shell::bare().with(["museum"]).run("");
    assert!(EXHIBITS.iter().all(|it| list.success().iter().any(|row| row.contains(it.name) && row.contains(it.title))));
    let shown = Shell::bare().with(["museum", "value-not-adopted"]).run("");
    assert_eq!(shown.success()[0], museum::find("value-not-adopted").unwrap().title);
    for words in ["8002 has learned 'blue'", "This violates", "Accept 1.8002", "The rule in the paper"] {
        assert!(shown.stdout.contains(words), "no '{words}' in\n{}", shown.stdout);
    }
    assert_eq!(Shell::bare().commands(["museum value-not-adopted"]).success(), shown.success());
    let unknown = Shell::bare().with(["museum", "nothing"]).run("");
    unknown.assert_exit(2);
    unknown.assert_stderr(&["exhibit 'nothing' not found"]);
}
