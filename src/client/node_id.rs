//! The client's side of the header `Synod-Node`, which names the only node that may execute a request.
//!
//! Behind a load balancer each connection leads to an arbitrary node. Any other than the named one responds with
//! [`MISDIRECTED`] and does nothing, so the request can be sent again on a new connection.

use std::io;
use std::time::{Duration, Instant};

use synod_api::types::NodeId;
use ureq::http::Response;
use ureq::{Body, Error};

/// The name of the header.
pub const HEADER: &str = "Synod-Node";
/// The HTTP status "Misdirected Request".
pub const MISDIRECTED: u16 = 421;

/// The maximum number of attempts to reach the named node. With nine nodes behind a random load balancer, only one
/// request in 130,000 uses them all without success.
const MAX_ATTEMPTS: usize = 100;
/// The time after which a misdirected request is no longer resent.
pub(crate) const DEADLINE: Duration = Duration::from_secs(3);

/// The error for a request that reached only nodes other than the named one. The request had no effect.
#[derive(Debug, thiserror::Error)]
#[error("only other nodes respond at {address}")]
#[non_exhaustive]
pub struct Misdirected {
    pub address: String,
}

impl Misdirected {
    pub(crate) fn of(error: &Error) -> Option<&Self> {
        let Error::Io(error) = error else { return None };
        error.get_ref()?.downcast_ref()
    }
}

/// Resends a request until it reaches `node`, if one is given. `send` receives the header value.
pub(crate) fn send_to(
    node: Option<NodeId>,
    address: &str,
    send: impl Fn(Option<&str>) -> Result<Response<Body>, Error>,
) -> Result<Response<Body>, Error> {
    let Some(node) = node else { return send(None) };
    let (node, began) = (node.to_string(), Instant::now());
    for _ in (0..MAX_ATTEMPTS).take_while(|_| began.elapsed() < DEADLINE) {
        let response = send(Some(&node))?;
        // A misdirected response is dropped with its body unread. That closes its connection, so the next attempt can
        // reach another node.
        if response.status() != MISDIRECTED {
            return Ok(response);
        }
    }
    Err(io::Error::other(Misdirected { address: address.to_owned() }).into())
}
