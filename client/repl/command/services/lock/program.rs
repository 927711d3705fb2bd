//! Runs a program while holding a lock.
//!
//! A thread renews the lock. When the [`Lease`] is lost, the program gets SIGTERM, and fencing rejects its writes once the
//! lock has expired in the cluster.
//!
//! The lock is released when the program *and all its descendants* have exited, except for daemons (processes in their
//! own session). If the lock is lost or the shell receives a fatal signal, all of them, including daemons, get SIGTERM,
//! then SIGKILL after a grace period. [`ProcessTree`] finds them. A SIGINT that did not come from the terminal is
//! forwarded, and counts as a fatal signal if the program outlives the grace period.

use std::collections::BTreeSet;
use std::io;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::json;
use synod::api::{LockAnswer, Wrote};
use synod::protocol::faults::{NOT_HOLDER, OTHER_CLUSTER};
use synod_client::lease::{Lease, NotRenewed};
use synod_client::lock_wait::{self, WAITER_TTL, Waiter};

use super::options::{ProgramOptions, name_of};
use super::process_tree::ProcessTree;
use super::{Lock, millis, steal};
use crate::cluster::caller::{Caller, LOCK, TOKEN};
use crate::repl::command::{Answered, Ended, Failed, Lab, Status, one_line};
use crate::repl::signals::SignalGuard;
use crate::status::{code_of, not_started};

const POLL: Duration = Duration::from_millis(10);

/// The interval between scans for a program's remaining descendants.
const DESCENDANT_POLL: Duration = Duration::from_millis(100);

/// A lock that this process holds for a program.
struct Held<'a> {
    name: &'a str,
    owner: &'a str,
    token: u64,
    ttl: Duration,
}

/// A shell that waits for a lock, and reports its position in the queue.
struct Waiting<'a> {
    lab: &'a mut Lab,
    caller: &'a mut Caller,
    lock: &'a Lock,
    owner: &'a str,
    reported_position: Option<u64>,
    has_reported_deadlock: bool,
    /// Whether Ctrl-C or another signal has ended the wait.
    is_stopped: bool,
}

impl Waiter for Waiting<'_> {
    type Error = Failed;

    fn request(&mut self, ttl: Duration, queued: Duration, attempt: Duration) -> Result<LockAnswer, Failed> {
        let (Lock { name, share, steals, .. }, owner) = (self.lock, self.owner);
        if *steals {
            return Ok(steal(self.caller, name, owner, ttl)?.answer);
        }
        let params = |options| (name, owner, millis(ttl), millis(queued), share.options(options));
        Ok(self.caller.write_within(attempt, "lock.acquire", params)?.answer)
    }

    fn confirm(&mut self, token: u64, attempt: Duration) -> Result<bool, Failed> {
        let held = Held { name: &self.lock.name, owner: self.owner, token, ttl: self.lock.time_to_live() };
        match held.renew(self.caller, attempt) {
            Err(failed) if failed.is(NOT_HOLDER) => Ok(false),
            renewed => renewed.map(|()| true),
        }
    }

    fn keep_waiting(&mut self, answer: &LockAnswer) -> bool {
        self.is_stopped = self.lab.is_interrupted() || self.lab.ending_signal().is_some();
        if self.is_stopped {
            leave_queue(self.caller, self.lock, self.owner);
            return false;
        }
        if let Some(position) = answer.position.filter(|_| answer.position != self.reported_position) {
            self.reported_position = Some(position);
            let (name, holder) = (one_line(&self.lock.name), holder_in(answer));
            self.lab.console.tell(format!("Waiting for lock '{name}', at position {position} in the queue.{holder}"));
        }
        if let Some(owners) = answer.deadlock.as_ref().filter(|_| !self.has_reported_deadlock) {
            self.has_reported_deadlock = true;
            let names: Vec<String> = owners.iter().map(|owner| format!("'{}'", one_line(owner))).collect();
            self.lab.console.error(&format!(
                "deadlock: {} form a cycle, each waiting for a lock that the next holds; stop one of them, or have an \
                 administrator take a lock with --steal",
                names.join(", ")
            ));
        }
        true
    }
}

/// A sentence that names the current holder; empty if the response has none.
fn holder_in(answer: &LockAnswer) -> String {
    let Some(holder) = &answer.holder else { return String::new() };
    let held = answer.held_for_ms.map_or_else(String::new, |ms| format!(" (acquired {:.1} s ago)", ms as f64 / 1000.0));
    format!(" '{}' holds it{held}.", one_line(holder))
}

impl Lab {
    /// Runs a program while the lock is held.
    pub(super) fn run_locked(&mut self, lock: &Lock, program: &str, arguments: &[String]) -> Ended {
        self.guard_against_signals()?;
        let ended = self.run_guarded(lock, program, arguments);
        if let Some(guard) = &self.guard
            && let Some(signal) = guard.restore()
        {
            self.interrupted.store(true, Ordering::Relaxed);
            self.ended_by = Some(signal);
        }
        ended
    }

    fn run_guarded(&mut self, lock: &Lock, program: &str, arguments: &[String]) -> Ended {
        let mut caller = self.caller.fork();
        let (name, ttl) = (lock.name.as_str(), lock.time_to_live());
        let owner = lock.owner.clone().unwrap_or_else(|| caller.name().to_owned());
        let wait = lock.program_options.wait.unwrap_or(Duration::MAX);
        let mut waiting = Waiting {
            lab: self,
            caller: &mut caller,
            lock,
            owner: &owner,
            reported_position: None,
            has_reported_deadlock: false,
            is_stopped: false,
        };
        let Some((token, lease)) = lock_wait::acquire(&mut waiting, ttl, wait)? else {
            let name = one_line(name);
            if waiting.is_stopped {
                self.console.error(&format!("interrupted while waiting for lock '{name}'; nothing was run"));
                return Ok(self.ending_signal().map_or(Status::Refused, |signal| Status::Program(128 | signal)));
            }
            let seconds = wait.as_secs_f64();
            self.console.error(&format!("timed out after {seconds} s waiting for lock '{name}'; nothing was run"));
            return Ok(lock.program_options.exit_code.map_or(Status::Refused, Status::Program));
        };
        let held = Held { name, owner: &owner, token, ttl };
        self.console.put("owner", json!(owner));
        self.console.put("token", json!(held.token));
        let mut command = Command::new(program);
        command.args(arguments).env(TOKEN, held.token.to_string()).env(LOCK, name).stdin(self.stdin_for_programs());
        if self.console.is_json() {
            command.stdout(io::stderr());
        }
        let mut tree = ProcessTree::new(self.cluster.processes.clone());
        match command.spawn() {
            Ok(child) => {
                tree.set_program(Some(child.id()));
                self.supervise(child, &mut tree, &mut caller, (&held, &lock.program_options), &lease)
            }
            Err(error) => {
                self.console.error(&format!("cannot run '{}': {error}; nothing was run", one_line(program)));
                self.release(&mut caller, &held);
                Ok(not_started(&error))
            }
        }
    }

    /// The fatal signal that the guard has deferred, if any.
    fn ending_signal(&self) -> Option<u8> {
        self.guard.as_ref().and_then(SignalGuard::seen)
    }

    /// Waits for the program and its descendants, renewing the lock meanwhile.
    fn supervise(
        &mut self,
        mut child: Child,
        tree: &mut ProcessTree,
        caller: &mut Caller,
        (held, program_options): (&Held<'_>, &ProgramOptions),
        lease: &Lease,
    ) -> Ended {
        let (ended, lost) = thread::scope(|scope| {
            scope.spawn(|| lease.keep(|attempt| held.renew(caller, attempt).map_err(not_renewed)));
            let ended = self.wait_for_tree(&mut child, tree, (held, program_options), lease);
            lease.stop();
            (ended, lease.remaining().err())
        });
        self.console.put("lost", json!(lost.is_some()));
        let in_time = lost.is_none() && self.release(caller, held);
        let code =
            ended.map(code_of).map_err(|error| Failed::refused(format!("cannot wait for the program: {error}")))?;
        self.console.put("program_code", json!(code));
        Ok(match code {
            0 if in_time => Status::Done,
            // The program succeeded, but it may have done its work after the lock had passed to another owner.
            0 => Status::Refused,
            code => Status::Program(code),
        })
    }

    fn wait_for_tree(
        &mut self,
        child: &mut Child,
        tree: &mut ProcessTree,
        (held, program_options): (&Held<'_>, &ProgramOptions),
        lease: &Lease,
    ) -> io::Result<ExitStatus> {
        let (signal, grace) = (program_options.signal(), program_options.grace());
        let mut ended = None;
        let (mut lost, mut forwarded) = (false, None);
        let (mut stopping, mut killing): (Option<Instant>, bool) = (None, false);
        let (mut signalled, mut killed) = (BTreeSet::new(), BTreeSet::new());
        let (mut reported, mut next_scan) = (false, Instant::now());
        loop {
            if ended.is_none() {
                tree.track();
                ended = child.try_wait()?.inspect(|_| tree.set_program(None));
            }
            if !lost && let Err(why) = lease.remaining() {
                lost = true;
                self.console.error(&format!(
                    "lock '{}' was lost: {why}; sending SIG{} to the program; writes with token {} will be rejected",
                    one_line(held.name),
                    name_of(signal),
                    held.token
                ));
                stopping.get_or_insert_with(Instant::now);
            }
            if self.guard.as_mut().is_some_and(SignalGuard::take_sent_interrupt) {
                tree.signal(Signal::INT, &mut BTreeSet::new());
                forwarded.get_or_insert_with(Instant::now);
            }
            let is_overdue = forwarded.is_some_and(|since| since.elapsed() >= grace);
            // Ctrl-C reaches the program directly, but may not end its remaining descendants.
            if self.ending_signal().is_some() || is_overdue || (ended.is_some() && self.is_interrupted()) {
                stopping.get_or_insert_with(Instant::now);
            }
            if let Some(since) = stopping
                && Instant::now() >= next_scan
            {
                next_scan = Instant::now() + DESCENDANT_POLL;
                // Signal on every iteration, because a signalled process may spawn new processes before it exits.
                tree.signal(signal, &mut signalled);
                if since.elapsed() >= grace {
                    if !killing {
                        killing = true;
                        self.console.error(&format!(
                            "processes under lock '{}' did not exit within {} s of SIG{}; sending SIGKILL",
                            one_line(held.name),
                            grace.as_secs_f64(),
                            name_of(signal)
                        ));
                    }
                    tree.signal(Signal::KILL, &mut killed);
                }
            }
            if let Some(status) = ended {
                let rest = tree.descendants();
                let left = rest.iter().filter(|process| stopping.is_some() || !process.is_detached).count();
                if left == 0 {
                    return Ok(status);
                }
                if !reported && stopping.is_none() {
                    reported = true;
                    let name = one_line(held.name);
                    self.console
                        .tell(format!("The program exited; holding lock '{name}' for {left} of its descendants."));
                }
                thread::sleep(if stopping.is_some() { POLL } else { DESCENDANT_POLL });
                continue;
            }
            thread::sleep(POLL);
        }
    }

    /// Releases the lock, and returns whether it was held to the end. If the release fails, the lock expires.
    fn release(&mut self, caller: &mut Caller, held: &Held<'_>) -> bool {
        let params = |options| (held.name, held.owner, held.token, options);
        let Err(failed) = caller.write::<_, Wrote>("lock.release", params) else { return true };
        let name = one_line(held.name);
        if failed.is(NOT_HOLDER) || failed.is(OTHER_CLUSTER) {
            self.console.error(&format!("lock '{name}' was lost before the program exited: {}", failed.text));
            return false;
        }
        let seconds = held.ttl.as_secs_f64();
        self.console.error(&format!("cannot release lock '{name}', which expires within {seconds} s: {}", failed.text));
        true
    }

    fn guard_against_signals(&mut self) -> Result<(), Failed> {
        if self.guard.is_none() {
            let guard = SignalGuard::new()
                .map_err(|error| Failed::refused(format!("cannot install signal handlers: {error}")))?;
            self.guard = Some(guard);
        }
        if let Some(guard) = &mut self.guard {
            guard.defer();
        }
        Ok(())
    }

    /// The stdin for a child program. If the shell is reading a script from stdin, the program must not consume it.
    fn stdin_for_programs(&self) -> Stdio {
        if self.script_on_stdin { Stdio::null() } else { Stdio::inherit() }
    }
}

impl Held<'_> {
    /// Renews the lock for another TTL. Each node may try for `attempt`.
    fn renew(&self, caller: &mut Caller, attempt: Duration) -> Result<(), Failed> {
        let params = |options| (self.name, self.owner, self.token, millis(self.ttl), options);
        let answer: LockAnswer = caller.write_within(attempt, "lock.renew", params)?.answer;
        if answer.granted { Ok(()) } else { Err(Failed::refused("the renewal was rejected")) }
    }
}

fn not_renewed(Failed { status, text, .. }: Failed) -> NotRenewed {
    if status == Status::Refused { NotRenewed::Rejected(text) } else { NotRenewed::Unconfirmed(text) }
}

/// Leaves the wait queue, by requesting the lock with a zero wait. If that request is granted, the lock is released.
fn leave_queue(caller: &mut Caller, Lock { name, share, .. }: &Lock, owner: &str) {
    let left = caller.write("lock.acquire", |options| (name, owner, millis(WAITER_TTL), 0, share.options(options)));
    let left = left.and_then(|Answered { answer, .. }: Answered<LockAnswer>| match answer.token {
        Some(token) if answer.granted => {
            caller.write::<_, Wrote>("lock.release", |options| (name, owner, token, options)).map(|_| ())
        }
        _ => Ok(()),
    });
    if let Err(failed) = left {
        log::debug!("cannot leave the queue of lock '{name}': {}", failed.text);
    }
}
