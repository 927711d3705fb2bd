//! `incr`: increments an atomic counter.

use serde_json::json;
use synod::api::Wrote;
use synod::protocol::values::shown;

use super::put_wrote;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Kind, Lab, Status, UsageError, and, word_of,
};
use crate::value::with_value;

pub(crate) const COMMAND: Definition = Definition {
    usage: "incr <key> [by]",
    summary: "increment an atomic counter",
    help: "\
Adds 1, or the given integer, to the key's value, and prints only the result. A
missing key counts as 0. Clients that each add 1 never get the same number.

Examples:
  incr visitors
  incr stock -3",
    parse,
    complete: |typed| typed.known(1, Kind::Key),
    takes_node: true,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let key = words.text("key")?;
    let by = words.optional_text("number")?.map(|text| text.parse::<i64>()).transpose();
    let by = by.map_err(|_| words.error("the increment must be an integer such as 3 or -3"))?;
    Ok(Command::new(format!("incr {}{}", word_of(&key), and(by)), (key, by.unwrap_or(1)), incr).beginning_a_run())
}

fn incr(lab: &mut Lab, (key, by): &(String, i64)) -> Ended {
    let done: Answered<Wrote> = lab.caller.write_fenced("kv.incr", |options| (key, by, options))?;
    let sum = done.answer.value.as_ref().map(shown).unwrap_or_default();
    put_wrote(&mut lab.console, &done);
    lab.console.put_all(with_value(json!({ "version": done.answer.version }), &done.answer.value));
    lab.console.say(sum);
    Ok(Status::Done)
}
