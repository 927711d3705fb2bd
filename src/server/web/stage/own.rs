//! Turns a user's own operation into a trace like a scenario's: its messages, the nodes' states, and captions.

use std::collections::BTreeSet;

use synod_lab::explain::call::{Request, Response};
use synod_lab::explain::history::context;
use synod_lab::explain::operation::Operation;
use synod_lab::topics::{self, Caption, NodeState, Setting, Topic};
use synod_lab::trace::{Event, Kind, Name, Trace};

pub(super) fn trace(operation: &Operation, whole: &Trace, topic: Topic) -> Trace {
    let selected = operation.select(whole).events;
    let (before, since) = whole.events.split_at(operation.start);
    let earlier = selected.iter().take_while(|event| !since.contains(event)).count();
    let (mut rest, mut events, mut reacting) = (&selected[earlier..], context(before), BTreeSet::new());
    for event in since {
        if rest.first() == Some(event) {
            rest = &rest[1..];
            reacting.insert(event.node);
            events.push(opening(event, topic).unwrap_or_else(|| event.clone()));
        } else if matches!(event.kind, Kind::Receive | Kind::Call) {
            reacting.remove(&event.node);
        } else if matches!(event.kind, Kind::Crash | Kind::Start) {
            reacting.remove(&event.node);
            events.extend((!rest.is_empty()).then(|| event.clone()));
        } else if event.name() == Name::State && (!rest.is_empty() || reacting.contains(&event.node)) {
            events.push(event.clone());
        }
    }

    // The nodes record every change only while a view is open.
    let unwatched = events.iter().filter_map(NodeState::in_event).filter(|(_, state)| !state.is_watched);
    let unwatched = BTreeSet::from_iter(unwatched.map(|(node, _)| Some(node)));
    events.retain(|event| event.name() != Name::State || !unwatched.contains(&event.node));
    for event in &mut events {
        if let Some((_, state)) = NodeState::in_event(event) {
            event.about.note = serde_json::to_string(&state.into_last_used()).ok();
        }
    }

    if let Some(response) = selected.iter().find_map(Response::of) {
        let mut paragraphs = operation.explain(whole).into_iter().flatten();
        let what = paragraphs.next().unwrap_or_default();
        // The steps have explained a success. A refusal may have no messages at all.
        let why = paragraphs.next().filter(|_| response.fault.is_some()).unwrap_or_default();
        let label = match response.fault {
            None => "the call is complete",
            Some(_) if response.is_indefinite() => "the outcome is unknown",
            Some(_) => "the call is refused",
        };
        // The eventual board responds before its messages arrive. So its caption goes at the response, and the caption
        // of any other topic at the end.
        let is_response = |event: &Event| Response::of(event).is_some_and(|it| it.id == response.id);
        let at = events.iter().position(is_response).filter(|_| topic == Topic::Eventual).unwrap_or(events.len());
        let running = whole.header.nodes.len() - context(&events).iter().filter(|it| it.kind == Kind::Crash).count();
        let reached = response.contacts.len();
        let is_cut_off = reached < running && Some(2 * reached) <= response.members;
        let setting =
            Setting { cut_off: if is_cut_off { response.contacts } else { Vec::new() }, ..Setting::default() };
        events.insert(at, Caption { topic, what, why, setting }.event(None, label));
    }
    topics::focus(&mut events, topic);
    Trace { header: whole.header.clone(), events }
}

/// The caption of a client's request.
fn opening(event: &Event, topic: Topic) -> Option<Event> {
    let request = Request::of(event)?;
    let what = format!("A client calls {} on {}.", request.name(), event.node?);
    Some(Caption { topic, what, why: String::new(), setting: Setting::default() }.event(event.node, &request.label()))
}
