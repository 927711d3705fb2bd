//! Complete nodes in virtual time: what an idle cluster costs, and that it reacts on time.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use synod_base::clock;
use synod_protocol::host::Host;
use synod_protocol::overlay::Overlay;
use synod_protocol::overlay::ring::Ring;
use synod_protocol::types::NodeId;
use synod_server::startup::Settings;
use synod_server::startup::stepped::{LinkError, SteppedNode};
use synod_xmlrpc::{Limits, from_response, to_call};

/// Enough time for the overlays to converge and become dormant.
const SETTLE_MS: u64 = 20_000;

/// Nodes on a network without delay. A call to a missing node times out, so nothing announces a crash.
struct VirtualCluster {
    nodes: BTreeMap<u32, SteppedNode>,
    size: u32,
    lab: bool,
    dir: tempfile::TempDir,
    now_ms: u64,
    random: u64,
    exchanges: u32,
    /// The turns that no input has caused.
    wakeups: u32,
}

fn id(node: u32) -> NodeId {
    NodeId::new(node).unwrap()
}

fn drain(node: &mut SteppedNode) {
    while node.idle_time().is_zero() {
        node.turn(&mut |_, _| ()).unwrap();
    }
}

impl VirtualCluster {
    fn idle(size: u32, lab: bool) -> Self {
        let (nodes, dir) = (BTreeMap::new(), tempfile::tempdir().unwrap());
        let mut cluster = Self { nodes, size, lab, dir, now_ms: 0, random: 0, exchanges: 0, wakeups: 0 };
        for node in 1..=size {
            cluster.run(3);
            cluster.start(node);
        }
        cluster.run(SETTLE_MS);
        cluster
    }

    fn start(&mut self, node: u32) {
        let members = (1..=self.size).map(|node| (id(node), format!("node:{node}"))).collect();
        let settings = Settings::new(id(node), members, self.dir.path().join(node.to_string()));
        let settings = Settings { lab: self.lab, new: !settings.data.exists(), decided_files: false, ..settings };
        let mut random = || {
            self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
            self.random
        };
        self.nodes.insert(node, SteppedNode::start(settings, &mut random, &|store| Box::new(store)).unwrap());
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            self.now_ms += 1;
            clock::set_virtual_time(Some(Duration::from_millis(self.now_ms)));
            self.nodes.values().for_each(|node| self.wakeups += u32::from(node.idle_time().is_zero()));
            self.deliver();
        }
    }

    fn deliver(&mut self) {
        let mut requests = Vec::new();
        loop {
            self.nodes.values_mut().for_each(drain);
            requests.extend(self.nodes.values().flat_map(SteppedNode::requests));
            let Some(request) = requests.pop() else { return };
            self.exchanges += 1;
            if let Some(node) = self.nodes.get_mut(&request.link.peer().number()) {
                let call = node.call(&request.body);
                drain(node);
                request.link.respond(&node.response(call));
            } else {
                request.link.fail(LinkError::Broken);
            }
            requests.extend(request.link.next_request());
        }
    }

    /// Returns how many virtual milliseconds it took.
    fn until(&mut self, is_done: impl Fn(&Self) -> bool) -> u64 {
        let began = self.now_ms;
        self.deliver();
        while !is_done(self) {
            assert!(self.now_ms < began + 10_000);
            self.run(1);
        }
        self.now_ms - began
    }

    fn call(&mut self, node: u32, method: &str, params: &Value) -> (Value, u64) {
        let mut body = Vec::new();
        to_call(method, params, &mut body).unwrap();
        let call = self.nodes[&node].call(&body);
        let ms = self.until(|_| call.is_ready());
        (from_response(&self.nodes[&node].response(call), &Limits::RESPONSE).unwrap().unwrap(), ms)
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.nodes.values().map(SteppedNode::host)
    }

    fn leader(&self) -> Option<u32> {
        self.hosts().find_map(|host| Some(host.strong()?.log().leads()?.node.number()))
    }

    fn applied(&self) -> Option<u64> {
        self.hosts().filter_map(|host| Some(host.strong()?.applied())).max()
    }

    fn assert_ring_is_correct(&self) {
        let mut ring = Ring::default();
        self.hosts().for_each(|host| ring.add(host.id(), 4));
        for host in self.hosts() {
            for table in host.protocol::<Overlay>().unwrap().chord().virtuals() {
                assert_eq!(ring.after(table.predecessor.unwrap().0.at).unwrap().at, table.at);
                assert_eq!(table.replicas(host.id(), 3), ring.owners(table.at, 3)[1..]);
                assert!(table.fingers.iter().all(|(_, point)| self.nodes.contains_key(&point.node.number())));
            }
        }
    }
}

impl Drop for VirtualCluster {
    fn drop(&mut self) {
        clock::set_virtual_time(None);
    }
}

#[test]
fn idle_traffic_is_linear_and_drivers_sleep() {
    for (size, lab) in [(5, true), (9, false)] {
        let mut cluster = VirtualCluster::idle(size, lab);
        (cluster.exchanges, cluster.wakeups) = (0, 0);
        cluster.run(10_000);
        let (exchanges, wakeups) = (cluster.exchanges / 10, cluster.wakeups / 10);
        assert!(exchanges <= 30 * (size - 1) && wakeups <= 20 + 3 * size, "{exchanges} exchanges, {wakeups} wake-ups");
    }
}

#[test]
fn dormant_overlays_follow_crashes_and_serve_the_first_call_at_once() {
    let mut cluster = VirtualCluster::idle(7, true);
    cluster.nodes.retain(|node, _| ![2, 3].contains(node));
    cluster.run(SETTLE_MS);
    cluster.assert_ring_is_correct();
    cluster.start(2);
    cluster.run(SETTLE_MS);
    let (set, ms) = cluster.call(1, "dht.set", &json!(["k", "v"]));
    assert_eq!((&set["copies"], ms), (&json!(3), 0));
    cluster.call(2, "flood.set", &json!(["k", "v"]));
    // Nodes with and without keys now run at different rates.
    for node in [1, 2, 4, 5, 6, 7] {
        cluster.run(2000);
        cluster.assert_ring_is_correct();
        for method in ["dht.get", "flood.get"] {
            assert_eq!(cluster.call(node, method, &json!(["k"])).0["value"], "v");
        }
    }
}

#[test]
fn sleep_moves_no_deadline() {
    let mut cluster = VirtualCluster::idle(3, false);
    for ms in [2000, 2010, 2020, 2030, 2040] {
        cluster.run(1517);
        let (_, took) = cluster.call(1, "kv.watch", &json!(["k", cluster.applied(), ms]));
        assert!(took.abs_diff(ms) <= 10, "a watch of {ms} ms took {took}");
        for (method, params) in [("kv.put", json!(["k", "v", { "ttl_ms": ms }])), ("session.open", json!([ms]))] {
            cluster.call(1, method, &params);
            cluster.run(ms - 1);
            let applied = cluster.applied();
            let late = cluster.until(|cluster| cluster.applied() > applied);
            assert!(late <= 22, "{method}: the expiry is {late} ms late");
        }
    }
    cluster.run(2000);
    cluster.nodes.remove(&cluster.leader().unwrap());
    let failover = cluster.until(|cluster| cluster.leader().is_some());
    assert!(failover <= 250, "{failover} ms");
}

#[test]
fn all_peers_witness_a_write_within_two_heartbeats() {
    let mut cluster = VirtualCluster::idle(5, false);
    let witnessed = |cluster: &VirtualCluster| -> Vec<u64> {
        cluster.hosts().flat_map(|host| host.recovery().durable().heard.values().map(|peer| peer.progress)).collect()
    };
    let before = witnessed(&cluster);
    assert_eq!(before.len(), 5 * 4);
    cluster.call(1, "kv.put", &json!(["k", "v"]));
    let took = cluster.until(|cluster| witnessed(cluster).iter().zip(&before).all(|(now, then)| now > then));
    assert!(took <= 100, "{took} ms");
}
