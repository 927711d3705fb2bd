//! `synod sim`: runs seeds on all cores, and prints statistics or a shrunk counterexample.

pub(crate) mod args;
pub(crate) mod explore;
mod full;
mod overlay;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::panic;
use std::path::{Path, PathBuf};
use std::time::Instant;

use args::SimArgs;
use comfy_table::{CellAlignment, Table, presets};
use indicatif::{ProgressBar, ProgressStyle};
use log::error;
use rayon::prelude::*;
use synod::sim::shrink::{Shrunk, shrink};
use synod::sim::{Fault, MAX_NODES, Options, Protocol, Report, Tally, Violation, run as run_seed, traced};

use crate::output;
use crate::status::Status;

/// The seeds per batch. Failures are checked between batches, so the reported seed is deterministic.
const CHUNK: u64 = 2048;

pub(crate) fn run(args: &SimArgs) -> Status {
    // Silence the panic hook. A panic in a protocol is reported as a violation, and the hook could print it a thousand
    // times.
    let hook = panic::take_hook();
    panic::set_hook(Box::new(|_| {}));
    let mut out = Out { stdout: io::stdout().lock(), failed: false };
    let done = try_run(args, &mut out).and_then(|status| out.flush().map(|()| status));
    panic::set_hook(hook);
    match done {
        Ok(status) => status,
        Err(error) if out.failed && error.kind() != io::ErrorKind::BrokenPipe => output::failed(&error, ""),
        // After any other I/O error it is unknown whether the invariants hold, so report neither success nor a
        // violation.
        Err(error) => {
            error!("{error}");
            Status::Unavailable
        }
    }
}

/// Stdout with a failure flag, to distinguish its errors from those of trace files.
struct Out {
    stdout: io::StdoutLock<'static>,
    failed: bool,
}

impl Write for Out {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stdout.write(bytes).inspect_err(|_| self.failed = true)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stdout.flush().inspect_err(|_| self.failed = true)
    }
}

fn try_run(args: &SimArgs, out: &mut impl Write) -> io::Result<Status> {
    if let Some(nodes) = args.nodes.filter(|&nodes| nodes > MAX_NODES) {
        return overlay::run(nodes, args.seed.unwrap_or(0), out);
    }
    let steps = args.steps.unwrap_or_else(|| args.protocol.steps());
    let options = Options { protocol: args.protocol, nodes: args.nodes, steps, faults: args.faults };
    let Range { start: first, end } = args.shard_seeds();
    let seeds = end - first;
    if args.shard.is_some() {
        writeln!(out, "This shard runs seeds {first} to {}.", end - 1)?;
        out.flush()?;
    }
    if args.full {
        return full::run(args, out);
    }
    let pool = rayon::ThreadPoolBuilder::new().thread_name(|at| format!("simulation {at}")).build();
    let pool = pool.map_err(io::Error::other)?;
    let since = Instant::now();
    match pool.install(|| run_seeds(first..end, options)) {
        Ok(sum) => {
            let seconds = since.elapsed().as_secs_f64();
            write!(out, "{}", table(&sum, options.protocol, seconds, pool.current_num_threads()))?;
            if let Some(hash) = sum.only_hash {
                writeln!(out, "trace hash: {hash:016x}")?;
            }
            if let (Some(file), Some(_)) = (&args.trace, sum.only_hash) {
                write_trace(first, options, file)?;
                writeln!(out, "Trace written to {}.", file.display())?;
            }
            write_verdict(seeds, out)?;
            Ok(Status::Done)
        }
        Err(violation) => explain(out, options, violation, args.trace.clone()).map(|()| Status::Refused),
    }
}

fn progress_bar(seeds: u64) -> ProgressBar {
    let bar = ProgressBar::new(seeds);
    let style = ProgressStyle::with_template("{bar:40} {human_pos}/{human_len} seeds, {per_sec}, {eta} left");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

fn write_verdict(seeds: u64, out: &mut impl Write) -> io::Result<()> {
    writeln!(out, "All invariants held in {seeds} {}.", if seeds == 1 { "seed" } else { "seeds" })
}

fn in_file(file: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", file.display()))
}

/// The totals of all runs.
#[derive(Default)]
struct Sum {
    seeds: u64,
    steps: u64,
    ticks: u64,
    tally: Tally,
    /// The hash of the trace, if there was only one run.
    only_hash: Option<u64>,
}

impl Sum {
    fn of(report: &Report) -> Self {
        let &Report { steps, ticks, trace_hash, tally, .. } = report;
        Self { seeds: 1, steps, ticks, tally, only_hash: Some(trace_hash) }
    }

    fn merge(mut self, other: &Self) -> Self {
        self.only_hash = if self.seeds == 0 { other.only_hash } else { None };
        self.seeds += other.seeds;
        self.steps += other.steps;
        self.ticks += other.ticks;
        self.tally += other.tally;
        self
    }
}

/// Runs the seeds on all threads of the pool until a seed fails. Returns the lowest failing seed.
fn run_seeds(seeds: Range<u64>, options: Options) -> Result<Sum, Violation> {
    let bar = progress_bar(seeds.end - seeds.start);
    let mut sum = Sum::default();
    let mut at = seeds.start;
    while at < seeds.end {
        let chunk = at..seeds.end.min(at.saturating_add(CHUNK));
        at = chunk.end;
        let runs = chunk.into_par_iter().map(|seed| {
            let result = run_seed(seed, options).map(|report| Sum::of(&report));
            bar.inc(1);
            result
        });
        let both = |one: Result<Sum, Violation>, other: Result<Sum, Violation>| match (one, other) {
            (Ok(one), Ok(other)) => Ok(one.merge(&other)),
            (Err(one), Err(other)) => Err(if one.seed < other.seed { one } else { other }),
            (Err(violation), _) | (_, Err(violation)) => Err(violation),
        };
        match runs.reduce(|| Ok(Sum::default()), both) {
            Ok(more) => sum = sum.merge(&more),
            Err(violation) => {
                bar.abandon();
                return Err(violation);
            }
        }
    }
    bar.finish_and_clear();
    Ok(sum)
}

fn table(sum: &Sum, protocol: Protocol, seconds: f64, cores: usize) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table.set_header(["fault", "count", "activity", "count"]);
    for column in [1, 3] {
        if let Some(column) = table.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    let rate = sum.steps as f64 / seconds.max(1e-9) / cores.min(usize::try_from(sum.seeds).unwrap_or(cores)) as f64;
    let totals = [("seeds", sum.seeds), ("protocol steps", sum.steps), ("ticks", sum.ticks)];
    let mut right = totals.into_iter().chain(sum.tally.named(protocol)).map(|(name, count)| (name, count.to_string()));
    let left: Vec<_> = Fault::ALL.into_iter().map(|fault| (fault.name(), sum.tally.of(fault).to_string())).collect();
    let mut left = left.into_iter();
    loop {
        let row = (left.next(), right.next());
        if row == (None, None) {
            break;
        }
        let ((one, one_count), (two, two_count)) = (row.0.unwrap_or_default(), row.1.unwrap_or_default());
        table.add_row([one, &one_count, two, &two_count]);
    }
    format!("{table}\n{rate:.0} protocol steps per second per core, {seconds:.1} s\n")
}

/// Reports a violation, shrinks it to a smaller run that fails the same way, and writes that run's trace.
fn explain(out: &mut impl Write, options: Options, violation: Violation, file: Option<PathBuf>) -> io::Result<()> {
    let seed = violation.seed;
    writeln!(out, "VIOLATION in seed {seed}, after {} steps:", violation.step)?;
    writeln!(out, "  invariant: {}\n  violation: {}", violation.rule, violation.what)?;
    out.flush()?;
    let Shrunk { options, violation, runs } = shrink(options, violation);
    let file = file.unwrap_or_else(|| PathBuf::from(format!("sim-{seed}.jsonl")));
    let nodes = write_trace(seed, options, &file)?;
    writeln!(
        out,
        "Shrunk in {runs} runs to a counterexample of {} steps:\n  violation: {}",
        violation.step, violation.what
    )?;
    writeln!(out, "Trace written to {}; open it with 'synod explore'. Reproduce with:", file.display())?;
    writeln!(
        out,
        "  synod sim --protocol {} --seed {seed} --nodes {nodes} --steps {} --faults {}",
        options.protocol, options.steps, options.faults
    )
}

/// Writes the trace of a seed to `file`, and returns the number of initial members.
fn write_trace(seed: u64, options: Options, file: &Path) -> io::Result<usize> {
    let (_, trace) = traced(seed, options);
    File::create(file).and_then(|file| trace.write(BufWriter::new(file))).map_err(|error| in_file(file, &error))?;
    Ok(trace.header.founders.map_or(trace.header.nodes.len(), |count| count as usize))
}
