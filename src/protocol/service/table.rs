//! A copy-on-write ordered map that maintains a hash of its content.
//!
//! Tables hold all state of the services except the keys. A copy shares all tree nodes with the original, so a snapshot
//! can be written from a copy while the original changes. The hash is the sum of the rows' hashes, so an update costs
//! only as much as the changed row, and the order of changes does not matter.
//!
//! The sum detects faults, not forgery: two nodes that differ by accident have equal sums once in 2⁶⁴.

use std::any::Any;
use std::borrow::Borrow;
use std::convert::Infallible;
use std::fmt;
use std::io;
use std::mem;
use std::ops::{Bound, RangeBounds};

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, SeqAccess, Visitor};
use serde::ser::{Serialize, SerializeSeq, Serializer};
use xxhash_rust::xxh64::{Xxh64, xxh64};

use super::chunks::{ChunkWriter, encode};
use super::decode::Undecodable;

/// The map.
#[derive(Debug, Clone)]
pub(super) struct Table<K: Ord, V> {
    rows: OrdMap<K, Row<V>>,
    sum: u64,
}

#[derive(Debug, Clone)]
struct Row<V> {
    value: V,
    /// The hash of the row, stored because it must be subtracted from the sum when the row is removed.
    digest: u64,
}

/// Rows are compared by their hashes.
impl<V> PartialEq for Row<V> {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl<K: Ord, V> Default for Table<K, V> {
    fn default() -> Self {
        Self { rows: OrdMap::new(), sum: 0 }
    }
}

impl<K: Ord + Clone + Serialize, V: Clone + Serialize> Table<K, V> {
    pub(super) fn len(&self) -> u64 {
        self.rows.len() as u64
    }

    /// The hash of all rows.
    pub(super) const fn sum(&self) -> u64 {
        self.sum
    }

    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.rows.get(key).map(|row| &row.value)
    }

    /// The stored row; a writer can reuse its key instead of allocating a new one.
    pub(super) fn row<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.rows.get_key_value(key).map(|(key, row)| (key, &row.value))
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        let digest = digest(&(&key, &value));
        self.sum = self.sum.wrapping_add(digest);
        if let Some(old) = self.rows.insert(key, Row { value, digest }) {
            self.sum = self.sum.wrapping_sub(old.digest);
        }
    }

    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let (key, row) = self.rows.remove_with_key(key)?;
        self.sum = self.sum.wrapping_sub(row.digest);
        Some((key, row.value))
    }

    /// The rows that differ from an earlier copy, skipping shared nodes; `None` for a removed row.
    pub(super) fn since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = (&'a K, Option<&'a V>)> {
        earlier.rows.diff(&self.rows).map(|change| match change {
            DiffItem::Add(key, row) | DiffItem::Update { new: (key, row), .. } => (key, Some(&row.value)),
            DiffItem::Remove(key, _) => (key, None),
        })
    }

    /// The row with the lowest key.
    pub(super) fn first(&self) -> Option<(&K, &V)> {
        self.rows.get_min().map(|(key, row)| (key, &row.value))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.rows.iter().map(|(key, row)| (key, &row.value))
    }

    pub(super) fn range<Q: Ord + ?Sized>(&self, range: impl RangeBounds<Q>) -> impl DoubleEndedIterator<Item = (&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.rows.range(range).map(|(key, row)| (key, &row.value))
    }
}

/// The hash of a value's postcard form, which is the same on every platform and in every build.
pub(super) fn digest(what: &impl Serialize) -> u64 {
    // Fast path for short rows, which most are: encoding into a buffer and hashing it once is cheaper than hashing
    // field by field.
    if let Ok(bytes) = postcard::to_slice(what, &mut [0; 512]) {
        return xxh64(bytes, 0);
    }
    // Hashing cannot fail, nor can encoding the plain types in a table.
    postcard::serialize_with_flavor(what, HashSink(Xxh64::new(0))).unwrap_or_default()
}

/// Feeds postcard's output into a hash.
struct HashSink(Xxh64);

impl postcard::ser_flavors::Flavor for HashSink {
    type Output = u64;
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.update(&[byte]);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.update(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<u64, Infallible> {
        Ok(self.0.digest())
    }
}

impl<K: Ord + Clone + Serialize, V: Clone + Serialize> Serialize for Table<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut rows = serializer.serialize_seq(Some(self.rows.len()))?;
        for row in self.iter() {
            rows.serialize_element(&row)?;
        }
        rows.end()
    }
}

impl<'de, K, V> Deserialize<'de> for Table<K, V>
where
    K: Ord + Clone + Serialize + Deserialize<'de>,
    V: Clone + Serialize + Deserialize<'de>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_rows(deserializer, |table: &mut Self, (key, value)| table.insert(key, value))
    }
}

/// Deserializes the rows of a table one by one, and does not trust a length in the input.
pub(super) fn read_rows<'de, D: Deserializer<'de>, T: Default, R: Deserialize<'de>>(
    deserializer: D,
    insert: fn(&mut T, R),
) -> Result<T, D::Error> {
    deserializer.deserialize_seq(RowsVisitor(insert))
}

struct RowsVisitor<T, R>(fn(&mut T, R));

impl<'de, T: Default, R: Deserialize<'de>> Visitor<'de> for RowsVisitor<T, R> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the rows of a table")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<T, A::Error> {
        let mut table = T::default();
        while let Some(row) = rows.next_element()? {
            self.0(&mut table, row);
        }
        Ok(table)
    }
}

/// A type-erased table, through which snapshots read and write rows.
pub(super) trait Rows: Any {
    /// Decodes a row from the front of the bytes, and inserts it.
    fn insert_row(&mut self, bytes: &mut &[u8]) -> Result<(), Undecodable>;

    /// Decodes a key from the front of the bytes, and removes its row.
    fn remove_row(&mut self, bytes: &mut &[u8]) -> Result<(), Undecodable>;

    /// Encodes the rows after the key `after` (all rows if it is empty), until `out` has `most` bytes. If more rows
    /// remain, returns the key of the last encoded row.
    fn page(&self, after: &[u8], tag: u8, most: usize, out: &mut Vec<u8>) -> Result<Option<Vec<u8>>, Undecodable>;

    /// Encodes the rows that differ from an earlier copy, skipping shared nodes.
    fn changes(&self, earlier: &dyn Rows, tag: u8, out: &mut ChunkWriter<'_>) -> io::Result<()>;

    /// Replaces all rows by those of a table of the same type.
    fn take(&mut self, from: &mut dyn Rows);

    fn clear(&mut self);
}

/// See [`Rows::take`].
pub(super) fn take_rows<T: Any + Default>(table: &mut T, from: &mut dyn Any) {
    if let Some(from) = from.downcast_mut::<T>() {
        *table = mem::take(from);
    }
}

/// The bit in a row's tag that marks a removal.
pub(super) const REMOVED: u8 = 1 << 7;

impl<K, V> Rows for Table<K, V>
where
    K: Ord + Clone + Serialize + DeserializeOwned + 'static,
    V: Clone + Serialize + DeserializeOwned + 'static,
{
    fn insert_row(&mut self, bytes: &mut &[u8]) -> Result<(), Undecodable> {
        let ((key, value), rest) = postcard::take_from_bytes(bytes)?;
        *bytes = rest;
        self.insert(key, value);
        Ok(())
    }

    fn remove_row(&mut self, bytes: &mut &[u8]) -> Result<(), Undecodable> {
        let (key, rest) = postcard::take_from_bytes::<K>(bytes)?;
        *bytes = rest;
        self.remove(&key);
        Ok(())
    }

    fn page(&self, after: &[u8], tag: u8, most: usize, out: &mut Vec<u8>) -> Result<Option<Vec<u8>>, Undecodable> {
        let from = if after.is_empty() { Bound::Unbounded } else { Bound::Excluded(postcard::from_bytes::<K>(after)?) };
        let mut rows = self.range::<K>((from, Bound::Unbounded)).peekable();
        while let Some((key, value)) = rows.next() {
            out.push(tag);
            encode(&(key, value), out);
            if out.len() >= most && rows.peek().is_some() {
                let mut last = Vec::new();
                encode(key, &mut last);
                return Ok(Some(last));
            }
        }
        Ok(None)
    }

    fn changes(&self, earlier: &dyn Rows, tag: u8, out: &mut ChunkWriter<'_>) -> io::Result<()> {
        let earlier: &dyn Any = earlier;
        let Some(earlier) = earlier.downcast_ref::<Self>() else { return Err(io::ErrorKind::InvalidInput.into()) };
        for (key, value) in self.since(earlier) {
            match value {
                Some(value) => out.add(tag, &(key, value))?,
                None => out.add(tag | REMOVED, key)?,
            }
        }
        Ok(())
    }

    fn take(&mut self, from: &mut dyn Rows) {
        take_rows(self, from);
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
