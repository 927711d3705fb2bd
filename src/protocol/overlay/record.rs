//! The records in which a node persists its overlay state.

use super::{Item, Key, Overlay};
use crate::registry::Registered;

/// The separate stores of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Namespace {
    /// Copies of the distributed hash table.
    Dht,
    /// Keys set on this node, for flooding.
    Flood,
    /// Keys set on this node, for the index.
    Index,
    /// The index itself: without values; the node in the stamp is the holder.
    Directory,
}

impl Namespace {
    /// All of them, with their names in the database.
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
    /// A new version of a key, which replaces the present one.
    Hold {
        /// The store.
        shelf: Namespace,
        /// The key and its version.
        item: Item,
    },
    /// A key is deleted.
    Release {
        /// The store.
        shelf: Namespace,
        /// The key.
        key: Key,
    },
    /// Whether the node shall be part of the ring.
    Membership {
        /// `true` until the node is told to leave.
        joined: bool,
    },
    /// Numbers that may be used from now on, and must not be used again after a crash.
    Reserve {
        /// The store that they belong to.
        shelf: Namespace,
        /// The last of them.
        upto: u64,
    },
}

impl From<Record> for crate::Record {
    fn from(record: Record) -> Self {
        Overlay::to_save(record)
    }
}
