//! Searches for an order that explains the operations of one object.
//!
//! Wing and Gong's search moves between configurations; a configuration is the set of operations already ordered, and
//! the resulting state. The next operation may be any that began before the earliest end among the remaining ones. The
//! search succeeds when all completed operations are ordered; those of unknown outcome may remain. Lowe's addition is
//! to cache visited configurations. Five more rules keep the search small without missing an order:
//!
//! - *Reads first.* If a possible next operation has the right result, and would change nothing now or later, it is
//!   ordered here: in any order with a different continuation it can be moved to the front.
//! - *Fewer is better.* Of two configurations with the same state and the same completed operations, the one that has
//!   used fewer operations of unknown outcome allows everything that the other allows. So for each it is enough to
//!   cache the minimal sets used.
//! - *One instead of two.* Directly after an operation of unknown outcome, the search does not try another one that
//!   would overwrite its effect ([`Op::makes_two_one`]), because it also tries the order without the first.
//! - *Append only.* While nothing can be removed, the content of a file or a board must be a prefix of what the next
//!   read returns ([`Model::leads_to`]).
//! - *Furthest first.* The queue is ordered by the number of completed operations, most first, and then by the number
//!   of others, fewest first. This finds the order of a valid history quickly, and minimal sets before larger ones.
//!
//! A queue replaces recursion, so that a deep search needs no stack.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use super::Op;
use super::models::{Call, Model};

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

    /// Runs a search with one part in `parts` of the remaining steps.
    pub(super) fn lend<T>(&mut self, parts: u64, use_it: impl FnOnce(&mut Self) -> T) -> T {
        let lent = self.0.div_ceil(parts);
        let mut part = Self(lent);
        let result = use_it(&mut part);
        self.0 -= lent - part.0;
        result
    }

    /// Uses up one step; `None` if none is left.
    fn take(&mut self) -> Option<()> {
        self.0 = self.0.checked_sub(1)?;
        Some(())
    }
}

/// Searches for an order of these calls, given in the order in which they began.
pub(super) fn search<M: Model>(model: &M, calls: &[Call<'_>], budget: &mut Budget) -> SearchResult {
    let mut found = SearchResult::None;
    let finished = ends(model, calls, budget, |_| {
        found = SearchResult::Order;
        false
    });
    if finished || found == SearchResult::Order { found } else { SearchResult::GaveUp }
}

/// Passes the states in which orders of these calls can end to `more`, each at least once, until `more` returns
/// `false`. Returns `false` if that or the budget stopped the search.
pub(super) fn ends<M: Model>(
    model: &M,
    calls: &[Call<'_>],
    budget: &mut Budget,
    mut more: impl FnMut(&M::State) -> bool,
) -> bool {
    let calls = Calls::of(model, calls);
    let mut queue = Queue::default();
    queue.push(Configuration::initial(model.initial()));
    let mut known = Visited::default();
    while let Some(now) = queue.pop() {
        if !known.is_new(&now) {
            continue;
        }
        if now.first == calls.answered.len() && !more(&now.state) {
            return false;
        }
        match calls.after(&now, budget) {
            // The stack takes the last one first: the call with the earliest end.
            Some(after) => after.into_iter().rev().for_each(|configuration| queue.push(configuration)),
            None => return false,
        }
    }
    true
}

/// The calls to order.
struct Calls<'m, 'a, M> {
    model: &'m M,
    answered: Vec<Call<'a>>,
    open: Vec<Call<'a>>,
    /// The answered calls that only read.
    looks: Vec<usize>,
    /// The answered calls that may remove something, and the same for the others.
    takers: Vec<usize>,
    open_takers: Vec<usize>,
}

impl<'m, 'a, M: Model> Calls<'m, 'a, M> {
    fn of(model: &'m M, calls: &[Call<'a>]) -> Self {
        let (answered, open): (Vec<Call<'a>>, Vec<Call<'a>>) =
            calls.iter().copied().partition(|call| call.answer().is_some());
        let places = |calls: &[Call<'a>], is_wanted: fn(&Op) -> bool| {
            (0..calls.len()).filter(|&at| is_wanted(calls[at].op())).collect()
        };
        let (looks, takers) = (places(&answered, Op::is_look), places(&answered, Op::takes_away));
        let open_takers = places(&open, Op::takes_away);
        Self { model, answered, open, looks, takers, open_takers }
    }

    /// The configurations that one more call leads to; `None` if the budget is used up.
    fn after(&self, now: &Configuration<M::State>, budget: &mut Budget) -> Option<Vec<Configuration<M::State>>> {
        let (next, deadline) = now.next(&self.answered);
        let mut after = Vec::with_capacity(next.len());
        for (at, call) in next {
            budget.take()?;
            match self.model.step(&now.state, call) {
                Some(state) if state == now.state && call.never_changes_more() => {
                    return Some(vec![now.with(at, state)]);
                }
                Some(state) => after.push(now.with(at, state)),
                None => {}
            }
        }
        let begun = self.open.iter().enumerate().take_while(|(_, call)| call.invoked().position < deadline);
        for (at, call) in begun {
            let is_moot = now.last_open.is_some_and(|last| call.op().makes_two_one(self.open[last].op()));
            if is_moot || now.has_used(at) {
                continue;
            }
            budget.take()?;
            if let Some(state) = self.model.step(&now.state, call).filter(|state| *state != now.state) {
                after.push(now.with_open(at, state));
            }
        }
        after.retain(|configuration| self.is_hopeful(configuration));
        Some(after)
    }

    /// Whether the next read can still get its answer, as far as the model can tell.
    fn is_hopeful(&self, configuration: &Configuration<M::State>) -> bool {
        let is_left = |at: &usize| !configuration.has(*at);
        let begin = self.looks.partition_point(|&at| at < configuration.first);
        let Some(look) = self.looks[begin..].iter().copied().find(is_left).map(|at| &self.answered[at]) else {
            return true;
        };
        let can_precede = |call: &Call<'_>| call.invoked().position < end_of(look);
        let begin = self.takers.partition_point(|&at| at < configuration.first);
        let mut left = self.takers[begin..].iter().copied().filter(is_left).map(|at| &self.answered[at]);
        let mut open = self.open_takers.iter().filter(|at| !configuration.has_used(**at)).map(|&at| &self.open[at]);
        left.any(can_precede) || open.any(can_precede) || self.model.leads_to(&configuration.state, look)
    }
}

/// The calls ordered so far, and the resulting state.
#[derive(Debug, Clone)]
struct Configuration<S> {
    /// All answered calls before this index are ordered.
    first: usize,
    /// The ordered calls after it, ascending: never more than there are clients.
    ahead: Vec<usize>,
    /// The ordered calls of unknown outcome, ascending.
    used: Vec<usize>,
    /// The last ordered call, if it is one of those.
    last_open: Option<usize>,
    state: S,
}

impl<S: Clone> Configuration<S> {
    const fn initial(state: S) -> Self {
        Self { first: 0, ahead: Vec::new(), used: Vec::new(), last_open: None, state }
    }

    /// Whether an answered call is ordered.
    fn has(&self, at: usize) -> bool {
        at < self.first || self.ahead.binary_search(&at).is_ok()
    }

    /// Whether a call of unknown outcome is ordered.
    fn has_used(&self, at: usize) -> bool {
        self.used.binary_search(&at).is_ok()
    }

    /// The answered calls that may come next, by the time of their end; and the position before which every next call
    /// must have begun.
    fn next<'c, 'a>(&self, answered: &'c [Call<'a>]) -> (Vec<(usize, &'c Call<'a>)>, usize) {
        let mut deadline = usize::MAX;
        let mut next = Vec::new();
        for (at, call) in answered.iter().enumerate().skip(self.first) {
            if call.invoked().position > deadline {
                break;
            }
            if !self.has(at) {
                let end = end_of(call);
                deadline = deadline.min(end);
                next.push((end, at, call));
            }
        }
        next.sort_unstable_by_key(|(end, ..)| *end);
        (next.into_iter().map(|(_, at, call)| (at, call)).collect(), deadline)
    }

    fn with(&self, at: usize, state: S) -> Self {
        let (mut first, mut ahead) = (self.first, self.ahead.clone());
        if at == first {
            // Adds the calls that now follow without a gap.
            first += 1;
            let joining = ahead.iter().zip(first..).take_while(|(ahead, next)| *ahead == next).count();
            ahead.drain(..joining);
            first += joining;
        } else {
            insert(&mut ahead, at);
        }
        Self { first, ahead, used: self.used.clone(), last_open: None, state }
    }

    fn with_open(&self, at: usize, state: S) -> Self {
        let mut used = self.used.clone();
        insert(&mut used, at);
        Self { first: self.first, ahead: self.ahead.clone(), used, last_open: Some(at), state }
    }
}

fn end_of(call: &Call<'_>) -> usize {
    call.returned().map_or(usize::MAX, |(at, _)| at.position)
}

fn insert(sorted: &mut Vec<usize>, number: usize) {
    let place = sorted.partition_point(|&other| other < number);
    sorted.insert(place, number);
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
        let answered = configuration.first + configuration.ahead.len();
        self.0.entry((Reverse(answered), configuration.used.len())).or_default().push(configuration);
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

/// The visited configurations: for each state and set of answered calls, the minimal sets of others.
#[derive(Debug)]
struct Visited<S>(HashMap<(usize, Vec<usize>, S), Vec<Vec<usize>>>);

impl<S> Default for Visited<S> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<S: Clone + Eq + std::hash::Hash> Visited<S> {
    /// Whether no visited configuration allows at least as much; if so, remembers this one.
    fn is_new(&mut self, configuration: &Configuration<S>) -> bool {
        let Configuration { first, ahead, used, state, .. } = configuration;
        let least = self.0.entry((*first, ahead.clone(), state.clone())).or_default();
        if least.iter().any(|less| is_subset(less, used)) {
            return false;
        }
        least.retain(|more| !is_subset(used, more));
        least.push(used.clone());
        true
    }
}

/// Whether one ascending list is a subset of another.
fn is_subset(less: &[usize], more: &[usize]) -> bool {
    let mut more = more.iter();
    less.len() <= more.len() && less.iter().all(|number| more.any(|other| other == number))
}
