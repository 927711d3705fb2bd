//! Each protocol on small clusters, whose sizes the seeds seldom or never draw.

use rayon::prelude::*;

use crate::{Options, Protocol, run};

#[test]
#[ignore = "slow"]
fn every_protocol_holds_on_one_to_five_nodes() {
    let mut runs = Vec::new();
    for protocol in Protocol::ALL {
        let seeds = match protocol {
            Protocol::Bully | Protocol::Overlay => 6,
            _ => 28,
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
