//! Tests of the HTTP server over raw sockets. Deadlines are short, and no test measures time: each waits for a
//! condition.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tiny_http::Method;

use super::{DeferredReply, Options, Reply, Request, Server, Service, caller_is_a_node, may_block};

mod closing;
mod deferred;
mod full;
mod gzip;
mod quick;
mod stream;
mod tls;

/// A test that waits longer than this has failed.
const TIMEOUT: Duration = Duration::from_secs(20);
/// A deadline that a test must not reach.
const LONG: Duration = Duration::from_secs(60);
/// A deadline that a test must reach.
const SHORT: Duration = Duration::from_millis(150);
/// An idle timeout that is long enough for a client to send its call, even on a busy machine.
const IDLE: Duration = Duration::from_millis(1500);

/// A service that returns the body of the request. Some paths and bodies make it misbehave.
struct Echo {
    /// The service signals on this channel when it starts a call with the body `wait`. The call then blocks until
    /// `resume` receives a message.
    entered: Sender<()>,
    resume: Mutex<Receiver<()>>,
    /// The channel for the deferred replies to calls with the body `later`.
    deferred: Sender<DeferredReply>,
}

impl Service for Echo {
    fn answer(&self, request: &Request<'_>) -> Reply {
        match (&request.method, request.path, request.body) {
            (Method::Get, "/", _) => Reply::text(200_u16, "the page"),
            (Method::Get, "/stream", _) => stream::count_to(request.query),
            (Method::Get, _, _) => Reply::text(404_u16, "no such page"),
            (_, _, b"panic") => panic!("as asked"),
            (_, _, b"from a node") => {
                caller_is_a_node();
                Reply::xml("welcome")
            }
            (_, _, b"large") => Reply::xml(vec![b'x'; 64 << 20]),
            (_, _, b"wait") => {
                self.entered.send(()).unwrap();
                self.resume.lock().recv().unwrap();
                Reply::xml("waited")
            }
            (_, _, b"later") => {
                let (deferred, placeholder) = request.defer();
                self.deferred.send(deferred).unwrap();
                placeholder
            }
            (_, _, b"later panic") => {
                let _deferred = request.defer();
                panic!("as asked")
            }
            (_, _, body) if body.starts_with(b"quick") => {
                Reply::xml(if may_block() { "may block" } else { "must not block" })
            }
            (_, _, body) => Reply::xml(body),
        }
    }

    fn is_quick(&self, request: &Request<'_>) -> bool {
        request.body.starts_with(b"quick") || request.body.starts_with(b"later")
    }
}

/// A server, and the test's ends of the service's channels.
struct Fixture {
    server: Server,
    entered: Receiver<()>,
    resume: Sender<()>,
    deferred: Receiver<DeferredReply>,
    service: Weak<Echo>,
}

fn open(options: Options) -> Fixture {
    let ((entered_in, entered), (resume, resume_out)) = (channel(), channel());
    let (deferred_in, deferred) = channel();
    let service = Arc::new(Echo { entered: entered_in, resume: Mutex::new(resume_out), deferred: deferred_in });
    let weak = Arc::downgrade(&service);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    Fixture { server: Server::open(listener, options, service).unwrap(), entered, resume, deferred, service: weak }
}

fn long_deadlines() -> Options {
    Options {
        head_deadline: LONG,
        body_deadline: LONG,
        write_deadline: LONG,
        idle_timeout: LONG,
        slow_grace: LONG,
        ..Options::default()
    }
}

impl Fixture {
    fn connect(&self) -> Client {
        Client::to(self.server.local_addr())
    }

    /// A client with a connection that the server has already served.
    fn connect_and_call(&self) -> Client {
        let mut client = self.connect();
        assert_eq!(client.call("hello"), (200, "hello".to_owned()));
        client
    }

    fn wait_for_connections(&self, count: usize) {
        wait_until(&format!("{count} connections"), || self.server.connections() == count);
    }
}

fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < end, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(2));
    }
}

struct Client {
    stream: TcpStream,
    /// Received bytes that the test has not consumed yet.
    unread: Vec<u8>,
}

#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    body: String,
}

impl Client {
    fn to(addr: SocketAddr) -> Self {
        let stream = TcpStream::connect(addr).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        // A test's writes must reach the server at once: Nagle's algorithm would delay a second call.
        stream.set_nodelay(true).unwrap();
        Self { stream, unread: Vec::new() }
    }

    fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).unwrap();
    }

    fn call(&mut self, body: &str) -> (u16, String) {
        self.send(post(body));
        let answer = self.response(true);
        (answer.status, answer.body)
    }

    /// Reads more bytes; returns `false` at the end of the connection.
    fn fill(&mut self) -> io::Result<bool> {
        let mut chunk = [0; 4096];
        let count = self.stream.read(&mut chunk)?;
        self.unread.extend_from_slice(&chunk[..count]);
        Ok(count > 0)
    }

    /// Reads the next response.
    fn response(&mut self, with_body: bool) -> Response {
        let (head, body) = self.raw_response(with_body);
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Response { status, head, body: String::from_utf8(body).unwrap() }
    }

    /// Reads the head and the body of the next response, the body by its `Content-Length`.
    fn raw_response(&mut self, with_body: bool) -> (String, Vec<u8>) {
        let end = loop {
            match self.unread.windows(4).position(|window| window == b"\r\n\r\n") {
                Some(end) => break end + 4,
                None => assert!(self.fill().unwrap(), "closed in a head: {:?}", String::from_utf8_lossy(&self.unread)),
            }
        };
        let head = String::from_utf8(self.unread.drain(..end).collect()).unwrap();
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
        let length = if with_body { length.map_or(0, |length| length.parse().unwrap()) } else { 0 };
        while self.unread.len() < length {
            assert!(self.fill().unwrap(), "closed in a body");
        }
        (head, self.unread.drain(..length).collect())
    }

    /// Waits for the end of the connection, which may be a reset. Fails if any bytes come before.
    fn assert_closed(&mut self) {
        match self.fill() {
            Ok(more) => assert!(!more, "open, and says {:?}", String::from_utf8_lossy(&self.unread)),
            Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
        }
    }
}

fn post(body: &str) -> String {
    format!("POST /RPC2 HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Sends each request on a new connection, and checks the status and whether the connection stays open.
fn check(rows: &[(&str, u16, bool)]) {
    let fixture = open(long_deadlines());
    for (request, status, stays) in rows {
        let mut client = fixture.connect();
        client.send(request.replace('\n', "\r\n"));
        let answer = client.response(!request.starts_with("HEAD"));
        assert_eq!(answer.status, *status, "{request:?}: {answer:?}");
        assert_eq!(!answer.head.contains("Connection: close"), *stays, "{request:?}: {answer:?}");
        assert_eq!(answer.head.contains("Allow: GET, HEAD, POST, OPTIONS"), matches!(status, 204 | 405), "{request:?}");
        if *stays {
            assert_eq!(client.call("again"), (200, "again".to_owned()), "{request:?}");
        } else {
            client.assert_closed();
        }
    }
}

const OPEN: bool = true;
const CLOSED: bool = false;

#[test]
fn each_method_and_path_gets_its_status() {
    check(&[
        ("GET / HTTP/1.1\nHost: localhost\n\n", 200, OPEN),
        ("GET /nowhere HTTP/1.1\nHost: localhost\n\n", 404, OPEN),
        ("HEAD / HTTP/1.1\nHost: localhost\n\n", 200, OPEN),
        ("HEAD / HTTP/1.1\nHost: evil.example\n\n", 403, CLOSED),
        ("OPTIONS * HTTP/1.1\nHost: localhost\n\n", 204, OPEN),
        ("PUT / HTTP/1.1\nHost: localhost\nContent-Length: 0\n\n", 405, CLOSED),
        ("DELETE / HTTP/1.1\nHost: localhost\n\n", 405, CLOSED),
        ("BREW / HTTP/1.1\nHost: localhost\n\n", 405, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 2\n\nhi", 200, OPEN),
        ("POST /RPC2?x HTTP/1.1\nHost: localhost\nContent-Length: 2\n\nhi", 200, OPEN),
        ("POST http://localhost/RPC2 HTTP/1.1\nHost: localhost\nContent-Length: 2\n\nhi", 200, OPEN),
        ("POST /rpc2 HTTP/1.1\nHost: localhost\nContent-Length: 2\n\nhi", 404, CLOSED),
        ("GET / HTTP/1.1\nHost: localhost\nContent-Length: 2\n\nhi", 200, OPEN),
        ("GET / HTTP/1.1\nHost: localhost\nConnection: close\n\n", 200, CLOSED),
        ("GET / HTTP/1.0\n\n", 200, CLOSED),
        ("GET / HTTP/1.0\nConnection: keep-alive\n\n", 200, OPEN),
    ]);
}

#[test]
fn body_length_and_encoding_headers_are_validated() {
    check(&[
        ("POST / HTTP/1.1\nHost: localhost\n\n", 411, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 0\n\n", 200, OPEN),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: abc\n\n", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: -1\n\n", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: +5\n\nhello", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 5\nContent-Length: 5\n\nhello", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 5\nTransfer-Encoding: chunked\n\nhello", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 4194305\n\n", 413, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 9223372036854775808\n\n", 413, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nContent-Length: 18446744073709551616\n\n", 413, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: gzip\n\n", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: gzip, chunked\n\n0\n\n", 400, CLOSED),
        ("POST / HTTP/1.0\nTransfer-Encoding: chunked\n\n0\n\n", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: Chunked\n\n2\nhi\n0\n\n", 200, OPEN),
        ("POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: chunked\n\n2;x=y\nhi\n0\nA: b\n\n", 200, OPEN),
        ("POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: chunked\n\nzz\nhi\n0\n\n", 400, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: chunked\n\n40000000\n", 413, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nExpect: 200-ok\nContent-Length: 2\n\nhi", 417, CLOSED),
    ]);
}

#[test]
fn malformed_oversized_and_cross_site_heads_are_refused() {
    let many = format!("GET / HTTP/1.1\nHost: localhost\n{}\n", "a: b\n".repeat(10_000));
    let endless = format!("GET / HTTP/1.1\nHost: localhost\nX: {}", "a".repeat(100_000));
    check(&[
        ("nonsense\n\n", 400, CLOSED),
        ("\u{16}\u{3}\u{1}", 400, CLOSED),
        ("GET / HTTP/1.1\n\n", 400, CLOSED),
        ("GET / HTTP/1.1\nHost: localhost\n folded\n\n", 400, CLOSED),
        (&many, 431, CLOSED),
        (&endless, 431, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost\nOrigin: http://evil.example\nContent-Length: 2\n\nhi", 403, CLOSED),
        ("POST / HTTP/1.1\nHost: evil.example\nContent-Length: 2\n\nhi", 403, CLOSED),
        ("POST / HTTP/1.1\nHost: localhost:1\nOrigin: http://localhost:1\nContent-Length: 2\n\nhi", 200, OPEN),
        ("POST / HTTP/1.1\nHost: localhost:1\nOrigin: http://localhost:2\nContent-Length: 2\n\nhi", 403, CLOSED),
    ]);
}

#[test]
fn the_reply_to_a_head_request_has_a_length_and_no_body() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send("HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\nGET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let head = client.response(false);
    assert!(head.head.contains("Content-Length: 8\r\n"), "{head:?}");
    assert_eq!(client.response(true).body, "the page");
}

#[test]
fn request_sent_byte_by_byte_is_served() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.stream.set_nodelay(true).unwrap();
    for byte in "POST / HTTP/1.1\r\nHost: [::1]\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n".bytes() {
        client.send([byte]);
    }
    assert_eq!(client.response(true).body, "hi");
}

#[test]
fn large_bodies_are_echoed_intact() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    let body = "0123456789abcdef".repeat((4 << 20) / 16);
    assert_eq!(client.call(&body), (200, body.clone()));
    client.send("POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n");
    for chunk in body.as_bytes().chunks(10_000) {
        client.send(format!("{:x}\r\n", chunk.len()));
        client.send(chunk);
        client.send("\r\n");
    }
    client.send("0\r\n\r\n");
    assert_eq!(client.response(true).body, body);
    assert_eq!(client.call("small again").0, 200);
}

#[test]
fn client_with_an_oversized_body_receives_the_refusal() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5000000\r\n\r\n");
    client.send(vec![b'x'; 5_000_000]);
    assert_eq!(client.response(true).status, 413);

    let mut client = fixture.connect();
    client.send("POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n1;");
    client.send(vec![b'x'; 5_000_000]);
    assert_eq!(client.response(true).status, 400);
}

#[test]
fn expect_header_gets_100_continue() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    let head = "POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length:";
    client.send(format!("{head} 2\r\n\r\n"));
    assert_eq!(client.response(false).head, "HTTP/1.1 100 Continue\r\n\r\n");
    client.send("hi");
    assert_eq!(client.response(true).body, "hi");
    client.send(format!("{head} 5000000\r\n\r\n"));
    assert_eq!(client.response(true).status, 413);
}

#[test]
fn a_body_that_ends_too_early_is_400() {
    let fixture = open(long_deadlines());
    for framing in ["Content-Length: 5\r\n\r\nhe", "Transfer-Encoding: chunked\r\n\r\n5\r\nhe"] {
        let mut client = fixture.connect();
        client.send(format!("POST / HTTP/1.1\r\nHost: localhost\r\n{framing}"));
        client.stream.shutdown(Shutdown::Write).unwrap();
        assert_eq!(client.response(true).status, 400);
        client.assert_closed();
    }
    fixture.wait_for_connections(0);
}

#[test]
fn stalled_body_is_408_at_the_deadline() {
    let fixture = open(Options { body_deadline: SHORT, ..long_deadlines() });
    let mut client = fixture.connect();
    client.send("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\nhe");
    assert_eq!(client.response(true).status, 408);
    client.assert_closed();
    drop(client);
    fixture.wait_for_connections(0);
}

#[test]
fn slowly_sent_headers_get_408_at_the_deadline() {
    let fixture = open(Options { head_deadline: SHORT, ..long_deadlines() });
    let mut client = fixture.connect();
    client.stream.set_read_timeout(Some(Duration::from_millis(5))).unwrap();
    client.send("GET / HTTP/1.1\r\nX: ");
    // Each read waits 5 ms. It succeeds with the first bytes of the response.
    wait_until("an answer to an endless head", || client.stream.write_all(b"a").is_err() || client.fill().is_ok());
    client.stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(client.response(true).status, 408);
    drop(client);
    fixture.wait_for_connections(0);
}

#[test]
fn idle_connection_is_closed_without_a_response() {
    let fixture = open(Options { idle_timeout: IDLE, ..long_deadlines() });
    fixture.connect().assert_closed();
    fixture.connect_and_call().assert_closed();
    fixture.wait_for_connections(0);
}

#[test]
fn a_client_that_never_reads_is_dropped() {
    let fixture = open(Options { write_deadline: SHORT, ..long_deadlines() });
    let mut client = fixture.connect_and_call();
    client.send(post("large"));
    fixture.wait_for_connections(0);
}

#[test]
fn client_that_reads_the_reply_in_small_bursts_is_dropped() {
    let fixture = open(Options { write_deadline: SHORT, ..long_deadlines() });
    let mut client = fixture.connect_and_call();
    client.send(post("large"));
    wait_until("the write deadline", || {
        let _ = client.fill();
        fixture.server.connections() == 0
    });
}

#[test]
fn pipelined_calls_are_answered_in_order() {
    const CALLS: usize = 10_000;
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    let mut writer = client.stream.try_clone().unwrap();
    let sender = thread::spawn(move || {
        let calls: String = (0..CALLS).map(|n| post(&n.to_string())).collect();
        writer.write_all(calls.as_bytes()).unwrap();
    });
    for n in 0..CALLS {
        assert_eq!(client.response(true).body, n.to_string());
    }
    sender.join().unwrap();
}

#[test]
fn eight_concurrent_connections_are_all_served() {
    let fixture = open(long_deadlines());
    for _ in 0..20 {
        let mut clients: Vec<Client> = (0..8).map(|_| fixture.connect()).collect();
        clients.iter_mut().for_each(|client| client.send(post("hello")));
        for client in &mut clients {
            assert_eq!(client.response(true).body, "hello");
        }
    }
}

#[test]
fn idle_connections_do_not_block_new_clients() {
    let fixture = open(long_deadlines());
    let idle: Vec<Client> = (0..1_000).map(|_| fixture.connect()).collect();
    let mut client = fixture.connect_and_call();
    fixture.wait_for_connections(1_001);
    assert_eq!(client.call("more").0, 200);
    drop((idle, client));
    fixture.wait_for_connections(0);
}

#[test]
fn service_panic_closes_only_its_connection() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("panic"));
    let answer = client.response(true);
    assert_eq!((answer.status, answer.body.as_str()), (500, "internal error; see 0-1 in the diagnostic log\n"));
    client.assert_closed();
    fixture.connect_and_call();
    fixture.wait_for_connections(0);
}
