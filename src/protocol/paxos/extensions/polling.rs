//! Polling for missed decisions, and the resolution of open instances: see [`super::catch_up`].

use std::collections::{BTreeMap, BTreeSet};

use super::catch_up::PAGE_BYTES;
use super::fast_ballot::is_fast;
use super::timing::{BYTES_PER_TICK, extension_ticks};
use crate::Out;
use crate::durable::Durable;
use crate::paxos::clients::Waiter;
use crate::paxos::message::{Answer, Ask, Known};
use crate::paxos::proposer::Proposer;
use crate::paxos::{Message, Paxos};
use crate::quorum::Members;
use crate::types::{Ballot, Instance, NodeId, Value};

/// The maximum number of open instances that a node resolves concurrently, and their approximate maximum size.
const MAX_RESOLVING: usize = 1024;
const MAX_RESOLVING_BYTES: usize = 1 << 20;
/// The interval between scans for stalled instances, in ticks. Acceptors start resolving an instance in ID order,
/// `RESOLVE_STAGGER_TICKS` apart.
const RESOLVE_CHECK_TICKS: u64 = 10;
const RESOLVE_STAGGER_TICKS: u64 = 20;
/// The deadline of a proposer that resolves an open instance, in ticks. It is long, so that the ballot timeout has time
/// to grow.
const RESOLVE_DEADLINE_TICKS: u64 = 6000;
/// The maximum number of open instances in one Learn.
const MAX_POLLED_INSTANCES: usize = 256;
/// How long after an acceptance a poll first requests the instance's decision, in ticks. Most instances are decided
/// sooner, and need no poll.
const OPEN_TICKS: u64 = 20;

/// The instances in which this node has accepted a value but learned none.
#[derive(Debug, Clone, Default)]
pub(super) struct OpenInstances {
    /// The tick of each one's last Prepare or acceptance.
    active_at: BTreeMap<Instance, u64>,
    /// The accepted ballot that each node has reported.
    accepted_by: BTreeMap<Instance, BTreeMap<NodeId, Ballot>>,
    /// For how many ticks this node's ballots in an instance have waited for slow transfers.
    transfer_ticks: BTreeMap<Instance, u64>,
}

impl OpenInstances {
    pub(super) fn new(durable: &Durable) -> Self {
        let open = durable.instances.iter().filter(|(_, state)| state.accepted.is_some() && state.decided.is_none());
        Self { active_at: open.map(|(instance, _)| (instance.clone(), 0)).collect(), ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.active_at.len()
    }

    pub(super) fn contains(&self, instance: &Instance) -> bool {
        self.active_at.contains_key(instance)
    }

    /// Counts a tick for which a ballot has waited for a slow transfer, if its instance is open.
    pub(super) fn count_transfer(&mut self, instance: &Instance) {
        if self.contains(instance) {
            *self.transfer_ticks.entry(instance.clone()).or_default() += 1;
        }
    }

    /// How much longer this node lets another proposer work on an instance. An acceptor cannot see that a value is on its
    /// way to it, so it assumes that the other proposer's transfers take as long as all of its own have taken.
    pub(super) fn transfer_ticks(&self, instance: &Instance) -> u64 {
        self.transfer_ticks.get(instance).map_or(0, |ticks| 2 * ticks)
    }

    pub(super) fn discard_votes(&mut self, node: NodeId) {
        self.accepted_by.values_mut().for_each(|by| _ = by.remove(&node));
    }
}

impl Paxos {
    /// Marks an undecided instance as open after this node has accepted a value. If no Commit follows, the node must
    /// find out itself whether the value is chosen.
    pub(in crate::paxos) fn mark_open(&mut self, instance: &Instance) {
        self.ext.open.active_at.insert(instance.clone(), self.now_ticks);
    }

    pub(super) fn tick_polling(&mut self, out: &mut Out) {
        if self.now_ticks.is_multiple_of(RESOLVE_CHECK_TICKS) {
            self.resolve_stalled(out);
        }
        if self.now_ticks < self.ext.catch_up.poll_at_ticks {
            return;
        }
        self.ext.catch_up.poll_at_ticks = self.now_ticks + self.options.learn_ticks.max(1);
        let peers: BTreeSet<NodeId> = self.members.others(self.id).collect();
        let Some(last) = self.ext.catch_up.last_polled else {
            self.ext.catch_up.last_polled = peers.first().copied();
            return peers.iter().for_each(|&peer| self.poll(peer, out));
        };
        // Polls the peers in ascending ID order, and wraps around after the last one.
        let next = peers.range(last..).find(|&&peer| peer > last).or_else(|| peers.first()).copied();
        self.ext.catch_up.last_polled = next;
        if let Some(peer) = next {
            self.poll(peer, out);
        }
    }

    /// The open instances that a poll names.
    fn polled_instances(&self) -> Vec<Instance> {
        let is_due = |since: u64| self.now_ticks.saturating_sub(since) >= OPEN_TICKS || self.now_ticks == 1;
        let due =
            self.ext.open.active_at.iter().filter(|(_, since)| is_due(**since)).map(|(instance, _)| instance.clone());
        if self.options.archive { Vec::new() } else { due.take(MAX_POLLED_INSTANCES).collect() }
    }

    fn poll(&self, peer: NodeId, out: &mut Out) {
        let open = self.polled_instances();
        out.send(peer, Message::Learn(Ask { open, ..self.page_request(peer) }));
    }

    pub(super) fn on_learn(&mut self, from: NodeId, ask: &Ask, out: &mut Out) {
        self.set_batching(from, ask.batches);
        let mut answer = self.polled_page(ask);
        let mut bytes: usize = answer.decided.iter().map(|known| known.value.as_str().len()).sum();
        for instance in ask.open.iter().take(MAX_POLLED_INSTANCES) {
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

    pub(super) fn on_learned(&mut self, from: NodeId, answer: &Answer, out: &mut Out) {
        if !self.may_learn_from(from) {
            return out.ignore(from, "Learned from a non-member");
        }
        self.set_batching(from, answer.batches);
        let before = self.decided_count();
        let has_advanced = self.take_page(from, answer, out);
        for Known { instance, ballot, value } in &answer.accepted {
            self.count_acceptance(from, instance, *ballot, value, out);
        }
        let learned_some = self.decided_count() > before;
        // Polls again at once if a further page follows, or if this page brought new values and some instance has been
        // open for a while. Under load some instance is always open, and each further request would find a few new
        // values.
        let may_learn_more = learned_some && !self.polled_instances().is_empty();
        if (answer.more && has_advanced) || may_learn_more {
            self.poll(from, out);
        }
    }

    /// Counts an acceptance that a peer has reported, and learns the value if it completes a majority.
    fn count_acceptance(&mut self, from: NodeId, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        // Acceptances from before and after a handoff must not be counted together. So after any handoff, the node
        // finds the value by running a ballot instead.
        if !self.ext.open.contains(instance) || self.ext.fast.is_after_handoff() {
            return;
        }
        let mine = self.own_vote(instance).map(|(ballot, _)| *ballot);
        let by = self.ext.open.accepted_by.entry(instance.clone()).or_default();
        by.insert(from, ballot);
        if let Some(mine) = mine {
            by.insert(self.id, mine);
        }
        if is_chosen(by, ballot, &self.members) {
            self.decide(instance, ballot, value, out);
        }
    }

    /// Starts ballots in the open instances whose proposer seems to have failed.
    fn resolve_stalled(&mut self, out: &mut Out) {
        let Some(timeout) = self.options.finish_ticks.filter(|_| !self.ext.recovering) else { return };
        let Some(rank) = self.members.iter().position(|member| member == self.id) else { return };
        let accepted = |instance| self.instances.get(instance).and_then(|state| state.accepted.as_ref());
        // Extends the timeout by the transfer time of large values, because a Commit may be queued behind them.
        let sizes = self.ext.open.active_at.keys().filter_map(accepted).map(|(_, value)| value.as_str().len());
        let large_bytes = sizes.filter(|bytes| *bytes > BYTES_PER_TICK).sum();
        let delay = self.ext.latency.slowest + 2 * self.ext.latency.majority + extension_ticks(0, large_bytes, 1);
        let timeout = timeout + delay + rank as u64 * RESOLVE_STAGGER_TICKS;
        let own = || self.proposers.values().filter(|proposer| proposer.clients.requests().next().is_none());
        let (mut stalled, running, mut bytes) = (Vec::new(), own().count(), own().map(Proposer::bytes).sum::<usize>());
        for (instance, since) in
            self.ext.open.active_at.iter().filter(|(instance, _)| !self.proposers.contains_key(*instance))
        {
            if running + stalled.len() >= MAX_RESOLVING || bytes >= MAX_RESOLVING_BYTES {
                break;
            }
            let Some((_, value)) = accepted(instance) else { continue };
            if self.now_ticks - since >= timeout + self.ext.open.transfer_ticks(instance) {
                bytes += value.as_str().len();
                stalled.push((instance.clone(), value.clone()));
            }
        }
        for (instance, value) in stalled {
            self.resolve(&instance, value, self.now_ticks + RESOLVE_DEADLINE_TICKS, out);
        }
    }

    /// Runs ballots without a client, to determine whether an accepted value is chosen.
    pub(super) fn resolve(&mut self, instance: &Instance, value: Value, deadline_ticks: u64, out: &mut Out) {
        if self.proposers.contains_key(instance) || self.is_retired(instance) {
            return;
        }
        let waiter = Waiter { request: None, value, deadline_ticks, impatient: 0 };
        self.proposers.insert(instance.clone(), Proposer::new(waiter, self.options.ballot_ticks));
        self.start_ballot(instance, out);
    }

    /// Delays the resolution of an instance, because another proposer is active in it.
    pub(super) fn postpone_resolution(&mut self, instance: &Instance) {
        self.ext.open.active_at.get_mut(instance).into_iter().for_each(|since| *since = self.now_ticks);
    }

    /// Stops tracking an instance as open.
    pub(super) fn close(&mut self, instance: &Instance) {
        self.ext.open.active_at.remove(instance);
        self.ext.open.accepted_by.remove(instance);
        self.ext.open.transfer_ticks.remove(instance);
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A value is chosen once a majority has accepted it in the same ballot. The acceptances need not exist at the same
/// time.
fn is_chosen(accepted_by: &BTreeMap<NodeId, Ballot>, ballot: Ballot, members: &Members) -> bool {
    let votes = accepted_by.values().filter(|&&accepted| accepted == ballot).count();
    mutant!(LearnerAddsUpBallots => let votes = accepted_by.len());
    mutant!(LearnerMinusOne => let votes = votes + 1);
    votes >= members.majority()
}

impl Paxos {
    /// This node's acceptance, if it counts towards a majority. An acceptance that recovery copied from a peer does not
    /// count, nor does one in the fast ballot. A lab node checks for the fast ballot too, because its data directory
    /// may come from a production node.
    fn own_vote(&self, instance: &Instance) -> Option<&(Ballot, Value)> {
        let own = self.cached_state(instance).filter(|state| !state.is_inherited && !self.ext.recovering)?;
        mutant!(LearnerCountsOffers => return own.accepted.as_ref());
        own.accepted.as_ref().filter(|(ballot, _)| !is_fast(*ballot))
    }

    /// A node learns decisions only from members.
    fn may_learn_from(&self, node: NodeId) -> bool {
        mutant!(LearnsFromStrangers => return true);
        self.members.contains(node)
    }
}
