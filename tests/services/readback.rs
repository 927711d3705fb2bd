//! Every value that a cluster accepts can be read through every interface, and writing it back stores an equal value.
//!
//! The Python client has the same table in `client/python/tests/test_values.py`.

use std::fmt::Write as _;
use std::fs;

use serde::Serialize;
use serde_json::{Value as Json, json};
use synod::api::{
    Decided, EntryRow, Got, KeyAnswer, KeyHistory, Listed, ListedEndpoints, ListedItems, OutcomeAnswer, PostRow,
    Proposed, ReadAnswer, TxnAnswer, Watched, Wrote,
};
use synod::protocol::service::limits::Limits;
use synod::protocol::types::Value as Stored;
use synod::protocol::values::shown;
use synod::xmlrpc::{Value, to_fragment};

use crate::support::exports::records;
use crate::support::http::{get, post};
use crate::support::nodes::{Nodes, address_of, fault};
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

const PAGES: [&str; 9] =
    ["/", "/dashboard", "/board", "/eventual", "/boards", "/keys", "/files", "/locks", "/services"];

fn record<const N: usize>(members: [(&str, Value); N]) -> Value {
    Value::Struct(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

fn arrays(levels: usize, leaf: Value) -> Value {
    (1..levels).fold(leaf, |inner, _| vec![inner].into())
}

fn stored(value: &Value) -> Stored {
    Stored::new(&to_fragment(value).unwrap())
}

/// Values that some encoding could lose, change or refuse.
fn awkward_values() -> Vec<Stored> {
    let date = |text: &str| Value::DateTime(text.parse().unwrap());
    let like_bytes = || record([("base64", "AAEC".into())]);
    let values = [
        arrays(62, 1.into()),
        arrays(64, 1.into()),
        arrays(64, Value::Base64(vec![1])),
        arrays(63, like_bytes()),
        (1..64).fold(date("20261120T09:44:00Z"), |inner, _| record([("value", inner)])),
        Value::from([i64::MIN, -1 << 31, 1 << 31, (1 << 53) + 1, i64::MAX].map(Value::Int).to_vec()),
        Value::from([-0.0, 5.0, 0.1 + 0.2, 5e-324, f64::MAX, 1e16].map(Value::Double).to_vec()),
        1e12.into(),
        "".into(),
        " \t\r\n\r<&]]>\"\\\u{7f}\u{85}\u{9b}\u{2028}\u{feff}😀 ".into(),
        Value::Base64(Vec::new()),
        Value::Base64((0..=255).collect()),
        date("00010101T00:00:00.123456789-00:30"),
        date("20161231T23:59:60+05:45"),
        record([("", record([])), (" \r<", Vec::new().into()), ("faultCode", 1.into())]),
        like_bytes(),
        record([("dateTime.iso8601", "tomorrow".into())]),
        record([("struct", like_bytes())]),
    ];
    values.iter().map(stored).collect()
}

fn cluster(count: u16) -> Nodes {
    let nodes = Nodes::production(count);
    for node in nodes.all() {
        wait_for("a leader", || nodes.client(node).call::<_, Got>("kv.get", &("none",)).is_ok());
    }
    nodes
}

/// An element of a multicall.
#[derive(Serialize)]
struct Call<P> {
    #[serde(rename = "methodName")]
    method: &'static str,
    params: P,
}

/// Calls a method in a multicall, which adds levels to both the call and the result.
#[track_caller]
fn wrapped<T: serde::de::DeserializeOwned>(nodes: &Nodes, method: &'static str, params: impl Serialize) -> T {
    let ((result,),) = nodes.call(0, "system.multicall", &([Call { method, params }],));
    result
}

/// Calls a method once for each of these parameter lists; all calls must succeed.
fn call_each<P: Serialize>(nodes: &Nodes, method: &'static str, params: impl Iterator<Item = P>) {
    let calls: Vec<_> = params.map(|params| Call { method, params }).collect();
    for calls in calls.chunks(250) {
        let _: Vec<(Value,)> = nodes.call(0, "system.multicall", &(calls,));
    }
}

#[track_caller]
fn over_json(nodes: &Nodes, method: &str, params: &Json) -> Json {
    let path = format!("/v1/{method}");
    let response = post(nodes.ports.first(), &path, &params.to_string(), &["Content-Type: application/json"]);
    assert_eq!(response.status, 200, "{method} {params}: {}", response.body);
    serde_json::from_str(&response.body).unwrap()
}

/// The JSON output of a shell command.
#[track_caller]
fn shell(nodes: &Nodes, command: &str) -> Json {
    let ran = Shell::connect(nodes.ports.first()).with(["--output", "json"]).commands([command]);
    serde_json::from_str(ran.assert_exit(0)[0]).unwrap()
}

#[track_caller]
fn export(nodes: &Nodes) -> String {
    let ran = Shell::bare().with(["export", "--connect", &address_of(nodes.ports.first())]).run("");
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    records(&ran.stdout)
}

#[track_caller]
fn import(nodes: &Nodes, lines: &str) {
    let file = nodes.data().join("import.jsonl");
    fs::write(&file, lines).unwrap();
    Shell::bare().with(["import", "--connect", &address_of(nodes.ports.first())]).with([file]).run("").assert_exit(0);
}

#[track_caller]
fn assert_pages_load(nodes: &Nodes) {
    for path in PAGES {
        let response = get(nodes.ports.first(), path, &[]);
        assert_eq!(response.status, 200, "{path}: {}", response.body);
    }
}

#[derive(Serialize)]
struct Put<'a> {
    put: &'a str,
    value: &'a Stored,
}

#[derive(Serialize)]
struct Compare<'a> {
    key: &'a str,
    value: &'a Stored,
}

#[test]
fn awkward_values_survive_every_interface() {
    let (nodes, copy) = (cluster(3), cluster(1));
    for (number, value) in awkward_values().iter().enumerate() {
        let (key, expected) = (&*format!("key{number:02}"), Some(value.clone()));
        let request = |sequence: u32| json!({ "request": format!("{key}/{sequence}") });

        // XML-RPC.
        let first: Wrote = nodes.call(0, "kv.put", &(key, value, request(1)));
        let then = (Put { put: key, value }, json!({ "get": key }));
        let txn: TxnAnswer = wrapped(&nodes, "kv.txn", ([Compare { key, value }], then, [0; 0], request(2)));
        assert_eq!((txn.succeeded, &txn.results[1].value), (true, &expected), "{key}");
        assert!(wrapped::<OutcomeAnswer>(&nodes, "synod.outcome", (format!("{key}/2"),)).applied, "{key}");
        assert_eq!(wrapped::<Got>(&nodes, "kv.get", (key,)).value, expected);
        assert_eq!(&wrapped::<Listed>(&nodes, "kv.list", (key,)).entries[0].value, value);
        assert_eq!(wrapped::<KeyHistory>(&nodes, "kv.history", (key,)).changes[0].value, expected);
        let watched: Watched = wrapped(&nodes, "kv.watch", (key, first.counter, 0, json!({ "prev": true })));
        assert_eq!(watched.events[0].value, expected);
        assert_eq!(watched.events[0].previous.as_ref().unwrap().value, expected);
        let _: Wrote = wrapped(&nodes, "queue.put", (key, value, request(3)));
        assert_eq!(&wrapped::<ListedItems>(&nodes, "queue.list", (key,)).entries[0].value, value);
        let _: Wrote = wrapped(&nodes, "service.register", (key, "id", value, json!({ "ttl_ms": 3_600_000 })));
        assert_eq!(&wrapped::<ListedEndpoints>(&nodes, "service.list", (key,)).entries[0].address, value);

        // Messages between nodes, outside the replicated log.
        assert_eq!(&wrapped::<Proposed>(&nodes, "propose", (value, key)).value, value);
        assert_eq!(&until("the decision", || nodes.call::<Decided>(2, "decided", &(key,)).value), value);
        let _: Value = wrapped(&nodes, "register.write", (key, value));
        assert_eq!(nodes.call::<ReadAnswer>(2, "register.read", &(key,)).value, expected);
        let _: Value = wrapped(&nodes, "index.set", (key, value));
        assert_eq!(nodes.call::<KeyAnswer>(2, "index.get", &(key,)).value, expected);

        // JSON.
        let read = over_json(&nodes, "kv.get", &json!([key]))["value"].take();
        let listed = over_json(&nodes, "system.multicall", &json!([[{ "methodName": "kv.list", "params": [key] }]]));
        assert_eq!(listed[0][0]["entries"][0]["value"], read, "{key}");
        assert_eq!(over_json(&nodes, "service.list", &json!([key]))["entries"][0]["address"], read, "{key}");
        let params = json!([[{ "key": key, "value": read }], [{ "put": key, "value": read }]]);
        assert_eq!(over_json(&nodes, "kv.txn", &params)["succeeded"], true, "{key}: {read}");
        assert_eq!(nodes.call::<Got>(0, "kv.get", &(key,)).value, expected);
    }

    let values = awkward_values();
    let listed = shell(&nodes, "list key");
    let listed: Vec<_> = listed["entries"].as_array().unwrap().iter().map(|entry| entry["value"].clone()).collect();
    assert_eq!(listed, values.iter().map(|value| json!(shown(value))).collect::<Vec<_>>());
    let deepest = ["get key01", "history key01", "queue list key01", "service list key01", "register read key01"];
    for command in deepest {
        let output = shell(&nodes, command).to_string();
        assert!(output.contains(&shown(&values[1])), "{command}: {output}");
    }
    shell(&nodes, "status");
    assert_pages_load(&nodes);

    let exported = export(&nodes);
    for _ in 0..2 {
        import(&copy, &exported);
        let imported: Listed = copy.call(0, "kv.list", &("key",));
        assert!(imported.entries.iter().all(|row| row.version == 1), "an equal value was written again");
        assert_eq!(imported.entries.into_iter().map(|row| row.value).collect::<Vec<_>>(), values);
    }
}

#[test]
fn values_nested_beyond_the_depth_limit_are_refused() {
    let nodes = cluster(1);
    for levels in [65, 80, 81] {
        let (open, close) = ("<array><data><value>".repeat(levels - 1), "</value></data></array>".repeat(levels - 1));
        let value = Stored::new(&format!("{open}<int>1</int>{close}"));
        let refused = fault(nodes.client(0).call::<_, Wrote>("kv.put", &("deep", value)));
        assert_eq!((refused.code, &*refused.string), (-32600, "nesting depth exceeds the limit of 64"), "{levels}");
        let params = format!("[\"deep\", {}1{}]", "[".repeat(levels - 1), "]".repeat(levels - 1));
        let body = post(nodes.ports.first(), "/v1/kv.put", &params, &["Content-Type: application/json"]).body;
        assert!(body.contains("-32600") && body.contains("depth exceeds the limit of 64"), "{levels}: {body}");
    }
    assert!(!nodes.call::<Got>(0, "kv.get", &("deep",)).found);
}

#[test]
fn json_shows_integers_without_a_decimal_point() {
    let nodes = cluster(1);
    let large = json!(1_u64 << 40);
    over_json(&nodes, "kv.set_limits", &json!([{ "bytes": large }]));
    assert_eq!(over_json(&nodes, "kv.limits", &json!([]))["limits"]["bytes"], large);
    over_json(&nodes, "kv.put", &json!(["key", large]));
    for i8 in [true, false] {
        let params = json!(["key", { "i8": i8 }]);
        assert_eq!(over_json(&nodes, "kv.get", &params)["value"], large, "{i8}");
        let calls = json!([[{ "methodName": "kv.get", "params": params }]]);
        assert_eq!(over_json(&nodes, "system.multicall", &calls)[0][0]["value"], large, "{i8}");
    }
}

#[test]
fn full_board_is_shown_exported_and_imported() {
    let (nodes, count) = (cluster(1), Limits::default().posts);
    let mut lines = String::new();
    (1..=count).for_each(|number| writeln!(lines, r#"{{"post":"p{number}"}}"#).unwrap());
    import(&nodes, &lines);
    // The board is full, so the import fails if it overlooks an existing post and tries to add it again.
    import(&nodes, &lines);
    assert!(export(&nodes) == lines, "the export differs from the import");
    assert_eq!(shell(&nodes, "board show")["posts"].as_array().unwrap().len() as u64, count);
    assert_eq!(nodes.call::<Vec<PostRow>>(0, "board.strong.list", &()).len() as u64, count);
    assert_pages_load(&nodes);
    assert!(get(nodes.ports.first(), "/board", &[]).body.contains(&format!("p{count}")));
}

#[test]
fn long_lists_of_locks_files_and_entries_are_shown() {
    let (nodes, limits) = (cluster(1), Limits::default());
    // The longest name, of characters that take five bytes in XML.
    let name = |number: u64| format!("{number:&>width$}", width = limits.name_bytes);
    let length = |command: &str, member: &str| shell(&nodes, command)[member].as_array().unwrap().len() as u64;
    call_each(&nodes, "lock.acquire", (0..limits.locks).map(|number| (name(number), name(number), 3_600_000)));
    assert_eq!(length("locks", "locks"), limits.locks);
    call_each(&nodes, "files.create", (0..limits.files).map(|number| (name(number),)));
    assert_eq!(length("ls", "files"), limits.files);
    // More values in one page than a call may have.
    call_each(&nodes, "board.eventual.post", (0..17_000).map(|_| ("p",)));
    assert_eq!(nodes.call::<Vec<EntryRow>>(0, "board.eventual.list", &()).len(), 17_000);
    assert_eq!(length("board eventual show", "entries"), 17_000);
    assert_eq!(get(nodes.ports.first(), "/locks", &[]).status, 200);
}

#[test]
fn import_accepts_data_that_is_much_longer_in_xml_than_in_json() {
    let (nodes, copy) = (cluster(1), cluster(1));
    let wide = stored(&vec![Value::Int(1); 38_000].into());
    for key in ["a", "b", "c", "d", "e"] {
        let _: Wrote = nodes.call(0, "kv.put", &(key, &wide));
    }
    // Line by line, this file would exceed the limit of a file.
    let _: Wrote = nodes.call(0, "files.create", &("file",));
    for _ in 0..3 {
        let _: Wrote = nodes.call(0, "files.append", &("file", "&\n".repeat(30_000)));
    }
    let exported = export(&nodes);
    for _ in 0..2 {
        import(&copy, &exported);
    }
    assert!(export(&copy) == exported, "the copy differs");
}
