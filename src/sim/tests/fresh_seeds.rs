//! Seeds derived from the commit, so that each commit tests new runs and a failure can be repeated.

use std::env;
use std::ops::Range;
use std::process::Command;

use rayon::prelude::*;
use xxhash_rust::xxh3::xxh3_64;

use crate::{Protocol, cluster};

/// The environment variable that overrides the commit hash from which the seeds are derived.
const VARIABLE: &str = "SYNOD_TEST_COMMIT";

#[test]
#[ignore = "slow"]
fn every_protocol_holds() {
    let commit = commit();
    for protocol in Protocol::ALL {
        // About ten CPU seconds in all.
        let count = match protocol {
            Protocol::Paxos => 40,
            Protocol::Eventual | Protocol::Register | Protocol::Tpc => 20,
            Protocol::Log => 40,
            Protocol::Overlay | Protocol::Bully => 3,
        };
        let violation = |seed| crate::run(seed, protocol.options()).err();
        if let Some(violation) = seeds(&commit, count).into_par_iter().find_map_first(violation) {
            let arguments = format!("--protocol {protocol} --seed {}", violation.seed);
            panic!("{violation}\n{}", instructions(&commit, "every_protocol_holds", &arguments));
        }
    }
}

#[test]
#[ignore = "slow"]
fn whole_nodes_hold() {
    let commit = commit();
    let violation = |seed: u64| Some((seed, cluster::run(&seed.into(), &Default::default()).unwrap().violation?));
    if let Some((seed, violation)) = seeds(&commit, 14).into_par_iter().find_map_first(violation) {
        let instructions = instructions(&commit, "whole_nodes_hold", &format!("--full --seed {seed}"));
        panic!("seed {seed}: invariant violated: {}. {}\n{instructions}", violation.rule, violation.what);
    }
}

fn commit() -> String {
    let head = || {
        let git =
            Command::new("git").args(["rev-parse", "HEAD"]).current_dir(env!("CARGO_MANIFEST_DIR")).output().ok()?;
        git.status.success().then(|| String::from_utf8_lossy(&git.stdout).trim().to_owned())
    };
    env::var(VARIABLE).ok().or_else(head).unwrap_or_else(|| panic!("`git rev-parse HEAD` failed; set {VARIABLE}"))
}

fn seeds(commit: &str, count: u64) -> Range<u64> {
    let first = xxh3_64(commit.as_bytes()) >> 24;
    first..first + count
}

/// Formats the instructions for reproducing a failure. They include the feature `testing` if it is on, because it
/// changes block sizes and so changes the run.
fn instructions(commit: &str, test: &str, arguments: &str) -> String {
    let features = if cfg!(feature = "testing") { " --features testing" } else { "" };
    format!(
        "repeat it with:\n  {VARIABLE}='{commit}' cargo test -p synod-sim{features} --lib -- --ignored fresh_seeds::{test}\n\
         unless it depends on the block sizes of the feature `testing`, this writes its trace:\n  synod sim {arguments}"
    )
}
