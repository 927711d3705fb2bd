//! The journal as a log that other tools rotate, parse and ship.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::PathBuf;

use serde_json::json;
use synod::xmlrpc::Bytes;

use super::{decide, wait_for_decisions, write};
use crate::support::cluster::Cluster;
use crate::support::nodes::{Nodes, TIMEOUT};
use crate::support::{security, tools, wait_for};

fn start() -> (Nodes, PathBuf) {
    let nodes = Nodes::with_args(1, false, &["--decided-format=journal".into()], security::calling(TIMEOUT));
    let journal = nodes.data_of(0).join("decided/journal.log");
    (nodes, journal)
}

fn restart(nodes: &mut Nodes) {
    nodes.process(0).signal("TERM");
    nodes.wait_exit(0);
    nodes.start(0);
}

/// The values in the current file, once the node has written all.
fn values(nodes: &Nodes) -> Vec<String> {
    wait_for("the journal", || nodes.status(0).counters["files_pending"] == 0);
    let text = fs::read_to_string(nodes.data_of(0).join("decided/journal.log")).unwrap();
    text.lines().map(|line| line.splitn(3, '\t').last().unwrap().to_owned()).collect()
}

#[test]
fn rotation_neither_repeats_nor_skips_a_line() {
    let (mut nodes, journal) = start();
    decide(&nodes, "a", "first");
    assert_eq!(values(&nodes), ["first"]);
    fs::rename(&journal, nodes.data().join("rotated")).unwrap();
    nodes.kill(0);
    nodes.start(0);
    decide(&nodes, "b/1", "second");
    assert_eq!(values(&nodes), ["second"]);

    // The next value gets the row number of the retired one, while the journal is off.
    fs::write(&journal, "").unwrap();
    write(&nodes, "retire", &("b/",));
    wait_for_decisions(&nodes, 0, 1);
    nodes.set_args(0, &["--no-decided-files".into()]);
    restart(&mut nodes);
    decide(&nodes, "c", "third");
    nodes.set_args(0, &[]);
    restart(&mut nodes);
    assert_eq!(values(&nodes), ["third"]);
}

#[test]
fn different_values_have_different_lines() {
    let (nodes, _) = start();
    let cases = [
        (json!("C:\\new"), r"C:\\new"),
        (json!("C:\new"), r"C:\new"),
        (json!(5), "5"),
        (json!("5"), r#""5""#),
        (json!("\"5\""), r#"""5"""#),
        (json!({ "a": 1, "b": 2 }), "{a: 1, b: 2}"),
        (json!({ "a: 1, b": 2 }), r#"{"a: 1, b": 2}"#),
        (json!([1234]), "[1234]"),
    ];
    for (at, (value, line)) in cases.iter().enumerate() {
        write(&nodes, "propose", &(value, at.to_string()));
        assert_eq!(values(&nodes)[at], *line);
    }
    nodes.propose(0, vec![Bytes(vec![0xd7, 0x6d, 0xf8])], "bytes");
    assert_eq!(values(&nodes)[cases.len()], "[base64(1234)]");
}

#[test]
fn granted_access_survives_starts_and_rotation_but_not_on_the_database() {
    let (mut nodes, journal) = start();
    let dir = nodes.data_of(0);
    let set = |name: &str, mode| fs::set_permissions(dir.join(name), Permissions::from_mode(mode)).unwrap();
    let mode = |name: &str| fs::metadata(dir.join(name)).unwrap().permissions().mode() & 0o777;
    let names = ["", "decided", "decided/journal.log", "node.db"];
    assert!(values(&nodes).is_empty());
    names.into_iter().zip([0o770, 0o750, 0o640, 0o644]).for_each(|(name, mode)| set(name, mode));
    fs::remove_file(&journal).unwrap();
    restart(&mut nodes);
    assert_eq!(names.map(mode), [0o750, 0o750, 0o640, 0o600]);

    // The node rotates a full file itself.
    assert!(values(&nodes).is_empty());
    fs::File::options().write(true).open(&journal).unwrap().set_len(16 << 20).unwrap();
    decide(&nodes, "default", "x");
    assert_eq!(values(&nodes), ["x"]);
    assert_eq!(["decided/journal.log", "decided/default.txt"].map(mode), [0o640; 2]);

    set("decided/journal.log", 0o600);
    fs::remove_file(&journal).unwrap();
    decide(&nodes, "revoked", "y");
    assert_eq!(values(&nodes), ["y"]);
    assert_eq!(mode("decided/journal.log"), 0o600);
}

/// As under the systemd unit, the node runs in a user namespace, so it cannot give a file to another group.
#[test]
fn a_foreign_group_keeps_its_access_by_the_setgid_bit_and_a_failure_is_logged() {
    const GROUP: u32 = 4242;
    let mut cluster = Cluster::new(1);
    let decided = cluster.data(1).join("decided");
    let journal = decided.join("journal.log");
    fs::create_dir_all(&decided).unwrap();
    if !tools::runs("unshare", &["-r", "true"])
        || !tools::runs("chgrp", &[&GROUP.to_string(), decided.to_str().unwrap()])
    {
        return;
    }
    cluster.wrapper = ["unshare", "-r"].map(String::from).into();
    cluster.start(&[1], &[1], &["--new", "--decided-format=journal"]);
    let access_after_rotation = |mode: u32, instance: &str| {
        fs::set_permissions(&decided, Permissions::from_mode(mode)).unwrap();
        chown(&journal, None, Some(GROUP)).unwrap();
        fs::set_permissions(&journal, Permissions::from_mode(0o640)).unwrap();
        fs::remove_file(&journal).unwrap();
        cluster.propose(1, instance, "x");
        wait_for("the next journal", || fs::metadata(&journal).is_ok_and(|found| found.len() > 0));
        fs::metadata(&journal).map(|found| (found.gid() == GROUP, found.mode() & 0o777)).unwrap()
    };
    let has_warned = || cluster.read_log(1).contains("set-group-ID");
    assert_eq!(access_after_rotation(0o2750, "first"), (true, 0o640));
    assert!(!has_warned());
    assert_eq!(access_after_rotation(0o750, "second"), (false, 0o600));
    wait_for("the warning", has_warned);
}

#[test]
fn a_directory_keeps_the_format_that_was_last_chosen() {
    let (mut nodes, _) = start();
    let (plain, exact) = ("[1]", r#""[1]""#);
    let starts = [("auto", exact), ("journal-1", plain), ("journal", plain), ("auto", plain), ("journal-2", exact)];
    for (at, (format, line)) in starts.into_iter().enumerate() {
        nodes.set_args(0, &[format!("--decided-format={format}").into()]);
        restart(&mut nodes);
        decide(&nodes, &at.to_string(), "[1]");
        assert_eq!(values(&nodes)[at..], [line], "{format}");
    }
}
