//! Golden pictures of recorded traces: `UPDATE_GOLDENFILES=1 cargo test --test slow pictures` writes them again; review the diff.

mod claims;
mod decoding;
mod elections;
mod evidence;
mod explanations;

use std::path::PathBuf;

use synod::lab::diagram::{Mark, Picture, Row, Scope, Shape, html, mermaid, shiviz, svg, terminal};
use synod::lab::names::Names;
use synod::lab::steps;
use synod::lab::trace::{Event, Facts, Header, Kind, Trace};
use synod::sim;

/// The recorded runs: the races of the lecture, and a crash of the leader.
const RECORDED: [&str; 5] = ["A_wins", "B_wins", "BB_wins", "livelock", "leader_dies"];

fn recorded(name: &str) -> Trace {
    Trace::read(&std::fs::read_to_string(path(&format!("{name}.jsonl"))).unwrap()).unwrap()
}

/// Compares `text` with its golden file, or rewrites that file if `UPDATE_GOLDENFILES` is set.
#[track_caller]
fn golden(file: &str, text: &str) {
    let path = path(file);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        return std::fs::write(path, text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    for (at, (line, expected)) in text.lines().zip(expected.lines()).enumerate() {
        assert_eq!(line, expected, "{file}, line {}", at + 1);
    }
    assert_eq!(text.lines().count(), expected.lines().count(), "{file}");
}

fn path(file: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests").join("traces").join(file)
}

#[test]
fn recorded_runs_match_their_golden_diagrams() {
    for name in RECORDED {
        let trace = recorded(name);
        let picture = Picture::of(&trace, Scope::Fitting, 500);
        golden(&format!("{name}.txt"), &terminal::draw(&picture, terminal::WIDTH));
        golden(&format!("{name}.mmd"), &mermaid::draw(&picture));
    }
    let trace = recorded("B_wins");
    let picture = Picture::of(&trace, Scope::Fitting, 500);
    golden("B_wins.svg", &svg::draw(&picture));
    golden("B_wins.html", &html::draw(&trace, &picture, "B_wins"));
    golden("B_wins.log", &shiviz::draw(&trace));
    // The README begins with this picture, up to the first response to a client.
    let is_answer = |row: &Row| matches!(row.shape, Shape::Marks(Mark::Answers, _));
    let end = picture.rows.iter().position(is_answer).unwrap();
    let mut picture = picture;
    picture.rows.truncate(end + 1);
    golden("race.svg", &svg::slide(&picture, svg::Theme::Light, (1100, 480)).svg);
}

#[test]
fn terminal_diagrams_fit_eighty_columns() {
    for name in RECORDED {
        for scope in [Scope::Fitting, Scope::All] {
            let text = terminal::draw(&Picture::of(&recorded(name), scope, 500), terminal::WIDTH);
            let widest = text.lines().map(|line| line.chars().count()).max();
            assert!(widest <= Some(terminal::WIDTH), "{name}: {widest:?}");
        }
    }
}

/// Builds a trace of three nodes from short descriptions: `1>2 Prepare` is sent and arrives, `1x2` is lost, `1|2` is
/// held, `1-2` is only sent; `+1>3` was sent together with the sender's previous message.
fn trace(words: &[&str]) -> Trace {
    let mut events: Vec<Event> = Vec::new();
    let event = |kind, node: u32, peer: Option<u32>, message: Option<String>, name: &str| Event {
        step: None,
        tick: None,
        us: Some(0),
        node: Some(node),
        clock: vec![1, 1, 1],
        kind,
        message,
        peer,
        name: Some(name.to_owned()),
        about: Facts { ballot: Some("1.1".to_owned()), instance: Some("default".to_owned()), ..Facts::default() },
        text: name.to_owned(),
    };
    for (at, words) in words.iter().enumerate() {
        let early = words.starts_with('+');
        let (way, name) = words.trim_start_matches('+').split_once(' ').unwrap();
        let numbers: Vec<u32> = way.chars().filter_map(|c| c.to_digit(10)).collect();
        let id = Some(at.to_string());
        let (from, to) = (numbers[0], numbers.get(1).copied());
        match way.chars().nth(1) {
            Some('>') => {
                let last = events.iter().rposition(|event| event.kind == Kind::Send && event.node == Some(from));
                let at = last.filter(|_| early).map_or(events.len(), |at| at + 1);
                events.insert(at, event(Kind::Send, from, to, id.clone(), name));
                events.push(event(Kind::Receive, to.unwrap(), Some(from), id, name));
            }
            Some(c @ ('x' | '|')) => {
                events.push(event(Kind::Send, from, to, id.clone(), name));
                events.push(event(if c == 'x' { Kind::Lose } else { Kind::Hold }, from, to, id, name));
            }
            Some('-') => events.push(event(Kind::Send, from, to, id, name)),
            _ => {
                let kind = if name == "crash" { Kind::Crash } else { Kind::Start };
                events.push(event(kind, from, None, None, name));
            }
        }
    }
    Trace { header: Header::of(vec![1, 2, 3]), events }
}

fn draw(words: &[&str]) -> Vec<String> {
    let text = terminal::draw(&Picture::of(&trace(words), Scope::Fitting, 100), 60);
    text.lines().skip(1).map(str::to_owned).collect()
}

#[test]
fn related_messages_share_a_row_and_keep_causal_order() {
    assert_eq!(
        draw(&["1>2 Prepare", "2>1 Promise", "+1>3 Prepare", "3>1 Promise"]),
        ["    ●──────▶┼──────▶│    Prepare 1.1", "    │◀──────●───────●    Promise 1.1 ✓ 2 of 3",]
    );
    // Node 3 received from 1 before it sent, so its arrow must stay below.
    assert_eq!(
        draw(&["3>2 Commit", "1>3 Prepare", "3>1 Commit"]),
        [
            "    │       │◀──────●    Commit 1.1",
            "    ●───────┼──────▶│    Prepare 1.1",
            "    │◀──────┼───────●    Commit 1.1",
        ]
    );
}

/// The labels and sentences of a trace outside single-decree Paxos. `1 Stands` is a change of role, and a note follows
/// the name after a colon.
fn slides(words: &[&str]) -> Vec<String> {
    let trace = trace_with_notes(words);
    let picture = Picture::of(&trace, Scope::Fitting, 100).until_answered();
    let steps = steps::of(&trace, &picture).into_iter().zip(&picture.rows);
    steps.map(|(step, row)| format!("{} | {} | {}", row.label, step.what, step.why)).collect()
}

fn trace_with_notes(words: &[&str]) -> Trace {
    let mut trace = trace(words);
    for event in &mut trace.events {
        let (name, note) = event.text.split_once(": ").unwrap_or((&event.text, ""));
        (event.name, event.about) = (Some(name.to_owned()), Facts { note: Some(note.to_owned()), ..Facts::default() });
        event.kind = if event.kind == Kind::Start { Kind::Tell } else { event.kind };
    }
    trace
}

#[test]
fn an_abridged_election_shows_its_winner_even_if_a_loser_is_outranked_late() {
    let contest = ["1>3 bully.election", "3>1 bully.answer: ok", "3>1 bully.election", "2>1 bully.election"];
    let rest = ["1>3 bully.answer: yields", "3>1 log.prepare", "2>3 bully.election", "3>2 bully.answer: ok"];
    let trace = trace_with_notes(&[&contest[..], &rest, &["3 Coordinates"]].concat());
    let rows = Picture::brief(&trace, 100, Names::default()).rows;
    let senders = |label| Vec::from_iter(rows.iter().filter(|it| it.label == label).map(|it| it.arrows()[0].from + 1));
    assert_eq!(["Candidacy", "Outranked", "No objection"].map(senders), [vec![1, 3], vec![3], vec![1]]);
    let steps = steps::of(&trace, &Picture::brief(&trace, 100, Names::default()));
    assert!(steps.iter().any(|step| step.what == "2 also stood in this election."), "{steps:#?}");
}

#[test]
fn a_broadcast_is_one_step_with_its_cause_and_its_lost_messages() {
    assert_eq!(
        slides(&["1 Stands: textbook, 3 resigned", "1x3 textbook.election", "1>2 textbook.election"]),
        ["Election | 1 sends Election to 2. It does not reach 3. | 1 starts an election, because 3 resigned. A \
          candidate challenges only the higher IDs."]
    );
    assert_eq!(slides(&["2 Wins: textbook", "2>1 textbook.won"]).len(), 1);
    assert!(slides(&["1 Wins: textbook"])[0].starts_with("wins | 1 wins the election."));
    assert_eq!(slides(&["1>2 log.accept", "3 crash", "1x3 log.accept"]).len(), 3, "a loss stays below its cause");
}

#[test]
fn different_responses_are_one_step_and_the_default_election_has_its_own_labels() {
    let election = ["2>1 bully.election", "1>2 bully.answer: yields", "+2>3 bully.election", "3>2 bully.answer: ok"];
    let slides = slides(&[&election[..], &["3>1 bully.coordinator"]].concat());
    let labels = Vec::from_iter(slides.iter().map(|slide| slide.split(" | ").next().unwrap()));
    assert_eq!(labels, ["Candidacy", "1: No objection; 3: Outranked", "New leader"]);
    assert!(slides[1].contains("| 1 sends no objection to 2. 3 reports a higher rank to 2. |"), "{slides:?}");
}

#[test]
fn updates_that_spread_after_the_response_are_drawn() {
    assert_eq!(slides(&["1 Answered: client 1: posted", "1>2 eventual.spread"]).len(), 2);
    assert_eq!(slides(&["1>2 eventual.spread", "1 Answered: client 1: posted", "+1>3 eventual.spread"]).len(), 2);
}

#[test]
fn a_clients_ballot_chooses_only_a_value_that_a_majority_accepted() {
    let mut trace = trace(&["1 Accept", "2 Accept", "3 Accept"]);
    for (event, value) in trace.events.iter_mut().zip(["red", "blue", "blue"]) {
        (event.kind, event.about.ballot, event.about.value) = (Kind::Save, Some("1.0".into()), Some(value.into()));
    }
    let last = |trace: &Trace| steps::of(trace, &Picture::of(trace, Scope::Fitting, 10)).pop().unwrap();
    assert_eq!(last(&trace).why, "A majority has now accepted 1.0, so 'blue' is chosen.");
    trace.events.pop();
    assert_eq!(last(&trace).chosen, None);
}

#[test]
fn unknown_messages_keep_their_names() {
    assert_eq!(slides(&["1>2 areYouThere"]), ["areYouThere | 1 sends \"areYouThere\" to 2. | "]);
}

#[test]
fn lost_and_held_messages_and_crashes_are_drawn() {
    assert_eq!(
        draw(&["1x2 Accept", "1|3 Accept", "2 crash", "3>1 Accepted", "1-2 Accept", "2 start"]),
        [
            "    ●──────✗│       │    Accept 1.1  lost",
            "    ●┄┄┄┄┄┄┄┼┄┄┄┄┄┄▯│    Accept 1.1  held",
            "    │       ╳       │    crashes",
            "    │◀──────────────●    Accepted 1.1",
            "    ●┄┄┄┄┄┄▶        │    Accept 1.1  sent",
            "    │       ┬       │    starts",
        ]
    );
}

#[test]
fn markup_in_traces_is_escaped() {
    let mut trace = trace(&["1>2 Accept"]);
    for event in &mut trace.events {
        event.about.value = Some("</title><script>\"'&\u{0}\n".to_owned());
        event.text = "</title><script>".to_owned();
    }
    let picture = Picture::of(&trace, Scope::Fitting, 10);
    for text in [svg::draw(&picture), html::draw(&trace, &picture, "</title><script>alert(1)</script>")] {
        assert!(!text.contains("</title><script>") && !text.contains('\0'), "{text}");
        assert!(text.contains("&lt;script&gt;"));
    }
    let log = shiviz::draw(&trace);
    assert!(log.lines().count() == 2 + 2 * 2 && log.starts_with(shiviz::EXPRESSION), "{log}");
}

#[test]
fn long_runs_are_truncated_to_their_last_rows() {
    let words: Vec<String> = (0..50).flat_map(|_| ["1>2 Prepare".to_owned(), "2>1 Reject".to_owned()]).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let picture = Picture::of(&trace(&words), Scope::Fitting, 10);
    assert!(picture.cut && picture.rows.len() == 10);
    assert!(terminal::draw(&picture, 80).contains("earlier rows omitted"));
    assert!(Picture::of(&Trace { header: Header::of(vec![]), events: vec![] }, Scope::All, 5).rows.is_empty());
}

#[test]
fn repeated_losses_share_a_row_until_the_link_delivers() {
    assert_eq!(
        draw(&["1x3 Prepare", "2>1 Commit", "1x3 Prepare", "1x3 Prepare", "1>3 Commit", "1x3 Prepare"]),
        [
            "    ●───────┼──────✗│    Prepare 1.1  lost ×3",
            "    │◀──────●       │    Commit 1.1",
            "    ●───────┼──────▶│    Commit 1.1",
            "    ●───────┼──────✗│    Prepare 1.1  lost",
        ]
    );
}

#[test]
fn a_crash_before_the_first_row_shown_still_ends_the_lane() {
    let picture = Picture::of(&trace(&["2 crash", "1>3 Prepare"]), Scope::Fitting, 1);
    assert!(picture.rows[0].down.contains(&1));
}

#[test]
fn the_legend_has_every_symbol_of_the_picture() {
    for name in RECORDED {
        let picture = Picture::of(&recorded(name), Scope::Fitting, 500);
        let (text, legend) = (terminal::draw(&picture, 80), terminal::legend(&picture, 80).concat());
        for symbol in text.chars().filter(|&c| !c.is_ascii() && !"│┼◀×".contains(c)) {
            assert!(legend.contains(symbol), "{name}: {symbol} is not in {legend}");
        }
        assert!(text.lines().filter(|line| line.contains('✓')).all(|line| line.contains('◉')), "{text}");
    }
}

#[test]
fn diagram_marks_each_vote_of_a_majority() {
    for name in RECORDED {
        let text = terminal::draw(&Picture::of(&recorded(name), Scope::Fitting, 500), 80);
        for row in text.lines().filter_map(|line| line.strip_suffix("✓ 3 of 5")) {
            assert_eq!(row.matches(['◉', '●', '✓']).count(), 3, "{name}: {row}");
        }
    }
}

#[test]
fn log_messages_have_readable_labels() {
    for seed in 0..3 {
        let (_, trace) = sim::traced(seed, sim::Options { steps: 300, ..sim::Protocol::Log.options() });
        let rows = Picture::of(&trace, Scope::All, usize::MAX).rows;
        assert_eq!(rows.iter().map(|row| &row.label).find(|label| label.starts_with("log.")), None);
    }
}

#[test]
fn the_leader_is_marked_even_if_the_trace_has_no_election() {
    let steps = |trace: &Trace| steps::of(trace, &Picture::of(trace, Scope::All, 10));
    assert!(steps(&trace(&["2>1 log.accept"]))[0].nodes[1].leads);
}

#[test]
fn diagram_labels_are_not_truncated_on_a_narrow_terminal() {
    let picture = Picture::of(&recorded("B_wins"), Scope::Fitting, 500);
    let words = |width| {
        let text = terminal::draw(&picture, width);
        assert!(text.lines().all(|line| line.chars().count() <= width), "{text}");
        text.split_whitespace().filter(|word| word.is_ascii()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(words(48), words(160));
}

#[test]
fn diagram_ends_at_the_last_response_unless_a_client_still_waits() {
    let mut trace = recorded("BB_wins");
    let picture = Picture::of(&trace, Scope::Fitting, 500).until_answered();
    assert!(picture.later > 0 && picture.rows.last().unwrap().label == "responds to client: blue");
    let refusal = trace.events.iter().position(|event| event.is(Kind::Receive, "Reject")).unwrap();
    trace.events.truncate(refusal);
    assert_eq!(Picture::of(&trace, Scope::Fitting, 500).until_answered().later, 0);
}

#[test]
fn names_replace_the_ports_in_lanes_ballots_and_sentences() {
    for name in RECORDED {
        let trace = recorded(name);
        let names = Names::parse(&trace.header.nodes, "S1,S2,S3,S4,S5").unwrap();
        let picture = Picture::named(&trace, Scope::Fitting, 500, names);
        let mut text = terminal::draw(&picture, 80);
        text.extend(
            steps::of(&trace, &picture).iter().map(|step| format!("{} {} {:?}", step.what, step.why, step.question)),
        );
        assert!(text.contains("2.S") && !text.contains("800"), "{text}");
    }
    for wrong in ["A", "A,A", "A,", "A,a name that is too long"] {
        assert!(Names::parse(&[1, 2], wrong).is_err(), "{wrong}");
    }
}

#[test]
fn every_protocol_has_steps_and_a_picture_without_inline_style() {
    for protocol in sim::Protocol::ALL {
        let (_, trace) = sim::traced(1, sim::Options { steps: 100, nodes: Some(3), ..protocol.options() });
        let picture = Picture::of(&trace, Scope::All, 200);
        let (steps, image) = (steps::of(&trace, &picture), svg::embedded(&picture));
        assert!(!steps.is_empty() && steps.iter().all(|step| step.what.len() > 1), "{protocol}");
        assert_eq!(image.matches("data-step=").count(), steps.len());
        assert!(!image.contains("style"));
    }
}

#[test]
fn an_accept_refused_by_the_proposers_own_acceptor_is_not_a_vote() {
    assert_eq!(draw(&["1>1 Accept", "1>2 Accept"]), ["    ●──────▶│       │    Accept 1.1"]);
}

#[test]
fn a_race_has_about_a_dozen_slides_with_the_states_and_questions_of_its_rows() {
    for (name, count) in [("A_wins", 9), ("B_wins", 11), ("BB_wins", 15), ("livelock", 14)] {
        let trace = recorded(name);
        let rows = steps::of(&trace, &Picture::of(&trace, Scope::Fitting, 500).until_answered());
        let slides = steps::slides::of(&trace, &mut Picture::brief(&trace, 500, Names::default()));
        assert_eq!(slides.len(), count, "{name}");
        for steps::slides::Slide { step, .. } in &slides {
            assert!(rows.iter().any(|row| row.nodes == step.nodes && row.chosen == step.chosen), "{name}: {step:?}");
            assert!(rows.iter().any(|row| row.question == step.question), "{name}: {step:?}");
        }
        assert_eq!(slides[count - 1].step.nodes, rows[rows.len() - 1].nodes, "{name}");
    }
}
