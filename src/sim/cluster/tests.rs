//! Seeds that must hold, properties of the simulator, and the known bugs that it must find.

use std::fs::File;

use rayon::prelude::*;

use super::campaign::{Campaign, Totals};
use super::coverage::Sometimes;
use super::*;

fn held(case: &Case, options: &Options) -> Report {
    let report = run(case, options).unwrap();
    assert_eq!(report.violation, None, "synod sim --full {case}");
    report
}

fn campaign(seeds: std::ops::Range<u64>, options: &Options) -> Totals {
    let mut campaign = Campaign::new(seeds);
    while let Some(round) = campaign.next_round() {
        let reports: Vec<Report> = round.par_iter().with_max_len(1).map(|case| held(case, options)).collect();
        reports.iter().for_each(|report| campaign.record(report));
    }
    campaign.totals().clone()
}

fn runs_with(totals: &Totals, condition: Sometimes) -> u64 {
    totals.conditions.get(condition.name()).map_or(0, |(runs, _)| *runs)
}

#[test]
fn a_case_gives_the_same_run_and_a_branch_shares_its_beginning() {
    (1..=3).into_par_iter().for_each(|nodes| {
        let options = Options { nodes: Some(nodes), logs_events: true, ..Options::default() };
        let case = Case::from(u64::from(nodes));
        let first = held(&case, &options);
        assert!(first == held(&case, &options), "{case} differs");
        // An undetectable fault may end a run early.
        let at_ms = (first.duration.as_millis() as u32 / 2).min(900);
        let branched = held(&Case { branches: vec![Branch { at_ms, seed: 9 }], ..case }, &options);
        let (shared, _) = branched.events.split_once(&format!("0.{at_ms:03}000 branch")).unwrap();
        assert!(first.events.starts_with(shared) && first.hash != branched.hash);
        assert_eq!(synod_base::clock::virtual_time(), None);
    });
}

/// Parses the options that name a case, after `--seed`.
#[cfg(feature = "testing")]
fn case(options: &str) -> Case {
    let mut parts = options.split(" --branch ");
    Case { seed: parts.next().unwrap().parse().unwrap(), branches: parts.map(|part| part.parse().unwrap()).collect() }
}

/// Each case has an event that shows that it still reaches its state. Other random draws need other cases.
#[test]
#[cfg(feature = "testing")]
fn rare_states_hold() {
    let cases = [
        // The last member's disk fills while it repeats a membership change.
        ("100000477", "accepted 3.1, length 8, committed 7, snapshot 0, changing members"),
        // A wiped sole member bootstraps during a power failure, or with a corrupt empty disk.
        ("70000021", Sometimes::SecondBootstrap.name()),
        ("100000318", Sometimes::SecondBootstrap.name()),
        // A node releases a queue item that its client never received.
        ("90000239 --branch 2900:90000402", r#""deliveries":2,"id":18"#),
        // Both members are wiped, and ignore the first message of a joiner that has their log.
        ("130003888", "12.639412 node 1: Recovering"),
        // A stale database is ahead of a rolled-back seal.
        ("3000086 --branch 4936:3000186", "7.860599 the disk of node 1: rolled back"),
    ];
    cases.into_par_iter().for_each(|(options, event)| {
        let report = held(&case(options), &Options { logs_events: true, ..Options::default() });
        assert!(report.events.contains(event), "{options} no longer reaches: {event}");
    });
}

#[test]
#[ignore = "slow"]
fn a_campaign_holds_and_reaches_every_condition() {
    let totals = campaign(0..384, &Options::default());
    let mut unreached = totals.unreached();
    unreached.retain(|name| *name != Sometimes::Undecided.name());
    assert_eq!(unreached, [""; 0]);
    assert!(totals.branched > 0);
    for common in [Sometimes::Live, Sometimes::TxnHistory] {
        assert!(runs_with(&totals, common) > totals.runs / 2, "{common:?}: {totals:?}");
    }
}

#[test]
#[ignore = "slow"]
fn clusters_of_both_releases_are_migrated_under_faults() {
    for release in ["2ffe049", "fa7ad32"] {
        let fixture = format!("{}/../../tests/upgrade/fixtures/{release}/killed.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let dir = tempfile::tempdir().unwrap();
        tar::Archive::new(flate2::read::GzDecoder::new(File::open(fixture).unwrap())).unpack(&dir).unwrap();
        let totals =
            campaign(0..8, &Options { nodes: Some(3), data: Some(dir.path().join("data")), logs_events: false });
        assert!(runs_with(&totals, Sometimes::Live) > totals.runs / 2, "{release}: {totals:?}");
    }
}

/// `tests/record/known_bugs.txt` has a case for each bug, as the example `known_bugs` prints it. If the case misses,
/// random seeds search again.
#[test]
#[cfg(feature = "testing")]
fn seeds_find_the_known_bugs() {
    use synod_protocol::mutants::{Finder, Mutant};

    assert!(Mutant::ALL.iter().all(|bug| bug.finder() != Finder::NodeSeeds || bugs::KNOWN.contains(bug)));
    let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/record/known_bugs.txt");
    let record = std::fs::read_to_string(record).unwrap();
    let recorded = |bug: Mutant| {
        let line = record.lines().find_map(|line| line.strip_prefix(&format!("{bug:?} --seed ")))?;
        line.split(": ").next().map(case)
    };
    let cases: Vec<(Mutant, Case)> = bugs::KNOWN.iter().filter_map(|bug| Some((*bug, recorded(*bug)?))).collect();
    assert_eq!([cases.len(), record.lines().count()], [bugs::KNOWN.len(); 2]);
    cases.into_par_iter().with_max_len(1).for_each(|(bug, case)| {
        let is_found = bugs::run(bug, &case).unwrap().violation.is_some()
            || bugs::search(bug, 0..2000, || true).unwrap().is_some();
        assert!(is_found, "{bug:?}");
    });
}
