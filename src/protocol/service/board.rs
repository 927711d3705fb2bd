//! The replicated board: posts in log order.
//!
//! Post IDs start at 1 and are never reused, so ID order is the order in which the posts were added.

use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::board as methods;
use xxhash_rust::xxh64::Xxh64;

use super::journal::{self, Journal};
use super::kv::{Page, page};
use super::limits::{Limits, check_limit};
use super::reply::{Notice, Position, Refusal, Reply, Resource};
use super::table::{Rows, Table};
use crate::capacity::{self, Usage};

#[cfg(test)]
mod tests;

/// A post.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Post {
    /// The text.
    pub text: Arc<str>,
    /// The node that received the call.
    pub author: u32,
    /// The log entry that added the post. Modifying the post does not change this.
    pub at: Position,
}

/// A change on the board.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoardEvent {
    /// The ID of the post.
    pub id: u64,
    /// The kind of change.
    pub change: BoardChange,
    /// The node that received the call.
    pub author: u32,
}

/// A change of a post.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BoardChange {
    /// The post was added, with this text.
    Posted(Arc<str>),
    /// The post has this new text.
    Modified(Arc<str>),
    /// The post was deleted.
    Deleted,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Board {
    posts: Table<u64, Post>,
    /// The total size of all posts.
    bytes: u64,
    /// The ID of the last post, even if it was deleted.
    pub(super) last_id: u64,
    journal: Journal<BoardEvent>,
}

impl journal::Event for BoardEvent {
    fn bytes(&self) -> usize {
        match &self.change {
            BoardChange::Posted(text) | BoardChange::Modified(text) => text.len(),
            BoardChange::Deleted => 0,
        }
    }
}

impl Board {
    pub(super) fn usage(&self, limits: &Limits) -> [Usage; 2] {
        [
            capacity::POSTS.usage(self.posts.len(), limits.posts),
            capacity::POST_BYTES.usage(self.bytes, limits.board_bytes),
        ]
    }

    pub(super) fn post(
        &mut self,
        at: Position,
        author: u32,
        text: &str,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let bytes = self.bytes + text.len() as u64;
        check_limit(Resource::BoardBytes, bytes, limits.board_bytes)?;
        check_limit(Resource::Posts, self.posts.len() + 1, limits.posts)?;
        let text: Arc<str> = Arc::from(text);
        let id = self.last_id + 1;
        self.last_id = id;
        self.bytes = bytes;
        self.posts.insert(id, Post { text: Arc::clone(&text), author, at });
        Ok(self.record_change(at, BoardEvent { id, change: BoardChange::Posted(text), author }, limits, notices))
    }

    pub(super) fn modify(
        &mut self,
        at: Position,
        author: u32,
        (id, text): (u64, &str),
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let post = self.posts.get(&id).ok_or(Refusal::NoPost { id })?;
        let bytes = self.bytes - post.text.len() as u64 + text.len() as u64;
        check_limit(Resource::BoardBytes, bytes, limits.board_bytes)?;
        let text: Arc<str> = Arc::from(text);
        let post = Post { text: Arc::clone(&text), ..*post };
        self.bytes = bytes;
        self.posts.insert(id, post);
        Ok(self.record_change(at, BoardEvent { id, change: BoardChange::Modified(text), author }, limits, notices))
    }

    pub(super) fn delete(
        &mut self,
        at: Position,
        author: u32,
        id: u64,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let (_, post) = self.posts.remove(&id).ok_or(Refusal::NoPost { id })?;
        self.bytes -= post.text.len() as u64;
        Ok(self.record_change(at, BoardEvent { id, change: BoardChange::Deleted, author }, limits, notices))
    }

    fn record_change(&mut self, at: Position, event: BoardEvent, limits: &Limits, notices: &mut Vec<Notice>) -> Reply {
        let id = event.id;
        self.journal.push(at, event, limits);
        notices.push(Notice::Board);
        Reply::Board { at, id }
    }

    pub(super) fn list(&self, after: u64, limit: usize) -> Page<(u64, Post)> {
        let rows = self.posts.range((Bound::Excluded(&after), Bound::Unbounded));
        page(rows.map(|(id, post)| (*id, post.clone())), |(_, post)| post.text.len(), limit)
    }

    /// The last posts, in order; their number is limited as in [`Board::list`].
    pub(super) fn newest(&self, limit: usize) -> Page<(u64, Post)> {
        let rows = self.posts.range::<u64>(..).rev();
        let mut page = page(rows.map(|(id, post)| (*id, post.clone())), |(_, post)| post.text.len(), limit);
        page.entries.reverse();
        page
    }

    pub(super) const fn journal(&self) -> &Journal<BoardEvent> {
        &self.journal
    }

    /// The table, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.posts]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.posts.sum(), self.bytes, self.last_id] {
            hash.update(&part.to_le_bytes());
        }
        self.journal.digest(hash);
    }
}
