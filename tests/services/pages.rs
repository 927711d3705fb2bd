//! All pages of a list come from one revision, or the list fails.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::de::IgnoredAny;
use serde_json::{Value as Json, json};
use synod::api::{Listed, ListedItems, Wrote};
use synod::protocol::faults::{BAD_OPTION, FORGOTTEN};
use synod::rpc::client::{Calling, Client};

use crate::support::exports::records;
use crate::support::nodes::{Nodes, TIMEOUT, address_of, fault};
use crate::support::ports::Ports;
use crate::support::proxy::{Forward, Proxy};
use crate::support::shell::Shell;

/// More rows than one page has.
const ROWS: usize = 1100;

pub(super) fn single_node() -> Nodes {
    Nodes::with_args(1, false, &[], Calling::plain(TIMEOUT))
}

/// Makes one call of `method` per row, with the parameters that `params` returns for its number.
pub(super) fn fill(nodes: &Nodes, method: &str, params: impl Fn(usize) -> Json) {
    let numbers: Vec<usize> = (0..ROWS).collect();
    for chunk in numbers.chunks(500) {
        let calls: Vec<Json> = chunk.iter().map(|row| json!({"methodName": method, "params": params(*row)})).collect();
        let _: Vec<(IgnoredAny,)> = nodes.call(0, "system.multicall", &(calls,));
    }
}

/// A proxy that also gives its own address as the node's, so that the shell does not go past it.
pub(super) fn only_route(
    nodes: &Nodes,
    respond: impl Fn(&str, Forward<'_>) -> Option<String> + Send + Sync + 'static,
) -> Proxy {
    // All leased ports have five digits, so the responses keep their length.
    let port = Ports::take(1);
    let (node, own) = (address_of(nodes.ports.first()), address_of(port.first()));
    let listener = TcpListener::bind(&own).unwrap();
    Proxy::on(listener, None, node.clone(), move |request, forward| {
        Some(respond(request, forward)?.replace(&node, &own))
    })
}

/// A proxy that runs `change` just before it forwards the first request for a later page.
fn changing_between_pages(nodes: &Nodes, change: impl Fn(&Client) + Send + Sync + 'static) -> Proxy {
    let (client, has_changed) = (nodes.client(0).clone(), AtomicBool::new(false));
    only_route(nodes, move |request, forward| {
        if request.contains("<name>after</name>") && !has_changed.swap(true, Ordering::Relaxed) {
            change(&client);
        }
        forward()
    })
}

#[track_caller]
fn write(client: &Client, method: &str, params: Json) {
    let _: IgnoredAny = client.call(method, &params).unwrap();
}

fn rename_z_to_a(client: &Client) {
    write(client, "kv.txn", json!([[], [{"delete": "z"}, {"put": "a", "value": "moved"}]]));
}

#[track_caller]
fn shell_json(proxy: &Proxy, command: &str) -> Json {
    let ran = Shell::bare().with(["--connect", &proxy.address, "--output", "json"]).commands([command]);
    serde_json::from_str(ran.assert_exit(0)[0]).unwrap()
}

#[test]
fn an_export_has_one_revision_of_keys_files_queues_and_posts() {
    let nodes = single_node();
    // The export must not depend on the key history.
    write(nodes.client(0), "kv.set_limits", json!([{"history_bytes": 0}]));
    fill(&nodes, "kv.put", |row| json!([format!("k{row}"), row]));
    write(nodes.client(0), "kv.put", json!(["z", "moved", {"ttl_ms": 3_600_000}]));
    write(nodes.client(0), "files.create", json!(["file"]));
    write(nodes.client(0), "queue.put", json!(["jobs", "before"]));
    let proxy = changing_between_pages(&nodes, |client| {
        rename_z_to_a(client);
        write(client, "files.append", json!(["file", "later"]));
        write(client, "queue.put", json!(["jobs", "later"]));
        write(client, "board.strong.post", json!(["later"]));
    });

    let ran = Shell::bare().with(["export", "--connect", &proxy.address]).run("");
    ran.assert_exit(0);
    let exported = records(&ran.stdout);
    assert_eq!(exported.lines().count(), ROWS + 3);
    assert!(exported.contains(r#"{"key":"z","ttl_ms":"#) && !exported.contains("later"));
    assert_eq!(nodes.call::<Listed>(0, "kv.list", &("a",)).entries.len(), 1, "the key was renamed meanwhile");
}

#[test]
fn the_shell_lists_keys_of_one_revision() {
    for command in ["list", "list --delimiter /"] {
        let nodes = single_node();
        write(nodes.client(0), "kv.set_limits", json!([{"history_bytes": 0}]));
        fill(&nodes, "kv.put", |row| json!([format!("k{row}"), row]));
        write(nodes.client(0), "kv.put", json!(["z", "moved"]));
        let listed = shell_json(&changing_between_pages(&nodes, rename_z_to_a), command);
        assert_eq!(listed["entries"][ROWS]["key"], "z", "{command}");
        assert_eq!(nodes.call::<Listed>(0, "kv.list", &("a",)).entries.len(), 1, "the key was renamed meanwhile");
    }
}

#[test]
fn the_shell_lists_items_posts_sessions_and_instances_of_one_revision() {
    type Params = fn(usize) -> Json;
    let lists: [(&str, &str, &str, Params); 4] = [
        ("queue list jobs", "items", "queue.put", |row| json!(["jobs", row])),
        ("board show", "posts", "board.strong.post", |row| json!([row.to_string()])),
        ("session show", "sessions", "session.open", |_| json!([3_600_000])),
        (
            "service list web",
            "instances",
            "service.register",
            |row| json!(["web", format!("{row:04}"), row, {"ttl_ms": 3_600_000}]),
        ),
    ];
    let nodes = single_node();
    for (command, member, method, params) in lists {
        fill(&nodes, method, params);
        let proxy = changing_between_pages(&nodes, move |client| write(client, method, params(ROWS)));
        let count = || shell_json(&proxy, command)[member].as_array().unwrap().len();
        assert_eq!([count(), count()], [ROWS, ROWS + 1], "{command}");
    }
}

#[test]
fn the_rust_client_lists_posts_of_one_revision() {
    let nodes = single_node();
    fill(&nodes, "board.strong.post", |row| json!([row.to_string()]));
    let proxy = changing_between_pages(&nodes, |client| write(client, "board.strong.post", json!(["later"])));
    let client = synod::client::Client::connect([&proxy.address]).unwrap();
    let count = || client.posts().unwrap().len();
    assert_eq!([count(), count()], [ROWS, ROWS + 1]);
}

#[test]
fn a_later_page_fails_if_the_node_has_lost_its_revision() {
    let mut nodes = single_node();
    (0..2).for_each(|job| write(nodes.client(0), "queue.put", json!(["jobs", job])));
    let first: ListedItems = nodes.call(0, "queue.list", &("jobs", json!({"limit": 1})));
    let at = json!({"at": first.revision.unwrap()});
    let _: Wrote = nodes.call(0, "queue.put", &("jobs", 2));
    assert_eq!(nodes.call::<ListedItems>(0, "queue.list", &("jobs", &at)).entries.len(), 2);

    nodes.kill(0);
    nodes.start(0);
    let code = |method: &str, params: Json| fault(nodes.client(0).call::<_, IgnoredAny>(method, &params)).code;
    assert_eq!(code("queue.list", json!(["jobs", at])), FORGOTTEN.code);
    assert_eq!(code("kv.list", json!(["", {"at": at["at"], "snapshot": true}])), FORGOTTEN.code);
    assert_eq!(code("lock.list", json!([at])), BAD_OPTION.code);
}
