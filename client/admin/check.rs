//! `synod check`: checks a recorded history for linearizability.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use synod::history::{self, History, Options, ReadError, Report};

use crate::output;

/// A history to check.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct CheckArgs {
    /// The recorded history, as JSON lines; `-` is stdin.
    #[arg(value_name = "HISTORY.jsonl")]
    pub(crate) file: PathBuf,

    /// Search steps per object before it is reported as undecided.
    #[arg(long, value_name = "STEPS", default_value_t = Options::BUDGET, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) budget: u64,
}

/// What came of it; the number is the exit code, which has a meaning of its own here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Valid = 0,
    Invalid = 1,
    /// Undecided or not checked; the output distinguishes them.
    Undecided = 2,
}

pub(crate) fn run(args: &CheckArgs) -> ExitCode {
    let checked = read(&args.file).map_err(|error| error.to_string()).and_then(|history| {
        let options = Options { budget: args.budget, ..Options::default() };
        let report = history::check(&history, options).map_err(|error| error.to_string())?;
        Ok((history, report))
    });
    let outcome = match checked {
        Ok((history, report)) => {
            let (text, outcome) = tell(&history, &report, args.budget);
            if let Err(error) = output::write(&text) {
                return output::failed(&error, "").into();
            }
            outcome
        }
        Err(error) => {
            _ = writeln!(output::stderr(), "error: not checked: {}: {error}", args.file.display());
            Outcome::Undecided
        }
    };
    ExitCode::from(outcome as u8)
}

fn read(path: &Path) -> Result<History, ReadError> {
    let lines: Box<dyn BufRead> = match path {
        path if path == Path::new("-") => Box::new(io::stdin().lock()),
        path => Box::new(BufReader::new(File::open(path).map_err(|error| ReadError::Io { line: 1, error })?)),
    };
    History::read(lines)
}

/// The witnesses first, then a summary line.
fn tell(history: &History, report: &Report, budget: u64) -> (String, Outcome) {
    let mut text = String::new();
    for witness in report.witnesses() {
        // Writing to a String cannot fail.
        _ = writeln!(text, "{witness}\n");
    }
    for object in report.undecided() {
        _ = writeln!(text, "{object}: undecided after {budget} steps; a larger --budget may help");
    }
    let invalid = report.witnesses().count();
    let undecided = report.undecided().count();
    let outcome = match (invalid, undecided) {
        (0, 0) => Outcome::Valid,
        (0, _) => Outcome::Undecided,
        _ => Outcome::Invalid,
    };
    _ = match outcome {
        Outcome::Valid => write!(text, "valid: every object is linearizable"),
        Outcome::Invalid => write!(text, "invalid: {invalid} of {} objects", report.trials.len()),
        Outcome::Undecided => write!(text, "undecided: {undecided} of {} objects", report.trials.len()),
    };
    let (count, open, failed) = (history.count(), history.open(), history.failed());
    _ = writeln!(
        text,
        " ({} objects, {count} operations, {open} of them indefinite; {failed} others failed)",
        report.trials.len()
    );
    (text, outcome)
}

pub(crate) const EXAMPLES: &str = "\
Exit codes: 0 valid, 1 invalid, 2 undecided or not checked (see the last line).

Examples:
  synod check history.jsonl
  synod check --budget 20000000 history.jsonl";
