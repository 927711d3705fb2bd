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
//! Lab nodes send exactly these messages. Production nodes add optimisations, each in its own module: they try a
//! [`fast_ballot`] first, send the messages of many instances as one [`batch`], and move learned values to the
//! [`archive`]. On any node, `reads` serves linearizable reads, and [`retirement`] frees instances by prefix.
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
//! | Offer, Vote | proposer, acceptor | in the [`fast_ballot`] | acceptors, proposer |
//! | Chosen | proposer | in place of a Commit, in a [`batch`] | acceptors that have the value |
//! | Query, Report | reader, acceptor | in a linearizable read | acceptors, reader |
//! | Retired | any acceptor | it announces a retirement, or gets a request for a retired name | acceptors |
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
pub mod archive;
pub mod batch;
pub mod catch_up;
pub mod fast_ballot;
pub mod learner;
pub mod limit;
pub(super) mod message;
pub mod methods;
pub(super) mod proposal;
mod proposer;
mod reads;
pub mod retirement;
pub(super) mod state;
mod timing;
mod trace;
#[doc(hidden)]
pub mod wire;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use archive::Sequence;
pub use batch::Batch;
use learner::Learner;
pub use message::Message;
pub use proposal::{Outcome, Proposal};
use proposer::Proposer;
use rand_pcg::Pcg64Mcg;
use reads::Reader;
use retirement::Retirement;
use timing::Latency;

use super::Out;
use super::durable::{Durable, InstanceState};
use super::quorum::{Configuration, Members};
pub use super::types::MAX_ROUND_LEAP;
use super::types::{Ballot, Instance, NodeId, RequestId, Value};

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
    /// Has no effect: every ballot asks all acceptors, so that the fastest majority decides.
    pub thrifty: bool,
    /// After how many ticks without a decision a node resolves an instance in which it has accepted a value: it starts
    /// a ballot of its own with that value. So a value that a client was told stays visible even if every record of the
    /// decision is lost, and decisions need not be synced. `None` in the lab, where nothing may happen without a call.
    pub finish_ticks: Option<u64>,
    /// Whether the node uses the [`fast_ballot`] and sends a [`batch`] of requests at each [`Paxos::flush`].
    pub fast: bool,
    /// Whether the node moves learned values to the [`archive`]. It needs `finish_ticks`.
    pub archive: bool,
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
            fast: false,
            archive: false,
        }
    }
}

impl Options {
    /// Options for nodes in service, with as few messages and syncs as possible.
    #[must_use]
    pub fn for_service(self) -> Self {
        Self { finish_ticks: Some(50), fast: true, archive: true, ..self }
    }
}

/// The acceptors, proposers and learners of one node, for all instances.
#[derive(Debug, Clone)]
pub struct Paxos {
    id: NodeId,
    acceptors: Configuration,
    /// The nodes of both its sets.
    members: Members,
    /// The number of their view; 0 while they are the initial members.
    view: u64,
    /// Whether this node has copied the instances of a majority in this view.
    has_copied: bool,
    is_bootstrapping: bool,
    latency: Latency,
    options: Options,
    /// The limit that the cluster has set; it replaces [`Options::max_instances`].
    instance_limit: Option<usize>,
    byte_limit: u64,
    rng: Pcg64Mcg,
    /// Ticks since the start; never saved, because only differences matter.
    now_ticks: u64,
    /// The state of the acceptors and learners, without what is only in the archive; equals the saved records.
    instances: BTreeMap<Instance, InstanceState>,
    sequence: Sequence,
    /// Whether every record of the archive is durable.
    is_archive_synced: bool,
    /// The running proposers, at most one per instance; each exists while a client waits for it.
    proposers: BTreeMap<Instance, Proposer>,
    /// The proposers of large values that have not started yet, in the order of their calls.
    queued: VecDeque<Instance>,
    /// Decided instances whose record need not be durable yet; it is saved before the node tells the decision to a
    /// client.
    noted: BTreeSet<Instance>,
    learner: Learner,
    readers: BTreeMap<(Instance, RequestId), Reader>,
    retirement: Retirement,
    /// Members that were late in a fast ballot, and have sent nothing since.
    silent: BTreeSet<NodeId>,
    /// The peers that understand batches, and whether each understands Chosen.
    batching: BTreeMap<NodeId, bool>,
    /// The requests that wait for the next flush, by receiver.
    outbox: BTreeMap<NodeId, Vec<Message>>,
    /// Whether the disk is nearly full; the node then refuses clients' values.
    disk_low: bool,
    /// Whether this node may have forgotten promises and acceptances; it then neither votes nor proposes.
    recovering: bool,
}

impl Paxos {
    /// Creates the state from the durable one.
    #[must_use]
    pub fn new(id: NodeId, members: Members, options: Options, mut durable: Durable, mut rng: Pcg64Mcg) -> Self {
        if !options.archive {
            durable.load_archive();
        }
        let learner = Learner::new(&durable, &mut rng);
        let proposers = BTreeMap::new();
        let mut paxos = Self {
            id,
            acceptors: members.clone().into(),
            members,
            view: 0,
            has_copied: false,
            is_bootstrapping: false,
            latency: Latency::default(),
            options,
            instance_limit: None,
            byte_limit: limit::DEFAULT_BYTES,
            rng,
            now_ticks: 0,
            instances: durable.instances,
            sequence: Sequence::new(durable.archive),
            is_archive_synced: true,
            proposers,
            queued: VecDeque::new(),
            noted: BTreeSet::new(),
            learner,
            readers: BTreeMap::new(),
            retirement: Retirement::new(durable.retired),
            silent: BTreeSet::new(),
            batching: BTreeMap::new(),
            outbox: BTreeMap::new(),
            disk_low: false,
            recovering: false,
        };
        paxos.extend_sequence(&durable.decided);
        paxos
    }

    fn extend_sequence(&mut self, decided: &[Instance]) {
        for instance in decided {
            if let Some((_, value)) = self.learned(instance) {
                self.sequence.push(instance, &value);
            }
        }
    }

    /// Handles a message from a member, or a Prepare, Accept or Commit from a guest.
    pub fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        self.silent.remove(&from);
        self.batched(out, |paxos, out| paxos.handle(from, message, out));
    }

    fn handle(&mut self, from: NodeId, message: Message, out: &mut Out) {
        if let Some(instance) = message.requested_instance().filter(|instance| self.is_retired(instance)) {
            return self.refuse_retired(from, instance, out);
        }
        if self.respond_from_archive(from, &message, out) {
            return;
        }
        match message {
            Message::Prepare { instance, ballot } => {
                if self.options.finish_ticks.is_some() {
                    self.learner.postpone(&instance, self.now_ticks);
                }
                self.on_prepare(from, instance, ballot, out);
            }
            Message::Promise { instance, ballot, accepted } => self.on_promise(from, &instance, ballot, accepted, out),
            Message::Accept { instance, ballot, value } => self.on_accept(from, instance, ballot, value, out),
            Message::Accepted { instance, ballot } => self.on_accepted(from, &instance, ballot, out),
            Message::Reject { instance, ballot, promised } => self.on_reject(from, &instance, ballot, promised, out),
            Message::Commit { instance, ballot, value } => self.on_commit(from, instance, ballot, value, out),
            Message::Committed { .. } => {}
            Message::Learn(ask) => self.on_learn(from, &ask, out),
            Message::Learned(answer) => self.on_learned(from, &answer, out),
            Message::Offer { instance, ballot, value, tag } => self.on_offer(from, (instance, ballot, value), tag, out),
            Message::Vote { instance, tag, accepted } => self.on_vote(from, &instance, tag, accepted, out),
            Message::Batch(batch) => self.on_batch(from, batch.0, out),
            Message::Chosen { instance, ballot, hash } => self.on_chosen(&instance, ballot, hash, out),
            Message::Query { instance, tag, has_learned } => self.on_query(from, instance, tag, has_learned, out),
            Message::Report { instance, tag, accepted } => self.on_report(from, &instance, tag, accepted, out),
            Message::Retired { prefix } => self.retire(&prefix, out),
        }
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.batched(out, |paxos, out| {
            paxos.tick_proposers(out);
            paxos.start_queued(out);
            paxos.tick_learner(out);
            paxos.tick_readers(out);
        });
        self.send_outbox(|_| true, out);
        self.free_space(out);
    }

    /// Deletes some retired instances, and shrinks the cache. A node that is not an acceptor does only this at a tick.
    pub(crate) fn free_space(&mut self, out: &mut Out) {
        self.delete_retired(out);
        self.evict(archive::CACHE_BYTES);
    }

    /// The state of an instance, if it is in memory; [`Paxos::state`] reads the archive too.
    #[must_use]
    pub fn remembered(&self, instance: &Instance) -> Option<&InstanceState> {
        self.instances.get(instance)
    }

    /// The instances in memory; [`Paxos::states_from`] reads the archive too.
    #[must_use]
    pub const fn instances(&self) -> &BTreeMap<Instance, InstanceState> {
        &self.instances
    }

    /// How many instances this node knows to be decided.
    #[must_use]
    pub fn decided_count(&self) -> usize {
        usize::try_from(self.sequence.summary().count).unwrap_or(usize::MAX)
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
        self.proposers.values().flat_map(Proposer::waiting).chain(self.readers.keys().map(|(_, request)| *request))
    }

    /// Sets whether the disk is nearly full: see [`super::strong::disk_full`].
    pub(super) const fn set_disk_low(&mut self, disk_low: bool) {
        self.disk_low = disk_low;
    }

    /// Sets the cluster's [limit] on instances; with `None`, [`Options::max_instances`] applies.
    pub const fn set_instance_limit(&mut self, limit: Option<usize>) {
        self.instance_limit = limit;
    }

    pub(crate) const fn set_byte_limit(&mut self, limit: u64) {
        self.byte_limit = limit;
    }

    /// The acceptors.
    #[must_use]
    pub const fn acceptors(&self) -> &Configuration {
        &self.acceptors
    }

    /// Sets the acceptors and the number of their view, which is 0 for the initial members. Responses count only among
    /// the acceptors under which their ballot began, so the running ballots start again.
    pub(super) fn set_acceptors(&mut self, acceptors: Configuration, view: u64, out: &mut Out) {
        (self.members, self.acceptors, self.view, self.has_copied) = (acceptors.nodes(), acceptors, view, false);
        self.outbox.clear();
        self.restart_reads();
        let running: Vec<Instance> = self.started().map(|(instance, _)| instance.clone()).collect();
        self.batched(out, |paxos, out| running.iter().for_each(|instance| paxos.start_ballot(instance, out)));
    }

    /// Deletes all state of one instance, and returns the clients that waited for it. This is safe only as part of a
    /// reset of the whole lab: see [`super::host`].
    pub(super) fn delete(&mut self, instance: &Instance) -> Vec<RequestId> {
        self.delete_from_memory(std::slice::from_ref(instance));
        self.proposers.remove(instance).iter().flat_map(Proposer::waiting).collect()
    }

    /// Deletes instances on a node that keeps all of them in memory.
    fn delete_from_memory(&mut self, instances: &[Instance]) {
        for instance in instances {
            let was_decided = self.instances.remove(instance).is_some_and(|state| state.decided.is_some());
            self.noted.remove(instance);
            self.learner.delete(instance, was_decided, &mut self.rng);
        }
        let decided: Vec<Instance> = std::mem::take(&mut self.sequence).cached().cloned().collect();
        self.extend_sequence(&decided);
    }

    // Recovery: see [`super::recovery`].

    /// Whether this node may have lost promises or acceptances.
    pub(super) const fn is_recovering(&self) -> bool {
        self.recovering
    }

    /// Sets whether this node may have forgotten promises and acceptances.
    pub(super) fn set_recovering(&mut self, recovering: bool) {
        if recovering && !self.recovering {
            // An earlier life may have used the same ballots for other values.
            self.pause_all();
            self.outbox.clear();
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

    /// How many instances count towards the [limit]: those with an accepted or learned value.
    #[must_use]
    pub fn used_instances(&self) -> usize {
        self.decided_count() + self.learner.open.len()
    }

    /// The size of the learned names and values, and the [limit] on it.
    #[must_use]
    pub const fn byte_usage(&self) -> limit::ByteUsage {
        limit::ByteUsage { used: self.sequence.bytes(), limit: self.byte_limit }
    }

    /// The outcome of a proposal that exceeds a limit. An instance that is in progress may always be completed.
    fn exceeded_limit(&self, instance: &Instance, value: &Value) -> Option<Outcome> {
        if self.learner.open.contains_key(instance) || self.proposers.contains_key(instance) {
            None
        } else if self.used_instances() >= self.limit() || !self.has_capacity_for(instance) {
            Some(Outcome::Full)
        } else {
            (self.sequence.bytes() + archive::size_of(instance, value) > self.byte_limit)
                .then_some(Outcome::OverByteLimit)
        }
    }

    /// Whether an instance is in memory, or another node's request may add it.
    fn has_capacity_for(&self, instance: &Instance) -> bool {
        let pinned = self.pinned_instances();
        pinned.used < pinned.limit || self.instances.contains_key(instance)
    }

    /// The instances that must stay in memory. They include those in which a failed proposal has left only a promise.
    #[doc(hidden)]
    #[must_use]
    pub fn pinned_instances(&self) -> limit::InstanceUsage {
        let used = if self.options.archive { self.open_count() } else { self.instances.len() };
        limit::InstanceUsage { used: used as u64, limit: self.limit().max(self.options.max_instances) as u64 }
    }

    fn limit(&self) -> usize {
        self.instance_limit.unwrap_or(self.options.max_instances)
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
        assert_eq!(decided, self.sequence.cached().len(), "the sequence has a missing or duplicate instance");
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
