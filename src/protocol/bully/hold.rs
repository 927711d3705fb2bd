//! Manual timeouts, with which a lab's scenario takes the same course on any machine.
//!
//! During a *hold*, a node suspects only the peers that the scenario names, and neither starts nor times out an election
//! until the scenario fires its timeout. Heartbeats and responses go on. Every such run is one that slow timers could
//! also produce. A hold expires, so a killed scenario does not leave the lab without elections.

use super::{Bully, Cause, Phase};
use crate::Out;
use crate::types::NodeId;

#[derive(Debug, Clone, Default)]
pub(super) struct Hold {
    /// The tick at which the hold ends.
    until: u64,
    /// The peers for which the failure detector keeps running.
    suspects: Vec<NodeId>,
}

impl Bully {
    /// Begins or replaces a hold; 0 ticks end it.
    pub(crate) fn hold_timeouts(&mut self, ticks: u64, mut suspects: Vec<NodeId>) {
        suspects.sort_unstable();
        self.hold = Hold { until: self.now.saturating_add(ticks), suspects };
        self.textbook.set_held(self.is_held());
    }

    /// Ends this node's current wait, as if its timeout had expired.
    pub(crate) fn fire_timeout(&mut self, out: &mut Out) {
        if self.is_textbook() {
            self.textbook.fire_timeout(&self.members, out);
        } else if matches!(self.phase, Phase::Looking { .. }) && self.is_eligible() {
            self.start_election(false, Cause::NoLeader, out);
        }
        self.reevaluate(out);
    }

    pub(super) const fn is_held(&self) -> bool {
        self.now < self.hold.until
    }

    /// Whether the failure detector is stopped for this peer.
    pub(super) fn is_trusted(&self, peer: NodeId) -> bool {
        self.is_held() && self.hold.suspects.binary_search(&peer).is_err()
    }

    /// Keeps the tick that has just passed from counting towards the held timeouts.
    pub(super) fn discount_tick(&mut self) {
        self.textbook.set_held(self.is_held());
        if self.is_held() {
            let trusted = self.peers.iter_mut().filter(|(id, _)| self.hold.suspects.binary_search(id).is_err());
            trusted.for_each(|(_, peer)| peer.discount_tick());
            if let Phase::Electing { since, .. } | Phase::Yielding { since, .. } = &mut self.phase {
                *since += 1;
            }
        }
    }
}
