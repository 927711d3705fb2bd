//! `synod grade` and `synod lab`: black-box grading of servers written in any language.
//!
//! This crate is internal to Synod. Its items may change in any release.
//!
//! The grader starts a submission's servers, puts a proxy on every link between them, and runs cases by holding,
//! dropping and delivering their messages. Verdicts depend on requests, responses and files, never on a server's output.
//!
//! | module | purpose |
//! |---|---|
//! | `args` | command-line arguments |
//! | `class` | reads lab files and grades submissions concurrently |
//! | `labs` | the cases and rules for Paxos, two-phase commit, Bully and boards |
//! | `engine` | the case runner and the cluster that all labs use |
//! | `servers` | a submission's processes: directories, ports, limits, network namespaces |
//! | `wire` | transports, proxies, and patterns for messages |
//! | `results`, `defects`, `rubric` | verdicts, their causes, and scores |
//! | `report` | report formats |
//! | `init`, `kit` | lab file generation; the handout and the starter servers |

mod args;
mod class;
mod defects;
mod engine;
mod init;
mod kit;
mod labs;
mod report;
mod results;
mod rubric;
mod servers;
mod wire;

use std::borrow::Cow;

use args::{Format, GradeAction};
pub use args::{GradeArgs, LabAction, Language};
use report::Report;
use results::Grade;
use servers::{Stop, supervisor};

/// The result of a completed `synod grade`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// No case failed.
    Success,
    /// A case failed, or a submission could not be graded.
    Failure,
    /// The lab file that `synod grade init` generated, for the caller to print.
    LabFile(String),
}

/// Why a command did not complete.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An argument or a lab file is wrong.
    #[error("{0}")]
    Usage(String),
    /// A report file could not be written.
    #[error("{0}")]
    Write(String),
    /// SIGINT or SIGTERM arrived.
    #[error("interrupted; {0}")]
    Interrupted(String),
}

/// Runs `synod grade`. `print` receives the report for stdout, with ANSI colours if `colours` is set.
///
/// The grader starts each server through `grade supervise` of the current executable, so that program must pass its
/// `grade` subcommand to this function.
///
/// # Errors
/// See [`Error`]. The report is still printed if a file cannot be written, or if a signal arrives after at least one
/// submission was graded.
pub fn run(args: &GradeArgs, colours: bool, print: &mut dyn FnMut(&str)) -> Result<Outcome, Error> {
    match &args.action {
        None => grade(args, colours, print),
        Some(GradeAction::Init(args)) => init::run(args).map(Outcome::LabFile).map_err(|stop| match stop {
            Stop::Interrupted => Error::Interrupted("all servers were stopped".to_owned()),
            stop => Error::Usage(report::printable(&stop.to_string())),
        }),
        Some(GradeAction::Supervise { job }) => {
            supervisor::run(job);
            Ok(Outcome::Success)
        }
    }
}

/// Runs `synod lab`, and returns the message for the user. `quote` quotes a path in a suggested shell command.
///
/// # Errors
/// The directory is not empty or cannot be written.
pub fn lab(LabAction::New { dir, language }: &LabAction, quote: fn(&str) -> Cow<'_, str>) -> Result<String, Error> {
    let source = kit::write(dir, *language).map_err(Error::Usage)?;
    let dir = dir.to_string_lossy();
    let word = quote(&dir);
    Ok(format!(
        "Created the lab in {dir}. Read README.md, complete {source}, and check your work with:\n  synod grade {word}\n"
    ))
}

fn grade(args: &GradeArgs, colours: bool, print: &mut dyn FnMut(&str)) -> Result<Outcome, Error> {
    if args.files.len() > 1 && !args.all {
        return Err(Error::Usage("add --all to grade several submissions".to_owned()));
    }
    report::check_paths(args).map_err(Error::Usage)?;
    let mut class = class::grade(args).map_err(Error::Usage)?;
    let submitted = class.len();
    class.retain(|graded| graded.stop != Some(Stop::Interrupted));
    match &class[..] {
        [] => return Err(Error::Interrupted("all servers were stopped".to_owned())),
        // Gradescope shows a student nothing but the report, so the error must go there.
        [Grade { stop: Some(Stop::Setup(why)), .. }] if !args.all && args.gradescope.is_none() => {
            return Err(Error::Usage(why.clone()));
        }
        _ => {}
    }
    let report = Report { class: &class, is_class: args.all, hints: args.hints };
    print(&if args.output == Format::Text { report.text(colours) } else { report.json() });
    report.write_files(args).map_err(Error::Write)?;
    if class.len() < submitted {
        return Err(Error::Interrupted(format!("the reports cover {} of {submitted} submissions", class.len())));
    }
    Ok(if class.iter().all(|graded| graded.status() == "passed") { Outcome::Success } else { Outcome::Failure })
}
