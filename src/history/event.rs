//! The events and operations of a history.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Answer;
use super::objects::{names, object_of};

/// One line of a recording.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Event {
    /// A process begins an operation.
    Invoke {
        /// The client; it runs one operation at a time.
        process: u64,
        /// The time in nanoseconds since the recording began.
        time_ns: u64,
        /// The operation.
        #[serde(flatten)]
        op: Op,
    },
    /// The operation took effect, and the client got this answer.
    Return {
        /// The client.
        process: u64,
        /// When the client got the answer.
        time_ns: u64,
        /// The answer.
        #[serde(flatten)]
        answer: Answer,
        /// The revision of the write or read, if the response has one. Watches are checked against it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        revision: Option<u64>,
    },
    /// The operation failed definitely: it had no effect, and never will.
    Fail {
        /// The client.
        process: u64,
        /// When the client learned this.
        time_ns: u64,
        /// A human-readable reason.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        reason: String,
    },
    /// The outcome is unknown: the operation may have taken effect, may take effect later, or may never do so.
    Unknown {
        /// The client.
        process: u64,
        /// When the client gave up.
        time_ns: u64,
        /// A human-readable reason.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        reason: String,
    },
}

impl Event {
    /// The client.
    #[must_use]
    pub const fn process(&self) -> u64 {
        match self {
            Self::Invoke { process, .. }
            | Self::Return { process, .. }
            | Self::Fail { process, .. }
            | Self::Unknown { process, .. } => *process,
        }
    }

    /// The time.
    #[must_use]
    pub(crate) const fn time_ns(&self) -> u64 {
        match self {
            Self::Invoke { time_ns, .. }
            | Self::Return { time_ns, .. }
            | Self::Fail { time_ns, .. }
            | Self::Unknown { time_ns, .. } => *time_ns,
        }
    }
}

/// A client's operation. Most are serialised under the name of their RPC method. Each variant's doc lists its possible
/// [`Answer`]s.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op")]
pub enum Op {
    /// Proposes a value: `chosen`.
    #[serde(rename = "propose")]
    Propose {
        /// The instance.
        instance: String,
        /// The value, in any form that distinguishes values.
        value: String,
    },
    /// Reads the chosen value at a node: `chosen`, or `undecided` if the node has not learned it.
    #[serde(rename = "decided")]
    Decided {
        /// The instance.
        instance: String,
    },
    /// Writes a key: `written` or `done`.
    #[serde(rename = "kv.put")]
    Put {
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// Reads a key: `found` or `absent`.
    #[serde(rename = "kv.get")]
    Get {
        /// The key.
        key: String,
    },
    /// Deletes a key: `written` or `done`, or `absent` if it did not exist.
    #[serde(rename = "kv.delete")]
    Remove {
        /// The key.
        key: String,
    },
    /// Writes a key if it has the expected version, where 0 means that the key must not exist. Returns `written` or
    /// `done` on success, otherwise `conflict` or `absent`.
    #[serde(rename = "kv.cas")]
    Cas {
        /// The key.
        key: String,
        /// The expected version.
        version: u64,
        /// The new value.
        value: String,
    },
    /// Executes one of two branches atomically: `transacted`. The branches consist of puts, gets and deletes.
    #[serde(rename = "kv.txn")]
    Txn {
        /// The conditions for the `then` branch.
        compare: Vec<Held>,
        /// The operations if all conditions hold.
        then: Vec<Self>,
        /// The operations if a condition fails.
        #[serde(default)]
        otherwise: Vec<Self>,
    },
    /// Opens a session: `posted`, with its id.
    #[serde(rename = "session.open")]
    OpenSession {
        /// The TTL: the session's minimum lifetime after each call that names it.
        ttl_ms: u64,
        /// The session ID, once the response has arrived.
        #[serde(skip)]
        session: Option<String>,
    },
    /// Restarts a session's TTL: `done`, or `not_held` if it has ended.
    #[serde(rename = "session.renew")]
    RenewSession {
        /// The session.
        session: String,
    },
    /// Ends a session, with its keys: `done`, or `not_held` if it has ended.
    #[serde(rename = "session.close")]
    CloseSession {
        /// The session.
        session: String,
    },
    /// Writes a key that is deleted when a session ends (`kv.put` with the option `session`). Returns `written` or
    /// `done`, or `not_held` if the session has ended.
    #[serde(rename = "session.put")]
    PutFor {
        /// The session.
        session: String,
        /// The key.
        key: String,
        /// The new value.
        value: String,
    },
    /// The expiry of a session. The checker adds this operation; no client invokes it.
    #[serde(skip)]
    EndSession {
        /// The session.
        session: String,
    },
    /// Atomically reads lists and then appends elements to some of them: `lists`. Clients choose how a list is stored,
    /// for example in a key that transactions read and write back.
    #[serde(rename = "lists")]
    Lists {
        /// The lists to read.
        read: Vec<String>,
        /// The elements to append; no element may be appended to a list by two operations.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        append: Vec<Element>,
    },
    /// Requests the changes to keys under some prefixes after a revision: `changed` or `forgotten`.
    #[serde(rename = "kv.watch")]
    Watch {
        /// The key prefixes.
        prefixes: Vec<String>,
        /// The revision.
        since: u64,
    },
    /// Lists the keys under a prefix: `keys` or `forgotten`.
    #[serde(rename = "kv.list")]
    ListKeys {
        /// The key prefix.
        prefix: String,
        /// The revision; without one, the list must reflect all acknowledged writes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<u64>,
    },
    /// Creates an empty file: `done`, or `exists`.
    #[serde(rename = "files.create")]
    Create {
        /// The file.
        name: String,
    },
    /// Appends text to a file: `done`, or `absent`.
    #[serde(rename = "files.append")]
    Append {
        /// The file.
        name: String,
        /// The text, with its line feed if it has one.
        text: String,
    },
    /// Reads a whole file: `content`, or `absent`.
    #[serde(rename = "files.read")]
    ReadFile {
        /// The file.
        name: String,
    },
    /// Deletes a file: `done`, or `absent`.
    #[serde(rename = "files.delete")]
    DeleteFile {
        /// The file.
        name: String,
    },
    /// Acquires a lock. Returns `granted`, or `busy` if the caller neither holds the lock nor waits in its queue.
    #[serde(rename = "lock.acquire")]
    Acquire {
        /// The lock.
        name: String,
        /// The owner.
        owner: String,
        /// The time to live: how long the grant lasts at least, unless released.
        ttl_ms: u64,
        /// Whether the lock is acquired in shared mode.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        shared: bool,
        /// The maximum number of concurrent holders, for a semaphore.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        holders: Option<u64>,
    },
    /// Extends a grant: `done`, or `not_held`.
    #[serde(rename = "lock.renew")]
    Renew {
        /// The lock.
        name: String,
        /// The owner.
        owner: String,
        /// The token of the grant.
        token: u64,
        /// The new TTL, counted from this call.
        ttl_ms: u64,
    },
    /// Releases a lock: `done`, or `not_held`.
    #[serde(rename = "lock.release")]
    Release {
        /// The lock.
        name: String,
        /// The owner.
        owner: String,
        /// The token of the grant.
        token: u64,
    },
    /// Adds an item at the end of a queue: `posted`.
    #[serde(rename = "queue.put")]
    Enqueue {
        /// The queue.
        name: String,
        /// The value.
        value: String,
    },
    /// Takes the first unclaimed item. Returns `taken`, or `busy` if no item is free and the caller does not wait for
    /// one.
    #[serde(rename = "queue.take")]
    Take {
        /// The queue.
        name: String,
        /// The minimum time until the item is redelivered.
        ttl_ms: u64,
    },
    /// Removes the item that a client has: `done`, or `not_held`.
    #[serde(rename = "queue.ack")]
    Acknowledge {
        /// The queue.
        name: String,
        /// The token of the item.
        token: u64,
    },
    /// Adds a post at the end of the board: `posted`.
    #[serde(rename = "board.strong.post")]
    Post {
        /// The text.
        text: String,
    },
    /// Changes a post's text: `done`, or `absent`.
    #[serde(rename = "board.strong.modify")]
    Modify {
        /// The id of the post.
        id: String,
        /// The new text.
        text: String,
    },
    /// Deletes a post: `done`, or `absent`.
    #[serde(rename = "board.strong.delete")]
    DeletePost {
        /// The id of the post.
        id: String,
    },
    /// Reads the whole board: `listed`.
    #[serde(rename = "board.strong.list")]
    List,
    /// Reads a quorum register: `found` or `absent`.
    #[serde(rename = "register.read")]
    ReadRegister {
        /// The register.
        key: String,
    },
    /// Writes a quorum register: `done`.
    #[serde(rename = "register.write")]
    WriteRegister {
        /// The register.
        key: String,
        /// The new value.
        value: String,
    },
}

/// A condition of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The key.
    pub key: String,
    /// The value that the key must have; `None` if the key must not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
}

/// An element that is appended to a list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Element {
    /// The list.
    pub list: String,
    /// The element.
    pub element: String,
}

/// The kind of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// An instance of single-decree Paxos.
    Decision,
    /// A key of the key-value store.
    Key,
    /// A group of keys and sessions that are checked together, because transactions or sessions link them.
    Keys,
    /// All lists.
    Lists,
    /// A file of the file service.
    File,
    /// A lock.
    Lock,
    /// A queue.
    Queue,
    /// The strong board; there is only one.
    Board,
    /// A quorum register.
    Register,
    /// The key history, as watches and lists observe it.
    Changes,
}

/// The object of an operation. The checker treats each object separately.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// The kind.
    pub kind: Kind,
    /// Its name: empty for the board, the lists and the key history; for connected keys and sessions, all their names.
    pub name: String,
}

impl Op {
    /// The object of this operation.
    #[must_use]
    pub(crate) fn object(&self) -> Object {
        let (kind, name) = match self {
            Self::Txn { .. }
            | Self::PutFor { .. }
            | Self::OpenSession { .. }
            | Self::RenewSession { .. }
            | Self::CloseSession { .. }
            | Self::EndSession { .. } => return object_of(names(self).iter().map(|name| &**name)),
            Self::Propose { instance, .. } | Self::Decided { instance } => (Kind::Decision, instance.as_str()),
            Self::Put { key, .. } | Self::Get { key } | Self::Remove { key } | Self::Cas { key, .. } => {
                (Kind::Key, key.as_str())
            }
            Self::Create { name } | Self::Append { name, .. } | Self::ReadFile { name } | Self::DeleteFile { name } => {
                (Kind::File, name.as_str())
            }
            Self::Acquire { name, .. } | Self::Renew { name, .. } | Self::Release { name, .. } => {
                (Kind::Lock, name.as_str())
            }
            Self::Enqueue { name, .. } | Self::Take { name, .. } | Self::Acknowledge { name, .. } => {
                (Kind::Queue, name.as_str())
            }
            Self::Post { .. } | Self::Modify { .. } | Self::DeletePost { .. } | Self::List => (Kind::Board, ""),
            Self::Lists { .. } => (Kind::Lists, ""),
            Self::Watch { .. } | Self::ListKeys { .. } => (Kind::Changes, ""),
            Self::ReadRegister { key } | Self::WriteRegister { key, .. } => (Kind::Register, key.as_str()),
        };
        Object { kind, name: name.to_owned() }
    }

    /// The keys that the operation uses, in order.
    #[must_use]
    pub fn keys(&self) -> Vec<&str> {
        match self {
            Self::Txn { compare, then, otherwise } => {
                let compared = compare.iter().map(|held| held.key.as_str());
                let mut keys: Vec<&str> = compared.chain(then.iter().chain(otherwise).flat_map(Self::keys)).collect();
                keys.sort_unstable();
                keys.dedup();
                keys
            }
            _ => self.key().into_iter().collect(),
        }
    }

    /// The key of an operation on a single key; `None` for a transaction.
    fn key(&self) -> Option<&str> {
        match self {
            Self::Put { key, .. }
            | Self::PutFor { key, .. }
            | Self::Get { key }
            | Self::Remove { key }
            | Self::Cas { key, .. } => Some(key),
            _ => None,
        }
    }

    /// The ID of the operation's session, if known.
    #[must_use]
    pub fn session(&self) -> Option<&str> {
        match self {
            Self::OpenSession { session, .. } => session.as_deref(),
            Self::RenewSession { session }
            | Self::CloseSession { session }
            | Self::PutFor { session, .. }
            | Self::EndSession { session } => Some(session),
            _ => None,
        }
    }

    /// Whether this operation can have this answer.
    #[must_use]
    pub(crate) fn admits(&self, answer: &Answer) -> bool {
        use Answer::{
            Absent, Busy, Changed, Chosen, Conflict, Content, Done, Exists, Forgotten, Found, Granted, Keys, Listed,
            NotHeld, Posted, Taken, Transacted, Undecided, Written,
        };
        match self {
            Self::Propose { .. } => matches!(answer, Chosen { .. }),
            Self::Decided { .. } => matches!(answer, Chosen { .. } | Undecided),
            Self::Put { .. } => matches!(answer, Written { .. } | Done),
            Self::Get { .. } | Self::ReadRegister { .. } => matches!(answer, Found { .. } | Absent),
            Self::Remove { .. } => matches!(answer, Written { .. } | Done | Absent),
            Self::Cas { .. } => matches!(answer, Written { .. } | Done | Conflict { .. } | Absent),
            Self::Txn { then, otherwise, .. } => {
                let Transacted { succeeded, results } = answer else { return false };
                let operations = if *succeeded { then } else { otherwise };
                let is_known = |op: &Self| matches!(op, Self::Put { .. } | Self::Get { .. } | Self::Remove { .. });
                operations.len() == results.len()
                    && operations.iter().zip(results).all(|(op, answer)| is_known(op) && op.admits(answer))
            }
            Self::PutFor { .. } => matches!(answer, Written { .. } | Done | NotHeld),
            Self::EndSession { .. } => false,
            Self::Lists { read, append } => match answer {
                Answer::Lists { lists, refused } => {
                    lists.keys().collect::<BTreeSet<_>>() == read.iter().collect() && !(*refused && append.is_empty())
                }
                _ => false,
            },
            Self::Watch { .. } => matches!(answer, Changed { .. } | Forgotten { .. }),
            Self::ListKeys { .. } => matches!(answer, Keys { .. } | Forgotten { .. }),
            Self::Create { .. } => matches!(answer, Done | Exists),
            Self::ReadFile { .. } => matches!(answer, Content { .. } | Absent),
            Self::Append { .. } | Self::DeleteFile { .. } | Self::Modify { .. } | Self::DeletePost { .. } => {
                matches!(answer, Done | Absent)
            }
            Self::Acquire { .. } => matches!(answer, Granted { .. } | Busy),
            Self::Renew { .. }
            | Self::Release { .. }
            | Self::Acknowledge { .. }
            | Self::RenewSession { .. }
            | Self::CloseSession { .. } => matches!(answer, Done | NotHeld),
            Self::Take { .. } => matches!(answer, Taken { .. } | Busy),
            Self::Post { .. } | Self::Enqueue { .. } | Self::OpenSession { .. } => matches!(answer, Posted { .. }),
            Self::List => matches!(answer, Listed { .. }),
            Self::WriteRegister { .. } => matches!(answer, Done),
        }
    }

    /// Whether the operation only reads.
    #[must_use]
    pub(super) const fn is_read(&self) -> bool {
        matches!(
            self,
            Self::Decided { .. } | Self::Get { .. } | Self::ReadFile { .. } | Self::List | Self::ReadRegister { .. }
        )
    }

    /// Whether the operation can remove or change content of a file or a board.
    #[must_use]
    pub(super) const fn removes_content(&self) -> bool {
        matches!(self, Self::DeleteFile { .. } | Self::DeletePost { .. } | Self::Modify { .. })
    }

    /// Whether running `earlier` and then this operation has the same effect as running only one of them. That holds if
    /// this operation overwrites `earlier`, or is a proposal, which has no effect once a value is chosen. If both have
    /// an unknown outcome, the search may skip that order.
    #[must_use]
    pub(super) fn collapses_with(&self, earlier: &Self) -> bool {
        match self {
            Self::Put { .. } | Self::Remove { .. } => self.key() == earlier.key(),
            Self::WriteRegister { .. } | Self::Propose { .. } => true,
            _ => false,
        }
    }

    /// The texts that the operation may write.
    #[must_use]
    pub(crate) fn texts(&self) -> Vec<&str> {
        match self {
            Self::Propose { value, .. }
            | Self::Put { value, .. }
            | Self::PutFor { value, .. }
            | Self::Cas { value, .. }
            | Self::Enqueue { value, .. }
            | Self::WriteRegister { value, .. } => vec![value],
            Self::Append { text, .. } | Self::Post { text } | Self::Modify { text, .. } => vec![text],
            Self::Txn { then, otherwise, .. } => then.iter().chain(otherwise).flat_map(Self::texts).collect(),
            _ => Vec::new(),
        }
    }
}
