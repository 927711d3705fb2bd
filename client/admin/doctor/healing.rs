//! Whether a cluster recovers without an operator. While it does, the doctor advises nothing that loses data.

use std::collections::BTreeSet;

use synod::protocol::recovery::state::Part;
use synod::protocol::types::NodeId;

use super::probe::{NodeReport, Observation, Process};

/// The running nodes that can exchange state.
pub(super) struct Healing<'a> {
    observation: &'a Observation,
    leader: Option<&'a Process>,
}

impl<'a> Healing<'a> {
    pub(super) const fn new(observation: &'a Observation, leader: Option<&'a Process>) -> Self {
        Self { observation, leader }
    }

    /// Whether enough other nodes have each part of the state that this one lacks.
    pub(super) fn can_readmit(&self, process: &Process) -> bool {
        let mut lost = Part::ALL.into_iter().filter(|part| !process.status.has(*part));
        lost.all(|part| self.is_available(part, Some(process.status.node)))
    }

    /// Whether the other nodes could readmit this one if it gave up all its state.
    pub(super) fn can_replace(&self, process: &Process) -> bool {
        Part::ALL.into_iter().all(|part| self.is_available(part, Some(process.status.node)))
    }

    /// Whether enough of the previous acceptors are left to complete a handoff.
    pub(super) fn can_hand_off(&self) -> bool {
        self.is_available(Part::Single, None) && self.is_available(Part::Register, None)
    }

    /// Whether what is left of a node's state may keep it from recovering its log.
    pub(super) fn may_be_blocked(&self, process @ Process { status, .. }: &Process) -> bool {
        let has_remains = status.log.as_ref().is_some_and(|log| log.length > 0) && status.memory.gaps.is_empty();
        !self.is_in_generation(process) || has_remains && !status.has(Part::Log) && !status.memory.fetching
    }

    /// Whether a node that lacks state has received some between the two samples.
    pub(super) fn is_advancing(&self) -> bool {
        self.reports().filter(|report| !report.status.has_state()).any(|report| {
            let growth =
                |name| report.metrics.get(name).zip(report.before.get(name)).map_or(0.0, |(now, then)| now - then);
            growth("synod_memory_forgotten_parts") < 0.0
                || growth("synod_memory_missing_entries") < 0.0
                || growth("synod_paxos_instances") > 0.0 && !report.status.has(Part::Single)
        })
    }

    /// Whether the leader was lost only after the first sample, so that an election may be under way.
    pub(super) fn had_leader(&self) -> bool {
        self.reports().any(|report| report.before.get("synod_server_has_leader") > Some(0.0))
    }

    fn reports(&self) -> impl Iterator<Item = &NodeReport> {
        self.observation.nodes.iter().filter_map(|node| node.report.as_ref().ok())
    }

    fn is_in_generation(&self, process: &Process) -> bool {
        self.leader.is_none_or(|leader| leader.status.generation == process.status.generation)
    }

    /// Whether the nodes that can send this part, other than `receiver`, intersect every majority of its holders.
    fn is_available(&self, part: Part, receiver: Option<NodeId>) -> bool {
        let can_send = |it: &&Process| {
            Some(it.status.node) != receiver
                && self.is_in_generation(it)
                && (matches!(part, Part::Board | Part::Overlay) || it.status.has(part))
        };
        let senders: BTreeSet<NodeId> = self.observation.own().filter(can_send).map(|it| it.status.node).collect();
        let suffice =
            |set: &[NodeId]| set.iter().filter(|node| senders.contains(node)).count() >= set.len().div_ceil(2);
        match self.leader.filter(|leader| part.is_founders() && leader.status.handoff) {
            Some(Process { status, .. }) => suffice(&status.founders) && suffice(&status.memory.previous_acceptors),
            None => {
                suffice(&Vec::from_iter(self.observation.nodes.iter().filter_map(|it| NodeId::new(it.id.number()))))
            }
        }
    }
}
