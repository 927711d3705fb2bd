//! Who holds a lock, who waits for it, and who may have it next.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Acquire, By, Grant, LockInfo, Locks, Share, Span, Terms, Waiter};
use crate::protocol::service::Services;
use crate::protocol::service::command::RequestKey;
use crate::protocol::service::reply::{Position, Refusal};

impl Locks {
    /// The grants of a lock, the oldest first.
    pub(super) fn holders<'a>(&'a self, name: &Arc<str>) -> impl Iterator<Item = &'a Grant> + use<'a> {
        let range = (Arc::clone(name), 0)..=(Arc::clone(name), u64::MAX);
        self.held.get(&**name).into_iter().chain(self.common.grants.range(range).map(|(_, grant)| grant))
    }

    pub(super) fn grant_of(&self, name: &Arc<str>, token: u64) -> Option<&Grant> {
        let alone = self.held.get(&**name).filter(|grant| grant.token == token);
        alone.or_else(|| self.common.grants.get(&(Arc::clone(name), token)))
    }

    /// The number of all grants.
    pub(super) fn grants(&self) -> u64 {
        self.held.len() + self.common.grants.len()
    }

    /// The grant that a client has already that asks for one.
    pub(super) fn own(&self, name: &Arc<str>, asked: &Acquire<'_>) -> Option<&Grant> {
        let is_own = |grant: &&Grant| *grant.owner == *asked.owner;
        match asked.by {
            By::Name => self.holders(name).find(is_own),
            By::Client { knows } => knows.and_then(|token| self.grant_of(name, token)).filter(is_own),
        }
    }

    /// The grant, if it belongs to this owner and has this token, if one is given.
    pub(super) fn holds(&self, name: &str, owner: &str, token: Option<u64>) -> Result<(Arc<str>, Grant), Refusal> {
        let name: Arc<str> = Arc::from(name);
        let is_own = |grant: &&Grant| *grant.owner == *owner;
        let grant = match token {
            Some(token) => self.grant_of(&name, token).filter(is_own),
            None => self.holders(&name).find(is_own),
        };
        if let Some(grant) = grant.cloned() {
            return Ok((name, grant));
        }
        let holder = self.holders(&name).next().map(|grant| (Arc::clone(&grant.owner), grant.token));
        Err(Refusal::NotHolder { name, owner: Arc::from(owner), holder })
    }

    /// Whether a lock can be granted with this share, beside its present holders.
    pub(super) fn has_room(&self, name: &Arc<str>, share: Share) -> bool {
        let mut holders = self.holders(name);
        let fits = holders.next().is_none_or(|first| {
            let is_alike = first.terms.share == share || mutant!(ReadersBesideWriter);
            is_alike
                && match share {
                    Share::Alone | Share::Together(_) => false,
                    Share::Holders(most) => (holders.count() as u64) + 1 < most + u64::from(mutant!(OneHolderTooMany)),
                    Share::Shared | Share::Items => true,
                }
        });
        fits && (share != Share::Items || self.common.items.is_any_free(name))
    }

    /// The tickets of those who may have a lock now: of the next one in its queue, or of all that get it together.
    pub(super) fn next(&self, name: &Arc<str>) -> Vec<u64> {
        let first = self.waiting(name).next().map(|(_, waiter)| waiter.terms.share);
        let Some(share) = first.filter(|share| self.has_room(name, *share)) else { return Vec::new() };
        let count = match share {
            Share::Together(count) if mutant!(BarrierOneShort) => count - 1,
            Share::Together(count) => count,
            _ => 1,
        };
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let alike = self.waiting(name).take(count).filter(|(_, waiter)| waiter.terms.share == share);
        let next: Vec<u64> = alike.map(|(ticket, _)| ticket).collect();
        if next.len() == count { next } else { Vec::new() }
    }

    /// The shares of those who hold a lock or wait for it.
    pub(super) fn shares(&self, name: &Arc<str>) -> impl Iterator<Item = Share> {
        let held = self.holders(name).take(1).map(|grant| grant.terms.share);
        held.chain(self.waiting(name).map(|(_, waiter)| waiter.terms.share))
    }

    pub(super) fn waiting(&self, name: &Arc<str>) -> impl Iterator<Item = (u64, &Waiter)> {
        let range = (Arc::clone(name), 0)..=(Arc::clone(name), u64::MAX);
        self.queue.range(range).map(|((_, ticket), waiter)| (*ticket, waiter))
    }

    /// The tickets of an owner that waits for a lock, in order.
    pub(super) fn tickets(&self, name: &Arc<str>, owner: &Arc<str>) -> impl Iterator<Item = u64> {
        self.index.tickets(name, owner)
    }

    /// The ticket of this client's wait for this owner.
    pub(super) fn ticket_of(&self, name: &Arc<str>, owner: &Arc<str>, client: &str) -> Option<u64> {
        self.tickets(name, owner).find(|ticket| {
            let waiter = self.queue.get(&(Arc::clone(name), *ticket));
            waiter.and_then(|waiter| waiter.request.as_ref()).is_some_and(|request| &*request.client == client)
        })
    }

    /// The position of a request in a queue; 1 is next.
    pub(in crate::service) fn place(&self, name: &str, request: &RequestKey<'_>) -> Option<u64> {
        let is_it = |waiter: &Waiter| {
            let asked = waiter.request.as_ref();
            asked.is_some_and(|asked| *asked.client == *request.client && asked.sequence == request.sequence)
        };
        let place = self.waiting(&Arc::from(name)).position(|(_, waiter)| is_it(waiter))?;
        Some(place as u64 + 1)
    }

    /// All grants, and the queues of locks that no client holds, ordered by lock.
    pub(in crate::service) fn list(&self) -> Vec<LockInfo> {
        let held = self.held.iter().map(|(name, _)| name);
        let names = held.chain(self.common.grants.iter().map(|((name, _), _)| name));
        let names: BTreeSet<&Arc<str>> = names.chain(self.queue.iter().map(|((name, _), _)| name)).collect();
        names.into_iter().flat_map(|name| self.rows(name)).collect()
    }

    /// The same for one lock.
    pub(in crate::service) fn rows(&self, name: &Arc<str>) -> Vec<LockInfo> {
        let mut rows: Vec<LockInfo> = self.holders(name).map(|grant| LockInfo::of(name, grant)).collect();
        if let (true, Some((_, next))) = (rows.is_empty(), self.waiting(name).next()) {
            let (owner, at) = (Arc::from(""), Position::default());
            let terms = Terms { span: Span::Time(0), share: next.terms.share };
            rows.push(LockInfo::of(name, &Grant { owner, token: 0, terms, expires_ms: 0, at, since_ms: None }));
        }
        if let Some(first) = rows.first_mut() {
            first.queue = self.waiting(name).map(|(_, waiter)| Arc::clone(&waiter.owner)).collect();
        }
        rows
    }
}

/// Lookups that copy neither the grants nor the queue of a lock.
impl Services {
    /// The oldest grant of a lock, without the queue.
    pub(in crate::service) fn lock_holder(&self, name: &str) -> Option<LockInfo> {
        let name = Arc::from(name);
        self.state.locks.holders(&name).next().map(|grant| LockInfo::of(&name, grant))
    }

    /// The owner of the grant with this token, if it holds this lock.
    pub(in crate::service) fn lock_owner(&self, name: &str, token: u64) -> Option<&str> {
        self.state.locks.grant_of(&Arc::from(name), token).map(|grant| &*grant.owner)
    }

    /// The number of grants that an owner has of a lock.
    pub(in crate::service) fn lock_grants_of(&self, name: &str, owner: &str) -> usize {
        self.state.locks.holders(&Arc::from(name)).filter(|grant| *grant.owner == *owner).count()
    }
}

impl LockInfo {
    fn of(name: &Arc<str>, Grant { owner, token, terms, expires_ms, at, since_ms }: &Grant) -> Self {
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
