//! The eventual board.

use synod_api::cursor::WatchCursor;
use synod_api::eventual::{
    BoardStatus, ChangeRow, Changes, Delete, EntryRow, List, ListOptions, Modify, Post, Stamp, Status, Watch,
};
use synod_api::faults::{BAD_OPTION, FORGOTTEN, FULL, NO_MEMBER, NOT_FOUND, OTHER_HISTORY, TOO_LARGE, UNAVAILABLE};
use synod_api::types::NodeId;
use synod_protocol::eventual::board::{Board, Change, ChangeKind, ChangeList};
use synod_protocol::eventual::{Eventual, Refusal};
use synod_protocol::host::Host;
use synod_protocol::service::kv::page;
use synod_protocol::service::limits::Limits;
use synod_xmlrpc::Fault;

use super::cluster::check_membership_is_settled;
use super::cursor::{is_from_process, next_in_process};
use super::plan::{Caller, Method, NodeInfo, Plan, Topic, timeout};
use super::reads::respond_with;

/// The size of a list row without its text.
const ROW_BYTES: usize = 64;

const fn entry_row(id: Stamp, by: Stamp, text: Option<String>) -> EntryRow {
    EntryRow { id, text, author: id.server.number(), clock: by.clock, server: by.server.number(), more: None }
}

impl Method for Post {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<EntryRow>, Fault> {
        let me = node_info.id;
        Ok(Plan::act(me, move |host, out| {
            let stamp = board_mut(host)?.post(&self.text, out).map_err(|refusal| to_fault(me, &refusal))?;
            Ok(entry_row(stamp, stamp, Some(self.text)))
        }))
    }
}

impl Method for Modify {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<EntryRow>, Fault> {
        let (me, id) = (node_info.id, entry_id(&self.id)?);
        Ok(Plan::act(me, move |host, out| {
            let stamp = board_mut(host)?.modify(id, &self.text, out).map_err(|refusal| to_fault(me, &refusal))?;
            Ok(entry_row(id, stamp, Some(self.text)))
        }))
    }
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<EntryRow>, Fault> {
        let (me, id) = (node_info.id, entry_id(&self.id)?);
        Ok(Plan::act(me, move |host, out| {
            let stamp = board_mut(host)?.delete(id, out).map_err(|refusal| to_fault(me, &refusal))?;
            Ok(entry_row(id, stamp, None))
        }))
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
    let page = page(posts, |(_, _, text)| text.len() + ROW_BYTES, limit);
    let mut rows =
        Vec::from_iter(page.entries.into_iter().map(|(id, by, text)| entry_row(id, by, Some(text.to_string()))));
    if newest {
        rows.reverse();
    }
    if let Some(last) = rows.last_mut() {
        last.more = page.more.then_some(true);
    }
    rows
}

impl Method for Watch {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Changes>, Fault> {
        let (me, since) = (node_info.id, self.since);
        let look = move |host: &Host, last: bool| match readable_board(me, host) {
            Ok(eventual) => poll_changes(eventual.board(), since, host.recovery().durable().life.nonce, last),
            Err(fault) => Some(Plan::Answer(Err(fault))),
        };
        let (topic, ticks) = (Topic::Registry, timeout(self.timeout_ms)?);
        Ok(Plan::watch(topic, ticks, look))
    }
}

fn poll_changes(board: &Board, since: WatchCursor, nonce: u64, last: bool) -> Option<Plan<Changes>> {
    if !is_from_process(since, nonce) {
        return Some(Plan::Answer(Err(OTHER_HISTORY.fault(format!(
            "position {since} was issued by another node, or before this node started; the changes since then are \
             unknown; list again, and resume from change {}",
            board.durable().changes
        )))));
    }
    let Some(changes) = board.copy_changes_since(since.counter) else {
        let text = format!(
            "the changes after {} are not all retained (as after a restart), or that change does not exist yet; this \
             node is at {}: list again, and resume from there",
            since.counter,
            board.durable().changes
        );
        return Some(Plan::Answer(Err(FORGOTTEN.fault(text))));
    };
    let page = |limit| move |changes: &ChangeList| Ok(page_of_changes(changes, limit, since, nonce));
    (last || !changes.is_empty()).then(|| respond_with(changes.len(), &changes, page))
}

/// The first page of the changes that follow the position `since`.
fn page_of_changes(changes: &ChangeList, limit: usize, since: WatchCursor, nonce: u64) -> Changes {
    let mut bytes = 0;
    let mut events = Vec::new();
    for (counter, Change { id, by, what }) in (since.counter + 1..).zip(changes).take(limit) {
        let (what, text) = match what {
            ChangeKind::Posted(text) => ("posted", Some(text.to_string())),
            ChangeKind::Modified(text) => ("modified", Some(text.to_string())),
            ChangeKind::Deleted => ("deleted", None),
        };
        bytes += text.as_ref().map_or(0, String::len);
        if !events.is_empty() && bytes > Limits::PAGE_BYTES {
            break;
        }
        events.push(ChangeRow { what: what.to_owned(), counter, entry: entry_row(*id, *by, text) });
    }
    let next = events.last().map_or(since.counter, |event| event.counter);
    Changes { events, next, position: next_in_process(since, nonce, next) }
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
