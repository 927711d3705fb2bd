//! Deserialises one value, from tokens or from a [`Value`], with the same rules and the same errors.
//!
//! Generic functions are monomorphised for each type that is read. To limit code size, there is one deserialiser for
//! both sources, and its generic functions only call the visitor.

use std::borrow::Cow;
use std::mem;

use serde::de::value::{CowStrDeserializer, MapAccessDeserializer};
use serde::de::{Deserializer, IntoDeserializer, Visitor};

use super::containers::{Elements, Members};
use super::datetime::{DATE_TIME, DateTime};
use super::error::DecodeError;
use super::escape::is_whitespace;
use super::pull::{Pull, TYPES, Tag, Type};
use super::scalar::{parse_base64, parse_boolean, parse_double, parse_int};
use super::value::Value;
use super::wide::{exact_i64, without_point};

/// A value whose type is known. Every method that deserializes it consumes it, including its end tag.
pub(super) enum Opened<'a, 'de> {
    /// A value whose type tag, such as `<int>`, was the last token read.
    Typed(&'a mut Pull<'de>, Type),
    /// A value without a type tag is a string; its end tag is consumed already.
    Untyped(Cow<'de, str>),
    /// An already parsed value, whose content is moved out.
    Held(&'a mut Value),
}

impl<'a, 'de> Opened<'a, 'de> {
    /// Opens the value whose `<value>` was the last token.
    pub(super) fn read(pull: &'a mut Pull<'de>) -> Result<Self, DecodeError> {
        pull.count_value()?;
        match pull.text_to_tag()? {
            (text, None) => Ok(Self::Untyped(text)),
            (text, Some(Tag::Type(kind))) if is_whitespace(&text) => Ok(Self::Typed(pull, kind)),
            (_, Some(Tag::Type(_))) => Err(DecodeError::request("unexpected text next to a type tag")),
            (_, Some(_)) => Err(pull.unexpected(TYPES)),
        }
    }

    fn kind(&self) -> Type {
        match self {
            Self::Typed(_, kind) => *kind,
            Self::Untyped(_) => Type::String,
            Self::Held(value) => value.kind(),
        }
    }

    #[cold]
    pub(super) fn mismatch(self, expected: &str) -> DecodeError {
        DecodeError::mismatch(expected, self.kind().tag())
    }

    fn string(self) -> Result<Cow<'de, str>, DecodeError> {
        match self {
            Self::Typed(pull, Type::String) => content(pull),
            Self::Untyped(text) => Ok(text),
            Self::Held(Value::String(text)) => Ok(Cow::Owned(mem::take(text))),
            _ => Err(self.mismatch("a string")),
        }
    }

    fn int(self) -> Result<i64, DecodeError> {
        match self {
            Self::Typed(pull, Type::Int) => parse_int(&content(pull)?),
            Self::Held(Value::Int(number)) => Ok(*number),
            _ => Err(self.mismatch("an integer")),
        }
    }

    /// Reads a 64-bit integer. A decimal string or a whole double is accepted too, because many clients have no other
    /// way to send numbers beyond 32 bits. Responses also use these forms.
    fn long(self) -> Result<i64, DecodeError> {
        match self.kind() {
            Type::String => parse_int(without_point(&self.string()?)),
            Type::Double => exact_i64(self.double()?),
            _ => self.int(),
        }
    }

    fn double(self) -> Result<f64, DecodeError> {
        match self {
            Self::Typed(pull, Type::Double) => parse_double(&content(pull)?),
            Self::Held(Value::Double(number)) => Ok(*number),
            _ if self.kind() == Type::Int => Ok(self.int()? as f64),
            _ => Err(self.mismatch("a double")),
        }
    }

    fn boolean(self) -> Result<bool, DecodeError> {
        match self {
            Self::Typed(pull, Type::Boolean) => parse_boolean(&content(pull)?),
            Self::Held(Value::Boolean(flag)) => Ok(*flag),
            _ => Err(self.mismatch("a boolean")),
        }
    }

    fn bytes(self) -> Result<Vec<u8>, DecodeError> {
        match self {
            Self::Typed(pull, Type::Base64) => parse_base64(&content(pull)?),
            Self::Held(Value::Base64(bytes)) => Ok(mem::take(bytes)),
            _ => Err(self.mismatch("base64")),
        }
    }

    /// Reads a date as its canonical text. The caller passes the text to the visitor as a newtype, because serde could
    /// not otherwise tell a buffered date from a string.
    fn date(self) -> Result<Self, DecodeError> {
        let text = match self {
            Self::Typed(pull, Type::DateTime) => content(pull)?.parse::<DateTime>()?.to_string(),
            Self::Held(Value::DateTime(date)) => date.to_string(),
            _ => return Err(self.mismatch("a date")),
        };
        Ok(Self::Untyped(Cow::Owned(text)))
    }

    fn nil(self) -> Result<(), DecodeError> {
        match self {
            Self::Typed(pull, Type::Nil) => {
                if is_whitespace(&content(pull)?) {
                    Ok(())
                } else {
                    Err(DecodeError::request("unexpected text in <nil>"))
                }
            }
            Self::Held(Value::Nil) => Ok(()),
            _ => Err(self.mismatch("nil")),
        }
    }

    /// Skips the value. Arrays and structs are still parsed, to check their tags and member names. The text of scalars
    /// is not checked.
    pub(super) fn skip(self) -> Result<(), DecodeError> {
        match self {
            Self::Untyped(_) | Self::Held(_) => Ok(()),
            Self::Typed(_, Type::Array) => {
                let mut elements = Elements::of(self)?;
                while let Some(element) = elements.next()? {
                    element.skip()?;
                }
                elements.end()
            }
            Self::Typed(_, Type::Struct) => Members::of(self)?.end(),
            Self::Typed(_, Type::Nil) => self.nil(),
            Self::Typed(pull, _) => {
                pull.skip_text()?;
                pull.close()
            }
        }
    }
}

/// The text of a scalar whose tag was the last token.
fn content<'de>(pull: &mut Pull<'de>) -> Result<Cow<'de, str>, DecodeError> {
    let text = pull.text()?;
    pull.close()?;
    Ok(text)
}

/// Generates the `Deserializer` methods that read a scalar, or forward to another method.
macro_rules! methods {
    ($read:ident => $visit:ident: $($method:ident)+) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            visitor.$visit(self.$read()?)
        })+
    };
    (like $other:ident: $($method:ident($($unused:ty),*))+) => {
        $(fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, DecodeError> {
            self.$other(visitor)
        })+
    };
}

impl<'de> Deserializer<'de> for Opened<'_, 'de> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.kind() {
            Type::Int => visitor.visit_i64(self.int()?),
            Type::Boolean => self.deserialize_bool(visitor),
            Type::Double => self.deserialize_f64(visitor),
            Type::String => self.deserialize_str(visitor),
            Type::DateTime => visitor.visit_newtype_struct(self.date()?),
            Type::Base64 => self.deserialize_bytes(visitor),
            Type::Array => self.deserialize_seq(visitor),
            Type::Struct => self.deserialize_map(visitor),
            Type::Nil => self.deserialize_unit(visitor),
        }
    }

    methods! { int => visit_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_u8 deserialize_u16 deserialize_u32 }
    methods! { long => visit_i64: deserialize_i64 deserialize_u64 }
    methods! { boolean => visit_bool: deserialize_bool }
    methods! { double => visit_f64: deserialize_f32 deserialize_f64 }
    methods! { bytes => visit_byte_buf: deserialize_bytes deserialize_byte_buf }
    methods! { like deserialize_str: deserialize_char() deserialize_string() deserialize_identifier() }
    methods! { like deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize) }
    methods! { like deserialize_map: deserialize_struct(&'static str, &'static [&'static str]) }
    methods! { like deserialize_unit: deserialize_unit_struct(&'static str) }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.string()? {
            Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
            Cow::Owned(text) => visitor.visit_string(text),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let mut elements = Elements::of(self)?;
        let value = visitor.visit_seq(&mut elements)?;
        elements.end()?;
        Ok(value)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let mut members = Members::of(self)?;
        let value = visitor.visit_map(&mut members)?;
        members.end()?;
        Ok(value)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.nil()?;
        visitor.visit_unit()
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        if self.kind() != Type::Struct {
            return visitor.visit_enum(CowStrDeserializer::new(self.string()?));
        }
        let mut members = Members::of(self)?;
        let value = visitor.visit_enum(MapAccessDeserializer::new(&mut members))?;
        members.end_variant()?;
        Ok(value)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.kind() == Type::Nil {
            self.nil()?;
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(if name == DATE_TIME { self.date()? } else { self })
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.skip()?;
        visitor.visit_unit()
    }
}

/// Generates the `Deserializer` methods of [`Value`], which forward to [`Opened::Held`].
macro_rules! held {
    ($($method:ident($($name:ident: $type:ty),*))+) => {
        $(fn $method<V: Visitor<'de>>(mut self, $($name: $type,)* visitor: V) -> Result<V::Value, DecodeError> {
            Opened::Held(&mut self).$method($($name,)* visitor)
        })+
    };
}

impl<'de> Deserializer<'de> for Value {
    type Error = DecodeError;

    held! {
        deserialize_any() deserialize_bool() deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_f32() deserialize_f64()
        deserialize_char() deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_option() deserialize_unit() deserialize_seq() deserialize_map() deserialize_identifier()
        deserialize_ignored_any() deserialize_tuple(len: usize) deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_unit_struct(name: &'static str) deserialize_newtype_struct(name: &'static str)
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }
}

impl IntoDeserializer<'_, DecodeError> for Value {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}
