//! Grading results: a verdict for each case, and the score of a submission.

use std::time::Duration;

use synod_lab::diagram::Picture;

use crate::defects::{self, Cause, Defect};
use crate::rubric::Deductions;
use crate::servers::Stop;

/// A rule that a correct server satisfies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) name: &'static str,
    /// The defect that a violation indicates.
    pub(crate) cause: Cause,
    /// The paper and its section.
    pub(crate) source: &'static str,
    pub(crate) statement: &'static str,
    /// A question to think about, then where to look. Neither gives the solution.
    pub(crate) hints: [&'static str; 2],
}

/// The rule common to all labs.
pub(crate) const RUNS: Rule = Rule {
    name: "runs",
    cause: Cause::liveness("A server crashes or exceeds a limit"),
    source: "the lab file",
    statement: "A server starts, listens on its address, and keeps running within the resource limits.",
    hints: [
        "What does the server's last output show?",
        "Look at errors that reach the main loop, and at what the server reads when it restarts.",
    ],
};

/// Why a case failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) rule: Rule,
    /// The rule's cause, unless the run chose two values after it had violated another safety rule.
    pub(crate) cause: Cause,
    /// The observation that shows the violation.
    pub(crate) evidence: String,
    /// The steps that reproduce the failure.
    pub(crate) schedule: Vec<String>,
    /// The seed, if the schedule was a random one.
    pub(crate) seed: Option<u64>,
    pub(crate) picture: Option<Picture>,
    /// Whether this failure shows two chosen values without any fault: one client at a time, and every call delivered.
    pub(crate) needs_no_fault: bool,
}

impl Failure {
    pub(crate) const fn new(rule: Rule, evidence: String) -> Self {
        Self {
            rule,
            cause: rule.cause,
            evidence,
            schedule: Vec::new(),
            seed: None,
            picture: None,
            needs_no_fault: false,
        }
    }

    /// Whether the failure is an agreement violation: two different outcomes of one decision.
    pub(crate) fn is_disagreement(&self) -> bool {
        self.rule.name == "agreement"
    }
}

/// How a case ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The case passed. The note is set if only part of it ran.
    Passed(Option<String>),
    /// The case cannot run with these servers, for this reason.
    Skipped(String),
    /// The case failed; the list is never empty.
    Failed(Vec<Failure>),
}

impl Verdict {
    /// The verdict of a case whose servers did not run to its end.
    pub(crate) fn stopped(stop: &Stop) -> Self {
        Self::Failed(vec![Failure::new(RUNS, stop.to_string())])
    }

    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Passed(_) => "passed",
            Self::Skipped(_) => "skipped",
            Self::Failed(_) => "failed",
        }
    }
}

/// A case with its verdict.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CaseResult {
    /// The case's name in the rubric and on the command line.
    pub(crate) id: String,
    pub(crate) title: String,
    /// The points for passing.
    pub(crate) points: f64,
    /// False if the rubric gives this case 0 points.
    pub(crate) is_required: bool,
    pub(crate) verdict: Verdict,
}

impl CaseResult {
    pub(crate) fn score(&self) -> f64 {
        if matches!(self.verdict, Verdict::Passed(_)) { self.points } else { 0.0 }
    }

    pub(crate) fn failures(&self) -> &[Failure] {
        match &self.verdict {
            Verdict::Failed(failures) => failures,
            _ => &[],
        }
    }
}

/// The result of one submission.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Grade {
    pub(crate) name: String,
    pub(crate) cases: Vec<CaseResult>,
    /// `None` if each failed case costs its own points.
    pub(crate) deductions: Option<Deductions>,
    /// Why the submission could not be graded. The cases that did not run are skipped.
    pub(crate) stop: Option<Stop>,
    pub(crate) duration: Duration,
}

impl Grade {
    /// The submission's score; `None` if it could not be graded.
    pub(crate) fn score(&self) -> Option<f64> {
        let score = sum(self.defects().iter().map(|defect| -defect.cost).chain([self.points_run()]));
        self.stop.is_none().then_some(if score > 0.0 { score } else { 0.0 })
    }

    /// The failures by cause, with safety defects first.
    pub(crate) fn defects(&self) -> Vec<Defect<'_>> {
        let mut defects = defects::group(&self.cases);
        self.deductions.iter().for_each(|deductions| deductions.charge(&mut defects, self.possible()));
        // A submission that violates agreement without any fault loses all points, so that no other submission ranks
        // below it.
        let remaining = sum(defects.iter().map(|defect| -defect.cost).chain([self.points_run()])).max(0.0);
        if let Some(defect) = defects.iter_mut().find(|defect| defect.needs_no_fault() && defect.is_required()) {
            defect.cost = sum([defect.cost, remaining].into_iter());
        }
        defects
    }

    /// The points of the cases that were not skipped.
    fn points_run(&self) -> f64 {
        sum(self.cases_with("passed").chain(self.cases_with("failed")).map(|case| case.points))
    }

    pub(crate) fn status(&self) -> &'static str {
        match () {
            () if self.stop.is_some() => "ungraded",
            () if self.cases_with("failed").next().is_some() => "failed",
            () => "passed",
        }
    }

    /// The points of all cases. Skipped cases count, or a group would gain by making a case impossible to run.
    pub(crate) fn possible(&self) -> f64 {
        sum(self.cases.iter().map(|case| case.points))
    }

    /// The cases whose verdict has this [label](Verdict::label).
    pub(crate) fn cases_with(&self, label: &str) -> impl Iterator<Item = &CaseResult> {
        self.cases.iter().filter(move |case| case.verdict.label() == label)
    }
}

/// Rounds to thousandths, so that 0.1 and 0.2 points make 0.3.
pub(crate) fn sum(points: impl Iterator<Item = f64>) -> f64 {
    (points.fold(0.0, |sum, points| sum + points) * 1000.0).round() / 1000.0
}
