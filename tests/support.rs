//! Shared test helpers.

pub(crate) mod cluster;
pub(crate) mod files;
pub(crate) mod http;
pub(crate) mod nodes;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod releases;
pub(crate) mod security;
pub(crate) mod shell;
pub(crate) mod tools;

use std::thread;
use std::time::{Duration, Instant};

/// The timeout for an expected event: far longer than the event takes, even on a busy machine.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(3);

/// Polls until `probe` returns a value. Panics after [`MAX_WAIT`].
#[track_caller]
pub(crate) fn until<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        thread::sleep(POLL);
    }
}

/// Polls until a condition holds. Panics after [`MAX_WAIT`].
#[track_caller]
pub(crate) fn wait_for(what: &str, mut probe: impl FnMut() -> bool) {
    until(what, || probe().then_some(()));
}
