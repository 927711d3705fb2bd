//! Slows the clock of an unused overlay while the cluster is stable, so that its maintenance is nearly silent.
//!
//! The election detects every crash, start and partition. Each restores the full rate until the tables have converged.

/// How long the full rate lasts after the last use or change, in ticks. It covers two checks for a split ring.
const AWAKE_TICKS: u64 = 800;
/// A dormant overlay counts one in this many ticks.
const SLOWDOWN: u64 = 40;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Pace {
    /// Whether the cluster has ever been stable, so that peers may be dormant.
    is_enabled: bool,
    unused_ticks: u64,
}

impl Pace {
    pub(super) const fn set_quiet(&mut self, is_quiet: bool) {
        self.is_enabled |= is_quiet;
        self.wake_if(!is_quiet);
    }

    pub(super) const fn wake_if(&mut self, condition: bool) {
        if condition {
            self.unused_ticks = 0;
        }
    }

    pub(super) const fn is_enabled(self) -> bool {
        self.is_enabled
    }

    pub(super) const fn is_dormant(self) -> bool {
        self.is_enabled && self.unused_ticks > AWAKE_TICKS
    }

    /// Counts a tick, and returns whether the overlay may skip it.
    pub(super) const fn skips_tick(&mut self) -> bool {
        self.unused_ticks += 1;
        self.is_dormant() && !self.unused_ticks.is_multiple_of(SLOWDOWN)
    }
}
