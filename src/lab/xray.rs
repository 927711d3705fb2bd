//! The quorum x-ray: which nodes can currently reach a quorum, and which single crash would prevent that.
//!
//! It is a pure function of the observed state of all nodes, so it can show what no single node knows: for example, that
//! a value is chosen before any node has learned it.
//!
//! No protocol here relays votes. So a node can make progress only if it exchanges messages directly with a quorum,
//! itself included. Being on the larger side of a partition is not enough.
//!
//! # Caveats
//!
//! A link that delays, holds or loses only some messages counts as intact. The nodes do not respond at the same instant,
//! so the result may be out of date while a ballot is in progress.

mod instance;
mod progress;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

pub use self::instance::{Acceptor, Outcome, Verdict};
pub use self::progress::Progress;
use super::explain::list;

/// A protocol that needs a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// Single-decree Paxos: a majority of the acceptors.
    Paxos,
    /// The replicated log, which needs a majority of the members. For this protocol, a node counts as able to decide if
    /// it could become the leader.
    Log,
    /// The registers: a read quorum and a write quorum of the acceptors.
    Registers,
}

impl Protocol {
    /// All protocols.
    pub const ALL: [Self; 3] = [Self::Paxos, Self::Log, Self::Registers];

    /// The display name.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Paxos => "Paxos",
            Self::Log => "Log",
            Self::Registers => "Registers",
        }
    }
}

/// An observer's view of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Cluster {
    /// The current acceptors: the voters of Paxos and of the registers.
    pub founders: BTreeSet<u32>,
    /// The voters of the log.
    pub members: BTreeSet<u32>,
    /// The responding nodes.
    pub up: BTreeMap<u32, Node>,
    /// The links that lose all messages: sender and receiver.
    pub cut: BTreeSet<(u32, u32)>,
}

/// A responding node.
#[derive(Debug, Clone, Default)]
pub struct Node {
    /// The node's state in the examined instance.
    pub acceptor: Acceptor,
    /// The protocols in which the node does not vote, because it may have lost its state for them.
    pub abstains: BTreeSet<Protocol>,
    /// The larger of its read and write quorums; `None` for a majority.
    pub register_quorum: Option<usize>,
}

/// The availability of one protocol on one side of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The protocol.
    pub protocol: Protocol,
    /// The nodes that reach a quorum.
    pub deciders: Vec<u32>,
    /// The single points of failure: if any one of these nodes crashes, no node on this side reaches a quorum.
    pub critical: Vec<u32>,
    /// The finding as a sentence.
    pub text: String,
}

/// One side of a partition: nodes that are up and connected, directly or through each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Side {
    /// The nodes, ascending.
    pub nodes: Vec<u32>,
    /// One finding for each of [`Protocol::ALL`].
    pub findings: Vec<Finding>,
}

/// The whole result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Xray {
    /// The sides of the partition, sorted by their lowest node ID. Without a partition there is one side.
    pub sides: Vec<Side>,
    /// The nodes that do not respond.
    pub down: Vec<u32>,
    /// The state of the instance.
    pub instance: Verdict,
}

impl Cluster {
    /// Examines the cluster.
    #[must_use]
    pub fn xray(&self) -> Xray {
        let side =
            |nodes: Vec<u32>| Side { findings: Protocol::ALL.map(|one| self.finding(one, &nodes)).into(), nodes };
        Xray {
            sides: self.sides().into_iter().map(side).collect(),
            down: self.nodes().filter(|node| !self.up.contains_key(node)).collect(),
            instance: instance::verdict(self),
        }
    }

    /// The acceptors and the members, ascending.
    pub fn nodes(&self) -> impl Iterator<Item = u32> {
        self.founders.union(&self.members).copied()
    }

    /// Whether a request and its response can pass between two nodes.
    #[must_use]
    pub fn is_linked(&self, one: u32, other: u32) -> bool {
        !self.cut.contains(&(one, other)) && !self.cut.contains(&(other, one))
    }

    fn sides(&self) -> Vec<Vec<u32>> {
        let mut sides: Vec<Vec<u32>> = Vec::new();
        for node in self.nodes().filter(|node| self.up.contains_key(node)) {
            let linked = sides.extract_if(.., |side| side.iter().any(|&other| self.is_linked(node, other)));
            let mut joined: Vec<u32> = linked.flatten().chain([node]).collect();
            joined.sort_unstable();
            sides.push(joined);
        }
        sides.sort();
        sides
    }

    fn voters(&self, protocol: Protocol) -> &BTreeSet<u32> {
        if protocol == Protocol::Log { &self.members } else { &self.founders }
    }

    fn can_vote(&self, protocol: Protocol, node: u32) -> bool {
        self.voters(protocol).contains(&node) && self.up.get(&node).is_some_and(|up| !up.abstains.contains(&protocol))
    }

    /// The voters that a node can reach and its quorum size; `None` if the node does not vote.
    fn reach(&self, protocol: Protocol, node: u32) -> Option<Reach> {
        let all = self.voters(protocol);
        let voters = all.iter().copied().filter(|&other| self.can_vote(protocol, other) && self.is_linked(node, other));
        let own = self.up.get(&node)?.register_quorum.filter(|_| protocol == Protocol::Registers);
        let needs = own.unwrap_or(all.len() / 2 + 1);
        self.can_vote(protocol, node).then(|| Reach { node, voters: voters.collect(), needs })
    }

    fn finding(&self, protocol: Protocol, side: &[u32]) -> Finding {
        let (able, unable): (Vec<Reach>, Vec<Reach>) =
            side.iter().filter_map(|&node| self.reach(protocol, node)).partition(Reach::is_quorum);
        let deciders: Vec<u32> = able.iter().map(|reach| reach.node).collect();
        let is_critical = |node: &u32| !able.is_empty() && able.iter().all(|reach| reach.depends_on(*node));
        let critical: Vec<u32> = side.iter().copied().filter(is_critical).collect();
        let verb = match protocol {
            Protocol::Paxos => "choose a value",
            Protocol::Log => "lead",
            Protocol::Registers => "read and write",
        };
        let who = match deciders.len() {
            0 => "No node".to_owned(),
            all @ 2.. if all == side.len() => "Each node".to_owned(),
            _ => list(&deciders),
        };
        let best = if able.is_empty() { &unable } else { &able }.iter().max_by_key(|reach| reach.voters.len());
        let voters = self.voters(protocol).len();
        let votes = match best {
            Some(best) => format!("{} of {voters} voters reachable, {} needed", best.voters.len(), best.needs),
            None => "there is no voter here".to_owned(),
        };
        let risk = match critical.len() {
            0 if able.is_empty() => String::new(),
            0 => match able.iter().map(|reach| reach.voters.len() - reach.needs).min() {
                Some(spare @ 2..) => format!(" Tolerates any {spare} crashes."),
                _ => " Tolerates any single crash.".to_owned(),
            },
            1 => format!(" Does not tolerate a crash of {}.", list(&critical)),
            _ => format!(" Does not tolerate a crash of any one of {}.", list(&critical)),
        };
        Finding { protocol, deciders, critical, text: format!("{who} can {verb}: {votes}.{risk}") }
    }
}

impl Xray {
    /// The heading of one of the sides.
    #[must_use]
    pub fn heading(&self, side: &Side) -> String {
        format!("{} {}", if self.sides.len() > 1 { "Partition:" } else { "Up:" }, list(&side.nodes))
    }
}

/// The voters with which a node exchanges messages.
struct Reach {
    node: u32,
    voters: Vec<u32>,
    needs: usize,
}

impl Reach {
    fn is_quorum(&self) -> bool {
        self.voters.len() >= self.needs
    }

    fn depends_on(&self, node: u32) -> bool {
        node == self.node || (self.voters.len() == self.needs && self.voters.contains(&node))
    }
}
