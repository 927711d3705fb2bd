use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::Format::{Consul, Etcd, Synod};
use super::*;
use crate::status::Status;

const KEYS_ONLY: &str = r#"{"header":{"revision":2},"kvs":[{"key":"YQ==","mod_revision":2,"version":1}],"count":1}"#;

#[test]
fn import_format_is_detected_or_taken_from_the_option() {
    let blue = "<string>blue</string>";
    for (text, given, format, value) in [
        (r#"{"key":"a","value":"blue"}"#, None, Synod, blue),
        ("{\n  \"key\": \"a\",\n  \"value\": \"blue\"\n}\n{\n  \"post\": \"],\"\n}\n", None, Synod, blue),
        (r#"[{"key":"a","value":"blue"}, {"key":"b","value":5}]"#, None, Synod, blue),
        (r#"[{"key":"a","value":"blue"}, {"key":"b","value":"red"}]"#, None, Synod, blue),
        (r#"[{"key":"a","value":"blue"}, {"queue":"b","value":"blue"}]"#, None, Synod, blue),
        (r#"[{"key":"a","ttl_ms":5,"value":"blue"}]"#, None, Synod, blue),
        (r#"[{"key":"a","value":"blue"}]"#, Some(Synod), Synod, blue),
        (r#"[{"key":"a","value":"Ymx1ZQ=="}]"#, Some(Consul), Consul, blue),
        (r#"[{"key":"a","flags":0,"value":"Ymx1ZQ==","namespace":"n"}]"#, None, Consul, blue),
        (r#"{"key":"a","flags":0,"value":"Ymx1ZQ==","note":1}"#, Some(Consul), Consul, blue),
        (r#"{"header":{},"kvs":[{"key":"YQ==","value":"Ymx1ZQ=="},{"key":"Yg=="}],"count":2}"#, None, Etcd, blue),
        (r#"{"kvs":[{"key":"YQ==","value":"Ymx1ZQ=="}],"more":false}"#, None, Etcd, blue),
        (r#"[{"key":"YQ==","mod_revision":2,"value":"Ymx1ZQ=="}]"#, Some(Etcd), Etcd, blue),
        (KEYS_ONLY, Some(Etcd), Etcd, "<string></string>"),
    ] {
        let input =
            Input::parse(text, given, false, MAX_ENTRIES).unwrap_or_else(|failed| panic!("{text}: {}", failed.text));
        assert_eq!((input.format, input.keys["a"].value.as_str()), (format, value), "{text}");
    }
    for format in [Synod, Etcd, Consul] {
        assert_eq!(Input::parse("\n", Some(format), false, MAX_ENTRIES).unwrap().count, 0);
    }
}

#[test]
fn ambiguous_input_is_refused_with_cause_and_remedy() {
    let empty = ["no records", "--format"];
    for (text, expected) in [
        ("", empty),
        (" \n", empty),
        ("[]", empty),
        (r#"{"header":{"revision":1}}"#, empty),
        (r#"[{"key":"a","value":"blue"}]"#, ["ambiguous", "--format synod"]),
        (KEYS_ONLY, ["--keys-only", "--format etcd"]),
        (r#"{"header":{},"count":3}"#, ["a count but no keys", "--count-only"]),
        (r#"{"header":{},"kvs":[],"more":true}"#, ["more keys", "--limit"]),
        (r#"{"kvs":[],"name":"x"}"#, ["the member 'name'", "--format etcd"]),
        ("{\"kvs\":[]}\n{\"kvs\":[]}", ["line 2: more JSON", "one export at a time"]),
        (r#"[{"key":"YQ==","create_revision":2,"value":"YQ=="}]"#, ["record 1: invalid", "--format etcd"]),
        (r#"[{"key":"a","value":"YQ=="},{"key":"b","flags":0,"value":""}]"#, ["record 2: invalid", "--format consul"]),
        (r#"[{"key":"a","flags":0,"value":"","ttl":5}]"#, ["of Consul: key 'a': the member 'ttl'", "--format consul"]),
        (r#"[{"key":"a","flags":0,"value":"?"}]"#, ["record 1: invalid", "'value' is invalid base64"]),
        (r#"[{"Key":"a","Value":"YQ=="}]"#, ["record 1: invalid", "found the members 'Key', 'Value'"]),
        ("[1, 2]", ["record 1: invalid", "expected a JSON object"]),
        ("a\nblue\n", ["the input is text", "-w json"]),
        (
            "{\n  \"color\": \"blue\",\n  \"n\": 5\n}\n",
            ["plain JSON object with the members 'color', 'n'", "to_entries"],
        ),
        (r#"{"header":{"size":1},"body":"x"}"#, ["plain JSON object", "to_entries"]),
        (r#"{"file":"app.log","level":"info"}"#, ["plain JSON object", "to_entries"]),
        (r#"{"key":"a","value":1,"ttl":5}"#, ["line of Synod: key 'a': the member 'ttl'", "'ttl_ms'"]),
        ("{\"post\":\"\"}\n\n{\"post\":\"\",\"id\":1}", ["line 3: invalid", "the member 'id' is unexpected"]),
        ("{\"post\":\"\"}\n{\"post\":\"a", ["line 2: invalid JSON", "truncated"]),
        ("{\"post\":\"\"}\n{\n\"post\" 1}", ["line 2: invalid JSON", "at line 3 column 8"]),
    ] {
        let failed = Input::parse(text, None, true, MAX_ENTRIES).unwrap_err();
        assert_eq!(failed.status, Status::Usage, "{text}");
        assert!(expected.iter().all(|part| failed.text.contains(part)), "{text}: {}", failed.text);
    }
    assert!(
        Input::parse(KEYS_ONLY, Some(Consul), false, MAX_ENTRIES).unwrap_err().text.contains("of etcd, not of Consul")
    );
}

#[test]
fn oversized_value_error_names_its_key_in_every_format() {
    let bytes = STANDARD.encode(vec![0xff; 800_000]);
    for export in [
        json!({"key": "big", "value": {"base64": bytes}}),
        json!({"queue": "big", "value": {"base64": bytes}}),
        json!([{"key": "big", "flags": 0, "value": bytes}]),
        json!({"kvs": [{"key": "Ymln", "value": bytes}]}),
    ] {
        let Failed { status, text, .. } = Input::parse(&export.to_string(), None, false, MAX_ENTRIES).unwrap_err();
        let parts = [" 1: ", "'big'", "800000 bytes encode to 1066685 as base64", "split"];
        assert!(status == Status::Refused && parts.iter().all(|part| text.contains(part)), "{text}");
        assert!(!text.contains("raise"), "{text}");
    }
}

#[test]
fn numbers_may_be_strings_as_in_the_output_of_etcds_gateway() {
    let record = |key, lease| json!({"key": key, "value": "YQ==", "mod_revision": "2", "version": "1", "lease": lease});
    let kvs = [record("YQ==", "0"), record("Yg==", "7587869753743927813")];
    let export = json!({"header": {"revision": "3"}, "kvs": kvs, "count": "2"});
    let input = Input::parse(&export.to_string(), None, false, MAX_ENTRIES).unwrap();
    assert!(input.keys.keys().map(|key| &**key).eq(["a"]));
    assert_eq!(Input::parse(r#"{"header":{},"count":"0"}"#, Some(Etcd), false, MAX_ENTRIES).unwrap().count, 0);
}

#[test]
fn bad_record_error_names_its_key_in_every_format() {
    for (text, expected) in [
        (r#"{"kvs":[{"key":"YQ==","value":"?"}]}"#, "key 'a': 'value' is invalid base64"),
        (r#"{"kvs":[{"lease":"soon","key":"YQ=="}]}"#, "key 'a': 'lease' must be a number"),
        (r#"{"kvs":[{"key":"Yf8=","value":""}]}"#, "key 'a\u{fffd}': the key is not valid UTF-8"),
        (r#"{"kvs":[{"key":"a?","value":""}]}"#, "key 'a?': 'key' is invalid base64"),
        (r#"[{"key":"blue","flags":0,"value":5}]"#, "key 'blue': invalid type"),
        (r#"{"key":"a\n","value":null}"#, "key 'a\\n': a value cannot contain null"),
        (r#"{"key":"a","value":1} {"key":"a","value":2}"#, "key 'a': line 1 has the same name"),
        (r#"{"queue":"q","value":[null]}"#, "queue 'q': a value"),
        (r#"{"file":"f","lines":[1]}"#, "file 'f': 'lines'"),
    ] {
        let failed = Input::parse(text, None, false, MAX_ENTRIES).unwrap_err();
        assert!(failed.text.contains(expected), "{text}: {}", failed.text);
    }
}

#[test]
fn truncated_record_is_never_imported() {
    for text in [r#"{"key":"é","value":12}"#, r#"[{"key":"a","flags":0,"value":""}]"#, KEYS_ONLY] {
        for (end, _) in text.char_indices() {
            assert!(Input::parse(&text[..end], None, false, MAX_ENTRIES).is_err(), "{}", &text[..end]);
        }
    }
}

#[test]
fn every_kind_of_entry_counts_towards_the_limit() {
    for text in [
        r#"{"key":"a","value":1} {"queue":"q","value":1} {"post":""}"#,
        r#"{"file":"f","lines":["","",""]}"#,
        r#"{"file":"f","lines":[]} {"file":"g","lines":["",""]}"#,
    ] {
        Input::parse(text, None, false, 3).unwrap();
        assert!(Input::parse(text, None, false, 2).unwrap_err().text.contains("limit of 2 entries"), "{text}");
    }
}
