//! The methods of the overlays.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::chord::{Chord, Phase};
use super::ring::Position;
use super::{Answer, Ask, Call, Failure, Key, Overlay, OverlayKind};
use crate::ask::ClientResult;
use crate::faults::{KEY_TOO_LONG, NO_KEY, NOT_CONFIRMED, NOT_FOUND, NOT_NOW, NOT_REACHED, OVERLAY_FULL, RESTARTED};
use crate::method::{Caller, Method, NodeInfo, Options, Plan, deadline, method, methods};
use crate::registry::methods::Callable;
use crate::types::{NodeId, Value};
use crate::values::check_size;

methods! {
    /// The methods of the overlays.
    OverlayMethods for NodeInfo:
        DhtSet, DhtGet, DhtRemove, Join, Leave, Ring, Fingers, FloodSet, FloodGet, FloodRemove, IndexSet, IndexGet, IndexRemove
}

impl Callable for Overlay {
    type Methods = OverlayMethods;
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

type Started = Result<Plan<KeyAnswer>, Fault>;

/// Plans an operation on a key, and converts its result.
fn plan_key_call(
    node_info: &NodeInfo,
    which: OverlayKind,
    text: &str,
    call: impl FnOnce(Key) -> Call,
    options: OverlayOptions,
) -> Started {
    let Some(key) = Key::new(text) else {
        let (most, got) = (Key::MAX_BYTES, text.len());
        return Err(KEY_TOO_LONG.fault(format!("a key has at most {most} bytes, got {got}; nothing was done")));
    };
    let shown: String = text.chars().take(40).flat_map(char::escape_debug).collect();
    let call = call(key);
    let gets = matches!(call, Call::Get { .. });
    ask(node_info, Ask::Key(which, call), options, format!("key '{shown}'"), move |answer| KeyAnswer {
        found: gets.then_some(answer.value.is_some()),
        value: answer.value,
        hops: answer.hops,
        copies: answer.copies as u64,
        messages: (answer.messages > 0).then_some(answer.messages as u64),
    })
}

fn ask(
    node_info: &NodeInfo,
    ask: Ask,
    options: OverlayOptions,
    about: String,
    answer: impl FnOnce(Answer) -> KeyAnswer + Send + 'static,
) -> Started {
    let (me, deadline_ticks) = (node_info.id, deadline(options.deadline_ms)?);
    let then = move |done: ClientResult| {
        let done = done.of::<Overlay>().unwrap_or(Err(Failure::Restarted));
        Plan::Answer(done.map(answer).map_err(|failure| to_fault(me, &failure, &about)))
    };
    Ok(Plan::ask(ask.into(), deadline_ticks, then))
}

/// Implements the set, get and remove methods of each overlay.
macro_rules! keys {
    ($($which:ident: $Set:ident, $Get:ident, $Remove:ident;)*) => {$(
        impl Method for $Set {
            type Node = NodeInfo;

            fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
                let Self { key, value, options } = self;
                check_size(&value, "it was not written")?;
                plan_key_call(node_info, OverlayKind::$which, &key, |key| Call::Set { key, value }, options)
            }
        }

        impl Method for $Get {
            type Node = NodeInfo;

            fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
                plan_key_call(node_info, OverlayKind::$which, &self.key, |key| Call::Get { key }, self.options)
            }
        }

        impl Method for $Remove {
            type Node = NodeInfo;

            fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
                plan_key_call(node_info, OverlayKind::$which, &self.key, |key| Call::Remove { key }, self.options)
            }
        }
    )*};
}

keys! {
    Dht: DhtSet, DhtGet, DhtRemove;
    Flood: FloodSet, FloodGet, FloodRemove;
    Index: IndexSet, IndexGet, IndexRemove;
}

method! {
    /// Sets a key (any string of up to 512 bytes) in the distributed hash table to a value of any type but nil. The
    /// value is durable on all three owners when the call returns. Returns hops, copies (int) and messages.
    writes(Dht key) "dht.set" as DhtSet(key: String, value: Value; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Looks up a key in the distributed hash table. Returns found (boolean), value if found, hops (array of nodes: the
    /// route of the lookup, from this node to the key's owner), copies (int: how many owners had this version) and
    /// messages (int). Options of all overlay calls: deadline_ms (int, default 5000), i8 (boolean: false for a response
    /// without i8).
    reads(Dht key) "dht.get" as DhtGet(key: String; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Removes a key from all its owners in the distributed hash table. Returns hops, copies and messages. Fault 140 if
    /// the key is not found.
    writes(Dht key) "dht.remove" as DhtRemove(key: String; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Sets a key on this node, to be found by flooding; reachable holders of older versions delete theirs. Returns
    /// hops (this node) and copies (1).
    writes(Flood key) "flood.set" as FloodSet(key: String, value: Value; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Looks up a key by flooding a query through the neighbours, up to seven hops. Returns found, value if found, hops
    /// (the route of the query to the holder) and copies. A key beyond the query's reach is reported as not found.
    reads(Flood key) "flood.get" as FloodGet(key: String; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Removes a key from all holders within the query's reach. Returns hops and copies (int: how many had it).
    writes(Flood key) "flood.remove" as FloodRemove(key: String; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Sets a key on this node, and registers this node as its holder in the central index. Returns hops and copies
    /// (1).
    writes(Index key) "index.set" as IndexSet(key: String, value: Value; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Looks up a key's holder in the central index (on the initial member with the lowest ID), then reads the key from
    /// the holder. Returns found, value if found, hops (this node, the index, the holder) and copies.
    reads(Index key) "index.get" as IndexGet(key: String; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Removes a key from the central index; its holder deletes its copy. Returns hops and copies.
    writes(Index key) "index.remove" as IndexRemove(key: String; options: OverlayOptions) -> KeyAnswer
}

method! {
    /// Rejoins the ring, and waits until the join completes. Returns hops and copies (0). A node joins automatically at
    /// startup, unless it left with dht.leave.
    admin "dht.join" as Join(; options: OverlayOptions) -> KeyAnswer
}

impl Method for Join {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
        plan_join_or_leave(node_info, true, self.options)
    }
}

method! {
    /// Hands off this node's keys to their next owners, and leaves the ring until dht.join, even across restarts.
    /// Returns hops and copies (int: the keys handed off).
    admin "dht.leave" as Leave(; options: OverlayOptions) -> KeyAnswer
}

impl Method for Leave {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Started {
        plan_join_or_leave(node_info, false, self.options)
    }
}

fn plan_join_or_leave(node_info: &NodeInfo, joins: bool, options: OverlayOptions) -> Started {
    ask(node_info, Ask::Ring { joins }, options, "the ring".to_owned(), |answer| KeyAnswer {
        found: None,
        value: None,
        hops: answer.hops,
        copies: answer.copies as u64,
        messages: None,
    })
}

fn to_fault(me: NodeId, failure: &Failure, about: &str) -> Fault {
    match failure {
        Failure::NotFound => NO_KEY.fault(format!("{about} not found by {me}; nothing was changed")),
        Failure::Unavailable(why) => NOT_REACHED
            .fault(format!("{me} could not complete the request for {about}: {why}; nothing was changed; try again")),
        Failure::Unknown(why) => NOT_CONFIRMED.fault(format!(
            "outcome unknown: {me} started the request for {about}, but {why}; check the result, or retry"
        )),
        Failure::Full => {
            OVERLAY_FULL.fault(format!("a node that would store {about} is full; nothing was changed; remove keys"))
        }
        Failure::Refused(why) => {
            NOT_NOW.fault(format!("{me} refused the request for {about}: {why}; nothing was changed"))
        }
        Failure::Restarted => {
            RESTARTED.fault(format!("{me} was restarted during the request for {about}; outcome unknown"))
        }
    }
}

method! {
    /// Returns this node's view of the ring: state ('joining', 'joined', 'leaving' or 'left'), keys (int: copies stored
    /// here), points (all known virtual nodes in ring order: array of structs of position and node) and own (array of
    /// structs of position, predecessor if known, and successors, the next nodes).
    reads "dht.ring" as Ring() -> RingAnswer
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

impl Method for Ring {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<RingAnswer>, Fault> {
        Ok(Plan::Look(Box::new(|host| chord(host.protocol()).map(ring))))
    }
}

fn chord(overlay: Option<&Overlay>) -> Result<&Chord, Fault> {
    overlay.map(Overlay::chord).ok_or_else(|| NOT_FOUND.fault("this node has no overlays"))
}

fn ring(chord: &Chord) -> RingAnswer {
    let state = match chord.phase() {
        Phase::Joining { .. } => "joining",
        Phase::Joined => "joined",
        Phase::Leaving { .. } => "leaving",
        Phase::Left => "left",
    };
    let own = chord.virtuals().iter().map(|table| OwnRow {
        position: table.at,
        predecessor: table.predecessor.map(|(point, _)| point.node),
        successors: table.successors.iter().map(|point| point.node).collect(),
    });
    // A node that has left has no positions on the ring.
    let outside = *chord.phase() == Phase::Left;
    let points = chord.points().into_iter().filter(|_| !outside);
    RingAnswer {
        state: state.to_owned(),
        keys: chord.items().live() as u64,
        points: points.map(|point| PointRow { position: point.at, node: point.node }).collect(),
        own: own.filter(|_| !outside).collect(),
    }
}

method! {
    /// Returns this node's finger tables: an array of structs of position (of one of its virtual nodes, 16 hexadecimal
    /// digits), exponent (int), start (position + 2^exponent), node (the first known node at or after start) and at
    /// (that node's position).
    reads "dht.fingers" as Fingers() -> [FingerRow]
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

impl Method for Fingers {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<FingerRow>>, Fault> {
        Ok(Plan::Look(Box::new(|host| {
            let rows = chord(host.protocol())?.virtuals().iter().flat_map(|table| {
                table.fingers.iter().map(|&(exponent, point)| FingerRow {
                    position: table.at,
                    exponent,
                    start: table.start(exponent),
                    node: point.node,
                    at: point.at,
                })
            });
            Ok(rows.collect())
        })))
    }
}
