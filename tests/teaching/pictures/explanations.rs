//! Golden explanations of recorded traces.

use synod::lab::diagram::{Picture, Scope};
use synod::lab::explain::questions::{Question, answer};
use synod::lab::explain::story::Story;
use synod::lab::explain::{WIDTH, counterfactual, tell, wrap};
use synod::lab::names::Names;
use synod::lab::steps;
use synod::lab::trace::{Event, Header, Kind, Trace};

use super::{RECORDED, golden, recorded};

#[test]
fn recorded_runs_match_their_golden_steps() {
    for name in RECORDED {
        let trace = recorded(name);
        let mut lines = Vec::new();
        for step in steps::of(&trace, &Picture::of(&trace, Scope::Fitting, 500).until_answered()) {
            if let Some(steps::Question { text, choices, right, explanation }) = step.question {
                lines.push(format!("? {text} {choices:?}\n! {}: {explanation}", choices[right]));
            }
            lines.push(format!("{:?} {} {}", step.lecture, step.what, step.why).trim_end().to_owned());
        }
        golden(&format!("{name}.steps"), &(lines.join("\n") + "\n"));
    }
}

#[test]
fn recorded_runs_match_their_golden_explanations() {
    for name in RECORDED {
        let trace = recorded(name);
        let mut text = tell(&trace).expect(name).join("\n");
        text.push('\n');
        let story = Story::of(&trace);
        for (word, question) in Question::ALL.into_iter().filter(|_| story.is_some()) {
            text.push_str(&format!("\n{word}?\n"));
            for line in answer(question, story.as_ref()).iter().flat_map(|paragraph| wrap(paragraph, WIDTH)) {
                text.push_str(&line);
                text.push('\n');
            }
        }
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        golden(&format!("{name}.explained"), &text);
    }
}

#[test]
fn questions_get_a_general_explanation_without_a_trace() {
    for (_, question) in Question::ALL {
        let explained = answer(question, None);
        assert_eq!(explained.len(), 2);
        assert!(explained[1].contains("B_wins"), "{explained:?}");
    }
    let empty = Trace { header: Header::of(vec![1, 2, 3]), events: Vec::new() };
    assert_eq!(tell(&empty), None);
}

/// The trace event of a client's operation on a node's eventual board.
fn board_event(node: u32, clock: [u64; 2], (entry, stamp, what): (&str, &str, &str)) -> Event {
    let line = format!(
        r#"{{"node":{node},"clock":{clock:?},"kind":"save","name":"eventual.stands","entry":"{entry}","stamp":"{stamp}",
            "note":"{stamp} {what}","text":""}}"#
    );
    serde_json::from_str(&line).unwrap()
}

#[test]
fn eventual_board_explanation_names_the_winning_timestamp() {
    let explained = |events| {
        let trace = Trace { header: Header::of(vec![1, 2]), events };
        tell(&trace).unwrap().join(" ")
    };
    let post = board_event(1, [1, 0], ("1.1", "1.1", "is posted: a"));
    let modified = board_event(1, [5, 0], ("1.1", "5.1", "modifies 1.1: he deletes 1.1"));
    let same_clock = board_event(2, [1, 4], ("1.1", "5.2", "modifies 1.1: b"));
    let deleted = board_event(2, [1, 3], ("1.1", "4.2", "deletes 1.1"));
    let text = explained(vec![post.clone(), modified.clone(), same_clock]);
    assert!(
        text.contains("5.2 wins over 5.1: both Lamport clocks are 5, so the higher node ID breaks the tie"),
        "{text}"
    );
    assert!(text.contains("1.1 happened before 5.2"), "{text}");
    let text = explained(vec![post.clone(), deleted, modified.clone()]);
    assert!(
        text.contains("4.2 wins over 5.1 because a delete wins over any edit") && text.contains("So 4.2 wins"),
        "{text}"
    );
    let later = board_event(2, [1, 6], ("1.1", "6.2", "modifies 1.1: c"));
    let other = board_event(2, [6, 9], ("9.2", "9.2", "is posted: another"));
    let text = explained(vec![post, modified, later, other]);
    assert!(text.contains("6.2 wins over 5.1 because it has the higher Lamport clock, 6 against 5"), "{text}");
}

#[test]
fn textbook_election_explanation_reports_its_message_count_and_coordinators() {
    let mut words = Vec::new();
    let mut after = |messages: &str| {
        words.extend(messages.split(", ").map(|message| message.replace(' ', " textbook.")));
        let mut trace = super::trace(&Vec::from_iter(words.iter().map(String::as_str)));
        trace.events.iter_mut().for_each(|event| event.about.instance = None);
        tell(&trace).unwrap().join(" ")
    };
    let text = after("1>2 election, 1>3 election, 2>3 election, 2>1 ok, 3>1 ok, 3>2 ok, 3>1 won, 3>2 won");
    assert!(text.ends_with("3 Election, 3 OK and 2 I won. 3 is the coordinator for 1, 2 and 3."), "{text}");
    let text = after("1>2 election, 1x3 election, 2x3 election, 2>1 ok, 2>1 won");
    assert!(text.contains("5 messages") && text.contains("There are 2 coordinators"), "{text}");
    let text = after("3>1 won, 3>2 won");
    assert!(text.ends_with("0 Election, 0 OK and 2 I won. 3 is the coordinator for 1, 2 and 3."), "{text}");
}

#[test]
fn a_refused_retry_leaves_an_unknown_outcome_open() {
    let mut trace = Trace { header: Header::of(vec![1, 2, 3]), events: Vec::new() };
    let mut attempt = |write: u32, outcome: &str| {
        let (id, call) = (trace.events.len(), format!("method=kv.put write={write}; a; fault=1"));
        for (kind, name, note) in [("call", "request", &*call), ("tell", "response", outcome)] {
            let line =
                format!(r#"{{"node":1,"kind":"{kind}","name":"client.{name}","note":"id={id} {note}","text":""}}"#);
            trace.events.push(serde_json::from_str(&line).unwrap());
        }
        tell(&trace).unwrap().join(" ")
    };
    let refusal = "fault=100 contacts=1 members=3; no leader";
    for (write, outcome, expected) in [
        (7, refusal, "kv.put 'a; fault=1' on 1, and it was refused (no leader)"),
        (7, "fault=102 contacts=1 members=3", "its outcome is unknown"),
        (7, refusal, "its outcome is unknown"),
        (8, refusal, "Nothing was written"),
        (7, "index=4", "the call completed"),
    ] {
        let text = attempt(write, outcome);
        assert!(text.contains(expected), "{outcome}: {text}");
    }
}

#[test]
fn paragraphs_are_wrapped() {
    assert_eq!(wrap("one two three", 7), ["one two", "three"]);
    assert_eq!(wrap("  one two threefour", 6), ["  one", "  two", "  threefour"]);
    assert_eq!(wrap("日本 one", 7), ["日本", "one"]);
    assert_eq!(wrap("", 5), [""]);
    assert_eq!(wrap("well-known \t\n words", 6), ["well-known", "words"]);
    assert_eq!(wrap("👩\u{200d}🔬 one", 6).len(), 1, "an emoji sequence takes two columns");
    let list = |nodes: &[u32]| Names::default().list(nodes);
    assert_eq!((list(&[]), list(&[1]), list(&[1, 2, 3])), ("no node".into(), "1".into(), "1, 2 and 3".into()));
}

#[test]
fn the_simulation_refutes_a_wrong_counterfactual() {
    let story = Story::of(&recorded("B_wins")).unwrap();
    let mut found = counterfactual::find(&story).unwrap();
    assert!(found.holds(&story));
    found.majority.pop();
    assert!(!found.holds(&story), "two of five");
    // Starting before 'red' is chosen is not enough: this majority reports it in its promises.
    found.majority = story.ballots[1].promisers();
    assert!(!found.holds(&story));
}

#[test]
fn explanation_reports_a_protocol_violation() {
    let mut trace = recorded("A_wins");
    for event in &mut trace.events {
        if event.name.as_deref() == Some("Accept") && event.ballot() == Some((2, 8001)) {
            event.about.value = Some("blue".to_owned());
        }
    }
    let text = tell(&trace).unwrap().join(" ");
    assert!(text.contains("8001 proposed 'blue', which the recorded promises do not justify."), "{text}");
    assert!(text.contains("Two values are chosen") && !text.contains("No later ballot"), "{text}");
}

#[test]
fn explanation_starts_after_a_restart_and_prefers_a_lost_leader_to_an_old_decision() {
    let mut trace = recorded("A_wins");
    let restart = r#"{"node":8000,"kind":"tell","name":"Restarted","text":""}"#;
    trace.events.push(serde_json::from_str(restart).unwrap());
    trace.events.extend(recorded("BB_wins").events);
    assert_eq!(tell(&trace), tell(&recorded("BB_wins")));
    trace.events.extend(recorded("leader_dies").events);
    assert_eq!(tell(&trace), tell(&recorded("leader_dies")));
    let elected = trace.events.iter().position(|event| event.is(Kind::Tell, "Coordinates")).unwrap();
    trace.events.truncate(elected);
    assert!(tell(&trace).unwrap().join(" ").contains("No new leader has been elected yet."));
}

#[test]
fn missing_proposer_events_are_not_mistaken_for_missing_promises() {
    let mut trace = recorded("A_wins");
    trace.events.retain(|event| event.node != Some(8000));
    let text = tell(&trace).unwrap().join(" ");
    assert!(text.starts_with("Ballot 1.8000: its start is not recorded") && !text.contains("no majority"), "{text}");
}

#[test]
fn a_second_election_does_not_hide_the_crash_before_the_first() {
    let mut trace = recorded("leader_dies");
    let mut expected = tell(&trace).unwrap();
    expected.push("Then 8002 took over, with epoch 3.8002.".to_owned());
    let second = r#"{"node":8002,"kind":"tell","name":"Coordinates","ballot":"3.8002","text":""}"#;
    trace.events.push(serde_json::from_str(second).unwrap());
    assert_eq!(tell(&trace), Some(expected));
}
