//! The lab's methods: gates that hold messages, injected link faults, and the event trace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize};
use synod_api::method::{MAX_DEADLINE, method, methods, typed};
use synod_lab::explain::list;
use synod_lab::gates;
use synod_lab::links::{LinkStatus, Links, MAX_DELAY, file_of};
use synod_lab::trace;
use synod_lab::trace::record::Files;
use synod_lab::trace::ring::Row;
use synod_protocol::ask::ClientRequest;
use synod_protocol::clock::Stamp;
use synod_protocol::delivery::{Kind, Outgoing};
use synod_protocol::description::Description;
use synod_protocol::faults::{BAD_OPTION, NO_LINK, NO_MEMBER};
use synod_protocol::paxos::Proposal;
use synod_protocol::types::{Instance, NodeId, Value};
use synod_protocol::values::check_size;
use synod_xmlrpc::Fault;

use super::handle::Handle;
use super::http::{caller_is_gone, while_blocked};
use super::run::{DISCONNECT_POLL, stopped};
use crate::methods::{Caller, Method, Plan};

const MAX_GATE_TTL: Duration = Duration::from_secs(600);
const DEFAULT_GATE_TTL_MS: u32 = 30_000;
/// The maximum duration of a link fault.
pub(crate) const MAX_TTL: Duration = Duration::from_secs(3600);
const DEFAULT_TTL_MS: u32 = 300_000;
/// The maximum number of events in one result of `lab.trace`.
pub const MAX_EVENTS: u32 = 1000;

methods! {
    /// The lab's methods.
    LabMethods:
        GateHold, GateRelease, GateWait, GateList, GateClear, GateNext, LinkCut, LinkDelay, LinkDrop, LinkHeal, LinkList,
        StartProposal, Trace, TraceMark, TraceClear, TraceSwitch
}

/// The name of a kind of message that a gate can hold.
#[derive(Debug)]
pub(crate) struct GateKind(Kind);

typed! { "string" => GateKind; }

impl<'de> Deserialize<'de> for GateKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let kind = name.parse().map_err(|()| {
            D::Error::custom("expected prepare, accept, commit, learn, another method between nodes, or all")
        })?;
        Ok(Self(kind))
    }
}

method! {
    /// Holds this node's messages of one kind (prepare, accept, commit, learn; another method between nodes, such as
    /// register.store; or all) to one node, possibly itself, until they are released or ttl_ms (default 30000) expires.
    /// Returns held (int).
    lab admin(Node to) "lab.gate.hold" as GateHold(method: GateKind, to: NodeId, ttl_ms: Option<u32>) -> Held
    where uses(Lab), batch(Fault), runs(Bounded), result(Whole)
}

/// The result of `lab.gate.wait` and `lab.gate.hold`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// How many messages the gate holds.
    pub held: u64,
}

impl Method for GateHold {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Held>, Fault> {
        let ttl = Duration::from_millis(self.ttl_ms.unwrap_or(DEFAULT_GATE_TTL_MS).into());
        if ttl > MAX_GATE_TTL {
            return Err(BAD_OPTION.fault("ttl_ms must be at most 600000"));
        }
        if !handle.peers.knows(self.to) {
            return Err(BAD_OPTION.fault(format!("{} is not a member of this cluster", self.to)));
        }
        handle.peers.gates().hold(self.method.0, self.to, ttl);
        Ok(Plan::Answer(Ok(Held { held: 0 })))
    }
}

method! {
    /// Opens a gate and sends the messages that it holds; with count (int), sends only that many and leaves the gate
    /// closed. Returns released (int).
    lab admin(Node to) "lab.gate.release" as GateRelease(method: GateKind, to: NodeId, count: Option<u32>) -> Released
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.gate.release` and `lab.gate.clear`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Released {
    /// How many messages were sent.
    pub released: u64,
}

impl Method for GateRelease {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Released>, Fault> {
        let (gates, kind, to) = (handle.peers.gates(), self.method.0, self.to);
        release(
            handle,
            match self.count {
                Some(count) => gates.let_through(kind, to, count as usize),
                None => gates.open(kind, to),
            },
        )
    }
}

fn release(handle: &Handle, messages: Vec<Outgoing>) -> Result<Plan<Released>, Fault> {
    let released = messages.len() as u64;
    handle.peers.release(messages);
    Ok(Plan::Answer(Ok(Released { released })))
}

method! {
    /// Waits until a gate holds count messages. Returns held (int), which is less than count after a timeout.
    lab admin reads "lab.gate.wait" as GateWait(method: GateKind, to: NodeId, count: u32, timeout_ms: u32) -> Held
    where uses(Lab), batch(Immediate), runs(Polls), result(Whole)
}

impl Method for GateWait {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Held>, Fault> {
        let timeout = Duration::from_millis(self.timeout_ms.into());
        if timeout > MAX_DEADLINE {
            return Err(BAD_OPTION.fault("timeout_ms must be at most 60000"));
        }
        let handle = Arc::clone(handle);
        Ok(Plan::Wait(Box::new(move || {
            let (gates, end) = (handle.peers.gates(), Instant::now() + timeout);
            loop {
                let left = end.saturating_duration_since(Instant::now());
                let wait = || gates.wait_for(self.method.0, self.to, self.count as usize, left.min(DISCONNECT_POLL));
                let held = while_blocked(wait);
                let is_closed = gates.standing().iter().any(|gate| (gate.kind, gate.to) == (self.method.0, self.to));
                if held >= self.count as usize || !is_closed || left <= DISCONNECT_POLL || caller_is_gone() {
                    return Ok(Held { held: held as u64 });
                }
            }
        })))
    }
}

method! {
    /// Lists the closed gates: an array of structs of method, to and held (int).
    lab admin reads "lab.gate.list" as GateList() -> [GateRow]
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// A row of `lab.gate.list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GateRow {
    /// The kind of message that is held.
    pub method: String,
    /// The receiver.
    pub to: NodeId,
    /// How many are held.
    pub held: u64,
}

impl Method for GateList {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<GateRow>>, Fault> {
        let row = |gate: gates::GateStatus| GateRow {
            method: gate.kind.name().to_owned(),
            to: gate.to,
            held: gate.held as u64,
        };
        Ok(Plan::Answer(Ok(handle.peers.gates().standing().into_iter().map(row).collect())))
    }
}

method! {
    /// Opens all gates of this node and sends the held messages. Returns released (int).
    lab admin "lab.gate.clear" as GateClear() -> Released
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

impl Method for GateClear {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Released>, Fault> {
        release(handle, handle.peers.gates().open_all())
    }
}

method! {
    /// Returns the oldest message held by this node's gates: held (boolean) and, if there is one, method, to and
    /// waiting_ms (int). lab.gate.release(method, to, 1) sends it.
    lab admin reads "lab.gate.next" as GateNext() -> NextRow
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.gate.next`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextRow {
    /// Whether any gate holds a message.
    pub held: bool,
    /// The kind of the oldest held message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Its receiver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<NodeId>,
    /// How long it has been held, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_ms: Option<u64>,
}

impl Method for GateNext {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<NextRow>, Fault> {
        let next = handle.peers.gates().next();
        Ok(Plan::Answer(Ok(next.map_or_else(NextRow::default, |next| NextRow {
            held: true,
            method: Some(next.kind.name().to_owned()),
            to: Some(next.to),
            waiting_ms: Some(millis(next.waiting)),
        }))))
    }
}

method! {
    /// Cuts the link to another node in one direction: this node's requests and responses are lost until the link is
    /// healed or ttl_ms (default 300000) expires. Returns the same as lab.link.list.
    lab admin(Node to) "lab.link.cut" as LinkCut(to: NodeId, ttl_ms: Option<u32>, from: Option<NodeId>) -> Vec<LinkRow>
    where uses(Lab), batch(Fault), runs(Bounded), result(Whole)
}

impl Method for LinkCut {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<LinkRow>>, Fault> {
        let ttl = checked_ttl(self.ttl_ms)?;
        change_link(handle, self.from, self.to, |links| links.cut(self.to, ttl))
    }
}

fn change_link(
    handle: &Handle,
    from: Option<NodeId>,
    to: NodeId,
    change: impl FnOnce(&Links),
) -> Result<Plan<Vec<LinkRow>>, Fault> {
    with_links(handle, from, Some(to), |links| {
        change(links);
        rows(links)
    })
}

fn rows(links: &Links) -> Vec<LinkRow> {
    links.standing().into_iter().map(LinkRow::from).collect()
}

method! {
    /// Delays this node's messages to another node by delay_ms, until the link is healed or ttl_ms (default 300000)
    /// expires. Returns the same as lab.link.list.
    lab admin(Node to) "lab.link.delay" as LinkDelay(
        to: NodeId, delay_ms: u32, ttl_ms: Option<u32>, from: Option<NodeId>
    ) -> Vec<LinkRow>
    where uses(Lab), batch(Fault), runs(Bounded), result(Whole)
}

impl Method for LinkDelay {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<LinkRow>>, Fault> {
        let (ttl, delay) = (checked_ttl(self.ttl_ms)?, Duration::from_millis(self.delay_ms.into()));
        if delay > MAX_DELAY {
            return Err(
                BAD_OPTION.fault(format!("delay_ms must be at most {}; nothing was done", MAX_DELAY.as_millis()))
            );
        }
        change_link(handle, self.from, self.to, |links| links.delay(self.to, delay, ttl))
    }
}

method! {
    /// Drops a random percentage of this node's messages to another node, until the link is healed or ttl_ms (default
    /// 300000) expires. Returns the same as lab.link.list.
    lab admin(Node to) "lab.link.drop" as LinkDrop(
        to: NodeId, percent: u32, ttl_ms: Option<u32>, from: Option<NodeId>
    ) -> Vec<LinkRow>
    where uses(Lab), batch(Fault), runs(Bounded), result(Whole)
}

impl Method for LinkDrop {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<LinkRow>>, Fault> {
        let ttl = checked_ttl(self.ttl_ms)?;
        let percent = u8::try_from(self.percent).ok().filter(|percent| *percent <= 100);
        let percent = percent.ok_or_else(|| BAD_OPTION.fault("percent must be at most 100; nothing was done"))?;
        change_link(handle, self.from, self.to, |links| links.lose(self.to, percent, ttl))
    }
}

method! {
    /// Heals the link to one node, or all links of this node. Returns healed (int).
    lab admin "lab.link.heal" as LinkHeal(to: Option<NodeId>, from: Option<NodeId>) -> Healed
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.link.heal`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Healed {
    /// The number of links that had a fault.
    pub healed: u64,
}

impl Method for LinkHeal {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Healed>, Fault> {
        with_links(handle, self.from, self.to, |links| Healed { healed: links.heal(self.to) as u64 })
    }
}

method! {
    /// Lists this node's faulty links: an array of structs of to, cut (boolean), delay_ms (int, if set), drop_percent
    /// (int, if set) and ttl_ms (int). In a lab that a shell or 'synod up' has started, faults outlast a crash. There,
    /// every lab.link method takes from (int), a node that is down, and then concerns the links that it will start with.
    lab admin reads "lab.link.list" as LinkList(from: Option<NodeId>) -> [LinkRow]
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// A row of `lab.link.list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkRow {
    /// The receiver.
    pub to: NodeId,
    /// Whether the link loses all messages.
    pub cut: bool,
    /// The delay of messages, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_ms: Option<u64>,
    /// The percentage of messages that are lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drop_percent: Option<u32>,
    /// The time until the last of these faults expires, in milliseconds.
    pub ttl_ms: u64,
}

impl LinkRow {
    /// A description of the link's faults.
    #[must_use]
    pub fn fault(&self) -> String {
        if self.cut {
            return "cut".to_owned();
        }
        let delay = self.delay_ms.map(|ms| format!("{ms} ms late"));
        let loss = self.drop_percent.map(|percent| format!("{percent}% lost"));
        delay.into_iter().chain(loss).collect::<Vec<_>>().join(", ")
    }
}

/// Links with the same fault, grouped for display: a partition is one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkGroup {
    /// Such as `8000 and 8001 ↔ 8002`.
    pub links: String,
    /// See [`LinkRow::fault`].
    pub fault: String,
    /// The time until the last of their faults expires, in milliseconds.
    pub ttl_ms: u64,
}

impl LinkGroup {
    /// Groups failing links, each given with its sender.
    #[must_use]
    pub fn of(failing: &[(u32, &LinkRow)]) -> Vec<Self> {
        let mut receivers: BTreeMap<(String, u32), Vec<u32>> = BTreeMap::new();
        for (from, link) in failing {
            receivers.entry((link.fault(), *from)).or_default().push(link.to.number());
        }
        let mut senders: BTreeMap<(String, Vec<u32>), Vec<u32>> = BTreeMap::new();
        for ((fault, from), to) in receivers {
            senders.entry((fault, to)).or_default().push(from);
        }
        let mut groups = Vec::new();
        for ((fault, to), from) in &senders {
            let is_mutual = senders.get(&(fault.clone(), from.clone())) == Some(to);
            if is_mutual && from > to {
                continue;
            }
            let links = format!("{} {} {}", list(from), if is_mutual { "↔" } else { "→" }, list(to));
            let own = failing.iter().filter(|(node, link)| from.contains(node) && to.contains(&link.to.number()));
            let ttl_ms = own.map(|(_, link)| link.ttl_ms).max().unwrap_or(0);
            groups.push(Self { links, fault: fault.clone(), ttl_ms });
        }
        groups
    }
}

impl From<LinkStatus> for LinkRow {
    fn from(link: LinkStatus) -> Self {
        Self {
            to: link.to,
            cut: link.cut,
            delay_ms: link.delay.map(millis),
            drop_percent: link.loss_percent.map(u32::from),
            ttl_ms: millis(link.ends_in),
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl Method for LinkList {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<LinkRow>>, Fault> {
        with_links(handle, self.from, None, rows)
    }
}

fn checked_ttl(ttl_ms: Option<u32>) -> Result<Duration, Fault> {
    let ttl = Duration::from_millis(ttl_ms.unwrap_or(DEFAULT_TTL_MS).into());
    if ttl > MAX_TTL {
        return Err(BAD_OPTION.fault(format!("ttl_ms must be at most {}; nothing was done", MAX_TTL.as_millis())));
    }
    Ok(ttl)
}

/// Checks a link's ends, and runs `action` on the links of `from`, which defaults to this node.
fn with_links<T>(
    handle: &Handle,
    from: Option<NodeId>,
    to: Option<NodeId>,
    action: impl FnOnce(&Links) -> T,
) -> Result<Plan<T>, Fault> {
    let from = from.unwrap_or(handle.node_info.id);
    if to == Some(from) {
        return Err(NO_LINK.fault(format!("{from} has no link to itself; nothing was done")));
    }
    if let Some(node) = to.into_iter().chain([from]).find(|node| !handle.peers.knows(*node)) {
        return Err(NO_LINK.fault(format!("{node} is not a member of this cluster; nothing was done")));
    }
    if from == handle.node_info.id {
        return Ok(Plan::Answer(Ok(action(handle.peers.links()))));
    }
    if handle.parent.is_none() {
        return Err(NO_LINK.fault("a node that was started by hand has only its own links; nothing was done"));
    }
    let links = Links::new(0);
    links.keep_in(file_of(&handle.data, from));
    Ok(Plan::Answer(Ok(action(&links))))
}

method! {
    /// Starts a race's proposal in the instance default without waiting for the outcome. The proposer has no timeouts:
    /// it waits for held messages until a restart, and retries immediately with a new ballot after each rejection.
    /// Returns true.
    lab admin "lab.propose" as StartProposal(value: Value) -> bool as "boolean"
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

impl Method for StartProposal {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<bool>, Fault> {
        check_size(&self.value, "it was not written")?;
        let (instance, value) = (Instance::default(), self.value);
        let (handle, snapshot) = (Arc::clone(handle), handle.status(Some(instance.clone()), 1));
        Ok(Plan::Wait(Box::new(move || {
            let me = handle.node_info.id;
            if !snapshot.recv().map_err(|_| stopped())?.founders.contains(&me) {
                return Err(NO_MEMBER.fault(format!("{me} is not an acceptor, so it cannot propose; nothing was done")));
            }
            let proposal = Proposal { instance, value, impatient: u32::MAX, ballot_ticks: Some(u64::MAX) };
            handle.ask(ClientRequest::Propose(proposal), u64::MAX, None, Box::new(|_, _| {}));
            Ok(true)
        })))
    }
}

method! {
    /// Returns this node's trace: at most limit (0 to 1000) events, starting at the number since. The result has node,
    /// on (boolean), next (int, since for the next call), last (int, the number of the next event to be recorded), lost
    /// (int, requested events already discarded; the last 65536 are kept), now_us (int, the node's clock), started_us
    /// (int, the Unix time at which that clock was 0) and events: an array of structs of seq,
    /// us, clock ('8000:12,8001:4'), kind, text and, where they apply, message, peer, name, instance, ballot, value,
    /// accepted, promised, `counter` (a log index), entries, committed and note.
    admin reads "lab.trace" as Trace(since: u64, limit: u32) -> TracePage
    where uses(Process), batch(Immediate), runs(Bounded), result(Cursor)
}

/// The result of `lab.trace`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TracePage {
    /// The node.
    pub node: NodeId,
    /// Whether the node records events.
    pub on: bool,
    /// The `since` of the next call.
    pub next: u64,
    /// The sequence number of the next event to be recorded.
    pub last: u64,
    /// The number of requested events that are no longer kept.
    pub lost: u64,
    /// The node's current time, in microseconds since its start.
    pub now_us: u64,
    /// The node's start, in microseconds since 1970 by its wall clock.
    pub started_us: u64,
    /// The events.
    pub events: Vec<Row>,
}

impl TracePage {
    pub(super) fn of(handle: &Handle, since: u64, limit: u32) -> Self {
        let page = handle.ring.since(since, limit as usize);
        Self {
            node: handle.node_info.id,
            on: handle.ring.is_on(),
            next: page.next,
            last: handle.ring.next(),
            lost: page.lost,
            now_us: page.now_us,
            started_us: handle.ring.started_us(),
            events: page.rows,
        }
    }
}

impl Method for Trace {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<TracePage>, Fault> {
        if self.limit > MAX_EVENTS {
            return Err(BAD_OPTION.fault(format!("limit must be at most {MAX_EVENTS}; use next to fetch the rest")));
        }
        Ok(Plan::Answer(Ok(TracePage::of(handle, self.since, self.limit))))
    }
}

method! {
    /// Adds a string of at most 200 bytes to this node's trace, as an event of kind note named Mark. Returns true.
    lab admin "lab.trace.mark" as TraceMark(text: String) -> bool as "boolean"
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

impl Method for TraceMark {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<bool>, Fault> {
        handle.ring.record(trace::Kind::Note, &Stamp::default(), || Description::named("Mark", self.text));
        Ok(Plan::Answer(Ok(true)))
    }
}

method! {
    /// Clears this node's trace, and the lab's record of this node and of the nodes that are down. Returns next (int).
    admin "lab.trace.clear" as TraceClear() -> Cleared
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.trace.clear`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cleared {
    /// The sequence number of the next event to be recorded.
    pub next: u64,
}

impl Method for TraceClear {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Cleared>, Fault> {
        handle.ring.clear();
        if handle.parent.is_some() {
            handle.peers.addresses().into_keys().for_each(|node| Files::shared(&handle.data, node).clear_if_down());
        }
        Ok(Plan::Answer(Ok(Cleared { next: handle.ring.next() })))
    }
}

method! {
    /// Turns tracing on or off; recorded events are kept. Returns on (boolean).
    admin "lab.trace.switch" as TraceSwitch(on: bool) -> Switched
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.trace.switch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switched {
    /// Whether the node records events.
    pub on: bool,
}

impl Method for TraceSwitch {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Switched>, Fault> {
        handle.ring.switch(self.on);
        Ok(Plan::Answer(Ok(Switched { on: self.on })))
    }
}
