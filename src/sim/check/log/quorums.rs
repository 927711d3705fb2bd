//! Checks the steps of the log's safety proof, and not only its conclusion.
//!
//! A node that votes with incomplete state loses a chosen entry only if the next election uses one particular majority.
//! Random schedules seldom get that far. So these invariants check immediately whether *any* majority could violate
//! safety.

use synod_protocol::log::EpochStart;
use synod_protocol::quorum::Members;
use synod_protocol::types::{Ballot, NodeId};

use super::ledger::StoredLog;
use super::replicas::Replicas;
use super::rule;
use crate::check::{NodeIdentity, Verdict, ensure};

/// The state that a node must recover after a disk fault, because its peers may rely on it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LostState {
    /// The last chosen slot that the node's log held before the fault.
    slot: u64,
    /// The highest epoch that has had a leader and does not exceed the node's promise.
    epoch: Option<Ballot>,
}

impl Replicas {
    /// Records a node's state at a disk fault.
    pub(super) fn record_lost_state(&mut self, node: NodeId) {
        let Some((generation, stored_log)) = self.stored_logs.get(&node).filter(|_| self.is_voter(node)) else {
            return;
        };
        let Some(ledger) = self.ledgers.get(generation) else { return };
        let slot = ledger.chosen_in(|epoch| Some(epoch) <= stored_log.accepted).min(stored_log.length());
        let slot = ledger.hash_at(slot).filter(|hash| stored_log.has(slot, *hash)).map_or(0, |_| slot);
        let epoch = ledger.begun().rfind(|epoch| Some(*epoch) <= stored_log.promised);
        self.had.insert((node, *generation), LostState { slot, epoch });
    }

    /// Whether a majority, by the size of the initial membership, has lost promises for epochs that have had a leader.
    pub(crate) fn has_lost_majority(&self) -> bool {
        self.had.values().filter(|lost| lost.epoch.is_some()).count() >= self.members.majority()
    }

    /// Checks that a node has recovered its lost state before it votes.
    pub(super) fn check_state_recovered(&mut self, node: NodeId, generation: u64) -> Verdict {
        if !self.is_voter(node) {
            return Ok(());
        }
        let Some(LostState { slot, epoch }) = self.had.remove(&(node, generation)) else { return Ok(()) };
        let hash = self.ledger(generation).hash_at(slot).unwrap_or(0);
        let stored_log = self.stored_log_mut(node);
        ensure(stored_log.has(slot, hash) && stored_log.promised >= epoch, rule::VOTES_AGAIN, || {
            let (length, promised) = (stored_log.length(), stored_log.promised);
            format!(
                "{node} had entry {slot} and promise {epoch:?}, but votes with {length} entries and promise \
                     {promised:?}"
            )
        })
    }

    /// Checks that every majority of the voting nodes includes a node with all chosen entries, and a node that has
    /// promised at least the newest epoch that has had a leader.
    pub(super) fn check_majorities(&self, generation: u64) -> Verdict {
        let nodes: Vec<NodeId> = self.stored_logs.keys().copied().collect();
        // Skip the check during a membership change, because the majorities then depend on which log the next leader
        // adopts.
        let (Some(ledger), [members]) = (self.ledgers.get(&generation), &self.memberships(generation, &nodes)[..])
        else {
            return Ok(());
        };
        let (chosen, newest) = (ledger.chosen(), ledger.begun().next_back());
        let hash = ledger.hash_at(chosen).unwrap_or(0);
        let lacking = self.voters(generation, members, |stored_log| !stored_log.has(chosen, hash));
        ensure(lacking.len() < members.majority(), rule::MAJORITY_KEEPS, || {
            format!("{lacking:?} of {members:?} can vote, but none has entry {chosen}, which is chosen")
        })?;
        let below = self.voters(generation, members, |stored_log| stored_log.promised < newest);
        ensure(below.len() < members.majority(), rule::MAJORITY_PROMISES, || {
            format!("{below:?} of {members:?} can vote, but none has promised started epoch {newest:?}")
        })
    }

    /// The voting members whose stored log satisfies the predicate.
    fn voters(&self, generation: u64, members: &Members, is_meant: impl Fn(&StoredLog) -> bool) -> Vec<NodeId> {
        let is_so = |node: &NodeId| {
            self.stored_logs.get(node).is_some_and(|(its, stored_log)| *its == generation && is_meant(stored_log))
        };
        members.iter().filter(|node| self.is_voter(*node)).filter(is_so).collect()
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.may_vote(node) && !self.rolled_back.contains(&node)
    }

    /// Checks invariant P2c: a majority must have voted with logs no more up to date than the one that the leader
    /// adopted.
    pub(super) fn check_adopted(&self, who: NodeIdentity, epoch: Ballot, began: EpochStart) -> Verdict {
        let Some((members, votes)) = self.ledgers.get(&who.generation).and_then(|ledger| ledger.campaign(epoch)) else {
            return Ok(());
        };
        let adopted = (began.accepted, began.length);
        let backs = |node: &NodeId| votes.get(node).is_some_and(|rank| *rank <= adopted);
        ensure(members.iter().filter(backs).count() >= members.majority(), rule::ADOPTS_HIGHEST, || {
            format!("{epoch} starts with log {adopted:?}, but the votes of {members:?} reported {votes:?}")
        })
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::log::entries::{Command, Entry};
    use synod_protocol::log::state::{DurableState, Record};

    use super::*;
    use crate::disk::DiskFaultEffects;

    const WIPED: DiskFaultEffects = DiskFaultEffects { forgot: true, noticed: false };

    fn node(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    fn epoch() -> Ballot {
        Ballot { round: 2, node: node(1) }
    }

    fn first_entry() -> Record {
        Record::Sync { epoch: epoch(), after: 0, entries: vec![Entry::after(0, epoch(), Command::Noop)] }
    }

    /// Builds three replicas in which node 1 leads with the promise of node 2. The nodes in `holders` have stored the
    /// epoch's first entry.
    fn begun(holders: &[u32]) -> Replicas {
        let mut watch = Replicas::new(Members::new((1..=3).map(node)).unwrap());
        let mut save = |number, record| watch.on_record(node(number), 1, &record).unwrap();
        (1..=3).for_each(|number| save(number, Record::Prove));
        (1..=2).for_each(|number| save(number, Record::Promise { epoch: epoch() }));
        holders.iter().for_each(|&number| save(number, first_entry()));
        watch
    }

    fn violated_rule(verdict: Verdict) -> String {
        verdict.err().map(|broken| broken.rule).unwrap_or_default()
    }

    #[test]
    fn early_vote_of_wiped_node_is_detected_before_any_election() {
        let promise = || Record::Promise { epoch: epoch() };
        for (holders, regained, is_known_to_have_had, rule) in [
            (&[1][..], vec![], true, rule::VOTES_AGAIN),
            (&[1, 2], vec![promise()], true, rule::VOTES_AGAIN),
            (&[1], vec![], false, rule::MAJORITY_PROMISES),
            (&[1, 2], vec![promise()], false, rule::MAJORITY_KEEPS),
            (&[1], vec![promise()], true, ""),
            (&[1, 2], vec![promise(), first_entry()], true, ""),
        ] {
            let mut watch = begun(holders);
            watch.on_loss(node(2), 1, &DurableState::default(), WIPED);
            // Clearing `had` simulates a vote that was counted only after the node lost its state.
            watch.had.retain(|_, _| is_known_to_have_had);
            regained.iter().for_each(|record| watch.on_record(node(2), 1, record).unwrap());
            assert_eq!(violated_rule(watch.on_record(node(2), 1, &Record::Prove)), rule, "{holders:?}, {regained:?}");
        }
    }

    #[test]
    fn leader_ignoring_higher_voted_log_is_detected_before_data_loss() {
        let accepted = Some(Ballot { round: 1, node: node(2) });
        let mut watch = begun(&[1]);
        watch.ledger(1).on_vote(node(2), epoch(), (accepted, 5));
        let leader = NodeIdentity { node: node(1), starts: 1, generation: 1, incarnation: 0 };
        let adopts = |length| watch.check_adopted(leader, epoch(), EpochStart { accepted, length, start: length + 1 });
        assert_eq!([4, 5].map(adopts).map(violated_rule), [rule::ADOPTS_HIGHEST, ""]);
    }
}
