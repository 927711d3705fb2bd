//! A B+ tree whose leaves are blocks. A copy shares all nodes; a change copies those on its way that are shared.
//!
//! Each node has a low key, which its parent keeps: the root's is empty, and a first child has that of its parent. A key
//! belongs to the last child whose low key is not above it. Nodes are split when they are too large, and removed when they
//! are empty; they are not merged, so at worst a row has a block of its own.

use std::iter;
use std::sync::Arc;

use smol_str::SmolStr;

use super::block::Block;

/// A branch with more children is split.
const MOST_CHILDREN: usize = if cfg!(test) { 3 } else { 32 };

/// The tree, and each of its nodes.
#[derive(Debug, Clone)]
pub(super) enum Tree {
    Block(Block),
    /// At least one child, each with its low key.
    Branch(Arc<Vec<(SmolStr, Self)>>),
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
                Self::Branch(children) => (low, node) = borrowed(&children[child_for(children, key)]),
            }
        }
    }

    /// Lets `edit` change the block to which a key belongs.
    pub(super) fn edit<T>(&mut self, key: &str, edit: impl FnOnce(&str, &mut Block) -> T) -> T {
        let (result, second) = self.edit_below("", key, edit);
        if let Some(second) = second {
            *self = Self::Branch(Arc::new(vec![(SmolStr::default(), std::mem::take(self)), second]));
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
        let children = match self {
            Self::Block(block) => {
                return (edit(low, block), block.split(low).map(|(low, second)| (low, Self::Block(second))));
            }
            Self::Branch(children) => Arc::make_mut(children),
        };
        let at = child_for(children, key);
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
            None => {}
        }
        if children.len() <= MOST_CHILDREN {
            return (result, None);
        }
        let second = children.split_off(children.len() / 2);
        children.shrink_to_fit();
        (result, Some((second[0].0.clone(), Self::Branch(Arc::new(second)))))
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Block(block) => block.is_empty(),
            Self::Branch(children) => matches!(&children[..], [(_, only)] if only.is_empty()),
        }
    }

    /// The block to which a key belongs and all after it, with their low keys.
    pub(super) fn blocks_from<'a>(&'a self, key: &'a str) -> impl Iterator<Item = (&'a str, &'a Block)> {
        let mut ahead: Ahead<'a> = vec![("", self)];
        iter::from_fn(move || {
            loop {
                match ahead.pop()? {
                    (low, Self::Block(block)) => return Some((low, block)),
                    (_, Self::Branch(children)) => enter(&children[child_for(children, key)..], &mut ahead),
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
                                enter(this, &mut these);
                                enter(other, &mut others);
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
                    (_, Self::Branch(children)) => enter(children, ahead),
                }
            }
        })
    }
}

/// The child to which a key belongs; the first one for a key that is below them all.
fn child_for(children: &[(SmolStr, Tree)], key: &str) -> usize {
    children.partition_point(|(low, _)| low.as_str() <= key).saturating_sub(1)
}

fn enter<'a>(children: &'a [(SmolStr, Tree)], ahead: &mut Ahead<'a>) {
    ahead.extend(children.iter().rev().map(borrowed));
}

fn borrowed((low, node): &(SmolStr, Tree)) -> (&str, &Tree) {
    (low, node)
}
