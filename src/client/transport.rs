//! ureq's transport, over TCP or a Unix socket, and beneath TLS. It differs from ureq's own in three ways:
//!
//! - It blocks only in `poll`, so the caller can interrupt it. It sets no socket timeout, which fails on macOS once the
//!   peer has closed the connection.
//! - It records whether the request was sent completely. If not, no node can have executed it.
//! - It makes fewer system calls: one to check a pooled connection, and one write for head and body.

use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use scoped_tls_hkt::scoped_thread_local;
use socket2::{SockAddr, Socket, Type};
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, RustlsConnector, Transport,
};

use crate::interrupt::{self, GivenUp};

/// The capacity that a pooled connection keeps for requests, in bytes.
const KEPT_CAPACITY: usize = 256 << 10;
/// The first byte of a TLS alert, which a TLS server sends to a plaintext client.
const TLS_ALERT: u8 = 21;

/// The progress of an exchange.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Handshake,
    Unsent,
    Sent,
}

thread_local!(static PHASE: Cell<Phase> = const { Cell::new(Phase::Unsent) });

/// Runs an exchange, and also returns whether its request was sent completely.
pub(crate) fn tracked<T>(exchange: impl FnOnce() -> T) -> (T, bool) {
    // The callback of a pending call may make a call of its own.
    let outer = PHASE.replace(Phase::Unsent);
    (exchange(), PHASE.replace(outer) == Phase::Sent)
}

scoped_thread_local!(static GATE: for<'a> &'a (dyn Fn() -> bool + 'a));

/// Runs an exchange whose request is sent only if `may_send` agrees, once the connection is open.
pub(crate) fn gated<T>(may_send: &dyn Fn() -> bool, exchange: impl FnOnce() -> T) -> T {
    GATE.set(may_send, exchange)
}

/// Opens connections to a node, with TLS if the URL requires it.
#[derive(Debug, Default)]
pub(crate) struct NodeConnector {
    /// The Unix socket that replaces the URL's host.
    pub(crate) socket: Option<PathBuf>,
    pub(crate) tls: RustlsConnector,
}

impl Connector for NodeConnector {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails<'_>, _: Option<()>) -> Result<Option<Self::Out>, Error> {
        PHASE.set(Phase::Handshake);
        let addresses: Vec<SockAddr> = match &self.socket {
            Some(path) => vec![SockAddr::unix(path)?],
            None => details.addrs.iter().map(|address| (*address).into()).collect(),
        };
        let mut stream = Err(Error::HostNotFound);
        for (index, address) in addresses.iter().enumerate() {
            // An address that drops packets must leave time for the next one, and for the handshake.
            let divisor = if index + 1 < addresses.len() { 2 } else { 1 };
            let timeout = NextTimeout { after: (*details.timeout.after / divisor).into(), ..details.timeout };
            stream = stream.or_else(|_| connect(address, timeout));
        }
        let buffers = LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        let connection = Connection {
            stream: stream?,
            buffers,
            pending: Vec::new(),
            is_tls: details.needs_tls(),
            has_response: false,
        };
        let transport = self.tls.connect(details, Some(connection))?;
        PHASE.set(Phase::Unsent);
        Ok(transport.map(Transport::boxed))
    }
}

/// Opens a non-blocking connection.
fn connect(address: &SockAddr, timeout: NextTimeout) -> Result<TcpStream, Error> {
    let socket = Socket::new(address.domain(), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    if !address.is_unix() {
        socket.set_tcp_nodelay(true)?;
    }
    let (started, stream) = (socket.connect(address), TcpStream::from(socket));
    match started {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::INPROGRESS) => {
            wait_for(&stream, PollFlags::OUT, Instant::now(), timeout)?;
        }
        started => started?,
    }
    stream.take_error()?.map_or(Ok(stream), |error| Err(error.into()))
}

/// Waits until the socket is ready or has failed, for at most `timeout` after `began`.
fn wait_for(stream: &TcpStream, events: PollFlags, began: Instant, timeout: NextTimeout) -> Result<(), Error> {
    loop {
        let wait = timeout.after.saturating_sub(began.elapsed()).min(interrupt::next_wait()?);
        match poll(&mut [PollFd::new(stream, events)], Timespec::try_from(wait).ok().as_ref()) {
            Ok(0) if wait.is_zero() => return Err(Error::Timeout(timeout.reason)),
            Ok(0) | Err(Errno::INTR) => {}
            Ok(_) => return Ok(()),
            Err(error) => return Err(io::Error::from(error).into()),
        }
    }
}

/// Connects to a Unix socket. Reads, writes and timeouts work as for TCP, so the result is a `TcpStream`.
///
/// # Errors
/// There is no such socket, this user may not open it, or no process listens there.
pub fn open_socket(path: &Path) -> io::Result<TcpStream> {
    Ok(OwnedFd::from(UnixStream::connect(path)?).into())
}

/// Opens a TCP connection with Nagle's algorithm disabled.
pub fn open(address: &SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(address, timeout)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

#[derive(Debug)]
struct Connection {
    stream: TcpStream,
    buffers: LazyBuffers,
    /// The request. It is sent when ureq first waits for the response.
    pending: Vec<u8>,
    is_tls: bool,
    /// Whether any byte of the current response has arrived.
    has_response: bool,
}

impl Connection {
    fn send(&mut self, timeout: NextTimeout) -> Result<(), Error> {
        // A request that is already late stays unsent, so that its failure is definite.
        interrupt::next_wait()?;
        if PHASE.get() == Phase::Unsent && GATE.is_set() && !GATE.with(|may_send| may_send()) {
            return Err(io::Error::other(GivenUp).into());
        }
        let (began, mut bytes) = (Instant::now(), std::mem::take(&mut self.pending));
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            match self.stream.write(rest) {
                Ok(count) => rest = &rest[count..],
                Err(error) if is_transient(&error) => wait_for(&self.stream, PollFlags::OUT, began, timeout)?,
                // A server that refuses a request unread responds with the cause, and closes the connection.
                Err(_) if self.stream.peek(&mut [0]).is_ok_and(|count| count > 0) => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
        if PHASE.get() == Phase::Unsent {
            PHASE.set(Phase::Sent);
        }
        bytes.clear();
        bytes.shrink_to(KEPT_CAPACITY);
        self.pending = bytes;
        Ok(())
    }
}

impl Transport for Connection {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.pending.extend_from_slice(&self.buffers.output()[..amount]);
        self.has_response = false;
        if PHASE.get() == Phase::Unsent { Ok(()) } else { self.send(timeout) }
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        let began = Instant::now();
        if !self.pending.is_empty() {
            self.send(timeout)?;
        }
        let count = loop {
            wait_for(&self.stream, PollFlags::IN, began, timeout)?;
            match self.stream.read(self.buffers.input_append_buf()) {
                Err(error) if is_transient(&error) => {}
                read => break read?,
            }
        };
        if count == 0 && !self.has_response {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed without a response").into());
        }
        if !self.is_tls && !self.has_response && self.buffers.input_append_buf().first() == Some(&TLS_ALERT) {
            return Err(Error::Tls("the server requires TLS"));
        }
        self.has_response |= count > 0;
        self.buffers.input_appended(count);
        Ok(count > 0)
    }

    /// Between calls a healthy connection has nothing to read.
    fn is_open(&mut self) -> bool {
        self.stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
