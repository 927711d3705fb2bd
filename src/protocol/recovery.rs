//! Recovery from state loss: a node restores its state from its peers before it votes again.
//!
//! Quorum protocols depend on the acceptors' persistent state. A node whose disk was corrupted, wiped or rolled back
//! may have lost promises and acceptances; if it continued as if it had never made them, two values could be chosen.
//! Sources: Michael, Ports, Sharma and Szekeres, "Recovering Shared Objects Without Stable Storage" (DISC 2017), for
//! incarnations and crash-consistent quorums; Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage"
//! (FAST 2018), for distinguishing corrupt from missing entries, which [`super::log`] handles.
//!
//! # Protocol
//!
//! 1. **Boot IDs.** Every message carries its sender's [`BootId`]: the *incarnation* of its persistent state, its start
//!    count, and the number of batches synced at that start. Every node durably stores the newest boot ID of each peer.
//!    A message also carries the batches synced by now, its sender's *progress*. The receiver stores that with the records
//!    that the message causes, and before it responds to a client.
//! 2. **Detection.** A node that has lost a part of its state takes a new incarnation, higher than any known. Either
//!    the store reports corruption at startup, or a peer knows a boot ID of the node that is newer, or that the node's
//!    disk does not descend from (the disk was rolled back or wiped). A boot ID contains random bits from the last few
//!    starts to prove descent.
//! 3. **Inquiry.** The node requests that part of the state from the *other* members ([`Message::Inquire`]). In a
//!    cluster of N with majorities of m, it needs N − m + 1 responses. Every quorum that it belonged to has m − 1 other
//!    members, and `(m − 1) + (N − m + 1) = N` exceeds the N − 1 other members, so at least one response comes from
//!    each such quorum.
//! 4. **Readmission.** The node adopts the highest promises, accepted values and timestamps in the responses, and then
//!    votes again. Until then it refuses to vote, and reports which responses are missing.
//! 5. **Crash-consistent quorums.** Before responding, a peer persists the new incarnation, and includes it in every
//!    later message. A node that learns of a new incarnation discards the votes of earlier ones ([`super::host::Host`]
//!    notifies all protocols), so no quorum combines votes from before and after the loss. The responses of step 3 are
//!    such a quorum too: a peer that loses state after responding must respond again.
//!
//! # Proof sketch
//!
//! Let Q be a quorum that counted a vote of the earlier incarnation, and S the nodes that responded to the later one. Q
//! and S share a node. When that node voted in Q it did not know of the later incarnation, or the earlier vote would
//! have been discarded. So it voted before it responded, and its response contains its vote. By induction over
//! recoveries, the recovered state includes everything that any counted quorum depends on. The proofs of Paxos,
//! Multi-Paxos and the quorum registers require nothing more of an acceptor.
//!
//! The shared node may itself have lost state, including the later incarnation, between its response and its vote. But
//! then it has queried N − m + 1 others, one of which is in S. That node has either reported the later incarnation to
//! it, or reported its loss to the recovering node, which discarded the response.
//!
//! # Membership
//!
//! The member sets come from the responses, never from the node's own state. `synod::guide::membership` has the design,
//! and [`super::host::Host`] implements it. A new acceptor copies the old acceptors' state with the same messages
//! ([`Recovery::copy`]).
//!
//! # Bootstrap
//!
//! An empty disk is correct at bootstrap, and means state loss at any other time. A node trusts `--new`. Otherwise it
//! bootstraps only if all its contacts report, in response to its current boot ID, that they are empty too and have the
//! same member list. If any contact has state, or has seen this node before, the node recovers. So does a node that
//! still lacks a report three seconds after enough peers to readmit it have bootstrapped.
//!
//! # Messages
//!
//! | message | sender | receiver | purpose |
//! |---|---|---|---|
//! | `Blank` | a node with an empty disk | all peers | repeated until it knows whether the cluster is new |
//! | `Memory` | the receiver of a `Blank` | its sender | reports whether it is empty too |
//! | `Inquire` | a recovering node | all peers | repeated until enough responses are complete |
//! | `Told` | the receiver of an `Inquire` | its sender | a page of its state, unless it has lost that part too |
//! | `Remember` | the receiver of a stale boot ID | its sender | the newer boot ID |
//! | `Progress` | every node | one peer of an earlier release, in turn | periodically reports its progress |
//!
//! `host::admission` has the messages that tell two processes with one ID apart, and `host::comparison` those that detect
//! divergence.
//!
//! # Invariants
//!
//! - A node persists its own boot ID before sending a message with it, and a peer's boot ID before handling that peer's
//!   message.
//! - A node's stored incarnation never decreases, and messages from earlier incarnations are ignored.
//! - A part is recovered only from responses to the current incarnation, sent by nodes that have that part intact and
//!   are not known to have lost state since.
//!
//! # Caveats
//!
//! `synod::guide::guarantees` lists the rollbacks that go undetected.
//!
//! - A part cannot be recovered unless N − m + 1 other members have it: both peers in a cluster of three, the one peer
//!   in a cluster of two. The only alternative is a forced recovery, which an administrator runs with `synod recover`.
//! - A node that loses state twice in a row may recover while a message from between the losses, with a higher
//!   incarnation, is still in flight. Its arrival looks like a rollback, and the node recovers again. If another node
//!   of three is recovering at that moment, both wait for `synod recover`. No data is lost.
//! - A single-node cluster has no peer to recover from.
//! - Nodes of earlier versions send no boot ID, and their peers trust them.

pub mod forced;
mod identity;
pub mod message;
pub mod state;
mod trace;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use identity::Identity;
pub use message::Message;
use message::{Inquiry, InquiryResponse, Page};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use state::{BootId, DurableState, Part, PeerState, Record};
use synod_base::{error, info, warn};

use super::cluster::Stored;
use super::log::members::Membership;
use super::paxos::learner;
use super::quorum::Members;
use super::types::NodeId;
use super::{Out, Record as AnyRecord};
pub use crate::compat::in_recovery::*;

/// How often a node sends its questions, in ticks.
const ASK_TICKS: u64 = 5;
/// After how many ticks without an answer a question is repeated.
const AGAIN_TICKS: u64 = 20;
/// How long an empty node without contacts listens for former peers before it bootstraps, in ticks.
const LISTEN_TICKS: u64 = 100;
/// How often a node reports its progress to another one, in ticks.
const PROGRESS_TICKS: u64 = 100;

/// The circumstances of a process's start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StartContext {
    /// Whether an empty memory is correct, because the cluster is new.
    pub is_new: bool,
    /// Whether the node joins an existing cluster.
    pub joins: bool,
    /// The number of batches synced so far.
    pub progress: u64,
    /// Random bits, new for each start.
    pub random: u64,
}

impl DurableState {
    /// The records that a starting process saves before it sends any message; see [`super::durable::Durable::begin`].
    pub(super) fn begin(&self, how: StartContext, has_forgotten_log: bool) -> Vec<AnyRecord> {
        let StartContext { is_new, joins, progress, random } = how;
        let life = self.life.next(random, progress);
        let mut records = vec![Record::Start { life }];
        let bootstraps = self.is_empty() && is_new;
        // An empty disk may be that of a member that lost its state. So a node that leaves the empty state by joining or by
        // corruption has no intact part.
        let leaves_empty = !self.is_founded && !bootstraps && (joins || has_forgotten_log || !self.is_empty());
        let had_forgotten_all = self.forgotten.len() == Part::ALL.len();
        let forgot_all = leaves_empty || had_forgotten_all;
        if bootstraps {
            records.push(Record::Found);
        } else if leaves_empty && !had_forgotten_all {
            records.push(Record::Forget { parts: Part::ALL.into() });
        }
        if has_forgotten_log && !self.forgotten.contains(&Part::Log) {
            records.push(Record::Forget { parts: [Part::Log].into() });
        }
        if !self.forgotten.is_empty() || has_forgotten_log || forgot_all {
            records.push(Record::Renew { incarnation: BootId::renewed(life.incarnation, random, forgot_all) });
        }
        records.into_iter().map(AnyRecord::Recovery).collect()
    }
}

/// How a node must treat a message, by its sender's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disposition {
    /// The message counts.
    Counts,
    /// The message is from an earlier life, or from one that has forgotten a later one, and must be ignored.
    Forgotten,
    /// The sender knows a newer incarnation of *this* node, which the node has forgotten.
    Reminded,
}

/// The answers of the other members about a part.
#[derive(Debug, Clone, Default)]
struct PendingInquiry {
    /// The members that have answered completely.
    done: BTreeSet<NodeId>,
    /// The progress of the others: the last name received, and when they were last asked.
    under_way: BTreeMap<NodeId, (Option<Arc<str>>, u64)>,
    /// The nodes that have responded that they cannot answer.
    abstained: BTreeSet<NodeId>,
    /// The states of their logs.
    logs: BTreeMap<NodeId, message::Log>,
    /// The nodes whose responses may be incomplete.
    salvaged: BTreeSet<NodeId>,
}

/// The status of a node's memory, for observers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// This node's life.
    pub life: BootId,
    /// Whether it still waits to learn whether the cluster is new.
    pub is_blank: bool,
    /// The parts that it may have forgotten, and the missing answers.
    pub waits: BTreeMap<Part, MissingResponses>,
}

/// The answers that a node needs to recover a part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingResponses {
    /// The members that have not answered yet.
    pub silent: Vec<NodeId>,
    /// How many other members must answer.
    pub needed: usize,
}

/// The recovery state of one node.
#[derive(Debug, Clone)]
pub struct Recovery {
    id: NodeId,
    durable: DurableState,
    identity: Arc<Identity>,
    rng: Pcg64Mcg,
    now_ticks: u64,
    /// The nodes that have reported, in this life, that they have no memory either.
    blank: BTreeSet<NodeId>,
    /// The nodes that have reported, to this incarnation, that the cluster has never been used.
    unused: BTreeSet<NodeId>,
    asking: BTreeMap<Part, PendingInquiry>,
    /// The parts that this node asks for although it has not lost them: those that it copies from the previous acceptors,
    /// and a log that it cannot repair.
    copying: BTreeSet<Part>,
    /// The learned values to request from each peer with an inquiry about Paxos instances.
    page_requests: BTreeMap<NodeId, learner::Ask>,
    /// The measured latency, in ticks.
    latency_ticks: u64,
    /// Nodes whose life went backwards, with that life.
    gone_back: BTreeMap<NodeId, BootId>,
    /// The number of synced batches, and the number last reported.
    progress: u64,
    told_progress: u64,
    next_peer: usize,
    /// Whether each peer's messages carry its progress. Such a peer reads this node's there too, and needs no reports.
    witnesses: BTreeMap<NodeId, bool>,
    /// Whether inquiries ask for incomplete state too.
    is_forced: bool,
}

impl Recovery {
    /// Creates the state from the durable one; `Durable::begin` returns the records that a start must save before.
    #[must_use]
    pub fn new(id: NodeId, durable: DurableState, rng: Pcg64Mcg) -> Self {
        let progress = durable.life.progress;
        let mut recovery = Self {
            id,
            durable,
            identity: Arc::default(),
            rng,
            now_ticks: 0,
            blank: BTreeSet::new(),
            unused: BTreeSet::new(),
            asking: BTreeMap::new(),
            copying: BTreeSet::new(),
            page_requests: BTreeMap::new(),
            latency_ticks: 0,
            gone_back: BTreeMap::new(),
            progress,
            told_progress: progress,
            next_peer: 0,
            witnesses: BTreeMap::new(),
            is_forced: false,
        };
        recovery.identify();
        recovery
    }

    /// The durable state.
    #[must_use]
    pub const fn memory(&self) -> &DurableState {
        &self.durable
    }

    /// The identity for this node's messages.
    #[must_use]
    pub const fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// Whether this node does not know yet whether its cluster is new.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.durable.is_empty()
    }

    /// Whether a part is forgotten, so that its protocol must not act.
    #[must_use]
    pub fn is_forgotten(&self, part: Part) -> bool {
        (self.is_blank() || self.durable.forgotten.contains(&part)) && !mutant!(ForgottenVotes)
    }

    /// Sets the number of synced batches.
    pub const fn set_progress(&mut self, batches: u64) {
        self.progress = batches;
    }

    fn identify(&mut self) {
        let renewed = self.durable.heard.iter().filter(|(_, heard)| heard.life.incarnation > 0);
        let incarnations = renewed.map(|(&node, heard)| (node, heard.life.incarnation)).collect();
        let (life, cluster) = (self.durable.life, self.durable.cluster.cluster.clone());
        self.identity = Arc::new(Identity { life, incarnations, cluster, ..*self.identity });
    }

    /// Sets whether the start options name no other node.
    pub(super) fn set_lacks_contacts(&mut self, lacks: bool) {
        Arc::make_mut(&mut self.identity).lacks_contacts = lacks;
    }

    /// Sets the measured latency, in ticks.
    pub(super) const fn set_latency(&mut self, ticks: u64) {
        self.latency_ticks = ticks;
    }

    /// Saves what the node knows of its cluster.
    pub(super) fn save_cluster(&mut self, stored: Stored, out: &mut Out) {
        self.save(Record::Cluster(Box::new(stored)), out);
    }

    /// A lab enters a generation; the record of the generation has the same effect on the disk.
    pub(super) fn enter(&mut self, generation: u64) {
        self.durable.cluster.enter(generation);
        self.identify();
    }

    fn save(&mut self, record: Record, out: &mut Out) {
        self.durable.apply(&record);
        self.identify();
        out.save(AnyRecord::Recovery(record));
    }

    // Incoming identities.

    /// Whether messages with this identity count, as far as known.
    #[must_use]
    pub fn counts(&self, from: NodeId, identity: &Identity) -> bool {
        let reminds = identity.incarnations.get(&self.id).is_some_and(|known| *known > self.durable.life.incarnation);
        !reminds && self.is_current(from, identity.life)
    }

    /// Whether a peer's boot is the recorded one, or a later one that lacks nothing of it.
    pub(super) fn is_current(&self, peer: NodeId, life: BootId) -> bool {
        let PeerState { life: newest, progress } = self.durable.heard.get(&peer).copied().unwrap_or_default();
        life == newest || is_newer(life, newest, progress)
    }

    /// Records the progress in a message that counts.
    pub(super) fn witness(&mut self, from: NodeId, progress: Option<u64>, out: &mut Out) {
        self.witnesses.insert(from, progress.is_some());
        progress.into_iter().for_each(|batches| self.on_progress(from, batches, out));
    }

    /// Whether a peer's last message came from a release before 0.3.0.
    pub(crate) fn is_of_earlier_release(&self, peer: NodeId) -> bool {
        self.witnesses.get(&peer) == Some(&false)
    }

    /// Discards what an empty node has heard in another generation, whose nodes may have the same IDs.
    pub(super) fn forget_cluster(&mut self, out: &mut Out) {
        for node in self.durable.heard.keys().copied().collect::<Vec<_>>() {
            self.save(Record::Hear { node, heard: PeerState::default() }, out);
        }
        self.save_cluster(Stored::default(), out);
    }

    /// A message has arrived with this identity; new information in it is saved before the message is handled.
    ///
    /// `renewed` gets the nodes that have a newer incarnation than known before. Their earlier messages no longer count, also
    /// if this one does not: no later message will name them again.
    pub fn hear(&mut self, from: NodeId, identity: &Identity, renewed: &mut Vec<NodeId>, out: &mut Out) -> Disposition {
        for (&node, &incarnation) in &identity.incarnations {
            if node == self.id {
                if incarnation > self.durable.life.incarnation {
                    self.forget_all(incarnation, from, out);
                    return Disposition::Reminded;
                }
            } else if node != from && incarnation > self.incarnation(node) && !mutant!(IncarnationsUntold) {
                // The node must still account for its last start, unless it has forgotten everything.
                let known = self.durable.heard.get(&node).copied().unwrap_or_default();
                let forgot_all = BootId::has_lost_all_between(known.life.incarnation, incarnation);
                let mut heard = if forgot_all { PeerState::default() } else { known };
                heard.life.incarnation = incarnation;
                self.save(Record::Hear { node, heard }, out);
                renewed.push(node);
            }
        }
        let life = identity.life;
        let known = self.durable.heard.get(&from).copied();
        let PeerState { life: newest, progress } = known.unwrap_or_default();
        if life == newest {
            return Disposition::Counts;
        }
        if !is_newer(life, newest, progress) && !mutant!(EarlierLifeHeard) {
            if life.incarnation == newest.incarnation && life.start >= newest.start {
                // Logged once per life, because the node may send many messages before it learns of its newer life.
                if self.gone_back.insert(from, life) != Some(life) {
                    warn!("{from} was rolled back: it reports boot ID {life}, but was last seen with {newest}");
                }
            }
            out.send(from, Message::Remember { life: newest, progress });
            return Disposition::Forgotten;
        }
        if life.incarnation > newest.incarnation {
            renewed.push(from);
        }
        self.save(Record::Hear { node: from, heard: PeerState { life, progress: life.progress } }, out);
        Disposition::Counts
    }

    /// Saves the boot ID of a node that has not called before. Returns whether its incarnation is newer than known.
    pub(super) fn note_caller(&mut self, from: NodeId, life: BootId, out: &mut Out) -> bool {
        let known = self.durable.heard.get(&from).copied().unwrap_or_default();
        if known.is_first_hand() || !is_newer(life, known.life, known.progress) {
            return false;
        }
        self.save(Record::Hear { node: from, heard: PeerState { life, progress: life.progress } }, out);
        life.incarnation > known.life.incarnation
    }

    /// A node has lost its memory, and with it this node's incarnation. So its answers no longer count, and it is asked again.
    pub fn renewed(&mut self, node: NodeId) {
        if mutant!(EarlierAnswersCount) {
            return;
        }
        self.unused.remove(&node);
        for PendingInquiry { done, under_way, abstained, logs, salvaged } in self.asking.values_mut() {
            salvaged.remove(&node);
            done.remove(&node);
            abstained.remove(&node);
            under_way.remove(&node);
            logs.remove(&node);
        }
    }

    fn incarnation(&self, node: NodeId) -> u64 {
        self.durable.heard.get(&node).map_or(0, |heard| heard.life.incarnation)
    }

    /// Another node remembers a later state of this node than it does itself.
    fn forget_all(&mut self, highest: u64, from: NodeId, out: &mut Out) {
        error!(
            "{from} has seen a later state of this node: this node's disk was rolled back or wiped; recovering from \
             peers"
        );
        self.renew(Part::ALL.into(), highest, out);
    }

    /// Marks these parts as forgotten, and takes a new incarnation.
    fn renew(&mut self, parts: BTreeSet<Part>, highest: u64, out: &mut Out) {
        let highest = highest.max(self.durable.life.incarnation);
        let incarnation = BootId::renewed(highest, self.rng.random(), parts.len() == Part::ALL.len());
        self.save(Record::Forget { parts }, out);
        self.save(Record::Renew { incarnation }, out);
        self.asking.clear();
        self.unused.clear();
    }

    /// Handles a `Remember` message. Returns whether this node has therefore forgotten everything.
    pub fn on_remember(&mut self, from: NodeId, life: BootId, progress: u64, out: &mut Out) -> bool {
        let mine = self.durable.life;
        let has_lost_batches =
            life.incarnation == mine.incarnation && life.start < mine.start && progress > mine.progress_after(life);
        let is_behind = !mine.accounts_for(life) || has_lost_batches;
        if is_behind && !mutant!(GoneBackUntold) {
            self.forget_all(life.incarnation, from, out);
        }
        is_behind
    }

    /// Another node reports its progress.
    pub fn on_progress(&mut self, from: NodeId, batches: u64, out: &mut Out) {
        let Some(heard) = self.durable.heard.get_mut(&from) else { return };
        if batches > heard.progress {
            heard.progress = batches;
            // A save would be progress of this node, which its peers would have to save in turn.
            out.note(AnyRecord::Recovery(Record::Hear { node: from, heard: *heard }));
        }
    }

    // A new cluster.

    /// Another node asks whether this one has a memory.
    pub fn on_blank(&mut self, from: NodeId, blank: bool, out: &mut Out) {
        self.answer_blank(from, blank, None, out);
    }

    /// The same, with the initial members that this node has or proposes.
    pub(super) fn answer_blank(&self, from: NodeId, blank: bool, initial: Option<Arc<Membership>>, out: &mut Out) {
        let life = self.durable.heard.get(&from).map(|heard| heard.life);
        out.send(from, Message::Memory { blank, life, initial });
    }

    /// Another node reports whether it has a memory. Returns whether this node has therefore forgotten everything.
    pub fn on_memory(&mut self, from: NodeId, blank: bool, out: &mut Out) -> bool {
        if blank || !self.is_blank() {
            self.note_blank(from, blank);
            return false;
        }
        info!("{from} belongs to an existing cluster and this node has no state; recovering from the members");
        self.renew(Part::ALL.into(), 0, out);
        true
    }

    fn note_blank(&mut self, node: NodeId, blank: bool) {
        if blank {
            self.blank.insert(node);
        } else {
            self.blank.remove(&node);
        }
    }

    /// If no other member has a memory, this node cannot have forgotten anything. Returns whether that is so.
    fn found_if_all_are_blank(&mut self, members: &Members, out: &mut Out) -> bool {
        let all = members.contains(self.id) && members.others(self.id).all(|other| self.blank.contains(&other));
        let has_listened = members.len() > 1 || self.now_ticks >= LISTEN_TICKS || mutant!(BootstrapsAtOnce);
        let founds = self.is_blank() && all && has_listened;
        if founds {
            self.save(Record::Found, out);
        }
        founds
    }

    // Time.

    /// One tick (10 ms) has passed. Returns whether [`Recovery::ask`] has anything to do; mostly it has not.
    #[must_use]
    pub fn on_tick(&mut self) -> bool {
        self.now_ticks += 1;
        self.is_blank() || self.wanted().next().is_some() || self.is_to_tell_progress()
    }

    const fn is_to_tell_progress(&self) -> bool {
        self.now_ticks.is_multiple_of(PROGRESS_TICKS) && self.progress > self.told_progress
    }

    /// Sends the questions and reports that are due in this tick. `founders` are asked whether the cluster is new,
    /// `members` for the content of a part. Returns whether the cluster turned out to be new.
    pub fn ask(&mut self, founders: &Members, members: impl Fn(Part) -> Members, out: &mut Out) -> bool {
        let founds = self.found_if_all_are_blank(founders, out);
        if self.is_blank() && self.now_ticks % ASK_TICKS == 1 {
            founders.others(self.id).for_each(|to| out.send(to, Message::Blank));
        }
        for part in self.wanted().collect::<Vec<_>>() {
            members(part).others(self.id).for_each(|to| self.inquire(part, to, out));
        }
        if self.is_to_tell_progress() {
            let peers: Vec<NodeId> = members(Part::Log).others(self.id).collect();
            if let Some(&to) = peers.get(self.next_peer % peers.len().max(1)) {
                self.next_peer += 1;
                if self.next_peer.is_multiple_of(peers.len()) {
                    self.told_progress = self.progress;
                }
                if self.witnesses.get(&to) != Some(&true) {
                    out.send(to, Message::Progress { batches: self.progress });
                }
            }
        }
        founds
    }

    /// The parts that this node asks for.
    fn wanted(&self) -> impl Iterator<Item = Part> + '_ {
        self.durable.forgotten.union(&self.copying).copied()
    }

    pub(super) fn wants(&self, part: Part) -> bool {
        self.wanted().any(|wanted| wanted == part)
    }

    /// Sets whether the log has a gap without a source, so that this node asks the others about their logs.
    pub(super) fn set_repair_stuck(&mut self, is_stuck: bool) {
        if is_stuck {
            self.copying.insert(Part::Log);
        } else if self.copying.remove(&Part::Log) {
            self.asking.remove(&Part::Log);
        }
    }

    /// Treats the log as lost. The new incarnation voids this node's acceptance of the entries that it cannot repair.
    pub(super) fn give_up_log(&mut self, out: &mut Out) {
        warn!("no reachable node has the corrupt log entries; recovering the log from the members");
        self.set_repair_stuck(false);
        self.renew([Part::Log].into(), 0, out);
    }

    /// Asks a node for a part, if that is due.
    pub(super) fn inquire(&mut self, part: Part, to: NodeId, out: &mut Out) {
        let now = self.now_ticks;
        let asking = self.asking.entry(part).or_default();
        // The log grows meanwhile, and its members change. So this node repeats the question even to members that have
        // answered.
        if part != Part::Log && asking.done.contains(&to) {
            return;
        }
        let (_, asked) = asking.under_way.entry(to).or_insert((None, 0));
        if *asked == 0 || *asked + AGAIN_TICKS + 3 * self.latency_ticks <= now {
            self.inquire_again(part, to, out);
        }
    }

    /// Asks a node for the pending page of a part now.
    pub(super) fn inquire_again(&mut self, part: Part, to: NodeId, out: &mut Out) {
        let Some((after, asked)) = self.asking.get_mut(&part).and_then(|it| it.under_way.get_mut(&to)) else { return };
        *asked = self.now_ticks.max(1);
        let learn = self.page_requests.get(&to).filter(|_| part == Part::Single).cloned().map(Box::new);
        let incarnation = self.durable.life.incarnation;
        out.send(
            to,
            Message::Inquire(Inquiry { part, incarnation, after: after.clone(), learn, is_forced: self.is_forced }),
        );
    }

    /// Sets the learned values to request from a peer.
    pub(super) fn set_page_request(&mut self, peer: NodeId, request: Option<learner::Ask>) {
        match request {
            Some(request) => self.page_requests.insert(peer, request),
            None => self.page_requests.remove(&peer),
        };
    }

    /// Copies the Paxos instances of the acceptors although the node has lost nothing.
    pub(super) fn copy_instances(&mut self) {
        self.copying.insert(Part::Single);
    }

    /// The acceptors have changed, so earlier answers about their parts are void. With `copies` this node is a new acceptor, and
    /// asks for these parts although it has lost nothing.
    pub fn copy(&mut self, copies: bool) {
        self.asking.retain(|part, _| !part.is_founders());
        self.copying.retain(|part| !part.is_founders());
        self.copying.extend(Part::ALL.into_iter().filter(|part| copies && part.is_founders()));
    }

    /// Ends the copying of each intact part for which the answers intersect every majority of the previous acceptors. Returns
    /// whether this node has all their state.
    pub(super) fn finish_copying(&mut self, previous: &Members) -> bool {
        let Self { id, copying, asking, durable, .. } = self;
        copying.retain(|part| {
            let has = |node: &NodeId| node == id || asking.get(part).is_some_and(|asking| asking.done.contains(node));
            !part.is_founders()
                || durable.forgotten.contains(part)
                || previous.iter().filter(has).count() < previous.blocking()
        });
        self.wanted().all(|part| !part.is_founders())
    }

    /// A node reports that it has the same initial members, and that the cluster has never been used.
    pub(super) fn note_unused(&mut self, node: NodeId) {
        self.unused.insert(node);
    }

    /// Whether there are other initial members, each has answered or abstained for every lost part, and they, the contacts
    /// and all nodes that have sent a message report an unused cluster.
    pub(super) fn are_all_unused(&self, initial: &Members, contacts: &Members) -> bool {
        let has_responded = |node| {
            let about = |asking: &PendingInquiry| asking.done.contains(&node) || asking.abstained.contains(&node);
            self.durable.forgotten.iter().all(|part| self.asking.get(part).is_some_and(about))
        };
        // A node known only through peers has no address, so it cannot be asked.
        let callers = self.durable.heard.iter().filter(|(_, heard)| heard.is_first_hand()).map(|(node, _)| *node);
        let mut known = initial.others(self.id).chain(contacts.others(self.id)).chain(callers);
        initial.others(self.id).next().is_some()
            && initial.others(self.id).all(has_responded)
            && known.all(|node| self.unused.contains(&node))
    }

    /// Whether a page is the answer to a pending question. The caller takes over its content before
    /// [`Recovery::take_page`].
    #[must_use]
    pub fn expects(&self, from: NodeId, told: &InquiryResponse) -> bool {
        let asking = self.asking.get(&told.part).and_then(|asking| asking.under_way.get(&from));
        self.wants(told.part)
            && told.incarnation == self.durable.life.incarnation
            && asking.is_some_and(|(after, _)| *after == told.after)
    }

    /// Notes a page, and asks for the next one.
    pub fn take_page(&mut self, from: NodeId, told: InquiryResponse, out: &mut Out) {
        let InquiryResponse { part, page, is_salvaged, .. } = told;
        let (now, Some(asking)) = (self.now_ticks, self.asking.get_mut(&part)) else { return };
        if is_salvaged {
            asking.salvaged.insert(from);
        } else if matches!(page, Some(Page::Log(_))) {
            asking.salvaged.remove(&from);
        }
        let next = match page {
            // The node may be able to answer later.
            None => {
                asking.abstained.insert(from);
                return;
            }
            Some(Page::Single { rows, more: true }) => rows.last().map(|(instance, _)| Arc::from(instance.as_str())),
            Some(Page::Held { rows, more: true }) => rows.last().map(|(name, _)| name.clone()),
            Some(Page::Log(log)) => {
                asking.logs.insert(from, *log);
                None
            }
            Some(_) => None,
        };
        if let Some(after) = next {
            asking.abstained.remove(&from);
            asking.under_way.insert(from, (Some(after), now));
            self.inquire_again(part, from, out);
        } else {
            asking.done.insert(from);
        }
    }

    /// Whether enough members have answered completely.
    #[must_use]
    pub fn has_heard_enough(&self, part: Part, members: &Members) -> bool {
        let Some(asking) = self.asking.get(&part).filter(|_| self.wants(part)) else {
            return false;
        };
        let done = asking
            .done
            .difference(&asking.salvaged)
            .filter(|node| members.contains(**node) && **node != self.id)
            .count();
        done >= needed(members)
    }

    /// Whether all other nodes of these have responded completely, intact or not.
    pub(super) fn has_heard_all(&self, part: Part, nodes: &Members) -> bool {
        nodes.others(self.id).all(|node| self.asking.get(&part).is_some_and(|asking| asking.done.contains(&node)))
    }

    /// The intact logs of the other members, from their answers.
    pub fn logs(&self) -> impl Iterator<Item = (NodeId, &message::Log)> {
        let asking = self.asking.get(&Part::Log);
        self.all_logs().filter(move |(node, _)| asking.is_some_and(|asking| !asking.salvaged.contains(node)))
    }

    /// The same with the incomplete ones.
    pub(super) fn all_logs(&self) -> impl Iterator<Item = (NodeId, &message::Log)> {
        let logs = self.asking.get(&Part::Log).map(|asking| &asking.logs);
        logs.into_iter().flatten().map(|(&node, log)| (node, log))
    }

    /// The log of the highest rank among the answers.
    pub fn newest_log(&self) -> Option<&message::Log> {
        self.logs().map(|(_, log)| log).max_by_key(|log| log.rank())
    }

    /// Withdraws the recovery of a part that this node has not voted with yet.
    pub(super) fn ask_again(&mut self, part: Part, out: &mut Out) {
        self.save(Record::Forget { parts: [part].into() }, out);
    }

    /// Marks a part as recovered.
    pub fn recovered(&mut self, part: Part, out: &mut Out) {
        info!("recovered state '{part}'");
        self.asking.remove(&part);
        self.copying.remove(&part);
        self.save(Record::Recover { part }, out);
    }

    /// The node begins a generation, or the agreement after so many restarts in it. Earlier answers do not count there.
    pub fn begin_anew(&mut self, restarts: u64) {
        Arc::make_mut(&mut self.identity).restarts = restarts;
        self.discard_responses();
    }

    /// Asks all nodes again.
    pub(super) fn discard_responses(&mut self) {
        self.asking.clear();
    }

    /// The status, for observers.
    #[must_use]
    pub fn status(&self, members: impl Fn(Part) -> Members) -> Status {
        let waits = |part: &Part| {
            let members = members(*part);
            let done = self.asking.get(part).map(|asking| asking.done.clone()).unwrap_or_default();
            let silent = members.others(self.id).filter(|node| !done.contains(node)).collect();
            (*part, MissingResponses { silent, needed: needed(&members) })
        };
        Status {
            life: self.durable.life,
            is_blank: self.is_blank(),
            waits: self.durable.forgotten.iter().map(waits).collect(),
        }
    }

    /// The founders that have not yet reported that they have no memory either.
    pub fn unasked<'a>(&'a self, founders: &'a Members) -> impl Iterator<Item = NodeId> + 'a {
        founders.others(self.id).filter(|node| !self.blank.contains(node))
    }
}

/// Whether a life is newer than the newest known one of a node that had synced this many batches.
const fn is_newer(life: BootId, newest: BootId, progress: u64) -> bool {
    life.accounts_for(newest)
        && (life.incarnation > newest.incarnation
            || (life.start > newest.start && life.progress_after(newest) >= progress))
}

/// How many of the other members must answer: N − m + 1, which intersects every majority.
#[must_use]
pub fn needed(members: &Members) -> usize {
    members.blocking() - usize::from(mutant!(AsksOneTooFew))
}

/// Omits timing and randomness, for the model checker.
#[cfg(feature = "testing")]
impl std::hash::Hash for Recovery {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        (&self.durable, &self.blank).hash(hasher);
        for (part, PendingInquiry { done, under_way, .. }) in &self.asking {
            (part, done).hash(hasher);
            under_way.iter().for_each(|(node, (after, _))| (node, after).hash(hasher));
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
