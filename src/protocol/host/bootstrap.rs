//! Bootstrap: **only an operator creates a cluster.** An empty directory may be a disk that is not mounted, so an empty
//! node waits, and recovers as soon as it finds a sign of an existing cluster.
//!
//! An empty node keeps asking its contacts whether they have voted. The operator calls [`Host::request_init`] on one
//! node, which bootstraps once all its contacts have responded that they have not. It then invites the very processes
//! that responded, and these bootstrap too. A lab node needs no request.
//!
//! | transition | decided by |
//! |---|---|
//! | empty to voting | [`Bootstrap::is_due`], or an invitation in [`Bootstrap::on_report`] |
//! | empty to recovering | [`Bootstrap::on_report`], [`Bootstrap::on_probe`] or [`Bootstrap::on_message`] |
//!
//! These only read the host, which carries out the transition.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::directory::Cause;
use super::{Host, Message, Out, Sender, State};
use crate::cluster::Cluster;
use crate::log::members::Membership;
use crate::recovery::state::BootId;
use crate::recovery::{DirectoryCheck, Message as Recovery};
use crate::registry::Recoverable;
use crate::types::NodeId;

/// How often an empty node sends `Blank`, in ticks.
const BLANK_TICKS: u64 = 5;
/// How long an empty node without contacts listens for former peers before it bootstraps, in ticks.
const LISTEN_TICKS: u64 = 100;
/// How long an empty node waits for an invitation after its peers have bootstrapped, in ticks.
const BOOTSTRAP_TICKS: u64 = 300;

#[derive(Debug, Clone, Default)]
pub(super) struct Bootstrap {
    /// The tick at which the operator's request expires.
    requested_until: u64,
    /// The contacts that have no votes and the same members, each with the process that has reported it.
    confirmed: BTreeMap<NodeId, Option<BootId>>,
    /// The processes whose reports have let this node bootstrap.
    invited: BTreeMap<NodeId, Option<BootId>>,
    /// The peers that bootstrapped while this node was empty, each with the tick at which this node found out.
    peers_ahead: BTreeMap<NodeId, u64>,
    /// Whether this process has bootstrapped since it started.
    is_complete: bool,
}

/// What happens next to an empty node.
#[derive(PartialEq, Eq)]
pub(super) enum Transition {
    /// It stays empty.
    Wait,
    /// It stays empty, and records that the sender has no votes and the same members.
    Confirm,
    /// The sender has created the cluster with this process, so the node bootstraps.
    Join,
    /// The cluster exists, so the node must recover.
    Recover,
}

impl Bootstrap {
    /// Whether this empty node creates the cluster now.
    fn is_due(&self, host: &Host) -> bool {
        let contacts = host.contacts.members();
        self.is_requested(host)
            && contacts.contains(host.id)
            && contacts.others(host.id).all(|contact| self.confirmed.contains_key(&contact))
            && has_listened(host)
    }

    /// The transition for the fields of a `Memory` message. The error is the reason for ignoring it.
    pub(super) fn on_report(
        host: &Host,
        life: Option<BootId>,
        (has_no_votes, is_invited): (bool, bool),
        initial: Option<&Membership>,
    ) -> Result<Transition, &'static str> {
        if life != Some(host.identity().life) {
            Err("the response is for another start of this node")
        } else if !has_no_votes {
            Ok(Transition::Recover)
        } else if !agrees_on(host, initial) {
            Err("the sender would bootstrap with other members")
        } else {
            Ok(if is_invited { Transition::Join } else { Transition::Confirm })
        }
    }

    /// An empty node starts recovery if a probe comes from its former cluster. The probe may be the only sign of that
    /// cluster.
    pub(super) fn on_probe(host: &Host, sender: &Sender, theirs: &Cluster, probe: &Message) -> Transition {
        let is_relevant = host.state() == State::Empty && sender.generation == Some(host.generation());
        let must_recover = is_relevant && is_former_peer(host, sender, theirs, probe);
        if must_recover { Transition::Recover } else { Transition::Wait }
    }

    /// The transition of an empty node for any other message, and the state after it.
    pub(super) fn on_message(
        &self,
        host: &Host,
        sender: &Sender,
        theirs: &Cluster,
        message: &Message,
    ) -> (Transition, Self) {
        let mut next = self.clone();
        let must_recover = is_former_peer(host, sender, theirs, message) || next.gives_up(host, sender.from, theirs);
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
}

/// Whether this empty node has received a message from an existing cluster whose members differ from the node's
/// contacts. The directory of a node that joined under 0.1.0 lacks the initial members. The election and log
/// messages of such a node count as evidence, because only members send those. A sender without state proves nothing:
/// it may be waiting to join a cluster that does not exist yet.
fn is_former_peer(host: &Host, sender: &Sender, theirs: &Cluster, message: &Message) -> bool {
    let (from, listed) = (sender.from, host.contacts.members());
    let has_state = sender.identity.as_ref().is_none_or(|it| it.directory_check != Some(DirectoryCheck::StateLoss));
    let is_former = match &theirs.initial {
        Some(initial) => initial != listed || !listed.contains(from),
        None => !listed.contains(from) && matches!(message, Message::Bully(_) | Message::Log(_)),
    };
    is_former && has_state && host.strong.is_some()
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

impl Host {
    /// The operator's request to create a cluster of this empty node and its contacts. It expires after `ticks`, and
    /// only the reports that arrive from now on count.
    pub fn request_init(&mut self, ticks: u64) {
        if self.bootstrap.requested_until <= self.clock.now_ticks {
            self.bootstrap.confirmed.clear();
        }
        self.bootstrap.requested_until = self.bootstrap.requested_until.max(self.clock.now_ticks + ticks);
    }

    /// Whether this process started empty, and has since become an initial member of a new cluster.
    #[must_use]
    pub const fn has_bootstrapped(&self) -> bool {
        self.bootstrap.is_complete
    }

    /// The contacts of an empty node that have not reported that they have no votes and the same members.
    #[must_use]
    pub fn unconfirmed_contacts(&self) -> Vec<NodeId> {
        let contacts = self.contacts.members().others(self.id).filter(|_| self.recovery.is_blank());
        contacts.filter(|contact| !self.bootstrap.confirmed.contains_key(contact)).collect()
    }

    /// Bootstraps an empty node if that is due, and otherwise queries its contacts.
    pub(super) fn tick_bootstrap(&mut self, out: &mut Out) {
        if !self.recovery.is_blank() {
            return;
        }
        if self.bootstrap.is_due(self) {
            self.bootstrap.invited = std::mem::take(&mut self.bootstrap.confirmed);
            self.complete_bootstrap(out);
        } else if self.clock.now_ticks % BLANK_TICKS == 1 {
            self.contacts.members().others(self.id).for_each(|contact| out.send(contact, Recovery::Blank));
        }
    }

    /// Tells an empty peer whether this node has votes.
    pub(super) fn on_blank(&mut self, from: NodeId, life: Option<BootId>, out: &mut Out) {
        // The sender's disk is empty now, so its earlier promises no longer count.
        self.void_votes(from);
        let blank = has_no_votes(self);
        let is_invited = blank && self.bootstrap.invites(from, life);
        out.send(from, Recovery::Memory { blank, is_invited, life, initial: proposed_members(self) });
    }

    /// Carries out the transition that a message from this sender has caused.
    pub(super) fn advance_bootstrap(&mut self, sender: &Sender, transition: Transition, out: &mut Out) {
        match transition {
            _ if !self.recovery.is_blank() => {}
            Transition::Wait => {}
            Transition::Confirm => {
                self.bootstrap.confirmed.insert(sender.from, sender.identity.as_ref().map(|identity| identity.life));
            }
            Transition::Join => self.complete_bootstrap(out),
            Transition::Recover => {
                self.recovery.on_existing_cluster(sender.from, out);
                self.on_state_loss(out);
            }
        }
    }

    /// The cluster is new, so this node's empty disk has lost nothing.
    fn complete_bootstrap(&mut self, out: &mut Out) {
        self.bootstrap.is_complete = true;
        self.recovery.on_bootstrap(out);
        self.strong.iter_mut().for_each(|strong| strong.founded());
        self.registered.each_mut().for_each(|protocol| protocol.founded());
        self.update_recovering();
        self.adopt_contacts(out);
        self.update_directory(Cause::Waiver, out);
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
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Bootstrap {
    /// An empty production node never bootstraps by itself.
    fn is_requested(&self, host: &Host) -> bool {
        mutant!(BootstrapsUnasked => return true);
        host.is_lab() || host.clock.now_ticks < self.requested_until
    }

    /// An invitation is for one process. A later process of that node may have voted, and lost its disk since.
    fn invites(&self, node: NodeId, life: Option<BootId>) -> bool {
        mutant!(InvitesAnyProcess => return self.invited.contains_key(&node));
        self.invited.get(&node) == Some(&life)
    }
}

/// An empty node without contacts has nobody to ask, so it first listens for former peers.
fn has_listened(host: &Host) -> bool {
    mutant!(BootstrapsAtOnce => return true);
    host.contacts.members().len() > 1 || host.clock.now_ticks >= LISTEN_TICKS
}

/// Whether this node may report to an empty peer that it has no votes, has lost none, and knows no cluster ID. A node
/// that has bootstrapped still reports that until it votes, so that the operator can repeat an interrupted request.
///
/// Only data written through a quorum count, because only then does the cluster have enough nodes to restore the
/// peer. A node of the eventual board recovers its lost operations through the board's own protocol.
fn has_no_votes(host: &Host) -> bool {
    let durable = host.recovery.durable();
    let has_log = host.log().is_some_and(|log| log.durable().accepted.is_some());
    let is_intact = durable.forgotten.is_empty() && durable.damages.is_empty();
    mutant!(DamageCountsAsBlank => let is_intact = true);
    host.cluster().id.is_none() && !host.has_accepted() && !has_log && is_intact
}
