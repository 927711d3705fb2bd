//! Groups the failures of a submission by cause, so that a report names each defect once.

use crate::results::{CaseResult, Failure, sum};

/// A kind of defect. Its title identifies it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cause {
    pub(crate) title: &'static str,
    /// Whether the defect can produce a wrong result, not just a missing one.
    pub(crate) is_safety: bool,
    /// Possible root causes. This cause counts as a separate defect only if none of them is found.
    symptom_of: &'static [Self],
}

/// The failures with one cause.
pub(crate) struct Defect<'a> {
    pub(crate) title: &'static str,
    /// Never empty. The first failure shows the root cause, not a symptom.
    failures: Vec<(&'a CaseResult, &'a Failure)>,
    /// The deduction, in points.
    pub(crate) cost: f64,
}

impl Cause {
    pub(crate) const fn safety(title: &'static str) -> Self {
        Self { title, is_safety: true, symptom_of: &[] }
    }

    pub(crate) const fn liveness(title: &'static str) -> Self {
        Self { title, is_safety: false, symptom_of: &[] }
    }

    pub(crate) const fn or_symptom_of(self, symptom_of: &'static [Self]) -> Self {
        Self { symptom_of, ..self }
    }

    pub(crate) const fn proven_unsafe(self) -> Self {
        Self { is_safety: true, ..self }
    }

    /// The title of the root cause among the causes in `found`.
    fn root(self, found: &[&str]) -> &'static str {
        self.symptom_of.iter().find(|cause| found.contains(&cause.title)).map_or(self.title, |cause| cause.root(found))
    }
}

/// The defects, with safety defects first. A failed case's points are charged to the defect behind its first failure.
pub(crate) fn group(cases: &[CaseResult]) -> Vec<Defect<'_>> {
    let failures = || cases.iter().flat_map(|case| case.failures().iter().map(move |failure| (case, failure)));
    let found: Vec<&str> = failures().map(|(_, failure)| failure.cause.title).collect();
    let mut defects = Vec::<Defect<'_>>::new();
    for (case, failure) in failures() {
        let title = failure.cause.root(&found);
        match defects.iter_mut().find(|defect| defect.title == title) {
            Some(defect) => defect.failures.push((case, failure)),
            None => defects.push(Defect { title, failures: vec![(case, failure)], cost: 0.0 }),
        }
    }
    for Defect { title, failures, cost } in &mut defects {
        failures.sort_by_key(|(_, failure)| failure.cause.title != *title);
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
