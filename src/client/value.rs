//! Converts serde types to and from stored values.
//!
//! A stored value has no nil. A field that is `None` is left out, and its name is listed in the member [`NONE_FIELDS`].
//! Without that list, a reader could not tell the field from one that an older program never wrote, and that takes its
//! serde default.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Serialize};
use synod_api::types::Value as Stored;
pub use synod_xmlrpc::Bytes;
use synod_xmlrpc::{DecodeError, EncodeError, Value, from_fragment, to_exact_value, to_fragment};

use crate::{Error, ErrorKind, Result};

const NONE_FIELDS: &str = "$none";
/// The parameters and members of a call that hold a stored value.
const STORED: [&str; 2] = ["value", "address"];

pub(crate) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Stored> {
    let encoded = to_exact_value(value).and_then(|mut value| {
        remove_nil("value", &mut value, false);
        to_fragment(&value)
    });
    let why = match encoded {
        Ok(fragment) => return Ok(Stored::new(&fragment)),
        Err(EncodeError::Nil) => {
            "XML-RPC has no null, so () is refused, and None except as a struct's field".to_owned()
        }
        Err(error) => error.to_string(),
    };
    Err(Error::invalid_input(format_args!("cannot encode the value: {why}")))
}

/// Converts a stored value to `T`. `name` is the key or instance that an error message mentions.
pub(crate) fn decode<T: DeserializeOwned>(name: &str, value: &Stored) -> Result<T> {
    let decoded = from_fragment(value.as_str()).and_then(deserialize);
    let wrong =
        |error| Error::new(ErrorKind::WrongType, format_args!("the value of {name:?} has another type: {error}"));
    decoded.map_err(wrong)
}

/// Converts a value to `T`, with `None` in the listed fields. A type that has no `None` there gets the value without them.
pub(crate) fn deserialize<T: DeserializeOwned>(mut value: Value) -> std::result::Result<T, DecodeError> {
    if !restore_nil(&mut value) {
        return T::deserialize(value);
    }
    T::deserialize(value.clone()).or_else(|_| {
        for_each_struct(&mut value, &mut |members| members.retain(|_, member| *member != Value::Nil));
        T::deserialize(value)
    })
}

/// Removes the nil members from the parameter or member called `name`. Inside a stored value, it lists their names.
pub(crate) fn remove_nil(name: &str, value: &mut Value, is_in_stored: bool) {
    let is_stored = is_in_stored || STORED.contains(&name);
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(|element| remove_nil(name, element, is_stored)),
        Value::Struct(members) => {
            let removed = members.extract_if(.., |_, member| *member == Value::Nil);
            let names: Vec<Value> = removed.map(|(name, _)| Value::String(name)).collect();
            members.iter_mut().for_each(|(name, member)| remove_nil(name, member, is_stored));
            if is_stored && !names.is_empty() {
                members.insert(NONE_FIELDS.to_owned(), Value::Array(names));
            }
        }
        _ => {}
    }
}

/// Replaces each list of names by nil members, and returns whether there was one. Another program may have set a listed
/// member since, and then that value counts.
fn restore_nil(value: &mut Value) -> bool {
    let mut has_restored = false;
    for_each_struct(value, &mut |members| {
        let Some(Ok(names)) = members.get(NONE_FIELDS).cloned().map(Vec::<String>::deserialize) else { return };
        members.remove(NONE_FIELDS);
        for name in names {
            members.entry(name).or_insert(Value::Nil);
        }
        has_restored = true;
    });
    has_restored
}

fn for_each_struct(value: &mut Value, visit: &mut impl FnMut(&mut BTreeMap<String, Value>)) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(|element| for_each_struct(element, visit)),
        Value::Struct(members) => {
            visit(members);
            members.values_mut().for_each(|member| for_each_struct(member, visit));
        }
        _ => {}
    }
}
