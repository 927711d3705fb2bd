//! The methods of the eventual board.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;
use synod_xmlrpc::{Fault, any_u64};

use super::board::{Board, Change, ChangeKind};
use super::state::Stamp;
use super::{Eventual, Refusal};
use crate::faults::{BAD_OPTION, FORGOTTEN, FULL, NO_MEMBER, NOT_FOUND, OTHER_HISTORY, TOO_LARGE, UNAVAILABLE};
use crate::host::Host;
use crate::method::limits::Checker;
use crate::method::{Caller, Method, NodeInfo, Options, Plan, Topic, method, methods, timeout};
use crate::registry::methods::Callable;
use crate::service::cursor::WatchCursor;
use crate::service::limits::Limits;
use crate::strong::methods::check_membership_is_settled;
use crate::types::NodeId;

/// The size of a list row without its text.
const ROW_BYTES: usize = 64;

methods! {
    /// The methods of the eventual board.
    EventualMethods for NodeInfo: Post, Modify, Delete, List, Watch, Status
}

impl Callable for Eventual {
    type Methods = EventualMethods;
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
}

impl EntryRow {
    const fn new(id: Stamp, by: Stamp, text: Option<String>) -> Self {
        Self { id, text, author: id.server.number(), clock: by.clock, server: by.server.number() }
    }
}

method! {
    /// Posts to this node's eventual board without waiting for other nodes, even during a partition; the post
    /// propagates once they are reachable. Returns id (string, 'clock.server'), text, author, clock and server.
    writes(Board "eventual") "board.eventual.post" as Post(text: String) -> EntryRow
}

impl Method for Post {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<EntryRow>, Fault> {
        let me = node_info.id;
        Ok(Plan::act(me, move |host, out| {
            let stamp = board_mut(host)?.post(&self.text, out).map_err(|refusal| to_fault(me, &refusal))?;
            Ok(EntryRow::new(stamp, stamp, Some(self.text)))
        }))
    }
}

method! {
    /// Replaces the text of an entry without waiting for other nodes. Of concurrent modifications, the one with the
    /// higher (clock, server) eventually wins on all nodes. Returns id, text, author, clock and server.
    writes(Board "eventual") "board.eventual.modify" as Modify(id: String, text: String) -> EntryRow
}

impl Method for Modify {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<EntryRow>, Fault> {
        let (me, id) = (node_info.id, entry_id(&self.id)?);
        Ok(Plan::act(me, move |host, out| {
            let stamp = board_mut(host)?.modify(id, &self.text, out).map_err(|refusal| to_fault(me, &refusal))?;
            Ok(EntryRow::new(id, stamp, Some(self.text)))
        }))
    }
}

method! {
    /// Deletes an entry from the eventual board permanently: no concurrent modification restores it. Does not wait for
    /// other nodes, even during a partition. Returns id, author, clock and server (node) of the delete.
    writes(Board "eventual") "board.eventual.delete" as Delete(id: String) -> EntryRow
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<EntryRow>, Fault> {
        let (me, id) = (node_info.id, entry_id(&self.id)?);
        Ok(Plan::act(me, move |host, out| {
            let stamp = board_mut(host)?.delete(id, out).map_err(|refusal| to_fault(me, &refusal))?;
            Ok(EntryRow::new(id, stamp, None))
        }))
    }
}

method! {
    /// Returns this node's entries, ordered by id: an array of structs of id (string, 'clock.server'), text, author
    /// (node), clock and server (of the last change). A page has at most 2 MiB; continue after its last id. Options:
    /// limit (int), after (string, an id), newest (boolean: the last entries instead of the first).
    reads(Board "eventual") "board.eventual.list" as List(; options: ListOptions) -> [EntryRow]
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

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<EntryRow>>, Fault> {
        let ListOptions { after, limit, newest } = self.options;
        let after = after.as_deref().map(entry_id).transpose()?;
        let limit = limit.map_or(usize::MAX, |limit| limit as usize);
        let newest = newest == Some(true);
        if newest && after.is_some() {
            return Err(BAD_OPTION.fault("the options 'after' and 'newest' are mutually exclusive"));
        }
        let me = node_info.id;
        Ok(Plan::Look(Box::new(move |host| Ok(list_rows(readable_board(me, host)?.board(), after, limit, newest)))))
    }
}

fn list_rows(board: &Board, after: Option<Stamp>, limit: usize, newest: bool) -> Vec<EntryRow> {
    let posts: &mut dyn Iterator<Item = _> =
        if newest { &mut board.posts(after).rev() } else { &mut board.posts(after) };
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for (id, by, text) in posts.take(limit) {
        bytes += text.len() + ROW_BYTES;
        if bytes > Limits::PAGE_BYTES && !rows.is_empty() {
            break;
        }
        rows.push(EntryRow::new(id, by, Some(text.to_string())));
    }
    if newest {
        rows.reverse();
    }
    rows
}

method! {
    /// Waits for changes to this node's eventual board after change number since (board.eventual.status returns the
    /// latest). Returns events, in the order in which this node applied them, each a struct of what ('posted',
    /// 'modified', 'deleted'), id, author, clock, server, `counter` (the change number) and optionally text; next, to
    /// resume from on this node; and position, if since is a string (a position, a number or ''). Another node, or this
    /// one after a restart, rejects that position with fault 132.
    reads(Board "eventual") "board.eventual.watch" as Watch(since: WatchCursor, timeout_ms: u32) -> Changes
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

impl Method for Watch {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Changes>, Fault> {
        let (me, since) = (node_info.id, self.since);
        let look = move |host: &Host, last: bool| match readable_board(me, host) {
            Ok(eventual) => {
                poll_changes(eventual.board(), since, host.recovery().durable().life.nonce, last).map(Plan::Answer)
            }
            Err(fault) => Some(Plan::Answer(Err(fault))),
        };
        let (topic, ticks) = (Topic::Registry, timeout(self.timeout_ms)?);
        Ok(Plan::watch(topic, ticks, look))
    }
}

fn poll_changes(board: &Board, since: WatchCursor, nonce: u64, last: bool) -> Option<Result<Changes, Fault>> {
    if !since.is_from_process(nonce) {
        return Some(Err(OTHER_HISTORY.fault(format!(
            "position {since} was issued by another node, or before this node started; the changes since then are \
             unknown; list again, and resume from change {}",
            board.durable().changes
        ))));
    }
    let Some(changes) = board.changes_since(since.counter) else {
        let text = format!(
            "the changes after {} are not all retained (as after a restart), or that change does not exist yet; this \
             node is at {}: list again, and resume from there",
            since.counter,
            board.durable().changes
        );
        return Some(Err(FORGOTTEN.fault(text)));
    };
    let mut bytes = 0;
    let mut events = Vec::new();
    for (counter, Change { id, by, what }) in changes.take(Limits::PAGE) {
        let (what, text) = match what {
            ChangeKind::Posted(text) => ("posted", Some(text.to_string())),
            ChangeKind::Modified(text) => ("modified", Some(text.to_string())),
            ChangeKind::Deleted => ("deleted", None),
        };
        bytes += text.as_ref().map_or(0, String::len);
        if !events.is_empty() && bytes > Limits::PAGE_BYTES {
            break;
        }
        events.push(ChangeRow { what: what.to_owned(), counter, entry: EntryRow::new(*id, *by, text) });
    }
    if events.is_empty() && !last {
        return None;
    }
    let next = events.last().map_or(since.counter, |event| event.counter);
    Some(Ok(Changes { events, next, position: since.next_in_process(nonce, next) }))
}

method! {
    /// Returns the status of this node's eventual board: clock, versions (the version vector: per server, the clock up
    /// to which all its operations are known), digest (equal on nodes with equal boards), posts, tombstones, pending
    /// (operations not yet known to be on every member), changes, astray (boolean: needs a full state transfer).
    reads(Board "eventual") "board.eventual.status" as Status() -> BoardStatus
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

impl Method for Status {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<BoardStatus>, Fault> {
        let me = node_info.id;
        Ok(Plan::Look(Box::new(move |host| {
            let status = readable_board(me, host)?.status();
            Ok(BoardStatus {
                clock: status.clock,
                versions: status.versions.iter().map(|(node, clock)| (node.to_string(), clock)).collect(),
                digest: format!("{:016x}", status.digest),
                posts: status.posts as u64,
                tombstones: status.tombstones as u64,
                pending: status.pending as u64,
                changes: status.changes,
                astray: status.astray,
            })
        })))
    }
}

/// Returns the board for a read, or a fault if this node is not a member.
fn readable_board(me: NodeId, host: &Host) -> Result<&Eventual, Fault> {
    check_membership_is_settled(host, "nothing was read")?;
    let eventual = host.protocol::<Eventual>().ok_or_else(no_board)?;
    if eventual.is_member() { Ok(eventual) } else { Err(to_fault(me, &Refusal::NoMember)) }
}

/// Returns the board for a write. It does not check that this node is a member, because the write operations do.
fn board_mut(host: &mut Host) -> Result<&mut Eventual, Fault> {
    check_membership_is_settled(host, "nothing was changed")?;
    host.protocol_mut().ok_or_else(no_board)
}

fn no_board() -> Fault {
    NOT_FOUND.fault("this node has no eventual board")
}

fn entry_id(text: &str) -> Result<Stamp, Fault> {
    text.parse().map_err(|error| BAD_OPTION.fault(format!("{error}; nothing was done")))
}

fn to_fault(me: NodeId, refusal: &Refusal) -> Fault {
    let kind = match refusal {
        Refusal::Unknown { .. } => NOT_FOUND,
        Refusal::TooLarge { .. } => TOO_LARGE,
        Refusal::Full { .. } | Refusal::Spent => FULL,
        Refusal::Forgetful | Refusal::Newcomer | Refusal::Blank | Refusal::Alone => UNAVAILABLE,
        Refusal::NoMember => {
            return NO_MEMBER.fault(format!(
                "{me}: {refusal}; nothing was changed; call a member, or add this node through one: \
                 cluster.add({me}, address)"
            ));
        }
    };
    kind.fault(format!("{me}: {refusal}; nothing was changed"))
}
