//! `synod sim --full`: runs a campaign on whole nodes, and prints its coverage or its first violation.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Instant;

use comfy_table::{CellAlignment, Table, presets};
use rayon::prelude::*;
use synod::sim::cluster::campaign::{Campaign, Totals};
use synod::sim::cluster::coverage::conditions;
use synod::sim::cluster::{self, Case, Options, Report, Violation};

use super::args::SimArgs;
use super::{progress_bar, write_verdict};
use crate::interrupt;
use crate::status::Status;

pub(super) fn run(args: &SimArgs, out: &mut impl Write) -> io::Result<Status> {
    let (seeds, since) = (args.shard_seeds(), Instant::now());
    let (count, options) = (seeds.end - seeds.start, Options { nodes: args.nodes, ..Options::default() });
    // On Ctrl-C, let the running seeds finish, so that they delete their files.
    let is_interrupted = interrupt::stop_flag()?;
    let goes_on = || !is_interrupted.load(Ordering::Relaxed);
    let (bar, mut campaign, mut last) = (progress_bar(count), Campaign::new(seeds), None);
    while let Some(round) = campaign.next_round().filter(|_| goes_on()) {
        let runs = round.into_par_iter().with_max_len(1).filter(|_| goes_on()).map(|mut case| {
            case.branches.extend(&args.branch);
            cluster::run(&case, &options).inspect(|_| bar.inc(1))
        });
        for report in runs.collect::<io::Result<Vec<Report>>>()? {
            if let Some(violation) = &report.violation {
                bar.abandon();
                return write_violation(args, &report, violation, out).map(|()| Status::Refused);
            }
            campaign.record(&report);
            last = Some(report);
        }
    }
    bar.finish_and_clear();
    let totals = campaign.totals();
    write_coverage(totals, since.elapsed().as_secs_f64(), out)?;
    if let Some(report) = last.filter(|_| count == 1) {
        writeln!(out, "trace hash: {:016x}", report.hash)?;
        if args.trace.is_some() {
            write_events(args, &report.case, out)?;
        }
    }
    write_verdict(totals.runs, out)?;
    if totals.runs < count {
        writeln!(out, "Interrupted: the other {} were not run.", count - totals.runs)?;
        return Ok(Status::Unavailable);
    }
    Ok(Status::Done)
}

fn write_coverage(totals: &Totals, seconds: f64, out: &mut impl Write) -> io::Result<()> {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table.set_header(["condition", "runs", "times"]);
    table.column_iter_mut().skip(1).for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    for (name, (runs, times)) in conditions().filter_map(|name| totals.conditions.get_key_value(name)) {
        table.add_row([(*name).to_owned(), runs.to_string(), times.to_string()]);
    }
    writeln!(out, "{table}")?;
    match &totals.unreached()[..] {
        _ if totals.runs <= 1 => {}
        [] => writeln!(out, "Every condition was reached.")?,
        unreached => writeln!(out, "Not reached by any run:\n  {}", unreached.join("\n  "))?,
    }
    let Totals { branched, duration, states, .. } = totals;
    writeln!(
        out,
        "{} s of virtual time in {seconds:.1} s; abstract states: {states}; branched runs: {branched}",
        duration.as_secs()
    )
}

fn write_violation(args: &SimArgs, report: &Report, violation: &Violation, out: &mut impl Write) -> io::Result<()> {
    let Report { case, duration, .. } = report;
    writeln!(out, "VIOLATION in seed {}, after {:.3} s of virtual time:", case.seed, duration.as_secs_f64())?;
    writeln!(out, "  invariant: {}\n  violation: {}", violation.rule, violation.what)?;
    let nodes = args.nodes.map(|nodes| format!(" --nodes {nodes}")).unwrap_or_default();
    writeln!(out, "Reproduce with:\n  synod sim --full {case}{nodes}")?;
    write_events(args, case, out)
}

fn write_events(args: &SimArgs, case: &Case, out: &mut impl Write) -> io::Result<()> {
    let file = args.trace.clone().unwrap_or_else(|| PathBuf::from(format!("sim-{}.log", case.seed)));
    let report = cluster::run(case, &Options { nodes: args.nodes, logs_events: true, ..Options::default() })?;
    std::fs::write(&file, report.events).map_err(|error| super::in_file(&file, &error))?;
    writeln!(out, "Events written to {}.", file.display())
}
