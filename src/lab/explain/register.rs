//! Explains a read or write of a quorum register.

use std::collections::BTreeSet;

use super::call::{Call, Request};
use super::story::{group_nodes, shown};
use super::{list, printable, quoted};
use crate::trace::{Event, Family, Kind, Name};

/// The start of the last request, in a trace without clients' calls.
pub(super) fn last_query(events: &[Event]) -> Option<usize> {
    // A request begins with a query to all peers in ascending order; a retry omits those that have responded.
    let queries = Vec::from_iter(events.iter().enumerate().filter(|(_, it)| it.is_a(Kind::Send, Name::RegisterQuery)));
    let broadcasts = queries.chunk_by(|(_, one), (_, next)| one.node == next.node && one.peer < next.peer);
    broadcasts.max_by_key(|broadcast| broadcast.len()).map(|broadcast| broadcast[0].0)
}

/// A filter for the events since a request began. It drops the responses of slow nodes to the previous request.
pub(super) fn selector() -> impl FnMut(&Event) -> bool {
    let (mut sent, mut received) = (BTreeSet::new(), BTreeSet::new());
    move |event| {
        let belongs = match (event.kind, event.name()) {
            _ if event.family() != Family::Register => false,
            (Kind::Send, Name::RegisterHeld) => received.contains(&(event.node, Name::RegisterQuery)),
            (Kind::Send, Name::RegisterStored) => received.contains(&(event.node, Name::RegisterStore)),
            (Kind::Send | Kind::Save, _) => true,
            _ => sent.contains(&event.message),
        };
        sent.extend((belongs && event.kind == Kind::Send).then(|| event.message.clone()));
        received.extend((belongs && event.kind == Kind::Receive).then(|| (event.node, event.name())));
        belongs
    }
}

/// Explains the events of one request. `earlier` are all events before it.
pub(super) fn explain(events: &[Event], call: Option<&Call>, earlier: &[Event]) -> Option<Vec<String>> {
    let first = events.iter().find(|event| event.kind == Kind::Send)?;
    let node = first.node?;
    let own = |kind, name| events.iter().filter(move |event| event.node == Some(node) && event.is_a(kind, name));
    let peers = |kind, name| list(&Vec::from_iter(own(kind, name).filter_map(|event| event.peer)));
    let mut paragraphs = Vec::new();
    let copies = group_nodes(own(Kind::Receive, Name::RegisterHeld).filter_map(|it| Some((copy_text(it), it.peer?))));
    if first.is_a(Kind::Send, Name::RegisterQuery) {
        let reports = copies.iter().map(|(copy, nodes)| format!("{} reported {copy}", list(nodes)));
        let reports = if copies.is_empty() { "None responded".to_owned() } else { Vec::from_iter(reports).join("; ") };
        paragraphs.push(format!(
            "Phase 1: {node} read its own copy of register {}, and queried {}. {reports}. Only the first R copies count, \
             including its own.",
            printable(first.remark()),
            peers(Kind::Send, Name::RegisterQuery)
        ));
    }
    paragraphs.push(match own(Kind::Send, Name::RegisterStore).next_back() {
        Some(store) => {
            let stored = copy_text(store);
            let is_new = store.timestamp().is_some_and(|(_, writer)| writer == node)
                && own(Kind::Save, Name::RegisterHolds).any(|save| save.timestamp() == store.timestamp());
            let why = if is_new {
                "A write takes a timestamp above all those in its read quorum."
            } else {
                "A read writes the newest value back, so that no later read returns an older one."
            };
            format!(
                "Phase 2: {node} stored {stored} and sent it to {}; {} confirmed it. {why}",
                peers(Kind::Send, Name::RegisterStore),
                peers(Kind::Receive, Name::RegisterStored)
            )
        }
        None if call.is_some_and(|call| !call.is_open() && !call.is_refused()) => {
            "Phase 2 was not needed: a read writes a value back only if no write quorum is known to have it.".to_owned()
        }
        None => {
            "Phase 2 did not run, so nothing was stored. With fewer than R copies, a read or write fails.".to_owned()
        }
    });
    if call.is_some_and(Call::is_open) && own(Kind::Send, Name::RegisterStore).next().is_some() {
        paragraphs.push("Without W confirmations, a later read may or may not find this value.".to_owned());
    }
    let rule = || "No leader is involved. If R + W > N, every read quorum overlaps the last write's quorum.".to_owned();
    match call.and_then(|call| describe_stale_read(call, earlier)) {
        Some(stale) => paragraphs.insert(0, stale),
        None => paragraphs.push(rule()),
    }
    Some(paragraphs)
}

/// Says why a read has missed a write that was confirmed before the read began; `None` if it has missed none.
fn describe_stale_read(read: &Call, earlier: &[Event]) -> Option<String> {
    let returned = read.response.as_ref()?.timestamp.filter(|_| read.request.method == "register.read")?;
    // A new generation has no registers.
    let earlier = earlier.rsplit(|event| event.is_a(Kind::Save, Name::Generation)).next()?;
    let is_write = |at: &usize| {
        Request::of(&earlier[*at]).is_some_and(|it| it.method == "register.write" && it.object == read.request.object)
    };
    let confirmed = |at| Some((Call::attempts(earlier, at).pop()?.response?.timestamp?, at));
    let (written, start) =
        (0..earlier.len()).filter(is_write).filter_map(confirmed).max().filter(|it| it.0 > returned)?;
    let is_copy = |it: &&Event| it.is_a(Kind::Save, Name::RegisterHolds) && it.timestamp() == Some(written);
    let copies = Vec::from_iter(earlier[start..].iter().filter(is_copy));
    let holders = list(&Vec::from_iter(copies.iter().filter_map(|copy| copy.node)));
    Some(format!(
        "This read was stale: it missed {}, although that write had been confirmed. Only {holders} had stored the write, \
         and the read quorum of {} had none of these copies. Two quorums can miss each other unless R + W > N.",
        copy_text(copies.first()?),
        read.node
    ))
}

/// Describes a replica's copy: `'red' with timestamp 3.8000`.
fn copy_text(event: &Event) -> String {
    match (&event.about.value, event.timestamp().map(shown)) {
        (Some(value), Some(timestamp)) => format!("{} with timestamp {timestamp}", quoted(value)),
        _ => "no value".to_owned(),
    }
}
