//! Bully elects the coordinator. Source: Garcia-Molina, "Elections in a Distributed Computing System" (1982), section
//! 3; the messages Election, Answer and Coordinator are the textbook's.
//!
//! # What it guarantees
//!
//! An election is only an optimisation: the log is safe whichever nodes consider themselves coordinator. So winning
//! gives no authority. The winner asks the log for a new epoch ([`Bully::take_victory`]), which a majority must
//! promise; only then is it coordinator ([`Bully::established`]). So there is at most one coordinator per epoch. An
//! epoch is a ballot that one node owns; the log makes epochs durable, and the election itself stores nothing.
//!
//! A set of nodes that each hear a majority elects one coordinator, and keeps it as long as the coordinator hears a
//! majority, whatever the other nodes hear, and whichever nodes come back.
//!
//! # How it works
//!
//! 1. Every node sends all others a Heartbeat, periodically and on every change: which nodes it hears, and which
//!    coordinator.
//! 2. A node is *eligible* while it hears a majority in both directions, itself included. Only an eligible node becomes
//!    a candidate, answers "ok", or wins. A coordinator that is not eligible for a while sends Resign and steps down,
//!    whether it is deaf or mute.
//! 3. A node follows the coordinator with the highest epoch that it hears itself, or that a peer hears and *vouches*
//!    for. Any two majorities share a node, so every eligible node hears the coordinator or a node that vouches for it.
//!    So no second election starts in a ring, a bridge or a chain of nodes.
//! 4. A node without such a coordinator asks all others for a heartbeat. If it has *evidence* that the previous
//!    coordinator has failed (its process ended, it resigned, or it was silent for 300 ms), it becomes a candidate as
//!    soon as all nodes that it hears have answered without vouching. Without evidence (it has just started, or had no
//!    majority) it becomes a candidate when it hears all members, or else after 300 ms; so a returning node first finds
//!    a living coordinator.
//! 5. A candidate sends Election with its rank to all nodes that it hears. The rank is (epoch, counter, id): the node
//!    with the newer log wins, and the id breaks ties. A receiver of higher rank answers "ok" and becomes a candidate
//!    itself. One of lower rank yields, and answers that too, so that the candidate need not wait for it. One that
//!    hears the coordinator names it instead.
//! 6. A candidate wins when all nodes have yielded. It waits a moment for silent ones, and a majority must have
//!    answered. A candidate that was told "ok" waits for a Coordinator message, and looks for a coordinator again if
//!    none arrives.
//! 7. When a majority has promised its epoch, the winner sends Coordinator to all.
//!
//! The times above are those on loopback. They grow with the measured latency, and after elections that time out.
//!
//! # Who takes part
//!
//! Each node uses the members in its own log. After every membership change the logs differ for a while. If the leader
//! fails in that time, nodes that know of the change need the others' votes. So a node that is no member by its own log
//! still answers heartbeats from a node whose log is at least as new. And a node that is no member by our log, but
//! whose log is newer, is a *caller*: we hear it, answer it and can follow it. A caller has no vote here, because a
//! majority always consists of our own members; but it hears us, and may count us in its own majority. A removed member
//! that has not learned of its removal has an older log than the nodes that have; none of them hears it, so it cannot
//! be elected. Messages to a caller are always answers to its own, because its log has its address and ours has not.
//!
//! # Messages
//!
//! | message | sender | when | receiver |
//! |---|---|---|---|
//! | Election | a candidate | it has no coordinator, or is forced | every node that it hears |
//! | Answer | each receiver of an Election | at once | the candidate, which counts it for that election only |
//! | Coordinator | the coordinator | a majority has promised its epoch | all nodes |
//! | Heartbeat | every node | every 50 ms, on a change, and when asked | all nodes |
//! | Resign | the coordinator | it has lost its majority, or is still taken for coordinator | all; followers react |
//!
//! # Invariants
//!
//! A coordinator owns its epoch, and the log has reported it as promised. A node never follows itself, an epoch that
//! was resigned, or a lower one than before; nor does it begin to follow one below its log's. It asks for each victory
//! only once. The tests assert that a core gets one coordinator within a bound and keeps it, and that the messages of an
//! election stay below c·n².
//!
//! # Caveats
//!
//! - If not all nodes hear each other, two candidates may not know of one another, and both ask for an epoch. So a
//!   candidate that does not hear some member waits a moment longer, in which a shared neighbour can stop it; if that
//!   fails, the log's ballots decide.
//! - There are no leases: a coordinator that was suspended for a long time considers itself coordinator until it hears
//!   of a higher epoch. So the log must confirm its leadership with a majority before it answers a read.
//! - With `preempt` a node starts an election against a coordinator of lower rank. While entries are written, the
//!   coordinator usually has the newest log, and keeps its place until they pause.

mod callers;
mod election;
mod heartbeats;
mod message;
mod peer;
mod phase;
mod trace;

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_base::debug;

use super::Out;
use super::quorum::Members;
use super::types::{Ballot, NodeId};
use message::{implausible, leaps};
use peer::Peer;
use phase::Phase;

pub use message::{Announcement, Answer, Election, Heartbeat, LogTime, Message, Rank};
pub use phase::{State, Status};

/// The shortest silence that can start an election, in ticks: overloaded machines stall for 140 to 220 ms.
pub const MIN_SILENCE_TICKS: u64 = 30;

/// The most latency that failed elections make a node assume, in ticks.
const MAX_BACKOFF_TICKS: u64 = 16;

/// The options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The textbook's rule: a node that outranks the coordinator starts an election against it.
    pub preempt: bool,
    /// The interval between heartbeats, in ticks.
    pub heartbeat_ticks: u64,
    /// After how many ticks without a message a node counts as silent; at least [`MIN_SILENCE_TICKS`].
    pub silence_ticks: u64,
    /// How long a candidate waits for an answer, in ticks.
    pub answer_ticks: u64,
    /// How long a node that was told "ok" waits for a Coordinator message, in ticks.
    pub coordinator_ticks: u64,
    /// How long a winner waits for its epoch to be promised, in ticks.
    pub epoch_ticks: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            preempt: false,
            heartbeat_ticks: 5,
            silence_ticks: MIN_SILENCE_TICKS,
            answer_ticks: 6,
            coordinator_ticks: 30,
            epoch_ticks: 100,
        }
    }
}

/// The election state of one node.
#[derive(Debug, Clone)]
pub struct Bully {
    id: NodeId,
    members: Members,
    /// A former member whose removal is not committed yet: it has no vote, but may still coordinate.
    leaving: Option<NodeId>,
    /// Nodes that are no members by our log, and have a newer one. They are peers without a vote.
    callers: BTreeSet<NodeId>,
    /// The options, with the timeouts extended by the latency and the back-off.
    options: Options,
    /// The options as given.
    base_options: Options,
    /// The measured latency, in ticks.
    latency_ticks: u64,
    /// The latency assumed after elections that timed out; 0 while there is a coordinator.
    backoff_ticks: u64,
    rng: Pcg64Mcg,
    /// Ticks since the start; only differences matter.
    now: u64,
    /// This node's rank, from its log.
    rank: Rank,
    /// Whether the log would let this node lead. If not, it does not become a candidate, because it would win
    /// repeatedly without effect.
    may_lead: bool,
    peers: BTreeMap<NodeId, Peer>,
    phase: Phase,
    /// The epoch that this node follows, followed last, or coordinates; it ignores lower ones until it looks for a
    /// coordinator again. Then the value is reset, because one false epoch must not make all later ones implausible.
    known: Option<Ballot>,
    /// The number of this node's last election. It starts at a random value, so that answers to an earlier life do not
    /// count.
    number: u64,
    /// A victory that [`Bully::take_victory`] has not returned yet.
    victory: bool,
    /// When this node last asked all others for a heartbeat.
    asked: Option<u64>,
    /// When the next heartbeat is due.
    next_beat: u64,
    /// When the last heartbeat was sent to all, and its content.
    last_beat: Option<(u64, Heartbeat)>,
    /// The log time that heartbeats carry.
    time: Option<LogTime>,
    /// The earliest time for the next forced election, unless a client commands it: for pre-emption, or in reaction to
    /// another one.
    next_forced: u64,
}

impl Bully {
    /// Creates the state for a node that knows only the members.
    #[must_use]
    pub fn new(id: NodeId, members: Members, options: Options, mut rng: Pcg64Mcg) -> Self {
        let least = options.silence_ticks.max(MIN_SILENCE_TICKS);
        let silence_ticks = if mutant!(SilenceTooShort) { 2 * options.heartbeat_ticks } else { least };
        let options = Options { silence_ticks, ..options };
        let peers = members.others(id).map(|peer| (peer, Peer::default())).collect();
        let number = rng.random_range(0..1 << 30);
        Self {
            id,
            members,
            leaving: None,
            callers: BTreeSet::new(),
            options,
            base_options: options,
            latency_ticks: 0,
            backoff_ticks: 0,
            rng,
            now: 0,
            rank: Rank { epoch: None, counter: 0, id },
            may_lead: true,
            peers,
            phase: Phase::Looking { since: 0, evidence: false, not_before: 0 },
            known: None,
            number,
            victory: false,
            asked: None,
            next_beat: 0,
            last_beat: None,
            time: None,
            next_forced: 0,
        }
    }

    /// Handles a message from a node, member or not; see "Who takes part".
    pub fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let is_peer = self.peers.contains_key(&from) && !self.is_outdated(from, &message);
        let calls = !is_peer && self.is_call(from, &message);
        if !is_peer && !calls {
            self.hang_up(from, out);
            return out.ignore(from, "the sender has no part in elections here");
        }
        let wrong = implausible(from, &message).filter(|_| !mutant!(AnyonesWord));
        if let Some(reason) = wrong.or_else(|| leaps(&message, self.known.max(self.rank.epoch))) {
            return out.ignore(from, reason);
        }
        if calls {
            self.callers.insert(from);
        }
        if !self.peers.entry(from).or_default().arrived(self.now) {
            return out.ignore(from, "the sender's process has just been seen to die");
        }
        match message {
            Message::Election(election) => self.on_election(from, election, out),
            Message::Answer(answer) => self.on_answer(from, answer),
            Message::Coordinator(Announcement { epoch }) => self.on_coordinator(from, epoch, out),
            Message::Heartbeat(beat) => self.on_heartbeat(from, &beat, out),
            Message::Resign(Announcement { epoch }) => self.on_resign(from, epoch, out),
        }
        self.review(out);
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now += 1;
        self.forget_callers(out);
        match self.phase {
            Phase::Coordinating { epoch, .. } => self.watch_majority(epoch, out),
            Phase::Following { epoch } if self.options.preempt || mutant!(PreemptsUnasked) => self.preempt(epoch, out),
            _ => {}
        }
        self.review(out);
        let silent = mutant!(CoordinatorFallsSilent) && self.coordinated().is_some();
        if self.now >= self.next_beat && !silent {
            self.beat(false, out);
        }
    }

    /// Sets the rank by the node's log. The host calls this after every step of the log.
    pub fn set_rank(&mut self, epoch: Option<Ballot>, counter: u64) {
        (self.rank.epoch, self.rank.counter) = (epoch, counter);
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks. A message may wait for the call before it, and so may
    /// its response, so one exchange takes up to three round trips.
    pub(crate) fn set_latency(&mut self, ticks: u64) {
        let (base, assumed) = (self.base_options, ticks.max(self.backoff_ticks));
        self.latency_ticks = ticks;
        self.options = Options {
            silence_ticks: base.silence_ticks.saturating_add(3 * ticks),
            answer_ticks: base.answer_ticks.saturating_add(3 * assumed),
            coordinator_ticks: base.coordinator_ticks.saturating_add(10 * assumed),
            epoch_ticks: base.epoch_ticks.saturating_add(12 * ticks),
            ..base
        };
    }

    /// An election has timed out, so the next one waits longer.
    fn back_off(&mut self) {
        self.backoff_ticks = (2 * self.backoff_ticks).clamp(1, MAX_BACKOFF_TICKS);
        self.set_latency(self.latency_ticks);
    }

    /// Sets the log time that heartbeats carry.
    pub(crate) const fn set_time(&mut self, time: Option<LogTime>) {
        self.time = time;
    }

    /// Sets whether the log would let this node lead. The host calls this after every step of the log.
    pub const fn set_may_lead(&mut self, may_lead: bool) {
        self.may_lead = may_lead;
    }

    /// Returns once whether this node has won since the last call, and so needs a new epoch.
    #[must_use]
    pub fn take_victory(&mut self) -> bool {
        std::mem::take(&mut self.victory)
    }

    /// The log reports that a majority has promised this node's epoch: the node becomes coordinator, unless it has lost
    /// its majority meanwhile.
    pub fn established(&mut self, epoch: Ballot, out: &mut Out) {
        let higher = self.living().filter(|&living| living > epoch);
        if epoch.node != self.id || higher.is_some() || !self.is_eligible() {
            debug!("epoch {epoch} was established here, and is superseded already, or came too late");
            return self.deposed(higher.unwrap_or(epoch), out);
        }
        if self.coordinated() == Some(epoch) {
            return;
        }
        self.enter(Phase::Coordinating { epoch, alone_since: None });
        self.known = Some(epoch);
        self.tell_all(&Message::Coordinator(Announcement { epoch }), out);
        self.review(out);
    }

    /// The log reports that a higher epoch was promised, or that this node's epoch cannot be won: the node steps down
    /// and looks for a coordinator again. It sends no Resign, because the nodes that promised the higher epoch will
    /// soon hear from its coordinator.
    pub fn deposed(&mut self, epoch: Ballot, out: &mut Out) {
        if self.coordinated().is_some_and(|own| own > epoch) || matches!(self.phase, Phase::Following { .. }) {
            return;
        }
        let Options { answer_ticks, silence_ticks, .. } = self.options;
        let pause = self.rng.random_range(answer_ticks..=silence_ticks.max(answer_ticks));
        // A successor is silent while it saves its log. It gets as much time as a coordinator that falls silent.
        let has_successor = self.coordinated().is_some() && epoch.node != self.id && !mutant!(StandsAgainstSuccessor);
        self.look(true, pause + if has_successor { self.options.silence_ticks } else { 0 }, out);
        self.review(out);
    }

    /// The transport reports that a peer's process has ended, because its connections were closed. If it was the
    /// coordinator, the node suspects it at once; but it first asks all others, and believes one that vouches.
    pub fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        let Some(dead) = self.peers.get_mut(&peer) else { return };
        dead.died(self.now);
        match &mut self.phase {
            Phase::Following { epoch } if epoch.node == peer => {
                // The others may not have noticed yet; only what they send from now on counts.
                if !mutant!(OldVouchesCount) {
                    self.peers.values_mut().for_each(Peer::forget_vouch);
                }
                self.look(true, 0, out);
            }
            Phase::Yielding { to, .. } if *to == peer => self.look(true, 0, out),
            Phase::Electing { answered, waiting, .. } if !mutant!(WaitsForTheDead) => {
                answered.remove(&peer);
                waiting.remove(&peer);
            }
            _ => {}
        }
        self.review(out);
    }

    /// A message of another protocol has arrived from a peer, which is a sign of life too.
    pub fn heard(&mut self, from: NodeId) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.arrived(self.now);
        }
    }

    /// Starts an election by a client's command, even if a coordinator is alive. A node that is not eligible cannot
    /// start one.
    pub fn elect(&mut self, out: &mut Out) {
        if self.is_eligible() {
            self.stand(true, out);
            self.review(out);
        }
    }

    /// Sets the cluster's new members. `leaving` is a member whose removal is not committed: it has no vote any more,
    /// but if it coordinates it goes on until this is called without it.
    pub fn set_members(&mut self, members: &Members, leaving: Option<NodeId>, out: &mut Out) {
        if self.members == *members && self.leaving == leaving {
            return;
        }
        self.members = members.clone();
        self.leaving = leaving.filter(|&node| !members.contains(node));
        self.callers.retain(|node| !members.contains(*node) && self.leaving != Some(*node));
        let stays = self.members.iter().chain(self.leaving).chain(self.callers.iter().copied());
        let stays = stays.filter(|&peer| peer != self.id);
        let mut before = std::mem::take(&mut self.peers);
        self.peers = stays.map(|peer| (peer, before.remove(&peer).unwrap_or_default())).collect();
        let may_coordinate = self.may_coordinate();
        match &mut self.phase {
            Phase::Electing { answered, waiting, .. } => {
                answered.retain(|peer| self.peers.contains_key(peer));
                waiting.retain(|peer| self.peers.contains_key(peer));
            }
            Phase::Following { epoch } if !self.peers.contains_key(&epoch.node) => self.look(true, 0, out),
            Phase::Yielding { to, .. } if !self.peers.contains_key(to) => self.look(true, 0, out),
            Phase::Coordinating { epoch, .. } if !may_coordinate => {
                let epoch = *epoch;
                self.resign(epoch, out);
            }
            _ => {}
        }
        self.review(out);
    }

    /// The coordinator and its epoch, as far as this node knows.
    #[must_use]
    pub const fn coordinator(&self) -> Option<(NodeId, Ballot)> {
        match self.phase {
            Phase::Following { epoch } | Phase::Coordinating { epoch, .. } => Some((epoch.node, epoch)),
            _ => None,
        }
    }

    /// This node's view of the cluster.
    #[must_use]
    pub fn status(&self) -> Status {
        let (leader, epoch) = self.coordinator().unzip();
        let state = match self.phase {
            Phase::Looking { .. } => State::Looking,
            Phase::Electing { .. } => State::Electing,
            Phase::Yielding { .. } => State::Yielding,
            Phase::Won { .. } => State::Won,
            Phase::Following { .. } => State::Following,
            Phase::Coordinating { .. } => State::Coordinating,
        };
        Status { leader, epoch, eligible: self.is_eligible(), hears: self.linked().collect(), state }
    }

    // Reachable nodes.

    /// The peers that hear this node and that it hears.
    fn linked(&self) -> impl Iterator<Item = NodeId> + '_ {
        let silence = self.options.silence_ticks;
        self.peers.iter().filter(move |(_, peer)| peer.is_linked(self.now, silence)).map(|(&id, _)| id)
    }

    /// Whether these nodes and this one are a majority of the members.
    fn are_majority(&self, others: impl Iterator<Item = NodeId>) -> bool {
        let own = usize::from(self.members.contains(self.id)) + usize::from(mutant!(CountsItselfTwice));
        let others = others.filter(|&other| self.members.contains(other)).count();
        self.may_coordinate() && others + own >= self.members.majority()
    }

    /// Whether this node is a member, or may coordinate until its removal is committed.
    fn may_coordinate(&self) -> bool {
        self.members.contains(self.id) || self.leaving == Some(self.id) && self.coordinated().is_some()
    }

    fn is_eligible(&self) -> bool {
        self.may_lead && self.are_majority(self.linked())
    }

    /// Whether this node has recently heard from the coordinator of this epoch itself.
    fn hears(&self, epoch: Ballot) -> bool {
        let claimed = |peer: &Peer| peer.claimed(self.now, self.options.silence_ticks);
        self.peers.get(&epoch.node).and_then(claimed) == Some(epoch)
    }

    /// The highest epoch with a living coordinator other than this node.
    fn living(&self) -> Option<Ballot> {
        let silence = self.options.silence_ticks;
        let vouched = |peer: &Peer| peer.vouched(self.now, silence).filter(|_| !mutant!(VouchesIgnored));
        let said = |peer: &Peer| [peer.claimed(self.now, silence), vouched(peer)];
        // A majority has promised the epoch of this node's log, so no earlier one goes on, however fresh its last claim is.
        let least = self.known.max(self.rank.epoch.filter(|_| !mutant!(FollowsBelowItsLog)));
        let old = |epoch: &Ballot| Some(*epoch) < least && !mutant!(OldEpochBelieved);
        let believable = |epoch: &Ballot| !old(epoch) && !self.is_resigned(*epoch);
        self.peers.values().flat_map(said).flatten().filter(believable).max()
    }

    /// Whether its owner has resigned, or is not allowed to coordinate.
    fn is_resigned(&self, epoch: Ballot) -> bool {
        let resigned = |peer: &Peer| peer.resigned == Some(epoch) && !mutant!(ResignedBelieved);
        self.peers.get(&epoch.node).is_none_or(resigned)
    }

    fn coordinated(&self) -> Option<Ballot> {
        match self.phase {
            Phase::Coordinating { epoch, .. } => Some(epoch),
            _ => None,
        }
    }

    // Incoming messages.

    fn on_coordinator(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if Some(epoch) < self.coordinated() {
            // The sender does not know yet that we coordinate.
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.claims(epoch, self.now);
        }
    }

    fn on_resign(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.resigned = Some(epoch);
        }
        if self.phase == (Phase::Following { epoch }) {
            self.look(true, 0, out);
        }
    }

    // Outgoing messages.

    fn tell_all(&self, message: &Message, out: &mut Out) {
        self.addressed().for_each(|peer| out.send(peer, message.clone()));
    }

    // State changes.

    /// Changes the phase. This cancels a victory that was not taken.
    fn enter(&mut self, phase: Phase) {
        self.victory = matches!(phase, Phase::Won { .. });
        self.phase = phase;
        if self.coordinator().is_some() && std::mem::take(&mut self.backoff_ticks) > 0 {
            self.set_latency(self.latency_ticks);
        }
    }

    fn look(&mut self, evidence: bool, pause: u64, out: &mut Out) {
        self.known = None;
        self.enter(Phase::Looking { since: self.now, evidence, not_before: self.now + pause });
        self.ask(out);
    }

    /// After every input: reacts to the changed view.
    fn review(&mut self, out: &mut Out) {
        self.follow_the_living(out);
        self.run_election(out);
        self.beat_if_changed(out);
    }

    /// Follows the living coordinator with the highest epoch, or notices that there is none.
    fn follow_the_living(&mut self, out: &mut Out) {
        let Some(living) = self.living() else {
            if matches!(self.phase, Phase::Following { .. }) {
                // The coordinator's last announcement has expired.
                self.look(true, 0, out);
            }
            return;
        };
        let follows = match self.phase {
            // A forced election goes on unless there is a new coordinator; and a winner's epoch may already be
            // promised.
            Phase::Electing { forced: true, .. } | Phase::Won { .. } => Some(living) > self.known,
            Phase::Coordinating { epoch, .. } => living > epoch || mutant!(OldEpochBelieved),
            Phase::Following { epoch } => living != epoch,
            _ => true,
        };
        if follows {
            self.known = Some(living);
            self.enter(Phase::Following { epoch: living });
        }
    }

    /// Steps down after a while without a majority; a connection that is re-established quickly is no reason to.
    fn watch_majority(&mut self, epoch: Ballot, out: &mut Out) {
        let alone_since = match self.phase {
            Phase::Coordinating { alone_since, .. } if !self.is_eligible() && !mutant!(KeepsLostMajority) => {
                alone_since.or(Some(self.now))
            }
            _ => None,
        };
        self.phase = Phase::Coordinating { epoch, alone_since };
        if alone_since.is_some_and(|since| self.now - since >= 2 * self.options.heartbeat_ticks) {
            self.resign(epoch, out);
        }
    }

    fn resign(&mut self, epoch: Ballot, out: &mut Out) {
        self.tell_all(&Message::Resign(Announcement { epoch }), out);
        self.look(false, 0, out);
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub fn check_invariants(&self) {
        let voices = self.addressed().filter(|&peer| Some(peer) != self.leaving);
        assert!(voices.eq(self.members.others(self.id)), "the peers are not the members");
        assert!(self.callers.iter().all(|caller| self.peers.contains_key(caller)), "a caller is no peer");
        assert!(self.callers.iter().all(|caller| !self.members.contains(*caller)), "a caller is a member");
        assert!(!self.victory || matches!(self.phase, Phase::Won { .. }), "a victory without having won");
        match &self.phase {
            Phase::Coordinating { epoch, .. } => assert_eq!(epoch.node, self.id, "coordinates in another's epoch"),
            Phase::Following { epoch } => {
                assert_ne!(epoch.node, self.id, "follows itself");
                assert!(!self.is_resigned(*epoch), "follows an epoch that was resigned");
            }
            Phase::Electing { answered, waiting, .. } => {
                assert!(answered.is_disjoint(waiting), "waits for one that has answered");
                assert!(answered.union(waiting).all(|peer| self.peers.contains_key(peer)), "waits for a stranger");
            }
            Phase::Yielding { to, .. } => assert_ne!(*to, self.id, "yields to itself"),
            Phase::Looking { .. } | Phase::Won { .. } => {}
        }
        if let Some((_, epoch)) = self.coordinator() {
            assert_eq!(Some(epoch), self.known, "the highest known epoch is another one");
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
