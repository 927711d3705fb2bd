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

use super::{Message, Outcome, Paxos};
use crate::types::{Instance, NodeId};
use crate::{Out, Record};

/// The most retired prefixes. A prefix replaces the longer ones that begin with it.
pub const MAX_PREFIXES: usize = 4096;

/// How many instances, and about how many bytes, a node deletes per tick.
const DELETED_INSTANCES: usize = if crate::config::TESTING { 2 } else { 256 };
const DELETED_BYTES: usize = 2 << 20;

/// A set of prefixes, none of which begins with another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prefixes(Arc<BTreeSet<Instance>>);

impl Prefixes {
    /// The prefix with which a name begins.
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
    #[doc(hidden)]
    pub fn insert(&mut self, prefix: &Instance) -> bool {
        if self.covering(prefix.as_str()).is_some() {
            return false;
        }
        let all = Arc::make_mut(&mut self.0);
        all.extract_if(prefix.clone().., |longer| longer.as_str().starts_with(prefix.as_str())).for_each(drop);
        all.insert(prefix.clone())
    }
}

#[derive(Debug, Clone)]
pub(super) struct Retirement {
    prefixes: Prefixes,
    /// The log's prefixes when this node last copied them.
    applied: Prefixes,
    /// The prefixes that may still have instances.
    undeleted: Vec<Instance>,
    /// The last deleted value. While the archive shows it, the store has not written that deletion.
    last_deleted: Option<Instance>,
}

impl Retirement {
    pub(super) fn new(prefixes: Prefixes) -> Self {
        Self {
            undeleted: prefixes.iter().cloned().collect(),
            prefixes,
            applied: Prefixes::default(),
            last_deleted: None,
        }
    }
}

impl Paxos {
    /// The prefixes that this node has retired.
    #[must_use]
    pub const fn retired(&self) -> &Prefixes {
        &self.retirement.prefixes
    }

    pub(crate) fn is_retired(&self, instance: &Instance) -> bool {
        self.retired().covering(instance.as_str()).is_some() && !mutant!(RetiredNameReused)
    }

    /// Responds to a request in a retired instance. A member that sends one has missed the retirement.
    pub(super) fn refuse_retired(&self, from: NodeId, instance: &Instance, out: &mut Out) {
        match self.retired().covering(instance.as_str()).filter(|_| self.members.contains(from)) {
            Some(prefix) => out.send(from, Message::Retired { prefix: prefix.clone() }),
            None => out.ignore(from, "the instance is retired"),
        }
    }

    /// Retires the prefixes in the applied log.
    pub(crate) fn retire_applied(&mut self, applied: &Prefixes, out: &mut Out) {
        if !Arc::ptr_eq(&self.retirement.applied.0, &applied.0) {
            self.retirement.applied = applied.clone();
            applied.iter().for_each(|prefix| self.retire(prefix, out));
        }
    }

    /// Stops all activity in the instances with a prefix whose retirement is committed.
    pub(crate) fn retire(&mut self, prefix: &Instance, out: &mut Out) {
        if !self.retirement.prefixes.insert(prefix) {
            return;
        }
        out.save(Record::Retire { prefix: prefix.clone() });
        // That save also syncs the archive, whose last record must not be saved again once it is deleted.
        self.is_archive_synced = true;
        self.retirement.undeleted.push(prefix.clone());
        self.abort_proposers(prefix.as_str(), &Outcome::Retired, out);
        self.end_retired_reads(prefix.as_str(), out);
    }

    /// Deletes the next few retired instances.
    pub(super) fn delete_retired(&mut self, out: &mut Out) {
        let Some(prefix) = self.retirement.undeleted.last().cloned() else { return };
        if self.retirement.last_deleted.as_ref().is_some_and(|last| self.sequence.is_stored(last)) {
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
            self.retirement.undeleted.pop();
            return;
        } else if self.sequence.source().is_none() {
            self.delete_from_memory(&instances);
        } else if batch.iter().any(|(instance, learned)| learned.is_some() && self.instances.contains_key(instance)) {
            // The cache has no gaps, so its values are deleted once they have left it.
            return self.evict(0);
        } else {
            let learned = || batch.iter().filter_map(|(instance, learned)| Some((instance, &learned.as_ref()?.1)));
            self.sequence.remove_evicted(learned());
            self.retirement.last_deleted = learned().next_back().map(|(instance, _)| instance.clone());
            for instance in &instances {
                self.instances.remove(instance);
                self.learner.close(instance);
            }
        }
        out.note(Record::Delete { instances });
    }
}
