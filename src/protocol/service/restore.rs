//! Turns the state in a backup into the initial state of a new cluster.
//!
//! The old cluster kept running after the backup, and its clients may still hold numbers that it issued: tokens,
//! session IDs, revisions, versions and the IDs of posts and items. None of these may be valid in the new cluster. So
//! all sequences of the new cluster skip to a number that the old cluster cannot have reached.
//!
//! That number is derived from the wall clock, and grows faster than any cluster issues numbers. It therefore also
//! exceeds all numbers that were issued after an earlier restore of any backup.

use super::Services;
use super::acceptors::Acceptors;
use super::command::VERSION;
use super::kv::Gap;
use super::learners::Learners;
use super::locks::Now;

/// An upper bound on the revisions, tokens or IDs that a cluster issues per millisecond, on average.
const NUMBERS_PER_MS: u64 = 250;
/// The minimum distance that a restore skips. It suffices even if this machine's clock is an hour behind the clock that
/// dated the backup.
pub(super) const MIN_SKIP: u64 = 1_000_000_000;
/// The highest starting number, because session IDs must fit into 48 bits. At [`NUMBERS_PER_MS`] it is reached after 33
/// years.
const HIGHEST: u64 = (1 << 48) - (1 << 44);

/// The time from which starting numbers are counted: 2026-01-01, in milliseconds since 1970.
const ORIGIN_MS: u64 = 1_767_225_600_000;

/// A number that is higher than any that a cluster can have issued by `now_ms` (milliseconds since 1970), if it had
/// reached `highest` `age_ms` earlier.
pub(crate) fn unreached_number(highest: u64, age_ms: u64, now_ms: u64) -> u64 {
    let by_clock = now_ms.saturating_sub(ORIGIN_MS).saturating_mul(NUMBERS_PER_MS).min(HIGHEST);
    if by_clock > highest.max(MIN_SKIP) {
        return by_clock;
    }
    // The number derived from the wall clock is too low, for example because an earlier restore used a clock that ran
    // ahead. Skips from the highest number instead.
    highest + MIN_SKIP + age_ms.saturating_mul(NUMBERS_PER_MS).min(HIGHEST.saturating_sub(highest + MIN_SKIP))
}

impl Services {
    /// The highest number that a new cluster may begin with.
    pub const MAX_FIRST_NUMBER: u64 = HIGHEST;

    /// The highest revision, version, token or ID in this state.
    #[must_use]
    pub fn highest_number(&self) -> u64 {
        let state = &*self.state;
        // Post IDs can outrun the log index, because a transaction may add several posts.
        state.applied.counter.max(state.kv.highest_version()).max(self.issued().highest()).max(state.board.last_id)
    }

    /// A number that is higher than any that the original cluster can have issued by `now_ms` (milliseconds since
    /// 1970). This state must be a backup of age `age_ms`.
    #[must_use]
    pub fn unreached_number(&self, age_ms: u64, now_ms: u64) -> u64 {
        unreached_number(self.highest_number(), age_ms, now_ms)
    }

    /// Like [`Services::start_new_cluster_at`], for a backup of this age and without a clock.
    pub fn start_new_cluster(&mut self, age_ms: u64) {
        self.start_new_cluster_at(self.unreached_number(age_ms, 0));
    }

    /// Ends all grants and waits, clears the learners and acceptors, and skips all sequences to `number`.
    pub fn start_new_cluster_at(&mut self, number: u64) {
        self.raise_version(VERSION);
        self.state.ext.learners = Learners::default();
        self.state.ext.acceptors = Acceptors::default();
        self.state.ext.sessions.clear_marks();
        let mut ended = Vec::new();
        self.state.locks.expire(Now { time_ms: u64::MAX, ..self.now() }, u64::MAX, &mut ended);
        self.complete_waits(&mut ended, &mut Vec::new());
        self.advance_sequences_to(number);
    }

    /// If a restore has skipped this revision, the first revision after the gap.
    pub fn revision_after_gap(&self, counter: u64) -> Option<u64> {
        self.state.kv.gaps.iter().find(|gap| gap.after < counter && counter < gap.before).map(|gap| gap.before)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Services {
    /// A restored cluster reuses no number that the old cluster may have issued: all sequences skip to `number`.
    fn advance_sequences_to(&mut self, number: u64) {
        let (after, before) = (self.state.applied.counter, number.max(self.highest_number() + 1));
        mutant!(RestoreReusesNumbers => return);
        let state = &mut *self.state;
        (state.applied.counter, state.locks.last_token, state.board.last_id) = (before, before, before);
        state.kv.gaps.push(Gap { after, before });
    }
}
