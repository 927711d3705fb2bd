//! Clients cannot make a healthy leader lose its leadership, or make a node hold much memory.

use std::{fs, thread};

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use synod::rpc::client::CallError;
use synod::rpc::raw_connection::{RawConnection, request_head};
use synod::xmlrpc::to_call;

use crate::support::MAX_WAIT;
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, address_of, wait_until_settled};

/// Makes 64 calls at once, first at the leader and then at all nodes.
fn check_flood(method: &str, params: impl Fn(usize) -> Json + Sync) {
    let cluster = Cluster::bootstrap(3, &THREE);
    cluster.put(1, "ready", "");
    let (leader, epoch) = (cluster.leader(1), cluster.log_status(1).epoch);
    for nodes in [&[leader][..], &THREE] {
        let results: Vec<_> = thread::scope(|scope| {
            let start = |n: usize| {
                let (client, params) = (cluster.client(nodes[n % nodes.len()]), params(n));
                scope.spawn(move || client.call::<_, IgnoredAny>(method, &params))
            };
            Vec::from_iter((0..64).map(start)).into_iter().map(|call| call.join().unwrap()).collect()
        });
        assert!(results.iter().any(Result::is_ok), "{results:?}");
        for error in results.iter().filter_map(|result| result.as_ref().err()) {
            assert!(matches!(error, CallError::Fault(fault) if [100, 102].contains(&fault.code)), "{error}");
        }
    }
    cluster.wait_until_equal(&THREE);
    assert_eq!(THREE.map(|node| cluster.log_status(node).epoch), [epoch; 3]);
}

#[test]
fn a_flood_of_large_writes_causes_no_election() {
    check_flood("kv.put", |n| json!([n.to_string(), "x".repeat(1_000_000)]));
}

#[test]
fn a_flood_of_large_leaderless_writes_is_refused_definitely() {
    for method in ["register.write", "dht.set"] {
        check_flood(method, |n| json!([(n % 16).to_string(), "x".repeat(1_000_000)]));
    }
}

/// A third of the watches replay a full page of events. The rest wait.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
fn many_replays_at_once_need_little_memory() {
    const WATCHES: usize = 900;
    let mut nodes = Nodes::production(1);
    wait_until_settled(&nodes.ports.all());
    let put = |n| json!({ "methodName": "kv.put", "params": [format!("{n:0900}"), n] });
    nodes.call::<IgnoredAny>(0, "system.multicall", &(Vec::from_iter((0..1000).map(put)),));
    let status = format!("/proc/{}/status", nodes.process(0).0.id());
    let peak_mib = || {
        let status = fs::read_to_string(&status).unwrap();
        status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse::<u64>().unwrap() / 1024
    };
    let (before, address) = (peak_mib(), address_of(nodes.ports.first()));
    let mut connections = Vec::from_iter((0..WATCHES).map(|n| {
        let mut body = Vec::new();
        to_call("kv.watch", &(if n % 3 == 0 { "" } else { "quiet/" }, 0, 60_000), &mut body).unwrap();
        let length = format!("Content-Length: {}", body.len());
        let head = request_head("POST", "/RPC2", &[&format!("Host: {address}"), "Content-Type: text/xml", &length]);
        let mut connection = RawConnection::open(address.parse().unwrap(), MAX_WAIT).unwrap();
        connection.send(&[head.as_bytes(), &body].concat()).unwrap();
        connection
    }));
    for connection in connections.iter_mut().step_by(3) {
        assert!(connection.receive().unwrap().len() > 900_000);
    }
    assert!(peak_mib() - before < 100, "{before} MiB before, {} MiB at the peak", peak_mib());
}

#[test]
fn a_flood_of_small_writes_causes_no_election() {
    check_flood("system.multicall", |n| {
        json!([vec![json!({ "methodName": "kv.incr", "params": [n.to_string()] }); 1000]])
    });
}
