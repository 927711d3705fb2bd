//! Copies the board to a node that has joined or lost its state, and from a member that is being removed.
//!
//! If a node's version vector covers a post that its board lacks, the peers conclude that the post was deleted, and
//! delete it too. A node that has lost posts must therefore get them back before its vector covers them. Any member may
//! hold the last copy of a post. So a node recovers in two stages:
//!
//! 1. The node is a *newcomer*, and rejects writes, until it has the boards of as many peers as a readmission needs.
//!    One of those peers must be a *source*: it is no newcomer itself, or it has restarted with its log. If no peer is
//!    a source, the node needs the boards of all peers.
//! 2. The node is *provisional* until it has the boards of all peers. It accepts writes, but its version vector does
//!    not cover them. A vector that covered a new write would also cover the node's earlier operations, which may still
//!    be missing.
//!
//! In the second stage, the node reports that it is ready if it has the board of every running peer. The stages are not
//! persisted, so a restart repeats them. For a node that restarts with its log, the same rule of readiness applies in
//! the first stage too.
//!
//! A board counts only if it was requested after the last state loss of any peer. Otherwise the node could miss a post:
//! it reads peer A, then peer B passes the post to A, and B is wiped before the node reads B.

use std::collections::{BTreeMap, BTreeSet};

use super::state::Stamp;
use super::{Eventual, MAX_CLOCK, STATE_LOSS_LEAP};
use crate::Out;
use crate::clock::VectorClock;
use crate::types::NodeId;

/// The maximum number of [`STATE_LOSS_LEAP`] clock advances at once; together they stay below [`super::MAX_LEAP`].
const MAX_STATE_LOSS_LEAPS: u64 = 200;

/// How long a handoff waits for a running peer's next page, in ticks. The wait is limited because a removed node may
/// not know the requester, and then never responds.
const STALL_TICKS: u64 = 300;

#[derive(Debug, Clone, Default)]
pub(super) struct Recovery {
    is_newcomer: bool,
    pub(super) is_provisional: bool,
    /// Whether the node is recovering its log too, so that it may not know the members yet.
    pub(super) awaits_readmission: bool,
    /// Whether the process started with an intact log.
    pub(super) has_log: bool,
    /// The peers that have sent a message recently.
    pub(super) live: Vec<NodeId>,
    /// The number of state losses that the clock has not yet been advanced for.
    pub(super) pending_leaps: u64,
    /// The peers whose board this node has, each with whether the peer [was a source](Eventual::is_source).
    sources: BTreeMap<NodeId, bool>,
    /// Repairs up to this number began too early to count.
    last_outdated_repair: u64,
    /// The peers to which this node [is new](Eventual::is_new).
    new_to: BTreeSet<NodeId>,
}

impl Eventual {
    /// Whether this node must first receive the board from peers. A recovering node without other members waits for a
    /// forced recovery.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.recovery.is_newcomer && (self.recovery.pending_leaps > 0 || self.members.len() > 1)
    }

    /// Whether this node is a source: its board can end the first stage of a peer's recovery.
    pub(super) fn is_source(&self) -> bool {
        !self.is_newcomer() || self.recovery.has_log
    }

    /// Whether this member has all posts that it can get from the peers that are live.
    pub(crate) fn has_board(&self, is_live: impl Fn(NodeId) -> bool) -> bool {
        let Recovery { is_provisional, sources, .. } = &self.recovery;
        let has_all = || self.members.others(self.id).all(|peer| sources.contains_key(&peer) || !is_live(peer));
        !self.is_newcomer() && !is_provisional || self.is_member() && self.is_source() && has_all()
    }

    /// Whether `node` is no member, and this board has none of its operations.
    pub(crate) fn is_new(&self, node: NodeId) -> bool {
        !self.members.contains(node)
            && self.board.durable().versions.of(node) == 0
            && self.board.entries(None).all(|(id, entry)| id.server != node && entry.stamp.server != node)
    }

    /// Records that this node [is new](Self::is_new) to a peer. If enough peers report that, this node has never
    /// written to the board, and has no lost operations to wait for. It then waits only for running peers, so a peer
    /// may fail as soon as this node is added. One peer must still send the board.
    pub(crate) fn stop_awaiting(&mut self, peer: NodeId) {
        self.recovery.new_to.insert(peer);
    }

    /// The peers whose board this member still waits for.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = NodeId> {
        let Recovery { is_newcomer, is_provisional, sources, new_to, live, .. } = &self.recovery;
        let waits = self.is_member() && (*is_newcomer || *is_provisional);
        let awaits_all = *is_newcomer || new_to.len() < self.members.blocking().min(self.members.len() - 1);
        let is_awaited = move |peer: &NodeId| !sources.contains_key(peer) && (awaits_all || live.contains(peer));
        self.members.others(self.id).filter(move |peer| waits && is_awaited(peer))
    }

    /// Requests the boards of these peers, which need not be members. Returns whether this node has all that they serve.
    pub(crate) fn copy_from(&mut self, peers: &[NodeId], out: &mut Out) -> bool {
        let mut has_all = self.is_source();
        for &peer in peers {
            if self.recovery.sources.contains_key(&peer) {
                continue;
            }
            if !self.repairs.contains_key(&peer) {
                self.repair(peer, out);
            }
            has_all &= self.repairs.get(&peer).is_some_and(|repair| repair.advanced_at + STALL_TICKS < self.now_ticks);
        }
        has_all
    }

    /// Counts only the boards that are requested from now on.
    pub(super) fn discard_sources(&mut self) {
        self.recovery.sources.clear();
        self.recovery.last_outdated_repair = self.next_repair;
    }

    /// Records that the repair with this number has received a peer's board.
    pub(super) fn on_board(&mut self, from: NodeId, repair: u64, is_newcomer: bool, out: &mut Out) {
        if repair > self.recovery.last_outdated_repair {
            self.recovery.sources.insert(from, !is_newcomer);
            self.advance_recovery(!self.recovery.awaits_readmission, out);
        }
    }

    /// Ends the stages for which enough peers have sent their boards; the second one only if `knows_members`.
    pub(super) fn advance_recovery(&mut self, knows_members: bool, out: &mut Out) {
        if self.recovery.is_newcomer && self.has_enough_boards() {
            self.recovery.is_newcomer = false;
            // This node may have used stamps that its peers do not know. Advances the clock past those stamps, with one
            // jump for each state loss.
            let leap = std::mem::take(&mut self.recovery.pending_leaps) * STATE_LOSS_LEAP;
            self.clock = self.clock.saturating_add(leap).min(MAX_CLOCK);
        }
        if self.recovery.is_provisional && knows_members && self.is_member() && self.has_own_operations() {
            self.recovery.is_provisional = false;
            // This also makes the advanced clock survive a crash.
            self.board.cover(self.id, self.clock);
            self.save(out);
        }
    }

    /// The highest clock of this node's own operations, according to the version vectors that its peers have reported.
    pub(super) fn own_clock_at_peers(&self) -> Option<u64> {
        self.known.values().map(|have| have.versions.of(self.id)).max()
    }

    /// Whether a peer has the same version vector but a different board. In that case one of the two nodes has lost
    /// state: its version vector includes operations that it no longer has. While a member's operations are provisional,
    /// they may explain the difference instead.
    pub(super) fn has_diverged_from(&self, peer: NodeId) -> bool {
        let mine = self.progress();
        let is_provisional = |stamp: Stamp| !mine.versions.covers(stamp) && self.members.contains(stamp.server);
        self.known.get(&peer).is_some_and(|have| have.versions == mine.versions && have.digest != mine.digest)
            && !self.board.entries(None).any(|(_, entry)| is_provisional(entry.stamp))
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Eventual {
    /// A joining node without a board must receive one before it accepts writes: see [`super::Refusal::Newcomer`].
    pub(super) fn await_board_if_blank(&mut self) {
        let is_blank = self.board.durable().versions == VectorClock::default();
        mutant!(NewcomerWrites => let is_blank = false);
        self.recovery.is_newcomer = is_blank;
    }

    /// After a possible state loss, a node rejects client writes until enough peers have sent their boards. See
    /// [`crate::recovery`].
    pub(super) fn await_boards(&mut self, losses: u64) {
        mutant!(ForgottenVotes => return);
        self.discard_sources();
        let Recovery { is_newcomer, is_provisional, pending_leaps, new_to, .. } = &mut self.recovery;
        (*is_newcomer, *is_provisional, *pending_leaps) = (true, true, losses.clamp(1, MAX_STATE_LOSS_LEAPS));
        new_to.clear();
        self.recovery.has_log = false;
    }

    /// Whether the first stage may end. It needs as many peers as a readmission does, and the board of one source. If
    /// no peer is a source, it needs the boards of all peers.
    fn has_enough_boards(&self) -> bool {
        let Recovery { sources, new_to, .. } = &self.recovery;
        let is_source = |peer: &NodeId| sources.get(peer) == Some(&true);
        mutant!(NewcomerIsSource if sources.len() >= crate::quorum::needed(&self.members) => return true);
        let peers = || self.members.others(self.id);
        let count = peers().filter(|peer| sources.contains_key(peer) || new_to.contains(peer)).count();
        peers().any(|peer| is_source(&peer)) && count >= crate::quorum::needed(&self.members)
            || !sources.is_empty() && peers().all(|peer| sources.contains_key(&peer))
    }

    /// Whether the second stage may end. It needs the board of every peer that may hold an operation of this node.
    fn has_own_operations(&self) -> bool {
        mutant!(CoversUnseenPosts => return !self.recovery.is_newcomer && self.lost.is_none());
        !self.recovery.is_newcomer && self.lost.is_none() && self.awaited().next().is_none()
    }

    /// Recovery lasts until the node has both the board and its own operations again.
    pub(super) fn is_recovery_complete(&self) -> bool {
        mutant!(BoardRecoversEarly => return !self.is_newcomer());
        !self.is_newcomer() && !self.recovery.is_provisional
    }
}
