//! Member sets, majorities and vote tallies.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::types::NodeId;

/// The members of a cluster, including this node, in ascending order. Never empty. Clones share one allocation, because
/// each protocol of a node has a copy and compares it at every step.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Members(Arc<[NodeId]>);

impl Members {
    /// Creates a set of members; `None` if it is empty or contains the guest.
    #[must_use]
    pub fn new(ids: impl IntoIterator<Item = NodeId>) -> Option<Self> {
        let ids: BTreeSet<NodeId> = ids.into_iter().collect();
        (!ids.is_empty() && !ids.contains(&NodeId::GUEST)).then(|| Self(ids.into_iter().collect()))
    }

    /// Whether a node is a member.
    #[must_use]
    pub fn contains(&self, id: NodeId) -> bool {
        self.0.binary_search(&id).is_ok()
    }

    /// All members in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().copied()
    }

    /// All members but one, in ascending order.
    pub fn others(&self, me: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        self.iter().filter(move |&id| id != me)
    }

    /// The majority with the highest IDs.
    pub(crate) fn highest_majority(&self) -> Self {
        Self(self.0[self.len().saturating_sub(self.majority())..].into())
    }

    /// The number of members.
    #[must_use]
    #[allow(clippy::len_without_is_empty, reason = "a cluster is never empty")]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The smallest number of members such that any two such sets overlap: 3 of 5, 3 of 4, 2 of 3.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.len() / 2 + 1
    }

    /// The smallest number of members that intersects every majority: 3 of 5, 2 of 4, 2 of 3, 1 of 2.
    #[must_use]
    pub fn blocking(&self) -> usize {
        self.len() - self.majority() + 1
    }
}

/// The members whose majorities form quorums. While it is *joint*, a quorum needs a majority of both sets.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Configuration {
    /// The members.
    pub members: Members,
    /// The previous members, while a membership change is in progress.
    pub previous: Option<Members>,
}

impl Configuration {
    /// The member sets: one, or two if it is joint.
    pub fn sets(&self) -> impl Iterator<Item = &Members> {
        [&self.members].into_iter().chain(&self.previous)
    }

    /// Whether a node is in either set.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.sets().any(|members| members.contains(node))
    }

    /// The nodes of both sets.
    #[must_use]
    pub fn nodes(&self) -> Members {
        let both = self.previous.as_ref().and_then(|previous| Members::new(previous.iter().chain(self.members.iter())));
        both.unwrap_or_else(|| self.members.clone())
    }
}

impl From<Members> for Configuration {
    fn from(members: Members) -> Self {
        Self { members, previous: None }
    }
}

/// The distinct members that have responded. A duplicate response has no effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Tally(BTreeSet<NodeId>);

impl Tally {
    /// Removes the response of a node that has lost its state.
    pub(crate) fn remove(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Whether a node has responded.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.0.contains(&node)
    }

    /// Whether a majority of each set has responded.
    #[must_use]
    pub fn is_quorum(&self, configuration: &Configuration) -> bool {
        configuration.sets().all(|members| self.is_majority(members))
    }

    /// The members that have not responded.
    #[must_use]
    pub fn missing(&self, members: &Members) -> Vec<NodeId> {
        members.iter().filter(|id| !self.0.contains(id)).collect()
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The number of other members that must respond to a node that has lost its state. With N members and majorities of
/// size m it is N − m + 1, so that the responders intersect every majority.
#[must_use]
pub fn needed(members: &Members) -> usize {
    mutant!(AsksOneTooFew => return members.blocking() - 1);
    members.blocking()
}

impl Tally {
    /// Counts a response. A node counts only once.
    pub fn add(&mut self, from: NodeId) {
        mutant!(CountsTwice if self.0.contains(&from) => let from = NodeId::GUEST);
        self.0.insert(from);
    }

    /// Whether a majority of these members has responded.
    #[must_use]
    pub(crate) fn is_majority(&self, members: &Members) -> bool {
        let votes = self.0.iter().filter(|&&node| members.contains(node)).count();
        mutant!(CountsTwice => let votes = self.0.len());
        mutant!(MajorityMinusOne => let votes = votes + 1);
        votes >= members.majority()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    #[test]
    fn majority_is_more_than_half() {
        for (size, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)] {
            assert_eq!(Members::new((1..=size).map(id)).unwrap().majority(), majority, "of {size}");
        }
        assert!(Members::new([]).is_none());
        assert!(Members::new([id(1), NodeId::GUEST]).is_none());
    }

    #[test]
    fn tally_counts_each_member_once() {
        let members = Members::new((1..=3).map(id)).unwrap();
        let mut tally = Tally::default();
        tally.add(id(1));
        tally.add(id(1));
        assert!(!tally.is_majority(&members));
        assert_eq!(tally.missing(&members), [id(2), id(3)]);
        tally.add(id(3));
        assert!(tally.is_majority(&members));
        let others = Members::new([1, 4, 5].map(id)).unwrap();
        assert!(!tally.is_majority(&others), "non-members do not count");
    }
}
