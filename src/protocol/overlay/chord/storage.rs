//! The storage layer on top of the ring: key operations and replication.
//!
//! An operation (a client request or a key handoff) looks up the owners and writes to them; a client request first
//! reads their versions. In the background, the owners compare their copies and exchange newer versions.

use std::collections::{BTreeMap, BTreeSet};

use super::lookup::Purpose;
use super::{COMPARE_ROUNDS, Chord, Digest, Message, PERIOD_TICKS, Phase, TIMEOUT_TICKS};
use crate::Out;
use crate::overlay::ring::{Point, Position};
use crate::overlay::{Answer, Call, Failure, Item, Key, Namespace, Record, Stamp, Version, done};
use crate::types::{NodeId, RequestId};

/// The delay before an operation that did not reach the owners is retried.
const RETRY_TICKS: u64 = 20;
/// The deadline for one attempt to hand off a key.
const HAND_OVER_TICKS: u64 = 500;

/// How long a node keeps the replicas of a key range after the last message from the range's owner.
pub(super) const LEASE_TICKS: u64 = 3 * COMPARE_ROUNDS * PERIOD_TICKS;

/// The maximum number of keys per `Holding` message. The remaining keys are compared after the listed ones are in sync.
const MAX_COMPARED: usize = 512;

/// The maximum number of copies per message.
const MAX_ITEMS: usize = 64;

/// The maximum total size of the values in one message. A single larger value is still sent, alone.
const MAX_BATCH_BYTES: usize = 256 << 10;

/// A large range of keys is compared with a replica in several parts. This limits the further parts that a node
/// requests per stabilisation round.
pub(super) const FOLLOW_UPS: usize = 64;

/// The maximum number of arcs that this node tracks as a replica.
const MAX_LEASES: usize = 4096;

/// The maximum number of concurrent key handoffs.
const MAX_HANDOFFS: usize = 32;

/// An operation on a key.
#[derive(Debug, Clone)]
pub(super) struct Operation {
    task: Task,
    began: u64,
    deadline: u64,
    state: State,
    route: Vec<NodeId>,
    messages: usize,
    /// Whether a new version was sent.
    written: bool,
    /// The error that the client gets if the operation reaches its deadline.
    last_error: &'static str,
}

#[derive(Debug, Clone)]
enum Task {
    Client { request: RequestId, call: Call },
    HandOver { item: Item },
}

#[derive(Debug, Clone)]
enum State {
    /// Waits until this tick to try again.
    Pausing(u64),
    /// Looks up the owners.
    Looking,
    /// Reads the owners' versions.
    Asking { owners: Vec<NodeId>, held: BTreeMap<NodeId, Option<Version>>, room: bool, sure: bool, until: u64 },
    /// Sends a version to the owners.
    Writing { owners: BTreeSet<NodeId>, copies: usize, until: u64 },
}

/// A lease on a range of keys: until it expires, this node holds replicas of these keys for their owner.
#[derive(Debug, Clone)]
pub(super) struct Lease {
    behind: Position,
    until: u64,
}

impl Operation {
    fn key(&self) -> &Key {
        match &self.task {
            Task::Client { call, .. } => call.key(),
            Task::HandOver { item } => &item.key,
        }
    }

    /// The key, if the operation is a handoff.
    pub(super) fn handoff_key(&self) -> Option<&Key> {
        match &self.task {
            Task::HandOver { item } => Some(&item.key),
            Task::Client { .. } => None,
        }
    }

    /// Whether this is a client's call that has used half of its time.
    pub(super) const fn is_urgent(&self, now: u64) -> bool {
        matches!(self.task, Task::Client { .. }) && now >= self.began.midpoint(self.deadline)
    }

    /// Waits one tick longer, if the operation waits for one of these peers. The deadline of a key's handoff moves too,
    /// but the deadline of a client's call does not.
    pub(super) fn postpone_timeout(&mut self, peers: &[NodeId]) {
        if peers.iter().any(|peer| self.waits_for(*peer))
            && let State::Asking { until, .. } | State::Writing { until, .. } = &mut self.state
        {
            *until += 1;
            self.deadline += u64::from(matches!(self.task, Task::HandOver { .. }));
        }
    }

    fn waits_for(&self, node: NodeId) -> bool {
        match &self.state {
            State::Asking { owners, held, .. } => owners.contains(&node) && !held.contains_key(&node),
            State::Writing { owners, .. } => owners.contains(&node),
            State::Pausing(_) | State::Looking => false,
        }
    }
}

impl Chord {
    /// Handles a client's call.
    pub fn call(&mut self, request: RequestId, call: Call, deadline_ticks: u64, out: &mut Out) {
        self.add_operation(Task::Client { request, call }, deadline_ticks, out);
        self.deliver_local(out);
    }

    fn add_operation(&mut self, task: Task, deadline_ticks: u64, out: &mut Out) {
        let id = self.new_id();
        let operation = Operation {
            task,
            began: self.now,
            deadline: self.now.saturating_add(deadline_ticks),
            state: State::Looking,
            route: Vec::new(),
            messages: 0,
            written: false,
            last_error: "no node in the ring responded",
        };
        let target = operation.key().position();
        self.operations.insert(id, operation);
        self.schedule_wakeup(self.now);
        self.start_attempt(id, target, out);
    }

    fn start_attempt(&mut self, id: u64, target: Position, out: &mut Out) {
        if matches!(self.phase, Phase::Joining { .. }) {
            // Waits until this node has joined the ring, which happens soon. A lookup now might reach only nodes that
            // are joining too.
            return self.pause_operation(id);
        }
        self.look_up(target, Purpose::Operation(id), out);
    }

    /// The waiting clients.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = RequestId> + '_ {
        let leaving = match &self.phase {
            Phase::Leaving { waiting, .. } => waiting.as_slice(),
            _ => &[],
        };
        let calls = self.operations.values().filter_map(|operation| match operation.task {
            Task::Client { request, .. } => Some(request),
            Task::HandOver { .. } => None,
        });
        calls.chain(leaving.iter().copied()).chain(self.pending_joins.iter().map(|(request, _)| *request))
    }

    pub(super) fn pause_operation(&mut self, id: u64) {
        if let Some(operation) = self.operations.get_mut(&id) {
            operation.state = State::Pausing(self.now + RETRY_TICKS);
        }
    }

    /// Continues an operation after its lookup has found the owners.
    pub(super) fn on_owners_found(&mut self, id: u64, owners: Vec<Point>, mut route: Vec<NodeId>, out: &mut Out) {
        let owners = self.replica_set(owners);
        let Some(operation) = self.operations.get_mut(&id) else { return };
        let Some(&owner) = owners.first() else { return self.pause_operation(id) };
        operation.messages += 2 * (route.len() - 1) + 2 * owners.len();
        // If the lookup already passed through the owner, the reported route ends at that first visit.
        route.truncate(route.iter().position(|&node| node == owner).unwrap_or(route.len()));
        route.push(owner);
        operation.route = route;
        let until = self.now + TIMEOUT_TICKS;
        match &operation.task {
            Task::Client { call, .. } => {
                for &owner in &owners {
                    out.send(owner, Message::Fetch { id, key: call.key().clone() });
                }
                operation.state = State::Asking { owners, held: BTreeMap::new(), room: true, sure: true, until };
            }
            Task::HandOver { item } => {
                let item = item.clone();
                if owners.contains(&self.me) {
                    self.operations.remove(&id);
                    return;
                }
                self.write_to_owners(id, owners, item, out);
            }
        }
    }

    fn write_to_owners(&mut self, id: u64, owners: Vec<NodeId>, item: Item, out: &mut Out) {
        let Some(operation) = self.operations.get_mut(&id) else { return };
        operation.written = true;
        operation.messages += 2 * owners.len();
        for &owner in &owners {
            out.send(owner, Message::Copies { id: Some(id), items: vec![item.clone()] });
        }
        let (copies, until) = (owners.len(), self.now + TIMEOUT_TICKS);
        operation.state = State::Writing { owners: owners.into_iter().collect(), copies, until };
    }

    pub(super) fn on_fetch(&self, from: NodeId, id: u64, key: &Key, out: &mut Out) {
        if self.phase == Phase::Left {
            return self.send_not_in_ring(from, Some(id), out);
        }
        let version = self.items.version(key).cloned();
        let room = version.is_some() || self.items.len() < crate::overlay::items::MAX_KEYS;
        let unsure = self.recovering && version.is_none();
        out.send(from, Message::Held { id, version, room, unsure });
    }

    /// Handles an owner's response to `Fetch`: its version of the key, whether it has capacity, and whether it may have
    /// lost the key.
    pub(super) fn on_held(
        &mut self,
        from: NodeId,
        id: u64,
        version: Option<Version>,
        (has_room, is_sure): (bool, bool),
        out: &mut Out,
    ) {
        let now = self.now;
        let Some(operation) = self.operations.get_mut(&id).filter(|operation| operation.waits_for(from)) else {
            return;
        };
        let State::Asking { owners, held, room, sure, .. } = &mut operation.state else { return };
        let version = version.filter(|version| version.stamp.counter <= Stamp::MAX_COUNTER);
        held.insert(from, version);
        (*room, *sure) = (*room && has_room, *sure && is_sure);
        if !all_have_responded(held, owners) {
            return;
        }
        let newest = held.values().flatten().max_by_key(|version| version.stamp).cloned();
        let stamp = |version: &Option<Version>| version.as_ref().map(|version| version.stamp);
        let stale: Vec<NodeId> = held.keys().copied().filter(|node| stamp(&held[node]) < stamp(&newest)).collect();
        let (owners, room) = (owners.clone(), *room);
        if newest.is_none() && !*sure {
            operation.last_error = "an owner of the key is recovering and may have lost it";
            operation.state = State::Pausing(now + RETRY_TICKS);
            return;
        }
        if newest.is_some() || !self.reads_more(id, &owners, out) {
            self.on_versions_read(id, &owners, newest, &stale, room, out);
        }
    }

    /// The owners that were read lack the key. If the ring is still forming, reads further nodes or waits for them, and
    /// returns `true`.
    fn reads_more(&mut self, id: u64, read: &[NodeId], out: &mut Out) -> bool {
        let Some(Operation { task: Task::Client { call, .. }, .. }) = self.operations.get(&id) else { return false };
        let (key, at) = (call.key().clone(), call.key().position());
        let omitted = self.omitted_owners(at, read);
        let waits = !matches!(call, Call::Set { .. }) && self.awaits_owners(at, read);
        let Some(operation) = self.operations.get_mut(&id).filter(|_| waits || !omitted.is_empty()) else {
            return false;
        };
        operation.last_error = "the owners of the key are down, or have not joined the ring yet";
        match &mut operation.state {
            State::Asking { owners, until, .. } if !omitted.is_empty() => {
                omitted.iter().for_each(|&owner| out.send(owner, Message::Fetch { id, key: key.clone() }));
                operation.messages += 2 * omitted.len();
                owners.extend(omitted);
                *until = self.now + TIMEOUT_TICKS;
            }
            state => *state = State::Pausing(self.now + RETRY_TICKS),
        }
        true
    }

    /// Continues an operation after all owners have reported their versions.
    fn on_versions_read(
        &mut self,
        id: u64,
        owners: &[NodeId],
        newest: Option<Version>,
        stale: &[NodeId],
        has_capacity: bool,
        out: &mut Out,
    ) {
        let Some(operation) = self.operations.get(&id) else { return };
        let Task::Client { call, .. } = &operation.task else { return };
        if self.recovering && !matches!(call, Call::Get { .. }) {
            // A recovering node issues no stamps, because it may have used the next sequence number before.
            return self.pause_operation(id);
        }
        let value = match call {
            Call::Get { key } => {
                read_repair(key, newest.as_ref(), stale, out);
                let copies = owners.len() - stale.len();
                let found = newest.and_then(|version| version.value);
                let copies = if found.is_some() { copies } else { 0 };
                return self.finish(id, Ok((found, copies)), out);
            }
            Call::Set { value, .. } => Some(value.clone()),
            Call::Remove { .. } => None,
        };
        let is_there = newest.as_ref().is_some_and(|version| version.value.is_some());
        if value.is_none() && !is_there && !operation.written {
            return self.finish(id, Err(Failure::NotFound), out);
        }
        if value.is_some() && !has_capacity {
            return self.finish(id, Err(Failure::Full), out);
        }
        let key = call.key().clone();
        let Some(counter) = self.numbers.next(newest.map_or(0, |version| version.stamp.counter), out) else {
            return self.finish(id, Err(Failure::Full), out);
        };
        let item = Item { key, version: Version { stamp: Stamp { counter, node: self.me }, value } };
        self.write_to_owners(id, owners.to_vec(), item, out);
    }

    pub(super) fn on_copied(&mut self, from: NodeId, id: u64, kept: bool, out: &mut Out) {
        let Some(operation) = self.operations.get_mut(&id) else { return };
        let State::Writing { owners, copies, .. } = &mut operation.state else { return };
        if !kept && owners.contains(&from) {
            return self.finish(id, Err(Failure::Full), out);
        }
        if !owners.remove(&from) || !is_fully_replicated(owners) {
            return;
        }
        let copies = *copies;
        self.finish(id, Ok((None, copies)), out);
    }

    fn finish(&mut self, id: u64, result: Result<(Option<crate::types::Value>, usize), Failure>, out: &mut Out) {
        let Some(operation) = self.operations.remove(&id) else { return };
        match operation.task {
            Task::Client { request, .. } => {
                let (hops, messages) = (operation.route, operation.messages);
                let result = match result {
                    Err(failure) if operation.written && failure != Failure::NotFound => {
                        Err(Failure::Unknown("not all owners have confirmed it"))
                    }
                    result => result.map(|(value, copies)| Answer { value, hops, copies, messages }),
                };
                done(request, result, out);
            }
            Task::HandOver { item } => {
                if result.is_ok() {
                    self.finish_handoff(&item, out);
                }
            }
        }
    }

    /// Retries the operations that wait for `node`, which is unresponsive or no longer an owner. The retries use the
    /// current owners.
    pub(super) fn retry_operations(&mut self, node: NodeId, id: Option<u64>) {
        let now = self.now;
        let concerned = self.operations.iter_mut().filter(|(own, _)| id.is_none_or(|id| id == **own));
        for (_, operation) in concerned.filter(|(_, operation)| operation.waits_for(node)) {
            operation.last_error = "an owner of the key is not responding and has not been replaced yet";
            operation.state = State::Pausing(now + 1);
        }
    }

    pub(super) fn tick_operations(&mut self, out: &mut Out) {
        if self.operations.is_empty() {
            return;
        }
        let now = self.now;
        let mut silent: BTreeSet<NodeId> = BTreeSet::new();
        for operation in self.operations.values() {
            match &operation.state {
                State::Asking { owners, held, until, .. } if *until <= now => {
                    silent.extend(owners.iter().filter(|owner| !held.contains_key(owner)));
                }
                State::Writing { owners, until, .. } if *until <= now => silent.extend(owners),
                _ => {}
            }
        }
        for node in silent {
            self.suspect(node, out);
            self.retry_operations(node, None);
        }
        let over: Vec<u64> = self.operations.iter().filter(|(_, op)| op.deadline <= now).map(|(&id, _)| id).collect();
        for id in over {
            let last_error = self.operations.get(&id).map_or("", |operation| operation.last_error);
            self.finish(id, Err(Failure::Unavailable(last_error)), out);
        }
        let due = |operation: &Operation| matches!(operation.state, State::Pausing(until) if until <= now);
        let again: Vec<u64> = self.operations.iter().filter(|(_, op)| due(op)).map(|(&id, _)| id).collect();
        for id in again {
            let Some(mut operation) = self.operations.remove(&id) else { continue };
            let id = self.retry_id(id);
            operation.state = State::Looking;
            let target = operation.key().position();
            self.operations.insert(id, operation);
            self.start_attempt(id, target, out);
        }
    }

    // Replication.

    /// Compares the keys of a virtual node with the other nodes that hold copies.
    pub(super) fn compare_replicas(&mut self, index: usize, out: &mut Out) {
        let table = &self.virtuals[index];
        let Some((before, _)) = table.predecessor else { return };
        let (from, to) = (before.at, table.at);
        let digest = self.items.digest(from, to);
        for node in table.replicas(self.me, self.options.replicas) {
            out.send(node, Message::Compare { from, to, digest });
        }
    }

    pub(super) fn on_compare(&mut self, from: NodeId, behind: Position, to: Position, digest: Digest, out: &mut Out) {
        if matches!(self.phase, Phase::Leaving { .. } | Phase::Left) {
            return self.send_not_in_ring(from, None, out);
        }
        let until = self.now + LEASE_TICKS;
        if self.leases.len() >= MAX_LEASES {
            self.leases.retain(|_, lease| lease.until > self.now);
        }
        if self.leases.len() < MAX_LEASES {
            self.leases.insert(to, Lease { behind, until });
        }
        if self.items.digest(behind, to) != digest {
            let stamps = self.items.between(behind, to).map(|(at, _, version)| (at, version.stamp));
            let have: Vec<(Position, Stamp)> = stamps.take(MAX_COMPARED).collect();
            // If the list is truncated, the compared range ends at its last key.
            let to = have.last().filter(|_| have.len() == MAX_COMPARED).map_or(to, |(at, _)| *at);
            out.send(from, Message::Holding { from: behind, to, have });
        }
    }

    pub(super) fn on_holding(
        &mut self,
        from: NodeId,
        behind: Position,
        to: Position,
        have: &[(Position, Stamp)],
        out: &mut Out,
    ) {
        if have.len() > MAX_COMPARED {
            return out.ignore(from, "too many keys listed");
        }
        // If two keys hash to the same ring position, the comparison treats them as one key with the later stamp.
        let theirs: BTreeMap<Position, Stamp> = have.iter().copied().collect();
        let mut push = Vec::new();
        let mut more = have.len() == MAX_COMPARED;
        let mut bytes = 0;
        let mut want: Vec<Position> = theirs.keys().copied().collect();
        for (at, key, version) in self.items.between(behind, to) {
            let known = theirs.get(&at);
            if known.is_some_and(|stamp| *stamp <= version.stamp) {
                want.retain(|wanted| *wanted != at);
            }
            if known.is_none_or(|stamp| *stamp < version.stamp) {
                bytes += version.bytes();
                if push.is_empty() || (push.len() < MAX_ITEMS && bytes <= MAX_BATCH_BYTES) {
                    push.push(Item { key: key.clone(), version: version.clone() });
                } else {
                    more = true;
                }
            }
        }
        if !push.is_empty() {
            out.send(from, Message::Copies { id: None, items: push });
        }
        if !want.is_empty() {
            more |= want.len() > MAX_ITEMS;
            want.truncate(MAX_ITEMS);
            out.send(from, Message::Want { positions: want });
        }
        // Continues the comparison with the remaining keys. `follow_ups` bounds the repetitions, so that they end even
        // if the peer stores nothing.
        if more && self.follow_ups > 0 {
            self.follow_ups -= 1;
            if let Some(index) = self.virtuals.iter().position(|table| table.owns(to)) {
                self.compare_replicas(index, out);
            }
        }
    }

    pub(super) fn on_want(&self, from: NodeId, positions: &[Position], out: &mut Out) {
        let mut items = Vec::new();
        let mut bytes = 0;
        for &at in positions.iter().take(MAX_ITEMS) {
            for (_, key, version) in self.items.between(Position(at.0.wrapping_sub(1)), at) {
                bytes += version.bytes();
                if items.is_empty() || bytes <= MAX_BATCH_BYTES {
                    items.push(Item { key: key.clone(), version: version.clone() });
                }
            }
        }
        if !items.is_empty() {
            out.send(from, Message::Copies { id: None, items });
        }
    }

    pub(super) fn on_copies(&mut self, from: NodeId, id: Option<u64>, items: Vec<Item>, out: &mut Out) {
        if matches!(self.phase, Phase::Leaving { .. } | Phase::Left) {
            return self.send_not_in_ring(from, id, out);
        }
        if items.len() > MAX_ITEMS {
            return out.ignore(from, "too many copies in one message");
        }
        let mut kept = true;
        for item in items {
            kept &= self.store_if_newer(item, out);
        }
        if let Some(id) = id {
            out.send(from, Message::Copied { id, kept });
        }
    }

    /// Stores a version if it is newer than the stored one; returns whether it, or a newer one, is now stored.
    pub(super) fn store_if_newer(&mut self, item: Item, out: &mut Out) -> bool {
        if item.version.stamp.counter > Stamp::MAX_COUNTER {
            return false;
        }
        if !self.items.is_news(&item) {
            return true;
        }
        if !self.items.has_room(&item) {
            return false;
        }
        out.save(Record::Hold { shelf: Namespace::Dht, item: item.clone() }.into());
        self.items.put(item);
        true
    }

    /// Hands off keys that belong to other nodes; a leaving node hands off all.
    pub(super) fn hand_off_keys(&mut self, out: &mut Out) {
        let leaves = matches!(self.phase, Phase::Leaving { .. });
        if self.items.is_empty() && leaves {
            return self.complete_leave(out);
        }
        self.leases.retain(|_, lease| lease.until > self.now);
        // Without a predecessor the node does not know which keys are its own.
        if !leaves && self.virtuals.iter().any(|table| table.predecessor.is_none()) {
            return;
        }
        let under_way: Vec<&Key> = self.operations.values().filter_map(Operation::handoff_key).collect();
        let free = MAX_HANDOFFS.saturating_sub(under_way.len());
        let foreign = self.items.iter().filter(|(key, _)| leaves || !self.is_replica_for(key.position()));
        let batch = foreign.filter(|(key, _)| !under_way.contains(key)).take(free);
        let items: Vec<Item> =
            batch.map(|(key, version)| Item { key: key.clone(), version: version.clone() }).collect();
        items.into_iter().for_each(|item| self.add_operation(Task::HandOver { item }, HAND_OVER_TICKS, out));
    }

    /// Whether this node must hold keys at this position, as their first owner or under a lease.
    fn is_replica_for(&self, at: Position) -> bool {
        self.virtuals.iter().any(|table| table.owns(at))
            || self.leases.iter().any(|(&to, lease)| at.is_within(lease.behind, to))
    }

    /// Deletes a key that all owners have acknowledged, unless it has changed meanwhile.
    pub(super) fn finish_handoff(&mut self, item: &Item, out: &mut Out) {
        if self.items.stamp(&item.key) == Some(item.version.stamp) {
            out.save(Record::Release { shelf: Namespace::Dht, key: item.key.clone() }.into());
            self.items.forget(&item.key);
            self.handed_over += 1;
        }
        if matches!(self.phase, Phase::Leaving { .. }) {
            self.hand_off_keys(out);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A request reads every owner, because any one of them may have the newest version.
fn all_have_responded(held: &BTreeMap<NodeId, Option<Version>>, owners: &[NodeId]) -> bool {
    mutant!(DhtFirstAnswerCounts => return true);
    held.len() >= owners.len()
}

/// A write completes only when every owner has acknowledged it.
fn is_fully_replicated(pending: &BTreeSet<NodeId>) -> bool {
    mutant!(DhtOneCopyIsEnough => return true);
    pending.is_empty()
}

/// A get sends the newest version to the stale owners.
fn read_repair(key: &Key, newest: Option<&Version>, stale: &[NodeId], out: &mut Out) {
    mutant!(DhtRepairsNothing => return);
    let Some(version) = newest else { return };
    let item = Item { key: key.clone(), version: version.clone() };
    stale.iter().for_each(|&node| out.send(node, Message::Copies { id: None, items: vec![item.clone()] }));
}

impl Chord {
    /// A key's owners are the first `replicas` distinct nodes at or after its position.
    fn replica_set(&self, successors: Vec<Point>) -> Vec<NodeId> {
        let count = self.options.replicas;
        mutant!(DhtTwoCopies => let count = count - 1);
        successors.into_iter().take(count).map(|point| point.node).collect()
    }

    /// Every attempt has a new ID, so that late responses to the previous one do not count.
    fn retry_id(&mut self, previous: u64) -> u64 {
        mutant!(DhtLateAnswersCount => return previous);
        self.new_id()
    }
}
