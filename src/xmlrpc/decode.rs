//! Reads messages: calls in two phases, responses, and fragments.

use std::borrow::Cow;
use std::marker::PhantomData;

use serde::de::{Deserialize, DeserializeOwned, DeserializeSeed, IgnoredAny};

use super::Limits;
use super::de::Opened;
use super::error::{DecodeError, DecodeErrorKind, Fault};
use super::escape::illegal_char;
use super::params::Params;
use super::pull::{Pull, Tag};
use super::text::is_method_name;
use super::text::text;
use super::value::Value;

/// A call whose method name is read, but not its parameters.
pub struct Call<'de> {
    pull: Pull<'de>,
    method: Cow<'de, str>,
}

impl<'de> Call<'de> {
    /// Reads up to the method name. `text` comes from [`text()`](super::text()), which also checked its length.
    ///
    /// # Errors
    ///
    /// `NotWellFormed`, `Character`, or `InvalidRequest` if this is not the beginning of a call.
    pub fn parse(text: &'de str, limits: &Limits) -> Result<Self, DecodeError> {
        let mut pull = Pull::new(text, limits);
        pull.expect(Tag::MethodCall, "<methodCall>")?;
        pull.expect(Tag::MethodName, "<methodName>")?;
        let method = match pull.text()? {
            Cow::Borrowed(name) => Cow::Borrowed(name.trim_ascii()),
            Cow::Owned(name) => Cow::Owned(name.trim_ascii().to_owned()),
        };
        if !is_method_name(&method) {
            return Err(DecodeError::request("a method name may contain only A-Z a-z 0-9 _ . : /"));
        }
        Ok(Self { pull, method })
    }

    /// The name of the method, without outer white space.
    pub fn method(&self) -> &str {
        &self.method
    }

    /// Reads the parameters and the rest of the document.
    ///
    /// A tuple takes as many parameters as it has elements; the last ones may be missing if they are `Option`s. A `Vec`
    /// takes any number, `()` none.
    ///
    /// # Errors
    ///
    /// `InvalidParams` if the document is an XML-RPC call, but its parameters do not fit `T`; otherwise the error in
    /// the document.
    pub fn params<T: Deserialize<'de>>(self) -> Result<T, DecodeError> {
        self.params_seed(PhantomData)
    }

    /// Like [`params`](Self::params), for a type that is known only at run time. The seed gets a deserializer over the
    /// whole list, a sequence.
    ///
    /// # Errors
    ///
    /// Those of [`params`](Self::params), and the seed's own.
    pub fn params_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<S::Value, DecodeError> {
        self.read(seed).map_err(|first| {
            let (text, limits) = self.pull.source();
            prefer_document_error(first, || Self::parse(text, limits)?.read(PhantomData::<IgnoredAny>))
        })
    }

    /// Skips the parameters, and checks that they and the rest of the document are well formed.
    ///
    /// # Errors
    ///
    /// The document is not a valid call.
    pub fn skip(self) -> Result<(), DecodeError> {
        self.params::<IgnoredAny>().map(drop)
    }

    fn read<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, DecodeError> {
        let pull = &mut self.pull;
        let present = pull.next_is(Tag::Params, "<params>")?;
        let mut params = Params::of_call(pull, present);
        let value = seed.deserialize(&mut params)?;
        // Skip any unread parameters, because the seed may have returned without reading from the deserializer.
        params.skip_rest()?;
        if present {
            pull.close()?;
        }
        pull.end()?;
        Ok(value)
    }
}

/// Reads a response: the one result, or the fault.
///
/// # Errors
///
/// The document is not a valid response, or the result is not a `T` (`InvalidParams`).
pub fn from_response<T: DeserializeOwned>(body: &[u8], limits: &Limits) -> Result<Result<T, Fault>, DecodeError> {
    let text = text(body, limits)?;
    response(&text, limits).map_err(|first| prefer_document_error(first, || response::<IgnoredAny>(&text, limits)))
}

/// Chooses the error to report after a failed decode. An invalid document must be reported as invalid, even if decoding
/// hit a type error first. So after a type error, `reparse` checks the whole document without types, and its error
/// takes precedence.
fn prefer_document_error<T>(first: DecodeError, reparse: impl FnOnce() -> Result<T, DecodeError>) -> DecodeError {
    if first.kind() != DecodeErrorKind::InvalidParams {
        return first;
    }
    match reparse() {
        Err(error) if error.kind() != DecodeErrorKind::InvalidParams => error,
        _ => first,
    }
}

fn response<T: DeserializeOwned>(text: &str, limits: &Limits) -> Result<Result<T, Fault>, DecodeError> {
    let mut pull = Pull::new(text, limits);
    pull.expect(Tag::MethodResponse, "<methodResponse>")?;
    let answer = match pull.tag()? {
        Some(Tag::Params) => {
            pull.expect(Tag::Param, "<param>")?;
            pull.expect(Tag::Value, "<value>")?;
            let value = T::deserialize(Opened::read(&mut pull)?)?;
            pull.close()?;
            Ok(value)
        }
        Some(Tag::Fault) => {
            pull.expect(Tag::Value, "<value>")?;
            Err(Fault::deserialize(Opened::read(&mut pull)?)?)
        }
        _ => return Err(pull.unexpected("<params> or <fault>")),
    };
    pull.close()?;
    pull.close()?;
    pull.end()?;
    Ok(answer)
}

/// Reads a fragment that [`to_fragment`](super::to_fragment) wrote, or any other typed value without the surrounding
/// `<value>`. The default [`Limits`] apply.
///
/// # Errors
///
/// Those of a value within a call.
pub fn from_fragment(text: &str) -> Result<Value, DecodeError> {
    if illegal_char(text).is_some() {
        return Err(DecodeError::character("a fragment contains a character that XML does not allow"));
    }
    value_from_fragment(text, &Limits::default())
}

pub(super) fn value_from_fragment(text: &str, limits: &Limits) -> Result<Value, DecodeError> {
    let mut pull = Pull::new(text, limits);
    // A fragment has no closing `</value>`. That is fine, because `Pull::tag` treats the end of the text like an end
    // tag.
    let value = Value::deserialize(Opened::read(&mut pull)?)?;
    pull.end()?;
    Ok(value)
}
