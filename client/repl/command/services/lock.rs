//! `lock`: acquires a lock, or runs a program while holding one.

mod options;
mod program;

use std::fmt;
use std::path::Path;
use std::time::Duration;

use options::ProgramOptions;
use serde_json::json;
use synod::api::{LockAnswer, LockOptions, LockRow, WriteOptions};
use synod::protocol::faults::NOT_HOLDER;

use crate::cluster::caller::Caller;
use crate::duration;
use crate::repl::command::arguments::MAX_TIME;
use crate::repl::command::values::{and_program, decimal_seconds};
use crate::repl::command::words::quote;
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Status, UsageError, Word, and, one_line, shown,
    word_of,
};

const DEFAULT_TTL: Duration = Duration::from_secs(30);
/// The minimum TTL: a shorter lease could not be renewed reliably.
const MIN_TTL: Duration = Duration::from_millis(100);

pub(crate) const COMMAND: Definition = Definition {
    usage: "lock <name> [owner] [s] [-- <cmd>]",
    summary: "take a lock, or run a program under it",
    help: "\
Acquires the lock with a TTL of [s] seconds (0.1 to 86400, default 30), and
prints its fencing token, a number that only increases. If the lock is held,
the command fails and names the holder. The owner is this shell unless you name
one; quote a numeric name. Another shell that uses the same owner name is a
different owner, and must wait. Both can also be given as --owner and --ttl.
A TTL with a unit, such as 10m, needs --ttl or an owner before it.

With '--' and a program: waits for the lock in FIFO order, runs the program
while renewing the lock, releases it, and exits with the program's exit code.
The program gets the token in SYNOD_LOCK_TOKEN and the lock name in SYNOD_LOCK.
If the lock cannot be renewed, the program and its descendants get SIGTERM 5
seconds before it can expire, but within the last third of the TTL, and SIGKILL
just before it does. If the lock is stolen, or this shell receives a fatal
signal, they get SIGTERM, then SIGKILL after at most 5 seconds. The lock stays
held while any descendant other than a daemon runs. The program is run
directly: for pipes or variables, use sh -c '...'. It inherits the connection,
and has stdout to itself. If this shell is killed, so is the program. This
form starts no lab: it needs a running cluster, a prompt, or a script whose
options describe a lab.

Options for a program, before the '--':
  --wait 10        wait at most 10 seconds for the lock; 0 does not wait
  --exit-code 75   exit code if that wait times out (default 1)
  --signal INT     signal to send instead of SIGTERM
  --grace 60       seconds before SIGKILL (default 5)

A lock is exclusive by default. With '--shared', any number of shared holders
can hold it at once, like readers of a file. '--holders 3' makes it a semaphore
for three holders; all must give the same number. '--together 3' makes it a
barrier: the programs start when three are waiting, and the next three start
when those have all finished.

With '--steal', an administrator takes the lock from its holder, ahead of all
waiters.

If SYNOD_LOCK_TOKEN is set, a shell sends it with its writes to keys, files and
queues, and they are rejected once the lock is lost. This keeps a lock safe
when its holder is paused for longer than the TTL.

Examples:
  lock printer
  lock printer alice 5
  lock printer --ttl 10m
  lock printer --steal
  lock printer -- echo printing
  lock report --shared -- cat report.txt
  lock start --together 1 -- echo go
  lock backup --wait 0 --exit-code 75 -- echo saving
  lock nightly 10 -- sh -c 'echo token $SYNOD_LOCK_TOKEN'",
    parse,
    missing: |definition, words| {
        let has_program = words.iter().any(|word| word.is("--"));
        if has_program { String::new() } else { definition.parameters(words.len()) }
    },
    complete: |typed| typed.known(1, Kind::Lock),
    takes_node: true,
    ..Definition::COMMON
};

/// The arguments of `lock`.
#[derive(Debug)]
struct Lock {
    name: String,
    /// Defaults to this shell's name.
    owner: Option<String>,
    ttl: Option<Duration>,
    /// Whether to take the lock from its current holder.
    steals: bool,
    share: Share,
    program_options: ProgramOptions,
    /// The program and its arguments; empty if only the lock is wanted.
    program: Vec<String>,
}

/// The sharing mode: exclusive, shared, semaphore or barrier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Share {
    #[default]
    Exclusive,
    Shared,
    Holders(u64),
    Together(u64),
}

impl Share {
    /// The options of `lock.acquire` in this mode.
    fn options(self, WriteOptions { request, token, deadline_ms, .. }: WriteOptions) -> LockOptions {
        let holders = if let Self::Holders(count) = self { Some(count) } else { None };
        let together = if let Self::Together(count) = self { Some(count) } else { None };
        let shared = (self == Self::Shared).then_some(true);
        LockOptions { request, token, deadline_ms, shared, holders, together, ..LockOptions::default() }
    }
}

/// The option as typed, with a leading space.
impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exclusive => Ok(()),
            Self::Shared => write!(f, " --shared"),
            Self::Holders(count) => write!(f, " --holders {count}"),
            Self::Together(count) => write!(f, " --together {count}"),
        }
    }
}

/// `<name> [owner] [seconds] [--steal|--shared|--holders <n>|--together <n>] [--<option> <value>…] [-- <program>
/// <argument>…]`: a bare number is the TTL, a quoted one the owner. A duration with a unit is the TTL only after an owner.
fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let name = words.text("lock name")?;
    let (mut owner, mut ttl, mut program) = (None, None, Vec::new());
    let (mut steals, mut share, mut program_options) = (false, Share::Exclusive, ProgramOptions::default());
    while let Some(word) = words.peek() {
        let is_time = if owner.is_some() { duration::parse(word.raw) } else { duration::seconds(word.raw) }.is_some();
        if word.is("--") {
            program = words.program()?;
        } else if words.takes("--steal") {
            steals = true;
        } else if words.takes("--shared") {
            share = Share::Shared;
        } else if words.option("--holders") {
            share = Share::Holders(words.number("number of holders")?);
        } else if words.option("--together") {
            share = Share::Together(words.number("number of parties")?);
        } else if owner.is_none() && words.option("--owner") {
            owner = Some(words.text("owner")?);
        } else if program_options.takes(words)? {
        } else if ttl.is_none() && (is_time || words.option("--ttl")) {
            ttl = Some(time_to_live(words)?);
        } else if owner.is_none() && ttl.is_none() {
            check_owner(words, word);
            owner = Some(words.text("owner")?);
        } else {
            let text = format!("unexpected argument '{}'; put the command after '--'", shown(word.raw));
            return Err(words.error(&text));
        }
    }
    if program.is_empty() && (program_options != ProgramOptions::default() || matches!(share, Share::Together(_))) {
        return Err(words.error("these options need a command after '--'"));
    }
    if program.is_empty() && words.is_past_options {
        return Err(words.error("the lock name is missing before '--'"));
    }
    if steals && share != Share::Exclusive {
        return Err(words.error("--steal cannot be used with --shared, --holders or --together"));
    }
    let arguments = Lock { name, owner, ttl, steals, share, program_options, program };
    Ok(Command::new(arguments.spelling(), arguments, lock).beginning_a_run())
}

/// Doubts a word in the owner's place that looks like another argument.
fn check_owner(words: &mut Arguments<'_>, word: Word<'_>) {
    // A subcommand's quotes do not show what the user has typed.
    let text = if words.is_subcommand { word.raw.trim_matches('"') } else { word.raw };
    let is_program = ["/", "./", "../", "~/"].iter().any(|start| text.starts_with(start))
        || [".sh", ".py", ".rb", ".pl"].iter().any(|end| text.ends_with(end))
        || text.contains(['/', '.']) && Path::new(text).is_file();
    let (advice, meant) = if duration::with_units(text).is_some() {
        ("a TTL with a unit needs --ttl", Some(format!("--ttl {text}")))
    } else if is_program {
        ("a program needs '--' before it", Some(format!("-- {}", word.raw)))
    } else if text.eq_ignore_ascii_case("on") {
        ("it selects no node here, so a port would be the TTL", None)
    } else {
        return;
    };
    let (problem, as_data) =
        (format!("'{}' would be the owner: {advice}", shown(text)), format!("--owner {}", quote(text)));
    words.doubt(problem, word.span(), meant.as_deref(), &as_data);
}

fn time_to_live(words: &mut Arguments<'_>) -> Result<Duration, UsageError> {
    let seconds = words.seconds()?;
    if (MIN_TTL..=MAX_TIME).contains(&seconds) {
        return Ok(seconds);
    }
    Err(words.error("the TTL must be from 0.1 to 86400 seconds; quote a numeric owner name"))
}

impl Lock {
    fn spelling(&self) -> String {
        // A bare number would be parsed as the TTL.
        let owner = |owner: &String| if duration::seconds(owner).is_some() { quote(owner) } else { word_of(owner) };
        let (owner, ttl) = (and(self.owner.as_ref().map(owner)), and(self.ttl.map(decimal_seconds)));
        let program = and_program(&self.program);
        let steal = if self.steals { " --steal" } else { "" };
        format!("lock {}{owner}{ttl}{steal}{}{}{program}", word_of(&self.name), self.share, self.program_options)
    }

    fn time_to_live(&self) -> Duration {
        self.ttl.unwrap_or(DEFAULT_TTL)
    }
}

fn lock(lab: &mut Lab, lock: &Lock) -> Ended {
    match lock.program.split_first() {
        None => take_lock(lab, lock),
        Some((program, arguments)) => lab.run_locked(lock, program, arguments),
    }
}

fn take_lock(lab: &mut Lab, lock: &Lock) -> Ended {
    let (name, ttl) = (lock.name.as_str(), lock.time_to_live());
    let owner = lock.owner.clone().unwrap_or_else(|| lab.caller.name().to_owned());
    let key = (name.to_owned(), owner.clone());
    let known = lab.tokens.get(&key).copied();
    let acquire = |lab: &mut Lab, token, share: Share| {
        let params = |options| (name, &owner, millis(ttl), 0, share.options(WriteOptions { token, ..options }));
        lab.caller.write::<_, LockAnswer>("lock.acquire", params)
    };
    // If this shell already holds the lock, it presents its token, and the grant keeps its sharing mode. If that grant
    // has ended, the shell acquires the lock again.
    let mut taken = match known {
        _ if lock.steals => steal(&mut lab.caller, name, &owner, ttl),
        Some(_) => acquire(lab, known, Share::Exclusive),
        None => acquire(lab, None, lock.share),
    };
    if known.is_some() && taken.as_ref().is_err_and(|failed| failed.is(NOT_HOLDER)) {
        taken = acquire(lab, None, lock.share);
    }
    let Answered { node, answer } = taken?;
    match answer.token {
        Some(token) if answer.granted => lab.tokens.insert(key, token),
        _ => lab.tokens.remove(&key),
    };
    lab.console.put_all(json!({ "node": node.number(), "owner": owner, "lock": answer }));
    let (shown_name, shown_owner) = (one_line(name), one_line(&owner));
    if let (true, Some(token)) = (answer.granted, answer.token) {
        let seconds = ttl.as_secs_f64();
        lab.console
            .say_good(format!("Lock '{shown_name}' is held by '{shown_owner}' for {seconds} s, with token {token}."));
        return Ok(Status::Done);
    }
    let holder = holders(lab, name).unwrap_or_default();
    let holder = holder.first().map_or_else(
        || "another owner held it".to_owned(),
        |lock| {
            let left = lock.expires_in_ms as f64 / 1000.0;
            format!("'{}' holds it for another {left:.1} s unless renewed", one_line(&lock.owner))
        },
    );
    Err(Failed::refused(format!(
        "lock '{shown_name}' was not granted: {holder}; try again, or wait for it with 'lock {} -- <program>'",
        word_of(name)
    )))
}

/// Takes the lock from its holder, which only administrators may do.
fn steal(caller: &mut Caller, name: &str, owner: &str, ttl: Duration) -> Result<Answered<LockAnswer>, Failed> {
    caller.write("lock.steal", |options| (name, owner, millis(ttl), options))
}

/// The current holders of a lock.
pub(super) fn holders(lab: &mut Lab, name: &str) -> Result<Vec<LockRow>, Failed> {
    let locks: Answered<Vec<LockRow>> = lab.caller.read("lock.list", |options| (options,))?;
    Ok(locks.answer.into_iter().filter(|lock| lock.name == name && lock.token > 0).collect())
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
