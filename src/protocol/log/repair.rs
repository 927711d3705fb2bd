//! Log repair, after entries are corrupted or a node loses its record of what it accepted.
//!
//! The store distinguishes two cases (Alagappan et al., FAST 2018):
//!
//! - *Gaps*: some entries are corrupt, but the chain's hash after them is known. Replacements from any node can be
//!   verified: they must lead from the hash before the gap to the hash after it. Nodes therefore fill each other's gaps
//!   without a leader, and request only the missing entries. Entries that no node still has were either never chosen or
//!   are covered by a snapshot; in that case the leader's log, or a peer's entire log, replaces the local one. If neither
//!   comes, the node queries its peers for further sources, and treats the gap as a state loss once enough have
//!   responded to readmit it.
//! - *State loss*: the node does not know what it promised and accepted. After querying its peers (see
//!   [`crate::recovery`]), it promises the highest epoch that they promised. It then adopts either their highest-ranked
//!   log, or the log of a leader whose epoch is not below that promise, with at least as many entries as the peers had
//!   accepted in that epoch. Both contain every entry that this node may have accepted as part of a quorum, because the
//!   responding nodes intersect every such quorum.

use std::collections::BTreeSet;
use std::sync::Arc;

use log::{error, info, warn};

use super::entries::{Command, Entry, first_page};
use super::fetch::{Fetching, Purpose};
use super::state::{DurableState, Record};
use super::{Log, LogSummary, Role};
use crate::Out;
use crate::recovery::message;
use crate::types::{Ballot, NodeId};

/// How long the repair waits before it tries again after no peer had the missing entries, in ticks.
const RETRY_TICKS: u64 = 300;

/// The volatile state of a repair.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Repair {
    /// Whether this node may have lost promises and acceptances.
    pub(super) recovering: bool,
    /// The log to restore, with the slot and hash of its end, and the nodes that have it.
    goal: Option<RestoreGoal>,
    /// The nodes that do not have the missing entries.
    lacking: BTreeSet<NodeId>,
    /// The nodes whose response timed out.
    silent: BTreeSet<NodeId>,
    last_source: Option<NodeId>,
    /// The tick at which the repair ran out of sources to try.
    exhausted_ticks: Option<u64>,
    /// The number of ticks for which the repair has had no node to fetch from.
    stuck_ticks: u64,
    /// The last slot of the gap that was last reported as unrepairable. It prevents logging the same gap twice.
    logged_unrepairable: Option<u64>,
    /// The epoch whose leader lacks entries that are committed on this node.
    conflicting_epoch: Option<Ballot>,
    /// The ticks for which the recovery has waited for slow transfers since it last reported that to the leader.
    pub(super) transfer_ticks: u64,
}

#[derive(Debug, Clone, Hash)]
struct RestoreGoal {
    accepted: Ballot,
    length: u64,
    hash: u64,
    holders: BTreeSet<NodeId>,
    /// Whether to fetch from the commit index on, because the uncommitted local entries differ from the log to restore.
    from_committed: bool,
}

impl Log {
    /// Whether this node may vote.
    #[must_use]
    pub fn votes(&self) -> bool {
        self.durable.votes() && !self.repair.recovering
    }

    /// Sets whether the node may have lost promises and acceptances.
    pub(crate) const fn set_recovering(&mut self, recovering: bool) {
        self.repair.recovering = recovering;
    }

    /// Marks the empty durable state as complete, at bootstrap.
    pub(crate) fn founded(&mut self) {
        self.durable.proven = true;
        self.repair.recovering = false;
    }

    /// Stops voting and leading, because the running node has detected a state loss.
    pub(crate) fn begin_recovery(&mut self) {
        self.suspend_fetch();
        self.step_down(None);
        self.durable.proven = false;
        self.repair = Repair { recovering: true, ..Repair::default() };
    }

    /// Discards the earlier messages of a node that has lost its durable state.
    pub(crate) fn renewed(&mut self, node: NodeId) {
        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => campaign.discard_promise(node),
            Role::Leader(leading) => leading.discard_votes(node),
        }
        self.repair.goal.iter_mut().for_each(|goal| goal.holders.retain(|holder| *holder != node));
        self.cancel_fetch_from(node);
    }

    /// Whether all nodes that held the log to restore have lost state since, or have sent nothing for a while.
    pub(crate) fn has_lost_sources(&self) -> bool {
        let is_lost = |goal: &RestoreGoal| goal.holders.is_empty() || self.repair.stuck_ticks >= self.retry_ticks();
        !self.durable.proven && self.repair.goal.as_ref().is_some_and(is_lost)
    }

    /// Whether the log has gaps, but no other state is lost.
    fn has_only_gaps(&self) -> bool {
        self.durable.proven && !self.durable.gaps.is_empty()
    }

    fn retry_ticks(&self) -> u64 {
        RETRY_TICKS.max(self.options.resend_ticks.saturating_mul(4))
    }

    /// Called while a chunk is in transit, so that the next tick does not count as time in which the repair is stuck.
    pub(super) const fn postpone_repair(&mut self) {
        self.repair.stuck_ticks = self.repair.stuck_ticks.saturating_sub(1);
    }

    /// Repeats this node's Promise from time to time while its recovery waits for a slow transfer. A leader that is adding
    /// this node would otherwise hear nothing from it, and give up.
    pub(super) fn report_slow_recovery(&mut self, leader: NodeId, epoch: Ballot, out: &mut Out) {
        if self.repair.transfer_ticks >= self.options.resend_ticks / 2 {
            self.repair.transfer_ticks = 0;
            out.send(leader, self.promise_message(epoch));
        }
    }

    /// Describes this log to a recovering peer; `None` if this log is incomplete itself.
    pub(crate) fn report(&self) -> Option<message::Log> {
        let DurableState { promised, accepted, committed, .. } = self.durable;
        // Reports only flushed entries. A leader may still discard the others, and the recovering node would then wait
        // for them forever.
        let length = self.handed_out();
        let (hash, (members, previous)) = (self.durable.entries.hash_at(length)?, self.memberships_at(length));
        let holds = LogSummary { accepted, length, committed };
        self.may_report().then_some(message::Log { promised, holds, hash, members, previous })
    }

    /// Describes the intact prefix of this log, for a forced recovery. The prefix may end before the accepted epoch
    /// began, so the report gives the epoch of its last entry instead.
    pub(crate) fn salvage(&self) -> message::Log {
        let DurableState { promised, accepted, committed, entries, snapshot, .. } = &self.durable;
        let length = entries.length();
        let of_snapshot = || {
            let round = snapshot.as_ref()?.state.applied().epoch;
            Some(accepted.filter(|epoch| epoch.round == round).unwrap_or(Ballot { round, node: self.id }))
        };
        let accepted = entries.get(length).map(|last| last.epoch).or_else(of_snapshot);
        let holds = LogSummary { accepted, length, committed: *committed };
        let (members, previous) = self.memberships_at(length);
        message::Log { promised: accepted.max(*promised), holds, hash: entries.last_hash(), members, previous }
    }

    /// Whether no client has ever written to this log or changed its members.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        let DurableState { entries, snapshot, gaps, .. } = &self.durable;
        let is_empty =
            |slot| entries.get(slot).is_some_and(|entry| matches!(entry.command, Command::Noop | Command::Identify(_)));
        snapshot.is_none() && gaps.is_empty() && (1..=entries.length()).all(is_empty)
    }

    /// Recovers from the reports of enough peers: promises their highest epoch, and fetches their most up-to-date log.
    pub(crate) fn inherit<'a>(&mut self, reports: impl Iterator<Item = (NodeId, &'a message::Log)>, out: &mut Out) {
        let reports: Vec<_> = reports.collect();
        self.repair = Repair::default();
        self.inherit_promise(reports.iter().filter_map(|(_, log)| log.promised).max(), out);
        let best = most_up_to_date(&reports);
        let Some((best, LogSummary { accepted: Some(accepted), length, .. })) = best.map(|best| (best, best.holds))
        else {
            self.accept_own_epoch(out);
            return self.mark_complete(out);
        };
        if self.durable.entries.hash_at(length) == Some(best.hash) {
            // The node already has that whole log.
            let (snapshot, after, entries) = (None, length, Vec::new());
            self.save(Record::Restore { accepted, snapshot, after, entries }, out);
            return self.mark_complete(out);
        }
        let holders = reports.iter().filter(|(_, log)| rank(log) == rank(best)).map(|(node, _)| *node).collect();
        self.repair.goal = Some(RestoreGoal { accepted, length, hash: best.hash, holders, from_committed: false });
    }

    /// Restores the accepted epoch from the last local entry, when no peer has accepted anything. Otherwise the next
    /// start would find entries above the accepted epoch, and treat that as corruption. Also drops any gaps, whose
    /// entries cannot have been chosen.
    fn accept_own_epoch(&mut self, out: &mut Out) {
        let (snapshot, after, entries) = (None, self.durable.length(), Vec::new());
        let last = self.durable.entries.get(after).map(|entry| entry.epoch);
        if last > self.durable.accepted || !self.durable.gaps.is_empty() {
            let accepted = last.max(self.durable.accepted).unwrap_or(Ballot { round: 0, node: self.id });
            self.save(Record::Restore { accepted, snapshot, after, entries }, out);
        }
    }

    /// Records that the log is complete again, so that this node may vote, unless it still awaits its peers' reports.
    pub(super) fn mark_complete(&mut self, out: &mut Out) {
        if !self.durable.proven && !self.repair.recovering {
            (self.repair.goal, self.repair.exhausted_ticks) = (None, None);
            self.save(Record::Prove, out);
        }
    }

    /// Whether the log has gaps that some peer may still fill. The node accepts no new entries meanwhile.
    pub(super) fn fills_gaps(&self) -> bool {
        let Repair { exhausted_ticks, lacking, silent, .. } = &self.repair;
        let may_have = |node: &NodeId| !lacking.contains(node) && !silent.contains(node);
        self.has_only_gaps() && exhausted_ticks.is_none() && self.sources().iter().any(may_have)
    }

    /// Whether the log has a gap that neither a known node nor a leader is filling. Even then, the result is `true`
    /// only during every third retransmission timeout. The pauses give time to resend a lost request, and ensure that
    /// the node gives up the gap only on the basis of recent responses.
    pub(crate) fn is_repair_stuck(&self) -> bool {
        let timeouts = self.repair.stuck_ticks / self.options.resend_ticks.max(1);
        self.has_only_gaps() && timeouts % 3 == 2
    }

    /// Makes `node` a candidate source for the repair again. The node had timed out, but has now responded.
    pub(crate) fn mark_responsive(&mut self, node: NodeId) {
        self.repair.silent.remove(&node);
        if !self.repair.lacking.contains(&node) && self.sources().contains(&node) {
            (self.repair.exhausted_ticks, self.repair.stuck_ticks) = (None, 0);
        }
    }

    /// The nodes that may have the missing entries. These are all nodes with a known address, because the membership
    /// entries may themselves lie in a gap.
    fn sources(&self) -> Vec<NodeId> {
        self.correspondents().into_keys().filter(|node| *node != self.id).collect()
    }

    /// Requests the missing entries.
    pub(super) fn tick_repair(&mut self, out: &mut Out) {
        let now = self.now_ticks;
        let is_stuck =
            !self.durable.votes() && !self.fills_gaps() && !self.fetching.as_ref().is_some_and(Fetching::has_response);
        self.repair.stuck_ticks = if is_stuck { self.repair.stuck_ticks + 1 } else { 0 };
        if self.repair.recovering || self.fetching.is_some() || !matches!(self.role, Role::Follower) {
            return;
        }
        // After a delay, retries the nodes that lacked the entries, because they may have obtained them since. The
        // retry does not wait for silent nodes.
        let waited = self.repair.exhausted_ticks.map_or(self.repair.stuck_ticks, |since| now.saturating_sub(since));
        if waited >= self.retry_ticks() {
            (self.repair.exhausted_ticks, self.repair.lacking) = (None, BTreeSet::new());
        }
        if self.repair.exhausted_ticks.is_some() {
            return;
        }
        if !self.durable.proven {
            return self.fetch_lost_log(out);
        }
        let Some(gap) = self.durable.gaps.front() else { return };
        let purpose = Purpose::Fill { hash: gap.hash };
        let (agreed, hash, goal) = (self.durable.length(), self.durable.entries.last_hash(), gap.through);
        match self.next_source(self.sources()) {
            Some(from) => self.fetch(Fetching::new(None, from, purpose, agreed, hash, goal), out),
            None => {
                if self.repair.logged_unrepairable.replace(goal) != Some(goal) {
                    warn!(
                        "log entries {} to {goal} are corrupt and no reachable node has them; retrying, and waiting \
                         for the leader's log",
                        agreed + 1
                    );
                }
                self.repair.exhausted_ticks = Some(now);
            }
        }
    }

    /// Makes `source` the next node that the repair fetches from.
    pub(super) fn retry_source(&mut self, source: NodeId) {
        self.repair.last_source = NodeId::new(source.number().saturating_sub(1));
    }

    pub(super) fn mark_silent(&mut self, from: NodeId) {
        self.repair.silent.insert(from);
    }

    fn fetch_lost_log(&mut self, out: &mut Out) {
        let Some(goal) = self.repair.goal.clone() else { return };
        let mut agreed = if goal.from_committed { self.durable.committed } else { self.durable.length() };
        if agreed >= goal.length {
            agreed = self.durable.committed.min(goal.length);
        }
        let Some(hash) = self.durable.entries.hash_at(agreed) else { return };
        let Some(from) = self.next_source(goal.holders.into_iter().collect()) else {
            self.repair.exhausted_ticks = Some(self.now_ticks);
            return;
        };
        let purpose = Purpose::Restore { accepted: goal.accepted, hash: goal.hash };
        self.fetch(Fetching::new(None, from, purpose, agreed, hash, goal.length), out);
    }

    /// Records that a source lacks the missing entries, or has different ones.
    pub(super) fn mark_lacking(&mut self, from: NodeId) {
        let again = self.repair.goal.as_mut().filter(|goal| !goal.from_committed && !self.durable.proven);
        match again {
            // This node's uncommitted entries may differ from the source's log, so the next attempt fetches from the
            // commit index on.
            Some(goal) => goal.from_committed = true,
            None => _ = self.repair.lacking.insert(from),
        }
    }

    /// Installs the fetched and verified entries.
    pub(super) fn finish_repair(&mut self, fetched: Fetching, out: &mut Out) {
        match fetched.purpose {
            Purpose::Fill { .. } => {
                let (after, entries) = fetched.into_entries();
                info!("repaired log entries {} to {}", after + 1, after + entries.len() as u64);
                self.save(Record::Fill { after, entries }, out);
                self.repair.lacking.clear();
                self.repair.silent.clear();
            }
            Purpose::Cover { .. } => {
                let (accepted, last) = (self.durable.accepted, self.durable.gaps.back());
                let Some(record) = accepted.zip(last).and_then(|(accepted, last)| fetched.into_repair(accepted, last))
                else {
                    return;
                };
                info!("replaced corrupt log entries with a snapshot");
                self.save(record, out);
                self.repair.lacking.clear();
                self.repair.silent.clear();
            }
            Purpose::Restore { accepted, .. } => {
                self.save(fetched.into_restore(accepted), out);
                self.mark_complete(out);
            }
            Purpose::Follow | Purpose::Adopt => {}
        }
    }

    /// Logs an error, once per epoch: the leader's initial log lacks entries committed here, so one of the two nodes
    /// has lost durable data.
    pub(super) fn report_lost_commits(&mut self, from: NodeId, epoch: Ballot) {
        if self.repair.conflicting_epoch.replace(epoch) != Some(epoch) {
            error!(
                "{from} leads epoch {epoch} but lacks some of the {} entries committed on this node: one of the two \
                 nodes has lost acknowledged writes; run 'synod verify' on both data directories",
                self.durable.committed
            );
        }
    }

    /// The epoch whose leader lacks entries that are committed on this node.
    #[must_use]
    pub const fn incomplete_epoch(&self) -> Option<Ballot> {
        self.repair.conflicting_epoch
    }
}

fn rank(log: &message::Log) -> (Option<Ballot>, u64) {
    (log.holds.accepted, log.holds.length)
}

impl DurableState {
    /// The members and addresses in the last membership entry that lies beyond a gap.
    pub(super) fn members_after_gaps(&self) -> impl Iterator<Item = (&NodeId, &Arc<str>)> {
        let memberships = self.gaps.iter().flat_map(|gap| &gap.rest).rev().filter_map(|entry| match &entry.command {
            Command::Members(members) => Some(members),
            _ => None,
        });
        memberships.take(1).flat_map(|members| members.addresses())
    }

    /// The intact entries after a slot, even beyond a gap.
    pub(super) fn page(&self, after: u64, most: usize, most_bytes: usize) -> Vec<Entry> {
        if after < self.length() || self.gaps.is_empty() {
            return self.entries.page(after, most, most_bytes);
        }
        let rest = self.gaps.iter().rev().find(|gap| gap.through <= after);
        let Some((gap, skip)) = rest.and_then(|gap| Some((gap, usize::try_from(after - gap.through).ok()?))) else {
            return Vec::new();
        };
        first_page(gap.rest.iter().skip(skip), most, most_bytes)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The longest log of the highest epoch contains every entry that this node may have accepted as part of a quorum.
fn most_up_to_date<'a>(reports: &[(NodeId, &'a message::Log)]) -> Option<&'a message::Log> {
    mutant!(LogUninherited => return None);
    reports.iter().map(|(_, log)| *log).max_by_key(|log| rank(log))
}

impl Log {
    /// Adopts the highest epoch that the peers have promised, because this node may have promised it before losing
    /// state.
    fn inherit_promise(&mut self, highest: Option<Ballot>, out: &mut Out) {
        mutant!(EpochUninherited => return);
        if let Some(epoch) = highest.filter(|_| highest > self.durable.promised) {
            self.highest_round = self.highest_round.max(epoch.round);
            self.save(Record::Promise { epoch }, out);
        }
    }

    /// A node reports its log to a recovering peer only if the log is complete, because a gap may contain a membership
    /// change.
    fn may_report(&self) -> bool {
        mutant!(AnswersDespiteGaps if self.durable.proven => return true);
        self.durable.votes()
    }

    /// A fetch of an epoch's log ends when its source loses state, because the source may now have a different log. A
    /// repair continues, because it verifies the hash.
    fn cancel_fetch_from(&mut self, node: NodeId) {
        mutant!(FetchesFromForgetful => return);
        if self.fetching.as_ref().is_some_and(|fetching| fetching.is_epoch_fetch_from(node)) {
            self.give_up_fetching();
        }
    }

    /// The highest slot that this node may have accepted in `epoch` but has lost, or holds only beyond a gap; 0 if
    /// none. Synchronisation must restore the log at least up to this slot.
    pub(super) fn last_lost_slot(&self, epoch: Ballot) -> u64 {
        let goal = self.repair.goal.as_ref().filter(|goal| goal.accepted == epoch);
        let has_gaps = self.durable.accepted == Some(epoch) && !self.durable.gaps.is_empty();
        mutant!(ProvenByBeginning => let goal = None);
        mutant!(GapEndsOwnEpoch => let has_gaps = false);
        goal.map_or(0, |goal| goal.length).max(if has_gaps { self.durable.end().0 } else { 0 })
    }

    /// Picks the next node to fetch from, skipping those that lack the entries. The order is round-robin, so that a
    /// silent node cannot block the repair.
    fn next_source(&mut self, sources: Vec<NodeId>) -> Option<NodeId> {
        mutant!(RepairAsksOneSource => self.repair.last_source = None);
        let Repair { lacking, last_source, .. } = &mut self.repair;
        let is_behind = |node: &NodeId| Some(*node) <= *last_source;
        let next =
            sources.into_iter().filter(|node| !lacking.contains(node)).min_by_key(|node| (is_behind(node), *node));
        *last_source = next;
        next
    }
}
