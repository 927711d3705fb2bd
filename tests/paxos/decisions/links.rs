//! Slow nodes and narrow links.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value as Json, json};
use synod::api::Proposed;
use synod::protocol::faults::UNKNOWN;
use synod::rpc::client::Client;

use super::decide;
use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, address_of, fault};
use crate::support::ports::Ports;
use crate::support::shell::Shell;
use crate::support::{MAX_WAIT, until, wait_for};

/// Three nodes behind proxies.
struct Proxied {
    nodes: Nodes,
    hidden: Ports,
    bytes: Arc<AtomicUsize>,
}

/// The delay of a proxy, given the index of its node and a number of bytes.
type Delay = fn(usize, usize) -> Duration;

impl Proxied {
    fn start(delay: Delay) -> Self {
        let (mut nodes, hidden, bytes) = (Nodes::production(3), Ports::take(3), Arc::<AtomicUsize>::default());
        nodes.kill_all();
        for node in nodes.all() {
            open_proxy([nodes.ports.at(node), hidden.at(node)], node, delay, bytes.clone());
            nodes.spawn_on(node, hidden.at(node));
        }
        wait_for("the nodes to be ready", || nodes.all().all(|node| nodes.client(node).get("/readyz").is_ok()));
        Self { nodes, hidden, bytes }
    }
}

fn open_proxy([public, hidden]: [u16; 2], node: usize, delay: Delay, bytes: Arc<AtomicUsize>) {
    let proxy = TcpListener::bind(address_of(public)).unwrap();
    thread::spawn(move || {
        for near in proxy.incoming().map_while(Result::ok) {
            let Ok(far) = TcpStream::connect(address_of(hidden)) else { continue };
            relay([&near, &far], node, delay, bytes.clone());
            relay([&far, &near], node, delay, bytes.clone());
        }
    });
}

fn relay(ends: [&TcpStream; 2], node: usize, delay: Delay, bytes: Arc<AtomicUsize>) {
    let [mut source, mut sink] = ends.map(|stream| stream.try_clone().unwrap());
    thread::spawn(move || {
        _ = sink.set_nodelay(true);
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = source.read(&mut buffer) {
            // Count only large reads. This excludes heartbeats, whose total size grows with the duration of the test.
            bytes.fetch_add(if count > 4096 { count } else { 0 }, Ordering::Relaxed);
            thread::sleep(delay(node, count));
            _ = sink.write_all(&buffer[..count]);
        }
        sink.shutdown(Shutdown::Both)
    });
}

#[test]
fn a_large_value_is_chosen_at_10_mbit_per_second() {
    let proxied = Proxied::start(|_, bytes| Duration::from_nanos(800 * bytes as u64));
    let _: Proposed =
        proxied.nodes.call(0, "propose", &("x".repeat(1_000_000), "large", json!({ "deadline_ms": 60_000 })));
    for node in proxied.nodes.all() {
        wait_for("all to learn it", || {
            proxied.nodes.client(node).get("/metrics").unwrap().contains("synod_paxos_decisions_total 1")
        });
    }
    assert!(proxied.bytes.load(Ordering::Relaxed) < 40_000_000, "{:?}", proxied.bytes);
}

/// Sending each value takes longer than the timeout of a call between nodes, so the call must survive by reporting
/// progress.
#[test]
fn large_writes_complete_at_1_mbit_per_second() {
    let proxied = Proxied::start(|_, bytes| Duration::from_nanos(8000 * bytes as u64));
    let (nodes, options) = (&proxied.nodes, json!({ "deadline_ms": 60_000 }));
    let leader = until("a leader", || nodes.status(0).log?.leader);
    let leader = nodes.all().find(|node| u32::from(nodes.ports.at(*node)) == leader.number()).unwrap();
    // The test's own calls bypass the proxies.
    let client = Client::new(&address_of(proxied.hidden.at(leader)), MAX_WAIT);
    let value = "x".repeat(1_000_000);
    client.call::<_, Json>("kv.put", &("large", &value, &options)).unwrap();
    client.call::<_, Json>("register.write", &("large", &value, &options)).unwrap();
    client.call::<_, Json>("kv.put", &("small", 1, &options)).unwrap();
    // Each of two followers gets each value about once.
    assert!(proxied.bytes.load(Ordering::Relaxed) < 10_000_000, "{:?}", proxied.bytes);
}

/// The nodes reach each other through the proxies of ports 5 to 8, and the test calls them directly.
fn cluster_at_2_mbit_per_second() -> Cluster {
    let mut cluster = Cluster::new(8);
    for node in 1..=4 {
        cluster.proxies.insert(node, cluster.address(node + 4));
        let delay: Delay = |_, bytes| Duration::from_nanos(4000 * bytes as u64);
        open_proxy([cluster.port(node + 4), cluster.port(node)], 0, delay, Arc::default());
    }
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.wait_until_ready(&THREE);
    cluster
}

/// Copying the large register to the new node takes longer than a leader waits for a silent node.
#[test]
fn a_node_joins_at_2_mbit_per_second() {
    let (mut cluster, options) = (cluster_at_2_mbit_per_second(), json!({ "deadline_ms": 60_000 }));
    cluster.call::<Json>(1, "register.write", &("large", "x".repeat(1_000_000), &options)).unwrap();
    cluster.start(&[4], &THREE, &["--join"]);
    cluster.call::<Json>(cluster.leader(1), "cluster.add", &(4, cluster.contact(4), &options)).unwrap();
}

#[test]
fn overlays_carry_large_values_at_2_mbit_per_second() {
    let (cluster, options) = (cluster_at_2_mbit_per_second(), json!({ "deadline_ms": 60_000 }));
    let call = |node, method: &str, params: Json| cluster.call::<Json>(node, method, &params).unwrap();
    let value = "x".repeat(1_000_000);
    for overlay in ["flood", "index"] {
        let (set, get) = (format!("{overlay}.set"), format!("{overlay}.get"));
        call(1, &set, json!(["small", 1]));
        wait_for("the nodes to meet", || call(2, &get, json!(["small"]))["found"] == true);
        call(1, &set, json!(["large", value, options]));
        assert!(call(2, &get, json!(["large", options]))["value"] == value, "{overlay}");
    }
    wait_for("a whole ring", || call(1, "dht.set", json!(["key", 1]))["copies"] == 3);
    assert_eq!(call(1, "dht.set", json!(["key", value, options]))["copies"], 3);
}

/// An overlay must avoid a node whose link is busy, whether the overlay's own value or the log's fills that link.
#[test]
fn overlays_route_around_a_node_that_receives_a_slow_transfer() {
    let mut cluster = Cluster::new(4);
    cluster.proxies.insert(1, cluster.address(4));
    let delay: Delay = |_, bytes| Duration::from_micros(if bytes > 4096 { 12 * bytes as u64 } else { 0 });
    open_proxy([cluster.port(4), cluster.port(1)], 0, delay, Arc::default());
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.wait_until_ready(&THREE);
    // Any node may win the first election. If node 1 led, the put below would have to cross the slow link.
    cluster.retry::<Json>(3, "cluster.transfer", &(3,));
    let call = |method: &str, params: Json| cluster.call::<Json>(3, method, &params).unwrap();
    wait_for("a whole ring", || cluster.retry::<Json>(3, "dht.set", &("key", 1))["copies"] == 3);
    // The value needs 12 s, and each call may take 10 s.
    let (value, options) = ("x".repeat(1_000_000), json!({ "deadline_ms": 10_000 }));
    call("dht.set", json!(["large", value, options]));
    call("kv.put", json!(["large", value, options]));
    assert_eq!(call("dht.get", json!(["key", options]))["value"], 1);
    assert_eq!(call("flood.get", json!(["absent", options]))["found"], false);
}

/// The link loses large calls, but passes heartbeats and reads, so every node keeps its leader.
#[test]
fn the_doctor_reports_a_log_that_cannot_commit() {
    let proxied = Proxied::start(|_, bytes| if bytes > 30_000 { MAX_WAIT } else { Duration::ZERO });
    let clients = Vec::from_iter(proxied.hidden.all().into_iter().map(|port| Client::new(&address_of(port), MAX_WAIT)));
    let put = ("large", "x".repeat(1_000_000), json!({ "deadline_ms": 1000 }));
    let leader = until("a leader to append the write", || {
        let leader = proxied.nodes.status(0).log?.leader?;
        let leader = proxied.nodes.all().find(|node| u32::from(proxied.nodes.ports.at(*node)) == leader.number())?;
        (fault(clients[leader].call::<_, Json>("kv.put", &put)).code == UNKNOWN.code).then_some(leader)
    });
    wait_for("no node to be ready", || clients.iter().all(|client| client.get("/readyz").is_err()));
    let address = address_of(proxied.nodes.ports.at(leader));
    let ran = Shell::bare().with(["doctor", "--connect", &address]).run("");
    assert!(
        ran.code == Some(2) && ran.stdout.contains(&format!("error: node {}", proxied.nodes.ports.at(leader))),
        "{ran:?}"
    );
}

/// The fast ballot needs every acceptor, so using it would wait for the slow node or fail before a classic ballot
/// starts.
#[test]
fn proposals_bypass_a_slow_node() {
    let proxied = Proxied::start(|node, _| Duration::from_millis(if node == 1 { 150 } else { 0 }));
    let (mut number, mut in_a_row) = (0, 0);
    wait_for("50 proposals in a row that need only a majority", || {
        number += 1;
        let Proposed { ballot, attempts, .. } = decide(&proxied.nodes, &format!("i{number}"), "x");
        in_a_row = if (ballot.round, attempts) == (1, 1) { in_a_row + 1 } else { 0 };
        in_a_row == 50
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
fn catch_up_reads_little_more_than_the_missed_values() {
    const MEGABYTES: u64 = 60;
    let mut nodes = Nodes::production(3);
    nodes.kill(2);
    (0..MEGABYTES).for_each(|at| _ = decide(&nodes, &format!("i{at}"), &"x".repeat(1_000_000)));
    let files = [0, 1].map(|node| format!("/proc/{}/io", nodes.process(node).0.id()));
    let read_by = |file| fs::read_to_string(file).unwrap().split_whitespace().nth(1).unwrap().parse::<u64>().unwrap();
    let read = || files.iter().map(read_by).sum::<u64>() / 1_000_000;
    let before = read();
    nodes.start(2);
    wait_for("the catch-up", || {
        nodes.client(2).get("/metrics").unwrap().contains(&format!("synod_paxos_decisions_total {MEGABYTES}"))
    });
    assert!(read() - before < 10 * MEGABYTES, "{} MB", read() - before);
}
