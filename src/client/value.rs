//! Converts serde types to and from stored values.

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_protocol::types::Value;
use synod_xmlrpc::{from_fragment, from_params, to_fragment, to_value};

use crate::{Error, ErrorKind, Result};

pub(crate) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Value> {
    let fragment = to_value(value).and_then(|value| to_fragment(&value));
    Ok(Value::new(&fragment.map_err(|error| Error::invalid_input(format_args!("cannot encode the value: {error}")))?))
}

/// Converts a stored value to `T`. `name` is the key or instance that an error message mentions.
pub(crate) fn decode<T: DeserializeOwned>(name: &str, value: &Value) -> Result<T> {
    let decoded = from_fragment(value.as_str()).and_then(|value| from_params(vec![value], PhantomData::<(T,)>));
    let wrong =
        |error| Error::new(ErrorKind::WrongType, format_args!("the value of {name:?} has another type: {error}"));
    decoded.map(|(value,)| value).map_err(wrong)
}
