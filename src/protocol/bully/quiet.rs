//! Quiet mode: while nothing changes, the number of heartbeats is linear in the number of nodes.
//!
//! A node is *settled* while all its live peers report the same coordinator and the same live nodes as it has. After a
//! second of that the coordinator becomes *quiet*, and then its followers do:
//!
//! - The coordinator's heartbeats request a response. They also show that the followers are alive, so a follower still
//!   counts a majority at the moment when the coordinator fails.
//! - A follower broadcasts nothing. It responds to the coordinator, and to any peer that is not quiet.
//! - Twice a second a follower probes one peer, in turn, to find failed links between followers.
//!
//! A node broadcasts again as soon as it is not settled, or a peer is *overdue*. That takes less than half the silence
//! timeout, so followers have each other's current view before they would start an election. A partial partition
//! keeps every node broadcasting.
//!
//! A sync also unsettles a node, because its heartbeats make all peers witnesses against a rollback of its disk. So does
//! a jump in latency, whose estimate needs frequent samples to fall again.

use super::{Bully, Heartbeat, Message, Peer};
use crate::Out;
use crate::types::{Ballot, NodeId};

/// How long a node must be settled before it becomes quiet, in ticks.
const SETTLE_TICKS: u64 = 100;
/// The interval between a quiet follower's probes, in ticks.
const PROBE_TICKS: u64 = 50;

#[derive(Debug, Clone, Default)]
pub(super) struct Quiet {
    /// Since when this node is settled in its current phase.
    settled_since: Option<u64>,
    is_on: bool,
}

impl Bully {
    pub(crate) const fn is_quiet(&self) -> bool {
        self.quiet.is_on
    }

    pub(super) fn is_quiet_follower(&self) -> bool {
        self.is_quiet() && self.own_epoch().is_none()
    }

    /// The number of ticks after which the election next acts without an input; at least 1.
    pub(crate) fn idle_ticks(&self) -> u64 {
        if self.is_quiet() { self.next_beat.min(self.overdue_at()).saturating_sub(self.now).max(1) } else { 1 }
    }

    /// Makes this node broadcast for at least [`SETTLE_TICKS`], from its next step on.
    pub(crate) const fn unsettle(&mut self) {
        self.quiet.settled_since = None;
    }

    pub(super) fn update_quiet(&mut self) {
        let epoch = self.coordinator().map(|(_, epoch)| epoch).filter(|&epoch| self.is_settled(epoch));
        self.quiet.settled_since = epoch.map(|_| self.quiet.settled_since.unwrap_or(self.now));
        self.quiet.is_on = epoch.zip(self.quiet.settled_since).is_some_and(|(epoch, since)| {
            let is_allowed = self.peers.get(&epoch.node).is_none_or(|coordinator| coordinator.quiet);
            is_allowed && self.now - since >= SETTLE_TICKS && self.now < self.overdue_at()
        });
    }

    fn is_settled(&self, epoch: Ballot) -> bool {
        let mut live: Vec<NodeId> = self.live_peers().map(|(id, _)| id).chain([self.id]).collect();
        live.sort_unstable();
        let agrees = |(id, peer): (NodeId, &Peer)| {
            let has_same_view = peer.hears.iter().eq(live.iter().filter(|&&node| node != id));
            has_same_view && ([id, self.id].contains(&epoch.node) || peer.vouches == Some(epoch))
        };
        !self.is_textbook()
            && !self.is_held()
            && (epoch.node == self.id || self.has_fresh_claim(epoch))
            && live.iter().all(|&node| self.members.contains(node))
            && live.len() >= self.members.majority()
            && self.live_peers().all(agrees)
    }

    /// The tick at which the first live peer is overdue. For the coordinator only a heartbeat counts.
    fn overdue_at(&self) -> u64 {
        let coordinator = self.coordinator().map(|(node, _)| node);
        let last = |(id, peer): (NodeId, &Peer)| if Some(id) == coordinator { peer.beat } else { peer.last_message_at };
        let patience = 2 * self.options.heartbeat_ticks + self.latency_ticks;
        self.live_peers().filter_map(last).min().map_or(u64::MAX, |oldest| oldest + patience)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Bully {
    /// Takes a quiet coordinator's heartbeat as a message from each of its followers. This neither revives a peer nor
    /// replaces the response to a probe.
    pub(super) fn extend_liveness(&mut self, from: NodeId, beat: &Heartbeat) {
        if !beat.quiet || self.coordinator() != beat.coordinator.map(|epoch| (from, epoch)) {
            return;
        }
        mutant!(QuietPeersExpire => return);
        for (id, peer) in &mut self.peers {
            if beat.hears.contains(id) && !peer.is_probed && peer.is_alive(self.now, self.options.silence_ticks) {
                peer.last_message_at = Some(self.now);
            }
        }
    }

    /// Only its own messages show that a probed peer is alive.
    pub(super) fn probe_next_peer(&mut self, out: &mut Out) {
        self.next_beat = self.now + PROBE_TICKS;
        let turn = self.now / PROBE_TICKS % self.live_peers().count().max(1) as u64;
        let Some((id, _)) = self.live_peers().nth(turn as usize) else { return };
        out.send(id, Message::Heartbeat(self.heartbeat(true)));
        mutant!(ProbeNeedsNoResponse => return);
        self.peers.entry(id).and_modify(|peer| peer.is_probed = true);
    }
}
