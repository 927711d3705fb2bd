//! Full disks: writes fail definitely, reads continue, and writes resume once space is freed.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::process::Command;

use synod::api::{Consistency, ReadOptions, WriteOptions};
use synod::api::{Got, Wrote};
use synod::api::{Proposed, Status, Version};
use synod::protocol::faults::DISK_FULL;
use synod::rpc::client::CallError;
use synod::xmlrpc::Fault;

use super::{all_but, assert_states_converge, get, impatient_client, leader, put, wait_until_caught_up};
use crate::support::nodes::{Nodes, fault};
use crate::support::tools::{may_mount, runs};
use crate::support::{until, wait_for};

/// The size of each node's private disk, and of the filler file on it.
const DISK_MIB: u32 = 56;
const FILLER_MIB: u32 = 40;

/// The reserved disk space does not help against a file size limit. So a save fails, and the node is unavailable until
/// the limit is lifted.
#[test]
fn a_node_that_cannot_save_is_unavailable_and_recovers_by_itself() {
    if !runs("prlimit", &["--version"]) {
        return;
    }
    let mut nodes = Nodes::production(3);
    let (full, _) = leader(&nodes);
    let others = all_but(&nodes, full);
    nodes.kill(full);
    // Limit files to 4 MiB, in blocks of 512 bytes. Ignore SIGXFSZ, so that the write returns an error.
    nodes.run_under(full, ["sh", "-c", "trap '' XFSZ; ulimit -S -f 8192; exec \"$@\"", "sh"]);
    nodes.start(full);
    let value = "x".repeat(1 << 16);
    let mut number = 1;
    let all: Vec<usize> = nodes.all().collect();
    put(&nodes, &others, "k", &format!("{number} {value}"), &format!("client/{number}"));
    // Wait until the node has applied a write; otherwise its disk may fill up before it has anything to read.
    wait_until_caught_up(&nodes, full, &others);
    wait_for("the disk to be full", || {
        number += 1;
        put(&nodes, &all, "k", &format!("{number} {value}"), &format!("client/{number}"));
        disk(&nodes, full).as_deref() == Some("full")
    });

    // Calls to the full node fail definitely, while the other nodes continue.
    let refusals = [
        write(&nodes, full, "k", "refused").unwrap_err(),
        fault(nodes.client(full).call::<_, Proposed>("propose", &("refused",))),
        fault(nodes.client(full).call::<_, Got>("kv.get", &("k",))),
    ];
    for fault in refusals {
        assert_eq!(fault.code, DISK_FULL.code, "{fault}");
        assert!(fault.string.contains(&nodes.ports.at(full).to_string()), "{fault}");
    }
    number += 1;
    let last = format!("{number} {value}");
    put(&nodes, &others, "k", &last, &format!("client/{number}"));
    assert_eq!(get(&nodes, &others, "k"), Some((last.clone(), number)));
    // The full node still serves local reads.
    let local = ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
    let got: Got = nodes.client(full).call("kv.get", &("k", local)).unwrap();
    assert!(got.version.is_some_and(|version| version < number), "{got:?}");

    let process = nodes.process(full).0.id().to_string();
    let lifted = Command::new("prlimit").args(["--pid", &process, "--fsize=unlimited:unlimited"]).status().unwrap();
    assert!(lifted.success());
    wait_for("the node to find free space", || disk(&nodes, full).is_none());
    wait_until_caught_up(&nodes, full, &others);
    assert_eq!(get(&nodes, &[full], "k"), Some((last, number)));
    assert_states_converge(&nodes);
    assert!(nodes.read_log(full).contains("disk space is available again"), "{}", nodes.read_log(full));
}

/// A single node keeps leading on its disk reserve, so linearizable reads continue, too.
#[test]
fn a_full_disk_fails_writes_definitely_and_still_serves_reads() {
    if !may_mount() {
        return;
    }
    let mut nodes = on_small_disks(1, "exec \"$@\"");
    let acknowledged = write_until_full(&nodes, &[0]);
    assert_eq!(disk(&nodes, 0).as_deref(), Some("reserve"));
    for _ in 0..20 {
        let fault = write(&nodes, 0, "k", "refused").unwrap_err();
        assert_eq!(fault.code, DISK_FULL.code, "{fault}");
        let got: Got = nodes.client(0).call("kv.get", &("k",)).unwrap();
        assert_eq!(got.version, Some(acknowledged));
    }
    let logged = nodes.read_log(0);
    assert!(logged.contains("disk space is low; this node rejects client writes"), "{logged}");
    remove_filler(&mut nodes, 0);
    wait_for("a write to be taken again", || write(&nodes, 0, "k", "there is room").is_ok());
    assert_eq!(get(&nodes, &[0], "k"), Some(("there is room".to_owned(), acknowledged + 1)));
    assert_eq!(disk(&nodes, 0), None);
}

/// On btrfs even an overwrite needs free space, and a write to a mapped file fails with a signal.
#[test]
fn a_node_survives_a_full_btrfs() {
    const MOUNT: &str = "truncate -s 0 \"$0.img\" && truncate -s 200M \"$0.img\" && mkfs.btrfs -q \"$0.img\" >&2 && \
                         mount -o loop \"$0.img\" \"$0\"";
    let mut nodes = Nodes::production(1);
    nodes.kill_all();
    let data = nodes.data_of(0).display().to_string();
    // This needs root, a loop device and a kernel with btrfs, which CI may lack too.
    if !Command::new("unshare").args(["-m", "sh", "-c", MOUNT, &data]).output().is_ok_and(|ran| ran.status.success()) {
        return eprintln!("SKIPPED: btrfs cannot be mounted here");
    }
    let words = format!("{MOUNT} && head -c 30M /dev/urandom > \"$0/filler\" && exec \"$@\"");
    nodes.run_under(0, ["unshare", "-m", "sh", "-c", &words, &data]);
    nodes.start_stopped_nodes();
    nodes.init();
    leader(&nodes);
    let database = path_on_disk(&mut nodes, 0, "node.db");
    let sync = || assert!(Command::new("sync").arg("-f").arg(&database).status().unwrap().success());
    // On btrfs, the first write to a memory-mapped page after a sync needs a new block. Also fill the space that the
    // store frees from its reserve, so that no block is left.
    let mut more = File::create(path_on_disk(&mut nodes, 0, "more")).unwrap();
    write(&nodes, 0, "k", "kept").unwrap();
    for _ in 0..20 {
        while more.write_all(&[1; 1 << 12]).is_ok() {}
        sync();
        _ = write(&nodes, 0, "other", &"x".repeat(1 << 16));
    }
    let local = ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
    assert_eq!(nodes.call::<Got>(0, "kv.get", &("k", local)).version, Some(1));
    assert_eq!(write(&nodes, 0, "k", "refused").unwrap_err().code, DISK_FULL.code);
    remove_filler(&mut nodes, 0);
    // btrfs frees the blocks of a deleted file at its next commit.
    sync();
    wait_for("a write to be taken again", || write(&nodes, 0, "k", "there is room").is_ok());
}

/// With all disks full, a node still leads. Once nodes have free space, one of them leads and writes resume.
#[test]
fn reads_continue_on_full_disks_and_a_node_with_free_space_takes_over() {
    if !may_mount() {
        return;
    }
    let mut nodes = on_small_disks(3, "exec \"$@\"");
    let all: Vec<usize> = nodes.all().collect();
    let acknowledged = write_until_full(&nodes, &all);
    assert_eq!(get(&nodes, &all, "k").map(|(_, version)| version), Some(acknowledged));
    let (first, _) = leader(&nodes);
    let freed = all_but(&nodes, first);
    freed.iter().for_each(|&node| remove_filler(&mut nodes, node));
    wait_for("two nodes to find free space", || freed.iter().all(|&node| disk(&nodes, node).is_none()));
    // The leader's disk is still full, so it refuses writes until it transfers leadership.
    wait_for("a write to be taken again", || write(&nodes, freed[0], "k", "there is room").is_ok());
    remove_filler(&mut nodes, first);
    wait_for("the last node to find free space", || disk(&nodes, first).is_none());
    assert_eq!(get(&nodes, &all, "k").map(|(value, _)| value).as_deref(), Some("there is room"));
    assert_states_converge(&nodes);
}

#[test]
fn a_node_starts_on_a_full_disk() {
    if !may_mount() {
        return;
    }
    // The wrapper shell outlives the first node process, and keeps the mount alive.
    let mut nodes = on_small_disks(1, "\"$@\"; exec \"$@\"");
    assert_eq!(write(&nodes, 0, "k", "before").unwrap().version, Some(1));
    let process =
        |nodes: &Nodes| impatient_client(nodes, 0).call::<_, Version>("synod.version", &()).ok().map(|it| it.process);
    let first = process(&nodes).unwrap();
    let full = path_on_disk(&mut nodes, 0, "more");
    let mut file = File::create(&full).unwrap();
    let error = loop {
        if let Err(error) = file.write_all(&[1; 1 << 12]) {
            break error;
        }
    };
    assert_eq!(error.kind(), ErrorKind::StorageFull);
    drop(file);
    assert!(Command::new("kill").args(["-KILL", &first.to_string()]).status().unwrap().success());
    wait_for("the next node to answer", || process(&nodes).is_some_and(|next| next != first));
    assert_eq!(disk(&nodes, 0).as_deref(), Some("reserve"));
    assert_eq!(get(&nodes, &[0], "k"), Some(("before".to_owned(), 1)));
    assert_eq!(write(&nodes, 0, "k", "refused").unwrap_err().code, DISK_FULL.code);
    std::fs::remove_file(full).unwrap();
    wait_for("a write to be taken again", || write(&nodes, 0, "k", "after").is_ok());
    assert_eq!(get(&nodes, &[0], "k"), Some(("after".to_owned(), 2)));
}

/// Empty nodes, each on a small private disk that is more than half full. `run` is the `sh` command that runs a node.
fn on_small_disks(count: u16, run: &str) -> Nodes {
    let mut nodes = Nodes::production(count);
    nodes.kill_all();
    for node in nodes.all() {
        let data = nodes.data_of(node);
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::create_dir(&data).unwrap();
        let words = format!(
            "mount -t tmpfs -o size={DISK_MIB}m tmpfs \"$0\" && \
             head -c $(({FILLER_MIB} << 20)) /dev/zero > \"$0/filler\" && {run}"
        );
        nodes.run_under(node, ["unshare", "-rm", "sh", "-c", &words, data.to_str().unwrap()]);
    }
    nodes.start_stopped_nodes();
    nodes.init();
    leader(&nodes);
    nodes
}

/// Puts a key until the disk is full, and returns the number of acknowledged puts. A single node may fail only with
/// `DISK_FULL`; with several nodes, a leader change may cause other errors.
#[track_caller]
fn write_until_full(nodes: &Nodes, at: &[usize]) -> u64 {
    let value = "x".repeat(1 << 16);
    let mut acknowledged = 0;
    until("a disk to be full", || {
        let node = at[acknowledged as usize % at.len()];
        let request = Some(format!("client/{}", acknowledged + 1));
        let options = WriteOptions { request, ..WriteOptions::default() };
        match nodes.client(node).call::<_, Wrote>("kv.put", &("k", format!("{} {value}", acknowledged + 1), options)) {
            Ok(wrote) => {
                acknowledged += 1;
                assert_eq!(wrote.version, Some(acknowledged));
                None
            }
            Err(CallError::Fault(fault)) if fault.code == DISK_FULL.code => Some(acknowledged),
            Err(error) => {
                assert!(at.len() > 1, "{error}");
                None
            }
        }
    })
}

fn write(nodes: &Nodes, node: usize, key: &str, value: &str) -> Result<Wrote, Fault> {
    match nodes.client(node).call("kv.put", &(key, value, WriteOptions::default())) {
        Err(CallError::Fault(fault)) => Err(fault),
        answer => Ok(answer.unwrap()),
    }
}

/// The disk state in a node's status; `None` if the disk has enough free space.
fn disk(nodes: &Nodes, node: usize) -> Option<String> {
    until("a status", || impatient_client(nodes, node).call::<_, Status>("status", &()).ok()).disk
}

fn remove_filler(nodes: &mut Nodes, node: usize) {
    std::fs::remove_file(path_on_disk(nodes, node, "filler")).unwrap();
}

/// The path of a file on a node's disk, through the mount namespace of the node's process.
fn path_on_disk(nodes: &mut Nodes, node: usize, name: &str) -> PathBuf {
    let data = nodes.data_of(node);
    let process = nodes.process(node).0.id();
    PathBuf::from(format!("/proc/{process}/root")).join(data.strip_prefix("/").unwrap()).join(name)
}
