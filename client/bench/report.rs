//! Benchmark results on stdout, as text or as one line of JSON.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use serde_json::json;

use super::args::{Disruption, FailoverArgs, LoadArgs, Target, Workload};
use super::failover::{Measurement, Round};
use super::measured::Measurements;
use super::testbed::Nodes;
use super::trace::Cost;
use crate::output;
use crate::status::Status;

/// Prints the result of a load run.
pub(super) fn load(args: &LoadArgs, run: &str, nodes: &Nodes, measured: &Measurements) {
    let (nodes, has_tls) = (nodes.count(), nodes.has_tls());
    #[allow(clippy::cast_precision_loss, reason = "operation counts stay far below 2^53")]
    let per_second = measured.operations as f64 / args.seconds;
    let [p50, p90, p99, p999] = [50.0, 90.0, 99.0, 99.9].map(|percentile| measured.percentile_ms(percentile));
    let max = measured.max_ms();
    if args.json {
        let object = json!({
            "ops_per_second": per_second,
            "p50_ms": p50,
            "p90_ms": p90,
            "p99_ms": p99,
            "p999_ms": p999,
            "max_ms": max,
            "errors": measured.errors,
            "operations": measured.operations,
            "acknowledged": measured.acknowledged,
            "workload": name_of(args.workload),
            "clients": args.clients,
            "nodes": nodes,
            "tls": has_tls,
            "seconds": args.seconds,
            "value_bytes": args.value_bytes,
            "batch": args.calls_per_request(),
            "library": args.library,
            "random_names": args.random_names,
            "contenders": args.group_size(),
            "keys": args.keys,
            "at": name_of(args.at),
            "run": run,
        });
        return line(object);
    }
    line(format_args!(
        "{} from {} clients, {} bytes each, {nodes} nodes{}, {}, {} s",
        describe(args),
        args.clients,
        args.value_bytes,
        if has_tls { " with TLS" } else { "" },
        if args.at == Target::Leader { "at the leader" } else { "at all nodes" },
        args.seconds
    ));
    line(format_args!(
        "{per_second:.0} operations per second ({} total), {} errors",
        measured.operations, measured.errors
    ));
    line(format_args!("latency in ms: p50 {p50:.2}  p90 {p90:.2}  p99 {p99:.2}  p99.9 {p999:.2}  max {max:.1}"));
}

fn describe(args: &LoadArgs) -> String {
    match args.workload {
        Workload::Multicall => format!("multicalls of {} puts", args.batch),
        Workload::Propose if args.contenders.is_some() => format!("'propose' with {} contenders", args.group_size()),
        workload if args.library => format!("'{}' through the library", name_of(workload)),
        workload if args.calls_per_request() > 1 => {
            format!("'{}' in multicalls of {}", name_of(workload), args.calls_per_request())
        }
        workload => format!("'{}'", name_of(workload)),
    }
}

/// Prints the tracing overhead.
pub(super) fn trace(args: &LoadArgs, slice: &LoadArgs, cost: &Cost) {
    let (with, without) = (median(&cost.with), median(&cost.without));
    let (ratio, spread) = (median(&cost.ratios), quartiles(&cost.ratios));
    if args.json {
        return line(json!({
            "ops_per_second_with": with,
            "ops_per_second_without": without,
            "ratio": ratio,
            "ratio_quartiles": spread,
            "ratios": cost.ratios,
            "cpu": cost.cpu.as_ref().map(|cpu| json!({
                "us_per_op_with": cpu.with_us,
                "us_per_op_without": cpu.without_us,
                "ratio": cpu.with_us / cpu.without_us,
                "ratio_quartiles": quartiles(&cpu.ratios),
                "ratios": cpu.ratios,
            })),
            "with": cost.with,
            "without": cost.without,
            "workload": name_of(args.workload),
            "clients": args.clients,
            "slice_seconds": slice.seconds,
        }));
    }
    line(format_args!(
        "{} from {} clients, {} slices of {} s with tracing and {} without, alternating",
        describe(args),
        args.clients,
        cost.with.len(),
        slice.seconds,
        cost.without.len()
    ));
    line(format_args!(
        "operations per second: {with:.0} with tracing, {without:.0} without (medians); ratio {}",
        format_ratio(ratio, spread)
    ));
    match &cost.cpu {
        Some(cpu) => line(format_args!(
            "node CPU time per operation: {:.1} µs with tracing, {:.1} without; ratio {}",
            cpu.with_us,
            cpu.without_us,
            format_ratio(cpu.with_us / cpu.without_us, quartiles(&cpu.ratios))
        )),
        None => line("node CPU time per operation: unknown, the nodes are not on this machine"),
    }
}

fn format_ratio(ratio: f64, [low, high]: [f64; 2]) -> String {
    format!("{ratio:.3} (interquartile range {low:.3} to {high:.3})")
}

/// Prints the heading of the rounds at one round-trip time.
pub(super) fn round_trip(args: &FailoverArgs, round_trip_ms: u32) {
    if !args.json && has_delays(args) {
        line(format_args!("round trip of {round_trip_ms} ms:"));
    }
}

/// Prints the result of one failover.
pub(super) fn round(args: &FailoverArgs, number: usize, round: &Round) {
    if args.json {
        return;
    }
    let how = match args.how {
        Disruption::Kill => "killed",
        Disruption::Stop => "stopped",
        Disruption::Term => "terminated",
        Disruption::Transfer => {
            let Round { leader, successor, gap_ms, .. } = round;
            return line(format_args!(
                "round {number}: leadership transferred from {leader} to {successor}; longest gap {gap_ms:.0} ms"
            ));
        }
    };
    line(format_args!(
        "round {number}: {} was {how}, new leader {}; longest gap {:.0} ms; rejoined and caught up in {:.0} ms \
         (longest gap {:.0} ms)",
        round.leader, round.successor, round.gap_ms, round.rejoin_ms, round.rejoin_gap_ms
    ));
}

/// Prints the summary of all failovers.
pub(super) fn failover(args: &FailoverArgs, outcomes: &[Measurement]) {
    let rounds = || outcomes.iter().flat_map(|outcome| &outcome.rounds);
    let total = |count: fn(&Measurement) -> u64| outcomes.iter().map(count).sum::<u64>();
    let acknowledged = total(|outcome| outcome.acknowledged);
    let lost = total(|outcome| outcome.lost);
    let duplicated = total(|outcome| outcome.duplicated);
    let wrong = total(|outcome| outcome.wrong);
    let states_equal = outcomes.iter().all(|outcome| outcome.states_equal);
    if args.json {
        let of = |part: fn(&Round) -> f64| rounds().map(part).collect::<Vec<_>>();
        let row = |outcome: &Measurement| {
            let Gaps { all, median, worst } = Gaps::of(&outcome.rounds);
            json!({
                "round_trip_ms": outcome.round_trip_ms,
                "median_gap_ms": median,
                "worst_gap_ms": worst,
                "gaps_ms": all,
            })
        };
        let Gaps { all, median, worst } = Gaps::of(rounds());
        return line(json!({
            "median_gap_ms": median,
            "worst_gap_ms": worst,
            "gaps_ms": all,
            "round_trips": outcomes.iter().map(row).collect::<Vec<_>>(),
            "back_ms": of(|round| round.rejoin_ms),
            "back_gaps_ms": of(|round| round.rejoin_gap_ms),
            "acknowledged": acknowledged,
            "lost": lost,
            "doubled": duplicated,
            "wrong": wrong,
            "states_equal": states_equal,
            "errors": total(|outcome| outcome.errors),
            "rounds": all.len(),
            "how": name_of(args.how),
            "clients": args.clients,
            "nodes": args.own.nodes,
            "tls": args.tls,
            "value_bytes": args.value_bytes,
            "at": name_of(args.at),
        }));
    }
    for outcome in outcomes {
        let Gaps { all, median, worst } = Gaps::of(&outcome.rounds);
        let at =
            if has_delays(args) { format!(" at a round trip of {} ms", outcome.round_trip_ms) } else { String::new() };
        line(format_args!(
            "longest gap without an acknowledged write{at}: median {median:.0} ms, worst {worst:.0} ms, {} rounds",
            all.len()
        ));
    }
    line(format_args!(
        "{acknowledged} writes acknowledged: {lost} lost, {duplicated} duplicated, {wrong} with a wrong value; the \
         nodes' states are {}",
        if states_equal { "equal" } else { "NOT EQUAL" }
    ));
}

fn has_delays(args: &FailoverArgs) -> bool {
    args.round_trips != [0]
}

/// Statistics of the write outages during failovers, in milliseconds.
struct Gaps {
    all: Vec<f64>,
    median: f64,
    worst: f64,
}

impl Gaps {
    fn of<'a>(rounds: impl IntoIterator<Item = &'a Round>) -> Self {
        let all: Vec<f64> = rounds.into_iter().map(|round| round.gap_ms).collect();
        Self { median: median(&all), worst: all.iter().copied().fold(0.0, f64::max), all }
    }
}

/// The lower and upper quartile; 0 if there are no values.
fn quartiles(values: &[f64]) -> [f64; 2] {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let quarter = sorted.len() / 4;
    let at = |index: usize| sorted.get(index).copied().unwrap_or_default();
    [at(quarter), at((sorted.len() - quarter).saturating_sub(1))]
}

/// The median; 0 if there are no values.
fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => 0.0,
        odd if odd % 2 == 1 => sorted[middle],
        _ => f64::midpoint(sorted[middle - 1], sorted[middle]),
    }
}

/// The name by which a choice is given on the command line.
pub(super) fn name_of(choice: impl ValueEnum) -> String {
    choice.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// Prints a line on stdout.
pub(super) fn line(text: impl Display) {
    if let Err(error) = output::write(&format!("{text}\n"))
        && !UNWRITTEN.swap(true, Ordering::Relaxed)
    {
        _ = output::failed(&error, "");
    }
}

/// Whether a write to stdout has failed.
static UNWRITTEN: AtomicBool = AtomicBool::new(false);

/// The exit status: success becomes [`Status::Unwritten`] if output was lost.
pub(super) fn exit_status(status: Status) -> Status {
    if status == Status::Done && UNWRITTEN.load(Ordering::Relaxed) { Status::Unwritten } else { status }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_handles_empty_odd_and_even_samples() {
        for (values, expected) in [(&[][..], 0.0), (&[3.0], 3.0), (&[9.0, 1.0, 2.0], 2.0), (&[4.0, 1.0, 2.0, 9.0], 3.0)]
        {
            assert!((median(values) - expected).abs() < 1e-9, "{values:?}");
        }
    }
    #[test]
    fn quartiles_bound_the_middle_half_of_a_sample() {
        let cases: [(&[f64], [f64; 2]); 4] = [
            (&[], [0.0; 2]),
            (&[3.0], [3.0; 2]),
            (&[4.0, 1.0, 3.0, 2.0], [2.0, 3.0]),
            (&[5.0, 1.0, 2.0, 3.0, 4.0], [2.0, 4.0]),
        ];
        for (values, [low, high]) in cases {
            let found = quartiles(values);
            assert!((found[0] - low).abs() < 1e-9 && (found[1] - high).abs() < 1e-9, "{values:?}: {found:?}");
        }
    }
}
