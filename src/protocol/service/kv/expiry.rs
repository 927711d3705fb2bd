//! Key expiry: keys that are deleted when their session ends or their TTL expires.
//!
//! Each put replaces the key's lifetime; a put without a session or TTL makes the key permanent. An increment, or a
//! put with `keep_ttl`, keeps the lifetime.
//!
//! # Caveats
//!
//! A watcher receives all changes of an entry in one response, so one entry expires at most 1,000 keys. Further overdue
//! keys expire in the following entries, which the leader proposes immediately. For the same reason a session has at
//! most 1,000 keys.

use std::sync::Arc;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use crate::service::table::{Rows, Table};

/// How long a key lives that does not stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Lifetime {
    /// Until this log time, in milliseconds.
    Until(u64),
    /// As long as the session with this id.
    Session(u64),
}

/// The lives of all keys that have one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::service) struct Lifetimes {
    keys: Table<Arc<str>, Lifetime>,
    /// The same by life: first those with a time, in the order in which they end.
    #[serde(skip)]
    ends: OrdSet<(Lifetime, Arc<str>)>,
}

impl Lifetimes {
    pub(in crate::service) fn get(&self, key: &str) -> Option<Lifetime> {
        self.keys.get(key).copied()
    }

    /// Sets how long a key lives; `None` if it stays, or is gone.
    pub(super) fn set(&mut self, key: &Arc<str>, life: Option<Lifetime>) {
        if let Some((key, before)) = self.keys.remove(&**key) {
            self.ends.remove(&(before, key));
        }
        if let Some(life) = life {
            self.keys.insert(Arc::clone(key), life);
            self.ends.insert((life, Arc::clone(key)));
        }
    }

    /// The keys that live by a session, in order.
    pub(super) fn of_session(&self, id: u64) -> impl Iterator<Item = &Arc<str>> {
        let life = Lifetime::Session(id);
        self.ends.range((life, Arc::from(""))..).take_while(move |(of, _)| *of == life).map(|(_, key)| key)
    }

    /// The first key that ends by time, and when.
    pub(super) fn first(&self) -> Option<(u64, &Arc<str>)> {
        match self.ends.get_min() {
            Some((Lifetime::Until(time_ms), key)) => Some((*time_ms, key)),
            _ => None,
        }
    }

    /// Rebuilds the index, which is not part of a snapshot.
    pub(in crate::service) fn rebuild(&mut self) {
        self.ends = self.keys.iter().map(|(key, life)| (*life, Arc::clone(key))).collect();
    }

    /// The table, for snapshots.
    pub(in crate::service) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.keys]
    }

    pub(in crate::service) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.keys.sum().to_le_bytes());
    }
}
