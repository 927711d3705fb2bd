//! Decodes postcard's format with readable errors. postcard's own errors print only the names of their variants.

use std::convert::Infallible;

use postcard::{DecodeError, DeserializerError, UnexpectedEnd};

/// Why stored or replicated bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Undecodable {
    /// The bytes end inside a value.
    #[error("unexpected end of data")]
    Truncated,
    /// The bytes are not a value of the expected type.
    #[error("invalid data")]
    Invalid,
}

impl From<DeserializerError<UnexpectedEnd, Infallible>> for Undecodable {
    fn from(error: DeserializerError<UnexpectedEnd, Infallible>) -> Self {
        match error {
            DeserializerError::Decode(DecodeError::Pop(_)) => Self::Truncated,
            _ => Self::Invalid,
        }
    }
}

/// Decodes a value from the front of the bytes, and returns it with the rest.
///
/// # Errors
/// The bytes do not begin with such a value.
pub fn take<'a, T: serde::Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, &'a [u8]), Undecodable> {
    Ok(postcard::take_from_bytes(bytes)?)
}
