//! Reads the lab's record, and marks in it where this shell's last command began and ended.

use std::collections::BTreeMap;
use std::ops::Range;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::TracePage;
use synod::control::race;
use synod::control::scenario::LastScenario;
use synod::lab::explain::operation::{Operation, Subject};
use synod::lab::trace::{Name, Trace};
use synod::protocol::faults::NOT_NOW;
use synod::protocol::types::NodeId;
use synod::rpc::client::CallError;
use synod::rpc::record::reader::{Reader, Source};
use synod_base::clock::unix_us;

use crate::cluster::Cluster;
use crate::cluster::failed::Failed;
use crate::home;
use crate::port::Port;
use crate::repl::lab::Lab;
use crate::repl::operation::Origin;
use crate::status::Status;

/// The lab's record, and the bounds of the last run in it.
pub(crate) struct TraceCache {
    /// The Unix time from which the times in a trace count.
    started_us: u64,
    reader: Mutex<Reader>,
    /// When the last run's command began and ended.
    begin: Mark,
    end: Mark,
    /// The trace of the last run, if that was a race or a scenario.
    pub(super) race: Option<Trace>,
    pub(super) origin: Option<Origin>,
    /// Whether every race is drawn.
    pub(super) draws_races: bool,
}

/// One moment by the clock of each node, as a Unix time in microseconds.
#[derive(Debug, Default)]
struct Mark {
    nodes: BTreeMap<u32, u64>,
    /// By this shell's clock, for the nodes that did not respond.
    own_us: u64,
}

impl Mark {
    fn at(&self, node: u32) -> u64 {
        self.nodes.get(&node).copied().unwrap_or(self.own_us)
    }
}

/// A part of the record.
#[derive(Debug, Clone, Copy)]
pub(super) enum Span {
    Whole,
    /// Up to the beginning of the last run's command.
    Before,
    /// From the beginning of that command.
    Run,
    /// From the end of that command.
    After,
}

impl Default for TraceCache {
    fn default() -> Self {
        let (reader, begin, end) = Default::default();
        Self { started_us: unix_us(), reader, begin, end, race: None, origin: None, draws_races: false }
    }
}

impl Lab {
    /// Marks the start of a run, which becomes the subject of `diagram` and `explain`.
    pub(crate) fn begin_run(&mut self) {
        self.trace_cache.begin = self.mark();
        self.trace_cache.race = None;
    }

    /// Marks the end of the run's command, to distinguish its calls from later ones of other clients.
    pub(super) fn end_run(&mut self) {
        self.trace_cache.end = self.mark();
    }

    fn mark(&self) -> Mark {
        let own_us = unix_us();
        // The nodes of this shell's own lab share its clock.
        let ports = if self.cluster.is_own() { Vec::new() } else { self.cluster.ports() };
        let times = self.ask_each(&ports, |member| {
            let page = member.quick.call::<_, TracePage>("lab.trace", &(0, 0)).ok()?;
            page.started_us.checked_add(page.now_us)
        });
        Mark { nodes: times.into_iter().filter_map(|(port, us)| Some((port.number(), us?))).collect(), own_us }
    }

    /// Fetches the new events of the lab's record.
    pub(crate) fn read_record(&self) {
        self.trace_cache.reader.lock().refresh(&self.cluster);
    }

    /// Notes when this shell has killed a node.
    pub(crate) fn note_crash(&self, port: Port, unix_us: u64) {
        self.trace_cache.reader.lock().note_crash(port.node(), unix_us);
    }

    /// Forgets the last run, and the events of processes that have ended.
    pub(crate) fn forget_runs(&mut self) {
        self.trace_cache = TraceCache { draws_races: self.trace_cache.draws_races, ..TraceCache::default() };
    }

    /// A file's trace, or the last run's.
    pub(super) fn trace_of(&self, file: Option<&str>) -> Result<Trace, Failed> {
        let Some(file) = file else { return self.last_trace() };
        let read = synod_base::text::read_up_to(home::expand(file), synod_base::text::MAX_DATA_BYTES)
            .map_err(|error| error.to_string())
            .and_then(|text| Trace::read(&text));
        read.map_err(|error| Failed::usage(format!("{file}: {error}")))
    }

    /// The events of the last run, without bookkeeping events such as `Era` and `Gap`.
    pub(super) fn last_trace(&self) -> Result<Trace, Failed> {
        self.race_or(|lab| {
            let mut trace = non_empty(lab.merged(Span::Run))?;
            trace.events.retain(|event| !event.name().is_bookkeeping());
            Ok(trace)
        })
    }

    pub(super) fn whole_trace(&self) -> Result<Trace, Failed> {
        self.read_record();
        non_empty(self.merged(Span::Whole))
    }

    pub(super) fn empty_trace(&self) -> Trace {
        self.merged_within(|_| 0..0)
    }

    /// The race's own trace and event names, if the last run was a race; otherwise the result of `fetch`.
    pub(super) fn race_or(&self, fetch: impl FnOnce(&Self) -> Result<Trace, Failed>) -> Result<Trace, Failed> {
        self.read_record();
        self.replay().map_or_else(|| fetch(self), Ok)
    }

    /// The last operation that began after this shell's command ended.
    pub(super) fn foreign_subject(&self) -> Option<Subject> {
        let is_running = self.trace_cache.origin.as_ref().is_some_and(Origin::is_running);
        Operation::last(&self.merged(Span::After)).filter(|_| !is_running).map(|operation| operation.subject)
    }

    /// The trace of a race or a scenario, if that is the last operation. A page or another shell may have played it.
    pub(super) fn replay(&self) -> Option<Trace> {
        match self.foreign_subject() {
            Some(Subject::Paxos) => race::trace_in(&self.merged(Span::After)),
            Some(_) => self.foreign_scenario(),
            None => self.trace_cache.race.clone(),
        }
    }

    /// The last scenario, unless an operation followed it.
    fn foreign_scenario(&self) -> Option<Trace> {
        let responses = self.ask_all(|member| {
            let last = || member.quick.call::<_, LastScenario>("lab.replay", &()).ok();
            if member.is_paused() { None } else { last() }
        });
        let last = Vec::from_iter(responses.into_iter().filter_map(|(port, last)| Some((port.number(), last?))));
        // A node that lacks the scenario has been started or wiped since.
        let nodes: BTreeMap<u32, u64> =
            last.iter().map(|(node, it)| Some((*node, it.ended_us?))).collect::<Option<_>>()?;
        let ended = Mark { own_us: *nodes.values().max()?, nodes };
        let trace = Trace::read(last.first()?.1.trace.as_ref()?).ok()?;
        Operation::last(&self.merged_within(|node| ended.at(node)..u64::MAX)).is_none().then_some(trace)
    }

    /// Merges a part of the record, as it was last read.
    pub(super) fn merged(&self, span: Span) -> Trace {
        let TraceCache { begin, end, .. } = &self.trace_cache;
        self.merged_within(|node| match span {
            Span::Whole => 0..u64::MAX,
            Span::Before => 0..begin.at(node),
            Span::Run => begin.at(node)..u64::MAX,
            Span::After => end.at(node)..u64::MAX,
        })
    }

    fn merged_within(&self, times: impl Fn(u32) -> Range<u64>) -> Trace {
        let acceptors = Vec::from_iter(self.cluster.acceptors().iter().map(|port| port.number()));
        let reader = self.trace_cache.reader.lock();
        // Omit the `State` events, which the nodes record for the stage on the web page.
        reader.merged(&acceptors, self.trace_cache.started_us, |node, row| {
            row.name() != Name::State && times(node).contains(&row.us)
        })
    }
}

impl Source for Cluster {
    fn nodes(&self) -> Vec<NodeId> {
        self.all_ports().into_iter().map(Port::node).collect()
    }

    fn call<T: DeserializeOwned>(
        &self,
        node: NodeId,
        method: &str,
        params: &impl Serialize,
        is_large: bool,
    ) -> Result<T, CallError> {
        let member = Port::new(node.number()).and_then(|port| self.member(port)).filter(|member| !member.is_paused());
        let member = member.ok_or_else(|| NOT_NOW.fault(format!("node {node} is paused")))?;
        if is_large { member.service.call(method, params) } else { member.quick.call(method, params) }
    }
}

pub(super) fn non_empty(trace: Trace) -> Result<Trace, Failed> {
    let text = "no trace events: enable tracing with 'trace on', and start a node if all are down";
    let is_empty = trace.events.iter().all(|event| event.name().is_bookkeeping());
    if is_empty { Err(Failed::new(Status::Unavailable, text)) } else { Ok(trace) }
}
