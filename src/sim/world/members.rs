//! Membership changes: which seeds have them, which nodes reach each other, and which can be expected to make progress.
//!
//! In other simulations every node reaches every other one. Here, as on a real network, a node can send only to nodes
//! whose address it has, from the initial members or from its log. It can also respond to a message from any other
//! node, once.

use std::hash::{DefaultHasher, Hash, Hasher};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_protocol::types::NodeId;
use synod_protocol::{Effect, Event as News};

use super::World;
use crate::Protocol;

/// Draws whether a seed has membership changes. If so, returns the number of spare nodes and a random stream for the
/// changes. The stream is separate so that it does not affect the seed's other draws.
pub(super) fn draw(seed: u64, protocol: Protocol) -> Option<(u32, Pcg64Mcg)> {
    let of = match protocol {
        Protocol::Log => 3,
        Protocol::Eventual => 4,
        _ => return None,
    };
    let mut hasher = DefaultHasher::new();
    ("members", seed).hash(&mut hasher);
    let mut rng = Pcg64Mcg::seed_from_u64(hasher.finish());
    (rng.random_range(0..of) == 0).then(|| (rng.random_range(1..=3), rng))
}

impl World {
    /// The length of the fault phase in steps. For the eventual board it is longer if members change, because the log
    /// and its elections use most of the steps.
    pub(super) const fn fault_phase_steps(&self) -> u64 {
        match self.options.protocol {
            Protocol::Eventual if self.changes => 4 * self.options.steps,
            _ => self.options.steps,
        }
    }

    /// Whether the sender can address the receiver of a message. The first message to `caller` needs no address,
    /// because it travels in the response to the call.
    pub(super) fn is_addressed(&mut self, at: usize, effect: &Effect, caller: &mut Option<NodeId>) -> bool {
        if !self.changes {
            return true;
        }
        match effect {
            Effect::Notify(News::Correspondents { addresses }) => {
                self.nodes[at].known_peers = self.members.iter().chain(addresses.keys().copied()).collect();
                true
            }
            Effect::Send { to, .. } => {
                let node = &self.nodes[at];
                let answers = caller.take_if(|caller| caller == to).is_some();
                let reaches = answers || *to == node.id || node.known_peers.contains(to);
                self.tally.unreachable += u64::from(!reaches);
                reaches
            }
            _ => true,
        }
    }

    /// Whether these nodes must make progress.
    pub(super) fn must_progress(&self, nodes: &[usize]) -> bool {
        let nodes: Vec<NodeId> = nodes.iter().map(|&at| self.ids[at]).collect();
        self.subjects.iter().all(|subject| subject.must_progress(&nodes))
    }
}
