//! A minimal HTTP client that sends requests byte for byte as they are given, for benchmarks and tests.
//!
//! A benchmark's client shares the cores with the nodes that it measures. So a call takes one write, as few reads as the
//! kernel allows and, without TLS, no allocation. Only the head of the reply is parsed. There is no pool, and
//! nothing is sent twice.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use crate::rpc::client::{Calling, open_socket};
use crate::rpc::http::Session;
use crate::rpc::reply_head::{Framing, MAX_REPLY_BYTES, ReplyHead};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The initial buffer size. The buffer grows for a longer reply, and never shrinks.
const BUFFER_BYTES: usize = 4 << 10;

/// Builds the head of a request, including the final empty line. Each of `headers` has the form `Name: value`. No
/// further headers are added.
pub fn request_head(method: &str, path: &str, headers: &[&str]) -> String {
    let headers: String = headers.iter().flat_map(|&header| [header, "\r\n"]).collect();
    format!("{method} {path} HTTP/1.1\r\n{headers}\r\n")
}

/// A reply, borrowed from its connection's buffer.
#[derive(Debug)]
pub struct RawReply<'a> {
    /// The HTTP status.
    pub status: u16,
    /// The status line, the headers and the empty line.
    pub head: &'a [u8],
    /// The body.
    pub body: &'a [u8],
}

/// A keep-alive connection, with at most one call in flight.
#[derive(Debug)]
pub struct RawConnection {
    stream: TcpStream,
    /// The TLS session.
    session: Option<Box<Session>>,
    buffer: Vec<u8>,
    /// Whether the last reply had `Connection: close`.
    closing: bool,
}

impl RawConnection {
    /// Connects; no read or write will take longer than `timeout`.
    pub fn open(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT.min(timeout))?;
        stream.set_nodelay(true)?;
        Self::from_stream(stream, timeout)
    }

    /// Like [`Self::open`], for a Unix socket.
    pub fn open_socket(path: &Path, timeout: Duration) -> io::Result<Self> {
        Self::from_stream(open_socket(path)?, timeout)
    }

    fn from_stream(stream: TcpStream, timeout: Duration) -> io::Result<Self> {
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self { stream, session: None, buffer: vec![0; BUFFER_BYTES], closing: false })
    }

    /// Makes the TLS handshake with `HOST:PORT`, if these options use TLS.
    pub fn secured(mut self, address: &str, calling: &Calling) -> io::Result<Self> {
        if let Some(config) = calling.tls_config()? {
            self.session = Some(Session::connect(&config, address, &self.stream)?.into());
        }
        Ok(self)
    }

    /// Whether the server closes the connection, so that a further call would get no reply.
    pub const fn is_closing(&self) -> bool {
        self.closing
    }

    /// Sends a whole request. Receive its reply before sending the next.
    ///
    /// Discard the connection after an error here or in [`Self::receive`]: a late reply would be matched to the wrong
    /// call.
    pub fn send(&mut self, request: &[u8]) -> io::Result<()> {
        match &self.session {
            Some(session) => self.stream.write_all(&session.encrypt(request)),
            None => self.stream.write_all(request),
        }
    }

    /// Waits for the whole reply, and returns its body. Any status but 200 is an error.
    pub fn receive(&mut self) -> io::Result<&[u8]> {
        match self.receive_reply()? {
            RawReply { status: 200, body, .. } => Ok(body),
            RawReply { status, body, .. } => {
                Err(io::Error::other(format!("HTTP {status}: {}", String::from_utf8_lossy(body).trim_end())))
            }
        }
    }

    /// Waits for the whole reply, whatever its status.
    pub fn receive_reply(&mut self) -> io::Result<RawReply<'_>> {
        let mut filled = 0;
        let head = loop {
            filled += self.read(filled)?;
            if let Some(head) = ReplyHead::parse(&self.buffer[..filled]).map_err(io::Error::other)? {
                break head;
            }
        };
        let Framing::Length(body_bytes) = head.framing else { return Err(io::Error::other("missing Content-Length")) };
        let end = head.bytes + body_bytes;
        if end > self.buffer.len() {
            self.buffer.resize(end, 0);
        }
        while filled < end {
            filled += self.read(filled)?;
        }
        if filled > end {
            return Err(io::Error::other("received more than one response"));
        }
        self.closing = head.closes;
        Ok(RawReply { status: head.status, head: &self.buffer[..head.bytes], body: &self.buffer[head.bytes..end] })
    }

    /// Returns the underlying socket, so that the caller can read a reply that has no length, such as an event stream.
    pub fn into_stream(self) -> TcpStream {
        self.stream
    }

    /// Reads into the buffer after its first `filled` bytes.
    fn read(&mut self, filled: usize) -> io::Result<usize> {
        if filled == self.buffer.len() {
            if filled >= MAX_REPLY_BYTES {
                return Err(io::Error::other("the response is too long"));
            }
            self.buffer.resize(filled * 2, 0);
        }
        loop {
            let spare = &mut self.buffer[filled..];
            let read = match &self.session {
                Some(session) => session.read(|records| self.stream.read(records), spare),
                None => self.stream.read(spare),
            };
            match read {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                read => return read,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    /// Has a mock server send a reply in the given fragments. Returns the body that the client parsed, and whether the
    /// client saw `Connection: close`.
    fn exchange(parts: &[&[u8]]) -> Result<(Vec<u8>, bool), String> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::scope(|scope| {
            scope.spawn(move || {
                let (mut stream, _) = listener.accept().unwrap();
                stream.set_nodelay(true).unwrap();
                let mut request = [0; 7];
                stream.read_exact(&mut request).unwrap();
                // The client may close before the last part.
                parts.iter().for_each(|part| _ = stream.write_all(part));
            });
            let mut connection = RawConnection::open(address, Duration::from_secs(30)).unwrap();
            let body = connection
                .send(b"request")
                .and_then(|()| connection.receive())
                .map(<[u8]>::to_vec)
                .map_err(|error| error.to_string());
            body.map(|body| (body, connection.is_closing()))
        })
    }

    #[test]
    fn fragmented_reply_is_reassembled() {
        let parts: [&[u8]; 4] = [b"HTTP/1.1 200 OK\r\nContent-", b"Length: 4\r\n", b"\r\nfo", b"ur"];
        assert_eq!(exchange(&parts), Ok((b"four".to_vec(), false)));
    }

    #[test]
    fn the_buffer_grows_for_a_long_head_and_a_long_body() {
        let filler =
            format!("HTTP/1.1 200 OK\r\nX: {}\r\nContent-Length: 100000\r\n\r\n", "y".repeat(2 * BUFFER_BYTES));
        let body = vec![b'z'; 100_000];
        assert_eq!(exchange(&[filler.as_bytes(), &body]), Ok((body, false)));
    }

    #[test]
    fn connection_close_header_is_reported() {
        let reply = b"HTTP/1.1 200 OK\r\nConnection: close\r\ncontent-length: 0\r\n\r\n";
        assert_eq!(exchange(&[reply]), Ok((Vec::new(), true)));
    }

    #[test]
    fn reply_with_status_204_needs_no_content_length() {
        assert_eq!(exchange(&[b"HTTP/1.1 204 No Content\r\n\r\n"]), Err("HTTP 204: ".to_owned()));
    }

    #[test]
    fn failed_or_malformed_reply_is_an_error() {
        let refused = exchange(&[b"HTTP/1.1 503 Busy\r\nContent-Length: 5\r\n\r\nfull\n"]);
        assert_eq!(refused, Err("HTTP 503: full".to_owned()));
        for reply in [
            &b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nfo"[..],
            b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nfour and more",
            b"HTTP/1.1 200 OK\r\n\r\n",
            b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n",
            b"HTTP/1.1 200 OK\r\nContent-Length: 999999999\r\n\r\n",
            b"SSH-2.0-OpenSSH\r\n",
            b"",
        ] {
            assert!(exchange(&[reply]).is_err(), "{}", String::from_utf8_lossy(reply));
        }
    }
}
