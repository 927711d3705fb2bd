//! Explains a client's own calls of `prepare`, `accept` and `commit`.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use super::story::{group_nodes, shown};
use super::{history, list, quoted};
use crate::names::client_lanes;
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
        // Meanwhile the server's threads record other calls, in events that have no vector clock.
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

/// Like [`polled`], but empty for a simulation, and for a race, whose trace may lack the cause of a decision.
pub(crate) fn polled_in_lab(trace: &Trace) -> BTreeSet<usize> {
    let is_of_lab = trace.events.iter().any(|event| event.is_manual_call() || event.name() == Name::Era);
    if is_of_lab { polled(&trace.events) } else { BTreeSet::new() }
}

/// Explains the clients' calls in the history of an instance.
pub(super) fn explain(history: &Trace) -> Option<Vec<String>> {
    let events = Vec::from_iter(&history.events);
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
    let instance = quoted(history::last_instance(&history.events)?);
    let who = match &client_lanes(&history.events)[..] {
        [_] => "A client acted as the proposer".to_owned(),
        several => format!("{} acted as proposers", list(several)),
    };
    let mut calls = format!("{who} in instance {instance}, calling the acceptors directly.");
    calls.extend((recent.len() < responses.len()).then_some(" These were the last responses."));
    calls.extend(
        recent.iter().map(|(what, nodes)| format!(" {} {what}.", list(&Vec::from_iter(nodes.iter().copied())))),
    );
    let polling = if polled(&history.events).is_empty() { String::new() } else { format!(" {POLLING}") };
    Some(vec![calls, describe_outcome(history) + &polling])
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

/// States whether a value is chosen in the history of an instance, and which nodes know that. A client may send different
/// values in one ballot, so votes count by ballot and value.
pub(super) fn describe_outcome(history: &Trace) -> String {
    let (events, all) = (&history.events, history.header.nodes.len());
    let saves = events.iter().filter(|event| event.is_a(Kind::Save, Name::Accept));
    let votes = saves.filter_map(|save| Some(((save.ballot()?, save.about.value.as_ref()?), save.node?)));
    let (mut voters, mut chosen, mut values) = (BTreeMap::<_, BTreeSet<u32>>::new(), Vec::new(), BTreeSet::new());
    for (vote @ (_, value), node) in votes {
        let nodes = voters.entry(vote).or_default();
        chosen.extend((nodes.insert(node) && 2 * nodes.len() > all && values.insert(value)).then_some(vote));
    }
    let mut sentences = Vec::from_iter(chosen.into_iter().map(|vote @ (ballot, value)| {
        let (value, count, ballot) = (quoted(value), voters[&vote].len(), shown(ballot));
        format!("{value} is chosen: {count} of {all}, a majority, accepted it in {ballot}.")
    }));
    if values.is_empty() {
        sentences
            .push(format!("The trace shows no chosen value: {} of {all} must accept it in one ballot.", all / 2 + 1));
    }
    let decisions = events.iter().filter(|event| event.name() == Name::Decided);
    let learned = decisions.filter_map(|event| Some((event.about.value.as_ref()?, event.node?)));
    for (value, nodes) in group_nodes(BTreeSet::from_iter(learned).into_iter()) {
        let doubt = if values.contains(value) { "" } else { ", although the trace shows no majority for it" };
        sentences.push(format!("{} learned {}{doubt}.", list(&nodes), quoted(value)));
    }
    sentences.join(" ")
}
