//! The RPC methods of the replicated board.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::{BoardChange, BoardEvent, Post as Entry};
use crate::faults::BAD_OPTION;
use crate::method::{Caller, Method, NodeInfo, Plan, Topic, method, methods};
use crate::service::calls::{ReadOptions, WriteOptions, watch};
use crate::service::command::Action;
use crate::service::cursor::WatchCursor;
use crate::service::limits::Limits;
use crate::service::reply::Position;
use crate::service::reply::{Reply, Wrote};

methods! {
    /// The methods of the board.
    BoardMethods for NodeInfo: Post, Modify, Delete, List, Watch
}

method! {
    /// Adds a post to the replicated board. Returns id (never reused), epoch and `counter` (the revision).
    writes(Board "strong") "board.strong.post" as Post(text: String; options: WriteOptions) -> Wrote
}

impl Method for Post {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.write(node_info, caller, Action::BoardPost { text: &self.text }, Reply::wrote)
    }
}

method! {
    /// Replaces the text of a post. Returns id, epoch and `counter`.
    writes(Board "strong") "board.strong.modify" as Modify(id: u64, text: String; options: WriteOptions) -> Wrote
}

impl Method for Modify {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.write(node_info, caller, Action::BoardModify { id: self.id, text: &self.text }, Reply::wrote)
    }
}

method! {
    /// Deletes a post. Returns id, epoch and `counter`. Options of all writes: request (string 'client/sequence': a
    /// request ID, so that a retried call is applied exactly once), deadline_ms (int, default 5000).
    writes(Board "strong") "board.strong.delete" as Delete(id: u64; options: WriteOptions) -> Wrote
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.write(node_info, caller, Action::BoardDelete { id: self.id }, Reply::wrote)
    }
}

method! {
    /// Lists the posts in log order. Returns an array of structs of id, text, author (node), epoch and `counter`. A
    /// page has at most 2 MiB of text: continue after the last post until a page is empty. Options: limit (int), after
    /// (string: start after this post ID), newest (boolean: the last posts instead of the first).
    reads(Board "strong") "board.strong.list" as List(; options: ReadOptions) -> [PostRow]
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
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<PostRow>>, Fault> {
        self.options.read(node_info, |strong, options| {
            let row = |(id, post): (u64, Entry)| PostRow {
                id,
                text: post.text.to_string(),
                author: post.author,
                epoch: post.at.epoch,
                counter: post.at.counter,
            };
            let after = options.after_id("a post ID")?;
            let limit = options.limit.map_or(usize::MAX, |limit| limit as usize);
            let posts = match options.newest {
                Some(true) if after > 0 => {
                    return Err(BAD_OPTION.fault("the options after and newest are mutually exclusive"));
                }
                Some(true) => strong.services().board_newest(limit),
                _ => strong.services().board_list(after, limit).entries,
            };
            Ok(posts.into_iter().map(row).collect())
        })
    }
}

method! {
    /// Waits for changes to the board after the revision since. Returns events, in order, each a struct of what
    /// ('posted', 'modified', 'deleted'), id, author, epoch, `counter` and, unless deleted, text; and next, the
    /// revision to resume from. If since is a string (a revision, a position or ''), it also returns position: pass
    /// that as since to resume; a cluster with a different history rejects it with fault 132.
    reads(Board "strong") "board.strong.watch" as Watch(since: WatchCursor, timeout_ms: u32) -> BoardWatched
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

impl Method for Watch {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<BoardWatched>, Fault> {
        let since = self.since;
        watch(node_info, Topic::Board, since, self.timeout_ms, move |strong, history, last| {
            let watched = match strong.services().board_watch(since.counter, Limits::PAGE) {
                Ok(watched) => watched,
                Err(refusal) => return Some(Err(refusal.fault())),
            };
            if watched.events.is_empty() && !last {
                return None;
            }
            let (events, next) = (watched.events.into_iter().map(row).collect(), watched.next);
            Some(Ok(BoardWatched { events, next, position: since.next(strong, history, next) }))
        })
    }
}

fn row((at, event): (Position, BoardEvent)) -> BoardRow {
    let BoardEvent { id, change, author } = event;
    let (what, text) = match change {
        BoardChange::Posted(text) => ("posted", Some(text.to_string())),
        BoardChange::Modified(text) => ("modified", Some(text.to_string())),
        BoardChange::Deleted => ("deleted", None),
    };
    BoardRow { what: what.to_owned(), epoch: at.epoch, counter: at.counter, id, author, text }
}
