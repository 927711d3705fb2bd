//! Runs a simulation.

use synod::sim::{self, Filter, Options, Protocol, Report, Violation};

fn simulate(seed: u64) -> Result<String, String> {
    let options = Options { protocol: Protocol::Paxos, nodes: Some(3_u32), steps: 1000_u64, faults: Filter::NONE };
    match sim::run(seed, options) {
        Ok(Report { seed, steps, ticks, trace_hash, tally }) => {
            Ok(format!("seed {seed}: {steps} steps, {ticks} ticks, {} chosen, trace {trace_hash:x}", tally.chosen))
        }
        Err(Violation { seed, step, tick, rule, what }) => {
            Err(format!("seed {seed}, step {step}, tick {tick}: {rule}: {what}"))
        }
    }
}
