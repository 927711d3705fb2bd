//! `txn`: compares keys, and atomically applies one of two lists of operations.

use serde::de::DeserializeOwned;
use serde_json::json;
use synod::api::{CompareRow, OperationRow, TxnAnswer, TxnResult};

use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Lab, Notation, Status, UsageError, and, word_of,
};
use crate::value::typed;

pub(crate) const COMMAND: Definition = Definition {
    usage: "txn <compare> <then> [else]",
    summary: "run an atomic transaction",
    help: "\
Each argument is a JSON array in single quotes. If all comparisons in the first
hold, the operations in the second are applied; otherwise those in the third.
They are applied atomically: if one is rejected, none takes effect.

A comparison has a key and one of value, version (0: no such key) or exists.
The operations are get, put (with value), delete, delete_prefix, incr (with
by), append (to a file, with line) and post. A put may have ttl_ms or session,
to make its key expire, or keep_ttl.

A failed comparison is not an error. With --check it gives exit code 1, as in
'cas'; the else operations are still applied.

Examples:
  txn '[]' '[{\"put\": \"a\", \"value\": 1}, {\"put\": \"b\", \"value\": 2}]'
  txn '[{\"key\": \"a\", \"value\": 1}]' '[{\"delete\": \"a\"}]' '[{\"get\": \"a\"}]'",
    parse,
    takes_node: true,
    ..Definition::COMMON
};

type Lists = (Vec<CompareRow>, Vec<OperationRow>, Vec<OperationRow>);

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let mut checks = words.takes("--check");
    let (compare, then) = (words.text("list of comparisons")?, words.text("list of operations")?);
    checks |= words.takes("--check");
    let otherwise = words.optional_text("list of else operations")?;
    checks |= words.takes("--check");
    let others = otherwise.as_deref().map(|text| list(words, text)).transpose()?.unwrap_or_default();
    let lists: Lists = (list(words, &compare)?, list(words, &then)?, others);
    let check = and(checks.then_some("--check"));
    let spelling =
        format!("txn{check} {} {}{}", word_of(&compare), word_of(&then), and(otherwise.as_deref().map(word_of)));
    Ok(Command::new(spelling, (lists, checks), transact).beginning_a_run())
}

fn list<T: DeserializeOwned>(words: &Arguments<'_>, text: &str) -> Result<Vec<T>, UsageError> {
    serde_json::from_str(text).map_err(|error| words.error(&format!("invalid transaction argument '{text}': {error}")))
}

fn transact(lab: &mut Lab, ((compare, then, otherwise), checks): &(Lists, bool)) -> Ended {
    let done: Answered<TxnAnswer> =
        lab.caller.write_fenced("kv.txn", |options| (&compare, &then, &otherwise, options))?;
    let Answered { node, answer: TxnAnswer { succeeded, results, epoch, counter } } = done;
    let lines: Vec<String> = results.iter().map(|result| line_of(result, Notation::Plain)).collect();
    lab.console.put_all(json!({ "node": node.number(), "epoch": epoch, "counter": counter }));
    lab.console.put_all(json!({ "succeeded": succeeded, "results": lines }));
    lab.console.put("typed_results", results.iter().map(json_of).collect());
    let held = if succeeded { "All comparisons held" } else { "Not all comparisons held" };
    lab.console.say_good(format!("{held} (revision {counter})."));
    let notation = Notation::of(results.iter().filter_map(|result| result.value.as_ref()));
    results.iter().for_each(|result| lab.console.say(line_of(result, notation)));
    Ok(if *checks && !succeeded { Status::Refused } else { Status::Done })
}

fn json_of(result: &TxnResult) -> serde_json::Value {
    let mut object = json!(result);
    if let Some(value) = &result.value {
        object["value"] = typed(value);
    }
    object
}

fn line_of(result: &TxnResult, notation: Notation) -> String {
    if let Some(deleted) = result.deleted {
        return format!("{deleted} deleted");
    }
    let TxnResult { found, value, version, id, message, .. } = result;
    let version = and(version.map(|version| format!("(version {version})")));
    match (value, message, id) {
        (Some(value), ..) => format!("{}{version}", notation.cell(value)),
        (_, Some(message), _) => message.clone(),
        (.., Some(id)) => format!("post {id}"),
        _ if *found == Some(false) || version.is_empty() => "no such key".to_owned(),
        _ => format!("done{version}"),
    }
}
