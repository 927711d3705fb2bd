//! Tests of a connection against a mock peer.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::{self, JoinHandle};

use synod_protocol::clock::Stamp;
use synod_protocol::log::members::Change;
use synod_protocol::paxos;
use synod_protocol::strong;
use synod_protocol::types::{Ballot, Instance, Value};
use synod_xmlrpc::to_response;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The connection, its thread, and the input queue of a node whose driver has not started.
struct Fixture {
    connection: Arc<PeerConnection>,
    thread: Option<JoinHandle<()>>,
    inputs: Arc<CombiningQueue>,
}

impl Fixture {
    fn new(address: String) -> Self {
        let inputs = Arc::<CombiningQueue>::default();
        let shared = Shared {
            me: node(8000),
            calling: Calling::plain(TIMEOUT),
            tls: None,
            links: Arc::new(Links::new(1)),
            ring: Arc::new(Ring::new(false)),
            inputs: inputs.clone(),
        };
        let connection = Arc::new(PeerConnection::new(shared, Reachability::new(node(8001), &address).into()));
        let running = connection.clone();
        Self { connection, thread: Some(thread::spawn(move || running.run())), inputs }
    }

    /// A connection to a peer that is known to be far away, so that several requests may be in flight.
    fn distant(address: String) -> Self {
        let fixture = Self::new(address);
        fixture.connection.peer.record_round_trip(TIMEOUT, None);
        fixture
    }

    fn send(&self, message: Message) {
        self.connection.push(Outgoing {
            to: node(8001),
            generation: 1,
            identity: Default::default(),
            clock: Stamp::default(),
            message,
        });
    }

    /// Waits for the next input of the driver.
    fn next(&self) -> Input {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(input) = self.inputs.take_one() {
                return input;
            }
            assert!(Instant::now() < deadline, "nothing came");
            thread::yield_now();
        }
    }

    #[track_caller]
    fn assert_arrivals(&self, count: usize) {
        let Input::Arrived(messages) = self.next() else { panic!("something else came") };
        assert_eq!(messages.len(), count);
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.connection.close();
        self.thread.take().unwrap().join().unwrap();
    }
}

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

fn prepare(round: u64) -> Message {
    let ballot = Ballot { round, node: node(8000) };
    Message::Paxos(paxos::Message::Prepare { instance: Instance::default(), ballot })
}

fn accept() -> Message {
    let (instance, ballot) = (Instance::default(), Ballot { round: 1, node: node(8000) });
    Message::Paxos(paxos::Message::Accept { instance, ballot, value: Value::new("<int>5</int>") })
}

fn commit() -> Message {
    let (instance, ballot) = (Instance::default(), Ballot { round: 1, node: node(8000) });
    Message::Paxos(paxos::Message::Commit { instance, ballot, value: Value::new("<int>5</int>") })
}

/// The peer's end of a connection.
struct Peer(TcpStream);

impl Peer {
    fn accept(listener: &TcpListener) -> Self {
        let (stream, _) = listener.accept().unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(stream)
    }

    /// Reads the next call and returns its method names, with an enclosing `system.multicall` first. Returns an empty
    /// list if the connection ends.
    fn receive(&mut self) -> Vec<String> {
        let mut bytes = Vec::new();
        let mut byte = [0];
        while !bytes.ends_with(b"\r\n\r\n") {
            if self.0.read(&mut byte).unwrap() == 0 {
                return Vec::new();
            }
            bytes.push(byte[0]);
        }
        let head = String::from_utf8(bytes).unwrap();
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        self.0.read_exact(&mut body).unwrap();
        let body = String::from_utf8(body).unwrap();
        let outer = body.split("<methodName>").nth(1).and_then(|rest| rest.split('<').next()).unwrap();
        let inner = body.split("<name>methodName</name>").skip(1);
        let inner = inner.map(|rest| rest.split("<string>").nth(1).unwrap().split('<').next().unwrap());
        [outer].into_iter().chain(inner).map(str::to_owned).collect()
    }

    fn respond(&mut self, value: &impl Serialize) {
        let mut body = Vec::new();
        to_response(value, &mut body).unwrap();
        write!(self.0, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
        self.0.write_all(&body).unwrap();
    }
}

fn promise() -> Answer {
    let ballot = Ballot { round: 1, node: node(8000) };
    Answer {
        promised: Some(true),
        promised_ballot: Some(ballot),
        generation: Some(1),
        release: Some(Release::CURRENT),
        instance: Some(Instance::default()),
        ..Answer::default()
    }
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

#[test]
fn messages_queued_during_a_request_are_batched() {
    let (listener, address) = listen();
    let fixture = Fixture::new(address);
    fixture.send(prepare(1));
    let mut peer = Peer::accept(&listener);
    assert_eq!(peer.receive(), ["prepare"]);
    fixture.send(prepare(2));
    fixture.send(prepare(3));
    peer.respond(&promise());
    assert_eq!(peer.receive(), ["system.multicall", "prepare", "prepare"]);
    fixture.assert_arrivals(1);
    peer.respond(&[[promise()], [promise()]]);
    fixture.assert_arrivals(2);
    // No request is in flight, so the message is sent at once, on the same connection.
    fixture.send(prepare(4));
    assert_eq!(peer.receive(), ["prepare"]);
}

#[test]
fn requests_to_a_distant_peer_do_not_wait_for_responses_until_the_window_is_full() {
    let (listener, address) = listen();
    let fixture = Fixture::distant(address);
    fixture.send(prepare(0));
    let mut peer = Peer::accept(&listener);
    assert_eq!(peer.receive(), ["prepare"]);
    let window = fixture.connection.peer.window();
    (1..window + 2).for_each(|round| fixture.send(prepare(round.into())));
    for _ in 1..window {
        assert_eq!(peer.receive(), ["prepare"]);
    }
    for _ in 0..window {
        peer.respond(&promise());
        fixture.assert_arrivals(1);
    }
    assert_eq!(peer.receive(), ["system.multicall", "prepare", "prepare"]);
}

#[test]
fn pipelined_requests_are_repeated_in_order_after_a_reconnect() {
    let (listener, address) = listen();
    let fixture = Fixture::distant(address);
    fixture.send(prepare(1));
    let mut peer = Peer::accept(&listener);
    peer.receive();
    fixture.send(Message::Strong(strong::Message::Change { id: 1, change: Change::Remove { node: node(8001) } }));
    fixture.send(accept());
    assert_eq!([peer.receive().len(), peer.receive().len()], [1, 1]);
    fixture.send(commit());
    drop(peer);
    assert_eq!(Peer::accept(&listener).receive(), ["system.multicall", "prepare", "accept", "commit"]);
}

#[test]
fn no_request_is_written_into_the_middle_of_a_large_one() {
    let (listener, address) = listen();
    let fixture = Fixture::distant(address);
    fixture.send(prepare(1));
    let mut peer = Peer::accept(&listener);
    peer.receive();
    // The value exceeds the combined socket buffers of both sides. The mock peer cannot assemble pieces.
    fixture.connection.peer.set_takes_pieces(false);
    let (instance, ballot) = (Instance::default(), Ballot { round: 1, node: node(8000) });
    let value = Value::new(&format!("<string>{}</string>", "x".repeat(32 << 20)));
    fixture.send(Message::Paxos(paxos::Message::Accept { instance, ballot, value }));
    fixture.send(prepare(2));
    assert_eq!(fixture.connection.state.lock().in_flight.len(), 2);
    assert_eq!(peer.receive(), ["accept"]);
    peer.respond(&promise());
    peer.respond(&Answer::default());
    assert_eq!(peer.receive(), ["prepare"]);
}

#[test]
fn commit_waits_for_another_message_or_a_tick() {
    let (listener, address) = listen();
    let fixture = Fixture::new(address);
    fixture.send(commit());
    fixture.send(prepare(1));
    let mut peer = Peer::accept(&listener);
    assert_eq!(peer.receive(), ["system.multicall", "commit", "prepare"]);
    peer.respond(&[[Answer::default()], [promise()]]);
    fixture.assert_arrivals(1);
    fixture.send(commit());
    fixture.connection.flush();
    assert_eq!(peer.receive(), ["commit"]);
}

#[test]
fn request_is_retried_once_if_connection_closes() {
    let (listener, address) = listen();
    let fixture = Fixture::new(address);
    fixture.send(prepare(1));
    for _ in 0..2 {
        assert_eq!(Peer::accept(&listener).receive(), ["prepare"]);
    }
    fixture.send(accept());
    assert_eq!(Peer::accept(&listener).receive(), ["accept"], "and no third time");
}

#[test]
fn at_most_once_message_is_not_retried() {
    let (listener, address) = listen();
    let fixture = Fixture::new(address);
    fixture.send(Message::Strong(strong::Message::Change { id: 1, change: Change::Remove { node: node(8001) } }));
    let method = Peer::accept(&listener).receive();
    assert_eq!(method.len(), 1, "{method:?}");
    fixture.send(prepare(1));
    assert_eq!(Peer::accept(&listener).receive(), ["prepare"]);
}

#[test]
fn peer_crash_is_detected_immediately() {
    let (listener, address) = listen();
    let fixture = Fixture::new(address);
    fixture.send(prepare(1));
    let mut peer = Peer::accept(&listener);
    peer.receive();
    peer.respond(&promise());
    fixture.assert_arrivals(1);
    // The peer crashes while the connection is idle, so the node must notice without sending a message.
    drop((listener, peer));
    assert!(matches!(fixture.next(), Input::Disconnected(peer) if peer == node(8001)));
}

#[test]
fn malformed_response_fails_only_its_request() {
    let (listener, address) = listen();
    let fixture = Fixture::new(address);
    fixture.send(prepare(1));
    let mut peer = Peer::accept(&listener);
    peer.receive();
    peer.0.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n<no>").unwrap();
    fixture.send(prepare(2));
    assert_eq!(peer.receive(), ["prepare"]);
    peer.0.write_all(b"SMTP ready\r\n\r\n").unwrap();
    // A request that is pipelined before the node has reconnected would fail with the former stream.
    let mut peer = Peer::accept(&listener);
    fixture.send(prepare(3));
    assert_eq!(peer.receive(), ["prepare"]);
    peer.respond(&promise());
    fixture.assert_arrivals(1);
}

#[test]
fn the_queue_for_a_hung_peer_is_bounded_in_bytes() {
    let (mut queue, value) = (SendQueue::default(), Value::new(&"x".repeat(1 << 20)));
    for generation in 0..100 {
        let (instance, ballot) = (Instance::default(), Ballot { round: 1, node: node(8000) });
        let message = Message::Paxos(paxos::Message::Accept { instance, ballot, value: value.clone() });
        queue.push(Outgoing { to: node(8001), generation, identity: Arc::default(), clock: Stamp::default(), message });
        let batch = queue.take_batch();
        queue.put_back(batch);
    }
    assert_eq!(Vec::from_iter(queue.iter().map(|outgoing| outgoing.generation)), Vec::from_iter(36..100));
}

#[test]
fn connection_is_reopened_if_the_wrong_node_responds() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let fixture = Fixture::new(listener.local_addr().unwrap().to_string());
    fixture.send(prepare(1));
    let (mut other, mut body) = (Peer::accept(&listener), Vec::new());
    other.receive();
    synod_xmlrpc::to_fault(&IGNORED.fault("this node is 8002"), &mut body);
    write!(other.0, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
    other.0.write_all(&body).unwrap();
    assert!(other.receive().is_empty());
    let mut peer = Peer::accept(&listener);
    fixture.send(prepare(2));
    assert_eq!(peer.receive().len(), 1);
}
