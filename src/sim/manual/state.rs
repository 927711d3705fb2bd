//! The simulated cluster at one moment, and the effect of a choice on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_protocol::eventual::Eventual;
use synod_protocol::host::Host;
use synod_protocol::mutants;
use synod_protocol::types::{Instance, NodeId, Value};
use synod_protocol::{Message, paxos};

use super::{Choice, Handling, MessageName, Request, Setup};
use crate::check::{Call, tpc};
use crate::trace::Event;
use crate::world::World;
use crate::world::manual::Flight;
use crate::{Protocol, unless_panic};

/// The time in which a new cluster elects its leader or forms its ring, in ticks.
const WARM_UP_TICKS: u64 = 200;
/// The longest that `timeout` and `wait` wait for a node to act, in ticks.
const TIMEOUT_TICKS: u64 = 300;
/// The most deliveries of one `settle`: nodes with a mistake may answer each other without end.
const MAX_DELIVERIES: usize = 2000;

/// A cluster, and the facts about its past that search goals need. A copy is independent of the original.
#[derive(Debug, Clone)]
pub(super) struct State {
    pub(super) setup: Setup,
    pub(super) world: World,
    /// The clients' calls so far.
    pub(super) calls: Vec<(NodeId, Request)>,
    /// Paxos: the learned values, each with the first node that learned it.
    pub(super) decided: BTreeMap<Value, NodeId>,
    /// Paxos: the nodes whose Accept was refused.
    pub(super) refused: BTreeSet<NodeId>,
    /// Paxos: whether a proposer has received a Reject while its client waited.
    pub(super) was_preempted: bool,
    /// Whether all choices so far were left to the seed.
    follows_seed: bool,
    /// Cached copies of the seeded run's world, by step: see [`State::prepare_replays`].
    replays: Arc<BTreeMap<u64, World>>,
}

impl State {
    /// Creates the initial state. The cluster is already warmed up for clients, unless start-up is the point of the
    /// protocol, as in an election.
    pub(super) fn new(setup: Setup) -> Self {
        mutants::show(setup.mutants(), || {
            let world = match setup.seed {
                Some((seed, options)) => World::replay(seed, options, BTreeSet::new(), 0).1,
                None => World::interactive(setup.protocol, setup.nodes),
            };
            let (calls, decided, refused, replays) = Default::default();
            let mut state =
                Self { setup, world, calls, decided, refused, was_preempted: false, follows_seed: true, replays };
            if setup.seed.is_none() {
                state.warm_up();
            }
            state.world.record();
            state
        })
    }

    fn warm_up(&mut self) {
        if self.setup.has_textbook_election {
            for node in self.world.ids().to_vec() {
                self.world.call(node, Call::Textbook(true));
            }
        }
        match self.setup.protocol {
            Protocol::Paxos | Protocol::Bully | Protocol::Register => {}
            Protocol::Log | Protocol::Overlay | Protocol::Eventual => self.run(WARM_UP_TICKS),
            Protocol::Tpc => {
                for node in self.world.ids().to_vec() {
                    self.world.call(node, Call::Open { account: tpc::ACCOUNT.into(), balance: 100 });
                }
            }
        }
    }

    /// Makes a choice, and returns its events if they are recorded. After an error nothing has changed.
    pub(super) fn apply(&mut self, choice: &Choice) -> Result<Vec<Event>, String> {
        mutants::show(self.setup.mutants(), || {
            let mut result = Ok(());
            let verdict = unless_panic(|| {
                result = self.act(choice);
                Ok(())
            });
            result?;
            self.world.keep(verdict);
            self.follows_seed &= matches!(choice, Choice::Replay(_));
            Ok(self.world.take_events())
        })
    }

    /// Runs the seed once and caches the world at each of these steps. Otherwise every [`Choice::Replay`] would rerun
    /// the seed from its start.
    pub(super) fn prepare_replays(&mut self, mut steps: BTreeSet<u64>) {
        let (Some((seed, options)), Some(last)) = (self.setup.seed, steps.pop_last()) else { return };
        let (mut worlds, end) = mutants::show(self.setup.mutants(), || World::replay(seed, options, steps, last));
        worlds.insert(last, end);
        self.replays = Arc::new(worlds);
    }

    fn replay(&mut self, step: u64) -> Result<(), String> {
        let seed = self.setup.seed.filter(|_| self.follows_seed && step >= self.world.steps());
        let (seed, options) =
            seed.ok_or("'replay' needs a run with a seed, must precede all other choices, and cannot go backwards")?;
        let prepared = self.replays.get(&step).cloned();
        self.world = prepared.unwrap_or_else(|| World::replay(seed, options, [self.world.steps()].into(), step).1);
        Ok(())
    }

    fn act(&mut self, choice: &Choice) -> Result<(), String> {
        match *choice {
            Choice::Call(node, ref request) => self.call(node, request)?,
            Choice::Message(handling, ref name) => self.handle(handling, self.find(name)?)?,
            Choice::Crash(node) => self.world.switch_off(self.up(node)?.id()),
            Choice::Restart(node) => {
                self.world.switch_off(self.check_exists(node)?);
                self.world.switch_on(node);
            }
            Choice::Timeout(node) => self.time_out(self.up(node)?.id()),
            Choice::Cut(node, other) if other == Some(node) => {
                return Err("a link needs two different nodes".to_owned());
            }
            Choice::Cut(node, other) => {
                let other = other.map(|other| self.check_exists(other)).transpose()?;
                self.world.cut(self.check_exists(node)?, other);
            }
            Choice::Heal => self.world.heal_partitions(),
            Choice::Tick(ticks) => (0..ticks).for_each(|_| self.world.tick_all()),
            Choice::Wait => self.wait(),
            Choice::Settle => self.settle(),
            Choice::Run(ticks) => self.run(ticks),
            Choice::Replay(step) => self.replay(step)?,
        }
        Ok(())
    }

    fn check_exists(&self, node: NodeId) -> Result<NodeId, String> {
        let ids = self.world.ids();
        ids.contains(&node)
            .then_some(node)
            .ok_or_else(|| format!("node {node} not found among the {} nodes", ids.len()))
    }

    fn up(&self, node: NodeId) -> Result<&Host, String> {
        self.world.host(self.check_exists(node)?).ok_or_else(|| format!("{node} is down; restart it first"))
    }

    fn call(&mut self, node: NodeId, request: &Request) -> Result<(), String> {
        let is_empty = self.up(node)?.protocol::<Eventual>().is_some_and(|it| it.board().posts(None).next().is_none());
        if is_empty && matches!(request, Request::Edit(_) | Request::Delete) {
            return Err(format!("the board of {node} is empty; post something first"));
        }
        let call = self.world.call_for(node, request);
        let call =
            call.ok_or_else(|| format!("{} does not support this '{}' call", self.setup.protocol, request.words().0))?;
        self.calls.push((node, request.clone()));
        self.world.call(node, call);
        Ok(())
    }

    fn handle(&mut self, handling: Handling, at: usize) -> Result<(), String> {
        match handling {
            Handling::Deliver => self.deliver(at),
            Handling::Drop => self.world.lose(at),
            Handling::Double => match &self.world.flights()[at].message {
                Message::Strong(message) if message.is_sent_once() => {
                    return Err("this message cannot be duplicated: nodes send it once, over a connection".to_owned());
                }
                _ => self.world.double(at),
            },
            Handling::Delay => self.world.delay(at),
            Handling::Interrupt => self.world.interrupt(at),
        }
        Ok(())
    }

    fn deliver(&mut self, at: usize) {
        let Flight { from, to, ref message, .. } = self.world.flights()[at];
        let Message::Paxos(message) = message else { return self.world.deliver(at) };
        let is_accept = matches!(message, paxos::Message::Accept { .. });
        let waits = self.world.host(to).is_some_and(|host| host.paxos().waiting().next().is_some());
        self.was_preempted |= waits && matches!(message, paxos::Message::Reject { .. });
        let others = self.world.flights().len() - 1;
        self.world.deliver(at);
        let rejects = |answer: &Flight| matches!(answer.message, Message::Paxos(paxos::Message::Reject { .. }));
        if is_accept && self.world.flights().get(others).is_some_and(rejects) {
            self.refused.insert(from);
        }
        if let Some(value) = self.decision(to).cloned() {
            self.decided.entry(value).or_insert(to);
        }
    }

    /// Paxos: the value that a node has learned.
    pub(super) fn decision(&self, node: NodeId) -> Option<&Value> {
        self.world.host(node)?.paxos().cached_state(&Instance::default())?.decided.as_ref().map(|(_, value)| value)
    }

    fn time_out(&mut self, node: NodeId) {
        let before = self.world.flights().len();
        for _ in 0..TIMEOUT_TICKS {
            self.world.tick_node(node);
            for at in (before..self.world.flights().len()).rev() {
                if self.world.flights()[at].is_routine {
                    self.world.lose(at);
                }
            }
            if self.world.flights().len() > before {
                return;
            }
        }
    }

    fn wait(&mut self) {
        let news = |world: &World| world.flights().iter().filter(|flight| !flight.is_routine).count();
        let before = news(&self.world);
        for _ in 0..TIMEOUT_TICKS {
            self.world.tick_all();
            self.deliver_all(|flight| flight.is_routine);
            if news(&self.world) > before {
                return;
            }
        }
    }

    fn settle(&mut self) {
        self.deliver_all(|_| true);
    }

    fn deliver_all(&mut self, is_meant: fn(&Flight) -> bool) {
        for _ in 0..MAX_DELIVERIES {
            let Some(at) = self.world.flights().iter().position(|it| !it.is_delayed && is_meant(it)) else { return };
            self.deliver(at);
        }
    }

    fn run(&mut self, ticks: u64) {
        self.settle();
        for _ in 0..ticks {
            self.world.tick_all();
            self.settle();
        }
    }

    /// The messages in flight with their names, the oldest first.
    pub(super) fn flights(&self) -> impl Iterator<Item = (MessageName, &Flight)> {
        let mut counts = BTreeMap::new();
        self.world.flights().iter().map(move |flight| {
            let (from, to, label) = (flight.from, flight.to, label(&flight.message));
            let count = counts.entry((from, to, label.clone())).or_insert(0);
            *count += 1;
            (MessageName { from, to, label, number: *count }, flight)
        })
    }

    /// The index of a message among the flights.
    pub(super) fn find(&self, name: &MessageName) -> Result<usize, String> {
        let MessageName { from, to, label: wanted, number } = name;
        let fits = |flight: &Flight| (flight.from, flight.to) == (*from, *to) && label(&flight.message) == *wanted;
        let mut found = self.world.flights().iter().enumerate().filter(|(_, flight)| fits(flight)).map(|(at, _)| at);
        found.nth(number.saturating_sub(1)).ok_or_else(|| format!("no {wanted:.60} from {from} to {to} is in flight"))
    }
}

fn label(message: &Message) -> String {
    let about = message.about();
    let name = about.name.unwrap_or_default();
    match (about.ballot, about.stamp) {
        (Some(ballot), _) => format!("{name} {ballot}"),
        (None, Some(stamp)) => format!("{name} {stamp}"),
        (None, None) => name.into_owned(),
    }
}
