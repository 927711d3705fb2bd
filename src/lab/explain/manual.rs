//! Explains a client's own calls of `prepare`, `accept` and `commit`.

use std::collections::BTreeSet;

use super::story::group_nodes;
use super::{list, quoted};
use crate::trace::{Event, Kind, Trace};

/// The peer ID of a client in a trace.
const CLIENT: Option<u32> = Some(0);
/// The most kinds of responses that are listed.
const MAX_RESPONSES: usize = 12;

pub(super) fn is_call(event: &Event) -> bool {
    event.kind == Kind::Receive && event.peer == CLIENT && event.about.instance.is_some()
}

/// Selects the events of the Paxos instance that the last call used. Events before a node's last reset are omitted.
fn instance_events(events: &[Event]) -> Vec<&Event> {
    let Some(call) = events.iter().rfind(|event| is_call(event)) else { return Vec::new() };
    let mut selected: Vec<&Event> = Vec::new();
    for event in events {
        if event.is(Kind::Tell, "Restarted") {
            selected.retain(|earlier| earlier.node != event.node);
        } else if event.about.instance == call.about.instance {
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
        let is_hidden = event.is(Kind::Send, "Reject") || (is_own && event.is(Kind::Send, "Promise"));
        Event { kind: if is_hidden && event.peer == CLIENT { Kind::Tell } else { event.kind }, ..event.clone() }
    };
    instance_events(events).into_iter().skip_while(|event| !is_call(event)).map(to_drawable).collect()
}

pub(super) fn explain(trace: &Trace) -> Option<Vec<String>> {
    let events = instance_events(&trace.events);
    let mut responses: Vec<(String, Vec<u32>)> = Vec::new();
    for (at, event) in events.iter().enumerate().filter(|(_, event)| event.kind == Kind::Send && event.peer == CLIENT) {
        let call = events[..at].iter().rfind(|call| call.node == event.node && is_call(call));
        let Some(what) = call.and_then(|call| response(call, event)) else { continue };
        match responses.iter_mut().find(|(known, _)| *known == what) {
            Some((_, nodes)) => nodes.extend(event.node),
            None => responses.push((what, Vec::from_iter(event.node))),
        }
    }
    let recent = &responses[responses.len().saturating_sub(MAX_RESPONSES)..];
    let instance = quoted(events.first()?.about.instance.as_ref()?);
    let mut calls = format!("A client acted as the proposer in instance {instance}, calling the acceptors directly.");
    calls.extend(recent.iter().map(|(what, nodes)| format!(" {} {what}.", list(nodes))));
    Some(vec![calls, describe_outcome(&events, trace.header.nodes.len())])
}

fn response(call: &Event, response: &Event) -> Option<String> {
    let (facts, ballot) = (&response.about, response.about.ballot.as_ref()?);
    let value = |event: &Event| event.about.value.as_deref().map(quoted);
    Some(match (response.name.as_deref()?, &facts.accepted) {
        ("Promise", None) => format!("promised {ballot}, reporting no accepted value"),
        ("Promise", Some(accepted)) => format!("promised {ballot}, reporting {} from {accepted}", value(response)?),
        ("Accepted", _) => format!("accepted {} in {ballot}", value(call)?),
        ("Reject", _) => {
            format!("rejected {} {ballot}, having promised {}", call.name.as_ref()?, facts.promised.as_ref()?)
        }
        ("Committed", _) => format!("took the client's word that {} is chosen", value(call)?),
        _ => return None,
    })
}

/// States whether a value is chosen. A client may send different values in one ballot, so votes count by ballot and
/// value.
fn describe_outcome(events: &[&Event], all: usize) -> String {
    let saves = events.iter().filter(|event| event.is(Kind::Save, "Accept"));
    let votes = saves.filter_map(|save| Some(((save.about.ballot.as_ref()?, save.about.value.as_ref()?), save.node?)));
    let mut chosen = group_nodes(BTreeSet::from_iter(votes).into_iter());
    chosen.retain(|_, nodes| 2 * nodes.len() > all);
    let mut sentences = Vec::from_iter(chosen.iter().map(|((ballot, value), nodes)| {
        format!("{} is chosen: {} of {all}, a majority, accepted it in {ballot}.", quoted(value), nodes.len())
    }));
    match BTreeSet::from_iter(chosen.keys().map(|(_, value)| value)).len() {
        0 => sentences
            .push(format!("The trace shows no chosen value: {} of {all} must accept it in one ballot.", all / 2 + 1)),
        1 => {}
        _ => sentences
            .push("Agreement is violated: a proposer must adopt the value that its promises report.".to_owned()),
    }
    sentences.join(" ")
}
