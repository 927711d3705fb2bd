//! The eventual board: an eventually consistent message board. Every node serves requests from local state, and all
//! replicas converge.
//!
//! # Protocol
//!
//! A client may post, modify or delete at any node. That node, the operation's *server*, persists the operation,
//! responds, and propagates it. It does not coordinate with other nodes, so the board stays available on a single node,
//! but replicas may diverge temporarily.
//!
//! Each operation has a [`Stamp`]: (Lamport clock, server). The clock is one above the highest that the server has
//! seen, so an operation is ordered after all that its server knew. A post's stamp is the permanent ID of its entry.
//! For each entry one operation *wins*, regardless of arrival order (`Operation::beats`): a delete beats every write,
//! and between writes the higher stamp wins (last writer wins). Merging is thus commutative, associative and
//! idempotent, and nodes with the same operations have the same board.
//!
//! Three mechanisms make the replicas converge:
//!
//! 1. *Propagation*. A node broadcasts an operation in the step that accepts it. The message identifies the server's
//!    previous operation, so a receiver can detect a gap and request a repair.
//! 2. *Anti-entropy*. Each node polls its peers in turn for missing operations. Its *version vector* holds, per server,
//!    the clock up to which it *covers* all operations. The peer returns the winning operations beyond that vector in
//!    pages, ordered by entry. Only after the last page does the requester advance its vector, to the peer's vector as
//!    of the first page; before that its state is incomplete. (Pages are ordered by entry because an entry's position
//!    is stable. In stamp order, a delete with a lower stamp than the write that it beats could move its entry into the
//!    range already sent, and the receiver would miss it.)
//! 3. *Tombstones*. A delete leaves a tombstone, which is replicated like any operation. A node garbage-collects it
//!    once every member is known to cover both the delete and the post. A late operation on that entry is still
//!    recognised as obsolete, because an absent entry whose post is covered must have been deleted. Above
//!    [`Options::tombstones`], the oldest tombstones are collected early. A second vector, `forgotten`, covers all
//!    deletes whose tombstones were collected.
//!
//! # Full state transfer
//!
//! A node that does not cover a peer's `forgotten` vector *has been away longer than tombstones are retained*, and
//! cannot determine what it lacks. It requests all winning operations from that peer ([`message::Ask::whole`]), removes
//! the entries that the peer covers but does not have, and sends the peer nothing until then. If tombstones are
//! collected early between two pages, the transfer restarts ([`message::Tell::era`]). Otherwise it could miss a delete:
//! if the peer did not cover the entry's post at the first page, and had collected its tombstone by the last, the
//! requester would cover the delete but keep the entry forever.
//!
//! A node that learns of operations of its own that it has lost requests the full state from every peer. Until it
//! covers those operations it rejects client writes. `recovery.rs` explains how a recovery loses no post.
//!
//! # Membership
//!
//! Each node takes the membership from its own replicated log ([`Eventual::meet`]). A removed member no longer delays
//! tombstone collection. If it is running, the handoff fetches its board once more. A new member needs a full state
//! transfer, and rejects client writes until it has received the board, because it may have the ID of a member that
//! lost its disk. Nodes may safely learn of a membership change at different times: a node that collects a tombstone
//! that some member has not seen reports this in `forgotten`, as usual.
//!
//! # Messages
//!
//! | message | sender | purpose |
//! |---|---|---|
//! | `Spread` | an operation's server, to all peers | propagates a client operation |
//! | `Have` | the receiver of a `Spread` | acknowledges it, so that tombstones can be collected sooner |
//! | `Ask` | every node, to each peer in turn | requests missing operations; also sent on detecting a gap |
//! | `Tell` | the receiver of an `Ask` | returns a page of winning operations |
//!
//! Every message also carries its sender's progress ([`message::Have`]). Any message may be lost, duplicated or
//! delayed.
//!
//! # Invariants
//!
//! - Nodes that can communicate for long enough converge. A node replicates all its visible entries, covered or not.
//! - A node's state reflects every operation that it covers: the operation won, another operation on its entry won, or
//!   the entry was deleted.
//! - An operation is durable before it is sent or acknowledged, and so is a version vector before it is reported.
//! - A server's stamps increase and are never reused, even after a crash.
//! - A deleted entry never reappears: no write beats a delete, and a tombstone is collected only when it is no longer
//!   needed. (A node that detects state loss may show the entry until it has received its peers' state.)
//! - No stamp wins forever: one message raises a node's clock by at most `MAX_LEAP`, and an operation beyond that is
//!   ignored. Correct nodes' clocks never differ by that much, and if they did, each message would narrow the
//!   difference. Clocks are therefore never exhausted, and every entry can be modified again.
//!
//! # Caveats
//!
//! - The sides of a partition show different boards, and of two concurrent modifications of an entry, one is lost when
//!   the partition heals. The replicated board avoids this, at the cost of a majority for every write.
//! - A delete beats even a concurrent modification with a higher stamp. If the highest stamp won instead, an entry
//!   could reappear after a client saw it deleted.
//! - A node whose data directory was wiped or rolled back detects this when a peer knows later operations from it.
//!   Operations that it accepted in between, with reused stamps, are lost. If it accepted more than it had lost, it
//!   cannot detect the loss. Nodes then have equal version vectors but different boards: they exchange all entries, and
//!   an entry that one of them covers but does not have is deleted on the others too.
//! - If a node is removed while it is cut off, the operations that it has not propagated exist only on its disk. They
//!   are propagated if the node rejoins.
//! - Limits are enforced by the node that accepts an operation, so the merged board can exceed them, by up to a factor
//!   of [`Options::merged`]. Beyond that a node ignores operations, and ends a repair without covering them.

mod anti_entropy;
pub mod board;
pub mod message;
mod recovery;
mod refusal;
pub mod state;
mod trace;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;

use anti_entropy::Repair;
use board::{Board, Tombstone};
pub use message::Message;
use message::{Ask, Have, Spread, Tell};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
pub use refusal::Refusal;
use state::{DurableState, Operation, Stamp};
pub use synod_api::eventual as methods;

use super::Out;
use super::clock::VectorClock;
use super::description::Description;
use super::quorum::{Configuration, Members};
use super::recovery::state::Part;
use super::registry::state::Persistent as _;
use super::registry::{Protocol, Recoverable, Registered, Start, Steps};
use super::types::{NodeId, RequestId};
use crate::capacity::{self, Usage};

/// The maximum increase of a node's clock per message.
pub(crate) const MAX_LEAP: u64 = 1 << 20;
/// The maximum clock value.
pub(crate) const MAX_CLOCK: u64 = 1 << 61;

/// How far the clock advances after each state loss, so that it skips the stamps that the node may have used before.
const STATE_LOSS_LEAP: u64 = 1 << 12;

/// The board's anti-entropy intervals and size limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The anti-entropy interval while some node may lack operations, in ticks. Each request goes to the next peer.
    pub gossip_ticks: u64,
    /// The anti-entropy interval while all nodes are in sync, in ticks.
    pub idle_ticks: u64,
    /// The maximum number of operations per page.
    pub page: usize,
    /// The maximum text size per page, in bytes.
    pub page_bytes: usize,
    /// The maximum number of tombstones. Beyond this limit, the node collects tombstones even if some members have not
    /// seen their deletes.
    pub tombstones: usize,
    /// The longest text, in bytes.
    pub text_bytes: usize,
    /// The maximum number of entries, tombstones included. The node rejects posts beyond it.
    pub entries: usize,
    /// The maximum total size of all texts, in bytes. The node rejects posts and modifications beyond it.
    pub bytes: usize,
    /// The factor by which operations from other nodes may exceed `entries` and `bytes`.
    pub merged: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            gossip_ticks: 20,
            idle_ticks: 100,
            page: 256,
            page_bytes: 512 << 10,
            tombstones: 10_000,
            text_bytes: 64 << 10,
            entries: 100_000,
            bytes: 32 << 20,
            merged: 4,
        }
    }
}

/// The status of a node's board.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The logical clock: the highest seen.
    pub clock: u64,
    /// The version vector.
    pub versions: VectorClock,
    /// A hash of the visible entries.
    pub digest: u64,
    /// The number of visible entries.
    pub posts: usize,
    /// The number of tombstones.
    pub tombstones: usize,
    /// The number of winning operations that some member is not known to have.
    pub pending: usize,
    /// The number of the last local change.
    pub changes: u64,
    /// Whether this node needs a full state transfer from some peer before it sends to that peer, because it was away
    /// too long, has lost state, or has just joined.
    pub astray: bool,
}

/// The state of the eventual board on one node.
#[derive(Debug, Clone)]
pub struct Eventual {
    id: NodeId,
    members: Members,
    options: Options,
    board: Board,
    clock: u64,
    /// The last reported progress of each other node.
    known: BTreeMap<NodeId, Have>,
    /// The running repairs, by peer.
    repairs: BTreeMap<NodeId, Repair>,
    /// Set if this node has lost operations that it issued itself: the highest clock among them, as reported by peers.
    lost: Option<u64>,
    recovery: recovery::Recovery,
    /// During a handoff, the previous members. They only serve repairs.
    previous: Option<Members>,
    /// A change of this number makes peers restart the repairs that they are receiving from this node. It is raised
    /// whenever such a peer could miss a delete, for example when a tombstone is collected early or the members change.
    era: u64,
    /// The stable version vector and the number of remaining tombstones at the last collection.
    last_collection: (VectorClock, usize),
    next_repair: u64,
    next_peer: usize,
    now_ticks: u64,
    poll_at: u64,
}

impl Steps for Eventual {
    fn usage(&self) -> Vec<Usage> {
        let entries = capacity::EVENTUAL_POSTS.usage(self.board.len(), self.options.entries);
        vec![entries, capacity::EVENTUAL_BYTES.usage(self.board.bytes(), self.options.bytes)]
    }

    fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        if self.previous.is_some() && self.now_ticks.is_multiple_of(self.options.gossip_ticks.max(1)) {
            self.repeat_requests_to_removed(out);
        }
        if self.now_ticks < self.poll_at || self.members.len() < 2 || !self.is_member() {
            return;
        }
        let pause = if self.is_in_sync() { self.options.idle_ticks } else { self.options.gossip_ticks };
        self.poll_at = self.now_ticks + pause.max(1);
        self.next_peer = (self.next_peer + 1) % (self.members.len() - 1);
        let Some(peer) = self.members.others(self.id).nth(self.next_peer) else { return };
        self.repair(peer, out);
    }

    /// Updates the members. A node that is not a member does not take part in replicating the board.
    fn meet(&mut self, members: &Members, out: &mut Out) {
        if !self.is_new_membership(members) {
            return;
        }
        self.members = members.clone();
        // If a removed node returns, its earlier progress must not count, because it may have lost its disk.
        self.known.retain(|peer, _| members.contains(*peer));
        self.repairs.retain(|peer, _| members.contains(*peer));
        // If only removed members knew of the operations that this node has lost, stop waiting for those operations.
        let covered = self.board.durable().versions.of(self.id);
        self.lost = self.lost.and_then(|_| self.own_clock_at_peers()).filter(|own| *own > covered);
        self.advance_recovery(!self.recovery.awaits_readmission, out);
        // Tombstone collection no longer waits for a removed node. If that node rejoins, it may have missed deletes, so
        // its running repair must restart.
        self.era += 1;
        self.poll_at = self.now_ticks + 1;
        self.collect_tombstones(out);
    }

    fn set_live(&mut self, is_live: &dyn Fn(NodeId) -> bool) {
        self.recovery.live.clear();
        self.recovery.live.extend(self.members.others(self.id).filter(|peer| is_live(*peer)));
    }

    /// When a handoff begins, the boards that this node received earlier no longer count: they may lack later posts.
    fn set_acceptors(&mut self, acceptors: &Configuration, _: &mut Out) {
        self.previous.clone_from(&acceptors.previous);
        match self.previous {
            Some(_) => self.discard_sources(),
            None => self.repairs.retain(|peer, _| self.members.contains(*peer)),
        }
    }

    /// There are no pending requests to abandon, because clients get their response at once.
    fn abandon(&mut self, _: &mut Out) {}

    fn is_blank(&self) -> bool {
        self.board.durable().is_blank()
    }

    fn changes(&self) -> u64 {
        self.board.durable().changes
    }

    fn check_invariants(&self) {
        if self.board.len() < 64 {
            self.board.check_invariants(self.clock);
        }
    }
}

impl Protocol for Eventual {
    const NAME: &'static str = "eventual";
    type Options = Options;
    type Message = Message;
    type Ask = Infallible;
    type Done = Infallible;
    type Memory = DurableState;

    fn new(start: Start<'_>, options: Options, durable: DurableState, mut rng: Pcg64Mcg) -> Self {
        let Start { id, founders, members, recovery } = start;
        let clock = durable.clock();
        let mut eventual = Self {
            id,
            options,
            board: Board::new(durable),
            clock,
            known: BTreeMap::new(),
            repairs: BTreeMap::new(),
            lost: None,
            recovery: recovery::Recovery::default(),
            previous: None,
            era: rng.random::<u64>() >> 2,
            last_collection: Default::default(),
            // Repair IDs start at random, so that a response meant for an earlier incarnation matches no repair.
            next_repair: rng.random::<u64>() >> 2,
            next_peer: rng.random_range(0..members.len()),
            now_ticks: 0,
            poll_at: rng.random_range(1..=options.gossip_ticks.max(1)),
            members: members.clone(),
        };
        // If the board may be incomplete, the node needs a state transfer from its peers before it accepts client
        // writes. This includes an empty disk, because it may have been wiped.
        if recovery.forgotten.contains(&Part::Board) || !recovery.is_founded {
            // The store has already reset the version vector. The entries that the node has received since then are
            // kept.
            eventual.await_boards(recovery.life.count());
            eventual.recovery.has_log = recovery.is_founded && !recovery.forgotten.contains(&Part::Log);
        } else if !founders.contains(id) {
            eventual.await_board_if_blank();
        }
        eventual
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        if from == self.id || !self.members.contains(from) {
            if let Message::Tell(tell) = message
                && self.repairs.contains_key(&from)
            {
                self.advance_clock(tell.have.clock);
                return self.on_tell(from, tell, out);
            }
            return out.ignore(from, "eventual board messages are accepted only from other members");
        }
        let (Message::Spread(Spread { have, .. })
        | Message::Have(have)
        | Message::Ask(Ask { have, .. })
        | Message::Tell(Tell { have, .. })) = &message;
        self.record_progress(from, have);
        match message {
            Message::Spread(spread) => self.on_spread(from, spread, out),
            Message::Have(_) => {}
            Message::Ask(ask) => self.on_ask(from, ask, out),
            Message::Tell(tell) => self.on_tell(from, tell, out),
        }
        self.collect_tombstones(out);
    }

    fn hears(&self, from: NodeId, founders: &Members, _: &Members) -> bool {
        founders.contains(from) || self.members.contains(from) || self.repairs.contains_key(&from)
    }

    /// Continues the previous board's change numbers; otherwise a client that watches from an old number would miss
    /// changes.
    fn follow(&mut self, before: &Self, out: &mut Out) {
        self.board.continue_numbering(before.board.durable().changes_once_forgotten());
        self.save(out);
    }

    fn ask(&mut self, _: RequestId, ask: Infallible, _: u64, _: &mut Out) {
        match ask {}
    }

    fn disk_full_result(ask: &Infallible) -> Infallible {
        match *ask {}
    }

    fn withheld(done: Infallible, _: bool) -> Infallible {
        done
    }

    fn weight(message: &Message) -> usize {
        message.weight()
    }

    fn is_upkeep(message: &Message) -> bool {
        match message {
            Message::Ask(ask) => !ask.whole && ask.after.is_none(),
            Message::Have(_) => true,
            Message::Tell(tell) => !tell.whole && tell.operations.is_empty(),
            Message::Spread(_) => false,
        }
    }

    fn about(message: &Message, method: &'static str) -> Description {
        message.about(method)
    }

    fn about_done(done: &Infallible) -> String {
        match *done {}
    }
}

impl Recoverable for Eventual {
    fn part(&self) -> Option<Part> {
        Some(Part::Board)
    }

    /// Keeps the entries, and resets the version vectors.
    fn on_state_loss(&mut self, losses: u64, _: &mut Out) {
        let mut durable = self.board.durable().clone();
        durable.forget();
        self.board = Board::new(durable);
        self.repairs.clear();
        self.await_boards(losses);
    }

    fn founded(&mut self) {
        self.recovery = recovery::Recovery::default();
    }

    fn set_recovering(&mut self, is_recovering: bool, _: u64) {
        self.recovery.awaits_readmission = is_recovering;
    }

    /// Discards the last reported version vector of a peer that has lost its state. This node then stops waiting for
    /// lost operations that only that peer had.
    fn renewed(&mut self, node: NodeId) {
        self.known.remove(&node);
        self.lost = self.lost.map(|_| self.own_clock_at_peers().unwrap_or(0));
        self.repairs.remove(&node);
        self.discard_sources();
        self.era += 1;
    }

    /// Recovery is complete only once this node has its own operations again. The node advances its clock in the first
    /// stage of recovery, but persists the clock only when the second stage ends. If recovery ended earlier, a restart
    /// could make the node reuse a lost stamp.
    fn recovered(&mut self, _: u64, out: &mut Out) -> bool {
        self.advance_recovery(true, out);
        self.copy_from(&Vec::from_iter(self.awaited()), out);
        self.is_recovery_complete()
    }
}

impl Eventual {
    // Client operations.

    /// Adds a post. The stamp is the id of the new entry; the client may get it once the records of this step are
    /// saved.
    ///
    /// # Errors
    /// The reason why nothing was changed.
    pub fn post(&mut self, text: &str, out: &mut Out) -> Result<Stamp, Refusal> {
        self.submit(None, Some(text), out)
    }

    /// Replaces the text of an entry. Returns the operation's stamp.
    ///
    /// # Errors
    /// The reason why nothing was changed.
    pub fn modify(&mut self, id: Stamp, text: &str, out: &mut Out) -> Result<Stamp, Refusal> {
        self.submit(Some(id), Some(text), out)
    }

    /// Deletes an entry. Returns the operation's stamp.
    ///
    /// # Errors
    /// The reason why nothing was changed.
    pub fn delete(&mut self, id: Stamp, out: &mut Out) -> Result<Stamp, Refusal> {
        self.submit(Some(id), None, out)
    }

    fn submit(&mut self, id: Option<Stamp>, text: Option<&str>, out: &mut Out) -> Result<Stamp, Refusal> {
        if !self.is_member() {
            return Err(Refusal::NoMember);
        }
        if self.is_newcomer() {
            return Err(match (self.recovery.pending_leaps > 0, self.members.len()) {
                (false, _) => Refusal::Newcomer,
                (true, 1) => Refusal::Alone,
                (true, _) => Refusal::Blank,
            });
        }
        if let Some(id) = id
            && self.board.text(id).is_none()
        {
            return Err(Refusal::Unknown { id });
        }
        if let Some(text) = text {
            self.check_capacity(text.len(), id.is_none())?;
        }
        if self.lacks_own_operations() {
            return Err(Refusal::Forgetful);
        }
        if self.clock >= MAX_CLOCK {
            return Err(Refusal::Spent);
        }
        Ok(self.issue_operation(id, text.map(Arc::from), out))
    }

    /// Persists a local operation, and propagates it.
    fn issue_operation(&mut self, id: Option<Stamp>, text: Option<Arc<str>>, out: &mut Out) -> Stamp {
        let (covered, stamp) = (self.board.durable().versions.of(self.id), self.next_stamp());
        // No version vector may cover a provisional operation.
        let (previous, covered) =
            if self.recovery.is_provisional { (stamp.clock, covered) } else { (covered, stamp.clock) };
        self.clock = self.clock.max(stamp.clock);
        let operation = Operation { id: id.unwrap_or(stamp), stamp, text };
        self.board.put(&operation, false);
        self.board.cover(self.id, covered);
        self.save(out);
        let have = self.progress();
        for to in self.members.others(self.id) {
            if !self.needs_full_state_from(to) {
                let spread = Spread { have: have.clone(), previous, operation: operation.clone() };
                out.send(to, Message::Spread(spread));
            }
        }
        self.poll_at = self.poll_at.min(self.now_ticks + self.options.gossip_ticks);
        self.collect_tombstones(out);
        stamp
    }

    fn check_capacity(&self, bytes: usize, is_new: bool) -> Result<(), Refusal> {
        let Options { text_bytes, entries, bytes: all_bytes, .. } = self.options;
        if bytes > text_bytes {
            return Err(Refusal::TooLarge { bytes, most: text_bytes });
        }
        if self.board.bytes() + bytes > all_bytes || (is_new && self.board.len() >= entries) {
            return Err(Refusal::Full { entries: self.board.len(), bytes: self.board.bytes() });
        }
        Ok(())
    }

    // Messages.

    /// Records the sender's progress, which every message contains.
    fn record_progress(&mut self, from: NodeId, have: &Have) {
        self.advance_clock(have.clock);
        let own = have.versions.of(self.id).min(self.clock);
        if own > self.board.durable().versions.of(self.id) {
            if self.lost.is_none() {
                // Cancels the running repairs. Completing them would advance the version vector past operations that
                // this node has not received.
                self.repairs.clear();
                self.discard_sources();
            }
            self.recovery.is_provisional = true;
            self.lost = self.lost.max(Some(own));
        }
        self.known.insert(from, have.clone());
    }

    fn on_spread(&mut self, from: NodeId, spread: Spread, out: &mut Out) {
        let Spread { previous, operation, .. } = spread;
        if operation.stamp.server != from {
            return out.ignore(from, "the operation did not originate at the sender");
        }
        if let Err(reason) = self.validate(&operation) {
            return out.ignore(from, reason);
        }
        if previous == operation.stamp.clock {
            self.board.put(&operation, false);
            self.save(out);
        } else if self.has_gap(from, previous) {
            return self.repair(from, out);
        } else if !self.board.durable().versions.covers(operation.stamp) {
            self.board.put(&operation, false);
            self.board.cover(from, operation.stamp.clock);
            self.save(out);
        }
        out.send(from, Message::Have(self.progress()));
    }

    /// Checks whether a correct node can have sent this operation.
    fn validate(&self, operation: &Operation) -> Result<(), &'static str> {
        let Operation { id, stamp, text } = operation;
        if stamp.clock > self.clock || id.clock > self.clock {
            return Err("the stamp is too far in the future");
        }
        if id > stamp || (id == stamp && text.is_none()) {
            return Err("the operation is older than its entry");
        }
        if text.as_ref().is_some_and(|text| text.len() > self.options.text_bytes) {
            return Err("the text is too long");
        }
        if self.is_overfull() {
            return Err("the board exceeds the limit for merged operations");
        }
        Ok(())
    }

    fn is_overfull(&self) -> bool {
        let most = self.options.merged;
        self.board.len() >= self.options.entries * most || self.board.bytes() >= self.options.bytes * most
    }

    /// Whether every member is known to have everything that this node has.
    fn is_in_sync(&self) -> bool {
        let mine = &self.board.durable().versions;
        self.repairs.is_empty()
            && self.members.others(self.id).all(|peer| self.known.get(&peer).is_some_and(|have| have.versions == *mine))
    }

    fn progress(&self) -> Have {
        let durable = self.board.durable();
        let (versions, forgotten) = (durable.versions.clone(), durable.forgotten.clone());
        Have { clock: self.clock, versions, forgotten, digest: self.board.digest() >> 2 }
    }

    fn save(&mut self, out: &mut Out) {
        if let Some(record) = self.board.take_record() {
            out.save(Self::to_save(record));
        }
    }

    // Observers.

    /// The members, as far as this node knows.
    #[must_use]
    pub const fn members(&self) -> &Members {
        &self.members
    }

    /// Whether this node is a member.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.members.contains(self.id)
    }

    /// The board.
    #[must_use]
    pub const fn board(&self) -> &Board {
        &self.board
    }

    /// The status of this node's board.
    #[must_use]
    pub fn status(&self) -> Status {
        let everywhere = self.stable_vector();
        Status {
            clock: self.clock,
            versions: self.board.durable().versions.clone(),
            digest: self.board.digest(),
            posts: self.board.len() - self.board.tombstones().len(),
            tombstones: self.board.tombstones().len(),
            pending: self.board.entries(None).filter(|(_, entry)| !everywhere.covers(entry.stamp)).count(),
            changes: self.board.durable().changes,
            astray: self.is_newcomer() || self.members.others(self.id).any(|peer| self.needs_full_state_from(peer)),
        }
    }

    /// Whether a repair is running.
    #[must_use]
    pub fn is_repairing(&self) -> bool {
        !self.repairs.is_empty()
    }

    // Tombstones: they are removed once every member has seen the delete, or if there are too many.

    /// Garbage-collects tombstones.
    fn collect_tombstones(&mut self, out: &mut Out) {
        if self.board.tombstones().is_empty() {
            return;
        }
        let last_collection = (self.stable_vector(), self.board.tombstones().len());
        if last_collection == self.last_collection {
            return;
        }
        let can_go = |tombstone: &&Tombstone| is_collectable(tombstone, &last_collection.0);
        let going: BTreeSet<Tombstone> = self.board.tombstones().iter().filter(can_go).copied().collect();
        let (left, most) = (self.board.tombstones().len() - going.len(), self.options.tombstones);
        // Above the limit, the oldest tombstones are collected even if peers lack their deletes. This node's version
        // vector must include the post of such an entry, so that the node recognises later operations on the entry as
        // obsolete. It collects a batch at a time, because each early collection restarts all full state transfers.
        let too_many = if left > most { left - most + most / 4 } else { 0 };
        let versions = &self.board.durable().versions;
        let known = |tombstone: &&Tombstone| versions.covers(tombstone.id) && versions.covers(tombstone.stamp);
        let oldest =
            self.board.tombstones().iter().filter(|tombstone| !going.contains(tombstone)).filter(known).take(too_many);
        let oldest: Vec<Tombstone> = oldest.copied().collect();
        self.era += u64::from(!oldest.is_empty());
        for tombstone in going.into_iter().chain(oldest) {
            self.board.collect_tombstone(tombstone);
        }
        self.last_collection = (last_collection.0, self.board.tombstones().len());
        if let Some(record) = self.board.take_record() {
            // The removal of tombstones need not be durable: after a crash they simply exist again.
            out.note(Self::to_save(record));
        }
    }

    /// The stable version vector: the element-wise minimum of the vectors that all members have reported.
    fn stable_vector(&self) -> VectorClock {
        let mut everywhere = self.board.durable().versions.clone();
        for peer in self.members.others(self.id) {
            match self.known.get(&peer) {
                Some(have) => everywhere.meet(&have.versions),
                None => return VectorClock::default(),
            }
        }
        everywhere
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A tombstone can be collected once every member's version vector includes both the delete and the original post.
fn is_collectable(tombstone: &Tombstone, everywhere: &VectorClock) -> bool {
    mutant!(ForgetsTooSoon | ForgetsThatItForgot => return true);
    everywhere.covers(tombstone.stamp) && everywhere.covers(tombstone.id)
}

impl Eventual {
    /// Lamport's clock condition: a new operation gets a higher stamp than every operation that this node has seen.
    fn next_stamp(&self) -> Stamp {
        let clock = self.clock + 1;
        mutant!(ClockSeesNothing => let clock = self.board.durable().versions.of(self.id) + 1);
        Stamp { clock, server: self.id }
    }

    /// Raises the local clock towards a received clock. The increase is limited, so that no single message can exhaust
    /// the clock.
    fn advance_clock(&mut self, received: u64) {
        mutant!(ClockLeaps => self.clock = self.clock.max(received).min(MAX_CLOCK));
        self.clock = self.clock.max(received.min(self.clock + MAX_LEAP)).min(MAX_CLOCK);
    }

    /// Whether this node lacks the server's operation before the one just received. The version vector advances only in
    /// order, so such a gap needs a repair.
    fn has_gap(&self, server: NodeId, previous: u64) -> bool {
        mutant!(GapsIgnored => return false);
        self.board.durable().versions.of(server) < previous
    }

    /// Whether `members` differs from the board's members. The board must follow every membership change in the
    /// replicated log.
    fn is_new_membership(&self, members: &Members) -> bool {
        mutant!(FoundersForEver => return false);
        *members != self.members
    }

    /// Whether this node needs a full state transfer from the peer before sending it anything: it was away longer than
    /// the peer retains tombstones, or has lost state.
    fn needs_full_state_from(&self, peer: NodeId) -> bool {
        mutant!(NeverAstray => return false);
        let versions = &self.board.durable().versions;
        let lacks = self.known.get(&peer).is_some_and(|have| !versions.covers_all(&have.forgotten));
        self.lost.is_some() || lacks
    }

    /// Whether this node has lost operations that it issued. It must not issue new ones then, because that would
    /// advance its version vector past the lost ones.
    fn lacks_own_operations(&self) -> bool {
        mutant!(NeverAstray => return false);
        self.lost.is_some()
    }
}

#[cfg(test)]
pub(crate) mod tests;
