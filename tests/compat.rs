//! Replays the recorded calls and responses of each release against the current binary.
//!
//! `data/compat/scripts` has the calls. `compat/record` runs them with the binary of a release and writes the responses
//! to `data/compat/recordings/RELEASE`. Each recorded member must still be present with the same type, and with the
//! same value unless that is volatile. Additions are compatible, and the wording of messages is not compared.
//! `data/compat/exceptions.txt` lists the responses that a later release contradicts.
//!
//! To add a release, append it to `releases.txt`, add steps for its new features under `[from RELEASE]`, and run
//! `tests/compat/record RELEASE BINARY`. Never edit a recording to make a test pass. Releases share a run where they
//! can, so a new step must differ from the existing ones and must not change their responses.
//!
//! # Caveats
//!
//! HTML, pictures and text output are checked for status and media type only. Methods between nodes are checked for
//! their signatures only; `tests/upgrade/run` tests mixed clusters. Most options are checked as `--help` declares them.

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
use self::replay::{Exception, Expected, replay};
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
    let calls = read("scripts/methods.txt").replace("\nrpc ", "\nv1 ");
    // Keep the `[from RELEASE]` steps, start `[all]` at the first release with `/v1`, and omit older call forms.
    let sections = calls.split("\n[").skip(1).filter(|section| !section.starts_with("until "));
    let script: String = sections.map(|section| format!("\n[{section}")).collect();
    check("json_calls", &script.replace("[all]", "[from fa7ad32]"));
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
    for release in releases() {
        let recording = recording(release, "methods");
        let listed = arguments(&recording, "method", 2);
        let successful: Recording =
            recording.iter().filter(|(_, answer)| answer.get("result").is_some()).cloned().collect();
        let called = arguments(&successful, "rpc", 2);
        assert!(listed.len() > 50, "{release} lists only {listed:?}");
        assert_eq!(Vec::from_iter(listed.difference(&called)), Vec::<&String>::new(), "{release}");
    }
}

#[test]
fn recordings_run_every_listed_shell_command() {
    // `help all` lists the chapters of the guide too.
    const CHAPTERS: &str = "access algorithms architecture backups breaking code configuration consistency \
                            contributing exploring glossary grading guarantees histories instances kubernetes log \
                            machines membership monitoring operating performance protocols python races \
                            reconfiguration recovery reference rust scripts security seeing simulation storage \
                            teaching tls troubleshooting upgrading walks";
    for release in releases() {
        let recording = recording(release, "shell");
        let (_, listed) = recording.iter().find(|(step, _)| step.action.starts_with("commands ")).unwrap();
        let (listed, run) = (pattern::words_of(&listed["names"]).unwrap(), arguments(&recording, "shell", 1));
        assert!(listed.len() > 40, "{release} lists only {listed:?}");
        assert_eq!(
            Vec::from_iter(
                listed
                    .into_iter()
                    .filter(|name| !run.contains(*name) && !CHAPTERS.split(' ').any(|chapter| chapter == *name))
            ),
            Vec::<&str>::new(),
            "{release}"
        );
    }
}

#[test]
fn replay_reports_missing_and_changed_members() {
    let release = "2ffe049";
    let mut recording = recording(release, "methods");
    let put = recording.iter().position(|(step, _)| step.action.starts_with("rpc 8000 kv.put")).unwrap();
    recording.truncate(put + 1);
    let intact = Expected { release: "later", recording: recording.clone(), exceptions: Vec::new() };
    let (Step { action, .. }, pattern) = &mut recording[put];
    pattern["result"]["removed"] = json!("<int>");
    pattern["result"]["version"] = json!(2);
    let expected = [
        format!(r#"{release}: {action} => /result/removed: expected "<int>", found nothing"#),
        format!("{release}: {action} => /result/version: expected 2, found 1"),
    ];
    let altered = Expected { release, recording, exceptions: Vec::new() };
    assert_eq!(replay(&current(), vec![altered, intact]), expected);
}

/// Replays the recordings of a script; or records it, if `compat/record` has set the variables.
fn check(name: &str, script: &str) {
    if let Ok(release) = env::var("COMPAT_RELEASE") {
        let path = |variable| PathBuf::from(env::var_os(variable).unwrap_or_else(|| panic!("{variable} is not set")));
        let subject = Subject { binary: path("COMPAT_BINARY"), python_client: path("COMPAT_PYTHON_CLIENT") };
        let steps = script::parse_script(script, &release);
        if !steps.is_empty() {
            let recording = script::format_recording(&recorder::record(&subject, &steps));
            let file = root().join(recording_file(&release, name));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, format!("# Recorded from {release} by tests/compat/record. Do not edit.\n{recording}"))
                .unwrap();
        }
        return;
    }
    let mut expected = Vec::new();
    for release in releases().filter(|release| !script::parse_script(script, release).is_empty()) {
        let mut exceptions = Exception::parse_all(&read("exceptions.txt"));
        exceptions.retain(|exception| exception.release == release && exception.script == name);
        let recording = recording(release, name);
        let mut recorded = recording.iter().map(|(step, _)| &step.line);
        for Step { line, .. } in script::parse_script(script, release) {
            assert!(recorded.any(|recorded| *recorded == line), "record {release} again: {name} lacks `{line}`");
        }
        expected.push(Expected { release, recording, exceptions });
    }
    assert!(!expected.is_empty(), "{name} has no steps");
    let failures = replay(&current(), expected);
    assert!(failures.is_empty(), "{name} is incompatible with a release:\n{}", failures.join("\n"));
}

fn current() -> Subject {
    Subject {
        binary: SYNOD.into(),
        python_client: Path::new(env!("CARGO_MANIFEST_DIR")).join("client/python/synod.py"),
    }
}

/// The word at `index` of each action that starts with `verb`.
fn arguments(recording: &Recording, verb: &str, index: usize) -> BTreeSet<String> {
    let actions = recording.iter().map(|(step, _)| step.action.split(' ').collect::<Vec<_>>());
    actions.filter(|words| words[0] == verb).map(|words| words[index].to_owned()).collect()
}

fn recording(release: &str, name: &str) -> Recording {
    script::parse_recording(&read(&recording_file(release, name)))
}

fn recording_file(release: &str, name: &str) -> String {
    format!("recordings/{release}/{name}.txt")
}

fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("tests/data/compat/{file}: {error}"))
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/compat")
}
