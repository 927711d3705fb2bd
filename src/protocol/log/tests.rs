//! Tests of the log alone: single rules at one node, and a small simulation.

pub(crate) mod changes;
mod leading;
pub(crate) mod recovering;
pub(crate) mod replicas;
mod simulation;
mod snapshots;
pub(crate) mod state_transfer;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::entries::{Entries, Entry};
use super::members::Change;
use super::*;
use crate::quorum::Members;
use crate::service::snapshot::tests::state;
use crate::testing::cluster::node;
use crate::{Effect, Message as AnyMessage};

/// Node `id` in a cluster whose initial members are 1 to `count`.
fn new_log(id: u32, count: u32, durable: DurableState) -> Log {
    Log::new(node(id), Members::new((1..=count).map(node)).unwrap(), Options::default(), durable)
}

/// The durable state of an initial member at bootstrap.
fn initial_state() -> DurableState {
    DurableState { proven: true, ..DurableState::default() }
}

/// Delivers a message, and returns the messages that the node sends in response.
fn deliver(log: &mut Log, from: u32, message: Message) -> Vec<Message> {
    let mut out = Out::default();
    log.on_message(node(from), message, &mut out);
    let sent = |effect| match effect {
        Effect::Send { message: AnyMessage::Log(message), .. } => Some(message),
        _ => None,
    };
    out.drain().filter_map(sent).collect()
}

/// A promise whose log has the initial members.
const fn promise_message(epoch: Ballot, holds: LogSummary, votes: bool) -> Message {
    Message::Promise { epoch, holds, votes, members: None, previous: None }
}

/// If the leader's hash chain differs at the end of our log, the follower must not acknowledge anything.
#[test]
pub(crate) fn accept_with_mismatched_hash_is_not_acknowledged() {
    let mut log = new_log(2, 3, initial_state());
    let epoch = Ballot { round: 1, node: node(1) };
    let first = Entry::after(0, epoch, Command::Noop);
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    let mut check = |began, after, hash, entries, length| {
        let sent = deliver(&mut log, 1, Message::Accept { epoch, began, after, hash, entries, committed: 0 });
        assert_eq!(sent, [Message::Accepted { epoch, length }]);
    };
    check(began, 0, 0, vec![first.clone()], Some(1));
    check(None, 1, first.hash, Vec::new(), Some(1));
    check(None, 1, first.hash ^ 1, Vec::new(), None);
    check(None, 1, first.hash ^ 1, vec![Entry::after(first.hash ^ 1, epoch, Command::Noop)], None);
}

/// A follower in epoch 1 that has accepted only the first of `entries`.
fn follower(entries: &[Entry]) -> Log {
    let mut log = new_log(2, 3, initial_state());
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    deliver_accept(&mut log, began, 0, 0, &entries[..1]);
    log
}

fn deliver_accept(log: &mut Log, began: Option<EpochStart>, after: u64, hash: u64, entries: &[Entry]) {
    let (epoch, entries) = (Ballot { round: 1, node: node(1) }, entries.to_vec());
    log.on_message(node(1), Message::Accept { epoch, began, after, hash, entries, committed: 0 }, &mut Out::default());
}

#[test]
fn late_fetch_keeps_acknowledged_entries() {
    let epoch = Ballot { round: 1, node: node(1) };
    let all = recovering::chain(epoch, 4);
    let mut log = follower(&all);
    // The leader has compacted the entries after slot 1, so the follower starts to fetch them. Before the fetch
    // completes, the same entries arrive in an Accept.
    deliver_accept(&mut log, Some(EpochStart { accepted: None, length: 0, start: 1 }), 3, all[2].hash, &[]);
    assert!(log.is_fetching());
    deliver_accept(&mut log, None, 1, all[0].hash, &all[1..]);
    assert_eq!(log.durable().length(), 4);
    let piece = Piece::Entries { after: 1, entries: all[1..3].to_vec() };
    log.on_message(node(1), Message::Fetched { epoch: Some(epoch), piece }, &mut Out::default());
    assert_eq!(log.durable().length(), 4, "entries that were acknowledged are gone");
}

/// While a snapshot is being written, the log that it was taken from may be replaced.
#[test]
pub(crate) fn compaction_rejects_foreign_uncommitted_or_old_snapshot() {
    let epoch = Ballot { round: 1, node: node(1) };
    let all = recovering::chain(epoch, 4);
    let mut log = follower(&all);
    deliver_accept(&mut log, None, 1, all[0].hash, &all[1..]);
    let commit = Message::Accept { epoch, began: None, after: 4, hash: all[3].hash, entries: Vec::new(), committed: 3 };
    log.on_message(node(1), commit, &mut Out::default());
    let mut compact = |slot: u64, hash| {
        let mut out = Out::default();
        log.compact((slot, hash), state("a state"), &mut out);
        (out.len(), log.durable().snapshot.as_ref().map(|snapshot| snapshot.slot))
    };
    let hash = |slot: usize| all[slot - 1].hash;
    assert_eq!(compact(2, hash(2) ^ 1), (0, None), "of another log");
    assert_eq!(compact(4, hash(4)), (0, None), "of uncommitted entries");
    assert_eq!(compact(2, hash(2)), (1, Some(2)));
    assert_eq!(compact(2, hash(2)), (0, Some(2)), "no newer than the last");
    assert_eq!(compact(3, hash(3)), (1, Some(3)));
    assert_eq!(compact(2, hash(2)), (0, Some(3)), "older than the last");
}

/// A candidate among three nodes, and its epoch.
fn candidate(durable: DurableState) -> (Log, Ballot) {
    let mut log = new_log(1, 3, DurableState { proven: true, ..durable });
    log.campaign(&mut Out::default());
    let epoch = log.campaigns().unwrap();
    (log, epoch)
}

fn deliver_promise(log: &mut Log, epoch: Ballot, accepted: Option<Ballot>, length: u64) {
    deliver(log, 2, promise_message(epoch, LogSummary { accepted, length, committed: 0 }, true));
}

fn deliver_accepted(log: &mut Log, from: u32, epoch: Ballot, length: u64) {
    log.on_message(node(from), Message::Accepted { epoch, length: Some(length) }, &mut Out::default());
}

/// A leader of three nodes whose epoch begins at slot 1; a majority has committed that slot.
fn leader() -> (Log, Ballot) {
    let (mut log, epoch) = candidate(DurableState::default());
    deliver_promise(&mut log, epoch, None, 0);
    deliver_accepted(&mut log, 1, epoch, 1);
    log.on_tick(&mut Out::default());
    log.flush(&mut Out::default());
    (log, epoch)
}

fn take_ready_reads(log: &mut Log) -> Vec<u64> {
    let reads = log.take_notices().into_iter().filter_map(|notice| match notice {
        Notice::Readable { read, .. } => Some(read),
        _ => None,
    });
    reads.collect()
}

/// The candidate has one entry and has accepted epoch 1. Its log must win over a peer's log that has five entries but
/// no accepted epoch.
#[test]
pub(crate) fn the_log_of_the_highest_epoch_is_adopted() {
    let first = Ballot { round: 1, node: node(1) };
    let mut durable = DurableState::default();
    let entries = vec![Entry::after(0, first, Command::Noop)];
    durable.apply(&Record::Sync { epoch: first, after: 0, entries });
    let (mut log, epoch) = candidate(durable);
    deliver_promise(&mut log, epoch, None, 5);
    assert_eq!((log.leads(), log.durable().length()), (Some(epoch), 2));
}

#[test]
pub(crate) fn votes_of_another_epoch_are_not_counted() {
    let (mut log, epoch) = candidate(DurableState::default());
    deliver_promise(&mut log, Ballot { round: epoch.round + 1, ..epoch }, None, 0);
    assert_eq!(log.campaigns(), Some(epoch), "a promise");
    let (mut log, epoch) = leader();
    deliver_accepted(&mut log, 2, Ballot { round: epoch.round + 1, ..epoch }, 1);
    assert_eq!(log.durable().committed, 0, "an acceptance");
    deliver_accepted(&mut log, 2, epoch, 1);
    assert_eq!(log.durable().committed, 1);
}

/// The leader sends no Confirm before its epoch has committed an entry. A read counts only Confirms sent after it
/// began.
#[test]
pub(crate) fn read_waits_for_confirmation_round_started_after_it() {
    let (mut log, epoch) = leader();
    let mut out = Out::default();
    let is_confirm =
        |effect: &Effect| matches!(effect, Effect::Send { message: AnyMessage::Log(Message::Confirm { .. }), .. });
    let confirms = |out: &mut Out| out.drain().filter(is_confirm).count();
    assert!(log.read(7));
    log.flush(&mut out);
    assert_eq!(confirms(&mut out), 0);
    deliver_accepted(&mut log, 2, epoch, 1);
    log.flush(&mut out);
    assert_eq!(confirms(&mut out), 2);
    assert!(log.read(8));
    log.on_message(node(2), Message::Confirmed { epoch, round: 0 }, &mut out);
    assert_eq!(take_ready_reads(&mut log), [0; 0]);
    log.on_message(node(2), Message::Confirmed { epoch, round: 1 }, &mut out);
    assert_eq!(take_ready_reads(&mut log), [7]);
    log.flush(&mut out);
    log.on_message(node(2), Message::Confirmed { epoch, round: 2 }, &mut out);
    assert_eq!(take_ready_reads(&mut log), [8]);
}

#[test]
fn lost_accept_is_resent_under_load() {
    let (mut log, epoch) = leader();
    deliver_accepted(&mut log, 2, epoch, 1);
    let mut out = Out::default();
    deliver(&mut log, 3, promise_message(epoch, changes::empty_log(), true));
    log.on_tick(&mut out);
    log.flush(&mut out);
    deliver_accepted(&mut log, 3, epoch, 1);
    out.drain();
    let (mut lost, mut again) = (false, false);
    for _ in 0..200 {
        log.on_tick(&mut out);
        log.append(Command::Noop);
        log.flush(&mut out);
        for effect in out.drain().collect::<Vec<_>>() {
            let Effect::Send { to, message: AnyMessage::Log(message) } = effect else { continue };
            match message {
                Message::Accepted { .. } => log.on_message(to, message, &mut out),
                Message::Accept { after, entries, .. } if to == node(3) => {
                    let length = Some(after + entries.len() as u64);
                    log.on_message(to, Message::Accepted { epoch, length }, &mut out);
                }
                Message::Accept { after, entries, .. } if !entries.is_empty() => {
                    again |= lost && after == 1;
                    // The first message is lost, so the later ones do not continue the follower's log.
                    if std::mem::replace(&mut lost, true) {
                        log.on_message(to, Message::Accepted { epoch, length: Some(1) }, &mut out);
                    }
                }
                _ => {}
            }
        }
    }
    assert!(again);
}

#[test]
fn only_large_accept_at_same_position_counts_as_retransmission() {
    let accept = |round, after, bytes, committed| {
        let epoch = Ballot { round, node: node(1) };
        let entries = vec![Entry::after(0, epoch, Command::Service(vec![1; bytes].into()))];
        AnyMessage::Log(Message::Accept { epoch, began: None, after, hash: 0, entries, committed })
    };
    let pending = accept(1, 5, 1 << 20, 4);
    assert!(accept(1, 5, 1 << 20, 5).repeats(&pending));
    for other in [accept(2, 5, 1 << 20, 4), accept(1, 6, 1 << 20, 4), accept(1, 5, 10, 4)] {
        assert!(!other.repeats(&pending));
    }
    assert!(!pending.repeats(&accept(1, 5, 10, 4)));
}
