//! Reads the lab's record, for the shell, the page and `lab.check`.
//!
//! A [`Reader`] follows each node's files ([`synod_lab::trace::record`]), and forgets what they have discarded. So all
//! readers of a lab have the same events, whenever they began. Production nodes keep their events only in memory;
//! of those nodes, a reader also keeps what it has read before a crash.

use std::collections::{BTreeMap, VecDeque};
use std::thread;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_base::clock::unix_us;
use synod_lab::trace::merge::{Part, merge};
use synod_lab::trace::record::{FILE_EVENTS, applies};
use synod_lab::trace::ring::Row;
use synod_lab::trace::{Facts, Gap, Kind, Name, Trace};
use synod_protocol::types::NodeId;

use super::{RecordPage, Storage};
use crate::rpc::client::CallError;
use crate::rpc::lab::MAX_EVENTS;

/// The most events that a reader fetches from a node's memory at once, and the most that it keeps of any node.
const MAX_FETCHED: u64 = FILE_EVENTS as u64;
const MAX_KEPT: usize = 3 * FILE_EVENTS;

/// A way to call the nodes whose record is read.
pub trait Source: Sync {
    /// All nodes, in ascending order.
    fn nodes(&self) -> Vec<NodeId>;

    /// Calls a method. Unless its result `is_large`, a paused node must not delay the call for long.
    ///
    /// # Errors
    /// Those of any client.
    fn call<T: DeserializeOwned>(
        &self,
        node: NodeId,
        method: &str,
        params: &impl Serialize,
        is_large: bool,
    ) -> Result<T, CallError>;

    /// Asks the node `via` for events of `node`, which may be the same.
    ///
    /// # Errors
    /// Those of any client.
    fn page(&self, via: NodeId, node: NodeId, since: u64, limit: u32) -> Result<RecordPage, CallError> {
        self.call(via, "lab.record", &(node, since, limit), limit > 0)
    }
}

/// The events of all nodes, as of the last [`Reader::refresh`].
#[derive(Debug, Default)]
pub struct Reader {
    nodes: BTreeMap<NodeId, NodeRecord>,
    /// Of the events that do not belong to single-decree Paxos, only so many are kept for each node, if set.
    max_others: Option<usize>,
}

#[derive(Debug, Default)]
struct NodeRecord {
    /// The last response, without events.
    page: Option<RecordPage>,
    /// The number of the next event to fetch.
    next: u64,
    /// The events of processes that kept them only in memory, and have ended.
    ended: Vec<Row>,
    /// The times of all events are by the node's own wall clock.
    rows: VecDeque<Row>,
    /// What to add to the node's times to get this machine's, and the round trip that bounds the error.
    offset_us: i64,
    error_us: u64,
    /// `is_down`: the node's own port refused the last call. `is_current`: the last refresh read all the node's events,
    /// possibly through another node.
    is_down: bool,
    is_current: bool,
    /// When the caller killed the node.
    killed_us: Option<u64>,
}

impl Reader {
    /// A reader that saves memory by keeping only the newest `max_others` events of each node that do not belong to
    /// single-decree Paxos.
    #[must_use]
    pub(crate) fn keeping(max_others: usize) -> Self {
        Self { max_others: Some(max_others), ..Self::default() }
    }

    /// Fetches the new events of all nodes. Those of a node that is down or paused come from another node.
    pub fn refresh(&mut self, source: &impl Source) {
        let mut old = std::mem::take(&mut self.nodes);
        self.nodes = source.nodes().into_iter().map(|node| (node, old.remove(&node).unwrap_or_default())).collect();
        self.in_parallel(|node, record| {
            let result = record.fetch(source, node, node);
            (record.is_current, record.is_down) = (result.is_ok(), result.is_err_and(|error| error.is_refused()));
        });
        let is_shared = |record: &NodeRecord| record.is_current && record.storage() == Some(Storage::Shared);
        if let Some(via) = self.nodes.iter().find_map(|(&node, record)| is_shared(record).then_some(node)) {
            self.in_parallel(|node, record| {
                record.is_current = record.is_current || record.fetch(source, via, node).is_ok()
            });
        }
        if let Some(max) = self.max_others {
            self.nodes.values_mut().for_each(|record| record.trim(max));
        }
    }

    fn in_parallel(&mut self, task: impl Fn(NodeId, &mut NodeRecord) + Sync) {
        let task = &task;
        thread::scope(|scope| {
            // If a thread cannot be started, this refresh skips that node.
            for (&node, record) in &mut self.nodes {
                _ = thread::Builder::new().name("record".to_owned()).spawn_scoped(scope, move || task(node, record));
            }
        });
    }

    /// Notes when the caller has killed a node, whose record may be only in its memory.
    pub fn note_crash(&mut self, node: NodeId, unix_us: u64) {
        self.nodes.entry(node).or_default().killed_us = Some(unix_us);
    }

    /// Merges the selected events in causal order, with times since the Unix time `origin_us`. `is_selected` gets each
    /// event with its node, and with the time by that node's clock. Nodes that are not among `acceptors` are marked.
    pub fn merged(&self, acceptors: &[u32], origin_us: u64, is_selected: impl Fn(u32, &Row) -> bool) -> Trace {
        let part = |(node, record): (&NodeId, &NodeRecord)| {
            let node = node.number();
            let first = record.page.as_ref().map_or(0, |page| page.first);
            let recorded = || record.ended.iter().chain(record.rows.iter().filter(move |row| applies(row, first)));
            let first_us = recorded().next().map_or(origin_us, |first| first.us);
            let note =
                |name, counter| Row::local(first_us, Kind::Note, Some(name), Facts { counter, ..Facts::default() });
            let is_acceptor = acceptors.is_empty() || acceptors.contains(&node);
            let skew = (record.storage() == Some(Storage::Own)).then(|| note(Name::Skew, Some(record.error_us)));
            let notes = Vec::from_iter(skew.into_iter().chain((!is_acceptor).then(|| note(Name::NoAcceptor, None))));
            let ending = self.ending(node, record, origin_us);
            let rows = notes.iter().chain(recorded()).chain(&ending).filter(|row| is_selected(node, row));
            Part { node, offset_us: record.offset_us.saturating_sub_unsigned(origin_us), rows: rows.cloned().collect() }
        };
        merge(self.nodes.keys().map(|node| node.number()).collect(), self.nodes.iter().map(part).collect())
    }

    /// What a node's events do not say themselves: that they may be incomplete, and that the node is down.
    fn ending(&self, node: u32, record: &NodeRecord, origin_us: u64) -> Vec<Row> {
        let last = record.rows.back().or_else(|| record.ended.last());
        let has_crashed = last.is_some_and(|last| last.kind == Kind::Crash);
        let is_complete = if record.is_down { has_crashed } else { record.is_current };
        if is_complete {
            return Vec::new();
        }
        // The node was last known to run when it responded, or when another node received its message.
        let rows = self.nodes.values().flat_map(|other| &other.rows);
        let received = rows.filter(|row| row.kind == Kind::Receive && row.peer == Some(node)).map(|row| row.us);
        let seen_us = record.page.as_ref().map(|page| page.now_us).max(last.map(|last| last.us));
        let earliest_us = || self.nodes.values().filter_map(|other| Some(other.rows.front()?.us)).min();
        let known_us = seen_us.or_else(earliest_us).unwrap_or(origin_us);
        let crashed_us = record.killed_us.unwrap_or_else(|| received.fold(known_us, u64::max).saturating_add(1));
        // A node that the caller has killed has no gap, because the caller reads the node's events before the kill.
        let gap = (!record.is_current && record.killed_us.is_none()).then(|| Gap::Unreachable.row(known_us));
        gap.into_iter().chain(record.is_down.then(|| crash(crashed_us))).collect()
    }

    /// By how many microseconds the time of an event may be wrong.
    #[must_use]
    pub(crate) fn error_us(&self) -> u64 {
        let foreign = self.nodes.values().filter(|record| record.storage() != Some(Storage::Shared));
        foreign.map(|record| record.error_us).max().unwrap_or(0)
    }
}

impl NodeRecord {
    fn storage(&self) -> Option<Storage> {
        self.page.as_ref().map(|page| page.storage)
    }

    fn fetch(&mut self, source: &impl Source, via: NodeId, node: NodeId) -> Result<(), CallError> {
        let asked_us = unix_us();
        // A response without events is fast, so it gives the best estimate of the node's clock.
        let head = source.page(via, node, 0, 0)?;
        let received_us = unix_us().max(asked_us);
        let is_new = self.page.as_ref().is_none_or(|last| last.id != head.id);
        if is_new {
            self.end_numbering(&head);
        }
        if is_new || received_us - asked_us <= self.error_us {
            // The wall clock is exact for a node on this machine. For another, the round trip bounds the error.
            let offset_us = i128::from(head.now_us.clamp(asked_us, received_us)) - i128::from(head.now_us);
            (self.offset_us, self.error_us) = (i64::try_from(offset_us).unwrap_or(0), received_us - asked_us);
        }
        let is_memory = head.storage == Storage::Memory;
        self.next = self.next.max(head.first).max(if is_memory { head.last.saturating_sub(MAX_FETCHED) } else { 0 });
        let (id, mut first, last) = (head.id, head.first, head.last);
        self.page = Some(head);
        // Stop at the last event of the first response, because a busy node records events as fast as they are fetched.
        while self.next < last {
            let page = source.page(via, node, self.next, MAX_EVENTS)?;
            let Some(next) = page.events.last().filter(|_| page.id == id).map(|row| row.seq + 1) else { break };
            (self.next, first) = (next.max(self.next + 1), page.first);
            self.rows.extend(page.events);
        }
        let discarded = self.rows.partition_point(|row| row.seq < first).max(self.rows.len().saturating_sub(MAX_KEPT));
        self.rows.drain(..discarded);
        Ok(())
    }

    /// Prepares for events that are numbered from the beginning again.
    fn end_numbering(&mut self, next: &RecordPage) {
        let rows = std::mem::take(&mut self.rows);
        match self.page.take().filter(|last| (last.storage, next.storage) == (Storage::Memory, Storage::Memory)) {
            Some(last) => {
                self.ended.extend(rows.into_iter().chain([crash(self.killed_us.unwrap_or(last.now_us))]));
                self.ended.drain(..self.ended.len().saturating_sub(MAX_KEPT));
            }
            None => self.ended.clear(),
        }
        (self.next, self.killed_us) = (0, None);
    }

    /// Keeps the newest `max` of the events that Paxos does not need, and the node's state before them.
    fn trim(&mut self, max: usize) {
        let others = Vec::from_iter(self.rows.iter().filter(|row| !is_needed_by_paxos(row)));
        let (old, _) = others.split_at(others.len().saturating_sub(max));
        let state = old.iter().rfind(|row| row.name() == Name::State).map(|row| row.seq);
        if let Some(last) = old.last().map(|row| row.seq) {
            self.rows.retain(|row| row.seq > last || Some(row.seq) == state || is_needed_by_paxos(row));
        }
    }
}

/// Whether the history of a Paxos instance may depend on this event.
#[must_use]
pub(crate) fn is_needed_by_paxos(row: &Row) -> bool {
    is_of_paxos(row) || is_of_all_topics(row)
}

pub(crate) fn is_of_paxos(row: &Row) -> bool {
    row.about.instance.is_some() || matches!(row.name(), Name::Answered | Name::Mark) || row.ignores_client()
}

pub(crate) fn is_of_all_topics(row: &Row) -> bool {
    matches!(row.kind, Kind::Start | Kind::Crash) || row.name() == Name::Restarted || row.name().is_bookkeeping()
}

fn crash(us: u64) -> Row {
    Row { text: "killed".to_owned(), ..Row::local(us, Kind::Crash, None, Facts::default()) }
}
