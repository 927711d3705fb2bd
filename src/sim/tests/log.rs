//! The replicated log, its elections and its services in the simulation.

use super::super::trace::Trace;
use super::*;

/// Enough for CI; `synod sim --protocol log --seeds 20000` runs more.
const SEEDS: u64 = 300;

#[test]
#[ignore = "slow"]
fn no_log_seed_violates_an_invariant_and_every_event_kind_occurs() {
    let (reports, all) = run_seeds(SEEDS, Protocol::Log.options());
    for fault in Fault::ALL {
        assert_eq!(all.of(fault) == 0, fault == Fault::Unsaid, "{}: {}", fault.name(), all.of(fault));
    }
    for (name, count) in all.named(Protocol::Log) {
        // Three counts may be zero. In particular, corruption mostly hits the log, which is repaired without
        // quarantine, and nearly all histories fit the checker's budget.
        assert!(
            count > 0 || matches!(name, "nodes quarantined" | "histories undecided" | "phases without a quorum"),
            "{name}: none"
        );
    }
    // Ensures that the runs are meaningful: leaders change, entries are chosen, calls are repeated, and snapshots
    // replace logs.
    let count = |what: fn(&Tally) -> bool| reports.iter().filter(|report| what(&report.tally)).count() as u64;
    assert!(count(|tally| tally.epochs > 2) > SEEDS / 3);
    assert!(count(|tally| tally.entries > 20) > SEEDS / 3);
    assert!(count(|tally| tally.installs > 0) > SEEDS / 10);
    assert!(count(|tally| tally.repeats > 0) > SEEDS / 5);
    assert!(count(|tally| tally.answered_reads > 3) > SEEDS / 3);
    assert!(count(|tally| tally.distrusted + tally.of(Fault::Wipe) > 0) > SEEDS / 20);
    assert!(count(|tally| tally.changes > 0) > SEEDS / 8);
    assert!(all.items_done > SEEDS / 20, "{} items done", all.items_done);
    assert!(all.hopeless * 20 < SEEDS, "{} phases without a quorum", all.hopeless);
    assert!(all.undecided * 50 < all.linearized, "{} undecided", all.undecided);
}

#[test]
fn log_invariants_hold_for_every_cluster_size() {
    for nodes in 1..=9 {
        let report = assert_passes(u64::from(nodes), Options { nodes: Some(nodes), ..Protocol::Log.options() });
        assert!(report.tally.entries > 0, "{nodes} nodes");
    }
}

#[test]
#[ignore = "slow"]
fn log_completes_most_calls_without_faults() {
    for seed in 0..20 {
        let report = assert_passes(seed, Options { faults: Filter::NONE, ..Protocol::Log.options() });
        assert_eq!(report.tally.faults, [0; Fault::COUNT]);
        let answered = report.tally.answered_chosen + report.tally.answered_reads;
        let unanswered = report.tally.answered_refused + report.tally.answered_unknown;
        // Exempt runs with membership changes: non-members correctly refuse about half of the calls there.
        let changing = report.tally.changes_asked > 0;
        assert!(changing || answered > 3 * unanswered, "seed {seed}: {:?}", report.tally);
    }
}

#[test]
fn a_trace_of_the_log_replays_from_its_own_header() {
    let options = Options { faults: "all,crash=1..4".parse().unwrap(), ..Protocol::Log.options() };
    let (report, trace) = traced(3, options);
    let mut lines = Vec::new();
    trace.write(&mut lines).unwrap();
    let read = Trace::read(&String::from_utf8(lines).unwrap()).unwrap();
    assert_eq!(read, trace);
    assert_eq!(traced(3, Options::of(&read.header).unwrap()), (report, trace));
}
