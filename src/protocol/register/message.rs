//! The messages of the quorum registers.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::state::{Timestamp, Timestamped};
use crate::wire::alone;

/// The messages of the register; the table in [`super`] lists their senders and purposes. `call` is the coordinator's
/// ID for a client's call; a response counts only for that call.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    #[serde(rename = "register.query", with = "alone::query")]
    Query(Query),
    #[serde(rename = "register.held", with = "alone::held")]
    Held(Answer),
    #[serde(rename = "register.store", with = "alone::store")]
    Store(Store),
    #[serde(rename = "register.stored", with = "alone::stored")]
    Stored(Stored),
}

/// Requests the receiver's copy.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Query {
    /// The coordinator's number for the call.
    pub call: u64,
    /// The register.
    pub name: Arc<str>,
}

/// The sender's copy.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The coordinator's number for the call.
    pub call: u64,
    /// `None` if the register was never written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<Timestamped>,
}

/// Instructs the receiver to store a value, unless its own has a higher timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Store {
    /// The coordinator's number for the call.
    pub call: u64,
    /// The register.
    pub name: Arc<str>,
    /// The value to store.
    pub held: Timestamped,
}

/// Confirms that the sender has this value, or one with a higher timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stored {
    /// The coordinator's number for the call.
    pub call: u64,
    /// The timestamp of the value.
    pub timestamp: Timestamp,
}

impl crate::registry::Message {
    /// The register that this message reads or writes.
    #[must_use]
    pub fn register(&self) -> Option<&str> {
        match self {
            Self::Register(Message::Query(Query { name, .. }) | Message::Store(Store { name, .. })) => Some(name),
            _ => None,
        }
    }
}
