//! `watch`: streams changes to keys. In a script it blocks; at the prompt a background thread prints above the prompt.

mod follow;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::Duration;

use follow::{Follow, PollResult};
use parking_lot::Mutex;
use serde_json::json;
use synod::api::EventRow;
use synod::protocol::faults::OTHER_CLUSTER;

use super::Timer;
use crate::console::Printer;
use crate::duration;
use crate::repl::command::values::{and_program, decimal_seconds};
use crate::repl::command::{
    Arguments, Command, Definition, Ended, Failed, Kind, Lab, Notation, Status, UsageError, and, one_line, word_of,
};
use crate::repl::runner::{Program, Runner, Unlimited};
use crate::repl::watches::WatchFlags;
use crate::value::{to_bytes, with_value};

/// The default duration of a watch in a script.
const DEFAULT_TIME: Duration = Duration::from_secs(10);

/// The long-poll timeout, which bounds how long the thread takes to notice that the watch was stopped.
const WAIT: Duration = Duration::from_millis(500);

pub(crate) const COMMAND: Definition = Definition {
    usage: "watch <prefix> [seconds]",
    summary: "stream changes to keys",
    forms: &[
        ("watch <prefix> [seconds]", "stream changes to keys"),
        ("watch <prefix> [s] since <revision>", "start after a past revision"),
        ("watch <prefix> [s] -- <cmd>", "run a program for each change"),
    ],
    help: "\
Shows new changes to the keys with the prefix; \"\" matches every key. At the
prompt, the watch runs in the background until 'unwatch' or the given time. In
a script it blocks for the given seconds (default 10), or until Ctrl-C. It
fails if it has missed changes, or if its time ends during an outage.

With --stream, or as 'synod watch', there is no default time limit, and JSON
output has one line per event, written as it arrives.

A program runs once per change, in order. It gets the new value on stdin, and
SYNOD_WATCH_KEY, SYNOD_WATCH_EVENT (put or deleted), SYNOD_WATCH_VERSION and
SYNOD_WATCH_REVISION. If it fails, the watch ends with its exit code. A signal
that ends the watch also ends the program and its descendants, except daemons.

Examples:
  watch color
  watch \"\" 2.5
  watch color since 17
  watch color 1 -- printenv SYNOD_WATCH_KEY",
    parse,
    complete: |typed| typed.known(1, Kind::Key),
    takes_node: true,
    ..Definition::COMMON
};

/// The arguments of `watch`.
#[derive(Debug)]
struct Watch {
    prefix: String,
    time: Option<Duration>,
    since: Option<u64>,
    /// Whether it has no default time limit, and writes a line of JSON per event.
    streams: bool,
    /// The program to run for each change, with its arguments; may be empty.
    program: Vec<String>,
}

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let streams = words.takes("--stream");
    words.check_role("prefix", |word| {
        duration::with_units(word)
            .map(|time| ("a time limit follows the prefix", format!("\"\" {}", decimal_seconds(time))))
    });
    let prefix = words.text("prefix")?;
    let has_time = words.peek().is_some_and(|word| !word.is("since") && !word.raw.starts_with("--"));
    let time = has_time.then(|| words.seconds()).transpose()?;
    let since = words.takes("since").then(|| words.number("revision")).transpose()?;
    let streams = words.takes("--stream") || streams || words.is_subcommand;
    let program = words.program()?;
    let rest = and(time.map(decimal_seconds)) + &and(since.map(|counter| format!("since {counter}")));
    let spelling =
        format!("watch {}{rest}{}{}", word_of(&prefix), and(streams.then_some("--stream")), and_program(&program));
    let streams = streams || !program.is_empty();
    Ok(Command::new(spelling, Watch { prefix, time, since, streams, program }, Lab::watch))
}

impl Lab {
    fn watch(&mut self, watch: &Watch) -> Ended {
        let Watch { prefix, time, since, program, .. } = watch;
        match (program.split_first(), self.watches.printer.clone()) {
            (Some((name, arguments)), _) => self.with_runner(&Program::new(name, arguments), |lab, runner| {
                lab.watch_in_foreground(watch, Some(runner))
            }),
            (None, Some(printer)) => {
                let mut follow = Follow::begin(self.caller.fork().until(&self.interrupted), prefix, *since, None)?;
                // From now on, Ctrl-C is meant for other commands.
                follow.caller = follow.caller.cancel_on(&Arc::default());
                Ok(self.watch_in_background(follow, *time, printer))
            }
            (None, None) => self.watch_in_foreground(watch, None),
        }
    }

    fn watch_in_foreground(&mut self, watch: &Watch, mut runner: Option<&mut Runner<'_>>) -> Ended {
        let timer = Timer::start(if watch.streams { watch.time } else { watch.time.or(Some(DEFAULT_TIME)) });
        let caller = self.caller.fork().until(&self.interrupted);
        let mut follow = match Follow::begin(caller, &watch.prefix, watch.since, Some(timer)) {
            Err(_) if self.is_interrupted() => return Ok(self.cancelled()),
            begun => begun?,
        };
        let (mut events, mut is_quiet, mut status) = (Vec::new(), true, Status::Done);
        // The cluster's revision when the deadline passed. The watch prints all changes up to this revision, which may
        // take several polls.
        let mut end = None;
        let ended = loop {
            let left = timer.left();
            let mut is_over = left.is_zero();
            match follow.next(left.min(WAIT)) {
                Ok(PollResult::Events(new)) => {
                    is_quiet &= new.is_empty();
                    events.extend(new.iter().filter(|_| !watch.streams).map(json_of));
                    new.iter().try_for_each(|event| self.report_change(event, watch, runner.as_deref_mut()))?;
                    if let Some(last) = new.last().filter(|_| is_over) {
                        is_over = last.counter >= *end.get_or_insert_with(|| follow.revision().unwrap_or(u64::MAX));
                    }
                }
                Ok(PollResult::Gap | PollResult::Restarted) if watch.streams => {
                    break Err(Failed::refused("the watch has missed changes; read the keys, and start it again"));
                }
                Ok(PollResult::Gap) => status = self.report_missed(follow.gap_notice()),
                Ok(PollResult::Restarted) => status = self.report_missed(follow.restart_notice()),
                Err(_) if self.is_interrupted() => {}
                Err(failed) => break Err(failed),
            }
            if self.is_interrupted() {
                break Ok(self.cancelled());
            }
            // The last poll starts after the deadline, so it sees every change that was acknowledged by then.
            if is_over || self.console.is_broken() {
                break Ok(status);
            }
        };
        if is_quiet && !watch.streams && matches!(ended, Ok(Status::Done)) {
            self.console.tell(format!("No changes under '{}'.", one_line(&follow.prefix)));
        }
        if !watch.streams {
            self.console.put("events", json!(events));
        }
        ended
    }

    fn report_change(
        &mut self,
        event: &EventRow,
        watch: &Watch,
        runner: Option<&mut Runner<'_>>,
    ) -> Result<(), Failed> {
        if watch.streams && self.console.is_json() {
            self.console.raw(&format!("{}\n", json!({ "event": json_of(event) })));
        } else if watch.program.is_empty() {
            self.console.say(line_of(event, Notation::Stream));
        }
        let Some((runner, name)) = runner.zip(watch.program.first()).filter(|_| !self.is_interrupted()) else {
            return Ok(());
        };
        let variables = [
            ("SYNOD_WATCH_KEY", event.key.as_str()),
            ("SYNOD_WATCH_EVENT", &event.what),
            ("SYNOD_WATCH_VERSION", &event.version.to_string()),
            ("SYNOD_WATCH_REVISION", &event.counter.to_string()),
        ];
        let input = event.value.as_ref().map(to_bytes).unwrap_or_default();
        let (status, what) = match runner.run(self, &variables, Some(input), &Unlimited) {
            Ok(0) => return Ok(()),
            Ok(code) => (Status::Program(code), format!("'{}' exited with code {code}", one_line(name))),
            Err(failed) => (failed.status, failed.text),
        };
        let before = event.counter.saturating_sub(1);
        Err(Failed::new(status, format!("{what}; to repeat this change, watch again with 'since {before}'")))
    }

    /// Reports lost changes, and returns the status that the watch ends with.
    fn report_missed(&mut self, text: String) -> Status {
        self.console.say_bad(text);
        Status::Refused
    }

    fn watch_in_background(&mut self, follow: Follow, time: Option<Duration>, printer: Arc<Mutex<Printer>>) -> Status {
        let prefix = follow.prefix.clone();
        let running = Arc::new(WatchFlags::default());
        let (seen, timer, json) = (running.clone(), Timer::start(time), self.console.is_json());
        let thread = thread::Builder::new().name("watch".to_owned());
        if let Err(error) = thread.spawn(move || print_above(follow, timer, &seen, &printer, json)) {
            self.console.error(&format!("cannot start a thread: {error}; the watch was not started"));
            return Status::Unavailable;
        }
        let until = time.map_or_else(
            || "until 'unwatch'".to_owned(),
            |time| format!("for {} s, or until 'unwatch'", time.as_secs_f64()),
        );
        self.console.tell(format!("Watching '{}': changes appear above the prompt, {until}.", one_line(&prefix)));
        // A new watch replaces one on the same prefix, so that no change is printed twice.
        if let Some(before) = self.watches.running.insert(prefix, running) {
            before.over.store(true, Ordering::Relaxed);
        }
        Status::Done
    }
}

/// Prints changes until the watch is stopped, or only another cluster responds. Retries while nodes are down, which
/// loses no changes.
fn print_above(mut follow: Follow, timer: Timer, running: &WatchFlags, printer: &Mutex<Printer>, json: bool) {
    let mut has_reported_failure = false;
    loop {
        let left = timer.left();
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
            Ok(PollResult::Events(events)) => {
                has_reported_failure = false;
                for event in &events {
                    let line = if json {
                        json!({ "event": json_of(event) }).to_string()
                    } else {
                        line_of(event, Notation::Stream)
                    };
                    (printer.lock())(&line);
                }
            }
            Ok(PollResult::Gap) => (printer.lock())(&follow.gap_notice()),
            Ok(PollResult::Restarted) => (printer.lock())(&follow.restart_notice()),
            Err(failed) if failed.is(OTHER_CLUSTER) => {
                running.over.store(true, Ordering::Relaxed);
                (printer.lock())(&format!("watch '{}' has ended: {}", one_line(&follow.prefix), failed.text));
            }
            Err(failed) => {
                if !std::mem::replace(&mut has_reported_failure, true) {
                    (printer.lock())(&format!("watch '{}': {}; retrying", one_line(&follow.prefix), failed.text));
                }
                thread::sleep(WAIT);
            }
        }
    }
}

/// A change as a line of text.
pub(crate) fn line_of(event: &EventRow, notation: Notation) -> String {
    let key = one_line(&event.key);
    let (version, position) = (event.version, format!("revision {}", event.counter));
    match &event.value {
        Some(value) => format!("Key '{key}' is now {} (version {version}; {position}).", notation.quoted(value)),
        None => format!("Key '{key}' was deleted (version {version}; {position})."),
    }
}

pub(crate) fn json_of(event: &EventRow) -> serde_json::Value {
    let row = json!({
        "what": event.what, "key": event.key, "version": event.version, "epoch": event.epoch, "counter": event.counter,
    });
    with_value(row, &event.value)
}
