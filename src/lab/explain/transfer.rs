//! Explains a transaction of two-phase commit.

use super::story::group_nodes;
use super::{list, printable};
use crate::trace::{Detail, Event, Kind, Name};

/// Explains the messages of one transaction.
pub(super) fn explain(events: &[Event]) -> Option<Vec<String>> {
    let (node, id) = events.iter().find_map(|event| event.node.zip(event.transaction().map(printable)))?;
    let own = |kind, name| events.iter().filter(move |event| event.node == Some(node) && event.is_a(kind, name));
    let peers = |kind, name| Vec::from_iter(own(kind, name).filter_map(|event| event.peer));
    let votes = group_nodes(own(Kind::Receive, Name::TpcVote).filter_map(|vote| match vote.detail() {
        Detail::TpcVote { refusal, .. } => Some((refusal, vote.peer?)),
        _ => None,
    }));
    let mut first = format!(
        "Transaction {id} used two-phase commit. Phase 1: the coordinator {node} sent Prepare to {}.",
        list(&peers(Kind::Send, Name::TpcPrepare))
    );
    for (refusal, nodes) in &votes {
        let vote = refusal.map_or_else(|| "yes".to_owned(), |why| format!("no, {}", printable(why)));
        first.push_str(&format!(" {} voted {vote}.", list(nodes)));
    }
    let committed = peers(Kind::Send, Name::TpcCommit);
    let second = if !committed.is_empty() {
        format!(
            "Phase 2: all votes were yes, so {node} persisted the decision and sent Commit to {}; {} acknowledged it.",
            list(&committed),
            list(&peers(Kind::Receive, Name::TpcAcknowledge))
        )
    } else if votes.keys().any(Option::is_some) || own(Kind::Send, Name::TpcAbort).next().is_some() {
        format!("Phase 2: without a yes from every participant, {node} aborted. Nothing was moved.")
    } else {
        format!("{node} has sent no decision yet.")
    };
    let rule = "A coordinator votes on its own accounts without a message. A participant that votes yes keeps its \
                account locked until it learns the decision, even if the coordinator crashes.";
    Some(vec![first, second, rule.to_owned()])
}
