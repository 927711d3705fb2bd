//! Tests that a state transfer continues across elections and unresponsive sources.

use super::changes::{TestNode, epoch};
use super::recovering::chain;
use super::*;
use crate::log::state::Gap;
use crate::recovery::message::Log as Report;

/// Node 1 of five, whose entries 2 to 5 of 6 are corrupt.
fn node_with_gap(entries: &[Entry]) -> TestNode {
    let mut durable = DurableState { proven: true, ..DurableState::default() };
    durable.apply(&Record::Sync { epoch: epoch(1, 2), after: 0, entries: entries[..1].to_vec() });
    durable.gaps.push_back(Gap { through: 5, hash: entries[4].hash, rest: entries[5..].to_vec() });
    TestNode { log: new_log(1, 5, durable), sent: Vec::new() }
}

/// Ticks until the node sends a Fetch; returns its receiver and its `after` slot.
fn next_request(one: &mut TestNode) -> (u32, u64) {
    for _ in 0..1000 {
        let request = one.sent.drain(..).find_map(|(to, message)| match message {
            Message::Fetch { after, .. } => Some((to.number(), after)),
            _ => None,
        });
        match request {
            Some(request) => return request,
            None => one.step(Log::on_tick),
        }
    }
    panic!("the node asks no more");
}

fn deliver_entries(one: &mut TestNode, from: u32, epoch: Option<Ballot>, after: usize, entries: &[Entry]) {
    let piece = Piece::Entries { after: after as u64, entries: entries.to_vec() };
    one.receive(from, Message::Fetched { epoch, piece });
}

#[test]
pub(crate) fn repair_continues_across_elections() {
    let entries = chain(epoch(1, 2), 6);
    let mut one = node_with_gap(&entries);
    for after in 1..5 {
        assert_eq!(next_request(&mut one), (2, after as u64));
        one.receive(3, Message::Prepare { epoch: epoch(1 + after as u64, 3) });
        deliver_entries(&mut one, 2, None, after, &entries[after..=after]);
    }
    assert!(one.log.votes());
}

#[test]
pub(crate) fn a_repair_resumes_with_the_next_source() {
    let entries = chain(epoch(1, 2), 6);
    let mut one = node_with_gap(&entries);
    assert_eq!(next_request(&mut one), (2, 1));
    deliver_entries(&mut one, 2, None, 1, &entries[1..3]);
    assert_eq!([(); 6].map(|()| next_request(&mut one)), [(2, 3), (3, 3), (4, 3), (5, 3), (2, 3), (3, 3)]);
    deliver_entries(&mut one, 3, None, 3, &entries[3..]);
    assert!(one.log.votes());
}

/// Ticks while nodes 2 to 5 send one of `entries` per request, `delay` ticks later. Like the host, it restores the log
/// from their reports at the start, if it is lost, and whenever it has lost its sources. Like the transport, it reports
/// the responses that are on their way.
fn repair_from_slow_sources(one: &mut TestNode, entries: &[Entry], delay: u64) {
    let (last, length) = (&entries[entries.len() - 1], entries.len() as u64);
    let holds = LogSummary { accepted: Some(last.epoch), length, committed: length };
    let report = Report { promised: holds.accepted, holds, hash: last.hash, members: None, previous: None };
    let mut responses = BTreeMap::new();
    for now in 0..8 * delay {
        if now == 0 && !one.log.durable().proven || one.log.has_lost_sources() {
            one.log.begin_recovery();
            one.step(|log, out| log.inherit((2..=5).map(|id| (node(id), &report)), out));
        }
        one.log.postpone_timeouts(&Vec::from_iter(responses.values().map(|(from, _)| node(*from))));
        one.step(Log::on_tick);
        if let Some((from, after)) = responses.remove(&now) {
            deliver_entries(one, from, None, after, &entries[after..=after]);
        }
        for (to, message) in one.sent.drain(..) {
            if let Message::Fetch { after, .. } = message {
                responses.insert(now + delay, (to.number(), after as usize));
            }
        }
    }
}

#[test]
fn repair_completes_if_every_chunk_takes_longer_than_the_timeout() {
    let mut entries: Vec<Entry> = Vec::new();
    for _ in 0..6 {
        let previous = entries.last().map_or(0, |last| last.hash);
        entries.push(Entry::after(previous, epoch(1, 2), Command::Service(vec![0; 500_000].into())));
    }
    for delay in [55, 110, 450, 2000] {
        let wiped = TestNode { log: new_log(1, 5, DurableState::default()), sent: Vec::new() };
        for (loss, mut one) in [("a gap", node_with_gap(&entries)), ("a lost log", wiped)] {
            repair_from_slow_sources(&mut one, &entries, delay);
            assert!(one.log.votes(), "{loss}, {delay} ticks");
        }
    }
}

#[test]
fn repair_retries_source_after_discarding_wrong_entries_from_previous_one() {
    let entries = chain(epoch(1, 2), 6);
    let mut one = node_with_gap(&entries);
    next_request(&mut one);
    deliver_entries(&mut one, 2, None, 1, &[Entry::after(entries[0].hash, epoch(1, 3), Command::Noop)]);
    assert_eq!([(); 2].map(|()| next_request(&mut one)), [(2, 2), (3, 2)]);
    deliver_entries(&mut one, 3, None, 2, &entries[2..]);
    assert_eq!(next_request(&mut one), (3, 1));
    deliver_entries(&mut one, 3, None, 1, &entries[1..]);
    assert!(one.log.votes());
}

#[test]
fn follower_resumes_fetch_from_next_leader() {
    let mut entries = chain(epoch(1, 2), 5);
    entries.push(Entry::after(entries[4].hash, epoch(2, 3), Command::Noop));
    let mut one = TestNode::new(3);
    let announce = |epoch, accepted, length, start: u64| {
        let (began, hash) = (Some(EpochStart { accepted, length, start }), entries[start as usize - 1].hash);
        Message::Accept { epoch, began, after: start, hash, entries: Vec::new(), committed: 0 }
    };
    one.receive(2, announce(epoch(1, 2), None, 4, 5));
    deliver_entries(&mut one, 2, Some(epoch(1, 2)), 0, &entries[..3]);
    one.sent.clear();
    one.receive(3, announce(epoch(2, 3), Some(epoch(1, 2)), 5, 6));
    assert_eq!(next_request(&mut one), (3, 3));
    deliver_entries(&mut one, 3, Some(epoch(2, 3)), 3, &entries[3..]);
    assert_eq!(one.log.durable().rank(), (Some(epoch(2, 3)), 6));
}
