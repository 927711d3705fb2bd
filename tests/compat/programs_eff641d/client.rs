//! Calls a cluster.

use std::time::Duration;

use synod::api::{Consistency, Got, ProposeOptions, Proposed, ReadOptions, Whose, WriteOptions, Wrote};
use synod::rpc::client::{CallError, Calling, Client};
use synod::xmlrpc::Fault;

fn propose(address: &str) -> Result<bool, CallError> {
    let client = Client::new(address, Duration::from_secs(10));
    let options = ProposeOptions { deadline_ms: Some(5000_u32), impatient: None, ballot_ms: None, i8: Some(true) };
    let proposed: Proposed = client.call("propose", &("red", "color", options))?;
    Ok(proposed.outcome == Whose::Yours)
}

fn write_and_read(address: &str) -> Result<(u64, Option<String>), CallError> {
    let calling = Calling { timeout: Duration::from_secs(10), authorization: None, authorities: None, identity: None };
    let client = Client::calling(address, &calling);
    let options = WriteOptions {
        request: Some("me/1".to_owned()),
        token: None,
        lock: None,
        session: None,
        ttl_ms: Some(60_000_u64),
        keep_ttl: None,
        deadline_ms: None,
    };
    let wrote = client.call::<_, Wrote>("kv.put", &("replicas", 3, options))?;
    let options = ReadOptions {
        read: Some(Consistency::Linearizable),
        max_behind_ms: None,
        deadline_ms: None,
        after: None,
        limit: None,
        newest: None,
        i8: None,
    };
    let got: Got = client.call("kv.get", &("replicas", options))?;
    Ok((wrote.counter, got.value.map(|value| value.as_str().to_owned())))
}

fn describe(error: CallError) -> String {
    match error {
        CallError::Fault(Fault { code, string }) => format!("{code}: {string}"),
        CallError::Unreachable(cause) | CallError::NoAnswer(cause) => cause.to_string(),
        CallError::Status(status) => format!("HTTP {status}"),
        CallError::Garbled(reason) => reason,
        CallError::Arguments(cause) => cause.to_string(),
    }
}
