//! What a test suite relies on when it starts, restarts and selects a lab.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::thread;

use serde_json::{Value as Json, json};
use synod::rpc::client::{CallError, Client};
use synod_testkit::sample_or_full;

use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::process::{Process, Ran};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{MAX_WAIT, wait_for};

fn call(port: u16, method: &str, params: Json) -> Result<Json, CallError> {
    Client::new(&address_of(port), MAX_WAIT).call(method, params.as_array().unwrap())
}

#[test]
fn a_started_node_has_followed_the_restart_that_it_missed() {
    let sandbox = Sandbox::new();
    let (mut session, first, last) = (sandbox.shell().session(), sandbox.port(0), sandbox.port(4));
    session.send("status", "5 of 5 nodes are up");
    for options in [json!({}), json!({ "all": true }), json!({ "only_default": true })] {
        call(last, "propose", json!(["earlier"])).unwrap();
        call(first, "lab.node.crash", json!([last])).unwrap();
        call(first, "restart", json!([options])).unwrap();
        // No message from another node can tell the stopped node of the restart.
        (0..4).for_each(|node| _ = call(sandbox.port(node), "lab.link.cut", json!([last])).unwrap());
        call(first, "lab.node.start", json!([last])).unwrap();
        assert_eq!(call(last, "decided", json!([])).unwrap()["decided"], false, "{options}");
        (0..4).for_each(|node| _ = call(sandbox.port(node), "lab.link.heal", json!([])).unwrap());
    }
}

#[test]
fn up_and_a_concurrent_command_leave_one_lab() {
    for round in 0..sample_or_full(4, 24) {
        let sandbox = Sandbox::new();
        let command = || sandbox.shell().start("restart");
        let first = (round % 2 == 0).then(command);
        let mut up = Shell::bare().with(["up", "--base-port", &sandbox.port(0).to_string(), "--data"]).into_command();
        let mut up = Process(up.arg(sandbox.data.path()).stdout(Stdio::piped()).spawn().unwrap());
        first.unwrap_or_else(command).finish().success();
        let mut lines = BufReader::new(up.0.stdout.take().unwrap()).lines().map_while(Result::ok);
        assert!(lines.any(|line| line.starts_with("ready")), "round {round}: {:?}", up.wait_exit());
        assert_eq!(call(sandbox.port(4), "propose", json!([5])).unwrap()["value"], 5);
        up.signal("TERM");
        assert!(up.wait_exit().success());
    }
}

/// `synod -c` has started a lab, and runs a program that calls `synod put`. Meanwhile `synod up` waits for that lab
/// to stop, and must not keep `synod put` from using the lab.
#[test]
fn a_waiting_up_lets_a_nested_command_finish() {
    let sandbox = Sandbox::new();
    let (port, data) = (sandbox.port(0).to_string(), sandbox.data.path().display().to_string());
    let lab = ["--base-port", &port, "--data", &data];
    let inner = format!("touch {data}/began; read go; {SYNOD} {} put k v", lab.join(" "));
    let mut outer = Shell::bare().with(lab).with(["-c", &format!("lock l -- sh -c '{inner}'")]).into_command();
    let mut outer = Process(outer.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap());
    wait_for("the outer command", || sandbox.data.path().join("began").exists());
    let mut up = Process(Shell::bare().with(["up"]).with(lab).into_command().stdout(Stdio::piped()).spawn().unwrap());
    // The start of a second lab takes longer than `up` needs to begin waiting.
    Sandbox::new().shell().commands(["status"]).success();
    drop(outer.0.stdin.take());
    assert!(outer.wait_exit().success());
    let mut lines = BufReader::new(up.0.stdout.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|line| line.starts_with("ready")), "{:?}", up.wait_exit());
}

#[test]
fn a_restart_ends_a_wait_for_a_lock_and_the_faults_that_follow_it() {
    let nodes = Nodes::lab(2);
    let (first, second) = (nodes.ports.at(0), nodes.ports.at(1));
    wait_for("the lock", || call(first, "lock.acquire", json!(["l", "a", 600_000, 0])).is_ok());
    let calls = json!([[
        { "methodName": "lock.acquire", "params": ["l", "b", 60_000, 50_000] },
        { "methodName": "lab.link.cut", "params": [second] },
    ]]);
    let waiter = thread::spawn(move || call(first, "system.multicall", calls).unwrap());
    wait_for("the waiter", || call(first, "lock.list", json!([])).is_ok_and(|locks| locks[0]["queue"] == json!(["b"])));
    call(second, "restart", json!([{ "all": true }])).unwrap();
    let rows = waiter.join().unwrap();
    assert_eq!([&rows[0]["faultCode"], &rows[1]["faultCode"]], [103, 103], "{rows}");
    assert_eq!(call(first, "lab.link.list", json!([])).unwrap(), json!([]));
}

#[test]
fn up_fails_beside_a_shells_lab_and_so_does_its_detached_form() {
    let sandbox = Sandbox::new();
    let mut session = sandbox.shell().session();
    session.send("status", "5 of 5 nodes are up");
    for options in [&[][..], &["--detach"]] {
        let up = Shell::bare().with(["up", "--base-port", &sandbox.port(0).to_string()]).with(options).with(["--data"]);
        let ran = Ran::run(up.into_command().arg(sandbox.data.path()), "");
        assert!(ran.assert_exit(3).is_empty() && ran.stderr.contains("did not start"), "{ran:?}");
    }
}

#[test]
fn restart_names_a_paused_node_and_succeeds() {
    let sandbox = Sandbox::new();
    let (first, paused) = (sandbox.port(0), sandbox.port(2));
    let set = |value| format!("set value {value} on {first}");
    let ran = sandbox.shell().commands([set("a"), format!("pause {paused}"), "restart".to_owned(), set("b")]);
    ran.success();
    let expected =
        [format!("{paused} does not respond"), format!("{first} has been restarted"), "'b' has been".to_owned()];
    assert!(expected.iter().all(|text| ran.stdout.contains(text)), "{ran:?}");
}

#[test]
fn the_base_port_variable_selects_the_lab_of_every_subcommand() {
    let nodes = Nodes::lab(1);
    wait_for("a leader", || nodes.client(0).call::<_, Json>("kv.put", &("greeting", "hello")).is_ok());
    let run = |port: &str, words: &[&str]| {
        Ran::run(&mut Shell::bare().env("SYNOD_BASE_PORT", port).with(words).into_command(), "")
    };
    let port = nodes.ports.first().to_string();
    for (words, expected) in
        [(["status"], "1 of 1"), (["export"], "greeting"), (["config"], &address_of(nodes.ports.first()))]
    {
        let ran = run(&port, &words);
        assert!(ran.code == Some(0) && ran.stdout.contains(expected), "{ran:?}");
    }
    assert!(run("eight", &["status"]).assert_exit(2).is_empty());
}

#[test]
fn no_call_from_before_a_restart_acts_after_it() {
    let nodes = Nodes::lab(3);
    let proposal =
        |instance: String| json!({ "methodName": "propose", "params": ["old", instance, { "deadline_ms": 60_000 }] });
    // Proposals in one instance run in turn. Proposals in 5,000 instances are more than a node runs at once, so some
    // wait in its queue.
    let in_turn = vec![vec![proposal("default".to_owned()); 3]];
    let queued =
        Vec::from_iter((0..5).map(|part| Vec::from_iter((0..1000).map(|at| proposal(format!("{part}/{at}"))))));
    for multicalls in [in_turn, queued] {
        nodes.partition(&[0], &[1, 2]);
        let started = || nodes.status(0).counters["proposals"];
        let goal = started() + if multicalls.len() == 1 { 1 } else { 4001 };
        thread::scope(|scope| {
            let port = nodes.ports.first();
            let calls = Vec::from_iter(
                multicalls.iter().map(|calls| scope.spawn(move || call(port, "system.multicall", json!([calls])))),
            );
            wait_for("the proposals to wait", || started() >= goal);
            nodes.restart(1);
            for results in calls.into_iter().map(|call| call.join().unwrap().unwrap()) {
                assert_eq!(results.as_array().unwrap().iter().find(|result| result["faultCode"] != 103), None);
            }
        });
    }
}
