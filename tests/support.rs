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
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(3);

/// Polls until `look` returns a value. Panics after [`PATIENCE`].
#[track_caller]
pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        thread::sleep(POLL);
    }
}

/// Polls until a condition holds. Panics after [`PATIENCE`].
#[track_caller]
pub(crate) fn until_so(what: &str, mut look: impl FnMut() -> bool) {
    until(what, || look().then_some(()));
}
