//! The shape of a type, found by probing its `Deserialize` implementation. API descriptions are generated from it.

use std::slice::IterMut;

use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};

use super::datetime::DATE_TIME;
use super::error::DecodeError;
use super::flattened::FLATTENED;
use super::wide;

/// A type's XML-RPC structure, as far as its `Deserialize` implementation reveals it.
///
/// An implementation that validates its input, such as a string in a special format, may reject the probe's sample
/// value. The types of the later members are then unknown, but their names are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    /// Any type, or one that is not known.
    Any,
    /// `<boolean>`.
    Boolean,
    /// `<int>`, or its substitute beyond 32 bits.
    Int,
    /// `<double>`.
    Double,
    /// `<string>`.
    String,
    /// `<dateTime.iso8601>`.
    DateTime,
    /// `<base64>`.
    Base64,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// An optional value.
    Optional(Box<Self>),
    /// An array of any length, whose elements have one type.
    Array(Box<Self>),
    /// An array with these elements.
    Tuple(Vec<Self>),
    /// A struct with these members.
    Struct(Vec<(&'static str, Self)>),
    /// A struct whose members are not known.
    Map,
}

impl Shape {
    /// The shape of the type that `read` deserializes.
    pub fn of<T>(read: impl FnOnce(Probe<'_>) -> Result<T, DecodeError>) -> Self {
        let mut shape = Self::Any;
        // Only the recorded shape matters. The value is discarded, and an error just ends the probing early.
        _ = read(Probe(&mut shape));
        shape
    }
}

/// A deserializer that supplies sample values, and records the requested types.
#[derive(Debug)]
pub struct Probe<'a>(&'a mut Shape);

/// Generates methods that supply a sample scalar and record its type.
macro_rules! scalars {
    ($($shape:ident: $visit:ident($value:expr) for $($read:ident)+;)+) => {$($(
        fn $read<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            *self.0 = Shape::$shape;
            visitor.$visit($value)
        }
    )+)+};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = DecodeError;

    scalars! {
        Any: visit_u64(1) for deserialize_any;
        Boolean: visit_bool(false) for deserialize_bool;
        Int: visit_u64(1) for deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8
            deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128;
        Double: visit_f64(1.0) for deserialize_f32 deserialize_f64;
        // The sample "1.1" parses as a name, as a number and as a ballot, so types that validate their string accept
        // it.
        String: visit_str("1.1") for deserialize_str deserialize_string deserialize_identifier;
        String: visit_char('1') for deserialize_char;
        Base64: visit_bytes(&[]) for deserialize_bytes deserialize_byte_buf;
        Map: visit_map(Members { rest: IterMut::default(), next: None }) for deserialize_map;
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_unit()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let mut inner = Shape::Any;
        let value = visitor.visit_some(Probe(&mut inner));
        *self.0 = Shape::Optional(Box::new(inner));
        value
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let mut element = [Shape::Any];
        let value = visitor.visit_seq(Elements(element.iter_mut()));
        let [element] = element;
        *self.0 = Shape::Array(Box::new(element));
        value
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, DecodeError> {
        let mut elements = vec![Shape::Any; len];
        let value = visitor.visit_seq(Elements(elements.iter_mut()));
        *self.0 = Shape::Tuple(elements);
        value
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        let mut members: Vec<_> = fields.iter().map(|name| (*name, Shape::Any)).collect();
        let value = visitor.visit_map(Members { rest: members.iter_mut(), next: None });
        *self.0 = Shape::Struct(members);
        value
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        *self.0 = Shape::OneOf(variants);
        let first: StrDeserializer<'_, DecodeError> = variants.first().copied().unwrap_or_default().into_deserializer();
        visitor.visit_enum(first)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        if name == DATE_TIME {
            *self.0 = Shape::DateTime;
            return visitor.visit_str("19980717T14:08:55");
        }
        if name == FLATTENED {
            let mut parts = [Shape::Any, Shape::Any];
            let value = visitor.visit_seq(Elements(parts.iter_mut()));
            let members = |part| if let Shape::Struct(members) = part { members } else { Vec::new() };
            *self.0 = Shape::Struct(parts.into_iter().flat_map(members).collect());
            return value;
        }
        if let Some(shape) = wide::shape_named(name) {
            *self.0 = shape;
            return visitor.visit_u64(1);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_unit(visitor)
    }
}

struct Elements<'a>(IterMut<'a, Shape>);

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        self.0.next().map(|shape| seed.deserialize(Probe(shape))).transpose()
    }
}

struct Members<'a> {
    rest: IterMut<'a, (&'static str, Shape)>,
    /// The shape of the member whose name was returned last.
    next: Option<&'a mut Shape>,
}

impl<'de> MapAccess<'de> for Members<'_> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        let Some((name, shape)) = self.rest.next() else { return Ok(None) };
        self.next = Some(shape);
        let name: StrDeserializer<'_, DecodeError> = (*name).into_deserializer();
        seed.deserialize(name).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, DecodeError> {
        match self.next.take() {
            Some(shape) => seed.deserialize(Probe(shape)),
            None => Err(DecodeError::params("a member's value was read before its name")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::super::flattened::flattened;
    use super::super::{Bytes, DateTime, Value, any_u64};
    use super::*;

    #[derive(Deserialize)]
    #[allow(dead_code, reason = "only its shape counts")]
    struct All {
        flag: bool,
        #[serde(rename = "many")]
        list: Vec<(i64, f64)>,
        kind: Option<Kind>,
        rest: Rest,
        odd: Odd,
        after: String,
    }

    flattened! {
        /// A struct with its own members and flattened ones.
        #[derive(Debug, PartialEq)]
        pub(super) struct Row {
            /// A member before the flattened ones.
            pub name: String,
            flat about: About,
            /// A member after the flattened ones.
            pub last: Option<bool>,
        }
    }

    #[derive(Debug, PartialEq, Deserialize, Serialize)]
    pub(super) struct About {
        #[serde(deserialize_with = "any_u64")]
        clock: u64,
        #[serde(default, deserialize_with = "any_u64")]
        counter: Option<u64>,
    }

    #[derive(Deserialize)]
    #[serde(rename_all = "lowercase")]
    enum Kind {
        One,
        Two,
    }

    #[derive(Deserialize)]
    #[allow(dead_code, reason = "only its shape counts")]
    struct Rest {
        bytes: Bytes,
        date: DateTime,
        any: Value,
    }

    /// A type that rejects the probe's sample value.
    struct Odd;

    impl<'de> Deserialize<'de> for Odd {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let text = String::deserialize(deserializer)?;
            if text == "odd" { Ok(Self) } else { Err(serde::de::Error::custom("not odd")) }
        }
    }

    #[test]
    fn probe_derives_the_shape_of_a_struct() {
        let pair = Shape::Tuple(vec![Shape::Int, Shape::Double]);
        let rest = vec![("bytes", Shape::Base64), ("date", Shape::DateTime), ("any", Shape::Any)];
        let members = vec![
            ("flag", Shape::Boolean),
            ("many", Shape::Array(Box::new(pair))),
            ("kind", Shape::Optional(Box::new(Shape::OneOf(&["one", "two"])))),
            ("rest", Shape::Struct(rest)),
            ("odd", Shape::String),
            ("after", Shape::Any),
        ];
        assert_eq!(Shape::of(|probe| All::deserialize(probe)), Shape::Struct(members));
    }

    #[test]
    fn shape_includes_flattened_members() {
        let optional = |shape| Shape::Optional(Box::new(shape));
        let members = vec![
            ("name", Shape::String),
            ("last", optional(Shape::Boolean)),
            ("clock", Shape::Int),
            ("counter", optional(Shape::Int)),
        ];
        let list = Shape::of(|probe| <(Vec<Row>, bool)>::deserialize(probe));
        assert_eq!(list, Shape::Tuple(vec![Shape::Array(Box::new(Shape::Struct(members))), Shape::Boolean]));
        // It is written and read as one struct.
        let row = Row { name: "a".to_owned(), about: About { clock: 7, counter: Some(8) }, last: None };
        let text = serde_json::to_string(&row).unwrap();
        assert_eq!(text, r#"{"name":"a","clock":7,"counter":8,"last":null}"#);
        assert_eq!(serde_json::from_str::<Row>(&text).unwrap(), row);
    }
}
