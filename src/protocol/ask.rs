//! Client requests to a node's protocols, and their results.
//!
//! A call that involves other nodes is an [`Ask`]. [`Host::ask`](super::host::Host::ask) starts it under a request
//! number, and an [`Event::Done`](super::Event::Done) with that number completes it, immediately or by its deadline.
//! The driver keeps one table of waiting clients for all protocols. A purely local operation is not an `Ask`, but a
//! method of its [`Host`](super::host::Host).

use super::log::members::Change;
use super::paxos::proposal::{Outcome, Proposal};
use super::registry;
use super::registry::Registered;
use super::strong::message::Failure;
use super::types::{Instance, NodeId};
use crate::service::reply::Reply;
use crate::service::sessions::SessionIds;

/// What a client asks for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Ask {
    /// To have a value chosen. Ends in [`Done::Chosen`].
    Propose(Proposal),
    /// To have the services apply a command. Ends in [`Done::Applied`].
    Command {
        /// A [`Command`](crate::service::command::Command), encoded.
        command: Vec<u8>,
        /// Whether it carries a request id, so that it is applied once however often it is appended.
        keyed: bool,
    },
    /// To have other members. Ends in [`Done::Applied`].
    Change(Change),
    /// To read the newest state of the services. Ends in [`Done::Readable`]: from then on the state here will do.
    Read,
    /// To read a state of the services that is behind by at most so many milliseconds. Ends in [`Done::Readable`].
    ReadWithin(u64),
    /// To read the newest state, and to let sessions live on. Whether there are such sessions is in the state.
    Renew {
        /// The sessions.
        sessions: SessionIds,
        /// The name of the client's credentials.
        caller: Option<String>,
    },
    /// To use a protocol of the [`registry`]. Ends in [`Done::Registered`].
    Registered(registry::Ask),
    /// To read a Paxos instance linearizably. Ends in [`Done::Chosen`].
    #[doc(hidden)]
    ReadInstance(Instance),
    /// To pass a committed retirement to the acceptors. Ends in [`Done::Chosen`].
    #[doc(hidden)]
    AnnounceRetirement(Instance),
}

/// What became of an [`Ask`].
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Done {
    /// A value was chosen, or none.
    Chosen(Outcome),
    /// A command or a change was applied, or will not be.
    Applied {
        /// What the services said, or why nothing is known of it.
        result: Result<Reply, Failure>,
        /// The slot of the entry that was applied, if this node appended it, and no other leader ever had the call.
        entry: Option<u64>,
    },
    /// The state here may be read, or why not.
    Readable(Result<(), Failure>),
    /// What a protocol of the registry has to say.
    Registered(registry::Done),
}

impl Ask {
    /// The end of a call that came when the disk of its node was full: nothing was done.
    #[must_use]
    pub fn disk_full_result(&self, node: NodeId) -> Done {
        match self {
            Self::Propose(_) | Self::ReadInstance(_) | Self::AnnounceRetirement(_) => Done::Chosen(Outcome::NoRoom),
            Self::Command { .. } | Self::Change(_) => {
                Done::Applied { result: Err(Failure::NoRoom { node }), entry: None }
            }
            Self::Read | Self::ReadWithin(_) | Self::Renew { .. } => Done::Readable(Err(Failure::NoRoom { node })),
            Self::Registered(ask) => Done::Registered(ask.disk_full_result()),
        }
    }
}

impl Done {
    /// The end of a call of this protocol of the registry; `None` for any other call.
    #[doc(hidden)]
    pub fn of<P: Registered>(self) -> Option<P::Done> {
        if let Self::Registered(done) = self { P::done(done) } else { None }
    }

    /// The end of an [`Ask::Propose`]. No other call ends so, and one that did would have told nothing: so it is here and
    /// below.
    pub(crate) fn chosen(self) -> Outcome {
        if let Self::Chosen(outcome) = self { outcome } else { Outcome::Restarted }
    }

    /// The end of an [`Ask::Command`] or an [`Ask::Change`].
    #[doc(hidden)]
    pub fn applied(self) -> Result<Reply, Failure> {
        if let Self::Applied { result, .. } = self { result } else { Err(Failure::Restarted) }
    }

    /// The end of an [`Ask::Read`] or an [`Ask::ReadWithin`].
    #[doc(hidden)]
    pub fn readable(self) -> Result<(), Failure> {
        if let Self::Readable(result) = self { result } else { Err(Failure::Restarted) }
    }
}
