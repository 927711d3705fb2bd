//! A simulated peer connection: the simulator carries its bytes, so it has no socket and no thread.

use std::io::ErrorKind;
use std::sync::Arc;

use synod_protocol::types::NodeId;

use super::http::ReadError;
use super::{PeerConnection, Thread, forbids_retry};
use crate::rpc::client::CallError;

/// The simulator's handle to a node's connection to one peer.
#[derive(Clone)]
pub struct Link(Arc<PeerConnection>);

/// A request to a peer. The link sends no further request until this one gets a response or fails.
pub struct PeerRequest {
    /// The link on which it is pending.
    pub link: Link,
    /// The XML-RPC call.
    pub body: Vec<u8>,
    /// Whether the request contains a message that must not be delivered twice.
    pub is_sent_once: bool,
}

/// How a socket fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkError {
    /// It was closed before the response began.
    Closed,
    /// It timed out, or was closed within the response.
    Broken,
    /// No process listens at the address.
    Refused,
}

impl PeerConnection {
    pub(in crate::rpc) fn next_request(self: &Arc<Self>) -> Option<PeerRequest> {
        let mut state = self.state.lock();
        if state.closed || !state.can_call() {
            return None;
        }
        let body = self.begin_call(&mut state)?;
        let is_sent_once = state.in_flight.as_ref().is_some_and(|request| forbids_retry(&request.messages));
        Some(PeerRequest { link: Link(Arc::clone(self)), body, is_sent_once })
    }
}

impl Link {
    /// The receiver.
    #[must_use]
    pub fn peer(&self) -> NodeId {
        self.0.peer.peer()
    }

    /// Takes the next request, if messages are queued and none is pending.
    #[must_use]
    pub fn next_request(&self) -> Option<PeerRequest> {
        self.0.next_request()
    }

    /// Reports that a part of the pending request or of its response has arrived.
    pub fn progress(&self) {
        _ = self.0.check_timeout(true);
    }

    /// Delivers the response to the pending request.
    pub fn respond(&self, body: &[u8]) {
        let mut state = self.0.state.lock();
        let Some(request) = state.in_flight.take().filter(|_| !state.closed) else { return };
        drop(state);
        _ = self.thread().on_response(&request, body);
    }

    /// Fails the pending request.
    pub fn fail(&self, error: LinkError) {
        let mut thread = self.thread();
        _ = match error {
            LinkError::Closed => thread.on_stream_end(ReadError::Closed(ErrorKind::ConnectionReset.into()), true),
            LinkError::Broken => thread.on_stream_end(ReadError::Broken(ErrorKind::TimedOut.into()), true),
            LinkError::Refused => {
                let messages = self.0.state.lock().in_flight.take().map(|request| request.messages).unwrap_or_default();
                thread.on_failure(
                    &messages,
                    &CallError::Unreachable(ureq::Error::Io(ErrorKind::ConnectionRefused.into())),
                )
            }
        };
    }

    fn thread(&self) -> Thread<'_> {
        Thread { connection: &self.0, must_probe: false }
    }
}
