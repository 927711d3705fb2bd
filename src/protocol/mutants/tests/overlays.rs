//! Every mutant that the scripts and tables of an overlay must find is killed.

use super::super::{Finder, Mutant};
use super::{assert_killed, script_fails, table_fails};
use crate::overlay::{chord, counter, flood, index};

/// What finds the defects of one overlay.
struct Suite {
    /// How the names of its mutants begin.
    prefix: &'static str,
    scripts: &'static [&'static str],
    holds: fn(&str) -> bool,
    tables: &'static [(&'static str, fn())],
}

const SUITES: [Suite; 4] = [
    Suite { prefix: "Dht", scripts: chord::tests::NAMES, holds: chord::tests::holds, tables: chord::tests::TABLES },
    Suite { prefix: "Flood", scripts: flood::tests::NAMES, holds: flood::tests::holds, tables: flood::tests::TABLES },
    Suite { prefix: "Numbers", scripts: &[], holds: |_| true, tables: counter::tests::TABLES },
    Suite { prefix: "Index", scripts: index::tests::NAMES, holds: index::tests::holds, tables: index::tests::TABLES },
];

impl Suite {
    fn covers(&self, mutant: Mutant) -> bool {
        mutant.finder() == Finder::Overlays && format!("{mutant:?}").starts_with(self.prefix)
    }

    /// The first script or table that fails with this defect.
    fn first_to_fail(&self, mutant: Mutant) -> Option<&'static str> {
        let script = self.scripts.iter().copied().find(|name| script_fails(Some(mutant), self.holds, name));
        script
            .or_else(|| self.tables.iter().find(|(_, table)| table_fails(Some(mutant), *table)).map(|(name, _)| *name))
    }
}

#[test]
#[ignore = "slow"]
fn every_mutant_of_the_overlays_is_killed() {
    assert_killed(&[Finder::Overlays], |mutant| {
        SUITES.iter().find(|suite| suite.covers(mutant))?.first_to_fail(mutant)
    });
    for suite in SUITES.iter().filter(|suite| !suite.scripts.is_empty()) {
        let covered = Mutant::ALL.iter().filter(|&&mutant| suite.covers(mutant));
        assert!(covered.count() >= 5, "too few mutants of {}", suite.prefix);
    }
}
