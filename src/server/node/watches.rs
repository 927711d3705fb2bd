//! Client calls that wait for a change (long polls).
//!
//! A change wakes only the calls that watch its topic, so thousands of calls can wait while the replicated log is busy.
//!
//! Checks can be expensive, so they are queued, and each driver turn runs them for one time slice.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use std::{mem, ptr};

use synod_base::clock;
use synod_protocol::host::Host;
use synod_protocol::service::reply::Notice;
use synod_protocol::strong::Replica;

use super::input::Watch;
use crate::methods::Topic;

/// A waiting call is rechecked at this interval even if no change was reported, because installing a snapshot changes
/// the state without reporting a change.
const RECHECK_TICKS: u64 = 100;
/// The time that one driver turn may spend on queued checks. The remaining checks run in the next turn, at most one
/// tick later.
const SLICE: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(super) struct Watches {
    next_id: u64,
    waiting: BTreeMap<u64, Waiting>,
    /// Each call's next unconditional check (a periodic recheck or its deadline), as a pair of the tick and the call's
    /// ID.
    due: BTreeSet<(u64, u64)>,
    topics: Topics,
    /// The calls to be checked, in order.
    queue: VecDeque<u64>,
    /// The change count of the leaderless protocols at the last poll.
    changes: u64,
}

struct Waiting {
    topic: Topic,
    /// The call's deadline: the tick of its final check.
    last_tick: u64,
    /// The tick of the call's next recheck, as stored in [`Watches::due`]. `None` until the first check, which also
    /// subscribes the call to its topic.
    due: Option<u64>,
    /// The last log index that is known not to affect this call. `Some` only while the call is queued for a check.
    queued: Option<u64>,
    watch: Watch,
}

/// The IDs of the waiting calls, by topic.
#[derive(Default)]
struct Topics {
    keys: BTreeMap<String, BTreeSet<u64>>,
    locks: BTreeMap<String, BTreeSet<u64>>,
    instances: BTreeMap<String, BTreeSet<u64>>,
    board: BTreeSet<u64>,
    registry: BTreeSet<u64>,
    leader: BTreeSet<u64>,
}

impl Topics {
    fn insert(&mut self, topic: &Topic, id: u64) {
        match topic {
            Topic::Keys(prefixes) => {
                for prefix in prefixes {
                    self.keys.entry(prefix.clone()).or_default().insert(id);
                }
            }
            Topic::Lock(name) => _ = self.locks.entry(name.clone()).or_default().insert(id),
            Topic::Instance(name) => _ = self.instances.entry(name.to_string()).or_default().insert(id),
            Topic::Board => _ = self.board.insert(id),
            Topic::Registry => _ = self.registry.insert(id),
            Topic::Leader => _ = self.leader.insert(id),
        }
    }

    fn remove(&mut self, topic: &Topic, id: u64) {
        let remove_from = |map: &mut BTreeMap<String, BTreeSet<u64>>, name: &str| {
            if let Some(ids) = map.get_mut(name) {
                ids.remove(&id);
                if ids.is_empty() {
                    map.remove(name);
                }
            }
        };
        match topic {
            Topic::Keys(prefixes) => prefixes.iter().for_each(|prefix| remove_from(&mut self.keys, prefix)),
            Topic::Lock(name) => remove_from(&mut self.locks, name),
            Topic::Instance(name) => remove_from(&mut self.instances, name.as_str()),
            Topic::Board => _ = self.board.remove(&id),
            Topic::Registry => _ = self.registry.remove(&id),
            Topic::Leader => _ = self.leader.remove(&id),
        }
    }

    /// The IDs of the calls that these changes affect.
    fn affected(&self, notices: impl Iterator<Item = Notice>) -> BTreeSet<u64> {
        let (mut ids, mut added) = (BTreeSet::new(), BTreeSet::new());
        // Add each topic's calls only once, however often the topic has changed.
        let mut add = |topic: &BTreeSet<u64>| {
            if !topic.is_empty() && added.insert(ptr::from_ref(topic)) {
                ids.extend(topic);
            }
        };
        for notice in notices {
            match notice {
                Notice::Kv { .. } if self.keys.is_empty() => {}
                Notice::Kv { key } => {
                    let ends = key.char_indices().map(|(end, _)| end).chain([key.len()]);
                    ends.filter_map(|end| self.keys.get(&key[..end])).for_each(&mut add);
                }
                Notice::Lock { name, .. } | Notice::Holders { name } => {
                    self.locks.get(&*name).into_iter().for_each(&mut add)
                }
                Notice::Board => add(&self.board),
            }
        }
        ids
    }
}

impl Watches {
    pub(super) fn add(&mut self, topic: Topic, last_tick: u64, watch: Watch) {
        let id = self.next_id;
        self.next_id += 1;
        self.waiting.insert(id, Waiting { topic, last_tick, due: None, queued: Some(0), watch });
        self.queue.push_back(id);
    }

    /// The tick at which the next check is due.
    pub(super) fn next_due(&self) -> u64 {
        if self.queue.is_empty() { self.due.first().map_or(u64::MAX, |(tick, _)| *tick) } else { 0 }
    }

    /// Queues the checks of the calls that wait for an instance.
    pub(super) fn on_decided(&mut self, instance: &str) {
        for id in self.topics.instances.get(instance).into_iter().flatten() {
            if self.waiting.get_mut(id).is_some_and(|waiting| waiting.queued.replace(0).is_none()) {
                self.queue.push_back(*id);
            }
        }
    }

    /// Checks the calls that are new or affected by a change. At a tick, also checks the calls whose periodic recheck
    /// is due.
    pub(super) fn poll(&mut self, host: &mut Host, now_ticks: u64, ticked: bool) {
        let changes = host.changes();
        let merged = mem::replace(&mut self.changes, changes) != changes;
        let quiet = host.strong().map_or(0, Replica::reported_through);
        let mut ids = host.strong_mut().map(|strong| self.topics.affected(strong.take_changes())).unwrap_or_default();
        if merged {
            ids.extend(&self.topics.registry);
        }
        // Calls that wait for a leader are few and brief, so every turn checks them.
        ids.extend(&self.topics.leader);
        // A call that is only due for a recheck is unaffected by all changes reported so far, so its check can start
        // after this log index.
        let reported = host.strong().map_or(0, Replica::reported_through);
        let due = self.due.range(..=(now_ticks, u64::MAX)).take_while(|_| ticked).map(|(_, id)| (*id, reported));
        for (id, quiet) in ids.into_iter().map(|id| (id, quiet)).chain(due) {
            if let Some(waiting) = self.waiting.get_mut(&id).filter(|waiting| waiting.queued.is_none()) {
                waiting.queued = Some(quiet);
                self.queue.push_back(id);
            }
        }
        self.check_queued(host, now_ticks);
    }

    fn check_queued(&mut self, host: &mut Host, now_ticks: u64) {
        let mut started = None;
        while let Some(id) = self.queue.pop_front() {
            let started = *started.get_or_insert_with(clock::now);
            let quiet = self.waiting.get_mut(&id).and_then(|waiting| waiting.queued.take()).unwrap_or(0);
            host.strong_mut().into_iter().for_each(|strong| strong.set_quiet_through(quiet));
            self.check(id, host, now_ticks);
            if clock::since(started) >= SLICE {
                return;
            }
        }
    }

    fn check(&mut self, id: u64, host: &Host, now_ticks: u64) {
        let Some(waiting) = self.waiting.get_mut(&id) else { return };
        let is_new = waiting.due.is_none();
        if let Some(due) = waiting.due {
            self.due.remove(&(due, id));
        }
        let is_last = waiting.last_tick <= now_ticks;
        if (waiting.watch)(host, is_last) {
            if !is_new {
                self.topics.remove(&waiting.topic, id);
            }
            self.waiting.remove(&id);
            return;
        }
        if is_new {
            self.topics.insert(&waiting.topic, id);
        }
        let due = waiting.last_tick.min(now_ticks.saturating_add(RECHECK_TICKS));
        waiting.due = Some(due);
        self.due.insert((due, id));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use synod_protocol::service::reply::LockStatus;

    use super::*;

    #[test]
    fn change_affects_only_watches_of_its_topic() {
        let keys = |prefix: &str| Topic::Keys(vec![prefix.to_owned()]);
        let lock = |name: &str| Topic::Lock(name.to_owned());
        let waiting =
            [keys(""), keys("a"), keys("ä/b"), keys("ä/bc"), Topic::Board, lock("a"), lock("b"), Topic::Registry];
        let mut topics = Topics::default();
        for (id, topic) in (0..).zip(&waiting) {
            topics.insert(topic, id);
        }
        let affected = |topics: &Topics, notice: Notice| Vec::from_iter(topics.affected([notice].into_iter()));
        let key = |key: &str| Notice::Kv { key: Arc::from(key) };
        assert_eq!(affected(&topics, key("ä/b")), [0, 2]);
        assert_eq!(affected(&topics, key("ä/bcd")), [0, 2, 3]);
        assert_eq!(affected(&topics, key("b")), [0]);
        assert_eq!(affected(&topics, Notice::Board), [4]);
        let ended = Notice::Lock { name: Arc::from("a"), owner: Arc::from("b"), standing: LockStatus::Without };
        assert_eq!(affected(&topics, ended.clone()), [5]);
        for (id, topic) in (0..).zip(&waiting) {
            topics.remove(topic, id);
        }
        assert!(affected(&topics, ended).is_empty());
        assert!(topics.keys.is_empty() && topics.locks.is_empty() && topics.registry.is_empty());
    }
}
