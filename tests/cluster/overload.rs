//! Clients cannot make a healthy leader lose its leadership.

use std::thread;

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use synod::rpc::client::CallError;

use crate::support::cluster::{Cluster, THREE};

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
fn a_flood_of_small_writes_causes_no_election() {
    check_flood("system.multicall", |n| {
        json!([vec![json!({ "methodName": "kv.incr", "params": [n.to_string()] }); 1000]])
    });
}
