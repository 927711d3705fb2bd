//! Messages between nodes, byte for byte: as requests, as responses, and batched.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use synod_protocol::Message;
use synod_protocol::paxos::Message as Paxos;
use synod_testkit::golden;

use super::samples;
use crate::rpc::exchange::{self, Outcome, name};

fn calls() -> Vec<Message> {
    [samples::paxos(), samples::others()].concat()
}

/// Pairs of a message and the answer to it.
fn answers() -> Vec<(Message, Message)> {
    let others = samples::others();
    // Which message the others answer does not show in them. One for each method: the rest is as in the call.
    let asked = others[0].clone();
    let mut known = BTreeSet::new();
    let others = others.into_iter().filter(|message| known.insert(name(message)));
    samples::paxos_answers().into_iter().chain(others.map(|answer| (asked.clone(), answer))).collect()
}

#[test]
fn calls_between_nodes_are_what_they_were() {
    let mut text = String::new();
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for message in calls() {
        let count = counts.entry(name(&message)).or_default();
        *count += 1;
        writeln!(text, "== {} {count}\n{}", name(&message), exchange::sent(&[message])).unwrap();
    }
    writeln!(text, "== three at once\n{}", exchange::sent(&calls()[..3])).unwrap();
    golden("messages.xml", &text);
}

#[test]
fn calls_between_nodes_are_heard_as_they_were_said() {
    let speaker = "8000 to 8001, generation 3, clock 17 8000:12,8001:4, identity 0.3.4711.120 8002:8589934599";
    for message in calls() {
        let body = exchange::sent(std::slice::from_ref(&message));
        assert_eq!(exchange::heard(&body), Ok((message, speaker.to_owned())), "{body}");
    }
}

#[test]
fn answers_between_nodes_are_what_they_were() {
    let mut text = String::new();
    for (asked, answer) in answers() {
        let what = format!("{} to {}", name(&answer), name(&asked));
        writeln!(text, "== {what}\n{}", exchange::answered(vec![(asked, Outcome::Says(answer))])).unwrap();
    }
    let prepare = samples::paxos().swap_remove(0);
    let others = [
        ("nothing to say", Outcome::Silent),
        ("ignored, in a later generation", Outcome::Ignores),
        ("late", Outcome::Late),
        ("lost", Outcome::Lost),
    ];
    for (what, outcome) in others {
        writeln!(text, "== {what}\n{}", exchange::answered(vec![(prepare.clone(), outcome)])).unwrap();
    }
    writeln!(text, "== three at once\n{}", exchange::answered(three_at_once())).unwrap();
    golden("answers.xml", &text);
}

fn three_at_once() -> Vec<(Message, Outcome)> {
    answers().into_iter().take(3).map(|(asked, answer)| (asked, Outcome::Says(answer))).collect()
}

#[test]
fn answers_between_nodes_are_understood_as_they_were_meant() {
    for (asked, answer) in answers() {
        let body = exchange::answered(vec![(asked.clone(), Outcome::Says(answer.clone()))]);
        // That a Commit was heard changes nothing, so it is not told to the protocol.
        let is_told = !matches!(asked, Message::Paxos(Paxos::Commit { .. }));
        let expected: Vec<Message> = is_told.then_some(answer).into_iter().collect();
        assert_eq!(exchange::understood(&[asked], &body), expected, "{body}");
    }
    let (asked, expected): (Vec<Message>, Vec<Message>) = answers().into_iter().take(3).unzip();
    assert_eq!(exchange::understood(&asked, &exchange::answered(three_at_once())), expected);
    // Who lives in a later generation says only that.
    let body = exchange::answered(vec![(asked[0].clone(), Outcome::Ignores)]);
    assert_eq!(exchange::understood(&asked[..1], &body), [Message::Elsewhere]);
}
