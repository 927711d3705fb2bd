//! Every method behaves as its definition declares. Each test iterates over all methods, so a new one is covered too.

use std::io::Write as _;
use std::net::{Shutdown, TcpStream};

use serde_json::{Value as Json, json};
use synod::protocol::faults::{OTHER_CLUSTER, UNAVAILABLE};
use synod::protocol::method::{Extent, Role, Runs, State};
use synod::rpc::methods::{METHODS, Method};

use super::call_costs::{call, fill};
use crate::support::cluster::{Cluster, THREE};
use crate::support::http::post;
use crate::support::nodes::Nodes;
use crate::support::{MAX_WAIT, wait_for};

/// The fault code of a call without parameters from a client of another cluster.
fn fault_for_foreign_client(port: u16, method: &Method) -> Json {
    let headers = ["Content-Type: application/json", "Synod-Cluster: 0123456789abcdef"];
    let response = post(port, &format!("/v1/{}", method.name), "[]", &headers);
    serde_json::from_str::<Json>(&response.body).unwrap()["code"].clone()
}

fn client_methods() -> impl Iterator<Item = &'static Method> {
    METHODS.iter().filter(|method| method.role != Role::Peer)
}

#[test]
fn every_method_refuses_a_client_of_another_cluster() {
    let cluster = Cluster::bootstrap(1, &[1]);
    cluster.put(1, "key", "value");
    cluster.id(&[1]);
    for method in client_methods() {
        assert_eq!(fault_for_foreign_client(cluster.port(1), method), OTHER_CLUSTER.code, "{}", method.name);
    }
}

/// The node has no ID, because its peers have not started yet. Each call waits a second for it.
#[test]
fn a_node_without_an_id_serves_no_cluster_state_to_a_client_that_names_a_cluster() {
    let mut cluster = Cluster::new(3);
    cluster.start(&[1], &THREE, &["--new"]);
    let port = cluster.port(1);
    std::thread::scope(|scope| {
        for method in client_methods().filter(|method| method.behavior.uses != [State::Process]) {
            scope
                .spawn(move || assert_eq!(fault_for_foreign_client(port, method), UNAVAILABLE.code, "{}", method.name));
        }
    });
    let of_process = client_methods().filter(|method| method.behavior.uses == [State::Process]);
    let changes = of_process.filter(|method| !method.lab && method.role != Role::Reader);
    assert_eq!(Vec::from_iter(changes.map(|method| method.name)), ["lab.trace"], "only reads need no ID");
}

/// Parameters with which a method waits for a minute.
fn waiting_parameters(nodes: &Nodes, method: &str) -> Json {
    let minute = 60_000;
    let now = || call(nodes, "kv.put", &json!(["other", 1]))["counter"].clone();
    let take = |name: &str, options: Json| call(nodes, "lock.acquire", &json!([name, "ann", 600_000, 0, options]));
    match method {
        "kv.watch" | "service.watch" => json!(["quiet", now(), minute]),
        "board.strong.watch" => json!([now(), minute]),
        "board.eventual.watch" => json!([0, minute]),
        "election.observe" => json!(["vacant", 0, minute]),
        "decided" => json!(["open", {"read": "linearizable", "wait_ms": minute}]),
        "queue.take" => json!(["empty", "bob", 1000, minute]),
        "lock.acquire" | "election.campaign" => {
            take(method, json!({}));
            json!([method, "bob", 1000, minute, {"request": format!("{method}/1")}])
        }
        "lock.release" | "election.resign" => {
            let [token, _] = [(); 2].map(|()| take(method, json!({"shared": true}))["token"].clone());
            json!([method, "ann", token, {"wait_ms": minute}])
        }
        "lab.gate.wait" => {
            call(nodes, "lab.gate.hold", &json!(["commit", nodes.ports.at(0), 600_000]));
            json!(["commit", nodes.ports.at(0), 1, minute])
        }
        _ => panic!("add parameters for {method}"),
    }
}

/// The client closes only its sending side, so that it can see when the node ends the call.
fn assert_ends_with_its_caller(port: u16, method: &str, parameters: &Json) {
    let (mut stream, body) = (TcpStream::connect(("127.0.0.1", port)).unwrap(), parameters.to_string());
    let head = format!("POST /v1/{method} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n");
    write!(stream, "{head}Content-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    // Shorter than the wait that the call has asked for.
    stream.set_read_timeout(Some(MAX_WAIT.min(std::time::Duration::from_secs(45)))).unwrap();
    let response = std::io::read_to_string(stream).unwrap_or_else(|error| panic!("{parameters} of {method}: {error}"));
    assert!(response.is_empty() || response.starts_with("HTTP/1.1 200"), "{parameters} of {method}: {response}");
}

#[test]
fn every_wait_ends_when_its_caller_leaves() {
    let waiting = || client_methods().filter(|method| matches!(method.behavior.runs, Runs::Waits | Runs::Polls));
    for is_multicall in [false, true] {
        let nodes = Nodes::lab(1);
        for method in waiting().map(|method| method.name) {
            let parameters = waiting_parameters(&nodes, method);
            if is_multicall {
                let calls = json!([[{"methodName": method, "params": parameters}]]);
                assert_ends_with_its_caller(nodes.ports.at(0), "system.multicall", &calls);
            } else {
                assert_ends_with_its_caller(nodes.ports.at(0), method, &parameters);
            }
        }
        wait_for("the queue to lose its taker", || {
            call(&nodes, "lock.list", &json!([])).as_array().unwrap().iter().all(|row| row["name"] != "empty")
        });
    }
}

/// The rows of a result, which is an array, or a struct with one.
fn rows_of(result: &Json) -> &[Json] {
    let members = ["entries", "changes", "lines", "instances"].map(|member| &result[member]);
    members.into_iter().chain([result]).find_map(Json::as_array).unwrap()
}

#[test]
fn no_list_is_cut_without_saying_so() {
    const MANY: usize = 1100;
    let (nodes, text) = (Nodes::lab(1), "x".repeat(60_000));
    call(&nodes, "files.create", &json!(["log"]));
    for _ in 0..40 {
        call(&nodes, "board.strong.post", &json!([text]));
        call(&nodes, "board.eventual.post", &json!([text]));
    }
    fill(&nodes, "kv.put", MANY, |n| json!(["changed", n]));
    fill(&nodes, "service.register", MANY, |n| json!(["web", n.to_string(), n, {"ttl_ms": 3_600_000}]));
    fill(&nodes, "files.create", MANY, |n| json!([format!("file {n}")]));
    fill(&nodes, "files.append", MANY, |n| json!(["log", n.to_string()]));
    fill(&nodes, "queue.put", MANY, |n| json!([format!("queue {n}"), n]));
    fill(&nodes, "queue.put", MANY, |n| json!(["jobs", n]));
    fill(&nodes, "session.open", MANY, |_| json!([3_600_000]));
    fill(&nodes, "lock.acquire", MANY, |n| json!([format!("lock {n}"), "ann", 3_600_000]));
    fill(&nodes, "propose", MANY, |n| json!([n, format!("instance-{n}")]));
    let stored = |method: &str| match method {
        "board.strong.list" | "board.eventual.list" => Some((json!([]), 40)),
        "files.list" | "queue.names" => Some((json!([]), MANY + 1)),
        "files.history" | "session.list" | "lock.list" | "status" => Some((json!([]), MANY)),
        "files.lines" => Some((json!(["log"]), MANY)),
        "kv.history" => Some((json!(["changed"]), MANY)),
        "kv.list" | "decisions" => Some((json!([""]), MANY)),
        "service.list" => Some((json!(["web"]), MANY)),
        "queue.list" => Some((json!(["jobs"]), MANY)),
        _ => None,
    };
    for Method { name, behavior, signatures, .. } in client_methods() {
        let is_list = behavior.result == Extent::Page || behavior.uses == [State::Log] && signatures[0][0] == "array";
        if !is_list || *name == "system.multicall" {
            continue;
        }
        let (parameters, count) = stored(name).unwrap_or_else(|| panic!("add data for {name}"));
        let result = call(&nodes, name, &parameters);
        let rows = rows_of(&result);
        let says_more = result["more"] == true || rows.last().unwrap()["more"] == true;
        let is_page = behavior.result == Extent::Page;
        assert_eq!((rows.len() < count, says_more), (is_page, is_page), "{name}: {} of {count}", rows.len());
    }
    for method in ["board.strong.list", "board.eventual.list"] {
        let newest = call(&nodes, method, &json!([{"newest": true}]));
        assert_eq!(rows_of(&newest).last().unwrap()["more"], true, "{method}");
    }
}
