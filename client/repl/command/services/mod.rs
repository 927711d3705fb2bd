//! Commands for the services of the replicated state machine, and for those without a leader: the eventual board,
//! quorum registers, logical clocks and two-phase commit.

pub(super) mod append;
pub(super) mod board;
pub(super) mod cas;
pub(super) mod clock;
pub(super) mod compact;
pub(super) mod create;
pub(super) mod del;
pub(super) mod delete;
pub(super) mod elect;
pub(super) mod election;
pub(super) mod files;
pub(super) mod get;
pub(super) mod incr;
pub(super) mod leader;
pub(super) mod limits;
pub(super) mod list;
pub(super) mod lock;
pub(super) mod locks;
pub(super) mod ls;
pub(super) mod members;
pub(super) mod mutex;
pub(super) mod outcome;
pub(super) mod put;
pub(super) mod queue;
pub(super) mod read;
pub(super) mod register;
pub(super) mod service;
pub(super) mod session;
pub(super) mod transfer;
pub(super) mod txn;
pub(super) mod unlock;
pub(super) mod unwatch;
pub(super) mod watch;

use serde::Serialize;
use serde_json::json;
use synod::api::{WriteOptions, Wrote};
use synod::protocol::types::Value;
use synod::protocol::values::shown;

use crate::console::Console;
use crate::repl::command::{Answered, Arguments, Ended, Lab, Literal, Port, Status, UsageError, and, one_line};

/// `on <port>`, or nothing.
fn on_node(words: &mut Arguments<'_>) -> Result<Option<Port>, UsageError> {
    if words.is_at_end() {
        return Ok(None);
    }
    words.keyword(&["on"])?;
    words.port("port").map(Some)
}

/// The same, as it is written.
fn on(port: Option<Port>) -> String {
    and(port.map(|port| format!("on {port}")))
}

/// Everything up to the end of the line as typed, but for `on <port>` there, or one quoted text before that.
fn rest_and_node(words: &mut Arguments<'_>, what: &str) -> Result<(Literal, Option<Port>), UsageError> {
    if words.words.at_quote() {
        return Ok((words.value(what)?, on_node(words)?));
    }
    let rest = words.rest();
    let node = || {
        let (before, port) = rest.rsplit_once(char::is_whitespace)?;
        let (text, on) = before.trim_end().rsplit_once(char::is_whitespace)?;
        let port = Port::new(port.parse().ok().filter(|_| port.bytes().all(|byte| byte.is_ascii_digit()))?)?;
        on.eq_ignore_ascii_case("on").then_some((text.trim(), port))
    };
    let (text, on) = node().map_or((rest, None), |(text, port)| (text, Some(port)));
    Ok((words.unless_empty(text, what)?, on))
}

/// All that a method lists page by page: each page begins behind the last row of the one before.
fn all_pages<T, E>(mut page: impl FnMut(Option<&T>) -> Result<Vec<T>, E>) -> Result<Vec<T>, E> {
    let mut rows = Vec::new();
    loop {
        let more = page(rows.last())?;
        if more.is_empty() {
            return Ok(rows);
        }
        rows.extend(more);
    }
}

fn put_wrote(console: &mut Console, done: &Answered<Wrote>) {
    console.put_all(json!({ "node": done.node.number(), "epoch": done.answer.epoch, "counter": done.answer.counter }));
}

/// Where in the log a write stands, for people.
fn log_position(wrote: &Wrote) -> String {
    format!("epoch {}, revision {}", wrote.epoch, wrote.counter)
}

/// How a value is shown in a sentence.
pub(super) fn value_line(value: &Value) -> String {
    one_line(&shown(value))
}

/// Calls a method that changes a file.
fn change_file<P: Serialize>(lab: &mut Lab, method: &str, params: impl FnOnce(WriteOptions) -> P) -> Ended {
    let done: Answered<Wrote> = lab.caller.guarded(method, params)?;
    let message = done.answer.message.clone().unwrap_or_default();
    put_wrote(&mut lab.console, &done);
    lab.console.put("message", json!(message));
    lab.console.say_good(one_line(&message));
    Ok(Status::Done)
}

/// Sets a key, if it has this version or whatever it has.
fn put_key(lab: &mut Lab, key: &str, version: Option<u64>, value: &Literal) -> Ended {
    let value = value.encoded()?;
    let done: Answered<Wrote> = match version {
        None => lab.caller.guarded("kv.put", |options| (key, &value, options))?,
        Some(version) => lab.caller.guarded("kv.cas", |options| (key, version, &value, options))?,
    };
    wrote_key(lab, key, &value, &done);
    Ok(Status::Done)
}

/// Says that a key has a value.
fn wrote_key(lab: &mut Lab, key: &str, value: &Value, done: &Answered<Wrote>) {
    let version = done.answer.version.unwrap_or(0);
    put_wrote(&mut lab.console, done);
    lab.console.put("version", json!(version));
    let (key, value, position) = (one_line(key), value_line(value), log_position(&done.answer));
    lab.console.say_good(format!("Key '{key}' is '{value}' (version {version}; {position})."));
}
