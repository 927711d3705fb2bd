//! An in-process cluster for protocol tests: nodes, their disks, and the network between them.
//!
//! A test drives it step by step, and nothing happens otherwise. A step gives one input to one node and executes the
//! effects in order, so a `Save` is on disk before the next effect, and a node can crash between any two.
//!
//! An [`Adapter`] specialises it for one protocol: it starts nodes, checks invariants, and prints the golden scripts'
//! output.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;
use synod_testkit::scripts::{Args, Fallible, pos, rest, separated, word};

pub(crate) use super::{members, node};
use crate::durable::Durable;
use crate::host::{Host, Sender};
use crate::types::{NodeId, RequestId};
use crate::{Effect, Event, Message, Out, Record};

/// The maximum number of consecutive message deliveries. No test needs this many, so exceeding it indicates a livelock.
pub(crate) const MAX_DELIVERIES: usize = 20_000;

/// A state machine under test.
pub(crate) trait Node {
    fn receive(&mut self, sender: Sender, message: Message, out: &mut Out);
    fn tick(&mut self, out: &mut Out);
    /// Runs after every input, unless the adapter has its own [`Adapter::end_step`].
    fn finish(&mut self, _out: &mut Out) {}
}

/// The protocol-specific part of a cluster, with the state of its checks. The defaults observe nothing.
pub(crate) trait Adapter: Sized {
    type Node: Node;

    /// The kinds of messages that a script can hold or lose.
    const KINDS: &'static [&'static str] = &[];

    /// Creates a node from its disk and inserts it into [`Cluster::nodes`].
    fn start(cluster: &mut Cluster<Self>, id: NodeId);

    /// The name of a message in scripts.
    fn kind(_message: &Message) -> &'static str {
        ""
    }

    /// Observes a node before it gets an input.
    fn begin_step(&mut self, _node: &Self::Node) {}

    /// Completes a step after the input.
    fn end_step(cluster: &mut Cluster<Self>, id: NodeId, mut out: Out) {
        cluster.nodes.get_mut(&id).unwrap().finish(&mut out);
        cluster.execute(id, out.drain().collect());
    }

    /// Executes a `Save` (with `sync`) or a `Note`. By default both are durable at once.
    fn save(cluster: &mut Cluster<Self>, id: NodeId, record: Record, _sync: bool) {
        cluster.write(id, record, true);
    }

    /// Executes a `Send`.
    fn send(cluster: &mut Cluster<Self>, envelope: Envelope) {
        cluster.send(envelope);
    }

    /// Executes a `Notify`.
    fn notify(_cluster: &mut Cluster<Self>, _id: NodeId, _event: Event) {}

    /// Delivers a message for [`Cluster::deliver_due`].
    fn deliver(cluster: &mut Cluster<Self>, envelope: Envelope) {
        cluster.receive(envelope, None);
    }

    /// Advances time by one tick. By default all messages from one node's tick are delivered before the next node
    /// ticks.
    fn tick(cluster: &mut Cluster<Self>) {
        cluster.now += 1;
        for id in cluster.ids() {
            cluster.step(id, Node::tick);
            cluster.deliver_due();
        }
    }
}

/// A message on the network.
#[derive(Debug, Clone)]
pub(crate) struct Envelope {
    pub(crate) sender: Sender,
    pub(crate) to: NodeId,
    pub(crate) message: Message,
    /// The tick at which the message arrives.
    pub(crate) due: u64,
}

/// The messages of one kind on one link: sender, receiver and kind.
type Flow = (NodeId, NodeId, &'static str);

pub(crate) struct Cluster<A: Adapter> {
    pub(crate) adapter: A,
    /// The nodes that are up.
    pub(crate) nodes: BTreeMap<NodeId, A::Node>,
    /// Suspended processes; their messages wait.
    pub(crate) paused: BTreeSet<NodeId>,
    /// How often each node was started.
    pub(crate) starts: BTreeMap<NodeId, u64>,
    /// The synced state of every node, up or down.
    pub(crate) disks: BTreeMap<NodeId, Durable>,
    /// The records written since the last sync.
    pub(crate) unsynced: BTreeMap<NodeId, Vec<Record>>,
    pub(crate) in_flight: VecDeque<Envelope>,
    pub(crate) held: Vec<Envelope>,
    /// Flows whose messages are held until a script releases them.
    holds: BTreeSet<Flow>,
    /// Flows whose messages are lost.
    pub(crate) losses: BTreeSet<Flow>,
    /// Cut links, as sender and receiver.
    pub(crate) cuts: BTreeSet<(NodeId, NodeId)>,
    /// The time, in ticks.
    pub(crate) now: u64,
    pub(crate) rng: Pcg64Mcg,
    /// The events that the adapter has printed, one per line.
    pub(crate) output: String,
    requests: u64,
    /// The sender of the message that is being handled; `None` once the sender has been sent a response.
    caller: Option<NodeId>,
    /// The number of effects after which the node of the current step crashes.
    crash_after: Option<usize>,
}

// Nodes and their disks.
impl<A: Adapter> Cluster<A> {
    /// These nodes, all down, with the disks of a bootstrapped cluster.
    pub(crate) fn new(adapter: A, ids: impl IntoIterator<Item = NodeId>, seed: u64) -> Self {
        Self {
            adapter,
            nodes: BTreeMap::new(),
            paused: BTreeSet::new(),
            starts: BTreeMap::new(),
            disks: ids.into_iter().map(|id| (id, Durable::default())).collect(),
            unsynced: BTreeMap::new(),
            in_flight: VecDeque::new(),
            held: Vec::new(),
            holds: BTreeSet::new(),
            losses: BTreeSet::new(),
            cuts: BTreeSet::new(),
            now: 0,
            rng: Pcg64Mcg::seed_from_u64(seed),
            output: String::new(),
            requests: 0,
            caller: None,
            crash_after: None,
        }
    }

    /// All nodes, up or down.
    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.disks.keys().copied().collect()
    }

    pub(crate) fn is_up(&self, id: NodeId) -> bool {
        self.nodes.contains_key(&id)
    }

    /// Starts a node from its disk; a running one is restarted.
    pub(crate) fn start(&mut self, id: NodeId) {
        *self.starts.entry(id).or_default() += 1;
        A::start(self, id);
    }

    /// Starts the nodes that are down.
    pub(crate) fn start_all(&mut self) {
        for id in self.ids() {
            if !self.is_up(id) {
                self.start(id);
            }
        }
    }

    /// Ends a node's process. Its unsynced records remain, as in the page cache.
    pub(crate) fn crash(&mut self, id: NodeId) {
        self.nodes.remove(&id);
        self.paused.remove(&id);
    }

    /// Gives a node, which may be new, another disk. It is down afterwards.
    pub(crate) fn replace_disk(&mut self, id: NodeId, disk: Durable) {
        self.crash(id);
        self.unsynced.remove(&id);
        self.disks.insert(id, disk);
    }

    pub(crate) fn disk_mut(&mut self, id: NodeId) -> &mut Durable {
        self.disks.get_mut(&id).expect("every node has a disk")
    }

    pub(crate) fn write(&mut self, id: NodeId, record: Record, sync: bool) {
        if sync {
            let earlier = self.unsynced.remove(&id).unwrap_or_default();
            earlier.iter().chain([&record]).for_each(|record| self.disk_mut(id).apply(record));
        } else {
            self.unsynced.entry(id).or_default().push(record);
        }
    }

    /// A node's disk, with its unsynced records.
    pub(crate) fn read(&self, id: NodeId) -> Durable {
        let mut durable = self.disks[&id].clone();
        self.unsynced.get(&id).into_iter().flatten().for_each(|record| durable.apply(record));
        durable
    }
}

// Steps.
impl<A: Adapter> Cluster<A> {
    /// Gives one input to a node and executes the effects; `None` if the node is down.
    pub(crate) fn step<T>(&mut self, id: NodeId, input: impl FnOnce(&mut A::Node, &mut Out) -> T) -> Option<T> {
        self.step_or_crash(id, None, input)
    }

    /// Like [`Cluster::step`], but the node crashes if it has more than `crash_after` effects.
    pub(crate) fn step_or_crash<T>(
        &mut self,
        id: NodeId,
        crash_after: Option<usize>,
        input: impl FnOnce(&mut A::Node, &mut Out) -> T,
    ) -> Option<T> {
        let (node, mut out) = (self.nodes.get_mut(&id)?, Out::default());
        self.adapter.begin_step(node);
        let result = input(node, &mut out);
        self.crash_after = crash_after;
        A::end_step(self, id, out);
        Some(result)
    }

    /// Executes the effects of a step, in order.
    pub(crate) fn execute(&mut self, id: NodeId, effects: Vec<Effect>) {
        let crash_after = self.crash_after.take();
        for (executed, effect) in effects.into_iter().enumerate() {
            if crash_after == Some(executed) {
                return self.crash(id);
            }
            match effect {
                Effect::Save(record) => A::save(self, id, record, true),
                Effect::Note(record) => A::save(self, id, record, false),
                Effect::Send { to, message } => self.send_from(id, to, message),
                Effect::Notify(event) => A::notify(self, id, event),
            }
        }
    }

    /// Advances time by this number of ticks.
    pub(crate) fn run(&mut self, ticks: u64) {
        (0..ticks).for_each(|_| A::tick(self));
    }

    /// Gives every node a tick, and delivers nothing.
    pub(crate) fn tick_nodes(&mut self) {
        self.ids().into_iter().for_each(|id| _ = self.step(id, Node::tick));
    }

    pub(crate) const fn next_request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }
}

// The network.
impl<A: Adapter> Cluster<A> {
    /// A message of the first generation that is due now.
    pub(crate) fn envelope(&self, from: NodeId, to: NodeId, message: impl Into<Message>) -> Envelope {
        let sender = Sender { from, generation: Some(1), identity: None };
        Envelope { sender, to, message: message.into(), due: self.now }
    }

    /// Sends a message as if a node's step had done so.
    pub(crate) fn send_from(&mut self, from: NodeId, to: NodeId, message: impl Into<Message>) {
        let envelope = self.envelope(from, to, message);
        A::send(self, envelope);
    }

    /// Puts a message in flight, unless it is held or dropped.
    pub(crate) fn send(&mut self, envelope: Envelope) {
        if self.is_held(&envelope) {
            self.held.push(envelope);
        } else if !self.is_dropped(&envelope) {
            self.in_flight.push_back(envelope);
        }
    }

    pub(crate) fn is_held(&self, envelope: &Envelope) -> bool {
        self.holds.contains(&Self::flow(envelope))
    }

    pub(crate) fn is_dropped(&self, envelope: &Envelope) -> bool {
        self.cuts.contains(&(envelope.sender.from, envelope.to)) || self.losses.contains(&Self::flow(envelope))
    }

    fn flow(envelope: &Envelope) -> Flow {
        (envelope.sender.from, envelope.to, A::kind(&envelope.message))
    }

    /// Whether a message to `to` is the first response to the message that is being handled. On a real network such a
    /// response uses the caller's connection, so the sender need not know the caller's address.
    pub(crate) fn take_caller(&mut self, to: NodeId) -> bool {
        self.caller.take_if(|caller| *caller == to).is_some()
    }

    /// Hands a message to its receiver; it is lost if that is down.
    pub(crate) fn receive(&mut self, Envelope { sender, to, message, .. }: Envelope, crash_after: Option<usize>) {
        self.caller = Some(sender.from);
        self.step_or_crash(to, crash_after, |node, out| node.receive(sender, message, out));
        self.caller = None;
    }

    /// Delivers the messages that are due, earliest first. Also delivers the messages that their receivers send without
    /// delay.
    pub(crate) fn deliver_due(&mut self) {
        for _ in 0..MAX_DELIVERIES {
            let waiting = self.in_flight.iter().enumerate();
            let due = waiting.filter(|(_, envelope)| envelope.due <= self.now && !self.paused.contains(&envelope.to));
            let Some((index, _)) = due.min_by_key(|(_, envelope)| envelope.due) else { return };
            let envelope = self.in_flight.remove(index).unwrap();
            A::deliver(self, envelope);
        }
        panic!("the cluster does not become quiescent");
    }

    /// Cuts a link in one direction, with its messages in flight.
    pub(crate) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cuts.insert((from, to));
        self.in_flight.retain(|envelope| (envelope.sender.from, envelope.to) != (from, to));
    }

    /// Cuts all links between two groups of nodes, in both directions.
    pub(crate) fn partition(&mut self, left: &[NodeId], right: &[NodeId]) {
        for (&one, &other) in left.iter().flat_map(|one| right.iter().map(move |other| (one, other))) {
            self.cut(one, other);
            self.cut(other, one);
        }
    }

    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
        self.losses.clear();
    }
}

// Scripts.
impl<A: Adapter> Cluster<A> {
    pub(crate) fn print(&mut self, line: &str) {
        writeln!(self.output, "{line}").unwrap();
    }

    /// Runs a script command that all protocols share. A protocol's scripts may override these commands.
    pub(crate) fn common_command(&mut self, name: &str, args: &mut Args<'_>) -> Fallible {
        match name {
            // tick [N]
            "tick" => self.run(args.next_pos().map_or(Ok(1), str::parse)?),
            // start ID ...
            "start" => rest(args)?.into_iter().for_each(|id| self.start(id)),
            "crash" => self.crash(pos(args)?),
            "heal" => self.heal(),
            // hold Store 8000 8001/8002: holds such messages from the first node to the others
            "hold" => {
                let (kind, from) = (Self::known_kind(word(args)?)?, pos(args)?);
                self.holds.extend(separated(args, '/')?.into_iter().map(|to| (from, to, kind)));
            }
            // release [Store 8000 8001]: delivers the held messages, and stops holding them
            "release" => {
                let only: Option<Flow> = match args.next_pos().map(Self::known_kind).transpose()? {
                    Some(kind) => Some((pos(args)?, pos(args)?, kind)),
                    None => None,
                };
                let is_released = |flow: Flow| only.is_none_or(|only| only == flow);
                self.holds.retain(|flow| !is_released(*flow));
                self.in_flight.extend(self.held.extract_if(.., |envelope| is_released(Self::flow(envelope))));
                self.deliver_due();
            }
            // Drops the held messages, and stops holding any.
            "drop" => {
                self.holds.clear();
                self.held.clear();
            }
            // lose FROM TO KIND: drops all further messages of one kind
            "lose" => _ = self.losses.insert((pos(args)?, pos(args)?, Self::known_kind(word(args)?)?)),
            _ => return Err(format!("there is no command '{name}'").into()),
        }
        Ok(())
    }

    fn known_kind(kind: &str) -> Fallible<&'static str> {
        Ok(A::KINDS.iter().copied().find(|known| *known == kind).ok_or("no such kind of message")?)
    }
}

impl Node for Host {
    fn receive(&mut self, sender: Sender, message: Message, out: &mut Out) {
        self.on_message(sender, message, out);
    }

    fn tick(&mut self, out: &mut Out) {
        self.on_tick(out);
    }

    fn finish(&mut self, out: &mut Out) {
        self.flush(out);
    }
}
