//! What a store keeps in memory about its archive: a Bloom filter of fixed size, and a digest per 256 values.

use std::fmt;

use synod_protocol::paxos::archive::Summary;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// 4 MiB. Of the lookups of new instances, about one in a thousand reads the disk when the archive has a million values.
const FILTER_WORDS: usize = 1 << 19;
const VALUES_PER_DIGEST: u64 = 256;

/// Describes the rows of `archive`.
#[derive(Clone, Default)]
pub(crate) struct Catalog {
    pub(crate) summary: Summary,
    /// The sum of [`pair_hash`] over all rows.
    pub(super) pairs: u64,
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
    /// Adds the next row; `None` if its number is not above the last one.
    pub(super) fn add(&mut self, number: u64, name: &[u8]) -> Option<()> {
        (number > self.summary.last).then_some(())?;
        self.summary.add(number, name);
        self.pairs = self.pairs.wrapping_add(pair_hash(number, name));
        if self.summary.count.is_multiple_of(VALUES_PER_DIGEST) {
            self.digests.push(self.summary);
        }
        if self.filter.is_empty() {
            self.filter = vec![0; FILTER_WORDS];
        }
        let (word, bits) = filter_bits(name);
        self.filter[word] |= bits;
        Some(())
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

    pub(super) fn apply(&mut self, changes: &Changes) {
        if changes.is_clearing {
            *self = Self::default();
        }
        for (number, name) in (changes.after + 1..).zip(&changes.added) {
            self.add(number, name.as_bytes());
        }
    }
}

pub(super) fn pair_hash(number: u64, name: &[u8]) -> u64 {
    xxh3_64_with_seed(name, number)
}

/// A name sets four bits of one word, so a lookup reads one cache line.
fn filter_bits(name: &[u8]) -> (usize, u64) {
    let hash = xxh3_64(name);
    let bits = [0, 6, 12, 18].into_iter().fold(0, |bits, shift| bits | 1 << (hash >> shift & 63));
    ((hash >> 32) as usize % FILTER_WORDS, bits)
}

/// What a transaction changes in the archive. The catalog follows after the commit.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    is_clearing: bool,
    /// The number before the first added value.
    after: u64,
    added: Vec<String>,
}

impl Changes {
    pub(crate) fn after(number: u64) -> Self {
        Self { after: number, ..Self::default() }
    }

    pub(super) fn clearing() -> Self {
        Self { is_clearing: true, ..Self::default() }
    }

    pub(super) const fn next_number(&self) -> u64 {
        self.after + self.added.len() as u64 + 1
    }

    pub(super) fn add(&mut self, name: &str) {
        self.added.push(name.to_owned());
    }
}
