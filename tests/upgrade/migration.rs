//! A migration that is killed, runs out of space or cannot be verified loses nothing.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use rusqlite::Connection;
use rusqlite::types::Value;
use tempfile::TempDir;

use super::fixture::{Fixture, Node};
use crate::support::nodes::SYNOD;
use crate::support::process::Ran;
use crate::support::tools::{has_strace, may_mount};

/// A fixture with a snapshot, several epochs and a write-ahead log that was never checkpointed.
fn fixture() -> Fixture {
    Fixture::unpack("2ffe049", "snapshot-killed")
}

/// The files that hold a node's state. SQLite may leave an empty write-ahead log, which is the same as none.
fn files(dir: &Path) -> BTreeMap<&'static str, Vec<u8>> {
    let read = |name| Some((name, fs::read(dir.join(name)).ok().filter(|bytes| !bytes.is_empty())?));
    ["node.db", "node.db-wal", "seal"].into_iter().filter_map(read).collect()
}

/// Everything that a release reads from a directory.
#[derive(Debug, PartialEq)]
struct Contents {
    format: i64,
    rows: BTreeMap<String, Vec<Vec<Value>>>,
    seal: Vec<u8>,
}

impl Contents {
    fn read(dir: &Path) -> Self {
        let (copy, mut files) = (TempDir::new().unwrap(), files(dir));
        files.iter().for_each(|(name, bytes)| fs::write(copy.path().join(name), bytes).unwrap());
        let database = Connection::open(copy.path().join("node.db")).unwrap();
        let mut tables = database.prepare("SELECT name FROM sqlite_master WHERE type = 'table'").unwrap();
        let rows_of = |table: String| {
            let mut rows = database.prepare(&format!("SELECT * FROM {table}")).unwrap();
            let width = rows.column_count();
            let rows = rows.query_map([], |row| (0..width).map(|column| row.get(column)).collect()).unwrap();
            (table, rows.map(Result::unwrap).collect())
        };
        let rows = tables.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).map(rows_of).collect();
        let format = database.pragma_query_value(None, "user_version", |row| row.get(0)).unwrap();
        Self { format, rows, seal: files.remove("seal").unwrap() }
    }
}

/// Asserts that the directory is usable after an interrupted migration. Either the first release would find it
/// unchanged, or the migration is complete and has kept the original. In both cases the current binary must start with
/// all data. Returns whether the migration was complete.
#[track_caller]
fn assert_usable(fixture: &Fixture, node: &Node, original: &Contents, after: &str) -> bool {
    let data = fixture.data(node);
    let found = Contents::read(&data);
    let is_migrated = found.format != original.format;
    let kept = if is_migrated { Contents::read(&data.join("before-upgrade")) } else { found };
    assert!(kept == *original, "the original has changed {after}\n{}", fixture.log(node));
    let _running = fixture.start(node);
    fixture.assert_intact(node);
    assert!(!data.join("node.db.migrating").exists(), "{after}");
    is_migrated
}

/// Runs the startup repeatedly, injecting a fault into the first call of each of these system calls, then into the
/// second call, and so on. Returns how many runs left the old format, and how many left the new format.
fn inject_at_each(calls: &[&str], fault: &str, repeat: &str) -> [usize; 2] {
    let fixture = fixture();
    let node = &fixture.recorded.nodes[0];
    let original = Contents::read(&fixture.data(node));
    let mut outcomes = [0; 2];
    for call in calls {
        // Skip some of the writes, because large files take many writes that are all alike.
        let step = |number: &u32| Some(number + if *call == "pwrite64" { 1 + number / 4 } else { 1 });
        for number in std::iter::successors(Some(1), step) {
            fixture.reset();
            let (trace, inject) = (format!("trace={call}"), format!("inject={call}:{fault}:when={number}{repeat}"));
            // With -D the node is the child, so it is the process that is waited for and killed.
            let mut process = fixture.spawn(node, &["strace", "-D", "-qq", "-o", "trace", "-e", &trace, "-e", &inject]);
            let is_up = fixture.wait_started(node, &mut process);
            drop(process);
            let after = format!("after {fault} at {call} {number}");
            outcomes[usize::from(assert_usable(&fixture, node, &original, &after))] += 1;
            if is_up && !fs::read_to_string(fixture.dir.path().join("trace")).unwrap().contains("(INJECTED)") {
                break;
            }
        }
    }
    outcomes
}

#[test]
fn migration_killed_at_any_sync_or_rename_leaves_the_old_or_the_new_directory() {
    if has_strace() {
        let calls = ["fsync", "fdatasync", "?rename,?renameat,?renameat2", "linkat", "?unlink,unlinkat", "ftruncate"];
        let [old, new] = inject_at_each(&calls, "signal=SIGKILL", "");
        assert!(old >= 10 && new >= 10, "{old} kills before the switch, {new} runs after it");
    }
}

#[test]
fn failed_syncs_and_writes_leave_the_old_or_the_new_directory() {
    if has_strace() {
        let [old, _] = inject_at_each(&["fsync", "fdatasync"], "error=EIO", "");
        assert!(old >= 5, "{old} failed syncs before the switch");
        let [old, _] = inject_at_each(&["pwrite64"], "error=ENOSPC", "+");
        assert!(old >= 5, "{old} full disks before the switch");
    }
}

#[test]
fn migration_on_a_full_disk_changes_nothing_and_logs_the_cause() {
    if !may_mount() {
        return;
    }
    let fixture = fixture();
    let node = &fixture.recorded.nodes[0];
    let (data, before) = (fixture.data(node), files(&fixture.data(node)));
    // The node runs on a tmpfs with 64 KiB free. What it leaves there is copied back.
    let script = r#"mv "$0" "$0.outside" && mkdir "$0" && mount -t tmpfs -o size=24m tmpfs "$0" && cp -r "$0.outside/." "$0" &&
        { cat /dev/zero > "$0/filler" 2> /dev/null; truncate -s -64K "$0/filler"; "$@"; }
        code=$?; rm -r "$0/filler" "$0.outside"; cp -r "$0" "$0.outside"; exit $code"#;
    let mut process = fixture.spawn(node, &["unshare", "-rm", "sh", "-c", script, data.to_str().unwrap()]);
    assert!(!fixture.wait_started(node, &mut process));
    let log = fixture.log(node);
    assert!(log.contains("nothing was changed") && log.contains("disk is full"), "{log}");
    fs::rename(data.with_extension("outside"), &data).unwrap();
    assert!(files(&data) == before && !data.join("node.db.migrating").exists());
    let _running = fixture.start(node);
    fixture.assert_intact(node);
}

/// Starts a node that must refuse its directory with this reason, and leave it as it is.
#[track_caller]
fn assert_refused(fixture: &Fixture, node: &Node, reason: &str) {
    let before = files(&fixture.data(node));
    let mut process = fixture.spawn(node, &[]);
    assert!(!fixture.wait_started(node, &mut process), "{reason}: it started");
    let log = fixture.log(node);
    assert!(log.contains("nothing was changed") && log.contains(reason), "no {reason:?} in:\n{log}");
    assert!(files(&fixture.data(node)) == before, "{reason}");
}

#[test]
fn the_option_new_migrates_nothing() {
    let mut fixture = fixture();
    fixture.recorded.nodes[0].serve.push("--new".to_owned());
    assert_refused(&fixture, &fixture.recorded.nodes[0], "start the node without --new");
}

#[test]
fn an_unverifiable_directory_is_refused_unchanged() {
    let fixture = Fixture::unpack("2ffe049", "snapshot");
    let node = &fixture.recorded.nodes[0];
    let database = || Connection::open(fixture.data(node).join("node.db")).unwrap();
    for (change, reason) in [
        ("UPDATE log SET entries = x'00' WHERE first = (SELECT max(first) FROM log)", "corrupt (log"),
        ("UPDATE decided SET value = '<int>7</int>'", "corrupt (decided"),
        ("UPDATE snapshot SET state = substr(state, 1, 100)", "corrupt (snapshot"),
        ("UPDATE batches SET single = 1", "synced batches are gone"),
        ("CREATE TABLE notes (note TEXT)", "table notes"),
    ] {
        fixture.reset();
        database().execute_batch(change).unwrap();
        assert_refused(&fixture, node, reason);
    }

    fixture.reset();
    let file = fixture.data(node).join("node.db");
    let page: usize = database()
        .query_row("SELECT rootpage FROM sqlite_master WHERE name = 'accepted'", [], |row| row.get::<_, u32>(0))
        .unwrap() as usize;
    let mut bytes = fs::read(&file).unwrap();
    bytes[(page - 1) * 4096..page * 4096].fill(0);
    fs::write(&file, bytes).unwrap();
    assert_refused(&fixture, node, "it is corrupt");
}

#[test]
fn forced_recovery_migrates_a_corrupt_directory_and_keeps_the_original() {
    let fixture = Fixture::unpack("2ffe049", "snapshot");
    let node = &fixture.recorded.nodes[0];
    let data = fixture.data(node);
    let corrupt = "UPDATE decided SET value = '<int>7</int>' WHERE instance = 'first'";
    Connection::open(data.join("node.db")).unwrap().execute_batch(corrupt).unwrap();
    let original = Contents::read(&data);
    Ran::run(Command::new(SYNOD).arg("recover").arg(&data).arg("--yes"), "").assert_exit(0);
    let _cluster: Vec<_> = fixture.recorded.nodes.iter().map(|node| fixture.start(node)).collect();
    let is_ready = |node| fixture.client(node).get("/readyz").is_ok();
    crate::support::wait_for("the other nodes to be ready", || fixture.recorded.nodes[1..].iter().all(is_ready));
    fixture.recorded.replay(&fixture.client(node), |method| method.starts_with("kv.") || method.starts_with("files."));
    assert!(!is_ready(node), "the recovery of its instances needs node 3, which that release has removed");
    assert!(Contents::read(&data.join("before-upgrade")) == original);
}

#[test]
fn a_database_that_another_program_has_open_is_not_replaced() {
    let fixture = Fixture::unpack("2ffe049", "snapshot");
    let node = &fixture.recorded.nodes[0];
    let original = Contents::read(&fixture.data(node));
    let reader = Connection::open(fixture.data(node).join("node.db")).unwrap();
    reader.query_row("SELECT count(*) FROM log", [], |_| Ok(())).unwrap();
    let mut process = fixture.spawn(node, &[]);
    assert!(!fixture.wait_started(node, &mut process));
    assert!(fixture.log(node).contains("another program has node.db open"), "{}", fixture.log(node));
    drop(reader);
    assert!(!assert_usable(&fixture, node, &original, "beside a reader"));
}
