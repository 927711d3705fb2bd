//! All protocols of one node, and the generation that they run in.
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
//! - A node that has adopted a generation and has no state yet counts as restarted: a restart request leaves its
//!   generation unchanged. So restarting all nodes, in any order, leaves them in the same generation.
//!
//! Only lab nodes do this. A production node stays in one generation permanently and ignores messages from any other. A
//! cluster restored from a backup therefore gets its own generation (`store::backup`), and nodes of the old cluster
//! cannot take part in it. A node without persistent state adopts the generation of its peers.
//!
//! Like a ballot, a generation is accepted only within a bound ([`MAX_GENERATION_LEAP`]), so that no single message can
//! exhaust the range.
//!
//! *Caveat*: if the lab is partitioned and only one side is restarted, each side counts generations independently. When
//! the partition heals, the side with the lower generation loses its state.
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
//! deletes `default`; one that has also missed a restart deletes all instances. So it is enough to reset one node: the
//! others follow at its next message, and a node that was down follows before any of its Paxos messages counts. For the
//! other instances a reset is at most the loss of some messages.

mod admission;
mod comparison;
mod contacts;
mod forced;
mod identity;
mod problems;
mod recovering;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

pub use self::problems::Problem;
use super::ask::{Ask, Done};
use super::cluster::Cluster;
use super::durable::{Durable, InstanceState};
use super::log::members::Membership;
use super::log::state::DurableState;
use super::paxos::retirement::Prefixes;
use super::paxos::{self, Outcome, Paxos};
use super::quorum::Members;
use super::recovery::message::Verdict;
use super::recovery::state::{Part, Record as RecoveryRecord};
use super::recovery::{Identity, Recovery};
use super::registry::{self, Protocols, Registered, Start, Steps};
use super::restart_count::RestartCount;
use super::strong::{self, Strong};
use super::types::{Instance, NodeId, RequestId};
use super::{Event, Message, Out, Record, register};

/// Who sent a message, out of which generation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    /// The sender; [`NodeId::GUEST`] for someone who is no member.
    pub from: NodeId,
    /// The sender's generation; a guest has none, and speaks to whatever is there.
    pub generation: Option<u64>,
    /// The sender's life; a guest has none, nor a node of an earlier version.
    pub identity: Option<Arc<Identity>>,
}

impl Sender {
    /// Someone who is no member.
    pub const GUEST: Self = Self { from: NodeId::GUEST, generation: None, identity: None };
}

/// The most latency that extends timeouts, in ticks.
const MAX_LATENCY_TICKS: u64 = 200;

/// How far above its own a node believes a generation to be.
pub const MAX_GENERATION_LEAP: u64 = 1 << 20;

/// How long the only member listens after a start, in ticks. If its directory was rolled back to a time when it was alone, the
/// present members call it within a few heartbeats.
const LISTEN_TICKS: u64 = 30;

/// What can be set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether this is a lab's node, which may be restarted and follows the others' restarts.
    pub lab: bool,
    /// What can be set about single-decree Paxos.
    pub paxos: paxos::Options,
    /// What can be set about the replicated log; without, the node has none.
    pub strong: Option<strong::Options>,
    /// What can be set about the protocols of the [registry]; the node runs only those that have options.
    pub registry: registry::Options,
}

/// All protocols of a node.
#[derive(Debug, Clone)]
pub struct Host {
    id: NodeId,
    /// The nodes in the start options; this one too, unless it joins.
    contacts: Membership,
    /// The initial members, or the contacts while they are unknown.
    initial_members: Membership,
    /// The nodes to which others have referred this one during its recovery.
    referred: BTreeMap<NodeId, Arc<str>>,
    /// The peers whose start options name no other node.
    without_contacts: BTreeSet<NodeId>,
    /// The last node of another cluster that has sent a message, and its cluster.
    foreign: Option<(NodeId, Cluster)>,
    admission: admission::Admission,
    contact_checks: contacts::ContactChecks,
    disagreements: comparison::Disagreements,
    /// Whether this process has changed the cluster's ID in a forced recovery.
    has_forced: bool,
    /// For how many more ticks the only member listens for former peers before it votes.
    listening_ticks: u64,
    /// The peers that have bootstrapped while this node was empty, each with the tick of its first message since.
    bootstrapped: BTreeMap<NodeId, u64>,
    /// The random part of the ID that this node would propose.
    candidate_id: u64,
    /// The number of the last assignment of acceptors whose addresses the log has.
    assigned: u64,
    latency_ticks: u64,
    now_ticks: u64,
    options: Options,
    generation: u64,
    /// Whether the node merely followed the others into its generation.
    followed: bool,
    /// The same for the last restart of the agreement. It is not saved: without it the node counts one restart more.
    followed_restart: bool,
    paxos: Paxos,
    strong: Option<Strong>,
    /// The generation that other nodes are in, if this node is in an earlier one and may not follow them.
    later: Option<u64>,
    /// Whether the disk is short of room.
    disk_low: bool,
    registered: Protocols,
    recovery: Recovery,
    rng: Pcg64Mcg,
}

/// A generator with the next seed.
fn drawn(rng: &mut Pcg64Mcg) -> Pcg64Mcg {
    Pcg64Mcg::seed_from_u64(rng.random())
}

impl Done {
    /// What a client is told instead, whose end waited for a save that failed for want of room; entries of the log up to
    /// `reached` may be on a disk somewhere. The host is the one that was built anew from its disk.
    #[must_use]
    pub fn withheld(self, host: &Host, reached: u64) -> Self {
        let members = host.strong().map_or_else(|| host.members(), |strong| strong.log().members());
        let alone = [host.members(), members, &host.acceptors().nodes()].iter().all(|nodes| nodes.len() == 1);
        let node = host.id();
        match self {
            Self::Chosen(Outcome::Chosen { ballot, attempts, .. }) => {
                let unknown = Outcome::Unknown { ballot, silent: Vec::new(), attempts };
                Self::Chosen(if alone { Outcome::NoRoom } else { unknown })
            }
            Self::Chosen(Outcome::Retired) => Self::Chosen(Outcome::NoRoom),
            Self::Chosen(outcome) => Self::Chosen(outcome),
            Self::Applied { result, entry } => {
                Self::Applied { result: strong::disk_full::withheld(node, result, entry, reached), entry }
            }
            Self::Readable(result) => Self::Readable(result.and(Err(strong::Failure::NoRoom { node }))),
            Self::Registered(done) => Self::Registered(done.withheld(alone)),
        }
    }
}

impl Host {
    /// Starts from the node's persistent state. `contacts` are the nodes in its start options, without itself if it joins; they
    /// stand in for the initial members until it knows them. The seed decides the lengths of pauses and a new cluster's ID.
    #[must_use]
    pub fn new(
        id: NodeId,
        contacts: impl Into<Membership>,
        mut options: Options,
        mut durable: Durable,
        seed: u64,
    ) -> Self {
        let contacts = contacts.into();
        // A lab shows the textbook's messages and every acceptor's state.
        options.paxos.fast &= !options.lab;
        options.paxos.archive &= !options.lab;
        let initial_members = identity::initial_members(&durable.recovery.cluster, &contacts);
        let members = initial_members.members();
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let (generation, followed, restarts) = (durable.generation, durable.followed, durable.restarts);
        let log = std::mem::take(&mut durable.log);
        let saved = std::mem::take(&mut durable.registered);
        let memories = std::mem::take(&mut durable.recovery);
        let paxos = Paxos::new(id, members.clone(), options.paxos, durable, Pcg64Mcg::seed_from_u64(rng.random()));
        let strong = options.strong.map(|options| {
            let rng = Pcg64Mcg::seed_from_u64(rng.random());
            Strong::new(id, initial_members.clone(), options, log, rng)
        });
        let (disk_low, later) = (false, None);
        let today = strong.as_ref().map_or(members, |strong| strong.log().members());
        let start = Start { id, founders: members, members: today, recovery: &memories };
        let mut of_recovery = None;
        let seeded = |is_first: bool| {
            if !is_first {
                of_recovery.get_or_insert_with(|| drawn(&mut rng));
            }
            drawn(&mut rng)
        };
        let registered = Protocols::new(start, &options.registry, saved, seeded);
        let of_recovery = of_recovery.unwrap_or_else(|| drawn(&mut rng));
        let mut recovery = Recovery::new(id, memories, of_recovery);
        recovery.begin_anew(restarts);
        recovery.set_lacks_contacts(contacts.members().others(id).next().is_none());
        let mut host = Self {
            id,
            contacts,
            initial_members,
            referred: BTreeMap::new(),
            without_contacts: BTreeSet::new(),
            foreign: None,
            admission: Default::default(),
            contact_checks: Default::default(),
            disagreements: Default::default(),
            has_forced: false,
            listening_ticks: 0,
            candidate_id: xxhash_rust::xxh3::xxh3_64(&seed.to_le_bytes()),
            bootstrapped: BTreeMap::new(),
            assigned: 0,
            latency_ticks: 0,
            now_ticks: 0,
            options,
            generation,
            followed,
            followed_restart: false,
            paxos,
            strong,
            registered,
            recovery,
            later,
            disk_low,
            rng,
        };
        if host.restarts_alone() && !mutant!(SoleMemberLeadsAtOnce) {
            host.listening_ticks = LISTEN_TICKS;
        }
        host.update_recovering();
        host.configure(&mut Out::default());
        host.update_routes();
        host
    }

    /// Whether this node has run before and is a quorum by itself, so that no vote would reveal a rollback.
    fn restarts_alone(&self) -> bool {
        let Some(log) = self.strong.as_ref().map(Strong::log) else { return false };
        let acceptors = self.cluster().view.as_ref().map_or_else(|| self.members(), |view| &view.acceptors.members);
        let has_run = self.identity().life.start > 1 || log.memory().length() > 0;
        has_run && [log.members(), acceptors].iter().any(|quorum| quorum.iter().eq([self.id]))
    }

    /// Handles one message, unless it comes from a stranger or out of another generation. The log and the election know no
    /// strangers: a leader may be a member of which this node has yet to hear; see [`super::log::members`].
    pub fn on_message(&mut self, sender: Sender, message: Message, out: &mut Out) {
        let from = sender.from;
        if self.on_admission(&sender, &message, out) {
            return;
        }
        if let Some(generation) = sender.generation {
            let their_id = sender.identity.as_ref().and_then(|theirs| theirs.cluster.id);
            if their_id.is_some() {
                self.follow_restore(generation, out);
            }
            if from != self.id && !self.meet_cluster(&sender, &message, out) {
                return;
            }
            self.note_caller(&sender, &message, out);
            if !self.hears(from, &message) && !mutant!(StrangersHeard) {
                return out.ignore(from, "the sender is not a member");
            }
            if generation > self.generation {
                if !self.shares_lab_with(sender.identity.as_deref()) && !mutant!(ServiceFollows) {
                    self.later = Some(generation);
                    if their_id.is_some() {
                        self.on_verdict(from, Verdict::of_both(false));
                    }
                    return out.ignore(from, "the sender is in a later generation, and this is a production node");
                }
                if generation - self.generation > MAX_GENERATION_LEAP {
                    return out.ignore(from, "the sender's generation is too far ahead");
                }
                if !mutant!(LaterGenerationHeard) {
                    self.enter(generation, true, out);
                }
            }
            if generation < self.generation && !mutant!(EarlierGenerationHeard) {
                if message != Message::Elsewhere {
                    out.send(from, Message::Elsewhere);
                }
                return out.ignore(from, "the sender is in an earlier generation");
            }
            if sender.identity.as_ref().is_some_and(|theirs| !self.meet_restarts(from, theirs, &message, out)) {
                return;
            }
            if let Some(identity) = sender.identity.as_ref().filter(|_| from != self.id) {
                // What a node remembers of this one is true even if it has forgotten something itself. And two that have each
                // forgotten must not answer each other's reminders with reminders for ever.
                let reminds = matches!(&message, Message::Recovery(message) if message.reminds())
                    && !self.recovery.counts(from, identity);
                if !reminds && !self.hear(from, identity, out) {
                    return;
                }
            }
            self.ask_caller(from, &message, out);
        }
        match message {
            Message::Recovery(message) => self.on_recovery(from, message, out),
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
        self.check();
    }

    /// Whether this is a lab node.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_lab(&self) -> bool {
        self.options.lab
    }

    /// Switches a lab node between the textbook election and the default one; its peers follow. A production node ignores
    /// this.
    #[doc(hidden)]
    pub fn set_textbook(&mut self, on: bool, out: &mut Out) {
        if let Some(strong) = self.strong.as_mut().filter(|_| self.options.lab) {
            strong.set_textbook(on, out);
        }
    }

    /// Whether this node follows a sender's restarts. A production member that was started as a lab node by mistake must not.
    /// Earlier releases report neither their progress nor their mode.
    fn shares_lab_with(&self, sender: Option<&Identity>) -> bool {
        self.is_lab() && sender.is_none_or(|sender| sender.is_lab || sender.progress.is_none())
    }

    /// Whether this node listens to another one with such a message.
    fn hears(&self, from: NodeId, message: &Message) -> bool {
        let (founders, strong) = (self.members(), self.strong.as_ref());
        match message {
            Message::Registered(message) => {
                let members = strong.map_or(founders, |strong| strong.log().members());
                self.registered.hears(from, message, founders, members)
            }
            Message::Log(_) | Message::Strong(_) | Message::Bully(_) | Message::Recovery(_) if strong.is_some() => true,
            Message::Elsewhere => {
                founders.contains(from) || strong.is_some_and(|strong| strong.log().members().contains(from))
            }
            _ => self.acceptors().contains(from),
        }
    }

    /// Whether this node is an acceptor of single values and registers.
    #[must_use]
    pub fn decides(&self) -> bool {
        self.acceptors().contains(self.id)
    }

    /// Whether it is one, or may be about to become one, so that a client's call should wait.
    fn may_decide(&self) -> bool {
        let follows = |strong: &Strong| !strong.log().votes() || strong.is_member() && strong.acceptors_follow();
        self.decides() || self.strong.as_ref().is_some_and(follows)
    }

    /// Sets the measured latency: the slowest peer's round trip plus this node's sync, in ticks. Timeouts grow with it.
    pub fn set_latency(&mut self, ticks: u64) {
        self.latency_ticks = if mutant!(LatencyIgnored) { 0 } else { ticks.min(MAX_LATENCY_TICKS) };
        self.paxos.set_latency(self.latency_ticks);
        self.recovery.set_latency(self.latency_ticks);
        self.strong.iter_mut().for_each(|strong| strong.set_latency(self.latency_ticks));
    }

    /// Refines [`Host::set_latency`] by the latency of each peer that responds.
    #[doc(hidden)]
    pub fn set_peer_latencies(&mut self, of: impl Fn(NodeId) -> Option<u64>) {
        self.paxos.set_latencies(|peer| Some(of(peer)?.min(self.latency_ticks)));
    }

    /// One tick (10 ms) has passed.
    pub fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.tick_recovery(out);
        self.tick_handoff(out);
        if self.decides() || self.paxos.running() > 0 || self.paxos.waiting().next().is_some() {
            self.paxos.on_tick(out);
        } else {
            // A node that joins copies every learned value before it is an acceptor.
            self.paxos.free_space(out);
        }
        if let Some(strong) = &mut self.strong {
            strong.on_tick(out);
        }
        for protocol in self.registered.each_mut() {
            if let Some(strong) = &self.strong {
                protocol.meet(strong.log().members(), out);
            }
            protocol.on_tick(out);
        }
        self.check();
    }

    /// Starts what a client asks for, under a number that no other call has; an [`Event::Done`] with it says what became of
    /// it, within so many ticks or a little later. `false` if this node has no such protocol, and never answers.
    pub fn ask(&mut self, request: RequestId, ask: Ask, deadline_ticks: u64, out: &mut Out) -> bool {
        let started = self.start(request, ask, deadline_ticks, out);
        self.check();
        started.is_some()
    }

    fn start(&mut self, request: RequestId, ask: Ask, deadline_ticks: u64, out: &mut Out) -> Option<()> {
        match ask {
            Ask::Propose(_) | Ask::ReadInstance(_) | Ask::AnnounceRetirement(_) if !self.may_decide() => {
                out.done(request, Done::Chosen(Outcome::NoMember))
            }
            Ask::Registered(registry::Ask::Register(_)) if !self.may_decide() => {
                out.done(request, Err::<register::Done, _>(register::Failure::NoMember).into());
            }
            Ask::Propose(proposal) => self.paxos.propose(request, proposal, deadline_ticks, out),
            Ask::ReadInstance(instance) => self.paxos.read(request, instance, deadline_ticks, out),
            Ask::AnnounceRetirement(prefix) => self.paxos.announce(request, prefix, deadline_ticks, out),
            Ask::Command { command, keyed } => {
                self.strong.as_mut()?.command(request, command, keyed, deadline_ticks, out)
            }
            Ask::Change(change) => self.strong.as_mut()?.change(request, change, deadline_ticks, out),
            Ask::Read => self.strong.as_mut()?.read(request, None, deadline_ticks, out),
            Ask::ReadWithin(ms) => self.strong.as_mut()?.read_within(request, ms, deadline_ticks, out),
            Ask::Renew { sessions, caller } => {
                self.strong.as_mut()?.read(request, Some((sessions, caller)), deadline_ticks, out)
            }
            Ask::Registered(ask) => self.registered.ask(request, ask, deadline_ticks, out)?,
        }
        Some(())
    }

    /// The transport saw that a peer's process has ended.
    pub fn disconnected(&mut self, peer: NodeId, out: &mut Out) {
        self.admission.disconnected(peer);
        self.contact_checks.disconnected(peer, self.now_ticks);
        self.paxos.disconnected(peer, out);
        self.registered.each_mut().for_each(|protocol| protocol.disconnected(peer, out));
        if let Some(strong) = &mut self.strong {
            strong.disconnected(peer, out);
        }
        self.check();
    }

    /// Returns what this node knows of an instance, for a caller; it saves that first.
    pub fn tell(&mut self, instance: &Instance, out: &mut Out) -> Option<InstanceState> {
        self.paxos.tell(instance, out)
    }

    /// The batch of inputs has ended: what may leave together leaves now.
    pub fn flush(&mut self, out: &mut Out) {
        self.paxos.flush(out);
        if let Some(strong) = &mut self.strong {
            strong.flush(out);
            self.paxos.retire_applied(strong.services().retired(), out);
        }
        self.follow_log(out);
        self.update_paxos();
        self.check();
    }

    /// The election, the log and the services; absent in a node without a replicated log.
    #[must_use]
    pub const fn strong(&self) -> Option<&Strong> {
        self.strong.as_ref()
    }

    /// The same, for clients' calls. Every step ends with [`Host::flush`], sooner or later.
    pub const fn strong_mut(&mut self) -> Option<&mut Strong> {
        self.strong.as_mut()
    }

    /// A protocol of the registry; absent in a node that does not run them.
    #[doc(hidden)]
    pub fn protocol<P: Registered>(&self) -> Option<&P> {
        P::of(&self.registered)
    }

    /// The same, for clients' calls.
    #[doc(hidden)]
    pub fn protocol_mut<P: Registered>(&mut self) -> Option<&mut P> {
        P::of_mut(&mut self.registered)
    }

    /// Grows with each change of a protocol of the registry for which clients can wait.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.registered.each().map(Steps::changes).sum()
    }

    /// Forgets everything, and moves to a new generation. The lab's `restart --all`.
    pub fn restart(&mut self, out: &mut Out) {
        // A promise of an epoch binds as much as what was accepted: forgotten in the same generation it would be broken.
        let logged = self.strong.as_ref().is_some_and(|strong| strong.log().memory().promised.is_some());
        let holds = self.registered.each().any(|protocol| !protocol.is_blank());
        let stays =
            self.followed && self.paxos.instance_count() == 0 && !logged && !holds && self.identity().restarts == 0;
        let generation = if stays { self.generation } else { self.generation.saturating_add(1) };
        self.enter(generation, false, out);
    }

    /// Whether the disk is short of room, from now on: see [`super::strong::disk_full`].
    pub fn set_disk_low(&mut self, disk_low: bool) {
        self.disk_low = disk_low;
        self.paxos.set_disk_low(disk_low);
        if let Some(strong) = &mut self.strong {
            strong.set_disk_low(disk_low);
        }
    }

    /// A save has failed for want of room. The node goes back to what is on its disk, as if it had crashed there and
    /// started again, and is short of room; waiting clients are told what is known. Nothing in `out` needs a save. Gives the
    /// slot up to which an entry of the log may be on our disk, or on another node.
    pub fn on_disk_full(&mut self, mut durable: Durable, out: &mut Out) -> u64 {
        // The commit index is saved once in a while. Entries that are on disk stay committed, so local reads go
        // back only if the failed save replaced entries or installed a snapshot.
        if let Some(strong) = &self.strong {
            durable.log.committed = strong.log().committed_in(&durable.log);
        }
        // Only memory knew how much of the log a repair must fetch, so the node asks again, as it does after a start. It has not
        // voted in this incarnation, and so needs no new one, for which there would be no room.
        if durable.has_forgotten_log() && !mutant!(FullDiskEndsRepair) {
            durable.apply(&Record::Recovery(RecoveryRecord::Forget { parts: [Part::Log].into() }));
        }
        self.paxos.on_disk_full(out);
        let kept = durable.log.length();
        let reached = self.strong.as_mut().map_or(0, |strong| strong.on_disk_full(kept, out));
        self.registered.on_disk_full(&durable.registered, out);
        let reloaded = Self::new(self.id, self.contacts.clone(), self.options, durable, self.rng.random());
        *self = Self { listening_ticks: self.listening_ticks, ..reloaded };
        self.update_recovering();
        self.set_disk_low(true);
        if let Some(strong) = &self.strong {
            out.notify(Event::Correspondents { addresses: strong.log().correspondents() });
        }
        reached
    }

    /// An empty production node adopts the generation of a restored cluster, unless its start options have named one.
    fn follow_restore(&mut self, generation: u64, out: &mut Out) {
        if self.generation == 1
            && (2..=MAX_GENERATION_LEAP).contains(&generation)
            && !self.options.lab
            && self.cluster().id.is_none()
            && Part::ALL.into_iter().all(|part| self.recovery.is_forgotten(part))
            && !self.has_accepted()
            && self.strong.as_ref().is_some_and(|strong| strong.log().memory().end().0 == 0)
        {
            self.recovery.forget_cluster(out);
            self.initial_members = self.contacts.clone();
            self.enter(generation, false, out);
        }
    }

    fn enter(&mut self, generation: u64, followed: bool, out: &mut Out) {
        self.disagreements = Default::default();
        self.recovery.enter(generation);
        self.clear_instances(0, false, Prefixes::default(), out);
        let before = self.addresses();
        (self.generation, self.followed) = (generation, followed);
        if let (Some(strong), Some(options)) = (&mut self.strong, self.options.strong) {
            strong.abandon(out);
            // A restart forgets the log, but not whether this node's memory was whole.
            let log = DurableState { proven: strong.log().memory().proven, ..DurableState::default() };
            let rng = Pcg64Mcg::seed_from_u64(self.rng.random());
            *strong = Strong::new(self.id, self.initial_members.clone(), options, log, rng);
        }
        self.set_disk_low(self.disk_low);
        self.registered.each_mut().for_each(|protocol| protocol.abandon(out));
        let members = self.initial_members.members();
        let start = Start { id: self.id, founders: members, members, recovery: self.recovery.memory() };
        let nothing = Default::default();
        let anew = Protocols::new(start, &self.options.registry, nothing, |_| drawn(&mut self.rng));
        let earlier = std::mem::replace(&mut self.registered, anew);
        self.update_recovering();
        self.configure(out);
        if let Some(addresses) = self.addresses().filter(|now| Some(now) != before.as_ref()) {
            out.notify(Event::Correspondents { addresses });
        }
        out.save(Record::Generation { generation, followed });
        // After the generation, which empties the disk.
        self.registered.follow(&earlier, out);
        out.notify(Event::Restarted { generation });
    }

    // Restarts and resets of single-decree Paxos.

    /// Forgets all promises, acceptances and decisions of single-decree Paxos, and begins the election anew. The lab's
    /// `restart`.
    pub fn restart_agreement(&mut self, out: &mut Out) {
        let stays = self.followed_restart && self.paxos.instance_count() == 0;
        let count = self.restart_count();
        self.enter_restart(if stays { count } else { count.after_restart() }, false, out);
        // One election is enough, so only the node holds it that wins in a new cluster.
        if let Some(strong) = &mut self.strong
            && strong.bully().status().hears.iter().all(|peer| *peer <= self.id)
        {
            strong.elect(out);
        }
    }

    /// Deletes all promises, acceptances and the decision of the instance `default`. The lab's `lab.reset`.
    pub fn reset_default_instance(&mut self, out: &mut Out) {
        self.enter_reset(self.restart_count().after_reset(), out);
    }

    /// How often the agreement was restarted in this generation.
    #[must_use]
    pub fn restarts(&self) -> u64 {
        self.restart_count().restarts.into()
    }

    /// How often the instance `default` was reset since the last restart.
    #[must_use]
    pub fn resets(&self) -> u64 {
        self.restart_count().resets.into()
    }

    fn restart_count(&self) -> RestartCount {
        self.identity().restarts.into()
    }

    /// Follows a sender that has counted more restarts or resets. Returns whether to handle its message.
    fn meet_restarts(&mut self, from: NodeId, sender: &Identity, message: &Message, out: &mut Out) -> bool {
        let (theirs, ours) = (RestartCount::from(sender.restarts), self.restart_count());
        // A production cluster may have begun as a lab. A node without instances loses nothing by following it.
        let follows = self.shares_lab_with(Some(sender))
            || self.recovery.is_forgotten(Part::Single) && self.paxos.instance_count() == 0;
        if follows && theirs.is_ahead_of(ours, MAX_GENERATION_LEAP) {
            if theirs.restarts > ours.restarts {
                self.enter_restart(theirs, true, out);
            } else {
                self.enter_reset(theirs, out);
            }
        }
        let is_of_agreement = match message {
            Message::Paxos(_) => true,
            Message::Recovery(message) => message.tells_single_decisions(),
            _ => false,
        };
        if theirs == self.restart_count() || !is_of_agreement {
            return true;
        }
        if theirs < self.restart_count() {
            out.send(from, Message::Elsewhere);
        }
        out.ignore(from, "the sender has a different Paxos restart or reset count");
        false
    }

    fn enter_restart(&mut self, count: RestartCount, followed: bool, out: &mut Out) {
        self.clear_instances(count.into(), followed, self.paxos.retired().clone(), out);
        self.set_disk_low(self.disk_low);
        self.update_recovering();
        out.save(Record::Restart { restarts: count.at_last_restart().into() });
        if count.is_reset() {
            out.save(Record::Restart { restarts: count.into() });
        }
        out.notify(Event::Restarted { generation: self.generation });
    }

    fn enter_reset(&mut self, count: RestartCount, out: &mut Out) {
        let instance = Instance::default();
        // Before the waiting clients are answered, so that the answers wait for the save.
        out.save(Record::Restart { restarts: count.into() });
        for request in self.paxos.delete(&instance) {
            out.done(request, Done::Chosen(Outcome::Restarted));
        }
        self.followed_restart = false;
        self.disagreements.instances.clear();
        self.recovery.begin_anew(count.into());
        out.notify(Event::Reset { instance });
    }

    /// Empties single-decree Paxos in memory, and tells the clients that wait for it.
    fn clear_instances(&mut self, restarts: u64, followed: bool, retired: Prefixes, out: &mut Out) {
        for request in self.paxos.waiting() {
            out.done(request, Done::Chosen(Outcome::Restarted));
        }
        let rng = drawn(&mut self.rng);
        if !mutant!(RestartForgetsNothing) {
            let durable = Durable { archive: self.paxos.empty_archive(), retired, ..Durable::default() };
            self.paxos = Paxos::new(self.id, self.members().clone(), self.options.paxos, durable, rng);
            self.configure_paxos(out);
        }
        self.followed_restart = followed;
        self.disagreements.instances.clear();
        self.recovery.begin_anew(restarts);
    }

    fn check(&self) {
        if !cfg!(debug_assertions) || crate::mutants::is_shown() {
            return;
        }
        if self.paxos.instances().len() < 64 {
            self.paxos.check_invariants();
        }
        self.strong.iter().for_each(Strong::check_invariants);
        self.registered.each().for_each(Steps::check_invariants);
    }

    /// This node.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The initial members, or the contacts while they are unknown.
    #[must_use]
    pub const fn members(&self) -> &Members {
        self.initial_members.members()
    }

    /// The generation that other nodes are in, if this one knows nothing yet and may not follow them. A node that knows
    /// something does not belong to them.
    #[must_use]
    pub fn later_generation(&self) -> Option<u64> {
        let has_log = self.strong.as_ref().is_some_and(|strong| strong.log().memory().length() > 0);
        self.later.filter(|_| self.paxos.instance_count() == 0 && !has_log)
    }

    /// The generation that this node lives in, and that its messages carry.
    #[must_use]
    pub const fn generation(&self) -> u64 {
        self.generation
    }

    /// Who speaks: what its messages carry beside the generation.
    #[must_use]
    pub const fn identity(&self) -> &Arc<Identity> {
        self.recovery.identity()
    }

    /// So many batches are synced by now.
    pub const fn set_progress(&mut self, batches: u64) {
        self.recovery.set_progress(batches);
    }

    /// What it remembers of its own memory and of the others', for observers.
    #[must_use]
    pub const fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// The single-decree protocol, for observers.
    #[must_use]
    pub const fn paxos(&self) -> &Paxos {
        &self.paxos
    }
}

#[cfg(feature = "testing")]
#[path = "host/tests/model.rs"]
pub(crate) mod model;
#[cfg(test)]
pub(crate) mod tests;
