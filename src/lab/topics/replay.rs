//! Reads the trace of a topic: its relevant events, the nodes' states at each row of its diagram, and its story.

use std::collections::{BTreeMap, BTreeSet};

use super::{Caption, Line, NodeState, Role, Setting, Topic};
use crate::diagram::Picture;
use crate::explain::{list, printable};
use crate::trace::{Event, Kind, Trace};

/// The cluster after one row of a diagram.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Moment {
    /// The state of each running node. A node is missing if the trace has not recorded its state.
    pub states: BTreeMap<u32, NodeState>,
    pub setting: Setting,
    /// The row's caption, if it is one.
    pub caption: Option<Caption>,
}

/// Keeps only the events that belong to a topic. Also adds a caption wherever a node wins an election by timeout,
/// because no message shows such a victory.
pub fn focus(events: &mut Vec<Event>, topic: Topic) {
    let (mut states, mut setting, mut held) = (BTreeMap::<u32, NodeState>::new(), Setting::default(), BTreeSet::new());
    let (mut repeated, mut restarted) = (BTreeSet::new(), BTreeSet::new());
    // A sender keeps resending a message while a gate holds it, so the trace contains duplicates.
    for event in events.iter().filter(|event| event.kind == Kind::Hold) {
        if !held.insert((event.node, event.peer, event.text.clone())) {
            repeated.insert(event.message.clone());
        }
    }
    for event in std::mem::take(events) {
        // A restarted node runs the default election until its peers tell it to use the textbook's election. The events
        // from that period are left out.
        if topic != Topic::Bully || !states.values().any(|state| state.textbook) {
            restarted.clear();
        } else if event.kind == Kind::Start {
            restarted.insert(event.node);
        } else if restarted.contains(&event.node) {
            match NodeState::in_event(&event) {
                Some((_, state)) if state.textbook => _ = restarted.remove(&event.node),
                Some((_, state)) if state.role == Role::Follower => continue,
                None if event.is(Kind::Tell, "Follows") => continue,
                _ => {}
            }
        }
        if event.kind == Kind::Crash {
            states.retain(|node, _| Some(*node) != event.node);
        } else if let Some(caption) = Caption::of(&event) {
            setting = caption.setting;
        } else if let Some((node, state)) = NodeState::in_event(&event) {
            let shown = |state: &NodeState| (state.fields(topic), state.leads(), state.textbook);
            let before = states.insert(node, state.clone());
            if before.as_ref().map(shown) == Some(shown(&state)) {
                continue;
            }
            let wins = state.role == Role::Coordinator && before.is_some_and(|before| before.role != state.role);
            if topic == Topic::Bully && state.textbook && wins {
                let (what, why) = (format!("{node} gets no OK, and wins."), "It reaches no higher node.".to_owned());
                let caption = Caption { topic, what, why, setting: setting.clone() };
                events.push(Event { us: event.us, ..caption.event(Some(node), "wins") });
            }
        } else if !is_relevant(&event, topic) || event.message.is_some() && repeated.contains(&event.message) {
            continue;
        }
        events.push(event);
    }
}

fn is_relevant(event: &Event, topic: Topic) -> bool {
    let name = event.name.as_deref().unwrap_or_default();
    let is_named = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
    event.kind == Kind::Start
        || match topic {
            Topic::Bully if name == "Follows" => event.about.ballot.is_some(),
            Topic::Bully => is_named(&["bully.", "textbook.", "Stands", "Coordinates"]),
            Topic::Board => is_named(&["log.forward", "log.accept", "log.fetch"]),
            Topic::Eventual => is_named(&["eventual.spread", "eventual.tell"]),
            Topic::Log => is_named(&["log.", "Coordinates"]),
            Topic::Quorum => is_named(&["register."]),
            Topic::Mutex => is_named(&["log.forward", "log.answer"]),
        }
}

/// The cluster's state after each row of a trace's diagram.
#[must_use]
pub fn moments(trace: &Trace, picture: &Picture, topic: Topic) -> Vec<Moment> {
    let rows = || picture.rows.iter().enumerate();
    let row_of: BTreeMap<usize, usize> =
        rows().flat_map(|(index, row)| row.events.iter().map(move |&event| (event, index))).collect();
    let captions: BTreeMap<usize, usize> = rows()
        .filter(|(_, row)| trace.events[row.first].kind == Kind::Phase)
        .map(|(at, row)| (row.first, at))
        .collect();
    let mut changes: BTreeMap<usize, Vec<(u32, NodeState)>> = BTreeMap::new();
    for (at, event) in trace.events.iter().enumerate() {
        let Some(change) = NodeState::in_event(event) else { continue };
        let row = if topic == Topic::Mutex {
            // The diagram does not draw replication messages, so a state change is shown in the row of the next
            // caption.
            captions.range(at..).next().map(|(_, row)| row)
        } else {
            // The event that caused a state change may not be drawn. Even so, the change must not appear before the
            // most recent fault.
            let fault = captions.range(..at).rfind(|(first, _)| trace.events[**first].node.is_none());
            row_of.get(&at).max(fault.map(|(_, row)| row)).or(Some(&0))
        };
        changes.entry(row.copied().unwrap_or(usize::MAX)).or_default().push(change);
    }
    let mut moment = Moment::default();
    let moments = rows().map(|(index, row)| {
        moment.states.extend(changes.remove(&index).unwrap_or_default());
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
    let [elections, oks, victories] = ["textbook.election", "textbook.ok", "textbook.won"]
        .map(|name| events.iter().filter(|event| event.is(Kind::Send, name)).count());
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
