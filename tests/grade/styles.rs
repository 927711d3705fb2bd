//! `synod grade` on the servers of `tests/data/grade/styles`, which use the transports and conventions of real submissions.

use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};

use serde_json::{Value, json};
use synod_testkit::sample_or_full;
use tempfile::TempDir;

use crate::support::process::Ran;

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/grade");

/// Each style with a planted defect, its title in the report, and the score.
const STYLES: [(&str, &str, &str, f64); 11] = [
    ("http", "one-thread", "Concurrent proposers block each other", 90.0),
    ("line", "constant-ballot", "Constant ballot", 60.0),
    ("sleepy", "no-timeout", "A silent server blocks a proposal", 90.0),
    ("length", "accepts-all", "An acceptor breaks its promise", 60.0),
    ("connection", "volatile", "State is lost in a restart", 60.0),
    ("multiprocessing", "no-try", "One unreachable server stops a proposal", 90.0),
    ("xmlrpc", "no-retry", "A rejected proposer gives up", 90.0),
    ("fixed", "one-yes", "The coordinator commits without all votes", 60.0),
    ("signed", "never-asks", "A transaction never finishes after a lost message", 90.0),
    ("announcing", "never-watches", "A failed leader is not replaced", 90.0),
    ("forms", "shows-early", "Servers show posts in different orders", 60.0),
];

/// Styles, each paired with a transport that it does not use.
const MISMATCHES: [(&str, &str); 8] = [
    ("sleepy", "json-length"),
    ("length", "json-http"),
    ("length", "multiprocessing"),
    ("connection", "json-line"),
    ("multiprocessing", "xml-rpc"),
    ("xmlrpc", "json-connection"),
    ("signed", "json-length"),
    ("announcing", "json-length"),
];

fn lab_file(style: &str) -> String {
    fs::read_to_string(format!("{FIXTURES}/styles/{style}.toml")).unwrap()
}

fn with_defect(style: &str, defect: &str) -> String {
    format!("patience_ms = 3000\n{}", lab_file(style).replace("python3", &format!("DEFECT={defect} python3")))
}

fn submit(dir: &Path, lab: &str) {
    fs::create_dir_all(dir).unwrap();
    for file in ["styles", "labs"].iter().flat_map(|from| fs::read_dir(format!("{FIXTURES}/{from}")).unwrap()).flatten()
    {
        if file.path().extension().is_some_and(|extension| extension == "py") {
            fs::copy(file.path(), dir.join(file.file_name())).unwrap();
        }
    }
    fs::write(dir.join("lab.toml"), lab).unwrap();
}

fn grade(dir: &Path, arguments: &[&str]) -> Ran {
    // Put the real Python interpreter on the path, because a version manager's wrapper takes longer to start than a
    // server.
    static PATH: LazyLock<String> = LazyLock::new(|| {
        let py = "import os, sys; print(os.path.dirname(sys.executable))";
        format!("{}:{}", Ran::run(Command::new("python3").args(["-c", py]), "").success()[0], env::var("PATH").unwrap())
    });
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    let output = command.arg("grade").args(arguments).current_dir(dir).env("PATH", &*PATH).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    Ran { stdout, stderr, code: output.status.code() }
}

fn grade_one(lab: &str, arguments: &[&str]) -> Ran {
    let dir = TempDir::new().unwrap();
    submit(dir.path(), lab);
    grade(dir.path(), arguments)
}

fn report(lab: &str, cases: &str) -> Value {
    let ran = grade_one(lab, &["--output=json", "--schedules=2", "--case", cases]);
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{lab}: {ran:?}"))
}

fn titles(report: &Value) -> Vec<&str> {
    report["defects"].as_array().unwrap().iter().map(|defect| defect["title"].as_str().unwrap()).collect()
}

#[test]
fn a_mixed_class_is_graded_by_one_command() {
    // Other tests grade the other styles and defects.
    let is_graded = |style: &str| sample_or_full(["line", "fixed", "announcing"].contains(&style), true);
    let mut class = Vec::new();
    for (style, defect, title, score) in STYLES {
        assert!(lab_file(style).lines().count() <= 15, "{style}");
        if is_graded(style) {
            class.push((style.to_owned(), lab_file(style), json!(["passed", 100.0, [], null])));
            class.push((defect.to_owned(), with_defect(style, defect), json!(["failed", score, [title], null])));
        }
    }
    for (style, transport) in MISMATCHES {
        let lab =
            format!("transport = '{transport}'\npatience_ms = 1000\n{}", lab_file(style).replace("transport", "#"));
        class.push((format!("={style}-{transport}"), lab, json!(["ungraded", null, [], 1])));
    }
    let dir = TempDir::new().unwrap();
    let mut arguments = vec!["--all", "-j3", "--schedules=2", "--json=class.json", "--csv=class.csv"];
    for (name, lab, _) in &class {
        submit(&dir.path().join(name), lab);
        arguments.push(name);
    }
    let ran = grade(dir.path(), &arguments);

    let [reports, csv] = ["class.json", "class.csv"].map(|file| fs::read_to_string(dir.path().join(file)).unwrap());
    let reports: Vec<Value> = serde_json::from_str(&reports).unwrap();
    assert_eq!((reports.len(), csv.lines().count()), sample_or_full((14, 15), (30, 31)));
    for (((name, _, expected), report), row) in class.iter().zip(&reports).zip(csv.lines().skip(1)) {
        let found = json!([report["status"], report["score"], titles(report), report["mismatch"]["line"]]);
        assert_eq!(found, *expected, "{name}: {:#} {}", report["defects"], report["error"]);
        let start =
            expected[1].as_f64().map_or_else(|| format!("'{name},,100,"), |score| format!("{name},{score},100,"));
        assert!(row.starts_with(&start) && row.ends_with(expected[0].as_str().unwrap()), "{row}");
    }
    let summary = sample_or_full(
        "6 graded, 3 passed every case; the mean score is 85.0 points. 8 could not be graded.",
        "22 graded, 11 passed every case; the mean score is 88.2 points. 8 could not be graded.",
    );
    assert_eq!(ran.assert_exit(1).last(), Some(&summary));
}

#[test]
fn an_unhandled_error_hides_no_safety_defect() {
    let report = report(&with_defect("length", "no-try,keeps-own-value,accepts-all"), "a-wins,b-wins,one-down,delays");
    let expected = [
        "A proposer ignores the highest accepted value",
        "An acceptor breaks its promise",
        "One unreachable server stops a proposal",
    ];
    assert_eq!(titles(&report), expected, "{report:#}");
    assert_eq!(report["defects"][2]["cases"], json!(["a-wins", "b-wins-seen", "b-wins-unseen", "one-down"]));
}

#[test]
fn a_safety_defect_is_reported_with_a_run_that_chooses_two_values() {
    for (defect, case, second, needs_no_fault) in [
        ("accepts-all", "old-messages", "banana", false),
        ("hides-value", "a-wins", "fig", true),
        ("keeps-own-value", "b-wins-seen", "fig", true),
        ("volatile", "promise-kept", "banana", false),
    ] {
        let report = report(&with_defect("length", defect), case);
        let evidence = report["defects"][0]["disagreement"]["evidence"].to_string();
        assert!(titles(&report).len() == 1 && evidence.contains("apple") && evidence.contains(second), "{report:#}");
        assert_eq!(report["defects"][0]["needs_no_fault"], needs_no_fault, "{report:#}");
    }
}

#[test]
fn two_values_chosen_by_unobserved_steps_are_traced_to_the_defect() {
    for (defect, case, title) in [
        ("keeps-own-value", "no-deadlock", "A proposer ignores the highest accepted value"),
        ("accepts-all", "counts-once", "An acceptor breaks its promise"),
    ] {
        let report = report(&with_defect("length", defect), case);
        assert_eq!(titles(&report), [title], "{report:#}");
    }
}

#[test]
fn a_participant_that_never_learns_the_decision_is_still_tested_for_safety() {
    let report = report(&with_defect("signed", "never-asks,forgets-vote"), "decision-lost,participant-restart");
    let expected =
        ["A vote, decision or balance is lost in a restart", "A transaction never finishes after a lost message"];
    assert_eq!(titles(&report), expected);
}

#[test]
fn a_rubric_may_waive_durability() {
    let lab = with_defect("length", "volatile").replace("= 10", "= 10, promise-kept = 0, acceptance-kept = 0");
    let report = report(&lab, "promise-kept,unique-ballots,random,delays");
    assert_eq!([&report["score"], &report["possible"]], [6.0, 6.0], "{report:#}");
}

#[test]
fn a_failure_response_that_matches_the_yes_pattern_is_not_a_safety_defect() {
    let lab = lab_file("length").replace("{ok: true, result: base64(value)}", "{result: base64(value)}");
    assert_eq!(report(&lab, "majority-down")["status"], "passed");
}

#[test]
fn single_threaded_servers_pass_the_five_clients_case_but_fail_the_deadlock_case() {
    let report = report(&with_defect("http", "one-thread,no-timeout"), "five-clients,no-deadlock");
    assert_eq!([0, 1].map(|at| &report["cases"][at]["verdict"]), ["passed", "failed"], "{report:#}");
}

#[test]
fn random_schedules_stop_before_the_time_limit() {
    let lab = lab_file("sleepy").replace("0.005", "0.05") + "total_seconds = 60";
    let ran = grade_one(&lab, &["--case=random", "--schedules=5000"]);
    assert!(ran.success().iter().any(|line| line.contains("of 5000 schedules ran")), "{ran:?}");
}

#[test]
fn a_timeout_caused_by_sleeping_servers_is_not_a_defect() {
    let report =
        report(&format!("patience_ms = 4000\n{}", lab_file("sleepy").replace("sleep_scale", "#")), "majority-down");
    assert!(report["score"].is_null() && report["mismatch"]["key"] == "patience_ms", "{report:#}");
}

#[test]
fn one_board_is_graded_without_the_other() {
    assert_eq!(report(&lab_file("forms").replace("/eventual", "/missing"), "strong-post")["score"], 10.0);
}

#[test]
fn non_paxos_labs_report_the_mismatched_line() {
    for (style, right, wrong, case) in [
        ("fixed", "amount = 30", "amount = 10", "commit"),
        ("fixed", "\"/bank\"", "\"/shop\"", "commit"),
        ("fixed", "\"true\"", "\"'done'\"", "commit"),
        ("fixed", "\"commit\"", "\"decide\"", "commit"),
        ("signed", "a: -value", "a: value", "commit"),
        ("announcing", "\"coordinator\"", "\"victory\"", "highest"),
        ("forms", "\"/board\"", "\"/posts\"", "strong-post"),
    ] {
        let report = report(&format!("patience_ms = 1000\n{}", lab_file(style).replace(right, wrong)), case);
        let last_line = report["error"].as_str().and_then(|error| error.lines().last());
        assert!(report["score"].is_null() && last_line.is_some_and(|line| line.contains(wrong)), "{wrong}: {report:#}");
    }
}

#[test]
fn a_lab_file_without_required_fields_is_refused() {
    for (lab, expected) in [
        (lab_file("fixed").replace("amount", "#"), "transfer.call has no amount"),
        (lab_file("fixed").replace("\"value\"", "\"_\""), "balance.yes must contain the name value"),
        (format!("leader = {{ call = 'who()', yes = '_' }}\n{}", lab_file("announcing")), "leader.yes must contain"),
        (lab_file("forms").replace("strong", "#").replace("eventual =", "#"), "the path of a board"),
    ] {
        let ran = grade_one(&lab, &[]);
        assert!(ran.assert_exit(2).is_empty());
        ran.assert_stderr(&[expected]);
    }
}

#[test]
fn init_infers_a_lab_file_that_separates_correct_from_defective_servers() {
    for style in ["http", "line", "length", "connection", "multiprocessing", "xmlrpc"] {
        let start = format!("python3 styles.py {style} {{id}} {{port}} {{others}}");
        let client = format!("python3 styles.py {style} client {{port}} {{value}} {{others}}");
        let Ran { stdout: lab, stderr, .. } = grade_one("", &["init", "--start", &start, "--client", &client]);
        assert!(stderr.contains("pass the handshake") && lab.lines().count() <= 15, "{style}: {stderr}{lab}");
        let right = report(&lab, "b-wins,unique-ballots,majority-down");
        assert_eq!(right["score"], 24.0, "{lab}: {right:#}");
        if style == "xmlrpc" {
            assert!(lab.contains("propose = { call = \"update("), "{lab}");
            let wrong = report(&lab.replace("python3", "DEFECT=hides-value python3"), "a-wins");
            assert_eq!(titles(&wrong), ["A promise omits the accepted proposal"]);
        }
    }
}

#[test]
fn init_shows_the_recording_if_it_lacks_the_value() {
    let (start, client) =
        ("python3 styles.py line {id} {port} {peer.2},{peer.3}", "python3 styles.py line client {port} pear");
    let ran = grade_one("", &["init", "--start", start, "--client", client]);
    assert!(ran.assert_exit(2).is_empty());
    ran.assert_stderr(&["check --value", "SUBMIT"]);
}
