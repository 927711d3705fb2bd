//! Per-peer election state: the time of its last message, connectivity in both directions, and its last reported view.

use std::collections::BTreeSet;

use super::message::{Heartbeat, Rank};
use crate::types::{Ballot, NodeId};

/// For so many ticks after a peer's process has ended, messages that it sent before may still arrive; they are dropped.
const LAST_WORDS_TICKS: u64 = 2;

/// A peer's state as this node knows it.
#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Peer {
    /// When its last message arrived.
    heard: Option<u64>,
    /// When its last heartbeat arrived.
    beat: Option<u64>,
    /// The nodes that it reported to hear.
    hears: BTreeSet<NodeId>,
    /// Whether this node is among them.
    hears_us: bool,
    /// Whether it reported that it hears a majority in both directions.
    pub(super) eligible: bool,
    /// The rank in its last heartbeat.
    pub(super) rank: Option<Rank>,
    /// The epoch in which it claims to coordinate, and when it last said so.
    claim: Option<(Ballot, u64)>,
    /// The epoch of another coordinator that it reports to hear.
    vouches: Option<Ballot>,
    /// The last epoch that it resigned; late claims and vouches for this one are ignored.
    pub(super) resigned: Option<Ballot>,
    /// The newest version of commands that it knows.
    pub(super) version: u8,
    /// Whether it has sent a heartbeat since this node last asked all.
    pub(super) fresh: bool,
    /// Its process has ended, and no message has arrived since, so no election waits for it.
    pub(super) dead: bool,
    /// This node yielded to it, and no coordinator resulted; it does not yield to it again before this time.
    pub(super) vain_until: u64,
    /// Until when its late messages are dropped.
    dropped_until: u64,
}

impl Peer {
    /// A message of the peer has arrived. `false` if it was sent before the process ended, and must be ignored.
    pub(super) fn arrived(&mut self, now: u64) -> bool {
        if now < self.dropped_until && !mutant!(LastWordsCount) {
            return false;
        }
        self.heard = Some(now);
        self.dead = false;
        true
    }

    /// The peer's heartbeat has arrived at node `me`.
    pub(super) fn beat(&mut self, me: NodeId, from: NodeId, beat: &Heartbeat, now: u64) {
        self.beat = Some(now);
        self.hears_us = beat.hears.contains(&me);
        self.hears.clone_from(&beat.hears);
        self.eligible = beat.eligible;
        self.rank = Some(beat.rank);
        self.version = beat.version;
        self.fresh = true;
        self.vouches = None;
        match beat.coordinator {
            Some(epoch) if epoch.node == from => self.claim = Some((epoch, now)),
            Some(epoch) if epoch.node != me && beat.hears_coordinator => self.vouches = Some(epoch),
            // The peer follows from hearsay, or follows none. Its own claim is not cancelled, but expires or is
            // resigned: a late heartbeat from before its victory must not unseat it.
            _ => {}
        }
    }

    /// The peer announces that it coordinates.
    pub(super) fn claims(&mut self, epoch: Ballot, now: u64) {
        self.claim = Some((epoch, now));
    }

    /// The peer reports, outside its heartbeats, that it hears this coordinator.
    pub(super) fn vouches_for(&mut self, epoch: Ballot, now: u64) {
        self.vouches = Some(epoch);
        self.beat = Some(now);
    }

    /// The peer's process has ended.
    pub(super) fn died(&mut self, now: u64) {
        *self = Self { dead: true, dropped_until: now + LAST_WORDS_TICKS, resigned: self.resigned, ..Self::default() };
    }

    /// The coordinator that the peer vouched for has failed; only what it reports from now on counts.
    pub(super) fn forget_vouch(&mut self) {
        self.vouches = None;
    }

    /// Whether its last heartbeat vouches for this epoch or a later one.
    pub(super) fn follows(&self, epoch: Ballot) -> bool {
        self.vouches >= Some(epoch)
    }

    /// Whether this node hears the peer.
    pub(super) fn is_heard(&self, now: u64, silence: u64) -> bool {
        self.heard.is_some_and(|heard| now - heard < silence)
    }

    /// Whether the peer reported that it hears that node.
    pub(super) fn says_it_hears(&self, other: NodeId) -> bool {
        self.hears.contains(&other)
    }

    /// Whether this node and the peer hear each other.
    pub(super) fn is_linked(&self, now: u64, silence: u64) -> bool {
        (self.hears_us || mutant!(HearsOneWay)) && self.is_heard(now, silence)
    }

    /// The epoch in which it coordinates, if it said so recently.
    pub(super) fn claimed(&self, now: u64, silence: u64) -> Option<Ballot> {
        self.claim.filter(|&(_, at)| now - at < silence).map(|(epoch, _)| epoch)
    }

    /// The epoch of the coordinator that it hears, if it said so recently.
    pub(super) fn vouched(&self, now: u64, silence: u64) -> Option<Ballot> {
        self.vouches.filter(|_| self.beat.is_some_and(|beat| now - beat < silence))
    }
}
