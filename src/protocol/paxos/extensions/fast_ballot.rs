//! The fast ballot: a value is chosen in one round trip if a *fast quorum* accepts it. Sources: Lamport, "Fast Paxos"
//! (2006); Howard, Charapko and Mortier, "Fast Flexible Paxos" (2021).
//!
//! Round 0 is below every other ballot, so it needs no phase 1. It has no owner: a production node
//! ([`crate::paxos::Options::fast`]) sends an Offer of its client's value to the fast quorum, and each of its acceptors
//! accepts the first Offer of an instance that is new to it. After a refusal or a short timeout, the proposer continues
//! with classic ballots.
//!
//! A fast ballot has only one quorum, and no other node votes in it. So phase 1 is unchanged. If a value was chosen in
//! round 0, every majority has a node that reports it, and none that reports another value in that ballot. If the
//! promises report different values, none was chosen, and any may be adopted.
//!
//! | ballot in view n | its quorum | used |
//! |---|---|---|
//! | `0.n` | all acceptors | until the cluster version is raised |
//! | `0.(n+1)` | the *fixed quorum*: the majority with the highest IDs | afterwards |
//!
//! Nodes learn of the raise at different times, so both ballots may run at once. A node outside the fixed quorum may
//! then hold an unchosen value of `0.n`, which the higher number outranks. No other view uses `0.(n+1)`, because the
//! view after n is a joint view, which has no fast ballot.
//!
//! The number n must fit into a node ID, which [`View`] ensures from command version 11 on.
//!
//! # Membership changes and state loss
//!
//! "No other value in that ballot" needs more rules. `tests/model` checks all but the last.
//!
//! - Each view has its own fast ballots. A node that rejoins with an old, unchosen Offer cannot outrank a later one.
//! - A new acceptor may lack a value that was chosen in an earlier view, and an Offer that it accepted would outrank
//!   that value. So after a membership change a node sends no Offer until it has copied the instances of a majority.
//! - A wiped acceptor may accept a second value in one fast ballot, and a copy of the first would tie with it. So an
//!   Offer ends when its proposer learns of a new incarnation. Only an acceptor may copy a peer's acceptance of a fast
//!   ballot. If the ballot belongs to the current view, the acceptor must also be in the ballot's quorum.
//! - A rolled-back node may accept an Offer before it finds out. Recovery replaces that acceptance by a peer's.
//!
//! An Offer needs the slowest acceptor of its quorum. While one is down, late, or more than twice as far away as the
//! fastest majority, proposers use classic ballots.

use std::collections::BTreeSet;

use rand::RngExt;

use crate::cluster::View;
use crate::paxos::proposer::Phase;
use crate::paxos::{InstanceState, Message, Paxos};
use crate::quorum::{Members, Tally};
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Event, Out, Record};

/// An Offer times out this many ticks after two round trips to the fastest majority. The margin is longer than a normal
/// disk sync.
const OFFER_TICKS: u64 = 5;

/// What decides whether this node may use the fast ballot.
#[derive(Debug, Clone, Default)]
pub(super) struct Readiness {
    /// The acceptors' view number; 0 while they are the initial members.
    view: u64,
    /// Whether this node has copied the instances from a majority of the acceptors since the current view began.
    has_copied: bool,
    is_bootstrapping: bool,
    /// Whether this node's Offers go to the fixed quorum.
    is_fixed: bool,
    /// Whether the cluster version ensures that each later view has higher fast ballots. Until then, a node sends no
    /// Offer in a view whose number is too large for a ballot.
    has_ordered_views: bool,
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
        match self.offered_ballot().filter(|(_, quorum)| self.may_offer(instance, quorum)) {
            Some((ballot, quorum)) => self.offer(instance, ballot, quorum, out),
            None => self.start_ballot(instance, out),
        }
    }

    /// Offers the client's value to the fast quorum.
    fn offer(&mut self, instance: &Instance, ballot: Ballot, quorum: Members, out: &mut Out) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Some(value) = proposer.clients.value().cloned() else { return };
        // After a crash this node may offer a different value in the same ballot. A random tag identifies this Offer,
        // and each vote repeats the tag.
        let tag = self.rng.random();
        proposer.attempts += 1;
        proposer.clients.record_sent(ballot, &value);
        out.notify(Event::Proposing { instance: instance.clone(), ballot });
        for to in quorum.iter() {
            out.send(to, Message::Offer { instance: instance.clone(), ballot, value: value.clone(), tag });
        }
        let is_majority = quorum.len() < self.members.len();
        let phase = Phase::Offering { ballot, value, tag, quorum, accepted: Tally::default() };
        proposer.enter(phase, self.now_ticks, self.ext.latency.majority);
        if is_majority {
            // The Offer goes to only one majority, so no faster majority can respond and show how long a round trip
            // takes now. The timeout therefore comes from the latency that was measured earlier.
            let until_ticks = self.now_ticks + self.ext.latency.classic_ballot() + OFFER_TICKS;
            proposer.timer.until_ticks = proposer.timer.until_ticks.min(until_ticks);
        }
    }

    /// The acceptor accepts an Offer if it has promised and accepted nothing else in the instance.
    pub(super) fn on_offer(&mut self, from: NodeId, offer: (Instance, Ballot, Value), tag: u64, out: &mut Out) {
        let (instance, ballot, value) = offer;
        let after = InstanceState { promised: Some(ballot), accepted: Some((ballot, value.clone())), ..<_>::default() };
        let before = self.state(&instance);
        let is_duplicate = before.as_ref() == Some(&after);
        let accepted = !self.ext.recovering
            && self.votes_in(ballot)
            && (is_duplicate || is_new(before.as_ref()) && self.has_capacity_for(&instance));
        if accepted && !is_duplicate {
            self.instances.insert(instance.clone(), after);
            self.mark_open(&instance);
            out.save(Record::Accept { instance: instance.clone(), ballot, value });
        }
        out.send(from, Message::Vote { instance, tag, accepted });
    }

    /// Counts a vote. The value is chosen once the fast quorum has accepted; one refusal starts a classic ballot.
    pub(super) fn on_vote(&mut self, from: NodeId, instance: &Instance, tag: u64, is_accepted: bool, out: &mut Out) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let Phase::Offering { ballot, value, tag: running, quorum, accepted } = &mut proposer.phase else { return };
        if !vote_counts(tag, *running) || !quorum.contains(from) {
            return;
        }
        if !is_accepted {
            return self.start_ballot(instance, out);
        }
        let had_majority = accepted.is_majority(&self.members);
        accepted.add(from);
        if is_fast_quorum(accepted, quorum) {
            let (ballot, value, voters) = (*ballot, value.clone(), std::mem::take(accepted));
            self.commit(instance, ballot, &value, &voters, out);
        } else if !had_majority && accepted.is_majority(&self.members) {
            proposer.timer.until_ticks = self.now_ticks + (self.now_ticks - proposer.timer.since_ticks) + OFFER_TICKS;
        }
    }

    /// Falls back to classic ballots when the process of a peer in the fast quorum has exited. No Offer can succeed
    /// until that peer returns.
    pub(crate) fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        if !self.options.fast || !self.members.contains(peer) {
            return;
        }
        self.ext.fast.mark_silent([peer]);
        let needs_peer = |phase: &Phase| matches!(phase, Phase::Offering { quorum, .. } if quorum.contains(peer));
        let offering = self.proposers.iter().filter(|(_, proposer)| needs_peer(&proposer.phase));
        let offering: Vec<Instance> = offering.map(|(instance, _)| instance.clone()).collect();
        self.batched(out, |paxos, out| offering.iter().for_each(|instance| paxos.start_ballot(instance, out)));
    }

    /// Whether this node must still copy the instances of a majority before it may offer in this view.
    pub(crate) fn needs_copy(&self) -> bool {
        let lacks_copy = self.ext.fast.is_after_handoff() && !self.ext.fast.has_copied;
        lacks_copy && self.offered_ballot().is_some() && self.members.contains(self.id)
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

    /// Sends later Offers to the fixed quorum.
    pub(crate) const fn use_fixed_quorum(&mut self) {
        self.ext.fast.is_fixed = true;
    }

    /// Called once the cluster version ensures that [`View::next_number`] numbers all later views.
    pub(crate) const fn use_ordered_views(&mut self) {
        self.ext.fast.has_ordered_views = true;
    }

    /// The ballot and the quorum of this node's Offers.
    pub(super) fn offered_ballot(&self) -> Option<(Ballot, Members)> {
        let ballot = self.fast_ballot(self.ext.fast.is_fixed).filter(|_| self.options.fast)?;
        Some((ballot, if self.ext.fast.is_fixed { self.fixed_quorum() } else { self.members.clone() }))
    }

    /// The quorum of a fast ballot of the current view; `None` for any other ballot.
    pub(super) fn fast_quorum(&self, ballot: Ballot) -> Option<Members> {
        if self.fast_ballot(false) == Some(ballot) {
            return Some(self.members.clone());
        }
        (self.fast_ballot(true) == Some(ballot)).then(|| self.fixed_quorum())
    }

    fn may_offer(&self, instance: &Instance, quorum: &Members) -> bool {
        let is_responsive = |peer| self.ext.batches.are_supported_by(peer) && self.ext.fast.is_responsive(peer);
        let Readiness { view, has_ordered_views, .. } = self.ext.fast;
        self.is_voter()
            && (has_ordered_views || View::ballot_number(view) == view)
            && self.has_earlier_values()
            && !self.ext.fast.is_bootstrapping
            && self.ext.latency.favours_fast_ballot()
            && quorum.others(self.id).all(is_responsive)
            && !self.instances.contains_key(instance)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// The current view's fast ballot for the fixed quorum, or for all acceptors. `None` if the view is joint, or if its
    /// number does not fit into the ballot's node ID.
    fn fast_ballot(&self, is_fixed: bool) -> Option<Ballot> {
        let view = View::ballot_number(self.ext.fast.view);
        mutant!(FastBallotIgnoresView => let view = 0);
        mutant!(FastQuorumsShareBallot => let is_fixed = false);
        let number = u32::try_from(view).ok()?.checked_add(is_fixed.into())?;
        let node = if number == 0 { NodeId::GUEST } else { NodeId::new(number)? };
        self.acceptors.previous.is_none().then_some(Ballot { round: 0, node })
    }

    /// Only its quorum votes in a fast ballot.
    fn votes_in(&self, ballot: Ballot) -> bool {
        let quorum = self.fast_quorum(ballot).filter(|_| self.options.fast);
        mutant!(VotesOutsideFixedQuorum => return quorum.is_some());
        quorum.is_some_and(|quorum| quorum.contains(self.id))
    }

    /// The same majority on every node. The highest IDs include the usual leader, at which clients tend to call.
    fn fixed_quorum(&self) -> Members {
        mutant!(FixedQuorumFollowsProposer if self.members.iter().next() == Some(self.id) => {
            return Members::new(self.members.iter().take(self.members.majority())).unwrap_or_else(|| self.members.clone());
        });
        self.members.highest_majority()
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

/// An Offer needs every vote of its quorum. Acceptors may accept different values in a fast ballot, so a majority of that
/// quorum is not enough.
fn is_fast_quorum(accepted: &Tally, quorum: &Members) -> bool {
    mutant!(FastMajority => return accepted.is_majority(quorum));
    quorum.iter().all(|node| accepted.contains(node))
}

/// Whether this is a fast ballot of some view.
#[must_use]
pub const fn is_fast(ballot: Ballot) -> bool {
    ballot.round == 0
}
