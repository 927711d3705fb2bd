//! The client's side of the header `Synod-Cluster`, which keeps it from mixing two clusters that use the same address.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use log::warn;
use parking_lot::Mutex;

/// The name of the header.
pub const HEADER: &str = "Synod-Cluster";

/// The ID of the cluster that a group of clients is pinned to. The first response that carries a cluster ID sets it,
/// and it never changes.
#[derive(Debug, Default)]
pub struct ExpectedCluster {
    id: OnceLock<String>,
    /// The addresses for which a wrong-cluster warning has already been logged.
    reported: Mutex<BTreeSet<String>>,
}

impl ExpectedCluster {
    /// Expects the cluster with this ID; with `None`, that of the first response.
    #[doc(hidden)]
    #[must_use]
    pub fn of(id: Option<&str>) -> Self {
        Self { id: id.map(|id| OnceLock::from(id.to_owned())).unwrap_or_default(), ..Self::default() }
    }

    /// The cluster's ID, once a node has sent one.
    pub fn id(&self) -> Option<&str> {
        self.id.get().map(String::as_str)
    }

    /// Records the cluster ID from a response. Logs one warning per address that responds with a different ID than
    /// expected.
    pub(crate) fn observe(&self, address: &str, id: &str) {
        let expected = self.id.get_or_init(|| id.to_owned());
        if expected != id && self.reported.lock().insert(address.to_owned()) {
            warn!("the node at {address} belongs to cluster {id}, not to cluster {expected}; skipping it");
        }
    }
}
