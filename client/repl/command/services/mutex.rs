//! `mutex demo`: demonstrates lost updates. Several clients increment a number in a file, without and then with a lock.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use synod::api::{LockAnswer, Wrote};
use synod::lab::trace::{Event, Facts, Kind, Trace};

use crate::cluster::caller::{ATTEMPT, Caller};
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, UsageError, and,
};

/// The default and maximum numbers of clients.
const CLIENTS: u64 = 4;
const MAX_CLIENTS: u64 = 16;

/// The increments per client.
const TIMES: u64 = 5;
/// The delay between a client's read and write, which provokes lost updates.
const THINK_TIME: Duration = Duration::from_millis(3);
const LOCK: &str = "mutex-demo";
const TTL_MS: u64 = 10_000;
/// How long one request waits in the lock's queue; below the call timeout.
const WAIT_MS: u64 = 3000;

pub(crate) const COMMAND: Definition = Definition {
    usage: "mutex demo [<clients>]",
    summary: "demonstrate mutual exclusion",
    help: "\
Several clients increment a number in one file: each reads it, adds one, and
writes it back. They run first without a lock, then with the lock 'mutex-demo'.
Shows how many updates were lost.

Example:
  mutex demo",
    parse,
    complete: |typed| typed.first(&["demo"]),
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    words.keyword(&["demo"])?;
    let clients = if words.is_at_end() { None } else { Some(words.number("number of clients")?) };
    if !(2..=MAX_CLIENTS).contains(&clients.unwrap_or(CLIENTS)) {
        return Err(words.error(&format!("the number of clients must be from 2 to {MAX_CLIENTS}")));
    }
    Ok(Command::new(format!("mutex demo{}", and(clients)), clients, demo))
}

fn demo(lab: &mut Lab, &clients: &Option<u64>) -> Ended {
    let clients = clients.unwrap_or(CLIENTS);
    let file = File(std::env::temp_dir().join(format!("synod-mutex-demo-{}", std::process::id())));
    let expected = clients * TIMES;
    lab.console.say(format!("{clients} clients increment a number in one file, {TIMES} times each."));
    let callers = || (0..clients).map(|_| None).collect();
    let (without, _) = run_clients(&file, callers())?;
    let lost = expected.saturating_sub(without);
    lab.console.put_all(json!({ "expected": expected, "without": without }));
    let text =
        format!("Without the lock: {without} of {expected}; {lost} updates were lost to writes based on stale reads.");
    if lost > 0 {
        lab.console.say_bad(text)
    } else {
        lab.console.say(text)
    }
    let callers = (0..clients).map(|_| Some(lab.caller.fork())).collect();
    let (with, turns) = run_clients(&file, callers)?;
    report(lab, turns, lost);
    lab.console.put("with", json!(with));
    let text = format!("With the lock '{LOCK}': {with} of {expected}.");
    if with == expected {
        lab.console.say_good(text);
        Ok(Status::Done)
    } else {
        Err(Failed::refused(format!("{text} No update may be lost under a lock: this is a bug")))
    }
}

/// One use of the lock, as seen by the client. It is recorded here because the nodes' traces show only log entries.
struct Turn {
    owner: String,
    node: Port,
    token: u64,
    /// When the client requested the lock, received it, and began to release it.
    times: [Instant; 3],
}

/// Records each client's first use of the lock, for `explain` and `diagram`.
fn report(lab: &mut Lab, mut turns: Vec<Turn>, lost: u64) {
    let grants = turns.len();
    let mut owners = BTreeSet::new();
    turns.sort_by_key(|turn| turn.token);
    turns.retain(|turn| owners.insert(turn.owner.clone()));
    let order = Vec::from_iter(turns.iter().map(|turn| format!("{} (token {})", turn.owner, turn.token))).join(", ");
    let explanation =
        vec![
format!("Without mutual exclusion, two clients can read the same number and overwrite each other: {lost} lost."),
format!("With the lock, each client requested it, waited for the grant, incremented the number and released it. \
             There were {grants} grants. The first turns were: {order}."),
"Requests and releases are entries of the replicated log, so all nodes agree on one holder and one queue. A \
         release grants the lock to the first waiter, with a higher fencing token.".to_owned()];
    let mut steps = Vec::new();
    for Turn { owner, node, token, times: [requested, granted, released] } in turns {
        steps.push((requested, node, "lock.request", format!("{owner} requests the lock")));
        steps.push((granted, node, "lock.grant", format!("{owner} is granted token {token}")));
        steps.push((released, node, "lock.release", format!("{owner} releases the lock")));
    }
    steps.sort_by_key(|(time, ..)| *time);
    let caption = Event {
        step: None,
        tick: None,
        us: None,
        node: None,
        clock: Vec::new(),
        kind: Kind::Phase,
        message: None,
        peer: None,
        name: None,
        about: Facts::default(),
        text: format!("Each client's first turn of {TIMES}"),
    };
    let mut events = vec![caption.clone()];
    for (_, node, name, text) in steps {
        events.push(Event {
            node: Some(node.number()),
            kind: Kind::Tell,
            name: Some(name.to_owned()),
            text,
            ..caption.clone()
        });
    }
    lab.report_operation(explanation, Some(Trace { events, ..lab.empty_trace() }));
}

/// Runs the clients concurrently. A client takes the lock only if it has a `Caller`. Returns the final number and all
/// uses of the lock.
fn run_clients(file: &File, callers: Vec<Option<Caller>>) -> Result<(u64, Vec<Turn>), Failed> {
    let turns = &Mutex::new(Vec::new());
    file.write(0).map_err(|error| file.failed(&error))?;
    thread::scope(|scope| {
        let client = |(number, mut caller): (usize, Option<Caller>)| {
            let owner = format!("client-{}", number + 1);
            scope.spawn(move || (0..TIMES).try_for_each(|_| increment(file, caller.as_mut(), &owner, turns)))
        };
        let threads: Vec<_> = callers.into_iter().enumerate().map(client).collect();
        let ended = threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|_| Err(Failed::refused("a demo client panicked"))));
        ended.collect::<Result<(), Failed>>()
    })?;
    Ok((file.read().map_err(|error| file.failed(&error))?, std::mem::take(&mut *turns.lock())))
}

/// One read-modify-write, under the lock if there is a caller.
fn increment(file: &File, caller: Option<&mut Caller>, owner: &str, turns: &Mutex<Vec<Turn>>) -> Result<(), Failed> {
    let count = || {
        let number = file.read()?;
        thread::sleep(THINK_TIME);
        file.write(number + 1)
    };
    let Some(caller) = caller else { return count().map_err(|error| file.failed(&error)) };
    let requested = Instant::now();
    let (node, token) = loop {
        let Answered { node, answer } = caller.write_within::<_, LockAnswer>(ATTEMPT, "lock.acquire", |options| {
            (LOCK, owner, TTL_MS, WAIT_MS, options)
        })?;
        if let (true, Some(token)) = (answer.granted, answer.token) {
            break (node, token);
        }
    };
    let granted = Instant::now();
    let counted = count().map_err(|error| file.failed(&error));
    turns.lock().push(Turn { owner: owner.to_owned(), node, token, times: [requested, granted, Instant::now()] });
    let released: Result<Answered<Wrote>, Failed> =
        caller.write("lock.release", |options| (LOCK, owner, token, options));
    counted?;
    released.map(|_| ())
}

/// The shared file, which is removed on drop.
struct File(PathBuf);

impl File {
    fn read(&self) -> io::Result<u64> {
        let text = fs::read_to_string(&self.0)?;
        text.trim().parse().map_err(|_| io::Error::other(format!("'{}' is not a number", text.trim())))
    }

    /// Replaces the file atomically, so that no client reads a partial number.
    fn write(&self, number: u64) -> io::Result<()> {
        let temporary = self.0.with_extension(format!("{:?}", thread::current().id()));
        fs::write(&temporary, format!("{number}\n"))?;
        fs::rename(&temporary, &self.0)
    }

    fn failed(&self, error: &io::Error) -> Failed {
        let path: &Path = &self.0;
        Failed::refused(format!("{}: {error}", path.display()))
    }
}

impl Drop for File {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.0);
    }
}
