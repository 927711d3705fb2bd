//! `session`: sessions, whose keys and locks expire when the client stops renewing them.

use std::time::Duration;

use serde_json::json;
use synod::api::{ListedSessions, LockAnswer, Renewed, WriteOptions, Wrote, all_rows};

use super::{log_position, put_wrote, wrote_key};
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Literal, Status, UsageError, and, one_line,
    word_of,
};

pub(crate) const COMMAND: Definition = Definition {
    usage: "session open|put|lock|close|... [...]",
    summary: "tie keys and locks to a client session",
    forms: &[
        ("session open <s> [name]", "open a session"),
        ("session renew <id>", "reset its TTL"),
        ("session put <id> <key> <v>", "set a key that expires with it"),
        ("session lock <id> <name>", "acquire a lock that expires with it"),
        ("session close <id>", "close it, removing its keys and locks"),
        ("session show", "list the open sessions"),
    ],
    help: "\
A session represents a running client. It expires when no request has used it
for its TTL of <s> seconds. Its keys are then deleted and its locks released,
atomically. A new leader resets the TTL of every session.

A program renews its session in the background, as the Python client does. This
shell does not: a session that it opens expires unless you renew it.

Examples:
  session open 60 worker
  session put 12 workers/7 ready
  session lock 12 nightly
  session close 12",
    parse,
    complete: |typed| match typed.words {
        [_, verb] if verb.is("renew") || verb.is("close") => typed.known(2, Kind::Session),
        [_, verb] if verb.is("put") || verb.is("lock") => typed.known_with_space(2, Kind::Session),
        [_, verb, _] if verb.is("put") => typed.known_with_space(3, Kind::Key),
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
    takes_node: true,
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
            let id = words.number("session ID")?;
            Command::new(format!("session renew {id}"), id, renew).beginning_a_run()
        }
        "put" => {
            let (id, key) = (words.number("session ID")?, words.text("key")?);
            let value = words.rest_of_line("value")?;
            let spelling = format!("session put {id} {} {value}", word_of(&key));
            Command::new(spelling, (id, key, value), put).beginning_a_run()
        }
        "lock" => {
            let (id, name) = (words.number("session ID")?, words.text("lock name")?);
            Command::new(format!("session lock {id} {}", word_of(&name)), (id, name), lock).beginning_a_run()
        }
        "close" => {
            let id = words.number("session ID")?;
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
    lab.console.say_good(format!("Session {id} is open, with a TTL of {ttl} s ({position})."));
    Ok(Status::Done)
}

fn renew(lab: &mut Lab, id: &u64) -> Ended {
    let done: Answered<Renewed> = lab.caller.ask("session.renew", &(id,))?;
    let ttl_ms = done.answer.ttl_ms;
    lab.console.put_all(json!({ "node": done.node.number(), "ttl_ms": ttl_ms }));
    let ttl = decimal_seconds(Duration::from_millis(ttl_ms));
    lab.console.say_good(format!("Session {id} was renewed for {ttl} s."));
    Ok(Status::Done)
}

fn put(lab: &mut Lab, (id, key, value): &(u64, String, Literal)) -> Ended {
    let encoded = value.encoded()?;
    let bound = |options| WriteOptions { session: Some(*id), ..options };
    let done: Answered<Wrote> = lab.caller.write_fenced("kv.put", |options| (key, &encoded, bound(options)))?;
    wrote_key(lab, key, value, &done);
    Ok(Status::Done)
}

fn lock(lab: &mut Lab, (id, name): &(u64, String)) -> Ended {
    let owner = lab.caller.name().to_owned();
    let params = |options| (name, &owner, 0, 0, WriteOptions { session: Some(*id), ..options });
    // Fork the caller, so that each session has its own client ID.
    let answer = lab.caller.fork().until(&lab.interrupted).write::<_, LockAnswer>("lock.acquire", params)?.answer;
    lab.console.put_all(json!({ "owner": owner, "lock": answer }));
    let name = one_line(name);
    let Some(token) = answer.token else {
        let holder =
            answer.holder.map_or_else(|| "another owner".to_owned(), |holder| format!("'{}'", one_line(&holder)));
        return Err(Failed::refused(format!("lock '{name}' was not granted: {holder} holds it; try again")));
    };
    lab.console.say_good(format!("Lock '{name}' is held until session {id} ends, with token {token}."));
    Ok(Status::Done)
}

fn close(lab: &mut Lab, id: &u64) -> Ended {
    let done: Answered<Wrote> = lab.caller.write("session.close", |options| (id, options))?;
    put_wrote(&mut lab.console, &done);
    lab.console.say_good(format!(
        "Session {id} is closed, and its keys and locks are removed ({}).",
        log_position(&done.answer)
    ));
    Ok(Status::Done)
}

fn show(lab: &mut Lab, (): &()) -> Ended {
    let sessions = all_rows(|start| {
        let list = |options| (start.options(options),);
        lab.caller.read::<_, ListedSessions>("session.list", list).map(|page| page.answer)
    })?;
    lab.console.put("sessions", json!(sessions));
    let rows = sessions.iter().map(|row| {
        let (name, ttl) = (one_line(row.name.as_deref().unwrap_or("-")), Duration::from_millis(row.ttl_ms));
        [row.id.to_string(), name, format!("{} s", decimal_seconds(ttl)), row.keys.to_string(), row.locks.to_string()]
    });
    lab.console.table(["session", "name", "TTL", "keys", "locks"], &[0, 3, 4], rows, "No session is open.");
    Ok(Status::Done)
}
