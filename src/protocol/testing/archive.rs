//! An in-memory archive of learned Paxos values, for tests that have no store.

use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::paxos::archive::{Archive, Source, Summary};
use crate::paxos::learner::Known;
use crate::types::Instance;

/// The number of rows per page. It is small, so that the tests' reads span several pages.
const PAGE_ROWS: usize = 2;

/// Learned values by number.
#[derive(Debug, Default)]
pub(crate) struct MockSource(Mutex<BTreeMap<u64, Known>>);

impl MockSource {
    /// Adds a learned value under the next sequence number, unless the archive already has a value for its instance.
    pub(crate) fn write(&self, known: Known) {
        if self.get(&known.instance).is_none() {
            let number = self.last() + 1;
            self.0.lock().insert(number, known);
        }
    }

    /// Removes a value and leaves a gap in the sequence numbers, as a repair of the store does.
    pub(crate) fn remove(&self, number: u64) {
        self.0.lock().remove(&number);
    }

    /// The archive as a node finds it at its start.
    pub(crate) fn load(self: &Arc<Self>) -> Archive {
        Archive { loaded: self.summary_at(u64::MAX), source: Some(self.clone()) }
    }

    fn summary_at(&self, last: u64) -> Summary {
        let mut summary = Summary::default();
        for (number, known) in self.0.lock().range(..=last) {
            summary.add(*number, known.instance.as_str().as_bytes());
        }
        summary
    }
}

impl Source for MockSource {
    fn last(&self) -> u64 {
        self.0.lock().keys().next_back().copied().unwrap_or(0)
    }

    fn get(&self, instance: &Instance) -> Option<Known> {
        self.0.lock().values().find(|known| known.instance == *instance).cloned()
    }

    fn after(&self, number: u64) -> Vec<(u64, Known)> {
        let rows = self.0.lock();
        rows.range((Excluded(number), Unbounded)).take(PAGE_ROWS).map(|(at, known)| (*at, known.clone())).collect()
    }

    fn named_from(&self, first: Bound<&str>) -> Vec<Known> {
        let mut rows: Vec<Known> = self.0.lock().values().cloned().collect();
        rows.retain(|known| RangeBounds::<str>::contains(&(first, Unbounded), known.instance.as_str()));
        rows.sort_by(|one, other| one.instance.cmp(&other.instance));
        rows.truncate(PAGE_ROWS);
        rows
    }

    fn digest_at(&self, number: u64) -> u64 {
        self.summary_at(number).digest
    }

    fn has_failed(&self) -> bool {
        false
    }
}
