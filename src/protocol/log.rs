//! The replicated log: leader-based Multi-Paxos over a log without holes. Sources: Lamport, "Paxos Made Simple" (2001),
//! section 3; Haridi, Kroll and Carbone, "Lecture Notes on Leader-based Sequence Paxos" (2020). The names of a
//! transaction's four messages come from ZooKeeper (Junqueira, Reed and Serafini, "Zab", 2011).
//!
//! # Guarantees
//!
//! Once an entry is committed, no node commits a different entry at its log index. Safety holds even if several nodes
//! consider themselves leader, and under lost, duplicated or delayed messages and node crashes. With 2f + 1 members,
//! the log makes progress while at most f are down.
//!
//! The log has no holes, and every entry extends a hash chain. A follower adopts a new leader's log atomically. There
//! are no leader leases, and safety does not depend on any timeout.
//!
//! # Protocol
//!
//! 1. **Prepare.** An election (see [`super::bully`]) selects a leader. It picks an *epoch* higher than any it has
//!    seen, which is a ballot for all log indexes at once, and sends Prepare to all nodes.
//! 2. **Promise.** An acceptor promises to accept nothing from a lower epoch, and reports its last accepted epoch and
//!    its log length.
//! 3. **Adoption.** Among the promises of a majority, the longest log of the highest epoch contains every entry that
//!    may have been chosen (P2c, for all indexes at once). The leader adopts that log, fetching any entries that it
//!    lacks, and appends a no-op entry in its own epoch.
//! 4. **Synchronisation.** The leader synchronises each follower that promised, from the last index at which their logs
//!    agree. The follower applies this atomically: with the new epoch but only part of the leader's log, it could be
//!    mistaken for a follower that has all of it ("the epoch durable before the history is").
//! 5. **Replication.** The leader appends client commands as entries and sends them in order with Accept. While the
//!    window of uncommitted batches is full, the next batch grows. Each Accept also carries the commit index.
//! 6. **Commit.** An entry is committed once a majority has accepted it *in the leader's epoch*. Followers learn this
//!    from the next Accept.
//!
//! | Message | From | To | ZooKeeper's term |
//! |---|---|---|---|
//! | Prepare | leader | all | |
//! | Promise, Reject | follower | leader | |
//! | Accept | leader | followers | transaction proposal, and commit |
//! | Accepted | follower | leader | transaction acknowledge |
//! | Fetch, Fetched | a node that lacks entries | a node that has them | |
//! | Confirm, Confirmed | leader | followers | |
//! | Lead | leader | its successor | |
//!
//! A transaction ID is (`epoch`, `counter`): the epoch's round and the log index, which the code calls a *slot*.
//!
//! # Linearizable reads
//!
//! A read appends no entry. The leader records its commit index, confirms its leadership with a majority (Confirm;
//! concurrent reads share one round), and serves the read once that index is applied. This does not depend on clocks.
//!
//! # Leadership transfer
//!
//! A leader can transfer leadership to another member with almost no interruption: see `log::leader`.
//!
//! # Membership changes
//!
//! Members are added and removed one at a time, through log entries: see [`members`]. Every quorum is counted in the
//! effective configuration.
//!
//! # State loss
//!
//! A node that starts with a corrupt or empty disk may have lost promises and acceptances. It does not vote until its
//! log is complete again: see `log::repair`, and [`super::recovery`] for the state that it requests from its peers.

mod campaign;
pub mod entries;
mod fetch;
mod follower;
mod leader;
pub mod members;
pub(super) mod message;
mod repair;
pub mod state;
pub mod trace;

use std::collections::BTreeMap;
use std::sync::Arc;

use campaign::{Campaign, PromisedLog};
use entries::{Command, Compacted};
use fetch::{Fetching, SnapshotSender};
pub use leader::Begun;
use leader::Leading;
use members::{ChangeRefusal, Membership};
pub use message::{EpochStart, LogSummary, Message, Piece};
use repair::Repair;
use state::{DurableState, Record, Snapshot};

use super::Out;
use super::quorum::Members;
use super::service::Services;
use super::types::{Ballot, NodeId};

/// Batch sizes and timeouts of the replicated log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Options {
    /// The maximum number of entries in one Accept.
    pub batch_entries: usize,
    /// The maximum size of the commands in one Accept or one fetched chunk, in bytes.
    pub batch_bytes: usize,
    /// The maximum number of Accepts in flight to one follower. A node on a slow network adds one for each further batch
    /// that it keeps in flight.
    pub window: u32,
    /// Whether the leader sends new entries at once to only as many followers as a majority needs. The other followers
    /// get the entries in batches: every fifth tick, or at once if a follower of the quorum is late. This makes a write
    /// cheaper, and a majority still stores it.
    pub thrifty: bool,
    /// How long a candidate waits for promises, and for each chunk of the adopted log, in ticks.
    pub campaign_ticks: u64,
    /// The retransmission timeout, in ticks.
    pub resend_ticks: u64,
    /// The interval at which an idle leader sends an empty Accept, in ticks. Members of a stable cluster get fewer.
    pub idle_ticks: u64,
    /// How long the leader waits for a silent joining node, or tries to notify a removed node, in ticks.
    pub newcomer_ticks: u64,
    /// How many entries covered by a snapshot are kept, for followers that lag slightly.
    pub tail: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            batch_entries: 1024,
            batch_bytes: 1 << 19,
            window: 2,
            thrifty: false,
            campaign_ticks: 100,
            resend_ticks: 40,
            idle_ticks: 20,
            newcomer_ticks: 200,
            tail: 2000,
        }
    }
}

/// The maximum number of rounds by which an epoch may exceed the highest epoch that an acceptor knows. Single-decree
/// Paxos has the same limit.
pub(crate) const MAX_ROUND_LEAP: u64 = super::types::MAX_ROUND_LEAP;

/// How often the commit index is saved, in ticks. It need not be current, because the next leader sends it again after
/// a crash. The saved index lets a node that starts alone apply its entries at once.
const SAVE_COMMIT_TICKS: u64 = 50;

/// A learner considers its leader lost after this many intervals of `Options::idle_ticks` without a message.
const LEADER_TIMEOUT_IDLES: u64 = 4;

/// An event that the log reports to the rest of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Notice {
    /// A majority has promised: this node leads the epoch.
    Established(Ballot),
    /// This node stepped down: another node has promised a higher epoch, or the campaign failed.
    Deposed(Option<Ballot>),
    /// This node no longer leads, and has discarded the entries that it had neither saved nor sent. These entries will
    /// never appear in any log.
    Discarded {
        /// The epoch that it led.
        epoch: Ballot,
        /// The last slot that the node has kept.
        after: u64,
    },
    /// The read with this number may be answered once all entries up to the slot are applied.
    Readable {
        /// The read's number.
        read: u64,
        /// The read index.
        slot: u64,
    },
    /// The joining node has caught up, and the entry that makes it a member was appended.
    Joined {
        /// The node.
        node: NodeId,
        /// The entry's epoch.
        epoch: Ballot,
        /// The entry's slot.
        slot: u64,
    },
    /// The joining node has caught up, and may become a learner.
    Ready,
    /// The leader transfers leadership to this node, which should campaign at once.
    Succeeds,
    /// The joining node did not become a member.
    NotJoined {
        /// The reason; `None` if this node no longer leads, so that another leader may still add the node.
        why: Option<ChangeRefusal>,
    },
    /// This node can no longer answer the read.
    Unreadable {
        /// The read's number.
        read: u64,
    },
}

#[derive(Debug, Clone, Hash)]
enum Role {
    Follower,
    Candidate(Campaign),
    Leader(Box<Leading>),
}

/// The state of the log on one node.
#[derive(Debug, Clone, Hash)]
pub struct Log {
    id: NodeId,
    /// The initial members, effective until the log contains a membership.
    initial_members: Membership,
    /// The effective membership: the last one in the log, or else the initial members.
    membership: Membership,
    reported_peers: BTreeMap<NodeId, Arc<str>>,
    peers_changed: bool,
    was_changing: bool,
    /// The options, with the timeouts extended by the latency.
    options: Options,
    /// The options as configured.
    base_options: Options,
    latency_ticks: u64,
    /// How many batches a leader may have in flight besides the first.
    extra_batches: u32,
    /// Whether the election reports a stable cluster.
    is_quiet: bool,
    /// The first entry that this node appends if it becomes the leader of an empty log.
    first_entry: Command,
    /// The addresses of nodes that this node must reach in addition to the members.
    contacts: BTreeMap<NodeId, Arc<str>>,
    /// Addresses to use instead of the members' addresses that are stored in the log.
    overrides: BTreeMap<NodeId, Arc<str>>,
    durable: DurableState,
    role: Role,
    /// The running fetch, if entries are missing.
    fetching: Option<Fetching>,
    /// An interrupted fetch, from which the next one resumes.
    suspended: Option<Fetching>,
    snapshot_sender: SnapshotSender,
    now_ticks: u64,
    /// The highest round seen so far.
    highest_round: u64,
    repair: Repair,
    /// The time of the last Accept of the promised epoch.
    followed_ticks: Option<u64>,
    /// The learners and their addresses. Some may be members by now.
    learners: BTreeMap<NodeId, Arc<str>>,
    /// Whether a joining node needs state beyond the log before it becomes a member.
    members_need_state: bool,
    notices: Vec<Notice>,
    /// The commit index on disk.
    saved_commit: u64,
}

impl Log {
    /// Creates the log from its durable state. A node that does not know the initial members yet passes its contacts as
    /// `initial_members`, and does not vote.
    #[must_use]
    pub fn new(id: NodeId, initial_members: impl Into<Membership>, options: Options, durable: DurableState) -> Self {
        let initial_members = initial_members.into();
        let highest_round = durable.promised.map_or(0, |epoch| epoch.round);
        let saved_commit = durable.committed;
        let mut log = Self {
            id,
            membership: initial_members.clone(),
            reported_peers: initial_members.addresses().clone(),
            initial_members,
            peers_changed: false,
            was_changing: false,
            options,
            base_options: options,
            latency_ticks: 0,
            extra_batches: 0,
            is_quiet: false,
            first_entry: Command::Noop,
            contacts: BTreeMap::new(),
            overrides: BTreeMap::new(),
            durable,
            role: Role::Follower,
            fetching: None,
            suspended: None,
            snapshot_sender: SnapshotSender::default(),
            now_ticks: 0,
            highest_round,
            repair: Repair::default(),
            followed_ticks: None,
            learners: BTreeMap::new(),
            members_need_state: false,
            notices: Vec::new(),
            saved_commit,
        };
        log.update_membership();
        log
    }

    /// Handles a message from a node, member or not: see [`members`].
    pub(crate) fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Prepare { epoch } => self.on_prepare(from, epoch, out),
            Message::Promise { epoch, holds, votes, members, previous } => {
                self.on_promise(from, epoch, votes, PromisedLog { holds, members, previous }, out);
            }
            Message::Reject { epoch, promised } => self.on_reject(from, epoch, promised, out),
            Message::Accept { epoch, began, after, hash, entries, committed } => {
                self.on_accept(from, epoch, began, (after, hash), entries, committed, out);
            }
            Message::Accepted { epoch, length } => self.on_accepted(from, epoch, length, out),
            Message::Fetch { epoch, after, offset, rows } => self.on_fetch(from, epoch, after, (offset, rows), out),
            Message::Fetched { epoch, piece } => self.on_fetched(from, epoch, piece, out),
            Message::Confirm { epoch, round } => self.on_confirm(from, epoch, round, out),
            Message::Confirmed { epoch, round } => self.on_confirmed(from, epoch, round, out),
            Message::Lead { epoch } => self.on_lead(from, epoch, out),
        }
    }

    /// Postpones by one tick the timeouts that wait for one of these peers: see
    /// [`Host::on_transfers`](crate::host::Host::on_transfers). Returns whether a campaign's deadline is among them.
    pub(crate) fn postpone_timeouts(&mut self, peers: &[NodeId]) -> bool {
        self.repair.transfer_ticks += u64::from(self.must_abstain() && !peers.is_empty());
        let is_fetching = self.postpone_fetch(peers);
        if is_fetching {
            self.postpone_repair();
        }
        peers.iter().for_each(|peer| self.reset_join_timeout(*peer));
        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => return campaign.postpone(peers, is_fetching),
            Role::Leader(leading) => leading.postpone_read_round(peers),
        }
        false
    }

    /// One tick (10 ms) has passed.
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        self.tick_fetching(out);
        self.tick_repair(out);
        match self.role {
            Role::Follower => {}
            Role::Candidate(_) => self.tick_campaign(out),
            Role::Leader(_) => {
                self.tick_leading(out);
                self.tick_membership_change(out);
            }
        }
        if self.saved_commit < self.durable.committed && self.now_ticks.is_multiple_of(SAVE_COMMIT_TICKS) {
            self.saved_commit = self.durable.committed;
            out.note(super::Record::Log(Record::Commit { slot: self.saved_commit }));
        }
    }

    /// Ends a batch of inputs: sends the appended entries together, and then writes them to the local disk.
    pub(crate) fn flush(&mut self, out: &mut Out) {
        if matches!(self.role, Role::Leader(_)) {
            self.flush_leading(out);
        }
    }

    /// Extends the timeouts by multiples of the measured latency, in ticks.
    pub(crate) const fn set_latency(&mut self, ticks: u64) {
        let base = self.base_options;
        self.latency_ticks = ticks;
        self.options = Options {
            campaign_ticks: base.campaign_ticks.saturating_add(12 * ticks),
            resend_ticks: base.resend_ticks.saturating_add(3 * ticks),
            newcomer_ticks: base.newcomer_ticks.saturating_add(10 * ticks),
            ..base
        };
    }

    /// Sets how many batches a leader may have in flight.
    pub(crate) const fn set_window(&mut self, batches: u32) {
        self.extra_batches = batches.saturating_sub(1);
    }

    pub(crate) const fn set_quiet(&mut self, is_quiet: bool) {
        self.is_quiet = is_quiet;
    }

    /// The measured latency, in ticks.
    pub(crate) const fn latency_ticks(&self) -> u64 {
        self.latency_ticks
    }

    /// Sets the first entry that this node appends if it becomes the leader of an empty log.
    pub(crate) fn set_first_entry(&mut self, command: Command) {
        self.first_entry = command;
    }

    /// Takes the notices since the last call.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// The durable state.
    #[must_use]
    pub const fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// The epoch that this node leads.
    #[must_use]
    pub fn leads(&self) -> Option<Ballot> {
        match &self.role {
            Role::Leader(leading) => Some(leading.epoch),
            Role::Follower | Role::Candidate(_) => None,
        }
    }

    /// Whether this node leads and has an uncommitted batch in flight.
    #[must_use]
    pub(crate) fn is_writing(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.is_writing(self.durable.committed))
    }

    /// Whether this node leads and has as many batches in flight as it may; new entries then join the next batch.
    #[must_use]
    pub fn is_window_full(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.batches_in_flight(self.durable.committed) > self.extra_batches)
    }

    /// Whether this node is confirming its leadership for a batch of reads; a new read then waits for the next batch.
    #[must_use]
    pub fn is_confirming(&self) -> bool {
        matches!(&self.role, Role::Leader(leading) if leading.is_confirming())
    }

    /// The epoch whose leader has recently sent this node an Accept. Learners, which take no part in elections, use it
    /// to find the leader.
    #[must_use]
    pub(crate) fn follows(&self) -> Option<Ballot> {
        let since = self.followed_ticks?;
        let timeout = LEADER_TIMEOUT_IDLES * self.options.idle_ticks + 3 * self.latency_ticks;
        self.durable.promised.filter(|_| since + timeout > self.now_ticks)
    }

    /// The epoch for which this node is collecting promises.
    #[must_use]
    pub fn campaigns(&self) -> Option<Ballot> {
        match &self.role {
            Role::Candidate(campaign) => Some(campaign.epoch),
            Role::Follower | Role::Leader(_) => None,
        }
    }

    /// The other nodes whose promise this candidate or leader holds, for observers. A candidate lists only voting
    /// promises, each with its log.
    #[must_use]
    pub fn promises(&self) -> Vec<(NodeId, Option<LogSummary>)> {
        match &self.role {
            Role::Follower => Vec::new(),
            Role::Candidate(campaign) => {
                let others = campaign.voting_promises().filter(|(node, _)| **node != self.id);
                others.map(|(node, log)| (*node, Some(log.holds))).collect()
            }
            Role::Leader(leading) => leading.followers.keys().map(|node| (*node, None)).collect(),
        }
    }

    /// Whether this node is fetching missing entries.
    #[must_use]
    pub const fn is_fetching(&self) -> bool {
        self.fetching.is_some()
    }

    /// Installs a snapshot whose `state` is already on disk, and returns the compacted entries. `hash` is the chain's
    /// hash at `slot`. The snapshot is ignored if there is a newer one, or if the log has been replaced meanwhile.
    pub(crate) fn compact(&mut self, (slot, hash): (u64, u64), state: Services, out: &mut Out) -> Compacted {
        if !self.may_compact(slot, hash) {
            return Compacted::default();
        }
        let (snapshot, through) = (self.snapshot_at(slot, hash, state), self.compaction_point(slot));
        let compacted = self.durable.entries.forget(through);
        self.save(Record::Compact { snapshot, through }, out);
        compacted
    }

    /// The last slot that is on this node's disk, or is being written to it. Only a leader has later entries, and it
    /// has not sent those to any follower yet.
    #[must_use]
    pub fn handed_out(&self) -> u64 {
        match &self.role {
            Role::Leader(leading) => leading.flushed,
            Role::Follower | Role::Candidate(_) => self.durable.length(),
        }
    }

    /// The last slot that another node may have: the last one that this leader sent, or `u64::MAX` if it does not lead.
    pub(crate) fn last_sent_slot(&self) -> u64 {
        match &self.role {
            Role::Leader(leading) => leading.last_sent,
            Role::Follower | Role::Candidate(_) => u64::MAX,
        }
    }

    /// Returns the commit index that is valid for `saved`, which is the state left on disk after a failed save.
    pub(crate) fn committed_in(&self, saved: &DurableState) -> u64 {
        let DurableState { entries, committed, .. } = &self.durable;
        let mut slot = saved.length().min(*committed);
        // A membership change is committed only with its second entry. A leader that is the only new member commits
        // that entry by its own vote. If the entry was not saved, the change must count as uncommitted again. Otherwise
        // no leader would append the second entry again.
        if let Some((lost, second)) = entries.members(slot, *committed)
            && entries.get(lost).is_some_and(|entry| entry.epoch.node == self.id)
            && let Some((change, _)) = entries.members(saved.committed, slot).filter(|(_, last)| *last == second)
        {
            slot = change - 1;
        }
        if entries.hash_at(slot) == saved.entries.hash_at(slot) { slot.max(saved.committed) } else { saved.committed }
    }

    /// The highest round that this node has promised or seen.
    fn known_round(&self) -> u64 {
        self.durable.promised.map_or(0, |epoch| epoch.round).max(self.highest_round)
    }

    fn holding(&self) -> LogSummary {
        let DurableState { accepted, committed, .. } = self.durable;
        LogSummary { accepted, length: self.durable.length(), committed }
    }

    /// Applies a record to the in-memory state and emits it for the disk, so that both are always equal.
    fn save(&mut self, record: Record, out: &mut Out) {
        self.durable.apply(&record);
        self.update_membership();
        out.save(super::Record::Log(record));
    }

    // The effective membership, and the peer set that follows from it.

    /// The membership that is in effect at a slot.
    pub fn membership_at(&self, slot: u64) -> &Membership {
        self.durable.members_at(slot).map_or(&self.initial_members, |members| &**members)
    }

    /// The learners that have not been promoted to members.
    fn current_learners(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.learners.keys().copied().filter(|node| !self.members().contains(*node))
    }

    /// A former member whose removal is not known to be committed: it has no vote, but may still lead.
    #[must_use]
    pub fn leaving(&self) -> Option<NodeId> {
        let (_, before) = self.pending_change()?;
        before.members().iter().find(|node| !self.membership.members().contains(*node))
    }

    /// The slot of the last membership change and the membership before it; `None` if that change is known to be
    /// committed. Earlier changes are always committed, even if this node's commit index is too old to show it.
    fn pending_change(&self) -> Option<(u64, &Membership)> {
        let mut through = self.durable.length();
        loop {
            let (slot, members) = self.durable.entries.members(self.durable.committed, through)?;
            let before = self.membership_at(slot - 1);
            if before.members() != members.members() {
                return Some((slot, before));
            }
            through = slot - 1;
        }
    }

    /// The previous membership, if the configuration at `slot` is joint: the last membership change has no second entry
    /// yet, and is not known to be chosen.
    fn previous_if_joint(&self, slot: u64) -> Option<&Membership> {
        let (slot, last) = self.durable.entries.members(self.durable.committed, slot)?;
        let before = self.membership_at(slot - 1);
        (before.members() != last.members()).then_some(before)
    }

    /// The configuration up to a slot, for messages: the last membership, and the one before if it is joint.
    fn memberships_at(&self, slot: u64) -> (Option<Arc<Membership>>, Option<Arc<Membership>>) {
        (self.durable.members_at(slot).cloned(), self.previous_if_joint(slot).cloned().map(Arc::new))
    }

    const fn mark_peers_changed(&mut self) {
        self.peers_changed = true;
    }

    /// Sets the initial members. Called when this node learns who they are, or learns more of their addresses.
    pub(crate) fn set_initial_members(&mut self, initial_members: &Membership) {
        self.initial_members.clone_from(initial_members);
        self.update_membership();
    }

    pub(crate) const fn initial_members(&self) -> &Membership {
        &self.initial_members
    }

    /// Sets the nodes that this node must reach in addition to the members.
    pub(crate) fn set_contacts(&mut self, contacts: BTreeMap<NodeId, Arc<str>>) {
        self.contacts = contacts;
        self.mark_peers_changed();
    }

    /// Sets the addresses that override the members' addresses stored in the log.
    pub(crate) fn override_addresses(&mut self, overrides: BTreeMap<NodeId, Arc<str>>) {
        self.peers_changed |= self.overrides != overrides;
        self.overrides = overrides;
    }

    /// The peer set with addresses, if it has changed since the last call.
    pub(crate) fn take_correspondents(&mut self) -> Option<BTreeMap<NodeId, Arc<str>>> {
        // When a membership change commits, a removed node may drop out of the peer set.
        let changing = self.durable.is_changing();
        let settled = std::mem::replace(&mut self.was_changing, changing) && !changing;
        if !std::mem::take(&mut self.peers_changed) && !settled {
            return None;
        }
        let now = self.correspondents();
        (now != self.reported_peers).then(|| {
            self.reported_peers.clone_from(&now);
            now
        })
    }

    /// The peer set: the nodes that this one may send to, with their addresses. It may include the node itself.
    #[must_use]
    pub fn correspondents(&self) -> BTreeMap<NodeId, Arc<str>> {
        let mut all = self.membership.addresses().clone();
        // These addresses override the stored ones, because a former member may rejoin at a different address.
        all.extend(self.newcomer().into_iter().chain(self.overrides.clone()));
        let mut add = |node: NodeId, address: &Arc<str>| _ = all.entry(node).or_insert_with(|| address.clone());
        if let Some((_, before)) = self.pending_change() {
            before.addresses().iter().for_each(|(node, address)| add(*node, address));
        }
        self.learners.iter().for_each(|(node, address)| add(*node, address));
        self.contacts.iter().chain(self.durable.members_after_gaps()).for_each(|(node, address)| add(*node, address));
        match &self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => {
                let known = campaign.memberships().flat_map(|members| members.addresses());
                known.for_each(|(node, address)| add(*node, address));
            }
            Role::Leader(leading) => leading.removed.iter().for_each(|removed| add(removed.node, &removed.address)),
        }
        all
    }

    /// The effective members on this node.
    #[must_use]
    pub const fn members(&self) -> &Members {
        self.membership.members()
    }

    /// The effective members on this node, with their addresses.
    #[must_use]
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    pub(crate) fn check_invariants(&self) {
        let DurableState { promised, accepted, entries, committed, snapshot, .. } = &self.durable;
        assert!(accepted <= promised, "accepted {accepted:?} above promised {promised:?}");
        assert!(*committed <= entries.length(), "committed {committed}, but the log ends at {}", entries.length());
        let last = entries.get(entries.length()).map(|entry| entry.epoch);
        assert!(
            !self.votes() || last <= *accepted,
            "votes with entries of epoch {last:?} above its accepted epoch {accepted:?}"
        );
        let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        assert!(
            entries.base() <= covered,
            "entries up to {} are compacted, but the snapshot covers only {covered}",
            entries.base()
        );
        if let Role::Leader(leading) = &self.role {
            assert_eq!(Some(leading.epoch), *promised, "leads an epoch other than the promised one");
            assert_eq!(leading.epoch.node, self.id, "leads an epoch that it does not own");
        }
        assert_eq!(self.membership, *self.membership_at(entries.length()), "the membership does not match the log");
        // At most one membership change may be uncommitted. The check needs a current commit index, so it runs only on
        // a leader that has committed an entry of its own epoch.
        if matches!(&self.role, Role::Leader(leading) if *committed >= leading.start()) {
            let settled = self.membership_at(*committed).members();
            let both = settled.len() + self.members().iter().filter(|member| !settled.contains(*member)).count();
            let meet = settled.majority() + self.members().majority() > both;
            assert!(meet, "{settled:?} and {:?} have disjoint majorities", self.members());
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Log {
    /// A snapshot must belong to this log, cover only committed entries, and be newer than the last one.
    fn may_compact(&self, slot: u64, hash: u64) -> bool {
        let is_of_this_log = self.durable.entries.hash_at(slot) == Some(hash);
        mutant!(SnapshotOfAnotherLog => let is_of_this_log = true);
        is_of_this_log
            && slot <= self.durable.committed
            && self.durable.snapshot.as_ref().is_none_or(|old| old.slot < slot)
    }

    /// Builds the snapshot at `slot`. It must include the membership, because compaction discards the membership
    /// entries.
    fn snapshot_at(&self, slot: u64, hash: u64, state: Services) -> Snapshot {
        mutant!(SnapshotForgetsMembers => return Snapshot { slot, hash, state, members: None });
        Snapshot { slot, hash, state, members: self.durable.members_at(slot).cloned() }
    }

    /// The last slot to discard after a snapshot at `slot`. Compaction discards only entries that the snapshot covers,
    /// and keeps a tail for lagging followers.
    fn compaction_point(&self, slot: u64) -> u64 {
        mutant!(CompactsAll => return self.durable.length());
        slot.saturating_sub(self.options.tail)
    }

    /// Sets the effective membership to the last one in the log, so truncating a membership entry undoes its change.
    fn update_membership(&mut self) {
        let found = self.durable.members_at(self.durable.length());
        mutant!(MembersOutliveTheirEntry if found.is_none() => return);
        let effective = found.map_or(&self.initial_members, |members| &**members);
        if *effective != self.membership {
            self.membership = effective.clone();
            self.mark_peers_changed();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
