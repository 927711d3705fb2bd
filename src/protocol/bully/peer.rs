//! Per-peer election state: the time of its last message, connectivity in both directions, and its last reported view.

use std::collections::BTreeSet;

use super::message::{Heartbeat, Rank};
use crate::types::{Ballot, NodeId};

/// How long after a peer's exit its in-flight messages may still arrive; they are dropped.
const IN_FLIGHT_TICKS: u64 = 2;

/// A peer's state as this node knows it.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Peer {
    /// When its last message arrived.
    last_message_at: Option<u64>,
    /// When its last heartbeat arrived.
    beat: Option<u64>,
    /// The nodes that it receives from, according to its last heartbeat.
    pub(super) hears: BTreeSet<NodeId>,
    /// Whether its last heartbeat lists this node in `hears`.
    receives_from_us: bool,
    /// Whether it reported being connected to a majority in both directions.
    pub(super) eligible: bool,
    /// The rank in its last heartbeat.
    pub(super) rank: Option<Rank>,
    /// The epoch in which it claims to coordinate, and the time of its last claim.
    claim: Option<(Ballot, u64)>,
    /// The epoch of the coordinator that this peer vouches for, which means that it receives from it directly.
    pub(super) vouches: Option<Ballot>,
    /// The last epoch that it resigned; late claims and vouches for this one are ignored.
    pub(super) resigned: Option<Ballot>,
    /// The newest command version that it supports.
    pub(super) version: u8,
    /// Whether it has sent a heartbeat since this node's last poll.
    pub(super) fresh: bool,
    /// Whether its process has exited with no message since, so that no election waits for it.
    pub(super) dead: bool,
    /// Until this tick, this node does not yield to the peer, because the peer's last candidacy produced no
    /// coordinator.
    pub(super) failed_until: u64,
    /// Until this tick, the peer's messages are dropped, because they may predate its exit.
    dropped_until: u64,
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
        self.fresh = true;
        self.vouches = None;
        match beat.coordinator {
            Some(epoch) if epoch.node == from => self.claim = Some((epoch, now)),
            Some(epoch) if epoch.node != me && beat.hears_coordinator => self.vouches = Some(epoch),
            // The peer follows indirectly, or not at all. Its own claim is not cancelled, but expires or is resigned: a
            // late heartbeat from before its victory must not unseat it.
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

    /// Resets the state after the peer's process has exited.
    pub(super) fn record_exit(&mut self, now: u64) {
        *self = Self { dead: true, dropped_until: now + IN_FLIGHT_TICKS, resigned: self.resigned, ..Self::default() };
    }

    /// Whether the peer's last heartbeat reports a direct connection to the coordinator of `epoch` or a later one.
    pub(super) fn follows(&self, epoch: Ballot) -> bool {
        self.vouches >= Some(epoch)
    }

    /// Whether the peer has sent a message within the silence timeout.
    pub(super) fn is_alive(&self, now: u64, silence: u64) -> bool {
        self.last_message_at.is_some_and(|last_message_at| now - last_message_at < silence)
    }

    /// The epoch that the peer recently claimed to coordinate.
    pub(super) fn claimed_epoch(&self, now: u64, silence: u64) -> Option<Ballot> {
        self.claim.filter(|&(_, at)| now - at < silence).map(|(epoch, _)| epoch)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; it is `false` in a real node.

impl Peer {
    /// Records a message from the peer. `false` if it may predate the peer's exit, and so must not revive it.
    pub(super) fn record_message(&mut self, now: u64) -> bool {
        if now < self.dropped_until && !mutant!(LastWordsCount) {
            return false;
        }
        self.last_message_at = Some(now);
        self.dead = false;
        true
    }

    /// Whether this node and the peer are connected in both directions.
    pub(super) fn is_connected(&self, now: u64, silence: u64) -> bool {
        (self.receives_from_us || mutant!(HearsOneWay)) && self.is_alive(now, silence)
    }

    /// The epoch whose coordinator the peer has recently reported to be alive and directly connected.
    pub(super) fn vouched_epoch(&self, now: u64, silence: u64) -> Option<Ballot> {
        self.vouches.filter(|_| self.beat.is_some_and(|beat| now - beat < silence) && !mutant!(VouchesIgnored))
    }
}
