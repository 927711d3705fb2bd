//! Timeouts follow the fastest majority, and grow with the size of the values in flight.
//!
//! - A phase times out after 400 ms plus three round trips to a majority. The timeout grows by 1.3 s per MiB in flight,
//!   and with each expiry, by at most 6 s. Values above 8 KiB take turns, about 1 MiB at a time.
//! - The fast ballot ends if an acceptor takes more than twice as long as a majority, plus 50 ms. Later proposals skip it
//!   until that acceptor responds again, and for as long as its round trip is more than twice the majority's, plus 20 ms.

use super::Paxos;
use crate::types::NodeId;

/// The bandwidth that a first attempt assumes: 6.5 Mbit/s.
pub(super) const BYTES_PER_TICK: usize = 8 << 10;
/// Values that take longer than a tick wait while this much is in flight, so that no ballot expires in a send queue.
pub(super) const WINDOW_BYTES: usize = 1 << 20;
/// The most that size and attempts add to a timeout: the transport abandons a call after five seconds.
const MAX_EXTENSION_TICKS: u64 = 600;
/// Latencies that differ by this much count as equal.
const JITTER_TICKS: u64 = 2;

/// Measured round trips with a sync, in ticks.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Latency {
    /// To the slowest acceptor that responds.
    pub(super) slowest: u64,
    /// To the slowest acceptor of the fastest majority.
    pub(super) majority: u64,
}

impl Latency {
    /// Whether one round trip to all acceptors is as fast as two to a majority.
    pub(super) const fn favours_fast_ballot(self) -> bool {
        self.slowest <= 2 * self.majority + JITTER_TICKS
    }
}

/// What is added to a timeout while these bytes are in flight, after it has already expired `expiries` times.
pub(super) fn extension_ticks(timeout_ticks: u64, bytes: usize, expiries: u64) -> u64 {
    let transfer = (bytes / BYTES_PER_TICK) as u64;
    timeout_ticks.saturating_add(transfer).saturating_mul(expiries).saturating_add(transfer).min(MAX_EXTENSION_TICKS)
}

impl Paxos {
    /// Sets one latency for all peers.
    pub(crate) const fn set_latency(&mut self, ticks: u64) {
        self.latency = Latency { slowest: ticks, majority: ticks };
    }

    /// Sets the latency of each peer that responds.
    pub(crate) fn set_latencies(&mut self, of: impl Fn(NodeId) -> Option<u64>) {
        let Some(slowest) = self.members.others(self.id).filter_map(&of).max() else { return };
        let majorities = self.acceptors.sets().map(|members| {
            let responsive = members.iter().filter(|node| !self.silent.contains(node));
            let mut all: Vec<u64> =
                responsive.filter_map(|node| if node == self.id { Some(0) } else { of(node) }).collect();
            all.sort_unstable();
            all.get(members.majority() - 1).copied().unwrap_or(slowest)
        });
        self.latency = Latency { slowest, majority: majorities.max().unwrap_or(slowest) };
    }
}
