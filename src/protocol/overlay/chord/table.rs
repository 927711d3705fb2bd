//! A virtual node's tables: its predecessor, its successors, and fingers to distant points.

use crate::overlay::ring::{Point, Position};
use crate::types::NodeId;

/// The longest successor list accepted from any node.
pub const MAX_LIST: usize = 64;

/// The tables of one virtual node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VirtualNode {
    /// The virtual node's position on the ring.
    pub at: Position,
    /// The predecessor on the ring, if known, and the tick of the last message from it.
    pub predecessor: Option<(Point, u64)>,
    /// The next points in clockwise order; empty if this is the only point.
    pub successors: Vec<Point>,
    /// The finger table, by ascending exponent e: the first point at or after `at + 2ᵉ`. Fingers that equal the
    /// successor are omitted.
    pub fingers: Vec<(u32, Point)>,
    /// The exponent of the finger that was refreshed last.
    pub(super) fixed: u32,
    /// The successor with a pending `Stabilise`, and the deadline for its response.
    pub(super) asked: Option<(Point, u64)>,
}

impl VirtualNode {
    pub(super) const fn new(at: Position) -> Self {
        Self { at, predecessor: None, successors: Vec::new(), fingers: Vec::new(), fixed: 63, asked: None }
    }

    /// Replaces the successor list with these points. The list is cut after `others` distinct other nodes, or at the
    /// first point that is out of clockwise order or wraps past this virtual node. Returns whether the list has
    /// changed.
    pub(super) fn set_list(&mut self, me: NodeId, points: impl IntoIterator<Item = Point>, others: usize) -> bool {
        let mut next: Vec<Point> = Vec::with_capacity(self.successors.len());
        let (mut way, mut nodes) = (0, 0);
        for point in points {
            let further = self.at.way_to(point.at);
            if further <= way {
                continue;
            }
            way = further;
            nodes += usize::from(point.node != me && next.iter().all(|known| known.node != point.node));
            next.push(point);
            if nodes == others || next.len() == MAX_LIST {
                break;
            }
        }
        let is_new = next != self.successors;
        self.successors = next;
        is_new
    }

    /// Adds more points to the known successors.
    pub(super) fn merge(&mut self, me: NodeId, more: impl IntoIterator<Item = Point>, others: usize) {
        let mut points: Vec<Point> = self.successors.iter().copied().chain(more).collect();
        points.sort_unstable_by_key(|point| self.at.way_to(point.at));
        self.set_list(me, points, others);
    }

    /// Removes a node from all tables.
    pub(super) fn remove_node(&mut self, node: NodeId) {
        self.successors.retain(|point| point.node != node);
        self.fingers.retain(|(_, point)| point.node != node);
        self.predecessor = self.predecessor.filter(|(point, _)| point.node != node);
        self.asked = self.asked.filter(|(point, _)| point.node != node);
    }

    /// Sets the finger for `at + 2ᵉ` to the result of a lookup. The same point is also the finger for every larger
    /// exponent whose start is not after it, so this pass skips those exponents.
    pub(super) fn set_finger(&mut self, exponent: u32, point: Point) {
        // If the lookup wrapped around to this virtual node itself, the result applies to all larger exponents.
        let last = self.at.way_to(point.at).checked_ilog2().unwrap_or(u64::BITS - 1).max(exponent);
        for exponent in exponent..=last {
            match self.fingers.binary_search_by_key(&exponent, |(exponent, _)| *exponent) {
                Ok(row) => self.fingers[row].1 = point,
                Err(row) => self.fingers.insert(row, (exponent, point)),
            }
        }
        if self.fixed == exponent {
            self.fixed = last;
        }
    }

    pub(super) fn finger(&self, exponent: u32) -> Option<Point> {
        let row = self.fingers.binary_search_by_key(&exponent, |(exponent, _)| *exponent).ok()?;
        self.fingers.get(row).map(|(_, point)| *point)
    }

    /// The exponent of the next finger to refresh. Exponents cycle upwards, and skip the fingers that would equal the
    /// successor.
    pub(super) fn next_finger(&mut self) -> Option<u32> {
        let way = self.at.way_to(self.successors.first()?.at);
        // The start `at + 2ᵉ` must be after the successor.
        let least = u64::BITS - way.leading_zeros();
        self.fingers.retain(|(exponent, _)| *exponent >= least);
        if least >= u64::BITS {
            return None;
        }
        self.fixed = if self.fixed < u64::BITS - 1 { (self.fixed + 1).max(least) } else { least };
        Some(self.fixed)
    }

    /// The position `at + 2ᵉ`, which the finger with exponent e must be at or after.
    #[must_use]
    pub const fn start(&self, exponent: u32) -> Position {
        self.at.plus(1 << exponent)
    }

    /// The owners of the keys that directly follow this virtual node: the first `count` distinct nodes of the successor
    /// list that are not in `silent`. If there are too few, this node is appended.
    #[must_use]
    pub(crate) fn owners(&self, me: NodeId, count: usize, silent: &[NodeId]) -> Vec<Point> {
        let answers = |point: &Point| !silent.contains(&point.node);
        distinct_nodes(self.successors.iter().copied().filter(answers), Point { at: self.at, node: me }, count)
    }

    /// Whether a position is in this virtual node's arc; `false` while its predecessor is unknown.
    pub(super) fn owns(&self, at: Position) -> bool {
        self.predecessor.is_some_and(|(before, _)| at.is_within(before.at, self.at))
    }

    /// The owners of this virtual node's own keys.
    #[must_use]
    pub(crate) fn own(&self, me: NodeId, count: usize) -> Vec<Point> {
        let own = Point { at: self.at, node: me };
        distinct_nodes(std::iter::once(own).chain(self.successors.iter().copied()), own, count)
    }

    /// The other nodes that must hold copies of this virtual node's keys.
    #[must_use]
    pub fn replicas(&self, me: NodeId, replicas: usize) -> Vec<NodeId> {
        self.own(me, replicas).into_iter().skip(1).map(|point| point.node).collect()
    }
}

fn distinct_nodes(points: impl Iterator<Item = Point>, last: Point, count: usize) -> Vec<Point> {
    let mut owners: Vec<Point> = Vec::with_capacity(count);
    for point in points.chain([last]) {
        if owners.len() == count {
            break;
        }
        if owners.iter().all(|owner| owner.node != point.node) {
            owners.push(point);
        }
    }
    owners
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(at: u64, node: u32) -> Point {
        Point { at: Position(at), node: NodeId::new(node).unwrap() }
    }

    #[test]
    fn successor_lists_are_ordered_and_bounded() {
        let me = NodeId::new(1).unwrap();
        let mut table = VirtualNode::new(Position(100));
        let points =
            [point(110, 2), point(105, 9), point(120, 1), point(130, 2), point(5, 3), point(50, 4), point(101, 5)];
        table.set_list(me, points, 3);
        assert_eq!(table.successors, [point(110, 2), point(120, 1), point(130, 2), point(5, 3), point(50, 4)]);
        assert_eq!(table.owners(me, 3, &[]), [point(110, 2), point(120, 1), point(5, 3)]);
        assert_eq!(table.own(me, 3), [point(100, 1), point(110, 2), point(5, 3)]);
        table.merge(me, [point(103, 7), point(2, 8)], 3);
        assert_eq!(table.successors, [point(103, 7), point(110, 2), point(120, 1), point(130, 2), point(2, 8)]);
        table.remove_node(NodeId::new(7).unwrap());
        assert_eq!(table.successors[0], point(110, 2));
        let alone = VirtualNode::new(Position(7));
        assert_eq!(alone.owners(me, 3, &[]), [point(7, 1)]);
    }

    #[test]
    fn fingers_start_beyond_the_successor() {
        let me = NodeId::new(1).unwrap();
        let mut table = VirtualNode::new(Position(100));
        assert_eq!(table.next_finger(), None);
        table.set_list(me, [point(100 + (1 << 60), 2)], 3);
        let exponents: Vec<u32> = (0..6).filter_map(|_| table.next_finger()).collect();
        assert_eq!(exponents, [61, 62, 63, 61, 62, 63]);
        table.set_finger(61, point(100 + (1 << 61), 4));
        table.set_finger(63, point(100 + (1 << 63), 5));
        table.set_finger(61, point(101 + (1 << 61), 6));
        assert_eq!(table.fingers, [(61, point(101 + (1 << 61), 6)), (63, point(100 + (1 << 63), 5))]);
    }

    #[test]
    fn lookup_result_sets_every_finger_whose_start_precedes_it() {
        let me = NodeId::new(1).unwrap();
        let mut table = VirtualNode::new(Position(100));
        table.set_list(me, [point(100 + (1 << 50), 2)], 3);
        assert_eq!(table.next_finger(), Some(51));
        let far = point(100 + (1 << 53), 3);
        table.set_finger(51, far);
        assert_eq!(table.fingers, [(51, far), (52, far), (53, far)]);
        assert_eq!(table.next_finger(), Some(54), "what is known is not looked up");
        // A late response to an earlier lookup does not change which exponent is next.
        table.set_finger(51, far);
        assert_eq!(table.next_finger(), Some(55));
        // There is no other point after this one.
        table.set_finger(55, point(100, 1));
        assert_eq!((table.finger(63), table.next_finger()), (Some(point(100, 1)), Some(51)));
        // A result that precedes the finger's start sets only the requested finger, and no later ones.
        table.set_finger(60, point(101, 4));
        assert_eq!([59, 60, 61].map(|exponent| table.finger(exponent).unwrap().node.number()), [1, 4, 1]);
    }
}
