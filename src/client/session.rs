//! Sessions: keys that last as long as their process.

use std::time::Duration;

use serde::Serialize;
use synod_api::calls::WriteOptions;
use synod_api::method::Definition;
use synod_api::sessions::{Close, Open, Renew, RenewOptions, Renewed};

use crate::client::millis;
use crate::failover::{ATTEMPT, Effect};
use crate::lease::{self, Lease, Renewer};
use crate::{Client, Error, ErrorKind, Result, Written};

/// A session, which a thread renews. Dropping it closes the session, and deletes its keys.
#[derive(Debug)]
#[must_use = "dropping a session closes it"]
pub struct Session {
    id: u64,
    client: Client,
    renewer: Renewer,
}

impl Client {
    /// Opens a session with a display name. If this process dies, it expires after `ttl`.
    pub fn session(&self, name: &str, ttl: Duration) -> Result<Session> {
        let opened_at = lease::now();
        let id = self.write::<Open, _>(|options| (millis(ttl), name, options))?.id;
        let id = id.ok_or_else(|| Error::new(ErrorKind::OutcomeUnknown, "outcome unknown: the response has no ID"))?;
        let renewer = Renewer::start(Lease::new(ttl, opened_at), self.caller(), move |caller, attempt| {
            let params = |ms| (id, RenewOptions { deadline_ms: Some(ms) });
            caller
                .run(|failover, wait| failover.call::<_, Renewed>(Renew::NAME, params, Effect::Read, attempt, wait))
                .map(drop)
        })?;
        Ok(Session { id, client: self.clone(), renewer })
    }
}

impl Session {
    /// The session's ID.
    #[must_use]
    pub const fn id(&self) -> u64 {
        self.id
    }

    /// Sets a key that is deleted when the session ends.
    ///
    /// # Errors
    /// [`ErrorKind::Expired`] if it has ended.
    pub fn put<T: Serialize + ?Sized>(&self, key: &str, value: &T) -> Result<Written> {
        self.client.put_with(key, value, |options| WriteOptions { session: Some(self.id), ..options })
    }

    /// For how long the session lasts without a renewal; `None` once it is lost. Time counts while the machine is suspended.
    #[must_use]
    pub fn valid_for(&self) -> Option<Duration> {
        self.renewer.lease.remaining().ok()
    }

    /// Waits for up to `timeout`, and returns whether the session is lost.
    #[must_use]
    pub fn wait_until_lost(&self, timeout: Duration) -> bool {
        self.renewer.lease.wait_until_lost(timeout)
    }

    /// Closes the session.
    ///
    /// # Errors
    /// [`ErrorKind::Expired`] if it was lost before. After any other error it expires within its TTL.
    pub fn close(mut self) -> Result<()> {
        self.stop_and_close()
    }

    fn stop_and_close(&mut self) -> Result<()> {
        let params = |options| (self.id, options);
        self.renewer.end(self.client.caller(), |caller| caller.write::<Close, _>(params, ATTEMPT).map(drop))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        _ = self.stop_and_close();
    }
}
