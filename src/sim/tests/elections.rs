//! Elections: seeds that must have no violation.

use super::*;

/// `synod sim --protocol bully --seeds 2000` runs more.
fn seeds() -> u64 {
    sample_or_full(60, 300)
}

#[test]
#[ignore = "slow"]
fn no_seed_violates_an_invariant_of_elections() {
    let (reports, all) = run_seeds(seeds(), Protocol::Bully.options());
    assert!(reports.iter().all(|report| report.tally.epochs > 0));
    // Just over a fifth of all seeds have this many epochs, and the share varies more in a sample.
    let eventful = reports.iter().filter(|report| report.tally.epochs > 5).count() as u64;
    assert!(eventful > seeds() / sample_or_full(10, 5), "{eventful}");
    assert!(all.elections > seeds() * 10, "{}", all.elections);
    for fault in [Fault::Loss, Fault::Delay, Fault::Cut, Fault::Pause, Fault::Crash, Fault::Clock, Fault::Restart] {
        assert!(all.of(fault) > 0, "{}", fault.name());
    }
}

#[test]
#[ignore = "slow"]
fn elections_terminate_in_clusters_of_every_size() {
    for nodes in [1, 2, 3, 4, 7, 9] {
        let report = assert_passes(u64::from(nodes), Options { nodes: Some(nodes), ..Protocol::Bully.options() });
        assert!(report.tally.epochs > 0, "{nodes} nodes");
    }
}
