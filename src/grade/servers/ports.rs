//! Port reservations that last while a server is down.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;

use socket2::{Domain, Socket, Type};

use super::Stop;

/// The ports to reserve from. They are below the system's ephemeral port range.
const PORTS: Range<u16> = 10_240..20_000;

/// A TCP port reserved against other graders. The UDP port of the same number is the lock: it works across processes,
/// does not affect the server, and is released when its holder exits.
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
        let free = locked.find(|port| is_free(port.address()).unwrap_or(false));
        free.ok_or_else(|| Stop::Setup(format!("no free port between {} and {}", PORTS.start, PORTS.end)))
    }

    pub(super) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }
}

/// Whether even a server without `SO_REUSEADDR` can bind the address, which a connection in `TIME_WAIT` prevents.
fn is_free(address: SocketAddr) -> io::Result<bool> {
    let probe = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    let is_free = probe.bind(&address.into()).is_ok();
    // A child process that another thread is spawning inherits the probe socket until its `exec`. To avoid blocking the
    // port meanwhile, the probe never listens and sets `SO_REUSEADDR`. On Linux, a server that also sets this option
    // can then bind the port.
    probe.set_reuse_address(true)?;
    Ok(is_free)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_port_with_a_closed_connection_is_not_free() {
        let reserved = Reservation::any().ok().unwrap();
        let listener = TcpListener::bind(reserved.address()).unwrap();
        assert!(!is_free(reserved.address()).unwrap());
        let client = TcpStream::connect(reserved.address()).unwrap();
        // The side that closes first keeps the connection in `TIME_WAIT`.
        drop((listener.accept().unwrap(), client, listener));
        assert!(!is_free(reserved.address()).unwrap());
    }
}
