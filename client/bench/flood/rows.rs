//! The results: a row for each kind of flood, or one JSON object.

use serde_json::{Value, json};

use super::connections::Kind;
use crate::bench::args::FloodArgs;
use crate::bench::measured::Measurements;
use crate::bench::report::line;

/// The measurements of legitimate clients during one kind of flood.
pub(super) struct Row {
    /// The kind and the number of connections; `None` for the baseline.
    pub(super) kind: Option<(Kind, u32)>,
    /// The number of flood connections that were open at the end.
    pub(super) held: usize,
    /// Clients whose secret the leader had cached.
    pub(super) known: Measurements,
    /// Clients that were new to the leader.
    pub(super) new: Measurements,
    /// The peak growth of the leader's resident memory, if the system reports it.
    pub(super) grown_kib: Option<u64>,
}

/// The fraction of calls that succeeded; 0 if there were none.
#[allow(clippy::cast_precision_loss, reason = "call counts stay far below 2^53")]
fn success_rate(measured: &Measurements) -> f64 {
    measured.operations as f64 / (measured.operations + measured.errors).max(1) as f64
}

#[allow(clippy::cast_precision_loss, reason = "sizes stay far below 2^53")]
fn grown_mib(row: &Row) -> Option<f64> {
    row.grown_kib.map(|kib| kib as f64 / 1024.0)
}

/// Prints the heading and the baseline row as text.
pub(super) fn print_baseline(args: &FloodArgs, baseline: &Row) {
    if !args.json {
        line(format_args!(
            "{} known and {} new clients, {} s per flood, {} nodes",
            args.clients, args.newcomers, args.seconds, args.own.nodes
        ));
        line(describe("baseline", baseline, baseline));
    }
}

/// Prints the row of a flood as text.
pub(super) fn print_flood(args: &FloodArgs, baseline: &Row, row: &Row) {
    if let Some((kind, count)) = row.kind
        && !args.json
    {
        line(describe(&format!("{count} {}, {} still open", kind.name(), row.held), baseline, row));
    }
}

fn describe(label: &str, baseline: &Row, row: &Row) -> String {
    let of = |got: &Measurements, baseline: &Measurements| {
        let [p50, p99] = [50.0, 99.0].map(|percentile| {
            let ratio = ratio(got, baseline, percentile).map(|ratio| format!(" ({ratio:.1}x)")).unwrap_or_default();
            format!("{:.2} ms{ratio}", got.percentile_ms(percentile))
        });
        format!("{:.1} % served, p50 {p50}, p99 {p99}", 100.0 * success_rate(got))
    };
    let memory = grown_mib(row).map(|mib| format!("; memory use +{mib:.1} MiB")).unwrap_or_default();
    format!("{label}: known {}; new {}{memory}", of(&row.known, &baseline.known), of(&row.new, &baseline.new))
}

/// The latency relative to the baseline, if both are known.
fn ratio(got: &Measurements, baseline: &Measurements, percentile: f64) -> Option<f64> {
    let [got, baseline] = [got, baseline].map(|measured| measured.percentile_ms(percentile));
    (got > 0.0 && baseline > 0.0).then(|| got / baseline)
}

/// Prints all rows as one JSON object.
pub(super) fn print_json(args: &FloodArgs, baseline: &Row, flooded: &[Row]) {
    if !args.json {
        return;
    }
    let rows: Vec<Value> = flooded.iter().map(|row| object(row, baseline)).collect();
    line(json!({
        "calm": object(baseline, baseline),
        "floods": rows,
        "clients": args.clients,
        "newcomers": args.newcomers,
        "seconds": args.seconds,
        "nodes": args.own.nodes,
    }));
}

fn object(row: &Row, baseline: &Row) -> Value {
    let of = |got: &Measurements, baseline: &Measurements| {
        json!({
            "calls": got.operations + got.errors,
            "served": success_rate(got),
            "p50_ms": got.percentile_ms(50.0),
            "p99_ms": got.percentile_ms(99.0),
            "p50_ratio": ratio(got, baseline, 50.0),
            "p99_ratio": ratio(got, baseline, 99.0),
            "why": got.why,
        })
    };
    json!({
        "kind": row.kind.map(|(kind, _)| kind.name()),
        "connections": row.kind.map_or(0, |(_, count)| count),
        "held": row.held,
        "known": of(&row.known, &baseline.known),
        "new": of(&row.new, &baseline.new),
        "memory_mib": grown_mib(row),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::bench::workload::Verdict;

    fn measured(ms: &[u64], failed: u64) -> Measurements {
        let mut measured = Measurements::new().unwrap();
        let one = || Verdict { done: 1, ..Verdict::default() };
        ms.iter().for_each(|&ms| measured.count(one(), Some(Duration::from_millis(ms))));
        (0..failed).for_each(|_| measured.count(Verdict::failed(1, "refused".to_owned()), None));
        measured
    }

    #[test]
    fn flood_row_reports_ratios_to_the_baseline() {
        let row = |kind, known, new, grown_kib| Row { kind, held: 7, known, new, grown_kib };
        let baseline = row(None, measured(&[1, 1], 0), measured(&[20], 0), Some(0));
        let flooded = row(Some((Kind::Slow, 9)), measured(&[4], 3), measured(&[], 2), Some(1536));
        assert_eq!(
            describe("9 slow", &baseline, &flooded),
            "9 slow: known 25.0 % served, p50 4.00 ms (4.0x), p99 4.00 ms (4.0x); new 0.0 % served, p50 0.00 ms, p99 0.00 \
             ms; memory use +1.5 MiB"
        );
        let object = object(&flooded, &baseline);
        assert_eq!((&object["kind"], &object["held"], &object["memory_mib"]), (&json!("slow"), &json!(7), &json!(1.5)));
        assert_eq!((&object["known"]["served"], &object["known"]["calls"]), (&json!(0.25), &json!(4)));
        assert_eq!((&object["new"]["p99_ratio"], &object["new"]["why"]), (&Value::Null, &json!("refused")));
    }
}
