//! Fetches and merges the nodes' traces, and keeps the events of nodes that have crashed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use synod::api::{MAX_EVENTS, TracePage};
use synod::control::race;
use synod::control::scenario::LastScenario;
use synod::lab::explain::operation::{Operation, Subject};
use synod::lab::trace::merge::{Part, merge};
use synod::lab::trace::ring::Row;
use synod::lab::trace::{Kind, Trace};

use crate::cluster::failed::Failed;
use crate::home;
use crate::port::Port;
use crate::repl::lab::Lab;
use crate::repl::operation::Origin;
use crate::status::Status;

/// The maximum number of events to fetch from one node.
const MAX_FETCHED: u64 = 20_000;

/// How many of a node's events from before the last run are fetched to explain it.
pub(super) const LOOKBACK: u64 = MAX_FETCHED / 2;

/// The maximum number of trace parts to keep from ended incarnations.
const MAX_KEPT: usize = 64;

/// The bounds of the last run, and the events that nodes can no longer return.
pub(crate) struct TraceCache {
    started: Instant,
    marks: BTreeMap<Port, Marks>,
    /// The events of ended incarnations, including their crashes.
    pub(super) ended: Vec<(Part, Marks)>,
    /// The trace of the last run, if that was a race or a scenario.
    pub(super) race: Option<Trace>,
    pub(super) origin: Option<Origin>,
    /// Whether every race is drawn.
    pub(super) draws_races: bool,
}

/// A node's next sequence numbers when the last run's command began and ended.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Marks {
    pub(super) begin: u64,
    pub(super) end: u64,
    /// When they were read, by the shell's clock. The marks do not apply to a process that started later.
    at_us: i64,
    /// Whether the node was recording at the beginning, and `end` is still to be read.
    is_open: bool,
}

impl Default for TraceCache {
    fn default() -> Self {
        let (marks, ended) = Default::default();
        Self { started: Instant::now(), marks, ended, race: None, origin: None, draws_races: false }
    }
}

impl Lab {
    /// Marks the start of a run, which becomes the subject of `diagram` and `explain`.
    pub(crate) fn begin_run(&mut self) {
        for (port, TracePage { last: begin, on, .. }) in self.positions(&self.cluster.ports()) {
            let at_us = self.now_us();
            self.trace_cache.marks.insert(port, Marks { begin, end: begin, at_us, is_open: on });
        }
        self.trace_cache.ended.iter_mut().for_each(|(_, marks)| marks.begin = u64::MAX);
        self.trace_cache.race = None;
    }

    /// Marks the end of the run's command, to distinguish its calls from later ones of other clients.
    pub(super) fn end_run(&mut self) {
        let (mut ports, asked_us) = (Vec::new(), self.now_us());
        for (&port, marks) in &mut self.trace_cache.marks {
            // Without a response, every later call to this node counts as the command's own.
            marks.end = u64::MAX;
            ports.extend(std::mem::take(&mut marks.is_open).then_some(port));
        }
        // A scenario starts nodes, and switches their tracing on.
        let ports = if self.trace_cache.race.is_some() { self.cluster.ports() } else { ports };
        for (port, page) in self.positions(&ports) {
            let (begin, at_us) = (self.marks(port, asked_us, &page).begin, self.now_us());
            self.trace_cache.marks.insert(port, Marks { begin, end: page.last, at_us, is_open: false });
        }
        self.trace_cache.ended.iter_mut().for_each(|(_, marks)| marks.end = u64::MAX);
    }

    /// The next sequence number of each of these nodes that responds.
    fn positions(&self, ports: &[Port]) -> Vec<(Port, TracePage)> {
        let pages = self.ask_each(ports, |member| {
            let page = || member.quick.call::<_, TracePage>("lab.trace", &(0, 0)).ok();
            if member.is_paused() { None } else { page() }
        });
        pages.into_iter().filter_map(|(port, page)| Some((port, page?))).collect()
    }

    /// The marks of the process that returned this page, which was requested at `asked_us`.
    fn marks(&self, port: Port, asked_us: i64, page: &TracePage) -> Marks {
        let marks = self.trace_cache.marks.get(&port).copied();
        marks.filter(|marks| marks.at_us >= asked_us - signed(page.now_us)).unwrap_or_default()
    }

    fn now_us(&self) -> i64 {
        signed(micros(self.trace_cache.started))
    }

    /// Caches the events of a node that is about to be killed. Without its votes, a decision cannot be explained.
    pub(crate) fn cache_trace(&mut self, port: Port) {
        self.trace_cache.ended.extend(self.fetch(port, LOOKBACK));
    }

    /// Adds a crash event, which the node cannot record itself.
    pub(crate) fn record_crash(&mut self, port: Port, when: Instant) {
        let us = micros(self.trace_cache.started).saturating_sub(micros(when));
        let row = Row {
            seq: 0,
            us,
            clock: String::new(),
            kind: Kind::Crash,
            message: None,
            peer: None,
            name: None,
            about: Default::default(),
            text: "killed".to_owned(),
        };
        self.trace_cache.ended.push((Part { node: port.number(), offset_us: 0, rows: vec![row] }, Marks::default()));
        let too_many = self.trace_cache.ended.len().saturating_sub(MAX_KEPT);
        self.trace_cache.ended.drain(..too_many);
    }

    /// A file's trace, or the last run's.
    pub(super) fn trace_of(&self, file: Option<&str>) -> Result<Trace, Failed> {
        let Some(file) = file else { return self.last_trace() };
        let read = synod_base::text::read_up_to(home::expand(file), synod_base::text::MAX_DATA_BYTES)
            .map_err(|error| error.to_string())
            .and_then(|text| Trace::read(&text));
        read.map_err(|error| Failed::usage(format!("{file}: {error}")))
    }

    pub(super) fn last_trace(&self) -> Result<Trace, Failed> {
        self.race_or(|lab| non_empty(lab.merged(&lab.fetch_all(0), |_, marks| marks.begin..u64::MAX)))
    }

    pub(super) fn whole_trace(&self) -> Result<Trace, Failed> {
        non_empty(self.merged(&self.fetch_all(u64::MAX), |_, _| 0..u64::MAX))
    }

    pub(super) fn empty_trace(&self) -> Trace {
        self.merged(&[], |_, _| 0..0)
    }

    /// The race's own trace and event names, if the last run was a race; otherwise the result of `fetch`.
    pub(super) fn race_or(&self, fetch: impl FnOnce(&Self) -> Result<Trace, Failed>) -> Result<Trace, Failed> {
        self.replay(&self.fetch_all(0)).map_or_else(|| fetch(self), Ok)
    }

    /// The last operation that began after this shell's command ended.
    pub(super) fn foreign_subject(&self, parts: &[(Part, Marks)]) -> Option<Subject> {
        let is_running = self.trace_cache.origin.as_ref().is_some_and(Origin::is_running);
        let later = Operation::last(&self.merged(parts, |_, marks| marks.end..u64::MAX));
        later.filter(|_| !is_running).map(|operation| operation.subject)
    }

    /// The trace of a race or a scenario, if that is the last operation. A page or another shell may have played it.
    pub(super) fn replay(&self, parts: &[(Part, Marks)]) -> Option<Trace> {
        match self.foreign_subject(parts) {
            Some(Subject::Paxos) => race::trace_in(&self.merged(parts, |_, marks| marks.end..u64::MAX)),
            Some(_) => self.foreign_scenario(parts),
            None => self.trace_cache.race.clone(),
        }
    }

    /// The last scenario, unless an operation followed it.
    fn foreign_scenario(&self, parts: &[(Part, Marks)]) -> Option<Trace> {
        let responses = self.ask_all(|member| {
            let last = || member.quick.call::<_, LastScenario>("lab.replay", &()).ok();
            if member.is_paused() { None } else { last() }
        });
        let last = BTreeMap::from_iter(responses.into_iter().filter_map(|(port, last)| Some((port.number(), last?))));
        let trace = Trace::read(last.values().next()?.trace.as_ref()?).ok()?;
        // No node records that another shell has crashed or started one.
        let is_unchanged = |node: &u32| {
            let mut own = trace.events.iter().filter(|event| event.node == Some(*node)).map(|event| event.kind);
            let was_down = own.rfind(|kind| matches!(kind, Kind::Crash | Kind::Start)) == Some(Kind::Crash);
            last.get(node).map_or(was_down, |last| last.trace.is_some())
        };
        let running = &parts[self.trace_cache.ended.len()..];
        let later = self.merged(running, |node, _| last.get(&node).map_or(0, |last| last.seq)..u64::MAX);
        (trace.header.nodes.iter().all(is_unchanged) && Operation::last(&later).is_none()).then_some(trace)
    }

    /// Merges the events whose sequence numbers are in each node's range.
    pub(super) fn merged(&self, parts: &[(Part, Marks)], range: impl Fn(u32, Marks) -> Range<u64>) -> Trace {
        let within = |(part, marks): &(Part, Marks)| {
            let range = range(part.node, *marks);
            Part { rows: part.rows.iter().filter(|row| range.contains(&row.seq)).cloned().collect(), ..*part }
        };
        merge(self.cluster.all_ports().iter().map(|port| port.number()).collect(), parts.iter().map(within).collect())
    }

    /// The events of the ended incarnations, and then those of the running nodes.
    pub(super) fn fetch_all(&self, lookback: u64) -> Vec<(Part, Marks)> {
        let running = self.cluster.all_ports().into_iter().filter_map(|port| self.fetch(port, lookback));
        self.trace_cache.ended.iter().cloned().chain(running).collect()
    }

    /// Fetches a node's events of the last run, and `lookback` earlier ones; `None` if it is paused or a call fails.
    fn fetch(&self, port: Port, lookback: u64) -> Option<(Part, Marks)> {
        let client = &self.cluster.member(port).filter(|member| !member.is_paused())?.quick;
        let page = |since: u64, limit: u32| client.call::<_, TracePage>("lab.trace", &(since, limit)).ok();
        let (asked_us, asked) = (self.now_us(), Instant::now());
        // Stop at the last event that this response reports, because a busy node records events as fast as they are
        // fetched.
        let first = page(0, 0)?;
        let (last, offset_us) = (first.last, first.start_after(self.trace_cache.started, asked));
        let marks = self.marks(port, asked_us, &first);
        let mut next = marks.begin.saturating_sub(lookback).max(last.saturating_sub(MAX_FETCHED));
        let mut rows = Vec::new();
        while next < last {
            let page = page(next, MAX_EVENTS)?;
            next = if page.events.is_empty() { last } else { page.next };
            rows.extend(page.events);
        }
        Some((Part { node: port.number(), offset_us, rows }, marks))
    }
}

pub(super) fn non_empty(trace: Trace) -> Result<Trace, Failed> {
    let text = "no trace events: enable tracing with 'trace on'; nodes that are down cannot return theirs";
    if trace.events.is_empty() { Err(Failed::new(Status::Unavailable, text)) } else { Ok(trace) }
}

fn micros(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}

fn signed(us: u64) -> i64 {
    i64::try_from(us).unwrap_or(i64::MAX)
}
