//! Estimates how many requests to a peer should be in flight.
//!
//! A peer handles the requests of a connection one after another, and syncs its disk for each. Suppose that the network's
//! round trip takes 2 ms and the peer needs 1 ms for a request. Three requests in flight then keep the peer busy. A fourth
//! would only wait at the peer, and its messages are better kept here, where later messages can share their sync. This is
//! the bandwidth-delay product, estimated as in Cardwell et al., "BBR: Congestion-Based Congestion Control" (2016).

use std::time::{Duration, Instant};

use crate::node::latency::LatencyEstimator;

/// The largest window.
const MAX_REQUESTS: u32 = 8;
/// The least time that a request is assumed to cost the peer. If the network's round trip is shorter, as on loopback,
/// the window is one request. On such a network, collecting messages into a larger request gives more throughput than
/// sending them sooner.
const MIN_SERVICE_TIME: Duration = Duration::from_micros(500);
/// The shortest round trip is taken from the current period of this length and from the previous one.
const PERIOD: Duration = Duration::from_secs(5);

/// The measurements of the calls to one peer.
#[derive(Debug, Default)]
pub(super) struct Window {
    period_began: Option<Instant>,
    /// The shortest round trips of the previous and the current period. Some calls, such as heartbeats, need no sync, so
    /// the shorter of the two is the network's share of a round trip.
    shortest: [Option<Duration>; 2],
    /// How long the peer has recently worked on a request.
    service_times: LatencyEstimator,
}

impl Window {
    /// Records the round trip of any call to the peer.
    pub(super) fn record_round_trip(&mut self, took: Duration, now: Instant) {
        if self.period_began.is_none_or(|began| now.saturating_duration_since(began) >= PERIOD) {
            (self.period_began, self.shortest) = (Some(now), [self.shortest[1], None]);
        }
        self.shortest[1] = Some(self.shortest[1].map_or(took, |shortest| shortest.min(took)));
    }

    /// Records a call that may need a sync. The peer's service time is at most the round trip without the network's
    /// part. The peer serves calls in order, so the service time is also at most `since_previous`, the time since the
    /// previous response arrived.
    pub(super) fn record_service(&mut self, round_trip: Duration, since_previous: Duration) {
        self.service_times.add(round_trip.saturating_sub(self.network_time()).min(since_previous));
    }

    /// How many requests keep the peer busy; at least one.
    pub(super) fn size(&self) -> u32 {
        let service_time = self.service_times.typical().max(MIN_SERVICE_TIME);
        let in_transit = self.network_time().as_micros() / service_time.as_micros();
        u32::try_from(in_transit).map_or(MAX_REQUESTS, |count| count.saturating_add(1).min(MAX_REQUESTS))
    }

    pub(super) fn network_time(&self) -> Duration {
        self.shortest.into_iter().flatten().min().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The window after a heartbeat and a few calls that each took `service_us` at the peer.
    fn size_after(network_us: u64, service_us: u64) -> u32 {
        let (mut window, now) = (Window::default(), Instant::now());
        window.record_round_trip(Duration::from_micros(network_us), now);
        for _ in 0..5 {
            let took = Duration::from_micros(network_us + service_us);
            window.record_round_trip(took, now);
            window.record_service(took, Duration::MAX);
        }
        window.size()
    }

    #[test]
    fn the_window_covers_the_network_but_not_the_peers_disk() {
        assert_eq!(Window::default().size(), 1);
        assert_eq!([size_after(100, 0), size_after(100, 4000), size_after(2000, 4000)], [1, 1, 1]);
        assert_eq!([size_after(2000, 1000), size_after(2000, 0), size_after(80_000, 1000)], [3, 5, MAX_REQUESTS]);
    }

    #[test]
    fn waiting_behind_an_earlier_request_is_not_service_time() {
        let (mut window, ms) = (Window::default(), Duration::from_millis);
        window.record_round_trip(ms(2), Instant::now());
        (3..8).for_each(|took| window.record_service(ms(took), ms(1)));
        assert_eq!(window.size(), 3);
    }

    #[test]
    fn a_longer_route_is_noticed_after_two_periods() {
        let (mut window, start) = (Window::default(), Instant::now());
        let sizes = [(0, 0), (1, 2), (2, 2), (2, 0)].map(|(period, ms)| {
            window.record_round_trip(Duration::from_millis(ms), start + period * PERIOD);
            window.size()
        });
        assert_eq!(sizes, [1, 1, 5, 1]);
    }
}
