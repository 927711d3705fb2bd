//! Single-decree Paxos, run once per named instance. Source: Lamport, "Paxos Made Simple" (2001), section 2.
//!
//! # Guarantees
//!
//! Only a proposed value is chosen, at most one value is chosen per instance, and a node learns only chosen values.
//! Safety holds under lost, duplicated or delayed messages and node crashes. With 2f + 1 members, Paxos makes progress
//! while at most f are down.
//!
//! # Protocol
//!
//! - **Phase 1a** (`proposer`). The proposer selects a ballot higher than any it has seen and sends Prepare to the
//!   acceptors. Its own acceptor first promises the ballot durably, so no ballot is reused, even after a crash.
//! - **Phase 1b** (`acceptor`). An acceptor promises to accept no lower ballot, and returns its highest accepted ballot
//!   and value (2.2, P2c).
//! - **Phase 2a** (`proposer`). With promises from a majority, the proposer sends Accept to the acceptors, including
//!   its own. It must adopt the value of the highest accepted ballot among the promises; it may use its client's value
//!   only if there is none.
//! - **Phase 2b** (`acceptor`). An acceptor accepts unless it has promised a higher ballot (P1a). Accepting raises its
//!   promise.
//! - **Learning** ([`learner`], 2.3). Once a majority has accepted, the value is chosen, and the proposer sends Commit
//!   to all nodes.
//!
//! If a ballot is rejected or times out, the proposer retries in a higher round after a randomised exponential backoff,
//! until the client's deadline.
//!
//! This module, `acceptor`, `proposer` and [`learner`] are the paper's algorithm; `clients` reports its outcome. The
//! rest is in `extensions`, which the three roles reach only through the hooks listed there: [`catch_up`], linearizable
//! reads, [`retirement`] and [`limit`]s on any node; the [`fast_ballot`], [`batch`]es and the [`archive`] in production.
//!
//! The acceptor set follows the cluster membership. During a handoff, each phase needs a majority of both the old and
//! the new acceptors. See `synod::guide::membership`.
//!
//! # Messages
//!
//! | message | sender | when | receiver |
//! |---|---|---|---|
//! | Prepare | proposer | it starts a ballot | acceptors |
//! | Promise | acceptor | it has promised the ballot | proposer, which counts it for that ballot only |
//! | Accept | proposer | a majority has promised | acceptors |
//! | Accepted | acceptor | it has accepted | proposer, which counts it for that ballot only |
//! | Reject | acceptor | it has promised a higher ballot | proposer, for that ballot only |
//! | Commit | proposer | a majority has accepted | learners |
//! | Committed | learner | it has learned the value | the sender of Commit, which ignores it |
//!
//! A lab node decides with exactly these messages. [`Message`] lists those of the extensions.
//!
//! # Invariants
//!
//! - An acceptor's promise never decreases, and its accepted ballot never exceeds its promise.
//! - A classic ballot has one owner and one value.
//! - Before Accept(b, v) is sent, a majority of distinct members have promised exactly b, and v is the value of the
//!   highest ballot accepted among them, if there is one.
//!
//! `synod::sim` asserts these after every step.
//!
//! # Caveats
//!
//! - There is no leader, so duelling proposers can pre-empt each other forever. Randomised backoff only makes this
//!   livelock improbable.
//! - The first rejection ends a ballot, although a majority might still accept it. The rule is simple, and costs a
//!   round.
//! - Instances stay until they are retired. A lab node keeps all of them in memory, a production node those without a
//!   learned value; the [limit] bounds their number and size.
//! - A lab node accepts Prepare and Accept sent manually by a guest, and trusts the guest as Paxos trusts every
//!   proposer. A guest that skips Prepare, or uses a node's ballot, can cause two values to be chosen. Production nodes
//!   reject guests.
//! - `yours` compares values, not requests: two clients that propose the same value both get `yours`.

mod acceptor;
mod clients;
mod extensions;
pub mod learner;
pub(super) mod message;
mod options;
pub(super) mod proposal;
mod proposer;
pub(super) mod state;
mod trace;
pub mod wire;

use std::collections::BTreeMap;

pub use batch::Batch;
use extensions::Extensions;
pub use extensions::{archive, batch, catch_up, fast_ballot, limit, retirement};
pub use message::Message;
pub use options::Options;
pub use proposal::{Outcome, Proposal};
use proposer::Proposer;
use rand_pcg::Pcg64Mcg;
pub use synod_api::paxos as methods;

use super::Out;
use super::durable::{Durable, InstanceState};
use super::quorum::{Configuration, Members};
pub use super::types::MAX_ROUND_LEAP;
use super::types::{Ballot, Instance, NodeId};

/// The acceptors, proposers and learners of one node, for all instances.
#[derive(Debug, Clone)]
pub struct Paxos {
    id: NodeId,
    acceptors: Configuration,
    /// All acceptors. During a handoff this is the union of the old and the new acceptor set.
    members: Members,
    options: Options,
    rng: Pcg64Mcg,
    /// Ticks since startup. Not persisted, because only differences matter.
    now_ticks: u64,
    /// The acceptor and learner state of each instance in memory. It equals the persisted records.
    instances: BTreeMap<Instance, InstanceState>,
    /// The running proposers, at most one per instance. A proposer exists only while a client waits for its result.
    proposers: BTreeMap<Instance, Proposer>,
    /// The state of the extensions: the features that "Paxos Made Simple" does not describe.
    ext: Extensions,
}

impl Paxos {
    /// Creates a node from its durable state.
    #[must_use]
    pub fn new(id: NodeId, members: Members, options: Options, mut durable: Durable, mut rng: Pcg64Mcg) -> Self {
        let ext = Extensions::new(&options, &mut durable, &mut rng);
        let (acceptors, instances, proposers) = (members.clone().into(), durable.instances, BTreeMap::new());
        let mut paxos = Self { id, acceptors, members, options, rng, now_ticks: 0, instances, proposers, ext };
        paxos.extend_sequence(&durable.decided);
        paxos
    }

    /// Handles a message from a member, or a Prepare, Accept or Commit from a guest.
    pub fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        self.batched(out, |paxos, out| paxos.handle(from, message, out));
    }

    fn handle(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let Some(message) = self.intercept(from, message, out) else { return };
        match message {
            Message::Prepare { instance, ballot } => self.on_prepare(from, instance, ballot, out),
            Message::Promise { instance, ballot, accepted } => self.on_promise(from, &instance, ballot, accepted, out),
            Message::Accept { instance, ballot, value } => self.on_accept(from, instance, ballot, value, out),
            Message::Accepted { instance, ballot } => self.on_accepted(from, &instance, ballot, out),
            Message::Reject { instance, ballot, promised } => self.on_reject(from, &instance, ballot, promised, out),
            Message::Commit { instance, ballot, value } => self.on_commit(from, instance, ballot, value, out),
            // Committed needs no action, and the extensions have handled all other messages.
            _ => {}
        }
    }

    /// Advances time by one tick (10 ms).
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.run_timers(out);
    }

    /// The state of an instance, if it is in memory; [`Paxos::state`] reads the archive too.
    #[must_use]
    pub fn cached_state(&self, instance: &Instance) -> Option<&InstanceState> {
        self.instances.get(instance)
    }

    /// The instances in memory; [`Paxos::states_from`] reads the archive too.
    #[must_use]
    pub const fn instances(&self) -> &BTreeMap<Instance, InstanceState> {
        &self.instances
    }

    /// The number of running proposers.
    #[must_use]
    pub fn running(&self) -> usize {
        self.proposers.len()
    }

    /// The ballot that this node is running in an instance.
    #[must_use]
    pub fn running_ballot(&self, instance: &Instance) -> Option<Ballot> {
        self.proposers.get(instance).and_then(Proposer::running)
    }

    /// The acceptors.
    #[must_use]
    pub(crate) const fn acceptors(&self) -> &Configuration {
        &self.acceptors
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub fn check_invariants(&self) {
        let mut decided = 0;
        for (instance, state) in &self.instances {
            decided += usize::from(state.decided.is_some());
            let accepted = state.accepted.as_ref().map(|(ballot, _)| *ballot);
            assert!(
                accepted <= state.promised,
                "{instance}: accepted {accepted:?} above promised {:?}",
                state.promised
            );
        }
        assert_eq!(decided, self.cached_count(), "the sequence has a missing or duplicate instance");
        for (instance, proposer) in &self.proposers {
            let is_decided = self.instances.get(instance).is_some_and(|state| state.decided.is_some());
            assert!(!is_decided, "{instance}: a proposer is still running after the value was learned");
            proposer.check_invariants(self.id);
        }
    }
}

#[cfg(feature = "testing")]
#[path = "paxos/tests/fast_model.rs"]
pub(crate) mod fast_model;
#[cfg(feature = "testing")]
#[path = "paxos/tests/model.rs"]
pub(crate) mod model;
#[cfg(test)]
pub(crate) mod tests;
