//! The scenarios on real nodes, from the shell.

use synod::control::scenario::SCENARIOS;
use synod::lab::topics::{Caption, Setting, Topic};
use synod::lab::trace::{Header, Trace};

use crate::support::shell::{Sandbox, Shell};

/// The expected output of each scenario, in the order of `SCENARIOS`. An unplanned election does not change it.
const OUTCOMES: [&str; 16] = [
    "takes over, after",
    "takes over again",
    "There are two coordinators",
    "All boards show 'Bob: sushi?', then 'Ann: pizza?'.",
    "Ann's change is refused.",
    "All boards show 'Bob: sushi?'.",
    "All boards show 'Bob: sushi?', then 'Ann: pizza?'.",
    "The post is deleted on all boards.",
    "All boards show 'Ann: pizza?', then 'Bob: sushi?'.",
    "the file is 'milk'.",
    "the file is 'milk'.",
    "the file is 'milk', 'eggs'.",
    "The read returns 'new': the two sets overlap",
    "The read returns 'old': the two sets do not overlap.",
    "Cy is granted the lock",
    "Ann's write is refused: Bob holds the lock",
];

/// A trace that `lab.replay` accepts.
pub(crate) fn smallest_trace() -> String {
    let caption = Caption { topic: Topic::Log, what: "x".to_owned(), why: String::new(), setting: Setting::default() };
    let mut text = Vec::new();
    Trace { header: Header::of(vec![1]), events: vec![caption.event(None, "x")] }.write(&mut text).unwrap();
    String::from_utf8(text).unwrap()
}

#[test]
fn each_scenario_has_its_outcome_an_explanation_and_a_diagram() {
    let sandbox = Sandbox::new();
    let cases: Vec<_> = SCENARIOS.iter().zip(OUTCOMES).collect();
    for cases in cases.chunk_by(|one, next| one.0.topic == next.0.topic) {
        let commands = cases
            .iter()
            .flat_map(|(it, _)| [&format!("scenario {}", it.name), "explain", "diagram"].map(str::to_owned));
        let ran = sandbox.shell().with(["--output", "json"]).commands(commands);
        let lines: Vec<&str> = ran.stdout.lines().collect();
        assert_eq!((ran.code, lines.len()), (Some(0), 3 * cases.len()), "{ran:?}");
        for ((scenario, outcome), output) in cases.iter().zip(lines.chunks(3)) {
            let expected = [outcome, scenario.topic.purpose(), "the scenario begins"];
            if scenario.name == "bully-return" {
                assert!(!output[2].contains(&format!("follows {}", sandbox.port(3))), "{}", output[2]);
            }
            output.iter().zip(expected).for_each(|(line, text)| assert!(line.contains(text), "{text}: {line}"));
        }
    }
}

#[test]
fn a_scenario_leaves_nothing_that_disturbs_the_next_command() {
    let sandbox = Sandbox::new();
    let posts = ["'Bob: sushi?'", "'Ann: pizza?'", "a", "b", "c", "d"].map(|text| format!("board post {text}"));
    let rest = ["scenario board-conflict", "scenario mutex-queue", "lock stage"].map(str::to_owned);
    let ran = sandbox.shell().commands(posts.into_iter().chain(rest));
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert!(ran.stdout.contains("The post is deleted on all boards."), "{ran:?}");
}

#[test]
fn another_shell_explains_a_scenario_until_the_next_operation() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("scenario quorum-stale", "See 'explain'");
    let other = |command: &str| Shell::connect(sandbox.port(0)).commands([command]).stdout;
    let explanation = other("explain");
    assert!(explanation.contains("The read returns 'old'"), "{explanation}");
    other("register write x 1");
    let explanation = other("explain");
    assert!(!explanation.contains("'old'"), "{explanation}");
    session.close();
}
