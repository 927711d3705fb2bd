//! Rate limiting for lines of the diagnostic log.

use std::time::{Duration, Instant};

/// Allows one kind of line at most once in an interval.
#[derive(Debug, Clone, Copy)]
pub struct RateLimiter {
    interval: Duration,
    last: Option<Instant>,
}

impl RateLimiter {
    /// A limiter that allows its first line immediately.
    #[must_use]
    pub const fn new(interval: Duration) -> Self {
        Self { interval, last: None }
    }

    /// Whether a line may be logged now. If so, this starts a new interval.
    pub fn allows(&mut self, now: Instant) -> bool {
        let is_free = self.last.is_none_or(|last| now.saturating_duration_since(last) >= self.interval);
        if is_free {
            self.last = Some(now);
        }
        is_free
    }
}

/// Once a second.
impl Default for RateLimiter {
    fn default() -> Self {
        Self::new(Duration::from_secs(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limiter_allows_one_log_line_per_interval() {
        let (mut limiter, start) = (RateLimiter::default(), Instant::now());
        let allowed = [0, 1, 999, 1000, 1001, 1999, 2500, 3499, 3500]
            .map(|ms| (ms, limiter.allows(start + Duration::from_millis(ms))))
            .into_iter()
            .filter_map(|(ms, is_allowed)| is_allowed.then_some(ms));
        assert_eq!(allowed.collect::<Vec<_>>(), [0, 1000, 2500, 3500]);
    }
}
