//! Replays the recorded calls and responses of the last release against the current binary.
//!
//! `data/compat/scripts` has the calls. `compat/record` runs them with the binary of the release and writes the responses
//! to `data/compat/recordings`. Each recorded member must still be present with the same type, and with the same value
//! unless that is volatile. Additions are compatible, and the wording of messages is not compared.
//!
//! After a release, append it to `releases.txt`, add steps for its new features, and run `tests/compat/record BINARY`.
//! Never edit a recording. For a deliberate change, remove the step or `@omit` the member, give the reason in a comment
//! of the script, and record again.
//!
//! # Caveats
//!
//! HTML, pictures and text output are checked for status and media type only. Methods between nodes are not recorded;
//! `tests/upgrade/run` tests mixed clusters. Most options are checked as `--help` declares them.

mod client_api;
mod driver;
mod pattern;
mod recorder;
mod replay;
mod script;
mod surface;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::json;

use self::driver::Subject;
use self::replay::replay;
use self::script::{Recording, Step};
use crate::support::nodes::SYNOD;
use crate::support::releases::releases;

#[test]
fn script_methods() {
    check("methods", &read("scripts/methods.txt"));
}

/// Replays the calls of the script `methods` through the JSON API.
#[test]
fn script_json_calls() {
    check("json_calls", &read("scripts/methods.txt").replace("\nrpc ", "\nv1 "));
}

#[test]
fn script_http() {
    check("http", &read("scripts/http.txt"));
}

#[test]
fn script_shell() {
    check("shell", &read("scripts/shell.txt"));
}

#[test]
fn script_cli() {
    check("cli", &read("scripts/cli.txt"));
}

#[test]
fn script_production() {
    check("production", &read("scripts/production.txt"));
}

#[test]
fn script_python() {
    check("python", &read("scripts/python.txt"));
}

#[test]
fn recordings_call_every_listed_client_method() {
    let mut recording = recording("methods");
    let listed = arguments(&recording, "method", 2);
    recording.retain(|(_, answer)| answer.get("result").is_some());
    let called = arguments(&recording, "rpc", 2);
    assert!(listed.len() > 50, "only {listed:?} are listed");
    assert_eq!(Vec::from_iter(listed.difference(&called)), Vec::<&String>::new());
}

#[test]
fn recordings_run_every_listed_shell_command() {
    // `help all` lists the chapters of the guide too.
    const CHAPTERS: &str = "access algorithms architecture backups breaking code configuration consistency \
                            contributing exploring glossary grading guarantees histories instances kubernetes log \
                            machines membership monitoring operating performance protocols python races \
                            reconfiguration recovery reference rust scripts security seeing simulation state storage \
                            teaching tls troubleshooting upgrading walks";
    let recording = recording("shell");
    let (_, listed) = recording.iter().find(|(step, _)| step.action.starts_with("commands ")).unwrap();
    let (mut listed, run) = (pattern::words_of(&listed["names"]).unwrap(), arguments(&recording, "shell", 1));
    assert!(listed.len() > 40, "only {listed:?} are listed");
    listed.retain(|name| !run.contains(*name) && !CHAPTERS.split(' ').any(|chapter| chapter == *name));
    assert_eq!(listed, BTreeSet::new());
}

#[test]
fn replay_reports_missing_and_changed_members() {
    let mut recording = recording("methods");
    let put = recording.iter().position(|(step, _)| step.action.starts_with("rpc 8000 kv.put")).unwrap();
    recording.truncate(put + 1);
    let (Step { action, .. }, pattern) = &mut recording[put];
    pattern["result"]["removed"] = json!("<int>");
    pattern["result"]["version"] = json!(2);
    let expected = [
        format!(r#"{action} => /result/removed: expected "<int>", found nothing"#),
        format!("{action} => /result/version: expected 2, found 1"),
    ];
    assert_eq!(replay(&current(), &recording), expected);
}

/// Replays the recording of a script; or records it, if `compat/record` has set the variables.
fn check(name: &str, script: &str) {
    let steps = script::parse_script(script);
    assert!(!steps.is_empty(), "{name} has no steps");
    if let Some(binary) = env::var_os("COMPAT_BINARY") {
        let python_client = env::var_os("COMPAT_PYTHON_CLIENT").expect("COMPAT_PYTHON_CLIENT is not set");
        let subject = Subject { binary: binary.into(), python_client: python_client.into() };
        let recording = script::format_recording(&recorder::record(&subject, &steps));
        fs::write(root().join(recording_file(name)), header() + &recording).unwrap();
        return;
    }
    let recording = recording(name);
    let mut recorded = recording.iter().map(|(step, _)| &step.line);
    for Step { line, .. } in steps {
        assert!(recorded.any(|recorded| *recorded == line), "run tests/compat/record: {name} lacks `{line}`");
    }
    let failures = replay(&current(), &recording);
    assert!(failures.is_empty(), "{name} is incompatible with the last release:\n{}", failures.join("\n"));
}

fn current() -> Subject {
    Subject { binary: SYNOD.into(), python_client: Path::new(env!("CARGO_MANIFEST_DIR")).join("client/python/synod") }
}

/// The word at `index` of each action that starts with `verb`.
fn arguments(recording: &Recording, verb: &str, index: usize) -> BTreeSet<String> {
    let actions = recording.iter().map(|(step, _)| step.action.split(' ').collect::<Vec<_>>());
    actions.filter(|words| words[0] == verb).map(|words| words[index].to_owned()).collect()
}

fn recording(name: &str) -> Recording {
    let text = read(&recording_file(name));
    assert!(text.starts_with(&header()), "run tests/compat/record: {name} is not from the last release");
    script::parse_recording(&text)
}

fn recording_file(name: &str) -> String {
    format!("recordings/{name}.txt")
}

fn header() -> String {
    format!("# Recorded from {} by tests/compat/record. Do not edit.\n", releases().last().unwrap())
}

fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("tests/data/compat/{file}: {error}"))
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/compat")
}
