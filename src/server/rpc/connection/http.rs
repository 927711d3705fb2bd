//! HTTP/1.1 between nodes: requests with a `Content-Length`, and responses as any proxy may frame them.

use std::io::{self, ErrorKind, Read, Write};

use crate::rpc::client::status_hint;
use crate::rpc::http::ChunkedBody;
use crate::rpc::pieces::{self, Piece};
use crate::rpc::reply_head::{Framing, MAX_REPLY_BYTES, ReplyHead};

/// The size of a read, in bytes.
const CHUNK_BYTES: usize = 64 << 10;
pub(super) const TOO_LARGE: u16 = 413;

/// The start of all requests on a connection, up to the value of `Content-Length`.
pub(super) fn request_head(address: &str, authorization: Option<&str>) -> String {
    let authorization = authorization.map(|value| format!("Authorization: {value}\r\n")).unwrap_or_default();
    format!("POST /RPC2 HTTP/1.1\r\nHost: {address}\r\nContent-Type: text/xml\r\n{authorization}Content-Length: ")
}

/// Appends a complete request, made of the shared head and a body.
pub(super) fn write_request(head: &str, piece: Option<Piece>, body: &[u8], out: &mut Vec<u8>) {
    out.reserve(head.len() + 16 + body.len());
    out.extend_from_slice(head.as_bytes());
    let written = match piece {
        Some(piece) => write!(out, "{}\r\n{}: {piece}\r\n\r\n", body.len(), pieces::HEADER),
        None => write!(out, "{}\r\n\r\n", body.len()),
    };
    written.expect("writing to a Vec cannot fail");
    out.extend_from_slice(body);
}

/// Why no response was received.
#[derive(Debug)]
pub(super) enum ReadError {
    /// The connection ended before the first byte of the response.
    Closed(io::Error),
    /// The request timed out, or the connection ended within the response.
    Broken(io::Error),
    /// A proxy has refused the request because of its size.
    TooLarge,
    /// The response is malformed, or has another status of failure.
    Garbled(String),
}

/// Reads consecutive responses from a connection.
pub(super) struct ResponseReader {
    bytes: Vec<u8>,
    chunk: Box<[u8]>,
    /// Whether any byte of the current response has arrived.
    has_begun: bool,
    /// Whether the last read has returned bytes of the current response.
    has_progress: bool,
}

pub(super) struct Response {
    pub(super) body: Vec<u8>,
    /// Whether the response only confirms a piece.
    pub(super) is_for_piece: bool,
    /// Whether the server closes the connection after this response.
    pub(super) is_last: bool,
}

impl ResponseReader {
    pub(super) fn new() -> Self {
        Self { bytes: Vec::new(), chunk: vec![0; CHUNK_BYTES].into(), has_begun: false, has_progress: false }
    }

    /// Waits for the next response, and skips interim ones. Calls `check_timeout` with `true` whenever bytes have
    /// arrived without completing the response, and with `false` every 500 ms without any. An error from
    /// `check_timeout` ends the wait.
    pub(super) fn next(
        &mut self,
        mut stream: impl Read,
        check_timeout: impl Fn(bool) -> io::Result<()>,
    ) -> Result<Response, ReadError> {
        (self.has_begun, self.has_progress) = (!self.bytes.is_empty(), false);
        let head = loop {
            match ReplyHead::parse(&self.bytes).map_err(ReadError::Garbled)? {
                Some(head) => {
                    self.bytes.drain(..head.bytes);
                    if head.status >= 200 {
                        break head;
                    }
                }
                None => self.read(&mut stream, &check_timeout)?,
            }
        };
        match head.status {
            200 | pieces::ACCEPTED => {}
            TOO_LARGE => return Err(ReadError::TooLarge),
            status => return Err(ReadError::Garbled(status_hint(status))),
        }
        let body = self.read_body(head.framing, &mut stream, &check_timeout)?;
        self.bytes.shrink_to(2 * CHUNK_BYTES);
        Ok(Response { body, is_for_piece: head.status == pieces::ACCEPTED, is_last: head.closes })
    }

    fn read_body(
        &mut self,
        framing: Framing,
        stream: &mut impl Read,
        check_timeout: &impl Fn(bool) -> io::Result<()>,
    ) -> Result<Vec<u8>, ReadError> {
        match framing {
            Framing::Length(length) => {
                while self.bytes.len() < length {
                    self.read(stream, check_timeout)?;
                }
                Ok(self.bytes.drain(..length).collect())
            }
            Framing::Chunked => {
                let (mut chunks, mut body) = (ChunkedBody::new(MAX_REPLY_BYTES), Vec::new());
                while !chunks.decode(&mut self.bytes, &mut body).map_err(|why| ReadError::Garbled(why.to_owned()))? {
                    self.read(stream, check_timeout)?;
                }
                Ok(body)
            }
            // A truncated body fails later, because it is not a complete XML document.
            Framing::UntilClose => {
                while self.bytes.len() <= MAX_REPLY_BYTES {
                    match self.read(stream, check_timeout) {
                        Err(ReadError::Broken(error)) if error.kind() == ErrorKind::UnexpectedEof => {
                            return Ok(std::mem::take(&mut self.bytes));
                        }
                        read => read?,
                    }
                }
                Err(ReadError::Garbled("the response is too long".to_owned()))
            }
        }
    }

    /// Reads the stream once, because the response is incomplete.
    fn read(
        &mut self,
        stream: &mut impl Read,
        check_timeout: &impl Fn(bool) -> io::Result<()>,
    ) -> Result<(), ReadError> {
        if self.has_progress {
            check_timeout(true).map_err(ReadError::Broken)?;
        }
        let read = match stream.read(&mut self.chunk) {
            Ok(0) => Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed")),
            Err(error) if error.kind() == ErrorKind::Interrupted => Ok(0),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                check_timeout(false).map(|()| 0)
            }
            read => read,
        };
        self.has_progress = matches!(read, Ok(1..));
        self.has_begun |= self.has_progress;
        match read {
            Ok(count) => self.bytes.extend_from_slice(&self.chunk[..count]),
            Err(error) if !self.has_begun && error.kind() != ErrorKind::TimedOut => {
                return Err(ReadError::Closed(error));
            }
            Err(error) => return Err(ReadError::Broken(error)),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {

    use std::assert_matches;

    use super::*;

    fn read_all(mut bytes: &[u8]) -> Vec<Result<(Vec<u8>, bool), ReadError>> {
        let mut reader = ResponseReader::new();
        let mut all = Vec::new();
        loop {
            // Feed the reader one byte at a time, because the network may split a response at any point.
            let next = reader.next(OneByOne(&mut bytes), |_| Ok(()));
            let is_last = next.is_err();
            all.push(next.map(|response| (response.body, response.is_last)));
            if is_last {
                return all;
            }
        }
    }

    struct OneByOne<'a, 'b>(&'a mut &'b [u8]);

    impl Read for OneByOne<'_, '_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    #[test]
    fn consecutive_responses_are_read_bytewise() {
        let one = b"HTTP/1.1 200 OK\r\nServer: x\r\ncontent-length: 3\r\n\r\nabc";
        let two = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
        let all = read_all(&[one.as_slice(), two].concat());
        assert_matches!(&all[0], Ok((body, false)) if body == b"abc", "{all:?}");
        assert_matches!(&all[1], Ok((body, true)) if body.is_empty(), "{all:?}");
        assert_matches!(&all[2], Err(ReadError::Closed(_)), "{all:?}");
    }

    #[test]
    fn a_body_may_come_in_chunks_or_end_with_the_connection() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n2\r\nbc\r\n0\r\n\r\n";
        let all = read_all(format!("{chunked}HTTP/1.0 200 OK\r\n\r\nrest").as_bytes());
        assert_matches!(&all[..2], [Ok((one, false)), Ok((two, true))] if one == b"abc" && two == b"rest", "{all:?}");
    }

    #[test]
    fn truncated_response_is_reported_as_broken_connection() {
        let all = read_all(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab");
        assert_matches!(&all[..], [Err(ReadError::Broken(_))]);
    }

    #[test]
    fn interim_responses_and_parts_of_a_response_count_as_progress() {
        let interim = "HTTP/1.1 100 Continue\r\n\r\n";
        let text = format!("{interim}{interim}HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc");
        let reports = std::cell::Cell::new(0);
        let check_timeout = |has_progress: bool| {
            reports.set(reports.get() + usize::from(has_progress));
            Ok(())
        };
        let response = ResponseReader::new().next(OneByOne(&mut text.as_bytes()), check_timeout).unwrap();
        assert_eq!((&response.body[..], reports.get()), (&b"abc"[..], text.len() - 1));
    }

    #[test]
    fn malformed_or_non_200_response_is_rejected() {
        for wrong in [
            "SMTP ready\r\n\r\n",
            "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 16777217\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n\r\n",
        ] {
            let all = read_all(wrong.as_bytes());
            assert_matches!(&all[..], [Err(ReadError::Garbled(_))], "{wrong:?}: {all:?}");
        }
        let endless = format!("HTTP/1.1 200 OK\r\nX: {}", "x".repeat(16 << 10));
        assert_matches!(&read_all(endless.as_bytes())[..], [Err(ReadError::Garbled(_))]);
    }

    #[test]
    fn request_has_content_length() {
        let head = request_head("127.0.0.1:8000", Some("Basic x"));
        let mut request = Vec::new();
        write_request(&head, None, b"<a/>", &mut request);
        let text = String::from_utf8(request).unwrap();
        let expected = "POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1:8000\r\nContent-Type: text/xml\r\n\
                        Authorization: Basic x\r\nContent-Length: 4\r\n\r\n<a/>";
        assert_eq!(text, expected);
    }
}
