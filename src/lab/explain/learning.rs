//! Explains what crashes, starts and partitions have meant for a Paxos instance: what the nodes kept, and how they
//! learned the value.

use std::collections::{BTreeMap, BTreeSet};

use super::manual::{describe_outcome, polled};
use super::story::{Story, group_nodes, shown};
use super::{history, list, quoted};
use crate::trace::{Event, Kind, Name, Trace};

/// Explains what the events of `run` have meant for the instance with this history.
pub(super) fn explain(history: &Trace, run: &[Event]) -> Option<Vec<String>> {
    let story = Story::of(history)?;
    let is_acceptor = |event: &&Event| event.node.is_some_and(|node| story.nodes.contains(&node));
    let faults = run.iter().filter(is_acceptor).filter(|event| matches!(event.kind, Kind::Crash | Kind::Start));
    let last_faults = BTreeMap::from_iter(faults.filter_map(|event| Some((event.node?, event.kind == Kind::Start))));
    let kept = last_faults.into_iter().map(|(node, is_up)| {
        let state = story.acceptor(node);
        let kept = match (state.accepted, state.promised) {
            (Some((ballot, value)), _) => format!("the acceptance of {} in {}", quoted(&value), shown(ballot)),
            (None, Some(ballot)) => format!("the promise for {}", shown(ballot)),
            (None, None) if story.has_gap => "any vote".to_owned(),
            (None, None) => String::new(),
        };
        ((is_up, kept), node)
    });
    let sentence = |((is_up, kept), nodes): ((bool, String), Vec<u32>)| match (is_up, list(&nodes)) {
        (true, nodes) if kept.is_empty() => format!("{nodes} started again, with no vote in this instance."),
        (false, nodes) if kept.is_empty() => format!("{nodes} crashed, with no vote in this instance."),
        (true, nodes) => format!("{nodes} started again, and read {kept} from disk."),
        (false, nodes) => format!("{nodes} crashed, but {kept} is on disk, and still counts."),
    };
    let mut sentences = Vec::from_iter(group_nodes(kept).into_iter().map(sentence));
    sentences.extend(describe_polling_in(history, run));
    if let waiting @ [_, ..] = &unaware(history)[..] {
        sentences.push(format!("{} will learn the chosen value by polling a node that can be reached.", list(waiting)));
    }
    let outcome = format!("In instance {}: {}", quoted(&story.instance), describe_outcome(history));
    Some([sentences.join(" "), outcome].into_iter().filter(|paragraph| !paragraph.is_empty()).collect())
}

/// Names the nodes that have learned the value by polling, among the events of `run`.
pub(super) fn describe_polling_in(history: &Trace, run: &[Event]) -> Option<String> {
    describe_polling(history, history.events.iter().position(|it| it.name() == Name::Decided && run.contains(it))?)
}

/// Names the nodes that have learned the value by polling, from the event with the index `from` on.
pub(super) fn describe_polling(history: &Trace, from: usize) -> Option<String> {
    let decisions = Vec::from_iter(polled(&history.events).range(from..).map(|&at| &history.events[at]));
    let value = quoted(decisions.first()?.about.value.as_deref()?);
    let nodes = list(&Vec::from_iter(decisions.iter().filter_map(|event| event.node)));
    Some(format!(
        "{nodes} received no Commit, and learned {value} by polling: every node regularly asks the others what they have \
         accepted and learned."
    ))
}

/// The running nodes that have not learned a value which another running node has.
pub(super) fn unaware(history: &Trace) -> Vec<u32> {
    let nodes = |events: &mut dyn Iterator<Item = &Event>| BTreeSet::from_iter(events.filter_map(|event| event.node));
    let down = nodes(&mut history::context(&history.events).iter());
    let aware = nodes(&mut history.events.iter().filter(|event| matches!(event.name(), Name::Decided | Name::Gap)));
    let is_known =
        history.events.iter().any(|it| it.name() == Name::Decided && it.node.is_some_and(|it| !down.contains(&it)));
    history
        .header
        .nodes
        .iter()
        .copied()
        .filter(|node| is_known && !down.contains(node) && !aware.contains(node))
        .collect()
}
