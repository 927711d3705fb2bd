//! The messages of the election.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
pub use synod_api::cluster::MessageCounts;

use crate::types::{Ballot, NodeId};
use crate::wire::alone;

/// A node's rank: the node with the newer log wins, and the id breaks ties. The order of the fields defines the order
/// of ranks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Rank {
    /// The epoch of the last entry in the node's log; `None` if the log is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Ballot>,
    /// The log index of that entry.
    pub counter: u64,
    /// The node.
    pub id: NodeId,
}

/// The number by which elections order a node: its ID, or 0 for `zero`, the server 0 of a server list.
pub(super) fn number_of(id: NodeId, zero: Option<NodeId>) -> u32 {
    if zero == Some(id) { 0 } else { id.number() }
}

impl Rank {
    /// The epoch and index of the last log entry.
    pub(super) const fn log_end(&self) -> (Option<Ballot>, u64) {
        (self.epoch, self.counter)
    }
}

/// The messages of the election; the table in [`super`] lists their senders, receivers and occasions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    #[serde(rename = "bully.election", with = "alone::election")]
    Election(Election),
    #[serde(rename = "bully.answer", with = "alone::answer")]
    Answer(Answer),
    #[serde(rename = "bully.coordinator")]
    Coordinator(Announcement),
    #[serde(rename = "bully.heartbeat", with = "alone::heartbeat")]
    Heartbeat(Heartbeat),
    #[serde(rename = "bully.resign")]
    Resign(Announcement),
    #[serde(rename = "bully.textbook")]
    Textbook(TextbookMessage),
}

impl Message {
    /// Whether only lab nodes accept this message.
    pub(crate) const fn is_for_lab(&self) -> bool {
        matches!(self, Self::Textbook(_))
    }

    /// Whether this is a periodic liveness message: a heartbeat, or the textbook election's *alive*.
    pub(crate) const fn is_upkeep(&self) -> bool {
        matches!(self, Self::Heartbeat(_) | Self::Textbook(TextbookMessage { kind: TextbookKind::Alive, .. }))
    }
}

/// Announces the sender's candidacy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Election {
    /// The candidate's present rank; the rank in its last heartbeat may be out of date.
    pub rank: Rank,
    /// The number of the candidate's election. An Answer counts only for the running one.
    pub number: u64,
    /// Whether the election proceeds even if a coordinator is alive: on a client's request, or by pre-emption.
    pub forced: bool,
}

/// The response to an [`Election`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The number of the election.
    pub number: u64,
    /// The textbook's "ok": names the node that takes over the election, because that node has a higher rank or has
    /// already won. This is either the sender, or a node to which the sender has yielded. `None` means that the sender
    /// yields to the candidate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ok: Option<NodeId>,
    /// The epoch of a live coordinator, either the sender or directly connected to it: no election is needed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coordinator: Option<Ballot>,
}

/// The payload of Coordinator and Resign, which only the epoch's owner sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Announcement {
    /// The epoch.
    pub epoch: Ballot,
}

/// A heartbeat: it shows that the sender is alive, and reports the sender's view of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Heartbeat {
    /// The sender's rank.
    pub rank: Rank,
    /// The epoch that the sender follows or coordinates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coordinator: Option<Ballot>,
    /// Whether the sender receives from that coordinator directly, and so vouches for it. Vouching is not transitive.
    pub hears_coordinator: bool,
    /// Whether the sender is connected to a majority in both directions.
    pub eligible: bool,
    /// The nodes that the sender receives from. The receiver checks whether it is among them.
    pub hears: BTreeSet<NodeId>,
    /// Whether the receiver must respond at once with a heartbeat.
    pub asks: bool,
    /// The newest version of [commands](crate::service::command) that the sender supports.
    #[serde(default)]
    pub version: u8,
    /// The sender's lower bound on log time, sent only while something can expire. The election passes it on, but does
    /// not use it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<LogTime>,
    /// Whether the sender is in quiet mode.
    #[serde(default)]
    pub quiet: bool,
}

/// A lower bound on the time of an epoch's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogTime {
    /// The epoch.
    pub epoch: Ballot,
    /// The time, in milliseconds.
    pub time_ms: u64,
}

impl Message {
    /// The log time that this message carries.
    pub(crate) const fn log_time(&self) -> Option<LogTime> {
        if let Self::Heartbeat(beat) = self { beat.time } else { None }
    }
}

/// A message of the textbook election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TextbookMessage {
    /// The kind of message.
    pub kind: TextbookKind,
    /// How often the lab's mode was switched, as far as the sender knows.
    pub switches: u64,
    /// The sender's coordinator; a candidate names itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub choice: Option<NodeId>,
}

/// The messages of the textbook's election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TextbookKind {
    /// Challenges a node with a higher ID.
    Election,
    /// The receiver of the challenge takes over the election.
    Ok,
    /// Announces the sender as the coordinator.
    Won,
    /// Shows that the sender is running.
    Alive,
}
