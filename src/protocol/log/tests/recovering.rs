//! Tests of a node that has lost promises, acceptances or entries, and whose log is not complete yet.

use std::assert_matches;

use super::changes::empty_log;
use super::*;
use crate::log::state::Gap;
use crate::recovery::message::Log as Report;
use crate::service::snapshot::Page;

/// A chain of no-op entries of one epoch.
pub(super) fn chain(epoch: Ballot, length: u64) -> Vec<Entry> {
    let mut previous = 0;
    let entry = |_| {
        let entry = Entry::after(previous, epoch, Command::Noop);
        previous = entry.hash;
        entry
    };
    (0..length).map(entry).collect()
}

fn accepted_length(log: &mut Log, message: Message) -> Option<u64> {
    deliver(log, 2, message).into_iter().find_map(|sent| match sent {
        Message::Accepted { length, .. } => length,
        _ => None,
    })
}

/// The node may have been part of the majority that accepted all five entries. It must not vote with only the first
/// two, although these cover the epoch's initial log.
#[test]
pub(crate) fn recovering_node_votes_only_with_all_entries_its_peers_accepted() {
    let epoch = Ballot { round: 1, node: node(2) };
    let entries = chain(epoch, 5);
    let mut log = new_log(1, 3, DurableState::default());
    log.set_recovering(true);
    let holds = LogSummary { accepted: Some(epoch), length: 5, committed: 0 };
    let report = Report { promised: Some(epoch), holds, hash: entries[4].hash, members: None, previous: None };
    log.inherit([(node(2), &report), (node(3), &report)].into_iter(), &mut Out::default());
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    let accept = |through: usize| {
        let entries = entries[..through].to_vec();
        Message::Accept { epoch, began, after: 0, hash: 0, entries, committed: 5 }
    };
    assert_eq!(accepted_length(&mut log, accept(2)), None);
    assert!(!log.votes());
    assert_eq!(accepted_length(&mut log, accept(5)), Some(5));
    assert!(log.votes());
}

/// A recovering node's promise must not count, because the node may later replace its log by a shorter one.
#[test]
fn non_voting_promise_is_neither_adopted_nor_counted() {
    let (mut log, epoch) = candidate(DurableState::default());
    let holds = LogSummary { accepted: Some(Ballot { round: 0, node: node(3) }), length: 25, committed: 0 };
    deliver(&mut log, 3, promise_message(epoch, holds, false));
    assert_eq!((log.campaigns(), log.is_fetching()), (Some(epoch), false), "a non-voting promise is not counted");
    deliver_promise(&mut log, epoch, None, 0);
    assert_eq!((log.leads(), log.durable().length()), (Some(epoch), 1), "its log is not adopted");
    deliver_accepted(&mut log, 1, epoch, 1);
    assert_eq!(log.durable().committed, 0, "it has accepted nothing");
}

/// Node 1 of five as a candidate, whose log holds `entries`, all of one epoch.
fn candidate_among_five(entries: Vec<Entry>) -> (Log, Ballot) {
    let mut durable = DurableState { proven: true, ..DurableState::default() };
    if let Some(epoch) = entries.first().map(|first| first.epoch) {
        durable.apply(&Record::Sync { epoch, after: 0, entries });
    }
    let mut log = new_log(1, 5, durable);
    log.campaign(&mut Out::default());
    let epoch = log.campaigns().unwrap();
    (log, epoch)
}

/// Nodes 2, 4 and 5 have chosen an entry. Node 2 promises once with an empty log while it recovers, and again after
/// recovery. If the first promise arrives last, it must not replace the second. Otherwise the candidate would begin its
/// epoch without the chosen entry.
#[test]
pub(crate) fn voting_promise_overrides_non_voting_one_in_any_order() {
    let empty = LogSummary { accepted: None, length: 0, committed: 0 };
    let whole = LogSummary { accepted: Some(Ballot { round: 0, node: node(5) }), length: 1, committed: 0 };
    for order in [&[false, true][..], &[true, false], &[false, true, false], &[true, false, true]] {
        let (mut log, epoch) = candidate_among_five(Vec::new());
        let of_second = order.iter().map(|&votes| (2, if votes { whole } else { empty }, votes));
        for (from, holds, votes) in of_second.chain([(3, empty, true)]) {
            deliver(&mut log, from, promise_message(epoch, holds, votes));
        }
        assert_eq!((log.leads(), log.is_fetching()), (None, true), "{order:?}");
    }
}

/// Node 2 promises, and then chooses other entries with nodes 4 and 5 in a later epoch. Node 3 repairs its log with
/// their snapshot, and promises. The candidate must not conclude that its own entries are committed.
#[test]
pub(crate) fn commit_index_in_promise_is_not_adopted() {
    let epoch_of = |round, id| Ballot { round, node: node(id) };
    let (mut log, epoch) = candidate_among_five(chain(epoch_of(2, 1), 6));
    deliver_promise(&mut log, epoch, None, 0);

    let mut repaired = log_with_gap(&chain(epoch_of(1, 2), 4));
    let (hash, rows) = (chain(epoch_of(9, 5), 6)[5].hash, state("").page(&[], usize::MAX).unwrap().rows);
    let piece = Piece::Rows { slot: 6, hash, offset: 0, rows, next: None, members: None };
    repaired.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
    let holds = repaired.holding();
    assert!(holds.committed == 6 && repaired.votes() && repaired.durable().promised < Some(epoch));

    deliver(&mut log, 3, promise_message(epoch, holds, true));
    assert_eq!((log.leads(), log.durable().committed), (Some(epoch), 0));
}

/// The node must adopt its peers' highest promise, because a candidate may still rely on a promise that the node made
/// before it lost its state.
#[test]
pub(crate) fn recovering_node_inherits_highest_promised_epoch() {
    let epoch = |round| Ballot { round, node: node(2) };
    let mut log = new_log(1, 3, DurableState::default());
    log.set_recovering(true);
    let report = Report { promised: Some(epoch(5)), holds: empty_log(), hash: 0, members: None, previous: None };
    log.inherit([(node(2), &report), (node(3), &report)].into_iter(), &mut Out::default());
    assert_eq!(log.durable().promised, Some(epoch(5)));
    let sent = deliver(&mut log, 2, Message::Prepare { epoch: epoch(4) });
    assert_matches!(sent[..], [Message::Reject { .. }]);
}

/// A node has lost the record that it accepted the epoch of its entries, and its peers have accepted nothing. Without a
/// new record, every start would detect corruption and recover again.
#[test]
fn recovery_restores_accepted_epoch_from_own_entries() {
    let epoch = Ballot { round: 1, node: node(2) };
    let original = chain(epoch, 2);
    // A corrupt entry cannot have been chosen either, so it is dropped.
    for intact in [2, 1] {
        let mut durable = DurableState::default();
        durable.apply(&Record::Append { after: 0, entries: original[..intact].to_vec() });
        durable.gaps.extend((intact < 2).then(|| Gap { through: 2, hash: original[1].hash, rest: Vec::new() }));
        let mut log = new_log(1, 3, durable);
        log.set_recovering(true);
        let report = Report { promised: Some(epoch), holds: empty_log(), hash: 0, members: None, previous: None };
        log.inherit([(node(2), &report), (node(3), &report)].into_iter(), &mut Out::default());
        log.set_recovering(false);
        assert_eq!((log.votes(), log.durable().rank()), (true, (Some(epoch), intact as u64)));
        log.check_invariants();
    }
}

/// A log whose second entry is corrupt; the node has requested it from the other member.
pub(super) fn log_with_gap(original: &[Entry]) -> Log {
    let epoch = original.last().map(|last| last.epoch);
    let mut durable = DurableState { proven: true, promised: epoch, accepted: epoch, ..DurableState::default() };
    durable.apply(&Record::Append { after: 0, entries: original[..1].to_vec() });
    durable.gaps.push_back(Gap { through: 2, hash: original[1].hash, rest: original[2..].to_vec() });
    let mut log = Log::new(node(1), Members::new([1, 2].map(node)).unwrap(), Options::default(), durable);
    log.on_tick(&mut Out::default());
    log
}

/// The chain hash at the end of the gap is known, so different entries are detected.
#[test]
pub(crate) fn gap_is_filled_only_by_entries_with_matching_hash() {
    let (epoch, other) = (Ballot { round: 1, node: node(2) }, Ballot { round: 1, node: node(3) });
    let original = chain(epoch, 3);
    let forged = Entry::after(original[0].hash, other, Command::Noop);
    for (entry, is_filled) in [(forged, false), (original[1].clone(), true)] {
        let mut log = log_with_gap(&original);
        let piece = Piece::Entries { after: 1, entries: vec![entry] };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        assert_eq!(log.durable().length(), if is_filled { 3 } else { 1 });
    }
}

/// No node can fill the gap, and the epoch's first Accept arrives a second time. The node must not truncate its log at
/// the gap and then vote with the shortened log.
#[test]
pub(crate) fn entries_after_gap_are_not_truncated_within_their_epoch() {
    let epoch = Ballot { round: 1, node: node(2) };
    let original = chain(epoch, 5);
    for through in 1..=5 {
        let mut log = log_with_gap(&original);
        let piece = Piece::Entries { after: 1, entries: Vec::new() };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        log.on_tick(&mut Out::default());
        let (began, entries) = (Some(EpochStart { accepted: None, length: 0, start: 1 }), original[..through].to_vec());
        let length =
            accepted_length(&mut log, Message::Accept { epoch, began, after: 0, hash: 0, entries, committed: 0 });
        assert_eq!((length, log.votes(), log.durable().end().0), ((through == 5).then_some(5), through == 5, 5));
    }
}

/// After a lost disk write, the accepted epoch is older than the entries. The leader's initial log then seems to lack
/// committed entries, but the node must still accept it.
#[test]
fn follower_with_stale_accepted_epoch_accepts_leaders_log() {
    let epoch = Ballot { round: 2, node: node(2) };
    let entries = chain(epoch, 5);
    let mut durable = DurableState { accepted: Some(Ballot { round: 1, node: node(1) }), ..DurableState::default() };
    durable.apply(&Record::Append { after: 0, entries: entries[..3].to_vec() });
    durable.committed = 3;
    let mut log = new_log(1, 3, durable);
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    let (after, hash) = (3, entries[2].hash);
    let accept = Message::Accept { epoch, began, after, hash, entries: entries[3..].to_vec(), committed: 5 };
    assert_eq!(accepted_length(&mut log, accept), Some(5));
}

/// Two of three nodes may have gaps whose entries the third node has compacted. Unless a snapshot can fill a gap, such
/// a cluster could never elect a leader again.
#[test]
fn snapshot_replaces_gap_that_peers_have_compacted() {
    let epoch = Ballot { round: 1, node: node(2) };
    let original = chain(epoch, 6);
    // The snapshot's slot, and the resulting length of the log: the entries after the gap stay, unless the snapshot
    // covers them.
    for (slot, length) in [(2, 4), (3, 4), (4, 4), (6, 6)] {
        let mut log = log_with_gap(&original[..4]);
        let hash = original[slot as usize - 1].hash;
        let rows = state("").page(&[], usize::MAX).unwrap().rows;
        let piece = Piece::Rows { slot, hash, offset: 0, rows, next: None, members: None };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        assert_eq!((log.durable().length(), log.durable().entries.base(), log.votes()), (length, slot, true));
        assert_eq!(log.durable().entries.last_hash(), original[length as usize - 1].hash);
    }
}

/// The snapshot is of a later epoch than the corrupt log. The node must follow that epoch's leader, although the epoch
/// began with a shorter log.
#[test]
fn log_repaired_by_snapshot_follows_later_epoch() {
    let (epoch, next) = (Ballot { round: 1, node: node(2) }, Ballot { round: 2, node: node(2) });
    let original = chain(epoch, 7);
    for (committed, length) in [(7, Some(7)), (5, None)] {
        let mut log = log_with_gap(&original[..4]);
        let rows = state("").page(&[], usize::MAX).unwrap().rows;
        let piece = Piece::Rows { slot: 6, hash: original[5].hash, offset: 0, rows, next: None, members: None };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        let began = Some(EpochStart { accepted: Some(epoch), length: 1, start: 2 });
        let entries = original[6..].to_vec();
        let accept = Message::Accept { epoch: next, began, after: 6, hash: original[5].hash, entries, committed };
        assert_eq!(accepted_length(&mut log, accept), length, "{committed} is the commit index of the leader");
    }
}

/// If each duplicate chunk triggered a request, and each request a chunk, the messages would multiply.
#[test]
fn duplicate_chunk_triggers_no_request() {
    let original = chain(Ballot { round: 1, node: node(2) }, 6);
    let mut log = log_with_gap(&original[..4]);
    let state = state("");
    let first = state.page(&[], 1).unwrap();
    let second = state.page(first.next.as_ref().unwrap(), 1).unwrap();
    let end = first.rows.len() as u64;
    let mut requests = |page: &Page| {
        let offset = if *page == first { 0 } else { end };
        let Page { rows, next } = page.clone();
        let piece = Piece::Rows { slot: 6, hash: original[5].hash, offset, rows, next, members: None };
        let sent = deliver(&mut log, 2, Message::Fetched { epoch: None, piece });
        sent.iter().filter(|message| matches!(message, Message::Fetch { .. })).count()
    };
    assert_eq!([&first, &first, &second, &first, &second].map(&mut requests), [1, 0, 1, 0, 0]);
}
