//! Closed-loop load through the client library: one thread per client, and one [`Client`] for all.

use std::sync::atomic::AtomicBool;
use std::time::Instant;
use std::{io, thread};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_client::Client;

use super::args::Workload;
use super::client::PAUSE;
use super::failure::{Failure, Interrupted};
use super::measured::{Measurements, Window};
use super::workload::{KEY_PREFIX, Plan, Verdict};

/// Runs the load, and returns the merged measurements of all clients.
pub(super) fn run(client: &Client, plan: &Plan<'_>, interrupted: &AtomicBool) -> Result<Measurements, Failure> {
    let (window, value) = (Window::from_now(plan.args), &plan.value());
    let run_client = |number: u32| {
        let (mut measured, mut random) = (Measurements::new()?, Pcg64Mcg::seed_from_u64(number.into()));
        let mut key = || format!("{KEY_PREFIX}{:08}", random.random_range(0..plan.args.keys));
        for sequence in (1_u64..).take_while(|_| Instant::now() < window.end) {
            interrupted.check()?;
            let since = Instant::now();
            let result = match plan.args.workload {
                Workload::Propose => {
                    client.propose(&format!("bench-{}-{number}-{sequence:08}", plan.run), value).map(drop)
                }
                Workload::Get => client.get::<String>(&key()).map(drop),
                _ => client.put(&key(), value).map(drop),
            };
            let now = Instant::now();
            if let Err(error) = result {
                measured.count(Verdict::failed(1, error.to_string()), None);
                thread::sleep(PAUSE);
            } else {
                measured.count(Verdict { done: 1, ..Verdict::default() }, window.contains(now).then(|| now - since));
            }
        }
        Ok::<_, Failure>(measured)
    };
    thread::scope(|scope| {
        let start = |number| thread::Builder::new().spawn_scoped(scope, move || run_client(number));
        let threads: io::Result<Vec<_>> = (0..plan.args.clients).map(start).collect();
        let mut all = Measurements::new()?;
        for thread in threads.map_err(|error| super::load::cannot_start(&error, interrupted))? {
            all.add(thread.join().map_err(|_| Failure::Refused("a client thread panicked".to_owned()))??)?;
        }
        Ok(all)
    })
}
