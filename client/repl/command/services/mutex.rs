//! `mutex demo`: counts the updates that clients lose without a lock, and plays the scenario of a lock's queue.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::json;
use synod::api::{LockAnswer, Wrote};
use synod::control::Error;

use crate::cluster::caller::{ATTEMPT, Caller};
use crate::repl::command::traces::scenario;
use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Status, UsageError, and};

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
Several clients increment one number, first without a lock, then with the lock
'mutex-demo'. Shows how many updates were lost. A lab then plays the scenario
mutex-queue: see 'help scenario'.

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
    let expected = clients * TIMES;
    lab.console.say(format!("{clients} clients increment one number, {TIMES} times each."));
    let without = count((0..clients).map(|_| None))?;
    lab.console.put_all(json!({ "expected": expected, "without": without }));
    lab.console.say(format!("Without the lock: {without} of {expected}; {} updates were lost.", expected - without));
    let with = count((0..clients).map(|_| Some(lab.caller.fork())))?;
    lab.console.put("with", json!(with));
    let text = format!("With the lock '{LOCK}': {with} of {expected}.");
    if with != expected {
        return Err(Failed::refused(format!("{text} No update may be lost under a lock: this is a bug")));
    }
    let why = "Without a lock, two clients can read the same number and overwrite each other.";
    lab.report_operation(vec![format!("{why} {text}")]);
    lab.console.say_good(text);
    // The count needs only a majority of any cluster, so its success stands where the scenario cannot be played.
    match scenario::show(lab, "mutex-queue") {
        Ok(_) | Err(Error::Refused(_)) => {}
        Err(error) if lab.is_interrupted() => return Err(error.into()),
        Err(error) => lab.console.tell(format!("Cannot play the scenario mutex-queue: {error}")),
    }
    Ok(Status::Done)
}

/// Runs the clients concurrently, and returns the final number. A client takes the lock only if it has a `Caller`.
fn count(callers: impl Iterator<Item = Option<Caller>>) -> Result<u64, Failed> {
    let number = &AtomicU64::new(0);
    thread::scope(|scope| {
        let clients = Vec::from_iter(callers.zip(1..).map(|(mut caller, client)| {
            let owner = format!("client-{client}");
            scope.spawn(move || (0..TIMES).try_for_each(|_| increment(number, caller.as_mut(), &owner)))
        }));
        clients
            .into_iter()
            .try_for_each(|client| client.join().map_err(|_| Failed::refused("a demo client panicked"))?)
    })?;
    Ok(number.load(Ordering::SeqCst))
}

/// One read-modify-write, under the lock if there is a caller.
fn increment(number: &AtomicU64, caller: Option<&mut Caller>, owner: &str) -> Result<(), Failed> {
    let mut grant = None;
    if let Some(caller) = caller {
        let token = loop {
            let params = |options| (LOCK, owner, TTL_MS, WAIT_MS, options);
            let response = caller.write_within::<_, LockAnswer>(ATTEMPT, "lock.acquire", params)?.answer;
            if let (true, Some(token)) = (response.granted, response.token) {
                break token;
            }
        };
        grant = Some((caller, token));
    }
    let read = number.load(Ordering::SeqCst);
    thread::sleep(THINK_TIME);
    number.store(read + 1, Ordering::SeqCst);
    if let Some((caller, token)) = grant {
        caller.write::<_, Wrote>("lock.release", |options| (LOCK, owner, token, options))?;
    }
    Ok(())
}
