//! A simulated network for thousands of nodes: it runs the real protocol structs in virtual time, and delivers every
//! message after one or two ticks.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

use crate::overlay::chord::Chord;
use crate::overlay::flood::Flood;
use crate::overlay::index::Index;
use crate::overlay::{self, Answer, Call, DurableState, Failure, Message, Options, Overlay};
use crate::registry::state::Persistent as _;
use crate::registry::{self, Registered};
use crate::types::{NodeId, RequestId};
use crate::{Effect, Event, Message as AnyMessage, Out};

/// The longest message delay, in ticks.
const MAX_DELAY: usize = 2;

/// A node's start-up parameters.
pub struct Start {
    id: NodeId,
    /// The other nodes that the starting node knows.
    contacts: Vec<NodeId>,
    /// The node with the index.
    server: NodeId,
    options: Options,
    state: DurableState,
    rng: Pcg64Mcg,
}

/// One of the overlay protocols. The simulation runs it without the other two, to save time.
pub trait Member: Sized {
    /// Starts a node.
    fn start(start: Start) -> Self;
    /// Handles a message from another node.
    fn hear(&mut self, from: NodeId, message: Message, out: &mut Out);
    /// Advances time by one tick.
    fn tick(&mut self, out: &mut Out);
    /// Handles a client's call.
    fn ask(&mut self, request: RequestId, call: Call, deadline_ticks: u64, out: &mut Out);
}

macro_rules! member {
    ($Overlay:ident, $which:ident, $start:expr) => {
        impl Member for $Overlay {
            fn start(start: Start) -> Self {
                let begin: fn(Start) -> Self = $start;
                begin(start)
            }

            fn hear(&mut self, from: NodeId, message: Message, out: &mut Out) {
                if let Message::$which(message) = message {
                    self.on_message(from, message, out);
                }
            }

            fn tick(&mut self, out: &mut Out) {
                self.on_tick(out);
            }

            fn ask(&mut self, request: RequestId, call: Call, deadline_ticks: u64, out: &mut Out) {
                self.call(request, call, deadline_ticks, out);
            }
        }
    };
}

member!(Chord, Dht, |mut start| {
    Self::new(start.id, start.contacts, start.options.chord, &mut start.state, start.rng)
});
member!(Flood, Flood, |mut start| {
    Self::new(start.id, start.contacts, start.options.flood, &mut start.state, start.rng)
});
member!(Index, Index, |mut start| Self::new(start.id, start.server, &mut start.state, start.rng));

/// A message in transit.
#[derive(Clone)]
struct Packet {
    from: NodeId,
    to: NodeId,
    message: Message,
}

/// A node, running or not.
#[derive(Clone)]
struct NodeSlot<P> {
    node: Option<P>,
    contacts: Vec<NodeId>,
    /// The node's durable state, if the simulation keeps it.
    state: DurableState,
}

/// Describes a message between two nodes, or returns `None` to hide it.
pub(crate) type Watch = fn(NodeId, NodeId, &Message) -> Option<String>;

/// The outcome of a call.
pub type Outcome = Result<Answer, Failure>;

/// The nodes and the network. Ids start at 1.
#[derive(Clone)]
pub struct Net<P> {
    slots: Vec<NodeSlot<P>>,
    options: Options,
    server: NodeId,
    /// The messages in transit by remaining ticks.
    in_transit: [Vec<Packet>; MAX_DELAY + 1],
    outcomes: BTreeMap<RequestId, Outcome>,
    cuts: BTreeSet<(NodeId, NodeId)>,
    rng: Pcg64Mcg,
    out: Out,
    now: u64,
    next_request: u64,
    /// The ticks so far, summed over all nodes.
    pub work: u64,
    /// Messages delivered so far.
    pub delivered: u64,
    /// The delivered messages that belong to client calls.
    pub asked: u64,
    /// Copies of keys delivered so far, which is the cost of moving keys.
    pub copies: u64,
    /// Whether a restarted node finds the data that it saved.
    pub durable: bool,
    /// The function that selects and describes messages for `shown`.
    pub watch: Option<Watch>,
    /// The descriptions so far.
    pub shown: Vec<String>,
}

impl<P: Member> Net<P> {
    /// An empty network.
    #[must_use]
    pub fn new(options: Options, seed: u64) -> Self {
        Self {
            slots: Vec::new(),
            options,
            server: id(1),
            in_transit: [const { Vec::new() }; MAX_DELAY + 1],
            outcomes: BTreeMap::new(),
            cuts: BTreeSet::new(),
            rng: Pcg64Mcg::seed_from_u64(seed),
            out: Out::default(),
            now: 0,
            next_request: 0,
            work: 0,
            delivered: 0,
            asked: 0,
            copies: 0,
            durable: false,
            watch: None,
            shown: Vec::new(),
        }
    }

    /// Adds a node that knows these contacts.
    pub fn add(&mut self, contacts: Vec<NodeId>) -> NodeId {
        let id = id(u32::try_from(self.slots.len() + 1).unwrap_or(u32::MAX));
        self.slots.push(NodeSlot { node: None, contacts, state: DurableState::default() });
        self.start(id);
        id
    }

    /// Starts or restarts a node.
    pub fn start(&mut self, id: NodeId) {
        let rng = Pcg64Mcg::seed_from_u64(self.rng.random());
        let (server, options) = (self.server, self.options);
        let slot = &mut self.slots[index(id)];
        let state = if self.durable { slot.state.clone() } else { DurableState::default() };
        slot.node = Some(P::start(Start { id, contacts: slot.contacts.clone(), server, options, state, rng }));
    }

    /// Stops a node without notice.
    pub fn crash(&mut self, id: NodeId) {
        self.slots[index(id)].node = None;
    }

    /// Drops all further messages in this direction.
    #[cfg(test)]
    pub(crate) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cuts.insert((from, to));
    }

    /// Restores all links.
    #[cfg(test)]
    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
    }

    /// The node, if it is running.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&P> {
        self.slots.get(index(id)).and_then(|slot| slot.node.as_ref())
    }

    /// The highest id, which is the number of nodes ever added.
    #[must_use]
    pub fn places(&self) -> u32 {
        u32::try_from(self.slots.len()).unwrap_or(u32::MAX)
    }

    /// All running nodes.
    pub fn running(&self) -> impl Iterator<Item = (NodeId, &P)> {
        self.slots.iter().enumerate().filter_map(|(at, slot)| {
            slot.node.as_ref().map(|node| (id(u32::try_from(at + 1).unwrap_or(u32::MAX)), node))
        })
    }

    /// Runs an action on a node and carries out its effects.
    pub fn step(&mut self, id: NodeId, act: impl FnOnce(&mut P, &mut Out)) {
        let Some(node) = self.slots[index(id)].node.as_mut() else { return };
        act(node, &mut self.out);
        self.execute_effects(id);
    }

    /// Sends a client's call to a node; [`Net::take`] returns the outcome for this request id.
    pub fn call(&mut self, on: NodeId, call: Call, deadline_ticks: u64) -> RequestId {
        let request = self.name();
        self.step(on, |node, out| node.ask(request, call, deadline_ticks, out));
        request
    }

    /// Returns a new request ID, for a join or leave request.
    pub const fn name(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    /// Returns and removes the outcome of a call, if it has ended.
    pub fn take(&mut self, request: RequestId) -> Option<Outcome> {
        self.outcomes.remove(&request)
    }

    /// Makes a call and advances time until it ends, at the latest at its deadline.
    #[cfg(test)]
    pub(crate) fn ask(&mut self, on: NodeId, call: Call, deadline_ticks: u64) -> Outcome {
        let request = self.call(on, call, deadline_ticks);
        for _ in 0..deadline_ticks + 2 {
            if let Some(outcome) = self.take(request) {
                return outcome;
            }
            self.tick();
        }
        self.take(request).unwrap_or(Err(Failure::Unavailable("no response")))
    }

    /// Advances time by one tick.
    pub fn tick(&mut self) {
        self.now += 1;
        let slot = usize::try_from(self.now).unwrap_or(0) % (MAX_DELAY + 1);
        let mut packets = std::mem::take(&mut self.in_transit[slot]);
        for Packet { from, to, message } in packets.drain(..) {
            if !self.cuts.is_empty() && self.cuts.contains(&(from, to)) {
                continue;
            }
            let Some(node) = self.slots[index(to)].node.as_mut() else { continue };
            self.delivered += 1;
            self.asked += u64::from(!message.is_upkeep());
            if let Message::Dht(overlay::chord::Message::Copies { items, .. }) = &message {
                self.copies += items.len() as u64;
            }
            node.hear(from, message, &mut self.out);
            self.execute_effects(to);
        }
        // Reuses the allocation for later messages.
        if self.in_transit[slot].is_empty() {
            self.in_transit[slot] = packets;
        }
        for at in 0..self.slots.len() {
            let Some(node) = self.slots[at].node.as_mut() else { continue };
            node.tick(&mut self.out);
            self.work += 1;
            if !self.out.is_empty() {
                self.execute_effects(id(u32::try_from(at + 1).unwrap_or(u32::MAX)));
            }
        }
    }

    /// Advances time by this number of ticks.
    pub fn run(&mut self, ticks: u64) {
        (0..ticks).for_each(|_| self.tick());
    }

    /// The current tick.
    #[must_use]
    pub const fn now(&self) -> u64 {
        self.now
    }

    fn execute_effects(&mut self, from: NodeId) {
        let mut own = Vec::new();
        for effect in self.out.drain() {
            match effect {
                Effect::Send { to, message: AnyMessage::Registered(registry::Message::Overlay(message)) } => {
                    if let Some(text) = self.watch.and_then(|watch| watch(from, to, &message)) {
                        self.shown.push(text);
                    }
                    if to == from {
                        own.push(message);
                        continue;
                    }
                    let delay = if self.rng.random_bool(0.5) { 1 } else { MAX_DELAY as u64 };
                    let slot = usize::try_from(self.now + delay).unwrap_or(0) % (MAX_DELAY + 1);
                    if index(to) < self.slots.len() {
                        self.in_transit[slot].push(Packet { from, to, message });
                    }
                }
                Effect::Save(record) | Effect::Note(record) if self.durable => {
                    Overlay::saved(&record).into_iter().for_each(|it| self.slots[index(from)].state.apply(it));
                }
                Effect::Notify(Event::Done { request, done }) => {
                    self.outcomes.extend(done.of::<Overlay>().map(|result| (request, result)));
                }
                Effect::Notify(Event::Ignored { from: sender, reason }) if self.watch.is_some() => {
                    self.shown.push(format!("{from} ignores {sender}: {reason}"));
                }
                _ => {}
            }
        }
        // A message from a node to itself is its next input.
        for message in own {
            let Some(node) = self.slots[index(from)].node.as_mut() else { return };
            node.hear(from, message, &mut self.out);
            self.execute_effects(from);
        }
    }
}

/// The id for a number from 1.
#[must_use]
pub fn id(number: u32) -> NodeId {
    NodeId::new(number).unwrap_or(NodeId::GUEST)
}

fn index(id: NodeId) -> usize {
    (id.number() as usize).wrapping_sub(1)
}
