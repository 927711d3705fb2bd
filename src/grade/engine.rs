//! The engine that runs the cases of every lab.
//!
//! ```text
//!   Suite ──▶ Lab ──▶ Driver ──▶ Cluster ──▶ proxies ──▶ servers
//!                       └──▶ Recorder
//! ```
//!
//! A [`Lab`] parses its lab file and judges one case at a time. A [`Suite`] selects and orders the cases and collects
//! their verdicts. Within a case, a [`Driver`] decides what happens to each call that the [`Cluster`] intercepts.

mod cluster;
mod recorder;

pub(crate) use cluster::{Cluster, Driver, Event, Network, RequestId};
pub(crate) use recorder::{Recorder, Sent};

use crate::results::{CaseResult, Verdict};
use crate::servers::{Stop, Submission};
use crate::wire::message::Endpoint;

/// The keys common to all lab files.
pub(crate) const COMMON_KEYS: [&str; 6] = ["name", "lab", "transport", "path", "servers", "rubric"];

/// The default of `patience_ms` in a lab file.
pub(crate) const DEFAULT_PATIENCE_MS: u32 = 10_000;

/// A parsed lab file, with the cases of its protocol.
pub(crate) trait Lab: Sized + 'static {
    /// The lab-specific definition of a case.
    type Plan: 'static;

    /// All cases, in the order of the report.
    const CASES: &'static [Case<Self::Plan>];

    /// Parses the text of a lab file. An error names the wrong key.
    fn parse(text: &str, options: Options) -> Result<Self, String>;

    /// Whether the grader's calls tell a server the addresses of the other servers.
    fn passes_peers(&self) -> bool;

    /// Checks in a handshake that the lab file describes the servers, and returns the function that judges one case.
    fn start<'a>(
        &'a self,
        submission: &'a Submission,
    ) -> Result<impl FnMut(&Self::Plan) -> Result<Verdict, Stop>, Stop>;

    /// Whether a case may use up the time limit, and must therefore run after the others.
    fn runs_last(_plan: &Self::Plan) -> bool {
        false
    }
}

pub(crate) struct Case<P> {
    /// The name in the rubric and on the command line.
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    /// The default; a rubric overrides it.
    pub(crate) points: f64,
    pub(crate) plan: P,
}

/// The settings that all labs share. The command line and the teacher's rubric override a submission's lab file.
#[derive(Clone, Default)]
pub(crate) struct Options {
    /// The cases that will run.
    pub(crate) selected: Vec<String>,
    /// The cases to which a rubric with deductions gives 0 points.
    pub(crate) waived: Vec<String>,
    pub(crate) endpoint: Endpoint,
    /// The seed of the first random schedule; the others count up from it.
    pub(crate) seed: u64,
    /// The number of random schedules.
    pub(crate) schedules: Option<usize>,
}

/// A [`Lab`] with its type erased.
pub(crate) struct Suite {
    /// All cases, marked as skipped until they run.
    pub(crate) cases: Vec<CaseResult>,
    pub(crate) load: Loader,
}

/// Parses a lab file, like [`Lab::parse`].
type Loader = fn(&str, Options) -> Result<Box<dyn Runner>, String>;

impl Suite {
    pub(crate) fn of<L: Lab>() -> Self {
        let pending = |case: &Case<L::Plan>| CaseResult {
            id: case.id.to_owned(),
            title: case.title.to_owned(),
            points: case.points,
            is_required: true,
            verdict: Verdict::Skipped("grading ended before this case".to_owned()),
        };
        let cases = L::CASES.iter().map(pending).collect();
        Self { cases, load: |text, options| Ok(Box::new(L::parse(text, options)?)) }
    }
}

pub(crate) trait Runner {
    fn passes_peers(&self) -> bool;

    /// Runs the cases in `results`, sets their verdicts, and calls `on_verdict` after each. A server that crashes or
    /// exceeds a limit fails the current case, and a missing setting skips it; any other [`Stop`] ends the run.
    fn run(
        &self,
        submission: &Submission,
        results: &mut [CaseResult],
        on_verdict: &mut dyn FnMut(&CaseResult),
    ) -> Result<(), Stop>;
}

impl<L: Lab> Runner for L {
    fn passes_peers(&self) -> bool {
        Lab::passes_peers(self)
    }

    fn run(
        &self,
        submission: &Submission,
        results: &mut [CaseResult],
        on_verdict: &mut dyn FnMut(&CaseResult),
    ) -> Result<(), Stop> {
        let (mut judge, mut end) = (self.start(submission)?, Ok(()));
        let cases = |last| L::CASES.iter().filter(move |case| L::runs_last(&case.plan) == last);
        for case in cases(false).chain(cases(true)) {
            let Some(result) = results.iter_mut().find(|result| result.id == case.id) else { continue };
            result.verdict = match judge(&case.plan) {
                Err(stop @ Stop::Server(_)) => Verdict::stopped(&stop),
                Err(Stop::MissingSetting(why)) => {
                    if result.is_required {
                        end = Err(Stop::MissingSetting(why.clone()));
                    }
                    Verdict::Skipped(why)
                }
                verdict => verdict?,
            };
            on_verdict(result);
        }
        end
    }
}
