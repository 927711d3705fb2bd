//! Shared test helpers.

pub(crate) mod cluster;
pub(crate) mod exports;
pub(crate) mod files;
pub(crate) mod http;
pub(crate) mod load;
pub(crate) mod nodes;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod proxy;
pub(crate) mod releases;
pub(crate) mod security;
pub(crate) mod shell;
pub(crate) mod tools;

use std::sync::atomic::{AtomicUsize, Ordering};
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

/// Polls until a count reaches `goal`. Panics if it does not grow for [`MAX_WAIT`], so no throughput is required.
#[track_caller]
pub(crate) fn wait_for_count(what: &str, goal: usize, mut count: impl FnMut() -> usize) {
    let mut reached = count();
    while reached < goal {
        reached = until(&format!("{what}, at {reached} of {goal}"), || Some(count()).filter(|&now| now > reached));
    }
}

/// Polls until a count has grown by `more`, as [`wait_for_count`] does.
#[track_caller]
pub(crate) fn wait_for_more(what: &str, more: usize, count: &AtomicUsize) {
    let load = || count.load(Ordering::Relaxed);
    wait_for_count(what, load() + more, load);
}
