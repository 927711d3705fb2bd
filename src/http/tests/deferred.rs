//! Deferred replies: another thread sends them.

use super::*;

impl Fixture {
    /// The deferred reply to a call with the body `later`, which the client has sent.
    fn deferred(&self) -> DeferredReply {
        self.deferred.recv_timeout(TIMEOUT).expect("a promise")
    }
}

#[test]
fn deferred_reply_can_be_sent_from_another_thread() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    for round in 0..3 {
        client.send(post("later"));
        fixture.deferred().send(Reply::xml(format!("kept {round}")));
        let answer = client.response(true);
        assert_eq!((answer.status, answer.body), (200, format!("kept {round}")));
        assert_eq!(client.call("between"), (200, "between".to_owned()));
    }
}

#[test]
fn later_calls_wait_for_the_deferred_reply() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("later"));
    let deferred = fixture.deferred();
    client.send(post("second"));
    client.send("BREW / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    deferred.send(Reply::xml("first"));
    assert_eq!(client.response(true).body, "first");
    assert_eq!(client.response(true).body, "second");
    assert_eq!(client.response(true).status, 405);
    client.assert_closed();
}

#[test]
fn pipelined_calls_are_deferred_in_order() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("later") + &post("second") + &post("later") + &post("fourth"));
    for reply in ["first", "third"] {
        let deferred = fixture.deferred();
        deferred.send(Reply::xml(reply));
        assert_eq!(client.response(true).body, reply);
        assert_eq!(client.response(true).body, if reply == "first" { "second" } else { "fourth" });
    }
}

#[test]
fn the_reply_to_any_request_can_be_deferred() {
    let fixture = open(long_deadlines());
    for (version, header, connection) in [
        ("1.0", "", "Connection: close"),
        ("1.0", "Connection: keep-alive\r\n", "Connection: keep-alive"),
        ("1.1", "Connection: close\r\n", "Connection: close"),
    ] {
        let mut client = fixture.connect();
        client.send(format!("POST / HTTP/{version}\r\nHost: localhost\r\n{header}Content-Length: 5\r\n\r\nlater"));
        fixture.deferred().send(Reply::xml("at last"));
        let answer = client.response(true);
        assert_eq!(answer.body, "at last");
        assert!(answer.head.contains(connection), "{answer:?}");
        if connection == "Connection: close" {
            client.assert_closed();
        }
    }
}

#[test]
fn disconnect_runs_the_callback_of_a_deferred_call() {
    let fixture = open(long_deadlines());
    for leaves_first in [true, false] {
        let mut client = fixture.connect();
        client.send(post("later"));
        let deferred = fixture.deferred();
        let ((left, has_left), mut client) = (channel(), Some(client));
        if leaves_first {
            client = None;
        }
        deferred.if_gone(Box::new(move || left.send(()).unwrap()));
        drop(client);
        has_left.recv_timeout(TIMEOUT).expect("word of the client's end");
        // The slot must be freed although no reply was sent, because the deferred call might never finish.
        fixture.wait_for_connections(0);
        deferred.send(Reply::xml("to no client"));
    }
}

#[test]
fn idle_timeout_does_not_apply_while_a_reply_is_deferred() {
    let fixture = open(Options { idle_timeout: IDLE, ..long_deadlines() });
    let mut client = fixture.connect();
    client.send(post("later"));
    let deferred = fixture.deferred();
    thread::sleep(IDLE + SHORT);
    deferred.send(Reply::xml("late"));
    assert_eq!(client.response(true).body, "late");
    assert_eq!(client.call("again"), (200, "again".to_owned()));
    client.assert_closed();
}

#[test]
fn a_deferred_reply_that_is_dropped_is_an_internal_error() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("later"));
    drop(fixture.deferred());
    assert_eq!(client.response(true).status, 500);
    assert_eq!(client.call("again"), (200, "again".to_owned()));
}

#[test]
fn panic_after_deferring_sends_one_500() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("later panic"));
    assert_eq!(client.response(true).status, 500);
    client.assert_closed();
}

#[test]
fn slow_reader_does_not_block_other_deferred_replies() {
    let fixture = open(long_deadlines());
    let (mut slow, mut quick) = (fixture.connect(), fixture.connect());
    slow.send(post("later"));
    // Far more than the sockets' buffers hold, so that a blocking send would wait here.
    fixture.deferred().send(Reply::xml(vec![b'x'; 64 << 20]));
    quick.send(post("later"));
    fixture.deferred().send(Reply::xml("quick"));
    assert_eq!(quick.response(true).body, "quick");
    assert_eq!(slow.response(true).body.len(), 64 << 20);
    assert_eq!(slow.call("again"), (200, "again".to_owned()));
}

#[test]
fn a_large_deferred_reply_is_gzipped_if_the_client_accepts_that() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    let body = "later";
    let head = "POST / HTTP/1.1\r\nHost: localhost\r\nAccept-Encoding: gzip\r\n";
    client.send(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()));
    fixture.deferred().send(Reply::xml("x".repeat(100_000)));
    let (head, coded) = client.raw_response(true);
    assert!(head.contains("Content-Encoding: gzip") && coded.len() < 10_000, "{head}");
}

#[test]
fn closing_waits_for_deferred_replies() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("later"));
    let deferred = fixture.deferred();
    let addr = fixture.server.local_addr();
    thread::scope(|scope| {
        let closing = scope.spawn(|| fixture.server.close(TIMEOUT));
        wait_until("the port to be closed", || TcpStream::connect(addr).is_err());
        deferred.send(Reply::xml("the last"));
        let answer = client.response(true);
        assert_eq!(answer.body, "the last");
        assert!(answer.head.contains("Connection: close"), "{answer:?}");
        client.assert_closed();
        closing.join().unwrap();
    });
    assert_eq!(fixture.server.connections(), 0);
}

#[test]
fn a_client_that_left_keeps_its_slot_until_its_deferred_reply_is_sent() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("later"));
    let deferred = fixture.deferred();
    drop(client);
    // The slot stays occupied while the service handles the call, because the slots limit the number of concurrent
    // calls.
    thread::sleep(SHORT);
    assert_eq!(fixture.server.connections(), 1);
    deferred.send(Reply::xml("to no client"));
    fixture.wait_for_connections(0);
}
