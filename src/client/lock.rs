//! Exclusive locks with fencing tokens.

use std::time::Duration;

use synod_api::locks::{Acquire, LockAnswer, Release, Renew};

use crate::client::{Caller, millis};
use crate::environment::Fence;
use crate::failover::ATTEMPT;
use crate::lease::{Lease, Renewer};
use crate::lock_wait::{self, Waiter};
use crate::{Client, Error, ErrorKind, Result};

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

/// A pending lock request, with the fencing token from the latest response.
struct Pending {
    caller: Caller,
    grant: Grant,
}

impl Client {
    /// Waits for a lock, in FIFO order and through outages. If this process dies, the lock expires after `ttl`.
    pub fn lock(&self, name: &str, ttl: Duration) -> Result<Lock> {
        loop {
            if let Some(lock) = self.try_lock(name, ttl, Duration::MAX)? {
                return Ok(lock);
            }
        }
    }

    /// Like [`Client::lock`], but returns `None` if the lock is still held by another owner after `wait`.
    ///
    /// # Errors
    /// If an outage lasts beyond `wait`, the call fails at most 2 s later. A grant that it has missed expires by itself.
    pub fn try_lock(&self, name: &str, ttl: Duration, wait: Duration) -> Result<Option<Lock>> {
        let mut caller = self.unique_caller();
        let grant = Grant { name: name.to_owned(), owner: caller.failover().name().to_owned(), token: 0, ttl };
        let mut pending = Pending { caller, grant };
        let granted = lock_wait::acquire(&mut pending, ttl, wait);
        if granted.is_err() && pending.caller.is_cancelled() {
            pending.caller.cancel = None;
            let (limit, token) = (pending.deadline().min(ATTEMPT) / 2, Some(pending.grant.token).filter(|&it| it > 0));
            _ = lock_wait::leave(&mut pending, ttl, token, limit);
            return Err(Error::cancelled());
        }
        granted?.map(|(_, lease)| Lock::start_renewing(self, pending.caller, pending.grant, lease)).transpose()
    }
}

impl Waiter for Pending {
    type Error = Error;

    fn deadline(&mut self) -> Duration {
        self.caller.failover().deadline
    }

    fn request(&mut self, ttl: Duration, queued: Duration, attempt: Duration, limit: Duration) -> Result<LockAnswer> {
        let params = |options| (&self.grant.name, &self.grant.owner, millis(ttl), millis(queued), options);
        self.caller.waiting(limit, |caller| caller.write::<Acquire, _>(params, attempt))
    }

    fn confirm(&mut self, token: u64, attempt: Duration, limit: Duration) -> Result<bool> {
        self.grant.token = token;
        match self.caller.waiting(limit, |caller| self.grant.renew(caller, attempt)) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::Expired => Ok(false),
            // The cluster is unreachable, so the grant can be neither confirmed nor released. It may stay in effect
            // until its TTL expires.
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                Err(Error::new(ErrorKind::OutcomeUnknown, format_args!("cannot confirm the grant: {error}")))
            }
            Err(error) if !error.is_definite() => Err(error),
            Err(error) => {
                _ = self.release(token, attempt);
                Err(error)
            }
        }
    }

    fn release(&mut self, token: u64, limit: Duration) -> Result<()> {
        self.grant.token = token;
        self.caller.waiting(limit, |caller| self.grant.release(caller))
    }
}

impl Lock {
    fn start_renewing(client: &Client, caller: Caller, grant: Grant, lease: Lease) -> Result<Self> {
        let (mut fenced, renewed) = (client.clone(), grant.clone());
        fenced.fence = Some(Fence { token: grant.token, lock: Some(grant.name.clone()) });
        let renewer = Renewer::start(lease, caller, move |caller, attempt| renewed.renew(caller, attempt))?;
        Ok(Self { grant, fenced, renewer })
    }

    /// The fencing token. Every later grant has a higher one.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.grant.token
    }

    /// A client whose writes to keys, files and queues fail with [`ErrorKind::Expired`] once this grant has ended.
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

    /// Waits for up to `timeout`, and returns whether the lock is lost.
    #[must_use]
    pub fn wait_until_lost(&self, timeout: Duration) -> bool {
        self.renewer.lease.wait_until_lost(timeout)
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// [`ErrorKind::Expired`] if it was lost before. After any other error it expires within its TTL.
    pub fn release(mut self) -> Result<()> {
        self.stop_and_release()
    }

    fn stop_and_release(&mut self) -> Result<()> {
        self.renewer.end(self.fenced.caller(), |caller| self.grant.release(caller))
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        _ = self.stop_and_release();
    }
}

impl Grant {
    fn renew(&self, caller: &mut Caller, attempt: Duration) -> Result<()> {
        let params = |options| (&self.name, &self.owner, self.token, millis(self.ttl), options);
        let is_granted = caller.write::<Renew, _>(params, attempt)?.granted;
        if is_granted { Ok(()) } else { Err(Error::new(ErrorKind::Expired, "the renewal was rejected")) }
    }

    fn release(&self, caller: &mut Caller) -> Result<()> {
        let params = |options| (&self.name, &self.owner, self.token, options);
        caller.write::<Release, _>(params, ATTEMPT).map(drop)
    }
}
