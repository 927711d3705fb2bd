//! The methods of the replicated board.

use serde::{Deserialize, Serialize};

use crate::calls::{ReadOptions, WriteOptions, Wrote};
use crate::cursor::WatchCursor;
use crate::method::{method, methods};

methods! {
    /// The methods of the board.
    BoardMethods: Post, Modify, Delete, List, Watch
}

method! {
    /// Adds a post to the replicated board. Returns id (never reused), epoch and `counter` (the revision).
    writes(Board "strong") "board.strong.post" as Post(text: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Replaces the text of a post. Returns id, epoch and `counter`.
    writes(Board "strong") "board.strong.modify" as Modify(id: u64, text: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Deletes a post. Returns id, epoch and `counter`. Options of all writes: request (string 'client/sequence': a
    /// request ID, so that a retried call is applied exactly once), deadline_ms (int, default 5000).
    writes(Board "strong") "board.strong.delete" as Delete(id: u64; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Lists the posts in log order. Returns an array of structs of id, text, author (node), epoch and `counter`. A
    /// page has at most 2 MiB of text. If posts were left out, the last post has more (true) and revision: continue
    /// after it. Options: limit (int), after (string: start after this post ID), newest (boolean: the last posts
    /// instead of the first; more then stands for earlier posts), at (int: see queue.names).
    reads(Board "strong") "board.strong.list" as List(; options: ReadOptions) -> [PostRow]
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

/// A post.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct PostRow {
    pub id: u64,
    pub text: String,
    pub author: u32,
    pub epoch: u64,
    pub counter: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
}

method! {
    /// Waits for changes to the board after the revision since. Returns events, in order, each a struct of what
    /// ('posted', 'modified', 'deleted'), id, author, epoch, `counter` and, unless deleted, text; and next, the
    /// revision to resume from. If since is a string (a revision, a position or ''), it also returns position: pass
    /// that as since to resume; a cluster with a different history rejects it with fault 132.
    reads(Board "strong") "board.strong.watch" as Watch(since: WatchCursor, timeout_ms: u32) -> BoardWatched
    where uses(Log), batch(Alone), runs(Polls), result(Cursor)
}

/// The result of `board.strong.watch`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct BoardWatched {
    pub events: Vec<BoardRow>,
    pub next: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
}

/// A change to a post.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct BoardRow {
    pub what: String,
    pub epoch: u64,
    pub counter: u64,
    pub id: u64,
    pub author: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}
