//! Sessions: keys and locks that are cleaned up when their client stops renewing.
//!
//! A client opens a session with a TTL, and binds keys and locks to it. Each call that names the session restarts the
//! TTL. When the TTL expires or the client closes the session, a single log entry ends it, deletes its keys and
//! releases its locks.
//!
//! Session deadlines are not replicated: only the leader tracks them, and proposes an
//! [`Action::SessionExpire`](super::command::Action::SessionExpire) when one has passed (see `strong::deadlines`). So a
//! call that renews a session needs no entry, unless the session is *idle*: a new leader marks all sessions as idle,
//! and the first renewal after that is logged.
//!
//! A session belongs to the user who opened it, and is not found for other users. Its ID is the log index of the entry
//! that opened it.

use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::sessions as methods;
use xxhash_rust::xxh64::Xxh64;

use super::command::{Lease, SessionKey};
use super::kv::expiry::Lifetime;
use super::limits::{Limits, check_limit};
use super::locks::{Now, Span};
use super::reply::{Position, Refusal, Reply, Resource};
use super::table::{Rows, Table};
use crate::capacity::{self, Usage};

#[cfg(test)]
pub(crate) mod tests;

/// A session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// A display name.
    pub name: Option<Arc<str>>,
    /// The user that owns the session, if callers have credentials.
    caller: Option<Arc<str>>,
    /// The TTL, which restarts with each call that names the session.
    pub ttl_ms: u64,
}

/// The sessions that one call renews.
///
/// Between nodes a single session is sent as a number, and several sessions as a list.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SessionIds {
    /// The session of `session.renew`.
    One(u64),
    /// The sessions of `session.renew_all`.
    Many(Arc<[u64]>),
}

impl SessionIds {
    /// The IDs.
    #[must_use]
    pub(crate) fn as_slice(&self) -> &[u64] {
        match self {
            Self::One(id) => std::slice::from_ref(id),
            Self::Many(ids) => ids,
        }
    }
}

/// A session in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionInfo {
    /// The session's ID.
    pub id: u64,
    /// The session.
    pub session: Session,
    /// The number of keys bound to the session.
    pub keys: u64,
    /// The number of locks that the session holds.
    pub locks: u64,
}

impl From<SessionInfo> for methods::SessionRow {
    fn from(SessionInfo { id, session, keys, locks }: SessionInfo) -> Self {
        Self { id, name: session.name.map(|name| name.to_string()), ttl_ms: session.ttl_ms, keys, locks }
    }
}

/// All open sessions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Sessions {
    open: Table<u64, Session>,
    /// Tracks the idle sessions. A snapshot encodes this after the state of earlier command versions.
    #[serde(skip)]
    pub(super) idle: Idle,
}

/// Tracks which sessions are idle. Each new leader appends a log entry, called a *mark*, that makes all open sessions
/// idle. A session stays idle until the log records its next renewal.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Idle {
    /// The log time of each idle mark, by its log index.
    marks: Table<u64, u64>,
    /// The log index of each session's last logged renewal.
    renewals: Table<u64, u64>,
}

impl Idle {
    pub(super) fn digest(&self, hash: &mut Xxh64) {
        [self.marks.sum(), self.renewals.sum()].iter().for_each(|sum| hash.update(&sum.to_le_bytes()));
    }
}

impl Sessions {
    pub(super) fn usage(&self) -> Usage {
        capacity::SESSIONS.usage(self.open.len(), Limits::SESSIONS)
    }

    pub(super) fn open(
        &mut self,
        at: Position,
        name: Option<&str>,
        caller: Option<&str>,
        ttl_ms: u64,
    ) -> Result<Reply, Refusal> {
        check_limit(Resource::Sessions, self.open.len() + 1, Limits::SESSIONS)?;
        self.open.insert(at.counter, Session { name: name.map(Arc::from), caller: caller.map(Arc::from), ttl_ms });
        Ok(Reply::Opened { at })
    }

    /// The session, if it is open and belongs to the caller.
    pub fn of(&self, key: &SessionKey<'_>) -> Result<&Session, Refusal> {
        let session = self.open.get(&key.id).filter(|session| session.caller.as_deref() == key.caller);
        session.ok_or(Refusal::NoSession { id: key.id })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.len() == 0
    }

    /// The log time at which a session became idle: no leader has confirmed a renewal since. Returns `None` if the
    /// session is not idle.
    pub(crate) fn idle_since(&self, id: u64) -> Option<u64> {
        let renewed = self.idle.renewals.get(&id).copied().unwrap_or(id);
        self.idle.marks.range((Bound::Excluded(renewed), Bound::Unbounded)).next().map(|(_, time_ms)| *time_ms)
    }

    /// Marks all active sessions as idle. Also drops the marks that are so old that every session idle since then must
    /// have expired.
    pub(super) fn mark_idle(&mut self, now: Now, limits: &Limits) {
        self.idle.marks.insert(now.at.counter, now.time_ms);
        while let Some((&counter, &time_ms)) = self.idle.marks.first()
            && now.time_ms - time_ms > 2 * limits.lock_ms
        {
            self.idle.marks.remove(&counter);
        }
    }

    /// Records that the entry `at` renews a session.
    pub(super) fn renewed(&mut self, id: u64, at: Position) {
        if self.idle_since(id).is_some() && self.open.get(&id).is_some() {
            self.idle.renewals.insert(id, at.counter);
        }
    }

    /// Makes all sessions active.
    pub(super) fn clear_marks(&mut self) {
        self.idle = Idle::default();
    }

    /// The lifetime of a key that is written at `time_ms` with this lease.
    pub(super) fn lifetime(&self, lease: &Lease<'_>, time_ms: u64) -> Result<Lifetime, Refusal> {
        match lease {
            Lease::Time(ttl_ms) => Ok(Lifetime::Until(time_ms.saturating_add(*ttl_ms))),
            Lease::Session(key) => self.of(key).map(|_| Lifetime::Session(key.id)),
        }
    }

    /// The lifetime of a grant with this lease.
    pub(super) fn span(&self, lease: &Lease<'_>) -> Result<Span, Refusal> {
        match lease {
            Lease::Time(ttl_ms) => Ok(Span::Time(*ttl_ms)),
            Lease::Session(key) => self.of(key).map(|_| Span::Session(key.id)),
        }
    }

    /// A session's TTL; 0 if it is not open.
    pub fn ttl_ms(&self, id: u64) -> u64 {
        self.open.get(&id).map_or(0, |session| session.ttl_ms)
    }

    /// The sessions with higher IDs, in order.
    pub fn after(&self, id: u64) -> impl Iterator<Item = (u64, &Session)> {
        self.open.range((Bound::Excluded(id), Bound::Unbounded)).map(|(id, session)| (*id, session))
    }

    /// The sessions that were opened or ended since an earlier copy of the state. An ended session has the value
    /// `None`.
    pub(crate) fn since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = (u64, Option<&'a Session>)> {
        self.open.since(&earlier.open).map(|(id, session)| (*id, session))
    }

    /// The tables, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 3] {
        [&mut self.open, &mut self.idle.marks, &mut self.idle.renewals]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.open.sum().to_le_bytes());
    }

    /// Removes a session. Returns whether it was open.
    pub(super) fn close(&mut self, id: u64) -> bool {
        self.idle.renewals.remove(&id);
        self.open.remove(&id).is_some()
    }
}
