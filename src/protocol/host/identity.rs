//! Updates a node's [`Cluster`] from messages and from the log, and passes it to the protocols. The design is in
//! `synod::guide::membership`; the leader's side is in `strong::membership`.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_base::info;

use super::{Host, Message, Out, Sender};
use crate::cluster::{Cluster, ClusterId, Stored};
use crate::log::members::Membership;
use crate::quorum::Configuration;

use crate::recovery::message::Message as Recovery;
use crate::recovery::state::Part;
use crate::strong::Strong;
use crate::types::NodeId;

/// How often a new acceptor reports that it has copied the state, in ticks.
const REPORT_TICKS: u64 = 3;

/// How long an empty node tries to bootstrap after its peers have, in ticks.
const BOOTSTRAP_TICKS: u64 = 300;

/// The initial members, or else the contacts. An address in the start options replaces the stored one.
pub(super) fn initial_members(stored: &Stored, contacts: &Membership) -> Membership {
    let address = |node| contacts.addresses().get(&node).or_else(|| stored.addresses.get(&node)).cloned();
    let initial = stored.cluster.initial.as_ref();
    let addresses =
        initial.map(|initial| initial.iter().map(|node| (node, address(node).unwrap_or_default())).collect());
    addresses.and_then(Membership::new).unwrap_or_else(|| contacts.clone())
}

impl Host {
    /// What this node knows of its cluster.
    #[must_use]
    pub const fn cluster(&self) -> &Cluster {
        &self.recovery.memory().cluster.cluster
    }

    /// The acceptors of single values and registers.
    #[must_use]
    pub const fn acceptors(&self) -> &Configuration {
        self.paxos.acceptors()
    }

    /// The last node of another cluster that has sent a message, and its cluster.
    #[must_use]
    pub const fn foreign(&self) -> Option<&(NodeId, Cluster)> {
        self.foreign.as_ref()
    }

    /// The members whose start options name no other node, as far as this node has heard; none in a cluster of one.
    #[must_use]
    pub fn members_without_contacts(&self) -> Vec<NodeId> {
        let members = self.strong.as_ref().map_or_else(|| self.members(), |strong| strong.log().members());
        let lacks =
            |node: &NodeId| self.without_contacts.contains(node) || *node == self.id && self.identity().lacks_contacts;
        members.iter().filter(|node| members.len() > 1 && lacks(node)).collect()
    }

    /// The nodes that this one may send to, with their addresses; `None` without a log.
    #[must_use]
    pub fn addresses(&self) -> Option<BTreeMap<NodeId, Arc<str>>> {
        self.strong.as_ref().map(|strong| strong.log().correspondents())
    }

    /// Compares the sender's cluster with this node's, and saves what is new. Returns whether to handle the message.
    pub(super) fn meet_cluster(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> bool {
        let (from, unknown) = (sender.from, Cluster::default());
        let theirs = sender.identity.as_ref().map_or(&unknown, |identity| &identity.cluster);
        if self.is_foreign(theirs) && !mutant!(ClustersMix) {
            self.foreign = Some((from, theirs.clone()));
            out.ignore(from, "the sender belongs to another cluster");
            return false;
        }
        if self.cluster().succeeds(theirs) {
            out.ignore(from, "the sender has the cluster ID from before a forced recovery");
            return false;
        }
        if sender.generation != Some(self.generation) {
            return true;
        }
        let is_guarded = !self.options.lab && !mutant!(ClustersMix);
        if is_guarded && !self.is_vouched_for(sender, message, out) {
            return false;
        }
        if self.recovery.is_blank() {
            if !self.is_former_peer(from, theirs, message) && !self.has_missed_bootstrap(from, theirs) {
                return true;
            }
            self.begin_recovery(from, out);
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
        // Only heartbeats: a response does not say.
        if let (Message::Bully(message), Some(identity)) = (message, &sender.identity)
            && message.is_upkeep()
        {
            if identity.lacks_contacts
                && self.strong.as_ref().is_some_and(|strong| strong.log().members().contains(from))
            {
                self.without_contacts.insert(from);
            } else {
                self.without_contacts.remove(&from);
            }
        }
        let is_for_acceptors = match message {
            Message::Paxos(_) => true,
            Message::Registered(message) => self.registered.part_of(message).is_some_and(Part::is_founders),
            Message::Recovery(Recovery::Told(told)) => told.part.is_founders(),
            _ => false,
        };
        if is_for_acceptors && theirs.view_number() < self.cluster().view_number() {
            out.send(from, Message::Elsewhere);
            out.ignore(from, "the sender's set of acceptors is out of date");
            return false;
        }
        true
    }

    /// A new cluster has no ID before its first commit, and its node ids may be those of an established one. So between a node
    /// with an ID and one without, only known lives count. A voting node without an ID asks a node that it does not know, and
    /// takes over the ID if that node accepts its life.
    fn is_vouched_for(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> bool {
        let (from, Some(theirs)) = (sender.from, &sender.identity) else { return true };
        let (memory, life) = (self.recovery.memory(), self.identity().life);
        let is_known = memory.heard.get(&from).is_some_and(|heard| heard.life == theirs.life);
        let reminds = matches!(message, Message::Recovery(Recovery::Remember { .. }))
            || theirs.incarnations.get(&self.id).is_some_and(|known| *known > life.incarnation);
        let is_foreign = match (self.cluster().id, theirs.cluster.id) {
            (Some(_), None) => reminds && !self.recovery.is_current(from, theirs.life),
            // The members of a restored cluster have all met before it gets an ID.
            (None, Some(_)) if self.is_restoring() => !memory.heard.contains_key(&from),
            (None, Some(_)) if !is_known && memory.is_founded && memory.forgotten.is_empty() => match message {
                // A node that has just bootstrapped has no past. A later start may have been rolled back.
                _ if reminds => life.start == 1,
                Message::Recovery(Recovery::Memory { life: accepted, .. }) if *accepted == Some(life) => false,
                _ => {
                    out.send(from, Recovery::Blank);
                    out.ignore(from, "the sender may belong to another cluster");
                    return false;
                }
            },
            _ => false,
        };
        if is_foreign {
            self.foreign = Some((from, theirs.cluster.clone()));
            out.ignore(from, "the sender belongs to another cluster");
        }
        !is_foreign
    }

    /// Without IDs the initial members tell clusters apart, as long as they are this node's configuration.
    pub(super) fn is_foreign(&self, theirs: &Cluster) -> bool {
        let ours = self.cluster();
        if let Some((own, other)) = ours.id.zip(theirs.id) {
            let is_other_generation = self.options.lab && own.generation != other.generation;
            return own != other && !is_other_generation && !ours.succeeds(theirs) && !self.has_taken_part_in(theirs);
        }
        let has_changed = |strong: &Strong| strong.log().memory().members_at(u64::MAX).is_some();
        let differs = ours.initial.as_ref().zip(theirs.initial.as_ref()).is_some_and(|(own, other)| own != other);
        differs && !self.strong.as_ref().is_some_and(has_changed)
    }

    /// Whether the other cluster results from a forced recovery of this one, to which this node has contributed its state. All
    /// members have, but a learner may hold entries that are lost.
    fn has_taken_part_in(&self, theirs: &Cluster) -> bool {
        theirs.succeeds(self.cluster())
            && theirs.view_number() >= self.cluster().view_number()
            && self.strong.as_ref().is_none_or(|strong| strong.is_member() || !strong.log().memory().votes())
    }

    /// A lab that is wiped while its ID spreads may choose another one. Like a generation, the later one wins.
    fn is_replaced_by(&self, theirs: &Cluster) -> bool {
        self.cluster().id.zip(theirs.id).is_some_and(|(own, other)| own.generation < other.generation)
            || theirs.succeeds(self.cluster())
    }

    /// Whether a message to an empty node shows that its contacts are not the whole story. Nodes of earlier releases name no
    /// cluster, but only a member sends anything other than questions.
    pub(super) fn is_former_peer(&self, from: NodeId, theirs: &Cluster, message: &Message) -> bool {
        let listed = self.contacts.members();
        let is_former = match &theirs.initial {
            Some(initial) => initial != listed || !listed.contains(from),
            None => !listed.contains(from) && matches!(message, Message::Bully(_) | Message::Log(_)),
        };
        is_former && self.strong.is_some()
    }

    /// A bootstrap needs all contacts, a recovery only some. So an empty node recovers if enough peers to readmit it have
    /// bootstrapped a while ago.
    fn has_missed_bootstrap(&mut self, from: NodeId, theirs: &Cluster) -> bool {
        if theirs.initial.is_some() {
            self.bootstrapped.entry(from).or_insert(self.now_ticks);
        }
        let ahead = self.bootstrapped.values().filter(|since| **since + BOOTSTRAP_TICKS < self.now_ticks);
        ahead.count() >= self.members().blocking()
    }

    pub(super) fn save_cluster(&mut self, cluster: Cluster, out: &mut Out) {
        let stored = Stored { cluster, generation: self.generation, ..self.recovery.memory().cluster.clone() };
        self.save_stored(stored, out);
    }

    pub(super) fn save_stored(&mut self, mut stored: Stored, out: &mut Out) {
        let (before, now) = (self.cluster(), &stored.cluster);
        let is_reconfigured = before.view != now.view || (now.view.is_none() && before.initial != now.initial);
        if let Some(id) = now.id.filter(|id| before.id != Some(*id)) {
            info!("the cluster's ID is {id}");
        }
        self.initial_members = initial_members(&stored, &self.contacts);
        if stored.cluster.initial.is_some() {
            stored.addresses = self.initial_members.addresses().clone();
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

    /// Passes the cluster on to all protocols.
    pub(super) fn configure(&mut self, out: &mut Out) {
        self.configure_log();
        self.configure_paxos(out);
        let acceptors = self.acceptors().clone();
        self.recovery.copy(acceptors.previous.is_some() && acceptors.members.contains(self.id));
        if self.paxos.needs_copy() {
            self.recovery.copy_instances();
        }
        for protocol in self.registered.each_mut() {
            protocol.set_initial_members(self.initial_members.members());
            protocol.set_acceptors(&acceptors, out);
        }
    }

    pub(super) fn configure_paxos(&mut self, out: &mut Out) {
        let view = self.cluster().view.clone();
        let acceptors = view.map_or_else(|| self.members().clone().into(), |view| view.acceptors);
        self.paxos.set_latency(self.latency_ticks);
        self.update_paxos();
        self.paxos.set_acceptors(acceptors, self.cluster().view_number(), out);
    }

    /// Passes the applied limits on instances to Paxos, and whether the cluster has had a leader.
    pub(super) fn update_paxos(&mut self) {
        self.paxos
            .set_bootstrapping(self.strong.as_ref().is_some_and(|strong| strong.log().memory().accepted.is_none()));
        self.strong.iter().for_each(|strong| self.paxos.set_byte_limit(strong.services().instance_byte_limit()));
        let limit = self.strong.as_ref().and_then(|strong| strong.services().instance_limit());
        self.paxos.set_instance_limit(limit.map(|limit| usize::try_from(limit).unwrap_or(usize::MAX)));
    }

    /// Tells the log the identity, and the addresses that it must keep beside those of its members.
    pub(super) fn configure_log(&mut self) {
        let cluster = self.cluster();
        let candidate =
            cluster.id.is_none().then_some(ClusterId { random: self.candidate_id, generation: self.generation });
        let is_known = cluster.initial.is_some();
        let Some(strong) = &mut self.strong else { return };
        strong.identify(&self.initial_members, is_known, candidate);
        let assigned = strong.services().acceptors();
        let mut contacts = self.initial_members.addresses().clone();
        contacts.extend(self.referred.clone());
        for membership in [assigned.previous(), assigned.members(), Some(self.contacts.clone())].into_iter().flatten() {
            let known = membership
                .addresses()
                .iter()
                .filter(|(node, address)| !address.is_empty() || !contacts.contains_key(node));
            let known: Vec<_> = known.map(|(node, address)| (*node, address.clone())).collect();
            contacts.extend(known);
        }
        strong.set_contacts(contacts);
        self.assigned = strong.services().acceptors().number();
    }

    /// Takes over the ID and the acceptors from the applied log.
    pub(super) fn follow_log(&mut self, out: &mut Out) {
        let Some(strong) = &self.strong else { return };
        let (id, assigned) = (strong.applied_id(), strong.services().acceptors());
        let is_new = assigned.number() > self.cluster().view_number();
        if is_new || (id.is_some() && self.cluster().id.is_none()) {
            let merged = self.cluster().merged(&Cluster { id, initial: None, view: assigned.view() });
            merged.into_iter().for_each(|merged| self.save_cluster(merged, out));
        } else if assigned.number() != self.assigned {
            // A message brought the view first, but without addresses.
            self.configure_log();
        }
    }

    /// A new acceptor reports to the leader once it has the state of the previous ones. After the handoff it copies the
    /// instances once more, from the present ones, before it uses the fast ballot.
    pub(super) fn tick_handoff(&mut self, out: &mut Out) {
        if self.paxos.needs_copy() && self.recovery.finish_copying(&self.paxos.acceptors().members) {
            self.paxos.copied();
        }
        let Configuration { members, previous: Some(previous) } = self.paxos.acceptors() else { return };
        let number = self.cluster().view_number();
        if members.contains(self.id)
            && self.recovery.finish_copying(previous)
            && self.now_ticks.is_multiple_of(REPORT_TICKS)
        {
            self.strong.iter_mut().for_each(|strong| strong.report_copied(number, out));
        }
    }
}
