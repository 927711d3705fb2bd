//! The records in which a node persists its overlay state.

use serde::{Deserialize, Serialize};

use super::{Item, Key, Overlay};
use crate::registry::Registered;

/// A node's separate key spaces. The order of the variants is part of the backup format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Namespace {
    /// Copies of the distributed hash table.
    Dht,
    /// Keys set on this node, for flooding.
    Flood,
    /// Keys set on this node, for the index.
    Index,
    /// The entries of the central index. They have no values; the node in an entry's stamp is the key's holder.
    Directory,
}

impl Namespace {
    /// All namespaces, with their names in the database.
    pub const ALL: [(Self, &'static str); 4] =
        [(Self::Dht, "dht"), (Self::Flood, "flood"), (Self::Index, "index"), (Self::Directory, "directory")];

    /// The name in the database.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(shelf, _)| *shelf == self).map_or("", |(_, name)| name)
    }
}

/// The records that a node saves about overlays.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Record {
    /// A new version of a key, which replaces the stored one.
    Hold {
        /// The namespace.
        shelf: Namespace,
        /// The key and its version.
        item: Item,
    },
    /// A key is deleted.
    Release {
        /// The namespace.
        shelf: Namespace,
        /// The key.
        key: Key,
    },
    /// Whether the node shall be part of the ring.
    Membership {
        /// `true` until a client requests a leave.
        joined: bool,
    },
    /// Sequence numbers that may be used from now on, and must not be reused after a crash.
    Reserve {
        /// The namespace of the sequence numbers.
        shelf: Namespace,
        /// The last reserved number.
        upto: u64,
    },
}

impl From<Record> for crate::Record {
    fn from(record: Record) -> Self {
        Overlay::to_save(record)
    }
}
