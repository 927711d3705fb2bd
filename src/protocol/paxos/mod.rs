//! Single-decree Paxos, once per named instance. Source: Lamport, "Paxos Made Simple" (2001), section 2.
//!
//! # What it guarantees
//!
//! Only a proposed value is chosen, at most one per instance, and a node learns only chosen values. This holds however
//! messages are lost, duplicated or delayed and nodes crash. With 2f + 1 members Paxos makes progress while at most f
//! are down.
//!
//! # How it works
//!
//! 1. A proposer picks a ballot above all that it has seen. Its own acceptor promises it, durably, before the proposer
//!    sends any message. So no ballot is used twice, even after a crash.
//! 2. It sends Prepare to all acceptors.
//! 3. An acceptor promises to accept no lower ballot, and returns the last ballot and value that it has accepted (2.2,
//!    phase 1b, P2c).
//! 4. With promises from a majority, the proposer must adopt the value of the highest accepted ballot among them; only
//!    if there is none may it use its client's.
//! 5. It sends Accept to all acceptors, its own included.
//! 6. An acceptor accepts unless it has promised a higher ballot (P1a); accepting raises the promise.
//! 7. With acceptances from a majority the value is chosen, and the proposer sends Commit to all nodes.
//!
//! If a ballot is rejected or times out, the proposer starts a higher round after a random pause. The pauses grow,
//! until the client's deadline.
//!
//! The acceptors follow the cluster's members; during a handoff each phase needs a majority of the old and of the new ones.
//! See [`crate::guide::membership`].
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
//! An acceptor's promise never decreases, and its accepted ballot is never above its promise. A ballot has one owner
//! and one value. Before Accept(b, v) leaves, a majority of distinct members have promised exactly b, and v is the
//! value of the highest ballot accepted among them, if there is one. [`crate::sim`] asserts these after every step.
//!
//! # Caveats
//!
//! - There is no leader: two proposers can pre-empt each other forever; the random pauses only make that improbable.
//! - The first rejection ends a ballot, although a majority might still accept it. This rule is simple, and costs a
//!   round.
//! - Every instance ever touched stays in memory; [`Options::max_instances`] bounds them.
//! - In the lab a guest may send Prepare and Accept by hand, and the acceptors trust it, as Paxos trusts every
//!   proposer. A guest that sends Accept without a Prepare, or with a ballot that a node owns, can cause two values to
//!   be chosen. Nodes in service accept no guests.
//! - `yours` compares values, not calls: two clients that propose the same value are both told `yours`.

pub mod learner;
pub mod methods;
mod proposer;
mod trace;
#[doc(hidden)]
pub mod wire;

use std::collections::{BTreeMap, BTreeSet};

use rand_pcg::Pcg64Mcg;
use synod_base::error;

use super::durable::{Durable, Remembered};
use super::quorum::{Configuration, Members};
use super::types::{Ballot, Instance, NodeId, RequestId, Value};
use super::{Event, Out, Record};
use learner::Learner;
use proposer::Proposer;

/// The messages of single-decree Paxos; see the table above.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the module's table says who sends what; the fields are the papers'")]
pub enum Message {
    Prepare { instance: Instance, ballot: Ballot },
    Promise { instance: Instance, ballot: Ballot, accepted: Option<(Ballot, Value)> },
    Accept { instance: Instance, ballot: Ballot, value: Value },
    Accepted { instance: Instance, ballot: Ballot },
    Reject { instance: Instance, ballot: Ballot, promised: Ballot },
    Commit { instance: Instance, ballot: Ballot, value: Value },
    Committed { instance: Instance, ballot: Ballot },
    Learn(learner::Ask),
    Learned(learner::Answer),
}

impl Message {
    /// The size of its values, in bytes.
    pub(crate) fn weight(&self) -> usize {
        self.value().map_or(0, |value| value.as_str().len())
    }
}

/// The outcome of a client's proposal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The instance is decided.
    Chosen {
        /// The ballot by which this node learned it.
        ballot: Ballot,
        /// The chosen value.
        value: Value,
        /// Whether it equals the value that this client proposed.
        yours: bool,
        /// How many ballots this node started for the client.
        attempts: u32,
    },
    /// Definite: the proposer sent no Accept with this value while a client waited here, because higher ballots
    /// pre-empted it.
    Preempted {
        /// The ballot named in the last rejection.
        ballot: Ballot,
        /// How many ballots this node started.
        attempts: u32,
    },
    /// Definite: the proposer sent no Accept with this value while a client waited here, because no majority answered.
    Unavailable {
        /// The members that did not answer the last ballot.
        silent: Vec<NodeId>,
        /// How many ballots this node started.
        attempts: u32,
    },
    /// Indefinite: the proposer sent an Accept with this value, but got no majority of answers.
    Unknown {
        /// The last ballot with such an Accept.
        ballot: Ballot,
        /// The members that did not answer the last ballot.
        silent: Vec<NodeId>,
        /// How many ballots this node started.
        attempts: u32,
    },
    /// The node was restarted during the call, and has deleted the instance.
    Restarted,
    /// Definite: the node has reached its limit on instances.
    Full,
    /// Definite: the node's disk is full.
    NoRoom,
    /// Definite: the node is no acceptor, and is not about to become one.
    NoMember,
}

/// The options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The timeout of a ballot, in ticks.
    pub ballot_ticks: u64,
    /// The longest pause before a new ballot, in ticks. The first pause is 1 or 2 ticks; then the bound doubles.
    pub max_pause_ticks: u64,
    /// The interval in which the node asks a peer for missed decisions, in ticks.
    pub learn_ticks: u64,
    /// The most instances on a node.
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
            max_instances: 1_000_000,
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

/// A client's proposal.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Proposal {
    /// The instance.
    pub instance: Instance,
    /// The proposed value.
    pub value: Value,
    /// After this many first rejections the proposer tries again without a pause; the lab uses this to show a livelock.
    pub impatient: u32,
    /// The timeout of a ballot in ticks, if it differs from [`Options::ballot_ticks`].
    pub ballot_ticks: Option<u64>,
}

/// By how many rounds a ballot may exceed the highest one that an acceptor knows. Otherwise a broken or hostile sender
/// could use up the rounds with one message; in normal operation rounds grow one at a time.
pub const MAX_ROUND_LEAP: u64 = 1 << 20;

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
    rng: Pcg64Mcg,
    /// Ticks since the start; never saved, because only differences matter.
    now_ticks: u64,
    /// The state of the acceptors and learners; equals the saved records.
    instances: BTreeMap<Instance, Remembered>,
    /// The running proposers, at most one per instance; each exists while a client waits for it.
    proposers: BTreeMap<Instance, Proposer>,
    /// Decided instances whose record need not be durable yet; it is saved before the node tells the decision to a
    /// client.
    noted: BTreeSet<Instance>,
    learner: Learner,
    /// Members that answered a thrifty ballot late, and have sent nothing since.
    silent: BTreeSet<NodeId>,
    /// Whether the disk is nearly full; the node then refuses clients' values.
    short: bool,
    /// Whether this node may have forgotten promises and acceptances; it then neither votes nor proposes.
    forgetful: bool,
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
            rng,
            now_ticks: 0,
            instances: durable.instances,
            proposers,
            noted: BTreeSet::new(),
            learner,
            silent: BTreeSet::new(),
            short: false,
            forgetful: false,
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
    pub fn remembered(&self, instance: &Instance) -> Option<&Remembered> {
        self.instances.get(instance)
    }

    /// All instances that this node knows.
    #[must_use]
    pub const fn instances(&self) -> &BTreeMap<Instance, Remembered> {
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

    /// Sets whether the disk is nearly full: see [`super::strong::room`].
    pub(super) const fn set_short(&mut self, short: bool) {
        self.short = short;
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
    pub(super) fn set_forgetful(&mut self, forgetful: bool) {
        if forgetful && !self.forgetful {
            // An earlier life may have used the same ballots for other values.
            self.pause_all();
        }
        self.forgetful = forgetful;
    }

    /// A node has lost its memory, so its earlier messages no longer count.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.proposers.values_mut().for_each(|proposer| proposer.renewed(node));
        self.learner.renewed(node);
    }

    /// Takes over another node's state of an instance in which this one may have forgotten something.
    pub(super) fn inherit(&mut self, instance: &Instance, told: &Remembered, out: &mut Out) {
        let mine = self.instances.entry(instance.clone()).or_default();
        if told.promised > mine.promised
            && !mutant!(PromiseUninherited)
            && let Some(ballot) = told.promised
        {
            mine.promised = Some(ballot);
            out.save(Record::Promise { instance: instance.clone(), ballot });
        }
        let accepted = |known: &Remembered| known.accepted.as_ref().map(|(ballot, _)| *ballot);
        if accepted(told) > accepted(mine)
            && let Some((ballot, value)) = told.accepted.clone()
        {
            mine.accepted = Some((ballot, value.clone()));
            mine.is_inherited = !mutant!(InheritedVotes);
            mine.promised = mine.promised.max(Some(ballot));
            if mine.decided.is_none() {
                self.learner.opened(instance, self.now_ticks);
            }
            out.save(Record::Inherit { instance: instance.clone(), ballot, value });
        }
        if let Some((ballot, value)) = &told.decided {
            self.decide(instance, *ballot, value, out);
        }
    }

    // The acceptor.

    /// Phase 1b: the acceptor promises, unless it has promised a higher ballot.
    fn on_prepare(&mut self, from: NodeId, instance: Instance, ballot: Ballot, out: &mut Out) {
        let Some(acceptor) = self.acceptor(&instance, from, ballot, out) else { return };
        let accepted = acceptor.accepted.clone().filter(|_| !mutant!(PromiseHidesAccepted));
        match acceptor.promised {
            Some(promised) if ballot < promised && !mutant!(PromisesLower) => {
                out.send(from, Message::Reject { instance, ballot, promised });
                return;
            }
            // A repeated Prepare: the promise is saved already.
            Some(promised) if ballot == promised && !mutant!(SavesPromiseAgain) => {}
            _ => {
                acceptor.promised = Some(ballot);
                out.save(Record::Promise { instance: instance.clone(), ballot });
            }
        }
        out.send(from, Message::Promise { instance, ballot, accepted });
    }

    /// Phase 2b: the acceptor accepts, unless it has promised a higher ballot. Accepting raises the promise.
    fn on_accept(&mut self, from: NodeId, instance: Instance, ballot: Ballot, value: Value, out: &mut Out) {
        let Some(acceptor) = self.acceptor(&instance, from, ballot, out) else { return };
        if let Some(promised) = acceptor.promised.filter(|&promised| ballot < promised && !mutant!(AcceptsLower)) {
            out.send(from, Message::Reject { instance, ballot, promised });
            return;
        }
        if acceptor.decided.as_ref().is_some_and(|(_, decided)| *decided != value) {
            out.ignore(from, "the instance is decided, and not with this value");
            return;
        }
        match &acceptor.accepted {
            Some((accepted, other)) if *accepted == ballot && *other != value && !mutant!(AcceptsTwoValues) => {
                out.ignore(from, "another value was accepted in this very ballot");
                return;
            }
            // A repeated Accept: the acceptance is saved already.
            Some((accepted, _)) if *accepted == ballot && !acceptor.is_inherited && !mutant!(SavesAcceptanceAgain) => {}
            _ => {
                if !mutant!(AcceptKeepsPromise) {
                    acceptor.promised = Some(ballot);
                }
                acceptor.accepted = Some((ballot, value.clone()));
                acceptor.is_inherited = false;
                if acceptor.decided.is_none() {
                    self.learner.opened(&instance, self.now_ticks);
                }
                out.save(Record::Accept { instance: instance.clone(), ballot, value });
            }
        }
        out.send(from, Message::Accepted { instance, ballot });
    }

    /// The acceptor's state for an instance, created if necessary; `None`, and the message is ignored, if the ballot is
    /// implausible.
    fn acceptor(
        &mut self,
        instance: &Instance,
        from: NodeId,
        ballot: Ballot,
        out: &mut Out,
    ) -> Option<&mut Remembered> {
        if self.forgetful {
            out.ignore(from, "this node may have forgotten what it promised, and asks the others first");
            return None;
        }
        if from != NodeId::GUEST && from != ballot.node && !mutant!(AnyonesBallot) {
            out.ignore(from, "the ballot is another node's");
            return None;
        }
        let known = self.instances.get(instance).and_then(|state| state.promised).map_or(0, |promised| promised.round);
        if ballot.round > known.saturating_add(MAX_ROUND_LEAP) && !mutant!(BallotsLeap) {
            out.ignore(from, "the ballot leaps too far above what was promised here");
            return None;
        }
        if !self.instances.contains_key(instance) {
            if self.instances.len() >= self.options.max_instances {
                out.ignore(from, "this node holds as many instances as it may");
                return None;
            }
            self.instances.insert(instance.clone(), Remembered::default());
        }
        self.instances.get_mut(instance)
    }

    // The learner; `learner` handles missed Commits.

    fn on_commit(&mut self, from: NodeId, instance: Instance, ballot: Ballot, value: Value, out: &mut Out) {
        let room = self.instances.len() < self.options.max_instances;
        let known = self.instances.get(&instance);
        if known.is_none() && !room {
            out.ignore(from, "this node holds as many instances as it may");
            return;
        }
        if let Some((_, decided)) = known.and_then(|state| state.decided.as_ref())
            && *decided != value
        {
            error!("instance '{instance}' is decided as {decided}, but {from} commits {value} in ballot {ballot}");
            out.ignore(from, "the instance is decided, and not with this value");
            return;
        }
        self.decide(&instance, ballot, &value, out);
        out.send(from, Message::Committed { instance, ballot });
    }

    /// The value is chosen, and this node has learned it.
    fn decide(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        let state = self.instances.entry(instance.clone()).or_default();
        if state.decided.is_some() && !mutant!(DecidesAgain) {
            return;
        }
        state.decided = Some((ballot, value.clone()));
        self.learner.decided(instance);
        let (instance, value) = (instance.clone(), value.clone());
        let record = Record::Decide { instance: instance.clone(), ballot, value: value.clone() };
        // The saved acceptances of a majority make the value chosen, but it may take a ballot to find them. A node that
        // would not start one must save the decision before it answers a client.
        if self.proposers.contains_key(&instance) && self.options.finish_ticks.is_none() {
            out.save(record);
        } else {
            self.noted.insert(instance.clone());
            out.note(record);
        }
        out.notify(Event::Decided { instance: instance.clone(), ballot, value });
        self.answer_decided(&instance, out);
    }

    /// Returns the state of an instance for a client. A decision that is not durable yet is saved first, so that the
    /// node does not lose it later, even in a power failure.
    pub fn tell(&mut self, instance: &Instance, out: &mut Out) -> Option<Remembered> {
        let known = self.instances.get(instance).cloned();
        if let Some((ballot, value)) = known.as_ref().and_then(|known| known.decided.clone())
            && self.noted.remove(instance)
            && !mutant!(TellsWhatWasNoted)
        {
            out.save(Record::Decide { instance: instance.clone(), ballot, value });
        }
        known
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
        assert_eq!(decided, self.learner.decided_count(), "the learner's list misses or doubles an instance");
        for (instance, proposer) in &self.proposers {
            let is_decided = self.instances.get(instance).is_some_and(|state| state.decided.is_some());
            assert!(!is_decided, "{instance}: a proposer runs on after the decision");
            proposer.check_invariants(self.id);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
