//! Runs random schedules on a simulated cluster, and checks the order of timestamps. The register's golden scripts run
//! in `eventual::tests::scripts`.

use proptest::prelude::*;

use crate::eventual::tests::adapter::BoardCluster;
use crate::eventual::{self};
use crate::register::Timestamp;
use crate::types::Value;

/// The timestamp in a line such as `8000: read 5 of 3.8001` or `8000: written, 3.8001`.
fn timestamp(line: &str) -> Option<Timestamp> {
    line.rsplit(' ').next()?.parse().ok()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// With a single client each call begins after the last one has ended: a read never returns a lower timestamp than
    /// before, and a write uses a higher one.
    #[test]
    fn timestamps_never_decrease_across_sequential_calls(choices in prop::collection::vec(any::<(u8, u8, u8)>(), 1..60)) {
        let mut world = BoardCluster::with_nodes(5, eventual::Options::default());
        let ids = world.ids();
        let mut last: Option<Timestamp> = None;
        for (number, &(kind, at, other)) in choices.iter().enumerate() {
            let (at, other) = (ids[usize::from(at) % 5], ids[usize::from(other) % 5]);
            match kind % 6 {
                0 if world.is_up(at) => world.crash(at),
                0 => world.start(at),
                1 => world.partition(&[at], &[other]),
                2 => world.heal(),
                _ if !world.is_up(at) => {}
                kind => {
                    world.output.clear();
                    let value = Value::new(&number.to_string());
                    world.call(at, |register, request, out| match kind {
                        3 => register.write(request, "x", value, 10, out),
                        _ => register.read(request, "x", 10, out),
                    });
                    world.run(10);
                    let line = world.output.lines().find(|line| line.contains(": ")).unwrap_or_default();
                    if line.contains("written") {
                        prop_assert!(timestamp(line) > last, "{line} after {last:?}");
                        last = timestamp(line);
                    } else if line.contains("read") {
                        prop_assert!(timestamp(line) >= last, "{line} after {last:?}");
                        last = timestamp(line);
                    }
                }
            }
        }
    }
}
