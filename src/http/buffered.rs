//! A socket with read and write buffers, independent of HTTP. Each read or write has a timeout, which may be zero.

use std::cell::Cell;
use std::io::{self, ErrorKind, Read};
use std::mem;
use std::net::{Shutdown, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::session::Session;
use super::socket::{INLINE_WAIT, is_readable, receive_within, send_now, send_within};
use super::tls::client_name;

/// The size of a read buffer, in bytes. Most calls fit into it.
const BUFFER_BYTES: usize = 4 << 10;
/// A connection frees an output buffer above this size between calls, in bytes.
const MAX_IDLE_BUFFER_BYTES: usize = 16 << 10;
/// The longest timeout: adding a larger `Duration` to an `Instant` may overflow.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

thread_local! {
    /// The read buffer of the last connection that this thread has parked. Reusing it for the next connection saves an
    /// allocation that is too large for the allocator's thread cache.
    static SPARE_BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// The moment `timeout` from now.
pub(super) fn deadline(timeout: Duration) -> Instant {
    after(Instant::now(), timeout)
}

/// The moment `timeout` after `start`.
pub(super) fn after(start: Instant, timeout: Duration) -> Instant {
    start + timeout.min(MAX_TIMEOUT)
}

/// The failure of a read or a write.
#[derive(Debug, thiserror::Error)]
pub(super) enum SocketError {
    /// The client has closed its side of the connection.
    #[error("connection closed by peer")]
    Closed,
    /// No input is available, or the send buffer is full.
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

/// A socket, with or without TLS, and its input and output buffers.
pub(super) struct BufferedSocket {
    socket: Socket,
    session: Option<Arc<Session>>,
    /// The read buffer, fully initialised. `buffer[start..end]` holds the unconsumed input. An idle connection frees
    /// the buffer while it is parked.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The bytes to send, already encrypted, of which the first `sent` are sent.
    out: Vec<u8>,
    sent: usize,
}

impl BufferedSocket {
    /// Wraps a new, non-blocking socket.
    pub(super) const fn new(stream: Arc<TcpStream>, session: Option<Arc<Session>>) -> Self {
        let socket = Socket { stream, is_drained: false };
        Self { socket, session, buffer: Vec::new(), start: 0, end: 0, out: Vec::new(), sent: 0 }
    }

    /// Continues the TLS handshake. Once it is complete, returns the name in the client's certificate.
    pub(super) fn handshake(&mut self) -> Result<Option<Arc<str>>, SocketError> {
        let Some(session) = self.session.clone() else { return Ok(None) };
        loop {
            self.queue_raw(session.encrypt(&[]));
            while self.has_unsent() {
                self.flush(Duration::ZERO)?;
            }
            if !session.is_handshaking() {
                return Ok(session.peer_certificate().and_then(|certificate| client_name(&certificate)));
            }
            if session.is_readable() {
                return Err(SocketError::Closed);
            }
            session.receive(|records| self.socket.read(records, Duration::ZERO), &mut [])?;
        }
    }

    pub(super) const fn stream(&self) -> &Arc<TcpStream> {
        &self.socket.stream
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.socket.stream.as_raw_fd()
    }

    /// The received bytes that are not consumed yet.
    pub(super) fn unread(&self) -> &[u8] {
        &self.buffer[self.start..self.end]
    }

    /// Whether a read would return without blocking, either with data or with end of file.
    pub(super) fn has_more(&self) -> bool {
        self.has_buffered_input() || is_readable(&self.socket.stream)
    }

    /// Whether input is buffered here or in the TLS session, where polling the socket does not detect it.
    pub(super) fn has_buffered_input(&self) -> bool {
        !self.unread().is_empty() || self.session.as_ref().is_some_and(|session| session.is_readable())
    }

    /// Whether all received bytes are consumed, so that further input causes a poller event.
    pub(super) fn is_drained(&self) -> bool {
        self.socket.is_drained && !self.has_buffered_input()
    }

    /// Records that the poller has seen an event, so that the socket may hold bytes.
    pub(super) const fn set_readable(&mut self) {
        self.socket.is_drained = false;
    }

    /// Consumes the first `count` bytes of [`BufferedSocket::unread`].
    pub(super) fn consume(&mut self, count: usize) {
        debug_assert!(count <= self.end - self.start);
        self.start += count;
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        }
    }

    /// Frees the buffers that a large call has grown.
    pub(super) fn shrink(&mut self) {
        if self.buffer.len() > BUFFER_BYTES && self.start == self.end {
            self.buffer = Vec::new();
        }
        if self.out.capacity() > MAX_IDLE_BUFFER_BYTES && !self.has_unsent() {
            (self.out, self.sent) = (Vec::new(), 0);
        }
    }

    /// Frees the empty buffers, before the connection is parked.
    pub(super) fn free(&mut self) {
        if self.start == self.end {
            let buffer = mem::take(&mut self.buffer);
            if buffer.len() == BUFFER_BYTES {
                SPARE_BUFFER.set(buffer);
            }
        }
        if !self.has_unsent() {
            (self.out, self.sent) = (Vec::new(), 0);
        }
    }

    /// Reads at least one more byte, and returns the number of bytes read. Waits up to `timeout` if nothing has
    /// arrived. The buffer doubles when it is full of unconsumed bytes, so a caller that consumes nothing must enforce
    /// its own size limit.
    pub(super) fn fill(&mut self, mut timeout: Duration) -> Result<usize, SocketError> {
        if self.buffer.is_empty() {
            self.buffer = SPARE_BUFFER.take();
        }
        if self.end == self.buffer.len() {
            self.buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        if self.end == self.buffer.len() {
            self.buffer.resize((self.buffer.len() * 2).max(BUFFER_BYTES), 0);
        }
        let spare = &mut self.buffer[self.end..];
        // Only the first read waits. Otherwise a client that sends a TLS record byte by byte could occupy this thread
        // for a long time.
        let mut read = |buffer: &mut [u8]| self.socket.read(buffer, mem::take(&mut timeout));
        let count = match &self.session {
            None => read(spare)?,
            Some(session) => session.read(read, spare)?,
        };
        if count == 0 {
            return Err(SocketError::Closed);
        }
        self.end += count;
        Ok(count)
    }

    /// Queues the plaintext that `print` appends.
    pub(super) fn queue(&mut self, print: impl FnOnce(&mut Vec<u8>)) {
        let Some(session) = &self.session else { return print(&mut self.out) };
        let mut plaintext = Vec::new();
        print(&mut plaintext);
        self.queue_raw(session.encrypt(&plaintext));
    }

    /// Queues bytes that need no further encryption.
    pub(super) fn queue_raw(&mut self, bytes: Vec<u8>) {
        if self.out.is_empty() { self.out = bytes } else { self.out.extend(bytes) }
    }

    /// Whether bytes remain to be sent.
    pub(super) const fn has_unsent(&self) -> bool {
        !self.out.is_empty()
    }

    /// The memory of the output buffer, in bytes.
    pub(super) const fn output_capacity(&self) -> usize {
        self.out.capacity()
    }

    /// Sends at least one of the queued bytes within `timeout`, and returns their number.
    pub(super) fn flush(&mut self, timeout: Duration) -> Result<usize, SocketError> {
        let count = send_within(&self.socket.stream, &self.out[self.sent..], timeout)?;
        self.sent += count;
        if self.sent == self.out.len() {
            self.out.clear();
            self.sent = 0;
        } else if count == 0 {
            return Err(SocketError::WouldBlock);
        }
        Ok(count)
    }

    /// Sends all queued bytes, blocking for up to `timeout`. For a thread that is dedicated to its connection.
    pub(super) fn flush_within(&mut self, timeout: Duration) -> Result<(), SocketError> {
        let end = deadline(timeout);
        while self.has_unsent() {
            match self.flush(INLINE_WAIT) {
                Ok(_) | Err(SocketError::WouldBlock) if Instant::now() < end || !self.has_unsent() => {}
                Ok(_) => return Err(SocketError::WouldBlock),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Half-closes the connection. The caller then discards input until the client has closed its own side.
    ///
    /// After a full close the kernel would respond to bytes still in flight with a reset, and the client's kernel could
    /// then discard the last reply.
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
        if let Some(session) = self.session.take()
            && !self.has_unsent()
            && let Err(error) = send_now(&self.socket.stream, &session.close())
        {
            log::debug!("http: cannot send the TLS close_notify: {error}");
        }
    }
}

impl Drop for BufferedSocket {
    fn drop(&mut self) {
        self.close_session();
    }
}

/// The reading side of a non-blocking socket.
struct Socket {
    stream: Arc<TcpStream>,
    /// Whether the last read emptied the socket's receive buffer.
    is_drained: bool,
}

impl Socket {
    fn read(&mut self, buffer: &mut [u8], timeout: Duration) -> io::Result<usize> {
        let waits = !timeout.is_zero();
        // If the last read emptied the socket, it is probably still empty. In that case wait before reading, to save a
        // system call.
        let read =
            if waits && self.is_drained { Err(ErrorKind::WouldBlock.into()) } else { (&*self.stream).read(buffer) };
        let count = match read {
            Err(error) if waits && error.kind() == ErrorKind::WouldBlock => {
                receive_within(&self.stream, buffer, timeout)?
            }
            read => read?,
        };
        self.is_drained = 0 < count && count < buffer.len();
        Ok(count)
    }
}
