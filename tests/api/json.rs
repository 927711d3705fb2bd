//! The JSON API: results, problem details, and the OpenAPI document.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{BAD_OPTION, COMPARE};
use synod::protocol::method::Role;
use synod::rpc::client::CallError;
use synod::rpc::methods::{METHODS, Method};
use synod::xmlrpc::{self, Value};

use crate::admin::access::roles::arguments;
use crate::support::http::{Response, exchange, get, post};
use crate::support::nodes::Nodes;
use crate::support::until;

const MEDIA: &str = "Content-Type: application/json";

/// Posts `body` to a method's `/v1` path.
fn call(port: u16, method: &str, body: &str) -> Response {
    post(port, &format!("/v1/{method}"), body, &[MEDIA])
}

/// The result of a call that must succeed.
#[track_caller]
fn result(port: u16, method: &str, parameters: &Json) -> Json {
    let response = call(port, method, &parameters.to_string());
    assert_eq!((response.status, response.header("Content-Type")), (200, Some("application/json")), "{response:?}");
    serde_json::from_str(&response.body).unwrap()
}

/// Returns the fault code of a response, and asserts that its problem details are complete.
#[track_caller]
fn problem(response: &Response) -> i64 {
    assert_eq!(response.header("Content-Type"), Some("application/problem+json"), "{response:?}");
    let details: Json = serde_json::from_str(&response.body).unwrap();
    assert_eq!(details["status"], response.status, "{details}");
    assert!(
        details["type"].is_string() && details["title"].is_string() && details["definite"].is_boolean(),
        "{details}"
    );
    assert!(details["detail"].as_str().is_some_and(|detail| !detail.is_empty()), "{details}");
    details["code"].as_i64().unwrap()
}

fn as_json(value: &Value) -> Json {
    serde_json::from_slice(&xmlrpc::to_json(value)).unwrap()
}

/// The result of a call, or its fault code.
type ResultOrCode = Result<Json, i64>;

fn over_xml(nodes: &Nodes, method: &str, arguments: &[Value]) -> ResultOrCode {
    match nodes.client(0).call::<_, Value>(method, &arguments) {
        Ok(value) => Ok(as_json(&value)),
        Err(CallError::Fault(fault)) => Err(fault.code.into()),
        Err(error) => panic!("{method}: {error}"),
    }
}

fn over_json(port: u16, method: &str, arguments: &Json) -> ResultOrCode {
    let response = call(port, method, &arguments.to_string());
    if response.status == 200 { Ok(serde_json::from_str(&response.body).unwrap()) } else { Err(problem(&response)) }
}

/// The member names and types of a result, without the values, which vary between calls.
fn form(value: &Json) -> String {
    match value {
        Json::Null => "null".to_owned(),
        Json::Bool(_) => "boolean".to_owned(),
        Json::Number(_) => "number".to_owned(),
        Json::String(_) => "string".to_owned(),
        Json::Array(items) => format!("[{}]", items.first().map(form).unwrap_or_default()),
        Json::Object(members) => {
            let members: Vec<String> = members.iter().map(|(name, value)| format!("{name}: {}", form(value))).collect();
            format!("{{{}}}", members.join(", "))
        }
    }
}

/// The arguments keyed by parameter name; `None` if some have no name.
fn by_name(method: &Method, arguments: &[Value]) -> Option<Json> {
    let names: Vec<&str> = method.parameters.iter().flat_map(|parameter| parameter.names()).collect();
    let pairs = names.iter().zip(arguments).map(|(name, value)| ((*name).to_owned(), as_json(value)));
    (arguments.len() <= names.len()).then(|| Json::Object(pairs.collect()))
}

/// Asserts that the schema describes each member of a result. The paths of objects whose schema has no fixed members
/// are collected in `open`.
fn check_described(result: &Json, schema: &Json, at: &str, open: &mut BTreeSet<String>) {
    match result {
        Json::Object(members) if schema["properties"].is_object() => {
            for (name, member) in members {
                let schema = schema["properties"].get(name);
                let schema = schema.unwrap_or_else(|| panic!("{at} has {name}, which is not described"));
                check_described(member, schema, &format!("{at}.{name}"), open);
            }
        }
        Json::Object(members) if !members.is_empty() => _ = open.insert(at.to_owned()),
        Json::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                let schema = schema["prefixItems"].get(index).unwrap_or_else(|| &schema["items"]);
                check_described(item, schema, &format!("{at}[]"), open);
            }
        }
        _ => {}
    }
}

#[test]
fn each_method_returns_the_same_over_json_and_xml() {
    let nodes = Nodes::lab(3);
    let port = nodes.ports.at(0);
    let document: Json = serde_json::from_str(&get(port, "/v1/openapi.json", &[]).body).unwrap();
    let mut open = BTreeSet::new();
    until("a leader", || nodes.client(0).call::<_, Value>("kv.put", &("a leader", 1)).ok());
    let is_restart = |method: &&Method| method.name == "restart";
    for method in METHODS.iter().filter(|method| !is_restart(method)).chain(METHODS.iter().filter(is_restart)) {
        let arguments = arguments(method.name, port);
        let listed = as_json(&Value::Array(arguments.clone()));
        // Some calls affect the next one, as the creation of a file does.
        let before = over_xml(&nodes, method.name, &arguments);
        let mut found = vec![over_json(port, method.name, &listed)];
        found.extend(by_name(method, &arguments).map(|named| over_json(port, method.name, &named)));
        let after = over_xml(&nodes, method.name, &arguments);
        for found in found {
            let name = method.name;
            let fits = |known: &ResultOrCode| found.as_ref().map(form) == known.as_ref().map(form);
            assert!(fits(&before) || fits(&after), "{name}: {found:?}, but over XML {before:?} and {after:?}");
            let is_constant = ["system.", "validator1.", "synod."].iter().any(|family| name.starts_with(family));
            assert!(!is_constant || found == before, "{name}: {found:?}, but over XML {before:?}");
            let answers = &document["paths"][format!("/v1/{name}")]["post"]["responses"]["200"];
            if let (Ok(result), true) = (&found, method.role != Role::Peer) {
                check_described(result, &answers["content"]["application/json"]["schema"], name, &mut open);
            }
        }
    }
    // These objects are maps, whose keys depend on the cluster, its capabilities, or the call.
    let maps = [
        "board.eventual.status.versions",
        "cluster.backup.rows",
        "cluster.backup_leaderless.rows",
        "cluster.backup_stale.rows",
        "cluster.unreplicated.rows",
        "lab.state.now.last_used.names",
        "status.clock.vector",
        "status.counters",
        "status.formats",
        "system.getCapabilities",
        "validator1.countTheEntities",
        "validator1.manyTypesTest[]",
        "validator1.simpleStructReturnTest",
    ];
    assert_eq!(open, maps.map(str::to_owned).into());
}

#[test]
fn json_values_keep_their_types_and_a_watch_waits_for_a_change() {
    let nodes = Nodes::production(3);
    let port = nodes.ports.at(1);
    until("a leader", || (call(port, "kv.put", r#"["a", 1]"#).status == 200).then_some(()));
    let value =
        json!([1, -0.5, "é", true, { "base64": "AP8=" }, { "dateTime.iso8601": "19980717T14:08:55" }, { "a": [] }]);
    result(port, "kv.put", &json!({ "key": "b", "value": value, "options": { "deadline_ms": 9000 } }));
    assert_eq!(result(port, "kv.get", &json!(["b"]))["value"], value);
    let kept: BTreeMap<String, Value> = nodes.call(2, "kv.get", &("b",));
    let Value::Array(items) = &kept["value"] else { panic!("{kept:?}") };
    assert!(items[4] == Value::Base64(vec![0, 255]) && matches!(items[5], Value::DateTime(_)), "{items:?}");
    // A large response is encoded by another thread.
    let long = "<&>".repeat(10_000);
    result(port, "kv.put", &json!(["long", long]));
    assert_eq!(result(port, "kv.get", &json!(["long"]))["value"], long.as_str());

    let counter = result(port, "kv.watch", &json!(["w", 0, 0]))["next"].clone();
    let watched = thread::spawn(move || result(port, "kv.watch", &json!(["w", counter, 60_000])));
    // If the watch starts after this write, it gets the event from the key history.
    result(port, "kv.put", &json!(["w1", "now"]));
    assert_eq!(watched.join().unwrap()["events"][0]["key"], "w1");

    let calls = json!([[
        { "methodName": "kv.get", "params": ["a"] },
        { "methodName": "kv.cas", "params": ["a", 77, "x"] },
    ]]);
    let both = result(port, "system.multicall", &calls);
    assert_eq!((&both[0][0]["value"], &both[1]["faultCode"]), (&json!(1), &json!(COMPARE.code)));
}

#[test]
fn invalid_requests_get_problem_details_with_the_cause() {
    let nodes = Nodes::production(1);
    let port = nodes.ports.at(0);
    let deep = "[".repeat(1 << 20);
    for (method, body, status, code, why) in [
        ("status", "[", 400, -32700, "invalid JSON"),
        ("status", &*deep, 400, -32600, "depth exceeds the limit of 64"),
        ("status", r#""x""#, 400, -32600, "an array of positional parameters"),
        ("kv.get", r#"{"key": "a", "key": "b"}"#, 400, -32600, "duplicate member 'key'"),
        ("kv.get", r#"["a\u0000"]"#, 400, -32600, "U+0000"),
        ("kv.put", r#"["a", 123456789012345678901]"#, 400, -32600, "does not fit in 64 bits"),
        ("kv.put", r#"["a", null]"#, 400, -32602, "nil"),
        ("kv.put", r#"{"key": "a"}"#, 400, -32602, "missing parameter 'value': kv.put(key, value [, options])"),
        ("kv.get", r#"{"key": "a", "name": "b"}"#, 400, -32602, "unknown parameter 'name'"),
        ("kv.get", r#"["a", {"deadline": 5}]"#, 400, -32602, "deadline"),
        ("kv.get", r#"["a", {"deadline_ms": 99999}]"#, 400, i64::from(BAD_OPTION.code), "60000"),
        ("no.method", "[]", 404, -32601, "system.listMethods"),
        ("restart", "", 403, 110, "needs a lab node"),
    ] {
        let response = call(port, method, body);
        assert_eq!((response.status, problem(&response)), (status, code), "{response:?}");
        assert!(response.body.contains(why), "{response:?}");
        assert!(response.body.contains(r#""definite":true"#), "{response:?}");
    }
    // Requests that a cross-origin page can send without a preflight.
    for media in ["Content-Type: text/plain", "Content-Type: application/x-www-form-urlencoded"] {
        let response = post(port, "/v1/status", "[]", &[media]);
        assert_eq!((response.status, problem(&response)), (415, -32600));
    }
    // A call without parameters needs no body, and so no length or media type.
    let head = |rest: &str| format!("POST /v1/status HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n{rest}\r\n");
    assert_eq!(exchange(port, &head("")).status, 200);
    assert_eq!(exchange(port, &head("Origin: http://evil.example\r\n")).status, 403);
    assert_eq!(exchange(port, &(head("Content-Length: 2\r\n") + "[]")).status, 415);
    // These are rejected before the node reads the body.
    for (headers, status) in [
        (&["Origin: http://evil.example"][..], 403),
        (&["Host: evil.example"], 403),
        (&["Transfer-Encoding: odd"], 400),
        (&["Content-Encoding: odd"], 415),
        (&["Expect: the unexpected"], 417),
    ] {
        let response = post(port, "/v1/status", "[]", &[&[MEDIA], headers].concat());
        assert_eq!((response.status, problem(&response)), (status, -32600), "{headers:?}");
    }
    // Send only the headers of an oversized call.
    let head = format!("POST /v1/kv.put HTTP/1.1\r\nHost: 127.0.0.1\r\n{MEDIA}\r\nContent-Length: 5000000\r\n\r\n");
    let response = exchange(port, &head);
    assert_eq!((response.status, problem(&response)), (413, -32600));
    let response = get(port, "/v1/status", &[]);
    assert_eq!((response.status, problem(&response), response.header("Allow")), (405, -32600, Some("POST")));
    assert_eq!(post(port, "/v1/synod.version", "", &[&format!("{MEDIA}; charset=utf-8")]).status, 200);
}

/// Asserts that each `$ref` in a document resolves.
fn check_references(part: &Json, whole: &Json) {
    match part {
        Json::Object(members) => {
            if let Some(Json::String(reference)) = members.get("$ref") {
                assert!(whole.pointer(reference.strip_prefix('#').unwrap()).is_some(), "{reference}");
            }
            members.values().for_each(|member| check_references(member, whole));
        }
        Json::Array(items) => items.iter().for_each(|item| check_references(item, whole)),
        _ => {}
    }
}

#[test]
fn openapi_document_describes_every_method() {
    let nodes = Nodes::production(1);
    let response = get(nodes.ports.at(0), "/v1/openapi.json", &[]);
    assert_eq!((response.status, response.header("Content-Type")), (200, Some("application/json")));
    let document: Json = serde_json::from_str(&response.body).unwrap();
    assert_eq!(document["openapi"], "3.1.0");
    check_references(&document, &document);
    let paths = document["paths"].as_object().unwrap();
    assert_eq!(paths.len(), METHODS.len());
    for method in METHODS.iter() {
        let operation = &paths[&format!("/v1/{}", method.name)]["post"];
        assert_eq!(operation["operationId"], method.name);
        assert!(operation["description"].as_str().unwrap().starts_with(method.help));
        assert!(operation["responses"]["200"]["content"]["application/json"]["schema"].is_object());
        let forms = &operation["requestBody"]["content"]["application/json"]["schema"]["anyOf"];
        let names: Vec<&str> = method.parameters.iter().flat_map(|parameter| parameter.names()).collect();
        let properties = forms[0]["properties"].as_object().unwrap();
        assert!(names.len() == properties.len() && names.iter().all(|name| properties.contains_key(*name)));
        assert_eq!(forms[1]["maxItems"], names.len());
        assert_eq!(forms[1]["prefixItems"].as_array().map_or(0, Vec::len), names.len());
    }
    // The schemas of options and results are more detailed than the signature.
    let part = |path: &str| document.pointer(&format!("/paths/~1v1~1{path}")).unwrap_or_else(|| panic!("{path}"));
    let options = "kv.get/post/requestBody/content/application~1json/schema/anyOf/0/properties/options/properties";
    assert_eq!(part(options)["read"]["enum"], json!(["linearizable", "local"]));
    assert_eq!(part(options)["limit"]["type"], "integer");
    let version = part("synod.version/post/responses/200/content/application~1json/schema");
    assert_eq!(
        (&version["properties"]["synod"]["type"], &version["required"][2]),
        (&json!("string"), &json!("process"))
    );
}
