//! A snapshot goes to another node in pieces.

use super::recovering::{chain, damaged};
use super::*;
use crate::log::state::Snapshot;

/// A node that has this snapshot of its first slots, and no entries.
fn lender(was: &[Entry], slot: u64, text: &str) -> Log {
    let hash = was[slot as usize - 1].hash;
    let snapshot = Some(Snapshot { slot, hash, state: state(text), members: None });
    let entries = Entries::after(slot, hash);
    let durable = DurableState { proven: true, committed: slot, entries, snapshot, ..DurableState::default() };
    let options = Options { batch_bytes: 20, ..Options::default() };
    Log::new(node(2), Members::new((1..=3).map(node)).unwrap(), options, durable)
}

fn said(log: &mut Log, from: NodeId, message: Message) -> Option<Message> {
    let mut out = Out::default();
    log.on_message(from, message, &mut out);
    of_fetching(out)
}

fn of_fetching(mut out: Out) -> Option<Message> {
    out.drain().find_map(|effect| match effect {
        Effect::Send {
            message: AnyMessage::Log(message @ (Message::Fetch { .. } | Message::Fetched { .. })), ..
        } => Some(message),
        _ => None,
    })
}

/// Lets a damaged node fetch, and returns its snapshot and the number of pieces. From a piece on, another node answers.
fn lend(mut lender: Log, mut later: Option<(usize, Log)>, is_old: bool) -> (Snapshot, usize) {
    let was = chain(Ballot { round: 1, node: node(2) }, 9);
    let mut log = damaged(&was[..4]);
    let mut question = Some(Message::Fetch { epoch: None, after: 0, offset: 0, rows: Some(Vec::new()) });
    let mut count = 0;
    while let Some(mut message) = question {
        count += 1;
        if later.as_ref().is_some_and(|(from, _)| *from == count) {
            lender = later.take().unwrap().1;
        }
        if let (Message::Fetch { rows, .. }, true) = (&mut message, is_old) {
            // So does a node of an earlier version ask, and so is it answered.
            *rows = None;
        }
        let piece = said(&mut lender, node(1), message).unwrap();
        assert!(matches!(&piece, Message::Fetched { piece: Piece::Snapshot { .. }, .. }) == is_old, "{piece:?}");
        assert!(piece.weight() < 100, "{piece:?}");
        question = said(&mut log, node(2), piece);
    }
    (log.memory().snapshot.clone().unwrap(), count)
}

#[test]
fn a_node_of_this_or_an_earlier_version_gets_all_of_it() {
    let was = chain(Ballot { round: 1, node: node(2) }, 9);
    for is_old in [false, true] {
        let (snapshot, count) = lend(lender(&was, 6, "a text"), None, is_old);
        assert_eq!((snapshot.slot, snapshot.state), (6, state("a text")));
        assert!(count > 3, "{count}");
    }
}

/// The rows that have come are of no use then.
#[test]
fn a_newer_snapshot_takes_the_place_of_one_that_is_half_sent() {
    let was = chain(Ballot { round: 1, node: node(2) }, 9);
    for is_old in [false, true] {
        for from in 2..6 {
            let later = (from, lender(&was, 8, "another text"));
            let (snapshot, _) = lend(lender(&was, 6, "a text"), Some(later), is_old);
            assert_eq!((snapshot.slot, snapshot.state), (8, state("another text")));
        }
    }
}

/// Otherwise a node would write all of a large state at once when the last piece comes.
#[test]
fn what_has_arrived_can_be_written_before_the_rest_comes() {
    let was = chain(Ballot { round: 1, node: node(2) }, 9);
    let (mut lender, mut log) = (lender(&was, 6, &"a text".repeat(200)), damaged(&was[..4]));
    log.options.batch_bytes = 20;
    let mut question = Some(Message::Fetch { epoch: None, after: 0, offset: 0, rows: Some(Vec::new()) });
    let mut taken = Vec::new();
    while let Some(message) = question {
        let piece = said(&mut lender, node(1), message).unwrap();
        question = said(&mut log, node(2), piece);
        taken.extend(log.take_arrived());
        assert!(log.take_arrived().is_none(), "each part once");
    }
    assert!(taken.len() > 1 && taken.iter().all(|(slot, _, rows)| *slot == 6 && rows.is_part()), "{taken:?}");
}

/// Otherwise one slow sync of the other node would throw away all that has come.
#[test]
fn a_repair_resumes_after_a_lost_piece() {
    let was = chain(Ballot { round: 1, node: node(2) }, 9);
    let (mut lender, mut log) = (lender(&was, 6, &"x".repeat(800_000)), damaged(&was[..4]));
    let mut question = Message::Fetch { epoch: None, after: 0, offset: 0, rows: Some(Vec::new()) };
    let after_silence = |log: &mut Log| loop {
        let mut out = Out::default();
        log.on_tick(&mut out);
        if let Some(question) = of_fetching(out) {
            break question;
        }
    };
    for resends in 0..3 {
        question = said(&mut log, node(2), said(&mut lender, node(1), question).unwrap()).unwrap();
        (0..resends).for_each(|_| assert_eq!(after_silence(&mut log), question));
    }
    assert_eq!(after_silence(&mut log), question, "the next attempt resumes");
}
