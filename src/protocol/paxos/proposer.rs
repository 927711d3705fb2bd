//! The proposer: phases 1a and 2a of "Paxos Made Simple", section 2.2.
//!
//! It runs ballots for its clients' values until a value is chosen or the last deadline passes. A ballot that is
//! rejected or times out is retried after a backoff.

use super::clients::{Clients, Waiter};
use super::extensions::Timer;
use super::state::InstanceState;
use super::{Message, Paxos, Proposal};
use crate::ask::ClientResult;
use crate::quorum::{Configuration, Members, Tally};
use crate::types::{Ballot, Instance, NodeId, RequestId, Value};
use crate::{Event, Out, Record};

/// A node's proposer in one instance. Several clients may wait for the same proposer, which proposes the first client's
/// value.
#[derive(Debug, Clone, Default)]
pub(super) struct Proposer {
    pub(super) phase: Phase,
    /// The highest round named in a rejection.
    pub(super) highest_round: u64,
    /// The number of ballots started.
    pub(super) attempts: u32,
    /// The base timeout of a phase.
    pub(super) ballot_ticks: u64,
    pub(super) timer: Timer,
    pub(super) clients: Clients,
}

#[derive(Debug, Clone, Default, Hash)]
pub(super) enum Phase {
    /// No ballot has started yet.
    #[default]
    Queued,
    /// Phase 1 counts promises; `adopted` is the highest accepted ballot among them, with its value.
    Preparing { ballot: Ballot, promised: Tally, adopted: Option<(Ballot, Value)> },
    /// Phase 2 counts acceptances.
    Accepting { ballot: Ballot, value: Value, accepted: Tally },
    /// The backoff between two ballots.
    BackingOff,
    /// Not in the paper: the [fast ballot](super::fast_ballot) counts the votes for the Offer with this tag.
    Offering { ballot: Ballot, value: Value, tag: u64, quorum: Members, accepted: Tally },
}

impl Paxos {
    /// Proposes a client's value. The client gets [`ClientResult::Chosen`] before the deadline; at once if this node has
    /// learned the instance's value.
    pub fn propose(&mut self, request: RequestId, proposal: Proposal, deadline_ticks: u64, out: &mut Out) {
        let Proposal { instance, value, impatient, ballot_ticks } = proposal;
        if let Some(outcome) = self.immediate_outcome(&instance, &value, out) {
            return out.done(request, ClientResult::Chosen(outcome));
        }
        let deadline_ticks = self.now_ticks.saturating_add(deadline_ticks);
        let waiter = Waiter { request: Some(request), value, deadline_ticks, impatient };
        if let Some(proposer) = self.proposers.get_mut(&instance) {
            proposer.reset_timeouts();
            return proposer.clients.waiters.push_back(waiter);
        }
        let proposer = Proposer::new(waiter, ballot_ticks.unwrap_or(self.options.ballot_ticks));
        self.start_proposer(instance, proposer, out);
    }

    /// Phase 1a. The proposer selects a new ballot, and sends Prepare to the acceptors.
    pub(super) fn start_ballot(&mut self, instance: &Instance, out: &mut Out) {
        if !self.is_voter() {
            // This node's own acceptor cannot promise the ballot now, so the proposer retries after a backoff.
            return self.back_off(instance);
        }
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let acceptor = self.instances.entry(instance.clone()).or_default();
        let ballot = Ballot { round: next_round(acceptor.promised, proposer.highest_round), node: self.id };
        proposer.attempts += 1;
        if let Some(promised) = acceptor.promised
            && !is_unused(ballot, promised)
        {
            // No higher round exists, which takes 2^44 hostile messages. The clients fail as if the ballot had been
            // rejected.
            proposer.clients.rejected_by = Some(promised);
            return self.back_off(instance);
        }

        // The node's own acceptor promises the ballot before any message is sent. That durable promise keeps the node
        // from reusing the ballot, even after a crash.
        acceptor.promised = Some(ballot);
        out.save(Record::Promise { instance: instance.clone(), ballot });
        let mut promised = Tally::default();
        promised.add(self.id);
        let phase = Phase::Preparing { ballot, promised, adopted: own_acceptance(acceptor) };
        proposer.enter(phase, self.now_ticks, self.ext.round_trip_ticks());

        out.notify(Event::Proposing { instance: instance.clone(), ballot });
        for to in self.members.others(self.id) {
            out.send(to, Message::Prepare { instance: instance.clone(), ballot });
        }
        self.accept_if_promised(instance, out);
    }

    /// Handles a phase 1b response. The proposer counts the promise, and keeps the highest accepted proposal.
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
        let Some(value) = adopted_value(adopted.as_ref()).or_else(|| proposer.clients.value()).cloned() else { return };
        proposer.clients.record_sent(ballot, &value);
        let phase = Phase::Accepting { ballot, value: value.clone(), accepted: Tally::default() };
        proposer.enter(phase, self.now_ticks, self.ext.round_trip_ticks());
        // Sends to the other nodes first, so that their disk writes overlap with the write of this node's acceptor.
        for to in self.members.others(self.id).chain([self.id]) {
            out.send(to, Message::Accept { instance: instance.clone(), ballot, value: value.clone() });
        }
    }

    /// Handles a phase 2b response. With acceptances from a majority the value is chosen.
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

    /// Sends the chosen value to the learners.
    pub(super) fn commit(&mut self, instance: &Instance, ballot: Ballot, value: &Value, voters: &Tally, out: &mut Out) {
        for to in self.members.others(self.id) {
            out.send(to, self.commit_for(to, voters, instance, ballot, value));
        }
        self.decide(instance, ballot, value, out);
    }

    /// Handles a rejection: the proposer abandons its ballot, and retries with a higher one after a backoff.
    pub(super) fn on_reject(
        &mut self,
        from: NodeId,
        instance: &Instance,
        ballot: Ballot,
        higher: Ballot,
        out: &mut Out,
    ) {
        if !self.members.contains(from) || higher <= ballot || higher.round > self.max_round(instance) {
            return out.ignore(from, "invalid Reject");
        }
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        if !rejection_counts(ballot, proposer.running()) {
            return;
        }
        proposer.record_rejection(higher);
        if proposer.clients.skip_backoff() {
            self.start_ballot(instance, out);
        } else {
            self.back_off(instance);
        }
    }
}

impl Proposer {
    pub(super) fn new(first: Waiter, ballot_ticks: u64) -> Self {
        Self { ballot_ticks, clients: Clients { waiters: [first].into(), ..Clients::default() }, ..Self::default() }
    }

    /// The ballot in progress.
    pub(super) fn running(&self) -> Option<Ballot> {
        match &self.phase {
            Phase::Queued | Phase::BackingOff => None,
            Phase::Offering { ballot, .. } | Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. } => {
                Some(*ballot)
            }
        }
    }

    pub(super) fn check_invariants(&self, id: NodeId) {
        assert!(!self.clients.waiters.is_empty(), "a proposer without a client");
        if let Phase::Preparing { ballot, .. } | Phase::Accepting { ballot, .. } = self.phase {
            assert_eq!(ballot.node, id, "a proposer runs a ballot that it does not own");
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The first round above this node's own promise and above every rejection.
fn next_round(promised: Option<Ballot>, highest_rejected: u64) -> u64 {
    mutant!(BallotBelowPromise => let promised = None);
    let highest = promised.map_or(0, |ballot| ballot.round).max(highest_rejected);
    mutant!(BallotUsedAgain => return highest);
    highest.saturating_add(1)
}

/// Whether this node has never used `ballot`. A node promises every ballot that it uses, so any ballot above its
/// promise is unused.
fn is_unused(ballot: Ballot, promised: Ballot) -> bool {
    mutant!(BallotBelowPromise | BallotUsedAgain => return true);
    ballot > promised
}

/// The proposal that this node's own acceptor has accepted. The proposer must consider it like a proposal reported in a
/// peer's promise.
fn own_acceptance(acceptor: &InstanceState) -> Option<(Ballot, Value)> {
    mutant!(OwnAcceptanceForgotten => return None);
    acceptor.accepted.clone()
}

/// Only acceptors vote.
fn may_vote(node: NodeId, acceptors: &Members) -> bool {
    mutant!(StrangersVote => return true);
    acceptors.contains(node)
}

/// A promise counts only for its own ballot.
fn promise_counts(ballot: Ballot, running: Ballot) -> bool {
    mutant!(LatePromiseCounts => return true);
    ballot == running
}

/// P2c: of the proposals that the promises report, the one with the highest ballot is adopted.
fn must_adopt(reported: Option<&(Ballot, Value)>, adopted: Option<&(Ballot, Value)>) -> bool {
    let Some((reported, _)) = reported else { return false };
    let Some((adopted, _)) = adopted else { return true };
    mutant!(AdoptsLast => return true);
    mutant!(AdoptsLowest => return reported <= adopted);
    reported > adopted
}

/// Phase 2 may begin only when a majority has promised.
fn is_promised_by_majority(promised: &Tally, acceptors: &Configuration) -> bool {
    mutant!(AcceptBeforeMajority => return true);
    promised.is_quorum(acceptors)
}

/// P2c: an adopted value takes precedence over the client's.
fn adopted_value(adopted: Option<&(Ballot, Value)>) -> Option<&Value> {
    mutant!(AdoptsNothing => return None);
    adopted.map(|(_, value)| value)
}

/// An acceptance counts only for the running ballot; acceptances of different ballots must not be counted together.
fn acceptance_counts(ballot: Ballot, running: Ballot) -> bool {
    mutant!(AcceptedAcrossBallots => return true);
    ballot == running
}

/// A value is chosen only when a majority has accepted it.
fn is_accepted_by_majority(accepted: &Tally, acceptors: &Configuration) -> bool {
    mutant!(CommitBeforeMajority => return true);
    accepted.is_quorum(acceptors)
}

/// The rejection of an earlier ballot does not end the running one.
fn rejection_counts(ballot: Ballot, running: Option<Ballot>) -> bool {
    mutant!(LateRejectStops => return true);
    Some(ballot) == running
}

impl Proposer {
    /// The next ballot must exceed the one named in a rejection.
    fn record_rejection(&mut self, higher: Ballot) {
        self.clients.rejected_by = Some(higher);
        mutant!(RejectTeachesNothing => return);
        self.highest_round = self.highest_round.max(higher.round);
    }
}
