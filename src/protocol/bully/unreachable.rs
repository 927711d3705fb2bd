//! Peers that can call this node, but that this node cannot call, for example behind a firewall.
//!
//! A response travels against the direction of its connection. So messages flow both ways on such a link, although
//! only one side can start an exchange: a follower cannot forward a write, and a leader cannot replicate one. The
//! transport therefore reports for how long this node's calls to each peer have had no response. A peer that keeps
//! sending for two silence timeouts meanwhile is *unreachable*, until it responds again.
//!
//! 1. An unreachable peer does not count towards this node's majority.
//! 2. If a majority responds without it, this node ignores the peer, and tells it so. The link then counts as cut in
//!    both directions.
//! 3. Otherwise no better majority exists. This node then responds to each heartbeat of the peer with its own, because
//!    its broadcasts do not arrive there. So the peer counts this node's vote, and can lead and serve its own clients.

use super::{Bully, Message};
use crate::Out;
use crate::types::NodeId;

/// A peer becomes unreachable after this many silence timeouts without a response. If the peer is the leader, its
/// followers give it up one silence timeout later. So a leader is replaced after three timeouts if it does not respond, but
/// after one if it does not send. Responses get more time because clients' calls may queue ahead of a peer's call.
const TIMEOUTS: u64 = 2;

/// Whether this node's calls reach a peer.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub(super) struct Calls {
    /// Whether they have had no response for too long, as is also true of a peer that is down.
    are_unanswered: bool,
    /// While a call has no response: the first and last tick of the peer's current run of messages.
    heard: Option<(u64, u64)>,
    is_pending: bool,
    pub(super) is_unreachable: bool,
}

impl Bully {
    /// Sets for how many ticks the calls to each peer have had no response; `None` if all have one.
    pub(crate) fn set_unanswered(&mut self, ticks: impl Fn(NodeId) -> Option<u64>) {
        let timeout = TIMEOUTS * self.options.silence_ticks;
        for (id, peer) in &mut self.peers {
            let ticks = ticks(*id);
            let are_unanswered = ticks.is_some_and(|ticks| ticks >= timeout);
            peer.calls = Calls {
                are_unanswered,
                heard: ticks.and(peer.calls.heard),
                is_pending: ticks.is_some(),
                is_unreachable: peer.calls.is_unreachable && are_unanswered,
            };
        }
    }

    pub(super) fn is_unreachable(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.calls.is_unreachable)
    }

    /// Records that a peer has sent a message, and returns whether the election must ignore it.
    pub(super) fn ignores(&mut self, from: NodeId) -> bool {
        let (now, silence) = (self.now, self.options.silence_ticks);
        let Some(calls) = self.peers.get_mut(&from).map(|peer| &mut peer.calls).filter(|calls| calls.is_pending) else {
            return false;
        };
        let first = calls.heard.filter(|(_, last)| now - last < silence).map_or(now, |(first, _)| first);
        calls.heard = Some((first, now));
        calls.is_unreachable |= calls.are_unanswered && has_sent_for_long(now - first, silence);
        calls.is_unreachable
            && self.form_majority(self.peers.iter().filter(|(_, it)| !it.calls.are_unanswered).map(|(id, _)| *id))
    }

    /// Only a response can tell an ignored peer that it has lost this node's vote.
    pub(super) fn reject(&self, from: NodeId, message: &Message, out: &mut Out) {
        if matches!(message, Message::Heartbeat(beat) if beat.eligible) {
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        out.ignore(from, "the sender does not respond to this node's calls");
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A peer that has just started is not unreachable, although the calls from before its start have no response.
fn has_sent_for_long(ticks: u64, silence_ticks: u64) -> bool {
    mutant!(UnreachableLeaderStays => return false);
    ticks >= TIMEOUTS * silence_ticks
}
