//! Updates a node's [`Cluster`] from messages, and passes it to the protocols. The design is in
//! `synod::guide::membership`; the leader's side is in `strong::membership`.

use log::info;

use super::bootstrap::Transition;
use super::readmission::is_restoring;
use super::{Host, Message, Out, Screening, Sender, State};
use crate::cluster::{Cluster, ClusterId, Issued, Stored};
use crate::log::members::Membership;
use crate::recovery::Message as Recovery;
use crate::service::command::{V10, V11};
use crate::types::NodeId;

/// The volatile part of the cluster's identity; the recovery protocol persists the [`Cluster`] itself.
#[derive(Debug, Clone)]
pub(super) struct ClusterIdentity {
    /// The initial members, or the contacts while they are unknown.
    initial_members: Membership,
    /// The random part of the ID that this node would propose.
    candidate_id: u64,
    /// The last node of another cluster that has sent a message, and its cluster.
    foreign: Option<(NodeId, Cluster)>,
}

impl ClusterIdentity {
    pub(super) fn new(stored: &Stored, contacts: &Membership, seed: u64) -> Self {
        let candidate_id = xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes());
        Self { initial_members: initial_members(stored, contacts), candidate_id, foreign: None }
    }

    pub(super) const fn initial_members(&self) -> &Membership {
        &self.initial_members
    }

    /// Makes the initial members unknown again.
    pub(super) fn reset(&mut self, contacts: &Membership) {
        self.initial_members = contacts.clone();
    }

    /// Rejects a message from another cluster, and records the sender so that the node's status can show it.
    fn reject(&mut self, from: NodeId, theirs: &Cluster) -> Screening {
        self.foreign = Some((from, theirs.clone()));
        Err("the sender belongs to another cluster")
    }
}

/// The initial members, or else the contacts. An address in the start options replaces the stored one.
fn initial_members(stored: &Stored, contacts: &Membership) -> Membership {
    let address = |node| contacts.addresses().get(&node).or_else(|| stored.addresses.get(&node)).cloned();
    let initial = stored.cluster.initial.as_ref();
    let addresses =
        initial.map(|initial| initial.iter().map(|node| (node, address(node).unwrap_or_default())).collect());
    addresses.and_then(Membership::new).unwrap_or_else(|| contacts.clone())
}

impl Host {
    /// The cluster's ID, initial members and acceptors, as far as this node knows them.
    #[must_use]
    pub const fn cluster(&self) -> &Cluster {
        &self.recovery.durable().cluster.cluster
    }

    /// The last node of another cluster that has sent a message, and its cluster.
    #[must_use]
    pub const fn foreign(&self) -> Option<&(NodeId, Cluster)> {
        self.cluster_identity.foreign.as_ref()
    }

    /// Rejects a message from another cluster, and saves any new information about this node's cluster.
    pub(super) fn check_cluster(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> Screening {
        let (from, unknown) = (sender.from, Cluster::default());
        let theirs = sender.identity.as_ref().map_or(&unknown, |identity| &identity.cluster);
        if from == self.id {
            return Ok(());
        }
        self.check_cluster_id(from, theirs)?;
        if self.cluster().succeeds(theirs) {
            return Err("the sender has the cluster ID from before a forced recovery");
        }
        if sender.generation != Some(self.generation()) {
            return Ok(());
        }
        if self.requires_known_boot_id() {
            self.check_unidentified(sender, message, out)?;
        }
        if self.state() == State::Empty {
            let transition;
            (transition, self.bootstrap) = self.bootstrap.on_message(self, sender, theirs, message);
            if transition == Transition::Wait {
                return Ok(());
            }
            self.advance_bootstrap(sender, transition, out);
        }
        if self.is_replaced_by(theirs) {
            if theirs.succeeds(self.cluster()) {
                self.recovery.discard_responses();
            }
            self.save_cluster(Cluster { id: theirs.id, ..self.cluster().clone() }, out);
        }
        if let Some(merged) = self.cluster().merged(theirs) {
            self.save_cluster(merged, out);
        }
        self.record_has_contacts(sender, message);
        self.check_view(from, theirs, message, out)
    }

    /// Checks a message when only one of the sender and this node has a cluster ID. A new cluster has no ID before its
    /// first commit, and may reuse the node IDs of an established cluster. So the node trusts only boot IDs that it
    /// already knows. A voting node without a cluster ID queries an unknown peer, and adopts the peer's cluster ID if
    /// the peer accepts this node's boot ID.
    fn check_unidentified(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> Screening {
        let (from, Some(theirs)) = (sender.from, &sender.identity) else { return Ok(()) };
        let (durable, life) = (self.recovery.durable(), self.identity().life);
        let is_known = durable.heard.get(&from).is_some_and(|known| known.life == theirs.life);
        let reports_rollback = matches!(message, Message::Recovery(Recovery::Remember { .. }))
            || theirs.incarnations.get(&self.id).is_some_and(|known| *known > life.incarnation);
        let is_foreign = match (self.cluster().id, theirs.cluster.id) {
            (Some(_), None) => reports_rollback && !self.recovery.is_current(from, theirs.life),
            // The members of a restored cluster all exchange messages before the cluster gets its ID. So an unknown
            // sender with an ID belongs to another cluster.
            (None, Some(_)) if is_restoring(self) => !durable.heard.contains_key(&from),
            (None, Some(_)) if !is_known && durable.is_founded && durable.forgotten.is_empty() => match message {
                // A node in its first boot cannot have been rolled back, so the rollback notice comes from another
                // cluster. In a later boot the notice may be true.
                _ if reports_rollback => life.start == 1,
                Message::Recovery(Recovery::Memory { life: accepted, .. }) if *accepted == Some(life) => false,
                _ => {
                    out.send(from, Recovery::Blank);
                    return Err("the sender may belong to another cluster");
                }
            },
            _ => false,
        };
        if is_foreign { self.cluster_identity.reject(from, &theirs.cluster) } else { Ok(()) }
    }

    /// Whether `theirs` is a different cluster than this node's. If cluster IDs are missing, the initial members are
    /// compared instead, but only while they are still this node's current members.
    pub(super) fn is_foreign(&self, theirs: &Cluster) -> bool {
        let ours = self.cluster();
        if let Some((own, other)) = ours.id.zip(theirs.id) {
            let is_other_generation = self.options.lab && own.generation != other.generation;
            return own != other && !is_other_generation && !ours.succeeds(theirs) && !self.was_recovered_into(theirs);
        }
        let differs = ours.initial.as_ref().zip(theirs.initial.as_ref()).is_some_and(|(own, other)| own != other);
        differs && self.log().is_none_or(|log| log.durable().members_at(u64::MAX).is_none())
    }

    /// Whether `theirs` was created by a forced recovery of this node's cluster, and that recovery included this node's
    /// state. A forced recovery includes every member. A learner, however, may have entries that the recovery dropped.
    fn was_recovered_into(&self, theirs: &Cluster) -> bool {
        theirs.succeeds(self.cluster())
            && theirs.view_number() >= self.cluster().view_number()
            && self.strong.as_ref().is_none_or(|strong| strong.is_member() || !strong.log().durable().votes())
    }

    /// Whether `theirs` replaces this node's cluster ID. If a lab is wiped before all nodes know its ID, it may choose
    /// a second ID. The ID of the later generation then wins.
    fn is_replaced_by(&self, theirs: &Cluster) -> bool {
        self.cluster().id.zip(theirs.id).is_some_and(|(own, other)| own.generation < other.generation)
            || theirs.succeeds(self.cluster())
    }

    /// Saves that these numbers may have been issued, so that the log skips them.
    pub fn save_issued(&mut self, issued: Issued, out: &mut Out) {
        if let Some(merged) = self.cluster().merged(&Cluster { issued, ..Cluster::default() }) {
            self.save_cluster(merged, out);
        }
    }

    pub(super) fn save_cluster(&mut self, cluster: Cluster, out: &mut Out) {
        let stored = Stored { cluster, generation: self.generation(), ..self.recovery.durable().cluster.clone() };
        self.save_stored(stored, out);
    }

    pub(super) fn save_stored(&mut self, mut stored: Stored, out: &mut Out) {
        let (before, now) = (self.cluster(), &stored.cluster);
        let is_reconfigured = before.view != now.view || (now.view.is_none() && before.initial != now.initial);
        if let Some(id) = now.id.filter(|id| before.id != Some(*id)) {
            info!("the cluster's ID is {id}");
        }
        self.cluster_identity.initial_members = initial_members(&stored, self.contacts.listed());
        if stored.cluster.initial.is_some() {
            stored.addresses = self.cluster_identity.initial_members.addresses().clone();
            stored.addresses.retain(|_, address| !address.is_empty());
        }
        self.recovery.save_cluster(stored, out);
        if is_reconfigured {
            self.configure(out);
        } else {
            self.configure_log();
        }
        self.strong.iter_mut().for_each(|strong| strong.settle(out));
    }

    /// Passes the cluster's identity and acceptors to all protocols.
    pub(super) fn configure(&mut self, out: &mut Out) {
        self.configure_log();
        self.configure_paxos(out);
        let acceptors = self.acceptors().clone();
        self.recovery.copy(acceptors.previous.is_some() && acceptors.members.contains(self.id));
        if self.paxos.needs_copy() {
            self.recovery.copy_instances();
        }
        for protocol in self.registered.each_mut() {
            protocol.set_initial_members(self.cluster_identity.initial_members.members());
            protocol.set_acceptors(&acceptors, out);
        }
    }

    pub(super) fn configure_paxos(&mut self, out: &mut Out) {
        let view = self.cluster().view.clone();
        let acceptors = view.map_or_else(|| self.members().clone().into(), |view| view.acceptors);
        self.paxos.set_lab(self.is_lab());
        self.paxos.set_latency(self.clock.latency_ticks);
        self.update_paxos();
        self.paxos.set_acceptors(acceptors, self.cluster().view_number(), out);
    }

    /// Sends later Offers to the fixed quorum, as a node with a log does once the cluster version is raised.
    pub const fn use_fixed_quorum(&mut self) {
        self.paxos.use_fixed_quorum();
    }

    /// Updates Paxos with the cluster's version, its limits (instance count and bytes), and whether it is still
    /// bootstrapping.
    pub(super) fn update_paxos(&mut self) {
        if self.has_fast_votes() {
            self.use_fixed_quorum();
        }
        if self.strong.as_ref().is_some_and(|strong| strong.services().version() >= V11) {
            self.paxos.use_ordered_views();
        }
        self.paxos.set_bootstrapping(self.log().is_some_and(|log| log.durable().accepted.is_none()));
        self.strong.iter().for_each(|strong| self.paxos.set_byte_limit(strong.services().instance_byte_limit()));
        let limit = self.strong.as_ref().and_then(|strong| strong.services().instance_limit());
        self.paxos.set_instance_limit(limit.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX)));
    }

    /// Passes the cluster's identity to the log, along with the addresses that this node needs in addition to those of
    /// the log's members.
    pub(super) fn configure_log(&mut self) {
        let ClusterIdentity { initial_members, candidate_id, .. } = &self.cluster_identity;
        let (cluster, generation) = (&self.recovery.durable().cluster.cluster, self.generation());
        let candidate = cluster.id.is_none().then_some(ClusterId { random: *candidate_id, generation });
        let Some(strong) = &mut self.strong else { return };
        strong.identify(initial_members, cluster.initial.is_some(), candidate);
        strong.set_issued(cluster.issued);
        let assigned = strong.services().acceptors();
        strong.set_contacts(self.contacts.addresses(initial_members, [assigned.previous(), assigned.members()]));
        self.handoff.assignment = strong.services().acceptors().number();
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// Whether this node may use the fixed quorum and the vote file. All members must start to use them at the same
    /// log entry, so a cluster with an old directory waits for its version to be raised. A lab shows the textbook's messages, and
    /// keeps every vote in its database.
    #[must_use]
    pub fn has_fast_votes(&self) -> bool {
        mutant!(FastVotesBeforeRaise => return !self.is_lab());
        !self.is_lab() && self.strong.as_ref().is_some_and(|strong| strong.services().version() >= V10)
    }

    /// Rejects a message from another cluster, so that votes of two clusters are never counted together.
    fn check_cluster_id(&mut self, from: NodeId, theirs: &Cluster) -> Screening {
        mutant!(ClustersMix => return Ok(()));
        if self.is_foreign(theirs) { self.cluster_identity.reject(from, theirs) } else { Ok(()) }
    }

    /// Whether only peers with a known boot ID are trusted. A production node needs this to keep two clusters' votes
    /// apart while one cluster has no ID yet.
    fn requires_known_boot_id(&self) -> bool {
        mutant!(ClustersMix => return false);
        !self.options.lab
    }
}
