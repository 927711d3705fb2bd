//! Indexes derived from the lock tables.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::{Grant, Waiter};

#[derive(Debug, Clone, Default)]
pub(super) struct Index {
    /// The lock that each token holds.
    pub(super) tokens: OrdMap<u64, Arc<str>>,
    /// Grants by their end time, then by token.
    pub(super) ends: OrdMap<(u64, u64), Arc<str>>,
    /// Waiters by the end of their wait, then by ticket.
    pub(super) waits: OrdMap<(u64, u64), Arc<str>>,
    /// The tickets of the waiters, by owner and lock.
    tickets: OrdSet<(Arc<str>, Arc<str>, u64)>,
    /// The lock of each wait and grant that is bound to a session, by session ID.
    sessions: OrdMap<(u64, Binding), Arc<str>>,
}

/// A wait or a grant that is bound to a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Binding {
    /// The wait with this ticket.
    Wait(u64),
    /// The grant with this token.
    Grant(u64),
}

/// Tickets or tokens, each with its lock.
type LockRefs = Vec<(u64, Arc<str>)>;

impl Index {
    pub(super) fn add_grant(&mut self, name: &Arc<str>, grant: &Grant) {
        self.tokens.insert(grant.token, Arc::clone(name));
        self.ends.insert((grant.expires_ms, grant.token), Arc::clone(name));
        if let Some(session) = grant.terms.span.session() {
            self.sessions.insert((session, Binding::Grant(grant.token)), Arc::clone(name));
        }
    }

    pub(super) fn remove_grant(&mut self, grant: &Grant) {
        self.tokens.remove(&grant.token);
        self.ends.remove(&(grant.expires_ms, grant.token));
        if let Some(session) = grant.terms.span.session() {
            self.sessions.remove(&(session, Binding::Grant(grant.token)));
        }
    }

    pub(super) fn add_waiter(&mut self, name: &Arc<str>, ticket: u64, waiter: &Waiter) {
        self.waits.insert((waiter.until_ms, ticket), Arc::clone(name));
        self.tickets.insert((Arc::clone(&waiter.owner), Arc::clone(name), ticket));
        if let Some(session) = waiter.terms.span.session() {
            self.sessions.insert((session, Binding::Wait(ticket)), Arc::clone(name));
        }
    }

    pub(super) fn remove_waiter(&mut self, name: Arc<str>, ticket: u64, waiter: &Waiter) {
        self.waits.remove(&(waiter.until_ms, ticket));
        self.tickets.remove(&(Arc::clone(&waiter.owner), name, ticket));
        if let Some(session) = waiter.terms.span.session() {
            self.sessions.remove(&(session, Binding::Wait(ticket)));
        }
    }

    /// The tickets of an owner that waits for a lock, in order.
    pub(super) fn tickets(&self, name: &Arc<str>, owner: &Arc<str>) -> impl Iterator<Item = u64> {
        let range = (Arc::clone(owner), Arc::clone(name), 0)..=(Arc::clone(owner), Arc::clone(name), u64::MAX);
        self.tickets.range(range).map(|(_, _, ticket)| *ticket)
    }

    /// The locks that an owner waits for, once for each of its tickets.
    pub(super) fn locks_awaited_by<'a>(&'a self, owner: &'a Arc<str>) -> impl Iterator<Item = &'a Arc<str>> {
        let tickets = self.tickets.range((Arc::clone(owner), Arc::<str>::default(), 0)..);
        tickets.take_while(move |(waiter, ..)| waiter == owner).map(|(_, name, _)| name)
    }

    /// The waits and the grants that are bound to a session.
    pub(super) fn bound_to_session(&self, id: u64) -> (LockRefs, LockRefs) {
        let (mut waits, mut grants) = (Vec::new(), Vec::new());
        for ((_, binding), name) in self.sessions.range((id, Binding::Wait(0))..=(id, Binding::Grant(u64::MAX))) {
            match binding {
                Binding::Wait(ticket) => waits.push((*ticket, Arc::clone(name))),
                Binding::Grant(token) => grants.push((*token, Arc::clone(name))),
            }
        }
        (waits, grants)
    }

    /// Whether a grant or a wait belongs to a session.
    pub(super) fn has_session(&self, id: u64) -> bool {
        self.sessions.range((id, Binding::Wait(0))..=(id, Binding::Grant(u64::MAX))).next().is_some()
    }

    /// The number of grants of a session.
    pub(super) fn session_grants(&self, id: u64) -> u64 {
        self.sessions.range((id, Binding::Grant(0))..=(id, Binding::Grant(u64::MAX))).count() as u64
    }
}
