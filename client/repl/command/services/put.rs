//! `put`: sets a key.

use std::time::Duration;

use synod::api::{WriteOptions, Wrote};
use synod::protocol::service::limits::Limits;

use super::wrote_key;
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Kind, Lab, Literal, Status, UsageError, Word, and, word_of,
};

const TTL: &str = "--ttl";

pub(crate) const COMMAND: Definition = Definition {
    usage: "put <key> <v>",
    summary: "set a key to a value",
    forms: &[
        ("put <key> <v>", "set a key to a value"),
        ("put --ttl <s> <key> <v>", "set a key that expires after s seconds"),
        ("put --keep-ttl <key> <v>", "update a key, keeping its TTL or session"),
        ("put <key> --from <file>", "store the bytes of a file; - is stdin"),
    ],
    help: "\
The value is the rest of the line as typed, or one quoted string. As with 'set
value', an integer is stored as an integer. Each write gives the key a new
version. A TTL is from 0.001 seconds to ten years. Options go before the value.

Examples:
  put color blue
  put limits/users 40
  put --ttl 60 otp/ann 1234
  put --keep-ttl otp/ann 5678",
    parse: |words| parse(words, false),
    complete: |typed| typed.known_with_space(if has_ttl(typed.words) { 3 } else { 1 }, Kind::Key),
    missing: |definition, words| match has_ttl(words) {
        true => definition.missing_after_verb(words, &[(TTL, "<s> <key> <v>")]),
        false => definition.parameters(words.len()),
    },
    takes_node: true,
    ..Definition::COMMON
};

fn has_ttl(words: &[Word<'_>]) -> bool {
    words.get(1).is_some_and(|word| word.is(TTL))
}

/// The arguments of `put` and `cas`.
#[derive(Debug)]
struct Put {
    key: String,
    /// The version that `cas` expects.
    version: Option<u64>,
    value: Literal,
    lifetime: Option<Lifetime>,
}

#[derive(Debug, Clone, Copy)]
enum Lifetime {
    Ttl(Duration),
    Keep,
}

pub(super) fn parse(words: &mut Arguments<'_>, has_version: bool) -> Result<Command, UsageError> {
    let (before, key) = (lifetime(words)?, words.text("key")?);
    let version = has_version.then(|| words.number("version")).transpose()?;
    let lifetime = if before.is_some() { before } else { lifetime(words)? };
    let value = words.rest_of_line("value")?;
    let option = and(lifetime.map(|lifetime| match lifetime {
        Lifetime::Ttl(ttl) => format!("{TTL} {}", decimal_seconds(ttl)),
        Lifetime::Keep => "--keep-ttl".to_owned(),
    }));
    let spelling = format!("{}{option} {}{} {value}", words.definition.name(), word_of(&key), and(version));
    Ok(Command::new(spelling, Put { key, version, value, lifetime }, put).beginning_a_run())
}

fn lifetime(words: &mut Arguments<'_>) -> Result<Option<Lifetime>, UsageError> {
    if words.option(TTL) {
        return Ok(Some(Lifetime::Ttl(words.seconds_up_to(Duration::from_millis(Limits::KEY_MS))?)));
    }
    Ok(words.takes("--keep-ttl").then_some(Lifetime::Keep))
}

fn put(lab: &mut Lab, Put { key, version, value, lifetime }: &Put) -> Ended {
    let encoded = value.encoded()?;
    let timed = |options| match lifetime {
        None => options,
        Some(Lifetime::Ttl(ttl)) => WriteOptions { ttl_ms: Some(ttl.as_millis() as u64), ..options },
        Some(Lifetime::Keep) => WriteOptions { keep_ttl: Some(true), ..options },
    };
    let done: Answered<Wrote> = match version {
        None => lab.caller.write_fenced("kv.put", |options| (key, &encoded, timed(options)))?,
        Some(version) => lab.caller.write_fenced("kv.cas", |options| (key, version, &encoded, timed(options)))?,
    };
    wrote_key(lab, key, value, &done);
    Ok(Status::Done)
}
