//! The proposer: phases 1a and 2a of "Paxos Made Simple", section 2.2.
//!
//! It runs ballots for its clients' values until a value is chosen or the last deadline passes. The file has the
//! paper's algorithm first, then its rules, then client handling and timeouts.

use std::collections::{BTreeMap, VecDeque};

use rand::RngExt;

use super::state::InstanceState;
use super::timing::{BYTES_PER_TICK, WINDOW_BYTES, extension_ticks};
use super::{MAX_ROUND_LEAP, Message, Outcome, Paxos, Proposal};
use crate::ask::Done;
use crate::quorum::{Configuration, Members, Tally};
use crate::types::{Ballot, Instance, NodeId, RequestId, Value};
use crate::{Event, Out, Record};

/// A node's proposer in one instance. Several clients may wait for it; its ballots carry the first one's value.
#[derive(Debug, Clone)]
pub(super) struct Proposer {
    waiters: VecDeque<Waiter>,
    pub(super) phase: Phase,
    /// The timeout of a phase.
    ballot_ticks: u64,
    /// The start of the phase, and its end without the extension for size and attempts.
    pub(super) since_ticks: u64,
    pub(super) until_ticks: u64,
    /// How many phases have timed out. A lab node keeps the timeout that its user has set, and counts none.
    timeouts: u64,
    pub(super) attempts: u32,
    /// The values for which an Accept has left, with the last such ballot. Their outcome is unknown until a decision is
    /// learned.
    offered: BTreeMap<Value, Ballot>,
    /// The highest round named in a rejection.
    highest_round: u64,
    trouble: BallotFailure,
}

#[derive(Debug, Clone, Hash)]
struct Waiter {
    /// `None` if the node itself wants to know the outcome.
    request: Option<RequestId>,
    value: Value,
    deadline_ticks: u64,
    impatient: u32,
}

#[derive(Debug, Clone, Hash)]
pub(super) enum Phase {
    /// It waits for its turn to start.
    Queued,
    Pausing,
    /// The fast ballot counts the votes for the Offer with this tag.
    Offering {
        ballot: Ballot,
        value: Value,
        tag: u64,
        accepted: Tally,
    },
    /// Phase 1 counts promises; `adopted` is the highest accepted ballot among them, with its value.
    Preparing {
        ballot: Ballot,
        promised: Tally,
        adopted: Option<(Ballot, Value)>,
    },
    /// Phase 2 counts acceptances.
    Accepting {
        ballot: Ballot,
        value: Value,
        accepted: Tally,
    },
}

/// Why a ballot failed: members did not answer, or one had promised a higher ballot.
#[derive(Debug, Clone)]
enum BallotFailure {
    Silence(Vec<NodeId>),
    Rejected(Ballot),
}

impl Paxos {
    /// Phase 1a. The proposer selects a new ballot, and sends Prepare to the acceptors.
    pub(super) fn start_ballot(&mut self, instance: &Instance, out: &mut Out) {
        if self.recovering || !self.members.contains(self.id) {
            // This node's own acceptor cannot promise.
            return self.pause(instance);
        }
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let acceptor = self.instances.entry(instance.clone()).or_default();
        let ballot = Ballot { round: next_round(acceptor.promised, proposer.highest_round), node: self.id };
        proposer.attempts += 1;
        if let Some(promised) = acceptor.promised
            && !is_unused(ballot, promised)
        {
            // The rounds are exhausted, which takes 2^44 hostile messages. The clients get a rejection.
            proposer.trouble = BallotFailure::Rejected(promised);
            return self.pause(instance);
        }

        // Its own acceptor promises before any message leaves, so the ballot is never used again, even after a crash.
        acceptor.promised = Some(ballot);
        out.save(Record::Promise { instance: instance.clone(), ballot });
        let mut promised = Tally::default();
        promised.add(self.id);
        let phase = Phase::Preparing { ballot, promised, adopted: own_acceptance(acceptor) };
        proposer.enter(phase, self.now_ticks, self.latency.majority);

        out.notify(Event::Proposing { instance: instance.clone(), ballot });
        for to in self.members.others(self.id) {
            out.send(to, Message::Prepare { instance: instance.clone(), ballot });
        }
        self.accept_if_promised(instance, out);
    }

    /// The response of phase 1b. The proposer counts the promise, and keeps the highest accepted proposal.
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        instance: &Instance,
        ballot: Ballot,
        accepted: Option<(Ballot, Value)>,
        out: &mut Out,
    ) {
        if !may_vote(from, &self.members) {
            return out.ignore(from, "Promise from a non-member");
        }
        if accepted.as_ref().is_some_and(|(accepted, _)| *accepted >= ballot) {
            return out.ignore(from, "Promise reports an accepted ballot at or above the promised one");
        }
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Phase::Preparing { ballot: running, promised, adopted } = &mut proposer.phase else { return };
        if !promise_counts(ballot, *running) {
            return;
        }
        promised.add(from);
        if must_adopt(accepted.as_ref(), adopted.as_ref()) {
            *adopted = accepted;
        }
        self.accept_if_promised(instance, out);
    }

    /// Phase 2a. With promises from a majority, the proposer sends Accept with the value of the highest proposal that
    /// they report, or with its client's value if they report none.
    fn accept_if_promised(&mut self, instance: &Instance, out: &mut Out) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Phase::Preparing { ballot, ref promised, ref adopted } = proposer.phase else { return };
        if !is_promised_by_majority(promised, &self.acceptors) {
            return;
        }
        let Some(value) = adopted_value(adopted.as_ref()).or_else(|| proposer.own_value()).cloned() else { return };
        proposer.record_offer(ballot, &value);
        let phase = Phase::Accepting { ballot, value: value.clone(), accepted: Tally::default() };
        proposer.enter(phase, self.now_ticks, self.latency.majority);
        // The other nodes first, so that they write at the same time as this node's acceptor.
        for to in self.members.others(self.id).chain([self.id]) {
            out.send(to, Message::Accept { instance: instance.clone(), ballot, value: value.clone() });
        }
    }

    /// The response of phase 2b. With acceptances from a majority the value is chosen.
    pub(super) fn on_accepted(&mut self, from: NodeId, instance: &Instance, ballot: Ballot, out: &mut Out) {
        if !may_vote(from, &self.members) {
            return out.ignore(from, "Accepted from a non-member");
        }
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Phase::Accepting { ballot: running, value, accepted } = &mut proposer.phase else { return };
        if !acceptance_counts(ballot, *running) {
            return;
        }
        accepted.add(from);
        if !is_accepted_by_majority(accepted, &self.acceptors) {
            return;
        }
        let (value, voters) = (value.clone(), std::mem::take(accepted));
        self.commit(instance, ballot, &value, &voters, out);
    }

    /// The value is chosen, and the proposer informs the learners.
    pub(super) fn commit(&mut self, instance: &Instance, ballot: Ballot, value: &Value, voters: &Tally, out: &mut Out) {
        for to in self.members.others(self.id) {
            out.send(to, self.commit_for(to, voters, instance, ballot, value));
        }
        self.decide(instance, ballot, value, out);
    }

    /// An acceptor has promised a higher ballot. The proposer abandons its own, and retries above it after a pause.
    pub(super) fn on_reject(
        &mut self,
        from: NodeId,
        instance: &Instance,
        ballot: Ballot,
        higher: Ballot,
        out: &mut Out,
    ) {
        let max_round = self.promised_round(instance).saturating_add(MAX_ROUND_LEAP);
        if !self.members.contains(from) || higher <= ballot || higher.round > max_round {
            return out.ignore(from, "invalid Reject");
        }
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        if !rejection_counts(ballot, proposer.running()) {
            return;
        }
        proposer.record_rejection(higher);
        if proposer.waiters.iter_mut().any(Waiter::spend_impatience) {
            self.start_ballot(instance, out);
        } else {
            self.pause(instance);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; it is `false` in a real node.

/// The first round above this node's own promise and above every rejection.
fn next_round(promised: Option<Ballot>, highest_rejected: u64) -> u64 {
    let promised = promised.filter(|_| !mutant!(BallotBelowPromise)).map_or(0, |ballot| ballot.round);
    promised.max(highest_rejected).saturating_add(u64::from(!mutant!(BallotUsedAgain)))
}

/// A node has promised every ballot that it has used, so a higher one is new.
fn is_unused(ballot: Ballot, promised: Ballot) -> bool {
    ballot > promised || mutant!(BallotBelowPromise) || mutant!(BallotUsedAgain)
}

/// The node's own promise reports its accepted proposal, like any other.
fn own_acceptance(acceptor: &InstanceState) -> Option<(Ballot, Value)> {
    acceptor.accepted.clone().filter(|_| !mutant!(OwnAcceptanceForgotten))
}

/// Only acceptors vote.
fn may_vote(node: NodeId, acceptors: &Members) -> bool {
    acceptors.contains(node) || mutant!(StrangersVote)
}

/// A promise counts only for its own ballot.
fn promise_counts(ballot: Ballot, running: Ballot) -> bool {
    ballot == running || mutant!(LatePromiseCounts)
}

/// P2c: of the proposals that the promises report, the one with the highest ballot is adopted.
fn must_adopt(reported: Option<&(Ballot, Value)>, adopted: Option<&(Ballot, Value)>) -> bool {
    match (reported, adopted) {
        (None, _) => false,
        (Some(_), None) => true,
        (Some((reported, _)), Some((adopted, _))) => {
            (reported > adopted) != mutant!(AdoptsLowest) || mutant!(AdoptsLast)
        }
    }
}

/// Phase 2 may begin only when a majority has promised.
fn is_promised_by_majority(promised: &Tally, acceptors: &Configuration) -> bool {
    promised.is_quorum(acceptors) || mutant!(AcceptBeforeMajority)
}

/// P2c: an adopted value takes precedence over the client's.
fn adopted_value(adopted: Option<&(Ballot, Value)>) -> Option<&Value> {
    adopted.map(|(_, value)| value).filter(|_| !mutant!(AdoptsNothing))
}

/// Acceptances of different ballots do not add up.
fn acceptance_counts(ballot: Ballot, running: Ballot) -> bool {
    ballot == running || mutant!(AcceptedAcrossBallots)
}

/// A value is chosen only when a majority has accepted it.
fn is_accepted_by_majority(accepted: &Tally, acceptors: &Configuration) -> bool {
    accepted.is_quorum(acceptors) || mutant!(CommitBeforeMajority)
}

/// The rejection of an earlier ballot does not end the running one.
fn rejection_counts(ballot: Ballot, running: Option<Ballot>) -> bool {
    Some(ballot) == running || mutant!(LateRejectStops)
}

// Clients and timeouts.

impl Paxos {
    /// Handles a client's proposal. The client gets [`Done::Chosen`] before the deadline; at once if the instance is
    /// decided here.
    pub fn propose(&mut self, request: RequestId, proposal: Proposal, deadline_ticks: u64, out: &mut Out) {
        let Proposal { instance, value, impatient, ballot_ticks } = proposal;
        let outcome =
            self.final_outcome(&instance, Some(&value), out).or_else(|| self.disk_low.then_some(Outcome::NoRoom));
        if let Some(outcome) = outcome.or_else(|| self.exceeded_limit(&instance, &value)) {
            return out.done(request, Done::Chosen(outcome));
        }
        let deadline_ticks = self.now_ticks.saturating_add(deadline_ticks);
        let is_large = value.as_str().len() > BYTES_PER_TICK && self.options.finish_ticks.is_some();
        let waiter = Waiter { request: Some(request), value, deadline_ticks, impatient };
        if let Some(proposer) = self.proposers.get_mut(&instance) {
            proposer.reset_timeouts();
            proposer.waiters.push_back(waiter);
            return;
        }
        let ballot_ticks = ballot_ticks.unwrap_or(self.options.ballot_ticks);
        self.proposers.insert(instance.clone(), Proposer::new(waiter, ballot_ticks));
        if is_large {
            self.queued.push_back(instance);
        } else {
            self.batched(out, |paxos, out| paxos.start_first_ballot(&instance, out));
        }
    }

    fn start_first_ballot(&mut self, instance: &Instance, out: &mut Out) {
        if !self.offer(instance, out) {
            self.start_ballot(instance, out);
        }
    }

    pub(super) fn start_queued(&mut self, out: &mut Out) {
        while let Some(instance) = self.queued.front().cloned() {
            if self.proposers.get(&instance).is_some_and(|proposer| matches!(proposer.phase, Phase::Queued)) {
                let large =
                    self.started().map(|(_, proposer)| proposer.bytes()).filter(|bytes| *bytes > BYTES_PER_TICK);
                if large.sum::<usize>() >= WINDOW_BYTES {
                    return;
                }
                self.start_first_ballot(&instance, out);
            }
            self.queued.pop_front();
        }
    }

    pub(super) fn started(&self) -> impl Iterator<Item = (&Instance, &Proposer)> {
        self.proposers.iter().filter(|(_, proposer)| !matches!(proposer.phase, Phase::Queued))
    }

    /// The outcome of every call in an instance that is retired, or whose value this node has learned.
    pub(super) fn final_outcome(
        &mut self,
        instance: &Instance,
        proposed: Option<&Value>,
        out: &mut Out,
    ) -> Option<Outcome> {
        if self.is_retired(instance) {
            return Some(Outcome::Retired);
        }
        let (ballot, value) = self.tell(instance, out)?.decided?;
        Some(Outcome::Chosen { ballot, yours: proposed == Some(&value), value, attempts: 0 })
    }

    /// An acceptor has accepted this value, which may be chosen. This node runs ballots of its own to find out.
    pub(super) fn finish(&mut self, instance: &Instance, value: Value, deadline_ticks: u64, out: &mut Out) {
        if self.proposers.contains_key(instance) || self.is_retired(instance) {
            return;
        }
        let waiter = Waiter { request: None, value, deadline_ticks, impatient: 0 };
        self.proposers.insert(instance.clone(), Proposer::new(waiter, self.options.ballot_ticks));
        self.start_ballot(instance, out);
    }

    /// The size of the values of all proposers, which share the links.
    fn bytes_in_flight(&self) -> usize {
        self.started().map(|(_, proposer)| proposer.bytes()).sum()
    }

    /// Answers clients whose deadline has passed, ends ballots that have timed out, and ends pauses.
    pub(super) fn tick_proposers(&mut self, out: &mut Out) {
        let (now, bytes) = (self.now_ticks, self.bytes_in_flight());
        let due: Vec<Instance> = self
            .proposers
            .iter()
            .filter(|(_, proposer)| proposer.end_ticks(bytes, &self.members) <= now || proposer.has_overdue(now))
            .map(|(instance, _)| instance.clone())
            .collect();
        for instance in due {
            let Some(proposer) = self.proposers.get_mut(&instance) else { continue };
            // An earlier call may have left a client's value here.
            if let Some((ballot, value)) = self.instances.get(&instance).and_then(|state| state.accepted.as_ref())
                && !proposer.offered.contains_key(value)
            {
                proposer.record_offer(*ballot, value);
            }
            proposer.answer_overdue(now, &self.members, out);
            if proposer.waiters.is_empty() {
                self.proposers.remove(&instance);
            } else if proposer.end_ticks(bytes, &self.members) <= now {
                match &proposer.phase {
                    Phase::Queued | Phase::Pausing => self.start_ballot(&instance, out),
                    Phase::Offering { accepted, .. } => {
                        self.silent.extend(accepted.missing(&self.members));
                        self.start_ballot(&instance, out);
                    }
                    Phase::Preparing { .. } | Phase::Accepting { .. } => {
                        proposer.timeouts += u64::from(self.options.finish_ticks.is_some());
                        proposer.trouble = BallotFailure::Silence(Vec::new());
                        proposer.trouble = proposer.trouble_now(&self.members);
                        self.pause(&instance);
                    }
                }
            }
        }
    }

    /// The disk had no room for a save, and this node will be rebuilt from its disk: tells the waiting clients what is
    /// known.
    pub(crate) fn on_disk_full(&mut self, out: &mut Out) {
        self.abort_proposers("", &Outcome::NoRoom, out);
        for (_, request) in std::mem::take(&mut self.readers).into_keys() {
            out.done(request, Done::Chosen(Outcome::NoRoom));
        }
    }

    /// Ends the proposers in the instances with a prefix. A client whose value has not been sent gets `definite`.
    pub(super) fn abort_proposers(&mut self, prefix: &str, definite: &Outcome, out: &mut Out) {
        for (_, proposer) in self.proposers.extract_if(.., |instance, _| instance.as_str().starts_with(prefix)) {
            for Waiter { request, value, .. } in proposer.waiters {
                let Some(request) = request else { continue };
                let attempts = proposer.attempts;
                let outcome = match proposer.offered.get(&value) {
                    Some(&ballot) => Outcome::Unknown { ballot, silent: Vec::new(), attempts },
                    None => definite.clone(),
                };
                out.done(request, Done::Chosen(outcome));
            }
        }
    }

    /// Pauses for a random time whose bound doubles with every attempt. So of two proposers that pre-empt each other,
    /// one sooner or later has enough time to finish.
    fn pause(&mut self, instance: &Instance) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let bound = 1_u64.checked_shl(proposer.attempts).unwrap_or(u64::MAX).min(self.options.max_pause_ticks);
        let bound = bound.saturating_add(self.latency.majority * u64::from(proposer.attempts.min(8)));
        proposer.until_ticks = self.now_ticks + self.rng.random_range(1..=bound.max(1));
        proposer.phase = Phase::Pausing;
    }

    /// Ends all running ballots.
    pub(super) fn pause_all(&mut self) {
        let instances: Vec<Instance> = self.started().map(|(instance, _)| instance.clone()).collect();
        instances.iter().for_each(|instance| self.pause(instance));
    }

    /// Answers all clients of a decided instance, whichever node's ballot decided it.
    pub(super) fn answer_decided(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        let Some(proposer) = self.proposers.remove(instance) else { return };
        for waiter in proposer.waiters {
            let yours = waiter.value == *value;
            let outcome = Outcome::Chosen { ballot, value: value.clone(), yours, attempts: proposer.attempts };
            if let Some(request) = waiter.request {
                out.done(request, Done::Chosen(outcome));
            }
        }
    }
}

impl Proposer {
    fn new(first: Waiter, ballot_ticks: u64) -> Self {
        Self {
            waiters: VecDeque::from([first]),
            phase: Phase::Queued,
            ballot_ticks,
            until_ticks: 0,
            since_ticks: 0,
            timeouts: 0,
            attempts: 0,
            offered: BTreeMap::new(),
            highest_round: 0,
            trouble: BallotFailure::Silence(Vec::new()),
        }
    }

    /// Begins a phase, and its timeout.
    pub(super) fn enter(&mut self, phase: Phase, now_ticks: u64, latency_ticks: u64) {
        self.phase = phase;
        self.since_ticks = now_ticks;
        self.until_ticks = now_ticks.saturating_add(self.ballot_ticks.saturating_add(3 * latency_ticks));
    }

    /// The value of its first client.
    pub(super) fn own_value(&self) -> Option<&Value> {
        self.waiters.front().map(|waiter| &waiter.value)
    }

    /// Records that an Accept or an Offer carries this value, which may be chosen from now on.
    pub(super) fn record_offer(&mut self, ballot: Ballot, value: &Value) {
        if !mutant!(OfferForgotten) {
            self.offered.insert(value.clone(), ballot);
        }
    }

    /// Records the ballot that the next one must exceed.
    fn record_rejection(&mut self, higher: Ballot) {
        if !mutant!(RejectTeachesNothing) {
            self.highest_round = self.highest_round.max(higher.round);
        }
        self.trouble = BallotFailure::Rejected(higher);
    }

    /// A node has lost its memory, so its earlier promises and acceptances no longer count.
    pub(super) fn renewed(&mut self, node: NodeId) {
        match &mut self.phase {
            Phase::Queued | Phase::Pausing => {}
            Phase::Preparing { promised, .. } => promised.remove(node),
            Phase::Accepting { accepted, .. } => accepted.remove(node),
            Phase::Offering { accepted, .. } if mutant!(OfferSurvivesWipe) => accepted.remove(node),
            // The node may accept a second value in the same ballot.
            Phase::Offering { .. } => (self.phase, self.until_ticks) = (Phase::Pausing, 0),
        }
    }

    pub(super) fn running(&self) -> Option<Ballot> {
        match &self.phase {
            Phase::Queued | Phase::Pausing => None,
            Phase::Offering { ballot, .. } | Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. } => {
                Some(*ballot)
            }
        }
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.waiters.iter().filter_map(|waiter| waiter.request)
    }

    /// A client does not inherit the long timeouts of an outage.
    pub(super) fn reset_timeouts(&mut self) {
        if self.waiting().next().is_none() {
            self.timeouts = 0;
        }
    }

    fn has_overdue(&self, now: u64) -> bool {
        self.waiters.iter().any(|waiter| waiter.deadline_ticks <= now)
    }

    pub(super) fn bytes(&self) -> usize {
        let value = if let Phase::Accepting { value, .. } = &self.phase { Some(value) } else { self.own_value() };
        value.map_or(0, |value| value.as_str().len())
    }

    /// When the phase ends, while these bytes are in flight.
    fn end_ticks(&self, bytes: usize, members: &Members) -> u64 {
        match &self.phase {
            Phase::Queued => u64::MAX,
            Phase::Pausing => self.until_ticks,
            Phase::Offering { accepted, .. } if accepted.is_majority(members) => self.until_ticks,
            _ => self.until_ticks.saturating_add(extension_ticks(self.ballot_ticks, bytes, self.timeouts)),
        }
    }

    /// The reason for the present delay: why the last ballot failed, or which members have not answered the running
    /// one.
    fn trouble_now(&self, members: &Members) -> BallotFailure {
        let missing = match &self.phase {
            Phase::Preparing { promised, .. } => promised.missing(members),
            Phase::Accepting { accepted, .. } | Phase::Offering { accepted, .. } => accepted.missing(members),
            Phase::Queued | Phase::Pausing => return self.trouble.clone(),
        };
        match self.trouble {
            BallotFailure::Rejected(ballot) => BallotFailure::Rejected(ballot),
            BallotFailure::Silence(_) => BallotFailure::Silence(missing),
        }
    }

    /// Answers the clients whose deadline has passed: definitely not chosen, unless an Accept with their value has
    /// left.
    fn answer_overdue(&mut self, now: u64, members: &Members, out: &mut Out) {
        let (trouble, attempts) = (self.trouble_now(members), self.attempts);
        self.waiters.retain(|waiter| {
            if waiter.deadline_ticks > now {
                return true;
            }
            let outcome = match (self.offered.get(&waiter.value).copied(), trouble.clone()) {
                (Some(ballot), BallotFailure::Silence(silent)) => Outcome::Unknown { ballot, silent, attempts },
                (Some(ballot), BallotFailure::Rejected(_)) => Outcome::Unknown { ballot, silent: Vec::new(), attempts },
                (None, BallotFailure::Rejected(ballot)) => Outcome::Preempted { ballot, attempts },
                (None, BallotFailure::Silence(silent)) => Outcome::Unavailable { silent, attempts },
            };
            if let Some(request) = waiter.request {
                out.done(request, Done::Chosen(outcome));
            }
            false
        });
    }

    pub(super) fn check_invariants(&self, id: NodeId) {
        assert!(!self.waiters.is_empty(), "a proposer without a client");
        if let Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. } = self.phase {
            assert_eq!(ballot.node, id, "a proposer runs a ballot that it does not own");
        }
    }
}

/// Hashes what affects the protocol's behaviour, for the model checker; omits what affects only timing and reports.
#[cfg(feature = "testing")]
impl std::hash::Hash for Proposer {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        let Self {
            waiters,
            phase,
            highest_round,
            ballot_ticks: _,
            until_ticks: _,
            since_ticks: _,
            timeouts: _,
            attempts: _,
            offered: _,
            trouble: _,
        } = self;
        (waiters, phase, highest_round).hash(hasher);
    }
}

impl Waiter {
    fn spend_impatience(&mut self) -> bool {
        let impatient = self.impatient > 0;
        self.impatient = self.impatient.saturating_sub(1);
        impatient
    }
}
