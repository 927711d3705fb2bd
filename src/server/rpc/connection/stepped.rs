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

/// A request to a peer. The requests of a link must get their responses in order. If one fails, all fail.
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
        if state.closed || !state.can_call(&self.peer) {
            return None;
        }
        let body = self.begin_call(&mut state)?;
        let is_sent_once = state.in_flight.back().is_some_and(|request| forbids_retry(&request.messages));
        Some(PeerRequest { link: Link(Arc::clone(self)), body, is_sent_once })
    }
}

impl Link {
    /// The receiver.
    #[must_use]
    pub fn peer(&self) -> NodeId {
        self.0.peer.peer()
    }

    /// Whether both handles are for the same connection.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Takes the next request, if messages are queued and the window has room.
    #[must_use]
    pub fn next_request(&self) -> Option<PeerRequest> {
        self.0.next_request()
    }

    /// Reports that a part of the oldest pending request or of its response has arrived.
    pub fn progress(&self) {
        _ = self.0.check_timeout(true);
    }

    /// Delivers the response to the oldest pending request.
    pub fn respond(&self, body: &[u8]) {
        let mut state = self.0.state.lock();
        let Some(request) = self.0.end_call(&mut state).filter(|_| !state.closed) else { return };
        drop(state);
        _ = self.thread().on_response(&request, body);
    }

    /// Fails all pending requests.
    pub fn fail(&self, error: LinkError) {
        let mut thread = self.thread();
        _ = match error {
            LinkError::Closed => thread.on_stream_end(ReadError::Closed(ErrorKind::ConnectionReset.into()), true),
            LinkError::Broken => thread.on_stream_end(ReadError::Broken(ErrorKind::TimedOut.into()), true),
            LinkError::Refused => {
                let messages = Vec::from_iter(self.0.state.lock().in_flight.drain(..).flat_map(|it| it.messages));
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
