//! When a node saves a member's report that it has lost all its state.
//!
//! The member's directory may only be elsewhere, after a wrong `--data` or before its disk is mounted. Once a peer has
//! saved the new incarnation, that directory counts as rolled back, which could permanently leave too few intact members.
//! So a node defers the wipe, and ignores the member, until it has heard from enough intact members to readmit it.
//!
//! A node that lags may count the wrong members. It still saves the wipe when an admitted peer relays it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::transitions::is_forced;
use crate::host::{Host, Message, State, bootstrap};
use crate::log::Message as Log;
use crate::recovery::message::Page;
use crate::recovery::state::BootId;
use crate::recovery::{Identity, Message as Recovery};
use crate::types::NodeId;

/// The reported wipes that this node has not saved, by member.
#[derive(Debug, Clone, Default)]
pub(in crate::host) struct DeferredWipes(BTreeMap<NodeId, Wipe>);

#[derive(Debug, Clone, Default)]
struct Wipe {
    incarnation: u64,
    /// The intact peers that have sent a message since the first report of this incarnation. An earlier message shows
    /// nothing, because the outage that stopped this member may have stopped its sender too.
    survivors: BTreeSet<NodeId>,
}

impl DeferredWipes {
    /// Records a message whose sender's boot ID is saved.
    pub(super) fn on_message(&mut self, from: NodeId, life: BootId, message: &Message) {
        self.0.remove(&from);
        for wipe in self.0.values_mut() {
            wipe.survivors.extend(shows_intact_sender(life, message).then_some(from));
        }
    }

    /// Stops counting a peer that has lost state.
    pub(super) fn on_state_loss(&mut self, node: NodeId) {
        self.0.values_mut().for_each(|wipe| _ = wipe.survivors.remove(&node));
    }

    fn on_report(&mut self, from: NodeId, incarnation: u64) {
        let wipe = self.0.entry(from).or_default();
        if wipe.incarnation != incarnation {
            *wipe = Wipe { incarnation, survivors: BTreeSet::new() };
        }
    }
}

impl Host {
    /// Whether this incarnation reports a member's wipe that this node may defer. A node that knows of its own
    /// removal defers none: no member calls it, yet the wiped one may need its response as a former acceptor.
    fn is_new_wipe(&self, node: NodeId, incarnation: u64) -> bool {
        let known = self.recovery.peer(node);
        known.is_first_hand()
            && BootId::has_lost_all_between(known.life.incarnation, incarnation)
            && self.strong.as_ref().is_some_and(|strong| strong.is_member() || strong.is_learner())
            && self.current_members().contains(node)
    }
}

/// Only members get heartbeats, so other nodes need the leader's messages or a response for this.
const fn shows_log(message: &Message) -> bool {
    matches!(message, Message::Bully(message) if message.shows_log())
        || matches!(message, Message::Log(Log::Prepare { .. } | Log::Accept { .. }))
        || matches!(message, Message::Recovery(Recovery::Told(response)) if matches!(response.page, Some(Page::Log(_))))
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// Defers the wipe that a message reports, unless the sender can be readmitted. Returns whether it did.
    pub(super) fn defer_wipe(&mut self, from: NodeId, life: BootId, message: &Message) -> bool {
        mutant!(LossSavedAtOnce => return false);
        // A sender with a log does not run on an empty directory, or was readmitted there.
        if !self.is_new_wipe(from, life.incarnation) || shows_log(message) {
            return false;
        }
        // A forced recovery and a repeated bootstrap need every member's response.
        let is_sender_forced = matches!(message, Message::Recovery(Recovery::Inquire(inquiry)) if inquiry.is_forced);
        if is_sender_forced || is_forced(self) || bootstrap::is_unused(self) {
            return false;
        }
        self.deferred_wipes.on_report(from, life.incarnation);
        let members = self.current_members();
        members.others(from).filter(|node| self.can_readmit(*node, from)).count() < members.blocking()
    }

    fn can_readmit(&self, node: NodeId, wiped: NodeId) -> bool {
        if node == self.id {
            return self.state() == State::Voting;
        }
        let has_sent = self.deferred_wipes.0.get(&wiped).is_some_and(|wipe| wipe.survivors.contains(&node));
        mutant!(CrashedPeerReadmits => let has_sent = has_sent || self.recovery.peer(node).life.incarnation == 0);
        has_sent && self.admission.is_running(node, self.clock)
    }

    /// A sender's identity without the new wipes of other members, if the sender may itself run on an empty
    /// directory, where it defers nothing. Its boot ID is stale, so no vote depends on what it relays.
    pub(super) fn without_relayed_wipes<'a>(&self, from: NodeId, identity: &'a Identity) -> Cow<'a, Identity> {
        let mut identity = Cow::Borrowed(identity);
        mutant!(StaleSenderRelaysWipe => return identity);
        mutant!(LossInIgnoredMessageUntold => return identity);
        if !self.recovery.is_current(from, identity.life) {
            identity.to_mut().incarnations.retain(|node, incarnation| !self.is_new_wipe(*node, *incarnation));
        }
        identity
    }
}

/// Whether the sender has never reported a state loss, or has a log again.
fn shows_intact_sender(life: BootId, message: &Message) -> bool {
    mutant!(RecoveringPeerReadmits => return true);
    life.incarnation == 0 || shows_log(message)
}
