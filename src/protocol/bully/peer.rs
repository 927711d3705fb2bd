//! Per-peer election state: the time of its last message, connectivity in both directions, and its last reported view.

use std::collections::BTreeSet;

use super::message::{Heartbeat, Rank};
use super::unreachable::Calls;
use crate::types::{Ballot, NodeId};

/// After a peer's process has exited, its messages are dropped for this many ticks, because they may have been sent
/// before the exit.
const IN_FLIGHT_TICKS: u64 = 2;

/// A peer's state as this node knows it.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Peer {
    /// When the peer's last message arrived.
    pub(super) last_message_at: Option<u64>,
    /// When the peer's last heartbeat arrived.
    pub(super) beat: Option<u64>,
    /// [`Heartbeat::quiet`] in that heartbeat.
    pub(super) quiet: bool,
    /// Whether this node has probed the peer since that heartbeat.
    pub(super) is_probed: bool,
    /// The nodes from which the peer receives messages, according to its last heartbeat.
    pub(super) hears: BTreeSet<NodeId>,
    /// Whether its last heartbeat lists this node in `hears`.
    receives_from_us: bool,
    /// Whether the peer has reported that it is connected to a majority in both directions.
    pub(super) eligible: bool,
    /// The rank in its last heartbeat.
    pub(super) rank: Option<Rank>,
    /// The epoch in which the peer claims to be coordinator, and the time of its last claim.
    claim: Option<(Ballot, u64)>,
    /// The epoch of the coordinator that this peer vouches for. A peer vouches for a coordinator if it receives that
    /// coordinator's messages directly.
    pub(super) vouches: Option<Ballot>,
    /// The last epoch from which the peer has resigned. Late messages that claim or vouch for this epoch are ignored.
    pub(super) resigned: Option<Ballot>,
    /// The newest command version that the peer supports.
    pub(super) version: u8,
    /// Whether the peer has sent a heartbeat since this node's last poll.
    pub(super) fresh: bool,
    /// Whether the peer's process has exited, and no message has arrived since. Elections do not wait for such a peer.
    pub(super) dead: bool,
    /// Until this tick, this node does not yield to the peer, because the peer's last candidacy produced no
    /// coordinator.
    pub(super) failed_until: u64,
    /// Until this tick, the peer's messages are dropped, because they may predate its exit.
    dropped_until: u64,
    pub(super) calls: Calls,
}

impl Peer {
    /// Records the peer's heartbeat at node `me`.
    pub(super) fn record_heartbeat(&mut self, me: NodeId, from: NodeId, beat: &Heartbeat, now: u64) {
        self.beat = Some(now);
        self.receives_from_us = beat.hears.contains(&me);
        self.hears.clone_from(&beat.hears);
        self.eligible = beat.eligible;
        self.rank = Some(beat.rank);
        self.version = beat.version;
        (self.quiet, self.is_probed) = (beat.quiet, false);
        self.fresh = true;
        self.vouches = None;
        match beat.coordinator {
            Some(epoch) if epoch.node == from => self.claim = Some((epoch, now)),
            Some(epoch) if epoch.node != me && beat.hears_coordinator => self.vouches = Some(epoch),
            // The peer follows a coordinator only indirectly, or follows none. Any claim of its own to be coordinator
            // is kept until it expires or the peer resigns, because this may be a late heartbeat from before the peer's
            // victory.
            _ => {}
        }
    }

    /// Records the peer's claim to be coordinator.
    pub(super) fn record_claim(&mut self, epoch: Ballot, now: u64) {
        self.claim = Some((epoch, now));
    }

    /// Records that the peer has reported, in an Answer, a direct connection to the coordinator of `epoch`.
    pub(super) fn record_vouch(&mut self, epoch: Ballot, now: u64) {
        self.vouches = Some(epoch);
        self.beat = Some(now);
    }

    /// Keeps the peer's last messages from ageing by the tick that has just passed.
    pub(super) fn discount_tick(&mut self) {
        let times = [self.last_message_at.as_mut(), self.beat.as_mut(), self.claim.as_mut().map(|(_, at)| at)];
        times.into_iter().flatten().for_each(|at| *at += 1);
    }

    /// Resets the state after the peer's process has exited.
    pub(super) fn record_exit(&mut self, now: u64) {
        let Self { resigned, calls, .. } = *self;
        *self = Self { dead: true, dropped_until: now + IN_FLIGHT_TICKS, resigned, calls, ..Self::default() };
    }

    /// Whether the peer's last heartbeat reports a direct connection to the coordinator of `epoch` or a later one.
    pub(super) fn follows(&self, epoch: Ballot) -> bool {
        self.vouches >= Some(epoch)
    }

    /// Whether the peer has sent a message within the silence timeout.
    pub(super) fn is_alive(&self, now: u64, silence: u64) -> bool {
        self.last_message_at.is_some_and(|last_message_at| now - last_message_at < silence)
    }

    /// Whether the peer has sent a heartbeat after its last claim to `epoch`.
    pub(super) fn has_dropped_claim(&self, epoch: Ballot) -> bool {
        self.claim.is_some_and(|(claimed, at)| claimed == epoch && self.beat > Some(at))
    }

    /// The epoch that the peer recently claimed to coordinate.
    pub(super) fn claimed_epoch(&self, now: u64, silence: u64) -> Option<Ballot> {
        self.claim.filter(|&(_, at)| now - at < silence).map(|(epoch, _)| epoch)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Peer {
    /// Records a message from the peer. Returns `false` if the message may have been sent before the peer exited; it
    /// then does not show that the peer is alive.
    pub(super) fn record_message(&mut self, now: u64) -> bool {
        let is_late = now < self.dropped_until;
        mutant!(LastWordsCount => let is_late = false);
        if is_late {
            return false;
        }
        self.last_message_at = Some(now);
        self.dead = false;
        true
    }

    /// Whether this node and the peer are connected in both directions.
    pub(super) fn is_connected(&self, now: u64, silence: u64) -> bool {
        mutant!(HearsOneWay => return self.is_alive(now, silence));
        self.receives_from_us && self.is_alive(now, silence) && !self.calls.is_unreachable
    }

    /// The epoch whose coordinator the peer has recently reported to be alive and directly connected.
    pub(super) fn vouched_epoch(&self, now: u64, silence: u64) -> Option<Ballot> {
        mutant!(VouchesIgnored => return None);
        self.vouches.filter(|_| self.beat.is_some_and(|beat| now - beat < silence))
    }
}
