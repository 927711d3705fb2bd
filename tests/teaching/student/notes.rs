//! What follows from the student's own commands. Nothing here uses the product's code.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Clone, Default)]
pub(super) struct Notes {
    pub(super) nodes: Vec<u16>,
    pub(super) down: BTreeSet<u16>,
    /// Senders and receivers.
    pub(super) cut: BTreeSet<(u16, u16)>,
    pub(super) is_textbook: bool,
    /// The value that was reported as chosen since the last reset.
    pub(super) chosen: Option<String>,
    /// The values and posts that were definitely refused.
    pub(super) refused: BTreeSet<String>,
    /// The acknowledged posts of the strong board.
    pub(super) posts: BTreeSet<String>,
    /// The posts of the eventual board, each with the nodes that it can have reached.
    pub(super) eventual: BTreeMap<String, BTreeSet<u16>>,
}

impl Notes {
    pub(super) fn up(&self) -> Vec<u16> {
        self.nodes.iter().copied().filter(|node| !self.down.contains(node)).collect()
    }

    /// The running nodes that exchange messages with a node, itself included.
    pub(super) fn reach(&self, node: u16) -> Vec<u16> {
        let is_linked = |&other: &u16| !self.cut.contains(&(node, other)) && !self.cut.contains(&(other, node));
        self.up().into_iter().filter(is_linked).collect()
    }

    /// The nodes that reach a majority.
    pub(super) fn able(&self) -> Vec<u16> {
        self.up().into_iter().filter(|&node| 2 * self.reach(node).len() > self.nodes.len()).collect()
    }

    /// How many more nodes may crash, whichever they are.
    pub(super) fn spare(&self) -> Option<usize> {
        self.able().first()?;
        let without = |node| Self { down: &self.down | &[node].into(), ..self.clone() };
        self.up().into_iter().map(|node| without(node).spare().map_or(0, |spare| spare + 1)).min()
    }

    /// The nodes that are connected to a node, directly or through others.
    pub(super) fn side(&self, node: u16) -> BTreeSet<u16> {
        let grow = |side: BTreeSet<u16>, _| side.into_iter().flat_map(|node| self.reach(node)).collect();
        self.nodes.iter().fold([node].into(), grow)
    }

    /// Whether the cut links form clean partitions.
    pub(super) fn is_clean(&self) -> bool {
        self.cut.iter().all(|&(from, to)| self.cut.contains(&(to, from)))
            && self.up().into_iter().all(|node| self.side(node).len() == self.reach(node).len())
    }

    /// Lets the eventual board's posts cross every intact link.
    pub(super) fn spread(&mut self) {
        for holders in self.eventual.values_mut() {
            for _ in &self.nodes {
                let is_reached = |to: &&u16| holders.iter().any(|&from| !self.cut.contains(&(from, **to)));
                *holders = self.nodes.iter().filter(is_reached).copied().collect();
            }
        }
    }
}
