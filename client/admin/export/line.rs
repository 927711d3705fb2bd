//! The lines of an export. Version 2 adds `ttl_ms` and queue items, and version 3 the [marks](super::marks).

use std::collections::BTreeMap;

use synod::protocol::service::command::{Action, Command, Lease};
use synod::protocol::service::limits::Limits as ServiceLimits;
use synod::protocol::service::reply::Refusal;
use synod::protocol::types;
use synod::protocol::values::check_size;
use synod::protocol::values::holds_nil;
use synod::xmlrpc::{Limits, Value, from_fragment, from_json, to_fragment, to_json};

/// The kinds of lines: the member that names the kind, the content members of which one is required, and a description.
const KINDS: [(&str, &[&str], &str); 4] = [
    ("key", &["value", "xml"], "a key has 'key', 'value' and optionally 'ttl_ms'"),
    ("queue", &["value", "xml"], "a queue item has 'queue' and 'value'"),
    ("file", &["lines"], "a file has 'file' and 'lines'"),
    ("post", &["post"], "a post has only 'post'"),
];

/// One line. Values have the form of the JSON API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Line {
    Key { key: String, value: types::Value, ttl_ms: Option<u64> },
    Item { queue: String, value: types::Value },
    File { file: String, lines: Vec<String> },
    Post { post: String },
}

impl Line {
    /// Parses a line.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        // Lift the size limit, because a line contains a whole value or file.
        let limits = Limits { body_bytes: usize::MAX, ..Limits::RESPONSE };
        let line = from_json(text.as_bytes(), &limits).map_err(|error| error.to_string())?;
        let Value::Struct(object) = &line else { return Err("expected a JSON object".to_owned()) };
        let members: Vec<(&str, &Value)> = object.iter().map(|(name, value)| (&**name, value)).collect();
        let value = |member: (&str, &Value)| match member {
            ("value", value) => encode_value(value),
            ("xml", Value::String(xml)) => {
                encode_value(&from_fragment(xml).map_err(|error| format!("invalid XML-RPC value: {error}"))?)
            }
            _ => Err(mismatch(object)),
        };
        match members[..] {
            [("key", Value::String(key)), last] => {
                Ok(Self::Key { key: key.clone(), value: value(last)?, ttl_ms: None })
            }
            [("key", Value::String(key)), ("ttl_ms", Value::Int(ms @ 0..)), last] => {
                Ok(Self::Key { key: key.clone(), value: value(last)?, ttl_ms: Some(ms.unsigned_abs()) })
            }
            [("queue", Value::String(queue)), last] => Ok(Self::Item { queue: queue.clone(), value: value(last)? }),
            [("file", Value::String(file)), ("lines", Value::Array(lines))] => {
                let text = |line: &Value| if let Value::String(line) = line { Some(line.clone()) } else { None };
                let lines: Option<Vec<String>> = lines.iter().map(text).collect();
                Ok(Self::File { file: file.clone(), lines: lines.ok_or("'lines' must be an array of strings")? })
            }
            [("post", Value::String(post))] => Ok(Self::Post { post: post.clone() }),
            _ => Err(mismatch(object)),
        }
    }

    /// Encodes the line as JSON, with its members sorted by name. A value that would be ambiguous in JSON is written as
    /// XML-RPC instead. For example, JSON cannot distinguish bytes from a struct with the same form.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let object = |members: &[(&str, Value)]| {
            let members: BTreeMap<_, _> =
                members.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
            to_json(&Value::Struct(members))
        };
        let (members, value): (Vec<(&str, Value)>, _) = match self {
            Self::Key { key, value, ttl_ms } => {
                let ttl = ttl_ms.map(|ms| ("ttl_ms", Value::Int(ms.cast_signed())));
                ([("key", key.clone().into())].into_iter().chain(ttl).collect(), value)
            }
            Self::Item { queue, value } => (vec![("queue", queue.clone().into())], value),
            Self::File { file, lines } => {
                let lines: Vec<Value> = lines.iter().cloned().map(Value::from).collect();
                return object(&[("file", file.clone().into()), ("lines", lines.into())]);
            }
            Self::Post { post } => return object(&[("post", post.clone().into())]),
        };
        let with = |last| object(&[&members[..], &[last]].concat());
        let is_exact = |line: &Vec<u8>| Self::read(&String::from_utf8_lossy(line)).is_ok_and(|read| read == *self);
        let plain = from_fragment(value.as_str()).ok().map(|value| with(("value", value)));
        plain.filter(is_exact).unwrap_or_else(|| with(("xml", value.as_str().into())))
    }

    /// Refuses names and sizes that every cluster would refuse.
    pub(crate) fn check(&self) -> Result<(), String> {
        let (subject, action, value) = match self {
            Self::Key { key, value, ttl_ms } => {
                let lease = Lease::Time(ttl_ms.unwrap_or(1));
                let action = Action::KvPutFor { key, value: value.as_str(), version: None, lease, fence: None };
                (Some(("key", key)), action, Some(value))
            }
            Self::Item { queue, value } => {
                let action = Action::QueuePut { name: queue, value: value.as_str(), fence: None };
                (Some(("queue", queue)), action, Some(value))
            }
            Self::File { file, lines } => {
                let longest = lines.iter().max_by_key(|line| line.len()).map_or("", String::as_str);
                (Some(("file", file)), Action::FileAppend { name: file, text: longest, fence: None }, None)
            }
            Self::Post { post } => (None, Action::BoardPost { text: post }, None),
        };
        let subject = subject.filter(|(_, name)| !name.is_empty());
        let subject = || subject.map(|(kind, name)| format!("{kind} '{}': ", truncate(name))).unwrap_or_default();
        if let Some(value) = value {
            let remedy = "this limit is fixed, so split the value, or remove it from the input";
            check_size(value, remedy).map_err(|fault| subject() + &fault.string)?;
        }
        let command = Command { request: None, time_ms: 0, author: 0, action };
        command.check(&ServiceLimits::default()).map_err(|refusal| match refusal {
            Refusal::TooLarge { what, bytes, most } => format!(
                "{}{what} of {bytes} bytes is larger than the fixed limit of {most}; shorten or remove it",
                subject()
            ),
            refusal => subject() + &refusal.to_string().replace("; nothing was written", ""),
        })
    }
}

/// Whether a JSON object with these member names resembles an export line, despite extra or missing members.
pub(crate) fn is_like_a_line<N: Iterator<Item = String>>(names: impl Fn() -> N) -> bool {
    let has = |wanted: &str| names().any(|name| name == wanted);
    has(super::marks::MEMBER)
        || KINDS.iter().any(|(kind, contents, _)| has(kind) && contents.iter().any(|content| has(content)))
        || names().all(|name| KINDS.iter().any(|(kind, contents, _)| is_member(kind, contents, &name)))
}

fn is_member(kind: &str, contents: &[&str], name: &str) -> bool {
    name == kind || contents.contains(&name) || (kind, name) == ("key", "ttl_ms")
}

/// Explains why a JSON object is not a valid export line.
fn mismatch(object: &BTreeMap<String, Value>) -> String {
    let Some((kind, contents, description)) = KINDS.into_iter().find(|(kind, ..)| object.contains_key(*kind)) else {
        return format!(
            "expected 'key' and 'value', 'queue' and 'value', 'file' and 'lines', or 'post', but found {}",
            list_names(object.keys())
        );
    };
    if let Some(extra) = object.keys().find(|name| !is_member(kind, contents, name)) {
        let hint = match &**extra {
            "flags" => ", or pass --format consul if the records are Consul's",
            "create_revision" | "mod_revision" => ", or pass --format etcd if the records are etcd's",
            _ => "",
        };
        return format!("{} is unexpected ({description}); remove or rename it{hint}", list_names([extra]));
    }
    for (name, value) in object {
        let expected = match (&**name, value) {
            ("value", _) | ("lines", Value::Array(_)) | ("ttl_ms", Value::Int(0..)) => continue,
            ("lines", _) => "an array of strings",
            ("ttl_ms", _) => "a positive integer",
            (_, Value::String(_)) => continue,
            _ => "a string",
        };
        return format!("'{name}' must be {expected}");
    }
    if object.contains_key("xml") {
        "'value' and 'xml' are alternatives; remove one".to_owned()
    } else {
        format!("a member is missing: {description}")
    }
}

/// The first few names of members, for a message: "the members 'a', 'b'".
pub(crate) fn list_names(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    const SHOWN: usize = 8;
    let mut names = names.into_iter();
    let shown: Vec<String> = names.by_ref().take(SHOWN).map(|name| format!("'{}'", truncate(name.as_ref()))).collect();
    match &shown[..] {
        [] => "no members".to_owned(),
        [name] => format!("the member {name}"),
        _ => format!("the members {}{}", shown.join(", "), if names.next().is_some() { ", ..." } else { "" }),
    }
}

/// Truncates and escapes an untrusted name for a message.
pub(crate) fn truncate(name: &str) -> String {
    const SHOWN: usize = 80;
    let shown: String = name.chars().take(SHOWN).collect();
    format!("{}{}", shown.escape_debug(), if shown.len() < name.len() { "..." } else { "" })
}

/// Encodes a value in its stored form, so that its nesting does not count towards the depth limit of a call.
pub(crate) fn encode_value(value: &Value) -> Result<types::Value, String> {
    if holds_nil(value) {
        return Err("a value cannot contain null".to_owned());
    }
    to_fragment(value).map(|fragment| types::Value::new(&fragment)).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_round_trips_through_a_line() {
        let of = |fragment: &str| {
            let line = Line::Key { key: "k".to_owned(), value: types::Value::new(fragment), ttl_ms: None };
            let text = String::from_utf8(line.to_json()).unwrap();
            assert_eq!(Line::read(&text), Ok(line), "{text}");
            text
        };
        for (fragment, value) in [
            ("<int>5</int>", "5"),
            ("<double>5.0</double>", "5.0"),
            ("<string>5 &lt; ü</string>", r#""5 < ü""#),
            ("<base64>AAEC/w==</base64>", r#"{"base64":"AAEC/w=="}"#),
            ("<dateTime.iso8601>20261120T09:44:00</dateTime.iso8601>", r#"{"dateTime.iso8601":"20261120T09:44:00"}"#),
        ] {
            assert_eq!(of(fragment), format!(r#"{{"key":"k","value":{value}}}"#));
        }
        let bytes = "<struct><member><name>base64</name><value><string>AAEC</string></value></member></struct>";
        for odd in [bytes, "<double>1000000000000.0</double>"] {
            assert_eq!(of(odd), format!(r#"{{"key":"k","xml":"{odd}"}}"#));
        }
    }

    #[test]
    fn earlier_exports_parse_and_invalid_lines_are_explained() {
        let key = |value: Value| Line::Key { key: "k".to_owned(), value: encode_value(&value).unwrap(), ttl_ms: None };
        for (text, line) in [
            (r#"{"key":"k","xml":"<base64>AAEC/w==</base64>"}"#, key(Value::Base64(vec![0, 1, 2, 255]))),
            (r#"{"key":"k","value":1000000000000.0}"#, key(1e12.into())),
            (r#"{"file":"f","lines":["a",""]}"#, Line::File { file: "f".into(), lines: vec!["a".into(), "".into()] }),
            (r#"{"post":"p"}"#, Line::Post { post: "p".into() }),
        ] {
            assert_eq!(Line::read(text), Ok(line));
        }
        for (wrong, why) in [
            ("{}", "expected 'key' and 'value'"),
            (r#"{"key":"k"}"#, "a member is missing: a key has 'key', 'value'"),
            (r#"{"key":5,"value":5}"#, "'key' must be a string"),
            (r#"{"key":"k","value":5,"ttl_ms":"5s"}"#, "'ttl_ms' must be a positive integer"),
            (r#"{"key":"k","value":5,"note":""}"#, "the member 'note' is unexpected"),
            (r#"{"queue":"q","value":5,"ttl_ms":5}"#, "the member 'ttl_ms' is unexpected"),
            (r#"{"key":"k","value":5,"xml":"5"}"#, "'value' and 'xml' are alternatives"),
            (r#"{"file":"f"}"#, "a member is missing: a file has 'file' and 'lines'"),
            (r#"{"file":"f","lines":"a"}"#, "array of strings"),
            (r#"{"file":"f","lines":[5]}"#, "array of strings"),
            (r#"{"key":"k","value":{"base64":"?"}}"#, "invalid base64"),
            (r#"{"key":"k","xml":"<a/>"}"#, "invalid XML-RPC value"),
            ("5", "expected a JSON object"),
            ("{", "invalid JSON"),
        ] {
            let error = Line::read(wrong).unwrap_err();
            assert!(error.contains(why), "{wrong}: {error}");
        }
    }
}
