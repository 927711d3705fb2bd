//! Unwritable stdout: every subcommand reports it with a dedicated exit code, and makes no change whose result appears
//! only in its output.

#[cfg(target_os = "linux")]
use std::fs::{self, File};
use std::io::pipe;
#[cfg(target_os = "linux")]
use std::path::Path;
use std::process::{Command, Stdio};

#[cfg(target_os = "linux")]
use tempfile::TempDir;

use crate::support::nodes::{Nodes, address_of};
#[cfg(target_os = "linux")]
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};

/// Runs `synod` with the given stdout, and captures its stderr and exit code.
#[track_caller]
fn run(stdout: impl Into<Stdio>, args: &[&str]) -> Ran {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(args).env_remove("RUST_LOG").stdin(Stdio::null()).stdout(stdout).stderr(Stdio::piped());
    let mut process = Process(command.spawn().unwrap());
    let mut stderr = String::new();
    std::io::Read::read_to_string(&mut process.0.stderr.take().unwrap(), &mut stderr).unwrap();
    Ran { stdout: String::new(), stderr, code: process.wait_exit().code() }
}

/// A device that is always full.
#[cfg(target_os = "linux")]
fn dev_full() -> File {
    File::options().write(true).open("/dev/full").unwrap()
}

#[cfg(target_os = "linux")]
#[track_caller]
fn assert_stdout_error(args: &[&str]) {
    let ran = run(dev_full(), args);
    assert_eq!(ran.code, Some(5), "{args:?}: {}", ran.stderr);
    ran.assert_stderr(&["cannot write to stdout"]);
}

#[cfg(target_os = "linux")]
#[test]
fn shell_commands_fail_if_stdout_is_unwritable() {
    let nodes = Nodes::lab(3);
    let address = address_of(nodes.ports.at(0));
    let connect = ["--connect", &address];
    for rest in [
        &["-c", "status"][..],
        &["-c", "help"],
        &["-c", "history"],
        &["-c", "put k v"],
        &["--output", "json", "-c", "list"],
        &["--output", "json", "-c", "help put"],
        &["--keep-going", "-c", "status", "-c", "sleep 0"],
    ] {
        assert_stdout_error(&[&connect, rest].concat());
    }
    assert_stdout_error(&["status", "--connect", &address]);
    // Another failure keeps its own exit code.
    let ran = run(dev_full(), &[&connect[..], &["-c", "get nothing"]].concat());
    assert_eq!(ran.code, Some(1), "{}", ran.stderr);
}

#[cfg(target_os = "linux")]
#[test]
fn subcommands_fail_if_stdout_is_unwritable() {
    let histories = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/histories/valid");
    let history = fs::read_dir(histories).unwrap().next().unwrap().unwrap().path();
    assert_stdout_error(&["check", history.to_str().unwrap()]);
    assert_stdout_error(&["sim", "--seeds", "1"]);
    assert_stdout_error(&["--help"]);
    assert_stdout_error(&["sim", "--help"]);
    assert_stdout_error(&["--version"]);
    let (ports, dir) = (Ports::take(3), TempDir::new().unwrap());
    let (first, data) = (ports.first().to_string(), dir.path().to_str().unwrap());
    assert_stdout_error(&["up", "--nodes", "3", "--base-port", &first, "--data", data]);
    let mut nodes = Nodes::lab(1);
    nodes.kill_all();
    let data = nodes.data_of(0);
    assert_stdout_error(&["verify", data.to_str().unwrap()]);
    assert_stdout_error(&["recover", data.to_str().unwrap()]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_secret_that_cannot_be_printed_is_not_stored() {
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("credentials.toml");
    let path = file.to_str().unwrap();
    let add = ["credentials", "add", "alice", "--replace", "--file", path];
    assert_stdout_error(&add);
    assert!(!file.exists());
    run(File::create(dir.path().join("secret")).unwrap(), &add).assert_exit(0);
    let before = fs::read(&file).unwrap();
    assert_stdout_error(&add);
    assert_stdout_error(&["credentials", "remove", "alice", "--file", path]);
    assert_stdout_error(&["credentials", "list", "--file", path]);
    // A pipe without a reader would lose the secret too.
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    assert_eq!(run(writer, &add).code, Some(5));
    // A stdout that was closed before the program started would lose the secret too.
    let mut closed = Command::new("sh");
    closed.args(["-c", "exec \"$0\" \"$@\" >&-", env!("CARGO_BIN_EXE_synod")]).args(add).env_remove("RUST_LOG");
    let ran = Ran::run(&mut closed, "");
    assert_eq!(ran.code, Some(5), "{}", ran.stderr);
    ran.assert_stderr(&["cannot write to stdout", "nothing was changed"]);
    assert_eq!(fs::read(&file).unwrap(), before);
    let cluster = dir.path().join("cluster.secret");
    assert_stdout_error(&["credentials", "cluster", cluster.to_str().unwrap()]);
    assert!(!cluster.exists());
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "nothing is left beside them");
}

#[test]
fn a_broken_pipe_exits_silently_with_0() {
    let nodes = Nodes::lab(3);
    let address = address_of(nodes.ports.at(0));
    for args in [&["--help"][..], &["--connect", &address, "-c", "help"], &["status", "--connect", &address]] {
        let (reader, writer) = pipe().unwrap();
        drop(reader);
        let ran = run(writer, args);
        assert_eq!((ran.code, &*ran.stderr), (Some(0), ""), "{args:?}");
    }
}
