//! Runs seeds that must have no violation, and tests properties of the simulation itself.

use rayon::prelude::*;
use synod_testkit::sample_or_full;

use super::*;

mod elections;
mod fresh_seeds;
mod leaderless;
mod log;
#[cfg(feature = "testing")]
mod mutants;
mod overlays;
mod planted;
#[cfg(feature = "testing")]
pub(crate) mod recorded;
mod sizes;
mod textbook;
mod traces;

#[cfg(feature = "testing")]
mod models {
    synod_protocol::model_tests!();
}

/// `synod sim --seeds 100000` runs more.
fn seeds() -> u64 {
    sample_or_full(500, 2500)
}

fn assert_passes(seed: u64, options: Options) -> Report {
    run(seed, options).unwrap_or_else(|violation| panic!("{}, {violation}", options.protocol))
}

/// Runs the first `seeds` seeds, which must pass, and returns their reports and the sum of their tallies.
fn run_seeds(seeds: u64, options: Options) -> (Vec<Report>, Tally) {
    let reports: Vec<Report> = (0..seeds).into_par_iter().map(|seed| assert_passes(seed, options)).collect();
    let mut all = Tally::default();
    reports.iter().for_each(|report| all += report.tally);
    (reports, all)
}

#[test]
#[ignore = "slow"]
fn no_seed_violates_an_invariant_and_every_fault_happens() {
    let (reports, all) = run_seeds(seeds(), Options::default());
    for fault in Fault::ALL {
        assert_eq!(all.of(fault) == 0, fault == Fault::Unsaid, "{}: {}", fault.name(), all.of(fault));
    }
    for (name, count) in all.named(Protocol::Paxos) {
        assert!(count > 0, "{name}: none");
    }
    // Ensures that the runs are meaningful: most decide values, and many have crashes, message loss and several
    // ballots.
    let count = |what: fn(&Tally) -> bool| reports.iter().filter(|report| what(&report.tally)).count() as u64;
    assert!(count(|tally| tally.chosen > 2) > seeds() / 2);
    assert!(count(|tally| tally.of(Fault::Crash) > 3) > seeds() / 5);
    assert!(count(|tally| tally.of(Fault::Loss) > 20) > seeds() / 5);
    assert!(count(|tally| tally.of(Fault::Restart) > 0) > seeds() / 20);
    assert!(count(|tally| tally.quarantined > 0) > seeds() / 20);
    assert!(count(|tally| tally.ballots > 20) > seeds() / 5);
}

#[test]
fn the_same_seed_gives_the_same_run_of_every_protocol() {
    Protocol::ALL.into_par_iter().for_each(|protocol| {
        let hashes = [1, 42, 1_000_003, 9_000_000].map(|seed| {
            let first = assert_passes(seed, protocol.options());
            assert!(first.tally.delivered > 0, "{protocol}, seed {seed}");
            assert_eq!(first, assert_passes(seed, protocol.options()), "{protocol}, seed {seed}");
            first.trace_hash
        });
        assert!(hashes.windows(2).all(|pair| pair[0] != pair[1]), "{protocol} ignores its seed");
    });
}

#[test]
#[ignore = "slow"]
fn the_same_seed_gives_the_same_trace_of_every_protocol() {
    Protocol::ALL.into_par_iter().for_each(|protocol| {
        for seed in 0..4 {
            let first = traced(seed, protocol.options());
            assert_eq!(first.0, Ok(assert_passes(seed, protocol.options())), "tracing changes {protocol}, seed {seed}");
            assert!(first == traced(seed, protocol.options()), "the traces of {protocol}, seed {seed} differ");
        }
    });
}

#[test]
fn invariants_hold_for_clusters_of_every_size() {
    for nodes in 1..=MAX_NODES {
        let report = assert_passes(u64::from(nodes), Options { nodes: Some(nodes), ..Options::default() });
        assert!(report.tally.chosen > 0, "{nodes} nodes");
    }
    // A number of nodes beyond the limit is reduced to it.
    assert_passes(1, Options { nodes: Some(u32::MAX), steps: 100, ..Options::default() });
}

#[test]
fn empty_filter_injects_no_faults() {
    for seed in 0..50 {
        let report = assert_passes(seed, Options { faults: Filter::NONE, ..Options::default() });
        assert_eq!(report.tally.faults, [0; Fault::COUNT]);
        assert_eq!(report.tally.unreachable, 0);
    }
}

/// If only one fault is enabled, no other occurs.
#[test]
#[ignore = "slow"]
fn filter_injects_only_selected_fault() {
    for fault in Fault::ALL {
        // These disk faults occur only at a crash, so crashes must be enabled too.
        let needs = if matches!(fault, Fault::Tear | Fault::Rot | Fault::Stale | Fault::Wipe) {
            Filter::NONE.with(Fault::Crash, (0, 9))
        } else {
            Filter::NONE
        };
        if fault == Fault::Unsaid {
            continue;
        }
        let faults = needs.with(fault, (0, u32::MAX));
        let (_, all) = run_seeds(100, Options { faults, ..Options::default() });
        // Messages can overtake each other only if some are delayed.
        assert!(all.of(fault) > 0, "{}", fault.name());
        for other in Fault::ALL {
            assert!(other == fault || all.of(other) == 0 || needs.window(other) != (0, 0), "{}", other.name());
        }
    }
}

#[test]
fn protocol_names_are_parsed() {
    for protocol in Protocol::ALL {
        assert_eq!(protocol.to_string().parse(), Ok(protocol));
    }
    assert!("raft".parse::<Protocol>().unwrap_err().contains("expected one of paxos, log, bully"));
}
