//! A client that stops waiting for a hung node.
//!
//! A stopped process still accepts connections, so only a timeout reveals that it hangs. While a call is pending, the
//! client pings the node with a method that needs neither disk nor peers. If the node responds to pings, the call gets
//! its whole timeout. Otherwise the node counts as hung until it responds again, so only the first call to it is
//! delayed.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use ureq::{Error, Timeout};

use crate::node::{CallError, Client};

pub(crate) const PING: &str = "synod.version";

/// How long a ping may take, in addition to a few round trips.
const PING_TIMEOUT: Duration = Duration::from_millis(500);

/// A client of one node that detects by pings whether the node is hung. Clones share the ping state.
#[derive(Debug, Clone)]
pub struct Monitored {
    client: Client,
    ping_timeout: Duration,
    /// When the pending ping was first sent.
    pinged: Arc<Mutex<Option<Instant>>>,
}

impl Monitored {
    /// `round_trip` is the measured duration of a first call to a healthy node.
    pub fn new(client: Client, round_trip: Duration) -> Self {
        Self { client, ping_timeout: PING_TIMEOUT + 3 * round_trip, pinged: Arc::default() }
    }

    /// Calls a method. At a hung node it times out early.
    pub fn call<P: Serialize + ?Sized, T: DeserializeOwned>(&self, method: &str, params: &P) -> Result<T, CallError> {
        let response = self.client.call_while(method, params, || {
            self.ping();
            !self.is_hung()
        });
        response.map_err(|error| if error.is_given_up() { timeout() } else { error })
    }

    /// Reads a page, such as `/metrics`.
    pub fn get(&self, path: &str) -> Result<String, CallError> {
        if self.hangs() { Err(timeout()) } else { self.client.get(path) }
    }

    /// See [`Client::readiness`].
    pub fn readiness(&self) -> Result<Result<(), String>, CallError> {
        if self.hangs() { Err(timeout()) } else { self.client.readiness() }
    }

    /// Checks now whether the node is hung, before a call that must not be sent twice.
    pub fn hangs(&self) -> bool {
        self.call::<_, IgnoredAny>(PING, &()).is_err_and(|error| error.is_timeout())
    }

    /// Whether the node is already known to be hung.
    pub(crate) fn is_hung(&self) -> bool {
        self.pinged.lock().is_some_and(|since| since.elapsed() >= self.ping_timeout)
    }

    /// Restarts the ping timeout, for a node that was resumed or restarted.
    pub fn reset(&self) {
        self.pinged.lock().iter_mut().for_each(|since| *since = Instant::now());
    }

    /// Starts pinging in the background until the node responds or is down, unless a ping is already pending.
    fn ping(&self) {
        let mut pinged = self.pinged.lock();
        if pinged.is_some() {
            return;
        }
        // Ping whichever node responds at this address. Reaching a specific node behind a load balancer could take
        // longer than the ping timeout.
        let (client, shared) = (self.client.only(None), Arc::downgrade(&self.pinged));
        let pinging = thread::Builder::new().name("ping".to_owned()).spawn(move || {
            while shared.strong_count() > 0
                && client.call::<_, IgnoredAny>(PING, &()).is_err_and(|error| error.is_timeout())
            {}
            if let Some(pinged) = shared.upgrade() {
                *pinged.lock() = None;
            }
        });
        *pinged = pinging.ok().map(|_| Instant::now());
    }
}

/// The error of a call that was sent to a node that does not respond.
pub(crate) const fn timeout() -> CallError {
    CallError::NoAnswer(Error::Timeout(Timeout::RecvResponse))
}
