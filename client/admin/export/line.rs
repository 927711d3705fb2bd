//! The lines of an export. Version 2 adds `ttl_ms` and queue items.

use std::collections::BTreeMap;

use synod::protocol::service::command::{Action, Command, Lease};
use synod::protocol::service::limits::Limits as ServiceLimits;
use synod::protocol::type_encoding::holds_nil;
use synod::protocol::types;
use synod::xmlrpc::{Limits, Value, from_fragment, from_json, to_fragment, to_json};

/// One line. Values have the form of the JSON API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Line {
    Key { key: String, value: types::Value, ttl_ms: Option<u64> },
    Item { queue: String, value: types::Value },
    File { file: String, lines: Vec<String> },
    Post { post: String },
}

impl Line {
    /// Parses a line, or says what is wrong with it.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        const EXPECTED: &str = "expected 'key' and 'value', 'queue' and 'value', 'file' and 'lines', or 'post'";
        // A line is as long as the value or the file in it.
        let limits = Limits { body_bytes: usize::MAX, ..Limits::RESPONSE };
        let line = from_json(text.as_bytes(), &limits).map_err(|error| error.to_string())?;
        let Value::Struct(members) = &line else { return Err("expected a JSON object".to_owned()) };
        let members: Vec<(&str, &Value)> = members.iter().map(|(name, value)| (&**name, value)).collect();
        let value = |member: (&str, &Value)| match member {
            ("value", value) => encoded(value),
            ("xml", Value::String(xml)) => {
                encoded(&from_fragment(xml).map_err(|error| format!("invalid XML-RPC value: {error}"))?)
            }
            _ => Err(EXPECTED.to_owned()),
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
            _ => Err(EXPECTED.to_owned()),
        }
    }

    /// The line, with its members in name order. JSON cannot tell all values apart, such as bytes and a struct that looks
    /// like them: those are written as XML-RPC.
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
        let check = |action: Action<'_>| {
            let command = Command { request: None, time_ms: 0, author: 0, action };
            command.check(&ServiceLimits::default()).map_err(|refusal| refusal.to_string())
        };
        match self {
            Self::Key { key, value, ttl_ms } => {
                let lease = Lease::Time(ttl_ms.unwrap_or(1));
                check(Action::KvPutFor { key, value: value.as_str(), version: None, lease, fence: None })
            }
            Self::Item { queue, value } => check(Action::QueuePut { name: queue, value: value.as_str(), fence: None }),
            Self::File { file, lines } => {
                let longest = lines.iter().max_by_key(|line| line.len()).map_or("", String::as_str);
                check(Action::FileAppend { name: file, text: longest, fence: None })
            }
            Self::Post { post } => check(Action::BoardPost { text: post }),
        }
    }
}

/// A value in its stored form, in which it does not count towards the depth of a call.
pub(crate) fn encoded(value: &Value) -> Result<types::Value, String> {
    if holds_nil(value) {
        return Err("a value cannot contain null".to_owned());
    }
    to_fragment(value).map(|fragment| types::Value::new(&fragment)).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_keep_every_value() {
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
    fn earlier_exports_are_read_and_mistakes_are_told() {
        let key = |value: Value| Line::Key { key: "k".to_owned(), value: encoded(&value).unwrap(), ttl_ms: None };
        for (text, line) in [
            (r#"{"key":"k","xml":"<base64>AAEC/w==</base64>"}"#, key(Value::Base64(vec![0, 1, 2, 255]))),
            (r#"{"key":"k","value":1000000000000.0}"#, key(1e12.into())),
            (r#"{"file":"f","lines":["a",""]}"#, Line::File { file: "f".into(), lines: vec!["a".into(), "".into()] }),
            (r#"{"post":"p"}"#, Line::Post { post: "p".into() }),
        ] {
            assert_eq!(Line::read(text), Ok(line));
        }
        for (wrong, why) in [
            (r#"{"key":"k"}"#, "expected 'key' and 'value'"),
            (r#"{"key":"k","value":5,"xml":"5"}"#, "expected 'key' and 'value'"),
            (r#"{"file":"f"}"#, "expected 'key' and 'value'"),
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
