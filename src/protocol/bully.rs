//! Leader election with the Bully algorithm. Source: Garcia-Molina, "Elections in a Distributed Computing System"
//! (1982), section 3. The term *coordinator* and the messages Election, Answer and Coordinator follow the textbook
//! version.
//!
//! # Guarantees
//!
//! The election is only an optimisation: the log is safe even if several nodes consider themselves coordinator, and
//! winning confers no authority. The winner requests a new epoch from the log ([`Bully::take_victory`]), and becomes
//! coordinator only once a majority has promised it ([`Bully::established`]). There is therefore at most one
//! coordinator per epoch. An epoch is a ballot owned by one node; the log makes epochs durable, and the election has no
//! persistent state.
//!
//! A set of nodes that are each connected to a majority elects one coordinator. It stays coordinator while it is
//! connected to a majority, regardless of the other nodes' connectivity and of nodes that rejoin.
//!
//! # Protocol
//!
//! 1. Every node broadcasts a Heartbeat, periodically and on every change, with the peers that it receives from and its
//!    coordinator.
//! 2. A node is *eligible* while it is connected in both directions to a majority, itself included. Only an eligible
//!    node becomes a candidate, responds "ok", or wins. A coordinator that stays ineligible sends Resign and steps
//!    down, whether its inbound or its outbound links have failed.
//! 3. A node follows the coordinator with the highest epoch that it receives from directly, or that a directly
//!    connected peer *vouches* for. Any two majorities intersect, so every eligible node is connected to the
//!    coordinator or to a node that vouches for it. A partial partition (a ring, bridge or chain) therefore triggers no
//!    second election.
//! 4. A node without such a coordinator requests a heartbeat from all peers. With *evidence* that the previous
//!    coordinator failed (its process exited, it resigned, or it was silent for 230 ms), the node becomes a candidate
//!    as soon as all connected peers have responded without vouching. Without evidence (it has just started, or had no
//!    majority), it waits until it is connected to all members, or for 230 ms, so that a rejoining node first discovers
//!    a live coordinator.
//! 5. A candidate sends Election with its rank to all connected peers. The rank is (epoch, log index, node ID): the
//!    more up-to-date log wins, and the ID breaks ties. A receiver of higher rank responds "ok" and becomes a candidate
//!    itself. A receiver of lower rank yields, and responds too, so that the candidate need not wait for a timeout. A
//!    receiver that is connected to the coordinator names it instead.
//! 6. A candidate wins when all peers have yielded, or after a short timeout if a majority has. A candidate that
//!    receives "ok" waits for a Coordinator message, and returns to step 4 if none arrives.
//! 7. Once a majority has promised its epoch, the winner broadcasts Coordinator.
//!
//! These timeouts apply on loopback. They grow with the measured latency, and after elections that time out.
//!
//! A lab can switch to the unmodified algorithm in `textbook.rs`. It replaces steps 4 to 7; heartbeats and epochs stay.
//!
//! # Who takes part
//!
//! Each node uses the membership in its own log, and the logs differ for a while after every membership change. If the
//! leader fails during that time, the nodes that have the change need the votes of those that do not. Two rules allow
//! this:
//!
//! - A node that is not a member according to its own log still responds to heartbeats from a node whose log is at
//!   least as up to date.
//! - A node that is not a member according to the local log, but has a more up-to-date log, is a *caller*. The local
//!   node accepts its messages, responds to them, and can follow it. A caller does not count towards the local
//!   majority, but may count the local node towards its own. The local log lacks its address, so it is reached only
//!   through responses.
//!
//! A removed member that has not learned of its removal has an older log than the nodes that have. They all ignore it,
//! so it cannot be elected.
//!
//! # Messages
//!
//! | message | sender | when | receiver |
//! |---|---|---|---|
//! | Election | a candidate | it has no coordinator, or the election is forced | all connected peers |
//! | Answer | each receiver of an Election | immediately | the candidate, which counts it for that election only |
//! | Coordinator | the coordinator | a majority has promised its epoch | all nodes |
//! | Heartbeat | every node | every 50 ms, on a change, and on request | all nodes |
//! | Resign | the coordinator | it lost its majority, or restarted and is still followed | all; followers react |
//!
//! # Invariants
//!
//! - A coordinator owns its epoch, and the log has reported that epoch as promised.
//! - A node never follows itself, a resigned epoch, or a lower epoch than before, and never starts to follow an epoch
//!   below its log's.
//! - A node requests an epoch only once per victory.
//!
//! The tests also assert that a connected majority elects one coordinator within a time bound and keeps it, and that an
//! election takes fewer than c·n² messages.
//!
//! # Caveats
//!
//! - Under a partial partition, two candidates may be unaware of each other and both request an epoch. A candidate that
//!   cannot reach some member therefore waits slightly longer if they have a common neighbour, which can stop it. If
//!   that fails, the log's ballots resolve the conflict.
//! - There are no leader leases: after a long pause, a coordinator considers itself current until it sees a higher
//!   epoch. The log must therefore confirm leadership with a majority before serving a read.
//! - With `preempt`, a node starts an election against a coordinator of lower rank. Under write load the coordinator
//!   usually has the most up-to-date log, and keeps its leadership until writes pause.

mod message;
mod peer;
mod phase;
mod textbook;
mod trace;

use std::collections::{BTreeMap, BTreeSet};

pub use message::{Announcement, Answer, Election, Heartbeat, LogTime, Message, MessageCounts, Rank};
#[doc(hidden)]
pub use message::{TextbookKind, TextbookMessage};
use message::{implausible, leaps};
use peer::Peer;
use phase::Phase;
pub use phase::{State, Status};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_base::debug;
use textbook::{Role, Textbook};

use super::Out;
use super::quorum::Members;
use super::types::{Ballot, NodeId};

/// The shortest silence that can start an election, in ticks. Overloaded machines stall for 140 to 220 ms. The silence
/// of an idle coordinator begins up to one heartbeat interval before its stall.
pub const MIN_SILENCE_TICKS: u64 = 23;

/// The highest latency that a node assumes after failed elections, in ticks.
const MAX_BACKOFF_TICKS: u64 = 16;

/// The textbook election's timeout beyond `silence_ticks`. A late *ok* would create a second coordinator.
const TEXTBOOK_GRACE_TICKS: u64 = 50;

/// The election's timeouts and pre-emption policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The textbook's rule: a node that outranks the coordinator starts an election against it.
    pub preempt: bool,
    /// The interval between heartbeats, in ticks.
    pub heartbeat_ticks: u64,
    /// The failure detector's timeout, in ticks without a message; at least [`MIN_SILENCE_TICKS`].
    pub silence_ticks: u64,
    /// How long a candidate waits for an Answer, in ticks.
    pub answer_ticks: u64,
    /// How long a node that received "ok" waits for a Coordinator message, in ticks.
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
    /// Non-members, according to the local log, whose own log is newer. They are peers without a vote.
    callers: BTreeSet<NodeId>,
    /// The options, with the timeouts extended by the latency and the back-off.
    options: Options,
    /// The configured options.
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
    /// The epoch that this node follows or coordinates; lower ones are ignored. It is reset when the node looks for a
    /// coordinator again, because one bogus epoch must not make all later ones implausible.
    known: Option<Ballot>,
    /// The number of this node's last election. It starts at a random value, so that responses to an earlier
    /// incarnation do not count.
    number: u64,
    /// A victory that [`Bully::take_victory`] has not returned yet.
    victory: bool,
    /// When this node last requested a heartbeat from all peers.
    asked: Option<u64>,
    /// When the next heartbeat is due.
    next_beat: u64,
    /// The time and content of the last broadcast heartbeat.
    last_beat: Option<(u64, Heartbeat)>,
    /// The newest command version that this node knows. The election only carries it.
    version: u8,
    /// The log time that heartbeats carry.
    time: Option<LogTime>,
    /// The earliest time for the next forced election by pre-emption or in reaction to another one. A client's request
    /// is not delayed.
    next_forced: u64,
    /// The textbook election, which selects the winner instead in textbook mode.
    textbook: Textbook,
}

/// How a receiver reacts to an Election.
enum Verdict {
    /// No election is needed: this coordinator is alive.
    Follow(Ballot),
    /// This node takes over, because it has a higher rank or has already won.
    TakesOver(NodeId),
    /// The receiver yields, so the candidate need not wait for it.
    StandBack,
}

/// The limit on simultaneous callers, which equals the maximum cluster size.
const MAX_CALLERS: usize = 64;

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
            version: 0,
            time: None,
            next_forced: 0,
            textbook: Textbook::new(id),
        }
    }

    /// Sets the command version that heartbeats report; without this call they report 0.
    #[must_use]
    pub const fn with_version(mut self, version: u8) -> Self {
        self.version = version;
        self
    }

    /// Handles a message from a node, member or not; see "Who takes part".
    pub fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let is_peer = self.peers.contains_key(&from) && !self.is_outdated(from, &message);
        let calls = !is_peer && self.is_call(from, &message);
        if !is_peer && !calls {
            self.hang_up(from, out);
            return out.ignore(from, "the sender is not a participant in this node's elections");
        }
        let wrong = implausible(from, &message).filter(|_| !mutant!(AnyonesWord));
        if let Some(reason) = wrong.or_else(|| leaps(&message, self.known.max(self.rank.epoch))) {
            return out.ignore(from, reason);
        }
        if calls {
            self.callers.insert(from);
        }
        if !self.peers.entry(from).or_default().arrived(self.now) {
            return out.ignore(from, "the sender's process has just exited");
        }
        match message {
            Message::Textbook(message) => {
                self.textbook.learn_mode(message.switches);
                self.textbook.join_or_leave(self.may_lead, &self.members, out);
                self.textbook.on_message(from, message, &self.members, self.textbook_timeout_ticks(), out);
            }
            Message::Election(_) if self.is_textbook() => out.ignore(from, "this node runs the textbook election"),
            Message::Election(election) => self.on_election(from, election, out),
            Message::Answer(answer) => self.on_answer(from, answer),
            Message::Coordinator(Announcement { epoch }) => self.on_coordinator(from, epoch, out),
            Message::Heartbeat(beat) => self.on_heartbeat(from, &beat, out),
            Message::Resign(Announcement { epoch }) => self.on_resign(from, epoch, out),
        }
        self.review(out);
    }

    /// Advances time by one tick (10 ms).
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now += 1;
        self.expire_callers(out);
        self.textbook.on_tick(&self.members, self.textbook_timeout_ticks(), out);
        match self.phase {
            Phase::Coordinating { epoch, .. } => self.watch_majority(epoch, out),
            _ if self.is_textbook() => {}
            Phase::Following { epoch } if self.options.preempt || mutant!(PreemptsUnasked) => self.preempt(epoch, out),
            _ => {}
        }
        self.review(out);
        let silent = mutant!(CoordinatorFallsSilent) && self.coordinated().is_some();
        if self.now >= self.next_beat && !silent {
            self.beat(false, out);
        }
    }

    /// Sets the rank from the end of the node's log. The host calls this after every step of the log.
    pub fn set_rank(&mut self, epoch: Option<Ballot>, counter: u64) {
        (self.rank.epoch, self.rank.counter) = (epoch, counter);
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks. A message may queue behind the previous
    /// call, and so may its response, so one exchange takes up to three round trips.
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

    /// Lengthens the timeouts after an election has timed out.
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

    /// Whether this node has won since the last call, and so needs a new epoch.
    #[must_use]
    pub fn take_victory(&mut self) -> bool {
        std::mem::take(&mut self.victory)
    }

    /// The log reports that a majority has promised this node's epoch: the node becomes coordinator, unless it has lost
    /// its majority meanwhile.
    pub fn established(&mut self, epoch: Ballot, out: &mut Out) {
        let higher = self.living().filter(|&living| living > epoch);
        if epoch.node != self.id || higher.is_some() || !self.is_eligible() {
            debug!("epoch {epoch} was established too late or is already superseded");
            return self.deposed(higher.unwrap_or(epoch), out);
        }
        if self.coordinated() == Some(epoch) {
            return;
        }
        self.enter(Phase::Coordinating { epoch, alone_since: None });
        self.known = Some(epoch);
        // After *I won*, the next heartbeat is enough to announce the epoch.
        if !self.is_textbook() {
            self.broadcast(&Message::Coordinator(Announcement { epoch }), out);
        }
        self.review(out);
    }

    /// The log reports that a higher epoch was promised, or that this node's epoch cannot be won: the node steps down
    /// and looks for a coordinator again. It sends no Resign, because the higher epoch's coordinator will soon contact
    /// the nodes that promised it.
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

    /// The transport reports that a peer's connections were closed, so its process has exited. If it was the
    /// coordinator, the node suspects it at once, but first polls all peers and believes any that vouches for it.
    pub fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        let Some(dead) = self.peers.get_mut(&peer) else { return };
        dead.died(self.now);
        self.textbook.disconnected(peer, &self.members, out);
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

    /// Records a peer's message of another protocol, which also shows that the peer is alive.
    pub fn heard(&mut self, from: NodeId) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.arrived(self.now);
        }
    }

    /// Starts an election on a client's request, even if a coordinator is alive. An ineligible node cannot start one,
    /// except in textbook mode.
    pub fn elect(&mut self, out: &mut Out) {
        if self.is_textbook() {
            self.textbook.elect(&self.members, out);
        } else if self.is_eligible() {
            self.stand(true, out);
            self.review(out);
        }
    }

    /// Sets the cluster's new members. `leaving` is a member whose removal is not committed: it has no vote, but
    /// remains coordinator until a later call omits it.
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
        let state = match (self.textbook.role, &self.phase) {
            (Role::Follower(_), _) | (Role::Idle, Phase::Following { .. }) => State::Following,
            (Role::DroppedOut, _) | (_, Phase::Yielding { .. }) => State::Yielding,
            (_, Phase::Coordinating { .. }) => State::Coordinating,
            (Role::Candidate, _) | (_, Phase::Electing { .. }) => State::Electing,
            (Role::Coordinator, _) | (_, Phase::Won { .. }) => State::Won,
            (Role::Idle, Phase::Looking { .. }) => State::Looking,
        };
        // A textbook winner is known before it has replaced the previous epoch.
        let is_current = |(leader, _): &(NodeId, Ballot)| self.elected().is_none_or(|elected| elected == *leader);
        let (leader, epoch) = self.coordinator().filter(is_current).unzip();
        Status { leader, epoch, eligible: self.is_eligible(), hears: self.linked().collect(), state }
    }

    // Textbook mode.

    /// Whether this node runs the textbook election.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_textbook(&self) -> bool {
        self.textbook.is_on()
    }

    /// The election's winner as this node sees it, even without an epoch. `None` during an election.
    #[doc(hidden)]
    #[must_use]
    pub fn elected(&self) -> Option<NodeId> {
        match self.textbook.role {
            Role::Idle => self.coordinator().map(|(node, _)| node),
            Role::Candidate | Role::DroppedOut => None,
            Role::Follower(coordinator) => Some(coordinator),
            Role::Coordinator => Some(self.id),
        }
    }

    /// This node's message counts for the last textbook election, if it takes part.
    pub(crate) fn textbook_messages(&self) -> Option<MessageCounts> {
        (self.textbook.role != Role::Idle).then_some(self.textbook.sent)
    }

    /// Switches the mode; the peers then adopt it.
    pub(crate) fn set_textbook(&mut self, on: bool, out: &mut Out) {
        self.textbook.switch(on);
        self.review(out);
    }

    const fn textbook_timeout_ticks(&self) -> u64 {
        self.options.silence_ticks.saturating_add(TEXTBOOK_GRACE_TICKS)
    }

    /// The textbook's coordinator requests an epoch whenever it has none and reaches a majority.
    fn request_textbook_epoch(&mut self, out: &mut Out) {
        match self.phase {
            // A default election was running when the mode changed.
            Phase::Electing { .. } | Phase::Yielding { .. } => self.look(false, 0, out),
            // After losing an epoch it pauses, so that two coordinators do not duel.
            Phase::Won { .. } | Phase::Coordinating { .. } => {
                self.next_forced = self.now.saturating_add(self.textbook_timeout_ticks());
            }
            Phase::Following { epoch } if epoch.node > self.id => {}
            Phase::Looking { .. } | Phase::Following { .. } => {
                if self.textbook.role == Role::Coordinator && self.now >= self.next_forced && self.is_eligible() {
                    self.next_forced = self.now.saturating_add(self.textbook_timeout_ticks());
                    self.enter(Phase::Won { since: self.now });
                }
            }
        }
    }

    // Reachable nodes.

    /// Whether a peer has sent a message recently.
    pub(crate) fn is_heard(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_heard(self.now, self.options.silence_ticks))
    }

    /// The peers that are connected in both directions.
    fn linked(&self) -> impl Iterator<Item = NodeId> + '_ {
        let silence = self.options.silence_ticks;
        self.peers.iter().filter(move |(_, peer)| peer.is_linked(self.now, silence)).map(|(&id, _)| id)
    }

    /// Whether all connected peers report this epoch or a later one.
    pub(crate) fn all_follow(&self, epoch: Ballot) -> bool {
        self.linked().all(|node| node == epoch.node || self.peers[&node].follows(epoch))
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

    /// Whether the epoch's coordinator has recently claimed it in a direct message.
    fn hears(&self, epoch: Ballot) -> bool {
        let claimed = |peer: &Peer| peer.claimed(self.now, self.options.silence_ticks);
        self.peers.get(&epoch.node).and_then(claimed) == Some(epoch)
    }

    /// The highest epoch with a live coordinator other than this node.
    fn living(&self) -> Option<Ballot> {
        let silence = self.options.silence_ticks;
        let vouched = |peer: &Peer| peer.vouched(self.now, silence).filter(|_| !mutant!(VouchesIgnored));
        let said = |peer: &Peer| [peer.claimed(self.now, silence), vouched(peer)];
        let least = self.known.max(self.rank.epoch.filter(|_| !mutant!(FollowsBelowItsLog)));
        let old = |epoch: &Ballot| Some(*epoch) < least && !mutant!(OldEpochBelieved);
        let believable = |epoch: &Ballot| !old(epoch) && !self.is_resigned(*epoch);
        self.peers.values().flat_map(said).flatten().filter(believable).max()
    }

    /// Whether the epoch's owner has resigned it, or is not a peer.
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
            // The sender does not know yet that this node is the coordinator.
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

    fn broadcast(&self, message: &Message, out: &mut Out) {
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

    /// Reacts to the changed view; runs after every input.
    fn review(&mut self, out: &mut Out) {
        self.follow_the_living(out);
        self.textbook.join_or_leave(self.may_lead, &self.members, out);
        if self.is_textbook() {
            self.request_textbook_epoch(out);
        }
        self.run_election(out);
        self.beat_if_changed(out);
    }

    /// Follows the live coordinator with the highest epoch, or starts looking if there is none.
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

    /// Steps down after two heartbeat intervals without a majority, so that a quick reconnect is tolerated.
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
        self.broadcast(&Message::Resign(Announcement { epoch }), out);
        self.look(false, 0, out);
    }


    // The candidate.

    /// Becomes a candidate when due, or advances the running election.
    fn run_election(&mut self, out: &mut Out) {
        match self.phase {
            Phase::Looking { .. } if !self.is_textbook() => self.stand_if_due(out),
            Phase::Electing { .. } => self.count(out),
            Phase::Yielding { since, to, .. } if self.now - since >= self.options.coordinator_ticks => {
                if let Some(peer) = self.peers.get_mut(&to) {
                    peer.vain_until = self.now + 2 * self.options.coordinator_ticks;
                }
                if !mutant!(WaitsForEver) {
                    self.look(true, 0, out);
                }
            }
            Phase::Won { since } if self.is_out() || self.now - since >= self.options.epoch_ticks => {
                self.look(false, 0, out);
            }
            _ => {}
        }
    }

    fn stand_if_due(&mut self, out: &mut Out) {
        self.ask_first(out);
        let eligible = self.is_eligible();
        let now = self.now;
        let Phase::Looking { since, evidence, not_before } = &mut self.phase else { return };
        if !eligible && !mutant!(StandsIneligible) {
            // Evidence of the coordinator's failure is valid only while the node has a majority.
            (*since, *evidence) = (now, false);
            return;
        }
        let (waited, evidence, not_before) = (now - *since, *evidence, *not_before);
        let due = if evidence { self.nobody_vouches() } else { self.all_are_here() };
        if now >= not_before && (due || waited >= self.options.silence_ticks) {
            self.stand(false, out);
        }
    }

    /// A node that has just started asks all members for a heartbeat.
    fn ask_first(&mut self, out: &mut Out) {
        if self.asked.is_none() {
            self.ask(out);
        }
    }

    /// Whether this node may no longer win.
    fn is_out(&self) -> bool {
        !self.is_eligible() && !mutant!(WinsIneligible)
    }

    /// Whether all peers that this node hears have sent a heartbeat since it asked; if some are slow, a majority is
    /// enough. If one of them had vouched for the coordinator, this node would be following it.
    fn nobody_vouches(&self) -> bool {
        let linked: Vec<NodeId> = self.linked().collect();
        let fresh = || linked.iter().copied().filter(|peer| self.peers[peer].fresh);
        let late = self.asked.is_some_and(|asked| self.now - asked >= self.options.answer_ticks);
        (self.are_majority(fresh()) && (late || fresh().count() == linked.len())) || mutant!(StandsUnasked)
    }

    /// Whether all peers are connected, and have reported since the last poll that they are eligible.
    fn all_are_here(&self) -> bool {
        let silence = self.options.silence_ticks;
        self.peers.values().all(|peer| peer.fresh && peer.eligible && peer.is_linked(self.now, silence))
    }

    fn stand(&mut self, forced: bool, out: &mut Out) {
        self.number += 1;
        if forced {
            self.next_forced = self.next_forced.max(self.now + self.options.silence_ticks);
        }
        // A caller runs its own election.
        let waiting: BTreeSet<NodeId> = self.linked().filter(|peer| !self.callers.contains(peer)).collect();
        let election = Election { rank: self.rank, number: self.number, forced };
        waiting.iter().for_each(|&peer| out.send(peer, Message::Election(election)));
        self.enter(Phase::Electing { since: self.now, forced, answered: BTreeSet::new(), waiting });
        self.count(out);
    }

    /// Checks whether the election is won or lost.
    fn count(&mut self, out: &mut Out) {
        let Phase::Electing { since, answered, waiting, .. } = &self.phase else { return };
        let late = self.now - since >= self.options.answer_ticks;
        let has_fallen_silent = |node: &NodeId| {
            self.peers.get(node).is_some_and(|peer| !peer.dead && !peer.is_heard(self.now, self.options.silence_ticks))
        };
        let complete = waiting.iter().all(has_fallen_silent) && self.waited_for().all(|node| answered.contains(&node));
        let majority = self.are_majority(answered.iter().copied()) || mutant!(WinsUnanswered);
        let complete = complete || mutant!(WinsUnanswered);
        let complete = complete || mutant!(WinsByMajority);
        if self.is_out() || (late && !majority) {
            self.look(true, self.options.answer_ticks, out);
            if late && !mutant!(FixedTimeouts) && !mutant!(LatencyIgnored) {
                self.back_off();
            }
        } else if majority && (complete || late) {
            self.enter(Phase::Won { since: self.now });
        }
    }

    /// The members that must yield for an immediate victory: those that this node or a connected peer receives from. An
    /// unreachable member may know a better candidate, whose objection needs time to arrive through a common neighbour.
    fn waited_for(&self) -> impl Iterator<Item = NodeId> {
        let is_heard = move |member: NodeId| {
            self.peers[&member].is_heard(self.now, self.options.silence_ticks)
                || self.linked().any(|peer| self.peers[&peer].says_it_hears(member))
        };
        self.addressed().filter(move |member| !self.peers[member].dead && is_heard(*member))
    }

    fn on_answer(&mut self, from: NodeId, answer: Answer) {
        let believed = answer.coordinator.is_some_and(|epoch| !self.is_resigned(epoch));
        let in_vain = answer.ok.is_some_and(|node| self.is_in_vain(node));
        let Phase::Electing { forced, answered, waiting, .. } = &mut self.phase else { return };
        if answer.number != self.number && !mutant!(LateAnswerCounts) {
            return;
        }
        let forced = *forced;
        match (answer.coordinator, answer.ok) {
            (Some(epoch), _) if believed && (!forced || epoch.node == from) => {
                if let Some(peer) = self.peers.get_mut(&from) {
                    if epoch.node == from {
                        peer.claims(epoch, self.now);
                    } else if epoch.node != self.id {
                        peer.vouches_for(epoch, self.now);
                    }
                }
                if forced {
                    self.yield_to(from, None);
                } else {
                    answered.insert(from);
                    waiting.remove(&from);
                }
            }
            (_, Some(node)) if node != self.id && !in_vain => self.yield_to(node, None),
            _ => {
                answered.insert(from);
                waiting.remove(&from);
            }
        }
    }

    // The receiver.

    fn on_election(&mut self, from: NodeId, election: Election, out: &mut Out) {
        let Election { rank, number, forced } = election;
        let aside = matches!(self.phase, Phase::Looking { not_before, .. } if self.now < not_before);
        let may_take_over = self.is_eligible() || mutant!(AnswersIneligible);
        let outranked = self.outranks(rank) && may_take_over && !aside;
        let settled = self.settled(rank).filter(|_| forced);
        let verdict = match self.current(from, forced, outranked) {
            Some(epoch) => Verdict::Follow(epoch),
            None if outranked => Verdict::TakesOver(settled.unwrap_or(self.id)),
            None => self.stand_back(from, rank, number, out),
        };
        let (ok, coordinator) = match verdict {
            Verdict::Follow(epoch) => (None, Some(epoch)),
            Verdict::TakesOver(node) => (Some(node), None),
            Verdict::StandBack => (None, None),
        };
        out.send(from, Message::Answer(Answer { number, ok, coordinator }));
        let stands = matches!(self.phase, Phase::Looking { .. }) || (forced && self.coordinated().is_none());
        if outranked && stands && !self.is_candidate() && coordinator.is_none() && settled.is_none() {
            self.stand(forced, out);
        }
    }

    /// The coordinator, if it outranks the candidate and this node was recently a forced candidate itself without
    /// winning. When all nodes force elections at once, answering each with another candidacy would cost more than c·n²
    /// messages.
    fn settled(&self, candidate: Rank) -> Option<NodeId> {
        let Phase::Following { epoch } = self.phase else { return None };
        let outranks = self.rank_of(epoch.node, None).is_some_and(|rank| rank > candidate);
        (self.now < self.next_forced && outranks && self.hears(epoch) && !mutant!(StandsForEach)).then_some(epoch.node)
    }

    /// Whether this node has the higher rank.
    fn outranks(&self, rank: Rank) -> bool {
        if mutant!(IdBeforeKnowledge) {
            return rank.id < self.id;
        }
        if mutant!(LowerRankWins) { rank >= self.rank } else { rank < self.rank }
    }

    fn is_candidate(&self) -> bool {
        matches!(self.phase, Phase::Electing { .. } | Phase::Won { .. } | Phase::Yielding { .. })
    }

    /// The coordinator that makes this candidacy unnecessary: this node, or a directly connected one. Against a forced
    /// candidate only a coordinator of higher rank counts.
    fn current(&self, from: NodeId, forced: bool, outranked: bool) -> Option<Ballot> {
        match self.phase {
            Phase::Coordinating { epoch, .. } if self.is_eligible() && (!forced || outranked) => Some(epoch),
            Phase::Following { epoch } if !forced && epoch.node != from && self.hears(epoch) => Some(epoch),
            _ => None,
        }
    }

    /// Reacts to a candidate of higher rank, or to any candidate if this node cannot take over.
    fn stand_back(&mut self, from: NodeId, rank: Rank, number: u64, out: &mut Out) -> Verdict {
        match self.phase {
            Phase::Won { .. } if !mutant!(WinnerStandsBack) => Verdict::TakesOver(self.id),
            Phase::Yielding { to, since, candidate } if to != from => {
                let better = self.rank_of(to, candidate).is_none_or(|before| rank > before);
                if !better || !self.hear_each_other(from, to) {
                    // The two candidates may be unaware of each other. The better one goes first, if the other can
                    // still be stopped in time.
                    let in_time = self.now - since <= self.options.answer_ticks / 2;
                    let Some((_, running)) = candidate.filter(|_| better && in_time) else {
                        return Verdict::TakesOver(to);
                    };
                    out.send(to, Message::Answer(Answer { number: running, ok: Some(from), coordinator: None }));
                }
                self.yield_to(from, Some((rank, number)));
                Verdict::StandBack
            }
            Phase::Looking { .. } | Phase::Electing { .. } | Phase::Yielding { .. } => {
                // The candidate may still win, but one that repeatedly fails must not block all others.
                if !self.is_in_vain(from) {
                    self.yield_to(from, Some((rank, number)));
                }
                Verdict::StandBack
            }
            Phase::Won { .. } | Phase::Following { .. } | Phase::Coordinating { .. } => Verdict::StandBack,
        }
    }

    /// A node's rank: from its Election, or else from its last heartbeat.
    fn rank_of(&self, id: NodeId, candidate: Option<(Rank, u64)>) -> Option<Rank> {
        candidate.map(|(rank, _)| rank).or_else(|| self.peers.get(&id)?.rank)
    }

    /// Whether two peers report receiving from each other; they then settle the election between themselves.
    fn hear_each_other(&self, one: NodeId, other: NodeId) -> bool {
        let hears = |this: NodeId, that| self.peers.get(&this).is_some_and(|peer| peer.says_it_hears(that));
        hears(one, other) && hears(other, one)
    }

    /// Whether this node recently yielded to that node, and no coordinator resulted.
    fn is_in_vain(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.vain_until > self.now) && !mutant!(YieldsToFailedCandidate)
    }

    fn yield_to(&mut self, to: NodeId, candidate: Option<(Rank, u64)>) {
        let since = match self.phase {
            Phase::Yielding { since, to: before, .. } if before == to => since,
            _ => self.now,
        };
        self.enter(Phase::Yielding { since, to, candidate });
    }

    /// The textbook's rule: a node that outranks its connected coordinator starts an election against it.
    fn preempt(&mut self, epoch: Ballot, out: &mut Out) {
        let Some(coordinator) = self.peers.get(&epoch.node) else { return };
        let linked = coordinator.is_linked(self.now, self.options.silence_ticks);
        // A heartbeat from before the epoch does not show the coordinator's rank in it.
        let outranks = coordinator.rank.is_some_and(|rank| rank.epoch == self.rank.epoch && rank < self.rank);
        if self.now >= self.next_forced && linked && outranks && self.is_eligible() {
            let silence = self.options.silence_ticks;
            self.next_forced = self.now + silence + self.rng.random_range(0..=silence);
            self.stand(true, out);
        }
    }

    // Heartbeats.

    fn on_heartbeat(&mut self, from: NodeId, beat: &Heartbeat, out: &mut Out) {
        let (me, now) = (self.id, self.now);
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.beat(me, from, beat, now);
        }
        if beat.asks || self.is_asked(from, beat.rank) {
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        // The sender takes us for a coordinator, but we have restarted since. The others elect a new one now, and we do
        // not stand: otherwise a node that crashes repeatedly would be elected repeatedly.
        if let Some(epoch) = beat.coordinator
            && epoch.node == me
            && let Phase::Looking { not_before, .. } = &mut self.phase
            && *not_before <= now
            && !mutant!(RestartGoesUnsaid)
        {
            *not_before = now + self.options.coordinator_ticks;
            self.broadcast(&Message::Resign(Announcement { epoch }), out);
        }
    }

    fn heartbeat(&self, asks: bool) -> Heartbeat {
        let (now, silence) = (self.now, self.options.silence_ticks);
        let coordinator = self.coordinator().map(|(_, epoch)| epoch);
        Heartbeat {
            rank: self.rank,
            coordinator,
            hears_coordinator: coordinator.is_some_and(|epoch| epoch.node == self.id || self.hears(epoch)),
            eligible: self.is_eligible(),
            hears: self.peers.iter().filter(|(_, peer)| peer.is_heard(now, silence)).map(|(&id, _)| id).collect(),
            asks,
            version: self.version,
            time: self.time,
        }
    }

    /// A member that does not support this command version, or has not reported its version since it started.
    pub(crate) fn older_than(&self, version: u8) -> Option<NodeId> {
        let knows = |node: &NodeId| match self.peers.get(node) {
            Some(peer) => peer.version,
            None => self.version,
        };
        self.members.iter().find(|node| knows(node) < version)
    }

    /// The newest command version that a peer supports; `None` before its first heartbeat.
    pub(crate) fn version_of(&self, node: NodeId) -> Option<u8> {
        self.peers.get(&node).filter(|peer| peer.rank.is_some()).map(|peer| peer.version)
    }

    /// Whether a peer has reported an older command version than this node's.
    pub(crate) fn has_heard_older(&self) -> bool {
        self.peers.values().any(|peer| peer.rank.is_some() && peer.version < self.version)
    }

    fn beat(&mut self, asks: bool, out: &mut Out) {
        if !self.members.contains(self.id) && self.leaving != Some(self.id) {
            // A non-member only responds to heartbeats; no other node expects its broadcasts.
            self.next_beat = self.now + self.options.heartbeat_ticks;
            return;
        }
        let beat = self.heartbeat(asks);
        self.broadcast(&Message::Heartbeat(beat.clone()), out);
        self.textbook.beat(&self.members, out);
        self.last_beat = Some((self.now, beat));
        self.next_beat = self.now + self.options.heartbeat_ticks;
    }

    /// Sends a heartbeat to all if something has changed since the last one, at most once per tick.
    fn beat_if_changed(&mut self, out: &mut Out) {
        let Some((at, said)) = &self.last_beat else { return };
        let beat = Heartbeat { rank: said.rank, asks: said.asks, time: said.time, ..self.heartbeat(false) };
        if beat == *said {
            return;
        }
        if *at < self.now {
            self.beat(false, out);
        } else {
            self.next_beat = self.now + 1;
        }
    }

    /// Requests a heartbeat from all peers, at most once per `answer_ticks`.
    fn ask(&mut self, out: &mut Out) {
        if self.asked.is_some_and(|asked| self.now - asked < self.options.answer_ticks) {
            return;
        }
        self.asked = Some(self.now);
        self.peers.values_mut().for_each(|peer| peer.fresh = false);
        self.beat(true, out);
    }

    // Callers: see "Who takes part".

    /// Whether a message comes from a node that is no member by our log, but has a newer log, in which it may be one.
    fn is_call(&self, from: NodeId, message: &Message) -> bool {
        let rank = match message {
            Message::Heartbeat(Heartbeat { rank, .. }) | Message::Election(Election { rank, .. }) => rank,
            Message::Answer(_) | Message::Coordinator(_) | Message::Resign(_) | Message::Textbook(_) => return false,
        };
        let room = self.callers.len() < MAX_CALLERS && from != self.id && from != NodeId::GUEST;
        let knows_more = rank.knows() > self.rank.knows() || mutant!(AnyCallerHeard);
        room && knows_more && !mutant!(CallersUnheard)
    }

    /// Whether a caller's log is no longer newer than ours.
    fn is_outdated(&self, from: NodeId, message: &Message) -> bool {
        let Message::Heartbeat(beat) = message else { return false };
        self.callers.contains(&from) && beat.rank.knows() <= self.rank.knows() && !mutant!(AnyCallerHeard)
    }

    fn hang_up(&mut self, caller: NodeId, out: &mut Out) {
        if !self.callers.remove(&caller) {
            return;
        }
        self.peers.remove(&caller);
        match &mut self.phase {
            Phase::Electing { answered, waiting, .. } => {
                answered.remove(&caller);
                waiting.remove(&caller);
            }
            Phase::Following { epoch } if epoch.node == caller => self.look(true, 0, out),
            Phase::Yielding { to, .. } if *to == caller => self.look(true, 0, out),
            _ => {}
        }
    }

    fn expire_callers(&mut self, out: &mut Out) {
        let (now, silence) = (self.now, self.options.silence_ticks);
        let heard = |node: &NodeId| self.peers.get(node).is_some_and(|peer| peer.is_heard(now, silence));
        let silent: Vec<NodeId> = self.callers.iter().copied().filter(|node| !heard(node)).collect();
        silent.into_iter().for_each(|node| self.hang_up(node, out));
    }

    /// Whether the sender of a heartbeat hears from us only in answer, because one of the two is no member by the
    /// other's log.
    fn is_asked(&self, from: NodeId, rank: Rank) -> bool {
        let outside = !self.members.contains(self.id) && self.leaving != Some(self.id);
        self.callers.contains(&from) || (outside && rank.knows() >= self.rank.knows() && !mutant!(NewcomerIsMute))
    }

    /// The peers with a known address, which excludes callers.
    fn addressed(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.keys().copied().filter(|peer| !self.callers.contains(peer))
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub fn check_invariants(&self) {
        let voices = self.addressed().filter(|&peer| Some(peer) != self.leaving);
        assert!(voices.eq(self.members.others(self.id)), "the peers do not match the members");
        assert!(self.callers.iter().all(|caller| self.peers.contains_key(caller)), "a caller is not a peer");
        assert!(self.callers.iter().all(|caller| !self.members.contains(*caller)), "a caller is a member");
        assert!(!self.victory || matches!(self.phase, Phase::Won { .. }), "a pending victory outside the Won phase");
        match &self.phase {
            Phase::Coordinating { epoch, .. } => {
                assert_eq!(epoch.node, self.id, "coordinates an epoch that it does not own")
            }
            Phase::Following { epoch } => {
                assert_ne!(epoch.node, self.id, "follows itself");
                assert!(!self.is_resigned(*epoch), "follows a resigned epoch");
            }
            Phase::Electing { answered, waiting, .. } => {
                assert!(answered.is_disjoint(waiting), "waits for a node that has already responded");
                assert!(answered.union(waiting).all(|peer| self.peers.contains_key(peer)), "waits for a non-peer");
            }
            Phase::Yielding { to, .. } => assert_ne!(*to, self.id, "yields to itself"),
            Phase::Looking { .. } | Phase::Won { .. } => {}
        }
        if let Some((_, epoch)) = self.coordinator() {
            assert_eq!(Some(epoch), self.known, "the coordinator's epoch is not the highest known epoch");
        }
    }
}

#[cfg(feature = "testing")]
#[path = "bully/tests/model.rs"]
pub(crate) mod model;
#[cfg(test)]
pub(crate) mod tests;
