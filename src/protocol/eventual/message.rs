//! The messages of the eventual board.

use serde::{Deserialize, Serialize};

use super::state::{Operation, Stamp};
use crate::clock::VectorClock;
use crate::wire::alone;

/// The messages of the eventual board; the table in [`super`] lists their senders and purposes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    #[serde(rename = "eventual.spread", with = "alone::spread")]
    Spread(Spread),
    #[serde(rename = "eventual.have", with = "alone::have")]
    Have(Have),
    #[serde(rename = "eventual.ask", with = "alone::ask")]
    Ask(Ask),
    #[serde(rename = "eventual.tell", with = "alone::tell")]
    Tell(Tell),
}

/// The sender's progress, which every message carries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Have {
    /// The sender's logical clock.
    pub clock: u64,
    /// The sender's version vector.
    pub versions: VectorClock,
    /// A version vector that covers the deletes whose tombstones the sender has collected.
    pub forgotten: VectorClock,
    /// A hash of its visible entries: as many bits of the board's digest as fit into an XML-RPC integer.
    pub digest: u64,
}

/// A client operation that the sender accepted.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Spread {
    /// The sender's progress, including this operation.
    pub have: Have,
    /// The clock of the sender's previous operation; 0 if there is none. While the sender recovers, its operations are
    /// provisional: no version vector may cover them yet. For such an operation this field is the operation's own
    /// clock.
    pub previous: u64,
    /// The operation.
    pub operation: Operation,
}

/// Requests the operations that the sender lacks.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ask {
    /// The sender's progress.
    pub have: Have,
    /// The sender's ID for this repair. Responses repeat the ID, so that the sender can ignore responses to earlier
    /// repairs.
    pub repair: u64,
    /// Whether the sender needs a full state transfer, because it cannot determine what it lacks.
    pub whole: bool,
    /// The last entry received, after which the next page starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Stamp>,
}

/// Returns operations that the receiver lacks, one page at a time.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tell {
    /// The sender's progress.
    pub have: Have,
    /// The number of the repair.
    pub repair: u64,
    /// The `after` field of the request. The receiver uses it to recognise a late response to an earlier request of the
    /// same repair.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Stamp>,
    /// A number that changes when the sender restarts, or when it removes entries whose deletes the receiver may not
    /// know. If the number differs from that of the previous page, the receiver restarts the repair.
    pub era: u64,
    /// Whether this is a full state transfer. Otherwise the pages contain only the operations beyond the receiver's
    /// version vector.
    pub whole: bool,
    /// The winning operations, ordered by entry.
    pub operations: Vec<Operation>,
    /// Whether more pages follow, which the receiver then requests.
    pub more: bool,
    /// Whether the sender is still receiving the board itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub newcomer: bool,
}

impl Message {
    /// The approximate size of its texts, in bytes.
    pub(crate) fn weight(&self) -> usize {
        let text = |operation: &Operation| operation.text.as_ref().map_or(0, |text| text.len());
        match self {
            Self::Spread(spread) => text(&spread.operation),
            Self::Tell(tell) => tell.operations.iter().map(|operation| text(operation) + 128).sum(),
            Self::Have(_) | Self::Ask(_) => 0,
        }
    }
}
