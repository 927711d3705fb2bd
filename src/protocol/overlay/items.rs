//! The keys that a node holds for an overlay, with their versions, in the order of the ring.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use xxhash_rust::xxh3::Xxh3;

use super::ring::Position;
use super::{Item, Key, Stamp, Version};

/// The maximum number of keys per overlay on one node.
pub const MAX_KEYS: usize = 65_536;
/// The maximum total size of these keys and values, in bytes.
pub const MAX_BYTES: usize = 64 << 20;

/// Keys with their newest known versions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Items {
    versions: BTreeMap<(Position, Key), Version>,
    bytes: usize,
}

impl Items {
    /// The version of a key; a removal is a version too.
    #[must_use]
    pub fn version(&self, key: &Key) -> Option<&Version> {
        // The map is ordered by ring position and then by key, so the lookup needs both.
        self.versions.get(&(key.position(), key.clone()))
    }

    pub(super) fn stamp(&self, key: &Key) -> Option<Stamp> {
        self.version(key).map(|version| version.stamp)
    }

    /// The number of keys, including removed ones, and their bytes.
    pub(super) fn size(&self) -> (usize, usize) {
        (self.versions.len(), self.bytes)
    }

    /// Whether this version fits within the limits. A removal that replaces another version always fits.
    #[must_use]
    pub(crate) fn has_room(&self, item: &Item) -> bool {
        let held = self.version(&item.key);
        let freed = held.map_or(0, |version| weight(&item.key, version));
        let one_more = usize::from(held.is_none());
        let bytes = (self.bytes + weight(&item.key, &item.version)).saturating_sub(freed);
        (held.is_some() && item.version.value.is_none())
            || (self.versions.len() + one_more <= MAX_KEYS && bytes <= MAX_BYTES)
    }

    /// The highest `counter` of all stamps; 0 if there are no keys.
    #[must_use]
    pub(crate) fn highest(&self) -> u64 {
        self.versions.values().map(|version| version.stamp.counter).max().unwrap_or(0)
    }

    /// Stores a version unconditionally.
    pub fn put(&mut self, item: Item) {
        let Item { key, version } = item;
        self.bytes += weight(&key, &version);
        let held = self.versions.insert((key.position(), key.clone()), version);
        self.bytes -= held.map_or(0, |held| weight(&key, &held));
    }

    /// Deletes a key.
    pub(crate) fn forget(&mut self, key: &Key) {
        if let Some(held) = self.versions.remove(&(key.position(), key.clone())) {
            self.bytes -= weight(key, &held);
        }
    }

    /// All keys in (from, to], clockwise.
    pub(crate) fn between(&self, from: Position, to: Position) -> impl Iterator<Item = (Position, &Key, &Version)> {
        // A range that contains position 0 wraps around, and consists of the end of the ring followed by its beginning.
        let wraps = from >= to;
        let first_end = if wraps { Unbounded } else { Included(Key::highest(to)) };
        let second = wraps.then(|| self.versions.range((Unbounded, Included(Key::highest(to)))));
        let first = self.versions.range((Excluded(Key::highest(from)), first_end));
        first.chain(second.into_iter().flatten()).map(|((at, key), version)| (*at, key, version))
    }

    /// The keys after `key`, in ring order; all keys for `None`.
    pub(crate) fn behind(&self, key: Option<&Key>) -> impl Iterator<Item = (&Key, &Version)> {
        let from = key.map_or(Unbounded, |key| Excluded((key.position(), key.clone())));
        self.versions.range((from, Unbounded)).map(|((_, key), version)| (key, version))
    }

    /// All keys, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Version)> {
        self.versions.iter().map(|((_, key), version)| (key, version))
    }

    /// A hash of the positions and stamps in (from, to], returned as a `Position`. Replicas compare it to detect
    /// differences.
    #[must_use]
    pub fn digest(&self, from: Position, to: Position) -> Position {
        let mut hash = Xxh3::new();
        for (at, _, Version { stamp: Stamp { counter, node }, .. }) in self.between(from, to) {
            hash.update(&at.0.to_le_bytes());
            hash.update(&counter.to_le_bytes());
            hash.update(&node.number().to_le_bytes());
        }
        Position(hash.digest())
    }

    /// The number of keys, removed ones included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.versions.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    /// The number of keys with a value.
    #[must_use]
    pub fn live(&self) -> usize {
        self.versions.values().filter(|version| version.value.is_some()).count()
    }
}

fn weight(key: &Key, version: &Version) -> usize {
    64 + key.as_str().len() + version.bytes()
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Items {
    /// Whether this version may replace the stored one: only a higher stamp does.
    #[must_use]
    pub(crate) fn is_news(&self, item: &Item) -> bool {
        mutant!(DhtOlderReplaces => return true);
        self.version(&item.key).is_none_or(|held| held.stamp < item.version.stamp)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::types::{NodeId, Value};

    fn item(key: &str, counter: u64, value: Option<&str>) -> Item {
        let stamp = Stamp { counter, node: NodeId::new(1).unwrap() };
        Item { key: Key::new(key).unwrap(), version: Version { stamp, value: value.map(Value::new) } }
    }

    proptest::proptest! {
        /// Compares the range query with a linear scan of all keys.
        #[test]
        fn between_returns_exactly_the_keys_in_the_arc(keys in proptest::collection::btree_set("[a-z]{1,3}", 0..40), from: u64, to: u64) {
            let mut items = Items::default();
            keys.iter().for_each(|key| items.put(item(key, 1, None)));
            let (from, to) = (Position(from), Position(to));
            let mut found: Vec<String> = items.between(from, to).map(|(_, key, _)| key.to_string()).collect();
            found.sort();
            let expected: Vec<String> =
                keys.iter().filter(|key| Position::of_key(key).is_within(from, to)).cloned().collect();
            assert_eq!(found, expected);
            assert_eq!(items.between(from, from).count(), keys.len(), "all the way round");
        }
    }

    #[test]
    fn put_and_delete_update_the_byte_count() {
        stored_bytes_are_tracked();
    }

    pub(crate) fn stored_bytes_are_tracked() {
        let mut items = Items::default();
        items.put(item("a", 1, Some("12345")));
        items.put(item("a", 2, Some("1")));
        assert_eq!(items.bytes, 64 + 1 + 1);
        assert!(!items.is_news(&item("a", 2, None)) && items.is_news(&item("a", 3, None)));
        items.bytes = MAX_BYTES;
        assert!(!items.has_room(&item("b", 1, None)));
        assert!(items.has_room(&item("a", 3, None)), "what is full can be emptied");
        items.bytes = 66;
        items.forget(&Key::new("a").unwrap());
        assert_eq!(items, Items::default());
    }
}
