//! An outside reader of the database does not stall a node, and `/readyz` reports a leader that cannot commit.

use std::fs;
use std::time::{Duration, Instant};

use rusqlite::Connection;
use serde::de::IgnoredAny;
use synod::api::{Got, WriteOptions, Wrote};

use crate::support::http::get;
use crate::support::nodes::{Nodes, retry_unavailable};
use crate::support::wait_for;

/// How long SQLite waits for a lock. A put that takes this long has waited for the reader.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

#[test]
fn an_open_read_transaction_blocks_no_write_and_its_backlog_is_reclaimed() {
    let mut nodes = Nodes::production(1);
    wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("kv.put", &("first", 1)).is_ok());
    let dir = nodes.data_of(0);
    let wal_bytes = || fs::metadata(dir.join("node.db-wal")).unwrap().len();
    let reader = Connection::open(dir.join("node.db")).unwrap();
    reader.execute_batch("BEGIN").unwrap();
    reader.query_row("SELECT count(*) FROM batches", [], |_| Ok(())).unwrap();

    // Write enough to trigger several checkpoints.
    let value = "x".repeat(200_000);
    for count in 1..=100 {
        let began = Instant::now();
        assert_eq!(nodes.call::<Wrote>(0, "kv.put", &("large", &value)).version, Some(count));
        assert!(began.elapsed() < BUSY_TIMEOUT, "put {count} waited for the reader");
    }
    assert!(wal_bytes() > 20_000_000, "the reader did not hold back checkpoints");

    // The seal agrees with a database whose changes are all in the write-ahead log.
    nodes.kill(0);
    nodes.start(0);
    let got: Got = retry_unavailable(|| nodes.client(0).call("kv.get", &("large",))).unwrap();
    let memory = nodes.status(0).memory;
    assert!(got.version == Some(100) && memory.whole && memory.damage.is_empty(), "{memory:?}");

    reader.execute_batch("COMMIT").unwrap();
    wait_for("the write-ahead log to shrink", || wal_bytes() < 1_000_000);
    assert_eq!(nodes.call::<Wrote>(0, "kv.put", &("large", 1)).version, Some(101));
}

#[test]
fn no_node_is_ready_while_the_leader_cannot_commit() {
    let nodes = Nodes::lab(3);
    let readiness = |node| get(nodes.ports.at(node), "/readyz", &[]);
    let all_are_ready = || nodes.all().all(|node| readiness(node).status == 200);
    wait_for("all nodes to be ready", all_are_ready);

    // Whichever node leads, heartbeats and reads are delivered, but log entries are not.
    for node in nodes.all() {
        nodes.hold(node, "log.accept", nodes.all().filter(|other| *other != node));
    }
    let options = WriteOptions { deadline_ms: Some(200), ..WriteOptions::default() };
    for node in nodes.all() {
        wait_for("the stall to be reported", || {
            // Repeat the write, because a new leader would commit the pending entries as it takes over.
            _ = nodes.client(0).call::<_, Wrote>("kv.put", &("key", 1, &options));
            let response = readiness(node);
            response.status == 503 && response.body.contains("cannot commit")
        });
    }

    nodes.all().for_each(|node| _ = nodes.call::<IgnoredAny>(node, "lab.gate.clear", &()));
    wait_for("all nodes to be ready again", all_are_ready);
    nodes.call::<Wrote>(0, "kv.put", &("key", 2));
}
