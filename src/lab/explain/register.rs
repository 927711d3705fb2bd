//! Explains a read or write of a quorum register.

use std::collections::BTreeSet;

use super::story::group_nodes;
use super::{list, printable, quoted};
use crate::trace::{Event, Kind};

/// The events of the last request.
pub(super) fn select(events: &[Event]) -> Vec<Event> {
    // A request begins with a query to all peers in ascending order; a retry omits those that have responded.
    let queries = Vec::from_iter(events.iter().enumerate().filter(|(_, event)| event.is(Kind::Send, "register.query")));
    let broadcasts = queries.chunk_by(|(_, one), (_, next)| one.node == next.node && one.peer < next.peer);
    let start = broadcasts.max_by_key(|broadcast| broadcast.len()).map_or(0, |broadcast| broadcast[0].0);
    // Slow nodes may still be responding to the previous request.
    let (mut sent, mut received) = (BTreeSet::new(), BTreeSet::new());
    let mut selected = Vec::new();
    for event in &events[start..] {
        let Some(name) = event.name.as_deref().and_then(|name| name.strip_prefix("register.")) else { continue };
        let belongs = match (event.kind, name) {
            (Kind::Send, "held") => received.contains(&(event.node, "query")),
            (Kind::Send, "stored") => received.contains(&(event.node, "store")),
            (Kind::Send | Kind::Save, _) => true,
            _ => sent.contains(&event.message),
        };
        if belongs {
            sent.extend((event.kind == Kind::Send).then_some(&event.message));
            received.extend((event.kind == Kind::Receive).then_some((event.node, name)));
            selected.push(event.clone());
        }
    }
    selected
}

/// Explains the events of one request.
pub(super) fn explain(events: &[Event]) -> Option<Vec<String>> {
    let first = events.iter().find(|event| event.kind == Kind::Send)?;
    let node = first.node?;
    let own = |kind, name| events.iter().filter(move |event| event.node == Some(node) && event.is(kind, name));
    let peers = |kind, name| list(&Vec::from_iter(own(kind, name).filter_map(|event| event.peer)));
    let mut paragraphs = Vec::new();
    let copies = group_nodes(own(Kind::Receive, "register.held").filter_map(|it| Some((copy_text(it), it.peer?))));
    if first.is(Kind::Send, "register.query") {
        let reports = copies.iter().map(|(copy, nodes)| format!("{} reported {copy}", list(nodes)));
        let reports = if copies.is_empty() { "None responded".to_owned() } else { Vec::from_iter(reports).join("; ") };
        paragraphs.push(format!(
            "Phase 1: {node} read its own copy of register {}, and queried {}. {reports}. Only the first R copies count, \
             including its own.",
            printable(first.about.note.as_ref()?),
            peers(Kind::Send, "register.query")
        ));
    }
    paragraphs.push(match own(Kind::Send, "register.store").next_back() {
        Some(store) => {
            let stored = copy_text(store);
            let is_new = stored.ends_with(&format!(".{node}"))
                && own(Kind::Save, "register.holds").any(|save| copy_text(save) == stored);
            let why = if is_new {
                "A write takes a timestamp above all those in its read quorum."
            } else {
                "A read writes the newest value back, so that no later read returns an older one."
            };
            format!(
                "Phase 2: {node} stored {stored} and sent it to {}; {} confirmed it. {why}",
                peers(Kind::Send, "register.store"),
                peers(Kind::Receive, "register.stored")
            )
        }
        None => {
            "Phase 2 did not run, so nothing was stored. With fewer than R copies, a read or write fails. Otherwise a \
                 read returns the newest of them, and skips phase 2 if a write quorum has that value."
                .to_owned()
        }
    });
    paragraphs
        .push("No leader is involved. If R + W > N, every read quorum overlaps the last write's quorum.".to_owned());
    Some(paragraphs)
}

/// Describes a replica's copy: `'red' with timestamp 3.8000`.
fn copy_text(event: &Event) -> String {
    match (&event.about.value, event.about.note.as_ref().and_then(|note| note.strip_prefix("at "))) {
        (Some(value), Some(timestamp)) => format!("{} with timestamp {timestamp}", quoted(value)),
        _ => "no value".to_owned(),
    }
}
