//! Lost state is never mistaken for state that never existed: decisions, registers, log entries, whole directories.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rusqlite::Connection;
use synod::api::ReadOptions;
use synod::protocol::faults::UNAVAILABLE;
use synod::protocol::log::entries::{decode, encode};
use synod::rpc::client::CallError;
use tempfile::TempDir;

use super::{assert_states_converge, get, leader, put, wait_until_caught_up};
use crate::support::files::empty_vote_file;
use crate::support::nodes::{Nodes, fault};
use crate::support::process::Ran;
use crate::support::security;
use crate::support::wait_for;

/// Waits until a node has recovered all its state.
#[track_caller]
fn wait_until_recovered(nodes: &Nodes, node: usize) {
    wait_for("a node to recover", || nodes.status(node).memory.whole);
}

/// Flips a bit in the last byte of the log entry in this slot, or of the last entry.
fn flip_entry(data: &Path, seal: Option<&Path>, slot: i64) {
    empty_vote_file(data, seal);
    let connection = Connection::open(data.join("node.db")).unwrap();
    let find = "SELECT first, entries FROM log ORDER BY last >= ?1 DESC, first LIMIT 1";
    let (first, mut entries): (i64, Vec<u8>) =
        connection.query_row(find, [slot], |row| Ok((row.get(0)?, row.get(1)?))).unwrap();
    let through: Vec<_> = decode(&entries).unwrap().into_iter().take((slot + 1 - first).try_into().unwrap()).collect();
    entries[encode(&through).len() - 1] ^= 1;
    connection.execute("UPDATE log SET entries = ?1 WHERE first = ?2", rusqlite::params![entries, first]).unwrap();
}

fn copy_all(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let (path, to) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() { copy_all(&path, &to) } else { _ = fs::copy(&path, &to).unwrap() }
    }
}

fn synod(args: &[&str]) -> Ran {
    Ran::run(Command::new(env!("CARGO_BIN_EXE_synod")).env_remove("RUST_LOG").args(args), "")
}

/// A single node with one corrupt entry must not continue with an empty log, which would erase the intact entries.
#[test]
fn a_single_node_with_a_corrupt_entry_serves_nothing_until_forced_recovery() {
    let mut nodes = Nodes::production(1);
    for number in 1..=20 {
        put(&nodes, &[0], &format!("k{number}"), "v", &format!("client/{number}"));
    }
    nodes.kill_all();
    let data = nodes.data_of(0);
    flip_entry(&data, None, 10);
    let dir = data.to_str().unwrap();
    let verified = synod(&["verify", dir]);
    assert_eq!(verified.code, Some(1), "{}{}", verified.stdout, verified.stderr);
    nodes.start(0);
    let memory = nodes.status(0).memory;
    assert!(!memory.whole && memory.gaps.len() == 1, "{memory:?}");
    let options = ReadOptions { deadline_ms: Some(1500), ..ReadOptions::default() };
    let refused = fault(nodes.client(0).call::<_, super::Got>("kv.get", &("k1", options)));
    assert_eq!(refused.code, UNAVAILABLE.code, "{refused:?}");
    let missing = format!("{} is missing log entries {} to", nodes.ports.at(0), memory.gaps[0].first);
    for part in [&missing, "synod recover"] {
        assert!(refused.string.contains(part), "{}", refused.string);
    }
    nodes.kill_all();

    // Without `--yes`, the command reports what would be lost and changes nothing.
    let first = memory.gaps[0].first;
    let asked = synod(&["recover", dir]);
    assert_eq!(asked.code, Some(1), "{}", asked.stderr);
    assert!(
        asked.stdout.contains(&format!("log entries {first} to")) && asked.stdout.contains("--yes"),
        "{}",
        asked.stdout
    );
    assert_eq!(synod(&["recover", dir]).code, Some(1));
    assert_eq!(synod(&["recover", dir, "--yes"]).code, Some(0));
    assert_eq!(synod(&["recover", dir]).code, Some(0), "there is nothing left to give up");
    nodes.start(0);
    assert_eq!(get(&nodes, &[0], "k1"), Some(("v".to_owned(), 1)));
    assert_eq!(get(&nodes, &[0], "k20"), None, "it was given up");
    let memory = nodes.status(0).memory;
    assert!(memory.whole && memory.damage.iter().any(|row| row.table == "recover"), "{memory:?}");
}

/// The contents of all files below a directory.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            found.insert(path.clone(), fs::read(&path).unwrap());
        }
    }
    found
}

#[test]
fn a_dry_run_of_forced_recovery_changes_nothing() {
    let seals = TempDir::new().unwrap();
    let args = ["--seal".into(), seals.path().as_os_str().to_owned()];
    let calling = security::calling(crate::support::nodes::TIMEOUT);
    let mut nodes = Nodes::with_args(1, false, &args, calling);
    for number in 1..=20 {
        put(&nodes, &[0], &format!("k{number}"), "v", &format!("client/{number}"));
    }
    nodes.kill_all();
    let data = nodes.data_of(0);
    flip_entry(&data, Some(seals.path()), 10);
    let before = [&data, seals.path()].map(contents);
    let (dir, seal) = (data.to_str().unwrap(), seals.path().to_str().unwrap());
    let asked = synod(&["recover", dir, "--seal", seal]);
    assert_eq!((asked.code, &*asked.stderr), (Some(1), ""), "{}", asked.stdout);
    assert!(asked.stdout.ends_with(&format!("synod recover {dir} --seal {seal} --yes\n")), "{}", asked.stdout);
    assert!([&data, seals.path()].map(contents) == before, "something was changed");
    assert_eq!(synod(&["recover", dir, "--seal", seal, "--yes"]).code, Some(0));
    assert_eq!(synod(&["recover", dir, "--seal", seal]).code, Some(0), "there is nothing left to give up");
}

#[test]
fn an_unreadable_directory_is_reported_with_the_os_error() {
    let dir = TempDir::new().unwrap();
    let [file, closed] = ["file", "closed"].map(|name| dir.path().join(name));
    fs::write(&file, "").unwrap();
    fs::create_dir(&closed).unwrap();
    fs::set_permissions(&closed, fs::Permissions::from_mode(0o000)).unwrap();
    let mut cases = vec![
        (dir.path().join("none"), "No such file or directory"),
        (file.clone(), "Not a directory"),
        (file.join("below"), "Not a directory"),
    ];
    // Root can read any directory.
    if fs::read_dir(&closed).is_err() {
        cases.push((closed.clone(), "Permission denied"));
    }
    for (path, why) in cases {
        for command in ["verify", "recover"] {
            let ran = synod(&[command, path.to_str().unwrap()]);
            assert_eq!(ran.code, Some(2), "{command} {path:?}");
            let output = ran.stdout + &ran.stderr;
            assert!(output.contains(why) && !output.contains("not a data directory"), "{command}: {output}");
        }
    }
    // Let the cleanup remove the directory.
    fs::set_permissions(&closed, fs::Permissions::from_mode(0o700)).unwrap();
}

/// Each of three nodes has a different corrupt entry, of which the others have intact copies.
#[test]
fn nodes_with_different_corrupt_entries_repair_each_other() {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    for number in 1..=20 {
        put(&nodes, &all, &format!("k{number}"), "v", &format!("client/{number}"));
    }
    all.iter().for_each(|&node| wait_until_caught_up(&nodes, node, &all));
    nodes.kill_all();
    for node in nodes.all() {
        flip_entry(&nodes.data_of(node), None, 4 + 7 * i64::try_from(node).unwrap());
    }
    nodes.start_stopped_nodes();
    leader(&nodes);
    for number in 1..=20 {
        assert_eq!(get(&nodes, &all, &format!("k{number}")), Some(("v".to_owned(), 1)), "k{number}");
    }
    put(&nodes, &all, "k21", "v", "client/21");
    all.iter().for_each(|&node| wait_until_recovered(&nodes, node));
    assert_states_converge(&nodes);
}

/// A stale `log_epoch` row with a valid checksum could let a shorter log win an election.
#[test]
fn a_stale_epoch_row_is_detected() {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    let (first, _) = leader(&nodes);
    put(&nodes, &all, "k", "1", "client/1");
    nodes.kill(first);
    let data = nodes.data_of(first);
    let old = data.join("node.db");
    let read = |data: &Path| -> Vec<rusqlite::types::Value> {
        let connection = Connection::open(data.join("node.db")).unwrap();
        let row = connection.query_row("SELECT * FROM log_epoch", [], |row| (0..10).map(|at| row.get(at)).collect());
        row.unwrap()
    };
    let before = read(&data);
    assert!(old.exists());
    nodes.start(first);
    // Restart the leader to force a new epoch, so that this node's `log_epoch` row changes.
    let (second, _) = leader(&nodes);
    nodes.kill(second);
    nodes.start(second);
    leader(&nodes);
    put(&nodes, &all, "k", "2", "client/2");
    wait_until_caught_up(&nodes, first, &all);
    nodes.kill(first);
    assert_ne!(read(&data), before, "the row has changed since");
    let connection = Connection::open(data.join("node.db")).unwrap();
    connection
        .execute("INSERT OR REPLACE INTO log_epoch VALUES (?,?,?,?,?,?,?,?,?,?)", rusqlite::params_from_iter(before))
        .unwrap();
    drop(connection);
    nodes.start(first);
    assert!(nodes.read_log(first).contains("corruption in log_epoch"), "{}", nodes.read_log(first));
    wait_until_recovered(&nodes, first);
    assert_eq!(get(&nodes, &all, "k"), Some(("2".to_owned(), 2)));
    assert!(nodes.status(first).memory.incarnation > 0);
}

/// If a wiped node voted in a Paxos instance, two values could be chosen.
#[test]
fn a_wiped_node_votes_in_no_instance_until_it_has_recovered() {
    let mut nodes = Nodes::production(3);
    leader(&nodes);
    nodes.kill(2);
    assert!(!nodes.propose(0, "red", "colour").message.is_empty());
    nodes.call::<synod::xmlrpc::Value>(0, "register.write", &("r", "red"));
    nodes.kill(0);
    nodes.kill(1);
    fs::remove_dir_all(nodes.data_of(1)).unwrap();
    nodes.start(1);
    nodes.start(2);
    match nodes.try_propose(2, "blue", "colour", 1500) {
        Err(CallError::Fault(fault)) if fault.code == UNAVAILABLE.code => {}
        answer => panic!("a majority with a recovering node served a call: {answer:?}"),
    }
    wait_for("the wiped node to know that it is one, and for whom it waits", || {
        let memory = nodes.status(1).memory;
        let waits = |row: &synod::node::status::ForgottenRow| {
            row.waits_for.iter().any(|node| node.number() == u32::from(nodes.ports.at(0)))
        };
        !memory.whole && memory.forgotten.iter().any(|row| row.part == "single" && waits(row))
    });
    nodes.start(0);
    wait_until_recovered(&nodes, 1);
    assert_eq!(nodes.propose(2, "blue", "colour").value, synod::protocol::types::Value::new("<string>red</string>"));
    // The wiped node and the one that was down now serve the register, without the node that kept it.
    nodes.kill(0);
    let read: synod::api::ReadAnswer = nodes.call(2, "register.read", &("r",));
    assert_eq!(read.value.map(|value| synod::protocol::values::shown(&value)), Some("red".to_owned()));
}

/// A node whose whole directory was rolled back must not vote as if its state were current.
#[test]
fn peers_detect_a_rolled_back_directory() {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    let aside = TempDir::new().unwrap();
    put(&nodes, &all, "k", "1", "client/1");
    all.iter().for_each(|&node| wait_until_caught_up(&nodes, node, &all));
    nodes.kill(2);
    copy_all(&nodes.data_of(2), aside.path());
    nodes.start(2);
    leader(&nodes);
    put(&nodes, &all, "k", "2", "client/2");
    nodes.propose(0, "red", "colour");
    wait_until_caught_up(&nodes, 2, &all);
    nodes.kill(2);
    fs::remove_dir_all(nodes.data_of(2)).unwrap();
    copy_all(aside.path(), &nodes.data_of(2));
    nodes.start(2);
    wait_for("the node to detect the rollback", || nodes.status(2).memory.incarnation > 0);
    wait_until_recovered(&nodes, 2);
    wait_until_caught_up(&nodes, 2, &all);
    assert!(nodes.read_log(2).contains("this node's disk was rolled back or wiped"), "{}", nodes.read_log(2));
    assert_eq!(get(&nodes, &all, "k"), Some(("2".to_owned(), 2)));
    nodes.wait_learned("colour", "red");
}

/// With the seal on another disk, the node detects the rollback at startup, without any peer.
#[test]
fn a_seal_on_another_disk_detects_a_rolled_back_directory() {
    let seals = TempDir::new().unwrap();
    let args = ["--seal".into(), seals.path().as_os_str().to_owned()];
    let calling = security::calling(crate::support::nodes::TIMEOUT);
    let mut nodes = Nodes::with_args(1, false, &args, calling);
    let aside = TempDir::new().unwrap();
    put(&nodes, &[0], "k", "1", "client/1");
    nodes.kill_all();
    copy_all(&nodes.data_of(0), aside.path());
    nodes.start(0);
    put(&nodes, &[0], "k", "2", "client/2");
    nodes.kill_all();
    fs::remove_dir_all(nodes.data_of(0)).unwrap();
    copy_all(aside.path(), &nodes.data_of(0));
    nodes.start(0);
    let memory = nodes.status(0).memory;
    assert!(!memory.whole && !memory.damage.is_empty(), "{memory:?}");
}
