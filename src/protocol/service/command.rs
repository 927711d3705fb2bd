//! A command: the content of a log entry, which is one write to one service.
//!
//! # As bytes
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the version of this format that introduced the action, unless `raise` has changed it; at most [`VERSION`] |
//! | 8 | the log time that the leader proposes, little-endian; `stamp` writes it in place |
//! | … | postcard: the author and the request |
//! | … | postcard: the [`Action`] |
//! | … | from version 14, postcard: each further [`Fence`] of a write that has several, until the end |
//!
//! Encoding copies strings once, and decoding borrows them. The action is encoded separately, because the hash of its
//! bytes distinguishes a retry from a different call with the same request ID.
//!
//! An empty entry does nothing, such as the first one of an epoch.
//!
//! # Caveats
//!
//! New actions are appended to [`Action`]. A release that adds any gets the next [`VERSION`], which `Action::version`
//! returns for them. Such commands wait until all members support them: see `strong::versions`.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use super::decode::{self, Undecodable};
use super::kv::history::HistoryChange;
use super::kv::limits::KvLimitsChange;
use super::limits::Limits;
use super::locks::Share;
use super::reply::{Refusal, Resource};
pub use super::request::RequestKey;
use crate::cluster::Issued;
use crate::types::NodeId;
use crate::values::MAX_VALUE_BYTES;

/// The newest version of this format that this program knows. It also knows all earlier ones.
pub const VERSION: u8 = 14;
/// The version from which a write may have several fences: see [`add_fences`]. It adds no action.
const V14: u8 = 14;
/// The version from which a release without a token ends no grant. It adds no action.
pub(super) const V13: u8 = 13;
/// The version that adds [`Action::Skip`], and records the ID of the last item.
pub(super) const V12: u8 = 12;
/// The version from which every view of the acceptors has a fast ballot, however high the log index is. It adds no action.
pub(crate) const V11: u8 = 11;
/// The version from which nodes use the fixed fast quorum and the vote file. It adds no action.
pub(crate) const V10: u8 = 10;
/// The version that adds retired prefixes of Paxos instances, and the limit on their bytes.
pub(super) const V9: u8 = 9;
/// The version that adds deletes by prefix, and puts that keep a key's lifetime.
pub(super) const V8: u8 = 8;
/// The version in which clusters have an ID, acceptors follow the members, and the limit on instances can be set.
pub const V7: u8 = 7;
/// The command version that adds three things to the state: tombstones of evicted clients, idle marks of sessions, and
/// the gaps that restores skip. It also keeps key history by default, and expires objects only after their deadline.
pub const V6: u8 = 6;
/// The first version.
const FIRST: u8 = 1;
/// From this version on, a command may have a higher version than its action needs, as it does after [`raise`].
const RAISED: u8 = 5;

/// The length of the fixed header, which holds the version and the log time.
const HEADER: usize = 1 + size_of::<u64>();

/// The maximum size of an encoded transaction: one value of the maximum size, and names.
pub(super) const MAX_TXN_BYTES: usize = MAX_VALUE_BYTES + (64 << 10);

/// A fencing token for a write: the write is refused unless the grant with this token still holds its lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence<'a> {
    /// The token of the grant.
    pub token: u64,
    /// The lock that the token must belong to, if the caller names one.
    pub lock: Option<&'a str>,
}

/// A client's reference to a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SessionKey<'a> {
    /// The session's ID.
    pub id: u64,
    /// The client's user name, if callers have credentials.
    pub caller: Option<&'a str>,
}

/// The lifetime of an expiring key, or of a grant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lease<'a> {
    /// A TTL, in milliseconds of log time.
    Time(u64),
    /// Until this session ends.
    #[serde(borrow)]
    Session(SessionKey<'a>),
}

/// The content of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Command<'a> {
    /// The request ID, if the client wants the call applied exactly once.
    pub request: Option<RequestKey<'a>>,
    /// The log time that the leader proposes, in milliseconds since the log began. The services use the greater of this
    /// and the previous entry's time.
    pub time_ms: u64,
    /// The node that received the call; 0 for none.
    pub author: u32,
    /// The write.
    pub action: Action<'a>,
}

/// A decoded log entry.
pub(crate) struct Decoded<'a> {
    pub(crate) command: Command<'a>,
    /// The fences that must hold besides that of the action.
    pub(crate) further_fences: Vec<Fence<'a>>,
    /// The encoded action, with the further fences.
    pub(super) action_bytes: &'a [u8],
}

/// One write. The order of the variants is part of the format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action<'a> {
    /// Sets a key.
    KvPut {
        /// The key.
        key: &'a str,
        /// The value in its XML-RPC form, as [`to_fragment`](synod_xmlrpc::to_fragment) writes it.
        value: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        #[serde(borrow)]
        fence: Option<Fence<'a>>,
    },
    /// Deletes a key, which need not exist.
    KvDelete {
        /// The key.
        key: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Sets a key if it still has the version that the caller saw.
    KvCas {
        /// The key.
        key: &'a str,
        /// The expected version; 0 if the key must not exist.
        version: u64,
        /// The value, as in a put.
        value: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Adds a post to the board.
    BoardPost {
        /// The text.
        text: &'a str,
    },
    /// Replaces the text of a post.
    BoardModify {
        /// The ID of the post.
        id: u64,
        /// The new text.
        text: &'a str,
    },
    /// Deletes a post.
    BoardDelete {
        /// The ID of the post.
        id: u64,
    },
    /// Creates an empty file.
    FileCreate {
        /// The name of the file; not a path.
        name: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Appends a line to a file.
    FileAppend {
        /// The name of the file.
        name: &'a str,
        /// The text, stored byte for byte.
        text: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Deletes a file.
    FileDelete {
        /// The name of the file.
        name: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Acquires a lock or joins its queue, and identifies the caller by the owner's name alone: a call with the
    /// holder's name renews the grant. Only older logs contain this; nodes now write [`Action::LockTake`].
    LockAcquire {
        /// The lock.
        name: &'a str,
        /// The owner.
        owner: &'a str,
        /// The time to live of the grant, unless it is renewed.
        ttl_ms: u64,
        /// How long to wait in the queue; 0 for not at all.
        wait_ms: u64,
    },
    /// Extends a grant.
    LockRenew {
        /// The lock.
        name: &'a str,
        /// The owner.
        owner: &'a str,
        /// The token of the grant; if the caller gives one, it must match.
        token: Option<u64>,
        /// The new time to live from now; `None` keeps that of the grant.
        ttl_ms: Option<u64>,
    },
    /// Releases a lock, or leaves its queue.
    LockRelease {
        /// The lock.
        name: &'a str,
        /// The owner.
        owner: &'a str,
        /// The token of the grant; if the caller gives one, it must match.
        token: Option<u64>,
    },
    /// Only advances the log time. The leader proposes this when the deadline of a grant or a waiter has passed.
    Expire,
    /// Acquires a lock for the calling client, or joins the lock's queue. A call with the token of the current grant
    /// renews that grant. A client that already waits under this owner name keeps its position. Any other call with the
    /// same owner name gets its own position.
    LockTake {
        /// The lock.
        name: &'a str,
        /// The owner: a name for display, which does not identify the client.
        owner: &'a str,
        /// The time to live of the grant, unless it is renewed.
        ttl_ms: u64,
        /// How long to wait in the queue; 0 for not at all.
        wait_ms: u64,
        /// The token of the caller's current grant, if it has one.
        token: Option<u64>,
    },
    /// Adds to the integer that a key holds; a key that does not exist counts as 0.
    KvIncr {
        /// The key.
        key: &'a str,
        /// The increment; it may be negative.
        by: i64,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Changes the limits of keys and values.
    KvLimit {
        /// The new limits.
        change: KvLimitsChange,
    },
    /// Adds or removes a learner. The leader proposes an addition once the node has the log.
    Learner {
        /// The node.
        node: NodeId,
        /// The learner's address; `None` removes the learner.
        address: Option<&'a str>,
    },
    /// Takes a lock from its holders, ahead of all waiters.
    LockSteal {
        /// The lock.
        name: &'a str,
        /// The new owner.
        owner: &'a str,
        /// The time to live of the grant, unless it is renewed.
        ttl_ms: u64,
    },
    /// Opens a session.
    SessionOpen {
        /// A display name.
        name: Option<&'a str>,
        /// The user that owns the session, if callers have credentials.
        caller: Option<&'a str>,
        /// The TTL, which restarts with each call that names the session.
        ttl_ms: u64,
    },
    /// Ends a session, with its keys and locks.
    SessionClose {
        /// The session.
        #[serde(borrow)]
        session: SessionKey<'a>,
    },
    /// Ends a session whose TTL has expired. Only leaders propose this.
    SessionExpire {
        /// The session.
        id: u64,
    },
    /// Sets a key with a TTL or a session.
    KvPutFor {
        /// The key.
        key: &'a str,
        /// The value, as in a put.
        value: &'a str,
        /// The expected version, as in a compare-and-set; `None` for any.
        version: Option<u64>,
        /// The key's lifetime.
        #[serde(borrow)]
        lease: Lease<'a>,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::LockTake`], for a grant that is bound to a session.
    LockTakeFor {
        /// The lock.
        name: &'a str,
        /// The owner: a name for display, which does not identify the client.
        owner: &'a str,
        /// How long to wait in the queue; 0 for not at all.
        wait_ms: u64,
        /// The session.
        #[serde(borrow)]
        session: SessionKey<'a>,
    },
    /// Changes the limits of keys and values and of the key history, and starts the history if none is kept.
    KvHistory {
        /// The new limits.
        limits: KvLimitsChange,
        /// The history's new limits, and the revision to compact to.
        history: HistoryChange,
    },
    /// Runs a transaction: see [`txn`](super::txn).
    Txn {
        /// The encoded [`Txn`](super::txn::Txn).
        #[serde(borrow, with = "serde_bytes")]
        body: &'a [u8],
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::LockTake`], in a mode that allows several holders.
    LockShare {
        /// The lock.
        name: &'a str,
        /// The owner: a name for display, which does not identify the client.
        owner: &'a str,
        /// How long to wait in the queue; 0 for not at all.
        wait_ms: u64,
        /// The grant's lifetime.
        #[serde(borrow)]
        lease: Lease<'a>,
        /// The lock mode.
        share: Share,
    },
    /// Adds an item to a queue.
    QueuePut {
        /// The queue.
        name: &'a str,
        /// The value, as in a put.
        value: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Removes an item from its queue.
    QueueAck {
        /// The queue.
        name: &'a str,
        /// The token of the item's lease.
        token: u64,
    },
    /// Like [`Action::Txn`], with puts that have a TTL or a session.
    TxnFor {
        /// The encoded [`Txn`](super::txn::Txn).
        #[serde(borrow, with = "serde_bytes")]
        body: &'a [u8],
        /// The session to which the transaction's puts bind their keys, if any.
        session: Option<SessionKey<'a>>,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Marks all active sessions as idle. A new leader proposes this: see `strong::deadlines`.
    SessionsIdle,
    /// Marks renewed sessions as active again. Only leaders propose this.
    SessionsRenewed {
        /// The IDs of the sessions, each in eight bytes, little-endian.
        #[serde(borrow, with = "serde_bytes")]
        ids: &'a [u8],
    },
    /// Assigns the acceptors of Paxos instances and registers. Only leaders propose this.
    Acceptors {
        /// The encoded membership of the acceptors.
        #[serde(borrow, with = "serde_bytes")]
        members: &'a [u8],
        /// The encoded membership of the previous acceptors; empty once the handoff is complete.
        #[serde(borrow, with = "serde_bytes")]
        previous: &'a [u8],
    },
    /// Sets the limit on Paxos instances, atomically with the other limits of the same call.
    InstanceLimit {
        /// The maximum number of instances on a node.
        instances: u64,
        /// The new limits of keys and values.
        limits: KvLimitsChange,
        /// The new limits of the key history, if they change.
        history: Option<HistoryChange>,
    },
    /// Deletes all keys with a prefix, or none if there are more than [`Limits::PAGE`].
    KvDeletePrefix {
        /// The prefix; not empty.
        prefix: &'a str,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Sets an existing key, and keeps its TTL or session.
    KvUpdate {
        /// The key.
        key: &'a str,
        /// The value, as in a put.
        value: &'a str,
        /// The expected version, as in a compare-and-set; `None` for any.
        version: Option<u64>,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::TxnFor`], with the operations of version 8.
    TxnV8 {
        /// The encoded [`Txn`](super::txn::Txn).
        #[serde(borrow, with = "serde_bytes")]
        body: &'a [u8],
        /// The session to which the transaction's puts bind their keys, if any.
        session: Option<SessionKey<'a>>,
        /// A fencing token: the write is refused unless this token still holds its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::InstanceLimit`], for the bytes of the learned values.
    InstanceByteLimit {
        /// The maximum number of bytes on a node.
        bytes: u64,
        /// The maximum number of instances, if it changes.
        instances: Option<u64>,
        /// The new limits of keys and values.
        limits: KvLimitsChange,
        /// The new limits of the key history, if they change.
        history: Option<HistoryChange>,
    },
    /// Retires Paxos instances: see [`crate::paxos::retirement`].
    Retire {
        /// The prefix of the names of the instances to retire.
        prefix: &'a str,
    },
    /// Skips the fencing tokens and item IDs of a discarded log: see [`super::issued`].
    Skip {
        /// The highest numbers that may have been issued.
        issued: Issued,
    },
}

/// Why bytes are not a command of this version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// Another version, or no command at all.
    #[error("entry has version {found}, but this node supports {FIRST} to {VERSION}")]
    Version {
        /// The version found; `None` if the entry is too short to have one.
        found: String,
    },
    /// The content does not match the version.
    #[error("cannot decode entry: {0}")]
    Content(#[from] Undecodable),
    /// This many bytes follow the command.
    #[error("entry has {0} trailing bytes")]
    Trailing(usize),
}

impl<'a> Command<'a> {
    /// Encodes the command for the log.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER + 32 + self.action.text_bytes());
        bytes.push(self.action.version());
        bytes.extend_from_slice(&self.time_ms.to_le_bytes());
        // Appending to a vector cannot fail, and postcard can write all of these types. If that ever changes, every
        // node sees an entry that does nothing.
        match postcard::to_extend(&(self.author, self.request, &self.action), &mut bytes) {
            Ok(()) => bytes,
            Err(_) => Vec::new(),
        }
    }

    /// Decodes a command, which borrows its strings from the bytes.
    ///
    /// # Errors
    /// The bytes are not exactly one command of this version.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        Self::decode_parts(bytes).map(|decoded| decoded.command)
    }

    /// Like [`Command::decode`], with the other parts of the entry.
    pub(crate) fn decode_parts(bytes: &'a [u8]) -> Result<Decoded<'a>, Malformed> {
        let other = || Malformed::Version { found: bytes.first().map_or_else(|| "none".into(), u8::to_string) };
        let (&version, rest) = bytes.split_first().filter(|(version, _)| **version <= VERSION).ok_or_else(other)?;
        let (time, rest) = rest.split_first_chunk().ok_or(Undecodable::Truncated)?;
        let ((author, request), action_bytes) = decode::take(rest)?;
        let (action, mut trailing): (Action<'_>, _) = decode::take(action_bytes)?;
        // The version must match the action, or nodes of different versions would disagree about the entry. The
        // exception is `KvLimit`, which some earlier releases wrote as version 1.
        let is_early = version == FIRST && matches!(action, Action::KvLimit { .. });
        let is_raised = version >= RAISED.max(action.version());
        if action.version() != version && !is_early && !is_raised {
            return Err(other());
        }
        let mut further_fences = Vec::new();
        while !trailing.is_empty() {
            if version < V14 || action.fence().is_none() {
                return Err(Malformed::Trailing(trailing.len()));
            }
            let (fence, rest) = decode::take(trailing)?;
            further_fences.push(fence);
            trailing = rest;
        }
        let command = Self { request, time_ms: u64::from_le_bytes(*time), author, action };
        Ok(Decoded { command, further_fences, action_bytes })
    }

    /// Runs the checks that need no state: the validity of names and the length of strings. The node that receives a
    /// call runs them before it proposes an entry; the services run them again.
    ///
    /// # Errors
    /// The first problem found.
    pub fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        if let Some(request) = &self.request {
            limits.name(Resource::Client, request.client)?;
        }
        self.action.check(limits)
    }
}

/// Adds fences to an encoded command whose action has one already. The write is refused unless all of them hold.
pub fn add_fences(bytes: &mut Vec<u8>, fences: &[Fence<'_>]) {
    for fence in fences {
        // As in `encode`, a failure would leave an entry that does nothing.
        if postcard::to_extend(fence, &mut *bytes).is_err() {
            return bytes.clear();
        }
        bytes[0] = bytes[0].max(V14);
    }
}

/// Writes the log time that the leader proposes into an encoded command. Does nothing to an empty entry.
pub(crate) fn stamp(bytes: &mut [u8], time_ms: u64) {
    if let Some(field) = bytes.get_mut(1..HEADER) {
        field.copy_from_slice(&time_ms.to_le_bytes());
    }
}

/// Sets an encoded command's version to the newest one, so that applying it raises the cluster's version. Does nothing
/// to an empty entry.
pub(crate) fn raise(bytes: &mut [u8]) {
    if let Some(version) = bytes.first_mut() {
        *version = VERSION;
    }
}

/// The log time that the leader proposed for an encoded command; `None` for an empty entry.
#[must_use]
pub fn proposed_time(bytes: &[u8]) -> Option<u64> {
    bytes.get(1..HEADER)?.first_chunk().copied().map(u64::from_le_bytes)
}

/// The version of an encoded command; 0 for an empty entry, which every version knows.
#[must_use]
pub fn version(bytes: &[u8]) -> u8 {
    bytes.first().copied().unwrap_or_default()
}

/// A hash that distinguishes a repeated call from another call with the same request ID.
pub(super) fn fingerprint(action_bytes: &[u8]) -> u64 {
    xxh64(action_bytes, 0)
}

/// The strings and the fencing token of an action. Only lock actions have an owner.
#[derive(Default)]
struct Parts<'a> {
    name: Option<(Resource, &'a str)>,
    owner: Option<&'a str>,
    text: Option<(Resource, &'a str)>,
    fence: Option<Fence<'a>>,
}

impl<'a> Action<'a> {
    /// The first version of the format that knows this action.
    pub(super) const fn version(&self) -> u8 {
        match self {
            Self::KvPut { .. }
            | Self::KvDelete { .. }
            | Self::KvCas { .. }
            | Self::KvIncr { .. }
            | Self::BoardPost { .. }
            | Self::BoardModify { .. }
            | Self::BoardDelete { .. }
            | Self::FileCreate { .. }
            | Self::FileAppend { .. }
            | Self::FileDelete { .. }
            | Self::LockAcquire { .. }
            | Self::LockTake { .. }
            | Self::LockRenew { .. }
            | Self::LockRelease { .. }
            | Self::Expire => FIRST,
            Self::KvLimit { .. } => 2,
            Self::SessionsIdle
            | Self::SessionsRenewed { .. }
            | Self::KvHistory { history: HistoryChange { history_bytes: Some(0), .. }, .. } => V6,
            Self::KvHistory { .. }
            | Self::Txn { .. }
            | Self::Learner { .. }
            | Self::LockSteal { .. }
            | Self::SessionOpen { .. }
            | Self::SessionClose { .. }
            | Self::SessionExpire { .. }
            | Self::KvPutFor { .. }
            | Self::LockTakeFor { .. } => 3,
            Self::LockShare { .. } | Self::QueuePut { .. } | Self::QueueAck { .. } => 4,
            Self::TxnFor { .. } => 5,
            Self::Acceptors { .. } | Self::InstanceLimit { .. } => V7,
            Self::KvDeletePrefix { .. } | Self::KvUpdate { .. } | Self::TxnV8 { .. } => V8,
            Self::InstanceByteLimit { .. } | Self::Retire { .. } => V9,
            Self::Skip { .. } => V12,
        }
    }

    fn parts(&self) -> Parts<'a> {
        let (name, text, fence) = match *self {
            Self::KvPut { key, value, fence }
            | Self::KvCas { key, value, fence, .. }
            | Self::KvUpdate { key, value, fence, .. }
            | Self::KvPutFor { key, value, fence, .. } => {
                (Some((Resource::Key, key)), Some((Resource::Value, value)), fence)
            }
            Self::KvDelete { key, fence }
            | Self::KvDeletePrefix { prefix: key, fence }
            | Self::KvIncr { key, fence, .. } => (Some((Resource::Key, key)), None, fence),
            Self::BoardPost { text } | Self::BoardModify { text, .. } => (None, Some((Resource::Post, text)), None),
            Self::SessionOpen { name, .. } => (name.map(|name| (Resource::Session, name)), None, None),
            Self::BoardDelete { .. }
            | Self::Expire
            | Self::KvLimit { .. }
            | Self::KvHistory { .. }
            | Self::Learner { .. }
            | Self::SessionClose { .. }
            | Self::SessionsIdle
            | Self::SessionsRenewed { .. }
            | Self::Acceptors { .. }
            | Self::InstanceLimit { .. }
            | Self::InstanceByteLimit { .. }
            | Self::Retire { .. }
            | Self::Skip { .. }
            | Self::SessionExpire { .. } => (None, None, None),
            Self::Txn { fence, .. } | Self::TxnFor { fence, .. } | Self::TxnV8 { fence, .. } => (None, None, fence),
            Self::FileCreate { name, fence } | Self::FileDelete { name, fence } => {
                (Some((Resource::File, name)), None, fence)
            }
            Self::QueuePut { name, value, fence } => {
                (Some((Resource::Lock, name)), Some((Resource::Value, value)), fence)
            }
            Self::QueueAck { name, .. } => (Some((Resource::Lock, name)), None, None),
            Self::FileAppend { name, text, fence } => {
                (Some((Resource::File, name)), Some((Resource::Line, text)), fence)
            }
            Self::LockAcquire { name, owner, .. }
            | Self::LockTake { name, owner, .. }
            | Self::LockSteal { name, owner, .. }
            | Self::LockTakeFor { name, owner, .. }
            | Self::LockShare { name, owner, .. }
            | Self::LockRenew { name, owner, .. }
            | Self::LockRelease { name, owner, .. } => {
                return Parts { name: Some((Resource::Lock, name)), owner: Some(owner), ..Parts::default() };
            }
        };
        Parts { name, owner: None, text, fence }
    }

    /// Refuses the action if it exceeds a limit.
    pub fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        let Parts { name, owner, text, .. } = self.parts();
        name.map_or(Ok(()), |(what, name)| limits.name(what, name))?;
        owner.map_or(Ok(()), |owner| limits.name(Resource::Owner, owner))?;
        text.map_or(Ok(()), |(what, text)| limits.text(what, text))?;
        match *self {
            Self::LockAcquire { ttl_ms, wait_ms, .. } | Self::LockTake { ttl_ms, wait_ms, .. } => {
                limits.lock_time(Resource::Ttl, ttl_ms, 1)?;
                limits.lock_time(Resource::Wait, wait_ms, 0)
            }
            Self::LockRenew { ttl_ms: Some(ttl_ms), .. }
            | Self::LockSteal { ttl_ms, .. }
            | Self::SessionOpen { ttl_ms, .. } => limits.lock_time(Resource::Ttl, ttl_ms, 1),
            Self::LockTakeFor { wait_ms, .. } => limits.lock_time(Resource::Wait, wait_ms, 0),
            Self::LockShare { wait_ms, lease, share, .. } => {
                if let Lease::Time(ttl_ms) = lease {
                    limits.lock_time(Resource::Ttl, ttl_ms, 1)?;
                }
                limits.lock_time(Resource::Wait, wait_ms, 0)?;
                share.check()
            }
            Self::KvPutFor { lease: Lease::Time(ms), .. } if !(1..=Limits::KEY_MS).contains(&ms) => {
                Err(Refusal::BadTime { what: Resource::Ttl, ms, least: 1, most: Limits::KEY_MS })
            }
            Self::KvLimit { change } => change.check(),
            Self::KvHistory { limits, history } => limits.check().and_then(|()| history.check()),
            Self::InstanceByteLimit { bytes, instances, limits, history } => {
                super::instances::check_byte_limit(bytes)?;
                instances.map_or(Ok(()), super::instances::check_count_limit)?;
                limits.check()?;
                history.map_or(Ok(()), |history| history.check())
            }
            Self::InstanceLimit { instances, limits, history } => {
                super::instances::check_count_limit(instances)?;
                limits.check()?;
                history.map_or(Ok(()), |history| history.check())
            }
            Self::Txn { body, .. } | Self::TxnFor { body, .. } | Self::TxnV8 { body, .. }
                if body.len() > MAX_TXN_BYTES =>
            {
                Err(Refusal::TooLarge { what: Resource::Txn, bytes: body.len() as u64, most: MAX_TXN_BYTES as u64 })
            }
            _ => Ok(()),
        }
    }

    /// The session that the action refers to. Using a session in an action also renews it.
    pub const fn session(&self) -> Option<SessionKey<'a>> {
        match *self {
            Self::KvPutFor { lease: Lease::Session(session), .. }
            | Self::LockShare { lease: Lease::Session(session), .. }
            | Self::LockTakeFor { session, .. } => Some(session),
            Self::TxnFor { session, .. } | Self::TxnV8 { session, .. } => session,
            _ => None,
        }
    }

    /// The token that must still hold its lock, if the action has one.
    pub(super) fn fence(&self) -> Option<Fence<'a>> {
        self.parts().fence
    }

    /// The approximate length of the strings, so that encoding allocates once.
    fn text_bytes(&self) -> usize {
        let Parts { name, owner, text, .. } = self.parts();
        let body = if let Self::Txn { body, .. } | Self::TxnFor { body, .. } | Self::TxnV8 { body, .. } = self {
            body.len()
        } else {
            0
        };
        body + [name, text].into_iter().flatten().map(|(_, text)| text.len()).sum::<usize>() + owner.map_or(0, str::len)
    }
}
