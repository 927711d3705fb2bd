//! The election's rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.
//! Step numbers refer to the protocol in [`super`].

use std::collections::BTreeSet;

use super::{Announcement, Answer, Bully, Election, Heartbeat, Message, Options, Peer, Phase, Rank};
use super::{MAX_BACKOFF_TICKS, MAX_CALLERS, MIN_SILENCE_TICKS};
use crate::Out;
use crate::types::{Ballot, MAX_ROUND_LEAP, NodeId};

/// The failure detector's timeout must outlast the stalls of a live node.
pub(super) fn silence_timeout(options: &Options) -> u64 {
    mutant!(SilenceTooShort => return 2 * options.heartbeat_ticks);
    options.silence_ticks.max(MIN_SILENCE_TICKS)
}

impl Bully {
    // Validation.

    /// Returns the reason to ignore a message that no correct node can have sent. A node may send only its own rank,
    /// and announce only its own epoch. An implausibly high round is rejected too, because it could use up the round
    /// numbers or make all later epochs look stale.
    pub(super) fn why_implausible(&self, from: NodeId, message: &Message) -> Option<&'static str> {
        let (rank, announced, reported) = match message {
            Message::Election(election) => (Some(election.rank), None, None),
            Message::Heartbeat(beat) => (Some(beat.rank), None, beat.coordinator),
            Message::Answer(answer) => (None, None, answer.coordinator),
            Message::Coordinator(own) | Message::Resign(own) => (None, Some(own.epoch), None),
            Message::Textbook(_) => return None,
        };
        mutant!(AnyonesWord => let from = rank.map_or_else(|| announced.map_or(from, |it| it.node), |it| it.id));
        if rank.is_some_and(|rank| rank.id != from) {
            return Some("the rank is not the sender's");
        }
        if announced.is_some_and(|epoch| epoch.node != from) {
            return Some("the sender does not own the epoch");
        }
        mutant!(EpochsLeap => return None);
        let bound = self.known.max(self.rank.epoch).map_or(0, |known| known.round).saturating_add(MAX_ROUND_LEAP);
        let leaps = announced.or(reported).is_some_and(|epoch| epoch.round > bound);
        leaps.then_some("the epoch is too far above the highest known epoch")
    }

    // Steps 1 and 2: heartbeats and eligibility.

    /// Every node sends periodic heartbeats, the coordinator included.
    pub(super) fn is_heartbeat_due(&self) -> bool {
        mutant!(CoordinatorFallsSilent if self.own_epoch().is_some() => return false);
        self.now >= self.next_beat
    }

    /// Whether these nodes and this one are a majority of the members.
    pub(super) fn form_majority(&self, others: impl Iterator<Item = NodeId>) -> bool {
        let votes = others.chain([self.id]).filter(|&node| self.members.contains(node)).count();
        mutant!(CountsItselfTwice => let votes = votes + 1);
        self.may_coordinate() && votes >= self.members.majority()
    }

    /// Only an eligible node becomes a candidate.
    pub(super) fn may_campaign(&self) -> bool {
        mutant!(StandsIneligible => return true);
        self.is_eligible()
    }

    /// Only an eligible node wins, or keeps its victory.
    pub(super) fn may_win(&self) -> bool {
        mutant!(WinsIneligible => return true);
        self.is_eligible()
    }

    /// Only an eligible node remains coordinator.
    pub(super) fn has_lost_majority(&self) -> bool {
        mutant!(KeepsLostMajority => return false);
        !self.is_eligible()
    }

    // Step 3: following a coordinator.

    /// Whether an epoch is lower than the epoch that this node follows, or lower than the epoch of its log. A majority
    /// has promised the higher epoch, so the lower one is ignored, however recently its coordinator announced it.
    pub(super) fn is_superseded(&self, epoch: Ballot) -> bool {
        mutant!(OldEpochBelieved => return false);
        mutant!(FollowsBelowItsLog => return Some(epoch) < self.known);
        Some(epoch) < self.known.max(self.rank.epoch)
    }

    /// Whether the epoch's owner has resigned it, or is not a peer.
    pub(super) fn is_resigned(&self, epoch: Ballot) -> bool {
        mutant!(ResignedBelieved => return !self.peers.contains_key(&epoch.node));
        self.peers.get(&epoch.node).is_none_or(|peer| peer.resigned == Some(epoch))
    }

    /// Whether to switch to the highest live epoch. A coordinator gives way only to a higher one.
    pub(super) fn should_follow(&self, live: Ballot) -> bool {
        mutant!(OldEpochBelieved if self.own_epoch().is_some() => return true);
        match self.phase {
            // A forced candidate or a winner switches only to a new coordinator. A forced election is meant to replace
            // the old one, and a winner's own epoch may already be promised.
            Phase::Electing { forced: true, .. } | Phase::Won { .. } => Some(live) > self.known,
            Phase::Coordinating { epoch, .. } => live > epoch,
            Phase::Following { epoch } => live != epoch,
            _ => true,
        }
    }

    // Step 4: detecting the coordinator's failure.

    /// Stops waiting for a peer whose process has exited. If it was the coordinator, also discards the other peers'
    /// reports that it is alive, because they may not have noticed its exit yet.
    pub(super) fn suspect(&mut self, peer: NodeId, out: &mut Out) {
        let was_coordinator = matches!(self.phase, Phase::Following { epoch } if epoch.node == peer);
        mutant!(OldVouchesCount => let was_coordinator = false);
        if was_coordinator {
            self.peers.values_mut().for_each(|peer| peer.vouches = None);
        }
        mutant!(WaitsForTheDead if matches!(self.phase, Phase::Electing { .. }) => return);
        self.stop_relying_on(|node| node == peer, out);
    }

    /// Whether the heartbeat poll has ended without any peer vouching for a coordinator. The poll ends when all
    /// connected peers have responded, or a majority after the timeout. If a peer had vouched, this node would already
    /// be following that coordinator.
    pub(super) fn no_peer_vouches(&self) -> bool {
        mutant!(StandsUnasked => return true);
        let linked: Vec<NodeId> = self.connected_peers().collect();
        let fresh = || linked.iter().copied().filter(|peer| self.peers[peer].fresh);
        let late = self.polled_at.is_some_and(|polled_at| self.now - polled_at >= self.options.answer_ticks);
        self.form_majority(fresh()) && (late || fresh().count() == linked.len())
    }

    /// How long a deposed coordinator waits for its successor. It waits a full silence timeout, because the successor
    /// sends nothing while it saves its log.
    pub(super) fn successor_grace_ticks(&self, epoch: Ballot) -> u64 {
        mutant!(StandsAgainstSuccessor => return 0);
        let has_successor = self.own_epoch().is_some() && epoch.node != self.id;
        if has_successor { self.options.silence_ticks } else { 0 }
    }

    /// If peers still follow an epoch that this node coordinated before its restart, the node resigns that epoch and
    /// stays out of the resulting election. Otherwise a node in a crash loop would be elected repeatedly.
    pub(super) fn resign_after_restart(&mut self, beat: &Heartbeat, out: &mut Out) {
        mutant!(RestartGoesUnsaid => return);
        if let Some(epoch) = beat.coordinator.filter(|epoch| epoch.node == self.id)
            && let Phase::Looking { not_before, .. } = &mut self.phase
            && *not_before <= self.now
        {
            *not_before = self.now + self.options.coordinator_ticks;
            self.broadcast(&Message::Resign(Announcement { epoch }), out);
        }
    }

    // Step 5: responding to a candidate.

    /// A node responds "ok" only if it outranks the candidate, is eligible, and is not pausing for another node to win.
    pub(super) fn may_take_over(&self, candidate: Rank) -> bool {
        let is_pausing = matches!(self.phase, Phase::Looking { not_before, .. } if self.now < not_before);
        mutant!(AnswersIneligible => return self.outranks(candidate) && !is_pausing);
        self.outranks(candidate) && self.is_eligible() && !is_pausing
    }

    /// The more up-to-date log wins, and the ID only breaks ties.
    fn outranks(&self, rank: Rank) -> bool {
        mutant!(IdBeforeKnowledge => return self.id > rank.id);
        mutant!(LowerRankWins => return !self.is_above(self.rank, rank));
        self.is_above(self.rank, rank)
    }

    pub(super) fn is_above(&self, one: Rank, other: Rank) -> bool {
        let key = |rank: Rank| (rank.log_end(), super::message::number_of(rank.id, self.zero()));
        key(one) > key(other)
    }

    /// A winner yields to no candidate: it has sent its Prepare, and another Prepare would only conflict with it.
    pub(super) fn defends_victory(&self) -> bool {
        mutant!(WinnerStandsBack => return false);
        matches!(self.phase, Phase::Won { .. })
    }

    /// If this node has recently lost a forced election, it refers a candidate to a stronger node instead of becoming a
    /// candidate again: to a coordinator that outranks the candidate, or else to a peer that outranks this node.
    /// Otherwise, if all n nodes forced elections at once, the number of messages would exceed O(n²).
    pub(super) fn stronger_node(&self, candidate: Rank) -> Option<NodeId> {
        mutant!(StandsForEach => return None);
        let Phase::Following { epoch } = self.phase else { return None };
        if self.now >= self.next_forced {
            return None;
        }
        let outranks = |node, other| self.rank_of(node, None).is_some_and(|rank| self.is_above(rank, other));
        if self.has_fresh_claim(epoch) && outranks(epoch.node, candidate) {
            return Some(epoch.node);
        }
        // That peer must get the candidate's Election too, or no node would stand.
        let will_stand = |peer| self.peers[&peer].eligible && self.are_connected(candidate.id, peer);
        self.connected_peers().filter(|&peer| will_stand(peer) && outranks(peer, self.rank)).last()
    }

    /// Whether this node recently yielded to a candidate that then failed. Such a candidate must not block elections.
    pub(super) fn is_failed_candidate(&self, node: NodeId) -> bool {
        mutant!(YieldsToFailedCandidate => return false);
        self.peers.get(&node).is_some_and(|peer| peer.failed_until > self.now)
    }

    /// Whether this node may challenge a connected coordinator of lower rank, which needs [`Options::preempt`].
    pub(super) fn may_preempt(&self, epoch: Ballot) -> bool {
        // Uses the coordinator's rank only if it is from the current epoch. A heartbeat sent before the epoch began
        // shows an outdated rank.
        let is_lower = |rank: Rank| rank.epoch == self.rank.epoch && self.is_above(self.rank, rank);
        let is_beatable =
            |peer: &Peer| peer.is_connected(self.now, self.options.silence_ticks) && peer.rank.is_some_and(is_lower);
        let is_due = self.options.preempt && self.now >= self.next_forced;
        mutant!(PreemptsUnasked => let is_due = self.now >= self.next_forced);
        is_due && self.peers.get(&epoch.node).is_some_and(is_beatable) && self.is_eligible()
    }

    // Step 6: counting the responses.

    /// An Answer counts only for the election that it responds to.
    pub(super) fn is_for_current_election(&self, answer: &Answer) -> bool {
        mutant!(LateAnswerCounts => return true);
        answer.number == self.number
    }

    /// Every victory needs a majority.
    pub(super) fn majority_has_yielded(&self, yielded: &BTreeSet<NodeId>) -> bool {
        mutant!(WinsUnanswered => return true);
        self.form_majority(yielded.iter().copied())
    }

    /// A victory before the timeout needs every reachable peer, because any of them may have a higher rank.
    pub(super) fn all_have_yielded(&self, yielded: &BTreeSet<NodeId>, waiting: &BTreeSet<NodeId>) -> bool {
        mutant!(WinsUnanswered | WinsByMajority => return true);
        let is_silent = |peer: &Peer| !peer.dead && !peer.is_alive(self.now, self.options.silence_ticks);
        let none_pending = waiting.iter().all(|node| self.peers.get(node).is_some_and(is_silent));
        none_pending && self.required_responders().all(|node| yielded.contains(&node))
    }

    /// Exponential back-off: after an election has timed out, the next one waits longer.
    pub(super) fn back_off(&mut self) {
        mutant!(FixedTimeouts | LatencyIgnored => return);
        self.backoff_ticks = (2 * self.backoff_ticks).clamp(1, MAX_BACKOFF_TICKS);
        self.set_latency(self.latency_ticks);
    }

    /// Called when this node has yielded to a candidate, but no Coordinator message followed. The node returns to step
    /// 4, and does not yield to that candidate again for a while.
    pub(super) fn stop_yielding(&mut self, candidate: NodeId, out: &mut Out) {
        if let Some(peer) = self.peers.get_mut(&candidate) {
            peer.failed_until = self.now + 2 * self.options.coordinator_ticks;
        }
        mutant!(WaitsForEver => return);
        self.start_looking(true, 0, out);
    }

    // Membership changes.

    /// Whether to accept a non-member as a peer. Its log must be newer than the local log, because it may then be a
    /// member that this node does not know yet.
    pub(super) fn is_new_caller(&self, from: NodeId, message: &Message) -> bool {
        let rank = match message {
            Message::Heartbeat(Heartbeat { rank, .. }) | Message::Election(Election { rank, .. }) => rank,
            Message::Answer(_) | Message::Coordinator(_) | Message::Resign(_) | Message::Textbook(_) => return false,
        };
        let has_capacity = self.callers.len() < MAX_CALLERS && from != self.id && from != NodeId::GUEST;
        mutant!(CallersUnheard => return false);
        mutant!(AnyCallerHeard => return has_capacity);
        has_capacity && rank.log_end() > self.rank.log_end()
    }

    /// Whether a non-member peer's log is no longer newer than the local one, so that it stops being a peer.
    pub(super) fn is_outdated_caller(&self, from: NodeId, message: &Message) -> bool {
        mutant!(AnyCallerHeard => return false);
        let Message::Heartbeat(beat) = message else { return false };
        self.callers.contains(&from) && beat.rank.log_end() <= self.rank.log_end()
    }

    /// Whether a heartbeat needs a direct response, because its sender gets no broadcasts from this node. That is the
    /// case if this node cannot call the sender, if the sender is a non-member, or if the sender is not quiet while this
    /// follower is. It is also the case if this node is a non-member, and the sender's log is at least as up to date.
    pub(super) fn needs_response(&self, from: NodeId, beat: &Heartbeat) -> bool {
        let is_unreachable = self.is_unreachable(from);
        mutant!(UnreachablePeerUnanswered => let is_unreachable = false);
        if is_unreachable {
            return true;
        }
        if self.is_quiet_follower() {
            return !beat.quiet;
        }
        mutant!(NewcomerIsMute => return self.callers.contains(&from));
        self.callers.contains(&from) || (self.is_non_member() && beat.rank.log_end() >= self.rank.log_end())
    }
}
