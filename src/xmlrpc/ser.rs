//! The serializers: [`Inner`] writes the content of a value, [`CallParams`] a parameter list, and [`Text`] a member
//! name, a date or a fragment.

use std::fmt::{self, Write as _};

use base64::Engine as _;
use serde::Serialize;
use serde::ser::{self, Impossible, Serializer};

use super::DEPTH;
use super::datetime::DATE_TIME;
use super::error::EncodeError;
use super::escape::{push_f32, push_f64, push_int, push_text};
use super::scalar::BASE64;
use super::value::FRAGMENT;
use super::wide::{I8, push_without_i8, rewrite};

type Written = Result<(), EncodeError>;

/// Where `None` and `()` are accepted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Nil {
    /// Everywhere: a member that is `None` is left out, and the rest become `<nil/>`.
    Allowed,
    /// Only `None` as a member, which is left out.
    OnlyMembers,
    /// Only `None` directly in a struct's field, which becomes `<nil/>`. A reader could not restore a map's entry or a `Some(None)`.
    OnlyFields,
}

/// The output buffer and the encoding options.
pub(super) struct Encoder<'o> {
    pub(super) out: &'o mut Vec<u8>,
    nil: Nil,
    /// The number of open arrays and structs.
    depth: usize,
    /// Set when a member's value turns out to be `None`. The code that wrote the member's name then removes the member
    /// from the output.
    absent: bool,
    /// Where `<i8>` is allowed.
    i8: I8,
}

impl<'o> Encoder<'o> {
    pub(super) fn new(out: &'o mut Vec<u8>, nil: Nil) -> Self {
        Self { out, nil, depth: 0, absent: false, i8: I8::Everywhere }
    }

    /// Creates an encoder for the elements of an array. The caller writes the array's own tags.
    pub(super) fn in_array(out: &'o mut Vec<u8>) -> Self {
        Self { out, nil: Nil::OnlyMembers, depth: 1, absent: false, i8: I8::Everywhere }
    }

    #[inline]
    fn tagged(&mut self, open: &str, write: impl FnOnce(&mut Vec<u8>), close: &str) -> Written {
        self.out.extend_from_slice(open.as_bytes());
        write(self.out);
        self.out.extend_from_slice(close.as_bytes());
        Ok(())
    }

    fn nil(&mut self) -> Written {
        if self.nil != Nil::Allowed {
            return Err(EncodeError::Nil);
        }
        self.tagged("<nil/>", |_| {}, "")
    }

    /// Writes text that is markup already.
    fn fragment<T: Serialize + ?Sized>(&mut self, text: &T) -> Written {
        let start = self.out.len();
        text.serialize(Text { out: self.out, escaped: false })?;
        if self.i8 == I8::Nowhere {
            rewrite(self.out, start);
        }
        Ok(())
    }

    /// Checks the nesting depth before a value is written. The limit bounds stack use, and ensures that readers accept
    /// the output.
    fn check_depth(&self) -> Written {
        if self.depth < DEPTH { Ok(()) } else { Err(EncodeError::Depth(DEPTH)) }
    }

    /// Writes a value between `before` and `after`, which contain its `<value>` tags.
    #[inline]
    pub(super) fn element<T: Serialize + ?Sized>(&mut self, before: &str, value: &T, after: &str) -> Written {
        self.out.extend_from_slice(before.as_bytes());
        self.check_depth()?;
        value.serialize(Inner { encoder: self, member: false })?;
        self.out.extend_from_slice(after.as_bytes());
        Ok(())
    }

    /// Writes the value of a member whose name begins at `start`; removes an optional member if the value is `None`.
    fn member_value<T: Serialize + ?Sized>(&mut self, start: usize, value: &T, is_optional: bool) -> Written {
        self.begin_value()?;
        value.serialize(Inner { encoder: self, member: is_optional })?;
        self.end_member(start);
        Ok(())
    }

    fn begin_value(&mut self) -> Written {
        self.out.extend_from_slice(b"</name><value>");
        self.check_depth()
    }

    /// Opens the struct whose only member holds a variant's data.
    fn begin_variant(&mut self, variant: &str) -> Written {
        self.depth += 1;
        self.out.extend_from_slice(b"<struct><member><name>");
        push_text(self.out, variant, None)?;
        self.begin_value()
    }

    fn end_variant(&mut self) -> Written {
        self.depth -= 1;
        self.out.extend_from_slice(b"</value></member></struct>");
        Ok(())
    }

    fn end_member(&mut self, start: usize) {
        if std::mem::take(&mut self.absent) {
            self.out.truncate(start);
        } else {
            self.out.extend_from_slice(b"</value></member>");
        }
    }
}

/// Writes the content between `<value>` and `</value>`.
pub(super) struct Inner<'e, 'o> {
    encoder: &'e mut Encoder<'o>,
    /// Whether this is a member's value; the member is left out if the value is `None`.
    member: bool,
}

impl<'e, 'o> Inner<'e, 'o> {
    pub(super) fn new(encoder: &'e mut Encoder<'o>) -> Self {
        Self { encoder, member: false }
    }

    /// The serializer for the content of a `Some` or a newtype.
    #[inline]
    fn wrapped(self) -> Self {
        Self { member: self.member && self.encoder.nil != Nil::OnlyFields, ..self }
    }

    fn array(self) -> Result<Elements<'e, 'o>, EncodeError> {
        self.encoder.depth += 1;
        self.encoder.out.extend_from_slice(b"<array><data>");
        Ok(Elements { encoder: self.encoder, params: false })
    }

    fn members(self, are_optional: bool) -> Result<Members<'e, 'o>, EncodeError> {
        self.encoder.depth += 1;
        self.encoder.out.extend_from_slice(b"<struct>");
        Ok(Members { encoder: self.encoder, start: 0, are_optional })
    }
}

/// Generates methods that convert a value to a wider type and write that.
macro_rules! widen {
    ($($method:ident: $from:ty => $to:ident;)*) => {
        $(fn $method(self, value: $from) -> Written { self.$to(value.into()) })*
    };
}

impl<'e, 'o> Serializer for Inner<'e, 'o> {
    type Ok = ();
    type Error = EncodeError;
    type SerializeSeq = Elements<'e, 'o>;
    type SerializeTuple = Elements<'e, 'o>;
    type SerializeTupleStruct = Elements<'e, 'o>;
    type SerializeTupleVariant = Elements<'e, 'o>;
    type SerializeMap = Members<'e, 'o>;
    type SerializeStruct = Members<'e, 'o>;
    type SerializeStructVariant = Members<'e, 'o>;

    widen! {
        serialize_i8: i8 => serialize_i64;
        serialize_i16: i16 => serialize_i64;
        serialize_i32: i32 => serialize_i64;
        serialize_u8: u8 => serialize_i64;
        serialize_u16: u16 => serialize_i64;
        serialize_u32: u32 => serialize_i64;
    }

    fn serialize_i64(self, number: i64) -> Written {
        if i32::try_from(number).is_ok() {
            self.encoder.tagged("<int>", |out| push_int(out, number), "</int>")
        } else if self.encoder.i8 != I8::Everywhere {
            push_without_i8(self.encoder.out, number);
            Ok(())
        } else {
            self.encoder.tagged("<i8>", |out| push_int(out, number), "</i8>")
        }
    }

    fn serialize_u64(self, number: u64) -> Written {
        self.serialize_i64(i64::try_from(number).map_err(|_| EncodeError::Range(number))?)
    }

    fn serialize_bool(self, flag: bool) -> Written {
        self.encoder.tagged("<boolean>", |out| out.push(b'0' + u8::from(flag)), "</boolean>")
    }

    fn serialize_f32(self, number: f32) -> Written {
        if !number.is_finite() {
            return Err(EncodeError::NotFinite);
        }
        self.encoder.tagged("<double>", |out| push_f32(out, number), "</double>")
    }

    fn serialize_f64(self, number: f64) -> Written {
        if !number.is_finite() {
            return Err(EncodeError::NotFinite);
        }
        self.encoder.tagged("<double>", |out| push_f64(out, number), "</double>")
    }

    fn serialize_char(self, c: char) -> Written {
        self.serialize_str(c.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Written {
        self.encoder.out.extend_from_slice(b"<string>");
        push_text(self.encoder.out, text, None)?;
        self.encoder.out.extend_from_slice(b"</string>");
        Ok(())
    }

    /// Formats the value directly into the output, without a temporary string. Every message between nodes has several
    /// such values.
    fn collect_str<T: fmt::Display + ?Sized>(self, value: &T) -> Written {
        let mut text = DisplayedText { out: self.encoder.out, written: Ok(()) };
        text.out.extend_from_slice(b"<string>");
        if write!(text, "{value}").is_err() {
            text.written?;
            return Err(ser::Error::custom("cannot format a value as a string"));
        }
        text.out.extend_from_slice(b"</string>");
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Written {
        self.encoder.tagged("<base64>", |out| push_base64(out, bytes), "</base64>")
    }

    fn serialize_none(self) -> Written {
        if self.member && self.encoder.nil == Nil::OnlyFields {
            self.encoder.tagged("<nil/>", |_| {}, "")
        } else if self.member {
            self.encoder.absent = true;
            Ok(())
        } else {
            self.encoder.nil()
        }
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        value.serialize(self.wrapped())
    }

    fn serialize_unit(self) -> Written {
        self.encoder.nil()
    }

    fn serialize_unit_struct(self, _name: &'static str) -> Written {
        self.encoder.nil()
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Written {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Written {
        match name {
            DATE_TIME => {
                self.encoder.out.extend_from_slice(b"<dateTime.iso8601>");
                value.serialize(Text { out: self.encoder.out, escaped: false })?;
                self.encoder.out.extend_from_slice(b"</dateTime.iso8601>");
                Ok(())
            }
            FRAGMENT => self.encoder.fragment(value),
            _ => match I8::from_newtype_name(name) {
                Some(within) => {
                    let before = std::mem::replace(&mut self.encoder.i8, within);
                    value.serialize(Inner { encoder: &mut *self.encoder, member: self.member })?;
                    self.encoder.i8 = before;
                    Ok(())
                }
                None => value.serialize(self.wrapped()),
            },
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Written {
        self.encoder.begin_variant(variant)?;
        value.serialize(Inner::new(self.encoder))?;
        self.encoder.end_variant()
    }

    fn serialize_seq(self, _len: Option<usize>) -> Result<Elements<'e, 'o>, EncodeError> {
        self.array()
    }

    fn serialize_tuple(self, _len: usize) -> Result<Elements<'e, 'o>, EncodeError> {
        self.array()
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Elements<'e, 'o>, EncodeError> {
        self.array()
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self::SerializeTupleVariant, EncodeError> {
        self.encoder.begin_variant(variant)?;
        self.array()
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Members<'e, 'o>, EncodeError> {
        // Serde writes a struct that has a flattened field as a map of unknown length.
        let are_optional = self.encoder.nil != Nil::OnlyFields || len.is_none();
        self.members(are_optional)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Members<'e, 'o>, EncodeError> {
        self.members(true)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Self::SerializeStructVariant, EncodeError> {
        self.encoder.begin_variant(variant)?;
        self.members(true)
    }
}

/// A writer that escapes a value's `Display` output.
struct DisplayedText<'o> {
    out: &'o mut Vec<u8>,
    /// The result of the last write, since `fmt::Error` carries no cause.
    written: Written,
}

impl fmt::Write for DisplayedText<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.written = push_text(self.out, text, None);
        if self.written.is_ok() { Ok(()) } else { Err(fmt::Error) }
    }
}

fn push_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    // Four characters for every three bytes, padded.
    out.resize(start + bytes.len().div_ceil(3) * 4, 0);
    let written = BASE64.encode_slice(bytes, &mut out[start..]);
    debug_assert_eq!(written.ok(), Some(out.len() - start));
}

/// The elements of an array or of a parameter list.
pub(super) struct Elements<'e, 'o> {
    encoder: &'e mut Encoder<'o>,
    params: bool,
}

impl Elements<'_, '_> {
    fn push<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        if self.params {
            self.encoder.element("<param><value>", value, "</value></param>")
        } else {
            self.encoder.element("<value>", value, "</value>")
        }
    }

    fn finish(&mut self) -> Written {
        if !self.params {
            self.encoder.depth -= 1;
            self.encoder.out.extend_from_slice(b"</data></array>");
        }
        Ok(())
    }
}

macro_rules! elements {
    ($($List:ident: $method:ident;)*) => {$(
        impl ser::$List for Elements<'_, '_> {
            type Ok = ();
            type Error = EncodeError;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
                self.push(value)
            }

            fn end(mut self) -> Written {
                self.finish()
            }
        }
    )*};
}

elements! {
    SerializeSeq: serialize_element;
    SerializeTuple: serialize_element;
    SerializeTupleStruct: serialize_field;
}

impl ser::SerializeTupleVariant for Elements<'_, '_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.push(value)
    }

    fn end(mut self) -> Written {
        self.finish()?;
        self.encoder.end_variant()
    }
}

/// The members of a struct.
pub(super) struct Members<'e, 'o> {
    encoder: &'e mut Encoder<'o>,
    /// Where the last member begins in the output.
    start: usize,
    /// Whether a member that is `None` is left out.
    are_optional: bool,
}

impl Members<'_, '_> {
    /// Writes the opening tags `<member><name>`, and records where the member begins.
    fn begin(&mut self) {
        self.start = self.encoder.out.len();
        self.encoder.out.extend_from_slice(b"<member><name>");
    }

    fn finish(&mut self) -> Written {
        self.encoder.depth -= 1;
        self.encoder.out.extend_from_slice(b"</struct>");
        Ok(())
    }
}

impl ser::SerializeMap for Members<'_, '_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        self.begin();
        key.serialize(Text { out: self.encoder.out, escaped: true })
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        self.encoder.member_value(self.start, value, self.are_optional)
    }

    fn end(mut self) -> Written {
        self.finish()
    }
}

impl ser::SerializeStruct for Members<'_, '_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Written {
        self.begin();
        push_text(self.encoder.out, key, None)?;
        self.encoder.member_value(self.start, value, self.are_optional)
    }

    fn end(mut self) -> Written {
        self.finish()
    }
}

impl ser::SerializeStructVariant for Members<'_, '_> {
    type Ok = ();
    type Error = EncodeError;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Written {
        ser::SerializeStruct::serialize_field(self, key, value)
    }

    fn end(mut self) -> Written {
        self.finish()?;
        self.encoder.end_variant()
    }
}

/// Generates methods that refuse unsupported types.
macro_rules! refuse {
    ($error:expr; $($method:ident($($argument:ty),*) -> $ok:ty;)*) => {
        $(fn $method(self, $(_: $argument),*) -> Result<$ok, EncodeError> { Err($error) })*
    };
    (generic $error:expr; $($method:ident($($argument:ty),*);)*) => {
        $(fn $method<T: Serialize + ?Sized>(self, $(_: $argument,)* _: &T) -> Written {
            Err($error)
        })*
    };
    (scalars $error:expr) => {
        refuse! { $error;
            serialize_bool(bool) -> ();
            serialize_f32(f32) -> ();
            serialize_f64(f64) -> ();
            serialize_bytes(&[u8]) -> ();
            serialize_none() -> ();
            serialize_tuple_variant(&'static str, u32, &'static str, usize)
                -> Self::SerializeTupleVariant;
            serialize_map(Option<usize>) -> Self::SerializeMap;
            serialize_struct(&'static str, usize) -> Self::SerializeStruct;
            serialize_struct_variant(&'static str, u32, &'static str, usize)
                -> Self::SerializeStructVariant;
        }
        refuse! { generic $error;
            serialize_some();
            serialize_newtype_variant(&'static str, u32, &'static str);
        }
    };
}

/// Writes a string or an integer without a tag of its own: a member's name, a date, or a fragment.
struct Text<'a> {
    out: &'a mut Vec<u8>,
    /// Whether to escape the text; `false` for markup.
    escaped: bool,
}

impl Serializer for Text<'_> {
    type Ok = ();
    type Error = EncodeError;
    type SerializeSeq = Impossible<(), EncodeError>;
    type SerializeTuple = Impossible<(), EncodeError>;
    type SerializeTupleStruct = Impossible<(), EncodeError>;
    type SerializeTupleVariant = Impossible<(), EncodeError>;
    type SerializeMap = Impossible<(), EncodeError>;
    type SerializeStruct = Impossible<(), EncodeError>;
    type SerializeStructVariant = Impossible<(), EncodeError>;

    fn serialize_str(self, text: &str) -> Written {
        if self.escaped {
            push_text(self.out, text, None)
        } else {
            self.out.extend_from_slice(text.as_bytes());
            Ok(())
        }
    }

    fn serialize_char(self, c: char) -> Written {
        self.serialize_str(c.encode_utf8(&mut [0; 4]))
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Written {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, v: &T) -> Written {
        v.serialize(self)
    }

    fn serialize_i128(self, number: i128) -> Written {
        self.collect_str(&number)
    }

    fn serialize_u128(self, number: u128) -> Written {
        self.collect_str(&number)
    }

    widen! {
        serialize_i8: i8 => serialize_i128;
        serialize_i16: i16 => serialize_i128;
        serialize_i32: i32 => serialize_i128;
        serialize_i64: i64 => serialize_i128;
        serialize_u8: u8 => serialize_i128;
        serialize_u16: u16 => serialize_i128;
        serialize_u32: u32 => serialize_i128;
        serialize_u64: u64 => serialize_i128;
    }

    refuse! { scalars EncodeError::Key }
    refuse! { EncodeError::Key;
        serialize_unit() -> ();
        serialize_unit_struct(&'static str) -> ();
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple(usize) -> Self::SerializeTuple;
        serialize_tuple_struct(&'static str, usize) -> Self::SerializeTupleStruct;
    }
}

/// Writes the `<param>` elements of a call. It accepts only sequences, tuples and unit.
pub(super) struct CallParams<'e, 'o>(pub(super) &'e mut Encoder<'o>);

impl<'e, 'o> Serializer for CallParams<'e, 'o> {
    type Ok = ();
    type Error = EncodeError;
    type SerializeSeq = Elements<'e, 'o>;
    type SerializeTuple = Elements<'e, 'o>;
    type SerializeTupleStruct = Elements<'e, 'o>;
    type SerializeTupleVariant = Impossible<(), EncodeError>;
    type SerializeMap = Impossible<(), EncodeError>;
    type SerializeStruct = Impossible<(), EncodeError>;
    type SerializeStructVariant = Impossible<(), EncodeError>;

    fn serialize_seq(self, _len: Option<usize>) -> Result<Elements<'e, 'o>, EncodeError> {
        Ok(Elements { encoder: self.0, params: true })
    }

    fn serialize_tuple(self, _len: usize) -> Result<Elements<'e, 'o>, EncodeError> {
        self.serialize_seq(None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Elements<'e, 'o>, EncodeError> {
        self.serialize_seq(None)
    }

    fn serialize_unit(self) -> Written {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Written {
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, v: &T) -> Written {
        v.serialize(self)
    }

    refuse! { scalars EncodeError::NotAList }
    refuse! { EncodeError::NotAList;
        serialize_i8(i8) -> ();
        serialize_i16(i16) -> ();
        serialize_i32(i32) -> ();
        serialize_i64(i64) -> ();
        serialize_u8(u8) -> ();
        serialize_u16(u16) -> ();
        serialize_u32(u32) -> ();
        serialize_u64(u64) -> ();
        serialize_str(&str) -> ();
        serialize_char(char) -> ();
        serialize_unit_variant(&'static str, u32, &'static str) -> ();
    }
}
