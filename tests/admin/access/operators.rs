//! The audit log, and unauthenticated access to metrics.

use serde_json::Value as Json;
use synod::api::{WriteOptions, Wrote};
use synod::protocol::faults::{FORBIDDEN, NO_MEMBER};
use synod::rpc::access::basic;
use synod::xmlrpc::Value;

use super::{Keys, credentials, is_401, record};
use crate::support::http::get;
use crate::support::nodes::{Nodes, fault};
use crate::support::wait_for;

/// The audit log entries that a node has written so far.
fn audit_log(nodes: &Nodes, node: usize) -> Vec<Json> {
    let log = nodes.read_log(node);
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Json>(line).ok());
    lines.filter(|line| line["target"] == "audit").collect()
}

/// Extracts the members of an audit log entry that are the same in every run.
fn row(line: &Json) -> [String; 5] {
    ["caller", "method", "objects", "outcome", "fault"].map(|name| line[name].to_string().replace(['"', '[', ']'], ""))
}

#[test]
fn the_audit_log_records_admin_actions_and_refusals_without_values() {
    let keys = Keys::make();
    let words = ["add", "ann", "--allow", "kv:app/* read,write", "--file"];
    let ann = basic("ann", credentials(&words, &keys.path("credentials.toml")).success()[0]);
    let nodes = keys.cluster(3, false);
    let (root, alice) = (nodes.client(0), nodes.client_as(0, Some(basic("alice", &keys.alice))));
    let ann = nodes.client_as(0, Some(ann));
    let limit = |keys: i64| record(&[("keys", Value::Int(keys))]);
    wait_for("a leader", || root.call::<_, Wrote>("kv.put", &("prod/x", 1)).is_ok());
    let before = audit_log(&nodes, 0).len();

    root.call::<_, Wrote>("kv.set_limits", &(limit(1000),)).unwrap();
    assert_eq!(fault(root.call::<_, Wrote>("cluster.remove", &(7,))).code, NO_MEMBER.code);
    assert_eq!(fault(alice.call::<_, Wrote>("kv.set_limits", &(limit(1001),))).code, FORBIDDEN.code);
    assert_eq!(fault(ann.call::<_, Wrote>("kv.put", &("prod/x", "hunter2"))).code, FORBIDDEN.code);
    // Permitted client calls and an administrator's reads are not audited.
    ann.call::<_, Wrote>("kv.put", &("app/x", "hunter2", WriteOptions::default())).unwrap();
    root.call::<_, Value>("lab.trace", &(0, 0)).unwrap();
    let no_member = NO_MEMBER.code.to_string();
    let expected = [
        ["root", "kv.set_limits", "null", "done", "null"],
        ["root", "cluster.remove", "node:7", "failed", &no_member],
        ["alice", "kv.set_limits", "null", "refused", "115"],
        ["ann", "kv.put", "kv:prod/x", "refused", "115"],
    ];
    wait_for("four lines", || audit_log(&nodes, 0).len() >= before + 4);
    let lines = audit_log(&nodes, 0).split_off(before);
    assert_eq!(lines.iter().map(row).collect::<Vec<_>>(), expected);
    assert!(lines.iter().all(|line| line["address"] == "127.0.0.1" && line["at"].is_string()), "{lines:?}");
    assert!(!nodes.read_log(0).contains("hunter2"));

    // Unauthenticated clients cannot flood the audit log or displace administrative actions.
    const CALLS: usize = 200;
    const ACTS: usize = 20;
    let anonymous = nodes.client_as(0, None);
    for call in 0..CALLS {
        is_401(anonymous.call::<_, Value>("kv.put", &("prod/x", 1)));
        if call % (CALLS / ACTS) == 0 {
            root.call::<_, Wrote>("kv.set_limits", &(limit(1000),)).unwrap();
        }
    }
    let acts = || audit_log(&nodes, 0).iter().filter(|line| line["outcome"] == "done").count();
    wait_for("all acts", || acts() == ACTS + 1);
    let lines = audit_log(&nodes, 0);
    let rejected: Vec<_> = lines.iter().filter(|line| line["caller"].is_null()).collect();
    let unlogged: u64 = rejected.iter().filter_map(|line| line["unlogged"].as_u64()).sum();
    assert!(!rejected.is_empty() && rejected.len() < CALLS, "{} lines", rejected.len());
    assert!(rejected.len() as u64 + unlogged <= CALLS as u64 + 1, "{unlogged} without a line");
}

#[test]
fn metrics_are_public_only_with_open_metrics() {
    let keys = Keys::make();
    let open = [keys.args(), vec!["--open-metrics".into()]].concat();
    for (args, status) in [(keys.args(), 401), (open, 200)] {
        let nodes = Nodes::with_args(1, false, &args, keys.as_root());
        let port = nodes.ports.at(0);
        let metrics = get(port, "/metrics", &[]);
        assert_eq!(metrics.status, status);
        assert_eq!(metrics.body.contains("synod_server_id"), status == 200);
        for path in ["/", "/board", "/metrics/", "/live"] {
            assert_eq!(get(port, path, &[]).status, 401, "{path}");
        }
    }
}
