//! Imports: each format is recognized or refused, a refused import has no effect, and a round trip changes nothing.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use serde_json::{Value as Json, json};
use synod::api::{Got, Wrote};
use synod::protocol::service::limits::Limits;
use tempfile::TempDir;

use crate::support::exports::records;
use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::{Process, Ran};

fn synod(nodes: &Nodes, arguments: &[&str]) -> Command {
    let mut command = Command::new(SYNOD);
    command.env_clear().env("HOME", nodes.data()).env("SYNOD_CONNECT", address_of(nodes.ports.first())).args(arguments);
    command
}

#[track_caller]
fn import(nodes: &Nodes, options: &[&str], input: &str) -> Ran {
    Ran::run(synod(nodes, &["import", "-"]).args(options), input)
}

#[track_caller]
fn export(nodes: &Nodes) -> String {
    let ran = Ran::run(&mut synod(nodes, &["export"]), "");
    ran.assert_exit(0);
    records(&ran.stdout)
}

fn lines(records: impl IntoIterator<Item = Json>) -> String {
    records.into_iter().map(|record| format!("{record}\n")).collect()
}

#[test]
fn the_format_is_reported_and_ambiguous_input_changes_nothing() {
    let nodes = Nodes::production(1);
    let blue = "{\"key\":\"a\",\"value\":\"blue\"}\n";
    for (options, input, format) in [
        (&[][..], blue, "Synod"),
        (&["--format", "synod"], r#"[{"key":"a","value":"blue"}]"#, "Synod"),
        (&[], r#"[{"key":"a","flags":0,"value":"Ymx1ZQ=="}]"#, "Consul"),
        (&[], r#"{"header":{},"kvs":[{"key":"YQ==","value":"Ymx1ZQ=="}],"count":1}"#, "etcd"),
    ] {
        let _: Wrote = nodes.call(0, "kv.put", &("a", "red"));
        let ran = import(&nodes, &[options, &["--replace"]].concat(), input);
        assert_eq!(ran.success()[0], format!("Format: {format} export."));
        assert_eq!(export(&nodes), blue);
    }
    for (input, cause) in [
        (r#"[{"key":"a","value":"blue"}]"#, "ambiguous"),
        (r#"{"header":{},"kvs":[{"key":"YQ==","version":1}],"count":1}"#, "--keys-only"),
        ("", "no records"),
        (r#"{"a":"red"}"#, "plain JSON object"),
        (r#"{"key":"a","value":"red","note":""}"#, "the member 'note'"),
        ("{\"key\":\"a\",\"value\":\"red\"}\n{\"key\":\"b\",\"value\":1", "truncated"),
    ] {
        let ran = import(&nodes, &["--replace"], input);
        ran.assert_exit(2);
        ran.assert_stderr(&[cause, "nothing was imported"]);
        assert_eq!(export(&nodes), blue);
    }
    let ran = import(&nodes, &["--format", "synod"], "");
    ran.assert_exit(0);
    ran.assert_stderr(&["nothing to import"]);
}

#[test]
fn lines_with_line_feeds_survive_a_round_trip() {
    let (from, to) = (Nodes::production(1), Nodes::production(1));
    let appended = ["a", "b\nc", "\n", "", "d\r\n"];
    let _: Wrote = from.call(0, "files.create", &("f",));
    for line in appended {
        let _: Wrote = from.call(0, "files.append", &("f", line));
    }
    let exported = export(&from);
    assert_eq!(exported, lines([json!({"file": "f", "lines": appended})]));
    for _ in 0..2 {
        import(&to, &[], &exported).success();
        assert_eq!(to.call::<Vec<String>>(0, "files.lines", &("f",)), appended);
    }
    // The export of an earlier version has the same text in more lines.
    let split = lines([json!({"file": "f", "lines": appended.join("\n").split('\n').collect::<Vec<_>>()})]);
    import(&to, &[], &split).success();
    assert_eq!(export(&to), exported);
    import(&to, &["--replace"], &split).success();
    assert_eq!(export(&to), split);
}

#[test]
fn every_limit_and_conflict_is_found_before_the_first_write() {
    let (nodes, limits) = (Nodes::production(1), Limits::default());
    let existing = lines([
        json!({"key": "old", "value": 1}),
        json!({"file": "old", "lines": ["x"]}),
        json!({"queue": "old", "value": 1}),
        json!({"post": "old"}),
    ]);
    import(&nodes, &[], &existing).success();
    let _: Wrote = nodes.call(0, "kv.set_limits", &(json!({"keys": 3, "bytes": 200, "value_bytes": 120}),));
    let repeated = |count: u64, record: &dyn Fn(u64) -> Json| lines((0..count).map(record));
    let key = |number: u64, bytes: usize| json!({"key": format!("k{number}"), "value": "x".repeat(bytes)});
    let line = "x".repeat(limits.text_bytes);
    let (half, mebibyte) = (vec![&line; 8], "x".repeat(1_040_000));
    for (input, message) in [
        (lines([json!({"key": "old", "value": 2})]), "key 'old' exists with a different value"),
        (lines([json!({"file": "old", "lines": ["y"]})]), "file 'old' exists with different content"),
        (repeated(2, &|number| key(number, 1)), "4 keys, and its limit is 3"),
        (lines([key(0, 104)]), "key 'k0' encodes to 121 bytes, and the cluster's limit is 120"),
        (
            lines([json!({"key": "k".repeat(100), "value": "x".repeat(100)})]),
            "bytes of keys and values, and its limit is 200",
        ),
        (lines([json!({"file": "f", "lines": vec![&line; 16]})]), "file 'f' would have 1048832 bytes"),
        (repeated(limits.files, &|number| json!({"file": number.to_string(), "lines": []})), "10001 files"),
        (repeated(128, &|number| json!({"file": number.to_string(), "lines": half})), "bytes of files"),
        (repeated(limits.posts, &|_| json!({"post": "p"})), "100001 posts"),
        (repeated(512, &|_| json!({"post": line})), "33554435 bytes of posts"),
        (repeated(limits.items, &|_| json!({"queue": "q", "value": 1})), "100001 queue items"),
        (repeated(65, &|_| json!({"queue": "q", "value": mebibyte})), "bytes of queue items"),
    ] {
        let ran = import(&nodes, &[], &(lines([json!({"key": "first", "value": 1})]) + &input));
        ran.assert_exit(1);
        ran.assert_stderr(&[message, "nothing was imported"]);
        assert_eq!(export(&nodes), existing, "{message}");
    }
}

#[test]
fn an_import_at_the_limit_is_accepted_and_the_suggested_fix_works() {
    let nodes = Nodes::production(1);
    let keys = |a: usize, z: usize| {
        lines([json!({"key": "a", "value": "x".repeat(a)}), json!({"key": "z", "value": "x".repeat(z)})])
    };
    let _: Wrote = nodes.call(0, "kv.set_limits", &(json!({"keys": 2, "bytes": 136}),));
    // The second input would exceed the limit halfway through if its keys were written in name order.
    for input in [keys(0, 100), keys(100, 0), keys(100, 0)] {
        import(&nodes, &["--replace"], &input).success();
        assert_eq!(export(&nodes), input);
    }
    import(&nodes, &["--replace"], &keys(100, 1)).assert_stderr(&["'synod limits bytes 137'"]);
    Ran::run(&mut synod(&nodes, &["limits", "bytes", "137"]), "").assert_exit(0);
    import(&nodes, &["--replace"], &keys(100, 1)).success();
}

#[test]
fn a_huge_input_is_refused_under_a_memory_cap() {
    let dir = TempDir::new().unwrap();
    File::create(dir.path().join("huge")).unwrap().set_len(3 << 30).unwrap();
    fs::write(dir.path().join("small"), " ".repeat((1 << 20) + 1)).unwrap();
    fs::write(
        dir.path().join("many"),
        format!("{{\"file\":\"f\",\"lines\":[{}\"\"]}}\n", "\"\",".repeat(999)).repeat(1001),
    )
    .unwrap();
    for (script, limit) in [
        ("\"$0\" import many", "limit of 1000000 entries"),
        ("\"$0\" import --max-entries 1000 many", "line 2: the input exceeds the limit of 1000 entries"),
        ("\"$0\" import huge", "limit of 256 MiB"),
        ("cat huge | \"$0\" import -", "limit of 256 MiB"),
        ("\"$0\" import --max-mib 1 small", "limit of 1 MiB"),
        ("\"$0\" serve --id 1 --data data --cluster huge", "limit of 16 MiB"),
    ] {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit -v 1000000; {script}"), SYNOD]).current_dir(&dir).env("HOME", dir.path());
        let ran = Ran::run(&mut command, "");
        ran.assert_exit(2);
        ran.assert_stderr(&[limit]);
    }
}

#[test]
fn an_interrupted_import_writes_nothing_and_ends_by_the_signal() {
    let nodes = Nodes::production(1);
    let mut process = Process(synod(&nodes, &["import", "-"]).stdin(Stdio::piped()).spawn().unwrap());
    let mut stdin = process.0.stdin.take().unwrap();
    // The input exceeds the pipe's capacity, so the import has already read complete lines when the write returns.
    let input = lines((0..10_000).map(|number| json!({"key": format!("k{number}"), "value": number})));
    stdin.write_all(input.as_bytes()).unwrap();
    // Ctrl-C ends the producer too.
    process.signal("INT");
    drop(stdin);
    assert_eq!(process.wait_exit().signal(), Some(2));
    assert!(!nodes.call::<Got>(0, "kv.get", &("k0",)).found);
}
