//! Writes messages; `ser.rs` writes the values in them.

use serde::Serialize;

use super::Limits;
use super::decode::value_from_fragment;
use super::error::{EncodeError, Fault};
use super::escape::{push_int, push_text};
use super::ser::{CallParams, Encoder, Inner, Nil};
use super::text::is_method_name;
use super::value::Value;

const DECLARATION: &[u8] = b"<?xml version=\"1.0\"?>";

/// Appends a call to `out`. `params` is a tuple, sequence or unit; each element becomes one `<param>`.
///
/// # Errors
///
/// An [`EncodeError`] if a value cannot be written; then `out` is unchanged.
pub fn to_call<P: Serialize + ?Sized>(method: &str, params: &P, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    if !is_method_name(method) {
        return Err(EncodeError::Method(method.to_owned()));
    }
    write_or_roll_back(out, Nil::OnlyMembers, |encoder| {
        encoder.out.extend_from_slice(DECLARATION);
        encoder.out.extend_from_slice(b"<methodCall><methodName>");
        encoder.out.extend_from_slice(method.as_bytes());
        encoder.out.extend_from_slice(b"</methodName><params>");
        params.serialize(CallParams(encoder))?;
        encoder.out.extend_from_slice(b"</params></methodCall>");
        Ok(())
    })
}

/// Appends a response with one result to `out`.
///
/// # Errors
///
/// An [`EncodeError`] if the value cannot be written, nil included; then `out` is unchanged.
pub fn to_response<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    response(value, Nil::OnlyMembers, out)
}

/// Like [`to_response`], for methods whose help documents a nil result.
///
/// Members that are `None` are still left out.
///
/// # Errors
///
/// Those of [`to_response`], except for nil.
pub fn to_response_with_nil<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    response(value, Nil::Allowed, out)
}

fn response<T: Serialize + ?Sized>(value: &T, nil: Nil, out: &mut Vec<u8>) -> Result<(), EncodeError> {
    write_or_roll_back(out, nil, |encoder| {
        encoder.out.extend_from_slice(DECLARATION);
        encoder.out.extend_from_slice(b"<methodResponse><params><param><value>");
        value.serialize(Inner::new(encoder))?;
        encoder.out.extend_from_slice(b"</value></param></params></methodResponse>");
        Ok(())
    })
}

/// A response whose only result is an array written element by element. An element that cannot be written, or is too
/// long, leaves nothing in the output, so the caller can write a substitute.
#[derive(Debug)]
pub struct ArrayResponse<'o> {
    out: &'o mut Vec<u8>,
}

impl<'o> ArrayResponse<'o> {
    /// Appends the beginning of the response to `out`.
    pub fn begin(out: &'o mut Vec<u8>) -> Self {
        out.reserve(1024);
        out.extend_from_slice(DECLARATION);
        out.extend_from_slice(b"<methodResponse><params><param><value><array><data>");
        Self { out }
    }

    /// Appends an element.
    ///
    /// # Errors
    ///
    /// An [`EncodeError`] if the element cannot be written, nil included; then nothing is appended.
    pub fn push<T: Serialize + ?Sized>(&mut self, element: &T) -> Result<(), EncodeError> {
        let start = self.out.len();
        let result = Encoder::in_array(self.out).element("<value>", element, "</value>");
        if result.is_err() {
            self.out.truncate(start);
        }
        result
    }

    /// Appends an element if it takes at most this number of bytes, and returns its length; `None` if it would take
    /// more.
    ///
    /// # Errors
    ///
    /// Those of [`Self::push`].
    pub fn push_within<T: Serialize + ?Sized>(
        &mut self,
        bytes: usize,
        element: &T,
    ) -> Result<Option<usize>, EncodeError> {
        let start = self.out.len();
        self.push(element)?;
        let taken = self.out.len() - start;
        if taken > bytes {
            self.out.truncate(start);
        }
        Ok((taken <= bytes).then_some(taken))
    }

    /// Appends the end of the response.
    pub fn end(self) {
        self.out.extend_from_slice(b"</data></array></value></param></params></methodResponse>");
    }
}

/// Appends a fault response to `out`. A character that XML cannot carry becomes U+FFFD, so this cannot fail.
pub fn to_fault(fault: &Fault, out: &mut Vec<u8>) {
    out.extend_from_slice(DECLARATION);
    out.extend_from_slice(b"<methodResponse><fault><value><struct><member><name>faultCode</name><value><int>");
    push_int(out, fault.code.into());
    out.extend_from_slice(b"</int></value></member><member><name>faultString</name><value><string>");
    // `push_text` cannot fail when it is given a replacement character.
    let _ = push_text(out, &fault.string, Some("\u{fffd}"));
    out.extend_from_slice(b"</string></value></member></struct></value></fault></methodResponse>");
}

/// The canonical text of a value without the surrounding `<value>`, such as `<int>5</int>`. Equal values have equal
/// texts, because members are sorted by name. Nil is allowed.
///
/// # Errors
///
/// Doubles and strings that cannot be sent, and values that nest too deeply.
pub fn to_fragment(value: &Value) -> Result<String, EncodeError> {
    // Capacity for the tags, and for a string that needs no escapes: most values then take one allocation.
    let text = if let Value::String(text) = value { text.len() } else { 0 };
    fragment(value, 32 + text, Nil::Allowed)
}

/// The value that a reader would get if `value` were sent. Nil is allowed.
///
/// # Errors
///
/// An [`EncodeError`] if the value cannot be sent.
pub fn to_value<T: Serialize + ?Sized>(value: &T) -> Result<Value, EncodeError> {
    read_back(&fragment(value, 0, Nil::Allowed)?)
}

/// Like [`to_value`], but accepts `None` only as a struct's field, which becomes nil.
///
/// # Errors
///
/// Those of [`to_value`], and [`EncodeError::Nil`] for `()` and any other `None`.
pub fn to_exact_value<T: Serialize + ?Sized>(value: &T) -> Result<Value, EncodeError> {
    read_back(&fragment(value, 0, Nil::OnlyFields)?)
}

/// Encoding and then decoding is slower than a dedicated serializer, but guarantees the same rules as on the wire.
fn read_back(text: &str) -> Result<Value, EncodeError> {
    let limits = Limits { body_bytes: usize::MAX, values: usize::MAX, ..Limits::default() };
    // Text written here can be read back, unless it contains an invalid `Fragment` or a map with the same key twice.
    value_from_fragment(text, &limits).map_err(|error| EncodeError::Fragment(error.message().to_owned()))
}

fn fragment<T: Serialize + ?Sized>(value: &T, capacity: usize, nil: Nil) -> Result<String, EncodeError> {
    let mut out = Vec::with_capacity(capacity);
    value.serialize(Inner::new(&mut Encoder::new(&mut out, nil)))?;
    // The encoder only writes UTF-8. If a bug broke that, return an error instead of panicking.
    String::from_utf8(out).map_err(|error| EncodeError::Fragment(error.to_string()))
}

/// Runs `write`, and removes its output if it fails.
fn write_or_roll_back(
    out: &mut Vec<u8>,
    nil: Nil,
    write: impl FnOnce(&mut Encoder<'_>) -> Result<(), EncodeError>,
) -> Result<(), EncodeError> {
    // Enough for most messages, which avoids repeated growth.
    out.reserve(1024);
    let start = out.len();
    let result = write(&mut Encoder::new(out, nil));
    if result.is_err() {
        out.truncate(start);
    }
    result
}
