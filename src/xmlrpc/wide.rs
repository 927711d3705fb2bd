//! Integers beyond 32 bits.
//!
//! `<i8>` is an extension, and clients without it cannot parse a response that contains one. So a server wraps its
//! responses in [`WithI8`], which writes an integer beyond 32 bits as
//!
//! - a `<double>` if that is exact, which it is up to 2⁵³: clients can calculate with it, and send it back;
//! - else a `<string>` of its digits.
//!
//! The reader accepts both for an `i64` or a `u64`. Under `#[serde(flatten)]` and in untagged enums serde converts the
//! values itself and accepts neither; such a field needs `deserialize_with = "any_u64"`.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, Deserialize, Deserializer, Visitor};
use serde::ser::{Serialize, Serializer};

use super::error::DecodeError;
use super::escape::{push_f64, push_int};
use super::scalar::parse_int;
use super::{Shape, Value};

/// The largest magnitude up to which a double represents every integer exactly.
const EXACT: i64 = 1 << 53;

/// Where integers beyond 32 bits are written as `<i8>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum I8 {
    /// Everywhere: for programs that support the extension.
    Everywhere,
    /// Only in a [`Fragment`](super::Fragment), which keeps the types that its author chose.
    InFragments,
    /// Nowhere.
    Nowhere,
}

const IN_FRAGMENTS: &str = "$synod::xmlrpc::I8::InFragments";
const NOWHERE: &str = "$synod::xmlrpc::I8::Nowhere";

impl I8 {
    /// Recognizes the newtype names that carry this setting to the encoder.
    pub(super) fn from_newtype_name(name: &str) -> Option<Self> {
        match name {
            IN_FRAGMENTS => Some(Self::InFragments),
            NOWHERE => Some(Self::Nowhere),
            _ => None,
        }
    }
}

/// A value that is written with `<i8>` only where it is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WithI8<T>(
    /// Where `<i8>` is allowed.
    pub I8,
    /// The value.
    pub T,
);

impl<T: Serialize> Serialize for WithI8<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            I8::Everywhere => self.1.serialize(serializer),
            I8::InFragments => serializer.serialize_newtype_struct(IN_FRAGMENTS, &self.1),
            I8::Nowhere => serializer.serialize_newtype_struct(NOWHERE, &self.1),
        }
    }
}

/// Writes an integer beyond 32 bits without `<i8>`.
pub(super) fn push_without_i8(out: &mut Vec<u8>, number: i64) {
    if number.unsigned_abs() <= EXACT.unsigned_abs() {
        out.extend_from_slice(b"<double>");
        push_f64(out, number as f64);
        out.extend_from_slice(b"</double>");
    } else {
        out.extend_from_slice(b"<string>");
        push_int(out, number);
        out.extend_from_slice(b"</string>");
    }
}

/// Replaces `<i8>` in the fragment that begins at `start`. No text in a fragment can look like this tag, because texts
/// are escaped.
pub(super) fn rewrite(out: &mut Vec<u8>, start: usize) {
    let fragment = out.split_off(start);
    let fragment = String::from_utf8_lossy(&fragment);
    let mut parts = fragment.split("<i8>");
    out.extend_from_slice(parts.next().unwrap_or_default().as_bytes());
    for part in parts {
        let number = part.split_once("</i8>").and_then(|(digits, rest)| Some((digits.parse().ok()?, rest)));
        if let Some((number, rest)) = number {
            push_without_i8(out, number);
            out.extend_from_slice(rest.as_bytes());
        } else {
            out.extend_from_slice(b"<i8>");
            out.extend_from_slice(part.as_bytes());
        }
    }
}

/// The integer that a double represents.
pub(super) fn exact_i64(number: f64) -> Result<i64, DecodeError> {
    if number.fract() == 0.0 && number.abs() <= EXACT as f64 {
        Ok(number as i64)
    } else {
        Err(DecodeError::mismatch("an integer", format_args!("the double {number:?}")))
    }
}

/// Removes the `.0` from an integer beyond 32 bits that was sent as a double, and then converted to a string. Any other
/// string is unchanged.
#[must_use]
pub fn without_point(text: &str) -> &str {
    let is_sent_as_double = |number: i64| i32::try_from(number).is_err() && (-EXACT..=EXACT).contains(&number);
    text.strip_suffix(".0").filter(|digits| digits.parse().is_ok_and(is_sent_as_double)).unwrap_or(text)
}

/// The types that [`any_u64`] can read: `u64` and `Option<u64>`.
pub trait AnyU64: From<u64> {
    /// The newtype name by which a [`Probe`](super::Probe) recognizes it.
    const NAME: &'static str;
}

impl AnyU64 for u64 {
    const NAME: &'static str = "$synod::xmlrpc::any_u64";
}

impl AnyU64 for Option<u64> {
    const NAME: &'static str = "$synod::xmlrpc::any_u64::Option";
}

/// The shape of the type that [`any_u64`] or [`string_or_u64`] reads under this name.
pub(super) fn shape_named(name: &str) -> Option<Shape> {
    match name {
        <u64 as AnyU64>::NAME => Some(Shape::Int),
        <Option<u64> as AnyU64>::NAME => Some(Shape::Optional(Box::new(Shape::Int))),
        STRING_OR_U64 => Some(Shape::Optional(Box::new(Shape::String))),
        _ => None,
    }
}

/// Reads a `u64`, or an `Option` that has a value, in any of the forms above, also from serde's buffers.
///
/// # Errors
///
/// The value has none of these forms, or is negative.
pub fn any_u64<'de, D: Deserializer<'de>, T: AnyU64>(deserializer: D) -> Result<T, D::Error> {
    struct AnyVisitor<T>(PhantomData<T>);
    impl<'de, T: AnyU64> Visitor<'de> for AnyVisitor<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a non-negative integer")
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<T, E> {
            Ok(number.into())
        }

        fn visit_i64<E: de::Error>(self, number: i64) -> Result<T, E> {
            let number = u64::try_from(number);
            number.map(T::from).map_err(|_| E::custom("expected a non-negative integer"))
        }

        fn visit_f64<E: de::Error>(self, number: f64) -> Result<T, E> {
            self.visit_i64(exact_i64(number).map_err(E::custom)?)
        }

        fn visit_str<E: de::Error>(self, digits: &str) -> Result<T, E> {
            self.visit_i64(parse_int(without_point(digits)).map_err(E::custom)?)
        }

        fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<T, D::Error> {
            inner.deserialize_any(self)
        }
    }
    deserializer.deserialize_newtype_struct(T::NAME, AnyVisitor(PhantomData))
}

const STRING_OR_U64: &str = "$synod::xmlrpc::string_or_u64";

/// Reads an optional string. A non-negative integer or whole double becomes its digits.
///
/// # Errors
///
/// The value is none of these.
pub fn string_or_u64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    struct TextVisitor;
    impl<'de> Visitor<'de> for TextVisitor {
        type Value = Option<String>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string")
        }

        fn visit_u64<E: de::Error>(self, number: u64) -> Result<Self::Value, E> {
            Ok(Some(number.to_string()))
        }

        fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<Self::Value, D::Error> {
            let read = match Value::deserialize(inner)? {
                number @ (Value::Int(_) | Value::Double(_)) => any_u64(number).and_then(|id| self.visit_u64(id)),
                other => Option::deserialize(other),
            };
            read.map_err(|error| de::Error::custom(error.message()))
        }
    }
    deserializer.deserialize_newtype_struct(STRING_OR_U64, TextVisitor)
}
