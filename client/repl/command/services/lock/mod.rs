//! `lock`: takes a lock, or runs a program while one is held.

mod options;
mod process_tree;
mod program;

use std::fmt;
use std::time::Duration;

use options::ProgramOptions;
use serde_json::json;
use synod::api::{LockAnswer, LockOptions, LockRow, WriteOptions};
use synod::protocol::faults::NOT_HOLDER;

use crate::cluster::caller::Caller;
use crate::repl::command::arguments::MAX_TIME;
use crate::repl::command::values::{decimal_seconds, to_duration};
use crate::repl::command::words::{Shape, quote};
use crate::repl::command::{
    Answered, Arguments, Command, Definition, Ended, Failed, Kind, Lab, Status, UsageError, Word, and, one_line, shown,
    word_of,
};

/// How long a lock is held if its command gives no time.
const DEFAULT_TTL: Duration = Duration::from_secs(30);
/// The shortest time for which a lock may be taken: below, renewing it would be a matter of luck.
const MIN_TTL: Duration = Duration::from_millis(100);

pub(crate) const COMMAND: Definition = Definition {
    usage: "lock <name> [owner] [s] [-- <cmd>]",
    summary: "take a lock, or run a program with it",
    help: "\
Takes the lock for the given seconds (0.1 to 86400, or 30 if you do not say).
If another owner holds it, the command is refused and says who. The answer has
a token, a number that only grows. The owner is this shell unless you name
one; a name that is a number needs quotes. Another shell with the same name
is another owner, and waits.

With '--' and a program: waits for the lock, first come first served, runs the
program while the lock is held and renews it meanwhile, lets go of it
afterwards, and ends with the program's code. The program finds the token in
SYNOD_LOCK_TOKEN and the lock's name in SYNOD_LOCK. If the lock is lost, or a
signal would end this shell, the program and all that it started get SIGTERM,
and SIGKILL 5 seconds later. What it leaves running by itself keeps the lock,
unless that is a daemon. No shell reads the program's words: for a pipe or a
variable write sh -c '...'.

Before the '--' of a program there may be:
  --wait 10        wait no longer than 10 seconds; 0 is not at all
  --exit-code 75   the code if the lock was not free in that time; else 1
  --signal INT     the signal instead of SIGTERM
  --grace 60       the seconds until SIGKILL instead of 5

With '--shared' all who say so may hold the lock at the same time, like the
readers of a file; who says nothing holds it alone. With '--holders 3' three
may hold it at the same time, and all must say the same number. With
'--together 3' the lock is a barrier: the program begins when three wait for
it, and the next three get the lock when these have all ended.

With '--steal' an administrator takes the lock from its holder, before all
that wait for it.

A shell that finds SYNOD_LOCK_TOKEN sends it along with its writes to files
and keys, and they are refused once the lock has been lost. That is what makes
a lock safe when its holder was stopped for too long.

Examples:
  lock printer
  lock printer alice 5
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
    ..Definition::COMMON
};

/// What is to be done with a lock.
#[derive(Debug)]
struct Lock {
    name: String,
    /// As whom; this shell if not given.
    owner: Option<String>,
    /// For how long, unless renewed.
    ttl: Option<Duration>,
    /// Whether it is taken from its holder.
    steals: bool,
    /// Who may hold it at the same time.
    share: Share,
    /// How the program runs.
    program_options: ProgramOptions,
    /// The program and its arguments; empty if only the lock is wanted.
    program: Vec<String>,
}

/// Who may hold a lock at the same time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Share {
    #[default]
    Alone,
    Shared,
    Holders(u64),
    Together(u64),
}

impl Share {
    /// The options of a call that asks for the lock.
    fn options(self, WriteOptions { request, token, deadline_ms, .. }: WriteOptions) -> LockOptions {
        let holders = if let Self::Holders(count) = self { Some(count) } else { None };
        let together = if let Self::Together(count) = self { Some(count) } else { None };
        let shared = (self == Self::Shared).then_some(true);
        LockOptions { request, token, deadline_ms, shared, holders, together, ..LockOptions::default() }
    }
}

/// As it is typed, with a space before it.
impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alone => Ok(()),
            Self::Shared => write!(f, " --shared"),
            Self::Holders(count) => write!(f, " --holders {count}"),
            Self::Together(count) => write!(f, " --together {count}"),
        }
    }
}

/// `<name> [owner] [seconds] [--steal|--shared|--holders <n>|--together <n>] [--<option> <value>…] [-- <program>
/// <argument>…]`: a bare number is the time, a quoted one the owner.
fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let name = words.text("lock's name")?;
    let (mut owner, mut ttl, mut program) = (None, None, Vec::new());
    let (mut steals, mut share, mut program_options) = (false, Share::Alone, ProgramOptions::default());
    let is_time = |word: &Word<'_>| word.shape == Shape::Bare && to_duration(word.raw).is_some();
    while let Some(word) = words.peek() {
        if words.takes("--") {
            while !words.is_at_end() {
                program.push(words.text("argument")?);
            }
            if program.is_empty() {
                return Err(words.error("the program behind '--' is missing"));
            }
        } else if words.takes("--steal") {
            steals = true;
        } else if words.takes("--shared") {
            share = Share::Shared;
        } else if words.takes("--holders") {
            share = Share::Holders(words.number("number of holders")?);
        } else if words.takes("--together") {
            share = Share::Together(words.number("number of parties")?);
        } else if program_options.takes(words)? {
        } else if ttl.is_none() && is_time(&word) {
            ttl = Some(time_to_live(words)?);
        } else if owner.is_none() && ttl.is_none() {
            owner = Some(words.text("owner")?);
        } else {
            let text = format!("'{}' is one word too many; a program goes behind '--'", shown(word.raw));
            return Err(words.error(&text));
        }
    }
    if program.is_empty() && (program_options != ProgramOptions::default() || matches!(share, Share::Together(_))) {
        return Err(words.error("these options are for a program: give one behind '--'"));
    }
    if steals && share != Share::Alone {
        return Err(words.error("a lock is stolen for one holder alone"));
    }
    let arguments = Lock { name, owner, ttl, steals, share, program_options, program };
    Ok(Command::new(arguments.spelling(), arguments, lock).beginning_a_run())
}

fn time_to_live(words: &mut Arguments<'_>) -> Result<Duration, UsageError> {
    let seconds = words.seconds()?;
    if (MIN_TTL..=MAX_TIME).contains(&seconds) {
        return Ok(seconds);
    }
    Err(words.error("a lock is held for 0.1 to 86400 seconds; an owner that is a number needs quotes"))
}

impl Lock {
    fn spelling(&self) -> String {
        // A bare number would be the time.
        let owner = |owner: &String| if to_duration(owner).is_some() { quote(owner) } else { word_of(owner) };
        let (owner, ttl) = (and(self.owner.as_ref().map(owner)), and(self.ttl.map(decimal_seconds)));
        let program: String = self.program.iter().map(|word| and(Some(word_of(word)))).collect();
        let steal = if self.steals { " --steal" } else { "" };
        let dashes = if program.is_empty() { "" } else { " --" };
        format!(
            "lock {}{owner}{ttl}{steal}{}{}{dashes}{program}",
            word_of(&self.name),
            self.share,
            self.program_options
        )
    }

    fn time_to_live(&self) -> Duration {
        self.ttl.unwrap_or(DEFAULT_TTL)
    }
}

fn lock(lab: &mut Lab, lock: &Lock) -> Ended {
    match lock.program.split_first() {
        None => take(lab, lock),
        Some((program, arguments)) => lab.run_locked(lock, program, arguments),
    }
}

fn take(lab: &mut Lab, lock: &Lock) -> Ended {
    let (name, ttl) = (lock.name.as_str(), lock.time_to_live());
    let owner = lock.owner.clone().unwrap_or_else(|| lab.caller.name().to_owned());
    let key = (name.to_owned(), owner.clone());
    let known = lab.tokens.get(&key).copied();
    let acquire = |lab: &mut Lab, token, share: Share| {
        let params = |options| (name, &owner, millis(ttl), 0, share.options(WriteOptions { token, ..options }));
        lab.caller.write::<_, LockAnswer>("lock.acquire", params)
    };
    // Who holds it already says so with the token, and keeps it as it is. If that grant is over, this is a new one.
    let mut taken = match known {
        _ if lock.steals => steal(&mut lab.caller, name, &owner, ttl),
        Some(_) => acquire(lab, known, Share::Alone),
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
            format!("'{}' holds it, for another {left:.1} s unless it is renewed", one_line(&lock.owner))
        },
    );
    Err(Failed::refused(format!(
        "lock '{shown_name}' was not granted: {holder}; try again, or wait for it with 'lock {} -- <program>'",
        word_of(name)
    )))
}

/// Takes it from its holder, which only administrators may do.
fn steal(caller: &mut Caller, name: &str, owner: &str, ttl: Duration) -> Result<Answered<LockAnswer>, Failed> {
    caller.write("lock.steal", |options| (name, owner, millis(ttl), options))
}

/// Who holds a lock.
pub(super) fn holders(lab: &mut Lab, name: &str) -> Result<Vec<LockRow>, Failed> {
    let locks: Answered<Vec<LockRow>> = lab.caller.read("lock.list", |options| (options,))?;
    Ok(locks.answer.into_iter().filter(|lock| lock.name == name && lock.token > 0).collect())
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
