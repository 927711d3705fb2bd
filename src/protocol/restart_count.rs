//! The number of restarts and resets of a lab's single-decree Paxos. [`super::host`] has the rules.

use serde::{Deserialize, Serialize};

/// How often a lab has deleted Paxos state in one generation. A later count compares as greater.
///
/// Messages and the store carry the count as one `u64`, with the resets in the upper half. Resets therefore need no new
/// message or database format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RestartCount {
    /// Restarts, each of which deletes all instances.
    pub restarts: u32,
    /// Resets since the last restart, each of which deletes the instance `default`.
    pub resets: u32,
}

impl RestartCount {
    /// The count after one more restart.
    pub(crate) fn after_restart(self) -> Self {
        Self { restarts: self.restarts.saturating_add(1), resets: 0 }.max(self)
    }

    /// The count after one more reset.
    pub(crate) const fn after_reset(self) -> Self {
        Self { resets: self.resets.saturating_add(1), ..self }
    }

    /// The count right after the last restart.
    pub(crate) const fn at_last_restart(self) -> Self {
        Self { resets: 0, ..self }
    }

    /// Whether the last event counted was a reset rather than a restart.
    pub const fn is_reset(self) -> bool {
        self.resets > 0
    }

    /// Whether this count is later than `earlier`, by at most `limit` restarts and `limit` resets.
    pub(crate) fn is_ahead_of(self, earlier: Self, limit: u64) -> bool {
        let earlier_resets = if self.restarts == earlier.restarts { earlier.resets } else { 0 };
        self > earlier && u64::from((self.restarts - earlier.restarts).max(self.resets - earlier_resets)) <= limit
    }
}

impl From<u64> for RestartCount {
    fn from(packed: u64) -> Self {
        Self { restarts: packed as u32, resets: (packed >> u32::BITS) as u32 }
    }
}

impl From<RestartCount> for u64 {
    fn from(count: RestartCount) -> Self {
        (Self::from(count.resets) << u32::BITS) | Self::from(count.restarts)
    }
}
