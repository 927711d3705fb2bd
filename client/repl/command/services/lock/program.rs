//! Runs a program while holding a lock.
//!
//! A thread renews the lock. If the renewals fail, the program gets SIGTERM a grace period before the [`Lease`] can
//! expire, and SIGKILL shortly before it does. So the program has ended when the next holder starts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::json;
use synod::api::{LockAnswer, Wrote};
use synod::protocol::faults::{NOT_HOLDER, OTHER_CLUSTER};
use synod_client::failover::DEADLINE;
use synod_client::lease::{Lease, NotRenewed};
use synod_client::lock_wait::{self, WAITER_TTL, Waiter};

use super::{Lock, millis, steal};
use crate::cluster::caller::{ATTEMPT, Caller, LOCK, TOKEN};
use crate::repl::command::{Ended, Failed, Lab, Status, one_line};
use crate::repl::runner::{Permission, Program, Runner};

/// How long a cancelled waiter tries to leave the queue, and then to release a late grant. Otherwise these expire.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest time between SIGKILL and the lease's expiry. It covers a late wake-up, and a slower clock than the leader's.
const KILL_MARGIN: Duration = Duration::from_millis(500);

/// Stops the program before its lease can expire.
struct Exclusion<'a> {
    held: &'a Held<'a>,
    lease: &'a Lease,
    grace: Duration,
}

impl Exclusion<'_> {
    fn kill_margin(&self) -> Duration {
        KILL_MARGIN.min(self.held.ttl / 10)
    }
}

impl Permission for Exclusion<'_> {
    fn why_stop(&self) -> Option<String> {
        let Held { name, token, ttl, .. } = *self.held;
        // Renewals begin after a third of the TTL, and get at least another third.
        let notice = (self.grace + self.kill_margin()).min(ttl / 3);
        if self.lease.remaining().is_ok_and(|remaining| remaining <= notice) {
            self.lease.give_up(format!("it could not be renewed, and expires within {:.1} s", notice.as_secs_f64()));
        }
        let why = self.lease.remaining().err()?;
        Some(format!("lock '{}' was lost: {why}; writes with token {token} will be rejected", one_line(name)))
    }

    fn kill_at(&self) -> Option<Duration> {
        Some(self.lease.expiry().saturating_sub(self.kill_margin()))
    }
}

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
    caller: Caller,
    lock: &'a Lock,
    owner: &'a str,
    steals: bool,
    reported_position: Option<u64>,
    has_reported_deadlock: bool,
}

impl Waiter for Waiting<'_> {
    type Error = Failed;

    fn request(
        &mut self,
        ttl: Duration,
        queued: Duration,
        attempt: Duration,
        limit: Duration,
    ) -> Result<LockAnswer, Failed> {
        let (Lock { name, share, .. }, owner, steals) = (self.lock, self.owner, self.steals);
        let params = |options| (name, owner, millis(ttl), millis(queued), share.options(options));
        let request = |caller: &mut Caller| {
            if steals { steal(caller, name, owner, ttl) } else { caller.write_within(attempt, "lock.acquire", params) }
        };
        Ok(self.caller.waiting(limit, request)?.answer)
    }

    fn confirm(&mut self, token: u64, attempt: Duration, limit: Duration) -> Result<bool, Failed> {
        let held = Held { name: &self.lock.name, owner: self.owner, token, ttl: self.lock.time_to_live() };
        match self.caller.waiting(limit, |caller| held.renew(caller, attempt)) {
            Err(failed) if failed.is(NOT_HOLDER) => Ok(false),
            renewed => renewed.map(|()| true),
        }
    }

    fn release(&mut self, token: u64, limit: Duration) -> Result<(), Failed> {
        let params = |options| (&self.lock.name, self.owner, token, options);
        self.caller.waiting(limit, |caller| caller.write::<_, Wrote>("lock.release", params)).map(drop)
    }

    fn keep_waiting(&mut self, answer: &LockAnswer) -> bool {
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
        !self.lab.is_interrupted()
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
    pub(super) fn run_locked(&mut self, lock: &Lock, name: &str, arguments: &[String]) -> Ended {
        let (default, options) = (Program::new(name, arguments), &lock.program_options);
        let (signal, grace) = (options.signal.unwrap_or(default.signal), options.grace.unwrap_or(default.grace));
        let program = Program { signal, grace, lock: Some(&lock.name), ..default };
        self.with_runner(&program, |lab, runner| {
            let caller = lab.caller.fork().cancel_on(&lab.interrupted);
            let owner = lock.owner.clone().unwrap_or_else(|| caller.name().to_owned());
            let (token, lease) = lab.wait_for_lock(caller, lock, &owner)?;
            lab.console.put_all(json!({ "owner": owner, "token": token }));
            let held = Held { name: &lock.name, owner: &owner, token, ttl: lock.time_to_live() };
            lab.run_holding(runner, &Exclusion { held: &held, lease: &lease, grace })
        })
    }

    fn wait_for_lock(&mut self, caller: Caller, lock: &Lock, owner: &str) -> Result<(u64, Lease), Failed> {
        let wait = lock.program_options.wait.unwrap_or(Duration::MAX);
        let mut waiting = Waiting {
            lab: self,
            caller,
            lock,
            owner,
            steals: lock.steals,
            reported_position: None,
            has_reported_deadlock: false,
        };
        let acquired = lock_wait::acquire(&mut waiting, lock.time_to_live(), wait);
        let outcome = format!("waiting for lock '{}'; nothing was run", one_line(&lock.name));
        if waiting.lab.is_interrupted() {
            let mut leaving = Waiting { caller: waiting.caller.cancel_on(&Arc::default()), steals: false, ..waiting };
            if let Err(failed) = lock_wait::leave(&mut leaving, WAITER_TTL, None, LEAVE_TIMEOUT) {
                log::debug!("cannot leave the queue of lock '{}': {}", lock.name, failed.text);
            }
            return Err(Failed::new(self.cancelled(), format!("interrupted while {outcome}")));
        }
        let acquired =
            acquired.map_err(|failed| Failed { text: format!("gave up {outcome}: {}", failed.text), ..failed });
        let status = lock.program_options.exit_code.map_or(Status::Refused, Status::Program);
        acquired?.ok_or_else(|| Failed::new(status, format!("timed out after {} s {outcome}", wait.as_secs_f64())))
    }

    /// Runs the program while renewing the lock, and releases the lock.
    fn run_holding(&mut self, runner: &mut Runner<'_>, exclusion: &Exclusion<'_>) -> Ended {
        let Exclusion { held, lease, .. } = *exclusion;
        let (token, is_over) = (held.token.to_string(), Arc::new(AtomicBool::new(false)));
        let mut caller = self.caller.fork().cancel_on(&is_over);
        let (ended, is_lost) = thread::scope(|scope| {
            scope.spawn(|| lease.keep(|attempt| held.renew(&mut caller, attempt).map_err(not_renewed)));
            let ended = runner.run(self, &[(TOKEN, &token), (LOCK, held.name)], None, exclusion);
            lease.stop();
            is_over.store(true, Ordering::Relaxed);
            // The supervisor may have killed the program while this process was stopped.
            (ended, lease.remaining().ok().is_none_or(|remaining| remaining <= exclusion.kill_margin()))
        });
        self.console.put("lost", json!(is_lost));
        let in_time = !is_lost && self.release(caller, held);
        let code = ended?;
        self.console.put("program_code", json!(code));
        Ok(match code {
            0 if in_time => Status::Done,
            // The program succeeded, but it may have done its work after the lock had passed to another owner.
            0 => Status::Refused,
            code => Status::Program(code),
        })
    }

    /// Releases the lock, and returns whether it was held to the end. If the release fails, the lock expires.
    fn release(&mut self, caller: Caller, held: &Held<'_>) -> bool {
        // An earlier signal shortens the release, and a later one cancels it.
        let (limit, cancel) =
            if self.is_interrupted() { (ATTEMPT, Arc::default()) } else { (DEADLINE, self.interrupted.clone()) };
        let params = |options| (held.name, held.owner, held.token, options);
        let released =
            caller.cancel_on(&cancel).waiting(limit, |caller| caller.write::<_, Wrote>("lock.release", params));
        let Err(failed) = released else { return true };
        let name = one_line(held.name);
        if failed.is(NOT_HOLDER) || failed.is(OTHER_CLUSTER) {
            self.console.error(&format!("lock '{name}' was lost before the program exited: {}", failed.text));
            return false;
        }
        let seconds = held.ttl.as_secs_f64();
        self.console.error(&format!("cannot release lock '{name}', which expires within {seconds} s: {}", failed.text));
        true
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
