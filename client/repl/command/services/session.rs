//! `session`: what ends when nothing is heard of a client any more.

use std::time::Duration;

use serde_json::json;
use synod::api::{ListedSessions, LockAnswer, ReadOptions, Renewed, SessionRow, WriteOptions, Wrote};

use super::{all_pages, log_position, put_wrote, wrote_key};
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Literal, Status, UsageError, and, one_line,
    word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "session open|put|lock|close|... [...]",
    summary: "what ends with a client",
    forms: &[
        ("session open <s> [name]", "open a session"),
        ("session renew <id>", "let it live for its time again"),
        ("session put <id> <key> <v>", "set a key that ends with it"),
        ("session lock <id> <name>", "take a lock that ends with it"),
        ("session close <id>", "end it, with its keys and locks"),
        ("session show", "list the open sessions"),
    ],
    help: "\
A session stands for a client that is alive. It ends when no call has named it
for its time, in seconds, and then its keys are deleted and its locks released,
all at once. A new leader gives every session its full time again.

A program keeps its session alive by itself, as the client for Python does.
This shell does not: a session that it opens ends after its time, unless you
renew it.

Examples:
  session open 60 worker
  session put 12 workers/7 ready
  session lock 12 nightly
  session close 12",
    parse,
    complete: |typed| match typed.words {
        [_, verb] if verb.is("renew") || verb.is("close") => typed.known(2, Kind::Session),
        [_, verb] if verb.is("put") || verb.is("lock") => typed.known_and_more(2, Kind::Session),
        [_, verb, _] if verb.is("put") => typed.known_and_more(3, Kind::Key),
        [_, verb, _] if verb.is("lock") => typed.known(3, Kind::Lock),
        _ => typed.first(&["open ", "renew ", "put ", "lock ", "close ", "show"]),
    },
    missing: |definition, words| {
        let verbs = [
            ("open", "<s> [name]"),
            ("renew", "<id>"),
            ("put", "<id> <key> <v>"),
            ("lock", "<id> <name>"),
            ("close", "<id>"),
        ];
        definition.missing_after_verb(words, &verbs)
    },
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    Ok(match words.keyword(&["open", "renew", "put", "lock", "close", "show"])? {
        "open" => {
            let (ttl, name) = (words.seconds()?, words.optional_text("name")?);
            let spelling = format!("session open {}{}", decimal_seconds(ttl), and(name.as_deref().map(word_of)));
            Command::new(spelling, (ttl, name), open).beginning_a_run()
        }
        "renew" => {
            let id = words.number("session's id")?;
            Command::new(format!("session renew {id}"), id, renew).beginning_a_run()
        }
        "put" => {
            let (id, key) = (words.number("session's id")?, words.text("key")?);
            let value = words.rest_of_line("value")?;
            let spelling = format!("session put {id} {} {value}", word_of(&key));
            Command::new(spelling, (id, key, value), put).beginning_a_run()
        }
        "lock" => {
            let (id, name) = (words.number("session's id")?, words.text("lock's name")?);
            Command::new(format!("session lock {id} {}", word_of(&name)), (id, name), lock).beginning_a_run()
        }
        "close" => {
            let id = words.number("session's id")?;
            Command::new(format!("session close {id}"), id, close).beginning_a_run()
        }
        _ => Command::new("session show", (), show),
    })
}

fn open(lab: &mut Lab, (ttl, name): &(Duration, Option<String>)) -> Ended {
    let (ttl_ms, name) = (ttl.as_millis() as u64, name.as_deref().unwrap_or_default());
    let done: Answered<Wrote> = lab.caller.write("session.open", |options| (ttl_ms, name, options))?;
    let id = done.answer.id.unwrap_or(0);
    put_wrote(&mut lab.console, &done);
    lab.console.put("id", json!(id));
    let (ttl, position) = (decimal_seconds(*ttl), log_position(&done.answer));
    lab.console.say_good(format!("Session {id} is open until {ttl} s after its last call ({position})."));
    Ok(Status::Done)
}

fn renew(lab: &mut Lab, id: &u64) -> Ended {
    let done: Answered<Renewed> = lab.caller.ask("session.renew", &(id,))?;
    let ttl_ms = done.answer.ttl_ms;
    lab.console.put_all(json!({ "node": done.node.number(), "ttl_ms": ttl_ms }));
    let ttl = decimal_seconds(Duration::from_millis(ttl_ms));
    lab.console.say_good(format!("Session {id} lives for {ttl} s from now on."));
    Ok(Status::Done)
}

fn put(lab: &mut Lab, (id, key, value): &(u64, String, Literal)) -> Ended {
    let value = value.encoded()?;
    let bound = |options| WriteOptions { session: Some(*id), ..options };
    let done: Answered<Wrote> = lab.caller.guarded("kv.put", |options| (key, &value, bound(options)))?;
    wrote_key(lab, key, &value, &done);
    Ok(Status::Done)
}

fn lock(lab: &mut Lab, (id, name): &(u64, String)) -> Ended {
    let owner = lab.caller.name().to_owned();
    let params = |options| (name, &owner, 0, 0, WriteOptions { session: Some(*id), ..options });
    // Each session is a client of its own.
    let answer = lab.caller.fork().until(&lab.interrupted).write::<_, LockAnswer>("lock.acquire", params)?.answer;
    lab.console.put_all(json!({ "owner": owner, "lock": answer }));
    let name = one_line(name);
    let Some(token) = answer.token else {
        let holder =
            answer.holder.map_or_else(|| "another owner".to_owned(), |holder| format!("'{}'", one_line(&holder)));
        return Err(Failed::refused(format!("lock '{name}' was not granted: {holder} holds it; try again")));
    };
    lab.console.say_good(format!("Lock '{name}' is held as long as session {id} lives, with token {token}."));
    Ok(Status::Done)
}

fn close(lab: &mut Lab, id: &u64) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("session.close", |options| (id, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console
        .say_good(format!("Session {id} has ended, with all that lived by it ({}).", log_position(&done.answer)));
    Ok(Status::Done)
}

fn show(lab: &mut Lab, (): &()) -> Ended {
    let sessions = all_pages(|last: Option<&SessionRow>| {
        let after = last.map(|row| row.id.to_string());
        let list = |options| (ReadOptions { after, ..options },);
        lab.caller.read::<_, ListedSessions>("session.list", list).map(|page| page.answer.entries)
    })?;
    lab.console.put("sessions", json!(sessions));
    let rows = sessions.iter().map(|row| {
        let (name, ttl) = (one_line(row.name.as_deref().unwrap_or("-")), Duration::from_millis(row.ttl_ms));
        [row.id.to_string(), name, format!("{} s", decimal_seconds(ttl)), row.keys.to_string(), row.locks.to_string()]
    });
    lab.console.table(["session", "name", "time to live", "keys", "locks"], &[0, 3, 4], rows, "No session is open.");
    Ok(Status::Done)
}
