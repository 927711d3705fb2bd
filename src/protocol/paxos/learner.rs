//! The learner: "Paxos Made Simple", section 2.3.
//!
//! The proposer is the distinguished learner: it counts the acceptances and sends Commit to the other nodes.
//!
//! # Catch-up
//!
//! A node polls all peers at startup, and then one peer per second, for the values that it has missed
//! ([`super::catch_up`]).
//!
//! A lab node's request lists the *open* instances: those in which the requester accepted a value some time ago but has
//! learned none. From the responses it counts the acceptances per ballot. It can thus learn a chosen value whose
//! proposer crashed without running a ballot; polling never changes what is chosen.
//!
//! *Caveat*: after a value is chosen in one ballot, different acceptors may accept it again in later ballots, none of
//! which reaches a majority. If no node still has the value recorded as chosen, polling cannot discover it, but a new
//! ballot can. A production node always runs one instead ([`super::Options::finish_ticks`]).

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_base::error;

use super::catch_up::{PAGE_BYTES, Position};
use super::fast_ballot::is_fast;
pub use super::message::{Answer, Ask, Known};
use super::proposer::Proposer;
use super::state::InstanceState;
use super::timing::{BYTES_PER_TICK, extension_ticks};
use super::{Message, Paxos};
use crate::durable::Durable;
use crate::quorum::Members;
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Event, Out, Record};

/// A node runs ballots of its own in this many open instances at once, or for about this many bytes.
const FINISH_AT_ONCE: usize = 1024;
const FINISH_BYTES: usize = 1 << 20;
/// How often it looks for them, and by how much it lets each acceptor with a lower ID go first.
const FINISH_CHECK_TICKS: u64 = 10;
const FINISH_STAGGER_TICKS: u64 = 20;
/// The deadline of such a proposer: long enough for its timeouts to grow.
const FINISH_DEADLINE_TICKS: u64 = 6000;
/// The most open instances named in one question.
const ASK_OPEN: usize = 256;
/// How many ticks after its acceptance an instance counts as open; most are decided within one.
const OPEN_TICKS: u64 = 20;

#[derive(Debug, Clone)]
pub(super) struct Learner {
    /// A random number that identifies this start of the node.
    pub(super) life: u64,
    /// Instances accepted here and not known to be decided, with the tick of the last Prepare or acceptance.
    pub(super) open: BTreeMap<Instance, u64>,
    /// For open instances: the ballot that each node reported to have accepted.
    accepted_by: BTreeMap<Instance, BTreeMap<NodeId, Ballot>>,
    /// How far each peer's learned values were read.
    pub(super) read: BTreeMap<NodeId, Position>,
    /// The peer whose page last had new values, until a page of another peer has none.
    pub(super) source: Option<NodeId>,
    /// Until when this node counts as catching up.
    pub(super) behind_until_ticks: u64,
    /// The peers that have learned other values, each with such an instance once one is found.
    pub(super) suspects: BTreeMap<NodeId, Option<Instance>>,
    /// The last peer asked. At first it is `None`, and all peers are asked.
    last_asked: Option<NodeId>,
    ask_at_ticks: u64,
}

impl Paxos {
    /// The proposer reports that the value is chosen.
    pub(super) fn on_commit(&mut self, from: NodeId, instance: Instance, ballot: Ballot, value: Value, out: &mut Out) {
        if !self.may_learn(&instance) {
            out.ignore(from, "instance limit reached");
            return;
        }
        if let Some((_, decided)) = self.learned(&instance)
            && decided != value
        {
            error!("instance '{instance}': {decided} was chosen, but {from} commits {value} in ballot {ballot}");
            out.ignore(from, "a different value was already chosen in this instance");
            return;
        }
        // A classic ballot has one value, whereas any proposer may offer its own in the fast ballot.
        let accepted = self.instances.get(&instance).and_then(|state| state.accepted.as_ref());
        if !is_fast(ballot) && accepted.is_some_and(|(of, accepted)| *of == ballot && *accepted != value) {
            return out.ignore(from, "a different value was already accepted in this ballot");
        }
        self.decide(&instance, ballot, &value, out);
        out.send(from, Message::Committed { instance, ballot });
    }

    /// The value is chosen, and this node has learned it.
    pub(super) fn decide(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        if self.is_retired(instance) || self.has_learned(instance) {
            return;
        }
        self.learner.close(instance);
        self.sequence.push(instance, value);
        if self.options.archive {
            self.archive(instance, ballot, value, out);
        } else {
            self.record_decision(instance, ballot, value, out);
        }
        out.notify(Event::Decided { instance: instance.clone(), ballot, value: value.clone() });
        self.answer_decided(instance, ballot, value, out);
        self.answer_readers(instance, out);
    }

    /// Keeps a learned value beside the acceptor's state.
    fn record_decision(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        self.instances.entry(instance.clone()).or_default().decided = Some((ballot, value.clone()));
        let record = Record::Decide { instance: instance.clone(), ballot, value: value.clone() };
        // The saved acceptances of a majority make the value chosen, but it may take a ballot to find them. A node that
        // would not start one must save the decision before it answers a client.
        if self.proposers.contains_key(instance) && self.options.finish_ticks.is_none() {
            out.save(record);
        } else {
            self.noted.insert(instance.clone());
            out.note(record);
        }
    }

    /// Returns the state of an instance for a client. A decision that is not durable yet is saved first, so that the
    /// node does not lose it later, even in a power failure.
    pub fn tell(&mut self, instance: &Instance, out: &mut Out) -> Option<InstanceState> {
        let known = self.state(instance);
        if let Some((ballot, value)) = known.as_ref().and_then(|known| known.decided.clone())
            && !mutant!(TellsWhatWasNoted)
        {
            self.sync_archive(out);
            if self.noted.remove(instance) {
                out.save(Record::Decide { instance: instance.clone(), ballot, value });
            }
        }
        known
    }

    // Catching up on missed decisions.

    /// Starts ballots in the open instances whose proposer seems to have failed.
    fn finish_open(&mut self, out: &mut Out) {
        let Some(patience) = self.options.finish_ticks.filter(|_| !self.recovering) else { return };
        let Some(rank) = self.members.iter().position(|member| member == self.id) else { return };
        let accepted = |instance| self.instances.get(instance).and_then(|state| state.accepted.as_ref());
        // A Commit may be queued behind large values.
        let sizes = self.learner.open.keys().filter_map(accepted).map(|(_, value)| value.as_str().len());
        let large_bytes = sizes.filter(|bytes| *bytes > BYTES_PER_TICK).sum();
        let delay = self.latency.slowest + 2 * self.latency.majority + extension_ticks(0, large_bytes, 1);
        let patience = patience + delay + rank as u64 * FINISH_STAGGER_TICKS;
        let own = || self.proposers.values().filter(|proposer| proposer.waiting().next().is_none());
        let (mut late, running, mut bytes) = (Vec::new(), own().count(), own().map(Proposer::bytes).sum::<usize>());
        for (instance, since) in
            self.learner.open.iter().filter(|(instance, _)| !self.proposers.contains_key(*instance))
        {
            if running + late.len() >= FINISH_AT_ONCE || bytes >= FINISH_BYTES {
                break;
            }
            let Some((_, value)) = accepted(instance) else {
                continue;
            };
            if self.now_ticks - since >= patience {
                bytes += value.as_str().len();
                late.push((instance.clone(), value.clone()));
            }
        }
        for (instance, value) in late {
            self.finish(&instance, value, self.now_ticks + FINISH_DEADLINE_TICKS, out);
        }
    }

    pub(super) fn tick_learner(&mut self, out: &mut Out) {
        if self.now_ticks.is_multiple_of(FINISH_CHECK_TICKS) {
            self.finish_open(out);
        }
        if self.now_ticks < self.learner.ask_at_ticks {
            return;
        }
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

    fn polled_instances(&self) -> Vec<Instance> {
        if self.options.archive { Vec::new() } else { self.learner.open_since_long(self.now_ticks) }
    }

    fn ask(&self, peer: NodeId, out: &mut Out) {
        let open = self.polled_instances();
        out.send(peer, Message::Learn(Ask { open, ..self.page_request(peer) }));
    }

    pub(super) fn on_learn(&mut self, from: NodeId, ask: &Ask, out: &mut Out) {
        self.set_batching(from, ask.batches, ask.hashes);
        let mut answer = self.polled_page(ask);
        let mut bytes: usize = answer.decided.iter().map(|known| known.value.as_str().len()).sum();
        for instance in ask.open.iter().take(ASK_OPEN) {
            if bytes >= PAGE_BYTES {
                break;
            }
            let (list, (ballot, value)) = match (self.learned(instance), self.own_vote(instance)) {
                (Some(learned), _) => (&mut answer.decided, learned),
                (None, Some(accepted)) => (&mut answer.accepted, accepted.clone()),
                (None, None) => continue,
            };
            bytes += value.as_str().len();
            list.push(Known { instance: instance.clone(), ballot, value });
        }
        out.send(from, Message::Learned(answer));
    }

    /// The acceptance that counts towards a majority. One that was copied from another node does not, nor does one in
    /// the fast ballot; not even in a lab, whose directory may come from a production node.
    fn own_vote(&self, instance: &Instance) -> Option<&(Ballot, Value)> {
        let own = self.remembered(instance).filter(|state| !state.is_inherited && !self.recovering)?;
        own.accepted.as_ref().filter(|(ballot, _)| !is_fast(*ballot) || mutant!(LearnerCountsOffers))
    }

    pub(super) fn on_learned(&mut self, from: NodeId, answer: &Answer, out: &mut Out) {
        if !self.may_learn_from(from) {
            return out.ignore(from, "Learned from a non-member");
        }
        self.set_batching(from, answer.batches, answer.hashes);
        let before = self.decided_count();
        let has_advanced = self.take_page(from, answer, out);
        for Known { instance, ballot, value } in &answer.accepted {
            self.count_acceptance(from, instance, *ballot, value, out);
        }
        let learned_some = self.decided_count() > before;
        // Under load some instance is always open, and each further request would find a few new values.
        let may_learn_more = learned_some && !self.polled_instances().is_empty();
        if (answer.more && has_advanced) || may_learn_more {
            self.ask(from, out);
        }
    }

    /// A value is chosen when a majority has accepted it in one ballot, at whatever times.
    fn count_acceptance(&mut self, from: NodeId, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        // Acceptances from before and after a handoff do not add up. A ballot finds the value instead.
        if !self.learner.open.contains_key(instance) || self.view > 0 {
            return;
        }
        let mine = self.own_vote(instance).map(|(ballot, _)| *ballot);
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
        Self {
            life: random_life(rng),
            open,
            accepted_by: BTreeMap::new(),
            read: durable.cursors.iter().map(|(peer, cursor)| (*peer, (*cursor).into())).collect(),
            source: None,
            behind_until_ticks: 0,
            suspects: BTreeMap::new(),
            last_asked: None,
            ask_at_ticks: 0,
        }
    }

    pub(super) fn opened(&mut self, instance: &Instance, now_ticks: u64) {
        self.open.insert(instance.clone(), now_ticks);
    }

    /// Another proposer is active in this instance.
    pub(super) fn postpone(&mut self, instance: &Instance, now_ticks: u64) {
        self.open.get_mut(instance).into_iter().for_each(|since| *since = now_ticks);
    }

    pub(super) fn close(&mut self, instance: &Instance) {
        self.open.remove(instance);
        self.accepted_by.remove(instance);
    }

    pub(super) fn delete(&mut self, instance: &Instance, was_decided: bool, rng: &mut Pcg64Mcg) {
        self.close(instance);
        self.read.clear();
        self.suspects.clear();
        if was_decided {
            // The later decisions have new numbers, so the peers' offsets are invalid.
            self.life = random_life(rng);
        }
    }

    /// A node has lost its memory, so its earlier acceptances no longer count.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.accepted_by.values_mut().for_each(|by| _ = by.remove(&node));
    }

    fn open_since_long(&self, now_ticks: u64) -> Vec<Instance> {
        let open =
            self.open.iter().filter(|(_, since)| now_ticks.saturating_sub(**since) >= OPEN_TICKS || now_ticks == 1);
        open.map(|(instance, _)| instance.clone()).take(ASK_OPEN).collect()
    }
}

// The rules, with the mutants that break them.

/// A value is chosen when a majority has accepted it in one ballot.
fn is_chosen(accepted_by: &BTreeMap<NodeId, Ballot>, ballot: Ballot, members: &Members) -> bool {
    let votes = accepted_by.values().filter(|&&accepted| accepted == ballot || mutant!(LearnerAddsUpBallots)).count();
    votes + usize::from(mutant!(LearnerMinusOne)) >= members.majority()
}

impl Paxos {
    /// A node learns each decision once.
    fn has_learned(&self, instance: &Instance) -> bool {
        self.is_learned(instance) && !mutant!(DecidesAgain)
    }

    /// Only members report decisions.
    fn may_learn_from(&self, node: NodeId) -> bool {
        self.members.contains(node) || mutant!(LearnsFromStrangers)
    }

    /// An archived value takes no memory, so the limit on instances does not apply to it.
    pub(super) fn may_learn(&self, instance: &Instance) -> bool {
        self.options.archive || self.has_capacity_for(instance)
    }
}

/// 63 random bits, which fit into an XML-RPC integer.
fn random_life(rng: &mut Pcg64Mcg) -> u64 {
    rng.random::<u64>() >> 1
}
