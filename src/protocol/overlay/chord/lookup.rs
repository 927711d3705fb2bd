//! Lookups find the owners of a position on the ring, and record the route.

use log::debug;
use rand::seq::SliceRandom;

use super::table::{MAX_LIST, VirtualNode};
use super::{Chord, Message, Phase, TIMEOUT_TICKS};
use crate::Out;
use crate::overlay::MAX_HOPS;
use crate::overlay::ring::{Point, Position};
use crate::types::NodeId;

/// How many next hops a response suggests. With several, the initiator can skip a failed node without an extra query.
const NEXT_HOPS: usize = 3;
/// How many nodes a lookup from outside the ring tries as its first hop. A node with more contacts than this may try
/// more.
const ENTRY_NODES: usize = 8;
/// The maximum number of suspected nodes listed in a `Find`.
const MAX_SILENT: usize = 64;
/// The delay before a joining node retries its lookup.
const PAUSE_TICKS: u64 = 20;

/// The purpose of a lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A client's call, or a key handoff.
    Operation(u64),
    /// Finds a finger.
    Finger { index: usize, exponent: u32 },
    /// Checks a finger by querying only the node that it points to.
    Confirm { index: usize, exponent: u32 },
    /// Finds the positions of a joining node.
    Join,
    /// Detects a split ring, by looking up a virtual node's own position through another member.
    Outside { index: usize },
}

/// A running lookup.
#[derive(Debug, Clone)]
pub(super) struct Lookup {
    pub(super) purpose: Purpose,
    target: Position,
    /// The queried node, and the deadline for its response.
    pub(super) asked: Option<(Point, u64)>,
    /// The nodes that have responded, this node first.
    route: Vec<NodeId>,
    /// The candidates for the next hop. The last element is the closest to the target.
    candidates: Vec<Point>,
    /// The nodes that remain to be tried as the first hop. The list is cleared once a node in the ring responds.
    entry_nodes: Vec<NodeId>,
    tried: Vec<NodeId>,
    /// The distance to the target from the last node that responded.
    way: Option<u64>,
}

impl Lookup {
    /// The deadline for the next response.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.asked.map(|(_, until)| until)
    }

    pub(super) fn waits_for(&self, node: NodeId) -> bool {
        self.asked.is_some_and(|(point, _)| point.node == node)
    }

    fn add_candidates(&mut self, points: impl IntoIterator<Item = Point>) {
        for point in points.into_iter().take(MAX_LIST) {
            let way = point.at.way_to(self.target);
            let closer = self.way.is_none_or(|last| way < last);
            if closer && !self.tried.contains(&point.node) {
                self.candidates.push(point);
            }
        }
        self.candidates.sort_unstable_by_key(|point| std::cmp::Reverse(point.at.way_to(self.target)));
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.route.len() <= MAX_HOPS, "a route of {} hops", self.route.len());
        let mut seen = self.route.clone();
        seen.sort_unstable();
        seen.dedup();
        assert!(seen.len() == self.route.len(), "a loop: {:?}", self.route);
    }
}

/// Collects the virtual nodes that most closely precede a target position, at most one per physical node.
struct Nearest {
    target: Position,
    /// A candidate is kept only if its distance to the target is less than this.
    way: u64,
    /// Each point with its distance, the closest first.
    points: Vec<(u64, Point)>,
}

impl Nearest {
    /// Keeps the points closest to the target. The input must be in descending ring order.
    fn add_candidates(&mut self, me: NodeId, points: impl Iterator<Item = Point>) {
        for point in points {
            let left = point.at.way_to(self.target);
            if left == 0 || left >= self.way || point.node == me {
                continue;
            }
            if self.points.get(NEXT_HOPS - 1).is_some_and(|(other, _)| *other <= left) {
                // The input is sorted, so all remaining candidates are even farther from the target.
                break;
            }
            self.points.retain(|(other, held)| held.node != point.node || *other <= left);
            if self.points.iter().all(|(_, held)| held.node != point.node) {
                self.points.push((left, point));
                self.points.sort_unstable();
                self.points.truncate(NEXT_HOPS);
            }
        }
    }
}

/// The result of resolving a position from the local tables: its owners, or closer points to query.
enum Resolution {
    Owners(Vec<Point>),
    Nearer(Vec<Point>),
}

impl Chord {
    /// Looks up the owners of a position; starts from the node's own tables if it is part of the ring.
    pub(super) fn look_up(&mut self, target: Position, purpose: Purpose, out: &mut Out) {
        if self.phase != Phase::Joined {
            return self.look_up_from_outside(target, purpose, out);
        }
        let route = vec![self.me];
        match self.resolve_locally(target, &[]) {
            Resolution::Owners(owners) => self.on_lookup_done(purpose, owners, route, out),
            Resolution::Nearer(points) => {
                let mut lookup = self.new_lookup(target, purpose);
                lookup.way = Some(u64::MAX);
                lookup.add_candidates(points);
                self.begin_lookup(lookup, out);
            }
        }
    }

    /// Refreshes a finger table entry. The node that the finger points to can confirm in one step that the entry is
    /// still correct. A full lookup follows only if another node has joined in between, or if there is no response.
    pub(super) fn fix_finger(&mut self, index: usize, exponent: u32, out: &mut Out) {
        let table = &self.virtuals[index];
        let target = table.start(exponent);
        let Some(point) = table.finger(exponent).filter(|point| point.node != self.me) else {
            return self.look_up(target, Purpose::Finger { index, exponent }, out);
        };
        self.confirm_finger(point, target, Purpose::Confirm { index, exponent }, out);
    }

    fn begin_lookup(&mut self, lookup: Lookup, out: &mut Out) {
        let id = self.new_id();
        self.lookups.insert(id, Box::new(lookup));
        self.query_next(id, out);
    }

    /// Looks up the owners of a position, starting from another node.
    pub(super) fn look_up_from_outside(&mut self, target: Position, purpose: Purpose, out: &mut Out) {
        let mut lookup = self.new_lookup(target, purpose);
        let mut entry_nodes = self.contacts.clone();
        if self.phase != Phase::Joined {
            entry_nodes.extend(self.known_nodes().into_iter().filter(|node| !self.contacts.contains(node)));
        }
        entry_nodes.retain(|node| !self.suspects.contains_key(node));
        if entry_nodes.is_empty() {
            entry_nodes.clone_from(&self.contacts);
        }
        entry_nodes.shuffle(&mut self.rng);
        let outside = matches!(purpose, Purpose::Outside { .. });
        entry_nodes.truncate(if outside { 1 } else { ENTRY_NODES.max(self.contacts.len().min(MAX_HOPS)) });
        lookup.entry_nodes = entry_nodes;
        self.begin_lookup(lookup, out);
    }

    /// Checks for a split ring: looks up the position of one of this node's virtual nodes, starting at another member.
    /// If both nodes are in the same ring, the result is that virtual node, followed by its successors.
    pub(super) fn check_from_outside(&mut self, index: usize, out: &mut Out) {
        let target = self.virtuals[index].at;
        self.look_up_from_outside(target, Purpose::Outside { index }, out);
    }

    fn new_lookup(&self, target: Position, purpose: Purpose) -> Lookup {
        Lookup {
            purpose,
            target,
            asked: None,
            route: vec![self.me],
            candidates: Vec::new(),
            entry_nodes: Vec::new(),
            tried: vec![self.me],
            way: None,
        }
    }

    /// Resolves a position from the local tables. Returns its owners if this node knows them, and otherwise the closest
    /// preceding virtual nodes. `silent` lists the nodes that did not respond to the initiator; this node may not have
    /// detected their failure yet.
    fn resolve_locally(&self, target: Position, silent: &[NodeId]) -> Resolution {
        let count = self.options.successors;
        // The last local virtual node before the target, and the first one at or after it.
        let last = self.virtuals.iter().min_by_key(|table| table.at.plus(1).way_to(target));
        let next = self.virtuals.iter().min_by_key(|table| target.way_to(table.at));
        if let Some(table) = next
            && let Some((before, _)) = table.predecessor
            && target.is_within(before.at, table.at)
        {
            return Resolution::Owners(table.own(self.me, count));
        }
        let Some(table) = last else { return Resolution::Nearer(Vec::new()) };
        let silent = nodes_to_avoid(table, silent);
        let answers = |point: &Point| !silent.contains(&point.node);
        let successor = table.successors.iter().copied().find(answers);
        if successor.is_none_or(|successor| target.is_within(table.at, successor.at)) {
            return Resolution::Owners(table.owners(self.me, count, silent));
        }
        // Candidates must be closer to the target than any local virtual node, so that the lookup never queries a node
        // twice.
        let mut nearest = Nearest { target, way: table.at.way_to(target), points: Vec::with_capacity(NEXT_HOPS + 1) };
        for table in &self.virtuals {
            nearest.add_candidates(self.me, fingers_farthest_first(table).filter(answers));
            nearest.add_candidates(self.me, table.successors.iter().rev().copied().filter(answers));
        }
        Resolution::Nearer(nearest.points.into_iter().map(|(_, point)| point).collect())
    }

    pub(super) fn on_find(
        &mut self,
        from: NodeId,
        id: u64,
        target: Position,
        upkeep: bool,
        silent: &[NodeId],
        out: &mut Out,
    ) {
        if self.phase != Phase::Joined {
            return self.send_not_in_ring(from, Some(id), out);
        }
        if silent.len() > MAX_SILENT {
            return out.ignore(from, "too many unresponsive nodes listed");
        }
        match self.resolve_locally(target, silent) {
            Resolution::Owners(owners) => out.send(from, Message::Found { id, owners, upkeep }),
            Resolution::Nearer(nearer) => out.send(from, Message::Next { id, nearer, upkeep }),
        }
    }

    pub(super) fn on_next(&mut self, from: NodeId, id: u64, nearer: Vec<Point>, out: &mut Out) {
        let Some(lookup) = self.lookups.get_mut(&id).filter(|lookup| lookup.waits_for(from)) else {
            return debug!("{} ignores a late lookup response from {from}", self.me);
        };
        if matches!(lookup.purpose, Purpose::Confirm { .. }) {
            // The finger's node no longer owns the position, because another node has joined before it. A full lookup
            // is needed.
            return self.fail_lookup(id, out);
        }
        lookup.route.push(from);
        if let Some((point, _)) = lookup.asked.take()
            && lookup.way.is_some()
        {
            lookup.way = Some(point.at.way_to(lookup.target));
        }
        // The first hop may be anywhere on the ring. Every later hop must come closer to the target, so the other first
        // hops are dropped.
        lookup.entry_nodes.clear();
        if lookup.way.is_none() {
            lookup.way =
                nearer.iter().map(|point| point.at.way_to(lookup.target)).max().map(|way| way.saturating_add(1));
        }
        lookup.add_candidates(nearer);
        self.query_next(id, out);
    }

    pub(super) fn on_found(&mut self, from: NodeId, id: u64, owners: Vec<Point>, out: &mut Out) {
        let Some(lookup) = self.lookups.get_mut(&id).filter(|lookup| lookup.waits_for(from)) else {
            return debug!("{} ignores a late lookup response from {from}", self.me);
        };
        lookup.route.push(from);
        if let Some(lookup) = self.lookups.remove(&id) {
            self.on_lookup_done(lookup.purpose, owners, lookup.route, out);
        }
    }

    /// Tries the next candidate, because the queried node is unresponsive or outside the ring.
    pub(super) fn skip_node(&mut self, node: NodeId, id: u64, out: &mut Out) {
        if let Some(lookup) = self.lookups.get_mut(&id).filter(|lookup| lookup.waits_for(node)) {
            lookup.asked = None;
            self.query_next(id, out);
        }
    }

    pub(super) fn tick_lookups(&mut self, out: &mut Out) {
        let asked = self.lookups.values().filter_map(|lookup| lookup.asked);
        let silent: Vec<NodeId> = asked.filter(|(_, until)| *until <= self.now).map(|(point, _)| point.node).collect();
        silent.into_iter().for_each(|node| self.suspect(node, out));
    }

    fn query_next(&mut self, id: u64, out: &mut Out) {
        let Some(lookup) = self.lookups.get_mut(&id) else { return };
        let point = loop {
            let known = lookup.candidates.pop();
            let point = known.or_else(|| lookup.entry_nodes.pop().map(|node| Point { at: lookup.target, node }));
            let Some(point) = point.filter(|_| lookup.route.len() < MAX_HOPS) else { break None };
            let suspected = known.is_some() && self.suspects.contains_key(&point.node);
            if !suspected && !lookup.tried.contains(&point.node) {
                break Some(point);
            }
        };
        match point {
            Some(point) => {
                lookup.tried.push(point.node);
                let until = self.now + TIMEOUT_TICKS;
                lookup.asked = Some((point, until));
                let upkeep = !matches!(lookup.purpose, Purpose::Operation(_) | Purpose::Join);
                let silent =
                    self.suspects.keys().copied().filter(|node| *node != point.node).take(MAX_SILENT).collect();
                out.send(point.node, Message::Find { id, target: lookup.target, upkeep, silent });
                self.schedule_wakeup(until);
            }
            None => self.fail_lookup(id, out),
        }
    }

    fn fail_lookup(&mut self, id: u64, out: &mut Out) {
        if let Some(lookup) = self.lookups.remove(&id) {
            self.on_lookup_failed(lookup.purpose, lookup.route.len() > 1, out);
        }
    }

    fn on_lookup_done(&mut self, purpose: Purpose, mut owners: Vec<Point>, route: Vec<NodeId>, out: &mut Out) {
        owners.truncate(MAX_LIST);
        let leaves = self.phase != Phase::Joined;
        owners.retain(|owner| !(self.suspects.contains_key(&owner.node) || leaves && owner.node == self.me));
        match purpose {
            Purpose::Operation(id) => self.on_owners_found(id, owners, route, out),
            Purpose::Finger { index, exponent } | Purpose::Confirm { index, exponent } => {
                if let Some(&owner) = owners.first() {
                    self.virtuals[index].set_finger(exponent, owner);
                }
            }
            Purpose::Join => self.on_successors_found(owners, out),
            Purpose::Outside { index } => self.on_ring_checked(index, owners, out),
        }
    }

    /// Handles a lookup that has run out of candidates; `is_answered` is whether any node in the ring responded.
    fn on_lookup_failed(&mut self, purpose: Purpose, is_answered: bool, out: &mut Out) {
        match purpose {
            Purpose::Operation(id) => self.pause_operation(id),
            Purpose::Confirm { index, exponent } => {
                let target = self.virtuals[index].start(exponent);
                self.look_up(target, Purpose::Finger { index, exponent }, out);
            }
            Purpose::Finger { .. } | Purpose::Outside { .. } => {}
            Purpose::Join => {
                let is_ring = self.knows_of_ring(is_answered);
                let Phase::Joining { pause, defers } = &mut self.phase else { return };
                // If no node of a ring responded, the other nodes are down or still joining. The joining node with the
                // lowest ID then creates the ring.
                if is_ring || std::mem::replace(defers, false) {
                    *pause = self.now + PAUSE_TICKS;
                } else {
                    self.enter_ring(out);
                }
            }
        }
    }

    /// Records the successors that a joining node has found for one of its virtual nodes.
    fn on_successors_found(&mut self, owners: Vec<Point>, out: &mut Out) {
        let Phase::Joining { pause, .. } = &mut self.phase else { return };
        let Some(index) = self.virtuals.iter().position(|table| table.successors.is_empty()) else { return };
        if owners.is_empty() {
            // Retries later, because the lookup returned only suspected nodes, or this node's own former positions.
            *pause = self.now + PAUSE_TICKS;
            return;
        }
        self.virtuals[index].merge(self.me, owners, self.options.successors);
        self.join_next_position(out);
    }

    /// A joining node looks up the first of its positions without known successors.
    pub(super) fn join_next_position(&mut self, out: &mut Out) {
        match self.virtuals.iter().position(|table| table.successors.is_empty()) {
            Some(next) => self.look_up_from_outside(self.virtuals[next].at.plus(1), Purpose::Join, out),
            None => self.enter_ring(out),
        }
    }

    /// Handles the result of a check for a split ring. If the result has a node between the virtual node and its
    /// successor, that node becomes the new successor. If the result omits the virtual node, the virtual node announces
    /// itself to the next node in the result. That node adopts it as predecessor, and notifies its own previous
    /// predecessor.
    fn on_ring_checked(&mut self, index: usize, owners: Vec<Point>, out: &mut Out) {
        if !self.merges_rings() {
            return;
        }
        let table = &mut self.virtuals[index];
        let by = Point { at: table.at, node: self.me };
        let first = table.successors.first().copied();
        let behind = owners.first().copied().filter(|owner| *owner != by);
        table.merge(self.me, owners, self.options.successors);
        if table.successors.first().copied() != first {
            debug!("{}: found another ring or a newly joined node", self.me);
            table.asked = None;
            self.stabilise(index, out);
        } else if let Some(behind) = behind {
            self.announce_position(by, behind, out);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The nodes that a lookup must avoid: those that its initiator suspects. If the initiator suspects all successors, it
/// is probably cut off itself, so no node is avoided.
fn nodes_to_avoid<'a>(table: &VirtualNode, silent: &'a [NodeId]) -> &'a [NodeId] {
    mutant!(DhtRoutesToTheDead => return &[]);
    let is_cut_off = table.successors.iter().all(|point| silent.contains(&point.node));
    if is_cut_off { &[] } else { silent }
}

/// `closest_preceding_node` (§4.3): a lookup tries the fingers from the farthest, which halves the distance per hop.
fn fingers_farthest_first(table: &VirtualNode) -> impl Iterator<Item = Point> {
    let fingers = table.fingers.iter();
    mutant!(DhtForgetsFingers => let fingers = Default::default());
    fingers.rev().map(|(_, point)| *point)
}

impl Chord {
    /// `fix_fingers` (§4.4): every finger is refreshed periodically, starting with a query to its own node.
    fn confirm_finger(&mut self, finger: Point, target: Position, purpose: Purpose, out: &mut Out) {
        mutant!(DhtFingersStay => return);
        self.begin_lookup(Lookup { candidates: vec![finger], ..self.new_lookup(target, purpose) }, out);
    }

    /// Whether this node knows that a ring exists. If so, a joining node must find the successors of all its positions
    /// before it enters the ring. Otherwise it would mistake arbitrary nodes for its neighbours, and claim all keys in
    /// between. A failed node on the route delays the join only until the failure is detected.
    fn knows_of_ring(&self, is_answered: bool) -> bool {
        mutant!(DhtEntersUnplaced => return false);
        is_answered || !self.known_nodes().is_empty()
    }

    /// Whether this node acts on the result of a check for a split ring. Every node in a ring must do so, or separate
    /// rings would not merge.
    fn merges_rings(&self) -> bool {
        mutant!(DhtRingsStayApart => return false);
        self.phase == Phase::Joined
    }

    /// Announces a virtual node to its successor in a ring that does not know it.
    fn announce_position(&mut self, own: Point, successor: Point, out: &mut Out) {
        mutant!(DhtSaysNothingOutside => return);
        self.send_to(successor.node, Message::Stabilise { of: successor.at, by: own }, out);
    }
}
