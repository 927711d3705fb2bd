//! Locks with a wait queue, a TTL, and a fencing token for every grant.
//!
//! Locks are granted in FIFO order. A grant ends when it is released, or when its TTL expires in log time without a
//! renewal. It therefore ends at the same entry on every node, regardless of the nodes' clocks.
//!
//! # Lock modes
//!
//! A client requests a lock in a mode ([`Share`]): exclusive, or together with others. All holders of a lock have the
//! same mode. When a grant ends, the lock is granted to as many waiters from the front of the queue as the mode allows.
//! The first waiter that cannot be granted blocks all after it, so that readers cannot starve a writer.
//!
//! # How clients are identified
//!
//! An owner is only a name, and two machines may derive the same one from their host names. So a client that requests a
//! lock under the holder's name waits like any other, unless it presents the grant's token. A queue position belongs to
//! the requesting client, identified by its request IDs; a client without request IDs gets a new position with every
//! call. (Entries of old logs, [`Action::LockAcquire`](super::command::Action::LockAcquire), identify clients by
//! the owner's name.)
//!
//! # Fencing
//!
//! A program that was suspended for a while does not know that its grant has ended. So each grant has a token, greater
//! than all earlier tokens of any lock; a token identifies its grant, and so its lock. A write with a token is applied
//! only while that grant holds: it is refused once the grant has ended, even if no other client has acquired the lock
//! since. This is stricter than refusing only tokens older than the newest one seen. It needs no record of released
//! locks, and does not depend on how soon the next client acquires the lock.
//!
//! # Time
//!
//! Time advances only with entries. When an entry advances the time, waiters whose timeout has passed are removed
//! first. Then expired grants end, oldest first, and each lock is granted to the next waiter with a full TTL.
//!
//! A grant or a wait that is bound to a [session](super::sessions) ends with the session. Such a grant has no TTL of
//! its own.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::locks as methods;
use xxhash_rust::xxh64::Xxh64;

use self::index::Index;
use super::command::{Fence, RequestKey};
use super::dedup::Request;
use super::limits::{Limits, check_limit};
use super::queues::Items;
use super::reply::{LockStatus, Position, Refusal, Reply, Resource};
use super::table::{Rows, Table};
use crate::capacity::{self, Usage};

mod deadlock;
mod index;
mod terms;
#[cfg(test)]
pub(crate) mod tests;

pub(super) use deadlock::deadlock;
pub use terms::Share;
pub(super) use terms::{Span, Terms};

/// A row in a list of locks: one grant. A lock with waiters but no holder has a row without an owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockInfo {
    /// The lock.
    pub name: Arc<str>,
    /// The lock mode.
    pub share: Share,
    /// The holder; empty if there is none.
    pub owner: Arc<str>,
    /// The token of the grant; 0 if there is none.
    pub token: u64,
    /// When the grant ends, in log time; `u64::MAX` if it is bound to a session.
    pub expires_ms: u64,
    /// The session to which the grant is bound.
    pub session: Option<u64>,
    /// The log entry that granted the lock.
    pub at: Position,
    /// The log time at which the lock was granted; `None` if this node restored the grant from a snapshot.
    pub since_ms: Option<u64>,
    /// The waiting owners, in order. If the lock has several grants, only the row of the oldest lists them.
    pub queue: Vec<Arc<str>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Grant {
    owner: Arc<str>,
    token: u64,
    terms: Terms,
    expires_ms: u64,
    at: Position,
    /// The log time at which the lock was granted. It is only displayed, so it is not part of the replicated state.
    #[serde(skip)]
    since_ms: Option<u64>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Waiter {
    owner: Arc<str>,
    terms: Terms,
    until_ms: u64,
    /// The waiter's request ID. The cached reply for this ID is updated when the wait ends.
    request: Option<Request>,
}

/// The end of a wait, and its outcome.
#[derive(Debug)]
pub(super) struct EndedWait {
    pub(super) name: Arc<str>,
    pub(super) owner: Arc<str>,
    pub(super) request: Option<Request>,
    pub(super) standing: LockStatus,
}

/// The entry being applied, and the log time.
#[derive(Debug, Clone, Copy)]
pub(super) struct Now {
    pub(super) at: Position,
    pub(super) time_ms: u64,
}

/// The arguments of an acquire.
#[derive(Debug, Clone)]
pub(super) struct Acquire<'a> {
    pub(super) name: &'a str,
    pub(super) owner: &'a str,
    pub(super) terms: Terms,
    pub(super) wait_ms: u64,
    pub(super) request: Option<Request>,
    pub(super) by: By,
}

/// How a holder or waiter is recognized when it requests the lock again.
#[derive(Debug, Clone, Copy)]
pub(super) enum By {
    /// By the owner's name alone.
    Name,
    /// The holder is recognized by the fencing token that it presents. A waiter is recognized by the client name in its
    /// request ID.
    Client { known_token: Option<u64> },
}

/// The grant or queue position that a caller wants to release.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReleaseTarget<'a> {
    pub(super) name: &'a str,
    pub(super) owner: &'a str,
    pub(super) token: Option<u64>,
    /// The calling client, if it has a request ID.
    pub(super) client: Option<&'a str>,
    /// Whether only its token ends a grant. In entries before command version 13, the owner's name was enough.
    pub(super) needs_token: bool,
}

/// All held locks and their queues.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Locks {
    /// The grants of exclusive locks.
    held: Table<Arc<str>, Grant>,
    /// The waiters, by lock and ticket. Tickets only grow, so this is FIFO order.
    queue: Table<(Arc<str>, u64), Waiter>,
    pub(super) last_token: u64,
    last_ticket: u64,
    /// The state of non-exclusive locks. A snapshot encodes it after the rest of the state, because old snapshots
    /// lack it.
    #[serde(skip)]
    pub(super) shared: SharedState,
    #[serde(skip)]
    index: Index,
    /// The locks whose holders the current entry has changed.
    #[serde(skip)]
    changed: Vec<Arc<str>>,
}

/// The state of non-exclusive locks: their grants, and the items of queues.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct SharedState {
    /// By lock and token.
    grants: Table<(Arc<str>, u64), Grant>,
    pub(super) items: Items,
}

impl Locks {
    pub(super) fn acquire(
        &mut self,
        now: Now,
        call: Acquire<'_>,
        limits: &Limits,
        ended: &mut Vec<EndedWait>,
    ) -> Result<Reply, Refusal> {
        let answer = |standing| Ok(Reply::Lock { at: now.at, standing });
        let (name, share): (Arc<str>, _) = (Arc::from(call.name), call.terms.share);
        if let Some(grant) = self.existing_grant(&name, &call).cloned() {
            if grant.terms.share != share {
                return Err(Refusal::OtherShare { name, has: grant.terms.share, wanted: share });
            }
            return Ok(self.extend(now, name, grant, call.terms.span));
        }
        let owner: Arc<str> = Arc::from(call.owner);
        if self.may_grant_at_once(&name, share) {
            check_limit(Resource::Locks, self.grant_count() + 1, limits.locks)?;
            return answer(self.grant(now, name, owner, call.terms));
        }
        let contradiction = self.modes(&name).find(|other| other.has_other_holder_count(share));
        if let Some(has) = contradiction {
            return Err(Refusal::OtherShare { name, has, wanted: share });
        }
        let until_ms = now.time_ms.saturating_add(call.wait_ms);
        let waiter = Waiter { owner, terms: call.terms, until_ms, request: call.request };
        let queued = match call.by {
            By::Name => self.index.tickets(&name, &waiter.owner).next(),
            By::Client { .. } => {
                let client = waiter.request.as_ref().map(|request| &*request.client);
                client.and_then(|client| self.ticket_of(&name, &waiter.owner, client))
            }
        };
        if call.wait_ms == 0 {
            self.cancel_waits(now, queued.map(|ticket| (ticket, name)).as_slice(), ended);
            return answer(LockStatus::Without);
        }
        let ticket = if let Some(ticket) = queued {
            // A client that requests the lock again keeps its queue position, but with the new TTL and timeout. The
            // outcome goes to its latest call.
            _ = self.remove_waiter(&name, ticket);
            ticket
        } else {
            check_limit(Resource::Waiters, self.queue.len() + 1, limits.waiters)?;
            self.last_ticket += 1;
            self.last_ticket
        };
        self.index.add_waiter(&name, ticket, &waiter);
        self.queue.insert((Arc::clone(&name), ticket), waiter);
        let position = self.queue.range((Arc::clone(&name), 0)..=(Arc::clone(&name), ticket)).count() as u64;
        // This waiter may be the last one that a barrier needs. If so, it is granted the lock and notified together
        // with the other waiters.
        self.grant_waiters(now, &name, ended);
        answer(LockStatus::Queued { position })
    }

    pub(super) fn renew(
        &mut self,
        now: Now,
        name: &str,
        owner: &str,
        token: Option<u64>,
        ttl_ms: Option<u64>,
    ) -> Result<Reply, Refusal> {
        let (name, grant) = self.owned_grant(name, owner, token)?;
        // A grant that is bound to a session stays bound, whatever TTL the caller requests.
        let span = grant.terms.span;
        let span = ttl_ms.map(Span::Time).filter(|_| span.session().is_none()).unwrap_or(span);
        Ok(self.extend(now, name, grant, span))
    }

    /// Releases a lock or leaves its queue. Adds the waits that end as a result to `ended`.
    ///
    /// Without a token, it gives up the calling client's queue position, or else the owner's first one. An owner
    /// that has a grant may mean that grant, so another client's position then stays.
    pub(super) fn release(
        &mut self,
        now: Now,
        target: ReleaseTarget<'_>,
        ended: &mut Vec<EndedWait>,
    ) -> Result<Reply, Refusal> {
        let ReleaseTarget { name, owner, token, client, needs_token } = target;
        let (waits_for, waiter): (Arc<str>, Arc<str>) = (Arc::from(name), Arc::from(owner));
        let held = self.owned_grant(name, owner, token);
        let queued = if token.is_some() {
            None
        } else {
            let own = client.and_then(|client| self.ticket_of(&waits_for, &waiter, client));
            own.or_else(|| if held.is_ok() { None } else { self.index.tickets(&waits_for, &waiter).next() })
        };
        if let Some(ticket) = queued {
            self.cancel_waits(now, &[(ticket, waits_for)], ended);
        } else if needs_token && token.is_none() {
            return Err(self.not_holder(waits_for, owner));
        } else {
            let (name, grant) = held?;
            self.end_grant(now, &name, grant.token, ended);
        }
        Ok(Reply::Released { at: now.at })
    }

    /// Takes a lock from its holders, if it has any, and grants it to this owner alone. The queue stays.
    pub(super) fn steal(
        &mut self,
        now: Now,
        name: &str,
        owner: &str,
        ttl_ms: u64,
        limits: &Limits,
    ) -> Result<Reply, Refusal> {
        let name: Arc<str> = Arc::from(name);
        let tokens: Vec<u64> = self.holders(&name).map(|grant| grant.token).collect();
        if tokens.is_empty() {
            check_limit(Resource::Locks, self.grant_count() + 1, limits.locks)?;
        }
        tokens.into_iter().for_each(|token| self.revoke(&name, token));
        let terms = Terms { span: Span::Time(ttl_ms), share: Share::Alone };
        let standing = self.grant(now, name, Arc::from(owner), terms);
        Ok(Reply::Lock { at: now.at, standing })
    }

    /// Adds an item to a queue, and grants it to the next client that waits for one.
    pub(super) fn put(
        &mut self,
        now: Now,
        id: u64,
        name: &str,
        value: &str,
        limits: &Limits,
        ended: &mut Vec<EndedWait>,
    ) -> Result<(), Refusal> {
        let name = Arc::from(name);
        self.shared.items.put(id, &name, value, limits)?;
        self.grant_waiters(now, &name, ended);
        Ok(())
    }

    /// Removes the item that a token holds, and ends the grant.
    pub(super) fn acknowledge(
        &mut self,
        now: Now,
        name: &str,
        token: u64,
        ended: &mut Vec<EndedWait>,
    ) -> Result<Reply, Refusal> {
        let name: Arc<str> = Arc::from(name);
        if !self.shared.items.acknowledge(&name, token) {
            return Err(Refusal::NotTaken { name, token });
        }
        self.end_grant(now, &name, token, ended);
        Ok(Reply::Released { at: now.at })
    }

    /// Ends all waits and grants whose deadline is `due_ms` or earlier.
    pub(super) fn expire(&mut self, now: Now, due_ms: u64, ended: &mut Vec<EndedWait>) {
        let over = self.index.waits.iter().take_while(|((until_ms, _), _)| *until_ms <= due_ms);
        let over: Vec<_> = over.map(|((_, ticket), name)| (*ticket, Arc::clone(name))).collect();
        self.cancel_waits(now, &over, ended);
        while let Some(((ends_ms, token), name)) = self.index.ends.get_min()
            && *ends_ms <= due_ms
        {
            let (token, name) = (*token, Arc::clone(name));
            self.end_grant(now, &name, token, ended);
        }
    }

    /// The earliest time at which a wait or a grant expires.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        let ends = self.index.ends.get_min().map(|((time, _), _)| *time).filter(|time| *time < u64::MAX);
        let waits = self.index.waits.get_min().map(|((time, _), _)| *time);
        ends.into_iter().chain(waits).min()
    }

    /// Whether a client's cached reply is still true: its grant still holds the lock, or it is still waiting.
    pub(super) fn is_current(&self, client: &str, standing: LockStatus) -> bool {
        let is_clients = |waiter: &Waiter| waiter.request.as_ref().is_some_and(|request| *request.client == *client);
        match standing {
            LockStatus::Held { token, .. } => self.index.tokens.contains_key(&token),
            LockStatus::Queued { .. } => self.queue.iter().any(|(_, waiter)| is_clients(waiter)),
            LockStatus::Without => false,
        }
    }

    /// Grants a lock to as many waiters from the front of its queue as may hold it now.
    fn grant_waiters(&mut self, now: Now, name: &Arc<str>, ended: &mut Vec<EndedWait>) {
        loop {
            let next = self.grantable_tickets(name);
            if next.is_empty() {
                return;
            }
            for ticket in next {
                let Some(waiter) = self.remove_waiter(name, ticket) else { continue };
                let standing = self.grant(now, Arc::clone(name), Arc::clone(&waiter.owner), waiter.terms);
                ended.push(waiter.end_wait(name, standing));
            }
        }
    }

    /// Grants a lock in this mode and with this lifetime.
    fn grant(&mut self, now: Now, name: Arc<str>, owner: Arc<str>, terms: Terms) -> LockStatus {
        self.last_token += 1;
        let token = self.last_token;
        let expires_ms = terms.span.deadline(now.time_ms);
        if terms.share == Share::Items {
            self.shared.items.take(&name, token);
        }
        self.changed.push(Arc::clone(&name));
        self.store_grant(name, Grant { owner, token, terms, expires_ms, at: now.at, since_ms: Some(now.time_ms) });
        LockStatus::Held { token, expires_ms }
    }

    /// Gives a current grant a new time to live.
    fn extend(&mut self, now: Now, name: Arc<str>, grant: Grant, span: Span) -> Reply {
        let (token, expires_ms) = (grant.token, span.deadline(now.time_ms));
        self.index.remove_grant(&grant);
        self.store_grant(name, Grant { terms: Terms { span, ..grant.terms }, expires_ms, ..grant });
        Reply::Lock { at: now.at, standing: LockStatus::Held { token, expires_ms } }
    }

    fn store_grant(&mut self, name: Arc<str>, grant: Grant) {
        self.index.add_grant(&name, &grant);
        match grant.terms.share {
            Share::Alone => self.held.insert(name, grant),
            _ => self.shared.grants.insert((name, grant.token), grant),
        }
    }

    /// Removes a grant; its token is no longer valid. Returns whether there was one.
    fn remove_grant(&mut self, name: &Arc<str>, token: u64) -> bool {
        let Some(grant) = self.grant_of(name, token).cloned() else { return false };
        match grant.terms.share {
            Share::Alone => _ = self.held.remove(&**name),
            _ => _ = self.shared.grants.remove(&(Arc::clone(name), token)),
        }
        self.index.remove_grant(&grant);
        self.shared.items.end_lease(token);
        self.changed.push(Arc::clone(name));
        true
    }

    /// Removes a waiter from the queue.
    fn remove_waiter(&mut self, name: &Arc<str>, ticket: u64) -> Option<Waiter> {
        let ((name, _), waiter) = self.queue.remove(&(Arc::clone(name), ticket))?;
        self.index.remove_waiter(name, ticket, &waiter);
        Some(waiter)
    }

    /// The locks whose holders have changed since the last call.
    pub(super) fn take_changed(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.changed)
    }

    // Lookups.

    /// The grants of a lock, the oldest first.
    fn holders<'a>(&'a self, name: &Arc<str>) -> impl Iterator<Item = &'a Grant> + use<'a> {
        let range = (Arc::clone(name), 0)..=(Arc::clone(name), u64::MAX);
        self.held.get(&**name).into_iter().chain(self.shared.grants.range(range).map(|(_, grant)| grant))
    }

    fn grant_of(&self, name: &Arc<str>, token: u64) -> Option<&Grant> {
        let alone = self.held.get(&**name).filter(|grant| grant.token == token);
        alone.or_else(|| self.shared.grants.get(&(Arc::clone(name), token)))
    }

    pub(super) fn usage(&self, limits: &Limits) -> [Usage; 4] {
        let [items, item_bytes] = self.shared.items.usage(limits);
        let grants = capacity::GRANTS.usage(self.grant_count(), limits.locks);
        [grants, capacity::WAITERS.usage(self.queue.len(), limits.waiters), items, item_bytes]
    }

    /// The number of all grants.
    fn grant_count(&self) -> u64 {
        self.held.len() + self.shared.grants.len()
    }

    /// The requesting client's existing grant, if it has one.
    fn existing_grant(&self, name: &Arc<str>, call: &Acquire<'_>) -> Option<&Grant> {
        let is_own = |grant: &&Grant| *grant.owner == *call.owner;
        match call.by {
            By::Name => self.holders(name).find(is_own),
            By::Client { known_token } => known_token.and_then(|token| self.grant_of(name, token)).filter(is_own),
        }
    }

    /// Returns the owner's grant of this lock. If a token is given, the grant must have that token.
    fn owned_grant(&self, name: &str, owner: &str, token: Option<u64>) -> Result<(Arc<str>, Grant), Refusal> {
        let name: Arc<str> = Arc::from(name);
        let is_own = |grant: &&Grant| *grant.owner == *owner;
        let grant = match token {
            Some(token) => self.grant_of(&name, token).filter(is_own),
            None => self.holders(&name).find(is_own),
        };
        if let Some(grant) = grant.cloned() {
            return Ok((name, grant));
        }
        Err(self.not_holder(name, owner))
    }

    fn not_holder(&self, name: Arc<str>, owner: &str) -> Refusal {
        let holder = self.holders(&name).next().map(|grant| (Arc::clone(&grant.owner), grant.token));
        Refusal::NotHolder { name, owner: Arc::from(owner), holder }
    }

    /// The tickets of the waiters that can be granted the lock now: the first waiter, or a barrier's whole group.
    fn grantable_tickets(&self, name: &Arc<str>) -> Vec<u64> {
        let first = self.waiters(name).next().map(|(_, waiter)| waiter.terms.share);
        let Some(share) = first.filter(|share| self.has_capacity(name, *share)) else { return Vec::new() };
        let count = usize::try_from(group_size(share)).unwrap_or(usize::MAX);
        let alike = self.waiters(name).take(count).filter(|(_, waiter)| waiter.terms.share == share);
        let next: Vec<u64> = alike.map(|(ticket, _)| ticket).collect();
        if next.len() == count { next } else { Vec::new() }
    }

    /// The modes of a lock's holders and waiters.
    fn modes(&self, name: &Arc<str>) -> impl Iterator<Item = Share> {
        let held = self.holders(name).take(1).map(|grant| grant.terms.share);
        held.chain(self.waiters(name).map(|(_, waiter)| waiter.terms.share))
    }

    fn waiters(&self, name: &Arc<str>) -> impl Iterator<Item = (u64, &Waiter)> {
        let range = (Arc::clone(name), 0)..=(Arc::clone(name), u64::MAX);
        self.queue.range(range).map(|((_, ticket), waiter)| (*ticket, waiter))
    }

    /// The queue ticket with which this client waits for the lock under this owner name.
    fn ticket_of(&self, name: &Arc<str>, owner: &Arc<str>, client: &str) -> Option<u64> {
        self.index.tickets(name, owner).find(|ticket| {
            let waiter = self.queue.get(&(Arc::clone(name), *ticket));
            waiter.and_then(|waiter| waiter.request.as_ref()).is_some_and(|request| &*request.client == client)
        })
    }

    /// The position of a request in a queue; 1 is next.
    pub(super) fn queue_position(&self, name: &str, request: &RequestKey<'_>) -> Option<u64> {
        let is_same = |own: &Request| *own.client == *request.client && own.sequence == request.sequence;
        let name = Arc::from(name);
        let index = self.waiters(&name).position(|(_, waiter)| waiter.request.as_ref().is_some_and(is_same))?;
        Some(index as u64 + 1)
    }

    /// All grants, and the queues of locks that no client holds, ordered by lock.
    pub(super) fn list(&self) -> Vec<LockInfo> {
        let held = self.held.iter().map(|(name, _)| name);
        let names = held.chain(self.shared.grants.iter().map(|((name, _), _)| name));
        let names: BTreeSet<&Arc<str>> = names.chain(self.queue.iter().map(|((name, _), _)| name)).collect();
        names.into_iter().flat_map(|name| self.rows(name)).collect()
    }

    /// Like [`Locks::list`], for one lock.
    pub(super) fn rows(&self, name: &Arc<str>) -> Vec<LockInfo> {
        let mut rows: Vec<LockInfo> = self.holders(name).map(|grant| LockInfo::new(name, grant)).collect();
        if let (true, Some((_, next))) = (rows.is_empty(), self.waiters(name).next()) {
            let (owner, at) = (Arc::from(""), Position::default());
            let terms = Terms { span: Span::Time(0), share: next.terms.share };
            rows.push(LockInfo::new(name, &Grant { owner, token: 0, terms, expires_ms: 0, at, since_ms: None }));
        }
        if let Some(first) = rows.first_mut() {
            first.queue = self.waiters(name).map(|(_, waiter)| Arc::clone(&waiter.owner)).collect();
        }
        rows
    }

    /// The oldest grant of a lock, without the queue.
    pub(super) fn oldest(&self, name: &Arc<str>) -> Option<LockInfo> {
        self.holders(name).next().map(|grant| LockInfo::new(name, grant))
    }

    /// The owner of the grant with this token, if it holds this lock.
    pub(super) fn owner(&self, name: &Arc<str>, token: u64) -> Option<&str> {
        self.grant_of(name, token).map(|grant| &*grant.owner)
    }

    /// The lock that a token holds.
    pub(super) fn lock_of_token(&self, token: u64) -> Option<&Arc<str>> {
        self.index.tokens.get(&token)
    }

    /// Whether a grant or a waiter is bound to this session.
    pub(super) fn has_session(&self, id: u64) -> bool {
        self.index.has_session(id)
    }

    /// The number of locks that a session holds.
    pub(super) fn session_locks(&self, id: u64) -> u64 {
        self.index.session_grants(id)
    }

    /// The tables, for snapshots.
    pub(super) fn tables(&mut self) -> ([&mut dyn Rows; 2], [&mut dyn Rows; 2]) {
        let [items] = self.shared.items.tables();
        ([&mut self.held, &mut self.queue], [&mut self.shared.grants, items])
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.held.sum(), self.queue.sum(), self.last_token, self.last_ticket] {
            hash.update(&part.to_le_bytes());
        }
    }
}

impl LockInfo {
    fn new(name: &Arc<str>, Grant { owner, token, terms, expires_ms, at, since_ms }: &Grant) -> Self {
        Self {
            name: Arc::clone(name),
            share: terms.share,
            owner: Arc::clone(owner),
            token: *token,
            expires_ms: *expires_ms,
            session: terms.span.session(),
            at: *at,
            since_ms: *since_ms,
            queue: Vec::new(),
        }
    }
}

impl SharedState {
    pub(super) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.grants.sum().to_le_bytes());
        self.items.digest(hash);
    }
}

impl Waiter {
    fn end_wait(self, name: &Arc<str>, standing: LockStatus) -> EndedWait {
        EndedWait { name: Arc::clone(name), owner: self.owner, request: self.request, standing }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// How many waiters are granted the lock together: a barrier's whole group, or one in any other mode.
fn group_size(share: Share) -> u64 {
    let Share::Together(count) = share else { return 1 };
    mutant!(BarrierOneShort => return count - 1);
    count
}

impl Locks {
    /// FIFO order: a new request is granted at once only if no client waits. A barrier's participants always queue first.
    fn may_grant_at_once(&self, name: &Arc<str>, share: Share) -> bool {
        let is_first = self.waiters(name).next().is_none();
        mutant!(QueueOvertaken => let is_first = true);
        is_first && !matches!(share, Share::Together(_)) && self.has_capacity(name, share)
    }

    /// Mutual exclusion: all holders of a lock have the same mode, and there are no more than that mode allows.
    fn has_capacity(&self, name: &Arc<str>, share: Share) -> bool {
        let mut holders = self.holders(name);
        let fits = holders.next().is_none_or(|first| {
            let is_alike = first.terms.share == share;
            mutant!(ReadersBesideWriter => let is_alike = true);
            match share {
                Share::Alone | Share::Together(_) => false,
                Share::Holders(most) => {
                    mutant!(OneHolderTooMany => let most = most + 1);
                    is_alike && (holders.count() as u64) + 1 < most
                }
                Share::Shared | Share::Items => is_alike,
            }
        });
        fits && (share != Share::Items || self.shared.items.has_available(name))
    }

    /// Fencing: a token is valid only while its grant holds, and only for its own lock if the caller names one.
    pub(super) fn check(&self, fence: &Fence<'_>) -> Result<(), Refusal> {
        mutant!(TokenUnchecked => return Ok(()));
        let holds = self.index.tokens.get(&fence.token);
        if holds.is_some_and(|name| fence.lock.is_none_or(|lock| lock == &**name)) {
            return Ok(());
        }
        let lock: Option<Arc<str>> = fence.lock.map(Arc::from);
        let newest = lock.as_ref().and_then(|lock| self.holders(lock).last()).map(|grant| grant.token);
        Err(Refusal::TokenOld { token: fence.token, lock, newest })
    }

    /// Stealing a lock invalidates the former holder's token.
    fn revoke(&mut self, name: &Arc<str>, token: u64) {
        self.remove_grant(name, token);
        mutant!(StolenTokenHolds => _ = self.index.tokens.insert(token, Arc::clone(name)));
    }

    /// Ends a grant, whose token is never reused, and grants the lock to the next waiters.
    fn end_grant(&mut self, now: Now, name: &Arc<str>, token: u64, ended: &mut Vec<EndedWait>) {
        mutant!(TokenUsedAgain if self.remove_grant(name, token) => self.last_token -= 1);
        self.remove_grant(name, token);
        self.grant_waiters(now, name, ended);
    }

    /// Ends these waits without a grant. Then grants each lock to the waiters that were queued behind the removed ones,
    /// if possible.
    fn cancel_waits(&mut self, now: Now, waits: &[(u64, Arc<str>)], ended: &mut Vec<EndedWait>) {
        for (ticket, name) in waits {
            ended.extend(self.remove_waiter(name, *ticket).map(|waiter| waiter.end_wait(name, LockStatus::Without)));
        }
        mutant!(LeaverHoldsUp => return);
        waits.iter().for_each(|(_, name)| self.grant_waiters(now, name, ended));
    }

    /// Ending a session ends its waits, and then its grants.
    pub(super) fn end_session(&mut self, now: Now, id: u64, ended: &mut Vec<EndedWait>) {
        let (waits, grants) = self.index.bound_to_session(id);
        mutant!(SessionLeavesPlaces => let waits = Vec::new());
        self.cancel_waits(now, &waits, ended);
        grants.iter().for_each(|(token, name)| self.end_grant(now, name, *token, ended));
    }

    /// The indexes are not part of a snapshot, so a restore rebuilds them from all grants and waiters.
    pub(super) fn rebuild(&mut self) {
        self.index = Index::default();
        for (name, grant) in self.held.iter() {
            self.index.add_grant(name, grant);
        }
        for ((name, _), grant) in self.shared.grants.iter() {
            mutant!(SnapshotForgetsShares => continue);
            self.index.add_grant(name, grant);
        }
        for ((name, ticket), waiter) in self.queue.iter() {
            self.index.add_waiter(name, *ticket, waiter);
        }
        self.shared.items.rebuild();
    }
}
