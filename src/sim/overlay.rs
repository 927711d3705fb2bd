//! Simulates overlays of up to ten thousand nodes, and measures their cost and robustness.
//!
//! [`net`] runs the protocols of [`synod_protocol::overlay`] unchanged, with messages that take a tick or two;
//! [`measure`] builds overlays and measures lookups, and [`churn`] lets nodes join and leave. The simulation in
//! [`super`] has every fault and a few nodes; this one has few faults and many nodes.

pub mod churn;
pub mod measure;
mod run;

#[doc(inline)]
pub use synod_protocol::overlay::net;

/// The most nodes in an overlay.
pub const MAX_NODES: u32 = 10_000;

/// The overlay sizes to measure: the powers of ten from 10 that are below `nodes`, and then `nodes` itself.
#[must_use]
pub fn sizes(nodes: u32) -> Vec<u32> {
    let mut sizes: Vec<u32> = [10, 100, 1000, 10_000].into_iter().filter(|&size| size < nodes).collect();
    sizes.push(nodes);
    sizes
}
