//! Estimates how many requests to a peer should be in flight.
//!
//! A peer handles the requests of a connection one after another, and syncs its disk for each. Suppose that the network's
//! round trip takes 2 ms and the peer needs 1 ms for a request. Three requests in flight then keep the peer busy. A fourth
//! would only wait at the peer, and its messages are better kept here, where later messages can share their sync. This is
//! the bandwidth-delay product, estimated as in Cardwell et al., "BBR: Congestion-Based Congestion Control" (2016).
//!
//! A proxy forwards one request at a time, so behind it every request costs a whole round trip. A request that is sent
//! alone cannot show that. The window therefore grows beyond two only while pipelined requests are seen to overlap.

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
#[derive(Debug)]
pub(super) struct Window {
    period_began: Option<Instant>,
    /// The shortest round trips of the previous and the current period. Some calls, such as heartbeats, need no sync, so
    /// the shorter of the two is the network's share of a round trip.
    shortest: [Option<Duration>; 2],
    /// How long the peer has recently worked on a request.
    service_times: LatencyEstimator,
    /// The same for pipelined calls alone, including those that need no sync.
    pipelined_times: LatencyEstimator,
}

/// A call that has got its response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) round_trip: Duration,
    /// The time since the previous response on the call's connection.
    pub(super) since_previous: Duration,
    /// False for a call of the election.
    pub(super) may_sync: bool,
}

impl Default for Window {
    fn default() -> Self {
        let pipelined_times = LatencyEstimator::starting_at(Duration::MAX);
        Self { period_began: None, shortest: [None; 2], service_times: LatencyEstimator::default(), pipelined_times }
    }
}

impl Window {
    pub(super) fn record(&mut self, Sample { round_trip, since_previous, may_sync }: Sample, now: Instant) {
        let is_pipelined = since_previous < round_trip;
        // A pipelined call starts no period. If its wait behind earlier calls counted as the network's time, the window
        // would grow, and keep the queue full.
        if !is_pipelined && self.period_began.is_none_or(|began| now.saturating_duration_since(began) >= PERIOD) {
            (self.period_began, self.shortest) = (Some(now), [self.shortest[1], None]);
        }
        self.shortest[1] = Some(self.shortest[1].map_or(round_trip, |shortest| shortest.min(round_trip)));
        // The peer's service time is at most the round trip without the network's part. The peer serves calls in order, so
        // it is also at most the time since the previous response.
        let service_time = round_trip.saturating_sub(self.network_time()).min(since_previous);
        if may_sync {
            self.service_times.add(service_time);
        }
        if is_pipelined {
            self.pipelined_times.add(service_time);
        }
    }

    /// How many requests keep the peer busy; at least one.
    pub(super) fn size(&self) -> u32 {
        // This estimate leaves a window of two, because only pipelined calls can correct it.
        let pipelined_time = self.pipelined_times.typical().min(self.network_time());
        let service_time = self.service_times.typical().max(pipelined_time).max(MIN_SERVICE_TIME);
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

    const fn alone(round_trip: Duration, may_sync: bool) -> Sample {
        Sample { round_trip, since_previous: Duration::MAX, may_sync }
    }

    /// The window after a heartbeat and a few pipelined calls that each took `service_us` at the peer.
    fn size_after(network_us: u64, service_us: u64) -> u32 {
        let (mut window, now) = (Window::default(), Instant::now());
        let [network, service] = [network_us, service_us].map(Duration::from_micros);
        window.record(alone(network, false), now);
        for _ in 0..5 {
            window.record(Sample { round_trip: network + service, since_previous: service, may_sync: true }, now);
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
        let (mut window, now, ms) = (Window::default(), Instant::now(), Duration::from_millis);
        window.record(alone(ms(2), false), now);
        (3..8).for_each(|took| {
            window.record(Sample { round_trip: ms(took), since_previous: ms(1), may_sync: true }, now)
        });
        assert_eq!(window.size(), 3);
    }

    /// Heartbeats keep their connection full, while each call on the other connection is sent alone.
    #[test]
    fn no_queue_builds_up_at_a_proxy() {
        let (mut window, start, each) = (Window::default(), Instant::now(), Duration::from_millis(500));
        for response in 0..100 {
            let now = start + each * response;
            // The other connection then falls silent.
            if response < 50 {
                window.record(alone(each, true), now);
            }
            window.record(Sample { round_trip: each * window.size(), since_previous: each, may_sync: false }, now);
            assert_eq!(window.size(), 2, "at response {response}");
        }
    }

    #[test]
    fn a_longer_route_is_noticed_after_two_periods() {
        let (mut window, start) = (Window::default(), Instant::now());
        let sizes = [(0, 0), (1, 2), (2, 2), (2, 0)].map(|(period, ms)| {
            window.record(alone(Duration::from_millis(ms), false), start + period * PERIOD);
            window.size()
        });
        assert_eq!(sizes, [1, 1, 2, 1]);
    }
}
