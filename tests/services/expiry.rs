//! Expiry of keys with a TTL, and of sessions with their keys and locks, also across a leader failure.

use std::time::{Duration, Instant};

use synod::api::{Got, ListedSessions, LockAnswer, LockRow, Renewed, RenewedAll, WriteOptions, Wrote};
use synod::protocol::faults::{BAD_OPTION, NO_SESSION};

use crate::support::nodes::{Nodes, fault};
use crate::support::wait_for;

fn in_session(session: u64) -> WriteOptions {
    WriteOptions { session: Some(session), ..WriteOptions::default() }
}

fn open(nodes: &Nodes, ttl_ms: u64) -> u64 {
    nodes.call::<Wrote>(0, "session.open", &(ttl_ms, "a test")).id.unwrap()
}

#[test]
fn a_silent_clients_session_keys_and_locks_expire_on_all_nodes() {
    let nodes = Nodes::production(3);
    let bind = |key: &str, ttl_ms| {
        let earliest_expiry = Instant::now() + Duration::from_millis(ttl_ms);
        let id = open(&nodes, ttl_ms);
        let put = nodes.client(1).call::<_, Wrote>("kv.put", &(key, 1, in_session(id)));
        let lock = nodes.client(2).call::<_, LockAnswer>("lock.acquire", &(key, "me", 0, 0, in_session(id)));
        let is_bound = put.is_ok() && lock.as_ref().is_ok_and(|lock| lock.granted);
        assert!(is_bound || Instant::now() >= earliest_expiry, "failed within the TTL: {put:?}, {lock:?}");
        is_bound.then_some(id)
    };
    let alive = bind("heard", 300_000).unwrap();
    // On a busy machine the session may expire before everything is bound to it, so each attempt doubles the TTL.
    let silent = (0..8).find_map(|attempt| bind("silent", 300 << attempt)).expect("no session lasted for two writes");
    let timed = WriteOptions { ttl_ms: Some(300), ..WriteOptions::default() };
    nodes.call::<Wrote>(0, "kv.put", &("timed", 1, timed));
    for node in nodes.all() {
        wait_for("the end of the session", || {
            ["silent", "timed"].iter().all(|key| !nodes.call::<Got>(node, "kv.get", &(key,)).found)
        });
        assert!(nodes.call::<Got>(node, "kv.get", &("heard",)).found);
    }
    let rows = nodes.call::<ListedSessions>(0, "session.list", &()).entries;
    assert_eq!(rows.iter().map(|row| (row.id, row.keys, row.locks)).collect::<Vec<_>>(), [(alive, 1, 1)]);
    assert_eq!(fault(nodes.client(1).call::<_, Renewed>("session.renew", &(silent,))).code, NO_SESSION.code);
    for node in nodes.all() {
        assert_eq!(nodes.call::<RenewedAll>(node, "session.renew_all", &([silent, alive],)).ended, [silent]);
    }
    let too_many = nodes.client(0).call::<_, RenewedAll>("session.renew_all", &(vec![alive; 10_001],));
    assert_eq!(fault(too_many).code, BAD_OPTION.code);
    let freed: LockAnswer = nodes.call(0, "lock.acquire", &("silent", "another", 1000));
    assert!(freed.granted);
}

#[test]
fn a_session_outlives_its_leader() {
    let mut nodes = Nodes::production(3);
    let id = open(&nodes, 300_000);
    nodes.call::<Wrote>(0, "kv.put", &("k", 1, in_session(id)));
    let leads =
        |nodes: &Nodes, node| nodes.status(node).log.is_some_and(|log| log.leader == Some(nodes.status(node).node));
    let leader = nodes.all().find(|node| leads(&nodes, *node)).unwrap();
    nodes.kill(leader);
    let left = (leader + 1) % 3;
    assert_eq!(nodes.call::<Renewed>(left, "session.renew", &(id,)), Renewed { ttl_ms: 300_000 });
    assert!(nodes.call::<Got>(left, "kv.get", &("k",)).found);
    nodes.call::<Wrote>(left, "session.close", &(id,));
    assert!(!nodes.call::<Got>(left, "kv.get", &("k",)).found);
}

#[test]
fn reported_ttls_advance_without_writes() {
    const TTL_MS: u64 = 600_000;
    let nodes = Nodes::production(3);
    nodes.call::<Wrote>(0, "kv.put", &("k", 1, WriteOptions { ttl_ms: Some(TTL_MS), ..WriteOptions::default() }));
    nodes.call::<LockAnswer>(0, "lock.acquire", &("l", "me", TTL_MS));
    for node in nodes.all() {
        let lock = || nodes.call::<Vec<LockRow>>(node, "lock.list", &()).remove(0);
        let key = || nodes.call::<Got>(node, "kv.get", &("k",)).expires_in_ms.unwrap();
        let (first, left) = (lock(), key());
        wait_for("time to pass", || {
            let now = lock();
            now.held_for_ms > first.held_for_ms && now.expires_in_ms < first.expires_in_ms && key() < left
        });
    }
}
