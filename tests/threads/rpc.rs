//! The HTTP server's connection table, its poller, its threads and its deferred replies.
//!
//! The sockets and the connections are stand-ins.

mod connection;
#[path = "../../src/http/connection_table.rs"]
#[allow(dead_code, reason = "nothing here refuses a client")]
mod connection_table;
#[path = "../../src/http/deferred.rs"]
#[allow(dead_code, unreachable_pub, unused_imports, reason = "other files of the library use it")]
mod deferred;
pub(crate) mod fakes;
#[path = "../../src/http/parked.rs"]
mod parked;
#[path = "../../src/http/poller.rs"]
#[allow(dead_code, reason = "nothing here blocks")]
mod poller;
#[path = "../../src/http/pool.rs"]
mod pool;
#[path = "../../src/http/shutdown.rs"]
#[allow(dead_code, reason = "nothing here waits for a real socket")]
mod shutdown;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use shuttle::rand::Rng;
use shuttle::sync::mpsc::channel;
use shuttle::thread;

use self::connection::Connection;
use self::connection_table::{ConnectionTable, Full, SlotKind};
use self::deferred::DeferredReply;
use self::fakes::{Client, connect};
use self::fakes::{buffered, gzip, reply, session, socket, watcher};
use self::poller::Poller;
use self::reply::Reply;
use crate::sync::{Instant, Race};
use crate::{assert_detects, explore};

/// The call whose client disconnects before the response.
const ABANDONED_CALL: u32 = 99;
/// A long poll for a change that never happens.
const LONG_POLL: u32 = 98;

/// How long the server waits for its connections to close before it checks again.
const GRACE: Duration = Duration::from_secs(60);

/// A call on its way to the driver.
type Deferred = (u32, DeferredReply);

/// One client makes two calls, and another disconnects during its call. The server shuts down after the calls, during
/// them, or by force.
fn serve_and_close() {
    let connections = Arc::new(ConnectionTable::new(2).unwrap());
    let poller = Poller::start(Arc::clone(&connections)).unwrap();
    let (service, calls) = channel::<Deferred>();
    let driver = thread::spawn(move || answer(calls.iter()));
    let clients = [&[1, 2][..], &[ABANDONED_CALL]].map(|numbers| {
        let (client, stream) = connect();
        let slot = connections.admit(&stream, Ipv4Addr::LOCALHOST.into(), SlotKind::General).ok().unwrap();
        poller.park(Connection::open(stream, Arc::clone(&poller), service.clone(), slot));
        thread::spawn(move || call(client, numbers))
    });
    drop(service);
    let mut rng = shuttle::rand::thread_rng();
    let (closes_early, by_force) = (rng.gen_ratio(1, 2), rng.gen_ratio(1, 4));
    let mut received = 0;
    let mut join = |clients: [thread::JoinHandle<usize>; 2]| {
        received = clients.map(|client| client.join().unwrap()).iter().sum();
    };
    let mut clients = Some(clients);
    if !closes_early {
        clients.take().into_iter().for_each(&mut join);
    }
    connections.shutdown_signal().raise();
    poller.wake();
    poller.end();
    if by_force {
        connections.shut_all();
    }
    while !connections.wait_until_empty(Instant::now() + GRACE) {}
    clients.into_iter().for_each(join);
    let answered = driver.join().unwrap();
    assert!(connections.is_empty() && connections.served() == 0);
    match (closes_early, by_force) {
        (false, _) => assert_eq!(received, 2, "a call without an answer"),
        (true, false) => assert_eq!(received, answered, "a call was read and not answered"),
        (true, true) => assert!(received <= answered),
    }
}

/// The fake driver: responds to the calls, and returns the number of ordinary ones.
fn answer(calls: impl Iterator<Item = Deferred>) -> usize {
    let mut answered = 0;
    for (number, deferred) in calls {
        if number == ABANDONED_CALL {
            let (leaves, has_left) = channel();
            deferred.if_gone(Box::new(move || leaves.send(()).unwrap()));
            has_left.recv().expect("a notice of the disconnect");
        } else if number == LONG_POLL {
            let (hurries, is_hurried) = channel();
            deferred.if_hurried(Box::new(move || hurries.send(()).unwrap()));
            deferred.allow_eviction();
            is_hurried.recv().expect("a notice of eviction");
        } else {
            answered += 1;
        }
        deferred.send(Reply::new(number));
    }
    answered
}

/// The fake client: makes the calls, and returns the number of responses.
fn call(client: Client, numbers: &[u32]) -> usize {
    let mut received = 0;
    for &number in numbers {
        client.send(number);
        if number == ABANDONED_CALL {
            break;
        }
        let Some(answer) = client.receive() else { break };
        assert_eq!(answer, number, "the answer to another call");
        received += 1;
    }
    received
}

/// A long poll holds the only slot of the connection table, which another client needs.
fn eviction() {
    let connections = Arc::new(ConnectionTable::new(1).unwrap());
    let poller = Poller::start(Arc::clone(&connections)).unwrap();
    let (service, calls) = channel::<Deferred>();
    let driver = thread::spawn(move || answer(calls.iter()));
    let clients = [LONG_POLL, 1].map(|number| {
        let (client, stream) = connect();
        let slot = loop {
            match connections.admit(&stream, Ipv4Addr::LOCALHOST.into(), SlotKind::General) {
                Ok(slot) => break slot,
                // Eviction fails while a thread is serving the connection, so retry.
                Err(_) if !poller.evict(None) => thread::yield_now(),
                Err(_) => {}
            }
        };
        poller.park(Connection::open(stream, Arc::clone(&poller), service.clone(), slot));
        thread::spawn(move || call(client, &[number]))
    });
    drop(service);
    let [first, second] = clients.map(|client| client.join().unwrap());
    // The long poll gets no response only if it was evicted before its request was read.
    assert!(first <= 1 && second == 1, "a client without an answer");
    poller.end();
    connections.shutdown_signal().raise();
    poller.wake();
    driver.join().unwrap();
    while !connections.wait_until_empty(Instant::now() + GRACE) {}
    assert!(connections.is_empty() && connections.served() == 0);
}

/// Clients connect and disconnect at a table with two slots, at most one per address.
fn admission() {
    let connections = Arc::new(ConnectionTable::new(2).unwrap());
    let present = Arc::new(AtomicUsize::new(0));
    let clients = [1, 1, 2, 3].map(|address| {
        let (connections, present) = (Arc::clone(&connections), Arc::clone(&present));
        thread::spawn(move || {
            let address = IpAddr::from([10, 0, 0, address]);
            match connections.admit(&connect().1, address, SlotKind::General) {
                Ok(slot) => {
                    assert!(present.fetch_add(1, Ordering::SeqCst) < 2, "more connections than slots");
                    assert!((1..=2).contains(&connections.served()));
                    present.fetch_sub(1, Ordering::SeqCst);
                    drop(slot);
                }
                Err(Full::Address(full)) => assert_eq!(full, address),
                Err(Full::Table) => {}
            }
        })
    });
    while !connections.wait_until_empty(Instant::now() + GRACE) {}
    clients.into_iter().for_each(|client| client.join().unwrap());
    assert!(connections.is_empty() && connections.served() == 0);
    for address in [1, 2] {
        let slot = connections.admit(&connect().1, IpAddr::from([10, 0, 0, address]), SlotKind::General);
        assert!(slot.is_ok(), "a slot is leaked");
    }
}

#[test]
fn connection_table_enforces_its_limit_and_leaks_no_slot() {
    explore(admission);
}

#[test]
fn every_client_receives_its_own_responses() {
    explore(serve_and_close);
}

#[test]
fn a_waiting_call_can_be_evicted() {
    explore(eviction);
}

#[test]
fn event_lost_before_socket_registration_is_detected() {
    assert_detects(Race::UnseenEvent, serve_and_close);
}

#[test]
fn event_lost_while_sending_a_reply_is_detected() {
    assert_detects(Race::ForgottenEvent, serve_and_close);
}

#[test]
fn reply_left_to_a_sleeping_poller_is_detected() {
    assert_detects(Race::ForgottenReply, serve_and_close);
}
