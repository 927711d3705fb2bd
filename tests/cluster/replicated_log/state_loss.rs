//! What a node has forgotten is never taken for what never was: single values, registers, entries, whole directories.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rusqlite::Connection;
use synod::api::ReadOptions;
use synod::protocol::faults::UNAVAILABLE;
use synod::rpc::client::CallError;
use tempfile::TempDir;

use super::{get, leader, put, states_become_equal, wait_until_caught_up};
use crate::support::nodes::{Nodes, fault};
use crate::support::process::Ran;
use crate::support::security;
use crate::support::until_so;

/// Waits until a node remembers all it should.
#[track_caller]
fn becomes_whole(nodes: &Nodes, node: usize) {
    until_so("a node to remember all it should", || nodes.status(node).memory.whole);
}

/// Flips a bit in the entries of the row that has this slot, or the last one.
fn flip_row(data: &Path, slot: i64) {
    let connection = Connection::open(data.join("node.db")).unwrap();
    let find = "SELECT first, entries FROM log ORDER BY last >= ?1 DESC, first LIMIT 1";
    let (first, mut entries): (i64, Vec<u8>) =
        connection.query_row(find, [slot], |row| Ok((row.get(0)?, row.get(1)?))).unwrap();
    let middle = entries.len() / 2;
    entries[middle] ^= 1;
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
    Ran::of(Command::new(env!("CARGO_BIN_EXE_synod")).env_remove("RUST_LOG").args(args), "")
}

/// The first report: a single node with one damaged entry went on with an empty log, and erased the good entries.
#[test]
fn a_node_alone_with_a_damaged_entry_serves_nothing_until_a_person_gives_the_entry_up() {
    let mut nodes = Nodes::service(1);
    for number in 1..=20 {
        put(&nodes, &[0], &format!("k{number}"), "v", &format!("client/{number}"));
    }
    nodes.kill_all();
    let data = nodes.data_of(0);
    flip_row(&data, 10);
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

    // It says what would be lost, and changes nothing before it is told to.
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

/// All files below a directory, and what is in them.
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
fn to_ask_what_would_be_given_up_changes_nothing() {
    let seals = TempDir::new().unwrap();
    let args = ["--seal".into(), seals.path().as_os_str().to_owned()];
    let calling = security::calling(crate::support::nodes::TIMEOUT);
    let mut nodes = Nodes::guarded(1, false, &args, calling);
    for number in 1..=20 {
        put(&nodes, &[0], &format!("k{number}"), "v", &format!("client/{number}"));
    }
    nodes.kill_all();
    let data = nodes.data_of(0);
    flip_row(&data, 10);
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
fn a_directory_that_cannot_be_looked_into_is_told_why() {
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
    // Nothing is closed to root.
    if fs::read_dir(&closed).is_err() {
        cases.push((closed.clone(), "Permission denied"));
    }
    for (path, why) in cases {
        for command in ["verify", "recover"] {
            let ran = synod(&[command, path.to_str().unwrap()]);
            assert_eq!(ran.code, Some(2), "{command} {path:?}");
            let said = ran.stdout + &ran.stderr;
            assert!(said.contains(why) && !said.contains("not a data directory"), "{command}: {said}");
        }
    }
    // So that it can be removed.
    fs::set_permissions(&closed, fs::Permissions::from_mode(0o700)).unwrap();
}

/// The same with three nodes, each with another damaged entry, of which the others have good copies.
#[test]
fn nodes_with_different_damaged_entries_repair_each_other() {
    let mut nodes = Nodes::service(3);
    let all: Vec<usize> = nodes.all().collect();
    for number in 1..=20 {
        put(&nodes, &all, &format!("k{number}"), "v", &format!("client/{number}"));
    }
    all.iter().for_each(|&node| wait_until_caught_up(&nodes, node, &all));
    nodes.kill_all();
    for node in nodes.all() {
        flip_row(&nodes.data_of(node), 4 + 7 * i64::try_from(node).unwrap());
    }
    nodes.start_those_down();
    leader(&nodes);
    for number in 1..=20 {
        assert_eq!(get(&nodes, &all, &format!("k{number}")), Some(("v".to_owned(), 1)), "k{number}");
    }
    put(&nodes, &all, "k21", "v", "client/21");
    all.iter().for_each(|&node| becomes_whole(&nodes, node));
    states_become_equal(&nodes);
}

/// The second report: an older row of the epochs, with a checksum that fits, let a shorter log win.
#[test]
fn an_older_row_of_the_epochs_is_noticed() {
    let mut nodes = Nodes::service(3);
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
    // Another epoch, which this node accepts.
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
    assert!(nodes.logged(first).contains("corruption in log_epoch"), "{}", nodes.logged(first));
    becomes_whole(&nodes, first);
    assert_eq!(get(&nodes, &all, "k"), Some(("2".to_owned(), 2)));
    assert!(nodes.status(first).memory.incarnation > 0);
}

/// The third report: a wiped node voted for single values, so that two were chosen.
#[test]
fn a_wiped_node_votes_for_no_single_value_before_the_others_have_told_it() {
    let mut nodes = Nodes::service(3);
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
        answer => panic!("a majority that has forgotten: {answer:?}"),
    }
    until_so("the wiped node to know that it is one, and for whom it waits", || {
        let memory = nodes.status(1).memory;
        let waits = |row: &synod::node::status::ForgottenRow| {
            row.waits_for.iter().any(|node| node.number() == u32::from(nodes.ports.at(0)))
        };
        !memory.whole && memory.forgotten.iter().any(|row| row.part == "single" && waits(row))
    });
    nodes.start(0);
    becomes_whole(&nodes, 1);
    assert_eq!(nodes.propose(2, "blue", "colour").value, synod::protocol::types::Value::new("<string>red</string>"));
    // The wiped node and the one that was away hold the register now, without the one that had it.
    nodes.kill(0);
    let read: synod::api::ReadAnswer = nodes.call(2, "register.read", &("r",));
    assert_eq!(read.value.map(|value| synod::protocol::values::shown(&value)), Some("red".to_owned()));
}

/// The fourth report: a directory that was set back as a whole voted as if nothing had happened.
#[test]
fn a_directory_that_was_set_back_as_a_whole_is_told_so_by_the_others() {
    let mut nodes = Nodes::service(3);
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
    until_so("the node to hear that its disk was set back", || nodes.status(2).memory.incarnation > 0);
    becomes_whole(&nodes, 2);
    wait_until_caught_up(&nodes, 2, &all);
    assert!(nodes.logged(2).contains("this node's disk was rolled back or wiped"), "{}", nodes.logged(2));
    assert_eq!(get(&nodes, &all, "k"), Some(("2".to_owned(), 2)));
    nodes.all_learn("colour", "red");
}

/// The same with the seal on another disk: noticed at the start, before anybody is heard.
#[test]
fn a_seal_on_another_disk_notices_a_directory_that_was_set_back() {
    let seals = TempDir::new().unwrap();
    let args = ["--seal".into(), seals.path().as_os_str().to_owned()];
    let calling = security::calling(crate::support::nodes::TIMEOUT);
    let mut nodes = Nodes::guarded(1, false, &args, calling);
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
