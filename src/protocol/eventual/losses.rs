//! Handles a node that has lost its memory of the board, or some of its own operations. This module decides when the
//! node takes part again, ensures that it never uses a stamp twice, and makes all boards equal.

use std::collections::BTreeSet;

use super::board::Board;
use super::memory::Stamp;
use super::{Eventual, MAX_CLOCK};
use crate::protocol::Out;
use crate::protocol::recovery::memory::Part;
use crate::protocol::registry::Losses;
use crate::protocol::registry::memory::Memory as _;
use crate::protocol::types::NodeId;

/// By how much a node's clock advances for each time that it has lost its memory.
pub(super) const RENEWED_LEAP: u64 = 1 << 12;
/// The most such advances at once: less than one message may raise a clock.
const MOST_LEAPS: u64 = 200;

impl Losses for Eventual {
    fn part(&self) -> Option<Part> {
        Some(Part::Board)
    }

    /// The entries on the board stay.
    fn set_back(&mut self, losses: u64, _: &mut Out) {
        let mut memory = self.board.memory().clone();
        memory.forget();
        self.board = Board::new(memory);
        self.repairs.clear();
        self.wait_to_be_told(losses);
    }

    fn founded(&mut self) {
        (self.newcomer, self.leaps) = (None, 0);
    }

    /// The last reported version vector of the other node is no longer valid.
    fn renewed(&mut self, node: NodeId) {
        self.known.remove(&node);
        self.repairs.remove(&node);
        self.era += 1;
    }

    /// A restart from the disk must not make this node use a lost stamp. It advances its clock at once, but saves that only
    /// when it knows its own operations again: see `repeat_own`.
    fn recovered(&mut self, _: u64, _: &mut Out) -> bool {
        !self.is_newcomer() && !self.is_unsure()
    }
}

impl Eventual {
    /// The node may have forgotten its state of the board: it accepts no operations from clients before enough other
    /// nodes have sent it theirs. See [`crate::protocol::recovery`].
    pub(super) fn forgetful(mut self, losses: u64) -> Self {
        // The store has also reset the version vector; what the node has received since stays.
        self.wait_to_be_told(losses);
        self
    }

    fn wait_to_be_told(&mut self, losses: u64) {
        self.newcomer = (!mutant!(ForgottenVotes)).then(BTreeSet::new);
        self.leaps = losses.clamp(1, MOST_LEAPS);
    }

    /// Whether other nodes must first send this one the board. A forgetful node without other members waits for a
    /// person's decision.
    pub(crate) fn is_newcomer(&self) -> bool {
        self.newcomer.is_some() && (self.leaps > 0 || self.members.len() > 1)
    }

    /// Another node has sent its whole state. After enough of them this node takes part again.
    pub(super) fn was_told(&mut self, from: NodeId) {
        let needed = crate::protocol::recovery::needed(&self.members);
        let Some(told) = &mut self.newcomer else { return };
        told.insert(from);
        if told.iter().filter(|node| self.members.contains(**node)).count() >= needed {
            self.newcomer = None;
            // This node may have used stamps unknown to the others. Its next ones must be above those, and above those
            // that it used after an earlier loss.
            let leap = std::mem::take(&mut self.leaps) * RENEWED_LEAP;
            self.clock = self.clock.saturating_add(leap).min(MAX_CLOCK);
        }
    }

    /// Whether this node may have forgotten operations of its own.
    pub(super) const fn is_unsure(&self) -> bool {
        self.lost.is_some() || self.leaps > 0
    }

    /// Members were removed. Only they may have known the lost operations, so this node no longer waits for these.
    pub(super) fn give_up_lost(&mut self, out: &mut Out) {
        if self.lost.is_some() {
            let own = self.known.values().map(|have| have.versions.of(self.id)).max();
            self.lost = own.filter(|own| *own > self.board.memory().versions.of(self.id));
            if !self.is_unsure() {
                self.repeat_own(out);
            }
        }
    }

    /// This node knows its own operations again, and now repeats those that the other nodes do not cover. It had
    /// accepted them before it knew of its loss; the others would never ask for them once they cover its next
    /// operation.
    pub(super) fn repeat_own(&mut self, out: &mut Out) {
        let memory = self.board.memory();
        let covered = memory.versions.of(self.id);
        let is_untold = |stamp: Stamp| stamp.server == self.id && stamp.clock > covered;
        let untold = memory.entries.iter().filter(|(_, entry)| is_untold(entry.stamp));
        for (id, text) in untold.map(|(id, entry)| (*id, entry.text.clone())).collect::<Vec<_>>() {
            self.issue(Some(id), text, out);
        }
        // The advanced clock must survive a crash, or this node would reuse the lost stamps.
        self.board.cover(self.id, self.clock);
        self.save(out);
    }

    /// Whether this node was away longer than the other one keeps tombstones, or has lost part of its memory: then it
    /// must get everything from that node, and sends it nothing before.
    pub(super) fn is_astray_for(&self, peer: NodeId) -> bool {
        let versions = &self.board.memory().versions;
        let lacks = self.known.get(&peer).is_some_and(|have| !versions.covers_all(&have.forgotten));
        (self.lost.is_some() || lacks) && !mutant!(NeverAstray)
    }

    /// Whether another node has the same version vector but a different board. Then one of the two has lost its memory,
    /// and covers operations that it does not know.
    pub(super) fn disagrees_with(&self, peer: NodeId) -> bool {
        let mine = self.have();
        self.known.get(&peer).is_some_and(|have| have.versions == mine.versions && have.digest != mine.digest)
    }
}
