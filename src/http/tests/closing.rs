//! Shutdown: the server aborts no call, and resets no connection.

use super::*;

#[test]
fn shutdown_completes_the_calls_in_flight() {
    let fixture = open(long_deadlines());
    let (mut idle, mut busy) = (fixture.connect_and_call(), fixture.connect());
    busy.send(post("wait"));
    fixture.entered.recv().unwrap();
    let addr = fixture.server.local_addr();
    thread::scope(|scope| {
        let closing = scope.spawn(|| fixture.server.close(TIMEOUT));
        idle.assert_closed();
        wait_until("the port to be closed", || TcpStream::connect(addr).is_err());
        fixture.resume.send(()).unwrap();
        let answer = busy.response(true);
        assert_eq!(answer.body, "waited");
        assert!(answer.head.contains("Connection: close"), "{answer:?}");
        busy.assert_closed();
        closing.join().unwrap();
    });
    assert_eq!(fixture.server.connections(), 0);
    assert!(fixture.service.upgrade().is_none(), "a thread still holds the service");
    fixture.server.close(TIMEOUT);
}

#[test]
fn shutdown_aborts_calls_after_the_grace_period() {
    let fixture = open(long_deadlines());
    let (mut in_body, mut in_service) = (fixture.connect(), fixture.connect());
    in_body.send("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n");
    assert_eq!(in_body.response(false).status, 100);
    in_service.send(post("wait"));
    fixture.entered.recv().unwrap();
    fixture.server.close(Duration::ZERO);
    in_body.assert_closed();
    in_service.assert_closed();
    assert_eq!(fixture.server.connections(), 1, "the one in the service");
    fixture.resume.send(()).unwrap();
    fixture.wait_for_connections(0);
}

#[test]
fn a_dropped_server_is_closed() {
    let Fixture { server, service, .. } = open(long_deadlines());
    let mut client = TcpStream::connect(server.local_addr()).unwrap();
    wait_until("the connection", || server.connections() == 1);
    drop(server);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    assert!(service.upgrade().is_none(), "a thread still holds the service");
}

#[test]
fn server_bound_to_a_wildcard_address_shuts_down() {
    for every in ["0.0.0.0:0", "[::]:0"] {
        // On a machine without IPv6 the second address cannot be tested.
        let Ok(listener) = TcpListener::bind(every.parse::<SocketAddr>().unwrap()) else {
            assert!(std::env::var_os("CI").is_none(), "cannot bind {every}, and no test may be skipped in CI");
            continue;
        };
        let (entered, (_, resume)) = (channel().0, channel());
        let service = Arc::new(Echo { entered, resume: Mutex::new(resume), deferred: channel().0 });
        Server::open(listener, long_deadlines(), service).unwrap().close(TIMEOUT);
    }
}

#[test]
fn shutdown_serves_pipelined_unread_requests() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect();
    client.send(post("wait"));
    fixture.entered.recv().unwrap();
    // These calls exceed the server's buffer, so that most of them are still in the kernel.
    let calls: String = (0..200).map(|n| post(&n.to_string())).collect();
    client.send(calls);
    thread::scope(|scope| {
        let closing = scope.spawn(|| fixture.server.close(TIMEOUT));
        wait_until("the shutdown signal", || fixture.server.connections.shutdown_signal().is_raised());
        fixture.resume.send(()).unwrap();
        assert_eq!(client.response(true).body, "waited");
        for n in 0..200 {
            let answer = client.response(true);
            assert_eq!((answer.body, answer.head.contains("Connection: close")), (n.to_string(), n == 199));
        }
        client.assert_closed();
        closing.join().unwrap();
    });
}

#[test]
fn shutdown_waits_for_a_partly_received_request() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect_and_call();
    let call = post("slow to come");
    client.send(&call[..9]);
    thread::scope(|scope| {
        let closing = scope.spawn(|| fixture.server.close(TIMEOUT));
        let addr = fixture.server.local_addr();
        wait_until("the port to be closed", || TcpStream::connect(addr).is_err());
        client.send(&call[9..]);
        let answer = client.response(true);
        assert_eq!((answer.body.as_str(), answer.head.contains("Connection: close")), ("slow to come", true));
        client.assert_closed();
        closing.join().unwrap();
    });
}

#[test]
fn request_racing_with_shutdown_gets_no_reset() {
    let fixture = open(long_deadlines());
    let mut client = fixture.connect_and_call();
    thread::scope(|scope| {
        let closing = scope.spawn(|| fixture.server.close(TIMEOUT));
        assert!(!client.fill().unwrap(), "the end is an end");
        // Simulates a request that was in transit when the server half-closed the connection.
        client.send(post("late"));
        client.send(post("later"));
        assert!(!client.fill().unwrap(), "and still is");
        closing.join().unwrap();
    });
}

#[test]
fn under_load_every_call_is_answered_in_full_or_not_at_all() {
    for round in 0..10 {
        let Fixture { server, .. } = open(long_deadlines());
        let addr = server.local_addr();
        let (started, all_started) = channel();
        thread::scope(|scope| {
            for _ in 0..16 {
                let started = started.clone();
                scope.spawn(move || {
                    let mut client = Client::to(addr);
                    for n in 0_u64.. {
                        client.send(post(&n.to_string()));
                        // The server may have ended its side just before this call arrived.
                        if client.unread.is_empty() && !client.fill().unwrap() {
                            break;
                        }
                        let answer = client.response(true);
                        assert_eq!(answer.body, n.to_string());
                        if n == 5 {
                            started.send(()).unwrap();
                        }
                        if answer.head.contains("Connection: close") {
                            assert!(!client.fill().unwrap(), "nothing follows the last answer");
                            break;
                        }
                    }
                });
            }
            for _ in 0..16 {
                all_started.recv_timeout(TIMEOUT).unwrap();
            }
            server.close(TIMEOUT);
            assert_eq!(server.connections(), 0, "round {round}");
        });
    }
}
