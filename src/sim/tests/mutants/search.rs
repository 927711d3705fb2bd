//! Looks for a seed that kills a mutant.
//!
//! Nearly all time goes into the seeds before the one that kills. So `tests/record/kills.txt` has what the last search has
//! found, and that seed runs first. It counts only if it kills again; if not, all seeds run, so an old file only costs time.
//! `UPDATE_GOLDENFILES=1 cargo test -p synod-sim --features testing mutants` searches anew and writes the file.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::{env, fs};

use parking_lot::Mutex;
use rayon::prelude::*;
use synod_protocol::mutants::Mutant;

use super::simulate;
use crate::Protocol;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/record/kills.txt");

/// The place of the seed in its range, by mutant, protocol and range.
static KNOWN: LazyLock<Mutex<BTreeMap<String, u64>>> = LazyLock::new(|| {
    let row = |line: &str| line.split_once(": ").map(|(name, at)| (name.to_owned(), at.parse().unwrap()));
    Mutex::new(fs::read_to_string(FILE).unwrap().lines().filter_map(row).collect())
});

/// By whose seeds, which one of the range, and the rule that it breaks.
pub(super) type Kill = (Protocol, u64, String);

/// A seed that kills the mutant, among so many of a range for each of these protocols.
pub(super) fn kill(mutant: Mutant, hunts: &[(Protocol, u64)], range: usize) -> Option<Kill> {
    let name = |protocol| format!("{mutant:?} {protocol} {range}");
    let shows = |protocol, at| simulate(Some(mutant), protocol, range, at).map(|rule| (protocol, at, rule));
    let known = |&(protocol, seeds): &(Protocol, u64)| {
        let at = KNOWN.lock().get(&name(protocol)).copied().filter(|at| *at < seeds)?;
        shows(protocol, at)
    };
    let first = |&(protocol, seeds): &(Protocol, u64)| {
        (0..seeds as usize).into_par_iter().by_uniform_blocks(8).find_map_first(|at| shows(protocol, at as u64))
    };
    if env::var_os("UPDATE_GOLDENFILES").is_none() {
        return hunts.iter().find_map(known).or_else(|| hunts.iter().find_map(first));
    }
    hunts.iter().find_map(first).inspect(|&(protocol, at, _)| {
        let mut known = KNOWN.lock();
        known.insert(name(protocol), at);
        fs::write(FILE, known.iter().map(|(name, at)| format!("{name}: {at}\n")).collect::<String>()).unwrap();
    })
}
