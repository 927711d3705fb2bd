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
fn case(options: &str) -> Option<Case> {
    let mut parts = options.split(" --branch ");
    let seed = parts.next()?.parse().ok()?;
    Some(Case { seed, branches: parts.map(|part| part.parse().ok()).collect::<Option<_>>()? })
}

/// Each case has an event that shows that it still reaches its state. Other random draws need other cases.
#[test]
#[ignore = "slow"]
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
        let report = held(&case(options).unwrap(), &Options { logs_events: true, ..Options::default() });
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
fn clusters_of_all_releases_are_migrated_under_faults() {
    for release in include_str!("../../../tests/releases.txt").lines() {
        let fixture = format!("{}/../../tests/upgrade/fixtures/{release}/killed.tar.gz", env!("CARGO_MANIFEST_DIR"));
        let dir = tempfile::tempdir().unwrap();
        tar::Archive::new(flate2::read::GzDecoder::new(File::open(fixture).unwrap())).unpack(&dir).unwrap();
        let totals =
            campaign(0..8, &Options { nodes: Some(3), data: Some(dir.path().join("data")), logs_events: false });
        assert!(runs_with(&totals, Sometimes::Live) > totals.runs / 2, "{release}: {totals:?}");
    }
}

#[cfg(feature = "testing")]
mod known_bugs {
    use synod_protocol::mutants::{self, Finder, Mutant};

    use super::{bugs, case};
    use crate::tests::recorded::{self, Target};

    const FILE: &str = "known_bugs.txt";

    impl Target for Mutant {
        fn name(&self) -> String {
            format!("{self:?}")
        }

        fn replay(&self, options: &str) -> Option<String> {
            let case = case(options.strip_prefix("--seed ")?)?;
            Some(bugs::run(*self, &case).unwrap().violation?.rule)
        }

        fn search(&self) -> Option<String> {
            bugs::search(*self, 1_000_000..1_002_000, || true).unwrap().map(|(case, _)| case.to_string())
        }
    }

    #[test]
    #[ignore = "slow"]
    fn recorded_seeds_find_every_known_bug() {
        assert!(Mutant::ALL.iter().all(|bug| bug.finder() != Finder::NodeSeeds || bugs::KNOWN.contains(bug)));
        recorded::assert_current(FILE, bugs::KNOWN);
    }

    /// `show` keeps the bug in the control run too, as if the product had it.
    #[test]
    #[ignore = "slow"]
    #[should_panic = "fails without any mutant"]
    fn a_violation_without_the_mutant_is_a_failure() {
        const BUG: Mutant = Mutant::OptionsUnlimited;
        let record = recorded::read(FILE);
        mutants::show(&[BUG], || BUG.replay(recorded::case_of(&record, &BUG.name()).unwrap()));
    }
}
