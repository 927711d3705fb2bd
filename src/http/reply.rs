//! Responses from the service, rejections by the server, and their serialisation.
//!
//! This module writes the response head itself. tiny_http's `Response::raw_print` took ten times as long (a tenth of
//! the leader's cost of a write), and its defaults do not fit: it uses chunked encoding for a large body or a client's
//! `TE` header, drops any `Connection` header, and puts a `Content-Length` into a 204, which RFC 9110 (8.6) forbids.

use std::fmt;
use std::io::Write as _;
use std::time::SystemTime;

use httpdate::HttpDate;
use tiny_http::{HTTPVersion, StatusCode};

use super::gzip;
use super::{RefusalForm, Stream};

/// The `Server` header.
const SERVER: &str = concat!("synod/", env!("CARGO_PKG_VERSION"));
/// The methods that the server accepts; it refuses any other with 405.
pub(super) const ALLOW: &str = "GET, HEAD, POST, OPTIONS";
/// How long a refused client should wait when the server is full, in seconds.
const RETRY_AFTER_S: &str = "1";

/// The protocol options of the reply to the current request.
#[derive(Clone, Copy)]
pub(super) struct ReplyOptions {
    /// Whether the request was HTTP/1.0, where keep-alive has to be announced.
    pub(super) is_http10: bool,
    /// Whether the request was a HEAD, so that its reply has no body.
    pub(super) head_only: bool,
    /// Whether the connection stays open after the reply.
    pub(super) keep_alive: bool,
    /// Whether the client accepts compression.
    pub(super) gzip: bool,
}

/// The options of a refusal.
pub(super) const REFUSAL: ReplyOptions =
    ReplyOptions { is_http10: false, head_only: false, keep_alive: false, gzip: false };

impl ReplyOptions {
    /// Whether any thread may write the reply to the socket.
    pub(super) const fn allows_direct_send(self) -> bool {
        self.keep_alive && !self.is_http10 && !self.head_only
    }

    /// The `Connection` header, if there has to be one.
    pub(super) const fn connection(self) -> Option<&'static str> {
        match (self.keep_alive, self.is_http10) {
            (false, _) => Some("close"),
            (true, true) => Some("keep-alive"),
            (true, false) => None,
        }
    }
}

/// The response to one request.
pub struct Reply {
    /// The status code.
    pub status: StatusCode,
    /// The `Content-Type`; empty for none.
    pub content_type: &'static str,
    /// The body, sent with its length. Left out for HEAD, 204 and 304.
    pub body: Vec<u8>,
    /// The headers that the service or [`Self::negotiate_encoding`] has added: names and values.
    headers: Vec<(&'static str, String)>,
    /// The source of the body, if the body has no known length.
    pub(super) stream: Option<Box<dyn Stream>>,
    /// Whether this is only the placeholder for a deferred reply.
    pub(super) is_deferred: bool,
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { status, content_type, body, headers, stream, is_deferred } = self;
        let mut reply = f.debug_struct("Reply");
        reply.field("status", status).field("content_type", content_type).field("body", body);
        reply.field("headers", headers).field("is_stream", &stream.is_some()).field("is_deferred", is_deferred).finish()
    }
}

impl Reply {
    /// 200 with an XML document in UTF-8.
    pub fn xml(body: impl Into<Vec<u8>>) -> Self {
        Self::new(StatusCode(200), "text/xml; charset=utf-8", body)
    }

    /// A plain-text reply.
    pub fn text(status: impl Into<StatusCode>, text: impl Into<String>) -> Self {
        Self::new(status, "text/plain; charset=utf-8", text.into())
    }

    /// A line of plain text: the usual form of a refusal.
    pub fn line(status: u16, text: &str) -> Self {
        Self::text(status, format!("{text}\n"))
    }

    /// A body of any content type.
    pub fn new(status: impl Into<StatusCode>, content_type: &'static str, body: impl Into<Vec<u8>>) -> Self {
        Self {
            status: status.into(),
            content_type,
            body: body.into(),
            headers: Vec::new(),
            stream: None,
            is_deferred: false,
        }
    }

    /// 200 with the chunks of `stream` as the body. The connection ends with it.
    pub fn stream(content_type: &'static str, stream: Box<dyn Stream>) -> Self {
        Self { stream: Some(stream), ..Self::new(200_u16, content_type, "") }
    }

    /// The placeholder that a service returns after it has deferred its reply.
    pub(super) fn deferred() -> Self {
        Self { is_deferred: true, ..Self::new(200_u16, "", "") }
    }

    /// Adds a header. A character that a header cannot hold (control characters, anything beyond ASCII) becomes a `?`,
    /// so that no value can end the line. The headers that the server writes itself are ignored: `Connection`,
    /// `Content-Encoding`, `Content-Length`, `Content-Type` and `Transfer-Encoding`.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &str) -> Self {
        let ours = ["Connection", "Content-Encoding", "Content-Length", "Content-Type", "Transfer-Encoding"];
        let value: String = value.chars().map(|c| if matches!(c, ' '..='~') { c } else { '?' }).collect();
        if !ours.iter().any(|our| our.eq_ignore_ascii_case(name)) {
            self.headers.push((name, value));
        }
        self
    }

    /// The value of the first header of that name that was added.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// Compresses a large body if the client accepts gzip. In either case `Vary` informs caches that the reply depends
    /// on the request's `Accept-Encoding`.
    pub(super) fn negotiate_encoding(&mut self, accepts_gzip: impl FnOnce() -> bool) {
        if self.body.len() <= gzip::WORTHWHILE_BYTES || !self.has_body() {
            return;
        }
        self.headers.push(("Vary", "Accept-Encoding".to_owned()));
        if accepts_gzip()
            && let Some(coded) = gzip::encode(&self.body)
        {
            self.body = coded;
            self.headers.push(("Content-Encoding", "gzip".to_owned()));
        }
    }

    /// Whether the status allows a body.
    fn has_body(&self) -> bool {
        !matches!(self.status.0, 100..=199 | 204 | 304)
    }

    /// Appends the whole reply to `out`. `connection` is the value of the `Connection` header, if any.
    pub(super) fn print(self, version: HTTPVersion, connection: Option<&str>, with_body: bool, out: &mut Vec<u8>) {
        const HEAD_BYTES: usize = 256;
        let has_body = self.has_body();
        out.reserve(HEAD_BYTES + if with_body { self.body.len() } else { 0 });
        let body = self.print_head(version, has_body, out);
        if let Some(connection) = connection {
            out.extend_from_slice(b"Connection: ");
            out.extend_from_slice(connection.as_bytes());
            out.extend_from_slice(b"\r\n");
        }
        out.extend_from_slice(b"\r\n");
        if has_body && with_body {
            out.extend_from_slice(&body);
        }
    }

    /// Appends the head of a reply whose body ends with the connection.
    pub(super) fn print_stream_head(self, version: HTTPVersion, out: &mut Vec<u8>) {
        self.print_head(version, false, out);
        out.extend_from_slice(b"Connection: close\r\n\r\n");
    }

    /// Appends the head without the empty line at its end, and returns the body. `with_length` adds a `Content-Length`.
    fn print_head(self, version: HTTPVersion, with_length: bool, out: &mut Vec<u8>) -> Vec<u8> {
        let Self { status, content_type, body, headers, .. } = self;
        let (reason, date) = (status.default_reason_phrase(), HttpDate::from(SystemTime::now()));
        let StatusCode(status) = status;
        let mut line = |line: fmt::Arguments<'_>| out.write_fmt(line).expect("writing to a Vec cannot fail");
        line(format_args!("HTTP/{version} {status} {reason}\r\nDate: {date}\r\nServer: {SERVER}\r\n"));
        if !content_type.is_empty() {
            line(format_args!("Content-Type: {content_type}\r\n"));
        }
        for (name, value) in &headers {
            line(format_args!("{name}: {value}\r\n"));
        }
        if with_length {
            line(format_args!("Content-Length: {}\r\n", body.len()));
        }
        body
    }
}

/// The server's rejection of a request that does not reach the service. The connection is closed after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) status: u16,
    /// The reason, in a few words.
    pub(super) why: &'static str,
}

impl Refusal {
    pub(super) fn new(status: u16, why: &'static str) -> Self {
        Self { status, why }
    }

    /// The reply to the client.
    pub(super) fn reply(self, form: RefusalForm) -> Reply {
        let reply = form(self.status, self.why);
        match self.status {
            405 => reply.with_header("Allow", ALLOW),
            415 => reply.with_header("Accept-Encoding", "gzip"),
            503 => reply.with_header("Retry-After", RETRY_AFTER_S),
            _ => reply,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines of the head without `Date`, and the body.
    fn serialize(reply: Reply, connection: Option<&str>, with_body: bool) -> (Vec<String>, String) {
        let mut out = Vec::new();
        reply.print(HTTPVersion(1, 1), connection, with_body, &mut out);
        let text = String::from_utf8(out).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        let lines = head.split("\r\n").filter(|line| !line.starts_with("Date: ")).map(str::to_owned).collect();
        (lines, body.to_owned())
    }

    #[test]
    fn large_reply_has_a_content_length() {
        let (head, body) = serialize(Reply::xml("x".repeat(100_000)), Some("close"), true);
        let server = format!("Server: {SERVER}");
        let expected = [
            "HTTP/1.1 200 OK",
            server.as_str(),
            "Content-Type: text/xml; charset=utf-8",
            "Content-Length: 100000",
            "Connection: close",
        ];
        assert_eq!((head.as_slice(), body.len()), (expected.map(str::to_owned).as_slice(), 100_000));
    }

    #[test]
    fn the_reply_to_a_head_keeps_the_length_and_drops_the_body() {
        let (head, body) = serialize(Reply::text(200_u16, "four"), None, false);
        assert!(head.contains(&"Content-Length: 4".to_owned()), "{head:?}");
        assert_eq!(body, "");
    }

    #[test]
    fn status_204_reply_has_no_content_length_or_body() {
        let (head, body) = serialize(Reply::new(204_u16, "", "ignored"), None, true);
        assert_eq!(head.len(), 2, "{head:?}");
        assert_eq!(body, "");
    }

    #[test]
    fn added_headers_cannot_inject_lines_or_change_the_framing() {
        let reply = Reply::xml("four").with_header("X-A", "a\r\nSet-Cookie: é").with_header("content-length", "1");
        let (head, _) = serialize(reply, None, true);
        assert!(head.contains(&"X-A: a??Set-Cookie: ?".to_owned()), "{head:?}");
        assert!(head.contains(&"Content-Length: 4".to_owned()), "{head:?}");
    }
}
