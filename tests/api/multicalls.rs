//! The results of a multicall are those of making its calls in turn.

use std::net::TcpStream;
use std::{io::Write as _, thread};

use serde_json::{Value, json};

use crate::support::nodes::{Nodes, retry_unavailable};
use crate::support::{until, wait_for};

fn request(calls: &[(&str, Value)]) -> Value {
    calls.iter().map(|(method, params)| json!({"methodName": method, "params": params})).collect()
}

/// The results, and the faults in their places.
#[track_caller]
fn multicall(nodes: &Nodes, node: usize, calls: &[(&str, Value)]) -> Vec<Value> {
    let rows: Vec<Value> = nodes.call(node, "system.multicall", &(request(calls),));
    rows.into_iter().map(|row| row.get(0).cloned().unwrap_or(row)).collect()
}

fn with_leader(nodes: Nodes) -> Nodes {
    wait_for("a leader", || nodes.client(0).call::<_, Value>("kv.put", &("ready", 1)).is_ok());
    nodes
}

#[test]
fn each_call_sees_the_earlier_ones_and_none_of_the_later() {
    for nodes in [Nodes::lab(3), Nodes::production(3)].map(with_leader) {
        for node in nodes.all() {
            let name = format!("name {node}");
            let steps = [
                ("kv.put", json!([name, "first"]), "version", None),
                ("kv.get", json!([name]), "value", Some(json!("first"))),
                ("kv.get", json!([name, {"read": "local"}]), "value", Some(json!("first"))),
                ("kv.delete", json!([name]), "counter", None),
                ("kv.get", json!([name]), "found", Some(json!(false))),
                ("decided", json!([name]), "decided", Some(json!(false))),
                ("propose", json!(["first", name]), "outcome", Some(json!("yours"))),
                ("propose", json!(["second", name]), "attempts", Some(json!(0))),
                ("decided", json!([name]), "value", Some(json!("first"))),
                ("register.write", json!([name, "first"]), "timestamp", None),
                ("register.write", json!([name, "second"]), "timestamp", None),
                ("register.read", json!([name]), "value", Some(json!("second"))),
                ("lock.acquire", json!([name, "ann", 60_000]), "granted", Some(json!(true))),
                ("lock.acquire", json!([name, "bob", 60_000]), "holder", Some(json!("ann"))),
                ("lock.steal", json!([name, "eve", 60_000]), "granted", Some(json!(true))),
            ];
            let results = multicall(&nodes, node, &steps.clone().map(|(method, params, ..)| (method, params)));
            for ((method, _, member, expected), result) in steps.into_iter().zip(results) {
                let found = result.get(member).unwrap_or_else(|| panic!("{method}: {result}"));
                assert!(expected.is_none_or(|expected| expected == *found), "{method}: {result}");
            }
        }
    }
}

#[test]
fn a_call_that_waits_delays_the_later_ones_and_a_disconnect_cancels_them() {
    let nodes = with_leader(Nodes::lab(3));
    let calls = |owner: &str| {
        let acquire = ("lock.acquire", json!(["door", owner, 60_000, 60_000]));
        [acquire, ("kv.put", json!([owner, "inside"]))]
    };
    let is_inside = |owner: &str| nodes.call::<Value>(1, "kv.get", &(owner,))["found"] == true;
    let wait_for_queue =
        |queue: Value| wait_for("the queue", || nodes.call::<Value>(1, "lock.list", &())[0]["queue"] == queue);
    let token = nodes.call::<Value>(1, "lock.acquire", &("door", "ann", 600_000))["token"].take();

    let mut body = Vec::new();
    synod::xmlrpc::to_call("system.multicall", &(request(&calls("eve")),), &mut body).unwrap();
    let mut stream = TcpStream::connect(("127.0.0.1", nodes.ports.at(0))).unwrap();
    write!(stream, "POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
    stream.write_all(&body).unwrap();
    wait_for_queue(json!(["eve"]));
    drop(stream);
    wait_for_queue(json!([]));

    let results = thread::scope(|scope| {
        let waiter = scope.spawn(|| multicall(&nodes, 0, &calls("bob")));
        wait_for_queue(json!(["bob"]));
        assert!(!is_inside("bob"));
        nodes.call::<Value>(1, "lock.release", &("door", "ann", token));
        waiter.join().unwrap()
    });
    assert_eq!(results[0]["granted"], true, "{results:?}");
    assert!(is_inside("bob") && !is_inside("eve"));
}

#[test]
fn independent_calls_do_not_wait_for_each_other() {
    let nodes = with_leader(Nodes::lab(1));
    let mut calls = request(&[("kv.watch", json!(["key", 0, 60_000])), ("kv.put", json!(["key", "new"]))]);
    calls[1]["independent"] = json!(true);
    let results: Value = nodes.call(0, "system.multicall", &(&calls,));
    assert_eq!(results[0][0]["events"][0]["value"], "new", "{results}");
    calls[0]["independent"] = json!("yes");
    assert_eq!(nodes.call::<Value>(0, "system.multicall", &(&calls,))[0]["faultCode"], -32600);
}

#[test]
fn runs_of_writes_and_of_proposals_share_their_syncs() {
    let nodes = with_leader(Nodes::production(3));
    for node in nodes.all() {
        let puts = Vec::from_iter((0..500).map(|number| ("kv.put", json!(["key", number]))));
        let proposals = Vec::from_iter((0..500).map(|number| ("propose", json!([1, format!("{node}/{number}")]))));
        for calls in [puts, proposals] {
            let before = nodes.status(node).counters["batches"];
            let results = multicall(&nodes, node, &calls);
            assert!(results.iter().all(|result| result.get("faultCode").is_none()), "{results:?}");
            let batches = nodes.status(node).counters["batches"] - before;
            assert!(batches < 250, "{batches} batches for 500 calls of {}", calls[0].0);
        }
    }
}

#[test]
fn writes_keep_their_order_while_the_leader_changes() {
    let nodes = with_leader(Nodes::lab(3));
    let puts = Vec::from_iter((0..200).map(|number| ("kv.put", json!(["key", number]))));
    for round in 0..30 {
        let results = thread::scope(|scope| {
            scope.spawn(|| nodes.client(0).call::<_, Value>("cluster.transfer", &(nodes.ports.at(round % 3),)));
            multicall(&nodes, round / 10, &puts)
        });
        let revisions = Vec::from_iter(results.iter().filter_map(|result| result["counter"].as_u64()));
        assert!(revisions.is_sorted(), "{revisions:?}");
    }
}

#[test]
fn writes_with_request_ids_complete_once_and_in_order_after_the_leaders_crash() {
    for is_applied in [false, true] {
        let mut nodes = with_leader(Nodes::lab(3));
        let leader = until("a leader", || nodes.status(0).log?.leader);
        let leader = nodes.all().find(|&node| u32::from(nodes.ports.at(node)) == leader.number()).unwrap();
        let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
        let append =
            |at: usize| ("files.append", json!(["f", at.to_string(), { "request": format!("client-{at}/1") }]));
        nodes.call::<Value>(follower, "files.create", &("f",));
        // Either the writes never reach the leader, or its results never reach the follower.
        let (from, method, to) =
            if is_applied { (leader, "log.answer", follower) } else { (follower, "log.forward", leader) };
        nodes.hold(from, method, [to]);
        let (client, calls) = (nodes.client_as(follower, None), request(&Vec::from_iter((0..20).map(append))));
        let rows = thread::spawn(move || client.call::<_, Vec<Value>>("system.multicall", &(calls,)).unwrap());
        wait_for("the messages to be held", || nodes.gates(from).iter().any(|gate| gate.held >= 20));
        nodes.kill(leader);
        let rows = rows.join().unwrap();
        assert!(rows.iter().all(Value::is_array), "{rows:?}");
        let text =
            retry_unavailable(|| nodes.client(other).call::<_, Value>("files.read", &("f",))).unwrap()["text"].clone();
        assert_eq!(text, Vec::from_iter((0..20).map(|at| at.to_string())).join("\n"));
    }
}
