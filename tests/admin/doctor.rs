//! `synod doctor` and `synod report` against a running cluster.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use flate2::read::GzDecoder;
use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::old_node::OldNode;
use crate::support::cluster::Cluster;
use crate::support::http::get;
use crate::support::nodes::{Nodes, address_of, wait_until_settled};
use crate::support::shell::Shell;
use crate::support::tools::runs;
use crate::support::{until, wait_for};

/// Findings that the test machine itself can cause: it is busy with other tests, and its disk may be full.
const MACHINE_FINDINGS: [&str; 3] = ["disk_low", "slow_syncs", "lag"];

/// Runs `synod doctor` through `node`. Returns the names of the findings, and the whole report.
#[track_caller]
fn run_doctor(nodes: &Nodes, node: usize) -> (Vec<String>, Json) {
    let ran =
        Shell::bare().with(["doctor", "--output", "json", "--connect", &address_of(nodes.ports.at(node))]).run("");
    let report: Json = serde_json::from_str(&ran.stdout).unwrap_or_else(|error| panic!("{error}: {ran:?}"));
    let findings = report["findings"].as_array().unwrap();
    // The most severe finding comes first, and determines the exit code.
    let code = match findings.first().map(|finding| finding["severity"].as_str().unwrap()) {
        None => 0,
        Some("warning") => 1,
        Some(_) => 2,
    };
    assert_eq!((ran.code, &report["exit_code"]), (Some(code), &json!(code)), "{report}");
    let names = findings.iter().map(|finding| finding["name"].as_str().unwrap().to_owned());
    (names.filter(|name| !MACHINE_FINDINGS.contains(&&**name)).collect(), report)
}

#[test]
fn doctor_reports_unreachable_nodes_and_a_missing_leader() {
    let mut nodes = Nodes::production(3);
    wait_until_settled(&nodes.ports.all());
    let (found, report) = run_doctor(&nodes, 0);
    assert!(found.is_empty(), "{report}");
    assert_eq!(report["nodes"].as_array().unwrap().len(), 3, "{report}");
    // The histogram bucket that the doctor's rules read exists.
    let metrics = get(nodes.ports.at(0), "/metrics", &[]).body;
    let rules = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("client/admin/doctor/rules.rs")).unwrap();
    let slow = rules.split("const SLOW_SYNC: &str = \"").nth(1).unwrap().split('"').next().unwrap();
    assert!(metrics.contains(&format!("fsync_duration_seconds_bucket{{le=\"{slow}\"}} ")), "{metrics}");

    nodes.kill(1);
    let (found, report) = run_doctor(&nodes, 0);
    assert!(found.contains(&"unreachable".to_owned()), "{report}");
    nodes.kill(2);
    until("the last node to know no leader", || nodes.status(0).log.filter(|log| log.leader.is_none()));
    let (found, report) = run_doctor(&nodes, 0);
    assert_eq!(found, ["no_leader", "unreachable", "unreachable"], "{report}");
    let address = address_of(nodes.ports.at(0));
    let ran = Shell::bare().with(["doctor", "--connect", &address]).run("");
    let lines = ran.assert_exit(2);
    assert!(lines[0].starts_with("error: no node has a leader"), "{lines:?}");
    assert!(lines.last().unwrap().starts_with("1 of 3 members reachable: "), "{lines:?}");
    nodes.kill(0);
    let ran = Shell::bare().with(["doctor", "--connect", &address]).run("");
    ran.assert_exit(3);
    ran.assert_stderr(&["refused the connection"]);
}

/// All files of an archive, with their names.
fn unpack(file: &Path) -> Vec<(String, String)> {
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(file).unwrap()));
    let entries = archive.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        let mut text = String::new();
        entry.read_to_string(&mut text).unwrap();
        (entry.path().unwrap().to_str().unwrap().to_owned(), text)
    });
    entries.collect()
}

#[test]
fn doctor_reports_an_unsupported_release_as_old_and_not_as_corrupt() {
    let node = OldNode::start();
    let synod = |args: &[&str]| Shell::bare().with(args).with(["--connect", &node.address()]).run("");

    let ran = synod(&["doctor", "--output", "json"]);
    let report: Json = serde_json::from_str(ran.assert_exit(2)[0]).unwrap();
    let findings = report["findings"].as_array().unwrap();
    assert_eq!(
        findings.iter().map(|finding| &finding["name"]).collect::<Vec<_>>(),
        ["unsupported_release"],
        "{report}"
    );
    assert!(findings[0]["advice"].as_str().unwrap().starts_with("stop all nodes"), "{report}");
}

#[test]
fn a_support_bundle_contains_no_user_data() {
    // The prefix of all user data in this test, and of nothing else.
    const MARK: &str = "Zebra";
    let (nodes, dir) = (Nodes::lab(3), TempDir::new().unwrap());
    let address = address_of(nodes.ports.at(0));
    let _: IgnoredAny = nodes.call(0, "kv.put", &("ZebraKey", "ZebraValue"));
    let _: IgnoredAny = nodes.call(0, "files.create", &("ZebraFile",));
    let _: IgnoredAny = nodes.call(0, "files.append", &("ZebraFile", "ZebraLine"));
    let _: IgnoredAny = nodes.call(0, "board.strong.post", &("ZebraPost",));
    let _: IgnoredAny = nodes.call(0, "lock.acquire", &("ZebraLock", "ZebraOwner", 60_000));
    nodes.propose(0, "ZebraDecision", "default");
    nodes.propose(1, "ZebraDecision", "ZebraInstance");
    let [trace, log, file] = ["trace.jsonl", "node.log", "report.tar.gz"].map(|name| dir.path().join(name));
    Shell::connect(nodes.ports.at(0)).commands([format!("trace save {}", trace.display())]).success();
    assert!(fs::read_to_string(&trace).unwrap().contains(MARK));
    let entry = json!({ "at": "x", "level": "ERROR", "target": "synod_protocol::paxos", "message": "decided as ZebraDecision" });
    // A power failure can leave NULs in a log.
    fs::write(&log, format!("{}\0\0\0{entry}\n", nodes.read_log(0))).unwrap();

    let report = |more: &[&str]| {
        let shell = Shell::bare().env("SYNOD_SECRET", "ZebraSecret").with(["report", "--user", "ZebraUser"]);
        shell.with(["--connect", &address]).with(more).with([&file]).run("")
    };
    let ran = report(&["--trace", trace.to_str().unwrap(), "--log", log.to_str().unwrap()]);
    let rows = ran.success();
    let parts = unpack(&file);
    assert_eq!(rows.len(), parts.len() + 1, "{rows:?}");
    for (name, text) in &parts {
        assert!(!name.contains(MARK) && !text.contains(MARK), "{name}: {text}");
        let name = name.strip_prefix("synod-report/").unwrap();
        assert!(rows.iter().any(|line| line.contains(&format!("{name}, {} bytes", text.len()))), "{name}: {rows:?}");
    }
    let of = |name: &str| &parts.iter().find(|part| part.0.ends_with(name)).unwrap_or_else(|| panic!("no {name}")).1;
    assert!(of("trace-1.jsonl").contains("\"Accept\"") && of("log-1.jsonl").contains("listens on"));
    for port in nodes.ports.all() {
        assert!(of(&format!("metrics-{port}.txt")).contains("synod_server_has_leader"));
        let status: Json = serde_json::from_str(of(&format!("status-{port}.json"))).unwrap();
        assert_eq!(status["node"], json!(port));
    }
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);

    // Unreadable input leaves the existing bundle unchanged.
    let before = fs::read(&file).unwrap();
    let ran = report(&["--trace", log.to_str().unwrap()]);
    ran.assert_exit(2);
    ran.assert_stderr(&["node.log", "no support bundle was written"]);
    assert_eq!(fs::read(&file).unwrap(), before);
}

#[test]
fn doctor_reports_a_learner_that_cannot_serve() {
    let mut cluster = Cluster::new(2);
    cluster.start(&[1], &[1], &["--new", "--lab"]);
    cluster.start(&[2], &[1], &["--join", "--lab"]);
    cluster.add_as_learner(1, 2);
    cluster.wait_until_ready(&[1, 2]);
    cluster.call::<Json>(2, "lab.link.cut", &(1,)).unwrap();
    wait_for("the learner to fail its probe", || get(cluster.port(2), "/readyz", &[]).status == 503);
    let both = format!("{},{}", cluster.address(1), cluster.address(2));
    let ran = Shell::bare().with(["doctor", "--connect", &both]).run("");
    assert!(ran.code != Some(0) && ran.stdout.contains("learner 2 at"), "{ran:?}");
}

/// strace makes the mapping of the shared memory file fail, as a file system without that feature does.
#[test]
fn a_file_system_without_a_write_ahead_log_is_named() {
    if runs("strace", &["-o", "/dev/null", "true"]) {
        let mut cluster = Cluster::new(1);
        let file = cluster.data(1).join("node.db-shm").display().to_string();
        let strace = ["strace", "-f", "-o", "/dev/null", "-e", "inject=mmap:error=ENODEV", "-P", &file];
        cluster.wrapper = strace.map(str::to_owned).into();
        cluster.spawn(1, &[1], &["--new"]);
        assert!(!cluster.has_started(1));
        assert!(cluster.read_log(1).contains("on a local disk with --data"), "{}", cluster.read_log(1));
    }
}
