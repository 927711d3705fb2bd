//! Replays a recording against a binary, once. Only `@poll` steps are repeated.

use std::thread;
use std::time::{Duration, Instant};

use super::driver::{Driver, Subject};
use super::pattern::mismatches;
use super::script::Recording;
use crate::support::MAX_WAIT;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns a line for each incompatibility.
pub(super) fn replay(subject: &Subject, recording: &Recording) -> Vec<String> {
    let (mut driver, mut failures) = (Driver::new(subject), Vec::new());
    for (step, pattern) in recording {
        // Do not keep polling after an earlier step has failed, because the expected state may never be reached.
        let deadline = Instant::now() + if failures.is_empty() { MAX_WAIT / 3 } else { Duration::from_secs(1) };
        let (answer, found) = loop {
            let answer = driver.run(step);
            let found = mismatches(pattern, &answer, &driver.variables);
            if found.is_empty() || !step.has("poll") || Instant::now() >= deadline {
                break (answer, found);
            }
            thread::sleep(POLL_INTERVAL);
        };
        if !found.is_empty() {
            eprintln!("{} => {:.1000}", step.action, answer.to_string());
        }
        failures.extend(found.iter().map(|mismatch| format!("{} => {mismatch}", step.action)));
        driver.save(step, &answer);
        driver.follow_up(step);
    }
    failures
}
