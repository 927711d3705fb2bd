//! The shell's introductory lessons. `tests/browser` covers the pages, and `python/prompt.py` the tutorial.

use serde_json::Value as Json;
use synod::lab::explain::outcome::Outcome;
use synod::lab::trace::Trace;

use crate::support::nodes::Nodes;
use crate::support::shell::Shell;

fn output(nodes: &Nodes, commands: &[&str]) -> String {
    Shell::connect(nodes.ports.first()).commands(commands).success().join("\n")
}

#[test]
fn the_textbook_races_are_recognised() {
    // The indexes of the proposers whose ballot and whose value win.
    for (name, winner, origin) in [("A_wins", 0, 0), ("B_wins", 1, 0), ("BB_wins", 1, 1)] {
        let outcome = outcome_of(name);
        assert_eq!(outcome.case.name(), name);
        assert_eq!([outcome.ballot.1, outcome.origin], [winner, origin].map(|at| outcome.proposers[at]), "{name}");
    }
    assert_eq!(outcome_of("livelock").case.name(), "livelock");
}

fn outcome_of(name: &str) -> Outcome {
    let text = std::fs::read_to_string(format!("{}/tests/traces/{name}.jsonl", env!("CARGO_MANIFEST_DIR"))).unwrap();
    Outcome::of(&Trace::read(&text).unwrap()).unwrap()
}

#[test]
fn race_command_reports_every_run_and_explain_describes_the_last() {
    let mut nodes = Nodes::lab(5);
    let race = format!("race {} {} red blue", nodes.ports.at(0), nodes.ports.at(1));
    let ran = Shell::connect(nodes.ports.first()).with(["--output", "json"]).commands([format!("{race} --times 12")]);
    let report: Json = serde_json::from_str(ran.success()[0]).unwrap();
    let runs = report["runs"].as_array().unwrap();
    assert!(runs.len() == 12 && runs.iter().all(|run| run["case"].is_string()), "{report}");
    nodes.wait_learned("default", runs[11]["value"].as_str().unwrap());
    nodes.kill(4);
    let text = output(&nodes, &[&format!("{race} --times=3"), "explain", "diagram"]);
    let counts = text.lines().filter(|line| line.ends_with('█')).map(|line| line.rsplit(' ').nth(1).unwrap());
    assert_eq!(counts.map(|count| count.parse::<u32>().unwrap()).sum::<u32>(), 3 * 3, "{text}");
    assert!(
        text.contains(&format!("So '{}' is the value", nodes.learned(0, "default"))) && text.contains("Prepare"),
        "{text}"
    );
    Shell::connect(nodes.ports.first()).commands([format!("{race} --times 0")]).assert_exit(2);
}

#[test]
fn late_messages_do_not_count_in_the_next_run_and_a_partition_is_refused() {
    let nodes = Nodes::lab(5);
    let [a, b, c, d] = [0, 1, 2, 3].map(|node| nodes.ports.at(node));
    output(&nodes, &[&format!("delay 300ms {b} -> {c}"), &format!("delay 200ms {b} -> {d}")]);
    let races: Vec<String> = (0..15).flat_map(|n| [format!("race {a} {b} a{n}x b{n}x"), "diagram".into()]).collect();
    let ran = Shell::connect(a).with(["--output", "json"]).commands(races);
    for (run, diagram) in ran.success().into_iter().skip(1).step_by(2).enumerate() {
        assert!((0..run).all(|earlier| !diagram.contains(&format!("b{earlier}x"))), "{diagram}");
    }
    Shell::connect(a).commands([format!("cut {d} <-> all"), format!("race {a} {b} 1 2")]).assert_stderr(&["'heal'"]);
}

#[test]
fn help_and_explain_define_every_glossary_term() {
    let nodes = Nodes::lab(1);
    for (term, _) in synod::guide::terms() {
        assert!(output(&nodes, &[&format!("help {}", term.to_lowercase())]).contains(&format!("{term}: ")), "{term}");
    }
    assert!(output(&nodes, &["explain fencing tokens"]).starts_with("fencing token: An increasing number"));
}

#[test]
fn status_shows_the_log_once_it_is_used() {
    let nodes = Nodes::lab(3);
    assert!(output(&nodes, &["status --log"]).contains("epoch"));
    for write in ["put k v", "create f", "board post p", "lock l", "queue put q 1"] {
        output(&nodes, &["restart --all", "leader"]);
        crate::support::wait_for("a status without the log", || !output(&nodes, &["status"]).contains("epoch"));
        assert!(output(&nodes, &[write, "status"]).contains("election"), "{write}");
    }
}

#[test]
fn the_tutorial_plays_a_chapter_and_names_where_to_resume() {
    let nodes = Nodes::lab(1);
    let play = |command, typed| Shell::connect(nodes.ports.first()).with(["-c", command]).run(typed);
    let bully = play("tutorial bully", "1\n\n1\n\n1\n\n").success().join("\n");
    for text in ["8001 to 8000: I won", "The answer is: 8001", "scenario bully-crash", "/stage?show=bully"] {
        assert!(bully.contains(text), "{text}: {bully}");
    }
    let boards = play("tutorial blackboard 4", "1\n\nq\n").success().join("\n");
    assert!(boards.contains("red 1.8000") && boards.contains("'tutorial blackboard 5' resumes"), "{boards}");
    play("tutorial bully 4", "").assert_stderr(&["from 1 to 3"]);
    play("tutorial raft", "").assert_stderr(&["'blackboard'"]);
}

#[test]
fn only_a_lab_serves_the_lessons() {
    let (lab, production) = (Nodes::lab(1), Nodes::production(1));
    for path in ["/tour", "/tour?scene=2&answer=3", "/explore", "/museum"] {
        assert!(lab.client(0).get(path).is_ok() && production.client(0).get(path).is_err(), "{path}");
    }
    for query in ["scene=0", "scene=12", "chapter=raft", "chapter=bully&scene=5", "scene=x", "answer=4"] {
        assert!(lab.client(0).get(&format!("/tour?{query}")).is_err(), "{query}");
    }
    let expected = format!("http://127.0.0.1:{}/explore?exhibit=broken-promise", lab.ports.first());
    assert!(output(&lab, &["explore broken-promise"]).contains(&expected));
    Shell::connect(production.ports.first()).commands(["explore"]).assert_stderr(&["synod explore"]);
}
