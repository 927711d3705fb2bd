//! Applies the chosen entries to services that never crash and neither write nor restore a snapshot, and checks the
//! invariants after each entry. Times are in microseconds of true time.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_protocol::log::entries::{Command as LogCommand, Entry};
use synod_protocol::log::state::{DurableState, Snapshot};
use synod_protocol::quorum::Members;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::service::locks::LockInfo;
use synod_protocol::service::reply::{Position, Refusal, Reply};
use synod_protocol::strong::Replica;
use synod_protocol::types::NodeId;

use super::bound::Bound;
use super::calls::{Calls, ChangeKind};
use super::expiry::{Expiry, Leases};
use super::grants::Grants;
use super::rule;
use super::shadows::Shadows;
use crate::check::{Verdict, ensure};

/// A millisecond.
pub(crate) const MS: u64 = 1000;

/// The replay of one generation's log.
#[derive(Debug, Clone)]
pub(crate) struct Replay {
    services: Services,
    /// The log index of `slots[0]`, which is the state before the first observed entry.
    base: u64,
    slots: Vec<Slot>,
    bytes: usize,
    pub(crate) members: Members,
    /// The members at `base`, and the later membership entries, by log index.
    memberships: BTreeMap<u64, Members>,
    pub(crate) expiry: Expiry,
    locks: Vec<LockInfo>,
    /// For each session: the time until which it must stay alive, and the time at which it expired, if it has.
    sessions: BTreeMap<u64, (u64, Option<u64>)>,
    /// The last request of each client, and the first answer to it.
    requests: BTreeMap<String, (u64, Reply)>,
    /// The responses to commands without a request id.
    replies: BTreeMap<u64, Reply>,
    pub(super) grants: Grants,
    bound: Bound,
    shadows: Shadows,
    /// The entries that added or removed a learner: the node, and whether it was added.
    learned: BTreeMap<u64, (NodeId, bool)>,
    pub(super) fenced: u64,
    pub(crate) awaited_grants: u64,
    pub(crate) expired_sessions: u64,
}

#[derive(Debug, Clone)]
struct Slot {
    hash: u64,
    state: Services,
    /// The time at which the slot was first committed.
    time: u64,
}

impl Replay {
    /// Begins at the snapshot of this log, or at its start.
    pub(crate) fn new(log: &DurableState, initial: &Members) -> Self {
        let (base, hash, state) =
            log.snapshot.as_ref().map(|at| (at.slot, at.hash, at.state.clone())).unwrap_or_default();
        let members = log.members_at(base).map_or(initial, |members| members.members());
        Self {
            base,
            bytes: state.snapshot().len(),
            members: members.clone(),
            memberships: [(base, members.clone())].into(),
            requests: BTreeMap::new(),
            replies: BTreeMap::new(),
            grants: Grants::of(&state),
            bound: Bound::of(&state),
            shadows: Shadows::default(),
            learned: BTreeMap::new(),
            fenced: 0,
            awaited_grants: 0,
            expired_sessions: 0,
            services: state.clone(),
            expiry: Expiry::default(),
            locks: state.locks_list(),
            sessions: BTreeMap::new(),
            slots: vec![Slot { hash, state, time: 0 }],
        }
    }

    pub(crate) const fn committed(&self) -> u64 {
        self.base + self.slots.len() as u64 - 1
    }

    /// The commit index just before this time.
    pub(crate) fn committed_before(&self, time: u64) -> u64 {
        self.base + self.slots.partition_point(|slot| slot.time < time).saturating_sub(1) as u64
    }

    /// Estimates the size of a state transfer: the number of rows and entries, and the number of bytes.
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

    /// Whether a node is a member, and whether it is a learner, at each log index from `slot` on.
    pub(crate) fn roles_from(&self, node: NodeId, slot: u64) -> impl Iterator<Item = (bool, bool)> {
        (slot.max(self.base)..).zip(self.states_from(slot)).map(move |(slot, state)| {
            let is_member = self.memberships.range(..=slot).next_back().is_some_and(|(_, it)| it.contains(node));
            (is_member, state.learners().addresses().contains_key(&node))
        })
    }

    /// The states from a log index on.
    pub(crate) fn states_from(&self, slot: u64) -> impl DoubleEndedIterator<Item = &Services> {
        self.slots.iter().skip(slot.saturating_sub(self.base) as usize).map(|slot| &slot.state)
    }

    /// Whether a log has the committed entries up to this index.
    pub(crate) fn is_in(&self, log: &DurableState, slot: u64) -> bool {
        let slot = slot.max(log.entries.base());
        slot == 0 || slot < self.base || log.entries.hash_at(slot) == self.hash_at(slot)
    }

    /// The last applied request of a client.
    pub(super) fn last_request(&self, client: &str) -> Option<&(u64, Reply)> {
        self.requests.get(client)
    }

    /// The answer to the entry in a slot, if it had no request id.
    pub(super) fn reply_at(&self, slot: u64) -> Option<&Reply> {
        self.replies.get(&slot)
    }

    /// The present learners; some may be members.
    pub(super) fn learners(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.services.learners().addresses().keys().copied()
    }

    /// Applies the next entry.
    pub(crate) fn apply(&mut self, entry: &Entry, now: u64, calls: &mut Calls) -> Verdict {
        let slot = self.committed() + 1;
        let at = Position { epoch: entry.epoch.round, counter: slot };
        let bytes: &[u8] = match &entry.command {
            LogCommand::Noop | LogCommand::Identify(_) | LogCommand::Members(_) => &[],
            LogCommand::Service(bytes) => bytes,
        };
        let reply = self.services.apply(at, bytes, &mut Vec::new());
        self.slots.push(Slot { hash: entry.hash, state: self.services.clone(), time: now });
        self.bytes += entry.command.weight();
        if let LogCommand::Members(membership) = &entry.command {
            return self.change_members(slot, membership.members(), calls);
        }
        let Ok(command) = Command::decode(bytes) else { return Ok(()) };
        self.grants.applied(&command, slot, &reply, &self.services)?;
        self.bound.applied(&command, slot, &reply, &self.services)?;
        let applied = |request: RequestKey<'_>| {
            self.requests.get(request.client).is_some_and(|(last, _)| *last >= request.sequence)
        };
        let is_retry = command.request.is_some_and(applied);
        self.shadows.applied(bytes, is_retry, &reply, &self.services)?;
        if !is_retry {
            self.check_fence(&command.action, &reply)?;
        }
        match command.request {
            Some(request) => self.check_retry(request, reply)?,
            None => _ = self.replies.insert(slot, reply),
        }
        let sent = calls.commit(bytes, slot)?.unwrap_or(0);
        self.expiry.chosen(bytes, slot, &Leases::of(&self.services), sent / MS, now / MS)?;
        self.check_order_of_grants(bytes)?;
        match command.action {
            Action::Learner { node, address } => self.change_learners(slot, node, address.is_some(), calls),
            Action::SessionExpire { id } => {
                self.expired_sessions += 1;
                self.sessions.entry(id).or_default().1.get_or_insert(now);
                self.check_session_lasts(id, 0)
            }
            _ => Ok(()),
        }
    }

    fn change_members(&mut self, slot: u64, after: &Members, calls: &Calls) -> Verdict {
        let before = std::mem::replace(&mut self.members, after.clone());
        self.memberships.insert(slot, after.clone());
        let added = after.iter().filter(|node| !before.contains(*node)).map(|node| (node, ChangeKind::Add));
        let removed = before.iter().filter(|node| !after.contains(*node)).map(|node| (node, ChangeKind::Remove));
        let mut changes = added.chain(removed);
        let is_requested = changes.next().is_none_or(|(node, kind)| calls.is_requested(node, kind));
        ensure(is_requested && changes.next().is_none(), rule::ONE_STEP, || {
            format!("the membership changes from {before:?} to {after:?}")
        })
    }

    fn change_learners(&mut self, slot: u64, node: NodeId, learns: bool, calls: &Calls) -> Verdict {
        self.learned.insert(slot, (node, learns));
        // A node that becomes a member is no longer a learner.
        let causes: &[_] = if learns { &[ChangeKind::Learn] } else { &[ChangeKind::Add, ChangeKind::Remove] };
        ensure(causes.iter().any(|kind| calls.is_requested(node, *kind)), rule::ONE_STEP, || {
            format!("no administrator requested that {node} be a learner: {learns}")
        })
    }

    /// Checks that the entry at `slot` really makes the membership change that a response acknowledged.
    pub(crate) fn check_change(&self, node: NodeId, kind: ChangeKind, slot: u64) -> Verdict {
        let (members, learned) = (self.memberships.get(&slot), self.learned.get(&slot));
        let is_member = members.map(|members| members.contains(node));
        let is_made = match kind {
            ChangeKind::Add => is_member == Some(true),
            ChangeKind::Learn => learned == Some(&(node, true)),
            ChangeKind::Remove => is_member == Some(false) || learned == Some(&(node, false)),
        };
        ensure(is_made, rule::ANSWER, || {
            format!("{kind:?} of {node} is reported at index {slot}, but the log has {members:?}, {learned:?}")
        })
    }

    /// Checks that a session did not expire before `until`, the time promised to its client.
    pub(crate) fn check_session_lasts(&mut self, id: u64, until: u64) -> Verdict {
        let (promised, expired) = self.sessions.entry(id).or_default();
        *promised = until.max(*promised);
        ensure(expired.is_none_or(|expired| expired / MS >= *promised / MS), rule::TIMELY, || {
            format!("session {id} expired at {expired:?} µs, but was promised until {promised} µs")
        })
    }

    fn check_order_of_grants(&mut self, command: &[u8]) -> Verdict {
        let before = std::mem::replace(&mut self.locks, self.services.locks_list());
        for grant in self.locks.iter().filter(|lock| lock.token > 0 && before.iter().all(|old| old.token != lock.token))
        {
            let waiters = |locks: &[LockInfo]| {
                let queues = locks.iter().filter(|lock| lock.name == grant.name).map(|lock| lock.queue.clone());
                queues.max_by_key(Vec::len).unwrap_or_default()
            };
            let (waited, waits) = (waiters(&before), waiters(&self.locks));
            self.awaited_grants += u64::from(waited.contains(&grant.owner));
            // Count an owner's places in the queue, because it may wait twice. Skip owners named in this command, which
            // may have rejoined the queue.
            let still_waits = |owner: &&Arc<str>| {
                let count = |queue: &[_]| queue.iter().filter(|other| other == owner).count();
                count(&waits) >= count(&waited) && !command.windows(owner.len()).any(|bytes| bytes == owner.as_bytes())
            };
            let overtaken = waited.iter().take_while(|owner| **owner != grant.owner).find(still_waits);
            ensure(overtaken.is_none(), rule::FIFO, || format!("{grant:?} overtakes {overtaken:?}"))?;
        }
        Ok(())
    }

    /// Checks exactly-once semantics: a retried request must change nothing, and get the same response.
    fn check_retry(&mut self, RequestKey { client, sequence }: RequestKey<'_>, reply: Reply) -> Verdict {
        match self.requests.get(client) {
            // A retried lock request may get a different response, because the wait for the lock may have ended
            // meanwhile.
            Some((last, first)) if *last == sequence => {
                let waited = matches!((first, &reply), (Reply::Lock { .. }, Reply::Lock { .. }));
                ensure(waited || *first == reply, rule::ONCE, || {
                    format!("{client}/{sequence} returned {first:?} and then {reply:?}")
                })
            }
            Some((last, _)) if *last > sequence => {
                let refused = matches!(reply, Reply::Refused(Refusal::Superseded { .. }));
                ensure(refused, rule::ONCE, || {
                    format!("{client}/{sequence} arrives after {last}, but returns {reply:?}")
                })
            }
            _ => {
                self.requests.insert(client.to_owned(), (sequence, reply));
                Ok(())
            }
        }
    }

    /// Checks that a write with a fencing token is rejected if and only if its grant has ended.
    fn check_fence(&mut self, action: &Action<'_>, reply: &Reply) -> Verdict {
        let (Action::KvPut { fence: Some(fence), .. }
        | Action::KvDelete { fence: Some(fence), .. }
        | Action::KvCas { fence: Some(fence), .. }) = action
        else {
            return Ok(());
        };
        let holds = self.grants.holds(*fence);
        let refused = matches!(reply, Reply::Refused(Refusal::TokenOld { .. }));
        self.fenced += u64::from(refused);
        ensure(holds != refused, rule::FENCED, || format!("{fence:?} returns {reply:?}, with {:?}", self.grants))
    }

    /// Restores an early backup, and compares it with the present state.
    pub(crate) fn restore(&self) -> Verdict {
        self.shadows.restore(&self.services)
    }

    pub(crate) fn check_snapshot(&self, node: NodeId, snapshot: &Snapshot) -> Verdict {
        self.compare(node, snapshot.slot, &snapshot.state, rule::SNAPSHOT)
    }

    pub(crate) fn check_state(&self, node: NodeId, strong: &Replica) -> Verdict {
        self.compare(node, strong.applied(), strong.services(), rule::STATE)
    }

    fn compare(&self, node: NodeId, slot: u64, state: &Services, rule: &str) -> Verdict {
        let (found, expected) = (state.state_hash(), self.state_at(slot).map(Services::state_hash));
        ensure(slot < self.base || Some(found) == expected, rule, || {
            format!("{node} has state hash {found:016x} at index {slot}, expected {expected:016x?}")
        })
    }
}
