//! Transports, patterns and the proxies between the servers. Nothing here depends on the protocol being graded.

mod http;
pub(crate) mod listener;
pub(crate) mod message;
pub(crate) mod pattern;
pub(crate) mod proxy;
pub(crate) mod transcript;
pub(crate) mod transport;

use std::net::SocketAddr;

use synod_xmlrpc::{self as xmlrpc, Value};

use self::pattern::{Bindings, Encoding, Reply};

const MAX_BODY_BYTES: u64 = 4 << 20;
/// The most characters of a message that a report quotes.
const MAX_SHOWN_CHARS: usize = 200;

/// The pattern bindings for a call to server `node`, which reaches the servers at `addresses`.
pub(crate) fn server_bindings(node: usize, addresses: &[SocketAddr]) -> Bindings {
    let names = |id: usize| {
        let address = addresses[id - 1];
        [
            ("id", Value::Int(id as i64)),
            ("index", Value::Int(id as i64 - 1)),
            ("address", address.to_string().into()),
            ("host", address.ip().to_string().into()),
            ("port", Value::Int(address.port().into())),
        ]
    };
    let server = |id| Value::Struct(names(id).map(|(name, value)| (name.to_owned(), value)).into());
    let list = |omitted| Value::Array((1..=addresses.len()).filter(|id| Some(*id) != omitted).map(server).collect());
    names(node).into_iter().chain([("others", list(Some(node))), ("peers", list(None))]).collect()
}

/// Like [`server_bindings`], for validating a lab file before any server has an address.
pub(crate) fn sample_bindings() -> Bindings {
    server_bindings(1, &[SocketAddr::from(([127, 0, 0, 1], 0)); 3])
}

/// Formats a value as JSON, for display and comparison. Long values are truncated.
pub(crate) fn show(value: &Value) -> String {
    excerpt(&xmlrpc::to_json(value))
}

fn excerpt(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().chars().take(MAX_SHOWN_CHARS).collect()
}

/// Formats a reply for display.
pub(crate) fn show_reply(reply: Option<&Reply>) -> String {
    match reply {
        Some(Ok(value)) => show(value),
        Some(Err(fault)) => format!("the fault {}", show(&fault.string.as_str().into())),
        None => "no valid response".to_owned(),
    }
}

/// A value as it appears inside a string.
pub(crate) fn to_text(value: &Value) -> String {
    if let Value::String(text) = value { text.clone() } else { show(value) }
}

/// The inverse of [`to_text`], for strings and integers.
pub(crate) fn from_text(text: &str) -> Value {
    text.parse().ok().filter(|number: &i64| number.to_string() == text).map_or_else(|| text.into(), Value::Int)
}

/// Whether `word` occurs anywhere in a value, perhaps encoded, and not as a part of a longer word or number.
pub(crate) fn mentions(value: &Value, word: &str) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| mentions(item, word)),
        Value::Struct(members) => members.values().any(|member| mentions(member, word)),
        _ => {
            let mut decoded = [Encoding::Base64, Encoding::Bytes].into_iter().filter_map(|it| it.decode(value));
            let has_word = |value: &Value| occurrences(&to_text(value), word).next().is_some();
            has_word(value) || decoded.any(|value| has_word(&value))
        }
    }
}

/// Whether a human reader would interpret a reply as a failure, regardless of the lab file.
pub(crate) fn looks_like_failure(reply: &Reply) -> bool {
    fn is_negative(value: &Value) -> bool {
        match value {
            Value::Boolean(flag) => !flag,
            // Later words are details, as in "committed; 1 acknowledgement failed".
            Value::String(text) => {
                let start = text.to_lowercase().split_whitespace().take(4).collect::<Vec<_>>().join(" ");
                ["fail", "abort", "reject", "not commit", "not chosen"].iter().any(|stem| start.contains(stem))
                    && !["committed", "chosen", "success", "ok"].iter().any(|word| start.starts_with(word))
                    && !start.contains(" 0 ")
            }
            Value::Array(items) => items.first().is_some_and(is_negative),
            Value::Struct(members) => {
                ["ok", "success", "status", "result"].iter().filter_map(|name| members.get(*name)).any(is_negative)
            }
            _ => false,
        }
    }
    reply.as_ref().map_or(true, is_negative)
}

/// The offsets of a whole word in a string.
pub(crate) fn occurrences<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let is_whole = |at: &usize| {
        !text[..*at].ends_with(char::is_alphanumeric) && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    };
    text.match_indices(word).map(|(at, _)| at).filter(is_whole)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_heuristic_matches_only_clear_failures() {
        let is_failure =
            |json: &str| looks_like_failure(&Ok(xmlrpc::from_json(json.as_bytes(), &Default::default()).unwrap()));
        for json in
            ["false", r#""Transaction failed""#, r#""Value was not committed""#, r#"{"ok": false}"#, r#"["ABORT", 3]"#]
        {
            assert!(is_failure(json), "{json}");
        }
        for json in [
            "true",
            "null",
            r#""committed, but not acknowledged""#,
            r#""3 accepted, 0 rejected""#,
            r#"{"retried": false}"#,
        ] {
            assert!(!is_failure(json), "{json}");
        }
    }
}
