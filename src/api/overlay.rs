//! The methods of the overlays.

use serde::{Deserialize, Serialize};

use crate::method::{Options, method, methods};
use crate::ring::Position;
use crate::types::{NodeId, Value};

methods! {
    /// The methods of the overlays.
    OverlayMethods:
        DhtSet, DhtGet, DhtRemove, Join, Leave, Ring, Fingers, FloodSet, FloodGet, FloodRemove, IndexSet, IndexGet, IndexRemove
}

/// The last argument of these methods.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OverlayOptions {
    /// The request's deadline, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the value in the response may contain `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for OverlayOptions {
    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// The result of a call about a key, and of `dht.join` and `dht.leave`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "wire members, documented in the method help")]
pub struct KeyAnswer {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    pub hops: Vec<NodeId>,
    pub copies: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
}

method! {
    /// Sets a key (any string of up to 512 bytes) in the distributed hash table to a value of any type but nil. The
    /// value is durable on all three owners when the call returns. Returns hops, copies (int) and messages.
    writes(Dht key) "dht.set" as DhtSet(key: String, value: Value; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(ByName), runs(Bounded), result(Whole)
}

method! {
    /// Looks up a key in the distributed hash table. Returns found (boolean), value if found, hops (array of nodes: the
    /// route of the lookup, from this node to the key's owner), copies (int: how many owners had this version) and
    /// messages (int). Options of all overlay calls: deadline_ms (int, default 5000), i8 (boolean: false for a response
    /// without i8).
    reads(Dht key) "dht.get" as DhtGet(key: String; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Removes a key from all its owners in the distributed hash table. Returns hops, copies and messages. Fault 140 if
    /// the key is not found.
    writes(Dht key) "dht.remove" as DhtRemove(key: String; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(ByName), runs(Bounded), result(Whole)
}

method! {
    /// Sets a key on this node, to be found by flooding; reachable holders of older versions delete theirs. Returns
    /// hops (this node) and copies (1).
    writes(Flood key) "flood.set" as FloodSet(key: String, value: Value; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(ByName), runs(Bounded), result(Whole)
}

method! {
    /// Looks up a key by flooding a query through the neighbours, up to seven hops. Returns found, value if found, hops
    /// (the route of the query to the holder) and copies. A key beyond the query's reach is reported as not found.
    reads(Flood key) "flood.get" as FloodGet(key: String; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Removes a key from all holders within the query's reach. Returns hops and copies (int: how many had it).
    writes(Flood key) "flood.remove" as FloodRemove(key: String; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(ByName), runs(Bounded), result(Whole)
}

method! {
    /// Sets a key on this node, and registers this node as its holder in the central index. Returns hops and copies
    /// (1).
    writes(Index key) "index.set" as IndexSet(key: String, value: Value; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(ByName), runs(Bounded), result(Whole)
}

method! {
    /// Looks up a key's holder in the central index (on the initial member with the lowest ID), then reads the key from
    /// the holder. Returns found, value if found, hops (this node, the index, the holder) and copies.
    reads(Index key) "index.get" as IndexGet(key: String; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Removes a key from the central index; its holder deletes its copy. Returns hops and copies.
    writes(Index key) "index.remove" as IndexRemove(key: String; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(ByName), runs(Bounded), result(Whole)
}

method! {
    /// Rejoins the ring, and waits until the join completes. Returns hops and copies (0). A node joins automatically at
    /// startup, unless it left with dht.leave.
    admin "dht.join" as Join(; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Hands off this node's keys to their next owners, and leaves the ring until dht.join, even across restarts.
    /// Returns hops and copies (int: the keys handed off).
    admin "dht.leave" as Leave(; options: OverlayOptions) -> KeyAnswer
    where uses(Leaderless), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Returns this node's view of the ring: state ('joining', 'joined', 'leaving' or 'left'), keys (int: copies stored
    /// here), points (all known virtual nodes in ring order: array of structs of position and node) and own (array of
    /// structs of position, predecessor if known, and successors, the next nodes).
    reads "dht.ring" as Ring() -> RingAnswer
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

/// The result of `dht.ring`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "wire members, documented in the method help")]
pub struct RingAnswer {
    pub state: String,
    pub keys: u64,
    pub points: Vec<PointRow>,
    pub own: Vec<OwnRow>,
}

/// A position on the ring, and its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "wire members, documented in the method help")]
pub struct PointRow {
    pub position: Position,
    pub node: NodeId,
}

/// One of this node's virtual nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "wire members, documented in the method help")]
pub struct OwnRow {
    pub position: Position,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor: Option<NodeId>,
    pub successors: Vec<NodeId>,
}

method! {
    /// Returns this node's finger tables: an array of structs of position (of one of its virtual nodes, 16 hexadecimal
    /// digits), exponent (int), start (position + 2^exponent), node (the first known node at or after start) and at
    /// (that node's position).
    reads "dht.fingers" as Fingers() -> [FingerRow]
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

/// A finger table entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "wire members, documented in the method help")]
pub struct FingerRow {
    pub position: Position,
    pub exponent: u32,
    pub start: Position,
    pub node: NodeId,
    pub at: Position,
}
