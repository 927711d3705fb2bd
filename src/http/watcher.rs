//! Socket readiness events for the poller, from mio.

use std::io::{self, ErrorKind};
use std::os::fd::RawFd;
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Interest, Poll, Registry, Token, Waker};

/// The token of the waker; no connection has so high an id.
const WAKE: Token = Token(usize::MAX);
/// The most events that the poller takes at once.
const EVENTS: usize = 1024;

/// Watches sockets, and wakes the poller.
pub(super) struct Watcher {
    registry: Registry,
    waker: Waker,
}

/// The source of socket events, owned by the poller's thread.
pub(super) struct Events {
    poll: Poll,
    events: mio::Events,
}

/// A readiness event of a watched socket.
pub(super) struct Event {
    pub(super) id: u64,
    pub(super) readiness: Readiness,
}

/// The readiness flags of a socket.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Readiness {
    /// Input has arrived, or the connection has ended.
    pub(super) is_readable: bool,
    /// The send buffer has space again, or the connection has ended.
    pub(super) is_writable: bool,
    /// The client has closed its side.
    pub(super) is_read_closed: bool,
}

impl Watcher {
    pub(super) fn new() -> io::Result<(Self, Events)> {
        let poll = Poll::new()?;
        let registry = poll.registry().try_clone()?;
        let waker = Waker::new(&registry, WAKE)?;
        Ok((Self { registry, waker }, Events { poll, events: mio::Events::with_capacity(EVENTS) }))
    }

    /// Registers a connection's socket with the poller. If the socket is already ready, that produces an event. Later
    /// events are edge-triggered, so bytes that were left unread produce no new event.
    pub(super) fn watch(&self, id: u64, descriptor: RawFd) -> io::Result<()> {
        // The cast is safe, because connection IDs count up from 0 and stay small.
        let token = Token(id as usize);
        self.registry.register(&mut SourceFd(&descriptor), token, Interest::READABLE | Interest::WRITABLE)
    }

    /// Deregisters an open socket.
    pub(super) fn deregister(&self, descriptor: RawFd) {
        if let Err(error) = self.registry.deregister(&mut SourceFd(&descriptor)) {
            log::debug!("http: cannot deregister a socket: {error}");
        }
    }

    /// Ends the poller's current or next wait.
    pub(super) fn wake(&self) {
        if let Err(error) = self.waker.wake() {
            log::warn!("http: cannot wake the poller: {error}");
        }
    }
}

impl Events {
    /// Waits for events, for up to `timeout`.
    pub(super) fn wait(&mut self, timeout: Option<Duration>) -> io::Result<impl Iterator<Item = Event>> {
        match self.poll.poll(&mut self.events, timeout) {
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
        let events = self.events.iter().filter(|event| event.token() != WAKE);
        Ok(events.map(|event| {
            let (is_read_closed, has_failed) = (event.is_read_closed(), event.is_error());
            let readiness = Readiness {
                is_readable: event.is_readable() || is_read_closed || has_failed,
                is_writable: event.is_writable() || event.is_write_closed() || has_failed,
                is_read_closed,
            };
            Event { id: event.token().0 as u64, readiness }
        }))
    }
}
