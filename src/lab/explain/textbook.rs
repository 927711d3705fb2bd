//! Explains the textbook's Bully election: who won, with how many messages, and whether two nodes coordinate.

use std::collections::{BTreeMap, BTreeSet};

use super::story::group_nodes;
use super::{list, plural};
use crate::trace::{Event, Kind, Trace};

/// A node's role, as its messages show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    /// The node has settled on the given coordinator, which may be the node itself.
    Settled(u32),
    Candidate,
    DroppedOut,
}

/// The messages sent in the last election, and the roles of the running nodes after it.
#[derive(Default)]
pub(super) struct Election<'a> {
    sent: Vec<&'a Event>,
    roles: BTreeMap<u32, Role>,
    /// The nodes that know the result of this election.
    settled: BTreeSet<u32>,
}

impl<'a> Election<'a> {
    /// Reconstructs the last election of the trace; `None` unless it is the textbook's Bully election.
    pub(super) fn last(trace: &'a Trace) -> Option<Self> {
        let mut election = Self::default();
        trace.events.iter().for_each(|event| election.apply_event(event));
        (!election.sent.is_empty()).then_some(election)
    }

    fn apply_event(&mut self, event: &'a Event) {
        let Some(node) = event.node else { return };
        let (name, peer) = (event.name.as_deref().unwrap_or_default(), event.peer.unwrap_or(node));
        if event.kind == Kind::Send && name.starts_with("textbook.") {
            if self.begins_next_election(event, node, peer) {
                self.sent.clear();
                self.settled.clear();
            }
            self.sent.push(event);
        }
        let role = match (event.kind, name, self.roles.get(&node)) {
            (Kind::Send, "textbook.election", _) | (Kind::Send, "textbook.ok", None | Some(Role::Settled(_))) => {
                Role::Candidate
            }
            (Kind::Receive, "textbook.ok", Some(Role::Candidate)) => Role::DroppedOut,
            (Kind::Send, "textbook.won", _) => Role::Settled(node),
            (Kind::Receive, "textbook.won", _) => Role::Settled(peer),
            (Kind::Crash | Kind::Start, ..) => {
                self.roles.remove(&node);
                return;
            }
            (Kind::Send, "bully.election" | "bully.coordinator", Some(_)) => {
                *self = Self::default();
                return;
            }
            _ => return,
        };
        self.settled.extend(matches!(role, Role::Settled(_)).then_some(node));
        self.roles.insert(node, role);
    }

    /// Whether a message begins the next election. An *I won* message can begin an election, because the node with the
    /// highest ID announces its victory without sending anything else first.
    fn begins_next_election(&self, send: &Event, from: u32, to: u32) -> bool {
        if !send.is(Kind::Send, "textbook.won") {
            return self.settled.contains(&from) || self.settled.contains(&to);
        }
        let mut own = self.sent.iter().filter(|sent| sent.node == send.node).peekable();
        !self.settled.is_empty()
            && (own.peek().is_none() || own.any(|sent| (&sent.name, sent.peer) == (&send.name, send.peer)))
    }

    /// Whether any node still waits for the result.
    pub(super) fn is_open(&self) -> bool {
        self.roles.values().any(|role| !matches!(role, Role::Settled(_)))
    }

    pub(super) fn explain(&self) -> Vec<String> {
        let senders = |name| {
            Vec::from_iter(self.sent.iter().filter(|sent| sent.is(Kind::Send, name)).filter_map(|sent| sent.node))
        };
        let [candidates, responders, winners] = ["textbook.election", "textbook.ok", "textbook.won"].map(senders);
        let mut steps = vec!["In the textbook's Bully election, the highest reachable ID wins.".to_owned()];
        for (nodes, what) in [
            (&candidates, "sent Election to the higher IDs"),
            (&responders, "responded OK"),
            (&winners, "received no OK, and sent \"I won\" to the lower IDs"),
        ] {
            steps.extend((!nodes.is_empty()).then(|| format!("{} {what}.", list(nodes))));
        }
        let count = format!(
            "{} sent: {} Election, {} OK and {} I won.",
            plural(self.sent.len(), "message was", "messages were"),
            candidates.len(),
            responders.len(),
            winners.len()
        );
        let outcome = |(role, nodes): (Role, Vec<u32>)| match role {
            Role::Settled(coordinator) => format!("{coordinator} is the coordinator for {}.", list(&nodes)),
            Role::Candidate => {
                format!("No OK has reached {}; without one, a node becomes coordinator after a timeout.", list(&nodes))
            }
            Role::DroppedOut => format!("{} dropped out, to wait for \"I won\".", list(&nodes)),
        };
        let groups = group_nodes(self.roles.iter().map(|(&node, &role)| (role, node)));
        let mut paragraphs = vec![steps.join(" "), count, Vec::from_iter(groups.into_iter().map(outcome)).join(" ")];
        let coordinators = self.roles.iter().filter(|&(&node, &role)| role == Role::Settled(node)).count();
        if coordinators > 1 {
            paragraphs.push(format!(
                "There are {coordinators} coordinators: Bully counts no votes, so each side of a partition has its \
                 own. Only one that reaches a majority can commit a write."
            ));
        }
        paragraphs
    }
}
