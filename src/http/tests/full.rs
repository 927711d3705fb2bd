//! Eviction from a full server, and the limits on slow clients.

use super::*;

fn limited_to(max_connections: usize) -> Options {
    Options { max_connections, ..long_deadlines() }
}

impl Fixture {
    /// Connects to a full server, and retries until the client is served. An attempt fails while all other connections
    /// are busy, because none can be evicted then.
    fn connect_and_evict(&self) -> Client {
        let mut served = None;
        wait_until("room", || {
            let mut client = self.connect();
            client.send(post("hello"));
            let is_served = client.response(true).status == 200;
            served = is_served.then_some(client);
            is_served
        });
        served.unwrap()
    }

    /// Waits until `count` connections are parked. Only parked connections can be evicted, and a client receives its
    /// reply slightly before its connection is parked.
    pub(super) fn wait_for_parked(&self, count: usize) {
        wait_until(&format!("{count} connections that wait"), || self.server.poller.parked() == count);
    }

    /// A client whose call waits for a deferred reply.
    fn connect_and_wait(&self) -> (Client, DeferredReply) {
        let mut client = self.connect();
        client.send(post("later"));
        (client, self.deferred.recv_timeout(TIMEOUT).expect("a deferred reply"))
    }
}

#[test]
fn longest_idle_connection_is_evicted() {
    let fixture = open(limited_to(3));
    let [mut first, mut second, mut third] = [1, 2, 3].map(|count| {
        let client = fixture.connect_and_call();
        fixture.wait_for_parked(count);
        client
    });
    assert_eq!(first.call("not idle any more").0, 200);
    fixture.wait_for_parked(3);
    let mut fourth = fixture.connect_and_evict();
    second.assert_closed();
    for client in [&mut first, &mut third, &mut fourth] {
        assert_eq!(client.call("still here").0, 200);
    }
}

#[test]
fn slowest_connection_is_evicted_when_none_is_idle() {
    let fixture = open(limited_to(2));
    let head = "POST / HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
    let [mut slow, mut fast] = [1, 2].map(|count| {
        let mut client = fixture.connect();
        client.send(head);
        assert_eq!(client.response(false).status, 100);
        fixture.wait_for_parked(count);
        client
    });
    fixture.connect_and_evict();
    slow.assert_closed();
    fast.send("hi");
    assert_eq!(fast.response(true).body, "hi");
}

#[test]
fn new_client_gets_503_when_all_connections_have_running_calls() {
    let fixture = open(limited_to(2));
    let (mut first, deferred) = fixture.connect_and_wait();
    let (mut second, other) = fixture.connect_and_wait();
    for _ in 0..100 {
        let mut third = fixture.connect();
        let answer = third.response(true);
        assert_eq!(answer.status, 503);
        assert!(answer.head.contains("Retry-After: 1\r\n"), "{answer:?}");
        third.assert_closed();
    }
    assert_eq!(fixture.server.connections(), 2);
    deferred.send(Reply::xml("first"));
    other.send(Reply::xml("second"));
    assert_eq!((first.response(true).body, second.response(true).body), ("first".to_owned(), "second".to_owned()));
    fixture.connect_and_evict();
}

#[test]
fn an_evicted_watch_gets_an_early_reply() {
    let fixture = open(limited_to(2));
    let (mut first, deferred) = fixture.connect_and_wait();
    let (hurry, is_hurried) = channel();
    deferred.if_hurried(Box::new(move || hurry.send(()).unwrap()));
    deferred.allow_eviction();
    let (_second, _other) = fixture.connect_and_wait();
    let mut third = fixture.connect_and_evict();
    is_hurried.recv_timeout(TIMEOUT).expect("word that the place is needed");
    deferred.send(Reply::xml("nothing yet"));
    let answer = first.response(true);
    assert!(answer.body == "nothing yet" && answer.head.contains("Connection: close"), "{answer:?}");
    first.assert_closed();
    assert_eq!(third.call("still here").0, 200);
}

/// A server with 32 slots reserves two more for peers.
#[test]
fn peers_get_reserved_slots_and_are_not_evicted() {
    let fixture = open(limited_to(32));
    let running: Vec<_> = (0..32).map(|_| fixture.connect_and_wait()).collect();
    let mut node = fixture.connect();
    assert_eq!(node.call("from a node").0, 200);
    // A client that is not a peer gets only one response in a reserved slot.
    for _ in 0..3 {
        let mut client = fixture.connect();
        client.send(post("hello"));
        let answer = client.response(true);
        assert_eq!(answer.status, 200);
        assert!(answer.head.contains("Connection: close"), "{answer:?}");
        client.assert_closed();
        drop(client);
        fixture.wait_for_connections(33);
    }
    let crowd: Vec<Client> = (0..20).map(|_| fixture.connect()).collect();
    assert_eq!(node.call("again").0, 200);
    for (_, deferred) in running {
        deferred.send(Reply::xml(""));
    }
    drop(crowd);
}

#[test]
fn a_client_that_sends_too_slowly_is_refused() {
    // All other deadlines are long, so only `slow_grace` can cause the timeout.
    let fixture = open(Options { slow_grace: SHORT, ..long_deadlines() });
    for (begin, status) in
        [("GET / HTTP/1.1\r\nX: ", 408), ("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5000\r\n\r\n", 408)]
    {
        let mut client = fixture.connect();
        client.send(begin);
        assert_eq!(client.response(true).status, status, "{begin}");
        client.assert_closed();
    }
}

#[test]
fn a_client_that_reads_too_slowly_is_dropped() {
    let fixture = open(Options { slow_grace: SHORT, ..long_deadlines() });
    let mut client = fixture.connect();
    client.send(post("large"));
    // The bytes that fit into the socket buffers extend the client's deadline by a few seconds at most.
    fixture.wait_for_connections(0);
}
