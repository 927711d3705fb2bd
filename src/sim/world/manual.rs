//! The world of an interactive run: messages stay in flight until a person delivers them, and no faults are injected
//! automatically.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_protocol::description::Description as Details;
use synod_protocol::host::Host;
use synod_protocol::recovery::Identity;
use synod_protocol::types::{Ballot, NodeId};
use synod_protocol::{Message, log, paxos};

use super::{Event, Input, World, index, members};
use crate::check::{BrokenInvariant, Call, Verdict, ensure};
use crate::manual::Request;
use crate::network::Network;
use crate::trace::{self, About, Kind};
use crate::{Filter, Options, Protocol};

/// The most messages in flight; beyond that the oldest is lost, as in the queues of real nodes.
const MAX_FLIGHTS: usize = 500;
/// A pseudo-violation that stops a seeded run at the step given to [`World::replay`].
const STOPPED: &str = "the run goes on";

/// A message in flight.
#[derive(Debug, Clone)]
pub(crate) struct Flight {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: Message,
    /// Whether it arrives only when it is delivered by name.
    pub(crate) is_delayed: bool,
    /// Whether it is a heartbeat or the like, for which no client's call waits.
    pub(crate) is_routine: bool,
    generation: u64,
    identity: Arc<Identity>,
    id: u64,
}

/// The steps at which a seeded run can become interactive, and a copy of the world for each such step reached so far.
#[derive(Debug, Clone)]
pub(super) struct Stops {
    earlier: BTreeSet<u64>,
    last: u64,
    copies: BTreeMap<u64, World>,
}

/// The additional state of an interactive world.
#[derive(Debug, Clone, Default)]
pub(super) struct Manual {
    /// The messages in flight, oldest first.
    flights: Vec<Flight>,
    /// The last Accept or Accepted message of the log on each link. `repeats` holds the IDs of in-flight messages that
    /// merely repeat their predecessor.
    last_of_log: BTreeMap<(usize, usize), Details>,
    repeats: BTreeSet<u64>,
    /// Whether the node that takes the present step crashes when it is about to sync.
    pub(super) interrupts: bool,
}

impl Manual {
    /// Notices if a message that is being sent only repeats the last one on its link, as an idle log does.
    pub(super) fn detect_repeat(&mut self, link: (usize, usize), id: u64, message: &Message) {
        if matches!(message, Message::Log(log::Message::Accept { .. } | log::Message::Accepted { .. })) {
            let about = message.about();
            let is_empty = about.entries.unwrap_or(0) == 0;
            if self.last_of_log.insert(link, about.clone()) == Some(about) && is_empty {
                self.repeats.insert(id);
            }
        }
    }

    pub(super) fn is_routine(&self, id: u64, message: &Message) -> bool {
        let learns = matches!(
            message,
            Message::Paxos(paxos::Message::Learn(_) | paxos::Message::Learned(_) | paxos::Message::Committed { .. })
        );
        message.is_upkeep() || learns || self.repeats.contains(&id)
    }
}

/// The epoch in which a node believes that it leads.
pub(crate) fn leads(host: &Host) -> Option<Ballot> {
    host.strong()?.bully().coordinator().filter(|(leader, _)| *leader == host.id()).map(|(_, epoch)| epoch)
}

impl World {
    /// A new cluster of lab nodes with default options, all up.
    pub(crate) fn interactive(protocol: Protocol, nodes: u32) -> Self {
        let seed = (0..u64::MAX).find(|&seed| members::draw(seed, protocol).is_none()).unwrap_or_default();
        let mut world = Self::new(seed, Options { nodes: Some(nodes), faults: Filter::NONE, ..protocol.options() });
        world.subjects.iter_mut().for_each(|subject| subject.use_defaults());
        world.replicated.iter_mut().for_each(|replicated| replicated.options = Default::default());
        (world.eager, world.is_new, world.is_lab) = (true, true, true);
        world.take_over();
        world.ids.clone().into_iter().for_each(|node| world.switch_on(node));
        world
    }

    /// Runs a seed up to the step `last`, or until it ends or violates an invariant. Also returns a copy of the world
    /// for each of the `earlier` steps. Each copy holds the events since the previous copy, and is ready for
    /// interactive use.
    pub(crate) fn replay(
        seed: u64,
        options: Options,
        earlier: BTreeSet<u64>,
        last: u64,
    ) -> (BTreeMap<u64, Self>, Self) {
        let mut world = Self::new(seed, options);
        world.record();
        world.stops = Some(Box::new(Stops { earlier, last, copies: BTreeMap::new() }));
        let played = crate::unless_panic(|| world.play());
        let copies = world.stops.take().map(|stops| stops.copies).unwrap_or_default();
        world.take_over();
        world.keep(played.or_else(|broken| if broken.rule == STOPPED { Ok(()) } else { Err(broken) }));
        (copies, world)
    }

    /// Between two events of a seed: copies the world or ends the run at the steps given to [`World::replay`].
    pub(super) fn capture_replay_stops(&mut self) -> Verdict {
        let Some(mut stops) = self.stops.take() else { return Ok(()) };
        while let Some(step) = stops.earlier.first().copied().filter(|&step| step <= self.steps) {
            let mut copy = self.clone();
            copy.take_over();
            stops.earlier.remove(&step);
            stops.copies.insert(step, copy);
            self.record();
        }
        let last = self.stops.insert(stops).last;
        ensure(self.steps < last, STOPPED, String::new)
    }

    fn take_over(&mut self) {
        (self.manual, self.notices) = (Some(Manual::default()), None);
        self.replicated.iter_mut().for_each(|replicated| replicated.batch = 1);
        self.fault_rates.stop();
        self.is_healed.fill(false);
        self.subjects.take_over();
        let arranged: Vec<(u64, Event)> = std::iter::from_fn(|| self.queue.pop()).collect();
        for (time, event) in arranged {
            if !matches!(event, Event::Tick | Event::Recover { .. } | Event::Heal(_)) {
                self.schedule(time, event);
            }
        }
    }

    /// Puts an event into the queue; in an interactive run, a message stays in flight instead.
    pub(super) fn schedule(&mut self, time: u64, event: Event) {
        match (&mut self.manual, event) {
            // Hide Paxos messages when exploring another protocol. Every node polls its peers for decided values, which
            // would only distract.
            (Some(_), Event::Deliver { message: Message::Paxos(_), .. })
                if self.options.protocol != Protocol::Paxos => {}
            (Some(manual), Event::Deliver { from, to, generation, identity, message, id }) => {
                let (from, to, is_routine) = (self.ids[from], self.ids[to], manual.is_routine(id, &message));
                manual.flights.push(Flight {
                    from,
                    to,
                    message,
                    is_delayed: false,
                    is_routine,
                    generation,
                    identity,
                    id,
                });
                if manual.flights.len() > MAX_FLIGHTS {
                    self.lose(0);
                }
            }
            (_, event) => self.queue.push(time, event),
        }
    }

    /// Whether a node handles this message to itself immediately. In an interactive run, a proposer's Accept to its own
    /// acceptor stays in flight instead, because the textbook race scenarios need to delay it.
    pub(super) const fn is_immediate(&self, message: &Message) -> bool {
        self.eager && !(self.manual.is_some() && matches!(message, Message::Paxos(paxos::Message::Accept { .. })))
    }

    // Queries.

    pub(crate) fn ids(&self) -> &[NodeId] {
        &self.ids
    }

    /// The node's host; `None` while the node is down.
    pub(crate) fn host(&self, node: NodeId) -> Option<&Host> {
        self.nodes.get(index(node))?.host.as_ref()
    }

    pub(crate) fn hosts(&self) -> impl Iterator<Item = &Host> {
        self.nodes.iter().filter_map(|node| node.host.as_ref())
    }

    /// Whether a node waits for time to pass, because the seed had suspended it or slowed its disk.
    pub(crate) fn is_waiting(&self, node: NodeId) -> bool {
        self.nodes.get(index(node)).is_some_and(|node| node.paused || node.flushing)
    }

    pub(crate) fn flights(&self) -> &[Flight] {
        self.manual.as_ref().map_or(&[], |manual| &manual.flights)
    }

    /// The links that are cut, as sender and receiver.
    pub(crate) fn cuts(&self) -> Vec<(NodeId, NodeId)> {
        let links = self.ids.iter().flat_map(|&from| self.ids.iter().map(move |&to| (from, to)));
        links.filter(|&(from, to)| self.network.is_cut(index(from), index(to))).collect()
    }

    /// The time in ticks.
    pub(crate) const fn now(&self) -> u64 {
        self.now
    }

    /// The number of protocol steps so far.
    pub(crate) const fn steps(&self) -> u64 {
        self.steps
    }

    /// The names of the invariants.
    pub(crate) fn rules(&self) -> impl Iterator<Item = &'static str> {
        self.subjects.iter().flat_map(|subject| subject.rules()).copied()
    }

    /// The first invariant that was violated.
    pub(crate) const fn broken(&self) -> Option<&BrokenInvariant> {
        self.subjects.broken.as_ref()
    }

    /// Checks the invariants about whole histories, as if the run ended here.
    pub(crate) fn check_history(&mut self) {
        let verdict = self.subjects.check(|subject| subject.boxed_clone().on_run_end());
        self.keep(verdict);
    }

    /// Records a violation, if it is the first.
    pub(crate) fn keep(&mut self, verdict: Verdict) {
        self.subjects.broken = self.subjects.broken.take().or_else(|| verdict.err());
    }

    /// The events since the last call.
    pub(crate) fn take_events(&mut self) -> Vec<trace::Event> {
        let in_flight: BTreeSet<u64> = self.flights().iter().map(|flight| flight.id).collect();
        self.manual.iter_mut().for_each(|manual| manual.repeats.retain(|id| in_flight.contains(id)));
        self.recorder.as_mut().map(|recorder| recorder.take_events(&in_flight)).unwrap_or_default()
    }

    pub(crate) fn stop_recording(&mut self) {
        self.recorder = None;
    }

    // Actions. `at` is an index into the flights, and every node is one of `ids`.

    pub(crate) fn deliver(&mut self, at: usize) {
        let Some(manual) = &mut self.manual else { return };
        let Flight { from, to, message, generation, identity, id, .. } = manual.flights.remove(at);
        self.feed(to, Input::Message { from: index(from), generation, identity, message, id });
    }

    /// Delivers a message, and its receiver crashes before its disk has synced.
    pub(crate) fn interrupt(&mut self, at: usize) {
        let to = self.flights()[at].to;
        self.manual.iter_mut().for_each(|manual| manual.interrupts = true);
        self.deliver(at);
        self.manual.iter_mut().for_each(|manual| manual.interrupts = false);
        self.switch_off(to);
    }

    pub(crate) fn lose(&mut self, at: usize) {
        let Some(manual) = &mut self.manual else { return };
        let Flight { to, message, id, .. } = manual.flights.remove(at);
        self.note_message(None, Kind::Lose, id, to.number(), &message);
    }

    pub(crate) fn double(&mut self, at: usize) {
        let Flight { from, to, message, generation, identity, id, .. } = self.flights()[at].clone();
        self.note_message(None, Kind::Double, id, to.number(), &message);
        self.schedule(self.now, Event::Deliver { from: index(from), to: index(to), generation, identity, message, id });
    }

    pub(crate) fn delay(&mut self, at: usize) {
        self.manual.iter_mut().for_each(|manual| manual.flights[at].is_delayed = true);
        let Flight { to, message, id, .. } = self.flights()[at].clone();
        self.note_message(None, Kind::Hold, id, to.number(), &message);
    }

    /// The call for a client's request; `None` if the protocol has no such request.
    pub(crate) fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        self.subjects.first_mut()?.call_for(node, request)
    }

    pub(crate) fn call(&mut self, node: NodeId, call: Call) {
        self.feed(node, Input::Call(call));
    }

    /// A node loses power: its volatile state and all unsynced records are gone, and no peer is notified.
    pub(crate) fn switch_off(&mut self, id: NodeId) {
        let node = &mut self.nodes[index(id)];
        if node.stop() {
            node.disk.lose(0, false);
            self.note(Some(index(id)), Kind::Crash, || About::text("loses power"));
            self.subjects.iter_mut().for_each(|subject| subject.on_crash(id));
        }
    }

    pub(crate) fn switch_on(&mut self, node: NodeId) {
        let verdict = self.start(index(node));
        self.keep(verdict);
    }

    /// Cuts a node's link to another one, or to all, in both directions.
    pub(crate) fn cut(&mut self, node: NodeId, from: Option<NodeId>) {
        for &other in self.ids.iter().filter(|&&other| other != node && from.is_none_or(|from| from == other)) {
            self.network.cut_between(index(node), index(other));
        }
        let text =
            from.map_or_else(|| format!("{node} is partitioned"), |from| format!("link between {node} and {from} cut"));
        self.note(None, Kind::Cut, || About::text(text));
    }

    pub(crate) fn heal_partitions(&mut self) {
        self.network = Network::new(self.ids.len(), || 0);
        self.note(None, Kind::Mend, || About::text("all links healed"));
    }

    /// One tick passes on one node's clock.
    pub(crate) fn tick_node(&mut self, node: NodeId) {
        self.feed(node, Input::Tick);
    }

    /// One tick passes on all nodes.
    pub(crate) fn tick_all(&mut self) {
        let now = self.now + 1;
        while self.queue.next_time().is_some_and(|time| time <= now) {
            let verdict = self.process_next_event();
            self.keep(verdict);
        }
        self.set_time(now);
        (0..self.ids.len()).for_each(|at| self.tick_node(self.ids[at]));
    }

    fn feed(&mut self, node: NodeId, input: Input) {
        let verdict = self.input(index(node), input);
        self.keep(verdict);
    }
}
