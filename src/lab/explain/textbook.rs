//! Explains the textbook's Bully election: who won, with how many messages, and whether two nodes coordinate.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::bully::Cause;

use super::leader::Leadership;
use super::story::group_nodes;
use super::{list, plural};
use crate::trace::{Event, Family, Kind, Name, Trace};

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
    /// The index of the election's first event.
    pub(super) start: usize,
    /// Where each node last started an election.
    stood: BTreeMap<u32, usize>,
    sent: Vec<&'a Event>,
    roles: BTreeMap<u32, Role>,
    /// The nodes that know the result of this election.
    settled: BTreeSet<u32>,
    /// The nodes to which an *I won* is on its way.
    notified: BTreeSet<u32>,
}

impl<'a> Election<'a> {
    /// Reconstructs the last election of the trace; `None` unless it is the textbook's Bully election.
    pub(super) fn last(trace: &'a Trace) -> Option<Self> {
        let mut election = Self::default();
        trace.events.iter().enumerate().for_each(|(at, event)| election.apply_event(at, event));
        (!election.roles.is_empty()).then_some(election)
    }

    fn apply_event(&mut self, at: usize, event: &'a Event) {
        let Some(node) = event.node else { return };
        let peer = event.peer.unwrap_or(node);
        if event.kind == Kind::Send && event.family() == Family::Textbook {
            if self.sent.is_empty() || self.begins_next_election(event, node, peer) {
                self.start = self.stood.remove(&node).unwrap_or(at);
                self.sent.clear();
                self.settled.clear();
            }
            self.sent.push(event);
        }
        match (event.kind, event.name()) {
            (Kind::Send, Name::TextbookWon) => _ = self.notified.insert(peer),
            (Kind::Lose, Name::TextbookWon) => _ = self.notified.remove(&peer),
            (Kind::Receive, Name::TextbookWon) => _ = self.notified.remove(&node),
            _ => {}
        }
        let role = match (event.kind, event.name(), self.roles.get(&node)) {
            (_, Name::Stands, _) if event.transition().is_some_and(|transition| transition.textbook) => {
                self.stood.insert(node, at);
                Role::Candidate
            }
            (Kind::Receive, Name::TextbookOk, Some(Role::Candidate)) => Role::DroppedOut,
            (Kind::Receive, Name::TextbookWon, _) => Role::Settled(peer),
            // The traces of the explorer, and old saved traces, have only the messages.
            (_, Name::Wins, _) | (Kind::Send, Name::TextbookWon, _) => Role::Settled(node),
            (Kind::Send, Name::TextbookElection | Name::TextbookOk, None | Some(Role::Settled(_))) => Role::Candidate,
            (Kind::Crash | Kind::Start, ..) | (_, Name::Withdraws, _) => {
                self.roles.remove(&node);
                return;
            }
            (Kind::Send, Name::BullyElection | Name::BullyCoordinator, Some(_)) => {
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
        if !send.is_a(Kind::Send, Name::TextbookWon) {
            return self.settled.contains(&from) || self.settled.contains(&to);
        }
        let mut own = self.sent.iter().filter(|sent| sent.node == send.node).peekable();
        !self.settled.is_empty()
            && (own.peek().is_none() || own.any(|sent| (sent.name(), sent.peer) == (send.name(), send.peer)))
    }

    fn coordinates(&self, node: u32) -> bool {
        self.roles.get(&node) == Some(&Role::Settled(node))
    }

    /// Whether a node still waits for the result, or no coordinator leads the log.
    pub(super) fn is_waiting(&self, log: &Leadership) -> bool {
        self.roles.values().any(|role| !matches!(role, Role::Settled(node) if self.coordinates(*node)))
            || self.notified.iter().any(|node| self.roles.contains_key(node))
            || log.current().is_none_or(|(_, leader)| !self.coordinates(leader))
    }

    /// Explains the election among `events`, if any, and the resulting roles.
    pub(super) fn describe(&self, events: &[Event], log: &Leadership) -> Vec<String> {
        let outcome = |(role, nodes): (Role, Vec<u32>)| match role {
            Role::Settled(node) if self.coordinates(node) => format!("{node} is the coordinator for {}.", list(&nodes)),
            Role::Settled(node) => format!("The last \"I won\" to reach {} came from {node}.", list(&nodes)),
            Role::Candidate => {
                format!("No OK has reached {}; without one, a node becomes coordinator after a timeout.", list(&nodes))
            }
            Role::DroppedOut => format!("{} dropped out, to wait for \"I won\".", list(&nodes)),
        };
        let groups = group_nodes(self.roles.iter().map(|(&node, &role)| (role, node)));
        let mut paragraphs = describe_steps(events);
        paragraphs.push(Vec::from_iter(groups.into_iter().map(outcome)).join(" "));
        let coordinators = self.roles.keys().filter(|&&node| self.coordinates(node)).count();
        if coordinators > 1 {
            paragraphs.push(format!(
                "There are {coordinators} coordinators: Bully counts no votes, so each side of a partition has its \
                 own. Only one that reaches a majority can commit a write."
            ));
        }
        match log.current().filter(|&(_, leader)| self.coordinates(leader)) {
            Some((round, leader)) => paragraphs.push(format!("{leader} leads the log in epoch {round}.{leader}.")),
            None if log.ended.is_none() => {}
            None => paragraphs.push("No coordinator leads the log yet, which requires a majority.".to_owned()),
        }
        paragraphs
    }
}

fn describe_steps(events: &[Event]) -> Vec<String> {
    let nodes = |kind, name| Vec::from_iter(events.iter().filter(|it| it.is_a(kind, name)).filter_map(|it| it.node));
    let [candidates, responders, announcers] =
        [Name::TextbookElection, Name::TextbookOk, Name::TextbookWon].map(|name| nodes(Kind::Send, name));
    let mut unannounced = nodes(Kind::Tell, Name::Wins);
    unannounced.retain(|node| !announcers.contains(node));
    let causes = events.iter().filter_map(|event| event.transition().filter(|it| it.textbook)?.cause.zip(event.node));
    let starters = group_nodes(causes.filter(|(cause, _)| !matches!(cause, Cause::Challenged(_))));
    let mut steps =
        Vec::from_iter(starters.iter().map(|(why, by)| format!("{} started an election because {why}.", list(by))));
    for (nodes, what) in [
        (&candidates, "sent Election to the higher IDs"),
        (&responders, "responded OK"),
        (&announcers, "received no OK, and sent \"I won\" to the lower IDs"),
        (&unannounced, "received no OK, and has no lower ID to notify"),
    ] {
        steps.extend((!nodes.is_empty()).then(|| format!("{} {what}.", list(nodes))));
    }
    if steps.is_empty() {
        return vec!["No node has started an election since this operation began.".to_owned()];
    }
    let [elections, oks, victories] = [candidates, responders, announcers].map(|senders| senders.len());
    let total = plural(elections + oks + victories, "message was", "messages were");
    vec![
        format!("In the textbook's Bully election, the highest reachable ID wins. {}", steps.join(" ")),
        format!("{total} sent: {elections} Election, {oks} OK and {victories} I won."),
    ]
}
