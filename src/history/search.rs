//! Searches for an order that explains the operations of one object.
//!
//! Wing and Gong's search moves between configurations; a configuration is the set of operations already ordered, and
//! the resulting state. The next operation may be any that began before the earliest end among the remaining ones. The
//! search succeeds when all completed operations are ordered; those of unknown outcome may remain. Lowe's addition is
//! to cache visited configurations. Six more rules keep the search small without missing an order:
//!
//! - *Reads first.* If a possible next operation has the right result, and would change nothing now or later, it is
//!   ordered here: in any order with a different continuation it can be moved to the front.
//! - *Fewer is better.* Of two configurations with the same state and the same completed operations, the one that has
//!   used fewer operations of unknown outcome allows everything that the other allows. So for each it is enough to
//!   cache the minimal sets used.
//! - *One instead of two.* Directly after an operation of unknown outcome, the search does not try another one that
//!   would overwrite its effect ([`Op::collapses_with`]), because it also tries the order without the first.
//! - *Symmetry.* Writes of unknown outcome whose values no call observes are interchangeable ([`WriteClass`]), so the
//!   search tries only the earliest unused one of each class.
//! - *Append only.* While nothing can be removed, the content of a file or a board must be a prefix of what the next
//!   read returns ([`Model::leads_to`]).
//! - *Furthest first.* The queue is ordered by the number of completed operations, most first, and then by the number
//!   of others, fewest first. This finds the order of a valid history quickly, and minimal sets before larger ones.
//!
//! The search uses a queue instead of recursion, so long histories cannot overflow the stack. Besides model steps, the
//! budget also covers any other work that grows with the history.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use super::Op;
use super::index_set::IndexSet;
use super::models::{Call, Model};
use super::observed::{Observed, WriteClass};

/// How many skipped calls, or comparisons of two sets, cost one step.
const COMPARISONS_PER_STEP: usize = 256;

/// The result of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// There is an order.
    Order,
    /// There is no order.
    None,
    /// The budget was used up first.
    GaveUp,
}

/// A number of model steps, shared by consecutive searches.
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget(u64);

impl Budget {
    pub(super) const fn new(steps: u64) -> Self {
        Self(steps)
    }

    pub(super) const fn left(self) -> u64 {
        self.0
    }

    /// Runs a search that may use `1 / parts` of the remaining steps.
    pub(super) fn with_share<T>(&mut self, parts: u64, use_it: impl FnOnce(&mut Self) -> T) -> T {
        let lent = self.0.div_ceil(parts);
        let mut part = Self(lent);
        let result = use_it(&mut part);
        self.0 -= lent - part.0;
        result
    }

    /// Deducts `steps` from the budget. If fewer are left, empties the budget and returns `None`.
    pub(super) fn take(&mut self, steps: usize) -> Option<()> {
        let left = self.0.checked_sub(steps as u64);
        self.0 = left.unwrap_or(0);
        left.map(drop)
    }
}

/// Searches for an order of these calls, given in the order in which they began.
pub(super) fn search<M: Model>(model: &M, calls: &[Call<'_>], budget: &mut Budget) -> SearchResult {
    search_with_progress(model, calls, budget).0
}

/// Like [`search`], and also returns a position up to which the history is valid: some order explains all earlier
/// results.
pub(super) fn search_with_progress<M: Model>(
    model: &M,
    calls: &[Call<'_>],
    budget: &mut Budget,
) -> (SearchResult, usize) {
    let observed = Observed::by_calls(calls);
    Calls::of(model, calls, |op| observed.class_of(op)).explore(budget, |_| false)
}

/// Calls `more` with every final state that an order of these calls can reach, possibly repeatedly, until `more`
/// returns `false`. Returns `false` if `more` or the budget stopped the search.
pub(super) fn final_states<M: Model>(
    model: &M,
    calls: &[Call<'_>],
    budget: &mut Budget,
    more: impl FnMut(&M::State) -> bool,
) -> bool {
    // The caller observes every value, so no writes are interchangeable.
    Calls::of(model, calls, |_| None).explore(budget, more).0 == SearchResult::None
}

/// The calls to order. All lists of indices are ascending.
struct Calls<'m, 'a, M> {
    model: &'m M,
    answered: Vec<Call<'a>>,
    open: Vec<Call<'a>>,
    /// The calls of unknown outcome: the interchangeable ones by class, and all others in `distinct`.
    classes: Vec<Vec<usize>>,
    distinct: Vec<usize>,
    /// The answered calls that only read.
    reads: Vec<usize>,
    /// The calls that may remove content: the completed ones, and those of unknown outcome.
    removals: Vec<usize>,
    open_removals: Vec<usize>,
}

impl<'m, 'a, M: Model> Calls<'m, 'a, M> {
    fn of(model: &'m M, calls: &[Call<'a>], class_of: impl Fn(&'a Op) -> Option<WriteClass<'a>>) -> Self {
        let (answered, open): (Vec<Call<'a>>, Vec<Call<'a>>) =
            calls.iter().copied().partition(|call| call.answer().is_some());
        let indices = |calls: &[Call<'a>], is_wanted: fn(&Op) -> bool| {
            (0..calls.len()).filter(|&at| is_wanted(calls[at].op())).collect()
        };
        let (reads, removals) = (indices(&answered, Op::is_read), indices(&answered, Op::removes_content));
        let open_removals = indices(&open, Op::removes_content);
        let mut classes: BTreeMap<Option<WriteClass<'a>>, Vec<usize>> = BTreeMap::new();
        for (at, call) in open.iter().enumerate() {
            classes.entry(class_of(call.op())).or_default().push(at);
        }
        let distinct = classes.remove(&None).unwrap_or_default();
        let classes = classes.into_values().collect();
        Self { model, answered, open, classes, distinct, reads, removals, open_removals }
    }

    /// Visits configurations until `more` returns `false` for the final state of a complete order. Also returns the
    /// furthest history position that the search reached.
    fn explore(&self, budget: &mut Budget, mut more: impl FnMut(&M::State) -> bool) -> (SearchResult, usize) {
        let mut queue = Queue::default();
        queue.push(Configuration::initial(self.model.initial()));
        let (mut known, mut progress) = (Visited::default(), 0);
        while let Some(now) = queue.pop() {
            match known.is_new(&now, budget) {
                Some(true) => {}
                Some(false) => continue,
                None => return (SearchResult::GaveUp, progress),
            }
            let (next, deadline) = now.next(&self.answered);
            progress = progress.max(deadline);
            if next.is_empty() && !more(&now.state) {
                return (SearchResult::Order, progress);
            }
            let Some(after) = self.successors(&now, &next, deadline, budget) else {
                return (SearchResult::GaveUp, progress);
            };
            // Push in reverse, so that the call with the earliest completion is popped first.
            after.into_iter().rev().for_each(|configuration| queue.push(configuration));
        }
        (SearchResult::None, progress)
    }

    /// The configurations that one more call leads to; `None` if the budget is used up.
    fn successors(
        &self,
        now: &Configuration<M::State>,
        next: &[usize],
        deadline: usize,
        budget: &mut Budget,
    ) -> Option<Vec<Configuration<M::State>>> {
        let mut after = Vec::with_capacity(next.len());
        let mut skipped = next.len() + self.classes.len();
        for &at in next {
            budget.take(1)?;
            let call = &self.answered[at];
            match self.model.step(&now.state, call) {
                Some(state) if state == now.state && call.is_always_noop() => {
                    budget.take(next.len() / COMPARISONS_PER_STEP)?;
                    return Some(vec![now.with(at, state)]);
                }
                Some(state) => after.push(now.with(at, state)),
                None => {}
            }
        }
        let has_begun = |at: &usize| self.open[*at].invoked().position < deadline;
        let earliest = self.classes.iter().filter_map(|class| now.used.missing_of(class).next()).filter(has_begun);
        for at in now.used.missing_of(&self.distinct).take_while(has_begun).chain(earliest) {
            let call = &self.open[at];
            if now.last_open.is_some_and(|last| call.op().collapses_with(self.open[last].op())) {
                skipped += 1;
                continue;
            }
            budget.take(1)?;
            if let Some(state) = self.model.step(&now.state, call).filter(|state| *state != now.state) {
                after.push(now.with_open(at, state));
            }
        }
        budget.take(skipped / COMPARISONS_PER_STEP)?;
        after.retain(|configuration| self.can_satisfy_next_read(configuration));
        Some(after)
    }

    /// Whether the next read can still get its answer, as far as the model can tell.
    fn can_satisfy_next_read(&self, Configuration { ordered, used, state, .. }: &Configuration<M::State>) -> bool {
        let Some(read) = ordered.missing_of(&self.reads).next().map(|at| &self.answered[at]) else {
            return true;
        };
        let can_precede = |call: &Call<'_>| call.invoked().position < end_of(read);
        // Only the earliest remaining removal is checked: if it cannot precede the read, no later one can.
        ordered.missing_of(&self.removals).next().is_some_and(|at| can_precede(&self.answered[at]))
            || used.missing_of(&self.open_removals).next().is_some_and(|at| can_precede(&self.open[at]))
            || self.model.leads_to(state, read)
    }
}

/// The calls ordered so far, and the resulting state.
#[derive(Debug, Clone)]
struct Configuration<S> {
    /// The ordered calls that have an answer.
    ordered: IndexSet,
    /// The ordered calls of unknown outcome.
    used: IndexSet,
    /// The last ordered call, if its outcome is unknown.
    last_open: Option<usize>,
    state: S,
}

impl<S: Clone> Configuration<S> {
    fn initial(state: S) -> Self {
        Self { ordered: IndexSet::default(), used: IndexSet::default(), last_open: None, state }
    }

    /// The completed calls that may be ordered next, sorted by their end; and the deadline: the event position before
    /// which the next call must have begun.
    fn next(&self, answered: &[Call<'_>]) -> (Vec<usize>, usize) {
        let mut deadline = usize::MAX;
        let mut next = Vec::new();
        for at in self.ordered.missing_below(answered.len()) {
            if answered[at].invoked().position > deadline {
                break;
            }
            deadline = deadline.min(end_of(&answered[at]));
            next.push(at);
        }
        next.sort_unstable_by_key(|&at| end_of(&answered[at]));
        (next, deadline)
    }

    fn with(&self, at: usize, state: S) -> Self {
        Self { ordered: self.ordered.with(at), used: self.used.clone(), last_open: None, state }
    }

    fn with_open(&self, at: usize, state: S) -> Self {
        Self { ordered: self.ordered.clone(), used: self.used.with(at), last_open: Some(at), state }
    }
}

fn end_of(call: &Call<'_>) -> usize {
    call.returned().map_or(usize::MAX, |(at, _)| at.position)
}

/// The configurations still to visit.
#[derive(Debug)]
struct Queue<S>(BTreeMap<(Reverse<usize>, usize), Vec<Configuration<S>>>);

impl<S> Default for Queue<S> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<S> Queue<S> {
    fn push(&mut self, configuration: Configuration<S>) {
        let priority = (Reverse(configuration.ordered.count()), configuration.used.count());
        self.0.entry(priority).or_default().push(configuration);
    }

    fn pop(&mut self) -> Option<Configuration<S>> {
        let mut entry = self.0.first_entry()?;
        let configuration = entry.get_mut().pop();
        if entry.get().is_empty() {
            entry.remove();
        }
        configuration
    }
}

/// The visited configurations: for each state and set of completed calls, the minimal sets of calls of unknown outcome.
#[derive(Debug)]
struct Visited<S>(HashMap<(IndexSet, S), Vec<IndexSet>>);

impl<S> Default for Visited<S> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<S: Clone + Eq + std::hash::Hash> Visited<S> {
    /// Records the configuration unless a visited one subsumes it, and returns whether it is new. `None` if the budget
    /// is used up.
    fn is_new(&mut self, configuration: &Configuration<S>, budget: &mut Budget) -> Option<bool> {
        let Configuration { ordered, used, state, .. } = configuration;
        let least = self.0.entry((ordered.clone(), state.clone())).or_default();
        budget.take(least.len() / COMPARISONS_PER_STEP)?;
        if least.iter().any(|less| less.is_subset(used)) {
            return Some(false);
        }
        least.retain(|more| !used.is_subset(more));
        least.push(used.clone());
        Some(true)
    }
}
