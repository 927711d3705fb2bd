//! The trace format: JSON lines with a header first. Each node records its events ([`ring`]), the shell merges those of
//! all nodes ([`merge`]), and the simulation writes the same format.
//!
//! ```text
//! {"synod_trace":2,"nodes":[8000,8001,8002],"seed":42,"steps":310,"faults":"crash=0..1,loss=2..3"}
//! {"step":0,"tick":0,"node":8000,"clock":[1,0,0],"kind":"start","text":"boot 1"}
//! {"us":70412,"node":8000,"clock":[4,0,0],"kind":"send","message":"8000:4","peer":8001,"name":"Prepare",
//!  "instance":"default","ballot":"1.8000","text":"Prepare(1.8000) in default"}
//! ```
//!
//! The header, version 2, lists the nodes in the order of the vector clocks; for a simulation also the seed and the
//! options that reproduce the run (`synod sim --seed 42 --steps 310 --nodes 3 --faults …`). One [`Event`] per line
//! follows, in causal order; absent fields are omitted. A trace omits ticks without effect; a trace of real nodes also
//! omits heartbeats and repeated messages ([`ring::Ring`]).
//!
//! In a lab's trace, four events of the kind `note` describe the record itself. `Era` counts the restarts that a node's
//! following events come after. `Gap` says why events of a node are missing. `Skew` bounds the error of a node's times,
//! in microseconds, in `counter`. `NoAcceptor` marks a node that does not vote in single-decree Paxos.
//!
//! Vector clocks: a node's event increments that node's entry; a message carries the clock of its `send`, and its
//! `receive` takes the element-wise maximum. So one event happened before another if and only if no entry of its clock
//! is higher. Events of a message in transit (`lose`, `double`, `hold`, `release`) do not belong to a node; they have
//! the clock of the send.

mod bookkeeping;
mod buffer;
pub(crate) mod call;
mod decode;
pub mod merge;
mod name;
pub mod record;
pub mod ring;

use std::collections::BTreeSet;
use std::{fmt, io};

use serde::{Deserialize, Serialize};
use synod_protocol::clock::{Relation, Stamp};
pub use synod_protocol::description::Facts;
use synod_protocol::types::NodeId;

pub(crate) use self::decode::is_reset;
pub use self::{
    bookkeeping::{Era, Gap, ends_of_runs, since_restart},
    decode::{Detail, Stance, Update},
    name::{Family, Name},
};

/// Identifies a message by its sender and the sender's event count at the send.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    /// The sender.
    pub from: NodeId,
    /// The sender's own entry in the message's vector clock.
    pub count: u64,
}

impl MessageId {
    /// The id of the message that a node sent with this stamp.
    #[must_use]
    pub fn of(from: NodeId, stamp: &Stamp) -> Self {
        Self { from, count: stamp.vector.of(from) }
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.from, self.count)
    }
}

/// The version that this program writes.
pub const VERSION: u32 = 2;

/// The peer in the messages of a client that acts as the proposer. Only the nodes record these messages.
pub const CLIENT: u32 = NodeId::GUEST.number();

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A node starts, for the first time or after a crash.
    Start,
    /// A node crashes.
    Crash,
    /// A node detects disk corruption, and does not start.
    Quarantine,
    /// A node is suspended.
    Pause,
    /// A suspended node continues.
    Resume,
    /// A node's clock stops or jumps.
    Clock,
    /// A client's call reaches a node.
    Call,
    /// A lab restart reaches a node.
    Restart,
    /// A node's transport notices that another node's process has ended.
    Disconnect,
    /// A message reaches a node.
    Receive,
    /// A node saves a record, which must be durable before the node sends any later message.
    Save,
    /// A record is stored, but need not be durable yet.
    Note,
    /// The disk has synced everything written so far.
    Sync,
    /// A message leaves a node.
    Send,
    /// A gate holds a message.
    Hold,
    /// A gate releases a message.
    Release,
    /// A message is lost, in transit or because its receiver is down.
    Lose,
    /// The network duplicates a message.
    Double,
    /// The protocol reports a result to its driver.
    Tell,
    /// Links are cut.
    Cut,
    /// Cut links are restored.
    Mend,
    /// A phase of the simulation begins.
    Phase,
    /// An invariant is violated; this is the last event.
    Violation,
}

/// One event, on one line.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// In a simulation: the number of protocol steps so far, including the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<u64>,
    /// In a simulation: the virtual time, in ticks of 10 ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tick: Option<u64>,
    /// For real nodes: the time in microseconds, by the clock of the program that merged the traces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub us: Option<u64>,
    /// The node; absent for events of the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<u32>,
    /// The node's vector clock, in the header's order of nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clock: Vec<u64>,
    /// The kind of event.
    pub kind: Kind,
    /// The message's id, which links its `send` to each `receive`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The other node of a message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<u32>,
    /// The protocol's name for the message, record or result: `Prepare`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The details.
    #[serde(flatten)]
    pub about: Facts,
    /// The full human-readable description.
    pub text: String,
}

/// The first line of a trace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The version of the format.
    pub synod_trace: u32,
    /// The nodes, in the order of the vector clocks.
    pub nodes: Vec<u32>,
    /// In a simulation with membership changes: how many of the nodes, counted from the first, are initial members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<u32>,
    /// In a simulation: the seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// In a simulation: the number of steps of the fault phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<u64>,
    /// In a simulation: the enabled faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults: Option<String>,
    /// In a simulation: the protocol under test; left out for single-decree Paxos.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
}

/// A recorded run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trace {
    /// The header.
    pub header: Header,
    /// All events in causal order.
    pub events: Vec<Event>,
}

impl Header {
    /// The header for a trace of real nodes.
    #[must_use]
    pub fn of(nodes: Vec<u32>) -> Self {
        Self { synod_trace: VERSION, nodes, founders: None, seed: None, steps: None, faults: None, protocol: None }
    }
}

impl Event {
    /// The time in microseconds.
    #[must_use]
    pub fn time_us(&self) -> u64 {
        self.us.or_else(|| Some(self.tick? * 10_000)).unwrap_or(0)
    }

    /// The ballot or epoch as (round, node), in comparable order.
    #[must_use]
    pub fn ballot(&self) -> Option<(u64, u32)> {
        self.about.ballot.as_deref().and_then(parse_ballot)
    }

    /// Whether the event has this kind and name.
    #[must_use]
    pub fn is(&self, kind: Kind, name: &str) -> bool {
        self.kind == kind && self.name.as_deref() == Some(name)
    }

    /// The causal relation to another event of the same trace; `None` if one of them has no clock.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Option<Relation> {
        if self.clock.is_empty() || self.clock.len() != other.clock.len() {
            return None;
        }
        let pairs = || self.clock.iter().zip(&other.clock);
        let (lower, higher) = (pairs().any(|(one, other)| one < other), pairs().any(|(one, other)| one > other));
        Some(match (lower, higher) {
            (true, false) => Relation::Before,
            (false, true) => Relation::After,
            (false, false) => Relation::Equal,
            (true, true) => Relation::Concurrent,
        })
    }
}

/// Parses a ballot into its comparable form.
#[must_use]
pub fn parse_ballot(text: &str) -> Option<(u64, u32)> {
    let (round, node) = text.split_once('.')?;
    Some((round.parse().ok()?, node.parse().ok()?))
}

impl Trace {
    /// Writes all lines.
    ///
    /// # Errors
    /// `to` cannot be written.
    pub fn write(&self, mut to: impl io::Write) -> io::Result<()> {
        serde_json::to_writer(&mut to, &self.header)?;
        to.write_all(b"\n")?;
        for event in &self.events {
            serde_json::to_writer(&mut to, event)?;
            to.write_all(b"\n")?;
        }
        to.flush()
    }

    /// The instances of single-decree Paxos in the trace.
    #[must_use]
    pub fn instances(&self) -> BTreeSet<&str> {
        self.events.iter().filter_map(|event| event.about.instance.as_deref()).collect()
    }

    /// The indexes of the records that a crash may have lost, because their node had not synced them. Only the
    /// simulation records syncs; in the trace of real nodes every record counts as durable.
    #[must_use]
    pub(crate) fn unsynced(&self) -> BTreeSet<usize> {
        let (mut records, mut crashing) = (BTreeSet::new(), BTreeSet::new());
        if self.header.seed.is_none() && self.events.iter().all(|event| event.kind != Kind::Sync) {
            return records;
        }
        for (at, event) in self.events.iter().enumerate().rev() {
            match event.kind {
                Kind::Crash => _ = crashing.insert(event.node),
                Kind::Sync => _ = crashing.remove(&event.node),
                Kind::Save if crashing.contains(&event.node) => _ = records.insert(at),
                _ => {}
            }
        }
        records
    }

    /// A short name for an event: the node, and the node's own entry in its vector clock, `8000:17`.
    #[must_use]
    pub fn name_of(&self, event: &Event) -> Option<String> {
        let node = event.node?;
        let lane = self.header.nodes.iter().position(|&known| known == node)?;
        Some(format!("{node}:{}", event.clock.get(lane)?))
    }

    /// Reads a trace that [`Trace::write`] wrote.
    ///
    /// # Errors
    /// A line is malformed, or the version is unknown; the message names the line.
    pub fn read(text: &str) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Version {
            synod_trace: u32,
        }
        let mut lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
        let wrong = |at: usize, error: &dyn fmt::Display| format!("line {} of the trace: {error}", at + 1);
        let (start, first) = lines.next().ok_or("the trace is empty")?;
        let version: Version = serde_json::from_str(first).map_err(|error| wrong(start, &error))?;
        if version.synod_trace != VERSION {
            return Err(format!("unsupported trace version {}; expected {VERSION}", version.synod_trace));
        }
        let header: Header = serde_json::from_str(first).map_err(|error| wrong(start, &error))?;
        let nodes = header.nodes.len();
        let event = |(at, line): (usize, &str)| {
            let event: Event = serde_json::from_str(line).map_err(|error| wrong(at, &error))?;
            // Every vector clock needs one entry per node, because diagrams and clock comparisons rely on that.
            if !event.clock.is_empty() && event.clock.len() != nodes {
                return Err(wrong(at, &format!("vector clock has {} entries for {nodes} nodes", event.clock.len())));
            }
            Ok(event)
        };
        Ok(Self { events: lines.map(event).collect::<Result<_, _>>()?, header })
    }
}
