//! Exclusive locks with fencing tokens.

use std::time::{Duration, Instant};

use synod_protocol::service::locks::methods::{Acquire, LockAnswer, Release, Renew};

use crate::client::{Caller, millis};
use crate::environment::Fence;
use crate::failover::{ATTEMPT, KeepWaiting};
use crate::lease::{self, Lease, Renewer, SHORTEST_ATTEMPT};
use crate::{Client, Error, ErrorKind, Result};

/// How long a position in the queue lasts without a request, and a grant before its first renewal. So a waiter that
/// crashes delays the others by seconds, not by a whole TTL.
const WAITER_TTL: Duration = Duration::from_secs(5);
/// How long one call waits for the lock.
const POLL: Duration = Duration::from_secs(1);

/// An exclusive lock, which a thread renews. Dropping it releases the lock.
///
/// A holder can lose its lock at any moment, for example while its process is paused. Write through [`Lock::fenced`], and
/// pass [`Lock::token`] to other systems.
#[derive(Debug)]
#[must_use = "dropping a lock releases it"]
pub struct Lock {
    grant: Grant,
    fenced: Client,
    renewer: Renewer,
}

#[derive(Debug, Clone)]
struct Grant {
    name: String,
    owner: String,
    token: u64,
    ttl: Duration,
}

impl Client {
    /// Waits for a lock, in FIFO order. If this process dies, the lock expires after `ttl`.
    pub fn lock(&self, name: &str, ttl: Duration) -> Result<Lock> {
        loop {
            if let Some(lock) = self.try_lock(name, ttl, Duration::MAX)? {
                return Ok(lock);
            }
        }
    }

    /// The same, but returns `None` if the lock is still taken after `wait`.
    pub fn try_lock(&self, name: &str, ttl: Duration, wait: Duration) -> Result<Option<Lock>> {
        let (mut caller, began) = (self.unique_caller(), Instant::now());
        let owner = caller.failover().name().to_owned();
        loop {
            let left = wait.saturating_sub(began.elapsed());
            // A request that does not wait also leaves the queue.
            let (queued, attempt) = if left.is_zero() {
                (Duration::ZERO, ATTEMPT)
            } else {
                (WAITER_TTL, left.clamp(SHORTEST_ATTEMPT, POLL))
            };
            let params = |options| (name, &owner, millis(ttl.min(WAITER_TTL)), millis(queued), options);
            let LockAnswer { granted, token, .. } = caller.write::<Acquire, _>(params, attempt, &mut |_| true)?;
            if let Some(token) = token.filter(|_| granted) {
                // The grant's age is unknown until it is renewed.
                let (grant, renewed_at) =
                    (Grant { name: name.to_owned(), owner: owner.clone(), token, ttl }, lease::now());
                match grant.renew(&mut caller, lease::attempt_within(ttl.min(WAITER_TTL)), &mut |_| true) {
                    Ok(()) => return Lock::hold(self, caller, grant, Lease::new(ttl, renewed_at)).map(Some),
                    Err(error) if error.kind() == ErrorKind::Expired => {}
                    // The grant exists until it expires.
                    Err(error) if error.kind() == ErrorKind::Unavailable => {
                        return Err(Error::new(
                            ErrorKind::OutcomeUnknown,
                            format_args!("cannot confirm the grant: {error}"),
                        ));
                    }
                    Err(error) => {
                        _ = grant.release(&mut caller);
                        return Err(error);
                    }
                }
            }
            if left.is_zero() {
                return Ok(None);
            }
        }
    }
}

impl Lock {
    fn hold(client: &Client, mut caller: Caller, grant: Grant, lease: Lease) -> Result<Self> {
        let (mut fenced, renewed) = (client.clone(), grant.clone());
        fenced.fence = Some(Fence { token: grant.token, lock: Some(grant.name.clone()) });
        let renewer =
            Renewer::start(lease, move |attempt, keep_waiting| renewed.renew(&mut caller, attempt, keep_waiting))?;
        Ok(Self { grant, fenced, renewer })
    }

    /// The fencing token. Every later grant has a higher one.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.grant.token
    }

    /// A client whose writes to keys and files fail with [`ErrorKind::Expired`] once this grant has ended.
    #[must_use]
    pub const fn fenced(&self) -> &Client {
        &self.fenced
    }

    /// For how long the lock stays held without a renewal, unless an administrator takes it; `None` once it is lost. Time
    /// counts while the machine is suspended.
    #[must_use]
    pub fn valid_for(&self) -> Option<Duration> {
        self.renewer.lease.remaining().ok()
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// [`ErrorKind::Expired`] if it was lost before. After any other error it expires within its TTL.
    pub fn release(mut self) -> Result<()> {
        self.end()
    }

    fn end(&mut self) -> Result<()> {
        if self.renewer.stop() { self.grant.release(&mut self.fenced.caller()) } else { Ok(()) }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        _ = self.end();
    }
}

impl Grant {
    fn renew(&self, caller: &mut Caller, attempt: Duration, keep_waiting: KeepWaiting<'_>) -> Result<()> {
        let params = |options| (&self.name, &self.owner, self.token, millis(self.ttl), options);
        let is_granted = caller.write::<Renew, _>(params, attempt, keep_waiting)?.granted;
        if is_granted { Ok(()) } else { Err(Error::new(ErrorKind::Expired, "the renewal was rejected")) }
    }

    fn release(&self, caller: &mut Caller) -> Result<()> {
        let params = |options| (&self.name, &self.owner, self.token, options);
        caller.write::<Release, _>(params, ATTEMPT, &mut |_| true).map(drop)
    }
}
