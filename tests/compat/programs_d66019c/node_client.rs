//! Calls one node with the options of 0.3.0.

use synod::api::{Consistency, Decided, DecidedOptions, LimitsChange, Wrote};
use synod::rpc::client::{CallError, Client};

fn wait_for_decision(client: &Client) -> Result<bool, CallError> {
    let mut options = DecidedOptions::default();
    options.read = Some(Consistency::Linearizable);
    options.wait_ms = Some(1000_u32);
    options.deadline_ms = Some(5000_u32);
    options.i8 = Some(true);
    Ok(client.call::<_, Decided>("decided", &("color", options))?.decided)
}

fn set_limits(client: &Client) -> Result<Wrote, CallError> {
    let limits = LimitsChange {
        keys: Some(1000_u64),
        bytes: None,
        value_bytes: None,
        history_ms: None,
        history_bytes: None,
        instances: Some(1000_u64),
    };
    client.call("kv.set_limits", &(limits,))
}
