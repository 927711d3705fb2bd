//! HTTP/1.1 between nodes: one write per request, and responses with a `Content-Length`.

use std::io::{self, ErrorKind, Read, Write};

use crate::rpc::client::status_hint;
use crate::rpc::reply_head::{PROCESSING, ReplyHead};

/// The size of a read, in bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// The start of all requests on a connection, up to the value of `Content-Length`.
pub(super) fn request_head(address: &str, authorization: Option<&str>) -> String {
    let authorization = authorization.map(|value| format!("Authorization: {value}\r\n")).unwrap_or_default();
    format!("POST /RPC2 HTTP/1.1\r\nHost: {address}\r\nContent-Type: text/xml\r\n{authorization}Content-Length: ")
}

/// Builds a complete request from the shared head and a body. With `wants_progress`, the peer sends `102 Processing` while
/// the body is arriving.
pub(super) fn request(head: &str, body: &[u8], wants_progress: bool) -> Vec<u8> {
    let preference = if wants_progress { "Prefer: processing\r\n" } else { "" };
    let mut bytes = Vec::with_capacity(head.len() + 16 + preference.len() + body.len());
    bytes.extend_from_slice(head.as_bytes());
    write!(bytes, "{}\r\n{preference}\r\n", body.len()).expect("writing to a Vec cannot fail");
    bytes.extend_from_slice(body);
    bytes
}

/// Why no response was received.
#[derive(Debug)]
pub(super) enum ReadError {
    /// The connection ended before the first byte of the response.
    Closed(io::Error),
    /// The request timed out, or the connection ended within the response.
    Broken(io::Error),
    /// The response is malformed, or its status is not 200.
    Garbled(String),
}

/// Reads consecutive responses from a connection.
pub(super) struct ResponseReader {
    bytes: Vec<u8>,
    chunk: Box<[u8]>,
}

pub(super) struct Response {
    pub(super) body: Vec<u8>,
    /// Whether the server closes the connection after this response.
    pub(super) is_last: bool,
}

impl ResponseReader {
    pub(super) fn new() -> Self {
        Self { bytes: Vec::new(), chunk: vec![0; CHUNK_BYTES].into() }
    }

    /// Waits for the next response, and skips interim ones. Calls `check_timeout` with `true` whenever bytes have
    /// arrived without completing the response, and with `false` every 500 ms without any. An error from
    /// `check_timeout` ends the wait.
    pub(super) fn next(
        &mut self,
        mut stream: impl Read,
        check_timeout: impl Fn(bool) -> io::Result<()>,
    ) -> Result<Response, ReadError> {
        let (mut head, mut has_progress) = (None, false);
        loop {
            if head.is_none() {
                head = ReplyHead::parse(&self.bytes).map_err(ReadError::Garbled)?;
            }
            if let Some(ReplyHead { bytes, body_bytes, status, closes }) = head {
                if status == PROCESSING {
                    self.bytes.drain(..bytes);
                    head = None;
                    continue;
                }
                if status != 200 {
                    return Err(ReadError::Garbled(status_hint(status)));
                }
                if self.bytes.len() >= bytes + body_bytes {
                    let body = self.bytes[bytes..bytes + body_bytes].to_vec();
                    self.bytes.drain(..bytes + body_bytes);
                    self.bytes.shrink_to(2 * CHUNK_BYTES);
                    return Ok(Response { body, is_last: closes });
                }
            }
            if has_progress {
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
            has_progress = matches!(read, Ok(1..));
            match read {
                Ok(count) => self.bytes.extend_from_slice(&self.chunk[..count]),
                Err(error) if self.bytes.is_empty() && error.kind() != ErrorKind::TimedOut => {
                    return Err(ReadError::Closed(error));
                }
                Err(error) => return Err(ReadError::Broken(error)),
            }
        }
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
    fn truncated_response_is_reported_as_broken_connection() {
        let all = read_all(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab");
        assert_matches!(&all[..], [Err(ReadError::Broken(_))]);
    }

    #[test]
    fn interim_responses_and_parts_of_a_response_count_as_progress() {
        let interim = "HTTP/1.1 102 Processing\r\n\r\n";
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
            "HTTP/1.1 200 OK\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 16777217\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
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
        let text = String::from_utf8(request(&head, b"<a/>", false)).unwrap();
        let expected = "POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1:8000\r\nContent-Type: text/xml\r\n\
                        Authorization: Basic x\r\nContent-Length: 4\r\n\r\n<a/>";
        assert_eq!(text, expected);
    }
}
