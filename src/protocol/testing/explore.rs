//! Model checking with stateright: explores every reachable state of a protocol in a small cluster.
//!
//! The simulation samples long runs of large clusters; the model checker covers *all* runs of a small one. It runs the
//! same protocol structs under the same contract: starting a write and completing it are separate actions, and messages
//! after a `Save` are sent only when it completes.
//!
//! - **The network is the set of all messages ever sent.** Delivery does not remove a message, so every message may be
//!   lost, delayed, reordered and duplicated any number of times, without per-message state.
//! - **A crash** discards a node's volatile state and unsynced records, and the node restarts from its disk
//!   immediately. A crash that keeps all written records is equivalent to a completed `Save` whose messages are lost. A
//!   batch is one transaction, so there are no partial writes.
//! - **A loss** also wipes the node's disk, and the node restarts with an empty one.
//! - **Time** is an input, like a client request: the subject defines what happens when a timeout expires.
//!
//! Two reductions preserve all outcomes:
//!
//! - A node accepts no input until its `Save` completes. A real node may batch several inputs, but holds back all their
//!   effects until the write completes, which is indistinguishable from handling them one at a time.
//! - Once no more crashes can occur, a `Save` completes immediately, because only a crash could expose the difference.
//!   A loss could not: messages waiting for a `Save` could equally be lost in transit.
//!
//! A node's message to itself is its next input, as in the driver: it is never lost, delayed or duplicated.
//!
//! A step depends only on the node and its input, and a node has far fewer states than the cluster, so steps are cached
//! and most states cost only a lookup. Likewise, the facts that properties derive from all messages
//! ([`Subject::Shown`]) are computed once per message set.
//!
//! # Checking another protocol
//!
//! Implement [`Subject`] beside the protocol's tests, define the possible inputs and how often each may occur, and
//! write the properties as functions of a [`State`].

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use stateright::{Model, Property};

use crate::durable::Durable;
use crate::mutants::{Mutant, with};
use crate::recovery::Identity;
use crate::types::NodeId;
use crate::{Effect, Event, Message, Out, Record};

/// A protocol that the model checker can explore. The checker treats states with equal hashes as equal, so the hash
/// should omit everything that does not affect behaviour.
pub(crate) trait Subject: Clone + Hash + Debug + Send + Sync + 'static {
    /// An input from outside: a client's call, or time.
    type Input: Clone + PartialEq + Debug + Send + Sync;
    /// The type of the reported events that the checked properties inspect.
    type Response: Clone + Ord + Hash + Debug + Send + Sync;
    /// Facts that the checked properties derive from all messages ever sent. The checker caches them per set of
    /// messages.
    type Shown: Debug + Send + Sync;

    /// Starts a node from its durable state.
    fn start(id: NodeId, durable: Durable) -> Self;
    /// Like `start`, but also gets the number of crashes so far. A protocol that generates new random values at each
    /// start overrides this.
    fn restart(id: NodeId, durable: Durable, _crashes: u8) -> Self {
        Self::start(id, durable)
    }
    /// The first messages of a node that has just started on an empty disk.
    fn begin(&mut self, _out: &mut Out) {}
    /// The sender's identity, which accompanies every message.
    fn identity(&self) -> Arc<Identity> {
        Arc::default()
    }
    /// Handles a message from another node, or from itself.
    fn on_message(&mut self, from: NodeId, identity: &Arc<Identity>, message: Message, out: &mut Out);
    /// Handles an input from outside.
    fn on_input(&mut self, input: &Self::Input, out: &mut Out);
    /// Whether an input can have an effect in this state.
    fn may(&self, input: &Self::Input) -> bool;
    /// Panics if an internal invariant is violated.
    fn check_invariants(&self);
    /// Whether to keep a message in the network; all others are always lost.
    fn carries(message: &Message) -> bool;
    /// Extracts from an event the data that the checked properties need, if any.
    fn response(event: Event) -> Option<Self::Response>;
    /// Derives the facts about these messages.
    fn shown(messages: &Messages) -> Self::Shown;
}

/// Messages, by hash.
pub(crate) type Messages = BTreeMap<u64, Arc<Envelope>>;

/// A named predicate on states: a safety property, or a condition that some run must reach.
pub(crate) type Named<S> = (&'static str, fn(&World<S>, &State<S>) -> bool);

/// A small cluster: its nodes, the possible faults, and the properties.
pub(crate) struct World<S: Subject> {
    pub(crate) members: Vec<NodeId>,
    /// The initial state of each node and its disk.
    pub(crate) first: fn(NodeId) -> (S, Durable),
    pub(crate) inputs: Vec<ExternalInput<S::Input>>,
    /// The nodes that may crash.
    pub(crate) mortals: Vec<NodeId>,
    /// The total number of crashes allowed.
    pub(crate) crashes: u8,
    /// The nodes that may lose their disk.
    pub(crate) wipeable: Vec<NodeId>,
    /// Returns a node's state and disk after the given number of disk losses.
    pub(crate) lost: fn(NodeId, u8) -> (S, Durable),
    /// The total number of losses allowed.
    pub(crate) losses: u8,
    /// Pairs of nodes that are never connected.
    pub(crate) cuts: Vec<(NodeId, NodeId)>,
    /// The safety properties, which must hold in every state.
    pub(crate) properties: Vec<Named<S>>,
    /// The reachability properties: each must hold in at least one state. They show that the exploration reaches the
    /// interesting cases.
    pub(crate) sights: Vec<Named<S>>,
    /// For each reachability property, whether it has held in some state. Once it has, it is no longer evaluated.
    seen: [AtomicBool; MAX_REACHABLE],
    /// Whether to explore a state further. Bounds the search for a protocol that may retry forever.
    pub(crate) within: fn(&State<S>) -> bool,
    /// The defect planted in the protocol, if any.
    pub(crate) mutant: Option<Mutant>,
    /// The cached steps, by node and cause.
    steps: Mutex<HashMap<(u64, Cause), KnownStep<S>>>,
    /// The cached networks, by the sum of their messages' hashes.
    networks: Mutex<HashMap<u64, Arc<Network<S>>>>,
}

/// The cause of a step: the hash of its input, and whether its `Save` completes immediately. Steps are cached by node
/// state and cause.
type Cause = (u64, bool);

/// The maximum number of reachability properties.
const MAX_REACHABLE: usize = 10;

/// All messages ever sent.
#[derive(Debug)]
pub(crate) struct Network<S: Subject> {
    pub(crate) messages: Messages,
    /// The facts derived from the messages.
    pub(crate) shown: S::Shown,
    /// The sum of the messages' hashes.
    key: u64,
}

/// A possible input from outside.
#[derive(Debug, Clone)]
pub(crate) struct ExternalInput<I> {
    pub(crate) to: NodeId,
    pub(crate) input: I,
    /// How often this input may occur in one run.
    pub(crate) times: u8,
    /// Whether this input may occur only after the receiving node has crashed.
    pub(crate) after_crash: bool,
    /// Whether this input may occur only after a node has lost its disk.
    pub(crate) after_loss: bool,
}

/// One node.
#[derive(Debug, Clone)]
pub(crate) struct Node<S: Subject> {
    pub(crate) id: NodeId,
    pub(crate) subject: S,
    /// The node's durable state.
    pub(crate) disk: Durable,
    /// The records that are not durable yet, in order.
    pub(crate) unsynced: Vec<Record>,
    /// Whether effects wait for the disk.
    pub(crate) syncing: bool,
    /// The effects that wait for the sync. They are released together, so their order and duplicates do not matter.
    pub(crate) held_back: OutputBatch<S>,
    /// How often the node has crashed.
    pub(crate) crashes: u8,
    /// How often the node has lost its disk.
    pub(crate) losses: u8,
    /// Whether an internal invariant is violated.
    pub(crate) broken: bool,
    key: u64,
}

/// A message that was sent; it may or may not arrive.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Envelope {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) identity: Arc<Identity>,
    pub(crate) message: Message,
}

/// An effect that leaves a node.
#[derive(Debug, Clone, Hash)]
pub(crate) enum Output<S: Subject> {
    /// A message.
    Sent(Arc<Envelope>),
    /// An event for the driver.
    Event(S::Response),
}

/// The effects that leave a node together, by hash.
type OutputBatch<S> = BTreeMap<u64, Output<S>>;

type KnownStep<S> = Arc<Step<S>>;

/// The next state of a node, and its effects.
#[derive(Debug)]
struct Step<S: Subject> {
    node: Arc<Node<S>>,
    output: OutputBatch<S>,
}

/// A state of the cluster. States are compared by 64-bit hashes of their content, as stateright itself does.
#[derive(Debug, Clone)]
pub(crate) struct State<S: Subject> {
    pub(crate) nodes: Vec<Arc<Node<S>>>,
    /// All messages ever sent.
    pub(crate) network: Arc<Network<S>>,
    /// All reported events, with their nodes.
    pub(crate) events: Arc<BTreeSet<(NodeId, S::Response)>>,
    /// The sum of the reported events' hashes.
    events_key: u64,
    /// How often each input has occurred.
    pub(crate) given: Vec<u8>,
    /// The number of crashes so far.
    pub(crate) crashes: u8,
    /// The number of lost disks so far.
    pub(crate) losses: u8,
}

/// A possible next action.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Action<I> {
    /// Delivers a message, for the first time or again.
    Deliver(u64, Arc<Envelope>),
    /// Completes a node's write, and releases the effects that waited for it.
    Saved(usize),
    /// Gives the input with this number.
    Give(usize, I),
    /// Crashes a node, which loses its volatile state and unsynced records, and restarts.
    Crash(usize),
    /// Crashes a node, which also loses its disk.
    Lose(usize),
}

impl<S: Subject> World<S> {
    /// A cluster of these nodes, without inputs, faults and properties.
    pub(crate) fn new(members: Vec<NodeId>) -> Self {
        let (steps, networks, seen) = Default::default();
        let first = |id| (S::start(id, Durable::default()), Durable::default());
        let lost = |id, _| (S::start(id, Durable::empty()), Durable::empty());
        let (inputs, mortals, wipeable) = (Vec::new(), Vec::new(), Vec::new());
        let (properties, sights) = (Vec::new(), Vec::new());
        let within: fn(&State<S>) -> bool = |_| true;
        let (crashes, losses, mutant) = (0, 0, None);
        let cuts = Vec::new();
        Self {
            members,
            first,
            inputs,
            mortals,
            crashes,
            wipeable,
            lost,
            losses,
            cuts,
            properties,
            sights,
            seen,
            within,
            mutant,
            steps,
            networks,
        }
    }

    /// The network with these messages, whose hashes have this sum.
    fn network(&self, key: u64, messages: impl FnOnce() -> Messages) -> Arc<Network<S>> {
        if let Some(known) = self.networks.lock().get(&key) {
            return Arc::clone(known);
        }
        let messages = messages();
        let network = Arc::new(Network { shown: S::shown(&messages), messages, key });
        self.networks.lock().insert(key, Arc::clone(&network));
        network
    }

    /// The state after a node's step; `None` if it is unchanged.
    fn apply(&self, state: &State<S>, at: usize, step: &Step<S>) -> Option<State<S>> {
        let id = state.nodes[at].id;
        let (mut sent, mut fresh) = (Vec::new(), Vec::new());
        for (key, output) in &step.output {
            match output {
                Output::Sent(envelope) if !state.network.messages.contains_key(key) => sent.push((*key, envelope)),
                Output::Event(event) if !state.events.contains(&(id, event.clone())) => fresh.push((id, event.clone())),
                _ => {}
            }
        }
        if step.node.key == state.nodes[at].key && sent.is_empty() && fresh.is_empty() {
            return None;
        }
        let mut next = state.clone();
        next.nodes[at] = Arc::clone(&step.node);
        if !sent.is_empty() {
            let key = sent.iter().fold(state.network.key, |sum, (key, _)| sum.wrapping_add(*key));
            next.network = self.network(key, || {
                let mut messages = state.network.messages.clone();
                messages.extend(sent.into_iter().map(|(key, envelope)| (key, Arc::clone(envelope))));
                messages
            });
        }
        if !fresh.is_empty() {
            next.events_key = fresh.iter().fold(next.events_key, |sum, event| sum.wrapping_add(hash_of(event)));
            Arc::make_mut(&mut next.events).extend(fresh);
        }
        Some(next)
    }

    /// Whether the reachability property with this number holds in this state for the first time.
    fn first_reaches<const NUMBER: usize>(&self, state: &State<S>) -> bool {
        let seen = &self.seen[NUMBER];
        !seen.load(Ordering::Relaxed) && (self.sights[NUMBER].1)(self, state) && !seen.swap(true, Ordering::Relaxed)
    }

    /// [`World::first_reaches`] for each number.
    const FIRST_REACHES: [fn(&Self, &State<S>) -> bool; MAX_REACHABLE] = [
        Self::first_reaches::<0>,
        Self::first_reaches::<1>,
        Self::first_reaches::<2>,
        Self::first_reaches::<3>,
        Self::first_reaches::<4>,
        Self::first_reaches::<5>,
        Self::first_reaches::<6>,
        Self::first_reaches::<7>,
        Self::first_reaches::<8>,
        Self::first_reaches::<9>,
    ];

    fn is_cut(&self, Envelope { from, to, .. }: &Envelope) -> bool {
        self.cuts.iter().any(|cut| *cut == (*from, *to) || *cut == (*to, *from))
    }

    fn index_of(&self, id: NodeId) -> Option<usize> {
        self.members.iter().position(|&member| member == id)
    }

    /// Returns a node's step for this cause from the cache, or computes it with `run`.
    fn step(&self, node: &Node<S>, cause: Cause, run: impl FnOnce(&mut Node<S>) -> OutputBatch<S>) -> Arc<Step<S>> {
        if let Some(known) = self.steps.lock().get(&(node.key, cause)) {
            return Arc::clone(known);
        }
        let mut next = node.clone();
        let ran = with(self.mutant, || {
            catch_unwind(AssertUnwindSafe(|| {
                let output = run(&mut next);
                next.subject.check_invariants();
                output
            }))
        });
        next.broken |= ran.is_err();
        next.key = next.hashed();
        let step = Arc::new(Step { node: Arc::new(next), output: ran.unwrap_or_default() });
        self.steps.lock().insert((node.key, cause), Arc::clone(&step));
        step
    }

    /// Gives a node an input. `None` if it has no effect.
    fn take(&self, state: &State<S>, at: usize, cause: u64, input: impl FnOnce(&mut S, &mut Out)) -> Option<State<S>> {
        let at_once = state.crashes == self.crashes;
        let run = |node: &mut Node<S>| {
            let mut released = node.take(input);
            while at_once && node.syncing {
                released.extend(node.sync());
            }
            released
        };
        self.apply(state, at, &self.step(&state.nodes[at], (cause, at_once), run))
    }
}

impl<S: Subject> Node<S> {
    fn new(id: NodeId, (subject, disk): (S, Durable)) -> Self {
        let (unsynced, held_back) = (Vec::new(), OutputBatch::new());
        let (crashes, losses) = (0, 0);
        let (syncing, broken) = (false, false);
        let mut node = Self { id, subject, disk, unsynced, syncing, held_back, crashes, losses, broken, key: 0 };
        node.key = node.hashed();
        node
    }

    fn hashed(&self) -> u64 {
        let waiting: Vec<u64> = self.held_back.keys().copied().collect();
        let faults = (self.crashes, self.losses);
        hash_of(&(self.id, &self.subject, &self.disk, &self.unsynced, self.syncing, waiting, faults, self.broken))
    }

    /// Processes one input, and all messages that the node sends to itself. Effects that follow a `Save` are held until
    /// the write completes; all others are released at once.
    fn take(&mut self, input: impl FnOnce(&mut S, &mut Out)) -> OutputBatch<S> {
        let mut out = Out::default();
        input(&mut self.subject, &mut out);
        let mut released = OutputBatch::new();
        for effect in out.drain() {
            let output = match effect {
                Effect::Save(record) => {
                    self.unsynced.push(record);
                    self.syncing = true;
                    continue;
                }
                Effect::Note(record) => {
                    self.unsynced.push(record);
                    continue;
                }
                Effect::Send { to, message } if S::carries(&message) => {
                    let identity = self.subject.identity();
                    Output::Sent(Arc::new(Envelope { from: self.id, to, identity, message }))
                }
                Effect::Send { .. } => continue,
                Effect::Notify(event) => match S::response(event) {
                    Some(response) => Output::Event(response),
                    None => continue,
                },
            };
            let key = hash_of(&output);
            if self.syncing {
                self.held_back.insert(key, output)
            } else {
                released.insert(key, output)
            };
        }
        self.deliver_to_self(released)
    }

    /// Processes the messages that the node sends to itself, as its next inputs.
    fn deliver_to_self(&mut self, released: OutputBatch<S>) -> OutputBatch<S> {
        let mut all = released.clone();
        for output in released.into_values() {
            if let Output::Sent(envelope) = output
                && envelope.to == self.id
            {
                let Envelope { from, identity, message, .. } = &*envelope;
                all.extend(self.take(|subject, out| subject.on_message(*from, identity, message.clone(), out)));
            }
        }
        all
    }

    /// Completes the pending sync, and releases the effects that waited for it.
    fn sync(&mut self) -> OutputBatch<S> {
        self.unsynced.drain(..).for_each(|record| self.disk.apply(&record));
        self.syncing = false;
        let released = std::mem::take(&mut self.held_back);
        self.deliver_to_self(released)
    }

    fn crash(&mut self) -> OutputBatch<S> {
        self.unsynced.clear();
        self.held_back.clear();
        self.syncing = false;
        self.crashes += 1;
        self.subject = S::restart(self.id, self.disk.clone(), self.crashes);
        OutputBatch::new()
    }

    fn wipe(&mut self, lost: fn(NodeId, u8) -> (S, Durable)) -> OutputBatch<S> {
        self.unsynced.clear();
        self.held_back.clear();
        self.syncing = false;
        self.losses += 1;
        (self.subject, self.disk) = lost(self.id, self.losses);
        self.take(S::begin)
    }
}

impl<S: Subject> Model for World<S> {
    type State = State<S>;
    type Action = Action<S::Input>;

    fn init_states(&self) -> Vec<State<S>> {
        vec![State {
            nodes: self.members.iter().map(|&id| Arc::new(Node::new(id, (self.first)(id)))).collect(),
            network: self.network(0, Messages::new),
            events: Arc::default(),
            events_key: 0,
            given: vec![0; self.inputs.len()],
            crashes: 0,
            losses: 0,
        }]
    }

    fn actions(&self, state: &State<S>, actions: &mut Vec<Self::Action>) {
        for (at, node) in state.nodes.iter().enumerate() {
            if node.syncing {
                actions.push(Action::Saved(at));
            }
            if state.crashes < self.crashes && self.mortals.contains(&node.id) {
                actions.push(Action::Crash(at));
            }
            if state.losses < self.losses && self.wipeable.contains(&node.id) {
                actions.push(Action::Lose(at));
            }
        }
        for (number, ExternalInput { to, input, times, after_crash, after_loss }) in self.inputs.iter().enumerate() {
            let Some(node) = self.index_of(*to).map(|at| &state.nodes[at]) else { continue };
            let is_time = !node.syncing && (!after_crash || node.crashes > 0) && (!after_loss || state.losses > 0);
            if state.given[number] < *times && is_time && node.subject.may(input) {
                actions.push(Action::Give(number, input.clone()));
            }
        }
        for (key, envelope) in state.network.messages.iter().filter(|(_, envelope)| envelope.from != envelope.to) {
            if self.index_of(envelope.to).is_some_and(|at| !state.nodes[at].syncing) && !self.is_cut(envelope) {
                actions.push(Action::Deliver(*key, Arc::clone(envelope)));
            }
        }
    }

    fn next_state(&self, state: &State<S>, action: Self::Action) -> Option<State<S>> {
        match action {
            Action::Deliver(key, envelope) => {
                let at = self.index_of(envelope.to)?;
                let Envelope { from, identity, message, .. } = &*envelope;
                self.take(state, at, key, |subject, out| subject.on_message(*from, identity, message.clone(), out))
            }
            Action::Saved(at) => self.apply(state, at, &self.step(&state.nodes[at], (0, false), Node::sync)),
            Action::Give(number, input) => {
                let at = self.index_of(self.inputs[number].to)?;
                let cause = hash_of(&("input", number));
                let mut next = self.take(state, at, cause, |subject, out| subject.on_input(&input, out))?;
                next.given[number] += 1;
                Some(next)
            }
            Action::Crash(at) => {
                let mut next = self.apply(state, at, &self.step(&state.nodes[at], (1, false), Node::crash))?;
                next.crashes += 1;
                Some(next)
            }
            Action::Lose(at) => {
                let mut next =
                    self.apply(state, at, &self.step(&state.nodes[at], (2, false), |node| node.wipe(self.lost)))?;
                next.losses += 1;
                Some(next)
            }
        }
    }

    fn within_boundary(&self, state: &State<S>) -> bool {
        (self.within)(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        assert!(self.sights.len() <= MAX_REACHABLE, "too many 'sometimes' properties to check");
        let properties = self.properties.iter().map(|(name, holds)| Property::always(name, *holds));
        let sights = self
            .sights
            .iter()
            .zip(Self::FIRST_REACHES)
            .map(|((name, _), first_reaches)| Property::sometimes(name, first_reaches));
        properties.chain(sights).collect()
    }
}

impl<S: Subject> Hash for State<S> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.nodes.iter().for_each(|node| node.key.hash(hasher));
        (self.network.key, self.events_key).hash(hasher);
        self.given.hash(hasher);
    }
}

impl<S: Subject> PartialEq for State<S> {
    fn eq(&self, other: &Self) -> bool {
        hash_of(self) == hash_of(other)
    }
}

fn hash_of(what: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}
