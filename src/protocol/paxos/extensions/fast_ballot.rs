//! The fast ballot: a value is chosen in one round trip if every acceptor accepts it. Source: Lamport, "Fast Paxos"
//! (2006), with all acceptors as the fast quorum.
//!
//! Round 0 is below every other ballot, so it needs no phase 1. It has no owner: a production node
//! ([`crate::paxos::Options::fast`]) sends an Offer of its client's value to all acceptors, and each accepts the first
//! Offer of an instance that is new to it. After a refusal or a short timeout, the proposer continues with classic
//! ballots.
//!
//! Their phase 1 is unchanged. If a value was chosen in round 0, every acceptor has it, so the promises report no other
//! value in that ballot. If they report different values, none was chosen, and any may be adopted.
//!
//! # Membership changes and state loss
//!
//! "Every acceptor has it" needs more rules. `tests/model` checks all but the last.
//!
//! - The fast ballot of view n is `0.n`. A node that rejoins with an old, unchosen Offer cannot outrank a later one.
//! - A new acceptor may lack a value that was chosen in an earlier view, and an Offer that it accepted would outrank
//!   that value. So after a membership change a node sends no Offer until it has copied the instances of a majority.
//! - A wiped acceptor may accept a second value in one fast ballot, and a copy of the first would tie with it. So an
//!   Offer ends when its proposer learns of a new incarnation, and only acceptors copy a fast acceptance.
//! - A rolled-back node may accept an Offer before it finds out. Recovery replaces that acceptance by a peer's.
//!
//! The fast ballot needs the slowest acceptor. While one is down, late, or more than twice as far away as a majority,
//! proposers use classic ballots.

use std::collections::BTreeSet;

use rand::RngExt;

use crate::paxos::proposer::Phase;
use crate::paxos::{InstanceState, Message, Paxos};
use crate::quorum::{Members, Tally};
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Event, Out, Record};

/// An Offer times out after twice the round trip to a majority, plus this many ticks. The margin is longer than a
/// normal disk sync.
const OFFER_TICKS: u64 = 5;

/// What decides whether this node may use the fast ballot.
#[derive(Debug, Clone, Default)]
pub(super) struct Readiness {
    /// The acceptors' view number; 0 while they are the initial members.
    view: u64,
    /// Whether this node has copied the instances from a majority of the acceptors since the current view began.
    has_copied: bool,
    is_bootstrapping: bool,
    /// The members that did not vote in time in a fast ballot, and have sent no message since.
    silent: BTreeSet<NodeId>,
}

impl Readiness {
    pub(super) const fn enter_view(&mut self, view: u64) {
        (self.view, self.has_copied) = (view, false);
    }

    pub(super) const fn is_after_handoff(&self) -> bool {
        self.view > 0
    }

    pub(super) fn mark_silent(&mut self, nodes: impl IntoIterator<Item = NodeId>) {
        self.silent.extend(nodes);
    }

    pub(super) fn mark_responsive(&mut self, node: NodeId) {
        self.silent.remove(&node);
    }

    pub(super) fn is_responsive(&self, node: NodeId) -> bool {
        !self.silent.contains(&node)
    }
}

impl Paxos {
    /// Starts a proposer's first ballot: the fast one if possible.
    pub(super) fn start_first_ballot(&mut self, instance: &Instance, out: &mut Out) {
        match self.fast_ballot().filter(|_| self.may_offer(instance)) {
            Some(ballot) => self.offer(instance, ballot, out),
            None => self.start_ballot(instance, out),
        }
    }

    /// Offers the client's value to all acceptors.
    fn offer(&mut self, instance: &Instance, ballot: Ballot, out: &mut Out) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Some(value) = proposer.clients.value().cloned() else { return };
        // After a crash this node may offer a different value in the same ballot. A random tag identifies this Offer,
        // and each vote repeats the tag.
        let tag = self.rng.random();
        proposer.attempts += 1;
        proposer.clients.record_sent(ballot, &value);
        let phase = Phase::Offering { ballot, value: value.clone(), tag, accepted: Tally::default() };
        proposer.enter(phase, self.now_ticks, self.ext.latency.majority);
        out.notify(Event::Proposing { instance: instance.clone(), ballot });
        for to in self.members.iter() {
            out.send(to, Message::Offer { instance: instance.clone(), ballot, value: value.clone(), tag });
        }
    }

    /// The acceptor accepts an Offer if it has promised and accepted nothing else in the instance.
    pub(super) fn on_offer(&mut self, from: NodeId, offer: (Instance, Ballot, Value), tag: u64, out: &mut Out) {
        let (instance, ballot, value) = offer;
        let after = InstanceState { promised: Some(ballot), accepted: Some((ballot, value.clone())), ..<_>::default() };
        let before = self.state(&instance);
        let is_duplicate = before.as_ref() == Some(&after);
        let accepted = !self.ext.recovering
            && self.fast_ballot() == Some(ballot)
            && (is_duplicate || is_new(before.as_ref()) && self.has_capacity_for(&instance));
        if accepted && !is_duplicate {
            self.instances.insert(instance.clone(), after);
            self.mark_open(&instance);
            out.save(Record::Accept { instance: instance.clone(), ballot, value });
        }
        out.send(from, Message::Vote { instance, tag, accepted });
    }

    /// Counts a vote. The value is chosen once all acceptors have accepted; one refusal starts a classic ballot.
    pub(super) fn on_vote(&mut self, from: NodeId, instance: &Instance, tag: u64, is_accepted: bool, out: &mut Out) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Phase::Offering { ballot, value, tag: running, accepted } = &mut proposer.phase else { return };
        if !vote_counts(tag, *running) || !self.members.contains(from) {
            return;
        }
        if !is_accepted {
            return self.start_ballot(instance, out);
        }
        let had_majority = accepted.is_majority(&self.members);
        accepted.add(from);
        if is_fast_quorum(accepted, &self.members) {
            let (ballot, value, voters) = (*ballot, value.clone(), std::mem::take(accepted));
            self.commit(instance, ballot, &value, &voters, out);
        } else if !had_majority && accepted.is_majority(&self.members) {
            proposer.timer.until_ticks = self.now_ticks + (self.now_ticks - proposer.timer.since_ticks) + OFFER_TICKS;
        }
    }

    /// Falls back to classic ballots when a peer's process has exited. An Offer needs every acceptor's vote, so none
    /// can succeed until that peer returns.
    pub(crate) fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        if !self.options.fast || !self.members.contains(peer) {
            return;
        }
        self.set_batching(peer, false, false);
        self.ext.fast.mark_silent([peer]);
        let offering = self.proposers.iter().filter(|(_, proposer)| matches!(proposer.phase, Phase::Offering { .. }));
        let offering: Vec<Instance> = offering.map(|(instance, _)| instance.clone()).collect();
        self.batched(out, |paxos, out| offering.iter().for_each(|instance| paxos.start_ballot(instance, out)));
    }

    /// Whether this node must still copy the instances of a majority before it may offer in this view.
    pub(crate) fn needs_copy(&self) -> bool {
        let lacks_copy = self.ext.fast.is_after_handoff() && !self.ext.fast.has_copied;
        lacks_copy && self.fast_ballot().is_some() && self.members.contains(self.id)
    }

    /// Records that this node has copied the instances of a majority in this view.
    pub(crate) const fn mark_copied(&mut self) {
        self.ext.fast.has_copied = true;
    }

    /// Sets whether the cluster is still bootstrapping, so that a majority of the nodes may be empty. Offers are
    /// disabled meanwhile. An acceptor accepts an Offer without promises from a majority, and empty nodes that saw this
    /// acceptance would wait forever for a recovery.
    pub(crate) const fn set_bootstrapping(&mut self, is_bootstrapping: bool) {
        self.ext.fast.is_bootstrapping = is_bootstrapping;
    }

    fn may_offer(&self, instance: &Instance) -> bool {
        let is_responsive = |peer| self.ext.batches.are_supported_by(peer) && self.ext.fast.is_responsive(peer);
        self.is_voter()
            && self.has_earlier_values()
            && !self.ext.fast.is_bootstrapping
            && self.ext.latency.favours_fast_ballot()
            && self.members.others(self.id).all(is_responsive)
            && !self.instances.contains_key(instance)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// The fast ballot of the current view. `None` if the view is joint, or if the view's number does not fit into the
    /// ballot's node ID.
    fn fast_ballot(&self) -> Option<Ballot> {
        let view = self.ext.fast.view;
        mutant!(FastBallotIgnoresView => let view = 0);
        let node = if view == 0 { NodeId::GUEST } else { NodeId::new(u32::try_from(view).ok()?)? };
        (self.options.fast && self.acceptors.previous.is_none()).then_some(Ballot { round: 0, node })
    }

    /// Whether this node has the values of earlier views. It must copy a majority's instances before it offers, or its
    /// Offer could override a value chosen in an earlier view.
    fn has_earlier_values(&self) -> bool {
        mutant!(OffersBeforeCopy => return true);
        !self.needs_copy()
    }
}

/// An acceptor accepts an Offer only if it has no promise or acceptance in the instance, because either may belong to a
/// chosen value.
fn is_new(state: Option<&InstanceState>) -> bool {
    mutant!(OfferOverridesPromise => return state.is_none_or(|state| state.accepted.is_none()));
    state.is_none()
}

/// A vote counts only for its own Offer.
fn vote_counts(tag: u64, running: u64) -> bool {
    mutant!(LateVoteCounts => return true);
    tag == running
}

/// The fast ballot needs the votes of all acceptors. Acceptors may accept different values in this ballot, so a
/// majority is not enough.
fn is_fast_quorum(accepted: &Tally, acceptors: &Members) -> bool {
    mutant!(FastMajority => return accepted.is_majority(acceptors));
    acceptors.iter().all(|node| accepted.contains(node))
}

/// Whether this is the fast ballot of some view.
#[must_use]
pub const fn is_fast(ballot: Ballot) -> bool {
    ballot.round == 0
}
