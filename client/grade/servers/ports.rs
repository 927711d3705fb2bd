//! Port reservations that last while a server is down.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::ops::Range;

use super::Stop;

/// Below the ports that the system gives to outgoing connections.
const PORTS: Range<u16> = 10_240..20_000;

/// A TCP port that no other grader takes. The UDP port of the same number is the lock: it works across processes,
/// does not hinder the server, and ends with its holder.
pub(super) struct Reservation {
    port: u16,
    _lock: UdpSocket,
}

impl Reservation {
    fn of(port: u16) -> io::Result<Self> {
        Ok(Self { port, _lock: UdpSocket::bind((Ipv4Addr::LOCALHOST, port))? })
    }

    pub(super) fn any() -> Result<Self, Stop> {
        let first = getrandom::u32().unwrap_or_default() as usize % PORTS.len();
        let mut locked = PORTS.cycle().skip(first).take(PORTS.len()).filter_map(|port| Self::of(port).ok());
        // Listening as a test would be wrong: a process that another thread starts just then inherits the socket.
        let free = locked.find(|port| TcpStream::connect(port.address()).is_err());
        free.ok_or_else(|| Stop::Setup(format!("no free port between {} and {}", PORTS.start, PORTS.end)))
    }

    pub(super) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }
}
