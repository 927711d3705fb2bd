//! A coverage-guided search. It records runs that reach new abstract states, and starts new runs that branch off at
//! those states.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use super::coverage::conditions;
use super::swarm::Dice;
use super::{Branch, Case, Report};

/// The runs in one batch. They are independent, so the results do not depend on the number of threads.
const ROUND: usize = 64;
/// One in this many seeds branches from a kept run.
const BRANCH_SHARE: u64 = 3;
/// How many branch points are kept.
const KEPT: usize = 4096;
/// A branch starts at the rarest state among this many random candidates.
const TOURNAMENT: usize = 4;

/// The state of a search.
#[derive(Debug)]
pub struct Campaign {
    seeds: Range<u64>,
    /// The number of runs that have reached each abstract state.
    states: BTreeMap<u64, u64>,
    /// The branch points: an abstract state, the first case that reached it, and the time at which it did.
    kept: VecDeque<(u64, Case, u32)>,
    totals: Totals,
}

/// The sums over the runs of a campaign.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Totals {
    /// All runs.
    pub runs: u64,
    /// The runs that branched from another one.
    pub branched: u64,
    /// The total virtual time.
    pub duration: Duration,
    /// The distinct abstract states.
    pub states: usize,
    /// For each condition that was met: in how many runs, and how often.
    pub conditions: BTreeMap<&'static str, (u64, u64)>,
}

impl Campaign {
    /// A campaign with one run for each of these seeds.
    #[must_use]
    pub fn new(seeds: Range<u64>) -> Self {
        Self { seeds, states: BTreeMap::new(), kept: VecDeque::new(), totals: Totals::default() }
    }

    /// The next cases to run; `None` at the end. Pass their reports to [`Self::record`] in the same order.
    pub fn next_round(&mut self) -> Option<Vec<Case>> {
        let seeds: Vec<u64> = self.seeds.by_ref().take(ROUND).collect();
        let case = |seed| self.branch(seed).unwrap_or_else(|| seed.into());
        (!seeds.is_empty()).then(|| seeds.into_iter().map(case).collect())
    }

    fn branch(&self, seed: u64) -> Option<Case> {
        if !seed.is_multiple_of(BRANCH_SHARE) {
            return None;
        }
        let mut dice = Dice::new(seed);
        let candidates = (0..TOURNAMENT).filter_map(|_| self.kept.get(dice.index(self.kept.len())));
        let (_, mut case, at_ms) = candidates.min_by_key(|(state, ..)| self.states.get(state))?.clone();
        case.branches.retain(|branch| branch.at_ms < at_ms);
        case.branches.push(Branch { at_ms, seed });
        Some(case)
    }

    /// Adds a finished run.
    pub fn record(&mut self, report: &Report) {
        let mut new = Vec::new();
        for (&state, &at_ms) in &report.coverage.states {
            let runs = self.states.entry(state).or_default();
            *runs += 1;
            new.extend((*runs == 1).then_some((state, at_ms)));
        }
        // Keep at most two new states per run. Large clusters reach many more states, and would crowd out the small
        // ones.
        self.kept.extend(new.into_iter().take(2).map(|(state, at_ms)| (state, report.case.clone(), at_ms)));
        self.kept.drain(..self.kept.len().saturating_sub(KEPT));
        let totals = &mut self.totals;
        totals.runs += 1;
        totals.branched += u64::from(!report.case.branches.is_empty());
        totals.duration += report.duration;
        totals.states = self.states.len();
        for (name, count) in &report.coverage.counts {
            let (runs, times) = totals.conditions.entry(name).or_default();
            (*runs, *times) = (*runs + 1, *times + count);
        }
    }

    /// The sums so far.
    #[must_use]
    pub const fn totals(&self) -> &Totals {
        &self.totals
    }
}

impl Totals {
    /// The conditions that no run has met.
    #[must_use]
    pub fn unreached(&self) -> Vec<&'static str> {
        conditions().filter(|name| !self.conditions.contains_key(name)).collect()
    }
}
