//! Turns a failed run into failures for the report: shrinks it, finds its cause, and looks for the harm that it can do.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_base::shrink::shrink;
use synod_lab::diagram::{Picture, Scope};

use super::cases::{self, Requirement};
use super::schedule::Step;
use super::{Counterexample, MAX_TIMEOUTS, Session, rules};
use crate::results::{Failure, Rule};
use crate::servers::{Mismatch, Stop};

const MAX_ROWS: usize = 60;
/// A proposal that takes longer contains deliberate pauses.
const SLOW_PROPOSAL: Duration = Duration::from_secs(1);
/// How many such proposals the patience must cover, because a correct proposer retries.
const ATTEMPTS: u32 = 10;

/// What experiments have shown about a submission.
#[derive(Clone, Default)]
pub(super) struct Findings {
    /// The duration of an undisturbed proposal.
    pub(super) proposal_time: Duration,
    /// Whether failed calls to one server stop a single proposer; `None` until that matters.
    stops_at_failed_call: Option<bool>,
    /// The rules for which a run with two chosen values was sought.
    searched: BTreeSet<&'static str>,
}

impl Session<'_> {
    /// The failure itself, and perhaps a run in which its cause lets two values be chosen.
    pub(super) fn diagnose(
        &mut self,
        mut found: Counterexample,
        seed: Option<u64>,
        requirement: Option<Requirement>,
    ) -> Result<Vec<Failure>, Stop> {
        let usual = self.findings.proposal_time;
        if found.is_timeout && usual > SLOW_PROPOSAL.max(self.lab.patience / ATTEMPTS) {
            let problem = format!(
                "{} But even an undisturbed proposal takes {usual:.1?}.\nSet patience_ms above {}, or sleep_scale = 0.01 \
                 in [servers] for Python servers.",
                found.violation.evidence,
                (ATTEMPTS * usual).as_millis()
            );
            return Err(Mismatch::new("patience_ms", problem).into());
        }
        let unshrunk = found.steps.clone();
        // These two cases have nothing to shrink, and each attempt would wait for a timeout.
        if !self.is_explained(&found) && !matches!(requirement, Some(Requirement::Concurrency | Requirement::Timeouts))
        {
            found = self.minimize(found, requirement)?;
        }
        let rule = found.violation.rule;
        if found.follows_failed_call() && self.findings.stops_at_failed_call.is_none() {
            self.findings.stops_at_failed_call = Some(self.stops_at_failed_call()?);
        }
        let cause = if self.is_explained(&found) { rules::FAILED_CALL } else { rule.cause };
        let mut failures = vec![Failure { cause, seed, ..found.into_failure() }];
        if rules::is_of_safety(rule) && rule != rules::AGREEMENT && self.findings.searched.insert(rule.name) {
            let harm = self.find_disagreement(rule, &unshrunk)?;
            failures.extend(harm.map(|harm| Failure { cause: cause.proven_unsafe(), ..harm.into_failure() }));
        }
        Ok(failures)
    }

    /// Whether a failure is another symptom of a known defect in handling failed calls.
    pub(super) fn is_explained(&self, found: &Counterexample) -> bool {
        found.follows_failed_call() && self.findings.stops_at_failed_call == Some(true)
    }

    fn stops_at_failed_call(&mut self) -> Result<bool, Stop> {
        for steps in cases::one_failing_link(self.lab) {
            if self.skip_reason(&steps).is_none()
                && self.experiment(&steps, None)?.is_some_and(|it| it.follows_failed_call())
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A run that first violates `rule`, and then agreement.
    fn find_disagreement(&mut self, rule: &Rule, shown: &[Step]) -> Result<Option<Counterexample>, Stop> {
        let (requirement, mut timeouts) = (Some(Requirement::AgreementOnly), 0);
        for steps in cases::disagreements(self.lab, shown) {
            let would_stop = self.findings.stops_at_failed_call == Some(true) && steps.iter().any(Step::fails_calls);
            if would_stop || self.must_give_up(timeouts) || self.skip_reason(&steps).is_some() {
                continue;
            }
            let Some(found) = self.experiment(&steps, requirement)? else { continue };
            if found.violation.rule == rules::AGREEMENT && found.first_rule == Some(rule) {
                return self.minimize(found, requirement).map(Some);
            }
            timeouts += usize::from(found.is_timeout);
        }
        Ok(None)
    }

    /// Plays a schedule that is not part of a case. A defect may provoke messages there that no lab file describes.
    fn experiment(&mut self, steps: &[Step], requirement: Option<Requirement>) -> Result<Option<Counterexample>, Stop> {
        match self.play(steps, requirement) {
            Err(Stop::Mismatch(_)) => Ok(None),
            result => result,
        }
    }

    /// A better explanation is not worth the time limit.
    fn must_give_up(&self, timeouts: usize) -> bool {
        timeouts >= MAX_TIMEOUTS || self.is_out_of_time(Some(Requirement::SafetyOnly))
    }

    /// The shortest schedule that breaks the same rule.
    fn minimize(&mut self, mut best: Counterexample, requirement: Option<Requirement>) -> Result<Counterexample, Stop> {
        let (mut timeouts, mut stop) = (0, None);
        // Steps are removed from the end, because later steps depend on earlier ones.
        let reversed = |steps: &[Step]| steps.iter().rev().cloned().collect::<Vec<_>>();
        shrink(reversed(&best.steps), 1, &mut |candidate| {
            let steps = reversed(&candidate);
            if stop.is_some() || self.must_give_up(timeouts) || self.skip_reason(&steps).is_some() {
                return None;
            }
            let found = self.experiment(&steps, requirement).map_err(|error| stop = Some(error)).ok()??;
            timeouts += usize::from(found.is_timeout);
            let (before, now) = (best.violation.rule.name, found.violation.rule.name);
            // If an acceptor errs without the restart, too, then its disk is not to blame.
            let of_acceptor = [rules::PROMISE, rules::REPORT, rules::ACCEPTANCE].map(|rule| rule.name);
            let is_same = found.violation.rule == best.violation.rule && found.first_rule == best.first_rule
                || before == rules::DURABILITY.name && of_acceptor.contains(&now);
            if is_same {
                best = found;
            }
            is_same.then_some(candidate)
        });
        stop.map_or(Ok(best), Err)
    }
}

impl Counterexample {
    fn follows_failed_call(&self) -> bool {
        self.has_failed_calls && rules::is_of_progress(self.violation.rule)
    }

    fn into_failure(self) -> Failure {
        Failure {
            schedule: self.steps.iter().map(Step::to_string).collect(),
            picture: Some(Picture::of(&self.trace, Scope::Fitting, MAX_ROWS)),
            ..Failure::new(*self.violation.rule, self.violation.evidence)
        }
    }
}
