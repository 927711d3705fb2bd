//! The results of writes, and notifications for waiting clients.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::calls::Wrote;

use super::decode::Undecodable;
use super::files::FileEvent;
use super::kv::KvEntry;

mod refusal;
mod results;

pub use refusal::{Refusal, Resource};

pub use super::position::Position;

/// The result of a command. Every node computes the same one, so any of them may respond to the client.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reply {
    /// The command only advanced the log time.
    Ticked,
    /// A key was written.
    Put {
        /// The log entry that wrote the key.
        at: Position,
        /// The version of the value.
        version: u64,
    },
    /// A key was deleted, or did not exist.
    Deleted {
        /// The log entry that deleted the key, if the key existed.
        at: Position,
        /// The version that the entry deleted; `None` if there was no such key.
        version: Option<u64>,
    },
    /// The board has changed.
    Board {
        /// The log entry that changed the board.
        at: Position,
        /// The post that was added, modified or deleted.
        id: u64,
    },
    /// A file has changed.
    File {
        /// The log entry that changed the file.
        at: Position,
        /// The change; its `Display` is the message to the client.
        change: FileEvent,
    },
    /// The result of an acquire or a renew.
    Lock {
        /// The log entry that granted the lock, queued the caller, or ended its wait.
        at: Position,
        /// The caller's status.
        standing: LockStatus,
    },
    /// A lock or a queue position was released, a queue item acknowledged, or a session closed.
    Released {
        /// The log entry that applied the command.
        at: Position,
    },
    /// The command was refused.
    Refused(Refusal),
    /// The cluster's members have changed. This response comes from the log, not from the services.
    Members {
        /// The log entry that changed the members.
        at: Position,
    },
    /// The members have changed, but the new member has not yet confirmed that it knows about the change. For a
    /// removal: the node never was a member, and its addition is cancelled.
    MemberUnaware {
        /// The log entry that changed the members.
        at: Position,
    },
    /// A key that holds an integer was written.
    Counted {
        /// The log entry that wrote the key.
        at: Position,
        /// The version of the value.
        version: u64,
        /// The sum.
        value: i64,
    },
    /// The limits of keys and values have changed.
    Limited {
        /// The log entry that changed the limits.
        at: Position,
    },
    /// A session was opened, or an item added to a queue. Its ID is the entry's log index.
    Opened {
        /// The entry.
        at: Position,
    },
    /// A transaction was applied.
    Txn {
        /// The log entry that applied the transaction.
        at: Position,
        /// Whether all comparisons held.
        succeeded: bool,
        /// The results of the transaction's operations, in order.
        results: Vec<Self>,
    },
    /// A transaction read a key.
    Got {
        /// The key's state; `None` if the key does not exist.
        entry: Option<KvEntry>,
    },
    /// The keys with a prefix were deleted.
    DeletedPrefix {
        /// The log entry that deleted the keys.
        at: Position,
        /// The number of keys.
        count: u64,
    },
    /// An item was added to a queue, with an ID above the entry's log index.
    Added {
        /// The entry.
        at: Position,
        /// The item's ID.
        id: u64,
    },
}

/// An owner's status regarding a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LockStatus {
    /// The owner holds the lock.
    Held {
        /// The fencing token: greater than that of every earlier grant of any lock.
        token: u64,
        /// When the grant ends, in log time, unless renewed.
        expires_ms: u64,
    },
    /// The owner waits in the queue. When the wait ends, a [`Notice`] reports it, and the request's cached reply
    /// changes.
    Queued {
        /// The owner's position in the queue: 1 is next.
        position: u64,
    },
    /// The owner neither holds the lock nor waits for it.
    Without,
}

/// A change that clients on this node may wait for. It is not part of the state: a node without such clients ignores
/// it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// A key was written or deleted, which concerns watchers of its prefixes.
    Kv {
        /// The key.
        key: Arc<str>,
    },
    /// The board changed.
    Board,
    /// The holders of a lock have changed.
    Holders {
        /// The lock.
        name: Arc<str>,
    },
    /// An owner's wait for a lock has ended. The cause is another client's log entry, whose reply the owner does not
    /// get, so the owner needs this notice.
    Lock {
        /// The lock.
        name: Arc<str>,
        /// The owner.
        owner: Arc<str>,
        /// The outcome: `Held` or `Without`.
        standing: LockStatus,
    },
}

/// The outcome of a request ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The call was applied; a refusal counts too.
    Applied {
        /// The entry.
        at: Position,
        /// The reply.
        reply: Reply,
    },
    /// A later call of the same client was applied, and only the last reply is cached. This call may have been applied
    /// before; it will not be applied any more.
    Superseded {
        /// The latest applied call.
        last: u64,
    },
    /// Not applied by this node so far; it may still be in flight.
    NotApplied {
        /// The latest applied call of this client; `None` if none is known.
        last: Option<u64>,
    },
    /// The call was applied and not refused. Its reply is no longer cached, because the client has made later calls.
    AppliedEarlier {
        /// The latest applied call.
        last: u64,
    },
    /// Unknown: the client's record was evicted. The call will not be applied any more.
    Evicted,
    /// Unknown: there is no record of this client, and the cluster has dropped some tombstones.
    Untracked,
}

impl Reply {
    /// Encodes the reply for the node that received the call.
    #[must_use]
    pub(crate) fn encode(&self) -> Vec<u8> {
        // Appending to a vector cannot fail; see `Command::encode`.
        postcard::to_vec(self).unwrap_or_default()
    }

    /// Decodes a reply from [`Reply::encode`].
    ///
    /// # Errors
    /// The bytes are not a valid reply.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Undecodable> {
        match postcard::take_from_bytes(bytes)? {
            (reply, []) => Ok(reply),
            _ => Err(Undecodable::Invalid),
        }
    }

    /// The entry that made the change, if there was one.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        let wrote = self.clone().wrote().ok().filter(|wrote| wrote.counter > 0)?;
        Some(Position { epoch: wrote.epoch, counter: wrote.counter })
    }

    /// The size of the reply in the cache.
    pub(super) fn bytes(&self) -> u64 {
        /// The size that each result of a transaction counts for in the cache, excluding its strings. This number
        /// affects the state hash and decides what is evicted, so it must never change.
        const RESULT: u64 = 64;
        let texts = match self {
            Self::Txn { results, .. } => return results.iter().map(|result| RESULT + result.bytes()).sum(),
            Self::Got { entry: Some(entry) } => entry.value.as_str().len(),
            Self::File { change, .. } => change.bytes(),
            Self::Refused(refusal) => match refusal {
                Refusal::Compare { key, .. } | Refusal::NoSum { key, .. } => key.len(),
                Refusal::FileExists { name }
                | Refusal::NoFile { name }
                | Refusal::OtherShare { name, .. }
                | Refusal::NotTaken { name, .. } => name.len(),
                Refusal::TokenOld { lock, .. } => lock.as_ref().map_or(0, |lock| lock.len()),
                Refusal::NotHolder { name, owner, holder } => {
                    name.len() + owner.len() + holder.as_ref().map_or(0, |(owner, _)| owner.len())
                }
                Refusal::Superseded { client, .. } | Refusal::Reused { client, .. } => client.len(),
                _ => 0,
            },
            _ => 0,
        };
        texts as u64
    }
}
