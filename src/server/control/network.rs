//! Changes and lists the link faults of a whole lab. The links of a node that is down are reached through another node.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::{DeserializeOwned, IgnoredAny};
use synod_protocol::types::NodeId;

use super::{Error, Nodes, call_all};
use crate::api::{Healed, LinkRow};
use crate::rpc::client::CallError;

/// How long a fault lasts unless it is healed.
pub const TTL_MS: u32 = 600_000;

/// A directed link: sender and receiver.
pub(crate) type Link = (NodeId, NodeId);

/// A change to links.
#[derive(Debug, Clone, Copy)]
pub enum Change {
    /// Drops all messages.
    Cut,
    /// Delays each message.
    Delay {
        /// The delay.
        ms: u32,
    },
    /// Drops some messages.
    Drop {
        /// The share of the messages.
        percent: u32,
    },
    /// Removes the faults.
    Heal,
}

/// Applies a change to links. Returns a warning for each sender that is down and will start without the fault.
pub fn change(nodes: &impl Nodes, links: &[Link], change: Change) -> Result<Vec<String>, Error> {
    let mut skipped = BTreeSet::new();
    for &(from, to) in links {
        let (method, params) = match change {
            Change::Cut => ("lab.link.cut", vec![to.number(), TTL_MS]),
            Change::Delay { ms } => ("lab.link.delay", vec![to.number(), ms, TTL_MS]),
            Change::Drop { percent } => ("lab.link.drop", vec![to.number(), percent, TTL_MS]),
            Change::Heal => ("lab.link.heal", vec![to.number()]),
        };
        if call_for::<IgnoredAny>(nodes, from, method, params)?.is_none() && !matches!(change, Change::Heal) {
            skipped.insert(from);
        }
    }
    let warning = |node| format!("Node {node} is down; it will start with no faults on its outgoing links.");
    Ok(skipped.into_iter().map(warning).collect())
}

/// Cuts the links between groups, and then heals those within each. A link that stays cut is never open meanwhile.
pub fn partition(nodes: &impl Nodes, groups: &[Vec<NodeId>]) -> Result<Vec<String>, Error> {
    let warnings = change(nodes, &between(groups), Change::Cut)?;
    for group in groups {
        change(nodes, &between(&Vec::from_iter(group.iter().map(|&node| vec![node]))), Change::Heal)?;
    }
    Ok(warnings)
}

/// The links between different groups, in both directions.
#[must_use]
pub(crate) fn between(groups: &[Vec<NodeId>]) -> Vec<Link> {
    let nodes = || groups.iter().enumerate().flat_map(|(at, group)| group.iter().map(move |&node| (at, node)));
    let links_of = |(own, from)| nodes().filter(move |&(at, to)| at != own && to != from).map(move |to| (from, to.1));
    nodes().flat_map(links_of).collect()
}

/// The faulty links from one node, which may be down.
pub fn faults_of(nodes: &impl Nodes, from: NodeId) -> Result<Vec<LinkRow>, Error> {
    call_for(nodes, from, "lab.link.list", Vec::new()).map(Option::unwrap_or_default)
}

/// Heals all links, and returns how many were faulty.
pub fn heal(nodes: &impl Nodes) -> Result<u64, Error> {
    let up: BTreeMap<NodeId, Healed> = call_all(nodes, "lab.link.heal", &())?;
    let mut links = Vec::new();
    for from in nodes.all().into_iter().filter(|node| !up.contains_key(node)) {
        links.extend(faults_of(nodes, from)?.iter().map(|row| (from, row.to)));
    }
    change(nodes, &links, Change::Heal)?;
    Ok(up.values().map(|node| node.healed).sum::<u64>() + links.len() as u64)
}

/// Calls a method at the sender `from`, or else at another node on its behalf. `None` means that no other node has
/// access to its links, because it was started by hand.
fn call_for<T: DeserializeOwned>(
    nodes: &impl Nodes,
    from: NodeId,
    method: &str,
    mut params: Vec<u32>,
) -> Result<Option<T>, Error> {
    match nodes.call(from, method, &params) {
        Err(CallError::Unreachable(_)) => params.push(from.number()),
        result => return result.map(Some).map_err(|error| Error::Call(from, error)),
    }
    let mut result = Err(Error::Unavailable("unavailable: no node is up; start one; nothing was done".to_owned()));
    for via in nodes.all() {
        match nodes.call(via, method, &params) {
            Ok(response) => return Ok(Some(response)),
            Err(CallError::Unreachable(_)) => {}
            Err(CallError::Fault(_)) => result = Ok(None),
            Err(error) => return Err(Error::Call(via, error)),
        }
    }
    result
}
