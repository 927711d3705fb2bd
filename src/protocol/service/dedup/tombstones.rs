//! Tombstones of evicted client records: a hash of the client's name, and its last sequence number.
//!
//! That is enough to refuse a repeated request, and to accept the client's next one. A tombstone stays until
//! [`Limits::tombstones`] newer ones were added. Each addition sweeps a few rows, so no index by age is needed.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::{Xxh64, xxh64};

use crate::service::limits::Limits;
use crate::service::table::{Rows, Table};

/// How many rows are checked for expiry each time a tombstone is added. At this rate the table exceeds its limit by at
/// most a third.
const SWEEP_ROWS: usize = 4;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Tombstones {
    /// By the hash of the client's name.
    rows: Table<u64, Tombstone>,
    /// The number of tombstones ever added.
    added: u64,
    /// The hash at which the next sweep starts.
    cursor: u64,
    /// Whether any tombstone has been dropped. If so, a client without a record or tombstone may nevertheless have made
    /// requests.
    has_dropped: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Tombstone {
    sequence: u64,
    /// The value of [`Tombstones::added`] right after this tombstone was added; it determines the tombstone's age.
    serial: u64,
}

fn hash(client: &str) -> u64 {
    xxh64(client.as_bytes(), 0)
}

impl Tombstones {
    /// The last sequence number of an evicted client.
    pub(super) fn last(&self, client: &str) -> Option<u64> {
        self.rows.get(&hash(client)).map(|tombstone| tombstone.sequence)
    }

    pub(super) const fn has_dropped(&self) -> bool {
        self.has_dropped
    }

    pub(super) fn add(&mut self, client: &str, sequence: u64, limits: &Limits) {
        self.added += 1;
        let sequence = sequence.max(self.last(client).unwrap_or(0));
        self.rows.insert(hash(client), Tombstone { sequence, serial: self.added });
        if self.rows.len() <= limits.tombstones {
            return;
        }
        let rows = self.rows.range(self.cursor..).chain(self.rows.range(..self.cursor));
        let swept: Vec<(u64, u64)> = rows.take(SWEEP_ROWS).map(|(hash, tombstone)| (*hash, tombstone.serial)).collect();
        for (hash, serial) in swept {
            self.cursor = hash.wrapping_add(1);
            if self.added - serial >= limits.tombstones {
                self.rows.remove(&hash);
                self.has_dropped = true;
            }
        }
    }

    /// The table, for snapshots.
    pub(super) fn table(&mut self) -> &mut dyn Rows {
        &mut self.rows
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.rows.sum(), self.added, self.cursor, self.has_dropped.into()] {
            hash.update(&part.to_le_bytes());
        }
    }
}
