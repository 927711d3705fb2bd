//! Tests that use Python's standard library as the XML-RPC client and as the terminal.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::Command;

use synod_testkit::sample_or_full;
use tempfile::{NamedTempFile, TempDir};

use crate::support::nodes::Nodes;
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::Sandbox;
use crate::support::wait_for_count;

#[test]
fn pythons_stock_client_sees_the_documented_interface() {
    let nodes = Nodes::lab(5);
    run("stock_client.py", nodes.ports.all().iter().map(ToString::to_string));
}

#[test]
fn example_proposer_from_the_manual_gets_a_value_chosen() {
    let mut nodes = Nodes::lab(5);
    nodes.kill(4);
    run("proposer.py", nodes.ports.all().iter().map(ToString::to_string));
}

#[test]
fn a_lab_behaves_like_a_sequential_model() {
    for seed in 0..sample_or_full(2, 20) {
        // Start the nodes from a shell, because the model's calls to crash and start a node need the shell's
        // supervisor.
        let sandbox = Sandbox { ports: Ports::take([5, 3][usize::from(seed % 2)]), data: TempDir::new().unwrap() };
        let mut session = sandbox.shell().session();
        session.send("status", &format!("{0} of {0} nodes are up", sandbox.ports.count()));
        run_steps("lab_model.py", 500, [seed].iter().chain(&sandbox.ports.all()).map(u16::to_string));
    }
}

#[test]
fn the_manuals_test_suite_passes_again_and_again() {
    let nodes = Nodes::lab(5);
    run_steps("lab_suite.py", sample_or_full(100, 1000), nodes.ports.all().iter().map(u16::to_string));
}

#[test]
fn the_manuals_fixture_gives_each_process_a_lab() {
    run("fixture.py", [env!("CARGO_BIN_EXE_synod")]);
}

#[test]
fn python_connections_are_kept_alive() {
    let nodes = Nodes::lab(5);
    run("keep_alive.py", nodes.ports.all().iter().map(ToString::to_string));
}

#[test]
fn the_prompt_has_line_editing_colours_and_history() {
    let state = TempDir::new().unwrap();
    at_the_prompt(state.path());
}

#[test]
fn the_prompt_saves_history_without_an_existing_state_directory() {
    let home = TempDir::new().unwrap();
    at_the_prompt(&home.path().join(".local/state"));
}

#[test]
fn pictures_and_sentences_fit_the_terminal() {
    let nodes = Nodes::lab(3);
    let trace = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/traces/B_wins.jsonl");
    run("screen.py", [env!("CARGO_BIN_EXE_synod"), &format!("127.0.0.1:{}", nodes.ports.first()), trace]);
}

#[track_caller]
fn at_the_prompt(state: &Path) {
    let sandbox = Sandbox::new();
    let port = sandbox.port(0).to_string();
    let program: &OsStr = env!("CARGO_BIN_EXE_synod").as_ref();
    run("prompt.py", [program, port.as_ref(), sandbox.data.path().as_os_str(), state.as_os_str()]);
}

/// Runs a script from `tests/python` with the system's `python3`. It must print `ok`.
#[track_caller]
fn run<S: AsRef<OsStr>>(name: &str, args: impl IntoIterator<Item = S>) {
    let ran = Ran::run(script(name).args(args), "");
    assert_eq!(ran.assert_exit(0), ["ok"], "{}", ran.stderr);
}

/// Runs a script whose first argument is a number of steps, and which writes one byte to stderr for each step. The
/// timeout applies to each step, because all steps together can take any time on a busy machine.
#[track_caller]
fn run_steps(name: &str, steps: usize, args: impl IntoIterator<Item = String>) {
    let stderr = NamedTempFile::new().unwrap();
    let mut command = script(name);
    command.arg(steps.to_string()).args(args).stderr(stderr.reopen().unwrap());
    let mut process = Process(command.spawn().unwrap());
    let written = || fs::read_to_string(&stderr).unwrap();
    wait_for_count(name, steps, || if process.0.try_wait().unwrap().is_some() { steps } else { written().len() });
    assert!(process.wait_exit().success() && written().len() >= steps, "{}", written());
}

/// The command that runs a script from `tests/python`.
#[track_caller]
pub(crate) fn script(name: &str) -> Command {
    if Command::new("python3").arg("--version").output().is_err() {
        panic!("this test needs python3, any version from 3.9, on the PATH; there is none on this machine");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/python").join(name);
    let mut command = Command::new("python3");
    // Isolated: no site packages, and nothing written beside the script.
    command.args(["-I", "-B"]).arg(path);
    command
}
