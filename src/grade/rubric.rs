//! The table `[rubric]` of a lab file: the points of cases, and the cost of defects.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::defects::Defect;
use crate::results::{CaseResult, sum};

#[derive(Default, Deserialize)]
pub(crate) struct Rubric {
    safety: Option<f64>,
    liveness: Option<f64>,
    /// The points of each case, by case ID. Cases that are not listed keep their default points.
    #[serde(flatten)]
    pub(crate) points: BTreeMap<String, f64>,
}

/// The cost of one defect, in percent of the maximum score.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Deductions {
    pub(crate) safety: f64,
    pub(crate) liveness: f64,
}

impl Rubric {
    pub(crate) fn waived(&self) -> Vec<String> {
        let is_waived = |id: &&String| self.safety.is_some() && self.points[*id] == 0.0;
        self.points.keys().filter(is_waived).cloned().collect()
    }

    /// Sets the points of the cases, and returns the deductions if the rubric has them.
    pub(crate) fn apply(&self, cases: &mut [CaseResult]) -> Result<Option<Deductions>, String> {
        if let Some((id, points)) = self.points.iter().find(|(_, points)| !(0.0..=1e6).contains(*points)) {
            return Err(format!("[rubric]: '{id}' has {points} points; expected 0 to 1000000"));
        }
        for case in cases {
            if let Some(&points) = self.points.get(&case.id) {
                (case.points, case.is_required) = (points, points > 0.0);
            }
        }
        match (self.safety, self.liveness) {
            (None, None) => Ok(None),
            (Some(safety), Some(liveness)) if 0.0 <= liveness && liveness < safety && safety <= 100.0 => {
                Ok(Some(Deductions { safety, liveness }))
            }
            _ => {
                Err("[rubric]: set both safety and liveness, in percent, with 0 <= liveness < safety <= 100".to_owned())
            }
        }
    }
}

impl Deductions {
    /// The default for new labs.
    pub(crate) const RECOMMENDED: Self = Self { safety: 40.0, liveness: 10.0 };

    /// The cap on the total cost of liveness defects: less than one safety defect.
    pub(crate) fn liveness_limit(self) -> f64 {
        (self.safety - self.liveness).max(self.liveness)
    }

    pub(crate) fn charge(self, defects: &mut [Defect<'_>], possible: f64) {
        let mut remaining = self.liveness_limit();
        // A safety defect is charged for allowing a wrong outcome, so that outcome is not charged again.
        let is_outcome_charged = defects.iter().any(|it| it.is_safety() && it.is_required() && !it.is_wrong_outcome());
        for defect in defects {
            let percent = match () {
                () if !defect.is_required() || defect.is_wrong_outcome() && is_outcome_charged => 0.0,
                () if defect.is_safety() => self.safety,
                () => {
                    let charged = self.liveness.min(remaining);
                    remaining -= charged;
                    charged
                }
            };
            defect.cost = sum([possible * percent / 100.0].into_iter());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::defects::Cause;
    use crate::results::{Failure, Grade, RUNS, Rule, Verdict};

    const UNSAFE: Cause = Cause::safety("unsafe");
    const BROKEN: Cause = Cause::safety("unsafe without any fault");
    const STUCK: Cause = Cause::liveness("stuck");
    const OUTCOME: Cause = Cause::safety("agreement");
    const NEW: &str = "safety = 40\nliveness = 10";

    /// The score of ten cases with ten points each, of which the first ones fail with these causes.
    fn score(rubric: &str, causes: &[Cause]) -> f64 {
        let rule = |cause: Cause| Rule { name: cause.title, cause, ..RUNS };
        let failure = |cause| Failure { needs_no_fault: cause == BROKEN, ..Failure::new(rule(cause), String::new()) };
        let failed = |&cause| Verdict::Failed(vec![failure(cause)]);
        let case = |at: usize| {
            let verdict = causes.get(at).map_or(Verdict::Passed(None), failed);
            CaseResult { id: format!("c{at}"), title: String::new(), points: 10.0, is_required: true, verdict }
        };
        let mut cases: Vec<_> = (0..10).map(case).collect();
        let deductions = toml::from_str::<Rubric>(rubric).unwrap().apply(&mut cases).unwrap();
        Grade { name: String::new(), cases, deductions, stop: None, duration: Duration::ZERO }.score().unwrap()
    }

    #[test]
    fn failures_with_one_cause_are_deducted_once() {
        assert_eq!(score(NEW, &[STUCK; 7]), 90.0);
        assert_eq!(score(NEW, &[STUCK, UNSAFE, UNSAFE]), 50.0);
        assert_eq!(score(NEW, &["a", "b", "c"].map(Cause::safety)), 0.0);
    }

    #[test]
    fn a_wrong_outcome_is_free_only_beside_a_charged_safety_defect() {
        assert_eq!(score(NEW, &[OUTCOME, UNSAFE]), 60.0);
        assert_eq!(score(NEW, &[OUTCOME, STUCK]), 50.0);
        assert_eq!(score(&format!("{NEW}\nc0 = 0"), &[UNSAFE, OUTCOME]), 54.0);
    }

    #[test]
    fn any_safe_submission_beats_an_unsafe_one() {
        assert_eq!(score(NEW, &["a", "b", "c", "d", "e", "f"].map(Cause::liveness)), 70.0);
        assert_eq!(score(NEW, &[UNSAFE]), 60.0);
    }

    #[test]
    fn disagreement_without_any_fault_ranks_last_under_every_rubric() {
        assert_eq!([NEW, ""].map(|rubric| score(rubric, &[STUCK, BROKEN])), [0.0, 0.0]);
    }

    #[test]
    fn a_case_without_points_costs_nothing() {
        assert_eq!(score(&format!("{NEW}\nc0 = 0"), &[UNSAFE]), 90.0);
    }

    #[test]
    fn without_deductions_each_failed_case_costs_its_points() {
        assert_eq!(score("", &[STUCK, STUCK, UNSAFE]), 70.0);
    }
}
