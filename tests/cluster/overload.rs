//! Clients cannot make a healthy leader lose its leadership, or make a node hold much memory.

use std::io::Write as _;
use std::net::TcpStream;
use std::{fs, thread};

use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use synod::rpc::http::raise_limit;
use synod::rpc::raw_connection::{RawConnection, request_head};
use synod::xmlrpc::{Limits, from_response, to_call};

use crate::support::MAX_WAIT;
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, address_of, wait_until_settled};
use crate::support::tools::runs;

/// The HTTP request of an XML-RPC call.
fn request(address: &str, method: &str, params: &impl Serialize) -> Vec<u8> {
    let mut body = Vec::new();
    to_call(method, params, &mut body).unwrap();
    let length = format!("Content-Length: {}", body.len());
    let head = request_head("POST", "/RPC2", &[&format!("Host: {address}"), "Content-Type: text/xml", &length]);
    [head.as_bytes(), &body].concat()
}

/// Makes 64 calls at once, first at the leader and then at all nodes. The calls are encoded beforehand. They then arrive
/// closer together, and the clients do not take the nodes' CPU time, as clients on other machines would not.
fn check_flood(method: &str, params: impl Fn(usize) -> Json) {
    let cluster = Cluster::bootstrap(3, &THREE);
    cluster.put(1, "ready", "");
    let (leader, epoch) = (cluster.leader(1), cluster.log_status(1).epoch);
    for nodes in [&[leader][..], &THREE] {
        let addresses = (0..64).map(|n| cluster.address(nodes[n % nodes.len()]));
        let calls = Vec::from_iter(addresses.enumerate().map(|(n, to)| (request(&to, method, &params(n)), to)));
        let send = |(request, address): &(Vec<u8>, String)| {
            let mut connection = RawConnection::open(address.parse().unwrap(), MAX_WAIT).unwrap();
            connection.send(request).unwrap();
            from_response::<IgnoredAny>(connection.receive().unwrap(), &Limits::default()).unwrap()
        };
        let results: Vec<_> = thread::scope(|scope| {
            let threads = Vec::from_iter(calls.iter().map(|call| scope.spawn(|| send(call))));
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        assert!(results.iter().any(Result::is_ok), "{results:?}");
        for fault in results.iter().filter_map(|result| result.as_ref().err()) {
            assert!([100, 102].contains(&fault.code), "{fault}");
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

/// Sends a watch for each prefix from revision 0, and reads the last response. The caller must pass the empty prefix
/// last. Returns by how many MiB the node's peak memory has grown. A Unix socket buffers only a small part of a
/// response.
fn growth_during_watches(put: impl Fn(usize) -> Json, prefixes: &[&str], uses_unix_socket: bool) -> u64 {
    let mut nodes = Nodes::production(1);
    let socket = nodes.data().join("socket");
    nodes.kill(0);
    nodes.set_args(0, &["--listen".into(), format!("unix:{}", socket.display()).into()]);
    nodes.start(0);
    wait_until_settled(&nodes.ports.all());
    for batch in 0..10 {
        let calls = (100 * batch..100 * (batch + 1)).map(|n| json!({ "methodName": "kv.put", "params": put(n) }));
        nodes.call::<IgnoredAny>(0, "system.multicall", &(Vec::from_iter(calls),));
    }
    let status = format!("/proc/{}/status", nodes.process(0).0.id());
    let peak_mib = || {
        let status = fs::read_to_string(&status).unwrap();
        status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse::<u64>().unwrap() / 1024
    };
    let (before, address) = (peak_mib(), address_of(nodes.ports.first()));
    let mut connections = Vec::from_iter(prefixes.iter().map(|prefix| {
        let mut connection = match uses_unix_socket {
            true => RawConnection::open_socket(&socket, MAX_WAIT).unwrap(),
            false => RawConnection::open(address.parse().unwrap(), MAX_WAIT).unwrap(),
        };
        connection.send(&request(&address, "kv.watch", &(prefix, 0, 60_000))).unwrap();
        connection
    }));
    let reply = String::from_utf8_lossy(connections.last_mut().unwrap().receive().unwrap());
    let number = |member: &str| {
        let text = reply.rsplit_once(&format!("<name>{member}</name><value><int>")).unwrap().1;
        text.split_once('<').unwrap().0.parse::<usize>().unwrap()
    };
    // The next watch must continue right after the last event, unless that was the last put.
    let events = reply.matches("<name>key</name>").count();
    assert!(events == 1000 || events > 0 && number("next") == number("counter"), "{events}");
    peak_mib() - before
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
fn many_replays_at_once_need_little_memory() {
    let growth =
        growth_during_watches(|n| json!([format!("{n:0900}"), n]), &["quiet/", "quiet/", ""].repeat(300), false);
    assert!(growth < 100, "{growth} MiB");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
fn replays_for_slow_readers_need_little_memory() {
    let growth = growth_during_watches(|n| json!([n.to_string(), "x".repeat(2000)]), &[""; 200], true);
    assert!(growth < 150, "{growth} MiB");
}

#[test]
fn a_flood_of_small_writes_causes_no_election() {
    check_flood("system.multicall", |n| {
        json!([vec![json!({ "methodName": "kv.incr", "params": [n.to_string()] }); 1000]])
    });
}

/// The unfinished bodies are larger than the memory cap, both as a few large ones and as many smaller ones.
#[test]
fn unfinished_uploads_neither_exhaust_the_memory_nor_keep_other_clients_out() {
    if !runs("prlimit", &["--version"]) {
        return;
    }
    raise_limit();
    let mut cluster = Cluster::new(3);
    cluster.wrapper = vec!["prlimit".to_owned(), format!("--data={}", 1 << 30)];
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.put(1, "ready", "");
    let (leader, epoch, value) = (cluster.leader(1), cluster.log_status(1).epoch, "x".repeat(1_000_000));
    let address = cluster.address(leader);
    for (count, bytes) in [(400, 3_500_000), (5000, 300_000)] {
        let head =
            request_head("POST", "/RPC2", &[&format!("Host: {address}"), &format!("Content-Length: {}", bytes + 1)]);
        let (unfinished, mut uploads) = (head + &" ".repeat(bytes), Vec::new());
        // Nothing slow runs in between, so that the first uploads have not timed out when the last ones arrive.
        for _ in 0..count {
            let mut stream = TcpStream::connect(&address).unwrap();
            // The node may refuse an upload while it is being sent.
            _ = stream.write_all(unfinished.as_bytes());
            uploads.push(stream);
        }
        cluster.call::<Json>(leader, "kv.get", &("ready",)).unwrap();
        cluster.put(leader, "large", &value);
    }
    assert!(THREE.iter().all(|node| cluster.is_running(*node)), "{}", cluster.read_log(leader));
    assert_eq!(cluster.log_status(leader).epoch, epoch);
}

/// Ordered and independent multicalls have separate lanes, so the follower admits all 8,000 writes at once.
#[test]
fn a_follower_drops_no_write_that_it_has_admitted() {
    let cluster = Cluster::bootstrap(3, &THREE);
    cluster.put(1, "ready", "");
    let follower = cluster.leader(1) % 3 + 1;
    let multicall = |number: usize| {
        let put = |n| json!([format!("{number}/{n}"), n, {"deadline_ms": 30_000}]);
        let is_independent = number.is_multiple_of(2);
        let call = |n| json!({"methodName": "kv.put", "params": put(n), "independent": is_independent});
        let address = cluster.address(follower);
        let request = request(&address, "system.multicall", &(Vec::from_iter((0..1000).map(call)),));
        let mut connection = RawConnection::open(address.parse().unwrap(), MAX_WAIT).unwrap();
        connection.send(&request).unwrap();
        connection
    };
    for mut connection in Vec::from_iter((0..8).map(multicall)) {
        let results = from_response::<Vec<Json>>(connection.receive().unwrap(), &Limits::default()).unwrap().unwrap();
        let faults = Vec::from_iter(results.iter().filter(|result| !result.is_array()));
        assert!(faults.is_empty(), "{} faults, such as {}", faults.len(), faults[0]);
    }
}
