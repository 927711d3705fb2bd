//! Checks the safety invariants after each turn of a driver, when all its saves are on disk. The oracle sees every
//! node's state, the messages that it receives and the records that it writes. It passes them to the checkers of
//! [`crate::check::log`], and adds the invariants of the store and the other protocols.

mod assumptions;
mod consensus;
mod instances;
pub(super) mod rule;
mod transitions;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use synod_protocol::host::{Host, Sender};
use synod_protocol::log::entries::Command;
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{BootId, Part, Record as RecoveryRecord};
use synod_protocol::service::command::V7;
use synod_protocol::service::reply::Position;
use synod_protocol::types::{Ballot, Instance};
use synod_protocol::{Message, Record, log, paxos};

use super::coverage::Sometimes;
use super::liveness::WithGaps;
use super::nemesis::Action;
use super::world::{Step, World, index, node_id};
pub(super) use crate::check::log::calls::CallId;
use crate::check::log::calls::Calls;
use crate::check::log::replay::Replay;
use crate::check::log::replicas::Replicas;
use crate::check::log::votes::Votes;
pub(super) use crate::check::view::{Health, View, replicated};
use crate::check::{NodeIdentity, Verdict, ensure};

/// The checker state for one cluster. Restoring a backup creates a new cluster, and so a new `Oracle`.
pub(super) struct Oracle {
    pub(super) generation: u64,
    pub(super) initial: Members,
    pub(super) nodes: Vec<Observed>,
    /// The replay of the committed log. `None` before the first client data.
    pub(super) ledger: Option<Replay>,
    /// The highest commit index before the first client data.
    committed_early: Position,
    pub(super) calls: Calls,
    /// Whether any node has committed an entry, or accepted a value. Until then the operator repeats `cluster.init`.
    pub(super) is_created: bool,
    /// The cross-node log checker. `None` once a majority has lost its state before the cluster was created, because
    /// the next attempt may reuse epochs and indexes.
    replicas: Option<Replicas>,
    /// The epochs that have begun since the first client write. They must be unique even if `replicas` is `None`.
    pub(super) epochs: BTreeSet<Ballot>,
    pub(super) instances: instances::Instances,
    /// For each register, the nodes that were asked to write it. Each node maps to the number of its state losses
    /// before its first write.
    writers: BTreeMap<String, BTreeMap<usize, u64>>,
}

/// The observed state of one node, across its restarts.
#[derive(Default)]
pub(super) struct Observed {
    pub(super) view: View,
    /// Whether a disk fault was injected since the node last started.
    pub(super) is_faulty: bool,
    pub(super) last_fault: Option<Action>,
    /// Whether the node's directory was rolled back and the node has not detected that yet.
    pub(super) is_rolled_back: bool,
    /// Whether a peer has warned the node, since its last start, that it was rolled back.
    was_warned: bool,
    has_had_state: bool,
    stale_boots: Vec<BootId>,
    /// The rolled-back peers whose messages this node received while it had no state of its own, and which it still
    /// trusts.
    misled_by: BTreeSet<usize>,
    /// How often the node has loaded its state from disk or from a peer's snapshot.
    pub(super) loads: u64,
    /// How often the node has started after a state loss, or has lost state again.
    renewals: u64,
    pub(super) last_heard: Option<usize>,
    /// The hashes of the entries that the node has written, by log index.
    pub(super) hashes: BTreeMap<u64, u64>,
    started: u64,
    /// Whether the node started with a non-empty log that named it as the only member.
    started_alone: bool,
    started_as_sole_acceptor: bool,
    /// Whether the node's process started after the cluster was created.
    started_late: bool,
    votes: Votes,
    /// The highest promised epoch and the highest log rank that the node has ever had on disk.
    highest: (Option<Ballot>, (Option<Ballot>, u64)),
    /// The Paxos ballots in which the node was asked to vote.
    asked: BTreeSet<(Instance, Ballot)>,
    /// The node's state when it was last seen as a voter; `None` after a state loss.
    last_vote: Option<View>,
    /// The commit index and the newest epoch at the time of the node's state loss. The node must recover these, and the
    /// chosen values in `owed_values`, before it votes again.
    owed_log: Option<(u64, Option<Ballot>)>,
    owed_values: Option<Vec<Instance>>,
}

impl Oracle {
    pub(super) fn new(machines: usize, members: usize, generation: u64) -> Self {
        let initial = Members::new((0..members).map(node_id)).expect("a cluster has a member");
        Self {
            generation,
            replicas: Some(Replicas::new(initial.clone())),
            initial,
            nodes: (0..machines).map(|_| Observed::default()).collect(),
            ledger: None,
            committed_early: Position::default(),
            calls: Calls::default(),
            is_created: false,
            epochs: BTreeSet::new(),
            instances: instances::Instances::default(),
            writers: BTreeMap::new(),
        }
    }

    pub(super) fn add_writer(&mut self, register: String, at: usize) {
        let earlier = self.nodes[at].renewals.saturating_sub(1);
        self.writers.entry(register).or_default().entry(at).or_insert(earlier);
    }

    /// How many gaps a register's timestamps may have: one for each state loss of a node that has written it.
    pub(super) fn allowed_gaps(&self, register: &str) -> u64 {
        self.writers.get(register).into_iter().flatten().map(|(&at, earlier)| self.nodes[at].renewals - earlier).sum()
    }

    pub(super) fn record_disk_fault(&mut self, at: usize, fault: Action) {
        let node = &mut self.nodes[at];
        (node.is_faulty, node.last_fault) = (true, Some(fault));
        node.is_rolled_back = fault == Action::Rollback || node.is_rolled_back && fault != Action::Wipe;
    }

    /// Whether every initial member has run, and the cluster has committed client data.
    pub(super) fn is_established(&self) -> bool {
        self.ledger.is_some() && self.initial.iter().all(|node| self.nodes[index(node)].loads > 0)
    }

    pub(super) fn committed(&self) -> u64 {
        self.ledger.as_ref().map_or(0, Replay::committed)
    }

    /// The highest log position known to be committed.
    pub(super) fn final_position(&self) -> Position {
        let state = self.ledger.as_ref().and_then(|ledger| ledger.state_at(ledger.committed()));
        state.map_or(self.committed_early, |state| state.applied())
    }

    /// The committed members.
    pub(super) fn members(&self) -> &Members {
        self.ledger.as_ref().map_or(&self.initial, |ledger| &ledger.members)
    }

    /// The committed sets of acceptors: two during a handoff.
    pub(super) fn acceptors(&self) -> Vec<Members> {
        let view = self.ledger.as_ref().and_then(|ledger| ledger.state_at(ledger.committed())?.acceptors().view());
        view.map_or_else(|| vec![self.initial.clone()], |view| view.acceptors.sets().cloned().collect())
    }

    /// Checks that a received vote was requested, and is on its sender's disk.
    fn check_message(&mut self, at: usize, from: usize, message: &Message) -> Verdict {
        let (promised, rank) = self.nodes[from].highest;
        let is_durable = match message {
            Message::Log(log::Message::Promise { epoch, .. }) => promised >= Some(*epoch),
            Message::Log(log::Message::Accepted { epoch, length: Some(length) }) => rank >= (Some(*epoch), *length),
            Message::Paxos(message) => return self.check_paxos_message(at, from, message),
            _ => true,
        };
        ensure(is_durable, rule::SAVED_FIRST, || {
            format!("node {} sent {message:?} with {rank:?} on disk", node_id(from))
        })
    }

    fn check_paxos_message(&mut self, at: usize, from: usize, message: &paxos::Message) -> Verdict {
        use paxos::Message::{Accept, Accepted, Batch, Prepare, Promise};
        match message {
            Batch(batch) => batch.0.iter().try_for_each(|message| self.check_paxos_message(at, from, message))?,
            Prepare { instance, ballot } | Accept { instance, ballot, .. } => {
                self.nodes[at].asked.insert((instance.clone(), *ballot));
            }
            Promise { instance, ballot, .. } | Accepted { instance, ballot } => {
                ensure(self.nodes[from].asked.contains(&(instance.clone(), *ballot)), rule::CURRENT_VOTES, || {
                    format!("node {} counts a vote for {ballot} that node {} never cast", node_id(at), node_id(from))
                })?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that a voting node has kept its state. After a state loss, checks that it has recovered everything chosen
    /// before the loss.
    fn check_voter(&mut self, host: &Host, view: &View) -> Verdict {
        let (id, committed, newest) = (host.id(), self.committed(), self.epochs.last().copied());
        let node = &mut self.nodes[index(id)];
        if matches!(view.health, Health::Empty | Health::Recovering) {
            node.last_vote = None;
            node.owed_log.get_or_insert((committed, newest));
        }
        if view.health != Health::Voting || node.is_rolled_back {
            return Ok(());
        }
        if let Some(last) = node.last_vote.replace(*view).filter(|last| last.incarnation == view.incarnation) {
            // The log rank may fall when the node installs a snapshot from a later epoch, which proves that the
            // discarded entries were never chosen.
            let is_superseded = view.snapshot > last.snapshot && view.snapshot == view.rank.1;
            ensure(view.promised >= last.promised && (view.rank >= last.rank || is_superseded), rule::KEPT, || {
                format!("node {id} goes from ({last}) to ({view})")
            })?;
        }
        let (Some((slot, epoch)), Some(ledger)) = (node.owed_log.take(), &self.ledger) else { return Ok(()) };
        ensure(
            ledger.is_in(replicated(host).log().durable(), slot) && view.promised >= epoch,
            rule::VOTES_AGAIN,
            || format!("node {id} lost its state after entry {slot} and epoch {epoch:?}, but votes with: {view}"),
        )
    }

    fn check_acceptor(&mut self, host: &Host, view: &View) -> Verdict {
        let owed = &mut self.nodes[index(host.id())].owed_values;
        if host.recovery().is_lost(Part::Single) {
            owed.get_or_insert_with(|| self.instances.chosen());
            return Ok(());
        }
        for instance in owed.take().into_iter().flatten().filter(|_| host.decides() && !view.is_in_handoff) {
            ensure(self.instances.is_kept(host, &instance), rule::VOTES_AGAIN, || {
                format!("node {} is an acceptor again without the value of {instance}", host.id())
            })?;
        }
        Ok(())
    }
}

impl Observed {
    /// Whether the node last reported that it has its state, and its disk has not failed since.
    pub(super) const fn is_intact(&self) -> bool {
        !self.is_faulty && !self.is_rolled_back && self.view.has_state
    }
}

fn is_sole_acceptor(host: &Host) -> bool {
    host.acceptors().nodes().iter().eq([host.id()])
}

impl World {
    pub(super) fn observe_start(&mut self, at: usize) -> Step {
        let is_created = self.oracle.is_created;
        let (Some(host), node) = (self.machines[at].host(), &mut self.oracle.nodes[at]) else { return Ok(()) };
        let (log, view) = (replicated(host).log().durable(), View::of(host));
        if node.is_faulty && node.last_fault == Some(Action::CorruptEntry) && node.view.health == Health::Voting {
            let lost = log.corrupt_slots().count();
            ensure(lost <= 2, rule::SALVAGED, || format!("node {} has lost {lost} entries", host.id()))?;
        }
        // If the seal is on another disk, the node must detect a rollback at start-up. So do not exempt it from any
        // check.
        node.is_rolled_back &= !self.setup.has_seal_disk;
        node.started_late = is_created;
        let is_faulty = node.is_faulty;
        node.was_warned = false;
        node.started_alone = log.length() > 0 && replicated(host).log().members().iter().eq([host.id()]);
        node.started_as_sole_acceptor = is_sole_acceptor(host);
        node.stale_boots.extend(node.is_rolled_back.then_some(host.identity().life));
        let is_unaware = node.is_rolled_back || node.last_fault == Some(Action::Wipe) && view.health == Health::Empty;
        (node.is_faulty, node.started, node.votes, node.loads) = (false, self.now, Votes::default(), node.loads + 1);
        (node.view.incarnation, node.owed_log, node.owed_values) = (view.incarnation, None, None);
        node.renewals += u64::from(view.incarnation > 0);
        if is_unaware {
            self.enter_state(at, Sometimes::Unaware);
        }
        self.stop_if_recovered_from_stale_peer(at)?;
        self.stop_at_undetectable_state_loss(at)?;
        self.check_start(at, is_faulty)?;
        self.observe(at, view, true)
    }

    pub(super) fn observe_crash(&mut self, at: usize) {
        let view = &mut self.oracle.nodes[at].view;
        (view.leads, view.campaigns, view.is_fetching) = (None, None, false);
        // The node's last turn may not have been observed. It may have learned of the latest commit then, and reported
        // its older entries as lost.
        self.oracle.calls.supersede(node_id(at), self.oracle.final_position().epoch);
        self.cover_abstract_state();
    }

    pub(super) fn log_message(&mut self, sender: &Sender, at: usize, message: &Message) {
        self.log(|_| format!("{} -> {}: {:.400}", sender.from, node_id(at), format!("{message:?}")));
    }

    pub(super) fn observe_messages(&mut self, at: usize, received: &[(Sender, Message)]) -> Step {
        let generation = Some(self.oracle.generation);
        for (sender, message) in received.iter().filter(|(sender, _)| sender.generation == generation) {
            let (from, incarnation) = (sender.from, sender.identity.as_ref().map_or(0, |it| it.life.incarnation));
            self.log_message(sender, at, message);
            self.record_for_echo(at, sender, message);
            self.reach_if(
                matches!(message, Message::Paxos(paxos::Message::Learned(page)) if page.more),
                Sometimes::PagedCatchUp,
            );
            self.stop_at_undetectable_rollback(at, sender, message)?;
            self.oracle.check_message(at, index(from), message)?;
            self.check_report(index(from), message)?;
            let node = &mut self.oracle.nodes[at];
            node.votes.receive(from, incarnation, message);
            if matches!(message, Message::Log(_) | Message::Recovery(_)) {
                node.last_heard = Some(index(from));
            }
            if matches!(message, Message::Log(log::Message::Lead { .. })) {
                self.enter_state(at, Sometimes::LeadershipTransfer);
            }
        }
        Ok(())
    }

    pub(super) fn observe_turn(&mut self, at: usize, received: &[(Sender, Message)]) -> Step {
        let machine = &self.machines[at];
        let Some(host) = machine.host() else { return Ok(()) };
        let (records, has_reloaded) = {
            let mut disk = machine.disk.lock();
            (mem::take(&mut disk.written), mem::take(&mut disk.has_refused_write))
        };
        let known = if has_reloaded { self.oracle.final_position() } else { replicated(host).services().applied() };
        self.oracle.calls.supersede(host.id(), known.epoch);
        let (view, node) = (View::of(host), &mut self.oracle.nodes[at]);
        node.loads += u64::from(has_reloaded);
        // After a failed write the node reloads its state, so it loses any rollback warning that it has received.
        node.was_warned &= !has_reloaded;
        ensure(!node.started_late || !host.has_bootstrapped(), rule::ONE_CLUSTER, || {
            format!("node {} bootstraps, although it started after the cluster was created", host.id())
        })?;
        node.renewals += u64::from(has_reloaded || view.incarnation != node.view.incarnation);
        if matches!(received, [(_, Message::Log(log::Message::Prepare { .. }))])
            && node.view.is_fetching
            && !has_reloaded
        {
            ensure(view.has_partial_repair || !node.view.has_partial_repair, rule::RESUMES, || {
                format!("node {} starts over: {view}", host.id())
            })?;
        }
        if !received.is_empty() {
            node.votes.check_held(host)?;
        }
        if node.is_rolled_back && view.incarnation != node.view.incarnation {
            node.is_rolled_back = false;
            self.reach(Sometimes::RollbackDetected);
        }
        let is_accused = records.iter().any(|it| matches!(it, Record::Recovery(RecoveryRecord::RolledBack { .. })));
        ensure(!is_accused || self.oracle.nodes[at].last_fault.is_some(), rule::TRUE_ROLLBACK, || {
            format!("node {} gives up its state, although its disk has never failed", node_id(at))
        })?;
        self.reach_if(has_reloaded, Sometimes::SaveFailed);
        self.stop_if_recovered_from_stale_peer(at)?;
        self.stop_at_undetectable_state_loss(at)?;
        self.check_turn(at, &records)?;
        self.observe(at, view, false)?;
        records.iter().try_for_each(|record| self.observe_record(at, record))?;
        let (machine, committed) = (&self.machines[at], self.oracle.final_position().counter);
        for command in machine.host().into_iter().flat_map(|host| replicated(host).returned_commands()) {
            self.oracle.calls.check_returned(command, committed)?;
        }
        if let (Some(host), Some(ledger)) = (machine.host(), &mut self.oracle.ledger) {
            let who =
                NodeIdentity { node: host.id(), starts: self.oracle.nodes[at].loads, generation: 0, incarnation: 0 };
            let problem = host.problems().into_iter().find(|problem| problem.name.ends_with("_diverged"));
            ensure(problem.is_none(), rule::NO_FALSE_ALARM, || format!("{problem:?}"))?;
            ledger.expiry.on_step(who, replicated(host), machine.local_time(self.now).as_millis() as u64)?;
        }
        Ok(())
    }

    fn observe_record(&mut self, at: usize, record: &Record) -> Verdict {
        if let (Record::Log(record), Some(ledger)) = (record, &self.oracle.ledger) {
            record.snapshot().map_or(Ok(()), |snapshot| ledger.check_snapshot(node_id(at), snapshot))?;
        }
        let (after, entries) = match record {
            Record::Log(
                LogRecord::Install { snapshot, entries, .. }
                | LogRecord::Restore { snapshot: Some(snapshot), entries, .. },
            ) => {
                self.oracle.nodes[at].loads += 1;
                self.reach(Sometimes::SnapshotInstalled);
                (snapshot.slot, entries)
            }
            Record::Log(
                LogRecord::Append { after, entries }
                | LogRecord::Sync { after, entries, .. }
                | LogRecord::Restore { after, entries, .. },
            ) => (*after, entries),
            _ => return self.observe_instance_record(at, record),
        };
        let (committed, mut replaces) = (self.oracle.final_position().counter, false);
        for (slot, entry) in (after + 1..).zip(entries) {
            replaces |= self.oracle.nodes[at].hashes.insert(slot, entry.hash).is_some_and(|old| old != entry.hash);
            self.oracle.calls.append(entry, slot, committed)?;
        }
        if replaces {
            self.enter_state(at, Sometimes::Truncated);
        }
        Ok(())
    }

    fn observe(&mut self, at: usize, view: View, is_start: bool) -> Step {
        let before = self.oracle.nodes[at].view;
        self.oracle.is_created = self.oracle.is_created || self.machines[at].host().is_some_and(Host::has_accepted);
        if view == before && !is_start {
            return Ok(());
        }
        self.log(|_| format!("node {}: {view}", node_id(at)));
        let (Some(host), oracle) = (self.machines[at].host(), &mut self.oracle) else { return Ok(()) };
        let node = &mut oracle.nodes[at];
        node.view = view;
        node.has_had_state |= view.has_state;
        ensure(!view.has_state || view.health == Health::Voting && view.is_acceptor_intact, rule::READY, || {
            format!("node {}: {view}", host.id())
        })?;
        node.highest = (node.highest.0.max(view.promised), node.highest.1.max(view.rank));
        oracle.is_created |= view.committed > 0;
        replicated(host).check_invariants();
        if let Some(epoch) = view.leads {
            if before.leads.or(before.campaigns) == view.leads && view.committed > before.committed.max(view.snapshot) {
                node.votes.check_commit(host, epoch)?;
            }
            let is_first = oracle.ledger.is_none() || oracle.epochs.insert(epoch) || before.leads == view.leads;
            ensure(is_first, rule::ONE_LEADER, || format!("epoch {epoch} starts for the second time"))?;
        }
        self.check_log(at, &view)?;
        if let Some(host) = self.machines[at].host() {
            self.oracle.check_voter(host, &view)?;
            self.oracle.check_acceptor(host, &view)?;
        }
        if is_start || (view.health, view.leads) != (before.health, before.leads) {
            self.schedule_echoes(at);
        }
        self.cover_transitions(at, &before, &view);
        Ok(())
    }

    /// Compares a node's committed entries and its state with the ledger, and adds newly committed entries to the
    /// ledger.
    fn check_log(&mut self, at: usize, view: &View) -> Verdict {
        let (Some(host), oracle) = (self.machines[at].host(), &mut self.oracle) else { return Ok(()) };
        let (id, log, members) = (host.id(), replicated(host).log().durable(), oracle.members().clone());
        let has_data = |slot| {
            log.entries.get(slot).is_none_or(|entry| matches!(entry.command, Command::Service(_) | Command::Members(_)))
        };
        if oracle.ledger.is_none() && view.snapshot == 0 && !(1..=view.committed).any(has_data) {
            let (early, last) = (&mut oracle.committed_early, log.entries.get(view.committed));
            early.epoch = early.epoch.max(last.map_or(0, |entry| entry.epoch.round));
            early.counter = early.counter.max(view.committed);
            return Ok(());
        }
        let ledger = oracle.ledger.get_or_insert_with(|| Replay::new(log, &oracle.initial));
        let common = view.committed.min(ledger.committed());
        ensure(ledger.is_in(log, common), rule::ONE_CHOSEN, || {
            format!("node {id} commits another log up to {common}")
        })?;
        for entry in (ledger.committed() + 1..=view.committed).map_while(|slot| log.entries.get(slot)) {
            let (awaited, expired) = (ledger.awaited_grants, ledger.expired_sessions);
            ledger.apply(entry, self.now, &mut oracle.calls)?;
            self.coverage.count(Sometimes::Committed.name());
            (awaited..ledger.awaited_grants).for_each(|_| self.coverage.count(Sometimes::LockAwaited.name()));
            (expired..ledger.expired_sessions).for_each(|_| self.coverage.count(Sometimes::SessionExpired.name()));
        }
        ledger.check_state(id, replicated(host))?;
        if ledger.members != members {
            // Before `V7` a new member does not become an acceptor.
            let has_handoffs = ledger.state_at(common).is_some_and(|state| state.version() >= V7);
            let is_early = |node: &_| !members.contains(*node) && !oracle.nodes[index(*node)].has_had_state;
            let early = ledger.members.iter().find(is_early).filter(|_| has_handoffs);
            ensure(early.is_none(), rule::JOINS, || format!("node {} is added", crate::check::shown(early)))?;
            self.cover_new_members();
        }
        Ok(())
    }
}
