//! A socket with read and write buffers, independent of HTTP. A single read or write blocks for at most
//! [`INLINE_WAIT`].

use std::io::{self, ErrorKind, Read, Write};
use std::mem;
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::socket::{INLINE_WAIT, is_readable, receive_within, send_within};
use super::tls::Session;

/// The size of a read buffer, in bytes. Most calls fit into it.
const BUFFER_BYTES: usize = 4 << 10;
/// A connection frees an output buffer above this size between calls, in bytes.
const KEPT_BYTES: usize = 16 << 10;
/// The longest timeout: a clock cannot hold every `Duration`.
const LONGEST: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The moment `timeout` from now.
pub(super) fn deadline(timeout: Duration) -> Instant {
    after(Instant::now(), timeout)
}

/// The moment `timeout` after `start`.
pub(super) fn after(start: Instant, timeout: Duration) -> Instant {
    start + timeout.min(LONGEST)
}

/// Why a read or a write has ended without success.
#[derive(Debug, thiserror::Error)]
pub(super) enum SocketError {
    /// The client has ended its side of the connection.
    #[error("connection closed by peer")]
    Closed,
    /// The client has sent no more bytes yet, or takes none at the moment.
    #[error("operation would block")]
    WouldBlock,
    /// The connection is broken.
    #[error("the connection is broken: {0}")]
    Broken(#[source] io::Error),
}

impl From<io::Error> for SocketError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => Self::WouldBlock,
            _ => Self::Broken(error),
        }
    }
}

/// A socket, with or without TLS; the bytes that were read from it and not yet used; and the bytes to send.
pub(super) struct BufferedSocket {
    socket: Socket,
    /// Boxed, so that a connection without TLS does not need its memory.
    session: Option<Box<Session>>,
    /// All bytes are initialised; the unused ones are `buffer[start..end]`. Empty while an idle connection waits.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The bytes to send, of which the first `sent` are sent.
    out: Vec<u8>,
    sent: usize,
}

impl BufferedSocket {
    /// Takes over a new, non-blocking socket.
    pub(super) const fn new(stream: Arc<TcpStream>) -> Self {
        let socket = Socket { stream, waits: false, is_drained: false };
        Self { socket, session: None, buffer: Vec::new(), start: 0, end: 0, out: Vec::new(), sent: 0 }
    }

    /// From now on all bytes go through `session`.
    pub(super) fn secure(&mut self, session: Session) {
        self.session = Some(Box::new(session));
    }

    /// Continues the TLS handshake; `Ok` when it is complete.
    pub(super) fn handshake(&mut self) -> Result<(), SocketError> {
        self.socket.waits = false;
        self.session.as_mut().map_or(Ok(()), |session| session.handshake(&mut self.socket))
    }

    /// See [`Session::client_name`].
    pub(super) fn client_name(&self) -> Option<Arc<str>> {
        self.session.as_ref()?.client_name()
    }

    /// Whether the bytes go through a TLS session.
    pub(super) const fn is_secure(&self) -> bool {
        self.session.is_some()
    }

    pub(super) const fn stream(&self) -> &Arc<TcpStream> {
        &self.socket.stream
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.socket.stream.as_raw_fd()
    }

    /// The bytes that have arrived and are not used yet.
    pub(super) fn arrived(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    /// Whether a read would return at once, be it with the end of the connection.
    pub(super) fn has_more(&mut self) -> bool {
        !self.arrived().is_empty()
            || self.session.as_mut().is_some_and(|session| session.holds_more())
            || is_readable(&self.socket.stream)
    }

    /// Whether all bytes that have come are used. What comes later is an event for the poller.
    pub(super) fn is_drained(&self) -> bool {
        self.socket.is_drained && self.session.is_none() && self.arrived().is_empty()
    }

    /// Marks the first `count` bytes of [`BufferedSocket::arrived`] as used.
    pub(super) fn consume(&mut self, count: usize) {
        debug_assert!(count <= self.end - self.start);
        self.start += count;
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        }
    }

    /// Frees what a large call has allocated.
    pub(super) fn shrink(&mut self) {
        if self.buffer.len() > BUFFER_BYTES && self.start == self.end {
            self.buffer = Vec::new();
        }
        if self.out.capacity() > KEPT_BYTES && !self.has_unsent() {
            (self.out, self.sent) = (Vec::new(), 0);
        }
    }

    /// Frees all buffers without content, before the connection waits in the poller.
    pub(super) fn free(&mut self) {
        if self.start == self.end {
            self.buffer = Vec::new();
        }
        if !self.has_unsent() {
            (self.out, self.sent) = (Vec::new(), 0);
        }
    }

    /// Reads at least one more byte, and returns the number of bytes. If nothing has arrived, this waits for [`INLINE_WAIT`]
    /// or not at all. If the buffer is full of unused bytes, its size doubles; a caller that uses none of them must
    /// bound that.
    pub(super) fn fill(&mut self, waits: bool) -> Result<usize, SocketError> {
        self.socket.waits = waits;
        if self.end == self.buffer.len() {
            self.buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        if self.end == self.buffer.len() {
            self.buffer.resize((self.buffer.len() * 2).max(BUFFER_BYTES), 0);
        }
        let spare = &mut self.buffer[self.end..];
        let count = match &mut self.session {
            None => self.socket.read(spare)?,
            Some(session) => session.read(&mut self.socket, spare)?,
        };
        if count == 0 {
            return Err(SocketError::Closed);
        }
        self.end += count;
        Ok(count)
    }

    /// The buffer to which the bytes to send are appended.
    pub(super) fn out(&mut self) -> &mut Vec<u8> {
        if self.sent == self.out.len() {
            self.out.clear();
            self.sent = 0;
        }
        &mut self.out
    }

    /// Whether bytes remain to be sent.
    pub(super) fn has_unsent(&self) -> bool {
        self.sent < self.out.len() || self.session.as_ref().is_some_and(|session| session.has_unsent())
    }

    /// Sends what it can of the bytes to send, and returns their number. If the client takes none, this waits for
    /// [`INLINE_WAIT`] or not at all.
    pub(super) fn flush(&mut self, waits: bool) -> Result<usize, SocketError> {
        self.socket.waits = waits;
        let unsent = &self.out[self.sent..];
        let count = match &mut self.session {
            None if unsent.is_empty() => 0,
            None => self.socket.write(unsent)?,
            Some(session) => session.send(&mut self.socket, unsent)?,
        };
        self.sent += count;
        Ok(count)
    }

    /// Sends all bytes, however long that takes up to `timeout`: for a thread that stays with its connection.
    pub(super) fn flush_within(&mut self, timeout: Duration) -> Result<(), SocketError> {
        let end = deadline(timeout);
        while self.has_unsent() {
            match self.flush(true) {
                Ok(_) | Err(SocketError::WouldBlock) if Instant::now() < end || !self.has_unsent() => {}
                Ok(_) => return Err(SocketError::WouldBlock),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Ends the server's side of the connection. The caller then discards what it reads until the client has ended its
    /// own side.
    ///
    /// If the server closed the connection at once, the kernel would answer bytes that are still on their way with a
    /// reset, and the client's kernel could then discard the last reply.
    pub(super) fn end(&mut self) -> io::Result<()> {
        self.close_session();
        (self.start, self.end) = (0, 0);
        self.socket.stream.shutdown(Shutdown::Write)
    }

    /// Discards all bytes that have arrived.
    pub(super) fn discard(&mut self) {
        (self.start, self.end) = (0, 0);
    }

    /// Sends a `close_notify`, if there is a TLS session, so that the client knows that the session was not cut off.
    fn close_session(&mut self) {
        if let Some(mut session) = self.session.take() {
            self.socket.waits = false;
            session.end(&mut self.socket);
        }
    }
}

impl Drop for BufferedSocket {
    fn drop(&mut self) {
        self.close_session();
    }
}

/// A socket that waits for [`INLINE_WAIT`] or not at all, as its owner says before each operation.
pub(super) struct Socket {
    stream: Arc<TcpStream>,
    waits: bool,
    /// Whether the last read has taken all bytes that had come.
    is_drained: bool,
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Only the first read of an operation waits, or else a client that sends byte by byte would hold the thread.
        let waits = mem::take(&mut self.waits);
        // A drained socket is most likely still empty, so a read before the wait would be a wasted system call.
        let read =
            if waits && self.is_drained { Err(ErrorKind::WouldBlock.into()) } else { (&*self.stream).read(buffer) };
        let count = match read {
            Err(error) if waits && error.kind() == ErrorKind::WouldBlock => {
                receive_within(&self.stream, buffer, INLINE_WAIT)?
            }
            read => read?,
        };
        self.is_drained = 0 < count && count < buffer.len();
        Ok(count)
    }
}

impl Write for Socket {
    /// Sends at least one byte, or returns [`ErrorKind::WouldBlock`].
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let timeout = if mem::take(&mut self.waits) { INLINE_WAIT } else { Duration::ZERO };
        match send_within(&self.stream, bytes, timeout)? {
            0 if !bytes.is_empty() => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
