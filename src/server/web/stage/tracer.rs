//! The recent events of all nodes, for the stage.
//!
//! While a stage is open, this node polls every node for new events, so the stage shows an operation wherever it
//! started: on a page, in a shell, or in a program. Each node also reports its clock, which this node uses to convert
//! event times to its own.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

use synod_lab::topics::{self, interleave};
use synod_lab::trace::merge::{Part, merge};
use synod_lab::trace::ring::Row;
use synod_lab::trace::{Facts, Family, Kind, Name, Trace};
use synod_protocol::types::{Instance, NodeId};

use super::super::nodes::{Caller, Nodes};
use crate::api::{MAX_EVENTS, Status, TracePage};
use crate::rpc::client::CallError;
use crate::rpc::topics::States;

/// The maximum number of events in one fetch from a node. It is also the number of events kept per node and topic.
const CAPACITY: usize = 2000;
/// How long the nodes keep recording their states for a view that is closed or hidden.
const WATCH_MS: u32 = 60_000;
/// The time of this node's start, in microseconds. It is not 0 because other nodes may have started earlier.
const START_US: u64 = 1 << 50;

/// A kind of operation. Each has its own store of events, so that many writes do not displace a race.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::web) enum Topic {
    /// Single-decree Paxos.
    Paxos,
    /// Elections, the log, the eventual board and the registers.
    Replication,
    /// The last scenario of a topic other than Paxos, or a later operation of that topic.
    View(topics::Topic),
}

impl Topic {
    pub(in crate::web) const fn view(self) -> Option<topics::Topic> {
        if let Self::View(topic) = self { Some(topic) } else { None }
    }

    /// The topic whose state the nodes' cards show; `None` if they show the Paxos acceptors' state.
    pub(super) const fn fields(self) -> Option<topics::Topic> {
        if matches!(self, Self::Replication) { Some(topics::Topic::Bully) } else { self.view() }
    }

    fn includes(self, row: &Row) -> bool {
        let is_background = matches!(row.name(), Name::Learn | Name::Learned)
            || matches!(row.family(), Family::Dht | Family::Flood | Family::Index);
        let is_paxos =
            row.about.instance.is_some() || matches!(row.name(), Name::Answered | Name::Mark) || row.ignores_client();
        matches!(row.kind, Kind::Start | Kind::Crash) || (!is_background && is_paxos == (self == Self::Paxos))
    }
}

/// The events of all nodes since the last restart or reset.
pub(super) struct Tracer {
    /// Whether a refresh makes the nodes record every change of their state.
    pub(super) is_watching: bool,
    started: Instant,
    traces: BTreeMap<NodeId, NodeTrace>,
}

/// `generation`, `restarts` and `resets` in the status of a node. Every restart or reset makes the triple greater.
type Generation = (u64, u64, u64);

/// One node's fetched events, and the cursor for the next fetch.
#[derive(Default)]
struct NodeTrace {
    /// The `since` of the next call.
    next: u64,
    /// The node's clock at its last response. It goes back when the node restarts.
    uptime_us: u64,
    /// The estimated start time of the node, on this node's clock. Network delay can only make an estimate too late, so
    /// the earliest estimate is kept.
    origin_us: u64,
    /// The shortest round trip, which bounds the error of `origin_us`.
    error_us: u64,
    /// The incarnation and the boot count, which identify the process.
    process_id: Option<(u64, u64)>,
    generation: Generation,
    is_down: bool,
    rows: BTreeMap<Topic, VecDeque<Row>>,
}

/// The result of one fetch from a node; the fields are those of [`NodeTrace`].
struct Fetched {
    next: u64,
    uptime_us: u64,
    origin_us: u64,
    error_us: u64,
    process_id: Option<(u64, u64)>,
    generation: Generation,
    rows: Vec<Row>,
}

impl Tracer {
    pub(super) fn new() -> Self {
        Self { is_watching: false, started: Instant::now(), traces: BTreeMap::new() }
    }

    /// Fetches the new events of all nodes.
    pub(super) fn refresh(&mut self, nodes: &Nodes, caller: &Caller) {
        let mut old = std::mem::take(&mut self.traces);
        self.traces = nodes.all().into_iter().map(|node| (node, old.remove(&node).unwrap_or_default())).collect();
        let fetch = |node| Some(self.fetch(nodes, caller, node, self.traces.get(&node)?));
        let mut crashed = Vec::new();
        for (node, response) in nodes.in_parallel(self.traces.keys().copied(), fetch) {
            let trace = self.traces.entry(node).or_default();
            match response {
                Some(Ok(fetched)) => trace.add(fetched),
                Some(Err(error)) if error.is_refused() => crashed.push(node),
                _ => {}
            }
        }
        // Use the highest generation of any node. A lab restart also invalidates the events of a node that was down and
        // missed it.
        let generation = self.traces.values().map(|trace| trace.generation).max().unwrap_or_default();
        for node in crashed {
            self.record_crash(node, generation);
        }
    }

    /// The events of a topic, in causal order.
    pub(super) fn trace(&self, topic: Topic) -> Trace {
        let generation = self.traces.values().map(|trace| trace.generation).max();
        let part = |(node, trace): (&NodeId, &NodeTrace)| {
            let rows = trace.rows.get(&topic).filter(|_| Some(trace.generation) == generation)?;
            Some(Part { node: node.number(), offset_us: 0, rows: rows.iter().cloned().collect() })
        };
        merge(self.traces.keys().map(|node| node.number()).collect(), self.traces.iter().filter_map(part).collect())
    }

    /// Converts an instant to the time base of the events.
    pub(super) fn time_us(&self, instant: Instant) -> u64 {
        START_US.saturating_add(u64::try_from(instant.duration_since(self.started).as_micros()).unwrap_or(0))
    }

    /// By how much an event's time may be too late.
    pub(super) fn error_us(&self) -> u64 {
        self.traces.values().map(|trace| trace.error_us).max().unwrap_or(0)
    }

    fn fetch(&self, nodes: &Nodes, caller: &Caller, node: NodeId, trace: &NodeTrace) -> Result<Fetched, CallError> {
        let asked = Instant::now();
        // A response without events is fast, so it gives the best estimate of the clock offset.
        let first: TracePage = nodes.call(node, caller, "lab.trace", &(0, 0))?;
        let origin_us = START_US.saturating_add_signed(first.start_after(self.started, asked));
        let (last, uptime_us, error_us) =
            (first.last, first.now_us, self.time_us(Instant::now()) - self.time_us(asked));
        let with_states = |mut rows: Vec<Row>, next: u64| {
            let since = rows.first().map_or(next, |first| first.seq);
            let states = if self.is_watching {
                nodes.call(node, caller, "lab.state", &(since, WATCH_MS))
            } else if nodes.handle.node_info.lab && !rows.is_empty() {
                nodes.call(node, caller, "lab.state", &(since,))
            } else {
                return rows;
            };
            if let Ok(States { changes, .. }) = states {
                interleave(&mut rows, &changes, next, uptime_us);
            }
            rows
        };
        if last == trace.next && !trace.is_down && uptime_us >= trace.uptime_us {
            return Ok(Fetched {
                next: last,
                uptime_us,
                origin_us: origin_us.min(trace.origin_us),
                error_us: error_us.min(trace.error_us),
                process_id: trace.process_id,
                generation: trace.generation,
                rows: with_states(Vec::new(), last),
            });
        }
        let status = || nodes.call::<_, Status>(node, caller, "status", &(Instance::default(),));
        let process_id = status().map(|status| Some((status.memory.incarnation, status.memory.start)))?;
        let is_same_process = process_id == trace.process_id;
        let origin_us = if is_same_process { origin_us.min(trace.origin_us) } else { origin_us };
        let error_us = if is_same_process { error_us.min(trace.error_us) } else { error_us };
        let mut next = last.saturating_sub(CAPACITY as u64).max(if is_same_process { trace.next } else { 0 });
        let mut rows: Vec<Row> = Vec::new();
        while next < last && rows.len() < CAPACITY {
            let page: TracePage = nodes.call_long(node, caller, "lab.trace", &(next, MAX_EVENTS))?;
            next = if page.events.is_empty() { last } else { page.next };
            rows.extend(page.events);
        }
        let rows = with_states(rows, next);
        // Read the generation after the events, so that no fetched event belongs to a later generation than the one
        // recorded.
        let generation = status().map(|status| (status.generation, status.restarts, status.resets.unwrap_or(0)))?;
        Ok(Fetched { next, uptime_us, origin_us, error_us, process_id, generation, rows })
    }

    /// Adds a crash event for a node that refuses connections, because a crashed node cannot record one. The event is
    /// placed just after the node's last known activity.
    fn record_crash(&mut self, node: NodeId, generation: Generation) {
        let rows = self.traces.values().flat_map(|trace| trace.rows.values().flatten());
        let received = rows.filter(|row| row.kind == Kind::Receive && row.peer == Some(node.number()));
        let received_us = received.map(|row| row.us).max().unwrap_or(0);
        let trace = self.traces.entry(node).or_default();
        if trace.is_down && trace.generation == generation {
            return;
        }
        trace.enter_generation(generation);
        trace.is_down = true;
        trace.push(&Row {
            seq: 0,
            us: trace.origin_us.saturating_add(trace.uptime_us).max(received_us).saturating_add(1),
            clock: String::new(),
            kind: Kind::Crash,
            message: None,
            peer: None,
            name: None,
            about: Facts::default(),
            text: "unreachable".to_owned(),
        });
    }
}

impl NodeTrace {
    fn add(&mut self, Fetched { next, uptime_us, origin_us, error_us, process_id, generation, rows }: Fetched) {
        self.enter_generation(generation);
        let correction_us = self.origin_us.saturating_sub(origin_us);
        self.rows.values_mut().flatten().for_each(|row| row.us = row.us.saturating_sub(correction_us));
        (self.next, self.uptime_us, self.origin_us, self.process_id, self.is_down) =
            (next, uptime_us, origin_us, process_id, false);
        self.error_us = error_us;
        for row in rows {
            match (row.kind, row.name()) {
                (Kind::Tell, Name::Restarted) => self.discard(row.is_reset()),
                _ => self.push(&Row { us: origin_us.saturating_add(row.us), ..row }),
            }
        }
    }

    fn enter_generation(&mut self, generation: Generation) {
        if self.generation != generation {
            self.discard((self.generation.0, self.generation.1) == (generation.0, generation.1));
            self.generation = generation;
        }
    }

    /// Drops the events before a restart. After a reset, those of the other instances still apply.
    fn discard(&mut self, is_reset: bool) {
        let is_kept = |row: &Row| row.about.instance.as_ref().is_some_and(|name| name != Instance::DEFAULT);
        self.rows.retain(|topic, _| is_reset && *topic == Topic::Paxos);
        self.rows.values_mut().for_each(|rows| rows.retain(is_kept));
    }

    fn push(&mut self, row: &Row) {
        for topic in [Topic::Paxos, Topic::Replication].into_iter().filter(|topic| topic.includes(row)) {
            let rows = self.rows.entry(topic).or_default();
            // Every fetch repeats the last state.
            let last_state =
                || rows.iter().rfind(|it| it.name() == Name::State || matches!(it.kind, Kind::Crash | Kind::Start));
            if row.name() == Name::State && last_state().is_some_and(|last| last.about == row.about) {
                continue;
            }
            if rows.len() == CAPACITY {
                rows.pop_front();
            }
            rows.push_back(row.clone());
        }
    }
}
