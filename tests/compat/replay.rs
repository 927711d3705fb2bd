//! Replays a recording against a binary.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use super::driver::{Driver, Subject};
use super::pattern::{Mismatch, mismatches};
use super::script::{Recording, Step};
use crate::support::PATIENCE;

/// A stalled machine can make a call time out, which changes the state for all later steps. A real incompatibility
/// shows in every attempt.
const ATTEMPTS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A recorded answer that no longer holds, because a later release contradicts it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Exception {
    pub(super) release: String,
    pub(super) script: String,
    /// The action of the step.
    pub(super) action: String,
    /// JSON pointers to the parts of the answer that differ.
    pub(super) pointers: Vec<String>,
}

impl Exception {
    /// Parses lines of the form `RELEASE SCRIPT: ACTION => POINTER...`.
    pub(super) fn parse_all(text: &str) -> Vec<Self> {
        let parse = |line: &str| {
            let (release, rest) = line.split_once(' ')?;
            let (script, rest) = rest.split_once(": ")?;
            let (action, pointers) = rest.split_once(" => ")?;
            let pointers = pointers.split(' ').map(str::to_owned).collect();
            Some(Self { release: release.to_owned(), script: script.to_owned(), action: action.to_owned(), pointers })
        };
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.map(|line| parse(line).unwrap_or_else(|| panic!("invalid exception: {line}"))).collect()
    }

    fn covers(&self, step: &Step, mismatch: &Mismatch) -> bool {
        self.action == step.action && self.pointers.contains(&mismatch.pointer)
    }
}

/// Returns a line for each incompatibility, and for each exception that is not needed.
pub(super) fn replay(subject: &Subject, recording: &Recording, exceptions: &[Exception]) -> Vec<String> {
    for _ in 1..ATTEMPTS {
        let failures = attempt(subject, recording, exceptions);
        if failures.is_empty() {
            return failures;
        }
        eprintln!("replaying again after:\n{}", failures.join("\n"));
    }
    attempt(subject, recording, exceptions)
}

fn attempt(subject: &Subject, recording: &Recording, exceptions: &[Exception]) -> Vec<String> {
    let (mut driver, mut failures) = (Driver::new(subject), Vec::new());
    let mut unused: BTreeSet<&Exception> = exceptions.iter().collect();
    for (step, pattern) in recording {
        // Once the attempt has failed, the expected state may never come.
        let deadline = Instant::now() + if failures.is_empty() { PATIENCE / 3 } else { Duration::from_secs(1) };
        loop {
            let answer = driver.run(step);
            let (excepted, found): (Vec<_>, Vec<_>) = mismatches(pattern, &answer, &driver.variables)
                .into_iter()
                .partition(|mismatch| exceptions.iter().any(|exception| exception.covers(step, mismatch)));
            if found.is_empty() || !step.has("poll") || Instant::now() >= deadline {
                unused.retain(|exception| !excepted.iter().any(|mismatch| exception.covers(step, mismatch)));
                failures.extend(found.iter().map(|mismatch| format!("{} => {mismatch}", step.action)));
                driver.save(step, &answer);
                break;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
    failures.extend(unused.iter().map(|exception| format!("{}: remove the unused exception", exception.action)));
    failures
}
