//! Selects the history of one Paxos instance from a lab's record. `explain`, `diagram`, the stage and `lab.check` all
//! take their steps from [`of`].

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::types::Instance;

use super::manual;
use crate::trace::{CLIENT, Event, Gap, Kind, Name, Trace, since_restart};

/// Whether a client asks a node to propose, or calls an acceptor itself.
#[must_use]
pub fn is_call(event: &Event) -> bool {
    event.is_a(Kind::Call, Name::Propose) || event.is_manual_call()
}

/// The instance of the last such call.
#[must_use]
pub fn last_instance(events: &[Event]) -> Option<&str> {
    events.iter().rfind(|event| is_call(event))?.about.instance.as_deref()
}

/// Everything that has happened in an instance since it was last deleted: all its ballots, whoever ran them, with the
/// crashes and starts among them, and the gaps in their record. The trace's nodes are the acceptors. It has no events if
/// nobody has used the instance.
#[must_use]
pub fn of(record: &Trace, instance: &str) -> Trace {
    let mut trace = Trace { header: record.header.clone(), events: since_restart(&record.events, Some(instance)) };
    keep_acceptors(&mut trace);
    let is_changed =
        |it: &Event| it.is_gap(Gap::Reconfigured) && it.about.instance.as_ref().is_none_or(|it| it == instance);
    let mut earlier = trace.events.iter().rposition(is_changed).unwrap_or(0);
    trace.events.retain(|event| {
        let applies =
            earlier == 0 || event.about.instance.is_none() && !event.is_race_mark() || event.name() == Name::Gap;
        earlier = earlier.saturating_sub(1);
        applies
    });
    let events = of_instance(trace.events, instance);
    let is_used = |event: &Event| event.about.instance.is_some() && event.name() != Name::Gap || event.is_race_mark();
    let (before, since) = events.split_at(events.iter().position(is_used).unwrap_or(events.len()));
    let notes = before.iter().filter(|event| event.name().is_bookkeeping()).cloned();
    let context = notes.chain(context(before)).filter(|_| !since.is_empty());
    Trace { header: trace.header, events: context.chain(group_broadcasts(since)).collect() }
}

/// What these events leave behind: the last state of each running node, and the crash of each other one.
#[must_use]
pub fn context(events: &[Event]) -> Vec<Event> {
    let mut last = BTreeMap::new();
    for event in events.iter().filter(|event| !event.name().is_bookkeeping()) {
        if event.kind == Kind::Crash || event.name() == Name::State {
            last.insert(event.node, event);
        } else if event.kind == Kind::Start || last.get(&event.node).is_some_and(|it| it.kind == Kind::Crash) {
            last.remove(&event.node);
        }
    }
    last.into_values().cloned().collect()
}

/// The nodes whose proposals are still pending.
#[derive(Debug, Default)]
pub struct PendingProposals(Vec<Option<u32>>);

impl PendingProposals {
    /// Tracks the next event. Returns `false` for a response that matches no pending proposal.
    pub fn track(&mut self, event: &Event) -> bool {
        if event.is_a(Kind::Call, Name::Propose) {
            self.0.push(event.node);
        } else if matches!(event.kind, Kind::Crash | Kind::Start) {
            self.0.retain(|node| *node != event.node);
        } else if event.is_a(Kind::Tell, Name::Answered) {
            let Some(at) = self.0.iter().position(|node| *node == event.node) else { return false };
            self.0.remove(at);
        }
        true
    }

    /// Whether it has no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Removes the nodes that are not acceptors, such as learners. They must not count for the size of a majority.
fn keep_acceptors(trace: &mut Trace) {
    let others = BTreeSet::from_iter(trace.events.iter().filter(|it| it.name() == Name::NoAcceptor).map(|it| it.node));
    if others.is_empty() {
        return;
    }
    let is_kept = Vec::from_iter(trace.header.nodes.iter().map(|&node| !others.contains(&Some(node))));
    trace.header.nodes.retain(|&node| !others.contains(&Some(node)));
    trace.events.retain(|event| !others.contains(&event.node));
    for event in &mut trace.events {
        event.clock =
            event.clock.iter().zip(&is_kept).filter_map(|(count, is_kept)| is_kept.then_some(*count)).collect();
    }
}

fn of_instance(events: Vec<Event>, instance: &str) -> Vec<Event> {
    // Neither a response to a proposal nor a node's refusal to handle a client's call names its instance.
    let (calls, mut pending) = (manual::calls(&events), PendingProposals::default());
    let is_own = |event: &Event| event.about.instance.as_deref() == Some(instance);
    let belongs = |(at, event): (usize, &Event)| {
        let belongs = match event.name() {
            _ if event.about.instance.is_some() => is_own(event),
            Name::Ignored => calls.get(&at).is_some_and(|&call| is_own(&events[call])),
            Name::Mark => instance == Instance::DEFAULT && event.is_race_mark(),
            Name::Answered | Name::Era | Name::Gap | Name::Skew => true,
            // Only production nodes send these messages. They show that the explanation of Basic Paxos does not apply.
            Name::Vote | Name::Batch => true,
            _ => matches!(event.kind, Kind::Crash | Kind::Start),
        };
        belongs && pending.track(event)
    };
    let is_kept = Vec::from_iter(events.iter().enumerate().map(belongs));
    events.into_iter().zip(is_kept).filter_map(|(event, is_kept)| is_kept.then_some(event)).collect()
}

/// Moves the receipts of a node's broadcast, with the acceptors' reactions, up to that broadcast. A proposer waits only
/// for a majority, so its requests reach the other acceptors whenever the machine gets to them.
///
/// Each node's events keep their order, and no receipt passes another ballot, a call, a fault or a gate.
fn group_broadcasts(events: &[Event]) -> Vec<Event> {
    let mut keys = Vec::from_iter(0..events.len());
    // `last` has, for each node, the sort key of its last event, and the moved request that it is handling, if any.
    let (mut sends, mut last) = (BTreeMap::new(), BTreeMap::<Option<u32>, (usize, Option<&Event>)>::new());
    for (at, event) in events.iter().enumerate() {
        let (earliest, handling) = last.get(&event.node).copied().unwrap_or_default();
        let is_request = matches!(event.name(), Name::Prepare | Name::Accept | Name::Commit);
        let mut moved = None;
        if event.kind == Kind::Send && is_request {
            sends.insert(&event.message, at);
        } else if event.kind == Kind::Receive && is_request && event.peer != Some(CLIENT) {
            if let Some(&sent) = sends.get(&event.message) {
                let is_barrier = |other: &Event| {
                    matches!(other.kind, Kind::Call | Kind::Crash | Kind::Start | Kind::Hold | Kind::Release)
                        || other.peer == Some(CLIENT)
                        || other.ballot().is_some_and(|ballot| Some(ballot) != event.ballot())
                };
                let barrier = (sent..at).rfind(|&other| is_barrier(&events[other])).unwrap_or(0);
                let own = (sent..at).filter(|&other| events[other].node == event.peer);
                let step_end = own.take_while(|&other| events[other].kind != Kind::Receive).last().unwrap_or(sent);
                (keys[at], moved) = (step_end.max(barrier).max(earliest), Some(event));
            }
        } else if matches!(event.kind, Kind::Save | Kind::Send | Kind::Tell)
            && handling.is_some_and(|request| request.ballot() == event.ballot())
        {
            (keys[at], moved) = (earliest, handling);
        }
        last.insert(event.node, (keys[at], moved));
    }
    let mut order = Vec::from_iter(0..events.len());
    order.sort_by_key(|&at| keys[at]);
    order.into_iter().map(|at| events[at].clone()).collect()
}
