//! Explains a client's own calls of `prepare`, `accept` and `commit`.

use std::collections::BTreeSet;

use super::story::group_nodes;
use super::{list, quoted};
use crate::trace::{Detail, Event, Kind, Name, Trace};

/// The peer ID of a client in a trace.
const CLIENT: Option<u32> = Some(0);
/// The most kinds of responses that are listed.
const MAX_RESPONSES: usize = 12;

/// Selects the events of the Paxos instance that the last call used. Events before a node's last reset are omitted.
fn instance_events(events: &[Event]) -> Vec<&Event> {
    let Some(call) = events.iter().rfind(|event| event.is_manual_call()) else { return Vec::new() };
    let mut selected: Vec<&Event> = Vec::new();
    // The nodes that are down, those that a reset has not reached yet, and those whose last event is a call.
    let (mut down, mut behind, mut called) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for event in events {
        let follows_call = called.remove(&event.node);
        down.remove(&event.node);
        if event.kind == Kind::Crash {
            down.insert(event.node);
        } else if event.is_a(Kind::Tell, Name::Restarted) {
            if !behind.remove(&event.node) {
                behind.extend(down.iter().copied());
            }
            selected.retain(|earlier| earlier.node != event.node && !behind.contains(&earlier.node));
        } else if event.about.instance == call.about.instance || (follows_call && event.name() == Name::Ignored) {
            called.extend(event.is_manual_call().then_some(event.node));
            selected.push(event);
        }
    }
    selected
}

/// Selects the events to draw. A client has no lane, so no arrow can show a response to it. A response that no drawn
/// disk record reflects (a Reject, or a Promise for the node's own ballot) is therefore drawn as a local event.
pub(super) fn select(events: &[Event]) -> Vec<Event> {
    let to_drawable = |event: &Event| {
        let is_own = event.ballot().map(|(_, node)| node) == event.node;
        let is_hidden = event.is_a(Kind::Send, Name::Reject) || (is_own && event.is_a(Kind::Send, Name::Promise));
        Event { kind: if is_hidden && event.peer == CLIENT { Kind::Tell } else { event.kind }, ..event.clone() }
    };
    instance_events(events).into_iter().skip_while(|event| !event.is_manual_call()).map(to_drawable).collect()
}

pub(super) fn explain(trace: &Trace) -> Option<Vec<String>> {
    let events = instance_events(&trace.events);
    let mut responses: Vec<(String, BTreeSet<u32>)> = Vec::new();
    let is_response =
        |event: &Event| (event.kind == Kind::Send && event.peer == CLIENT) || event.name() == Name::Ignored;
    for (at, event) in events.iter().enumerate().filter(|(_, event)| is_response(event)) {
        let call = events[..at].iter().rfind(|call| call.node == event.node && call.is_manual_call());
        let Some(what) = call.and_then(|call| response(call, event)) else { continue };
        match responses.iter_mut().find(|(known, _)| *known == what) {
            Some((_, nodes)) => nodes.extend(event.node),
            None => responses.push((what, BTreeSet::from_iter(event.node))),
        }
    }
    let recent = &responses[responses.len().saturating_sub(MAX_RESPONSES)..];
    let instance = quoted(events.first()?.about.instance.as_ref()?);
    let mut calls = format!("A client acted as the proposer in instance {instance}, calling the acceptors directly.");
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
    if values.len() > 1 {
        let rules = "a proposer must wait for a majority in each phase, and adopt the value that its promises report";
        sentences.push(format!("Agreement is violated: {rules}."));
    }
    sentences.join(" ")
}
