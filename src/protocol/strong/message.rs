//! The messages between the node that received a call and the leader, and the ways in which a call can fail.

use serde::{Deserialize, Serialize};

use crate::log::members::{Change, ChangeRefusal};
use crate::service::sessions::SessionIds;
use crate::types::{Ballot, NodeId};

/// The messages that forward calls to the leader and return their results.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Forwards a command to the leader: ZooKeeper's transaction request.
    #[serde(rename = "log.forward")]
    Forward {
        /// The sender's number for the call.
        id: u64,
        /// The epoch of the leader that the message is for.
        epoch: Ballot,
        /// If the call follows others of one multicall: the number of the first.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        first: Option<u64>,
        /// The command.
        #[serde(rename = "bytes", with = "serde_bytes")]
        command: Vec<u8>,
    },
    /// Forwards a membership change to the leader.
    #[serde(rename = "log.change")]
    Change {
        /// The sender's number for the call.
        id: u64,
        /// The change.
        #[serde(flatten)]
        change: Change,
    },
    /// The change was refused, and this call will have no effect.
    #[serde(rename = "log.unchanged")]
    Unchanged {
        /// The receiver's number for the call.
        id: u64,
        /// The reason.
        #[serde(rename = "unchanged")]
        why: ChangeRefusal,
    },
    /// The result of a forwarded call. If `reply` is `None`, this attempt was not committed and never will be.
    #[serde(rename = "log.answer")]
    Answer {
        /// The receiver's number for the call.
        id: u64,
        /// For a refusal: the epoch for which the command was sent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Ballot>,
        /// The encoded [`Reply`](crate::service::reply::Reply).
        #[serde(default, rename = "bytes", skip_serializing_if = "Option::is_none", with = "serde_bytes")]
        reply: Option<Vec<u8>>,
    },
    /// Requests a read index from the leader.
    #[serde(rename = "log.read")]
    AskRead {
        /// The sender's number for the read.
        id: u64,
    },
    /// Requests a leadership transfer.
    #[serde(rename = "log.transfer")]
    Transfer {
        /// The member.
        node: NodeId,
    },
    /// The read index for a read; `None` if the sender does not lead.
    #[serde(rename = "log.readable")]
    ReadAt {
        /// The receiver's number for the read.
        id: u64,
        /// The slot.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        slot: Option<u64>,
    },
    /// Requests the renewal of sessions, and a read index.
    #[serde(rename = "log.renew")]
    Renew {
        /// The sender's number for the read.
        id: u64,
        /// The sessions.
        #[serde(rename = "session")]
        sessions: SessionIds,
        /// The name of the client's credentials.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        caller: Option<String>,
    },
    /// A new acceptor has copied the state of the previous ones.
    #[serde(rename = "log.copied")]
    Copied {
        /// The number of the assignment.
        #[serde(rename = "slot")]
        number: u64,
    },
}

impl Message {
    /// Whether this message reports that its sender has copied the votes of the previous acceptors.
    pub(crate) const fn reports_copy(&self) -> bool {
        matches!(self, Self::Copied { .. })
    }

    /// Whether the transport must not resend this message when delivery is uncertain. A duplicate membership change
    /// would be refused, because the original is in progress or complete. A duplicate refusal could fail a later
    /// attempt, unless it names its epoch. A forwarded command may safely arrive
    /// twice: see `forwarded.rs`.
    #[must_use]
    pub const fn is_sent_once(&self) -> bool {
        matches!(self, Self::Change { .. } | Self::Unchanged { .. } | Self::Answer { reply: None, epoch: None, .. })
    }

    /// The size of this message's command, reply or session list, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Forward { command, .. } => command.len(),
            Self::Answer { reply, .. } => reply.as_ref().map_or(0, Vec::len),
            // Counts each session ID with its maximum size in XML.
            Self::Renew { sessions: SessionIds::Many(ids), .. } => ids.len() * 48,
            _ => 0,
        }
    }

    pub(super) const fn is_request(&self) -> bool {
        !matches!(self, Self::Unchanged { .. } | Self::Answer { .. } | Self::ReadAt { .. })
    }
}

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Failure {
    /// Definite: no leader took the call in time.
    Unavailable {
        /// The last known coordinator.
        leader: Option<NodeId>,
    },
    /// Indefinite: a leader had the call, or may have had it, and did not answer.
    Unknown,
    /// The node was restarted during the call.
    Restarted,
    /// Definite: the membership was not changed.
    Unchanged(ChangeRefusal),
    /// Definite: this node is not a member of the cluster, and has no leader for the call.
    NoMember,
    /// Definite: a member does not support the command yet; see `strong::versions`.
    Older {
        /// The member.
        node: NodeId,
    },
    /// Definite: a disk is full; see [`super::disk_full`].
    NoRoom {
        /// The node with the full disk: the one that took the call, or the leader.
        node: NodeId,
    },
    /// Definite: the call was not started, because too many earlier ones were in flight.
    Overloaded,
}
