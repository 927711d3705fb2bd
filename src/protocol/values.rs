//! Formats values for display, and limits their size. The consensus protocols treat values as opaque.

use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use synod_xmlrpc::{Fault, Value, from_fragment, to_fragment};

use super::faults::TOO_LARGE;
use super::types;

/// The longest XML-RPC form of a value, so that a call with it stays well below the limit of a body.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// Refuses a value whose XML-RPC form is too long; `nothing` says what that means for the call.
///
/// The form counts, and not the value as the caller sees it: all nodes store and send the form, and nodes of earlier
/// versions refuse a longer one, as would the limit of a body. So the fault names both lengths.
#[doc(hidden)]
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

/// An integer as a value.
pub(crate) fn integer(number: i64) -> types::Value {
    // Every integer can be sent.
    types::Value::new(&to_fragment(&Value::Int(number)).unwrap_or_default())
}

/// Formats a value for people: `5`, `hello`, `[1, "two"]`. A text has quotes only inside another value.
#[must_use]
pub fn shown(value: &types::Value) -> String {
    match from_fragment(value.as_str()) {
        Ok(value) => shown_value(&value),
        // Stored values come from `to_fragment`; anything else is shown unchanged.
        Err(_) => value.as_str().to_owned(),
    }
}

/// The same for a decoded value.
#[must_use]
pub fn shown_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        value => {
            let mut out = String::new();
            nested(value, &mut out);
            out
        }
    }
}

/// The codec limits the depth of values, and so this recursion.
fn nested(value: &Value, out: &mut String) {
    // Writing to a String cannot fail.
    _ = match value {
        Value::Int(int) => write!(out, "{int}"),
        Value::Boolean(boolean) => write!(out, "{boolean}"),
        Value::Double(double) => write!(out, "{double:?}"),
        Value::String(text) => {
            write!(out, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        }
        Value::DateTime(time) => write!(out, "{time}"),
        Value::Base64(bytes) => write!(out, "{}", STANDARD.encode(bytes)),
        Value::Nil => write!(out, "nil"),
        Value::Array(items) => {
            out.push('[');
            for (at, item) in items.iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                nested(item, out);
            }
            write!(out, "]")
        }
        Value::Struct(members) => {
            out.push('{');
            for (at, (name, item)) in members.iter().enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                out.push_str(name);
                out.push_str(": ");
                nested(item, out);
            }
            write!(out, "}}")
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_people_write() {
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
