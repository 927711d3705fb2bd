//! Reruns failed scripted cases, because their outcome depends on timers.
//!
//! A liveness failure counts only if it recurs with new servers. An intermittent failure costs points only once. It is
//! charged to the first case in which it recurs, or to the start-up case if it happens during start-up.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use super::script::{Plan, Script};
use crate::results::{Failure, Verdict};
use crate::servers::{Stop, Submission};

/// The maximum number of runs, including the first, used to decide whether a failure is intermittent or does not recur.
const MAX_RUNS: usize = 12;
/// The number of failed start-ups, with no successful one, after which the grader gives up.
const MAX_FAILED_STARTS: usize = 4;
/// The share of the time limit after which the search for rare failures stops.
const SEARCH_TIME: f64 = 0.6;

/// The result of one run of a script.
pub(super) enum Trial {
    Final(Verdict),
    /// A failure that counts only if it recurs.
    Tentative(Box<Failure>),
}

/// Start-up statistics across all cases.
#[derive(Default)]
pub(super) struct StartUps {
    successes: usize,
    failures: usize,
    first_failure: Option<Failure>,
}

impl StartUps {
    pub(super) const fn record_success(&mut self) {
        self.successes += 1;
    }

    /// Returns whether another attempt is worthwhile.
    pub(super) fn record_failure(&mut self, failure: Failure, attempt: usize) -> bool {
        self.failures += 1;
        self.first_failure.get_or_insert(failure);
        if self.successes == 0 { self.failures < MAX_FAILED_STARTS } else { attempt < MAX_RUNS }
    }

    const fn total(&self) -> usize {
        self.successes + self.failures
    }

    const fn needs_more(&self) -> bool {
        self.failures < 2 && self.total() < (1 + self.failures) * MAX_RUNS
    }
}

/// Judges the cases of one submission. `P` runs a script on new servers.
pub(super) struct Judge<'a, P> {
    submission: &'a Submission,
    start_ups: Rc<RefCell<StartUps>>,
    play: P,
    /// The titles of the intermittent defects that have already cost points in some case.
    charged: BTreeSet<&'static str>,
}

impl<'a, P> Judge<'a, P> {
    pub(super) const fn new(submission: &'a Submission, start_ups: Rc<RefCell<StartUps>>, play: P) -> Self {
        Self { submission, start_ups, play, charged: BTreeSet::new() }
    }

    pub(super) fn judge<D>(&mut self, plan: &Plan<D>) -> Result<Verdict, Stop>
    where
        P: FnMut(Script<D>) -> Result<Trial, Stop>,
    {
        let verdict = self.repeat(plan.script)?;
        let (Some(start_up), Verdict::Passed(_)) = (plan.start_up, &verdict) else { return Ok(verdict) };
        for _ in 0..2 * MAX_RUNS {
            if self.start_ups.borrow().needs_more() && self.may_search() {
                (self.play)(start_up)?;
            }
        }
        let start_ups = self.start_ups.borrow();
        Ok(match start_ups.first_failure.clone() {
            Some(failure) if start_ups.failures > 1 => intermittent(failure, start_ups.failures, start_ups.total()),
            Some(failure) => passed_with_note(&failure, start_ups.total()),
            None => verdict,
        })
    }

    fn repeat<D>(&mut self, script: Script<D>) -> Result<Verdict, Stop>
    where
        P: FnMut(Script<D>) -> Result<Trial, Stop>,
    {
        let first = match (self.play)(script)? {
            Trial::Final(verdict) => return Ok(verdict),
            Trial::Tentative(failure) => *failure,
        };
        // Externally started servers keep the state of the failed run.
        if self.submission.why_no_restarts().is_some() {
            return Ok(Verdict::Failed(vec![first]));
        }
        let (is_charged, mut passes) = (self.charged.contains(first.cause.title), 0);
        for runs in 2..=MAX_RUNS {
            match (self.play)(script)? {
                Trial::Final(Verdict::Passed(_)) if is_charged => return Ok(Verdict::Passed(None)),
                Trial::Final(Verdict::Passed(_)) => passes += 1,
                Trial::Final(verdict) => return Ok(verdict),
                Trial::Tentative(_) if is_charged => {}
                Trial::Tentative(_) if passes == 0 => break,
                Trial::Tentative(_) => {
                    self.charged.insert(first.cause.title);
                    return Ok(intermittent(first, 2, runs));
                }
            }
            if !self.may_search() {
                break;
            }
        }
        Ok(if passes == 0 { Verdict::Failed(vec![first]) } else { passed_with_note(&first, passes + 1) })
    }

    fn may_search(&self) -> bool {
        self.submission.why_no_restarts().is_none() && self.submission.time_used() < SEARCH_TIME
    }
}

fn intermittent(mut failure: Failure, failures: usize, runs: usize) -> Verdict {
    failure.evidence += &format!(" This is intermittent: {failures} of {runs} runs failed.");
    Verdict::Failed(vec![failure])
}

fn passed_with_note(failure: &Failure, runs: usize) -> Verdict {
    Verdict::Passed(Some(format!("One of {runs} runs failed, which is not counted: {}", failure.evidence)))
}
