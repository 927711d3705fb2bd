//! A plain transport for ureq, over TCP or a Unix socket, with fewer system calls than ureq's own.
//!
//! ureq's own transport makes three system calls before each call to check that a pooled connection is still open. It
//! sets the socket's timeouts again in each phase, because the remaining time has changed by microseconds, and it
//! writes head and body separately. On one machine that was most of the cost of a call. This transport checks a
//! connection with one system call, rounds timeouts to coarse steps, and sends a request in one write, when ureq first
//! waits for the response.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{RecvFlags, recv};
use ureq::Error;
use ureq::unversioned::transport::{Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport};

/// Timeouts are rounded up to multiples of this.
const STEP: Duration = Duration::from_millis(250);
/// A request is buffered up to this size, in bytes, before it is sent.
const MAX_PENDING: usize = 256 << 10;

/// The first byte of a TLS alert, which a TLS server sends to a plaintext client.
const TLS_ALERT: u8 = 21;

/// Opens [`Plain`] connections.
#[derive(Debug)]
pub(crate) struct PlainConnector;

impl Connector for PlainConnector {
    type Out = Plain;

    fn connect(&self, details: &ConnectionDetails<'_>, _: Option<()>) -> Result<Option<Plain>, Error> {
        let timeout = round_up(details.timeout).unwrap_or(Duration::from_secs(1));
        let mut last = Error::HostNotFound;
        for address in &details.addrs {
            match open(address, timeout) {
                Ok(stream) => return Ok(Some(Plain::new(stream, details))),
                Err(error) if error.kind() == ErrorKind::TimedOut => last = Error::Timeout(details.timeout.reason),
                Err(error) => last = error.into(),
            }
        }
        Err(last)
    }
}

/// Opens [`Plain`] connections to a Unix socket.
#[derive(Debug)]
pub(crate) struct SocketConnector(pub(crate) PathBuf);

impl Connector for SocketConnector {
    type Out = Plain;

    fn connect(&self, details: &ConnectionDetails<'_>, _: Option<()>) -> Result<Option<Plain>, Error> {
        Ok(Some(Plain::new(open_socket(&self.0)?, details)))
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

/// One connection.
#[derive(Debug)]
pub(crate) struct Plain {
    stream: TcpStream,
    buffers: LazyBuffers,
    /// The buffered request bytes.
    pending: Vec<u8>,
    /// Whether any byte of the current response has arrived.
    has_response: bool,
    read_timeout: Option<Duration>,
    write_timeout: Option<Duration>,
}

impl Plain {
    fn new(stream: TcpStream, details: &ConnectionDetails<'_>) -> Self {
        let buffers = LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        Self { stream, buffers, pending: Vec::new(), has_response: false, read_timeout: None, write_timeout: None }
    }

    fn send(&mut self, timeout: NextTimeout) -> Result<(), Error> {
        let wanted = round_up(timeout);
        if wanted != self.write_timeout {
            self.stream.set_write_timeout(wanted)?;
            self.write_timeout = wanted;
        }
        let sent = self.stream.write_all(&self.pending);
        self.pending.clear();
        sent.map_err(|error| timeout_or(error, timeout))
    }
}

impl Transport for Plain {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let Self { pending, buffers, .. } = self;
        pending.extend_from_slice(&buffers.output()[..amount]);
        self.has_response = false;
        if self.pending.len() > MAX_PENDING { self.send(timeout) } else { Ok(()) }
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        if !self.pending.is_empty() {
            self.send(timeout)?;
        }
        let wanted = round_up(timeout);
        if wanted != self.read_timeout {
            self.stream.set_read_timeout(wanted)?;
            self.read_timeout = wanted;
        }
        let count = loop {
            match self.stream.read(self.buffers.input_append_buf()) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(timeout_or(error, timeout)),
                Ok(count) => break count,
            }
        };
        if count == 0 && !self.has_response {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed without a response").into());
        }
        if !self.has_response && self.buffers.input_append_buf().first() == Some(&TLS_ALERT) {
            return Err(Error::Tls("the server requires TLS"));
        }
        self.has_response |= count > 0;
        self.buffers.input_appended(count);
        Ok(count > 0)
    }

    /// Checks with a non-blocking peek whether a pooled connection is still usable. Between calls a healthy connection
    /// has nothing to read.
    fn is_open(&mut self) -> bool {
        let peeked = recv(&self.stream, &mut [0_u8][..], RecvFlags::PEEK | RecvFlags::DONTWAIT);
        matches!(peeked, Err(Errno::AGAIN))
    }
}

/// The remaining time, rounded up; `None` for no timeout.
fn round_up(timeout: NextTimeout) -> Option<Duration> {
    let left: Duration = *timeout.not_zero()?;
    let steps = u32::try_from(left.as_millis().div_ceil(STEP.as_millis())).ok()?;
    Some(STEP * steps.max(1))
}

fn timeout_or(error: io::Error, timeout: NextTimeout) -> Error {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => Error::Timeout(timeout.reason),
        _ => error.into(),
    }
}
