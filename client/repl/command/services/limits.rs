//! `limits`: shows or sets the limits of the key-value store, its key history, and Paxos instances.

use serde_json::json;
use synod::api::{HistoryRow, InstanceUsage, KvUsage, LimitsAnswer, Status as NodeStatus, Wrote};
use synod::protocol::types::Instance;

use super::{log_position, put_wrote};
use crate::repl::command::{Answered, Arguments, Command, Definition, Ended, Lab, Status, UsageError};

const NAMES: [&str; 7] = ["keys", "bytes", "value", "history_ms", "history_bytes", "instances", "instance_bytes"];

pub(crate) const COMMAND: Definition = Definition {
    usage: "limits [keys|bytes|value <n>]",
    summary: "show or set storage limits",
    forms: &[
        ("limits", "show usage and limits"),
        ("limits keys <n>", "set the maximum number of keys"),
        ("limits bytes <n>", "set the maximum total size of keys and values"),
        ("limits value <n>", "set the maximum size of one value"),
        ("limits history_ms <n>", "set how long key history is retained"),
        ("limits history_bytes <n>", "set the maximum size of the key history"),
        ("limits instances <n>", "set the maximum number of Paxos instances"),
        ("limits instance_bytes <n>", "set the maximum total size of their values"),
    ],
    help: "\
Limits are cluster-wide: a change goes through the replicated log, so all nodes
reject the same writes. At 80% of a limit, 'status' and the diagnostic logs
show a warning. Writes beyond the limit are rejected, and no data is lost. If
you set a limit below current usage, only writes that increase usage fail.

Each node checks the limits on instances against its own usage, so concurrent
proposals can exceed them.

Watch for: the nodes keep all keys in memory.

Examples:
  limits
  limits keys 20000000
  limits instances 5000000",
    parse,
    complete: |typed| {
        typed.first(&["keys ", "bytes ", "value ", "history_ms ", "history_bytes ", "instances ", "instance_bytes "])
    },
    missing: |definition, words| definition.missing_after_verb(words, &NAMES.map(|name| (name, "<n>"))),
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    if words.is_at_end() {
        return Ok(Command::new("limits", (), list));
    }
    let name = words.keyword(&NAMES)?;
    let number = if name == "history_ms" { words.number_of_milliseconds("limit") } else { words.number("limit") }?;
    let change = json!({ if name == "value" { "value_bytes" } else { name }: number });
    Ok(Command::new(format!("limits {name} {number}"), change, set).beginning_a_run())
}

fn list(lab: &mut Lab, (): &()) -> Ended {
    let LimitsAnswer { limits, used, history, instance_limit, .. } =
        lab.caller.read("kv.limits", |options| (options,))?.answer;
    lab.console.put_all(json!({ "limits": limits, "used": used }));
    let rows = [
        ["keys".to_owned(), used.keys.to_string(), limits.keys.to_string()],
        ["total bytes".to_owned(), used.bytes.to_string(), limits.bytes.to_string()],
        ["bytes per value".to_owned(), String::new(), limits.value_bytes.to_string()],
    ];
    lab.console.table(["keys and values", "used", "limit"], &[1, 2], rows, "");
    if let Some(history @ HistoryRow { history_ms, history_bytes, used, oldest }) = history {
        lab.console.put("history", json!(history));
        lab.console.say(format!(
            "Key history starts at revision {oldest}: {used} of {history_bytes} bytes, retained for {history_ms} ms."
        ));
    }
    // The usage is not replicated, so it comes from the status of the node that responds.
    let status: NodeStatus = lab.caller.ask("status", &(Instance::DEFAULT,))?.answer;
    let instances = instance_limit
        .map(|limit| InstanceUsage { used: status.instance_usage().map_or(0, |usage| usage.used), limit });
    if let Some(InstanceUsage { used, limit }) = instances {
        lab.console.put("instances", json!({ "used": used, "limit": limit }));
        lab.console.say(format!("Paxos instances: {used} of {limit}."));
    }
    if let Some(bytes) = status.instance_bytes {
        lab.console.put("instance_bytes", json!(bytes));
        lab.console.say(format!("Their values: {} of {} bytes.", bytes.used, bytes.limit));
    }
    let of_bytes = status.instance_bytes.and_then(|bytes| bytes.alarm());
    for alarm in
        [KvUsage { limits, used }.alarm(), instances.and_then(InstanceUsage::alarm), of_bytes].into_iter().flatten()
    {
        lab.console.say_bad(format!("Nearly full: {alarm}."));
    }
    Ok(Status::Done)
}

fn set(lab: &mut Lab, change: &serde_json::Value) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("kv.set_limits", |options| (&change, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.say_good(format!("The limit is set on all nodes ({}).", log_position(&done.answer)));
    Ok(Status::Done)
}
