//! Tests of a leader's messages: their receivers, content and timing.

use std::assert_matches;
use std::sync::Arc;

use super::super::leader::{LAZY_SEND_TICKS, MAX_BATCH_BYTES, MAX_BATCH_ENTRIES, MAX_LAG_ENTRIES};
use super::*;

/// A leader of five nodes; the test reads its messages and responds for the other nodes.
struct Leader {
    log: Log,
    epoch: Ballot,
}

/// A sent message, reduced to the fields that these tests check.
#[derive(Debug, PartialEq, Eq)]
enum Sent {
    Accept { after: u64, entries: usize },
    Confirm(u64),
    Other,
}

impl Leader {
    /// A leader whose followers are all synchronised.
    fn new(options: Options) -> Self {
        let members = Members::new((1..=5).map(node)).unwrap();
        let epoch = Ballot { round: 1, node: node(5) };
        let mut leader = Self { log: Log::new(node(5), members, options, initial_state()), epoch };
        leader.step(Log::campaign);

        for id in 1..=4 {
            leader.receive(id, promise_message(epoch, changes::empty_log(), true));
        }
        leader.tick();
        for id in 1..=4 {
            leader.acknowledge(id, 1);
        }
        leader.tick();
        assert_eq!(leader.log.durable().committed, 1);
        for id in 1..=4 {
            leader.acknowledge(id, 1);
        }
        leader
    }

    fn step(&mut self, input: impl FnOnce(&mut Log, &mut Out)) -> Vec<(u32, Sent)> {
        let mut out = Out::default();
        input(&mut self.log, &mut out);
        self.log.flush(&mut out);
        let mut sent = Vec::new();
        while !out.is_empty() {
            for effect in out.drain().collect::<Vec<_>>() {
                let Effect::Send { to, message: AnyMessage::Log(message) } = effect else { continue };
                if to == node(5) {
                    self.log.on_message(to, message, &mut out);
                    continue;
                }
                let message = match message {
                    Message::Accept { after, entries, .. } => Sent::Accept { after, entries: entries.len() },
                    Message::Confirm { round, .. } => Sent::Confirm(round),
                    _ => Sent::Other,
                };
                sent.push((to.number(), message));
            }
            self.log.flush(&mut out);
        }
        sent
    }

    fn receive(&mut self, from: u32, message: Message) -> Vec<(u32, Sent)> {
        self.step(|log, out| log.on_message(node(from), message, out))
    }

    fn acknowledge(&mut self, from: u32, length: u64) -> Vec<(u32, Sent)> {
        let epoch = self.epoch;
        self.receive(from, Message::Accepted { epoch, length: Some(length) })
    }

    fn append(&mut self, count: usize) -> Vec<(u32, Sent)> {
        self.step(|log, _| {
            for _ in 0..count {
                log.append(Command::Service(Arc::from(&b"x"[..]))).unwrap();
            }
        })
    }

    fn tick(&mut self) -> Vec<(u32, Sent)> {
        self.step(Log::on_tick)
    }
}

fn accepts(to: &[u32], after: u64, entries: usize) -> Vec<(u32, Sent)> {
    to.iter().map(|&to| (to, Sent::Accept { after, entries })).collect()
}

fn thrifty() -> Options {
    Options { thrifty: true, ..Options::default() }
}

#[test]
fn a_backlog_is_saved_in_bounded_batches() {
    for (bytes, per_batch) in [(1, MAX_BATCH_ENTRIES), (MAX_BATCH_BYTES + 1, 1)] {
        let (mut leader, mut out) = (Leader::new(Options::default()), Out::default());
        (0..3 * per_batch).for_each(|_| _ = leader.log.append(Command::Service(vec![0; bytes].into())));
        leader.log.flush(&mut out);
        let saved = out.drain().filter_map(|effect| match effect {
            Effect::Save(crate::Record::Log(Record::Append { entries, .. })) => Some(entries.len()),
            _ => None,
        });
        assert_eq!(Vec::from_iter(saved), [per_batch]);
        for length in (1..=3).map(|batches| 1 + batches * per_batch as u64) {
            (1..=3).for_each(|id| _ = leader.acknowledge(id, length));
            assert_eq!(leader.log.durable().committed, length);
        }
    }
}

#[test]
fn batch_grows_while_previous_batch_is_in_flight() {
    let mut leader = Leader::new(Options::default());
    assert_eq!(leader.append(1), accepts(&[1, 2, 3, 4], 1, 1));
    assert!(leader.log.is_writing());
    assert_eq!(leader.append(2), []);
    assert_eq!(leader.append(3), []);
    assert_eq!(leader.acknowledge(1, 2), []);
    // With the leader's own acceptance, the first entry has a majority. The other five entries are then sent together,
    // to the slower followers too.
    assert_eq!(leader.acknowledge(2, 2), accepts(&[1, 2, 3, 4], 2, 5));
    leader.acknowledge(1, 7);
    leader.acknowledge(2, 7);
    assert_eq!(leader.log.durable().committed, 7);
    assert!(!leader.log.is_writing());
}

#[test]
fn a_wider_window_admits_that_many_batches() {
    let mut leader = Leader::new(Options::default());
    leader.log.set_window(3);
    for after in 1..=3 {
        assert!(!leader.log.is_window_full());
        assert_eq!(leader.append(1), accepts(&[1, 2, 3, 4], after, 1));
    }
    assert!(leader.log.is_window_full());
    assert_eq!(leader.append(2), []);
    assert_eq!(leader.acknowledge(1, 2), []);
    assert_eq!(leader.acknowledge(2, 2), accepts(&[1, 2, 3, 4], 4, 2));
    // The window shrinks, so the next batch waits for all earlier ones.
    leader.log.set_window(1);
    assert_eq!(leader.append(1), []);
    assert_eq!([leader.acknowledge(1, 4), leader.acknowledge(2, 4), leader.acknowledge(1, 6)], [[], [], []]);
    assert_eq!(leader.acknowledge(2, 6), accepts(&[1, 2], 6, 1));
}

/// An Accepted with a length beyond the entries sent is invalid, and must not advance the commit index.
#[test]
fn accepted_for_unsent_entries_is_ignored() {
    let mut leader = Leader::new(thrifty());
    leader.append(1);
    leader.append(2);
    for id in 1..=4 {
        assert_eq!(leader.acknowledge(id, 4), []);
    }
    assert_eq!(leader.log.durable().committed, 1);
    leader.tick();
}

#[test]
fn unsent_entries_are_discarded_on_step_down() {
    let mut leader = Leader::new(Options::default());
    leader.append(1);
    leader.append(2);
    assert_eq!(leader.log.durable().length(), 4);
    leader.step(|log, _| log.resign());
    assert_eq!(leader.log.durable().length(), 2);
}

#[test]
fn fetch_does_not_return_unsent_entries() {
    let mut leader = Leader::new(Options::default());
    leader.append(1);
    leader.append(2);
    let fetch = Message::Fetch { epoch: Some(leader.epoch), after: 1, offset: 0, rows: Vec::new() };
    // Only the flushed entry is served. The leader may still discard the others, so no follower may have them.
    let [Message::Fetched { piece, .. }] = &deliver(&mut leader.log, 1, fetch)[..] else { panic!() };
    assert_matches!(piece, Piece::Entries { after: 1, entries } if entries.len() == 1);
}

#[test]
fn thrifty_leader_sends_to_quorum_at_once_and_to_others_periodically() {
    let mut leader = Leader::new(thrifty());
    assert_eq!(leader.append(1), accepts(&[1, 2], 1, 1));
    leader.acknowledge(1, 2);
    assert_eq!(leader.acknowledge(2, 2), []);
    assert_eq!(leader.log.durable().committed, 2);
    assert_eq!(leader.append(1), accepts(&[1, 2], 2, 1));
    leader.acknowledge(1, 3);
    leader.acknowledge(2, 3);
    let mut to_the_rest = Vec::new();
    for length in 4..4 + 3 * LAZY_SEND_TICKS {
        assert_eq!(leader.append(1), accepts(&[1, 2], length - 1, 1));
        leader.acknowledge(1, length);
        leader.acknowledge(2, length);
        // The followers outside the quorum get their entries in batches, with the commit index.
        for (to, message) in leader.tick() {
            leader.acknowledge(to, length);
            to_the_rest.extend((to > 2).then_some(message));
        }
    }
    let entries = |message: &Sent| if let Sent::Accept { entries, .. } = message { *entries } else { 0 };
    let entries: Vec<usize> = to_the_rest.iter().map(entries).collect();
    assert_matches!(entries[..], [_, _, 5, 5, 5, 5], "{to_the_rest:?}");
}

#[test]
fn lag_of_followers_outside_quorum_is_bounded() {
    let mut leader = Leader::new(thrifty());
    let mut length = 1;
    let far = loop {
        let sent = leader.append(100);
        if sent.len() > 2 {
            break sent;
        }
        length += 100;
        leader.acknowledge(1, length);
        leader.acknowledge(2, length);
        assert!(length < 1 + MAX_LAG_ENTRIES);
    };
    let lag = usize::try_from(length + 99).unwrap();
    assert_eq!(far[2..], accepts(&[3, 4], 1, lag));
}

#[test]
fn slow_follower_is_replaced_in_quorum_and_not_added_back() {
    let mut leader = Leader::new(thrifty());
    assert_eq!(leader.append(1), accepts(&[1, 2], 1, 1));
    leader.acknowledge(1, 2);
    // A response counts as late only after one full tick.
    assert_eq!(leader.tick(), []);
    assert_eq!(leader.tick(), accepts(&[3], 1, 1));
    leader.acknowledge(3, 2);
    assert_eq!(leader.log.durable().committed, 2);
    assert_eq!(leader.append(1), accepts(&[1, 3], 2, 1));
    // The replaced follower returns, but stays outside the quorum.
    leader.acknowledge(2, 2);
    leader.acknowledge(1, 3);
    leader.acknowledge(3, 3);
    assert_eq!(leader.append(1), accepts(&[1, 3], 3, 1));
}

#[test]
fn disconnected_follower_is_replaced_in_quorum_at_once() {
    let mut leader = Leader::new(thrifty());
    leader.append(1);
    leader.acknowledge(1, 2);
    // The follower that replaces the disconnected one gets the missing entries before the next tick.
    let sent = leader.step(|log, _| log.disconnected(node(2)));
    assert_eq!(sent, accepts(&[3], 1, 1));
    leader.acknowledge(3, 2);
    assert_eq!(leader.log.durable().committed, 2);
}

#[test]
fn follower_with_waiting_read_gets_commit_index_at_once() {
    let mut leader = Leader::new(thrifty());
    leader.append(1);
    leader.acknowledge(1, 2);
    leader.acknowledge(2, 2);
    assert_eq!(leader.step(|log, _| log.notify_committed(node(4))), accepts(&[4], 1, 1));
    leader.acknowledge(4, 2);
    // The follower knows the commit index already, so nothing is sent.
    assert_eq!(leader.step(|log, _| log.notify_committed(node(4))), []);
}

#[test]
fn thrifty_leader_sends_confirm_to_quorum_first_and_to_all_when_late() {
    let mut leader = Leader::new(thrifty());
    let sent = leader.step(|log, _| assert!(log.read(7)));
    assert_eq!(sent, [(1, Sent::Confirm(1)), (2, Sent::Confirm(1))]);
    assert!(leader.log.is_confirming());
    let epoch = leader.epoch;
    leader.receive(1, Message::Confirmed { epoch, round: 1 });
    let mut sent = leader.tick();
    sent.retain(|(_, message)| matches!(message, Sent::Confirm(_)));
    assert_eq!(sent, [(2, Sent::Confirm(1)), (3, Sent::Confirm(1)), (4, Sent::Confirm(1))]);
    leader.receive(4, Message::Confirmed { epoch, round: 1 });
    assert!(leader.log.take_notices().contains(&Notice::Readable { read: 7, slot: 1 }));
    assert!(!leader.log.is_confirming());
}
