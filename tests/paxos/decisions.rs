//! Paxos instances on production nodes. This file tests listing them, over RPC and from the shell.

mod distance;
mod journal;
mod links;
mod reads;
mod resources;
mod retirement;

use serde_json::{Value as Json, json};
use synod::api::{DecisionOptions, ListedDecisions, Proposed};

use crate::support::nodes::{Nodes, retry_unavailable};
use crate::support::shell::Shell;
use crate::support::wait_for;

fn decide(nodes: &Nodes, instance: &str, value: &str) -> Proposed {
    retry_unavailable(|| nodes.client(0).call("propose", &(value, instance))).unwrap()
}

fn decide_many(nodes: &Nodes, prefix: &str, count: u32) {
    let call =
        |at| json!({ "methodName": "propose", "params": [at, format!("{prefix}{at}"), { "deadline_ms": 60_000 }] });
    let results: Vec<Json> = nodes.call(0, "system.multicall", &((0..count).map(call).collect::<Json>(),));
    assert_eq!(results.iter().find(|result| !result.is_array()), None);
}

/// Calls a method that goes through the log, once there is a leader.
fn write(nodes: &Nodes, method: &str, params: &impl serde::Serialize) {
    retry_unavailable(|| nodes.client(0).call::<_, Json>(method, params)).unwrap();
}

fn wait_for_decisions(nodes: &Nodes, node: usize, count: u64) {
    wait_for("the number of decisions", || nodes.status(node).counters["decided"] == count);
}

/// The names in a page, and whether more follow.
fn page(nodes: &Nodes, node: usize, prefix: &str, after: Option<&str>, limit: Option<u32>) -> (String, bool) {
    let options = DecisionOptions { after: after.map(str::to_owned), limit, ..DecisionOptions::default() };
    let ListedDecisions { entries, more } = nodes.call(node, "decisions", &(prefix, options));
    (entries.iter().map(|row| row.instance.as_str()).collect::<Vec<_>>().join(" "), more)
}

#[test]
fn decisions_are_listed_by_prefix_and_page() {
    let nodes = Nodes::production(3);
    let proposed = ["b/2", "c", "b/", "a", "b/1"].map(|instance| decide(&nodes, instance, "x"));
    wait_for("all decisions on another node", || page(&nodes, 1, "", None, None).0 == "a b/ b/1 b/2 c");
    for (prefix, after, limit, names, more) in [
        ("b/", None, None, "b/ b/1 b/2", false),
        ("b/", None, Some(2), "b/ b/1", true),
        ("b/", None, Some(3), "b/ b/1 b/2", false),
        ("b/", Some("b/"), None, "b/1 b/2", false),
        ("b/", Some("b/10"), None, "b/2", false),
        ("b/", Some(""), Some(1), "b/", true),
        ("b/", Some("b0"), None, "", false),
        ("d", None, None, "", false),
    ] {
        assert_eq!(page(&nodes, 1, prefix, after, limit), (names.to_owned(), more), "{prefix} {after:?} {limit:?}");
    }
    let ListedDecisions { entries, .. } = nodes.call(0, "decisions", &("c",));
    assert_eq!((&entries[0].value, entries[0].ballot), (&proposed[1].value, proposed[1].ballot));

    let ran = Shell::connect(nodes.ports.at(0)).commands(["decisions b/ limit 2", "decisions d"]);
    let lines = ran.success();
    assert!(lines.contains(&"There are more; continue with: after b/1"), "{lines:?}");
    assert!(lines.last().unwrap().ends_with("has learned no matching decisions."), "{lines:?}");
    assert!(!ran.stdout.contains("b/2"), "{lines:?}");
}

#[test]
fn pages_are_bounded_in_bytes_and_the_shell_joins_them() {
    let nodes = Nodes::production(1);
    let value = "x".repeat(900_000);
    for instance in ["a", "b", "c"] {
        decide(&nodes, instance, &value);
    }
    assert_eq!(page(&nodes, 0, "", None, None), ("a b".to_owned(), true));
    let ran = Shell::connect(nodes.ports.at(0)).with(["--output", "json"]).commands(["decisions"]);
    let printed: Json = serde_json::from_str(ran.success()[0]).unwrap();
    let names: Vec<&Json> = printed["entries"].as_array().unwrap().iter().map(|row| &row["instance"]).collect();
    assert_eq!((json!(names), &printed["more"]), (json!(["a", "b", "c"]), &json!(false)));
}
