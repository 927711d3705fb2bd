//! Checks the replicated log, together with its elections and its services.
//!
//! [`ledger`] tracks the content of every disk and derives which entries are chosen; [`replay`] applies them to a
//! reference state machine that never fails; [`clients`] make calls and check the responses; [`quorums`] checks whether
//! any majority could violate safety. [`rule`] names the invariants.
//!
//! # Faults
//!
//! All faults are enabled. Disks are wiped, rolled back, and corrupted row by row. A node that has lost state recovers
//! it from its peers, and takes part in no quorum until enough have responded (see [`synod_protocol::recovery`]). The
//! simulation avoids losses that no protocol could survive: at least N − m + 1 other nodes keep their state, and every
//! corrupt entry has an intact copy somewhere.
//!
//! # Members
//!
//! In some seeds administrators change the members ([`members`]), by calls at any node; a few nodes besides the initial
//! members can join. Majorities are then counted among the members of the log in question. A core must make progress
//! only while it has a majority of the chosen members *and* of the members at the end of every log in it: a leader may
//! have crashed with a change that only some logs contain. A node with such a log can neither lead without a majority
//! of those members, nor follow a leader with a shorter log. A disk fault is injected only while all other members of
//! all these memberships have their full state: see [`Subject::may_forget`].
//!
//! The network may duplicate a forwarded command, which must still become a single entry. It never duplicates a
//! membership change or a refusal, because nodes send these once, over a connection.

mod bound;
mod clients;
pub(crate) mod expiry;
mod grants;
mod ledger;
mod members;
pub(crate) mod operation;
mod options;
mod quorums;
mod readers;
pub(crate) mod replay;
pub(crate) mod rule;
mod shadows;
mod transactions;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};

use clients::Clients;
pub(crate) use clients::manual::written;
use expiry::Expiry;
use ledger::{Ledger, StoredLog};
use members::Changes;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use readers::Readers;
use synod_protocol::ask::{Ask, Done};
use synod_protocol::durable::Durable;
use synod_protocol::host::{Host, Sender};
use synod_protocol::log::Message;
use synod_protocol::log::state::{DurableState, Record as LogRecord};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{Part, Record as Memories};
use synod_protocol::service::command::{Action, Command};
use synod_protocol::service::reply::Reply;
use synod_protocol::strong;
use synod_protocol::types::{Ballot, NodeId, RequestId};
use synod_protocol::{Effect, Event, Message as HostMessage, Record};

use super::{Call, NodeIdentity, Subject, Verdict, ensure};
use crate::disk::DiskFaultEffects;
use crate::manual::Request;
use crate::report::Tally;

/// The state of the logs in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct LogChecker {
    members: Members,
    options: strong::Options,
    /// Whether the cluster is not new, so that every node may vote at once.
    founded: bool,
    clients: Clients,
    changes: Option<Changes>,
    /// These read only where members change, so that other seeds stay as they were.
    readers: Option<Readers>,
    /// How often a leader told another member to lead.
    transfers: u64,
    /// Nodes that do not know yet that their disk was rolled back. The others do, and ignore their votes.
    rolled_back: BTreeSet<NodeId>,
    /// What nodes had in a generation before their disk was harmed, until they vote again.
    had: BTreeMap<(NodeId, u64), quorums::LostState>,
    /// The durable state of each disk, and its generation.
    stored_logs: BTreeMap<NodeId, (u64, StoredLog)>,
    ledgers: BTreeMap<u64, Ledger>,
    /// By generation.
    expiries: BTreeMap<u64, Expiry>,
    /// The last observed state of each node.
    seen: BTreeMap<NodeId, Fingerprint>,
}

/// The values that show whether a node has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Fingerprint {
    generation: u64,
    epochs: (Option<Ballot>, Option<Ballot>, Option<Ballot>),
    slots: (u64, u64, u64, u64),
    proven: bool,
    saved: u64,
}

impl LogChecker {
    pub(crate) fn new(members: Members, rng: &mut Pcg64Mcg) -> Self {
        let options = options::draw(rng);
        let founded = rng.random_range(0..4) > 0;
        let stored_logs = members.iter().map(|node| (node, (1, StoredLog::default()))).collect();
        let clients = Clients::new(rng);
        let (had, ledgers, seen) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let (changes, readers, rolled_back) = (None, None, BTreeSet::new());
        let transfers = 0;
        Self {
            members,
            options,
            founded,
            clients,
            changes,
            readers,
            transfers,
            rolled_back,
            had,
            stored_logs,
            ledgers,
            expiries: BTreeMap::new(),
            seen,
        }
    }

    /// Lets the members change, if there is a generator to decide how; `ids` are all nodes.
    pub(crate) fn changing(mut self, ids: &[NodeId], rng: Option<Pcg64Mcg>) -> Self {
        for node in ids {
            self.stored_logs.entry(*node).or_insert_with(|| (1, StoredLog::default()));
        }
        self.readers = rng.clone().map(|mut rng| Readers::new(ids.to_vec(), Pcg64Mcg::seed_from_u64(rng.random())));
        self.changes = rng.map(|rng| Changes::new(ids.to_vec(), rng));
        self
    }

    /// The members chosen in the newest generation that has chosen any.
    fn newest_members(&self) -> &Members {
        self.ledgers.values().next_back().map_or(&self.members, Ledger::members)
    }

    /// All memberships that one of these nodes may use in a generation: the chosen one, and those at the end of logs
    /// that are not chosen.
    fn memberships(&self, generation: u64, nodes: &[NodeId]) -> Vec<&Members> {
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
    fn may_vote(&self, node: NodeId) -> bool {
        self.stored_logs.get(&node).is_some_and(|(_, stored_log)| stored_log.proven && stored_log.is_whole())
    }

    /// Whether these nodes have a majority in every membership that may matter.
    fn form_majority(&self, generation: u64, nodes: &[NodeId], counts: impl Fn(NodeId) -> bool) -> bool {
        self.memberships(generation, nodes).into_iter().all(|members| {
            nodes.iter().filter(|node| members.contains(**node) && counts(**node)).count() >= members.majority()
        })
    }

    fn ledger(&mut self, generation: u64) -> &mut Ledger {
        let founders = &self.members;
        self.ledgers.entry(generation).or_insert_with(|| Ledger::new(founders.clone()))
    }

    /// The durable state of a node, unless its disk has moved on to another generation.
    fn stored_log(&self, who: NodeIdentity) -> Option<&StoredLog> {
        self.stored_logs
            .get(&who.node)
            .filter(|(generation, _)| *generation == who.generation)
            .map(|(_, stored_log)| stored_log)
    }

    fn stored_log_mut(&mut self, node: NodeId) -> &mut StoredLog {
        &mut self.stored_logs.entry(node).or_insert_with(|| (1, StoredLog::default())).1
    }

    /// A record of a node's log has become durable.
    fn logged(&mut self, node: NodeId, generation: u64, record: &LogRecord) -> Verdict {
        let (_, mut stored_log) = self.stored_logs.remove(&node).unwrap_or_default();
        let taken = self.ledger(generation).take(node, &mut stored_log, record);
        self.stored_logs.insert(node, (generation, stored_log));
        taken?;
        if !matches!(record, LogRecord::Append { .. } | LogRecord::Commit { .. }) {
            self.check_regained(node, generation)?;
            self.check_majorities(generation)?;
        }
        self.take_news(generation)
    }

    /// The receivers of a promise may rely on it, so it must be durable.
    fn promised(&self, who: NodeIdentity, epoch: Ballot) -> Verdict {
        let Some(stored_log) = self.stored_log(who) else { return Ok(()) };
        ensure(stored_log.promised >= Some(epoch), rule::SAVED_FIRST, || {
            format!("{} reports a promise of {epoch} with {:?} on disk", who.node, stored_log.promised)
        })
    }

    /// The same for an acceptance.
    fn accepted(&self, who: NodeIdentity, epoch: Option<Ballot>, length: u64, is_vote: bool) -> Verdict {
        let Some(had) = self.stored_log(who).map(|stored_log| stored_log.reportable(is_vote)) else { return Ok(()) };
        ensure(had >= (epoch, length), rule::SAVED_FIRST, || {
            format!("{} reports log length {length} in {epoch:?} with {had:?} on disk", who.node)
        })
    }

    /// A leader uses these members, perhaps before it has saved them.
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
            ledger.accepted(*node, stored_log)?;
        }
        self.take_news(who.generation)
    }

    /// Handles what was chosen since the last call.
    fn take_news(&mut self, generation: u64) -> Verdict {
        let ledger = self.ledger(generation);
        let (commands, members) = (ledger.replay.take_news(), ledger.take_news());
        for (slot, command, leases) in &commands {
            let sent_ms = self.clients.chosen(generation, command)?;
            self.expiries.entry(generation).or_default().chosen(
                command,
                *slot,
                leases,
                sent_ms,
                self.clients.now_ms,
            )?;
            if let Ok(Command { action: Action::Learner { node, address }, .. }) = Command::decode(command) {
                let asked = self.changes.as_ref().map(|changes| changes.learned(node, address.is_some()));
                asked.unwrap_or_else(|| {
                    ensure(false, rule::ONE_STEP, || format!("no client requested learner {node}"))
                })?;
            }
        }
        members.iter().try_for_each(|(before, after)| match &self.changes {
            Some(changes) => changes.chosen(before, after),
            None => ensure(false, rule::ONE_STEP, || format!("no client requested membership {after:?}")),
        })
    }

    fn said(&mut self, who: NodeIdentity, message: &Message, disk: &Durable) -> Verdict {
        match message {
            Message::Prepare { epoch } | Message::Confirmed { epoch, .. } => self.promised(who, *epoch),
            Message::Reject { promised, .. } => self.promised(who, *promised),
            Message::Promise { epoch, holds, votes, .. } => {
                self.promised(who, *epoch)?;
                self.accepted(who, holds.accepted, holds.length, *votes)?;
                // A vote from before a loss, marked by its incarnation, is based on what was saved then.
                let has_forgotten = who.incarnation < disk.recovery.life.incarnation;
                let proven = has_forgotten || self.stored_log(who).is_none_or(|stored_log| stored_log.proven);
                ensure(proven || !votes, rule::SAVED_FIRST, || format!("{} votes without persistent state", who.node))?;
                if *votes {
                    self.ledger(who.generation).voted(who.node, *epoch, (holds.accepted, holds.length));
                }
                self.ledger(who.generation).committed(who.node, holds.committed)
            }
            Message::Accepted { epoch, length } => {
                self.promised(who, *epoch)?;
                let Some(length) = *length else { return Ok(()) };
                self.accepted(who, Some(*epoch), length, true)?;
                self.votes_for(who, *epoch, length)
            }
            Message::Accept { epoch, began, committed, .. } => {
                began.map_or(Ok(()), |began| self.check_adopted(who, *epoch, began))?;
                self.ledger(who.generation).committed(who.node, *committed)
            }
            _ => Ok(()),
        }
    }

    /// Entries that a node copied from others become its own acceptance once it reports them to the leader.
    fn votes_for(&mut self, who: NodeIdentity, epoch: Ballot, length: u64) -> Verdict {
        if self.ledger(who.generation).reached_in(epoch, who.node) >= length {
            return Ok(());
        }
        let Some(mut stored_log) = self.stored_log(who).cloned() else { return Ok(()) };
        stored_log.truncate(length);
        self.ledger(who.generation).accepted(who.node, &stored_log)
    }

    /// Compares the answer that a node got with what is chosen.
    fn replied(&mut self, who: NodeIdentity, request: RequestId, reply: &Reply) -> Verdict {
        let Some(ledger) = self.ledgers.get_mut(&who.generation) else { return Ok(()) };
        // If the client has given up the call, it may have repeated it and get the answer elsewhere.
        let Some(key) = self.clients.key_of(request) else { return Ok(()) };
        let first = match key {
            Some((client, sequence)) => {
                let last = ledger.replay.last_request(client);
                ensure(last.is_some_and(|(last, _)| *last >= sequence), rule::ANSWER, || {
                    format!(
                        "{} responds to {client}/{sequence} with {reply:?}, but the request is not chosen",
                        who.node
                    )
                })?;
                last.filter(|(last, _)| *last == sequence).map(|(_, reply)| reply)
            }
            None => reply.position().and_then(|at| ledger.replay.reply_at(at.counter)),
        };
        let waited = |first: &Reply| matches!((first, reply), (Reply::Lock { .. }, Reply::Lock { .. }));
        ensure(first.is_none_or(|first| first == reply || waited(first)), rule::ANSWER, || {
            format!("{} responds with {reply:?}, but the replay gives {first:?}", who.node)
        })?;
        match reply.position() {
            Some(at) => ledger.committed(who.node, at.counter),
            None => Ok(()),
        }
    }

    /// When no record waits for the disk, a node's state must equal its disk's, and what it considers committed must be
    /// chosen.
    fn looked_at(&self, who: NodeIdentity, memory: &DurableState, leads: bool) -> Verdict {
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

impl Subject for LogChecker {
    fn set_time(&mut self, now_ms: u64) {
        self.clients.now_ms = now_ms;
    }

    fn strong(&self) -> Option<strong::Options> {
        Some(self.options)
    }

    fn is_new(&self) -> bool {
        self.founded
    }

    fn parts(&self) -> &'static [Part] {
        &[Part::Log]
    }

    /// By the present members, in the newest generation and in that of these nodes.
    fn can_go_on(&self, core: &[NodeId]) -> bool {
        let generation = |node| self.stored_logs.get(node).map(|(generation, _)| *generation);
        let newest = [core.iter().filter_map(generation).max(), self.stored_logs.keys().filter_map(generation).max()];
        let mut newest = newest.into_iter().flatten();
        self.changes.is_none()
            || newest.all(|generation| self.form_majority(generation, core, |node| self.may_vote(node)))
    }

    /// If members change, all other members must remember everything, because the membership decides which of them the
    /// node asks.
    fn may_forget(&self, node: NodeId) -> bool {
        let Some((generation, _)) = self.stored_logs.get(&node).filter(|_| self.changes.is_some()) else { return true };
        let nodes: Vec<NodeId> = self.stored_logs.keys().copied().collect();
        let members = self.memberships(*generation, &nodes);
        members.into_iter().all(|members| members.len() > 1 && members.others(node).all(|other| self.may_vote(other)))
    }

    fn lost(&mut self, node: NodeId, disk: &Durable, harmed: DiskFaultEffects) {
        self.note_had(node);
        self.stored_logs.insert(node, (disk.generation, StoredLog::of(&disk.log)));
        if harmed.forgot {
            self.rolled_back.extend((!harmed.noticed && disk.log.proven).then_some(node));
            self.changes.iter_mut().for_each(|changes| changes.lost(node));
            self.ledgers.values_mut().for_each(|ledger| ledger.lost(node));
        }
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let known = self.newest_members().clone();
        let change = self.changes.as_mut().and_then(|changes| changes.next_call(&known));
        let read = self.readers.as_mut().and_then(Readers::next_call).filter(|_| change.is_none());
        change.or(read).or_else(|| self.clients.next_call(members, rng))
    }

    fn healed(&mut self) {
        self.clients.healed();
        self.changes.iter_mut().for_each(Changes::healed);
    }

    fn urge(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let goal = self.clients.goal();
        // Not the newest generation of all: one may have ended with the disk of the only node that lived in it.
        let generation =
            core.iter().filter_map(|node| self.stored_logs.get(node)).map(|(generation, _)| generation).max();
        let newest = generation.and_then(|generation| self.ledgers.get(generation)?.replay.last_request("goal"));
        self.clients.urge(core, newest.is_some_and(|(last, _)| *last >= goal), rng)
    }

    /// All nodes must be in the same generation, may vote, and have applied the same slots, including the last goal; no
    /// client may still be waiting.
    fn settled(&self, core: &[&Host]) -> Result<(), String> {
        // A node that is a member in no generation may have been restarted separately, and then talks to no other node.
        let by = |generation| self.ledgers.get(&generation).map_or(&self.members, Ledger::members);
        let ours = |host: &&&Host| self.changes.is_none() || by(host.generation()).contains(host.id());
        let newest = core.iter().filter(ours).map(|host| host.generation()).max();
        let Some(generation) = newest else { return Ok(()) };
        let members = by(generation);
        let ours = |host: &&Host| self.changes.is_none() || members.contains(host.id());
        let all = core;
        let core: Vec<&Host> = all.iter().copied().filter(ours).collect();
        if core.iter().any(|host| host.generation() != generation) {
            return Err("the nodes are in different generations".to_owned());
        }
        let goal = self.clients.goal();
        let last = self.ledgers.get(&generation).and_then(|ledger| ledger.replay.last_request("goal"));
        if last.is_none_or(|(last, _)| *last < goal) {
            return Err(format!("liveness probe {goal} is not chosen"));
        }
        let chosen = self.ledgers.get(&generation).map_or(0, Ledger::chosen);
        // Learners have the log, too, as long as they are up and remember theirs.
        let learners: Vec<NodeId> =
            self.ledgers.get(&generation).into_iter().flat_map(|l| l.replay.learners()).collect();
        for host in all.iter().filter(|host| learners.contains(&host.id()) && !members.contains(host.id())) {
            let Some(strong) = host.strong().filter(|strong| strong.log().votes()) else { continue };
            if host.generation() == generation && strong.applied() != chosen {
                return Err(format!("learner {} has applied {} of {chosen} entries", host.id(), strong.applied()));
            }
        }
        for host in core {
            let Some(strong) = host.strong() else { continue };
            if strong.log().members() != members {
                return Err(format!(
                    "{} uses membership {:?}, expected {members:?}",
                    host.id(),
                    strong.log().members()
                ));
            }
            if strong.applied() != chosen {
                return Err(format!("{} has applied {} of {chosen} entries", host.id(), strong.applied()));
            }
            if !strong.log().votes() {
                return Err(format!("{} cannot vote", host.id()));
            }
            if strong.waiting() > 0 {
                return Err(format!("{} has pending calls", host.id()));
            }
        }
        Ok(())
    }

    fn turned_away(&mut self, call: &Call) {
        let Call::Ask { request, ask, .. } = call else { return };
        match (ask, &mut self.changes) {
            (Ask::Command { .. } | Ask::Read | Ask::ReadWithin(_) | Ask::Renew { .. }, _) => {
                self.clients.turned_away(*request)
            }
            (Ask::Change(_), Some(changes)) => changes.turned_away(*request),
            _ => {}
        }
    }

    fn called(&mut self, who: NodeIdentity, call: &Call) {
        self.clients.called(who, call);
    }

    fn heard(&mut self, _: NodeIdentity, _: Sender, message: &HostMessage) {
        self.transfers += u64::from(matches!(message, HostMessage::Log(Message::Lead { .. })));
    }

    fn emitted(&mut self, who: NodeIdentity, host: &Host, effect: &Effect) -> Verdict {
        match (effect, host.strong()) {
            (Effect::Notify(Event::Done { request, done: Done::Readable(Ok(())) }), Some(strong)) => {
                let mut readers = self.readers.iter_mut();
                readers.try_for_each(|readers| readers.readable(who, *request, strong.applied()))?;
                self.clients.readable(who, *request, strong.services())
            }
            _ => Ok(()),
        }
    }

    fn stepped(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(strong) = host.strong() else { return Ok(()) };
        self.expiries.entry(who.generation).or_default().stepped(who, strong, self.clients.now_ms)?;
        let memory = strong.log().memory();
        if let (Some(epoch), Some((slot, members))) = (strong.log().leads(), memory.entries.members(0, memory.length()))
        {
            self.observe(who, epoch, slot, members.members())?;
        }
        let (applied, committed, length) = (strong.applied(), memory.committed, memory.length());
        ensure(applied <= committed && committed <= length, rule::ORDER, || {
            format!("{} has applied index {applied}, commit index {committed} and log length {length}", who.node)
        })
    }

    fn rested(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(strong) = host.strong() else { return Ok(()) };
        let (log, memory) = (strong.log(), strong.log().memory());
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
            return Ok(());
        }
        self.looked_at(who, memory, log.leads().is_some())?;
        self.seen.insert(who.node, look);
        self.clients.look(strong.services());
        let ledger = self.ledger(who.generation);
        ledger.committed(who.node, memory.committed)?;
        let (applied, hash) = (strong.applied(), strong.services().state_hash());
        ensure(ledger.replay.hash_at(applied) == Some(hash), rule::STATE, || {
            format!(
                "{} has state hash {hash:016x} at index {applied}, expected {:016x?}",
                who.node,
                ledger.replay.hash_at(applied)
            )
        })?;
        log.leads().map_or(Ok(()), |epoch| ledger.leads(who.node, who.starts, epoch))
    }

    fn saved(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            match record {
                Record::Log(record) => self.logged(node, *generation, record)?,
                // All promises that a node of a new cluster made before it knew that now count: see `Durable::apply`.
                Record::Recovery(Memories::Found) => self.logged(node, *generation, &LogRecord::Prove)?,
                Record::Recovery(Memories::Forget { parts }) if parts.contains(&Part::Log) => {
                    self.stored_log_mut(node).proven = false;
                    self.rolled_back.remove(&node);
                    self.ledgers.values_mut().for_each(|ledger| ledger.lost(node));
                }
                Record::Generation { generation, .. } => {
                    let proven = self.stored_log_mut(node).proven;
                    self.stored_logs.insert(node, (*generation, StoredLog::empty(proven)));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn sent(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        match message {
            HostMessage::Log(message) => self.said(who, message, disk),
            HostMessage::Strong(strong::Message::ReadAt { slot: Some(slot), .. }) => {
                self.ledger(who.generation).committed(who.node, *slot)
            }
            _ => Ok(()),
        }
    }

    fn on_event(&mut self, who: NodeIdentity, event: &Event, _disk: &Durable) -> Verdict {
        let Event::Done { request, done } = event else { return Ok(()) };
        match done {
            Done::Applied { result, entry } => {
                if let Ok(reply) = result {
                    if let Some(slot) = entry {
                        // The leader may have counted an acceptance that its node has lost since.
                        self.ledger(who.generation).committed(who.node, *slot)?;
                    }
                    self.replied(who, *request, reply)?;
                    if let (Some(readers), Some(at)) = (&mut self.readers, reply.position()) {
                        readers.acknowledged(who.generation, at.counter);
                    }
                }
                if let Some(changes) = &mut self.changes {
                    changes.replied(who, *request, result, self.ledgers.get(&who.generation))?;
                }
                self.clients.replied(who, *request, result)
            }
            Done::Readable(result) => {
                self.clients.read(*request, result);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn crashed(&mut self, node: NodeId) {
        self.seen.remove(&node);
        self.clients.crashed(node);
    }

    fn recovered(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let (Some(strong), Some(stored_log)) = (host.strong(), self.stored_log(who)) else { return Ok(()) };
        let memory = strong.log().memory();
        let kept =
            (stored_log.promised, stored_log.accepted, stored_log.proven, stored_log.length(), stored_log.last_hash());
        let entries = &memory.entries;
        let held = (memory.promised, memory.accepted, memory.proven, entries.length(), entries.last_hash());
        ensure(kept == held, rule::KEPT, || format!("{} restarts with {held:?}, but had synced {kept:?}", who.node))
    }

    fn ended(&mut self) -> Verdict {
        self.ledgers.values().try_for_each(|ledger| ledger.replay.restore())?;
        self.clients.ended()
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        self.clients.call_for(node, request)
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.clients.tally;
        self.changes.iter().for_each(|changes| *tally += changes.tally);
        tally.transfers += self.transfers;
        tally.bounded_reads += self.readers.as_ref().map_or(0, |readers| readers.answered);
        for ledger in self.ledgers.values() {
            tally.epochs += ledger.epochs();
            tally.entries += ledger.chosen();
            tally.snapshots += ledger.snapshots;
            tally.installs += ledger.installs;
            tally.grants += ledger.replay.grants.count;
            tally.fenced += ledger.replay.fenced;
        }
    }
}
