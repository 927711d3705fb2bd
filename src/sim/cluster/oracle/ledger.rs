//! The one true log: every entry that any node has committed, with the state after it.

use std::collections::BTreeMap;

use synod_protocol::log::entries::{Command as EntryCommand, Entry};
use synod_protocol::log::state::DurableState;
use synod_protocol::quorum::Members;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command};
use synod_protocol::service::locks::LockInfo;

use super::calls::Calls;
use super::rule;
use crate::check::log::expiry::Expiry;
use crate::check::log::replay::Replay;
use crate::check::{Verdict, ensure};
use crate::cluster::coverage::{Coverage, Sometimes};
use crate::cluster::swarm::MS;

pub(crate) struct Ledger {
    /// The log index of `slots[0]`, which is the state before the first observed entry.
    base: u64,
    slots: Vec<Slot>,
    bytes: usize,
    pub(super) members: Members,
    replay: Replay,
    pub(super) expiry: Expiry,
    locks: Vec<LockInfo>,
    /// The true time until which each session's client counts on it, and at which it has expired.
    sessions: BTreeMap<u64, (u64, Option<u64>)>,
}

struct Slot {
    hash: u64,
    state: Services,
    /// When it was first committed.
    time: u64,
}

impl Ledger {
    /// Begins at the snapshot of this log, or at its start.
    pub(super) fn new(log: &DurableState, initial: &Members) -> Self {
        let (base, hash, state) =
            log.snapshot.as_ref().map(|at| (at.slot, at.hash, at.state.clone())).unwrap_or_default();
        Self {
            base,
            bytes: state.snapshot().len(),
            members: log.members_at(base).map_or(initial, |members| members.members()).clone(),
            replay: Replay::resume(state.clone()),
            expiry: Expiry::default(),
            locks: state.locks_list(),
            sessions: BTreeMap::new(),
            slots: vec![Slot { hash, state, time: 0 }],
        }
    }

    pub(super) const fn committed(&self) -> u64 {
        self.base + self.slots.len() as u64 - 1
    }

    /// The commit index just before this time.
    pub(crate) fn committed_before(&self, time: u64) -> u64 {
        self.base + self.slots.partition_point(|slot| slot.time < time).saturating_sub(1) as u64
    }

    /// About how many rows and entries a state transfer has, and how many bytes.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.slots.len() + if self.base > 0 { self.bytes / 100 } else { 0 }, self.bytes)
    }

    fn slot(&self, slot: u64) -> Option<&Slot> {
        self.slots.get(usize::try_from(slot.checked_sub(self.base)?).ok()?)
    }

    pub(crate) fn hash_at(&self, slot: u64) -> Option<u64> {
        self.slot(slot).map(|slot| slot.hash)
    }

    pub(crate) fn state_at(&self, slot: u64) -> Option<&Services> {
        self.slot(slot).map(|slot| &slot.state)
    }

    /// The states from a log index on.
    pub(crate) fn states_from(&self, slot: u64) -> impl DoubleEndedIterator<Item = &Services> {
        self.slots.iter().skip(slot.saturating_sub(self.base) as usize).map(|slot| &slot.state)
    }

    /// Whether a log has the committed entries up to this index.
    pub(super) fn is_in(&self, log: &DurableState, slot: u64) -> bool {
        let slot = slot.max(log.entries.base());
        slot == 0 || slot < self.base || log.entries.hash_at(slot) == self.hash_at(slot)
    }

    pub(super) fn commit(&mut self, entry: &Entry, now: u64, calls: &mut Calls, coverage: &mut Coverage) -> Verdict {
        let slot = self.committed() + 1;
        self.replay.apply(slot, entry)?;
        self.slots.push(Slot { hash: entry.hash, state: self.replay.services().clone(), time: now });
        self.bytes += entry.command.weight();
        coverage.count(Sometimes::Committed.name());
        if let EntryCommand::Members(membership) = &entry.command {
            self.members = membership.members().clone();
        }
        for (_, command, leases) in self.replay.take_news() {
            let sent = calls.commit(&command, slot)?;
            self.expiry.chosen(&command, slot, &leases, sent.unwrap_or(0) / MS, now / MS)?;
            self.check_order_of_grants(&command, coverage)?;
            if let Ok(Command { action: Action::SessionExpire { id }, .. }) = Command::decode(&command) {
                coverage.count(Sometimes::SessionExpired.name());
                self.sessions.entry(id).or_default().1.get_or_insert(now);
                self.promise_session(id, 0)?;
            }
        }
        Ok(())
    }

    /// A client was told that its session lasts until this time.
    pub(crate) fn promise_session(&mut self, id: u64, until: u64) -> Verdict {
        let (promised, expired) = self.sessions.entry(id).or_default();
        *promised = until.max(*promised);
        ensure(expired.is_none_or(|expired| expired / MS >= *promised / MS), rule::TIMELY, || {
            format!("session {id} expired at {expired:?} µs, but was promised until {promised} µs")
        })
    }

    fn check_order_of_grants(&mut self, command: &[u8], coverage: &mut Coverage) -> Verdict {
        let before = std::mem::replace(&mut self.locks, self.replay.services().locks_list());
        for grant in self.locks.iter().filter(|lock| lock.token > 0 && before.iter().all(|old| old.token != lock.token))
        {
            let waiters = |locks: &[LockInfo]| {
                let queues = locks.iter().filter(|lock| lock.name == grant.name).map(|lock| lock.queue.clone());
                queues.max_by_key(Vec::len).unwrap_or_default()
            };
            let (waited, waits) = (waiters(&before), waiters(&self.locks));
            if waited.contains(&grant.owner) {
                coverage.count(Sometimes::LockAwaited.name());
            }
            // An owner may wait twice, and the entry's own client may have joined the queue again.
            let still_waits = |owner: &&std::sync::Arc<str>| {
                let count = |queue: &[_]| queue.iter().filter(|other| other == owner).count();
                count(&waits) >= count(&waited) && !command.windows(owner.len()).any(|bytes| bytes == owner.as_bytes())
            };
            let overtaken = waited.iter().take_while(|owner| **owner != grant.owner).find(still_waits);
            ensure(overtaken.is_none(), rule::FIFO, || format!("{grant:?} overtakes {overtaken:?}"))?;
        }
        Ok(())
    }
}
