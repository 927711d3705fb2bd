//! Recognises a second bootstrap that no node can detect.
//!
//! Wiped nodes that list only each other as contacts bootstrap a new cluster, unless a peer with data reaches them
//! first. The guide's chapter `guarantees` excludes this case. Both simulators still inject these wipes, and end the
//! run early only if the second bootstrap really happens without contact from a peer with data.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::host::Host;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::PeerState;
use synod_protocol::types::NodeId;

use super::view::{Health, View, replicated};

pub(crate) const LISTENS: &str = "a node that finds itself alone first listens for former peers";
/// How long an empty node listens for peers before it bootstraps, minus a margin for delayed ticks.
pub(crate) const EMPTY_LISTENS_MS: u64 = 940;

/// Tracks which nodes could reveal to an empty node that its cluster is not new.
#[derive(Debug, Clone, Default)]
pub(crate) struct Witnesses {
    nodes: BTreeMap<NodeId, Node>,
    /// Whether a node with client data has lost all of it.
    has_lost_data: bool,
}

#[derive(Debug, Clone, Default)]
struct Node {
    health: Health,
    started: u64,
    /// The time since which the node has held client data.
    filled: Option<u64>,
    /// The peers whose messages this node has received since it last started.
    reached_by: BTreeSet<NodeId>,
    was_wiped: bool,
    /// Whether the node's current disk has ever held client data or a membership change.
    was_used: bool,
}

impl Witnesses {
    fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.entry(id).or_default()
    }

    /// Records that a node's disk was wiped or, without `is_wiped`, rolled back.
    pub(crate) fn disk_replaced(&mut self, id: NodeId, is_wiped: bool) {
        let node = self.node(id);
        (node.was_wiped, node.was_used) = (node.was_wiped || is_wiped, false);
    }

    pub(crate) fn was_wiped(&self, id: NodeId) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.was_wiped)
    }

    pub(crate) fn started(&mut self, id: NodeId, view: &View, now: u64) {
        let node = self.node(id);
        (node.health, node.started) = (view.health, now);
        node.reached_by.clear();
    }

    pub(crate) fn on_receive(&mut self, id: NodeId, from: NodeId) {
        self.node(id).reached_by.insert(from);
    }

    /// After a failed write the node reloads its state, and loses the messages of that batch. So a peer counts as
    /// having reached the node only if the node's durable state records the contact.
    pub(crate) fn save_failed(&mut self, host: &Host) {
        let peer_states = &host.recovery().durable().heard;
        self.node(host.id()).reached_by.retain(|peer| peer_states.get(peer).is_some_and(PeerState::is_first_hand));
    }

    pub(crate) fn observe(&mut self, id: NodeId, view: &View, now: u64) {
        let node = self.nodes.entry(id).or_default();
        self.has_lost_data |= node.filled.is_some() && !view.has_data;
        node.filled = view.has_data.then_some(node.filled.unwrap_or(now));
        (node.health, node.was_used) = (view.health, node.was_used || view.is_used);
    }

    /// Whether the node has bootstrapped a second cluster since it was last observed, and no peer with data has reached
    /// it.
    pub(crate) fn is_undetectable_bootstrap(&self, host: &Host, view: &View, initial: &Members) -> bool {
        let has_lost = |health| matches!(health, Health::Empty | Health::Recovering);
        let Some(node) = self.nodes.get(&host.id()).filter(|node| has_lost(node.health) && !has_lost(view.health))
        else {
            return false;
        };
        // Corruption of a disk without client data leaves the node empty.
        let is_unused = node.health == Health::Empty && !node.was_used;
        let was_empty = |other: NodeId| {
            let filled = self.nodes.get(&other).and_then(|other| other.filled);
            other == host.id() && is_unused || filled.is_none_or(|filled| filled > node.started)
        };
        let bootstraps = !host.recovery().durable().cluster.is_used && host.members().iter().all(was_empty);
        let is_alone = replicated(host).log().members().iter().eq([host.id()]);
        let is_second = self.has_lost_data || node.was_wiped && (is_alone || host.members() != initial);
        let is_witness = |peer: &NodeId| self.nodes.get(peer).is_some_and(|it| it.was_used) && !was_empty(*peer);
        bootstraps && is_second && !node.reached_by.iter().any(is_witness)
    }
}
