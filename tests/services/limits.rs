//! The cluster-wide limits of keys, values and Paxos instances, on real nodes, by calls and from the shell.

use synod::api::{KvLimitsChange, LimitsAnswer, LimitsChange, Proposed, Wrote};
use synod::protocol::faults::FULL;

use crate::support::http::get;
use crate::support::nodes::{Nodes, fault, retry_unavailable};
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

/// Sets the key limit, once there is a leader.
#[track_caller]
fn set_limit(nodes: &Nodes, keys: u64) {
    let change = KvLimitsChange { keys: Some(keys), ..KvLimitsChange::default() };
    until("a leader", || nodes.client(0).call::<_, Wrote>("kv.set_limits", &(&change,)).ok());
}

#[track_caller]
fn put(nodes: &Nodes, node: usize, key: u64) {
    let _: Wrote = nodes.call(node, "kv.put", &(format!("key {key}"), 5));
}

#[test]
fn all_nodes_refuse_the_same_writes_also_after_a_restart() {
    let mut nodes = Nodes::production(3);
    set_limit(&nodes, 10);
    (0..10).for_each(|key| put(&nodes, key as usize % 3, key));
    for node in nodes.all() {
        let full = fault(nodes.client(node).call::<_, Wrote>("kv.put", &("one more", 5)));
        assert!(full.code == FULL.code && full.string.contains("limit of 10 keys"), "{full}");
        assert!(full.string.contains("kv.set_limits({keys: ...})"), "{full}");
        // An overwrite needs no new key, and succeeds.
        put(&nodes, node, 9);
    }

    nodes.kill_all();
    nodes.start_stopped_nodes();
    let refusal = fault(retry_unavailable(|| nodes.client(1).call::<_, Wrote>("kv.put", &("one more", 5))));
    assert_eq!(refusal.code, FULL.code, "{refusal}");
    let LimitsAnswer { limits, used, .. } = nodes.call(2, "kv.limits", &());
    assert_eq!((limits.keys, used.keys), (10, 10));
    assert_eq!(used.bytes, 10 * ("key 0".len() + "<int>5</int>".len()) as u64);

    for node in nodes.all() {
        wait_for("all keys", || nodes.status(node).log.is_some_and(|log| log.kv.used == used));
        let metrics = get(nodes.ports.at(node), "/metrics", &[]).body;
        for line in [
            "synod_kv_keys 10\n".to_owned(),
            "synod_kv_keys_limit 10\n".to_owned(),
            format!("synod_kv_bytes {}\n", used.bytes),
        ] {
            assert!(metrics.contains(&line), "{line}: {metrics}");
        }
        let page = get(nodes.ports.at(node), "/", &["Accept: text/html"]).body;
        assert!(page.contains("keys and values use 10 of 10 keys;"), "{page}");
    }
    let shell = |commands: &[&str]| Shell::connect(nodes.ports.at(0)).commands(commands);
    let alarm = "Nearly full: keys and values use 10 of 10 keys;";
    for command in ["status", "limits"] {
        let ran = shell(&[command]);
        assert!(ran.success().iter().any(|line| line.starts_with(alarm)), "{}", ran.stdout);
    }
    let ran = shell(&["limits keys 20", "put more 5", "limits", "status"]);
    assert!(ran.success()[0].starts_with("The limit is set on all nodes (revision "), "{}", ran.stdout);
    assert!(!ran.stdout.contains("Nearly full"), "{}", ran.stdout);
}

#[test]
fn a_node_warns_of_a_limit_once_until_usage_drops() {
    let nodes = Nodes::production(1);
    set_limit(&nodes, 10);
    let warnings = || nodes.read_log(0).lines().filter(|line| line.contains("keys and values use")).count();
    (0..7).for_each(|key| put(&nodes, 0, key));
    assert_eq!(warnings(), 0);
    (7..10).for_each(|key| put(&nodes, 0, key));
    wait_for("a warning", || warnings() > 0);
    for key in 7..10 {
        let _: Wrote = nodes.call(0, "kv.delete", &(format!("key {key}"),));
    }
    put(&nodes, 0, 7);
    wait_for("another warning", || warnings() > 1);
    assert_eq!(warnings(), 2, "{}", nodes.read_log(0));
}

#[test]
fn instance_limit_applies_on_all_nodes_and_survives_a_restart() {
    let mut nodes = Nodes::production(3);
    let change = LimitsChange { instances: Some(2), keys: Some(9), history_ms: Some(1234), ..LimitsChange::default() };
    until("a leader", || nodes.client(0).call::<_, Wrote>("kv.set_limits", &(&change,)).ok());
    let LimitsAnswer { limits, history, instance_limit, .. } = nodes.call(1, "kv.limits", &());
    assert_eq!((instance_limit, limits.keys, history.unwrap().history_ms), (Some(2), 9, 1234));
    let propose =
        |nodes: &Nodes, node, instance: &str| nodes.client(node).call::<_, Proposed>("propose", &(5, instance));
    let await_usage = |nodes: &Nodes, used, limit| {
        for node in nodes.all() {
            let usage = || nodes.status(node).instance_usage().map(|usage| (usage.used, usage.limit));
            wait_for("the count and the limit", || usage() == Some((used, limit)));
        }
    };
    let assert_full = |nodes: &Nodes| {
        await_usage(nodes, 2, 2);
        for node in nodes.all() {
            retry_unavailable(|| propose(nodes, node, "a")).unwrap();
            let full = fault(propose(nodes, node, "c"));
            assert!(full.code == FULL.code && full.string.contains("kv.set_limits({instances: ...})"), "{full}");
        }
    };
    for instance in ["a", "b"] {
        retry_unavailable(|| propose(&nodes, 0, instance)).unwrap();
    }
    assert_full(&nodes);
    nodes.kill_all();
    nodes.start_stopped_nodes();
    assert_full(&nodes);

    let port = nodes.ports.at(0);
    assert!(get(port, "/metrics", &[]).body.contains("synod_paxos_instances_limit 2\n"));
    let alarm = "2 of 2 Paxos instances are in use;";
    assert!(get(port, "/", &["Accept: text/html"]).body.contains(alarm));
    for command in ["status", "limits"] {
        let ran = Shell::connect(port).commands([command]);
        assert!(ran.stdout.contains(alarm), "{}", ran.stdout);
    }
    let ran = Shell::connect(port).commands(["limits instances 10", "limits"]);
    assert!(ran.success().contains(&"Paxos instances: 2 of 10."), "{}", ran.stdout);
    await_usage(&nodes, 2, 10);
    retry_unavailable(|| propose(&nodes, 2, "c")).unwrap();
}
