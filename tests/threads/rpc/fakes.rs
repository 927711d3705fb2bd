//! Fakes for sockets, the readiness watcher, and the other dependencies of the HTTP server's files.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::sync::{Arc, Mutex};

use shuttle::sync::mpsc::{Receiver, Sender, channel};

use self::watcher::{Event, Readiness};

/// The server's end of a socket.
pub(crate) struct TcpStream {
    calls: Arc<Mutex<Calls>>,
    /// The channel to the client; `None` once the socket is shut down.
    replies: Mutex<Option<Sender<Vec<u8>>>>,
}

/// The data that the client has sent. It uses a real mutex, not shuttle's, so no thread may hold it across a yield.
#[derive(Default)]
struct Calls {
    unread: VecDeque<u32>,
    /// Whether no further call follows.
    has_ended: bool,
    /// The socket's ID in the watcher, and the watcher's channel.
    watched: Option<(u64, Sender<Option<Event>>)>,
}

/// The result of a read by the server.
pub(super) enum Read {
    /// A call, and whether it was the last one buffered.
    Call(u32, bool),
    Nothing,
    End,
}

/// The client's end of a socket. Dropping it closes it.
pub(super) struct Client {
    calls: Arc<Mutex<Calls>>,
    replies: Receiver<Vec<u8>>,
}

/// Connects a client.
pub(super) fn connect() -> (Client, Arc<TcpStream>) {
    let ((sender, replies), calls) = (channel(), Arc::<Mutex<Calls>>::default());
    let stream = TcpStream { calls: Arc::clone(&calls), replies: Mutex::new(Some(sender)) };
    (Client { calls, replies }, Arc::new(stream))
}

/// Modifies the client's data, and notifies the watcher.
fn change(calls: &Mutex<Calls>, change: impl FnOnce(&mut Calls)) {
    let mut calls = calls.lock().unwrap();
    change(&mut calls);
    let (event, has_ended) = (calls.watched.clone(), calls.has_ended);
    drop(calls);
    if let Some((id, watcher)) = event {
        // Ignore a send error: the poller may have exited.
        _ = watcher.send(Some(Event { id, readiness: Readiness::new(has_ended) }));
    }
}

impl Client {
    pub(super) fn send(&self, call: u32) {
        change(&self.calls, |calls| calls.unread.push_back(call));
    }

    /// Waits for a reply; `None` if the server has closed the connection.
    pub(super) fn receive(&self) -> Option<u32> {
        let mut bytes = Vec::new();
        while bytes.len() < size_of::<u32>() {
            bytes.extend(self.replies.recv().ok()?);
        }
        Some(u32::from_be_bytes(bytes.try_into().expect("one reply")))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        change(&self.calls, |calls| calls.has_ended = true);
    }
}

impl TcpStream {
    pub(super) fn read(&self) -> Read {
        let mut calls = self.calls.lock().unwrap();
        match calls.unread.pop_front() {
            Some(call) => Read::Call(call, calls.unread.is_empty()),
            None if calls.has_ended => Read::End,
            None => Read::Nothing,
        }
    }

    pub(super) fn send(&self, bytes: &[u8]) -> io::Result<()> {
        let client = self.replies.lock().unwrap().clone();
        let sent = client.and_then(|client| client.send(bytes.to_vec()).ok());
        sent.ok_or_else(|| ErrorKind::BrokenPipe.into())
    }

    pub(super) fn shutdown(&self, _: Shutdown) -> io::Result<()> {
        let client = self.replies.lock().unwrap().take();
        drop(client);
        change(&self.calls, |calls| calls.has_ended = true);
        Ok(())
    }
}

pub(super) mod watcher {
    use std::io;
    use std::sync::Arc;
    use std::time::Duration;

    use shuttle::sync::mpsc::{Receiver, Sender, channel};
    use shuttle::thread;

    use super::TcpStream;
    use crate::sync::{Race, SHORT, is_planted, pass};

    /// A fake readiness watcher: a channel of socket events, in which `None` only wakes the poller.
    pub(in crate::rpc) struct Watcher(Sender<Option<Event>>);

    pub(in crate::rpc) struct Events(Receiver<Option<Event>>);

    pub(in crate::rpc) struct Event {
        pub(in crate::rpc) id: u64,
        pub(in crate::rpc) readiness: Readiness,
    }

    #[derive(Clone, Copy, Default)]
    pub(in crate::rpc) struct Readiness {
        pub(in crate::rpc) is_readable: bool,
        pub(in crate::rpc) is_writable: bool,
        pub(in crate::rpc) is_read_closed: bool,
    }

    impl Readiness {
        pub(super) const fn new(is_read_closed: bool) -> Self {
            Self { is_readable: true, is_writable: false, is_read_closed }
        }
    }

    impl Watcher {
        pub(in crate::rpc) fn new() -> io::Result<(Self, Events)> {
            let (sender, events) = channel();
            Ok((Self(sender), Events(events)))
        }

        pub(in crate::rpc) fn watch(&self, id: u64, stream: Arc<TcpStream>) -> io::Result<()> {
            let mut calls = stream.calls.lock().unwrap();
            calls.watched = Some((id, self.0.clone()));
            let (has_call, is_read_closed) = (!calls.unread.is_empty(), calls.has_ended);
            drop(calls);
            if (has_call || is_read_closed) && !is_planted(Race::UnseenEvent) {
                _ = self.0.send(Some(Event { id, readiness: Readiness::new(is_read_closed) }));
            }
            Ok(())
        }

        pub(in crate::rpc) fn deregister(&self, stream: Arc<TcpStream>) {
            let watched = stream.calls.lock().unwrap().watched.take();
            drop(watched);
        }

        pub(in crate::rpc) fn wake(&self) {
            // Ignore a send error: the poller may have exited.
            _ = self.0.send(None);
        }
    }

    impl Events {
        pub(in crate::rpc) fn wait(&mut self, timeout: Option<Duration>) -> io::Result<impl Iterator<Item = Event>> {
            let first = match timeout.filter(|timeout| *timeout <= SHORT) {
                Some(timeout) => {
                    thread::yield_now();
                    pass(timeout);
                    None
                }
                None => self.0.recv().expect("the poller has a sender"),
            };
            Ok(first.into_iter().chain(self.0.try_iter().flatten()))
        }
    }
}

pub(super) mod socket {
    use std::io;

    use shuttle::rand::Rng;

    use super::TcpStream;

    /// Sends all bytes or, at random, only a prefix, as to a slow client.
    pub(in crate::rpc) fn send_now(stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
        let mut rng = shuttle::rand::thread_rng();
        let count = if rng.gen_ratio(1, 4) { rng.gen_range(0..bytes.len()) } else { bytes.len() };
        stream.send(&bytes[..count]).map(|()| count)
    }

    pub(in crate::rpc) use send_now as send_without_pause;
}

pub(super) mod session {
    /// These connections have no TLS.
    pub(in crate::rpc) enum Session {}

    impl Session {
        pub(in crate::rpc) fn encrypt(&self, _: &[u8]) -> Vec<u8> {
            match *self {}
        }
    }
}

pub(super) mod gzip {
    /// Every reply is compressed if the client accepts that.
    pub(in crate::rpc) const WORTHWHILE_BYTES: usize = 1;
}

pub(super) mod reply {
    use tiny_http::HTTPVersion;

    pub(in crate::rpc) struct Reply {
        pub(in crate::rpc) body: Vec<u8>,
    }

    impl Reply {
        pub(in crate::rpc) fn new(number: u32) -> Self {
            Self { body: number.to_be_bytes().into() }
        }

        /// The error response for a call whose handler never replied.
        pub(in crate::rpc) fn text(status: u16, _: &str) -> Self {
            Self::new(status.into())
        }

        pub(in crate::rpc) fn negotiate_encoding(&mut self, _: impl FnOnce() -> bool) {}

        pub(in crate::rpc) fn print(self, _: HTTPVersion, _: Option<&str>, _: bool, out: &mut Vec<u8>) {
            out.extend(self.body);
        }
    }
}

pub(super) mod buffered {
    use std::time::Duration;

    use crate::sync::Instant;

    pub(in crate::rpc) fn deadline(timeout: Duration) -> Instant {
        Instant::now() + timeout
    }
}
