//! The scenarios on real nodes, from the shell.

use regex::{Captures, Regex};
use synod::control::scenario::SCENARIOS;
use synod::lab::diagram::{Picture, Scope};
use synod::lab::steps;
use synod::lab::topics::{Caption, Setting, Topic, focus, moments};
use synod::lab::trace::{Header, Trace};

use crate::support::shell::{Sandbox, Shell};

/// The expected output of each scenario, in the order of `SCENARIOS`.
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

/// The most steps of a scenario on five nodes.
const MAX_STEPS: usize = 12;

/// The steps as the stage shows them, with `#` for each number that is not a node.
fn slides(trace: &Trace, topic: Topic) -> Vec<String> {
    let picture = Picture::of(trace, Scope::Fitting, usize::MAX);
    let numbers = Regex::new("[0-9]+").unwrap();
    let mask = |found: &Captures<'_>| {
        trace.header.nodes.iter().map(u32::to_string).find(|node| *node == found[0]).unwrap_or_else(|| "#".to_owned())
    };
    let slides = steps::of(trace, &picture).into_iter().zip(moments(trace, &picture)).map(|(step, moment)| {
        let (what, why) = moment.caption.map_or((step.what, step.why), |caption| (caption.what, caption.why));
        let mut messages = Vec::from_iter(step.messages.iter().map(|it| (it.from, it.to, &it.label, it.fate)));
        messages.sort();
        // The other fields also show what happened before the scenario.
        let states = Vec::from_iter(moment.states.values().filter_map(|state| match topic {
            Topic::Quorum => Some(state.register.clone()?.0),
            Topic::Mutex => Some(state.lock.clone()?.holder),
            Topic::Log => state.file.last().cloned(),
            _ => None,
        }));
        numbers.replace_all(&format!("{what} {why} {messages:?} {}", states.join(" ")), mask).into_owned()
    });
    slides.collect()
}

/// Plays a topic's scenarios on a new lab, and again after a student has upset it. Returns their steps.
fn play_twice(topic: Topic) -> Vec<String> {
    let (sandbox, directory) = (Sandbox::new(), tempfile::tempdir().unwrap());
    let [p0, p1, p2, p3, p4] = [0, 1, 2, 3, 4].map(|node| sandbox.port(node));
    let mut session = sandbox.shell().with(["--output", "json"]).session();
    let mut run = |command: &str, expected: &str| {
        let line = session.send(command, "{").concat();
        assert!(line.contains(r#""exit_code":0"#) && line.contains(expected), "{command}: {expected}: {line}");
    };
    let upset = format!(
        "register quorum 1 1; elect textbook; partition {p0},{p1} | {p2},{p3},{p4}; board eventual post hi on {p0}; \
         hold log.accept {p3} -> {p2}; crash {p1}; trace off"
    );
    let [first, second] = ["status", &upset].map(|commands| {
        commands.split("; ").for_each(|command| run(command, ""));
        let mut all = Vec::new();
        for (scenario, outcome) in SCENARIOS.iter().zip(OUTCOMES).filter(|(it, _)| it.topic == topic) {
            let path = directory.path().join(scenario.name);
            run(&format!("scenario {}", scenario.name), outcome);
            match commands == upset {
                true => run("explain", topic.purpose()),
                false => run("diagram", "the scenario begins"),
            }
            run(&format!("trace save {}", path.display()), "");
            let slides = slides(&Trace::read(&std::fs::read_to_string(&path).unwrap()).unwrap(), topic);
            eprintln!("{} ({} steps)\n{}", scenario.name, slides.len(), slides.join("\n"));
            assert!(slides.len() <= MAX_STEPS, "{}", scenario.name);
            all.extend(slides);
        }
        all
    });
    session.close();
    first.iter().zip(&second).for_each(|(first, second)| assert_eq!(first, second));
    assert_eq!(first.len(), second.len());
    first
}

#[test]
fn elections_repeat_their_steps() {
    play_twice(Topic::Bully);
}

#[test]
fn replicated_boards_repeat_their_steps() {
    play_twice(Topic::Board);
}

#[test]
fn eventual_boards_repeat_their_steps() {
    play_twice(Topic::Eventual);
}

#[test]
fn logs_repeat_their_steps() {
    play_twice(Topic::Log);
}

#[test]
fn quorums_repeat_their_steps_and_overlap_while_the_values_differ() {
    let slides = play_twice(Topic::Quorum);
    let overlap = slides.iter().find(|slide| slide.contains("overlap in")).unwrap();
    assert!(overlap.ends_with("new new new old old"), "{overlap}");
}

#[test]
fn locks_repeat_their_steps_with_request_grant_and_release() {
    let slides = play_twice(Topic::Mutex).concat();
    let label = Regex::new(r#", "(\w+) \((\w+)"#).unwrap();
    let messages = Vec::from_iter(label.captures_iter(&slides).map(|found| format!("{} {}", &found[1], &found[2])));
    let queue = "Request Ann, Grant Ann, Request Bob, Request Cy, Release Ann, Grant Bob, Release Bob, Grant Cy";
    assert_eq!(messages.join(", "), format!("{queue}, Request Ann, Grant Ann, Request Bob, Grant Bob"));
}

#[test]
fn a_slow_follower_and_a_retransmission_add_no_step() {
    let accept = |entries, committed| format!(r#""log.accept","entries":{entries},"committed":{committed}"#);
    let messages = [
        (1, 2, accept(1, 6)),
        (1, 3, accept(1, 6)),
        (2, 1, r#""log.accepted""#.to_owned()),
        (1, 2, accept(0, 7)),
        (1, 3, accept(1, 7)),
        (1, 3, accept(1, 7)),
        (3, 1, r#""log.accepted""#.to_owned()),
    ];
    // A message's first mention is its send, and the second its receipt.
    let order = [0, 1, 0, 2, 2, 3, 3, 4, 5, 1, 6, 4, 5, 6];
    let events = order.iter().enumerate().map(|(at, &id)| {
        let (from, to, name) = &messages[id];
        let (kind, node, peer) = if order[..at].contains(&id) { ("receive", to, from) } else { ("send", from, to) };
        let ends = format!(r#""kind":"{kind}","node":{node},"peer":{peer},"message":"{id}""#);
        serde_json::from_str(&format!(r#"{{{ends},"name":{name},"counter":7,"text":""}}"#)).unwrap()
    });
    let mut trace = Trace { header: Header::of(vec![1, 2, 3]), events: events.collect() };
    focus(&mut trace.events, Topic::Log);
    let rows = Picture::of(&trace, Scope::Fitting, usize::MAX).rows;
    let rows = Vec::from_iter(rows.iter().map(|row| (&*row.label, row.arrows().len())));
    assert_eq!(rows, [("Accept entry 7", 2), ("Accepted up to 7", 2), ("Committed up to 7", 2)]);
}

#[test]
fn a_scenario_leaves_nothing_that_disturbs_the_next_command() {
    let sandbox = Sandbox::new();
    let posts = ["'Bob: sushi?'", "'Ann: pizza?'", "a", "b", "c", "d"].map(|text| format!("board post {text}"));
    let rest = ["scenario board-conflict", "scenario mutex-queue", "lock synod.stage"].map(str::to_owned);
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
