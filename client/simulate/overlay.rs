//! `synod sim --protocol overlay --nodes 10000`: routing cost and churn tolerance of overlays, from ten nodes upwards.

use std::io::{self, Write};
use std::time::Instant;

use comfy_table::{CellAlignment, Table, presets};
use indicatif::{ProgressBar, ProgressStyle};
use rayon::prelude::*;
use synod::sim::overlay::measure::{Figures, measure, work};
use synod::sim::overlay::{churn, sizes};

use crate::process::Source;
use crate::status::Status;

/// Measures overlays whose sizes grow tenfold up to `nodes`, and prints whether the goals are met.
pub(super) fn run(nodes: u32, seed: u64, out: &mut impl Write) -> io::Result<Status> {
    let sizes = sizes(nodes);
    let bar = ProgressBar::new(sizes.iter().map(|&size| work(size)).sum());
    let style = ProgressStyle::with_template("{bar:40} {percent} %, {eta} left");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    let since = Instant::now();
    let progress = |nodes_and_ticks| bar.inc(nodes_and_ticks);
    // Start with the largest overlay, because it takes longer than all others.
    let mut figures: Vec<Figures> = sizes.into_par_iter().rev().map(|size| measure(size, seed, &progress)).collect();
    figures.reverse();
    bar.finish_and_clear();
    let seconds = since.elapsed().as_secs_f64();
    writeln!(
        out,
        "The nodes joined through the protocol, in waves that double the ring, and stabilised; then every neighbour \
         and finger was checked.\n{}\n",
        routes(&figures)
    )?;
    writeln!(out, "{}\n", costs(&figures))?;
    writeln!(
        out,
        "{} % of the nodes replaced one by one over {} rounds of stabilisation, half of them by crashing; a client \
         tries at most {} nodes:\n{}\n",
        churn::PERCENT,
        churn::ROUNDS,
        churn::TRIES,
        churn_table(&figures)
    )?;
    writeln!(
        out,
        "{} % of the nodes failing at once, and {} rounds later (no guarantee applies: 1 key in 125 loses all three \
         replicas):\n{}",
        churn::PERCENT,
        churn::MEND_ROUNDS,
        mass_failure_table(&figures)
    )?;
    let delivered: u64 = figures.iter().map(|figures| figures.delivered).sum();
    let memory =
        Source::NATIVE.peak_resident_kib().map_or_else(String::new, |kib| format!(", peak {} MiB", kib / 1024));
    writeln!(out, "{delivered} messages, {seconds:.1} s{memory}")?;
    let missed: Vec<String> = figures.iter().flat_map(missed_goals).collect();
    for line in &missed {
        writeln!(out, "MISSED: {line}")?;
    }
    if missed.is_empty() {
        writeln!(
            out,
            "The median route is at most ½ log2 n + 1 hops; no lookup was lost while {} % of the nodes were \
             replaced.",
            churn::PERCENT
        )?;
    }
    Ok(if missed.is_empty() { Status::Done } else { Status::Refused })
}

fn half_of_log(nodes: u32) -> f64 {
    0.5 * f64::from(nodes).log2()
}

fn missed_goals(figures: &Figures) -> Vec<String> {
    let Figures { nodes, misplaced, chord, churn, .. } = figures;
    let mut missed = Vec::new();
    if *misplaced > 0 {
        missed.push(format!("{nodes} nodes: {misplaced} neighbours and fingers are wrong after stabilisation"));
    }
    if chord.hops.median as f64 > half_of_log(*nodes) + 1.0 {
        missed.push(format!("{nodes} nodes: the median route has {} hops", chord.hops.median));
    }
    if chord.found < chord.count {
        missed.push(format!("{nodes} nodes: {} of {} keys were found", chord.found, chord.count));
    }
    if churn.lost > 0 {
        missed.push(format!("{nodes} nodes: {} lookups were lost during churn", churn.lost));
    }
    if churn.without_copy > 0 {
        missed.push(format!("{nodes} nodes: {} keys lost all replicas", churn.without_copy));
    }
    missed
}

fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY).set_header(header);
    rows.for_each(|row| _ = table.add_row(row));
    table.column_iter_mut().for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    table
}

fn routes(figures: &[Figures]) -> Table {
    let header = ["nodes", "½ log2 n", "Chord: median", "p99", "max", "flood: median", "max", "index: max"];
    table(
        &header,
        figures.iter().map(|figures| {
            let Figures { nodes, chord, flood, index, .. } = figures;
            let mut row = vec![nodes.to_string(), format!("{:.1}", half_of_log(*nodes))];
            row.extend([chord.hops.median, chord.hops.p99, chord.hops.max].map(|hops| hops.to_string()));
            row.extend([flood.hops.median, flood.hops.max, index.hops.max].map(|hops| hops.to_string()));
            row
        }),
    )
}

fn costs(figures: &[Figures]) -> Table {
    let header = [
        "nodes",
        "messages per lookup: Chord",
        "flood",
        "index",
        "flood finds",
        "moved per join",
        "1/n",
        "max share: 1 vnode",
        "4 vnodes",
        "32 vnodes",
    ];
    table(
        &header,
        figures.iter().map(|figures| {
            let Figures { nodes, chord, flood, index, moved, balance, .. } = figures;
            let mut row = vec![nodes.to_string()];
            row.extend([chord.messages, flood.messages, index.messages].map(|messages| format!("{messages:.1}")));
            row.push(format!("{}/{}", flood.found, flood.count));
            row.push(format!("{:.4} %", 100.0 * moved));
            row.push(format!("{:.4} %", 100.0 / f64::from(*nodes)));
            row.extend(balance.map(|balance| format!("{:.1} ± {:.2}", balance.largest, balance.deviation)));
            row
        }),
    )
}

fn churn_table(figures: &[Figures]) -> Table {
    let header = ["nodes", "replaced", "lookups", "retried", "lost", "keys without a replica"];
    table(
        &header,
        figures.iter().map(|figures| {
            let Figures { nodes, churn, .. } = figures;
            let mut cells = vec![nodes.to_string(), churn.gone.to_string()];
            cells.extend([churn.lookups, churn.again, churn.lost, churn.without_copy].map(|count| count.to_string()));
            cells
        }),
    )
}

fn mass_failure_table(figures: &[Figures]) -> Table {
    let header = ["nodes", "failed", "keys", "with a replica left", "found at once", "found later"];
    table(
        &header,
        figures.iter().map(|figures| {
            let Figures { nodes, blow, .. } = figures;
            let mut cells = vec![nodes.to_string(), blow.gone.to_string()];
            let counts = [blow.keys, blow.keys - blow.without_copy, blow.found_at_once, blow.found_later];
            cells.extend(counts.map(|count| count.to_string()));
            cells
        }),
    )
}
