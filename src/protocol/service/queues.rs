//! Queues of items, each delivered to one client at a time, the oldest first.
//!
//! A queue is the lock of the same name, held by up to one client per item: see
//! [`Share::Items`](super::locks::Share::Items). Each grant leases the first available item. All guarantees of locks
//! therefore apply to queues: waiters are served in FIFO order, a lease lasts for a TTL or a session, it can be renewed
//! and released, and its fencing token guards writes.
//!
//! A client acknowledges its item with the token, and the item is removed. If the lease ends first, the item returns to
//! its original position, ahead of all later items, and goes to the next client. Delivery is therefore at least once; a
//! client whose work must not take effect twice passes the token with its writes.

use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
pub use synod_api::queues as methods;
use xxhash_rust::xxh64::Xxh64;

use super::limits::{Limits, check_limit};
use super::reply::{Refusal, Resource};
use super::table::{Rows, Table};
use crate::capacity::{self, Usage};
use crate::types::Value;

#[cfg(test)]
mod tests;

/// An item of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The value, in its XML-RPC form.
    #[serde(with = "super::kv::fragment")]
    pub value: Value,
    /// How often the item was delivered.
    pub deliveries: u64,
    /// The token of the item's lease, if it is leased.
    pub token: Option<u64>,
}

/// Identifies an item by the name of its queue and by its ID. The ID is the log index of the entry that added the item,
/// unless a discarded log has [issued](super::issued) that number.
type ItemKey = (Arc<str>, u64);

/// The items of all queues.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Items {
    rows: Table<ItemKey, Item>,
    #[serde(skip)]
    index: Index,
}

/// Indexes derived from the table.
#[derive(Debug, Clone, Default)]
struct Index {
    /// The size of all items.
    bytes: u64,
    /// The number of items in each queue.
    counts: OrdMap<Arc<str>, u64>,
    /// The available items.
    free: OrdSet<ItemKey>,
    /// The leased items, by token.
    taken: OrdMap<u64, ItemKey>,
}

impl Index {
    fn add(&mut self, item_key: &ItemKey, item: &Item) {
        self.bytes += bytes(item_key, &item.value);
        *self.counts.entry(Arc::clone(&item_key.0)).or_default() += 1;
        match item.token {
            None => _ = self.free.insert(item_key.clone()),
            Some(token) => _ = self.taken.insert(token, item_key.clone()),
        }
    }

    fn remove(&mut self, item_key: &ItemKey, item: &Item) {
        self.bytes -= bytes(item_key, &item.value);
        match self.counts.get_mut(&item_key.0) {
            Some(count) if *count > 1 => *count -= 1,
            _ => _ = self.counts.remove(&item_key.0),
        }
        match item.token {
            None => _ = self.free.remove(item_key),
            Some(token) => _ = self.taken.remove(&token),
        }
    }
}

fn bytes((name, _): &ItemKey, value: &Value) -> u64 {
    (name.len() + value.as_str().len()) as u64
}

impl Items {
    pub(super) fn usage(&self, limits: &Limits) -> [Usage; 2] {
        [
            capacity::ITEMS.usage(self.rows.len(), limits.items),
            capacity::ITEM_BYTES.usage(self.index.bytes, limits.items_bytes),
        ]
    }

    pub(super) fn put(&mut self, id: u64, name: &Arc<str>, value: &str, limits: &Limits) -> Result<(), Refusal> {
        let (item_key, value) = ((Arc::clone(name), id), Value::new(value));
        check_limit(Resource::Items, self.rows.len() + 1, limits.items)?;
        check_limit(Resource::ItemsBytes, self.index.bytes + bytes(&item_key, &value), limits.items_bytes)?;
        self.insert(item_key, Item { value, deliveries: 0, token: None });
        Ok(())
    }

    /// Whether a queue has an available item.
    pub(super) fn has_available(&self, name: &Arc<str>) -> bool {
        self.first(name).is_some()
    }

    fn first(&self, name: &Arc<str>) -> Option<&ItemKey> {
        self.index.free.range((Arc::clone(name), 0)..=(Arc::clone(name), u64::MAX)).next()
    }

    /// The item leased with this token, and its ID.
    pub(super) fn leased_item(&self, token: u64) -> Option<(u64, &Item)> {
        let item_key = self.index.taken.get(&token)?;
        Some((item_key.1, self.rows.get(item_key)?))
    }

    /// The items of a queue after the item `after`, with their IDs.
    pub(super) fn after(&self, name: &str, after: u64) -> impl Iterator<Item = (u64, &Item)> {
        let name = Arc::from(name);
        let range = (Arc::clone(&name), after.saturating_add(1))..=(name, u64::MAX);
        self.rows.range(range).map(|((_, id), item)| (*id, item))
    }

    /// The non-empty queues after this name, with their item counts.
    pub(super) fn names(&self, after: &str) -> impl Iterator<Item = (Arc<str>, u64)> {
        let counts = self.index.counts.range::<_, str>((Bound::Excluded(after), Bound::Unbounded));
        counts.map(|(name, count)| (Arc::clone(name), *count))
    }

    fn change(&mut self, item_key: ItemKey, change: impl FnOnce(Item) -> Item) {
        if let Some(item) = self.remove(&item_key) {
            self.insert(item_key, change(item));
        }
    }

    fn insert(&mut self, item_key: ItemKey, item: Item) {
        self.index.add(&item_key, &item);
        self.rows.insert(item_key, item);
    }

    fn remove(&mut self, item_key: &ItemKey) -> Option<Item> {
        let (item_key, item) = self.rows.remove(item_key)?;
        self.index.remove(&item_key, &item);
        Some(item)
    }

    /// Rebuilds the index, which is not part of a snapshot.
    pub(super) fn rebuild(&mut self) {
        self.index = Index::default();
        self.rows.iter().for_each(|(item_key, item)| self.index.add(item_key, item));
    }

    /// The table, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.rows]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.rows.sum().to_le_bytes());
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Items {
    /// An item has one lease at a time: leases the first available item to this token, which makes it unavailable.
    pub(super) fn take(&mut self, name: &Arc<str>, token: u64) {
        let Some(item_key) = self.first(name).cloned() else { return };
        mutant!(ItemTakenTwice => return drop(self.index.taken.insert(token, item_key)));
        self.change(item_key, |item| Item { deliveries: item.deliveries + 1, token: Some(token), ..item });
    }

    /// At-least-once delivery: when a lease ends without an acknowledgement, its item becomes available again.
    pub(super) fn end_lease(&mut self, token: u64) {
        mutant!(ItemStaysTaken => return);
        if let Some(item_key) = self.index.taken.get(&token).cloned() {
            self.change(item_key, |item| Item { token: None, ..item });
        }
    }

    /// An acknowledged item is removed, and never redelivered. Returns whether the token leased an item of this queue.
    pub(super) fn acknowledge(&mut self, name: &Arc<str>, token: u64) -> bool {
        let item_key = self.index.taken.get(&token).filter(|(of, _)| of == name).cloned();
        mutant!(AcknowledgedItemStays => return item_key.is_some());
        item_key.is_some_and(|item_key| self.remove(&item_key).is_some())
    }
}
