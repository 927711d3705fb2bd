//! The results of the operations in a history.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub enum Answer {
    /// This value is chosen.
    Chosen {
        /// The value.
        value: String,
    },
    /// The node knows no decision.
    Undecided,
    /// The operation took effect.
    Done,
    /// The write took effect, and the key now has this version.
    Written {
        /// The version.
        version: u64,
    },
    /// The value exists.
    Found {
        /// The value.
        value: String,
        /// Its version, if the object has versions.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<u64>,
    },
    /// The object does not exist; nothing changed.
    Absent,
    /// The key has another version, 0 if it does not exist; nothing changed.
    Conflict {
        /// The actual version.
        version: u64,
    },
    /// The file exists already; nothing changed.
    Exists,
    /// The whole content of the file.
    Content {
        /// The text.
        text: String,
    },
    /// The caller holds the lock.
    Granted {
        /// The fencing token.
        token: u64,
    },
    /// Another owner holds the lock, or all items of the queue; nothing changed.
    Busy,
    /// The caller does not hold the lock, or has no item or no session; nothing changed.
    NotHeld,
    /// The caller has this item of the queue.
    Taken {
        /// The item.
        #[serde(flatten)]
        item: Post,
        /// The fencing token.
        token: u64,
    },
    /// The post or item was added, or the session opened.
    Posted {
        /// The assigned ID.
        id: String,
    },
    /// All posts, in the board's order.
    Listed {
        /// The posts.
        posts: Vec<Post>,
    },
    /// The transaction was done.
    Transacted {
        /// Whether its comparisons held.
        succeeded: bool,
        /// The results of the operations in the executed branch.
        results: Vec<Self>,
    },
    /// The contents of the lists before this operation's appends.
    Lists {
        /// The elements of each list, in order.
        lists: BTreeMap<String, Vec<String>>,
        /// Whether nothing was appended, so that the operation only read.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        refused: bool,
    },
    /// The changes of keys, in order.
    Changed {
        /// The changes.
        changes: Vec<Change>,
        /// The revision up to which the changes are complete.
        next: u64,
    },
    /// All keys, in order, at the revision that the event names.
    Keys {
        /// The keys.
        keys: Vec<Row>,
    },
    /// The requested revision is compacted.
    Forgotten {
        /// The oldest retained revision.
        oldest: u64,
    },
}

/// A key with its value, or a change of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The key.
    pub key: String,
    /// The value; `None` if the key was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The version of the value, or of the deleted value.
    pub version: u64,
}

/// A watch event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The revision of the write.
    pub revision: u64,
    /// The changed key.
    #[serde(flatten)]
    pub row: Row,
}

/// A post on the board, or an item of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Post {
    /// The ID of the post or item.
    pub id: String,
    /// The text of the post, or the value of the item.
    pub text: String,
}

impl Answer {
    /// Whether this result implies that the operation changed nothing, whatever the object's state. Results of reads
    /// are excluded.
    #[must_use]
    pub(super) const fn is_refusal(&self) -> bool {
        matches!(self, Self::Absent | Self::Conflict { .. } | Self::Exists | Self::Busy | Self::NotHeld)
    }

    /// The single value that the answer contains, if any.
    #[must_use]
    pub(super) fn value(&self) -> Option<&str> {
        match self {
            Self::Chosen { value } | Self::Found { value, .. } => Some(value),
            _ => None,
        }
    }
}
