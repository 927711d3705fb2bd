//! The clients that are measured during a flood.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use synod::rpc::raw_connection::RawConnection;

use crate::bench::client::TIMEOUT;
use crate::bench::failure::Failure;
use crate::bench::measured::Measurements;
use crate::bench::template::Template;
use crate::bench::workload::{Expected, Verdict};

const KEY: &str = "flood/honest";
/// The back-off after a call without a response.
const PAUSE: Duration = Duration::from_millis(5);
/// How often a waiting client checks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The target and the request of the legitimate clients. They never switch to another node.
pub(super) struct Honest {
    address: SocketAddr,
    /// The request that the already authenticated clients send. It is a read, so that the log does not grow and long
    /// polls stay open.
    get: Template,
}

impl Honest {
    /// Creates the key to read, which also makes the node cache the secret.
    pub(super) fn prepare(address: SocketAddr, known: &str) -> Result<Self, Failure> {
        let verdict = exchange(&mut None, address, &put(address, known)?, Expected::Wrote);
        match verdict.map(|verdict| verdict.why) {
            Ok(None) => {}
            Ok(Some(why)) => return Err(Failure::Refused(why)),
            Err(error) => return Err(Failure::Unavailable(format!("{address}: {error}"))),
        }
        let mut get = Template::new("kv.get", &(KEY,))?;
        get.address(address, Some(known));
        Ok(Self { address, get })
    }

    /// Calls continuously until `end`, and reconnects after an error.
    pub(super) fn call_until(&self, end: Instant, interrupted: &AtomicBool) -> Result<Measurements, Failure> {
        let (mut measured, mut connection) = (Measurements::new()?, None);
        while Instant::now() < end && !interrupted.load(Ordering::Relaxed) {
            if !count(&mut measured, || exchange(&mut connection, self.address, &self.get, Expected::Got)) {
                connection = None;
                thread::sleep(PAUSE);
            }
        }
        Ok(measured)
    }

    /// Waits until `at`, then makes one call on a new connection.
    pub(super) fn call_once(
        &self,
        authorization: &str,
        at: Instant,
        interrupted: &AtomicBool,
    ) -> Result<Measurements, Failure> {
        let (mut measured, put) = (Measurements::new()?, put(self.address, authorization)?);
        while Instant::now() < at && !interrupted.load(Ordering::Relaxed) {
            thread::sleep(POLL_INTERVAL.min(at.saturating_duration_since(Instant::now())));
        }
        count(&mut measured, || exchange(&mut None, self.address, &put, Expected::Wrote));
        Ok(measured)
    }
}

fn put(address: SocketAddr, authorization: &str) -> Result<Template, Failure> {
    let mut put = Template::new("kv.put", &(KEY, "x"))?;
    put.address(address, Some(authorization));
    Ok(put)
}

/// Makes and counts a call. Returns whether it got a response.
fn count(measured: &mut Measurements, call: impl FnOnce() -> io::Result<Verdict>) -> bool {
    let since = Instant::now();
    let answer = call();
    let took = since.elapsed();
    let has_answer = answer.is_ok();
    let verdict = answer.unwrap_or_else(|error| Verdict::failed(1, error.to_string()));
    measured.count(verdict, Some(took));
    has_answer
}

/// Makes one call. Opens a new connection if there is none, or if the node closes the existing connection.
fn exchange(
    connection: &mut Option<RawConnection>,
    address: SocketAddr,
    request: &Template,
    expected: Expected,
) -> io::Result<Verdict> {
    let open = match connection.take().filter(|open| !open.is_closing()) {
        Some(open) => open,
        None => RawConnection::open(address, TIMEOUT)?,
    };
    let open = connection.insert(open);
    open.send(request.bytes())?;
    open.receive().map(|body| expected.check(body, true))
}
