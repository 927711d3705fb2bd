//! The methods of the eventual board.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;
use synod_xmlrpc::{Fault, any_u64};

use crate::cursor::WatchCursor;
use crate::method::limits::Checker;
use crate::method::{Options, method, methods};
use crate::types::NodeId;
use crate::types::encoding::as_numbered;

methods! {
    /// The methods of the eventual board.
    EventualMethods: Post, Modify, Delete, List, Watch, Status
}

/// An entry of the eventual board, in a list or as the result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryRow {
    /// The permanent ID: the stamp of the entry's post, such as `7.8000`.
    pub id: Stamp,
    /// The text; absent if the entry was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The node where the entry was posted.
    pub author: u32,
    /// The logical clock of the entry's last operation.
    #[serde(deserialize_with = "any_u64")]
    pub clock: u64,
    /// The node that accepted the entry's last operation from a client.
    pub server: u32,
    /// In the last row of a list: whether entries were left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub more: Option<bool>,
}

method! {
    /// Posts to this node's eventual board without waiting for other nodes, even during a partition; the post
    /// propagates once they are reachable. Returns id (string, 'clock.server'), text, author, clock and server.
    writes(Board "eventual") "board.eventual.post" as Post(text: String) -> EntryRow
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Replaces the text of an entry without waiting for other nodes. Of concurrent modifications, the one with the
    /// higher (clock, server) eventually wins on all nodes. Returns id, text, author, clock and server.
    writes(Board "eventual") "board.eventual.modify" as Modify(id: String, text: String) -> EntryRow
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Deletes an entry from the eventual board permanently: no concurrent modification restores it. Does not wait for
    /// other nodes, even during a partition. Returns id, author, clock and server (node) of the delete.
    writes(Board "eventual") "board.eventual.delete" as Delete(id: String) -> EntryRow
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns this node's entries, ordered by id: an array of structs of id (string, 'clock.server'), text, author
    /// (node), clock and server (of the last change). A page has at most 2 MiB. If entries were left out, the last
    /// one has more (true): continue after its id. Options: limit (int), after (string, an id), newest (boolean: the
    /// last entries instead of the first; more then stands for earlier entries).
    reads(Board "eventual") "board.eventual.list" as List(; options: ListOptions) -> [EntryRow]
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Page)
}

/// The last argument of `board.eventual.list`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ListOptions {
    /// Lists only entries after this ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The maximum number of entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// The last entries instead of the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,
}

impl Options for ListOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("after", &self.after)])
    }
}

method! {
    /// Waits for changes to this node's eventual board after change number since (board.eventual.status returns the
    /// latest). Returns events, in the order in which this node applied them, each a struct of what ('posted',
    /// 'modified', 'deleted'), id, author, clock, server, `counter` (the change number) and optionally text; next, to
    /// resume from on this node; and position, if since is a string (a position, a number or ''). Another node, or this
    /// one after a restart, rejects that position with fault 132.
    reads(Board "eventual") "board.eventual.watch" as Watch(since: WatchCursor, timeout_ms: u32) -> Changes
    where uses(Leaderless), batch(Alone), runs(Polls), result(Cursor)
}

/// The result of `board.eventual.watch`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The changes, in the order in which this node applied them.
    pub events: Vec<ChangeRow>,
    /// The change number from which to resume on this node.
    pub next: u64,
    /// The field `next` as a position string, which also identifies this node's process. Present only if the client
    /// passed `since` as a string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
}

flattened! {
    /// A change to an entry.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct ChangeRow {
        /// `posted`, `modified` or `deleted`.
        pub what: String,
        /// This node's number for the change.
        pub counter: u64,
        flat entry: EntryRow,
    }
}

method! {
    /// Returns the status of this node's eventual board: clock, versions (the version vector: per server, the clock up
    /// to which all its operations are known), digest (equal on nodes with equal boards), posts, tombstones, pending
    /// (operations not yet known to be on every member), changes, astray (boolean: needs a full state transfer).
    reads(Board "eventual") "board.eventual.status" as Status() -> BoardStatus
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

/// The result of `board.eventual.status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoardStatus {
    /// The highest logical clock that this node has seen.
    pub clock: u64,
    /// The version vector: per server, the clock up to which this node has all its operations.
    pub versions: BTreeMap<String, u64>,
    /// A hash of the visible entries, in hexadecimal; equal on nodes with equal boards.
    pub digest: String,
    /// The number of visible entries.
    pub posts: u64,
    /// The number of deleted entries whose delete has not been confirmed by every member.
    pub tombstones: u64,
    /// The number of stored operations that have not been confirmed by every member.
    pub pending: u64,
    /// The number of the last local change, from which a watch can start.
    pub changes: u64,
    /// Whether this node needs a full state transfer before it sends any operations.
    pub astray: bool,
}

/// Identifies an operation; a post's stamp also identifies its entry. Formatted as `7.8000`. Stamps are ordered by
/// clock and then by server, so no two operations have the same one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp {
    /// The operation's logical clock: one above the highest clock that the issuing node had seen.
    pub clock: u64,
    /// The node that accepted the operation from a client.
    pub server: NodeId,
}

as_numbered!(Stamp { clock, server }, "an entry ID: expected clock.server, such as 7.8000");
