//! Explores every run of single-decree Paxos, and of a register, with three nodes of which one loses its disk.
//!
//! The nodes are complete [`Host`]s with [`crate::recovery`]: boot IDs, empty nodes and inquiries. A node may lose its
//! disk at any time, and restarts like a process whose directory was wiped. Messages of its earlier incarnation stay in
//! transit, and may arrive at any time. The node knows that it joins an existing cluster; seeds of the simulation cover
//! nodes that do not know this.
//!
//! To keep the number of states finite, the two nodes that keep their disks are partitioned from each other, so that
//! every quorum includes the third; the learner's messages, Commit and Reject are always lost; each client makes one
//! call and waits forever; and ballots have no timeout.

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

/// A response to a client.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum ClientResponse {
    Chosen(Value),
    Written(Timestamp),
    Read(Option<Timestamp>),
}

/// A host without the log, the board and the overlays.
#[derive(Debug, Clone)]
struct ModelHost(Host);

impl Hash for ModelHost {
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

/// Starts a process from this disk.
fn process(id: NodeId, mut durable: Durable, context: StartContext) -> (ModelHost, Durable) {
    let random = u64::from(id.number()) << 16 | context.random << 1;
    let context = StartContext { random, ..context };
    durable.begin(context).iter().for_each(|record| durable.apply(record));
    let members = Members::new((1..=3).map(node)).unwrap();
    (ModelHost(Host::new(id, members, options(), durable.clone(), random)), durable)
}

impl ModelHost {
    fn is_recovering(&self) -> bool {
        self.0.recovery.is_blank() || !self.0.recovery.durable().forgotten.is_empty()
    }

    /// Ticks matter only to a recovering node, which sends inquiries and processes the responses.
    fn tick_if_recovering(&mut self, out: &mut Out) {
        if self.is_recovering() {
            self.0.on_tick(out);
        }
    }

    fn register(&mut self) -> &mut Register {
        self.0.protocol_mut().unwrap()
    }
}

/// A summary of all messages in the network, from which the properties are checked.
#[derive(Debug)]
struct Shown {
    has_one_value_per_ballot: bool,
    has_one_value_per_timestamp: bool,
}

impl Subject for ModelHost {
    type Input = Input;
    type Response = ClientResponse;
    type Shown = Shown;

    fn start(id: NodeId, durable: Durable) -> Self {
        process(id, durable, StartContext::default()).0
    }

    fn begin(&mut self, out: &mut Out) {
        self.tick_if_recovering(out);
    }

    fn identity(&self) -> Arc<Identity> {
        self.0.recovery.identity().clone()
    }

    fn on_message(&mut self, from: NodeId, identity: &Arc<Identity>, message: Message, out: &mut Out) {
        let sender = Sender { from, generation: Some(self.0.generation()), identity: Some(identity.clone()) };
        self.0.on_message(sender, message, out);
        self.tick_if_recovering(out);
    }

    fn on_input(&mut self, input: &Input, out: &mut Out) {
        let request = RequestId(1);
        match input {
            Input::Propose(text) => {
                let (instance, value) = (Instance::default(), Value::new(text));
                let proposal = Proposal { instance, value, impatient: 0, ballot_ticks: None };
                self.0.ask(request, ClientRequest::Propose(proposal), FOREVER, out);
            }
            Input::Write(text) => self.register().write(request, NAME, Value::new(text), FOREVER, out),
            Input::Read => self.register().read(request, NAME, FOREVER, out),
        }
    }

    fn may(&self, _: &Input) -> bool {
        !self.is_recovering()
    }

    fn check_invariants(&self) {
        self.0.check_invariants();
    }

    fn carries(message: &Message) -> bool {
        use paxos::Message::{Accept, Accepted, Prepare, Promise};
        let Message::Paxos(message) = message else { return true };
        matches!(message, Prepare { .. } | Promise { .. } | Accept { .. } | Accepted { .. })
    }

    fn response(event: Event) -> Option<ClientResponse> {
        let Event::Done { done, .. } = event else { return None };
        match done {
            ClientResult::Chosen(Outcome::Chosen { value, .. }) => Some(ClientResponse::Chosen(value)),
            done => match done.of::<Register>()?.ok()? {
                register::Done::Written(timestamp) => Some(ClientResponse::Written(timestamp)),
                register::Done::Read(held) => Some(ClientResponse::Read(held.map(|held| held.timestamp))),
            },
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
            has_one_value_per_ballot: carried.values().all(|values| values.len() == 1),
            has_one_value_per_timestamp: held.values().all(|values| values.len() == 1),
        }
    }
}

type ModelState = State<ModelHost>;
type Named = explore::Named<ModelHost>;

fn host(node: &Node<ModelHost>) -> &Host {
    &node.subject.0
}

fn sent(state: &ModelState) -> impl Iterator<Item = (NodeId, &Identity, &Message)> {
    state.network.messages.values().map(|envelope| (envelope.from, &*envelope.identity, &envelope.message))
}

fn one_value_is_chosen(_: &World<ModelHost>, state: &ModelState) -> bool {
    let responses = state.events.iter().filter_map(|(_, response)| match response {
        ClientResponse::Chosen(value) => Some(value),
        ClientResponse::Written(_) | ClientResponse::Read(_) => None,
    });
    let known = state.nodes.iter().filter_map(|node| host(node).paxos.cached_state(&Instance::default()));
    let decided = known.filter_map(|known| known.decided.as_ref().map(|(_, value)| value));
    responses.chain(decided).collect::<BTreeSet<_>>().len() <= 1
}

fn one_value_per_ballot(_: &World<ModelHost>, state: &ModelState) -> bool {
    state.network.shown.has_one_value_per_ballot
}

/// Checks that every majority of the voting nodes still holds the value of each acknowledged write and each completed
/// read.
fn no_majority_misses_a_write(_: &World<ModelHost>, state: &ModelState) -> bool {
    let responses = state.events.iter().filter_map(|(_, response)| match response {
        ClientResponse::Written(timestamp) | ClientResponse::Read(Some(timestamp)) => Some(*timestamp),
        ClientResponse::Chosen(_) | ClientResponse::Read(None) => None,
    });
    responses.max().is_none_or(|newest| {
        let misses = |node: &&Arc<Node<ModelHost>>| {
            let registers = &host(node).protocol::<Register>().unwrap().durable().registers;
            let is_lost = host(node).recovery.is_lost(Part::Register);
            !is_lost && registers.get(NAME).is_none_or(|held| held.timestamp < newest)
        };
        2 * state.nodes.iter().filter(misses).count() < state.nodes.len()
    })
}

fn one_value_per_timestamp(_: &World<ModelHost>, state: &ModelState) -> bool {
    state.network.shown.has_one_value_per_timestamp
}

fn node_invariants_hold(_: &World<ModelHost>, state: &ModelState) -> bool {
    state.nodes.iter().all(|node| !node.broken)
}

const SAFETY: &[Named] = &[
    ("one value is chosen", one_value_is_chosen),
    ("a ballot carries one value", one_value_per_ballot),
    ("no majority misses what was written", no_majority_misses_a_write),
    ("a timestamp stands for one value", one_value_per_timestamp),
    ("no invariant of a node is broken", node_invariants_hold),
];

/// Events that must each occur in at least one run. They show that the model reaches the interesting cases.
const COVERAGE: &[Named] = &[("a wiped node recovers", |_, state| {
    state.nodes.iter().any(|node| node.losses > 0 && host(node).recovery.durable().life.incarnation > 0)
        && state.nodes.iter().all(|node| !node.subject.is_recovering())
})];

const PAXOS_COVERAGE: &[Named] = &[
    ("a wiped node accepts in its next incarnation", |_, state| {
        let accepts = |message: &Message| matches!(message, Message::Paxos(paxos::Message::Accepted { .. }));
        sent(state).any(|(_, identity, message)| identity.life.incarnation > 0 && accepts(message))
    }),
    ("a wiped node inherits an acceptance", |_, state| {
        let known = state.nodes.iter().filter(|node| node.losses > 0);
        known.filter_map(|node| host(node).paxos.cached_state(&Instance::default())).any(|known| known.is_inherited)
    }),
    ("both clients get a response", |_, state| state.events.len() == 2),
];

const REGISTER_COVERAGE: &[Named] = &[
    ("a wiped node stores in its next incarnation", |_, state| {
        let stores = |message: &Message| {
            matches!(message, Message::Registered(registry::Message::Register(register::Message::Stored(_))))
        };
        sent(state).any(|(_, identity, message)| identity.life.incarnation > 0 && stores(message))
    }),
    ("both clients get a response", |_, state| state.events.len() == 2),
];

fn initial_member(id: NodeId) -> (ModelHost, Durable) {
    process(id, Durable::empty(), StartContext { is_new: true, ..StartContext::default() })
}

/// A wiped node that recovers only `part` of its state. Recovering the rest would only enlarge the state space.
fn wiped_node(part: Part, id: NodeId, losses: u8) -> (ModelHost, Durable) {
    let context = StartContext { joins: true, random: losses.into(), ..StartContext::default() };
    let mut durable = process(id, Durable::empty(), context).1;
    durable.recovery.forgotten = [part].into();
    let random = u64::from(id.number()) << 16 | u64::from(losses) << 1;
    (ModelHost(Host::new(id, Members::new((1..=3).map(node)).unwrap(), options(), durable.clone(), random)), durable)
}

/// Three nodes, two clients, and the node that may lose its disk once.
fn world(inputs: [(u32, Input); 2], loser: u32) -> World<ModelHost> {
    let mut world = World::new((1..=3).map(node).collect());
    world.first = initial_member;
    let given = |(to, input)| ExternalInput { to: node(to), input, times: 1, after_crash: false, after_loss: false };
    world.inputs = inputs.into_iter().map(given).collect();
    let is_paxos = matches!(world.inputs[0].input, Input::Propose(_));
    let wiped: fn(_, _) -> _ = if is_paxos {
        |id, losses| wiped_node(Part::Single, id, losses)
    } else {
        |id, losses| wiped_node(Part::Register, id, losses)
    };
    (world.wipeable, world.lost, world.losses) = (vec![node(loser)], wiped, 1);
    world.properties = SAFETY.to_vec();
    world
}

/// Partitions the two nodes that keep their disks, so that the third one belongs to every majority.
fn partitioned(mut world: World<ModelHost>) -> World<ModelHost> {
    let others: Vec<NodeId> = world.members.iter().copied().filter(|id| !world.wipeable.contains(id)).collect();
    world.cuts = vec![(others[0], others[1])];
    world
}

/// Two nodes propose, and the third loses its disk.
fn acceptor_loss() -> World<ModelHost> {
    world([(1, Input::Propose("A")), (2, Input::Propose("B"))], 3)
}

/// Two nodes propose, and one of them loses its disk, before or after its proposal.
fn proposer_loss() -> World<ModelHost> {
    world([(1, Input::Propose("A")), (2, Input::Propose("B"))], 2)
}

/// One node writes, one reads, and the third loses its disk.
fn replica_loss() -> World<ModelHost> {
    world([(1, Input::Write("A")), (2, Input::Read)], 3)
}

/// Two nodes write, and one of them loses its disk, before or after its write.
fn writer_loss() -> World<ModelHost> {
    world([(1, Input::Write("A")), (2, Input::Write("B"))], 2)
}

/// An upper bound on the number of states. Every exploration in this file stays below it.
const MAX_STATES: usize = 4_000_000;

/// Explores every state.
fn explore_all(mut world: World<ModelHost>, sights: &[Named]) {
    world.sights = sights.to_vec();
    let checker = world.checker().threads(2).target_state_count(MAX_STATES).spawn_dfs().join();
    let (states, depth) = (checker.unique_state_count(), checker.max_depth());
    eprintln!("{states} states, at most {depth} steps deep");
    assert!(checker.state_count() < MAX_STATES, "not all states were seen");
    checker.assert_properties();
}

pub(crate) fn an_acceptor_loses_its_disk() {
    explore_all(partitioned(acceptor_loss()), &[COVERAGE, PAXOS_COVERAGE].concat());
}

pub(crate) fn a_proposer_loses_its_disk() {
    explore_all(partitioned(proposer_loss()), &[COVERAGE, PAXOS_COVERAGE].concat());
}

pub(crate) fn a_copy_loses_its_disk() {
    explore_all(partitioned(replica_loss()), &[COVERAGE, REGISTER_COVERAGE].concat());
}

pub(crate) fn a_writer_loses_its_disk() {
    explore_all(partitioned(writer_loss()), &[COVERAGE, REGISTER_COVERAGE].concat());
}

/// A defect, the exploration that finds it, and the violated property.
type Detection = (Mutant, fn() -> World<ModelHost>, &'static str);

const MUTANTS: &[Detection] = &[
    (Mutant::ForgottenVotes, acceptor_loss, "one value is chosen"),
    (Mutant::AsksOneTooFew, acceptor_loss, "one value is chosen"),
    (Mutant::AsksOneTooFew, replica_loss, "no majority misses what was written"),
    (Mutant::AcceptancesUntold, acceptor_loss, "one value is chosen"),
];

pub(crate) fn the_model_finds_mutants() {
    crate::mutants::quiet();
    let is_undetected = |&&(mutant, world, property): &&Detection| {
        let mut world = partitioned(world());
        world.mutant = Some(mutant);
        let until = HasDiscoveries::AnyOf([property].into());
        let checker = world.checker().finish_when(until).spawn_bfs().join();
        checker.discovery(property).is_none()
    };
    let undetected: Vec<(Mutant, &str)> = MUTANTS.iter().filter(is_undetected).map(|row| (row.0, row.2)).collect();
    assert!(undetected.is_empty(), "undetected: {undetected:?}");
}
