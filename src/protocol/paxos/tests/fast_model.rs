//! Explores every run of three production nodes, with the fast ballot and the archive.
//!
//! The bounds are those of [`super::model`]. A proposer has its Offer and, after a refusal, one classic ballot.

use std::sync::Arc;

use stateright::{Checker, HasDiscoveries, Model};

use super::model::proposal;
use super::*;
use crate::Event;
use crate::Message as HostMessage;
use crate::ask::ClientResult;
use crate::mutants::Mutant;
use crate::paxos::fast_ballot::is_fast;
use crate::recovery::Identity;
use crate::testing::explore::{ExternalInput, Messages, Named, State, Subject, World};
use crate::testing::{members, node};
use crate::types::{RequestId, Value};

/// A node that empties its outbox after every input.
#[derive(Debug, Clone, Hash)]
struct Production(Paxos);

impl Subject for Production {
    /// A client proposes this value; the flag is whether the node uses the fixed quorum.
    type Input = (&'static str, bool);
    type Response = (Ballot, Value);
    type Shown = ();

    fn start(id: NodeId, durable: Durable) -> Self {
        Self::restart(id, durable, 0)
    }

    fn restart(id: NodeId, durable: Durable, crashes: u8) -> Self {
        let options = Options::default().for_service();
        let mut paxos = Paxos::new(id, members(3), options, durable, rand::SeedableRng::seed_from_u64(crashes.into()));
        members(3).others(id).for_each(|peer| paxos.set_batching(peer, true));
        Self(paxos)
    }

    fn on_message(&mut self, from: NodeId, _: &Arc<Identity>, message: HostMessage, out: &mut Out) {
        if let HostMessage::Paxos(message) = message {
            self.0.on_message(from, message, out);
            self.0.send_outbox(|_| true, out);
        }
    }

    fn on_input(&mut self, &(text, is_fixed): &Self::Input, out: &mut Out) {
        if is_fixed {
            self.0.use_fixed_quorum();
        }
        self.0.propose(RequestId(1), proposal(text), u64::MAX, out);
        self.0.send_outbox(|_| true, out);
    }

    fn may(&self, _: &Self::Input) -> bool {
        self.0.running() == 0
    }

    fn check_invariants(&self) {
        self.0.check_invariants();
    }

    fn carries(message: &HostMessage) -> bool {
        !matches!(message, HostMessage::Paxos(Message::Committed { .. }))
    }

    fn response(event: Event) -> Option<(Ballot, Value)> {
        match event {
            Event::Done { done: ClientResult::Chosen(Outcome::Chosen { ballot, value, .. }), .. } => {
                Some((ballot, value))
            }
            _ => None,
        }
    }

    fn shown(_: &Messages) {}
}

/// The values that clients got or nodes have learned.
fn learned(state: &State<Production>) -> Vec<Value> {
    let by_nodes = state.nodes.iter().filter_map(|node| node.subject.0.learned(&Instance::default()));
    by_nodes.chain(state.events.iter().map(|(_, chosen)| chosen.clone())).map(|(_, value)| value).collect()
}

/// Checks that a proposer would adopt the learned value from the disks of any majority, however it breaks ties. This
/// property implies agreement.
fn is_durable(_: &World<Production>, state: &State<Production>) -> bool {
    let accepted = |at: usize| state.nodes[at].disk.instances.get(&Instance::default())?.accepted.as_ref();
    learned(state).iter().all(|value| {
        [[0, 1], [0, 2], [1, 2]].into_iter().all(|majority| {
            let reported = || majority.into_iter().filter_map(accepted);
            let highest = reported().map(|(ballot, _)| ballot).max();
            highest.is_some() && reported().all(|(ballot, other)| Some(ballot) < highest || other == value)
        })
    })
}

const DURABILITY: &str = "every majority reports the learned value";

const SAFETY: &[Named<Production>] =
    &[(DURABILITY, is_durable), ("no invariant is violated", |_, state| state.nodes.iter().all(|node| !node.broken))];

const WITNESSES: &[Named<Production>] = &[
    ("the fast ballot chooses", |_, state| state.events.iter().any(|(_, (ballot, _))| is_fast(*ballot))),
    ("a classic ballot chooses", |_, state| state.events.iter().any(|(_, (ballot, _))| !is_fast(*ballot))),
    ("the second value is chosen", |_, state| learned(state).contains(&Value::new("B"))),
];

/// Node 8000 proposes 'A'. Then another node proposes 'B', or 8000 itself after a crash. `fixed` says which of the
/// two uses the fixed quorum.
fn two_clients(second: u32, fixed: [bool; 2]) -> World<Production> {
    let mut world = World::new(members(3).iter().collect());
    let client =
        |to, input, after_crash| ExternalInput { to: node(to), input, times: 1, after_crash, after_loss: false };
    world.inputs = vec![client(8000, ("A", fixed[0]), false), client(second, ("B", fixed[1]), second == 8000)];
    (world.mortals, world.crashes) = (vec![node(8000)], u8::from(second == 8000));
    (world.properties, world.sights) = (SAFETY.to_vec(), WITNESSES.to_vec());
    world
}

fn explore_all(world: World<Production>) {
    world.checker().threads(2).spawn_dfs().join().assert_properties();
}

/// Only node 8001 may fall back to a classic ballot. If both proposers could, the model would have many millions of
/// states.
pub(crate) fn two_proposers() {
    for fixed in [[false, false], [true, true], [false, true]] {
        let mut world = two_clients(8001, fixed);
        world.within = |state| state.nodes[0].subject.0.running_ballot(&Instance::default()).is_none_or(is_fast);
        explore_all(world);
    }
}

pub(crate) fn a_proposer_offers_again_after_a_crash() {
    [[false, false], [true, true], [false, true]].into_iter().for_each(|fixed| explore_all(two_clients(8000, fixed)));
}

pub(crate) fn the_model_finds_mutants() {
    crate::mutants::quiet();
    for (mutant, second, fixed) in [
        (Mutant::FastMajority, 8001, [false, false]),
        (Mutant::ArchiveHidesValue, 8001, [false, false]),
        (Mutant::LateVoteCounts, 8000, [false, false]),
        (Mutant::FastQuorumsShareBallot, 8001, [false, true]),
    ] {
        let mut world = two_clients(second, fixed);
        world.mutant = Some(mutant);
        let checker = world.checker().finish_when(HasDiscoveries::AnyOf([DURABILITY].into())).spawn_bfs().join();
        assert!(checker.discovery(DURABILITY).is_some(), "{mutant:?}");
    }
}
