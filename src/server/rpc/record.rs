//! The methods that read the lab's record: its events, and the rules that clients have broken.

pub mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_api::method::{method, methods};
use synod_base::clock::unix_us;
use synod_lab::explain::history;
use synod_lab::explain::story::shown;
use synod_lab::rules::{self, Violation};
use synod_lab::trace::record::Files;
use synod_lab::trace::ring::Row;
use synod_lab::trace::{Event, Name, Trace, ends_of_runs, since_restart};
use synod_protocol::faults::{BAD_OPTION, NO_MEMBER};
use synod_protocol::types::{Instance, NodeId};
use synod_xmlrpc::Fault;

use self::reader::{Reader, Source, is_needed_by_paxos};
use super::client::{CallError, Calling, Client};
use super::handle::Handle;
use super::http::while_blocked;
use super::lab::{MAX_EVENTS, TracePage};
use super::run::stopped;
use crate::methods::{Caller, Method, Plan};

/// A node that does not respond within this time counts as unreachable.
const TIMEOUT: Duration = Duration::from_secs(3);

methods! {
    /// The methods that read the lab's record.
    RecordMethods: Record, Check
}

method! {
    /// For nodes and the shell: returns at most limit (0 to 1000) events of a node's record, starting at the number since.
    /// In a lab that a shell or 'synod up' has started, node may be any node, even one that is down. The result has id
    /// (changes when the numbering does), storage, first, last, now_us and events, as from lab.trace but with Unix times.
    peer "lab.record" as Record(node: NodeId, since: u64, limit: u32) -> RecordPage
    where uses(Lab), batch(Immediate), runs(Bounded), result(Cursor)
}

/// The result of `lab.record`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RecordPage {
    pub(crate) id: u64,
    pub(crate) storage: Storage,
    /// The numbers of the oldest event that is kept, and of the next one to be recorded.
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) now_us: u64,
    pub(crate) events: Vec<Row>,
}

/// Where a node keeps its events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Storage {
    /// In files that every node of the lab can read. These nodes also share a clock.
    Shared,
    /// In files of its own.
    Own,
    Memory,
}

impl RecordPage {
    /// Converts the events in a node's memory, which were requested from the number `since` on.
    fn of_memory(page: TracePage, process: u64, since: u64) -> Self {
        let started_us = page.started_us;
        let events = page.events.into_iter().map(|row| Row { us: started_us.saturating_add(row.us), ..row }).collect();
        let (first, now_us) =
            (if page.lost > 0 { since + page.lost } else { 0 }, started_us.saturating_add(page.now_us));
        Self { id: process, storage: Storage::Memory, first, last: page.last, now_us, events }
    }
}

impl Method for Record {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<RecordPage>, Fault> {
        if self.limit > MAX_EVENTS {
            return Err(BAD_OPTION.fault(format!("limit must be at most {MAX_EVENTS}")));
        }
        let handle = Arc::clone(handle);
        Ok(Plan::Wait(Box::new(move || read(&handle, self.node, self.since, self.limit))))
    }
}

fn read(handle: &Handle, node: NodeId, since: u64, limit: u32) -> Result<RecordPage, Fault> {
    let (own, is_own) = (handle.ring.files(), node == handle.node_info.id);
    let storage = if handle.parent.is_some() { Storage::Shared } else { Storage::Own };
    let read = match own {
        Some((_, extent)) if is_own && limit == 0 => Some((extent, Vec::new())),
        Some((files, _)) if is_own => files.read(since, limit as usize),
        Some(_) if storage == Storage::Shared => Files::shared(&handle.data, node).read(since, limit as usize),
        _ => None,
    };
    match read {
        Some((extent, events)) => {
            let (first, last) = (extent.numbers.start, extent.numbers.end);
            Ok(RecordPage { id: extent.id, storage, first, last, now_us: unix_us(), events })
        }
        None if is_own => {
            Ok(RecordPage::of_memory(TracePage::of(handle, since, limit), std::process::id().into(), since))
        }
        None => Err(NO_MEMBER.fault(format!("this node has no record of {node}; call that node"))),
    }
}

method! {
    /// Checks all calls of prepare, accept and commit since the last restart against the rules of Paxos. Call any one
    /// node. Returns violations, an array in the order in which they happened, of structs of rule (quorum, adoption,
    /// ballots, chosen or agreement), instance, ballot, value (as text), node (the acceptor that saw it) and message. Also
    /// returns gaps, an array of sentences: where the lab's record is incomplete, some violations cannot be found.
    lab admin reads "lab.check" as Check() -> Checked
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.check`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Checked {
    violations: Vec<ViolationRow>,
    gaps: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct ViolationRow {
    rule: String,
    instance: String,
    ballot: String,
    value: String,
    node: u32,
    message: String,
}

impl ViolationRow {
    /// Returns the time of the violation's event, and the violation's row.
    fn of(violation: Violation, history: &Trace, instance: &str) -> (Option<u64>, Self) {
        let event = &history.events[violation.at];
        let row = Self {
            rule: violation.rule.name.to_owned(),
            instance: instance.to_owned(),
            ballot: shown(violation.ballot),
            node: event.node.unwrap_or_default(),
            message: violation.text(),
            value: violation.value,
        };
        (event.us, row)
    }
}

impl Method for Check {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Checked>, Fault> {
        let (handle, status) = (Arc::clone(handle), handle.status(Some(Instance::default()), 1));
        Ok(Plan::Wait(Box::new(move || {
            let acceptors = Vec::from_iter(status.recv().map_err(|_| stopped())?.founders.iter().map(|it| it.number()));
            Ok(while_blocked(|| {
                let mut reader = Reader::keeping(0);
                reader.refresh(&*handle);
                check(&reader.merged(&acceptors, 0, |_, row| is_needed_by_paxos(row)))
            }))
        })))
    }
}

fn check(record: &Trace) -> Checked {
    // Check each instance with only its own events and the events that belong to no instance. Otherwise the time would
    // grow with the square of the number of instances.
    let mut own: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
    let is_relevant = |(_, event): &(usize, &Event)| !matches!(event.name(), Name::Answered | Name::Mark);
    for (at, event) in record.events.iter().enumerate().filter(is_relevant) {
        own.entry(event.about.instance.as_deref()).or_default().push(at);
    }
    let common = own.remove(&None).unwrap_or_default();
    let current = since_restart(&record.events, None);
    let called = current.iter().filter(|event| event.is_manual_call()).filter_map(|it| it.about.instance.as_deref());
    let mut violations = Vec::new();
    let mut gaps =
        Vec::from_iter(current.iter().filter(|it| it.name() == Name::Gap && it.about.instance.is_none()).cloned());
    for instance in BTreeSet::from_iter(called) {
        let indexes = BTreeSet::from_iter(common.iter().chain(&own[&Some(instance)]));
        let events = Vec::from_iter(indexes.into_iter().map(|&at| record.events[at].clone()));
        let (mut begin, ends) =
            (0, if instance == Instance::DEFAULT { ends_of_runs(&events) } else { vec![events.len()] });
        for end in ends {
            if !events[std::mem::replace(&mut begin, end)..end].iter().any(Event::is_manual_call) {
                continue;
            }
            let history =
                history::of(&Trace { header: record.header.clone(), events: events[..end].to_vec() }, instance);
            violations.extend(rules::check(&history).into_iter().map(|it| ViolationRow::of(it, &history, instance)));
            gaps.extend(history.events.into_iter().filter(|event| event.name() == Name::Gap));
        }
    }
    violations.sort_by_key(|(us, _)| *us);
    Checked { violations: violations.into_iter().map(|(_, row)| row).collect(), gaps: rules::gaps(&gaps) }
}

/// A node reads the files that it can, and calls the other nodes for the rest.
impl Source for Handle {
    fn nodes(&self) -> Vec<NodeId> {
        Vec::from_iter(BTreeSet::from_iter(self.peers.addresses().into_keys().chain([self.node_info.id])))
    }

    fn call<T: DeserializeOwned>(
        &self,
        node: NodeId,
        method: &str,
        params: &impl Serialize,
        _: bool,
    ) -> Result<T, CallError> {
        let address = self.peers.addresses().remove(&node);
        let address = address.ok_or_else(|| NO_MEMBER.fault(format!("{node} is no longer a member")))?;
        Client::calling(&address, &Calling { timeout: TIMEOUT, ..self.peers.calling().clone() }).call(method, params)
    }

    fn page(&self, via: NodeId, node: NodeId, since: u64, limit: u32) -> Result<RecordPage, CallError> {
        read(self, node, since, limit).or_else(|_| self.call(via, "lab.record", &(node, since, limit), true))
    }
}
