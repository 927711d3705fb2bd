//! Client requests to a node's protocols, and their results.
//!
//! A call that involves other nodes is a [`ClientRequest`]. [`Host::ask`](super::host::Host::ask) starts it under a
//! request number, and an [`Event::Done`](super::Event::Done) with that number completes it, immediately or by its
//! deadline. The driver keeps one table of waiting clients for all protocols. A purely local operation is not a
//! `ClientRequest`, but a method of its [`Host`](super::host::Host).

use super::log::members::Change;
use super::paxos::proposal::{Outcome, Proposal};
use super::registry;
use super::registry::Registered;
use super::strong::message::Failure;
use super::types::{Instance, NodeId};
use crate::service::reply::Reply;
use crate::service::sessions::SessionIds;

/// Identifies requests that a client has sent together, and that must take effect in the order of their request
/// numbers. The requests of one run are either all commands or all linearizable reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run(pub u64);

/// A client request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ClientRequest {
    /// Proposes a value. Ends in [`ClientResult::Chosen`].
    Propose(Proposal),
    /// Applies a command to the replicated state machine. Ends in [`ClientResult::Applied`].
    Command {
        /// A [`Command`](crate::service::command::Command), encoded.
        command: Vec<u8>,
        /// Whether the command carries a request ID. Such a command is applied only once, even if it is appended to the
        /// log several times.
        keyed: bool,
    },
    /// Changes the membership. Ends in [`ClientResult::Applied`].
    Change(Change),
    /// A linearizable read of the services. Ends in [`ClientResult::Readable`], after which the local state is recent
    /// enough.
    Read,
    /// A read of the services that may be stale by at most this many milliseconds. Ends in [`ClientResult::Readable`].
    ReadWithin(u64),
    /// A linearizable read that also renews sessions. Afterwards the local state shows which of these sessions are
    /// still open.
    Renew {
        /// The sessions.
        sessions: SessionIds,
        /// The client's user name.
        caller: Option<String>,
    },
    /// A request to a protocol of the [`registry`]. Ends in [`ClientResult::Registered`].
    Registered(registry::Ask),
    /// Reads a Paxos instance linearizably. Ends in [`ClientResult::Chosen`].
    ReadInstance(Instance),
    /// Notifies the acceptors that the log has committed the retirement of the instances with this prefix. Ends in
    /// [`ClientResult::Chosen`].
    AnnounceRetirement(Instance),
}

/// The result of a [`ClientRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ClientResult {
    /// The outcome of a request about a Paxos instance.
    Chosen(Outcome),
    /// The outcome of a command or a membership change.
    Applied {
        /// The state machine's reply, or the reason why there is none.
        result: Result<Reply, Failure>,
        /// The log index of the applied entry. Present only if this node appended the entry and no other leader ever
        /// received the call.
        entry: Option<u64>,
    },
    /// The local state may be read, or the read failed.
    Readable(Result<(), Failure>),
    /// The result from a protocol of the registry.
    Registered(registry::Done),
}

impl ClientRequest {
    /// The result of this request if it arrives while the node's disk is full: nothing was done.
    #[must_use]
    pub fn disk_full_result(&self, node: NodeId) -> ClientResult {
        match self {
            Self::Propose(_) | Self::ReadInstance(_) | Self::AnnounceRetirement(_) => {
                ClientResult::Chosen(Outcome::NoRoom)
            }
            Self::Command { .. } | Self::Change(_) => {
                ClientResult::Applied { result: Err(Failure::NoRoom { node }), entry: None }
            }
            Self::Read | Self::ReadWithin(_) | Self::Renew { .. } => {
                ClientResult::Readable(Err(Failure::NoRoom { node }))
            }
            Self::Registered(ask) => ClientResult::Registered(ask.disk_full_result()),
        }
    }
}

impl ClientResult {
    /// The result of a request to the registered protocol `P`; `None` for any other request.
    pub fn of<P: Registered>(self) -> Option<P::Done> {
        if let Self::Registered(done) = self { P::done(done) } else { None }
    }

    /// The result of a [`ClientRequest::Propose`]. Any other variant cannot occur, and is treated as an unknown outcome.
    pub fn chosen(self) -> Outcome {
        if let Self::Chosen(outcome) = self { outcome } else { Outcome::Restarted }
    }

    /// The result of a [`ClientRequest::Command`] or a [`ClientRequest::Change`].
    pub fn applied(self) -> Result<Reply, Failure> {
        if let Self::Applied { result, .. } = self { result } else { Err(Failure::Restarted) }
    }

    /// The result of a [`ClientRequest::Read`] or a [`ClientRequest::ReadWithin`].
    pub fn readable(self) -> Result<(), Failure> {
        if let Self::Readable(result) = self { result } else { Err(Failure::Restarted) }
    }
}
