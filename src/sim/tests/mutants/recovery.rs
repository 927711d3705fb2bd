//! Mutants of what is forgotten and recovered are killed by the seeds of some protocol, and the code as it stands
//! survives those seeds.

use std::io::Write as _;

use synod_protocol::mutants::{Finder, Mutant};

use super::search::{Kill, kill};
use super::simulate;
use crate::Protocol;

/// Whose seeds look for them, in this order, and how many at most.
const HUNTS: [(Protocol, u64); 2] = [(Protocol::Paxos, 3000), (Protocol::Log, 1500)];
/// A range of seeds of its own.
const RANGE: usize = 7;

/// The table goes to the terminal itself: `cargo test` would swallow what is printed.
#[test]
fn every_mutant_of_recovery_is_killed() {
    let meant = Mutant::ALL.iter().copied().filter(|mutant| mutant.finder() == Finder::Recovery);
    let rows: Vec<(Mutant, Option<Kill>)> = meant
        .map(|mutant| {
            let found = kill(mutant, &HUNTS, RANGE);
            let by = found
                .as_ref()
                .map_or_else(|| "SURVIVES".to_owned(), |(by, at, rule)| format!("{by}, seed {at}: {rule}"));
            writeln!(std::io::stdout(), "  {}: {by}", mutant.what()).unwrap();
            (mutant, found)
        })
        .collect();
    let survivors: Vec<&str> =
        rows.iter().filter(|(_, found)| found.is_none()).map(|(mutant, _)| mutant.what()).collect();
    assert!(survivors.is_empty(), "survivors: {survivors:?}");
    for (_, found) in rows {
        let Some((protocol, at, _)) = found else { continue };
        assert_eq!(simulate(None, protocol, RANGE, at), None, "without a mutant: {protocol}, seed {at}");
    }
}
