//! Retirement frees all instances with a prefix, and closes their names permanently.
//!
//! The replicated log decides which prefixes are retired. Each acceptor also stores them with its own state, because its
//! log may lag after a restart.
//!
//! # Invariant
//!
//! An acceptor that has voted in an instance has its state of that instance, or its retirement. With the retirement it
//! never votes there again, like a node that is down. So no name is decided twice.
//!
//! - [`Record::Retire`] is durable before any [`Record::Delete`].
//! - A recovery, a handoff and a backup get a node's retired prefixes with each page of its instances.

use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::paxos::{Message, Outcome, Paxos};
use crate::types::{Instance, NodeId, RequestId};
use crate::{Out, Record};

/// The maximum number of retired prefixes. A prefix replaces the longer ones that begin with it.
pub const MAX_PREFIXES: usize = 4096;

/// The number of instances, and the approximate bytes, that a node deletes per tick.
const DELETED_INSTANCES: usize = if crate::config::TESTING { 2 } else { 256 };
const DELETED_BYTES: usize = 2 << 20;

/// A set of prefixes, none of which begins with another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prefixes(Arc<BTreeSet<Instance>>);

impl Prefixes {
    /// Returns the prefix in this set with which `name` begins, if any.
    #[must_use]
    pub fn covering(&self, name: &str) -> Option<&Instance> {
        self.0
            .range::<str, _>((Unbounded, Included(name)))
            .next_back()
            .filter(|prefix| name.starts_with(prefix.as_str()))
    }

    /// All prefixes, in order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Instance> {
        self.0.iter()
    }

    /// Adds a prefix. Returns `false` if it was already covered.
    pub fn insert(&mut self, prefix: &Instance) -> bool {
        if self.covering(prefix.as_str()).is_some() {
            return false;
        }
        let all = Arc::make_mut(&mut self.0);
        all.extract_if(prefix.clone().., |longer| longer.as_str().starts_with(prefix.as_str())).for_each(drop);
        all.insert(prefix.clone())
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Retirement {
    prefixes: Prefixes,
    /// The retired prefixes of the replicated log, as of the last time that this node copied them.
    applied: Prefixes,
    /// The retired prefixes whose instances may not all be deleted yet.
    undeleted: Vec<Instance>,
    /// The most recently deleted instance that had a value. If the archive still contains this instance, the store has
    /// not written the deletion yet.
    last_deleted: Option<Instance>,
}

impl Retirement {
    pub(super) fn new(prefixes: Prefixes) -> Self {
        Self { undeleted: prefixes.iter().cloned().collect(), prefixes, ..Self::default() }
    }
}

impl Paxos {
    /// The prefixes that this node has retired.
    #[must_use]
    pub const fn retired(&self) -> &Prefixes {
        &self.ext.retirement.prefixes
    }

    /// Refuses a request for a retired instance. Returns `false` for any other message. A member that sends such a
    /// request has missed the retirement.
    pub(super) fn refuse_if_retired(&self, from: NodeId, message: &Message, out: &mut Out) -> bool {
        let Some(instance) = message.requested_instance().filter(|it| self.is_retired(it)) else { return false };
        match self.retired().covering(instance.as_str()).filter(|_| self.members.contains(from)) {
            Some(prefix) => out.send(from, Message::Retired { prefix: prefix.clone() }),
            None => out.ignore(from, "the instance is retired"),
        }
        true
    }

    /// Retires the prefixes in the applied log.
    pub(crate) fn retire_applied(&mut self, applied: &Prefixes, out: &mut Out) {
        if !Arc::ptr_eq(&self.ext.retirement.applied.0, &applied.0) {
            self.ext.retirement.applied = applied.clone();
            applied.iter().for_each(|prefix| self.retire(prefix, out));
        }
    }

    /// Stops all activity in the instances with a prefix whose retirement is committed.
    pub(crate) fn retire(&mut self, prefix: &Instance, out: &mut Out) {
        if !self.ext.retirement.prefixes.insert(prefix) {
            return;
        }
        out.save(Record::Retire { prefix: prefix.clone() });
        // Saving the retirement also syncs the archive, so `sync_archive` will not save a deleted record again.
        self.ext.unsynced.mark_archive_synced();
        self.ext.retirement.undeleted.push(prefix.clone());
        self.abort_proposers(prefix.as_str(), &Outcome::Retired, out);
        self.end_retired_reads(prefix.as_str(), out);
    }

    /// Deletes the next few retired instances.
    pub(super) fn delete_retired(&mut self, out: &mut Out) {
        let Some(prefix) = self.ext.retirement.undeleted.last().cloned() else { return };
        if self.ext.retirement.last_deleted.as_ref().is_some_and(|last| self.ext.sequence.is_stored(last)) {
            return;
        }
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (instance, state) in self.stored_states_from(Included(prefix.as_str())).take(DELETED_INSTANCES) {
            if bytes >= DELETED_BYTES || !instance.as_str().starts_with(prefix.as_str()) {
                break;
            }
            bytes += state.weight();
            batch.push((instance, state.decided));
        }
        let instances: Vec<Instance> = batch.iter().map(|(instance, _)| instance.clone()).collect();
        if batch.is_empty() {
            self.ext.retirement.undeleted.pop();
            return;
        } else if self.ext.sequence.source().is_none() {
            self.delete_unarchived(&instances);
        } else if batch.iter().any(|(instance, learned)| learned.is_some() && self.instances.contains_key(instance)) {
            // Values cannot be removed from the middle of the cache, so they are evicted before they are deleted.
            return self.evict(0);
        } else {
            let learned = || batch.iter().filter_map(|(instance, learned)| Some((instance, &learned.as_ref()?.1)));
            self.ext.sequence.remove_evicted(learned());
            self.ext.retirement.last_deleted = learned().next_back().map(|(instance, _)| instance.clone());
            for instance in &instances {
                self.instances.remove(instance);
                self.close(instance);
            }
        }
        out.note(Record::Delete { instances });
    }

    /// Deletes all state of one instance, and returns its waiting clients. This is safe only as part of a reset of the
    /// whole lab: see [`crate::host`].
    pub(crate) fn delete(&mut self, instance: &Instance) -> Vec<RequestId> {
        self.delete_unarchived(std::slice::from_ref(instance));
        self.proposers.remove(instance).iter().flat_map(|proposer| proposer.clients.requests()).collect()
    }

    /// Deletes instances on a node that keeps all of them in memory.
    fn delete_unarchived(&mut self, instances: &[Instance]) {
        for instance in instances {
            let was_decided = self.instances.remove(instance).is_some_and(|state| state.decided.is_some());
            self.ext.unsynced.remove(instance);
            self.close(instance);
            self.ext.catch_up.reset(was_decided, &mut self.rng);
        }
        let decided: Vec<Instance> = std::mem::take(&mut self.ext.sequence).cached().cloned().collect();
        self.extend_sequence(&decided);
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// A retired name stays closed permanently.
    pub fn is_retired(&self, instance: &Instance) -> bool {
        mutant!(RetiredNameReused => return false);
        self.retired().covering(instance.as_str()).is_some()
    }
}
