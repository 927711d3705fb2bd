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
//! until the client's deadline. Lab nodes contact all acceptors; a production node's first ballot starts with a bare
//! majority ([`Options::thrifty`]).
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
//! | Learn, Learned | learner | periodically | learner (see [`learner`]) |
//!
//! # Invariants
//!
//! - An acceptor's promise never decreases, and its accepted ballot never exceeds its promise.
//! - A ballot has one owner and one value.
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
//! - Instances are never evicted and stay in memory; [`Options::max_instances`] bounds their number.
//! - A lab node accepts Prepare and Accept sent manually by a guest, and trusts the guest as Paxos trusts every
//!   proposer. A guest that skips Prepare, or uses a node's ballot, can cause two values to be chosen. Production nodes
//!   reject guests.
//! - `yours` compares values, not requests: two clients that propose the same value both get `yours`.

mod acceptor;
pub mod learner;
pub mod limit;
mod listing;
pub(super) mod message;
pub mod methods;
pub(super) mod proposal;
mod proposer;
pub(super) mod state;
mod trace;
#[doc(hidden)]
pub mod wire;

use std::collections::{BTreeMap, BTreeSet};

use learner::Learner;
pub use message::Message;
pub use proposal::{Outcome, Proposal};
use proposer::Proposer;
use rand_pcg::Pcg64Mcg;

use super::Out;
use super::durable::{Durable, InstanceState};
use super::quorum::{Configuration, Members};
pub use super::types::MAX_ROUND_LEAP;
use super::types::{Ballot, Instance, NodeId, RequestId};

/// The options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The timeout of a ballot, in ticks.
    pub ballot_ticks: u64,
    /// The longest pause before a new ballot, in ticks. The first pause is 1 or 2 ticks; then the bound doubles.
    pub max_pause_ticks: u64,
    /// The interval in which the node asks a peer for missed decisions, in ticks.
    pub learn_ticks: u64,
    /// The most instances on a node, unless the cluster sets a [limit].
    pub max_instances: usize,
    /// Whether the first ballot asks only as many acceptors as it needs for a majority, and the others when these are
    /// late. Phases 1 and 2 need no more (2.2: "a majority of acceptors"). The lab sends to all, like the figures of a
    /// lecture.
    pub thrifty: bool,
    /// After how many ticks without a decision a node resolves an instance in which it has accepted a value: it starts
    /// a ballot of its own with that value. So a value that a client was told stays visible even if every record of the
    /// decision is lost, and decisions need not be synced. `None` in the lab, where nothing may happen without a call.
    pub finish_ticks: Option<u64>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            ballot_ticks: 40,
            max_pause_ticks: 64,
            learn_ticks: 100,
            max_instances: limit::DEFAULT_INSTANCES,
            thrifty: false,
            finish_ticks: None,
        }
    }
}

impl Options {
    /// Options for nodes in service, with as few messages and syncs as possible.
    #[must_use]
    pub fn for_service(self) -> Self {
        Self { thrifty: true, finish_ticks: Some(300), ..self }
    }
}

/// The acceptors, proposers and learners of one node, for all instances.
#[derive(Debug, Clone)]
pub struct Paxos {
    id: NodeId,
    acceptors: Configuration,
    /// The nodes of both its sets.
    members: Members,
    /// Whether the acceptors have ever changed.
    has_moved: bool,
    /// The measured latency, in ticks.
    latency_ticks: u64,
    options: Options,
    /// The limit that the cluster has set; it replaces [`Options::max_instances`].
    instance_limit: Option<usize>,
    rng: Pcg64Mcg,
    /// Ticks since the start; never saved, because only differences matter.
    now_ticks: u64,
    /// The state of the acceptors and learners; equals the saved records.
    instances: BTreeMap<Instance, InstanceState>,
    /// The running proposers, at most one per instance; each exists while a client waits for it.
    proposers: BTreeMap<Instance, Proposer>,
    /// Decided instances whose record need not be durable yet; it is saved before the node tells the decision to a
    /// client.
    noted: BTreeSet<Instance>,
    learner: Learner,
    /// Members that answered a thrifty ballot late, and have sent nothing since.
    silent: BTreeSet<NodeId>,
    /// Whether the disk is nearly full; the node then refuses clients' values.
    disk_low: bool,
    /// Whether this node may have forgotten promises and acceptances; it then neither votes nor proposes.
    recovering: bool,
}

impl Paxos {
    /// Creates the state from the durable one.
    #[must_use]
    pub fn new(id: NodeId, members: Members, options: Options, durable: Durable, mut rng: Pcg64Mcg) -> Self {
        let learner = Learner::new(&durable, &mut rng);
        let proposers = BTreeMap::new();
        Self {
            id,
            acceptors: members.clone().into(),
            members,
            has_moved: false,
            latency_ticks: 0,
            options,
            instance_limit: None,
            rng,
            now_ticks: 0,
            instances: durable.instances,
            proposers,
            noted: BTreeSet::new(),
            learner,
            silent: BTreeSet::new(),
            disk_low: false,
            recovering: false,
        }
    }

    /// Handles a message from a member, or a Prepare, Accept or Commit from a guest.
    pub fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        self.silent.remove(&from);
        match message {
            Message::Prepare { instance, ballot } => self.on_prepare(from, instance, ballot, out),
            Message::Promise { instance, ballot, accepted } => self.on_promise(from, &instance, ballot, accepted, out),
            Message::Accept { instance, ballot, value } => self.on_accept(from, instance, ballot, value, out),
            Message::Accepted { instance, ballot } => self.on_accepted(from, &instance, ballot, out),
            Message::Reject { instance, ballot, promised } => self.on_reject(from, &instance, ballot, promised, out),
            Message::Commit { instance, ballot, value } => self.on_commit(from, instance, ballot, value, out),
            Message::Committed { .. } => {}
            Message::Learn(ask) => self.on_learn(from, &ask, out),
            Message::Learned(answer) => self.on_learned(from, answer, out),
        }
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.tick_proposers(out);
        self.tick_learner(out);
    }

    /// The state of an instance.
    #[must_use]
    pub fn remembered(&self, instance: &Instance) -> Option<&InstanceState> {
        self.instances.get(instance)
    }

    /// All instances that this node knows.
    #[must_use]
    pub const fn instances(&self) -> &BTreeMap<Instance, InstanceState> {
        &self.instances
    }

    /// How many instances this node knows to be decided.
    #[must_use]
    pub fn decided_count(&self) -> usize {
        self.learner.decided_count()
    }

    /// How many proposers are running.
    #[must_use]
    pub fn running(&self) -> usize {
        self.proposers.len()
    }

    /// The ballot that this node is running in an instance.
    #[must_use]
    pub fn running_ballot(&self, instance: &Instance) -> Option<Ballot> {
        self.proposers.get(instance).and_then(Proposer::running)
    }

    /// The waiting clients.
    pub fn waiting(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.proposers.values().flat_map(Proposer::waiting)
    }

    /// Sets whether the disk is nearly full: see [`super::strong::disk_full`].
    pub(super) const fn set_disk_low(&mut self, disk_low: bool) {
        self.disk_low = disk_low;
    }

    /// Sets the cluster's [limit] on instances; with `None`, [`Options::max_instances`] applies.
    pub const fn set_instance_limit(&mut self, limit: Option<usize>) {
        self.instance_limit = limit;
    }

    /// The acceptors.
    #[must_use]
    pub const fn acceptors(&self) -> &Configuration {
        &self.acceptors
    }

    /// Sets the acceptors; `has_moved` unless they are the initial members. Responses count only among the acceptors
    /// under which their ballot began, so the running ballots start again.
    pub(super) fn set_acceptors(&mut self, acceptors: Configuration, has_moved: bool, out: &mut Out) {
        (self.members, self.acceptors, self.has_moved) = (acceptors.nodes(), acceptors, has_moved);
        for instance in self.proposers.keys().cloned().collect::<Vec<_>>() {
            self.start_ballot(&instance, out);
        }
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks.
    pub(super) const fn set_latency(&mut self, ticks: u64) {
        self.latency_ticks = ticks;
    }

    /// Deletes all state of one instance, and returns the clients that waited for it. This is safe only as part of a
    /// reset of the whole lab: see [`super::host`].
    pub(super) fn delete(&mut self, instance: &Instance) -> Vec<RequestId> {
        self.instances.remove(instance);
        self.noted.remove(instance);
        self.learner.delete(instance, &mut self.rng);
        self.proposers.remove(instance).iter().flat_map(Proposer::waiting).collect()
    }

    // Recovery: see [`super::recovery`].

    /// Sets whether this node may have forgotten promises and acceptances.
    pub(super) fn set_recovering(&mut self, recovering: bool) {
        if recovering && !self.recovering {
            // An earlier life may have used the same ballots for other values.
            self.pause_all();
        }
        self.recovering = recovering;
    }

    /// A node has lost its memory, so its earlier messages no longer count.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.proposers.values_mut().for_each(|proposer| proposer.renewed(node));
        self.learner.renewed(node);
    }

    /// The round of the ballot that this node has promised in an instance; 0 if there is none.
    fn promised_round(&self, instance: &Instance) -> u64 {
        self.instances.get(instance).and_then(|state| state.promised).map_or(0, |promised| promised.round)
    }

    /// Whether an instance exists here, or may be created.
    fn has_capacity_for(&self, instance: &Instance) -> bool {
        self.instances.len() < self.instance_limit.unwrap_or(self.options.max_instances)
            || self.instances.contains_key(instance)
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
        assert_eq!(decided, self.learner.decided_count(), "the learner's list has a missing or duplicate instance");
        for (instance, proposer) in &self.proposers {
            let is_decided = self.instances.get(instance).is_some_and(|state| state.decided.is_some());
            assert!(!is_decided, "{instance}: a proposer is still running after the value was learned");
            proposer.check_invariants(self.id);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
