//! The pre-vote: a process asks the members about its data directory before any peer relies on that directory.
//!
//! A node may have started on the wrong directory: an empty mount point, or an old copy. A peer that saved the boot ID
//! of that start would later report the real directory as rolled back. So the messages of a new process carry a
//! [`PreVote`] mark, and **a peer saves no boot ID from a marked message, and counts no vote in it.** The process
//! sends inquiries about the log, and removes the mark when the responses allow that:
//!
//! | mark | the node | the pre-vote ends when |
//! |---|---|---|
//! | `StateLoss` | is empty, or has lost all its state | N − m + 1 members that have their state have responded, and none knows that another was rolled back |
//! | `Restart` | is any other production node | every member has responded or is silent, and N − m + 1 members, including this node, accept its boot ID |
//!
//! `synod::guide::state` explains why that protects every other directory.
//!
//! # Caveats
//!
//! - A forced recovery has the operator's consent, and needs the response of every member. So it has no pre-vote, and
//!   its inquiries end the pre-vote of the other members.
//! - A cluster that was never used bootstraps again only if every node has saved the new incarnations. So an initial
//!   member that knows of no client data disregards the mark `StateLoss`.

use std::collections::{BTreeMap, BTreeSet};

use super::transitions::{LISTEN_TICKS, has_enough_responses, is_forced};
use crate::host::{Host, Message, Out, Screening, bootstrap};
use crate::recovery::message::Inquiry;
use crate::recovery::state::Part;
use crate::recovery::{Identity, Message as Recovery, PreVote};
use crate::types::NodeId;

/// How often a restarted node repeats its inquiry, in ticks.
const ASK_TICKS: u64 = 5;
/// For how many ticks a member's response counts towards the pre-vote of a node that has lost its state.
const RESPONSE_TICKS: u64 = 50;

/// The progress of this node's pre-vote.
#[derive(Debug, Clone, Default)]
pub(in crate::host) struct PreVoteTally {
    /// The peers that have accepted this node's boot ID, each with the tick of its last response.
    accepted: BTreeMap<NodeId, u64>,
    /// The peers that cannot reveal a rollback, because they are down or have lost their own state.
    unaware: BTreeSet<NodeId>,
}

impl Host {
    /// The mark on this node's messages; `None` once its pre-vote has ended.
    pub(in crate::host) fn pre_vote(&self) -> Option<PreVote> {
        self.identity().pre_vote
    }

    /// Begins the pre-vote, at a start or after a state loss.
    pub(in crate::host) fn begin_pre_vote(&mut self) {
        let mark = if self.recovery.has_lost_all() { Some(PreVote::StateLoss) } else { self.mark_of_restart() };
        self.tally = PreVoteTally::default();
        self.recovery.set_pre_vote(mark.filter(|_| !is_forced(self)));
    }

    /// Repeats the inquiries of a restarted node. A node that has lost its state sends inquiries anyway.
    pub(super) fn tick_pre_vote(&mut self, out: &mut Out) {
        match self.pre_vote() {
            Some(PreVote::Restart) if self.clock.now_ticks % self.clock.timeout(ASK_TICKS) == 1 => {
                let incarnation = self.identity().life.incarnation;
                let inquiry = Inquiry { part: Part::Log, incarnation, after: None, learn: None, is_forced: false };
                let missing = self.current_members().others(self.id).filter(|it| !self.tally.accepted.contains_key(it));
                missing.for_each(|member| out.send(member, Recovery::Inquire(inquiry.clone())));
            }
            Some(PreVote::StateLoss) => self.expire_responses(),
            Some(PreVote::Restart) | None => {}
        }
        self.advance_pre_vote(out);
    }

    /// Records that a peer has responded to an inquiry, which shows that the peer accepts this node's boot ID.
    pub(super) fn on_accepted(&mut self, peer: NodeId) {
        self.tally.accepted.insert(peer, self.clock.now_ticks);
    }

    /// Records that a peer is down or has lost its state. An earlier response of that peer no longer counts.
    pub(in crate::host) fn on_unaware_peer(&mut self, peer: NodeId) {
        self.tally.unaware.insert(peer);
        if self.pre_vote().is_some() && self.tally.accepted.remove(&peer).is_some() {
            self.recovery.discard_responses_of(peer);
        }
    }

    /// Ends the pre-vote if the responses allow that.
    pub(super) fn advance_pre_vote(&mut self, out: &mut Out) {
        match self.pre_vote() {
            Some(PreVote::StateLoss) if has_enough_responses(self, Part::Log) => {
                self.recovery.adopt_peer_states(out).into_iter().for_each(|renewed| self.void_votes(renewed));
                self.end_pre_vote();
            }
            Some(PreVote::Restart) if !self.awaits_witness() && self.is_accepted() => self.end_pre_vote(),
            _ => {}
        }
    }

    /// Ends this node's pre-vote if a peer that has passed its own pre-vote needs this node's vote or state. A
    /// restarted node may be unable to collect enough responses: it may not know the current members, or may reach only
    /// the leader. A request about the log is enough instead, because it shows that its sender reaches a majority. A
    /// removed acceptor gets no requests about the log, so there any request about votes counts.
    pub(super) fn end_pre_vote_on_request(&mut self, message: &Message) {
        let Some(mark) = self.pre_vote() else { return };
        let is_forced = matches!(message, Message::Recovery(Recovery::Inquire(inquiry)) if inquiry.is_forced);
        let is_conclusive = matches!(message, Message::Log(_)) || !self.current_members().contains(self.id);
        if is_forced
            || mark == PreVote::Restart && is_conclusive && self.is_about_votes(message) && !self.awaits_witness()
        {
            self.end_pre_vote();
        }
    }

    /// Discards the responses too: their senders have not saved this node's incarnation, so they cannot readmit it.
    fn end_pre_vote(&mut self) {
        self.recovery.set_pre_vote(None);
        self.recovery.discard_responses();
    }

    /// Whether a member may still report that this node was rolled back.
    fn awaits_witness(&self) -> bool {
        let PreVoteTally { accepted, unaware } = &self.tally;
        self.clock.now_ticks < self.clock.timeout(LISTEN_TICKS)
            && self.current_members().others(self.id).any(|it| !accepted.contains_key(&it) && !unaware.contains(&it))
    }

    fn is_accepted(&self) -> bool {
        let members = self.current_members();
        let accepting = members.iter().filter(|it| *it == self.id || self.tally.accepted.contains_key(it));
        accepting.count() >= members.blocking()
    }

    /// Rejects a message from a sender that is in its pre-vote, unless no quorum can come to depend on the message.
    pub(super) fn screen_unsaved(&self, from: NodeId, sender: &Identity, message: &Message) -> Screening {
        let is_harmless = match message {
            // The election has no votes, and shows operators that the sender is running.
            Message::Bully(_) | Message::Recovery(Recovery::Blank) => true,
            Message::Recovery(Recovery::Inquire(inquiry)) => inquiry.part == Part::Log,
            // A repair verifies the entries by their hash, and the sender may have their last intact copy.
            Message::Log(message) if message.has_entries_for_repair() => true,
            _ if sender.pre_vote == Some(PreVote::StateLoss) => false,
            Message::Recovery(Recovery::Told(response)) => response.is_pre_vote,
            Message::Recovery(message) => matches!(message, Recovery::Memory { .. } | Recovery::Remember { .. }),
            // The eventual board must learn of a state loss before it handles the sender's messages.
            Message::Registered(_) if sender.life.incarnation != self.recovery.peer(from).life.incarnation => false,
            // A vote in two-phase commit moves money, so the receiver must first save the sender's boot ID, to detect a
            // later rollback. But two-phase commit needs no majority. So if too few members are running to end the
            // pre-vote, the message passes.
            _ if message.is_of_two_phase_commit() => !self.can_end_pre_vote_of(from),
            _ => !self.is_about_votes(message),
        };
        is_harmless.then_some(()).ok_or("the members have not accepted the sender's data directory yet")
    }

    /// Whether enough members are running to accept the boot ID of this peer.
    fn can_end_pre_vote_of(&self, peer: NodeId) -> bool {
        let is_running = |node: &NodeId| [self.id, peer].contains(node) || self.admission.is_running(*node, self.clock);
        self.current_members().iter().filter(is_running).count() >= self.current_members().blocking()
    }

    /// Whether a message requests a vote, casts one, or serves to copy votes to another node.
    fn is_about_votes(&self, message: &Message) -> bool {
        match message {
            // The periodic messages of Paxos copy learned values.
            Message::Paxos(message) => !message.is_periodic(),
            Message::Log(message) => !message.is_transfer(),
            Message::Registered(message) => self.registered.part_of(message).is_some_and(Part::is_founders),
            Message::Strong(message) => message.reports_copy(),
            Message::Recovery(message) => matches!(message, Recovery::Inquire(_)),
            Message::Bully(_) | Message::Elsewhere => false,
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// Whether this node saves the identity of a sender, and counts its votes.
    pub(super) fn saves(&self, sender: &Identity) -> bool {
        mutant!(LossSavedAtOnce => return true);
        sender.pre_vote.is_none_or(|mark| mark == PreVote::StateLoss && bootstrap::is_unused_initial_member(self))
    }

    /// A directory that looks intact may be an old copy. A lab node skips the check, so that it votes at once.
    fn mark_of_restart(&self) -> Option<PreVote> {
        mutant!(RestartSkipsPreVote => return None);
        (!self.is_lab() && self.strong.is_some() && self.identity().life.start > 0).then_some(PreVote::Restart)
    }

    /// Discards old responses. A member that has stopped responding must not help to end the pre-vote, because it could
    /// not take part in the readmission that follows.
    fn expire_responses(&mut self) {
        mutant!(CrashedPeerReadmits => return);
        let oldest = self.clock.now_ticks.saturating_sub(self.clock.timeout(RESPONSE_TICKS));
        for (peer, _) in self.tally.accepted.extract_if(.., |_, responded| *responded < oldest) {
            self.recovery.discard_responses_of(peer);
        }
    }
}
