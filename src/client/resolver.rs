//! Resolves the name of one node, and keeps its last good addresses through a DNS outage.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::interrupt;

/// How long working addresses are cached.
const TTL: Duration = Duration::from_secs(30);
/// The bounds of the exponential backoff between lookups for an unresponsive node.
const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(2);
/// How long a caller waits for a lookup before it uses the last good addresses.
const LOOKUP_WAIT: Duration = Duration::from_millis(50);

type Lookup = fn(&str) -> io::Result<Vec<SocketAddr>>;

/// The addresses of one `HOST:PORT`. Clones share them.
#[derive(Debug, Clone)]
pub struct AddressCache(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: String,
    lookup: Lookup,
    state: Mutex<State>,
    lookup_ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    addresses: Vec<SocketAddr>,
    /// Why the last lookup failed.
    error: String,
    last_lookup: Option<Instant>,
    is_looking_up: bool,
    /// Whether the node has responded at these addresses since the last failure.
    is_confirmed: bool,
    backoff: Duration,
}

impl State {
    fn is_due(&self, now: Instant) -> bool {
        let pause = if self.is_confirmed { TTL } else { self.backoff };
        !self.is_looking_up && self.last_lookup.is_none_or(|last| now >= last + pause)
    }

    fn end_lookup(&mut self, result: io::Result<Vec<SocketAddr>>, now: Instant) {
        match result {
            Ok(addresses) if addresses.is_empty() => self.error = "the host name resolves to no address".to_owned(),
            Ok(addresses) => self.addresses = addresses,
            Err(error) => self.error = error.to_string(),
        }
        (self.last_lookup, self.is_looking_up) = (Some(now), false);
        self.backoff = (2 * self.backoff).clamp(MIN_BACKOFF, MAX_BACKOFF);
    }
}

impl AddressCache {
    /// Creates an empty cache; the first use resolves the name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self::with_lookup(name, |name| name.to_socket_addrs().map(Vec::from_iter))
    }

    pub(crate) fn with_lookup(name: &str, lookup: Lookup) -> Self {
        Self(Arc::new(Inner { name: name.to_owned(), lookup, state: Mutex::default(), lookup_ended: Condvar::new() }))
    }

    /// The `HOST:PORT`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns all resolved addresses, because `localhost` may resolve to IPv6 first while the node listens on IPv4.
    /// Fails only if no lookup has ever succeeded.
    pub fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = self.0.name.parse() {
            return Ok(vec![address]);
        }
        let mut state = self.0.state.lock();
        if state.is_due(Instant::now()) {
            // Look the name up in a separate thread, because the system's resolver blocks for many seconds if the name
            // servers do not respond.
            let inner = Arc::clone(&self.0);
            let spawned = thread::Builder::new().name("lookup".to_owned()).spawn(move || {
                let result = (inner.lookup)(&inner.name);
                inner.state.lock().end_lookup(result, Instant::now());
                inner.lookup_ended.notify_all();
            });
            match spawned {
                Ok(_) => state.is_looking_up = true,
                Err(error) => state.end_lookup(Err(error), Instant::now()),
            }
            let may_have_moved = |state: &mut State| state.is_looking_up && !state.is_confirmed;
            self.0.lookup_ended.wait_while_for(&mut state, may_have_moved, LOOKUP_WAIT);
        }
        let must_wait = |state: &mut State| state.is_looking_up && state.addresses.is_empty();
        while must_wait(&mut state) {
            let wait = MutexGuard::unlocked(&mut state, interrupt::next_wait).map_err(ureq::Error::into_io)?;
            self.0.lookup_ended.wait_while_for(&mut state, must_wait, wait);
        }
        if state.addresses.is_empty() {
            return Err(io::Error::new(ErrorKind::NotFound, state.error.clone()));
        }
        Ok(state.addresses.clone())
    }

    /// Records that the node has responded at the cached addresses.
    pub fn confirm(&self) {
        let mut state = self.0.state.lock();
        (state.is_confirmed, state.backoff) = (true, Duration::ZERO);
    }

    /// Records that a connection has failed or ended, so the node may have moved.
    pub fn invalidate(&self) {
        self.0.state.lock().is_confirmed = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_addresses() -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, 1], 1))]
    }

    #[test]
    fn cached_addresses_are_used_while_dns_lookups_fail_or_hang() {
        static SILENCE: Mutex<()> = Mutex::new(());
        let cache = AddressCache::with_lookup("node:1", |_| {
            drop(SILENCE.lock());
            Err(io::Error::other("SERVFAIL"))
        });
        assert_eq!(cache.addresses().unwrap_err().to_string(), "SERVFAIL");
        *cache.0.state.lock() = State { addresses: test_addresses(), ..State::default() };
        let silence = SILENCE.lock();
        assert_eq!(cache.addresses().unwrap(), test_addresses());
        let never_resolved = AddressCache::with_lookup("other:1", cache.0.lookup);
        let error = interrupt::within(Duration::MAX, &mut || None, || never_resolved.addresses()).unwrap_err();
        assert!(interrupt::GivenUp::is(&error.into()));
        drop(silence);
        cache.0.lookup_ended.wait_while(&mut cache.0.state.lock(), |state| state.is_looking_up);
        assert_eq!(cache.addresses().unwrap(), test_addresses());
    }

    #[test]
    fn lookups_for_an_absent_node_back_off() {
        let (mut state, start, mut lookups) = (State::default(), Instant::now(), Vec::new());
        for ms in (0..8000).step_by(10) {
            let now = start + Duration::from_millis(ms);
            if state.is_due(now) {
                state.end_lookup(Ok(test_addresses()), now);
                lookups.push(ms);
            }
        }
        assert_eq!(lookups, [0, 50, 150, 350, 750, 1550, 3150, 5150, 7150]);
    }
}
