//! Explains why a history is invalid with as few operations as possible.
//!
//! First it finds the shortest invalid prefix: the result that ends it, the *culprit*, makes every order impossible.
//! Then it tries to ignore the outcome of every other operation: reads are dropped, and operations that may have
//! changed the object may take effect at any time after they began, or never. If there is still no order, the operation
//! is irrelevant to the contradiction. The remaining operations are the counterexample ([`Witness`]): they contradict
//! each other, whatever the rest did.

use std::collections::BTreeSet;
use std::fmt;

use super::models::{Call, Model};
use super::search::{Budget, SearchResult, ends, search};
use super::{Answer, Object, Op, Operation};

/// Operations of one object that no order explains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    /// The object.
    pub object: Object,
    /// How many operations the object has.
    pub of: usize,
    /// The operations whose times and answers contradict each other, in the order in which they began.
    pub operations: Vec<Operation>,
    /// The operations that wrote what one of those answers shows, but whose own end and answer are irrelevant.
    pub sources: Vec<Operation>,
    /// The operation whose answer made the history invalid; it is also in `operations`.
    pub culprit: Operation,
    /// Whether no client had written the text that the culprit's answer shows.
    pub is_unwritten: bool,
    /// The possible states of the object when the culprit took effect, as texts.
    pub instead: BTreeSet<String>,
    /// Whether `instead` is complete.
    pub is_all: bool,
    /// Why each operation must have come before the next, if that leads in a circle. Then it is no matter of the culprit alone.
    pub circle: Option<String>,
}

/// How many possible states are listed.
const MAX_INSTEAD: usize = 4;

/// Builds the witness for operations that no order explains; so at least one of them has an answer.
pub(super) fn of<M: Model>(model: &M, object: &Object, operations: &[Operation], mut budget: Budget) -> Witness {
    let culprit = first_too_many(model, operations, &mut budget);
    let end = end_of(culprit);
    // Operations that began later are left out, and those that ended later had no answer then.
    let begun = operations.iter().filter(|operation| operation.invoked.position < end);
    let mut lines: Vec<Line<'_>> =
        begun.map(|operation| Line { operation, counts: end_of(operation) <= end }).collect();
    let (instead, is_all) = budget.lend(4, |part| possibilities(model, &lines, culprit, part));
    shrink(model, &mut lines, culprit, &mut budget);
    let (kept, others): (Vec<Line<'_>>, Vec<Line<'_>>) = lines.iter().partition(|line| line.counts);
    let is_shown =
        |text: &str| kept.iter().any(|line| line.operation.answer().is_some_and(|answer| answer.shows(text)));
    let is_source = |line: &&Line<'_>| line.operation.op.texts().into_iter().any(is_shown);
    let owned = |line: &Line<'_>| line.operation.clone();
    Witness {
        object: object.clone(),
        of: operations.iter().filter(|operation| !matches!(operation.op, Op::EndSession { .. })).count(),
        operations: kept.iter().map(owned).collect(),
        sources: others.iter().filter(is_source).map(owned).collect(),
        culprit: culprit.clone(),
        is_unwritten: culprit
            .answer()
            .and_then(Answer::value)
            .is_some_and(|value| !lines.iter().any(|line| line.operation.op.texts().contains(&value))),
        instead,
        is_all,
        circle: None,
    }
}

/// An operation during shrinking.
#[derive(Debug, Clone, Copy)]
struct Line<'a> {
    operation: &'a Operation,
    /// Whether its end and answer count; if not, its outcome is treated as unknown.
    counts: bool,
}

impl<'a> Line<'a> {
    /// The call for the search; `None` for a read without an answer.
    fn call(&self) -> Option<Call<'a>> {
        if self.counts {
            return Some(Call::of(self.operation));
        }
        (!self.only_looks()).then(|| Call::unheard(self.operation))
    }

    fn only_looks(&self) -> bool {
        self.operation.op.is_look() || self.operation.answer().is_some_and(Answer::is_refusal)
    }
}

fn calls_of<'a>(lines: &[Line<'a>]) -> Vec<Call<'a>> {
    lines.iter().filter_map(Line::call).collect()
}

fn end_of(operation: &Operation) -> usize {
    operation.returned.as_ref().map_or(usize::MAX, |(at, _)| at.position)
}

/// The operation whose answer ends the shortest invalid prefix. If the budget runs out, it may be a later one.
fn first_too_many<'a, M: Model>(model: &M, operations: &'a [Operation], budget: &mut Budget) -> &'a Operation {
    let mut answered: Vec<&Operation> = operations.iter().filter(|operation| operation.returned.is_some()).collect();
    answered.sort_unstable_by_key(|operation| end_of(operation));
    // Every prefix of a valid history is valid, so bisection works.
    let (mut valid, mut invalid) = (0, answered.len() - 1);
    while valid < invalid {
        let middle = usize::midpoint(valid, invalid);
        let end = end_of(answered[middle]);
        let begun = operations.iter().filter(|operation| operation.invoked.position < end);
        let lines: Vec<Line<'_>> =
            begun.map(|operation| Line { operation, counts: end_of(operation) <= end }).collect();
        match is_impossible(model, &lines, budget) {
            true => invalid = middle,
            false => valid = middle + 1,
        }
    }
    answered[invalid]
}

/// Ignores the outcome of as many operations as possible: first of half of them at a time, then of ever fewer. It
/// ignores reads before writes, because writes explain more.
fn shrink<M: Model>(model: &M, lines: &mut [Line<'_>], culprit: &Operation, budget: &mut Budget) {
    let mut counting: Vec<usize> =
        (0..lines.len()).filter(|&at| lines[at].counts && lines[at].operation != culprit).collect();
    counting.sort_by_key(|&at| !lines[at].only_looks());
    let count_only = |lines: &mut [Line<'_>], kept: &[usize]| {
        counting.iter().for_each(|&at| lines[at].counts = false);
        kept.iter().for_each(|&at| lines[at].counts = true);
    };
    let needed = synod_base::shrink::shrink(counting.clone(), lines.len(), &mut |kept| {
        count_only(lines, &kept);
        is_impossible(model, lines, budget).then_some(kept)
    });
    count_only(lines, &needed);
}

/// Whether there is certainly no order. A single search may use only part of the remaining budget, so that a hard one
/// does not use up all of it.
fn is_impossible<M: Model>(model: &M, lines: &[Line<'_>], budget: &mut Budget) -> bool {
    budget.lend(8, |part| search(model, &calls_of(lines), part)) == SearchResult::None
}

/// The states that the object can have had when the culprit took effect, ignoring its answer; and whether the list is
/// complete.
fn possibilities<M: Model>(
    model: &M,
    lines: &[Line<'_>],
    culprit: &Operation,
    budget: &mut Budget,
) -> (BTreeSet<String>, bool) {
    let mut seen = BTreeSet::new();
    let is_all = ends(&Marking { model, culprit }, &calls_of(lines), budget, |state| {
        seen.extend(state.mark.clone());
        seen.len() <= MAX_INSTEAD
    });
    let is_all = is_all && seen.len() <= MAX_INSTEAD;
    (seen.into_iter().take(MAX_INSTEAD).collect(), is_all)
}

/// A model that accepts any answer of the culprit, and records the object's state before it.
struct Marking<'a, M> {
    model: &'a M,
    culprit: &'a Operation,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Marked<S> {
    state: S,
    mark: Option<String>,
}

impl<M: Model> Model for Marking<'_, M> {
    type State = Marked<M::State>;

    fn initial(&self) -> Self::State {
        Marked { state: self.model.initial(), mark: None }
    }

    fn step(&self, Marked { state, mark }: &Self::State, call: &Call<'_>) -> Option<Self::State> {
        if !self.model.is_in_time(state, call) {
            return None;
        }
        if call.operation() != self.culprit {
            return Some(Marked { state: self.model.step(state, call)?, mark: mark.clone() });
        }
        let after = self.model.step(state, &Call::unheard(self.culprit)).unwrap_or_else(|| state.clone());
        Some(Marked { state: after, mark: Some(state.to_string()) })
    }

    fn leads_to(&self, Marked { state, .. }: &Self::State, look: &Call<'_>) -> bool {
        look.operation() == self.culprit || self.model.leads_to(state, look)
    }
}

impl<S: fmt::Display> fmt::Display for Marked<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { object, of, operations, sources, culprit, .. } = self;
        writeln!(f, "{object}: not linearizable. Counterexample, {} of {of} operations:", operations.len())?;
        for operation in operations {
            writeln!(f, "  {}", shortened(&operation.to_string()))?;
        }
        if !sources.is_empty() {
            writeln!(f, "Writes of the observed values (their completion times are irrelevant):")?;
        }
        for operation in sources {
            writeln!(f, "  {}", shortened(&operation.to_string()))?;
        }
        if let Some(circle) = &self.circle {
            return write!(f, "Why: {}.", shortened(circle));
        }
        let answer = culprit.answer().map(ToString::to_string).unwrap_or_default();
        let answer = shortened(&answer);
        write!(f, "Why: process {} cannot have received '{answer}' from {}.", culprit.process, culprit.op)?;
        if self.is_unwritten {
            write!(f, " No client had requested that write before.")?;
        }
        self.tell_possibilities(f)
    }
}

impl Witness {
    fn tell_possibilities(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut states: Vec<&str> = self.instead.iter().map(String::as_str).collect();
        if !self.is_all {
            states.push("or another state");
        }
        match &states[..] {
            [] => write!(f, " Other operations observed its effect at a time when it cannot have had this result."),
            ["or another state"] => Ok(()),
            [only] => write!(f, " In every order of the other operations, at that time {}.", shortened(only)),
            [first, rest @ ..] => {
                write!(f, " Depending on the order of the other operations, at that time {}", shortened(first))?;
                rest.iter().try_for_each(|state| write!(f, "; {}", shortened(state)))?;
                write!(f, ".")
            }
        }
    }
}

/// Shortens a long text for the report.
fn shortened(text: &str) -> String {
    const MAX_CHARS: usize = 400;
    match text.char_indices().nth(MAX_CHARS) {
        Some((at, _)) => format!("{} ...", text.get(..at).unwrap_or(text)),
        None => text.to_owned(),
    }
}
