//! A firewall blocks the connections to the leader, whose own calls still get their responses.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;

use parking_lot::Mutex;
use serde_json::Value as Json;

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::is_ready;
use crate::support::security::page;
use crate::support::wait_for;

#[test]
fn followers_replace_a_leader_that_they_cannot_call() {
    for refuses in [false, true] {
        // The last three ports are those of the firewalls.
        let mut cluster = Cluster::new(6);
        cluster.proxies = THREE.map(|node| (node, cluster.address(node + 3))).into();
        let firewalls = THREE.map(|node| Firewall::open(cluster.contact(node), cluster.address(node)));
        cluster.start(&THREE, &THREE, &["--new"]);
        cluster.put(1, "k", "before");
        cluster.wait_until_ready(&THREE);

        let blocked = cluster.leader(1);
        firewalls[blocked as usize - 1].block(refuses);
        let others = Vec::from_iter(THREE.into_iter().filter(|&node| node != blocked));
        for &node in &others {
            cluster.put(node, "k", "after");
            assert_ne!(cluster.leader(node), blocked, "refuses: {refuses}");
        }
        cluster.wait_until_ready(&others);
        wait_for("the blocked node to give up", || {
            let status = cluster.log_status(blocked);
            status.leader.is_none() && !status.eligible
        });
        // The blocked node never learns of its removal, and keeps calling.
        cluster.remove(others[0], blocked);
        cluster.wait_for_handoff(&others);
        assert_eq!(cluster.get(others[0], "k").unwrap(), "after");
    }
}

/// One follower cannot call the leader. When the other follower stops, the leader is the only node that can lead.
#[test]
fn the_doctor_names_a_follower_that_cannot_call_the_leader_and_the_leader_outlasts_the_other() {
    let mut cluster = Cluster::new(4);
    cluster.proxies.insert(3, cluster.address(4));
    let firewall = Firewall::open(cluster.contact(3), cluster.address(3));
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.put(1, "k", "before");
    cluster.wait_until_ready(&THREE);
    wait_for("node 3 to lead", || cluster.call::<Json>(3, "cluster.transfer", &(3,)).is_ok() && cluster.leader(1) == 3);
    firewall.block_caller(1);

    wait_for("node 1 to fail its probe", || !is_ready(cluster.port(1)));
    assert!(page(cluster.port(1), "/metrics").contains("\nsynod_server_ready 0\n"));
    let report = cluster.doctor(&THREE);
    let is_named = |it: &Json| it["what"].as_str().unwrap().starts_with("node 1 is not ready (");
    assert!(report["exit_code"] != 0 && report["findings"].as_array().unwrap().iter().any(is_named), "{report}");

    wait_for("node 1 to ignore the leader", || !cluster.log_status(3).hears.iter().any(|node| node.number() == 1));
    cluster.kill(&[2]);
    cluster.put(3, "k", "after");
    assert_eq!(cluster.get(3, "k").unwrap(), "after");
    wait_for("the metric", || page(cluster.port(3), "/metrics").contains("\nsynod_server_ready 1\n"));
}

/// All members are ready, but an operation in which one follower calls the other, such as a two-phase commit, would
/// fail.
#[test]
fn the_doctor_names_a_follower_that_cannot_call_the_other_follower() {
    let mut cluster = Cluster::new(4);
    cluster.proxies.insert(2, cluster.address(4));
    let firewall = Firewall::open(cluster.contact(2), cluster.address(2));
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.wait_until_ready(&THREE);
    wait_for("node 3 to lead", || cluster.call::<Json>(3, "cluster.transfer", &(3,)).is_ok() && cluster.leader(1) == 3);
    firewall.block_caller(1);
    let is_named = |it: &Json| it["what"].as_str().unwrap().starts_with("node 1 has had no response from node 2");
    wait_for("the finding", || cluster.doctor(&THREE)["findings"].as_array().unwrap().iter().any(is_named));
}

/// Forwards the bytes of incoming connections, so it works with TLS too.
struct Firewall {
    address: String,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    drops: AtomicBool,
    refuses: AtomicBool,
    callers: Mutex<Vec<TcpStream>>,
    /// The text by which a peer's call names a blocked sender.
    blocked_sender: OnceLock<String>,
}

impl Firewall {
    fn open(address: String, node: String) -> Self {
        let (listener, firewall) = (TcpListener::bind(&address).unwrap(), Self { address, state: Arc::default() });
        let state = firewall.state.clone();
        thread::spawn(move || {
            for caller in listener.incoming().flatten().take_while(|_| !state.refuses.load(Ordering::SeqCst)) {
                let Ok(callee) = TcpStream::connect(&node) else { continue };
                state.callers.lock().push(caller.try_clone().unwrap());
                for (from, to) in [(&caller, &callee), (&callee, &caller)] {
                    let (from, to, state) = (from.try_clone().unwrap(), to.try_clone().unwrap(), state.clone());
                    thread::spawn(move || forward(from, to, &state));
                }
            }
            state.callers.lock().drain(..).for_each(|caller| _ = caller.shutdown(Shutdown::Both));
        });
        firewall
    }

    /// Drops the calls of one node. This reads the calls, so it needs plain HTTP.
    fn block_caller(&self, node: u32) {
        self.state.blocked_sender.set(format!("<name>from</name><value><int>{node}</int>")).unwrap();
    }

    fn block(&self, refuses: bool) {
        self.state.drops.store(true, Ordering::SeqCst);
        if refuses && !self.state.refuses.swap(true, Ordering::SeqCst) {
            // Wakes the accepting thread.
            _ = TcpStream::connect(&self.address);
        }
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        self.block(true);
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream, state: &State) {
    let mut bytes = [0; 4096];
    _ = to.set_nodelay(true);
    let mut is_blocked = false;
    while let Ok(count @ 1..) = from.read(&mut bytes) {
        let text = String::from_utf8_lossy(&bytes[..count]);
        is_blocked |= text.contains("<methodCall>") && state.blocked_sender.get().is_some_and(|it| text.contains(it));
        if !is_blocked && !state.drops.load(Ordering::SeqCst) && to.write_all(&bytes[..count]).is_err() {
            break;
        }
    }
    _ = to.shutdown(Shutdown::Both);
}
