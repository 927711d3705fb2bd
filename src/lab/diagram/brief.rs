//! Abridges a diagram as a lecturer would: one row per broadcast, and one for its responses, whenever they arrived.
//!
//! Every arrow is a recorded message, and a response stays below its request. But a node's receipts may change their order.

use std::collections::{BTreeMap, BTreeSet};

use super::{Arrow, Delivery, Mark, Row, Shape, Tone};
use crate::trace::{CLIENT, Detail, Event, Kind, Name, Stance};

pub(super) fn rows(events: &[Event], rows: &[Row]) -> Vec<Row> {
    use Name::{BullyAnswer, BullyElection, Follows, Looks, Stands};
    let is_of_contest =
        |row: &Row| matches!(events[row.first].name(), BullyElection | BullyAnswer | Stands | Looks | Follows);
    let mut brief = Vec::new();
    for part in gather_candidacies(events, rows).chunk_by(|one, next| is_of_contest(one) && is_of_contest(next)) {
        contest(events, part).unwrap_or_else(|| part.to_vec()).into_iter().for_each(|row| add(events, &mut brief, row));
    }
    brief
}

/// An Election or Answer message may arrive after the winner's next messages. Moves each such late message up to the
/// other messages of its election.
fn gather_candidacies(events: &[Event], rows: &[Row]) -> Vec<Row> {
    let mut gathered: Vec<Row> = Vec::new();
    // The row after the current election's candidacies, and the event that ends it.
    let mut election: Option<(usize, usize)> = None;
    for mut row in rows.iter().cloned() {
        let name = events[row.first].name();
        let is_after = |end| name == Name::BullyElection && row.arrows().iter().any(|it| it.ends.0 > end);
        election.take_if(|(_, end)| is_boundary(events, &row) || is_after(*end));
        match (&mut election, name) {
            (None, Name::BullyElection) => election = victory(events, row.first).map(|end| (gathered.len() + 1, end)),
            (Some((next, _)), Name::BullyElection | Name::BullyAnswer) => {
                if let (Some(last), Shape::Arrows(arrows)) = (gathered[*next..].last_mut(), &mut row.shape) {
                    // Only the arrows move up; the row's other events stay. An Answer that names the leader is not
                    // drawn, because it would appear before the leader has won.
                    arrows.retain(|it| events[it.ends.1].detail() != Detail::Stance(Stance::HasLeader));
                    last.events.extend(row.events.extract_if(.., |at| arrows.iter().all(|it| it.ends.1 != *at)));
                }
                if !row.arrows().is_empty() {
                    gathered.insert(*next, row);
                    *next += 1;
                }
                continue;
            }
            (Some((next, _)), Name::Stands | Name::Looks | Name::Follows) if *next == gathered.len() => *next += 1,
            _ => {}
        }
        gathered.push(row);
    }
    gathered
}

/// The next event in which a node becomes the leader.
fn victory(events: &[Event], start: usize) -> Option<usize> {
    (start..events.len()).find(|&at| events[at].is_a(Kind::Tell, Name::Coordinates))
}

/// Whether a row shows a request or a fault, which no message may cross.
fn is_boundary(events: &[Event], row: &Row) -> bool {
    let event = &events[row.first];
    let is_mark = matches!(row.shape, Shape::Marks(Mark::Asked | Mark::Crashes | Mark::Starts | Mark::Other, _));
    is_mark && event.transition().is_none() || event.peer == Some(CLIENT)
}

/// Appends a row, unless it only completes an earlier one.
fn add(events: &[Event], rows: &mut Vec<Row>, row: Row) {
    // The calls of a client keep their order in time.
    if events[row.first].peer == Some(CLIENT) {
        return rows.push(row);
    }
    if let Some(at) = completed_by(events, rows, &row) {
        rows[at].quorum = rows[at].quorum.take().or(row.quorum);
        rows[at].events.extend(row.events);
        match (&mut rows[at].shape, row.shape) {
            (Shape::Arrows(all), Shape::Arrows(late)) => all.extend(late),
            (Shape::Marks(_, all), Shape::Marks(_, late)) => all.extend(late),
            _ => {}
        }
        return;
    }
    // If a broadcast reaches only some nodes, draw the delivered messages above the undelivered ones.
    let is_rest = |last: &Row| {
        let is_undelivered = |it: &Arrow| it.is_single_decree && it.fate != Delivery::Arrives;
        is_settled(&row) && last.arrows().first().is_some_and(is_undelivered) && is_same_exchange(last, &row)
    };
    rows.insert(rows.len() - usize::from(rows.last().is_some_and(is_rest)), row);
}

/// The earlier row whose late messages or marks `row` shows.
fn completed_by(events: &[Event], rows: &[Row], row: &Row) -> Option<usize> {
    if events[row.first].is_a(Kind::Tell, Name::Follows) {
        let is_new =
            |last: &Row| !last.lanes_with(Mark::Other).iter().any(|it| row.lanes_with(Mark::Other).contains(it));
        return rows.last().filter(|last| last.label == row.label && is_new(last)).map(|_| rows.len() - 1);
    }
    // In single-decree Paxos only responses may move, because the outcome depends on when each request arrives.
    let may_move =
        !row.arrows().first()?.is_single_decree || matches!(row.tone, Tone::Promise | Tone::Accepted | Tone::Reject);
    // A row that changes a node's state must stay below the causes of that change. A Coordinator message may move,
    // because it is the only cause of the follower's new state.
    let has_state = row.events.iter().any(|&at| events[at].name() == Name::State);
    let has_effect = row.quorum.is_some() || has_state && events[row.first].name() != Name::BullyCoordinator;
    // A row with such an effect stays in place, with one exception: the Paxos vote that completes a majority may join
    // the row just above. The two rows become adjacent when a late message between them has moved up.
    let reach =
        if !has_effect { rows.len() } else { usize::from(row.quorum.is_some() && row.arrows()[0].is_single_decree) };
    for (at, earlier) in rows.iter().enumerate().rev().take(reach).filter(|_| may_move && is_settled(row)) {
        let is_cause = row.arrows().iter().any(|arrow| arrow.origin.is_none_or(|it| earlier.events.contains(&it)));
        if is_settled(earlier) && is_same_exchange(earlier, row) && !is_cause {
            return Some(at);
        }
        // A late vote must not move above the row that completed the majority, or it would seem to be part of it.
        if is_cause || is_boundary(events, earlier) || earlier.quorum.is_some() && earlier.tone == row.tone {
            break;
        }
    }
    None
}

/// Whether a row has messages, which arrive or, outside single-decree Paxos, are lost.
fn is_settled(row: &Row) -> bool {
    let is_settled = |it: &Arrow| it.fate == Delivery::Arrives || it.fate == Delivery::Lost && !it.is_single_decree;
    !row.arrows().is_empty() && row.arrows().iter().all(is_settled)
}

/// Whether two rows have equal messages from one sender to different nodes, or to one receiver from different nodes.
fn is_same_exchange(one: &Row, other: &Row) -> bool {
    let all = |fits: fn(&Arrow, &Arrow) -> bool| {
        one.arrows().iter().all(|a| other.arrows().iter().all(|b| a.label == b.label && fits(a, b)))
    };
    all(|a, b| a.from == b.from && a.to != b.to) || all(|a, b| a.to == b.to && a.from != b.from)
}

/// Reduces an election with several candidates to the messages of the first candidate and of the best. The best is the
/// winner, or else the last candidate that no node has outranked. The others share one row.
fn contest(events: &[Event], rows: &[Row]) -> Option<Vec<Row>> {
    let named = |name| rows.iter().flat_map(Row::arrows).filter(move |arrow| events[arrow.ends.1].name() == name);
    let (candidacies, answers) = (named(Name::BullyElection), named(Name::BullyAnswer));
    let first = candidacies.clone().min_by_key(|arrow| arrow.ends.0)?.from;
    candidacies.clone().find(|arrow| arrow.from != first)?;
    let outranks = |arrow: &&Arrow| events[arrow.ends.1].detail() == Detail::Stance(Stance::TakesOver);
    let outranked = BTreeSet::from_iter(answers.clone().filter(outranks).map(|arrow| arrow.to));
    let winner = victory(events, rows[0].first).and_then(|at| events[at].node);
    let best = candidacies.clone().find(|arrow| events[arrow.ends.0].node == winner);
    let best = best.or_else(|| candidacies.clone().rfind(|arrow| !outranked.contains(&arrow.from)))?.from;
    let row = |shape, arrow: &Arrow, label| {
        let (tone, first, down) = (Tone::Election, arrow.ends.1, rows[0].down.clone());
        Row { shape, label, tone, is_key: false, quorum: None, down, first, events: Vec::new() }
    };
    // A candidate may stand repeatedly. Draw the first attempt of the first candidate, and the last of the best.
    let exchange = |lane: usize| {
        let sent = Vec::from_iter(candidacies.clone().filter(|arrow| arrow.from == lane).cloned());
        let received = Vec::from_iter(answers.clone().filter(|arrow| arrow.to == lane).cloned());
        [sent, received].map(|mut arrows| {
            arrows.sort_by_key(|it| (it.from, it.to, if lane == best { usize::MAX - it.ends.0 } else { it.ends.0 }));
            arrows.dedup_by_key(|arrow| (arrow.from, arrow.to));
            arrows.first().map(|arrow| row(Shape::Arrows(arrows.clone()), arrow, arrow.label.clone()))
        })
    };
    let mut others = candidacies.clone().filter(|arrow| ![first, best].contains(&arrow.from));
    let lanes = Vec::from_iter(BTreeSet::from_iter(others.clone().map(|arrow| arrow.from)));
    let others =
        others.next().map(|it| row(Shape::Marks(Mark::Begins, lanes), it, "also stood (messages omitted)".into()));
    let marks = |name| rows.iter().filter(move |row| events[row.first].name() == name).cloned();
    let exchanges =
        exchange(first).into_iter().chain([others]).chain(exchange(best).into_iter().filter(|_| best != first));
    let mut brief = Vec::from_iter(marks(Name::Looks).chain(exchanges.flatten()).chain(marks(Name::Follows)));

    // As in the full diagram, an event that is not drawn belongs to its node's latest row.
    let mut drawn = BTreeMap::new();
    for (index, row) in brief.iter_mut().enumerate() {
        let own = std::mem::take(&mut row.events).into_iter().filter(|&at| events[at].name == events[row.first].name);
        drawn.extend(row.arrows().iter().map(|arrow| arrow.ends.1).chain(own).map(|at| (at, index)));
    }
    let mut latest = BTreeMap::new();
    for at in BTreeSet::from_iter(rows.iter().flat_map(|row| &row.events)) {
        let row = latest.entry(events[*at].node).or_insert(0);
        *row = drawn.get(at).map_or(*row, |&drawn| drawn.max(*row));
        brief[*row].events.push(*at);
    }
    Some(brief)
}
