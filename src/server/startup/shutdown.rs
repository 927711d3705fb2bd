//! Graceful shutdown: the steps that a node completes while its peers can still reach it.

use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use synod_api::method::DEFAULT_DEADLINE;
use synod_protocol::strong::Replica;

use super::GRACE;
use crate::node::driver::TICK;
use crate::rpc::handle::Handle;

const POLL: Duration = Duration::from_millis(2);

/// Fails `/readyz`, refuses new client calls, and waits for those in flight, except long polls.
pub(super) fn drain(handle: &Handle) {
    handle.in_flight.start_draining();
    wait_until(handle, DEFAULT_DEADLINE, || handle.in_flight.is_empty());
}

/// Starts a leadership transfer if the node leads. The returned channel reports whether a transfer started.
pub(super) fn start_transfer(handle: &Handle) -> Receiver<bool> {
    let (sender, has_started) = sync_channel(1);
    let report = move |started: Option<bool>| _ = sender.send(started == Some(true));
    handle.act(|host, _| host.strong_mut().is_some_and(Replica::retire), Box::new(report));
    has_started
}

/// Transfers leadership, and completes or returns the calls that peers have forwarded to this node.
pub(super) fn retire(handle: &Handle) {
    if start_transfer(handle).recv_timeout(GRACE) != Ok(true) {
        return;
    }
    let mut busy_at = Instant::now();
    wait_until(handle, GRACE, || {
        let (sender, is_relieved) = sync_channel(1);
        handle.look(Box::new(move |host| _ = sender.send(host.strong().is_none_or(Replica::is_relieved))));
        if is_relieved.recv_timeout(GRACE) != Ok(true) || handle.peers.has_unsent_results() {
            busy_at = Instant::now();
            return false;
        }
        // Stay idle for a few round trips before stopping, because a forwarded call may still be on its way. Heartbeats
        // use a separate connection, so a peer's heartbeat can arrive before its last forwarded call.
        busy_at.elapsed() >= handle.peers.after_round_trips(4, 3 * TICK)
    });
}

fn wait_until(handle: &Handle, timeout: Duration, mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + handle.peers.after_round_trips(12, timeout);
    while !is_done() && Instant::now() < deadline {
        thread::sleep(POLL);
    }
}
