//! Tracks the content of all disks entry by entry, and derives which entries are chosen.
//!
//! It relies on the durable records, not on the protocol's view: a node that has persisted the log of an epoch up to an
//! index has accepted all of it in that epoch. An entry is chosen when a majority has accepted it in one epoch, and the
//! leader of that epoch started with it or appended it.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::log::entries::{Command, Entry};
use synod_protocol::log::state::{DurableState, Gap, Record, Snapshot};
use synod_protocol::quorum::Members;
use synod_protocol::types::{Ballot, NodeId};

use super::rule;
use crate::check::{Verdict, ensure};

/// A run of consecutive entries. Each element holds the entry's hash and, for a membership entry, its members.
type Rest = Vec<(u64, Option<Members>)>;

/// The epoch that a log has accepted, and its length.
type Rank = (Option<Ballot>, u64);

/// The durable state of one node's log. Entries are represented only by their chain hashes.
#[derive(Debug, Clone, Default)]
pub(super) struct StoredLog {
    pub(super) promised: Option<Ballot>,
    pub(super) accepted: Option<Ballot>,
    pub(super) proven: bool,
    /// Whether the node's latest acceptances may never reach a peer. If so, they do not yet count towards a majority.
    pub(super) is_tentative: bool,
    /// The memberships by slot: those in entries of the log, and that of a snapshot.
    members: BTreeMap<u64, Members>,
    base: u64,
    base_hash: u64,
    hashes: Vec<u64>,
    /// The intact entries that follow each gap of corrupt entries. Each element holds the gap's last slot, that slot's
    /// hash, and the intact entries after it.
    gaps: Vec<(u64, u64, Rest)>,
    /// The highest epoch and length that the log had when a peer's log replaced it.
    replaced: Rank,
}

impl StoredLog {
    pub(super) fn of(log: &DurableState) -> Self {
        let DurableState { promised, accepted, proven, entries, .. } = log;
        let base = entries.base();
        let hashes = (base + 1..=entries.length()).filter_map(|slot| entries.hash_at(slot)).collect();
        let base_hash = entries.hash_at(base).unwrap_or(0);
        let rest = |gap: &Gap| gap.rest.iter().map(|entry| (entry.hash, members_in(entry).cloned())).collect();
        let gaps = log.gaps.iter().map(|gap| (gap.through, gap.hash, rest(gap))).collect();
        let snapshot = log.snapshot.as_ref().and_then(|snapshot| Some((snapshot.slot, snapshot.members.as_ref()?)));
        let mut members: BTreeMap<u64, Members> =
            snapshot.into_iter().map(|(slot, members)| (slot, members.members().clone())).collect();
        let entries = (base + 1..=entries.length()).filter_map(|slot| Some((slot, members_in(entries.get(slot)?)?)));
        members.extend(entries.map(|(slot, members)| (slot, members.clone())));
        let (promised, accepted, proven) = (*promised, *accepted, *proven);
        Self { promised, accepted, proven, members, base, base_hash, hashes, gaps, ..Self::default() }
    }

    /// An empty log; `proven` means that the node is known to have lost nothing.
    pub(super) fn empty(proven: bool) -> Self {
        Self { proven, ..Self::default() }
    }

    pub(super) fn length(&self) -> u64 {
        self.base + self.hashes.len() as u64
    }

    /// The highest epoch and length that a message from this node may report. A vote must match the current log. Any
    /// other message may describe the node's previous log, because a recovering node can adopt a shorter log while the
    /// message is in transit.
    pub(super) fn reportable(&self, is_vote: bool) -> Rank {
        let now = (self.accepted, self.length());
        if is_vote { now } else { now.max(self.replaced) }
    }

    pub(super) fn last_hash(&self) -> u64 {
        self.hashes.last().copied().unwrap_or(self.base_hash)
    }

    fn hash_at(&self, slot: u64) -> Option<u64> {
        if slot == self.base {
            return Some(self.base_hash);
        }
        self.hashes.get(usize::try_from(slot.checked_sub(self.base)?).ok()?.checked_sub(1)?).copied()
    }

    /// Whether the log holds the entry with `hash` at `slot`, or has already compacted that slot.
    pub(super) fn has(&self, slot: u64, hash: u64) -> bool {
        slot < self.base || self.hash_at(slot) == Some(hash)
    }

    /// Whether no entry is corrupt.
    pub(super) fn is_whole(&self) -> bool {
        self.gaps.is_empty()
    }

    /// Appends the intact runs whose preceding gaps have been repaired.
    fn close_gaps(&mut self) {
        while let Some((through, hash, _)) = self.gaps.first()
            && (*through, *hash) == (self.length(), self.last_hash())
        {
            let (_, _, rest) = self.gaps.remove(0);
            let first = self.length() + 1;
            for (slot, (hash, members)) in (first..).zip(rest) {
                self.hashes.push(hash);
                self.members.extend(members.map(|members| (slot, members)));
            }
        }
    }

    /// The current members and the slot that introduced them; `None` for the initial members.
    pub(super) fn members(&self) -> Option<(u64, &Members)> {
        self.members.last_key_value().map(|(slot, members)| (*slot, members))
    }

    /// The members before the current ones; `None` for the initial members.
    fn previous(&self) -> Option<&Members> {
        self.members.values().nth_back(1)
    }

    pub(super) fn truncate(&mut self, last: u64) {
        self.members.split_off(&(last + 1));
        self.hashes.truncate(usize::try_from(last.saturating_sub(self.base)).unwrap_or(usize::MAX));
    }

    fn compact(&mut self, through: u64) {
        if let Some(hash) = self.hash_at(through) {
            self.hashes.drain(..usize::try_from(through - self.base).unwrap_or(0));
            (self.base, self.base_hash) = (through, hash);
        }
    }
}

/// The members that an entry introduces.
fn members_in(entry: &Entry) -> Option<&Members> {
    match &entry.command {
        Command::Members(members) => Some(members.members()),
        Command::Noop | Command::Identify(_) | Command::Service(_) => None,
    }
}

/// The state of one epoch.
#[derive(Debug, Clone, Default)]
struct Epoch {
    /// The nodes whose current promise is this epoch, and that may vote.
    promised: BTreeSet<NodeId>,
    /// The lowest log rank (epoch and length) that each node has reported in a vote.
    votes: BTreeMap<NodeId, Rank>,
    /// The leader's log at the start of the epoch.
    began: Option<StoredLog>,
    /// The leader's memberships by slot: the first one, and later changes.
    members: BTreeMap<u64, Members>,
    /// The previous members, if the epoch began in a joint configuration.
    joint_with: Option<Members>,
    /// The hash of each slot that any node has saved in this epoch.
    slots: BTreeMap<u64, u64>,
    /// The last slot that each node has accepted in this epoch.
    accepted: BTreeMap<NodeId, u64>,
    /// Like `accepted`, but for acceptances that nodes have since lost. The leader may have counted them before the
    /// loss.
    lost_acceptances: BTreeMap<NodeId, u64>,
    /// The leader, and its boot number.
    leader: Option<(NodeId, u64)>,
}

impl Epoch {
    /// The last slot that a majority has accepted. Between the first and the second entry of a membership change,
    /// majorities of both the old and the new members are needed. If `ever` is set, acceptances that nodes have since
    /// lost also count.
    fn accepted_by_majority(&self, ever: bool) -> u64 {
        let of = |node: NodeId| {
            let lost_acceptances = self.lost_acceptances.get(&node).filter(|_| ever);
            self.accepted.get(&node).max(lost_acceptances).copied().unwrap_or(0)
        };
        let ends = self.members.keys().skip(1).map(|slot| slot - 1).chain([u64::MAX]);
        let befores = [self.joint_with.as_ref()].into_iter().chain(self.members.values().map(Some));
        let through = self.members.iter().zip(befores).zip(ends).map(|(((_, members), before), end)| {
            let by_majority = |members: &Members| {
                let mut lengths: Vec<u64> = members.iter().map(of).collect();
                lengths.sort_unstable_by(|a, b| b.cmp(a));
                lengths[members.majority() - 1]
            };
            before.map_or(u64::MAX, by_majority).min(by_majority(members)).min(end)
        });
        through.max().unwrap_or(0)
    }
}

fn is_majority(nodes: &BTreeSet<NodeId>, members: &Members) -> bool {
    nodes.iter().filter(|node| members.contains(**node)).count() >= members.majority()
}

/// The durable state of one generation.
#[derive(Debug, Clone)]
pub(super) struct Ledger {
    initial_members: Members,
    epochs: BTreeMap<Ballot, Epoch>,
    /// All entries that any node has saved, by their chain hash.
    entries: BTreeMap<u64, Entry>,
    /// The last slot that was chosen before the run, and its hash.
    base: (u64, u64),
    /// The hash of each chosen slot after that, and the epoch in which it was chosen.
    chosen: Vec<(u64, Ballot)>,
    /// The chosen membership changes, by slot.
    members: BTreeMap<u64, Members>,
    /// The last slot that each node ever had.
    reached: BTreeMap<NodeId, u64>,
    pub(super) snapshots: u64,
    pub(super) installs: u64,
}

impl Ledger {
    pub(super) fn new(initial_members: Members) -> Self {
        Self {
            initial_members,
            epochs: BTreeMap::new(),
            entries: BTreeMap::new(),
            chosen: Vec::new(),
            members: BTreeMap::new(),
            reached: BTreeMap::new(),
            base: (0, 0),
            snapshots: 0,
            installs: 0,
        }
    }

    /// The last chosen slot.
    pub(super) const fn chosen(&self) -> u64 {
        self.base.0 + self.chosen.len() as u64
    }

    /// The latest chosen membership.
    pub(super) fn members(&self) -> &Members {
        self.members.last_key_value().map_or(&self.initial_members, |(_, members)| members)
    }

    /// The old members while the chosen configuration is joint.
    pub(super) fn previous(&self) -> Option<&Members> {
        let previous = self.members.values().nth_back(1).unwrap_or(&self.initial_members);
        Some(previous).filter(|previous| *previous != self.members())
    }

    /// The members according to this stored log.
    pub(super) fn in_force<'a>(&'a self, stored_log: &'a StoredLog) -> &'a Members {
        stored_log.members().map_or(&self.initial_members, |(_, members)| members)
    }

    /// The chosen entry in a slot.
    pub(super) fn entry(&self, slot: u64) -> Option<&Entry> {
        self.entries.get(&self.hash_at(slot)?)
    }

    /// Trusts a log that was written before the run: by an earlier release, or by a restore.
    pub(super) fn inherit(&mut self, log: &DurableState) {
        let open = (log.committed + 1..=log.length()).filter_map(|slot| log.entries.get(slot));
        self.entries.extend(open.map(|entry| (entry.hash, entry.clone())));
        if self.chosen.is_empty() && log.committed > self.base.0 {
            self.base = (log.committed, log.entries.hash_at(log.committed).unwrap_or(0));
            self.members.extend(StoredLog::of(log).members.into_iter().filter(|(slot, _)| *slot <= log.committed));
        }
    }

    /// The last slot that a node ever had.
    pub(super) fn highest_slot(&self, node: NodeId) -> u64 {
        self.reached.get(&node).copied().unwrap_or(0)
    }

    /// Records that the leader of `epoch` uses `members` from `slot` on. Returns whether that was not known yet.
    pub(super) fn observe(&mut self, epoch: Ballot, slot: u64, members: &Members) -> bool {
        let Some(run) = self.epochs.get_mut(&epoch) else { return false };
        let within = run.began.as_ref().is_some_and(|began| slot > began.length());
        within && run.members.insert(slot, members.clone()).is_none()
    }

    /// The hash of the chosen log up to a slot.
    pub(super) fn hash_at(&self, slot: u64) -> Option<u64> {
        match usize::try_from(slot.checked_sub(self.base.0)?).ok()?.checked_sub(1) {
            None => Some(self.base.1),
            Some(at) => self.chosen.get(at).map(|(hash, _)| *hash),
        }
    }

    /// The last slot chosen in an epoch that satisfies the predicate. Epochs never decrease along the log.
    pub(super) fn chosen_in(&self, epochs: impl Fn(Ballot) -> bool) -> u64 {
        self.base.0 + self.chosen.partition_point(|(_, epoch)| epochs(*epoch)) as u64
    }

    /// How many epochs have begun.
    pub(super) fn epochs(&self) -> u64 {
        self.begun().count() as u64
    }

    /// The epochs that have begun, in order.
    pub(super) fn begun(&self) -> impl DoubleEndedIterator<Item = Ballot> {
        self.epochs.iter().filter(|(_, run)| run.began.is_some()).map(|(epoch, _)| *epoch)
    }

    /// Records a node's vote for an epoch, and the log rank that it reported in the vote.
    pub(super) fn on_vote(&mut self, node: NodeId, epoch: Ballot, rank: Rank) {
        let lowest = self.epochs.entry(epoch).or_default().votes.entry(node).or_insert(rank);
        *lowest = rank.min(*lowest);
    }

    /// The members with which an epoch has begun, and the votes for it.
    pub(super) fn campaign(&self, epoch: Ballot) -> Option<(&Members, &BTreeMap<NodeId, Rank>)> {
        let run = self.epochs.get(&epoch)?;
        Some((run.members.values().next()?, &run.votes))
    }

    /// Applies a durable record to the checker's copy of the node's log, and checks the invariants.
    pub(super) fn take(&mut self, node: NodeId, stored_log: &mut StoredLog, record: &Record) -> Verdict {
        let before = stored_log.clone();
        match record {
            Record::Promise { epoch } => {
                ensure(Some(*epoch) > stored_log.promised, rule::PROMISE_FALLS, || {
                    format!("{node} promises {epoch} after {:?}", stored_log.promised)
                })?;
                stored_log.promised = Some(*epoch);
                self.count_promise(node, stored_log);
                if epoch.node == node {
                    // Record the candidate's own vote here, because it sends no Promise message to itself.
                    self.on_vote(node, *epoch, stored_log.reportable(true));
                }
                return Ok(());
            }
            Record::Prove => {
                stored_log.proven = true;
                self.count_promise(node, stored_log);
                return Ok(());
            }
            Record::Commit { slot } => return self.committed(node, *slot),
            Record::Compact { snapshot, through } => {
                self.snapshots += 1;
                self.snapshot(node, snapshot)?;
                ensure(*through <= snapshot.slot, rule::SNAPSHOT, || {
                    format!("{node} compacts through index {through} with a snapshot at {}", snapshot.slot)
                })?;
                stored_log.compact(*through);
                return Ok(());
            }
            Record::Append { after, entries } => self.append(node, stored_log, *after, entries)?,
            Record::Fill { after, entries } => {
                self.append(node, stored_log, *after, entries)?;
                stored_log.close_gaps();
            }
            Record::Restore { accepted, snapshot, after, entries } => {
                stored_log.replaced = stored_log.reportable(false);
                stored_log.promised = stored_log.promised.max(Some(*accepted));
                stored_log.accepted = Some(*accepted);
                stored_log.gaps.clear();
                if let Some(snapshot) = snapshot {
                    self.snapshot(node, snapshot)?;
                    (stored_log.base, stored_log.base_hash) = (snapshot.slot, snapshot.hash);
                    stored_log.hashes.clear();
                    let members = snapshot.members.as_ref().map(|members| (snapshot.slot, members.members().clone()));
                    stored_log.members = members.into_iter().collect();
                }
                // Entries copied from peers count as accepted only once the node reports them to the leader.
                return self.append(node, stored_log, *after, entries);
            }
            Record::Sync { epoch, after, entries } => {
                self.accept_epoch(node, stored_log, *epoch)?;
                stored_log.gaps.clear();
                self.append(node, stored_log, *after, entries)?;
                self.on_initial_log(node, stored_log, *epoch)?;
            }
            Record::Install { epoch, snapshot, entries } => {
                self.installs += 1;
                self.snapshot(node, snapshot)?;
                self.accept_epoch(node, stored_log, *epoch)?;
                (stored_log.base, stored_log.base_hash) = (snapshot.slot, snapshot.hash);
                stored_log.gaps.clear();
                stored_log.hashes.clear();
                let members = snapshot.members.as_ref().map(|members| (snapshot.slot, members.members().clone()));
                stored_log.members = members.into_iter().collect();
                self.append(node, stored_log, snapshot.slot, entries)?;
                self.on_initial_log(node, stored_log, *epoch)?;
            }
        }
        self.check_keeps_chosen(node, &before, stored_log)?;
        self.on_accept(node, stored_log)
    }

    /// Checks that a node that accepts a new epoch keeps all of its entries that were chosen in earlier epochs.
    fn check_keeps_chosen(&self, node: NodeId, before: &StoredLog, after: &StoredLog) -> Verdict {
        let slot = self.chosen_in(|epoch| Some(epoch) <= after.accepted).min(before.length());
        let hash = self.hash_at(slot).unwrap_or(0);
        let kept = after.length() >= slot && after.has(slot, hash);
        ensure(kept || !before.has(slot, hash), rule::KEEPS_CHOSEN, || {
            format!("{node} had the chosen entries through index {slot}, but now has only {}", after.length())
        })
    }

    fn count_promise(&mut self, node: NodeId, stored_log: &StoredLog) {
        if let (Some(epoch), true) = (stored_log.promised, stored_log.proven) {
            self.epochs.entry(epoch).or_default().promised.insert(node);
        }
    }

    /// Records that a node accepts an epoch, and checks that it has not promised a higher one.
    fn accept_epoch(&mut self, node: NodeId, stored_log: &mut StoredLog, epoch: Ballot) -> Verdict {
        ensure(Some(epoch) >= stored_log.promised, rule::PROMISE_FALLS, || {
            format!("{node} accepts {epoch} after it promised {:?}", stored_log.promised)
        })?;
        // Accepting an epoch implies promising it. For a leader, its own promise is durable by now.
        (stored_log.promised, stored_log.accepted) = (Some(epoch), Some(epoch));
        Ok(())
    }

    fn append(&mut self, node: NodeId, stored_log: &mut StoredLog, after: u64, entries: &[Entry]) -> Verdict {
        ensure(stored_log.base <= after && after <= stored_log.length(), rule::NO_HOLE, || {
            format!(
                "{node} appends after index {after} to a log spanning {} to {}",
                stored_log.base,
                stored_log.length()
            )
        })?;
        stored_log.truncate(after);
        let Some(accepted) = stored_log.accepted else {
            return ensure(entries.is_empty(), rule::NO_HOLE, || format!("{node} appends without an accepted epoch"));
        };
        let epoch = self.epochs.entry(accepted).or_default();
        for (slot, entry) in (after + 1..).zip(entries) {
            ensure(entry.follows(stored_log.last_hash()), rule::CHAIN, || {
                format!("{node} persists {entry:?} at index {slot}")
            })?;
            stored_log.hashes.push(entry.hash);
            if let Command::Members(members) = &entry.command {
                stored_log.members.insert(slot, members.members().clone());
                if epoch.began.as_ref().is_some_and(|began| slot > began.length()) {
                    epoch.members.insert(slot, members.members().clone());
                }
            }
            let known = *epoch.slots.entry(slot).or_insert(entry.hash);
            ensure(known == entry.hash, rule::ONE_ENTRY, || {
                format!("epoch {accepted} has a different entry at index {slot} than {entry:?}, which {node} persists")
            })?;
            self.entries.entry(entry.hash).or_insert_with(|| entry.clone());
        }
        let reached = self.reached.entry(node).or_default();
        *reached = (*reached).max(stored_log.length());
        Ok(())
    }

    /// Records that a node has stored the initial log of an epoch. If it is the epoch's leader, the epoch begins.
    fn on_initial_log(&mut self, node: NodeId, stored_log: &StoredLog, epoch: Ballot) -> Verdict {
        // The initial log must contain the entries chosen in earlier epochs. It may lack those chosen in later ones.
        let chosen = self.chosen_in(|earlier| earlier < epoch);
        let members = self.in_force(stored_log).clone();
        let joint_with = stored_log
            .members()
            .filter(|(slot, _)| *slot > self.chosen())
            .map(|_| stored_log.previous().unwrap_or(&self.initial_members).clone());
        let hash = self.hash_at(chosen).unwrap_or(0);
        let run = self.epochs.entry(epoch).or_default();
        if epoch.node != node {
            let whole = run.began.as_ref().is_some_and(|began| {
                stored_log.length() >= began.length() && stored_log.has(began.length(), began.last_hash())
            });
            return ensure(whole, rule::SYNC_WHOLE, || {
                let start = run.began.as_ref().map(StoredLog::length);
                format!(
                    "{node} has epoch {epoch} through index {}, but its initial log has length {start:?}",
                    stored_log.length()
                )
            });
        }
        ensure(run.began.is_none(), rule::ONE_LEADER, || format!("{node} starts epoch {epoch} twice"))?;
        ensure(is_majority(&run.promised, &members), rule::PROMISED, || {
            format!("{epoch} starts with promises from only {:?} of {members:?}", run.promised)
        })?;
        ensure(stored_log.length() >= chosen && stored_log.has(chosen, hash), rule::LEADER_KEEPS, || {
            format!(
                "epoch {epoch} starts with a log of length {} that does not match the {chosen} chosen entries",
                stored_log.length()
            )
        })?;
        run.members = [(stored_log.members().map_or(0, |(slot, _)| slot), members)].into();
        (run.began, run.joint_with) = (Some(stored_log.clone()), joint_with);
        Ok(())
    }

    /// The last slot that a node has accepted in an epoch.
    pub(super) fn reached_in(&self, epoch: Ballot, node: NodeId) -> u64 {
        self.epochs.get(&epoch).and_then(|run| run.accepted.get(&node)).copied().unwrap_or(0)
    }

    /// Records an acceptance that the leader may or may not count. It makes an entry chosen only if the leader commits
    /// that entry.
    pub(super) fn record_tentative_acceptance(&mut self, node: NodeId, epoch: Ballot, length: u64) {
        let known = self.epochs.entry(epoch).or_default().lost_acceptances.entry(node).or_default();
        *known = length.max(*known);
    }

    /// A node has accepted more entries, which may complete a majority.
    pub(super) fn on_accept(&mut self, node: NodeId, stored_log: &StoredLog) -> Verdict {
        let Some(epoch) = stored_log.accepted else { return Ok(()) };
        if stored_log.is_tentative {
            self.record_tentative_acceptance(node, epoch, stored_log.length());
            return Ok(());
        }
        let run = self.epochs.entry(epoch).or_default();
        let length = run.accepted.entry(node).or_default();
        *length = (*length).max(stored_log.length());
        let Some(start) = run.began.as_ref().map(StoredLog::length) else { return Ok(()) };
        let through = run.accepted_by_majority(false);
        if through < start {
            return Ok(());
        }
        let known = through.min(self.chosen());
        let hash = self.hash_at(known).unwrap_or(0);
        ensure(stored_log.length() < known || stored_log.has(known, hash), rule::ONE_CHOSEN, || {
            format!(
                "a majority accepted {through} entries in {epoch}, but a different entry was already chosen at \
                     index {known}"
            )
        })?;
        self.choose(node, epoch, through, Some(stored_log))
    }

    /// Marks all entries up to `through` as chosen, using the entries that were accepted in `epoch`.
    fn choose(&mut self, node: NodeId, epoch: Ballot, through: u64, stored_log: Option<&StoredLog>) -> Verdict {
        for slot in self.chosen() + 1..=through {
            let run = &self.epochs[&epoch];
            let began = || run.began.as_ref().and_then(|began| began.hash_at(slot));
            let held = stored_log.and_then(|stored_log| stored_log.hash_at(slot));
            let hash = held.or_else(began).or_else(|| run.slots.get(&slot).copied());
            let entry = hash.and_then(|hash| self.entries.get(&hash));
            let Some(entry) = entry.cloned() else {
                return ensure(false, rule::SNAPSHOT, || {
                    format!("{node} has already discarded newly chosen entry {slot}")
                });
            };
            self.check_leader_completeness(epoch, slot, entry.hash)?;
            self.chosen.push((entry.hash, epoch));
            if let Command::Members(members) = &entry.command {
                self.members.insert(slot, members.members().clone());
            }
        }
        Ok(())
    }

    fn check_leader_completeness(&self, epoch: Ballot, slot: u64, hash: u64) -> Verdict {
        for (later, run) in self.epochs.range(epoch..).skip(1) {
            let Some(began) = &run.began else { continue };
            let same = if slot <= began.length() {
                began.has(slot, hash)
            } else {
                run.slots.get(&slot).is_none_or(|&other| other == hash)
            };
            ensure(same, rule::LEADER_KEEPS, || {
                format!("entry {slot} is chosen in {epoch}, but the leader of {later} has a different one")
            })?;
        }
        Ok(())
    }

    /// Checks that all entries up to a node's commit index are chosen.
    pub(super) fn committed(&mut self, node: NodeId, slot: u64) -> Verdict {
        if slot > self.chosen() {
            self.choose_from_report(node, slot)?;
        }
        ensure(slot <= self.chosen(), rule::COMMITTED, || {
            format!("{node} has commit index {slot}, but only {} entries are chosen", self.chosen())
        })
    }

    /// Marks entries as chosen because a node reports them as committed. This is valid if a majority ever accepted
    /// them, even if some of those nodes have since lost their state.
    fn choose_from_report(&mut self, node: NodeId, slot: u64) -> Verdict {
        let counted = |run: &Epoch| {
            let start = run.began.as_ref().map_or(u64::MAX, StoredLog::length);
            slot >= start && run.accepted_by_majority(true) >= slot
        };
        let found = self.epochs.iter().find(|(_, run)| counted(run)).map(|(epoch, _)| *epoch);
        found.map_or(Ok(()), |epoch| self.choose(node, epoch, slot, None))
    }

    fn snapshot(&mut self, node: NodeId, snapshot: &Snapshot) -> Verdict {
        if snapshot.slot < self.base.0 {
            return Ok(());
        }
        self.committed(node, snapshot.slot)?;
        ensure(self.hash_at(snapshot.slot) == Some(snapshot.hash), rule::SNAPSHOT, || {
            format!("{node} has a snapshot at index {} that does not match the chosen log", snapshot.slot)
        })?;
        let members = self.members.range(..=snapshot.slot).next_back().map(|(_, members)| members);
        let held = snapshot.members.as_ref().map(|members| members.members());
        ensure(held == members, rule::SNAPSHOT, || {
            format!("{node} has a snapshot at index {} with membership {held:?}, expected {members:?}", snapshot.slot)
        })
    }

    /// Records a new leader, and checks that its epoch has had no other leader.
    pub(super) fn leads(&mut self, node: NodeId, starts: u64, epoch: Ballot) -> Verdict {
        let initial_members = self.initial_members.clone();
        let run = self.epochs.entry(epoch).or_default();
        let leader = *run.leader.get_or_insert((node, starts));
        ensure(leader == (node, starts) && epoch.node == node, rule::ONE_LEADER, || {
            format!("{node} leads epoch {epoch} in boot {starts}, but so did {leader:?}")
        })?;
        let members = run.members.first_key_value().map_or(&initial_members, |(_, members)| members);
        ensure(is_majority(&run.promised, members), rule::PROMISED, || {
            format!("{node} leads {epoch} with promises from only {:?}", run.promised)
        })
    }

    /// A node has lost its promises and acceptances. Chosen entries stay chosen.
    pub(super) fn on_loss(&mut self, node: NodeId) {
        for run in self.epochs.values_mut() {
            if let Some(length) = run.accepted.remove(&node) {
                let ever = run.lost_acceptances.entry(node).or_default();
                *ever = (*ever).max(length);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_log_length_may_appear_in_reports_but_not_in_votes() {
        let node = NodeId::new(1).unwrap();
        let epoch = Ballot { round: 1, node };
        let mut stored_log = StoredLog { accepted: Some(epoch), hashes: vec![7, 8], ..StoredLog::empty(false) };
        let shorter = Record::Restore { accepted: epoch, snapshot: None, after: 1, entries: Vec::new() };
        Ledger::new(Members::new([node]).unwrap()).take(node, &mut stored_log, &shorter).unwrap();
        assert_eq!([false, true].map(|is_vote| stored_log.reportable(is_vote)), [(Some(epoch), 2), (Some(epoch), 1)]);
    }
}
