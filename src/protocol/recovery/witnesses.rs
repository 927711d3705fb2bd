//! The responders of a recovery check each other.
//!
//! An old copy of a directory looks intact, and a node that has lost its state cannot tell the difference. So each
//! response lists the boot IDs that its sender has saved. A response does not count if another responder's list shows
//! that its sender was rolled back.

use std::collections::BTreeMap;

use super::message::{InquiryResponse, SeenBoot};
use super::state::{BootId, PeerState, Record};
use super::{PendingInquiry, Recovery, is_newer};
use crate::Out;
use crate::types::NodeId;

/// A responder's boot ID, and the states of its peers that it has saved.
#[derive(Debug, Clone)]
pub(super) struct Witness {
    life: BootId,
    seen: BTreeMap<NodeId, PeerState>,
}

impl Recovery {
    /// The boot IDs that this node has saved, for a response.
    pub(crate) fn seen_boots(&self) -> Vec<SeenBoot> {
        let boot = |(&node, &PeerState { life, progress })| SeenBoot { node, life, progress };
        self.durable.heard.iter().map(boot).collect()
    }

    /// Records what a responder has seen, and discards the responses of every responder that is now known to be rolled
    /// back. Returns whether this response counts.
    pub(crate) fn check_responder(&mut self, from: NodeId, life: BootId, response: &InquiryResponse) -> bool {
        let state = |&SeenBoot { node, life, progress }| (node, PeerState { life, progress });
        self.witnesses.insert(from, Witness { life, seen: response.seen.iter().map(state).collect() });
        let rolled_back: Vec<NodeId> = self.witnesses.keys().copied().filter(|it| self.is_rolled_back(*it)).collect();
        rolled_back.iter().for_each(|node| self.discard_responses_of(*node));
        !rolled_back.contains(&from)
    }

    /// Discards a peer's responses. The next inquiry to that peer requests the first page again.
    pub(crate) fn discard_responses_of(&mut self, peer: NodeId) {
        for PendingInquiry { done, pending, logs, salvaged } in self.inquiries.values_mut() {
            done.remove(&peer);
            logs.remove(&peer);
            salvaged.remove(&peer);
            pending.entry(peer).and_modify(|(after, _)| *after = None);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Recovery {
    /// Examines a response to the directory check of a restarted node. Returns whether it reveals a rollback.
    ///
    /// No peer saves a boot ID during its directory check. So a responder that has this node's boot ID already has it
    /// from another directory, whose start happened to draw the same random bits.
    pub(crate) fn detect_repeated_start(&mut self, from: NodeId, response: &InquiryResponse, out: &mut Out) -> bool {
        mutant!(RepeatedBootIdAccepted => return false);
        let own = self.durable.life;
        let is_repeated = response.seen.iter().any(|seen| seen.node == self.id && own.is_same_process(seen.life));
        self.recover_if_behind(is_repeated, own, from, out);
        is_repeated
    }

    /// Whether some responder has seen a state of this responder that its present directory lacks.
    fn is_rolled_back(&self, responder: NodeId) -> bool {
        mutant!(RecoversFromOldCopy => return false);
        let life = self.witnesses[&responder].life;
        let mut seen = self.witnesses.values().filter_map(|witness| witness.seen.get(&responder));
        seen.any(|seen| life != seen.life && !is_newer(life, seen.life, seen.progress))
    }

    /// Replaces the boot IDs that this node has saved for its peers with the newest ones that the responses to its
    /// directory check report. A node without state cannot recognise an old copy, so it may have saved
    /// the boot ID of a peer that had started on a wrong directory too. Returns the peers that have a newer incarnation
    /// than known before.
    pub(crate) fn adopt_peer_states(&mut self, out: &mut Out) -> Vec<NodeId> {
        mutant!(CheckKeepsRecords | RecoversFromOldCopy => return Vec::new());
        let mut states: BTreeMap<_, _> = self.durable.heard.keys().map(|node| (*node, PeerState::default())).collect();
        let age = |state: &PeerState| (state.life.incarnation, state.life.start, state.progress);
        let members = self.witnesses.iter().filter(|(node, _)| self.has_responded(super::Part::Log, **node));
        for (node, seen) in members.flat_map(|(_, witness)| &witness.seen).filter(|(node, _)| **node != self.id) {
            let newest = states.entry(*node).or_default();
            *newest = std::cmp::max_by_key(*newest, *seen, age);
        }
        states.retain(|node, state| *state != self.peer(*node));
        let renewed = states.iter().filter(|(node, state)| self.is_new_incarnation(**node, state.life.incarnation));
        let renewed = renewed.map(|(node, _)| *node).collect();
        states.into_iter().for_each(|(node, heard)| self.save(Record::Hear { node, heard }, out));
        renewed
    }
}
