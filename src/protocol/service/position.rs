//! The position of an entry in the replicated log.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The position of an entry in the log: its epoch and its index, like ZooKeeper's transaction ID (zxid).
///
/// The log index alone is unique, because the log is contiguous over all epochs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The entry's epoch: the round of the ballot of the leader that appended it.
    pub epoch: u64,
    /// The log index.
    pub counter: u64,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.epoch, self.counter)
    }
}
