//! `get`: shows a key's value.

use serde_json::json;
use synod::api::{Consistency, Got, KeyOptions, ReadOptions, Revision};

use super::print_value;
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Status, UsageError, and, one_line, word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "get <key>",
    summary: "show a key's value",
    forms: &[
        ("get <key>", "show a key's value"),
        ("get <key> at <revision>", "show its value at a past revision"),
        ("get <key> within <s>", "allow a read up to s seconds stale"),
        ("get --raw <key>", "write its exact bytes, without a newline"),
    ],
    help: "\
Prints only the value, for use in scripts. Fails if the key does not exist.

With 'within', a node serves the read locally if it knows that it is at most
<s> seconds behind. The JSON output reports the staleness as behind_ms.

Examples:
  get color
  get color at 17
  get color within 0.5",
    parse,
    complete: |typed| typed.known(1, Kind::Key),
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let (is_raw, key) = (words.takes("--raw"), words.text("key")?);
    let (mut options, mut spelling) = (KeyOptions::default(), word_of(&key));
    if words.takes("at") {
        let counter = words.number("revision")?;
        options.at = Some(Revision::At(counter));
        spelling.push_str(&format!(" at {counter}"));
    } else if words.takes("within") {
        let time = words.seconds()?;
        (options.read, options.max_behind_ms) = (Some(Consistency::Local), u32::try_from(time.as_millis()).ok());
        spelling.push_str(&format!(" within {}", decimal_seconds(time)));
    }
    let is_raw = is_raw || words.takes("--raw");
    Ok(Command::new(format!("get{} {spelling}", and(is_raw.then_some("--raw"))), (key, options, is_raw), get))
}

fn get(lab: &mut Lab, (key, wanted, is_raw): &(String, KeyOptions, bool)) -> Ended {
    let params = |ReadOptions { deadline_ms, .. }| (key, KeyOptions { deadline_ms, ..wanted.clone() });
    let Answered { node, answer: got } = lab.caller.read::<_, Got>("kv.get", params)?;
    lab.console.put_all(json!({ "node": node.number(), "found": got.found }));
    if let Some(behind_ms) = got.freshness.behind_ms {
        lab.console.put("behind_ms", json!(behind_ms));
    }
    let Some(value) = got.value else {
        return Err(Failed::refused(format!("key '{}' not found; 'list' shows all keys", one_line(key))));
    };
    lab.console.put("version", json!(got.version));
    print_value(&mut lab.console, &value, *is_raw);
    Ok(Status::Done)
}
