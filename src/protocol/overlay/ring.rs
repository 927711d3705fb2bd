//! Consistent hashing: keys and nodes share one ring, which determines the owner of each key (Karger et al.,
//! "Consistent Hashing and Random Trees", 1997).
//!
//! A key belongs to the first node at or after its position, clockwise. A node that joins or leaves moves only the keys
//! between itself and the point before it: about one in n. With one point per node the arcs would be very unequal (the
//! longest is about ln n times the mean), so each node has several points, its *virtual nodes*.
//!
//! The hash is xxh3 with 64 bits. It is specified, so every build computes the same positions. A node's points follow
//! from its id alone, so a node that knows another one also knows its points.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use serde::{Deserialize, Serialize};
pub use synod_api::ring::Position;

use crate::types::NodeId;

/// A virtual node: a position, and its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Point {
    /// The position.
    pub at: Position,
    /// The node.
    pub node: NodeId,
}

/// The points of a node, in the order of the ring.
#[must_use]
pub(crate) fn points_of(node: NodeId, virtual_nodes: u32) -> Vec<Point> {
    let mut points: Vec<Point> =
        (0..virtual_nodes).map(|number| Point { at: Position::of_node(node, number), node }).collect();
    points.sort_unstable();
    points
}

/// A ring with the points of all nodes. Lookups do not use it: they follow each node's routing tables.
#[derive(Debug, Clone, Default)]
pub struct Ring {
    points: BTreeMap<Position, NodeId>,
}

impl Ring {
    /// Adds a node with this number of points. If two nodes have the same point, the first one keeps it.
    pub fn add(&mut self, node: NodeId, virtual_nodes: u32) {
        for point in points_of(node, virtual_nodes) {
            self.points.entry(point.at).or_insert(node);
        }
    }

    /// Removes a node.
    #[cfg(test)]
    pub(crate) fn remove(&mut self, node: NodeId) {
        self.points.retain(|_, owner| *owner != node);
    }

    /// The first `count` distinct nodes at or after a position, clockwise: the owners of a key there.
    #[must_use]
    pub fn owners(&self, at: Position, count: usize) -> Vec<NodeId> {
        let mut owners = Vec::with_capacity(count);
        for (_, &node) in self.points.range(at..).chain(self.points.range(..at)) {
            if owners.len() == count {
                break;
            }
            if !owners.contains(&node) {
                owners.push(node);
            }
        }
        owners
    }

    /// The share of the ring that belongs to each node; the shares add up to 1.
    #[must_use]
    pub fn shares(&self) -> BTreeMap<NodeId, f64> {
        let mut shares = BTreeMap::new();
        let Some((&last, _)) = self.points.last_key_value() else { return shares };
        let mut before = last;
        for (&at, &node) in &self.points {
            // A single point owns the whole ring.
            let way = if before == at { u64::MAX } else { before.way_to(at) };
            *shares.entry(node).or_insert(0.0) += way as f64 / 2_f64.powi(64);
            before = at;
        }
        shares
    }

    /// All points in order.
    pub fn points(&self) -> impl Iterator<Item = Point> + '_ {
        self.points.iter().map(|(&at, &node)| Point { at, node })
    }

    /// The first point after this position.
    #[must_use]
    pub fn after(&self, at: Position) -> Option<Point> {
        let next = self.points.range((Excluded(at), Unbounded)).next().or_else(|| self.points.first_key_value());
        next.map(|(&at, &node)| Point { at, node })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    #[test]
    fn positions_are_the_same_in_every_build() {
        assert_eq!(Position::of_key("hello").to_string(), "74b07ed397a89e92");
        assert_ne!(Position::of_node(id(8000), 0), Position::of_key("8000/0"));
    }

    #[test]
    fn arcs_wrap_around() {
        let at = Position;
        for (position, from, to, within) in [
            (5, 3, 7, true),
            (3, 3, 7, false),
            (7, 3, 7, true),
            (8, 3, 7, false),
            (1, u64::MAX - 1, 2, true),
            (u64::MAX, u64::MAX - 1, 2, true),
            (u64::MAX - 1, u64::MAX - 1, 2, false),
            (9, 4, 4, true),
            (4, 4, 4, true),
        ] {
            assert_eq!(at(position).is_within(at(from), at(to)), within, "{position} in ({from}, {to}]");
        }
        assert_eq!(at(u64::MAX).way_to(at(1)), 2);
        assert_eq!(at(u64::MAX).plus(2), at(1));
        assert_eq!("00000000000000ff".parse::<Position>(), Ok(at(255)));
        for text in ["", "ff", "00000000000000fg", "+0000000000000ff", "00000000000000ff0"] {
            assert!(text.parse::<Position>().is_err(), "{text}");
        }
    }

    /// A simple model: all points in a list, searched from the beginning.
    fn model_owners(nodes: &[NodeId], virtual_nodes: u32, at: Position, count: usize) -> Vec<NodeId> {
        let mut points: Vec<Point> = nodes.iter().flat_map(|&node| points_of(node, virtual_nodes)).collect();
        points.sort_by_key(|point| at.way_to(point.at));
        let mut owners: Vec<NodeId> = Vec::new();
        for point in points {
            if !owners.contains(&point.node) {
                owners.push(point.node);
            }
        }
        owners.truncate(count);
        owners
    }

    proptest::proptest! {
        #[test]
        fn owners_are_the_next_distinct_nodes(nodes in proptest::collection::btree_set(1..10_000_u32, 1..30), v in 1..6_u32, key: u64) {
            let nodes: Vec<NodeId> = nodes.into_iter().map(id).collect();
            let mut ring = Ring::default();
            nodes.iter().for_each(|&node| ring.add(node, v));
            let owners = ring.owners(Position(key), 3);
            assert_eq!(owners, model_owners(&nodes, v, Position(key), 3));
            assert_eq!(owners.len(), nodes.len().min(3));
            let sum: f64 = ring.shares().values().sum();
            assert!((sum - 1.0).abs() < 1e-9, "{sum}");
        }

        /// A new node takes keys from other nodes, and no other keys move. When the node leaves, its keys return to
        /// their previous owners.
        #[test]
        fn join_moves_only_the_new_nodes_keys(nodes in proptest::collection::btree_set(1..10_000_u32, 2..30), v in 1..6_u32) {
            let mut nodes: Vec<NodeId> = nodes.into_iter().map(id).collect();
            let newcomer = nodes.pop().unwrap();
            let mut ring = Ring::default();
            nodes.iter().for_each(|&node| ring.add(node, v));
            let keys: Vec<Position> = (0..200).map(|key| Position::of_key(&format!("key {key}"))).collect();
            let before: Vec<NodeId> = keys.iter().map(|&key| ring.owners(key, 1)[0]).collect();
            ring.add(newcomer, v);
            for (&key, &owner) in keys.iter().zip(&before) {
                let now = ring.owners(key, 1)[0];
                assert!(now == owner || now == newcomer);
            }
            ring.remove(newcomer);
            assert!(keys.iter().zip(&before).all(|(&key, &owner)| ring.owners(key, 1)[0] == owner));
        }
    }

    /// With more virtual nodes the shares become more equal: the deviation falls with the square root of their number.
    #[test]
    fn more_virtual_nodes_balance_the_ring_better() {
        let longest = |virtual_nodes: u32| {
            let mut ring = Ring::default();
            (1..=200).for_each(|node| ring.add(id(node), virtual_nodes));
            ring.shares().into_values().fold(0.0, f64::max) * 200.0
        };
        let (one, eight, many) = (longest(1), longest(8), longest(64));
        assert!(one > 3.5 && one > eight && eight > many && many < 1.6, "{one} {eight} {many}");
    }
}
