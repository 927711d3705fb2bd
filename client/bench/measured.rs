//! Operation counts, latency histograms and the measurement window.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::args::LoadArgs;
use super::failure::Failure;
use super::workload::Verdict;

/// The histogram's range and precision: up to a minute in microseconds, with three significant digits.
const HIGHEST_US: u64 = 60_000_000;
const DIGITS: u8 = 3;

/// The measurements of one client, or of several merged.
#[derive(Debug)]
pub(super) struct Measurements {
    /// Operations acknowledged within the measurement window.
    pub(super) operations: u64,
    /// Operations acknowledged at any time.
    pub(super) acknowledged: u64,
    /// Operations that failed at any time, and calls without a response.
    pub(super) errors: u64,
    /// The message of the first error.
    pub(super) why: Option<String>,
    /// The latencies of the calls acknowledged within the measurement window.
    pub(super) latencies_us: Histogram<u32>,
}

/// The measurement window, which follows the warm-up.
#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) begin: Instant,
    pub(super) end: Instant,
}

impl Measurements {
    pub(super) fn new() -> Result<Self, Failure> {
        let latencies_us = Histogram::new_with_bounds(1, HIGHEST_US, DIGITS);
        let latencies_us = latencies_us.map_err(|error| Failure::Refused(format!("histogram: {error}")))?;
        Ok(Self { operations: 0, acknowledged: 0, errors: 0, why: None, latencies_us })
    }

    pub(super) fn add(&mut self, other: Self) -> Result<(), Failure> {
        self.operations += other.operations;
        self.acknowledged += other.acknowledged;
        self.errors += other.errors;
        self.why = self.why.take().or(other.why);
        let added = self.latencies_us.add(other.latencies_us);
        added.map_err(|error| Failure::Refused(format!("histogram: {error}")))
    }

    pub(super) fn count(&mut self, verdict: Verdict, took: Option<Duration>) {
        self.acknowledged += verdict.done;
        self.errors += verdict.failed;
        if self.why.is_none() {
            self.why = verdict.why;
        }
        if let Some(took) = took
            && verdict.done > 0
        {
            self.operations += verdict.done;
            self.latencies_us.saturating_record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
        }
    }

    /// A percentile of the latencies in milliseconds; 0 if there are none.
    pub(super) fn percentile_ms(&self, percentile: f64) -> f64 {
        ms(self.latencies_us.value_at_quantile(percentile / 100.0))
    }

    /// The longest latency in milliseconds.
    pub(super) fn max_ms(&self) -> f64 {
        ms(self.latencies_us.max())
    }
}

#[allow(clippy::cast_precision_loss, reason = "a minute in microseconds fits")]
fn ms(us: u64) -> f64 {
    us as f64 / 1000.0
}

impl Window {
    pub(super) fn from_now(args: &LoadArgs) -> Self {
        let begin = Instant::now() + Duration::from_secs_f64(args.warm_up);
        Self { begin, end: begin + Duration::from_secs_f64(args.seconds) }
    }

    pub(super) fn contains(self, now: Instant) -> bool {
        self.begin <= now && now < self.end
    }
}
