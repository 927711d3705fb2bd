//! Each protocol on small clusters, whose sizes the seeds seldom or never draw.

use rayon::prelude::*;
use synod_testkit::sample_or_full;

use crate::{Options, Protocol, run, traced};

#[test]
#[ignore = "slow"]
fn invariants_of_every_protocol_hold_on_one_to_five_nodes() {
    let mut runs = Vec::new();
    for protocol in Protocol::ALL {
        let seeds = match protocol {
            Protocol::Bully | Protocol::Overlay => sample_or_full(2, 6),
            _ => sample_or_full(7, 28),
        };
        runs.extend((1..=5).flat_map(|nodes| (0..seeds).map(move |seed| (protocol, nodes, seed))));
    }
    let failure = |(protocol, nodes, seed): (Protocol, u32, u64)| {
        let violation = run(seed, Options { nodes: Some(nodes), ..protocol.options() }).err()?;
        Some(format!("synod sim --protocol {protocol} --nodes {nodes} --seed {seed}: {violation}"))
    };
    let failures: Vec<String> = runs.into_par_iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// A run that ends early skips the liveness checks, so that must stay rare.
#[test]
#[ignore = "slow"]
fn few_runs_from_one_node_end_at_an_undetectable_bootstrap() {
    let ends_early = |seed: &u64| {
        let (result, trace) = traced(*seed, Options { nodes: Some(1), ..Protocol::Log.options() });
        result.unwrap_or_else(|violation| panic!("{violation}"));
        trace.events.iter().any(|event| event.text.starts_with("ended early"))
    };
    let early: Vec<u64> = (400..700).into_par_iter().filter(ends_early).collect();
    assert!(early.len() < 15, "{early:?}");
}
