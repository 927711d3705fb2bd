//! The arguments of `synod sim`.

use std::ops::Range;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use synod::sim::cluster::{Branch, MAX_INITIAL_MEMBERS};
use synod::sim::{Filter, MAX_NODES, Protocol, overlay};

use crate::duration;

const DEFAULT_SEEDS: u64 = 1000;

/// Which simulated clusters to run.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub(crate) struct SimArgs {
    /// Simulate whole production nodes (start-up, SQLite, driver, XML-RPC) instead of one protocol.
    #[arg(long, conflicts_with_all = ["protocol", "steps", "faults"])]
    pub(crate) full: bool,

    /// With --full and --seed: continue with another seed from this virtual millisecond on. May be repeated.
    #[arg(long, value_name = "MS:SEED", value_parser = to_branch, requires_all = ["full", "seed"], conflicts_with_all = ["seeds", "protocol", "steps", "faults"])]
    pub(crate) branch: Vec<Branch>,

    /// The protocol to exercise and check: paxos, log (with election and services),
    /// bully, eventual, register, tpc or overlay (hash table, flooding, index).
    #[arg(long, value_name = "NAME", default_value_t)]
    pub(crate) protocol: Protocol,

    /// Number of seeds to run, starting at --seed [default: 1 if a seed is given, else 1000].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seeds: Option<u64>,

    /// The first seed; without --seeds, the only one.
    #[arg(long, value_name = "S")]
    pub(crate) seed: Option<u64>,

    /// Run only shard I of N (I from 0 to N-1), to split the seeds across N machines.
    #[arg(long, value_name = "I/N")]
    pub(crate) shard: Option<Shard>,

    /// Nodes per cluster [default: 3, 4, 5 or 7, by seed; 1 to 7 with --full]. Only --protocol overlay allows more
    /// than 15 (up to 10000), and then measures routing costs.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(overlay::MAX_NODES)))]
    pub(crate) nodes: Option<u32>,

    /// Length of the fault phase in protocol steps [default: 1500; 6000 for the log].
    #[arg(long, value_name = "K")]
    pub(crate) steps: Option<u64>,

    /// Faults to inject: all, none, or a comma-separated list; crash=2..3 selects only the third crash.
    #[arg(long, value_name = "LIST", default_value_t = Filter::default())]
    pub(crate) faults: Filter,

    /// The trace file [default: sim-SEED.jsonl, or sim-SEED.log with --full; written only after a violation].
    #[arg(long, value_name = "FILE")]
    pub(crate) trace: Option<PathBuf>,
}

impl SimArgs {
    /// The seeds that this process runs.
    pub(crate) fn shard_seeds(&self) -> Range<u64> {
        let (first, count) = self.all_seeds();
        let Shard { index, of } = self.shard.unwrap_or(Shard { index: 0, of: 1 });
        // Compute both ends with the same formula, so that each shard ends exactly where the next shard begins.
        let start = |index: u64| first + (u128::from(count) * u128::from(index) / u128::from(of)) as u64;
        start(index)..start(index + 1)
    }

    /// The first seed and the number of seeds, over all shards.
    fn all_seeds(&self) -> (u64, u64) {
        let count = self.seeds.unwrap_or_else(|| if self.seed.is_some() { 1 } else { DEFAULT_SEEDS });
        (self.seed.unwrap_or(0), count)
    }
}

/// One of several equal parts of the seeds, written `0/4`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    /// The shard's index, from 0.
    index: u64,
    /// The number of shards.
    of: u64,
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.split_once('/').and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
        let shard = parts.map(|(index, of)| Self { index, of }).filter(|shard| shard.index < shard.of);
        shard.ok_or("expected I/N with I from 0 to N-1; the first of four is 0/4")
    }
}

/// Refuses options that contradict each other.
pub(crate) fn check(sim: &SimArgs) -> Result<(), String> {
    let (first, count) = sim.all_seeds();
    if first.checked_add(count).is_none() {
        return Err(format!("{count} seeds from {first} are too many: the largest seed is {}", u64::MAX - 1));
    }
    if let Some(Shard { of, .. }) = sim.shard.filter(|shard| shard.of > count) {
        return Err(format!("{of} shards need at least {of} seeds, got {count}; raise --seeds"));
    }
    match sim.nodes {
        Some(nodes) if sim.full && nodes > MAX_INITIAL_MEMBERS => {
            Err(format!("with --full a cluster starts with at most {MAX_INITIAL_MEMBERS} nodes, not {nodes}"))
        }
        Some(nodes) if nodes > MAX_NODES && sim.protocol != Protocol::Overlay => Err(format!(
            "a simulated cluster has at most {MAX_NODES} nodes, not {nodes}; only --protocol overlay allows more"
        )),
        Some(nodes) if nodes > MAX_NODES && has_fault_options(sim) => Err(
            "large overlays are measured with one --seed; --seeds, --shard, --steps and --trace apply only to fault \
             simulations"
                .to_owned(),
        ),
        _ => Ok(()),
    }
}

/// Whether an option is given that applies only to fault simulations.
fn has_fault_options(sim: &SimArgs) -> bool {
    sim.seeds.or(sim.steps).is_some() || sim.shard.is_some() || sim.trace.is_some()
}

/// Parses a branch, whose time may have a unit.
fn to_branch(text: &str) -> Result<Branch, &'static str> {
    let in_ms = |(time, seed)| Some(format!("{}:{seed}", duration::whole_units(time, Duration::from_millis(1))?));
    text.split_once(':').and_then(in_ms).as_deref().unwrap_or(text).parse()
}

pub(crate) const EXAMPLES: &str = "\
Examples:
  synod sim                                     1000 seeds
  synod sim --full --seeds 200                  whole nodes, with operators and all kinds of clients
  synod sim --seeds 100000                      more seeds
  synod sim --seeds 100000 --shard 0/4          the first quarter of them; 3/4 is the last
  synod sim --protocol log --seeds 20000        the replicated log, its election and its services
  synod sim --seed 42 --trace run.jsonl         replay one seed and write its trace
  synod sim --nodes 5 --faults loss,crash       only message loss and crashes
  synod sim --faults crash,stale                only crashes and rolled-back disks
  synod sim --protocol overlay --nodes 10000    routes, messages, balance and churn of overlays of 10 to 10000 nodes

Exit codes: 0 all invariants held, 1 violation, 2 usage error.";

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Action, Args};

    fn shard_seeds(line: &str) -> Range<u64> {
        let args = Args::try_parse_from(format!("synod sim {line}").split_whitespace()).unwrap();
        let Some(Action::Sim(sim)) = args.action else { panic!("not sim: {line}") };
        check(&sim).unwrap();
        sim.shard_seeds()
    }

    #[test]
    fn shards_partition_the_seeds_evenly() {
        for (first, count, of) in
            [(0, 1000, 1), (0, 1000, 16), (7, 7, 7), (5, 100, 99), (3, 12_345, 64), (1, u64::MAX - 2, 9)]
        {
            let mut next = first;
            for index in 0..of {
                let seeds = shard_seeds(&format!("--seed {first} --seeds {count} --shard {index}/{of}"));
                assert_eq!(seeds.start, next, "{index}/{of} of {count}");
                let length = seeds.end - seeds.start;
                assert!((count / of..=count.div_ceil(of)).contains(&length), "{index}/{of} of {count}: {length}");
                next = seeds.end;
            }
            assert_eq!(next, first + count, "{of} shards of {count}");
        }
    }

    #[test]
    fn unsharded_run_covers_all_seeds() {
        for (line, seeds) in [("", 0..1000), ("--seed 5", 5..6), ("--seeds 3", 0..3), ("--seed 5 --seeds 3", 5..8)] {
            assert_eq!(shard_seeds(line), seeds, "{line}");
        }
    }
}
