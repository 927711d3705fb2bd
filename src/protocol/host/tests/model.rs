//! Explores every run of single-decree Paxos, and of a register, with three nodes of which one loses its disk.
//!
//! The nodes are complete [`Host`]s with [`crate::recovery`]: lives, nodes without a memory, and inquiries. A
//! node may lose its disk at any time, and restarts like a process whose directory was wiped. Messages of its earlier
//! life stay in transit, and may arrive at any time. The node knows that it joins an existing cluster; seeds of the
//! simulation cover nodes that do not know this.
//!
//! To keep the number of states finite, the two nodes that keep their disks never hear each other, so that every quorum
//! includes the third; the learner's messages, Commit and Reject are always lost; each client makes one call and waits
//! forever; and ballots have no timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};

use stateright::{Checker, HasDiscoveries, Model};

use super::*;
use crate::mutants::Mutant;
use crate::paxos::{Outcome, Proposal};
use crate::recovery::StartContext;
use crate::recovery::state::Part;
use crate::register::state::Timestamped;
use crate::register::{self, Register, Timestamp};
use crate::testing::explore::{self, ExternalInput, Messages, Node, State, Subject, World};
use crate::testing::node;
use crate::types::{Ballot, Value};
use crate::{Event, registry};

const FOREVER: u64 = u64::MAX / 2;
const NAME: &str = "x";

/// The inputs from outside.
#[derive(Debug, Clone, PartialEq)]
enum Input {
    Propose(&'static str),
    Write(&'static str),
    Read,
}

/// An answer to a client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum ClientResponse {
    Chosen(Value),
    Written(Timestamp),
    Read(Option<Timestamp>),
}

/// A host without the log, the board and the overlays.
#[derive(Debug, Clone)]
struct Whole(Host);

impl Hash for Whole {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (&self.0.paxos, &self.0.registered.register, &self.0.recovery).hash(hasher);
    }
}

fn options() -> Options {
    let paxos = paxos::Options {
        ballot_ticks: FOREVER,
        max_pause_ticks: FOREVER,
        learn_ticks: FOREVER,
        max_instances: 1,
        ..paxos::Options::default()
    };
    let register = register::Options { again_ticks: FOREVER, ..register::Options::default() };
    let registry = registry::Options { register: Some(register), ..Default::default() };
    Options { lab: true, paxos, registry, ..Options::default() }
}

/// A process with this disk that starts in this way.
fn process(id: NodeId, mut durable: Durable, how: StartContext) -> (Whole, Durable) {
    let random = u64::from(id.number()) << 16 | how.random << 1;
    let how = StartContext { random, ..how };
    durable.begin(how).iter().for_each(|record| durable.apply(record));
    let members = Members::new((1..=3).map(node)).unwrap();
    (Whole(Host::new(id, members, options(), durable.clone(), random)), durable)
}

impl Whole {
    fn recovers(&self) -> bool {
        self.0.recovery.is_blank() || !self.0.recovery.memory().forgotten.is_empty()
    }

    /// For a node that recovers, time has an effect: it asks, and processes the answers.
    fn ask(&mut self, out: &mut Out) {
        if self.recovers() {
            self.0.on_tick(out);
        }
    }

    fn register(&mut self) -> &mut Register {
        self.0.protocol_mut().unwrap()
    }
}

/// What the messages of a network show together.
#[derive(Debug)]
struct Shown {
    is_one_value_a_ballot: bool,
    is_one_value_a_timestamp: bool,
}

impl Subject for Whole {
    type Input = Input;
    type Response = ClientResponse;
    type Shown = Shown;

    fn start(id: NodeId, durable: Durable) -> Self {
        process(id, durable, StartContext::default()).0
    }

    fn begin(&mut self, out: &mut Out) {
        self.ask(out);
    }

    fn identity(&self) -> Arc<Identity> {
        self.0.recovery.identity().clone()
    }

    fn on_message(&mut self, from: NodeId, identity: &Arc<Identity>, message: Message, out: &mut Out) {
        let sender = Sender { from, generation: Some(self.0.generation), identity: Some(identity.clone()) };
        self.0.on_message(sender, message, out);
        self.ask(out);
    }

    fn on_input(&mut self, input: &Input, out: &mut Out) {
        let request = RequestId(1);
        match input {
            Input::Propose(text) => {
                let (instance, value) = (Instance::default(), Value::new(text));
                let proposal = Proposal { instance, value, impatient: 0, ballot_ticks: None };
                self.0.ask(request, Ask::Propose(proposal), FOREVER, out);
            }
            Input::Write(text) => self.register().write(request, NAME, Value::new(text), FOREVER, out),
            Input::Read => self.register().read(request, NAME, FOREVER, out),
        }
    }

    fn may(&self, _: &Input) -> bool {
        !self.recovers()
    }

    fn check_invariants(&self) {
        self.0.check();
    }

    fn carries(message: &Message) -> bool {
        use paxos::Message::{Accept, Accepted, Prepare, Promise};
        match message {
            Message::Paxos(message) => {
                matches!(message, Prepare { .. } | Promise { .. } | Accept { .. } | Accepted { .. })
            }
            _ => true,
        }
    }

    fn response(event: Event) -> Option<ClientResponse> {
        match event {
            Event::Done { done, .. } => match done {
                Done::Chosen(Outcome::Chosen { value, .. }) => Some(ClientResponse::Chosen(value)),
                done => match done.of::<Register>()?.ok()? {
                    register::Done::Written(timestamp) => Some(ClientResponse::Written(timestamp)),
                    register::Done::Read(held) => Some(ClientResponse::Read(held.map(|held| held.timestamp))),
                },
            },
            _ => None,
        }
    }

    fn shown(messages: &Messages) -> Shown {
        let mut carried = BTreeMap::<Ballot, BTreeSet<&Value>>::new();
        let mut held = BTreeMap::<Timestamp, BTreeSet<&Value>>::new();
        for envelope in messages.values() {
            match &envelope.message {
                Message::Paxos(paxos::Message::Accept { ballot, value, .. }) => {
                    carried.entry(*ballot).or_default().insert(value);
                }
                Message::Registered(registry::Message::Register(register::Message::Store(store))) => {
                    let Timestamped { timestamp, value } = &store.held;
                    held.entry(*timestamp).or_default().insert(value);
                }
                _ => {}
            }
        }
        Shown {
            is_one_value_a_ballot: carried.values().all(|values| values.len() == 1),
            is_one_value_a_timestamp: held.values().all(|values| values.len() == 1),
        }
    }
}

type Here = State<Whole>;
type Named = explore::Named<Whole>;

fn host(node: &Node<Whole>) -> &Host {
    &node.subject.0
}

fn sent(state: &Here) -> impl Iterator<Item = (NodeId, &Identity, &Message)> {
    state.network.messages.values().map(|envelope| (envelope.from, &*envelope.identity, &envelope.message))
}

fn one_value_is_chosen(_: &World<Whole>, state: &Here) -> bool {
    let told = state.told.iter().filter_map(|(_, told)| match told {
        ClientResponse::Chosen(value) => Some(value),
        ClientResponse::Written(_) | ClientResponse::Read(_) => None,
    });
    let known = state.nodes.iter().filter_map(|node| host(node).paxos.remembered(&Instance::default()));
    let decided = known.filter_map(|known| known.decided.as_ref().map(|(_, value)| value));
    told.chain(decided).collect::<BTreeSet<_>>().len() <= 1
}

fn one_value_a_ballot(_: &World<Whole>, state: &Here) -> bool {
    state.network.shown.is_one_value_a_ballot
}

/// Any majority of the nodes that answer must include the value of every acknowledged write and every read.
fn nothing_written_is_missed(_: &World<Whole>, state: &Here) -> bool {
    let told = state.told.iter().filter_map(|(_, told)| match told {
        ClientResponse::Written(timestamp) | ClientResponse::Read(Some(timestamp)) => Some(*timestamp),
        ClientResponse::Chosen(_) | ClientResponse::Read(None) => None,
    });
    told.max().is_none_or(|newest| {
        let misses = |node: &&Arc<Node<Whole>>| {
            let registers = &host(node).protocol::<Register>().unwrap().memory().registers;
            let forgot = host(node).recovery.is_forgotten(Part::Register);
            !forgot && registers.get(NAME).is_none_or(|held| held.timestamp < newest)
        };
        2 * state.nodes.iter().filter(misses).count() < state.nodes.len()
    })
}

fn one_value_a_timestamp(_: &World<Whole>, state: &Here) -> bool {
    state.network.shown.is_one_value_a_timestamp
}

fn nothing_breaks(_: &World<Whole>, state: &Here) -> bool {
    state.nodes.iter().all(|node| !node.broken)
}

const SAFETY: &[Named] = &[
    ("one value is chosen", one_value_is_chosen),
    ("a ballot carries one value", one_value_a_ballot),
    ("no majority misses what was written", nothing_written_is_missed),
    ("a timestamp stands for one value", one_value_a_timestamp),
    ("no invariant of a node is broken", nothing_breaks),
];

/// Events that must occur in some run, or the exploration proves little.
const SIGHTS: &[Named] = &[("who lost a memory asks for it, and has it again", |_, state| {
    state.nodes.iter().any(|node| node.losses > 0 && host(node).recovery.memory().life.incarnation > 0)
        && state.nodes.iter().all(|node| !node.subject.recovers())
})];

const DECREE_SIGHTS: &[Named] = &[
    ("who lost a memory accepts in the next", |_, state| {
        let accepts = |message: &Message| matches!(message, Message::Paxos(paxos::Message::Accepted { .. }));
        sent(state).any(|(_, identity, message)| identity.life.incarnation > 0 && accepts(message))
    }),
    ("it has accepted again what it had accepted", |_, state| {
        let known = state.nodes.iter().filter(|node| node.losses > 0);
        known.filter_map(|node| host(node).paxos.remembered(&Instance::default())).any(|known| known.is_inherited)
    }),
    ("both clients are told", |_, state| state.told.len() == 2),
];

const REGISTER_SIGHTS: &[Named] = &[
    ("who lost a memory stores in the next", |_, state| {
        let stores = |message: &Message| {
            matches!(message, Message::Registered(registry::Message::Register(register::Message::Stored(_))))
        };
        sent(state).any(|(_, identity, message)| identity.life.incarnation > 0 && stores(message))
    }),
    ("both clients are told", |_, state| state.told.len() == 2),
];

fn a_member(id: NodeId) -> (Whole, Durable) {
    process(id, Durable::empty(), StartContext { is_new: true, ..StartContext::default() })
}

/// Answers about other parts of the memory would only add states.
fn forgets(part: Part, id: NodeId, losses: u8) -> (Whole, Durable) {
    let how = StartContext { joins: true, random: losses.into(), ..StartContext::default() };
    let mut durable = process(id, Durable::empty(), how).1;
    durable.recovery.forgotten = [part].into();
    let random = u64::from(id.number()) << 16 | u64::from(losses) << 1;
    (Whole(Host::new(id, Members::new((1..=3).map(node)).unwrap(), options(), durable.clone(), random)), durable)
}

fn an_acceptor_anew(id: NodeId, losses: u8) -> (Whole, Durable) {
    forgets(Part::Single, id, losses)
}

fn a_copy_anew(id: NodeId, losses: u8) -> (Whole, Durable) {
    forgets(Part::Register, id, losses)
}

/// Three nodes, two clients, and the node that may lose its disk once.
fn world(inputs: [(u32, Input); 2], loser: u32) -> World<Whole> {
    let mut world = World::new((1..=3).map(node).collect());
    world.first = a_member;
    let given = |(to, input)| ExternalInput { to: node(to), input, times: 1, after_crash: false, after_loss: false };
    world.inputs = inputs.into_iter().map(given).collect();
    let of_paxos = matches!(world.inputs[0].input, Input::Propose(_));
    let anew = if of_paxos { an_acceptor_anew } else { a_copy_anew };
    (world.losers, world.lost, world.losses) = (vec![node(loser)], anew, 1);
    world.properties = SAFETY.to_vec();
    world
}

/// The two nodes that keep their disks hear only the third one, so that it belongs to every majority.
fn between(mut world: World<Whole>) -> World<Whole> {
    let others: Vec<NodeId> = world.members.iter().copied().filter(|id| !world.losers.contains(id)).collect();
    world.cuts = vec![(others[0], others[1])];
    world
}

/// Two nodes propose, and the third loses its disk.
fn an_acceptor() -> World<Whole> {
    world([(1, Input::Propose("A")), (2, Input::Propose("B"))], 3)
}

/// Two nodes propose, and one of them loses its disk, perhaps before.
fn a_proposer() -> World<Whole> {
    world([(1, Input::Propose("A")), (2, Input::Propose("B"))], 2)
}

/// One node writes, one reads, and the third loses its disk.
fn a_copy() -> World<Whole> {
    world([(1, Input::Write("A")), (2, Input::Read)], 3)
}

/// Two nodes write, and one of them loses its disk, perhaps before.
fn a_writer() -> World<Whole> {
    world([(1, Input::Write("A")), (2, Input::Write("B"))], 2)
}

/// More states than any of these explorations has.
const MOST_STATES: usize = 4_000_000;

/// Explores every state.
fn exhaust(mut world: World<Whole>, sights: &[Named]) {
    world.sights = sights.to_vec();
    let checker = world.checker().threads(2).target_state_count(MOST_STATES).spawn_dfs().join();
    let (states, depth) = (checker.unique_state_count(), checker.max_depth());
    eprintln!("{states} states, at most {depth} steps deep");
    assert!(checker.state_count() < MOST_STATES, "not all states were seen");
    checker.assert_properties();
}

pub(crate) fn an_acceptor_loses_its_disk() {
    exhaust(between(an_acceptor()), &[SIGHTS, DECREE_SIGHTS].concat());
}

pub(crate) fn a_proposer_loses_its_disk() {
    exhaust(between(a_proposer()), &[SIGHTS, DECREE_SIGHTS].concat());
}

pub(crate) fn a_copy_loses_its_disk() {
    exhaust(between(a_copy()), &[SIGHTS, REGISTER_SIGHTS].concat());
}

pub(crate) fn a_writer_loses_its_disk() {
    exhaust(between(a_writer()), &[SIGHTS, REGISTER_SIGHTS].concat());
}

/// A defect, the exploration that finds it, and the violated property.
type Found = (Mutant, fn() -> World<Whole>, &'static str);

const MUTANTS: &[Found] = &[
    (Mutant::ForgottenVotes, an_acceptor, "one value is chosen"),
    (Mutant::AsksOneTooFew, an_acceptor, "one value is chosen"),
    (Mutant::AsksOneTooFew, a_copy, "no majority misses what was written"),
    (Mutant::AcceptancesUntold, an_acceptor, "one value is chosen"),
];

pub(crate) fn the_model_finds_mutants() {
    crate::mutants::quiet();
    let hides = |&&(mutant, world, property): &&Found| {
        let mut world = between(world());
        world.mutant = Some(mutant);
        let until = HasDiscoveries::AnyOf([property].into());
        let checker = world.checker().finish_when(until).spawn_bfs().join();
        checker.discovery(property).is_none()
    };
    let hidden: Vec<(Mutant, &str)> = MUTANTS.iter().filter(hides).map(|row| (row.0, row.2)).collect();
    assert!(hidden.is_empty(), "these do not show: {hidden:?}");
}
