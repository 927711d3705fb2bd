//! Positions of another history: from before a restart, from another cluster, or from after what a backup holds. Whoever
//! goes on from one is told, and not left to miss events in silence.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use serde::Serialize;
use synod::api::{BoardStatus, Changes as Seen, EntryRow};
use synod::api::{History, Watched, WriteOptions, Wrote};
use synod::protocol::faults::{FORGOTTEN, OTHER_HISTORY};
use synod::rpc::client::CallError;
use synod::xmlrpc::Fault;

use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, until_so};

/// With request ids, so that a write goes on to the next leader, should a busy machine elect one.
fn put(nodes: &Nodes, times: usize) -> u64 {
    static SEQUENCE: AtomicU64 = AtomicU64::new(1);
    let once = |_| {
        let request = Some(format!("writer/{}", SEQUENCE.fetch_add(1, Ordering::Relaxed)));
        nodes.call::<Wrote>(0, "kv.put", &("k", "v", WriteOptions { request, ..WriteOptions::default() })).counter
    };
    (0..times).map(once).max().unwrap()
}

fn keys(nodes: &Nodes, node: usize, since: impl Serialize, ms: u32) -> Result<Watched, CallError> {
    nodes.client(node).call("kv.watch", &("", since, ms))
}

#[track_caller]
fn is_of_another<T: std::fmt::Debug>(answer: Result<T, CallError>) -> Fault {
    let fault = fault(answer);
    assert_eq!(fault.code, OTHER_HISTORY.code, "{fault}");
    assert!(fault.string.contains("list again"), "{fault}");
    fault
}

#[test]
fn a_counter_from_before_a_restart_is_refused() {
    let nodes = Nodes::lab(3);
    let old = put(&nodes, 30);
    let place = keys(&nodes, 0, "", 0).unwrap().position.unwrap();
    nodes.restart_all();
    let new = put(&nodes, 3);
    assert!(new < old);
    // Any node says so: also one that may be behind asks before it does.
    for node in nodes.all() {
        is_of_another(keys(&nodes, node, old, 60_000));
        is_of_another(nodes.client(node).call::<_, Watched>("board.strong.watch", &(old, 60_000)));
        is_of_another(nodes.client(node).call::<_, History>("files.history", &(old,)));
        is_of_another(keys(&nodes, node, &place, 60_000));
    }
    // The new life passes the counter: as a number it is as good as any, but the text is known to be none of its own.
    let passed = put(&nodes, 40);
    assert!(passed > old);
    assert!(!keys(&nodes, 0, old, 0).unwrap().events.is_empty());
    is_of_another(keys(&nodes, 1, &place, 0));
}

#[test]
fn who_waits_while_the_nodes_begin_anew_is_told() {
    let nodes = Nodes::lab(3);
    let last = put(&nodes, 20);
    let waits = {
        let client = nodes.client(1).clone();
        thread::spawn(move || client.call::<_, Watched>("kv.watch", &("", last, 60_000)))
    };
    until_so("the watch to begin", || nodes.status(1).generation == 1);
    nodes.restart_all();
    put(&nodes, 1);
    // It had begun before, or begins after it.
    let answer = waits.join().unwrap();
    assert!(answer.is_err(), "{answer:?}");
}

/// Each node numbers the changes of its eventual board by itself, and goes on with that when the lab begins anew.
#[test]
fn a_watch_of_the_eventual_board_from_before_a_restart_is_told() {
    let mut nodes = Nodes::lab(3);
    let changes = |nodes: &Nodes| nodes.call::<BoardStatus>(0, "board.eventual.status", &()).changes;
    let post = |nodes: &Nodes, times: u64| {
        (0..times).for_each(|_| _ = nodes.call::<EntryRow>(0, "board.eventual.post", &("news",)));
    };
    let is_told = |answer: Result<Seen, CallError>| {
        let fault = fault(answer);
        assert!(fault.code == FORGOTTEN.code && fault.string.contains("list again, and resume from there"), "{fault}");
    };
    let watch = |nodes: &Nodes, since: u64| nodes.client(0).call::<_, Seen>("board.eventual.watch", &(since, 0));
    post(&nodes, 3);
    let old = changes(&nodes);
    let waits = {
        let client = nodes.client(0).clone();
        thread::spawn(move || client.call::<_, Seen>("board.eventual.watch", &(old, 60_000)))
    };
    nodes.restart_all();
    // It had begun before, or begins after it.
    is_told(waits.join().unwrap());
    // That is on the disk before anything is posted; and as many posts as before are other ones.
    for posts in [0, old, 1] {
        post(&nodes, posts);
        nodes.kill(0);
        nodes.start(0);
        (0..=old).for_each(|since| is_told(watch(&nodes, since)));
    }
    let now = changes(&nodes);
    post(&nodes, 1);
    assert_eq!(watch(&nodes, now).unwrap().events.len(), 1);
}

/// As after a backup was put back on all nodes: the numbers are the same, and what they stand for is not.
#[test]
fn a_position_of_the_eventual_board_is_good_for_the_process_that_told_it() {
    let mut nodes = Nodes::lab(3);
    let watch = |nodes: &Nodes, node: usize, since: &str| {
        nodes.client(node).call::<_, Seen>("board.eventual.watch", &(since, 0))
    };
    let post = |nodes: &Nodes| _ = nodes.call::<EntryRow>(0, "board.eventual.post", &("news",));
    post(&nodes);
    let last = nodes.call::<BoardStatus>(0, "board.eventual.status", &()).changes;
    let position = watch(&nodes, 0, &last.to_string()).unwrap().position.unwrap();
    post(&nodes);
    let seen = watch(&nodes, 0, &position).unwrap();
    assert_eq!((seen.events.len(), seen.next), (1, last + 1));
    is_of_another(watch(&nodes, 1, &position));
    nodes.kill(0);
    nodes.start(0);
    post(&nodes);
    is_of_another(watch(&nodes, 0, &position));
    is_of_another(watch(&nodes, 0, &seen.position.unwrap()));
}

#[test]
fn a_position_of_another_cluster_is_refused_also_where_the_counter_is_passed() {
    let (ours, theirs) = (Nodes::service(3), Nodes::service(3));
    let last = put(&theirs, 5);
    let text = |answer: Watched| answer.position.unwrap();
    // Both histories begin with the same empty entry: up to there a place of one is one of the other.
    let far = until("the node to have come so far", || keys(&theirs, 0, "0", 0).ok().filter(|seen| seen.next >= last));
    let foreign = text(far);
    is_of_another(keys(&ours, 0, &foreign, 0));
    put(&ours, 20);
    is_of_another(keys(&ours, 0, &foreign, 0));
    is_of_another(ours.client(0).call::<_, Watched>("board.strong.watch", &(&foreign, 0)));
    is_of_another(ours.client(0).call::<_, History>("files.history", &(&foreign,)));
    // One's own is known at every node, also after its events; and it is not there for who gives numbers.
    let own = text(keys(&ours, 0, "", 0).unwrap());
    let event = put(&ours, 1);
    for node in ours.all() {
        let seen = until("the event", || {
            let seen = keys(&ours, node, &own, 1000).unwrap();
            (!seen.events.is_empty()).then_some(seen)
        });
        assert_eq!(seen.events[0].counter, event);
        assert_eq!(keys(&ours, node, event, 0).unwrap().position, None);
    }
    let files: History = ours.call(0, "files.history", &("",));
    assert!(files.position.is_some());
    for wrong in ["x", "1.2.3", "-1", "1.2.zz", "1..", "1.2.0000000000000000.1"] {
        assert_eq!(fault(keys(&ours, 0, wrong, 0)).code, -32602, "{wrong}");
    }
}

#[test]
fn a_position_of_another_cluster_is_refused_after_a_snapshot() {
    let (mut ours, theirs) = (Nodes::service(1), Nodes::service(1));
    let [own, foreign] = [&ours, &theirs].map(|nodes| keys(nodes, 0, put(nodes, 1).to_string(), 0).unwrap());
    let last = own.next.max(foreign.next);
    let (own, foreign) = (own.position.unwrap(), foreign.position.unwrap());
    let large = "x".repeat(60_000);
    until_so("a snapshot", || {
        (0..20).for_each(|_| _ = ours.call::<Wrote>(0, "kv.put", &("k", &large)));
        ours.status(0).log.unwrap().snapshot > last
    });
    ours.kill(0);
    ours.start(0);
    let board = |since: &str| ours.client(0).call::<_, Watched>("board.strong.watch", &(since, 0));
    is_of_another(board(&foreign));
    is_of_another(keys(&ours, 0, &foreign, 0));
    is_of_another(ours.client(0).call::<_, History>("files.history", &(&foreign,)));
    board(&own).unwrap();
    // A watch that began on release 0.2.0 continues, and gets the ID.
    let legacy = own.rsplit_once('.').unwrap().0;
    assert_eq!(board(legacy).unwrap().position.unwrap().split('.').count(), 4);
}

#[test]
fn the_shell_says_that_the_nodes_have_begun_anew() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    for number in 0..20 {
        session.tell(&format!("put k{number} v"), "Key '");
    }
    let watch = Shell::connect(sandbox.port(1)).start("watch k 20");
    thread::scope(|scope| {
        let seen = scope.spawn(|| watch.finish());
        let mut number = 0;
        session.tell("restart --all", "All nodes are restarted");
        while !seen.is_finished() {
            number += 1;
            session.tell(&format!("put k{number} anew"), "Key '");
            if number % 50 == 0 {
                session.tell("restart --all", "All nodes are restarted");
            }
        }
        let ran = seen.join().unwrap();
        assert!(ran.stdout.contains("the cluster was reset"), "{}{}", ran.stdout, ran.stderr);
        assert!(ran.stdout.contains("anew' (version 1;"), "{}", ran.stdout);
    });
    session.leave();
}
