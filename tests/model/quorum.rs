//! Sets of nodes, and the quorum rules that the models share.

use std::fmt;
use std::ops::{BitAnd, BitOr, Index, IndexMut};

/// A node ID, from 1 to [`MAX_NODES`].
pub(crate) type NodeId = u8;

const MAX_NODES: usize = 5;

/// A set of nodes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Set(u8);

impl Set {
    pub(crate) const EMPTY: Self = Self(0);

    pub(crate) fn of(nodes: &[NodeId]) -> Self {
        nodes.iter().fold(Self::EMPTY, |set, &node| set.with(node))
    }

    /// The nodes 1 to `last`.
    pub(crate) const fn up_to(last: NodeId) -> Self {
        Self((1 << last) - 1)
    }

    pub(crate) const fn with(self, node: NodeId) -> Self {
        Self(self.0 | (1 << (node - 1)))
    }

    pub(crate) const fn without(self, node: NodeId) -> Self {
        Self(self.0 & !(1 << (node - 1)))
    }

    pub(crate) const fn contains(self, node: NodeId) -> bool {
        self.0 & (1 << (node - 1)) != 0
    }

    pub(crate) const fn includes(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    pub(crate) const fn len(self) -> u32 {
        self.0.count_ones()
    }

    pub(crate) const fn iter(self) -> Nodes {
        Nodes(self.0)
    }

    pub(crate) fn select(self, mut keep: impl FnMut(NodeId) -> bool) -> Self {
        self.iter().fold(Self::EMPTY, |set, node| if keep(node) { set.with(node) } else { set })
    }

    pub(crate) fn subsets(self) -> impl Iterator<Item = Self> {
        (0..=self.0).map(Self).filter(move |subset| self.includes(*subset))
    }

    pub(crate) fn is_majority_of(self, members: Self) -> bool {
        (self & members).len() > members.len() / 2
    }

    /// Whether this set has N − majority + 1 of the members.
    pub(crate) fn intersects_every_majority_of(self, members: Self) -> bool {
        (self & members).len() >= members.len().div_ceil(2)
    }
}

impl IntoIterator for Set {
    type Item = NodeId;
    type IntoIter = Nodes;

    fn into_iter(self) -> Nodes {
        self.iter()
    }
}

/// The nodes of a set, in ascending order.
pub(crate) struct Nodes(u8);

impl Iterator for Nodes {
    type Item = NodeId;

    fn next(&mut self) -> Option<NodeId> {
        if self.0 == 0 {
            return None;
        }
        let first = self.0.trailing_zeros() as NodeId + 1;
        self.0 &= self.0 - 1;
        Some(first)
    }
}

impl BitAnd for Set {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl BitOr for Set {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl fmt::Debug for Set {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(*self).finish()
    }
}

/// The member sets that a quorum must cover. They are equal unless the configuration is joint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Configuration {
    pub(crate) old: Set,
    pub(crate) new: Set,
}

impl Configuration {
    /// The configuration at index `view`. The first view, and any view that equals its predecessor, is non-joint. Any
    /// other view is joint with the last non-joint view before it.
    pub(crate) fn of_view(views: &[&[NodeId]], view: u8) -> Self {
        let view = usize::from(view);
        let alone = (1..=view).rev().find(|&view| views[view] == views[view - 1]).unwrap_or(0);
        Self { old: Set::of(views[alone]), new: Set::of(views[view]) }
    }

    pub(crate) fn is_joint(self) -> bool {
        self.old != self.new
    }

    pub(crate) fn nodes(self) -> Set {
        self.old | self.new
    }

    pub(crate) fn is_quorum(self, votes: Set) -> bool {
        votes.is_majority_of(self.old) && votes.is_majority_of(self.new)
    }

    /// Whether the responders intersect every majority of the old and of the new members, as readmission requires.
    pub(crate) fn is_covered_by(self, responders: Set) -> bool {
        responders.intersects_every_majority_of(self.old) && responders.intersects_every_majority_of(self.new)
    }
}

/// One value for each node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct PerNode<T>([T; MAX_NODES]);

impl<T> PerNode<T> {
    /// The nodes whose value satisfies the predicate.
    pub(crate) fn matching(&self, predicate: impl Fn(&T) -> bool) -> Set {
        Set::up_to(MAX_NODES as NodeId).select(|node| predicate(&self[node]))
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter()
    }
}

impl<T> Index<NodeId> for PerNode<T> {
    type Output = T;

    fn index(&self, node: NodeId) -> &T {
        &self.0[usize::from(node - 1)]
    }
}

impl<T> IndexMut<NodeId> for PerNode<T> {
    fn index_mut(&mut self, node: NodeId) -> &mut T {
        &mut self.0[usize::from(node - 1)]
    }
}

/// A crash vector: the newest known incarnation of each node.
pub(crate) type Incarnations = PerNode<u8>;

impl Incarnations {
    /// Takes the element-wise maximum. Returns the nodes whose incarnation rose, since their votes must be discarded.
    pub(crate) fn merge(&mut self, other: &Self) -> Set {
        if self == other {
            return Set::EMPTY;
        }
        let renewed = Set::up_to(MAX_NODES as NodeId).select(|node| other[node] > self[node]);
        renewed.iter().for_each(|node| self[node] = other[node]);
        renewed
    }
}
