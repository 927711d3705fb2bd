//! Nodes that are far apart, and so keep several requests in flight.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::support::cluster::{Cluster, THREE};
use crate::support::wait_for;

const ONE_WAY: Duration = Duration::from_millis(15);

/// What the proxies between the nodes do and have seen.
#[derive(Default)]
struct Links {
    /// Whether a connection is closed when it has three requests in flight.
    breaks: AtomicBool,
    /// How often a connection has had three requests in flight.
    pipelines: AtomicUsize,
}

/// Three nodes that reach each other through the proxies of ports 4 to 6. The test calls them directly.
fn distant_cluster() -> (Cluster, Arc<Links>) {
    let (mut cluster, links) = (Cluster::new(6), Arc::<Links>::default());
    for node in THREE {
        cluster.proxies.insert(node, cluster.address(node + 3));
        let (proxy, target) = (TcpListener::bind(cluster.address(node + 3)).unwrap(), cluster.address(node));
        let links = links.clone();
        thread::spawn(move || {
            for near in proxy.incoming().map_while(Result::ok) {
                let Ok(far) = TcpStream::connect(&target) else { continue };
                let in_flight = Arc::<AtomicUsize>::default();
                relay([&near, &far], in_flight.clone(), links.clone());
                relay([&far, &near], in_flight, links.clone());
            }
        });
    }
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.wait_until_ready(&THREE);
    (cluster, links)
}

fn relay(ends: [&TcpStream; 2], in_flight: Arc<AtomicUsize>, links: Arc<Links>) {
    let [mut source, mut sink] = ends.map(|stream| stream.try_clone().unwrap());
    let (sender, chunks) = channel();
    let count = |chunk: &[u8], text| String::from_utf8_lossy(chunk).matches(text).count();
    let responded = in_flight.clone();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = source.read(&mut buffer) {
            let requests = count(&buffer[..length], "POST /RPC2");
            _ = sender.send((Instant::now() + ONE_WAY, buffer[..length].to_vec()));
            if requests > 0 && in_flight.fetch_add(requests, SeqCst) + requests >= 3 {
                links.pipelines.fetch_add(1, SeqCst);
                if links.breaks.load(SeqCst) {
                    _ = source.shutdown(Shutdown::Both);
                    return;
                }
            }
        }
    });
    thread::spawn(move || {
        _ = sink.set_nodelay(true);
        for (due, chunk) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            responded.fetch_sub(count(&chunk, "HTTP/1.1 200"), SeqCst);
            _ = sink.write_all(&chunk);
        }
        sink.shutdown(Shutdown::Both)
    });
}

/// Runs eight clients until the links have had this many more pipelines. `call` gets the client's number and its round.
fn load_until(links: &Links, pipelines: usize, call: impl Fn(u32, u32) + Sync) {
    let goal = links.pipelines.load(SeqCst) + pipelines;
    let deadline = Instant::now() + crate::support::MAX_WAIT;
    thread::scope(|scope| {
        for client in 0..8 {
            let call = &call;
            scope.spawn(move || {
                for round in (0..).take_while(|_| links.pipelines.load(SeqCst) < goal) {
                    assert!(Instant::now() < deadline, "no connection has several requests in flight");
                    call(client, round);
                }
            });
        }
    });
}

#[test]
fn proposals_and_puts_do_not_wait_for_earlier_batches() {
    let (cluster, links) = distant_cluster();
    let leader = cluster.leader(1);
    load_until(&links, 50, |client, round| {
        let chosen: Json = cluster.call(leader, "propose", &(round, format!("i{client}-{round}"))).unwrap();
        assert_eq!(chosen["value"], round);
    });
    load_until(&links, 50, |client, round| {
        cluster.call::<Json>(leader, "kv.put", &(format!("k{client}"), round)).unwrap();
        let got: Json = cluster.call(leader, "kv.get", &(format!("k{client}"), json!({"read": "local"}))).unwrap();
        assert_eq!(got["value"], round);
    });
}

#[test]
fn multicalls_stay_ordered_while_connections_with_several_requests_break() {
    let (cluster, links) = distant_cluster();
    let leader = cluster.leader(1);
    let follower = THREE.into_iter().find(|node| *node != leader).unwrap();
    links.breaks.store(true, SeqCst);
    let last: [AtomicUsize; 8] = Default::default();
    load_until(&links, 40, |client, _| {
        let increment = json!({"methodName": "kv.incr", "params": [format!("n{client}"), 1, {"deadline_ms": 1000}]});
        let results: Vec<Json> = cluster.call(follower, "system.multicall", &(vec![increment; 10],)).unwrap();
        // A forwarded call is retried once. If the link breaks again, the call returns a fault instead of a value.
        for value in results.iter().filter_map(|result| result[0]["value"].as_u64()) {
            assert!(last[client as usize].swap(value as usize, SeqCst) < value as usize, "{results:?}");
        }
    });
    links.breaks.store(false, SeqCst);
    wait_for("a write", || cluster.call::<Json>(follower, "kv.put", &("after", 1)).is_ok());
    assert!(last.iter().any(|value| value.load(SeqCst) > 0));
}
