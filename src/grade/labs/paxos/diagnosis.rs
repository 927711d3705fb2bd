//! Turns a failed run into failures for the report: finds the cause, shrinks the schedule, and searches for a resulting
//! agreement violation.
//!
//! A failure is named after the rule that it violates. A restart or a failed call is blamed only if a control run without
//! it passes, and a constant ballot only if a run shows one.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_base::shrink::shrink;
use synod_lab::diagram::{Picture, Scope};

use super::cases::{self, Requirement};
use super::schedule::{Phase, Step};
use super::{Counterexample, Isolation, MAX_TIMEOUTS, Session, rules};
use crate::defects::Cause;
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
    /// The cluster size for which the single-fault experiments have run. A larger one may reveal a wrong quorum size.
    single_faults_tried_on: Option<usize>,
    /// The defect that failed calls reveal in a single proposer.
    after_failed_call: Option<&'static Rule>,
    /// The titles of the causes that were reported.
    reported: BTreeSet<&'static str>,
    /// The rules for which the search for two chosen values has run.
    searched: BTreeSet<&'static str>,
    /// The controls that have passed, with the rule sought and the cluster's size.
    passed: Vec<(&'static Rule, usize, String)>,
}

impl Session<'_> {
    /// Returns the failure itself, and any runs found in which two values are chosen.
    pub(super) fn diagnose(
        &mut self,
        mut found: Counterexample,
        seed: Option<u64>,
        requirement: Option<Requirement>,
    ) -> Result<Vec<Failure>, Stop> {
        self.check_patience(&found)?;
        if let Some(control) = self.unsafe_step_behind(&found)? {
            return self.diagnose(control, None, Some(Requirement::SafetyOnly));
        }
        if found.violation.spans_restart {
            // A crash ends the server's proposal too, so the same schedule without it may not reach the violating step.
            let same = found.steps.iter().filter(|step| !is_restart(step)).cloned().collect();
            let controls: Vec<_> = [same].into_iter().chain(self.races_without_faults()).collect();
            found = self.search(&controls, found.violation.rule)?.unwrap_or(found);
            if found.violation.spans_restart && found.violation.rule == rules::ADOPTION {
                // The promise of the proposer's own acceptor is invisible, and may omit the value without a restart too.
                found = self.search(&controls, rules::REPORT)?.unwrap_or(found);
            }
        }
        let (rule, unshrunk) = (self.find_cause(&found)?, found.steps.clone());
        let mut failures = Vec::from_iter(self.missing_catch_up(&found)?);
        // Do not shrink these two cases: their schedules are minimal, and each attempt would wait for a timeout.
        let can_shrink = !matches!(requirement, Some(Requirement::Concurrency | Requirement::Timeouts));
        if self.findings.reported.insert(rule.cause.title) && can_shrink {
            found = self.minimize(found, requirement)?;
        }
        let violated = found.violation.suspected_rule();
        failures.push(Failure { rule, cause: rule.cause, seed, ..found.into_failure() });
        let is_first = self.findings.searched.is_empty();
        if !rule.cause.is_safety || !self.findings.searched.insert(violated.name) {
            return Ok(failures);
        }
        if is_first {
            failures.extend(self.find_disagreement_without_faults()?);
        }
        let has_harm = failures.iter().any(|it| it.is_disagreement() && it.cause.title == rule.cause.title);
        if !has_harm && let Some(harm) = self.find_disagreement(violated, &unshrunk)? {
            failures.push(Failure { cause: rule.cause, ..harm.into_failure() });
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

    /// The checker sees no step of a proposer's own acceptor, nor of servers that run freely. If it saw only that two
    /// values were chosen, this searches other races for an unsafe step, which is reported instead.
    fn unsafe_step_behind(&mut self, found: &Counterexample) -> Result<Option<Counterexample>, Stop> {
        if found.violation.rule != rules::AGREEMENT {
            return Ok(None);
        }
        let mut timeouts = 0;
        for steps in self.races_without_faults().into_iter().chain(cases::highest(self.lab).unwrap_or_default()) {
            if self.would_stall(&steps) || self.must_give_up(timeouts) {
                continue;
            }
            let Some(control) = self.confirmed_experiment(&steps, Some(Requirement::SafetyOnly))? else { continue };
            if control.violation.rule.cause.is_safety && control.violation.rule != rules::AGREEMENT {
                return Ok(Some(control));
            }
            timeouts += usize::from(control.is_timeout);
        }
        Ok(None)
    }

    fn races_without_faults(&self) -> Vec<Vec<Step>> {
        cases::lossless_races(self.lab).into_iter().filter(|steps| !steps.iter().any(is_restart)).collect()
    }

    /// The first run of these schedules that violates `rule`, whatever it has violated before.
    fn search(&mut self, schedules: &[Vec<Step>], rule: &'static Rule) -> Result<Option<Counterexample>, Stop> {
        for steps in schedules {
            let control = (rule, self.lab.count, format!("{steps:?}"));
            if self.findings.passed.contains(&control) {
                continue;
            }
            let found = self.confirmed_experiment(steps, Some(Requirement::Only(rule)))?;
            if found.as_ref().is_some_and(|it| it.violation.rule == rule) {
                return Ok(found);
            }
            self.findings.passed.push(control);
        }
        Ok(None)
    }

    /// The violated rule, with the cause and hints of the defect behind it.
    fn find_cause(&mut self, found: &Counterexample) -> Result<Rule, Stop> {
        let rule = found.violation.suspected_rule();
        if let Some(constant) = self.constant_ballot_behind(found.violation.rule)? {
            return Ok(constant);
        }
        let is_untried = self.findings.single_faults_tried_on != Some(self.lab.count);
        if found.follows_failed_call() && is_untried && self.findings.after_failed_call.is_none() {
            let defect = self.try_single_faults()?;
            (self.findings.single_faults_tried_on, self.findings.after_failed_call) = (Some(self.lab.count), defect);
            // The server's broken connections would survive a reset.
            if defect == Some(rules::RECONNECTION) && self.submission.why_no_restarts().is_none() {
                self.isolation = Isolation::NewProcesses;
            }
        }
        Ok(match self.explanation(found) {
            Some(defect) if defect == rules::RECONNECTION && rule == rules::MAJORITY => *defect,
            Some(defect) => Rule { cause: defect.cause, hints: defect.hints, ..*rule },
            None if rule == rules::MAJORITY => *rules::PROGRESS,
            None => *rule,
        })
    }

    /// The defect to report for two values in one ballot, if a run shows that the ballot is constant.
    fn constant_ballot_behind(&mut self, violated: &Rule) -> Result<Option<Rule>, Stop> {
        let (constant, outbid) = (rules::CONSTANT_BALLOT, cases::outbid(self.lab, &self.lab.except(&[])));
        let is_constant = violated == rules::TWO_VALUES_IN_BALLOT && self.search(&outbid, constant)?.is_some();
        Ok(is_constant.then_some(Rule { cause: Cause::safety(constant.cause.title), ..*constant }))
    }

    /// The known defect in handling failed calls that explains this failure, if any.
    pub(super) fn explanation(&self, found: &Counterexample) -> Option<&'static Rule> {
        // A server that never calls a peer again cannot resend a Commit. A stopped proposal does not prevent that.
        let explains = |defect: &&Rule| found.violation.rule != rules::LEARNING || *defect == rules::RECONNECTION;
        self.findings.after_failed_call.filter(|_| found.follows_failed_call()).filter(explains)
    }

    /// A node has missed a Commit and never learned the value, and the diagnosis blames the handling of a failed call.
    /// If the node does not learn the value in a control run without failed calls either, it also lacks a way to catch
    /// up. Returns that second defect.
    fn missing_catch_up(&mut self, found: &Counterexample) -> Result<Option<Failure>, Stop> {
        let is_missed = found.steps.iter().any(|it| matches!(it, Step::Send(Some(Phase::Commit), _)));
        if !is_missed || found.violation.rule != rules::LEARNING || self.explanation(found).is_none() {
            return Ok(None);
        }
        let control = self.confirmed_experiment(&found.steps, Some(Requirement::IntactConnections))?;
        Ok(control.filter(|it| it.violation.rule == rules::LEARNING).map(|_| found.clone().into_failure()))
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
        let Some(found) = self.search(&cases::undisturbed(self.lab), rules::AGREEMENT)? else { return Ok(None) };
        let violated = found.first_unsafe.unwrap_or(rules::AGREEMENT);
        let cause = self.constant_ballot_behind(violated)?.unwrap_or(*violated).cause;
        Ok(Some(Failure { cause, needs_no_fault: true, ..found.into_failure() }))
    }

    /// A run that first violates `rule`, and then agreement.
    fn find_disagreement(&mut self, rule: &Rule, shown: &[Step]) -> Result<Option<Counterexample>, Stop> {
        let (requirement, mut timeouts) = (Some(Requirement::Only(rules::AGREEMENT)), 0);
        for steps in cases::disagreements(self.lab, shown) {
            if self.would_stall(&steps) || self.must_give_up(timeouts) {
                continue;
            }
            let Some(found) = self.experiment(&steps, requirement)? else { continue };
            if found.violation.rule == rules::AGREEMENT && found.first_unsafe == Some(rule) {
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
        if self.skip_reason(steps).is_some() {
            Ok(None)
        } else {
            ignoring_mismatch(self.find(steps, requirement, false))
        }
    }

    /// Whether the schedule has failed calls, which these servers are known not to handle.
    fn would_stall(&self, steps: &[Step]) -> bool {
        self.findings.after_failed_call.is_some() && steps.iter().any(Step::fails_calls)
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
                && found.first_unsafe == best.first_unsafe;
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
    /// Whether a proposer or a learner stalled after a failed call.
    fn follows_failed_call(&self) -> bool {
        let rule = self.violation.rule;
        let is_stall = [rules::PROGRESS, rules::MAJORITY, rules::PREPARE, rules::LEARNING].contains(&rule);
        self.has_failed_calls && (is_stall || rule == rules::NO_TIMEOUT)
    }

    fn into_failure(self) -> Failure {
        let fold = |same: &[String]| match same.len() {
            1 => same[0].clone(),
            times => format!("{} This happens {times} times.", same[0]),
        };
        Failure {
            schedule: self.sentences.chunk_by(String::eq).map(fold).collect(),
            picture: Some(Picture::of(&self.trace, Scope::Fitting, MAX_ROWS)),
            ..Failure::new(*self.violation.rule, self.violation.evidence)
        }
    }
}
