//! Estimates the encoded size of a result without encoding it.
//!
//! The cost does not depend on the length of strings, and the walk ends as soon as the size exceeds a given bound.

use std::fmt;

use serde::Serialize;
use serde::ser::{self, Serializer};

/// The approximate size of the XML tags around a value.
const VALUE_BYTES: usize = 26;
/// The approximate size of the XML tags around a struct member and its name.
const MEMBER_BYTES: usize = 30;

/// The approximate XML-RPC size of a value, without escapes; `None` if it is above `max`.
pub(super) fn estimate_within(value: &impl Serialize, max: usize) -> Option<usize> {
    let mut estimator = SizeEstimator { left: max };
    value.serialize(&mut estimator).ok().map(|()| max - estimator.left)
}

struct SizeEstimator {
    left: usize,
}

/// `Err` means that the estimated size has exceeded the bound.
type SizeResult = Result<(), fmt::Error>;

impl SizeEstimator {
    fn add(&mut self, bytes: usize) -> SizeResult {
        self.left = self.left.checked_sub(bytes).ok_or(fmt::Error)?;
        Ok(())
    }
}

macro_rules! scalars {
    ($($method:ident($($type:ty),*);)+) => {$(
        fn $method(self $(, _: $type)*) -> SizeResult {
            self.add(VALUE_BYTES)
        }
    )+};
}

macro_rules! containers {
    ($($method:ident($($type:ty),*);)+) => {$(
        fn $method(self $(, _: $type)*) -> Result<Self, fmt::Error> {
            self.add(VALUE_BYTES)?;
            Ok(self)
        }
    )+};
}

impl Serializer for &mut SizeEstimator {
    type Ok = ();
    type Error = fmt::Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    scalars! {
        serialize_bool(bool); serialize_char(char); serialize_f32(f32); serialize_f64(f64);
        serialize_i8(i8); serialize_i16(i16); serialize_i32(i32); serialize_i64(i64);
        serialize_u8(u8); serialize_u16(u16); serialize_u32(u32); serialize_u64(u64);
        serialize_none(); serialize_unit(); serialize_unit_struct(&'static str);
        serialize_unit_variant(&'static str, u32, &'static str);
    }

    containers! {
        serialize_seq(Option<usize>); serialize_tuple(usize); serialize_tuple_struct(&'static str, usize);
        serialize_map(Option<usize>); serialize_struct(&'static str, usize);
        serialize_tuple_variant(&'static str, u32, &'static str, usize);
        serialize_struct_variant(&'static str, u32, &'static str, usize);
    }

    fn serialize_str(self, text: &str) -> SizeResult {
        self.add(VALUE_BYTES + text.len())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> SizeResult {
        self.add(VALUE_BYTES + bytes.len() / 3 * 4)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> SizeResult {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> SizeResult {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        value: &T,
    ) -> SizeResult {
        value.serialize(self)
    }
}

macro_rules! compounds {
    ($($Trait:ident: $($method:ident($($name:ident)?)),+;)+) => {$(
        impl ser::$Trait for &mut SizeEstimator {
            type Ok = ();
            type Error = fmt::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> SizeResult {
                $(self.add(MEMBER_BYTES + $name.len())?;)?
                value.serialize(&mut **self)
            })+

            fn end(self) -> SizeResult {
                Ok(())
            }
        }
    )+};
}

compounds! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(name);
    SerializeStructVariant: serialize_field(name);
}
