//! Tests that recorded seeds kill every mutant that the simulator is expected to find, and that the same seeds pass
//! without the mutant.
//!
//! `tests/data/record/kills.txt` has a line `MUTANT RANGE: PROTOCOL SEED` for each independent range of seeds. A kill must lie
//! near the start of its range, so a simulator that finds a defect only by luck fails.

use std::collections::BTreeSet;
use std::ops::Range;

use parking_lot::Mutex;
use rayon::prelude::*;
use synod_protocol::mutants::{Finder, Mutant, failure};

use super::assert_passes;
use super::recorded::{self, Target};
use crate::Protocol;

/// The invariant that a missing or late `Save` violates.
const NOT_BEFORE_SAVED: &str = "promises and acceptances are durable before they are sent";
/// The corresponding invariant of the log.
const LOG_NOT_BEFORE_SAVED: &str = "log promises and acceptances are durable before they are sent";

/// The cases known to pass without a mutant. They are cached, because most cases kill many mutants.
static CONTROLS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// A mutant, and one range of seeds that must kill it.
struct Kill {
    mutant: Mutant,
    protocols: &'static [Protocol],
    range: u64,
}

#[test]
#[ignore = "slow"]
fn recorded_seeds_kill_every_mutant() {
    let kills: Vec<Kill> = Mutant::ALL.iter().copied().flat_map(Kill::required).collect();
    recorded::assert_current("kills.txt", &kills);
}

impl Kill {
    fn required(mutant: Mutant) -> impl Iterator<Item = Self> {
        let (protocols, ranges): (&[Protocol], _) = match mutant.finder() {
            Finder::Seeds | Finder::SeedsByDisk => (&[Protocol::Paxos], 0..5),
            Finder::LogSeeds | Finder::LogSeedsByDisk | Finder::MemberSeeds => (&[Protocol::Log], 0..3),
            Finder::ElectionSeeds => (&[Protocol::Bully], 0..5),
            Finder::TransferSeeds => (&[Protocol::Tpc], 0..5),
            Finder::OverlaySeeds => (&[Protocol::Overlay], 0..3),
            Finder::WeakSeeds => (&[Protocol::Eventual, Protocol::Register], 0..1),
            Finder::Recovery => (&[Protocol::Paxos, Protocol::Log], 7..8),
            Finder::Scripts
            | Finder::Elections
            | Finder::Weak
            | Finder::Overlays
            | Finder::NodeSeeds
            | Finder::Store => (&[], 0..0),
        };
        ranges.map(move |range| Self { mutant, protocols, range })
    }

    const fn seeds(&self, protocol: Protocol) -> Range<u64> {
        let count = match protocol {
            Protocol::Paxos | Protocol::Bully | Protocol::Tpc => 3000,
            Protocol::Log => 1500,
            Protocol::Overlay => 500,
            Protocol::Eventual | Protocol::Register => 400,
        };
        let first = self.range * 1_000_000;
        first..first + count
    }

    fn accepts(&self, rule: &str) -> bool {
        match self.mutant.finder() {
            Finder::SeedsByDisk => rule == NOT_BEFORE_SAVED,
            // Require the exact invariant only in the first seed range, because in other ranges a different invariant
            // may fail first.
            Finder::LogSeedsByDisk if self.range == 0 => rule == LOG_NOT_BEFORE_SAVED,
            _ => true,
        }
    }
}

impl Target for Kill {
    fn name(&self) -> String {
        format!("{:?} {}", self.mutant, self.range)
    }

    fn replay(&self, case: &str) -> Option<String> {
        let (protocol, seed) = case.split_once(' ')?;
        let protocol: Protocol = protocol.parse().ok().filter(|protocol| self.protocols.contains(protocol))?;
        let seed: u64 = seed.parse().ok().filter(|seed| self.seeds(protocol).contains(seed))?;
        let run = || crate::run(seed, protocol.options()).map(drop).map_err(|violation| violation.rule);
        let rule = failure(Some(self.mutant), run)?;
        if !CONTROLS.lock().contains(case) {
            assert_passes(seed, protocol.options());
            CONTROLS.lock().insert(case.to_owned());
        }
        self.accepts(&rule).then_some(rule)
    }

    fn search(&self) -> Option<String> {
        self.protocols.iter().find_map(|&protocol| {
            let cases: Vec<String> = self.seeds(protocol).map(|seed| format!("{protocol} {seed}")).collect();
            cases.into_par_iter().by_uniform_blocks(8).find_first(|case| self.replay(case).is_some())
        })
    }
}
