//! Turns the state in a backup into the initial state of a new cluster.
//!
//! The old cluster kept running after the backup, and its clients may still hold what it issued: tokens, session IDs,
//! revisions, versions and the IDs of posts and items. None of these may be valid in the new cluster, so all its
//! sequences skip to a number that the old cluster cannot have reached. That number follows the wall clock, and
//! grows faster than a cluster's, so it also exceeds anything issued after an earlier restore of any backup.

use super::Services;
use super::acceptors::Acceptors;
use super::command::VERSION;
use super::kv::Gap;
use super::learners::Learners;
use super::locks::Now;

/// More numbers than a cluster hands out per millisecond, on average.
const PER_MS: u64 = 250;
/// What is skipped at least. It covers a clock that is an hour behind the one that dated the backup.
const LEAST: u64 = 1_000_000_000;
/// Session IDs must fit into 48 bits. At [`PER_MS`] this is reached after 33 years.
const HIGHEST: u64 = (1 << 48) - (1 << 44);

/// The time at which the number is 0: 2026-01-01, in milliseconds since 1970.
const ORIGIN_MS: u64 = 1_767_225_600_000;

impl Services {
    /// The highest number that a new cluster may begin with.
    #[doc(hidden)]
    pub const MAX_FIRST_NUMBER: u64 = HIGHEST;

    /// The highest revision, version, token or ID in this state.
    #[doc(hidden)]
    #[must_use]
    pub fn highest_number(&self) -> u64 {
        let state = &*self.state;
        // A post takes an entry, or is one of several in a transaction.
        state.applied.counter.max(state.kv.highest_version()).max(state.locks.last_token).max(state.board.last_id)
    }

    /// A number that no cluster with this state, of this age, has reached by a time in milliseconds since 1970.
    #[doc(hidden)]
    #[must_use]
    pub fn unreached_number(&self, age_ms: u64, now_ms: u64) -> u64 {
        let (highest, by_clock) =
            (self.highest_number(), now_ms.saturating_sub(ORIGIN_MS).saturating_mul(PER_MS).min(HIGHEST));
        if by_clock > highest.max(LEAST) {
            return by_clock;
        }
        // This clock is behind the one of an earlier restore.
        highest + LEAST + age_ms.saturating_mul(PER_MS).min(HIGHEST.saturating_sub(highest + LEAST))
    }

    /// Like [`Services::start_new_cluster_at`], for a backup of this age and without a clock.
    #[doc(hidden)]
    pub fn start_new_cluster(&mut self, age_ms: u64) {
        self.start_new_cluster_at(self.unreached_number(age_ms, 0));
    }

    /// Ends all grants and waits, forgets the learners and acceptors, and skips the counters to a number.
    #[doc(hidden)]
    pub fn start_new_cluster_at(&mut self, number: u64) {
        self.raise(VERSION);
        self.state.later.learners = Learners::default();
        self.state.later.acceptors = Acceptors::default();
        self.state.later.sessions.clear_marks();
        let mut settled = Vec::new();
        self.state.locks.expire(Now { time_ms: u64::MAX, ..self.now() }, u64::MAX, &mut settled);
        self.settle(&mut settled, &mut Vec::new());
        if mutant!(RestoreReusesNumbers) {
            return;
        }
        let before = number.max(self.highest_number() + 1);
        let state = &mut *self.state;
        let after = state.applied.counter;
        (state.applied.counter, state.locks.last_token, state.board.last_id) = (before, before, before);
        state.kv.gaps.push(Gap { after, before });
    }

    /// The first counter after a gap that contains this one, if a restore has skipped it.
    pub(crate) fn skipped(&self, counter: u64) -> Option<u64> {
        self.state.kv.gaps.iter().find(|gap| gap.after < counter && counter < gap.before).map(|gap| gap.before)
    }
}
