//! Accounts and the overlays' keys survive a backup and the removal of a member, or the operator is told.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, thread};

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use synod::api::MembersAnswer;
use synod::protocol::unreplicated::Part;
use synod::store::backup;

use crate::support::nodes::{Nodes, address_of, wait_until_settled};
use crate::support::process::Ran;
use crate::support::shell::Shell;
use crate::support::until;

const KEYS: usize = 20;

/// Three nodes. Each has an account `A` of 100, and the last has a `flood` key and an `index` key.
fn filled_cluster() -> Nodes {
    let nodes = Nodes::production(3);
    wait_until_settled(&nodes.ports.all());
    for node in nodes.all() {
        let _: IgnoredAny = nodes.call(node, "tpc.open", &("A", 100));
    }
    for number in 0..KEYS {
        set(&nodes, 0, "dht", &format!("key {number}"), json!(number));
    }
    let _: IgnoredAny = nodes.call(0, "dht.remove", &("key 0",));
    set(&nodes, 2, "flood", "song", json!("flooded"));
    set(&nodes, 2, "index", "song", json!("indexed"));
    nodes
}

/// An overlay refuses calls while it is forming.
#[track_caller]
fn set(nodes: &Nodes, node: usize, overlay: &str, key: &str, value: Json) {
    let _: IgnoredAny = until("a set", || nodes.client(node).call(&format!("{overlay}.set"), &(key, &value)).ok());
}

#[track_caller]
fn get(nodes: &Nodes, overlay: &str, key: &str) -> Json {
    until(&format!("{overlay} key {key}"), || {
        nodes.client(0).call::<_, Json>(&format!("{overlay}.get"), &(key,)).ok()?.get("value").cloned()
    })
}

fn accounts(nodes: &Nodes, node: usize) -> BTreeMap<String, i64> {
    nodes.call(node, "tpc.accounts", &())
}

#[track_caller]
fn back_up(nodes: &Nodes) -> (PathBuf, String) {
    let file = nodes.data().join("backup");
    let ran = Shell::bare().with(["backup", "--connect", &address_of(nodes.ports.first())]).with([&file]).run("");
    ran.assert_exit(0);
    (file, ran.stdout)
}

/// Restores a cluster of other node IDs. Also returns what `restore` has printed.
#[track_caller]
fn restore(file: &Path, count: u16) -> (Nodes, String) {
    let mut nodes = Nodes::production(count);
    nodes.kill_all();
    let dirs: Vec<PathBuf> = nodes.all().map(|node| nodes.data_of(node)).collect();
    dirs.iter().for_each(|dir| fs::remove_dir_all(dir).unwrap());
    let ran = Shell::bare().with(["restore"]).with([file]).with(["--data"]).with(&dirs).run("");
    ran.assert_exit(0);
    nodes.start_stopped_nodes();
    wait_until_settled(&nodes.ports.all());
    (nodes, ran.stdout)
}

#[track_caller]
fn assert_has_hash_table(nodes: &Nodes) {
    (1..KEYS).for_each(|number| assert_eq!(get(nodes, "dht", &format!("key {number}")), number));
    let removed = nodes.client(0).call::<_, Json>("dht.get", &("key 0",));
    assert!(!removed.is_ok_and(|answer| answer.get("value").is_some()));
}

#[test]
fn a_restored_cluster_has_the_accounts_and_the_keys_of_all_overlays() {
    let old = filled_cluster();
    let (file, summary) = back_up(&old);
    assert_eq!(summary.lines().count(), 1, "{summary}");

    let (new, printed) = restore(&file, 2);
    assert_has_hash_table(&new);
    assert_eq!([get(&new, "flood", "song"), get(&new, "index", "song")], ["flooded", "indexed"]);
    let renamed = format!("A.{}", old.ports.at(2));
    assert_eq!(accounts(&new, 0), [("A".to_owned(), 100), (renamed.clone(), 100)].into());
    assert!(printed.contains(&renamed), "{printed}");

    let _: IgnoredAny = new.call(0, "tpc.transfer", &(30, renamed, new.ports.at(0), "A", new.ports.at(1)));
    assert_eq!(accounts(&new, 1)["A"], 130);
    for (overlay, key) in [("dht", "key 1"), ("flood", "song"), ("index", "song")] {
        set(&new, 1, overlay, key, json!("later"));
        until("the new value", || (get(&new, overlay, key) == "later").then_some(()));
    }
}

#[test]
fn a_backup_names_the_member_that_it_could_not_read() {
    let mut old = filled_cluster();
    old.kill(2);
    let (file, summary) = back_up(&old);
    let (new, printed) = restore(&file, 1);
    let info = Shell::bare().with(["backup", "info"]).with([&file]).run("").stdout;
    for text in [summary, printed, info] {
        assert!(text.contains(&format!("Node {} could not be read", old.ports.at(2))), "{text}");
    }
    assert_has_hash_table(&new);
    assert_eq!(accounts(&new, 0).values().sum::<i64>(), 200);
}

#[test]
fn a_stopped_node_is_backed_up_with_its_accounts_and_keys() {
    let mut old = filled_cluster();
    old.kill_all();
    let file = old.data().join("backup");
    Shell::bare().with(["backup", "--data"]).with([&old.data_of(2), &file]).run("").assert_exit(0);
    let (new, printed) = restore(&file, 1);
    assert_eq!(printed.matches("could not be read").count(), 2, "{printed}");
    assert_eq!([get(&new, "flood", "song"), get(&new, "index", "song")], ["flooded", "indexed"]);
    assert_eq!(accounts(&new, 0), [("A".to_owned(), 100)].into());
}

#[test]
fn a_backup_during_transfers_neither_creates_nor_destroys_money() {
    let (nodes, is_done) = (filled_cluster(), AtomicBool::new(false));
    let total = || {
        let parts = backup::read_contents(&back_up(&nodes).0).unwrap().unreplicated;
        let sum = |part: &Part| if let Part::Balances { balances, .. } = part { balances["A"] } else { 0 };
        parts.iter().map(sum).sum::<i64>()
    };
    let (client, ports) = (nodes.client(0).clone(), nodes.ports.all());
    let totals: Vec<i64> = thread::scope(|scope| {
        scope.spawn(|| {
            // The loop is bounded, so that a failed backup ends the test.
            for turn in (0..20_000).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                let (from, to) = (ports[turn % 3], ports[(turn + 1) % 3]);
                _ = client.call::<_, IgnoredAny>("tpc.transfer", &(7, "A", from, "A", to));
            }
        });
        let totals = (0..10).map(|_| total()).collect();
        is_done.store(true, Ordering::Relaxed);
        totals
    });
    assert_eq!(totals, [300; 10]);
}

#[track_caller]
fn remove(nodes: &Nodes, node: usize, option: &str) -> Ran {
    Shell::connect(nodes.ports.first()).commands([format!("members remove {} {option}", nodes.ports.at(node))])
}

fn member_count(nodes: &Nodes) -> usize {
    nodes.call::<MembersAnswer>(0, "cluster.members", &()).members.len()
}

#[test]
fn a_removed_member_hands_over_its_keys() {
    let mut nodes = Nodes::production(3);
    wait_until_settled(&nodes.ports.all());
    set(&nodes, 2, "flood", "song", json!("flooded"));
    set(&nodes, 2, "index", "song", json!("indexed"));
    let ran = remove(&nodes, 0, "");
    ran.assert_exit(1);
    ran.assert_stderr(&["runs the index", "the membership was not changed"]);

    remove(&nodes, 2, "").assert_exit(0);
    nodes.kill(2);
    assert_eq!([get(&nodes, "flood", "song"), get(&nodes, "index", "song")], ["flooded", "indexed"]);
}

#[test]
fn the_shell_confirms_a_removal_whose_response_is_lost() {
    let nodes = Nodes::lab(3);
    wait_until_settled(&nodes.ports.all());
    until("node 2 to lead", || nodes.client(0).call::<_, IgnoredAny>("cluster.transfer", &(nodes.ports.at(2),)).ok());
    nodes.hold(2, "log.answer", [0]);
    let ran = remove(&nodes, 2, "--discard");
    assert!(ran.success().iter().any(|line| line.contains("was removed from the cluster")), "{}", ran.stdout);
    nodes.wait_held(2, "log.answer", [0]);
    assert_eq!(member_count(&nodes), 2);
}

#[test]
fn a_running_member_with_accounts_is_removed_only_with_discard() {
    let nodes = filled_cluster();
    let ran = remove(&nodes, 2, "");
    ran.assert_exit(1);
    ran.assert_stderr(&["has accounts", "the membership was not changed", "--discard"]);
    assert_eq!(member_count(&nodes), 3);
    remove(&nodes, 2, "--discard").assert_exit(0);
    assert_eq!(member_count(&nodes), 2);
}
