//! Histograms of durations, in the form that Prometheus expects.

pub use synod_base::measure::Histogram;
