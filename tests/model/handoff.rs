//! Handoff of the acceptors of one Paxos instance: "Paxos instances and registers" in `docs/concepts/membership.md`.
//!
//! The log is abstracted to a committed sequence of configurations (*views*), each a set of acceptors. A view that
//! equals its predecessor completes a change, and retires all other acceptors. Any other view but the first is a joint
//! configuration with the last non-joint view.
//!
//! | action | meaning | code, in `src/protocol` |
//! |---|---|---|
//! | `Prepare`, `Accept` | the two phases of a ballot, with the quorums of its view | `paxos` |
//! | `NextView` | the leader commits a joint view, or retires the old acceptors | `strong/membership.rs` |
//! | `Fetch` | a new acceptor copies from an old one, or a wiped one recovers | `host/readmission.rs` |
//! | `DelayResponse`, `DeliverResponse`, `Wipe` | faults | |
//!
//! # Abstractions
//!
//! - A request and its response are one step. Crash vectors discard the same responses in any order of arrival, and a
//!   proposer or a recovering acceptor does nothing else until it has enough. So a late response, also one from before
//!   a wipe, equals an early one followed by a pause. A copying acceptor votes meanwhile, so a scenario may also delay
//!   one answer explicitly.
//! - A ballot never ends, so its requests arrive arbitrarily late and often. It does not count a response with a newer
//!   view; the restart is another ballot. Odd ballots propose one value and even ballots another.
//! - Proposers are separate from the acceptors, lose no state, and may begin in any committed view. They keep
//!   incarnations only for one phase.
//! - Views spread only by the messages above. Further gossip only makes acceptors refuse more.
//! - A wiped acceptor knows the view that was committed when it was wiped, because it first recovers and applies its
//!   log. [`Defect::RecoversInStaleView`] shows that this is necessary.
//! - Decisions and registers are copied by the same rule as accepted values, and are not modelled.

use stateright::{Model, Property};

use crate::quorum::{Configuration, Incarnations, NodeId, PerNode, Set};
use crate::{refute, verify};

/// The safety property that at most one value is chosen.
const AGREEMENT: &str = "agreement";
/// Every quorum of the newest view would make a proposer adopt the chosen value.
const DURABILITY: &str = "durability";
/// The liveness property: if the intact acceptors intersect every majority, then the wiped ones recover, the handoff
/// completes, and a ballot succeeds.
const PROGRESS: &str = "progress";

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// The old acceptors are retired although the new ones have not copied their state.
    RetiresWithoutCopying,
    /// A proposer keeps using its old configuration although a response reports a newer one.
    BallotIgnoresNewView,
    /// A wiped acceptor recovers using the previous configuration instead of the newest committed one.
    RecoversInStaleView,
}

#[derive(Clone, Copy)]
struct Scenario {
    views: &'static [&'static [NodeId]],
    /// The number of ballots: at most 4.
    ballots: u8,
    wipes: u8,
    /// How many responses may be delayed: 0 or 1.
    delays: u8,
    /// The nodes that may be wiped.
    faulty: &'static [NodeId],
    defect: Option<Defect>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct State {
    acceptors: PerNode<Acceptor>,
    /// The ballots, indexed by their number from 1. The last is reserved for the liveness check.
    ballots: PerNode<Option<Ballot>>,
    /// The index of the newest committed configuration.
    view: u8,
    /// The new acceptors that have reported that they copied the old acceptors' state. They stay here even if wiped.
    done: Set,
    delayed: Option<Response>,
    delays: u8,
    wipes: u8,
    chosen: Option<bool>,
    has_conflict: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Acceptor {
    view: u8,
    incarnations: Incarnations,
    votes: Votes,
    is_recovering: bool,
    /// The acceptors that have sent their state to this acceptor in this configuration, for a recovery or a handoff.
    responded: Set,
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
struct Votes {
    promised: u8,
    /// A ballot and its value.
    accepted: Option<(u8, bool)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Ballot {
    view: u8,
    incarnations: Incarnations,
    /// The acceptors whose responses count in the present phase.
    voters: Set,
    /// The proposal that each voter had accepted when it promised.
    reported: PerNode<Option<(u8, bool)>>,
    /// The value proposed in phase 2; `None` in phase 1.
    value: Option<bool>,
    has_succeeded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Prepare { ballot: u8, view: u8, to: NodeId },
    Accept { ballot: u8, to: NodeId },
    NextView,
    Fetch { node: NodeId, source: NodeId },
    DelayResponse { node: NodeId, source: NodeId },
    DeliverResponse,
    Wipe(NodeId),
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for ballot in 1..=self.ballots {
            let running = state.ballots[ballot];
            for view in running.map_or(0..=state.view, |running| running.view..=running.view) {
                let is_phase_1 = running.is_none_or(|running| running.value.is_none());
                let request =
                    |to| if is_phase_1 { Action::Prepare { ballot, view, to } } else { Action::Accept { ballot, to } };
                actions.extend(self.configuration(view).nodes().iter().map(request));
            }
        }
        actions.push(Action::NextView);
        actions.extend(state.delayed.map(|_| Action::DeliverResponse));
        for node in self.nodes() {
            for source in self.sources(state, node) {
                actions.push(Action::Fetch { node, source });
                actions.extend((state.delays < self.delays).then_some(Action::DelayResponse { node, source }));
            }
            actions.extend((state.wipes < self.wipes && self.faulty.contains(&node)).then_some(Action::Wipe(node)));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = *state;
        self.apply(&mut next, action)?;
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(AGREEMENT, |_, state: &State| !state.has_conflict),
            Property::always(DURABILITY, Self::is_durable),
            Property::always(PROGRESS, Self::makes_progress),
            Property::sometimes(
                "a value of the first view is proposed in the last",
                |scenario: &Self, state: &State| {
                    let is = |ballot: u8, view| {
                        state.ballots[ballot].is_some_and(|b| (b.view, b.value) == (view, Some(true)))
                    };
                    is(1, 0) && is(2, scenario.last_view())
                },
            ),
            Property::sometimes(
                "the handoff ends after all wiped acceptors have recovered",
                |scenario: &Self, state: &State| {
                    (state.view, state.wipes) == (scenario.last_view(), scenario.wipes)
                        && state.chosen.is_some()
                        && state.acceptors.values().all(|acceptor| !acceptor.is_recovering)
                },
            ),
        ];
        properties.retain(|property| self.defect.is_none() || property.name == AGREEMENT);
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

    fn configuration(&self, view: u8) -> Configuration {
        Configuration::of_view(self.views, view)
    }

    /// Returns `None` if the action is not possible.
    fn apply(&self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::Prepare { ballot, view, to } => {
                state.ballots[ballot].get_or_insert_with(|| Ballot { view, ..Ballot::default() });
                self.vote(state, ballot, to)?;
            }
            Action::Accept { ballot, to } => self.vote(state, ballot, to)?,
            Action::NextView => {
                let next = (state.view < self.last_view()).then(|| self.configuration(state.view + 1))?;
                let is_copied =
                    state.done.is_majority_of(next.new) || self.defect == Some(Defect::RetiresWithoutCopying);
                if !next.is_joint() && !is_copied {
                    return None;
                }
                (state.view, state.done) = (state.view + 1, Set::EMPTY);
            }
            Action::Wipe(node) => {
                let view = state.view.saturating_sub(u8::from(self.defect == Some(Defect::RecoversInStaleView)));
                let mut wiped = Acceptor { view, is_recovering: true, ..Acceptor::default() };
                wiped.incarnations[node] = state.acceptors[node].incarnations[node] + 1;
                state.acceptors[node] = wiped;
                state.wipes += 1;
            }
            Action::Fetch { node, source } => {
                let response = state.fetch(node, source)?;
                self.on_response(state, response);
            }
            Action::DelayResponse { node, source } => {
                state.delayed = Some(state.fetch(node, source)?);
                state.delays += 1;
            }
            // The delayed response is delivered only once. A duplicate would change nothing, because merging is
            // idempotent.
            Action::DeliverResponse => {
                let response = state.delayed.take()?;
                self.on_response(state, response);
            }
        }
        Some(())
    }

    /// The acceptors whose state `node` requests, for a recovery or a handoff. In a handoff they may include `node`.
    fn sources(&self, state: &State, node: NodeId) -> Set {
        let (acceptor, newest) = (&state.acceptors[node], self.configuration(state.view));
        if acceptor.is_recovering {
            self.configuration(acceptor.view).nodes().without(node)
        } else if newest.is_joint() && newest.new.contains(node) && !state.done.contains(node) {
            newest.old
        } else {
            Set::EMPTY
        }
    }

    fn on_response(&self, state: &mut State, response: Response) {
        let (node, is_asked) = (response.to, self.sources(state, response.to).contains(response.from));
        let acceptor = &mut state.acceptors[node];
        if [response.from, node].iter().any(|&end| response.incarnations[end] < acceptor.incarnations[end]) {
            return;
        }
        acceptor.read_header(response.view, &response.incarnations);
        if !is_asked || response.view < acceptor.view {
            return;
        }
        acceptor.votes.merge(response.votes);
        acceptor.responded = acceptor.responded.with(response.from);
        let configuration = self.configuration(acceptor.view);
        if acceptor.is_recovering {
            if configuration.is_covered_by(acceptor.responded) {
                (acceptor.is_recovering, acceptor.responded) = (false, Set::EMPTY);
            }
        } else if acceptor.view == state.view && acceptor.responded.intersects_every_majority_of(configuration.old) {
            acceptor.responded = Set::EMPTY;
            state.done = state.done.with(node);
        }
    }

    /// An acceptor handles the request of a ballot's present phase, and the proposer counts the response.
    fn vote(&self, state: &mut State, number: u8, to: NodeId) -> Option<()> {
        let (ballot, acceptor) = (state.ballots[number].as_mut()?, &mut state.acceptors[to]);
        if acceptor.is_recovering || acceptor.votes.promised > number {
            return None;
        }
        acceptor.enter_view(ballot.view);
        acceptor.votes.merge(Votes { promised: number, accepted: ballot.value.map(|value| (number, value)) });
        if ballot.has_succeeded || (acceptor.view > ballot.view && self.defect != Some(Defect::BallotIgnoresNewView)) {
            return Some(());
        }
        for renewed in ballot.incarnations.merge(&acceptor.incarnations) {
            (ballot.voters, ballot.reported[renewed]) = (ballot.voters.without(renewed), None);
        }
        ballot.voters = ballot.voters.with(to);
        // Clear the incarnations of non-voters, to reduce the state space: a later vote carries its incarnation
        // anyway.
        self.nodes()
            .iter()
            .filter(|&node| !ballot.voters.contains(node))
            .for_each(|node| ballot.incarnations[node] = 0);
        if ballot.value.is_none() {
            ballot.reported[to] = acceptor.votes.accepted;
        }
        if self.configuration(ballot.view).is_quorum(ballot.voters) {
            let highest = ballot.reported.values().flatten().max().map(|&(_, value)| value);
            let value = ballot.value.or(highest).unwrap_or(number % 2 == 1);
            let has_succeeded = ballot.value.is_some();
            *ballot = Ballot { view: ballot.view, value: Some(value), has_succeeded, ..Ballot::default() };
            state.has_conflict |= has_succeeded && *state.chosen.get_or_insert(value) != value;
        }
        Some(())
    }

    fn is_durable(&self, state: &State) -> bool {
        let Some(chosen) = state.chosen else { return true };
        let intact = self.configuration(state.view).nodes().select(|node| !state.acceptors[node].is_recovering);
        let accepted = |node: NodeId| state.acceptors[node].votes.accepted;
        intact.iter().map(accepted).all(|highest| {
            highest.is_some_and(|(_, value)| value == chosen)
                || !self.configuration(state.view).is_quorum(intact.select(|node| accepted(node) <= highest))
        })
    }

    fn makes_progress(&self, state: &State) -> bool {
        let intact = self.nodes().select(|node| !state.acceptors[node].is_recovering);
        if !(state.view..=self.last_view()).all(|view| self.configuration(view).is_covered_by(intact)) {
            return true;
        }
        let mut state = *state;
        for view in state.view..=self.last_view() {
            // Two passes over the nodes: one for recovery, and one for the handoff.
            for node in [self.configuration(view).nodes(); 2].into_iter().flatten() {
                state.acceptors[node].enter_view(state.view);
                for source in self.sources(&state, node) {
                    self.apply(&mut state, Action::Fetch { node, source });
                }
            }
            if !self.configuration(view).is_joint() {
                break;
            }
            self.apply(&mut state, Action::NextView);
        }
        let (ballot, view) = (self.ballots + 1, state.view);
        state.ballots[ballot] = Some(Ballot { view, ..Ballot::default() });
        [self.configuration(view).new; 2].into_iter().flatten().for_each(|to| _ = self.vote(&mut state, ballot, to));
        let succeeded = state.ballots[ballot].is_some_and(|ballot| ballot.has_succeeded);
        succeeded && !self.configuration(view).is_joint() && !state.has_conflict
    }
}

impl State {
    /// Delivers a state request from `node` to `source`, and returns the response; `None` if `source` is recovering.
    fn fetch(&mut self, node: NodeId, source: NodeId) -> Option<Response> {
        if !self.acceptors[node].is_recovering {
            // A node that copies state for a handoff has already applied the joint configuration.
            self.acceptors[node].enter_view(self.view);
        }
        let asking = self.acceptors[node];
        let acceptor = Some(&mut self.acceptors[source]).filter(|acceptor| !acceptor.is_recovering)?;
        acceptor.read_header(asking.view, &asking.incarnations);
        Some(Response {
            from: source,
            to: node,
            view: acceptor.view,
            incarnations: acceptor.incarnations,
            votes: acceptor.votes,
        })
    }
}

impl Acceptor {
    fn read_header(&mut self, view: u8, incarnations: &Incarnations) {
        self.enter_view(view);
        for renewed in self.incarnations.merge(incarnations) {
            self.responded = self.responded.without(renewed);
        }
    }

    /// Moves to `view` if it is newer, which restarts any handoff or recovery in progress.
    fn enter_view(&mut self, view: u8) {
        if view > self.view {
            (self.view, self.responded) = (view, Set::EMPTY);
        }
    }
}

impl Votes {
    fn merge(&mut self, other: Self) {
        *self = Self { promised: self.promised.max(other.promised), accepted: self.accepted.max(other.accepted) };
    }
}

// Scenarios.

const fn handoff(views: &'static [&'static [NodeId]]) -> Scenario {
    Scenario { views, ballots: 2, wipes: 1, delays: 0, faulty: &[1, 2, 3, 4, 5], defect: None }
}

const JUMP: Scenario = Scenario { faulty: &[1], ..handoff(&[&[1, 2], &[3, 4], &[3, 4]]) };

#[test]
fn two_acceptors_grow_to_three() {
    verify(Scenario { faulty: &[1, 3], ..handoff(&[&[1, 2], &[1, 2, 3], &[1, 2, 3]]) });
}

#[test]
fn three_acceptors_shrink_to_two() {
    verify(Scenario { faulty: &[1], ..handoff(&[&[1, 2, 3], &[1, 2], &[1, 2]]) });
}

#[test]
fn only_acceptor_is_replaced_in_two_handoffs() {
    verify(handoff(&[&[1], &[1, 2], &[1, 2], &[2], &[2]]));
}

#[test]
fn new_acceptors_are_replaced_during_the_handoff() {
    verify(Scenario { faulty: &[1], ..handoff(&[&[1, 2], &[3], &[2, 3], &[2, 3]]) });
}

#[test]
fn replacing_all_acceptors_at_once_is_safe() {
    verify(JUMP);
}

#[test]
fn replacing_all_acceptors_is_safe_with_a_late_response() {
    verify(Scenario { wipes: 0, delays: 1, ..JUMP });
}

#[test]
#[ignore = "large"]
fn replacing_all_acceptors_is_safe_when_a_new_one_is_wiped() {
    verify(Scenario { faulty: &[3], ..JUMP });
}

#[test]
#[ignore = "large"]
fn adding_an_acceptor_is_safe_with_three_ballots() {
    verify(Scenario { ballots: 3, wipes: 0, ..handoff(&[&[1, 2], &[1, 2, 3], &[1, 2, 3]]) });
}

#[test]
#[ignore = "large"]
fn adding_an_acceptor_is_safe_with_two_wipes() {
    verify(Scenario { wipes: 2, faulty: &[1, 2], ..handoff(&[&[1, 2], &[1, 2, 3], &[1, 2, 3]]) });
}

#[test]
#[ignore = "large"]
fn one_of_three_acceptors_is_replaced() {
    verify(Scenario { wipes: 0, ..handoff(&[&[1, 2, 3], &[1, 2, 4], &[1, 2, 4]]) });
}

#[test]
fn removing_old_acceptors_before_copying_their_state_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::RetiresWithoutCopying), wipes: 0, ..JUMP });
}

#[test]
fn ballot_that_ignores_a_new_view_chooses_a_second_value() {
    refute(Scenario { defect: Some(Defect::BallotIgnoresNewView), wipes: 0, ..JUMP });
}

#[test]
fn recovery_in_a_stale_view_chooses_two_values() {
    refute(Scenario { defect: Some(Defect::RecoversInStaleView), ..JUMP });
}
