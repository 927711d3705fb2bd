//! Finds an order of events in which a losing value is chosen, and verifies it by running [`Paxos`] itself.
//!
//! The simulated run branches off the recorded one: each node starts from its state at that point. The losing proposer
//! runs, and only messages within one majority are delivered. Then all messages are delivered, and every node proposes
//! the value that was actually chosen. The counterfactual holds if all nodes still learn the losing value.

use std::collections::{BTreeMap, VecDeque};

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;
use synod_protocol::durable::{Durable, InstanceState};
use synod_protocol::paxos::{Options, Paxos, Proposal};
use synod_protocol::quorum::Members;
use synod_protocol::types::{self, Instance, NodeId, RequestId, Value};
use synod_protocol::{Effect, Message, Out};

use super::story::{Acceptor, Ballot, Number, Story};

/// How often a simulated proposer begins a higher ballot after a refusal.
const RETRIES: u32 = 32;

/// An order of events in which another value is chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counterfactual {
    /// The value.
    pub value: String,
    /// The node whose client proposed the value.
    pub proposer: u32,
    /// The nodes that promise and accept before any other message reaches them; the proposer is one of them.
    pub majority: Vec<u32>,
    /// The point at which this order diverges from the recorded one.
    pub branch: Branch,
    /// The index of the first recorded event that does not happen.
    pub at: usize,
}

/// The point at which a simulated run diverges from the recorded one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Branch {
    /// The simulated run diverges when this ballot begins. The ballot begins at its recorded time.
    Begin(Number),
    /// The proposer begins earlier than recorded: just before this node accepts this ballot.
    Before(u32, Number),
}

/// Finds an order of events in which another client's value is chosen, and verifies it by simulation. Returns `None` if
/// the trace is too incomplete to prove that.
#[must_use]
pub fn find(story: &Story) -> Option<Counterfactual> {
    let chosen = story.chosen.as_ref().filter(|_| story.conflict().is_none() && !story.is_mixed)?;
    let is_recorded = |number: Number| story.ballot(number).is_some_and(Ballot::is_recorded);
    let mut states = story.nodes.iter().flat_map(|&node| story.states(node));
    if states.any(|(_, state)| state.accepted.as_ref().is_some_and(|(number, _)| !is_recorded(*number))) {
        // The trace missed the start of a ballot. A node may have accepted that ballot without the trace showing it, so
        // nothing can be proved.
        return None;
    }
    let losers = story.ballots.iter().filter(|ballot| ballot.wish.as_ref().is_some_and(|wish| *wish != chosen.value));
    let first_acceptance = |&node: &u32| {
        story.states(node).iter().find_map(|(at, state)| Some((*at, Branch::Before(node, state.accepted.as_ref()?.0))))
    };
    let acceptances: BTreeMap<usize, Branch> = story.nodes.iter().filter_map(first_acceptance).collect();
    let as_begun = losers.clone().map(|ballot| (ballot, ballot.begun, Branch::Begin(ballot.number)));
    let earlier = losers
        .flat_map(|ballot| acceptances.range(..ballot.begun).rev().map(move |(&at, &branch)| (ballot, at, branch)));
    let mut candidates =
        as_begun.chain(earlier).filter_map(|(ballot, at, branch)| candidate(story, ballot, at, branch));
    candidates.find(|candidate| candidate.holds(story))
}

/// Looks for a majority that includes the proposer, and whose nodes are up and have accepted nothing. Prefers the nodes
/// that promised in the recorded run.
fn candidate(story: &Story, ballot: &Ballot, at: usize, branch: Branch) -> Option<Counterfactual> {
    let is_free = |&node: &u32| {
        let state = story.acceptor_before(node, at);
        let would_refuse = matches!(branch, Branch::Begin(number) if state.promised > Some(number));
        // A node without any event may have been down all the time.
        let is_known = !story.states(node).is_empty() && !state.is_uncertain;
        is_known && !state.is_down && state.accepted.is_none() && state.decided.is_none() && !would_refuse
    };
    let proposer = ballot.proposer();
    let mut free: Vec<u32> = story.nodes.iter().copied().filter(is_free).collect();
    free.sort_by_key(|node| (*node != proposer, !ballot.promisers().contains(node)));
    let majority = free.get(..story.majority()).filter(|nodes| nodes.contains(&proposer))?.to_vec();
    Some(Counterfactual { value: ballot.wish.clone()?, proposer, majority, branch, at })
}

impl Counterfactual {
    /// Simulates this order, and returns whether all nodes decide its value.
    #[must_use]
    pub fn holds(&self, story: &Story) -> bool {
        let (Some(mut nodes), Some(chosen)) = (self.nodes(story), &story.chosen) else { return false };
        let has_won = |node: &Paxos| {
            let decided = node.cached_state(&Instance::default()).and_then(|state| state.decided.as_ref());
            decided.is_some_and(|(_, value)| value.as_str() == self.value)
        };
        let retries = if matches!(self.branch, Branch::Begin(_)) { 0 } else { RETRIES };
        propose(&mut nodes, self.proposer, (&self.value, retries), &self.majority);
        if !nodes.get(&self.proposer).is_some_and(has_won) {
            return false;
        }
        story.nodes.iter().for_each(|&node| propose(&mut nodes, node, (&chosen.value, RETRIES), &story.nodes));
        nodes.values().all(has_won)
    }

    /// The nodes' Paxos states at the point where the simulated run diverges from the recorded one.
    fn nodes(&self, story: &Story) -> Option<BTreeMap<u32, Paxos>> {
        let members = Members::new(story.nodes.iter().copied().filter_map(NodeId::new))?;
        let ballot = |(round, node): Number| types::Ballot { round, node: NodeId::new(node).unwrap_or(NodeId::GUEST) };
        let node = |id: NodeId| {
            let Acceptor { mut promised, accepted, .. } = story.acceptor_before(id.number(), self.at);
            if let Branch::Begin((round, proposer)) = self.branch
                && proposer == id.number()
            {
                // In the recorded run, the proposer may have learned its round number from a rejection. Raising its
                // promise makes the simulated proposer choose the same ballot.
                promised = promised.max(Some((round.saturating_sub(1), proposer)));
            }
            let accepted = accepted.map(|(number, value)| (ballot(number), Value::new(&value)));
            let state = InstanceState { promised: promised.map(ballot), accepted, ..InstanceState::default() };
            let durable = Durable { instances: BTreeMap::from([(Instance::default(), state)]), ..Durable::default() };
            (id.number(), Paxos::new(id, members.clone(), Options::default(), durable, Pcg64Mcg::seed_from_u64(0)))
        };
        Some(members.iter().map(node).collect())
    }
}

/// Has a node propose a value, and delivers the messages to the `reached` nodes until none is left.
fn propose(nodes: &mut BTreeMap<u32, Paxos>, proposer: u32, (value, retries): (&str, u32), reached: &[u32]) {
    let (Some(id), Some(node)) = (NodeId::new(proposer), nodes.get_mut(&proposer)) else { return };
    let mut out = Out::default();
    let proposal =
        Proposal { instance: Instance::default(), value: Value::new(value), impatient: retries, ballot_ticks: None };
    node.propose(RequestId(0), proposal, u64::MAX, &mut out);
    let mut effects: VecDeque<(NodeId, Effect)> = out.drain().map(|effect| (id, effect)).collect();
    while let Some((from, effect)) = effects.pop_front() {
        if let Effect::Send { to, message: Message::Paxos(message) } = effect
            && let Some(node) = nodes.get_mut(&to.number()).filter(|_| reached.contains(&to.number()))
        {
            node.on_message(from, message, &mut out);
            effects.extend(out.drain().map(|effect| (to, effect)));
        }
    }
}
