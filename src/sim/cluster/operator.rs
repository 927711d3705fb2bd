//! An operator who creates the cluster, provisions machines, edits their start options, and backs up and restores the
//! cluster.

use std::io;
use std::path::PathBuf;

use synod_api::cluster::ChangeOptions;
use synod_protocol::host::Host;
use synod_protocol::service::reply::Position;
use synod_protocol::strong::backup::BackupChunk;
use synod_protocol::types::NodeId;
use synod_store::backup::{self, BackupError};
use synod_xmlrpc::{Bytes, to_call};

use super::clients::Task;
use super::coverage::Sometimes;
use super::machine::{Caller, Crash};
use super::oracle::{Oracle, replicated, rule};
use super::swarm::{MS, SECOND};
use super::world::{Event, Step, Stop, World, index, node_id};
use crate::check::{BrokenInvariant, ensure};

#[derive(Default)]
pub(super) struct Operator {
    /// The file of the running backup, and the cursor of its next chunk.
    pub(super) partial_backup: Option<(backup::Writer, Bytes)>,
    has_backup: bool,
    has_restored: bool,
}

impl World {
    /// Calls `cluster.init` at an empty member, and repeats that until the cluster exists.
    pub(super) fn initialize(&mut self) {
        if self.oracle.is_created {
            return;
        }
        let interval = SECOND / 4 + 2 * self.setup.round();
        self.after(interval, Event::Init);
        let is_empty = |at: &usize| self.machines[*at].host().is_some_and(|host| host.recovery().is_blank());
        let Some(at) = self.oracle.initial.iter().map(index).find(is_empty) else { return };
        let mut body = Vec::new();
        let options = ChangeOptions { deadline_ms: Some((2 * interval / MS) as u32) };
        to_call("cluster.init", &(options,), &mut body).expect("the options are valid");
        self.log(|_| format!("cluster.init at node {}", node_id(at)));
        self.reach(Sometimes::Initialized);
        self.accept(at, Caller::Operator, &body);
    }

    /// Chooses a node's contact list: the initial members, the current members, or a single node from either set.
    pub(super) fn choose_contacts(&mut self, at: usize) {
        let listed = if self.dice.one_in(2) { &self.oracle.initial } else { self.oracle.members() };
        let mut contacts: Vec<NodeId> = listed.iter().collect();
        if self.dice.one_in(2) {
            contacts = self.dice.choose(&contacts).into_iter().collect();
        }
        let machine = &mut self.machines[at];
        machine.joins = contacts != [machine.id] && self.dice.one_in(2);
        (machine.contacts, machine.is_new) = (contacts, false);
    }

    /// Adds a non-member, possibly a former member, to the cluster. If `replaced` is given, also removes that node.
    pub(super) fn add_node(&mut self, replaced: Option<usize>) -> Step {
        let outsiders = (0..self.machines.len()).filter(|at| !self.oracle.members().contains(node_id(*at)));
        let Some(at) = self.dice.choose(&outsiders.collect::<Vec<_>>()).filter(|_| self.has_idle_operator()) else {
            return Ok(());
        };
        if !self.machines[at].is_in_use {
            self.choose_contacts(at);
            self.machines[at].is_in_use = true;
            self.start(at)?;
        }
        let is_learner = replaced.is_none() && self.dice.one_in(5);
        self.operate([Task::Add { at, is_learner }].into_iter().chain(replaced.map(Task::Remove)).collect());
        Ok(())
    }

    /// Shuts down a node after the node `called` has acknowledged its removal, if the nodes' statuses allow that as the
    /// manual describes. Sometimes leaves it running instead, as a careless operator might.
    pub(super) fn decommission(&mut self, at: usize, called: usize) -> Step {
        let Some(host) = self.machines[called].host() else { return Ok(()) };
        let is_ready =
            |node: &NodeId| index(*node) != at && self.machines[index(*node)].host().is_some_and(Host::has_state);
        let awaits_handoff = host
            .acceptors()
            .sets()
            .any(|set| set.contains(node_id(at)) && set.iter().filter(is_ready).count() < set.majority());
        // Another operator may be adding the node again.
        let mut logs = self.machines.iter().filter_map(|machine| Some(replicated(machine.host()?).log()));
        let is_listed = logs
            .any(|log| log.members().contains(node_id(at)) && (log.leads().is_some() || log.durable().is_changing()));
        let is_needed = awaits_handoff || is_listed;
        if self.is_fault_phase() && !is_needed && !self.dice.one_in(3) {
            self.machines[at].is_in_use = false;
            self.crash(at, Crash::Process)?;
        }
        Ok(())
    }

    pub(super) fn back_up_or_restore(&mut self) -> Step {
        if self.operator.has_backup && !self.operator.has_restored && self.dice.one_in(2) {
            return self.restore();
        }
        if !self.clients.has_task(Task::Backup) {
            self.operator.partial_backup = None;
            self.operate(vec![Task::Backup]);
        }
        Ok(())
    }

    /// Adds a chunk to the backup. `committed` is the commit index at the time of the call. Returns whether more follow.
    pub(super) fn save_chunk(&mut self, chunk: BackupChunk, committed: u64) -> Result<bool, Stop> {
        let (BackupChunk { epoch, counter, generation, rows, next }, path) = (chunk, self.backup_path());
        let mut writer = match self.operator.partial_backup.take() {
            Some((writer, _)) => writer,
            None => {
                ensure(counter >= committed, rule::BACKUP, || format!("it ends at {counter}, before {committed}"))?;
                backup::Writer::create(&path)?
            }
        };
        writer.add(&rows.0)?;
        if let Some(next) = next {
            self.operator.partial_backup = Some((writer, next));
            return Ok(true);
        }
        writer.finish(generation, Position { epoch, counter })?;
        let (_, state) = backup::read(&path)?;
        let expected = self.oracle.ledger.as_ref().and_then(|ledger| ledger.state_at(counter));
        let is_equal = expected.is_none_or(|expected| expected.state_hash() == state.state_hash());
        ensure(is_equal, rule::BACKUP, || format!("it differs from the state at {counter}"))?;
        self.operator.has_backup = true;
        Ok(false)
    }

    /// Replaces the cluster with a new one on the same machines. Messages of the old one are still in flight.
    fn restore(&mut self) -> Step {
        self.check_history()?;
        self.clients.reset_for_new_cluster();
        let members = self.dice.index(self.setup.members + 1) + 1;
        for at in 0..self.machines.len() {
            self.crash(at, Crash::Process)?;
            self.wipe(at)?;
            let machine = &mut self.machines[at];
            (machine.contacts, machine.joins) = ((0..members).map(node_id).collect(), false);
            machine.is_in_use = at < members;
        }
        let dirs: Vec<PathBuf> = self.machines[..members].iter().map(|machine| machine.dir.clone()).collect();
        let (generation, _) = backup::restore(&self.backup_path(), &dirs, self.dice.any())?;
        let issued = self.oracle.committed();
        self.oracle = Oracle::new(self.machines.len(), members, generation);
        self.operator = Operator { has_restored: true, ..Operator::default() };
        self.reach(Sometimes::Restored);
        (0..members).try_for_each(|at| self.start(at))?;
        self.start_clients();
        let first = self.oracle.committed();
        Ok(ensure(first >= issued, rule::RESTORED, || format!("it continues at revision {first}, below {issued}"))?)
    }

    fn backup_path(&self) -> PathBuf {
        self.root.path().join("backup")
    }
}

impl From<BackupError> for Stop {
    fn from(error: BackupError) -> Self {
        match error {
            BackupError::Io { .. } | BackupError::Store(_) => io::Error::other(error).into(),
            _ => BrokenInvariant { rule: rule::BACKUP.to_owned(), what: error.to_string() }.into(),
        }
    }
}
