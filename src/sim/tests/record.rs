//! What simulated clusters do: the same seed gives the same run, as long as no protocol behaves in another way.
//!
//! So this changes whenever a protocol, its clients in the simulation or the simulated world is changed on purpose; record it
//! anew in the commit that does so. Another version of Rust may change it, too: the seeds of the nodes come out of its hasher.
//! While code is only moved, it must not change.
//!
//! `traces.txt` has so few seeds that they are compared each time, with a hash of all that happened. `traces_1000.txt` has a
//! thousand of each protocol, and of these how many steps, ticks and messages there were, ten in one hash.
//!
//! The hash is of the lines that `synod sim --trace` writes, and not of the messages: how these are called in the code, and in
//! which order they stand there, does not matter to it.

use rayon::prelude::*;
use synod_lab::trace::{Event, Trace};
use synod_testkit::golden;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use crate::{Protocol, Report, Violation};

/// How many seeds are compared each time: some seconds of them, and of no protocol much more than of the others.
const fn few(protocol: Protocol) -> u64 {
    match protocol {
        Protocol::Paxos => 100,
        Protocol::Eventual | Protocol::Register | Protocol::Tpc => 60,
        Protocol::Log => 30,
        Protocol::Overlay => 10,
        Protocol::Bully => 8,
    }
}

/// How a run went, in numbers.
fn counts(result: Result<Report, Violation>) -> String {
    match result {
        Ok(Report { steps, ticks, tally, .. }) => format!("{steps} steps, {ticks} ticks, {} messages", tally.delivered),
        Err(Violation { step, tick, rule, .. }) => format!("{step} steps, {tick} ticks, invariant violated: {rule}"),
    }
}

/// The text of an event is for people, and names types. The clock follows from the rest.
fn hash(trace: Trace) -> u64 {
    let mut hasher = Xxh3Default::new();
    for event in trace.events {
        let event = Event { text: String::new(), clock: Vec::new(), ..event };
        hasher.update(&serde_json::to_vec(&event).unwrap());
    }
    hasher.digest()
}

/// A line for each of the first seeds of all protocols, in order.
fn lines(seeds: impl Fn(Protocol) -> u64, run: impl Fn(Protocol, u64) -> String + Sync) -> Vec<String> {
    let runs = Protocol::ALL.into_iter().flat_map(|protocol| (0..seeds(protocol)).map(move |seed| (protocol, seed)));
    let runs: Vec<(Protocol, u64)> = runs.collect();
    runs.into_par_iter().map(|(protocol, seed)| format!("{protocol} {seed}: {}\n", run(protocol, seed))).collect()
}

#[test]
#[ignore = "slow"]
fn simulated_clusters_do_what_they_did() {
    let lines = lines(few, |protocol, seed| {
        let (result, trace) = crate::traced(seed, protocol.options());
        format!("{}, {:016x}", counts(result), hash(trace))
    });
    golden("traces.txt", &lines.concat());
}

#[test]
#[ignore = "takes minutes"]
fn a_thousand_simulated_clusters_do_what_they_did() {
    let lines = lines(|_| 1000, |protocol, seed| counts(crate::run(seed, protocol.options())));
    let ten = |ten: &[String]| {
        let (first, _) = ten[0].split_once(':').unwrap();
        format!("{first} and nine more: {:016x}\n", xxh3_64(ten.concat().as_bytes()))
    };
    golden("traces_1000.txt", &lines.chunks(10).map(ten).collect::<String>());
}
