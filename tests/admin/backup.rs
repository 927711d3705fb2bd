//! Backups of a running cluster, restores into a new cluster, and exports.

mod missing_database;

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use synod::api::{
    Got, KeyHistory, KeyOptions, LockRow, MembersAnswer, Revision, StrongStatus, Watched, WriteOptions, Wrote,
};
use synod::history::{Answer, Op, Recorder};
use synod::protocol::faults::{NEWCOMER_SILENT, OTHER_HISTORY};
use synod::store::backup::{Head, look};
use synod::xmlrpc::Value;
use tempfile::TempDir;

use crate::cluster::replicated_log::load::to_change;
use crate::support::exports::records;
use crate::support::nodes::{Nodes, SYNOD, address_of, fault, retry_unavailable};
use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::{until, wait_for, wait_for_more};
use crate::teaching::histories::check_history;

fn synod(arguments: &[&str], paths: &[&Path]) -> Output {
    Command::new(SYNOD).env_remove("RUST_LOG").args(arguments).args(paths).output().unwrap()
}

#[track_caller]
fn stdout_of(ran: Output) -> String {
    assert!(ran.status.success(), "{ran:?}");
    String::from_utf8(ran.stdout).unwrap()
}

pub(crate) fn back_up(nodes: &Nodes, file: &Path) -> Head {
    stdout_of(synod(&["backup", "--connect", &address_of(nodes.ports.at(1))], &[file]));
    look(file).unwrap()
}

/// A three-node cluster restored from a backup. The previous directory of its first node is kept as `old`.
pub(crate) fn restored(file: &Path) -> Nodes {
    let mut nodes = Nodes::production(3);
    nodes.kill_all();
    let dirs: Vec<_> = nodes.all().map(|node| nodes.data_of(node)).collect();
    fs::rename(&dirs[0], nodes.data().join("old")).unwrap();
    dirs[1..].iter().for_each(|dir| fs::remove_dir_all(dir).unwrap());
    let mut paths = vec![file, Path::new("--data")];
    paths.extend(dirs.iter().map(|dir| &**dir));
    let message = stdout_of(synod(&["restore"], &paths));
    nodes.start_stopped_nodes();
    for port in nodes.ports.all() {
        let command = format!("synod serve --id {port} --cluster cluster.toml --data ");
        assert!(message.contains(&command), "{message}");
    }
    wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("a leader", 1)).is_ok());
    nodes
}

/// Keys, each with the revision of its write.
type Written = Vec<(String, u64)>;

/// Writes keys through all nodes while `meanwhile` runs.
fn under_load<T>(nodes: &Nodes, meanwhile: impl FnOnce(&AtomicUsize) -> T) -> (T, Written) {
    let (count, ends) = (AtomicUsize::new(0), AtomicBool::new(false));
    let write = |node: usize| {
        let mut written = Vec::new();
        // The limit ends the loop if `meanwhile` panics.
        while !ends.load(Ordering::Relaxed) && written.len() < 20_000 {
            let key = format!("key {node} {}", written.len());
            // With a request ID, a write is retried at the next leader if a busy machine causes an election.
            let request = Some(format!("writer-{node}/{}", written.len() + 1));
            let options = WriteOptions { request, ..WriteOptions::default() };
            let wrote: Wrote = nodes.call(node, "kv.put", &(&key, "x".repeat(1000), options));
            written.push((key, wrote.counter));
            count.fetch_add(1, Ordering::Relaxed);
        }
        written
    };
    thread::scope(|scope| {
        let writers: Vec<_> = nodes.all().map(|node| scope.spawn(move || write(node))).collect();
        let result = meanwhile(&count);
        ends.store(true, Ordering::Relaxed);
        (result, writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect())
    })
}

#[test]
fn a_backup_under_load_restores_a_consistent_snapshot() {
    let (old, dir) = (Nodes::production(3), TempDir::new().unwrap());
    let file = dir.path().join("backup");
    let once = || WriteOptions { request: Some("client/1".to_owned()), ..WriteOptions::default() };
    let first: Wrote = until("a leader", || old.client(0).call("kv.incr", &("number", 5, once())).ok());
    let _: Value = old.call(0, "lock.acquire", &("lock", "holder", 60_000));
    let _: Wrote = old.call(0, "files.create", &("file",));
    let (head, written) = under_load(&old, |count| {
        // Over a megabyte, so that the backup takes many chunks.
        wait_for_more("some keys", 1001, count);
        let head = back_up(&old, &file);
        wait_for_more("later keys", 11, count);
        head
    });

    let new = restored(&file);
    let (earlier, later): (Written, Written) = written.into_iter().partition(|(_, at)| *at <= head.at.counter);
    assert!(earlier.len() > 1000 && later.len() > 10, "{} {}", earlier.len(), later.len());
    for (keys, are_there) in [(earlier, true), (later, false)] {
        for (number, (key, at)) in keys.iter().enumerate() {
            let got: Got = new.call(number % 3, "kv.get", &(key,));
            assert_eq!(got.found, are_there, "{key}, written at {at}, in a backup of {head:?}");
        }
    }
    assert_eq!(new.call::<Wrote>(2, "kv.incr", &("number", 5, once())), first, "it was applied again");
    assert_eq!(new.call::<Vec<LockRow>>(0, "lock.list", &()), [], "the holder is a client of the old cluster");
    let _: Wrote = new.call(1, "files.append", &("file", "a line"));

    // The new cluster rejects a node of the old one, even if an administrator adds it. It accepts a node that is
    // started with the new generation.
    let port = old.ports.at(0);
    let refused = fault(new.client(0).call::<_, Wrote>("cluster.add", &(port, address_of(port))));
    assert_eq!(refused.code, NEWCOMER_SILENT.code, "{refused}");
    let ports = Ports::take(1);
    let port = ports.at(0);
    let mut joins = Command::new(SYNOD);
    joins.env_remove("RUST_LOG");
    joins.args(["serve", "--join", "--until-stdin-closes", "--id", &port.to_string(), "--listen", &address_of(port)]);
    for member in new.ports.all() {
        joins.arg("--member").arg(format!("{member}={}", address_of(member)));
    }
    let log = File::create(dir.path().join("log")).unwrap();
    joins.args(["--generation", &new.status(0).generation.to_string()]);
    joins.arg("--data").arg(dir.path().join("joins")).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
    let _joins = Process(joins.spawn().unwrap());
    wait_for("a new member", || {
        _ = new.client(0).call::<_, Wrote>("cluster.add", &(port, address_of(port)));
        new.call::<MembersAnswer>(0, "cluster.members", &()).members.len() == 4
    });
}

/// Like a nightly restore drill: each cluster is restored from the backup of the previous one.
#[test]
fn backups_and_restored_nodes_have_equal_state_hashes() {
    let (mut nodes, dir) = (Nodes::production(1), TempDir::new().unwrap());
    let file = dir.path().join("backup");
    let export = |nodes: &Nodes| stdout_of(synod(&["export", "--connect", &address_of(nodes.ports.at(0))], &[]));
    for night in ["monday", "tuesday", "wednesday"] {
        wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("a leader", 1)).is_ok());
        let _: Wrote = nodes.call(0, "kv.put", &(night, "x"));
        let last: Wrote = nodes.call(0, "files.create", &(night,));
        // The hash covers the log index, so only hashes at the same index are comparable.
        let logs = until("a backup and all nodes at one place", || {
            stdout_of(synod(&["backup", "--connect", &address_of(nodes.ports.at(0))], &[&file]));
            let position = look(&file).unwrap().at.counter;
            assert!(position >= last.counter, "the backup at {position} lacks the write at {}", last.counter);
            let logs: Vec<StrongStatus> = nodes.all().map(|node| nodes.call(node, "bully.status", &())).collect();
            logs.iter().all(|log| log.applied == position).then_some(logs)
        });
        let verified = stdout_of(synod(&["backup", "verify"], &[&file]));
        for log in logs {
            assert!(verified.contains(&format!("state hash {};", log.state_hash)), "{verified}{log:?}");
        }
        let before = export(&nodes);
        nodes = restored(&file);
        assert_eq!(export(&nodes), before, "{night}");
    }
}

#[test]
fn a_backup_to_a_missing_directory_fails_with_one_line() {
    let mut command = Command::new(SYNOD);
    let ran = command.env_remove("RUST_LOG").args(["backup", "/nowhere/monday"]).output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&ran.stderr),
        "error: /nowhere/monday: No such file or directory (os error 2)\n"
    );
}

#[test]
fn a_node_of_a_restored_cluster_recovers_from_disk_loss() {
    let (old, dir) = (Nodes::production(1), TempDir::new().unwrap());
    let file = dir.path().join("backup");
    wait_for("a leader", || old.client(0).call::<_, Wrote>("kv.put", &("k", "v")).is_ok());
    stdout_of(synod(&["backup", "--connect", &address_of(old.ports.at(0))], &[&file]));
    let mut new = restored(&file);
    let generation = new.status(0).generation;
    let option = |generation: u64| [OsString::from("--generation"), generation.to_string().into()];
    new.kill(2);
    let mut other = new.command(2, new.ports.at(2), &new.data_of(2));
    let refused = other.arg("--until-stdin-closes").args(option(generation + 1)).output().unwrap();
    let message = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && message.contains("holds generation"), "{refused:?}");

    // Stop the new cluster's nodes. Otherwise an empty node would adopt their generation.
    new.kill_all();
    // A node that is first started alone without `--generation`, with or without `--new`, must still be able to join
    // the new cluster.
    for first in [&[][..], &["--new".into()]] {
        fs::remove_dir_all(new.data_of(2)).unwrap();
        new.set_args(2, first);
        new.start(2);
        if !first.is_empty() {
            wait_for("word of the generation", || new.read_log(2).contains(&format!("--generation {generation}")));
        }
        new.kill(2);
        new.set_args(2, &option(generation));
        new.start_stopped_nodes();
        wait_for("the memory of the node", || new.status(2).memory.whole);
        for node in new.all() {
            let status = new.status(node);
            assert!((status.generation, status.memory.whole) == (generation, true), "{status:?}");
        }
        assert!(new.call::<Got>(2, "kv.get", &("k",)).found);
        new.kill(2);
    }
}

/// Revisions up to the backup mean the same in the new cluster. A watch position from the old cluster is rejected,
/// because its watcher may have seen writes that the new cluster lacks.
#[test]
fn a_backup_includes_key_history() {
    let (old, dir) = (Nodes::production(1), TempDir::new().unwrap());
    let file = dir.path().join("backup");
    let first: Wrote = until("a leader", || old.client(0).call("kv.put", &("k", "old")).ok());
    let changes = |nodes: &Nodes| nodes.call::<KeyHistory>(0, "kv.history", &("k",)).changes;
    assert_eq!(changes(&old).len(), 1);
    let _: Wrote = old.call(0, "kv.put", &("k", "new"));
    let known = changes(&old);
    let position = old.call::<Watched>(0, "kv.watch", &("k", "", 0)).position.unwrap();
    stdout_of(synod(&["backup", "--connect", &address_of(old.ports.at(0))], &[&file]));
    let new = restored(&file);
    assert_eq!(changes(&new), known);
    let at = KeyOptions { at: Some(Revision::At(first.counter)), ..KeyOptions::default() };
    assert_eq!(new.call::<Got>(1, "kv.get", &("k", at)).version, first.version);
    let refused = fault(new.client(0).call::<_, Watched>("kv.watch", &("k", position, 0)));
    assert_eq!(refused.code, OTHER_HISTORY.code, "{refused}");
}

/// A watcher whose revision is not beyond the backup resumes from it and misses nothing.
#[test]
fn a_watch_resumes_after_a_restore() {
    let (old, dir, recorder) = (Nodes::production(1), TempDir::new().unwrap(), Recorder::new());
    let (file, mut writer, mut watcher) = (dir.path().join("backup"), recorder.process(), recorder.process());
    let mut put = |nodes: &Nodes, value: &str| {
        let pending = writer.invoke(Op::Put { key: "k".to_owned(), value: value.to_owned() });
        let wrote: Wrote = nodes.call(0, "kv.put", &("k", value));
        pending.returned_at(Answer::Written { version: wrote.version.unwrap() }, Some(wrote.counter));
        wrote.counter
    };
    let (mut since, mut seen) = (0, 0);
    let mut watch = |nodes: &Nodes, last: u64| {
        while since < last {
            let pending = watcher.invoke(Op::Watch { prefixes: vec!["k".to_owned()], since });
            let Watched { events, next, .. } = nodes.call(0, "kv.watch", &("k", since, 1000));
            (since, seen) = (next, seen + events.len());
            pending.returned(Answer::Changed { changes: events.into_iter().map(to_change).collect(), next });
        }
    };
    retry_unavailable(|| old.client(0).call::<_, KeyHistory>("kv.history", &("k",))).unwrap();
    watch(&old, put(&old, "seen"));
    put(&old, "only in the backup");
    stdout_of(synod(&["backup", "--connect", &address_of(old.ports.at(0))], &[&file]));
    let new = restored(&file);
    watch(&new, put(&new, "after the restore"));
    assert_eq!(seen, 3);
    check_history(&recorder);
}

#[test]
fn truncated_backups_are_rejected_and_failed_backups_overwrite_nothing() {
    let (nodes, dir) = (Nodes::production(1), TempDir::new().unwrap());
    let (file, torn) = (dir.path().join("backup"), dir.path().join("torn"));
    wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("k", "v")).is_ok());
    stdout_of(synod(&["backup", "--connect", &address_of(nodes.ports.at(0))], &[&file]));
    assert!(stdout_of(synod(&["backup", "info"], &[&file])).contains("cluster generation 1;"));
    assert!(stdout_of(synod(&["backup", "verify"], &[&file])).contains("Backup intact: 1 keys and 0 files"));
    let bytes = fs::read(&file).unwrap();
    fs::write(&torn, &bytes[..bytes.len() - 1]).unwrap();
    let too_short = "truncated";
    for arguments in [&["backup", "info"][..], &["backup", "verify"], &["restore", "--data=1"]] {
        let ran = synod(arguments, &[&torn]);
        let message = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.code() == Some(1) && message.contains(too_short), "{ran:?}");
    }
    // A failed backup leaves the existing file intact.
    let ran = synod(&["backup", "--connect", &address_of(1)], &[&file]);
    assert_eq!((ran.status.code(), fs::read(&file).unwrap()), (Some(3), bytes), "{ran:?}");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
}

#[test]
fn import_reproduces_keys_files_and_posts_idempotently() {
    let (from, to, dir) = (Nodes::production(1), Nodes::production(3), TempDir::new().unwrap());
    let [first, second] = ["first", "second"].map(|name| dir.path().join(name));
    for nodes in [&from, &to] {
        wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("k", 1)).is_ok());
    }
    let date = Value::DateTime("20261120T09:44:00".parse().unwrap());
    for (number, value) in [Value::Base64(vec![0, 255]), date, "<ü>".into(), 0.1.into(), vec![Value::Int(5)].into()]
        .into_iter()
        .chain((0..1200).map(Value::Int))
        .enumerate()
    {
        let _: Wrote = from.call(0, "kv.put", &(format!("key {number}"), value));
    }
    for (method, params) in [
        ("files.create", &["empty"][..]),
        ("files.create", &["file"]),
        ("files.append", &["file", "one"]),
        ("files.append", &["file", ""]),
        ("board.strong.post", &["post"]),
        ("board.strong.post", &["post"]),
    ] {
        let _: Wrote = from.call(0, method, params);
    }
    let _: Wrote = to.call(0, "files.create", &("file",));
    let _: Wrote = to.call(0, "files.append", &("file", "one"));
    let export = |nodes: &Nodes, arguments: &[&str]| {
        let address = address_of(nodes.ports.at(0));
        records(&stdout_of(synod(&[&["export", "--connect", &*address][..], arguments].concat(), &[])))
    };
    let exported = export(&from, &[]);
    assert_eq!(exported.lines().count(), 1206 + 2 + 2);
    assert_eq!(export(&from, &["--prefix", "f"]), "{\"file\":\"file\",\"lines\":[\"one\",\"\"]}\n");
    fs::write(&first, &exported).unwrap();
    let import = |file: &Path| synod(&["import", "--connect", &address_of(to.ports.at(1))], &[file]);
    let written = [(); 2].map(|()| {
        stdout_of(import(&first));
        assert_eq!(export(&to, &[]), exported);
        to.call::<Got>(0, "kv.get", &("key 7",)).counter
    });
    assert_eq!(written[0], written[1], "it was written again");
    for (line, named) in [(r#"{"key":"k","value":2}"#, "key 'k'"), (r#"{"file":"file","lines":["two"]}"#, "'file'")] {
        fs::write(&second, line).unwrap();
        let ran = import(&second);
        let message = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.code() == Some(1) && message.contains(named) && message.contains("--replace"), "{ran:?}");
        assert_eq!(export(&to, &[]), exported);
        stdout_of(synod(&["import", "--replace", "--connect", &address_of(to.ports.at(1))], &[&second]));
        assert!(export(&to, &[]).contains(line), "{line}");
        stdout_of(synod(&["import", "--replace", "--connect", &address_of(to.ports.at(1))], &[&first]));
    }
    fs::write(&second, "{\"post\":\"post\"}\n{}\n").unwrap();
    let ran = import(&second);
    let message = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.code() == Some(2) && message.contains("line 2: invalid export line"), "{ran:?}");
}
