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

/// A node's persistent state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Durable {
    /// The generation, from 1. A lab's wipe or a restore raises it.
    pub generation: u64,
    /// Part of the stored format, but not used.
    pub followed: bool,
    /// The restarts and resets in this generation, as in [`Record::Restart`].
    pub restarts: u64,
    /// The learned values that stay on disk instead of being loaded. The node learned them before those in `decided`,
    /// and `instances` does not contain them.
    pub archive: Archive,
    /// This node's catch-up position in each peer's sequence of learned values.
    pub cursors: BTreeMap<NodeId, Cursor>,
    /// The promises, acceptances and learned values, by instance.
    pub instances: BTreeMap<Instance, InstanceState>,
    /// The decided instances, in the order in which this node learned them.
    pub decided: Vec<Instance>,
    /// The retired prefixes of instances.
    pub retired: Prefixes,
    /// The replicated log.
    pub log: DurableState,
    /// The state of the protocols in the registry.
    pub registered: DurableStates,
    /// The boot IDs of the node and its peers, and the parts of this state that may be lost.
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
    /// The state of an empty disk.
    #[must_use]
    pub fn empty() -> Self {
        Self { recovery: recovery::state::DurableState::empty(), ..Self::default() }
    }

    /// Applies a record.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::Promise { instance, ballot } => self.instance(instance).promised = Some(*ballot),
            Record::Accept { instance, ballot, value } => {
                let state = self.instance(instance);
                state.promised = Some(*ballot);
                state.accepted = Some((*ballot, value.clone()));
                state.is_inherited = false;
            }
            Record::Inherit { instance, ballot, value } => {
                let state = self.instance(instance);
                state.promised = state.promised.max(Some(*ballot));
                state.accepted = Some((*ballot, value.clone()));
                state.is_inherited = true;
            }
            Record::Decide { instance, ballot, value } => {
                let state = self.instance(instance);
                if state.decided.is_none() {
                    state.decided = Some((*ballot, value.clone()));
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
                self.apply_recovery(record);
            }
            Record::Generation { generation, followed } => {
                // A new generation discards the data. It keeps the recovery state, and the log's `proven` flag: whether
                // the node is known to have kept its promises and acceptances.
                let log = DurableState { proven: self.log.proven, ..DurableState::default() };
                let mut recovery = std::mem::take(&mut self.recovery);
                recovery.cluster.enter(*generation);
                let archive = Archive { source: self.archive.source.take(), ..Archive::default() };
                let (generation, followed) = (*generation, *followed);
                *self = Self { generation, followed, archive, log, recovery, ..Self::default() };
            }
        }
    }

    /// Archives the decided instances that are not archived yet, which drops their promises and acceptances.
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

    /// Whether the node has no data that it could lose: its disk is empty, or it has lost all state and recovered none
    /// yet.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        let has_lost_all = self.recovery.forgotten.len() == recovery::state::Part::ALL.len();
        let has_no_votes = !self.recovery.is_founded || has_lost_all;
        has_no_votes && !self.has_instances() && self.log.length() == 0
    }

    /// The records that move the node to another generation, where it recovers from its peers. Returns `None` if the
    /// node has data that it would lose.
    ///
    /// The resulting state equals an empty disk in that generation. The peers' stored boot IDs are dropped: a node of
    /// the new generation may reuse a node ID from the old one, and the old boot ID would make it appear rolled back.
    #[must_use]
    pub fn begin_in(&self, generation: u64) -> Option<Vec<Record>> {
        use recovery::state::{Part, PeerState, Record as RecoveryRecord};
        let has_no_data =
            !self.has_instances() && self.log.length() == 0 && self.registered == DurableStates::default();
        if !self.is_blank() && !has_no_data {
            return None;
        }
        let cleared_peers =
            self.recovery.heard.keys().map(|&node| RecoveryRecord::Hear { node, heard: PeerState::default() });
        // A node that has bootstrapped another cluster must recover all its state in this one.
        let lost_parts = self.recovery.is_founded.then(|| RecoveryRecord::Forget { parts: Part::ALL.into() });
        let cleared_cluster =
            (self.recovery.cluster != Stored::default()).then(|| RecoveryRecord::Cluster(Box::default()));
        let recovery_records = cleared_peers.chain(lost_parts).chain(cleared_cluster).map(Record::Recovery);
        Some([Record::Generation { generation, followed: false }].into_iter().chain(recovery_records).collect())
    }

    /// The records that a starting process saves before it sends any message.
    #[must_use]
    pub fn begin(&self, context: recovery::StartContext) -> Vec<Record> {
        self.recovery.begin(context, self.has_lost_log())
    }

    /// Applies a recovery record to the state of the other protocols.
    fn apply_recovery(&mut self, record: &recovery::state::Record) {
        use recovery::state::{Part, Record};
        match record {
            // In a new cluster an empty log is complete.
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
            | Record::Check { .. }
            | Record::Renew { .. }
            | Record::Recover { .. }
            | Record::Mark { .. }
            | Record::Cluster(_)
            | Record::RolledBack { .. }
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

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Durable {
    /// Whether the log has lost data although no record is corrupt: its recovery was incomplete when the process ended,
    /// or the stored epochs are older than those of its entries.
    pub(super) fn has_lost_log(&self) -> bool {
        let newest = self.log.entries.get(self.log.length()).map(|last| last.epoch);
        let is_older = newest > self.log.accepted || self.log.accepted > self.log.promised;
        mutant!(StaleEpochBelieved => let is_older = false);
        (self.recovery.is_founded && !self.log.proven) || is_older
    }
}
