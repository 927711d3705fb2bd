//! A copy-on-write B+ tree whose leaves are blocks. A copy shares all nodes; a change copies the shared nodes on its
//! path.
//!
//! Each node has a low key, which its parent keeps: the root's is empty, and a first child has that of its parent. A key
//! belongs to the last child whose low key is not above it. Nodes are split when they are too large, and removed when they
//! are empty; they are not merged, so at worst a row has a block of its own.

use std::hint::black_box;
use std::sync::Arc;
use std::{array, iter, mem};

use smol_str::SmolStr;

use super::block::{Block, common_bytes};

/// A branch with more children is split.
const MOST_CHILDREN: usize = if crate::config::TESTING { 3 } else { 32 };
/// For how many keys at once [`Tree::prefetch`] goes down. A processor has room for about so many misses.
const SIDE_BY_SIDE: usize = 8;

/// The tree, and each of its nodes.
#[derive(Debug, Clone)]
pub(super) enum Tree {
    Block(Block),
    Branch(Arc<Branch>),
}

/// A node above the blocks.
///
/// A binary search of the children would miss the processor's cache at most of its steps. So it searches *hints*, which lie
/// close together: "poor man's normalized keys" in Graefe, "Modern B-tree techniques", 2011, section 3.4.
#[derive(Debug, Clone)]
pub(super) struct Branch {
    /// At least one, each with its low key.
    children: Vec<(SmolStr, Tree)>,
    /// What all low keys but the first begin with.
    prefix: SmolStr,
    /// The [`hint`] of what follows the prefix in each of these keys, and then the highest number.
    hints: [u32; MOST_CHILDREN],
}

impl Branch {
    fn of(children: Vec<(SmolStr, Tree)>) -> Self {
        let mut lows = children.iter().skip(1).map(|(low, _)| low.as_str());
        let (first, last) = (lows.clone().next().unwrap_or_default(), lows.clone().next_back().unwrap_or_default());
        let prefix = &first[..first.floor_char_boundary(common_bytes(first, last))];
        let hints = array::from_fn(|_| lows.next().map_or(u32::MAX, |low| hint(&low[prefix.len()..])));
        Self { prefix: prefix.into(), hints, children }
    }

    /// The child to which a key belongs; the first one for a key that is below them all.
    fn child_for(&self, key: &str) -> usize {
        let Some(rest) = key.strip_prefix(self.prefix.as_str()) else {
            return if key < self.prefix.as_str() { 0 } else { self.children.len() - 1 };
        };
        let hint = hint(rest);
        // A sum and not a search: the compiler then compares several at once, and no load waits for another.
        let below = self.hints.iter().map(|own| u32::from(*own < hint)).sum::<u32>() as usize;
        // Only the whole keys tell the order of those with equal hints.
        let equal = self.hints[below..self.children.len() - 1].iter().take_while(|own| **own == hint).count();
        let undecided = &self.children[below + 1..][..equal];
        below + undecided.partition_point(|(low, _)| low.as_str() <= key)
    }
}

/// The first bytes of a text as a number. A lower text never has a higher one.
fn hint(text: &str) -> u32 {
    let bytes = text.as_bytes();
    let filled = || array::from_fn(|at| bytes.get(at).copied().unwrap_or(0));
    u32::from_be_bytes(bytes.first_chunk().copied().unwrap_or_else(filled))
}

impl Default for Tree {
    fn default() -> Self {
        Self::Block(Block::default())
    }
}

/// One of two trees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    This,
    Other,
}

/// The nodes that a walk has before it, with their low keys; the next one is last.
type Ahead<'a> = Vec<(&'a str, &'a Tree)>;

impl Tree {
    /// The block to which a key belongs, with its low key.
    pub(super) fn find(&self, key: &str) -> (&str, &Block) {
        let (mut low, mut node) = ("", self);
        loop {
            match node {
                Self::Block(block) => return (low, block),
                Self::Branch(branch) => (low, node) = borrowed(&branch.children[branch.child_for(key)]),
            }
        }
    }

    /// Brings the ways to some keys into the processor's cache. A search waits for memory at each step. This takes the same
    /// step for several keys in a row, so the processor waits for them together.
    pub(super) fn prefetch<'a>(&self, mut keys: impl Iterator<Item = &'a str>) {
        loop {
            let mut ways: [_; SIDE_BY_SIDE] = array::from_fn(|_| keys.next().map(|key| (key, self)));
            if ways[1].is_none() {
                return;
            }
            while ways.iter().any(Option::is_some) {
                ways.iter().flatten().for_each(|(_, node)| node.touch());
                for way in &mut ways {
                    *way = way.and_then(|(key, node)| match node {
                        Self::Block(_) => None,
                        Self::Branch(branch) => Some((key, &branch.children[branch.child_for(key)].1)),
                    });
                }
            }
        }
    }

    /// Reads a little of each line of the cache that a search of this node needs.
    fn touch(&self) {
        match self {
            Self::Block(block) => block.touch(),
            Self::Branch(branch) => {
                let Branch { children, prefix, hints } = &**branch;
                black_box((children.len(), prefix.len(), hints[0], hints[MOST_CHILDREN / 2], hints[MOST_CHILDREN - 1]));
            }
        }
    }

    /// Lets `edit` change the block to which a key belongs.
    pub(super) fn edit<T>(&mut self, key: &str, edit: impl FnOnce(&str, &mut Block) -> T) -> T {
        let (result, second) = self.edit_below("", key, edit);
        if let Some(second) = second {
            *self = Self::Branch(Arc::new(Branch::of(vec![(SmolStr::default(), mem::take(self)), second])));
        }
        result
    }

    /// Also returns the second half of this node, if it was split.
    fn edit_below<T>(
        &mut self,
        low: &str,
        key: &str,
        edit: impl FnOnce(&str, &mut Block) -> T,
    ) -> (T, Option<(SmolStr, Self)>) {
        let branch = match self {
            Self::Block(block) => {
                return (edit(low, block), block.split(low).map(|(low, second)| (low, Self::Block(second))));
            }
            Self::Branch(branch) => Arc::make_mut(branch),
        };
        let at = branch.child_for(key);
        let children = &mut branch.children;
        let (low, child) = &mut children[at];
        let (result, second) = child.edit_below(low, key, edit);
        match second {
            Some(second) => {
                // Most branches stay as they are for long, and should not have room for twice as much.
                children.reserve_exact(1);
                children.insert(at + 1, second);
            }
            // The first child stays, because the lowest keys must belong to one.
            None if at > 0 && child.is_empty() => _ = children.remove(at),
            None => return (result, None),
        }
        let second = (children.len() > MOST_CHILDREN).then(|| {
            let second = children.split_off(children.len() / 2);
            children.shrink_to_fit();
            (second[0].0.clone(), Self::Branch(Arc::new(Branch::of(second))))
        });
        *branch = Branch::of(mem::take(children));
        (result, second)
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Block(block) => block.is_empty(),
            Self::Branch(branch) => matches!(&branch.children[..], [(_, only)] if only.is_empty()),
        }
    }

    /// The block to which a key belongs and all after it, with their low keys.
    pub(super) fn blocks_from<'a>(&'a self, key: &'a str) -> impl Iterator<Item = (&'a str, &'a Block)> {
        let mut ahead: Ahead<'a> = vec![("", self)];
        iter::from_fn(move || {
            loop {
                match ahead.pop()? {
                    (low, Self::Block(block)) => return Some((low, block)),
                    (_, Self::Branch(branch)) => enter(&branch.children[branch.child_for(key)..], &mut ahead),
                }
            }
        })
    }

    /// The blocks of both trees, each tree's in order, but without most of those that they share. A shared one is left out
    /// on both sides or on none.
    pub(super) fn unshared<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (Side, &'a str, &'a Block)> {
        let (mut these, mut others): (Ahead<'a>, Ahead<'a>) = (vec![("", self)], vec![("", other)]);
        iter::from_fn(move || {
            loop {
                let side = match (these.last(), others.last()) {
                    (Some((low, this)), Some((other_low, other))) if low == other_low => match (this, other) {
                        (Self::Block(this), Self::Block(other)) if this.is_shared_with(other) => {
                            _ = (these.pop(), others.pop());
                            continue;
                        }
                        (Self::Branch(this), Self::Branch(other)) => {
                            _ = (these.pop(), others.pop());
                            if !Arc::ptr_eq(this, other) {
                                enter(&this.children, &mut these);
                                enter(&other.children, &mut others);
                            }
                            continue;
                        }
                        (Self::Block(_), Self::Branch(_)) => Side::Other,
                        (_, Self::Block(_)) => Side::This,
                    },
                    (Some((low, _)), Some((other_low, _))) if low < other_low => Side::This,
                    (Some(_), None) => Side::This,
                    _ => Side::Other,
                };
                let ahead = if side == Side::This { &mut these } else { &mut others };
                match ahead.pop()? {
                    (low, Self::Block(block)) => return Some((side, low, block)),
                    (_, Self::Branch(branch)) => enter(&branch.children, ahead),
                }
            }
        })
    }
}

fn enter<'a>(children: &'a [(SmolStr, Tree)], ahead: &mut Ahead<'a>) {
    ahead.extend(children.iter().rev().map(borrowed));
}

fn borrowed((low, node): &(SmolStr, Tree)) -> (&str, &Tree) {
    (low, node)
}
