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
mod sync;

use std::panic::{self, AssertUnwindSafe};

use shuttle::scheduler::{PctScheduler, RandomScheduler, Scheduler};
use shuttle::{Config, Runner};

use crate::sync::Race;

/// How many schedules each scenario runs under.
const SCHEDULES: usize = 100_000;
/// The depth of the PCT scheduler: it finds races that need up to `DEPTH - 1` priority changes.
const DEPTH: usize = 4;

/// Runs a scenario under [`SCHEDULES`] schedules. Half are random, and half come from the PCT scheduler, which finds
/// rare interleavings. Panics if any schedule fails or deadlocks.
fn explore(scenario: fn()) {
    run(RandomScheduler::new(SCHEDULES / 2), scenario);
    run(PctScheduler::new(DEPTH, SCHEDULES / 2), scenario);
}

fn run(scheduler: impl Scheduler + 'static, scenario: fn()) {
    Runner::new(scheduler, Config::new()).run(move || {
        sync::reset();
        scenario();
    });
}

/// Asserts that a scenario fails when this race condition is injected.
#[track_caller]
fn assert_detects(race: Race, scenario: fn()) {
    sync::plant(Some(race));
    let explored = panic::catch_unwind(AssertUnwindSafe(|| explore(scenario)));
    sync::plant(None);
    assert!(explored.is_err(), "{race:?} is not found");
}
