//! Explores every run of an election in small clusters of three nodes. It uses real [`Replica`]s: the real log's Prepare
//! and Promise give a winner its epoch, and a promise is saved before any node learns of it.
//!
//! To keep the number of states finite, some messages are left out. Of the log only Prepare, Promise, Reject, and the
//! entries that a winner fetches before it begins are delivered; a coordinator's Accepts are always lost, so only the
//! coordinator has its first entry. The services get no commands. Only heartbeat requests and responses are delivered,
//! not the heartbeats that a timer or a change causes.
//!
//! A node becomes a candidate only once per incarnation; with repeated heartbeats it could do so forever.
//!
//! **Time.** Each node has its own clock. It jumps by `ANSWER_TIMEOUT` (60 ms) or by `LONG_TIMEOUT` (230 ms, after
//! which silent nodes, a Coordinator message and an epoch are overdue), at any point and as often as the test allows. A
//! jump runs all its ticks, with no message in between. Since messages can be delayed at will and the clocks are
//! independent, this covers every order in which timers can fire.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use rand::{Rng, SeedableRng};
use stateright::{Checker, HasDiscoveries, Model};

use super::*;
use crate::durable::Durable;
use crate::log::{self, Message as LogMessage};
use crate::mutants::Mutant;
use crate::recovery::Identity;
use crate::strong::{self, Replica};
use crate::testing::explore::{self, ExternalInput, Messages, State as World3, Subject, World};
use crate::testing::node;
use crate::{Effect, Event, Message as HostMessage};

/// How long a candidate waits for responses, in ticks.
const ANSWER_TIMEOUT: u64 = 6;
/// The length of all timeouts except `ANSWER_TIMEOUT`, in ticks.
const LONG_TIMEOUT: u64 = MIN_SILENCE_TICKS;

/// The external events that the model checker can inject at a node.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Input {
    /// The node's clock advances by this number of ticks.
    Elapse(u64),
    /// This peer's first heartbeat after its start arrives.
    Greeting(NodeId),
    /// The connections of this peer are closed, because it has crashed or only appears to have.
    Disconnected(NodeId),
}

/// The election and log of one node, with what the test has observed since the node's last start.
#[derive(Debug, Clone)]
pub(crate) struct Elector {
    strong: Replica,
    /// The highest epoch that this node had promised when it started, or has requested since. Its next epoch must be
    /// higher.
    floor: Option<Ballot>,
    /// The last epoch that this node has requested.
    asked: Option<Ballot>,
    /// The number of this node's last election, and how often it has been a candidate.
    number: u64,
    candidacies: u8,
    /// The epoch of the initial coordinator, if there was one.
    origin: Option<Ballot>,
    /// The first election rule that this node has violated.
    violation: Option<&'static str>,
}

const INELIGIBLE: &str = "stands, takes over or announces itself without a majority";
const EPOCH_REUSED: &str = "asks for an epoch that is not above all that it promised or asked for";

impl Hash for Bully {
    /// Hashes everything that can change.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.id, self.now, self.rank, self.may_lead, &self.peers, &self.phase, self.known).hash(hasher);
        (self.number, self.victory, self.polled_at, self.next_beat, &self.last_beat, self.next_forced).hash(hasher);
        // Hashes the random generator's next output, as a substitute for its internal state.
        self.rng.clone().next_u64().hash(hasher);
    }
}

impl Hash for Elector {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.strong.bully(), self.strong.log(), self.floor, self.asked, self.candidacies, self.violation).hash(hasher);
    }
}

impl Elector {
    fn new(id: NodeId, mut durable: Durable, seed: u64) -> Self {
        let members = Members::new([8000, 8001, 8002].map(node)).unwrap();
        let bully = Options { epoch_ticks: LONG_TIMEOUT, coordinator_ticks: LONG_TIMEOUT, ..Options::default() };
        let log = log::Options { campaign_ticks: LONG_TIMEOUT, ..log::Options::default() };
        let options = strong::Options { bully, log, ..strong::Options::default() };
        durable.log.proven = true;
        let floor = durable.log.promised;
        let strong = Replica::new(id, members, options, durable.log, Pcg64Mcg::seed_from_u64(seed));
        Self { strong, floor, asked: None, number: 0, candidacies: 0, origin: None, violation: None }
    }

    fn step(&mut self, out: &mut Out, input: impl FnOnce(&mut Replica, &mut Out)) {
        input(&mut self.strong, out);
        self.strong.flush(out);
        for effect in &out.effects {
            if let Effect::Send { message, .. } = effect {
                self.observe(message);
            }
        }
    }

    /// Runs a step, and drops its broadcast heartbeats unless they request a response.
    fn step_filtered(&mut self, out: &mut Out, input: impl FnOnce(&mut Replica, &mut Out)) {
        let mut own = Out::default();
        self.step(&mut own, input);
        let effects: Vec<Effect> = own.drain().collect();
        let to_all = effects.iter().filter(|effect| is_plain_heartbeat(effect)).count() > 1;
        effects
            .into_iter()
            .filter(|effect| !(to_all && is_plain_heartbeat(effect)))
            .for_each(|effect| out.push(effect));
    }

    /// Checks a sent message against the election's rules, and records any violation.
    fn observe(&mut self, message: &HostMessage) {
        let me = self.strong.bully().id;
        if let HostMessage::Bully(Message::Election(Election { number, .. })) = message
            && self.number != *number
        {
            (self.number, self.candidacies) = (*number, self.candidacies + 1);
        }
        match message {
            HostMessage::Log(LogMessage::Prepare { epoch }) if self.asked != Some(*epoch) => {
                if Some(*epoch) <= self.floor {
                    self.violation = Some(EPOCH_REUSED);
                }
                (self.floor, self.asked) = (self.floor.max(Some(*epoch)), Some(*epoch));
            }
            HostMessage::Bully(Message::Election(_) | Message::Coordinator(_))
                if !self.strong.bully().is_eligible() =>
            {
                self.violation = Some(INELIGIBLE);
            }
            HostMessage::Bully(Message::Answer(Answer { ok: Some(taker), .. }))
                if *taker == me && !self.strong.bully().is_eligible() =>
            {
                self.violation = Some(INELIGIBLE);
            }
            _ => {}
        }
    }

    /// The epoch in which this node is coordinator.
    fn coordinates(&self) -> Option<Ballot> {
        self.strong.bully().own_epoch()
    }
}

/// Whether an effect sends a heartbeat that requests no response. Such a heartbeat is itself a response if it goes to
/// one node, and otherwise a broadcast.
fn is_plain_heartbeat(effect: &Effect) -> bool {
    matches!(effect, Effect::Send { message: HostMessage::Bully(Message::Heartbeat(beat)), .. } if !beat.asks)
}

/// The heartbeat of a node that has just started and receives from all others.
fn greeting(from: NodeId) -> HostMessage {
    HostMessage::Bully(Message::Heartbeat(Heartbeat {
        rank: Rank { epoch: None, counter: 0, id: from },
        coordinator: None,
        hears_coordinator: false,
        eligible: true,
        hears: [8000, 8001, 8002].map(node).into(),
        asks: false,
        version: 2,
        time: None,
        quiet: false,
    }))
}

/// A summary of all messages in the network.
#[derive(Debug, Default)]
pub(crate) struct MessageSummary {
    /// The announced epochs.
    announced: BTreeSet<Ballot>,
    /// Whether a node announced an epoch that it does not own.
    is_usurped: bool,
    /// The nodes that promised each epoch with a vote.
    promised: BTreeMap<Ballot, BTreeSet<NodeId>>,
    /// The highest epoch that each node has requested, promised or announced.
    highest: BTreeMap<NodeId, Ballot>,
}

impl Subject for Elector {
    type Input = Input;
    type Response = ();
    type Shown = MessageSummary;

    fn start(id: NodeId, durable: Durable) -> Self {
        Self::restart(id, durable, 0)
    }

    fn restart(id: NodeId, durable: Durable, crashes: u8) -> Self {
        Self::new(id, durable, u64::from(id.number()) << 8 | u64::from(crashes))
    }

    fn on_message(&mut self, from: NodeId, _: &Arc<Identity>, message: HostMessage, out: &mut Out) {
        self.step_filtered(out, |strong, out| strong.on_message(from, message, out));
    }

    fn on_input(&mut self, input: &Input, out: &mut Out) {
        match input {
            Input::Elapse(ticks) => (0..*ticks).for_each(|_| self.step_filtered(out, Replica::on_tick)),
            Input::Greeting(from) => {
                self.step_filtered(out, |strong, out| strong.on_message(*from, greeting(*from), out))
            }
            Input::Disconnected(peer) => self.step_filtered(out, |strong, out| strong.disconnected(*peer, out)),
        }
    }

    fn may(&self, _: &Input) -> bool {
        true
    }

    fn check_invariants(&self) {
        self.strong.check_invariants();
    }

    fn carries(message: &HostMessage) -> bool {
        match message {
            HostMessage::Bully(_) => true,
            HostMessage::Log(message) => !matches!(
                message,
                LogMessage::Accept { .. }
                    | LogMessage::Accepted { .. }
                    | LogMessage::Confirm { .. }
                    | LogMessage::Confirmed { .. }
            ),
            _ => false,
        }
    }

    fn response(_: Event) -> Option<()> {
        None
    }

    fn shown(messages: &Messages) -> MessageSummary {
        let mut shown = MessageSummary::default();
        for envelope in messages.values() {
            let from = envelope.from;
            let epoch = match &envelope.message {
                HostMessage::Log(LogMessage::Prepare { epoch }) => *epoch,
                HostMessage::Log(LogMessage::Promise { epoch, votes, .. }) => {
                    if *votes {
                        shown.promised.entry(*epoch).or_default().insert(from);
                    }
                    *epoch
                }
                HostMessage::Bully(Message::Coordinator(Announcement { epoch })) => {
                    shown.announced.insert(*epoch);
                    shown.is_usurped |= epoch.node != from;
                    *epoch
                }
                _ => continue,
            };
            let highest = shown.highest.entry(from).or_insert(epoch);
            *highest = epoch.max(*highest);
        }
        shown
    }
}

type ModelState = World3<Elector>;
type Named = explore::Named<Elector>;

/// All messages ever sent, with their senders.
fn messages(state: &ModelState) -> impl Iterator<Item = (NodeId, &HostMessage)> {
    state.network.messages.values().map(|envelope| (envelope.from, &envelope.message))
}

/// The epochs that any node coordinates or follows, or that their owners announced.
fn epochs_in_use(state: &ModelState) -> impl Iterator<Item = Ballot> + '_ {
    let known = state.nodes.iter().filter_map(|node| node.subject.strong.leader().map(|(_, epoch)| epoch));
    state.network.shown.announced.iter().copied().chain(known)
}

fn node_invariants_hold(_: &World<Elector>, state: &ModelState) -> bool {
    state.nodes.iter().all(|node| !node.broken)
}

fn one_coordinator_per_epoch(_: &World<Elector>, state: &ModelState) -> bool {
    let own_epoch = |at: usize| state.nodes[at].subject.coordinates();
    let is_shared = |at: usize| own_epoch(at).is_some() && (0..at).any(|other| own_epoch(other) == own_epoch(at));
    !state.network.shown.is_usurped && !(0..state.nodes.len()).any(is_shared)
}

fn a_majority_promised_an_epoch_before_its_use(_: &World<Elector>, state: &ModelState) -> bool {
    let origin = initial_epoch(state);
    epochs_in_use(state).filter(|&epoch| Some(epoch) != origin).all(|used| {
        let promised = state.network.shown.promised.get(&used);
        let others = promised.into_iter().flatten().filter(|by| **by != used.node).count();
        2 * (others + 1) > state.nodes.len()
    })
}

fn epochs_are_durable_before_they_are_sent(_: &World<Elector>, state: &ModelState) -> bool {
    let highest = |id: NodeId| state.network.shown.highest.get(&id).copied();
    state.nodes.iter().all(|node| node.disk.log.promised >= highest(node.id))
}

fn epochs_grow(_: &World<Elector>, state: &ModelState) -> bool {
    state.nodes.iter().all(|node| {
        let promised = node.subject.strong.log().durable().promised;
        node.subject.violation != Some(EPOCH_REUSED) && promised >= node.disk.log.promised
    })
}

fn only_eligible_nodes_run_and_win(_: &World<Elector>, state: &ModelState) -> bool {
    state.nodes.iter().all(|node| {
        let status = node.subject.strong.bully().status();
        let stands = matches!(status.state, State::Electing | State::Won);
        node.subject.violation != Some(INELIGIBLE) && (status.eligible || !stands)
    })
}

fn log_leader_is_coordinator(_: &World<Elector>, state: &ModelState) -> bool {
    state.nodes.iter().all(|node| {
        let leads = node.subject.strong.log().leads();
        leads.is_none() || leads == node.subject.coordinates()
    })
}

const SAFETY: &[Named] = &[
    ("no invariant of a node is broken", node_invariants_hold),
    ("an epoch has one coordinator", one_coordinator_per_epoch),
    ("a majority promised an epoch before its use", a_majority_promised_an_epoch_before_its_use),
    ("nothing is heard before it is saved", epochs_are_durable_before_they_are_sent),
    ("epochs grow, also across a crash", epochs_grow),
    ("only who has a majority stands, takes over and wins", only_eligible_nodes_run_and_win),
    ("who leads the log coordinates", log_leader_is_coordinator),
];

/// The epoch of the initial coordinator, if there was one.
fn initial_epoch(state: &ModelState) -> Option<Ballot> {
    state.nodes.iter().find_map(|node| node.subject.origin)
}

/// The coordinators of epochs that began during the run.
fn coordinators(state: &ModelState) -> impl Iterator<Item = NodeId> {
    let origin = initial_epoch(state);
    let begun = move |epoch: &Ballot| Some(*epoch) != origin;
    state.nodes.iter().filter_map(|node| node.subject.coordinates()).filter(begun).map(|epoch| epoch.node)
}

/// The node that wins if all logs are equal.
fn highest_node() -> NodeId {
    node(8002)
}

// Events that must each occur in at least one run. They show that the model reaches the interesting cases.

const ANY_NODE_WINS: Named = ("a coordinator is chosen", |_, state| coordinators(state).next().is_some());

const HIGHEST_WINS: Named = ("a higher rank wins over a lower one that stood", |_, state| {
    let candidacies =
        |from| messages(state).any(|(by, msg)| by == from && matches!(msg, HostMessage::Bully(Message::Election(_))));
    (candidacies(node(8000)) || candidacies(node(8001))) && coordinators(state).any(|id| id == highest_node())
});

const LOWER_ID_WINS: Named =
    ("a lower rank wins without the highest", |_, state| coordinators(state).any(|id| id != highest_node()));

const COORDINATOR_RESIGNS: Named = ("a coordinator steps down", |_, state| {
    messages(state).any(|(_, message)| matches!(message, HostMessage::Bully(Message::Resign(_))))
});

const TWO_COORDINATORS: Named = ("two coordinate, in different epochs", |_, state| {
    state.nodes.iter().filter(|node| node.subject.coordinates().is_some()).count() == 2
});

const WIN_AFTER_CRASH: Named =
    ("a second epoch begins after a crash", |_, state| state.crashes > 0 && coordinators(state).next().is_some());

const SUSPICION_ENDS: Named = ("who suspects its coordinator is told that it lives", |_, state| {
    let asks = |from| {
        let question = |sent: &HostMessage| matches!(sent, HostMessage::Bully(Message::Heartbeat(beat)) if beat.asks);
        messages(state).any(|(by, sent)| by == from && question(sent))
    };
    state.nodes.iter().any(|node| {
        let follows = node.subject.strong.leader().map(|(_, epoch)| epoch);
        follows.is_some() && follows == initial_epoch(state) && asks(node.id)
    })
});

/// A node that has just started and is connected to both others. It becomes a candidate after one more heartbeat.
fn ready_node(id: NodeId) -> (Elector, Durable) {
    let mut elector = Elector::start(id, Durable::default());
    // The first heartbeat triggers a poll; only a heartbeat after the poll counts.
    for from in [8000, 8001, 8002].map(node).into_iter().filter(|&other| other != id) {
        elector.on_message(from, &Arc::default(), greeting(from), &mut Out::default());
    }
    (elector, Durable::default())
}

/// The peer whose heartbeat [`ready_node`] still needs.
fn first_peer(id: u32) -> NodeId {
    node(if id == 8000 { 8001 } else { 8000 })
}

/// Node `id` of a three-node cluster that has elected the highest ID, with no message in transit.
fn stable_node(id: NodeId) -> (Elector, Durable) {
    let started = |id| (node(id), (Elector::start(node(id), Durable::default()), Durable::default()));
    let mut nodes: BTreeMap<NodeId, (Elector, Durable)> = [8000, 8001, 8002].map(started).into();
    for _ in 0..40 {
        let mut in_flight = VecDeque::new();
        for (&from, (elector, durable)) in &mut nodes {
            let mut out = Out::default();
            elector.step(&mut out, Replica::on_tick);
            in_flight.extend(execute_effects(from, durable, out));
        }
        while let Some((from, to, message)) = in_flight.pop_front() {
            let Some((elector, durable)) = nodes.get_mut(&to) else { continue };
            let mut out = Out::default();
            elector.step(&mut out, |strong, out| strong.on_message(from, message, out));
            in_flight.extend(execute_effects(to, durable, out));
        }
    }
    let (mut elector, durable) = nodes.remove(&id).expect("it is one of the three");
    elector.candidacies = 0;
    elector.origin = elector.strong.leader().map(|(_, epoch)| epoch);
    assert_eq!(elector.origin.map(|epoch| epoch.node), Some(highest_node()), "{id} has not settled");
    (elector, durable)
}

/// Saves the records of a step and returns its messages.
fn execute_effects(from: NodeId, durable: &mut Durable, mut out: Out) -> Vec<(NodeId, NodeId, HostMessage)> {
    let mut sent = Vec::new();
    for effect in out.drain() {
        match effect {
            Effect::Save(record) | Effect::Note(record) => durable.apply(&record),
            Effect::Send { to, message } => sent.push((from, to, message)),
            Effect::Notify(_) => {}
        }
    }
    sent
}

/// A model of three nodes. Each of `inputs` is a node, an event, and how often the event may occur.
fn three_nodes(first: fn(NodeId) -> (Elector, Durable), inputs: &[(u32, Input, u8)]) -> World<Elector> {
    let mut world = World::new([8000, 8001, 8002].map(node).to_vec());
    world.first = first;
    let given = |(to, input, times): &(u32, Input, u8)| ExternalInput {
        to: node(*to),
        input: input.clone(),
        times: *times,
        after_crash: false,
        after_loss: false,
    };
    world.inputs = inputs.iter().map(given).collect();
    world.within = |state| state.nodes.iter().all(|node| node.subject.candidacies <= 1);
    world.properties = SAFETY.to_vec();
    world
}

/// Lets the coordinator crash once.
fn with_coordinator_crash(mut world: World<Elector>) -> World<Elector> {
    world.mortals.push(highest_node());
    world.crashes = 1;
    world
}

/// Limits the exploration to one candidacy.
fn one_candidate(mut world: World<Elector>) -> World<Elector> {
    world.within = |state| state.nodes.iter().map(|node| node.subject.candidacies).sum::<u8>() <= 1;
    world
}

/// A model in which all three nodes have just started, and there is no coordinator yet.
fn startup() -> World<Elector> {
    three_nodes(ready_node, &[8000, 8001, 8002].map(|id| (id, Input::Greeting(first_peer(id)), 1)))
}

/// A startup in which only node 8001 becomes a candidate on its own, and may time out waiting for responses.
fn slow_startup() -> World<Elector> {
    three_nodes(ready_node, &[(8001, Input::Greeting(first_peer(8001)), 1), (8001, Input::Elapse(ANSWER_TIMEOUT), 1)])
}

/// Both followers suspect a crash of the coordinator, which is alive.
fn false_suspicion() -> World<Elector> {
    three_nodes(stable_node, &[8000, 8001].map(|id| (id, Input::Disconnected(highest_node()), 1)))
}

/// A model in which the coordinator crashes and restarts. One follower sees it disconnect, either after the crash or,
/// wrongly, before.
fn crash_seen_by_one() -> World<Elector> {
    one_candidate(with_coordinator_crash(three_nodes(stable_node, &[(8001, Input::Disconnected(highest_node()), 1)])))
}

/// The coordinator receives nothing for up to two long timeouts.
fn isolated_coordinator() -> World<Elector> {
    one_candidate(three_nodes(stable_node, &[(8002, Input::Elapse(LONG_TIMEOUT), 2)]))
}

/// Both followers notice the coordinator's crash.
fn crash_seen_by_both() -> World<Elector> {
    one_candidate(with_coordinator_crash(false_suspicion()))
}

/// Explores every state, asserts safety and that each of `sights` occurs, and returns the number of states.
fn explore_all(mut world: World<Elector>, sights: &[Named]) -> usize {
    world.sights = sights.to_vec();
    let checker = world.checker().threads(2).spawn_dfs().join();
    checker.assert_properties();
    checker.unique_state_count()
}

pub(crate) fn everybody_starts_at_once() {
    assert_eq!(explore_all(startup(), &[ANY_NODE_WINS, HIGHEST_WINS]), 19_164);
}

pub(crate) fn some_are_slow_at_the_start() {
    assert_eq!(explore_all(slow_startup(), &[HIGHEST_WINS, LOWER_ID_WINS]), 311_025);
}

pub(crate) fn the_coordinator_is_suspected() {
    assert_eq!(explore_all(false_suspicion(), &[LOWER_ID_WINS, TWO_COORDINATORS, SUSPICION_ENDS]), 1_534_849);
}

pub(crate) fn the_coordinator_dies() {
    assert_eq!(explore_all(crash_seen_by_one(), &[WIN_AFTER_CRASH, SUSPICION_ENDS]), 1_447_910);
}

/// This model has too many states to explore in CI.
pub(crate) fn the_coordinator_is_cut_off() {
    // Neither of these two explorations has been run to its end yet, so their numbers of states are not fixed.
    assert!(explore_all(isolated_coordinator(), &[COORDINATOR_RESIGNS, LOWER_ID_WINS]) > 1);
}

/// This model has too many states to explore in CI.
pub(crate) fn both_followers_see_the_coordinator_die() {
    assert!(explore_all(crash_seen_by_both(), &[LOWER_ID_WINS, WIN_AFTER_CRASH, TWO_COORDINATORS]) > 1);
}

/// A defect, the cluster in which it is found, and the violated property.
type MutantCase = (fn() -> World<Elector>, Mutant, &'static str);

/// The defects that the model finds.
const MUTANT_CASES: &[MutantCase] = &[
    (false_suspicion, Mutant::VictoryIsAuthority, "a majority promised an epoch before its use"),
    (false_suspicion, Mutant::MajorityMinusOne, "a majority promised an epoch before its use"),
    (false_suspicion, Mutant::EpochUsedAgain, "no invariant of a node is broken"),
];

pub(crate) fn the_model_finds_mutants() {
    crate::mutants::quiet();
    for &(world, mutant, property) in MUTANT_CASES {
        let mut world = world();
        world.mutant = Some(mutant);
        let until = HasDiscoveries::AnyOf([property].into());
        let checker = world.checker().finish_when(until).spawn_bfs().join();
        assert!(checker.discovery(property).is_some(), "{mutant:?} does not show in: {property}");
    }
}
