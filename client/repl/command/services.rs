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

use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::json;
use synod::api::{WriteOptions, Wrote};
use synod::protocol::types::Value;
use synod::protocol::values::shown;
use synod_client::failover::{ATTEMPT, DEADLINE};

use crate::console::Console;
use crate::repl::command::{Answered, Ended, Lab, Literal, Port, Status, and, one_line};
use crate::value::{to_bytes, with_value};

/// The time that the user has given to a watch; `None` is unlimited.
#[derive(Clone, Copy)]
struct Timer {
    began: Instant,
    time: Option<Duration>,
}

impl Timer {
    fn start(time: Option<Duration>) -> Self {
        Self { began: Instant::now(), time }
    }

    fn left(self) -> Duration {
        self.time.map_or(Duration::MAX, |time| time.saturating_sub(self.began.elapsed()))
    }

    /// For how long a poll is retried. The last one starts when no time is left, and gets one attempt. A watch of zero
    /// seconds is an ordinary read.
    fn limit(self) -> Duration {
        if self.time == Some(Duration::ZERO) { DEADLINE } else { self.left().max(ATTEMPT) }
    }
}

/// ` on <port>`, or nothing.
fn on(port: Option<Port>) -> String {
    and(port.map(|port| format!("on {port}")))
}

pub(super) fn put_wrote(console: &mut Console, done: &Answered<Wrote>) {
    console.put_all(json!({ "node": done.node.number(), "epoch": done.answer.epoch, "counter": done.answer.counter }));
}

/// The revision of a write, for messages. The result has only the round of its epoch, which two leaders can share.
pub(super) fn log_position(wrote: &Wrote) -> String {
    format!("revision {}", wrote.counter)
}

/// A value as one line of text.
pub(super) fn value_line(value: &Value) -> String {
    one_line(&shown(value))
}

/// Calls a method that changes a file.
fn change_file<P: Serialize>(lab: &mut Lab, method: &str, params: impl Fn(WriteOptions) -> P) -> Ended {
    let done: Answered<Wrote> = lab.caller.write_fenced(method, params)?;
    let message = done.answer.message.clone().unwrap_or_default();
    put_wrote(&mut lab.console, &done);
    lab.console.put("message", json!(message));
    lab.console.say_good(one_line(&message));
    Ok(Status::Done)
}

/// Prints a value as a line, or as its exact bytes.
fn print_value(console: &mut Console, value: &Value, is_raw: bool) {
    console.put_all(with_value(json!({}), value));
    if is_raw && !console.is_json() { console.write_bytes(&to_bytes(value)) } else { console.say(shown(value)) }
}

/// Reports a successful write of a key.
fn wrote_key(lab: &mut Lab, key: &str, value: &Literal, done: &Answered<Wrote>) {
    let version = done.answer.version.unwrap_or(0);
    put_wrote(&mut lab.console, done);
    lab.console.put("version", json!(version));
    let (key, value, position) = (super::values::in_quotes(key), value.summary(), log_position(&done.answer));
    lab.console.say_good(format!("Key {key} is {value} (version {version}; {position})."));
}
