//! Checks a whole history, object by object, in several threads.

use std::fmt;
use std::num::NonZeroUsize;
use std::thread;

use rayon::prelude::*;

use super::models::{Board, Call, Decision, Key, Keys, Lock, Model, Queue, Register, TextFile};
use super::objects::with_expiries;
use super::search::{Budget, SearchResult, search_with_progress};
use super::witness::{self, Witness};
use super::{History, Kind, Object, Operation, changes, lists};

/// The options of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The maximum number of model steps for each object. Shrinking a counterexample gets the same number again. For
    /// most models a step takes under a microsecond, and may use a few hundred bytes of memory.
    pub budget: u64,
    /// How many objects are checked at the same time; `None` uses all cores.
    pub threads: Option<NonZeroUsize>,
}

impl Options {
    /// The default budget: about a second.
    pub const BUDGET: u64 = 1_000_000;
}

impl Default for Options {
    fn default() -> Self {
        Self { budget: Self::BUDGET, threads: None }
    }
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Some order of the operations explains all results.
    Valid,
    /// No order explains all results.
    Invalid(Box<Witness>),
    /// The budget was used up first.
    Undecided,
}

/// The check of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectReport {
    /// The object.
    pub object: Object,
    /// The number of operations on the object.
    pub operations: usize,
    /// How many steps the search took, without those for shrinking.
    pub steps: u64,
    /// The result.
    pub verdict: Verdict,
}

/// The results for all objects, ordered by object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// One report for each object.
    pub trials: Vec<ObjectReport>,
}

impl Report {
    /// Whether all objects are valid.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.trials.iter().all(|trial| trial.verdict == Verdict::Valid)
    }

    /// The counterexamples of the invalid objects.
    pub fn witnesses(&self) -> impl Iterator<Item = &Witness> {
        self.trials.iter().filter_map(|trial| match &trial.verdict {
            Verdict::Invalid(witness) => Some(&**witness),
            _ => None,
        })
    }

    /// The objects whose budget was used up.
    pub fn undecided(&self) -> impl Iterator<Item = &Object> {
        self.trials.iter().filter(|trial| trial.verdict == Verdict::Undecided).map(|trial| &trial.object)
    }
}

/// Why nothing was checked.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the checker threads: {0}")]
pub struct CheckError(#[from] rayon::ThreadPoolBuildError);

/// Checks all objects of a history in parallel, on a dedicated thread pool.
///
/// # Errors
/// The threads cannot be started.
pub fn check(history: &History, options: Options) -> Result<Report, CheckError> {
    let threads = options.threads.or_else(|| thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get);
    let pool =
        rayon::ThreadPoolBuilder::new().num_threads(threads).thread_name(|at| format!("checker {at}")).build()?;
    let objects: Vec<(&Object, &Vec<Operation>)> = history.objects().iter().collect();
    let trials = pool.install(|| {
        objects
            .into_par_iter()
            .map(|(object, operations)| check_object(history, object, operations, options.budget))
            .collect()
    });
    Ok(Report { trials })
}

/// Checks every object on the calling thread, with this budget for each.
pub fn check_alone(history: &History, budget: u64) -> Report {
    let trials = history.objects().iter().map(|(object, operations)| check_object(history, object, operations, budget));
    Report { trials: trials.collect() }
}

fn check_object(history: &History, object: &Object, operations: &[Operation], budget: u64) -> ObjectReport {
    match object.kind {
        Kind::Decision => check_model(&Decision, object, operations, budget),
        Kind::Key => check_model(&Key, object, operations, budget),
        Kind::Keys => {
            let trial = check_model(&Keys, object, &with_expiries(operations), budget);
            ObjectReport { operations: operations.len(), ..trial }
        }
        Kind::File => check_model(&TextFile, object, operations, budget),
        Kind::Lock => check_model(&Lock, object, operations, budget),
        Kind::Queue => check_model(&Queue, object, operations, budget),
        Kind::Board => check_model(&Board, object, operations, budget),
        Kind::Register => check_model(&Register, object, operations, budget),
        Kind::Lists => report_without_search(object, operations, lists::check(object, operations)),
        Kind::Changes => report_without_search(object, operations, changes::check(history, object, operations)),
    }
}

/// The report for an object that is checked without a search.
fn report_without_search(object: &Object, operations: &[Operation], witness: Option<Witness>) -> ObjectReport {
    let verdict = witness.map_or(Verdict::Valid, |witness| Verdict::Invalid(Box::new(witness)));
    ObjectReport { object: object.clone(), operations: operations.len(), steps: 0, verdict }
}

fn check_model<M: Model>(model: &M, object: &Object, operations: &[Operation], steps: u64) -> ObjectReport {
    let calls: Vec<Call<'_>> = operations.iter().map(Call::of).collect();
    let mut budget = Budget::new(steps);
    let (result, progress) = search_with_progress(model, &calls, &mut budget);
    let verdict = match result {
        SearchResult::Order => Verdict::Valid,
        SearchResult::None => {
            Verdict::Invalid(Box::new(witness::of(model, object, operations, progress, Budget::new(steps))))
        }
        SearchResult::GaveUp => Verdict::Undecided,
    };
    ObjectReport { object: object.clone(), operations: operations.len(), steps: steps - budget.left(), verdict }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "valid",
            Self::Invalid(_) => "invalid",
            Self::Undecided => "undecided",
        })
    }
}
