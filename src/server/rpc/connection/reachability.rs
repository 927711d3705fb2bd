//! State shared by the connections to one peer: addresses, traffic, round-trip time, and the last logged reachability.

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use log::info;
use parking_lot::Mutex;
use synod_base::clock;
use synod_protocol::types::NodeId;

use super::window::Window;
use crate::node::latency::LatencyEstimator;
use crate::node::rate_limiter::RateLimiter;
use crate::rpc::client::{PEER_TIMEOUT, Traffic};
use crate::rpc::release_gate::ReleaseGate;
use synod_client::resolver::AddressCache;

/// The observed state of a peer.
#[derive(Debug)]
pub(in crate::rpc) struct Reachability {
    peer: NodeId,
    address: AddressCache,
    traffic: Arc<Traffic>,
    logged: Mutex<LastLogged>,
    timing: Mutex<Timing>,
    release_gate: ReleaseGate,
    /// Cleared while the peer runs 0.6.0, or is a student's server.
    takes_pieces: AtomicBool,
}

/// If a peer's last response is older than this, its round-trip time is ignored when timeouts are computed.
const STALE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Timing {
    round_trips: LatencyEstimator,
    last: Option<Instant>,
    window: Window,
    /// When this node first called the peer after the peer's last response.
    unanswered_since: Option<Instant>,
    /// The delay that an injected link fault added to the peer's last response.
    delay: Duration,
    /// When this node first called the peer after the peer had last served a call.
    unserved_since: Option<Instant>,
    has_given_up: bool,
}

/// The last logged reachability.
#[derive(Debug, Default)]
struct LastLogged {
    is_down: bool,
    /// Rate limits that keep a flapping peer from filling the diagnostic log.
    lost: RateLimiter,
    back: RateLimiter,
}

impl Reachability {
    pub(in crate::rpc) fn new(peer: NodeId, address: &str) -> Self {
        let address = AddressCache::new(address);
        Self {
            peer,
            address,
            traffic: Arc::default(),
            logged: Mutex::default(),
            timing: Mutex::default(),
            release_gate: ReleaseGate::new(peer),
            takes_pieces: AtomicBool::new(true),
        }
    }

    pub(in crate::rpc) const fn peer(&self) -> NodeId {
        self.peer
    }

    pub(in crate::rpc) fn address(&self) -> &str {
        self.address.name()
    }

    pub(in crate::rpc) const fn release_gate(&self) -> &ReleaseGate {
        &self.release_gate
    }

    /// Whether the peer can assemble a request from pieces.
    pub(super) fn takes_pieces(&self) -> bool {
        self.takes_pieces.load(Ordering::Relaxed)
    }

    pub(super) fn set_takes_pieces(&self, takes_pieces: bool) {
        self.takes_pieces.store(takes_pieces, Ordering::Relaxed);
    }

    /// The addresses for a new connection.
    pub(super) fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        self.address.invalidate();
        self.address.addresses()
    }

    pub(in crate::rpc) const fn traffic(&self) -> &Arc<Traffic> {
        &self.traffic
    }

    /// Records a call. `since_previous` is the time since the previous response on the call's connection. It is `None` for
    /// a call of the election, because such a call does not show how long the peer needs for a sync.
    pub(super) fn record_round_trip(&self, took: Duration, since_previous: Option<Duration>) {
        self.traffic.round_trips.lock().observe(took);
        let (mut timing, now) = (self.timing.lock(), clock::now());
        timing.round_trips.add(took);
        timing.last = Some(now);
        timing.window.record_round_trip(took, now);
        since_previous.into_iter().for_each(|since_previous| timing.window.record_service(took, since_previous));
    }

    /// The shortest recent round trip.
    pub(super) fn network_time(&self) -> Duration {
        self.timing.lock().window.network_time()
    }

    /// How many requests may be in flight on a connection to the peer.
    pub(in crate::rpc) fn window(&self) -> u32 {
        self.timing.lock().window.size()
    }

    pub(super) fn record_delay(&self, delay: Duration) {
        self.timing.lock().delay = delay;
    }

    /// The typical round-trip time of recent calls, including the peer's disk sync. `None` if the peer has not
    /// responded recently.
    pub(in crate::rpc) fn round_trip(&self) -> Option<Duration> {
        let timing = self.timing.lock();
        timing.last.filter(|last| clock::since(*last) < STALE).map(|_| timing.round_trips.typical() + timing.delay)
    }

    pub(in crate::rpc) fn on_call(&self) {
        let mut timing = self.timing.lock();
        timing.unanswered_since.get_or_insert_with(clock::now);
        timing.unserved_since.get_or_insert_with(clock::now);
    }

    /// Records the end of a call. Only that can make this node give up, so a slow connection or handshake does not.
    pub(super) fn on_outcome(&self, is_served: bool) {
        let mut timing = self.timing.lock();
        timing.unserved_since.take_if(|_| is_served);
        timing.has_given_up = timing.unserved_since.is_some_and(|since| clock::since(since) >= PEER_TIMEOUT);
    }

    /// Whether calls have failed, or been turned away, for [`PEER_TIMEOUT`].
    pub(in crate::rpc) fn has_given_up(&self) -> bool {
        self.timing.lock().has_given_up
    }

    /// How long this node has been calling the peer without getting any response.
    pub(in crate::rpc) fn unanswered(&self) -> Option<Duration> {
        self.timing.lock().unanswered_since.map(clock::since)
    }

    /// Takes over from the peer's previous address: a change of address is no response.
    pub(in crate::rpc) fn continue_from(&self, before: &Self) {
        let since = before.timing.lock().unanswered_since;
        self.timing.lock().unanswered_since = since;
    }

    pub(super) fn on_response(&self) {
        self.timing.lock().unanswered_since = None;
        self.address.confirm();
        let mut logged = self.logged.lock();
        if logged.is_down && logged.back.allows(clock::now()) {
            logged.is_down = false;
            info!("node {} at {} is reachable again", self.peer, self.address());
        }
    }

    pub(super) fn on_failure(&self, error: &dyn Display) {
        let mut logged = self.logged.lock();
        if !logged.is_down && logged.lost.allows(clock::now()) {
            logged.is_down = true;
            info!("node {} at {} is unreachable: {error}", self.peer, self.address());
        }
    }
}
