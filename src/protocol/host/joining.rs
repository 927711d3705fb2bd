//! A node becomes a member only once it has all state, because quorums may need its vote at once.
//!
//! While the leader sends it the log, the leader also repeats a `Compare` that numbers this addition. The node completes
//! any recovery, and then copies the instances, registers and keys from the acceptors: a learner, or a node that was
//! started early, lacks those that were written since. `Compared` reports whether it is done.
//!
//! Safety does not depend on this copy, but on the handoff that follows.

use super::{Host, Out};
use crate::recovery::Message as Recovery;
use crate::recovery::message::{Digests, Verdict};
use crate::types::NodeId;

/// How often the leader queries a joining node, in ticks.
const QUERY_TICKS: u64 = 2;

impl Host {
    /// On the leader, queries the node that is being added.
    pub(super) fn tick_joining(&mut self, out: &mut Out) {
        let Some(strong) = &mut self.strong else { return };
        strong.require_state_of_new_members();
        let Some((node, addition)) = strong.log().newcomer_without_state() else { return };
        if self.clock.now_ticks.is_multiple_of(self.clock.timeout(QUERY_TICKS))
            && let Some(digests) = self.digests()
        {
            out.send(node, Recovery::Compare { digests: Box::new(Digests { addition: Some(addition), ..digests }) });
        }
    }

    /// On a joining node, starts the copy for this addition if that is due. Returns whether the node has all state.
    pub(super) fn prepare_to_join(&mut self, addition: u64) -> bool {
        if !self.has_state() || self.decides() {
            return self.has_state();
        }
        if self.handoff.addition.replace(addition) != Some(addition) {
            self.recovery.copy(true);
        }
        self.recovery.finish_copying(&self.paxos.acceptors().members)
    }

    /// On the leader, adds the joining node if this is its report that it has all state.
    pub(super) fn on_joining_report(&mut self, from: NodeId, verdict: Verdict, out: &mut Out) {
        let Some(strong) = &mut self.strong else { return };
        let is_awaited = strong.log().newcomer_without_state().is_some_and(|(node, _)| node == from);
        if is_awaited && verdict.has_state == Some(true) {
            strong.on_newcomer_has_state(out);
        }
    }
}
