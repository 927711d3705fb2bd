//! The clocks of a node. The simulator replaces them with virtual time, for its own thread only.

use std::cell::Cell;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

/// The wall clock at virtual time zero, since the Unix epoch.
const VIRTUAL_EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// The monotonic clock at virtual time zero.
static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

thread_local! {
    static VIRTUAL: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// The monotonic clock.
#[inline]
#[must_use]
pub fn now() -> Instant {
    VIRTUAL.get().map_or_else(Instant::now, |time| *ORIGIN + time)
}

/// The time since an earlier reading of [`now`].
#[inline]
#[must_use]
pub fn since(earlier: Instant) -> Duration {
    now().saturating_duration_since(earlier)
}

/// The wall clock.
#[must_use]
pub fn wall() -> SystemTime {
    VIRTUAL.get().map_or_else(SystemTime::now, |time| SystemTime::UNIX_EPOCH + VIRTUAL_EPOCH + time)
}

/// The wall clock as a Unix time, in microseconds.
#[must_use]
pub fn unix_us() -> u64 {
    let since_epoch = wall().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)
}

/// The Unix time of an earlier instant, in microseconds, by the system's present wall clock. Processes on one machine
/// agree on it within a few microseconds.
#[must_use]
pub fn unix_us_at(earlier: Instant) -> u64 {
    let read = |_| {
        let (before, wall, after) = (Instant::now(), SystemTime::now(), Instant::now());
        let since_epoch = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        (after - before, since_epoch.saturating_sub(after - earlier))
    };
    // The thread may be preempted between the clocks, so take the fastest reading.
    (0..3).map(read).min().map_or(0, |(_, time)| u64::try_from(time.as_micros()).unwrap_or(u64::MAX))
}

/// This thread's virtual time; `None` outside a simulation.
#[must_use]
pub fn virtual_time() -> Option<Duration> {
    VIRTUAL.get()
}

/// Sets this thread's virtual time; `None` restores the system's clocks.
pub fn set_virtual_time(time: Option<Duration>) {
    VIRTUAL.set(time);
}
