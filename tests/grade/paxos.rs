//! `synod grade` on the Paxos servers of `tests/data/grade/paxos`, and on Synod's own nodes.
//!
//! The expected verdicts are the tables of the guide's chapter "grading". By default each wrong server plays one case
//! that it fails and one that it passes. `GRADE_RUNS=N` plays all cases with all 200 random schedules, and grades each
//! wrong server N times. The Node.js server needs an npm package, so `tests/interop/run` grades it.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::wait_for;

const SYNOD: &str = env!("CARGO_BIN_EXE_synod");
const GUIDE: &str = include_str!("../../docs/reference/grading.md");
const EXPECTED: &str = include_str!("../data/grade/expected.md");
const TEXTBOOK: &str = "dialect = 'textbook'";

fn runs() -> Option<usize> {
    env::var("GRADE_RUNS").ok().map(|runs| runs.parse().expect("GRADE_RUNS is a number"))
}

/// A directory with the test servers.
fn submission() -> TempDir {
    let (dir, source) = (TempDir::new().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/grade/paxos"));
    for name in ["right.py", "wrong.py", "styles.py"] {
        fs::copy(source.join(name), dir.path().join(name)).unwrap();
    }
    dir
}

fn python(keys: &str, count: usize, program: &str) -> String {
    // Use the real Python interpreter, because a version manager's wrapper takes longer to start than the server.
    static PYTHON: LazyLock<Vec<u8>> = LazyLock::new(|| {
        Command::new("python3").args(["-c", "import sys; print(sys.executable, end='')"]).output().unwrap().stdout
    });
    let python = String::from_utf8_lossy(&PYTHON);
    format!("{keys}\n[servers]\ncount = {count}\nstart = '{python:?} -S {program} {{id}} {{port}} {{peers}}'")
}

fn own_nodes(count: usize, mutant: &str) -> String {
    let members: Vec<_> = (1..=count).map(|id| format!("--member {id}={{peer.{id}}}")).collect();
    let serve = "{synod} serve --lab --new --id {id} --listen {listen} --data {data}";
    format!(
        "dialect = 'synod'\n[servers]\ncount = {count}\nstart = 'SYNOD_MUTANT={mutant} {serve} {}'",
        members.join(" ")
    )
}

fn report(lab: &str, cases: &[&str]) -> Value {
    let (dir, mut command) = (submission(), Command::new(SYNOD));
    fs::write(dir.path().join("lab.toml"), lab).unwrap();
    command.arg("grade").arg(dir.path()).args(["--output", "json"]).args(cases.iter().map(|id| format!("--case={id}")));
    let is_short = runs().is_none() && !lab.contains("schedules");
    let output = command.args(is_short.then_some("--schedules=6")).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

/// The results of these cases, or of all if none is named.
fn grade(lab: &str, cases: &[&str]) -> Vec<Value> {
    let report = report(lab, cases);
    assert!(report["error"].is_null(), "{lab}: {}", report["error"]);
    report["cases"].as_array().unwrap().clone()
}

/// Selects `cases` by default, and all cases if `GRADE_RUNS` is set.
fn select<'a>(cases: &'a [&'a str]) -> &'a [&'a str] {
    if runs().is_some() { &[] } else { cases }
}

/// The violated rule of each failed case.
fn failed(cases: &[Value]) -> BTreeMap<&str, &str> {
    cases.iter().filter_map(|case| Some((case["id"].as_str()?, case["rule"]["name"].as_str()?))).collect()
}

#[track_caller]
fn assert_passes(lab: &str, cases: &[&str], may_skip: &[&str]) {
    for case in grade(lab, cases) {
        let expected = if may_skip.iter().any(|id| case["id"] == *id) { "skipped" } else { "passed" };
        assert_eq!(case["verdict"], expected, "{lab}: {case:#}");
    }
}

/// The cells of the table that begins with this column, in the guide or in the expected verdicts.
fn table(column: &str) -> Vec<Vec<&'static str>> {
    let rows =
        GUIDE.lines().chain(EXPECTED.lines()).skip_while(|line| !line.starts_with(&format!("| {column} |"))).skip(2);
    let cells = |row: &'static str| row.split('|').skip(1).map(|cell| cell.trim().trim_matches('`')).collect();
    rows.take_while(|row| row.starts_with('|')).map(cells).collect()
}

#[test]
fn a_correct_server_passes_the_cases_that_the_guide_lists() {
    let keys =
        "dialect = 'textbook'\nkinds = ['string', 'int', 'double', 'boolean', 'date', 'base64', 'array', 'struct']";
    let cases = grade(&python(keys, 3, "right.py"), &[]);
    assert!(cases.iter().all(|case| case["verdict"] == "passed"), "{cases:#?}");
    let played: Vec<_> = cases.iter().map(|case| (case["id"].as_str().unwrap(), case["score"].as_f64())).collect();
    assert_eq!(played, table("case").iter().map(|row| (row[0], row[1].parse().ok())).collect::<Vec<_>>());
}

#[test]
fn correct_servers_pass_in_every_style() {
    let cases = select(&["b-wins", "highest", "commit-missed", "five-clients"]);
    // Single-threaded servers are meant to fail `no-deadlock`.
    let serial: Vec<_> = table("case").iter().map(|row| row[0]).filter(|id| *id != "no-deadlock").collect();
    assert_passes(&python(TEXTBOOK, 3, "styles.py SingleThreaded"), runs().map_or(cases, |_| &serial), &[]);
    for style in ["Parallel", "Thrifty"] {
        assert_passes(&python(TEXTBOOK, 3, &format!("styles.py {style}")), cases, &[]);
    }
    assert_passes(&python(TEXTBOOK, 5, "styles.py Persistent"), select(&["counts-once"]), &[]);
    assert_passes(&python("dialect = 'course'", 3, "styles.py Course"), cases, &["instances"]);
}

#[test]
fn each_wrong_server_reproducibly_fails_the_documented_cases() {
    let rows = table("server");
    assert_eq!(rows.len(), 11);
    for row in rows {
        let by_rule = row[2].split("; ").map(|part| part.split_once(": ").unwrap());
        let mut expected: Vec<_> = by_rule.flat_map(|(rule, ids)| ids.split(", ").map(move |id| (id, rule))).collect();
        expected.truncate(runs().map_or(1, |_| usize::MAX));
        // Three servers start faster, and also fail the first case of each table row.
        let lab =
            python("dialect = 'textbook'\npatience_ms = 600", runs().map_or(3, |_| 5), &format!("wrong.py {}", row[0]));
        let with_points = || table("case").iter().filter(|row| row[1] != "0").map(|row| row[0]).collect();
        let cases = runs().map_or_else(|| vec!["file", expected[0].0], |_| with_points());
        let first = grade(&lab, &cases);
        assert_eq!(failed(&first), expected.into_iter().collect(), "{}: {first:#?}", row[0]);
        for run in 1..runs().unwrap_or(1) {
            assert_eq!(grade(&lab, &cases), first, "{}, run {run}", row[0]);
        }
    }
}

#[test]
fn a_failure_reports_its_minimal_schedule() {
    let cases = grade(&python(TEXTBOOK, 3, "wrong.py AcceptsBelowPromise"), &["old-messages"]);
    assert_eq!(cases[0]["evidence"], "Server 2 accepted \"apple\" in ballot 1.1, although it had promised 1.3.");
    let steps = [
        "A client proposes \"apple\" to server 1.",
        "Server 1 sends Prepare: delivered to 2; lost on the way to 3.",
        "Server 1 sends Accept: lost on the way to 2, 3.",
        "A client proposes \"banana\" to server 3.",
        "Server 3 sends Prepare: delivered to 2; lost on the way to 1.",
        "The first Accept from server 1 arrives late at server 2.",
        "The first Accept from server 1 arrives late at server 3.",
    ];
    assert_eq!(cases[0]["schedule"], Value::from(steps));
}

#[test]
fn the_first_failing_seed_is_reported_regardless_of_parallelism() {
    let [one, two] = [10, 200].map(|count| {
        grade(&python(&format!("{TEXTBOOK}\nschedules = {count}"), 3, "wrong.py PromiseFlagSticks"), &["random"])
    });
    assert_eq!(failed(&one), [("random", "promise")].into());
    assert_eq!(one, two);
}

#[test]
fn a_proposers_own_acceptor_must_keep_its_promise() {
    let cases = grade(&python(TEXTBOOK, 3, "wrong.py AcceptsBelowPromise"), &["counts-once"]);
    assert_eq!(failed(&cases), [("counts-once", "acceptance")].into());
}

#[test]
fn five_concurrent_clients_run_on_three_servers() {
    let cases = grade(&python(TEXTBOOK, 3, "wrong.py ConstantBallot"), &["five-clients"]);
    assert_eq!(failed(&cases), [("five-clients", "ballots")].into());
    assert!(cases[0]["schedule"].to_string().contains("Another client"), "{cases:#?}");
}

#[test]
fn a_restart_is_not_blamed_for_a_failure_that_occurs_without_it() {
    let cases = grade(&python(TEXTBOOK, 3, "wrong.py AcceptsBelowPromise"), &["promise-kept"]);
    assert_eq!(failed(&cases), [("promise-kept", "acceptance")].into());
}

#[test]
fn a_mismatched_lab_file_gets_no_score() {
    for line in [
        "ballots = 'int'",
        "path = '/elsewhere'",
        "propose = { call = 'learn(value)', yes = '{ok: true}' }",
        "propose = { call = 'submit(value)', yes = '{ok: true}' }",
        "propose = { call = 'propose(value, instance)', yes = 'true' }",
        "prepare = { call = 'phase1(ballot)', yes = '[accepted_ballot, accepted_value]' }",
        "accept = { call = 'accept(ballot, value)', yes = 'true' }",
        "accept = { call = 'accept(ballot, instance, value)', yes = '{ok: true}' }",
        "commit = 'decide(value)'",
        "read = { file = 'agreed.txt', line = '(.+)' }",
        "reset = 'restart()'",
        // These two mismatches appear only in a race.
        "accept = { call = 'accept(ballot, value)', yes = '{ok: true}', no = 'false' }",
        "prepare = { call = 'prepare(ballot)', yes = '{ok: true, n?: accepted_ballot, v?: accepted_value}' }",
    ] {
        let report = report(&python(&format!("{TEXTBOOK}\n{line}\npatience_ms = 1000"), 3, "right.py"), &["b-wins"]);
        assert!(report["score"].is_null() && report["defects"][0].is_null(), "{line}: {report:#}");
        assert_eq!(report["mismatch"]["line"], 2, "{line}: {report:#}");
        assert!(report["mismatch"]["exchange"].to_string().contains("apple"), "{line}: {report:#}");
    }
}

#[test]
fn without_deductions_each_failed_case_costs_its_points() {
    let report = report(&python(TEXTBOOK, 3, "wrong.py NoRetry"), &["file", "preempted", "livelock"]);
    assert_eq!([&report["score"], &report["possible"], &report["defects"][0]["cost"]], [10.0, 24.0, 14.0]);
}

#[test]
fn malformed_xml_is_named_as_the_cause() {
    for style in ["Mislabels", "MislabelsAnswers"] {
        let cases = grade(&python(TEXTBOOK, 3, &format!("styles.py {style}")), &["file", "kinds"]);
        assert_eq!(failed(&cases), [("kinds", "dialect")].into(), "{style}: {cases:#?}");
    }
}

#[test]
fn a_server_with_a_broken_reset_fails_only_one_case() {
    let lab = python("dialect = 'course'\nreset = 'system.listMethods()'", 3, "styles.py Course");
    assert_eq!(failed(&grade(&lab, &["b-wins-unseen", "reset"])), [("reset", "reset")].into());
}

#[test]
fn synod_nodes_get_full_points() {
    assert_passes(
        &own_nodes(runs().map_or(3, |_| 5), ""),
        select(&[
            "kinds",
            "b-wins",
            "livelock",
            "promise-kept",
            "commit-missed",
            "five-clients",
            "reset",
            "no-deadlock",
            "silent-peer",
            "delays",
        ]),
        &[],
    );
}

#[test]
#[cfg(debug_assertions)]
fn mutants_lose_points() {
    let rows = table("mutant");
    assert!(rows.len() >= 15);
    for row in rows.iter().rev().step_by(runs().map_or(5, |_| 1)) {
        let cases = grade(&own_nodes(3, row[0]), &[row[1]]);
        assert!(failed(&cases).get(row[1]).is_some_and(|rule| row[2].contains(rule)), "{}: {cases:#?}", row[0]);
    }
}

#[test]
fn a_student_server_is_graded_in_a_cluster_of_synod_nodes() {
    let keys = "dialect = 'synod'\npair = 3";
    assert_passes(&python(keys, 3, "styles.py Member"), &["file", "b-wins"], &[]);
    let cases = grade(&python(keys, 3, "styles.py WrongMember"), &["b-wins-unseen"]);
    assert!(cases[0]["evidence"].as_str().is_some_and(|text| text.starts_with("Server 3 accepted")), "{cases:#?}");
}

#[test]
fn init_writes_a_file_that_grades_running_servers() {
    let reserved = Ports::take(3);
    let ports = reserved.all();
    let addresses: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let start = |at: usize| {
        let (dir, args) = (submission(), [(at + 1).to_string(), ports[at].to_string(), addresses.join(",")]);
        (Process(Command::new("python3").arg("right.py").args(args).current_dir(&dir).spawn().unwrap()), dir)
    };
    let _servers = [0, 1, 2].map(start);
    wait_for("the servers listen", || addresses.iter().all(|address| TcpStream::connect(address).is_ok()));
    let lost = Command::new(SYNOD).args(["grade", "init", &format!("{}/elsewhere", addresses[0])]).output().unwrap();
    assert!(lost.stdout.is_empty() && String::from_utf8_lossy(&lost.stderr).contains("status 404"), "{lost:?}");
    let lab = Command::new(SYNOD).args(["grade", "init"]).args(&addresses).output().unwrap().stdout;
    let cases = ["file", "single", "instances", "a-wins", "one-down", "majority-down"];
    assert_passes(&String::from_utf8(lab).unwrap(), &cases, &cases[3..]);
}
