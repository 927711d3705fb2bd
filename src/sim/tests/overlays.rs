//! The overlays in the simulation.

use super::*;

/// `synod sim --protocol overlay --seeds 20000` runs more.
fn seeds() -> u64 {
    sample_or_full(40, 150)
}

/// Whether a fault is disabled in overlay runs. Disk loss is, because an overlay cannot recover a lost copy.
const fn is_disabled(fault: Fault) -> bool {
    matches!(fault, Fault::Wipe | Fault::Unsaid)
}

#[test]
#[ignore = "slow"]
fn no_overlay_seed_violates_an_invariant_and_every_event_kind_occurs() {
    let (reports, all) = run_seeds(seeds(), Protocol::Overlay.options());
    for fault in Fault::ALL {
        assert_eq!(all.of(fault) == 0, is_disabled(fault), "{}: {}", fault.name(), all.of(fault));
    }
    for (name, count) in all.named(Protocol::Overlay) {
        assert!(count > 0 || name == "nodes quarantined", "{name}: none");
    }
    // Ensures that the runs are meaningful: most calls end, many find a value, and some fail.
    let count = |what: fn(&Tally) -> bool| reports.iter().filter(|report| what(&report.tally)).count() as u64;
    assert!(count(|tally| tally.answered_chosen > 20) > seeds() / 2);
    assert!(count(|tally| tally.answered_reads > 10) > seeds() / 2);
    assert!(count(|tally| tally.answered_refused > 0) > seeds() / 3);
    assert!(count(|tally| tally.answered_unknown > 0) > seeds() / 5);
}

#[test]
fn overlay_invariants_hold_for_every_cluster_size() {
    (1..=9_u32).into_par_iter().for_each(|nodes| {
        let report = assert_passes(u64::from(nodes), Options { nodes: Some(nodes), ..Protocol::Overlay.options() });
        assert!(report.tally.answered_chosen > 0, "{nodes} nodes");
    });
}
