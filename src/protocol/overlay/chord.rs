//! A distributed hash table: Chord (Stoica, Morris, Karger, Kaashoek, Balakrishnan: "Chord: A Scalable Peer-to-peer
//! Lookup Service for Internet Applications", SIGCOMM 2001), with successor lists, virtual nodes and replication.
//!
//! # Guarantees
//!
//! Keys and nodes have positions on one ring ([`super::ring`]). A key's *owners* are the first three distinct nodes at
//! or after its position. Each virtual node (a *point*) keeps its predecessor, a successor list, and *fingers*: the
//! first point at or after `at + 2ᵉ` for every e. Each step of a lookup thus at least halves the remaining distance,
//! and a lookup takes about ½·log₂ n hops.
//!
//! # Protocol
//!
//! - *Lookup* (§4.3) is iterative, so the initiator knows the route. It queries one node after another for the closest
//!   preceding points, until one returns the owners. Each query lists the nodes that failed to respond, and the
//!   receiver excludes them, so only the initiator needs to have detected a failure. No node is queried twice, so there
//!   are no loops.
//! - *Set, get, remove*: the initiator looks up the owners and reads the version of each. A get returns the newest
//!   version, and sends it to stale owners (read repair). A set writes the next version to all owners, and completes
//!   when it is durable on all. If an owner has failed, the request waits until the failure is detected, and then uses
//!   the next node instead.
//! - *Stabilisation* (§4.4): the virtual nodes take turns. Each requests its successor's predecessor and successor
//!   list; the same message notifies the successor of its predecessor. An unresponsive node is *suspected*, and removed
//!   from all tables until it sends a message again.
//! - *Fixing fingers* (§4.4): in each round, each virtual node checks one finger, from nearest to farthest. It first
//!   queries the finger's node, which can confirm in one step that no node has joined in between. A full lookup follows
//!   only if one has, or if there is no response. A correct table thus costs two messages per round.
//! - *Replication*: a node compares its keys with its next two distinct successors, first by hash, and they exchange
//!   the newer versions. This gives a new node its keys, and replaces a lost copy. A node that holds a key but is no
//!   longer an owner hands it off to the owners, and deletes it once all have it.
//! - *Join*: a joining node looks up the positions of its virtual nodes through other members, and enters the ring only
//!   once it has located them all. If it entered earlier, it would mistake arbitrary known nodes for its neighbours. It
//!   creates a ring only if none exists.
//! - *Leave*: the node notifies its neighbours and hands off all its keys.
//! - *Merging rings*: periodically a node looks up one of its own positions, starting at a random member. If the result
//!   contains a closer successor, or omits the node itself, there are two rings, for example after a partition. The
//!   node then adopts the closer successor, or announces its position to the node returned, and stabilisation merges
//!   the rings.
//! - *Dormancy*: in a stable cluster, a node without keys slows its maintenance until its tables change or it takes part
//!   in a call. A successor that is awake prompts it to stabilise.
//!
//! # Messages
//!
//! | message | sender | when | response |
//! |---|---|---|---|
//! | `Find` | a lookup's initiator | at each hop | `Found`: the owners; `Next`: closer points; `Outside` |
//! | `Stabilise` | each virtual node | to its successor; to a ring that omits it | `Neighbours`, or `Outside` |
//! | `Neighbours` | a successor | also unsolicited, after a join in between, or as a prompt | |
//! | `Leaving` | a leaving node | immediately | |
//! | `Fetch` | a request's initiator | to each owner | `Held` |
//! | `Copies` | a node with newer versions | to write, repair or hand off | `Copied`, if it has an ID |
//! | `Compare` | an owner | to the successors that hold replicas | `Holding`, if they differ |
//! | `Holding` | the receiver of `Compare` | | `Copies` and `Want` |
//! | `Want` | a node that lacks versions | | `Copies` |
//!
//! `Find`, `Next` and `Found` carry an `upkeep` flag for finger and ring checks. A node's trace omits periodic
//! maintenance.
//!
//! # Invariants
//!
//! - Successor lists are in clockwise order and do not wrap past their own point. A route contains no node twice, and
//!   at most [`MAX_HOPS`](super::MAX_HOPS) nodes.
//! - Once the network is stable, each successor is the next point on the ring, and every node resolves a key to the
//!   same owners.
//! - A stamp identifies one version of a key. A node persists a version before acknowledging it, replaces it only with
//!   a higher stamp, and deletes it only once all owners have acknowledged it. No key is lost as long as fewer than
//!   three nodes fail between two comparisons.
//!
//! # Caveats
//!
//! - The paper's join is not correct under all interleavings of joins and failures (Zave, "Reasoning about Identifier
//!   Spaces: How to Make Chord Correct", 2017). Here a joining node takes a whole successor list instead of one
//!   successor, a failed point is removed from all tables at once, and nodes check the ring from outside. This fixes
//!   her counterexamples, but is not a proof.
//! - There is no consensus: while there are two rings, or while a slow node is suspected, a key may have two sets of
//!   owners. When they merge, the highest stamp wins. Until then a get may miss a version written on the other side.
//! - Under churn, stale successor lists may name owners that do not hold a key. A node that knows the cluster's members
//!   then reads the right ones too (`share.rs`); any other misses the key until the lists stabilise.
//! - All owners of a key may have been down when it was set or removed. Until they have compared their copies with
//!   their successors, which takes seconds at most, a get returns their stale state, even for a removed key.
//! - A removal is stored as a tombstone version, which takes the space of a key.
//! - All nodes must use the same number of virtual nodes and replicas.

mod lookup;
mod message;
mod share;
mod storage;
mod table;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, VecDeque};

use log::debug;
use lookup::{Lookup, Purpose};
pub use message::{Digest, Message};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use storage::{Lease, Operation};
pub use table::{MAX_LIST, VirtualNode};

use super::counter::DurableSequence;
use super::items::Items;
use super::pace::Pace;
use super::ring::{Point, Position, points_of};
use super::{DurableState, Failure, Namespace};
use crate::Out;
use crate::overlay::{Answer, Record, done};
use crate::types::{NodeId, RequestId};

/// The interval in which each virtual node stabilises, in ticks.
pub const PERIOD_TICKS: u64 = 100;
/// How long a predecessor may be silent before it is dropped.
const SILENT_TICKS: u64 = 3 * PERIOD_TICKS;
/// If a predecessor has been silent for this long, any other candidate may replace it, even one that is farther away.
const LATE_TICKS: u64 = PERIOD_TICKS + PERIOD_TICKS / 2;
/// How long a suspected node stays out of the routing tables, even if other nodes still list it.
const SUSPECT_TICKS: u64 = 3 * PERIOD_TICKS;
/// How long a joining node may need to find its positions.
const JOINING_TICKS: u64 = 20;
/// The response timeout, after which a node is suspected.
const TIMEOUT_TICKS: u64 = 100;
/// The number of stabilisation rounds between two checks for a split ring. Each check looks up one of this node's
/// positions, in turn, starting at another member. Once two rings are linked at one position, stabilisation merges the
/// rest.
const RING_CHECK_ROUNDS: u64 = 4;
/// The rounds between two replica comparisons; a change of owners triggers one at once.
const COMPARE_ROUNDS: u64 = 4;

/// The ring's parameters, which must be equal on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// How many points each node has on the ring.
    pub virtual_nodes: u32,
    /// The number of owners of each key.
    pub replicas: usize,
    /// How many distinct nodes a successor list contains.
    pub successors: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { virtual_nodes: 4, replicas: 3, successors: 8 }
    }
}

/// The node's relation to the ring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// The node is looking up its positions.
    Joining {
        /// The earliest tick at which the joining node starts its next lookup.
        pause: u64,
        /// Whether this node waits for another joining node with a lower ID to create the ring.
        defers: bool,
    },
    /// The node is part of the ring.
    Joined,
    /// The node is handing off its keys.
    Leaving {
        /// The requests that wait for the leave.
        waiting: Vec<RequestId>,
        /// The tick at which the waiting requests time out.
        deadline: u64,
    },
    /// The node is outside the ring, and routes requests through nodes in it.
    Left,
}

/// The hash table on one node.
#[derive(Debug, Clone)]
pub struct Chord {
    me: NodeId,
    /// The members at which this node starts a lookup when it does not use its own routing tables, for example to join.
    contacts: Vec<NodeId>,
    cluster: share::Cluster,
    options: Options,
    phase: Phase,
    /// The virtual nodes in the order of the ring.
    virtuals: Vec<VirtualNode>,
    items: Items,
    /// Provides the stamps of new versions.
    numbers: DurableSequence,
    /// Whether this node may have lost keys.
    recovering: bool,
    /// The suspected nodes, and until when they stay out of the tables.
    suspects: BTreeMap<NodeId, u64>,
    lookups: BTreeMap<u64, Box<Lookup>>,
    operations: BTreeMap<u64, Operation>,
    /// The key ranges that this node replicates for other owners, by the range's end position.
    leases: BTreeMap<Position, Lease>,
    /// Queued messages between this node's own virtual nodes.
    own: VecDeque<Message>,
    rng: Pcg64Mcg,
    pub(super) pace: Pace,
    now: u64,
    /// The next tick at which a timer is due. Earlier ticks need no work, unless a message arrives.
    due: u64,
    /// The tick at which the node joined the ring.
    joined_at: u64,
    next_turn: u64,
    turns: u64,
    next_id: u64,
    /// The requests that wait for the join, with their deadlines.
    pending_joins: Vec<(RequestId, u64)>,
    /// A large range of keys is compared with a replica in several parts. This is the number of further parts that may
    /// still be requested in the current stabilisation round.
    follow_ups: usize,
    /// The number of keys handed off since the leave began.
    handed_over: usize,
}

impl Chord {
    /// The keys and bytes that count towards the limits.
    pub(super) fn size(&self) -> (usize, usize) {
        self.items.size()
    }

    pub(super) const fn numbers_mut(&mut self) -> &mut DurableSequence {
        &mut self.numbers
    }

    /// Creates the state, and moves the stored keys out of `durable`. The node knows these other members, and joins the
    /// ring unless it has left it.
    #[must_use]
    pub fn new(
        me: NodeId,
        contacts: Vec<NodeId>,
        options: Options,
        durable: &mut DurableState,
        mut rng: Pcg64Mcg,
    ) -> Self {
        let virtuals = points_of(me, options.virtual_nodes.max(1)).into_iter().map(|point| VirtualNode::new(point.at));
        // Request IDs start at a random number, so that a response meant for an earlier incarnation matches no current
        // request.
        let next_id = u64::from(rng.random::<u32>()) << 24;
        let next_turn = rng.random_range(1..=PERIOD_TICKS / 4);
        Self {
            me,
            contacts,
            cluster: share::Cluster::default(),
            options,
            phase: initial_phase(durable),
            virtuals: virtuals.collect(),
            items: std::mem::take(&mut durable.dht),
            numbers: DurableSequence::new(Namespace::Dht, durable.reserved(Namespace::Dht)),
            recovering: false,
            suspects: BTreeMap::new(),
            lookups: BTreeMap::new(),
            operations: BTreeMap::new(),
            leases: BTreeMap::new(),
            own: VecDeque::new(),
            rng,
            pace: Pace::default(),
            now: 0,
            due: 0,
            joined_at: 0,
            next_turn,
            turns: 0,
            next_id,
            pending_joins: Vec::new(),
            follow_ups: 0,
            handed_over: 0,
        }
    }

    pub(super) fn is_blank(&self) -> bool {
        let wants_to_join = matches!(self.phase, Phase::Joining { .. } | Phase::Joined);
        self.items.is_empty() && self.numbers.is_blank() && wants_to_join
    }

    /// Sets whether this node may have lost keys. While the flag is set, the node never reports that a key does not
    /// exist.
    pub(super) const fn set_recovering(&mut self, recovering: bool) {
        self.recovering = recovering;
    }

    /// Handles a message from a member.
    pub(crate) fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        self.pace.wake_if(!message.is_upkeep());
        self.observe(from, &message);
        // A node that sends a message is alive.
        if from != self.me && !matches!(message, Message::Leaving {} | Message::Outside { .. }) {
            self.suspects.remove(&from);
        }
        match message {
            Message::Find { id, target, upkeep, silent } => self.on_find(from, id, target, upkeep, &silent, out),
            Message::Next { id, nearer, .. } => self.on_next(from, id, nearer, out),
            Message::Found { id, owners, .. } => self.on_found(from, id, owners, out),
            Message::Outside { id, joining } => self.on_not_in_ring(from, id, joining, out),
            Message::Stabilise { of, by } => self.on_stabilise(from, of, by, out),
            Message::Neighbours { to, of, predecessor, successors } => {
                self.on_neighbours(from, to, of, predecessor, successors, out);
            }
            Message::Leaving {} => self.exclude(from, SUSPECT_TICKS, out),
            Message::Fetch { id, key } => self.on_fetch(from, id, &key, out),
            Message::Held { id, version, room, unsure } => self.on_held(from, id, version, (room, !unsure), out),
            Message::Copies { id, items } => self.on_copies(from, id, items, out),
            Message::Copied { id, kept } => self.on_copied(from, id, kept, out),
            Message::Compare { from: behind, to, digest } => self.on_compare(from, behind, to, digest, out),
            Message::Holding { from: behind, to, have } => self.on_holding(from, behind, to, &have, out),
            Message::Want { positions } => self.on_want(from, &positions, out),
        }
        self.deliver_local(out);
    }

    /// Advances time by one tick (10 ms).
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        let is_changing = matches!(self.phase, Phase::Joining { .. } | Phase::Leaving { .. });
        self.pace.wake_if(is_changing || !self.items.is_empty() || !self.operations.is_empty());
        // Response timeouts always run at the full rate.
        if self.pace.skips_tick() && self.lookups.is_empty() && self.virtuals.iter().all(|it| it.asked.is_none()) {
            return;
        }
        self.now += 1;
        if self.now < self.due {
            debug_assert!(self.now < self.next_due(), "something was due at {}", self.now);
            return;
        }
        for index in 0..self.virtuals.len() {
            if let Some((point, _)) = self.virtuals[index].asked.filter(|(_, until)| *until <= self.now) {
                self.suspect(point.node, out);
            }
        }
        self.tick_lookups(out);
        self.tick_operations(out);
        if self.now >= self.next_turn {
            self.maintain_next(out);
        }
        self.deliver_local(out);
        self.due = self.next_due();
    }

    /// Postpones by one tick the timeouts that wait for one of these peers, unless a client cannot wait any longer.
    pub(super) fn postpone_timeouts(&mut self, peers: &[NodeId]) {
        if self.operations.values().any(|operation| operation.is_urgent(self.now)) {
            return;
        }
        let lookups = self.lookups.values_mut().map(|lookup| &mut lookup.asked);
        for (point, until) in self.virtuals.iter_mut().map(|table| &mut table.asked).chain(lookups).flatten() {
            *until += u64::from(peers.contains(&point.node));
        }
        self.operations.values_mut().for_each(|operation| operation.postpone_timeout(peers));
    }

    /// The earliest tick at which anything is due.
    fn next_due(&self) -> u64 {
        if !self.operations.is_empty() {
            return self.now;
        }
        let neighbours = self.virtuals.iter().filter_map(|table| table.asked.map(|(_, until)| until));
        let lookups = self.lookups.values().filter_map(|lookup| lookup.deadline());
        neighbours.chain(lookups).fold(self.next_turn, u64::min)
    }

    /// Schedules a wake-up for this tick.
    fn schedule_wakeup(&mut self, tick: u64) {
        self.due = self.due.min(tick);
    }

    /// The transport reports that a peer's process has ended.
    pub(crate) fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        self.suspect(peer, out);
        self.deliver_local(out);
    }

    /// Runs the periodic maintenance of the next virtual node.
    fn maintain_next(&mut self, out: &mut Out) {
        let count = self.virtuals.len() as u64;
        self.next_turn = self.now + (PERIOD_TICKS / count).max(1);
        self.turns += 1;
        let index = usize::try_from(self.turns % count).unwrap_or(0);
        let round = self.turns / count;
        self.suspects.retain(|_, until| *until > self.now);
        if index == 0 {
            self.follow_ups = storage::FOLLOW_UPS;
        }
        match &mut self.phase {
            Phase::Joining { pause, .. } => {
                let overdue = self.pending_joins.extract_if(.., |(_, deadline)| *deadline <= self.now);
                fail_all(overdue.map(|(request, _)| request), "the join is still in progress (see dht.ring)", out);
                if *pause <= self.now && !self.lookups.values().any(|lookup| lookup.purpose == Purpose::Join) {
                    self.join_next_position(out);
                }
                // Checks again after a short delay, because the lookup of the successor may finish soon.
                self.next_turn = self.now + 10;
            }
            Phase::Joined => {
                let table = &mut self.virtuals[index];
                table.predecessor = table.predecessor.filter(|(_, seen_at)| seen_at + SILENT_TICKS > self.now);
                self.prompt_predecessor(index, out);
                self.stabilise(index, out);
                if let Some(exponent) = self.virtuals[index].next_finger() {
                    self.fix_finger(index, exponent, out);
                }
                if round.is_multiple_of(COMPARE_ROUNDS) {
                    self.compare_replicas(index, out);
                }
                if index == 0 && round % RING_CHECK_ROUNDS == 1 {
                    let index = usize::try_from(round / RING_CHECK_ROUNDS % count).unwrap_or(0);
                    self.check_from_outside(index, out);
                }
                if index == 0 && self.now > self.joined_at + storage::LEASE_TICKS {
                    self.hand_off_keys(out);
                }
            }
            Phase::Leaving { waiting, deadline } => {
                if *deadline <= self.now {
                    fail_all(waiting.drain(..), "the key handoff is still in progress (see dht.ring)", out);
                }
                self.hand_off_keys(out);
            }
            Phase::Left => {}
        }
    }

    /// Delivers the messages between this node's virtual nodes, which need no network.
    fn deliver_local(&mut self, out: &mut Out) {
        while let Some(message) = self.own.pop_front() {
            match message {
                Message::Stabilise { of, by } => self.on_stabilise(self.me, of, by, out),
                Message::Neighbours { to, of, predecessor, successors } => {
                    self.on_neighbours(self.me, to, of, predecessor, successors, out);
                }
                _ => {}
            }
        }
        if cfg!(debug_assertions) {
            self.check_invariants();
        }
    }

    fn send_not_in_ring(&self, to: NodeId, id: Option<u64>, out: &mut Out) {
        let joining = matches!(self.phase, Phase::Joining { .. });
        out.send(to, Message::Outside { id, joining });
    }

    fn on_not_in_ring(&mut self, from: NodeId, id: Option<u64>, joining: bool, out: &mut Out) {
        if let (Phase::Joining { defers, .. }, true) = (&mut self.phase, joining && from < self.me) {
            *defers = true;
        }
        self.exclude(from, if joining { JOINING_TICKS } else { SUSPECT_TICKS }, out);
        if let Some(id) = id {
            self.skip_node(from, id, out);
            self.retry_operations(from, Some(id));
        }
    }

    // Joining and leaving the ring.

    /// Joins the ring, and then responds to the request. The join continues even after the deadline.
    pub fn join(&mut self, request: RequestId, deadline_ticks: u64, out: &mut Out) {
        match &mut self.phase {
            Phase::Joined => return self.respond_membership(request, out),
            Phase::Leaving { waiting, .. } => fail_all(waiting.drain(..), "dht.join interrupted the key handoff", out),
            Phase::Joining { .. } | Phase::Left => {}
        }
        if !matches!(self.phase, Phase::Joining { .. }) {
            out.save(Record::Membership { joined: true }.into());
            self.join_positions();
        }
        self.pending_joins.push((request, self.now.saturating_add(deadline_ticks)));
    }

    fn join_positions(&mut self) {
        self.phase = Phase::Joining { pause: 0, defers: false };
        self.next_turn = self.now + 1;
        self.schedule_wakeup(self.next_turn);
        self.virtuals.iter_mut().for_each(|table| *table = VirtualNode::new(table.at));
    }

    /// Enters the ring, once all positions are located.
    fn enter_ring(&mut self, out: &mut Out) {
        debug!("{} joined the ring", self.me);
        self.phase = Phase::Joined;
        self.handed_over = 0;
        for (request, _) in std::mem::take(&mut self.pending_joins) {
            self.respond_membership(request, out);
        }
        self.joined_at = self.now;
        self.leases.clear();
        for index in 0..self.virtuals.len() {
            self.rebuild_successors(index);
            self.stabilise(index, out);
        }
    }

    /// Hands off the keys, leaves the ring, and then responds to the request.
    pub fn leave(&mut self, request: RequestId, deadline_ticks: u64, out: &mut Out) {
        match &mut self.phase {
            Phase::Left => return self.respond_membership(request, out),
            Phase::Leaving { waiting, .. } => return waiting.push(request),
            Phase::Joining { .. } | Phase::Joined => {}
        }
        // A joining node's tables are still empty, but it reaches the ring through its contacts.
        let expects_ring = matches!(self.phase, Phase::Joining { .. }) && !self.contacts.is_empty();
        if !expects_ring && self.known_nodes().is_empty() && self.items.live() > 0 {
            let why = "it is the only node in its ring, so no other node can take over its keys";
            return done(request, Err(Failure::Refused(why)), out);
        }
        fail_all(self.pending_joins.drain(..).map(|(request, _)| request), "dht.leave interrupted the join", out);
        out.save(Record::Membership { joined: false }.into());
        self.handed_over = 0;
        self.lookups.retain(|_, lookup| matches!(lookup.purpose, Purpose::Operation(_)));
        let deadline = self.now.saturating_add(deadline_ticks);
        self.phase = Phase::Leaving { waiting: vec![request], deadline };
        self.announce_leave(out);
        debug!("{} is leaving the ring, with {} keys to hand off", self.me, self.items.len());
        self.hand_off_keys(out);
    }

    /// Responds to a join or leave request.
    fn respond_membership(&self, request: RequestId, out: &mut Out) {
        let hops = vec![self.me];
        let answer = Answer { value: None, hops, copies: self.handed_over, messages: 0 };
        done(request, Ok(answer), out);
    }

    fn complete_leave(&mut self, out: &mut Out) {
        let phase = std::mem::replace(&mut self.phase, Phase::Left);
        self.virtuals.iter_mut().for_each(|table| *table = VirtualNode::new(table.at));
        if let Phase::Leaving { waiting, .. } = phase {
            waiting.into_iter().for_each(|request| self.respond_membership(request, out));
        }
    }

    // Stabilisation: it keeps successors and predecessors correct, and removes failed nodes.

    /// Requests the successor's neighbours, and notifies it of this virtual node.
    fn stabilise(&mut self, index: usize, out: &mut Out) {
        let by = Point { at: self.virtuals[index].at, node: self.me };
        if self.virtuals[index].successors.is_empty() {
            self.rebuild_successors(index);
        }
        let Some(&successor) = self.virtuals[index].successors.first() else { return };
        // Sends no second request to the same successor. A pending request to a former successor is replaced.
        if self.virtuals[index].asked.is_some_and(|(point, _)| point == successor) {
            return;
        }
        let until = self.now + TIMEOUT_TICKS;
        self.virtuals[index].asked = Some((successor, until));
        self.schedule_wakeup(until);
        self.send_to(successor.node, Message::Stabilise { of: successor.at, by }, out);
    }

    /// Sends the neighbours to a predecessor that has missed its turn, because it may be dormant.
    fn prompt_predecessor(&mut self, index: usize, out: &mut Out) {
        if let Some((point, seen_at)) = self.virtuals[index].predecessor
            && self.pace.is_enabled()
            && seen_at + PERIOD_TICKS <= self.now
        {
            self.send_to(point.node, self.neighbours(index, point.at), out);
        }
    }

    /// Rebuilds a successor list from all known points.
    fn rebuild_successors(&mut self, index: usize) {
        let own = self.virtuals.iter().map(|table| Point { at: table.at, node: self.me });
        let known = self.virtuals.iter().flat_map(|table| {
            let before = table.predecessor.map(|(point, _)| point);
            table.successors.iter().copied().chain(table.fingers.iter().map(|(_, point)| *point)).chain(before)
        });
        let points: Vec<Point> = own.chain(known).collect();
        self.virtuals[index].merge(self.me, points, self.options.successors);
    }

    fn on_stabilise(&mut self, from: NodeId, of: Position, by: Point, out: &mut Out) {
        if self.phase != Phase::Joined {
            return self.send_not_in_ring(from, None, out);
        }
        let Some(index) = self.virtuals.iter().position(|table| table.at == of) else {
            return out.ignore(from, "this node has no virtual node at that position");
        };
        if by.node != from || by.at == of {
            return out.ignore(from, "invalid sender position");
        }
        let before = self.virtuals[index].predecessor;
        let takes = before.is_none_or(|current| self.accepts_predecessor(by, current, of));
        if takes {
            self.virtuals[index].predecessor = Some((by, self.now));
        }
        if takes && before.is_none_or(|(point, _)| point != by) {
            self.pace.wake_if(true);
            // Informs the previous predecessor at once that it has a new successor. Otherwise it would notice only when
            // it next stabilises.
            if let Some((point, _)) = before.filter(|(point, _)| point.node != by.node) {
                let news = self.neighbours(index, point.at);
                self.send_to(point.node, news, out);
            }
            self.compare_replicas(index, out);
        }
        let answer = self.neighbours(index, by.at);
        self.send_to(from, answer, out);
    }

    fn neighbours(&self, index: usize, to: Position) -> Message {
        let table = &self.virtuals[index];
        let (of, predecessor) = (Point { at: table.at, node: self.me }, table.predecessor.map(|(point, _)| point));
        Message::Neighbours { to, of, predecessor, successors: table.successors.clone() }
    }

    fn send_to(&mut self, to: NodeId, message: Message, out: &mut Out) {
        if to == self.me { self.own.push_back(message) } else { out.send(to, message) }
    }

    fn on_neighbours(
        &mut self,
        from: NodeId,
        to: Position,
        of: Point,
        predecessor: Option<Point>,
        successors: Vec<Point>,
        out: &mut Out,
    ) {
        let Some(index) = self.virtuals.iter().position(|table| table.at == to) else { return };
        if self.phase != Phase::Joined || of.node != from {
            return;
        }
        let (me, others) = (self.me, self.options.successors);
        let table = &mut self.virtuals[index];
        let is_prompt = table.asked.take_if(|(point, _)| *point == of).is_none() && self.pace.is_dormant();
        if table.successors.first() != Some(&of) {
            // Ignores the response, because its sender is not the current successor.
            return;
        }
        let between = predecessor.filter(|point| {
            let way = table.at.way_to(point.at);
            0 < way && way < table.at.way_to(of.at)
        });
        let replicas = table.replicas(me, self.options.replicas);
        let list = between.into_iter().chain([of]).chain(successors).take(MAX_LIST + 2);
        let is_new = table.set_list(me, list.filter(|point| !self.suspects.contains_key(&point.node)), others);
        self.pace.wake_if(is_new);
        if !is_new && !is_prompt {
            return;
        }
        let has_changed = table.successors.first() != Some(&of);
        if table.replicas(me, self.options.replicas) != replicas {
            self.compare_replicas(index, out);
        }
        if has_changed || is_prompt {
            self.stabilise(index, out);
        }
    }

    /// Removes a node from the routing tables for this many ticks, even if other nodes still list it. The node may
    /// return sooner if it sends a message that shows it to be part of the ring.
    fn exclude(&mut self, node: NodeId, ticks: u64, out: &mut Out) {
        if node == self.me {
            return;
        }
        self.suspects.insert(node, self.now + ticks);
        let (me, copies) = (self.me, self.options.replicas);
        let seen = |table: &VirtualNode| (table.successors.first().copied(), table.replicas(me, copies));
        let before: Vec<_> = self.virtuals.iter().map(seen).collect();
        self.pace.wake_if(self.known_nodes().contains(&node));
        self.virtuals.iter_mut().for_each(|table| table.remove_node(node));
        if self.phase != Phase::Joined {
            return;
        }
        for (index, (first, replicas)) in before.into_iter().enumerate() {
            if self.virtuals[index].successors.first().copied() != first {
                self.stabilise(index, out);
            }
            if self.virtuals[index].replicas(me, copies) != replicas {
                self.compare_replicas(index, out);
            }
        }
    }

    /// Treats an unresponsive node as failed.
    fn suspect(&mut self, node: NodeId, out: &mut Out) {
        debug!("{} suspects {node}", self.me);
        self.exclude(node, SUSPECT_TICKS, out);
        let waiting: Vec<u64> =
            self.lookups.iter().filter(|(_, lookup)| lookup.waits_for(node)).map(|(&id, _)| id).collect();
        waiting.into_iter().for_each(|id| self.skip_node(node, id, out));
        self.retry_operations(node, None);
    }

    // Helpers and observers.

    const fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    /// All other nodes in the tables.
    fn known_nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = self.points().into_iter().map(|point| point.node).collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes.retain(|&node| node != self.me);
        nodes
    }

    /// All known points, this node's own included, in the order of the ring.
    #[must_use]
    pub fn points(&self) -> Vec<Point> {
        let mut points: Vec<Point> = Vec::new();
        for table in &self.virtuals {
            points.push(Point { at: table.at, node: self.me });
            points.extend(&table.successors);
            points.extend(table.fingers.iter().map(|(_, point)| *point));
            points.extend(table.predecessor.map(|(point, _)| point));
        }
        points.sort_unstable();
        points.dedup();
        points
    }

    /// This node.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.me
    }

    /// Its relation to the ring.
    #[must_use]
    pub const fn phase(&self) -> &Phase {
        &self.phase
    }

    /// The tables of its virtual nodes, in the order of the ring.
    #[must_use]
    pub fn virtuals(&self) -> &[VirtualNode] {
        &self.virtuals
    }

    /// The keys that it holds.
    #[must_use]
    pub const fn items(&self) -> &Items {
        &self.items
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub(crate) fn check_invariants(&self) {
        for table in &self.virtuals {
            let ways = || table.successors.iter().map(|point| table.at.way_to(point.at));
            let clockwise = ways().zip(ways().skip(1)).all(|(one, next)| one < next);
            assert!(clockwise && ways().next() != Some(0), "successors out of order: {table:?}");
            assert!(table.successors.len() <= MAX_LIST, "too many successors");
        }
        for lookup in self.lookups.values() {
            lookup.check_invariants();
        }
    }
}

/// Ends join or leave requests with an unknown outcome.
fn fail_all(requests: impl Iterator<Item = RequestId>, why: &'static str, out: &mut Out) {
    requests.for_each(|request| done(request, Err(Failure::Unknown(why)), out));
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A starting node joins the ring, unless it had left the ring before. A node that had left finishes handing off its
/// remaining keys.
fn initial_phase(durable: &DurableState) -> Phase {
    mutant!(DhtLeavesWithKeys if durable.left => return Phase::Left);
    match (durable.left, durable.dht.is_empty()) {
        (false, _) => Phase::Joining { pause: 0, defers: false },
        (true, true) => Phase::Left,
        (true, false) => Phase::Leaving { waiting: Vec::new(), deadline: 0 },
    }
}

impl Chord {
    /// `notify` (§4.4 of the Chord paper): a virtual node accepts a candidate that is closer than its predecessor. It
    /// accepts any candidate if its predecessor has been silent for too long.
    fn accepts_predecessor(&self, candidate: Point, (current, seen_at): (Point, u64), own: Position) -> bool {
        mutant!(DhtKeepsPredecessor => return candidate == current || seen_at + LATE_TICKS <= self.now);
        candidate == current || candidate.at.is_within(current.at, own) || seen_at + LATE_TICKS <= self.now
    }

    /// A leaving node notifies all nodes in its tables, so that they need not wait for a timeout.
    fn announce_leave(&self, out: &mut Out) {
        mutant!(DhtLeavesUnsaid => return);
        self.known_nodes().into_iter().for_each(|node| out.send(node, Message::Leaving {}));
    }
}
