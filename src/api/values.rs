//! Formats values for display, and limits their size. The consensus protocols treat values as opaque.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use synod_xmlrpc::{Fault, Value, from_fragment, to_fragment};

use super::faults::TOO_LARGE;
use super::types;

/// The longest XML-RPC form of a value, so that a call with it stays well below the HTTP body limit.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// Refuses a value whose XML-RPC form is too long. The fault's message includes the text `nothing`, such as "nothing
/// was written".
///
/// The limit applies to the encoded form, because all nodes store and send that form. The HTTP body limit also
/// refuses a longer one. The fault therefore reports both the plain and the encoded length.
pub fn check_size(value: &types::Value, nothing: &str) -> Result<(), Fault> {
    let bytes = value.as_str().len();
    if bytes <= MAX_VALUE_BYTES {
        return Ok(());
    }
    let why = match &from_fragment(value.as_str()) {
        Ok(Value::String(text)) => {
            let own = text.len();
            format!("the string of {own} bytes encodes to {bytes}, including tags (& takes 5 bytes, < and > take 4)")
        }
        Ok(Value::Base64(own)) => {
            format!("the {} bytes encode to {bytes} as base64, including tags", own.len())
        }
        _ => format!("it encodes to {bytes}, including tags"),
    };
    Err(TOO_LARGE
        .fault(format!("the value is larger than {MAX_VALUE_BYTES} bytes when encoded as XML-RPC: {why}; {nothing}")))
}

/// Whether a value from a peer is a well-formed fragment within the size limit.
pub fn is_valid(value: &types::Value) -> bool {
    value.as_str().len() <= MAX_VALUE_BYTES && from_fragment(value.as_str()).is_ok()
}

/// Whether a value is or contains nil. The codec limits the depth of values, so the recursion is bounded.
pub fn holds_nil(value: &Value) -> bool {
    match value {
        Value::Nil => true,
        Value::Array(items) => items.iter().any(holds_nil),
        Value::Struct(members) => members.values().any(holds_nil),
        _ => false,
    }
}

/// An integer as a value.
pub fn integer(number: i64) -> types::Value {
    // Every integer can be sent.
    types::Value::new(&to_fragment(&Value::Int(number)).unwrap_or_default())
}

/// Formats a value for display: `5`, `hello`, `[1, "two"]`. A string has quotes only inside another value.
#[must_use]
pub fn shown(value: &types::Value) -> String {
    match from_fragment(value.as_str()) {
        Ok(value) => shown_value(&value),
        // Stored values come from `to_fragment`; anything else is shown unchanged.
        Err(_) => value.as_str().to_owned(),
    }
}

/// Like [`shown`], for a decoded value.
#[must_use]
pub fn shown_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        value => {
            let mut out = String::new();
            write_nested(value, false, &mut out);
            out
        }
    }
}

/// Like [`shown`], but a string cannot be mistaken for a value of another type; for traces and streams. Bytes and dates
/// are tagged, and an ambiguous string is in double quotes: `5`, `"5"`, `red`, `base64(aGk=)`.
#[must_use]
pub fn unambiguous(value: &types::Value) -> String {
    // The simulator's values are bare words without a type.
    let typed = value.as_str().starts_with('<').then(|| from_fragment(value.as_str()).ok()).flatten();
    match &typed {
        Some(Value::String(text)) if is_ambiguous(text) => format!("\"{text}\""),
        Some(bytes @ Value::Base64(_)) => format!("base64({})", shown_value(bytes)),
        Some(date @ Value::DateTime(_)) => format!("date({})", shown_value(date)),
        Some(value) => shown_value(value),
        None => shown(value),
    }
}

/// Like [`shown`], but different values never have the same result; for programs. Unlike [`unambiguous`], it also marks
/// nested values, and does not quote a string for its white space.
#[must_use]
pub fn exact(value: &types::Value) -> String {
    match &from_fragment(value.as_str()) {
        Ok(Value::String(text)) if !resembles_another_value(text) => text.clone(),
        Ok(Value::String(text)) => format!("\"{text}\""),
        Ok(value) => {
            let mut out = String::new();
            write_nested(value, true, &mut out);
            out
        }
        Err(_) => value.as_str().to_owned(),
    }
}

/// Puts a result of [`unambiguous`] in single quotes for use in a sentence, unless it is already quoted.
#[must_use]
pub fn quoted(text: &str) -> String {
    if unquoted(text).is_some() { text.to_owned() } else { format!("'{text}'") }
}

/// Converts a result of [`unambiguous`] to that of [`shown`]; `None` if they are equal.
pub fn unmarked(text: &str) -> Option<&str> {
    unquoted(text).or_else(|| strip_type_tag(text))
}

fn unquoted(text: &str) -> Option<&str> {
    text.strip_prefix('"')?.strip_suffix('"').filter(|inner| is_ambiguous(inner))
}

fn strip_type_tag(text: &str) -> Option<&str> {
    ["base64(", "date("].iter().find_map(|tag| text.strip_prefix(tag))?.strip_suffix(')')
}

/// Whether a string, if shown without quotes, could be mistaken for a value of another type or for a different string.
fn is_ambiguous(text: &str) -> bool {
    resembles_another_value(text) || text.is_empty() || text.trim() != text || text.contains(char::is_control)
}

fn resembles_another_value(text: &str) -> bool {
    let is_enclosed = |(open, close)| text.starts_with(open) && text.ends_with(close);
    matches!(text, "true" | "false" | "nil")
        || text.parse().is_ok_and(|int: i64| int.to_string() == text)
        || text.parse().is_ok_and(|double: f64| format!("{double:?}") == text)
        || [('"', '"'), ('[', ']'), ('{', '}')].into_iter().any(is_enclosed)
        || strip_type_tag(text).is_some()
}

/// Writes a value recursively. The recursion is bounded, because the codec limits the depth of values.
fn write_nested(value: &Value, is_exact: bool, out: &mut String) {
    // Writing to a String cannot fail.
    _ = match value {
        Value::Int(int) => write!(out, "{int}"),
        Value::Boolean(boolean) => write!(out, "{boolean}"),
        Value::Double(double) => write!(out, "{double:?}"),
        Value::String(text) => {
            write!(out, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        }
        Value::DateTime(time) if is_exact => write!(out, "date({time})"),
        Value::Base64(bytes) if is_exact => write!(out, "base64({})", STANDARD.encode(bytes)),
        Value::DateTime(time) => write!(out, "{time}"),
        Value::Base64(bytes) => write!(out, "{}", STANDARD.encode(bytes)),
        Value::Nil => write!(out, "nil"),
        Value::Array(items) => {
            out.push('[');
            for (at, item) in items.iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                write_nested(item, is_exact, out);
            }
            write!(out, "]")
        }
        Value::Struct(members) => {
            out.push('{');
            for (at, (name, item)) in members.iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                if is_exact && name.contains([':', '"', '}']) {
                    write_nested(&Value::String(name.to_string()), is_exact, out);
                } else {
                    out.push_str(name);
                }
                out.push_str(": ");
                write_nested(item, is_exact, out);
            }
            write!(out, "}}")
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ambiguous_values_are_quoted_or_tagged() {
        for (fragment, expected) in [
            ("<int>5</int>", "'5'"),
            ("<string>5</string>", r#""5""#),
            (r#"<string>"5"</string>"#, r#"""5"""#),
            ("<string>05</string>", "'05'"),
            ("<string>red</string>", "'red'"),
            ("<string>red </string>", r#""red ""#),
            ("<string>1.5</string>", r#""1.5""#),
            ("<string>true</string>", r#""true""#),
            ("<string>[]</string>", r#""[]""#),
            ("<base64>aGk=</base64>", "'base64(aGk=)'"),
            ("<string>base64(aGk=)</string>", r#""base64(aGk=)""#),
            ("5", "'5'"),
        ] {
            let value = types::Value::new(fragment);
            let text = unambiguous(&value);
            assert_eq!(quoted(&text), expected);
            assert_eq!(unmarked(&text).unwrap_or(&text), shown(&value));
        }
    }

    #[test]
    fn values_are_formatted_for_display() {
        let show = |fragment: &str| shown(&types::Value::new(fragment));
        assert_eq!(show("<int>0</int>"), "0");
        assert_eq!(show("<string></string>"), "");
        assert_eq!(show("<string>a &amp; b</string>"), "a & b");
        assert_eq!(show("<boolean>1</boolean>"), "true");
        assert_eq!(
            show("<array><data><value><int>1</int></value><value><string>t\"</string></value></data></array>"),
            "[1, \"t\\\"\"]"
        );
        assert_eq!(
            show("<struct><member><name>a</name><value><double>1.5</double></value></member></struct>"),
            "{a: 1.5}"
        );
    }
}
