//! The wire format: XML-RPC as a serde data format.
//!
//! This crate is internal to Synod. Only the items that `synod-client` or an example of `synod` shows are a public API.
//!
//! The codec reads XML with quick-xml (`pull.rs`). It has its own writer, because the written bytes are a stored format.
//!
//! | Rust | XML-RPC |
//! |---|---|
//! | `i8`…`i64`, `u8`…`u64` | `<int>` within 32 bits, `<i8>` outside; beyond `i64` rejected |
//! | `bool` | `<boolean>` 0 or 1 |
//! | `f32`, `f64` | `<double>`, never with an exponent; `<int>` is also accepted |
//! | `str`, `char`, unit enum variants | `<string>` |
//! | [`Bytes`] (serde bytes) | `<base64>` |
//! | [`DateTime`] | `<dateTime.iso8601>` |
//! | sequences, tuples | `<array>` |
//! | structs, maps with string or integer keys | `<struct>`; a member that is `None` is left out |
//! | enum variants with data | `<struct>` with one member, which has the variant's name |
//! | `()`, `None` elsewhere | `<nil/>`, where nil is allowed |
//!
//! # Written and accepted forms
//!
//! The reader accepts every unambiguous form that client libraries in some twenty languages write. The fault for an
//! invalid date, boolean or type lists the accepted forms.
//!
//! | Topic | Written | Accepted |
//! |---|---|---|
//! | integer | `<int>`; beyond 32 bits `<i8>`, but see [`WithI8`] | `int` `i1` `i2` `i4` `i8` `biginteger`, of up to 64 bits; a sign, leading zeros; for a Rust type of 64 bits also a `string` of digits and a whole `double` |
//! | boolean | `0`, `1` | `0`, `1`, `false`, `true` |
//! | double | digits with a point, no exponent | `double` `ex:float`, also with an exponent; an integer for a Rust `f64`; no `inf`, no `nan` |
//! | string | `<string>`, with `& < >` and `\r` escaped | `string` or no tag at all; CDATA, references; white space is kept, a line end is LF |
//! | date | `19980717T14:08:55`, fraction and zone if there are any | `dateTime.iso8601` `ex:dateTime`, in the forms of [`DateTime`] |
//! | bytes | `<base64>` without white space | white space anywhere |
//! | array | `<array><data>…</data></array>` | also `<array/>`, `<data/>` |
//! | struct | name, then value | also value, then name; duplicate names are rejected |
//! | nil | where it is allowed | `nil` `ex:nil`, for an `Option` and for a [`Value`] |
//! | calls | `<params>` always | also without |
//! | encoding | UTF-8 | UTF-8; UTF-16 with a byte order mark; if declared, US-ASCII, ISO-8859-1 and the encodings of the WHATWG Encoding Standard |
//!
//! White space around a number, a boolean, a date and a method's name is ignored. Any prefix is accepted instead of
//! `ex:`, and `i1`, `i2`, `i8` and `biginteger` may have one too. Other vendor types (`ex:bigdecimal`, `ex:dom`,
//! `ex:serializable`) are not supported; the fault lists the supported types.
//!
//! JSON clients send and receive the same values: see [`to_json`].
//!
//! # How a call is read
//!
//! A call is read in two phases, because its method determines the types of its parameters. [`text()`] decodes the
//! bytes and checks the characters, [`Call::parse`] reads up to the method name, and [`Call::params`] deserializes the
//! rest directly from the tokens, without building a tree. Data without a fixed type becomes a [`Value`].
//!
//! # Invariants
//!
//! - No input causes a panic, a recursion deeper than [`Limits::depth`], or a copy of text that can be borrowed.
//! - quick-xml checks that end tags match. `pull.rs` and `decode.rs` check that there is exactly one root, that
//!   references are valid, and that tags appear only where the grammar allows them.
//! - Reading a type directly gives the same result, or the same kind of error, as reading a [`Value`] first and the
//!   type from it.
//! - Dropping a deeply nested [`Value`] needs no more stack than a flat one, and the writer rejects values that nest
//!   too deeply to be read.
//! - Readers have headroom over writers: with [`Limits::CALL`] and [`Limits::RESPONSE`] they accept any message that
//!   wraps a value that [`to_fragment`] accepts.
//! - Everything that [`to_call`] and [`to_response`] write decodes to an equal value; they reject all other values.
//!
//! # Caveats
//!
//! The reader skips attributes unchecked, so it does not notice an ill-formed one (a repeated name, an unknown entity).
//! It treats a tag name with invalid characters as an unknown tag, and reads a literal `]]>` in text, which XML
//! forbids, as text. It ignores the `charset` of the `Content-Type` header.
//!
//! The text of a skipped scalar, such as an unknown member's value, is not checked. A [`Fragment`] counts as one value,
//! however deeply it nests.
//!
//! In a `#[serde(untagged)]` enum, serde buffers the value and applies looser rules: put [`Bytes`] before strings (a
//! string accepts bytes that are valid UTF-8) and [`DateTime`] after them (a date accepts a string that looks like
//! one).

mod containers;
mod datetime;
mod de;
mod decode;
mod encode;
mod error;
mod escape;
pub mod flattened;
mod json;
mod params;
mod pull;
mod scalar;
mod ser;
mod shape;
mod text;
mod value;
mod wide;

#[cfg(test)]
mod tests;

pub use datetime::DateTime;
pub use decode::{Call, from_fragment, from_response};
pub use encode::to_exact_value;
pub use encode::{ArrayResponse, to_call, to_fault, to_fragment, to_response, to_response_with_nil, to_value};
pub use error::{DecodeError, DecodeErrorKind, EncodeError, Fault};
pub use json::to_json_preserving;
pub use json::{from_json, to_json};
pub use params::from_params;
pub use shape::{Probe, Shape};
pub use text::text;
pub use value::{Bytes, Fragment, Value};
pub use wide::{I8, WithI8, any_u64};
pub use wide::{string_or_u64, without_point};

/// The deepest nesting of a stored value: the default of [`Limits::depth`], and the limit for the writer.
const DEPTH: usize = 64;
/// The extra nesting levels that a message may add around a stored value. For example, a watch event in a multicall
/// adds six.
const HEADROOM: usize = 16;

/// How large a message may be. Each limit has its own fault text, with code −32600.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of the body, before any decoding. Default 4 MiB.
    pub body_bytes: usize,
    /// Levels of nested values; a parameter has depth 1. Default 64, which is also the writer's limit. This bounds the
    /// stack: a few kilobytes per level in a build without optimization.
    pub depth: usize,
    /// The total number of values, including arrays and structs. Default 100,000.
    pub values: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { body_bytes: 4 << 20, depth: DEPTH, values: 100_000 }
    }
}

impl Limits {
    /// The limits for calls. The depth has headroom, so that a value of maximum depth still fits inside a transaction,
    /// a multicall or a peer's message. [`to_fragment`] enforces the depth of the value itself.
    pub const CALL: Self = Self { body_bytes: 4 << 20, depth: DEPTH + HEADROOM, values: 100_000 };

    /// The limits for a node's responses. They allow the largest result that a cluster within its own limits can
    /// return, which is the list of all locks. The number of values is bounded only by the size.
    pub const RESPONSE: Self = Self { body_bytes: 64 << 20, depth: DEPTH + HEADROOM, values: usize::MAX };

    /// The error for nesting beyond [`Self::depth`]. The reported limit excludes [`HEADROOM`], because a stored value
    /// cannot use those levels.
    fn too_deep(&self) -> EncodeError {
        EncodeError::Depth(if self.depth == DEPTH + HEADROOM { DEPTH } else { self.depth })
    }
}
