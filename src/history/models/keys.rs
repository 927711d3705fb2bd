//! Keys that are connected by transactions or by a shared session.

use std::collections::BTreeMap;
use std::fmt;

use super::key::Entry;
use super::lock::{lasts_until_ns, may_have_expired};
use super::{Call, Model};
use crate::{Answer, Held, Op};

/// Several keys, each modelled as a [`Key`](super::Key). A transaction compares and executes atomically.
///
/// A session lasts at least its TTL from the invocation of the last call that named it. When it ends, by
/// [`Op::EndSession`] or because a client closes it, its keys are deleted atomically, and it never reopens. A put
/// without a session makes a key permanent.
#[derive(Debug, Clone, Copy, Default)]
pub struct Keys;

/// The states of the keys that were used, and the sessions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Entries {
    keys: BTreeMap<String, Entry>,
    /// The session of each ephemeral key.
    bound: BTreeMap<String, String>,
    /// The open sessions.
    sessions: BTreeMap<String, SessionLifetime>,
    /// A lower bound on the current time, implied by expired sessions.
    time_ns: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct SessionLifetime {
    ttl_ms: u64,
    /// The earliest time at which the session may expire.
    until_ns: u64,
}

impl Model for Keys {
    type State = Entries;

    fn initial(&self) -> Entries {
        Entries::default()
    }

    fn step(&self, state: &Entries, call: &Call<'_>) -> Option<Entries> {
        if !self.is_in_time(state, call) {
            return None;
        }
        if let Some(session) = call.op().session() {
            return state.with_session(session, call);
        }
        let Op::Txn { compare, then, otherwise } = call.op() else { return state.step(call.op(), call.answer()) };
        let holds = compare.iter().all(|held| state.holds(held));
        let operations = if holds { then } else { otherwise };
        let results = match call.answer() {
            Some(Answer::Transacted { succeeded, results }) if *succeeded == holds => Some(results),
            Some(_) => return None,
            None => None,
        };
        let mut state = state.clone();
        for (at, op) in operations.iter().enumerate() {
            state = state.step(op, results.and_then(|results| results.get(at)))?;
        }
        Some(state)
    }

    /// A call cannot be ordered after a session expiry if its response arrived before the session could have expired.
    fn is_in_time(&self, state: &Entries, call: &Call<'_>) -> bool {
        may_have_expired(state.time_ns, call)
    }
}

impl Entries {
    /// The state after an operation on one key.
    fn step(&self, op: &Op, answer: Option<&Answer>) -> Option<Self> {
        let key = op.keys().first().copied()?;
        let entry = self.keys.get(key).cloned().unwrap_or_default();
        let next = entry.step(op, answer)?;
        let mut after = self.clone();
        // Store the entry only if it changed. Otherwise reading a missing key would insert an empty entry, and equal
        // states would compare as different.
        if next != entry {
            after.keys.insert(key.to_owned(), next);
        }
        if !op.is_read() && !answer.is_some_and(Answer::is_refusal) {
            after.bound.remove(key);
        }
        Some(after)
    }

    /// The state after an operation that names a session.
    fn with_session(&self, session: &str, call: &Call<'_>) -> Option<Self> {
        let lifetime = self.sessions.get(session).copied();
        if call.answer() == Some(&Answer::NotHeld) {
            return lifetime.is_none().then(|| self.clone());
        }
        let mut after = self.clone();
        let ttl_ms = match call.op() {
            Op::OpenSession { .. } if lifetime.is_some() => return None,
            Op::OpenSession { ttl_ms, .. } => *ttl_ms,
            Op::EndSession { .. } => {
                after.time_ns = self.time_ns.max(lifetime?.until_ns);
                return after.end_session(session);
            }
            Op::CloseSession { .. } => {
                lifetime?;
                return after.end_session(session);
            }
            _ => lifetime?.ttl_ms,
        };
        if let Op::PutFor { key, value, .. } = call.op() {
            let put = Op::Put { key: key.clone(), value: value.clone() };
            after = after.step(&put, call.answer())?;
            after.bound.insert(key.clone(), session.to_owned());
        }
        let until_ns = lasts_until_ns(call, ttl_ms).max(lifetime.map_or(0, |lifetime| lifetime.until_ns));
        after.sessions.insert(session.to_owned(), SessionLifetime { ttl_ms, until_ns });
        Some(after)
    }

    /// The state without a session, and without its keys.
    fn end_session(mut self, session: &str) -> Option<Self> {
        self.sessions.remove(session);
        let keys: Vec<String> =
            self.bound.iter().filter(|(_, of)| *of == session).map(|(key, _)| key.clone()).collect();
        keys.into_iter().try_fold(self, |state, key| state.step(&Op::Remove { key }, None))
    }

    fn holds(&self, held: &Held) -> bool {
        self.keys.get(&held.key).and_then(Entry::value) == held.value.as_deref()
    }
}

impl fmt::Display for Entries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.keys.is_empty() {
            write!(f, "no key exists")?;
        }
        for (at, (key, entry)) in self.keys.iter().enumerate() {
            write!(f, "{}{key:?}: {entry}", if at > 0 { ", " } else { "" })?;
        }
        self.sessions.iter().try_for_each(|(session, SessionLifetime { until_ns, .. })| {
            write!(f, ", and session {session} lasts until at least {} ms", until_ns / 1_000_000)
        })
    }
}
