//! Splits an import's calls into batches, and sends them with `system.multicall`.

use std::collections::BTreeMap;

use serde::Serialize;
use synod::protocol::faults::FaultKind;
use synod::xmlrpc::Value;

use super::input::Key;
use crate::cluster::caller::Caller;
use crate::cluster::failed::Failed;
use crate::status::Status;

/// The maximum number of keys per multicall.
const BATCH_KEYS: usize = 500;
/// A batch ends once it has this many bytes of names, texts and encoded values. This leaves enough margin for XML
/// escapes and one more value within the size limits of a call and of a transaction.
const BATCH_BYTES: usize = 512 << 10;

/// A call, as `system.multicall` takes it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Call<P> {
    pub(super) method_name: &'static str,
    pub(super) params: P,
}

pub(super) fn call_all<P: Serialize>(caller: &mut Caller, calls: &[Call<P>]) -> Result<Vec<Value>, Failed> {
    if calls.is_empty() { Ok(Vec::new()) } else { Ok(caller.ask("system.multicall", &(calls,))?.answer) }
}

/// Splits rows, one per key, into batches for [`call_all`].
pub(super) fn key_batches<T>(rows: impl Iterator<Item = T>, key: fn(&T) -> &Key) -> impl Iterator<Item = Vec<T>> {
    batches(rows, BATCH_KEYS, move |row| key(row).name.len() + key(row).value.as_str().len())
}

/// Splits rows into batches. A batch ends when it has `most` rows or reaches [`BATCH_BYTES`].
pub(super) fn batches<T>(
    mut rows: impl Iterator<Item = T>,
    most: usize,
    bytes: impl Fn(&T) -> usize,
) -> impl Iterator<Item = Vec<T>> {
    std::iter::from_fn(move || {
        let (mut batch, mut size) = (Vec::new(), 0);
        while batch.len() < most
            && size < BATCH_BYTES
            && let Some(row) = rows.next()
        {
            size += bytes(&row);
            batch.push(row);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

/// Unwraps one result of a multicall, for `key`. A success is wrapped in an array, and a fault is not.
pub(super) fn result<'a>(key: &str, answer: &'a Value) -> Result<&'a BTreeMap<String, Value>, Failed> {
    let fault = match answer {
        Value::Array(result) => match result.first() {
            Some(Value::Struct(members)) => return Ok(members),
            _ => None,
        },
        Value::Struct(fault) => Some(fault),
        _ => None,
    };
    Err(match fault.and_then(|fault| fault.get("faultCode").zip(fault.get("faultString"))) {
        Some((Value::Int(code), Value::String(why))) => {
            let kind = i32::try_from(*code).ok().and_then(FaultKind::of_code);
            let status = if kind.is_some_and(|kind| !kind.definite) { Status::Unknown } else { Status::Refused };
            Failed::new(status, format!("key '{key}': {why}"))
        }
        _ => Failed::new(Status::Unknown, format!("key '{key}': unexpected response from the node")),
    })
}
