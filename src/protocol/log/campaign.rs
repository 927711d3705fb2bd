//! Phase 1: a candidate collects promises for a new epoch, and adopts the log with which the epoch begins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::entries::Entry;
use super::fetch::{Fetching, Purpose};
use super::leader::{Follower, Leading};
use super::members::Membership;
use super::state::Record;
use super::{Beginning, Command, Holding, Log, Message, Notice, Role};
use crate::Out;
use crate::quorum::{Configuration, Tally};
use crate::types::{Ballot, NodeId};

/// The log that a promise describes.
#[derive(Debug, Clone, Hash)]
pub(super) struct Promised {
    pub(super) holds: Holding,
    /// The last membership in it; `None` for the initial members.
    pub(super) members: Option<Arc<Membership>>,
    /// The one before, if its configuration is joint.
    pub(super) previous: Option<Arc<Membership>>,
}

/// The state of a node that collects promises.
#[derive(Debug, Clone, Hash)]
pub(super) struct Campaign {
    epoch: Ballot,
    promised: Tally,
    holdings: BTreeMap<NodeId, Promised>,
    /// The nodes that were asked: the known members, and those in logs that may be adopted.
    asked: BTreeSet<NodeId>,
    /// The log to adopt, once a majority has promised.
    adopted: Option<Holding>,
    until_ticks: u64,
}

impl Campaign {
    pub(super) const fn epoch(&self) -> Ballot {
        self.epoch
    }

    /// A node has lost its memory, so its earlier promise no longer counts.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.promised.remove(node);
        self.holdings.remove(&node);
    }

    /// The promises that count.
    pub(super) fn votes(&self) -> impl Iterator<Item = (&NodeId, &Promised)> {
        self.holdings.iter().filter(|(node, _)| self.promised.contains(**node))
    }

    /// The memberships in the logs of the nodes that promised.
    pub(super) fn memberships(&self) -> impl Iterator<Item = &Membership> {
        self.holdings.values().flat_map(|log| log.members.iter().chain(&log.previous)).map(Arc::as_ref)
    }

    /// The fetch of the adopted log makes progress, so the campaign lasts at least until this tick.
    pub(super) fn extend(&mut self, until_ticks: u64) {
        self.until_ticks = self.until_ticks.max(until_ticks);
    }
}

impl Log {
    /// The election has selected this node as leader: it asks a majority for an epoch.
    pub fn campaign(&mut self, out: &mut Out) {
        if !matches!(self.role, Role::Follower) {
            return;
        }
        let promised = self.durable.promised.map_or(0, |epoch| epoch.round);
        let more = u64::from(!mutant!(EpochUsedAgain));
        let may = self.votes() && self.members().contains(self.id);
        let Some(round) = promised.max(self.highest_round).max(1 - more).checked_add(more).filter(|_| may) else {
            // A node that has lost its memory, or is no member, has no vote and cannot lead.
            self.notices.push(Notice::Deposed(None));
            return;
        };
        let epoch = Ballot { round, node: self.id };
        self.suspend_fetch();
        self.highest_round = round;
        let until_ticks = self.now_ticks + self.options.campaign_ticks;
        let (promised, holdings) = (Tally::default(), BTreeMap::new());
        let asked = self.members().iter().collect();
        self.role = Role::Candidate(Campaign { epoch, promised, holdings, asked, adopted: None, until_ticks });
        self.save(Record::Promise { epoch }, out);
        for to in self.membership.members().others(self.id) {
            out.send(to, Message::Prepare { epoch });
        }
        self.on_promise(self.id, epoch, true, self.promised_log(), out);
    }

    /// This node's log, as its promises describe it.
    pub(super) fn promised_log(&self) -> Promised {
        let (members, previous) = self.memberships_at(self.durable.length());
        Promised { holds: self.holding(), members, previous }
    }

    pub(super) fn on_promise(&mut self, from: NodeId, epoch: Ballot, votes: bool, log: Promised, out: &mut Out) {
        self.hear_newcomer(from);
        match &mut self.role {
            Role::Candidate(campaign) if campaign.epoch == epoch || mutant!(LatePromiseOfEpochCounts) => {
                if !campaign.asked.contains(&from) {
                    return out.ignore(from, "Promise from a non-member");
                }
                // The node had sent this one before it had recovered: its log then lacked what its vote stands for.
                if !votes && campaign.promised.contains(from) && !mutant!(LatePromiseReplacesVote) {
                    return out.ignore(from, "non-voting Promise after a voting one");
                }
                campaign.holdings.insert(from, log);
                if votes || mutant!(CountsNonVoters) {
                    campaign.promised.add(from);
                }
                self.adopt_if_promised(out);
            }
            Role::Leader(leading) if leading.epoch == epoch && from != self.id => {
                let newcomer = leading.newcomer.as_ref().is_some_and(|newcomer| newcomer.node == from);
                let belongs = self.membership.members().contains(from) || self.learners.contains_key(&from);
                if !newcomer && !leading.removes(from) && !belongs {
                    return out.ignore(from, "Promise from a non-member");
                }
                leading.followers.entry(from).or_insert_with(|| Follower::new(log.holds));
            }
            _ => {}
        }
    }

    /// Of the logs of a majority, the longest one of the highest epoch contains every entry that may be chosen. The
    /// promises must be a quorum of the configuration of that log.
    fn adopt_if_promised(&mut self, out: &mut Out) {
        let Role::Candidate(campaign) = &mut self.role else { return };
        if campaign.adopted.is_some() {
            return;
        }
        let best = campaign.votes().max_by_key(|(node, Promised { holds, previous, .. })| {
            // Of equal logs, one whose node knows that its last change is chosen needs fewer promises.
            let own = (previous.is_none(), **node == self.id);
            match () {
                () if mutant!(AdoptsShortestLog) => (holds.accepted, u64::MAX - holds.length, own),
                () if mutant!(AdoptsLongestLog) => (None, holds.length, own),
                () if mutant!(AdoptsOwnLog) => (None, 0, own),
                () => (holds.accepted, holds.length, own),
            }
        });
        let Some((&best, Promised { holds, members, previous })) = best else { return };
        let members = members.as_deref().unwrap_or(&self.initial_members).members();
        let members = if mutant!(CountsByOwnMembers) { self.membership.members() } else { members }.clone();
        let previous = previous.as_ref().filter(|_| !mutant!(ElectsWithoutOldMembers));
        let configuration = Configuration { members, previous: previous.map(|previous| previous.members().clone()) };
        let holds = *holds;
        if !configuration.members.contains(self.id) {
            return self.step_down(None);
        }
        if !campaign.promised.is_quorum(&configuration) && !mutant!(EpochBeforeMajority) {
            let epoch = campaign.epoch;
            let unasked: Vec<NodeId> =
                configuration.nodes().iter().filter(|node| campaign.asked.insert(*node)).collect();
            if !unasked.is_empty() {
                self.note_correspondents();
            }
            return unasked.into_iter().for_each(|to| out.send(to, Message::Prepare { epoch }));
        }
        campaign.adopted = Some(holds);
        let epoch = campaign.epoch;
        if best == self.id || (holds.accepted, holds.length) == self.durable.rank() {
            return self.begin(None, out);
        }
        let agreed = self.holding().agrees_through(holds.accepted, holds.length);
        let Some(hash) = self.durable.entries.hash_at(agreed) else { return self.step_down(None) };
        let fetching = Fetching::new(Some(epoch), best, Purpose::Adopt, agreed, hash, holds.length);
        if agreed >= holds.length {
            return self.begin(Some(fetching), out);
        }
        self.fetch(fetching);
        self.ask_for_more(out);
    }

    /// Begins the epoch with the adopted log and an empty entry.
    pub(super) fn begin(&mut self, fetched: Option<Fetching>, out: &mut Out) {
        let Role::Candidate(campaign) = &mut self.role else { return };
        let Some(adopted) = campaign.adopted else { return };
        let epoch = campaign.epoch;
        let holdings = std::mem::take(&mut campaign.holdings);
        let command = if adopted.length == 0 { self.first_entry.clone() } else { Command::Noop };
        let record = match fetched {
            Some(fetched) => {
                let first = Entry::after(fetched.last_hash(), epoch, command);
                fetched.record(epoch, Some(first))
            }
            None => {
                let first = Entry::after(self.durable.entries.last_hash(), epoch, command);
                Record::Sync { epoch, after: self.durable.length(), entries: vec![first] }
            }
        };
        self.save(record, out);
        let start = self.durable.length();
        let began = Beginning { accepted: adopted.accepted, length: adopted.length, start };
        self.note_correspondents();
        // The commit index of a promise says nothing about this log. A repair may have given its sender a snapshot of a later
        // epoch than this one, with other entries in these slots. So they are committed with the first entry of this epoch.
        if mutant!(CommitsAsPromisesTell) {
            let told = holdings.values().map(|log| log.holds.committed).max().unwrap_or(0);
            self.learn_committed(told.min(adopted.length));
        }
        let votes = |node| self.members().contains(node) || self.leaving() == Some(node);
        let others = holdings.into_iter().filter(|(node, _)| *node != self.id && votes(*node));
        let followers: BTreeMap<NodeId, Follower> =
            others.map(|(node, log)| (node, Follower::new(log.holds))).collect();
        let mut leading = Leading::new(epoch, began, followers, self.now_ticks);
        leading.removed.extend(self.removed());
        self.role = Role::Leader(Box::new(leading));
        self.notices.push(Notice::Established(epoch));
        // A learner has no part in the campaign, and hears only now of the new leader.
        self.learning().for_each(|node| out.send(node, Message::Prepare { epoch }));
        out.send(self.id, Message::Accepted { epoch, length: Some(start) });
    }

    pub(super) fn on_reject(&mut self, from: NodeId, epoch: Ballot, promised: Ballot, out: &mut Out) {
        let known = self.durable.promised.map_or(0, |promised| promised.round).max(self.highest_round);
        let asked = match &self.role {
            Role::Follower => false,
            Role::Candidate(campaign) => campaign.asked.contains(&from),
            Role::Leader(leading) => {
                let newcomer = leading.newcomer.as_ref().is_some_and(|newcomer| newcomer.node == from);
                newcomer || leading.removes(from) || leading.followers.contains_key(&from)
            }
        };
        if !(asked || self.members().contains(from))
            || promised <= epoch
            || promised.round > known.saturating_add(super::MAX_ROUND_LEAP)
        {
            return out.ignore(from, "invalid Reject");
        }
        self.highest_round = known.max(promised.round);
        let running = match &self.role {
            Role::Follower => return,
            Role::Candidate(campaign) => campaign.epoch,
            Role::Leader(leading) => leading.epoch,
        };
        if running == epoch {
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
            let silent = campaign.asked.iter().copied().filter(|node| !campaign.holdings.contains_key(node));
            silent.for_each(|to| out.send(to, Message::Prepare { epoch }));
        }
    }
}
