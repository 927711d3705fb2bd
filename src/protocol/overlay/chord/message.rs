//! The messages of the distributed hash table.

use serde::{Deserialize, Serialize};

use crate::overlay::ring::{Point, Position};
use crate::overlay::{self, Item, Key, Stamp, Version};
use crate::types::NodeId;

/// The messages of the hash table; see the table in [`super`].
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    Find {
        id: u64,
        target: Position,
        upkeep: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        silent: Vec<NodeId>,
    },
    Next {
        id: u64,
        nearer: Vec<Point>,
        upkeep: bool,
    },
    Found {
        id: u64,
        owners: Vec<Point>,
        upkeep: bool,
    },
    Outside {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<u64>,
        joining: bool,
    },
    Stabilise {
        of: Position,
        by: Point,
    },
    Neighbours {
        to: Position,
        of: Point,
        #[serde(skip_serializing_if = "Option::is_none")]
        predecessor: Option<Point>,
        successors: Vec<Point>,
    },
    Leaving {},
    Fetch {
        id: u64,
        key: Key,
    },
    Held {
        id: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<Version>,
        room: bool,
        /// Whether the sender may have lost the key.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unsure: bool,
    },
    Copies {
        #[serde(skip_serializing_if = "Option::is_none")]
        id: Option<u64>,
        items: Vec<Item>,
    },
    Copied {
        id: u64,
        kept: bool,
    },
    Compare {
        from: Position,
        to: Position,
        digest: Digest,
    },
    Holding {
        from: Position,
        to: Position,
        have: Vec<(Position, Stamp)>,
    },
    Want {
        positions: Vec<Position>,
    },
}

impl Message {
    pub(in crate::overlay) const fn name(&self) -> &'static str {
        match self {
            Self::Find { .. } => "dht.find",
            Self::Next { .. } => "dht.next",
            Self::Found { .. } => "dht.found",
            Self::Outside { .. } => "dht.outside",
            Self::Stabilise { .. } => "dht.stabilise",
            Self::Neighbours { .. } => "dht.neighbours",
            Self::Leaving {} => "dht.leaving",
            Self::Fetch { .. } => "dht.fetch",
            Self::Held { .. } => "dht.held",
            Self::Copies { .. } => "dht.copies",
            Self::Copied { .. } => "dht.copied",
            Self::Compare { .. } => "dht.compare",
            Self::Holding { .. } => "dht.holding",
            Self::Want { .. } => "dht.want",
        }
    }

    pub(in crate::overlay) fn key(&self) -> Option<&Key> {
        match self {
            Self::Fetch { key, .. } => Some(key),
            Self::Copies { items, .. } if items.len() == 1 => items.first().map(|item| &item.key),
            _ => None,
        }
    }

    pub(crate) const fn is_upkeep(&self) -> bool {
        match self {
            Self::Find { upkeep, .. } | Self::Next { upkeep, .. } | Self::Found { upkeep, .. } => *upkeep,
            Self::Stabilise { .. } | Self::Neighbours { .. } | Self::Compare { .. } => true,
            _ => false,
        }
    }
}

impl From<Message> for crate::Message {
    fn from(message: Message) -> Self {
        overlay::Message::Dht(message).into()
    }
}

/// A hash of the keys in a range of the ring. It reuses `Position`, because it has the same size and text form.
pub type Digest = Position;
