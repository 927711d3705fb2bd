//! Calls every client method with each parameter at its limit and just above it.
//!
//! The methods and their parameters come from the node's OpenAPI document, so a new one is covered without a change
//! here. The cluster has one node, so an epoch change is always caused by a call, never by a busy machine.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};
use synod::protocol::faults::{BAD_OPTION, KEY_TOO_LONG, NO_LINK, TOO_LARGE};
use synod::protocol::method::limits::{Limit, Unit};
use synod::protocol::service::limits::Limits;
use synod::protocol::values::MAX_VALUE_BYTES;
use synod::rpc::client::CallError;
use synod::xmlrpc::{self, Fault, Value};

use super::{HOUR_MS, call, capped_lab, fill, store_large_items};
use crate::support::http::get;
use crate::support::nodes::Nodes;

/// The methods that this test skips: the multicall, and those that deliberately change the epoch or remove data that
/// other methods read.
const SKIPPED: [&str; 4] = ["bully.elect", "restart", "dht.leave", "system.multicall"];
const INVALID_PARAMS: i32 = -32602;
const INTERNAL_ERROR: i32 = -32603;

/// A test input in which one parameter or member is at its limit, or just above it.
struct Case {
    /// The name of the parameter or member under test.
    name: String,
    input: Json,
    is_above: bool,
}

struct Generator<'a> {
    method: &'a str,
    is_reader: bool,
    port: u16,
}

impl Generator<'_> {
    /// A typical valid input for `schema`.
    fn typical(&self, name: &str, schema: &Json) -> Json {
        match (name, kind(schema)) {
            ("node" | "from_node" | "to_node" | "to", "integer") => json!(self.port),
            ("since" | "timeout_ms" | "wait_ms" | "version", _) => json!(0),
            ("ttl_ms", _) => json!(60_000),
            ("method", _) => json!("commit"),
            ("request", _) => json!("client/1"),
            ("address", "string") => json!(format!("127.0.0.1:{}", self.port)),
            ("prefix", _) => json!(""),
            ("compare", "object") => json!({"key": "small", "exists": true}),
            ("then" | "otherwise", "object") => json!({"get": "small"}),
            (_, "string") => json!(if self.is_reader { "large" } else { "small" }),
            (_, "integer" | "number" | "any") => json!(1),
            (_, "boolean") => json!(true),
            (_, "array") => json!([]),
            (_, "object") => json!({}),
            (_, "base64") => json!({"base64": ""}),
            (_, "dateTime") => json!({"dateTime.iso8601": "20260101T00:00:00"}),
            (_, other) => panic!("{}: no input for {name} of type {other}", self.method),
        }
    }

    fn cases(&self, name: &str, schema: &Json) -> Vec<Case> {
        let case = |input, is_above| Case { name: name.to_owned(), input, is_above };
        let both =
            |max: usize, input: &dyn Fn(usize) -> Json| vec![case(input(max), false), case(input(max + 1), true)];
        let max = |unit| Limit::of(self.method, name, unit).max;
        match kind(schema) {
            "string" if name == "request" => {
                both(max(Unit::Bytes), &|n| json!(format!("{}/{:020}", "x".repeat(n - 21), 1)))
            }
            "string" => both(max(Unit::Bytes), &|n| json!("x".repeat(n))),
            "base64" => both(max(Unit::Bytes), &|n| json!({"base64": STANDARD.encode(vec![0; n])})),
            "any" => both(MAX_VALUE_BYTES - "<string></string>".len(), &|n| json!("x".repeat(n))),
            // The cluster has only one node, so no other ID is valid.
            "integer" if name.ends_with("node") || name == "to" => Vec::new(),
            "integer" => match self.max_number(name) {
                // Do not use the maximum for timeouts, because the test would wait that long.
                Some(max) if matches!(name, "timeout_ms" | "wait_ms") => vec![case(json!(max + 1), true)],
                Some(max) => vec![case(json!(max), false), case(json!(max + 1), true)],
                None => vec![case(json!(i32::MAX), false)],
            },
            // Only the size of a request limits the arrays of the validator suite.
            "array" if self.method.starts_with("validator1.") => Vec::new(),
            "array" => {
                let element = self.typical(name, &schema["items"]);
                let mut cases = both(max(Unit::Elements), &|n| json!(vec![&element; n]));
                let inner = self.cases(name, &schema["items"]).into_iter();
                cases.extend(inner.map(|case| Case { input: json!([case.input]), ..case }));
                cases
            }
            "object" => {
                let members = schema["properties"].as_object().into_iter().flatten();
                let cases_of = |(member, schema): (&String, &Json)| {
                    // The option `wait_ms` has no limit: it is clamped to the longest deadline.
                    let cases = if member == "wait_ms" { Vec::new() } else { self.cases(member, schema) };
                    let wrap = |case: Case| {
                        let mut input = required_siblings(name, member);
                        input[member] = case.input;
                        Case { input, ..case }
                    };
                    cases.into_iter().map(wrap).collect::<Vec<_>>()
                };
                members.flat_map(cases_of).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The limit of a numeric parameter; `None` if its value does not affect the cost, as with tokens and revisions.
    fn max_number(&self, name: &str) -> Option<u64> {
        let Limits { lock_ms, waiters, .. } = Limits::default();
        let is_of = |prefixes: &[&str]| prefixes.iter().any(|prefix| self.method.starts_with(prefix));
        match name {
            "deadline_ms" | "timeout_ms" => Some(60_000),
            "ttl_ms" if is_of(&["lab.gate."]) => Some(600_000),
            "ttl_ms" if is_of(&["lab.link."]) => Some(HOUR_MS.into()),
            "ttl_ms" if is_of(&["kv.", "service."]) => Some(Limits::KEY_MS),
            "ttl_ms" | "wait_ms" => Some(lock_ms),
            "holders" | "together" => Some(waiters),
            _ => None,
        }
    }

    /// The parameter lists of a method: the ordinary one first.
    fn calls(&self, parameters: &[(&str, &Json)], required: usize) -> Vec<Case> {
        let ordinary: Vec<Json> = parameters.iter().map(|(name, schema)| self.typical(name, schema)).collect();
        let mut calls = vec![Case { name: "nothing".to_owned(), input: json!(ordinary[..required]), is_above: false }];
        for (index, (name, schema)) in parameters.iter().enumerate() {
            for case in self.cases(name, schema) {
                let mut input = ordinary.clone();
                input[index] = case.input;
                calls.push(Case { input: json!(input), ..case });
            }
        }
        calls
    }
}

/// The other required members of the struct `of`, which must be sent along with `member`.
fn required_siblings(of: &str, member: &str) -> Json {
    match (of, member) {
        (_, "lock") => json!({"token": 1}),
        ("compare", "key") => json!({"exists": true}),
        ("compare", _) => json!({"key": "small"}),
        ("then" | "otherwise", "put" | "value" | "ttl_ms" | "session") => json!({"put": "small", "value": 1}),
        ("then" | "otherwise", "append" | "line") => json!({"append": "small", "line": ""}),
        _ => json!({}),
    }
}

fn kind(schema: &Json) -> &str {
    let reference = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next());
    // The only union type is that of a revision and its string form.
    let choice = schema.get("anyOf").map(|_| "integer");
    reference.or(choice).or_else(|| schema["type"].as_str()).unwrap_or("any")
}

/// The names and schemas of an operation's parameters, in order.
fn parameters<'a>(method: &str, operation: &'a Json) -> (Vec<(&'a str, &'a Json)>, usize) {
    let named = &operation["requestBody"]["content"]["application/json"]["schema"]["anyOf"][0];
    let parameters = synod::rpc::methods::Method::named(method).unwrap().parameters;
    let schemas =
        parameters.iter().flat_map(|parameter| parameter.names()).map(|name| (name, &named["properties"][name]));
    (schemas.collect(), named["required"].as_array().unwrap().len())
}

/// Stores ten times as much state as `synod bench` and the other tests use.
fn fill_state(nodes: &Nodes) {
    store_large_items(nodes);
    call(nodes, "dht.set", &json!(["large", "x".repeat(1_000_000)]));
    fill(nodes, "kv.put", 10_000, |n| json!([format!("key {n}"), "x".repeat(400)]));
    fill(nodes, "files.create", 1000, |n| json!([format!("file {n}")]));
    fill(nodes, "lock.acquire", 1000, |n| json!([format!("lock {n}"), "owner", HOUR_MS]));
    fill(nodes, "session.open", 1000, |_| json!([HOUR_MS]));
    fill(nodes, "queue.put", 1000, |n| json!([format!("queue {n}"), n]));
    fill(nodes, "board.strong.post", 1000, |n| json!([format!("post {n}")]));
}

/// Describes the error if the outcome of a case contradicts its limit.
fn violation(case: &Case, fault: Option<&Fault>) -> Option<String> {
    // On a single node, `lab.link.*` fails because there are no links, before it checks any limit.
    let refusals = [TOO_LARGE.code, BAD_OPTION.code, KEY_TOO_LONG.code, NO_LINK.code, INVALID_PARAMS];
    let is_right = match fault {
        None => !case.is_above,
        Some(fault) if case.is_above => refusals.contains(&fault.code),
        Some(fault) if fault.code == INTERNAL_ERROR => fault.string.contains("result was omitted"),
        Some(fault) => !fault.string.contains("pass at most"),
    };
    let side = if case.is_above { "above" } else { "at" };
    (!is_right).then(|| format!("{} {side} its limit: {:.200}", case.name, format!("{fault:?}")))
}

/// Makes each call separately, then repeats them all in one multicall, up to its limit of calls, bytes or values.
fn run(nodes: &Nodes, method: &str, cases: &[&Case], violations: &mut BTreeSet<String>) {
    let mut judge = |case: &Case, fault: Option<&Fault>| {
        violations.extend(violation(case, fault).map(|text| format!("{method}: {text}")));
    };
    let limits = xmlrpc::Limits::default();
    let mut calls = Vec::new();
    for case in cases {
        let json = json!({"methodName": method, "params": case.input}).to_string();
        let call = xmlrpc::from_json(json.as_bytes(), &limits).unwrap();
        let Value::Struct(members) = &call else { unreachable!() };
        match nodes.client(0).call::<_, Value>(method, &members["params"]) {
            Ok(_) => judge(case, None),
            Err(CallError::Fault(fault)) => judge(case, Some(&fault)),
            Err(error) => panic!("{method}, {}: {error}\n{}", case.name, nodes.read_log(0)),
        }
        let text = xmlrpc::to_fragment(&call).unwrap();
        calls.push((case, call, text.len() + "<value></value>".len(), text.matches("<value>").count() + 1));
    }
    let (mut bytes, mut values) = (1000, 10);
    let fits = |(_, _, more_bytes, more_values): &&(_, _, usize, usize)| {
        let fits = bytes + more_bytes <= limits.body_bytes && values + more_values <= limits.values;
        if fits {
            (bytes, values) = (bytes + more_bytes, values + more_values);
        }
        fits
    };
    let batch: Vec<_> = calls.iter().cycle().take(1000 * calls.len()).filter(fits).take(1000).collect();
    let mut request: Vec<Value> = batch.iter().map(|(_, call, ..)| call.clone()).collect();
    // The node starts all calls of an independent multicall at once, which is the worst case for its resources.
    if let Some(Value::Struct(first)) = request.first_mut() {
        first.insert("independent".to_owned(), true.into());
    }
    let results = nodes.client(0).call::<_, Vec<Value>>("system.multicall", &(request,));
    let results = results.unwrap_or_else(|error| panic!("a multicall of {method}: {error}\n{}", nodes.read_log(0)));
    assert_eq!(results.len(), batch.len());
    for ((case, ..), result) in batch.into_iter().zip(&results) {
        let fault = match result {
            Value::Struct(fault) => match (&fault["faultCode"], &fault["faultString"]) {
                (Value::Int(code), Value::String(string)) => Some(Fault { code: *code as i32, string: string.clone() }),
                other => panic!("{other:?}"),
            },
            _ => None,
        };
        judge(case, fault.as_ref());
    }
}

#[test]
fn every_parameter_is_limited_and_maximal_calls_do_not_harm_the_node() {
    let nodes = capped_lab(1);
    fill_state(&nodes);
    let epoch = || nodes.call::<Json>(0, "bully.status", &())["epoch"].clone();
    let (first_epoch, port) = (epoch(), nodes.ports.at(0));
    let document: Json = serde_json::from_str(&get(port, "/v1/openapi.json", &[]).body).unwrap();
    let (mut refused, mut violations) = (0, BTreeSet::new());
    for path in document["paths"].as_object().unwrap().values() {
        let operation = &path["post"];
        let method = operation["operationId"].as_str().unwrap();
        if operation["x-role"] == "peer" || SKIPPED.contains(&method) {
            continue;
        }
        let (parameters, required) = parameters(method, operation);
        let cases = Generator { method, is_reader: operation["x-role"] == "reader", port }.calls(&parameters, required);
        let (above, within): (Vec<_>, Vec<_>) = cases.iter().partition(|case| case.is_above);
        run(&nodes, method, &within, &mut violations);
        run(&nodes, method, &above, &mut violations);
        refused += above.len();
        call(&nodes, "lab.gate.clear", &json!([]));
        assert_eq!(epoch(), first_epoch, "after {method}");
    }
    assert!(violations.is_empty(), "{violations:#?}");
    assert!(refused > 250, "only {refused} limits were exceeded");
}
