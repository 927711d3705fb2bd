//! Query flooding, as in Gnutella: a key stays on the node where it was set, and a lookup spreads from neighbour to
//! neighbour.
//!
//! # Protocol
//!
//! - *Neighbours*: each node selects a few peers at random, and the links are symmetric. Neighbours exchange
//!   keepalives, and an unresponsive one is replaced.
//! - *Get*: the origin sends a query with a *time to live* (TTL) to all its neighbours. Each node decrements the TTL
//!   and forwards the query, unless it has seen it before. A holder of the key responds directly to the origin, with
//!   the query's route. Shortly after the first hit, the origin returns the newest version. Without a hit, the key is
//!   reported as not found once the query must have ended.
//! - *Large values*: the origin can see a slow transfer only if the transfer is the response to the origin's own query.
//!   If a forwarded query reaches the holder of a large value first, the hit travels separately. The holder then responds
//!   to the origin's own query with an *announcement*, which makes the origin wait for the hit. A get does not wait
//!   for a version that is older than a hit it already has.
//! - *Set*: a query runs first, so that the new version is newer than all reachable ones. The node then persists the
//!   value, and instructs the holders of older versions to delete them.
//! - *Remove*: after a query, all reachable holders delete the key.
//!
//! # Messages
//!
//! | message | sender | when | response |
//! |---|---|---|---|
//! | `Hello` | every node | periodically to each neighbour | `Welcome` |
//! | `Query` | the origin, then each node once | to all neighbours except the sender | `Hit`, to the origin |
//! | `Forget` | a node that sets or removes a key | to each holder found | `Forgot` |
//!
//! # Invariants
//!
//! - A node forwards a query at most once, so the number of links bounds the cost of a query.
//! - A route contains no node twice, and at most TTL nodes after the origin.
//! - A set is durable before it is acknowledged, and so is a deletion.
//!
//! # Caveats
//!
//! - "Not found" means not found within the TTL. While a neighbour's large hit is in transit, the origin waits for up to
//!   half of the call's deadline. It cannot know of a hit that a more distant holder is still sending.
//! - An unreachable holder keeps its version and serves it once it is reachable again, even if the key was removed.
//! - There is only one copy. While its node is down, the key is not found, or a get returns an older version that the
//!   set could not reach.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_pcg::Pcg64Mcg;
use serde::{Deserialize, Serialize};

use super::counter::DurableSequence;
use super::items::Items;
use super::pace::Pace;
use super::{Answer, Call, DurableState, Failure, Item, Key, MAX_HOPS, Namespace, Record, Stamp, Version, done};
use crate::Out;
use crate::quorum::Members;
use crate::types::{NodeId, RequestId, Value};

/// The keepalive interval.
const HELLO_TICKS: u64 = 100;
/// How long a neighbour may be silent before it is replaced.
const SILENT_TICKS: u64 = 3 * HELLO_TICKS;
/// The maximum time for one hop and its response.
const HOP_TICKS: u64 = 10;
/// How long a get waits for a newer version after the first hit.
const SETTLE_TICKS: u64 = 10;
/// The interval after which an unconfirmed `Forget` is resent.
const RETRY_TICKS: u64 = 50;
/// The number of recent queries kept for deduplication.
const MAX_SEEN: usize = 4096;
/// The maximum number of hits per query.
const MAX_HITS: usize = 256;
/// A value of this size may take long enough to send that the origin must wait for it.
const LARGE_VALUE_BYTES: usize = 8 << 10;

/// The flooding overlay's degree and TTL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// How many neighbours a node selects. A node may end up with three times as many, because other nodes also select
    /// it.
    pub neighbours: usize,
    /// How many hops a query may travel.
    pub time_to_live: u32,
}

impl Default for Options {
    fn default() -> Self {
        Self { neighbours: 3, time_to_live: 7 }
    }
}

/// The messages of flooding; see the table above.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    Hello {},
    Welcome {
        taken: bool,
    },
    /// The route begins with the origin.
    Query {
        id: u64,
        key: Key,
        time_to_live: u32,
        route: Vec<NodeId>,
    },
    /// An announcement is a hit without a route and without a value.
    Hit {
        id: u64,
        version: Version,
        route: Vec<NodeId>,
    },
    Forget {
        id: u64,
        key: Key,
        upto: Stamp,
    },
    Forgot {
        id: u64,
    },
}

impl Message {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Hello {} => "flood.hello",
            Self::Welcome { .. } => "flood.welcome",
            Self::Query { .. } => "flood.query",
            Self::Hit { .. } => "flood.hit",
            Self::Forget { .. } => "flood.forget",
            Self::Forgot { .. } => "flood.forgot",
        }
    }

    pub(super) const fn key(&self) -> Option<&Key> {
        match self {
            Self::Query { key, .. } | Self::Forget { key, .. } => Some(key),
            _ => None,
        }
    }
}

impl From<Message> for crate::Message {
    fn from(message: Message) -> Self {
        super::Message::Flood(message).into()
    }
}

/// The flooding overlay on one node.
#[derive(Debug, Clone)]
pub struct Flood {
    me: NodeId,
    contacts: Vec<NodeId>,
    options: Options,
    items: Items,
    /// Provides the stamps of new versions.
    numbers: DurableSequence,
    /// Each neighbour, with the tick of its last message.
    neighbours: BTreeMap<NodeId, u64>,
    seen: BTreeSet<(NodeId, u64)>,
    /// The recently seen queries in order of arrival, for eviction.
    order: VecDeque<(NodeId, u64)>,
    calls: BTreeMap<u64, Running>,
    rng: Pcg64Mcg,
    pub(super) pace: Pace,
    now: u64,
    next_hello: u64,
    next_id: u64,
}

/// A running call.
#[derive(Debug, Clone)]
struct Running {
    request: RequestId,
    call: Call,
    deadline: u64,
    state: State,
}

impl Running {
    /// Whether the call needs a hit that a holder has announced. A get needs only the newest version.
    fn awaits_announced_hit(&self) -> bool {
        let State::Gathering { hits, announced, .. } = &self.state else { return false };
        announced.iter().any(|(holder, stamp)| match self.call {
            Call::Get { .. } => hits.iter().all(|(version, _)| version.stamp < *stamp),
            _ => hits.iter().all(|(_, route)| route.last() != Some(holder)),
        })
    }
}

#[derive(Debug, Clone)]
enum State {
    /// Collects hits until the tick `until`. A slow transfer, or a holder that has `announced` its hit, may prolong the wait
    /// up to the tick `latest`.
    Gathering { until: u64, latest: u64, hits: Vec<(Version, Vec<NodeId>)>, announced: BTreeMap<NodeId, Stamp> },
    /// Waits until these holders confirm that they have deleted the key.
    Forgetting { holders: BTreeSet<NodeId>, upto: Stamp, copies: usize, hops: Vec<NodeId>, again: u64 },
}

impl Flood {
    /// The keys and bytes that count towards the limits.
    pub(super) fn size(&self) -> (usize, usize) {
        self.items.size()
    }

    pub(super) const fn numbers_mut(&mut self) -> &mut DurableSequence {
        &mut self.numbers
    }

    /// Creates the state, moves the stored keys out of `durable`, and looks for neighbours among these members.
    #[must_use]
    pub fn new(
        me: NodeId,
        contacts: Vec<NodeId>,
        options: Options,
        durable: &mut DurableState,
        mut rng: Pcg64Mcg,
    ) -> Self {
        let next_id = u64::from(rng.random::<u32>()) << 24;
        Self {
            me,
            contacts,
            options,
            items: std::mem::take(&mut durable.flood),
            numbers: DurableSequence::new(Namespace::Flood, durable.reserved(Namespace::Flood)),
            neighbours: BTreeMap::new(),
            seen: BTreeSet::new(),
            order: VecDeque::new(),
            calls: BTreeMap::new(),
            rng,
            pace: Pace::default(),
            now: 0,
            next_hello: 1,
            next_id,
        }
    }

    pub(super) fn is_blank(&self) -> bool {
        self.items.is_empty() && self.numbers.is_blank()
    }

    /// Sets the members of the cluster.
    pub(crate) fn meet(&mut self, members: &Members) {
        if !members.others(self.me).eq(self.contacts.iter().copied()) {
            self.contacts = members.others(self.me).collect();
        }
    }

    /// Handles a message from a member.
    pub(crate) fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Hello {} => {
                let most = 3 * self.options.neighbours;
                let taken = self.neighbours.contains_key(&from) || self.neighbours.len() < most;
                if taken && from != self.me {
                    self.neighbours.insert(from, self.now);
                }
                out.send(from, Message::Welcome { taken });
            }
            Message::Welcome { taken: true } => _ = self.neighbours.insert(from, self.now),
            Message::Welcome { taken: false } => _ = self.neighbours.remove(&from),
            Message::Query { id, key, time_to_live, route } => self.on_query(from, id, key, time_to_live, route, out),
            Message::Hit { id, version, route } => self.on_hit(from, id, version, route),
            Message::Forget { id, key, upto } => {
                if self.items.version(&key).is_some_and(|held| held.stamp <= upto) {
                    self.delete(key, out);
                }
                out.send(from, Message::Forgot { id });
            }
            Message::Forgot { id } => self.on_deleted(from, id, out),
        }
    }

    /// Postpones by one tick the timeouts that wait for one of these peers. A query may be answered by any of them, but a get
    /// needs only one hit.
    pub(super) fn postpone_timeouts(&mut self, peers: &[NodeId]) {
        for (node, seen_at) in &mut self.neighbours {
            *seen_at = self.now.min(*seen_at + u64::from(peers.contains(node)));
        }
        for Running { call, state, .. } in self.calls.values_mut() {
            if let State::Gathering { until, latest, hits, .. } = state
                && until < latest
            {
                *until += u64::from(hits.is_empty() || !matches!(call, Call::Get { .. }));
            }
        }
    }

    /// Advances time by one tick (10 ms).
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        self.pace.wake_if(!self.items.is_empty() || !self.calls.is_empty());
        if self.pace.skips_tick() {
            return;
        }
        self.now += 1;
        if self.now >= self.next_hello {
            self.send_keepalives(out);
        }
        let now = self.now;
        let is_due = |running: &Running| match running.state {
            State::Gathering { until, latest, .. } => {
                until <= now && (latest <= now || !running.awaits_announced_hit())
            }
            State::Forgetting { again, .. } => running.deadline.min(again) <= now,
        };
        let due: Vec<u64> = self.calls.iter().filter(|(_, running)| is_due(running)).map(|(&id, _)| id).collect();
        for id in due {
            let Some(mut running) = self.calls.remove(&id) else { continue };
            match &mut running.state {
                State::Gathering { .. } => self.on_query_complete(id, running, out),
                State::Forgetting { holders, upto, again, .. } if running.deadline > now => {
                    *again = now + RETRY_TICKS;
                    request_deletion(holders, id, running.call.key(), *upto, out);
                    self.calls.insert(id, running);
                }
                State::Forgetting { .. } => {
                    done(running.request, Err(Failure::Unknown("a holder has not confirmed the deletion")), out);
                }
            }
        }
    }

    fn send_keepalives(&mut self, out: &mut Out) {
        self.next_hello = self.now + HELLO_TICKS;
        let now = self.now;
        self.neighbours.retain(|_, seen_at| *seen_at + SILENT_TICKS > now);
        self.neighbours.keys().for_each(|&node| out.send(node, Message::Hello {}));
        let missing = self.options.neighbours.saturating_sub(self.neighbours.len());
        let mut others: Vec<NodeId> =
            self.contacts.iter().copied().filter(|node| !self.neighbours.contains_key(node)).collect();
        others.shuffle(&mut self.rng);
        others.into_iter().take(missing).for_each(|node| out.send(node, Message::Hello {}));
        if missing > 0 {
            self.next_hello = now + HELLO_TICKS / 4;
        }
    }

    /// The transport reports that a peer's process has ended.
    pub(crate) fn disconnected(&mut self, peer: NodeId) {
        self.neighbours.remove(&peer);
    }

    /// Handles a client's call.
    pub fn call(&mut self, request: RequestId, call: Call, deadline_ticks: u64, out: &mut Out) {
        self.next_id += 1;
        let id = self.next_id;
        let key = call.key().clone();
        let deadline = self.now.saturating_add(deadline_ticks);
        let ttl = self.options.time_to_live;
        let until = deadline.min(self.now + u64::from(ttl) * HOP_TICKS);
        let mine = self.items.version(&key).map(|version| (version.clone(), vec![self.me]));
        let latest = self.now.midpoint(deadline);
        let state = State::Gathering { until, latest, hits: mine.into_iter().collect(), announced: BTreeMap::new() };
        self.calls.insert(id, Running { request, call, deadline, state });
        self.mark_seen(self.me, id);
        for &node in self.neighbours.keys() {
            out.send(node, Message::Query { id, key: key.clone(), time_to_live: ttl, route: vec![self.me] });
        }
    }

    /// Records a query; returns whether it is new.
    fn mark_seen(&mut self, origin: NodeId, id: u64) -> bool {
        if !self.seen.insert((origin, id)) {
            return false;
        }
        self.order.push_back((origin, id));
        if self.order.len() > MAX_SEEN
            && let Some(oldest) = self.order.pop_front()
        {
            self.seen.remove(&oldest);
        }
        true
    }

    fn on_query(&mut self, from: NodeId, id: u64, key: Key, ttl: u32, mut route: Vec<NodeId>, out: &mut Out) {
        let Some(&origin) = route.first() else { return out.ignore(from, "the query has no origin") };
        if route.len() >= MAX_HOPS || route.last() != Some(&from) {
            return out.ignore(from, "the query's route is invalid");
        }
        if !self.is_first_visit(origin, id, &route) {
            if let Some(held) = self.items.version(&key)
                && from == origin
                && held.bytes() >= LARGE_VALUE_BYTES
            {
                let version = Version { stamp: held.stamp, value: None };
                out.send(origin, Message::Hit { id, version, route: Vec::new() });
            }
            return;
        }
        route.push(self.me);
        if let Some(version) = self.items.version(&key) {
            out.send(origin, Message::Hit { id, version: version.clone(), route: route.clone() });
        }
        let left = self.remaining_ttl(ttl);
        if left == 0 {
            return;
        }
        for &node in self.neighbours.keys().filter(|&&node| node != from && node != origin) {
            let message = Message::Query { id, key: key.clone(), time_to_live: left, route: route.clone() };
            out.send(node, message);
        }
    }

    fn on_hit(&mut self, from: NodeId, id: u64, version: Version, route: Vec<NodeId>) {
        let (now, me) = (self.now, self.me);
        let Some(running) = self.calls.get_mut(&id) else { return };
        let State::Gathering { until, hits, announced, .. } = &mut running.state else { return };
        if route.is_empty() {
            announced.insert(from, version.stamp);
            return;
        }
        let credible = route.first() == Some(&me) && route.last() == Some(&from) && route.len() <= MAX_HOPS;
        if credible && hits.len() < MAX_HITS && version.stamp.counter <= Stamp::MAX_COUNTER {
            hits.push((version, route));
            // Only a get ends soon after the first hit. A set must wait for all hits, because a later one may have a
            // newer version.
            if matches!(running.call, Call::Get { .. }) {
                *until = (*until).min(now + SETTLE_TICKS);
            }
        }
    }

    /// Continues a call after its query has ended.
    fn on_query_complete(&mut self, id: u64, running: Running, out: &mut Out) {
        let Running { request, call, deadline, state: State::Gathering { hits, .. } } = running else { return };
        let newest = newest_hit(&hits).cloned();
        let holders: BTreeSet<NodeId> =
            hits.iter().filter_map(|(_, route)| route.last().copied()).filter(|&node| node != self.me).collect();
        let copies = hits.len();
        let result = match (call, newest) {
            (Call::Get { .. }, None) => Ok(Answer { value: None, hops: vec![self.me], copies, messages: 0 }),
            (Call::Get { .. }, Some((version, hops))) => Ok(Answer { value: version.value, hops, copies, messages: 0 }),
            (Call::Set { key, value }, newest) => {
                self.set(id, key, value, newest.map(|(version, _)| version.stamp), &holders, out)
            }
            (Call::Remove { .. }, None) => Err(Failure::NotFound),
            (call @ Call::Remove { .. }, Some((version, hops))) => {
                let upto = version.stamp;
                self.delete(call.key().clone(), out);
                request_deletion(&holders, id, call.key(), upto, out);
                if !holders.is_empty() {
                    let again = self.now + RETRY_TICKS;
                    let state = State::Forgetting { holders, upto, copies, hops, again };
                    self.calls.insert(id, Running { request, call, deadline, state });
                    return;
                }
                Ok(Answer { value: None, hops, copies, messages: 0 })
            }
        };
        done(request, result, out);
    }

    fn set(
        &mut self,
        id: u64,
        key: Key,
        value: Value,
        newest: Option<Stamp>,
        holders: &BTreeSet<NodeId>,
        out: &mut Out,
    ) -> Result<Answer, Failure> {
        let stamp = self.next_stamp(&key, newest, out).ok_or(Failure::Full)?;
        let item = Item { key: key.clone(), version: Version { stamp, value: Some(value) } };
        if !self.items.has_room(&item) {
            return Err(Failure::Full);
        }
        self.store(item, out);
        if let Some(upto) = newest {
            request_deletion(holders, id, &key, upto, out);
        }
        Ok(Answer { value: None, hops: vec![self.me], copies: 1, messages: 0 })
    }

    fn delete(&mut self, key: Key, out: &mut Out) {
        if self.items.version(&key).is_some() {
            self.items.forget(&key);
            out.save(Record::Release { shelf: Namespace::Flood, key }.into());
        }
    }

    fn on_deleted(&mut self, from: NodeId, id: u64, out: &mut Out) {
        let Some(running) = self.calls.get_mut(&id) else { return };
        let State::Forgetting { holders, copies, hops, .. } = &mut running.state else { return };
        holders.remove(&from);
        if holders.is_empty() {
            let answer = Answer { value: None, hops: std::mem::take(hops), copies: *copies, messages: 0 };
            done(running.request, Ok(answer), out);
            self.calls.remove(&id);
        }
    }

    /// The waiting clients.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.calls.values().map(|running| running.request)
    }

    /// The neighbours.
    #[cfg(test)]
    pub(crate) fn neighbours(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.neighbours.keys().copied()
    }

    /// The keys that were set on this node.
    #[must_use]
    pub const fn items(&self) -> &Items {
        &self.items
    }
}

fn request_deletion(holders: &BTreeSet<NodeId>, id: u64, key: &Key, upto: Stamp, out: &mut Out) {
    holders.iter().for_each(|&node| out.send(node, Message::Forget { id, key: key.clone(), upto }));
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The highest stamp wins, regardless of the order of the hits.
fn newest_hit(hits: &[(Version, Vec<NodeId>)]) -> Option<&(Version, Vec<NodeId>)> {
    mutant!(FloodFirstHitCounts => return hits.first());
    hits.iter().max_by_key(|(version, _)| version.stamp)
}

impl Flood {
    /// A node forwards a query, and sends its value in response, at most once.
    fn is_first_visit(&mut self, origin: NodeId, id: u64, route: &[NodeId]) -> bool {
        mutant!(FloodPassesOnAgain => return true);
        !route.contains(&self.me) && self.mark_seen(origin, id)
    }

    /// Every hop decrements the TTL, which never exceeds the local limit.
    fn remaining_ttl(&self, ttl: u32) -> u32 {
        mutant!(FloodLivesForEver => return ttl);
        ttl.min(self.options.time_to_live).saturating_sub(1)
    }

    /// A new stamp must exceed the newest hit and the local copy, which another call may have set meanwhile.
    fn next_stamp(&mut self, key: &Key, newest: Option<Stamp>, out: &mut Out) -> Option<Stamp> {
        let known = newest.max(self.items.stamp(key));
        mutant!(FloodStampsAnew => let known = None);
        Some(Stamp { counter: self.numbers.next(known.map_or(0, |stamp| stamp.counter), out)?, node: self.me })
    }

    /// A set is durable before it is acknowledged.
    fn store(&mut self, item: Item, out: &mut Out) {
        self.items.put(item.clone());
        mutant!(FloodHoldsUnsaved => return);
        out.save(Record::Hold { shelf: Namespace::Flood, item }.into());
    }
}

#[cfg(test)]
pub(crate) mod tests;
