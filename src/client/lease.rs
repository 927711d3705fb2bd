//! The holder's view of a lock or a session: until when it is certainly valid, and the loop that renews it.
//!
//! A lease is valid for its TTL from the *start* of the last successful renewal, because the cluster starts its own
//! countdown later. The cluster's clock runs while this machine is suspended, so the clock here does too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use log::debug;
use parking_lot::{Condvar, Mutex};
use rustix::time::{ClockId, clock_gettime};

use crate::client::Caller;
use crate::failover::ATTEMPT;
use crate::{Error, ErrorKind};

/// The renewal thread reads the clock at this interval, because a sleep does not count time spent suspended.
const CLOCK_CHECK: Duration = Duration::from_millis(100);
/// The minimum deadline of an attempt.
pub const SHORTEST_ATTEMPT: Duration = Duration::from_millis(100);

// The lease clock must keep running while the machine is suspended. `Instant` does not, on either Linux or macOS.
#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// The time since this machine was booted.
#[must_use]
pub fn now() -> Duration {
    Duration::try_from(clock_gettime(CLOCK)).unwrap_or_default()
}

/// The deadline of one renewal attempt: a third of the remaining time, so that other nodes can still be tried.
#[must_use]
pub fn attempt_within(remaining: Duration) -> Duration {
    (remaining / 3).clamp(SHORTEST_ATTEMPT, ATTEMPT)
}

/// Why a renewal has failed.
#[derive(Debug)]
pub enum NotRenewed {
    /// The cluster has ended the lease.
    Rejected(String),
    /// The outcome is unknown; the renewal is retried while the lease is valid.
    Unconfirmed(String),
}

impl From<Error> for NotRenewed {
    fn from(error: Error) -> Self {
        match error.kind() {
            ErrorKind::Unavailable | ErrorKind::OutcomeUnknown | ErrorKind::LimitExceeded => {
                Self::Unconfirmed(error.to_string())
            }
            _ => Self::Rejected(error.to_string()),
        }
    }
}

#[derive(Debug)]
pub struct Lease {
    ttl: Duration,
    clock: fn() -> Duration,
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Debug)]
struct State {
    /// The start of the last successful renewal.
    renewed_at: Duration,
    why_lost: Option<String>,
    is_stopped: bool,
}

impl Lease {
    /// Creates a lease. `renewed_at` is the value of [`now`] just before the call that granted or renewed the lease.
    #[must_use]
    pub const fn new(ttl: Duration, renewed_at: Duration) -> Self {
        let state = Mutex::new(State { renewed_at, why_lost: None, is_stopped: false });
        Self { ttl, clock: now, state, ended: Condvar::new() }
    }

    /// How long the lease is certainly valid, or why it was lost. A lost lease stays lost.
    pub fn remaining(&self) -> Result<Duration, String> {
        let mut state = self.state.lock();
        let remaining = state.renewed_at.saturating_add(self.ttl).saturating_sub((self.clock)());
        if remaining.is_zero() && state.why_lost.is_none() {
            state.why_lost = Some(format!("it could not be renewed within {} s", self.ttl.as_secs_f64()));
        }
        state.why_lost.clone().map_or(Ok(remaining), Err)
    }

    /// The value of [`now`] from which the cluster may let the lease expire.
    pub fn expiry(&self) -> Duration {
        self.state.lock().renewed_at.saturating_add(self.ttl)
    }

    /// Makes the lease count as lost, and so ends its renewals.
    pub fn give_up(&self, why: String) {
        self.state.lock().why_lost.get_or_insert(why);
        self.ended.notify_all();
    }

    /// Waits for up to `timeout`, and returns whether the lease is lost.
    pub(crate) fn wait_until_lost(&self, timeout: Duration) -> bool {
        let began = Instant::now();
        while let Ok(remaining) = self.remaining() {
            let Some(left) = timeout.checked_sub(began.elapsed()) else { return false };
            self.ended.wait_for(&mut self.state.lock(), left.min(remaining).min(CLOCK_CHECK));
        }
        true
    }

    /// Renews the lease three times per TTL, until it is stopped or lost. `renew` receives the deadline of one attempt.
    pub fn keep(&self, mut renew: impl FnMut(Duration) -> Result<(), NotRenewed>) {
        while let Ok(remaining) = self.remaining() {
            let (mut state, began) = (self.state.lock(), (self.clock)());
            let pause = state.renewed_at.saturating_add(self.ttl / 3).saturating_sub(began);
            if state.is_stopped {
                return;
            } else if !pause.is_zero() {
                self.ended.wait_for(&mut state, pause.min(CLOCK_CHECK));
                continue;
            }
            drop(state);
            let renewed = renew(attempt_within(remaining));
            let mut state = self.state.lock();
            match renewed {
                Ok(()) => state.renewed_at = began,
                Err(NotRenewed::Rejected(why)) => {
                    state.why_lost.get_or_insert(why);
                    self.ended.notify_all();
                }
                Err(NotRenewed::Unconfirmed(why)) => {
                    debug!("cannot renew a lease: {why}");
                    self.ended.wait_for(&mut state, crate::failover::PAUSE);
                }
            }
        }
    }

    /// Ends [`Lease::keep`].
    pub fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.ended.notify_all();
    }
}

/// A lease with the thread that renews it. Dropping it stops the thread.
#[derive(Debug)]
pub(crate) struct Renewer {
    pub(crate) lease: Arc<Lease>,
    /// Cancels a pending renewal.
    is_stopped: Arc<AtomicBool>,
}

impl Renewer {
    pub(crate) fn start(
        lease: Lease,
        mut caller: Caller,
        mut renew: impl FnMut(&mut Caller, Duration) -> crate::Result<()> + Send + 'static,
    ) -> crate::Result<Self> {
        let lease = Arc::new(lease);
        let own = Arc::clone(&lease);
        let is_stopped = Arc::clone(caller.cancel.insert(Arc::default()));
        // A renewal has as long as the lease lasts, whatever the deadline of the user's calls.
        let keep = move || {
            own.keep(|attempt| {
                Ok(caller.waiting(own.remaining().unwrap_or_default(), |caller| renew(caller, attempt))?)
            });
        };
        let thread = thread::Builder::new().name("synod renewal".to_owned()).spawn(keep);
        let failed =
            |error| Error::new(ErrorKind::Unavailable, format_args!("cannot start the renewal thread: {error}"));
        thread.map(|_| Self { lease, is_stopped }).map_err(failed)
    }

    /// Stops the renewals and makes the call that ends the lease, unless that has been done. If the lease is lost, this
    /// returns an error without a call. The call is retried until the lease expires, but for at least `ATTEMPT`. The
    /// caller's deadline limits both.
    pub(crate) fn end(
        &mut self,
        caller: Caller,
        call: impl FnOnce(&mut Caller) -> crate::Result<()>,
    ) -> crate::Result<()> {
        if !self.stop() {
            return Ok(());
        }
        let lost = |why| Error::new(ErrorKind::Expired, format_args!("the lease was lost: {why}"));
        let (remaining, mut caller) = (self.lease.remaining().map_err(lost)?, caller.uncancellable());
        let limit = remaining.max(ATTEMPT).min(caller.failover().deadline);
        caller.waiting(limit, call)
    }

    /// Stops the renewal thread, without waiting for it. Returns `false` if it was already stopped.
    fn stop(&mut self) -> bool {
        self.lease.stop();
        !self.is_stopped.swap(true, Ordering::Relaxed)
    }
}

impl Drop for Renewer {
    fn drop(&mut self) {
        self.stop();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    thread_local!(static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) });

    fn lease_at(seconds: u64) -> Lease {
        NOW.set(Duration::from_secs(seconds));
        Lease { clock: || NOW.get(), ..Lease::new(Duration::from_secs(30), Duration::ZERO) }
    }

    #[test]
    fn lease_ttl_counts_from_start_of_renewal() {
        let lease = lease_at(10);
        lease.keep(|_| {
            NOW.set(Duration::from_secs(15));
            lease.stop();
            Ok(())
        });
        assert_eq!(lease.remaining(), Ok(Duration::from_secs(25)));
    }

    #[test]
    fn a_lease_is_lost_when_it_expires_or_is_rejected() {
        let expired = lease_at(30);
        expired.keep(|_| panic!("an expired lease is not renewed"));
        assert_eq!(expired.remaining().unwrap_err(), "it could not be renewed within 30 s");
        let rejected = lease_at(10);
        rejected.keep(|_| Err(NotRenewed::Rejected("stolen".to_owned())));
        assert_eq!(rejected.remaining().unwrap_err(), "stolen");
    }
}
