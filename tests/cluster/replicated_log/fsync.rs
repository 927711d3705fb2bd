//! SIGKILL during a sync, and a failing sync, both injected by strace.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use synod::api::WriteOptions;
use synod::api::Wrote;
use synod::rpc::client::{CallError, Client};

use super::{get, put};
use crate::support::nodes::{Nodes, address_of};
use crate::support::tools::has_strace;
use crate::support::until;

/// The number of writes in a run, unless the node is killed earlier.
const OPERATIONS: u64 = 200;
const TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn a_kill_during_a_sync_loses_no_acknowledged_write() {
    // strace counts syncs per thread. The first few syncs belong to the thread that opens the store, and the later
    // syncs to a writer thread.
    kill_at((1..=12).chain((13..OPERATIONS).step_by(synod_testkit::sample_or_full(62, 14))));
}

#[test]
#[ignore = "takes some minutes; the spread of it above runs always"]
fn killed_at_each_sync_it_recovers_to_all_that_was_acknowledged() {
    kill_at(1..=OPERATIONS + 5);
}

fn kill_at(syncs: impl IntoIterator<Item = u64>) {
    if !has_strace() {
        return;
    }
    let mut killed = 0;
    for sync in syncs {
        let mut nodes = Nodes::production(1);
        nodes.kill(0);
        wipe(&nodes);
        let words = strace(&nodes, &format!("signal=SIGKILL:when={sync}"));
        nodes.run_under(0, words);
        nodes.set_args(0, &["--new".into()]);
        nodes.spawn(0);
        let acknowledged = write_until_exit(&mut nodes, OPERATIONS);
        killed += usize::from(acknowledged < OPERATIONS);
        assert_recovers(&mut nodes, acknowledged, &format!("killed at sync {sync}"));
    }
    assert!(killed > 5, "killed in {killed} runs");
}

#[test]
fn a_sync_that_fails_stops_the_node_and_nothing_is_acknowledged_after_it() {
    if !has_strace() {
        return;
    }
    // These sync numbers are beyond the syncs that open the store. Only one sync fails, so a node that wrongly retried
    // it would succeed, and would acknowledge data that is not on disk.
    for sync in [30, 60, 133] {
        let mut nodes = Nodes::production(1);
        nodes.kill(0);
        wipe(&nodes);
        let words = strace(&nodes, &format!("error=EIO:when={sync}"));
        nodes.run_under(0, words);
        nodes.set_args(0, &["--new".into()]);
        nodes.spawn(0);
        // Several threads may share the writes, and one of them must reach this sync.
        let acknowledged = write_until_exit(&mut nodes, 10 * OPERATIONS);
        assert!(acknowledged < 10 * OPERATIONS, "sync {sync} did not fail");
        let logged = nodes.read_log(0);
        assert!(logged.contains("stopping after a storage failure"), "{logged}");
        let syncs = fs::read_to_string(trace(&nodes)).unwrap();
        // If strace detaches from a thread while the process exits, it writes a line without a system call.
        let last = syncs.lines().rfind(|line| line.contains("sync("));
        assert!(last.is_some_and(|last| last.ends_with("(INJECTED)")), "it synced again:\n{syncs}");
        assert_recovers(&mut nodes, acknowledged, &format!("sync {sync} failed"));
    }
}

/// Puts increasing numbers until the node exits or `operations` are done. Returns the number of acknowledged puts, with
/// the node down.
fn write_until_exit(nodes: &mut Nodes, operations: u64) -> u64 {
    let client = Client::new(&address_of(nodes.ports.at(0)), TIMEOUT);
    let mut acknowledged = 0;
    while acknowledged < operations {
        let number = acknowledged + 1;
        let done = until("a write to be done, or the node to end", || {
            let options = WriteOptions { request: Some(format!("client/{number}")), ..WriteOptions::default() };
            match client.call::<_, Wrote>("kv.put", &("k", number.to_string(), options)) {
                Ok(_) => Some(true),
                // During startup, the node is not listening yet or has no leader.
                Err(CallError::Fault(_) | CallError::Unreachable(_) | CallError::NoAnswer(_)) => {
                    nodes.process(0).0.try_wait().unwrap().map(|_| false)
                }
                Err(error) => panic!("put {number}: {error}"),
            }
        });
        if !done {
            nodes.wait_exit(0);
            return acknowledged;
        }
        acknowledged = number;
    }
    // Stop the node by closing its stdin. SIGKILL would kill only strace, and the node would keep running.
    drop(nodes.process(0).0.stdin.take());
    nodes.wait_exit(0);
    acknowledged
}

/// Restarts the node without strace. It must have every acknowledged put, and at most the in-flight one besides.
#[track_caller]
fn assert_recovers(nodes: &mut Nodes, acknowledged: u64, case: &str) {
    nodes.run_under(0, [""; 0]);
    nodes.set_args(0, &[]);
    nodes.start(0);
    nodes.init();
    let found = get(nodes, &[0], "k").map_or(0, |(value, version)| {
        assert_eq!(value, version.to_string(), "{case}");
        version
    });
    assert!(found == acknowledged || found == acknowledged + 1, "{case}: {found} of {acknowledged} acknowledged");
    // A retry of the in-flight put is applied exactly once.
    let next = acknowledged + 1;
    let wrote = put(nodes, &[0], "k", &next.to_string(), &format!("client/{next}"));
    assert_eq!(wrote.version, Some(next), "{case}");
    assert_eq!(get(nodes, &[0], "k"), Some((next.to_string(), next)), "{case}");
}

fn wipe(nodes: &Nodes) {
    fs::remove_dir_all(nodes.data_of(0)).unwrap();
}

/// The strace command that records the syncs and injects this fault into one of them.
fn strace(nodes: &Nodes, inject: &str) -> Vec<String> {
    let (trace, inject) = (trace(nodes).display().to_string(), format!("inject=fdatasync:{inject}"));
    ["strace", "-f", "-qq", "-o", &trace, "-e", "trace=fdatasync,fsync", "-e", &inject].map(str::to_owned).into()
}

fn trace(nodes: &Nodes) -> PathBuf {
    nodes.data().join("trace")
}
