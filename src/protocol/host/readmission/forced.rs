//! Readmits a node from the responses of all members, intact or not: see [`crate::recovery::forced`].

use synod_base::warn;

use super::{Host, Out};
use crate::cluster::Cluster;
use crate::quorum::Configuration;
use crate::recovery::{message::Log, state::Part};
use crate::types::NodeId;

/// How long a node listens for former peers before a forced recovery, in ticks.
const LISTEN_TICKS: u64 = 100;

impl Host {
    /// Whether this node's directory was restored from a backup independently of its peers. Each restored directory
    /// skips to a different revision, so the members must first agree on the highest.
    pub(in crate::host) fn is_restoring(&self) -> bool {
        let (durable, Some(log)) = (self.recovery.durable(), self.log()) else { return false };
        self.cluster().id.is_none()
            && self.generation() > 1
            && durable.forgotten.iter().eq(&[Part::Log])
            && durable.damages.is_empty()
            && log.durable().snapshot.as_ref().is_some_and(|snapshot| snapshot.slot == log.durable().length())
    }

    pub(super) fn is_forced(&self) -> bool {
        self.recovery.durable().is_forced() || self.is_restoring()
    }

    /// Adopts the most up-to-date log of any member, if the recovery is forced and all have responded. Returns whether
    /// it did.
    pub(super) fn force_log_recovery(&mut self, out: &mut Out) -> bool {
        let Some(strong) = self.strong.as_ref().filter(|_| self.is_forced()) else { return false };
        let reported = self.recovery.all_logs().map(|(node, log)| (node, log.clone()));
        let logs: Vec<(NodeId, Log)> = reported.chain([(self.id, strong.log().salvage())]).collect();
        let Some((_, best)) = logs.iter().max_by_key(|(_, log)| log.rank()) else { return false };
        let members = best.members.as_ref().map_or_else(|| self.members(), |members| members.members()).clone();
        let previous = best.previous.as_ref().map(|previous| previous.members().clone());
        let others = self.awaited_nodes(best);
        let is_silent = |node| logs.iter().all(|(responder, _)| *responder != node);
        if others.into_iter().any(is_silent) || !self.force(Part::Log, &Configuration { members, previous }, out) {
            return false;
        }
        if best.members.is_none() {
            self.adopt_contacts(out);
        }
        self.strong.iter_mut().for_each(|strong| strong.inherit(logs.iter().map(|(node, log)| (*node, log)), out));
        true
    }

    /// The nodes that must respond besides the members of the `best` log so far, which may predate the current ones.
    fn awaited_nodes(&self, best: &Log) -> Vec<NodeId> {
        // Only members respond under the new cluster ID. Until they have, this node's own log may be the best one.
        if let Some(members) = &self.readmission.forced_members {
            return members.iter().collect();
        }
        let acceptors = self.cluster().view.iter().flat_map(|view| view.acceptors.members.iter());
        let running =
            self.recovery.durable().heard.keys().copied().filter(|node| self.admission.is_running(*node, self.clock));
        let contacts = self.contacts.members().iter().filter(|_| best.holds.length == 0);
        acceptors.chain(running).chain(contacts).collect()
    }

    /// Whether a forced recovery of this part can complete, because all nodes of `configuration` have responded.
    /// Acknowledged writes may be lost in a forced recovery, so this also gives the cluster a new ID.
    pub(super) fn force(&mut self, part: Part, configuration: &Configuration, out: &mut Out) -> bool {
        let has_listened = self.clock.now_ticks >= LISTEN_TICKS || self.is_restoring();
        let nodes = configuration.nodes();
        let is_complete = nodes.contains(self.id) && self.recovery.have_all_responded(part, &nodes);
        if !(self.is_forced() && has_listened && is_complete) {
            return false;
        }

        if (part == Part::Log || part.is_founders())
            && self.readmission.force(nodes.clone())
            && let Some(id) = self.cluster().id
        {
            warn!("forced recovery: continuing with what the members still have; cluster {id} gets a new ID");
            self.save_cluster(Cluster { id: Some(id.successor()), ..self.cluster().clone() }, out);
            // All nodes must respond again under the new cluster ID. Otherwise a second state loss could derive the
            // same ID for a different history.
            self.recovery.discard_responses();
            return false;
        }
        if nodes.len() == 1 {
            self.registered.of_part_mut(part).for_each(|protocol| protocol.founded());
        }
        true
    }
}
