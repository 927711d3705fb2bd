//! The options of a node.

use super::limit;

/// The timeouts, limits and optimisations of a [`Paxos`](super::Paxos) node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The timeout of a ballot, in ticks.
    pub ballot_ticks: u64,
    /// The maximum backoff before a new ballot, in ticks. The first backoff is 1 or 2 ticks; then the bound doubles.
    pub max_pause_ticks: u64,
    /// The interval at which the node polls a peer for missed decisions, in ticks.
    pub learn_ticks: u64,
    /// The maximum number of instances on a node, unless the cluster sets a [limit].
    pub max_instances: usize,
    /// How long a node waits for the decision after it has accepted a value, in ticks. It then starts its own ballot
    /// with that value. This recovers a chosen value even if every record of the decision is lost, so decisions need
    /// not be synced. `None` in the lab, where a node acts only on a client's call.
    pub finish_ticks: Option<u64>,
    /// Whether the node uses the [`fast_ballot`](super::fast_ballot), and sends a [`batch`](super::batch) of requests
    /// at each `Paxos::flush`.
    pub fast: bool,
    /// Whether the node moves learned values to the [`archive`](super::archive). Requires `finish_ticks`.
    pub archive: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            ballot_ticks: 40,
            max_pause_ticks: 64,
            learn_ticks: 100,
            max_instances: limit::DEFAULT_INSTANCES,
            finish_ticks: None,
            fast: false,
            archive: false,
        }
    }
}

impl Options {
    /// Whether the node completes open instances by itself, as in production. A lab node acts only on a client's call.
    pub(super) const fn resolves_instances(&self) -> bool {
        self.finish_ticks.is_some()
    }

    /// Options for production nodes, with as few messages and syncs as possible.
    #[must_use]
    pub fn for_service(self) -> Self {
        Self { finish_ticks: Some(50), fast: true, archive: true, ..self }
    }
}
