//! Finds choices that lead to a goal.
//!
//! First the search tries all short sequences, breadth first. Then it takes random walks, and removes from each walk
//! that reaches the goal every choice that is not needed. The effort is counted and not timed, and the walks are
//! seeded, so the same search always finds the same path.

use std::collections::VecDeque;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde::{Deserialize, Serialize};
use synod_base::shrink::shrink;
use synod_protocol::types::Value;

use super::{Choice, Handling, Request, Session, State};
use crate::Protocol;
use crate::world::manual::leads;

/// The budget of the breadth-first search, in protocol steps; `WALK_EFFORT` is that of the random walks.
const BREADTH_EFFORT: u64 = 30_000;
const WALK_EFFORT: u64 = 1_000_000;
/// After finding a path, the search keeps looking for a shorter one until it has spent this much effort.
const BETTER_EFFORT: u64 = 100_000;
/// The effort of a choice besides its protocol steps.
const CHOICE_EFFORT: u64 = 10;
/// The most choices of a walk, for each node.
const WALK_CHOICES: usize = 14;
/// How many successful walks are compared.
const PATHS: usize = 4;
/// The most client calls that a path adds.
const MAX_CALLS: usize = 4;

/// The goal of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    /// An invariant is violated.
    Violation,
    /// Paxos: nodes have decided different values.
    TwoValues,
    /// Paxos: a proposer whose client waits receives a Reject.
    Preempted,
    /// Paxos, as in the race `BB_wins`: the first proposer's Accept is refused, and both decide the second one's value.
    SecondWins,
    /// Two nodes believe at the same time that they lead.
    TwoLeaders,
}

/// A path to a goal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The step at which the path branches off. This is the current step, or an earlier one if a value is already
    /// decided.
    pub from: usize,
    /// Its choices; none if the goal is reached already.
    pub choices: Vec<Choice>,
}

impl Goal {
    pub(super) const fn of(protocol: Protocol) -> &'static [Self] {
        match protocol {
            Protocol::Paxos => &[Self::Preempted, Self::SecondWins, Self::Violation, Self::TwoValues],
            Protocol::Bully | Protocol::Log => &[Self::TwoLeaders, Self::Violation],
            Protocol::Eventual | Protocol::Register | Protocol::Overlay | Protocol::Tpc => &[Self::Violation],
        }
    }

    /// The phrase that follows "find me a way to".
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::Violation => "violate an invariant",
            Self::TwoValues => "learn two different values",
            Self::Preempted => "pre-empt a proposer",
            Self::SecondWins => "let the second value win (BB_wins)",
            Self::TwoLeaders => "have two leaders",
        }
    }

    fn is_reached(self, state: &State) -> bool {
        match self {
            Self::Violation => state.world.broken().is_some(),
            Self::TwoValues => state.decided.len() > 1,
            Self::Preempted => state.was_preempted,
            Self::SecondWins => {
                let [(first, lost), (second, won @ Request::Propose(value)), ..] = &state.calls[..] else {
                    return false;
                };
                let knows = |node| state.decision(node) == Some(&Value::new(value));
                lost != won && state.refused.contains(first) && knows(*first) && knows(*second)
            }
            Self::TwoLeaders => state.world.hosts().filter_map(leads).count() > 1,
        }
    }

    /// Whether the goal depends only on the order of messages before a decision, and needs no fault.
    const fn is_race(self) -> bool {
        matches!(self, Self::Preempted | Self::SecondWins)
    }
}

impl Session {
    /// Whether the present step has reached a goal.
    #[must_use]
    pub fn has_reached(&self, goal: Goal) -> bool {
        goal.is_reached(&self.state)
    }

    /// The shortest path to a goal that a search of bounded effort finds. `None` does not prove that there is none.
    #[must_use]
    pub fn find(&self, goal: Goal) -> Option<Found> {
        let mut search = self.search(goal)?;
        let choices = search.breadth_first().or_else(|| search.walks())?;
        Some(Found { from: search.from, choices })
    }

    /// Like [`Self::find`], but fast: it tries only very short paths.
    #[must_use]
    pub fn find_nearby(&self, goal: Goal) -> Option<Found> {
        let mut search = self.search(goal)?;
        Some(Found { from: search.from, choices: search.breadth_first()? })
    }

    /// Follows a path that a search of this session has found, to its end.
    ///
    /// # Errors
    /// The session has changed since, or is full.
    pub fn follow(&mut self, found: &Found) -> Result<(), String> {
        self.go_to(found.from)?;
        found.choices.iter().try_for_each(|choice| self.choose(choice.clone()))
    }

    fn search(&self, goal: Goal) -> Option<Search> {
        if !Goal::of(self.setup().protocol).contains(&goal) {
            return None;
        }
        let (mut from, mut start) = (self.position, self.state.clone());
        if goal.is_race() && !start.decided.is_empty() && !goal.is_reached(&start) {
            // A value is already decided, so restart the search from the last proposal before that decision.
            let mut state = State::new(self.setup());
            for (choice, position) in self.choices().iter().zip(1..) {
                state.apply(choice).ok()?;
                if state.decided.is_empty() && matches!(choice, Choice::Call(..)) {
                    (from, start) = (position, state.clone());
                }
            }
        }
        start.world.stop_recording();
        Some(Search { goal, from, start, effort: 0 })
    }
}

struct Search {
    goal: Goal,
    from: usize,
    start: State,
    effort: u64,
}

impl Search {
    fn breadth_first(&mut self) -> Option<Vec<Choice>> {
        if self.goal.is_reached(&self.start) {
            return Some(Vec::new());
        }
        let mut open = VecDeque::from([(self.start.clone(), Vec::new())]);
        while let Some((state, path)) = open.pop_front() {
            for choice in KINDS.iter().flat_map(|&(kind, _)| self.choices(kind, &state)).collect::<Vec<_>>() {
                if self.effort > BREADTH_EFFORT {
                    return None;
                }
                let mut next = state.clone();
                if self.apply(&mut next, &choice) {
                    let path = [&path[..], &[choice]].concat();
                    if self.goal.is_reached(&next) {
                        return Some(path);
                    }
                    open.push_back((next, path));
                }
            }
        }
        None
    }

    fn walks(&mut self) -> Option<Vec<Choice>> {
        let (mut rng, mut paths) = (Pcg64Mcg::seed_from_u64(0), Vec::new());
        while paths.len() < PATHS && self.effort < if paths.is_empty() { WALK_EFFORT } else { BETTER_EFFORT } {
            paths.extend(self.walk(&mut rng).map(|path| shrink(path, 1, &mut |choices| self.repeat(&choices))));
        }
        paths.into_iter().min_by_key(Vec::len)
    }

    /// One random walk. As in swarm testing, it omits some kinds of choices, so that the others interact more often.
    fn walk(&mut self, rng: &mut Pcg64Mcg) -> Option<Vec<Choice>> {
        let used = KINDS.iter().filter(|(kind, _)| matches!(kind, Kind::Call | Kind::Deliver) || rng.random_bool(0.4));
        let kinds: Vec<Kind> = used.flat_map(|&(kind, weight)| std::iter::repeat_n(kind, weight)).collect();
        let (mut state, mut path) = (self.start.clone(), Vec::new());
        // A walk that prefers new messages lets one exchange finish while older messages are late.
        let newest = [2, 4, usize::MAX][rng.random_range(0..3)];
        for _ in 0..WALK_CHOICES * state.world.ids().len() {
            self.effort += 1;
            let kind = kinds[rng.random_range(0..kinds.len())];
            let kind = if kind == Kind::Deliver && state.world.flights().is_empty() { Kind::Call } else { kind };
            let mut choices = self.choices(kind, &state);
            if choices.is_empty() {
                continue;
            }
            let first = if kind == Kind::Deliver { choices.len().saturating_sub(newest) } else { 0 };
            let choice = choices.swap_remove(rng.random_range(first..choices.len()));
            if self.apply(&mut state, &choice) {
                path.push(choice);
            }
            if self.goal.is_reached(&state) {
                return Some(path);
            }
        }
        None
    }

    /// Replays the possible choices up to the goal, and returns them; `None` if they do not reach it.
    fn repeat(&mut self, choices: &[Choice]) -> Option<Vec<Choice>> {
        let (mut state, mut path) = (self.start.clone(), Vec::new());
        for choice in choices {
            if self.apply(&mut state, choice) {
                path.push(choice.clone());
            }
            if self.goal.is_reached(&state) {
                return Some(path);
            }
        }
        None
    }

    /// Applies a choice and counts its effort. Returns whether the choice was possible.
    fn apply(&mut self, state: &mut State, choice: &Choice) -> bool {
        let before = state.world.steps();
        let was_possible = state.apply(choice).is_ok();
        self.effort += CHOICE_EFFORT + state.world.steps() - before;
        was_possible
    }

    /// The choices of one kind that are worth trying.
    fn choices(&self, kind: Kind, state: &State) -> Vec<Choice> {
        let protocol = state.setup.protocol;
        let nodes = state.world.ids().iter().copied();
        let messages = |handling| {
            let flights = state.flights().filter(|(_, flight)| !flight.is_routine);
            flights.map(|(name, _)| Choice::Message(handling, name)).collect()
        };
        let most_calls = if self.goal == Goal::SecondWins { 2 } else { self.start.calls.len() + MAX_CALLS };
        // Only these protocols need partitions and ticks. In the others, delayed messages and timeouts reach the same
        // states.
        let needs_time = matches!(protocol, Protocol::Bully | Protocol::Log | Protocol::Eventual | Protocol::Overlay);
        // Reaching two leaders needs only elections and cut links. Writes and choices on single messages would just
        // slow the search.
        let elects = self.goal == Goal::TwoLeaders;
        match kind {
            Kind::Call if elects => nodes.map(|node| Choice::Call(node, Request::Elect)).collect(),
            Kind::Run if elects => vec![Choice::Run(10)],
            Kind::Restart if elects => {
                nodes.filter(|&it| state.world.host(it).is_none()).map(Choice::Restart).collect()
            }
            _ if elects && kind != Kind::Cut => Vec::new(),
            Kind::Call if state.calls.len() < most_calls => {
                let requests = Request::examples(protocol, state.calls.len());
                nodes.flat_map(|node| requests.iter().map(move |request| Choice::Call(node, request.clone()))).collect()
            }
            Kind::Deliver => messages(Handling::Deliver),
            Kind::Settle if self.goal != Goal::Preempted && !state.world.flights().is_empty() => vec![Choice::Settle],
            _ if self.goal.is_race() => Vec::new(),
            Kind::Drop => messages(Handling::Drop),
            Kind::Delay if needs_time => messages(Handling::Delay),
            Kind::Double => messages(Handling::Double),
            Kind::Interrupt => messages(Handling::Interrupt),
            Kind::Restart => nodes.map(Choice::Restart).collect(),
            Kind::Timeout => state.calls.iter().map(|(node, _)| Choice::Timeout(*node)).collect(),
            Kind::Run if needs_time => vec![Choice::Run(10), Choice::Run(50)],
            Kind::Cut if needs_time && state.world.cuts().is_empty() => nodes.map(|it| Choice::Cut(it, None)).collect(),
            Kind::Cut if needs_time => vec![Choice::Heal],
            _ => Vec::new(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Call,
    Deliver,
    Settle,
    Run,
    Cut,
    Drop,
    Delay,
    Double,
    Interrupt,
    Restart,
    Timeout,
}

/// The kinds of choices, each with its weight in a walk.
const KINDS: [(Kind, usize); 11] = [
    (Kind::Call, 3),
    (Kind::Deliver, 20),
    (Kind::Settle, 1),
    (Kind::Run, 6),
    (Kind::Cut, 3),
    (Kind::Drop, 3),
    (Kind::Delay, 3),
    (Kind::Double, 3),
    (Kind::Interrupt, 1),
    (Kind::Restart, 2),
    (Kind::Timeout, 1),
];
