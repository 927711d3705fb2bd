//! Puts a simulated cluster into the shared [drawing](synod_server::drawing).

use std::collections::BTreeSet;

use maud::{Html, ToHtml as _, html};
use synod::lab::diagram::svg;
use synod::lab::trace::Name;
use synod::lab::words;
use synod::sim::Protocol;
use synod::sim::manual::{FlightView, NodeView, View};
use synod_server::drawing::{Card, Field, Scene, Wire, acceptor_fields, prose};

/// The longest log that is drawn as boxes.
const MAX_BOXES: u64 = 6;

/// The nodes, with the changes since an earlier view marked.
pub(super) fn cards<'a>(view: &'a View, before: &View) -> Vec<Card<'a>> {
    let (is_acceptor, ids) = (view.protocol == Protocol::Paxos, ids(view));
    let card = |(node, before): (&'a NodeView, &NodeView)| Card {
        cells: node.acceptor.clone(),
        note: if node.status == "waits" { "waits" } else { "" },
        wants: node.wants.as_deref(),
        fields: if is_acceptor {
            acceptor_fields(&node.acceptor, &before.acceptor)
        } else {
            fields(node, before, &ids)
        },
        is_acceptor,
        ..Card::default()
    };
    view.nodes.iter().zip(&before.nodes).map(card).collect()
}

pub(super) fn ids(view: &View) -> Vec<u32> {
    view.nodes.iter().map(|node| node.id).collect()
}

fn fields(node: &NodeView, before: &NodeView, ids: &[u32]) -> Vec<Field> {
    let committed = node.cells.iter().find(|(name, _)| *name == "committed").and_then(|(_, text)| text.parse().ok());
    let field = |cell @ (name, text): &(&'static str, String)| {
        let content = match (*name, text.parse::<u64>()) {
            ("entries", Ok(length @ 1..=MAX_BOXES)) => html! {
                @for index in 1..=length { span.slot.committed[Some(index) <= committed] { (index) } }
            },
            ("promised" | "epoch", _) => prose(text, ids),
            _ => html! { (text) },
        };
        Field { name, content: (text != "none").then_some(content), is_changed: !before.cells.contains(cell) }
    };
    node.cells.iter().map(field).collect()
}

/// The links that are cut.
pub(super) fn cuts(view: &View) -> BTreeSet<Wire> {
    let wire =
        |&(one, other): &(u32, u32)| Wire { from: one.min(other), to: one.max(other), fate: "severed", tone: None };
    view.cuts.iter().map(wire).collect()
}

/// The colour of a message, as in the diagram.
fn tone(flight: &FlightView) -> &'static str {
    if flight.routine { "routine" } else { svg::class_of(words::tone(Name::of(&flight.kind))) }
}

/// The explorer's picture. Each message in flight is a button in front of its receiver, the oldest nearest.
pub(super) fn interactive(view: &View, before: &View) -> Html {
    let mut flights: Vec<&FlightView> = view.flights.iter().collect();
    // Heartbeats would hide the messages that matter.
    flights.sort_by_key(|flight| flight.routine);
    let (mut wires, ids) = (cuts(view), ids(view));
    wires.extend(flights.iter().filter(|flight| !flight.routine).map(|flight| Wire {
        from: flight.from,
        to: flight.to,
        fate: if flight.delayed { "held" } else { "arrives" },
        tone: Some(tone(flight)),
    }));
    let inbox = |node: &u32| {
        html! {
            @for flight in flights.iter().filter(|flight| flight.to == *node) {
                @let details = flight.text.strip_prefix(&format!("{}(", flight.kind)).unwrap_or_default();
                button.flight.delayed[flight.delayed] data-flight=(flight.name) data-tone=(tone(flight))
                    aria-pressed="false"
                {
                    b { (flight.kind) } " "
                    span class="details" { (prose(details.strip_suffix(')').unwrap_or(details), &ids)) } " "
                    small { "from " (flight.from) span class="sr" { " to " (node) } @if flight.delayed { ", delayed" } }
                }
            }
        }
    };
    let label = match flights.len() {
        0 => "No message is in flight".to_owned(),
        1 => "1 message is in flight".to_owned(),
        count => format!("{count} messages are in flight"),
    };
    Scene {
        tone: "now",
        label: &label,
        wires: wires.into_iter().collect(),
        cards: cards(view, before).into_iter().map(|card| Card { is_selectable: true, ..card }).collect(),
        inboxes: Some(ids.iter().map(inbox).collect()),
    }
    .to_html()
}
