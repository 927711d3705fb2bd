//! Exhaustive models of the design in `docs/concepts/membership.md`, explored with Stateright.
//!
//! | model | covers | checks |
//! |---|---|---|
//! | [`membership`] | bootstrap, joint quorums, readmission, repair | agreement, durability, unique epochs, progress |
//! | [`handoff`] | handoff of the acceptors of a Paxos instance | agreement, durability, progress |
//! | [`fast_ballot`] | fast ballots and acceptors that have learned, across recovery and handoff | agreement, durability |
//! | [`transfer`] | state transfer and timeouts | progress |
//! | [`forced`] | forced recovery | agreement per cluster ID, survival of committed entries |
//! | [`duplicate`] | two processes with one node ID | the member keeps its state, never exits, and is readmitted |
//! | [`directories`] | starts on empty directories and old copies | no directory is invalidated, none recovers from an old copy |
//!
//! The models share no code with the library: they check the design, and the simulator checks the code. Each model
//! has an enum `Defect` of rules that are known to be wrong, and a test for each that expects a counterexample.
//!
//! `cargo test -p synod-model-tests -- --nocapture` prints the state counts and the counterexamples; `--ignored` runs the
//! larger bounds, as `tests/slow --full` does.

mod directories;
mod duplicate;
mod fast_ballot;
mod forced;
mod handoff;
mod membership;
mod quorum;
mod transfer;

use std::fmt::Debug;
use std::hash::Hash;

use stateright::{Checker, Expectation, HasDiscoveries, Model, Property};

/// Explores every reachable state. Panics if an `always` property fails or a `sometimes` property never holds.
fn verify<M>(model: M)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join();
    eprintln!("{}: {} states, depth {}", test_name(), checker.unique_state_count(), checker.max_depth());
    let mut discoveries = checker.discoveries();
    let (always, sometimes): (Vec<_>, Vec<_>) =
        checker.model().properties().into_iter().partition(|property| property.expectation == Expectation::Always);
    for property in always {
        if let Some(path) = discoveries.remove(property.name) {
            panic!("'{}' is violated. {path}Last state: {:?}", property.name, path.last_state());
        }
    }
    for property in sometimes {
        assert!(discoveries.contains_key(property.name), "no state has '{}'", property.name);
    }
}

/// Finds a shortest counterexample to the only property of a model with a defect. Panics if there is none.
fn refute<M>(model: M)
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + Debug + Hash + PartialEq + Send + Sync,
    M::Action: Clone + Debug + PartialEq,
{
    let [Property { name: property, .. }] = model.properties()[..] else { panic!("expected one property") };
    let checker = model.checker().spawn_bfs().join();
    let path = checker.discovery(property).unwrap_or_else(|| panic!("no state violates '{property}'"));
    eprintln!("{}: '{property}' is violated after {} states. {path}", test_name(), checker.unique_state_count());
}

fn test_name() -> String {
    std::thread::current().name().unwrap_or_default().to_owned()
}
