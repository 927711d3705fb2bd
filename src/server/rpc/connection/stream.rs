//! The byte stream to a peer, with or without TLS. Any thread sends without blocking, while the connection's thread reads.
//!
//! A TLS session is locked only to encrypt or decrypt in memory, never while a thread waits for the socket.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use crate::rpc::client::{CONNECT_TIMEOUT, PEER_TIMEOUT};
use crate::rpc::http::{configure_socket, receive_within, send_now, send_within};
use crate::rpc::transport::open;

/// How long a read blocks, so that its caller can check a timeout.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Stream {
    socket: TcpStream,
    session: Option<Mutex<ClientConnection>>,
    /// The `Host` of requests. Without TLS it is the IP address, because a node that is being added does not know yet by which
    /// name the members call it. With TLS, its certificate has that name.
    pub(super) host: String,
}

impl Stream {
    /// Connects to the first address that accepts.
    pub(super) fn connect(addresses: &[SocketAddr]) -> io::Result<Self> {
        let mut last = ErrorKind::NotFound.into();
        for address in addresses {
            match open(address, CONNECT_TIMEOUT) {
                Ok(socket) => {
                    return configure_socket(&socket).map(|()| Self {
                        socket,
                        session: None,
                        host: address.to_string(),
                    });
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Makes the TLS handshake with the peer whose member address is `address`.
    pub(super) fn start_tls(
        self,
        config: &Arc<ClientConfig>,
        address: &str,
        is_cancelled: impl Fn() -> bool,
    ) -> io::Result<Self> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut session = ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
        // One request is encrypted at a time, as a whole.
        session.set_buffer_limit(None);
        let (mut socket, began) = (Blocking(&self.socket), Instant::now());
        loop {
            socket.write_all(&encrypt(&mut session, &[])?)?;
            if !session.is_handshaking() {
                return Ok(Self { session: Some(Mutex::new(session)), host: address.to_owned(), ..self });
            }
            if began.elapsed() > PEER_TIMEOUT || is_cancelled() {
                return Err(io::Error::new(ErrorKind::TimedOut, "the TLS handshake timed out"));
            }
            match session.read_tls(&mut socket) {
                Ok(0) => return Err(io::Error::other("the connection was closed during the TLS handshake")),
                Ok(_) => _ = session.process_new_packets().map_err(io::Error::other)?,
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Sends a request. A failure shuts the stream down, so that the reader notices it.
    pub(super) fn send(self: &Arc<Self>, bytes: Vec<u8>) {
        if self.try_send(bytes).is_err() {
            self.shut_down();
        }
    }

    /// A new thread sends what the socket does not take at once.
    fn try_send(self: &Arc<Self>, mut bytes: Vec<u8>) -> io::Result<()> {
        if let Some(session) = &self.session {
            bytes = encrypt(&mut session.lock(), &bytes)?;
        }
        let sent = send_now(&self.socket, &bytes)?;
        if sent < bytes.len() {
            let stream = Arc::clone(self);
            let rest = move || Blocking(&stream.socket).write_all(&bytes[sent..]).map_err(|_| stream.shut_down());
            thread::Builder::new().name("peer-send".to_owned()).spawn(rest)?;
        }
        Ok(())
    }

    pub(super) const fn reader(&self) -> Reader<'_> {
        Reader { stream: self, plaintext: VecDeque::new(), has_ended: false }
    }

    pub(super) fn shut_down(&self) {
        _ = self.socket.shutdown(Shutdown::Both);
    }
}

/// The records for `plaintext`, after those that the session itself has to send.
fn encrypt(session: &mut ClientConnection, plaintext: &[u8]) -> io::Result<Vec<u8>> {
    session.writer().write_all(plaintext)?;
    let mut records = Vec::new();
    while session.wants_write() {
        session.write_tls(&mut records)?;
    }
    Ok(records)
}

/// Reads plaintext. It returns [`ErrorKind::WouldBlock`] after [`READ_TIMEOUT`], and after an incomplete TLS record.
pub(super) struct Reader<'a> {
    stream: &'a Stream,
    plaintext: VecDeque<u8>,
    has_ended: bool,
}

impl Reader<'_> {
    fn decrypt(&mut self, session: &mut ClientConnection, mut records: &[u8]) -> io::Result<()> {
        self.has_ended = records.is_empty();
        while !records.is_empty() && !self.has_ended {
            session.read_tls(&mut records)?;
            let state = session.process_new_packets().map_err(io::Error::other)?;
            io::copy(&mut session.reader().take(state.plaintext_bytes_to_read() as u64), &mut self.plaintext)?;
            self.has_ended = state.peer_has_closed();
        }
        Ok(())
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.plaintext.is_empty() && !self.has_ended {
            let count = Blocking(&self.stream.socket).read(buffer)?;
            let Some(session) = &self.stream.session else { return Ok(count) };
            self.decrypt(&mut session.lock(), &buffer[..count])?;
        }
        match self.plaintext.read(buffer)? {
            0 if !self.has_ended => Err(ErrorKind::WouldBlock.into()),
            count => Ok(count),
        }
    }
}

/// Blocking I/O on a non-blocking socket. A read times out after [`READ_TIMEOUT`], a write after [`PEER_TIMEOUT`].
struct Blocking<'a>(&'a TcpStream);

impl Read for Blocking<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        receive_within(self.0, buffer, READ_TIMEOUT)
    }
}

impl Write for Blocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        send_within(self.0, bytes, PEER_TIMEOUT)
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
        let stream = Arc::new(Stream::connect(&[listener.local_addr().unwrap()]).unwrap());
        // More than the buffers of both ends hold.
        const BYTES: usize = 64 << 20;
        stream.send(vec![0; BYTES]);
        drop(stream);
        let (mut peer, _) = listener.accept().unwrap();
        assert_eq!(io::copy(&mut peer, &mut io::sink()).unwrap(), BYTES as u64);
    }
}
