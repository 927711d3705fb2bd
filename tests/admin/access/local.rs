//! A node's Unix socket, where the file mode replaces credentials.

use std::ffi::OsString;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use synod::rpc::access::basic;

use super::Keys;
use crate::support::http::post;
use crate::support::nodes::{Nodes, SYNOD};
use crate::support::process::Ran;
use crate::support::wait_for;

/// Makes a call without credentials over a Unix socket, and returns the raw response.
#[track_caller]
fn call(path: &Path, method: &str, body: &str) -> String {
    let mut stream = UnixStream::connect(path).unwrap();
    let head = format!("POST /v1/{method} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n");
    let length = body.len();
    write!(stream, "{head}Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn unix_socket_clients_are_administrators() {
    let keys = Keys::make();
    let path = keys.path("synod.sock");
    let mut args = keys.args();
    args.extend([
        OsString::from("--listen"),
        format!("unix:{}", path.display()).into(),
        "--unix-mode".into(),
        "660".into(),
    ]);
    let mut nodes = Nodes::with_args(1, false, &args, keys.as_root());
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o660);
    let members = |answer: &str| answer.starts_with("HTTP/1.1 200 ") && answer.contains("\"members\"");
    assert!(members(&call(&path, "cluster.members", "")), "{}", call(&path, "cluster.members", ""));
    // These responses are deferred, and one is too long for a single write.
    let long = "x".repeat(300_000);
    let put = format!("[\"long\", \"{long}\"]");
    wait_for("a leader", || call(&path, "kv.put", &put).starts_with("HTTP/1.1 200 "));
    assert!(call(&path, "kv.get", "[\"long\"]").contains(&long));
    // An administrators' method passes authorization, and fails only because the member does not exist.
    assert!(call(&path, "cluster.remove", "[7]").contains("\"code\":125"));
    // On its TCP port the node requires credentials and enforces roles.
    let (port, media) = (nodes.ports.at(0), "Content-Type: application/json");
    let anonymous = post(port, "/v1/cluster.members", "", &[media]);
    assert_eq!((anonymous.status, anonymous.header("Content-Type")), (401, Some("application/problem+json")));
    assert!(anonymous.body.contains("Authentication required"), "{anonymous:?}");
    let alice = format!("Authorization: {}", basic("alice", &keys.alice));
    assert_eq!(post(port, "/v1/cluster.members", "", &[media, &alice]).status, 200);
    let refused = post(port, "/v1/cluster.remove", "[7]", &[media, &alice]);
    assert!(refused.status == 403 && refused.body.contains("\"code\":115"), "{refused:?}");

    // Another node must not take the socket away.
    let mut other = nodes.command(0, 0, &keys.path("other"));
    let refused = Ran::run(&mut other, "");
    refused.assert_exit(3);
    refused.assert_stderr(&["synod.sock is in use by another process"]);
    assert!(members(&call(&path, "cluster.members", "")));

    // A process that is killed leaves the file behind, and one that stops removes it.
    nodes.kill(0);
    assert!(path.exists());
    nodes.start(0);
    assert!(members(&call(&path, "cluster.members", "")));
    nodes.process(0).signal("TERM");
    nodes.wait_exit(0);
    assert!(!path.exists());
}

#[test]
fn each_command_takes_the_socket_as_an_address() {
    let keys = Keys::make();
    let mut nodes = keys.cluster(3, false);
    let path = keys.path("synod.sock");
    let address = format!("unix:{}", path.display());
    let mut args = keys.args();
    args.extend(["--listen".into(), address.clone().into()]);
    nodes.kill(1);
    nodes.set_args(1, &args);
    nodes.start(1);
    let run = |words: &[&str]| {
        let mut command = Command::new(SYNOD);
        Ran::run(command.env_remove("RUST_LOG").env("SYNOD_CONNECT", &address).args(words), "")
    };
    wait_for("a leader", || run(&["-c", "put a 1"]).code == Some(0));
    // The other nodes require credentials, and are not contacted for calls that this node can serve.
    assert!(run(&["-c", "get a"]).success()[0].contains('1'));
    let list = format!("127.0.0.1:1,{address}");
    let status = run(&["status", "--connect", &list]);
    let states = |state: &str| status.success().iter().filter(|line| line.contains(&format!("   {state} "))).count();
    assert_eq!((states("up"), states("closed")), (1, 2), "{}", status.stdout);
    // They are running, so they must not be reported as down or unreachable.
    assert!(
        status.stdout.contains("is up but not accessible: ") && status.stdout.contains("--user"),
        "{}",
        status.stdout
    );
    wait_for("all peers to connect", || run(&["status"]).stdout.contains("3 of 3 nodes are up; 1 more may fail."));
    let doctor = run(&["doctor"]).stdout;
    assert!(doctor.matches(" was not examined: ").count() == 2 && !doctor.contains("is unreachable"), "{doctor}");
    assert!(run(&["-c", "leader"]).success()[0].contains(" is the leader in epoch "));
    let root = run(&["status", "--user", "root"]);
    assert!(root.stdout.contains("closed"), "a wrong secret opens no other node: {}", root.stdout);
    let file = keys.path("backup");
    run(&["backup", file.to_str().unwrap()]).success();
    let load = ["bench", "--connect", &address, "--clients", "2", "--seconds", "2", "--warm-up", "0"];
    run(&load).assert_exit(0);
    // A missing socket is reported as unavailable.
    let missing = run(&["-c", "put a 2", "--connect", "unix:/nowhere/synod.sock"]);
    missing.assert_exit(3);
    missing.assert_stderr(&["unix:/nowhere/synod.sock does not exist: ", "--listen unix:"]);
    run(&["status", "--connect", "unix:"]).assert_exit(2);
}
