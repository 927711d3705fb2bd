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
//!
//! Release 0.2.0 cannot parse a cluster ID in a position. Positions omit it while a member runs that release, so that a
//! watch can move between nodes during a rolling upgrade.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, IntoDeserializer, Visitor};
use synod_xmlrpc::{Fault, any_u64, without_point};

use crate::faults::OTHER_HISTORY;
use crate::host::Host;
use crate::method::typed;
use crate::strong::Replica;
use crate::types::digits;

/// The position after which a client wants events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct WatchCursor {
    pub(crate) counter: u64,
    /// The generation of the log; 0 if the client gave none.
    generation: u64,
    hash: Option<u64>,
    /// The random part of the cluster ID.
    cluster: Option<u64>,
    /// Whether the client wants its next position as text.
    pub(crate) is_text: bool,
}

/// Identifies a node's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HistoryId {
    generation: u64,
    /// The random part of the cluster ID, once the node knows it.
    cluster: Option<u64>,
    /// Whether some member runs a release that cannot parse a cluster ID in a position.
    has_legacy_member: bool,
}

impl HistoryId {
    pub(super) fn from_host(host: &Host) -> Self {
        let mut members = host.strong().into_iter().flat_map(|strong| strong.log().members().iter());
        let has_legacy_member = members.any(|member| host.recovery().is_of_earlier_release(member));
        Self { generation: host.generation(), has_legacy_member, cluster: host.cluster().id.map(|id| id.random) }
    }

    /// Whether this is the same history as `earlier`. The two may differ in that the node has since learned the cluster
    /// ID, or seen a member upgrade.
    pub(super) fn continues(self, earlier: Self) -> bool {
        self.generation == earlier.generation && (earlier.cluster.is_none() || self.cluster == earlier.cluster)
    }
}

/// How a position relates to this node's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The position may belong to this node's history.
    Within,
    /// This node has not reached the position yet, perhaps because it lags behind.
    Ahead,
    /// The position belongs to another history.
    Foreign,
}

impl WatchCursor {
    /// Compares the position with this node's history.
    pub(super) fn relation(self, strong: &Replica, HistoryId { generation, cluster, .. }: HistoryId) -> Relation {
        if self.generation != 0 && self.generation != generation {
            return if self.generation > generation { Relation::Ahead } else { Relation::Foreign };
        }
        if self.cluster.zip(cluster).is_some_and(|(theirs, ours)| theirs != ours) {
            return Relation::Foreign;
        }
        if self.counter > strong.applied() {
            return Relation::Ahead;
        }
        if strong.services().revision_after_gap(self.counter).is_some() {
            return Relation::Foreign;
        }
        let known = strong.log().durable().entries.hash_at(self.counter);
        match (self.hash, known) {
            (Some(hash), Some(known)) if hash != known => Relation::Foreign,
            _ => Relation::Within,
        }
    }

    /// The fault for a position of another history.
    pub(crate) fn fault(self, strong: &Replica) -> Fault {
        OTHER_HISTORY.fault(format!(
            "position {self} does not belong to this history, which is at revision {}: it predates a restart or comes \
             from another cluster; the changes since then are unknown; list again, and continue from there",
            strong.applied()
        ))
    }

    /// Whether this may be an eventual-board position issued by the process with this nonce.
    pub(crate) fn is_from_process(self, nonce: u64) -> bool {
        self.cluster.is_none() && self.hash.is_none_or(|hash| hash == nonce)
    }

    /// The position string from which a watch of the eventual board resumes; `None` if the client uses plain numbers.
    /// `nonce` identifies this process.
    pub(crate) fn next_in_process(self, nonce: u64, counter: u64) -> Option<String> {
        self.is_text.then(|| Self { counter, hash: Some(nonce), ..self }.to_string())
    }

    /// The position string from which the watch resumes; `None` if the client uses plain revisions.
    pub(crate) fn next(self, strong: &Replica, history: HistoryId, counter: u64) -> Option<String> {
        let hash = strong.log().durable().entries.hash_at(counter);

        let (generation, cluster) = (history.generation, history.cluster.filter(|_| !history.has_legacy_member));
        self.is_text.then(|| Self { counter, generation, hash, cluster, is_text: true }.to_string())
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_id_still_matches_after_learning_the_cluster_id_or_an_upgrade() {
        let unnamed = HistoryId { generation: 1, cluster: None, has_legacy_member: true };
        let named = HistoryId { generation: 1, cluster: Some(7), has_legacy_member: false };
        assert!(named.continues(unnamed));
        assert!(!HistoryId { cluster: Some(8), ..named }.continues(named));
        assert!(!HistoryId { generation: 2, ..named }.continues(named));
    }
}
