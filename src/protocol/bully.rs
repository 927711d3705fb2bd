//! Leader election with the Bully algorithm. Source: Garcia-Molina, "Elections in a Distributed Computing System"
//! (1982), section 3. The term *coordinator* and the messages Election, Answer and Coordinator follow the textbook
//! version.
//!
//! # Guarantees
//!
//! The election is only an optimisation: the log is safe even if several nodes consider themselves coordinator, and
//! winning confers no authority. The winner requests a new epoch from the log (`Bully::take_victory`), and becomes
//! coordinator only once a majority has promised it (`Bully::established`). There is therefore at most one
//! coordinator per epoch. An epoch is a ballot owned by one node; the log makes epochs durable, and the election has no
//! persistent state.
//!
//! A set of nodes that are each connected to a majority elects one coordinator. It stays coordinator while it is
//! connected to a majority, regardless of the other nodes' connectivity and of nodes that rejoin.
//!
//! # Protocol
//!
//! 1. Every node broadcasts a Heartbeat, periodically and on every change, with the peers that it receives from and its
//!    coordinator. While nothing changes, only the coordinator does, and the others respond (`quiet.rs`).
//! 2. A node is *eligible* while it is connected in both directions to a majority, itself included. Only an eligible
//!    node becomes a candidate, responds "ok", or wins. A coordinator that stays ineligible sends Resign and steps
//!    down, whether its inbound or its outbound links have failed. Each side must be able to call the other
//!    (`unreachable.rs`).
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
//! In both modes a node reports each change of its role with the cause (`transition.rs`), and a lab's scenario can fire
//! the timeouts itself (`hold.rs`).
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
//! | Heartbeat | every node | on a change, on request, and every 50 ms unless it is a quiet follower | all nodes |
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

mod hold;
mod message;
mod peer;
mod phase;
mod quiet;
mod rules;
mod textbook;
mod trace;
mod transition;
mod unreachable;

use std::collections::{BTreeMap, BTreeSet};

use hold::Hold;
use log::debug;
pub use message::{Announcement, Answer, Election, Heartbeat, LogTime, Message, MessageCounts, Rank};
pub use message::{TextbookKind, TextbookMessage};
use peer::Peer;
use phase::Phase;
pub use phase::{State, Status};
use quiet::Quiet;
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use textbook::{Role, Textbook};
pub use transition::{Cause, Change, Transition};
use transition::{Reports, report};

use super::Out;
use super::quorum::Members;
use super::types::{Ballot, NodeId};

/// The shortest silence that can start an election, in ticks. Overloaded machines stall for 140 to 220 ms, and this
/// timeout is longer. The silence of an idle coordinator may begin one heartbeat interval before its stall.
pub(crate) const MIN_SILENCE_TICKS: u64 = 23;

/// The highest latency that a node assumes after failed elections, in ticks.
const MAX_BACKOFF_TICKS: u64 = 16;

/// The textbook election waits this many ticks longer than `silence_ticks`, because an *ok* that arrived after the
/// timeout would create a second coordinator.
const TEXTBOOK_GRACE_TICKS: u64 = 50;

/// The election's timeouts and pre-emption policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The textbook's rule: a node that outranks the coordinator starts an election against it.
    pub preempt: bool,
    /// The interval between heartbeats, in ticks.
    pub heartbeat_ticks: u64,
    /// The failure detector's timeout, in ticks without a message; at least `MIN_SILENCE_TICKS`.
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
    /// The *callers*: nodes that are not members in the local log, but have a newer log. They are peers without a vote.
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
    /// Whether the log would let this node lead. If not, the node does not become a candidate, because it would keep
    /// winning elections without ever getting an epoch.
    may_lead: bool,
    peers: BTreeMap<NodeId, Peer>,
    phase: Phase,
    /// The epoch that this node follows or coordinates; lower epochs are ignored. The field is reset whenever the node
    /// looks for a coordinator again. Otherwise one bogus high epoch would make the node ignore all real ones.
    known: Option<Ballot>,
    /// The number of this node's last election. It starts at a random value, so that responses to an earlier
    /// incarnation do not count.
    number: u64,
    /// A victory that [`Bully::take_victory`] has not returned yet.
    victory: bool,
    /// When this node last requested a heartbeat from all peers.
    polled_at: Option<u64>,
    /// When the next heartbeat is due.
    next_beat: u64,
    /// The time and content of the last broadcast heartbeat.
    last_beat: Option<(u64, Heartbeat)>,
    /// The newest command version that this node supports. The election sends it in heartbeats, but does not use it.
    version: u8,
    /// The log time that heartbeats carry.
    time: Option<LogTime>,
    /// The earliest time at which this node may start a forced election by itself, whether to pre-empt the coordinator
    /// or in response to another forced election. An election that a client requests is not delayed.
    next_forced: u64,
    /// The state of the textbook Bully algorithm, which replaces the default election in textbook mode.
    textbook: Textbook,
    reports: Reports,
    hold: Hold,
    quiet: Quiet,
}

/// The maximum number of non-members accepted as peers (see `Bully::callers`); it equals the maximum cluster size.
const MAX_CALLERS: usize = 64;

impl Bully {
    /// Creates the state for a node that knows only the members.
    #[must_use]
    pub fn new(id: NodeId, members: Members, options: Options, mut rng: Pcg64Mcg) -> Self {
        let options = Options { silence_ticks: rules::silence_timeout(&options), ..options };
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
            polled_at: None,
            next_beat: 0,
            last_beat: None,
            version: 0,
            time: None,
            next_forced: 0,
            textbook: Textbook::new(id),
            reports: Reports::default(),
            hold: Hold::default(),
            quiet: Quiet::default(),
        }
    }

    /// Sets the command version that heartbeats report; without this call they report 0.
    #[must_use]
    pub(crate) const fn with_version(mut self, version: u8) -> Self {
        self.version = version;
        self
    }

    /// Handles a message from a node, member or not; see "Who takes part".
    pub(crate) fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let is_peer = self.peers.contains_key(&from) && !self.is_outdated_caller(from, &message);
        let calls = !is_peer && self.is_new_caller(from, &message);
        if !is_peer && !calls {
            self.remove_caller(from, out);
            return out.ignore(from, "the sender is not a participant in this node's elections");
        }
        if let Some(reason) = self.why_implausible(from, &message) {
            return out.ignore(from, reason);
        }
        if calls {
            self.callers.insert(from);
        }
        if self.ignores(from) {
            return self.reject(from, &message, out);
        }
        if !self.peers.entry(from).or_default().record_message(self.now) {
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
        self.reevaluate(out);
    }

    /// Advances time by one tick (10 ms).
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        self.now += 1;
        self.discount_tick();
        self.expire_callers(out);
        self.textbook.on_tick(&self.members, self.textbook_timeout_ticks(), out);
        match self.phase {
            Phase::Coordinating { epoch, .. } => self.check_majority(epoch, out),
            _ if self.is_textbook() => {}
            Phase::Following { epoch } if self.may_preempt(epoch) => self.preempt(out),
            _ => {}
        }
        self.reevaluate(out);
        if self.is_heartbeat_due() {
            if self.is_quiet_follower() { self.probe_next_peer(out) } else { self.send_heartbeat(false, out) }
        }
    }

    /// Sets the rank from the end of the node's log. The host calls this after every step of the log.
    pub(crate) fn set_rank(&mut self, epoch: Option<Ballot>, counter: u64) {
        (self.rank.epoch, self.rank.counter) = (epoch, counter);
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks. A message may queue behind the previous
    /// call, and so may its response, so one exchange takes up to three round trips.
    pub(crate) fn set_latency(&mut self, ticks: u64) {
        let (base, assumed) = (self.base_options, ticks.max(self.backoff_ticks));
        if ticks > 2 * self.latency_ticks + 1 {
            self.unsettle();
        }
        self.latency_ticks = ticks;
        self.options = Options {
            silence_ticks: base.silence_ticks.saturating_add(3 * ticks),
            answer_ticks: base.answer_ticks.saturating_add(3 * assumed),
            coordinator_ticks: base.coordinator_ticks.saturating_add(10 * assumed),
            epoch_ticks: base.epoch_ticks.saturating_add(12 * ticks),
            ..base
        };
    }

    /// Ranks a node as number 0, below all IDs.
    pub(crate) const fn set_zero(&mut self, zero: Option<NodeId>) {
        self.textbook.zero = zero;
    }

    /// The node that ranks as number 0.
    pub(crate) const fn zero(&self) -> Option<NodeId> {
        self.textbook.zero
    }

    /// Sets the log time that heartbeats carry.
    pub(crate) const fn set_time(&mut self, time: Option<LogTime>) {
        self.time = time;
    }

    /// Sets whether the log would let this node lead. The host calls this after every step of the log.
    pub(crate) const fn set_may_lead(&mut self, may_lead: bool) {
        self.may_lead = may_lead;
    }

    /// Whether this node has won since the last call, and so needs a new epoch.
    #[must_use]
    pub(crate) fn take_victory(&mut self) -> bool {
        std::mem::take(&mut self.victory)
    }

    /// Lets a winner wait one tick longer for its epoch, because its campaign waits for a slow transfer.
    pub(crate) fn postpone_victory(&mut self) {
        if let Phase::Won { since } = &mut self.phase {
            *since = self.now.min(*since + 1);
        }
    }

    /// Called when the log campaigns because leadership is being transferred to this node.
    pub(crate) const fn mark_successor(&mut self) {
        self.reports.is_successor = true;
    }

    /// Called when a majority has promised this node's epoch. The node becomes coordinator, unless it has lost its
    /// connection to a majority meanwhile.
    pub(crate) fn established(&mut self, epoch: Ballot, out: &mut Out) {
        let higher = self.live_epoch().filter(|&live| live > epoch);
        if epoch.node != self.id || higher.is_some() || !self.is_eligible() {
            debug!("epoch {epoch} was established too late or is already superseded");
            return self.deposed(higher.unwrap_or(epoch), out);
        }
        if self.own_epoch() == Some(epoch) {
            return;
        }
        report(Change::Coordinates, Some(epoch), self.reports.is_successor.then_some(Cause::Transferred), out);
        self.enter(Phase::Coordinating { epoch, alone_since: None });
        self.known = Some(epoch);
        // In textbook mode no Coordinator message is sent: the peers have received *I won*, and the next heartbeat
        // announces the epoch.
        if !self.is_textbook() {
            self.broadcast(&Message::Coordinator(Announcement { epoch }), out);
        }
        self.reevaluate(out);
    }

    /// Called when the log reports that a higher epoch was promised, or that this node's epoch cannot be won. The node
    /// steps down and looks for a coordinator again. It sends no Resign, because the coordinator of the higher epoch
    /// will soon contact the nodes that promised that epoch.
    pub(crate) fn deposed(&mut self, epoch: Ballot, out: &mut Out) {
        // A coordinator that stands in a forced election has given up its own epoch. No rival has deposed it, so it
        // continues as a candidate.
        if epoch.node == self.id && matches!(self.phase, Phase::Electing { forced: true, .. }) {
            return;
        }
        if self.own_epoch().is_some_and(|own| own > epoch) || matches!(self.phase, Phase::Following { .. }) {
            return;
        }
        let Options { answer_ticks, silence_ticks, .. } = self.options;
        let pause = self.rng.random_range(answer_ticks..=silence_ticks.max(answer_ticks));
        self.report_step_down(Cause::Superseded, out);
        self.start_looking(true, pause + self.successor_grace_ticks(epoch), out);
        self.reevaluate(out);
    }

    /// Called when a peer's connections were closed, which means that its process has exited. If that peer was the
    /// coordinator, this node suspects it at once. Before starting an election, the node polls all peers, and keeps the
    /// coordinator if any peer vouches for it.
    pub(crate) fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        // A firewall may refuse the connections to an unreachable peer although the peer's process is running.
        if self.is_trusted(peer) || self.is_unreachable(peer) {
            return;
        }
        let Some(dead) = self.peers.get_mut(&peer) else { return };
        dead.record_exit(self.now);
        self.textbook.disconnected(peer, &self.members, out);
        self.suspect(peer, out);
        self.reevaluate(out);
    }

    /// Records a peer's message of another protocol, which also shows that the peer is alive.
    pub(crate) fn mark_alive(&mut self, from: NodeId) {
        if !self.ignores(from)
            && let Some(peer) = self.peers.get_mut(&from)
        {
            peer.record_message(self.now);
        }
    }

    /// Starts an election on a client's request, even if a coordinator is alive. An ineligible node cannot start one,
    /// except in textbook mode.
    #[cfg(test)]
    pub(crate) fn elect(&mut self, out: &mut Out) {
        self.force_election(Cause::Requested, out);
    }

    pub(crate) fn force_election(&mut self, cause: Cause, out: &mut Out) {
        if self.is_textbook() {
            self.textbook.elect(cause, &self.members, out);
        } else if self.is_eligible() {
            self.start_election(true, cause, out);
            self.reevaluate(out);
        }
    }

    /// Sets the cluster's new members. `leaving` is a member whose removal is not committed: it has no vote, but
    /// remains coordinator until a later call omits it.
    pub(crate) fn set_members(&mut self, members: &Members, leaving: Option<NodeId>, out: &mut Out) {
        if self.members == *members && self.leaving == leaving {
            return;
        }
        self.members = members.clone();
        self.leaving = leaving.filter(|&node| !members.contains(node));
        self.callers.retain(|node| !members.contains(*node) && self.leaving != Some(*node));
        let stays = self.members.iter().chain(self.leaving).chain(self.callers.iter().copied());
        let stays: Vec<NodeId> = stays.filter(|&peer| peer != self.id).collect();
        let mut before = std::mem::take(&mut self.peers);
        self.peers = stays.iter().map(|&peer| (peer, before.remove(&peer).unwrap_or_default())).collect();
        self.stop_relying_on(|node| !stays.contains(&node), out);
        if let Some(epoch) = self.own_epoch().filter(|_| !self.may_coordinate()) {
            self.resign(epoch, Cause::Removed, out);
        }
        self.reevaluate(out);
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
        // In textbook mode the winner is known before it has its own epoch, so the stored epoch may still be the
        // previous coordinator's.
        let is_current = |(leader, _): &(NodeId, Ballot)| self.elected().is_none_or(|elected| elected == *leader);
        let (leader, epoch) = self.coordinator().filter(is_current).unzip();
        Status { leader, epoch, eligible: self.is_eligible(), hears: self.connected_peers().collect(), state }
    }

    // Textbook mode.

    /// Whether this node runs the textbook election.
    #[must_use]
    pub const fn is_textbook(&self) -> bool {
        self.textbook.is_on()
    }

    /// The election's winner as this node sees it, even without an epoch. `None` during an election.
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
        self.reevaluate(out);
    }

    const fn textbook_timeout_ticks(&self) -> u64 {
        self.options.silence_ticks.saturating_add(TEXTBOOK_GRACE_TICKS)
    }

    /// In textbook mode, makes the winner request an epoch from the log whenever it has none and reaches a majority.
    fn request_textbook_epoch(&mut self, out: &mut Out) {
        match self.phase {
            // A default election was running when the mode changed.
            Phase::Electing { .. } | Phase::Yielding { .. } => self.start_looking(false, 0, out),
            // If this epoch is lost, the node waits before it requests another one. Otherwise two coordinators would
            // keep deposing each other.
            Phase::Won { .. } | Phase::Coordinating { .. } => {
                self.next_forced = self.now.saturating_add(self.textbook_timeout_ticks());
            }
            Phase::Following { epoch } if self.textbook.is_higher(epoch.node) => {}
            // After a partition, the lower coordinator would race with the higher one's first heartbeat.
            _ if self.is_held() && self.connected_peers().any(|peer| self.textbook.is_higher(peer)) => {}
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
    pub(crate) fn is_responsive(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_alive(self.now, self.options.silence_ticks))
    }

    /// The peers that have sent a message recently.
    fn live_peers(&self) -> impl Iterator<Item = (NodeId, &Peer)> {
        let peers = self.peers.iter().map(|(&id, peer)| (id, peer));
        peers.filter(|(_, peer)| peer.is_alive(self.now, self.options.silence_ticks))
    }

    /// The peers that are connected in both directions.
    fn connected_peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        let silence = self.options.silence_ticks;
        self.peers.iter().filter(move |(_, peer)| peer.is_connected(self.now, silence)).map(|(&id, _)| id)
    }

    /// Whether all connected peers report this epoch or a later one.
    pub(crate) fn all_peers_follow(&self, epoch: Ballot) -> bool {
        self.connected_peers().all(|node| node == epoch.node || self.peers[&node].follows(epoch))
    }

    /// Whether this node is a member, or may coordinate until its removal is committed.
    fn may_coordinate(&self) -> bool {
        self.members.contains(self.id) || self.leaving == Some(self.id) && self.own_epoch().is_some()
    }

    /// Whether this node is neither a member nor leaving, according to its own log.
    fn is_non_member(&self) -> bool {
        !self.members.contains(self.id) && self.leaving != Some(self.id)
    }

    fn is_eligible(&self) -> bool {
        self.may_lead && self.form_majority(self.connected_peers())
    }

    /// Whether the owner of `epoch` has recently announced itself as coordinator directly to this node.
    fn has_fresh_claim(&self, epoch: Ballot) -> bool {
        let claimed = |peer: &Peer| peer.claimed_epoch(self.now, self.options.silence_ticks);
        self.peers.get(&epoch.node).and_then(claimed) == Some(epoch)
    }

    /// The highest epoch with a live coordinator other than this node.
    fn live_epoch(&self) -> Option<Ballot> {
        let silence = self.options.silence_ticks;
        let reported = |peer: &Peer| [peer.claimed_epoch(self.now, silence), peer.vouched_epoch(self.now, silence)];
        let is_live = |epoch: &Ballot| !self.is_superseded(*epoch) && !self.is_resigned(*epoch);
        self.peers.values().flat_map(reported).flatten().filter(is_live).max()
    }

    fn own_epoch(&self) -> Option<Ballot> {
        match self.phase {
            Phase::Coordinating { epoch, .. } => Some(epoch),
            _ => None,
        }
    }

    // Incoming messages.

    fn on_coordinator(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if Some(epoch) < self.own_epoch() {
            // The sender does not know yet that this node is the coordinator.
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.record_claim(epoch, self.now);
        }
    }

    fn on_resign(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.resigned = Some(epoch);
        }
        if self.phase == (Phase::Following { epoch }) {
            self.start_looking(true, 0, out);
        }
    }

    // Outgoing messages.

    fn broadcast(&self, message: &Message, out: &mut Out) {
        self.addressable_peers().for_each(|peer| out.send(peer, message.clone()));
    }

    // State changes.

    /// Changes the phase. This cancels a victory that [`Bully::take_victory`] has not returned yet.
    fn enter(&mut self, phase: Phase) {
        self.victory = matches!(phase, Phase::Won { .. });
        self.reports.is_successor &= !self.victory;
        self.reports.follows = false;
        (self.phase, self.quiet) = (phase, Quiet::default());
        if self.coordinator().is_some() && std::mem::take(&mut self.backoff_ticks) > 0 {
            self.set_latency(self.latency_ticks);
        }
    }

    fn start_looking(&mut self, evidence: bool, pause: u64, out: &mut Out) {
        self.report_loss(out);
        self.known = None;
        self.enter(Phase::Looking { since: self.now, evidence, not_before: self.now + pause });
        self.poll_peers(out);
    }

    /// Stops following, yielding to or waiting for any node for which `is_gone` returns `true`.
    fn stop_relying_on(&mut self, is_gone: impl Fn(NodeId) -> bool, out: &mut Out) {
        match &mut self.phase {
            Phase::Electing { yielded, waiting, .. } => {
                yielded.retain(|&peer| !is_gone(peer));
                waiting.retain(|&peer| !is_gone(peer));
            }
            Phase::Following { epoch } if is_gone(epoch.node) => self.start_looking(true, 0, out),
            Phase::Yielding { to, .. } if is_gone(*to) => self.start_looking(true, 0, out),
            _ => {}
        }
    }

    /// Follows a live coordinator or advances the election, and sends a heartbeat on any change. Runs after every
    /// input.
    fn reevaluate(&mut self, out: &mut Out) {
        self.follow_live_coordinator(out);
        self.textbook.join_or_leave(self.may_lead, &self.members, out);
        self.report_following(out);
        if self.is_textbook() {
            self.request_textbook_epoch(out);
        }
        self.run_election(out);
        self.update_quiet();
        self.heartbeat_if_changed(out);
    }

    /// Follows the live coordinator with the highest epoch, or starts looking if there is none.
    fn follow_live_coordinator(&mut self, out: &mut Out) {
        match self.live_epoch() {
            Some(epoch) if self.should_follow(epoch) => {
                self.report_step_down(Cause::Superseded, out);
                self.known = Some(epoch);
                self.enter(Phase::Following { epoch });
            }
            // The coordinator's last announcement has expired.
            None if matches!(self.phase, Phase::Following { .. }) => self.start_looking(true, 0, out),
            _ => {}
        }
    }

    /// Makes a coordinator step down after two heartbeat intervals without a majority. The delay tolerates a quick
    /// reconnect.
    fn check_majority(&mut self, epoch: Ballot, out: &mut Out) {
        let alone_since = match self.phase {
            Phase::Coordinating { alone_since, .. } if self.has_lost_majority() => alone_since.or(Some(self.now)),
            _ => None,
        };
        self.phase = Phase::Coordinating { epoch, alone_since };
        if alone_since.is_some_and(|since| self.now - since >= 2 * self.options.heartbeat_ticks) {
            self.resign(epoch, if self.may_lead { Cause::NoMajority } else { Cause::Unfit }, out);
        }
    }

    fn resign(&mut self, epoch: Ballot, cause: Cause, out: &mut Out) {
        self.report_step_down(cause, out);
        self.broadcast(&Message::Resign(Announcement { epoch }), out);
        self.start_looking(false, 0, out);
    }

    // The candidate.

    /// Becomes a candidate when due, or advances the running election.
    fn run_election(&mut self, out: &mut Out) {
        match self.phase {
            Phase::Looking { .. } if !self.is_textbook() && !self.is_held() => self.start_election_if_due(out),
            Phase::Electing { .. } => self.check_election_result(out),
            Phase::Yielding { since, to, .. } if self.now - since >= self.options.coordinator_ticks => {
                self.stop_yielding(to, out);
            }
            Phase::Won { since } if !self.may_win() || self.now - since >= self.options.epoch_ticks => {
                self.start_looking(false, 0, out);
            }
            _ => {}
        }
    }

    fn start_election_if_due(&mut self, out: &mut Out) {
        // A node that has just started has not polled yet.
        if self.polled_at.is_none() {
            self.poll_peers(out);
        }
        let (may_campaign, now) = (self.may_campaign(), self.now);
        let Phase::Looking { since, evidence, not_before } = &mut self.phase else { return };
        if !may_campaign {
            // Evidence of the coordinator's failure is valid only while the node has a majority.
            (*since, *evidence) = (now, false);
            return;
        }
        let (waited, evidence, not_before) = (now - *since, *evidence, *not_before);
        let due = if evidence { self.no_peer_vouches() } else { self.all_peers_eligible() };
        if now >= not_before && (due || waited >= self.options.silence_ticks) {
            self.start_election(false, Cause::NoLeader, out);
        }
    }

    /// Whether all peers are connected, and have reported since the last poll that they are eligible.
    fn all_peers_eligible(&self) -> bool {
        let silence = self.options.silence_ticks;
        self.peers.values().all(|peer| peer.fresh && peer.eligible && peer.is_connected(self.now, silence))
    }

    /// Becomes a candidate, and sends Election with this node's rank to the connected peers (step 5).
    ///
    /// A `forced` election proceeds although a coordinator is alive: a client has requested it, or a node of higher
    /// rank pre-empts the coordinator. An ordinary election ends as soon as any peer names a live coordinator.
    fn start_election(&mut self, forced: bool, cause: Cause, out: &mut Out) {
        self.report_step_down(cause, out);
        report(Change::Stands, None, Some(cause), out);
        self.number += 1;
        if forced {
            self.next_forced = self.next_forced.max(self.now + self.options.silence_ticks);
        }
        // Skips non-member peers: they have no vote here, and run their own elections.
        let waiting: BTreeSet<NodeId> = self.connected_peers().filter(|peer| !self.callers.contains(peer)).collect();
        let election = Election { rank: self.rank, number: self.number, forced };
        waiting.iter().for_each(|&peer| out.send(peer, Message::Election(election)));
        self.enter(Phase::Electing { since: self.now, forced, yielded: BTreeSet::new(), waiting });
        self.check_election_result(out);
    }

    /// Ends this node's candidacy if it is decided. It wins once all reachable peers have yielded, or a majority after
    /// the timeout. It loses if it is no longer eligible, or has no majority at the timeout. A forced election (one
    /// that proceeds although a coordinator is alive) needs the same responses as any other.
    fn check_election_result(&mut self, out: &mut Out) {
        let Phase::Electing { since, yielded, waiting, .. } = &self.phase else { return };
        let late = self.now - since >= self.options.answer_ticks;
        let majority = self.majority_has_yielded(yielded);
        if !self.may_win() || (late && !majority) {
            self.start_looking(true, self.options.answer_ticks, out);
            if late {
                self.back_off();
            }
        } else if majority && (late || self.all_have_yielded(yielded, waiting)) {
            self.enter(Phase::Won { since: self.now });
        }
    }

    /// The members that must yield before this node can win without a timeout. These are all members from which this
    /// node, or a connected peer, receives messages. A member that only a peer can reach may know a better candidate,
    /// and that information takes time to arrive.
    fn required_responders(&self) -> impl Iterator<Item = NodeId> {
        let is_reachable = move |member: NodeId| {
            self.peers[&member].is_alive(self.now, self.options.silence_ticks)
                || self.connected_peers().any(|peer| self.peers[&peer].hears.contains(&member))
        };
        self.addressable_peers().filter(move |member| !self.peers[member].dead && is_reachable(*member))
    }

    fn on_answer(&mut self, from: NodeId, answer: Answer) {
        let Phase::Electing { forced, .. } = self.phase else { return };
        if !self.is_for_current_election(&answer) {
            return;
        }
        // Only the coordinator's own response stops a forced election.
        let coordinator =
            answer.coordinator.filter(|&epoch| !self.is_resigned(epoch) && (!forced || epoch.node == from));
        if let (Some(epoch), Some(peer)) = (coordinator, self.peers.get_mut(&from)) {
            if epoch.node == from {
                peer.record_claim(epoch, self.now);
            } else if epoch.node != self.id {
                peer.record_vouch(epoch, self.now);
            }
        }
        let ok = answer.ok.filter(|&node| node != self.id && !self.is_failed_candidate(node));
        let rival = if coordinator.is_some() { forced.then_some(from) } else { ok };
        if let Some(rival) = rival {
            self.yield_to(rival, None);
        } else if let Phase::Electing { yielded, waiting, .. } = &mut self.phase {
            yielded.insert(from);
            waiting.remove(&from);
        }
    }

    // The receiver.

    /// Responds to a candidate (step 5). This node names a live coordinator if there is one. Otherwise it responds "ok"
    /// and becomes a candidate itself if it outranks the sender, and yields if it does not.
    ///
    /// A `forced` election challenges a live coordinator, so only the coordinator may name itself, and only if it
    /// outranks the candidate. A follower of higher rank joins that election, as a forced candidate too.
    fn on_election(&mut self, from: NodeId, election: Election, out: &mut Out) {
        let Election { rank, number, forced } = election;
        let outranked = self.may_take_over(rank);
        let settled = self.stronger_node(rank).filter(|_| forced);
        let coordinator = self.live_coordinator(from, forced, outranked);
        let ok = match coordinator {
            Some(_) => None,
            None if outranked => Some(settled.unwrap_or(self.id)),
            None => self.concede(from, rank, number, out),
        };
        out.send(from, Message::Answer(Answer { number, ok, coordinator }));
        let takes_over = outranked && coordinator.is_none() && settled.is_none();
        if takes_over && self.is_free_to_stand(forced) {
            self.start_election(forced, Cause::Challenged(from), out);
        }
    }

    /// A follower joins only a forced election. A coordinator or a candidate joins none.
    fn is_free_to_stand(&self, forced: bool) -> bool {
        matches!(self.phase, Phase::Looking { .. }) || (forced && self.own_epoch().is_none() && !self.is_candidate())
    }

    fn is_candidate(&self) -> bool {
        matches!(self.phase, Phase::Electing { .. } | Phase::Won { .. } | Phase::Yielding { .. })
    }

    /// The epoch of a live coordinator that makes the election of `from` unnecessary: this node, or a directly
    /// connected one. In a forced election only this node counts, and only if it outranks the candidate.
    fn live_coordinator(&self, from: NodeId, forced: bool, outranked: bool) -> Option<Ballot> {
        match self.phase {
            Phase::Coordinating { epoch, .. } if self.is_eligible() && (!forced || outranked) => Some(epoch),
            Phase::Following { epoch } if !forced && epoch.node != from && self.has_fresh_claim(epoch) => Some(epoch),
            _ => None,
        }
    }

    /// Reacts to a candidate that this node cannot beat. Returns the value for the Answer's `ok` field, which is `None`
    /// if this node yields to the candidate.
    fn concede(&mut self, from: NodeId, rank: Rank, number: u64, out: &mut Out) -> Option<NodeId> {
        match self.phase {
            _ if self.defends_victory() => Some(self.id),
            Phase::Yielding { to, since, candidate } if to != from => {
                let better = self.rank_of(to, candidate).is_none_or(|before| self.is_above(rank, before));
                if !better || !self.are_connected(from, to) {
                    // This node has already yielded to another candidate, and the two may be unaware of each other. It
                    // switches to the higher-ranked candidate only if there is still time to stop the first from
                    // winning.
                    let in_time = self.now - since <= self.options.answer_ticks / 2;
                    let Some((_, running)) = candidate.filter(|_| better && in_time) else { return Some(to) };
                    out.send(to, Message::Answer(Answer { number: running, ok: Some(from), coordinator: None }));
                }
                self.yield_to(from, Some((rank, number)));
                None
            }
            Phase::Looking { .. } | Phase::Electing { .. } | Phase::Yielding { .. } => {
                // This node normally waits for the candidate to win. It does not wait for a candidate that has recently
                // failed, which could otherwise block all elections.
                if !self.is_failed_candidate(from) {
                    self.yield_to(from, Some((rank, number)));
                }
                None
            }
            Phase::Won { .. } | Phase::Following { .. } | Phase::Coordinating { .. } => None,
        }
    }

    /// A node's rank: from its Election, or else from its last heartbeat.
    fn rank_of(&self, id: NodeId, candidate: Option<(Rank, u64)>) -> Option<Rank> {
        candidate.map(|(rank, _)| rank).or_else(|| self.peers.get(&id)?.rank)
    }

    /// Whether two peers both report that they receive each other's messages. If so, an Election from either one
    /// reaches the other.
    fn are_connected(&self, one: NodeId, other: NodeId) -> bool {
        let hears = |this: NodeId, that| self.peers.get(&this).is_some_and(|peer| peer.hears.contains(&that));
        hears(one, other) && hears(other, one)
    }

    fn yield_to(&mut self, to: NodeId, candidate: Option<(Rank, u64)>) {
        let since = match self.phase {
            Phase::Yielding { since, to: before, .. } if before == to => since,
            _ => self.now,
        };
        self.enter(Phase::Yielding { since, to, candidate });
    }

    /// Starts a forced election against the coordinator, and delays the next one by a random pause.
    fn preempt(&mut self, out: &mut Out) {
        let silence = self.options.silence_ticks;
        self.next_forced = self.now + silence + self.rng.random_range(0..=silence);
        self.start_election(true, Cause::Outranks, out);
    }

    // Heartbeats.

    fn on_heartbeat(&mut self, from: NodeId, beat: &Heartbeat, out: &mut Out) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.record_heartbeat(self.id, from, beat, self.now);
        }
        self.extend_liveness(from, beat);
        if beat.asks || self.needs_response(from, beat) {
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        self.resign_after_restart(beat, out);
    }

    fn heartbeat(&self, asks: bool) -> Heartbeat {
        let coordinator = self.coordinator().map(|(_, epoch)| epoch);
        Heartbeat {
            rank: self.rank,
            coordinator,
            hears_coordinator: coordinator.is_some_and(|epoch| epoch.node == self.id || self.has_fresh_claim(epoch)),
            eligible: self.is_eligible(),
            hears: self.live_peers().map(|(id, _)| id).collect(),
            asks,
            version: self.version,
            time: self.time,
            quiet: self.is_quiet(),
        }
    }

    /// Returns a member that does not support this command version. A member that has not reported its version yet
    /// counts as not supporting it.
    pub(crate) fn member_older_than(&self, version: u8) -> Option<NodeId> {
        self.members.iter().find(|node| self.peers.get(node).map_or(self.version, |peer| peer.version) < version)
    }

    /// Whether a peer has reported an older command version than this node's.
    pub(crate) fn has_older_peer(&self) -> bool {
        self.peers.values().any(|peer| peer.rank.is_some() && peer.version < self.version)
    }

    fn send_heartbeat(&mut self, asks: bool, out: &mut Out) {
        self.next_beat = self.now + self.options.heartbeat_ticks;
        if self.is_non_member() {
            // A non-member only responds to heartbeats; no other node expects its broadcasts.
            return;
        }
        let beat = self.heartbeat(asks || self.is_quiet() && self.own_epoch().is_some());
        self.broadcast(&Message::Heartbeat(beat.clone()), out);
        if !self.is_quiet() {
            self.textbook.send_alive(&self.members, out);
        }
        self.last_beat = Some((self.now, beat));
    }

    /// Sends a heartbeat to all if something has changed since the last one, at most once per tick.
    fn heartbeat_if_changed(&mut self, out: &mut Out) {
        let Some((at, last)) = &self.last_beat else { return };
        let beat = Heartbeat { rank: last.rank, asks: last.asks, time: last.time, ..self.heartbeat(false) };
        if beat == *last {
            return;
        }
        if *at < self.now {
            self.send_heartbeat(false, out);
        } else {
            self.next_beat = self.now + 1;
        }
    }

    /// Requests a heartbeat from all peers, at most once per `answer_ticks`.
    fn poll_peers(&mut self, out: &mut Out) {
        if self.polled_at.is_some_and(|polled_at| self.now - polled_at < self.options.answer_ticks) {
            return;
        }
        self.polled_at = Some(self.now);
        self.peers.values_mut().for_each(|peer| peer.fresh = false);
        self.send_heartbeat(true, out);
    }

    // Callers, the non-members with a newer log: see "Who takes part".

    fn remove_caller(&mut self, caller: NodeId, out: &mut Out) {
        if self.callers.remove(&caller) {
            self.peers.remove(&caller);
            self.stop_relying_on(|node| node == caller, out);
        }
    }

    fn expire_callers(&mut self, out: &mut Out) {
        let (now, silence) = (self.now, self.options.silence_ticks);
        let is_alive = |node: &NodeId| self.peers.get(node).is_some_and(|peer| peer.is_alive(now, silence));
        let silent: Vec<NodeId> = self.callers.iter().copied().filter(|node| !is_alive(node)).collect();
        silent.into_iter().for_each(|node| self.remove_caller(node, out));
    }

    /// The peers whose address is in the local log, which excludes non-members.
    fn addressable_peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.keys().copied().filter(|peer| !self.callers.contains(peer))
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub(crate) fn check_invariants(&self) {
        let voters = self.addressable_peers().filter(|&peer| Some(peer) != self.leaving);
        assert!(voters.eq(self.members.others(self.id)), "the peers do not match the members");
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
            Phase::Electing { yielded, waiting, .. } => {
                assert!(yielded.is_disjoint(waiting), "waits for a node that has already responded");
                assert!(yielded.union(waiting).all(|peer| self.peers.contains_key(peer)), "waits for a non-peer");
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
