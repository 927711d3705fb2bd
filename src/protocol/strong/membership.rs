//! Changes of the members, and of the learners: nodes that get the log and answer reads, but have no vote.
//!
//! The log brings a new learner up to date in the same way as a new member. When the node has the log, the leader
//! proposes an entry that makes it a learner, and the caller gets the answer to this entry.

use super::calls::{Failure, Message, Origin};
use super::{Ballot, Out, ServiceCommand, Strong, done};
use crate::protocol::log::Begun;
use crate::protocol::log::members::{Change, Unchanged};
use crate::protocol::service::command::Action;
use crate::protocol::types::NodeId;

impl Strong {
    /// Whether this node is a learner, by its state.
    #[must_use]
    pub fn is_learner(&self) -> bool {
        !self.is_member() && self.services.learners().addresses().contains_key(&self.id)
    }

    /// Begins a change of the members or of the learners, for a caller that waits for its entry.
    pub(super) fn begin_change(&mut self, origin: Origin, change: &Change, out: &mut Out) {
        if !self.is_known_to_all(change.version()) {
            return self.not_changed(origin, None, out);
        }
        if let Some(why) = self.why_no_learner(change) {
            return self.not_changed(origin, Some(why), out);
        }
        if let Change::Remove { node } = change
            && self.dismiss(origin, *node)
        {
            return;
        }
        if self.log.leads().is_some() && !self.log.memory().is_changing() && self.awaits_handoff() {
            return self.defer(origin, change, out);
        }
        match self.log.change(change, out) {
            Some(Ok(Begun::Entered { epoch, slot })) => _ = self.slots.insert(slot, (epoch, origin)),
            Some(Ok(Begun::Preparing)) => self.joining = Some(origin),
            Some(Err(why)) => self.not_changed(origin, Some(why), out),
            None => self.not_changed(origin, None, out),
        }
    }

    /// Why the leader refuses a change of the learners.
    fn why_no_learner(&self, change: &Change) -> Option<Unchanged> {
        let learners = self.services.learners();
        match change {
            _ if self.log.leads().is_none() => None,
            // The state may lack learners that another leader has made.
            Change::Learn { .. } if self.log.is_early() => Some(Unchanged::Busy),
            Change::Remove { node } if self.log.is_early() && !self.log.members().contains(*node) => {
                Some(Unchanged::Busy)
            }
            Change::Learn { node, address } => learners.check(*node, address).err(),
            Change::Add { .. } | Change::Remove { .. } => None,
        }
    }

    /// The membership change of this call was refused: for this reason, or because this node does not lead.
    pub(super) fn not_changed(&mut self, origin: Origin, why: Option<Unchanged>, out: &mut Out) {
        match (origin, why) {
            (origin, None) => self.answer(origin, None, out),
            (Origin::Peer(node, id), Some(why)) => out.send(node, Message::Unchanged { id, why }),
            (Origin::Local(request), Some(why)) => {
                if self.calls.remove(&request).is_some() {
                    done(request, Err(Failure::Unchanged(why)), out);
                }
            }
        }
    }

    /// Appends a command of the leader's own.
    pub(super) fn propose(&mut self, action: Action<'_>) -> Option<(Ballot, u64)> {
        let (author, time_ms) = (self.id.number(), self.time_ms());
        let command = ServiceCommand { request: None, time_ms, author, action };
        self.append_command(command.encode().into())
    }

    /// The new node has the log: makes it a learner.
    pub(super) fn enroll(&mut self) {
        let Some((node, address)) = self.log.newcomer() else { return };
        let entered = self.propose(Action::Learner { node, address: Some(&address) });
        if let (Some((epoch, slot)), Some(origin)) = (entered, self.joining.take()) {
            self.added = Some((node, epoch, slot));
            self.slots.insert(slot, (epoch, origin));
        }
    }

    /// If this node is a learner, an entry ends that.
    pub(super) fn end_learning(&mut self, node: NodeId) -> Option<(Ballot, u64)> {
        let learns = self.services.learners().addresses().contains_key(&node);
        if learns { self.propose(Action::Learner { node, address: None }) } else { None }
    }

    /// A node is to be removed from the cluster. Returns whether it was only a learner, so that this is all.
    fn dismiss(&mut self, origin: Origin, node: NodeId) -> bool {
        let Some((epoch, slot)) = self.end_learning(node) else { return false };
        let is_all = !self.log.members().contains(node);
        if is_all {
            self.slots.insert(slot, (epoch, origin));
        }
        is_all
    }
}
