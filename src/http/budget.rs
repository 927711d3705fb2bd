//! The memory that all request bodies share, from their first byte until the service has returned.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::Options;

/// The bytes that are left for clients, and the share that only other nodes can use.
pub(super) struct BodyBudget {
    clients: Arc<AtomicUsize>,
    nodes: Arc<AtomicUsize>,
}

/// The bytes that one body has taken from the budget. Dropping it returns them.
pub(super) struct Charge {
    left: Arc<AtomicUsize>,
    bytes: usize,
}

impl BodyBudget {
    pub(super) fn new(options: &Options) -> Self {
        Self { clients: Arc::new(options.client_body_bytes.into()), nodes: Arc::new(options.node_body_bytes.into()) }
    }

    /// An empty charge for a new body.
    pub(super) fn open(&self, is_node: bool) -> Charge {
        Charge { left: Arc::clone(if is_node { &self.nodes } else { &self.clients }), bytes: 0 }
    }
}

impl Charge {
    /// Raises the charge to `bytes`. Returns `false` if the budget has too little left.
    pub(super) fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.bytes);
        let fits = self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(more)).is_ok();
        if fits {
            self.bytes += more;
        }
        fits
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.left.fetch_add(self.bytes, Ordering::Relaxed);
    }
}
