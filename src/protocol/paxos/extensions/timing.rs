//! Timeouts follow the fastest majority, and grow with the size of the values in flight.
//!
//! - A phase times out after 400 ms plus three round trips to a majority. The timeout grows by 1.3 s per MiB in flight,
//!   and with each expiry, by at most 6 s. Values above 8 KiB are queued, with about 1 MiB in flight. While a phase waits
//!   for an acceptor to which a slow transfer is making progress, its timeout stands still.
//! - An Offer ends if an acceptor of its quorum takes more than twice as long as the fastest majority, plus 50 to 70 ms.
//!   Later proposals use classic ballots until that acceptor responds again, and for as long as its round trip is more
//!   than twice the majority's, plus 20 ms.

use std::collections::VecDeque;

use rand::RngExt;

use crate::Out;
use crate::paxos::Paxos;
use crate::paxos::proposer::{Phase, Proposer};
use crate::quorum::Members;
use crate::types::{Instance, NodeId};

/// The bandwidth that a first attempt assumes: 6.5 Mbit/s.
pub(super) const BYTES_PER_TICK: usize = 8 << 10;
/// The maximum bytes in flight. Further large values are queued, so that no ballot times out in a send queue.
const WINDOW_BYTES: usize = 1 << 20;
/// The most ticks by which large values and repeated attempts extend a timeout. Waiting longer is useless, because the
/// transport abandons a call after five seconds without progress.
const MAX_EXTENSION_TICKS: u64 = 600;
/// Latencies that differ by this much count as equal.
const JITTER_TICKS: u64 = 2;

/// Measured round-trip times, including the acceptor's sync, in ticks.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Latency {
    /// The round trip to the slowest acceptor that responds.
    pub(super) slowest: u64,
    /// The round trip to the slowest acceptor of the fastest majority.
    pub(super) majority: u64,
    /// The round trip to the slowest acceptor of the fast quorum.
    fast_quorum: u64,
}

impl Latency {
    /// The duration of a classic ballot: two round trips to a majority.
    pub(super) const fn classic_ballot(self) -> u64 {
        2 * self.majority + JITTER_TICKS
    }

    pub(super) const fn favours_fast_ballot(self) -> bool {
        self.fast_quorum <= self.classic_ballot()
    }
}

/// The proposers of large values that have not started yet, in arrival order.
#[derive(Debug, Clone, Default)]
pub(super) struct Queue(VecDeque<Instance>);

/// The timer of a proposer's phase.
#[derive(Debug, Clone, Default)]
pub(in crate::paxos) struct Timer {
    /// The tick at which the phase began, and the tick at which it times out unless large values or repeated attempts
    /// extend it.
    pub(super) since_ticks: u64,
    pub(super) until_ticks: u64,
    /// The number of phases that have timed out; each one lengthens the next timeout. On a lab node this stays 0, so
    /// that the timeout set by the user applies unchanged.
    expiries: u64,
}

/// The extension of a timeout that has already expired `expiries` times, with `bytes` in flight.
pub(super) fn extension_ticks(timeout_ticks: u64, bytes: usize, expiries: u64) -> u64 {
    let transfer = (bytes / BYTES_PER_TICK) as u64;
    timeout_ticks.saturating_add(transfer).saturating_mul(expiries).saturating_add(transfer).min(MAX_EXTENSION_TICKS)
}

impl Paxos {
    /// Responds to clients whose deadline has passed, ends ballots that have timed out, and retries after a backoff.
    pub(super) fn tick_proposers(&mut self, out: &mut Out) {
        // Timeouts depend on the total size of all values in flight, because all proposers share the same network
        // links.
        let (now, bytes) = (self.now_ticks, self.started().map(|(_, proposer)| proposer.bytes()).sum());
        let is_due = |it: &Proposer| it.end_ticks(bytes, &self.members) <= now || it.clients.has_overdue(now);
        let due = self.proposers.iter().filter(|(_, proposer)| is_due(proposer));
        for instance in due.map(|(instance, _)| instance.clone()).collect::<Vec<_>>() {
            let Some(proposer) = self.proposers.get_mut(&instance) else { continue };
            // This node's acceptor may hold a client's value from an earlier call. That value may still be chosen, so
            // it counts as sent.
            if let Some((ballot, value)) = self.instances.get(&instance).and_then(|state| state.accepted.as_ref())
                && !proposer.clients.sent.contains_key(value)
            {
                proposer.clients.record_sent(*ballot, value);
            }
            proposer.respond_overdue(now, &self.members, out);
            if proposer.clients.waiters.is_empty() {
                self.proposers.remove(&instance);
            } else if proposer.end_ticks(bytes, &self.members) <= now {
                match &proposer.phase {
                    Phase::Queued | Phase::BackingOff => self.start_ballot(&instance, out),
                    Phase::Offering { accepted, quorum, .. } => {
                        self.ext.fast.mark_silent(accepted.missing(quorum));
                        self.start_ballot(&instance, out);
                    }
                    Phase::Preparing { .. } | Phase::Accepting { .. } => {
                        proposer.timer.expiries += u64::from(self.options.resolves_instances());
                        proposer.clients.silent = proposer.unresponsive(&self.members);
                        proposer.clients.rejected_by = None;
                        self.back_off(&instance);
                    }
                }
            }
        }
    }

    /// Postpones by one tick the timeout of each phase that waits for one of these peers: see
    /// [`Host::on_transfers`](crate::host::Host::on_transfers). The Offer of a small value is not postponed, because a
    /// classic ballot may find a majority without these peers.
    pub(crate) fn postpone_timeouts(&mut self, peers: &[NodeId]) {
        for (instance, proposer) in &mut self.proposers {
            let may_wait = match proposer.phase {
                Phase::Preparing { .. } | Phase::Accepting { .. } => true,
                Phase::Offering { .. } => proposer.bytes() > BYTES_PER_TICK,
                Phase::Queued | Phase::BackingOff => false,
            };
            if may_wait && proposer.unresponsive(&self.members).iter().any(|node| peers.contains(node)) {
                proposer.timer.until_ticks = proposer.timer.until_ticks.saturating_add(1);
                for waiter in proposer.clients.waiters.iter_mut().filter(|waiter| waiter.request.is_none()) {
                    waiter.deadline_ticks = waiter.deadline_ticks.saturating_add(1);
                }
                self.ext.open.count_transfer(instance);
            }
        }
    }

    /// Backs off for a random time, whose upper bound doubles with every attempt, and grows with the time of the slow
    /// transfers in this instance. If two proposers duel, one of them therefore eventually has enough time to finish.
    pub(in crate::paxos) fn back_off(&mut self, instance: &Instance) {
        let Some(proposer) = self.proposers.get_mut(instance) else { return };
        let bound = 1_u64.checked_shl(proposer.attempts).unwrap_or(u64::MAX).min(self.options.max_pause_ticks);
        let bound = bound.saturating_add(self.ext.latency.majority * u64::from(proposer.attempts.min(8)));
        let bound = bound.saturating_add(self.ext.open.transfer_ticks(instance));
        proposer.timer.until_ticks = self.now_ticks + self.rng.random_range(1..=bound.max(1));
        proposer.phase = Phase::BackingOff;
    }

    /// Starts a new proposer with the fast or a classic ballot, or queues it if its value is large.
    pub(in crate::paxos) fn start_proposer(&mut self, instance: Instance, proposer: Proposer, out: &mut Out) {
        let is_large = proposer.bytes() > BYTES_PER_TICK && self.options.resolves_instances();
        self.proposers.insert(instance.clone(), proposer);
        if is_large {
            self.ext.queued.0.push_back(instance);
        } else {
            self.batched(out, |paxos, out| paxos.start_first_ballot(&instance, out));
        }
    }

    /// Starts the queued proposers of large values while the window allows.
    pub(super) fn start_queued(&mut self, out: &mut Out) {
        while let Some(instance) = self.ext.queued.0.front().cloned() {
            if self.proposers.get(&instance).is_some_and(|proposer| matches!(proposer.phase, Phase::Queued)) {
                let sizes = self.started().map(|(_, proposer)| proposer.bytes());
                if sizes.filter(|bytes| *bytes > BYTES_PER_TICK).sum::<usize>() >= WINDOW_BYTES {
                    return;
                }
                self.start_first_ballot(&instance, out);
            }
            self.ext.queued.0.pop_front();
        }
    }

    fn started(&self) -> impl Iterator<Item = (&Instance, &Proposer)> {
        self.proposers.iter().filter(|(_, proposer)| !matches!(proposer.phase, Phase::Queued))
    }

    pub(super) fn started_instances(&self) -> Vec<Instance> {
        self.started().map(|(instance, _)| instance.clone()).collect()
    }

    /// Sets one latency for all peers.
    pub(crate) const fn set_latency(&mut self, ticks: u64) {
        self.ext.latency = Latency { slowest: ticks, majority: ticks, fast_quorum: ticks };
    }

    /// Sets the latency of each peer that responds.
    pub(crate) fn set_latencies(&mut self, of: impl Fn(NodeId) -> Option<u64>) {
        let Some(slowest) = self.members.others(self.id).filter_map(&of).max() else { return };
        let majorities = self.acceptors.sets().map(|members| {
            let responsive = members.iter().filter(|node| self.ext.fast.is_responsive(*node));
            let mut all: Vec<u64> =
                responsive.filter_map(|node| if node == self.id { Some(0) } else { of(node) }).collect();
            all.sort_unstable();
            all.get(members.majority() - 1).copied().unwrap_or(slowest)
        });
        let fast_quorum = self.offered_ballot().and_then(|(_, quorum)| quorum.others(self.id).filter_map(&of).max());
        let (majority, fast_quorum) = (majorities.max().unwrap_or(slowest), fast_quorum.unwrap_or(slowest));
        self.ext.latency = Latency { slowest, majority, fast_quorum };
    }
}

impl Proposer {
    /// Enters a phase, and starts its timeout.
    pub(in crate::paxos) fn enter(&mut self, phase: Phase, now_ticks: u64, latency_ticks: u64) {
        self.phase = phase;
        self.timer.since_ticks = now_ticks;
        self.timer.until_ticks = now_ticks.saturating_add(self.ballot_ticks.saturating_add(3 * latency_ticks));
    }

    /// Resets the timeout if no client is waiting. Otherwise the next client would start with a timeout that has grown
    /// during an outage.
    pub(in crate::paxos) fn reset_timeouts(&mut self) {
        if self.clients.requests().next().is_none() {
            self.timer.expiries = 0;
        }
    }

    /// The size of the value in flight.
    pub(super) fn bytes(&self) -> usize {
        let value = if let Phase::Accepting { value, .. } = &self.phase { Some(value) } else { self.clients.value() };
        value.map_or(0, |value| value.as_str().len())
    }

    /// The tick at which the phase times out, with `bytes` in flight.
    fn end_ticks(&self, bytes: usize, members: &Members) -> u64 {
        match &self.phase {
            Phase::Queued => u64::MAX,
            Phase::BackingOff => self.timer.until_ticks,
            Phase::Offering { accepted, .. } if accepted.is_majority(members) => self.timer.until_ticks,
            _ => self.timer.until_ticks.saturating_add(extension_ticks(self.ballot_ticks, bytes, self.timer.expiries)),
        }
    }
}
