//! What a store keeps in memory about its archive: a Bloom filter of fixed size, a digest per 256 values, and the
//! names that `archive_names` still lacks.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use synod_protocol::paxos::archive::Summary;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{ArchiveReader, MAX_UNINDEXED};

/// 4 MiB. Of the lookups of new instances, about one in a thousand reads the disk when the archive has a million values.
const FILTER_WORDS: usize = 1 << 19;
const VALUES_PER_DIGEST: u64 = 256;

/// Describes the rows of `archive`.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    pub(crate) summary: Summary,
    /// The digest of the loaded values.
    pub(super) values: u64,
    /// `archive_names` has the rows up to this number.
    indexed: u64,
    /// The numbers of the later ones, by name.
    pub(super) unindexed: BTreeMap<String, u64>,
    /// The sum of hashes over the loaded rows of `archive_names`, less that over the same rows of `archive`.
    difference: u64,
    pub(super) has_bad_name: bool,
    /// Earlier summaries, in order.
    digests: Vec<Summary>,
    /// Empty until the first row.
    filter: Vec<u64>,
}

impl fmt::Debug for Catalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary.fmt(f)
    }
}

impl Catalog {
    /// Notes a row of `archive_names`.
    pub(super) fn expect(&mut self, number: u64, name: &[u8]) {
        self.indexed = self.indexed.max(number);
        self.difference = self.difference.wrapping_add(xxh3_64_with_seed(name, number));
    }

    /// Adds the next row of `archive`; `None` if its number is not above the last one.
    pub(super) fn load(&mut self, number: u64, name: &str) -> Option<()> {
        (number > self.summary.last).then_some(())?;
        if number <= self.indexed {
            self.difference = self.difference.wrapping_sub(xxh3_64_with_seed(name.as_bytes(), number));
        } else if self.unindexed.len() as u64 >= MAX_UNINDEXED
            || self.unindexed.insert(name.to_owned(), number).is_some()
        {
            self.has_bad_name = true;
        }
        self.add(number, name.as_bytes());
        Some(())
    }

    /// Whether the loaded rows of the two tables agree.
    pub(crate) const fn has_right_names(&self) -> bool {
        self.difference == 0 && !self.has_bad_name
    }

    fn add(&mut self, number: u64, name: &[u8]) {
        self.summary.add(number, name);
        if self.summary.count.is_multiple_of(VALUES_PER_DIGEST) {
            self.digests.push(self.summary);
        }
        if self.filter.is_empty() {
            self.filter = vec![0; FILTER_WORDS];
        }
        let (word, bits) = filter_bits(name);
        self.filter[word] |= bits;
    }

    /// `false` if the archive certainly lacks this instance.
    pub(super) fn may_contain(&self, name: &[u8]) -> bool {
        let (word, bits) = filter_bits(name);
        self.filter.get(word).is_some_and(|word| word & bits == bits)
    }

    /// The latest known summary that ends at or before a number.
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
        let mut added = Vec::from_iter(changes.added);
        added.sort_unstable_by_key(|(_, number)| *number);
        for (name, number) in added {
            self.add(number, name.as_bytes());
            self.unindexed.insert(name, number);
        }
        if std::mem::replace(&mut self.indexed, changes.indexed) != changes.indexed {
            self.unindexed.retain(|_, number| *number > changes.indexed);
        }
    }
}

/// A name sets four bits of one word, so a lookup reads one cache line.
fn filter_bits(name: &[u8]) -> (usize, u64) {
    let hash = xxh3_64(name);
    let bits = [0, 6, 12, 18].into_iter().fold(0, |bits, shift| bits | 1 << (hash >> shift & 63));
    ((hash >> 32) as usize % FILTER_WORDS, bits)
}

/// What a transaction changes in the archive. The catalog follows after the commit.
#[derive(Debug)]
pub(crate) struct Changes {
    archive: Arc<ArchiveReader>,
    is_clearing: bool,
    /// The highest number, and the highest in `archive_names`.
    last: u64,
    pub(super) indexed: u64,
    added: BTreeMap<String, u64>,
}

impl Changes {
    pub(crate) fn of(archive: &Arc<ArchiveReader>) -> Self {
        let catalog = &archive.catalog.lock().1;
        let (last, indexed) = (catalog.summary.last, catalog.indexed);
        Self { archive: Arc::clone(archive), is_clearing: false, last, indexed, added: BTreeMap::new() }
    }

    pub(super) fn clear(&mut self) {
        (self.is_clearing, self.last, self.indexed) = (true, 0, 0);
        self.added.clear();
    }

    pub(super) const fn next_number(&self) -> u64 {
        self.last + 1
    }

    pub(crate) const fn is_indexed(&self) -> bool {
        self.indexed == self.last
    }

    /// Whether the archive has this instance now; `None` if only `archive_names` can show that.
    pub(super) fn contains(&self, name: &str) -> Option<bool> {
        let catalog = &self.archive.catalog.lock().1;
        let may_be_old = !self.is_clearing && catalog.may_contain(name.as_bytes());
        match self.added.get(name).or_else(|| may_be_old.then(|| catalog.unindexed.get(name))?) {
            Some(number) if *number > self.indexed => Some(true),
            None if !may_be_old => Some(false),
            _ => None,
        }
    }

    pub(super) fn add(&mut self, name: &str) {
        self.last += 1;
        self.added.insert(name.to_owned(), self.last);
    }
}
