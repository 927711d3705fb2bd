//! Phase 1: a candidate collects promises for a new epoch, and adopts the log with which the epoch begins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::entries::Entry;
use super::fetch::{Fetching, Purpose};
use super::leader::{Follower, Leading};
use super::members::Membership;
use super::state::Record;
use super::{Command, EpochStart, Log, LogSummary, Message, Notice, Role};
use crate::Out;
use crate::quorum::{Configuration, Tally};
use crate::types::{Ballot, NodeId};

/// The log that a promise describes.
#[derive(Debug, Clone, Hash)]
pub(super) struct PromisedLog {
    pub(super) holds: LogSummary,
    /// The last membership in the promised log; `None` for the initial members.
    pub(super) members: Option<Arc<Membership>>,
    /// The previous membership, if the configuration is joint.
    pub(super) previous: Option<Arc<Membership>>,
}

/// The state of a candidate in phase 1.
#[derive(Debug, Clone, Hash)]
pub(super) struct Campaign {
    pub(super) epoch: Ballot,
    promised: Tally,
    logs: BTreeMap<NodeId, PromisedLog>,
    /// The recipients of Prepare: the known members, and the members in logs that may be adopted.
    contacted: BTreeSet<NodeId>,
    /// The log to adopt, once a majority has promised.
    adopted: Option<LogSummary>,
    until_ticks: u64,
}

impl Campaign {
    /// Discards the promise of a node that has lost its durable state.
    pub(super) fn discard_promise(&mut self, node: NodeId) {
        self.promised.remove(node);
        self.logs.remove(&node);
    }

    /// The promises that count towards the quorum, each with the sender's log.
    pub(super) fn voting_promises(&self) -> impl Iterator<Item = (&NodeId, &PromisedLog)> {
        self.logs.iter().filter(|(node, _)| self.promised.contains(**node))
    }

    /// The memberships in the logs of the nodes that promised.
    pub(super) fn memberships(&self) -> impl Iterator<Item = &Membership> {
        self.logs.values().flat_map(|log| log.members.iter().chain(&log.previous)).map(Arc::as_ref)
    }

    /// Postpones the deadline by one tick if the campaign waits for a chunk, or for the promise of one of these peers.
    /// Returns whether it does.
    pub(super) fn postpone(&mut self, peers: &[NodeId], is_fetching: bool) -> bool {
        let owes_promise = |peer: &NodeId| self.contacted.contains(peer) && !self.logs.contains_key(peer);
        let waits = is_fetching || self.adopted.is_none() && peers.iter().any(owes_promise);
        self.until_ticks += u64::from(waits);
        waits
    }

    /// Extends the campaign's deadline, because the fetch of the adopted log is making progress.
    pub(super) fn extend_deadline(&mut self, until_ticks: u64) {
        self.until_ticks = self.until_ticks.max(until_ticks);
    }
}

impl Log {
    /// Phase 1a: picks a new epoch and sends Prepare to all members. Called when this node wins the election.
    pub(crate) fn campaign(&mut self, out: &mut Out) {
        if !matches!(self.role, Role::Follower) {
            return;
        }
        let may_lead = self.votes() && self.members().contains(self.id);
        let Some(round) = next_round(self.known_round()).filter(|_| may_lead) else {
            // A recovering node or a non-member has no vote, and cannot lead.
            self.notices.push(Notice::Deposed(None));
            return;
        };
        let epoch = Ballot { round, node: self.id };
        self.suspend_fetch();
        self.highest_round = round;
        let until_ticks = self.now_ticks + self.options.campaign_ticks;
        let (promised, logs) = (Tally::default(), BTreeMap::new());
        let contacted = self.members().iter().collect();
        self.role = Role::Candidate(Campaign { epoch, promised, logs, contacted, adopted: None, until_ticks });
        self.save(Record::Promise { epoch }, out);
        for to in self.membership.members().others(self.id) {
            out.send(to, Message::Prepare { epoch });
        }
        self.on_promise(self.id, epoch, true, self.promised_log(), out);
    }

    /// This node's log, as its promises describe it.
    pub(super) fn promised_log(&self) -> PromisedLog {
        let (members, previous) = self.memberships_at(self.durable.length());
        PromisedLog { holds: self.holding(), members, previous }
    }

    pub(super) fn on_promise(&mut self, from: NodeId, epoch: Ballot, votes: bool, log: PromisedLog, out: &mut Out) {
        self.reset_join_timeout(from);
        match &mut self.role {
            Role::Candidate(campaign) if campaign.is_for_epoch(epoch) => {
                if !campaign.contacted.contains(&from) {
                    return out.ignore(from, "Promise from a non-member");
                }
                if campaign.is_superseded(from, votes) {
                    return out.ignore(from, "non-voting Promise after a voting one");
                }
                campaign.record_promise(from, votes, log);
                self.adopt_if_promised(out);
            }
            Role::Leader(leading) if leading.epoch == epoch && from != self.id => {
                let belongs = self.membership.members().contains(from) || self.learners.contains_key(&from);
                if !belongs && !leading.is_joining_or_leaving(from) {
                    return out.ignore(from, "Promise from a non-member");
                }
                leading.followers.entry(from).or_insert_with(|| Follower::new(log.holds));
            }
            _ => {}
        }
    }

    /// Once a quorum has promised, adopts the most up-to-date of their logs, fetching any missing entries first.
    fn adopt_if_promised(&mut self, out: &mut Out) {
        let Role::Candidate(campaign @ Campaign { adopted: None, .. }) = &self.role else { return };
        let Some((&best, log)) = campaign.most_up_to_date(self.id) else { return };
        let (epoch, holds, configuration) = (campaign.epoch, log.holds, self.configuration_of(log));
        let Role::Candidate(campaign) = &mut self.role else { return };
        if !configuration.members.contains(self.id) {
            return self.step_down(None);
        }
        if !campaign.has_quorum(&configuration) {
            let added: Vec<_> = configuration.nodes().iter().filter(|node| campaign.contacted.insert(*node)).collect();
            if !added.is_empty() {
                self.mark_peers_changed();
            }
            return added.into_iter().for_each(|to| out.send(to, Message::Prepare { epoch }));
        }
        campaign.adopted = Some(holds);
        if best == self.id || (holds.accepted, holds.length) == self.durable.rank() {
            return self.begin(None, out);
        }
        let agreed = self.holding().agrees_through(holds.accepted, holds.length);
        let Some(hash) = self.durable.entries.hash_at(agreed) else { return self.step_down(None) };
        let fetching = Fetching::new(Some(epoch), best, Purpose::Adopt, agreed, hash, holds.length);
        if agreed >= holds.length {
            return self.begin(Some(fetching), out);
        }
        self.fetch(fetching, out);
    }

    /// Becomes leader: saves the adopted log, and appends the epoch's first entry, usually a no-op.
    pub(super) fn begin(&mut self, fetched: Option<Fetching>, out: &mut Out) {
        let Role::Candidate(campaign) = &mut self.role else { return };
        let Some(adopted) = campaign.adopted else { return };
        let epoch = campaign.epoch;
        let logs = std::mem::take(&mut campaign.logs);
        let command = if adopted.length == 0 { self.first_entry.clone() } else { Command::Noop };
        let previous = fetched.as_ref().map_or_else(|| self.durable.entries.last_hash(), Fetching::last_hash);
        let first = Entry::after(previous, epoch, command);
        let record = match fetched {
            Some(fetched) => fetched.into_record(epoch, Some(first)),
            None => Record::Sync { epoch, after: self.durable.length(), entries: vec![first] },
        };
        self.save(record, out);
        let start = self.durable.length();
        let began = EpochStart { accepted: adopted.accepted, length: adopted.length, start };
        self.mark_peers_changed();
        self.learn_committed(self.initial_commit_index(&logs, adopted.length));
        let votes = |node| self.members().contains(node) || self.leaving() == Some(node);
        let others = logs.into_iter().filter(|(node, _)| *node != self.id && votes(*node));
        let followers = others.map(|(node, log)| (node, Follower::new(log.holds))).collect();
        let mut leading = Leading::new(epoch, began, followers, self.now_ticks);
        leading.removed.extend(self.pending_removal());
        self.role = Role::Leader(Box::new(leading));
        self.notices.push(Notice::Established(epoch));
        // Learners take no part in the campaign, and are notified of the new leader only now.
        self.current_learners().for_each(|node| out.send(node, Message::Prepare { epoch }));
        out.send(self.id, Message::Accepted { epoch, length: Some(start) });
    }

    pub(super) fn on_reject(&mut self, from: NodeId, epoch: Ballot, promised: Ballot, out: &mut Out) {
        let known = self.known_round();
        let contacted = match &self.role {
            Role::Follower => false,
            Role::Candidate(campaign) => campaign.contacted.contains(&from),
            Role::Leader(leading) => leading.is_joining_or_leaving(from) || leading.followers.contains_key(&from),
        };
        let is_plausible = promised > epoch && promised.round <= known.saturating_add(super::MAX_ROUND_LEAP);
        if !(contacted || self.members().contains(from)) || !is_plausible {
            return out.ignore(from, "invalid Reject");
        }
        self.highest_round = known.max(promised.round);
        if self.campaigns() == Some(epoch) || self.leads() == Some(epoch) {
            self.suspend_fetch();
            self.step_down(Some(promised));
        }
    }

    pub(super) fn tick_campaign(&mut self, out: &mut Out) {
        let Role::Candidate(campaign) = &self.role else { return };
        let epoch = campaign.epoch;
        if campaign.until_ticks <= self.now_ticks {
            self.suspend_fetch();
            return self.step_down(None);
        }
        // Repeats Prepare to silent nodes, because the first may have been lost.
        if (campaign.until_ticks - self.now_ticks).is_multiple_of(self.options.resend_ticks) {
            let silent = campaign.contacted.iter().copied().filter(|node| !campaign.logs.contains_key(node));
            silent.for_each(|to| out.send(to, Message::Prepare { epoch }));
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// P2c for all log indexes at once: among the logs of a quorum, the longest one of the highest epoch contains every
/// entry that may have been chosen.
fn rank(log: LogSummary) -> (Option<Ballot>, u64) {
    mutant!(AdoptsShortestLog => return (log.accepted, u64::MAX - log.length));
    mutant!(AdoptsLongestLog => return (None, log.length));
    mutant!(AdoptsOwnLog => return (None, 0));
    (log.accepted, log.length)
}

/// An epoch is used only once: its round exceeds every round that the candidate has seen.
fn next_round(known_round: u64) -> Option<u64> {
    mutant!(EpochUsedAgain => return Some(known_round.max(1)));
    known_round.checked_add(1)
}

impl Campaign {
    /// The log to adopt: the one of the highest [`rank`]. Ties go to a log whose configuration is not joint, which needs
    /// fewer promises, and then to the candidate's own.
    fn most_up_to_date(&self, candidate: NodeId) -> Option<(&NodeId, &PromisedLog)> {
        self.voting_promises().max_by_key(|(node, log)| (rank(log.holds), log.previous.is_none(), **node == candidate))
    }

    /// An epoch begins only after a quorum has promised it.
    fn has_quorum(&self, configuration: &Configuration) -> bool {
        mutant!(EpochBeforeMajority => return true);
        self.promised.is_quorum(configuration)
    }

    /// A promise counts only for the epoch that it names.
    fn is_for_epoch(&self, epoch: Ballot) -> bool {
        mutant!(LatePromiseOfEpochCounts => return true);
        self.epoch == epoch
    }

    /// Whether a promise must be ignored, because it is non-voting and the same node has already sent a voting promise.
    /// The non-voting one was sent before the node recovered, and describes an incomplete log.
    fn is_superseded(&self, from: NodeId, votes: bool) -> bool {
        mutant!(LatePromiseReplacesVote => return false);
        !votes && self.promised.contains(from)
    }

    /// Records a promise. Only a voting one counts towards the quorum.
    fn record_promise(&mut self, from: NodeId, votes: bool, log: PromisedLog) {
        mutant!(CountsNonVoters => let votes = true);
        self.logs.insert(from, log);
        if votes {
            self.promised.add(from);
        }
    }
}

impl Log {
    /// Promises are counted in the configuration of the log to adopt, which includes the previous members while it is
    /// joint (rules 4 and 5 in [`super::members`]).
    fn configuration_of(&self, log: &PromisedLog) -> Configuration {
        let members = log.members.as_deref().unwrap_or(&self.initial_members).members().clone();
        mutant!(CountsByOwnMembers => let members = self.members().clone());
        mutant!(ElectsWithoutOldMembers => return members.into());
        Configuration { members, previous: log.previous.as_ref().map(|previous| previous.members().clone()) }
    }

    /// A new leader keeps its own commit index; the remaining adopted entries are committed with the epoch's first
    /// entry. The leader ignores the commit indexes in promises. A sender may have repaired its log with a snapshot of
    /// a later epoch, so its commit index may refer to different entries.
    fn initial_commit_index(&self, logs: &BTreeMap<NodeId, PromisedLog>, adopted: u64) -> u64 {
        mutant!(CommitsAsPromisesTell => return logs.values().fold(0, |n, it| it.holds.committed.max(n)).min(adopted));
        self.durable.committed
    }
}
