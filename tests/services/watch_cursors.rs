//! Watch cursors from another history: from before a restart, from another cluster, or newer than a restored backup. A
//! client that resumes from one gets a fault instead of silently missing events. Also cursors beyond 32 bits.

use std::assert_matches;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use serde::Serialize;
use serde_json::{Value as Json, json};
use synod::api::{BoardStatus, Changes as Seen, EntryRow};
use synod::api::{History, Watched, WriteOptions, Wrote};
use synod::protocol::faults::{FORGOTTEN, OTHER_HISTORY};
use synod::rpc::client::CallError;
use synod::xmlrpc::Fault;

use crate::admin::backup::{back_up, restored};
use crate::support::http;
use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, wait_for};

/// Uses request IDs, so that a write is retried at the next leader, should a busy machine elect one.
fn put(nodes: &Nodes, times: usize) -> u64 {
    static SEQUENCE: AtomicU64 = AtomicU64::new(1);
    let once = |_| {
        let request = Some(format!("writer/{}", SEQUENCE.fetch_add(1, Ordering::Relaxed)));
        nodes.call::<Wrote>(0, "kv.put", &("k", "v", WriteOptions { request, ..WriteOptions::default() })).counter
    };
    (0..times).map(once).max().unwrap()
}

fn watch_keys(nodes: &Nodes, node: usize, since: impl Serialize, ms: u32) -> Result<Watched, CallError> {
    nodes.client(node).call("kv.watch", &("", since, ms))
}

#[track_caller]
fn assert_other_history<T: std::fmt::Debug>(answer: Result<T, CallError>) -> Fault {
    let fault = fault(answer);
    assert_eq!(fault.code, OTHER_HISTORY.code, "{fault}");
    assert!(fault.string.contains("list again"), "{fault}");
    fault
}

#[test]
fn a_revision_from_before_a_restart_is_refused() {
    let nodes = Nodes::lab(3);
    let old = put(&nodes, 30);
    let cursor = watch_keys(&nodes, 0, "", 0).unwrap().position.unwrap();
    nodes.restart_all();
    let new = put(&nodes, 3);
    assert!(new < old);
    // Every node refuses the cursor. A node that may be lagging checks with the leader first.
    for node in nodes.all() {
        assert_other_history(watch_keys(&nodes, node, old, 60_000));
        assert_other_history(nodes.client(node).call::<_, Watched>("board.strong.watch", &(old, 60_000)));
        assert_other_history(nodes.client(node).call::<_, History>("files.history", &(old,)));
        assert_other_history(watch_keys(&nodes, node, &cursor, 60_000));
    }
    // Once the new history passes the old revision, the bare number is valid again, but the cursor string is not.
    let passed = put(&nodes, 40);
    assert!(passed > old);
    assert!(!watch_keys(&nodes, 0, old, 0).unwrap().events.is_empty());
    assert_other_history(watch_keys(&nodes, 1, &cursor, 0));
}

#[test]
fn a_pending_watch_fails_when_the_cluster_is_reset() {
    let nodes = Nodes::lab(3);
    let last = put(&nodes, 20);
    let waits = {
        let client = nodes.client(1).clone();
        thread::spawn(move || client.call::<_, Watched>("kv.watch", &("", last, 60_000)))
    };
    wait_for("the watch to begin", || nodes.status(1).generation == 1);
    nodes.restart_all();
    put(&nodes, 1);
    // The watch may have started before or after the restart.
    let answer = waits.join().unwrap();
    assert!(answer.is_err(), "{answer:?}");
}

/// Each node numbers its eventual board's changes itself, and continues the numbering across a lab restart.
#[test]
fn an_eventual_board_watch_from_before_a_restart_fails() {
    let mut nodes = Nodes::lab(3);
    let changes = |nodes: &Nodes| nodes.call::<BoardStatus>(0, "board.eventual.status", &()).changes;
    let post = |nodes: &Nodes, times: u64| {
        (0..times).for_each(|_| _ = nodes.call::<EntryRow>(0, "board.eventual.post", &("news",)));
    };
    let assert_compacted = |answer: Result<Seen, CallError>| {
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
    // The watch may have started before or after the restart.
    assert_compacted(waits.join().unwrap());
    // The restart is durable before anything is posted, and new posts do not make the old numbers valid again.
    for posts in [0, old, 1] {
        post(&nodes, posts);
        nodes.kill(0);
        nodes.start(0);
        (0..=old).for_each(|since| assert_compacted(watch(&nodes, since)));
    }
    let now = changes(&nodes);
    post(&nodes, 1);
    assert_eq!(watch(&nodes, now).unwrap().events.len(), 1);
}

/// A cursor is valid only in the process that issued it. In another process, for example after a restore on all nodes,
/// the same sequence numbers could denote different changes.
#[test]
fn an_eventual_board_cursor_is_valid_only_in_the_issuing_process() {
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
    assert_other_history(watch(&nodes, 1, &position));
    nodes.kill(0);
    nodes.start(0);
    post(&nodes);
    assert_other_history(watch(&nodes, 0, &position));
    assert_other_history(watch(&nodes, 0, &seen.position.unwrap()));
}

#[test]
fn a_cursor_of_another_cluster_is_refused_even_below_the_current_revision() {
    let (ours, theirs) = (Nodes::production(3), Nodes::production(3));
    let last = put(&theirs, 5);
    let text = |answer: Watched| answer.position.unwrap();
    // Both histories start with the same empty entry, so a cursor up to there is valid in both.
    let far =
        until("the node to have come so far", || watch_keys(&theirs, 0, "0", 0).ok().filter(|seen| seen.next >= last));
    let foreign = text(far);
    assert_other_history(watch_keys(&ours, 0, &foreign, 0));
    put(&ours, 20);
    assert_other_history(watch_keys(&ours, 0, &foreign, 0));
    assert_other_history(ours.client(0).call::<_, Watched>("board.strong.watch", &(&foreign, 0)));
    assert_other_history(ours.client(0).call::<_, History>("files.history", &(&foreign,)));
    // Every node accepts the cluster's own cursor, also after later events. A numeric `since` gets no cursor string.
    let own = text(watch_keys(&ours, 0, "", 0).unwrap());
    let event = put(&ours, 1);
    for node in ours.all() {
        let seen = until("the event", || {
            let seen = watch_keys(&ours, node, &own, 1000).unwrap();
            (!seen.events.is_empty()).then_some(seen)
        });
        assert_eq!(seen.events[0].counter, event);
        assert_eq!(watch_keys(&ours, node, event, 0).unwrap().position, None);
    }
    let files: History = ours.call(0, "files.history", &("",));
    assert!(files.position.is_some());
    for wrong in ["x", "1.2.3", "-1", "1.2.zz", "1..", "1.2.0000000000000000.1"] {
        assert_eq!(fault(watch_keys(&ours, 0, wrong, 0)).code, -32602, "{wrong}");
    }
}

#[test]
fn a_watch_cursor_of_another_cluster_is_refused_after_a_snapshot() {
    let (mut ours, theirs) = (Nodes::production(1), Nodes::production(1));
    let [own, foreign] = [&ours, &theirs].map(|nodes| watch_keys(nodes, 0, put(nodes, 1).to_string(), 0).unwrap());
    let last = own.next.max(foreign.next);
    let (own, foreign) = (own.position.unwrap(), foreign.position.unwrap());
    let large = "x".repeat(60_000);
    wait_for("a snapshot", || {
        (0..20).for_each(|_| _ = ours.call::<Wrote>(0, "kv.put", &("k", &large)));
        ours.status(0).log.unwrap().snapshot > last
    });
    ours.kill(0);
    ours.start(0);
    let board = |since: &str| ours.client(0).call::<_, Watched>("board.strong.watch", &(since, 0));
    assert_other_history(board(&foreign));
    assert_other_history(watch_keys(&ours, 0, &foreign, 0));
    assert_other_history(ours.client(0).call::<_, History>("files.history", &(&foreign,)));
    board(&own).unwrap();
    // A watch position without a cluster ID is still accepted, and the next position includes the cluster ID.
    let legacy = own.rsplit_once('.').unwrap().0;
    assert_eq!(board(legacy).unwrap().position.unwrap().split('.').count(), 4);
}

#[test]
fn the_shell_reports_a_cluster_reset_during_a_watch() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("put k old", "Key '");
    let mut watch = Shell::connect(sandbox.port(1)).session();
    watch.send("watch k 1h since 0", "Key 'k' is now 'old'");
    session.send("restart --all", "All nodes are restarted");
    session.send("put k new", "Key '");
    watch.read_until("watch", "watch 'k': the cluster was reset");
    watch.read_until("watch", "Key 'k' is now 'new' (version 1;");
    session.close();
}

/// After a restore, revisions and IDs exceed 32 bits, so XML-RPC clients receive them as doubles.
#[test]
fn a_number_sent_as_a_double_is_accepted_as_a_cursor() {
    let nodes = {
        let old = Nodes::production(3);
        let file = old.data().join("backup");
        back_up(&old, &file);
        restored(&file)
    };
    let port = nodes.ports.first();
    let writes = ["put k v", "board post p", "queue put q v", "session open 1h"];
    Shell::connect(port).commands(writes.iter().chain(&writes).chain(&["create f"])).success();
    let call = |method: &str, params: Json| nodes.call::<Json>(0, method, &params);
    let revision = &call("kv.history", json!(["k"]))["changes"][1]["counter"];
    let post = &call("board.strong.list", json!([]))[0]["id"];
    let item = &call("queue.list", json!(["q"]))["entries"][0]["id"];
    let session = &call("session.list", json!([]))["entries"][0]["id"];
    for (method, params, cursor, rows, count) in [
        ("kv.watch", r#"["k", _, 0]"#, revision, "/events", 1),
        ("kv.history", r#"["k", {"at": _}]"#, revision, "/changes", 1),
        ("board.strong.watch", "[_, 0]", revision, "/events", 2),
        ("files.history", "[_]", revision, "/lines", 1),
        ("board.strong.list", r#"[{"after": _}]"#, post, "", 1),
        ("queue.list", r#"["q", {"after": _}]"#, item, "/entries", 1),
        ("session.list", r#"[{"after": _}]"#, session, "/entries", 1),
    ] {
        let double = cursor.to_string();
        let integer = double.strip_suffix(".0").expect(method);
        for form in [&double, &format!("{double:?}"), integer] {
            let params = params.replace('_', form);
            let by_json = http::post(port, &format!("/v1/{method}"), &params, &["Content-Type: application/json"]).body;
            for result in [call(method, params.parse().unwrap()), by_json.parse().unwrap()] {
                let found = result.pointer(rows).and_then(Json::as_array).map(Vec::len);
                assert_eq!(found, Some(count), "{method} {params}: {result}");
            }
        }
    }
    let ran = Shell::connect(port).commands([format!("get k at {revision}"), format!("watch k 0 since {revision}")]);
    assert_matches!(ran.success()[..], ["v", change] if change.starts_with("Key 'k' is now"), "{}", ran.stdout);
}
