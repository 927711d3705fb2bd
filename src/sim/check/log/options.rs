//! The options of the nodes in one seed.

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::bully;
use synod_protocol::log::Options as LogOptions;
use synod_protocol::strong::{self, Snapshots};

/// Options that make rare paths common: short logs, small pages, few messages in flight.
pub(super) fn draw(rng: &mut Pcg64Mcg) -> strong::Options {
    let defaults = LogOptions::default();
    let small = rng.random_bool(0.7);
    let log = LogOptions {
        batch_entries: if small { rng.random_range(1..=8) } else { defaults.batch_entries },
        batch_bytes: if small { rng.random_range(20..=600) } else { defaults.batch_bytes },
        window: rng.random_range(1..=3),
        thrifty: rng.random_bool(0.5),
        campaign_ticks: rng.random_range(30..=100),
        resend_ticks: rng.random_range(5..=40),
        idle_ticks: rng.random_range(3..=20),
        newcomer_ticks: defaults.newcomer_ticks,
        tail: [0, 1, 3, 8][rng.random_range(0..4)],
    };
    let bytes = [100, 300, 900, 1 << 20][rng.random_range(0..4)];
    let bully = bully::Options { preempt: rng.random_bool(0.2), ..bully::Options::default() };
    strong::Options { bully, log, snapshots: Snapshots { entries: rng.random_range(3..=60), bytes } }
}
