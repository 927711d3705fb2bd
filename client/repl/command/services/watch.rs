//! `watch`: streams changes to keys. In a script it blocks; at the prompt a background thread prints above the prompt.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use synod::api::{Consistency, EventRow, Listed, ReadOptions, Watched};
use synod::protocol::faults::{FORGOTTEN, OTHER_CLUSTER, OTHER_HISTORY};
use synod::protocol::values::shown;

use super::value_line;
use crate::cluster::caller::Caller;
use crate::console::Printer;
use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{Answered, Command, Definition, Ended, Failed, Kind, Lab, Status, and, one_line, word_of};
use crate::repl::watches::WatchFlags;

/// How long a script watches if it does not say.
const DEFAULT_TIME: Duration = Duration::from_secs(10);

/// How long one call waits: within this time, the thread that watches notices that the user has ended the watch.
const WAIT: Duration = Duration::from_millis(500);

pub(crate) const COMMAND: Definition = Definition {
    usage: "watch <prefix> [seconds]",
    summary: "stream changes to keys",
    forms: &[
        ("watch <prefix> [seconds]", "stream changes to keys"),
        ("watch <prefix> [s] since <revision>", "start after a past revision"),
    ],
    help: "\
Shows new changes to the keys with the prefix; \"\" matches every key. At the
prompt, the watch runs in the background until 'unwatch' or the given time. In
a script it blocks for the given seconds (default 10), or until Ctrl-C.

Examples:
  watch color
  watch \"\" 2.5
  watch color since 17",
    parse: |words| {
        let prefix = words.text("prefix")?;
        let time = if words.peek().is_none_or(|word| word.is("since")) { None } else { Some(words.seconds()?) };
        let since = if words.takes("since") { Some(words.number("revision")?) } else { None };
        let rest = and(time.map(decimal_seconds)) + &and(since.map(|counter| format!("since {counter}")));
        let spelling = format!("watch {}{rest}", word_of(&prefix));
        Ok(Command::new(spelling, (prefix, time, since), |lab, (prefix, time, since)| lab.watch(prefix, *time, *since)))
    },
    complete: |typed| typed.known(1, Kind::Key),
    ..Definition::COMMON
};

/// Where a watch has come to.
struct Follow {
    caller: Caller,
    prefix: String,
    /// A position, as a text: a node of another history knows that it is none of its own.
    since: String,
}

/// What one look at the changes brought.
enum Seen {
    Events(Vec<EventRow>),
    /// Some changes were missed, and the watch goes on from now.
    Gap,
    /// The nodes have another history than before, and the watch goes on from its beginning.
    Restarted,
}

impl Follow {
    fn begin(caller: Caller, prefix: &str, since: Option<u64>) -> Result<Self, Failed> {
        let mut follow = Self { caller, prefix: prefix.to_owned(), since: String::new() };
        let Some(since) = since else {
            follow.since = follow.now()?.to_string();
            return Ok(follow);
        };
        // Who names a beginning is refused if that is not kept, and does not go on from elsewhere.
        follow.since = since.to_string();
        follow.caller.ask::<_, Watched>("kv.watch", &(prefix, &follow.since, 0))?;
        Ok(follow)
    }

    /// The counter of what has been applied. The first call brings the node up to date, so that nothing which was
    /// answered before counts as new; the second asks how far it is.
    fn now(&mut self) -> Result<u64, Failed> {
        let prefix = self.prefix.as_str();
        let one = |options| ReadOptions { limit: Some(1), ..options };
        let _: Answered<Listed> = self.caller.read("kv.list", |options| (prefix, one(options)))?;
        let local = |options| ReadOptions { read: Some(Consistency::Local), ..one(options) };
        let listed: Answered<Listed> = self.caller.read("kv.list", |options| (prefix, local(options)))?;
        Ok(listed.answer.freshness.applied.unwrap_or(0))
    }

    /// Waits for changes, for so long at most.
    fn next(&mut self, wait: Duration) -> Result<Seen, Failed> {
        let wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
        match self.caller.ask::<_, Watched>("kv.watch", &(&self.prefix, &self.since, wait_ms)) {
            Ok(Answered { answer, .. }) => {
                self.since = answer.position.unwrap_or_else(|| answer.next.to_string());
                Ok(Seen::Events(answer.events))
            }
            Err(failed) if failed.is(FORGOTTEN) => {
                self.since = self.now()?.to_string();
                Ok(Seen::Gap)
            }
            Err(failed) if failed.is(OTHER_HISTORY) => {
                self.since = "0".to_owned();
                Ok(Seen::Restarted)
            }
            Err(failed) => Err(failed),
        }
    }

    fn restarted(&self) -> String {
        format!(
            "watch '{}': the cluster was reset and changes may have been missed; resuming from the beginning",
            one_line(&self.prefix)
        )
    }

    fn gap(&self) -> String {
        format!("watch '{}': missed some compacted changes; resuming from the current revision", one_line(&self.prefix))
    }
}

impl Lab {
    fn watch(&mut self, prefix: &str, time: Option<Duration>, since: Option<u64>) -> Ended {
        let caller = self.caller.fork();
        let follow = Follow::begin(caller, prefix, since)?;
        match self.watches.printer.clone() {
            Some(printer) => Ok(self.watch_above(follow, time, printer)),
            None => self.watch_here(follow, time.unwrap_or(DEFAULT_TIME)),
        }
    }

    fn watch_here(&mut self, mut follow: Follow, time: Duration) -> Ended {
        let deadline = Instant::now() + time;
        let mut events = Vec::new();
        let status = loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break Status::Done;
            }
            if self.is_interrupted() {
                break Status::Refused;
            }
            match follow.next(left.min(WAIT))? {
                Seen::Gap => self.console.say_bad(follow.gap()),
                Seen::Restarted => self.console.say_bad(follow.restarted()),
                Seen::Events(new) => {
                    new.iter().for_each(|event| self.console.say(line_of(event)));
                    events.extend(new.iter().map(json_of));
                }
            }
            if self.console.is_reader_gone() {
                break Status::Done;
            }
        };
        if events.is_empty() {
            self.console.tell(format!("No changes under '{}'.", one_line(&follow.prefix)));
        }
        self.console.put("events", json!(events));
        Ok(status)
    }

    fn watch_above(&mut self, follow: Follow, time: Option<Duration>, printer: Arc<Mutex<Printer>>) -> Status {
        let prefix = follow.prefix.clone();
        let running = Arc::new(WatchFlags::default());
        let (seen, deadline, json) = (running.clone(), time.map(|time| Instant::now() + time), self.console.is_json());
        let thread = thread::Builder::new().name("watch".to_owned());
        if let Err(error) = thread.spawn(move || print_above(follow, deadline, &seen, &printer, json)) {
            self.console.error(&format!("cannot start a thread: {error}; the watch was not started"));
            return Status::Unavailable;
        }
        let until = time.map_or_else(
            || "until 'unwatch'".to_owned(),
            |time| format!("for {} s, or until 'unwatch'", time.as_secs_f64()),
        );
        self.console.tell(format!("Watching '{}': changes appear above the prompt, {until}.", one_line(&prefix)));
        // A watch of the same prefix is replaced: once is enough.
        if let Some(before) = self.watches.running.insert(prefix, running) {
            before.over.store(true, Ordering::Relaxed);
        }
        Status::Done
    }
}

/// Prints changes until the user ends the watch, or only another cluster answers. Nodes that are down are waited for:
/// changes are not lost by that.
fn print_above(
    mut follow: Follow,
    deadline: Option<Instant>,
    running: &WatchFlags,
    printer: &Mutex<Printer>,
    json: bool,
) {
    let mut troubled = false;
    loop {
        let left = deadline.map_or(WAIT, |deadline| deadline.saturating_duration_since(Instant::now()));
        if running.over.load(Ordering::Relaxed) || left.is_zero() {
            return;
        }
        if running.restarted.swap(false, Ordering::Relaxed) {
            follow.since = "0".to_owned();
        }
        let seen = follow.next(left.min(WAIT));
        if running.over.load(Ordering::Relaxed) {
            return;
        }
        match seen {
            Ok(Seen::Events(events)) => {
                troubled = false;
                for event in &events {
                    let line = if json { json!({ "event": json_of(event) }).to_string() } else { line_of(event) };
                    (printer.lock())(&line);
                }
            }
            Ok(Seen::Gap) => (printer.lock())(&follow.gap()),
            Ok(Seen::Restarted) => (printer.lock())(&follow.restarted()),
            Err(failed) if failed.is(OTHER_CLUSTER) => {
                running.over.store(true, Ordering::Relaxed);
                (printer.lock())(&format!("watch '{}' has ended: {}", one_line(&follow.prefix), failed.text));
            }
            Err(failed) => {
                if !std::mem::replace(&mut troubled, true) {
                    (printer.lock())(&format!("watch '{}': {}; retrying", one_line(&follow.prefix), failed.text));
                }
                thread::sleep(WAIT);
            }
        }
    }
}

/// A change, for people.
pub(crate) fn line_of(event: &EventRow) -> String {
    let key = one_line(&event.key);
    let (version, position) = (event.version, format!("epoch {}, revision {}", event.epoch, event.counter));
    match &event.value {
        Some(value) => format!("Key '{key}' is now '{}' (version {version}; {position}).", value_line(value)),
        None => format!("Key '{key}' was deleted (version {version}; {position})."),
    }
}

pub(crate) fn json_of(event: &EventRow) -> serde_json::Value {
    let mut row = json!({
        "what": event.what, "key": event.key, "version": event.version, "epoch": event.epoch, "counter": event.counter,
    });
    if let Some(value) = &event.value {
        row["value"] = json!(shown(value));
    }
    row
}
