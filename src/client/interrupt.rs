//! Lets a caller end an HTTP exchange that blocks the caller's own thread.
//!
//! ureq passes nothing from a request to its resolver and transport. So the caller's deadline and callback are scoped to
//! the thread, and every blocking step waits for at most [`next_wait`].

use std::io;
use std::time::{Duration, Instant};

use scoped_tls_hkt::scoped_thread_local;
use ureq::{Error, Timeout};

/// The bounds of [`poll_interval`].
const MIN_INTERVAL: Duration = Duration::from_millis(50);
const MAX_INTERVAL: Duration = Duration::from_millis(250);

scoped_thread_local!(static mut NEXT_WAIT: for<'a> &'a mut (dyn FnMut() -> Result<Duration, Error> + 'a));

/// The cause of an exchange that its caller has ended. It is not `ErrorKind::Interrupted`, which readers retry.
#[derive(Debug, thiserror::Error)]
#[error("the caller stopped waiting")]
pub(crate) struct GivenUp;

impl GivenUp {
    pub(crate) fn is(error: &Error) -> bool {
        matches!(error, Error::Io(error) if error.get_ref().is_some_and(|cause| cause.is::<Self>()))
    }
}

/// The interval between checks after waiting for this long. It grows, so that long waits use little CPU time.
pub(crate) fn poll_interval(waited: Duration) -> Duration {
    (waited / 6).clamp(MIN_INTERVAL, MAX_INTERVAL)
}

/// Runs an exchange, which fails after `limit` or once `check` returns `None`. Otherwise `check` returns the least time
/// until it is called again.
pub(crate) fn within<T>(
    limit: Duration,
    check: &mut dyn FnMut() -> Option<Duration>,
    exchange: impl FnOnce() -> T,
) -> T {
    let (began, mut next_check) = (Instant::now(), MIN_INTERVAL);
    let mut next_wait = || {
        let waited = began.elapsed();
        if waited >= limit {
            return Err(Error::Timeout(Timeout::Global));
        }
        if waited >= next_check {
            let pause = check().ok_or_else(|| io::Error::other(GivenUp))?;
            next_check = waited + pause.max(poll_interval(waited));
        }
        Ok(next_check.min(limit) - waited)
    };
    NEXT_WAIT.set(&mut next_wait, exchange)
}

/// How long this thread may block before it must ask again, or why it must stop.
pub(crate) fn next_wait() -> Result<Duration, Error> {
    if NEXT_WAIT.is_set() { NEXT_WAIT.with(|next_wait| next_wait()) } else { Ok(Duration::from_secs(60)) }
}
