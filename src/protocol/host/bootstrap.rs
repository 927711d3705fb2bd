//! Bootstrap: an empty node starts a new cluster only if there is no sign of an existing one. Otherwise it recovers.
//!
//! | transition | decided by |
//! |---|---|
//! | empty to voting | [`Bootstrap::on_report`], for each contact |
//! | empty to recovering | [`Bootstrap::on_report`], [`Bootstrap::on_probe`] or [`Bootstrap::on_message`] |
//! | recovering to voting, in an unused cluster | [`Bootstrap::may_repeat`] |
//!
//! These only read the host, which carries out the transition.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Host, Message, Out, Sender, State};
use crate::cluster::Cluster;
use crate::log::members::Membership;
use crate::recovery::state::{BootId, Corruption, Part};
use crate::registry::Recoverable;
use crate::types::NodeId;

/// How long an empty node keeps trying to bootstrap after its peers have bootstrapped, in ticks.
const BOOTSTRAP_TICKS: u64 = 300;

#[derive(Debug, Clone, Default)]
pub(super) struct Bootstrap {
    /// The peers that bootstrapped while this node was empty, each with the tick at which this node found out.
    peers_ahead: BTreeMap<NodeId, u64>,
}

/// What happens next to an empty node.
#[derive(PartialEq, Eq)]
pub(super) enum Transition {
    /// It stays empty.
    Wait,
    /// The sender is empty too, and has the same members. The node bootstraps once all contacts have confirmed this.
    Confirm,
    /// The cluster exists, so the node must recover.
    Recover,
}

impl Bootstrap {
    /// The transition for the fields of a `Memory` message. The error is the reason for ignoring it.
    pub(super) fn on_report(
        host: &Host,
        life: Option<BootId>,
        is_empty: bool,
        initial: Option<&Membership>,
    ) -> Result<Transition, &'static str> {
        if life != Some(host.identity().life) {
            Err("the response is for another start of this node")
        } else if !is_empty {
            Ok(Transition::Recover)
        } else if agrees_on(host, initial) {
            Ok(Transition::Confirm)
        } else {
            Err("the sender would bootstrap with other members")
        }
    }

    /// An empty node starts recovery if a probe comes from its former cluster. The probe may be the only sign of that
    /// cluster before the node would bootstrap a new one.
    pub(super) fn on_probe(host: &Host, sender: &Sender, theirs: &Cluster, probe: &Message) -> Transition {
        let is_relevant = host.state() == State::Empty && sender.generation == Some(host.generation());
        let must_recover = is_relevant && is_former_peer(host, sender.from, theirs, probe);
        if must_recover { Transition::Recover } else { Transition::Wait }
    }

    /// The transition of an empty node for any other message, and the state after it.
    pub(super) fn on_message(
        &self,
        host: &Host,
        from: NodeId,
        theirs: &Cluster,
        message: &Message,
    ) -> (Transition, Self) {
        let mut next = self.clone();
        let must_recover = is_former_peer(host, from, theirs, message) || next.gives_up(host, from, theirs);
        (if must_recover { Transition::Recover } else { Transition::Wait }, next)
    }

    /// Records whether the sender has bootstrapped, and returns whether this empty node must recover instead. A bootstrap
    /// needs all contacts, but a recovery needs only some. So the node switches once the needed peers bootstrapped more
    /// than `BOOTSTRAP_TICKS` ago.
    fn gives_up(&mut self, host: &Host, from: NodeId, theirs: &Cluster) -> bool {
        let (needed, now_ticks) = (host.members().blocking(), host.clock.now_ticks);
        if theirs.initial.is_some() {
            self.peers_ahead.entry(from).or_insert(now_ticks);
        }
        self.peers_ahead.values().filter(|since| **since + BOOTSTRAP_TICKS < now_ticks).count() >= needed
    }

    /// Whether a recovering node may bootstrap after all, because every known node confirms that the cluster is unused.
    pub(super) fn may_repeat(host: &Host) -> bool {
        host.recovery.durable().forgotten.contains(&Part::Log)
            && proposed_members(host).is_some()
            && host.recovery.are_all_unused(host.members(), host.contacts.members())
            && is_unused(host)
    }
}

/// Whether this empty node has received a message from an existing cluster whose members differ from the node's
/// contacts. The directory of a node that joined under 0.1.0 lacks the initial members. The election and log
/// messages of such a node count as evidence, because only members send those.
fn is_former_peer(host: &Host, from: NodeId, theirs: &Cluster, message: &Message) -> bool {
    let listed = host.contacts.members();
    let is_former = match &theirs.initial {
        Some(initial) => initial != listed || !listed.contains(from),
        None => !listed.contains(from) && matches!(message, Message::Bully(_) | Message::Log(_)),
    };
    is_former && host.strong.is_some()
}

/// The cluster's initial members, if this node knows them. Otherwise the members with which this node would
/// bootstrap.
pub(super) fn proposed_members(host: &Host) -> Option<Arc<Membership>> {
    (host.cluster().initial.is_some() || host.members().contains(host.id))
        .then(|| Arc::new(host.cluster_identity.initial_members().clone()))
}

/// Whether another node reports the same initial members as this node has.
pub(super) fn agrees_on(host: &Host, initial: Option<&Membership>) -> bool {
    initial.is_some_and(|initial| initial.members() == host.members())
}

/// Whether the cluster looks unused to this node: the node has never held client data, and knows of no client data
/// or membership change elsewhere.
pub(super) fn is_unused(host: &Host) -> bool {
    let durable = host.recovery.durable();
    !durable.cluster.is_used
        && durable.cluster.cluster.view.is_none()
        && durable.damages.iter().all(|damage| Corruption::is_rollback(&damage.what))
        && host.log().is_none_or(|log| log.is_unused())
        && !host.has_accepted()
}

/// Whether this node is an initial member that knows of no client data. Only such a node saves the boot ID of a peer
/// that has lost its state and is still in its pre-vote, which a repeated bootstrap needs. A node that waits to join is
/// excluded, because it never learns that the cluster has since been used.
pub(super) fn is_unused_initial_member(host: &Host) -> bool {
    host.members().contains(host.id) && is_unused(host)
}

impl Host {
    /// Carries out the transition that a message from this sender has caused.
    pub(super) fn advance_bootstrap(&mut self, from: NodeId, transition: Transition, out: &mut Out) {
        match transition {
            Transition::Wait => {}
            Transition::Confirm => _ = self.recovery.on_memory(from, true, out),
            Transition::Recover => {
                if self.recovery.on_memory(from, false, out) {
                    self.on_state_loss(out);
                }
            }
        }
    }

    /// Completes the bootstrap: the cluster is new, so this node's empty disk has lost nothing.
    pub(super) fn complete_bootstrap(&mut self, out: &mut Out) {
        self.strong.iter_mut().for_each(|strong| strong.founded());
        self.registered.each_mut().for_each(|protocol| protocol.founded());
        self.update_recovering();
        self.adopt_contacts(out);
        self.recovery.set_pre_vote(None);
    }

    /// At bootstrap the contacts become the initial members.
    pub(super) fn adopt_contacts(&mut self, out: &mut Out) {
        if self.cluster().initial.is_none() {
            self.save_cluster(Cluster { initial: Some(self.members().clone()), ..self.cluster().clone() }, out);
        }
    }

    /// Whether this node has state of a Paxos instance or a quorum register.
    #[must_use]
    pub fn has_accepted(&self) -> bool {
        self.paxos.decided_count() > 0
            || self.paxos.instances().values().any(|state| state.accepted.is_some())
            || self.registered.each().any(Recoverable::has_voted)
    }

    /// Records a caller that is not an initial member, even if its message is ignored. That caller may hold the last
    /// copy of the data, so it too must confirm that the cluster is unused before a bootstrap.
    pub(super) fn record_caller(&mut self, sender: &Sender, message: &Message, out: &mut Out) {
        let (from, Some(identity)) = (sender.from, &sender.identity) else { return };
        let is_outsider = from != self.id && !self.members().contains(from);
        if is_outsider
            && sender.generation == Some(self.generation())
            && self.strong.is_some()
            && is_unused_initial_member(self)
        {
            if self.recovery.record_caller(from, identity.life, out) {
                self.void_votes(from);
            }
            self.reply_with_inquiry(from, message, out);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether this node may report to an empty peer that it is empty too: it has no votes, and has lost none.
///
/// Only data written through a quorum count, because only then does the cluster have enough nodes to restore the
/// peer. A node of the eventual board recovers its lost operations through the board's own protocol.
pub(super) fn has_no_votes(host: &Host) -> bool {
    let durable = host.recovery.durable();
    let has_log = host.log().is_some_and(|log| log.durable().accepted.is_some());
    let is_intact = durable.forgotten.is_empty() && durable.damages.is_empty();
    mutant!(DamageCountsAsBlank => let is_intact = true);
    !host.has_accepted() && !has_log && is_intact
}
