//! The byte stream to a peer, with or without TLS. Any thread sends without blocking, while the connection's thread reads.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{mem, thread};

use rustls::ClientConfig;

use crate::rpc::client::{CONNECT_TIMEOUT, PEER_TIMEOUT};
use crate::rpc::http::{Session, configure_socket, receive_within, send_now, send_within};
use synod_client::transport::open;

/// How long a read blocks, so that its caller can check a timeout.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Stream {
    socket: TcpStream,
    session: Option<Session>,
    /// The value of the `Host` header in requests. With TLS it is the peer's name, which the peer's certificate
    /// contains. Without TLS it is the IP address, because a joining peer does not yet know the name under which the
    /// members address it.
    pub(super) host: String,
}

impl Stream {
    pub(super) fn connect(address: &SocketAddr) -> io::Result<Self> {
        let socket = open(address, CONNECT_TIMEOUT)?;
        configure_socket(&socket)?;
        Ok(Self { socket, session: None, host: address.to_string() })
    }

    /// Makes the TLS handshake with the peer whose member address is `address`.
    pub(super) fn start_tls(
        self,
        config: &Arc<ClientConfig>,
        address: &str,
        is_cancelled: impl Fn() -> bool,
    ) -> io::Result<Self> {
        let deadline = Instant::now() + PEER_TIMEOUT;
        let socket = Blocking { socket: &self.socket, gives_up: &|| Instant::now() > deadline || is_cancelled() };
        Ok(Self { session: Some(Session::connect(config, address, socket)?), host: address.to_owned(), ..self })
    }

    /// Sends a request, and returns whether all of it was written at once. A failure shuts the stream down, so that the
    /// reader notices it.
    pub(super) fn send(self: &Arc<Self>, bytes: Vec<u8>) -> bool {
        self.try_send(bytes).inspect_err(|_| self.shut_down()).unwrap_or(false)
    }

    /// Sends without blocking. A new thread writes any bytes that do not fit into the socket's buffer.
    fn try_send(self: &Arc<Self>, mut bytes: Vec<u8>) -> io::Result<bool> {
        if let Some(session) = &self.session {
            bytes = session.encrypt(&bytes);
        }
        let sent = send_now(&self.socket, &bytes)?;
        let is_sent = sent == bytes.len();
        if !is_sent {
            let stream = Arc::clone(self);
            let rest = move || {
                let mut socket = Blocking { socket: &stream.socket, gives_up: &|| false };
                socket.write_all(&bytes[sent..]).map_err(|_| stream.shut_down())
            };
            thread::Builder::new().name("peer-send".to_owned()).spawn(rest)?;
        }
        Ok(is_sent)
    }

    pub(super) fn shut_down(&self) {
        _ = self.socket.shutdown(Shutdown::Both);
    }
}

impl Read for &Stream {
    /// Reads plaintext. Returns [`ErrorKind::WouldBlock`] after [`READ_TIMEOUT`], and after an incomplete TLS record.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut timeout = READ_TIMEOUT;
        let mut read = |buffer: &mut [u8]| receive_within(&self.socket, buffer, mem::take(&mut timeout));
        match &self.session {
            Some(session) => session.read(read, buffer),
            None => read(buffer),
        }
    }
}

/// Emulates blocking I/O on a non-blocking socket. A read or a write stops waiting when `gives_up` returns `true`, or when
/// the stream is shut down.
struct Blocking<'a> {
    socket: &'a TcpStream,
    gives_up: &'a dyn Fn() -> bool,
}

impl Read for Blocking<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !(self.gives_up)() {
            match receive_within(self.socket, buffer, READ_TIMEOUT) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
        }
        Err(ErrorKind::TimedOut.into())
    }
}

impl Write for Blocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        while !(self.gives_up)() {
            match send_within(self.socket, bytes, READ_TIMEOUT)? {
                0 if !bytes.is_empty() => {}
                sent => return Ok(sent),
            }
        }
        Err(ErrorKind::TimedOut.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_send_to_a_peer_that_does_not_read_returns_and_completes_later() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = Arc::new(Stream::connect(&listener.local_addr().unwrap()).unwrap());
        // This exceeds the combined socket buffers of the sender and the receiver.
        const BYTES: usize = 64 << 20;
        assert!(!stream.send(vec![0; BYTES]));
        drop(stream);
        let (mut peer, _) = listener.accept().unwrap();
        assert_eq!(io::copy(&mut peer, &mut io::sink()).unwrap(), BYTES as u64);
    }
}
