//! The leader's part of a membership change; [`super::members`] explains the rule.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::leader::{Leading, Newcomer, Removed};
use super::members::{Change, Membership, Unchanged};
use super::{Command, Log, Message, Notice, Role};
use crate::protocol::Out;
use crate::protocol::quorum::Members;
use crate::protocol::types::{Ballot, NodeId};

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

impl Log {
    /// Begins a membership change. `None` if this node does not lead.
    ///
    /// # Errors
    /// The change is invalid, or cannot begin now.
    pub fn change(&mut self, change: &Change, out: &mut Out) -> Option<Result<Begun, Unchanged>> {
        let (now, length) = (self.now_ticks, self.memory.length());
        let (settled, early) = (!self.memory.is_changing(), self.is_early() && !mutant!(ChangesTooSoon));
        let Role::Leader(leading) = &mut self.role else { return None };
        let next = match self.membership.after(change) {
            Ok(next) => next,
            Err(why) => return Some(Err(why)),
        };
        // See rule 3 in [`super::members`].
        if (!settled && !mutant!(ChangesOverlap)) || leading.newcomer.is_some() || early {
            return Some(Err(Unchanged::Busy));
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
                leading.newcomer = Some(Newcomer { node, address, goal, heard_ticks, learns, is_ready });
                self.note_correspondents();
                out.send(node, Message::Prepare { epoch });
                Begun::Preparing
            }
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

    /// Whether this node leads, but has committed no entry of its own epoch: until then it does not know which others are
    /// committed.
    pub(crate) fn is_early(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if self.memory.committed < leading.start())
    }

    /// Appends a membership as an entry; it is in force at once.
    pub(super) fn enter(&mut self, next: Membership) -> u64 {
        if let Role::Leader(leading) = &self.role {
            self.memory.entries.append(leading.epoch, Command::Members(Arc::new(next)));
            self.look_at_members();
        }
        self.memory.length()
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
    pub(super) fn admit_newcomer(&mut self) {
        let Role::Leader(leading) = &mut self.role else { return };
        let Some(Newcomer { node, goal, .. }) = leading.newcomer else { return };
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

    /// The learners that are no members.
    pub(super) fn learning(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.learners.keys().copied().filter(|node| !self.members().contains(*node))
    }

    /// Stops waiting for a silent new node, and for removed nodes that know of their removal or do not answer.
    pub(super) fn tick_changing(&mut self, out: &mut Out) {
        let (now, committed, patience) = (self.now_ticks, self.memory.committed, self.options.newcomer_ticks);
        let resend = now.is_multiple_of(self.options.resend_ticks);
        let Role::Leader(leading) = &mut self.role else { return };
        let epoch = leading.epoch;
        match &leading.newcomer {
            Some(newcomer) if newcomer.heard_ticks + patience <= now => {
                leading.followers.remove(&newcomer.node);
                leading.newcomer = None;
                self.notices.push(Notice::NotJoined { why: Some(Unchanged::Silent) });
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

    /// After a change of the log: updates the membership in force.
    pub(super) fn look_at_members(&mut self) {
        let found = self.memory.members_at(self.memory.length());
        let in_force = found.map_or(&self.founding, |members| &**members);
        if *in_force != self.membership && !(mutant!(MembersOutliveTheirEntry) && found.is_none()) {
            self.membership = in_force.clone();
            self.note_correspondents();
        }
    }

    /// A former member whose removal is not known to be committed: it has no vote, but may still lead.
    #[must_use]
    pub fn leaving(&self) -> Option<NodeId> {
        let (_, before) = self.pending_change()?;
        before.members().iter().find(|node| !self.membership.members().contains(*node))
    }

    /// The slot of the last change, and the members before it, unless it is known to be committed. Earlier changes are
    /// committed, even if this node's commit index is too old to show that.
    fn pending_change(&self) -> Option<(u64, &Membership)> {
        let mut through = self.memory.length();
        loop {
            let (slot, members) = self.memory.entries.members(self.memory.committed, through)?;
            let before = self.memory.members_at(slot - 1).map_or(&self.founding, |members| &**members);
            if before.members() != members.members() {
                return Some((slot, before));
            }
            through = slot - 1;
        }
    }

    /// The members before the last change up to a slot, if the configuration there is joint: the change is neither repeated
    /// nor known to be chosen.
    pub(super) fn joint_with(&self, slot: u64) -> Option<&Membership> {
        let (slot, last) = self.memory.entries.members(self.memory.committed, slot)?;
        let before = self.memory.members_at(slot - 1).map_or(&self.founding, |members| &**members);
        (before.members() != last.members()).then_some(before)
    }

    /// The configuration up to a slot, for messages: the last membership, and the one before if it is joint.
    pub(super) fn memberships_at(&self, slot: u64) -> (Option<Arc<Membership>>, Option<Arc<Membership>>) {
        (self.memory.members_at(slot).cloned(), self.joint_with(slot).cloned().map(Arc::new))
    }

    /// The node that the pending change removes. A new leader informs that node too.
    pub(super) fn removed(&self) -> Option<Removed> {
        let ((slot, before), node) = (self.pending_change()?, self.leaving()?);
        let address = before.addresses().get(&node)?.clone();
        (node != self.id).then_some(Removed { node, address, slot, since_ticks: None })
    }

    /// The committed membership.
    pub(super) fn before_change(&self) -> &Membership {
        self.memory.members_at(self.memory.committed).map_or(&self.founding, |members| &**members)
    }

    /// The set of nodes that this one may send to may have changed.
    pub(super) const fn note_correspondents(&mut self) {
        self.correspondents_changed = true;
    }

    /// The node has learned the initial members, or more of their addresses.
    pub(crate) fn set_founding(&mut self, founding: &Membership) {
        self.founding.clone_from(founding);
        self.look_at_members();
    }

    /// The initial members.
    pub(crate) const fn founding(&self) -> &Membership {
        &self.founding
    }

    /// Sets the further nodes that this one must reach.
    pub(crate) fn set_contacts(&mut self, contacts: BTreeMap<NodeId, Arc<str>>) {
        self.contacts = contacts;
        self.note_correspondents();
    }

    /// The nodes that this one may send to, with their addresses, if they have changed since the last call.
    pub fn take_correspondents(&mut self) -> Option<BTreeMap<NodeId, Arc<str>>> {
        // A commit may complete a removal.
        let changing = self.memory.is_changing();
        let settled = std::mem::replace(&mut self.was_changing, changing) && !changing;
        if !std::mem::take(&mut self.correspondents_changed) && !settled {
            return None;
        }
        let now = self.correspondents();
        let changed = now != self.told_correspondents;
        changed.then(|| {
            self.told_correspondents.clone_from(&now);
            now
        })
    }

    /// The nodes that this one may send to, with their addresses; the node itself may be included.
    #[must_use]
    pub fn correspondents(&self) -> BTreeMap<NodeId, Arc<str>> {
        let mut all = self.membership.addresses().clone();
        let mut add = |node: NodeId, address: &Arc<str>| _ = all.entry(node).or_insert_with(|| address.clone());
        if let Some((_, before)) = self.pending_change() {
            before.addresses().iter().for_each(|(node, address)| add(*node, address));
        }
        self.learners.iter().for_each(|(node, address)| add(*node, address));
        self.contacts.iter().chain(self.memory.members_behind_gaps()).for_each(|(node, address)| add(*node, address));
        match &self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => {
                let known = campaign.memberships().flat_map(|members| members.addresses());
                known.for_each(|(node, address)| add(*node, address));
            }
            Role::Leader(leading) => {
                leading.newcomer.iter().for_each(|newcomer| add(newcomer.node, &newcomer.address));
                leading.removed.iter().for_each(|removed| add(removed.node, &removed.address));
            }
        }
        all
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

    /// The members in force on this node.
    #[must_use]
    pub const fn members(&self) -> &Members {
        self.membership.members()
    }

    /// The members in force on this node, with their addresses.
    #[must_use]
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }
}
