//! Tracks the holders of locks and queue items, and checks their invariants after each entry.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, Fence};
use synod_protocol::service::locks::{LockInfo, Share};
use synod_protocol::service::reply::{LockStatus, Reply};

use super::rule;
use crate::check::{Verdict, ensure};
use crate::workload::QUEUE;

/// The grants and items after the last entry.
#[derive(Debug, Clone, Default)]
pub(super) struct Grants {
    /// The current lock grants, by fencing token.
    held: BTreeMap<u64, LockInfo>,
    highest_token: u64,
    /// The items that were put and not acknowledged.
    items: BTreeSet<u64>,
    /// The delivered items, by token.
    taken: BTreeMap<u64, u64>,
    /// The first token that was granted, and the first item that was put.
    first: (Option<u64>, Option<u64>),
    last_item: u64,
    /// How many grants there have been.
    pub(super) count: u64,
}

impl Grants {
    pub(super) fn of(services: &Services) -> Self {
        let items = services.queue_list(QUEUE, 0, usize::MAX).entries.iter().map(|(id, _)| *id).collect();
        Self { held: held(services), items, ..Self::default() }
    }

    /// Checks the invariants of locks and queue items after a command has been applied.
    pub(super) fn applied(&mut self, command: &Command<'_>, slot: u64, reply: &Reply, services: &Services) -> Verdict {
        let now = held(services);
        self.check_ended(command, slot, &now, services.time_ms())?;
        self.check_granted(slot, &now)?;
        self.held = now;
        self.check_shared(slot)?;
        self.check_items(command, slot, reply, services)
    }

    /// Checks that the tokens and item IDs continue after those of an earlier generation.
    pub(super) fn check_continues(&self, earlier: &Self) -> Verdict {
        let ((token, item), last) = (self.first, (earlier.highest_token, earlier.last_item));
        ensure(token.is_none_or(|token| token > last.0) && item.is_none_or(|item| item > last.1), rule::TOKENS, || {
            format!("the first token and item are {:?}, after {last:?}", self.first)
        })
    }

    /// Whether the fence's token belongs to a current grant. If the fence names a lock, the grant must be for that
    /// lock.
    pub(super) fn holds(&self, Fence { token, lock }: Fence<'_>) -> bool {
        self.held.get(&token).is_some_and(|info| lock.is_none_or(|lock| *lock == *info.name))
    }

    /// Checks that grants end only by release, by expiry or with their session.
    fn check_ended(&self, command: &Command<'_>, slot: u64, now: &BTreeMap<u64, LockInfo>, time_ms: u64) -> Verdict {
        for (token, old) in &self.held {
            let stays = now.get(token).is_some_and(|info| (&info.name, &info.owner) == (&old.name, &old.owner));
            let ended = match command.action {
                Action::LockRelease { name, owner, .. } => *name == *old.name && *owner == *old.owner,
                Action::QueueAck { token: of, .. } => of == *token,
                Action::SessionClose { session } => old.session == Some(session.id),
                Action::SessionExpire { id } => old.session == Some(id),
                Action::Skip { issued } => issued.token > self.highest_token,
                _ => false,
            };
            ensure(stays || ended || old.expires_ms <= time_ms, rule::EXPIRY, || {
                format!("entry {slot} ends {old:?} at {time_ms} ms")
            })?;
        }
        Ok(())
    }

    /// Checks that tokens increase, and that a barrier admits all its participants at once.
    fn check_granted(&mut self, slot: u64, now: &BTreeMap<u64, LockInfo>) -> Verdict {
        let begun: Vec<&LockInfo> = now.values().filter(|info| !self.held.contains_key(&info.token)).collect();
        for info in &begun {
            ensure(info.token > self.highest_token, rule::TOKENS, || {
                format!("entry {slot} grants {info:?} after token {}", self.highest_token)
            })?;
            self.first.0.get_or_insert(info.token);
            self.highest_token = info.token;
            self.count += 1;
            let together = begun.iter().filter(|other| other.name == info.name).count() as u64;
            let is_whole = !matches!(info.share, Share::Together(count) if count != together);
            ensure(is_whole, rule::HOLDERS, || {
                format!("entry {slot} opens a barrier for {together} participants: {info:?}")
            })?;
        }
        Ok(())
    }

    /// Checks that all holders of a lock have the same mode, and do not exceed its limit.
    fn check_shared(&self, slot: u64) -> Verdict {
        let mut locks: BTreeMap<&str, Vec<&LockInfo>> = BTreeMap::new();
        self.held.values().for_each(|info| locks.entry(&info.name).or_default().push(info));
        for holders in locks.values() {
            let (share, count) = (holders[0].share, holders.len() as u64);
            let fits = match share {
                Share::Alone => count == 1,
                Share::Holders(most) | Share::Together(most) => count <= most,
                Share::Shared | Share::Items => true,
            };
            ensure(fits && holders.iter().all(|info| info.share == share), rule::HOLDERS, || {
                format!("entry {slot} leaves the holders {holders:?}")
            })?;
        }
        Ok(())
    }

    /// Checks that an item remains until it is acknowledged, and has one consumer at a time.
    fn check_items(&mut self, command: &Command<'_>, slot: u64, reply: &Reply, services: &Services) -> Verdict {
        // The response to a retry carries the index of the original entry.
        let is_now = reply.position().is_some_and(|at| at.counter == slot);
        let is_done = match command.action {
            Action::QueuePut { name, .. } if is_now && name == QUEUE => {
                self.last_item = if let Reply::Added { id, .. } = reply { *id } else { slot };
                self.first.1.get_or_insert(self.last_item);
                self.items.insert(self.last_item)
            }
            Action::QueueAck { name, token, .. } if is_now && name == QUEUE => {
                self.taken.get(&token).is_some_and(|item| self.items.remove(item))
            }
            _ => true,
        };
        let kept = services.queue_list(QUEUE, 0, usize::MAX).entries;
        let ids = kept.iter().map(|(id, _)| id);
        ensure(is_done && ids.eq(&self.items), rule::ITEMS, || {
            format!("entry {slot} leaves {kept:?}, expected {:?}", self.items)
        })?;
        self.taken = kept.iter().filter_map(|(id, item)| Some((item.token?, *id))).collect();
        let holders = self
            .held
            .values()
            .filter(|info| info.share == Share::Items && *info.name == *QUEUE)
            .map(|info| &info.token);
        ensure(holders.eq(self.taken.keys()), rule::ITEMS, || {
            format!("entry {slot} leaves {kept:?} with the grants {:?}", self.held)
        })?;
        // A take that succeeds at once gets the first free item.
        let Reply::Lock { standing: LockStatus::Held { token, .. }, .. } = reply else { return Ok(()) };
        let is_new = self.held.get(token).is_some_and(|info| info.at.counter == slot);
        let free = kept.iter().find(|(_, item)| item.token.is_none()).map(|(id, _)| id);
        let item = self.taken.get(token).filter(|_| is_new);
        ensure(item.is_none_or(|item| free.is_none_or(|free| item < free)), rule::ITEMS, || {
            format!("entry {slot} delivers {item:?} with token {token}, skipping {free:?}")
        })
    }
}

fn held(services: &Services) -> BTreeMap<u64, LockInfo> {
    services.locks_list().into_iter().filter(|info| info.token > 0).map(|info| (info.token, info)).collect()
}
