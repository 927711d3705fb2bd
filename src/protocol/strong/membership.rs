//! Membership changes, including learners: non-voting nodes that replicate the log and serve reads.
//!
//! The log brings a new learner up to date in the same way as a new member. When the node has the log, the leader
//! proposes an entry that makes it a learner, and the caller gets the result of this entry.
//!
//! # Handoff
//!
//! The log as configuration master: the leader chooses the cluster's ID, and moves the acceptors of Paxos instances and
//! quorum registers to the members. Sources: Lamport, Malkhi and Zhou, "Vertical Paxos" (2009); Lynch and Shvartsman,
//! "RAMBO" (2002).
//!
//! 1. When the members differ from the acceptors, the leader appends a joint assignment. Its quorums need a majority of the
//!    previous acceptors too, so these stay authoritative, and a further change may simply replace the new set.
//! 2. Each new acceptor copies their state (`host::handoff`), and reports [`Message::Copied`].
//! 3. When a majority has, the leader appends the assignment that retires the previous acceptors.
//!
//! The next membership change waits for that; otherwise an operator could remove the last nodes that hold a chosen
//! value.

use super::calls::Origin;
use super::{Failure, Message, Position, Replica, finish_call};
use crate::Out;
use crate::cluster::ClusterId;
use crate::log::entries::Command;
use crate::log::members::{Change, ChangeRefusal, Membership};
use crate::log::{Begun, Log};
use crate::quorum::Tally;
use crate::service::command::{Action, Command as ServiceCommand, V7, version};
use crate::service::reply::Reply;
use crate::types::{Ballot, NodeId};

/// How long the leader delays its response to `cluster.add` while it waits for the new node to confirm its membership,
/// in ticks.
const CONFIRM_TICKS: u64 = 100;

/// How long a membership change waits for a handoff before it is refused, in ticks.
const DEFER_TICKS: u64 = 500;
/// How long a membership change waits for unreachable members, in ticks.
const MAJORITY_TICKS: u64 = 100;

/// The addition of a member or learner at the leader. The node catches up, its entry is appended and applied, and the
/// node confirms it. The next addition may begin before that confirmation.
#[derive(Debug, Clone, Default)]
pub(super) struct Addition {
    /// The caller that waits for a node to catch up.
    catching_up: Option<Origin>,
    /// The last node added, and the epoch and slot of its entry.
    appended: Option<(NodeId, Ballot, u64)>,
    /// The caller that waits for that node's confirmation, the entry's position, and the tick at which the wait began.
    unconfirmed: Option<(Origin, Position, u64)>,
    /// The epoch and slot of the entry that confirms the last cancellation.
    cancelled: Option<(Ballot, u64)>,
}

impl Addition {
    const fn begin(&mut self, caller: Origin) {
        self.catching_up = Some(caller);
    }

    /// Ends an addition that has no entry yet, and returns its caller.
    pub(super) const fn abort(&mut self) -> Option<Origin> {
        self.catching_up.take()
    }

    /// Returns the caller, who now waits for this entry.
    pub(super) const fn on_appended(&mut self, node: NodeId, epoch: Ballot, slot: u64) -> Option<Origin> {
        self.appended = Some((node, epoch, slot));
        self.catching_up.take()
    }

    pub(super) fn node_added_by(&self, epoch: Ballot, slot: u64) -> Option<NodeId> {
        self.appended.filter(|&(_, of, at)| (of, at) == (epoch, slot)).map(|(node, ..)| node)
    }

    /// The reply to the caller that waits for this entry.
    pub(super) fn reply(&self, epoch: Ballot, at: Position, applied: Reply) -> Reply {
        if self.cancelled == Some((epoch, at.counter)) { Reply::MemberUnaware { at } } else { applied }
    }

    pub(super) const fn await_confirmation(&mut self, caller: Origin, at: Position, now_ticks: u64) {
        self.unconfirmed = Some((caller, at, now_ticks));
    }

    /// Ends the wait for the confirmation, if it is over. Returns the caller, its reply, and the entry's slot.
    fn take_result(&mut self, log: &Log, waits: bool, now_ticks: u64) -> Option<(Origin, Reply, u64)> {
        let ((caller, at, since), (node, ..)) = self.unconfirmed.zip(self.appended)?;
        let reply = match log.is_aware(node, at.counter) {
            Some(true) => Reply::Members { at },
            Some(false) if waits && now_ticks < since + CONFIRM_TICKS + 3 * log.latency_ticks() => return None,
            _ => Reply::MemberUnaware { at },
        };
        self.unconfirmed = None;
        Some((caller, reply, at.counter))
    }
}

/// A node's state as configuration master, which chooses the cluster ID and the acceptors.
#[derive(Debug, Clone, Default)]
pub(super) struct ConfigMaster {
    /// The cluster ID that this node would propose; `None` if it already knows the cluster's ID.
    candidate: Option<ClusterId>,
    /// The ID in the applied log.
    pub(super) applied_id: Option<ClusterId>,
    /// Whether this node knows the initial members, which are the first acceptors.
    knows_initial: bool,
    /// The slot of the last entry that this node has appended to choose the cluster ID or assign acceptors.
    pub(super) pending: u64,
    /// The number of an acceptor assignment, and the new acceptors that have copied the previous acceptors' state.
    copied: (u64, Tally),
    /// A deferred membership change, and the tick at which it was deferred.
    deferred: Option<(Origin, Change, u64)>,
}

impl Replica {
    /// Whether this node is a learner, according to its applied state.
    #[must_use]
    pub(crate) fn is_learner(&self) -> bool {
        !self.is_member() && self.services.learners().addresses().contains_key(&self.id)
    }

    /// Begins a change of the members or of the learners, for a caller that waits for its entry.
    pub(super) fn begin_change(&mut self, origin: Origin, change: &Change, out: &mut Out) {
        if !self.versions().all_support(change.version()) {
            return self.refuse_change(origin, None, out);
        }
        if let Some(why) = self.learner_refusal(change) {
            return self.refuse_change(origin, Some(why), out);
        }
        if let Change::Remove { node } = *change {
            let is_cancelled = self.cancel_addition(node, out);
            if self.remove_learner(origin, node) || is_cancelled && self.confirm_cancellation(origin, node) {
                return;
            }
        }
        let may_wait = !self.log.durable().is_changing() || self.undoes_pending_change(change);
        if self.log.leads().is_some() && may_wait && self.reason_to_defer(change).is_some() {
            return self.defer_change(origin, change, out);
        }
        match self.log.change(change, out) {
            Some(Ok(Begun::Entered { epoch, slot })) => _ = self.slots.insert(slot, (epoch, origin)),
            Some(Ok(Begun::Preparing)) => self.addition.begin(origin),
            Some(Err(why)) => self.refuse_change(origin, Some(why), out),
            None => self.refuse_change(origin, None, out),
        }
    }

    /// Cancels a node's addition while it is deferred or catching up. Returns whether there was one.
    fn cancel_addition(&mut self, node: NodeId, out: &mut Out) -> bool {
        let adds = |change: &Change| matches!(change, Change::Add { node: it, .. } | Change::Learn { node: it, .. } if *it == node);
        let caller = match self.master.deferred.take_if(|(_, change, _)| adds(change)) {
            Some((caller, ..)) => Some(caller),
            None if self.log.cancel_addition(node) => self.addition.abort(),
            None => return false,
        };
        caller.into_iter().for_each(|caller| self.refuse_change(caller, Some(ChangeRefusal::NoMember), out));
        true
    }

    /// Appends an entry that says that `node` is no learner, and returns whether it could. If the cancelled addition
    /// has just made the node a learner, the new entry undoes that. Once the entry is committed, it also proves that no
    /// later leader has added the node meanwhile.
    fn confirm_cancellation(&mut self, origin: Origin, node: NodeId) -> bool {
        let version = Change::Learn { node, address: "".into() }.version();
        if self.log.members().contains(node) || !self.versions().all_support(version) {
            return false;
        }
        self.addition.cancelled = self.propose(Action::Learner { node, address: None });
        self.addition.cancelled.map(|(epoch, slot)| self.slots.insert(slot, (epoch, origin))).is_some()
    }

    /// Whether this removes the node whose addition is in the log, but not committed yet.
    fn undoes_pending_change(&self, change: &Change) -> bool {
        let is_added = |node| self.addition.appended.is_some_and(|(added, ..)| added == node);
        self.log.durable().is_changing()
            && matches!(*change, Change::Remove { node } if is_added(node) && self.log.members().contains(node))
    }

    /// Why the leader refuses a change of the learners.
    fn learner_refusal(&self, change: &Change) -> Option<ChangeRefusal> {
        let learners = self.services.learners();
        match change {
            _ if self.log.leads().is_none() => None,
            // A new leader's applied state may still lack learners that an earlier leader has added.
            Change::Learn { .. } if self.log.is_commit_index_stale() => Some(ChangeRefusal::Busy),
            Change::Remove { node } if self.log.is_commit_index_stale() && !self.log.members().contains(*node) => {
                Some(ChangeRefusal::Busy)
            }
            Change::Learn { node, address } => learners.check(*node, address).err(),
            Change::Add { .. } | Change::Remove { .. } | Change::Update { .. } => None,
        }
    }

    /// Refuses a membership change for the reason `why`. If `why` is `None`, the call is handed back to its sender for
    /// resubmission.
    pub(super) fn refuse_change(&mut self, origin: Origin, why: Option<ChangeRefusal>, out: &mut Out) {
        match (origin, why) {
            (origin, None) => self.return_call(origin, None, out),
            (Origin::Peer(node, id), Some(why)) => out.send(node, Message::Unchanged { id, why }),
            (Origin::Local(request), Some(why)) => {
                if self.calls.remove(&request).is_some() {
                    finish_call(request, Err(Failure::Unchanged(why)), out);
                }
            }
        }
    }

    /// Why the applied state rules a change out, if it does.
    pub fn committed_refusal(&self, change: &Change) -> Option<ChangeRefusal> {
        let (members, learners) = (self.log.membership_at(self.applied), self.services.learners());
        match (change, members.after(change).err()) {
            (Change::Learn { node, address }, refusal) => learners.check(*node, address).err().or(refusal),
            (Change::Remove { node }, Some(ChangeRefusal::NoMember)) if learners.addresses().contains_key(node) => None,
            (_, refusal) => refusal,
        }
    }

    /// Records that the joining node has the Paxos instances and the registers.
    pub(crate) fn on_newcomer_has_state(&mut self, out: &mut Out) {
        self.log.on_newcomer_has_state();
        self.settle(out);
    }

    /// Appends the entry that makes the joining node a learner, once it has caught up.
    pub(super) fn add_learner(&mut self) {
        let Some((node, address)) = self.log.newcomer() else { return };
        let Some((epoch, slot)) = self.propose(Action::Learner { node, address: Some(&address) }) else {
            self.addition.abort();
            return;
        };
        if let Some(origin) = self.addition.on_appended(node, epoch, slot) {
            self.slots.insert(slot, (epoch, origin));
        }
    }

    /// Appends the entry that removes `node` from the learners, if it is one.
    pub(super) fn unlist_learner(&mut self, node: NodeId) -> Option<(Ballot, u64)> {
        let learns = self.services.learners().addresses().contains_key(&node);
        if learns { self.propose(Action::Learner { node, address: None }) } else { None }
    }

    /// Removes a node from the learners. Returns `true` if the node was not also a member, so that no membership change
    /// is needed.
    fn remove_learner(&mut self, origin: Origin, node: NodeId) -> bool {
        let Some((epoch, slot)) = self.unlist_learner(node) else { return false };
        let is_all = !self.log.members().contains(node);
        if is_all {
            self.slots.insert(slot, (epoch, origin));
        }
        is_all
    }

    /// Responds to the caller of an addition once the new node has confirmed its membership. After a timeout, or if
    /// this node no longer leads, the response reports the membership as unconfirmed.
    pub(super) fn complete_addition(&mut self, waits: bool, out: &mut Out) {
        if let Some((origin, reply, slot)) = self.addition.take_result(&self.log, waits, self.now_ticks) {
            self.send_result(origin, reply, slot, out);
        }
    }

    // The cluster ID, and the handoff of acceptors.

    /// Sets the initial members, and the cluster ID that this node would propose. `is_known` is `false` if the members
    /// are only assumed.
    pub(crate) fn identify(&mut self, initial: &Membership, is_known: bool, candidate: Option<ClusterId>) {
        self.log.set_initial_members(initial);
        (self.master.knows_initial, self.master.candidate) = (is_known, candidate);
    }

    /// The cluster's ID, if this node has applied the entry that chose it.
    pub(crate) const fn applied_id(&self) -> Option<ClusterId> {
        self.master.applied_id
    }

    /// Starts a campaign for a new epoch. In a new cluster, the epoch's first entry sets the cluster ID, unless a
    /// member supports only older commands.
    pub(super) fn campaign(&mut self, out: &mut Out) {
        let id = self.master.candidate.filter(|_| !self.bully.has_older_peer());
        self.log.set_first_entry(id.map_or(Command::Noop, Command::Identify));
        self.log.campaign(out);
    }

    /// Whether the log has an assignment of acceptors that is not applied yet.
    pub(crate) fn has_unapplied_acceptors(&self) -> bool {
        let assigns = |command| {
            matches!(ServiceCommand::decode(command), Ok(ServiceCommand { action: Action::Acceptors { .. }, .. }))
        };
        let covered = self.log.durable().snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        self.applied < covered
            || self.log.durable().commands_after(self.applied).any(|command| version(command) >= V7 && assigns(command))
    }

    /// The previous acceptors, if they must hand off their state to the current members.
    fn handoff_source(&self) -> Option<Membership> {
        let assigned = self.services.acceptors();
        let differs = |acceptors: &Membership| acceptors.members() != self.log.members();
        let current = || assigned.members().or_else(|| Some(self.log.initial_members().clone())).filter(differs);
        assigned.previous().or_else(current).filter(|_| self.acceptors_track_members())
    }

    /// Whether a handoff of acceptor state is pending, and the current members can complete it on their own. If an
    /// earlier release has replaced members, the handoff may depend on removed nodes. Such a handoff must not block
    /// membership changes.
    fn awaits_handoff(&self) -> bool {
        self.handoff_source().is_some_and(|previous| {
            let previous = previous.members();
            previous.iter().filter(|node| self.log.members().contains(*node)).count() >= previous.blocking()
        })
    }

    /// Why a membership change cannot begin yet, and how many ticks it may wait before it is refused.
    fn reason_to_defer(&self, change: &Change) -> Option<(ChangeRefusal, u64)> {
        // An address update may proceed, because the handoff may be waiting for the member that has moved.
        if self.awaits_handoff() && !matches!(change, Change::Update { .. }) || self.undoes_pending_change(change) {
            return Some((ChangeRefusal::Busy, DEFER_TICKS));
        }
        self.breaks_quorum(change).then_some((ChangeRefusal::NoMajority, MAJORITY_TICKS))
    }

    /// Whether a membership change would leave no live majority. A member whose address changes does not count as live,
    /// because the new address is untested. An added node counts as live, because it must catch up before it is added.
    fn breaks_quorum(&self, change: &Change) -> bool {
        let untried = match change {
            Change::Add { .. } | Change::Learn { .. } => return false,
            Change::Remove { .. } => None,
            Change::Update { node, address } => {
                Some(*node).filter(|node| self.log.correspondents().get(node) != Some(address))
            }
        };
        let (Ok(next), peers) = (self.log.membership().after(change), self.bully.status().hears) else { return false };
        let is_live = |node: &NodeId| *node == self.id || peers.contains(node) && self.log.is_followed_by(*node);
        let is_tried = |node: &NodeId| Some(*node) != untried || self.log.members().len() == 1;
        let live = next.members().iter().filter(|node| is_live(node) && is_tried(node));
        live.count() < next.members().majority()
    }

    /// Defers a membership change until it can begin. Only one change can wait; a second one is refused.
    fn defer_change(&mut self, origin: Origin, change: &Change, out: &mut Out) {
        if self.master.deferred.is_some() {
            return self.refuse_change(origin, Some(ChangeRefusal::Busy), out);
        }
        self.master.deferred = Some((origin, change.clone(), self.now_ticks));
    }

    /// Reports to the leader that this node has copied the state of the previous acceptors for this assignment.
    pub(crate) fn report_copied(&mut self, number: u64, out: &mut Out) {
        if let Some((leader, _)) = self.leader() {
            out.send(leader, Message::Copied { number });
        }
    }

    pub(super) fn on_copied(&mut self, from: NodeId, number: u64) {
        let copied = &mut self.master.copied;
        if number == self.services.acceptors().number() {
            if copied.0 != number {
                *copied = (number, Tally::default());
            }
            copied.1.add(from);
        }
    }

    pub(super) fn tick_config_master(&mut self, out: &mut Out) {
        let durable = self.log.durable();
        let is_current = self.applied >= durable.committed.max(self.master.pending) && !durable.is_changing();
        if self.log.leads().is_some() && !self.log.is_commit_index_stale() && is_current {
            self.master.pending = self.append_config_entry().unwrap_or(0);
        }
        let Some((origin, change, since_ticks)) = self.master.deferred.take() else { return };
        if matches!(origin, Origin::Local(request) if !self.calls.contains_key(&request)) {
            return;
        }
        match self.reason_to_defer(&change).filter(|_| self.log.leads().is_some()) {
            None => self.begin_change(origin, &change, out),
            Some((why, ticks)) if since_ticks + ticks + 10 * self.log.latency_ticks() <= self.now_ticks => {
                self.refuse_change(origin, Some(why), out)
            }
            Some(_) => self.master.deferred = Some((origin, change, since_ticks)),
        }
    }

    /// Appends the cluster ID or the next acceptor assignment, if one is due. Returns its slot.
    fn append_config_entry(&mut self) -> Option<u64> {
        let candidate = self.master.candidate.filter(|_| self.master.applied_id.is_none());
        if let Some(id) = candidate.filter(|_| self.versions().all_support(V7)) {
            return self.log.append(Command::Identify(id)).map(|(_, slot)| slot);
        }
        let previous = self.handoff_source()?;
        let (assigned, members) = (self.services.acceptors(), self.log.membership());
        let has_begun = assigned.members().is_some_and(|assigned| assigned.members() == members.members());
        let previous = match has_begun {
            false => previous.encode(),
            true if self.may_retire_acceptors() => Vec::new(),
            true => return None,
        };
        self.propose(Action::Acceptors { members: &members.encode(), previous: &previous }).map(|(_, slot)| slot)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Replica {
    /// Whether the acceptor set tracks the membership, which requires that all members support the handoff.
    pub fn acceptors_track_members(&self) -> bool {
        mutant!(AcceptorsStay => return false);
        (self.master.knows_initial || self.services.acceptors().number() > 0) && self.versions().all_support(V7)
    }

    /// Makes additions wait for [`Replica::on_newcomer_has_state`], unless that state is with former members, which an
    /// earlier release has removed.
    pub(crate) fn require_state_of_new_members(&mut self) {
        let is_available = self.acceptors_track_members() && (self.handoff_source().is_none() || self.awaits_handoff());
        mutant!(JoinsWithLogAlone => let is_available = false);
        self.log.set_members_need_state(is_available);
    }

    /// The previous acceptors are retired only after a majority of the members has copied their state.
    fn may_retire_acceptors(&self) -> bool {
        mutant!(RetiresWithoutCopy => return true);
        let (number, copied) = &self.master.copied;
        *number == self.services.acceptors().number() && copied.is_majority(self.log.members())
    }
}
