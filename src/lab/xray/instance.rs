//! Determines whether a Paxos instance has a chosen value, can still choose one, or is currently blocked, and why.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use synod_protocol::types::{Ballot, Value};
use synod_protocol::values::shown;

use super::{Cluster, Protocol, Reach, list};

/// The state of a node in one instance.
#[derive(Debug, Clone, Default)]
pub struct Acceptor {
    /// The last proposal that it accepted.
    pub accepted: Option<(Ballot, Value)>,
    /// The value that it knows to be chosen.
    pub decided: Option<Value>,
}

/// The progress of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// A node knows the chosen value.
    Known,
    /// A majority has accepted one ballot, but no responding node has learned the value.
    Chosen,
    /// No value is seen to be chosen, and a node can decide.
    Open,
    /// No value is seen to be chosen, and no node reaches a majority.
    Undecidable,
}

/// The state of an instance, with its reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// The state.
    pub outcome: Outcome,
    /// The state in a sentence.
    pub what: String,
    /// The reason, and what follows.
    pub why: String,
}

pub(super) fn verdict(cluster: &Cluster) -> Verdict {
    verdict_if_learned(cluster).or_else(|| verdict_if_chosen(cluster)).unwrap_or_else(|| undecided_verdict(cluster))
}

fn verdict_if_learned(cluster: &Cluster) -> Option<Verdict> {
    let mut values = cluster.up.values().filter_map(|node| node.acceptor.decided.as_ref());
    let first = values.next()?;
    let value = shown(first);
    if let Some(other) = values.find(|other| *other != first) {
        let what = format!("The nodes disagree: some have learned '{value}', and some '{}'.", shown(other));
        return Some(Verdict { outcome: Outcome::Known, what, why: "A client has broken a rule of Paxos.".to_owned() });
    }
    let learners: Vec<u32> =
        cluster.up.iter().filter(|(_, up)| up.acceptor.decided.is_some()).map(|(id, _)| *id).collect();
    let who = if learners.len() == cluster.founders.len() { "every acceptor".to_owned() } else { list(&learners) };
    let why = format!("It has been learned by {who}. A proposer that follows the rules cannot change it.");
    Some(Verdict { outcome: Outcome::Known, what: format!("'{value}' is chosen."), why })
}

fn verdict_if_chosen(cluster: &Cluster) -> Option<Verdict> {
    let (ballot, (value, nodes)) =
        proposals(cluster).into_iter().find(|(_, (_, nodes))| nodes.len() >= majority(cluster))?;
    let value = shown(value);
    Some(Verdict {
        outcome: Outcome::Chosen,
        what: format!("'{value}' is chosen, but no reachable node has learned it yet."),
        why: format!(
            "A majority accepted it in ballot {ballot}: {}. Every other majority intersects this one, so every later \
             ballot must propose '{value}'.",
            list(&nodes)
        ),
    })
}

fn undecided_verdict(cluster: &Cluster) -> Verdict {
    let reaches: Vec<Reach> =
        cluster.founders.iter().filter_map(|&node| cluster.reach(Protocol::Paxos, node)).collect();
    let unseen: Vec<u32> =
        cluster.founders.iter().copied().filter(|&node| !cluster.can_vote(Protocol::Paxos, node)).collect();
    let proposals = proposals(cluster);
    let mut why: Vec<String> = Vec::new();
    for (ballot, (value, nodes)) in &proposals {
        why.push(format!("{} accepted {} in {ballot}.", list(nodes), quoted(cluster, value)));
    }
    // Once a value is chosen, all higher ballots carry that value. So if any value is already chosen, it is the value
    // of the highest ballot. The deciding votes may be invisible, because they are on unreachable nodes or a later
    // ballot has replaced them.
    let highest = proposals.values().next_back().map(|(value, _)| *value);
    let holders = proposals.values().rev().take_while(|(value, _)| Some(*value) == highest);
    let may_be_chosen = holders.map(|(_, nodes)| nodes.len()).sum::<usize>() + unseen.len() >= majority(cluster);
    if may_be_chosen && !unseen.is_empty() {
        why.push(format!("A value may already be chosen: the acceptor state of {} is unknown.", list(&unseen)));
    }
    let next: BTreeSet<String> = reaches.iter().flat_map(|reach| next_values(cluster, reach)).collect();
    let next = Vec::from_iter(next);
    why.push(match &next[..] {
        [] => {
            let most = reaches.iter().map(|reach| reach.voters.len()).max().unwrap_or(0);
            format!("A ballot needs {} acceptors, and no proposer reaches more than {most}.", majority(cluster))
        }
        [_] if proposals.is_empty() => "The next proposer is free to propose its own value.".to_owned(),
        [only] => format!("The next proposer will propose {only}, whichever majority responds."),
        _ => format!("The next proposer will propose {}, depending on which majority responds.", next.join(" or ")),
    });
    let (outcome, what) = match (next.is_empty(), may_be_chosen) {
        (true, _) => (Outcome::Undecidable, "No value can be chosen now."),
        (false, true) => (Outcome::Open, "No value is known to be chosen."),
        (false, false) => (Outcome::Open, "No value is chosen yet."),
    };
    Verdict { outcome, what: what.to_owned(), why: why.join(" ") }
}

/// The values that a node might propose in a new ballot. Each majority that the node can reach contributes the value of
/// its highest accepted ballot, or the node's own value if that majority has accepted nothing.
fn next_values(cluster: &Cluster, reach: &Reach) -> Vec<String> {
    let voters = reach.voters.iter().filter_map(|node| cluster.up.get(node));
    let mut accepted: Vec<_> = voters.map(|node| node.acceptor.accepted.as_ref()).collect();
    accepted.sort_by_key(|proposal| proposal.map(|(ballot, _)| *ballot));
    // A proposal can be the highest in a majority only if enough other acceptors have accepted nothing higher. So skip
    // the lowest proposals.
    let highest = accepted.into_iter().skip(reach.needs - 1);
    highest.map(|one| one.map_or_else(|| "its own value".to_owned(), |(_, value)| quoted(cluster, value))).collect()
}

/// Formats a value for a sentence. Adds its XML-RPC form if another accepted value would otherwise look the same.
fn quoted(cluster: &Cluster, value: &Value) -> String {
    let text = shown(value);
    let has_lookalike = proposals(cluster).values().any(|(other, _)| *other != value && shown(other) == text);
    if has_lookalike { format!("'{text}' ({})", value.as_str()) } else { format!("'{text}'") }
}

/// The accepted proposals, each with its acceptors.
fn proposals(cluster: &Cluster) -> BTreeMap<Ballot, (&Value, Vec<u32>)> {
    let mut proposals = BTreeMap::new();
    for (id, node) in &cluster.up {
        if let Some((ballot, value)) = &node.acceptor.accepted {
            proposals.entry(*ballot).or_insert_with(|| (value, Vec::new())).1.push(*id);
        }
    }
    proposals
}

fn majority(cluster: &Cluster) -> usize {
    cluster.founders.len() / 2 + 1
}
