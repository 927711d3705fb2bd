//! A firewall blocks the connections to the leader, whose own calls still get their responses.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use parking_lot::Mutex;

use crate::support::cluster::{Cluster, THREE};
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
        // It never learns of its removal, and keeps calling.
        cluster.remove(others[0], blocked);
        cluster.wait_for_handoff(&others);
        assert_eq!(cluster.get(others[0], "k").unwrap(), "after");
    }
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
    while let Ok(count @ 1..) = from.read(&mut bytes)
        && (state.drops.load(Ordering::SeqCst) || to.write_all(&bytes[..count]).is_ok())
    {}
    _ = to.shutdown(Shutdown::Both);
}
