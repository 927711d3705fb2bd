//! Reads the elements of an array and the members of a struct.

use std::borrow::Cow;
use std::collections::{HashSet, btree_map};
use std::slice;
use std::str::FromStr;

use serde::de::value::StrDeserializer;
use serde::de::{Deserialize, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::forward_to_deserialize_any;

use super::de::Opened;
use super::error::DecodeError;
use super::pull::{Pull, Tag, Type};
use super::scalar::quote_prefix;
use super::value::Value;

/// The elements of an array.
pub(super) enum Elements<'a, 'de> {
    /// The elements are read from XML tokens. An empty array may omit its `<data>` element.
    Tokens {
        pull: &'a mut Pull<'de>,
        has_data: bool,
        ended: bool,
    },
    Held(slice::IterMut<'a, Value>),
}

impl<'a, 'de> Elements<'a, 'de> {
    pub(super) fn of(array: Opened<'a, 'de>) -> Result<Self, DecodeError> {
        let pull = match array {
            Opened::Typed(pull, Type::Array) => pull,
            Opened::Held(Value::Array(elements)) => return Ok(Self::Held(elements.iter_mut())),
            other => return Err(other.mismatch("an array")),
        };
        pull.descend();
        let has_data = pull.next_is(Tag::Data, "<data>")?;
        Ok(Self::Tokens { pull, has_data, ended: !has_data })
    }

    pub(super) fn next(&mut self) -> Result<Option<Opened<'_, 'de>>, DecodeError> {
        match self {
            Self::Held(rest) => Ok(rest.next().map(Opened::Held)),
            Self::Tokens { pull, ended, .. } => {
                *ended = *ended || !pull.next_is(Tag::Value, "<value>")?;
                if *ended { Ok(None) } else { Opened::read(pull).map(Some) }
            }
        }
    }

    /// Consumes the end tags. No element may be left.
    pub(super) fn end(self) -> Result<(), DecodeError> {
        let too_many = || Err(DecodeError::params("an array has too many elements"));
        match self {
            Self::Held(mut rest) => rest.next().map_or(Ok(()), |_| too_many()),
            Self::Tokens { pull, has_data, ended } => {
                if !ended && pull.tag()?.is_some() {
                    return too_many();
                }
                if has_data {
                    pull.close()?;
                }
                pull.ascend();
                pull.close()
            }
        }
    }
}

impl<'de> SeqAccess<'de> for Elements<'_, 'de> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        match self.next()? {
            Some(element) => Ok(Some(seed.deserialize(element)?)),
            None => Ok(None),
        }
    }
}

/// The members of a struct.
pub(super) enum Members<'a, 'de> {
    Tokens(MemberTokens<'a, 'de>),
    Held { rest: btree_map::IterMut<'a, String, Value>, last: Option<(&'a String, &'a mut Value)> },
}

impl<'a, 'de> Members<'a, 'de> {
    pub(super) fn of(members: Opened<'a, 'de>) -> Result<Self, DecodeError> {
        let pull = match members {
            Opened::Typed(pull, Type::Struct) => pull,
            Opened::Held(Value::Struct(members)) => return Ok(Self::Held { rest: members.iter_mut(), last: None }),
            other => return Err(other.mismatch("a struct")),
        };
        pull.descend();
        let first = pull.names.len();
        Ok(Self::Tokens(MemberTokens {
            pull,
            first,
            last: first,
            many: None,
            early: None,
            is_open: false,
            ended: false,
        }))
    }

    fn next_name(&mut self) -> Result<Option<Key<'_, 'de>>, DecodeError> {
        match self {
            Self::Tokens(tokens) => tokens.next_name(),
            Self::Held { rest, last } => {
                *last = rest.next();
                Ok(last.as_ref().map(|(name, _)| Key::Copied(name)))
            }
        }
    }

    /// The value of the member whose name was read last.
    fn value(&mut self) -> Result<Opened<'_, 'de>, DecodeError> {
        match self {
            Self::Tokens(MemberTokens { early: Some(value), .. }) => Ok(Opened::Held(value)),
            Self::Tokens(MemberTokens { pull, .. }) => {
                pull.expect(Tag::Value, "<value>")?;
                Opened::read(pull)
            }
            Self::Held { last: Some((_, value)), .. } => Ok(Opened::Held(value)),
            Self::Held { .. } => Err(DecodeError::params("a member's value was read before its name")),
        }
    }

    /// Adds the current member's name to an error in its value.
    #[cold]
    fn with_member_name(&self, error: DecodeError) -> DecodeError {
        let name = match self {
            Self::Tokens(tokens) => tokens.pull.names.get(tokens.last).map(|name| &**name),
            Self::Held { last, .. } => last.as_ref().map(|(name, _)| name.as_str()),
        };
        error.within(format_args!("member {}", name.unwrap_or_default()))
    }

    /// Consumes the end tags after the member that holds an enum's variant. No member may be left.
    pub(super) fn end_variant(&mut self) -> Result<(), DecodeError> {
        if self.next_name()?.is_some() {
            return Err(DecodeError::params("expected a struct with one member, which names the variant"));
        }
        self.end()
    }

    /// Skips the members that are left, and consumes the end tags.
    pub(super) fn end(&mut self) -> Result<(), DecodeError> {
        while self.next_name()?.is_some() {
            self.value()?.skip().map_err(|error| self.with_member_name(error))?;
        }
        let Self::Tokens(MemberTokens { pull, first, .. }) = self else { return Ok(()) };
        pull.names.truncate(*first);
        pull.ascend();
        pull.close()
    }
}

impl<'de> MapAccess<'de> for Members<'_, 'de> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        match self.next_name()? {
            Some(name) => Ok(Some(seed.deserialize(name)?)),
            None => Ok(None),
        }
    }

    /// Never inlined, to limit code size: the binary then has one copy per member type instead of one per struct
    /// member.
    #[inline(never)]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, DecodeError> {
        seed.deserialize(self.value()?).map_err(|error| self.with_member_name(error))
    }
}

/// Duplicate member names are found by linear search in structs with up to this many members, and with a hash set in
/// larger structs.
const MAX_LINEAR_NAMES: usize = 16;

/// The members of a struct whose `<struct>` is consumed.
pub(super) struct MemberTokens<'a, 'de> {
    pull: &'a mut Pull<'de>,
    /// The index of this struct's first name in [`Pull::names`].
    first: usize,
    /// The index of this struct's latest member name in [`Pull::names`]. It is not always the last element there,
    /// because a nested struct that fails to decode leaves its names in the vector.
    last: usize,
    /// All names, once there are more than [`MAX_LINEAR_NAMES`].
    many: Option<HashSet<Cow<'de, str>>>,
    /// The value, if it precedes the member's name.
    early: Option<Value>,
    /// Whether the current member's `</member>` tag has yet to be consumed.
    is_open: bool,
    ended: bool,
}

impl<'de> MemberTokens<'_, 'de> {
    fn next_name(&mut self) -> Result<Option<Key<'_, 'de>>, DecodeError> {
        if self.is_open {
            self.pull.close()?;
        }
        self.ended = self.ended || !self.pull.next_is(Tag::Member, "<member>")?;
        (self.is_open, self.early) = (!self.ended, None);
        if self.ended {
            return Ok(None);
        }
        let name = self.name()?;
        self.record_name(name)?;
        Ok(self.pull.names.last().map(|name| match name {
            Cow::Borrowed(name) => Key::Borrowed(name),
            Cow::Owned(name) => Key::Copied(name),
        }))
    }

    /// Reads the name of a member whose `<member>` is consumed, and its value if that comes first.
    fn name(&mut self) -> Result<Cow<'de, str>, DecodeError> {
        loop {
            match self.pull.tag()? {
                Some(Tag::Name) => return self.pull.text(),
                Some(Tag::Value) if self.early.is_none() => {
                    self.early = Some(Value::deserialize(Opened::read(self.pull)?)?);
                }
                Some(Tag::Value) | None => {
                    return Err(DecodeError::request("a struct member without a name"));
                }
                Some(_) => return Err(self.pull.unexpected("<name>")),
            }
        }
    }

    fn record_name(&mut self, name: Cow<'de, str>) -> Result<(), DecodeError> {
        let names = &self.pull.names[self.first..];
        let fresh = if names.len() < MAX_LINEAR_NAMES {
            !names.contains(&name)
        } else {
            self.many.get_or_insert_with(|| names.iter().cloned().collect()).insert(name.clone())
        };
        if !fresh {
            return Err(DecodeError::request(format!("duplicate struct member {name}")));
        }
        self.last = self.pull.names.len();
        self.pull.names.push(name);
        Ok(())
    }
}

/// The name of a member: a string, or a type that serde makes from one.
#[derive(Clone, Copy)]
enum Key<'a, 'de> {
    /// A name that is borrowed from the document.
    Borrowed(&'de str),
    Copied(&'a str),
}

impl Key<'_, '_> {
    const fn text(&self) -> &str {
        match self {
            Key::Borrowed(name) | Key::Copied(name) => name,
        }
    }

    /// Accepts only the canonical digits, so that two names never become one key.
    fn integer<T: FromStr + ToString>(self) -> Result<T, DecodeError> {
        let number = self.text().parse().ok().filter(|number: &T| number.to_string() == self.text());
        number.ok_or_else(|| DecodeError::mismatch("an integer as a member's name", quote_prefix(self.text())))
    }
}

/// Generates the `Deserializer` methods that read a name as an integer.
macro_rules! integers {
    ($($visit:ident: $($method:ident)+;)+) => {
        $($(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
            visitor.$visit(self.integer()?)
        })+)+
    };
}

impl<'de> Deserializer<'de> for Key<'_, 'de> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self {
            Self::Borrowed(name) => visitor.visit_borrowed_str(name),
            Self::Copied(name) => visitor.visit_str(name),
        }
    }

    /// The name of a field is only compared, so it need not be borrowed.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        visitor.visit_str(self.text())
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, DecodeError> {
        visitor.visit_enum(StrDeserializer::new(self.text()))
    }

    integers! {
        visit_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64;
        visit_u64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64;
        visit_i128: deserialize_i128;
        visit_u128: deserialize_u128;
    }

    forward_to_deserialize_any! {
        bool f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map struct ignored_any
    }
}
