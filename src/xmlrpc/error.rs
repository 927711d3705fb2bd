//! Decoding errors ([`DecodeError`], caused by the sender), encoding errors ([`EncodeError`], caused by the caller),
//! and XML-RPC faults ([`Fault`]).

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize, de, ser};

use super::DEPTH;

/// A failure as a response carries it: `<fault>` with `faultCode` and `faultString`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("fault {code}: {string}")]
pub struct Fault {
    /// Negative for errors of the codec and the dispatcher (the `faults_interop` codes), positive for those of the
    /// protocols.
    #[serde(rename = "faultCode")]
    pub code: i32,
    /// A human-readable message; clients use the code.
    #[serde(rename = "faultString")]
    pub string: String,
}

/// Why a message could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeErrorKind {
    /// Not well-formed XML, or XML with a DOCTYPE or an unknown entity: −32700.
    NotWellFormed,
    /// An encoding that is not supported: −32701.
    Encoding,
    /// Bytes or character references that XML does not allow: −32702.
    Character,
    /// Well-formed, but not XML-RPC, or over a limit: −32600.
    InvalidRequest,
    /// Valid XML-RPC, but not the expected number, types or ranges of parameters: −32602.
    InvalidParams,
}

impl DecodeErrorKind {
    /// The fault code of the `faults_interop` specification.
    pub(crate) fn code(self) -> i32 {
        match self {
            Self::NotWellFormed => -32700,
            Self::Encoding => -32701,
            Self::Character => -32702,
            Self::InvalidRequest => -32600,
            Self::InvalidParams => -32602,
        }
    }
}

/// Why and where a message could not be read.
///
/// It is one pointer wide, because it is the error type of every `Result` on the hot path.
#[derive(Debug)]
pub struct DecodeError(Box<Reason>);

#[derive(Debug)]
struct Reason {
    kind: DecodeErrorKind,
    message: String,
}

impl DecodeError {
    /// The class of the failure, which decides the fault code.
    pub(crate) fn kind(&self) -> DecodeErrorKind {
        self.0.kind
    }

    /// The text of the fault.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    #[cold]
    pub(super) fn new(kind: DecodeErrorKind, message: impl Into<String>) -> Self {
        Self(Box::new(Reason { kind, message: message.into() }))
    }

    pub(super) fn not_well_formed(message: impl Into<String>) -> Self {
        Self::new(DecodeErrorKind::NotWellFormed, message)
    }

    pub(super) fn character(message: impl Into<String>) -> Self {
        Self::new(DecodeErrorKind::Character, message)
    }

    pub(super) fn request(message: impl Into<String>) -> Self {
        Self::new(DecodeErrorKind::InvalidRequest, message)
    }

    pub(super) fn params(message: impl Into<String>) -> Self {
        Self::new(DecodeErrorKind::InvalidParams, message)
    }

    #[cold]
    pub(super) fn mismatch(expected: &str, found: impl Display) -> Self {
        Self::params(format!("expected {expected}, found {found}"))
    }

    /// Prefixes the place in the document.
    #[cold]
    pub(super) fn at(mut self, place: &str) -> Self {
        self.0.message = format!("{place}: {}", self.0.message);
        self
    }

    /// Prefixes the location of an invalid value. Errors of other kinds concern the whole message and stay unchanged.
    #[cold]
    pub(super) fn within(mut self, location: impl Display) -> Self {
        if self.0.kind == DecodeErrorKind::InvalidParams {
            self.0.message = format!("{location}: {}", self.0.message);
        }
        self
    }
}

impl Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl std::error::Error for DecodeError {}

impl From<DecodeError> for Fault {
    fn from(error: DecodeError) -> Self {
        Self { code: error.kind().code(), string: error.0.message }
    }
}

/// Errors that serde finds are type errors: valid XML-RPC with wrong parameters.
impl de::Error for DecodeError {
    fn custom<T: Display>(message: T) -> Self {
        let message = message.to_string();
        // Report a value that is too deep to store as an exceeded limit instead of a type error, even if the enclosing
        // message is within its own depth limit. Serde passes only the error text, so compare the text.
        if message == EncodeError::Depth(DEPTH).to_string() { Self::request(message) } else { Self::params(message) }
    }

    fn invalid_type(unexpected: de::Unexpected<'_>, expected: &dyn de::Expected) -> Self {
        Self::params(format!("expected {expected}, found {unexpected}"))
    }

    fn invalid_value(unexpected: de::Unexpected<'_>, expected: &dyn de::Expected) -> Self {
        Self::params(format!("expected {expected}, found {unexpected}"))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::params(format!("member {field} is missing"))
    }

    fn unknown_field(field: &str, _expected: &'static [&'static str]) -> Self {
        Self::params(format!("unknown member {field}"))
    }
}

/// Why a Rust value cannot be written as XML-RPC. The output is unchanged then.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// Infinity or not-a-number, which `<double>` cannot express.
    #[error("a double must be finite")]
    NotFinite,
    /// A character that XML cannot carry; the text can be sent as base64.
    #[error("a string contains the character {0:?}, which XML does not allow")]
    Character(char),
    /// An integer beyond the range of `i64`.
    #[error("the integer {0} is out of range for i64")]
    Range(u64),
    /// `None`, `()` or [`Value::Nil`](super::Value::Nil) where nil is not allowed.
    #[error("nil is not allowed here")]
    Nil,
    /// Arrays and structs nested more deeply than a reader accepts by default ([`Limits::depth`](super::Limits)).
    #[error("nesting depth exceeds the limit of {0}")]
    Depth(usize),
    /// A map key that is neither a string nor an integer.
    #[error("a map's keys must be strings or integers")]
    Key,
    /// Never returned, because enum variants with data are supported.
    #[error("the variant {0} carries data, which XML-RPC cannot represent")]
    Variant(&'static str),
    /// A method name that is empty or has other characters than `A-Za-z0-9_.:/`.
    #[error("{0:?} is not a method name")]
    Method(String),
    /// The parameters of a call are neither a sequence, a tuple nor unit.
    #[error("parameters must be a tuple or a sequence")]
    NotAList,
    /// An invalid fragment.
    #[error("not a fragment: {0}")]
    Fragment(String),
    /// An error of the type's own `Serialize`.
    #[error("{0}")]
    Custom(String),
}

impl ser::Error for EncodeError {
    fn custom<T: Display>(message: T) -> Self {
        Self::Custom(message.to_string())
    }
}
