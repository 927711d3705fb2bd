//! Tests of the chunked snapshot transfer.

use super::recovering::{chain, log_with_gap};
use super::*;
use crate::log::state::Snapshot;

/// A node whose log is fully compacted into a snapshot at `slot`.
fn snapshot_source(original: &[Entry], slot: u64, text: &str) -> Log {
    let hash = original[slot as usize - 1].hash;
    let snapshot = Some(Snapshot { slot, hash, state: state(text), members: None });
    let entries = Entries::after(slot, hash);
    let durable = DurableState { proven: true, committed: slot, entries, snapshot, ..DurableState::default() };
    let options = Options { batch_bytes: 20, ..Options::default() };
    Log::new(node(2), Members::new((1..=3).map(node)).unwrap(), options, durable)
}

fn fetch_exchange(log: &mut Log, from: NodeId, message: Message) -> Option<Message> {
    let mut out = Out::default();
    log.on_message(from, message, &mut out);
    fetch_message(out)
}

fn fetch_message(mut out: Out) -> Option<Message> {
    out.drain().find_map(|effect| match effect {
        Effect::Send {
            message: AnyMessage::Log(message @ (Message::Fetch { .. } | Message::Fetched { .. })), ..
        } => Some(message),
        _ => None,
    })
}

/// Transfers a snapshot to a node with a gap, and returns the installed snapshot and the number of chunks. If `later`
/// is set, it holds a chunk number and a second source, which replaces the first source from that chunk on.
fn transfer(mut source: Log, mut later: Option<(usize, Log)>) -> (Snapshot, usize) {
    let original = chain(Ballot { round: 1, node: node(2) }, 9);
    let mut log = log_with_gap(&original[..4]);
    let mut request = Some(Message::Fetch { epoch: None, after: 0, offset: 0, rows: Vec::new() });
    let mut count = 0;
    while let Some(message) = request {
        count += 1;
        if later.as_ref().is_some_and(|(from, _)| *from == count) {
            source = later.take().unwrap().1;
        }
        let piece = fetch_exchange(&mut source, node(1), message).unwrap();
        assert!(piece.weight() < 100, "{piece:?}");
        request = fetch_exchange(&mut log, node(2), piece);
    }
    (log.durable().snapshot.clone().unwrap(), count)
}

#[test]
fn snapshot_transfer_completes_in_chunks() {
    let original = chain(Ballot { round: 1, node: node(2) }, 9);
    let (snapshot, count) = transfer(snapshot_source(&original, 6, "a text"), None);
    assert_eq!((snapshot.slot, snapshot.state), (6, state("a text")));
    assert!(count > 3, "{count}");
}

/// The rows already received of the older snapshot must be discarded.
#[test]
fn newer_snapshot_replaces_partly_transferred_one() {
    let original = chain(Ballot { round: 1, node: node(2) }, 9);
    for from in 2..6 {
        let later = (from, snapshot_source(&original, 8, "another text"));
        let (snapshot, _) = transfer(snapshot_source(&original, 6, "a text"), Some(later));
        assert_eq!((snapshot.slot, snapshot.state), (8, state("another text")));
    }
}

/// If rows could not be written during the transfer, the node would have to write a large state all at once after the
/// last chunk.
#[test]
fn received_rows_can_be_written_during_transfer() {
    let original = chain(Ballot { round: 1, node: node(2) }, 9);
    let (mut source, mut log) = (snapshot_source(&original, 6, &"a text".repeat(200)), log_with_gap(&original[..4]));
    log.options.batch_bytes = 20;
    let mut request = Some(Message::Fetch { epoch: None, after: 0, offset: 0, rows: Vec::new() });
    let mut taken = Vec::new();
    while let Some(message) = request {
        let piece = fetch_exchange(&mut source, node(1), message).unwrap();
        request = fetch_exchange(&mut log, node(2), piece);
        taken.extend(log.take_received_rows());
        assert!(log.take_received_rows().is_none(), "each part once");
    }
    assert!(taken.len() > 1 && taken.iter().all(|(slot, _, rows)| *slot == 6 && rows.is_part()), "{taken:?}");
}

/// If a repair restarted after each timeout, one slow disk sync on the source would discard all data received so far.
#[test]
fn repair_resumes_after_lost_chunk() {
    let original = chain(Ballot { round: 1, node: node(2) }, 9);
    let (mut source, mut log) = (snapshot_source(&original, 6, &"x".repeat(800_000)), log_with_gap(&original[..4]));
    let mut request = Message::Fetch { epoch: None, after: 0, offset: 0, rows: Vec::new() };
    let after_silence = |log: &mut Log| loop {
        let mut out = Out::default();
        log.on_tick(&mut out);
        if let Some(request) = fetch_message(out) {
            break request;
        }
    };
    for resends in 0..3 {
        request = fetch_exchange(&mut log, node(2), fetch_exchange(&mut source, node(1), request).unwrap()).unwrap();
        (0..resends).for_each(|_| assert_eq!(after_silence(&mut log), request));
    }
    assert_eq!(after_silence(&mut log), request, "the next attempt resumes");
}
