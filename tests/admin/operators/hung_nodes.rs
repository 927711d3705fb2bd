//! A hung or isolated node, and a planned change of leader, fail no client.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{TryRecvError, channel};
use std::thread;

use synod::api::{Got, StrongStatus, Wrote};
use synod::protocol::values::shown;

use super::Workdir;
use crate::support::nodes::Nodes;
use crate::support::wait_for_more;

/// A lab whose first node, which clients try first, is a follower.
fn lab() -> (Nodes, Workdir) {
    let nodes = Nodes::lab(3);
    let work = Workdir::connect(&nodes);
    work.run(&format!("synod put k 0; synod leader {}", nodes.ports.at(2))).success();
    (nodes, work)
}

#[test]
fn commands_survive_a_stopped_follower() {
    let (mut nodes, work) = lab();
    nodes.process(0).signal("STOP");
    // The session would expire if one of its commands waited for the stopped node.
    let id = work.json("session open 10")["id"].clone();
    for command in
        ["incr k", "register write r 1", "board eventual post p", "decisions", "leader", "backup b", "export"]
    {
        work.run(&format!("synod session renew {id}; synod {command}")).assert_exit(0);
    }
    let local = format!("SYNOD_CONNECT= synod --nodes 3 --base-port {} get k", nodes.ports.first());
    assert_eq!(work.last_line(&local), "1");
}

#[test]
fn leadership_transfers_fail_no_write() {
    let nodes = &Nodes::production(3);
    Workdir::connect(nodes).run("synod put n 0").success();
    let count = &AtomicUsize::new(0);
    thread::scope(|scope| {
        let start_writer = |node: usize| {
            let (running, stop) = channel::<()>();
            scope.spawn(move || {
                while stop.try_recv() == Err(TryRecvError::Empty) {
                    // Without a request ID, as a stock client writes.
                    let _: Wrote = nodes.call(node, "kv.incr", &("n",));
                    count.fetch_add(1, Ordering::Relaxed);
                }
            });
            running
        };
        let _writers = [0, 1, 2, 0, 1, 2].map(start_writer);
        for to in (0..3).cycle().take(15) {
            wait_for_more("further writes", 21, count);
            let _: StrongStatus = nodes.call(to, "cluster.transfer", &(nodes.ports.at(to),));
        }
    });
    let sum: Got = nodes.call(0, "kv.get", &("n",));
    assert_eq!(shown(&sum.value.unwrap()), count.load(Ordering::Relaxed).to_string());
}
