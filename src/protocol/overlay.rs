//! Three ways to locate a key: a structured overlay, an unstructured overlay, and a central index.
//!
//! | overlay | a key is stored | cost of a lookup | disadvantage |
//! |---|---|---|---|
//! | [`chord`] | on the three nodes after its position on a ring | about ½·log₂ n hops | joins move keys |
//! | [`flood`] | on the node where it was set | a message per link in reach | distant keys are not found |
//! | [`index`] | on the node where it was set, as recorded in the index | two hops | single point of failure |
//!
//! All three support `set`, `get` and `remove`. Every response contains the *route*: the nodes that handled the
//! request, starting with the one that the client called. [`ring`] provides consistent hashing for [`chord`], and
//! [`items`] stores a node's keys.
//!
//! # Durability
//!
//! In all three, a copy is durable before it is acknowledged. Also durable are the index's entries, whether the node
//! has left the ring, and the upper bound of the sequence numbers that it may have used, so two versions of a key never
//! share a stamp, even after a crash. Neighbour tables, finger tables and queries are volatile; a node rebuilds its
//! routing state at startup.
//!
//! Only the hash table has replicas. A node copies its share of them when it recovers, joins the cluster, or takes over
//! from a removed member. A key of [`flood`] or [`index`], and the index itself, have one copy by design.
//!
//! # Caveats
//!
//! None of the three is linearizable or uses quorums. Of the versions that a request finds, the one with the highest
//! [`Stamp`] wins. Both sides of a partition stay available, and the higher stamp wins after it heals. The overlays
//! exist for comparison with the replicated log.

pub mod chord;
pub(crate) mod counter;
pub mod flood;
pub mod index;
pub mod items;
pub mod net;
mod pace;
mod record;
pub mod ring;
#[cfg(test)]
pub(crate) mod script;
mod state;
mod trace;

use std::fmt;
use std::sync::Arc;

use chord::Chord;
use flood::Flood;
use index::Index;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
pub use record::{Namespace, Record};
use ring::Position;
use serde::de::{Deserializer, Error as _};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};
pub use state::DurableState;
pub use synod_api::overlay as methods;

use super::Out;
use super::description::Description;
use super::quorum::Members;
use super::recovery::message::Page;
use super::recovery::state::Part;
use super::registry::{Protocol, Recoverable, Start, Steps};
use super::types::{NodeId, RequestId, Value};
use super::wire::alone;
use crate::capacity::{self, Usage};

/// The maximum number of nodes in a route.
pub const MAX_HOPS: usize = 64;

/// A key: any string of up to 512 bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(Bounded);

/// The content of a key: a string, or a sentinel that sorts above all strings. The sentinel is the upper bound in range
/// queries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Bounded {
    Text(Arc<str>),
    End,
}

impl Key {
    /// The longest key, in bytes.
    pub const MAX_BYTES: usize = synod_api::method::limits::OVERLAY_KEY_BYTES;

    /// The key; `None` if the text is too long.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        (text.len() <= Self::MAX_BYTES).then(|| Self(Bounded::Text(Arc::from(text))))
    }

    /// The key as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Bounded::Text(text) => text,
            Bounded::End => "",
        }
    }

    /// Its position on the ring.
    #[must_use]
    pub fn position(&self) -> Position {
        Position::of_key(self.as_str())
    }

    /// A sentinel that sorts above all keys at this ring position, for use as a range bound.
    const fn highest(at: Position) -> (Position, Self) {
        (at, Self(Bounded::End))
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(&String::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("the key is too long"))
    }
}

/// Orders the versions of a key: by `counter`, and then by the node that created them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stamp {
    /// A sequence number. It is higher than the number of the replaced version, and than every number that the node has
    /// used before.
    pub counter: u64,
    /// The node that created the version.
    pub node: NodeId,
}

impl Stamp {
    /// The highest valid `counter`; XML-RPC's integers are signed.
    pub const MAX_COUNTER: u64 = 1 << 62;
}

/// The value of a key, or its removal.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The version's stamp.
    pub stamp: Stamp,
    /// The value; `None` for a removal.
    #[serde(default, with = "as_bytes", skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
}

impl Version {
    /// The size of the value, in bytes.
    fn bytes(&self) -> usize {
        self.value.as_ref().map_or(0, |value| value.as_str().len())
    }
}

/// Sends a value between nodes as the raw bytes of its stored text. Bytes need no XML escapes, so the message stays
/// small.
mod as_bytes {
    use super::{Deserializer, Serializer, Value, fmt};

    #[allow(clippy::ref_option, reason = "serde dictates the signature")]
    pub(super) fn serialize<S: Serializer>(value: &Option<Value>, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(value.as_ref().map_or("", Value::as_str).as_bytes())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
        struct Text;
        impl serde::de::Visitor<'_> for Text {
            type Value = Value;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value as UTF-8 bytes")
            }

            fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<Value, E> {
                std::str::from_utf8(bytes).map(Value::new).map_err(E::custom)
            }
        }
        deserializer.deserialize_bytes(Text).map(Some)
    }
}

/// A key and a version of it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Item {
    /// The key.
    pub key: Key,
    /// The version.
    pub version: Version,
}

impl Item {
    /// Its approximate size, in bytes.
    pub(crate) fn weight(&self) -> usize {
        self.key.as_str().len() + self.version.bytes() + 64
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.version.value.iter().all(crate::values::is_valid)
    }
}

/// The messages of all overlays.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The distributed hash table.
    #[serde(rename = "dht.message", with = "alone::dht")]
    Dht(chord::Message),
    /// Flooding.
    #[serde(rename = "flood.message", with = "alone::flood")]
    Flood(flood::Message),
    /// The central index.
    #[serde(rename = "index.message", with = "alone::index")]
    Index(index::Message),
}

impl Message {
    /// The approximate size of its keys and values, in bytes.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Dht(chord::Message::Copies { items, .. }) => items.iter().map(Item::weight).sum(),
            Self::Dht(chord::Message::Holding { have, .. }) => 256 * have.len(),
            Self::Index(index::Message::Claim { copies }) => {
                copies.iter().map(|(key, _)| key.as_str().len() + 64).sum()
            }
            Self::Dht(chord::Message::Held { version: Some(version), .. })
            | Self::Flood(flood::Message::Hit { version, .. })
            | Self::Index(index::Message::Held { version: Some(version), .. }) => version.bytes(),
            _ => 0,
        }
    }

    /// The values in the message, which a node may copy into responses without parsing them.
    fn values(&self) -> Vec<&Value> {
        let versions = match self {
            Self::Dht(chord::Message::Copies { items, .. }) => items.iter().map(|item| &item.version).collect(),
            Self::Dht(chord::Message::Held { version: Some(version), .. })
            | Self::Flood(flood::Message::Hit { version, .. })
            | Self::Index(index::Message::Held { version: Some(version), .. }) => vec![version],
            _ => Vec::new(),
        };
        versions.into_iter().filter_map(|version| version.value.as_ref()).collect()
    }

    /// The name for traces.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Dht(message) => message.name(),
            Self::Flood(message) => message.name(),
            Self::Index(message) => message.name(),
        }
    }

    /// The key that the message concerns, if any.
    #[must_use]
    pub fn key(&self) -> Option<&Key> {
        match self {
            Self::Dht(message) => message.key(),
            Self::Flood(message) => message.key(),
            Self::Index(message) => message.key(),
        }
    }

    /// Whether it is periodic maintenance, and not part of a client's call.
    #[must_use]
    pub(crate) const fn is_upkeep(&self) -> bool {
        match self {
            Self::Dht(message) => message.is_upkeep(),
            Self::Flood(message) => matches!(message, flood::Message::Hello {} | flood::Message::Welcome { .. }),
            Self::Index(message) => matches!(message, index::Message::Claim { .. }),
        }
    }
}

/// The three overlays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs, reason = "documented in their modules")]
pub enum OverlayKind {
    Dht,
    Flood,
    Index,
}

/// A client's call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Call {
    /// Sets a key, whether it exists or not.
    Set {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Reads a key.
    Get {
        /// The key.
        key: Key,
    },
    /// Removes a key that exists.
    Remove {
        /// The key.
        key: Key,
    },
}

impl Call {
    /// The key that the call concerns.
    #[must_use]
    pub const fn key(&self) -> &Key {
        match self {
            Self::Set { key, .. } | Self::Get { key } | Self::Remove { key } => key,
        }
    }
}

/// A client request that involves other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Ask {
    /// An operation on a key.
    Key(OverlayKind, Call),
    /// A request to join or leave the hash table's ring.
    Ring {
        /// Whether to join.
        joins: bool,
    },
}

/// The result of a successful call.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Answer {
    /// The value that a get found.
    pub value: Option<Value>,
    /// The nodes that handled the call: first the initiator, last the key's holder.
    pub hops: Vec<NodeId>,
    /// On how many nodes the key was found, written or removed.
    pub copies: usize,
    /// The number of messages for the call, responses included, if known.
    pub messages: usize,
}

/// Why a call failed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Failure {
    /// The key to remove does not exist. Nothing was changed.
    NotFound,
    /// The call could not complete by its deadline, for this reason. Nothing was changed.
    Unavailable(&'static str),
    /// The write was sent, but not all nodes have confirmed it: the call may have had an effect.
    Unknown(&'static str),
    /// A node has reached its limit. Nothing was changed.
    Full,
    /// The node's state does not allow the call. Nothing was changed.
    Refused(&'static str),
    /// The node was restarted during the call, so the outcome is unknown.
    Restarted,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound => f.write_str("no such key"),
            Self::Unavailable(why) => write!(f, "unavailable: {why}"),
            Self::Unknown(why) => write!(f, "unknown: {why}"),
            Self::Full => f.write_str("full"),
            Self::Refused(why) => write!(f, "refused: {why}"),
            Self::Restarted => f.write_str("restarted"),
        }
    }
}

/// The options of all overlays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// The options of the hash table.
    pub chord: chord::Options,
    /// The options of flooding.
    pub flood: flood::Options,
}

/// All overlays on one node.
#[derive(Debug, Clone)]
pub struct Overlay {
    chord: Chord,
    flood: Flood,
    index: Index,
    /// Whether this node may have lost the record of the sequence numbers that it has used. While this is set, it
    /// issues no new numbers.
    recovering: bool,
}

impl Steps for Overlay {
    fn usage(&self) -> Vec<Usage> {
        // Each store has its own limits, so the fullest one counts.
        let sizes = [self.chord.size(), self.flood.size(), self.index.size()];
        let (keys, bytes) = sizes.into_iter().fold((0, 0), |most, size| (most.0.max(size.0), most.1.max(size.1)));
        vec![
            capacity::OVERLAY_KEYS.usage(keys, items::MAX_KEYS),
            capacity::OVERLAY_BYTES.usage(bytes, items::MAX_BYTES),
        ]
    }

    fn on_tick(&mut self, out: &mut Out) {
        self.chord.on_tick(out);
        self.flood.on_tick(out);
        self.index.on_tick(out);
    }

    fn meet(&mut self, members: &Members, _: &mut Out) {
        self.chord.meet(members);
        self.flood.meet(members);
    }

    fn set_quiet(&mut self, is_quiet: bool) {
        self.chord.pace.set_quiet(is_quiet);
        self.flood.pace.set_quiet(is_quiet);
    }

    fn set_live(&mut self, is_live: &dyn Fn(NodeId) -> bool) {
        self.chord.set_live(is_live);
    }

    fn set_initial_members(&mut self, initial: &Members) {
        initial.iter().take(1).for_each(|first| self.index.set_server(first));
    }

    fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        self.chord.disconnected(peer, out);
        self.flood.disconnected(peer);
    }

    fn abandon(&mut self, out: &mut Out) {
        for request in self.chord.waiting().chain(self.flood.waiting()).chain(self.index.waiting()) {
            done(request, Err(Failure::Restarted), out);
        }
    }

    fn is_blank(&self) -> bool {
        self.chord.is_blank() && self.flood.is_blank() && self.index.is_blank()
    }
}

impl Recoverable for Overlay {
    fn part(&self) -> Option<Part> {
        Some(Part::Overlay)
    }

    /// A state loss needs no action here: the stored keys stay valid, and [`Recoverable::recovered`] advances the
    /// sequence numbers.
    fn on_state_loss(&mut self, _: u64, _: &mut Out) {}

    /// A recovering node issues no sequence numbers.
    fn set_recovering(&mut self, is_recovering: bool, _: u64) {
        self.recovering = is_recovering;
        self.chord.set_recovering(is_recovering);
    }

    fn inherit(&mut self, page: &Page, out: &mut Out) {
        if let Page::Keys { rows, .. } = page {
            self.chord.inherit(rows, out);
        }
    }

    /// Advances the sequence numbers, so that none is reused.
    fn recovered(&mut self, losses: u64, out: &mut Out) -> bool {
        let (dht, flood) = (self.chord.items().highest(), self.flood.items().highest());
        let directory = self.index.directory().highest();
        self.chord.numbers_mut().skip_lost_numbers(losses, dht, out);
        self.flood.numbers_mut().skip_lost_numbers(losses, flood, out);
        self.index.numbers_mut().skip_lost_numbers(losses, directory, out);
        self.set_recovering(false, losses);
        true
    }
}

impl Protocol for Overlay {
    const NAME: &'static str = "overlay";
    const ENDED: &'static str = "Found";
    type Options = Options;
    type Message = Message;
    type Ask = Ask;
    type Done = Result<Answer, Failure>;
    type Memory = DurableState;

    fn new(start: Start<'_>, options: Options, mut durable: DurableState, mut rng: Pcg64Mcg) -> Self {
        let Start { id, founders, .. } = start;
        let others: Vec<NodeId> = founders.others(id).collect();
        let mut seeded = || Pcg64Mcg::seed_from_u64(rng.random());
        Self {
            chord: Chord::new(id, others.clone(), options.chord, &mut durable, seeded()),
            flood: Flood::new(id, others, options.flood, &mut durable, seeded()),
            // The index is on the initial member with the lowest ID. Any member would do, as long as all nodes select
            // the same one.
            index: Index::new(id, founders.iter().next().unwrap_or(id), &mut durable, seeded()),
            recovering: false,
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Dht(message) => self.chord.on_message(from, message, out),
            Message::Flood(message) => self.flood.on_message(from, message, out),
            Message::Index(index::Message::Ask { sets: true, .. }) if self.recovering => {
                out.ignore(from, "this node is recovering and cannot issue serial numbers yet");
            }
            Message::Index(message) => self.index.on_message(from, message, out),
        }
    }

    fn hears(&self, from: NodeId, _: &Members, members: &Members) -> bool {
        members.contains(from)
    }

    fn ask(&mut self, request: RequestId, ask: Ask, deadline_ticks: u64, out: &mut Out) {
        match ask {
            Ask::Key(which, call) => self.call(which, request, call, deadline_ticks, out),
            Ask::Ring { joins: true } => self.chord.join(request, deadline_ticks, out),
            Ask::Ring { joins: false } => self.chord.leave(request, deadline_ticks, out),
        }
    }

    fn disk_full_result(_: &Ask) -> Self::Done {
        Err(Failure::Refused("its disk is full"))
    }

    fn withheld(done: Self::Done, _: bool) -> Self::Done {
        // The outcome is unknown even in a single-node cluster, because the change may have been saved before the disk
        // filled up.
        done.and(Err(Failure::Restarted))
    }

    fn written_bytes(ask: &Ask) -> Option<(&'static str, usize)> {
        let Ask::Key(kind, call) = ask else { return None };
        let service = match kind {
            OverlayKind::Dht => "dht",
            OverlayKind::Flood => "flood",
            OverlayKind::Index => "index",
        };
        match call {
            Call::Set { value, .. } => Some((service, value.as_str().len())),
            Call::Remove { .. } => Some((service, 0)),
            Call::Get { .. } => None,
        }
    }

    fn weight(message: &Message) -> usize {
        message.weight()
    }

    fn values(message: &Message) -> Vec<&Value> {
        message.values()
    }

    fn is_upkeep(message: &Message) -> bool {
        message.is_upkeep()
    }

    fn about(message: &Message, _: &'static str) -> Description {
        message.about()
    }

    fn about_done(done: &Self::Done) -> String {
        match done {
            Ok(answer) => {
                let hops: Vec<String> = answer.hops.iter().map(ToString::to_string).collect();
                format!("by {}", hops.join(", "))
            }
            Err(failure) => failure.to_string(),
        }
    }
}

impl Overlay {
    /// Postpones by one tick the timeouts that wait for one of these peers.
    pub(crate) fn postpone_timeouts(&mut self, peers: &[NodeId]) {
        self.chord.postpone_timeouts(peers);
        self.flood.postpone_timeouts(peers);
        self.index.postpone_timeouts(peers);
    }

    /// Handles a client's call.
    fn call(&mut self, which: OverlayKind, request: RequestId, call: Call, deadline_ticks: u64, out: &mut Out) {
        if self.recovering && !matches!(call, Call::Get { .. }) {
            let why = "this node is recovering and cannot create versions yet";
            return done(request, Err(Failure::Refused(why)), out);
        }
        match which {
            // The members would ignore this node, and it would form a ring of its own.
            OverlayKind::Dht if !self.chord.is_member() => {
                done(request, Err(Failure::Refused("it is not a member")), out)
            }
            OverlayKind::Dht => self.chord.call(request, call, deadline_ticks, out),
            OverlayKind::Flood => self.flood.call(request, call, deadline_ticks, out),
            OverlayKind::Index => self.index.call(request, call, deadline_ticks, out),
        }
    }

    /// The hash table, for observers.
    #[must_use]
    pub const fn chord(&self) -> &Chord {
        &self.chord
    }

    /// Flooding, for observers.
    #[must_use]
    pub const fn flood(&self) -> &Flood {
        &self.flood
    }

    /// The index, for observers.
    #[must_use]
    pub const fn index(&self) -> &Index {
        &self.index
    }
}

/// Ends a call with its result.
fn done(request: RequestId, result: Result<Answer, Failure>, out: &mut Out) {
    out.done(request, result.into());
}
