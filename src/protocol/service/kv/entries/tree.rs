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
const MAX_CHILDREN: usize = if crate::config::TESTING { 3 } else { 32 };
/// The number of keys whose paths [`Tree::prefetch`] loads at once. A CPU can have about this many cache misses
/// outstanding.
const PREFETCH_BATCH: usize = 8;

/// A node of the B+ tree. The root node represents the whole tree.
#[derive(Debug, Clone)]
pub(super) enum Tree {
    Block(Block),
    Branch(Arc<Branch>),
}

/// An inner node of the B+ tree.
///
/// A binary search over the children would cause a cache miss at most steps. So the search uses *hints* instead: four
/// bytes of each child's lower bound, stored in one contiguous array. These are the "poor man's normalized keys" in
/// Graefe, "Modern B-tree techniques", 2011, section 3.4.
#[derive(Debug, Clone)]
pub(super) struct Branch {
    /// The children, each with the lower bound of its keys; never empty.
    children: Vec<(SmolStr, Tree)>,
    /// The common prefix of the children's lower bounds. The first child's bound is not considered.
    prefix: SmolStr,
    /// For each child but the first, the [`hint`] of its lower bound without `prefix`. Unused elements are `u32::MAX`.
    hints: [u32; MAX_CHILDREN],
}

impl Branch {
    fn new(children: Vec<(SmolStr, Tree)>) -> Self {
        let mut lows = children.iter().skip(1).map(|(low, _)| low.as_str());
        let (first, last) = (lows.clone().next().unwrap_or_default(), lows.clone().next_back().unwrap_or_default());
        let prefix = &first[..first.floor_char_boundary(common_bytes(first, last))];
        let hints = array::from_fn(|_| lows.next().map_or(u32::MAX, |low| hint(&low[prefix.len()..])));
        Self { prefix: prefix.into(), hints, children }
    }

    /// The index of the child that contains this key. A key below all lower bounds belongs to the first child.
    fn child_for(&self, key: &str) -> usize {
        let Some(rest) = key.strip_prefix(self.prefix.as_str()) else {
            return if key < self.prefix.as_str() { 0 } else { self.children.len() - 1 };
        };
        let hint = hint(rest);
        // Counts the smaller hints instead of doing a binary search. The compiler can vectorize the count, and no load
        // depends on another.
        let below = self.hints.iter().map(|own| u32::from(*own < hint)).sum::<u32>() as usize;
        // Keys with equal hints must be compared in full.
        let equal = self.hints[below..self.children.len() - 1].iter().take_while(|own| **own == hint).count();
        let undecided = &self.children[below + 1..][..equal];
        below + undecided.partition_point(|(low, _)| low.as_str() <= key)
    }
}

/// The first four bytes of a string as a number, which preserves the order of strings except for ties.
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

/// Identifies one of the two trees that are being compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    This,
    Other,
}

/// A traversal's stack of unvisited nodes, with their low keys.
type Stack<'a> = Vec<(&'a str, &'a Tree)>;

impl Tree {
    /// The block to which a key belongs, with its low key.
    pub(super) fn find(&self, key: &str) -> (&str, &Block) {
        let (mut low, mut node) = ("", self);
        loop {
            match node {
                Self::Block(block) => return (low, block),
                Self::Branch(branch) => (low, node) = as_refs(&branch.children[branch.child_for(key)]),
            }
        }
    }

    /// Loads the paths to these keys into the CPU cache. A search stalls on a cache miss at each level. Descending one
    /// level for several keys at a time overlaps the misses.
    pub(super) fn prefetch<'a>(&self, mut keys: impl Iterator<Item = &'a str>) {
        loop {
            let mut paths: [_; PREFETCH_BATCH] = array::from_fn(|_| keys.next().map(|key| (key, self)));
            if paths[1].is_none() {
                return;
            }
            while paths.iter().any(Option::is_some) {
                paths.iter().flatten().for_each(|(_, node)| node.touch());
                for path in &mut paths {
                    *path = path.and_then(|(key, node)| match node {
                        Self::Block(_) => None,
                        Self::Branch(branch) => Some((key, &branch.children[branch.child_for(key)].1)),
                    });
                }
            }
        }
    }

    /// Touches each cache line that a search of this node needs.
    fn touch(&self) {
        match self {
            Self::Block(block) => block.touch(),
            Self::Branch(branch) => {
                let Branch { children, prefix, hints } = &**branch;
                black_box((children.len(), prefix.len(), hints[0], hints[MAX_CHILDREN / 2], hints[MAX_CHILDREN - 1]));
            }
        }
    }

    /// Lets `edit` change the block to which a key belongs.
    pub(super) fn edit<T>(&mut self, key: &str, edit: impl FnOnce(&str, &mut Block) -> T) -> T {
        let (result, second) = self.edit_below("", key, edit);
        if let Some(second) = second {
            *self = Self::Branch(Arc::new(Branch::new(vec![(SmolStr::default(), mem::take(self)), second])));
        }
        result
    }

    /// Like [`Tree::edit`], for a subtree. Also returns the second half of this node, if it was split.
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
                // Most branches rarely change, so do not let the vector double its capacity.
                children.reserve_exact(1);
                children.insert(at + 1, second);
            }
            // Removes an empty child, unless it is the first. The first child must stay, because the lowest keys need a
            // child to belong to.
            None if at > 0 && child.is_empty() => _ = children.remove(at),
            None => return (result, None),
        }
        let second = (children.len() > MAX_CHILDREN).then(|| {
            let second = children.split_off(children.len() / 2);
            children.shrink_to_fit();
            (second[0].0.clone(), Self::Branch(Arc::new(Branch::new(second))))
        });
        *branch = Branch::new(mem::take(children));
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
        let mut stack: Stack<'a> = vec![("", self)];
        iter::from_fn(move || {
            loop {
                match stack.pop()? {
                    (low, Self::Block(block)) => return Some((low, block)),
                    (_, Self::Branch(branch)) => push_children(&branch.children[branch.child_for(key)..], &mut stack),
                }
            }
        })
    }

    /// Iterates over the blocks of both trees, in key order within each tree. It skips most of the blocks that the
    /// trees share. A shared block is either skipped in both trees or returned for both.
    pub(super) fn unshared_blocks<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (Side, &'a str, &'a Block)> {
        let (mut these, mut others): (Stack<'a>, Stack<'a>) = (vec![("", self)], vec![("", other)]);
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
                                push_children(&this.children, &mut these);
                                push_children(&other.children, &mut others);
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
                let stack = if side == Side::This { &mut these } else { &mut others };
                match stack.pop()? {
                    (low, Self::Block(block)) => return Some((side, low, block)),
                    (_, Self::Branch(branch)) => push_children(&branch.children, stack),
                }
            }
        })
    }
}

fn push_children<'a>(children: &'a [(SmolStr, Tree)], stack: &mut Stack<'a>) {
    stack.extend(children.iter().rev().map(as_refs));
}

fn as_refs((low, node): &(SmolStr, Tree)) -> (&str, &Tree) {
    (low, node)
}
