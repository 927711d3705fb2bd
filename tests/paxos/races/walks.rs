//! The races step by step: in the shell, and as the guide and the README print them.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use synod::control::race::Case;
use synod::lab::diagram::{Picture, Scope};
use synod::lab::explain;
use synod::lab::steps::{self, LECTURE, Step};
use synod::lab::trace::Trace;

use super::exact::{file_of, with_usual_ports};
use crate::support::nodes::Nodes;
use crate::support::shell::{Sandbox, Shell};

fn recorded(case: Case) -> (Trace, Picture, Vec<Step>) {
    let trace = Trace::read(&fs::read_to_string(file_of(case)).unwrap()).unwrap();
    let picture = Picture::of(&trace, Scope::Fitting, usize::MAX).until_answered();
    let steps = steps::of(&trace, &picture);
    (trace, picture, steps)
}

#[test]
fn the_guides_race_explanations_match_the_recorded_races() {
    synod_testkit::golden_tables("tests/paxos/races/", |_, wanted| match Case::named(wanted) {
        Some(case) => walk(case),
        None => LECTURE.iter().zip(1..).map(|(title, number)| format!("{number}. {title}.\n")).collect(),
    });
}

/// Returns an excerpt of a race's explanation (for `B_wins`, after its steps), and asserts that the explanation agrees with
/// the steps and the lecture.
fn walk(case: Case) -> String {
    let (trace, picture, steps) = recorded(case);
    let paragraphs = explain::paragraphs(&trace).unwrap();
    let explanation = paragraphs.join("\n\n");
    let choosing = steps.iter().find(|step| step.chosen.is_some()).unwrap();
    let ballot = trace.events[choosing.events[0]].about.ballot.as_ref().unwrap();
    let verdict = format!("'{}' is the value of 'default', chosen in {ballot}", choosing.chosen.as_ref().unwrap());
    assert!(explanation.contains(&verdict), "{verdict}: {explanation}");
    // The winning ballot goes through the seven steps in order.
    let of_ballot = steps.iter().filter(|step| trace.events[step.events[0]].about.ballot.as_ref() == Some(ballot));
    let mut seen = BTreeSet::new();
    let order: Vec<u8> =
        of_ballot.flat_map(|step| step.lecture.clone()).filter(|number| seen.insert(*number)).collect();
    assert_eq!(order, [1, 2, 3, 4, 5, 6, 7], "{case:?}");
    let shown = match case {
        Case::AWins => 1..2,
        // The table describes the two ballots, so only the conclusions follow it.
        Case::BWins => 2..4,
        Case::BBWins => 0..3,
        _ => 0..2,
    };
    let excerpt = paragraphs[shown].join("\n\n");
    if case != Case::BWins {
        return format!("{excerpt}\n");
    }

    let mut table = "| picture | lecture | what happens, and why |\n|---|---|---|\n".to_owned();
    for (row, step) in picture.rows.iter().zip(&steps) {
        let lecture: Vec<String> = step.lecture.iter().map(u8::to_string).collect();
        let lecture = if lecture.is_empty() { "-".to_owned() } else { lecture.join(", ") };
        let sentences = format!("{} {}", step.what, step.why);
        table.push_str(&format!("| {} | {lecture} | {} |\n", row.label, sentences.trim_end()));
    }
    format!("{table}\n{excerpt}\n")
}

#[test]
fn the_readme_and_the_guide_match_shell_output() {
    let sandbox = Sandbox::new();
    let [p1, p2] = [0, 1].map(|node| sandbox.port(node));
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    // The command before each race, and the number of lines that it prints.
    let (decide, restart) = ((format!("set value 5 on {p1}"), 1), ("restart".to_owned(), 6));
    for (file, (before, lines), race) in
        [("README.md", decide, "BB_wins"), ("docs/tutorial/races.md", restart, "B_wins")]
    {
        let command = format!("{race} {p1} {p2} red blue");
        let ran = sandbox.shell().commands([&before, &command]);
        let output = with_usual_ports(&format!("synod> {command}\n{}\n```", ran.success()[lines..].join("\n")), p1);
        let text = fs::read_to_string(format!("{}/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        assert!(words(&text).contains(&words(&output)), "{file} must have:\n{output}");
    }
}

#[test]
fn the_shell_steps_through_a_race_by_timer_by_enter_or_as_a_quiz() {
    let nodes = Nodes::lab(5);
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let race = |option: &str| format!("B_wins {p1} {p2} red blue {option}");
    let run = |option: &str, typed: &str| {
        let ran = Shell::connect(p1).with(["-c", "restart", "-c", &race(option)]).run(typed);
        assert!(ran.success().last().unwrap().starts_with("Checked: "), "{}", ran.stdout);
        with_usual_ports(&ran.stdout, p1)
    };
    let (trace, ..) = recorded(Case::BWins);
    let slides = steps::slides::of(&trace, &mut Picture::brief(&trace, usize::MAX, <_>::default()));
    let steps = Vec::from_iter(slides.into_iter().map(|slide| slide.step));
    let shown = |output: &str| {
        let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
        steps.iter().take_while(|step| unwrapped.contains(&step.what)).count()
    };

    let began = Instant::now();
    assert_eq!(shown(&run("--pace 40ms", "")), steps.len());
    assert!(began.elapsed() >= Duration::from_millis(40 * steps.len() as u64));
    assert_eq!(shown(&run("--step", "\n\nq\n\n")), 3);
    assert_eq!(shown(&run("--step", "")), 1);

    let questions: Vec<_> = steps.iter().filter_map(|step| step.question.as_ref()).collect();
    let wrong = (questions[0].right + 1) % questions[0].choices.len();
    let answers = [wrong].into_iter().chain(questions[1..].iter().map(|question| question.right));
    let typed: String = answers.map(|answer| format!("what\n0\n{}\n", answer + 1)).collect();
    let output = run("--quiz", &typed);
    assert!(
        output.contains(&format!("You predicted {} of {} correctly.", questions.len() - 1, questions.len())),
        "{output}"
    );
    assert!(
        output.contains(&format!("the correct answer is {}. {}", questions[0].right + 1, questions[0].explanation)),
        "{output}"
    );
    // A question comes before the step that resolves it.
    assert_eq!(Some(shown(&run("--quiz", "q\n"))), steps.iter().position(|step| step.question.is_some()));

    // A quiz cannot read its input from a script.
    Shell::connect(p1).run(&race("--quiz")).assert_exit(2);
}
