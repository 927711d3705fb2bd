//! The interactive simulation behind `synod explore`.
//!
//! A [`Session`] has the same world, protocol structs and invariants as a seeded run. But nothing happens by itself:
//! each [`Choice`] delivers a message, crashes a node or lets time pass. The same choices always give the same run, so
//! a file needs to hold nothing else.
//!
//! ```
//! use synod_sim::Protocol;
//! use synod_sim::manual::{Session, Setup};
//!
//! let mut session = Session::new(Setup::new(Protocol::Paxos, 3)?);
//! session.choose("propose 8000 red".parse()?)?;
//! session.choose("drop 8000 8001 Prepare 1.8000".parse()?)?;
//! assert_eq!(session.view().flights.len(), 1);
//! session.go_to(1)?;
//! assert_eq!(session.view().flights.len(), 2);
//! # Ok::<(), String>(())
//! ```
//!
//! The steps form a tree: another choice after an undo starts a branch, and the old branch is kept. Some steps keep a
//! copy of the world; an undo takes the nearest copy and replays the few choices since.
//!
//! # Caveats
//!
//! After the first violation the run continues, so that the consequences can be seen, but the invariants are no longer
//! checked: their bookkeeping assumes that all of them have held. Liveness is never checked, because a person may delay
//! a message indefinitely.

mod cells;
mod choice;
mod file;
mod narration;
mod search;
mod state;
mod view;

pub use choice::{Choice, Handling, MessageName, Request};
pub use search::{Found, Goal};
use state::State;
use synod_lab::trace::Name;
use synod_protocol::mutants::Mutant;
pub use view::{FlightView, NodeView, StepView, View, ViolationView};

use super::museum::Exhibit;
use super::trace::{Event, Kind};
use super::{MAX_NODES, Options, Protocol};

/// The most steps of a session, in all branches together.
pub(crate) const MAX_STEPS: usize = 20_000;
/// A step stores a copy of the world once replaying from the previous copy would cost this many choices and protocol
/// steps.
const COPY_AFTER: u64 = 32;
/// The maximum number of events stored for one step, and used for one diagram.
const MAX_EVENTS: usize = 400;

/// The cluster with which a run begins.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    protocol: Protocol,
    nodes: u32,
    mistake: Option<&'static Exhibit>,
    /// The run of `synod sim` that [`Choice::Replay`] follows.
    seed: Option<(u64, Options)>,
    has_textbook_election: bool,
}

impl Setup {
    /// Correct nodes, named 8000 and upwards.
    ///
    /// # Errors
    /// The number of nodes is not from 1 to [`MAX_NODES`].
    pub fn new(protocol: Protocol, nodes: u32) -> Result<Self, String> {
        if !(1..=MAX_NODES).contains(&nodes) {
            return Err(format!("a simulated cluster has 1 to {MAX_NODES} nodes, not {nodes}"));
        }
        Ok(Self { protocol, nodes, mistake: None, seed: None, has_textbook_election: false })
    }

    /// Makes all nodes make this mistake, or none.
    ///
    /// # Errors
    /// The mistake belongs to another protocol.
    pub fn with_mistake(self, mistake: Option<&'static Exhibit>) -> Result<Self, String> {
        match mistake.filter(|mistake| mistake.protocol != self.protocol) {
            Some(other) => {
                Err(format!("mistake {} applies to {}, not to {}", other.name, other.protocol, self.protocol))
            }
            None => Ok(Self { mistake, ..self }),
        }
    }

    /// Selects the textbook Bully election, for the tour. A saved run does not record this.
    #[must_use]
    pub const fn with_textbook_election(self) -> Self {
        Self { has_textbook_election: true, ..self }
    }

    fn mutants(&self) -> &'static [Mutant] {
        self.mistake.map_or(&[], |mistake| mistake.mutants)
    }
}

/// A run with all its branches, and the step that is shown.
#[derive(Debug, Clone)]
pub struct Session {
    /// The tree; its root, at index 0, is the beginning.
    steps: Vec<Step>,
    /// The present branch from the root to its end, as indexes into `steps`.
    branch: Vec<usize>,
    /// The position in `branch` that `state` belongs to.
    position: usize,
    state: State,
}

#[derive(Debug, Clone, Default)]
struct Step {
    /// `None` at the root.
    choice: Option<Choice>,
    /// The steps that follow this step, with the most recently taken one last.
    children: Vec<usize>,
    sentence: String,
    effects: Vec<String>,
    events: Vec<Event>,
    is_broken: bool,
    copy: Option<Box<State>>,
    /// The cost of replaying from the last copy: see [`COPY_AFTER`].
    cost: u64,
}

impl Session {
    /// A run in which nothing has happened yet.
    #[must_use]
    pub fn new(setup: Setup) -> Self {
        let state = State::new(setup);
        let root =
            Step { sentence: narration::beginning(&setup), copy: Some(Box::new(state.clone())), ..Step::default() };
        Self { steps: vec![root], branch: vec![0], position: 0, state }
    }

    /// Applies a choice at the current step. If the same choice was made here before, re-enters its existing branch.
    ///
    /// # Errors
    /// The choice is not possible now, or the session has `MAX_STEPS`; nothing has changed.
    pub fn choose(&mut self, choice: Choice) -> Result<(), String> {
        let here = self.branch[self.position];
        let known = self.steps[here].children.iter().find(|&&child| self.steps[child].choice.as_ref() == Some(&choice));
        let next = match known {
            Some(&child) => child,
            None => self.add_step(choice)?,
        };
        self.steps[here].children.retain(|&child| child != next);
        self.steps[here].children.push(next);
        self.branch.truncate(self.position + 1);
        self.branch.extend(std::iter::successors(Some(next), |&step| self.steps[step].children.last().copied()));
        self.go_to(self.position + 1)
    }

    fn add_step(&mut self, choice: Choice) -> Result<usize, String> {
        if self.steps.len() > MAX_STEPS {
            return Err(format!("a session has at most {MAX_STEPS} steps; start a new run"));
        }
        let (before, mut state) = (&self.steps[self.branch[self.position]], self.state.clone());
        let mut events = state.apply(&choice)?;
        events.drain(..events.len().saturating_sub(MAX_EVENTS));
        narration::name_clients(&choice, &mut events);
        if events.iter().any(|event| event.is_a(Kind::Tell, Name::Answered)) {
            state.world.check_history();
        }
        let is_broken = state.world.broken().is_some();
        let cost = before.cost + 1 + state.world.steps().saturating_sub(self.state.world.steps());
        let copies = cost >= COPY_AFTER || is_broken != before.is_broken || matches!(choice, Choice::Replay(_));
        self.steps.push(Step {
            sentence: narration::sentence(&self.state, &choice),
            effects: narration::effects(&self.state, &state, &choice, &events),
            choice: Some(choice),
            children: Vec::new(),
            events,
            is_broken,
            copy: copies.then(|| Box::new(state)),
            cost: if copies { 0 } else { cost },
        });
        Ok(self.steps.len() - 1)
    }

    /// Undoes or redoes steps: shows the cluster after this many steps of the present branch.
    ///
    /// # Errors
    /// The branch is shorter.
    pub fn go_to(&mut self, position: usize) -> Result<(), String> {
        if position >= self.branch.len() {
            return Err(format!("this branch has {} steps, not {position}", self.branch.len() - 1));
        }
        let copy = (0..=position).rev().find_map(|at| Some((at, self.steps[self.branch[at]].copy.as_deref()?)));
        if let Some((at, copy)) = copy.filter(|(at, _)| !(*at..=position).contains(&self.position)) {
            (self.position, self.state) = (at, copy.clone());
        }
        while self.position < position {
            self.position += 1;
            if let Some(choice) = &self.steps[self.branch[self.position]].choice {
                self.state.apply(choice)?;
            }
        }
        Ok(())
    }

    /// The cluster with which the run began.
    #[must_use]
    pub(crate) const fn setup(&self) -> Setup {
        self.state.setup
    }

    /// The choices that lead to the present step.
    #[must_use]
    pub fn choices(&self) -> Vec<Choice> {
        self.past().filter_map(|step| step.choice.clone()).collect()
    }

    /// Replays the current branch to its end with a different mistake, or with none. Also returns how many choices were
    /// skipped because the messages that they name are no longer sent.
    ///
    /// # Errors
    /// The mistake belongs to another protocol.
    pub fn with_mistake(&self, mistake: Option<&'static Exhibit>) -> Result<(Self, usize), String> {
        let mut other = Self::new(self.setup().with_mistake(mistake)?);
        let choices = self.branch.iter().filter_map(|&step| self.steps[step].choice.clone());
        let left_out = choices.filter_map(|choice| other.choose(choice).err()).count();
        Ok((other, left_out))
    }

    /// The steps from the root to the present one.
    fn past(&self) -> impl DoubleEndedIterator<Item = &Step> {
        self.branch[..=self.position].iter().map(|&step| &self.steps[step])
    }
}
