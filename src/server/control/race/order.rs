//! Builds the trace of a race from the events that the nodes recorded.
//!
//! Every event of a race has one *cause*: a call to a proposer, or the release of a message. Successive releases of the
//! same message to several acceptors form a *broadcast*. The trace orders each broadcast as a lecture draws it: first
//! the acceptors' steps, then the proposer's handling of their responses. This preserves each node's own order and
//! keeps every receipt after its send.
//!
//! A race holds every message briefly. The trace shows a hold only if the other proposer acts during it. Clocks,
//! messages and clients are renumbered, because the nodes' own numbers also count heartbeats and earlier runs.

use std::collections::BTreeMap;
use std::fmt;

use synod_lab::explain::history::{self, PendingProposals};
use synod_lab::trace::{Detail, Event, Facts, Header, Kind, Name, Trace};
use synod_protocol::description::notes;
use synod_protocol::types::Instance;

/// An event's position in the trace. Events with the same key belong to one node, and keep their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    broadcast: usize,
    part: Part,
    /// The index of the recorded event that caused this event: a call to a proposer, the release of a message, or a
    /// node's message to itself.
    cause: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Start,
    Acceptors,
    Proposer,
    Held,
}

/// A phase of a race in which only one proposer acts. It begins with a mark in that proposer's trace, because the
/// nodes' clocks are too imprecise to order two proposers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Turn {
    /// When the race began, in milliseconds since 1970.
    pub(super) race: i64,
    pub(super) number: u64,
}

impl fmt::Display for Turn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "race {}, turn {}", self.race, self.number)
    }
}

impl Turn {
    fn from_mark(event: &Event) -> Option<Self> {
        let note = event.is_a(Kind::Note, Name::Mark).then(|| event.remark())?;
        let (race, number) = note.strip_prefix("race ")?.split_once(", turn ")?;
        Some(Self { race: race.parse().ok()?, number: number.parse().ok()? })
    }
}

/// Extracts the last race, finished or not, from a lab's merged trace, in the form of [`super::Played::trace`]. `None`
/// if there is none, or if a restart or another proposal followed it.
#[must_use]
pub fn trace_in(merged: &Trace) -> Option<Trace> {
    let race = merged.events.iter().rev().find_map(Turn::from_mark)?.race;
    let mut in_turns = Vec::new();
    for &node in &merged.header.nodes {
        let own: Vec<&Event> = merged.events.iter().filter(|event| event.node == Some(node)).collect();
        let mut turn = None;
        for &event in own.rsplit(|event| is_restart(event)).next().unwrap_or_default() {
            turn = Turn::from_mark(event).or(turn);
            // A node that is down may have missed the lab restart, so it can still hold events of an earlier race.
            if is_race_event(event) && turn.is_none_or(|turn| turn.race == race) {
                in_turns.push((turn.map(|turn| turn.number), event));
            }
        }
    }
    in_turns.sort_by_key(|(turn, _)| *turn);
    let calls: Vec<_> = in_turns.iter().filter(|(_, event)| event.kind == Kind::Call).map(|(turn, _)| *turn).collect();
    if !matches!(calls[..], [Some(1)] | [Some(1), Some(2)]) {
        return None;
    }
    let recorded: Vec<Event> = in_turns.into_iter().map(|(_, event)| event.clone()).collect();
    let of = |kind| recorded.iter().filter(move |event| event.kind == kind);
    let nodes = merged.header.nodes.clone();
    let down: Vec<u32> =
        nodes.iter().copied().filter(|&node| of(Kind::Lose).any(|lost| lost.peer == Some(node))).collect();
    Some(arrange(nodes, &down, &recorded).0)
}

/// If the history of an instance begins with a race, orders the race's events as the race's own trace has them.
pub fn arrange_in(history: &mut Trace) {
    let events = &history.events;
    let calls = Vec::from_iter((0..events.len()).filter(|&at| history::is_call(&events[at])));
    // A race has one or two proposals, so try both possible ends, the longer first.
    for count in [2, 1].into_iter().filter(|&count| count <= calls.len()) {
        let mut pending = PendingProposals::default();
        let is_after_race = |(at, event): (usize, &Event)| {
            let is_over = at > calls[count - 1] && pending.is_empty();
            pending.track(event);
            calls.get(count) == Some(&at) || is_over && matches!(event.kind, Kind::Crash | Kind::Start)
        };
        let (race, rest) = events.split_at(events.iter().enumerate().position(is_after_race).unwrap_or(events.len()));
        if let Some(mut arranged) = trace_in(&Trace { header: history.header.clone(), events: race.to_vec() }) {
            let is_new =
                |event: &Event| arranged.events.iter().all(|it| (it.kind, it.node) != (event.kind, event.node));
            let crashes =
                Vec::from_iter(history::context(race).into_iter().filter(|it| !rest.is_empty() && is_new(it)));
            let notes = race.iter().filter(|event| event.name().is_bookkeeping());
            arranged.events.extend(notes.chain(&crashes).chain(rest).cloned());
            *history = arranged;
            return;
        }
    }
}

/// Builds the race's trace. Also returns, for each event of the trace, the index of its cause in `recorded`. `recorded`
/// must list the causes in order, and each node's events in order.
pub(super) fn arrange(nodes: Vec<u32>, down: &[u32], recorded: &[Event]) -> (Trace, Vec<Option<usize>>) {
    let mut keyed = with_sort_keys(recorded);
    keyed.sort_by_key(|(sort_key, _)| *sort_key);
    let keyed = keyed.into_iter().map(|(sort_key, event)| (event.clone(), Some(sort_key.cause)));
    let (events, causes) = down.iter().map(|&node| (crash(node), None)).chain(keyed).unzip();
    let mut trace = Trace { header: Header::of(nodes), events };
    renumber(&mut trace);
    (trace, causes)
}

/// The events that the trace shows, each with its sort key.
fn with_sort_keys(recorded: &[Event]) -> Vec<(SortKey, &Event)> {
    let (mut broadcasts, mut causes, mut releases) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    let is_cause = |event: &Event| matches!(event.kind, Kind::Call | Kind::Release) || is_loopback(event);
    for (cause, event) in recorded.iter().enumerate().filter(|(_, event)| is_cause(event)) {
        broadcasts.push((event.node, &event.name, &event.about.ballot));
        broadcasts.dedup();
        let sort_key = SortKey { broadcast: broadcasts.len() - 1, part: Part::Start, cause };
        causes.insert(cause, sort_key);
        releases.extend(event.message.as_ref().map(|id| (id, sort_key)));
    }
    let (mut keyed, mut sends) = (Vec::new(), BTreeMap::new());
    // Track the sort keys of each node's last protocol step and last message release separately. Different threads
    // record these two, so they can appear in either order.
    let (mut steps, mut requests) = (BTreeMap::new(), BTreeMap::new());
    for (at, event) in recorded.iter().enumerate() {
        let released = event.message.as_ref().and_then(|id| releases.get(id)).copied();
        let (request, sent) = (requests.get(&event.node).copied(), sends.get(&event.message).copied());
        let in_part = |sort_key: Option<SortKey>, part| sort_key.map(|sort_key| SortKey { part, ..sort_key });
        let sort_key = match event.kind {
            _ if is_cause(event) => causes.get(&at).copied(),
            Kind::Hold => in_part(sent, Part::Held),
            Kind::Receive if event.ballot().map(|(_, owner)| owner) == event.node => in_part(request, Part::Proposer),
            Kind::Receive | Kind::Lose => in_part(released, Part::Acceptors),
            _ => steps.get(&event.node).copied(),
        };
        let Some(sort_key) = sort_key else { continue };
        match event.kind {
            Kind::Call | Kind::Receive => _ = steps.insert(event.node, sort_key),
            Kind::Release => _ = requests.insert(event.node, sort_key),
            Kind::Send => _ = sends.insert(&event.message, sort_key),
            _ => {}
        }
        let is_overtaken = || {
            let until = released.map_or(broadcasts.len(), |sort_key| sort_key.broadcast);
            let meanwhile = sent.and_then(|sent| broadcasts.get(sent.broadcast..until)).unwrap_or_default();
            released.is_none() || meanwhile.iter().any(|(node, ..)| *node != event.node)
        };
        let is_shown =
            if matches!(event.kind, Kind::Hold | Kind::Release) { is_overtaken() } else { !is_loopback(event) };
        keyed.extend(is_shown.then_some((sort_key, event)));
    }
    keyed
}

/// Renumbers the clocks and IDs as if no events outside this trace had ever happened.
fn renumber(trace: &mut Trace) {
    let nodes = &trace.header.nodes;
    let mut clocks = vec![vec![0; nodes.len()]; nodes.len()];
    let mut sends: BTreeMap<Option<String>, (String, Vec<u64>)> = BTreeMap::new();
    let mut latest_us = None;
    for event in &mut trace.events {
        latest_us = latest_us.max(event.us);
        event.us = latest_us;
        let Some(lane) = nodes.iter().position(|&node| Some(node) == event.node) else { continue };
        let (clock, old_id) = (&mut clocks[lane], event.message.take());
        let (id, carried) = sends.get(&old_id).cloned().unzip();
        (event.message, event.clock) = (id, carried.unwrap_or_default());
        if matches!(event.kind, Kind::Hold | Kind::Release | Kind::Lose | Kind::Crash) {
            continue;
        }
        clock.iter_mut().zip(&event.clock).for_each(|(own, carried)| *own = *carried.max(own));
        clock[lane] += 1;
        event.clock.clone_from(clock);
        if event.kind == Kind::Send {
            let id = format!("{}:{}", nodes[lane], clock[lane]);
            sends.insert(old_id, (id.clone(), clock.clone()));
            event.message = Some(id);
        }
        if let Detail::Response { outcome, .. } = event.detail() {
            event.about.note = Some(format!("{}1: {outcome}", notes::CLIENT));
            event.text = event.about.words(Some(event.title()));
        }
    }
}

fn crash(node: u32) -> Event {
    Event {
        step: None,
        tick: None,
        us: Some(0),
        node: Some(node),
        clock: Vec::new(),
        kind: Kind::Crash,
        message: None,
        peer: None,
        name: None,
        about: Facts::default(),
        text: "down since before the race".to_owned(),
    }
}

pub(super) fn is_race_event(event: &Event) -> bool {
    // A learner saves a chosen value when a client reads it, which may be at any time.
    let is_for_reader = event.is_a(Kind::Save, Name::Decide) && event.ballot().map(|(_, owner)| owner) != event.node;
    is_answer(event) || event.about.instance.as_deref() == Some(Instance::default().as_str()) && !is_for_reader
}

pub(super) fn is_answer(event: &Event) -> bool {
    event.is_a(Kind::Tell, Name::Answered)
}

pub(super) fn is_restart(event: &Event) -> bool {
    event.is_a(Kind::Tell, Name::Restarted)
}

/// Whether the event is an Accept from a proposer to its own acceptor. Only races trace that as a message.
fn is_loopback(event: &Event) -> bool {
    event.kind == Kind::Receive && event.peer == event.node
}
