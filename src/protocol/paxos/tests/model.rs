//! Explores every run of single-decree Paxos in small clusters of three acceptors.
//!
//! To keep the number of states finite, the learner's messages are always lost, and a client waits forever and proposes
//! once. Two proposers have one ballot each (their first attempts, in any order); further attempts, and a proposer's
//! return after a crash, are explored with a single proposer. The options are those of the lab: every ballot is sent to
//! all, and decisions are saved.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use stateright::{Checker, HasDiscoveries, Model};

use super::*;
use crate::Message as HostMessage;
use crate::ask::ClientResult;
use crate::durable::InstanceState;
use crate::mutants::Mutant;
use crate::recovery::Identity;
use crate::testing::explore::{self, ExternalInput, Messages, Node, State, Subject, World};
use crate::testing::{members, node};
use crate::types::{RequestId, Value};
use crate::{Effect, Event};

/// The external inputs.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Input {
    /// A client proposes this value.
    Propose(&'static str),
    /// The running ballot times out, and the pause after it ends.
    Elapse,
}

/// Paxos without two parts that do not matter here: the random generator (pauses take one tick), and the learner, whose
/// messages are always lost.
#[derive(Debug, Clone, Hash)]
pub(crate) struct Decree(Paxos);

impl Hash for Paxos {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.instances, &self.proposers, self.ext.fingerprint()).hash(hasher);
    }
}

/// Hashes the fields that affect the protocol, and omits those that affect only timing and outcomes.
impl Hash for Proposer {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Self { phase, highest_round, clients, attempts: _, ballot_ticks: _, timer: _ } = self;
        (&clients.waiters, phase, highest_round).hash(hasher);
    }
}

/// A summary of the messages in the network. The model checker stores very many network states, so the summary is kept
/// small.
#[derive(Debug, Default)]
pub(crate) struct Shown {
    /// The ballots with the values that they carry, in ascending order.
    carried: Vec<(Ballot, Value)>,
    /// The proposals that a majority accepted.
    chosen: Vec<(Ballot, Value)>,
    committed: Vec<Value>,
    /// The ballots that each node promised.
    promised: Vec<(Ballot, NodeId)>,
    /// The highest promised and accepted ballots that each node has reported.
    highest: Vec<(NodeId, [Option<Ballot>; 2])>,
}

impl Subject for Decree {
    type Input = Input;
    type Response = Value;
    type Shown = Shown;

    fn start(id: NodeId, durable: Durable) -> Self {
        let options = Options {
            ballot_ticks: 1,
            max_pause_ticks: 1,
            learn_ticks: u64::MAX / 2,
            max_instances: 1,
            ..Options::default()
        };
        Self(Paxos::new(id, members(3), options, durable, rand::SeedableRng::seed_from_u64(1)))
    }

    fn on_message(&mut self, from: NodeId, _: &Arc<Identity>, message: HostMessage, out: &mut Out) {
        if let HostMessage::Paxos(message) = message {
            self.0.on_message(from, message, out);
        }
    }

    fn on_input(&mut self, input: &Input, out: &mut Out) {
        match input {
            Input::Propose(text) => {
                let deadline_ticks = u64::MAX;
                self.0.propose(RequestId(1), proposal(text), deadline_ticks, out);
            }
            Input::Elapse => {
                let mut done: Vec<Effect> = Vec::new();
                while !done.iter().any(is_relevant) {
                    let mut ticked = Out::default();
                    self.0.on_tick(&mut ticked);
                    done.extend(ticked.drain());
                }
                done.into_iter().for_each(|effect| out.push(effect));
            }
        }
    }

    fn may(&self, input: &Input) -> bool {
        match input {
            Input::Propose(_) => self.0.running() == 0,
            Input::Elapse => self.0.running() == 1,
        }
    }

    fn check_invariants(&self) {
        self.0.check_invariants();
    }

    fn carries(message: &HostMessage) -> bool {
        let HostMessage::Paxos(message) = message else { return false };
        !matches!(message, Message::Learn(_) | Message::Learned(_) | Message::Committed { .. })
    }

    fn response(event: Event) -> Option<Value> {
        match event {
            Event::Done { done: ClientResult::Chosen(Outcome::Chosen { value, .. }), .. } => Some(value),
            _ => None,
        }
    }

    fn shown(messages: &Messages) -> Shown {
        let (mut carried, mut committed, mut promised) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut accepted = BTreeMap::<Ballot, BTreeSet<NodeId>>::new();
        let mut highest = BTreeMap::<NodeId, [Option<Ballot>; 2]>::new();
        for (from, message) in sent(messages) {
            let highest = highest.entry(from).or_default();
            match message {
                Message::Prepare { ballot, .. } => highest[0] = highest[0].max(Some(*ballot)),
                Message::Promise { ballot, .. } => {
                    highest[0] = highest[0].max(Some(*ballot));
                    promised.insert((*ballot, from));
                }
                Message::Accept { ballot, value, .. } => _ = carried.insert((*ballot, value.clone())),
                Message::Accepted { ballot, .. } => {
                    highest[1] = highest[1].max(Some(*ballot));
                    accepted.entry(*ballot).or_default().insert(from);
                }
                Message::Commit { value, .. } => _ = committed.insert(value.clone()),
                _ => {}
            }
        }
        let by_majority = |ballot: &Ballot| accepted.get(ballot).is_some_and(|by| 2 * by.len() > ACCEPTORS);
        Shown {
            chosen: carried.iter().filter(|(ballot, _)| by_majority(ballot)).cloned().collect(),
            carried: carried.into_iter().collect(),
            committed: committed.into_iter().collect(),
            promised: promised.into_iter().collect(),
            highest: highest.into_iter().collect(),
        }
    }
}

const ACCEPTORS: usize = 3;

fn is_relevant(effect: &Effect) -> bool {
    match effect {
        Effect::Send { message, .. } => Decree::carries(message),
        Effect::Save(_) | Effect::Note(_) | Effect::Notify(_) => true,
    }
}

type ModelState = State<Decree>;
type Named = explore::Named<Decree>;

/// Selects the messages of single-decree Paxos from `messages`, each with its sender.
fn sent(messages: &Messages) -> impl Iterator<Item = (NodeId, &Message)> {
    messages.values().filter_map(|envelope| match &envelope.message {
        HostMessage::Paxos(message) => Some((envelope.from, message)),
        _ => None,
    })
}

/// Each ballot that an Accept has carried, with the proposed value.
fn carried(state: &ModelState) -> &[(Ballot, Value)] {
    &state.network.shown.carried
}

/// The ballots that a majority accepted, with their values.
fn chosen(state: &ModelState) -> &[(Ballot, Value)] {
    &state.network.shown.chosen
}

fn instance_states(state: &ModelState) -> impl Iterator<Item = (&Node<Decree>, &InstanceState)> {
    state.nodes.iter().filter_map(|node| Some((&**node, node.subject.0.cached_state(&Instance::default())?)))
}

/// A node's durable state.
fn durable(node: &Node<Decree>) -> Option<&InstanceState> {
    node.disk.instances.get(&Instance::default())
}

fn one_value_is_chosen(_: &World<Decree>, state: &ModelState) -> bool {
    let mut values = chosen(state).iter().map(|(_, value)| value);
    let first = values.next();
    values.all(|value| Some(value) == first)
}

fn chosen_value_was_proposed(world: &World<Decree>, state: &ModelState) -> bool {
    chosen(state).iter().all(|(_, value)| {
        let mut given = world.inputs.iter().zip(&state.given).filter(|(_, times)| **times > 0);
        given.any(|(given, _)| matches!(&given.input, Input::Propose(text) if *text == value.as_str()))
    })
}

fn learned_value_was_chosen(_: &World<Decree>, state: &ModelState) -> bool {
    let decided = instance_states(state).filter_map(|(_, known)| known.decided.as_ref().map(|(_, value)| value));
    let reported = state.events.iter().map(|(_, value)| value);
    let mut all = state.network.shown.committed.iter().chain(decided).chain(reported);
    all.all(|value| chosen(state).iter().any(|(_, chosen)| chosen == value))
}

fn one_value_per_ballot(_: &World<Decree>, state: &ModelState) -> bool {
    carried(state).windows(2).all(|two| two[0].0 != two[1].0)
}

/// The proposer's own promise is never sent as a message, so this check reads it from the proposer's disk.
fn a_majority_promised_before_accept(_: &World<Decree>, state: &ModelState) -> bool {
    carried(state).iter().all(|(running, _)| {
        let promised = state.network.shown.promised.iter();
        let others = promised.filter(|(ballot, by)| ballot == running && *by != running.node).count();
        2 * (others + 1) > ACCEPTORS
    })
}

fn state_is_durable_before_it_is_reported(_: &World<Decree>, state: &ModelState) -> bool {
    let is_saved = |node: &Arc<Node<Decree>>| {
        let reported = state.network.shown.highest.iter().find(|(by, _)| *by == node.id);
        let [promised, accepted] = reported.map(|(_, highest)| *highest).unwrap_or_default();
        let durable = durable(node);
        let durable_accepted = durable.and_then(|durable| durable.accepted.as_ref().map(|(ballot, _)| *ballot));
        let responded = state.events.iter().any(|(by, _)| *by == node.id);
        durable.and_then(|durable| durable.promised) >= promised
            && durable_accepted >= accepted
            && (!responded || durable.is_some_and(|durable| durable.decided.is_some()))
    };
    state.nodes.iter().all(is_saved)
}

/// Also checks that the promise in memory is never below the promise on disk.
fn promises_never_decrease(_: &World<Decree>, state: &ModelState) -> bool {
    let durable = |node: &Node<Decree>| durable(node).and_then(|durable| durable.promised);
    instance_states(state).all(|(node, known)| !node.broken && known.promised >= durable(node))
}

const SAFETY: &[Named] = &[
    ("one value is chosen", one_value_is_chosen),
    ("a chosen value was proposed", chosen_value_was_proposed),
    ("a learned value was chosen", learned_value_was_chosen),
    ("a ballot carries one value", one_value_per_ballot),
    ("a majority promised before Accept left", a_majority_promised_before_accept),
    ("state is durable before it is reported", state_is_durable_before_it_is_reported),
    ("promises never decrease", promises_never_decrease),
];

/// Events that must each occur in at least one run. They show that the model reaches the interesting cases.
const WITNESSES: &[Named] = &[
    ("a higher ballot carries what is chosen", |_, state| {
        let carried = carried(state);
        chosen(state).iter().any(|(ballot, _)| carried.iter().any(|(higher, _)| higher > ballot))
    }),
    ("a majority accepts in two ballots", |_, state| chosen(state).len() == 2),
];

/// Further events that must occur in some run if a node may crash.
const CRASH_WITNESSES: &[Named] = &[
    ("a promise outlives a crash", |_, state| {
        state
            .nodes
            .iter()
            .any(|node| node.crashes > 0 && durable(node).is_some_and(|durable| durable.promised.is_some()))
    }),
    ("an acceptance outlives a crash", |_, state| {
        state
            .nodes
            .iter()
            .any(|node| node.crashes > 0 && durable(node).is_some_and(|durable| durable.accepted.is_some()))
    }),
];

/// Further events that must occur in some run if there are two proposers.
const DUEL_WITNESSES: &[Named] = &[
    ("a value is adopted", |_, state| {
        let other = |node: NodeId, value: &Value| (node.number() == 8000) != (value.as_str() == "A");
        carried(state).iter().any(|(ballot, value)| other(ballot.node, value))
    }),
    ("a ballot is rejected", |_, state| {
        sent(&state.network.messages).any(|(_, message)| matches!(message, Message::Reject { .. }))
    }),
    ("both proposers send Accept", |_, state| {
        carried(state).iter().map(|(ballot, _)| ballot.node).collect::<BTreeSet<_>>().len() == 2
    }),
    ("both clients get a response", |_, state| state.events.len() == 2),
];

/// Further events that must occur in some run if a proposer restarts.
const RESTART_WITNESSES: &[Named] = &[
    ("after a crash the earlier client's value is adopted", |_, state| {
        let running = state.nodes[0].subject.0.running_ballot(&Instance::default());
        let mut carried = carried(state).iter();
        state.nodes[0].crashes == 1 && carried.any(|(ballot, value)| Some(*ballot) == running && value.as_str() == "A")
    }),
    ("after a crash the later client's value is proposed", |_, state| {
        carried(state).iter().any(|(_, value)| value.as_str() == "B")
    }),
];

/// A client's proposal in the default instance.
pub(super) fn proposal(text: &str) -> Proposal {
    Proposal { instance: Instance::default(), value: Value::new(text), impatient: 0, ballot_ticks: None }
}

/// A model of three acceptors, with at most one crash.
fn three_acceptors(inputs: &[(u32, Input, u8, bool)]) -> World<Decree> {
    let mut world = World::new(members(3).iter().collect());
    let given = |(to, input, times, after_crash): &(u32, Input, u8, bool)| ExternalInput {
        to: node(*to),
        input: input.clone(),
        times: *times,
        after_crash: *after_crash,
        after_loss: false,
    };
    world.inputs = inputs.iter().map(given).collect();
    world.mortals.clone_from(&world.members);
    world.crashes = 1;
    world.properties = SAFETY.to_vec();
    world
}

/// Two nodes propose, once each.
fn duelling_world() -> World<Decree> {
    three_acceptors(&[(8000, Input::Propose("A"), 1, false), (8001, Input::Propose("B"), 1, false)])
}

/// One node proposes and makes a second attempt; no node crashes.
fn retrying_world() -> World<Decree> {
    let mut world = three_acceptors(&[(8000, Input::Propose("A"), 1, false), (8000, Input::Elapse, 1, false)]);
    world.mortals.clear();
    world.crashes = 0;
    world
}

/// One node proposes, crashes, and returns with another client.
fn restarting_world() -> World<Decree> {
    let mut world = three_acceptors(&[(8000, Input::Propose("A"), 1, false), (8000, Input::Propose("B"), 1, true)]);
    world.mortals = vec![node(8000)];
    world
}

/// Explores every state.
fn explore_all(mut world: World<Decree>, sights: &[Named]) -> usize {
    world.sights = sights.to_vec();
    let checker = world.checker().threads(2).spawn_dfs().join();
    checker.assert_properties();
    checker.unique_state_count()
}

pub(crate) fn two_proposers_and_a_crash() {
    assert_eq!(explore_all(duelling_world(), &[WITNESSES, CRASH_WITNESSES, DUEL_WITNESSES].concat()), 2_369_279);
}

pub(crate) fn proposer_retries_after_a_timeout() {
    assert_eq!(explore_all(retrying_world(), WITNESSES), 21_663);
}

pub(crate) fn proposer_restarts_after_a_crash() {
    assert_eq!(explore_all(restarting_world(), &[WITNESSES, CRASH_WITNESSES, RESTART_WITNESSES].concat()), 113_596);
}

const BEFORE_SAVED: &str = "state is durable before it is reported";

/// The defects that the model finds with two proposers, and the violated property.
const DUEL_MUTANTS: &[(Mutant, &str)] = &[
    (Mutant::PromisesLower, "promises never decrease"),
    (Mutant::PromiseHidesAccepted, "one value is chosen"),
    (Mutant::AcceptsLower, BEFORE_SAVED),
    (Mutant::AcceptKeepsPromise, "promises never decrease"),
    (Mutant::PromiseUnsaved, BEFORE_SAVED),
    (Mutant::PromiseBeforeSave, BEFORE_SAVED),
    (Mutant::BallotUnsaved, BEFORE_SAVED),
    (Mutant::BallotBeforeSave, BEFORE_SAVED),
    (Mutant::AcceptUnsaved, BEFORE_SAVED),
    (Mutant::AcceptBeforeSave, BEFORE_SAVED),
    (Mutant::BallotBelowPromise, "promises never decrease"),
    (Mutant::BallotUsedAgain, "promises never decrease"),
    (Mutant::OwnAcceptanceForgotten, "one value is chosen"),
    (Mutant::MajorityMinusOne, "one value is chosen"),
    (Mutant::AcceptBeforeMajority, "a majority promised before Accept left"),
    (Mutant::AdoptsNothing, "one value is chosen"),
    (Mutant::CommitBeforeMajority, "a learned value was chosen"),
    (Mutant::DecisionUnsaved, BEFORE_SAVED),
    (Mutant::DecisionBeforeSave, BEFORE_SAVED),
    (Mutant::TellsWhatWasNoted, BEFORE_SAVED),
    (Mutant::DecidesAgain, "promises never decrease"),
];

/// The mutants that the model detects when one proposer runs several ballots. The mutant that counts acceptances of two
/// ballots together is not listed, because it needs five nodes. With three, the proposer and one peer are already a
/// majority.
const RETRY_MUTANTS: &[(Mutant, &str)] = &[(Mutant::LatePromiseCounts, "a majority promised before Accept left")];

pub(crate) fn the_model_finds_mutants() {
    crate::mutants::quiet();
    for (world, mutants) in [(duelling_world as fn() -> World<Decree>, DUEL_MUTANTS), (retrying_world, RETRY_MUTANTS)] {
        for &(mutant, property) in mutants {
            let mut world = world();
            world.mutant = Some(mutant);
            let until = HasDiscoveries::AnyOf([property].into());
            let checker = world.checker().finish_when(until).spawn_bfs().join();
            assert!(checker.discovery(property).is_some(), "{mutant:?} does not show in: {property}");
        }
    }
}
