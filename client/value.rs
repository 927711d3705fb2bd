//! Converts stored values from and to bytes, and to JSON.

use std::io::{self, IsTerminal, Read};

use serde_json::{Value as Json, json};
use synod::protocol::types::Value;
use synod::protocol::values::{MAX_VALUE_BYTES, shown};
use synod::xmlrpc::{self, from_fragment, to_fragment, to_json_preserving};

use crate::home;
use crate::interrupt::Input;

/// Reads a value from a file, or from stdin for `-`. Ctrl-C makes it fail.
pub(crate) fn read(path: &str) -> io::Result<xmlrpc::Value> {
    if path == "-" && io::stdin().is_terminal() {
        return Err(io::Error::other("stdin is a terminal; give the value as an argument, or pipe it in"));
    }
    let source = if path == "-" { Input::stdin() } else { Input::open(&home::expand(path))? };
    let mut bytes = Vec::new();
    if source.take(MAX_VALUE_BYTES as u64 + 1).read_to_end(&mut bytes)? > MAX_VALUE_BYTES {
        return Err(io::Error::other(format!("it is larger than {MAX_VALUE_BYTES} bytes")));
    }
    Ok(from_bytes(bytes))
}

/// A string if XML can carry these bytes as one, and base64 otherwise.
pub(crate) fn from_bytes(bytes: Vec<u8>) -> xmlrpc::Value {
    let text = str::from_utf8(&bytes).ok().map(xmlrpc::Value::from);
    let fits = |text: &xmlrpc::Value| to_fragment(text).is_ok_and(|encoded| encoded.len() <= MAX_VALUE_BYTES);
    text.filter(fits).unwrap_or(xmlrpc::Value::Base64(bytes))
}

/// The inverse of [`from_bytes`]. Other types become their display text.
pub(crate) fn to_bytes(value: &Value) -> Vec<u8> {
    match &from_fragment(value.as_str()) {
        Ok(xmlrpc::Value::Base64(bytes)) => bytes.clone(),
        _ => shown(value).into_bytes(),
    }
}

/// A value in the form of the JSON API.
pub(crate) fn typed(value: &Value) -> Json {
    let Ok(value) = from_fragment(value.as_str()) else { return json!(value.as_str()) };
    let wrapped = to_json_preserving(&xmlrpc::Value::Struct([("value".to_owned(), value)].into()), &["value"]);
    serde_json::from_slice(&wrapped).map(|mut wrapped: Json| wrapped["value"].take()).unwrap_or_default()
}

/// Adds a value to a JSON object, as display text in `value` and with its type in `typed_value`.
pub(crate) fn with_value<'a>(mut object: Json, value: impl Into<Option<&'a Value>>) -> Json {
    if let (Some(members), Some(value)) = (object.as_object_mut(), value.into()) {
        members.extend([("value".to_owned(), json!(shown(value))), ("typed_value".to_owned(), typed(value))]);
    }
    object
}
