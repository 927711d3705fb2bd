//! Groups the failures of a submission by cause, so that a report names each defect once.
//!
//! A failure's cause depends only on its own run and on control runs, never on the verdicts of other cases. So a whole
//! run names every defect that its cases name alone.

use crate::results::{CaseResult, Failure, sum};

/// A kind of defect. Its title identifies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cause {
    pub(crate) title: &'static str,
    /// Whether the defect can produce a wrong result, not just a missing one.
    pub(crate) is_safety: bool,
}

/// The failures with one cause.
pub(crate) struct Defect<'a> {
    pub(crate) title: &'static str,
    /// Never empty. Safety violations come first.
    failures: Vec<(&'a CaseResult, &'a Failure)>,
    /// The deduction, in points.
    pub(crate) cost: f64,
}

impl Cause {
    pub(crate) const fn safety(title: &'static str) -> Self {
        Self { title, is_safety: true }
    }

    pub(crate) const fn liveness(title: &'static str) -> Self {
        Self { title, is_safety: false }
    }
}

/// The defects, with safety defects first. A failed case's points are charged to the defect behind its first failure.
pub(crate) fn group(cases: &[CaseResult]) -> Vec<Defect<'_>> {
    let mut defects = Vec::<Defect<'_>>::new();
    for (case, failure) in cases.iter().flat_map(|case| case.failures().iter().map(move |failure| (case, failure))) {
        let title = failure.cause.title;
        match defects.iter_mut().find(|defect| defect.title == title) {
            Some(defect) => defect.failures.push((case, failure)),
            None => defects.push(Defect { title, failures: vec![(case, failure)], cost: 0.0 }),
        }
    }
    for Defect { failures, cost, .. } in &mut defects {
        failures.sort_by_key(|(_, failure)| (!failure.cause.is_safety, failure.is_disagreement()));
        let firsts = failures.iter().filter(|(case, failure)| std::ptr::eq(&case.failures()[0], *failure));
        *cost = sum(firsts.map(|(case, _)| case.points));
    }
    defects.sort_by_key(|defect| !defect.is_safety());
    defects
}

impl<'a> Defect<'a> {
    pub(crate) fn is_safety(&self) -> bool {
        self.failures.iter().any(|(_, failure)| failure.cause.is_safety)
    }

    /// Whether only the protocol's outcome is known to be wrong, and not the step that made it so.
    pub(crate) fn is_wrong_outcome(&self) -> bool {
        let rule = self.example().rule;
        ["agreement", "atomic"].contains(&rule.name) && rule.cause.title == self.title
    }

    pub(crate) fn needs_no_fault(&self) -> bool {
        self.failures.iter().any(|(_, failure)| failure.needs_no_fault)
    }

    pub(crate) fn is_required(&self) -> bool {
        self.failures.iter().any(|(case, _)| case.is_required)
    }

    /// The IDs of the cases that fail because of this defect.
    pub(crate) fn cases(&self) -> Vec<&'a str> {
        let mut ids = Vec::new();
        for (case, _) in &self.failures {
            ids.extend(Some(&*case.id).filter(|id| !ids.contains(id)));
        }
        ids
    }

    pub(crate) fn example(&self) -> &'a Failure {
        self.failures[0].1
    }

    /// A failure in which two values are chosen, unless [`Self::example`] already shows one.
    pub(crate) fn disagreement(&self) -> Option<&'a Failure> {
        let found = self.failures.iter().map(|(_, failure)| *failure).filter(|failure| failure.is_disagreement());
        found.min_by_key(|failure| !failure.needs_no_fault).filter(|_| !self.example().is_disagreement())
    }
}
