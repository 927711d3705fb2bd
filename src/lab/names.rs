//! Node names in diagrams and explanations: port numbers, or custom names that match a lecture's slides.

use std::collections::{BTreeMap, BTreeSet};

use super::explain::story::Number;
use super::trace::{CLIENT, Event, parse_ballot};

/// The maximum length of a node name, in characters. In a diagram, a longer name would touch the name of the next lane.
const MAX_CHARS: usize = 12;
/// Set in the lane of one of several proposers. No node ID has this bit; the other bits are the proposer's number.
const PROPOSER: u32 = 1 << 31;
/// Further proposers share the lane [`CLIENT`].
const MAX_PROPOSERS: usize = 6;

/// Whether a lane belongs to a client that acts as a proposer.
#[must_use]
pub const fn is_client(lane: u32) -> bool {
    lane == CLIENT || lane & PROPOSER != 0
}

/// The lanes of the clients that call the acceptors, in the order of their first calls. A lone one has [`CLIENT`].
pub(crate) fn client_lanes(events: &[Event]) -> Vec<u32> {
    let mut lanes = Vec::new();
    for lane in events.iter().filter(|event| event.is_manual_call()).map(|call| call.ballot().map_or(CLIENT, own_lane))
    {
        let lane = if lanes.len() < MAX_PROPOSERS || lanes.contains(&lane) { lane } else { CLIENT };
        if !lanes.contains(&lane) {
            lanes.push(lane);
        }
    }
    if lanes.len() == 1 { vec![CLIENT] } else { lanes }
}

/// The lane, among `lanes`, of the client that sends this ballot.
#[must_use]
pub fn client_lane(lanes: &[u32], ballot: Number) -> u32 {
    Some(own_lane(ballot)).filter(|lane| lanes.contains(lane)).unwrap_or(CLIENT)
}

/// The second number of a ballot identifies its proposer: ballot `2.1` belongs to proposer 1. In a ballot that is a
/// Unix time, the second number is only a fraction of a second, and identifies nobody.
const fn own_lane((round, proposer): Number) -> u32 {
    let is_time = round >= 1_000_000_000 && proposer >= 100;
    if proposer == 0 || is_time { CLIENT } else { PROPOSER | proposer }
}

/// Names for nodes. By default each node is called by its number.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names(BTreeMap<u32, String>);

impl Names {
    /// Gives the nodes the names of a list such as `S1,S2,S3`, in order.
    ///
    /// # Errors
    /// The list does not have one name for each node, or a name is empty, too long or used twice.
    pub fn parse(nodes: &[u32], list: &str) -> Result<Self, String> {
        let names: Vec<&str> = list.split(',').map(str::trim).collect();
        if names.len() != nodes.len() {
            return Err(format!("expected {} comma-separated names, one per node, got {}", nodes.len(), names.len()));
        }
        if names.iter().any(|name| !(1..=MAX_CHARS).contains(&name.chars().count()) || name.contains(char::is_control))
        {
            return Err(format!("a name must have 1 to {MAX_CHARS} printable characters"));
        }
        if names.iter().collect::<BTreeSet<_>>().len() < names.len() {
            return Err("node names must be unique".to_owned());
        }
        Ok(Self(nodes.iter().copied().zip(names.into_iter().map(str::to_owned)).collect()))
    }

    /// The name of a node.
    #[must_use]
    pub fn node(&self, node: u32) -> String {
        match node {
            CLIENT => "Client".to_owned(),
            _ if is_client(node) => format!("P{}", node & !PROPOSER),
            _ => self.owner(node),
        }
    }

    fn owner(&self, node: u32) -> String {
        self.0.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// A ballot with the name of its node: `3.S1`.
    #[must_use]
    pub(crate) fn ballot(&self, (round, node): (u64, u32)) -> String {
        format!("{round}.{}", self.owner(node))
    }

    /// Like [`Names::ballot`], for a ballot string from a trace.
    pub(super) fn relabel(&self, ballot: &str) -> String {
        parse_ballot(ballot).map_or_else(|| ballot.to_owned(), |ballot| self.ballot(ballot))
    }

    /// Replaces the node IDs among the words of a clause.
    pub(super) fn rename(&self, clause: &str) -> String {
        let rename = |word: &str| word.parse().map_or_else(|_| word.to_owned(), |node| self.owner(node));
        Vec::from_iter(clause.split(' ').map(rename)).join(" ")
    }

    /// Formats the nodes' names as a sorted list without duplicates: `8000, 8001 and 8002`. An empty list becomes `no
    /// node`.
    #[must_use]
    pub fn list(&self, nodes: &[u32]) -> String {
        let names: Vec<String> = BTreeSet::from_iter(nodes).into_iter().map(|&node| self.node(node)).collect();
        match names.as_slice() {
            [] => "no node".to_owned(),
            [one] => one.clone(),
            [first @ .., last] => format!("{} and {last}", first.join(", ")),
        }
    }
}
