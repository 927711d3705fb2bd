//! A plain HTTP client like a browser or curl: one request per connection.

use std::io::Read;
use std::net::TcpStream;

use synod::rpc::raw_connection::{RawConnection, RawReply, request_head};

use super::MAX_WAIT;

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Response {
    /// The value of a header. The name is case-sensitive.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

/// `GET path`, with further headers, each `Name: value`.
#[track_caller]
pub(crate) fn get(port: u16, path: &str, headers: &[&str]) -> Response {
    exchange(port, &head(port, "GET", path, headers))
}

/// `POST path` with a form.
#[track_caller]
pub(crate) fn post(port: u16, path: &str, form: &str, headers: &[&str]) -> Response {
    let length = format!("Content-Length: {}", form.len());
    let media = "Content-Type: application/x-www-form-urlencoded";
    let is_other = headers.iter().any(|header| header.starts_with("Content-Type"));
    let own: &[&str] = if is_other { &[&length] } else { &[&length, media] };
    exchange(port, &format!("{}{form}", head(port, "POST", path, &[own, headers].concat())))
}

fn head(port: u16, method: &str, path: &str, headers: &[&str]) -> String {
    let host = format!("Host: 127.0.0.1:{port}");
    let has_host = headers.iter().any(|header| header.starts_with("Host: "));
    let own: &[&str] = if has_host { &["Connection: close"] } else { &[&host, "Connection: close"] };
    request_head(method, path, &[own, headers].concat())
}

/// Sends a request byte for byte, reads the reply, and checks that the connection then ends.
#[track_caller]
pub(crate) fn exchange(port: u16, request: &str) -> Response {
    let mut connection = send(port, request);
    let RawReply { status, head, body } = connection.receive_reply().unwrap();
    let text = |bytes: &[u8]| str::from_utf8(bytes).unwrap().to_owned();
    let response = Response { status, head: text(head), body: text(body) };
    assert_eq!(connection.into_stream().read(&mut [0]).unwrap(), 0, "more follows {response:?}");
    response
}

#[track_caller]
fn send(port: u16, request: &str) -> RawConnection {
    let mut connection = RawConnection::open(([127, 0, 0, 1], port).into(), MAX_WAIT).unwrap();
    connection.send(request.as_bytes()).unwrap();
    connection
}

/// An open stream of server-sent events.
#[derive(Debug)]
pub(crate) struct Events {
    stream: TcpStream,
    pub(crate) read: String,
}

/// A server-sent event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) id: String,
    pub(crate) data: String,
}

impl Events {
    #[track_caller]
    pub(crate) fn open(port: u16, path: &str, headers: &[&str]) -> Self {
        let headers = [&["Accept: text/event-stream"], headers].concat();
        let mut events =
            Self { stream: send(port, &head(port, "GET", path, &headers)).into_stream(), read: String::new() };
        while !events.read.contains("\r\n\r\n") {
            events.more();
        }
        events
    }

    pub(crate) fn status(&self) -> u16 {
        self.read.split(' ').nth(1).unwrap().parse().unwrap()
    }

    /// Consumes events until one matches, and returns that event.
    #[track_caller]
    pub(crate) fn until(&mut self, wanted: impl Fn(&Event) -> bool) -> Event {
        loop {
            while let Some(end) = self.read.find("\n\n") {
                let block: String = self.read.drain(..end + 2).collect();
                let field = |name: &str| block.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
                if let Some((id, data)) = field("id: ").zip(field("data: ")) {
                    let event = Event { id, data };
                    if wanted(&event) {
                        return event;
                    }
                }
            }
            self.more();
        }
    }

    #[track_caller]
    fn more(&mut self) {
        let mut piece = [0; 4096];
        let count = self.stream.read(&mut piece).unwrap();
        assert!(count > 0, "the stream ended: {:?}", self.read);
        // A chunk may end inside a character; no test searches for such text.
        self.read.push_str(&String::from_utf8_lossy(&piece[..count]));
    }
}
