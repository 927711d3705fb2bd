//! Explains a client's own calls of `prepare`, `accept` and `commit`.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use super::story::group_nodes;
use super::{list, quoted};
use crate::trace::{Detail, Event, Kind, Name, Trace};

/// Why a node learns a value without a Commit.
pub(crate) const POLLING: &str = "Nodes poll each other, so they find a chosen value without a Commit.";
/// The most kinds of responses that are listed.
const MAX_RESPONSES: usize = 12;

/// Maps each event in which a node handles a client's call to the receipt of that call. Both are indexes.
pub(crate) fn calls<E: Borrow<Event>>(events: &[E]) -> BTreeMap<usize, usize> {
    let (mut open, mut calls) = (BTreeMap::new(), BTreeMap::new());
    for (at, event) in events.iter().map(E::borrow).enumerate() {
        if event.is_manual_call() {
            open.insert(event.node, at);
        } else if matches!(event.kind, Kind::Receive | Kind::Start) {
            // The trace lacks the response.
            open.remove(&event.node);
        }
        // The server's threads record other calls meanwhile, without a clock.
        let is_of_driver = !event.clock.is_empty() || event.is_manual_call();
        calls.extend(open.get(&event.node).filter(|_| is_of_driver).map(|&call| (at, call)));
        if event.ends_manual_call() {
            open.remove(&event.node);
        }
    }
    calls
}

/// The decisions that a node has found by polling its peers, as indexes: no Commit and no ballot of its own led to them.
pub(crate) fn polled<E: Borrow<Event>>(events: &[E]) -> BTreeSet<usize> {
    let (mut received, mut polled) = (BTreeMap::new(), BTreeSet::new());
    for (at, event) in events.iter().map(E::borrow).enumerate() {
        if event.kind == Kind::Receive {
            received.insert(event.node, event);
        } else if event.is_a(Kind::Tell, Name::Decided) {
            let cause = received.get(&event.node).filter(|it| it.about.instance == event.about.instance);
            let is_direct = cause.is_some_and(|it| matches!(it.name(), Name::Commit | Name::Accepted));
            let is_own = event.ballot().map(|(_, owner)| owner) == event.node;
            polled.extend((!is_direct && !is_own).then_some(at));
        }
    }
    polled
}

/// Selects the events of the Paxos instance that the last call used. Events before a node's last reset are omitted.
fn instance_events(events: &[Event]) -> Vec<&Event> {
    let Some(call) = events.iter().rfind(|event| event.is_manual_call()) else { return Vec::new() };
    let (mut selected, instance) = (Vec::<&Event>::new(), call.about.instance.as_deref().unwrap_or_default());
    // The nodes that are down, and those that a reset has not reached yet.
    let (mut down, mut behind) = (BTreeSet::new(), BTreeSet::new());
    let calls = calls(events);
    for (at, event) in events.iter().enumerate() {
        let about = &calls.get(&at).map_or(event, |&call| &events[call]).about;
        down.remove(&event.node);
        if event.kind == Kind::Crash {
            down.insert(event.node);
        } else if event.deletes(instance) {
            if !behind.remove(&event.node) {
                behind.extend(down.iter().copied());
            }
            selected.retain(|earlier| earlier.node != event.node && !behind.contains(&earlier.node));
        } else if about.instance == call.about.instance {
            selected.push(event);
        }
    }
    selected
}

/// Selects the events to draw.
pub(super) fn select(events: &[Event]) -> Vec<Event> {
    instance_events(events).into_iter().skip_while(|event| !event.is_manual_call()).cloned().collect()
}

pub(super) fn explain(trace: &Trace) -> Option<Vec<String>> {
    let events = instance_events(&trace.events);
    let mut responses: Vec<(String, BTreeSet<u32>)> = Vec::new();
    // The last request, and its first entry in `responses`. Equal responses merge only within one request.
    let (mut request, mut first) = (None, 0);
    for (at, call) in calls(&events).into_iter().filter(|(at, _)| events[*at].ends_manual_call()) {
        let (event, call) = (events[at], events[call]);
        let is_after_node = |last: usize| events[last..at].iter().any(|it| it.is_a(Kind::Tell, Name::Proposing));
        if request.replace((&call.text, at)).is_none_or(|(text, last)| *text != call.text || is_after_node(last)) {
            first = responses.len();
        }
        let Some(what) = response(call, event) else { continue };
        match responses[first..].iter_mut().find(|(known, _)| *known == what) {
            Some((_, nodes)) => nodes.extend(event.node),
            None => responses.push((what, BTreeSet::from_iter(event.node))),
        }
    }
    let recent = &responses[responses.len().saturating_sub(MAX_RESPONSES)..];
    let instance = quoted(events.first()?.about.instance.as_ref()?);
    let mut calls = format!("A client acted as the proposer in instance {instance}, calling the acceptors directly.");
    calls.extend((recent.len() < responses.len()).then_some(" These were the last responses."));
    calls.extend(
        recent.iter().map(|(what, nodes)| format!(" {} {what}.", list(&Vec::from_iter(nodes.iter().copied())))),
    );
    Some(vec![calls, describe_outcome(&events, trace.header.nodes.len())])
}

fn response(call: &Event, response: &Event) -> Option<String> {
    let (facts, ballot) = (&response.about, call.about.ballot.as_ref()?);
    if let Detail::Ignored(reason) = response.detail() {
        return Some(format!("ignored {} {ballot}, because {reason}", call.name().as_str()));
    }
    let value = |event: &Event| event.about.value.as_deref().map(quoted);
    Some(match (response.name(), &facts.accepted) {
        (Name::Promise, None) => format!("promised {ballot}, reporting no accepted value"),
        (Name::Promise, Some(accepted)) => format!("promised {ballot}, reporting {} from {accepted}", value(response)?),
        (Name::Accepted, _) => format!("accepted {} in {ballot}", value(call)?),
        (Name::Reject, _) => {
            format!("rejected {} {ballot}, having promised {}", call.name().as_str(), facts.promised.as_ref()?)
        }
        (Name::Committed, _) => format!("took the client's word that {} is chosen", value(call)?),
        _ => return None,
    })
}

/// States whether a value is chosen. A client may send different values in one ballot, so votes count by ballot and
/// value.
fn describe_outcome(events: &[&Event], all: usize) -> String {
    let saves = events.iter().filter(|event| event.is_a(Kind::Save, Name::Accept));
    let votes = saves.filter_map(|save| Some(((save.about.ballot.as_ref()?, save.about.value.as_ref()?), save.node?)));
    let mut chosen = group_nodes(BTreeSet::from_iter(votes).into_iter());
    chosen.retain(|_, nodes| 2 * nodes.len() > all);
    let mut sentences = Vec::from_iter(chosen.iter().map(|((ballot, value), nodes)| {
        format!("{} is chosen: {} of {all}, a majority, accepted it in {ballot}.", quoted(value), nodes.len())
    }));
    let mut values = BTreeSet::from_iter(chosen.keys().map(|(_, value)| *value));
    if values.is_empty() {
        sentences
            .push(format!("The trace shows no chosen value: {} of {all} must accept it in one ballot.", all / 2 + 1));
    }
    let decisions = events.iter().filter(|event| event.name() == Name::Decided);
    let learned = decisions.filter_map(|event| Some((event.about.value.as_ref()?, event.node?)));
    for (value, nodes) in group_nodes(BTreeSet::from_iter(learned).into_iter()) {
        let doubt = if values.insert(value) { ", although the trace shows no majority for it" } else { "" };
        sentences.push(format!("{} learned {}{doubt}.", list(&nodes), quoted(value)));
    }
    sentences.extend((!polled(events).is_empty()).then(|| POLLING.to_owned()));
    if values.len() > 1 {
        let rules = "a proposer must wait for a majority in each phase, and adopt the value that its promises report";
        sentences.push(format!("Agreement is violated: {rules}."));
    }
    sentences.join(" ")
}
