//! Models the fast ballot, and acceptors that have learned the chosen value, in one Paxos instance across recoveries
//! and handoffs. An *offer* is a proposal in the fast ballot.
//!
//! A *view* is a numbered set of acceptors. Views, classic ballots, recovery and handoff are those of
//! [`crate::handoff`]. This model adds the following rules.
//!
//! 1. View n has two *fast ballots*, below every classic ballot and ordered by view. The *quorum* of the lower one is
//!    all acceptors, and that of the higher one is the *fixed quorum*, the majority with the highest IDs. They have no
//!    phase 1 and no owner, so each may carry several values. If phase 1 finds several values in one fast ballot, it
//!    adopts any of them. A node that copies an acceptance from a peer keeps its own acceptance if both have the same
//!    ballot.
//! 2. An acceptor of a view that is not joint may offer a value if it has no state for the instance and is *complete*.
//!    In the first view every acceptor is complete. In a later view, an acceptor is complete once it has copied the
//!    acceptances of so many acceptors that they, together with itself, intersect every majority of that view.
//! 3. An acceptor of the quorum accepts an offer of its own view if it has no state, or if it has itself accepted the same
//!    proposal and promised nothing higher.
//! 4. The value is chosen when the whole quorum has accepted it. An offer ends when its proposer learns of a new
//!    incarnation of an acceptor.
//! 5. A node that recovers or copies asks its peers for their state, and each answer names the peer's view. The node
//!    copies a fast acceptance only if it is an acceptor in that view. If the fast ballot belongs to that same view,
//!    the node must also be in the ballot's quorum.
//! 6. A node that has learned v in ballot b keeps nothing else. It reports (b, v) to a Prepare above b, accepts v in a
//!    classic ballot from b on, refuses offers, and passes the decision on to nodes that recover or copy.
//! 7. A node need not sync a learned value at once. It must sync the value when it receives a peer's answer during its
//!    own recovery or copying.
//!
//! A wiped acceptor may accept a second value in one fast ballot. Rules 4 and 5 ensure that the second is not chosen
//! while a copy of the first survives. Otherwise a later phase 1 could find both values in one ballot, and adopt the
//! wrong one.
//!
//! | action | meaning |
//! |---|---|
//! | `Propose`, `Offer` | a proposer sends an offer, and an acceptor receives it |
//! | `Prepare`, `Accept` | the two phases of a classic ballot |
//! | `Commit` | a node learns the value of a ballot that has succeeded |
//! | `NextView` | the leader commits a joint view, or retires the old acceptors |
//! | `Fetch` | a node recovers, copies for a handoff, or copies to become complete |
//! | `DelayResponse`, `DeliverResponse`, `Crash`, `Wipe` | faults; a wiped node outside the view is also one that joins |
//!
//! # Abstractions
//!
//! The first five of [`crate::handoff`] apply, and:
//!
//! - Each offer has its own tally. The real protocol achieves that with a tag in each vote, which names the offer. Even
//!   offers carry one value, odd ones another.
//! - An offer stays in the network even if its proposer crashes, and the proposer's own acceptor receives it as other
//!   acceptors do. So the model needs a crash action only for the loss of an unsynced decision. Any other crash only
//!   keeps a node from making offers for a while, which the model already allows.
//! - An offer starts with the true incarnations. When a vote reports a newer incarnation, the model ignores that vote
//!   instead of ending the offer. A real proposer may start with outdated incarnations, which can only end its offer
//!   sooner, so it counts no vote that the model does not count.
//! - A node discards its promise and acceptance atomically with learning, so a crash that loses the decision restores
//!   them. Nodes learn only from a Commit or an answer, never by counting the acceptances of their peers.
//! - Progress is not checked, because a proposer falls back to classic ballots.

use stateright::{Model, Property};

use crate::quorum::{Configuration, Incarnations, NodeId, PerNode, Set};
use crate::{refute, verify};

/// The safety property that at most one value is chosen.
const AGREEMENT: &str = "agreement";
/// Every quorum of the newest view would make a proposer adopt the chosen value, however it breaks a tie.
const DURABILITY: &str = "durability";

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// A majority, instead of all acceptors, chooses a value in the fast ballot.
    MajoritySuffices,
    /// An acceptor votes in the fast ballot although it has already promised a ballot.
    OfferIgnoresPromise,
    /// A proposer uses the fast ballot before it has copied the state of enough acceptors.
    IncompleteProposer,
    /// A proposer uses the fast ballot although its acceptor has already promised or voted.
    ProposerIgnoresState,
    /// An acceptor votes in the fast ballot of an older configuration.
    OfferIgnoresNewView,
    /// The fast ballot has the same number in every configuration.
    BallotLacksView,
    /// In a joint configuration, the new acceptors alone can choose a value in the fast ballot.
    OffersToNewAcceptors,
    /// The fast ballot ignores incarnations, so it counts votes that a wiped acceptor has lost.
    WipedVotesCount,
    /// When an acceptor is wiped, a fast proposal only discards its vote, as a classic ballot does, instead of
    /// aborting.
    OfferSurvivesWipe,
    /// A node that is not an acceptor copies fast-ballot votes when it recovers.
    NonMemberInherits,
    /// A node outside the fixed quorum copies that quorum's votes when it recovers.
    OutsiderInherits,
    /// Both quorums share one fast ballot, although offers that were sent to all acceptors may still be in flight.
    QuorumsShareBallot,
    /// An acceptor that has learned the chosen value omits it from its promises.
    LearnedReportsNothing,
    /// An acceptor that has learned the chosen value also accepts it in ballots below the one that chose it.
    LearnedAcceptsLowerBallot,
    /// A node does not sync a chosen value that it receives during a recovery or a handoff.
    InheritsWithoutSync,
}

/// A weakening of the protocol that is still safe.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Relaxation {
    /// A joint configuration has a fast ballot too. It needs the votes of all old and new acceptors, and the proposer
    /// must first copy state from both sets.
    OffersInJointView,
    /// An acceptor votes for a fast proposal that it holds only as a copy from a peer.
    InheritedVotes,
}

#[derive(Clone, Copy)]
struct Scenario {
    views: &'static [&'static [NodeId]],
    /// The number of fast-ballot proposals: at most 5.
    offers: u8,
    /// The numbers of the offers that go to the fixed quorum.
    fixed: &'static [u8],
    /// The number of classic ballots: at most 5. The durability check needs none.
    ballots: u8,
    wipes: u8,
    /// How many crashes may lose a learned value that is not synced yet.
    crashes: u8,
    /// How many responses may be delayed: 0 or 1.
    delays: u8,
    /// The nodes that may be wiped.
    faulty: &'static [NodeId],
    /// The nodes that may receive a Commit.
    learners: &'static [NodeId],
    relaxation: Option<Relaxation>,
    defect: Option<Defect>,
    /// The property that the defect violates.
    violated: &'static str,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct State {
    acceptors: PerNode<Acceptor>,
    /// The fast-ballot proposals, indexed by their number from 1.
    offers: PerNode<Option<Offer>>,
    /// The classic ballots, indexed by their number from 1.
    ballots: PerNode<Option<Classic>>,
    /// The index of the newest committed configuration.
    view: u8,
    /// The new acceptors that have reported that they copied the old acceptors' state. They stay here even if wiped.
    done: Set,
    delayed: Option<Response>,
    delays: u8,
    wipes: u8,
    crashes: u8,
    chosen: Option<bool>,
    has_conflict: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Ballot {
    /// A fast ballot of the configuration with this index.
    Fast { view: u8, is_fixed: bool },
    /// The classic ballot with this number.
    Classic(u8),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Proposal {
    ballot: Ballot,
    value: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Acceptor {
    view: u8,
    incarnations: Incarnations,
    votes: Votes,
    /// The state on disk while a learned value is not synced yet; a crash reverts to it.
    synced: Option<Votes>,
    is_recovering: bool,
    /// Whether this acceptor has copied the state of enough acceptors in this configuration to use the fast ballot.
    is_complete: bool,
    /// The acceptors that have sent their state to this acceptor in this configuration, for a recovery or a handoff.
    responded: Set,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Votes {
    Open { promised: Option<Ballot>, accepted: Option<Proposal>, is_inherited: bool },
    Learned(Proposal),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Response {
    from: NodeId,
    to: NodeId,
    view: u8,
    /// The responder's crash vector, which includes the requester's incarnation.
    incarnations: Incarnations,
    votes: Votes,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Offer {
    view: u8,
    incarnations: Incarnations,
    voters: Set,
    has_succeeded: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Classic {
    view: u8,
    incarnations: Incarnations,
    /// The acceptors whose responses count in the present phase.
    voters: Set,
    /// The proposal that each voter reported in its promise.
    reported: PerNode<Option<Proposal>>,
    /// The value proposed in phase 2; `None` in phase 1.
    value: Option<bool>,
    has_succeeded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Propose { offer: u8, view: u8, by: NodeId },
    Offer { offer: u8, to: NodeId },
    Prepare { ballot: u8, view: u8, to: NodeId, on_tie: bool },
    Accept { ballot: u8, to: NodeId },
    Commit { proposal: Proposal, to: NodeId },
    NextView,
    Fetch { node: NodeId, view: u8, source: NodeId },
    DelayResponse { node: NodeId, view: u8, source: NodeId },
    DeliverResponse,
    Crash(NodeId),
    Wipe(NodeId),
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.proposer_actions(state, actions);
        actions.extend((state.view < self.last_view()).then_some(Action::NextView));
        actions.extend(state.delayed.map(|_| Action::DeliverResponse));
        for node in self.nodes() {
            for view in state.acceptors[node].view..=state.view {
                for source in self.sources(state, node, view) {
                    actions.push(Action::Fetch { node, view, source });
                    let may_delay = state.delays < self.delays && source != node;
                    actions.extend(may_delay.then_some(Action::DelayResponse { node, view, source }));
                }
            }
            actions.extend(state.acceptors[node].synced.map(|_| Action::Crash(node)));
            actions.extend((state.wipes < self.wipes && self.faulty.contains(&node)).then_some(Action::Wipe(node)));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = *state;
        self.apply(&mut next, action)?;
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(AGREEMENT, |_, state: &State| !state.has_conflict),
            Property::always(DURABILITY, Self::is_durable),
            Property::sometimes(
                "a value is chosen after all wipes and recoveries",
                |scenario: &Self, state: &State| {
                    (state.view, state.wipes) == (scenario.last_view(), scenario.wipes)
                        && state.chosen.is_some()
                        && state.acceptors.values().all(|acceptor| !acceptor.is_recovering)
                },
            ),
        ];
        let mut expect = |applies: bool, name, condition: fn(&Self, &State) -> bool| {
            properties.extend(applies.then(|| Property::sometimes(name, condition)));
        };
        expect(self.offers > 0, "the first view chooses in its fast ballot", |_, state| state.has_chosen_fast_in(0));
        expect(
            self.offers > 0 && self.last_view() > 0,
            "the last view chooses in its fast ballot",
            |scenario, state| state.has_chosen_fast_in(scenario.last_view()),
        );
        let is_joint_fast = self.relaxation == Some(Relaxation::OffersInJointView);
        expect(is_joint_fast, "a joint view chooses in its fast ballot", |_, state| state.has_chosen_fast_in(1));
        // Fast proposal 1 and classic ballot 1 start with different values. So if their values are equal, the classic
        // ballot has adopted the fast one's value.
        expect(self.offers > 0 && self.ballots > 0, "a classic ballot adopts a fast choice", |_, state| {
            state.offers[1].is_some_and(|offer| offer.has_succeeded)
                && state.ballots[1].is_some_and(|ballot| ballot.value == Some(offered_value(1)))
        });
        expect(!self.learners.is_empty(), "an acceptor has learned", |_, state| {
            state.acceptors.values().any(|acceptor| matches!(acceptor.votes, Votes::Learned(_)))
        });
        properties.retain(|property| self.defect.is_none() || property.name == self.violated);
        properties
    }
}

impl Scenario {
    fn nodes(&self) -> Set {
        self.views.iter().fold(Set::EMPTY, |all, set| all | Set::of(set))
    }

    fn last_view(&self) -> u8 {
        self.views.len() as u8 - 1
    }

    fn has_bug(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    fn configuration(&self, view: u8) -> Configuration {
        Configuration::of_view(self.views, view)
    }

    /// The acceptors of a view's fast ballot, if it has one.
    fn fast_configuration(&self, view: u8) -> Option<Configuration> {
        let configuration = self.configuration(view);
        if self.has_bug(Defect::OffersToNewAcceptors) {
            return Some(Configuration { old: configuration.new, ..configuration });
        }
        (!configuration.is_joint() || self.relaxation == Some(Relaxation::OffersInJointView)).then_some(configuration)
    }

    fn fast_proposal(&self, offer: u8, view: u8) -> Proposal {
        let view = if self.has_bug(Defect::BallotLacksView) { 0 } else { view };
        let is_fixed = self.fixed.contains(&offer) && !self.has_bug(Defect::QuorumsShareBallot);
        Proposal { ballot: Ballot::Fast { view, is_fixed }, value: offered_value(offer) }
    }

    fn proposer_actions(&self, state: &State, actions: &mut Vec<Action>) {
        let commits = |proposal| self.learners.iter().map(move |&to| Action::Commit { proposal, to });
        for offer in 1..=self.offers {
            let running = state.offers[offer];
            for view in running.map_or(0..=state.view, |running| running.view..=running.view) {
                let step = |to| {
                    if running.is_some() {
                        Action::Offer { offer, to }
                    } else {
                        Action::Propose { offer, view, by: to }
                    }
                };
                actions.extend(self.fast_configuration(view).map_or(Set::EMPTY, Configuration::nodes).iter().map(step));
            }
            if let Some(Offer { view, has_succeeded: true, .. }) = running {
                actions.extend(commits(self.fast_proposal(offer, view)));
            }
        }
        let ties: &[bool] = if state.offers.values().flatten().count() > 1 { &[false, true] } else { &[false] };
        for ballot in 1..=self.ballots {
            let running = state.ballots[ballot];
            for view in running.map_or(0..=state.view, |running| running.view..=running.view) {
                for to in self.configuration(view).nodes() {
                    if running.is_some_and(|running| running.value.is_some()) {
                        actions.push(Action::Accept { ballot, to });
                    } else {
                        actions.extend(ties.iter().map(|&on_tie| Action::Prepare { ballot, view, to, on_tie }));
                    }
                }
            }
            if let Some(Classic { value: Some(value), has_succeeded: true, .. }) = running {
                actions.extend(commits(Proposal { ballot: Ballot::Classic(ballot), value }));
            }
        }
    }

    /// Returns `None` if the action is not possible.
    fn apply(&self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::Propose { offer, view, by } => self.propose(state, offer, view, by)?,
            Action::Offer { offer, to } => self.vote_fast(state, offer, to)?,
            Action::Prepare { ballot, view, to, on_tie } => {
                state.ballots[ballot].get_or_insert_with(|| Classic { view, ..Classic::default() });
                self.vote_classic(state, ballot, to, on_tie)?;
            }
            Action::Accept { ballot, to } => self.vote_classic(state, ballot, to, false)?,
            Action::Commit { proposal, to } => {
                state.acceptors[to].inherit(Votes::Learned(proposal), state.crashes < self.crashes);
            }
            Action::NextView => {
                let next = self.configuration(state.view + 1);
                if !next.is_joint() && !state.done.is_majority_of(next.new) {
                    return None;
                }
                (state.view, state.done) = (state.view + 1, Set::EMPTY);
            }
            Action::Crash(node) => {
                let acceptor = (state.crashes < self.crashes).then_some(&mut state.acceptors[node])?;
                (acceptor.votes, acceptor.is_complete, acceptor.responded) =
                    (acceptor.synced.take()?, false, Set::EMPTY);
                state.crashes += 1;
            }
            Action::Wipe(node) => {
                let mut wiped = Acceptor { view: state.view, is_recovering: true, ..Acceptor::default() };
                wiped.incarnations[node] = state.acceptors[node].incarnations[node] + 1;
                state.acceptors[node] = wiped;
                state.wipes += 1;
            }
            Action::Fetch { node, view, source } => {
                let response = state.fetch(node, view, source)?;
                self.on_response(state, response);
            }
            Action::DelayResponse { node, view, source } => {
                state.delayed = Some(state.fetch(node, view, source)?);
                state.delays += 1;
            }
            Action::DeliverResponse => {
                let response = state.delayed.take()?;
                self.on_response(state, response);
            }
        }
        Some(())
    }

    /// Starts a fast-ballot proposal, if the proposer is up to date and has neither promised nor voted (rule 2).
    fn propose(&self, state: &mut State, number: u8, view: u8, by: NodeId) -> Option<()> {
        let proposer = &mut state.acceptors[by];
        proposer.enter_view(view);
        let is_complete = view == 0 || proposer.is_complete || self.has_bug(Defect::IncompleteProposer);
        let is_blank = proposer.votes == Votes::NONE || self.has_bug(Defect::ProposerIgnoresState);
        if proposer.is_recovering || proposer.view != view || !is_blank || !is_complete {
            return None;
        }
        let mut offer = Offer { view, ..Offer::default() };
        for node in self.configuration(view).nodes() {
            offer.incarnations[node] = state.acceptors[node].incarnations[node];
        }
        state.offers[number] = Some(offer);
        Some(())
    }

    /// An acceptor handles a fast-ballot proposal, and the proposer counts the vote (rules 3 and 4).
    fn vote_fast(&self, state: &mut State, number: u8, to: NodeId) -> Option<()> {
        let (offer, acceptor) = (state.offers[number].as_mut()?, &mut state.acceptors[to]);
        let (proposal, members) =
            (self.fast_proposal(number, offer.view), self.fast_configuration(offer.view)?.nodes());
        let quorum = if self.fixed.contains(&number) { fixed_quorum(members) } else { members };
        let Votes::Open { promised, accepted, is_inherited } = acceptor.votes else { return None };
        let is_blank = accepted.is_none() && (promised.is_none() || self.has_bug(Defect::OfferIgnoresPromise));
        let is_repeated = (promised, accepted) == (Some(proposal.ballot), Some(proposal))
            && (!is_inherited || self.relaxation == Some(Relaxation::InheritedVotes));
        let is_stale = acceptor.view > offer.view && !self.has_bug(Defect::OfferIgnoresNewView);
        if acceptor.is_recovering || is_stale || !quorum.contains(to) || !(is_blank || is_repeated) {
            return None;
        }
        acceptor.enter_view(offer.view);
        acceptor.votes.accept(proposal);
        if offer.has_succeeded {
            return Some(());
        }
        if self.has_bug(Defect::OfferSurvivesWipe) {
            let renewed = offer.incarnations.merge(&acceptor.incarnations);
            offer.voters = offer.voters.select(|node| !renewed.contains(node));
        }
        let is_renewed = |node: NodeId| acceptor.incarnations[node] > offer.incarnations[node];
        if members.iter().any(is_renewed) && !self.has_bug(Defect::WipedVotesCount) {
            return Some(());
        }
        offer.voters = offer.voters.with(to);
        if offer.voters == quorum || (self.has_bug(Defect::MajoritySuffices) && offer.voters.is_majority_of(members)) {
            *offer = Offer { view: offer.view, has_succeeded: true, ..Offer::default() };
            state.choose(proposal.value);
        }
        Some(())
    }

    /// An acceptor handles the request of a classic ballot's present phase, and the proposer counts the response.
    fn vote_classic(&self, state: &mut State, number: u8, to: NodeId, on_tie: bool) -> Option<()> {
        let (ballot, acceptor) = (state.ballots[number].as_mut()?, &mut state.acceptors[to]);
        if acceptor.is_recovering || !self.try_vote(&mut acceptor.votes, Ballot::Classic(number), ballot.value) {
            return None;
        }
        acceptor.enter_view(ballot.view);
        if ballot.has_succeeded || acceptor.view > ballot.view {
            return Some(());
        }
        for renewed in ballot.incarnations.merge(&acceptor.incarnations) {
            (ballot.voters, ballot.reported[renewed]) = (ballot.voters.without(renewed), None);
        }
        ballot.voters = ballot.voters.with(to);
        // Clear the incarnations of non-voters, to reduce the state space: a later vote carries its incarnation
        // anyway.
        for node in self.nodes().select(|node| !ballot.voters.contains(node)) {
            ballot.incarnations[node] = 0;
        }
        if ballot.value.is_none() {
            ballot.reported[to] = self.reported_vote(acceptor.votes);
        }
        if self.configuration(ballot.view).is_quorum(ballot.voters) {
            let highest = ballot.reported.values().flatten().max_by_key(|seen| (seen.ballot, seen.value == on_tie));
            let value = ballot.value.or_else(|| highest.map(|seen| seen.value)).unwrap_or(number % 2 == 1);
            let has_succeeded = ballot.value.is_some();
            *ballot = Classic { view: ballot.view, value: Some(value), has_succeeded, ..Classic::default() };
            if has_succeeded {
                state.choose(value);
            }
        }
        Some(())
    }

    /// Promises a classic ballot, or accepts its value if there is one. Returns false if the acceptor refuses.
    fn try_vote(&self, votes: &mut Votes, ballot: Ballot, value: Option<bool>) -> bool {
        match (&mut *votes, value) {
            (Votes::Learned(learned), None) => return ballot > learned.ballot,
            (Votes::Learned(learned), Some(value)) => {
                return value == learned.value
                    && (ballot >= learned.ballot || self.has_bug(Defect::LearnedAcceptsLowerBallot));
            }
            (Votes::Open { promised, .. }, _) if *promised > Some(ballot) => return false,
            (Votes::Open { promised, .. }, None) => *promised = Some(ballot),
            (Votes::Open { .. }, Some(value)) => votes.accept(Proposal { ballot, value }),
        }
        true
    }

    /// The proposal that a promise reports.
    fn reported_vote(&self, votes: Votes) -> Option<Proposal> {
        match votes {
            Votes::Open { accepted, .. } => accepted,
            Votes::Learned(learned) => (!self.has_bug(Defect::LearnedReportsNothing)).then_some(learned),
        }
    }

    /// The acceptors whose state `node` still has to request in the configuration `view`.
    fn sources(&self, state: &State, node: NodeId, view: u8) -> Set {
        let (acceptor, configuration) = (&state.acceptors[node], self.configuration(view));
        if acceptor.is_recovering {
            return if view == acceptor.view { configuration.nodes().without(node) } else { Set::EMPTY };
        }
        let (mut sources, alone) = (Set::EMPTY, Set::of(&[node]));
        let mut is_enough_alone = false;
        if self.needs_handoff(state, node, view) {
            sources = configuration.old;
            is_enough_alone = alone.intersects_every_majority_of(configuration.old);
        }
        if let Some(fast) = self.pending_sources(state, node, view) {
            sources = sources | fast.nodes();
            is_enough_alone |= fast.is_covered_by(alone);
        }
        // A node counts its own state together with any peer's response. So it queries itself only if it needs no peer
        // at all.
        if is_enough_alone { sources } else { sources.without(node) }
    }

    /// Whether `node` is a new acceptor that has yet to copy the old acceptors' state.
    fn needs_handoff(&self, state: &State, node: NodeId, view: u8) -> bool {
        let configuration = self.configuration(view);
        view == state.view && configuration.is_joint() && configuration.new.contains(node) && !state.done.contains(node)
    }

    /// The acceptors whose state `node` must copy before it may use the fast ballot; `None` if it has nothing to copy.
    fn pending_sources(&self, state: &State, node: NodeId, view: u8) -> Option<Configuration> {
        let acceptor = &state.acceptors[node];
        let is_complete =
            view == 0 || (acceptor.view == view && acceptor.is_complete) || self.has_bug(Defect::IncompleteProposer);
        self.fast_configuration(view).filter(|fast| !is_complete && fast.nodes().contains(node))
    }

    fn on_response(&self, state: &mut State, mut response: Response) {
        let (node, view, configuration) = (response.to, response.view, self.configuration(response.view));
        let acceptor = &mut state.acceptors[node];
        if [response.from, node].iter().any(|&end| response.incarnations[end] < acceptor.incarnations[end]) {
            return;
        }
        acceptor.read_header(view, &response.incarnations);
        if let Votes::Open { accepted, .. } = &mut response.votes {
            accepted.take_if(|accepted| !self.may_inherit(node, view, accepted.ballot));
        }
        // State from an older configuration is merged too, but its sender does not count towards the quorum.
        acceptor.inherit(response.votes, self.has_bug(Defect::InheritsWithoutSync));
        if view < acceptor.view {
            return;
        }
        acceptor.responded = acceptor.responded.with(response.from);
        if acceptor.is_recovering {
            if configuration.is_covered_by(acceptor.responded) {
                (acceptor.is_recovering, acceptor.responded) = (false, Set::EMPTY);
            }
            return;
        }
        let copied = acceptor.responded.with(node);
        if self.needs_handoff(state, node, view) && copied.intersects_every_majority_of(configuration.old) {
            state.done = state.done.with(node);
        }
        if self.pending_sources(state, node, view).is_some_and(|fast| fast.is_covered_by(copied)) {
            state.acceptors[node].is_complete = true;
        }
        if self.sources(state, node, view) == Set::EMPTY {
            state.acceptors[node].responded = Set::EMPTY;
        }
    }

    /// Rule 5.
    fn may_inherit(&self, node: NodeId, view: u8, ballot: Ballot) -> bool {
        let acceptors = self.configuration(view).nodes();
        match ballot {
            Ballot::Classic(_) => true,
            Ballot::Fast { .. } if !acceptors.contains(node) => self.has_bug(Defect::NonMemberInherits),
            Ballot::Fast { view: of, is_fixed } => {
                !is_fixed
                    || of != view
                    || fixed_quorum(acceptors).contains(node)
                    || self.has_bug(Defect::OutsiderInherits)
            }
        }
    }

    fn is_durable(&self, state: &State) -> bool {
        let Some(chosen) = state.chosen else { return true };
        let configuration = self.configuration(state.view);
        let intact = configuration.nodes().select(|node| !state.acceptors[node].is_recovering);
        let report = |node: NodeId| self.reported_vote(state.acceptors[node].votes);
        let ballot = |node: NodeId| report(node).map(|reported| reported.ballot);
        intact.iter().all(|highest| {
            report(highest).is_some_and(|reported| reported.value == chosen)
                || !configuration.is_quorum(intact.select(|node| ballot(node) <= ballot(highest)))
        })
    }
}

/// The majority with the highest IDs.
fn fixed_quorum(acceptors: Set) -> Set {
    acceptors.select(|node| !acceptors.select(|higher| higher > node).is_majority_of(acceptors))
}

fn offered_value(offer: u8) -> bool {
    offer.is_multiple_of(2)
}

impl State {
    /// Delivers a state request from `node` to `source`, and returns the response; `None` if `source` is recovering.
    fn fetch(&mut self, node: NodeId, view: u8, source: NodeId) -> Option<Response> {
        self.acceptors[node].enter_view(view);
        let asking = self.acceptors[node];
        let acceptor = Some(&mut self.acceptors[source]).filter(|acceptor| !acceptor.is_recovering)?;
        acceptor.read_header(asking.view, &asking.incarnations);
        let Acceptor { view, incarnations, votes, .. } = *acceptor;
        Some(Response { from: source, to: node, view, incarnations, votes })
    }

    fn choose(&mut self, value: bool) {
        self.has_conflict |= *self.chosen.get_or_insert(value) != value;
    }

    fn has_chosen_fast_in(&self, view: u8) -> bool {
        self.offers.values().flatten().any(|offer| offer.has_succeeded && offer.view == view)
    }
}

impl Acceptor {
    /// Merges a peer's state and syncs it (rule 7). With `may_be_lost`, a learned value stays unsynced.
    fn inherit(&mut self, peer: Votes, may_be_lost: bool) {
        if !may_be_lost {
            self.synced = None;
        } else if let (Votes::Open { .. }, Votes::Learned(_)) = (self.votes, peer) {
            self.synced = Some(self.votes);
        }
        self.votes.inherit(peer);
    }

    fn read_header(&mut self, view: u8, incarnations: &Incarnations) {
        self.enter_view(view);
        for renewed in self.incarnations.merge(incarnations) {
            self.responded = self.responded.without(renewed);
        }
    }

    /// Moves to `view` if it is newer, which restarts any handoff or recovery in progress.
    fn enter_view(&mut self, view: u8) {
        if view > self.view {
            (self.view, self.responded, self.is_complete) = (view, Set::EMPTY, false);
        }
    }
}

impl Votes {
    const NONE: Self = Self::Open { promised: None, accepted: None, is_inherited: false };

    fn accept(&mut self, proposal: Proposal) {
        if let Self::Open { promised, accepted, is_inherited } = self {
            (*promised, *accepted, *is_inherited) = ((*promised).max(Some(proposal.ballot)), Some(proposal), false);
        }
    }

    fn inherit(&mut self, peer: Self) {
        let Self::Open { promised, accepted, is_inherited } = self else { return };
        let Self::Open { promised: peer_promised, accepted: peer_accepted, .. } = peer else { return *self = peer };
        *promised = peer_promised.max(*promised);
        let ballot = peer_accepted.map(|proposal| proposal.ballot);
        if ballot > accepted.map(|proposal| proposal.ballot) {
            // Only the fast ballot reads `is_inherited`, so it stays unset for other ballots, to reduce the state
            // space.
            (*accepted, *is_inherited) = (peer_accepted, matches!(ballot, Some(Ballot::Fast { .. })));
        }
    }
}

impl Default for Votes {
    fn default() -> Self {
        Self::NONE
    }
}

// Scenarios.

const fn in_views(views: &'static [&'static [NodeId]]) -> Scenario {
    Scenario {
        views,
        offers: 2,
        fixed: &[],
        ballots: 1,
        wipes: 0,
        crashes: 0,
        delays: 0,
        faulty: &[1, 2, 3, 4, 5],
        learners: &[],
        relaxation: None,
        defect: None,
        violated: AGREEMENT,
    }
}

const THREE: Scenario = in_views(&[&[1, 2, 3]]);
const FOUR_WITH_TWO_WIPES: Scenario = Scenario { ballots: 0, wipes: 2, faulty: &[1, 2], ..in_views(&[&[1, 2, 3, 4]]) };
const CLASSIC_WITH_LEARNERS: Scenario = Scenario { offers: 0, ballots: 3, learners: &[1, 2], ..THREE };
const GROW: Scenario = in_views(&[&[1, 2], &[1, 2, 3], &[1, 2, 3]]);
const JOIN_AND_WIPE: Scenario = Scenario { ballots: 0, wipes: 2, faulty: &[1, 3], ..GROW };
const JUMP: Scenario = Scenario { crashes: 1, learners: &[1, 3], ..in_views(&[&[1, 2], &[3], &[3]]) };
const SHRINK: Scenario = in_views(&[&[1, 2, 3], &[1, 2], &[1, 2]]);
const ONE_OF_TWO_RETURNS: Scenario = in_views(&[&[1, 2], &[1], &[1], &[1, 2], &[1, 2]]);
const ONE_OF_THREE_RETURNS: Scenario = in_views(&[&[1, 2, 3], &[1, 2], &[1, 2], &[1, 2, 3], &[1, 2, 3]]);

#[test]
fn three_acceptors_are_safe_with_a_wipe_and_learners() {
    verify(Scenario { wipes: 1, crashes: 1, faulty: &[1], learners: &[1, 2], ..THREE });
}

#[test]
fn three_acceptors_are_safe_with_two_wipes_and_a_late_response() {
    verify(Scenario { ballots: 0, wipes: 2, delays: 1, faulty: &[1, 2], ..THREE });
}

#[test]
fn four_acceptors_are_safe_with_two_wipes() {
    verify(FOUR_WITH_TWO_WIPES);
}

#[test]
fn three_classic_ballots_are_safe_with_learners() {
    verify(Scenario { wipes: 1, crashes: 1, faulty: &[1], ..CLASSIC_WITH_LEARNERS });
}

#[test]
fn two_acceptors_grow_to_three() {
    verify(Scenario { learners: &[1], ..GROW });
}

#[test]
fn node_joins_while_an_acceptor_is_wiped() {
    verify(JOIN_AND_WIPE);
}

#[test]
fn three_acceptors_shrink_to_two() {
    verify(Scenario { learners: &[1], ..SHRINK });
}

#[test]
fn one_of_two_acceptors_is_removed_and_added_again() {
    verify(Scenario { wipes: 1, learners: &[1], ..ONE_OF_TWO_RETURNS });
}

#[test]
fn one_of_three_acceptors_is_removed_and_added_again() {
    verify(ONE_OF_THREE_RETURNS);
}

#[test]
fn replacing_all_acceptors_at_once_is_safe() {
    verify(Scenario { ballots: 2, offers: 1, ..JUMP });
}

#[test]
#[ignore = "large"]
fn readding_one_of_three_acceptors_is_safe_with_a_wipe() {
    verify(Scenario { ballots: 0, wipes: 1, ..ONE_OF_THREE_RETURNS });
}

#[test]
#[ignore = "large"]
fn readding_an_acceptor_is_safe_with_two_wipes_and_a_late_response() {
    verify(Scenario { ballots: 0, wipes: 2, delays: 1, ..ONE_OF_TWO_RETURNS });
}

#[test]
#[ignore = "large"]
fn adding_an_acceptor_is_safe_with_a_late_response() {
    verify(Scenario { delays: 1, ..JOIN_AND_WIPE });
}

#[test]
#[ignore = "large"]
fn adding_an_acceptor_is_safe_with_a_wipe_and_a_classic_ballot() {
    verify(Scenario { wipes: 1, faulty: &[1], ..GROW });
}

#[test]
#[ignore = "large"]
fn three_acceptors_are_safe_with_two_classic_ballots_and_a_wipe() {
    verify(Scenario { ballots: 2, wipes: 1, faulty: &[1], learners: &[1], ..THREE });
}

#[test]
fn fast_ballot_among_all_acceptors_of_a_joint_configuration_is_safe() {
    verify(Scenario { relaxation: Some(Relaxation::OffersInJointView), ..ONE_OF_TWO_RETURNS });
}

#[test]
fn fast_vote_for_a_proposal_copied_from_a_peer_is_safe() {
    verify(Scenario {
        relaxation: Some(Relaxation::InheritedVotes),
        offers: 3,
        ballots: 0,
        wipes: 2,
        faulty: &[1, 2],
        ..THREE
    });
}

#[test]
fn majority_in_a_fast_ballot_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::MajoritySuffices), ..THREE });
}

#[test]
fn fast_vote_after_a_promise_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::OfferIgnoresPromise), ..THREE });
}

#[test]
fn fast_ballot_before_copying_peer_state_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::IncompleteProposer), ..GROW });
}

#[test]
fn fast_ballot_by_a_node_that_already_voted_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::ProposerIgnoresState), ..GROW });
}

#[test]
fn fast_vote_in_an_older_configuration_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::OfferIgnoresNewView), ..JUMP });
}

#[test]
fn sharing_one_fast_ballot_across_configurations_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::BallotLacksView), ..ONE_OF_TWO_RETURNS });
}

#[test]
fn fast_ballot_among_only_the_new_acceptors_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::OffersToNewAcceptors), ..in_views(&[&[1], &[1, 2], &[1, 2]]) });
}

#[test]
fn vote_of_a_wiped_acceptor_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::WipedVotesCount), wipes: 1, faulty: &[1], ..THREE });
}

#[test]
fn continuing_a_fast_ballot_after_a_wipe_loses_the_chosen_value() {
    refute(Scenario { defect: Some(Defect::OfferSurvivesWipe), violated: DURABILITY, ..FOUR_WITH_TWO_WIPES });
}

#[test]
fn copying_a_fast_vote_to_a_non_member_loses_the_chosen_value() {
    refute(Scenario { defect: Some(Defect::NonMemberInherits), violated: DURABILITY, ..JOIN_AND_WIPE });
}

#[test]
fn promise_that_omits_the_learned_value_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::LearnedReportsNothing), ballots: 2, ..CLASSIC_WITH_LEARNERS });
}

#[test]
fn accepting_a_lower_ballot_after_learning_loses_the_chosen_value() {
    refute(Scenario { defect: Some(Defect::LearnedAcceptsLowerBallot), violated: DURABILITY, ..CLASSIC_WITH_LEARNERS });
}

#[test]
fn not_syncing_a_copied_decision_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::InheritsWithoutSync), ..JUMP });
}

// The fixed quorum.

/// Checks a scenario with both offers going to the fixed quorum, and with only one. The latter happens during an
/// upgrade, while only some proposers know that the cluster version allows the fixed quorum.
fn verify_fixed(scenario: Scenario) {
    verify(Scenario { fixed: &[1, 2], ..scenario });
    verify(Scenario { fixed: &[1], ..scenario });
}

/// Node 1 is outside the quorum, and node 3 inside.
const FIVE_WITH_TWO_WIPES: Scenario =
    Scenario { fixed: &[1, 2], ballots: 0, wipes: 2, faulty: &[1, 3], ..in_views(&[&[1, 2, 3, 4, 5]]) };
/// Node 2 leaves the quorum, and node 4 enters it.
const QUORUM_MOVES: Scenario = in_views(&[&[1, 2, 3], &[2, 3, 4], &[2, 3, 4]]);

#[test]
fn fixed_quorum_of_three_is_safe_with_a_wipe_and_learners() {
    verify_fixed(Scenario { wipes: 1, crashes: 1, faulty: &[1, 2], learners: &[1, 2], ..THREE });
}

#[test]
fn fixed_quorum_of_three_is_safe_with_two_wipes_and_a_late_response() {
    verify_fixed(Scenario { ballots: 0, wipes: 2, delays: 1, faulty: &[1, 2], ..THREE });
}

#[test]
fn fixed_quorum_of_five_is_safe_with_two_wipes() {
    verify(FIVE_WITH_TWO_WIPES);
}

#[test]
fn fixed_quorum_is_safe_while_acceptors_join_and_leave() {
    verify_fixed(Scenario { learners: &[1], ..GROW });
    verify_fixed(Scenario { learners: &[1], ..SHRINK });
    verify_fixed(JOIN_AND_WIPE);
    verify_fixed(Scenario { ballots: 0, ..QUORUM_MOVES });
}

#[test]
#[ignore = "large"]
fn fixed_quorum_is_safe_with_wipes_during_a_handoff() {
    verify_fixed(Scenario { ballots: 0, wipes: 1, ..QUORUM_MOVES });
    verify_fixed(Scenario { ballots: 0, wipes: 2, faulty: &[1, 2], ..SHRINK });
    verify_fixed(Scenario { ballots: 0, wipes: 1, ..ONE_OF_THREE_RETURNS });
}

#[test]
#[ignore = "large"]
fn fixed_quorum_is_safe_with_more_offers_ballots_and_wipes() {
    verify(Scenario { offers: 3, fixed: &[1, 2], ballots: 0, wipes: 1, ..THREE });
    verify_fixed(Scenario { ballots: 2, wipes: 1, faulty: &[2], ..THREE });
    verify_fixed(Scenario { faulty: &[1, 2, 3], ..FOUR_WITH_TWO_WIPES });
}

#[test]
fn copying_a_vote_out_of_the_fixed_quorum_loses_the_chosen_value() {
    refute(Scenario { defect: Some(Defect::OutsiderInherits), violated: DURABILITY, ..FIVE_WITH_TWO_WIPES });
}

#[test]
fn sharing_one_fast_ballot_between_two_quorums_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::QuorumsShareBallot), fixed: &[1], ..THREE });
}

// Counterexamples to agreement that are too deep for a quick search.

/// Panics unless the actions choose two values with the defect, and at most one without it.
fn replay(scenario: Scenario, defect: Defect, steps: &[&[Action]]) {
    let has_conflict = |scenario: Scenario| {
        let end = steps.concat().into_iter().try_fold(State::default(), |state, action| {
            let mut possible = Vec::new();
            scenario.actions(&state, &mut possible);
            possible.contains(&action).then(|| scenario.next_state(&state, action))?
        });
        end.is_some_and(|state| state.has_conflict)
    };
    assert!(has_conflict(Scenario { defect: Some(defect), ..scenario }));
    assert!(!has_conflict(scenario));
}

#[test]
fn continuing_a_fast_ballot_after_a_wipe_chooses_two_values() {
    let fetch = |node, source| Action::Fetch { node, view: 0, source };
    let steps: &[&[Action]] = &[
        &[Action::Propose { offer: 1, view: 0, by: 3 }, Action::Offer { offer: 1, to: 1 }],
        &[Action::Propose { offer: 2, view: 0, by: 2 }, Action::Offer { offer: 2, to: 2 }],
        // Node 1 inherits the second value, and node 2 loses both that value and the new incarnation of node 1.
        &[Action::Wipe(1), fetch(1, 2), Action::Wipe(2), fetch(2, 3), fetch(2, 4)],
        &[2, 3, 4].map(|to| Action::Offer { offer: 1, to }),
        &[fetch(1, 3), fetch(1, 4)],
        &[1, 2, 3].map(|to| Action::Prepare { ballot: 1, view: 0, to, on_tie: true }),
        &[1, 2, 3].map(|to| Action::Accept { ballot: 1, to }),
    ];
    replay(Scenario { ballots: 1, ..FOUR_WITH_TWO_WIPES }, Defect::OfferSurvivesWipe, steps);
}

#[test]
fn copying_a_fast_vote_to_a_non_member_chooses_two_values() {
    let fetch = |node, view, source| Action::Fetch { node, view, source };
    let steps: &[&[Action]] = &[
        &[Action::Propose { offer: 2, view: 0, by: 1 }, Action::Offer { offer: 2, to: 1 }],
        // Node 3 joins and inherits the value, which node 1 then loses.
        &[Action::Wipe(3), fetch(3, 0, 1), Action::Wipe(1), fetch(1, 0, 2)],
        &[Action::Propose { offer: 1, view: 0, by: 2 }],
        &[1, 2].map(|to| Action::Offer { offer: 1, to }),
        &[Action::NextView, fetch(1, 1, 2), fetch(3, 1, 2), Action::NextView],
        &[2, 3].map(|to| Action::Prepare { ballot: 1, view: 2, to, on_tie: true }),
        &[2, 3].map(|to| Action::Accept { ballot: 1, to }),
    ];
    replay(Scenario { ballots: 1, ..JOIN_AND_WIPE }, Defect::NonMemberInherits, steps);
}

#[test]
fn accepting_a_lower_ballot_after_learning_chooses_two_values() {
    let prepare = |ballot, nodes: [NodeId; 3]| nodes.map(|to| Action::Prepare { ballot, view: 0, to, on_tie: false });
    let accept = |ballot, to| Action::Accept { ballot, to };
    let commit =
        |number, to| Action::Commit { proposal: Proposal { ballot: Ballot::Classic(number), value: true }, to };
    let steps: &[&[Action]] = &[
        &prepare(1, [1, 2, 3]),
        &[accept(1, 2), accept(1, 3)],
        &prepare(2, [1, 4, 5]),
        &[accept(2, 5)],
        &prepare(3, [1, 2, 3]),
        &[1, 2, 3].map(|to| accept(3, to)),
        // Ballot 1 succeeds late. Node 2 learns its value, and so replaces its acceptance of ballot 3 with ballot 1,
        // which ranks below the conflicting ballot 2.
        &[commit(3, 1), accept(1, 1), commit(1, 2)],
        &prepare(4, [2, 4, 5]),
        &[3, 4, 5].map(|to| accept(4, to)),
    ];
    let five = Scenario { views: &[&[1, 2, 3, 4, 5]], ballots: 4, ..CLASSIC_WITH_LEARNERS };
    replay(five, Defect::LearnedAcceptsLowerBallot, steps);
}
