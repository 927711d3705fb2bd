//! The listening socket: a TCP port or a Unix socket.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixListener;

use super::{BACKLOG, socket};

/// The loopback address that is reported for clients of a Unix socket.
const LOCAL: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// A socket that accepts connections.
#[derive(Debug)]
pub enum Listener {
    /// A port.
    Tcp(TcpListener),
    /// A Unix socket.
    Unix(UnixListener),
}

impl From<TcpListener> for Listener {
    fn from(listener: TcpListener) -> Self {
        Self::Tcp(listener)
    }
}

impl From<UnixListener> for Listener {
    fn from(listener: UnixListener) -> Self {
        Self::Unix(listener)
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(listener) => listener.as_fd(),
            Self::Unix(listener) => listener.as_fd(),
        }
    }
}

impl Listener {
    /// Prepares the listener for the accept thread.
    pub(super) fn prepare(&self) -> io::Result<()> {
        match self {
            Self::Tcp(listener) => listener.set_nonblocking(true)?,
            Self::Unix(listener) => listener.set_nonblocking(true)?,
        }
        Ok(rustix::net::listen(self, BACKLOG)?)
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Unix(_) => Ok(LOCAL),
        }
    }

    /// Accepts a connection.
    pub(super) fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Self::Tcp(listener) => listener.accept(),
            // Reads, writes, shutdown and polling are the same for both kinds of stream, so `TcpStream` serves for
            // both; only `configure` distinguishes them.
            Self::Unix(listener) => listener.accept().map(|(stream, _)| (OwnedFd::from(stream).into(), LOCAL)),
        }
    }

    /// Sets the options of an accepted socket.
    pub(super) fn configure(&self, stream: &TcpStream) -> io::Result<()> {
        socket::configure(stream)?;
        match self {
            // Disable Nagle's algorithm. Otherwise a reply in two segments waits 40 ms for the client's delayed
            // acknowledgement.
            Self::Tcp(_) => stream.set_nodelay(true),
            Self::Unix(_) => Ok(()),
        }
    }
}
