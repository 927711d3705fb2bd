//! Grading results: a verdict for each case, and the score of a submission.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_lab::diagram::Picture;

use crate::servers::Stop;

/// The table `[rubric]` of a lab file: the points of cases, by their ids. Other cases keep their usual points.
pub(crate) type Rubric = BTreeMap<String, f64>;

/// A rule that a correct server keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) name: &'static str,
    /// The paper and its section.
    pub(crate) source: &'static str,
    pub(crate) statement: &'static str,
    /// A question to think about, then where to look. Neither gives the solution.
    pub(crate) hints: [&'static str; 2],
}

/// The rule of every lab.
pub(crate) const RUNS: Rule = Rule {
    name: "runs",
    source: "the lab file",
    statement: "A server starts, listens on its address, and keeps running within the resource limits.",
    hints: [
        "Does the start command work in a fresh copy of your directory?",
        "Compare [servers] in the lab file with the arguments that your server reads.",
    ],
};

/// Why a case failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) rule: Rule,
    /// What the grader saw.
    pub(crate) evidence: String,
    /// The steps that show it.
    pub(crate) schedule: Vec<String>,
    /// The seed, if the schedule was a random one.
    pub(crate) seed: Option<u64>,
    pub(crate) picture: Option<Picture>,
}

/// How a case ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    Passed,
    /// The case cannot be played with these servers, for this reason.
    Skipped(String),
    Failed(Box<Failure>),
}

impl Verdict {
    /// The verdict of a case whose servers did not run to its end.
    pub(crate) fn stopped(stop: &Stop) -> Self {
        let evidence = stop.to_string();
        Self::Failed(Box::new(Failure { rule: RUNS, evidence, schedule: Vec::new(), seed: None, picture: None }))
    }

    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Skipped(_) => "skipped",
            Self::Failed(_) => "failed",
        }
    }
}

/// A case with its verdict.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CaseResult {
    /// Its name in the rubric and on the command line.
    pub(crate) id: String,
    pub(crate) title: String,
    /// What passing it earns.
    pub(crate) points: f64,
    pub(crate) verdict: Verdict,
}

impl CaseResult {
    pub(crate) fn score(&self) -> f64 {
        if self.verdict == Verdict::Passed { self.points } else { 0.0 }
    }

    pub(crate) fn failure(&self) -> Option<&Failure> {
        match &self.verdict {
            Verdict::Failed(failure) => Some(failure),
            _ => None,
        }
    }
}

/// The result of one submission.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Grade {
    pub(crate) name: String,
    pub(crate) cases: Vec<CaseResult>,
    /// Why grading did not begin or ended early. The cases that were not played are skipped.
    pub(crate) stop: Option<Stop>,
    pub(crate) duration: Duration,
}

impl Grade {
    pub(crate) fn score(&self) -> f64 {
        sum(self.cases.iter().map(CaseResult::score))
    }

    /// The points of all cases. Skipped ones count, or a group would gain by making a case impossible.
    pub(crate) fn possible(&self) -> f64 {
        sum(self.cases.iter().map(|case| case.points))
    }

    /// The cases whose verdict has this [label](Verdict::label).
    pub(crate) fn cases_with(&self, label: &str) -> impl Iterator<Item = &CaseResult> {
        self.cases.iter().filter(move |case| case.verdict.label() == label)
    }
}

/// Rounds to thousandths, so that 0.1 and 0.2 points make 0.3.
fn sum(points: impl Iterator<Item = f64>) -> f64 {
    (points.fold(0.0, |sum, points| sum + points) * 1000.0).round() / 1000.0
}
