//! Checks the consensus invariants of the log, from the records, messages and states of all nodes.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::durable::Durable;
use synod_protocol::log::Message;
use synod_protocol::log::state::{DurableState, Record as LogRecord};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{Part, Record as RecoveryRecord};
use synod_protocol::strong::{self, Replica};
use synod_protocol::types::{Ballot, NodeId};
use synod_protocol::{Message as HostMessage, Record};

use super::ledger::{Ledger, StoredLog};
use super::{quorums, rule};
use crate::check::{BrokenInvariant, NodeIdentity, Verdict, ensure};
use crate::disk::DiskFaultEffects;

/// The logs of all nodes.
#[derive(Debug, Clone)]
pub(crate) struct Replicas {
    /// The initial members.
    pub(super) members: Members,
    /// The nodes that have not yet detected that their disk was rolled back. Their peers have detected it, and ignore
    /// their votes.
    pub(super) rolled_back: BTreeSet<NodeId>,
    /// The state that each node held before a disk fault, by node and generation. An entry is removed when the node
    /// votes again.
    pub(super) had: BTreeMap<(NodeId, u64), quorums::LostState>,
    /// The durable state of each disk, and its generation.
    pub(super) stored_logs: BTreeMap<NodeId, (u64, StoredLog)>,
    pub(super) ledgers: BTreeMap<u64, Ledger>,
    /// The last observed state of each node.
    seen: BTreeMap<NodeId, Fingerprint>,
}

/// A summary of a node's log state, compared between steps to detect changes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Fingerprint {
    generation: u64,
    epochs: (Option<Ballot>, Option<Ballot>, Option<Ballot>),
    slots: (u64, u64, u64, u64),
    proven: bool,
    saved: u64,
}

impl Replicas {
    pub(crate) fn new(members: Members) -> Self {
        let stored_logs = members.iter().map(|node| (node, (1, StoredLog::default()))).collect();
        let (rolled_back, had, ledgers, seen) = Default::default();
        Self { members, rolled_back, had, stored_logs, ledgers, seen }
    }

    /// A node starts for the first time.
    pub(crate) fn inherit(&mut self, who: NodeIdentity, log: &DurableState) {
        self.ledger(who.generation).inherit(log);
        self.stored_logs.insert(who.node, (who.generation, StoredLog::of(log)));
    }

    /// A node starts with this log after a disk fault.
    pub(crate) fn on_loss(&mut self, node: NodeId, generation: u64, log: &DurableState, harmed: DiskFaultEffects) {
        self.record_lost_state(node);
        self.stored_logs.insert(node, (generation, StoredLog::of(log)));
        if harmed.forgot {
            self.rolled_back.remove(&node);
            self.rolled_back.extend((!harmed.noticed && log.proven).then_some(node));
            self.ledgers.values_mut().for_each(|ledger| ledger.on_loss(node));
        }
    }

    /// A node has restarted with this log.
    pub(crate) fn on_restart(&mut self, who: NodeIdentity, memory: &DurableState) -> Verdict {
        self.seen.remove(&who.node);
        let Some(stored_log) = self.stored_log(who) else { return Ok(()) };
        let kept =
            (stored_log.promised, stored_log.accepted, stored_log.proven, stored_log.length(), stored_log.last_hash());
        let entries = &memory.entries;
        let held = (memory.promised, memory.accepted, memory.proven, entries.length(), entries.last_hash());
        ensure(kept == held, rule::KEPT, || format!("{} restarts with {held:?}, but had synced {kept:?}", who.node))
    }

    /// A node has taken a step, whose records may not be durable yet.
    pub(crate) fn on_step(&mut self, who: NodeIdentity, strong: &Replica) -> Verdict {
        let memory = strong.log().durable();
        if let (Some(epoch), Some((slot, members))) = (strong.log().leads(), memory.entries.members(0, memory.length()))
        {
            self.observe(who, epoch, slot, members.members())?;
        }
        let (applied, committed, length) = (strong.applied(), memory.committed, memory.length());
        ensure(applied <= committed && committed <= length, rule::ORDER, || {
            format!("{} has applied index {applied}, commit index {committed} and log length {length}", who.node)
        })
    }

    /// Checks a node that has no pending writes. Returns whether its log has changed since the last call.
    pub(crate) fn on_idle(&mut self, who: NodeIdentity, strong: &Replica) -> Result<bool, BrokenInvariant> {
        let (log, memory) = (strong.log(), strong.log().durable());
        let snapshot = memory.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        let saved = self.stored_log(who).map_or(0, StoredLog::last_hash);
        let look = Fingerprint {
            generation: who.generation,
            epochs: (memory.promised, memory.accepted, log.leads()),
            slots: (memory.length(), memory.committed, strong.applied(), snapshot),
            proven: memory.proven,
            saved,
        };
        if self.seen.get(&who.node) == Some(&look) {
            return Ok(false);
        }
        self.check_matches_disk(who, memory, log.leads().is_some())?;
        self.seen.insert(who.node, look);
        let ledger = self.ledger(who.generation);
        ledger.committed(who.node, memory.committed)?;
        log.leads().map_or(Ok(()), |epoch| ledger.leads(who.node, who.starts, epoch))?;
        Ok(true)
    }

    /// A record has become durable.
    pub(crate) fn on_save(&mut self, node: NodeId, generation: u64, record: &Record) -> Verdict {
        match record {
            Record::Log(record) => self.on_record(node, generation, record)?,
            // A bootstrap validates all promises that the node made before it: see `Durable::apply`.
            Record::Recovery(RecoveryRecord::Found) => self.on_record(node, generation, &LogRecord::Prove)?,
            Record::Recovery(RecoveryRecord::Forget { parts }) if parts.contains(&Part::Log) => {
                self.stored_log_mut(node).proven = false;
                self.rolled_back.remove(&node);
                self.ledgers.values_mut().for_each(|ledger| ledger.on_loss(node));
            }
            Record::Generation { .. } => {
                let proven = self.stored_log_mut(node).proven;
                self.stored_logs.insert(node, (generation, StoredLog::empty(proven)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Like [`Self::on_save`], for records that peers may never learn of. Their entries are chosen only once a node
    /// commits them.
    pub(crate) fn saved_tentatively(&mut self, node: NodeId, generation: u64, record: &Record) -> Verdict {
        self.stored_log_mut(node).is_tentative = true;
        let verdict = self.on_save(node, generation, record);
        self.stored_log_mut(node).is_tentative = false;
        verdict
    }

    /// Checks the claims in a message. The sender's state may have changed since it sent the message.
    pub(crate) fn on_report(&mut self, who: NodeIdentity, message: &HostMessage) -> Verdict {
        let committed = match message {
            HostMessage::Log(Message::Promise { epoch, holds, votes, .. }) => {
                if *votes {
                    self.ledger(who.generation).on_vote(who.node, *epoch, (holds.accepted, holds.length));
                }
                holds.committed
            }
            HostMessage::Log(Message::Accepted { epoch, length: Some(length) }) => {
                self.ledger(who.generation).record_tentative_acceptance(who.node, *epoch, *length);
                return Ok(());
            }
            HostMessage::Log(Message::Accept { epoch, began, committed, .. }) => {
                began.map_or(Ok(()), |began| self.check_adopted(who, *epoch, began))?;
                *committed
            }
            HostMessage::Strong(strong::Message::ReadAt { slot: Some(slot), .. }) => *slot,
            _ => return Ok(()),
        };
        self.ledger(who.generation).committed(who.node, committed)
    }

    /// Checks a response's claim that a new member has received the entry that added it.
    pub(crate) fn check_joiner_has_entry(&mut self, node: NodeId, generation: u64, slot: u64) -> Verdict {
        let reached = self.ledger(generation).highest_slot(node);
        ensure(reached >= slot, rule::AWARE, || {
            format!("{node} is added at index {slot}, but has only reached {reached}")
        })
    }

    /// All memberships that these nodes may use in a generation: the chosen membership, the old members while it is
    /// joint, and the last membership in each node's log if that is not chosen yet.
    pub(super) fn memberships(&self, generation: u64, nodes: &[NodeId]) -> Vec<&Members> {
        let ledger = self.ledgers.get(&generation);
        let chosen = ledger.map_or(0, Ledger::chosen);
        let stored_logs =
            nodes.iter().filter_map(|node| self.stored_logs.get(node)).filter(|(its, _)| *its == generation);
        let open = stored_logs.filter_map(|(_, stored_log)| stored_log.members()).filter(|(slot, _)| *slot > chosen);
        let settled =
            [ledger.map_or(&self.members, Ledger::members)].into_iter().chain(ledger.and_then(Ledger::previous));
        settled.chain(open.map(|(_, members)| members)).collect()
    }

    /// Whether a node's vote counts, by the state of its disk.
    pub(super) fn may_vote(&self, node: NodeId) -> bool {
        self.stored_logs.get(&node).is_some_and(|(_, stored_log)| stored_log.proven && stored_log.is_whole())
    }

    /// Whether these nodes form a majority of every membership that [`Self::memberships`] returns.
    pub(super) fn form_majority(&self, generation: u64, nodes: &[NodeId], counts: impl Fn(NodeId) -> bool) -> bool {
        self.memberships(generation, nodes).into_iter().all(|members| {
            nodes.iter().filter(|node| members.contains(**node) && counts(**node)).count() >= members.majority()
        })
    }

    pub(super) fn ledger(&mut self, generation: u64) -> &mut Ledger {
        let initial_members = &self.members;
        self.ledgers.entry(generation).or_insert_with(|| Ledger::new(initial_members.clone()))
    }

    /// The durable state of a node, unless its disk has moved on to another generation.
    fn stored_log(&self, who: NodeIdentity) -> Option<&StoredLog> {
        self.stored_logs
            .get(&who.node)
            .filter(|(generation, _)| *generation == who.generation)
            .map(|(_, stored_log)| stored_log)
    }

    pub(super) fn stored_log_mut(&mut self, node: NodeId) -> &mut StoredLog {
        &mut self.stored_logs.entry(node).or_insert_with(|| (1, StoredLog::default())).1
    }

    /// A record of a node's log has become durable.
    pub(super) fn on_record(&mut self, node: NodeId, generation: u64, record: &LogRecord) -> Verdict {
        let (_, mut stored_log) = self.stored_logs.remove(&node).unwrap_or_default();
        let is_tentative = stored_log.is_tentative;
        stored_log.is_tentative |= self.rolled_back.contains(&node);
        let taken = self.ledger(generation).take(node, &mut stored_log, record);
        stored_log.is_tentative = is_tentative;
        self.stored_logs.insert(node, (generation, stored_log));
        taken?;
        if !matches!(record, LogRecord::Append { .. } | LogRecord::Commit { .. }) {
            self.check_state_recovered(node, generation)?;
            self.check_majorities(generation)?;
        }
        Ok(())
    }

    /// Checks that a promise is durable before it is sent.
    fn check_promise(&self, who: NodeIdentity, epoch: Ballot) -> Verdict {
        let Some(stored_log) = self.stored_log(who) else { return Ok(()) };
        ensure(stored_log.promised >= Some(epoch), rule::SAVED_FIRST, || {
            format!("{} reports a promise of {epoch} with {:?} on disk", who.node, stored_log.promised)
        })
    }

    /// Checks that an acceptance is durable before it is sent.
    fn check_accepted(&self, who: NodeIdentity, epoch: Option<Ballot>, length: u64, is_vote: bool) -> Verdict {
        let Some(had) = self.stored_log(who).map(|stored_log| stored_log.reportable(is_vote)) else { return Ok(()) };
        ensure(had >= (epoch, length), rule::SAVED_FIRST, || {
            format!("{} reports log length {length} in {epoch:?} with {had:?} on disk", who.node)
        })
    }

    /// Records the membership that a leader uses, which may not be durable yet.
    fn observe(&mut self, who: NodeIdentity, epoch: Ballot, slot: u64, members: &Members) -> Verdict {
        if !self.ledger(who.generation).observe(epoch, slot, members) {
            return Ok(());
        }
        let ledger = self.ledgers.get_mut(&who.generation);
        let stored_logs = self.stored_logs.iter().filter(|(_, (generation, _))| *generation == who.generation);
        let stored_log = stored_logs
            .filter(|(_, (_, stored_log))| stored_log.accepted == Some(epoch))
            .max_by_key(|(_, (_, s))| s.length());
        if let (Some(ledger), Some((node, (_, stored_log)))) = (ledger, stored_log) {
            ledger.on_accept(*node, stored_log)?;
        }
        Ok(())
    }

    /// A message is leaving its node now: what it reports must be durable.
    pub(super) fn on_send(&mut self, who: NodeIdentity, message: &Message, disk: &Durable) -> Verdict {
        match message {
            Message::Prepare { epoch } | Message::Confirmed { epoch, .. } => self.check_promise(who, *epoch),
            Message::Reject { promised, .. } => self.check_promise(who, *promised),
            Message::Promise { epoch, holds, votes, .. } => {
                self.check_promise(who, *epoch)?;
                self.check_accepted(who, holds.accepted, holds.length, *votes)?;
                // A vote from an earlier incarnation refers to state that the disk has since lost.
                let has_forgotten = who.incarnation < disk.recovery.life.incarnation;
                let proven = has_forgotten || self.stored_log(who).is_none_or(|stored_log| stored_log.proven);
                ensure(proven || !votes, rule::SAVED_FIRST, || format!("{} votes without persistent state", who.node))
            }
            Message::Accepted { epoch, length } => {
                self.check_promise(who, *epoch)?;
                let Some(length) = *length else { return Ok(()) };
                self.check_accepted(who, Some(*epoch), length, true)?;
                self.record_reported_acceptance(who, *epoch, length)
            }
            _ => Ok(()),
        }
    }

    /// Entries that a node copied from others become its own acceptance once it reports them to the leader.
    fn record_reported_acceptance(&mut self, who: NodeIdentity, epoch: Ballot, length: u64) -> Verdict {
        if self.ledger(who.generation).reached_in(epoch, who.node) >= length {
            return Ok(());
        }
        let Some(mut stored_log) = self.stored_log(who).cloned() else { return Ok(()) };
        stored_log.truncate(length);
        self.ledger(who.generation).on_accept(who.node, &stored_log)
    }

    /// Checks that a node without pending writes has the same log state in memory as on disk.
    fn check_matches_disk(&self, who: NodeIdentity, memory: &DurableState, leads: bool) -> Verdict {
        let Some(stored_log) = self.stored_log(who) else {
            return ensure(false, rule::DURABLE, || format!("the generation of {} is not on its disk", who.node));
        };
        let kept = (
            stored_log.promised,
            stored_log.accepted,
            stored_log.proven,
            stored_log.length(),
            Some(stored_log.last_hash()),
        );
        // A leader saves its newest entries at the end of the batch.
        let ends = if leads { memory.length().min(stored_log.length()) } else { memory.length() };
        let held = (memory.promised, memory.accepted, memory.proven, ends, memory.entries.hash_at(ends));
        ensure(kept == held, rule::DURABLE, || format!("{} has {held:?} in memory but {kept:?} on disk", who.node))?;
        let covered = memory.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        let held = memory.members_at(ends.max(covered)).map(|members| members.members());
        let kept = stored_log.members().map(|(_, members)| members);
        ensure(kept == held, rule::DURABLE, || {
            format!("{} has membership {held:?} in memory but {kept:?} on disk", who.node)
        })
    }
}
