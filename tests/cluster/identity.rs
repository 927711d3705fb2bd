//! Clients detect that a different cluster now runs at their cluster's address.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use serde_json::{Value as Json, json};
use synod::api::{Got, Status, Wrote};
use synod::protocol::faults::{OTHER_CLUSTER, UNAVAILABLE};
use synod::xmlrpc::{self, Limits, Value};
use tempfile::TempDir;

use crate::support::MAX_WAIT;
use crate::support::http::{Response, post};
use crate::support::nodes::{Nodes, SYNOD, address_of, is_listening, local_contact, serve_command, spawn_node};
use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::shell::{Session, Shell};
use crate::support::{until, wait_for};

const UNKNOWN_ID: &str = "00c0ffee00c0ffee";

fn cluster_id(nodes: &Nodes, node: usize) -> String {
    until("a cluster ID", || nodes.client(node).call::<_, Status>("status", &()).ok()?.cluster_id)
}

/// A production cluster whose nodes all know its ID.
fn cluster(count: u16) -> Nodes {
    let nodes = Nodes::production(count);
    nodes.all().for_each(|node| _ = cluster_id(&nodes, node));
    nodes
}

/// Starts a new cluster at the same addresses.
fn replace(nodes: &mut Nodes) {
    nodes.kill_all();
    nodes.all().for_each(|node| fs::remove_dir_all(nodes.data_of(node)).unwrap());
    nodes.start_stopped_nodes();
    nodes.init();
    nodes.all().for_each(|node| _ = cluster_id(nodes, node));
}

/// Replaces one node with a new single-node cluster at the same address.
fn replace_one(nodes: &mut Nodes, node: usize) -> Process {
    nodes.kill(node);
    let port = nodes.ports.at(node);
    let mut command = serve_command(SYNOD, port.into(), &nodes.data().join("other"), [local_contact(port)]);
    let process = spawn_node(command.arg("--new"), &nodes.data().join("other.log"));
    cluster_id(nodes, node);
    process
}

fn has_key(nodes: &Nodes, node: usize, key: &str) -> bool {
    until("a read", || nodes.client(node).call::<_, Got>("kv.get", &(key,)).ok()).found
}

fn json_session(shell: Shell) -> Session {
    shell.with(["--output", "json", "--keep-going"]).session()
}

#[track_caller]
fn run(session: &mut Session, command: &str) -> Json {
    serde_json::from_str(&session.send(command, "{")[0]).unwrap()
}

#[track_caller]
fn succeed(session: &mut Session, command: &str) -> Json {
    let result = run(session, command);
    assert_eq!(result["status"], "done", "{result}");
    result
}

/// The findings of `synod doctor` that have this name.
fn findings(port: u16, name: &str) -> Vec<String> {
    let ran = Shell::bare().with(["doctor", "--output", "json", "--connect", &address_of(port)]).run("");
    let result: Json = serde_json::from_str(&ran.stdout).unwrap();
    let named = result["findings"].as_array().unwrap().iter().filter(|finding| finding["name"] == name);
    named.map(|finding| finding["what"].as_str().unwrap().to_owned()).collect()
}

/// Makes a call with XML-RPC and with JSON. Returns each response with its fault code.
fn call_both_ways(port: u16, method: &str, params: &Json, expected: Option<&str>) -> [(Response, Option<i64>); 2] {
    let header = expected.map(|id| format!("Synod-Cluster: {id}"));
    let send = |path: &str, media: &str, body: &str| {
        post(port, path, body, &[media].into_iter().chain(header.as_deref()).collect::<Vec<_>>())
    };
    let (params, limits, mut call) = (params.to_string(), Limits::default(), Vec::new());
    let Value::Array(values) = &xmlrpc::from_json(params.as_bytes(), &limits).unwrap() else { panic!("{params}") };
    xmlrpc::to_call(method, values, &mut call).unwrap();
    let xml = send("/RPC2", "Content-Type: text/xml", str::from_utf8(&call).unwrap());
    let xml_fault = xmlrpc::from_response::<Value>(xml.body.as_bytes(), &limits).unwrap().err();
    let json = send(&format!("/v1/{method}"), "Content-Type: application/json", &params);
    let json_code = serde_json::from_str::<Json>(&json.body).unwrap()["code"].as_i64();
    [(xml, xml_fault.map(|fault| fault.code.into())), (json, json_code)]
}

#[test]
fn a_node_reports_its_cluster_id_and_refuses_calls_for_another_cluster() {
    let nodes = cluster(1);
    let (port, id) = (nodes.ports.at(0), cluster_id(&nodes, 0));
    let calls = [
        ("status", json!([])),
        ("kv.put", json!(["single", 1])),
        ("system.multicall", json!([[{ "methodName": "kv.put", "params": ["batched", 1] }]])),
    ];
    for (expected, fault) in [(Some(UNKNOWN_ID), Some(OTHER_CLUSTER.code.into())), (Some(&*id), None), (None, None)] {
        for (method, params) in &calls {
            for (response, code) in call_both_ways(port, method, params, expected) {
                assert_eq!((response.header("Synod-Cluster"), code), (Some(&*id), fault), "{method}: {response:?}");
            }
        }
        assert_eq!([has_key(&nodes, 0, "single"), has_key(&nodes, 0, "batched")], [fault.is_none(); 2]);
    }
}

#[test]
fn a_node_without_a_cluster_id_refuses_writes_that_expect_one() {
    let mut nodes = cluster(2);
    let (port, id) = (nodes.ports.at(0), cluster_id(&nodes, 0));
    nodes.kill_all();
    fs::remove_dir_all(nodes.data_of(0)).unwrap();
    nodes.start(0);
    for (response, code) in call_both_ways(port, "kv.put", &json!(["k", 1]), Some(&id)) {
        assert_eq!(code, Some(UNAVAILABLE.code.into()), "{response:?}");
        assert!(response.body.contains("does not know its cluster"), "{response:?}");
    }
    for (response, code) in call_both_ways(port, "status", &json!([]), Some(&id)) {
        assert_eq!((response.header("Synod-Cluster"), code), (None, None), "{response:?}");
    }
}

/// Each call waits for a second. One after another, they would exceed the test's time limit.
#[test]
fn calls_wait_for_the_cluster_id_side_by_side() {
    let mut nodes = cluster(2);
    let (port, id) = (nodes.ports.at(0), cluster_id(&nodes, 0));
    nodes.kill_all();
    fs::remove_dir_all(nodes.data_of(0)).unwrap();
    nodes.start(0);
    let head = format!("POST /v1/kv.put HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nSynod-Cluster: {id}\r\n");
    let request = format!("{head}Content-Type: application/json\r\nContent-Length: 7\r\n\r\n[\"k\",1]");
    let mut streams = Vec::from_iter((0..200).map(|_| TcpStream::connect(address_of(port)).unwrap()));
    let deadline = Instant::now() + MAX_WAIT;
    // The first call on a connection always goes to a thread of the pool.
    for _ in 0..2 {
        streams.iter_mut().for_each(|stream| stream.write_all(request.as_bytes()).unwrap());
        for stream in &mut streams {
            let (mut response, mut buffer) = (String::new(), [0; 1024]);
            while !response.contains("does not know its cluster") {
                let left = deadline.checked_duration_since(Instant::now()).expect("the calls wait for each other");
                stream.set_read_timeout(Some(left)).unwrap();
                let length = stream.read(&mut buffer).expect("the calls wait for each other");
                assert!(length > 0, "{response}");
                response += &String::from_utf8_lossy(&buffer[..length]);
            }
        }
    }
}

#[test]
fn a_replaced_cluster_ends_the_locks_and_watches_of_shells() {
    let mut nodes = cluster(3);
    let (port, former, started) = (nodes.ports.at(0), cluster_id(&nodes, 0), nodes.data().join("started"));
    let mut session = json_session(Shell::connect(port));
    succeed(&mut session, "put before 1");
    let watcher = Shell::connect(port).with(["-c", "put watching 1"]).start("watch k 80");
    wait_for("the watcher to connect", || has_key(&nodes, 0, "watching"));
    let holder = Shell::connect(port).start(&format!("lock job 20 -- sh -c 'touch {}; sleep 80'", started.display()));
    wait_for("the program to start", || started.exists());

    // Suspend the shell during the replacement. Otherwise its watch could end because all nodes are down, not because
    // the cluster changed.
    watcher.process.signal("STOP");
    replace(&mut nodes);
    watcher.process.signal("CONT");

    let refused = run(&mut session, "put after 1");
    assert_eq!((&refused["status"], &refused["fault_code"]), (&json!("refused"), &json!(OTHER_CLUSTER.code)));
    assert!(refused["error"].as_str().unwrap().contains(&former), "{refused}");
    assert!(!has_key(&nodes, 0, "after"));
    succeed(&mut session, "put after 1");
    assert!(has_key(&nodes, 0, "after"));
    let (status, id) = (succeed(&mut session, "status"), cluster_id(&nodes, 0));
    assert_eq!(status["cluster_id"], id);
    assert!(status["lines"].as_array().unwrap().contains(&json!(format!("Cluster ID: {id}"))), "{status}");

    let watcher = watcher.finish();
    watcher.assert_exit(1);
    watcher.assert_stderr(&["another cluster", &former]);
    let holder = holder.finish();
    holder.assert_exit(128 + 15);
    holder.assert_stderr(&["lock 'job' was lost: only another cluster responds", &former]);
}

#[test]
fn one_node_of_another_cluster_is_skipped_and_never_used() {
    let mut nodes = cluster(3);
    let mut session = json_session(Shell::connect(nodes.ports.at(0)));
    let token = succeed(&mut session, "lock job 600")["lock"]["token"].clone();
    let _other = replace_one(&mut nodes, 0);

    succeed(&mut session, "put k 1");
    assert_eq!(succeed(&mut session, "lock job 600")["lock"]["token"], token);
    assert!(has_key(&nodes, 1, "k") && !has_key(&nodes, 0, "k"));
    let ran = Shell::connect(nodes.ports.at(1)).commands(["status"]);
    assert!(ran.stdout.contains("other cluster") && ran.stdout.contains("2 of 3 nodes are up"), "{ran:?}");
    assert_eq!(ran.stderr.matches("skipping it").count(), 1, "{ran:?}");
    let found = findings(nodes.ports.at(1), "other_cluster");
    assert!(found.len() == 1 && [0, 1].iter().all(|&node| found[0].contains(&cluster_id(&nodes, node))), "{found:?}");

    nodes.kill_all();
    for _ in 0..2 {
        assert_eq!(run(&mut session, "put k 2")["fault_code"], OTHER_CLUSTER.code);
    }
    assert!(!has_key(&nodes, 0, "k"));
}

#[test]
fn a_shell_keeps_working_after_its_own_lab_is_wiped() {
    let (ports, data) = (Ports::take(1), TempDir::new().unwrap());
    let port = ports.first().to_string();
    let mut session =
        json_session(Shell::bare().with(["--nodes", "1", "--base-port", &port, "--data"]).with([data.path()]));
    succeed(&mut session, "put k 1");
    let former = succeed(&mut session, "status")["cluster_id"].as_str().unwrap().to_owned();
    succeed(&mut session, "restart --all");
    succeed(&mut session, "put k 2");
    assert_eq!(succeed(&mut session, "status")["cluster_id"], former);

    succeed(&mut session, &format!("crash {port}"));
    fs::remove_dir_all(data.path().join(&port)).unwrap();
    succeed(&mut session, &format!("start {port}"));
    let note = format!("another cluster has replaced cluster {former}");
    wait_for("the note", || succeed(&mut session, "status")["lines"].to_string().contains(&note));
    assert_eq!(succeed(&mut session, "put k 3")["version"], 1);
}

#[test]
fn a_member_without_contacts_is_reported_and_a_new_member_can_propose() {
    let (nodes, ports, data) = (cluster(1), Ports::take(1), TempDir::new().unwrap());
    let (first, second) = (nodes.ports.at(0), ports.first());
    let _: Wrote = nodes.call(0, "kv.put", &("k", 1));
    let mut command = serve_command(SYNOD, second.into(), data.path(), [local_contact(first)]);
    command.args(["--join", "--listen", &address_of(second)]);
    let _joiner = spawn_node(&mut command, &nodes.data().join("joiner.log"));
    wait_for("the new node to listen", || is_listening(second));

    let mut session = json_session(Shell::connect(first));
    let added = succeed(&mut session, &format!("members add {second}"));
    let warning = added["warning"].as_str().unwrap_or_else(|| panic!("{added}"));
    assert!(added["lines"][0].as_str().unwrap().contains(warning), "{added}");
    succeed(&mut session, &format!("set value 5 on {second}"));
    let found = findings(first, "no_contacts");
    assert!(found.len() == 1 && found[0].contains(&format!("member {first} ")), "{found:?}");
}
