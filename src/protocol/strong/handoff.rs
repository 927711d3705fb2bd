//! The log as configuration master: the leader chooses the cluster's ID, and moves the acceptors of single values and
//! registers to the members. Sources: Lamport, Malkhi and Zhou, "Vertical Paxos" (2009); Lynch and Shvartsman, "RAMBO" (2002).
//!
//! 1. When the members differ from the acceptors, the leader appends a joint assignment. Its quorums need a majority of the
//!    previous acceptors too, so these stay authoritative, and a further change may simply replace the new set.
//! 2. Each new acceptor copies their state (`host::identity`), and reports [`Message::Copied`].
//! 3. When a majority has, the leader appends the assignment that retires the previous acceptors.
//!
//! The next membership change waits for that; otherwise an operator could remove the last nodes that hold a decision.

use super::calls::{Message, Origin};
use super::{Command, NodeId, Out, Strong};
use crate::protocol::cluster::ClusterId;
use crate::protocol::log::members::{Change, Membership, Unchanged};
use crate::protocol::quorum::Tally;
use crate::protocol::service::command::{Action, Command as ServiceCommand, V7, version};

/// How long a membership change waits for a handoff before it is refused, in ticks.
const DEFER_TICKS: u64 = 500;

/// A node's part in choosing the ID and the acceptors.
#[derive(Debug, Clone, Default)]
pub(super) struct Master {
    /// The ID that this node would propose; `None` if it knows the cluster's.
    candidate: Option<ClusterId>,
    /// The ID in the applied log.
    pub(super) applied_id: Option<ClusterId>,
    /// Whether this node knows the initial members, which are the first acceptors.
    knows_initial: bool,
    /// The slot of the last entry that this node has appended for either purpose.
    pub(super) pending: u64,
    /// The number of an assignment, and the acceptors that have copied the state for it.
    copied: (u64, Tally),
    /// A membership change that waits for the handoff, and until which tick.
    deferred: Option<(Origin, Change, u64)>,
}

impl Strong {
    /// Sets the initial members, whether they are known or only assumed, and the ID to propose.
    pub(crate) fn identify(&mut self, initial: &Membership, is_known: bool, candidate: Option<ClusterId>) {
        self.log.set_founding(initial);
        (self.master.knows_initial, self.master.candidate) = (is_known, candidate);
    }

    /// The cluster's ID, if this node has applied the entry that chose it.
    pub(crate) const fn applied_id(&self) -> Option<ClusterId> {
        self.master.applied_id
    }

    /// Campaigns. A new cluster gets its ID with the first entry, unless a member runs an earlier release.
    pub(super) fn campaign(&mut self, out: &mut Out) {
        let id = self.master.candidate.filter(|_| !self.bully.has_heard_older());
        self.log.set_first_entry(id.map_or(Command::Noop, Command::Identify));
        self.log.campaign(out);
    }

    /// Whether the acceptors will follow the members: all members run a release that knows how.
    pub(crate) fn acceptors_follow(&self) -> bool {
        (self.master.knows_initial || self.services.acceptors().number() > 0) && self.is_known_to_all(V7)
    }

    /// Whether the log has an assignment of acceptors that is not applied yet.
    pub(crate) fn has_unapplied_acceptors(&self) -> bool {
        let assigns = |command| {
            matches!(ServiceCommand::decode(command), Ok(ServiceCommand { action: Action::Acceptors { .. }, .. }))
        };
        let covered = self.log.memory().snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        self.applied < covered || self.unapplied().any(|command| version(command) >= V7 && assigns(command))
    }

    /// The acceptors that hold the state, if they must hand it off to the members.
    fn handing_off(&self) -> Option<Membership> {
        let assigned = self.services.acceptors();
        let differs = |acceptors: &Membership| acceptors.members() != self.log.members();
        let current = || assigned.members().or_else(|| Some(self.log.founding().clone())).filter(differs);
        assigned.previous().or_else(current).filter(|_| self.acceptors_follow())
    }

    /// Whether a handoff is due or running that the members can complete among themselves. In a cluster whose members were
    /// replaced by an earlier release it may depend on removed nodes, and must not block changes.
    pub(super) fn awaits_handoff(&self) -> bool {
        self.handing_off().is_some_and(|previous| {
            let previous = previous.members();
            previous.iter().filter(|node| self.log.members().contains(*node)).count() >= previous.blocking()
        })
    }

    /// Keeps a membership change until the handoff is complete.
    pub(super) fn defer(&mut self, origin: Origin, change: &Change, out: &mut Out) {
        if self.master.deferred.is_some() {
            return self.not_changed(origin, Some(Unchanged::Busy), out);
        }
        self.master.deferred =
            Some((origin, change.clone(), self.now_ticks + DEFER_TICKS + 10 * self.log.latency_ticks()));
    }

    /// This node has copied the state of the previous acceptors for the assignment with this number.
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

    pub(super) fn tick_master(&mut self, out: &mut Out) {
        let memory = self.log.memory();
        let is_current = self.applied >= memory.committed.max(self.master.pending) && !memory.is_changing();
        if self.log.leads().is_some() && !self.log.is_early() && is_current {
            self.master.pending = self.append_next_step().unwrap_or(0);
        }
        let Some((origin, change, until_ticks)) = self.master.deferred.take() else { return };
        if matches!(origin, Origin::Local(request) if !self.calls.contains_key(&request)) {
            return;
        }
        if self.log.leads().is_none() || !self.awaits_handoff() {
            self.begin_change(origin, &change, out);
        } else if until_ticks <= self.now_ticks {
            self.not_changed(origin, Some(Unchanged::Busy), out);
        } else {
            self.master.deferred = Some((origin, change, until_ticks));
        }
    }

    /// Appends the ID or the next assignment, if one is due. Returns its slot.
    fn append_next_step(&mut self) -> Option<u64> {
        if let Some(id) = self.master.candidate.filter(|_| self.master.applied_id.is_none() && self.is_known_to_all(V7))
        {
            return self.log.append(Command::Identify(id)).map(|(_, slot)| slot);
        }
        let previous = self.handing_off()?;
        let (assigned, members) = (self.services.acceptors(), self.log.membership());
        let has_begun = assigned.members().is_some_and(|assigned| assigned.members() == members.members());
        let (number, copied) = &self.master.copied;
        let is_copied = *number == assigned.number() && copied.is_majority(members.members());
        let previous = match has_begun {
            false => previous.encode(),
            true if is_copied || mutant!(RetiresWithoutCopy) => Vec::new(),
            true => return None,
        };
        self.propose(Action::Acceptors { members: &members.encode(), previous: &previous }).map(|(_, slot)| slot)
    }
}
