//! Data directories that are deleted or replaced while their nodes run.

use std::fs;

use serde_json::{Value as Json, json};
use synod::protocol::faults::UNAVAILABLE;

use super::{back_up, restored};
use crate::support::nodes::{Nodes, fault, is_ready, retry_unavailable};
use crate::support::{until, wait_for};

fn call(nodes: &Nodes, method: &str, params: &Json) -> Json {
    retry_unavailable(|| nodes.client(0).call(method, params)).unwrap()
}

#[track_caller]
fn assert_alarm(nodes: &Nodes, node: usize) {
    wait_for("the problem", || nodes.status(node).problems.iter().any(|problem| problem.name == "database_missing"));
    wait_for("the log line", || nodes.read_log(node).contains("deleted, moved or replaced"));
    assert!(!is_ready(nodes.ports.at(node)));
    assert!(nodes.client(node).get("/livez").is_ok(), "a restart would destroy the data");
    assert!(nodes.client(node).get("/metrics").unwrap().contains("\nsynod_problems 1\n"));
    for method in ["kv.put", "propose", "register.write", "flood.set"] {
        let fault = fault(nodes.client(node).call::<_, Json>(method, &("a", "b")));
        assert!(fault.code == UNAVAILABLE.code && fault.string.contains("database_missing"), "{method}: {fault}");
    }
}

#[test]
fn deleted_nodes_acknowledge_nothing_and_can_be_backed_up() {
    let mut nodes = Nodes::production(3);
    let (file, large) = (nodes.data().join("backup"), "x".repeat(200_000));
    let delete = |node| {
        until("the deletion", || fs::remove_dir_all(nodes.data_of(node)).ok());
        assert_alarm(&nodes, node);
    };
    call(&nodes, "kv.put", &json!(["early", 1]));
    call(&nodes, "propose", &json!(["blue", "early"]));
    nodes.wait_learned("early", "blue");
    wait_for("the cluster ID", || nodes.status(1).cluster_id.is_some());
    // The backups connect to this node, which misses all later writes.
    delete(1);
    ["a", "b", "c"].into_iter().for_each(|key| _ = call(&nodes, "kv.put", &json!([key, large])));
    call(&nodes, "propose", &json!(["red", "late"]));
    call(&nodes, "register.write", &json!(["r", 7]));
    assert!(!back_up(&nodes, &file).may_be_stale);

    delete(2);
    assert!(nodes.try_propose(0, 1, "without votes", 300).is_err());
    delete(0);
    assert!(back_up(&nodes, &file).may_be_stale);
    let new = restored(&file);
    assert_eq!(call(&new, "kv.get", &json!(["c"]))["value"], large);
    assert_eq!(call(&new, "propose", &json!(["other", "late"]))["value"], "red");
    assert_eq!(call(&new, "register.read", &json!(["r"]))["value"], 7);

    [0, 2].into_iter().for_each(|node| nodes.kill(node));
    back_up(&nodes, &file);
    assert_eq!(call(&restored(&file), "propose", &json!(["other", "early"]))["value"], "blue");
}

#[test]
fn a_replaced_database_or_wal_is_noticed() {
    let mut nodes = Nodes::production(1);
    for name in ["node.db", "node.db-wal"] {
        call(&nodes, "kv.put", &json!([name, 1]));
        // A hard link keeps the original, so that the node can start with it again.
        let [file, copy, original] = [name, "copy", "original"].map(|name| nodes.data_of(0).join(name));
        fs::hard_link(&file, &original).unwrap();
        fs::copy(&file, &copy).unwrap();
        fs::rename(&copy, &file).unwrap();
        assert_alarm(&nodes, 0);
        fs::rename(&original, &file).unwrap();
        nodes.process(0).signal("TERM");
        nodes.wait_exit(0);
        nodes.start(0);
        assert_eq!(call(&nodes, "kv.get", &json!([name]))["value"], 1);
    }
}
