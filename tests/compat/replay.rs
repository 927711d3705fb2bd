//! Replays recordings against a binary, once. Only `@poll` steps are repeated.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::driver::{Driver, Subject};
use super::pattern::{Mismatch, mismatches};
use super::script::{Recording, Step};
use crate::support::MAX_WAIT;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The responses of one release to a script.
pub(super) struct Expected {
    pub(super) release: &'static str,
    pub(super) recording: Recording,
    pub(super) exceptions: Vec<Exception>,
}

impl Expected {
    /// Maps each step of `run` to this release's expected pattern. Returns `None` unless this release's steps are a
    /// subsequence of `run`.
    fn align(&self, run: &[Step]) -> Option<Vec<Option<&Json>>> {
        let mut own = self.recording.iter().peekable();
        let pattern = |step: &Step| own.next_if(|(own, _)| own.line == step.line).map(|(_, pattern)| pattern);
        let patterns = run.iter().map(pattern).collect();
        own.peek().is_none().then_some(patterns)
    }
}

/// A recorded response that no longer holds, because a later release contradicts it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Exception {
    pub(super) release: String,
    pub(super) script: String,
    /// The action of the step.
    pub(super) action: String,
    /// JSON pointers to the parts of the response that differ.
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
///
/// `releases` is ordered oldest first. If a later release's script includes all steps of an earlier release, one run
/// checks both.
pub(super) fn replay(subject: &Subject, mut releases: Vec<Expected>) -> Vec<String> {
    let mut failures = Vec::new();
    while let Some(newest) = releases.last() {
        let steps: Vec<Step> = newest.recording.iter().map(|(step, _)| step.clone()).collect();
        let covered: Vec<_> = releases.extract_if(.., |expected| expected.align(&steps).is_some()).collect();
        failures.extend(run(subject, &steps, &covered));
    }
    failures
}

fn run(subject: &Subject, steps: &[Step], releases: &[Expected]) -> Vec<String> {
    let (mut driver, mut failures) = (Driver::new(subject), Vec::new());
    let patterns: Vec<_> = releases.iter().map(|expected| expected.align(steps).unwrap()).collect();
    let mut unused: BTreeSet<&Exception> = releases.iter().flat_map(|expected| &expected.exceptions).collect();
    for (index, step) in steps.iter().enumerate() {
        // Do not keep polling after an earlier step has failed, because the expected state may never be reached.
        let deadline = Instant::now() + if failures.is_empty() { MAX_WAIT / 3 } else { Duration::from_secs(1) };
        loop {
            let answer = driver.run(step);
            let (mut used, mut found) = (Vec::new(), Vec::new());
            for (Expected { release, exceptions, .. }, patterns) in releases.iter().zip(&patterns) {
                let Some(pattern) = patterns[index] else { continue };
                for mismatch in mismatches(pattern, &answer, &driver.variables) {
                    match exceptions.iter().find(|exception| exception.covers(step, &mismatch)) {
                        Some(exception) => used.push(exception),
                        None => found.push(format!("{release}: {} => {mismatch}", step.action)),
                    }
                }
            }
            if found.is_empty() || !step.has("poll") || Instant::now() >= deadline {
                if !found.is_empty() {
                    eprintln!("{} => {:.1000}", step.action, answer.to_string());
                }
                unused.retain(|exception| !used.contains(exception));
                failures.extend(found);
                driver.save(step, &answer);
                break;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
    let describe =
        |Exception { release, action, .. }: &Exception| format!("{release}: {action}: remove the unused exception");
    failures.extend(unused.into_iter().map(describe));
    failures
}
