//! Turns a failed run into failures for the report: finds the cause, shrinks the schedule, and searches for a resulting
//! agreement violation.
//!
//! A restart, a second client or a failed call is blamed only if a control run without it passes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_base::shrink::shrink;
use synod_lab::diagram::{Picture, Scope};

use super::cases::{self, Requirement};
use super::checker::Violation;
use super::schedule::Step;
use super::{Counterexample, Isolation, MAX_TIMEOUTS, Session, rules};
use crate::results::{Failure, Rule};
use crate::servers::{Mismatch, Stop};

const MAX_ROWS: usize = 60;
/// A proposal that takes longer contains deliberate pauses.
const SLOW_PROPOSAL: Duration = Duration::from_secs(1);
/// The timeout (`patience`) must be long enough for this many slow proposals, because a correct proposer retries.
const ATTEMPTS: u32 = 10;

/// The results of the experiments on a submission.
#[derive(Clone, Default)]
pub(super) struct Findings {
    has_tried_single_faults: bool,
    /// The defect that failed calls reveal in a single proposer.
    after_failed_call: Option<&'static Rule>,
    /// By rule name: a race without restarts that violates the rule, if there is one.
    restart_controls: BTreeMap<&'static str, Option<Counterexample>>,
    /// The titles of the causes that were reported.
    reported: BTreeSet<&'static str>,
    /// The rules for which the search for two chosen values has run.
    searched: BTreeSet<&'static str>,
}

impl Findings {
    /// Lets the single-fault experiments run again for a larger cluster, unless they have already found a defect. The
    /// servers may wrongly require more votes than a majority.
    pub(super) fn recheck_faults(&mut self) {
        self.has_tried_single_faults = self.after_failed_call.is_some();
    }
}

impl Session<'_> {
    /// Returns the failure itself, and any runs found in which two values are chosen.
    pub(super) fn diagnose(
        &mut self,
        found: Counterexample,
        seed: Option<u64>,
        requirement: Option<Requirement>,
    ) -> Result<Vec<Failure>, Stop> {
        self.check_patience(&found)?;
        let mut found = self.control_restarts(found, requirement)?;
        let (rule, unshrunk) = (self.find_cause(&found, requirement)?, found.steps.clone());
        // Do not shrink these two cases: their schedules are minimal, and each attempt would wait for a timeout.
        let can_shrink = !matches!(requirement, Some(Requirement::Concurrency | Requirement::Timeouts));
        if self.findings.reported.insert(rule.cause.title) && can_shrink {
            found = self.minimize(found, requirement)?;
        }
        let violation = found.violation.clone();
        let mut failures = vec![Failure { rule, cause: rule.cause, seed, ..found.into_failure() }];
        let is_first = self.findings.searched.is_empty();
        if !rules::is_safety_rule(violation.rule) || !self.findings.searched.insert(violation.suspected_rule().name) {
            return Ok(failures);
        }
        if is_first {
            failures.extend(self.find_disagreement_without_faults()?);
        }
        let has_harm = failures.iter().any(|it| it.is_disagreement() && it.cause.title == rule.cause.title);
        if !has_harm && let Some(harm) = self.find_disagreement(violation.suspected_rule(), &unshrunk)? {
            failures.push(Failure { cause: rule.cause.proven_unsafe(), ..harm.into_failure() });
        }
        Ok(failures)
    }

    /// If the servers sleep for much of the configured timeout (`patience`), reports a lab file mismatch instead of a
    /// timeout.
    fn check_patience(&self, found: &Counterexample) -> Result<(), Stop> {
        let usual = self.timings.proposal;
        if !found.is_timeout || usual <= SLOW_PROPOSAL.max(self.lab.patience / ATTEMPTS) {
            return Ok(());
        }
        let problem = format!(
            "{} But even an undisturbed proposal takes {usual:.1?}.\nSet patience_ms above {}, or sleep_scale = 0.01 \
             in [servers] for Python servers.",
            found.violation.evidence,
            (ATTEMPTS * usual).as_millis()
        );
        Err(Mismatch::new("patience_ms", problem).into())
    }

    /// Replaces a violation that spans a restart by one without a restart, if there is one.
    fn control_restarts(
        &mut self,
        found: Counterexample,
        requirement: Option<Requirement>,
    ) -> Result<Counterexample, Stop> {
        if !found.violation.spans_restart {
            return Ok(found);
        }
        if let Some(control) = self.run_control(&found, is_restart, requirement)? {
            return Ok(control);
        }
        // Also try other races without restarts. A crash ends the server's proposal too, so the same schedule without
        // the crash may not reach the violating step.
        let name = found.violation.rule.name;
        if !self.findings.restart_controls.contains_key(name) {
            let mut control = None;
            for steps in cases::lossless_races(self.lab).iter().filter(|steps| !steps.iter().any(is_restart)) {
                if control.is_none() {
                    let found = self.confirmed_experiment(steps, Some(Requirement::SafetyOnly))?;
                    control = found.filter(|it| it.violation.rule.name == name);
                }
            }
            self.findings.restart_controls.insert(name, control);
        }
        Ok(self.findings.restart_controls[name].clone().unwrap_or(found))
    }

    /// Runs a control: the schedule without some of its steps. Returns the safety violation that remains.
    fn run_control(
        &mut self,
        found: &Counterexample,
        is_omitted: fn(&Step) -> bool,
        requirement: Option<Requirement>,
    ) -> Result<Option<Counterexample>, Stop> {
        let steps: Vec<_> = found.steps.iter().filter(|step| !is_omitted(step)).cloned().collect();
        let remains = |rule: &Rule| rule.cause.is_safety || rule == found.violation.rule;
        Ok(self.confirmed_experiment(&steps, requirement)?.filter(|control| remains(control.violation.rule)))
    }

    /// The violated rule, with the cause and hints of the defect behind it.
    fn find_cause(&mut self, found: &Counterexample, requirement: Option<Requirement>) -> Result<Rule, Stop> {
        let rule = found.violation.suspected_rule();
        let caused_by = |defect: &Rule| Rule { cause: defect.cause, hints: defect.hints, ..*rule };
        if found.has_shared_server
            && rule.cause.is_safety
            && rules::is_proposer_rule(rule)
            && !self.findings.reported.contains(rule.cause.title)
            && self.run_control(found, |step| matches!(step, Step::Join(..)), requirement)?.is_none()
        {
            return Ok(caused_by(rules::SHARED_STATE));
        }
        if found.follows_failed_call() && !self.findings.has_tried_single_faults {
            let defect = self.try_single_faults()?;
            (self.findings.has_tried_single_faults, self.findings.after_failed_call) = (true, defect);
            // The server's broken connections would survive a reset.
            if defect == Some(rules::RECONNECTION) && self.submission.why_no_restarts().is_none() {
                self.isolation = Isolation::NewProcesses;
            }
        }
        Ok(match self.explanation(found) {
            Some(defect) if defect == rules::RECONNECTION && rule == rules::MAJORITY => *defect,
            Some(defect) => caused_by(defect),
            None if rule == rules::MAJORITY => *rules::PROGRESS,
            None => *rule,
        })
    }

    /// The known defect in handling failed calls that explains this failure, if any.
    pub(super) fn explanation(&self, found: &Counterexample) -> Option<&'static Rule> {
        let defect = self.findings.after_failed_call.filter(|_| found.follows_failed_call())?;
        // A silent server keeps its connections open, so a reconnection defect cannot explain that failure.
        (defect != rules::RECONNECTION || found.violation.rule != rules::NO_TIMEOUT).then_some(defect)
    }

    fn try_single_faults(&mut self) -> Result<Option<&'static Rule>, Stop> {
        let (control, faults) = (cases::no_fault(self.lab), cases::single_faults(self.lab));
        let mut stalls = |steps: &[Step]| {
            let found = self.confirmed_experiment(steps, None)?;
            Ok::<_, Stop>(found.is_some_and(|it| rules::is_liveness_rule(it.violation.rule)))
        };
        for (defect, steps) in faults {
            if stalls(&steps)? {
                return Ok((!stalls(&control)?).then_some(defect));
            }
        }
        Ok(None)
    }

    /// A run that chooses two values with one client at a time and every call delivered.
    fn find_disagreement_without_faults(&mut self) -> Result<Option<Failure>, Stop> {
        for steps in cases::undisturbed(self.lab) {
            if let Some(found) = self.confirmed_experiment(&steps, Some(Requirement::AgreementOnly))?
                && found.violation.rule == rules::AGREEMENT
            {
                let cause = found.first_rule().unwrap_or(rules::AGREEMENT).cause.proven_unsafe();
                return Ok(Some(Failure { cause, needs_no_fault: true, ..found.into_failure() }));
            }
        }
        Ok(None)
    }

    /// A run that first violates `rule`, and then agreement.
    fn find_disagreement(&mut self, rule: &Rule, shown: &[Step]) -> Result<Option<Counterexample>, Stop> {
        let (requirement, mut timeouts) = (Some(Requirement::AgreementOnly), 0);
        for steps in cases::disagreements(self.lab, shown) {
            let would_stop = self.findings.after_failed_call.is_some() && steps.iter().any(Step::fails_calls);
            if would_stop || self.must_give_up(timeouts) {
                continue;
            }
            let Some(found) = self.experiment(&steps, requirement)? else { continue };
            if found.violation.rule == rules::AGREEMENT && found.first_rule() == Some(rule) {
                return self.minimize(found, requirement).map(Some);
            }
            timeouts += usize::from(found.is_timeout);
        }
        Ok(None)
    }

    /// Runs a schedule that is not part of a case.
    fn experiment(&mut self, steps: &[Step], requirement: Option<Requirement>) -> Result<Option<Counterexample>, Stop> {
        if self.skip_reason(steps).is_some() { Ok(None) } else { ignoring_mismatch(self.play(steps, requirement)) }
    }

    /// Like [`Self::experiment`], but confirms the result because a verdict depends on it. See [`Self::find`].
    fn confirmed_experiment(
        &mut self,
        steps: &[Step],
        requirement: Option<Requirement>,
    ) -> Result<Option<Counterexample>, Stop> {
        if self.skip_reason(steps).is_some() { Ok(None) } else { ignoring_mismatch(self.find(steps, requirement)) }
    }

    /// Whether to stop refining the explanation, to stay within the time limit.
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
            if stop.is_some() || self.must_give_up(timeouts) {
                return None;
            }
            let found = self.experiment(&steps, requirement).map_err(|error| stop = Some(error)).ok()??;
            timeouts += usize::from(found.is_timeout);
            let is_same = found.violation.suspected_rule() == best.violation.suspected_rule()
                && found.first_rule() == best.first_rule();
            if is_same {
                best = found;
            }
            is_same.then_some(candidate)
        });
        stop.map_or(Ok(best), Err)
    }
}

/// Maps a mismatch to `None`: in an experiment, a defect may provoke messages that no lab file describes.
fn ignoring_mismatch(result: Result<Option<Counterexample>, Stop>) -> Result<Option<Counterexample>, Stop> {
    if matches!(result, Err(Stop::Mismatch(_))) { Ok(None) } else { result }
}

const fn is_restart(step: &Step) -> bool {
    matches!(step, Step::Restart(_))
}

impl Counterexample {
    fn first_rule(&self) -> Option<&'static Rule> {
        self.first.as_ref().map(Violation::suspected_rule)
    }

    fn follows_failed_call(&self) -> bool {
        self.has_failed_calls && rules::is_liveness_rule(self.violation.rule)
    }

    fn into_failure(self) -> Failure {
        Failure {
            schedule: self.steps.iter().map(Step::to_string).collect(),
            picture: Some(Picture::of(&self.trace, Scope::Fitting, MAX_ROWS)),
            ..Failure::new(*self.violation.rule, self.violation.evidence)
        }
    }
}
