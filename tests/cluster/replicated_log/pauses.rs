//! The leader is paused, and resumes without knowing how much time has passed.

use std::thread;

use synod::api::WriteOptions;
use synod::api::{Got, LockAnswer, Wrote};
use synod::protocol::faults::{FENCED, UNAVAILABLE, UNKNOWN};
use synod::protocol::values::shown;
use synod::rpc::client::CallError;

use super::load::Writers;
use super::{all_but, assert_states_converge, get, impatient_client, leader, leader_among, put};
use crate::support::nodes::{Nodes, address_of};
use crate::support::{until, wait_for};

#[test]
fn a_paused_leader_steps_down_and_serves_no_stale_read() {
    let mut nodes = Nodes::production(3);
    Writers::during(&mut nodes, 2, |nodes, writers| {
        for round in 1..=3 {
            let (paused, epoch) = leader(nodes);
            let others = all_but(nodes, paused);
            put(nodes, &others, "watched", "old", &format!("before/{round}"));
            nodes.process(paused).signal("STOP");
            let (_, next) = leader_among(nodes, &others);
            assert!(next > epoch, "{next} after {epoch}");
            let new = format!("new {round}");
            put(nodes, &others, "watched", &new, &format!("after/{round}"));
            writers.wait_for_writes(4);
            // Some reads start during the pause, and some right after it. Each may fail, but none may be stale.
            let early = start_reads(nodes, paused, 8);
            nodes.process(paused).signal("CONT");
            let late = start_reads(nodes, paused, 8);
            for answer in early.into_iter().chain(late) {
                if let Some(value) = answer.join().unwrap() {
                    assert_eq!(value, new, "read from a leader that slept");
                }
            }
            wait_for("the leader that slept to follow", || {
                super::try_status(nodes, paused).is_some_and(|status| status.epoch >= Some(next))
            });
        }
    });
    assert_states_converge(&nodes);
}

/// Starts concurrent reads of the key at one node. A failed read yields `None`.
fn start_reads(nodes: &Nodes, node: usize, times: usize) -> Vec<thread::JoinHandle<Option<String>>> {
    let start_reads = |_| {
        let client = nodes.client(node).clone();
        thread::spawn(move || {
            let got: Got = client.call("kv.get", &("watched",)).ok()?;
            Some(shown(&got.value.expect("it was written before")))
        })
    };
    (0..times).map(start_reads).collect()
}

#[test]
fn a_lock_expires_during_a_leader_pause_and_the_old_holder_is_fenced() {
    let mut nodes = Nodes::production(3);
    let (paused, _) = leader(&nodes);
    let others = all_but(&nodes, paused);
    let lock: LockAnswer = nodes.call(paused, "lock.acquire", &("l", "one", 3000));
    let old = lock.token.expect("the lock was free");
    let guarded = |token, request: &str| WriteOptions {
        request: Some(request.to_owned()),
        token: Some(token),
        ..WriteOptions::default()
    };
    let _: Wrote = nodes.call(paused, "kv.put", &("guarded", "one", guarded(old, "one/1")));
    nodes.process(paused).signal("STOP");

    // The next waiter gets the lock from the other nodes once the TTL has passed.
    let lock: LockAnswer = until("the lock to expire", || {
        others.iter().find_map(|&node| {
            let options = WriteOptions { deadline_ms: Some(1000), ..WriteOptions::default() };
            let lock: LockAnswer =
                impatient_client(&nodes, node).call("lock.acquire", &("l", "two", 600_000, 60_000, options)).ok()?;
            lock.granted.then_some(lock)
        })
    });
    let new = lock.token.expect("a grant has a token");
    assert!(new > old, "{new} after {old}");
    let _: Wrote = until("the new holder to write", || {
        others.iter().find_map(|&node| {
            impatient_client(&nodes, node).call("kv.put", &("guarded", "two", guarded(new, "two/1"))).ok()
        })
    });

    // The old holder writes at the paused node: once before it resumes, and then until the result is definite.
    let client = nodes.client(paused).clone();
    let early = thread::spawn({
        let options = guarded(old, "one/2");
        move || client.call::<_, Wrote>("kv.put", &("guarded", "stale", options))
    });
    nodes.process(paused).signal("CONT");
    let refused = |answer: Result<Wrote, CallError>| match answer {
        Err(CallError::Fault(fault)) if fault.code == FENCED.code => true,
        Err(CallError::Fault(fault)) if [UNAVAILABLE, UNKNOWN].map(|kind| kind.code).contains(&fault.code) => false,
        other => panic!("the old holder's write on {}: {other:?}", address_of(nodes.ports.at(paused))),
    };
    refused(early.join().unwrap());
    wait_for("the old holder to be refused", || {
        refused(nodes.client(paused).call("kv.put", &("guarded", "stale", guarded(old, "one/3"))))
    });
    for node in nodes.all() {
        assert_eq!(get(&nodes, &[node], "guarded"), Some(("two".to_owned(), 2)), "read from node {node}");
    }
    assert_states_converge(&nodes);
}
