//! The client's side of the header `Synod-Cluster`, which keeps it from mixing two clusters that use the same address.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use parking_lot::Mutex;
use synod_base::warn;

/// The name of the header.
pub const HEADER: &str = "Synod-Cluster";

/// The cluster that a group of clients is pinned to: the first one that responds with an ID. It never changes.
#[derive(Debug, Default)]
pub struct ExpectedCluster {
    id: OnceLock<String>,
    /// The addresses that were reported for belonging to another cluster.
    reported: Mutex<BTreeSet<String>>,
}

impl ExpectedCluster {
    /// The cluster's ID, once a node has sent one.
    pub fn id(&self) -> Option<&str> {
        self.id.get().map(String::as_str)
    }

    /// Records the ID in a response. Logs a warning the first time that an address responds with another one.
    pub(crate) fn observe(&self, address: &str, id: &str) {
        let expected = self.id.get_or_init(|| id.to_owned());
        if expected != id && self.reported.lock().insert(address.to_owned()) {
            warn!("the node at {address} belongs to cluster {id}, not to cluster {expected}; skipping it");
        }
    }
}
