//! Everything that a release has stored opens intact in the current binary.
//!
//! The fixtures are written by the releases' own binaries. Rolling upgrades need those binaries running, so they are
//! in `tests/upgrade/run`. A format that no release writes has one fixture, from a commit between two releases.
//! To keep fixtures small, `tests/upgrade/record` deletes log rows that a snapshot has made obsolete.

mod fixture;
mod handoff;
mod migration;

use std::fs;
use std::process::Command;

use rusqlite::Connection;
use serde_json::json;
use synod::api::Status;

use self::fixture::{Fixture, Recorded, call, file};
use crate::support::exports::{HEADER, records};
use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::Ran;
use crate::support::releases::releases;
use crate::support::shell::Shell;
use crate::support::wait_for;

#[test]
fn directories_of_2ffe049_open_intact() {
    directories_open_intact("2ffe049", 4);
}

#[test]
fn directories_of_fa7ad32_open_intact() {
    directories_open_intact("fa7ad32", 7);
}

#[test]
fn directories_of_eff641d_open_intact() {
    directories_open_intact("eff641d", 8);
}

#[test]
fn directories_of_d66019c_open_intact() {
    directories_open_intact("d66019c", 8);
}

#[test]
fn directories_of_5aef14b_open_intact() {
    directories_open_intact("5aef14b", 8);
}

#[test]
fn directories_of_57fec12_open_intact() {
    directories_open_intact("57fec12", 8);
}

#[test]
fn directories_of_b724754_open_intact() {
    directories_open_intact("b724754", 8);
}

/// No release writes version 6 of the log commands, or the snapshot of that version.
#[test]
#[ignore = "slow"]
fn directories_with_command_version_6_open_intact() {
    fixture_opens_intact("1429ac8", "snapshot", 7);
}

/// The same for version 7. This is also the only fixture that has the file `cluster` before a migration.
#[test]
#[ignore = "slow"]
fn directories_with_command_version_7_open_intact() {
    fixture_opens_intact("eb0803e", "snapshot", 7);
}

/// Version 12 of the log commands. The lab has skipped a token, so it also has version 2 of the file `cluster`.
#[test]
#[ignore = "slow"]
fn directories_with_command_version_12_open_intact() {
    ["lab", "snapshot"].into_iter().for_each(|name| fixture_opens_intact("1651cb2", name, 8));
}

#[test]
#[ignore = "slow"]
fn directories_with_command_version_13_open_intact() {
    fixture_opens_intact("a683adf", "snapshot", 8);
}

#[test]
#[ignore = "slow"]
fn directories_with_command_version_14_open_intact() {
    fixture_opens_intact("cf02ad3", "snapshot", 8);
}

#[test]
fn decisions_that_57fec12_left_in_a_vote_file_are_kept() {
    decisions_in_a_vote_file_are_kept("57fec12", 8);
}

/// Format 9 of `node.db` has the tables of format 8, and marks a database that is incomplete without its vote file.
#[test]
fn decisions_that_b724754_left_in_a_vote_file_are_kept() {
    decisions_in_a_vote_file_are_kept("b724754", 9);
}

/// Without its peers, a crashed node can have these decisions only from its vote file.
fn decisions_in_a_vote_file_are_kept(release: &str, format: i64) {
    let fixture = Fixture::unpack(release, "snapshot-killed");
    let node = &fixture.recorded.nodes[0];
    let database = || Connection::open(fixture.data(node).join("node.db")).unwrap();
    assert_eq!(database().pragma_query_value(None, "user_version", |row| row.get(0)), Ok(format));
    let is_archived = || -> bool {
        let query = "SELECT count(*) > 0 FROM archive WHERE instance = 'last/2'";
        database().query_row(query, [], |row| row.get(0)).unwrap()
    };
    assert!(!is_archived(), "the kill came after the end of a lap; record the fixture again");
    // Closing the database has moved SQLite's own log into it.
    fixture.reset();
    let _alone = fixture.start(node);
    fixture.assert_intact(node);
    assert_eq!(call(&fixture.client(node), "decided", &json!(["last/2"]))["value"], 2);
    assert!(is_archived());
}

/// `format` is that of `node.db` after a clean stop.
fn directories_open_intact(release: &str, format: i64) {
    for name in ["lab", "killed", "snapshot", "snapshot-killed"] {
        fixture_opens_intact(release, name, format);
    }
}

fn fixture_opens_intact(commit: &str, name: &str, format: i64) {
    let is_migrated = format < synod_store::FORMAT;
    let fixture = Fixture::unpack(commit, name);
    let nodes = &fixture.recorded.nodes;
    let has_original = |node| fixture.data(node).join("before-upgrade/node.db").exists();
    for node in nodes {
        let report = Ran::run(Command::new(SYNOD).arg("verify").arg(fixture.data(node)), "");
        assert_eq!(report.success().last(), Some(&"intact"), "{name}: {}", report.stdout);
        let note = format!("format {format}, from an older release");
        assert_eq!(report.stdout.contains(&note), is_migrated, "{}", report.stdout);

        let _alone = fixture.start(node);
        fixture.assert_intact(node);
        assert_eq!(has_original(node), is_migrated, "{name}: node {} has not voted yet", node.id);
    }

    let _cluster = fixture.start_all();
    fixture.recorded.replay(&fixture.client(&nodes[0]), |_| true);
    // A new request from a client known to the old release is applied, and its retry is deduplicated.
    let put = json!(["after the upgrade", 1, {"request": "put-first/8"}]);
    let answers: Vec<_> = nodes.iter().map(|node| call(&fixture.client(node), "kv.put", &put)).collect();
    assert!(answers.iter().all(|answer| *answer == answers[0]), "{answers:?}");
    wait_for("all nodes to vote and delete their originals", || !nodes.iter().any(has_original));
    let state = |node| call(&fixture.client(node), "bully.status", &json!([]))["state_hash"].clone();
    wait_for("equal state hashes", || nodes.iter().all(|node| state(node) == state(&nodes[0])));
}

#[test]
fn the_journal_of_d66019c_is_continued() {
    journal_is_continued("d66019c", r#"["a\n"]"#);
}

#[test]
fn the_journal_of_5aef14b_is_continued() {
    journal_is_continued("5aef14b", r#""["a\\n"]""#);
}

#[test]
fn the_journal_of_57fec12_is_continued() {
    journal_is_continued("57fec12", r#""["a\\n"]""#);
}

#[test]
fn the_journal_of_b724754_is_continued() {
    journal_is_continued("b724754", r#""["a\\n"]""#);
}

fn journal_is_continued(release: &str, json_text: &str) {
    let fixture = Fixture::unpack(release, "snapshot");
    let node = fixture.recorded.nodes.last().unwrap();
    let journal = || fs::read_to_string(fixture.data(node).join("decided/journal.log")).unwrap();
    let recorded = journal();
    assert!(recorded.contains("third"), "{recorded}");
    let _cluster = fixture.start_all();
    call(&fixture.client(node), "propose", &json!([r#"["a\n"]"#, "upgraded"]));
    wait_for("the new decision in the journal", || journal().contains("upgraded"));
    let continued = journal();
    assert_eq!(continued.strip_prefix(&recorded).map(|added| added.lines().count()), Some(1), "{continued}");
    assert_eq!(continued.trim_end().rsplit('\t').next(), Some(json_text));
}

#[test]
fn decisions_of_fa7ad32_move_to_the_archive_with_their_time() {
    let fixture = Fixture::unpack("fa7ad32", "snapshot");
    let node = &fixture.recorded.nodes[0];
    let rows = |table: &str| -> Vec<[String; 4]> {
        let database = Connection::open(fixture.data(node).join("node.db")).unwrap();
        let mut rows =
            database.prepare(&format!("SELECT instance, ballot, value, at FROM {table} ORDER BY seq")).unwrap();
        let rows = rows.query_map([], |row| Ok([0, 1, 2, 3].map(|column| row.get_unwrap(column)))).unwrap();
        rows.map(Result::unwrap).collect()
    };
    let mut decided = rows("decided");
    // A decision can have two rows.
    decided.dedup_by(|later, earlier| later[0] == earlier[0]);
    assert_eq!(decided.len(), 3, "{decided:?}");
    let files = fixture.data(node).join("decided");
    fs::remove_dir_all(&files).unwrap();
    for _ in 0..2 {
        let _cluster = fixture.start_all();
        assert_eq!((rows("archive"), rows("decided")), (decided.clone(), Vec::new()));
        let client = fixture.client(node);
        fixture.recorded.replay(&client, |method| method == "decided");
        for [instance, _, _, at] in &decided {
            let proposed = call(&client, "propose", &json!(["another value", instance]));
            assert_eq!(proposed["value"], call(&client, "decided", &json!([instance]))["value"]);
            assert_eq!(proposed["outcome"], "another's");
            let file = files.join(format!("{instance}.txt"));
            wait_for("a rebuilt file", || fs::read_to_string(&file).is_ok_and(|line| line.starts_with(at)));
        }
    }
}

#[test]
fn set_and_the_races_run_on_an_upgraded_lab() {
    for release in releases() {
        let fixture = Fixture::unpack(release, "lab");
        let (first, last) = (fixture.recorded.nodes[0].id, fixture.recorded.nodes[4].id);
        let script = format!(
            "set value 5 on {first}\nA_wins {first} {last} 123 456\nB_wins {first} {last} 456 123\nrestart\n\
             BB_wins {first} {last} 456 123\nlivelock {first} {last} 111 333\nget a\nget b\nread lab\n"
        );
        let shell = Shell::bare().with(["--base-port", &first.to_string(), "--data"]);
        let ran = shell.with([fixture.dir.path().join("data")]).run(&script);
        let lines = ran.assert_exit(0);
        assert_eq!(lines.iter().filter(|line| line.starts_with("Checked: all 5 nodes")).count(), 4, "{}", ran.stdout);
        assert!(lines.ends_with(&["1", "2", "first", "second"]), "{}", ran.stdout);
    }
}

#[test]
fn a_saved_trace_of_each_release_is_drawn() {
    for release in releases() {
        let fixture = Fixture::unpack(release, "lab");
        let diagram = format!("diagram --from {}", fixture.dir.path().join("race.jsonl").display());
        let ran = Shell::bare().commands([diagram]);
        assert!(ran.assert_exit(0).iter().any(|line| line.contains("Accept")), "{}", ran.stdout);
    }
}

#[test]
fn a_backup_of_fa7ad32_restores_intact() {
    backup_restores_intact("fa7ad32", &[]);
}

#[test]
fn a_backup_of_eff641d_restores_intact() {
    backup_restores_intact("eff641d", &["decided", "register.read", "board.eventual.list"]);
}

#[test]
fn a_backup_of_d66019c_restores_intact() {
    backup_restores_intact("d66019c", &["decided", "decisions", "register.read", "board.eventual.list"]);
}

#[test]
fn a_backup_of_5aef14b_restores_intact() {
    backup_restores_intact("5aef14b", &["decided", "decisions", "register.read", "board.eventual.list"]);
}

#[test]
fn a_backup_of_57fec12_restores_intact() {
    backup_restores_intact("57fec12", &["decided", "decisions", "register.read", "board.eventual.list"]);
}

#[test]
fn a_backup_of_b724754_restores_intact() {
    backup_restores_intact("b724754", &["decided", "decisions", "register.read", "board.eventual.list"]);
}

#[test]
fn a_backup_of_format_4_restores_intact() {
    let leaderless = ["decided", "decisions", "register.read", "board.eventual.list"];
    backup_restores_intact("22317a6", &[leaderless, ["dht.get", "flood.get", "index.get", "tpc.balance"]].concat());
}

/// Asserts that a release's backup restores intact. `leaderless` lists the methods that read any state that the backup
/// holds outside the log.
fn backup_restores_intact(release: &str, leaderless: &[&str]) {
    let mut nodes = Nodes::production(1);
    nodes.kill(0);
    fs::remove_dir_all(nodes.data_of(0)).unwrap();
    let mut restore = Command::new(SYNOD);
    restore.arg("restore").arg(file(release, "snapshot.backup")).arg("--data").arg(nodes.data_of(0));
    Ran::run(&mut restore, "").assert_exit(0);
    nodes.start(0);
    // A backup holds the replicated state, and a restore releases all locks.
    let is_in_backup = |method: &str| {
        ["kv.list", "kv.limits", "files.read", "files.list", "files.history", "board.strong.list", "service.list"]
            .contains(&method)
            || leaderless.contains(&method)
    };
    Recorded::read(release, "snapshot").replay(nodes.client(0), is_in_backup);
}

#[test]
fn an_export_of_fa7ad32_imports_intact() {
    export_imports_intact("fa7ad32");
}

#[test]
fn an_export_of_eff641d_imports_intact() {
    export_imports_intact("eff641d");
}

#[test]
fn an_export_of_d66019c_imports_intact() {
    export_imports_intact("d66019c");
}

#[test]
fn an_export_of_5aef14b_imports_intact() {
    export_imports_intact("5aef14b");
}

#[test]
fn an_export_of_57fec12_imports_intact() {
    export_imports_intact("57fec12");
}

#[test]
fn an_export_of_b724754_imports_intact() {
    export_imports_intact("b724754");
}

#[test]
fn an_export_of_format_3_imports_intact() {
    export_imports_intact("22317a6");
}

fn export_imports_intact(release: &str) {
    let (nodes, export) = (Nodes::production(1), file(release, "snapshot.export"));
    let synod = |action: &str| {
        let mut command = Command::new(SYNOD);
        command.args([action, "--connect", &address_of(nodes.ports.at(0))]);
        command
    };
    Ran::run(synod("import").arg(&export), "").assert_exit(0);
    // TTLs keep counting down.
    let masked = |text: &str| regex::Regex::new(r#""ttl_ms":[0-9]+"#).unwrap().replace_all(text, "ttl").into_owned();
    let exported = records(&Ran::run(&mut synod("export"), "").stdout);
    let original = fs::read_to_string(export).unwrap();
    let original = if original.starts_with(HEADER) { records(&original) } else { original };
    assert_eq!(masked(&exported), masked(&original));
}

#[test]
fn the_binary_reports_its_formats() {
    let version = Shell::bare().with(["--version"]).run("");
    let [line] = version.success()[..] else { panic!("not one line: {}", version.stdout) };
    assert_eq!(line.split(' ').nth(1), Some(env!("CARGO_PKG_VERSION")));
    let status: Status = Nodes::production(1).status(0);
    assert_eq!(status.formats["database"].reads_from, 2);
    for (name, versions) in status.formats {
        assert!(line.contains(&format!("{name} {}", versions.writes)), "{name} in {line}");
    }
}
