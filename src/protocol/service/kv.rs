//! Keys and values with versions.
//!
//! A new key has version 1, and each put adds one. A key never has the same version twice, not even after a delete; so
//! a compare-and-set can never succeed with a version from before the delete. To ensure this without storing deleted
//! keys, a new key's version is higher than that of any key ever deleted. After a restore from a backup all versions
//! skip ahead: see `restore`.

use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::kv as methods;
use synod_xmlrpc::{self as xmlrpc, from_fragment};
use xxhash_rust::xxh64::Xxh64;

use self::entries::{Entries, Row};
use self::expiry::{Lifetime, Lifetimes};
use self::history::{History, HistoryChange};
use self::limits::{KvLimits, KvLimitsChange, KvUsage, KvUsed};
use super::journal::{self, Journal};
use super::limits::{Limits, check_limit, size};
use super::reply::{Notice, Position, Refusal, Reply, Resource};
use super::table::Rows;
use crate::types::Value;
use crate::values::integer;

mod entries;
pub mod expiry;
pub mod history;
pub mod limits;
pub mod query;
#[cfg(test)]
mod tests;

/// The state of a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KvEntry {
    /// The value, in its XML-RPC form.
    #[serde(with = "fragment")]
    pub value: Value,
    /// The version of the value.
    pub version: u64,
    /// The log entry that wrote the value.
    pub at: Position,
}

/// A change of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvEvent {
    /// The key.
    pub key: Arc<str>,
    /// The kind of change.
    pub change: KvChange,
    /// The version of the new value; for a deletion, the version of the deleted value.
    pub version: u64,
}

/// A change of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KvChange {
    /// The key has this new value.
    Put(#[serde(with = "fragment")] Value),
    /// The key was deleted.
    Deleted,
}

/// One page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<T> {
    /// The elements.
    pub entries: Vec<T>,
    /// Whether the list continues after them.
    pub more: bool,
}

/// The revisions that a restore has skipped: those strictly between `after` and `before`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Gap {
    pub(super) after: u64,
    pub(super) before: u64,
}

/// The key-value store.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Kv {
    entries: Entries,
    /// The total size of all keys and values.
    bytes: u64,
    /// The highest version of any deleted key.
    floor: u64,
    journal: Journal<KvEvent>,
    /// The limits of keys and values. A snapshot encodes this field and the following ones after the rest of the state,
    /// because old snapshots lack them.
    #[serde(skip)]
    pub(super) limits: KvLimits,
    #[serde(skip)]
    pub(super) lifetimes: Lifetimes,
    #[serde(skip)]
    pub(super) history: History,
    /// The revisions and versions that restores have skipped, oldest first.
    #[serde(skip)]
    pub(super) gaps: Vec<Gap>,
}

impl journal::Event for KvEvent {
    fn bytes(&self) -> usize {
        self.key.len() + if let KvChange::Put(value) = &self.change { value.as_str().len() } else { 0 }
    }
}

impl Kv {
    /// Changes the limits, possibly to less than the current usage, and optionally the history's retention. Without a
    /// history, the journal keeps the latest changes for watchers.
    pub(super) fn configure(
        &mut self,
        at: Position,
        limits: &KvLimitsChange,
        history: Option<&HistoryChange>,
    ) -> Result<Reply, Refusal> {
        if let Some(change) = history {
            if let Some(revision) = change.compact.filter(|revision| *revision > at.counter) {
                return Err(Refusal::NotYet { revision, newest: at.counter });
            }
            let is_wanted = change.history_bytes.unwrap_or_else(|| self.history.usage().limits.history_bytes) > 0;
            match (self.history.is_kept(), is_wanted) {
                (false, true) => self.history.begin(at, &std::mem::take(&mut self.journal), change),
                (true, false) => self.journal = Journal::after(self.history.end()),
                _ => {}
            }
            self.history.change(change);
        }
        limits.apply(&mut self.limits);
        Ok(Reply::Limited { at })
    }

    /// The highest version that any key has or had. This scans all keys.
    pub(super) fn highest_version(&self) -> u64 {
        self.entries.rows_from(Bound::Unbounded).map(|row| row.version()).fold(self.floor, u64::max)
    }

    /// Records a change for watchers and historical reads.
    fn publish(&mut self, at: Position, event: KvEvent, before: Option<KvEntry>, limits: &Limits) {
        if self.history.is_kept() {
            self.history.push(at, event, before);
        } else {
            self.journal.push(at, event, limits);
        }
    }

    pub(super) fn usage(&self) -> KvUsage {
        KvUsage { limits: self.limits, used: KvUsed { keys: self.len(), bytes: self.bytes } }
    }

    /// Whether all these puts fit within the limits, even if each creates a new key.
    pub(super) fn has_capacity_for<'a>(&self, mut puts: impl Iterator<Item = (&'a str, &'a str)>) -> bool {
        let KvLimits { keys: most_keys, bytes: most_bytes, value_bytes } = self.limits;
        let (mut keys, mut bytes) = (self.len(), self.bytes);
        puts.all(|(key, value)| {
            (keys, bytes) = (keys + 1, bytes + (key.len() + value.len()) as u64);
            keys <= most_keys && bytes <= most_bytes && value.len() as u64 <= value_bytes
        })
    }

    /// Writes a value, and makes the key permanent. If `wanted` is given, the key must have that version; 0 means that
    /// the key must not exist.
    pub(super) fn put(
        &mut self,
        at: Position,
        key: &str,
        value: &str,
        wanted: Option<u64>,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let KvLimits { keys: most_keys, bytes: most_bytes, value_bytes } = self.limits;
        size(Resource::Value, value, value_bytes)?;
        let (had, keys, floor) = (self.bytes, self.entries.len(), self.floor);
        let (is_kept, skipped) = (self.history.is_kept(), self.gaps.last().map_or(0, |gap| gap.before));
        let (KvEntry { value, version, .. }, (bytes, before)) = self.entries.put(key, |row| {
            let current = row.as_ref().map(Row::version);
            if let Some(wanted) = wanted
                && wanted != current.unwrap_or(0)
            {
                return Err(Refusal::Compare { key: Arc::from(key), wanted, current });
            }
            let bytes = had - row.as_ref().map_or(0, Row::bytes) as u64 + (key.len() + value.len()) as u64;
            // Usage may exceed a limit that was lowered. Then only writes that increase the usage are refused.
            if bytes > had {
                check_limit(Resource::KvBytes, bytes, most_bytes)?;
            }
            if row.is_none() {
                check_limit(Resource::Keys, keys + 1, most_keys)?;
            }
            let entry = KvEntry { value: Value::new(value), version: current.unwrap_or(floor).max(skipped) + 1, at };
            Ok((entry, (bytes, row.filter(|_| is_kept).as_ref().map(Row::entry))))
        })?;
        self.bytes = bytes;
        let key = Arc::from(key);
        self.lifetimes.set(&key, None);
        self.publish(at, KvEvent { key: Arc::clone(&key), change: KvChange::Put(value), version }, before, limits);
        notices.push(Notice::Kv { key });
        Ok(Reply::Put { at, version })
    }

    /// Like [`Kv::put`], but the key keeps its lifetime.
    pub(super) fn update(
        &mut self,
        at: Position,
        key: &str,
        value: &str,
        wanted: Option<u64>,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let lifetime = self.lifetimes.get(key);
        let reply = self.put(at, key, value, wanted, limits, notices)?;
        if lifetime.is_some() {
            self.lifetimes.set(&Arc::from(key), lifetime);
        }
        Ok(reply)
    }

    /// Adds to an integer.
    pub(super) fn incr(
        &mut self,
        at: Position,
        key: &str,
        by: i64,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let held = self.entry(key).map_or(Some(0), |entry| match from_fragment(entry.value.as_str()) {
            Ok(xmlrpc::Value::Int(number)) => Some(number),
            _ => None,
        });
        let sum =
            held.and_then(|held| held.checked_add(by)).ok_or_else(|| Refusal::NoSum { key: Arc::from(key), by })?;
        Ok(match self.update(at, key, integer(sum).as_str(), None, limits, notices)? {
            Reply::Put { at, version } => Reply::Counted { at, version, value: sum },
            other => other,
        })
    }

    pub(super) fn delete(&mut self, at: Position, key: &str, limits: &Limits, notices: &mut Vec<Notice>) -> Reply {
        let Some(entry) = self.entries.remove(key) else { return Reply::Deleted { at, version: None } };
        self.bytes -= (key.len() + entry.value.as_str().len()) as u64;
        self.floor = self.floor.max(entry.version);
        let key = Arc::from(key);
        self.lifetimes.set(&key, None);
        let version = entry.version;
        self.record_deletion(at, &key, entry, limits);
        notices.push(Notice::Kv { key });
        Reply::Deleted { at, version: Some(version) }
    }

    /// Deletes the keys with a prefix. The number of keys is limited, because a watcher receives all the deletions in
    /// one response.
    pub(super) fn delete_prefix(
        &mut self,
        at: Position,
        prefix: &str,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let keys = self.entries.rows_from(Bound::Included(prefix)).map(|row| row.key());
        let keys: Vec<_> = keys.take_while(|key| key.starts_with(prefix)).take(Limits::PAGE + 1).collect();
        if keys.len() > Limits::PAGE {
            return Err(Refusal::TooManyDeletes);
        }
        keys.iter().for_each(|key| _ = self.delete(at, key, limits, notices));
        Ok(Reply::DeletedPrefix { at, count: keys.len() as u64 })
    }

    /// Like [`Kv::put`], for a key with a TTL or a session.
    pub(super) fn put_for(
        &mut self,
        at: Position,
        (key, value, wanted): (&str, &str, Option<u64>),
        lifetime: Lifetime,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        if let Lifetime::Session(id) = lifetime
            && self.lifetimes.get(key) != Some(lifetime)
        {
            check_limit(Resource::SessionKeys, self.session_keys(id) + 1, Limits::PAGE as u64)?;
        }
        let reply = self.put(at, key, value, wanted, limits, notices)?;
        self.lifetimes.set(&Arc::from(key), Some(lifetime));
        Ok(reply)
    }

    /// The number of keys bound to a session.
    pub(super) fn session_keys(&self, id: u64) -> u64 {
        self.lifetimes.bound_to_session(id).count() as u64
    }

    /// Deletes the keys bound to a session.
    pub(super) fn end_session(&mut self, at: Position, id: u64, limits: &Limits, notices: &mut Vec<Notice>) {
        let keys: Vec<_> = self.lifetimes.bound_to_session(id).map(Arc::clone).collect();
        keys.iter().for_each(|key| _ = self.delete(at, key, limits, notices));
    }

    /// Deletes expired keys, up to the limit for one entry.
    pub(super) fn expire(&mut self, at: Position, time_ms: u64, limits: &Limits, notices: &mut Vec<Notice>) {
        for _ in 0..Limits::PAGE {
            let Some(key) = self.first_expired(time_ms) else { break };
            self.delete(at, &key, limits, notices);
        }
    }

    /// The earliest time at which a key expires.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        self.lifetimes.first().map(|(ends_ms, _)| ends_ms)
    }

    pub(super) fn len(&self) -> u64 {
        self.entries.len()
    }

    pub(super) fn entry(&self, key: &str) -> Option<KvEntry> {
        self.entries.get(key).as_ref().map(Row::entry)
    }

    /// The version of a key, without a copy of its value.
    pub(super) fn version(&self, key: &str) -> Option<u64> {
        self.entries.get(key).as_ref().map(Row::version)
    }

    /// Prefetches these keys into the CPU cache.
    pub(super) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a str>) {
        self.entries.prefetch(keys);
    }

    /// The tables, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 3] {
        let ([lifetimes], [changes]) = (self.lifetimes.tables(), self.history.tables());
        [&mut self.entries, lifetimes, changes]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.entries.sum(), self.bytes, self.floor] {
            hash.update(&part.to_le_bytes());
        }
        self.journal.digest(hash);
        // Only custom limits enter the hash, so that with the default limits it equals the hash that old snapshots
        // store.
        if let Some(KvLimits { keys, bytes, value_bytes }) = self.custom_limits() {
            [keys, bytes, value_bytes].into_iter().for_each(|limit| hash.update(&limit.to_le_bytes()));
        }
    }

    /// The limits, if they differ from the default.
    pub(super) fn custom_limits(&self) -> Option<KvLimits> {
        Some(self.limits).filter(|limits| *limits != KvLimits::default())
    }
}

/// Takes as many rows as one response may contain, and at least one.
pub fn page<T>(rows: impl Iterator<Item = T>, bytes_of: impl Fn(&T) -> usize, limit: usize) -> Page<T> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    for row in rows {
        bytes += bytes_of(&row);
        if entries.len() == limit.max(1) || !entries.is_empty() && bytes > Limits::PAGE_BYTES {
            return Page { entries, more: true };
        }
        entries.push(row);
    }
    Page { entries, more: false }
}

/// Serializes a value as its XML-RPC text, because its own serde form only suits the XML-RPC codec.
pub(super) mod fragment {
    use serde::{Deserialize, Deserializer, Serializer};

    use crate::types::Value;

    pub(in crate::service) fn serialize<S: Serializer>(value: &Value, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(value.as_str())
    }

    pub(in crate::service) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        <&str>::deserialize(deserializer).map(Value::new)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Kv {
    /// From command version 6 on, history is kept until an administrator disables it.
    pub(super) fn start_history(&mut self, at: Position) {
        self.history.count_new_values();
        mutant!(HistoryNotStarted => return);
        if !self.history.is_kept() {
            self.history.begin(at, &std::mem::take(&mut self.journal), &HistoryChange::default());
        }
    }

    /// A deletion is a change like any other, which watchers and historical reads must see.
    fn record_deletion(&mut self, at: Position, key: &Arc<str>, deleted: KvEntry, limits: &Limits) {
        let event = KvEvent { key: Arc::clone(key), change: KvChange::Deleted, version: deleted.version };
        mutant!(DeletesUntold => return);
        self.publish(at, event, Some(deleted), limits);
    }

    /// A key expires once the log time reaches its deadline. Returns the key with the earliest such deadline.
    fn first_expired(&self, time_ms: u64) -> Option<Arc<str>> {
        mutant!(KeyOutlivesItsTime => return None);
        let (ends_ms, key) = self.lifetimes.first()?;
        (ends_ms <= time_ms).then(|| Arc::clone(key))
    }
}
