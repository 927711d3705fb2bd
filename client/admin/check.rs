//! `synod check`: checks a recorded history for linearizability.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use synod::history::{self, History, Options, ReadError, Report};
use synod_base::text::MAX_DATA_BYTES;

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

    /// Refuse a larger history. It is checked in memory.
    #[arg(long, value_name = "MIB", default_value_t = (MAX_DATA_BYTES >> 20) as u32)]
    pub(crate) max_mib: u32,
}

/// The result of `synod check`. The discriminant is the exit code; other commands use different codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckExit {
    Valid = 0,
    Invalid = 1,
    /// The check was inconclusive or did not run. The printed output distinguishes the two cases.
    Undecided = 2,
}

pub(crate) fn run(args: &CheckArgs) -> ExitCode {
    let checked = read(&args.file, args.max_mib).and_then(|history| {
        let options = Options { budget: args.budget, ..Options::default() };
        let report = history::check(&history, options).map_err(|error| error.to_string())?;
        Ok((history, report))
    });
    let outcome = match checked {
        Ok((history, report)) => {
            let (text, outcome) = summarize(&history, &report, args.budget);
            if let Err(error) = output::write(&text) {
                return output::failed(&error, "").into();
            }
            outcome
        }
        Err(error) => {
            _ = writeln!(output::stderr(), "error: not checked: {}: {error}", args.file.display());
            CheckExit::Undecided
        }
    };
    ExitCode::from(outcome as u8)
}

fn read(path: &Path, max_mib: u32) -> Result<History, String> {
    let max_bytes = u64::from(max_mib) << 20;
    let too_large = || format!("the history is larger than the limit of {max_mib} MiB; --max-mib raises it");
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(io::stdin().lock())
    } else {
        let file = File::open(path).map_err(|error| ReadError::Io { line: 1, error }.to_string())?;
        if file.metadata().is_ok_and(|metadata| metadata.len() > max_bytes) {
            return Err(too_large());
        }
        Box::new(file)
    };
    // A pipe reports no size, so the bytes are counted too.
    let mut source = source.take(max_bytes + 1);
    let history = History::read(BufReader::new(&mut source));
    // The size comes first: a history that the limit has cut may look malformed, or even valid.
    if source.limit() == 0 {
        return Err(too_large());
    }
    history.map_err(|error| error.to_string())
}

/// Formats the counterexamples, then a summary line.
fn summarize(history: &History, report: &Report, budget: u64) -> (String, CheckExit) {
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
        (0, 0) => CheckExit::Valid,
        (0, _) => CheckExit::Undecided,
        _ => CheckExit::Invalid,
    };
    _ = match outcome {
        CheckExit::Valid => write!(text, "valid: every object is linearizable"),
        CheckExit::Invalid => write!(text, "invalid: {invalid} of {} objects", report.trials.len()),
        CheckExit::Undecided => write!(text, "undecided: {undecided} of {} objects", report.trials.len()),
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

#[cfg(test)]
mod tests {
    use synod::history::{Answer, Event, Op, Verdict};

    use super::*;

    /// Returns a write of a number with its result, and a read that finds the number.
    type Workload = fn(u64) -> [(Op, Answer); 2];

    const WORKLOADS: [Workload; 3] = [
        |number| [(put(number), Answer::Done), (get(), read_of(number, None))],
        |number| [(put(number), Answer::Written { version: number + 1 }), (get(), read_of(number, Some(number + 1)))],
        |number| {
            let write = Op::WriteRegister { key: "a".to_owned(), value: number.to_string() };
            [(write, Answer::Done), (Op::ReadRegister { key: "a".to_owned() }, read_of(number, None))]
        },
    ];

    fn put(number: u64) -> Op {
        Op::Put { key: "a".to_owned(), value: number.to_string() }
    }

    fn get() -> Op {
        Op::Get { key: "a".to_owned() }
    }

    fn read_of(number: u64, version: Option<u64>) -> Answer {
        Answer::Found { value: number.to_string(), version }
    }

    /// A history of sequential writes, with a read that returns `stale` inserted after the first `read_at` writes.
    fn stale_read(workload: Workload, writes: u64, read_at: u64, stale: u64) -> History {
        let mut operations: Vec<_> = (0..writes).map(|number| workload(number)[0].clone()).collect();
        operations.insert(read_at as usize, workload(stale)[1].clone());
        let events = operations.into_iter().flat_map(|(op, answer)| {
            let (process, time_ns) = (1, 0);
            [Event::Invoke { process, time_ns, op }, Event::Return { process, time_ns, answer, revision: None }]
        });
        History::from_events(events).unwrap()
    }

    /// The step budget also limits the shrinking of the counterexample. So if the counterexample is minimal, shrinking
    /// needed only a linear number of steps.
    #[test]
    fn a_stale_read_is_explained_in_a_linear_number_of_steps() {
        for (workload, writes) in WORKLOADS.into_iter().flat_map(|workload| [(workload, 1_000), (workload, 10_000)]) {
            let half = writes / 2;
            for (read_at, stale) in [(writes, 0), (writes, half), (writes, writes - 2), (half, 0), (half, half - 2)] {
                let history = stale_read(workload, writes, read_at, stale);
                let report = history::check(&history, Options { budget: 8 * writes, ..Options::default() }).unwrap();
                assert!(report.trials[0].steps <= writes + 1);
                let Verdict::Invalid(witness) = &report.trials[0].verdict else { panic!("{report:?}") };
                let case = format!("{}, read after {read_at} of {writes}", witness.culprit);
                assert_eq!(witness.culprit.answer(), Some(&workload(stale)[1].1), "{case}");
                assert!(witness.operations.len() <= 3, "{case}: {} operations", witness.operations.len());
            }
        }
    }

    #[test]
    fn shrinking_stops_when_the_budget_is_used_up() {
        let history = stale_read(WORKLOADS[0], 100_000, 100_000, 99_998);
        let report = history::check(&history, Options { budget: 100_001, ..Options::default() }).unwrap();
        let witness = report.witnesses().next().unwrap();
        assert_eq!(witness.culprit.answer(), Some(&read_of(99_998, None)));
        assert_eq!(summarize(&history, &report, 100_001).1, CheckExit::Invalid);
    }
}
