//! A node's persistent state, and the effect of each record on it.
//!
//! Both stores produce this state: the SQLite store loads it, and the simulator replays records into it. A node starts
//! from it.

use std::collections::BTreeMap;

use super::cluster::Stored;
use super::log::state::DurableState;
use super::paxos::archive::Archive;
use super::paxos::catch_up::Cursor;
use super::paxos::learner::Known;
use super::paxos::retirement::Prefixes;
pub use super::paxos::state::InstanceState;
use super::registry::DurableStates;
use super::restart_count::RestartCount;
use super::types::{Instance, NodeId};
use super::{Record, recovery};
pub use crate::compat::in_durable::*;

/// A node's memory.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Durable {
    /// Counts how often the lab was wiped; the first life is 1.
    pub generation: u64,
    /// Whether the node followed the others into its generation, and was not itself told to restart since.
    pub followed: bool,
    /// The restarts and resets in this generation, as in [`Record::Restart`].
    pub restarts: u64,
    /// The learned values that the store has left on disk. They precede `decided`, and are not in `instances`.
    pub archive: Archive,
    /// How far it has read each peer's learned values.
    pub cursors: BTreeMap<NodeId, Cursor>,
    /// What it promised, accepted and learned, by instance.
    pub instances: BTreeMap<Instance, InstanceState>,
    /// The decided instances, in the order in which this node learned them.
    pub decided: Vec<Instance>,
    /// The retired prefixes of instances.
    pub retired: Prefixes,
    /// The replicated log.
    pub log: DurableState,
    /// What the protocols of the registry have saved.
    pub registered: DurableStates,
    /// Its life, what of all this it may have forgotten, and what it has heard of the other nodes' lives.
    pub recovery: recovery::state::DurableState,
}

impl Default for Durable {
    fn default() -> Self {
        Self {
            generation: 1,
            followed: false,
            restarts: 0,
            archive: Archive::default(),
            cursors: BTreeMap::new(),
            instances: BTreeMap::new(),
            decided: Vec::new(),
            retired: Prefixes::default(),
            log: DurableState::default(),
            registered: DurableStates::default(),
            recovery: recovery::state::DurableState::default(),
        }
    }
}

impl Durable {
    /// What an empty disk comes to.
    #[must_use]
    pub fn empty() -> Self {
        Self { recovery: recovery::state::DurableState::empty(), ..Self::default() }
    }

    /// Takes one record more.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::Promise { instance, ballot } => self.instance(instance).promised = Some(*ballot),
            Record::Accept { instance, ballot, value } => {
                let remembered = self.instance(instance);
                remembered.promised = Some(*ballot);
                remembered.accepted = Some((*ballot, value.clone()));
                remembered.is_inherited = false;
            }
            Record::Inherit { instance, ballot, value } => {
                let remembered = self.instance(instance);
                remembered.promised = remembered.promised.max(Some(*ballot));
                remembered.accepted = Some((*ballot, value.clone()));
                remembered.is_inherited = true;
            }
            Record::Decide { instance, ballot, value } => {
                let remembered = self.instance(instance);
                if remembered.decided.is_none() {
                    remembered.decided = Some((*ballot, value.clone()));
                    self.decided.push(instance.clone());
                }
            }
            Record::Archive { instance, ballot, value } => {
                self.apply(&Record::Decide { instance: instance.clone(), ballot: *ballot, value: value.clone() });
                self.archive_decided();
            }
            Record::Cursor { peer, cursor } => _ = self.cursors.insert(*peer, *cursor),
            Record::Retire { prefix } => _ = self.retired.insert(prefix),
            Record::Delete { instances } => {
                self.load_archive();
                instances.iter().for_each(|instance| _ = self.instances.remove(instance));
                self.decided.retain(|instance| self.instances.contains_key(instance));
            }
            Record::Restart { restarts } => {
                self.restarts = *restarts;
                self.cursors.clear();
                self.load_archive();
                if RestartCount::from(*restarts).is_reset() {
                    let reset = Instance::default();
                    self.instances.remove(&reset);
                    self.decided.retain(|instance| *instance != reset);
                } else {
                    self.instances.clear();
                    self.decided.clear();
                }
            }
            Record::Log(record) => self.log.apply(record),
            Record::Registered(record) => self.registered.apply(record),
            Record::Recovery(record) => {
                self.recovery.apply(record);
                self.follow_recovery(record);
            }
            Record::Generation { generation, followed } => {
                // A restart forgets what was agreed, but not whether this node's memory was whole, nor whom it met.
                let log = DurableState { proven: self.log.proven, ..DurableState::default() };
                let mut recovery = std::mem::take(&mut self.recovery);
                recovery.cluster.enter(*generation);
                let archive = Archive { source: self.archive.source.take(), ..Archive::default() };
                let (generation, followed) = (*generation, *followed);
                *self = Self { generation, followed, archive, log, recovery, ..Self::default() };
            }
        }
    }

    /// Drops the promises and acceptances of the last decided instances, back to one that is archived already.
    fn archive_decided(&mut self) {
        for instance in self.decided.iter().rev() {
            let Some(state) = self.instances.get_mut(instance).filter(|state| !state.is_archived()) else { break };
            if let Some((ballot, value)) = state.decided.clone() {
                *state = InstanceState::archived(ballot, value);
            }
        }
    }

    /// Reads the whole archive into `instances` and `decided`.
    pub fn load_archive(&mut self) {
        let archive = std::mem::take(&mut self.archive);
        let later = std::mem::take(&mut self.decided);
        let loaded = archive.after(0).take_while(|(number, _)| *number <= archive.loaded.last);
        for (_, Known { instance, ballot, value }) in loaded {
            self.instances.insert(instance.clone(), InstanceState::archived(ballot, value));
            self.decided.push(instance);
        }
        self.decided.extend(later);
    }

    /// The record that moves the values of earlier [`Record::Decide`]s to the archive, if there are any.
    #[must_use]
    pub fn archiving(&self) -> Option<Record> {
        let instance = self.decided.last()?;
        let (ballot, value) = self.instances.get(instance)?.decided.clone()?;
        Some(Record::Archive { instance: instance.clone(), ballot, value })
    }

    fn has_instances(&self) -> bool {
        !self.instances.is_empty() || self.archive.loaded.count > 0
    }

    /// Whether there is nothing to lose: the disk is empty, or the node has forgotten all and has heard nothing of it
    /// yet.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        let has_forgotten_all = self.recovery.forgotten.len() == recovery::state::Part::ALL.len();
        let has_no_votes = !self.recovery.is_founded || has_forgotten_all;
        has_no_votes && !self.has_instances() && self.log.length() == 0
    }

    /// What has the node begin in another generation, where it asks the others for what they know; `None` if there is
    /// something to lose. This is the same as to begin there with an empty disk: what the node heard of others is about
    /// nodes of the earlier generation, which may have the ids of nodes in this one. Reminded of a life in the other
    /// cluster, those would believe that they have lost their memory.
    #[must_use]
    pub fn begin_in(&self, generation: u64) -> Option<Vec<Record>> {
        use recovery::state::{Part, PeerState, Record as OfMemory};
        let was_told_nothing =
            !self.has_instances() && self.log.length() == 0 && self.registered == DurableStates::default();
        if !self.is_blank() && !was_told_nothing {
            return None;
        }
        let unheard = self.recovery.heard.keys().map(|&node| OfMemory::Hear { node, heard: PeerState::default() });
        // It founded another cluster.
        let forgets = self.recovery.is_founded.then(|| OfMemory::Forget { parts: Part::ALL.into() });
        let unknown = (self.recovery.cluster != Stored::default()).then(|| OfMemory::Cluster(Box::default()));
        let of_memory = unheard.chain(forgets).chain(unknown).map(Record::Recovery);
        Some([Record::Generation { generation, followed: false }].into_iter().chain(of_memory).collect())
    }

    /// What a process that starts with this memory saves before it says anything.
    #[must_use]
    pub fn begin(&self, how: recovery::StartContext) -> Vec<Record> {
        self.recovery.begin(how, self.has_forgotten_log())
    }

    /// Whether the log is not what was written, although nothing in it is damaged by itself: it was to be repaired when the
    /// process ended, or the row of its epochs is older than the entries.
    pub(super) fn has_forgotten_log(&self) -> bool {
        let newest = self.log.entries.get(self.log.length()).map(|last| last.epoch);
        let is_older = newest > self.log.accepted || self.log.accepted > self.log.promised;
        (self.recovery.is_founded && !self.log.proven) || (is_older && !mutant!(StaleEpochBelieved))
    }

    /// What a record about the memory means for its parts.
    fn follow_recovery(&mut self, record: &recovery::state::Record) {
        use recovery::state::{Part, Record};
        match record {
            // An empty log is whole where the cluster is new.
            Record::Found => self.log.proven = true,
            Record::Forget { parts } => {
                if parts.contains(&Part::Log) {
                    self.log.proven = false;
                }
                if parts.contains(&Part::Single) {
                    self.cursors.clear();
                }
                self.registered.forget(parts);
            }
            Record::Start { .. }
            | Record::Renew { .. }
            | Record::Recover { .. }
            | Record::Mark { .. }
            | Record::Cluster(_)
            | Record::Hear { .. } => {}
        }
    }

    fn instance(&mut self, instance: &Instance) -> &mut InstanceState {
        if !self.instances.contains_key(instance) {
            self.instances.insert(instance.clone(), InstanceState::default());
        }
        self.instances.get_mut(instance).expect("it was just inserted")
    }
}
