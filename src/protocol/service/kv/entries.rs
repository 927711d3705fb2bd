//! The table of keys and values. It has the same hash and the same snapshot encoding as a `Table`, but is designed for
//! ten million rows.
//!
//! A general map allocates each value separately, and shares the values with snapshots. That has two costs. A write
//! copies a tree node and increments the reference count of every value in the node, with a cache miss for each. And a
//! short row occupies five times its size. This table instead packs adjacent rows into one [`block`], and a [`tree`]
//! finds the block.

use std::any::Any;
use std::cmp::Ordering;
use std::io;
use std::ops::Bound;

use serde::de::{Deserialize, Deserializer};
use serde::ser::{Serialize, SerializeSeq, Serializer};

pub(in crate::service) use self::block::Row;
use self::tree::{Side, Tree};
use super::KvEntry;
use crate::service::chunks::{ChunkWriter, encode};
use crate::service::decode::Undecodable;
use crate::service::table::{REMOVED, Rows, digest, read_rows, take_rows};

mod block;
#[cfg(test)]
mod tests;
mod tree;

/// The keys with their entries, in order. A copy shares all rows with the original.
#[derive(Debug, Clone, Default)]
pub(super) struct Entries {
    tree: Tree,
    len: u64,
    /// The sum of the rows' hashes.
    sum: u64,
}

impl Entries {
    pub(super) const fn len(&self) -> u64 {
        self.len
    }

    /// The hash of all rows.
    pub(super) const fn sum(&self) -> u64 {
        self.sum
    }

    pub(super) fn get(&self, key: &str) -> Option<Row<'_>> {
        let (low, block) = self.tree.find(key);
        block.find(low, key).row
    }

    /// Prefetches these keys into the CPU cache.
    pub(super) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a str>) {
        self.tree.prefetch(keys);
    }

    /// Sets a key to the entry that `next` computes from its current row, if any. An error leaves the rows unchanged.
    pub(super) fn put<T, E>(
        &mut self,
        key: &str,
        next: impl FnOnce(Option<Row<'_>>) -> Result<(KvEntry, T), E>,
    ) -> Result<(KvEntry, T), E> {
        self.tree.edit(key, |low, block| {
            let found = block.find(low, key);
            let (entry, more) = next(found.row)?;
            let digest = digest(&(key, &entry));
            self.len += u64::from(found.row.is_none());
            self.sum = self.sum.wrapping_add(digest).wrapping_sub(found.row.map_or(0, Row::digest));
            block.replace(found.span, low, key, Some((&entry, digest)));
            Ok((entry, more))
        })
    }

    fn insert(&mut self, key: &str, entry: KvEntry) {
        _ = self.put(key, |_| Ok::<_, ()>((entry, ())));
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<KvEntry> {
        self.tree.edit(key, |low, block| {
            let found = block.find(low, key);
            let (entry, digest) = found.row.map(|row| (row.entry(), row.digest()))?;
            (self.len, self.sum) = (self.len - 1, self.sum.wrapping_sub(digest));
            block.replace(found.span, low, key, None);
            Some(entry)
        })
    }

    /// The rows from a key on, in order.
    pub(super) fn rows_from<'a>(&'a self, begin: Bound<&'a str>) -> impl Iterator<Item = Row<'a>> {
        let (first, skipped) = match begin {
            Bound::Unbounded => ("", Ordering::Less),
            Bound::Included(first) => (first, Ordering::Less),
            Bound::Excluded(last) => (last, Ordering::Equal),
        };
        let rows = self.tree.blocks_from(first).flat_map(|(low, block)| block.rows(low));
        rows.skip_while(move |row| row.key().as_str().cmp(first) <= skipped)
    }
}

impl Serialize for Entries {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut rows = serializer.serialize_seq(usize::try_from(self.len).ok())?;
        for row in self.rows_from(Bound::Unbounded) {
            rows.serialize_element(&(row.key(), row.entry()))?;
        }
        rows.end()
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_rows(deserializer, |entries: &mut Self, (key, entry): (&str, _)| entries.insert(key, entry))
    }
}

impl Rows for Entries {
    fn insert_row(&mut self, bytes: &mut &[u8]) -> Result<(), Undecodable> {
        let ((key, entry), rest) = postcard::take_from_bytes(bytes)?;
        *bytes = rest;
        self.insert(key, entry);
        Ok(())
    }

    fn remove_row(&mut self, bytes: &mut &[u8]) -> Result<(), Undecodable> {
        let (key, rest) = postcard::take_from_bytes(bytes)?;
        *bytes = rest;
        self.remove(key);
        Ok(())
    }

    fn page(&self, after: &[u8], tag: u8, most: usize, out: &mut Vec<u8>) -> Result<Option<Vec<u8>>, Undecodable> {
        let from = if after.is_empty() { Bound::Unbounded } else { Bound::Excluded(postcard::from_bytes(after)?) };
        let mut rows = self.rows_from(from).peekable();
        while let Some(row) = rows.next() {
            out.push(tag);
            row.encode(out);
            if out.len() >= most && rows.peek().is_some() {
                let mut last = Vec::new();
                encode(&row.key(), &mut last);
                return Ok(Some(last));
            }
        }
        Ok(None)
    }

    fn changes(&self, earlier: &dyn Rows, tag: u8, out: &mut ChunkWriter<'_>) -> io::Result<()> {
        let earlier: &dyn Any = earlier;
        let Some(earlier) = earlier.downcast_ref::<Self>() else { return Err(io::ErrorKind::InvalidInput.into()) };
        let rows = |side| {
            let blocks = earlier.tree.unshared_blocks(&self.tree).filter(move |(of, ..)| *of == side);
            blocks.flat_map(|(_, low, block)| block.rows(low))
        };
        let mut old = rows(Side::This).peekable();
        for row in rows(Side::Other) {
            while let Some(gone) = old.next_if(|old| old.cmp_keys(&row).is_lt()) {
                out.add(tag | REMOVED, &gone.key())?;
            }
            if !old.next_if(|old| old.cmp_keys(&row).is_eq()).is_some_and(|old| old.has_same_entry(&row)) {
                out.add_with(tag, |out| row.encode(out))?;
            }
        }
        old.try_for_each(|gone| out.add(tag | REMOVED, &gone.key()))
    }

    fn take(&mut self, from: &mut dyn Rows) {
        take_rows(self, from);
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
