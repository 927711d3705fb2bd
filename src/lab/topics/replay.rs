//! Reads the trace of a topic: the nodes' states at each row of its diagram, and its story.

use std::collections::BTreeMap;

use super::focus::is_boundary;
use super::{Caption, Line, NodeState, Setting, Topic};
use crate::diagram::Picture;
use crate::explain::{list, printable};
use crate::trace::{Event, Kind, Name, Trace};

/// The cluster after one row of a diagram.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Moment {
    /// The state of each running node. A node is missing if the trace has not recorded its state.
    pub states: BTreeMap<u32, NodeState>,
    /// The setting of the scenario.
    pub setting: Setting,
    /// The row's caption, if it is one.
    pub caption: Option<Caption>,
}

/// The cluster's state after each row of a trace's diagram.
#[must_use]
pub fn moments(trace: &Trace, picture: &Picture) -> Vec<Moment> {
    let rows = || picture.rows.iter().enumerate();
    let row_of: BTreeMap<usize, usize> =
        rows().flat_map(|(index, row)| row.events.iter().map(move |&event| (event, index))).collect();
    let mut changes: BTreeMap<usize, Vec<_>> = BTreeMap::new();
    // A change whose cause is not drawn waits for the end of its part of the story, or for the caption that reports it.
    let mut deferred = Vec::new();
    let (mut latest, mut boundary) = (0, 0);
    for (at, event) in trace.events.iter().enumerate() {
        let (row, before) = (row_of.get(&at).copied().unwrap_or(0), latest);
        latest = latest.max(row);
        match NodeState::in_event(event) {
            Some(change) if event.peer.is_some() => deferred.push((at, change)),
            Some(change) => changes.entry(row.max(boundary)).or_default().push((at, change)),
            None if is_boundary(event) => {
                changes.entry(if event.node.is_none() { latest } else { before }).or_default().append(&mut deferred);
                boundary = latest;
            }
            None => {}
        }
    }
    changes.entry(latest).or_default().append(&mut deferred);
    let (mut moment, mut newest) = (Moment::default(), BTreeMap::new());
    let moments = rows().map(|(index, row)| {
        for (at, (node, state)) in changes.remove(&index).unwrap_or_default() {
            if newest.get(&node) < Some(&at) {
                newest.insert(node, at);
                moment.states.insert(node, state);
            }
        }
        row.down.iter().for_each(|&lane| _ = moment.states.remove(&picture.nodes[lane]));
        moment.caption = Caption::of(&trace.events[row.first]);
        if let Some(caption) = &moment.caption {
            moment.setting = caption.setting.clone();
        }
        moment.clone()
    });
    moments.collect()
}

/// Counts the messages of the textbook's election, lost ones included: `2 Election, 1 OK and 3 I won`.
#[must_use]
pub fn election_messages(events: &[Event]) -> String {
    let [elections, oks, victories] = [Name::TextbookElection, Name::TextbookOk, Name::TextbookWon]
        .map(|name| events.iter().filter(|event| event.is_a(Kind::Send, name)).count());
    format!("{elections} Election, {oks} OK and {victories} I won")
}

/// Returns the captions of a scenario with their reasons; `None` if the trace is not that of a scenario.
#[must_use]
pub fn explain(trace: &Trace) -> Option<Vec<String>> {
    let captions: Vec<Caption> = trace.events.iter().filter_map(Caption::of).collect();
    let paragraphs = captions.iter().map(|Caption { what, why, .. }| printable(format!("{what} {why}").trim_end()));
    Some([captions.first()?.topic.purpose().to_owned()].into_iter().chain(paragraphs).collect())
}

/// The captions of a scenario. A cluster-wide caption is followed by the nodes' states, if they have changed.
#[must_use]
pub fn narrate(trace: &Trace) -> Vec<String> {
    let (mut lines, mut states, mut printed) = (Vec::new(), BTreeMap::new(), Vec::new());
    for event in &trace.events {
        states.extend(NodeState::in_event(event));
        if event.kind == Kind::Crash {
            states.retain(|node, _| Some(*node) != event.node);
        }
        let Some(caption) = Caption::of(event) else { continue };
        lines.push(caption.what);
        let table = table(&trace.header.nodes, &states, caption.topic);
        if event.node.is_none() && table != printed {
            lines.extend_from_slice(&table);
            printed = table;
        }
    }
    lines
}

/// A line for each group of nodes with the same state.
fn table(nodes: &[u32], states: &BTreeMap<u32, NodeState>, topic: Topic) -> Vec<String> {
    let field = |(name, lines): (&str, Vec<Line>)| {
        // Show only the last entry of a log. That is enough to tell logs apart, and it fits on one line.
        let lines = lines.iter().skip(if name == "log" { lines.len().saturating_sub(1) } else { 0 });
        let texts = lines.map(|Line { key, text, status }| match *status {
            "" => format!("{key} {text}").trim_start().to_owned(),
            _ => format!("… {key} {text}, {status}"),
        });
        let text = Vec::from_iter(texts).join(", ");
        format!("{name} {}", if text.is_empty() { "none" } else { &text })
    };
    let mut groups: Vec<(String, Vec<u32>)> = Vec::new();
    for node in nodes {
        let fields = states.get(node).map(|state| Vec::from_iter(state.fields(topic).into_iter().map(field)));
        let text = fields.map_or_else(|| "down".to_owned(), |fields| fields.join("; "));
        match groups.iter_mut().find(|(known, _)| *known == text) {
            Some((_, group)) => group.push(*node),
            None => groups.push((text, vec![*node])),
        }
    }
    let name = |group: &[u32]| if group == nodes { "all nodes".to_owned() } else { list(group) };
    groups.iter().map(|(text, group)| format!("    {}: {text}", name(group))).collect()
}
