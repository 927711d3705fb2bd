//! Admission: a member is the process that responds at the member's address.
//!
//! Any process can call with any node ID. If its boot ID were recorded, the member would look like a rolled-back copy and
//! would discard its state. So a production node refuses the calls of an unknown process, and sends a `Probe` with that
//! process's boot ID to the member's address:
//!
//! | the response comes from | consequence |
//! |---|---|
//! | the same process | its calls count |
//! | another process | both are running, because the response repeats the caller's boot ID; the caller must exit |
//! | nowhere | its calls are still refused, and it reports that |
//!
//! Only a process that continues the recorded data directory is admitted without a response, once its predecessor and the
//! address are both silent. A member can therefore move, and still reach the peers that have its former address.

use std::collections::BTreeMap;

use super::bootstrap::Bootstrap;
use super::{Clock, Host, Message, Out, Replica, Sender};
use crate::recovery::state::BootId;
use crate::recovery::{Identity, Message as Recovery};
use crate::types::NodeId;

/// How long after its last message a process counts as running, in ticks.
const RUNNING_TICKS: u64 = 100;
/// An address counts as silent once probes to it have had no response for this many ticks.
const SILENT_TICKS: u64 = 30;
/// How long a peer must have refused this node before that is reported, in ticks.
const REFUSED_TICKS: u64 = 200;

#[derive(Debug, Clone, Default)]
pub(super) struct Admission {
    /// For each peer, the tick of the last message from the process whose boot ID this node has recorded.
    last_message_ticks: BTreeMap<NodeId, u64>,
    /// The unverified callers. The next tick sends a probe to the member address of each one.
    unknown: BTreeMap<NodeId, BootId>,
    /// For each peer, the tick of the first probe that was sent after the peer's last message.
    probed_ticks: BTreeMap<NodeId, u64>,
    /// The verified callers: a probe to the address of the caller's node ID reached the caller itself.
    confirmed: BTreeMap<NodeId, BootId>,
    /// The duplicate callers: a probe to the address of the caller's node ID reached a different process.
    duplicates: BTreeMap<NodeId, BootId>,
    /// For each peer that has refused this node, the ticks of its first and its last refusal.
    refusals: BTreeMap<NodeId, (u64, u64)>,
    /// The peer that has reported that another process already runs with this node's ID.
    rejected_by: Option<NodeId>,
}

impl Admission {
    pub(super) fn on_message(&mut self, peer: NodeId, now_ticks: u64) {
        self.last_message_ticks.insert(peer, now_ticks);
        self.probed_ticks.remove(&peer);
    }

    pub(super) fn disconnected(&mut self, peer: NodeId) {
        self.last_message_ticks.remove(&peer);
    }

    pub(super) fn is_running(&self, peer: NodeId, clock: Clock) -> bool {
        self.last_message_ticks.get(&peer).is_some_and(|last| clock.now_ticks < last + clock.timeout(RUNNING_TICKS))
    }

    /// Whether the probes to a peer's address have had no response for too long.
    fn is_silent(&self, peer: NodeId, clock: Clock) -> bool {
        self.probed_ticks.get(&peer).is_some_and(|probed| probed + clock.timeout(SILENT_TICKS) < clock.now_ticks)
    }

    /// The peers that keep refusing this node.
    pub(super) fn refusing_peers(&self) -> Vec<NodeId> {
        let lasting = self.refusals.iter().filter(|(_, (first, last))| first + REFUSED_TICKS <= *last);
        lasting.map(|(peer, _)| *peer).collect()
    }
}

impl Host {
    /// Handles a message that arrived as an incoming call. Any process can make a call, whereas a response always comes
    /// from a member's address.
    pub fn on_call(&mut self, sender: Sender, message: Message, out: &mut Out) {
        let (from, is_probe) = (sender.from, matches!(message, Message::Recovery(Recovery::Probe { .. })));
        self.contacts.on_call(from);
        let Some(caller) = sender.identity.as_ref().filter(|caller| !is_probe && !self.admits(from, caller)) else {
            return self.on_message(sender, message, out);
        };
        let life = caller.life;
        let is_duplicate = self.admission.duplicates.get(&from).is_some_and(|known| known.is_same_process(life));
        self.admission.unknown.insert(from, life);
        out.send(from, Recovery::Refused { life, is_duplicate, is_current: self.recovery.is_current(from, life) });
        out.ignore(from, "the sender has not responded at the address of its node ID");
    }

    /// The peer that has reported that another process runs at the address of this node's ID. If there is one, this
    /// process must exit.
    #[must_use]
    pub const fn rejected_by(&self) -> Option<NodeId> {
        self.admission.rejected_by
    }

    fn admits(&self, from: NodeId, caller: &Identity) -> bool {
        let known = self.recovery.peer(from);
        if caller.life == known.life || self.is_exempt() || !self.has_address_of_member(from) {
            return true;
        }

        let continues =
            self.recovery.is_current(from, caller.life) && caller.life.incarnation == known.life.incarnation;
        let has_moved =
            continues && self.admission.is_silent(from, self.clock) && !self.admission.is_running(from, self.clock);
        let is_harmless = match (self.cluster().id, caller.cluster.id) {
            // A caller from another cluster is harmless, because the cluster check rejects its messages anyway.
            (Some(ours), Some(theirs)) => ours != theirs || has_moved || !known.is_first_hand(),
            (None, Some(_)) => true,
            (None, None) => has_moved || continues && !known.is_first_hand(),
            (Some(_), None) => false,
        };
        is_harmless || self.admission.confirmed.get(&from).is_some_and(|known| known.is_same_process(caller.life))
    }

    fn has_address_of_member(&self, node: NodeId) -> bool {
        self.strong.as_ref().is_some_and(|strong| strong.knows(node) || self.acceptors().contains(node))
            && self.reachable().contains(node)
    }

    /// Handles a message of the admission protocol, without saving the sender's identity. Returns `false` for any other
    /// message.
    pub(super) fn on_admission(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> bool {
        let (from, Some(theirs), Message::Recovery(admission)) = (sender.from, &sender.identity, message) else {
            return false;
        };
        if matches!(admission, Recovery::Present { .. }) && !self.is_foreign(&theirs.cluster) {
            self.admission.probed_ticks.remove(&from);
        }
        match *admission {
            Recovery::Probe { life, is_listed } => {
                self.advance_bootstrap(sender, Bootstrap::on_probe(self, sender, &theirs.cluster, message), out);
                out.send(from, Recovery::Present { life, serves: self.has_quorum(), is_listed })
            }
            // The member has two addresses. Ignores a response from the address that this node is not using at present.
            Recovery::Present { is_listed, .. } if is_listed != self.contacts.uses_listed(from) => {}
            Recovery::Present { life, serves, .. } if life.is_same_process(self.identity().life) => {
                self.on_contact(from, theirs, serves);
            }
            Recovery::Present { .. } if self.contacts.is_trying(from) => {}
            Recovery::Present { life, .. } if life.is_same_process(theirs.life) => {
                self.admission.confirmed.insert(from, life);
                self.keep_route(from, theirs);
            }
            Recovery::Present { life, .. } => {
                if theirs.cluster.id == self.cluster().id && self.recovery.is_current(from, theirs.life) {
                    self.admission.duplicates.insert(from, life);
                }
            }
            Recovery::Refused { life, .. } if !life.is_same_process(self.identity().life) => {}
            Recovery::Refused { is_duplicate: true, .. } => self.admission.rejected_by = Some(from),
            Recovery::Refused { is_current, .. } => {
                if is_current {
                    self.directory.excuse(from);
                }
                self.admission.refusals.entry(from).or_insert((self.clock.now_ticks, 0)).1 = self.clock.now_ticks;
            }
            _ => return false,
        }
        true
    }

    /// Sends the pending probes. Probes are delayed until a tick, because the transport would turn a message sent while
    /// handling a call into that call's response.
    pub(super) fn tick_admission(&mut self, out: &mut Out) {
        for (node, life) in std::mem::take(&mut self.admission.unknown) {
            self.admission.probed_ticks.entry(node).or_insert(self.clock.now_ticks);
            out.send(node, Recovery::Probe { life, is_listed: self.contacts.uses_listed(node) });
        }
        // Quiet followers rarely call each other, but the leader reports that they are running.
        if let Some(bully) = self.strong.as_ref().map(Replica::bully).filter(|bully| bully.is_quiet()) {
            let running = self.admission.last_message_ticks.iter_mut().filter(|(peer, _)| bully.is_responsive(**peer));
            running.for_each(|(_, last)| *last = self.clock.now_ticks);
        }
        self.admission.refusals.retain(|_, (_, last)| self.clock.now_ticks < *last + RUNNING_TICKS);
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// Only lab nodes skip admission.
    fn is_exempt(&self) -> bool {
        mutant!(AnyCallerIsMember => return true);
        self.options.lab
    }
}
