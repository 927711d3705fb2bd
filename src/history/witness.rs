//! Explains why a history is invalid with as few operations as possible.
//!
//! First it finds the shortest invalid prefix: the result that ends it, the *culprit*, makes every order impossible.
//! Then it tries to ignore the outcome of every other operation: reads are dropped, and operations that may have
//! changed the object may take effect at any time after they began, or never. If there is still no order, the operation
//! is irrelevant to the contradiction. The remaining operations are the counterexample ([`Witness`]): they contradict
//! each other, whatever the rest did. When the budget is used up, shrinking stops with the operations that remain.

use std::collections::BTreeSet;
use std::fmt;

use super::models::{Call, Model};
use super::observed::Observed;
use super::search::{Budget, SearchResult, final_states, search};
use super::{Answer, Object, Op, Operation};

/// Operations of one object that no order explains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Witness {
    /// The object.
    pub object: Object,
    /// How many operations the object has.
    pub of: usize,
    /// The operations whose times and results contradict each other, in the order in which they began.
    pub operations: Vec<Operation>,
    /// The writes of the values in those results; their own completion and result are irrelevant.
    pub sources: Vec<Operation>,
    /// The operation whose answer made the history invalid; it is also in `operations`.
    pub culprit: Operation,
    /// Whether no client had written the text that the culprit's answer shows.
    pub is_unwritten: bool,
    /// The possible states of the object when the culprit took effect, formatted.
    pub instead: BTreeSet<String>,
    /// Whether `instead` is complete.
    pub is_all: bool,
    /// The description of a dependency cycle, if that is the contradiction. Then no single operation is at fault.
    pub circle: Option<String>,
}

/// How many possible states are listed.
const MAX_STATES: usize = 4;

/// How many operations can be prepared for a search at the cost of one step.
const OPERATIONS_PER_STEP: usize = 16;

/// In a history of more operations than this, shrinking first tries the [`RECENT_OPERATIONS`] before the culprit.
const LONG_HISTORY: usize = 500;
const RECENT_OPERATIONS: usize = 32;

/// Builds the counterexample for operations that have no valid order, which implies that at least one has completed.
/// The history is known to be valid before the position `progress`.
pub(super) fn of<M: Model>(
    model: &M,
    object: &Object,
    operations: &[Operation],
    progress: usize,
    mut budget: Budget,
) -> Witness {
    let culprit = find_culprit(model, operations, progress, &mut budget);
    let mut lines = prefix(operations, culprit);
    let (instead, is_all) = budget.with_share(4, |part| possible_states(model, &lines, culprit, part));
    shrink(model, &mut lines, culprit, &mut budget);
    let (kept, others): (Vec<Line<'_>>, Vec<Line<'_>>) = lines.iter().partition(|line| line.counts);
    let observed = Observed::in_results(kept.iter().filter_map(|line| line.operation.answer()));
    let is_source = |line: &&Line<'_>| observed.has_source(&line.operation.op);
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
    /// Whether the operation's end and result are used; if not, its outcome is treated as unknown.
    counts: bool,
}

impl<'a> Line<'a> {
    /// The call for the search; `None` for a read without an answer.
    fn call(&self) -> Option<Call<'a>> {
        if self.counts {
            return Some(Call::of(self.operation));
        }
        (!self.only_reads()).then(|| Call::unheard(self.operation))
    }

    fn only_reads(&self) -> bool {
        self.operation.op.is_read() || self.operation.answer().is_some_and(Answer::is_refusal)
    }
}

fn calls_of<'a>(lines: &[Line<'a>]) -> Vec<Call<'a>> {
    lines.iter().filter_map(Line::call).collect()
}

/// The history as it stood when `last` completed. Operations that began later are omitted, and those still running
/// count as having an unknown outcome.
fn prefix<'a>(operations: &'a [Operation], last: &Operation) -> Vec<Line<'a>> {
    let end = last.ended().position;
    let begun = operations.iter().filter(|operation| operation.invoked.position < end);
    begun.map(|operation| Line { operation, counts: operation.ended().position <= end }).collect()
}

/// Finds the operation whose result ends the shortest invalid prefix. If the budget runs out, it may return the end of
/// a longer invalid prefix.
fn find_culprit<'a, M: Model>(
    model: &M,
    operations: &'a [Operation],
    progress: usize,
    budget: &mut Budget,
) -> &'a Operation {
    let mut answered: Vec<&Operation> = operations.iter().filter(|operation| operation.returned.is_some()).collect();
    answered.sort_unstable_by_key(|operation| operation.ended().position);
    // Every prefix of a valid history is valid, so an exponential search works. The first candidate, where the search for an
    // order got stuck, is nearly always the culprit, so it gets more of the budget.
    let (mut valid, mut invalid) =
        (answered.partition_point(|operation| operation.ended().position < progress), answered.len() - 1);
    let mut stride = 0;
    while valid < invalid {
        let middle = usize::midpoint(valid, invalid).min(valid + stride);
        let parts = if stride == 0 { 2 } else { 8 };
        match is_impossible(model, &prefix(operations, answered[middle]), parts, budget) {
            true => invalid = middle,
            false => (valid, stride) = (middle + 1, answered.len().min(2 * stride + 1)),
        }
    }
    answered[invalid]
}

/// Shrinks the counterexample by ignoring the outcomes of as many operations as possible. It tries half of them at
/// once, and then ever smaller groups. Reads are dropped before writes, because writes make the report easier to
/// understand.
fn shrink<M: Model>(model: &M, lines: &mut [Line<'_>], culprit: &Operation, budget: &mut Budget) {
    let counting: Vec<usize> =
        (0..lines.len()).filter(|&at| lines[at].counts && lines[at].operation != culprit).collect();
    let count_only = |lines: &mut [Line<'_>], kept: &[usize]| {
        counting.iter().for_each(|&at| lines[at].counts = false);
        kept.iter().for_each(|&at| lines[at].counts = true);
    };
    let (mut needed, mut chunk) = (counting.clone(), lines.len());
    if counting.len() > LONG_HISTORY {
        // Most contradictions involve only recent operations, and the writes of what the culprit observed.
        let observed = Observed::in_results(culprit.answer());
        let (old, recent) = counting.split_at(counting.len() - RECENT_OPERATIONS);
        let sources = old.iter().filter(|&&at| observed.has_source(&lines[at].operation.op));
        let suspects: Vec<usize> = sources.chain(recent).copied().collect();
        count_only(lines, &suspects);
        if is_impossible(model, lines, 8, budget) {
            chunk = suspects.len();
            needed = suspects;
        }
    }
    needed.sort_by_key(|&at| !lines[at].only_reads());
    _ = synod_base::shrink::shrink(needed.clone(), chunk, &mut |kept| {
        if budget.left() == 0 {
            // An empty list ends the shrinking; `needed` has the result.
            return Some(Vec::new());
        }
        count_only(lines, &kept);
        if !is_impossible(model, lines, 8, budget) {
            return None;
        }
        needed.clone_from(&kept);
        Some(kept)
    });
    count_only(lines, &needed);
}

/// Whether there is certainly no valid order. The search may use only `1 / parts` of the remaining budget, so that one
/// hard search does not exhaust it.
fn is_impossible<M: Model>(model: &M, lines: &[Line<'_>], parts: u64, budget: &mut Budget) -> bool {
    budget.take(lines.len() / OPERATIONS_PER_STEP).is_some()
        && budget.with_share(parts, |part| search(model, &calls_of(lines), part)) == SearchResult::None
}

/// The states that the object can have had when the culprit took effect, ignoring its answer; and whether the list is
/// complete.
fn possible_states<M: Model>(
    model: &M,
    lines: &[Line<'_>],
    culprit: &Operation,
    budget: &mut Budget,
) -> (BTreeSet<String>, bool) {
    let mut seen = BTreeSet::new();
    let is_all = final_states(&Marking { model, culprit }, &calls_of(lines), budget, |state| {
        seen.extend(state.mark.clone());
        seen.len() <= MAX_STATES
    });
    let is_all = is_all && seen.len() <= MAX_STATES;
    (seen.into_iter().take(MAX_STATES).collect(), is_all)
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

    fn leads_to(&self, Marked { state, .. }: &Self::State, read: &Call<'_>) -> bool {
        read.operation() == self.culprit || self.model.leads_to(state, read)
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
            writeln!(f, "  {}", truncate(&operation.to_string()))?;
        }
        if !sources.is_empty() {
            writeln!(f, "Writes of the observed values (their completion times are irrelevant):")?;
        }
        for operation in sources {
            writeln!(f, "  {}", truncate(&operation.to_string()))?;
        }
        if let Some(circle) = &self.circle {
            return write!(f, "Why: {}.", truncate(circle));
        }
        let answer = culprit.answer().map(ToString::to_string).unwrap_or_default();
        let answer = truncate(&answer);
        write!(f, "Why: process {} cannot have received '{answer}' from {}.", culprit.process, culprit.op)?;
        if self.is_unwritten {
            write!(f, " No client had requested that write before.")?;
        }
        self.write_possible_states(f)
    }
}

impl Witness {
    fn write_possible_states(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut states: Vec<&str> = self.instead.iter().map(String::as_str).collect();
        if !self.is_all {
            states.push("or another state");
        }
        match &states[..] {
            [] => write!(f, " Other operations observed its effect at a time when it cannot have had this result."),
            ["or another state"] => Ok(()),
            [only] => write!(f, " In every order of the other operations, at that time {}.", truncate(only)),
            [first, rest @ ..] => {
                write!(f, " Depending on the order of the other operations, at that time {}", truncate(first))?;
                rest.iter().try_for_each(|state| write!(f, "; {}", truncate(state)))?;
                write!(f, ".")
            }
        }
    }
}

/// Truncates a long string for the report.
fn truncate(text: &str) -> String {
    const MAX_CHARS: usize = 400;
    match text.char_indices().nth(MAX_CHARS) {
        Some((at, _)) => format!("{} ...", text.get(..at).unwrap_or(text)),
        None => text.to_owned(),
    }
}
