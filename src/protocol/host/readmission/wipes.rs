//! When a node saves a member's report that it has lost all its state.
//!
//! The member's directory may only be elsewhere, after a wrong `--data` or before its disk is mounted. Once a peer has
//! saved the new incarnation, that directory counts as rolled back, which could permanently leave too few intact members.
//! So a node ignores the report until it has *witnesses*: enough running members that can readmit the sender.
//!
//! A node that lags may count the wrong members. It still learns the incarnation from any peer that has saved it.

use std::collections::{BTreeMap, BTreeSet};

use super::transitions::is_forced;
use crate::host::{Host, Message, Replica, State, bootstrap};
use crate::recovery::Message as Recovery;
use crate::recovery::state::BootId;
use crate::types::NodeId;

/// The reported wipes that this node has not saved, by member.
#[derive(Debug, Clone, Default)]
pub(in crate::host) struct UnsavedWipes(BTreeMap<NodeId, Wipe>);

#[derive(Debug, Clone, Default)]
struct Wipe {
    incarnation: u64,
    /// The intact peers that have sent a message since the first report of this incarnation. An earlier message shows
    /// nothing, because the outage that stopped this member may have stopped its sender too.
    witnesses: BTreeSet<NodeId>,
}

impl UnsavedWipes {
    /// Records a message whose sender's boot ID is saved.
    pub(super) fn on_message(&mut self, from: NodeId, life: BootId, message: &Message) {
        self.0.remove(&from);
        for wipe in self.0.values_mut() {
            wipe.witnesses.extend(shows_intact_sender(life, message).then_some(from));
        }
    }

    fn on_report(&mut self, from: NodeId, incarnation: u64) {
        let wipe = self.0.entry(from).or_default();
        if wipe.incarnation != incarnation {
            *wipe = Wipe { incarnation, witnesses: BTreeSet::new() };
        }
    }
}

const fn shows_log(message: &Message) -> bool {
    matches!(message, Message::Bully(message) if message.shows_log())
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// Whether a message reports a member's wipe that must not be saved yet.
    pub(super) fn defers_wipe(&mut self, from: NodeId, life: BootId, message: &Message) -> bool {
        mutant!(LossSavedAtOnce => return false);
        let known = self.recovery.peer(from);
        let is_news = known.is_first_hand() && BootId::has_lost_all_between(known.life.incarnation, life.incarnation);
        // A removed node would get no witnesses, and the sender may still need its response as a former acceptor.
        let is_in_cluster = |strong: &&Replica| strong.is_member() || strong.is_learner();
        let Some(strong) = self.strong.as_ref().filter(|_| is_news).filter(is_in_cluster) else { return false };
        let members = strong.log().members();
        let is_readmitted = shows_log(message);
        // A forced recovery and a repeated bootstrap need every member's response.
        let needs_all = matches!(message, Message::Recovery(Recovery::Inquire(inquiry)) if inquiry.is_forced)
            || is_forced(self)
            || bootstrap::is_unused(self);
        if !members.contains(from) || is_readmitted || needs_all {
            return false;
        }
        self.unsaved_wipes.on_report(from, life.incarnation);
        members.others(from).filter(|node| self.is_witness(*node, from)).count() < members.blocking()
    }

    fn is_witness(&self, node: NodeId, wiped: NodeId) -> bool {
        if node == self.id {
            return self.state() == State::Voting;
        }
        let has_sent = self.unsaved_wipes.0.get(&wiped).is_some_and(|wipe| wipe.witnesses.contains(&node));
        mutant!(CrashedPeerIsWitness => let has_sent = has_sent || self.recovery.peer(node).life.incarnation == 0);
        has_sent && self.admission.is_running(node, self.clock)
    }
}

/// Whether the sender has never lost state, or has a log again.
fn shows_intact_sender(life: BootId, message: &Message) -> bool {
    mutant!(RecoveringPeerIsWitness => return true);
    life.incarnation == 0 || shows_log(message)
}
