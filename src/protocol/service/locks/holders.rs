//! What a client that waits for a lock is told about the holder.
//!
//! *Caveat*: owners are only names. If two clients use one name, a deadlock may be reported that is none. So it is only
//! told, and no wait ends because of it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::methods::LockAnswer;
use super::{LockInfo, Share};
use crate::protocol::log::entries::Command;
use crate::protocol::service::command::proposed_time;
use crate::protocol::service::queues::methods::ItemRow;
use crate::protocol::strong::Strong;

/// Adds to an answer what the state has to say: to a grant its item, and to one that is none who holds the lock.
pub(super) fn told(strong: &Strong, name: &str, answer: LockAnswer) -> LockAnswer {
    let services = strong.services();
    if let Some(token) = answer.token {
        return LockAnswer { item: services.queue_taken(token).map(|(id, item)| ItemRow::of(id, item)), ..answer };
    }
    // Who waits for an item waits for no holder.
    let is_holder = |lock: &LockInfo| lock.token > 0 && lock.share != Share::Items;
    let Some(lock) = services.lock(name).into_iter().find(is_holder) else { return answer };
    LockAnswer { holder: Some(lock.owner.to_string()), held_for_ms: held_for_ms(strong, &lock), ..answer }
}

/// The same for a client that has waited, which is also told if that was in a circle.
pub(super) fn told_after_waiting(strong: &Strong, name: &str, owner: &str, answer: LockAnswer) -> LockAnswer {
    let answer = told(strong, name, answer);
    if answer.holder.is_none() {
        return answer;
    }
    let mut locks = strong.services().locks_list();
    // If its time to wait is over, it is no longer in the queue.
    if let Some(first) = locks.iter_mut().find(|lock| &*lock.name == name) {
        first.queue.push(Arc::from(owner));
    }
    LockAnswer { deadlock: deadlock(&locks, owner), ..answer }
}

/// For how long a lock has been held, in log time; `None` if this node has the grant from a snapshot, and its log no longer
/// has the entry that made it.
pub(in crate::protocol::service) fn held_for_ms(strong: &Strong, lock: &LockInfo) -> Option<u64> {
    let logged = || match &strong.log().memory().entries.get(lock.at.counter)?.command {
        Command::Service(bytes) => proposed_time(bytes),
        _ => None,
    };
    Some(strong.shown_time_ms().saturating_sub(lock.since_ms.or_else(logged)?))
}

/// The owners that wait for each other in a circle, beginning with this one. Only a lock that one holds alone, or that any
/// number share, makes others wait for each of its holders.
fn deadlock(locks: &[LockInfo], owner: &str) -> Option<Vec<String>> {
    let queues: BTreeMap<&str, &[Arc<str>]> =
        locks.iter().filter(|lock| !lock.queue.is_empty()).map(|lock| (&*lock.name, &*lock.queue)).collect();
    let mut waits_for: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for lock in locks.iter().filter(|lock| lock.token > 0 && matches!(lock.share, Share::Alone | Share::Shared)) {
        for waiter in queues.get(&*lock.name).copied().unwrap_or_default() {
            waits_for.entry(waiter).or_default().insert(&lock.owner);
        }
    }
    // The shortest way back to the owner. By each name: who waits for it.
    let mut reached: BTreeMap<&str, &str> = BTreeMap::new();
    let mut next = VecDeque::from([owner]);
    while let Some(waiter) = next.pop_front() {
        for &holder in waits_for.get(waiter).into_iter().flatten() {
            if reached.contains_key(holder) {
                continue;
            }
            reached.insert(holder, waiter);
            next.push_back(holder);
        }
        if let Some(mut last) = reached.get(owner).copied() {
            let mut circle = vec![owner.to_owned()];
            while last != owner {
                circle.insert(1, last.to_owned());
                last = reached.get(last)?;
            }
            return Some(circle);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::service::reply::Position;

    fn lock(name: &str, owner: &str, queue: &[&str]) -> LockInfo {
        let queue = queue.iter().copied().map(Arc::from).collect();
        let (name, owner, at) = (Arc::from(name), Arc::from(owner), Position::default());
        LockInfo { name, share: Share::Alone, owner, token: 1, expires_ms: 0, session: None, at, since_ms: None, queue }
    }

    #[test]
    fn owners_that_wait_for_each_other_are_found() {
        let locks = [
            lock("a", "ann", &["bob", "dan"]),
            lock("b", "bob", &["eve"]),
            lock("e", "eve", &["ann"]),
            lock("f", "fay", &["ann", "fay"]),
        ];
        let found = |owner| deadlock(&locks, owner).map(|owners| owners.join(" "));
        assert_eq!(found("ann").as_deref(), Some("ann eve bob"));
        assert_eq!(found("bob").as_deref(), Some("bob ann eve"));
        assert_eq!(found("fay").as_deref(), Some("fay"), "it waits for what it holds itself");
        assert_eq!(found("dan"), None, "it waits for the circle, and no one waits for it");
        assert_eq!(deadlock(&locks[..2], "ann"), None);

        // A writer waits for each reader, and only the first of them has the queue.
        let reader = |owner, queue| LockInfo { share: Share::Shared, ..lock("a", owner, queue) };
        let locks = [reader("ann", &["bob"]), reader("cid", &[]), lock("b", "bob", &["cid"])];
        assert_eq!(deadlock(&locks, "bob").map(|owners| owners.join(" ")).as_deref(), Some("bob cid"));
        // Any of a semaphore's holders may let go.
        let locks = locks.map(|lock| LockInfo { share: Share::Holders(2), ..lock });
        assert_eq!(deadlock(&locks, "bob"), None);
    }
}
