//! Interoperability with the stock XML-RPC clients of many languages. Requests are sent and responses checked as raw
//! XML.

use std::collections::BTreeSet;
use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::RingAnswer;
use synod::api::TracePage;
use synod::api::{AnyWrote, Freshness, Got, Listed, OutcomeAnswer, Watched, Wrote};
use synod::api::{ChangeRow, Changes, EntryRow};
use synod::api::{EventRow, KeyHistory, PreviousRow, TxnAnswer, TxnResult};
use synod::api::{HistoryRow, KvLimits, KvUsed, LimitsAnswer};
use synod::api::{ListedSessions, Renewed, SessionRow};
use synod::api::{Proposed, Status};
use synod::protocol::faults::TOO_LARGE;
use synod::protocol::types::{self, NodeId};
use synod::protocol::values::shown;
use synod::xmlrpc::{Fault, I8, Limits, Value, WithI8, from_response, to_fragment, to_response};

use crate::support::http::{get, post};
use crate::support::nodes::{Nodes, fault};
use crate::support::wait_for;

/// A number that exceeds 32 bits, but that a double represents exactly.
const LONG: u64 = 3_000_000_000;

/// The body of a call. Each parameter is the content of a `<value>` element.
fn call_xml(method: &str, params: &[&str]) -> String {
    let params: String = params.iter().map(|inner| format!("<param><value>{inner}</value></param>")).collect();
    format!("<methodCall><methodName>{method}</methodName><params>{params}</params></methodCall>")
}

/// Calls a method of the first node, and returns the raw response body.
#[track_caller]
fn invoke(nodes: &Nodes, method: &str, params: &[&str]) -> String {
    let response = post(nodes.ports.at(0), "/RPC2", &call_xml(method, params), &["Content-Type: text/xml"]);
    assert_eq!(response.status, 200, "{response:?}");
    response.body
}

fn read<T: DeserializeOwned>(response: &str) -> Result<T, Fault> {
    from_response(response.as_bytes(), &Limits::default()).unwrap()
}

fn member(name: &str, inner: &str) -> String {
    format!("<struct><member><name>{name}</name><value>{inner}</value></member></struct>")
}

#[test]
fn values_are_accepted_in_every_client_encoding() {
    let nodes = Nodes::lab(3);
    for (at, (written, kept)) in [
        ("<dateTime.iso8601>20261120T094400</dateTime.iso8601>", "20261120T09:44:00"),
        ("<dateTime.iso8601>2026-11-20 09:44Z</dateTime.iso8601>", "20261120T09:44:00Z"),
        ("<dateTime.iso8601>20261120T24:00:00,0+0100</dateTime.iso8601>", "20261121T00:00:00+01:00"),
        ("<ex:dateTime>2026-11-20T09:44:00.500+01:00</ex:dateTime>", "20261120T09:44:00.5+01:00"),
        ("<boolean> 1\n</boolean>", "true"),
        ("<boolean>true</boolean>", "true"),
        ("<boolean>false</boolean>", "false"),
    ]
    .into_iter()
    .enumerate()
    {
        let proposed: Proposed = read(&invoke(&nodes, "propose", &[written, &format!("form {at}")])).unwrap();
        assert_eq!(shown(&proposed.value), kept, "{written}");
    }
    // Typed parameters and options accept these forms too, not only stored values.
    for on in ["true", " 0 ", "1"] {
        let switched = invoke(&nodes, "lab.trace.switch", &[&format!("<boolean>{on}</boolean>")]);
        let wanted = if on == " 0 " { "<boolean>0</boolean>" } else { "<boolean>1</boolean>" };
        assert!(switched.contains(wanted), "{on}: {switched}");
    }
    let newest = member("newest", "<boolean>\ttrue</boolean>");
    assert_eq!(read::<Vec<EntryRow>>(&invoke(&nodes, "board.eventual.list", &[&newest])), Ok(vec![]));
    for (written, named) in [
        ("<dateTime.iso8601>tomorrow</dateTime.iso8601>", "1998-07-17 14:08:55"),
        ("<boolean>yes</boolean>", "0, 1, false or true"),
        ("<ex:bigdecimal>1.5</ex:bigdecimal>", "found <ex:bigdecimal>"),
    ] {
        let fault = read::<Value>(&invoke(&nodes, "propose", &[written])).unwrap_err();
        assert!(fault.string.contains(named), "{fault}");
    }
}

#[test]
fn node_generated_numbers_never_use_i8() {
    let nodes = Nodes::lab(3);
    // Simulate a cluster that has run for years: a peer message carries large logical clocks.
    let [from, to] = [1, 0].map(|node| nodes.ports.at(node));
    let clock = format!("<string>{LONG} {from}:{LONG}</string>");
    let ends = [("from", from), ("to", to), ("generation", 1)]
        .map(|(name, number)| format!("<member><name>{name}</name><value><int>{number}</int></value></member>"));
    let envelope = member("clock", &clock).replace("</struct>", &format!("{}</struct>", ends.concat()));
    let response = invoke(&nodes, "prepare", &[&format!("1.{from}"), "old", &envelope]);
    // The node adopts the clock whether or not it promises the ballot.
    assert!(response.contains("<name>clock</name><value><string>30000"), "{response}");

    let status = invoke(&nodes, "status", &[]);
    assert!(status.contains(&format!("<name>{from}</name><value><double>300")), "{status}");
    assert!(!status.contains("<i8>"), "{status}");
    let typed: Status = read(&status).unwrap();
    assert!(typed.clock.lamport > LONG && typed.clock.vector[&from.to_string()] >= LONG, "{:?}", typed.clock);
    // Results in a multicall, which can carry peer messages too, also avoid `<i8>`.
    let one =
        |method: &str| format!("<struct><member><name>methodName</name><value>{method}</value></member></struct>");
    let calls = format!("<array><data><value>{0}</value><value>{0}</value></data></array>", one("status"));
    let both = invoke(&nodes, "system.multicall", &[&calls]);
    assert!(both.matches("<double>300").count() >= 4 && !both.contains("<i8>"), "{both}");
    // The web page makes the same calls.
    assert_eq!(get(nodes.ports.at(0), "/", &["Accept: text/html"]).status, 200);
}

/// Encodes a result with large numbers as a node does, and asserts that the shell's decoder restores it.
#[track_caller]
fn assert_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(answer: &T) {
    let mut out = Vec::new();
    to_response(&WithI8(I8::InFragments, answer), &mut out).unwrap();
    let text = String::from_utf8(out).unwrap();
    assert!(text.contains("<double>3000000000.0</double>") && !text.contains("<i8>"), "{text}");
    assert_eq!(&read::<T>(&text).unwrap(), answer);
}

#[test]
fn synod_clients_decode_large_numbers_in_every_field() {
    let freshness = Freshness { applied: Some(LONG), behind: Some(LONG), behind_ms: Some(LONG) };
    let long = Some(LONG);
    let (version, epoch, counter, session, expires_in_ms) = (long, long, long, long, long);
    assert_round_trip(&Got { found: true, value: None, version, epoch, counter, session, expires_in_ms, freshness });
    let row = SessionRow { id: LONG, name: None, ttl_ms: LONG, keys: LONG, locks: LONG };
    assert_round_trip(&ListedSessions { entries: vec![row], more: false, revision: long, freshness });
    assert_round_trip(&Renewed { ttl_ms: LONG });
    assert_round_trip(&Listed { count: Some(LONG), revision: Some(LONG), freshness, ..Listed::default() });
    assert_round_trip(&Watched { events: vec![], next: LONG, position: None });
    let limits = KvLimits { keys: LONG, bytes: LONG, value_bytes: LONG };
    let history = Some(HistoryRow { history_ms: LONG, history_bytes: LONG, used: LONG, oldest: LONG });
    assert_round_trip(&LimitsAnswer {
        limits,
        used: KvUsed { keys: LONG, bytes: LONG },
        history,
        instance_limit: Some(LONG),
        freshness,
    });
    let previous = Some(PreviousRow { value: None, version: LONG, epoch: LONG, counter: LONG });
    let (what, key) = ("deleted".to_owned(), "x".to_owned());
    let change = EventRow { what, epoch: LONG, counter: LONG, key, value: None, version: LONG, previous };
    assert_round_trip(&KeyHistory { changes: vec![change], more: false, oldest: LONG });
    let wrote = Wrote { id: Some(LONG), version: Some(LONG), epoch: LONG, counter: LONG, ..Wrote::default() };
    assert_round_trip(&wrote);
    let answer = Some(AnyWrote::Wrote(wrote));
    assert_round_trip(&OutcomeAnswer { applied: true, answer, fault_code: None, fault_string: None, last: Some(LONG) });
    let value = Some(types::Value::new("<array><data><value><int>5</int></value></data></array>"));
    let got = TxnResult { found: Some(true), value, version: Some(LONG), counter: Some(LONG), ..TxnResult::default() };
    let done = TxnAnswer { succeeded: true, results: vec![got], epoch: LONG, counter: LONG };
    assert_round_trip(&done);
    let answer = Some(AnyWrote::Txn(done));
    assert_round_trip(&OutcomeAnswer { applied: true, answer, fault_code: None, fault_string: None, last: Some(LONG) });
    let entry =
        EntryRow { id: "7.8000".parse().unwrap(), text: None, author: 8000, clock: LONG, server: 8000, more: None };
    assert_round_trip(&entry);
    let event = ChangeRow { what: "posted".to_owned(), counter: LONG, entry };
    assert_round_trip(&Changes { events: vec![event], next: LONG, position: None });
    let row = r#"{"seq":3000000000,"us":3000000000,"clock":"","kind":"send","text":"","counter":3000000000,"entries":1,
                  "committed":3000000000}"#;
    let events = vec![serde_json::from_str(row).unwrap()];
    let node = NodeId::new(8000).unwrap();
    assert_round_trip(&TracePage {
        node,
        on: true,
        next: LONG,
        last: LONG,
        lost: 0,
        now_us: LONG,
        started_us: LONG,
        events,
    });
}

#[test]
fn large_numbers_are_accepted_as_double_string_or_i8() {
    let nodes = Nodes::lab(3);
    let _: Wrote = nodes.call(0, "kv.put", &("x", 1));
    for long in ["<double>3000000000.0</double>", "<string>3000000000</string>", "<i8>3000000000</i8>"] {
        let fault = read::<Value>(&invoke(&nodes, "kv.cas", &["x", long, "y"])).unwrap_err();
        assert!(fault.string.contains("not 3000000000"), "{long}: {fault}");
        let fault = read::<Value>(&invoke(&nodes, "board.strong.delete", &[long])).unwrap_err();
        assert!(fault.string.contains("post 3000000000 not found"), "{long}: {fault}");
        let fault = read::<Value>(&invoke(&nodes, "kv.watch", &["x", long, "<int>0</int>"])).unwrap_err();
        assert!(fault.string.contains("position 3000000000 does not belong"), "{long}: {fault}");
    }
}

#[test]
fn stored_values_use_i8_unless_disabled() {
    let nodes = Nodes::lab(3);
    let (long, longer) = (Value::Int(1 << 40), Value::Int(i64::MAX));
    let value = Value::Array(vec![long, longer, "<i8>1</i8>".into()]);
    let kept = to_fragment(&value).unwrap();
    let narrow = "<value><double>1099511627776.0</double></value><value><string>9223372036854775807</string></value>\
                  <value><string>&lt;i8&gt;1&lt;/i8&gt;</string></value>";
    let _: Proposed = nodes.call(0, "propose", &(&value, "i"));
    let _: Wrote = nodes.call(0, "kv.put", &("x", &value));
    let rings = || nodes.all().map(|node| nodes.call::<RingAnswer>(node, "dht.ring", &()));
    let is_whole = |ring: RingAnswer| {
        let seen: BTreeSet<NodeId> = ring.points.iter().map(|point| point.node).collect();
        ring.state == "joined" && seen.len() == 3
    };
    wait_for("one ring", || rings().all(is_whole));
    for method in ["register.write", "dht.set", "flood.set", "index.set"] {
        let _: Value = nodes.call(0, method, &("x", &value));
    }
    let (zero, wait) = ("<int>0</int>", "<int>20000</int>");
    for (method, params) in [
        ("kv.list", &["x"][..]),
        ("kv.get", &["x"]),
        ("kv.watch", &["x", zero, wait]),
        ("status", &["i"]),
        ("status", &[""]),
        ("decided", &["i"]),
        ("propose", &["5", "i"]),
        ("register.read", &["x"]),
        ("dht.get", &["x"]),
        ("flood.get", &["x"]),
        ("index.get", &["x"]),
    ] {
        let with = |options: &str| invoke(&nodes, method, &[params, &[options]].concat());
        for asked in [invoke(&nodes, method, params), with("<struct/>"), with(&member("i8", "<boolean>1</boolean>"))] {
            assert!(asked.contains(&kept), "{method}: {asked}");
        }
        let asked = with(&member("i8", "<boolean>0</boolean>"));
        assert!(asked.contains(narrow) && !asked.contains("<i8>"), "{method}: {asked}");
    }
    // A result computed from a client's number may use `<i8>` too.
    let times = invoke(&nodes, "validator1.simpleStructReturnTest", &["<int>2147483647</int>"]);
    assert!(times.contains("<i8>21474836470</i8>"), "{times}");
}

#[test]
fn advertised_capabilities_match_behaviour() {
    let nodes = Nodes::lab(3);
    let Value::Struct(capabilities) = &nodes.call::<Value>(0, "system.getCapabilities", &()) else {
        panic!("no struct")
    };
    let names: Vec<&str> = capabilities.keys().map(String::as_str).collect();
    assert_eq!(names, ["faults_interop", "introspect", "introspection", "system.multicall", "xmlrpc"]);
    // The node does not advertise the nil extension, because stored values may not be nil.
    for (method, params) in
        [("propose", &["<nil/>"][..]), ("kv.put", &["x", "<nil/>"]), ("dht.set", &["x", "<ex:nil/>"])]
    {
        let fault = read::<Value>(&invoke(&nodes, method, params)).unwrap_err();
        assert!(fault.string.contains("nil"), "{method}: {fault}");
    }
    // Nil for an optional parameter means that it is omitted.
    for params in [&["named", "web1", "<nil/>"][..], &["named", "web1", "<nil/>", "<struct/>"]] {
        let fault = read::<Value>(&invoke(&nodes, "lock.release", params)).unwrap_err();
        assert!(fault.string.contains("'web1' does not hold lock 'named'"), "{fault}");
    }
}

#[test]
fn oversized_value_fault_reports_the_encoded_size() {
    let nodes = Nodes::lab(3);
    // As CDATA, so that the call itself is not much larger than the text.
    let text = format!("<string><![CDATA[{}]]></string>", "<&".repeat(450_000));
    for (method, params) in [
        ("propose", &[&*text][..]),
        ("accept", &["1.0", &text]),
        ("kv.put", &["x", &text]),
        ("kv.cas", &["x", "0", &text]),
        ("register.write", &["x", &text]),
        ("dht.set", &["x", &text]),
    ] {
        let fault = read::<Value>(&invoke(&nodes, method, params)).unwrap_err();
        assert_eq!(fault.code, TOO_LARGE.code, "{method}: {fault}");
        for text in ["larger than 1048576 bytes when encoded as XML-RPC", "string of 900000 bytes encodes to 4050017,"]
        {
            assert!(fault.string.contains(text), "{method}: {fault}");
        }
    }
    let bytes = Value::Base64(vec![0; 900_000]);
    let large = fault(nodes.client(0).call::<_, Value>("kv.put", &("x", bytes)));
    assert!(large.string.contains("the 900000 bytes encode to 1200017 as base64"), "{large}");
    let list = Value::Array(vec![Value::Int(1); 50_000]);
    let large = fault(nodes.client(0).call::<_, Value>("kv.put", &("x", list)));
    assert!(large.string.contains("it encodes to 1350028,"), "{large}");
}

#[test]
fn method_signatures_list_every_accepted_type() {
    let nodes = Nodes::lab(3);
    let sample = |kind: &str| match kind {
        "string" => "1.0",
        "int" => "<int>1</int>",
        "boolean" => "<boolean>1</boolean>",
        "double" => "<double>0.5</double>",
        "dateTime.iso8601" => "<dateTime.iso8601>19980717T14:08:55</dateTime.iso8601>",
        "base64" => "<base64>AA==</base64>",
        "array" => "<array/>",
        "struct" => "<struct/>",
        other => panic!("{other} is no type"),
    };
    let ballot = "<struct><member><name>round</name><value><int>1</int></value></member>\
                  <member><name>node</name><value><int>0</int></value></member></struct>";
    for (method, rows) in [("propose", 24), ("kv.put", 16), ("kv.cas", 16), ("dht.set", 16), ("register.write", 16)] {
        let signatures: Vec<Vec<String>> = nodes.call(0, "system.methodSignature", &(method,));
        assert_eq!(signatures.len(), rows, "{method}");
        for signature in signatures {
            let params: Vec<&str> = signature[1..].iter().map(|kind| sample(kind)).collect();
            // Only negative codes are type errors. A conflict with an existing value has a positive one.
            let code = read::<Value>(&invoke(&nodes, method, &params)).map_or_else(|fault| fault.code, |_| 0);
            assert!(code >= 0, "{method} {signature:?}: {code}");
        }
    }
    let signatures: Vec<Vec<String>> = nodes.call(0, "system.methodSignature", &("prepare",));
    assert_eq!(
        signatures.iter().map(|row| &*row[1]).collect::<Vec<_>>(),
        ["string", "int", "struct", "array"].repeat(2)
    );
    let pair = "<array><data><value><int>1</int></value><value><int>0</int></value></data></array>";
    for written in ["1.0", "<int>1</int>", ballot, pair] {
        assert!(read::<Value>(&invoke(&nodes, "prepare", &[written, "ballots"])).is_ok(), "{written}");
    }
}

#[test]
fn rpc2_path_tolerates_extra_slashes() {
    let nodes = Nodes::lab(1);
    let port = nodes.ports.at(0);
    let body = call_xml("decided", &[]);
    for path in ["/RPC2", "/RPC2/", "//RPC2", "//RPC2//", "/", "//", "/RPC2/?x=/y"] {
        let response = post(port, path, &body, &["Content-Type: text/xml"]);
        assert!(response.status == 200 && response.body.contains("<name>decided</name>"), "{path}: {response:?}");
    }
    for path in ["/RPC2", "/RPC2/", "//RPC2"] {
        assert!(get(port, path, &[]).body.contains("<h2 id=\"propose\">"), "{path}");
    }
    for path in ["/RPC2/x", "/RPC", "/RPC/2", "/x/RPC2"] {
        assert_eq!(post(port, path, &body, &["Content-Type: text/xml"]).status, 404, "{path}");
    }
}
