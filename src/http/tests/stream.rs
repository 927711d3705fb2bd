//! Streaming replies.

use super::super::Stream;
use super::*;

/// A stream that counts from 1 to `last`, or without end. Empty chunks alternate with the numbers.
struct Count {
    next: u32,
    last: Option<u32>,
    silent: bool,
}

pub(super) fn count_to(last: &str) -> Reply {
    if last == "panic" {
        return Reply::stream("text/plain", Box::new(Panic));
    }
    let stream = Count { next: 1, last: last.parse().ok(), silent: false };
    Reply::stream("text/event-stream", Box::new(stream)).with_header("X-Query", last)
}

impl Stream for Count {
    fn next(&mut self) -> Option<Vec<u8>> {
        self.silent = !self.silent;
        if self.last.is_some_and(|last| self.next > last) {
            return None;
        }
        if !self.silent {
            return Some(Vec::new());
        }
        self.next += 1;
        Some(format!("{}\n", self.next - 1).into_bytes())
    }
}

struct Panic;

impl Stream for Panic {
    fn next(&mut self) -> Option<Vec<u8>> {
        panic!("as asked")
    }
}

impl Client {
    fn request_stream(&mut self, query: &str) {
        self.send(format!("GET /stream?{query} HTTP/1.1\r\nHost: localhost\r\n\r\n"));
    }

    fn read_until(&mut self, text: &str) {
        while !String::from_utf8_lossy(&self.unread).contains(text) {
            assert!(self.fill().unwrap(), "ended before {text:?}: {:?}", String::from_utf8_lossy(&self.unread));
        }
    }
}

#[test]
fn a_stream_has_no_length_and_ends_with_its_connection() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.request_stream("3");
    let answer = client.response(true);
    assert_eq!(answer.status, 200);
    assert!(answer.head.contains("Content-Type: text/event-stream"), "{answer:?}");
    assert!(answer.head.contains("X-Query: 3"), "{answer:?}");
    assert!(answer.head.contains("Connection: close"), "{answer:?}");
    assert!(!answer.head.contains("Content-Length") && !answer.head.contains("chunked"), "{answer:?}");
    client.read_until("1\n2\n3\n");
    client.unread.clear();
    client.assert_closed();
}

#[test]
fn a_stream_whose_client_leaves_frees_its_slot() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.request_stream("for-ever");
    client.read_until("3\n");
    drop(client);
    fixture.wait_for_connections(0);
}

#[test]
fn a_stream_ends_when_the_server_closes() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.request_stream("for-ever");
    client.read_until("2\n");
    fixture.server.close(TIMEOUT);
    assert_eq!(fixture.server.connections(), 0);
    while client.fill().unwrap() {}
}

#[test]
fn head_request_for_a_stream_gets_no_body() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send("HEAD /stream HTTP/1.1\r\nHost: localhost\r\n\r\n");
    assert_eq!(client.response(false).status, 200);
    client.assert_closed();
}

#[test]
fn stream_panic_closes_only_its_connection() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.request_stream("panic");
    assert_eq!(client.response(false).status, 200);
    client.assert_closed();
    fixture.connect_and_call();
}
