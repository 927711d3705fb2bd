//! A node that has lost its promises and acceptances gets messages from its leader before its log is complete.

use super::*;
use crate::log::state::Gap;
use crate::recovery::message::Log as Told;
use crate::service::snapshot::Page;

/// Entries of the second node's first epoch.
pub(super) fn chain(epoch: Ballot, length: u64) -> Vec<Entry> {
    let mut previous = 0;
    let entry = |_| {
        let entry = Entry::after(previous, epoch, Command::Noop);
        previous = entry.hash;
        entry
    };
    (0..length).map(entry).collect()
}

fn answer(log: &mut Log, message: Message) -> Option<u64> {
    let mut out = Out::default();
    log.on_message(node(2), message, &mut out);
    out.drain()
        .find_map(|effect| match effect {
            Effect::Send { message: AnyMessage::Log(Message::Accepted { length, .. }), .. } => Some(length),
            _ => None,
        })
        .flatten()
}

/// The node may have accepted all five entries for a majority, so its vote must not count with only the two of the
/// epoch's initial log.
#[test]
pub(crate) fn it_votes_again_with_all_that_the_others_had_accepted_in_the_epoch() {
    let epoch = Ballot { round: 1, node: node(2) };
    let entries = chain(epoch, 5);
    let mut log =
        Log::new(node(1), Members::new((1..=3).map(node)).unwrap(), Options::default(), DurableState::default());
    log.set_recovering(true);
    let holds = Holding { accepted: Some(epoch), length: 5, committed: 0 };
    let told = Told { promised: Some(epoch), holds, hash: entries[4].hash, members: None, previous: None };
    log.inherit([(node(2), &told), (node(3), &told)].into_iter(), &mut Out::default());
    let began = Some(Beginning { accepted: None, length: 0, start: 1 });
    let accept = |through: usize| {
        let entries = entries[..through].to_vec();
        Message::Accept { epoch, began, after: 0, hash: 0, entries, committed: 5 }
    };
    assert_eq!(answer(&mut log, accept(2)), None);
    assert!(!log.votes());
    assert_eq!(answer(&mut log, accept(5)), Some(5));
    assert!(log.votes());
}

/// The node may replace its log by a shorter one at any moment after it has described it.
#[test]
fn a_log_that_it_describes_without_a_vote_is_neither_adopted_nor_counted() {
    let (mut log, epoch) = candidate(DurableState::default());
    let holds = Holding { accepted: Some(Ballot { round: 0, node: node(3) }), length: 25, committed: 0 };
    log.on_message(
        node(3),
        Message::Promise { epoch, holds, votes: false, members: None, previous: None },
        &mut Out::default(),
    );
    assert_eq!((log.campaigns(), log.is_fetching()), (Some(epoch), false), "it is no part of a majority");
    promise(&mut log, epoch, None, 0);
    assert_eq!((log.leads(), log.memory().length()), (Some(epoch), 1), "its log is not adopted");
    accepted(&mut log, 1, epoch, 1);
    assert_eq!(log.memory().committed, 0, "it has accepted nothing");
}

/// The first of five nodes, as a candidate with these entries of one epoch.
fn one_of_five(entries: Vec<Entry>) -> (Log, Ballot) {
    let mut durable = DurableState { proven: true, ..DurableState::default() };
    if let Some(epoch) = entries.first().map(|first| first.epoch) {
        durable.apply(&Record::Sync { epoch, after: 0, entries });
    }
    let mut log = Log::new(node(1), Members::new((1..=5).map(node)).unwrap(), Options::default(), durable);
    log.campaign(&mut Out::default());
    let epoch = log.campaigns().unwrap();
    (log, epoch)
}

/// Found by reading: the nodes 2, 4 and 5 have chosen an entry. Node 2 promises while it recovers, and again afterwards. If the
/// first promise came last, the candidate counted the vote with the empty log, and began without the entry.
#[test]
pub(crate) fn its_vote_stands_with_its_log_in_any_order_of_its_promises() {
    let empty = Holding { accepted: None, length: 0, committed: 0 };
    let whole = Holding { accepted: Some(Ballot { round: 0, node: node(5) }), length: 1, committed: 0 };
    for order in [&[false, true][..], &[true, false], &[false, true, false], &[true, false, true]] {
        let (mut log, epoch) = one_of_five(Vec::new());
        let of_second = order.iter().map(|&votes| (2, if votes { whole } else { empty }, votes));
        for (from, holds, votes) in of_second.chain([(3, empty, true)]) {
            log.on_message(
                node(from),
                Message::Promise { epoch, holds, votes, members: None, previous: None },
                &mut Out::default(),
            );
        }
        assert_eq!((log.leads(), log.is_fetching()), (None, true), "{order:?}");
    }
}

/// Found by reading: node 2 promises, and then chooses other entries with the nodes 4 and 5 in a later epoch. Node 3 repairs its
/// log with their snapshot, and promises. The candidate took its own entries for committed, and applied them.
#[test]
pub(crate) fn what_it_has_of_a_later_epoch_commits_nothing_for_an_earlier_one() {
    let epoch_of = |round, id| Ballot { round, node: node(id) };
    let (mut log, epoch) = one_of_five(chain(epoch_of(2, 1), 6));
    promise(&mut log, epoch, None, 0);

    let mut repaired = damaged(&chain(epoch_of(1, 2), 4));
    let (hash, rows) = (chain(epoch_of(9, 5), 6)[5].hash, state("").page(&[], usize::MAX).unwrap().rows);
    let piece = Piece::Rows { slot: 6, hash, offset: 0, rows, next: None, members: None };
    repaired.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
    let holds = repaired.holding();
    assert!(holds.committed == 6 && repaired.votes() && repaired.memory().promised < Some(epoch));

    log.on_message(
        node(3),
        Message::Promise { epoch, holds, votes: true, members: None, previous: None },
        &mut Out::default(),
    );
    assert_eq!((log.leads(), log.memory().committed), (Some(epoch), 0));
}

/// The node to which it had given its promise relies on it.
#[test]
pub(crate) fn it_promises_again_what_the_others_promised() {
    let epoch = |round| Ballot { round, node: node(2) };
    let mut log =
        Log::new(node(1), Members::new((1..=3).map(node)).unwrap(), Options::default(), DurableState::default());
    log.set_recovering(true);
    let holds = Holding { accepted: None, length: 0, committed: 0 };
    let told = Told { promised: Some(epoch(5)), holds, hash: 0, members: None, previous: None };
    log.inherit([(node(2), &told), (node(3), &told)].into_iter(), &mut Out::default());
    assert_eq!(log.memory().promised, Some(epoch(5)));
    let mut out = Out::default();
    log.on_message(node(2), Message::Prepare { epoch: epoch(4) }, &mut out);
    let is_reject = |effect| matches!(effect, Effect::Send { message: AnyMessage::Log(Message::Reject { .. }), .. });
    assert!(out.drain().any(is_reject));
}

/// Found by simulation: a node had forgotten that it accepted the epoch of its entries. The others had accepted
/// nothing, so it kept the entries unchanged, took this for new damage at every start, and asked the others again.
#[test]
fn what_it_has_itself_it_had_accepted() {
    let epoch = Ballot { round: 1, node: node(2) };
    let was = chain(epoch, 2);
    // A corrupt entry cannot have been chosen either, so it is dropped.
    for intact in [2, 1] {
        let mut durable = DurableState::default();
        durable.apply(&Record::Append { after: 0, entries: was[..intact].to_vec() });
        durable.gaps.extend((intact < 2).then(|| Gap { through: 2, hash: was[1].hash, rest: Vec::new() }));
        let mut log = Log::new(node(1), Members::new((1..=3).map(node)).unwrap(), Options::default(), durable);
        log.set_recovering(true);
        let told = Told {
            promised: Some(epoch),
            holds: Holding { accepted: None, length: 0, committed: 0 },
            hash: 0,
            members: None,
            previous: None,
        };
        log.inherit([(node(2), &told), (node(3), &told)].into_iter(), &mut Out::default());
        log.set_recovering(false);
        assert_eq!((log.votes(), log.memory().rank()), (true, (Some(epoch), intact as u64)));
        log.check_invariants();
    }
}

/// A log whose second entry is damaged; the node has asked the other member for it.
pub(super) fn damaged(was: &[Entry]) -> Log {
    let epoch = was.last().map(|last| last.epoch);
    let mut durable = DurableState { proven: true, promised: epoch, accepted: epoch, ..DurableState::default() };
    durable.apply(&Record::Append { after: 0, entries: was[..1].to_vec() });
    durable.gaps.push_back(Gap { through: 2, hash: was[1].hash, rest: was[2..].to_vec() });
    let mut log = Log::new(node(1), Members::new([1, 2].map(node)).unwrap(), Options::default(), durable);
    log.on_tick(&mut Out::default());
    log
}

/// The hash after the gap is known, and other entries do not lead to it.
#[test]
pub(crate) fn a_gap_is_filled_by_nothing_but_what_was_there() {
    let (epoch, other) = (Ballot { round: 1, node: node(2) }, Ballot { round: 1, node: node(3) });
    let was = chain(epoch, 3);
    let forged = Entry::after(was[0].hash, other, Command::Noop);
    for (entry, is_filled) in [(forged, false), (was[1].clone(), true)] {
        let mut log = damaged(&was);
        let piece = Piece::Entries { after: 1, entries: vec![entry] };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        assert_eq!(log.memory().length(), if is_filled { 3 } else { 1 });
    }
}

/// Found by reading: no node could fill the gap, and the first message of the epoch came again. The node cut its log off at the
/// gap, and voted with the rest.
#[test]
pub(crate) fn what_it_had_accepted_behind_a_gap_is_not_given_up_in_that_epoch() {
    let epoch = Ballot { round: 1, node: node(2) };
    let was = chain(epoch, 5);
    for through in 1..=5 {
        let mut log = damaged(&was);
        let nothing = Piece::Entries { after: 1, entries: Vec::new() };
        log.on_message(node(2), Message::Fetched { epoch: None, piece: nothing }, &mut Out::default());
        log.on_tick(&mut Out::default());
        let (began, entries) = (Some(Beginning { accepted: None, length: 0, start: 1 }), was[..through].to_vec());
        let length = answer(&mut log, Message::Accept { epoch, began, after: 0, hash: 0, entries, committed: 0 });
        assert_eq!((length, log.votes(), log.memory().end().0), ((through == 5).then_some(5), through == 5, 5));
    }
}

/// Found by simulation: the page with the accepted epoch was stale, but not the entries. The leader's epoch then seemed
/// to begin with less than was committed, and the node refused its log forever.
#[test]
fn entries_of_the_leaders_epoch_are_its_own_whatever_was_accepted() {
    let epoch = Ballot { round: 2, node: node(2) };
    let entries = chain(epoch, 5);
    let mut durable = DurableState { accepted: Some(Ballot { round: 1, node: node(1) }), ..DurableState::default() };
    durable.apply(&Record::Append { after: 0, entries: entries[..3].to_vec() });
    durable.committed = 3;
    let mut log = Log::new(node(1), Members::new((1..=3).map(node)).unwrap(), Options::default(), durable);
    let began = Some(Beginning { accepted: None, length: 0, start: 1 });
    let (after, hash) = (3, entries[2].hash);
    let accept = Message::Accept { epoch, began, after, hash, entries: entries[3..].to_vec(), committed: 5 };
    assert_eq!(answer(&mut log, accept), Some(5));
}

/// Found by simulation: two of three nodes had gaps, and the third had a snapshot instead of those entries. The cluster
/// never had a leader again.
#[test]
fn a_snapshot_takes_the_place_of_a_gap_whose_entries_are_gone_elsewhere() {
    let epoch = Ballot { round: 1, node: node(2) };
    let was = chain(epoch, 6);
    // The snapshot's slot, and the resulting length of the log: the entries after the gap stay, unless the snapshot
    // covers them.
    for (slot, length) in [(2, 4), (3, 4), (4, 4), (6, 6)] {
        let mut log = damaged(&was[..4]);
        let hash = was[slot as usize - 1].hash;
        let rows = state("").page(&[], usize::MAX).unwrap().rows;
        let piece = Piece::Rows { slot, hash, offset: 0, rows, next: None, members: None };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        assert_eq!((log.memory().length(), log.memory().entries.base(), log.votes()), (length, slot, true));
        assert_eq!(log.memory().entries.last_hash(), was[length as usize - 1].hash);
    }
}

/// Found by simulation: the snapshot was of a later epoch than the damaged log, and the node refused the leader of that
/// epoch forever, because the epoch began with less.
#[test]
fn a_log_that_became_a_snapshot_follows_a_later_epoch() {
    let (epoch, next) = (Ballot { round: 1, node: node(2) }, Ballot { round: 2, node: node(2) });
    let was = chain(epoch, 7);
    for (committed, length) in [(7, Some(7)), (5, None)] {
        let mut log = damaged(&was[..4]);
        let rows = state("").page(&[], usize::MAX).unwrap().rows;
        let piece = Piece::Rows { slot: 6, hash: was[5].hash, offset: 0, rows, next: None, members: None };
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut Out::default());
        let began = Some(Beginning { accepted: Some(epoch), length: 1, start: 2 });
        let entries = was[6..].to_vec();
        let accept = Message::Accept { epoch: next, began, after: 6, hash: was[5].hash, entries, committed };
        assert_eq!(answer(&mut log, accept), length, "{committed} are chosen, as the leader says");
    }
}

/// Found by simulation: each duplicate of a piece led to a request, each request to a piece, and so on.
#[test]
fn a_piece_that_comes_twice_is_answered_once() {
    let was = chain(Ballot { round: 1, node: node(2) }, 6);
    let mut log = damaged(&was[..4]);
    let state = state("");
    let first = state.page(&[], 1).unwrap();
    let second = state.page(first.next.as_ref().unwrap(), 1).unwrap();
    let end = first.rows.len() as u64;
    let mut questions = |page: &Page| {
        let offset = if *page == first { 0 } else { end };
        let Page { rows, next } = page.clone();
        let piece = Piece::Rows { slot: 6, hash: was[5].hash, offset, rows, next, members: None };
        let mut out = Out::default();
        log.on_message(node(2), Message::Fetched { epoch: None, piece }, &mut out);
        let is_question =
            |effect: &Effect| matches!(effect, Effect::Send { message: AnyMessage::Log(Message::Fetch { .. }), .. });
        out.drain().filter(is_question).count()
    };
    assert_eq!([&first, &first, &second, &first, &second].map(&mut questions), [1, 0, 1, 0, 0]);
}
