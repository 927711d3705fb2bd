//! The in-memory catalog of the archive: a counting Bloom filter of fixed size, a digest per 256 values, and the names
//! that `archive_names` still lacks.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::RangeInclusive;
use std::sync::Arc;

use rusqlite::Connection;
use synod_protocol::paxos::archive::Summary;
use synod_protocol::types::Instance;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::ArchiveReader;
use super::names::{Coverage, MAX_UNINDEXED, STEP, indexed_number};

/// The size of the Bloom filter: 8 MiB. With a million archived values, about 1% of the lookups of new instances read
/// the disk.
const FILTER_WORDS: usize = 1 << 19;
/// The value at which a four-bit cell of the filter saturates.
const SATURATED: u128 = 15;
const VALUES_PER_DIGEST: u64 = 256;

/// An in-memory summary of the rows of the table `archive`.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    pub(crate) summary: Summary,
    /// The digest and the size of the loaded values.
    pub(super) values: u64,
    pub(super) bytes: u64,
    pub(super) coverage: Coverage,
    /// The numbers of the rows that `archive_names` still lacks, by instance name.
    pub(super) unindexed: BTreeMap<Instance, u64>,
    /// The sum of the row hashes of `archive_names` minus that of the corresponding rows of `archive`; 0 if the tables
    /// agree.
    difference: u64,
    pub(super) has_bad_name: bool,
    /// Summaries of ever longer prefixes of the archive, about [`VALUES_PER_DIGEST`] values apart.
    digests: Vec<Summary>,
    /// The counting Bloom filter of instance names; empty until the first row is added.
    filter: Vec<u128>,
}

impl fmt::Debug for Catalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary.fmt(f)
    }
}

impl Catalog {
    /// Records a row of `archive_names`, for the later comparison with the rows of `archive`.
    pub(super) fn add_index_row(&mut self, number: u64, name: &[u8]) {
        self.difference = self.difference.wrapping_add(xxh3_64_with_seed(name, number));
    }

    /// Adds the next row of `archive`; `None` if its number is not above the last one.
    pub(super) fn load(&mut self, number: u64, name: &str) -> Option<()> {
        (number > self.summary.last).then_some(())?;
        if self.coverage.contains(number, name) {
            self.difference = self.difference.wrapping_sub(xxh3_64_with_seed(name.as_bytes(), number));
        } else if self.unindexed.len() >= MAX_UNINDEXED || self.unindexed.insert(name.parse().ok()?, number).is_some() {
            self.has_bad_name = true;
        }
        self.add(number, name.as_bytes());
        Some(())
    }

    /// Whether `archive_names` agrees with the loaded rows of `archive`.
    pub(crate) const fn has_consistent_names(&self) -> bool {
        self.difference == 0 && !self.has_bad_name
    }

    fn add(&mut self, number: u64, name: &[u8]) {
        self.summary.add(number, name);
        if self.summary.count >= self.digests.last().map_or(0, |last| last.count) + VALUES_PER_DIGEST {
            self.digests.push(self.summary);
        }
        if self.filter.is_empty() {
            self.filter = vec![0; FILTER_WORDS];
        }
        self.count(name, 1);
    }

    fn count(&mut self, name: &[u8], by: i128) {
        let (word, shifts) = filter_position(name);
        let Some(word) = self.filter.get_mut(word) else { return };
        for shift in shifts {
            if *word >> shift & SATURATED != SATURATED {
                *word = word.wrapping_add_signed(by << shift);
            }
        }
    }

    /// Removes these rows from the Bloom filter, the unindexed names, and every prefix summary that covers them.
    fn remove(&mut self, rows: &BTreeMap<u64, String>) {
        for name in rows.values() {
            self.count(name.as_bytes(), -1);
            self.unindexed.remove(name.as_str());
        }
        let (mut rows, mut removed) = (rows.iter().peekable(), Summary::default());
        for summary in self.digests.iter_mut().chain([&mut self.summary]) {
            while let Some((number, name)) = rows.next_if(|(number, _)| **number <= summary.last) {
                removed.add(*number, name.as_bytes());
            }
            summary.remove(removed);
        }
        self.digests.dedup_by(|later, earlier| later.count < earlier.count + VALUES_PER_DIGEST / 2);
    }

    /// `false` if the archive certainly lacks this instance.
    pub(super) fn may_contain(&self, name: &[u8]) -> bool {
        let (word, shifts) = filter_position(name);
        self.filter.get(word).is_some_and(|word| shifts.iter().all(|shift| word >> shift & SATURATED != 0))
    }

    /// The latest prefix summary in this catalog that ends at or before this row number. Only some prefixes have one.
    pub(super) fn summary_before(&self, number: u64) -> Summary {
        if self.summary.last <= number {
            return self.summary;
        }
        let earlier = self.digests.partition_point(|summary| summary.last <= number);
        self.digests[..earlier].last().copied().unwrap_or_default()
    }

    pub(super) fn apply(&mut self, changes: Changes) {
        if changes.is_clearing {
            *self = Self::default();
        }
        // Remove first, because the transaction may have added a removed name again.
        if !changes.removed.is_empty() {
            self.remove(&changes.removed);
        }
        let mut added = Vec::from_iter(changes.added);
        added.sort_unstable_by_key(|(_, number)| *number);
        for (name, number) in added {
            self.add(number, name.as_str().as_bytes());
            self.unindexed.insert(name, number);
        }
        (self.summary.last, self.coverage) = (changes.last, changes.coverage);
        for names in changes.swept {
            self.unindexed.extract_if(names, |name, number| self.coverage.contains(*number, name.as_str())).count();
        }
        debug_assert_eq!(self.unindexed.len(), changes.unindexed);
    }
}

/// Hashes a name to one word of the Bloom filter, and to the bit offsets of four cells in that word. Using a single
/// word means that a lookup reads only one cache line.
fn filter_position(name: &[u8]) -> (usize, [u64; 4]) {
    let hash = xxh3_64(name);
    ((hash >> 32) as usize % FILTER_WORDS, [0, 5, 10, 15].map(|shift| 4 * (hash >> shift & 31)))
}

/// A transaction's changes to the archive. They are applied to the catalog after the commit.
#[derive(Debug)]
pub(crate) struct Changes {
    archive: Arc<ArchiveReader>,
    is_clearing: bool,
    /// The highest number in `archive`.
    last: u64,
    pub(super) coverage: Coverage,
    /// The number of names that `archive_names` lacks.
    pub(crate) unindexed: usize,
    added: BTreeMap<Instance, u64>,
    removed: BTreeMap<u64, String>,
    /// The first and last name of each step of a sweep.
    swept: Vec<RangeInclusive<Instance>>,
}

impl Changes {
    pub(crate) fn of(archive: &Arc<ArchiveReader>) -> Self {
        let catalog = &archive.catalog.lock().1;
        Self {
            archive: Arc::clone(archive),
            is_clearing: false,
            last: catalog.summary.last,
            coverage: catalog.coverage.clone(),
            unindexed: catalog.unindexed.len(),
            added: BTreeMap::new(),
            removed: BTreeMap::new(),
            swept: Vec::new(),
        }
    }

    pub(super) fn clear(&mut self) {
        let coverage = Coverage::default();
        *self = Self { is_clearing: true, last: 0, coverage, unindexed: 0, ..Self::of(&self.archive) };
    }

    /// Adds a row, and returns its number.
    pub(super) fn add(&mut self, name: &Instance) -> u64 {
        self.last += 1;
        self.unindexed += 1;
        self.added.insert(name.clone(), self.last);
        self.last
    }

    pub(super) fn remove(&mut self, number: u64, name: &str) {
        self.unindexed = self.unindexed.saturating_sub(usize::from(!self.coverage.contains(number, name)));
        // A row that this transaction has both added and removed never reaches the catalog.
        if self.added.remove(name).is_none() {
            self.removed.insert(number, name.to_owned());
        }
    }

    /// The row number of an instance, counting this transaction's changes.
    pub(super) fn number_of(&self, connection: &Connection, name: &str) -> rusqlite::Result<Option<u64>> {
        let (added, catalog) = (self.added.get(name).copied(), self.archive.catalog.lock());
        if added.is_some() || self.is_clearing || !catalog.1.may_contain(name.as_bytes()) {
            return Ok(added);
        }
        let unindexed = catalog.1.unindexed.get(name).copied();
        drop(catalog);
        match unindexed {
            Some(number) => Ok((!self.removed.contains_key(&number)).then_some(number)),
            None => indexed_number(connection, name),
        }
    }

    pub(crate) const fn is_sweeping(&self) -> bool {
        self.coverage.cursor.is_some()
    }

    /// Returns the names and numbers for the next step of the sweep, and counts them as indexed.
    pub(super) fn advance_sweep(&mut self) -> Vec<(Instance, u64)> {
        let Coverage { through, end, cursor } = std::mem::take(&mut self.coverage);
        let end = if cursor.is_some() { end } else { self.last };
        let is_due = |number: &u64| through < *number && *number <= end && !self.removed.contains_key(number);
        let catalog = &self.archive.catalog.lock().1;
        let mut names = Vec::new();
        for waiting in (!self.is_clearing).then_some(&catalog.unindexed).into_iter().chain([&self.added]) {
            let rest = waiting.range::<str, _>((cursor.as_deref().map_or(Unbounded, Excluded), Unbounded));
            let due = rest.filter(|(_, number)| is_due(number)).take(STEP);
            names.extend(due.map(|(name, number)| (name.clone(), *number)));
        }
        names.sort();
        names.truncate(STEP);
        let cursor = names.get(STEP - 1).map(|(name, _)| name.to_string());
        self.coverage = Coverage { through: if cursor.is_some() { through } else { end }, end, cursor };
        self.swept.extend(names.first().zip(names.last()).map(|(first, last)| first.0.clone()..=last.0.clone()));
        self.unindexed = self.unindexed.saturating_sub(names.len());
        names
    }
}
