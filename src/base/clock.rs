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

/// This thread's virtual time; `None` outside a simulation.
#[must_use]
pub fn virtual_time() -> Option<Duration> {
    VIRTUAL.get()
}

/// Sets this thread's virtual time; `None` restores the system's clocks.
pub fn set_virtual_time(time: Option<Duration>) {
    VIRTUAL.set(time);
}
