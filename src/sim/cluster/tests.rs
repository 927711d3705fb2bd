//! Seeds that must have no violation, properties of the simulator, and the known bugs that it must find.

use std::fs::File;

use rayon::prelude::*;
use synod_testkit::sample_or_full;

use super::campaign::{Campaign, Totals};
use super::coverage::Sometimes;
use super::*;

fn assert_passes(case: &Case, options: &Options) -> Report {
    let report = run(case, options).unwrap();
    assert_eq!(report.violation, None, "synod sim --full {case}");
    report
}

fn campaign(seeds: std::ops::Range<u64>, options: &Options) -> Totals {
    let mut campaign = Campaign::new(seeds);
    while let Some(round) = campaign.next_round() {
        let reports: Vec<Report> = round.par_iter().with_max_len(1).map(|case| assert_passes(case, options)).collect();
        reports.iter().for_each(|report| campaign.record(report));
    }
    campaign.totals().clone()
}

fn runs_with(totals: &Totals, condition: Sometimes) -> u64 {
    totals.conditions.get(condition.name()).map_or(0, |(runs, _)| *runs)
}

#[test]
fn case_is_deterministic_and_branch_shares_its_prefix() {
    (1..=3).into_par_iter().for_each(|nodes| {
        let options = Options { nodes: Some(nodes), logs_events: true, ..Options::default() };
        let case = Case::from(u64::from(nodes));
        let first = assert_passes(&case, &options);
        assert!(first == assert_passes(&case, &options), "{case} differs");
        // An undetectable fault may end a run early.
        let at_ms = (first.duration.as_millis() as u32 / 2).min(900);
        let branched = assert_passes(&Case { branches: vec![Branch { at_ms, seed: 9 }], ..case }, &options);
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

/// Returns 100 variants of a case, which share its set-up and fault mix but draw different random events.
#[cfg(feature = "testing")]
fn branches(options: &str) -> Vec<String> {
    let Some(Case { seed, .. }) = options.strip_prefix("--seed ").and_then(case) else { return Vec::new() };
    (1..=100).map(|branch| Case { seed, branches: vec![Branch { at_ms: 1, seed: branch }] }.to_string()).collect()
}

/// Cases that reach rare states. `tests/refresh` finds others when the random draws change.
#[cfg(feature = "testing")]
mod rare_states {
    use super::*;
    use crate::cluster::nemesis::Action;

    use crate::tests::recorded::{self, Target};

    /// A name, the number of initial members, the faults that lead to the state, and whether a run's report shows it.
    struct RareState(&'static str, u32, &'static [Action], fn(&Report) -> bool);

    const STATES: [RareState; 6] = [
        RareState("FullDiskDuringChange", 2, &[Action::FullDisk, Action::Add], |Report { events, .. }| {
            events.match_indices("fault: full disk, at ").any(|(at, fault)| {
                let view = events[..at].rsplit_once(&format!(" {}: ", &events[at + fault.len()..][.."node 1".len()]));
                view.and_then(|(_, view)| view.lines().next())
                    .is_some_and(|view| view.contains("leader, changing members"))
            })
        }),
        RareState("ItemIsDeliveredAgain", 1, &[], |Report { events, .. }| events.contains(r#""deliveries":2"#)),
        RareState("BothMembersWipedBesideJoiner", 2, &[Action::Wipe, Action::Add], |Report { events, .. }| {
            events
                .split_once("not a member")
                .is_some_and(|(_, later)| later.contains("node 1: wiped") && later.contains("node 2: wiped"))
        }),
        RareState("AllReplaced", 1, &[Action::Replace], |Report { coverage, .. }| {
            coverage.counts.contains_key(Sometimes::AllReplaced.name())
        }),
        RareState("LateReplay", 2, &[Action::Replay], |Report { coverage, .. }| {
            coverage.counts.contains_key(Sometimes::LateReplay.name())
        }),
        RareState("StaleDatabaseAheadOfSeal", 3, &[Action::Rollback, Action::Stale], |Report { events, .. }| {
            events.contains("is ahead of its seal")
        }),
    ];

    impl RareState {
        /// Whether a seed injects each of the faults often.
        fn is_favoured_by(&self, seed: u64) -> bool {
            let World { faults, setup, .. } = &World::new(&Case::from(seed), &self.options()).unwrap();
            let count = (setup.fault_phase / faults.interval) as usize;
            let expected =
                |fault| count * faults.actions.iter().filter(|it| *it == fault).count() / faults.actions.len();
            self.2.iter().all(|fault| expected(fault) >= 10)
        }

        fn options(&self) -> Options {
            Options { nodes: Some(self.1), logs_events: true, ..Options::default() }
        }
    }

    impl Target for RareState {
        fn name(&self) -> String {
            self.0.to_owned()
        }

        fn replay(&self, options: &str) -> Option<String> {
            self.3(&assert_passes(&case(options.strip_prefix("--seed ")?)?, &self.options())).then(|| "none".to_owned())
        }

        fn similar(&self, stale: &str) -> Vec<String> {
            branches(stale)
        }

        fn search(&self) -> Option<String> {
            let seeds = (0..1_000_000).filter(|seed| self.is_favoured_by(*seed)).take(1000);
            seeds.map(|seed| Case::from(seed).to_string()).find(|case| self.replay(case).is_some())
        }
    }

    #[test]
    #[ignore = "slow"]
    fn recorded_seeds_reach_rare_states_without_a_violation() {
        recorded::assert_current("rare_states.txt", &STATES);
    }
}

#[test]
#[ignore = "slow"]
fn campaign_reaches_every_condition_without_a_violation() {
    let totals = campaign(0..sample_or_full(96, 384), &Options::default());
    // The rarest conditions need all seeds.
    if sample_or_full(false, true) {
        let mut unreached = totals.unreached();
        // Few seeds reach these, so the next test and `rare_states` choose seeds that do, and require them there.
        let directed =
            [Sometimes::DecidedOnNarrowLink, Sometimes::AllReplaced, Sometimes::LateReplay].map(Sometimes::name);
        unreached.retain(|name| *name != Sometimes::Undecided.name() && !directed.contains(name));
        assert_eq!(unreached, [""; 0]);
    }
    assert!(totals.branched > 0);
    for common in [Sometimes::Live, Sometimes::TxnHistory] {
        assert!(runs_with(&totals, common) > totals.runs / 2, "{common:?}: {totals:?}");
    }
}

/// Few seeds draw the slowest link. Sending one value over it takes longer than a call's timeout, so the call survives
/// only because it reports progress.
#[test]
#[ignore = "slow"]
fn the_largest_values_cross_the_narrowest_links_without_a_violation() {
    let is_narrow = |case: &Case| {
        let World { setup, .. } = &World::new(case, &Options::default()).unwrap();
        setup.bytes_per_ms == swarm::NARROW_LINK && setup.members > 1
    };
    let cases = Vec::from_iter((0..).map(Case::from).filter(is_narrow).take(sample_or_full(2, 8)));
    let reports: Vec<Report> =
        cases.par_iter().with_max_len(1).map(|case| assert_passes(case, &Options::default())).collect();
    assert!(reports.iter().any(|report| report.coverage.counts.contains_key(Sometimes::DecidedOnNarrowLink.name())));
}

#[test]
#[ignore = "slow"]
fn clusters_of_all_releases_are_migrated_under_faults() {
    for release in include_str!("../../../tests/releases.txt").lines() {
        let fixture = format!("{}/../../tests/data/upgrade/{release}/killed.tar.gz", env!("CARGO_MANIFEST_DIR"));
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

    use super::{branches, bugs, case};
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

        fn similar(&self, stale: &str) -> Vec<String> {
            branches(stale)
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

    /// `mutants::show` keeps the bug enabled in the control run too, which imitates a real bug in the product.
    #[test]
    #[ignore = "slow"]
    #[should_panic = "fails without any mutant"]
    fn replay_fails_if_the_control_run_also_violates_an_invariant() {
        const BUG: Mutant = Mutant::OptionsUnlimited;
        let record = recorded::read(FILE);
        mutants::show(&[BUG], || BUG.replay(recorded::case_of(&record, &BUG.name()).unwrap()));
    }
}
