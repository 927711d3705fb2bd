//! A leader hands its place over to another member (Ongaro, "Consensus: Bridging Theory and Practice", 2014, section
//! 3.10).
//!
//! 1. The leader goes on until the successor has nearly all of its log. Then it holds new entries back: it neither saves
//!    nor sends them.
//! 2. When all entries that were sent are committed, and the successor has them, the leader sends it Lead. All calls for
//!    these entries are answered by then.
//! 3. The successor campaigns at once, without an election. The leader steps down when it is asked for its promise, and
//!    discards the entries that it held back. Their calls wait for the new leader.
//!
//! Nothing rests on this for safety: it is a campaign like any other. If the successor does not react, the leader goes on
//! after a moment.

use super::leader::Leading;
use super::{Log, Message, Notice, Role};
use crate::protocol::Out;
use crate::protocol::types::{Ballot, NodeId};

/// How long a leader waits until the successor has its log, in ticks.
const CATCH_UP_TICKS: u64 = 100;
/// How long it then waits for the successor's campaign.
const CAMPAIGN_TICKS: u64 = 10;
/// From so many missing entries on the leader holds new ones back.
const NEAR_ENTRIES: u64 = 256;

/// The member that is to lead next.
#[derive(Debug, Clone, Copy, Hash)]
pub(super) struct Successor {
    node: NodeId,
    until_ticks: u64,
    is_told: bool,
}

impl Log {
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
    pub(super) fn holds_back(&mut self, out: &mut Out) -> bool {
        let (now, committed) = (self.now_ticks, self.memory.committed);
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
    pub(super) fn has_told_successor(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.successor.is_some_and(|successor| successor.is_told))
    }

    /// The leader hands its place over to this node.
    pub(super) fn on_lead(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        let is_led = self.memory.promised == Some(epoch) && epoch.node == from && matches!(self.role, Role::Follower);
        if !is_led && !mutant!(AnyoneHandsOver) {
            return out.ignore(from, "it does not lead this node");
        }
        self.notices.push(Notice::Succeeds);
    }
}

impl Leading {
    /// The follower that has most of the log, among these nodes.
    fn best_follower(&self, among: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let followers = self.followers.iter().filter(|(node, follower)| among(node) && !follower.is_gone());
        let (node, _) = followers.max_by_key(|(node, _)| self.matched(**node))?;
        self.matched(*node).map(|_| *node)
    }
}
