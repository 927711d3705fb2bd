//! Fetches and merges the nodes' traces, and keeps the events of nodes that have crashed.

use std::collections::BTreeMap;
use std::time::Instant;

use synod::api::{MAX_EVENTS, TracePage};
use synod::control::race;
use synod::control::scenario::LastScenario;
use synod::lab::explain::operation::Subject;
use synod::lab::trace::merge::{Part, merge};
use synod::lab::trace::ring::Row;
use synod::lab::trace::{Header, Kind, Trace};
use synod::rpc::client::CallError;

use crate::cluster::failed::Failed;
use crate::home;
use crate::port::Port;
use crate::repl::lab::Lab;
use crate::repl::operation::Origin;
use crate::status::Status;

/// The maximum number of events to fetch from one node.
const MAX_FETCHED: usize = 20_000;

/// The maximum number of trace parts to keep from ended incarnations.
const MAX_KEPT: usize = 64;

/// The start of the last run, and the events that nodes can no longer return.
pub(crate) struct TraceCache {
    started: Instant,
    /// For each node, the sequence number of the last run's first event.
    marks: BTreeMap<Port, u64>,
    /// The events of ended incarnations, including their crashes.
    pub(super) ended: Vec<Part>,
    /// The index in `ended` at which the last run began.
    pub(super) ended_mark: usize,
    /// The trace of the last run, if that was a race.
    pub(super) race: Option<Trace>,
    /// Whether `marks` was advanced to the end of the cached race.
    has_race_ended: bool,
    pub(super) origin: Option<Origin>,
    /// Whether every race is drawn.
    pub(super) draws_races: bool,
}

impl Default for TraceCache {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            marks: BTreeMap::new(),
            ended: Vec::new(),
            ended_mark: 0,
            race: None,
            has_race_ended: false,
            origin: None,
            draws_races: false,
        }
    }
}

impl Lab {
    /// Marks the start of a run, which becomes the subject of `diagram` and `explain`.
    pub(crate) fn begin_run(&mut self) {
        let pages = self.ask_all(|member| {
            let page = || member.quick.call::<_, TracePage>("lab.trace", &(0, 0)).ok();
            if member.is_paused() { None } else { page() }
        });
        // A node that returns no page has no events, or records none.
        let mark = |(port, page): (Port, Option<TracePage>)| Some((port, page?.last));
        self.trace_cache.marks.extend(pages.into_iter().filter_map(mark));
        self.trace_cache.ended_mark = self.trace_cache.ended.len();
        self.trace_cache.race = None;
        self.trace_cache.has_race_ended = false;
    }

    /// Marks the end of a race, to distinguish it from a later request by another client.
    pub(super) fn end_race(&mut self) {
        if !self.trace_cache.has_race_ended
            && let Some(race) = self.trace_cache.race.take()
        {
            self.begin_run();
            (self.trace_cache.race, self.trace_cache.has_race_ended) = (Some(race), true);
        }
    }

    /// Caches the events of a node that is about to be killed.
    pub(crate) fn cache_trace(&mut self, port: Port) {
        let Some(mut part) = self.fetch(port, self.recent_start(port)) else { return };
        // Earlier events are kept too: without a node's votes, an earlier decision cannot be explained.
        let start = part.rows.partition_point(|row| row.seq < self.mark(port));
        let of_run = Part { rows: part.rows.split_off(start), ..part };
        self.trace_cache.ended.insert(self.trace_cache.ended_mark, part);
        self.trace_cache.ended_mark += 1;
        self.trace_cache.ended.push(of_run);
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
        self.trace_cache.ended.push(Part { node: port.number(), offset_us: 0, rows: vec![row] });
        self.trace_cache.marks.insert(port, 0);
        let too_many = self.trace_cache.ended.len().saturating_sub(MAX_KEPT);
        self.trace_cache.ended.drain(..too_many);
        self.trace_cache.ended_mark = self.trace_cache.ended_mark.saturating_sub(too_many);
    }

    fn mark(&self, port: Port) -> u64 {
        self.trace_cache.marks.get(&port).copied().unwrap_or(0)
    }

    /// The sequence number from which to fetch a node's recent events. It lies well before the last run, but close
    /// enough that one fetch still includes the run.
    pub(super) fn recent_start(&self, port: Port) -> u64 {
        self.mark(port).saturating_sub(MAX_FETCHED as u64 / 2)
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
        self.race_or(Self::fetch_run)
    }

    fn fetch_run(&self) -> Result<Trace, Failed> {
        self.fetch_all(self.trace_cache.ended[self.trace_cache.ended_mark..].to_vec(), Self::mark)
    }

    /// The events since the start of the last run, if any.
    pub(super) fn run_trace(&self) -> Trace {
        self.fetch_run().unwrap_or_else(|_| self.empty_trace())
    }

    pub(super) fn empty_trace(&self) -> Trace {
        Trace {
            header: Header::of(self.cluster.all_ports().iter().map(|port| port.number()).collect()),
            events: Vec::new(),
        }
    }

    /// The race's own trace and event names, if the last run was a race; otherwise the result of `fetch`.
    pub(super) fn race_or(&self, fetch: impl FnOnce(&Self) -> Result<Trace, Failed>) -> Result<Trace, Failed> {
        if let Some(scenario) = self.foreign_scenario() {
            return Ok(scenario);
        }
        let is_superseded = || self.trace_cache.has_race_ended && Subject::last_requested(&self.run_trace()).is_some();
        if let Some(race) = self.trace_cache.race.as_ref().filter(|_| !is_superseded()) {
            return Ok(race.clone());
        }
        // A web page or another shell may have run a race. A later write or election replaces its saved trace.
        let trace = fetch(self)?;
        let last = trace.events.iter().rfind(|event| matches!(event.kind, Kind::Save | Kind::Crash | Kind::Start));
        let race = last.filter(|event| event.about.instance.is_some()).and_then(|_| race::trace_in(&trace));
        Ok(race.unwrap_or(trace))
    }

    /// The trace of a scenario that a web page or another shell ran after the last run began, unless an operation
    /// followed it.
    pub(super) fn foreign_scenario(&self) -> Option<Trace> {
        let responses = self.ask_all(|member| {
            let last = || member.quick.call::<_, LastScenario>("lab.replay", &()).ok();
            if member.is_paused() { None } else { last() }
        });
        let last: BTreeMap<Port, LastScenario> =
            responses.into_iter().filter_map(|(port, last)| Some((port, last?))).collect();
        if !last.iter().all(|(&port, last)| last.seq > self.mark(port)) {
            return None;
        }
        let later = self.fetch_all(Vec::new(), |_, port| last.get(&port).map_or(0, |last| last.seq));
        // A later election does not count as an operation, because nodes also hold elections spontaneously. It counts
        // only after a crash, which shows as a node that did not respond.
        let is_anyone_down = last.len() < self.cluster.all_ports().len();
        let subject = later.ok().and_then(|later| Subject::last_requested(&later).or_else(|| Subject::last(&later)));
        if subject.is_some_and(|subject| subject != Subject::Election || is_anyone_down) {
            return None;
        }
        Trace::read(last.values().next()?.trace.as_ref()?).ok()
    }

    pub(super) fn whole_trace(&self) -> Result<Trace, Failed> {
        self.fetch_all(self.trace_cache.ended.clone(), |_, _| 0)
    }

    pub(super) fn fetch_all(&self, mut parts: Vec<Part>, since: impl Fn(&Self, Port) -> u64) -> Result<Trace, Failed> {
        let ports = self.cluster.all_ports();
        for &port in &ports {
            parts.extend(self.fetch(port, since(self, port)));
        }
        if parts.iter().all(|part| part.rows.is_empty()) {
            let text = "no trace events: enable tracing with 'trace on'; nodes that are down cannot return theirs";
            return Err(Failed::new(Status::Unavailable, text));
        }
        Ok(merge(ports.iter().map(|port| port.number()).collect(), parts))
    }

    /// Fetches a node's events from the sequence number `since`; `None` if the node is paused or the call fails.
    fn fetch(&self, port: Port, since: u64) -> Option<Part> {
        let client = &self.cluster.member(port).filter(|member| !member.is_paused())?.quick;
        let (mut rows, mut next, mut offset_us) = (Vec::new(), since, 0);
        // Stop at the last event that the first response reports, because a busy node records new events as fast as
        // they are fetched.
        let mut end = None;
        while rows.len() < MAX_FETCHED && end.is_none_or(|end| next < end) {
            let page: Result<TracePage, CallError> = client.call("lab.trace", &(next, MAX_EVENTS));
            let page = page.ok()?;
            // Both clocks run at the same rate; their offset is estimated again from each response.
            offset_us = signed(micros(self.trace_cache.started)) - signed(page.now_us);
            // If there are too many events, the newest are kept.
            let oldest = end.get_or_insert(page.last).saturating_sub(MAX_FETCHED as u64);
            if next < oldest {
                next = oldest;
                continue;
            }
            next = page.next;
            if page.events.is_empty() {
                break;
            }
            rows.extend(page.events);
        }
        Some(Part { node: port.number(), offset_us, rows })
    }
}

fn micros(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}

fn signed(us: u64) -> i64 {
    i64::try_from(us).unwrap_or(i64::MAX)
}
