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
//!    the store reports corruption at startup, or a peer knows more progress, a newer boot ID, or one that the node's
//!    disk does not descend from (the disk was rolled back or wiped). A boot ID contains random bits from the last few
//!    starts to prove descent. Peers save a new boot ID or incarnation only after the node's directory check, which
//!    `synod::guide::state` describes.
//! 3. **Inquiry.** The node requests that part of the state from the *other* members ([`Message::Inquire`]). In a
//!    cluster of N with majorities of m, it needs N − m + 1 responses. Every quorum that it belonged to has m − 1 other
//!    members, and `(m − 1) + (N − m + 1) = N` exceeds the N − 1 other members, so at least one response comes from
//!    each such quorum.
//! 4. **Readmission.** The node adopts the highest promises, accepted values and timestamps in the responses, and then
//!    votes again. Until then it refuses to vote, and reports which responses are missing.
//! 5. **Crash-consistent quorums.** Before it sends state, a peer persists the new incarnation, and includes it in every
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
//! (`Recovery::copy`).
//!
//! # Bootstrap
//!
//! An empty disk is correct at bootstrap, and means state loss at any other time. Only an operator can tell which, with
//! `--new` or `synod init`: see `host::bootstrap`. If any contact has state, or has seen this node before, the node
//! recovers.
//!
//! # Messages
//!
//! | message | sender | receiver | purpose |
//! |---|---|---|---|
//! | `Blank` | a node with an empty disk | all peers | repeated until it recovers or bootstraps |
//! | `Memory` | the receiver of a `Blank` | its sender | reports whether it has votes, and may invite it into a new cluster |
//! | `Inquire` | a recovering node | all peers | repeated until enough responses are complete |
//! | `Told` | the receiver of an `Inquire` | its sender | a page of its state, unless it has lost that part too; the boot IDs that it has saved |
//! | `Remember` | the receiver of a stale boot ID | its sender | the newer boot ID |
//! | `Progress` | a node of 0.6.0 | a peer from which it has had no message | reports its progress |
//!
//! `host::admission` has the messages that distinguish two processes with one ID, and `host::comparison` those that
//! detect divergence.
//!
//! # Invariants
//!
//! - A node persists its own boot ID before sending a message with it, and a peer's boot ID before it counts that peer's
//!   vote or sends it state.
//! - A node's own incarnation never decreases, and messages from earlier incarnations are ignored.
//! - A part is recovered only from responses to the current incarnation, sent by nodes that have that part intact and
//!   are not known to have lost state since, neither to this node nor to another responder.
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
//! - A node that starts on an empty directory by mistake and is readmitted there must recover again on its real one.
//! - A single-node cluster has no peer to recover from.

pub mod forced;
mod identity;
pub mod message;
pub mod state;
mod trace;
mod witnesses;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use identity::{DirectoryCheck, Identity};
use log::{error, info, warn};
pub use message::Message;
use message::{Inquiry, InquiryResponse, Page};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use state::{BootId, DurableState, Part, PeerState, Record};

use super::cluster::Stored;
use super::paxos::learner;
use super::quorum::Members;
pub use super::quorum::needed;
use super::types::NodeId;
use super::{Out, Record as AnyRecord};

/// After how many ticks without a response an inquiry is repeated.
const RETRY_TICKS: u64 = 20;

/// The circumstances of a process's start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StartContext {
    /// Whether an empty disk is correct, because the cluster is new.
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
    pub(super) fn begin(&self, context: StartContext, has_lost_log: bool) -> Vec<AnyRecord> {
        let StartContext { is_new, joins, progress, random } = context;
        let boot_id =
            if self.repeats_start() { self.life.repeated(random, progress) } else { self.life.next(random, progress) };
        let mut records = vec![Record::Start { life: boot_id }];
        // After a downgrade, 0.6.0 takes this record for a boot ID that a peer has saved, so it must name this process.
        records.extend(self.repeats_start().then_some(Record::Check { unchecked: Some(boot_id) }));
        let bootstraps = self.is_empty() && is_new;
        // An empty disk may belong to a member that lost its state. So a node that stops being empty because it joins,
        // or because of corruption, must recover all its state.
        let leaves_empty = !self.is_founded && !bootstraps && (joins || has_lost_log || !self.is_empty());
        let had_lost_all = self.forgotten.len() == Part::ALL.len();
        let has_lost_all = leaves_empty || had_lost_all;
        if bootstraps {
            records.push(Record::Found);
        } else if leaves_empty && !had_lost_all {
            records.push(Record::Forget { parts: Part::ALL.into() });
        }
        if has_lost_log && !self.forgotten.contains(&Part::Log) {
            records.push(Record::Forget { parts: [Part::Log].into() });
        }
        if !self.forgotten.is_empty() || has_lost_log || has_lost_all {
            records.push(Record::Renew { incarnation: BootId::renewed(boot_id.incarnation, random, has_lost_all) });
        }
        records.into_iter().map(AnyRecord::Recovery).collect()
    }
}

/// How a node must treat a message, given its sender's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    /// The message counts.
    Counts,
    /// The message is from an earlier boot, or from a node that was rolled back, and must be ignored.
    Forgotten,
    /// The sender knows a newer incarnation of *this* node, which has therefore lost its state.
    Reminded,
}

/// The progress of an inquiry: the other members' responses about one lost part of the state.
#[derive(Debug, Clone, Default)]
struct PendingInquiry {
    /// The members whose responses are complete.
    done: BTreeSet<NodeId>,
    /// For each queried node, the last key name that it has sent, and the tick of the last request to it.
    pending: BTreeMap<NodeId, (Option<Arc<str>>, u64)>,
    /// The log state that each responding node has reported.
    logs: BTreeMap<NodeId, message::Log>,
    /// The nodes whose responses may be incomplete.
    salvaged: BTreeSet<NodeId>,
}

/// The status of a node's recovery, for observers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Status {
    /// This node's boot ID.
    pub life: BootId,
    /// Whether it is empty, and has found no sign of a cluster.
    pub is_blank: bool,
    /// The parts that it may have lost, and the missing responses.
    pub waits: BTreeMap<Part, MissingResponses>,
}

/// The responses that a node needs to recover a part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingResponses {
    /// The members that have not responded yet.
    pub silent: Vec<NodeId>,
    /// How many other members must respond.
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
    inquiries: BTreeMap<Part, PendingInquiry>,
    /// The parts of the state that this node requests although it has not lost them. This covers state that it copies
    /// from the previous acceptors, and a log that it cannot repair.
    copying: BTreeSet<Part>,
    /// For each peer, the request for learned values that goes with the next inquiry about Paxos instances.
    page_requests: BTreeMap<NodeId, learner::Ask>,
    /// The measured latency, in ticks.
    latency_ticks: u64,
    /// The nodes that were rolled back, each with its stale boot ID.
    rolled_back: BTreeMap<NodeId, BootId>,
    /// Whether inquiries request incomplete state too.
    is_forced: bool,
    /// The peers that are running and can be called.
    running: Vec<NodeId>,
    /// The nodes that have responded to the pending inquiries.
    witnesses: BTreeMap<NodeId, witnesses::Witness>,
}

impl Recovery {
    /// Creates the protocol from its persistent state. The caller must first save the records of `Durable::begin`.
    #[must_use]
    pub fn new(id: NodeId, durable: DurableState, rng: Pcg64Mcg) -> Self {
        let mut recovery = Self {
            id,
            durable,
            identity: Arc::default(),
            rng,
            now_ticks: 0,
            inquiries: BTreeMap::new(),
            copying: BTreeSet::new(),
            page_requests: BTreeMap::new(),
            latency_ticks: 0,
            rolled_back: BTreeMap::new(),
            is_forced: false,
            running: Vec::new(),
            witnesses: BTreeMap::new(),
        };
        recovery.update_identity();
        recovery
    }

    /// The durable state.
    #[must_use]
    pub const fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// The identity for this node's messages.
    #[must_use]
    pub(crate) const fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// Whether this node is empty, and has found no sign of a cluster.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.durable.is_empty()
    }

    /// Whether this node is empty, or has lost every part of its state.
    pub(super) fn has_lost_all(&self) -> bool {
        self.is_blank() || self.durable.forgotten.len() == Part::ALL.len()
    }

    /// Records that no peer has saved this start. Only a later sync makes that matter, so the record waits for one.
    pub(super) fn note_unchecked(&mut self, out: &mut Out) {
        let record = Record::Check { unchecked: Some(self.durable.life) };
        self.durable.apply(&record);
        out.note(AnyRecord::Recovery(record));
    }

    /// Records that peers may save this start. Even the earlier messages of this step lack the mark, so they wait too.
    pub(super) fn save_checked(&mut self, out: &mut Out) {
        self.durable.unchecked = None;
        out.save_first(AnyRecord::Recovery(Record::Check { unchecked: None }));
    }

    /// Sets or removes the mark of the directory check on this node's messages.
    pub(super) fn set_directory_check(&mut self, mark: Option<DirectoryCheck>) {
        Arc::make_mut(&mut self.identity).directory_check = mark;
    }

    fn update_identity(&mut self) {
        let renewed = self.durable.heard.iter().filter(|(_, peer)| peer.life.incarnation > 0);
        let incarnations = renewed.map(|(&node, peer)| (node, peer.life.incarnation)).collect();
        let (boot_id, cluster) = (self.durable.life, self.durable.cluster.cluster.clone());
        self.identity = Arc::new(Identity { life: boot_id, incarnations, cluster, ..*self.identity });
    }

    /// Sets whether the start options name no other node.
    pub(super) fn set_lacks_contacts(&mut self, lacks: bool) {
        Arc::make_mut(&mut self.identity).lacks_contacts = lacks;
    }

    /// Sets whether this is a lab node.
    pub(super) fn set_lab(&mut self, is_lab: bool) {
        Arc::make_mut(&mut self.identity).is_lab = is_lab;
    }

    /// Sets the measured latency, in ticks.
    pub(super) const fn set_latency(&mut self, ticks: u64) {
        self.latency_ticks = ticks;
    }

    /// Saves the cluster's identity and acceptors.
    pub(super) fn save_cluster(&mut self, stored: Stored, out: &mut Out) {
        self.save(Record::Cluster(Box::new(stored)), out);
    }

    /// Updates the in-memory state for a new generation. Nothing is saved here, because the generation's record makes
    /// the same change on disk.
    pub(super) fn enter(&mut self, generation: u64) {
        self.durable.cluster.enter(generation);
        self.update_identity();
    }

    fn save(&mut self, record: Record, out: &mut Out) {
        self.durable.apply(&record);
        self.update_identity();
        out.save(AnyRecord::Recovery(record));
    }

    // Incoming identities.

    /// Whether messages with this identity are valid, as far as this node knows. They must not come from a stale boot,
    /// and their sender must not know a later incarnation of this node.
    #[must_use]
    pub fn counts(&self, from: NodeId, identity: &Identity) -> bool {
        let known = identity.incarnations.get(&self.id);
        known.is_none_or(|known| *known <= self.durable.life.incarnation) && self.is_current(from, identity.life)
    }

    /// The stored state of a peer; the default for an unknown one.
    pub(super) fn peer(&self, node: NodeId) -> PeerState {
        self.durable.heard.get(&node).copied().unwrap_or_default()
    }

    /// Whether `boot_id` is the peer's recorded boot ID, or a later one that descends from it without a rollback.
    pub(super) fn is_current(&self, peer: NodeId, boot_id: BootId) -> bool {
        let PeerState { life: newest, progress } = self.peer(peer);
        boot_id == newest || is_newer(boot_id, newest, progress)
    }

    /// On an empty node, discards all records about the cluster of another generation. The nodes of the new generation
    /// may reuse the same IDs.
    pub(super) fn reset_cluster(&mut self, out: &mut Out) {
        for node in self.durable.heard.keys().copied().collect::<Vec<_>>() {
            self.save(Record::Hear { node, heard: PeerState::default() }, out);
        }
        self.save_cluster(Stored::default(), out);
    }

    /// Checks a sender's identity, and saves any new information in it before its message is handled.
    ///
    /// `renewed` gets the nodes that have a newer incarnation than known before. Their earlier messages no longer
    /// count.
    pub(crate) fn hear(
        &mut self,
        from: NodeId,
        identity: &Identity,
        renewed: &mut Vec<NodeId>,
        out: &mut Out,
    ) -> Disposition {
        if self.rejects(from, identity.life, out) {
            return Disposition::Forgotten;
        }
        for (&node, &incarnation) in &identity.incarnations {
            if node == self.id {
                if incarnation > self.durable.life.incarnation {
                    self.on_rollback(incarnation, from, out);
                    return Disposition::Reminded;
                }
            } else if node != from && self.is_new_incarnation(node, incarnation) {
                // Keeps the peer's last known start, because the peer's next boot must descend from that start. If the
                // peer has lost all its state, the start is discarded.
                let known = self.peer(node);
                let has_lost_all = BootId::has_lost_all_between(known.life.incarnation, incarnation);
                let mut peer = if has_lost_all { PeerState::default() } else { known };
                peer.life.incarnation = incarnation;
                self.save(Record::Hear { node, heard: peer }, out);
                renewed.push(node);
            }
        }
        let (boot_id, newest) = (identity.life, self.peer(from).life);
        if boot_id.incarnation > newest.incarnation {
            renewed.push(from);
        }
        if boot_id != newest {
            let heard = PeerState { life: boot_id, progress: boot_id.progress };
            self.save(Record::Hear { node: from, heard }, out);
        }
        Disposition::Counts
    }

    /// Whether a sender's boot ID is stale. If so, sends that node a rollback notice.
    pub(super) fn rejects(&mut self, from: NodeId, boot_id: BootId, out: &mut Out) -> bool {
        let PeerState { life: newest, progress } = self.peer(from);
        if boot_id == newest || !is_stale(boot_id, newest, progress) {
            return false;
        }
        let is_rollback = boot_id.incarnation >= newest.incarnation && boot_id.start >= newest.start;
        // Logged once per boot, because the node may send many messages before it learns of the rollback.
        if is_rollback && self.rolled_back.insert(from, boot_id) != Some(boot_id) {
            warn!("{from} was rolled back: it reports boot ID {boot_id}, but was last seen with {newest}");
        }
        out.send(from, Message::Remember { life: newest, progress });
        true
    }

    /// Handles the discovery that this node was rolled back or wiped: a peer has seen a later state of this node.
    fn on_rollback(&mut self, highest: u64, from: NodeId, out: &mut Out) {
        error!(
            "{from} has seen a later state of this node: this node's disk was rolled back or wiped; recovering from \
             peers"
        );
        if !self.has_lost_all() {
            self.save(Record::RolledBack { witness: from }, out);
        }
        self.renew(Part::ALL.into(), highest, out);
    }

    /// Marks these parts as lost, and takes a new incarnation.
    fn renew(&mut self, parts: BTreeSet<Part>, highest: u64, out: &mut Out) {
        let highest = highest.max(self.durable.life.incarnation);
        let incarnation = BootId::renewed(highest, self.rng.random(), parts.len() == Part::ALL.len());
        self.save(Record::Forget { parts }, out);
        self.save(Record::Renew { incarnation }, out);
        self.inquiries.clear();
    }

    /// Handles a `Remember` message. Returns whether it shows that this node has lost all its state.
    pub(crate) fn on_remember(&mut self, from: NodeId, seen: BootId, progress: u64, out: &mut Out) -> bool {
        let mine = self.durable.life;
        let is_behind = !mine.accounts_for(seen) || lacks_batches(mine, seen, progress);
        self.recover_if_behind(is_behind, seen, from, out);
        is_behind
    }

    /// Records a peer's progress.
    pub(crate) fn on_progress(&mut self, from: NodeId, batches: u64, out: &mut Out) {
        let Some(peer) = self.durable.heard.get_mut(&from) else { return };
        if batches > peer.progress {
            peer.progress = batches;
            // This record is not synced. A sync would raise this node's own batch count, each peer would then sync that
            // new count, and the syncs would never stop.
            out.note(AnyRecord::Recovery(Record::Hear { node: from, heard: *peer }));
        }
    }

    // Bootstrap.

    /// Begins the recovery of an empty node, because this peer belongs to an existing cluster.
    pub(super) fn on_existing_cluster(&mut self, peer: NodeId, out: &mut Out) {
        info!("{peer} belongs to an existing cluster and this node has no state; recovering from the members");
        self.renew(Part::ALL.into(), 0, out);
    }

    /// Records that this empty node is an initial member of a new cluster.
    pub(super) fn on_bootstrap(&mut self, out: &mut Out) {
        self.save(Record::Found, out);
    }

    // Time.

    /// One tick (10 ms) has passed. Returns whether [`Recovery::ask`] has anything to do, which is rare.
    #[must_use]
    pub(crate) fn on_tick(&mut self) -> bool {
        self.now_ticks += 1;
        if self.inquiries.is_empty() {
            self.witnesses.clear();
        }
        self.requested_parts().next().is_some()
    }

    /// Sends the inquiries that are due in this tick, about each part to its `members`.
    pub(crate) fn ask(&mut self, members: impl Fn(Part) -> Members, out: &mut Out) {
        for part in self.requested_parts().collect::<Vec<_>>() {
            members(part).others(self.id).for_each(|to| self.inquire(part, to, out));
        }
    }

    /// The parts of the state that this node requests from its peers.
    fn requested_parts(&self) -> impl Iterator<Item = Part> + '_ {
        self.durable.forgotten.union(&self.copying).copied()
    }

    pub(super) fn wants(&self, part: Part) -> bool {
        self.requested_parts().any(|wanted| wanted == part)
    }

    /// Sets whether no peer can supply the log's corrupt entries. The node then requests the state of its peers' logs.
    pub(super) fn set_repair_stuck(&mut self, is_stuck: bool) {
        if is_stuck {
            self.copying.insert(Part::Log);
        } else if self.copying.remove(&Part::Log) {
            self.inquiries.remove(&Part::Log);
        }
    }

    /// Treats the log as lost. The new incarnation voids this node's acceptance of the entries that it cannot repair.
    pub(super) fn give_up_log(&mut self, out: &mut Out) {
        warn!("no reachable node has the corrupt log entries; recovering the log from the members");
        self.set_repair_stuck(false);
        self.renew([Part::Log].into(), 0, out);
    }

    /// Sends an inquiry about a part, if one is due.
    pub(super) fn inquire(&mut self, part: Part, to: NodeId, out: &mut Out) {
        let now = self.now_ticks;
        let inquiry = self.inquiries.entry(part).or_default();
        // An inquiry about the log is repeated even to members that have already responded, because the log may grow
        // and its membership may change during recovery.
        if part != Part::Log && inquiry.done.contains(&to) {
            return;
        }
        let (_, sent_ticks) = inquiry.pending.entry(to).or_insert((None, 0));
        if *sent_ticks == 0 || *sent_ticks + RETRY_TICKS + 3 * self.latency_ticks <= now {
            self.inquire_again(part, to, out);
        }
    }

    /// Immediately repeats the request for the pending page of a part of the state.
    pub(super) fn inquire_again(&mut self, part: Part, to: NodeId, out: &mut Out) {
        let Some(inquiry) = self.inquiries.get_mut(&part) else { return };
        let Some((after, sent_ticks)) = inquiry.pending.get_mut(&to) else { return };
        *sent_ticks = self.now_ticks.max(1);
        let learn = self.page_requests.get(&to).filter(|_| part == Part::Single).cloned().map(Box::new);
        let incarnation = self.durable.life.incarnation;
        let inquiry = Inquiry { part, incarnation, after: after.clone(), learn, is_forced: self.is_forced };
        out.send(to, Message::Inquire(inquiry));
    }

    /// Sets the catch-up request that accompanies the next inquiry to a peer.
    pub(super) fn set_page_request(&mut self, peer: NodeId, request: Option<learner::Ask>) {
        match request {
            Some(request) => self.page_requests.insert(peer, request),
            None => self.page_requests.remove(&peer),
        };
    }

    /// Starts copying the Paxos instances from the acceptors, although this node has not lost its own.
    pub(super) fn copy_instances(&mut self) {
        self.copying.insert(Part::Single);
    }

    /// Discards the responses about Paxos instances, registers and keys, because the acceptors have changed. If
    /// `copies` is set, this node is a new acceptor, and requests that state although it has lost nothing. The copying
    /// of the hash table's keys continues after the handoff, because the hash table has no quorums that would make up
    /// for a node without its keys.
    pub(crate) fn copy(&mut self, copies: bool) {
        self.inquiries.retain(|part, _| !part.is_copied());
        self.copying.retain(|part| !part.is_founders());
        self.copying.extend(Part::ALL.into_iter().filter(|part| copies && part.is_copied()));
    }

    /// Stops copying each intact part of the state once the responding nodes intersect every majority of the previous
    /// acceptors. Returns whether all parts are copied.
    pub(super) fn finish_copying(&mut self, previous: &Members) -> bool {
        for part in Part::ALL.into_iter().filter(|part| part.is_copied() && !self.durable.forgotten.contains(part)) {
            let has = |node: &NodeId| *node == self.id || self.has_responded(part, *node);
            if self.copying.contains(&part)
                && previous.iter().filter(has).count() >= previous.blocking()
                && !self.awaits_keys(part, previous)
            {
                self.copying.remove(&part);
            }
        }
        self.requested_parts().all(|part| !part.is_copied())
    }

    fn has_responded(&self, part: Part, node: NodeId) -> bool {
        self.inquiries.get(&part).is_some_and(|inquiry| inquiry.done.contains(&node))
    }

    /// A key has three copies at most, which a quorum may miss. So every running node must send its keys.
    fn awaits_keys(&self, part: Part, nodes: &Members) -> bool {
        part == Part::Overlay && self.running.iter().any(|it| nodes.contains(*it) && !self.has_responded(part, *it))
    }

    /// Sets the peers that are running and can be called.
    pub(super) fn set_running(&mut self, running: Vec<NodeId>) {
        self.running = running;
    }

    /// Whether a page is the response to a pending inquiry. The caller merges its content before
    /// [`Recovery::take_page`].
    #[must_use]
    pub(crate) fn expects(&self, from: NodeId, response: &InquiryResponse) -> bool {
        let inquiry = self.inquiries.get(&response.part).and_then(|inquiry| inquiry.pending.get(&from));
        self.wants(response.part)
            && response.incarnation == self.durable.life.incarnation
            && inquiry.is_some_and(|(after, _)| *after == response.after)
    }

    /// Records a page, and requests the next one.
    pub(crate) fn take_page(&mut self, from: NodeId, response: InquiryResponse, out: &mut Out) {
        let InquiryResponse { part, page, is_salvaged, is_directory_check, .. } = response;
        if is_directory_check {
            self.discard_responses_of(from);
        }
        let (now, Some(inquiry)) = (self.now_ticks, self.inquiries.get_mut(&part)) else { return };
        if is_salvaged {
            inquiry.salvaged.insert(from);
        } else if matches!(page, Some(Page::Log(_))) {
            inquiry.salvaged.remove(&from);
        }
        let next = match page {
            // The peer has sent no content. It is not marked as done, because it may be able to send this part later.
            None => return,
            Some(Page::Single { rows, more: true }) => rows.last().map(|(instance, _)| Arc::from(instance.as_str())),
            Some(Page::Held { rows, more: true }) => rows.last().map(|(name, _)| name.clone()),
            Some(Page::Keys { rows, more: true }) => rows.last().map(|item| Arc::from(item.key.as_str())),
            Some(Page::Log(log)) => {
                inquiry.logs.insert(from, *log);
                None
            }
            Some(_) => None,
        };
        if let Some(after) = next {
            inquiry.pending.insert(from, (Some(after), now));
            self.inquire_again(part, from, out);
        } else {
            inquiry.done.insert(from);
        }
    }

    /// Whether enough members have responded completely.
    #[must_use]
    pub(crate) fn has_enough_responses(&self, part: Part, members: &Members) -> bool {
        let Some(inquiry) = self.inquiries.get(&part).filter(|_| self.wants(part)) else { return false };
        let intact = inquiry.done.difference(&inquiry.salvaged);
        intact.filter(|node| members.contains(**node) && **node != self.id).count() >= needed(members)
            && !self.awaits_keys(part, members)
    }

    /// Whether all other nodes in `nodes` have responded completely, intact or not.
    pub(super) fn have_all_responded(&self, part: Part, nodes: &Members) -> bool {
        nodes.others(self.id).all(|node| self.has_responded(part, node))
    }

    /// The intact logs in the responses.
    pub fn logs(&self) -> impl Iterator<Item = (NodeId, &message::Log)> {
        let inquiry = self.inquiries.get(&Part::Log);
        self.all_logs().filter(move |(node, _)| inquiry.is_some_and(|inquiry| !inquiry.salvaged.contains(node)))
    }

    /// All logs in the responses, including incomplete ones.
    pub(super) fn all_logs(&self) -> impl Iterator<Item = (NodeId, &message::Log)> {
        let logs = self.inquiries.get(&Part::Log).map(|inquiry| &inquiry.logs);
        logs.into_iter().flatten().map(|(&node, log)| (node, log))
    }

    /// The most up-to-date log in the responses.
    pub(crate) fn newest_log(&self) -> Option<&message::Log> {
        self.logs().map(|(_, log)| log).max_by_key(|log| log.rank())
    }

    /// Marks a part of the state as lost again. Only valid if this node has not voted since it recovered that part.
    pub(super) fn withdraw_recovery(&mut self, part: Part, out: &mut Out) {
        self.save(Record::Forget { parts: [part].into() }, out);
    }

    /// Marks a part as recovered.
    pub(crate) fn recovered(&mut self, part: Part, out: &mut Out) {
        info!("recovered state '{part}'");
        self.inquiries.remove(&part);
        self.copying.remove(&part);
        self.save(Record::Recover { part }, out);
    }

    /// Sets the restart count after a new generation, a restart or a reset. Earlier responses no longer count.
    pub(crate) fn set_restart_count(&mut self, restarts: u64) {
        Arc::make_mut(&mut self.identity).restarts = restarts;
        self.discard_responses();
    }

    /// Discards all responses, so that every node is queried again.
    pub(super) fn discard_responses(&mut self) {
        self.inquiries.clear();
    }

    /// The status, for observers.
    #[must_use]
    pub(crate) fn status(&self, members: impl Fn(Part) -> Members) -> Status {
        let missing = |part: &Part| {
            let members = members(*part);
            let done = self.inquiries.get(part).map(|inquiry| &inquiry.done);
            let silent = members.others(self.id).filter(|node| done.is_none_or(|done| !done.contains(node))).collect();
            (*part, MissingResponses { silent, needed: needed(&members) })
        };
        let waits = self.durable.forgotten.iter().map(missing).collect();
        Status { life: self.durable.life, is_blank: self.is_blank(), waits }
    }
}

/// Adds a node to a set, or removes it.
pub(crate) fn set_contains(set: &mut BTreeSet<NodeId>, node: NodeId, contains: bool) {
    _ = if contains { set.insert(node) } else { set.remove(&node) };
}

/// Whether `boot_id` is a valid successor of `newest`, the peer's last known boot ID. `progress` is the number of
/// batches that the peer had synced in boot `newest`.
fn is_newer(boot_id: BootId, newest: BootId, progress: u64) -> bool {
    boot_id.accounts_for(newest)
        && (boot_id.incarnation > newest.incarnation || boot_id.start > newest.start)
        && !lacks_batches(boot_id, newest, progress)
}

/// Omits timing and randomness, for the model checker.
#[cfg(feature = "testing")]
impl std::hash::Hash for Recovery {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        self.durable.hash(hasher);
        for (part, PendingInquiry { done, pending, .. }) in &self.inquiries {
            (part, done).hash(hasher);
            pending.iter().for_each(|(node, (after, _))| (node, after).hash(hasher));
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Recovery {
    /// Whether a part may have lost data, so that its protocol must not vote.
    #[must_use]
    pub fn is_lost(&self, part: Part) -> bool {
        mutant!(ForgottenVotes => return false);
        self.is_blank() || self.durable.forgotten.contains(&part)
    }

    /// Discards a peer's responses after that peer has lost its state, and queries it again. The responses no longer
    /// count, because the peer has also lost its record of this node's incarnation.
    pub(crate) fn renewed(&mut self, node: NodeId) {
        mutant!(EarlierAnswersCount => return);
        for PendingInquiry { done, pending, logs, salvaged } in self.inquiries.values_mut() {
            salvaged.remove(&node);
            done.remove(&node);
            pending.remove(&node);
            logs.remove(&node);
        }
    }

    /// Crash-consistent quorums: a node learns of a new incarnation from any peer, not only from the node itself.
    fn is_new_incarnation(&self, node: NodeId, incarnation: u64) -> bool {
        mutant!(IncarnationsUntold => return false);
        incarnation > self.peer(node).life.incarnation
    }

    /// If a peer has seen a later boot ID of this node than the node's own, the node has lost state and must recover
    /// all parts.
    fn recover_if_behind(&mut self, is_behind: bool, seen: BootId, from: NodeId, out: &mut Out) {
        mutant!(GoneBackUntold => return);
        if is_behind {
            self.on_rollback(seen.incarnation, from, out);
        }
    }
}

impl DurableState {
    /// A start counts only once it has passed its directory check. Otherwise an old copy could catch up with the starts
    /// and batches that it lacks while it waits for its witness. The first start always counts, because a node relies on
    /// it to tell a rollback from another cluster's notice.
    fn repeats_start(&self) -> bool {
        mutant!(UncheckedStartCounts => return false);
        self.is_unchecked() && self.life.start > 1
    }
}

/// Whether the start `later` has found fewer than the `progress` batches that the start `earlier` had synced. Only the loss
/// of all state accounts for that: a node that has lost one part still votes with the others.
fn lacks_batches(later: BootId, earlier: BootId, progress: u64) -> bool {
    mutant!(PartialLossHidesRollback if later.incarnation > earlier.incarnation => return false);
    later.start > earlier.start
        && later.progress_after(earlier) < progress
        && !BootId::has_lost_all_between(earlier.incarnation, later.incarnation)
}

/// Whether a message must be ignored, because its boot ID is neither the newest known one nor a valid successor.
fn is_stale(boot_id: BootId, newest: BootId, progress: u64) -> bool {
    mutant!(EarlierLifeHeard => return false);
    !is_newer(boot_id, newest, progress)
}

#[cfg(test)]
pub(crate) mod tests;
