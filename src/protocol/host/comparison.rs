//! Divergence detection: once a second, each node sends [`Digests`] of its replicated state to the members. While
//! the cluster is stable and in agreement, it sends them to one member, in turn.
//!
//! Nodes are seldom at the same log index, so each keeps some recent digests, and the one that is ahead compares. It
//! returns its verdict, which both keep until the next one. If the digests of the learned values differ, they read each
//! other's values to find the instance.

use std::collections::BTreeSet;

use super::{Host, Out, State};
use crate::recovery::message::{Digests, Verdict};
use crate::recovery::{Message as Recovery, set_contains};
use crate::service::command::VERSION;
use crate::strong::Replica;
use crate::types::NodeId;

/// How often a node sends its digests, in ticks.
const COMPARE_TICKS: u64 = 100;

/// The peers whose state differs from this node's.
#[derive(Debug, Clone, Default)]
pub(super) struct Disagreements {
    pub(super) log: BTreeSet<NodeId>,
    pub(super) instances: BTreeSet<NodeId>,
}

impl Host {
    /// The log, unless it is being recovered or repaired.
    fn comparable_log(&self) -> Option<&Replica> {
        self.strong.as_ref().filter(|_| self.state() == State::Voting)
    }

    pub(super) fn tick_comparison(&mut self, out: &mut Out) {
        let is_due = self.clock.now_ticks % COMPARE_TICKS == 1 && !self.paxos.is_recovering();
        let Some(digests) = is_due.then(|| self.digests()).flatten() else { return };
        let mut peers: Vec<NodeId> = self.current_members().others(self.id).collect();
        let agrees = |peer| !self.disagreements.log.contains(peer) && !self.disagreements.instances.contains(peer);
        if peers.len() > 1 && peers.iter().all(agrees) && self.strong.iter().all(|strong| strong.bully().is_quiet()) {
            peers = vec![peers[(self.clock.now_ticks / COMPARE_TICKS % peers.len() as u64) as usize]];
        }
        for member in peers {
            out.send(member, Recovery::Compare { digests: Box::new(digests.clone()) });
        }
    }

    pub(super) fn digests(&self) -> Option<Digests> {
        let strong = self.comparable_log()?;
        let (position, (names, values)) = (strong.services().applied(), self.paxos.digests());
        Some(Digests {
            version: VERSION,
            epoch: position.epoch,
            applied: strong.applied(),
            chain: strong.log().durable().entries.hash_at(strong.applied()).map(u64::cast_signed),
            states: strong.state_hashes().take(2).map(|(slot, hash)| (slot, hash.cast_signed())).collect(),
            restarts: self.identity().restarts,
            names,
            values: values.cast_signed(),
            addition: None,
        })
    }

    pub(super) fn on_compare(&mut self, from: NodeId, theirs: &Digests, out: &mut Out) {
        let has_state = theirs.addition.map(|addition| self.prepare_to_join(addition));
        let verdict = Verdict { log: self.has_same_log(theirs), instances: self.has_same_values(theirs), has_state };
        out.send(from, Recovery::Compared { verdict });
        self.on_verdict(from, verdict);
    }

    /// Whether a peer's digests match this node's log and state. `None` if this node has no digest for the same log
    /// index.
    fn has_same_log(&self, theirs: &Digests) -> Option<bool> {
        let strong = self.comparable_log()?;
        let chains = strong.log().durable().entries.hash_at(theirs.applied).zip(theirs.chain);
        // Epochs never decrease along a log. So a peer with a higher epoch at an earlier slot has a forked log, even if
        // the entries are compacted.
        let is_forked = theirs.epoch > strong.services().applied().epoch
            || chains.is_some_and(|(own, other)| own.cast_signed() != other);
        if theirs.applied <= strong.applied() && is_forked {
            return Some(false);
        }
        // Compares state hashes only with a peer of the same version, because another version may hash the same state
        // differently.
        theirs.states.iter().take(2).filter(|_| theirs.version == VERSION).find_map(|(slot, hash)| {
            strong.state_hashes().find(|(own, _)| own == slot).map(|(_, own)| own.cast_signed() == *hash)
        })
    }

    fn has_same_values(&self, theirs: &Digests) -> Option<bool> {
        if theirs.restarts != self.identity().restarts {
            // Different restart counts are temporary in a lab, whose nodes follow each other's restarts. In production
            // they are permanent, and count as divergence.
            return (!self.options.lab && !self.paxos.is_recovering()).then_some(false);
        }
        self.paxos.digest_of_values(theirs.names).map(|own| own.cast_signed() == theirs.values)
    }

    pub(super) fn on_verdict(&mut self, peer: NodeId, verdict: Verdict) {
        let Disagreements { log, instances } = &mut self.disagreements;
        for (peers, agrees) in [(log, verdict.log), (instances, verdict.instances)] {
            agrees.into_iter().for_each(|agrees| set_contains(peers, peer, !agrees));
        }
        verdict.instances.into_iter().for_each(|agrees| self.paxos.set_suspect(peer, !agrees));
    }
}
