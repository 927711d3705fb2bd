//! The recent events of all nodes, for the stage.
//!
//! While a stage is open, this node follows the lab's record, so the stage shows an operation wherever it started: on a
//! page, in a shell, or in a program.

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod_lab::topics;
use synod_lab::trace::ring::Row;
use synod_lab::trace::{Family, Name, Trace, since_restart};
use synod_protocol::types::{Instance, NodeId};

use super::super::nodes::{Caller, Nodes};
use crate::rpc::client::CallError;
use crate::rpc::record::reader::{Reader, Source, is_needed_by_paxos, is_of_all_topics, is_of_paxos};

/// The number of events kept per node for the topics other than Paxos, whose views show only the last operation.
const CAPACITY: usize = 2000;
/// How long the nodes keep recording their states for a view that is closed or hidden.
const WATCH_MS: u32 = 60_000;

/// A kind of operation.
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
}

/// The events of all nodes, with Unix times.
pub(super) struct Tracer {
    /// Whether a refresh makes the nodes record every change of their state.
    pub(super) is_watching: bool,
    reader: Reader,
    acceptors: Vec<u32>,
}

impl Tracer {
    pub(super) fn new() -> Self {
        Self { is_watching: false, reader: Reader::keeping(CAPACITY), acceptors: Vec::new() }
    }

    /// Fetches the new events of all nodes.
    pub(super) fn refresh(&mut self, nodes: &Nodes, caller: &Caller) {
        if self.is_watching {
            // This call only keeps the node recording its changes, which arrive with the lab's record. With `i64::MAX`
            // as `since`, the response lists only the last change.
            let watch = |node| nodes.call::<_, IgnoredAny>(node, caller, "lab.state", &(i64::MAX, WATCH_MS)).ok();
            nodes.in_parallel(nodes.all().into_iter(), watch);
        }
        self.reader.refresh(&(nodes, caller));
        self.acceptors = nodes.acceptors(caller);
    }

    /// The events of single-decree Paxos, in causal order.
    pub(super) fn paxos(&self) -> Trace {
        self.reader.merged(&self.acceptors, 0, |_, row| is_needed_by_paxos(row))
    }

    /// The events of the other topics since the last restart or reset, in causal order.
    pub(super) fn others(&self) -> Trace {
        let is_background = |row: &Row| {
            row.name() == Name::Learned
                || row.name() == Name::Learn
                || matches!(row.family(), Family::Dht | Family::Flood | Family::Index)
        };
        let Trace { header, events } =
            self.reader.merged(&[], 0, |_, row| is_of_all_topics(row) || !is_of_paxos(row) && !is_background(row));
        let mut events = since_restart(&events, Some(Instance::DEFAULT));
        events.retain(|event| !event.name().is_bookkeeping());
        Trace { header, events }
    }

    /// By how much an event's time may be wrong.
    pub(super) fn error_us(&self) -> u64 {
        self.reader.error_us()
    }
}

impl Source for (&Nodes, &Caller) {
    fn nodes(&self) -> Vec<NodeId> {
        self.0.all().into_iter().collect()
    }

    fn call<T: DeserializeOwned>(
        &self,
        node: NodeId,
        method: &str,
        params: &impl Serialize,
        is_large: bool,
    ) -> Result<T, CallError> {
        if is_large {
            self.0.call_long(node, self.1, method, params)
        } else {
            self.0.call(node, self.1, method, params)
        }
    }
}
