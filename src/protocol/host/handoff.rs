//! The handoff: the log assigns the acceptors of instances and registers, and new acceptors copy the state of the previous
//! ones, with the eventual board and their share of the hash table. The leader's side is in `strong::membership`.

use super::{Host, Message, Out, Screening};
use crate::cluster::Cluster;
use crate::eventual::Eventual;
use crate::quorum::{Configuration, Members};
use crate::recovery::{Message as Recovery, state::Part};
use crate::types::NodeId;

/// How often a new acceptor reports that it has copied the state, in ticks.
const REPORT_TICKS: u64 = 3;
/// If a running acceptor has not responded to this node's calls for this many ticks, the node treats it as down, and
/// stops waiting for its board and its hash table keys. Copying still needs responses from a quorum.
const UNANSWERED_TICKS: u64 = 100;

/// The volatile state of the handoff; the recovery protocol tracks the copying.
#[derive(Debug, Clone, Default)]
pub(super) struct Handoff {
    /// The number of the last view for which this node has passed the acceptors' addresses to the log.
    pub(super) assignment: u64,
    /// The last addition for which this node has begun to copy the acceptors' state: see `joining`.
    pub(super) addition: Option<u64>,
    /// The acceptors that have not responded to any call for [`UNANSWERED_TICKS`].
    unanswered: Vec<NodeId>,
}

impl Host {
    /// The acceptors of single values and registers.
    #[must_use]
    pub const fn acceptors(&self) -> &Configuration {
        self.paxos.acceptors()
    }

    /// Adopts the cluster's ID and the acceptors from the applied log.
    pub(super) fn follow_log(&mut self, out: &mut Out) {
        let Some(strong) = &self.strong else { return };
        let (id, assigned) = (strong.applied_id(), strong.services().acceptors());
        let is_new = assigned.number() > self.cluster().view_number();
        if is_new || (id.is_some() && self.cluster().id.is_none()) {
            let merged = self.cluster().merged(&Cluster { id, view: assigned.view(), ..Cluster::default() });
            merged.into_iter().for_each(|merged| self.save_cluster(merged, out));
        } else if assigned.number() != self.handoff.assignment {
            // This node learned the view earlier from a message, which carried no addresses. The applied log has them
            // now.
            self.configure_log();
        }
    }

    /// Rejects a message about the acceptors' state from a sender with an earlier view, and notifies the sender.
    pub(super) fn check_view(&self, from: NodeId, theirs: &Cluster, message: &Message, out: &mut Out) -> Screening {
        let is_for_acceptors = match message {
            Message::Paxos(_) => true,
            Message::Registered(message) => self.registered.part_of(message).is_some_and(Part::is_founders),
            Message::Recovery(Recovery::Told(response)) => response.part.is_copied(),
            _ => false,
        };
        if is_for_acceptors && theirs.view_number() < self.cluster().view_number() {
            out.send(from, Message::Elsewhere);
            return Err("the sender's set of acceptors is out of date");
        }
        Ok(())
    }

    /// On a new acceptor, reports to the leader once the previous acceptors' state is copied. After the handoff the
    /// node copies the instances once more, from the current acceptors; only then may it use the fast ballot.
    pub(super) fn tick_handoff(&mut self, out: &mut Out) {
        // Outside a handoff, this node may still be copying: for an addition that the leader has abandoned, or the hash
        // table's keys after a handoff. `finish_copying` ends those copies too.
        let is_handing_off = self.decides() && self.acceptors().previous.is_some();
        if !is_handing_off && self.recovery.finish_copying(&self.paxos.acceptors().members) && self.paxos.needs_copy() {
            self.paxos.mark_copied();
        }
        let Configuration { members, previous: Some(previous) } = self.paxos.acceptors() else { return };
        if !members.contains(self.id) {
            return;
        }
        let (number, running) = (self.cluster().view_number(), self.running_acceptors());
        let has_state = self.recovery.finish_copying(previous);
        let has_board = self.protocol_mut::<Eventual>().is_none_or(|board| board.copy_from(&running, out));
        if has_state && has_board && self.clock.now_ticks.is_multiple_of(REPORT_TICKS) {
            self.strong.iter_mut().for_each(|strong| strong.report_copied(number, out));
        }
    }

    /// Sets for how many ticks this node's calls to each peer have had no response; `None` if all have one.
    pub fn set_unanswered(&mut self, ticks: impl Fn(NodeId) -> Option<u64>) {
        let acceptors = self.acceptors().sets().flat_map(Members::iter);
        let timeout = self.clock.timeout(UNANSWERED_TICKS);
        self.handoff.unanswered = acceptors.filter(|node| ticks(*node) > Some(timeout)).collect();
        self.strong.iter_mut().for_each(|strong| strong.set_unanswered(&ticks));
    }

    /// The other acceptors, previous ones included, that are running and can be called.
    pub(super) fn running_acceptors(&self) -> Vec<NodeId> {
        let is_running =
            |node: &NodeId| self.admission.is_running(*node, self.clock) && !self.handoff.unanswered.contains(node);
        self.acceptors().nodes().others(self.id).filter(is_running).collect()
    }
}
