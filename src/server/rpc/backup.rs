//! Collects the [leaderless state](synod_protocol::leaderless) for a backup. The node queries its peers itself, because
//! the client may reach only this node, for example through its Unix socket.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_api::method::{Definition as _, method, methods};
use synod_protocol::faults::{BAD_OPTION, NOT_FOUND, START_NODES, UNAVAILABLE};
use synod_protocol::host::Host;
use synod_protocol::leaderless::{Name, Page, Supplement};
use synod_protocol::quorum::Tally;
use synod_protocol::strong::backup::{BackupChunk, stale_chunk};
use synod_protocol::types::NodeId;
use synod_xmlrpc::{Bytes, Fault};

use super::client::{CallError, Client, PEER_TIMEOUT};
use super::handle::Handle;
use super::run::stopped;
use crate::methods::{Caller, Method, Plan};

/// How long to wait for the remaining nodes once a majority has responded. The wait is worthwhile because a slow node
/// may hold the only copy of its newest posts on the eventual board.
const STRAGGLER_WAIT: Duration = Duration::from_millis(400);

methods! {
    /// The methods that back up the state outside the log, and the log without a majority.
    BackupMethods: Collect, ReadLocal, ReadStale
}

/// The result of `cluster.backup_leaderless`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderlessChunk {
    /// The encoded rows.
    pub rows: Bytes,
    /// The cursor for the next chunk; absent in the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Bytes>,
}

/// The position of a backup. The client keeps it, so a node stores nothing between calls.
#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    after: Option<Name>,
    /// The nodes that did not respond in time for the previous chunk. The backup waits for them only if it has no
    /// majority without them.
    late: Vec<u32>,
}

/// One node's response.
#[derive(Serialize, Deserialize)]
struct LocalPage {
    /// Identifies the cluster and its acceptors. Responses count towards the same majority only if their views are
    /// equal.
    view: String,
    /// `None` while the node is recovering.
    page: Option<Page>,
}

type PeerPage = Result<(LocalPage, Supplement), CallError>;

impl LocalPage {
    fn of(host: &Host, cursor: &Cursor) -> (Self, Supplement) {
        let view = format!("{} {} {}", host.generation(), host.restarts(), host.cluster());
        let page = Page::of_host(host, cursor.after.as_ref());
        let supplement = page.as_ref().map(|page| Supplement::of_page(host, cursor.after.as_ref(), page));
        (Self { view, page }, supplement.unwrap_or_default())
    }
}

method! {
    /// Reads one chunk of the Paxos instances, quorum registers and eventual board for 'synod backup', from at least a
    /// majority of the nodes. Returns rows (base64) and next (base64, absent in the last chunk), to pass as from.
    /// A node whose database is missing returns what it can reach, even without a majority.
    admin "cluster.backup_leaderless" as Collect(from: Option<Bytes>) -> LeaderlessChunk
    where uses(Log, Instances, Registers, Backup), batch(Immediate), runs(Bounded), result(Cursor)
}

impl Method for Collect {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<LeaderlessChunk>, Fault> {
        let (handle, cursor) = (Arc::clone(handle), decode_cursor(self.from)?);
        Ok(Plan::Wait(Box::new(move || collect(&handle, cursor))))
    }
}

method! {
    /// For nodes: this node's contribution to a chunk of cluster.backup_leaderless. Returns rows (base64).
    peer "cluster.backup_local" as ReadLocal(from: Option<Bytes>) -> LeaderlessChunk
    where uses(Log, Instances, Registers, Backup), batch(Immediate), runs(Bounded), result(Cursor)
}

impl Method for ReadLocal {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<LeaderlessChunk>, Fault> {
        let cursor = decode_cursor(self.from)?;
        let read = move |host: &Host| Ok(LeaderlessChunk { rows: encode(&LocalPage::of(host, &cursor)), next: None });
        Ok(Plan::Look(Box::new(read)))
    }
}

method! {
    /// Like cluster.backup, but from this node's log alone. It needs no majority, so it may lack acknowledged writes and
    /// include others. Returns rows, epoch, `counter`, generation and next; fails if the log changes between chunks.
    admin "cluster.backup_stale" as ReadStale(from: Option<Bytes>) -> BackupChunk
    where uses(Log, Instances, Registers, Backup), batch(Immediate), runs(Bounded), result(Cursor)
}

impl Method for ReadStale {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<BackupChunk>, Fault> {
        Ok(Plan::Look(Box::new(move |host: &Host| {
            let from = self.from.as_ref().map(|from| &from.0[..]);
            let chunk = host.strong().and_then(|strong| stale_chunk(strong, from));
            let chunk = chunk.map(|chunk| BackupChunk { generation: host.generation(), ..chunk });
            chunk.ok_or_else(|| NOT_FOUND.fault("this node's log has changed or is incomplete; start the backup again"))
        })))
    }
}

fn collect(handle: &Handle, cursor: Cursor) -> Result<LeaderlessChunk, Fault> {
    let (me, from, late) = (handle.node_info.id, encode(&cursor), cursor.late.clone());
    let (sender, own) = channel();
    handle.look(Box::new(move |host| _ = sender.send((host.acceptors().clone(), LocalPage::of(host, &cursor)))));
    let (acceptors, (own, mut supplement)) = own.recv().map_err(|_| stopped())?;
    let nodes = acceptors.nodes();
    let responses = call_peers(handle, nodes.others(me), &from);
    let (mut pages, mut responded) = (Vec::new(), Tally::default());
    if let Some(page) = own.page {
        pages.push(page);
        responded.add(me);
    }
    let mut deadline = Instant::now() + PEER_TIMEOUT;
    loop {
        if responded.is_quorum(&acceptors) {
            let awaits_more = responded.missing(&nodes).iter().any(|node| !late.contains(&node.number()));
            deadline = deadline.min(Instant::now() + if awaits_more { STRAGGLER_WAIT } else { Duration::ZERO });
        }
        match responses.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok((node, Ok((LocalPage { view, page: Some(page) }, theirs)))) if view == own.view => {
                supplement.retired.extend(theirs.retired);
                pages.push(page);
                responded.add(node);
            }
            Ok(_) => {}
            Err(_) => break,
        }
    }
    let late: Vec<u32> = responded.missing(&nodes).iter().map(|node| node.number()).collect();
    let may_be_last_copy = handle.is_database_missing() && !pages.is_empty();
    if !responded.is_quorum(&acceptors) && !may_be_last_copy {
        return Err(UNAVAILABLE.fault(format!(
            "unavailable: {me} reached no majority, because nodes {late:?} are unreachable, recovering or in a membership \
             change; nothing was read; {START_NODES}, or retry"
        )));
    }
    let Page { rows, next, .. } = Page::merge(&pages);
    supplement.times = handle.archive.times_of(&rows);
    Ok(LeaderlessChunk {
        rows: encode(&(rows, supplement)),
        next: next.map(|name| encode(&Cursor { after: Some(name), late })),
    })
}

/// Calls these nodes in parallel. The channel closes when all calls have ended.
fn call_peers(handle: &Handle, nodes: impl Iterator<Item = NodeId>, from: &Bytes) -> Receiver<(NodeId, PeerPage)> {
    let ((sender, responses), addresses) = (channel(), handle.peers.addresses());
    for node in nodes {
        let Some(address) = addresses.get(&node) else { continue };
        let (client, sender, from) = (Client::calling(address, handle.peers.calling()), sender.clone(), from.clone());
        let call = move || {
            let chunk: LeaderlessChunk = client.call(ReadLocal::NAME, &(from,))?;
            Supplement::decode(&chunk.rows.0).map_err(|_| CallError::Garbled("malformed rows".to_owned()))
        };
        // If the thread cannot be started, the peer is treated as down.
        _ = thread::Builder::new().name("backup".to_owned()).spawn(move || _ = sender.send((node, call())));
    }
    responses
}

fn decode_cursor(from: Option<Bytes>) -> Result<Cursor, Fault> {
    let Some(from) = from else { return Ok(Cursor::default()) };
    decode(&from).ok_or_else(|| BAD_OPTION.fault("invalid cursor; nothing was read; start the backup again"))
}

fn encode(value: &impl Serialize) -> Bytes {
    // Encoding these plain data types cannot fail.
    Bytes(postcard::to_vec(value).unwrap_or_default())
}

fn decode<T: DeserializeOwned>(bytes: &Bytes) -> Option<T> {
    postcard::from_bytes(&bytes.0).ok()
}
