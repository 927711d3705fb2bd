//! `put`: sets a key.

use std::time::Duration;

use synod::api::{WriteOptions, Wrote};

use super::{put_key, wrote_key};
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::words::quote;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Kind, Lab, Literal, Status, UsageError, Word, word_of,
};

const TTL: &str = "--ttl";

pub(crate) const COMMAND: Definition = Definition {
    usage: "put <key> <v>",
    summary: "set a key to a value",
    forms: &[
        ("put <key> <v>", "set a key to a value"),
        ("put --ttl <s> <key> <v>", "set a key that expires after s seconds"),
    ],
    help: "\
The value is the rest of the line as typed, or one quoted string. As with 'set
value', an integer is stored as an integer. Each write gives the key a new
version.

Examples:
  put color blue
  put limits/users 40
  put --ttl 60 otp/ann 1234",
    parse: |words| parse(words).map(Command::beginning_a_run),
    complete: |typed| typed.known_and_more(if has_ttl(typed.words) { 3 } else { 1 }, Kind::Key),
    missing: |definition, words| match has_ttl(words) {
        true => definition.missing_after_verb(words, &[(TTL, "<s> <key> <v>")]),
        false => definition.parameters(words.len()),
    },
    ..Definition::COMMON
};

fn has_ttl(words: &[Word<'_>]) -> bool {
    words.get(1).is_some_and(|word| word.is(TTL))
}

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let ttl = if words.takes(TTL) { Some(words.seconds()?) } else { None };
    let (key, value) = (words.text("key")?, words.rest_of_line("value")?);
    let typed = if key.eq_ignore_ascii_case(TTL) { quote(&key) } else { word_of(&key) };
    Ok(match ttl {
        None => Command::new(format!("put {typed} {value}"), (key, value), |lab, (key, value)| {
            put_key(lab, key, None, value)
        }),
        Some(ttl) => {
            Command::new(format!("put {TTL} {} {typed} {value}", decimal_seconds(ttl)), (key, value, ttl), put_for)
        }
    })
}

fn put_for(lab: &mut Lab, (key, value, ttl): &(String, Literal, Duration)) -> Ended {
    let value = value.encoded()?;
    let timed = |options| WriteOptions { ttl_ms: Some(ttl.as_millis() as u64), ..options };
    let done: Answered<Wrote> = lab.caller.guarded("kv.put", |options| (key, &value, timed(options)))?;
    wrote_key(lab, key, &value, &done);
    Ok(Status::Done)
}
