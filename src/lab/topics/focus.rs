//! Reduces a trace to what a lecture would draw of one topic.
//!
//! The result must not depend on the nodes' speed. So retransmissions are dropped, and the receipts of a broadcast are
//! gathered, as are those of its responses. Each node's events keep their order, and a receipt follows its send.

use std::collections::{BTreeMap, BTreeSet};

use super::{NodeState, Topic, lock};
use crate::trace::{Event, Family, Kind, Name};

/// Keeps the events that belong to a topic.
pub fn focus(events: &mut Vec<Event>, topic: Topic) {
    focus_on(events, topic, |_, event| is_relevant(event, topic));
}

fn is_relevant(event: &Event, topic: Topic) -> bool {
    use Name::{Coordinates, LogAccept, LogAccepted, LogAnswer, LogFetch, LogFetched, LogForward, Stands, Wins};
    match (topic, event.family(), event.name()) {
        (Topic::Bully, _, Name::Follows) => event.about.ballot.is_some(),
        (Topic::Bully, Family::Bully | Family::Textbook, _)
        | (Topic::Bully, _, Stands | Wins | Coordinates)
        | (Topic::Board, _, LogForward | LogAccept | LogAccepted | LogFetch | LogFetched)
        | (Topic::Eventual, _, Name::EventualSpread | Name::EventualTell)
        | (Topic::Log, Family::Log, _)
        | (Topic::Log, _, Coordinates)
        | (Topic::Quorum, Family::Register, _)
        | (Topic::Mutex, Family::Lock, _)
        | (Topic::Mutex, _, LogForward | LogAnswer) => true,
        _ => false,
    }
}

/// Keeps the captions, crashes, starts and visible state changes, and the events that `is_shown` selects, given their
/// index. A send is kept with its receipt, loss or hold. If a message that changes a state is not shown, the change
/// gets the sender as its `peer`.
pub fn focus_on(events: &mut Vec<Event>, topic: Topic, is_shown: impl Fn(usize, &Event) -> bool) {
    let sends = sends(events);
    if topic == Topic::Mutex {
        lock::name_messages(events, &sends);
    }
    let (mut states, mut hidden_senders, mut seen) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    let mut kept = BTreeSet::new();
    for (at, event) in events.iter_mut().enumerate() {
        if matches!(event.kind, Kind::Call | Kind::Start) {
            seen.clear();
        }
        if event.kind == Kind::Crash {
            states.remove(&event.node);
        }
        if let Some((_, state)) = NodeState::in_event(event) {
            let shown =
                (state.fields(topic), state.leads(), state.textbook, state.is_watched, state.object(topic).to_owned());
            kept.extend((states.insert(event.node, shown.clone()) != Some(shown)).then_some(at));
            event.peer = hidden_senders.get(&event.node).copied().flatten();
        } else if event.kind == Kind::Send || is_delivery(event) && !reduce_to_news(event, &mut seen) {
            continue;
        } else if is_narration(event) || is_shown(at, event) {
            kept.extend(sends[at].into_iter().chain([at]));
            hidden_senders.remove(&event.node);
        } else if event.kind == Kind::Receive && matches!(event.family(), Family::Log | Family::Bully) {
            hidden_senders.insert(event.node, event.peer);
        }
    }
    let all = std::mem::take(events).into_iter().enumerate();
    *events = gather_broadcasts(all.filter_map(|(at, event)| kept.contains(&at).then_some(event)).collect());
}

/// Whether the event begins a new part of the story. No message is moved across it.
pub(super) fn is_boundary(event: &Event) -> bool {
    is_narration(event) || event.kind == Kind::Call
}

fn is_narration(event: &Event) -> bool {
    matches!(event.kind, Kind::Crash | Kind::Start) || event.name() == Name::Caption
}

const fn is_delivery(event: &Event) -> bool {
    matches!(event.kind, Kind::Receive | Kind::Lose | Kind::Hold)
}

/// For each receipt, loss and hold, the index of its send.
fn sends(events: &[Event]) -> Vec<Option<usize>> {
    let mut sent = BTreeMap::new();
    let sends = events.iter().enumerate().map(|(at, event)| {
        let id = event.message.as_ref()?;
        sent.extend((event.kind == Kind::Send).then_some((id, at)));
        sent.get(id).copied().filter(|_| is_delivery(event))
    });
    sends.collect()
}

/// What a message has in common with its retransmissions, and with the other copies of its broadcast.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    /// The epoch, the last log index and the number of entries.
    Entries(Option<(u64, u32)>, Option<u64>, u64),
    CommitIndex(Option<u64>),
    Other(Name, String),
}

impl Content {
    fn of(event: &Event) -> Self {
        match (event.name(), event.about.entries) {
            (Name::LogAccept, Some(count @ 1..)) => Self::Entries(event.ballot(), event.about.counter, count),
            (Name::LogAccept, _) => Self::CommitIndex(event.about.committed),
            (name, count) => Self::Other(name, format!("{count:?} {}", event.text)),
        }
    }
}

/// Returns whether a message has news for its receiver. The leader sends no separate commit index after a retransmitted
/// Accept has carried it, so such an Accept is reduced to that index.
fn reduce_to_news(event: &mut Event, seen: &mut BTreeSet<(u8, [Option<u32>; 2], Content)>) -> bool {
    let mut is_new = |content| seen.insert((event.kind as u8, [event.node, event.peer], content));
    // Elections retransmit nothing.
    let has_news = is_new(Content::of(event)) || matches!(event.family(), Family::Bully | Family::Textbook);
    let commits = event.is_a(Kind::Receive, Name::LogAccept) && is_new(Content::CommitIndex(event.about.committed));
    if commits && !has_news {
        event.about.entries = Some(0);
    }
    has_news || commits
}

/// Moves each delivery up to the first of its broadcast, together with the events that must precede it.
fn gather_broadcasts(events: Vec<Event>) -> Vec<Event> {
    use Name::{BullyAnswer, LogAccepted, LogConfirmed, LogPromise, RegisterHeld, RegisterStored, TextbookOk};
    let sends = sends(&events);
    let (mut broadcasts, mut latest) = (BTreeMap::new(), BTreeMap::new());
    let (mut keys, mut previous) = (Vec::new(), Vec::new());
    for (at, event) in events.iter().enumerate() {
        if is_boundary(event) {
            broadcasts.clear();
        }
        // An event in transit is not part of any node's order.
        let is_in_transit = matches!(event.kind, Kind::Lose | Kind::Hold | Kind::Release);
        previous.push(if is_in_transit { None } else { latest.insert(event.node, at) });
        keys.push((at, false, None));
        if is_delivery(event) {
            let (from, to) = if is_in_transit { (event.node, event.peer) } else { (event.peer, event.node) };
            let responses =
                [BullyAnswer, TextbookOk, LogPromise, LogAccepted, LogConfirmed, RegisterHeld, RegisterStored];
            let (broadcast, other) = match responses.contains(&event.name()) {
                true => ((to, event.name(), None), from),
                false => ((from, event.name(), Some(Content::of(event))), to),
            };
            let (first, others) = broadcasts.entry(broadcast).or_insert((at, BTreeSet::new()));
            if !others.insert(other) {
                (*first, *others) = (at, [other].into());
            }
            keys[at] = (*first, is_in_transit, other);
        }
    }
    for at in (0..events.len()).rev() {
        for earlier in previous[at].into_iter().chain(sends[at]) {
            keys[earlier] = keys[earlier].min(keys[at]);
        }
    }
    // Times must not decrease, so they stay with the positions.
    let times = Vec::from_iter(events.iter().map(|event| event.us));
    let mut keyed = Vec::from_iter(keys.into_iter().zip(events));
    keyed.sort_by_key(|(key, _)| *key);
    keyed.into_iter().zip(times).map(|((_, event), us)| Event { us, ..event }).collect()
}
