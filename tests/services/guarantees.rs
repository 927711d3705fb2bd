//! Guarantees of the services, on real clusters: expiry, at-most-once requests, restores, watches and history.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use synod::protocol::faults::{
    COMPARE, FENCED, FORGOTTEN, NO_SESSION, NOT_FOUND, OTHER_HISTORY, RESULT_EVICTED, UNKNOWN,
};
use synod::protocol::service::limits::Limits;
use synod::rpc::client::CallError;
use tempfile::TempDir;

use crate::admin::backup::{back_up, restored};
use crate::support::nodes::{Nodes, fault, retry_unavailable};
use crate::support::wait_for;

fn try_call(nodes: &Nodes, node: usize, method: &str, params: &Value) -> Result<Value, CallError> {
    nodes.client(node).call(method, params.as_array().unwrap())
}

#[track_caller]
fn call(nodes: &Nodes, method: &str, params: Value) -> Value {
    try_call(nodes, 0, method, &params).unwrap_or_else(|error| panic!("{method}: {error}"))
}

#[track_caller]
fn fault_of(nodes: &Nodes, method: &str, params: Value) -> i32 {
    fault(try_call(nodes, 0, method, &params)).code
}

/// Repeats a call that a change of leader may interrupt.
#[track_caller]
fn retry(nodes: &Nodes, method: &str, params: Value) -> Value {
    retry_unavailable(|| try_call(nodes, 0, method, &params)).unwrap_or_else(|error| panic!("{method}: {error}"))
}

fn cluster(count: u16) -> Nodes {
    let nodes = Nodes::production(count);
    retry(&nodes, "kv.put", json!(["ready", 1]));
    nodes
}

/// Makes the calls in multicalls of 500.
pub(super) fn call_many(nodes: &Nodes, method: &str, params: impl Iterator<Item = Value>) {
    let calls: Vec<Value> = params.map(|params| json!({"methodName": method, "params": params})).collect();
    for calls in calls.chunks(500) {
        let results = call(nodes, "system.multicall", json!([calls]));
        assert!(results.as_array().unwrap().iter().all(Value::is_array), "{results}");
    }
}

fn transfer(nodes: &Nodes, node: usize) {
    retry(nodes, "cluster.transfer", json!([nodes.ports.at(node)]));
}

/// Creates a lock, a delivery, a key and a session with this TTL. Returns the time of the first request.
fn lease_everything(nodes: &Nodes, ttl_ms: u64) -> Instant {
    retry(nodes, "queue.put", json!(["queue", "item", {"request": "setup/1"}]));
    let sent = Instant::now();
    retry(nodes, "lock.acquire", json!(["lock", "holder", ttl_ms, 0, {"request": "locker/1"}]));
    retry(nodes, "queue.take", json!(["queue", "taker", ttl_ms, 0, {"request": "taker/1"}]));
    retry(nodes, "kv.put", json!(["key", 1, {"ttl_ms": ttl_ms}]));
    retry(nodes, "session.open", json!([ttl_ms, "session", {"request": "opener/1"}]));
    sent
}

/// Counts the unexpired leases among those that `lease_everything` created.
fn leases(nodes: &Nodes) -> usize {
    let grants = retry(nodes, "lock.list", json!([])).as_array().unwrap().len();
    let sessions = retry(nodes, "session.list", json!([]))["entries"].as_array().unwrap().len();
    grants + sessions + usize::from(retry(nodes, "kv.get", json!(["key"]))["found"] == true)
}

/// A slow machine can only delay expiry, so this lower bound holds on any machine.
#[test]
fn no_lease_expires_early_when_a_former_leader_is_reelected() {
    const TTL: Duration = Duration::from_secs(2);
    let nodes = cluster(3);
    transfer(&nodes, 0);
    // Let time pass on the first leader without a log entry that records it.
    thread::sleep(TTL + Duration::from_millis(500));
    transfer(&nodes, 1);
    let sent = lease_everything(&nodes, TTL.as_millis() as u64);
    transfer(&nodes, 0);
    wait_for("the first expiry", || leases(&nodes) < 4);
    assert!(sent.elapsed() >= TTL, "{:?}", sent.elapsed());
}

#[test]
fn all_leases_expire_despite_frequent_leader_changes() {
    let nodes = cluster(3);
    lease_everything(&nodes, 3000);
    let mut turns = (0..3).cycle();
    wait_for("the last expiry", || {
        transfer(&nodes, turns.next().unwrap());
        leases(&nodes) == 0
    });
}

#[test]
fn a_request_is_deduplicated_after_its_result_is_evicted() {
    let nodes = cluster(1);
    let incr = || call(&nodes, "kv.incr", json!(["n", 1, {"request": "me/1"}]));
    let first = incr();
    call(&nodes, "kv.put", json!(["large", "x".repeat(1_000_000)]));
    let read = |client| json!([[], [{"get": "large"}, {"incr": "reads"}], [], {"request": format!("{client}/1")}]);
    (0..20).for_each(|client| _ = call(&nodes, "kv.txn", read(client)));
    assert_eq!(incr(), first);
    assert_eq!(fault_of(&nodes, "kv.txn", read(0)), RESULT_EVICTED.code);
    assert_eq!(call(&nodes, "synod.outcome", json!(["0/1"]))["applied"], true);
    assert_eq!(call(&nodes, "kv.get", json!(["reads"]))["value"], 20);
}

#[test]
fn a_reported_outcome_is_correct_or_unknown() {
    let nodes = cluster(1);
    for sequence in [1, 3, 4, 5] {
        call(&nodes, "kv.incr", json!(["n", 1, {"request": format!("me/{sequence}")}]));
    }
    assert_eq!(call(&nodes, "synod.outcome", json!(["me/3"])), json!({"applied": true, "last": 5}));
    assert_eq!(call(&nodes, "synod.outcome", json!(["me/6"])), json!({"applied": false, "last": 5}));
    for request in ["me/1", "me/2"] {
        assert_eq!(fault_of(&nodes, "synod.outcome", json!([request])), UNKNOWN.code, "{request}");
    }
}

#[test]
fn evicted_clients_retries_are_not_reapplied_and_lock_holders_are_not_evicted() {
    let nodes = cluster(1);
    let incr = |sequence| json!(["n", 1, {"request": format!("me/{sequence}")}]);
    let acquire =
        |sequence| call(&nodes, "lock.acquire", json!(["l", "o", 600_000, 0, {"request": format!("o/{sequence}")}]));
    call(&nodes, "kv.incr", incr(1));
    let grant = acquire(1);
    let others = 0..Limits::default().clients + 1;
    call_many(&nodes, "kv.put", others.map(|client| json!(["other", 1, {"request": format!("{client}/1")}])));
    assert_eq!(fault_of(&nodes, "kv.incr", incr(1)), UNKNOWN.code);
    assert_eq!(fault_of(&nodes, "synod.outcome", json!(["me/1"])), UNKNOWN.code);
    assert_eq!(call(&nodes, "kv.incr", incr(2))["value"], 2);
    assert_eq!(call(&nodes, "synod.outcome", json!(["new/1"]))["applied"], false);
    assert_eq!(acquire(2), grant);
}

/// Obtains one of each kind of ID that a cluster issues.
fn issue_ids(nodes: &Nodes) -> Value {
    json!({
        "token": retry(nodes, "lock.acquire", json!(["lock", "owner", 600_000, 0, {"request": "l/1"}]))["token"],
        "session": retry(nodes, "session.open", json!([600_000]))["id"],
        "post": retry(nodes, "board.strong.post", json!(["text"]))["id"],
        "put": retry(nodes, "kv.put", json!(["ready", 2])),
    })
}

#[test]
fn ids_issued_after_a_backup_are_invalid_after_its_restore() {
    let (old, dir) = (cluster(3), TempDir::new().unwrap());
    let (file, kept) = (dir.path().join("backup"), retry(&old, "session.open", json!([600_000]))["id"].clone());
    back_up(&old, &file);
    let mut earlier = vec![issue_ids(&old)];
    drop(old);
    for _ in 0..2 {
        let new = restored(&file);
        let own = issue_ids(&new);
        for old in &earlier {
            assert_eq!(fault_of(&new, "kv.put", json!(["k", 1, {"token": old["token"]}])), FENCED.code);
            assert_eq!(fault_of(&new, "session.close", json!([old["session"]])), NO_SESSION.code);
            assert_eq!(fault_of(&new, "board.strong.delete", json!([old["post"]])), NOT_FOUND.code);
            assert_eq!(fault_of(&new, "kv.cas", json!(["ready", old["put"]["version"], 3])), COMPARE.code);
            assert_eq!(fault_of(&new, "kv.watch", json!(["", old["put"]["counter"], 1])), OTHER_HISTORY.code);
            assert_eq!(fault_of(&new, "kv.get", json!(["ready", {"at": old["put"]["counter"]}])), FORGOTTEN.code);
        }
        call(&new, "kv.put", json!(["k", 1, {"token": own["token"]}]));
        call(&new, "session.renew", json!([kept]));
        earlier.push(own);
    }
}

#[test]
fn a_connected_watch_survives_any_number_of_other_changes() {
    let nodes = cluster(1);
    call(&nodes, "kv.set_limits", json!([{"history_bytes": 200_000}]));
    let since = call(&nodes, "kv.put", json!(["busy", 0]))["counter"].clone();
    // Independent calls start in order, so the watch is waiting once the second call has taken effect.
    let calls = json!([
        {"methodName": "kv.watch", "params": ["quiet/", since, 60_000], "independent": true},
        {"methodName": "kv.put", "params": ["watching", true]},
    ]);
    let results = thread::scope(|scope| {
        let watch = scope.spawn(|| call(&nodes, "system.multicall", json!([calls])));
        wait_for("the watch to start", || call(&nodes, "kv.get", json!(["watching"]))["found"] == true);
        call_many(&nodes, "kv.put", (0..5000).map(|number| json!(["busy", number])));
        call(&nodes, "kv.put", json!(["quiet/key", 1]));
        watch.join().unwrap()
    });
    assert_eq!(results[0][0]["events"][0]["key"], "quiet/key", "{results}");
    assert_eq!(fault_of(&nodes, "kv.watch", json!(["quiet/", since, 1])), FORGOTTEN.code);
}

#[test]
fn key_history_is_enabled_from_the_start_on_every_node() {
    let nodes = cluster(3);
    retry(&nodes, "kv.put", json!(["colour", "red"]));
    for node in nodes.all() {
        let green = retry(&nodes, "kv.put", json!(["colour", "green"]))["counter"].as_u64().unwrap();
        let watch = json!(["colour", green - 1, 30_000, {"prev": true}]);
        wait_for("the node to apply the write", || nodes.status(node).log.is_some_and(|log| log.applied >= green));
        let watched = try_call(&nodes, node, "kv.watch", &watch).unwrap();
        assert!(watched["events"][0]["previous"]["value"].is_string(), "{watched}");
    }
}

#[test]
fn historical_reads_need_no_preparation_and_write_nothing() {
    let nodes = cluster(1);
    let red = call(&nodes, "kv.put", json!(["colour", "red"]))["counter"].clone();
    call(&nodes, "kv.put", json!(["colour", "green"]));
    call_many(&nodes, "kv.put", (0..5000).map(|number| json!(["other", number])));
    let applied = || call(&nodes, "bully.status", json!([]))["applied"].clone();
    let before = applied();
    assert_eq!(call(&nodes, "kv.get", json!(["colour", {"at": red}]))["value"], "red");
    assert_eq!(call(&nodes, "kv.history", json!(["colour"]))["changes"].as_array().unwrap().len(), 2);
    assert_eq!(applied(), before);
    call(&nodes, "kv.compact", json!([before]));
    assert_eq!(fault_of(&nodes, "kv.history", json!(["colour", {"at": red}])), FORGOTTEN.code);
}

#[test]
fn key_history_usage_is_reported_and_history_can_be_disabled() {
    let (nodes, dir) = (cluster(3), TempDir::new().unwrap());
    let limits = || retry(&nodes, "kv.limits", json!([]));
    let backup_bytes = || back_up(&nodes, &dir.path().join("backup")).bytes();
    (0..8).for_each(|key| _ = retry(&nodes, "kv.put", json!([key.to_string(), "x".repeat(500_000)])));
    let (keys, history) = (limits()["used"]["bytes"].as_u64().unwrap(), limits()["history"]["used"].as_u64().unwrap());
    assert!(backup_bytes() < keys + history + 10_000, "{keys} + {history}");

    let since = retry(&nodes, "kv.set_limits", json!([{"history_bytes": 0}]))["counter"].clone();
    assert!(limits().get("history").is_none() && backup_bytes() < keys + 10_000);
    retry(&nodes, "kv.put", json!(["0", "new"]));
    assert_eq!(retry(&nodes, "kv.watch", json!(["", since, 30_000]))["events"][0]["value"], "new");
    assert_eq!(fault_of(&nodes, "kv.watch", json!(["", since, 1, {"prev": true}])), FORGOTTEN.code);
    assert_eq!(fault_of(&nodes, "kv.get", json!(["0", {"at": since}])), FORGOTTEN.code);
    assert_eq!(fault_of(&nodes, "kv.history", json!(["0"])), FORGOTTEN.code);

    let since = retry(&nodes, "kv.set_limits", json!([{"history_bytes": 10_000}]))["counter"].clone();
    retry(&nodes, "kv.put", json!(["0", "newer"]));
    assert_eq!(retry(&nodes, "kv.get", json!(["0", {"at": since}]))["value"], "new");
}
