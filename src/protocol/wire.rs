//! Encodes the messages between nodes: each kind is a method, with a struct of its fields.
//!
//! A protocol's messages are an enum that derives serde's traits. The name of a variant becomes the method, and its
//! fields become the members of the struct. The functions here separate and join the two, independent of the format of
//! the fields.

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::StrDeserializer;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, IgnoredAny, IntoDeserializer as _,
    VariantAccess, Visitor,
};
use serde::ser::{self, Impossible, SerializeStruct, SerializeStructVariant, Serializer};
use serde::{Deserialize, Serialize, forward_to_deserialize_any};

/// The methods of a protocol's messages.
pub(super) fn names<M: DeserializeOwned>() -> &'static [&'static str] {
    match M::deserialize(Names) {
        Err(Extracted::Names(names)) => names,
        Ok(_) | Err(_) => &[],
    }
}

/// The method of a message.
pub(super) fn name<M: Serialize>(message: &M) -> &'static str {
    match message.serialize(Name) {
        Err(Extracted::Name(name)) => name,
        Ok(never) => match never {},
        Err(_) => "",
    }
}

/// Writes the fields of a message.
pub(super) fn write<M: Serialize, S: Serializer>(message: &M, serializer: S) -> Result<S::Ok, S::Error> {
    message.serialize(Members(serializer))
}

/// Reads the fields of the message that belongs to a method.
pub(super) fn read<'de, M: Deserialize<'de>, D: Deserializer<'de>>(method: &str, members: D) -> Result<M, D::Error> {
    M::deserialize(Variant { method, members })
}

/// A serde error that carries the extracted names, so that (de)serialization stops as soon as they are known.
#[derive(Debug)]
enum Extracted {
    Name(&'static str),
    Names(&'static [&'static str]),
    Nothing,
}

impl fmt::Display for Extracted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not a protocol message")
    }
}

impl std::error::Error for Extracted {}

impl ser::Error for Extracted {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::Nothing
    }
}

impl de::Error for Extracted {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self::Nothing
    }
}

/// Extracts the names of a type's variants.
struct Names;

impl<'de> Deserializer<'de> for Names {
    type Error = Extracted;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Extracted> {
        Err(Extracted::Nothing)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, Extracted> {
        Err(Extracted::Names(names))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// Generates the `Serializer` methods that return an error, because only an enum variant with fields is a valid
/// message.
macro_rules! only_variants {
    () => {
        only_variants! {
            Ok: serialize_bool(bool) serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64)
                serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_f32(f32)
                serialize_f64(f64) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
                serialize_none() serialize_unit() serialize_unit_struct(&'static str);
            SerializeSeq: serialize_seq(Option<usize>);
            SerializeTuple: serialize_tuple(usize);
            SerializeTupleStruct: serialize_tuple_struct(&'static str, usize);
            SerializeTupleVariant: serialize_tuple_variant(&'static str, u32, &'static str, usize);
            SerializeMap: serialize_map(Option<usize>);
            SerializeStruct: serialize_struct(&'static str, usize);
        }

        fn serialize_some<T: Serialize + ?Sized>(self, _: &T) -> Result<Self::Ok, Self::Error> {
            Err(not_a_message())
        }

        fn serialize_newtype_struct<T: Serialize + ?Sized>(
            self,
            _: &'static str,
            _: &T,
        ) -> Result<Self::Ok, Self::Error> {
            Err(not_a_message())
        }

    };
    ($($Output:ident: $($method:ident($($type:ty),*))+;)+) => {
        $($(fn $method(self $(, _: $type)*) -> Result<Self::$Output, Self::Error> {
            Err(not_a_message())
        })+)+
    };
}

fn not_a_message<E: ser::Error>() -> E {
    E::custom("not a protocol message")
}

/// An uninhabited type.
enum Never {}

/// Extracts the name of a message's variant.
struct Name;

impl Serializer for Name {
    type Ok = Never;
    type Error = Extracted;
    type SerializeSeq = Impossible<Never, Extracted>;
    type SerializeTuple = Impossible<Never, Extracted>;
    type SerializeTupleStruct = Impossible<Never, Extracted>;
    type SerializeTupleVariant = Impossible<Never, Extracted>;
    type SerializeMap = Impossible<Never, Extracted>;
    type SerializeStruct = Impossible<Never, Extracted>;
    type SerializeStructVariant = Impossible<Never, Extracted>;

    fn serialize_unit_variant(self, _: &'static str, _: u32, name: &'static str) -> Result<Never, Extracted> {
        Err(Extracted::Name(name))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: &T,
    ) -> Result<Never, Extracted> {
        Err(Extracted::Name(name))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        name: &'static str,
        _: usize,
    ) -> Result<Self::SerializeStructVariant, Extracted> {
        Err(Extracted::Name(name))
    }

    only_variants!();
}

/// Writes a variant as the struct of its fields.
struct Members<S>(S);

impl<S: Serializer> Serializer for Members<S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = Impossible<S::Ok, S::Error>;
    type SerializeTuple = Impossible<S::Ok, S::Error>;
    type SerializeTupleStruct = Impossible<S::Ok, S::Error>;
    type SerializeTupleVariant = Impossible<S::Ok, S::Error>;
    type SerializeMap = Impossible<S::Ok, S::Error>;
    type SerializeStruct = Impossible<S::Ok, S::Error>;
    type SerializeStructVariant = Members<S::SerializeStruct>;

    fn serialize_unit_variant(self, name: &'static str, _: u32, _: &'static str) -> Result<S::Ok, S::Error> {
        self.0.serialize_struct(name, 0)?.end()
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        members: &T,
    ) -> Result<S::Ok, S::Error> {
        members.serialize(self.0)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        _: &'static str,
        members: usize,
    ) -> Result<Self::SerializeStructVariant, S::Error> {
        self.0.serialize_struct(name, members).map(Members)
    }

    only_variants!();
}

impl<S: SerializeStruct> SerializeStructVariant for Members<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), S::Error> {
        self.0.serialize_field(name, value)
    }

    fn skip_field(&mut self, name: &'static str) -> Result<(), S::Error> {
        self.0.skip_field(name)
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.0.end()
    }
}

/// Deserializes a struct of fields as a message. The method name selects the enum variant.
struct Variant<'a, D> {
    method: &'a str,
    members: D,
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Variant<'_, D> {
    type Error = D::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        visitor.visit_enum(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de, D: Deserializer<'de>> EnumAccess<'de> for Variant<'_, D> {
    type Error = D::Error;
    type Variant = Members<D>;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Members<D>), D::Error> {
        let method: StrDeserializer<'_, D::Error> = self.method.into_deserializer();
        Ok((seed.deserialize(method)?, Members(self.members)))
    }
}

impl<'de, D: Deserializer<'de>> VariantAccess<'de> for Members<D> {
    type Error = D::Error;

    fn unit_variant(self) -> Result<(), D::Error> {
        self.0.deserialize_map(IgnoredFields)
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, D::Error> {
        seed.deserialize(self.0)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_tuple(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, names: &'static [&'static str], visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_struct("message", names, visitor)
    }
}

/// Accepts a struct and ignores its fields.
struct IgnoredFields;

impl<'de> Visitor<'de> for IgnoredFields {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a struct")
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while members.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(())
    }
}

/// A type that is sent as bytes in a format of its own.
pub(crate) trait Encoded: Sized {
    /// Encodes the value.
    fn to_bytes(&self) -> Vec<u8>;

    /// Decodes the value; `None` if the bytes are invalid.
    fn from_bytes(bytes: &[u8]) -> Option<Self>;
}

/// For `#[serde(with = …)]`: a field that is [`Encoded`].
pub(crate) mod encoded {
    use super::{Deserializer, Encoded, Serializer, de};

    pub(crate) fn serialize<T: Encoded, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&value.to_bytes())
    }

    pub(crate) fn deserialize<'de, T: Encoded, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        let bytes: Vec<u8> = serde_bytes::deserialize(deserializer)?;
        T::from_bytes(&bytes).ok_or_else(|| de::Error::custom("invalid binary encoding"))
    }
}

/// For `#[serde(with = …)]`: a hash as a signed integer with the same 64 bits, because XML-RPC has only signed ones.
pub(crate) mod signed {
    use super::{Deserialize, Deserializer, Serialize, Serializer};

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde hands over the field")]
    pub(crate) fn serialize<S: Serializer>(hash: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        hash.cast_signed().serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        i64::deserialize(deserializer).map(i64::cast_unsigned)
    }
}

/// Generates a module for a struct whose only member has this name.
macro_rules! alone {
    ($($name:ident),+) => {
        /// For `#[serde(with = …)]`: each submodule sends a variant as a struct with one member, which has the
        /// submodule's name.
        pub(crate) mod alone {
            $(pub(crate) mod $name {
                use serde::{Deserialize, Deserializer, Serialize, Serializer};

                use super::super::One;

                pub(crate) fn serialize<T: Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
                    One::write(stringify!($name), value, to)
                }

                pub(crate) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
                    One::read(stringify!($name), from)
                }
            })+
        }
    };
}

alone!(answer, ask, dht, election, flood, have, heartbeat, held, index, query, spread, store, stored, tell);

/// Reads the member with this name, and ignores all others.
struct One<T>(&'static str, PhantomData<T>);

impl One<()> {
    fn write<T: Serialize, S: Serializer>(name: &'static str, value: &T, to: S) -> Result<S::Ok, S::Error> {
        let mut members = to.serialize_struct("message", 1)?;
        members.serialize_field(name, value)?;
        members.end()
    }

    fn read<'de, T: Deserialize<'de>, D: Deserializer<'de>>(name: &'static str, from: D) -> Result<T, D::Error> {
        from.deserialize_map(One(name, PhantomData))
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for One<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a struct with the member {}", self.0)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut members: A) -> Result<T, A::Error> {
        let mut found = None;
        while let Some(name) = members.next_key::<String>()? {
            if name == self.0 {
                found = Some(members.next_value()?);
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        found.ok_or_else(|| de::Error::missing_field(self.0))
    }
}
