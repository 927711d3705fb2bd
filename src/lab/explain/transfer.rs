//! Explains a transaction of two-phase commit.

use super::story::group_nodes;
use super::{list, printable};
use crate::trace::{Event, Kind};

/// The transaction ID of a message, and the rest of its note.
fn split_note(event: &Event) -> Option<(&str, &str)> {
    let note = event.name.as_ref().filter(|name| name.starts_with("tpc.")).and(event.about.note.as_deref())?;
    Some(note.split_once(": ").unwrap_or((note, "")))
}

/// The messages of the last transaction.
pub(super) fn select(events: &[Event]) -> Vec<Event> {
    let id = |event| split_note(event).map(|(id, _)| id);
    let last = events.iter().rfind(|event| event.is(Kind::Send, "tpc.prepare")).and_then(id);
    events.iter().filter(|&event| last.is_some() && id(event) == last).cloned().collect()
}

/// Explains the messages of one transaction.
pub(super) fn explain(events: &[Event]) -> Option<Vec<String>> {
    let (node, (id, _)) = (events.first()?.node?, split_note(events.first()?)?);
    let own = |kind, name| events.iter().filter(move |event| event.node == Some(node) && event.is(kind, name));
    let peers = |kind, name| Vec::from_iter(own(kind, name).filter_map(|event| event.peer));
    let votes = group_nodes(own(Kind::Receive, "tpc.vote").filter_map(|vote| Some((split_note(vote)?.1, vote.peer?))));
    let mut first = format!(
        "Transaction {id} used two-phase commit. Phase 1: the coordinator {node} sent Prepare to {}.",
        list(&peers(Kind::Send, "tpc.prepare"))
    );
    first.extend(votes.iter().map(|(vote, nodes)| format!(" {} voted {}.", list(nodes), printable(vote))));
    let committed = peers(Kind::Send, "tpc.commit");
    let second = if !committed.is_empty() {
        format!(
            "Phase 2: all votes were yes, so {node} persisted the decision and sent Commit to {}; {} acknowledged it.",
            list(&committed),
            list(&peers(Kind::Receive, "tpc.acknowledge"))
        )
    } else if votes.keys().any(|&vote| vote != "yes") || own(Kind::Send, "tpc.abort").next().is_some() {
        format!("Phase 2: without a yes from every participant, {node} aborted. Nothing was moved.")
    } else {
        format!("{node} has sent no decision yet.")
    };
    let rule = "A coordinator votes on its own accounts without a message. A participant that votes yes keeps its \
                account locked until it learns the decision, even if the coordinator crashes.";
    Some(vec![first, second, rule.to_owned()])
}
