//! The JSON form of XML-RPC values, for JSON clients.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{Serialize, SerializeMap as _, Serializer};
use serde_json::error::Category;

use super::Limits;
use super::error::DecodeError;
use super::escape::illegal_char;
use super::text::text;
use super::value::Value;
use super::wide::exact_i64;

/// The member names that tag the types that JSON lacks. A base64 or date value is written as an object with only that
/// member.
const BASE64: &str = "base64";
const DATE_TIME: &str = "dateTime.iso8601";
/// An extra member, always null, that marks an object as a plain struct although it looks like bytes or a date. No
/// stored value contains null.
const STRUCT: &str = "struct";

/// The JSON form of a value:
///
/// | XML-RPC | JSON |
/// |---|---|
/// | `int`, `i8` | a number without a point |
/// | `double` | a number; a whole one beyond 32 bits has no point |
/// | `string`, `boolean` | the same |
/// | `base64` | `{"base64": "aGVsbG8="}` |
/// | `dateTime.iso8601` | `{"dateTime.iso8601": "19980717T14:08:55"}` |
/// | `array`, `struct` | an array, an object |
/// | `nil` | `null` |
///
/// A struct whose only member is a string named `base64` or `dateTime.iso8601` looks like these, and is read as such.
#[must_use]
pub fn to_json(value: &Value) -> Vec<u8> {
    to_json_preserving(value, &[])
}

/// Like [`to_json`], but writes the struct members named in `members` losslessly, so that [`from_json`] restores them
/// exactly. Within these members a whole double keeps its decimal point, and a struct that looks like bytes or a date
/// gets the extra member `"struct": null`.
pub fn to_json_preserving(value: &Value, members: &[&str]) -> Vec<u8> {
    // All names of members are strings, so this cannot fail.
    serde_json::to_vec(&JsonView { value, preserved: members, is_exact: false }).unwrap_or_default()
}

/// Reads a value from its JSON form. An outermost object is a struct in any case. It does not count for the depth: in a
/// call it holds the parameters. `{"base64": "text", "struct": null}` is a struct with only the first member.
///
/// # Errors
///
/// The text is no JSON, has a member twice or an integer beyond 64 bits, holds characters that XML cannot carry, or
/// exceeds a limit.
pub fn from_json(body: &[u8], limits: &Limits) -> Result<Value, DecodeError> {
    let text = text(body, limits)?;
    let count = Cell::new(0);
    let mut json = serde_json::Deserializer::from_str(&text);
    let read = Nested { depth: 0, count: &count, limits }.deserialize(&mut json);
    let value = read.and_then(|value| json.end().map(|()| value)).map_err(|error| match error.classify() {
        Category::Data => DecodeError::request(error.to_string()),
        _ => DecodeError::not_well_formed(format!("invalid JSON: {error}")),
    })?;
    match long_integer(&text) {
        None => Ok(value),
        Some(digits) => Err(DecodeError::request(format!(
            "an integer of {} digits does not fit in 64 bits; send it as a string",
            digits.trim_start_matches('-').len()
        ))),
    }
}

#[derive(Clone, Copy)]
struct JsonView<'a> {
    value: &'a Value,
    /// The names of the members whose content is written exactly.
    preserved: &'a [&'a str],
    /// Whether `value` is inside one of the `preserved` members.
    is_exact: bool,
}

impl Serialize for JsonView<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.value {
            // Write a whole double beyond 32 bits as a JSON integer, because nodes encode large integers as doubles
            // (see `WithI8`).
            Value::Double(number) if !self.is_exact && number.abs() > f64::from(i32::MAX) => match exact_i64(*number) {
                Ok(number) => serializer.serialize_i64(number),
                Err(_) => serializer.serialize_f64(*number),
            },
            Value::DateTime(date) => serializer.collect_map([(DATE_TIME, date.to_string())]),
            Value::Base64(bytes) => serializer.collect_map([(BASE64, STANDARD.encode(bytes))]),
            Value::Array(elements) => serializer.collect_seq(elements.iter().map(|value| Self { value, ..*self })),
            Value::Struct(members) => {
                let mut object = serializer.serialize_map(None)?;
                for (name, value) in members {
                    let is_exact = self.is_exact || self.preserved.contains(&name.as_str());
                    object.serialize_entry(name, &Self { value, is_exact, ..*self })?;
                }
                if self.is_exact && members.len() == 1 && type_tag(members).is_some() {
                    object.serialize_entry(STRUCT, &())?;
                }
                object.end()
            }
            flat => flat.serialize(serializer),
        }
    }
}

/// Reads a value at this depth.
#[derive(Clone, Copy)]
struct Nested<'a> {
    depth: usize,
    /// The number of values so far.
    count: &'a Cell<usize>,
    limits: &'a Limits,
}

impl Nested<'_> {
    fn inner<E: de::Error>(self) -> Result<Self, E> {
        let Limits { depth, values, .. } = *self.limits;
        if self.depth >= depth {
            return Err(E::custom(self.limits.too_deep()));
        }
        self.count.set(self.count.get() + 1);
        if self.count.get() > values {
            return Err(E::custom(format!("number of values exceeds the limit of {values}")));
        }
        Ok(Self { depth: self.depth + 1, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Nested<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Nested<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_bool<E: de::Error>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::Boolean(flag))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Int(number))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Value, E> {
        // The fallback value is never returned to a caller, because `from_json` rejects integers beyond `i64` with
        // `long_integer`.
        Ok(Value::Int(i64::try_from(number).unwrap_or(i64::MAX)))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Double(number))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        check_characters(text)?;
        Ok(Value::String(text.to_owned()))
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Nil)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Value, A::Error> {
        let mut array = Vec::new();
        while let Some(element) = elements.next_element_seed(Inner(self))? {
            array.push(element);
        }
        Ok(Value::Array(array))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut map = BTreeMap::new();
        while let Some(name) = members.next_key::<String>()? {
            check_characters(&name)?;
            match map.entry(name) {
                Entry::Vacant(entry) => _ = entry.insert(members.next_value_seed(Inner(self))?),
                Entry::Occupied(entry) => {
                    let name = entry.key().escape_debug().to_string();
                    return Err(de::Error::custom(format!("duplicate member '{name}'")));
                }
            }
        }
        if self.depth == 0 { Ok(Value::Struct(map)) } else { from_object(map) }
    }
}

/// Reads an element or a member of a value.
struct Inner<'a>(Nested<'a>);

impl<'de> DeserializeSeed<'de> for Inner<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.0.inner()?.deserialize(deserializer)
    }
}

/// Converts an object to a struct, unless it has the form of a type that JSON lacks.
fn from_object<E: de::Error>(mut members: BTreeMap<String, Value>) -> Result<Value, E> {
    match (type_tag(&members), members.len()) {
        (Some((BASE64, text)), 1) => {
            let bytes = STANDARD.decode(text);
            return bytes.map(Value::Base64).map_err(|error| E::custom(format!("invalid base64: {error}")));
        }
        (Some((_, text)), 1) => return text.parse().map(Value::DateTime).map_err(E::custom),
        (Some(_), 2) if members.get(STRUCT) == Some(&Value::Nil) => _ = members.remove(STRUCT),
        _ => {}
    }
    Ok(Value::Struct(members))
}

/// If the object has a string member named `base64` or `dateTime.iso8601`, returns that member's name and text.
fn type_tag(members: &BTreeMap<String, Value>) -> Option<(&'static str, &str)> {
    [BASE64, DATE_TIME].into_iter().find_map(|name| match members.get(name) {
        Some(Value::String(text)) => Some((name, text.as_str())),
        _ => None,
    })
}

/// Refuses characters that a JSON escape can express but an XML response cannot carry.
fn check_characters<E: de::Error>(text: &str) -> Result<(), E> {
    match illegal_char(text) {
        None => Ok(()),
        Some(c) => Err(E::custom(format!(
            "a string contains U+{:04X}, which XML does not allow and nodes do not store; send it as base64",
            u32::from(c)
        ))),
    }
}

/// Finds the first integer literal beyond 64 bits in a valid JSON text. This needs its own scan, because the JSON
/// parser silently rounds such a number to a double.
fn long_integer(text: &str) -> Option<&str> {
    let bytes = text.as_bytes();
    let (mut at, mut is_in_string) = (0, false);
    while at < bytes.len() {
        match bytes[at] {
            b'"' => is_in_string = !is_in_string,
            // Skips the escaped character, which may be a quote.
            b'\\' => at += 1,
            b'-' | b'0'..=b'9' if !is_in_string => {
                let is_part = |byte: &&u8| matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E' | b'0'..=b'9');
                let number = &text[at..at + bytes[at..].iter().take_while(is_part).count()];
                if !number.contains(['.', 'e', 'E']) && number.parse::<i64>().is_err() {
                    return Some(number);
                }
                at += number.len();
                continue;
            }
            _ => {}
        }
        at += 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::super::DecodeErrorKind;
    use super::*;

    fn read(text: &str) -> Result<Value, DecodeError> {
        from_json(text.as_bytes(), &Limits::default())
    }

    #[test]
    fn values_round_trip_through_json() {
        let date = Value::DateTime("19980717T14:08:55".parse().unwrap());
        let members =
            BTreeMap::from([("base64".to_owned(), 5.into()), ("ü\"\\".to_owned(), Value::Base64(vec![0, 255]))]);
        let all = vec![
            i64::MAX.into(),
            i64::MIN.into(),
            Value::Double(0.5),
            Value::Double(6.02e23),
            "99999999999999999999 \\\" 99999999999999999999".into(),
            true.into(),
            date,
            Value::Nil,
            Value::Array(vec![]),
            Value::Struct(members),
            Value::Struct(BTreeMap::new()),
        ];
        let all = Value::Array(all);
        assert_eq!(read(str::from_utf8(&to_json(&all)).unwrap()).unwrap(), all);
        let bytes = Value::Array(vec![Value::Base64(b"hello".to_vec())]);
        assert_eq!(to_json(&bytes), br#"[{"base64":"aGVsbG8="}]"#);
        assert_eq!(to_json(&Value::Double(1e12)), b"1000000000000", "a number of the node's own");
        assert_eq!(to_json(&Value::Double(5.0)), b"5.0");
    }

    #[test]
    fn invalid_or_oversized_json_is_refused() {
        let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(read(&nested(65)).is_ok(), "64 levels in the list of parameters");
        let many = format!("[{}0]", "0,".repeat(100_000));
        for (text, why) in [
            (&*nested(66), "depth exceeds the limit of 64"),
            (&*nested(1 << 20), "depth exceeds the limit of 64"),
            (&*many, "values exceeds the limit of 100000"),
            ("[9223372036854775808]", "19 digits does not fit in 64 bits"),
            ("[-123456789012345678901234567890]", "30 digits does not fit in 64 bits"),
            (r#"{"a": 1, "\u0061": 2}"#, "duplicate member 'a'"),
            (r#"["\u0000"]"#, "U+0000"),
            (r#"[{"\uffff": 1}]"#, "U+FFFF"),
            (r#"[{"base64": "?"}]"#, "invalid base64"),
            (r#"[{"dateTime.iso8601": "today"}]"#, "date"),
        ] {
            let error = read(text).unwrap_err();
            assert_eq!(error.kind(), DecodeErrorKind::InvalidRequest, "{error}");
            assert!(error.message().contains(why), "{error}");
        }
        for text in ["", "[", "[1] 2", "[1e999]", "[01]", "[NaN]", r#"["\ud800"]"#, "{1: 2}", "[1,]"] {
            assert_eq!(read(text).unwrap_err().kind(), DecodeErrorKind::NotWellFormed, "{text}");
        }
        assert_eq!(from_json(b"[\"\xff\"]", &Limits::default()).unwrap_err().kind(), DecodeErrorKind::Character);
    }
}
