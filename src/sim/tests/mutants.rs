//! Every mutant that seeds must find is killed, and the unmutated code survives those seeds.

mod recovery;
mod search;

use std::io::Write as _;

use comfy_table::{Table, presets};
use rayon::prelude::*;
use synod_protocol::mutants::{Finder, Mutant, failure};

use super::leaderless;
use crate::Protocol;

/// Independent ranges of seeds, each of which must kill a mutant ...
const RANGES: usize = 5;
/// ... within so many seeds.
const SEEDS: u64 = 3000;

/// The same of the log's mutants: its runs take longer, and show more.
const LOG_RANGES: usize = 3;
const LOG_SEEDS: u64 = 1500;

/// And of the overlays'.
const OVERLAY_RANGES: usize = 3;
const OVERLAY_SEEDS: u64 = 500;

/// What a step that is heard of too early breaks.
const NOT_BEFORE_SAVED: &str = "promises and acceptances are durable before they are sent";
/// The same in the log.
const LOG_NOT_BEFORE_SAVED: &str = "log promises and acceptances are durable before they are sent";

/// What the suite finds of one mutant.
struct Row {
    mutant: Mutant,
    /// By range: how many seeds it took, and what they found.
    seeds: Vec<Option<(u64, String)>>,
}

const fn seed(range: usize, at: u64) -> u64 {
    range as u64 * 1_000_000 + at
}

fn simulate(mutant: Option<Mutant>, protocol: Protocol, range: usize, at: u64) -> Option<String> {
    let seed = seed(range, at);
    failure(mutant, || crate::run(seed, protocol.options()).map(|_| ()).map_err(|violation| violation.rule))
}

/// Whose runs find a mutant, in how many ranges of how many seeds.
const fn hunt(finder: Finder) -> Option<(Protocol, usize, u64)> {
    match finder {
        Finder::Seeds | Finder::SeedsByDisk => Some((Protocol::Paxos, RANGES, SEEDS)),
        Finder::LogSeeds | Finder::LogSeedsByDisk | Finder::MemberSeeds => Some((Protocol::Log, LOG_RANGES, LOG_SEEDS)),
        Finder::ElectionSeeds => Some((Protocol::Bully, RANGES, SEEDS)),
        Finder::TransferSeeds => Some((Protocol::Tpc, RANGES, SEEDS)),
        Finder::OverlaySeeds => Some((Protocol::Overlay, OVERLAY_RANGES, OVERLAY_SEEDS)),
        Finder::Scripts
        | Finder::Elections
        | Finder::Weak
        | Finder::WeakSeeds
        | Finder::Overlays
        | Finder::NodeSeeds
        | Finder::Recovery => None,
    }
}

fn examine_seeds(mutant: Mutant) -> Row {
    let seeds = hunt(mutant.finder()).map_or_else(Vec::new, |(protocol, ranges, seeds)| {
        let found = |range| search::kill(mutant, &[(protocol, seeds)], range).map(|(_, at, rule)| (at + 1, rule));
        (0..ranges).into_par_iter().map(found).collect()
    });
    Row { mutant, seeds }
}

impl Row {
    /// The number of seeds that half of the ranges made do with.
    fn median(&self) -> Option<u64> {
        let mut counts: Vec<u64> =
            self.seeds.iter().map(|found| found.as_ref().map_or(u64::MAX, |(n, _)| *n)).collect();
        counts.sort_unstable();
        counts.get(counts.len() / 2).copied()
    }

    fn invariants(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.seeds.iter().flatten().map(|(_, what)| what.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Why the mutant does not count as killed.
    fn survives(&self) -> Option<String> {
        let survivor = match self.mutant.finder() {
            _ if self.seeds.contains(&None) => {
                let seeds = hunt(self.mutant.finder()).map_or(0, |(_, _, seeds)| seeds);
                format!("not found in {seeds} seeds of every range")
            }
            Finder::SeedsByDisk if self.invariants() != [NOT_BEFORE_SAVED] => {
                format!("found by {:?}, not only by the durability invariant", self.invariants())
            }
            Finder::LogSeedsByDisk if !self.invariants().contains(&LOG_NOT_BEFORE_SAVED) => {
                format!("found by {:?}, never by the durability invariant", self.invariants())
            }
            _ => return None,
        };
        Some(format!("{:?} ({}): {survivor}", self.mutant, self.mutant.what()))
    }
}

fn table(rows: &[Row]) -> String {
    let mut table = Table::new();
    table.load_style(presets::UTF8_BORDERS_ONLY);
    table.set_header(["the node …", "median seeds", "most", "killed by the invariant"]);
    for row in rows {
        let most = row.seeds.iter().flatten().map(|(seeds, _)| *seeds).max();
        let number = |seeds: Option<u64>| seeds.map_or_else(String::new, |seeds| seeds.to_string());
        table.add_row([row.mutant.what().to_owned(), number(row.median()), number(most), row.invariants().join("\n")]);
    }
    table.to_string()
}

/// The code as it stands survives whatever killed one of them.
fn survives_unmutated(rows: &[Row], ranges: &[(Protocol, usize)]) {
    let most = |protocol: Protocol, range: usize| {
        let its = rows.iter().filter(|row| hunt(row.mutant.finder()).is_some_and(|(whose, _, _)| whose == protocol));
        its.filter_map(|row| row.seeds.get(range)?.as_ref()).map(|(seeds, _)| *seeds).max().unwrap_or(0)
    };
    let ranges = ranges.iter().flat_map(|&(protocol, ranges)| (0..ranges).map(move |range| (protocol, range)));
    let runs: Vec<(Protocol, usize, u64)> =
        ranges.flat_map(|(protocol, range)| (0..most(protocol, range)).map(move |at| (protocol, range, at))).collect();
    let found: Vec<String> = runs
        .par_iter()
        .filter_map(|&(protocol, range, at)| {
            simulate(None, protocol, range, at).map(|rule| format!("{protocol} seed {}: {rule}", seed(range, at)))
        })
        .collect();
    assert!(found.is_empty(), "without a mutant: {found:?}");
}

/// Asserts that the mutants of these finders are killed, and prints how soon.
fn assert_killed(finders: &[Finder]) -> Vec<Row> {
    let mutants = Mutant::ALL.par_iter().filter(|mutant| finders.contains(&mutant.finder()));
    let rows: Vec<Row> = mutants.map(|&mutant| examine_seeds(mutant)).collect();
    // Not `println!`, whose output `cargo test` captures.
    writeln!(std::io::stdout().lock(), "\n{} mutants\n{}", rows.len(), table(&rows)).unwrap();
    let survivors: Vec<String> = rows.iter().filter_map(Row::survives).collect();
    assert!(!rows.is_empty() && survivors.is_empty(), "survivors:\n{}", survivors.join("\n"));
    rows
}

#[test]
fn every_mutant_is_killed() {
    use Finder::{ElectionSeeds, LogSeeds, LogSeedsByDisk, Seeds, SeedsByDisk, TransferSeeds};

    let rows = assert_killed(&[Seeds, SeedsByDisk, LogSeeds, LogSeedsByDisk, ElectionSeeds, TransferSeeds]);
    survives_unmutated(&rows, &[(Protocol::Paxos, RANGES), (Protocol::Log, LOG_RANGES), (Protocol::Bully, RANGES)]);
}

#[test]
fn mutants_of_the_members_are_killed() {
    assert_killed(&[Finder::MemberSeeds]);
}

#[test]
fn seeds_find_the_mutants_of_the_overlays() {
    survives_unmutated(&assert_killed(&[Finder::OverlaySeeds]), &[(Protocol::Overlay, OVERLAY_RANGES)]);
}

#[test]
fn seeds_find_the_mutants_of_the_board_and_the_registers() {
    let fails = |mutant| {
        let check = || {
            leaderless::seeds_of_the_board();
            leaderless::seeds_of_the_registers();
            Ok(())
        };
        failure(mutant, check).is_some()
    };
    let mutants = Mutant::ALL.par_iter().filter(|mutant| mutant.finder() == Finder::WeakSeeds);
    let survivors: Vec<&Mutant> = mutants.filter(|&&mutant| !fails(Some(mutant))).collect();
    assert!(survivors.is_empty(), "survivors: {survivors:?}");
    assert!(!fails(None), "without a mutant");
}
