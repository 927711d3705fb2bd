//! Tests that both simulators evaluate every invariant of the log.

use std::cell::RefCell;

use super::log::rule;
use crate::{Protocol, cluster};

thread_local! {
    /// The invariants that have not been evaluated yet.
    static UNEVALUATED: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
}

pub(super) fn mark_evaluated(rule: &str) {
    UNEVALUATED.with_borrow_mut(|rules| rules.retain(|other| *other != rule));
}

fn assert_all_evaluated(max_seeds: u64, run: impl Fn(u64)) {
    UNEVALUATED.set(rule::ALL.to_vec());
    (0..max_seeds).take_while(|_| !UNEVALUATED.with_borrow(Vec::is_empty)).for_each(run);
    assert_eq!(UNEVALUATED.take(), [""; 0], "never evaluated");
}

#[test]
fn log_simulation_evaluates_every_invariant() {
    assert_all_evaluated(200, |seed| _ = crate::run(seed, Protocol::Log.options()).unwrap());
}

#[test]
#[ignore = "slow"]
fn cluster_simulation_evaluates_every_log_invariant() {
    assert_all_evaluated(40, |seed| {
        assert_eq!(cluster::run(&seed.into(), &cluster::Options::default()).unwrap().violation, None, "seed {seed}");
    });
}
