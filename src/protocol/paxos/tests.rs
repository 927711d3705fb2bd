//! Golden scripts for whole scenarios, and tables for single rules.

use std::collections::BTreeSet;

use super::*;
use crate::testing::cluster::{members, node};
use crate::types::{RequestId, Value};
use crate::{Effect, Event, Record};

pub(crate) mod acceptor;
mod adapter;
pub(crate) mod archive;
mod batch;
pub(crate) mod catch_up;
pub(crate) mod fast_ballot;
pub(crate) mod fixed_quorum;
mod format;
pub(crate) mod learning;
mod liveness;
mod order;
mod outcomes;
mod production;
pub(crate) mod proposing;
pub(crate) mod reads;
mod retirement;
pub(crate) mod scripts;

fn ballot(text: &str) -> Ballot {
    text.parse().unwrap()
}

fn value(text: &str) -> Value {
    Value::new(text)
}

/// Node 8000 in a cluster of this size, with this durable state.
fn node_in_cluster(count: u32, durable: Durable) -> Paxos {
    first_with(count, Options::default(), durable, 1)
}

fn first_with(count: u32, options: Options, durable: Durable, seed: u64) -> Paxos {
    Paxos::new(node(8000), members(count), options, durable, rand::SeedableRng::seed_from_u64(seed))
}

fn disk(records: impl IntoIterator<Item = Record>) -> Durable {
    let mut durable = Durable::default();
    records.into_iter().for_each(|record| durable.apply(&record));
    durable
}

/// Delivers a message, and returns the effects.
fn step(paxos: &mut Paxos, from: u32, message: Message) -> Vec<Effect> {
    effects(paxos, |paxos, out| paxos.on_message(node(from), message, out))
}

/// A client's proposal in the default instance.
fn proposal(text: &str) -> Proposal {
    Proposal { instance: Instance::default(), value: value(text), impatient: 0, ballot_ticks: None }
}

/// Proposes a value for a client that waits for 500 ticks.
fn propose(paxos: &mut Paxos, request: u64, text: &str) -> Vec<Effect> {
    effects(paxos, |paxos, out| paxos.propose(RequestId(request), proposal(text), 500, out))
}

/// The effects of one step; checks the invariants.
fn effects(paxos: &mut Paxos, input: impl FnOnce(&mut Paxos, &mut Out)) -> Vec<Effect> {
    let mut out = Out::default();
    input(paxos, &mut out);
    paxos.check_invariants();
    out.drain().collect()
}

/// Formats effects as the scripts do.
fn shown(effects: &[Effect]) -> Vec<String> {
    let each = |effect: &Effect| match effect {
        Effect::Save(record) => format!("saves {}", format::record(record)),
        Effect::Note(record) => format!("notes {}", format::record(record)),
        Effect::Send { to, message } => format!("→ {to} {}", format::message(message)),
        Effect::Notify(event) => format::event(node(8000), event).trim_end().to_owned(),
    };
    effects.iter().map(each).collect()
}
