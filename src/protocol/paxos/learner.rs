//! The learner: "Paxos Made Simple", section 2.3.
//!
//! The proposer is the distinguished learner: it counts the acceptances and sends Commit to the other nodes.
//!
//! # Catch-up
//!
//! A node polls all peers at startup, and then one peer per second. Each node numbers the chosen values in the order in
//! which it learned them. A request carries the requester's offset into *that* peer's sequence, and the response is a
//! page of later values. If both nodes have the same count and digest, the page is empty.
//!
//! The request also lists the *open* instances: those in which the requester accepted a value some time ago but has
//! learned none. From the responses it counts the acceptances per ballot. It can thus learn a chosen value whose
//! proposer crashed without running a ballot; polling never changes what is chosen.
//!
//! *Caveat*: after a value is chosen in one ballot, different acceptors may accept it again in later ballots, none of
//! which reaches a majority. If no node still has the value recorded as chosen, polling cannot discover it, but a new
//! ballot can. A production node starts one automatically ([`super::Options::finish_ticks`]).

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_base::error;

pub use super::message::{Answer, Ask, Known};
use super::state::InstanceState;
use super::{Message, Paxos};
use crate::durable::Durable;
use crate::quorum::Members;
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Event, Out, Record};

/// The most decisions per page.
const PAGE_DECISIONS: usize = 256;
/// The most bytes of values per page, far below the limit of a message.
const PAGE_BYTES: usize = 1 << 20;
/// How many ballots are started at once to resolve open instances.
const FINISH_AT_ONCE: usize = 16;
/// The most open instances named in one question.
const ASK_OPEN: usize = 256;
/// How many ticks after its acceptance an instance counts as open; most are decided within one.
const OPEN_TICKS: u64 = 20;

#[derive(Debug, Clone)]
pub(super) struct Learner {
    life: u64,
    /// The decided instances in the order in which this node learned them.
    order: Vec<Instance>,
    /// The digest of their names.
    digest: u64,
    /// Instances accepted here and not known to be decided, with the tick of the acceptance.
    open: BTreeMap<Instance, u64>,
    /// For open instances: the ballot that each node reported to have accepted.
    accepted_by: BTreeMap<Instance, BTreeMap<NodeId, Ballot>>,
    /// How far each peer's decisions were read: the peer's life, and the number.
    read: BTreeMap<NodeId, (u64, u64)>,
    /// The last peer asked. At first it is `None`, and all peers are asked.
    last_asked: Option<NodeId>,
    ask_at_ticks: u64,
}

impl Paxos {
    /// The proposer reports that the value is chosen.
    pub(super) fn on_commit(&mut self, from: NodeId, instance: Instance, ballot: Ballot, value: Value, out: &mut Out) {
        if !self.has_capacity_for(&instance) {
            out.ignore(from, "instance limit reached");
            return;
        }
        if let Some((_, decided)) = self.instances.get(&instance).and_then(|state| state.decided.as_ref())
            && *decided != value
        {
            error!("instance '{instance}': {decided} was chosen, but {from} commits {value} in ballot {ballot}");
            out.ignore(from, "a different value was already chosen in this instance");
            return;
        }
        self.decide(&instance, ballot, &value, out);
        out.send(from, Message::Committed { instance, ballot });
    }

    /// The value is chosen, and this node has learned it.
    pub(super) fn decide(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        let state = self.instances.entry(instance.clone()).or_default();
        if has_learned(state) {
            return;
        }
        state.decided = Some((ballot, value.clone()));
        self.learner.decided(instance);
        let (instance, value) = (instance.clone(), value.clone());
        let record = Record::Decide { instance: instance.clone(), ballot, value: value.clone() };
        // The saved acceptances of a majority make the value chosen, but it may take a ballot to find them. A node that
        // would not start one must save the decision before it answers a client.
        if self.proposers.contains_key(&instance) && self.options.finish_ticks.is_none() {
            out.save(record);
        } else {
            self.noted.insert(instance.clone());
            out.note(record);
        }
        out.notify(Event::Decided { instance: instance.clone(), ballot, value });
        self.answer_decided(&instance, out);
    }

    /// Returns the state of an instance for a client. A decision that is not durable yet is saved first, so that the
    /// node does not lose it later, even in a power failure.
    pub fn tell(&mut self, instance: &Instance, out: &mut Out) -> Option<InstanceState> {
        let known = self.instances.get(instance).cloned();
        if let Some((ballot, value)) = known.as_ref().and_then(|known| known.decided.clone())
            && self.take_unsaved(instance)
        {
            out.save(Record::Decide { instance: instance.clone(), ballot, value });
        }
        known
    }

    // Catching up on missed decisions.

    /// Starts ballots for instances that stay open although the others were asked; at random, so that not all nodes do
    /// it at once.
    fn finish_what_is_open(&mut self, out: &mut Out) {
        let Some(patience) = self.options.finish_ticks else { return };
        let (now, learner) = (self.now_ticks, &self.learner);
        let late = learner.open.iter().filter(|(_, since)| now.saturating_sub(**since) >= patience);
        let late: Vec<Instance> = late.map(|(instance, _)| instance.clone()).take(FINISH_AT_ONCE).collect();
        for instance in late {
            if self.rng.random_bool(0.5) {
                self.finish(&instance, out);
            }
        }
    }

    pub(super) fn tick_learner(&mut self, out: &mut Out) {
        if self.now_ticks < self.learner.ask_at_ticks {
            return;
        }
        self.finish_what_is_open(out);
        self.learner.ask_at_ticks = self.now_ticks + self.options.learn_ticks.max(1);
        let peers: BTreeSet<NodeId> = self.members.others(self.id).collect();
        let Some(last) = self.learner.last_asked else {
            self.learner.last_asked = peers.first().copied();
            for &peer in &peers {
                self.ask(peer, out);
            }
            return;
        };
        // The next peer in ascending order, or else the first.
        let next = peers.range(last..).find(|&&peer| peer > last).or_else(|| peers.first()).copied();
        self.learner.last_asked = next;
        if let Some(peer) = next {
            self.ask(peer, out);
        }
    }

    fn ask(&self, peer: NodeId, out: &mut Out) {
        out.send(peer, Message::Learn(self.learner.ask(peer, self.now_ticks)));
    }

    pub(super) fn on_learn(&mut self, from: NodeId, ask: &Ask, out: &mut Out) {
        let learner = &self.learner;
        let total = learner.order.len() as u64;
        let mut answer = Answer { life: learner.life, upto: total, ..Answer::default() };
        let mut room = PAGE_BYTES;
        if (ask.count, ask.digest) != (total, learner.digest) {
            let after = if ask.life == Some(learner.life) { ask.after.min(total) } else { 0 };
            // The cast is lossless: `after` is at most the length of a list in memory.
            for known in
                learner.order[after as usize..].iter().take(PAGE_DECISIONS).map_while(|i| self.known_decision(i))
            {
                if room == 0 {
                    break;
                }
                room = room.saturating_sub(known.value.as_str().len());
                answer.decided.push(known);
            }
            answer.upto = after + answer.decided.len() as u64;
            answer.more = answer.upto < total;
        }
        for instance in ask.open.iter().take(ASK_OPEN) {
            let decided = self.known_decision(instance);
            // The asking nodes count acceptances, and a value copied from another node is none of this one.
            let own = self.remembered(instance).filter(|state| !state.is_inherited && !self.recovering);
            let accepted = own.and_then(|state| state.accepted.clone());
            let accepted = accepted.map(|(ballot, value)| Known { instance: instance.clone(), ballot, value });
            let known = decided.as_ref().or(accepted.as_ref());
            match known.map(|known| known.value.as_str().len()) {
                Some(_) if room == 0 => break,
                Some(bytes) => room = room.saturating_sub(bytes),
                None => continue,
            }
            if let Some(known) = decided {
                answer.decided.push(known);
            } else {
                answer.accepted.extend(accepted);
            }
        }
        out.send(from, Message::Learned(answer));
    }

    fn known_decision(&self, instance: &Instance) -> Option<Known> {
        let (ballot, value) = self.remembered(instance)?.decided.clone()?;
        Some(Known { instance: instance.clone(), ballot, value })
    }

    pub(super) fn on_learned(&mut self, from: NodeId, answer: Answer, out: &mut Out) {
        if !self.may_learn_from(from) {
            return out.ignore(from, "Learned from a non-member");
        }
        let before = self.learner.order.len();
        self.learner.read.insert(from, (answer.life, answer.upto));
        for Known { instance, ballot, value } in answer.decided {
            if self.has_capacity_for(&instance) {
                self.decide(&instance, ballot, &value, out);
            }
        }
        for Known { instance, ballot, value } in answer.accepted {
            self.count_acceptance(from, &instance, ballot, &value, out);
        }
        let learned_some = self.learner.order.len() > before;
        if answer.more || (learned_some && !self.learner.open.is_empty()) {
            self.ask(from, out);
        }
    }

    /// A value is chosen when a majority has accepted it in one ballot, at whatever times.
    fn count_acceptance(&mut self, from: NodeId, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        // Acceptances from before and after a handoff do not add up. A ballot finds the value instead.
        if !self.learner.open.contains_key(instance) || self.has_moved {
            return;
        }
        let own = self.remembered(instance).filter(|state| !state.is_inherited && !self.recovering);
        let mine = own.and_then(|state| state.accepted.as_ref()).map(|(ballot, _)| *ballot);
        let by = self.learner.accepted_by.entry(instance.clone()).or_default();
        by.insert(from, ballot);
        if let Some(mine) = mine {
            by.insert(self.id, mine);
        }
        if is_chosen(by, ballot, &self.members) {
            self.decide(instance, ballot, value, out);
        }
    }
}

impl Learner {
    pub(super) fn new(durable: &Durable, rng: &mut Pcg64Mcg) -> Self {
        let open = durable
            .instances
            .iter()
            .filter(|(_, state)| state.accepted.is_some() && state.decided.is_none())
            .map(|(instance, _)| (instance.clone(), 0))
            .collect();
        let mut learner = Self {
            life: random_life(rng),
            order: Vec::new(),
            digest: 0,
            open,
            accepted_by: BTreeMap::new(),
            read: BTreeMap::new(),
            last_asked: None,
            ask_at_ticks: 0,
        };
        for instance in &durable.decided {
            learner.decided(instance);
        }
        learner
    }

    pub(super) fn opened(&mut self, instance: &Instance, now_ticks: u64) {
        self.open.insert(instance.clone(), now_ticks);
    }

    pub(super) fn decided(&mut self, instance: &Instance) {
        self.open.remove(instance);
        self.accepted_by.remove(instance);
        self.digest ^= digest_of(instance);
        self.order.push(instance.clone());
    }

    pub(super) fn delete(&mut self, instance: &Instance, rng: &mut Pcg64Mcg) {
        self.open.remove(instance);
        self.accepted_by.remove(instance);
        if let Some(index) = self.order.iter().position(|decided| decided == instance) {
            self.order.remove(index);
            self.digest ^= digest_of(instance);
            // The later decisions have new numbers, so the peers' offsets are invalid.
            self.life = random_life(rng);
        }
    }

    pub(super) fn decided_count(&self) -> usize {
        self.order.len()
    }

    /// A node has lost its memory, so its earlier acceptances no longer count.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.accepted_by.values_mut().for_each(|by| _ = by.remove(&node));
    }

    fn ask(&self, peer: NodeId, now_ticks: u64) -> Ask {
        let read = self.read.get(&peer);
        let open =
            self.open.iter().filter(|(_, since)| now_ticks.saturating_sub(**since) >= OPEN_TICKS || now_ticks == 1);
        Ask {
            life: read.map(|(life, _)| *life),
            after: read.map_or(0, |(_, after)| *after),
            count: self.order.len() as u64,
            digest: self.digest,
            open: open.map(|(instance, _)| instance.clone()).take(ASK_OPEN).collect(),
        }
    }
}

// The rules, with the mutants that break them.

/// A value is chosen when a majority has accepted it in one ballot.
fn is_chosen(accepted_by: &BTreeMap<NodeId, Ballot>, ballot: Ballot, members: &Members) -> bool {
    let votes = accepted_by.values().filter(|&&accepted| accepted == ballot || mutant!(LearnerAddsUpBallots)).count();
    votes + usize::from(mutant!(LearnerMinusOne)) >= members.majority()
}

/// A node learns each decision once.
fn has_learned(state: &InstanceState) -> bool {
    state.decided.is_some() && !mutant!(DecidesAgain)
}

impl Paxos {
    /// Only members report decisions.
    fn may_learn_from(&self, node: NodeId) -> bool {
        self.members.contains(node) || mutant!(LearnsFromStrangers)
    }

    /// Returns `true` once for a decision that may not be durable yet. The caller must then save it.
    fn take_unsaved(&mut self, instance: &Instance) -> bool {
        self.noted.remove(instance) && !mutant!(TellsWhatWasNoted)
    }
}

/// 63 random bits, which fit into an XML-RPC integer.
fn random_life(rng: &mut Pcg64Mcg) -> u64 {
    rng.random::<u64>() >> 1
}

/// FNV-1a with 63 bits, which fit into an XML-RPC integer. It does not protect against deliberate collisions.
fn digest_of(instance: &Instance) -> u64 {
    let hash = instance
        .as_str()
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    hash >> 1
}
