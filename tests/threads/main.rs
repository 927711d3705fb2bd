//! Concurrency tests of the code that passes work between threads, run under many schedules.
//!
//! This crate includes the library's source files unchanged. Here their `crate::sync` resolves to [`sync`], which
//! provides shuttle's locks and threads. These threads run one at a time, in an order that a seed decides. So even a
//! rarely lost wake-up shows as a deadlock, which shuttle reports with a schedule that reproduces it. The other modules
//! that the files import are faked.
//!
//! - [`node`]: the batch queues, and the driver that is handed from thread to thread.
//! - [`rpc`]: the HTTP server's connection table, its poller, its threads and its deferred replies.
//!
//! To add a file, let it take its locks, threads and clock from `crate::sync`, include it by its path, and write fakes
//! for the modules that it imports.
//!
//! These tests are a separate binary for two reasons: shuttle replaces the process's panic hook, and it would keep all
//! cores busy while other tests wait for real nodes.

mod node;
mod rpc;
#[path = "../kit/size.rs"]
#[allow(unreachable_pub, reason = "the test kit exports it")]
mod size;
mod sync;

use std::panic::{self, AssertUnwindSafe};

use shuttle::scheduler::{PctScheduler, RandomScheduler, Scheduler};
use shuttle::{Config, Runner};

use crate::sync::Race;

/// How many schedules each scenario runs under at full size.
const SCHEDULES: usize = 100_000;
/// The depth of the PCT scheduler: it finds races that need up to `DEPTH - 1` priority changes.
const DEPTH: usize = 4;

/// Runs a scenario under [`SCHEDULES`] schedules, or a sample of them. Panics if any schedule fails or deadlocks.
fn explore(scenario: fn()) {
    run_schedules(size::sample_or_full(SCHEDULES / 5, SCHEDULES), scenario);
}

/// Half of the schedules are random, and half come from the PCT scheduler, which finds rare interleavings.
fn run_schedules(count: usize, scenario: fn()) {
    run(RandomScheduler::new(count / 2), scenario);
    run(PctScheduler::new(DEPTH, count / 2), scenario);
}

fn run(scheduler: impl Scheduler + 'static, scenario: fn()) {
    Runner::new(scheduler, Config::new()).run(move || {
        sync::reset();
        scenario();
    });
}

/// Asserts that a scenario fails when this race condition is injected. A sample could miss it by chance.
#[track_caller]
fn assert_detects(race: Race, scenario: fn()) {
    sync::plant(Some(race));
    let explored = panic::catch_unwind(AssertUnwindSafe(|| run_schedules(SCHEDULES, scenario)));
    sync::plant(None);
    assert!(explored.is_err(), "{race:?} is not found");
}
