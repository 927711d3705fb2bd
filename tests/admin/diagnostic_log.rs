//! The diagnostic log of a production node.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use serde::de::IgnoredAny;
use synod::api::{KvLimitsChange, Wrote};
use synod::protocol::faults::UNAVAILABLE;
use synod::rpc::client::{Calling, Client};
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of, fault};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::Sandbox;
use crate::support::{until, wait_for};

/// Waits until a node has logged a line that contains all of `texts`.
#[track_caller]
fn wait_for_log(nodes: &Nodes, node: usize, texts: &[&str]) {
    wait_for_log_after(nodes, node, 0, texts);
}

/// Like [`wait_for_log`], but skips the first `before` bytes.
#[track_caller]
fn wait_for_log_after(nodes: &Nodes, node: usize, before: usize, texts: &[&str]) {
    wait_for(&texts.join(" … "), || {
        nodes.read_log(node)[before..].lines().any(|line| texts.iter().all(|text| line.contains(text)))
    });
}

#[test]
fn a_node_logs_leader_changes_unreachable_peers_and_slow_calls() {
    let mut nodes = Nodes::production(3);
    let named = |nodes: &Nodes, node: usize| {
        let port = nodes.ports.at(node);
        format!("node {port} at {}", address_of(port))
    };
    let leader = until("a leader", || {
        let leader = nodes.status(0).log?.leader?;
        nodes.all().find(|&node| u32::from(nodes.ports.at(node)) == leader.number())
    });
    for node in nodes.all() {
        wait_for_log(&nodes, node, &["listens on 127.0.0.1:", "without TLS, as a production node", "data directory /"]);
        wait_for_log(&nodes, node, &[&named(&nodes, leader), "is the leader in epoch"]);
    }
    // A waiting watch is not logged as a slow call.
    let changed = nodes.client(leader).call::<_, IgnoredAny>("kv.watch", &("none", 0, 1500));
    assert!(changed.is_ok(), "{changed:?}");

    // Another node becomes the leader, and then there is none.
    let [last, other] = [1, 2].map(|step| (leader + step) % 3);
    let before = nodes.read_log(last).len();
    nodes.kill(leader);
    wait_for_log_after(&nodes, last, before, &[&named(&nodes, leader), "is unreachable"]);
    let old = u32::from(nodes.ports.at(leader));
    wait_for("another leader", || {
        nodes.status(last).log.and_then(|log| log.leader).is_some_and(|new| new.number() != old)
    });
    nodes.kill(other);
    wait_for_log(&nodes, last, &["no leader is known"]);
    assert_eq!(fault(nodes.try_propose(last, "x", "x", 1200)).code, UNAVAILABLE.code);
    wait_for_log(&nodes, last, &["a call of propose took", "ms"]);
    assert!(nodes.all().all(|node| !nodes.read_log(node).contains("kv.watch")));

    let before = nodes.read_log(last).len();
    nodes.start_stopped_nodes();
    for back in [leader, other] {
        wait_for_log_after(&nodes, last, before, &[&named(&nodes, back), "is reachable again"]);
    }
    // The removed node may be the leader.
    let client = Client::new(&address_of(nodes.ports.at(last)), TIMEOUT);
    let removed = format!("{} was removed", named(&nodes, other));
    wait_for("the cluster to remove a node", || {
        // This fails if an earlier attempt removed the node and its response was lost.
        _ = client.call::<_, Wrote>("cluster.remove", &(i64::from(nodes.ports.at(other)),));
        nodes.read_log(last).contains(&removed)
    });
    wait_for_log(&nodes, last, &["membership changed", &removed]);

    nodes.process(last).signal("TERM");
    nodes.wait_exit(last);
    wait_for_log(&nodes, last, &["is stopping: SIGTERM"]);
    assert!(nodes.read_log(last).lines().last().unwrap().contains("has stopped"), "{}", nodes.read_log(last));
}

/// Nodes that a shell has started log little, because users read those logs only when something is wrong.
#[test]
fn the_nodes_of_a_shell_are_quiet() {
    let lab = Sandbox::new();
    let port = lab.port(0);
    lab.shell().commands([format!("set value 5 on {port}"), format!("crash {port}"), "status".to_owned()]).success();
    for port in lab.ports.all() {
        let log = fs::read_to_string(lab.data.path().join(port.to_string()).join("node.log")).unwrap();
        assert_eq!(log, "", "node {port}");
    }
}

#[test]
fn a_log_in_a_file_can_be_rotated() {
    let dir = TempDir::new().unwrap();
    let [file, old] = ["node.log", "node.log.1"].map(|name| dir.path().join(name));
    let mut nodes = Nodes::with_args(1, false, &["--log".into(), file.clone().into()], Calling::plain(TIMEOUT));
    let has = |file: &Path, text: &str| fs::read_to_string(file).is_ok_and(|log| log.contains(text));
    wait_for("the first line", || has(&file, "listens on"));
    fs::rename(&file, &old).unwrap();
    nodes.process(0).signal("USR1");
    wait_for("a new file", || has(&file, "reopened the diagnostic log"));
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    nodes.process(0).signal("TERM");
    nodes.wait_exit(0);
    assert!(has(&file, "has stopped") && !has(&old, "is stopping"), "{}", fs::read_to_string(&old).unwrap());
    assert_eq!(nodes.read_log(0), "");

    nodes.set_args(0, &[]);
    // A log file that cannot be opened is a startup error.
    let mut command = nodes.command(0, nodes.ports.at(0), &nodes.data_of(0));
    let ran = Ran::run(command.env("SYNOD_LOG", "/nowhere/node.log"), "");
    ran.assert_exit(2);
    ran.assert_stderr(&["cannot write the diagnostic log to ", "choose another file with --log"]);
}

/// An unread pipe fills up after some lines. Audit log lines are queued until it is read.
#[test]
fn a_node_does_not_block_on_an_unread_log_pipe() {
    let (ports, dir) = (Ports::take(1), TempDir::new().unwrap());
    let address = address_of(ports.first());
    let mut command = Command::new(SYNOD);
    command.args(["serve", "--new", "--id", "1", "--listen", &address, "--member", &format!("1={address}"), "--data"]);
    command.arg(dir.path()).arg("--until-stdin-closes");
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut node = Process(command.spawn().unwrap());
    let client = Client::new(&address, TIMEOUT);
    until("the node to take writes", || client.call::<_, Wrote>("kv.put", &("k", 0)).ok());
    // Each call adds an audit log line; together they exceed the capacity of the pipe and the queue.
    let limits = KvLimitsChange { keys: Some(1000), ..KvLimitsChange::default() };
    let count = 6000;
    for number in 0..count {
        let set = client.call::<_, Wrote>("kv.set_limits", &(&limits,));
        assert!(set.is_ok(), "{number}: {set:?}");
    }
    let lines = BufReader::new(node.0.stderr.take().unwrap()).lines().map_while(Result::ok);
    let written = Arc::new(AtomicU32::new(0));
    let seen = Arc::clone(&written);
    let acts = lines.filter(|line| line.contains("kv.set_limits"));
    thread::spawn(move || acts.for_each(|_| _ = seen.fetch_add(1, Ordering::Relaxed)));
    wait_for("all lines of the audit log", || written.load(Ordering::Relaxed) == count);
}
