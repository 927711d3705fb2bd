//! A command: the content of a log entry, which is one write to one service.
//!
//! # As bytes
//!
//! | bytes | content |
//! |---|---|
//! | 1 | the version of this format that introduced the action, unless [`raise`] has changed it; at most [`VERSION`] |
//! | 8 | the log time that the leader proposes, little-endian; [`stamp`] writes it in place |
//! | … | postcard: the author and the request |
//! | … | postcard: the [`Action`], until the end |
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

use super::kv::history::HistoryChange;
use super::kv::limits::KvLimitsChange;
use super::limits::Limits;
use super::locks::Share;
use super::reply::{Refusal, Resource};
pub use super::request::RequestKey;
use crate::paxos;
use crate::types::NodeId;
use crate::values::MAX_VALUE_BYTES;

/// The newest version of this format that this program knows. It also knows all earlier ones.
pub const VERSION: u8 = 9;
/// The version that adds retired prefixes of Paxos instances, and the limit on their bytes.
pub(super) const V9: u8 = 9;
/// The version that adds deletes by prefix, and puts that keep a key's lifetime.
pub(super) const V8: u8 = 8;
/// The version in which clusters have an ID, acceptors follow the members, and the limit on instances can be set.
#[doc(hidden)]
pub const V7: u8 = 7;
/// The version that adds tombstones of clients, idle marks of sessions and gaps of restores to the state, keeps history
/// from the start, and lets things expire only after their deadline.
#[doc(hidden)]
pub const V6: u8 = 6;
/// The first one.
const FIRST: u8 = 1;
/// The first one that a command may have although its action is older: see [`raise`].
const RAISED: u8 = 5;

/// The length of the part before postcard: the version and the time.
const HEADER: usize = 1 + size_of::<u64>();

/// The most bytes of an encoded transaction: a value of any size, and names.
pub(super) const MAX_TXN_BYTES: usize = MAX_VALUE_BYTES + (64 << 10);

/// A fencing token for a write: the write is refused unless the grant with this token still holds its lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence<'a> {
    /// The token of the grant.
    pub token: u64,
    /// The lock that the token must belong to, if the caller names one.
    pub lock: Option<&'a str>,
}

/// A session, as the client that uses it names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SessionKey<'a> {
    /// Its id.
    pub id: u64,
    /// The name of the client's credentials, if callers have credentials.
    pub caller: Option<&'a str>,
}

/// How long a key lives that does not stay, or the grant of a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lease<'a> {
    /// For so many milliseconds of the log's time.
    Time(u64),
    /// As long as this session.
    #[serde(borrow)]
    Session(SessionKey<'a>),
}

/// The content of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Command<'a> {
    /// The request id, if the client wants the call applied exactly once.
    pub request: Option<RequestKey<'a>>,
    /// The log time that the leader proposes, in milliseconds since the log began. The services use the greater of this
    /// and the previous entry's time.
    pub time_ms: u64,
    /// The node that took the call; 0 for none.
    pub author: u32,
    /// The write.
    pub action: Action<'a>,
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
        /// The token that must still hold its lock.
        #[serde(borrow)]
        fence: Option<Fence<'a>>,
    },
    /// Deletes a key, which need not exist.
    KvDelete {
        /// The key.
        key: &'a str,
        /// The token that must still hold its lock.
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
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Adds a post to the board.
    BoardPost {
        /// The text.
        text: &'a str,
    },
    /// Replaces the text of a post.
    BoardModify {
        /// The id of the post.
        id: u64,
        /// The new text.
        text: &'a str,
    },
    /// Deletes a post.
    BoardDelete {
        /// The id of the post.
        id: u64,
    },
    /// Creates an empty file.
    FileCreate {
        /// Its name; not a path.
        name: &'a str,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Appends a text to a file.
    FileAppend {
        /// The name of the file.
        name: &'a str,
        /// The text, stored byte for byte.
        text: &'a str,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Deletes a file.
    FileDelete {
        /// The name of the file.
        name: &'a str,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Acquires a lock, or a place in its queue, and identifies the caller by the owner's name alone: a call with the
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
    /// Does nothing but advance the log time. The leader proposes it when a grant or a waiter's time ends.
    Expire,
    /// Acquires a lock, or a place in its queue, for the calling client. A call with the token of the current grant
    /// renews it. A call by a client that already waits for this owner keeps its place. Any other call with the same
    /// owner waits separately.
    LockTake {
        /// The lock.
        name: &'a str,
        /// The owner: a name for display, which does not identify the client.
        owner: &'a str,
        /// The time to live of the grant, unless it is renewed.
        ttl_ms: u64,
        /// How long to wait in the queue; 0 for not at all.
        wait_ms: u64,
        /// The token of the caller's present grant, if it has one.
        token: Option<u64>,
    },
    /// Adds to the integer that a key holds; a key that does not exist counts as 0.
    KvIncr {
        /// The key.
        key: &'a str,
        /// What is added; it may be negative.
        by: i64,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Changes the limits of keys and values.
    KvLimit {
        /// The new limits.
        change: KvLimitsChange,
    },
    /// Makes a node a learner, or ends that. The leader proposes it when the node has the log.
    Learner {
        /// The node.
        node: NodeId,
        /// Its address; `None` if it is a learner no longer.
        address: Option<&'a str>,
    },
    /// Takes a lock away from its holder, before all that wait for it.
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
        /// A name for people.
        name: Option<&'a str>,
        /// The name of the credentials that it belongs to, if callers have credentials.
        caller: Option<&'a str>,
        /// How long it lives after a call that names it.
        ttl_ms: u64,
    },
    /// Ends a session, and all that lives by it.
    SessionClose {
        /// The session.
        #[serde(borrow)]
        session: SessionKey<'a>,
    },
    /// The same for a session that no call has named for its time to live. Only leaders propose this.
    SessionExpire {
        /// The session.
        id: u64,
    },
    /// Sets a key that does not stay.
    KvPutFor {
        /// The key.
        key: &'a str,
        /// The value, as in a put.
        value: &'a str,
        /// The expected version, as in a compare-and-set; `None` if any will do.
        version: Option<u64>,
        /// How long the key lives.
        #[serde(borrow)]
        lease: Lease<'a>,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::LockTake`], for a grant that lives as long as a session.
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
    /// Changes the limits of keys and values and of their history, and begins that if there is none.
    KvHistory {
        /// The new limits.
        limits: KvLimitsChange,
        /// Those of the history, and what it forgets.
        history: HistoryChange,
    },
    /// Compares, and does several writes or none: see [`txn`](super::txn).
    Txn {
        /// The encoded [`Txn`](super::txn::Txn).
        #[serde(borrow, with = "serde_bytes")]
        body: &'a [u8],
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::LockTake`], for a grant that others may have at the same time.
    LockShare {
        /// The lock.
        name: &'a str,
        /// The owner: a name for display, which does not identify the client.
        owner: &'a str,
        /// How long to wait in the queue; 0 for not at all.
        wait_ms: u64,
        /// How long the grant lives.
        #[serde(borrow)]
        lease: Lease<'a>,
        /// Who may hold the lock at the same time.
        share: Share,
    },
    /// Adds an item to a queue.
    QueuePut {
        /// The queue.
        name: &'a str,
        /// The value, as in a put.
        value: &'a str,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Removes an item from its queue.
    QueueAck {
        /// The queue.
        name: &'a str,
        /// The token of the client that has the item.
        token: u64,
    },
    /// Like [`Action::Txn`], with puts of keys that do not stay.
    TxnFor {
        /// The encoded [`Txn`](super::txn::Txn).
        #[serde(borrow, with = "serde_bytes")]
        body: &'a [u8],
        /// The session that its puts name, if they name one.
        session: Option<SessionKey<'a>>,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Marks all sessions as idle that are not yet. A new leader proposes this: see `strong::deadlines`.
    SessionsIdle,
    /// Ends the idleness of sessions that were renewed. Only leaders propose this.
    SessionsRenewed {
        /// Their IDs, each in eight bytes, little-endian.
        #[serde(borrow, with = "serde_bytes")]
        ids: &'a [u8],
    },
    /// Assigns the acceptors of single values and registers. Only leaders propose this.
    Acceptors {
        /// The encoded membership of the acceptors.
        #[serde(borrow, with = "serde_bytes")]
        members: &'a [u8],
        /// That of the acceptors that hand off; empty when they are retired.
        #[serde(borrow, with = "serde_bytes")]
        previous: &'a [u8],
    },
    /// Sets the limit on Paxos instances, atomically with the other limits of the same call.
    InstanceLimit {
        /// The most instances on a node.
        instances: u64,
        /// The new limits of keys and values.
        limits: KvLimitsChange,
        /// Those of the key history, if they change.
        history: Option<HistoryChange>,
    },
    /// Deletes all keys with a prefix, or none if there are more than [`Limits::PAGE`].
    KvDeletePrefix {
        /// The prefix; not empty.
        prefix: &'a str,
        /// The token that must still hold its lock.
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
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::TxnFor`], with the operations of version 8.
    TxnV8 {
        /// The encoded [`Txn`](super::txn::Txn).
        #[serde(borrow, with = "serde_bytes")]
        body: &'a [u8],
        /// The session that its puts name, if any.
        session: Option<SessionKey<'a>>,
        /// The token that must still hold its lock.
        fence: Option<Fence<'a>>,
    },
    /// Like [`Action::InstanceLimit`], for the bytes of the learned values.
    InstanceByteLimit {
        /// The most bytes on a node.
        bytes: u64,
        /// The most instances, if that changes.
        instances: Option<u64>,
        /// The new limits of keys and values.
        limits: KvLimitsChange,
        /// Those of the key history, if they change.
        history: Option<HistoryChange>,
    },
    /// Retires Paxos instances: see [`paxos::retirement`].
    Retire {
        /// The prefix of their names.
        prefix: &'a str,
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
    Content(#[from] postcard::Error),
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
        postcard::to_extend(&(self.author, self.request), bytes)
            .and_then(|bytes| postcard::to_extend(&self.action, bytes))
            .unwrap_or_default()
    }

    /// Decodes a command, which borrows its texts from the bytes.
    ///
    /// # Errors
    /// The bytes are not exactly one command of this version.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        Self::decode_parts(bytes).map(|(command, _)| command)
    }

    /// Like [`Command::decode`], and also returns the bytes of the action.
    pub(super) fn decode_parts(bytes: &'a [u8]) -> Result<(Self, &'a [u8]), Malformed> {
        let other = || Malformed::Version { found: bytes.first().map_or_else(|| "none".into(), u8::to_string) };
        let (&version, rest) = bytes.split_first().filter(|(version, _)| **version <= VERSION).ok_or_else(other)?;
        let (time, rest) = rest.split_first_chunk().ok_or(postcard::Error::DeserializeUnexpectedEnd)?;
        let ((author, request), action_bytes) = postcard::take_from_bytes(rest)?;
        let (action, trailing): (Action<'_>, _) = postcard::take_from_bytes(action_bytes)?;
        // Otherwise nodes of different versions would disagree about such an entry. Programs that could already change the
        // limits, but did not wait for the others, wrote version 1.
        let is_early = version == FIRST && matches!(action, Action::KvLimit { .. });
        let is_raised = version >= RAISED.max(action.version());
        if action.version() != version && !is_early && !is_raised {
            return Err(other());
        }
        if !trailing.is_empty() {
            return Err(Malformed::Trailing(trailing.len()));
        }
        Ok((Self { request, time_ms: u64::from_le_bytes(*time), author, action }, action_bytes))
    }

    /// Checks what does not depend on the services' state: the validity of names and the length of texts. The node that
    /// takes a call checks this before it uses up an entry; the services check it again.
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

/// Writes the log time that the leader proposes into an encoded command. Does nothing to an empty entry.
pub fn stamp(bytes: &mut [u8], time_ms: u64) {
    if let Some(place) = bytes.get_mut(1..HEADER) {
        place.copy_from_slice(&time_ms.to_le_bytes());
    }
}

/// Gives an encoded command the newest version, so that it raises the cluster's. Does nothing to an empty entry.
pub fn raise(bytes: &mut [u8]) {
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

/// A hash that distinguishes a repeated call from another call with the same request id.
pub(super) fn fingerprint(action_bytes: &[u8]) -> u64 {
    xxh64(action_bytes, 0)
}

/// The texts and the token of an action. A lock has an owner; all others have none.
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

    pub(super) fn check(&self, limits: &Limits) -> Result<(), Refusal> {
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
                paxos::limit::check_bytes(bytes)?;
                instances.map_or(Ok(()), paxos::limit::check)?;
                limits.check()?;
                history.map_or(Ok(()), |history| history.check())
            }
            Self::InstanceLimit { instances, limits, history } => {
                paxos::limit::check(instances)?;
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

    /// The session that the action names, which lives on by that.
    #[doc(hidden)]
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

    /// The approximate length of the texts, so that encoding allocates once.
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
