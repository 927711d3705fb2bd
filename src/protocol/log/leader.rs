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

use super::follower::covers_initial_log;
use super::members::{Change, ChangeRefusal, Membership};
use super::state::Record;
use super::{Command, EpochStart, Log, LogSummary, Message, Notice, Role};
use crate::Out;
use crate::quorum::{Members, Tally};
use crate::types::{Ballot, NodeId};

/// The maximum number of entries by which a follower outside the quorum may lag.
pub(super) const MAX_LAG_ENTRIES: u64 = 512;
/// How often the leader sends entries to a follower outside the quorum, in ticks. No commit waits for that follower, so
/// it can sync its disk less often.
pub(super) const LAZY_SEND_TICKS: u64 = 5;

/// The limits of a batch. Every node saves and applies a batch in one step, during which it sends no heartbeat.
pub(super) const MAX_BATCH_ENTRIES: usize = 2048;
pub(super) const MAX_BATCH_BYTES: usize = 512 << 10;

/// In a stable cluster, a member gets one empty Accept in this many intervals of `Options::idle_ticks`.
const QUIET_IDLES: u64 = 5;

/// How long a leadership transfer waits for the successor to catch up, in ticks.
const CATCH_UP_TICKS: u64 = 100;

/// How long a leadership transfer waits for the successor's campaign once the successor has caught up, in ticks.
const CAMPAIGN_TICKS: u64 = 10;

/// During a leadership transfer, the leader holds back new entries once the successor lags by no more than this many
/// entries.
const TRANSFER_LAG_ENTRIES: u64 = 256;

/// The first step of a membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Begun {
    /// An entry was appended.
    Entered {
        /// The entry's epoch.
        epoch: Ballot,
        /// The entry's slot.
        slot: u64,
    },
    /// The new node must first receive the log; a `Notice` reports the entry.
    Preparing,
}

/// A node that receives the log before it becomes a member or a learner.
#[derive(Debug, Clone, Hash)]
pub(super) struct JoiningNode {
    pub(super) node: NodeId,
    pub(super) address: Arc<str>,
    /// The node must have the log up to this slot before it becomes a member.
    pub(super) goal: u64,
    contact_ticks: u64,
    /// Whether it joins as a learner. A learner counts as joining until the entry that adds it is applied.
    pub(super) learns: bool,
    /// Whether [`Notice::Ready`] was emitted for it.
    is_ready: bool,
    /// The tick at which the addition began.
    since_ticks: u64,
    /// Whether it has reported that it has the state beyond the log.
    has_state: bool,
}

/// A removed node that must still learn of its removal.
#[derive(Debug, Clone, Hash)]
pub(super) struct Removed {
    pub(super) node: NodeId,
    pub(super) address: Arc<str>,
    /// The slot of the entry that removed it.
    pub(super) slot: u64,
    /// The tick at which the removal was committed, which starts the timeout for notifying the node.
    since_ticks: Option<u64>,
}

/// The target of a leadership transfer.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct Successor {
    node: NodeId,
    until_ticks: u64,
    is_notified: bool,
}

/// The state of a leader.
#[derive(Debug, Clone, Hash)]
pub(super) struct Leading {
    pub(super) epoch: Ballot,
    began: EpochStart,
    /// The nodes that have promised: members, learners, a new node, and removed ones that do not know of their removal
    /// yet.
    pub(super) followers: BTreeMap<NodeId, Follower>,
    pub(super) newcomer: Option<JoiningNode>,
    pub(super) removed: Vec<Removed>,
    successor: Option<Successor>,
    /// The last slot that is durable on the leader's own disk.
    durable: u64,
    /// The last slot submitted to the leader's own disk.
    pub(super) flushed: u64,
    /// The last slots of the batches that were not committed when a later batch was flushed.
    earlier_batches: Vec<u64>,
    /// The last slot sent to any other node.
    pub(super) last_sent: u64,
    waiting_reads: Vec<u64>,
    round: ReadRound,
    request_ticks: u64,
}

/// The leader's view of one follower.
#[derive(Debug, Clone, Hash)]
pub(super) struct Follower {
    /// The follower's log as reported in its promise, which may be non-voting. It never counts towards a commit.
    holding: LogSummary,
    /// The last slot up to which its log equals the leader's; `None` until it is synchronised.
    matched: Option<u64>,
    /// The last slot sent.
    sent: u64,
    in_flight: u32,
    sent_ticks: u64,
    /// The tick since which messages have been in flight to the follower without its log growing.
    waiting_since: u64,
    sent_committed: u64,
    /// Whether the follower belongs to the quorum that gets new entries at once. The other followers get entries in
    /// batches, every fifth tick.
    in_quorum: bool,
    /// Whether a client waits for this follower to learn the commit index.
    needs_commit: bool,
    /// Whether the follower's process has exited, and no message has arrived from it since.
    is_down: bool,
}

/// A batch of reads that waits until a majority has confirmed the leader's epoch.
#[derive(Debug, Clone, Default, Hash)]
struct ReadRound {
    number: u64,
    reads: Vec<u64>,
    slot: u64,
    confirmed: Tally,
    request_ticks: u64,
    /// Whether Confirm was sent to all members, not only to the quorum.
    is_broadcast: bool,
}

impl Leading {
    /// Creates the state of a new leader, which has flushed its log up to the epoch's first entry and sent nothing
    /// later.
    pub(super) fn new(epoch: Ballot, began: EpochStart, followers: BTreeMap<NodeId, Follower>, now_ticks: u64) -> Self {
        Self {
            epoch,
            began,
            followers,
            newcomer: None,
            removed: Vec::new(),
            successor: None,
            durable: 0,
            flushed: began.start,
            earlier_batches: Vec::new(),
            last_sent: began.start,
            waiting_reads: Vec::new(),
            round: ReadRound::default(),
            request_ticks: now_ticks,
        }
    }

    /// Selects the followers that get new entries at once. A thrifty leader selects just enough followers to form a
    /// majority with itself. A follower that responds late is replaced, and stays out of the quorum even after it
    /// responds again.
    fn select_quorum(&mut self, members: &Members, now: u64, limit: usize) {
        let voters = self.followers.iter().filter(|(node, _)| members.contains(**node));
        let candidates = voters.filter(|(_, follower)| follower.matched.is_some());
        let mut order: Vec<_> =
            candidates.map(|(&node, follower)| (follower.is_overdue(now), !follower.in_quorum, node)).collect();
        order.sort_unstable();
        order.truncate(limit);
        for (node, follower) in &mut self.followers {
            follower.in_quorum = order.iter().any(|(_, _, chosen)| chosen == node);
        }
    }

    /// The followers to contact first when a majority is needed. If the quorum has too few followers, the result is
    /// empty, which means that all must be contacted.
    fn preferred_quorum(&self, limit: usize) -> Vec<NodeId> {
        let quorum = self.followers.iter().filter(|(_, follower)| follower.in_quorum);
        let nodes: Vec<NodeId> = quorum.map(|(&node, _)| node).collect();
        if nodes.len() < limit { Vec::new() } else { nodes }
    }

    /// Whether a node is catching up to join, or was removed and must still learn of it.
    pub(super) fn is_joining_or_leaving(&self, node: NodeId) -> bool {
        self.is_joining(node) || self.removed.iter().any(|removed| removed.node == node)
    }

    fn is_joining(&self, node: NodeId) -> bool {
        self.newcomer.as_ref().is_some_and(|newcomer| newcomer.node == node)
    }

    /// The slot of the first entry appended in this epoch.
    pub(super) const fn start(&self) -> u64 {
        self.began.start
    }

    /// The last slot up to which a follower has the leader's log.
    fn matched(&self, node: NodeId) -> Option<u64> {
        self.followers.get(&node)?.matched
    }

    /// Discards the acceptances and confirmations of a node that has lost its durable state. It will get a new Prepare.
    pub(super) fn discard_votes(&mut self, node: NodeId) {
        self.followers.remove(&node);
        self.round.confirmed.remove(node);
        self.newcomer.iter_mut().for_each(|newcomer| newcomer.has_state &= newcomer.node != node);
    }

    pub(super) const fn is_writing(&self, committed: u64) -> bool {
        committed < self.flushed
    }

    /// How many flushed batches are not committed yet.
    pub(super) fn batches_in_flight(&self, committed: u64) -> u32 {
        self.earlier_batches.iter().chain([&self.flushed]).map(|last| u32::from(committed < *last)).sum()
    }

    /// Postpones the repetition of a read round by one tick, if the round waits for one of these peers. A new round would
    /// discard that peer's confirmation.
    pub(super) fn postpone_read_round(&mut self, peers: &[NodeId]) {
        let round = &mut self.round;
        if round.is_broadcast && peers.iter().any(|peer| !round.confirmed.contains(*peer)) {
            round.request_ticks += 1;
        }
    }

    pub(super) const fn is_confirming(&self) -> bool {
        !self.round.reads.is_empty()
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = u64> + '_ {
        self.waiting_reads.iter().chain(&self.round.reads).copied()
    }

    /// The live follower with the longest matching log, among these nodes.
    fn best_follower(&self, among: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let followers = self.followers.iter().filter(|(node, follower)| among(node) && !follower.is_down);
        let (node, _) = followers.max_by_key(|(node, _)| self.matched(**node))?;
        self.matched(*node).map(|_| *node)
    }
}

impl Log {
    /// Stops leading, because the election has selected another coordinator, or none.
    pub(crate) fn resign(&mut self) {
        self.suspend_fetch();
        self.step_down(None);
    }

    /// Appends a command; returns its epoch and slot, or `None` if this node does not lead. The next [`Log::flush`]
    /// sends the entry.
    pub(crate) fn append(&mut self, command: Command) -> Option<(Ballot, u64)> {
        let Role::Leader(leading) = &self.role else { return None };
        let epoch = leading.epoch;
        self.durable.entries.append(epoch, command);
        Some((epoch, self.durable.length()))
    }

    /// Begins a linearizable read. A `Notice` reports when a majority has confirmed the leadership, and gives the
    /// read index. Returns `false` if this node does not lead.
    pub fn read(&mut self, read: u64) -> bool {
        let Role::Leader(leading) = &mut self.role else { return false };
        leading.queue_read(read);
        true
    }

    pub(super) fn flush_leading(&mut self, out: &mut Out) {
        let holds_back = self.holds_back_entries(out) || self.is_window_full();
        let Role::Leader(leading) = &mut self.role else { return };
        // While the window is full, new entries wait until an earlier batch is committed. Larger batches mean fewer disk
        // syncs, which are the main cost of a write.
        let (entries, committed) = (&self.durable.entries, self.durable.committed);
        // A membership change is committed only with its second entry, so that entry must not wait for the commit.
        let completes_change =
            entries.members(committed, leading.flushed).is_some() && entries.next_members(leading.flushed).is_some();
        let grows = holds_back && !completes_change;
        let batch = if grows { Vec::new() } else { entries.page(leading.flushed, MAX_BATCH_ENTRIES, MAX_BATCH_BYTES) };
        let length = leading.flushed + batch.len() as u64;
        self.send_entries(length, out);
        let Role::Leader(leading) = &mut self.role else { return };
        let epoch = leading.epoch;
        if length > leading.flushed {
            // The leader writes to its own disk after the sends, so that the followers write at the same time.
            out.save(crate::Record::Log(Record::Append { after: leading.flushed, entries: batch }));
            leading.earlier_batches.push(std::mem::replace(&mut leading.flushed, length));
            leading.earlier_batches.retain(|last| committed < *last);
            out.send(self.id, Message::Accepted { epoch, length: Some(length) });
        }
        self.start_read_round(out);
    }

    /// Sends each follower the entries that it lacks up to a slot.
    fn send_entries(&mut self, length: u64, out: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        let Leading { followers, epoch, began, last_sent, .. } = &mut **leading;
        let (now, committed) = (self.now_ticks, self.durable.committed);
        let window = self.options.window.saturating_add(self.extra_batches);
        let stays = |node| self.membership.members().contains(node) || self.learners.contains_key(&node);
        for (&to, follower) in followers {
            let mut accept = |after: u64, limit: usize, began: Option<EpochStart>| -> u64 {
                let limit = limit.min(usize::try_from(length.saturating_sub(after)).unwrap_or(usize::MAX));
                let entries = self.durable.entries.page(after, limit, self.options.batch_bytes);
                let hash = self.durable.entries.hash_at(after).unwrap_or(0);
                let through = after + entries.len() as u64;
                *last_sent = (*last_sent).max(through);
                out.send(to, Message::Accept { epoch: *epoch, began, after, hash, entries, committed });
                through
            };
            let entries = &self.durable.entries;
            match follower.matched {
                None if follower.in_flight == 0 && follower.sent_ticks < now => {
                    let agreed = follower.holding.agrees_through(began.accepted, began.length);
                    let pages = entries.page(agreed, self.options.batch_entries, self.options.batch_bytes).len() as u64;
                    // If the missing entries do not fit into one message, the follower fetches them itself.
                    let whole = agreed >= entries.base() && covers_initial_log(agreed + pages, began.start);
                    follower.sent = if whole {
                        accept(agreed, self.options.batch_entries, Some(*began))
                    } else {
                        accept(length, 0, Some(*began))
                    };
                    follower.record_send(now, committed);
                }
                None => {}
                Some(_) if follower.sent < entries.base() && follower.in_flight == 0 => {
                    let is_idle = follower.sent_ticks + self.options.idle_ticks <= now;
                    if is_idle {
                        accept(length, 0, Some(*began));
                        follower.record_send(now, committed);
                    }
                }
                Some(_) if !follower.is_send_due(now, length, stays(to)) => {}
                Some(_) => {
                    let has_update = follower.needs_commit && follower.sent_committed < committed;
                    let mut has_more = follower.sent < length || has_update;
                    while follower.in_flight < window && has_more {
                        follower.sent = accept(follower.sent, self.options.batch_entries, None);
                        follower.record_send(now, committed);
                        has_more = follower.sent < length;
                    }
                }
            }
        }
    }

    pub(super) fn on_accepted(&mut self, from: NodeId, epoch: Ballot, length: Option<u64>, out: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        if !leading.is_for_epoch(epoch) {
            return;
        }
        // Ignores a response that reports more entries than this leader has sent, because no follower can have them.
        if length.is_some_and(|length| length > leading.flushed) {
            return out.ignore(from, "Accepted covers entries that were never sent");
        }
        if from == self.id {
            leading.durable = leading.durable.max(length.unwrap_or(0));
        } else {
            let Some(follower) = leading.followers.get_mut(&from) else { return };
            if length > follower.matched {
                follower.waiting_since = self.now_ticks;
            }
            follower.in_flight = follower.in_flight.saturating_sub(1);
            follower.is_down = false;
            // A follower is synchronised when it has the log up to the start of the epoch.
            follower.matched = length.filter(|length| *length >= leading.began.start);
            if let Some(length) = follower.matched {
                // Skips entries that the follower already has: the leader may have compacted them. Otherwise a delayed
                // response with a lower length would make the leader resume from a compacted slot.
                follower.sent = if follower.in_flight == 0 { length } else { follower.sent.max(length) };
            }
            if follower.matched.is_some() && !follower.in_quorum {
                let (limit, now) = (self.quorum_followers(), self.now_ticks);
                if let Role::Leader(leading) = &mut self.role {
                    leading.select_quorum(self.membership.members(), now, limit);
                }
            }
            self.reset_join_timeout(from);
            self.admit_newcomer();
        }
        self.advance_commit();
    }

    /// Advances the commit index to the last entry that a quorum has accepted in this epoch. A membership change is
    /// committed only together with its second entry, which ends the joint phase: see [`super::members`].
    fn advance_commit(&mut self) {
        let Role::Leader(leading) = &self.role else { return };
        let mut chosen = self.accepted_by_quorum(leading);
        if !leading.may_commit(chosen) {
            return;
        }
        let (entries, committed) = (&self.durable.entries, self.durable.committed);
        if let Some((first, (last, _))) =
            entries.next_members(committed).zip(entries.members(committed, entries.length()))
        {
            let is_joint = self.needs_second_entry();
            if is_joint && chosen >= last {
                self.append_membership(self.membership.clone());
            }
            if is_joint || chosen < last {
                chosen = chosen.min(first - 1);
            }
        }
        self.learn_committed(chosen);
    }

    /// Sends Confirm for the waiting reads, unless an earlier batch of reads is still being confirmed.
    fn start_read_round(&mut self, out: &mut Out) {
        let (me, now, slot, limit) = (self.id, self.now_ticks, self.durable.committed, self.quorum_followers());
        let Role::Leader(leading) = &mut self.role else { return };
        if leading.waiting_reads.is_empty() || leading.is_confirming() || !leading.may_read(slot) {
            return;
        }
        let (number, reads) = (leading.round.number + 1, std::mem::take(&mut leading.waiting_reads));
        let epoch = leading.epoch;
        let first = leading.preferred_quorum(limit);
        let is_broadcast = first.is_empty();
        leading.round =
            ReadRound { number, reads, slot, confirmed: Tally::default(), request_ticks: now, is_broadcast };
        for to in self.membership.members().others(me).filter(|to| is_broadcast || first.contains(to)) {
            out.send(to, Message::Confirm { epoch, round: number });
        }
        self.count_own_confirmation(epoch, number, out);
    }

    pub(super) fn on_confirmed(&mut self, from: NodeId, epoch: Ballot, round: u64, _: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        if !leading.is_current_round(epoch, round) || !self.membership.members().contains(from) {
            return;
        }
        leading.round.confirmed.add(from);
        if leading.round.confirmed.is_majority(self.membership.members()) {
            let slot = leading.round.slot;
            let reads = std::mem::take(&mut leading.round.reads);
            self.notices.extend(reads.into_iter().map(|read| Notice::Readable { read, slot }));
        }
    }

    /// Makes the next [`Log::flush`] send a follower the commit index and any missing entries, because a client of that
    /// follower is waiting for them.
    pub(crate) fn notify_committed(&mut self, to: NodeId) {
        let Role::Leader(leading) = &mut self.role else { return };
        if let Some(follower) = leading.followers.get_mut(&to) {
            follower.needs_commit = true;
        }
    }

    /// Sends all followers the commit index at once, before this node leaves the cluster.
    pub(crate) fn broadcast_committed(&mut self, out: &mut Out) {
        let Role::Leader(leading) = &mut self.role else { return };
        leading.followers.values_mut().for_each(|follower| follower.needs_commit = true);
        let length = leading.flushed;
        self.send_entries(length, out);
    }

    /// The transport reports that a member's process has ended: messages in flight to it are lost.
    pub(crate) fn disconnected(&mut self, peer: NodeId) {
        let (limit, now) = (self.quorum_followers(), self.now_ticks);
        let Role::Leader(leading) = &mut self.role else { return };
        if let Some(follower) = leading.followers.get_mut(&peer) {
            // Another follower replaces it in the quorum at once.
            follower.is_down = true;
            leading.select_quorum(self.membership.members(), now, limit);
        }
    }

    /// How many followers get entries at once.
    fn quorum_followers(&self) -> usize {
        let members = self.members();
        if self.options.thrifty { members.majority() - 1 } else { members.others(self.id).count() }
    }

    pub(super) fn tick_leading(&mut self, out: &mut Out) {
        let (now, options, committed) = (self.now_ticks, self.options, self.durable.committed);
        let limit = self.quorum_followers();
        let Role::Leader(leading) = &mut self.role else { return };
        leading.select_quorum(self.membership.members(), now, limit);
        let Leading { epoch, followers, removed, round, request_ticks, waiting_reads, flushed: length, .. } =
            &mut **leading;
        let (length, hash) = (*length, self.durable.entries.hash_at(*length).unwrap_or(0));
        for (&to, follower) in followers.iter_mut() {
            // The timeout counts from the oldest message in flight. Under load the newest message is always recent, so
            // counting from it would never detect a loss.
            let is_lost = follower.in_flight > 0 && follower.waiting_since + options.resend_ticks <= now;
            if is_lost {
                follower.in_flight = 0;
                follower.sent = follower.matched.unwrap_or(follower.sent);
            }
            let has_update = follower.sent_committed < committed && follower.sent == length;
            // A learner has no other heartbeat.
            let is_quiet = self.is_quiet && !is_lost && self.membership.members().contains(to);
            let idle = follower.sent_ticks + options.idle_ticks * if is_quiet { QUIET_IDLES } else { 1 } <= now;
            if follower.matched.is_some() && follower.in_flight == 0 && follower.sent == length && (has_update || idle)
            {
                let entries = Vec::new();
                out.send(to, Message::Accept { epoch: *epoch, began: None, after: length, hash, entries, committed });
                follower.record_send(now, committed);
            }
        }
        if *request_ticks + options.resend_ticks <= now {
            *request_ticks = now;
            let others = self.membership.members().others(self.id);
            let removed = removed.iter().map(|removed| removed.node);
            let learners = self.learners.keys().copied().filter(|node| !self.membership.members().contains(*node));
            let silent = others.chain(removed).chain(learners).filter(|node| !followers.contains_key(node));
            silent.for_each(|to| out.send(to, Message::Prepare { epoch: *epoch }));
        }
        if !round.reads.is_empty() && !round.is_broadcast && round.request_ticks < now {
            // A follower of the quorum is late, so the leader sends Confirm to the others too.
            round.is_broadcast = true;
            let rest = self.membership.members().others(self.id).filter(|node| !round.confirmed.contains(*node));
            rest.for_each(|to| out.send(to, Message::Confirm { epoch: *epoch, round: round.number }));
        }
        if !round.reads.is_empty() && round.request_ticks + options.resend_ticks <= now {
            waiting_reads.append(&mut round.reads);
        }
    }

    // Membership changes: [`super::members`] explains the protocol.

    /// Begins a membership change. `None` if this node does not lead.
    ///
    /// # Errors
    /// The change is invalid, or cannot begin now.
    pub fn change(&mut self, change: &Change, out: &mut Out) -> Option<Result<Begun, ChangeRefusal>> {
        let (now, length, may_begin) = (self.now_ticks, self.durable.length(), self.may_begin_change());
        let next = self.membership.after(change).map_err(|why| self.refusal(why));
        let Role::Leader(leading) = &mut self.role else { return None };
        let next = match next {
            Ok(next) => next,
            Err(why) => return Some(Err(why)),
        };
        if !may_begin || leading.newcomer.is_some() {
            return Some(Err(ChangeRefusal::Busy));
        }
        let epoch = leading.epoch;
        Some(Ok(match change {
            Change::Add { node, address } | Change::Learn { node, address } => {
                let (node, address) = (*node, address.clone());
                let learns = matches!(change, Change::Learn { .. });
                // Discards any old record of this node. It may have been a member before, and that record is out of
                // date.
                leading.followers.remove(&node);
                leading.removed.retain(|removed| removed.node != node);
                let (goal, contact_ticks, since_ticks, is_ready, has_state) = (length, now, now, false, false);
                leading.newcomer =
                    Some(JoiningNode { node, address, goal, contact_ticks, learns, is_ready, since_ticks, has_state });
                self.mark_peers_changed();
                out.send(node, Message::Prepare { epoch });
                Begun::Preparing
            }
            Change::Update { .. } => Begun::Entered { epoch, slot: self.append_membership(next) },
            Change::Remove { node } => {
                let address = self.membership.addresses().get(node).cloned().unwrap_or_default();
                if *node != self.id {
                    leading.removed.push(Removed { node: *node, address, slot: length + 1, since_ticks: None });
                }
                Begun::Entered { epoch, slot: self.append_membership(next) }
            }
        }))
    }

    /// Whether this node leads, and a follower accepts its entries.
    pub(crate) fn is_followed_by(&self, node: NodeId) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        leading.followers.get(&node).is_some_and(|follower| follower.matched.is_some() && !follower.is_down)
    }

    /// Whether this node leads, but has committed no entry of its own epoch: until then it does not know which earlier
    /// entries are committed.
    pub(crate) fn is_commit_index_stale(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if self.durable.committed < leading.start())
    }

    /// Appends a membership entry, which is effective at once. Returns its slot.
    fn append_membership(&mut self, next: Membership) -> u64 {
        if let Role::Leader(leading) = &self.role {
            self.durable.entries.append(leading.epoch, Command::Members(Arc::new(next)));
            self.update_membership();
        }
        self.durable.length()
    }

    /// Resets the joining node's timeout, if it is the sender.
    pub(super) fn reset_join_timeout(&mut self, from: NodeId) {
        if let Role::Leader(leading) = &mut self.role
            && let Some(newcomer) = leading.newcomer.as_mut().filter(|newcomer| newcomer.node == from)
        {
            newcomer.contact_ticks = self.now_ticks;
        }
    }

    /// Makes the joining node a member once it has caught up. A learner is instead reported as ready, and added by an
    /// entry of the state machine.
    fn admit_newcomer(&mut self) {
        let lacks_state = self.newcomer_without_state().is_some();
        let Role::Leader(leading) = &mut self.role else { return };
        let Some(JoiningNode { node, goal, .. }) = leading.newcomer else { return };
        if lacks_state || !leading.has_caught_up(node, goal) {
            return;
        }
        let Some(newcomer) = &mut leading.newcomer else { return };
        if newcomer.learns {
            if !std::mem::replace(&mut newcomer.is_ready, true) {
                self.notices.push(Notice::Ready);
            }
            return;
        }
        let next = self.membership.after(&Change::Add { node, address: newcomer.address.clone() });
        let epoch = leading.epoch;
        leading.newcomer = None;
        let notice = match next {
            Ok(next) => {
                let slot = self.append_membership(next);
                // The new member must learn of its membership soon, because the others may already need its vote.
                self.notify_committed(node);
                Notice::Joined { node, epoch, slot }
            }
            Err(why) => Notice::NotJoined { why: Some(why) },
        };
        self.notices.push(notice);
        self.mark_peers_changed();
    }

    /// The node that is catching up to become a member or a learner, and its address.
    pub(crate) fn newcomer(&self) -> Option<(NodeId, Arc<str>)> {
        let Role::Leader(leading) = &self.role else { return None };
        leading.newcomer.as_ref().map(|newcomer| (newcomer.node, newcomer.address.clone()))
    }

    /// Sets whether a joining node needs state beyond the log before it becomes a member.
    pub(crate) const fn set_members_need_state(&mut self, need: bool) {
        self.members_need_state = need;
    }

    /// The joining node, if it has yet to report the state beyond the log, and a number for its addition.
    pub(crate) fn newcomer_without_state(&self) -> Option<(NodeId, u64)> {
        let Role::Leader(leading) = &self.role else { return None };
        let JoiningNode { node, since_ticks, learns, has_state, .. } = *leading.newcomer.as_ref()?;
        (self.members_need_state && !learns && !has_state).then_some((node, since_ticks))
    }

    /// Cancels the addition of this node, unless it is a member already. Returns whether there was one.
    pub(crate) fn cancel_addition(&mut self, node: NodeId) -> bool {
        let Role::Leader(leading) = &mut self.role else { return false };
        if leading.newcomer.take_if(|newcomer| newcomer.node == node).is_none() {
            return false;
        }
        leading.followers.remove(&node);
        self.mark_peers_changed();
        true
    }

    /// Records that the joining node has the state beyond the log.
    pub(crate) fn on_newcomer_has_state(&mut self) {
        let Role::Leader(leading) = &mut self.role else { return };
        leading.newcomer.iter_mut().for_each(|newcomer| newcomer.has_state = true);
        self.admit_newcomer();
    }

    /// Sets the learners, which the state machine stores.
    pub(crate) fn set_learners(&mut self, learners: &BTreeMap<NodeId, Arc<str>>) {
        if self.learners == *learners {
            return;
        }
        let before = std::mem::replace(&mut self.learners, learners.clone());
        if let Role::Leader(leading) = &mut self.role {
            leading.newcomer.take_if(|newcomer| newcomer.learns && learners.contains_key(&newcomer.node));
            for node in before.into_keys().filter(|node| !learners.contains_key(node)) {
                if !self.membership.members().contains(node) && !leading.is_joining(node) {
                    leading.followers.remove(&node);
                }
            }
        }
        self.mark_peers_changed();
    }

    /// Stops waiting for a silent joining node, and for removed nodes that know of their removal or do not respond.
    pub(super) fn tick_membership_change(&mut self, out: &mut Out) {
        let (now, committed, timeout) = (self.now_ticks, self.durable.committed, self.options.newcomer_ticks);
        let resend = now.is_multiple_of(self.options.resend_ticks);
        let Role::Leader(leading) = &mut self.role else { return };
        let epoch = leading.epoch;
        match &leading.newcomer {
            &Some(JoiningNode { node, contact_ticks, .. }) if contact_ticks + timeout <= now => {
                self.cancel_addition(node);
                return self.notices.push(Notice::NotJoined { why: Some(ChangeRefusal::Silent) });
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
            let stays = !follower.knows_committed(removed.slot) && since + timeout > now;
            if !stays {
                followers.remove(&removed.node);
            }
            stays
        });
        self.mark_peers_changed();
    }

    /// The node that the uncommitted membership change removes. A new leader must notify that node of its removal.
    pub(super) fn pending_removal(&self) -> Option<Removed> {
        let ((slot, before), node) = (self.pending_change()?, self.leaving()?);
        let address = before.addresses().get(&node)?.clone();
        (node != self.id).then_some(Removed { node, address, slot, since_ticks: None })
    }

    /// Whether a new member has received the entry in `slot` that added it to the cluster. For a learner, the result is
    /// `true` only once it also knows that the entry is committed. `None` if this node does not lead.
    #[must_use]
    pub(crate) fn is_aware(&self, node: NodeId, slot: u64) -> Option<bool> {
        let Role::Leader(leading) = &self.role else { return None };
        if self.members().contains(node) {
            return Some(leading.matched(node).is_some_and(|length| length >= slot));
        }
        Some(leading.followers.get(&node).is_some_and(|follower| follower.knows_committed(slot)))
    }

    // Leadership transfer.

    /// Begins a leadership transfer to the member `to`, or else to the most up-to-date one. `false` if this node does
    /// not lead, or if there is no such member.
    pub(crate) fn hand_over(&mut self, to: Option<NodeId>) -> bool {
        let until_ticks = self.now_ticks + CATCH_UP_TICKS + 6 * self.latency_ticks;
        let Role::Leader(leading) = &mut self.role else { return false };
        let members = self.membership.members();
        let is_other = |node: &NodeId| members.contains(*node) && *node != self.id;
        let Some(node) = to.or_else(|| leading.best_follower(is_other)).filter(is_other) else { return false };
        if leading.successor.is_none_or(|successor| successor.node != node) {
            leading.successor = Some(Successor { node, until_ticks, is_notified: false });
        }
        true
    }

    /// Whether the leader holds back new entries for a leadership transfer. Sends Lead once the successor has caught
    /// up.
    fn holds_back_entries(&mut self, out: &mut Out) -> bool {
        let (now, committed) = (self.now_ticks, self.durable.committed);
        let Role::Leader(leading) = &mut self.role else { return false };
        let (epoch, flushed) = (leading.epoch, leading.flushed);
        let Some(Successor { node, until_ticks, is_notified }) = leading.successor else { return false };
        if until_ticks <= now {
            leading.successor = None;
            return false;
        }
        let Some(matched) = leading.matched(node).filter(|matched| matched + TRANSFER_LAG_ENTRIES >= flushed) else {
            return false;
        };
        if !leading.may_hand_over(matched, committed) {
            self.notify_committed(node);
        } else if !is_notified {
            let until_ticks = now + CAMPAIGN_TICKS + 3 * self.latency_ticks;
            leading.successor = Some(Successor { node, until_ticks, is_notified: true });
            out.send(node, Message::Lead { epoch });
        }
        true
    }

    /// Handles Lead, with which the current leader transfers leadership to this node.
    pub(super) fn on_lead(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if !self.is_led_by(from, epoch) {
            return out.ignore(from, "the sender is not this node's leader");
        }
        self.notices.push(Notice::Succeeds);
    }
}

impl Follower {
    pub(super) const fn new(holding: LogSummary) -> Self {
        Self {
            holding,
            matched: None,
            sent: 0,
            in_flight: 0,
            sent_ticks: 0,
            waiting_since: 0,
            sent_committed: 0,
            in_quorum: false,
            needs_commit: false,
            is_down: false,
        }
    }

    /// Whether a response is late: more than a full tick has passed.
    const fn is_overdue(&self, now: u64) -> bool {
        self.is_down || (self.in_flight > 0 && self.waiting_since + 2 <= now)
    }

    /// Whether the follower's missing entries must be sent now. Nodes that join or leave get them every tick, because a
    /// client waits until they have joined or know of their removal.
    const fn is_send_due(&self, now: u64, length: u64, stays: bool) -> bool {
        let ticks = if stays { LAZY_SEND_TICKS } else { 1 };
        self.in_quorum
            || self.needs_commit
            || self.sent_ticks + ticks <= now
            || length.saturating_sub(self.sent) >= MAX_LAG_ENTRIES
    }

    /// Whether the follower has the log up to `slot`, and knows that `slot` is committed.
    fn knows_committed(&self, slot: u64) -> bool {
        self.in_flight == 0 && self.sent_committed >= slot && self.matched.is_some_and(|length| length >= slot)
    }

    const fn record_send(&mut self, now: u64, committed: u64) {
        if self.in_flight == 0 {
            self.waiting_since = now;
        }
        self.in_flight += 1;
        self.sent_ticks = now;
        self.sent_committed = committed;
        self.needs_commit = false;
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Log {
    /// The last slot that a quorum has accepted: a majority of the effective members, and also of the previous members
    /// while the configuration is joint.
    fn accepted_by_quorum(&self, leading: &Leading) -> u64 {
        let (members, previous) = (&self.membership, self.previous_if_joint(self.durable.length()));
        mutant!(CommitsByOldMembers => let members = self.membership_at(self.durable.committed));
        mutant!(CommitsWithoutOldMembers => let previous = None);
        let accepted = |membership: &Membership| self.accepted_by_majority(leading, membership.members());
        previous.map_or(u64::MAX, accepted).min(accepted(members))
    }

    /// The last slot that a majority of `members` has accepted. Each member counts once, and no other node counts.
    fn accepted_by_majority(&self, leading: &Leading, members: &Members) -> u64 {
        let accepted = |node| if node == self.id { leading.durable } else { leading.accepted_by(node).unwrap_or(0) };
        let mut lengths: Vec<u64> = members.iter().map(accepted).collect();
        mutant!(LeaverCountsItself if !members.contains(self.id) => lengths.push(leading.durable));
        mutant!(LearnersVote => lengths.extend(self.current_learners().filter_map(|node| leading.accepted_by(node))));
        mutant!(FollowerCountsTwice => lengths.extend_from_within(..1));
        lengths.sort_unstable_by(|a, b| b.cmp(a));
        mutant!(CommitsMinusOne => return lengths[members.majority().saturating_sub(2)]);
        lengths.get(members.majority() - 1).copied().unwrap_or(0)
    }

    /// Whether the last membership change still needs its second entry, which ends the joint configuration.
    fn needs_second_entry(&self) -> bool {
        mutant!(ChangeNotRepeated => return false);
        self.previous_if_joint(self.durable.length()).is_some()
    }

    /// A change begins only after the previous change and an entry of this epoch are committed (rules 2 and 3 in
    /// [`super::members`]).
    fn may_begin_change(&self) -> bool {
        mutant!(ChangesOverlap => return !self.is_commit_index_stale());
        mutant!(ChangesTooSoon => return !self.durable.is_changing());
        !self.durable.is_changing() && !self.is_commit_index_stale()
    }

    /// The effective membership is no reason to refuse a change while it is uncommitted: the next leader may drop it.
    fn refusal(&self, why: ChangeRefusal) -> ChangeRefusal {
        mutant!(RefusalUnconfirmed => return why);
        if self.durable.is_changing() { ChangeRefusal::Busy } else { why }
    }

    /// Counts the leader's own confirmation for a batch of reads. It never confirms for other members, even during a
    /// leadership transfer.
    fn count_own_confirmation(&mut self, epoch: Ballot, round: u64, out: &mut Out) {
        self.on_confirmed(self.id, epoch, round, out);
        mutant!(ReadsUnconfirmed => for node in self.members().clone().iter() {
            self.on_confirmed(node, epoch, round, out);
        });
        mutant!(ReadsAfterTransfer => {
            if matches!(&self.role, Role::Leader(leading) if leading.successor.is_some_and(|it| it.is_notified)) {
                self.members().clone().iter().for_each(|node| self.on_confirmed(node, epoch, round, out));
            }
        });
    }

    /// Only the leader of the promised epoch may transfer leadership to this node.
    fn is_led_by(&self, from: NodeId, epoch: Ballot) -> bool {
        mutant!(AnyoneHandsOver => return true);
        let follows = self.durable.promised == Some(epoch) && matches!(self.role, Role::Follower);
        follows && epoch.node == from
    }
}

impl Leading {
    /// An acceptance counts only for the epoch that it names.
    fn is_for_epoch(&self, epoch: Ballot) -> bool {
        mutant!(AcceptedAcrossEpochs => return true);
        self.epoch == epoch
    }

    /// The last slot that a follower has accepted in this epoch. The log in its promise does not count.
    fn accepted_by(&self, node: NodeId) -> Option<u64> {
        let follower = self.followers.get(&node)?;
        mutant!(CommitsByPromises if follower.matched.is_none() => return Some(follower.holding.length));
        follower.matched
    }

    /// Entries of earlier epochs are committed only together with an entry of this epoch.
    fn may_commit(&self, slot: u64) -> bool {
        mutant!(CommitsByPromises => return true);
        slot >= self.began.start
    }

    /// Reads wait until an entry of this epoch is committed: before that, the leader's commit index may be stale.
    fn may_read(&self, committed: u64) -> bool {
        mutant!(ReadsBeforeEpochCommits => return true);
        committed >= self.began.start
    }

    /// Queues a read for the next batch. The read must not join the batch that is being confirmed, because that batch's
    /// Confirm was sent before the read began.
    fn queue_read(&mut self, read: u64) {
        mutant!(ReadJoinsRunningRound if self.is_confirming() => return self.round.reads.push(read));
        self.waiting_reads.push(read);
    }

    /// A confirmation counts only for the epoch and the round that it names.
    fn is_current_round(&self, epoch: Ballot, round: u64) -> bool {
        mutant!(ConfirmedAcrossRounds => return self.epoch == epoch);
        self.epoch == epoch && self.round.number == round
    }

    /// A joining node is admitted only once it has the log up to `goal`.
    fn has_caught_up(&self, node: NodeId, goal: u64) -> bool {
        mutant!(AdmitsTooEarly => return true);
        self.matched(node) >= Some(goal)
    }

    /// The successor may campaign only once it has all entries that the leader has flushed, and all these entries are
    /// committed.
    fn may_hand_over(&self, matched: u64, committed: u64) -> bool {
        mutant!(LeadsTooEarly => return true);
        matched >= self.flushed && committed >= self.flushed
    }
}
