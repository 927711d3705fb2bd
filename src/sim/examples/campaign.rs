//! Runs a campaign with a given number of seeds, for `tests/coverage`. It uses one thread, because updates of coverage data
//! are not atomic.

use std::error::Error;

use synod_sim::cluster::campaign::Campaign;
use synod_sim::cluster::{Options, run};

fn main() -> Result<(), Box<dyn Error>> {
    let mut campaign = Campaign::new(0..std::env::args().nth(1).ok_or("expected a number of seeds")?.parse()?);
    while let Some(round) = campaign.next_round() {
        for case in round {
            let report = run(&case, &Options::default())?;
            if let Some(violation) = report.violation {
                return Err(format!("synod sim --full {case}: {}", violation.rule).into());
            }
            campaign.record(&report);
        }
    }
    Ok(())
}
