//! Deadlock detection in the wait-for graph of the locks.
//!
//! *Caveat*: owners are only names. If two clients use one name, a false deadlock may be detected. Deadlocks are
//! therefore only reported, and never abort a wait.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter;
use std::sync::Arc;

use super::{Grant, Locks, Share};
use crate::acl::{Rules, may_read_lock};

/// Finds the shortest cycle in the wait-for graph that starts at `owner`.
///
/// The owner counts as waiting for the lock `name`, even if its wait has timed out and it has left the queue. Only
/// exclusive locks and read locks add edges, because only their waiters depend on every holder. The graph omits locks
/// that the caller's access rules do not let it read.
///
/// The search is breadth-first and visits each lock and each owner once, so it is linear in the grants and waits.
pub(in crate::service) fn deadlock(locks: &Locks, name: &str, owner: &str, rules: &Rules) -> Option<Vec<String>> {
    let (name, owner): (Arc<str>, Arc<str>) = (name.into(), owner.into());
    let blocks = |grant: &&Grant| matches!(grant.terms.share, Share::Alone | Share::Shared);
    let mut visited = BTreeSet::new();
    // Maps each holder that the search has reached to the owner that waits for that holder.
    let mut reached: BTreeMap<&Arc<str>, &Arc<str>> = BTreeMap::new();
    let mut next = VecDeque::from([&owner]);
    while let Some(waiter) = next.pop_front() {
        let awaited = (*waiter == owner).then_some(&name).into_iter().chain(locks.index.locks_awaited_by(waiter));
        for lock in awaited.filter(|lock| visited.insert(*lock) && may_read_lock(rules, lock)) {
            for Grant { owner: holder, .. } in locks.holders(lock).take_while(blocks) {
                if *holder == owner {
                    let path = iter::successors(Some(waiter), |waiter| reached.get(waiter).copied());
                    let mut cycle: Vec<String> = path.map(ToString::to_string).collect();
                    cycle.reverse();
                    return Some(cycle);
                }
                reached.entry(holder).or_insert_with(|| {
                    next.push_back(holder);
                    waiter
                });
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::Services;
    use crate::service::command::{Action, Command, Lease};
    use crate::service::reply::Position;

    /// Performs these lock acquisitions, and returns the deadlock cycle through `owner`, which waits for the lock
    /// `name`.
    fn cycle(acquisitions: &[(&str, &str, Share)], name: &str, owner: &str) -> Option<String> {
        let mut services = Services::default();
        for (counter, &(name, owner, share)) in (1..).zip(acquisitions) {
            let action = match share {
                Share::Alone => Action::LockTake { name, owner, ttl_ms: 1000, wait_ms: 1000, token: None },
                _ => Action::LockShare { name, owner, wait_ms: 1000, lease: Lease::Time(1000), share },
            };
            let command = Command { request: None, time_ms: 0, author: 1, action };
            services.apply(Position { epoch: 1, counter }, &command.encode(), &mut Vec::new());
        }
        deadlock(&services.state.locks, name, owner, &None).map(|owners| owners.join(" "))
    }

    #[test]
    fn wait_cycles_are_detected() {
        let holders = [("a", "ann"), ("b", "bob"), ("e", "eve"), ("f", "fay")];
        let waiters = [("a", "bob"), ("a", "dan"), ("b", "eve"), ("f", "ann"), ("f", "fay"), ("e", "ann")];
        let all: Vec<_> = holders.into_iter().chain(waiters).map(|(name, owner)| (name, owner, Share::Alone)).collect();
        assert_eq!(cycle(&all, "e", "ann").as_deref(), Some("ann eve bob"));
        assert_eq!(cycle(&all, "a", "bob").as_deref(), Some("bob ann eve"));
        assert_eq!(cycle(&all, "f", "fay").as_deref(), Some("fay"), "it waits for what it holds itself");
        assert_eq!(cycle(&all, "a", "dan"), None, "it waits for the cycle, and no one waits for it");
        let timed_out = &all[..all.len() - 1];
        assert_eq!(cycle(timed_out, "e", "ann").as_deref(), Some("ann eve bob"));
        assert_eq!(cycle(timed_out, "f", "ann"), None);
    }

    #[test]
    fn read_locks_can_deadlock_but_semaphores_are_ignored() {
        let with =
            |share| [("a", "ann", share), ("a", "cid", share), ("b", "bob", Share::Alone), ("b", "cid", Share::Alone)];
        assert_eq!(cycle(&with(Share::Shared), "a", "bob").as_deref(), Some("bob cid"));
        assert_eq!(cycle(&with(Share::Holders(2)), "a", "bob"), None);
    }
}
