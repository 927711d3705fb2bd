//! Reduces a run that violates an invariant to a shorter and simpler one with the same violation.
//!
//! It runs each candidate, and keeps it if it violates the same invariant and is no longer than the best one so far. So
//! the result is never longer than the original, and each remaining fault is needed for the violation. Each fault has
//! its own random stream (see [`super::faults`]), so a run without some injections is identical up to the first of
//! them.
//!
//! The steps are: end the fault phase at the violation; remove whole kinds of faults; of the remaining ones remove the
//! last injections and then the first; remove nodes; and repeat all this until nothing more can be removed or the limit
//! on runs is reached.

use super::faults::{Fault, Filter};
use super::{Options, Violation, run};

/// The most runs in a search.
const MAX_RUNS: u32 = 1000;
/// How many shorter fault phases are tried at a time.
const SHORTER: u64 = 16;
/// Injections beyond this number are kept or removed together.
const MAX_INJECTIONS: u32 = 1 << 12;

/// The result of shrinking.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shrunk {
    /// The options that reproduce the violation with its seed.
    pub options: Options,
    /// The violation.
    pub violation: Violation,
    /// How many runs the search took.
    pub runs: u32,
}

/// Shrinks a run that ended in this violation.
#[must_use]
pub fn shrink(options: Options, violation: Violation) -> Shrunk {
    let seed = violation.seed;
    shrink_with(options, violation, &mut |options| run(seed, options).err())
}

/// Like [`shrink`], with another function to run a candidate.
pub(super) fn shrink_with(
    options: Options,
    violation: Violation,
    fails: &mut dyn FnMut(Options) -> Option<Violation>,
) -> Shrunk {
    let mut search = Search { best: Shrunk { options, violation, runs: 0 }, fails };
    loop {
        let before = search.best.options;
        search.shorten_fault_phase();
        search.drop_faults();
        for fault in Fault::ALL {
            search.drop_injections(fault);
        }
        search.drop_nodes();
        if search.best.options == before || search.best.runs >= MAX_RUNS {
            return search.best;
        }
    }
}

struct Search<'a> {
    best: Shrunk,
    fails: &'a mut dyn FnMut(Options) -> Option<Violation>,
}

impl Search<'_> {
    /// Runs a candidate, and keeps it if it shows the same violation no later.
    fn try_candidate(&mut self, options: Options) -> bool {
        if self.best.runs >= MAX_RUNS || options == self.best.options {
            return false;
        }
        self.best.runs += 1;
        let found = (self.fails)(options)
            .filter(|found| found.rule == self.best.violation.rule && found.step <= self.best.violation.step);
        let Some(violation) = found else { return false };
        self.best = Shrunk { options, violation, runs: self.best.runs };
        true
    }

    /// Shortens the fault phase. Ending it at the violation always reproduces the violation; ending it earlier may
    /// still do so during the healing that follows.
    fn shorten_fault_phase(&mut self) {
        let steps = self.best.options.steps.min(self.best.violation.step);
        self.try_candidate(Options { steps, ..self.best.options });
        // Whether a shorter fault phase reproduces the violation is unpredictable, so try several lengths, shortest
        // first.
        while let Some(options) = self.shorter_runs().into_iter().find(|&options| self.try_candidate(options)) {
            debug_assert_eq!(options, self.best.options);
        }
    }

    fn shorter_runs(&self) -> Vec<Options> {
        let options = self.best.options;
        let parts = (0..SHORTER).map(|part| Options { steps: options.steps * part / SHORTER, ..options });
        parts.filter(|shorter| shorter.steps < options.steps).collect()
    }

    fn filter(&mut self, fault: Fault, window: (u32, u32)) -> bool {
        let options = self.best.options;
        self.try_candidate(Options { faults: options.faults.with(fault, window), ..options })
    }

    fn drop_faults(&mut self) {
        // Try without any faults first, because many violations need none.
        self.try_candidate(Options { faults: Filter::NONE, ..self.best.options });
        for fault in Fault::ALL {
            let (from, to) = self.best.options.faults.window(fault);
            if from < to {
                self.filter(fault, (0, 0));
            }
        }
    }

    /// Narrows a fault's window of injections by bisection: first its end, then its start.
    fn drop_injections(&mut self, fault: Fault) {
        let (from, to) = self.best.options.faults.window(fault);
        if from >= to || (to > MAX_INJECTIONS && !self.filter(fault, (from, MAX_INJECTIONS))) {
            return;
        }
        let (mut low, mut high) = (from, to.min(MAX_INJECTIONS));
        while low + 1 < high {
            let middle = low.midpoint(high);
            if self.filter(fault, (from, middle)) { high = middle } else { low = middle }
        }
        let mut first = from;
        let mut last = high;
        while first + 1 < last {
            let middle = first.midpoint(last);
            if self.filter(fault, (middle, high)) { first = middle } else { last = middle }
        }
    }

    fn drop_nodes(&mut self) {
        for nodes in 1..self.best.options.nodes.unwrap_or(7) {
            if self.try_candidate(Options { nodes: Some(nodes), ..self.best.options }) {
                return;
            }
        }
    }
}
