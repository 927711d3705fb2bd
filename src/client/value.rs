//! Converts serde types to and from stored values.

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_api::types::Value;
pub use synod_xmlrpc::Bytes;
use synod_xmlrpc::{EncodeError, from_fragment, to_exact_value, to_fragment};

use crate::{Error, ErrorKind, Result};

pub(crate) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Value> {
    let why = match to_exact_value(value).and_then(|value| to_fragment(&value)) {
        Ok(fragment) => return Ok(Value::new(&fragment)),
        Err(EncodeError::Nil) => {
            "XML-RPC has no null, so () is refused, and None except as a struct's field".to_owned()
        }
        Err(error) => error.to_string(),
    };
    Err(Error::invalid_input(format_args!("cannot encode the value: {why}")))
}

/// Converts a stored value to `T`. `name` is the key or instance that an error message mentions.
pub(crate) fn decode<T: DeserializeOwned>(name: &str, value: &Value) -> Result<T> {
    let decoded = from_fragment(value.as_str()).and_then(T::deserialize);
    let wrong =
        |error| Error::new(ErrorKind::WrongType, format_args!("the value of {name:?} has another type: {error}"));
    decoded.map_err(wrong)
}
