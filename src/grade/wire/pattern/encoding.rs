//! The encodings that a pattern can apply to a part of a message.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use synod_xmlrpc::{Limits, Value, from_json, to_json};

use crate::wire::{from_text, to_text};

#[derive(Clone, Copy, Debug)]
pub(crate) enum Encoding {
    /// A string with the base64 of UTF-8.
    Base64,
    /// UTF-8 in XML-RPC's own binary type.
    Bytes,
    /// A string that contains JSON.
    Json,
    Negated,
}

impl Encoding {
    pub(crate) const NAMED: [(&str, Self); 3] =
        [("base64", Self::Base64), ("bytes", Self::Bytes), ("json", Self::Json)];

    pub(crate) fn encode(self, value: &Value) -> Option<Value> {
        match self {
            Self::Base64 => Some(STANDARD.encode(to_text(value)).into()),
            Self::Bytes => Some(Value::Base64(to_text(value).into_bytes())),
            Self::Json => String::from_utf8(to_json(value)).ok().map(Value::String),
            Self::Negated => self.decode(value),
        }
    }

    pub(crate) fn decode(self, value: &Value) -> Option<Value> {
        let text = |bytes: &[u8]| str::from_utf8(bytes).ok().map(from_text);
        match (self, value) {
            (Self::Base64, Value::String(encoded)) => text(&STANDARD.decode(encoded.trim()).ok()?),
            (Self::Bytes, Value::Base64(bytes)) => text(bytes),
            (Self::Json, Value::String(json)) => from_json(json.as_bytes(), &Limits::default()).ok(),
            (Self::Negated, Value::Int(number)) => number.checked_neg().map(Value::Int),
            (Self::Negated, Value::Double(number)) => Some(Value::Double(-number)),
            _ => None,
        }
    }
}
