//! One node: its protocols, and the routing of inputs to them.
//!
//! A [`Host`] screens each message by its sender's cluster, membership, generation and boot ID, and then routes it to
//! one protocol. Ticks go to all protocols. The other concerns of a node each have a private module:
//!
//! | module | concern |
//! |---|---|
//! | `state` | whether the node is empty, recovering, repairing or voting |
//! | `bootstrap` | whether an empty node starts a new cluster |
//! | `identity` | the cluster's ID and initial members |
//! | `contacts` | the addresses of other nodes |
//! | `admission` | one process per node ID |
//! | `directory` | whether the members accept the data directory |
//! | `readmission` | recovery from state loss |
//! | `joining` | bringing a node up to date before it becomes a member |
//! | `handoff` | moving the acceptors' state to new members |
//! | `restarts` | generations, restarts and resets, as described below |
//! | `disk_full` | low disk space and failed saves |
//! | `comparison`, `problems` | divergence, and other problems for an operator |
//!
//! # Generations
//!
//! `restart --all` wipes a lab node. Nodes are restarted one at a time while messages are in flight, so every message
//! carries its sender's generation, and a node handles only messages of its own generation. A message sent before a
//! restart therefore never takes effect after it.
//!
//! - A restart moves the node to the next generation. It discards all state, and pending calls fail with `restarted`.
//! - A node that receives a higher generation adopts it and discards its state too. So the whole lab advances together,
//!   including a node that was down during the restart, and an acceptor that has lost its state never votes alongside
//!   acceptors that kept theirs.
//! - The server names the new generation when it restarts a whole lab, so a node that has already adopted it keeps its
//!   state.
//!
//! Only lab nodes do this. A production node stays in one generation permanently and ignores messages from any other. A
//! cluster restored from a backup therefore gets its own generation (`store::backup`), and nodes of the old cluster
//! cannot take part in it. A node without persistent state adopts the generation of its peers.
//!
//! Like a ballot, a generation is accepted only within a bound ([`MAX_GENERATION_LEAP`]), so that no single message can
//! exhaust the range.
//!
//! *Caveat*: two restarts that reach no node in common count generations independently. When their nodes meet, those
//! with the lower generation lose their state.
//!
//! # Restarts of single-decree Paxos
//!
//! A plain `restart` deletes only the Paxos instances. The same three rules apply, with a separate restart count that
//! starts at 0 in each generation and travels in the sender's [`Identity`]. A lower count invalidates only messages
//! about Paxos instances: the replicated log and the other protocols are unaffected.
//!
//! # Resets
//!
//! A reset deletes only the instance `default`, so that a race can run again. Resets are counted from 0 after each
//! restart, and nodes compare the pair (restarts, resets) as they compare restarts. A node that is behind only in resets
//! deletes `default`; one that has also missed a restart deletes all instances. A node that was down follows before
//! any of its Paxos messages counts. For the other instances a reset is at most the loss of some messages.

mod admission;
mod bootstrap;
mod comparison;
mod contacts;
mod directory;
mod disk_full;
mod handoff;
mod identity;
mod joining;
mod problems;
mod readmission;
mod restarts;
mod state;
mod survivor;

use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

pub use self::problems::Problem;
pub use self::restarts::{Era, Extent};
use self::state::State;
pub use self::survivor::Survivor;
use super::ask::{ClientRequest, ClientResult, Run};
use super::durable::{Durable, InstanceState};
use super::log::{Log, members::Membership};
use super::paxos::{self, Outcome, Paxos};
use super::quorum::Members;
use super::recovery::{Identity, Recovery};
use super::registry::{self, Protocols, Registered, Start, Steps};
use super::strong::{self, Replica};
use super::types::{Instance, NodeId, RequestId};
use super::{Message, Out, register};

/// The origin of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    /// The sending node; [`NodeId::GUEST`] for a non-member.
    pub from: NodeId,
    /// The sender's generation. A guest has none, and its messages count in any generation.
    pub generation: Option<u64>,
    /// The sender's boot ID and cluster; `None` for a guest, and in a hand-made message to a lab node.
    pub identity: Option<Arc<Identity>>,
}

impl Sender {
    /// A sender that is not a member.
    pub const GUEST: Self = Self { from: NodeId::GUEST, generation: None, identity: None };
}

/// The largest latency that extends timeouts, in ticks.
const MAX_LATENCY_TICKS: u64 = 200;

/// The maximum amount by which a single message may raise this node's generation.
pub const MAX_GENERATION_LEAP: u64 = 1 << 20;

/// The options of a node's protocols.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether this is a lab node, which may be restarted and follows its peers' restarts.
    pub lab: bool,
    /// The options of single-decree Paxos.
    pub paxos: paxos::Options,
    /// The options of the replicated log; `None` for a node without one.
    pub strong: Option<strong::Options>,
    /// The options of the protocols in the [registry]; the node runs only those that have options.
    pub registry: registry::Options,
    /// The wall clock at the node's start, in milliseconds since 1970. A forced recovery derives from it how many
    /// fencing tokens and item IDs to skip.
    pub started_ms: u64,
}

/// All protocols of a node.
#[derive(Debug, Clone)]
pub struct Host {
    id: NodeId,
    options: Options,
    clock: Clock,
    rng: Pcg64Mcg,

    // The protocols.
    paxos: Paxos,
    strong: Option<Replica>,
    registered: Protocols,
    recovery: Recovery,

    // The state of the host's private submodules, which the module documentation lists.
    bootstrap: bootstrap::Bootstrap,
    cluster_identity: identity::ClusterIdentity,
    contacts: contacts::Contacts,
    admission: admission::Admission,
    readmission: readmission::Readmission,
    directory: directory::Directory,
    handoff: handoff::Handoff,
    restarts: restarts::Restarts,
    disk: disk_full::Disk,
    disagreements: comparison::Disagreements,
}

#[derive(Debug, Clone, Copy, Default)]
struct Clock {
    now_ticks: u64,
    latency_ticks: u64,
}

impl Clock {
    /// A timeout, extended by the measured latency.
    const fn timeout(self, base_ticks: u64) -> u64 {
        base_ticks + 3 * self.latency_ticks
    }
}

/// The result of a check on a message. The error is the reason for ignoring it.
type Screening = Result<(), &'static str>;

impl Host {
    /// Starts a host from the node's persistent state. `contacts` are the nodes in the start options; a joining node is
    /// not among them. The contacts serve as the initial members until the node learns the real ones. The seed
    /// determines the lengths of pauses and the ID of a new cluster.
    #[must_use]
    pub fn new(
        id: NodeId,
        contacts: impl Into<Membership>,
        mut options: Options,
        mut durable: Durable,
        seed: u64,
    ) -> Self {
        let contacts = contacts.into();
        // A lab node uses neither the fast ballot nor the archive, so that students see the textbook's messages and
        // every acceptor's state.
        options.paxos.fast &= !options.lab;
        options.paxos.archive &= !options.lab;
        let cluster_identity = identity::ClusterIdentity::new(&durable.recovery.cluster, &contacts, seed);
        let initial = cluster_identity.initial_members();
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let (restarts, restart_count) = (restarts::Restarts::new(&durable), durable.restarts);
        let log = std::mem::take(&mut durable.log);
        let saved = std::mem::take(&mut durable.registered);
        let recovery = std::mem::take(&mut durable.recovery);
        let paxos = Paxos::new(id, initial.members().clone(), options.paxos, durable, fork_rng(&mut rng));
        let strong = options.strong.map(|options| Replica::new(id, initial.clone(), options, log, fork_rng(&mut rng)));
        let members = strong.as_ref().map_or_else(|| initial.members(), |strong| strong.log().members());
        let start = Start { id, founders: initial.members(), members, recovery: &recovery };
        let registered = Protocols::new(start, &options.registry, saved, || fork_rng(&mut rng));
        let mut recovery = Recovery::new(id, recovery, fork_rng(&mut rng));
        recovery.set_restart_count(restart_count);
        recovery.set_lab(options.lab);
        recovery.set_lacks_contacts(contacts.members().others(id).next().is_none());
        let mut host = Self {
            id,
            options,
            clock: Clock::default(),
            rng,
            paxos,
            strong,
            registered,
            recovery,
            bootstrap: Default::default(),
            cluster_identity,
            contacts: contacts::Contacts::new(contacts),
            admission: Default::default(),
            readmission: Default::default(),
            directory: Default::default(),
            handoff: Default::default(),
            restarts,
            disk: Default::default(),
            disagreements: Default::default(),
        };
        host.readmission = readmission::Readmission::at_start(&host);
        host.update_recovering();
        host.configure(&mut Out::default());
        host.update_routes();
        host.update_directory(directory::Cause::Begin, &mut Out::default());
        host
    }

    /// Handles one message, unless it comes from a non-member, another cluster or another generation. The log and the
    /// election accept any sender, since a leader may be a member that this node does not know yet: see
    /// [`super::log::members`].
    pub fn on_message(&mut self, sender: Sender, message: Message, out: &mut Out) {
        if self.on_admission(&sender, &message, out) {
            return;
        }
        match self.screen(&sender, &message, out) {
            Ok(()) => self.route(&sender, message, out),
            Err(reason) => out.ignore(sender.from, reason),
        }
    }

    /// Checks the sender of a message, and saves any new information in its identity. A guest is not checked.
    fn screen(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> Screening {
        let Some(generation) = sender.generation else { return Ok(()) };
        self.adopt_restored_generation(sender, generation, out);
        self.check_cluster(sender, message, out)?;
        self.check_membership(sender.from, message)?;
        self.check_generation(sender, message, out)?;
        self.check_restart_count(sender, message, out)?;
        self.check_boot_id(sender, message, out)?;
        self.reply_with_inquiry(sender.from, message, out);
        Ok(())
    }

    fn route(&mut self, sender: &Sender, message: Message, out: &mut Out) {
        let from = sender.from;
        match message {
            Message::Recovery(message) => self.on_recovery(sender, message, out),
            Message::Paxos(message) if self.decides() => self.paxos.on_message(from, message, out),
            Message::Paxos(_) => out.ignore(from, "this node is not an acceptor"),
            Message::Elsewhere => {}
            Message::Bully(message) if message.is_for_lab() && !self.is_lab() => {
                out.ignore(from, "only lab nodes run the textbook election");
            }
            Message::Registered(message) => self.registered.on_message(from, message, out),
            message => match &mut self.strong {
                Some(strong) => strong.on_message(from, message, out),
                None => out.ignore(from, "this node has no replicated log"),
            },
        }
        self.check_invariants();
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.clock.now_ticks += 1;
        self.tick_recovery(out);
        self.tick_handoff(out);
        if self.decides() || self.paxos.running() > 0 || self.paxos.waiting().next().is_some() {
            self.paxos.on_tick(out);
        } else {
            // A joining node copies every learned value before it becomes an acceptor, so it must shrink its cache too.
            self.paxos.free_space(out);
        }
        if let Some(strong) = &mut self.strong {
            if !self.options.lab && self.paxos.decided_count() > 0 {
                strong.ensure_version();
            }
            strong.on_tick(out);
        }
        for protocol in self.registered.each_mut() {
            if let Some(strong) = &self.strong {
                protocol.meet(strong.log().members(), out);
                protocol.set_quiet(strong.bully().is_quiet());
                protocol.set_live(&|node| strong.bully().is_responsive(node));
            }
            protocol.on_tick(out);
        }
        self.check_invariants();
    }

    /// The number of ticks until the next one that must be on time, in a node without calls or unanswered messages. The
    /// earlier ticks only run periodic maintenance, so the driver may postpone them until its next turn.
    #[must_use]
    pub fn idle_ticks(&self) -> u64 {
        let is_accepted = self.directory.status() == directory::Status::Accepted;
        let is_idle = self.state() == State::Voting && is_accepted && self.paxos.running() == 0;
        self.strong.as_ref().filter(|_| is_idle).map_or(1, Replica::idle_ticks)
    }

    /// Starts a client's call under a unique request ID. An [`Event::Done`](super::Event::Done) with that ID reports
    /// the result, by the deadline or slightly later. Returns `false`, and reports no result, if this node does not run
    /// the protocol.
    pub fn ask(&mut self, request: RequestId, ask: ClientRequest, deadline_ticks: u64, out: &mut Out) -> bool {
        self.ask_in(None, request, ask, deadline_ticks, out)
    }

    /// Like [`Host::ask`], for a call that may belong to a run.
    pub fn ask_in(
        &mut self,
        run: Option<Run>,
        request: RequestId,
        ask: ClientRequest,
        deadline_ticks: u64,
        out: &mut Out,
    ) -> bool {
        let started = self.start(run, request, ask, deadline_ticks, out);
        self.check_invariants();
        started.is_some()
    }

    fn start(
        &mut self,
        run: Option<Run>,
        request: RequestId,
        ask: ClientRequest,
        deadline_ticks: u64,
        out: &mut Out,
    ) -> Option<()> {
        match ask {
            ClientRequest::Propose(_) | ClientRequest::ReadInstance(_) | ClientRequest::AnnounceRetirement(_)
                if !self.may_decide() =>
            {
                out.done(request, ClientResult::Chosen(Outcome::NoMember))
            }
            ClientRequest::Registered(registry::Ask::Register(_)) if !self.may_decide() => {
                out.done(request, Err::<register::Done, _>(register::Failure::NoMember).into());
            }
            ClientRequest::Propose(proposal) => self.paxos.propose(request, proposal, deadline_ticks, out),
            ClientRequest::ReadInstance(instance) => self.paxos.read(request, instance, deadline_ticks, out),
            ClientRequest::AnnounceRetirement(prefix) => self.paxos.send_retired(request, prefix, deadline_ticks, out),
            ClientRequest::Command { command, keyed } => {
                self.strong.as_mut()?.command_in(run, request, (command, keyed), deadline_ticks, out)
            }
            ClientRequest::Change(change) => self.strong.as_mut()?.change(request, change, deadline_ticks, out),
            ClientRequest::Read => self.strong.as_mut()?.read_in(run, request, deadline_ticks, out),
            ClientRequest::ReadWithin(ms) => self.strong.as_mut()?.read_within(request, ms, deadline_ticks, out),
            ClientRequest::Renew { sessions, caller } => {
                self.strong.as_mut()?.read(request, Some((sessions, caller)), deadline_ticks, out)
            }
            ClientRequest::Registered(ask) => self.registered.ask(request, ask, deadline_ticks, out)?,
        }
        Some(())
    }

    /// Notifies all components that the transport saw a peer's process end.
    pub fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        self.admission.disconnected(peer);
        self.on_peer_down(peer);
        self.contacts.disconnected(peer, self.clock.now_ticks);
        self.paxos.disconnected(peer, out);
        self.registered.each_mut().for_each(|protocol| protocol.disconnected(peer, out));
        self.strong.iter_mut().for_each(|strong| strong.disconnected(peer, out));
        self.check_invariants();
    }

    /// Ends a batch of inputs, and sends the messages that were held back for batching.
    pub fn flush(&mut self, out: &mut Out) {
        self.paxos.flush(out);
        if let Some(strong) = &mut self.strong {
            strong.flush(out);
            self.paxos.retire_applied(strong.services().retired(), out);
        }
        self.follow_log(out);
        self.update_paxos();
        self.check_invariants();
    }

    /// Returns this node's state of an instance for a client. A decision that is not durable yet is saved first.
    pub fn report_instance(&mut self, instance: &Instance, out: &mut Out) -> Option<InstanceState> {
        self.paxos.report_instance(instance, out)
    }

    /// Sets the measured latency: the slowest peer's round trip plus this node's sync, in ticks. Timeouts grow with it.
    pub fn set_latency(&mut self, ticks: u64) {
        self.clock.latency_ticks = effective_latency(ticks);
        self.paxos.set_latency(self.clock.latency_ticks);
        self.recovery.set_latency(self.clock.latency_ticks);
        self.strong.iter_mut().for_each(|strong| strong.set_latency(self.clock.latency_ticks));
    }

    /// Sets how many batches of log entries may be in flight, and returns that number. `of` gives the number of requests
    /// that may be in flight to a peer, if the peer responds. Only the nearest majority counts, because a more distant
    /// member delays no call.
    pub fn set_windows(&mut self, of: impl Fn(NodeId) -> Option<u32>) -> u32 {
        let members = self.current_members();
        let mut windows = Vec::from_iter(members.others(self.id).filter_map(of));
        windows.sort_unstable();
        let batches = windows.into_iter().take(members.majority() - 1).next_back().unwrap_or(1);
        self.strong.iter_mut().for_each(|strong| strong.set_window(batches));
        batches
    }

    /// Refines [`Host::set_latency`] by the latency of each peer that responds.
    pub fn set_peer_latencies(&mut self, of: impl Fn(NodeId) -> Option<u64>) {
        self.paxos.set_latencies(|peer| Some(of(peer)?.min(self.clock.latency_ticks)));
    }

    /// Called before each tick during which a large call to one of these peers, or its response, is still making progress.
    ///
    /// **A transfer that makes progress does not time out.** Other messages to such a peer wait behind the transfer, so
    /// every timeout that waits for the peer stands still for this tick. Heartbeats have their own connection, so the
    /// failure detector is not affected.
    pub fn on_transfers(&mut self, peers: &[NodeId]) {
        let peers = awaited_peers(peers);
        self.paxos.postpone_timeouts(peers);
        self.strong.iter_mut().for_each(|strong| strong.postpone_timeouts(peers));
    }

    /// Like [`Host::on_transfers`], for the transfers that carry an overlay's values. An overlay can route around a
    /// slow peer. So its timeouts do not stand still for the transfers of other protocols, and a client's call waits
    /// for a transfer for at most half of its deadline.
    pub fn on_overlay_transfers(&mut self, peers: &[NodeId]) {
        self.registered.overlay.iter_mut().for_each(|overlay| overlay.postpone_timeouts(peers));
    }

    /// Called after each sync of this node's disk.
    pub const fn on_sync(&mut self) {
        if let Some(strong) = &mut self.strong {
            strong.on_sync();
        }
    }

    /// Names the node that stands for server 0 of a server list, because the ID 0 is reserved. Elections rank it lowest.
    #[must_use]
    pub fn with_zero(mut self, zero: Option<NodeId>) -> Self {
        self.strong.iter_mut().for_each(|strong| strong.set_zero(zero));
        self
    }

    /// Switches a lab node between the textbook election and the default one; its peers follow. A production node ignores
    /// this.
    pub fn set_textbook(&mut self, on: bool, out: &mut Out) {
        self.strong.iter_mut().filter(|_| self.options.lab).for_each(|strong| strong.set_textbook(on, out));
    }

    fn check_invariants(&self) {
        if !cfg!(debug_assertions) || crate::mutants::is_shown() {
            return;
        }
        if self.paxos.instances().len() < 64 {
            self.paxos.check_invariants();
        }
        self.strong.iter().for_each(Replica::check_invariants);
        self.registered.each().for_each(Steps::check_invariants);
    }

    /// This node.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// Whether this is a lab node.
    #[must_use]
    pub const fn is_lab(&self) -> bool {
        self.options.lab
    }

    /// The initial members, or the contacts while they are unknown.
    #[must_use]
    pub const fn members(&self) -> &Members {
        self.cluster_identity.initial_members().members()
    }

    /// The members in the log, or the initial members in a node without a log.
    fn current_members(&self) -> &Members {
        self.log().map_or_else(|| self.members(), Log::members)
    }

    /// Whether this node is an acceptor for Paxos instances and quorum registers.
    #[must_use]
    pub fn decides(&self) -> bool {
        self.acceptors().contains(self.id)
    }

    /// Whether this node is an acceptor, or may soon become one. If so, a client's call should wait instead of failing.
    pub fn may_decide(&self) -> bool {
        let is_designated = |strong: &Replica| strong.is_member() && strong.acceptors_track_members();
        self.decides()
            || self.strong.as_ref().is_some_and(|strong| self.state() != State::Voting || is_designated(strong))
    }

    /// The identity that this node attaches to each message, in addition to its generation.
    #[must_use]
    pub const fn identity(&self) -> &Arc<Identity> {
        self.recovery.identity()
    }

    /// The state of the recovery protocol, for observers.
    #[must_use]
    pub const fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// The single-decree protocol, for observers.
    #[must_use]
    pub const fn paxos(&self) -> &Paxos {
        &self.paxos
    }

    /// The election, the log and the services; absent in a node without a replicated log.
    #[must_use]
    pub const fn strong(&self) -> Option<&Replica> {
        self.strong.as_ref()
    }

    /// As [`Host::strong`], for clients' calls. Each step must eventually be followed by [`Host::flush`].
    pub const fn strong_mut(&mut self) -> Option<&mut Replica> {
        self.strong.as_mut()
    }

    fn log(&self) -> Option<&Log> {
        self.strong.as_ref().map(Replica::log)
    }

    /// A protocol of the registry; absent if the node does not run it.
    pub fn protocol<P: Registered>(&self) -> Option<&P> {
        P::of(&self.registered)
    }

    /// As [`Host::protocol`], for clients' calls.
    pub fn protocol_mut<P: Registered>(&mut self) -> Option<&mut P> {
        P::of_mut(&mut self.registered)
    }

    /// The number of changes in the registered protocols that clients can wait for.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.registered.each().map(Steps::changes).sum()
    }
}

/// A new generator, seeded from `rng`.
fn fork_rng(rng: &mut Pcg64Mcg) -> Pcg64Mcg {
    Pcg64Mcg::seed_from_u64(rng.random())
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The timeouts wait for every peer whose transfer makes progress.
fn awaited_peers(transferring: &[NodeId]) -> &[NodeId] {
    mutant!(TransferTimesOut => return &[]);
    transferring
}

impl Host {
    /// Rejects a message whose sender is not a member of the message's protocol. The log and the election check their
    /// senders themselves.
    fn check_membership(&self, from: NodeId, message: &Message) -> Screening {
        mutant!(StrangersHeard => return Ok(()));
        let (initial, has_log) = (self.members(), self.strong.is_some());
        let is_member = match message {
            Message::Registered(message) => self.registered.accepts(from, message, initial, self.current_members()),
            Message::Log(_) | Message::Strong(_) | Message::Bully(_) | Message::Recovery(_) if has_log => true,
            Message::Elsewhere => initial.contains(from) || self.current_members().contains(from),
            _ => self.acceptors().contains(from),
        };
        is_member.then_some(()).ok_or("the sender is not a member")
    }
}

/// Timeouts grow with the measured latency, up to a bound.
fn effective_latency(measured_ticks: u64) -> u64 {
    mutant!(LatencyIgnored => return 0);
    measured_ticks.min(MAX_LATENCY_TICKS)
}

#[cfg(feature = "testing")]
#[path = "host/tests/model.rs"]
pub(crate) mod model;
#[cfg(test)]
pub(crate) mod tests;
