//! Peers that can call this node, but that this node cannot call, for example behind a firewall.
//!
//! Such a peer's calls arrive, and this node's responses return on the same connections, so the link seems to work. But
//! this node cannot start an exchange: as a follower it cannot forward a write, and as the leader it cannot replicate
//! one. The transport therefore reports for how long this node's calls to each peer have had no response. A peer that
//! keeps sending for two silence timeouts without responding to a call is *unreachable*, until it responds again.
//!
//! 1. An unreachable peer does not count towards this node's majority.
//! 2. If the peers that do respond form a majority with this node, this node ignores the unreachable peer, and notifies
//!    it. The link then counts as cut in both directions.
//! 3. Otherwise this node has no majority, but can still be part of the peer's. This node's broadcasts do not reach the
//!    peer, so it sends its heartbeat as the response to each of the peer's heartbeats. The peer then counts this
//!    node's vote, and can lead and serve its own clients.

use super::{Bully, Message};
use crate::Out;
use crate::types::NodeId;

/// A peer becomes unreachable after this many silence timeouts without a response. If the peer is the leader, its
/// followers then ignore its heartbeats, and start an election one silence timeout later. So a leader that sends
/// heartbeats but responds to no call is replaced after three timeouts, and a silent leader after one. Responses get
/// more time because clients' calls may queue ahead of a peer's call.
const TIMEOUTS: u64 = 2;

/// Whether this node's calls reach a peer.
#[derive(Debug, Clone, Copy, Default, Hash)]
pub(super) struct Calls {
    /// Whether the calls have had no response for too long. This is also true if the peer is down.
    are_unanswered: bool,
    /// While a call has no response: the ticks of the first and the last message that the peer has sent since it was
    /// last silent for a whole timeout.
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

    /// Ignores a message of an unreachable peer. If the peer's heartbeat claims a majority, responds with a heartbeat,
    /// because only a response can reach the peer. Once this node has ignored the peer for a silence timeout, that
    /// heartbeat no longer lists the peer, which withdraws this node's vote.
    pub(super) fn reject(&self, from: NodeId, message: &Message, out: &mut Out) {
        if matches!(message, Message::Heartbeat(beat) if beat.eligible) {
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        out.ignore(from, "the sender does not respond to this node's calls");
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether a peer has kept sending for long enough to count as unreachable. A peer that has just started has not
/// responded to the calls from before its start either, so unanswered calls alone prove nothing.
fn has_sent_for_long(ticks: u64, silence_ticks: u64) -> bool {
    mutant!(UnreachableLeaderStays => return false);
    ticks >= TIMEOUTS * silence_ticks
}
