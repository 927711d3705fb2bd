//! Checks that each overlay's golden scripts and unit tests kill its mutants.

use super::super::{Finder, Mutant};
use super::{Check, assert_killed};
use crate::overlay::{chord, counter, flood, index};

/// The tests that must kill the mutants of one overlay.
struct Suite {
    /// The common prefix of the names of this overlay's mutants.
    prefix: &'static str,
    scripts: &'static [&'static str],
    holds: fn(&str) -> bool,
    tables: &'static [(&'static str, fn())],
}

/// The scripts must also kill a mutant that the simulator's seeds find.
const FINDERS: [Finder; 2] = [Finder::Overlays, Finder::OverlaySeeds];

const SUITES: [Suite; 4] = [
    Suite { prefix: "Dht", scripts: chord::tests::NAMES, holds: chord::tests::holds, tables: chord::tests::TABLES },
    Suite { prefix: "Flood", scripts: flood::tests::NAMES, holds: flood::tests::holds, tables: flood::tests::TABLES },
    Suite { prefix: "Numbers", scripts: &[], holds: |_| true, tables: counter::tests::TABLES },
    Suite { prefix: "Index", scripts: index::tests::NAMES, holds: index::tests::holds, tables: index::tests::TABLES },
];

impl Suite {
    fn covers(&self, mutant: Mutant) -> bool {
        FINDERS.contains(&mutant.finder()) && format!("{mutant:?}").starts_with(self.prefix)
    }

    fn checks(&self) -> Vec<Check> {
        [Check::scripts(self.scripts, self.holds), Check::tables(self.tables)].concat()
    }
}

#[test]
#[ignore = "slow"]
fn every_mutant_of_the_overlays_is_killed() {
    assert_killed(&FINDERS, |mutant| {
        SUITES.iter().filter(|suite| suite.covers(mutant)).flat_map(Suite::checks).collect()
    });
    for suite in SUITES.iter().filter(|suite| !suite.scripts.is_empty()) {
        let covered = Mutant::ALL.iter().filter(|&&mutant| suite.covers(mutant));
        assert!(covered.count() >= 5, "too few mutants of {}", suite.prefix);
    }
}
