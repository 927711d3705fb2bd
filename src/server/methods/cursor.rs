//! Checks and issues the positions of watches. [`WatchCursor`] has their format.

use synod_api::cursor::WatchCursor;
use synod_api::faults::OTHER_HISTORY;
use synod_protocol::host::Host;
use synod_protocol::strong::Replica;
use synod_xmlrpc::Fault;

/// Identifies a node's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct HistoryId {
    generation: u64,
    /// The random part of the cluster ID, once the node knows it.
    cluster: Option<u64>,
}

impl HistoryId {
    pub(super) fn from_host(host: &Host) -> Self {
        Self { generation: host.generation(), cluster: host.cluster().id.map(|id| id.random) }
    }

    /// Whether this is the same history as `earlier`. The two may differ in that the node has since learned the cluster
    /// ID.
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

/// Compares the position with this node's history.
pub(super) fn relation(since: WatchCursor, strong: &Replica, HistoryId { generation, cluster }: HistoryId) -> Relation {
    if since.generation != 0 && since.generation != generation {
        return if since.generation > generation { Relation::Ahead } else { Relation::Foreign };
    }
    if since.cluster.zip(cluster).is_some_and(|(theirs, ours)| theirs != ours) {
        return Relation::Foreign;
    }
    if since.counter > strong.applied() {
        return Relation::Ahead;
    }
    if strong.services().revision_after_gap(since.counter).is_some() {
        return Relation::Foreign;
    }
    let known = strong.log().durable().entries.hash_at(since.counter);
    match (since.hash, known) {
        (Some(hash), Some(known)) if hash != known => Relation::Foreign,
        _ => Relation::Within,
    }
}

/// The fault for a position of another history.
pub(super) fn foreign_fault(since: WatchCursor, strong: &Replica) -> Fault {
    OTHER_HISTORY.fault(format!(
        "position {since} does not belong to this history, which is at revision {}: it predates a restart or comes \
         from another cluster; the changes since then are unknown; list again, and continue from there",
        strong.applied()
    ))
}

/// Whether this may be an eventual-board position issued by the process with this nonce.
pub(super) fn is_from_process(since: WatchCursor, nonce: u64) -> bool {
    since.cluster.is_none() && since.hash.is_none_or(|hash| hash == nonce)
}

/// The position string from which a watch of the eventual board resumes; `None` if the client uses plain numbers.
/// `nonce` identifies this process.
pub(super) fn next_in_process(since: WatchCursor, nonce: u64, counter: u64) -> Option<String> {
    since.is_text.then(|| WatchCursor { counter, hash: Some(nonce), ..since }.to_string())
}

/// The position string from which the watch resumes; `None` if the client uses plain revisions.
pub(super) fn next_position(since: WatchCursor, strong: &Replica, history: HistoryId, counter: u64) -> Option<String> {
    let hash = strong.log().durable().entries.hash_at(counter);
    let HistoryId { generation, cluster } = history;
    since.is_text.then(|| WatchCursor { counter, generation, hash, cluster, is_text: true }.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_id_still_matches_after_learning_the_cluster_id() {
        let unnamed = HistoryId { generation: 1, cluster: None };
        let named = HistoryId { generation: 1, cluster: Some(7) };
        assert!(named.continues(unnamed));
        assert!(!HistoryId { cluster: Some(8), ..named }.continues(named));
        assert!(!HistoryId { generation: 2, ..named }.continues(named));
    }
}
