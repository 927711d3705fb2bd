//! The trace events of all nodes in one numbered sequence, for `GET /live?trace=1`.
//!
//! Deprecated: the page does not use it, and programs can call `lab.trace` on each node. Nodes are polled only while
//! a client requests the feed. Event times are converted to this node's clock.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use synod_lab::trace::ring::Row;
use synod_protocol::types::NodeId;

use super::nodes::{Caller, Nodes};
use crate::api::TracePage;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of events fetched from a node in one poll.
const PAGE_SIZE: u64 = 500;
/// The number of a node's past events that the feed starts with.
const NODE_BACKLOG: u64 = 60;
/// The number of past events that a new client gets.
const CLIENT_BACKLOG: u64 = 600;
/// The number of events kept for clients that reconnect.
const CAPACITY: usize = 4096;

pub(super) struct TraceFeed {
    started: Instant,
    /// Locked for the duration of a poll.
    poller: Mutex<Poller>,
    events: Mutex<VecDeque<Arc<Event>>>,
}

#[derive(Default)]
struct Poller {
    last_poll: Option<Instant>,
    cursors: BTreeMap<NodeId, Cursor>,
}

#[derive(Clone, Copy)]
struct Cursor {
    /// The `since` of the next call.
    next: u64,
    /// The node's clock at its last response. It goes back when the node restarts.
    uptime_us: u64,
    /// The estimated offset of this node's clock from the polled node's clock. Network delay can only increase an
    /// estimate, so the smallest estimate is kept.
    offset_us: i64,
}

#[derive(Serialize)]
pub(super) struct Event {
    /// The position in the feed, from 1.
    pub(super) number: u64,
    node: NodeId,
    /// Microseconds since this node started.
    at_us: i64,
    #[serde(flatten)]
    row: Row,
}

impl TraceFeed {
    pub(super) fn new() -> Self {
        Self { started: Instant::now(), poller: Mutex::default(), events: Mutex::default() }
    }

    /// The events with a number above `after`, or the latest ones if `after` is 0.
    pub(super) fn since(&self, nodes: &Nodes, caller: &Caller, after: u64) -> Vec<Arc<Event>> {
        self.poll(nodes, caller);
        let events = self.events.lock();
        let last = events.back().map_or(0, |event| event.number);
        let after = if after == 0 { last.saturating_sub(CLIENT_BACKLOG) } else { after };
        events.iter().filter(|event| event.number > after).cloned().collect()
    }

    /// Fetches new events, unless another request is doing so or has just done so.
    fn poll(&self, nodes: &Nodes, caller: &Caller) {
        let Some(mut poller) = self.poller.try_lock() else { return };
        if poller.last_poll.is_some_and(|at| at.elapsed() < POLL_INTERVAL) {
            return;
        }
        let cursors = &poller.cursors;
        let fetched = nodes
            .in_parallel(nodes.all().into_iter(), |node| self.fetch(nodes, caller, node, cursors.get(&node).copied()));
        poller.last_poll = Some(Instant::now());
        let mut events = self.events.lock();
        for (node, response) in fetched {
            let Some((cursor, rows)) = response else { continue };
            poller.cursors.insert(node, cursor);
            for row in rows {
                let number = events.back().map_or(1, |event| event.number + 1);
                let at_us = cursor.offset_us.saturating_add_unsigned(row.us);
                events.push_back(Arc::new(Event { number, node, at_us, row }));
            }
        }
        let excess = events.len().saturating_sub(CAPACITY);
        events.drain(..excess);
    }

    fn fetch(&self, nodes: &Nodes, caller: &Caller, node: NodeId, known: Option<Cursor>) -> Option<(Cursor, Vec<Row>)> {
        let TracePage { last, now_us: uptime_us, .. } = nodes.call(node, caller, "lab.trace", &(0, 0)).ok()?;
        let estimate = i64::try_from(self.started.elapsed().as_micros()).ok()?.saturating_sub_unsigned(uptime_us);
        let (since, offset_us) = match known.filter(|known| known.uptime_us <= uptime_us && known.next <= last) {
            Some(known) => (known.next, estimate.min(known.offset_us)),
            None => (last.saturating_sub(NODE_BACKLOG), estimate),
        };
        let page: TracePage = nodes.call(node, caller, "lab.trace", &(since, PAGE_SIZE)).ok()?;
        Some((Cursor { next: page.next, uptime_us, offset_us }, page.events))
    }
}
