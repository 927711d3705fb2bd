//! The parameter list. Unlike in an array, trailing optional parameters may be missing, and every error names the
//! parameter.

use std::slice;

use serde::de::{DeserializeSeed, Deserializer, Expected, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::de::Opened;
use super::error::DecodeError;
use super::pull::{Pull, Tag};
use super::value::Value;

/// Reads values as a parameter list, by the rules of [`Call::params`](super::Call::params): trailing optional ones may be
/// missing, and too many are an error. For calls within another call, as in `system.multicall`.
///
/// # Errors
///
/// `InvalidParams` if the values do not fit.
pub fn from_params<'de, S: DeserializeSeed<'de>>(mut values: Vec<Value>, seed: S) -> Result<S::Value, DecodeError> {
    seed.deserialize(&mut Params::new(Source::Held(values.iter_mut()), false))
}

enum Source<'a, 'de> {
    /// The `<param>` elements of a call.
    Tokens(&'a mut Pull<'de>),
    Held(slice::IterMut<'a, Value>),
}

/// The deserializer of the whole parameter list. It always consumes the list to its end, and surplus parameters are an
/// error.
pub(super) struct Params<'a, 'de> {
    source: Source<'a, 'de>,
    /// Parameters received so far.
    received: usize,
    /// The number that the type expects; `None` for any number.
    wanted: Option<usize>,
    /// The number of parameters passed to the visitor so far, including placeholders for missing ones.
    given: usize,
    ended: bool,
}

impl<'a, 'de> Params<'a, 'de> {
    /// Creates the deserializer for a call's parameters. `present` is whether a `<params>` tag has just been consumed;
    /// without that tag the list is empty.
    pub(super) const fn of_call(pull: &'a mut Pull<'de>, present: bool) -> Self {
        Self::new(Source::Tokens(pull), !present)
    }

    const fn new(source: Source<'a, 'de>, ended: bool) -> Self {
        Self { source, received: 0, wanted: None, given: 0, ended }
    }

    fn visit<V: Visitor<'de>>(&mut self, wanted: Option<usize>, visitor: V) -> Result<V::Value, DecodeError> {
        self.wanted = wanted;
        let value = visitor.visit_seq(&mut *self)?;
        self.finish()?;
        Ok(value)
    }

    /// Opens the next parameter. The caller must consume it before calling this method again.
    fn next(&mut self) -> Result<Option<Opened<'_, 'de>>, DecodeError> {
        let next = match &mut self.source {
            _ if self.ended => None,
            Source::Held(rest) => rest.next().map(Opened::Held),
            Source::Tokens(pull) => {
                if self.received > 0 {
                    pull.close()?;
                }
                if pull.next_is(Tag::Param, "<param>")? {
                    pull.expect(Tag::Value, "<value>")?;
                    Some(Opened::read(pull)?)
                } else {
                    None
                }
            }
        };
        self.ended = next.is_none();
        self.received += usize::from(next.is_some());
        Ok(next)
    }

    pub(super) fn skip_rest(&mut self) -> Result<(), DecodeError> {
        while let Some(parameter) = self.next()? {
            parameter.skip()?;
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), DecodeError> {
        let taken = self.received;
        self.skip_rest()?;
        if self.received > taken {
            return Err(DecodeError::params(format!(
                "too many parameters: expected at most {taken}, got {}",
                self.received
            )));
        }
        Ok(())
    }
}

impl<'de> SeqAccess<'de> for Params<'_, 'de> {
    type Error = DecodeError;

    /// Never inlined, to limit code size: the binary then has one copy per parameter type instead of one per method
    /// parameter.
    #[inline(never)]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        if self.wanted.is_some_and(|wanted| self.given >= wanted) {
            return Ok(None);
        }
        self.given += 1;
        let number = self.given;
        if let Some(parameter) = self.next()? {
            return seed
                .deserialize(parameter)
                .map(Some)
                .map_err(|error| error.within(format_args!("parameter {number}")));
        }
        if self.wanted.is_none() {
            return Ok(None);
        }
        seed.deserialize(Missing { number, received: self.received }).map(Some)
    }
}

impl<'de> Deserializer<'de> for &mut Params<'_, 'de> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.visit(None, visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, DecodeError> {
        self.visit(Some(len), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.visit(Some(len), visitor)
    }

    /// A struct's fields are the parameters by position.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.visit(Some(fields.len()), visitor)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        self.finish()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option seq map enum
        identifier ignored_any
    }
}

/// A missing parameter: `None` for an option, an error for any other type.
struct Missing {
    /// Its position, from 1.
    number: usize,
    received: usize,
}

impl<'de> Deserializer<'de> for Missing {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        let expected: &dyn Expected = &visitor;
        Err(DecodeError::params(format!("parameter {} ({expected}) is missing: {} given", self.number, self.received)))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
