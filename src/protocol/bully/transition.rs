//! The changes of role that the election reports to its driver, their causes, and their form in a trace.

use std::fmt;

use super::{Bully, Phase};
use crate::description::Description;
use crate::types::{Ballot, NodeId};
use crate::{Event, Out};

/// A change of a node's role. It is reported before the messages that it causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Transition {
    /// How the node's role changes.
    pub change: Change,
    /// The epoch that the node enters or leaves.
    pub epoch: Option<Ballot>,
    /// `None` if the change has only one ordinary cause, and in old saved traces.
    pub cause: Option<Cause>,
    /// Whether this is a step of the textbook election, which has no epochs.
    pub textbook: bool,
}

/// A change of a node's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// A follower has lost its leader.
    Looks,
    /// The node starts an election.
    Stands,
    /// The node follows a coordinator.
    Follows,
    /// A majority has promised the node's epoch.
    Coordinates,
    /// The node stops being the coordinator.
    StepsDown,
    /// A textbook candidate has received no *ok*.
    Wins,
    /// The node stops taking part in textbook elections.
    Withdraws,
}

/// The reason for a [`Change`]. It is displayed as a clause that can follow "because", for one node or several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "each variant has its sentence below")]
pub enum Cause {
    Exited(NodeId),
    Silent(NodeId),
    Resigned(NodeId),
    Challenged(NodeId),
    Rival(NodeId),
    Requested,
    NoLeader,
    Outranks,
    Joined,
    NoWinner,
    NoMajority,
    Superseded,
    Removed,
    Unfit,
    Transferred,
    Restarted,
}

// Trace files contain these names and clauses, so a change of wording makes `decode` miss the causes in older files.

const TEXTBOOK: &str = "textbook";

const NAMES: [(Change, &str); 7] = [
    (Change::Looks, "Looks"),
    (Change::Stands, "Stands"),
    (Change::Follows, "Follows"),
    (Change::Coordinates, "Coordinates"),
    (Change::StepsDown, "StepsDown"),
    (Change::Wins, "Wins"),
    (Change::Withdraws, "Withdraws"),
];

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(node) => write!(f, "the connection to {node} closed"),
            Self::Silent(node) => write!(f, "the heartbeats of {node} stopped arriving"),
            Self::Resigned(node) => write!(f, "{node} resigned"),
            Self::Challenged(node) => write!(f, "the candidate {node} ranks lower"),
            Self::Rival(node) => write!(f, "the rival {node} has a lower ID"),
            Self::Requested => f.write_str("a client requested an election"),
            Self::Restarted => f.write_str("the lab was restarted"),
            Self::NoLeader => f.write_str("no leader was known"),
            Self::Outranks => f.write_str("the leader ranks lower"),
            Self::Joined => f.write_str("a node does so when it recovers or adopts these rules"),
            Self::NoWinner => f.write_str("no winner was announced"),
            Self::NoMajority => f.write_str("no majority was reachable"),
            Self::Superseded => f.write_str("the epoch was superseded"),
            Self::Removed => f.write_str("the leader was removed from the cluster"),
            Self::Unfit => f.write_str("its log or disk did not allow it to lead"),
            Self::Transferred => f.write_str("leadership was transferred"),
        }
    }
}

impl Cause {
    /// Whether a user's command has started the election.
    #[must_use]
    pub const fn is_forced(self) -> bool {
        matches!(self, Self::Requested | Self::Restarted)
    }

    fn decode(clause: &str) -> Option<Self> {
        use Cause::*;
        let node = clause.split(' ').find_map(|word| word.parse::<NodeId>().ok());
        let with_node = [Exited, Silent, Resigned, Challenged, Rival].into_iter().filter_map(|cause| node.map(cause));
        let plain = [
            Requested,
            NoLeader,
            Outranks,
            Joined,
            NoWinner,
            NoMajority,
            Superseded,
            Removed,
            Unfit,
            Transferred,
            Restarted,
        ];
        with_node.chain(plain).find(|cause| cause.to_string() == clause)
    }
}

impl Transition {
    pub(crate) fn about(&self) -> Description {
        let name = NAMES.iter().find(|(change, _)| *change == self.change).map_or("", |(_, name)| name);
        let note = match (self.textbook, self.cause) {
            (true, Some(cause)) => Some(format!("{TEXTBOOK}, {cause}").into()),
            (true, None) => Some(TEXTBOOK.into()),
            (false, cause) => cause.map(|cause| cause.to_string().into()),
        };
        Description { note, ..Description::new(name, self.epoch) }
    }

    /// Reads a transition from a trace event; `None` if the name is not that of a transition.
    #[must_use]
    pub fn decode(name: &str, epoch: Option<Ballot>, note: &str) -> Option<Self> {
        let &(change, _) = NAMES.iter().find(|(_, known)| *known == name)?;
        let clause = note.strip_prefix(TEXTBOOK).map(|rest| rest.trim_start_matches(", "));
        Some(Self { change, epoch, cause: Cause::decode(clause.unwrap_or(note)), textbook: clause.is_some() })
    }
}

pub(super) fn report(change: Change, epoch: Option<Ballot>, cause: Option<Cause>, out: &mut Out) {
    out.notify(Event::Election(Transition { change, epoch, cause, textbook: false }));
}

pub(super) fn report_textbook(change: Change, cause: Option<Cause>, out: &mut Out) {
    out.notify(Event::Election(Transition { change, epoch: None, cause, textbook: true }));
}

/// State that only the reports use. It never influences the election.
#[derive(Debug, Clone, Default)]
pub(super) struct Reports {
    /// Whether the current phase was reported as [`Change::Follows`].
    pub(super) follows: bool,
    /// The last epoch whose leader this node has lost.
    lost: Option<Ballot>,
    /// Whether the log's last campaign began with a leadership transfer instead of a victory.
    pub(super) is_successor: bool,
}

impl Bully {
    /// Reports that this node follows a leader. A node that has seen its leader exit still defers to peers that have
    /// not noticed yet. That only delays its election, so it is not reported.
    pub(super) fn report_following(&mut self, out: &mut Out) {
        if let Phase::Following { epoch } = self.phase
            && !self.reports.follows
            && !self.is_textbook()
            && (self.reports.lost != Some(epoch) || self.peers.get(&epoch.node).is_some_and(|peer| !peer.dead))
        {
            self.reports.follows = true;
            report(Change::Follows, Some(epoch), None, out);
        }
    }

    /// Reports why this node is about to lose its leader, if it follows one.
    pub(super) fn report_loss(&mut self, out: &mut Out) {
        let Phase::Following { epoch } = self.phase else { return };
        let cause = match self.peers.get(&epoch.node) {
            None => Cause::Removed,
            Some(peer) if peer.dead => Cause::Exited(epoch.node),
            Some(peer) if peer.resigned == Some(epoch) => Cause::Resigned(epoch.node),
            Some(_) if Some(epoch) < self.rank.epoch => Cause::Superseded,
            Some(peer) if peer.has_dropped_claim(epoch) => Cause::Resigned(epoch.node),
            Some(_) => Cause::Silent(epoch.node),
        };
        self.reports.lost = Some(epoch);
        if self.reports.follows && !self.is_textbook() {
            report(Change::Looks, Some(epoch), Some(cause), out);
        }
    }

    /// Reports that this node is about to step down, if it leads.
    pub(super) fn report_step_down(&self, cause: Cause, out: &mut Out) {
        if let Some(epoch) = self.own_epoch() {
            report(Change::StepsDown, Some(epoch), Some(cause), out);
        }
    }
}
