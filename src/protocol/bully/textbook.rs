//! The Bully algorithm as textbooks teach it: the highest running ID wins. It is a mode of lab nodes.
//!
//! 1. A node that has just recovered, or cannot reach the coordinator, sends *election* to all higher IDs.
//! 2. A receiver responds *ok*, and starts its own election unless it is in one. A node that gets an *ok* drops out and
//!    waits. If no winner appears, it starts again.
//! 3. A node that gets no *ok* in time becomes coordinator, and sends *I won* to all lower IDs.
//!
//! Among n nodes whose highest has crashed, an election that the lowest starts takes n(n-1)/2 *election*, (n-1)(n-2)/2
//! *ok* and n-2 *I won* messages. If the highest survivor starts it, it takes one *election* and n-2 *I won*.
//!
//! # Additions
//!
//! The textbook assumes a failure detector and a reliable network. Here a periodic *alive* names the sender's choice of
//! coordinator. A coordinator that learns of a lower choice starts an election, which repairs a lost *I won* and reunites
//! the sides of a partition. Every message also carries the number of mode switches, and the highest number wins. So a
//! restarted node learns the mode from its peers.
//!
//! # Caveats
//!
//! - No majority is involved, so each side of a partition elects a coordinator. The log stays safe, because a coordinator
//!   leads it only after a majority has promised its epoch.
//! - Under a partial partition the winner may lack a majority that a lower node has. The log may then have no leader.
//! - Even the highest ID waits for the timeout. If it won at once, each *election* still in flight would start another
//!   election, and the message count would depend on the order of delivery.

use super::message::{Message, MessageCounts, TextbookKind as Kind, TextbookMessage, number_of};
use super::transition::{Cause, Change, report_textbook};
use crate::Out;
use crate::quorum::Members;
use crate::types::NodeId;

/// The maximum amount by which one message may raise the count of mode switches. The limit keeps a forged message from
/// exhausting the count.
const MAX_SWITCH_LEAP: u64 = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The node takes no part, because textbook mode is off or the node could not lead the log. To its peers it appears
    /// to have crashed.
    Idle,
    /// The node has sent *election*, and waits for an *ok*.
    Candidate,
    /// The node has received an *ok*, and waits for *I won*.
    DroppedOut,
    Follower(NodeId),
    Coordinator,
}

/// One node's state in the textbook election.
#[derive(Debug, Clone)]
pub(super) struct Textbook {
    id: NodeId,
    /// The node that ranks lowest in both elections, whatever its ID.
    pub(super) zero: Option<NodeId>,
    /// How often the lab's mode was switched; odd while this mode is on.
    switches: u64,
    pub(super) role: Role,
    /// Ticks in this role; for a follower, since the coordinator's last *alive*.
    waited_ticks: u64,
    /// The messages that this node sent in the last election.
    pub(super) sent: MessageCounts,
    /// Whether a scenario fires the timeouts; see [`super::hold`].
    is_held: bool,
    /// The cause of an election that waits for the scenario.
    deferred: Option<Cause>,
}

impl Textbook {
    pub(super) fn new(id: NodeId) -> Self {
        Self {
            id,
            zero: None,
            switches: 0,
            role: Role::Idle,
            waited_ticks: 0,
            sent: MessageCounts::default(),
            is_held: false,
            deferred: None,
        }
    }

    /// Starts an election (step 1), unless this node is idle or already in one.
    pub(super) fn elect(&mut self, cause: Cause, members: &Members, out: &mut Out) {
        if !matches!(self.role, Role::Follower(_) | Role::Coordinator) {
            return;
        }
        if self.deferred.is_none() {
            self.sent = MessageCounts::default();
        }
        if self.is_held && !cause.is_forced() {
            self.deferred.get_or_insert(cause);
        } else {
            self.send_election(cause, members, out);
        }
    }

    fn send_election(&mut self, cause: Cause, members: &Members, out: &mut Out) {
        report_textbook(Change::Stands, Some(cause), out);
        self.enter(Role::Candidate);
        self.sent.election += self.send(Kind::Election, members.iter().filter(|&node| self.is_higher(node)), out);
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: TextbookMessage,
        members: &Members,
        timeout_ticks: u64,
        out: &mut Out,
    ) {
        if message.switches != self.switches || self.role == Role::Idle {
            return;
        }
        match (message.kind, self.role) {
            // Step 2 of the textbook algorithm: an *election* message arrives from a lower ID.
            (Kind::Election, _) if self.is_lower(from) => {
                self.elect(Cause::Challenged(from), members, out);
                self.sent.ok += self.send(Kind::Ok, [from], out);
            }
            (Kind::Ok, Role::Candidate) if self.is_higher(from) => self.enter(Role::DroppedOut),
            (Kind::Won, role) if self.is_higher(from) => {
                if !matches!(role, Role::Candidate | Role::DroppedOut) {
                    self.sent = MessageCounts::default();
                }
                self.enter(Role::Follower(from));
            }
            (Kind::Alive, Role::Follower(coordinator)) if from == coordinator && message.choice == Some(from) => {
                self.waited_ticks = 0;
            }
            // A conflicting *alive* counts only after the timeout, because this node's *I won* may still be in flight
            // until then.
            (Kind::Alive, Role::Coordinator) if self.waited_ticks >= timeout_ticks => {
                if let Some(rival) = message.choice.filter(|&choice| self.is_lower(choice)) {
                    self.sent = MessageCounts::default();
                    self.send_election(Cause::Rival(rival), members, out);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_tick(&mut self, members: &Members, timeout_ticks: u64, out: &mut Out) {
        if self.is_held {
            return;
        }
        self.waited_ticks = self.waited_ticks.saturating_add(1);
        let timeouts = if self.role == Role::DroppedOut { 3 } else { 1 };
        if self.deferred.is_some() || self.role != Role::Coordinator && self.waited_ticks / timeouts >= timeout_ticks {
            self.fire_timeout(members, out);
        }
    }

    pub(super) fn fire_timeout(&mut self, members: &Members, out: &mut Out) {
        if let Some(cause) = self.deferred {
            return self.send_election(cause, members, out);
        }
        match self.role {
            // Step 3 of the textbook algorithm: no *ok* has arrived in time, so the candidate wins.
            Role::Candidate => {
                report_textbook(Change::Wins, None, out);
                self.enter(Role::Coordinator);
                self.sent.won += self.send(Kind::Won, members.iter().filter(|&node| self.is_lower(node)), out);
            }
            Role::DroppedOut => self.send_election(Cause::NoWinner, members, out),
            Role::Follower(coordinator) => {
                self.sent = MessageCounts::default();
                self.send_election(Cause::Silent(coordinator), members, out);
            }
            // The next conflicting *alive* counts.
            Role::Coordinator => self.waited_ticks = u64::MAX,
            Role::Idle => {}
        }
    }

    /// Stops or resumes the timer. Either change resets it.
    pub(super) const fn set_held(&mut self, is_held: bool) {
        if self.is_held != is_held {
            (self.is_held, self.waited_ticks) = (is_held, 0);
        }
    }

    /// Starts an election if the exited peer was the coordinator.
    pub(super) fn disconnected(&mut self, peer: NodeId, members: &Members, out: &mut Out) {
        if self.role == Role::Follower(peer) {
            self.elect(Cause::Exited(peer), members, out);
        }
    }

    /// Takes part in elections only while textbook mode is on and this node could lead the log. On joining it starts an
    /// election, like a node that has just recovered.
    pub(super) fn join_or_leave(&mut self, may_lead: bool, members: &Members, out: &mut Out) {
        if !(self.is_on() && may_lead && members.contains(self.id)) {
            if self.role != Role::Idle {
                report_textbook(Change::Withdraws, None, out);
                self.enter(Role::Idle);
                self.sent = MessageCounts::default();
            }
        } else if self.role == Role::Idle {
            self.send_election(Cause::Joined, members, out);
        }
    }

    /// Sends *alive*, if the mode was ever switched.
    pub(super) fn send_alive(&self, members: &Members, out: &mut Out) {
        if self.switches > 0 {
            self.send(Kind::Alive, members.others(self.id), out);
        }
    }

    pub(super) fn is_higher(&self, node: NodeId) -> bool {
        number_of(node, self.zero) > number_of(self.id, self.zero)
    }

    fn is_lower(&self, node: NodeId) -> bool {
        node != self.id && !self.is_higher(node)
    }

    pub(super) const fn is_on(&self) -> bool {
        self.switches % 2 == 1
    }

    pub(super) fn switch(&mut self, on: bool) {
        self.switches += u64::from(on != self.is_on());
    }

    /// Adopts a peer's mode, if it is newer.
    pub(super) fn learn_mode(&mut self, switches: u64) {
        if switches.saturating_sub(self.switches) <= MAX_SWITCH_LEAP {
            self.switches = self.switches.max(switches);
        }
    }

    const fn enter(&mut self, role: Role) {
        (self.role, self.waited_ticks, self.deferred) = (role, 0, None);
    }

    /// Sends a message of this kind to each receiver, and returns the number of messages sent.
    fn send(&self, kind: Kind, receivers: impl IntoIterator<Item = NodeId>, out: &mut Out) -> u64 {
        let choice = match self.role {
            Role::Candidate | Role::Coordinator => Some(self.id),
            Role::Follower(coordinator) => Some(coordinator),
            Role::Idle | Role::DroppedOut => None,
        };
        let before = out.len();
        for to in receivers {
            out.send(to, Message::Textbook(TextbookMessage { kind, switches: self.switches, choice }));
        }
        (out.len() - before) as u64
    }
}
