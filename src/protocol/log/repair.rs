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

use synod_base::{error, info, warn};

use super::entries::{Command, Entry};
use super::fetch::{Fetching, Purpose};
use super::state::{DurableState, Record};
use super::{Holding, Log, Role};
use crate::Out;
use crate::recovery::message;
use crate::types::{Ballot, NodeId};

/// After how many ticks the node asks again for entries that no other node had.
const RETRY_TICKS: u64 = 300;

/// What keeps a node from voting, besides its memory.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Repair {
    /// Whether this node may have forgotten promises and acceptances.
    pub(super) recovering: bool,
    /// The log to take over, with the slot and hash of its end, and the nodes that have it.
    goal: Option<Goal>,
    /// The nodes that do not have the missing entries.
    without: BTreeSet<NodeId>,
    /// The nodes that did not respond when it was their turn.
    silent: BTreeSet<NodeId>,
    /// The node that was asked last.
    last_asked: Option<NodeId>,
    /// When all nodes had been asked without success.
    vain_ticks: Option<u64>,
    /// For how long the repair has had no source.
    stuck_ticks: u64,
    /// The slot for which this was logged; it is logged only once.
    logged_unrepairable: Option<u64>,
    /// The epoch whose leader lacks entries that are committed on this node.
    alarmed: Option<Ballot>,
}

#[derive(Debug, Clone, Hash)]
struct Goal {
    accepted: Ballot,
    length: u64,
    hash: u64,
    holders: BTreeSet<NodeId>,
    /// Whether to fetch from the commit index on, because the later entries here belong to another log.
    from_committed: bool,
}

impl Log {
    /// Whether this node may vote.
    #[must_use]
    pub fn votes(&self) -> bool {
        self.durable.votes() && !self.repair.recovering
    }

    /// Sets whether the node may have forgotten promises and acceptances.
    pub(crate) const fn set_recovering(&mut self, recovering: bool) {
        self.repair.recovering = recovering;
    }

    /// The cluster is new, so an empty memory is complete.
    pub(crate) fn founded(&mut self) {
        self.durable.proven = true;
        self.repair.recovering = false;
    }

    /// The running node has found out that it has forgotten something.
    pub(crate) fn forget(&mut self) {
        self.suspend_fetch();
        self.step_down(None);
        self.durable.proven = false;
        self.repair = Repair { recovering: true, ..Repair::default() };
    }

    /// A node has lost its memory, so its earlier messages no longer count.
    pub(crate) fn renewed(&mut self, node: NodeId) {
        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => campaign.renewed(node),
            Role::Leader(leading) => leading.renewed(node),
        }
        self.repair.goal.iter_mut().for_each(|goal| goal.holders.retain(|holder| *holder != node));
        // Its present log may differ from the one that it had when it was asked. A repair is not affected, because it
        // verifies the hash.
        if self.fetching.as_ref().is_some_and(|fetching| fetching.follows_or_adopts(node))
            && !mutant!(FetchesFromForgetful)
        {
            self.give_up_fetching();
        }
    }

    /// Whether all nodes that held the log to take over have lost state since, or have sent nothing for a while.
    pub(crate) fn has_lost_sources(&self) -> bool {
        let is_lost = |goal: &Goal| goal.holders.is_empty() || self.repair.stuck_ticks >= self.retry_ticks();
        !self.durable.proven && self.repair.goal.as_ref().is_some_and(is_lost)
    }

    fn retry_ticks(&self) -> u64 {
        RETRY_TICKS.max(self.options.resend_ticks.saturating_mul(4))
    }

    /// The answer to a node that has lost its log; `None` unless this node votes. A gap may hide its configuration.
    pub(crate) fn tell(&self) -> Option<message::Log> {
        let DurableState { promised, accepted, committed, .. } = self.durable;
        // A leader may discard entries that it has not handed to its disk, and the asking node would wait for them
        // forever.
        let length = self.handed_out();
        let (hash, (members, previous)) = (self.durable.entries.hash_at(length)?, self.memberships_at(length));
        let holds = Holding { accepted, length, committed };
        let answers = if mutant!(AnswersDespiteGaps) { self.durable.proven } else { self.durable.votes() };
        answers.then_some(message::Log { promised, holds, hash, members, previous })
    }

    /// What is left of this log, for a forced recovery. It may end before the accepted epoch began, so its last entry ranks it.
    pub(crate) fn salvage(&self) -> message::Log {
        let DurableState { promised, accepted, committed, entries, snapshot, .. } = &self.durable;
        let length = entries.length();
        let of_snapshot = || {
            let round = snapshot.as_ref()?.state.applied().epoch;
            Some(accepted.filter(|epoch| epoch.round == round).unwrap_or(Ballot { round, node: self.id }))
        };
        let accepted = entries.get(length).map(|last| last.epoch).or_else(of_snapshot);
        let (holds, (members, previous)) =
            (Holding { accepted, length, committed: *committed }, self.memberships_at(length));
        message::Log { promised: accepted.max(*promised), holds, hash: entries.last_hash(), members, previous }
    }

    /// Whether no client has ever written to this log or changed its members.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unused(&self) -> bool {
        let DurableState { entries, snapshot, gaps, .. } = &self.durable;
        let is_empty =
            |slot| entries.get(slot).is_some_and(|entry| matches!(entry.command, Command::Noop | Command::Identify(_)));
        snapshot.is_none() && gaps.is_empty() && (1..=entries.length()).all(is_empty)
    }

    /// Enough nodes have reported their promises and logs: this node promises the highest epoch, and fetches the best
    /// log.
    pub(crate) fn inherit<'a>(&mut self, told: impl Iterator<Item = (NodeId, &'a message::Log)>, out: &mut Out) {
        let told: Vec<_> = told.collect();
        self.repair = Repair::default();
        let promised = told.iter().filter_map(|(_, log)| log.promised).max();
        if promised > self.durable.promised
            && !mutant!(EpochUninherited)
            && let Some(epoch) = promised
        {
            self.highest_round = self.highest_round.max(epoch.round);
            self.save(Record::Promise { epoch }, out);
        }
        let rank = |log: &message::Log| (log.holds.accepted, log.holds.length);
        let best = told.iter().map(|(_, log)| *log).max_by_key(|log| rank(log)).filter(|_| !mutant!(LogUninherited));
        let Some((best, Holding { accepted: Some(accepted), length, .. })) = best.map(|best| (best, best.holds)) else {
            self.accept_own(out);
            return self.prove(out);
        };
        if self.durable.entries.hash_at(length) == Some(best.hash) {
            // The node already has all of it.
            let (snapshot, after, entries) = (None, length, Vec::new());
            self.save(Record::Restore { accepted, snapshot, after, entries }, out);
            return self.prove(out);
        }
        let holders = told.iter().filter(|(_, log)| rank(log) == rank(best)).map(|(node, _)| *node).collect();
        self.repair.goal = Some(Goal { accepted, length, hash: best.hash, holders, from_committed: false });
    }

    /// The others have accepted nothing, but this node has entries: so it had accepted their epoch. The record must say
    /// so, because the next start would take a log with a lower accepted epoch than its entries for corrupt. It also
    /// drops any gaps, whose entries cannot have been chosen.
    fn accept_own(&mut self, out: &mut Out) {
        let (snapshot, after, entries) = (None, self.durable.length(), Vec::new());
        let last = self.durable.entries.get(after).map(|entry| entry.epoch);
        if last > self.durable.accepted || !self.durable.gaps.is_empty() {
            let accepted = last.max(self.durable.accepted).unwrap_or(Ballot { round: 0, node: self.id });
            self.save(Record::Restore { accepted, snapshot, after, entries }, out);
        }
    }

    /// The last slot that this node may have accepted in an epoch, and has forgotten or has behind a gap.
    pub(super) fn forgotten_of(&self, epoch: Ballot) -> u64 {
        let goal = self.repair.goal.as_ref().filter(|goal| goal.accepted == epoch && !mutant!(ProvenByBeginning));
        let has_gaps =
            self.durable.accepted == Some(epoch) && !self.durable.gaps.is_empty() && !mutant!(GapEndsOwnEpoch);
        goal.map_or(0, |goal| goal.length).max(if has_gaps { self.durable.end().0 } else { 0 })
    }

    /// The log is complete again: this node may vote from now on, unless it must still ask the others what it forgot.
    pub(super) fn prove(&mut self, out: &mut Out) {
        if !self.durable.proven && !self.repair.recovering {
            (self.repair.goal, self.repair.vain_ticks) = (None, None);
            self.save(Record::Prove, out);
        }
    }

    /// Whether entries are missing that others may have; a leader's new entries must wait for them.
    pub(super) fn fills_gaps(&self) -> bool {
        let Repair { vain_ticks, without, silent, .. } = &self.repair;
        let may_have = |node: &NodeId| !without.contains(node) && !silent.contains(node);
        self.durable.proven
            && !self.durable.gaps.is_empty()
            && vain_ticks.is_none()
            && self.sources().iter().any(may_have)
    }

    /// Whether neither a known node nor a leader fills a gap. It is true for one timeout in three, so that a transfer can
    /// repeat a lost request first, and only recent responses lead the node to give the gap up.
    pub(crate) fn is_repair_stuck(&self) -> bool {
        let timeouts = self.repair.stuck_ticks / self.options.resend_ticks.max(1);
        self.durable.proven && !self.durable.gaps.is_empty() && timeouts % 3 == 2
    }

    /// A node has responded, so it is worth asking for missing entries.
    pub(crate) fn found_responsive(&mut self, node: NodeId) {
        self.repair.silent.remove(&node);
        if !self.repair.without.contains(&node) && self.sources().contains(&node) {
            (self.repair.vain_ticks, self.repair.stuck_ticks) = (None, 0);
        }
    }

    /// The nodes to ask for missing entries. The gaps may hide who the members are, so these are all that have an address.
    fn sources(&self) -> Vec<NodeId> {
        self.correspondents().into_keys().filter(|node| *node != self.id).collect()
    }

    /// Asks for the missing entries.
    pub(super) fn tick_repair(&mut self, out: &mut Out) {
        let now = self.now_ticks;
        let is_stuck =
            !self.durable.votes() && !self.fills_gaps() && !self.fetching.as_ref().is_some_and(Fetching::is_served);
        self.repair.stuck_ticks = if is_stuck { self.repair.stuck_ticks + 1 } else { 0 };
        if self.repair.recovering || self.fetching.is_some() || !matches!(self.role, Role::Follower) {
            return;
        }
        // A node that lacked the entries may have obtained them since. A silent node must not delay this retry.
        let waited = self.repair.vain_ticks.map_or(self.repair.stuck_ticks, |since| now.saturating_sub(since));
        if waited >= self.retry_ticks() {
            (self.repair.vain_ticks, self.repair.without) = (None, BTreeSet::new());
        }
        if self.repair.vain_ticks.is_some() {
            return;
        }
        if !self.durable.proven {
            return self.seek_goal(out);
        }
        let Some(gap) = self.durable.gaps.front() else { return };
        let purpose = Purpose::Fill { hash: gap.hash };
        let (agreed, hash, goal) = (self.durable.length(), self.durable.entries.last_hash(), gap.through);
        match self.next_holder(self.sources()) {
            Some(from) => {
                self.fetch(Fetching::new(None, from, purpose, agreed, hash, goal));
                self.ask_for_more(out);
            }
            None => {
                if self.repair.logged_unrepairable.replace(goal) != Some(goal) {
                    warn!(
                        "log entries {} to {goal} are corrupt and no reachable node has them; retrying, and waiting \
                         for the leader's log",
                        agreed + 1
                    );
                }
                self.repair.vain_ticks = Some(now);
            }
        }
    }

    /// The next node to ask: in turn, those that did not report that they lack the entries.
    fn next_holder(&mut self, sources: Vec<NodeId>) -> Option<NodeId> {
        let Repair { without, last_asked, .. } = &mut self.repair;
        let is_behind = |node: &NodeId| Some(*node) <= *last_asked && !mutant!(RepairAsksOneSource);
        let next =
            sources.into_iter().filter(|node| !without.contains(node)).min_by_key(|node| (is_behind(node), *node));
        *last_asked = next;
        next
    }

    /// Makes it this source's turn.
    pub(super) fn ask_next(&mut self, source: NodeId) {
        self.repair.last_asked = NodeId::new(source.number().saturating_sub(1));
    }

    /// A source has not responded in time.
    pub(super) fn found_silent(&mut self, from: NodeId) {
        self.repair.silent.insert(from);
    }

    fn seek_goal(&mut self, out: &mut Out) {
        let Some(goal) = self.repair.goal.clone() else { return };
        let mut agreed = if goal.from_committed { self.durable.committed } else { self.durable.length() };
        if agreed >= goal.length {
            agreed = self.durable.committed.min(goal.length);
        }
        let Some(hash) = self.durable.entries.hash_at(agreed) else { return };
        let Some(from) = self.next_holder(goal.holders.into_iter().collect()) else {
            self.repair.vain_ticks = Some(self.now_ticks);
            return;
        };
        let purpose = Purpose::Restore { accepted: goal.accepted, hash: goal.hash };
        self.fetch(Fetching::new(None, from, purpose, agreed, hash, goal.length));
        self.ask_for_more(out);
    }

    /// Another node does not have the missing entries, or has different ones.
    pub(super) fn found_nothing(&mut self, from: NodeId) {
        let again = self.repair.goal.as_mut().filter(|goal| !goal.from_committed && !self.durable.proven);
        match again {
            // The entries after the commit index on this node may belong to another log.
            Some(goal) => goal.from_committed = true,
            None => _ = self.repair.without.insert(from),
        }
    }

    /// The missing entries have arrived, and lead to the known hash.
    pub(super) fn finish_repair(&mut self, fetched: Fetching, out: &mut Out) {
        match fetched.purpose {
            Purpose::Fill { .. } => {
                let (after, entries) = fetched.into_entries();
                info!("repaired log entries {} to {}", after + 1, after + entries.len() as u64);
                self.save(Record::Fill { after, entries }, out);
                self.repair.without.clear();
                self.repair.silent.clear();
            }
            Purpose::Cover { .. } => {
                let (accepted, last) = (self.durable.accepted, self.durable.gaps.back());
                let Some(record) = accepted.zip(last).and_then(|(accepted, last)| fetched.into_cover(accepted, last))
                else {
                    return;
                };
                info!("replaced corrupt log entries with a snapshot");
                self.save(record, out);
                self.repair.without.clear();
                self.repair.silent.clear();
            }
            Purpose::Restore { accepted, .. } => {
                self.save(fetched.into_restore(accepted), out);
                self.prove(out);
            }
            Purpose::Follow | Purpose::Adopt => {}
        }
    }

    /// A leader begins with less than is committed here, so one of the two nodes has lost data that it must not lose.
    pub(super) fn alarm(&mut self, from: NodeId, epoch: Ballot) {
        if self.repair.alarmed != Some(epoch) {
            self.repair.alarmed = Some(epoch);
            error!(
                "{from} leads epoch {epoch} but lacks some of the {} entries committed on this node: one of the two \
                 nodes has lost acknowledged writes; run 'synod verify' on both data directories",
                self.durable.committed
            );
        }
    }

    /// The epoch whose leader lacks entries that are committed on this node.
    #[must_use]
    pub const fn alarmed(&self) -> Option<Ballot> {
        self.repair.alarmed
    }
}

impl DurableState {
    /// The nodes and addresses in the memberships after gaps.
    pub(super) fn members_behind_gaps(&self) -> impl Iterator<Item = (&NodeId, &Arc<str>)> {
        let memberships = self.gaps.iter().flat_map(|gap| &gap.rest).rev().filter_map(|entry| match &entry.command {
            Command::Members(members) => Some(members),
            _ => None,
        });
        memberships.take(1).flat_map(|members| members.addresses())
    }

    /// The intact entries after a slot, even behind a gap.
    pub(super) fn page(&self, after: u64, most: usize, most_bytes: usize) -> Vec<Entry> {
        if after < self.length() || self.gaps.is_empty() {
            return self.entries.page(after, most, most_bytes);
        }
        let rest = self.gaps.iter().rev().find(|gap| gap.through <= after);
        let Some((gap, skip)) = rest.and_then(|gap| Some((gap, usize::try_from(after - gap.through).ok()?))) else {
            return Vec::new();
        };
        let mut bytes = 0;
        let fits = |(at, entry): &(usize, &Entry)| {
            bytes += entry.command.weight();
            *at == 0 || bytes <= most_bytes
        };
        let page = gap.rest.iter().skip(skip).take(most).enumerate();
        page.take_while(fits).map(|(_, entry)| entry.clone()).collect()
    }
}
