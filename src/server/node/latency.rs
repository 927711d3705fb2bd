//! Estimates a latency from recent samples.

use std::time::Duration;

/// A ring buffer of recent samples.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct LatencyEstimator {
    samples: [Duration; 5],
    next: usize,
}

impl LatencyEstimator {
    pub(crate) const fn add(&mut self, sample: Duration) {
        self.samples[self.next] = sample;
        self.next = (self.next + 1) % self.samples.len();
    }

    /// The second highest sample, which ignores a single outlier.
    pub(crate) fn typical(&self) -> Duration {
        let mut sorted = self.samples;
        sorted.sort_unstable();
        sorted[sorted.len() - 2]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_tracks_sustained_change_but_ignores_one_outlier() {
        let mut recent = LatencyEstimator::default();
        let estimates = [1, 1, 900, 1, 500, 500, 1, 1, 1, 1].map(|ms| {
            recent.add(Duration::from_millis(ms));
            recent.typical().as_millis()
        });
        assert_eq!(estimates, [0, 1, 1, 1, 500, 500, 500, 500, 500, 1]);
    }
}
