//! Handoff of the acceptors of one Paxos instance: "Paxos instances and registers" in `docs/concepts/membership.md`.
//!
//! The log is abstracted to a committed sequence of views, each a set of acceptors. A view that repeats its predecessor
//! retires all other acceptors. Any other view but the first is joint with the last set that stood alone.
//!
//! | action | meaning | code, in `src/protocol` |
//! |---|---|---|
//! | `Prepare`, `Accept` | the two phases of a ballot, with the quorums of its view | `paxos` |
//! | `NextView` | the leader commits a joint view, or retires the old acceptors | `strong/membership.rs` |
//! | `Ask` | a new acceptor copies from an old one, or a wiped one recovers | `host/readmission.rs` |
//! | `DelayAnswer`, `DeliverAnswer`, `Wipe` | faults | |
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

/// At most one value is chosen.
const AGREEMENT: &str = "agreement";
/// Every quorum of the newest view would make a proposer adopt the chosen value.
const DURABILITY: &str = "durability";
/// If enough acceptors are intact to intersect every majority, all recover, the handoff ends, and a ballot succeeds.
const PROGRESS: &str = "progress";

/// A wrong rule that replaces one of the design.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// The old acceptors are retired although the new ones have not copied their state.
    RetiresWithoutCopying,
    /// A ballot goes on in its view when a response has a newer one.
    BallotIgnoresNewView,
    /// A wiped acceptor recovers in the view before the newest committed one.
    RecoversInStaleView,
}

#[derive(Clone, Copy)]
struct Scenario {
    views: &'static [&'static [NodeId]],
    /// At most 4.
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
    /// By number, from 1. The last one is reserved for the check of progress.
    ballots: PerNode<Option<Ballot>>,
    /// The newest committed view.
    view: u8,
    /// The new acceptors that have reported the end of their copying. A wipe does not withdraw a report.
    done: Set,
    delayed: Option<Answer>,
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
    /// The acceptors that have answered in this view, for a recovery or for copying.
    answered: Set,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Answer {
    from: NodeId,
    to: NodeId,
    view: u8,
    /// Includes the incarnation that asked.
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
    /// `None` in phase 1.
    value: Option<bool>,
    has_succeeded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Prepare { ballot: u8, view: u8, to: NodeId },
    Accept { ballot: u8, to: NodeId },
    NextView,
    Ask { node: NodeId, source: NodeId },
    DelayAnswer { node: NodeId, source: NodeId },
    DeliverAnswer,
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
        actions.extend(state.delayed.map(|_| Action::DeliverAnswer));
        for node in self.nodes() {
            for source in self.sources(state, node) {
                actions.push(Action::Ask { node, source });
                actions.extend((state.delays < self.delays).then_some(Action::DelayAnswer { node, source }));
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
            Action::Ask { node, source } => {
                let answer = state.ask(node, source)?;
                self.take_answer(state, answer);
            }
            Action::DelayAnswer { node, source } => {
                state.delayed = Some(state.ask(node, source)?);
                state.delays += 1;
            }
            // A duplicate would change nothing, because merging is idempotent.
            Action::DeliverAnswer => {
                let answer = state.delayed.take()?;
                self.take_answer(state, answer);
            }
        }
        Some(())
    }

    /// The acceptors that a node still queries. A copying node counts itself.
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

    fn take_answer(&self, state: &mut State, answer: Answer) {
        let (node, is_asked) = (answer.to, self.sources(state, answer.to).contains(answer.from));
        let acceptor = &mut state.acceptors[node];
        if [answer.from, node].iter().any(|&end| answer.incarnations[end] < acceptor.incarnations[end]) {
            return;
        }
        acceptor.read_header(answer.view, &answer.incarnations);
        if !is_asked || answer.view < acceptor.view {
            return;
        }
        acceptor.votes.merge(answer.votes);
        acceptor.answered = acceptor.answered.with(answer.from);
        let configuration = self.configuration(acceptor.view);
        if acceptor.is_recovering {
            if configuration.is_covered_by(acceptor.answered) {
                (acceptor.is_recovering, acceptor.answered) = (false, Set::EMPTY);
            }
        } else if acceptor.view == state.view && acceptor.answered.intersects_every_majority_of(configuration.old) {
            acceptor.answered = Set::EMPTY;
            state.done = state.done.with(node);
        }
    }

    /// An acceptor handles the request of a ballot's present phase, and the proposer counts the response.
    fn vote(&self, state: &mut State, number: u8, to: NodeId) -> Option<()> {
        let (ballot, acceptor) = (state.ballots[number].as_mut()?, &mut state.acceptors[to]);
        if acceptor.is_recovering || acceptor.votes.promised > number {
            return None;
        }
        acceptor.adopt(ballot.view);
        acceptor.votes.merge(Votes { promised: number, accepted: ballot.value.map(|value| (number, value)) });
        if ballot.has_succeeded || (acceptor.view > ballot.view && self.defect != Some(Defect::BallotIgnoresNewView)) {
            return Some(());
        }
        for renewed in ballot.incarnations.merge(&acceptor.incarnations) {
            (ballot.voters, ballot.reported[renewed]) = (ballot.voters.without(renewed), None);
        }
        ballot.voters = ballot.voters.with(to);
        // A later vote brings its own incarnation. Clearing these merges states that differ in nothing else.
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
            // One round to recover, and one to copy.
            for node in [self.configuration(view).nodes(); 2].into_iter().flatten() {
                state.acceptors[node].adopt(state.view);
                for source in self.sources(&state, node) {
                    self.apply(&mut state, Action::Ask { node, source });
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
    /// Delivers the request of `node`, which carries its view and incarnations, and returns the answer.
    fn ask(&mut self, node: NodeId, source: NodeId) -> Option<Answer> {
        if !self.acceptors[node].is_recovering {
            // It copies because it has applied the joint view.
            self.acceptors[node].adopt(self.view);
        }
        let asking = self.acceptors[node];
        let acceptor = Some(&mut self.acceptors[source]).filter(|acceptor| !acceptor.is_recovering)?;
        acceptor.read_header(asking.view, &asking.incarnations);
        Some(Answer {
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
        self.adopt(view);
        for renewed in self.incarnations.merge(incarnations) {
            self.answered = self.answered.without(renewed);
        }
    }

    /// A newer view restarts copying and recovery.
    fn adopt(&mut self, view: u8) {
        if view > self.view {
            (self.view, self.answered) = (view, Set::EMPTY);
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
fn acceptors_jump_to_a_disjoint_set() {
    verify(JUMP);
}

#[test]
fn jump_with_a_late_answer() {
    verify(Scenario { wipes: 0, delays: 1, ..JUMP });
}

#[test]
#[ignore = "large"]
fn jump_with_a_wiped_new_acceptor() {
    verify(Scenario { faulty: &[3], ..JUMP });
}

#[test]
#[ignore = "large"]
fn growth_with_three_ballots() {
    verify(Scenario { ballots: 3, wipes: 0, ..handoff(&[&[1, 2], &[1, 2, 3], &[1, 2, 3]]) });
}

#[test]
#[ignore = "large"]
fn growth_with_two_wipes() {
    verify(Scenario { wipes: 2, faulty: &[1, 2], ..handoff(&[&[1, 2], &[1, 2, 3], &[1, 2, 3]]) });
}

#[test]
#[ignore = "large"]
fn one_of_three_acceptors_is_replaced() {
    verify(Scenario { wipes: 0, ..handoff(&[&[1, 2, 3], &[1, 2, 4], &[1, 2, 4]]) });
}

#[test]
fn retiring_without_copying_chooses_two_values() {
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
