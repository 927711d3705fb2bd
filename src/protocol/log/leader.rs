//! The leader of an epoch: replication (phase 2), read confirmation, membership changes and leadership transfer.
//! [`super::campaign`] describes how an epoch begins.
//!
//! # Leadership transfer
//!
//! Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 3.10.
//!
//! 1. The leader continues until the successor has nearly caught up. It then holds back new entries, neither persisting
//!    nor sending them.
//! 2. When all sent entries are committed and the successor has them, the leader sends it Lead. All requests for these
//!    entries have completed by then.
//! 3. The successor campaigns immediately, without an election. On receiving its Prepare, the leader steps down and
//!    discards the held-back entries. Their requests wait for the new leader.
//!
//! Safety does not depend on these steps: the successor runs an ordinary campaign. If it does not, the leader resumes
//! after a short timeout.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::members::{Change, ChangeRefusal, Membership};
use super::state::Record;
use super::{Beginning, Command, Holding, Log, Message, Notice, Role};
use crate::Out;
use crate::quorum::{Members, Tally};
use crate::types::{Ballot, NodeId};

/// The most entries by which a follower outside the quorum may lag behind.
pub(super) const LATE_ENTRIES: u64 = 512;
/// How often the leader sends entries to a follower outside the quorum, in ticks. No commit waits for its sync, so it
/// syncs seldom.
pub(super) const LATE_TICKS: u64 = 5;

/// How long a leader waits until the successor has its log, in ticks.
const CATCH_UP_TICKS: u64 = 100;

/// How long it then waits for the successor's campaign.
const CAMPAIGN_TICKS: u64 = 10;

/// From so many missing entries on the leader holds new ones back.
const NEAR_ENTRIES: u64 = 256;

/// How a change begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begun {
    /// An entry was appended.
    Entered {
        /// The epoch in which it was appended.
        epoch: Ballot,
        /// Its slot.
        slot: u64,
    },
    /// The new node must first receive the log; a [`Notice`] reports the entry.
    Preparing,
}

/// A node that receives the log before it becomes a member or a learner.
#[derive(Debug, Clone, Hash)]
pub(super) struct JoiningNode {
    pub(super) node: NodeId,
    pub(super) address: Arc<str>,
    /// The slot up to which it must have the log to become a member.
    pub(super) goal: u64,
    heard_ticks: u64,
    /// Whether it becomes a learner. Then it stays here until an entry makes it one.
    pub(super) learns: bool,
    /// Whether the log has reported that it may become a learner.
    is_ready: bool,
}

/// A removed node that must still learn of its removal.
#[derive(Debug, Clone, Hash)]
pub(super) struct Removed {
    pub(super) node: NodeId,
    pub(super) address: Arc<str>,
    /// The entry that removed it.
    pub(super) slot: u64,
    /// When that entry was committed; since then the leader has waited for the node.
    since_ticks: Option<u64>,
}

/// The member that is to lead next.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct Successor {
    node: NodeId,
    until_ticks: u64,
    is_told: bool,
}

/// The state of a leader.
#[derive(Debug, Clone, Hash)]
pub(super) struct Leading {
    pub(super) epoch: Ballot,
    began: Beginning,
    /// The nodes that have promised: members, learners, a new node, and removed ones that do not know of their removal
    /// yet.
    pub(super) followers: BTreeMap<NodeId, Follower>,
    pub(super) newcomer: Option<JoiningNode>,
    pub(super) removed: Vec<Removed>,
    successor: Option<Successor>,
    /// The last slot that is durable on the leader's own disk.
    durable: u64,
    /// The last slot handed to the leader's own disk.
    flushed: u64,
    /// The last slot sent to any other node.
    handed: u64,
    waiting_reads: Vec<u64>,
    round: Round,
    asked_ticks: u64,
}

/// The leader's view of one follower.
#[derive(Debug, Clone, Hash)]
pub(super) struct Follower {
    /// The log that it described in its promise, perhaps without a vote. No entry is chosen or committed by it.
    holding: Holding,
    /// The last slot up to which its log equals the leader's; `None` until it is synchronised.
    matched: Option<u64>,
    /// The last slot sent.
    sent: u64,
    under_way: u32,
    sent_ticks: u64,
    /// Since when messages have been in flight without any growth of its log.
    waiting_since: u64,
    told_committed: u64,
    /// Whether it belongs to the quorum that gets entries at once. The leader batches entries for the other followers
    /// and sends them every fifth tick.
    prompt: bool,
    /// A client waits until this follower knows the commit index.
    awaited: bool,
    /// Its process has ended, and no message has arrived since.
    gone: bool,
}

/// Reads that wait until a majority confirms the leader.
#[derive(Debug, Clone, Default, Hash)]
struct Round {
    number: u64,
    reads: Vec<u64>,
    slot: u64,
    confirmed: Tally,
    asked_ticks: u64,
    /// Whether all members were asked, and not only the quorum.
    wide: bool,
}

impl Leading {
    /// The log is handed to the leader's own disk up to the start of the epoch, and to no other node.
    pub(super) fn new(epoch: Ballot, began: Beginning, followers: BTreeMap<NodeId, Follower>, now_ticks: u64) -> Self {
        Self {
            epoch,
            began,
            followers,
            newcomer: None,
            removed: Vec::new(),
            successor: None,
            durable: 0,
            flushed: began.start,
            handed: began.start,
            waiting_reads: Vec::new(),
            round: Round::default(),
            asked_ticks: now_ticks,
        }
    }

    /// Selects the followers that get entries at once; a thrifty leader selects just enough for a majority with itself.
    /// A follower whose answer is late is replaced, and stays replaced.
    fn appoint(&mut self, members: &Members, now: u64, most: usize) {
        let voters = self.followers.iter().filter(|(node, _)| members.contains(**node));
        let candidates = voters.filter(|(_, follower)| follower.matched.is_some());
        let mut order: Vec<_> =
            candidates.map(|(&node, follower)| (follower.is_overdue(now), !follower.prompt, node)).collect();
        order.sort_unstable();
        order.truncate(most);
        for (node, follower) in &mut self.followers {
            follower.prompt = order.iter().any(|(_, _, chosen)| chosen == node);
        }
    }

    /// The followers to ask first when a majority is needed; all if the quorum is incomplete.
    fn asked_first(&self, most: usize) -> Vec<NodeId> {
        let prompt = self.followers.iter().filter(|(_, follower)| follower.prompt).map(|(&node, _)| node);
        let prompt: Vec<NodeId> = prompt.collect();
        if prompt.len() < most { Vec::new() } else { prompt }
    }

    /// Whether this node was removed and must still learn of it.
    pub(super) fn removes(&self, node: NodeId) -> bool {
        self.removed.iter().any(|removed| removed.node == node)
    }

    /// The slot of the epoch's first own entry.
    pub(super) const fn start(&self) -> u64 {
        self.began.start
    }

    /// The last slot that a node has accepted in this epoch.
    fn counted(&self, node: NodeId) -> Option<u64> {
        self.followers.get(&node).and_then(Follower::counted)
    }

    /// The last slot up to which a follower has the leader's log.
    fn matched(&self, node: NodeId) -> Option<u64> {
        self.followers.get(&node)?.matched
    }

    /// A node has lost its memory: its earlier acceptances and confirmations no longer count, and the leader asks it
    /// again.
    pub(super) fn renewed(&mut self, node: NodeId) {
        self.followers.remove(&node);
        self.round.confirmed.remove(node);
    }

    pub(super) const fn flushed(&self) -> u64 {
        self.flushed
    }

    pub(super) const fn handed(&self) -> u64 {
        self.handed
    }

    /// Notes that another node was sent the log up to this slot.
    pub(super) fn hand(&mut self, slot: u64) {
        self.handed = self.handed.max(slot);
    }

    pub(super) const fn is_writing(&self, committed: u64) -> bool {
        committed < self.flushed
    }

    pub(super) const fn is_confirming(&self) -> bool {
        !self.round.reads.is_empty()
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = u64> + '_ {
        self.waiting_reads.iter().chain(&self.round.reads).copied()
    }

    /// The follower that has most of the log, among these nodes.
    fn best_follower(&self, among: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let followers = self.followers.iter().filter(|(node, follower)| among(node) && !follower.is_gone());
        let (node, _) = followers.max_by_key(|(node, _)| self.matched(**node))?;
        self.matched(*node).map(|_| *node)
    }
}

impl Log {
    /// The election has selected another coordinator, or none: this node stops leading.
    pub fn resign(&mut self) {
        self.suspend_fetch();
        self.step_down(None);
    }

    /// Appends a command; returns its epoch and slot, or `None` if this node does not lead. The next [`Log::flush`]
    /// sends the entry.
    pub fn append(&mut self, command: Command) -> Option<(Ballot, u64)> {
        let Role::Leader(leading) = &self.role else { return None };
        let epoch = leading.epoch;
        self.durable.entries.append(epoch, command);
        Some((epoch, self.durable.length()))
    }

    /// Begins a read from the state at the commit index; a [`Notice`] reports when the leader is confirmed and the read
    /// may be answered. `false` if this node does not lead.
    pub fn read(&mut self, read: u64) -> bool {
        let Role::Leader(leading) = &mut self.role else { return false };
        if mutant!(ReadJoinsRunningRound) && !leading.round.reads.is_empty() {
            leading.round.reads.push(read);
        } else {
            leading.waiting_reads.push(read);
        }
        true
    }

    pub(super) fn flush_leading(&mut self, out: &mut Out) {
        let holds_back = self.holds_back(out);
        let Role::Leader(leading) = &mut self.role else { return };
        // A batch grows until the previous one is committed, because the syncs on every node are the main cost.
        let (entries, committed) = (&self.durable.entries, self.durable.committed);
        // The batch with a membership change is committed only by its repetition.
        let completes_change =
            entries.members(committed, leading.flushed).is_some() && entries.next_members(leading.flushed).is_some();
        let grows = (holds_back || leading.is_writing(committed)) && !completes_change;
        let length = if grows { leading.flushed } else { entries.length() };
        self.send_entries(length, out);
        let Role::Leader(leading) = &mut self.role else { return };
        let epoch = leading.epoch;
        if length > leading.flushed {
            // The leader writes to its own disk after the sends, so that the followers write at the same time.
            let most = usize::try_from(length - leading.flushed).unwrap_or(usize::MAX);
            let entries = self.durable.entries.page(leading.flushed, most, usize::MAX);
            out.save(crate::Record::Log(Record::Append { after: leading.flushed, entries }));
            leading.flushed = length;
            out.send(self.id, Message::Accepted { epoch, length: Some(length) });
        }
        self.start_round(out);
    }

    /// Sends each follower the entries that it lacks up to a slot.
    fn send_entries(&mut self, length: u64, out: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        let Leading { followers, epoch, began, handed, .. } = &mut **leading;
        let pace = (self.now_ticks, self.options.window);
        let stays = |node| self.membership.members().contains(node) || self.learners.contains_key(&node);
        for (&to, follower) in followers {
            let mut accept = |after: u64, most: usize, began: Option<Beginning>| -> u64 {
                let most = most.min(usize::try_from(length.saturating_sub(after)).unwrap_or(usize::MAX));
                let entries = self.durable.entries.page(after, most, self.options.batch_bytes);
                let hash = self.durable.entries.hash_at(after).unwrap_or(0);
                let committed = self.durable.committed;
                let through = after + entries.len() as u64;
                *handed = (*handed).max(through);
                out.send(to, Message::Accept { epoch: *epoch, began, after, hash, entries, committed });
                through
            };
            let entries = &self.durable.entries;
            match follower.matched {
                None if follower.under_way == 0 && follower.sent_ticks < pace.0 => {
                    let agreed = follower.holding.agrees_through(began.accepted, began.length);
                    let pages = entries.page(agreed, self.options.batch_entries, self.options.batch_bytes).len() as u64;
                    // A follower fetches what does not fit into one message.
                    let whole =
                        agreed >= entries.base() && (agreed + pages >= began.start || mutant!(SynchronisesInPart));
                    follower.sent = if whole {
                        accept(agreed, self.options.batch_entries, Some(*began))
                    } else {
                        accept(length, 0, Some(*began))
                    };
                    follower.note_sent(pace.0, self.durable.committed);
                }
                None => {}
                Some(_) if follower.sent < entries.base() && follower.under_way == 0 => {
                    let is_time = follower.sent_ticks + self.options.idle_ticks <= pace.0;
                    if is_time {
                        accept(length, 0, Some(*began));
                        follower.note_sent(pace.0, self.durable.committed);
                    }
                }
                Some(_) if !follower.is_due(pace.0, length, stays(to)) => {}
                Some(_) => {
                    let news = follower.awaited && follower.told_committed < self.durable.committed;
                    let mut go_on = follower.sent < length || news;
                    while follower.under_way < pace.1 && go_on {
                        follower.sent = accept(follower.sent, self.options.batch_entries, None);
                        follower.note_sent(pace.0, self.durable.committed);
                        go_on = follower.sent < length;
                    }
                }
            }
        }
    }

    pub(super) fn on_accepted(&mut self, from: NodeId, epoch: Ballot, length: Option<u64>, out: &mut Out) {
        let own = from == self.id;
        let Role::Leader(leading) = &mut self.role else { return };
        if leading.epoch != epoch && !mutant!(AcceptedAcrossEpochs) {
            return;
        }
        // No follower can have an entry that was never sent.
        if length.is_some_and(|length| length > leading.flushed) {
            return out.ignore(from, "Accepted covers entries that were never sent");
        }
        if own {
            leading.durable = leading.durable.max(length.unwrap_or(0));
        } else {
            let Some(follower) = leading.followers.get_mut(&from) else { return };
            if length > follower.matched {
                follower.waiting_since = self.now_ticks;
            }
            follower.under_way = follower.under_way.saturating_sub(1);
            follower.gone = false;
            follower.matched = match length {
                // A follower is synchronised when it has the log up to the start of the epoch.
                Some(length) if length >= leading.began.start => Some(length),
                _ => None,
            };
            if let Some(length) = follower.matched {
                // The leader need not send what the follower has, and may have discarded it. After a late answer with a
                // lower length it would otherwise begin there.
                follower.sent = if follower.under_way == 0 { length } else { follower.sent.max(length) };
            }
            if follower.matched.is_some() && !follower.prompt {
                let (most, now) = (self.prompt_followers(), self.now_ticks);
                if let Role::Leader(leading) = &mut self.role {
                    leading.appoint(self.membership.members(), now, most);
                }
            }
            self.hear_newcomer(from);
            self.admit_newcomer();
        }
        self.advance_commit();
    }

    /// Entries that a quorum has accepted in this epoch are chosen, and so are all before them. A membership change is
    /// committed only together with its repetition: see [`super::members`].
    fn advance_commit(&mut self) {
        let Role::Leader(leading) = &self.role else { return };
        let members = if mutant!(CommitsByOldMembers) { self.before_change().members() } else { self.members() };
        let previous = self.joint_with(self.durable.length()).map(Membership::members);
        let counted = previous.filter(|_| !mutant!(CommitsWithoutOldMembers));
        let by_both = [members].into_iter().chain(counted).map(|members| self.accepted_by_majority(leading, members));
        let mut chosen = by_both.min().unwrap_or(0);
        if chosen < leading.began.start && !mutant!(CommitsByPromises) {
            return;
        }
        let (entries, committed) = (&self.durable.entries, self.durable.committed);
        if let Some((first, (last, _))) =
            entries.next_members(committed).zip(entries.members(committed, entries.length()))
        {
            let is_joint = previous.is_some() && !mutant!(ChangeNotRepeated);
            if is_joint && chosen >= last {
                self.enter(self.membership.clone());
            }
            if is_joint || chosen < last {
                chosen = chosen.min(first - 1);
            }
        }
        self.learn_committed(chosen);
    }

    /// The last slot that a majority of these members has accepted in this epoch.
    fn accepted_by_majority(&self, leading: &Leading, members: &Members) -> u64 {
        let has = |node| if node == self.id { leading.durable } else { leading.counted(node).unwrap_or_default() };
        let mut lengths: Vec<u64> = members.iter().map(has).collect();
        if mutant!(LeaverCountsItself) && !members.contains(self.id) {
            lengths.push(leading.durable);
        }
        if mutant!(LearnersVote) {
            lengths.extend(self.learning().filter_map(|node| leading.counted(node)));
        }
        if mutant!(FollowerCountsTwice) {
            lengths.extend_from_within(..1);
        }
        lengths.sort_unstable_by(|a, b| b.cmp(a));
        let needed = members.majority() - usize::from(mutant!(CommitsMinusOne));
        lengths.get(needed.saturating_sub(1)).copied().unwrap_or(0)
    }

    /// Starts a round of confirmations for the waiting reads, unless one is running or the epoch has committed nothing
    /// yet: before that, the leader may not know all committed entries.
    fn start_round(&mut self, out: &mut Out) {
        let (me, now, slot, most) = (self.id, self.now_ticks, self.durable.committed, self.prompt_followers());
        let Role::Leader(leading) = &mut self.role else { return };
        let early = slot < leading.began.start && !mutant!(ReadsBeforeEpochCommits);
        if leading.waiting_reads.is_empty() || !leading.round.reads.is_empty() || early {
            return;
        }
        let (number, reads) = (leading.round.number + 1, std::mem::take(&mut leading.waiting_reads));
        let epoch = leading.epoch;
        let first = leading.asked_first(most);
        let wide = first.is_empty();
        leading.round = Round { number, reads, slot, confirmed: Tally::default(), asked_ticks: now, wide };
        for to in self.membership.members().others(me).filter(|to| wide || first.contains(to)) {
            out.send(to, Message::Confirm { epoch, round: number });
        }
        self.on_confirmed(me, epoch, number, out);
        let has_left = mutant!(ReadsAfterTransfer) && self.has_told_successor();
        if has_left || mutant!(ReadsUnconfirmed) {
            self.members().clone().iter().for_each(|node| self.on_confirmed(node, epoch, number, out));
        }
    }

    pub(super) fn on_confirmed(&mut self, from: NodeId, epoch: Ballot, round: u64, _: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        let other = leading.round.number != round && !mutant!(ConfirmedAcrossRounds);
        if leading.epoch != epoch || other || !self.membership.members().contains(from) {
            return;
        }
        leading.round.confirmed.add(from);
        if leading.round.confirmed.is_majority(self.membership.members()) {
            let slot = leading.round.slot;
            let reads = std::mem::take(&mut leading.round.reads);
            self.notices.extend(reads.into_iter().map(|read| Notice::Readable { read, slot }));
        }
    }

    /// A client waits until a follower knows the commit index: the next [`Log::flush`] sends it the missing entries, or
    /// only the index.
    pub fn tell_committed(&mut self, to: NodeId) {
        let Role::Leader(leading) = &mut self.role else { return };
        if let Some(follower) = leading.followers.get_mut(&to) {
            follower.awaited = true;
        }
    }

    /// This node leaves the cluster: it sends all others the commit index at once.
    pub fn farewell(&mut self, out: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        leading.followers.values_mut().for_each(|follower| follower.awaited = true);
        let length = leading.flushed;
        self.send_entries(length, out);
    }

    /// The transport reports that a member's process has ended: messages in flight to it are lost.
    pub fn disconnected(&mut self, peer: NodeId) {
        let (most, now) = (self.prompt_followers(), self.now_ticks);
        let Role::Leader(leading) = &mut self.role else { return };
        if let Some(follower) = leading.followers.get_mut(&peer) {
            // Another follower takes its place in the quorum at once.
            follower.gone = true;
            leading.appoint(self.membership.members(), now, most);
        }
    }

    /// How many followers get entries at once.
    fn prompt_followers(&self) -> usize {
        let members = self.members();
        if self.options.thrifty { members.majority() - 1 } else { members.others(self.id).count() }
    }

    pub(super) fn tick_leading(&mut self, out: &mut Out) {
        let (now, options, committed) = (self.now_ticks, self.options, self.durable.committed);
        let most = self.prompt_followers();
        let Role::Leader(leading) = &mut self.role else { return };
        leading.appoint(self.membership.members(), now, most);
        let Leading { epoch, followers, removed, round, asked_ticks, waiting_reads, flushed: length, .. } =
            &mut **leading;
        let (length, hash) = (*length, self.durable.entries.hash_at(*length).unwrap_or(0));
        for (&to, follower) in followers.iter_mut() {
            // Measured since the oldest message in flight, because under load the last one was always sent just now.
            if follower.under_way > 0 && follower.waiting_since + options.resend_ticks <= now {
                follower.under_way = 0;
                follower.sent = follower.matched.unwrap_or(follower.sent);
            }
            let news = follower.told_committed < committed && follower.sent == length;
            let idle = follower.sent_ticks + options.idle_ticks <= now;
            if follower.matched.is_some() && follower.under_way == 0 && follower.sent == length && (news || idle) {
                let entries = Vec::new();
                out.send(to, Message::Accept { epoch: *epoch, began: None, after: length, hash, entries, committed });
                follower.note_sent(now, committed);
            }
        }
        if *asked_ticks + options.resend_ticks <= now {
            *asked_ticks = now;
            let others = self.membership.members().others(self.id);
            let removed = removed.iter().map(|removed| removed.node);
            let learners = self.learners.keys().copied().filter(|node| !self.membership.members().contains(*node));
            let all = others.chain(removed).chain(learners);
            let silent = all.filter(|node| !followers.contains_key(node));
            silent.for_each(|to| out.send(to, Message::Prepare { epoch: *epoch }));
        }
        if !round.reads.is_empty() && !round.wide && round.asked_ticks < now {
            // One of the nodes asked first is late, so the leader asks the others too.
            round.wide = true;
            let rest = self.membership.members().others(self.id).filter(|node| !round.confirmed.contains(*node));
            rest.for_each(|to| out.send(to, Message::Confirm { epoch: *epoch, round: round.number }));
        }
        if !round.reads.is_empty() && round.asked_ticks + options.resend_ticks <= now {
            waiting_reads.append(&mut round.reads);
        }
    }

    // Membership changes: [`super::members`] explains the rule.

    /// Begins a membership change. `None` if this node does not lead.
    ///
    /// # Errors
    /// The change is invalid, or cannot begin now.
    pub fn change(&mut self, change: &Change, out: &mut Out) -> Option<Result<Begun, ChangeRefusal>> {
        let (now, length) = (self.now_ticks, self.durable.length());
        let (settled, early) = (!self.durable.is_changing(), self.is_early() && !mutant!(ChangesTooSoon));
        let Role::Leader(leading) = &mut self.role else { return None };
        let next = match self.membership.after(change) {
            Ok(next) => next,
            Err(why) => return Some(Err(why)),
        };
        // See rule 3 in [`super::members`].
        if (!settled && !mutant!(ChangesOverlap)) || leading.newcomer.is_some() || early {
            return Some(Err(ChangeRefusal::Busy));
        }
        let epoch = leading.epoch;
        Some(Ok(match change {
            Change::Add { node, address } | Change::Learn { node, address } => {
                let (node, address) = (*node, address.clone());
                let learns = matches!(change, Change::Learn { .. });
                // The node may have been a member before; what the leader knew of it then is out of date.
                leading.followers.remove(&node);
                leading.removed.retain(|removed| removed.node != node);
                let (goal, heard_ticks, is_ready) = (length, now, false);
                leading.newcomer = Some(JoiningNode { node, address, goal, heard_ticks, learns, is_ready });
                self.note_correspondents();
                out.send(node, Message::Prepare { epoch });
                Begun::Preparing
            }
            Change::Update { .. } => Begun::Entered { epoch, slot: self.enter(next) },
            Change::Remove { node } => {
                let address = self.membership.addresses().get(node).cloned().unwrap_or_default();
                if *node != self.id {
                    leading.removed.push(Removed { node: *node, address, slot: length + 1, since_ticks: None });
                }
                let slot = self.enter(next);
                Begun::Entered { epoch, slot }
            }
        }))
    }

    /// Whether this node leads, and a follower accepts its entries.
    pub(crate) fn is_followed_by(&self, node: NodeId) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        leading.followers.get(&node).is_some_and(|follower| follower.matched.is_some() && !follower.is_gone())
    }

    /// Whether this node leads, but has committed no entry of its own epoch: until then it does not know which others are
    /// committed.
    pub(crate) fn is_early(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if self.durable.committed < leading.start())
    }

    /// Appends a membership as an entry; it is in force at once.
    fn enter(&mut self, next: Membership) -> u64 {
        if let Role::Leader(leading) = &self.role {
            self.durable.entries.append(leading.epoch, Command::Members(Arc::new(next)));
            self.update_membership();
        }
        self.durable.length()
    }

    /// The new node has sent a message.
    pub(super) fn hear_newcomer(&mut self, from: NodeId) {
        let now = self.now_ticks;
        if let Role::Leader(leading) = &mut self.role
            && let Some(newcomer) = leading.newcomer.as_mut().filter(|newcomer| newcomer.node == from)
        {
            newcomer.heard_ticks = now;
        }
    }

    /// Makes the new node a member once it has the log up to the slot noted when it was announced. An entry of the
    /// services makes it a learner.
    fn admit_newcomer(&mut self) {
        let Role::Leader(leading) = &mut self.role else { return };
        let Some(JoiningNode { node, goal, .. }) = leading.newcomer else { return };
        if leading.matched(node).is_none_or(|length| length < goal) && !mutant!(AdmitsTooEarly) {
            return;
        }
        let Some(newcomer) = &mut leading.newcomer else { return };
        if newcomer.learns {
            if !std::mem::replace(&mut newcomer.is_ready, true) {
                self.notices.push(Notice::Ready);
            }
            return;
        }
        let address = &newcomer.address;
        let next = self.membership.after(&Change::Add { node, address: address.clone() });
        let epoch = leading.epoch;
        leading.newcomer = None;
        let notice = match next {
            Ok(next) => {
                let slot = self.enter(next);
                // The new member must learn of its membership soon: until then, the others may need the vote of a node
                // that does not know of it.
                self.tell_committed(node);
                Notice::Joined { node, epoch, slot }
            }
            Err(why) => Notice::NotJoined { why: Some(why) },
        };
        self.notices.push(notice);
        self.note_correspondents();
    }

    /// The node that is brought up to date to become a member or a learner, and its address.
    pub(crate) fn newcomer(&self) -> Option<(NodeId, Arc<str>)> {
        let Role::Leader(leading) = &self.role else { return None };
        leading.newcomer.as_ref().map(|newcomer| (newcomer.node, newcomer.address.clone()))
    }

    /// Sets the learners, by the state of the services.
    pub fn set_learners(&mut self, learners: &BTreeMap<NodeId, Arc<str>>) {
        if self.learners == *learners {
            return;
        }
        let before = std::mem::replace(&mut self.learners, learners.clone());
        if let Role::Leader(leading) = &mut self.role {
            leading.newcomer.take_if(|newcomer| newcomer.learns && learners.contains_key(&newcomer.node));
            let stays = |node: &NodeId| {
                let joins = leading.newcomer.as_ref().is_some_and(|newcomer| newcomer.node == *node);
                learners.contains_key(node) || self.membership.members().contains(*node) || joins
            };
            let gone: Vec<NodeId> = before.into_keys().filter(|node| !stays(node)).collect();
            gone.iter().for_each(|node| _ = leading.followers.remove(node));
        }
        self.note_correspondents();
    }

    /// Stops waiting for a silent new node, and for removed nodes that know of their removal or do not answer.
    pub(super) fn tick_changing(&mut self, out: &mut Out) {
        let (now, committed, patience) = (self.now_ticks, self.durable.committed, self.options.newcomer_ticks);
        let resend = now.is_multiple_of(self.options.resend_ticks);
        let Role::Leader(leading) = &mut self.role else { return };
        let epoch = leading.epoch;
        match &leading.newcomer {
            Some(newcomer) if newcomer.heard_ticks + patience <= now => {
                leading.followers.remove(&newcomer.node);
                leading.newcomer = None;
                self.notices.push(Notice::NotJoined { why: Some(ChangeRefusal::Silent) });
                return self.note_correspondents();
            }
            Some(newcomer) if resend && !leading.followers.contains_key(&newcomer.node) => {
                out.send(newcomer.node, Message::Prepare { epoch });
            }
            _ => {}
        }
        if leading.removed.is_empty() {
            return;
        }
        let Leading { removed, followers, .. } = &mut **leading;
        removed.retain_mut(|removed| {
            if committed < removed.slot {
                return true;
            }
            let Some(follower) = followers.get(&removed.node) else { return false };
            let since = *removed.since_ticks.get_or_insert(now);
            let stays = !follower.knows(removed.slot) && since + patience > now;
            if !stays {
                followers.remove(&removed.node);
            }
            stays
        });
        self.note_correspondents();
    }

    /// The node that the pending change removes. A new leader informs that node too.
    pub(super) fn removed(&self) -> Option<Removed> {
        let ((slot, before), node) = (self.pending_change()?, self.leaving()?);
        let address = before.addresses().get(&node)?.clone();
        (node != self.id).then_some(Removed { node, address, slot, since_ticks: None })
    }

    /// Whether a new member has the entry that made it one, in this slot; for a learner, whether it also knows that the
    /// entry is committed. `None` if this node does not lead.
    #[must_use]
    pub fn is_aware(&self, node: NodeId, slot: u64) -> Option<bool> {
        let Role::Leader(leading) = &self.role else { return None };
        if self.members().contains(node) {
            return Some(leading.matched(node).is_some_and(|length| length >= slot));
        }
        Some(leading.followers.get(&node).is_some_and(|follower| follower.knows(slot)))
    }

    // Leadership transfer.

    /// Begins to hand the leader's place over: to this member, or else to the one that has most of the log. `false` if
    /// this node does not lead, or if there is no such member.
    pub fn hand_over(&mut self, to: Option<NodeId>) -> bool {
        let until_ticks = self.now_ticks + CATCH_UP_TICKS + 6 * self.latency_ticks;
        let Role::Leader(leading) = &mut self.role else { return false };
        let members = self.membership.members();
        let is_other = |node: &NodeId| members.contains(*node) && *node != self.id;
        let Some(node) = to.or_else(|| leading.best_follower(is_other)).filter(is_other) else { return false };
        if leading.successor.is_none_or(|successor| successor.node != node) {
            leading.successor = Some(Successor { node, until_ticks, is_told: false });
        }
        true
    }

    /// Whether the leader holds new entries back, because another member is about to lead. Tells that member when it has
    /// everything.
    fn holds_back(&mut self, out: &mut Out) -> bool {
        let (now, committed) = (self.now_ticks, self.durable.committed);
        let Role::Leader(leading) = &mut self.role else { return false };
        let (epoch, flushed) = (leading.epoch, leading.flushed());
        let Some(Successor { node, until_ticks, is_told }) = leading.successor else { return false };
        if until_ticks <= now {
            leading.successor = None;
            return false;
        }
        let Some(matched) = leading.matched(node).filter(|matched| matched + NEAR_ENTRIES >= flushed) else {
            return false;
        };
        if (matched < flushed || committed < flushed) && !mutant!(LeadsTooEarly) {
            self.tell_committed(node);
        } else if !is_told {
            let until_ticks = now + CAMPAIGN_TICKS + 3 * self.latency_ticks;
            leading.successor = Some(Successor { node, until_ticks, is_told: true });
            out.send(node, Message::Lead { epoch });
        }
        true
    }

    /// Whether the leader has told its successor to lead.
    fn has_told_successor(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.successor.is_some_and(|successor| successor.is_told))
    }

    /// The leader hands its place over to this node.
    pub(super) fn on_lead(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        let is_led = self.durable.promised == Some(epoch) && epoch.node == from && matches!(self.role, Role::Follower);
        if !is_led && !mutant!(AnyoneHandsOver) {
            return out.ignore(from, "the sender is not this node's leader");
        }
        self.notices.push(Notice::Succeeds);
    }
}

impl Follower {
    pub(super) const fn new(holding: Holding) -> Self {
        Self {
            holding,
            matched: None,
            sent: 0,
            under_way: 0,
            sent_ticks: 0,
            waiting_since: 0,
            told_committed: 0,
            prompt: false,
            awaited: false,
            gone: false,
        }
    }

    /// Whether its process has ended.
    const fn is_gone(&self) -> bool {
        self.gone
    }

    /// Whether an answer is late: more than a full tick has passed.
    const fn is_overdue(&self, now: u64) -> bool {
        self.gone || (self.under_way > 0 && self.waiting_since + 2 <= now)
    }

    /// Whether the leader must now send the follower what it lacks of a log of this length. Nodes that join or leave get
    /// it every tick, because a client waits until they have joined or know of their removal.
    const fn is_due(&self, now: u64, length: u64, stays: bool) -> bool {
        let ticks = if stays { LATE_TICKS } else { 1 };
        self.prompt
            || self.awaited
            || self.sent_ticks + ticks <= now
            || length.saturating_sub(self.sent) >= LATE_ENTRIES
    }

    /// The last slot that it has accepted in this epoch.
    fn counted(&self) -> Option<u64> {
        self.matched.or_else(|| mutant!(CommitsByPromises).then_some(self.holding.length))
    }

    /// Whether it has the log up to this slot, and was told that this much is committed.
    fn knows(&self, slot: u64) -> bool {
        self.under_way == 0 && self.told_committed >= slot && self.matched.is_some_and(|length| length >= slot)
    }

    const fn note_sent(&mut self, now: u64, committed: u64) {
        if self.under_way == 0 {
            self.waiting_since = now;
        }
        self.under_way += 1;
        self.sent_ticks = now;
        self.told_committed = committed;
        self.awaited = false;
    }
}
