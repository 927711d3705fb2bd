//! No single call can stall, depose or kill a node: parameter limits, and the memory use of calls.
//!
//! These tests assert no timings; `benches/stalls.py` measures how long each method occupies the driver.

mod capacities;
mod every_method;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use flate2::read::GzDecoder;
use serde_json::{Value, json};
use synod::protocol::faults::TOO_LARGE;
use synod::rpc::client::CallError;
use synod::rpc::http::raise_limit;

use crate::support::nodes::{Nodes, fault};
use crate::support::tools::runs;
use crate::support::{MAX_WAIT, until, wait_for};

/// The limit on a node's heap and stacks.
const MEMORY_CAP: &str = "--data=500000000";
/// The fault that replaces a result that does not fit into a multicall's response.
const OMITTED: i64 = -32603;
const HOUR_MS: u32 = 3_600_000;

fn try_call(nodes: &Nodes, node: usize, method: &str, params: &Value) -> Result<Value, CallError> {
    nodes.client(node).call(method, params.as_array().unwrap())
}

/// Calls the first node, retrying until there is a leader.
#[track_caller]
pub(super) fn call(nodes: &Nodes, method: &str, params: &Value) -> Value {
    until(method, || match try_call(nodes, 0, method, params) {
        Err(CallError::Fault(fault)) if matches!(fault.code, 100 | 102) => None,
        answer => Some(answer.unwrap_or_else(|error| panic!("{method}: {error}\n{}", nodes.read_log(0)))),
    })
}

#[track_caller]
fn multicall(nodes: &Nodes, method: &str, params: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let mut calls: Vec<Value> =
        params.into_iter().map(|params| json!({"methodName": method, "params": params})).collect();
    // The node starts all calls of an independent multicall at once, which is the worst case for its resources.
    calls[0]["independent"] = json!(true);
    serde_json::from_value(call(nodes, "system.multicall", &json!([calls]))).unwrap()
}

/// Makes `count` calls in multicalls of 1000. All must succeed.
#[track_caller]
pub(super) fn fill(nodes: &Nodes, method: &str, count: usize, params: impl Fn(usize) -> Value) {
    for first in (0..count).step_by(1000) {
        for result in multicall(nodes, method, (first..count.min(first + 1000)).map(&params)) {
            assert!(result.is_array(), "{method}: {result}");
        }
    }
}

/// A lab whose nodes abort if they exceed [`MEMORY_CAP`].
fn capped_lab(count: u16) -> Nodes {
    let mut nodes = Nodes::lab(count);
    if runs("prlimit", &["--version"]) {
        nodes.kill_all();
        nodes.all().for_each(|node| nodes.run_under(node, ["prlimit", MEMORY_CAP]));
        nodes.start_stopped_nodes();
    }
    call(&nodes, "kv.put", &json!(["ready", 1]));
    nodes
}

/// Stores about 1 MB under the name `large` in each service that can return that much.
fn store_large_items(nodes: &Nodes) {
    let (value, line) = ("x".repeat(1_000_000), "x".repeat(62_500));
    for method in ["kv.put", "queue.put", "register.write"] {
        call(nodes, method, &json!(["large", value]));
    }
    call(nodes, "propose", &json!([value, "large"]));
    call(nodes, "files.create", &json!(["large"]));
    fill(nodes, "files.append", 16, |_| json!(["large", line]));
    fill(nodes, "board.strong.post", 16, |_| json!([line]));
    fill(nodes, "board.eventual.post", 16, |_| json!([line]));
}

/// Asserts that only the first few results are returned, and that each of the others is a fault.
#[track_caller]
fn assert_truncated(method: &str, results: &[Value]) {
    let (arrived, refused): (Vec<_>, Vec<_>) = results.iter().partition(|result| result.is_array());
    assert!((1..=4).contains(&arrived.len()), "{method}: {} results; {:?}", arrived.len(), refused.first());
    assert_eq!(results.len(), 1000);
    for fault in refused {
        assert!([OMITTED, TOO_LARGE.code.into()].contains(&fault["faultCode"].as_i64().unwrap()), "{method}: {fault}");
    }
}

#[test]
fn multicalls_of_large_reads_stay_within_the_memory_cap() {
    let nodes = capped_lab(1);
    store_large_items(&nodes);
    for (method, params) in [
        ("files.read", json!(["large"])),
        ("files.read", json!(["large", {"read": "local"}])),
        ("files.lines", json!(["large"])),
        ("files.history", json!([])),
        ("kv.get", json!(["large"])),
        ("kv.list", json!(["large"])),
        ("kv.history", json!(["large"])),
        ("kv.watch", json!(["large", 0, 0])),
        ("kv.txn", json!([[], [{"get": "large"}]])),
        ("queue.list", json!(["large"])),
        ("board.strong.list", json!([])),
        ("board.strong.watch", json!([0, 0])),
        ("board.eventual.list", json!([])),
        ("register.read", json!(["large"])),
        ("propose", json!([1, "large"])),
        ("decisions", json!(["large"])),
        ("status", json!([])),
    ] {
        assert_truncated(method, &multicall(&nodes, method, vec![params; 1000]));
    }
}

#[test]
fn writes_are_acknowledged_after_reads_have_filled_a_multicall() {
    let nodes = capped_lab(1);
    call(&nodes, "kv.put", &json!(["large", "x".repeat(1_000_000)]));
    let mut calls = vec![json!({"methodName": "kv.get", "params": ["large", {"read": "local"}]}); 999];
    calls.push(json!({"methodName": "kv.put", "params": ["small", 1]}));
    let results = call(&nodes, "system.multicall", &json!([calls]));
    assert_eq!(results[998]["faultCode"], OMITTED);
    assert_eq!(results[999][0]["version"], call(&nodes, "kv.get", &json!(["small"]))["version"]);
}

#[test]
fn a_multicall_limits_concurrent_fetches_from_other_nodes() {
    let nodes = capped_lab(3);
    call(&nodes, "kv.put", &json!(["large", "x".repeat(1_000_000)]));
    let calls = vec![json!({"methodName": "kv.txn", "params": [[], [{"get": "large"}]]}); 1000];
    for node in nodes.all() {
        let results = try_call(&nodes, node, "system.multicall", &json!([calls])).unwrap();
        assert_eq!(results[999]["faultCode"], TOO_LARGE.code, "it was not started");
    }
    // Small results are all returned, although the node runs the calls in several batches.
    let results = multicall(&nodes, "kv.txn", vec![json!([[], [{"get": "ready"}]]); 50]);
    let is_election = |result: &Value| matches!(result["faultCode"].as_i64(), Some(100 | 102));
    assert!(results.iter().all(|result| result[0]["results"][0]["value"] == 1 || is_election(result)), "{results:?}");
}

#[test]
fn a_long_lock_option_does_not_block_the_log() {
    let nodes = Nodes::production(3);
    call(&nodes, "kv.put", &json!(["key", "old"]));
    let params = json!(["key", "new", {"token": 1, "lock": "x".repeat(3_300_000)}]);
    for node in nodes.all() {
        assert_eq!(fault(try_call(&nodes, node, "kv.put", &params)).code, TOO_LARGE.code);
    }
    assert_eq!(call(&nodes, "kv.get", &json!(["key"]))["value"], "old");
    call(&nodes, "kv.put", &json!(["key", "later"]));
}

#[test]
fn a_watch_with_too_many_prefixes_is_refused() {
    let nodes = capped_lab(1);
    let watch = |count: usize| {
        let also: Vec<String> = (0..count).rev().map(|number| format!("{number}/")).collect();
        try_call(&nodes, 0, "kv.watch", &json!(["other", 0, 0, {"also": also}]))
    };
    call(&nodes, "kv.put", &json!(["0/key", 1]));
    assert_eq!(fault(watch(70_000)).code, TOO_LARGE.code);
    assert_eq!(watch(256).unwrap()["events"][0]["key"], "0/key");
}

/// A deadlock search that took quadratic time per waiter would exceed the client's timeout.
#[test]
fn a_deadlock_is_found_among_many_holders_and_waiters() {
    let nodes = capped_lab(1);
    fill(&nodes, "lock.acquire", 5000, |n| json!(["shared", format!("reader {n}"), HOUR_MS, 0, {"shared": true}]));
    call(&nodes, "lock.acquire", &json!(["other", "writer 0", HOUR_MS]));
    // With a request ID, a waiter stays queued after its call returns.
    let options = json!({"request": "reader/1", "deadline_ms": 2000});
    call(&nodes, "lock.acquire", &json!(["other", "reader 4999", HOUR_MS, HOUR_MS, options]));
    let wait = |n| json!(["shared", format!("writer {n}"), HOUR_MS, HOUR_MS, {"request": format!("{n}/1"), "deadline_ms": 2000}]);
    let results = multicall(&nodes, "lock.acquire", (0..500).map(wait));
    assert_eq!(results[0][0]["deadlock"], json!(["writer 0", "reader 4999"]), "{}", results[0]);
    for result in &results[1..] {
        assert!(result[0]["holder"] == "reader 0" && result[0].get("deadlock").is_none(), "{result}");
    }
}

#[test]
fn one_large_value_reaches_many_watches_within_the_memory_cap() {
    const WATCHES: usize = 500;
    raise_limit();
    let nodes = capped_lab(1);
    let since = call(&nodes, "kv.put", &json!(["ready", 2]))["counter"].as_u64().unwrap();
    let mut body = Vec::new();
    synod::xmlrpc::to_call("kv.watch", &("large", since, 60_000), &mut body).unwrap();
    let head = format!(
        "POST /RPC2 HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: text/xml\r\nAccept-Encoding: gzip\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    let watch = |_| {
        let mut stream = TcpStream::connect(("127.0.0.1", nodes.ports.at(0))).unwrap();
        stream.set_read_timeout(Some(MAX_WAIT)).unwrap();
        stream.write_all(&[head.as_bytes(), &body].concat()).unwrap();
        BufReader::new(stream)
    };
    let watches: Vec<_> = (0..WATCHES).map(watch).collect();
    let value = "x".repeat(900_000);
    call(&nodes, "kv.put", &json!(["large", value]));
    call(&nodes, "kv.put", &json!(["small", 1]));
    for mut reply in watches {
        let head: Vec<String> = (&mut reply).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
        assert!(head.iter().any(|line| line == "Content-Encoding: gzip"), "{head:?}\n{}", nodes.read_log(0));
        let mut body = Vec::new();
        GzDecoder::new(reply).read_to_end(&mut body).unwrap();
        assert!(body.len() > value.len() && body.ends_with(b"</methodResponse>"));
    }
    wait_for("the node to answer", || try_call(&nodes, 0, "kv.get", &json!(["small"])).is_ok());
    assert!(!nodes.read_log(0).contains("cannot start"), "{}", nodes.read_log(0));
}
