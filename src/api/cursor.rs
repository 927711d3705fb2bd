//! Watch cursors: positions in a history, which clients pass from one call to the next.
//!
//! A revision alone does not identify its log: after a lab restart, in another cluster, or after a restore, the same
//! revision denotes a different entry. So if a client passes `since` as a string, the response contains a `position`: a
//! string with the generation, the revision, the log's chain hash at that revision, and the cluster ID. A node can then
//! check whether the position belongs to its own history. Plain revisions also work, but a node can reject them only if
//! they are ahead of the latest state or were skipped by a restore.
//!
//! The eventual board has no log: each node numbers the changes as it learns of them. There the position names the
//! process that assigned the number, and any other process refuses it. A plain number also works with the node's next
//! process.
//!
//! # Caveats
//!
//! The hash of a position that was compacted into a snapshot is not available. For such a position the node compares
//! only the generation and the cluster ID.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, IntoDeserializer, Visitor};
use synod_xmlrpc::{any_u64, without_point};

use crate::method::typed;
use crate::types::digits;

/// The position after which a client wants events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WatchCursor {
    /// The revision, or the change number of the eventual board.
    pub counter: u64,
    /// The generation of the log; 0 if the client gave none.
    pub generation: u64,
    /// The log's chain hash at the revision; for the eventual board, the process's nonce.
    pub hash: Option<u64>,
    /// The random part of the cluster ID.
    pub cluster: Option<u64>,
    /// Whether the client wants its next position as text.
    pub is_text: bool,
}

impl fmt::Display for WatchCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.generation, self.hash) {
            (generation, None) if self.cluster.is_some() => write!(f, "{generation}.{}.-", self.counter),
            (0, None) => write!(f, "{}", self.counter),
            (generation, None) => write!(f, "{generation}.{}", self.counter),
            (generation, Some(hash)) => write!(f, "{generation}.{}.{hash:016x}", self.counter),
        }?;
        self.cluster.map_or(Ok(()), |cluster| write!(f, ".{cluster:016x}"))
    }
}

typed! { "int", "string" => WatchCursor; }

impl<'de> Deserialize<'de> for WatchCursor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WatchCursorVisitor)
    }
}

struct WatchCursorVisitor;

impl Visitor<'_> for WatchCursorVisitor {
    type Value = WatchCursor;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a revision, or a position returned by a node")
    }

    fn visit_u64<E: de::Error>(self, counter: u64) -> Result<WatchCursor, E> {
        Ok(WatchCursor { counter, ..WatchCursor::default() })
    }

    fn visit_i64<E: de::Error>(self, counter: i64) -> Result<WatchCursor, E> {
        let counter = u64::try_from(counter).map_err(|_| E::invalid_value(de::Unexpected::Signed(counter), &self))?;
        self.visit_u64(counter)
    }

    /// Nodes send a revision beyond 32 bits as a double.
    fn visit_f64<E: de::Error>(self, counter: f64) -> Result<WatchCursor, E> {
        self.visit_u64(any_u64(counter.into_deserializer())?)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<WatchCursor, E> {
        let hex = |text: &str| u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
        // No generation exceeds 32 bits, so `7884000000000.0` is a revision that was sent as a double.
        let parts: Vec<&str> = without_point(text).split('.').collect();
        let read = || {
            let since = WatchCursor { is_text: true, ..WatchCursor::default() };
            Some(match *parts.as_slice() {
                // An empty string means the beginning.
                [""] => since,
                [counter] => WatchCursor { counter: digits(counter)?, ..since },
                [generation, counter] => {
                    WatchCursor { generation: digits(generation)?, counter: digits(counter)?, ..since }
                }
                [generation, counter, hash] => WatchCursor {
                    generation: digits(generation)?,
                    counter: digits(counter)?,
                    hash: Some(hex(hash)?),
                    ..since
                },
                [generation, counter, hash, cluster] => WatchCursor {
                    generation: digits(generation)?,
                    counter: digits(counter)?,
                    hash: if hash == "-" { None } else { Some(hex(hash)?) },
                    cluster: Some(hex(cluster)?),
                    ..since
                },
                _ => return None,
            })
        };
        read().ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
    }
}
