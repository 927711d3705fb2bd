//! Measures how long random seeds take to find each known bug, for the figure in the guide's chapter `simulation`.
//!
//! ```text
//! cargo run --release -p synod-sim --features testing --example known_bugs -- SEARCHES LIMIT_SECONDS [BUG...]
//! ```

use std::error::Error;
use std::io::{self, Write};

use rayon::prelude::*;
use rustix::time::{ClockId, clock_gettime};
use synod_protocol::mutants::Mutant;
use synod_sim::cluster::bugs;

/// Each search has a range of seeds of its own.
const RANGE: u64 = 1_000_000;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [searches, limit, names @ ..] = &arguments[..] else {
        return Err("expected SEARCHES LIMIT_SECONDS [BUG...]".into());
    };
    let (searches, limit): (std::num::NonZeroU64, f64) = (searches.parse()?, limit.parse()?);
    let known =
        |name: &String| Mutant::ALL.iter().copied().find(|bug| format!("{bug:?}") == *name).ok_or("unknown bug");
    let bugs =
        if names.is_empty() { bugs::KNOWN.to_vec() } else { names.iter().map(known).collect::<Result<_, _>>()? };
    bugs.into_par_iter().with_max_len(1).try_for_each(|bug| {
        let mut times =
            (1..=searches.get()).map(|number| search(bug, number * RANGE, limit)).collect::<io::Result<Vec<_>>>()?;
        times.sort_by(f64::total_cmp);
        let shown = |seconds: f64| if seconds < limit { format!("{}", seconds.ceil()) } else { format!("> {limit}") };
        let (median, longest) = (shown(times[times.len() / 2]), shown(times[times.len() - 1]));
        writeln!(io::stdout(), "| `{bug:?}` | {} | {median} | {longest} |", bug.what())
    })?;
    Ok(())
}

/// The CPU seconds until the first violation, or until the limit.
fn search(bug: Mutant, first_seed: u64, limit: f64) -> io::Result<f64> {
    let began = cpu_seconds();
    let found = bugs::search(bug, first_seed..first_seed + RANGE, || cpu_seconds() - began < limit)?;
    let seconds = cpu_seconds() - began;
    found.iter().for_each(|(case, violation)| eprintln!("{bug:?} {case}: {} ({seconds:.0} s)", violation.rule));
    Ok(seconds)
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
