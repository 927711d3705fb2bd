//! Membership changes, and recovery from state loss ([`crate::recovery`]).

use super::fast_ballot::is_fast;
use crate::paxos::proposer::{Phase, Proposer};
use crate::paxos::{InstanceState, Paxos};
use crate::quorum::Configuration;
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Out, Record};

impl Paxos {
    /// Sets the acceptors and their view number, which is 0 for the initial members. The running ballots restart,
    /// because a ballot must count its responses in the acceptor set with which it began.
    pub(crate) fn set_acceptors(&mut self, acceptors: Configuration, view: u64, out: &mut Out) {
        (self.members, self.acceptors) = (acceptors.nodes(), acceptors);
        self.ext.fast.enter_view(view);
        self.ext.batches.discard();
        self.restart_reads();
        let running = self.started_instances();
        self.batched(out, |paxos, out| running.iter().for_each(|instance| paxos.start_ballot(instance, out)));
    }

    /// Whether this node may have lost promises or acceptances.
    pub(crate) const fn is_recovering(&self) -> bool {
        self.ext.recovering
    }

    /// Sets whether this node may have lost promises and acceptances.
    pub(crate) fn set_recovering(&mut self, recovering: bool) {
        if recovering && !self.ext.recovering {
            // Abandons the running ballots, because this node may have used the same ballots for other values before it
            // lost its state.
            self.started_instances().iter().for_each(|instance| self.back_off(instance));
            self.ext.batches.discard();
        }
        self.ext.recovering = recovering;
    }

    /// Discards a node's earlier votes, because it has lost its state.
    pub(crate) fn renewed(&mut self, node: NodeId) {
        self.proposers.values_mut().for_each(|proposer| proposer.discard_vote(node));
        self.ext.open.discard_votes(node);
    }

    /// Merges a peer's state of an instance into local state that may be incomplete.
    pub(crate) fn inherit(&mut self, instance: &Instance, peer: &InstanceState, out: &mut Out) {
        if self.is_retired(instance) {
            return;
        }
        if self.options.archive && (peer.decided.is_some() || self.learned(instance).is_some()) {
            peer.decided.iter().for_each(|(ballot, value)| self.decide(instance, *ballot, value, out));
            return;
        }
        let accepted = peer.accepted.clone().filter(|(ballot, _)| self.may_inherit(*ballot));
        let acceptor = self.instances.entry(instance.clone()).or_default();
        if let Some(ballot) = peer.promised
            && acceptor.lacks_promise(ballot)
        {
            acceptor.promised = Some(ballot);
            out.save(Record::Promise { instance: instance.clone(), ballot });
        }
        if let Some((ballot, value)) = accepted
            && (Some(ballot) > acceptor.accepted_ballot() || (self.ext.recovering && acceptor.holds_own_offer()))
        {
            acceptor.inherit(ballot, value.clone());
            if acceptor.decided.is_none() {
                self.mark_open(instance);
            }
            out.save(Record::Inherit { instance: instance.clone(), ballot, value });
        }
        if let Some((ballot, value)) = &peer.decided {
            self.decide(instance, *ballot, value, out);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// Only an acceptor may copy a peer's acceptance of a fast ballot. While that ballot may still choose a value, only
    /// its quorum may. [`super::fast_ballot`] explains why.
    fn may_inherit(&self, ballot: Ballot) -> bool {
        mutant!(NonMemberInheritsOffer => return true);
        let quorum = self.fast_quorum(ballot);
        mutant!(InheritsOutsideFixedQuorum => let quorum = None);
        !is_fast(ballot) || quorum.as_ref().unwrap_or(&self.members).contains(self.id)
    }
}

impl Proposer {
    /// Discards the vote of a node that has lost its state. A running Offer is abandoned, because that node may now
    /// accept a second value in the same fast ballot.
    fn discard_vote(&mut self, node: NodeId) {
        mutant!(OfferSurvivesWipe => if let Phase::Offering { accepted, .. } = &mut self.phase {
            return accepted.remove(node);
        });
        match &mut self.phase {
            Phase::Queued | Phase::BackingOff => {}
            Phase::Preparing { promised, .. } => promised.remove(node),
            Phase::Accepting { accepted, .. } => accepted.remove(node),
            Phase::Offering { .. } => (self.phase, self.timer.until_ticks) = (Phase::BackingOff, 0),
        }
    }
}

impl InstanceState {
    /// Whether a peer's promise is higher than this one, so that recovery must copy it.
    fn lacks_promise(&self, ballot: Ballot) -> bool {
        mutant!(PromiseUninherited => return false);
        Some(ballot) > self.promised
    }

    /// Whether the acceptor accepted an Offer itself. After a rollback, that Offer may have displaced a chosen value.
    fn holds_own_offer(&self) -> bool {
        mutant!(OfferSurvivesRollback => return false);
        self.accepted_ballot().is_some_and(is_fast) && !self.is_inherited
    }

    /// Copies a peer's acceptance. Promises report it, but it does not count as this acceptor's vote.
    fn inherit(&mut self, ballot: Ballot, value: Value) {
        self.promised = self.promised.max(Some(ballot));
        self.accepted = Some((ballot, value));
        self.is_inherited = true;
        mutant!(InheritedVotes => self.is_inherited = false);
    }
}
